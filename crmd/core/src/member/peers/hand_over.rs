//! Hands the Raft leadership to a better placed node, or away from a node that should not lead.
//!
//! A node that should not lead cannot know which other node should: the one it asks may be no better. So it asks all of
//! them in turn.

use crate::{
    command::{Command, Severity},
    member::{Outbox, peers::roster::Roster},
};
use protocol::ids::NodeName;
use std::collections::BTreeSet;

/// Minimum time between two hand-overs.
const AGAIN_MS: u64 = 5_000;

/// The node last asked to lead, and when.
#[derive(Clone, Debug, Default)]
pub(crate) struct HandOver(Option<(u64, NodeName)>);

impl HandOver {
    /// When the next node may be asked.
    pub(crate) fn next_ms(&self) -> u64 {
        self.0.as_ref().map_or(0, |(at_ms, _)| at_ms + AGAIN_MS)
    }

    /// Asks one of these nodes to lead: the next by name after the one asked last, or after this node.
    pub(crate) fn ask(
        &mut self,
        roster: Roster<'_>,
        to: &BTreeSet<NodeName>,
        why: &str,
        out: &mut Outbox,
    ) {
        let ms = roster.ms();
        if ms < self.next_ms() {
            return;
        }
        let me = roster.me().clone();
        let last = self.0.as_ref().map_or(&me, |(_, to)| to);
        let mut others = to.iter().filter(|n| **n != me);
        let after = others.clone().find(|n| *n > last);
        let Some(next) = after.or_else(|| others.next()).cloned() else {
            return;
        };
        if let Some(member) = roster.nodes.get(&next) {
            let to = member.member.raft_id;
            out.push(Command::TransferLeadership { to });
            let text = format!("{me}: {why}: asking {next} to lead");
            out.log(Severity::Info, text);
        }
        self.0 = Some((ms, next));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Identity, member::Facts};
    use protocol::{ids::Now, member::Member, settings::Settings};

    #[test]
    fn everybody_is_asked_in_turn() {
        let member = |name: &str, raft_id| Member {
            node: name.into(),
            raft_id,
            addresses: Vec::new(),
            ports: protocol::member::Ports::default(),
        };
        let identity = Identity {
            node: "b".into(),
            life: protocol::ids::Life::default(),
            incarnation: 1,
            version: String::new(),
            member: member("b", 2),
            machine: None,
        };
        let moment = |mono_ms| Now { mono_ms, wall_s: 0 };
        let mut node = Facts::new(identity, Settings::default(), moment(10_000));
        for (raft_id, name) in (1..).zip(["a", "b", "c"]) {
            let added = crate::entry::Entry::MemberAdded(member(name, raft_id));
            node.state.apply_entry(raft_id, &added);
        }
        let all: BTreeSet<NodeName> = node.state.members.keys().cloned().collect();
        let (mut hand_over, mut out) = (HandOver::default(), Outbox::default());
        let mut asked = Vec::new();
        for at_ms in [10_000, 11_000, 15_000, 20_000] {
            node.now = moment(at_ms);
            hand_over.ask(node.roster(), &all, "test", &mut out);
            let commands = out.drain(..);
            asked.extend(commands.filter_map(|c| match c {
                Command::TransferLeadership { to } => Some(to),
                _ => None,
            }));
        }
        assert_eq!(asked, [3, 1, 3]);
    }
}
