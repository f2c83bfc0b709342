//! `systole cluster`: creates a cluster, joins one, starts and stops this node, leaves for good.

mod addresses;
mod call;
mod drain;
mod init;
mod join;
mod keys;
mod leave;
mod output;
mod restart;
mod start;
mod status;
mod stop;
pub mod supervisor;
mod takeover;
mod waiting;

use clap::{Parser, Subcommand};
use std::{ffi::OsString, path::PathBuf, process::ExitCode};
use transport::config::{self, Config};

/// An error for the person who typed the command.
type Failure = Box<dyn std::error::Error>;

/// Create a cluster, join one, start and stop this node, leave for good.
#[derive(Debug, Parser)]
#[command(name = "systole cluster", version)]
pub struct Arguments {
    /// Configuration file of this node's daemons [default: /etc/systole/systole.toml].
    #[arg(long, value_name = "FILE", global = true)]
    config: Option<PathBuf>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create a new cluster with this node as its first member.
    Init(init::Init),
    /// Create a token with which one node can join, and print the command to run there; list or cancel tokens.
    Token(join::MakeToken),
    /// Make this node a member of a cluster.
    Join(join::Join),
    /// Start the daemons on this node.
    Start(start::Start),
    /// Stop the resources of this node, then its daemons.
    Stop(stop::Stop),
    /// Restart the daemons from the installed program while the resources keep running (after an upgrade).
    Restart(restart::Restart),
    /// Remove a node (this one if none is named) from the cluster for good.
    Leave(leave::Leave),
    /// Make this node lead alone when a majority will never come back.
    Takeover(takeover::Takeover),
    /// Replace the key of this node, of all nodes, or of the CA, while everything keeps running.
    RenewKeys(keys::RenewKeys),
    /// Show which members have the CA's key, save it, or move it.
    CaKey(keys::CaKey),
    /// Show the daemons on this node and the members it sees.
    Status {
        /// Print JSON, for programs.
        #[arg(long)]
        json: bool,
    },
}

/// Runs `systole cluster`. Exit code 0: done; 1: failed; 64: wrong usage.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let name = OsString::from("systole cluster");
    let arguments = match Arguments::try_parse_from(std::iter::once(name).chain(args)) {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { 64 } else { 0 });
        }
    };
    let path = config::path(arguments.config.as_deref());
    match act(arguments.verb, path) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("systole cluster: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn act(verb: Verb, path: PathBuf) -> Result<(), Failure> {
    let path = std::path::absolute(path)?;
    // `init` and `join` create the configuration file; the supervisor has its own runtime.
    match verb {
        Verb::Init(init) => return init.run(&path),
        Verb::Start(start) if start.foreground => return supervisor::run(&path),
        Verb::Stop(ref stop) => stop.others(&path)?,
        _ => {}
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        if let Verb::Join(join) = verb {
            return join.run(&path).await;
        }
        if matches!(verb, Verb::Restart(_)) && !path.exists() {
            // Installing the package also runs this.
            output::say("This machine is not in a cluster; nothing to restart.");
            return Ok(());
        }
        let config = Config::load(&path)?;
        match verb {
            Verb::Token(token) => token.run(&config).await,
            Verb::Start(start) => start.run(&config, &path).await,
            Verb::Stop(stop) => stop.run(&config).await,
            Verb::Restart(restart) => restart.run(&config).await,
            Verb::Leave(leave) => leave.run(&config, &path).await,
            Verb::Takeover(takeover) => takeover.run(&config).await,
            Verb::RenewKeys(renew) => renew.run(&config).await,
            Verb::CaKey(key) => key.run(&config).await,
            Verb::Status { json: false } => status::run(&config).await,
            Verb::Status { json: true } => status::as_json(&config).await,
            Verb::Init(_) | Verb::Join(_) => Ok(()),
        }
    })
}
