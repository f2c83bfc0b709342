//! `systole cluster`: creates a cluster, joins one, starts and stops this node, leaves for good.

mod addresses;
mod call;
mod check_ports;
mod connect;
mod destroyed;
mod drain;
mod forming;
mod init;
mod invitation;
mod invited;
mod join;
mod keys;
mod leave;
mod majority;
mod membership;
mod output;
mod pacemaker;
mod rejoin;
mod restart;
mod setup;
mod start;
mod status;
mod stop;
pub mod supervisor;
mod takeover;
mod waiting;

use crate::report::{self, Report};
use clap::{Args, Parser, Subcommand};
use client::exit;
use serde_json::json;
use std::{ffi::OsString, path::PathBuf, process::ExitCode};
use transport::config::{self, Config};

const NAME: &str = "systole cluster";

/// An error for the person who typed the command.
type Failure = Box<dyn std::error::Error>;

/// Create a cluster, join one, start and stop this node, leave for good.
#[derive(Debug, Parser)]
#[command(name = NAME, version)]
pub struct Arguments {
    /// Configuration file of this node's daemons [default: /etc/systole/systole.toml].
    #[arg(long, value_name = "FILE", global = true)]
    config: Option<PathBuf>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Check some machines over ssh, and make them one running cluster. Running it again does only what is missing.
    Setup(WithJson<setup::Setup>),
    /// Answer the questions of `setup` on this machine.
    #[command(hide = true)]
    SetupRemote(setup::remote::Remote),
    /// Check the ports between machines that are in no cluster yet, without ssh. Run it on all of them at once.
    CheckPorts(check_ports::CheckPorts),
    /// Create a new cluster with this node as its first member.
    Init(WithJson<init::Init>),
    /// Create a token with which one node can join, and print the command to run there; list or cancel tokens.
    Token(WithJson<join::MakeToken>),
    /// Make this node a member of a cluster.
    Join(WithJson<join::Join>),
    /// Wait until a remote node can be used, and invite it if it has not joined. The start of its connection runs this.
    #[command(hide = true)]
    Connect(connect::Connect),
    /// Start the daemons on this node.
    Start(WithJson<start::Start>),
    /// Stop the resources of this node, then its daemons.
    Stop(stop::Stop),
    /// Restart the daemons from the installed program while the resources keep running (after an upgrade).
    Restart(restart::Restart),
    /// Remove a node (this one if none is named) from the cluster for good.
    Leave(leave::Leave),
    /// Make this node lead alone when a majority will never come back.
    Takeover(takeover::Takeover),
    /// Bring back a node that a takeover has removed, with its copies of databases held.
    Rejoin(rejoin::Rejoin),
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

#[derive(Debug, Args)]
struct WithJson<T: Args> {
    #[command(flatten)]
    verb: T,
    /// Print one JSON object, also after an error.
    #[arg(long)]
    json: bool,
}

/// Runs `systole cluster`. Exit code 0: done; 1: failed; 64: wrong usage.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let Arguments { config, verb } = match client::arguments(NAME, args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    report::run(NAME, verb.prints_json(), |report| {
        if !matches!(verb, Verb::Status { .. }) {
            report.set("changed", json!(false));
        }
        let outcome = match verb {
            Verb::Setup(WithJson { verb: setup, .. }) => {
                let targets = setup.targets().map_err(client::Failure::usage)?;
                setup.run(&targets, config.as_deref(), report)
            }
            verb => act(verb, config::path(config.as_deref()), report),
        };
        outcome.map_err(|error| client::Failure::new(exit::ERROR, error.to_string()))?;
        Ok(exit::OK)
    })
}

impl Verb {
    fn prints_json(&self) -> bool {
        match self {
            Self::Setup(WithJson { json, .. })
            | Self::Init(WithJson { json, .. })
            | Self::Token(WithJson { json, .. })
            | Self::Join(WithJson { json, .. })
            | Self::Start(WithJson { json, .. })
            | Self::Status { json } => *json,
            _ => false,
        }
    }
}

/// Carries out a verb that concerns this machine.
fn act(verb: Verb, path: PathBuf, report: &mut Report) -> Result<(), Failure> {
    let path = std::path::absolute(path)?;
    // These have runtimes of their own.
    match &verb {
        Verb::Start(start) if start.verb.foreground => {
            return supervisor::run_supervisor_in_foreground(&path);
        }
        Verb::Stop(stop) => stop.prepare(&path)?,
        _ => {}
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let config = || Config::load(&path);
    runtime.block_on(async {
        match verb {
            Verb::SetupRemote(remote) => remote.run(&path).await,
            Verb::CheckPorts(check) => check.run(report).await,
            Verb::Init(init) => {
                forming::refuse_another_cluster()?;
                init.verb.run(&path, report).await
            }
            Verb::Join(join) => join.verb.run(&path, report).await,
            Verb::Connect(connect) => connect.run(&config()?).await,
            Verb::Token(token) => token.verb.run(&config()?, report).await,
            Verb::Start(start) => start.verb.run(&config()?, &path, report).await,
            Verb::Stop(stop) => stop.run(&config()?, &path).await,
            Verb::Restart(_) if !path.exists() => {
                // Installing the package also runs this.
                output::say("This machine is not in a cluster; nothing to restart.");
                Ok(())
            }
            Verb::Restart(restart) => restart.run(&config()?).await,
            Verb::Leave(leave) => leave.run(&config()?, &path, report).await,
            Verb::Takeover(takeover) => takeover.run(&config()?).await,
            Verb::Rejoin(rejoin) => rejoin.run(&config()?, &path).await,
            Verb::RenewKeys(renew) => renew.run(&config()?).await,
            Verb::CaKey(key) => key.run(&config()?).await,
            Verb::Status { json: false } => status::run(&config()?).await,
            Verb::Status { json: true } => status::as_json(&path, report).await,
            Verb::Setup(_) => Ok(()),
        }
    })
}
