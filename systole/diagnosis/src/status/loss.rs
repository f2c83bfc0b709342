//! Finds out what would stop running if a node were lost, by running the scheduler on a copy of the document.

use crate::{
    status::{
        problems::{Problem, is_device, problem},
        prospects::Prospects,
        settled_state::{self, Detail, Limit},
    },
    view::in_service,
};
use cib::Element;
use protocol::what_if;
use scheduler::{
    Memory,
    view::{Node, NodeKind, Resource, Role, View},
};
use serde::Serialize;
use std::collections::BTreeMap;

/// The maximum number of names in a list.
const NAMES: usize = 5;

/// What the loss of any one node would cost.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Loss {
    /// Nodes whose loss was checked.
    pub(super) asked: Vec<String>,
    /// If any node is lost, the rest has no quorum.
    pub(super) without_quorum: bool,
    /// The cluster has only these two nodes. The one that is left keeps running.
    pub(super) of_two: bool,
    /// Nodes that are off but still count towards quorum. With `last-man-standing`, they lose their vote after some minutes.
    pub(super) away: Vec<String>,
    /// Nodes whose loss leaves the rest without quorum, because the others do not all hear each other.
    pub(super) bridges: Vec<String>,
    /// Nodes whose loss leaves a half without quorum, because their fencing is paused.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) paused: Vec<String>,
    /// Fencing is disabled: the resources of a lost node start elsewhere only once they must have stopped there.
    pub(super) waits: bool,
    /// Nothing but fence devices is running.
    pub(super) nothing_runs: bool,
    /// Resources that are not running even now.
    pub(super) idle: Vec<String>,
    /// Resources that may be running, and have not been probed yet. Nothing is predicted for them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) unprobed: Vec<String>,
    /// For each node the resources that would not survive its loss.
    pub(super) victims: Vec<Victims>,
    /// It reckons with starts that would fail, of which the scheduler knows nothing.
    #[serde(skip)]
    pub(super) has_failing_starts: bool,
}

/// What does not survive the loss of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Victims {
    pub(super) node: String,
    /// Whether a device can fence the node. If not, its resources wait.
    pub(super) can_be_fenced: bool,
    /// Resources that would not run anywhere.
    pub(super) resources: Vec<String>,
    /// Resources that would run but not be promoted anywhere.
    pub(super) demoted: Vec<String>,
}

/// One consequence of the loss of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LossCost {
    /// The consequence in words.
    pub text: String,
    /// The resources that would not run or not be promoted anywhere. It is empty if the cost concerns the whole cluster.
    pub resources: Vec<String>,
}

impl LossCost {
    pub(super) fn of_cluster(text: String) -> Self {
        Self {
            text,
            resources: Vec::new(),
        }
    }
}

