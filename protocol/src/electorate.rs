//! Answers what happens to the quorum without some nodes. The coordinator judges a change of members with it, and the tools show the
//! same answer. No other code works out a majority.

use crate::{
    ids::NodeName,
    reports::parse_takeover_settings,
    request::PRIVATE,
    unfenced::Told,
    view::{KEEPS_VOTES, MemberView, NodeView, PLAIN_MAJORITY},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// More than half of a number of votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Majority {
    all: usize,
}

impl Majority {
    /// The majority of this many votes.
    #[must_use]
    pub const fn of(all: usize) -> Self {
        Self { all }
    }

    /// The fewest votes that make it.
    #[must_use]
    pub const fn needed(self) -> usize {
        self.all / 2 + 1
    }

    /// Whether this many votes make it.
    #[must_use]
    pub const fn is_met_by(self, votes: usize) -> bool {
        votes >= self.needed()
    }

    /// Whether this many votes are at least half, so that the rest is no majority.
    pub const fn is_blocked_by(self, votes: usize) -> bool {
        !self.is_met_by(self.all.saturating_sub(votes))
    }

    /// Whether a condition holds for most of these voters.
    pub fn holds<T>(voters: &BTreeSet<T>, counts: impl Fn(&T) -> bool) -> bool {
        Self::of(voters.len()).is_met_by(voters.iter().filter(|voter| counts(voter)).count())
    }
}

/// How a node goes away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    /// It fails, so its vote still counts.
    Failure,
    /// It is shut down cleanly, or is known to be down.
    Stop,
    /// It leaves for good, and stays to vote for that.
    Removal,
}

/// What becomes of the nodes that remain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// They keep working: as a majority, or as a half that can prove the other one down. This is also the outcome if all nodes have
    /// left cleanly.
    GoOn,
    /// One node of a pair is left, and cannot fence the other. It keeps its own resources.
    OneOfPair,
    /// They are a majority, but do not hear each other.
    Parted,
    /// They are no majority.
    TooFew,
}

/// The members that count towards the quorum, and the rules by which they do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Electorate {
    /// Online, with a vote.
    pub here: BTreeSet<String>,
    /// Online, but without a vote until another node has left: of four nodes three may vote.
    pub spare: BTreeSet<String>,
    /// Off, lost or shut down, but still with a vote.
    pub away: BTreeSet<String>,
    /// Pairs of nodes that do not hear each other.
    pub cuts: Vec<[String; 2]>,
    /// The fence devices could prove half of the voters down.
    pub can_fence: bool,
    /// Any node goes on alone: fencing is disabled, and `no-quorum-policy` is `ignore`.
    pub ignores_quorum: bool,
    /// A node that is away keeps its vote, and no half goes on.
    pub keeps_votes: bool,
    /// The witnesses, and the nodes that only lend their votes until they stop.
    pub cannot_lead: BTreeSet<String>,
}

impl Electorate {
    /// The voters as a daemon shows them, without regard to fencing and broken paths.
    #[must_use]
    pub fn of(view: &NodeView, rules: Rules) -> Self {
        let named = |is_meant: fn(&MemberView) -> bool| {
            let some = view
                .members
                .iter()
                .filter(|m| !m.is_remote() && is_meant(m));
            some.map(|m| m.node.to_string()).collect()
        };
        Self {
            here: named(|m| m.votes && m.is_here()),
            spare: named(|m| !m.votes && m.is_here()),
            away: named(|m| m.votes && !m.is_here()),
            cannot_lead: named(|m| m.witness),
            keeps_votes: rules.keeps_votes(view),
            ..Self::default()
        }
    }

