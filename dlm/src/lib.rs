//! `dlm_controld`, the daemon that drives the kernel's distributed lock manager (DLM), with its resource agent and `dlm_tool`.
//!
//! This crate only translates. `dlm-core` decides what is written to the kernel, and crmd's log says who is a member.

// Unlike those of the standard library, these do not panic when the reader of a pipe is gone.
#[macro_use(eprintln, print)]
extern crate anstream;

mod agent;
mod connections;
mod crmd;
mod daemon;
mod device;
mod events;
mod kernel;
mod links;
mod store;
mod tool;
mod tunnel;

pub use agent::agent;
pub use tool::{tool, tool_command};

use clap::Parser;
use daemon::Ending;
use std::{
    ffi::OsString,
    io,
    path::{Path, PathBuf},
    process::ExitCode,
};
use transport::config::{self, Config};

/// The exit code after which the supervisor starts the daemon again at once (`EX_TEMPFAIL`).
const START_AGAIN: u8 = 75;

/// An error says what could not be done, and why.
type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The daemon of the kernel's lock manager, for GFS2, OCFS2 and shared volume groups. `systole supervise` starts it on the nodes on which
/// a resource of the agent ocf:pacemaker:controld runs.
#[derive(Debug, Parser)]
#[command(name = "dlm_controld", version)]
struct Arguments {
    /// Configuration file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Runs the program `dlm_controld`. Exit code 0: its resource has been stopped; 75: stopped as requested, restart at once; 1: error.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let arguments: Arguments = match parse("dlm_controld", args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    transport::log::to_stderr();
    process::memory::protect();
    // The agent of lvmlockd looks for a process of this name.
    let _ = rustix::thread::set_name(c"dlm_controld");
    match with_config(arguments.config.as_deref(), daemon::run) {
        Ok(Ending::Unwanted) => ExitCode::SUCCESS,
        Ok(Ending::Asked) => ExitCode::from(START_AGAIN),
        Err(error) => {
            tracing::error!("dlm_controld cannot go on: {error}");
            ExitCode::FAILURE
        }
    }
}

fn parse<T: Parser>(name: &str, args: Vec<OsString>) -> std::result::Result<T, ExitCode> {
    T::try_parse_from([name.into()].into_iter().chain(args)).map_err(|error| {
        let _ = error.print();
        ExitCode::from(if error.use_stderr() { 64 } else { 0 })
    })
}

/// Reads this node's settings, and does some work with them in this thread.
fn with_config<T>(path: Option<&Path>, work: impl AsyncFnOnce(&Config) -> Result<T>) -> Result<T> {
    let config = Config::load(&config::path(path))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(work(&config))
}

/// Returns a function that adds the action and the file to an error.
fn cannot<'a>(action: &'a str, path: &'a Path) -> impl FnOnce(io::Error) -> io::Error + 'a {
    move |error| {
        io::Error::new(
            error.kind(),
            format!("cannot {action} {}: {error}", path.display()),
        )
    }
}
