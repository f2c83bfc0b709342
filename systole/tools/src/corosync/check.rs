//! `corosync`: checks a `corosync.conf`, as automation does before it installs one. It starts no daemon.

use clap::Parser;
use client::{exit, output::print};
use std::{ffi::OsString, path::PathBuf, process::ExitCode};
use transport::corosync::{Files, NodeList};

/// The release of Corosync whose file and tools ours are compatible with.
const LIKE: &str = "3.1.7";

/// Checks whether a cluster could form from a corosync.conf.
#[derive(Debug, Parser)]
#[command(name = "corosync", version)]
pub struct Check {
    /// Check the file.
    #[arg(short = 't')]
    test: bool,
    /// The file [default: /etc/corosync/corosync.conf].
    #[arg(short = 'c', value_name = "FILE")]
    config: Option<PathBuf>,
    /// Print the version as Corosync does.
    #[arg(short = 'v', conflicts_with = "test")]
    like: bool,
    /// Has no effect.
    #[arg(short = 'f', hide = true)]
    foreground: bool,
}

/// Runs `corosync`.
pub fn check(args: Vec<OsString>) -> ExitCode {
    let wanted: Check = match client::arguments("corosync", args) {
        Ok(wanted) => wanted,
        Err(code) => return code,
    };
    if wanted.like {
        print(&format!(
            "Corosync Cluster Engine, version '{LIKE}'\nSystole {}\n",
            env!("CARGO_PKG_VERSION")
        ));
        return exit::OK.into();
    }
    if !wanted.test {
        eprintln!(
            "corosync: this program only checks a file, with -t. To start the cluster on this node: systemctl start systole"
        );
        return exit::USAGE.into();
    }
    match NodeList::read(&wanted.config.unwrap_or_else(|| Files::here().conf())) {
        Ok(_) => exit::OK.into(),
        Err(reason) => {
            eprintln!("corosync: {reason}");
            exit::CONFIG.into()
        }
    }
}
