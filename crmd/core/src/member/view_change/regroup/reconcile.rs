//! Decides when this node copies another member's log: because another generation prevails (safety.md, 35), or because that log is
//! longer and no leader can send it (33 and 34). It also reports the changes that this node has set aside.

use super::positions::Positions;
use crate::{
    command::{Command, Severity},
    evaluate,
    generation::{self, Position, Service},
    member::{
        Outbox,
        findings::{CERTAIN_MS, Finding, LASTING_MS, finding},
        quorum::Quorum,
        view_change::own_state::OwnState,
    },
};
use protocol::{electorate::Majority, ids::NodeName};

/// Pause between two attempts to copy a log.
const AGAIN_MS: u64 = 2_000;

/// This node's attempts to give way, and what earlier ones have left.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reconciler {
    again_ms: u64,
    /// The files with changes that went out of force, and with damaged logs.
    patches: Vec<String>,
    /// Since when a member of this generation has had a log that this node needs.
    behind_since_ms: Option<u64>,
}

impl Reconciler {
    /// Has this node's log replaced if another generation prevails.
    pub(super) fn step(
        &mut self,
        quorum: &Quorum<'_>,
        state: OwnState,
        positions: &Positions,
        own: &Position,
        out: &mut Outbox,
    ) {
        let Some((from, other)) = prevailing(quorum, state, positions, own.service) else {
            return;
        };
        // This node's own side may only be electing a coordinator.
        let may_serve_soon = positions
            .stuck_since_ms()
            .is_some_and(|since_ms| quorum.roster.ms() < since_ms + LASTING_MS)
            && !(state.is_held_back && other.service.is_some());
        // Of a side that serves, only the coordinator is certain to have every committed entry.
        let is_follower = other.service.is_some() && !other.coordinates;
        if may_serve_soon || is_follower || quorum.roster.ms() < self.again_ms || state.is_leaving {
            return;
        }
        self.again_ms = quorum.roster.ms() + AGAIN_MS;
        let (me, number) = (quorum.roster.me(), generation::of(other.term));
        out.log(Severity::Warning, format!("{from} is in generation {number}, without {me}: {me} gives way and copies the log of {from}"));
        out.push(Command::AdoptLog {
            from: from.clone(),
            term: other.term,
        });
    }

    /// Has this node's log replaced with a longer one. A coordinator first gets the time to send its entries.
    pub(super) fn catch_up(
        &mut self,
        quorum: &Quorum<'_>,
        state: OwnState,
        positions: &Positions,
        is_in_group: bool,
        out: &mut Outbox,
    ) {
        let source = longer(quorum, state, positions, is_in_group)
            .or_else(|| of_later_member(quorum, positions));
        let Some((from, other)) = source else {
            self.behind_since_ms = None;
            return;
        };
        let since_ms = *self.behind_since_ms.get_or_insert(quorum.roster.ms());
        let wait_ms = other.service.map_or(0, |_| LASTING_MS);
        if quorum.roster.ms() < self.again_ms.max(since_ms + wait_ms) || state.is_leaving {
            return;
        }
        self.again_ms = quorum.roster.ms() + AGAIN_MS;
        let text = format!(
            "{from} has entries that {} lacks: copying the log of {from}",
            quorum.roster.me()
        );
        out.log(Severity::Warning, text);
        out.push(Command::AdoptLog {
            from: from.clone(),
            term: other.term,
        });
    }

    pub(crate) fn set_patches(&mut self, patches: Vec<String>) {
        self.patches = patches;
    }

