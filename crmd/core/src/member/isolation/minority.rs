//! Lets the nodes of a minority keep the order of the constraints among them, although they have no coordinator.
//!
//! Each plans the stops of all, carries out its own, and reads those of the others from their statuses. Nobody gives orders. The
//! wait is limited, because the majority may count on this node's stops (safety.md, 25 and 27).

use crate::{
    history,
    member::{Facts, holds::section},
};
use protocol::{action::without_instance, electorate::Majority, ids::NodeName};
use scheduler::{NoQuorum, graph::Action};

impl Facts {
    /// Whether this node could be in a minority with others, whose stops some constraint puts before its own.
    pub(super) fn may_await_stops(&self) -> bool {
        self.state.full_members().len() > 3
            && !self.identity.is_remote()
            && self.quorum().keeps_votes()
            && !matches!(self.options.no_quorum, NoQuorum::Freeze | NoQuorum::Ignore)
            && section(&self.state.cib, "constraints").any(|c| c.name() == "rsc_order")
    }

    /// Whether another node is heard, and hears no majority either.
    pub(super) fn is_in_own_minority(&self, node: &NodeName) -> bool {
        let beat = self.membership.peer(node).and_then(|p| p.beat.as_ref());
        let admitted = beat
            .zip(self.state.members.get(node))
            .filter(|(beat, member)| member.is_active_in(&beat.stamp.life) && !member.is_remote());
        admitted.is_some_and(|(beat, _)| {
            let heard = beat
                .heard
                .iter()
                .filter(|other| *other != node && !self.state.is_remote(other))
                .count();
            self.is_present(node)
                && !Majority::of(self.state.full_members().len()).is_met_by(heard + 1)
        })
    }

    /// How long this node waits for the others if their stops may take `needed_ms`. Half of a watchdog's time is left for its own
    /// stops; the setting has twice that time.
    pub(super) fn wait_for_stops_ms(&self, needed_ms: u64) -> u64 {
        let settings = &self.settings;
        let by_watchdog = Some(settings.watchdog_timeout_ms / 4).filter(|ms| *ms > 0);
        let by_promise = (!self.options.fencing).then_some(settings.stop_budget_ms);
        // The others may have lost their leases a moment later.
        let needed_ms = needed_ms + settings.quorum_grace_ms;
        by_watchdog
            .into_iter()
            .chain(by_promise)
            .fold(needed_ms, u64::min)
    }

    /// Whether this is a stop or demotion that another node of the minority has yet to finish.
    pub(super) fn is_awaited_elsewhere(&self, action: &Action) -> bool {
        let node = action.node.as_deref().map(NodeName::from);
        let node = node.filter(|node| self.is_in_own_minority(node));
        let held = node
            .and_then(|node| self.status_of(&node))
            .zip(action.resource.as_ref());
        let Some(history) = held.and_then(|(status, resource)| {
            let all = &status.resources;
            all.get(&resource.id)
                .or_else(|| all.get(without_instance(&resource.id)))
        }) else {
            return false;
        };
        let is_meant = |entry: &cib::Element| entry.attr("operation") == Some(&action.operation);
        let has_failed = history
            .children()
            .any(|entry| is_meant(entry) && scheduler::history::tells_of_failure(entry));
        let is_undone = match &*action.operation {
            "stop" => scheduler::history::is_running(history),
            "demote" => scheduler::history::is_promoted(history),
            _ => return false,
        };
        history::pending(history).any(is_meant) || is_undone && !has_failed
    }
}
