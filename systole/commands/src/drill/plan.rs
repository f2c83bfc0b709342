//! Turns a fault into what has to be done for it on this cluster, or says why it cannot be done. It touches nothing.

use super::firewall::Cut;
use clap::Subcommand;
use client::{Failure, exit};
use diagnosis::{
    drill::{Effect, Forecast, claim::Ban, faults},
    status::pauses,
    view::in_service,
};
use protocol::view::{MemberView, NodeView};
use scheduler::view::{Kind, NodeKind, Resource, ResourceIndex, Role, View};

/// The faults, from mild to harsh.
#[derive(Clone, Debug, Subcommand)]
pub(super) enum Fault {
    /// Make a resource leave its node. Of a promotable clone, the promoted role moves.
    #[command(name = faults::PLANNED_MOVE.live, visible_alias = faults::PLANNED_MOVE.lab)]
    Move {
        /// The resource, group or clone.
        resource: String,
        /// Move it to this node [default: where the cluster puts it].
        #[arg(long, value_name = "NODE")]
        to: Option<String>,
    },
    /// Report a resource on this node as failed, so that the cluster recovers it.
    #[command(name = faults::RESOURCE_CRASH.live, visible_alias = faults::RESOURCE_CRASH.lab)]
    Fail {
        /// The primitive.
        resource: String,
    },
    /// Make all resources leave a node.
    Standby {
        /// The node.
        node: String,
    },
    /// Kill crmd on this node. Nothing may be restarted.
    DaemonCrash,
    /// Drop the cluster's traffic on one of this node's links (needs nft). Nothing may be restarted.
    #[command(name = faults::LINK_LOSS.live, visible_alias = faults::LINK_LOSS.lab)]
    CutLink {
        /// The number of the link, from 0.
        link: usize,
    },
    /// Drop all cluster traffic of another node, until the cluster fences it (needs root's ssh to it, and nft there).
    #[command(name = faults::PARTITION.live, visible_alias = faults::PARTITION.lab)]
    Isolate {
        /// The node.
        node: String,
    },
    /// Reboot another node through its fence device, as in a power failure.
    Fence {
        /// The node.
        node: String,
    },
}

/// What is done to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Act {
    Ban(Ban),
    /// Only on the drill's own node, so that the failure is forgotten if that node dies.
    Fail {
        resource: String,
        node: String,
    },
    Crash,
    CutLink(Cut),
    Isolate {
        node: String,
        cut: Cut,
    },
    Fence(String),
}

impl Act {
    /// The node that is to be fenced.
    pub(super) fn victim(&self) -> Option<&str> {
        match self {
            Self::Isolate { node, .. } | Self::Fence(node) => Some(node),
            _ => None,
        }
    }
}

/// A fault on one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    /// The name of the fault on the command line.
    pub(super) name: &'static str,
    /// The fault with its target: "move site to beta".
    pub(super) what: String,
    pub(super) act: Act,
}

impl Plan {
    pub(super) fn of(fault: &Fault, view: &View, live: &NodeView) -> Result<Self, Failure> {
        let own = &live.node;
        let (name, target, act) = match fault {
            Fault::Move { resource, to } => {
                let to = to.as_deref().map(|to| node(view, to)).transpose()?;
                let target = to
                    .iter()
                    .fold(resource.clone(), |r, to| format!("{r} to {to}"));
                (
                    faults::PLANNED_MOVE.live,
                    target,
                    Act::Ban(moving(view, resource, to)?),
                )
            }
            Fault::Fail { resource } => (
                faults::RESOURCE_CRASH.live,
                format!("{resource} on {own}"),
                failing(view, resource, own)?,
            ),
            Fault::Standby { node: name } => {
                let node = node(view, name)?;
                ("standby", node.clone(), Act::Ban(standby(view, node)))
            }
            Fault::DaemonCrash => ("daemon-crash", format!("on {own}"), Act::Crash),
            Fault::CutLink { link } => (
                faults::LINK_LOSS.live,
                format!("{link} of {own}"),
                Act::CutLink(link_cut(live, *link)?),
            ),
            Fault::Isolate { node } => {
                let node = victim(view, live, node)?;
                let cut = isolation(live, &node)?;
                (
                    faults::PARTITION.live,
                    node.clone(),
                    Act::Isolate { node, cut },
                )
            }
            Fault::Fence { node } => {
                let node = victim(view, live, node)?;
                ("fence", node.clone(), Act::Fence(node))
            }
        };
        let what = format!("{name} {target}");
        Ok(Self { name, what, act })
    }

