//! Orderings and colocations as each of their two resources sees them, and which actions they hold up.

use std::collections::BTreeMap;

use cib::options::clone;
use serde::{Deserialize, Serialize};

use super::{Name, Relations, finding::Index, instances};
use crate::{
    model::{ActIx, Cluster, End, Kind, Relation, Role, RscIx, Task, ar},
    plan::produce::number,
    value::score::INFINITY,
};

/// An operation that changes the role of a resource on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Change {
    Start,
    Stop,
    Promote,
    Demote,
}

impl Change {
    pub(crate) fn of(task: Task) -> Option<Self> {
        match task {
            Task::Start | Task::Running | Task::ReloadAgent => Some(Self::Start),
            Task::Stop | Task::Stopped => Some(Self::Stop),
            Task::Promote | Task::Promoted => Some(Self::Promote),
            Task::Demote | Task::Demoted => Some(Self::Demote),
            _ => None,
        }
    }

    fn inverse(self) -> Self {
        match self {
            Self::Start => Self::Stop,
            Self::Stop => Self::Start,
            Self::Promote => Self::Demote,
            Self::Demote => Self::Promote,
        }
    }

    pub(crate) fn brings_up(self) -> bool {
        matches!(self, Self::Start | Self::Promote)
    }

    fn is_of_role(self) -> bool {
        matches!(self, Self::Promote | Self::Demote)
    }
}

/// A constraint between a resource and another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Tie {
    pub(crate) other: Name,
    pub(crate) kind: TieKind,
}

/// What the other resource is to this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum TieKind {
    /// Its change `then` is ordered after this one's change `first`.
    Follower { first: Change, then: Change },
    /// Its start is ordered after that of this clone, of which it needs only the instance on its own node.
    Neighbour,
    /// Its change `first` is ordered before this one's change `then`.
    Leader {
        first: Change,
        then: Change,
        strength: Strength,
    },
    /// It is placed with this one.
    Dependent(Reach),
    /// This one is placed with it.
    Primary(Reach),
    /// One of the two avoids the other.
    Rival(Reach),
    /// They were in one family, or it is not known what has tied them.
    Part,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Strength {
    Optional,
    Mandatory,
    Serialize,
}

/// Which changes of its primary matter for a colocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Reach {
    /// Those on the node of the other resource's operation.
    Node,
    /// Those on all nodes.
    Everywhere,
    /// The promotions and demotions on all nodes.
    Role,
}

/// A change of one of the two resources.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step<'a> {
    pub(crate) change: Change,
    pub(crate) node: &'a str,
    /// The resource is a clone of which another instance runs and stays.
    pub(crate) is_one_of_several: bool,
    /// An instance of the other resource runs on this node and stays.
    pub(crate) is_beside_steady: bool,
    /// The graph starts an instance of the other resource on this node, and that start does not wait for other instances.
    pub(crate) is_beside_start: bool,
}

