//! Resources that an order may have started on a node that cannot be asked. No other node may start them until that
//! node has answered or is proven down (safety.md, 8).
//!
//! The coordinator tells the members its doubts, because the next one must have them too.

use crate::{
    attributes::{ANYTHING, Attribute, DoubtList, Doubts},
    broken::{self, Breakage},
    invariant::{Checked, ensure},
    member::{Facts, Local},
};
use cib::Element;
use protocol::{action::without_instance, ids::NodeName, standing::Standing};
use std::collections::BTreeSet;

/// The doubts of one term.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct DoubtTracker {
    /// Resources that an order may have started on a node which has not reported them yet.
    doubts: Doubts,
    /// Members that the previous coordinator had already lost.
    lost_before: BTreeSet<NodeName>,
    /// The doubts as the members are told them, unless they have changed since. There may be thousands.
    told: Option<DoubtList<'static>>,
}

impl DoubtTracker {
    /// What always holds.
    pub(crate) fn check(&self, facts: &Facts) -> Checked {
        let holds = self
            .told
            .iter()
            .all(|told| *told == DoubtList::of(&self.doubts));
        ensure(holds, "the members are told the current doubts")?;
        let holds = !self.doubts.contains_key(facts.me());
        ensure(holds, "a coordinator knows what runs on its own node")
    }

    /// Takes over the doubts of earlier coordinators.
    pub(in crate::lead) fn new(facts: &Facts) -> Self {
        Self {
            doubts: facts.reported_doubts(),
            lost_before: facts.lost_before(),
            told: None,
        }
    }

    /// Ends the doubts about a node that has answered.
    pub(in crate::lead) fn forget(&mut self, node: &NodeName) {
        self.doubts.remove(node);
        self.told = None;
    }

    pub(in crate::lead) fn concerns(&self, node: &NodeName) -> bool {
        self.doubts.contains_key(node)
    }

    /// Notes which of the members that have not answered may have been lost with the previous coordinator. If this one
    /// does not last either, the next must not think that they were lost long before.
    pub(in crate::lead) fn doubt_the_silent(&mut self, facts: &Facts, unanswered: &[NodeName]) {
        for node in unanswered {
            if !facts.is_present(node) && !self.lost_before.contains(node) {
                self.doubt(facts, node, ANYTHING);
            }
        }
    }

    /// Notes that an order may have started a resource on a node that cannot be asked now.
    pub(in crate::lead) fn doubt(&mut self, facts: &Facts, node: &NodeName, resource: &str) {
        if node == facts.me() {
            // This node always knows what runs on itself.
            return;
        }
        let doubts = self.doubts.entry(node.clone()).or_default();
        doubts.insert(without_instance(resource).to_owned());
        self.told = None;
    }

    /// Until its lease ended, the previous coordinator may have started anything on the members that were lost with it.
    /// Only what runs elsewhere is certain not to have been among it.
    pub(in crate::lead) fn doubt_the_lost(&mut self, facts: &Facts) {
        for (node, resources) in &mut self.doubts {
            if resources.remove(ANYTHING) {
                self.lost_before.remove(node);
                self.told = None;
            }
        }
        if broken::is(Breakage::DecideWithoutAnswer) {
            return;
        }
        let members = facts.state.members.keys();
        let is_lost =
            |n: &&NodeName| matches!(facts.standing(n), Standing::Unclean | Standing::Held);
        let (lost, others): (Vec<&NodeName>, Vec<&NodeName>) = members.partition(is_lost);
        let lost = lost.into_iter().filter(|n| !self.lost_before.contains(*n));
        let lost: Vec<NodeName> = lost.cloned().collect();
        if lost.is_empty() {
            return;
        }
        let names = facts.running_on_none(others);
        let names: Vec<String> = names.into_iter().map(str::to_owned).collect();
        for node in lost {
            names.iter().for_each(|name| self.doubt(facts, &node, name));
            // A clone runs elsewhere too, and its promotion waits for a remote node's fencing only if the last report names it.
            if facts.state.is_remote(&node) {
                cloned(facts).for_each(|name| self.doubt(facts, &node, name));
            }
        }
    }