    pub(super) fn effect(&self, now_s: i64) -> Effect {
        match &self.act {
            Act::Ban(ban) => Effect::Constraint(ban.constraint("forecast", now_s + 3_600)),
            Act::Fail { resource, node } => Effect::Failure {
                resource: resource.clone(),
                node: node.clone(),
            },
            Act::Crash | Act::CutLink(_) => Effect::Nothing,
            Act::Isolate { node, .. } | Act::Fence(node) => Effect::Loss(vec![node.clone()]),
        }
    }

    /// Refuses a drill that would pass without having tried anything.
    pub(super) fn check(&self, forecast: &Forecast) -> Result<(), Failure> {
        let is_futile = match self.act {
            Act::Ban(_) => forecast.during == forecast.before,
            Act::Fail { .. } => forecast.touched.is_empty() && forecast.lost().is_empty(),
            _ => false,
        };
        match is_futile {
            true => Err(impossible(format!(
                "'{}' would change nothing, so it would prove nothing: to see what runs where, and what the cluster \
                 leaves alone: systole status",
                self.what
            ))),
            false => Ok(()),
        }
    }

    /// What speaks against it, however healthy the cluster is.
    pub(super) fn objections(&self, forecast: &Forecast, view: &View, own: &str) -> Vec<String> {
        let lost = forecast.lost().into_iter();
        let lost = lost.map(|(name, lack)| format!("A service would be lost: {name} {lack}."));
        let mut all: Vec<String> = lost.collect();
        // The drill's own fencing is a reboot, whatever the cluster's would be.
        let stays_off =
            view.summary.options.fencing_action == "off" && !matches!(self.act, Act::Fence(_));
        for node in &forecast.fenced {
            if node == own {
                all.push(format!("{node} would be fenced, and this drill with it."));
            }
            if stays_off {
                all.push(format!("{node} would stay off (stonith-action=off)."));
            }
        }
        all
    }
}

fn impossible(text: String) -> Failure {
    Failure::new(exit::UNSATISFIED, text)
}

fn unknown<'n>(kind: &str, name: &str, known: impl IntoIterator<Item = &'n str>) -> Failure {
    let meant = cib::suggest(name, known).map_or_else(String::new, |meant| format!("; {meant}"));
    Failure::no_such(format!("there is no {kind} '{name}'{meant}"))
}

fn node(view: &View, name: &str) -> Result<String, Failure> {
    let members = || view.nodes.iter();
    match members().find(|n| n.name.eq_ignore_ascii_case(name)) {
        Some(node) if node.online => Ok(node.name.clone()),
        Some(node) => Err(impossible(format!("{} is not online", node.name))),
        None => Err(unknown("node", name, members().map(|n| n.name.as_str()))),
    }
}

fn service(view: &View, name: &str) -> Result<ResourceIndex, Failure> {
    let names = view.resources.iter().map(|r| r.name.as_str());
    let at = view
        .find(name)
        .ok_or_else(|| unknown("resource", name, names))?;
    match is_device(view, at) {
        true => Err(impossible(format!(
            "{name} is a fence device: try it with 'systole fence check', or the fault 'fence'"
        ))),
        false => Ok(at),
    }
}

fn parts(view: &View, at: ResourceIndex) -> impl Iterator<Item = &Resource> {
    let parts = view.primitives(at).into_iter();
    parts.filter_map(|part| view.resources.get(part))
}

fn is_device(view: &View, at: ResourceIndex) -> bool {
    parts(view, at).any(|part| part.agent.starts_with("stonith:"))
}

/// A member of a group moves with its group.
fn moving(view: &View, name: &str, to: Option<String>) -> Result<Ban, Failure> {
    let at = view.top_of(service(view, name)?);
    let top = &view.resources[at];
    let serving = parts(view, at).filter(|part| !top.promotable || part.role == Role::Promoted);
    let nodes = serving.flat_map(|part| in_service::serves_on(view, part));
    let mut nodes: Vec<&str> = nodes.map(|node| node.name.as_str()).collect();
    nodes.sort_unstable();
    nodes.dedup();
    let from = match nodes.as_slice() {
        [from] => *from,
        [] if top.promotable => return Err(impossible(format!("{name} is not promoted"))),
        [] => return Err(impossible(format!("{name} is not running"))),
        several => {
            return Err(impossible(format!(
                "{name} runs on {}: use the fault 'standby' for one of them",
                several.join(", ")
            )));
        }
    };
    Ok(Ban {
        resources: vec![top.name.clone()],
        from_all_others: to.is_some(),
        node: to.unwrap_or_else(|| from.to_owned()),
        promoted_only: top.promotable,
    })
}