impl TieKind {
    /// Whether a planned step of the other resource waits for an unfinished one of this resource.
    pub(crate) fn holds_up(self, unfinished: Step<'_>, planned: Step<'_>) -> bool {
        let (mine, theirs) = (unfinished.change, planned.change);
        let is_same_node = unfinished.node == planned.node;
        // What needs a clone can do without its instance on another node.
        let is_spare = |step: Step<'_>, change| {
            step.change == change && step.is_one_of_several && !is_same_node
        };
        let is_undone = !is_spare(unfinished, Change::Stop) && !is_spare(planned, Change::Stop);
        let reaches = |reach, primary: Change| match reach {
            Reach::Node => is_same_node && !primary.is_of_role(),
            Reach::Everywhere => !primary.is_of_role(),
            Reach::Role => primary.is_of_role(),
        };
        match self {
            Self::Follower { first, then } => {
                theirs == then && (mine == first || mine == first.inverse() && is_undone)
            }
            Self::Neighbour => {
                let is_served =
                    planned.is_beside_steady || planned.is_beside_start && !is_same_node;
                theirs == Change::Start && !mine.is_of_role() && !is_served
            }
            Self::Leader {
                first,
                then,
                strength,
            } => {
                let is_late = match strength {
                    Strength::Optional => return false,
                    // It would have restarted this resource.
                    Strength::Mandatory => first.brings_up() && !is_spare(planned, Change::Start),
                    Strength::Serialize => true,
                };
                mine == then
                    && (theirs == first && is_late || theirs == first.inverse() && is_undone)
            }
            Self::Dependent(reach) => theirs.brings_up() && reaches(reach, mine),
            Self::Primary(reach) => {
                mine.brings_up() && !theirs.brings_up() && reaches(reach, theirs)
            }
            Self::Rival(reach) => theirs.brings_up() && (is_same_node || reach != Reach::Node),
            Self::Part => true,
        }
    }

    /// Whether a planned change of the other resource waits for the notifications after a change of this one.
    pub(crate) fn awaits_announcement(self, announced: Change, planned: Step<'_>) -> bool {
        match self {
            Self::Follower { first, then } => (first, then) == (announced, planned.change),
            Self::Neighbour => {
                [announced, planned.change] == [Change::Start; 2] && !planned.is_beside_steady
            }
            kind => kind == Self::Part,
        }
    }

    /// Whether this resource needs the other one, and no ordering of the kind `Serialize` keeps their operations apart.
    pub(crate) fn only_relies_on_other(self) -> bool {
        let is_serialized = matches!(
            self,
            Self::Leader {
                strength: Strength::Serialize,
                ..
            }
        );
        !self.is_needed() && !is_serialized
    }

    /// Whether the other resource needs this one. If not, this one needs the other; rivals are both.
    pub(super) fn is_needed(self) -> bool {
        match self {
            Self::Follower { then, .. } => then.brings_up(),
            Self::Leader { then, .. } => !then.brings_up(),
            Self::Neighbour | Self::Dependent(_) | Self::Rival(_) | Self::Part => true,
            Self::Primary(_) => false,
        }
    }
}

/// Adds the constraints between different families.
pub(super) fn add(c: &Cluster, index: &Index, relations: &mut Relations) {
    let mut neighbours = Vec::new();
    let mut tie = |one: RscIx, kind, other: RscIx, back| {
        if index.families[one] == index.families[other] {
            return;
        }
        for (from, kind, to) in [(one, kind, other), (other, back, one)] {
            if let Some(resource) = relations.resources.get_mut(&index.names[from]) {
                let other = index.names[to].clone();
                resource.ties.push(Tie { other, kind });
            }
        }
    };
    for ((one, first), (other, then), flags) in orderings(c) {
        let strength = match flags {
            _ if flags.contains(ar::SERIALIZE) => Strength::Serialize,
            ar::ORDERED => Strength::Optional,
            _ => Strength::Mandatory,
        };
        let leader = TieKind::Leader {
            first,
            then,
            strength,
        };
        let follower =
            match [first, then] == [Change::Start; 2] && needs_own_instance(c, other, one) {
                true if strength != Strength::Serialize => TieKind::Neighbour,
                _ => TieKind::Follower { first, then },
            };
        neighbours.extend((follower == TieKind::Neighbour).then_some((one, other)));
        tie(one, follower, other, leader);
    }
    for it in c.colocations.iter().filter(|it| it.score != 0) {
        let is_local = it.attribute.as_deref().is_none_or(is_node_name);
        let is_cloned = || c.clone_of(it.primary).is_some() || c.is_bundled(it.primary);
        let reach = match it.primary_role {
            _ if it.score < 0 && is_local => Reach::Node,
            Role::Promoted | Role::Unpromoted => Reach::Role,
            _ if is_local && is_cloned() => Reach::Node,
            _ => Reach::Everywhere,
        };
        let (kind, back) = match it.score < 0 {
            true => (TieKind::Rival(reach), TieKind::Rival(reach)),
            false => (TieKind::Dependent(reach), TieKind::Primary(reach)),
        };
        tie(it.primary, kind, it.dependent, back);
    }
    for (clone, then) in neighbours {
        add_needless_inputs(c, index, relations, clone, then);
    }
}