/// Checks the loss of each online node. Returns `None` if there is nothing to lose, or no quorum now.
pub(super) fn find(
    cib: &Element,
    view: &View,
    quorum: bool,
    prospects: &Prospects,
    (limit, memory): (Limit, &mut Memory),
) -> Option<Loss> {
    if view.resources.is_empty() || !quorum || view.summary.options.stop_all {
        return None;
    }
    let (votes, can_fence) = (prospects.votes(), &|node: &str| prospects.can_fence(node));
    let there: Vec<&Node> = view.nodes.iter().filter(|n| is_member(n)).collect();
    if votes.are_all_needed() {
        return Some(Loss {
            away: votes.away(),
            asked: there.iter().map(|n| n.name.clone()).collect(),
            without_quorum: true,
            of_two: there.len() == 2
                && view
                    .nodes
                    .iter()
                    .filter(|n| n.kind == NodeKind::Member)
                    .count()
                    == 2,
            ..Loss::default()
        });
    }
    let now = running(view);
    let serves = |r: &Resource| !is_device(r) && now.contains_key(&r.name);
    let mut loss = Loss {
        nothing_runs: !view.resources.iter().any(serves),
        idle: idle(view, &now),
        waits: !view.summary.options.fencing,
        has_failing_starts: prospects.has_bars(),
        ..Loss::default()
    };
    // The last remaining node has no other to fence.
    let mut needed = now.clone();
    if there.len() == 2 {
        for device in view.resources.iter().filter(|r| is_device(r)) {
            needed.remove(&device.name);
        }
    }
    let cib = prospects.barred(cib);
    let remotes = view.nodes.iter();
    let remotes = remotes.filter(|n| n.kind != NodeKind::Member && n.online);
    for node in there.into_iter().chain(remotes) {
        if !is_member(node) && node.running.is_empty() {
            loss.asked.push(node.name.clone());
            continue;
        }
        if is_member(node) && !votes.can_lose(&node.name) {
            match votes.is_needed_for_pause(&node.name) {
                true => loss.paused.push(node.name.clone()),
                false => loss.bridges.push(node.name.clone()),
            }
            loss.asked.push(node.name.clone());
            continue;
        }
        let lost = what_if::lost(&cib, &node.name, limit.now_s());
        let Some((after, _)) =
            settled_state::course_again(&lost, can_fence, Detail::Roles, limit, memory)
        else {
            break;
        };
        loss.asked.push(node.name.clone());
        let after = running_in(&after, limit.now_s(), memory);
        let victims = Victims::of(&node.name, can_fence(&node.name), &needed, &after);
        loss.victims.extend(victims);
    }
    Some(loss)
}

pub(super) fn is_member(node: &Node) -> bool {
    node.kind == NodeKind::Member && node.online && !node.pending
}

/// The resources in service, each with its highest role.
fn running(view: &View) -> BTreeMap<String, Role> {
    let all = in_service::configured(view).filter_map(|at| {
        let role = in_service::role(view, at)?;
        Some((view.resources.get(at)?.name.clone(), role))
    });
    all.collect()
}

/// The same for a document. The list of all operations takes long to make, and matters only for what the cluster leaves alone.
fn running_in(cib: &Element, now_s: i64, memory: &mut Memory) -> BTreeMap<String, Role> {
    let view = View::of_status_again(cib, now_s, memory);
    match view.resources.iter().any(in_service::is_left_alone) {
        true => running(&View::of(cib, now_s)),
        false => running(&view),
    }
}

/// Configured resources that are not running, for whatever reason.
fn idle(view: &View, running: &BTreeMap<String, Role>) -> Vec<String> {
    let all = in_service::configured(view).filter_map(|at| view.resources.get(at));
    let services = all.filter(|r| !in_service::connects_online_guest(view, r));
    let idle = services.filter(|r| !running.contains_key(&r.name));
    idle.map(|r| r.name.clone()).collect()
}

impl Loss {
    /// The same without the claim that these resources do not run.
    pub(super) fn without(mut self, unprobed: Vec<String>) -> Self {
        self.nothing_runs &= unprobed.is_empty();
        self.idle.retain(|name| !unprobed.contains(name));
        Self { unprobed, ..self }
    }

    /// The line on the screen.
    pub(super) fn line(&self, online: usize) -> String {
        let text = match self {
            Self {
                without_quorum: true,
                ..
            } => "NO node can be lost: the rest would have no quorum and take nothing over".to_owned(),
            Self { bridges, .. } if !bridges.is_empty() => format!(
                "NOT {}: the others do not hear each other, would have no quorum and take nothing over",
                bridges.join(", ")
            ),
            Self {
                nothing_runs: true, ..
            } => "nothing to lose, no services are running".to_owned(),
            Self {
                victims, paused, ..
            } if !victims.is_empty() || !paused.is_empty() => {
                let names = victims.iter().map(|it| &it.node).chain(paused);
                let names = Vec::from_iter(names.map(String::as_str));
                format!("NOT everything survives the loss of {}", names.join(", "))
            }
            Self { unprobed, .. } if !unprobed.is_empty() => {
                format!("unknown until the cluster has probed {}", listed(unprobed))
            }
            Self { asked, .. } if asked.is_empty() => "unknown, the check timed out".to_owned(),
            Self { asked, .. } if asked.len() < online => format!(
                "{} can be lost; the check of the others timed out",
                asked.join(", ")
            ),
            Self { idle, .. } if !idle.is_empty() => format!(
                "any one node can be lost, what runs now would keep running; NOT running even now: {}",
                listed(idle)
            ),
            Self { waits: true, .. } => {
                "any one node can be lost, everything would keep running, but with a delay, because fencing is disabled"
                    .to_owned()
            }
            _ => "any one node can be lost, everything would keep running".to_owned(),
        };
        format!("Spare      {text}")
    }