    /// Returns the electorate once these nodes have gone, one after the other.
    #[must_use]
    pub fn without<'n>(&self, nodes: impl IntoIterator<Item = &'n str>, how: Absence) -> Self {
        let mut rest = self.clone();
        for node in nodes {
            match how {
                Absence::Stop | Absence::Removal if !self.keeps_votes => rest.shrink(node),
                Absence::Failure | Absence::Stop => {
                    rest.spare.remove(node);
                    rest.away.extend(rest.here.take(node));
                }
                Absence::Removal => {
                    for nodes in [&mut rest.here, &mut rest.spare, &mut rest.away] {
                        nodes.remove(node);
                    }
                }
            }
        }
        rest
    }

    /// What becomes of the nodes that are here.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        let (all, together) = (self.votes(), self.together());
        let is_half = !self.keeps_votes
            && Majority::of(all).is_blocked_by(together)
            && together == self.here.len() + self.spare.len();
        let goes_on = self.has_majority()
            || self.ignores_quorum && !self.here.is_empty()
            || self.can_fence && is_half
            || all == 0;
        if goes_on {
            Outcome::GoOn
        } else if is_half && all == 2 {
            Outcome::OneOfPair
        } else if Majority::of(all).is_met_by(self.here.len()) {
            Outcome::Parted
        } else {
            Outcome::TooFew
        }
    }

    /// The number of votes.
    #[must_use]
    pub fn votes(&self) -> usize {
        self.here.len() + self.away.len()
    }

    /// Whether most voters are here and hear one another.
    #[must_use]
    pub fn has_majority(&self) -> bool {
        Majority::of(self.votes()).is_met_by(self.together())
    }

    /// Says how many members must run, if the quorum ends when this node stops.
    #[must_use]
    pub fn shortfall_without(&self, node: &str) -> Option<String> {
        let rest = self.without([node], Absence::Stop);
        let (all, left) = (rest.votes(), rest.here.len());
        (rest.outcome() != Outcome::GoOn).then(|| {
            let needed = Majority::of(all).needed();
            format!("{needed} of the {all} members must run, and only {left} would be left")
        })
    }

    /// Says why the others could not record the removal of a running node.
    #[must_use]
    pub fn obstacle_to_removal(&self, node: &str) -> Option<String> {
        let rest = self.without([node], Absence::Removal);
        let mut remaining = rest.here.union(&rest.spare);
        let why = if remaining.all(|other| self.cannot_lead.contains(other)) {
            "no other member runs that could record its removal".to_owned()
        } else if rest.outcome() == Outcome::GoOn {
            return None;
        } else {
            let shortfall = self.shortfall_without(node)?;
            format!("the others could not record its removal: {shortfall}")
        };
        Some(format!(
            "'{node}' stays a member, because {why}; first start the members that are away, or remove them: systole cluster \
             leave --node NAME"
        ))
    }

    /// The others become the voters. If their number is even, one absent node keeps its vote, unless half of them could take over
    /// (`lead/peers/voters.rs`).
    fn shrink(&mut self, node: &str) {
        let mut left: Vec<String> = self.away.iter().cloned().collect();
        left.retain(|name| name != node);
        self.here.append(&mut self.spare);
        left.extend(self.here.take(node));
        let may_be_even = self.can_fence && (self.here.len() == 2 || self.cuts.is_empty());
        let is_even = self.here.len().is_multiple_of(2) && !self.here.is_empty();
        let counted = usize::from(is_even && !may_be_even);
        self.away = left.into_iter().rev().take(counted).collect();
    }

    /// The largest number of online voters that one of them hears.
    fn together(&self) -> usize {
        let is_cut = |one: &String, other: &String| {
            let mut cuts = self.cuts.iter();
            one != other && cuts.any(|ends| ends.contains(one) && ends.contains(other))
        };
        let heard_by = |one: &String| self.here.iter().filter(|n| !is_cut(one, n)).count();
        self.here.iter().map(heard_by).max().unwrap_or(0)
    }
}

/// The attribute in which a node publishes a [`WithoutQuorum`].
pub const WITHOUT_QUORUM: &str = "private:systole-without-quorum";

/// The value of [`WithoutQuorum::RunsOn`].
pub const RUNS_ON: &str = "runs-on";

/// What a node would do with its resources if it lost the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum WithoutQuorum {
    /// It would stop them all within this time.
    StopsWithinMs(u64),
    /// Some would keep running.
    RunsOn,
}

