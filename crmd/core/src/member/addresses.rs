//! Where the members are called (safety.md, 32).
//!
//! A daemon takes its addresses and ports from its own file, and names them in every greeting. The coordinator records
//! them in the log. But a node that nobody calls hears nothing, and the log may need its vote, so every member also
//! follows the greetings itself.
//!
//! Must never follow a daemon while another one of that name answers.

use super::{
    Local,
    concerns::{CERTAIN_MS, Finding, finding},
};
use crate::{
    command::Severity,
    entry::Member,
    ids::NodeName,
    level::Level,
    membership::HEARD_BEATS,
    message::{Beat, PeerIdentity},
    view::ADDRESSES_WAIT,
};
use std::collections::BTreeMap;

/// What the other members have said about their addresses since this daemon started.
#[derive(Debug, Default)]
pub(crate) struct Greetings {
    /// The greetings that this node goes by instead of the log.
    followed: BTreeMap<NodeName, Greeting>,
    /// Those that wait, because another daemon of that name may still answer.
    pending: BTreeMap<NodeName, Greeting>,
    /// The daemons beside which another one has answered.
    copies: BTreeMap<NodeName, PeerIdentity>,
    /// How often a greeting has changed where a member is called.
    pub(crate) changes: u64,
}

#[derive(Debug)]
struct Greeting {
    daemon: PeerIdentity,
    member: Member,
    /// When that daemon first said so.
    since_ms: u64,
}

impl Local {
    /// Handles a greeting. An older program names no `member`: it is where the log says.
    pub(crate) fn greeted(&mut self, from: NodeName, daemon: PeerIdentity, member: Option<Member>) {
        let recorded = self.state.members.get(&from).map(|m| &m.member);
        let Some(member) = member.or_else(|| recorded.cloned()) else {
            return;
        };
        let greetings = &self.greetings;
        let is_repeated = |g: &Greeting| g.daemon == daemon;
        if from == *self.me()
            || member.node != from
            || greetings.copies.get(&from) == Some(&daemon)
            || greetings.pending.get(&from).is_some_and(is_repeated)
        {
            return;
        }
        let is_news = recorded != Some(&member) && self.to_call(&from) != Some(&member);
        let greeting = Greeting {
            daemon,
            member,
            since_ms: self.ms(),
        };
        if is_news {
            self.greetings.pending.insert(from, greeting);
            // If another daemon answers this heartbeat, it was alive after the greeting.
            self.membership.hurry(self.now.mono_ms);
        } else {
            self.greetings.pending.remove(&from);
            self.follow(greeting);
        }
    }

    /// Rejects a greeting if another daemon of that name acknowledges a heartbeat that was sent after it.
    pub(crate) fn check_greeting(&mut self, from: &NodeName, beat: &Beat) {
        let Some(Greeting {
            daemon, since_ms, ..
        }) = self.greetings.pending.get(from)
        else {
            return;
        };
        let stamp = &beat.stamp;
        let is_other = (&stamp.life, stamp.incarnation) != (&daemon.life, daemon.incarnation);
        let is_later = |echo_ms| (*since_ms..=self.ms()).contains(&echo_ms);
        if is_other
            && beat.echo_ms.is_some_and(is_later)
            && let Some(copy) = self.greetings.pending.remove(from)
        {
            let text = format!(
                "{from}: a second machine claims to be it, at {}, while the first still answers (a clone?): it is not \
                 called; give it its own name and state directory",
                copy.member.place()
            );
            self.log(Severity::Error, text);
            self.greetings.copies.insert(from.clone(), copy.daemon);
        }
    }

    /// Follows the greetings that nothing has contradicted. This node's heartbeats wake it often enough for that.
    pub(crate) fn follow_greetings(&mut self) {
        let wait_ms = HEARD_BEATS * self.settings.heartbeat_interval_ms;
        let is_due = |(node, greeting): &(&NodeName, &Greeting)| {
            let is_only = self.is_current(node, greeting) || !self.membership.is_up(node);
            is_only && self.ms() >= greeting.since_ms + wait_ms
        };
        let due = self.greetings.pending.iter().filter(is_due);
        for node in due.map(|(node, _)| node.clone()).collect::<Vec<_>>() {
            if let Some(greeting) = self.greetings.pending.remove(&node) {
                self.follow(greeting);
            }
        }
    }

    fn follow(&mut self, greeting: Greeting) {
        let node = greeting.member.node.clone();
        let before = self.to_call(&node).cloned();
        self.greetings.followed.insert(node.clone(), greeting);
        if let Some(now) = self.to_call(&node).filter(|m| before.as_ref() != Some(m)) {
            let text = format!("{node} is now called at {}", now.place());
            self.log(Severity::Info, text);
            self.greetings.changes += 1;
        }
    }

    fn is_current(&self, node: &NodeName, greeting: &Greeting) -> bool {
        self.identity_of(node).as_ref() == Some(&greeting.daemon)
    }

    /// A member with the addresses at which it is called.
    pub(crate) fn to_call(&self, node: &NodeName) -> Option<&Member> {
        let recorded = &self.state.members.get(node)?.member;
        let said = self.greetings.followed.get(node).map(|g| &g.member);
        said.filter(|m| m.raft_id == recorded.raft_id)
            .or(Some(recorded))
    }

    /// What a member's running daemon says about itself, if the log says otherwise.
    pub(crate) fn unrecorded(&self, node: &NodeName) -> Option<&Member> {
        let recorded = &self.state.members.get(node)?.member;
        let said = if node == self.me() {
            &self.identity.member
        } else {
            let greeting = self.greetings.followed.get(node)?;
            let is_heard = self.is_present(node) && self.is_current(node, greeting);
            is_heard.then_some(&greeting.member)?
        };
        (said.raft_id == recorded.raft_id && said != recorded).then_some(said)
    }

    /// Why the log cannot take these addresses, and what to do about it.
    pub(crate) fn objection_to(&self, member: &Member) -> Option<String> {
        if self.state.level() < Level::TWO {
            let text = "the edit waits for the feature level: upgrade and start the members that hold it back (systole \
                        cluster status); until then, keep the recorded addresses";
            return Some(text.to_owned());
        }
        let mut claimed = cib::addresses::claimed(&self.state.cib);
        let claim = claimed.find(|c| member.addresses.iter().any(|a| c.is_of(a)))?;
        Some(format!(
            "address {} is managed by resource {}: use one that belongs to the machine, then: systole cluster restart",
            claim.address, claim.resource
        ))
    }

    /// The concern of a node whose edited addresses are not in the log.
    pub(crate) fn waiting_addresses(&self) -> Option<Finding> {
        let me = self.me();
        let (own, recorded) = (self.unrecorded(me)?, &self.state.members.get(me)?.member);
        let what = format!(
            "systole.toml moves {me} from {} to {}, which the cluster has not recorded yet",
            recorded.place(),
            own.place()
        );
        let next = self.objection_to(own).unwrap_or_else(|| {
            format!(
                "that needs a quorum: start the other nodes, and let them reach the new addresses; if theirs have changed \
                 too, correct [[members]] in systole.toml on {me}, then: systole cluster restart"
            )
        });
        Some(finding(ADDRESSES_WAIT, me, CERTAIN_MS, what, next).perhaps_slow())
    }
}