    /// Returns a node that may be running the resource although that is not confirmed yet: no other node may start it.
    pub(in crate::lead) fn doubted_on<'f>(
        &self,
        facts: &'f Facts,
        resource: &str,
        elsewhere_than: Option<&str>,
    ) -> Option<&'f str> {
        self.doubted_among(facts, resource, |node| Some(node) != elsewhere_than)
    }

    /// The same among some of the nodes.
    pub(in crate::lead) fn doubted_among<'f>(
        &self,
        facts: &'f Facts,
        resource: &str,
        is_meant: impl Fn(&str) -> bool,
    ) -> Option<&'f str> {
        let name = without_instance(resource);
        if broken::is(Breakage::DecideWithoutAnswer) {
            return None;
        }
        // Only members run connections. The fencing of a lost guest may wait for a probe behind one of them.
        let is_connection = facts.connected.contains_key(name);
        let is_doubted = |node: &NodeName| {
            let doubts = self.doubts.get(node);
            (doubts.is_some_and(|d| d.contains(name)) || facts.unseen().may_run(node, name))
                && !(is_connection && facts.state.is_remote(node))
        };
        let mut nodes = facts.state.members.iter().filter(|(node, member)| {
            let unfenced = !facts.options.fencing && facts.roster().is_lost(node);
            is_meant(node)
                && member.is_active()
                && is_doubted(node)
                && !(unfenced && facts.is_taken_for_stopped(node))
        });
        nodes.next().map(|(node, _)| &**node)
    }

    /// Drops the doubts about ended lives, and returns the others as the members are told them.
    pub(in crate::lead) fn publish(&mut self, facts: &Facts) -> DoubtList<'static> {
        let members = &facts.state.members;
        let has_ended = |node: &NodeName| !members.get(node).is_some_and(|m| m.is_active());
        while let Some(node) = self.doubts.keys().find(|n| has_ended(n)).cloned() {
            self.forget(&node);
        }
        let told = self.told.get_or_insert_with(|| DoubtList::of(&self.doubts));
        told.clone()
    }
}

impl Facts {
    /// The doubts of coordinators, as the members told them. This node always knows what runs on itself.
    pub(crate) fn reported_doubts(&self) -> Doubts {
        let mut doubts = Doubts::new();
        for node in self.state.members.keys() {
            self.statuses().published(node).doubts().add_to(&mut doubts);
        }
        doubts.remove(self.me());
        doubts
    }

    /// The configured resources that none of these nodes is known to run.
    fn running_on_none<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeName>) -> Vec<&str> {
        let known = nodes.into_iter().filter_map(|n| self.status_of(n));
        let running = known.flat_map(|k| k.resources.running());
        let running: BTreeSet<&str> = running.map(without_instance).collect();
        let names = self.primitives.iter().map(String::as_str);
        names.filter(|id| !running.contains(id)).collect()
    }

    /// How many resources may have been started on a lost node after its last report.
    pub(crate) fn unseen_starts_on(&self, node: &NodeName) -> u64 {
        let Some(doubted) = doubts_of_coordinator(self).remove(node) else {
            return 0;
        };
        if doubted.contains(ANYTHING) {
            return self.running_on_none(self.state.members.keys()).len() as u64;
        }
        let unseen = self.running_on_none([node]).into_iter();
        unseen.filter(|name| doubted.contains(*name)).count() as u64
    }

    /// The doubts of the current coordinator, as it has told them.
    pub(crate) fn told_doubts(&self) -> DoubtList<'_> {
        let published = self.coordinator().map(|n| self.statuses().published(n));
        published.unwrap_or_default().doubts()
    }

    /// The resources that the current coordinator has doubts about.
    pub(crate) fn current_doubts(&self) -> Doubts {
        let mut doubts = doubts_of_coordinator(self);
        doubts
            .values_mut()
            .for_each(|names| names.retain(|name| name != ANYTHING));
        doubts
    }

    /// Members that the previous coordinator had already lost when it was last heard itself: it gave them no more orders.
    pub(crate) fn lost_before(&self) -> BTreeSet<NodeName> {
        let Some((_, before)) = &self.obeyed else {
            return BTreeSet::new();
        };
        let until_ms = match before == self.me() {
            true => self.lease_until(),
            false => Some(self.membership.last_word_ms(before)),
        };
        let until_ms = until_ms.unwrap_or(0);
        let peer = self.membership.peer(before);
        let heard = peer.and_then(|p| Some(&p.beat.as_ref()?.heard));
        let others = self
            .state
            .members
            .keys()
            .filter(|n| *n != before && *n != self.me());
        let lost = others.filter(|n| {
            let is_heard = heard.is_some_and(|heard| heard.contains(*n));
            !is_heard && self.membership.was_silent_until(n, until_ms)
        });
        lost.cloned().collect()
    }
}

impl Local {
    /// Drops the doubts of the time when this node coordinated, once it obeys another coordinator: that one has them.
    pub(crate) fn drop_old_doubts(&mut self) {
        let obeyed = self.facts.obeyed.as_ref();
        if obeyed.is_some_and(|(_, coordinator)| coordinator != self.facts.me()) {
            self.publish(Attribute::Doubts(DoubtList::default()));
            self.publish(Attribute::Waits(Vec::new()));
            self.publish(Attribute::Ties(scheduler::Ties::default()));
            self.publish(Attribute::Unannounced(Vec::new()));
        }
    }
}

/// The primitives in clones.
fn cloned(facts: &Facts) -> impl Iterator<Item = &str> {
    let configuration = facts.state.cib.child("configuration");
    let resources = configuration.and_then(|it| it.child("resources"));
    let tops = resources.into_iter().flat_map(Element::children);
    let clones = tops.filter(|top| ["clone", "master"].contains(&top.name()));
    let parts = clones.flat_map(Element::descendants);
    parts
        .filter(|it| it.name() == "primitive")
        .filter_map(Element::id)
}

fn doubts_of_coordinator(facts: &Facts) -> Doubts {
    let mut doubts = Doubts::new();
    facts.told_doubts().add_to(&mut doubts);
    doubts
}
