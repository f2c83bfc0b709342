//! `systole migrate`: converts the configuration of a Pacemaker, Heartbeat or keepalived installation. Reports what was
//! taken over, what was changed and what has no equivalent, checks the result, and only then says which commands to run next.
//!
//! It reads files and writes one, and on a node it tries the other nodes' ports. No cluster is contacted, created or changed, except by its
//! last step, `finish`.

mod check;
mod corosync;
mod document;
mod elements;
mod finish;
mod found;
mod haresources;
mod heartbeat;
mod installation;
mod keepalived;
mod locks;
mod network;
mod nodes;
mod report;
mod scripts;
mod shared_storage;
mod summary;
mod surroundings;
mod takeover;
mod witness;

use cib::{Element, options::cluster};
use clap::Parser;
use client::{CommonArguments, Failure, Tool, exit, output::Output, time};
use installation::{Installation, Stack};
use nodes::{Member, Resolver};
use report::{Fate, Report};
use std::{
    ffi::OsString,
    net::{IpAddr, ToSocketAddrs as _},
    path::PathBuf,
    process::ExitCode,
};

/// Convert the configuration of a Pacemaker, Heartbeat or keepalived installation. Shows what is different, checks the result, and says which
/// commands to run next. Nothing else is changed on this machine.
#[derive(Debug, Parser)]
#[command(name = "systole migrate", version, disable_version_flag = true)]
pub struct Arguments {
    /// Root directory of the other installation, which contains its etc and var.
    #[arg(long, value_name = "DIR", default_value = "/")]
    from: PathBuf,
    /// Convert keepalived: the host name of a node, and its keepalived.conf or a copy of its /etc/keepalived. Repeat it for every node.
    /// If its keepalived runs with --config-id, write NODE@ID.
    #[arg(long, value_name = "NODE=PATH", value_parser = keepalived::given)]
    keepalived: Vec<keepalived::Given>,
    /// Write the configuration to this file.
    #[arg(short, long, value_name = "FILE", default_value = "migrated.xml")]
    write: PathBuf,
    /// Exit with 78 if the result fails its check, or has no resource. The file is written in any case.
    #[arg(long)]
    strict: bool,
    /// In the new cluster: compare it with the old one's status in this file, take over its attributes and tickets, and end maintenance.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["from", "keepalived", "write", "strict"])]
    finish: Option<PathBuf>,
    /// With --finish: go on even if there are differences, or services would be disturbed. It never overrides an active lock manager.
    #[arg(long, requires = "finish")]
    force: bool,
    #[command(flatten)]
    common: CommonArguments,
}

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "systole migrate";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        if let Some(file) = &self.finish {
            return finish::run(file, self.force, output);
        }
        let mut migration = Migration::of(self.read()?, &look_up, time::now_s());
        let is_below = |dir: &str| {
            let both = self
                .write
                .canonicalize()
                .ok()
                .zip(self.from.join(dir).canonicalize().ok());
            both.is_some_and(|(file, dir)| file.starts_with(dir))
        };
        let is_original = is_below("var/lib/pacemaker") || is_below("var/lib/heartbeat");
        let is_result = |old: &str| old.contains("<cib") && !is_original;
        // The file contains all passwords of the old configuration.
        crate::private_file::save(
            &self.write,
            &migration.document.to_xml(),
            "the result of a migration",
            is_result,
        )?;
        if migration.has_passed() {
            // The steps have a check of the ports in any case.
            migration.seen = network::look(&migration).unwrap_or_default();
        }
        for line in summary::lines(&migration, &self.write) {
            output.line(&line);
        }
        Ok(
            match self.strict && !(migration.has_passed() && migration.checked.has_resources) {
                true => exit::CONFIG,
                false => exit::OK,
            },
        )
    }
}

impl Arguments {
    fn read(&self) -> Result<Installation, Failure> {
        let root = &self.from;
        let has_keepalived = root.join(installation::KEEPALIVED).exists();
        match self.keepalived.as_slice() {
            [] if has_keepalived && !installation::has_resources(root) => {
                keepalived::read(&[keepalived::of_this_node(root)], root)
            }
            [] => installation::read(root),
            nodes => keepalived::read(nodes, root),
        }
    }
}

fn look_up(name: &str) -> Vec<IpAddr> {
    let found = (name, 0).to_socket_addrs().into_iter().flatten();
    found.map(|address| address.ip()).collect()
}

