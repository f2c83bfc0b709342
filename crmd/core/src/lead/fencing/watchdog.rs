//! Fencing by watchdog, as the coordinator sees it: commit what each node promises (safety.md, 25).

use super::Lead;
use crate::entry::Entry;
use cib::{Element, options::cluster};

impl Lead<'_> {
    /// Commits the promises that members publish, and in the same entries the machines on which they run.
    pub(in crate::lead) fn record_hosts(&mut self) {
        let members = self.local.facts.state.members.iter();
        let changed = members.filter_map(|(node, member)| {
            let known = self.local.facts.status_of(node)?;
            let within_ms = known.published().watchdog_ms();
            let machine = self.local.facts.roster().machine_of(node);
            let has_moved = machine.is_some() && machine != member.machine;
            let is_news = (within_ms != member.watchdog_ms || has_moved)
                && member.is_active_in(&known.stamp.life)
                && self.is_ready(node)
                && self
                    .local
                    .facts
                    .identity_of(node)
                    .is_some_and(|it| it.life == known.stamp.life);
            is_news.then(|| (node.clone(), known.stamp.life.number, within_ms, machine))
        });
        for (node, life_number, within_ms, machine) in changed.collect::<Vec<_>>() {
            if self.once(&node, "host") {
                self.propose(Entry::Host {
                    node,
                    life_number,
                    within_ms,
                    machine,
                });
            }
        }
        self.keep_have_watchdog();
    }

    /// Sets the option from which the scheduler and the tools learn that nodes can be fenced without a device.
    fn keep_have_watchdog(&mut self) {
        let (options, option) = (&self.local.facts.options, &cluster::HAVE_WATCHDOG);
        let mut members = self.local.facts.state.members.values();
        let have = options.watchdog_timeout_ms != 0
            && (options.have_watchdog || members.any(|m| m.watchdog_ms.is_some()));
        if have == options.have_watchdog || !self.once("", option.name) {
            return;
        }
        let sets = self.local.facts.state.cib.child("configuration");
        let sets = sets.and_then(|c| c.child("crm_config"));
        let mut pairs = sets.into_iter().flat_map(Element::descendants);
        let change = match pairs.find(|pair| pair.attr("name") == Some(option.name)) {
            Some(pair) => pair.clone().with_attr("value", have.to_string()),
            None => {
                let pair = Element::new("nvpair")
                    .with_attr("id", format!("{}-{}", cib::options::BOOTSTRAP, option.name))
                    .with_attr("name", option.name)
                    .with_attr("value", have.to_string());
                let set = Element::new("cluster_property_set");
                set.with_attr("id", cib::options::BOOTSTRAP)
                    .with_child(pair)
            }
        };
        let me = self.local.facts.me().clone();
        self.change_own(&me, "crm_config", "modify", &change);
    }
}
