//! `setup`: checks some machines over ssh, and makes them one running cluster.
//!
//! It keeps no state: each run finds out what is missing, so a run that was interrupted is simply repeated. It must never change a
//! machine before all have passed the checks, and never discard a membership.

mod checks;
pub(super) mod remote;
mod session;
mod target;

use super::{Failure, init::list};
use crate::{
    ports::{self, Closed},
    progress::Progress,
    report::Report,
};
use checks::Machine;
use clap::Args;
use remote::{Facts, Question};
use serde_json::{Value, json};
use session::{Login, Session};
use std::{
    net::{IpAddr, SocketAddr},
    path::Path,
    thread::sleep,
    time::{Duration, Instant},
};
use target::Target;
use transport::config::Config;

/// The pause between two looks at a cluster that is forming.
const LOOK: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
pub(super) struct Setup {
    /// Name of the cluster.
    #[arg(value_name = "NAME", value_parser = target::name)]
    name: String,
    /// All nodes of the cluster, as HOST or USER@HOST. Each may be followed by addr=ADDRESS, once for each link.
    #[arg(value_name = "NODE", required = true)]
    nodes: Vec<String>,
    /// This one of the nodes votes but runs no resources.
    #[arg(long, value_name = "NODE")]
    witness: Vec<String>,
    /// Use four ports starting with this one instead of 5560 to 5563.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65532))]
    ports: Option<u16>,
    #[command(flatten)]
    login: Login,
    /// How long to wait for a node to answer, or to come online.
    #[arg(long, value_name = "TIME", value_parser = client::values::duration_s, default_value_t = 90)]
    timeout: u64,
    /// Only check, and show what would be done.
    #[arg(short = 'n', long)]
    dry_run: bool,
}

/// A machine that has answered.
struct Node {
    machine: Machine,
    session: Session,
    /// What has been done to it, or would be in a dry run.
    steps: Vec<&'static str>,
}

impl Setup {
    pub(super) fn targets(&self) -> Result<Vec<Target>, String> {
        target::parse(&self.nodes, &self.witness)
    }

    /// `config` is the configuration file on every node, if it is not the usual one.
    pub(super) fn run(
        &self,
        targets: &[Target],
        config: Option<&Path>,
        report: &mut Report,
    ) -> Result<(), Failure> {
        report.set("cluster", json!(self.name));
        let mut nodes = self.check(targets, config, report)?;
        let formed = self.form(&mut nodes, report);
        let is_changed = nodes.iter().any(|node| !node.steps.is_empty());
        report.set("changed", json!(is_changed && !self.dry_run));
        report.set("nodes", nodes.iter().map(Node::as_json).collect());
        formed.map_err(|error| {
            format!(
                "{error}\nWhat has been done stays. Correct this, then run the same command again."
            )
        })?;
        let name = &self.name;
        if self.dry_run {
            report.set("would_change", json!(is_changed));
        }
        report.line(&match (is_changed, self.dry_run) {
            (false, _) => format!("Cluster '{name}' is running on all of these nodes: unchanged."),
            (true, true) => "Nothing was changed (--dry-run).".to_owned(),
            (true, false) => format!("Cluster '{name}' is running, and all nodes are online.\nNext, on one of them: `systole fence setup`."),
        });
        Ok(())
    }

    fn check(
        &self,
        targets: &[Target],
        config: Option<&Path>,
        report: &mut Report,
    ) -> Result<Vec<Node>, Failure> {
        let (mut nodes, mut problems) = (Vec::new(), Vec::new());
        let likely: Vec<Vec<IpAddr>> = targets.iter().map(Target::likely_addresses).collect();
        for (target, known_as) in targets.iter().zip(&likely) {
            let peers = likely.iter().filter(|other| *other != known_as);
            let question = Question::Facts {
                known_as: known_as.clone(),
                peers: peers.flatten().copied().collect(),
            };
            report.line(&format!("{}: checking", target.host));
            match self.survey(target, &question, config) {
                Ok(node) => nodes.push(node),
                Err(problem) => problems.push(problem.to_string()),
            }
        }
        let machines: Vec<&Machine> = nodes.iter().map(|node| &node.machine).collect();
        report.list("warnings", "Warnings", &checks::warnings(&machines));
        problems.extend(checks::problems(&machines));
        if problems.is_empty() {
            problems.extend(checks::members_left_out(&machines));
            problems.extend(self.second_cluster(&machines, config));
            problems.extend(closed_ports(&mut nodes)?);
        }
        report.set("problems", json!(problems));
        if !problems.is_empty() {
            return Err(format!(
                "nothing was changed, because of these problems:\n  {}",
                problems.join("\n  ")
            )
            .into());
        }
        report.line("Versions, clocks and ports are in order.");
        Ok(nodes)
    }

