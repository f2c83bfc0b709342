//! Remembers what was promoted in lives that have ended, because the next coordinator must know it (safety.md, 8).

use crate::{
    attributes::{FORGOTTEN_PROMOTIONS, LOST_PROMOTIONS},
    history,
    ids::{NodeName, Stamp},
    member::Local,
    message::NodeStatus,
};
use cib::Element;
use std::collections::{BTreeMap, BTreeSet};

/// The resources that a node recorded as promoted on machines whose lives have ended, read from its attributes. They
/// may have been promoted elsewhere since.
pub(crate) fn lost_promotions(attributes: &BTreeMap<String, String>) -> impl Iterator<Item = &str> {
    let lost = attributes.get(LOST_PROMOTIONS);
    lost.into_iter().flat_map(|names| names.split(' '))
}

/// The resources that were promoted on a member before this run of its daemon lost its journal, read from another node's attributes.
pub(crate) fn forgotten_promotions<'a>(
    attributes: &'a BTreeMap<String, String>,
    node: &NodeName,
    run: &Stamp,
) -> impl Iterator<Item = &'a str> + use<'a> {
    let value = attributes.get(FORGOTTEN_PROMOTIONS);
    let names = value.and_then(|value| value.strip_prefix(&daemon_prefix(node, run)));
    names.into_iter().flat_map(|names| names.split(' '))
}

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
        let names = Vec::from_iter(promoted.map(|(id, _)| id.as_str())).join(" ");
        if !names.is_empty() {
            let value = format!("{}{names}", daemon_prefix(node, &new.stamp));
            self.set_attribute(FORGOTTEN_PROMOTIONS, Some(value));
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
        lost.extend(lost_promotions(&self.facts.own.status().attributes));
        let lost = lost.into_iter().collect::<Vec<_>>().join(" ");
        self.set_attribute(LOST_PROMOTIONS, Some(lost));
    }
}

fn was_promoted(history: &Element) -> bool {
    let before = history::before_its_end(history);
    scheduler::history::is_promoted(before.as_ref().unwrap_or(history))
}

fn daemon_prefix(node: &NodeName, run: &Stamp) -> String {
    format!("{node} {} {} ", run.life.id, run.incarnation)
}