impl WithoutQuorum {
    /// Reads the value of the attribute. One that cannot be read promises no stop.
    #[must_use]
    pub fn read(text: &str) -> Self {
        text.parse().map_or(Self::RunsOn, Self::StopsWithinMs)
    }
}

/// Which quorum a daemon says that its cluster has. The configuration need not show that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rules {
    /// `last-man-standing` is false.
    pub has_plain_majority: bool,
    /// A daemon says it only if the number of members does not show it.
    keeps_votes: Option<bool>,
    /// On what terms the cluster takes over, if fencing is disabled.
    pub unfenced: Option<Told>,
    /// What the slowest node would do without a quorum, if any runs something.
    slowest: Option<WithoutQuorum>,
}

impl Rules {
    /// Reads them from a node's answer to [`crate::request::Request::PrivateAttributes`].
    #[must_use]
    pub fn told_by(node: &str, attributes: &[(NodeName, String, String)]) -> Self {
        let value = |wanted: &str| {
            let mut own = attributes.iter().filter(|(of, ..)| **of == *node);
            own.find_map(|(_, name, value)| (name == wanted).then_some(value))
        };
        let bare = |name: &'static str| name.trim_start_matches(PRIVATE);
        let plans = attributes.iter().filter(|it| it.1 == bare(WITHOUT_QUORUM));
        Self {
            unfenced: parse_takeover_settings(attributes, node),
            slowest: plans.map(|it| WithoutQuorum::read(&it.2)).max(),
            has_plain_majority: value(PLAIN_MAJORITY).is_some(),
            keeps_votes: value(KEEPS_VOTES).and_then(|value| value.parse().ok()),
        }
    }

    /// How long the slowest node would need for its stops without a quorum; `None`: one would leave something running.
    #[must_use]
    pub fn stops_ms(self) -> Option<u64> {
        match self.slowest {
            None => Some(0),
            Some(WithoutQuorum::StopsWithinMs(ms)) => Some(ms),
            Some(WithoutQuorum::RunsOn) => None,
        }
    }

    /// Whether members keep their votes while they are away. If the daemon does not say, every member is taken to count, which
    /// promises no takeover that would not happen.
    #[must_use]
    pub fn keeps_votes(self, view: &NodeView) -> bool {
        let members = view.members.iter().filter(|m| !m.is_remote());
        self.keeps_votes
            .unwrap_or(self.has_plain_majority && members.count() > 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(here: &str, away: &str) -> Electorate {
        let names = |text: &str| text.split_whitespace().map(str::to_owned).collect();
        Electorate {
            here: names(here),
            away: names(away),
            can_fence: true,
            keeps_votes: true,
            ..Electorate::default()
        }
    }

    #[test]
    fn a_half_is_no_majority_but_blocks_one() {
        for (all, needed, blocking) in [(1, 1, 1), (2, 2, 1), (3, 2, 2), (4, 3, 2), (5, 3, 3)] {
            let majority = Majority::of(all);
            assert_eq!((0..).find(|n| majority.is_met_by(*n)), Some(needed));
            assert_eq!((0..).find(|n| majority.is_blocked_by(*n)), Some(blocking));
        }
    }

    #[test]
    fn a_node_that_votes_for_its_removal_needs_only_a_majority_of_the_rest() {
        let may_go = |here, away| kept(here, away).obstacle_to_removal("a").is_none();
        assert!(may_go("a b c", "d"));
        assert!(!may_go("a b", "c"));
        assert!(!may_go("a b c", "d e"));
        assert!(!may_go("a", ""));
    }

    #[test]
    fn two_voters_are_a_pair_only_if_votes_are_not_kept() {
        let after_failure = |two: Electorate| two.without(["b"], Absence::Failure).outcome();
        let pair = |can_fence| Electorate {
            keeps_votes: false,
            can_fence,
            ..kept("a b", "")
        };
        assert_eq!(after_failure(kept("a b", "")), Outcome::TooFew);
        assert_eq!(after_failure(pair(true)), Outcome::GoOn);
        assert_eq!(after_failure(pair(false)), Outcome::OneOfPair);
    }
}
