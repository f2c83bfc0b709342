//! Ordered sets with `require-all=false`. One resource of such a set that runs is enough for the resources that are ordered after the set.
//!
//! As in Pacemaker, the printed graph nevertheless makes those resources wait for every start in the set, through a pseudo-action. This
//! module finds the edges that can be dropped when the graph is executed.

use super::{Relations, finding::Index};
use crate::{
    model::{ActIx, Cluster, RscIx, Task},
    plan::produce::number,
};

/// Drops the waits for the other resources of each set in which one resource runs and stays.
pub(super) fn add(c: &Cluster, index: &Index, relations: &mut Relations) {
    let gates = c.acts.indexed().filter(|(_, a)| a.task == Task::OneOrMore);
    for (gate, a) in gates {
        let inputs = a.before.iter().map(|link| link.other);
        let inputs = inputs.filter(|it| matches!(c.acts[*it].task, Task::Start | Task::Running));
        let inputs = inputs.filter_map(|act| Some((act, c.acts[act].rsc?)));
        let (running, others): (Vec<_>, Vec<_>) = inputs.partition(|it| runs_and_stays(c, it.1));
        if running.is_empty() {
            let primitives = others.iter().flat_map(|(_, rsc)| c.primitives(*rsc));
            let starts = primitives.flat_map(|it| changes_of(c, it, Task::Start));
            relations.alternative_starts.extend(starts.map(number));
            continue;
        }
        for (input, rsc) in others {
            relations
                .needless_inputs
                .insert((number(input), number(gate)));
            let followers = a.after.iter().filter_map(|link| c.acts[link.other].rsc);
            let pairs = followers.map(|then| (index.families[rsc], index.families[then]));
            relations.spare_alternatives.extend(pairs);
        }
    }
}

/// The actions of one kind that the graph has for a primitive.
fn changes_of(c: &Cluster, primitive: RscIx, task: Task) -> Vec<ActIx> {
    let actions = c.rscs[primitive].actions_of(task);
    actions.filter(|act| c.acts[*act].in_graph).collect()
}

/// Whether a resource runs and is healthy, and the graph neither starts nor stops any part of it.
fn runs_and_stays(c: &Cluster, rsc: RscIx) -> bool {
    let primitives = c.primitives(rsc);
    let runs = |it: &RscIx| {
        c.rscs[*it]
            .running_on
            .iter()
            .any(|node| c.clean_online(*node))
    };
    let stays = |it: &RscIx| {
        let mut changes = [Task::Start, Task::Stop].into_iter();
        !c.rscs[*it].has_failed() && changes.all(|task| changes_of(c, *it, task).is_empty())
    };
    // A clone may have more instances than nodes, but a group runs only with all its members.
    let is_up = match c.clone_of(rsc) {
        Some(_) => primitives.iter().any(runs),
        None => primitives.iter().all(runs),
    };
    is_up && primitives.iter().all(stays)
}