/// The attribute `standby` cannot expire safely: tools would change the drill's value instead of setting their own. Fence devices
/// stay, because a node does not use a device that is banned from it.
pub(super) fn standby(view: &View, node: String) -> Ban {
    let services = view.top.iter().filter(|at| !is_device(view, **at));
    let services = services.filter_map(|at| view.resources.get(*at));
    // The connection of a guest follows its machine, and is no part of the configuration.
    let is_of_guest = |name: &str| {
        view.nodes
            .iter()
            .any(|it| it.kind == NodeKind::Guest && it.name == name)
    };
    Ban {
        resources: services
            .filter(|r| !r.removed && !is_of_guest(&r.name))
            .map(|r| r.name.clone())
            .collect(),
        node,
        from_all_others: false,
        promoted_only: false,
    }
}

fn failing(view: &View, name: &str, own: &str) -> Result<Act, Failure> {
    let at = service(view, name)?;
    if view.resources[at].kind != Kind::Primitive {
        return Err(Failure::usage(format!(
            "{name} is not a primitive: name the one in it that is to fail"
        )));
    }
    let instances = view.resources.iter().filter(|r| r.name == name);
    let nodes = instances.flat_map(|part| in_service::serves_on(view, part));
    let nodes: Vec<&str> = nodes.map(|node| node.name.as_str()).collect();
    match nodes.first() {
        _ if nodes.contains(&own) => Ok(Act::Fail {
            resource: name.to_owned(),
            node: own.to_owned(),
        }),
        Some(there) => Err(impossible(format!(
            "{name} does not run on this node: run this drill on {there}"
        ))),
        None => Err(impossible(format!("{name} is not running"))),
    }
}

/// The node that is to be fenced.
fn victim(view: &View, live: &NodeView, name: &str) -> Result<String, Failure> {
    let node = node(view, name)?;
    if node == live.node {
        return Err(impossible(format!(
            "{node} could not report its own fencing: run this drill on another node"
        )));
    }
    let machine = view
        .nodes
        .iter()
        .find(|it| it.name == node)
        .and_then(|it| it.container);
    if let Some(machine) = machine.and_then(|at| view.resources.get(at)) {
        return Err(impossible(format!(
            "{node} is a guest, which is fenced by a restart of its machine: on its host, run 'systole drill fail {} --live'",
            machine.name
        )));
    }
    if !view.summary.options.fencing {
        return Err(impossible(
            "fencing is disabled: systole fence setup".to_owned(),
        ));
    }
    match pauses::covers(&live.pauses, &node) {
        true => Err(impossible(
            "fencing is paused: systole fence enable".to_owned(),
        )),
        false => Ok(node),
    }
}

fn others<'l>(live: &'l NodeView, node: &'l str) -> impl Iterator<Item = &'l MemberView> {
    live.members.iter().filter(move |m| *m.node != *node)
}

fn link_cut(live: &NodeView, link: usize) -> Result<Cut, Failure> {
    let links = live.members.iter().map(|m| m.addresses.len()).min();
    match links.unwrap_or(0) {
        _ if live.members.len() < 2 => Err(impossible("this cluster has one node".to_owned())),
        ..2 => Err(impossible(
            "a member has only one link, so a cut would isolate it: use the fault 'isolate'"
                .to_owned(),
        )),
        links if link >= links => Err(Failure::no_such(format!(
            "there is no link {link}: the links are 0 to {}",
            links - 1
        ))),
        _ => {
            let peers = others(live, &live.node).filter_map(|m| m.addresses.get(link));
            Ok(Cut::new(peers.cloned(), &live.members))
        }
    }
}

fn isolation(live: &NodeView, node: &str) -> Result<Cut, Failure> {
    if others(live, node)
        .filter(|m| m.is_here() && m.votes)
        .count()
        < 2
    {
        return Err(impossible(
            "of two nodes that are cut apart, either may be fenced, also the one with this drill: use the fault 'fence'"
                .to_owned(),
        ));
    }
    let peers = others(live, node).flat_map(|m| m.addresses.clone());
    Ok(Cut::new(peers, &live.members))
}