/// What a `corosync.conf` asks for besides its nodes.
pub(crate) struct CorosyncSettings {
    /// The settings that have no equivalent.
    pub(crate) lost: Vec<String>,
    /// The cluster options that stand for the others, each with its value.
    pub(crate) options: Vec<(&'static str, String)>,
}

pub(crate) fn corosync_conf(text: &str) -> CorosyncSettings {
    let mut found = found::Found::default();
    corosync::read(text, &mut found);
    let choice = takeover::Old::of(&found, Stack::Corosync).choice();
    let tolerance_ms = found
        .tolerance
        .map(|(ms, _)| document::closest_tolerance_ms(ms));
    let options = [
        found
            .last_man_standing
            .then(|| (cluster::LAST_MAN_STANDING.name, "true".to_owned())),
        tolerance_ms.map(|ms| (cluster::STALL_TOLERANCE.name, format!("{ms}ms"))),
        choice.map(|it| (cluster::TAKEOVER_WITHOUT_FENCING.name, it.word().to_owned())),
    ];
    CorosyncSettings {
        lost: found.report.lines(Fate::Open),
        options: options.into_iter().flatten().collect(),
    }
}

/// A sentence, and the lines below it.
type Step = (String, Vec<String>);

/// The new cluster, and how it came from the old one.
#[derive(Debug)]
struct Migration {
    /// Files that were read.
    files: Vec<PathBuf>,
    stack: Stack,
    /// The services keep running while the old cluster is stopped.
    runs_on: bool,
    name: String,
    members: Vec<Member>,
    /// The old nodes run `corosync-qdevice`.
    has_quorum_device: bool,
    witness: Option<witness::Witness>,
    locks: Option<locks::Locks>,
    seen: Option<network::Seen>,
    document: Element,
    checked: check::Checked,
    /// What happens if a node is lost, unless fencing is enabled.
    forecast: Vec<String>,
    report: Report,
}

impl Migration {
    fn of(old: Installation, look_up: &dyn Fn(&str) -> Vec<IpAddr>, now_s: i64) -> Self {
        let mut found = old.found;
        let former = takeover::Old::of(&found, old.stack);
        let mut document = document::taken_over(&old.document, &old.scripts, &mut found);
        let choice = former
            .choice()
            .filter(|_| takeover::has_no_data(&document, now_s));
        document::choose_takeover(&mut document, choice);
        let hosts = &old.hosts;
        let configuration = document.child_or_insert("configuration");
        let resolver = Resolver { hosts, look_up };
        let members = nodes::agree(configuration, &mut found, &resolver);
        let witness = witness::of(&mut found, &members, &resolver);
        let mut report = found.report;
        let in_document = document::option(&document, cluster::CLUSTER_NAME.name);
        let old_name = found.name.as_deref().or(in_document);
        let name = name(old_name, &mut report);
        let keeps_name = old_name == Some(&name);
        surroundings::of_resources(&document, &mut report);
        shared_storage::check(&document, old.sbd.as_ref(), &mut report);
        let checked = check::check(
            &document,
            (&members, witness.is_some()),
            old.stack,
            old.runs_on,
            now_s,
            &mut report,
        );
        let nodes = Vec::from_iter(members.iter().map(|it| it.name.as_str()));
        let locks = locks::Locks::ban(
            &mut document,
            (&nodes, witness.is_some()),
            keeps_name,
            now_s,
            &mut report,
        );
        Self {
            locks,
            forecast: former.forecast(&checked.started, (members.len(), witness.is_some()), now_s),
            files: old.files,
            stack: old.stack,
            runs_on: old.runs_on,
            name,
            members,
            has_quorum_device: !found.quorum_device.is_empty(),
            witness,
            seen: None,
            document,
            checked,
            report,
        }
    }

    fn has_passed(&self) -> bool {
        self.report.lines(Fate::Wrong).is_empty()
    }
}

/// The name of the new cluster.
fn name(old: Option<&str>, report: &mut Report) -> String {
    const DEFAULT: &str = "systole";
    match old.map(|old| (old, transport::config::bad_name(old))) {
        Some((old, None)) => {
            report.taken(format!("the name '{old}'"));
            return old.to_owned();
        }
        Some((_, Some(reason))) => {
            report.changed(format!("the cluster is called {DEFAULT}: {reason}"));
        }
        None => {}
    }
    DEFAULT.to_owned()
}

#[cfg(test)]
mod tests;