    /// What the loss of this node would cost: quorum, or the resources that would not run anywhere.
    pub(super) fn costs(&self, node: &str) -> Vec<LossCost> {
        let mut needed = self.bridges.iter().chain(&self.paused);
        if self.without_quorum || needed.any(|it| it == node) {
            let text = format!("without {node} the rest would have no quorum");
            return vec![LossCost::of_cluster(text)];
        }
        if !self.asked.iter().any(|asked| asked == node) {
            let text = format!("the check of what would run without {node} timed out");
            return vec![LossCost::of_cluster(text)];
        }
        let victims = self.victims.iter().filter(|victims| victims.node == node);
        let costs = victims.map(|victims| {
            let resources = [&victims.resources[..], &victims.demoted].concat();
            LossCost {
                text: format!("{} would run nowhere else", resources.join(", ")),
                resources,
            }
        });
        costs.collect()
    }

    /// Whether another node is there to take over. If too many are away for that, another note says so.
    pub(super) fn invites_forecast(&self) -> bool {
        self.of_two || !self.without_quorum && !self.nothing_runs && self.asked.len() > 1
    }

    /// The two nodes of a cluster in which neither would take over from the other.
    pub(super) fn helpless_pair(&self) -> Option<&[String]> {
        (self.without_quorum && self.of_two).then_some(&self.asked)
    }

    /// Notes on what to do before a node is lost.
    /// `is_told`: a problem already says why nothing would be taken over. `unproven`: nodes whose fence devices cannot prove that
    /// they are off, which is a problem, too.
    pub(super) fn notes(&self, policy: &str, is_told: bool, unproven: &[String]) -> Vec<Problem> {
        if self.without_quorum && self.of_two && is_told {
            return Vec::new();
        }
        if self.without_quorum {
            return vec![match self.of_two {
                true => half_is_left(&self.asked, false),
                false => too_few(&self.asked, &self.away, policy),
            }];
        }
        let (fenceable, waiting): (Vec<_>, Vec<_>) =
            self.victims.iter().partition(|v| v.can_be_fenced);
        let note = |victims: &Victims| victims.note(self.has_failing_starts);
        let mut notes: Vec<Problem> = fenceable.into_iter().map(note).collect();
        notes.extend(self.paused.iter().map(|node| {
            problem(
                format!(
                    "If {node} is lost while its fencing is paused, the rest has no quorum. It takes nothing over, and commits that \
                     need a copy on {node} wait."
                ),
                format!("to end the pause: systole fence enable --node {node}"),
            )
        }));
        if is_told {
            return notes;
        }
        let waiting = waiting.iter().map(|v| v.node.as_str());
        let unreachable =
            Vec::from_iter(waiting.filter(|node| !unproven.iter().any(|n| n == node)));
        if !unreachable.is_empty() {
            notes.push(problem(
                format!(
                    "If {} is lost, its resources wait: no working fence device covers it.",
                    unreachable.join(" or ")
                ),
                "make sure that a running fence device covers each node: stonith_admin --list-registered -V",
            ));
        }
        notes
    }
}

