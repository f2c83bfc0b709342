//! Which mechanisms of the quorum apply to which cluster. Every other file asks here.
//!
//! | cluster | voters | goes on without a majority as | holds back absent copies |
//! |---|---|---|---|
//! | two members | those that run | a half, or the last node | always |
//! | three or more, `last-man-standing=false` | all members | nothing | if only two members run resources |
//! | three or more, `last-man-standing=true` | those that run, up to seven | a half, a group, or the last node | likewise, and while most are away |
//!
//! A person's takeover works in all of them, and so does `no-quorum-policy=ignore` without fencing. A pair without fencing or data can be
//! asked to go on too.

use crate::{
    entry::Entry,
    member::{
        holds::{Holds, section, tickets},
        peers::{raft_view::Raft, roster::Roster},
    },
    state::{MemberState, Replicated},
};
use cib::{Element, options::cluster::LAST_MAN_STANDING};
use protocol::{
    electorate::Majority,
    ids::{Life, NodeName, RaftId},
};
use std::collections::{BTreeMap, BTreeSet};

/// The value of a cluster option. Sets with a rule are skipped, because all members must read the same whatever their clocks show.
pub(crate) fn chosen<'a>(cib: &'a Element, option: &str) -> Option<&'a str> {
    let sets = section(cib, "crm_config").filter(|set| set.child("rule").is_none());
    let mut pairs = sets.flat_map(Element::children);
    pairs
        .find(|pair| pair.attr("name") == Some(option))?
        .attr("value")
}

/// Whether a configuration asks for a plain majority; `None` if it does not say.
fn asks_for_majority(cib: &Element) -> Option<bool> {
    cib::value::boolean(chosen(cib, LAST_MAN_STANDING.name)?).map(|is_on| !is_on)
}

/// Whether a promotion or a ticket is held.
fn has_holds(state: &Replicated) -> bool {
    !state.lineage.ahead().is_empty()
        || !Holds::of(&state.cib).all.is_empty()
        || tickets::all(&state.cib).any(tickets::is_held)
}

impl Replicated {
    /// Why no remote node can be added. A copy on a remote node that stays with the last member would not be weighed against that
    /// member's, so the quorum must not shrink (safety.md, 44).
    pub(crate) fn obstacle_to_remotes(&self) -> Option<&'static str> {
        (!self.plain_majority).then_some("remote and guest nodes need a plain majority: crm_attribute -n last-man-standing -v false")
    }

    /// Follows the option after an entry has been applied. A new cluster begins with a plain majority.
    pub(crate) fn trace_quorum(&mut self, entry: &Entry) {
        if !self.rules().has_plain_majority {
            return;
        }
        self.plain_majority |=
            matches!(entry, Entry::FeatureLevel { .. }) && self.last_raft_id == 0;
        let is_complete = || {
            self.full_members().len() <= 1
                || self.full_members().values().all(MemberState::is_active)
        };
        if asks_for_majority(&self.cib) == Some(!self.plain_majority)
            && is_complete()
            && !has_holds(self)
        {
            self.plain_majority = !self.plain_majority;
        }
    }
}

/// The voters and the rules by which they make a quorum, for reading.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Quorum<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) log: &'a Replicated,
    pub(crate) raft: &'a Raft,
    /// Fencing is disabled, and `no-quorum-policy` is `ignore`.
    pub(crate) every_side_serves: bool,
    /// Entries that may have been committed change the configuration to one that does not say so.
    pub(crate) may_heed_quorum_soon: bool,
    /// The cluster is a pair whose nodes take over without a proof, and no entry that may have been committed ends that.
    pub(crate) pair_goes_on: bool,
}

impl<'a> Quorum<'a> {
    /// The names of all voters.
    pub(crate) fn voter_names(&self) -> BTreeSet<NodeName> {
        self.voter_sets().into_iter().flatten().collect()
    }

    /// The names of the voters, set by set.
    pub(crate) fn voter_sets(&self) -> Vec<BTreeSet<NodeName>> {
        self.names_of(&self.raft.voters)
    }

    /// The names of these voters. A voter that the log does not name yet still counts, under a placeholder that never
    /// answers.
    pub(crate) fn names_of(&self, sets: &[BTreeSet<RaftId>]) -> Vec<BTreeSet<NodeName>> {
        let name = |id: &RaftId| match self.roster.name_of(*id) {
            Some(name) => name.clone(),
            None if *id == self.roster.identity.member.raft_id => self.roster.identity.node.clone(),
            None => format!("#{id}").into(),
        };
        let names = |set: &BTreeSet<RaftId>| set.iter().map(name).collect();
        sets.iter().map(names).collect()
    }

