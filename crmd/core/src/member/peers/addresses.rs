//! Where the members are called (safety.md, 32).
//!
//! A daemon takes its addresses and ports from its own file, and names them in every greeting. The coordinator records
//! them in the log. But a node that nobody calls hears nothing, and the log may need its vote, so every member also
//! follows the greetings itself.
//!
//! Must never follow a daemon while another one of that name answers.

use crate::{
    command::Severity,
    invariant::{Checked, ensure},
    member::{
        Outbox,
        findings::{CERTAIN_MS, Finding, finding},
        peers::roster::Roster,
    },
    membership::HEARD_BEATS,
    message::{Beat, PeerIdentity},
    state::Replicated,
};
use protocol::{ids::NodeName, member::Member, view::ADDRESSES_WAIT};
use std::collections::BTreeMap;

/// What the other members have said about their addresses since this daemon started.
#[derive(Clone, Debug, Default)]
pub(crate) struct Greetings {
    /// The greetings that this node goes by instead of the log.
    followed: BTreeMap<NodeName, Greeting>,
    /// Those that wait, because another daemon of that name may still answer.
    pending: BTreeMap<NodeName, Greeting>,
    /// The daemons beside which another one has answered.
    copies: BTreeMap<NodeName, PeerIdentity>,
    /// How often a greeting has changed where a member is called.
    changes: u64,
}

#[derive(Clone, Debug)]
struct Greeting {
    daemon: PeerIdentity,
    member: Member,
    /// When that daemon first said so.
    since_ms: u64,
}

/// Borrowed state for deciding at which network address to contact each member: the members recorded in the log, and which of them are
/// reachable.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) log: &'a Replicated,
}

impl Greetings {
    /// What always holds.
    pub(crate) fn check(&self, seen: Observed<'_>) -> Checked {
        let mut all = self.followed.iter().chain(&self.pending);
        let holds = all.all(|(from, g)| g.member.node == *from && from != seen.roster.me());
        ensure(holds, "a greeting moves only the member that has sent it")
    }

    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    /// Notes that the members have changed without an entry of the log.
    pub(crate) fn note_change(&mut self) {
        self.changes += 1;
    }

    /// Handles a greeting. A caller that names no `member` is where the log says. Returns whether a heartbeat
    /// is to be sent at once: if another daemon answers it, that daemon was alive after the greeting.
    pub(crate) fn greeted(
        &mut self,
        seen: Observed<'_>,
        from: NodeName,
        daemon: PeerIdentity,
        member: Option<Member>,
        out: &mut Outbox,
    ) -> bool {
        let recorded = seen.log.members.get(&from).map(|m| &m.member);
        let Some(member) = member.or_else(|| recorded.cloned()) else {
            return false;
        };

        let is_repeated = |g: &Greeting| g.daemon == daemon;
        if from == *seen.roster.me()
            || member.node != from
            || self.copies.get(&from) == Some(&daemon)
            || self.pending.get(&from).is_some_and(is_repeated)
        {
            return false;
        }
        let is_news = recorded != Some(&member) && self.to_call(seen, &from) != Some(&member);
        let greeting = Greeting {
            daemon,
            member,
            since_ms: seen.roster.ms(),
        };
        if is_news {
            self.pending.insert(from, greeting);
        } else {
            self.pending.remove(&from);
            self.follow(seen, greeting, out);
        }
        is_news
    }

    /// Rejects a greeting if another daemon of that name acknowledges a heartbeat that was sent after it.
    pub(crate) fn check_greeting(
        &mut self,
        seen: Observed<'_>,
        from: &NodeName,
        beat: &Beat,
        out: &mut Outbox,
    ) {
        let Some(Greeting {
            daemon, since_ms, ..
        }) = self.pending.get(from)
        else {
            return;
        };
        let stamp = &beat.stamp;
        let is_other = (&stamp.life, stamp.incarnation) != (&daemon.life, daemon.incarnation);
        let is_later = |echo_ms| (*since_ms..=seen.roster.ms()).contains(&echo_ms);
        if is_other
            && beat.echo_ms.is_some_and(is_later)
            && let Some(copy) = self.pending.remove(from)
        {
            let text = format!(
                "{from}: a second machine claims to be it, at {}, while the first still answers (a clone?): it is not \
                 called; give it its own name and state directory",
                copy.member.place()
            );
            out.log(Severity::Error, text);
            self.copies.insert(from.clone(), copy.daemon);
        }
    }

