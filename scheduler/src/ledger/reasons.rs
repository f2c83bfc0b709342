//! Records what changed each score while decisions are made, to explain them later.
//!
//! Nothing here changes a decision. Nothing is recorded unless [`Cluster::explain`] is set.

use std::collections::BTreeMap;

use crate::{
    model::{
        Cluster, NodeIx, NodeTable, RscIx,
        causes::{Amount, Cause, Moved, Recorder, total},
        trace::{Fact, TraceLine},
    },
    value::score::INFINITY,
};

/// Starts recording, from the scores as they are now.
pub(crate) fn begin(c: &mut Cluster) {
    let mut recorder = Recorder::default();
    for (rsc, r) in c.rscs.indexed() {
        for (node, entry) in r.allowed.entries() {
            if entry.score != c.nodes[node].score {
                let amount = Amount::Set(entry.score);
                let cause = Cause::Base;
                recorder.push(Moved {
                    rsc,
                    node,
                    amount,
                    cause,
                });
            }
        }
    }
    c.explain = Some(Box::new(recorder));
}

pub(crate) fn push(c: &mut Cluster, rsc: RscIx, node: NodeIx, amount: Amount, cause: Cause) {
    if let Some(recorder) = &mut c.explain {
        recorder.push(Moved {
            rsc,
            node,
            amount,
            cause,
        });
    }
}

/// Records that a score was added for one node.
pub(crate) fn added(c: &mut Cluster, rsc: RscIx, node: NodeIx, score: i32, why: &str) {
    if c.explain.is_some() && score != 0 {
        let cause = Cause::Named(why.into());
        push(c, rsc, node, Amount::Add(score), cause);
    }
}

/// Records that a score was added for one node, with a specific cause.
pub(crate) fn added_for(c: &mut Cluster, rsc: RscIx, node: NodeIx, score: i32, cause: Cause) {
    if c.explain.is_some() {
        push(c, rsc, node, Amount::Add(score), cause);
    }
}

/// Records that a score was overwritten.
pub(crate) fn set(c: &mut Cluster, rsc: RscIx, node: NodeIx, score: i32, cause: Cause) {
    if c.explain.is_some() {
        let amount = if score <= -INFINITY {
            Amount::Add(score)
        } else {
            Amount::Set(score)
        };
        push(c, rsc, node, amount, cause);
    }
}

/// Records that the scores of a location constraint were added to a resource.
pub(crate) fn located(c: &mut Cluster, rsc: RscIx, ix: usize) {
    let Some(recorder) = &mut c.explain else {
        return;
    };
    for (node, score) in &c.locations[ix].nodes {
        recorder.push(Moved {
            rsc,
            node: *node,
            amount: Amount::Add(*score),
            cause: Cause::Location(ix),
        });
    }
}

/// Returns the scores of a resource, to compare with after a change.
pub(crate) fn snapshot(c: &Cluster, rsc: RscIx) -> Option<NodeTable> {
    c.explain.is_some().then(|| c.rscs[rsc].allowed.clone())
}

/// Records all differences from `before` with one cause.
pub(crate) fn changed(c: &mut Cluster, rsc: RscIx, before: Option<NodeTable>, cause: &Cause) {
    let Some(before) = before else {
        return;
    };
    let after = c.rscs[rsc].allowed.clone();
    for (node, entry) in after.entries() {
        let was = before.get(node).map_or(c.nodes[node].score, |e| e.score);
        if let Some(amount) = difference(was, entry.score) {
            push(c, rsc, node, amount, cause.clone());
        }
    }
}

fn difference(was: i32, is: i32) -> Option<Amount> {
    if was == is {
        return None;
    }
    Some(if is.abs() >= INFINITY && was > -INFINITY {
        Amount::Add(is)
    } else if was.abs() >= INFINITY {
        Amount::Set(is)
    } else {
        Amount::Add(is - was)
    })
}

/// Records that the node that was just banned has too little capacity.
pub(crate) fn too_small(c: &mut Cluster, node: NodeIx, needs: &BTreeMap<String, i64>) {
    let Some(recorder) = &mut c.explain else {
        return;
    };
    let room = &c.nodes[node].utilization;
    let short = needs.iter().filter_map(|(name, need)| {
        let free = room.get(name).copied().unwrap_or(0);
        (free < *need).then(|| (name.clone(), *need, free))
    });
    let short = short.collect();
    recorder.blame(Cause::Capacity(short));
}

/// Records the initial promotion priority of an instance.
pub(crate) fn priority(c: &mut Cluster, rsc: RscIx, priority: i32, cause: Cause) {
    if let Some(recorder) = &mut c.explain {
        let first = (Amount::Set(priority), cause);
        recorder.priorities.insert(rsc, vec![first]);
    }
}

/// Records that the promotion priority of an instance changed from `was` to its current value.
pub(crate) fn priority_moved(c: &mut Cluster, rsc: RscIx, was: i32, cause: Cause) {
    let is = c.rscs[rsc].promotion_priority;
    if let (Some(recorder), Some(amount)) = (&mut c.explain, difference(was, is)) {
        let all = recorder.priorities.entry(rsc).or_default();
        all.push((amount, cause));
    }
}

/// Returns the current length of the log.
pub(crate) fn mark(c: &Cluster) -> usize {
    c.explain.as_ref().map_or(0, |r| r.mark())
}

/// Removes what was recorded for these resources since `mark`, because it was undone.
pub(crate) fn rewind(c: &mut Cluster, mark: usize, undone: &[(RscIx, NodeTable)]) {
    let Some(recorder) = &mut c.explain else {
        return;
    };
    recorder.rewind(mark, |rsc| undone.iter().any(|(other, _)| *other == rsc));
}

/// Marks the point in the log at which a resource's scores are shown.
pub(crate) fn shown(c: &mut Cluster, rsc: RscIx, step: &'static str) {
    let Some(mut recorder) = c.explain.take() else {
        return;
    };
    recorder.shown.insert(rsc, recorder.mark());
    if c.trace.is_some() {
        for node in &c.node_order {
            if c.rscs[rsc].allowed.get(*node).is_some() {
                let moved = recorder.of(rsc).filter(|m| m.node == *node);
                let sum = total(c.nodes[*node].score, moved);
                let line = TraceLine(Fact::Allocation {
                    step,
                    resource: c.rscs[rsc].id.clone(),
                    node: c.nodes[*node].name.clone(),
                    score: sum,
                });
                recorder.lines.push(line.to_string());
            }
        }
    }
    c.explain = Some(recorder);
}
