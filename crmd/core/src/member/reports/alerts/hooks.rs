//! Triggers alerts: detects which events are new, and remembers what was already reported.

use super::{Event, Teller, calls, problems};
use crate::{
    attributes,
    command::{Command, Severity},
    entry::Entry,
    journal::JournalRecord,
    member::{Facts, Outbox, reports::metrics::Counters},
    membership,
};
use cib::Element;
use protocol::{ids::NodeName, view::Concern};
use std::collections::{BTreeMap, BTreeSet};

/// What this daemon has already reported or seen.
#[derive(Clone, Debug, Default)]
pub(crate) struct Alerts {
    /// Number of events that were reported to at least one agent.
    sequence: u64,
    /// Members by name; false: reported as lost.
    members: BTreeMap<NodeName, bool>,
    /// Nodes whose attributes are known. The first status of a node contains old values, not changes.
    learned: BTreeSet<NodeName>,
    /// The `<alerts>` section that was last checked for mistakes.
    checked: Option<Element>,
}

impl Alerts {
    pub(crate) fn alert(&mut self, facts: &Facts, event: &Event, out: &mut Outbox) {
        // Every full member reports nodes and fencing, and a hundred remote nodes should not do so too.
        if facts.identity.is_remote() && matches!(event, Event::Node { .. } | Event::Fencing { .. })
        {
            return;
        }
        let teller = Teller {
            version: &facts.identity.version,
            sequence: self.sequence + 1,
            now_s: facts.now.wall_s,
        };
        let calls = calls(&facts.state.cib, event, teller);
        if !calls.is_empty() {
            self.sequence += 1;
            out.push(Command::Alert(calls));
        }
    }

    /// Reports a member coming or going.
    pub(crate) fn member(&mut self, facts: &Facts, event: &membership::Event, out: &mut Outbox) {
        match event {
            membership::Event::Up(node) => self.membership(facts, node, true, out),
            membership::Event::Lost(node) => {
                self.membership(facts, node, false, out);
            }
            membership::Event::NewLife(node) => {
                self.membership(facts, node, false, out);
                self.membership(facts, node, true, out);
            }
            // The node is still a member.
            membership::Event::NewIncarnation(_) | membership::Event::DaemonDown(_) => {}
        }
    }

    /// Reports each change once. A node that was never a member is not reported as lost.
    pub(crate) fn membership(
        &mut self,
        facts: &Facts,
        node: &NodeName,
        member: bool,
        out: &mut Outbox,
    ) {
        let before = self.members.insert(node.clone(), member);
        if before.unwrap_or(false) == member {
            return;
        }
        let event = Event::Node {
            node: node.clone(),
            id: facts.node_id(node),
            member,
        };
        self.alert(facts, &event, out);
    }

    /// Reports an entry when this daemon applies it for the first time. At start, entries that an earlier run or life
    /// has already seen are replayed.
    pub(crate) fn applied(
        &mut self,
        facts: &Facts,
        entry: &Entry,
        counters: &mut Counters,
        out: &mut Outbox,
    ) {
        match entry {
            Entry::FenceResult { at_s, .. } if facts.dates().is_news(*at_s) => {
                self.alert_fencing(facts, entry, counters, out);
            }
            Entry::MemberRemoved { node } => {
                if self.members.contains_key(node) {
                    self.membership(facts, node, false, out);
                }
                self.members.remove(node);
                self.learned.remove(node);
            }
            _ => {}
        }
    }

    fn alert_fencing(
        &mut self,
        facts: &Facts,
        entry: &Entry,
        counters: &mut Counters,
        out: &mut Outbox,
    ) {
        let Entry::FenceResult {
            intent,
            target,
            result,
            device,
            by,
            ..
        } = entry
        else {
            return;
        };
        let mut records = facts.state.fencing.iter().rev();
        let Some(record) = records.find(|r| r.intent == *intent) else {
            return;
        };
        // An operator's confirmation means that the node is off.
        let action = record.action().to_string();
        let origin = record.origin.clone();
        counters.fenced(&action, entry);
        if target == facts.me() && record.action().fences() {
            return;
        }
        let event = Event::Fencing {
            target: target.clone(),
            action,
            origin,
            device: device.clone(),
            by: by.clone(),
            result: result.clone(),
        };
        self.alert(facts, &event, out);
    }

    /// Reports that a person is needed.
    pub(crate) fn concern(&mut self, facts: &Facts, concern: &Concern, out: &mut Outbox) {
        let (concern, id) = (concern.clone(), facts.node_id(&concern.node));
        self.alert(facts, &Event::Concern { concern, id }, out);
    }

    /// Reports a fencing that has failed without a quorum, which no log entry will tell of.
    pub(crate) fn failure_alone(
        &mut self,
        facts: &Facts,
        target: &NodeName,
        reason: &str,
        out: &mut Outbox,
    ) {
        let me = facts.me().clone();
        self.alert(
            facts,
            &Event::Fencing {
                target: target.clone(),
                action: facts.options.fencing_action.to_owned(),
                origin: format!("{me}, which has no quorum"),
                device: String::new(),
                by: Some(me),
                result: Err(reason.to_owned()),
            },
            out,
        );
    }

    /// Reports changed attributes. Only the coordinator does, just as in Pacemaker the node that writes them into the
    /// CIB does. `whole`: this status replaces the one held before.
    pub(crate) fn attributes(
        &mut self,
        facts: &Facts,
        node: &NodeName,
        changes: &[JournalRecord],
        whole: bool,
        out: &mut Outbox,
    ) {
        let first = self.learned.insert(node.clone());
        if (first && whole) || facts.leads.is_none() {
            return;
        }
        for change in changes {
            if let JournalRecord::Attribute { name, value } = change
                && !attributes::is_routine(name)
            {
                let event = Event::Attribute {
                    node: node.clone(),
                    id: facts.node_id(node),
                    name: name.clone(),
                    value: value.clone(),
                };
                self.alert(facts, &event, out);
            }
        }
    }

    /// Logs mistakes in the `<alerts>` section after the configuration has changed.
    pub(crate) fn log_mistakes(&mut self, facts: &Facts, out: &mut Outbox) {
        let section = facts.state.cib.child("configuration");
        let section = section.and_then(|c| c.child("alerts")).cloned();
        if section == self.checked {
            return;
        }
        self.checked = section;
        for text in problems(&facts.state.cib, facts.now.wall_s) {
            out.log(Severity::Warning, text);
        }
    }
}

impl Facts {
    /// Whether the result in this entry is already known. Call it before the entry is applied; [`Alerts::applied`]
    /// needs the answer.
    pub(crate) fn is_known_fencing(&self, entry: &Entry) -> bool {
        let Entry::FenceResult { intent, .. } = entry else {
            return false;
        };
        let mut records = self.state.fencing.iter().rev();
        records.any(|r| r.intent == *intent && r.result.is_some())
    }
}
