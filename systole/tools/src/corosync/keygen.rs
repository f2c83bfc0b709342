//! `corosync-keygen`: creates the key with which a cluster forms from `corosync.conf`.

use clap::Parser;
use client::exit;
use std::{ffi::OsString, path::PathBuf, process::ExitCode};
use transport::{corosync::Files, durable};

/// Creates the key with which a cluster forms from corosync.conf. Copy it to every node.
#[derive(Debug, Parser)]
#[command(name = "corosync-keygen", version)]
pub struct KeyGen {
    /// Write it to this file [default: /etc/corosync/authkey].
    #[arg(short = 'k', long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Its size in bytes.
    #[arg(short = 's', long, value_name = "BYTES", default_value_t = 256, value_parser = clap::value_parser!(u16).range(128..=4096))]
    size: u16,
    /// Has no effect; old scripts use it.
    #[arg(short = 'l', long, hide = true)]
    less_secure: bool,
}

/// Runs `corosync-keygen`.
pub fn keygen(args: Vec<OsString>) -> ExitCode {
    let wanted: KeyGen = match client::arguments("corosync-keygen", args) {
        Ok(wanted) => wanted,
        Err(code) => return code,
    };
    let file = wanted.key_file.unwrap_or_else(|| Files::here().key());
    let key = Vec::from_iter((0..wanted.size).map(|_| rand::random::<u8>()));
    match durable::write(&file, &key, 0o400) {
        Ok(()) => {
            client::output::print(&format!("Wrote a new key to {}.\n", file.display()));
            exit::OK.into()
        }
        Err(error) => {
            eprintln!("corosync-keygen: {error}");
            exit::ERROR.into()
        }
    }
}
