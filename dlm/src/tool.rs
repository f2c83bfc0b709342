//! `dlm_tool`, which shows the lock manager to people and to agents. Its lines begin with the words that those agents look for.

use crate::{Result, crmd::Crmd, parse, store::Store, with_config};
use clap::{Parser, Subcommand};
use dlm_core::{driver::Driver, plocks::Plocks};
use protocol::lockspaces::Lockspace;
use std::{ffi::OsString, fmt::Write, process::ExitCode};
use transport::config::Config;

/// Shows the lockspaces of the kernel's lock manager on this node.
#[derive(Debug, Parser)]
#[command(name = "dlm_tool", version)]
struct Arguments {
    /// Accepted for compatibility; the output is always complete.
    #[arg(short = 'v', global = true)]
    verbose: bool,
    /// Accepted for compatibility; the members are always listed.
    #[arg(short = 'n', global = true)]
    nodes: bool,
    #[command(subcommand)]
    verb: Verb,
}

/// Returns the command line of `dlm_tool`, for its manual.
#[must_use]
pub fn tool_command() -> clap::Command {
    <Arguments as clap::CommandFactory>::command()
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List this node's lockspaces, their members, and the members that a recovery waits for.
    Ls {
        /// Show only this lockspace.
        name: Option<String>,
    },
    /// Show the quorum, and each node with M if it is a running member of the cluster, or X if it is not.
    Status,
    /// List the fcntl locks that this node's programs hold or wait for.
    Plocks {
        /// The lockspace.
        name: String,
    },
}

/// Runs the program `dlm_tool`.
pub fn tool(args: Vec<OsString>) -> ExitCode {
    let arguments: Arguments = match parse("dlm_tool", args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    let shown = with_config(None, async |config| match &arguments.verb {
        Verb::Ls { name } => list(config, name.as_deref()).await,
        Verb::Status => status(config).await,
        Verb::Plocks { name } => plocks(config, name),
    });
    match shown {
        Ok(text) => print!("{text}"),
        Err(error) => {
            eprintln!("dlm_tool: {error}");
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}

async fn list(config: &Config, only: Option<&str>) -> Result<String> {
    let driver = Store::of(config).driver()?;
    let mut text = String::new();
    let all = driver.iter().flat_map(Driver::lockspaces);
    for (name, started, is_running) in all.filter(|(name, ..)| only.is_none_or(|it| it == *name)) {
        let members = started.into_iter().flat_map(|it| &it.members);
        let mut members = Vec::from_iter(members.map(|(node, it)| (it.id, &**node)));
        members.sort_unstable();
        writeln!(text, "name          {name}")?;
        writeln!(
            text,
            "id            {:#010x}",
            started.map_or(0, |it| it.id)
        )?;
        writeln!(
            text,
            "flags         {}",
            if is_running {
                "0x00000000"
            } else {
                "0x00000004 kern_stop"
            }
        )?;
        writeln!(
            text,
            "members       {}",
            words(members.iter().map(|(id, _)| id))
        )?;
        writeln!(
            text,
            "nodes         {}",
            words(members.iter().map(|(_, node)| node))
        )?;
        if !is_running && let Ok(view) = Crmd::of(config).view(None).await {
            let awaited = view
                .spaces
                .get(name)
                .into_iter()
                .flat_map(Lockspace::awaited);
            writeln!(text, "waits for     {}", words(awaited))?;
        }
        text.push('\n');
    }
    Ok(if text.is_empty() {
        text
    } else {
        format!("dlm lockspaces\n{text}")
    })
}

fn words(all: impl Iterator<Item: ToString>) -> String {
    Vec::from_iter(all.map(|it| it.to_string())).join(" ")
}

async fn status(config: &Config) -> Result<String> {
    if !supervise::lock_manager::is_ready(config) {
        // A user who may not read the daemon's files cannot tell whether it runs.
        Store::of(config).driver()?;
        return Err("dlm_controld does not run on this node".into());
    }
    let state = Crmd::of(config).state().await?;
    let mut text = format!(
        "cluster nodeid {} quorate {}\n",
        config.node.raft_id,
        u8::from(state.quorate)
    );
    let members = state.members.iter();
    for member in members.filter(|it| !it.witness && i32::try_from(it.raft_id).is_ok()) {
        let mark = if member.state == "online" { 'M' } else { 'X' };
        writeln!(
            text,
            "node {} {mark} {} {}",
            member.raft_id, member.node, member.state
        )?;
    }
    Ok(text)
}

fn plocks(config: &Config, name: &str) -> Result<String> {
    let store = Store::of(config);
    let driver = store.driver()?;
    let mut all = driver.iter().flat_map(Driver::lockspaces);
    let space = all.find_map(|(its, started, _)| started.filter(|_| its == name));
    let space = space
        .ok_or_else(|| format!("this node is not in a lockspace '{name}'; see: dlm_tool ls"))?;
    let (plocks, id) = (
        Plocks::new(config.node.name.as_str().into(), store.records()?),
        config.node.raft_id,
    );
    let mut text = String::new();
    for (key, lock, is_waiting) in plocks.own_locks(space.id) {
        let (mode, waiting) = (
            if lock.is_exclusive { "WR" } else { "RD" },
            if is_waiting { " WAITING" } else { "" },
        );
        writeln!(
            text,
            "{} {mode} {}-{} nodeid {id} pid {}{waiting}",
            key.inode, lock.start, lock.end, lock.pid
        )?;
    }
    Ok(text)
}
