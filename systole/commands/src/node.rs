//! `systole node`: takes a node out of service and puts it back.

use crate::{
    forecast::{self, Goal},
    order::{Manner, Order, Step},
    report::{self, Report},
    rolling::Rolling,
};
use cib::Element;
use clap::{Args, Parser, Subcommand};
use client::{Failure, attributes::Place, exit, nodes, source::Source};
use scheduler::view::{Node, View};
use serde_json::json;
use std::{ffi::OsString, process::ExitCode};

const NAME: &str = "systole node";
const MAINTENANCE: &str = "maintenance";

/// Take a node out of service, and put it back.
#[derive(Debug, Parser)]
#[command(name = NAME, version)]
pub struct Arguments {
    #[command(subcommand)]
    verb: Work,
    /// Print JSON, for programs. Nothing is asked.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Work {
    #[command(flatten)]
    OfOne(Verb),
    /// Empty one node after the other, run a command there or reboot it, and wait until it is back.
    ///
    /// It halts at the first failure. Without options, follows the one that is under way.
    Rolling(Rolling),
    /// Let systemd start the cluster's units on this stopped node.
    ///
    /// It removes the guards, so a unit can start here although another node runs it. The guards return when the node runs again.
    Unguard,
    /// For crmd: perform a task on this node.
    #[command(hide = true)]
    Task,
    /// For crmd: update the guards of this machine's units.
    #[command(hide = true)]
    Guards {
        /// The name of this node.
        node: String,
        /// The cluster's feature level.
        level: u32,
    },
    /// For crmd: make the settings of a server safe, around its start or stop.
    #[command(hide = true)]
    Safeguard {
        moment: crate::safeguards::Moment,
        resource: String,
        agent: String,
    },
    /// For crmd: check the settings of this node's servers again.
    #[command(hide = true)]
    Recheck,
    /// For crmd: do this node's part in a rolling maintenance.
    #[command(hide = true)]
    Worker,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Move everything off a node and keep it empty, also after a reboot. It still votes.
    Standby(Which),
    /// Leave what runs on a node alone: it is not monitored, started, stopped or moved.
    Maintenance(Which),
    /// End the standby and the maintenance of a node.
    Online(Which),
}

#[derive(Debug, Args)]
struct Which {
    /// The node [default: this one].
    node: Option<String>,
    #[command(flatten)]
    manner: Manner,
}

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let arguments: Arguments = match client::arguments(NAME, args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    report::run(NAME, arguments.json, |report| match arguments.verb {
        Work::OfOne(verb) => verb.run(report),
        Work::Rolling(rolling) => rolling.run(report),
        Work::Unguard => crate::guards::unguard(report),
        Work::Task => crate::task_process::run(),
        Work::Guards { node, level } => crate::guards::run(&node, level),
        Work::Safeguard {
            moment,
            resource,
            agent,
        } => crate::safeguards::safeguard(moment, &resource, &agent),
        Work::Recheck => crate::safeguards::recheck(),
        Work::Worker => crate::rolling::work(),
    })
}

impl Verb {
    fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        let (Self::Standby(which) | Self::Maintenance(which) | Self::Online(which)) = self;
        report.set("changed", json!(false));
        let mut source = Source::from_environment()?;
        let document = source.document()?;
        let node = source.meant_node(&document, which.node.as_deref())?;
        let find = |view: &View| view.nodes.iter().find(|n| n.name == node.name).cloned();
        let goal = |view: &View| Goal::from(find(view).is_some_and(|n| self.is_reached(&n)));
        let mut order = Order::of_steps(
            &source,
            &document,
            self.steps(&document, &node),
            &which.manner,
        )?;
        let end = order
            .forecast
            .as_ref()
            .and_then(|forecast| forecast.end.as_ref());
        let is_offline = !source.is_file() && end.and_then(find).is_some_and(|n| !n.online);
        if is_offline && matches!(self, Self::Online(_)) {
            report.line(&format!(
                "{} stays offline until you run there: systole cluster start",
                node.name
            ));
        }
        if let Some(end) = end {
            order.warnings = crate::inspection::spares::warnings(&mut source, &document, end);
        }
        let Some((_, view)) = order.carry_out(&mut source, &which.manner, report, &[], goal)?
        else {
            return Ok(exit::OK);
        };
        let now = find(&view).ok_or_else(|| Failure::no_such("the node was removed meanwhile"))?;
        let state = state(&view, &now);
        if !self.is_reached(&now) {
            let text = format!("the change was made, but {state}\nTo see why: systole status");
            return Err(Failure::new(exit::ERROR, text));
        }
        report.set("state", json!(state));
        report.line(&format!("{state}."));
        if !matches!(self, Self::Online(_)) {
            report.line(&format!("To end that: systole node online {}", now.name));
        }
        Ok(exit::OK)
    }

    fn steps(&self, document: &Element, node: &nodes::Node) -> Vec<Step> {
        let maintenance = |value| Step::Attribute {
            place: Place::Node(node.clone()),
            name: MAINTENANCE,
            value,
        };
        let delete_transient = |name| {
            is_transient(document, node, name).then(|| Step::Attribute {
                place: Place::Transient(node.clone()),
                name,
                value: None,
            })
        };
        match self {
            // A value that lasts until the reboot would hide the permanent one.
            Self::Standby(_) => [Step::Standby(node.name.clone())]
                .into_iter()
                .chain(delete_transient("standby"))
                .collect(),
            Self::Maintenance(_) => vec![maintenance(Some("true"))],
            // The standby ends first: the end of the maintenance alone would empty the node.
            Self::Online(_) => [Step::EndStandby(node.name.clone()), maintenance(None)]
                .into_iter()
                .chain(delete_transient(MAINTENANCE))
                .collect(),
        }
    }

    fn is_reached(&self, node: &Node) -> bool {
        match self {
            Self::Standby(_) => node.standby && node.running.is_empty(),
            Self::Maintenance(_) => node.maintenance,
            Self::Online(_) => node.online && !node.standby && !node.maintenance,
        }
    }
}

fn is_transient(document: &Element, node: &nodes::Node, name: &str) -> bool {
    let all = nodes::transient_attributes(document, node);
    all.iter().any(|(known, _)| known == name)
}

fn state(view: &View, node: &Node) -> String {
    let states = [
        (!node.online, "offline"),
        (node.standby, "in standby"),
        (node.maintenance, "in maintenance"),
    ];
    let states: Vec<&str> = states.iter().filter(|s| s.0).map(|s| s.1).collect();
    let state = match states.is_empty() {
        true => "online".to_owned(),
        false => states.join(", "),
    };
    let running = node.running.iter().filter_map(|at| view.resources.get(*at));
    let running = match forecast::listed(&running.map(|r| r.name.clone()).collect()) {
        none if none.is_empty() => "nothing".to_owned(),
        some => some,
    };
    format!("{} is {state} and runs {running}", node.name)
}