    /// Somebody who names only a new node, on a member, wants to add it. That must not create another cluster of the same name.
    fn second_cluster(&self, machines: &[&Machine], config: Option<&Path>) -> Option<String> {
        let own = Config::load(&transport::config::path(config)).ok()?;
        let are_new = machines.iter().all(|m| m.facts.cluster_id.is_none());
        (are_new && own.cluster.name == self.name).then(|| {
            format!(
                "{}: it is already a member of '{}'; to add a node, name all present members too",
                own.node.name, self.name
            )
        })
    }

    fn survey(
        &self,
        target: &Target,
        question: &Question,
        config: Option<&Path>,
    ) -> Result<Node, Failure> {
        let mut options = target.options();
        options.push(format!("--name={}", self.name));
        options.extend(self.ports.map(|first| format!("--ports={first}")));
        options.extend(config.map(|file| format!("--config={}", file.display())));
        let mut session = Session::open(
            target,
            &self.login,
            &options,
            Duration::from_secs(self.timeout),
        )?;
        let machine = Machine {
            facts: session.ask(question)?,
            is_witness: target.is_witness,
            clock_offset_ms: session.clock_offset_ms()?,
        };
        Ok(Node {
            machine,
            session,
            steps: Vec::new(),
        })
    }

    fn form(&self, nodes: &mut [Node], report: &Report) -> Result<(), Failure> {
        // Members come first. If there is none, the founder does, which cannot be a witness.
        nodes.sort_by_key(|node| (!node.is_member(), node.machine.is_witness));
        let present = nodes.iter().filter(|node| node.is_member()).count().max(1);
        for node in &mut nodes[..present] {
            if !node.is_member() {
                let words = self.with_place(&["init", &format!("--name={}", self.name)], node);
                self.step(node, "create", report, |node| node.session.run(&words, ""))?;
            }
            self.start(node, report)?;
        }
        self.wait_until_online(&mut nodes[..present])?;
        // Each is online before the next one joins, because no node can join while most members are away.
        for next in present..nodes.len() {
            let (members, rest) = nodes.split_at_mut(next);
            self.step(&mut rest[0], "join", report, |node| {
                self.join(node, members)
            })?;
            self.start(&mut rest[0], report)?;
            self.wait_until_online(&mut nodes[..=next])?;
        }
        Ok(())
    }

    fn step(
        &self,
        node: &mut Node,
        verb: &'static str,
        report: &Report,
        work: impl FnOnce(&mut Node) -> Result<Value, Failure>,
    ) -> Result<(), Failure> {
        let would = if self.dry_run { "would " } else { "" };
        let facts = &node.machine.facts;
        report.line(&format!(
            "{} ({}): {would}{verb} the cluster",
            facts.node,
            list(&facts.addresses)
        ));
        if !self.dry_run {
            work(node)?;
        }
        node.steps.push(verb);
        Ok(())
    }

    fn start(&self, node: &mut Node, report: &Report) -> Result<(), Failure> {
        if node.machine.facts.is_running {
            return Ok(());
        }
        self.step(node, "start", report, |node| {
            node.session.run(&["start"], "")
        })
    }

    fn join(&self, node: &mut Node, members: &mut [Node]) -> Result<Value, Failure> {
        let inviter = members
            .iter()
            .position(|member| member.machine.facts.has_ca_key);
        let inviter = &mut members[inviter.unwrap_or(0)].session;
        let invitation = inviter.run(&["token", "--valid=5min"], "")?;
        let field = |name: &str| invitation[name].as_str().unwrap_or_default();
        let mut words = self.with_place(&["join", field("member"), "--token=-"], node);
        words.extend(node.machine.is_witness.then(|| "--witness".to_owned()));
        node.session.run(&words, field("token")).inspect_err(|_| {
            // If this fails too, the token soon expires.
            let _ = inviter.run(&["token", "--cancel", field("token_id")], "");
        })
    }