    pub(crate) fn concerns(&self, me: &NodeName) -> impl Iterator<Item = Finding> {
        self.patches.iter().map(move |file| {
            if file.ends_with(".damaged") {
                let what = format!("The cluster's log was damaged on {me}, and has been replaced with a good copy; the damaged one is kept there as {file}");
                let next = format!("check the disk of {me}, then delete that file");
                return finding("damage", me, CERTAIN_MS, what, next).hidden();
            }
            let what = format!("Changes of the configuration were made on {me} apart from the other nodes, and are not in force; they are kept there in {file}");
            let next = format!("on {me}, read that file; to put the changes in force, run: cibadmin --patch --xml-file {file}; in either case, delete it afterwards");
            finding("set-aside", me, CERTAIN_MS, what, next).hidden()
        })
    }
}

/// The member of another generation whose log this node should have.
pub(super) fn prevailing<'a>(
    quorum: &Quorum<'_>,
    state: OwnState,
    positions: &'a Positions,
    serving: Option<Service>,
) -> Option<(&'a NodeName, &'a Position)> {
    let rank = |p: &Position| (p.service, generation::of(p.log_end.0));
    // The other side may have booted alone with an old configuration, and this node is about to serve as well.
    let is_starting = quorum.ignores_quorum() && quorum.votes_alone() && state.is_fit;
    let own = (
        serving.or_else(|| is_starting.then(|| service(quorum))),
        generation::of(quorum.raft.log_end.0),
    );
    let foreign = positions
        .all()
        .filter(|(_, p)| generation::is_foreign(quorum.raft.term, p.term));
    foreign
        .filter(|(_, p)| rank(p) > own)
        .max_by_key(|(_, p)| (rank(p), p.coordinates))
}

/// The member of this generation whose longer log this node needs. The only voter needs it after a boot, because its own disk has
/// then gone back in time. A node in a group needs that of a witness with another configuration, because a witness fences nobody.
pub(super) fn longer<'a>(
    quorum: &Quorum<'_>,
    state: OwnState,
    positions: &'a Positions,
    is_in_group: bool,
) -> Option<(&'a NodeName, &'a Position)> {
    let (term, end) = (quorum.raft.term, quorum.raft.log_end);
    let comparable = positions.all().filter(|(_, p)| {
        !p.has_diverged
            && !generation::is_foreign(term, p.term)
            && !generation::is_foreign(end.0, p.log_end.0)
    });
    let (node, longest) =
        comparable.max_by_key(|(node, p)| (p.log_end, !quorum.roster.is_witness(node)))?;
    let differs = longest
        .digest
        .as_ref()
        .is_some_and(|digest| *digest != quorum.log.digest);
    let fences_for_it =
        is_in_group && quorum.roster.is_witness(node) && !longest.can_elect && differs;
    (longest.log_end > end && (state.doubts_own_log || fences_for_it)).then_some((node, longest))
}

/// The longest log among the members that have joined or were reinstalled in this node's absence, if it is longer than its own. Without it, this node
/// cannot go on with them. In another generation that serves, only the coordinator is certain to have every committed entry.
fn of_later_member<'a>(
    quorum: &Quorum<'_>,
    positions: &'a Positions,
) -> Option<(&'a NodeName, &'a Position)> {
    let (term, end) = (quorum.raft.term, quorum.raft.log_end);
    let usable = positions
        .of_unknown()
        .chain(positions.all())
        .filter(|(_, p)| {
            let is_foreign = generation::is_foreign(term, p.term);
            p.raft_id > Some(quorum.log.last_raft_id)
                && p.log_end > end
                && !p.has_diverged
                && is_foreign == generation::is_foreign(end.0, p.log_end.0)
                && (!is_foreign || p.service.is_none() || p.coordinates)
        });
    usable
        .max_by_key(|(_, p)| p.log_end)
        .filter(|_| positions.seeks_unknown(&quorum.roster))
}

/// How this node's side ranks when it serves.
pub(super) fn service(quorum: &Quorum<'_>) -> Service {
    let members = quorum.roster.members;
    let present = members.keys().filter(|n| quorum.roster.is_present(n));
    Service {
        is_majority: Majority::of(members.len()).is_met_by(present.count()),
        version: evaluate::version(&quorum.log.cib),
    }
}