/// Whether a resource that is ordered after a clone needs only the instance on its own node. It keeps running while another one
/// starts, so it may just as well start then.
fn needs_own_instance(c: &Cluster, rsc: RscIx, clone: RscIx) -> bool {
    if c.rscs[clone].kind != Kind::Clone {
        return false;
    }
    let top = c.top_parent(rsc, true);
    if c.rscs[top].kind >= Kind::Clone {
        return clone::INTERLEAVE.is_on(&c.rscs[top].meta);
    }
    let colocations = [rsc, top].into_iter().flat_map(|it| &c.rscs[it].this_with);
    colocations.map(|it| &c.colocations[*it]).any(|it| {
        it.primary == clone
            && it.score >= INFINITY
            && it.attribute.as_deref().is_none_or(is_node_name)
    })
}

fn is_node_name(attribute: &str) -> bool {
    attribute == "#uname"
}

/// Frees a resource from waiting for the start of a whole clone, if each of its nodes has an instance that runs and stays. If the
/// clone's instances do not wait for each other, an instance that starts there will do too, and the resource waits for that start.
fn add_needless_inputs(
    c: &Cluster,
    index: &Index,
    relations: &mut Relations,
    clone: RscIx,
    then: RscIx,
) {
    let is_served = {
        let changes = relations.changes_of(&index.names[then]).iter();
        let mut starts = changes.filter(|(change, _)| *change == Change::Start);
        starts.all(|(_, node)| {
            let family = index.families[clone];
            let mut served = relations
                .steady_on(family)
                .chain(relations.starts_on(family));
            served.any(|it| *it == **node)
        })
    };
    if !is_served {
        return;
    }
    let notified = c.rscs[clone].clone.notices.get(&Task::Start);
    let ends = c.rscs[clone].actions_of(Task::Running);
    let ends = Vec::from_iter(ends.chain(notified.map(|it| it.post_done)).map(number));
    let starts = instances::instance_actions(c, clone, Task::Start);
    let parts = c.primitives(then).into_iter().chain([then]);
    let actions = parts.flat_map(|part| &c.rscs[part].actions);
    for act in actions.filter(|it| matches!(c.acts[**it].task, Task::Start | Task::MigrateTo)) {
        let inputs = ends.iter().map(|end| (*end, number(*act)));
        relations.needless_inputs.extend(inputs);
        // A live migration is ordered on its source, so it waits for the starts on all nodes.
        let a = &c.acts[*act];
        let is_needed = |node| a.task == Task::MigrateTo || a.node == Some(node);
        if relations.is_plain_clone(index.families[clone]) {
            for start in starts.iter().filter(|start| is_needed(start.node)) {
                relations
                    .added_inputs
                    .entry(number(*act))
                    .or_default()
                    .insert(start.id);
            }
        }
    }
}

type Ordered = (RscIx, Change);

/// The configured orderings. One that needs only some of its first resources counts as one for each of them.
fn orderings(c: &Cluster) -> Vec<(Ordered, Ordered, Relation)> {
    let all = c.orderings.iter().take(c.configured_orderings);
    // These come from the colocations of rivals.
    let configured = || {
        all.clone()
            .filter(|it| it.flags != ar::IF_REQUIRED_ON_SAME_NODE)
    };
    let ordered = |end: &End| end.rsc.zip(Change::of(end.task));
    let mut gates: BTreeMap<ActIx, Vec<Ordered>> = BTreeMap::new();
    for ordering in configured() {
        if let Some((gate, first)) = ordering.then.act.zip(ordered(&ordering.first)) {
            gates.entry(gate).or_default().push(first);
        }
    }
    let mut pairs = Vec::new();
    for ordering in configured() {
        let Some(then) = ordered(&ordering.then) else {
            continue;
        };
        let behind_gate = ordering.first.act.and_then(|gate| gates.get(&gate));
        let firsts = behind_gate.into_iter().flatten().copied();
        let firsts = firsts.chain(ordered(&ordering.first));
        pairs.extend(firsts.map(|first| (first, then, ordering.flags)));
    }
    pairs
}
