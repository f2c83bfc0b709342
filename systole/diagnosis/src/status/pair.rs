//! What one node of a pair says between the loss of its quorum and the decision about the other (safety.md, 15 and 20).
//!
//! It keeps its resources whatever `no-quorum-policy` says, and needs no takeover, so it must announce neither.

use super::{Fencing, Problem, lost_voters, network, problem, votes::full_members};
use client::time::lasting;
use protocol::{
    electorate::Rules,
    view::{Alone, MemberView, NodeView},
};
use scheduler::view::View;

/// A pair loses its quorum after about a second of silence. A partner that has been silent for this long is the cause.
const SILENCE_MS: u64 = 600;

/// One node of a pair without a quorum, and its partner.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pair<'a> {
    live: &'a NodeView,
    other: &'a MemberView,
}

impl<'a> Pair<'a> {
    /// Returns `None` unless this node is one of a pair and has no quorum.
    pub(crate) fn of(live: &'a NodeView, rules: Option<Rules>) -> Option<Self> {
        let is_larger = || full_members(live).count() > 2;
        let keeps_votes = rules.map_or_else(is_larger, |rules| rules.keeps_votes(live));
        let voters = Vec::from_iter(full_members(live).filter(|m| m.votes));
        let (own, other) = match voters[..] {
            [own, other] | [other, own] if *own.node == *live.node => (own, other),
            // The survivor has just become the only voter.
            [own] if *own.node == *live.node => (own, network::others(live).find(|m| m.known_off)?),
            _ => return None,
        };
        // Without a term, it has had no coordinator since its boot. Then it runs nothing, and takes nothing over.
        let is_member = own.state == "online" && !own.witness && live.term > 0;
        (!live.quorate && !keeps_votes && is_member).then_some(Self { live, other })
    }

    /// Whether the partner has fallen silent, and does not count as lost yet.
    pub(crate) fn waits_out_stall(self) -> bool {
        let is_silent = match self.other.state.as_str() {
            "online" => self.other.silent_ms >= SILENCE_MS,
            state => state == "daemon-down",
        };
        is_silent && matches!(self.live.alone, None | Some(Alone::FencesIn(_)))
    }

    /// Whether this node has been a member up to a silence of its partner that is still to be decided.
    pub(super) fn is_deciding(self) -> bool {
        self.waits_out_stall() || self.fences_in_ms().is_some()
    }

    /// The problem of the missing quorum. `None` if the partner is lost and not known to be off, for which there are other words.
    pub(super) fn problem(self, view: &View, fencing: &Fencing) -> Option<Problem> {
        let (own, other) = (&self.live.node, &self.other.node);
        let keeps = format!("Meanwhile {own} keeps its resources running, but starts nothing");
        let wait = "wait a few seconds; if this persists, check the log of crmd";
        let goes_on = self.is_deciding() || !self.other.votes;
        if self.other.known_off && goes_on && self.live.alone != Some(Alone::ForPerson) {
            let what = format!("{other} is known to be off, and {own} is about to continue alone.");
            return Some(problem(what, wait));
        }
        if self.waits_out_stall() {
            let silent = lasting(self.other.silent_ms);
            let seen = match self.other.state.as_str() {
                "online" => format!("{other} has been silent for {silent}, which may be a stall"),
                _ => format!(
                    "The daemon of {other} has been silent for {silent}, but its host answers"
                ),
            };
            let (then, next) = self.outlook(view, fencing);
            let what = format!("{seen}. {keeps}. If {other} stays silent, {then}.");
            return Some(problem(what, next));
        }
        (self.live.alone.is_none() && self.other.is_here()).then(|| {
            problem(
                format!("{own} hears {other}, but they have no quorum yet. {keeps}."),
                format!("{wait} on both nodes"),
            )
        })
    }

    fn fences_in_ms(self) -> Option<u64> {
        match self.live.alone? {
            Alone::FencesIn(ms) => Some(ms),
            _ => None,
        }
    }

    /// What happens when if the partner stays silent, and what a person should do until then.
    fn outlook(self, view: &View, fencing: &Fencing) -> (String, String) {
        let (own, other) = (&self.live.node, &*self.other.node);
        let about = |ms: Option<u64>| {
            ms.map_or_else(String::new, |ms| {
                format!(" in about {}", lasting(ms.max(1)))
            })
        };
        let allowed_ms = self.live.stall_tolerance_ms;
        let allowed_ms = allowed_ms.filter(|_| self.other.state == "online");
        let lost_in_ms =
            allowed_ms.map(|ms| (ms + self.other.slack_ms).saturating_sub(self.other.silent_ms));
        let lost = format!("it counts as lost{}", about(lost_in_ms));
        let wait = format!("wait; meanwhile check {other} and the network to it");
        if lost_voters::every_side_serves(view, self.live) {
            let then = format!("{lost}, and {own} continues alone without fencing it");
            return (then, wait);
        }
        if let Some(why) = self.obstacle(view, fencing) {
            return (
                format!("{lost}, and its resources wait, because {why}"),
                format!(
                    "check {other} and the network to it; once you have seen that it is off: stonith_admin --confirm {other}"
                ),
            );
        }
        // A pause for either node applies to both.
        if let Some(left_ms) = self.live.pauses.iter().map(|it| it.left_ms).max() {
            let left = lasting(left_ms);
            return (
                format!(
                    "{lost}, and its resources wait for the pause of fencing, which ends in {left}"
                ),
                format!("{wait}; to end the pause: systole fence enable"),
            );
        }
        let then = match self.fences_in_ms() {
            Some(ms) => format!("{own} fences it{}", about(Some(ms))),
            None => format!("{lost}, and {own} fences it in its turn"),
        };
        let risk = format!("If {other} is only cut off, it may fence {own} first");
        (format!("{then}, and then continues alone. {risk}"), wait)
    }

    /// Why this node could not prove its partner down.
    fn obstacle(self, view: &View, fencing: &Fencing) -> Option<&'static str> {
        let (options, all) = (&view.summary.options, &view.resources);
        let is_barred = self.live.barred_devices(&self.other.node).next().is_some();
        if !options.fencing {
            Some("fencing is disabled")
        } else if options.maintenance {
            Some("no node is fenced in maintenance mode")
        } else if !all.is_empty() && all.iter().all(|resource| !resource.managed) {
            Some("no node is fenced while every resource is unmanaged")
        } else if is_barred || !fencing.parts_halves() {
            Some("no fence device can prove that it is off")
        } else {
            None
        }
    }
}