    /// Completes a command with the name, addresses and ports that were checked.
    fn with_place(&self, command: &[&str], node: &Node) -> Vec<String> {
        let facts = &node.machine.facts;
        let mut words: Vec<String> = command.iter().map(ToString::to_string).collect();
        words.push(format!("--node={}", facts.node));
        words.extend(
            facts
                .addresses
                .iter()
                .map(|address| format!("--address={address}")),
        );
        words.extend(self.ports.map(|first| format!("--ports={first}")));
        words
    }

    /// Waits until each of these nodes has a quorum and sees all of them online.
    fn wait_until_online(&self, nodes: &mut [Node]) -> Result<(), Failure> {
        if self.dry_run {
            return Ok(());
        }
        let names: Vec<String> = nodes
            .iter()
            .map(|node| node.machine.facts.node.clone())
            .collect();
        let _progress = Progress::begin(format!("Waiting for {} to be online", list(&names)));
        let began = Instant::now();
        for node in nodes {
            while let Some(reason) = node
                .session
                .ask::<Option<String>>(&Question::NotOnline(names.clone()))?
            {
                if began.elapsed().as_secs() >= self.timeout {
                    let (name, limit_s) = (&node.machine.facts.node, self.timeout);
                    return Err(format!(
                        "{name}: after {limit_s} s, {reason}; see `systole status` there"
                    )
                    .into());
                }
                sleep(LOOK);
            }
        }
        Ok(())
    }
}

impl Node {
    fn is_member(&self) -> bool {
        self.machine.facts.cluster_id.is_some()
    }

    fn listen(&mut self, sockets: Vec<SocketAddr>) -> Result<(), Failure> {
        self.session.ask(&Question::Listen(sockets))
    }

    /// Tries the ports of another machine, and returns a problem for each of its addresses at which some are closed.
    fn reach(&mut self, other: &Facts) -> Result<Vec<String>, Failure> {
        let closed: Vec<Closed> = self
            .session
            .ask(&Question::Reach(other.sockets().collect()))?;
        let problem = |place| {
            format!(
                "{}: cannot reach {} at {place}; open the firewall, or choose other addresses with addr=",
                self.machine.facts.node, other.node
            )
        };
        Ok(ports::described(&closed).into_iter().map(problem).collect())
    }

    /// Returns the problem that says how to open this machine's firewall.
    fn opening(&mut self, peers: Vec<IpAddr>) -> Result<String, Failure> {
        let facts = &self.machine.facts;
        let sockets = facts.sockets().collect();
        let commands: Vec<String> = self.session.ask(&Question::Opening { sockets, peers })?;
        Ok(format!(
            "{}: to open its firewall, run there:\n    {}",
            facts.node,
            commands.join("\n    ")
        ))
    }

    fn as_json(&self) -> Value {
        let facts = &self.machine.facts;
        json!({"node": facts.node, "addresses": facts.addresses, "version": facts.version, "steps": self.steps})
    }
}

/// Tries every port between a new node and each other node, in both directions. A member that is stopped is not called, because
/// nothing but its daemons may answer on its ports.
fn closed_ports(nodes: &mut [Node]) -> Result<Vec<String>, Failure> {
    let _progress = Progress::begin("Checking the ports");
    let mut problems = Vec::new();
    for index in 0..nodes.len() {
        let (is_new, facts) = (
            !nodes[index].is_member(),
            nodes[index].machine.facts.clone(),
        );
        for caller in (0..nodes.len()).filter(|caller| *caller != index) {
            if is_new {
                nodes[index].listen(facts.sockets().collect())?;
            } else if !facts.is_running || nodes[caller].is_member() {
                continue;
            }
            let closed = nodes[caller].reach(&facts)?;
            if !closed.is_empty() {
                // The other callers would most likely wait for the same firewall.
                problems.extend(closed);
                let others = nodes
                    .iter()
                    .map(|it| &it.machine.facts)
                    .filter(|it| it.node != facts.node);
                let peers = others.flat_map(|it| it.addresses.clone()).collect();
                problems.push(nodes[index].opening(peers)?);
                break;
            }
        }
        nodes[index].listen(Vec::new())?;
    }
    Ok(problems)
}
