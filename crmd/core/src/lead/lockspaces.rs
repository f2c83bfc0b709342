//! The coordinator's work for the lock manager: commits what the nodes report, and chooses the nodes that must be fenced because they
//! block a lockspace (safety.md, 52).

use super::RETRY_MS;
use crate::{
    broken::{self, Omission},
    command::Severity,
    document,
    entry::Entry,
    member::{
        Facts, Outbox,
        lockspaces::{Blockers, Fault, refusal, reports, tunnels},
        reports::blocked_locks::obstacle_to_fencing,
    },
};
use cib::Element;
use protocol::{
    ids::NodeName,
    lockspaces::{Change, KERNEL_PORT},
};
use std::collections::BTreeMap;

/// What the coordinator keeps about the lockspaces during its term.
#[derive(Clone, Debug, Default)]
pub(super) struct LockKeeper {
    /// The entries that may be on their way into the log, each with the time at which it is proposed again.
    proposed: Vec<(Entry, u64)>,
    /// The nodes that are to be fenced, with the reason.
    condemned: BTreeMap<NodeName, String>,
}

impl LockKeeper {
    /// Returns whether the nodes that are to be fenced have changed.
    pub(super) fn step(&mut self, facts: &Facts, blockers: &Blockers, out: &mut Outbox) -> bool {
        self.propose(facts, out);
        let condemned = self.condemn(facts, blockers);
        for (node, reason) in &condemned {
            if !self.condemned.contains_key(node) {
                out.log(Severity::Error, format!("{node} must be fenced: {reason}"));
            }
        }
        let has_changed = !condemned.keys().eq(self.condemned.keys());
        self.condemned = condemned;
        has_changed
    }

    pub(super) fn deadline(&self, now_ms: u64) -> Option<u64> {
        let retries = self.proposed.iter().map(|(_, ms)| *ms);
        retries.filter(|ms| *ms > now_ms).min()
    }

    pub(super) fn reason_to_fence(&self, node: &str) -> Option<&String> {
        self.condemned.get(node)
    }

    /// Asks the scheduler to fence the condemned nodes, in the document for a decision.
    pub(super) fn mark(&self, document: &mut Element) {
        for node in self.condemned.keys() {
            document::set_for_decision(document, node, "blocks-locks", ("terminate", "true"));
            // The scheduler does not fence a node that is shutting down, but this one cannot unmount.
            document::unset_for_decision(document, node, "shutdown");
        }
    }

    fn propose(&mut self, facts: &Facts, out: &mut Outbox) {
        let earlier = std::mem::take(&mut self.proposed);
        for entry in wanted(facts, &earlier) {
            let pending = earlier
                .iter()
                .find(|(it, ms)| *it == entry && *ms > facts.ms());
            if pending.is_none() {
                out.propose(entry.clone());
            }
            let again_ms = pending.map_or(facts.ms() + RETRY_MS, |(_, ms)| *ms);
            self.proposed.push((entry, again_ms));
        }
    }

    fn condemn(&self, facts: &Facts, blockers: &Blockers) -> BTreeMap<NodeName, String> {
        let mut all = BTreeMap::new();
        let mut is_cut = false;
        for fault in blockers.overdue(facts.ms()) {
            let (node, reason) = match fault {
                Fault::Late(node, name, _) => (
                    node,
                    format!("{node} does not take part in the recovery of the lockspace {name}"),
                ),
                Fault::Withdrawn(node, name) => (
                    node,
                    format!("the file system {name} has withdrawn on {node}"),
                ),
                Fault::Cut(_) => {
                    is_cut = true;
                    continue;
                }
            };
            all.insert(node.clone(), reason);
        }
        // The nodes of a side are fenced one after the other, because each fencing may have mended the rest.
        if is_cut && all.is_empty() {
            all.extend(self.most_cut_off(facts, blockers).map(|node| {
                let reason = format!("the kernel of {node} cannot reach the lock manager of other nodes on TCP port {KERNEL_PORT}");
                (node.clone(), reason)
            }));
        }
        all.retain(|node, _| {
            obstacle_to_fencing(facts, node).is_none()
                && !broken::omits(Omission::BlockersAreNotFenced)
        });
        all
    }

    /// Returns a node of the smaller side, which is one with the most broken connections. Between equal sides, the coordinator stays.
    /// A choice is kept, because a fencing that has begun changes what the nodes report.
    fn most_cut_off<'b>(&self, facts: &Facts, blockers: &'b Blockers) -> Option<&'b NodeName> {
        let ends = blockers.all().flat_map(|fault| match fault {
            Fault::Cut(ends) => &ends[..],
            _ => &[],
        });
        ends.clone().max_by_key(|node| {
            let count = ends.clone().filter(|it| it == node).count();
            (
                self.condemned.contains_key(*node),
                count,
                *node != facts.me(),
            )
        })
    }
}

/// Returns the entries that the nodes' reports ask for. `earlier` ones may be committed at any moment.
fn wanted(facts: &Facts, earlier: &[(Entry, u64)]) -> Vec<Entry> {
    let (mut entries, reports) = (Vec::new(), reports(facts));
    if reports.is_empty() {
        return entries;
    }
    if !facts.state.lockspaces.are_encrypted
        && tunnels(facts, |_| true).is_some_and(|it| it.work_everywhere())
    {
        entries.push(Entry::LocksEncrypted);
    }
    let mut tunnels = tunnels(facts, |it| facts.is_present(it)).unwrap_or_default();
    tunnels
        .members
        .extend(earlier.iter().filter_map(|(entry, _)| match entry {
            Entry::Lockspace {
                node,
                change: Change::Joined { .. },
                ..
            } => Some(node.clone()),
            _ => None,
        }));
    for (node, report) in reports {
        let Some(life) = facts
            .state
            .members
            .get(node)
            .and_then(|it| it.admitted.as_ref())
        else {
            continue;
        };
        for (name, change) in facts.state.lockspaces.wanted(node, life, &report) {
            if matches!(change, Change::Joined { .. }) {
                if refusal(facts, node).is_some() || tunnels.bar(node).is_some() {
                    continue;
                }
                tunnels.members.insert(node.clone());
            }
            let (node, life) = (node.clone(), life.clone());
            entries.push(Entry::Lockspace {
                name,
                node,
                life,
                change,
            });
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condemned_node_is_fenced_even_while_it_shuts_down() {
        let state = |node: &str| {
            format!(
                r#"<node_state id="{node}" uname="{node}" in_ccm="true" crmd="online" join="member" expected="member"><transient_attributes>
                <instance_attributes><nvpair name="shutdown" value="1"/></instance_attributes></transient_attributes></node_state>"#
            )
        };
        let text = format!(
            r#"<cib have-quorum="1" dc-uuid="a"><configuration><crm_config/><nodes><node id="a" uname="a"/><node id="b" uname="b"/></nodes>
            <resources><primitive id="f" class="stonith" type="fence_ipmilan"/></resources><constraints/></configuration>
            <status>{}{}</status></cib>"#,
            state("a"),
            state("b")
        );
        let (mut document, mut keeper) = (Element::parse(&text).unwrap(), LockKeeper::default());
        keeper.condemned.insert("b".into(), String::new());
        keeper.mark(&mut document);
        let fenced = scheduler::schedule(&document, 0).fencing;
        assert_eq!(Vec::from_iter(fenced.keys()), ["b"]);
    }
}