    /// Whether the committed membership has this node as its only voter.
    pub(crate) fn votes_alone(&self) -> bool {
        let is_own = |id: &RaftId| match self.roster.name_of(*id) {
            Some(name) => name == self.roster.me(),
            None => *id == self.roster.identity.member.raft_id,
        };
        let sets = &self.raft.voters;
        let mut all = sets.iter();
        !sets.is_empty() && all.all(|set| set.len() == 1 && set.iter().all(is_own))
    }

    /// Whether enough members are here to commit anything. A change of the voters that was begun before others were lost
    /// may need those: then even a leader that most members obey can commit nothing.
    pub(crate) fn can_commit(&self) -> bool {
        self.raft
            .in_log
            .iter()
            .all(|set| self.roster.is_majority_here(set))
    }

    /// Whether this node can tell which members are missing. Raft starts only after the old log has been replayed;
    /// until then, the state is out of date.
    pub(crate) fn has_listened(&self) -> bool {
        self.raft.has_started() && self.roster.membership.has_listened(self.roster.ms())
    }

    /// Whether members keep their votes while they are away, so that no half goes on. A newcomer counts once it has run, or at once
    /// if it has taken a member's place.
    pub(crate) fn keeps_votes(&self) -> bool {
        let counts = |m: &&MemberState| {
            m.admitted.is_some()
                || self.raft.may_vote(m.member.raft_id)
                || self.log.lineage.is_replacement(&m.member.node)
        };
        self.log.plain_majority && self.roster.members.values().filter(counts).nth(2).is_some()
    }

    /// Whether a majority of the members is Raft's own quorum. That is not yet so while a member that lost its vote earlier is still away.
    fn is_majority_a_quorum(&self) -> bool {
        let all_vote = |set: &BTreeSet<RaftId>| {
            let mut members = self.roster.members.values();
            members.all(|m| m.admitted.is_none() || set.contains(&m.member.raft_id))
        };
        self.keeps_votes() && self.raft.in_log.iter().all(all_vote)
    }

    /// Whether most members go on by themselves without a voter that Raft would need (safety.md, 33 and 37).
    pub(crate) fn goes_on_without_voters(&self) -> bool {
        self.log.continues() && !self.is_majority_a_quorum()
    }

    /// Whether other members may have begun a generation while this node was off (safety.md, 34).
    pub(crate) fn may_be_left_out(&self) -> bool {
        self.log.lineage.may_continue() && (!self.is_majority_a_quorum() || self.every_side_serves)
    }

    /// Whether the options ask every side to serve, without fencing and whatever its size. A node that has left or was
    /// fenced knows that the others went on, and may have changed them. With `two-node`, a node that has booted has yet to see the other.
    pub(crate) fn ignores_quorum(&self) -> bool {
        let own = || self.roster.members.get(self.roster.me());
        let by_policy = self.every_side_serves
            && !self.may_heed_quorum_soon
            && own().is_some_and(MemberState::is_active);
        (by_policy || self.pair_goes_on && self.roster.is_admitted()) && self.log.continues()
    }

