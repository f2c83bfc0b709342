//! `corosync-quorumtool`, `corosync-cfgtool` and `corosync-cmapctl`, as far as other programs (pcs, crmsh, exporters)
//! use them to find members, votes and working links. The output describes this cluster in Corosync's format.

mod check;
mod keygen;
mod keys;
mod links;
mod reload;

pub use check::{Check, check};
pub use keygen::{KeyGen, keygen};
pub use keys::{Keys, cmapctl};

use cib::{Element, dates};
use clap::Parser;
use client::{
    daemon::{Daemon, DaemonError},
    exit,
    nodes::{self, Node},
    time,
};
use protocol::{
    electorate::{Majority, Rules},
    view::{MemberView, NodeView},
};
use std::{
    ffi::OsString,
    io::{IsTerminal as _, Write as _},
    process::ExitCode,
};
use transport::config::Config;

/// Shows the members and whether there is quorum.
#[derive(Debug, Parser)]
#[command(name = "corosync-quorumtool", version)]
pub struct Quorum {
    /// Show whether there is quorum, and the members (the default).
    #[arg(short = 's')]
    status: bool,
    /// Show only the members.
    #[arg(short = 'l')]
    list: bool,
    /// Print for programs (always the case here).
    #[arg(short = 'p')]
    parsable: bool,
}

/// Shows the links of this node.
#[derive(Debug, Parser)]
#[command(name = "corosync-cfgtool", version)]
pub struct Links {
    /// Show the links and the nodes they reach.
    #[arg(short = 's', required_unless_present_any = ["reload", "nodes"])]
    status: bool,
    /// With -s: show one character for each node, in the order of their ids: n for this one, 3 if it is connected, and 1 if not.
    #[arg(short = 'b', requires = "status")]
    brief: bool,
    /// Show the nodes that this one reaches, with their links.
    #[arg(short = 'n', conflicts_with_all = ["status", "reload"])]
    nodes: bool,
    /// Let the nodes in corosync.conf join, also after a node has been removed. Its other settings are not read again.
    #[arg(short = 'R', conflicts_with = "status")]
    reload: bool,
}

const QUORUMTOOL: &str = "corosync-quorumtool";

/// Corosync's exit code without quorum.
const NOT_QUORATE: u8 = 2;

/// Runs `corosync-quorumtool`.
pub fn quorumtool(args: Vec<OsString>) -> ExitCode {
    let wanted: Quorum = match client::arguments(QUORUMTOOL, args) {
        Ok(wanted) => wanted,
        Err(code) => return code,
    };
    tell(QUORUMTOOL, |cluster| {
        let head = match wanted.list {
            true => String::new(),
            false => cluster.quorum(),
        };
        let code = match cluster.view.quorate {
            true => exit::OK,
            false => NOT_QUORATE,
        };
        (head + &cluster.members(), code)
    })
}

/// Runs `corosync-cfgtool`.
pub fn cfgtool(args: Vec<OsString>) -> ExitCode {
    match client::arguments::<Links>("corosync-cfgtool", args) {
        Ok(wanted) if wanted.reload => {
            reload::while_forming().unwrap_or_else(|| tell("corosync-cfgtool", reload::reload))
        }
        Ok(wanted) => tell("corosync-cfgtool", |cluster| {
            (links::show(cluster, &wanted), exit::OK)
        }),
        Err(code) => code,
    }
}

fn tell(tool: &str, what: impl Fn(&Cluster) -> (String, u8)) -> ExitCode {
    match Cluster::read() {
        Ok(cluster) => {
            let (text, code) = what(&cluster);
            // If the reader has closed the pipe, nothing can be done about it.
            let _ = std::io::stdout().write_all(text.as_bytes());
            code.into()
        }
        Err(error) => {
            match error.exit_code() {
                // pcs recognises a stopped node by exactly these words.
                exit::DISCONNECTED if tool == QUORUMTOOL && !std::io::stderr().is_terminal() => {
                    eprintln!("Cannot initialize CMAP service")
                }
                _ => eprintln!("{tool}: {error}"),
            }
            error.exit_code().into()
        }
    }
}

/// The state of the cluster as the daemon of this node knows it.
struct Cluster {
    config: Config,
    view: NodeView,
    rules: Rules,
    nodes: Vec<Node>,
}

impl Cluster {
    fn read() -> Result<Self, DaemonError> {
        let mut daemon = Daemon::connect()?;
        let mut view = daemon.view()?;
        // Corosync knows nothing of remote nodes.
        view.members.retain(|member| !member.is_remote());
        let document: Element = daemon.document()?;
        let nodes = nodes::all(&document);
        let may_be_pair =
            view.members.len() > 2 && view.members.iter().filter(|m| m.votes).count() == 2;
        let reports = may_be_pair.then(|| daemon.reports(None).ok()).flatten();
        let rules = reports.unwrap_or_default().rules;
        let config = daemon.config().clone();
        Ok(Self {
            config,
            view,
            rules,
            nodes,
        })
    }

    fn id(&self, name: &str) -> &str {
        let node = self.nodes.iter().find(|n| n.name == name);
        node.map_or("0", |n| &n.id)
    }

    /// Returns the members that answer.
    fn present(&self) -> impl Iterator<Item = &MemberView> {
        self.view.members.iter().filter(|m| m.is_here())
    }

    fn quorum(&self) -> String {
        let all = self.view.members.iter().filter(|m| m.votes).count();
        let (present, votes) = (self.present().count(), self.present().filter(|m| m.votes));
        let votes = votes.count();
        let own = self.id(&self.view.node);
        let leader = self.view.coordinator.as_ref().map_or("0", |c| self.id(c));
        // Either node of a pair may stop, and pcs refuses that unless the quorum is 1.
        let is_pair = all == 2 && !self.rules.keeps_votes(&self.view);
        let (quorate, flags) = match (self.view.quorate, is_pair) {
            (true, true) => ("Yes", "2Node Quorate"),
            (true, false) => ("Yes", "Quorate"),
            (false, _) => ("No", ""),
        };
        format!(
            "Quorum information\n\
             ------------------\n\
             Date:             {date}\n\
             Quorum provider:  corosync_votequorum\n\
             Nodes:            {present}\n\
             Node ID:          {own}\n\
             Ring ID:          {leader}.{term}\n\
             Quorate:          {quorate}\n\n\
             Votequorum information\n\
             ----------------------\n\
             Expected votes:   {all}\n\
             Highest expected: {all}\n\
             Total votes:      {votes}\n\
             Quorum:           {majority}\n\
             Flags:            {flags}\n\n",
            date = dates::show_written(time::now_s()),
            term = self.view.term,
            majority = if is_pair && self.view.quorate {
                1
            } else {
                Majority::of(all).needed()
            },
        )
    }

    fn members(&self) -> String {
        let mut text = String::from(
            "Membership information\n----------------------\n    Nodeid      Votes    Qdevice Name\n",
        );
        for member in self.present() {
            let local = match *member.node == *self.view.node {
                true => " (local)",
                false => "",
            };
            let id = self.id(&member.node);
            // NR: there is no quorum device.
            text.push_str(&format!(
                "{id:>10} {:>10} {:>10} {}{local}\n",
                u8::from(member.votes),
                "NR",
                member.node
            ));
        }
        text
    }
}
