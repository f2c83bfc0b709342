//! Remembers what was promoted in lives that have ended, because the next coordinator must know it (safety.md, 8).

use crate::{attributes::Attribute, history, member::Local, message::NodeStatus};
use cib::Element;
use protocol::ids::NodeName;
use std::collections::BTreeSet;

impl Local {
    /// Records what was promoted in a life that has ended, for the next coordinator.
    pub(crate) fn note_lost_promotions(&mut self, node: &NodeName, ended: u64) {
        let known = self.facts.others.get(node);
        let known = known.filter(|k| k.stamp.life.number <= ended);
        let histories = known.into_iter().flat_map(|k| k.resources.values());
        self.note_promotions(&histories.cloned().collect::<Vec<_>>());
    }

    /// Records what was promoted on a node whose daemon has restarted without its journal.
    pub(crate) fn note_forgotten_promotions(&mut self, node: &NodeName, new: &NodeStatus) {
        let earlier = self.facts.others.get(node).filter(|known| {
            known.stamp.life == new.stamp.life && known.stamp.incarnation < new.stamp.incarnation
        });
        let histories = earlier.into_iter().flat_map(|known| known.resources.iter());
        let forgotten = histories.filter(|(id, _)| !new.resources.contains_key(*id));
        let promoted = forgotten.filter(|(_, history)| was_promoted(history));
        let names = Vec::from_iter(promoted.map(|(id, _)| id.clone()));
        if !names.is_empty() {
            self.publish(Attribute::ForgottenPromotions(
                node.clone(),
                new.stamp.clone(),
                names,
            ));
        }
    }

    /// Records what a leaving node left promoted: if it is lost before it comes back, its own histories no longer show
    /// that.
    pub(crate) fn note_left_promoted(&mut self, detached: &[String]) {
        let histories = detached.iter().map(|xml| history::read(None, xml));
        self.note_promotions(&histories.collect::<Vec<_>>());
    }

    fn note_promotions(&mut self, histories: &[Element]) {
        let promoted = histories.iter().filter(|history| was_promoted(history));
        let mut lost: BTreeSet<&str> = promoted.filter_map(|h| h.id()).collect();
        if lost.is_empty() {
            return;
        }
        lost.extend(self.facts.own.status().published().lost_promotions());
        self.publish(Attribute::LostPromotions(
            lost.into_iter().map(str::to_owned).collect(),
        ));
    }
}

fn was_promoted(history: &Element) -> bool {
    let before = history::before_its_end(history);
    scheduler::history::is_promoted(before.as_ref().unwrap_or(history))
}