    /// Whether these members could take themselves for a majority, together with those whose removal they have missed.
    pub(crate) fn could_go_on<'n>(
        &self,
        nodes: impl Iterator<Item = &'n NodeName> + Clone,
    ) -> bool {
        let counted = nodes.filter(|node| self.roster.was_ever_admitted(node));
        let missed = counted
            .clone()
            .map(|node| self.log.lineage.removals_missed_by(node));
        let removed = missed.max().unwrap_or(0);
        Majority::of(self.roster.members.len() + removed).is_met_by(counted.count() + removed)
    }

    /// The members that this log has left out. Theirs may give them a quorum, so a person may have let them go on. One of two
    /// members never has such a log.
    pub(crate) fn suspects(self) -> impl Iterator<Item = &'a NodeName> {
        let left_out = self.log.lineage.left_out();
        left_out.filter(move |node| {
            self.roster.members.len() > 2 && !self.roster.is_witness(node) && !self.ignores_quorum()
        })
    }

    /// Whether the log says that a node has left in this life, where that may only mean that the quorum has ended.
    pub(crate) fn has_left_for_quorum(&self, node: &NodeName, life: &Life) -> bool {
        let member = self.roster.members.get(node);
        member.is_some_and(|m| m.left && m.admitted.as_ref() == Some(life)) && self.keeps_votes()
    }

    /// Whether one of only two nodes is away. Its copies then miss what the other's primaries write (safety.md, 36). A
    /// newcomer counts once it has run.
    pub(crate) fn is_one_of_two_away(&self) -> bool {
        let is_one_away = |all: &BTreeMap<NodeName, MemberState>| {
            let mut nodes = all
                .iter()
                .filter(|(node, m)| !self.roster.is_witness(node) && m.admitted.is_some());
            nodes.clone().count() == 2 && nodes.any(|(_, m)| !m.is_active())
        };
        // Remote nodes need not have copies, so a pair stays a pair beside them.
        is_one_away(self.roster.members) || is_one_away(self.roster.nodes)
    }

    /// Why this configuration is refused, if it sets `last-man-standing` to the other value and the cluster cannot switch now.
    pub(crate) fn obstacle_to_switch(&self, old: &Element, new: &Element) -> Option<String> {
        let wanted = asks_for_majority(new)?;
        if wanted == self.log.plain_majority || asks_for_majority(old) == Some(wanted) {
            return None;
        }
        let (name, members) = (LAST_MAN_STANDING.name, &self.roster.members);
        let mut away = members.iter().filter(|(node, m)| {
            members.len() > 1 && !(m.is_active() && self.roster.is_present(node))
        });
        let why = if let Some((node, _)) = away.next() {
            format!(
                "{node} is not online, and would not know: start it, or remove it if it is gone for good"
            )
        } else if !wanted
            && (self.log.remotes().next().is_some() || !cib::remote::connected(new).is_empty())
        {
            "the cluster has remote or guest nodes, which need a plain majority".to_owned()
        } else if has_holds(self.log) {
            "a promotion or a ticket is held: wait until systole status shows no hold".to_owned()
        } else {
            return None;
        };
        Some(format!("{name} cannot be changed while {why}"))
    }

    /// Whether this node should call an election: it is the first of the voters that are up, and those are a majority.
    pub(crate) fn is_first_voter_up(&self) -> bool {
        let sets = self.voter_sets();
        let is_up = |n: &NodeName| self.roster.membership.is_up(n);
        let majority = |set: &BTreeSet<NodeName>| Majority::holds(set, is_up);
        let first = self.voter_names().into_iter().find(is_up);
        !sets.is_empty() && sets.iter().all(majority) && first.as_deref() == Some(self.roster.me())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::holds::tests::configuration;
    use protocol::{
        ids::Life,
        member::{Member, Ports},
    };

    /// Applies these entries, and restarts from a snapshot.
    fn after(mut state: Replicated, entries: &[Entry]) -> Replicated {
        for entry in entries {
            state.apply_entry(state.applied + 1, entry);
        }
        Replicated::restore(&state.snapshot()).unwrap()
    }

    fn added(node: &str, raft_id: RaftId) -> Entry {
        Entry::MemberAdded(Member {
            node: node.into(),
            raft_id,
            addresses: Vec::new(),
            ports: Ports::default(),
        })
    }

    fn admitted(node: &str) -> Entry {
        let (node, id) = (node.into(), "boot".to_owned());
        let life = Life { number: 1, id };
        Entry::Admitted { node, life }
    }

    fn with(mut state: Replicated, value: Option<&str>) -> Replicated {
        let pair = value
            .map(|value| format!(r#"<nvpair id="o" name="last-man-standing" value="{value}"/>"#));
        state.cib = configuration(&pair.unwrap_or_default(), "");
        after(state, &[Entry::Blank])
    }

    #[test]
    fn only_the_option_switches_and_only_while_every_member_is_active() {
        let raised = || Entry::FeatureLevel {
            level: 4.try_into().unwrap(),
        };
        assert!(after(Replicated::default(), &[raised(), added("a", 1)]).plain_majority);
        let upgraded = [added("a", 1), added("b", 2), admitted("a"), raised()];
        let upgraded = after(Replicated::default(), &upgraded);
        assert!(!upgraded.plain_majority);

        let waiting = with(upgraded, Some("false"));
        assert!(!waiting.plain_majority, "b is away");
        let switched = after(waiting, &[admitted("b")]);
        assert!(switched.plain_majority);
        assert!(with(switched.clone(), None).plain_majority);
        assert!(!with(with(switched, Some("true")), None).plain_majority);
    }
}