    /// Follows the greetings that nothing has contradicted. This node's heartbeats wake it often enough for that.
    pub(crate) fn step(&mut self, seen: Observed<'_>, out: &mut Outbox) {
        let wait_ms = HEARD_BEATS * seen.roster.settings.heartbeat_interval_ms;
        let is_due = |(node, greeting): &(&NodeName, &Greeting)| {
            let is_only = seen.is_current(node, greeting) || !seen.roster.membership.is_up(node);
            is_only && seen.roster.ms() >= greeting.since_ms + wait_ms
        };
        let due = self.pending.iter().filter(is_due);
        for node in due.map(|(node, _)| node.clone()).collect::<Vec<_>>() {
            if let Some(greeting) = self.pending.remove(&node) {
                self.follow(seen, greeting, out);
            }
        }
    }

    fn follow(&mut self, seen: Observed<'_>, greeting: Greeting, out: &mut Outbox) {
        let node = greeting.member.node.clone();
        let before = self.to_call(seen, &node).cloned();
        self.changes += u64::from(seen.has_missed_join_of(&greeting.member));
        self.followed.insert(node.clone(), greeting);
        if let Some(now) = self
            .to_call(seen, &node)
            .filter(|m| before.as_ref() != Some(m))
        {
            let text = format!("{node} is now called at {}", now.place());
            out.log(Severity::Info, text);
            self.changes += 1;
        }
    }

    /// A member with the addresses at which it is called.
    pub(crate) fn to_call<'a>(&'a self, seen: Observed<'a>, node: &NodeName) -> Option<&'a Member> {
        let recorded = &seen.log.members.get(node)?.member;
        let said = self.followed.get(node).map(|g| &g.member);
        said.filter(|m| m.raft_id == recorded.raft_id)
            .or(Some(recorded))
    }

    /// Whether a later machine has greeted under a member's name. What the log says of that member's lives is not about it.
    pub(crate) fn is_replaced(&self, seen: Observed<'_>, node: &NodeName) -> bool {
        let greeting = self.pending.get(node).or_else(|| self.followed.get(node));
        greeting.is_some_and(|greeting| greeting.member.raft_id > seen.log.last_raft_id)
    }

    /// The members that have greeted this node, and whose joins its log lacks.
    pub(crate) fn unknown_members<'a>(
        &'a self,
        seen: Observed<'a>,
    ) -> impl Iterator<Item = &'a Member> {
        let all = self.followed.values().map(|greeting| &greeting.member);
        all.filter(move |member| seen.has_missed_join_of(member))
    }

    /// What a member's running daemon says about itself, if the log says otherwise.
    pub(crate) fn unrecorded<'a>(
        &'a self,
        seen: Observed<'a>,
        node: &NodeName,
    ) -> Option<&'a Member> {
        let recorded = &seen.log.members.get(node)?.member;
        let said = if node == seen.roster.me() {
            &seen.roster.identity.member
        } else {
            let greeting = self.followed.get(node)?;
            let is_heard = seen.roster.is_present(node) && seen.is_current(node, greeting);
            is_heard.then_some(&greeting.member)?
        };
        (said.raft_id == recorded.raft_id && said != recorded).then_some(said)
    }

    /// The concern of a node whose edited addresses are not in the log.
    pub(crate) fn waiting_addresses(&self, seen: Observed<'_>) -> Option<Finding> {
        let me = seen.roster.me();
        let (own, recorded) = (
            self.unrecorded(seen, me)?,
            &seen.log.members.get(me)?.member,
        );
        let what = format!(
            "systole.toml moves {me} from {} to {}, which the cluster has not recorded yet",
            recorded.place(),
            own.place()
        );
        let next = seen.objection_to(own).unwrap_or_else(|| {
            format!(
                "that needs a quorum: start the other nodes, and let them reach the new addresses; if theirs have changed \
                 too, correct [[members]] in systole.toml on {me}, then: systole cluster restart"
            )
        });
        Some(finding(ADDRESSES_WAIT, me, CERTAIN_MS, what, next).perhaps_slow())
    }
}

impl Observed<'_> {
    fn has_missed_join_of(&self, member: &Member) -> bool {
        let last = self.log.last_raft_id;
        (last == 0 || (self.roster.identity.member.raft_id..member.raft_id).contains(&last))
            && !cib::remote::is_id(member.raft_id)
            && !self.log.members.contains_key(&member.node)
    }

    fn is_current(&self, node: &NodeName, greeting: &Greeting) -> bool {
        self.roster.identity_of(node).as_ref() == Some(&greeting.daemon)
    }

    /// Why the log cannot take these addresses, and what to do about it.
    pub(crate) fn objection_to(&self, member: &Member) -> Option<String> {
        let mut claimed = cib::addresses::claimed(&self.log.cib);
        let claim = claimed.find(|c| member.addresses.iter().any(|a| c.is_of(a)))?;
        Some(format!(
            "address {} is managed by resource {}: use one that belongs to the machine, then: systole cluster restart",
            claim.address, claim.resource
        ))
    }
}