impl Victims {
    /// Compares what runs `now` with what runs `after` the loss. Returns `None` if everything keeps running in its role.
    fn of(
        node: &str,
        can_be_fenced: bool,
        now: &BTreeMap<String, Role>,
        after: &BTreeMap<String, Role>,
    ) -> Option<Self> {
        let mut victims = Self {
            node: node.to_owned(),
            can_be_fenced,
            resources: Vec::new(),
            demoted: Vec::new(),
        };
        for (name, role) in now {
            match after.get(name) {
                None => victims.resources.push(name.clone()),
                Some(then) if *role == Role::Promoted && then < role => {
                    victims.demoted.push(name.clone());
                }
                Some(_) => {}
            }
        }
        let is_hit = !victims.resources.is_empty() || !victims.demoted.is_empty();
        is_hit.then_some(victims)
    }

    fn note(&self, has_failing_starts: bool) -> Problem {
        let Self {
            node,
            resources,
            demoted,
            ..
        } = self;
        let what = match (resources.as_slice(), demoted.as_slice()) {
            (gone, []) => format!("{} will not run anywhere", listed(gone)),
            ([], demoted) => format!("{} will not be promoted anywhere", listed(demoted)),
            (gone, demoted) => format!(
                "{} will not run anywhere and {} will not be promoted anywhere",
                listed(gone),
                listed(demoted)
            ),
        };
        let first = resources.iter().chain(demoted).next();
        let first = first.map_or("", String::as_str);
        let advice = match has_failing_starts {
            true => "mend the problems above; for other reasons",
            false => "see why",
        };
        problem(
            format!("If {node} is lost, {what}."),
            format!("{advice}: systole explain {first} --if 'node-fail {node}'"),
        )
    }
}

/// The note on nodes whose fence devices cannot prove that the node is off.
pub fn proves_too_little(nodes: &[&str]) -> Problem {
    problem(
        format!(
            "If {} is lost, its resources wait until it has rebooted or you confirm that it is off: its fence device \
             accepts commands but cannot prove that they worked.",
            nodes.join(" or ")
        ),
        "add a second device that can tell whether the node is off; what each kind proves: docs/fencing.md",
    )
}

/// The note on a cluster of two nodes in which the remaining one takes nothing over. `unproven`: there are fence devices, but
/// they cannot prove that a node is off.
pub(super) fn half_is_left(both: &[String], unproven: bool) -> Problem {
    let (why, what_to_do) = match unproven {
        true => (
            "with two nodes, neither a watchdog nor a device that only accepts commands can prove that",
            "add a witness (docs/two-nodes.md), or a device that can tell whether the node is off",
        ),
        false => (
            "nothing can fence it",
            "configure a fence device for each of them and enable fencing, or add a node: systole cluster token",
        ),
    };
    problem(
        format!(
            "If one of {} is lost, the other keeps its own resources but takes nothing over until you confirm that the lost \
             node is off: {why}.",
            both.join(" and ")
        ),
        what_to_do,
    )
}

/// The note on a cluster that has no quorum once another node is lost. `away`: nodes that are off but still counted.
fn too_few(there: &[String], away: &[String], policy: &str) -> Problem {
    if !away.is_empty() && there.len() > 1 {
        let (there, away) = (there.join(" and "), away.join(", "));
        return problem(
            format!(
                "Only {there} are online, and {away} still counts towards quorum: if one more node is lost, the rest has no \
                 quorum (no-quorum-policy={policy})."
            ),
            format!(
                "bring {away} back, or remove what is gone for good (systole cluster leave --node NAME); a node that stays off loses \
                 its vote only with last-man-standing and fencing"
            ),
        );
    }
    let what = match there {
        [only] => format!("{only} is the only node online: if it is lost, nothing runs."),
        more => format!(
            "Only {} are online: if one is lost, the other has no quorum (no-quorum-policy={policy}).",
            more.join(" and ")
        ),
    };
    problem(
        what,
        "bring back the missing nodes, or add one: systole cluster token",
    )
}

fn listed(names: &[String]) -> String {
    match names.get(NAMES..) {
        Some(rest) if !rest.is_empty() => {
            let first = names.iter().take(NAMES).cloned().collect::<Vec<_>>();
            format!("{} and {} more", first.join(", "), rest.len())
        }
        _ => names.join(", "),
    }
}
