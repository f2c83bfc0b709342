//! Spreads the votes over the rooms, so that the loss of one room leaves a majority wherever that is possible.
//!
//! It decides only who has the votes. Their number is decided elsewhere, and stays as it is once an exchange is complete.

use protocol::ids::RaftId;
use std::{cmp::Reverse, collections::BTreeSet};

/// Where a member stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Room<'a> {
    /// Witnesses stand apart from the nodes, and get a vote before any of them.
    Witnesses,
    /// The room that the configuration names. The nodes without one share a room.
    Nodes(Option<&'a str>),
}

/// A member, as far as the exchange of votes is concerned.
#[derive(Clone, Debug)]
pub(super) struct Member<'a> {
    pub(super) id: RaftId,
    pub(super) room: Room<'a>,
    /// Raft counts its vote now.
    pub(super) votes: bool,
    /// It is present and does not lead.
    pub(super) may_lose_vote: bool,
    /// It is present, stays, and hears all others.
    pub(super) may_get_vote: bool,
}

/// Returns the voters that should be in force next, given as many as there should be.
///
/// A member that votes now is replaced in two steps, and only one at a time. Its successor is added first, which makes it catch up.
/// The next call finds both voting, and takes the vote from the fuller room.
pub(super) fn spread(mut voters: BTreeSet<RaftId>, members: &[Member]) -> BTreeSet<RaftId> {
    let is_planned_only = |from: &Member, to: &Member| !from.votes || to.votes;
    while let Some((from, to)) = exchange(&voters, members, is_planned_only) {
        voters.remove(&from);
        voters.insert(to);
    }
    let is_in_force = members.iter().all(|m| m.votes == voters.contains(&m.id));
    let next = exchange(&voters, members, |_, _| is_in_force);
    voters.extend(next.map(|(_, to)| to));
    voters
}

/// Finds a vote that is better off with another member. Every such exchange evens out the rooms, so there is a last one.
fn exchange(
    voters: &BTreeSet<RaftId>,
    members: &[Member],
    is_allowed: impl Fn(&Member, &Member) -> bool,
) -> Option<(RaftId, RaftId)> {
    let (with, without): (Vec<&Member>, Vec<&Member>) =
        members.iter().partition(|m| voters.contains(&m.id));
    let votes_in = |room| with.iter().filter(|m| m.room == room).count();
    let givers = with.iter().filter(|m| m.may_lose_vote);
    let pairs = givers.flat_map(|from| {
        let takers = without.iter().filter(|m| m.may_get_vote);
        takers.map(move |to| (*from, *to))
    });
    let better = pairs
        .filter(|(from, to)| votes_in(from.room) > votes_in(to.room) + 1 && is_allowed(from, to));
    let best = better.min_by_key(|(from, to)| {
        let taker = (
            votes_in(to.room),
            to.room != Room::Witnesses,
            !to.votes,
            to.id,
        );
        (
            taker,
            Reverse(votes_in(from.room)),
            from.votes,
            Reverse(from.id),
        )
    });
    best.map(|(from, to)| (from.id, to.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One letter for each member names its room, and `w` is a witness. Those in upper case vote, and the first one leads.
    fn members(text: &str) -> Vec<Member<'static>> {
        let letters = text.chars().zip(1..);
        let members = letters.map(|(letter, id)| Member {
            id,
            room: match letter.to_ascii_lowercase() {
                'w' => Room::Witnesses,
                'a' => Room::Nodes(Some("a")),
                'b' => Room::Nodes(Some("b")),
                _ => Room::Nodes(None),
            },
            votes: letter.is_uppercase(),
            may_lose_vote: id > 1,
            may_get_vote: true,
        });
        members.collect()
    }

    /// Has the first `number` voters spread again and again. Returns each set that comes into force.
    fn steps(start: &str, number: usize) -> Vec<String> {
        let mut seen = vec![start.to_owned()];
        while seen.len() < 20 {
            let now = seen.last().unwrap();
            let members = members(now);
            let voting = members.iter().filter(|m| m.votes).map(|m| m.id);
            let voters = spread(voting.take(number).collect(), &members);
            let case = |(letter, id): (char, RaftId)| match voters.contains(&id) {
                true => letter.to_ascii_uppercase(),
                false => letter.to_ascii_lowercase(),
            };
            let next: String = now.chars().zip(1..).map(case).collect();
            if next == *now {
                return seen.split_off(1);
            }
            seen.push(next);
        }
        panic!("the voters never come to rest: {seen:?}");
    }

    #[test]
    fn two_rooms_get_three_votes_each_and_the_witness_one() {
        assert_eq!(
            steps("AAAAABBbbbw", 7),
            ["AAAAABBbbbW", "AAAAaBBbbbW", "AAAAaBBBbbW", "AAAaaBBBbbW"]
        );
    }

    #[test]
    fn a_witness_that_joins_last_gets_a_vote_without_any_rooms() {
        assert_eq!(steps("XXXXXXXxw", 7), ["XXXXXXXxW", "XXXXXXxxW"]);
    }

    #[test]
    fn votes_that_are_even_enough_stay() {
        for even in ["AAAABBBb", "AAaBBbW", "XXXXXXXxxx", "Aw"] {
            let number = even.chars().filter(char::is_ascii_uppercase).count();
            assert_eq!(steps(even, number), [""; 0], "{even}");
        }
    }

    #[test]
    fn a_free_vote_goes_to_the_emptier_room_at_once() {
        let members = members("AAAaBb");
        assert_eq!(
            spread([1, 2, 3, 4, 5].into(), &members),
            [1, 2, 3, 5, 6].into()
        );
    }

    #[test]
    fn no_vote_is_given_to_an_absent_member_or_taken_from_one() {
        let all: BTreeSet<RaftId> = [1, 2, 3].into();
        let mut away = members("AAAb");
        away[3].may_get_vote = false;
        assert_eq!(spread(all.clone(), &away), all);
        let mut away = members("AAAb");
        away.iter_mut()
            .for_each(|member| member.may_lose_vote = false);
        assert_eq!(spread(all.clone(), &away), all);
    }
}
