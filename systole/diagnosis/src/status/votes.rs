//! Which nodes count towards quorum, and whether the rest keeps it when some of them fail or leave.

use super::{
    loss::is_member,
    lost_voters,
    network::{self, Cut},
};
use crmd_core::view::{MemberView, NodeView};
use scheduler::view::View;
use std::{collections::BTreeSet, fmt};

/// With `last-man-standing`, at most seven nodes vote, so no cluster survives the loss of any four.
const MOST_AT_ONCE: usize = 3;

/// The nodes that vote, witnesses included.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Votes {
    /// Online, with a vote.
    pub(super) here: BTreeSet<String>,
    /// Online, but without a vote until another node has left: of four nodes three vote.
    spare: BTreeSet<String>,
    /// Off, lost or shut down, but still with a vote.
    pub(super) away: BTreeSet<String>,
    /// Pairs of nodes that do not hear each other.
    cuts: Vec<Cut>,
    /// Half of the voters can prove by fencing that the other half is down.
    can_fence: bool,
    /// Any node goes on alone: fencing is disabled, and `no-quorum-policy` is `ignore`.
    ignores_quorum: bool,
    /// A node that is away keeps its vote.
    are_kept: bool,
}

/// The votes of remaining nodes that have no quorum.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Minority(Votes);

/// The members that count in a majority: all but the remote nodes.
pub(super) fn full_members(live: &NodeView) -> impl Iterator<Item = &crmd_core::view::MemberView> {
    live.members.iter().filter(|member| !member.is_remote())
}

impl Votes {
    /// Reads the votes from the daemon of a running cluster. In a file every online node counts.
    pub(crate) fn of(view: &View, live: Option<&NodeView>, can_fence: bool) -> Self {
        let members = &Vec::from_iter(live.into_iter().flat_map(full_members).cloned())[..];
        if !members.iter().any(|m| m.votes) {
            let there = view.nodes.iter().filter(|n| is_member(n));
            return Self {
                here: there.map(|n| n.name.clone()).collect(),
                cuts: live.map_or_else(Vec::new, network::cuts),
                can_fence,
                ..Self::default()
            };
        }
        let named = |is_meant: fn(&MemberView) -> bool| {
            let some = members.iter().filter(|m| is_meant(m));
            some.map(|m| m.node.to_string()).collect()
        };
        Self {
            here: named(|m| m.votes && m.is_here()),
            spare: named(|m| !m.votes && m.is_here()),
            away: named(|m| m.votes && !m.is_here()),
            cuts: live.map_or_else(Vec::new, network::cuts),
            can_fence,
            ignores_quorum: live.is_some_and(|live| lost_voters::every_side_serves(view, live)),
            are_kept: false,
        }
    }

    /// Returns the same votes in a cluster with `last-man-standing=false`. A pair is like any other.
    pub(super) fn with_plain_majority(self) -> Self {
        let are_kept = self.all() > 2;
        Self {
            are_kept,
            can_fence: self.can_fence && !are_kept,
            ..self
        }
    }

    fn all(&self) -> usize {
        self.here.len() + self.away.len()
    }

    /// The node fails. Its vote still counts.
    pub(crate) fn fails(&mut self, node: &str) {
        self.spare.remove(node);
        if let Some(name) = self.here.take(node) {
            self.away.insert(name);
        }
    }

    /// The node is shut down cleanly, or is known to be down. Unless votes are kept, the others become the voters. If their number is even, one
    /// absent node keeps its vote, unless half of them could take over (`wanted_voters` in crmd-core).
    pub(crate) fn leaves(&mut self, node: &str) {
        if self.are_kept {
            return self.fails(node);
        }
        let mut left: Vec<String> = self.away.iter().cloned().collect();
        left.retain(|name| name != node);
        self.here.append(&mut self.spare);
        left.extend(self.here.take(node));
        let may_be_even = self.can_fence && (self.here.len() == 2 || self.cuts.is_empty());
        let is_even = self.here.len().is_multiple_of(2) && !self.here.is_empty();
        let counted = usize::from(is_even && !may_be_even);
        self.away = left.into_iter().rev().take(counted).collect();
    }

    /// The node comes back.
    pub(crate) fn returns(&mut self, node: &str) {
        self.away.remove(node);
        self.here.insert(node.to_owned());
    }

    /// The largest number of online voters that hear one another.
    fn together(&self) -> usize {
        let is_cut = |one: &str, other: &str| self.cuts.iter().any(|c| c.is_between(one, other));
        let heard_by = |one: &String| self.here.iter().filter(|n| !is_cut(one, n)).count();
        self.here.iter().map(heard_by).max().unwrap_or(0)
    }

    /// Whether the remaining nodes keep working: as a majority, or as a half that can prove the other one down. Also true
    /// if all nodes have left cleanly.
    fn go_on(&self) -> bool {
        let are_more = has_majority(self.together(), self.all());
        are_more
            || self.ignores_quorum && !self.here.is_empty()
            || self.can_fence && self.is_half()
            || self.all() == 0
    }

    /// Whether exactly half of the voters are left, and no other node.
    fn is_half(&self) -> bool {
        2 * self.together() == self.all() && self.together() == self.here.len() + self.spare.len()
    }

    /// Says in one line which losses leave a quorum.
    pub fn survives(&self) -> String {
        match self.needed().as_slice() {
            _ if !self.away.is_empty() && !has_majority(self.together(), self.all()) => {
                let away = Vec::from_iter(self.away.iter().map(String::as_str));
                format!("there is none now, without {}", away.join(" and "))
            }
            _ if self.here.len() < 2 => "only one node is online".to_owned(),
            [] => self
                .at_once()
                .unwrap_or_else(|| "either node can be lost".to_owned()),
            needed => format!("{} cannot be lost", needed.join(" or ")),
        }
    }

    /// Says how many nodes can be lost at the same time as far as quorum goes. `None` for fewer than three.
    pub(crate) fn at_once(&self) -> Option<String> {
        let nodes: Vec<&String> = self.here.iter().chain(&self.spare).collect();
        let says = |most: usize, more: String| {
            (most > 0)
                .then(|| format!("at once, any {most} of {} can be lost; {more}", nodes.len()))
        };
        if self.are_kept && self.cuts.is_empty() && !self.ignores_quorum {
            let most = self.here.len().saturating_sub(self.all() / 2 + 1);
            return says(most, format!("{} together cannot", most + 1));
        }
        let without = |lost: &[&String]| {
            let mut rest = self.clone();
            lost.iter().for_each(|node| rest.fails(node));
            rest.go_on()
        };
        let mut groups: Vec<Vec<&String>> = vec![Vec::new()];
        for size in 1..nodes.len().min(MOST_AT_ONCE + 2) {
            groups = groups
                .iter()
                .flat_map(|group| with_one_more(group, &nodes))
                .collect();
            let fatal: Vec<_> = groups.iter().filter(|group| !without(group)).collect();
            let Some(first) = fatal.first() else {
                continue;
            };
            let first = Vec::from_iter(first.iter().map(|n| n.as_str())).join(" and ");
            let more = match fatal.len() == groups.len() {
                true => format!("{size} together cannot"),
                false => format!("{first} together, for example, cannot"),
            };
            return says(size - 1, more);
        }
        None
    }

    /// Returns `None` if the remaining nodes keep quorum.
    pub(crate) fn minority(self) -> Option<Minority> {
        (!self.go_on()).then_some(Minority(self))
    }

    /// Whether the others keep quorum without this node.
    pub(super) fn can_lose(&self, node: &str) -> bool {
        let mut rest = self.clone();
        rest.fails(node);
        rest.go_on()
    }

    /// The nodes that must not be lost. Empty if there is only one node.
    pub fn needed(&self) -> Vec<String> {
        let are_several = self.here.len() > 1;
        let needed = self
            .here
            .iter()
            .filter(|node| are_several && !self.can_lose(node));
        needed.cloned().collect()
    }

    /// Whether no node can be lost.
    pub(super) fn are_all_needed(&self) -> bool {
        !self.here.iter().any(|node| self.can_lose(node))
    }
}

/// The groups that result from adding a node that comes after all of this one's.
fn with_one_more<'n>(group: &[&'n String], nodes: &[&'n String]) -> Vec<Vec<&'n String>> {
    let later = nodes.iter().filter(|node| group.iter().all(|n| n < *node));
    later.map(|node| [group, &[*node]].concat()).collect()
}

/// Whether `rest` voters are more than half of `all`.
pub(crate) fn has_majority(rest: usize, all: usize) -> bool {
    2 * rest > all
}

impl Minority {
    /// Whether one of two nodes is left. It keeps its own resources.
    pub(crate) fn is_half(&self) -> bool {
        self.0.is_half() && self.0.all() == 2
    }
}

impl fmt::Display for Minority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (votes, all) = (&self.0, self.0.all());
        let here: Vec<&str> = votes.here.iter().map(String::as_str).collect();
        let names = here.join(", ");
        match here.len() {
            0 => write!(
                f,
                "QUORUM WOULD BE LOST: none of {all} nodes would be left."
            ),
            1 if votes.is_half() => write!(
                f,
                "QUORUM WOULD BE LOST: {names} would be half of the cluster. It would keep its own resources but take nothing \
                 over until you confirm that the other node is off (stonith_admin --confirm)."
            ),
            left if has_majority(left, all) => write!(
                f,
                "QUORUM WOULD BE LOST: only {names} would be left, and {}.",
                among(&votes.cuts, &votes.here)
            ),
            left => write!(
                f,
                "QUORUM WOULD BE LOST: only {left} of {all} voting nodes would be left ({names}), which is no majority."
            ),
        }
    }
}

fn among(cuts: &[Cut], here: &BTreeSet<String>) -> String {
    let between = cuts
        .iter()
        .filter(|c| here.contains(&c.deaf) && here.contains(&c.unheard));
    let names: Vec<String> = between.map(ToString::to_string).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::expect;

    fn three() -> Votes {
        Votes {
            here: ["alpha", "beta", "gamma"].map(str::to_owned).into(),
            can_fence: true,
            ..Votes::default()
        }
    }

    /// Each step is a node name after `-` (it fails) or `<` (it leaves cleanly).
    fn outcome_of(mut votes: Votes, steps: &[&str]) -> String {
        for step in steps {
            match step.split_at(1) {
                ("-", node) => votes.fails(node),
                (_, node) => votes.leaves(node),
            }
        }
        votes.minority().map_or_else(String::new, |m| m.to_string())
    }

    #[test]
    fn two_of_three_nodes_are_too_many() {
        assert_eq!(outcome_of(three(), &["-beta"]), "");
        expect![
            "QUORUM WOULD BE LOST: only 1 of 3 voting nodes would be left (alpha), which is no majority."
        ]
        .assert_eq(&outcome_of(three(), &["-beta", "-gamma"]));
        // Not if they leave cleanly. Then the next loss is one too many.
        assert_eq!(outcome_of(three(), &["<beta", "<gamma"]), "");
        assert_eq!(
            outcome_of(three(), &["<beta", "-gamma"]),
            "",
            "alpha can fence it"
        );
        expect!["QUORUM WOULD BE LOST: none of 2 nodes would be left."]
            .assert_eq(&outcome_of(three(), &["<beta", "-gamma", "-alpha"]));
        let without_fencing = Votes {
            can_fence: false,
            ..three()
        };
        expect![
            "QUORUM WOULD BE LOST: only 1 of 3 voting nodes would be left (alpha), which is no majority."
        ]
        .assert_eq(&outcome_of(without_fencing, &["<beta", "-gamma"]));
    }

    #[test]
    fn a_plain_majority_counts_the_nodes_that_have_left() {
        let of = |count: u8| {
            let here = (0..count).map(|n| n.to_string()).collect();
            Votes { here, ..three() }.with_plain_majority()
        };
        expect!["QUORUM WOULD BE LOST: only 1 of 3 voting nodes would be left (0), which is no majority."]
            .assert_eq(&outcome_of(of(3), &["<1", "<2"]));
        assert_eq!(outcome_of(of(2), &["-1"]), "", "a pair fences");
        expect!["at once, any 1 of 4 can be lost; 2 together cannot"].assert_eq(&of(4).survives());
        expect!["at once, any 15 of 32 can be lost; 16 together cannot"]
            .assert_eq(&of(32).survives());
    }

    #[test]
    fn how_many_can_be_lost_at_once() {
        let of = |here: &str, spare: &str, can_fence| {
            let names = |text: &str| text.split_whitespace().map(str::to_owned).collect();
            let (here, spare) = (names(here), names(spare));
            Votes {
                here,
                spare,
                can_fence,
                ..Votes::default()
            }
            .at_once()
            .unwrap_or_default()
        };
        assert_eq!(of("a b", "", true), "");
        assert_eq!(
            of("a b c", "", true),
            "at once, any 1 of 3 can be lost; 2 together cannot"
        );
        assert_eq!(
            of("a b c d", "", true),
            "at once, any 2 of 4 can be lost; 3 together cannot"
        );
        let uneven = "at once, any 1 of 4 can be lost; a and b together, for example, cannot";
        assert_eq!(of("a b c", "d", false), uneven);
    }

    /// Four nodes, of which alpha does not vote; beta and delta do not hear each other.
    #[test]
    fn who_stands_between_two_others_is_needed_unless_it_leaves_in_order() {
        let member = |name: &str| MemberView {
            node: name.into(),
            state: "online".to_owned(),
            votes: name != "alpha",
            unheard: match name {
                "beta" => vec!["delta".to_owned()],
                "delta" => vec!["beta".to_owned()],
                _ => Vec::new(),
            },
            ..MemberView::default()
        };
        let live = NodeView {
            members: ["alpha", "beta", "delta", "gamma"].map(member).into(),
            ..NodeView::default()
        };
        let votes = Votes::of(&View::default(), Some(&live), true);
        let needed = ["alpha", "beta", "delta", "gamma"].map(|n| !votes.can_lose(n));
        assert_eq!(needed, [false, false, false, true]);
        expect!["QUORUM WOULD BE LOST: only beta, delta would be left, and beta and delta do not hear each other."]
            .assert_eq(&outcome_of(votes.clone(), &["-gamma"]));
        assert_eq!(
            outcome_of(votes.clone(), &["<gamma"]),
            "",
            "alpha votes in its place"
        );
        let mut then = votes;
        then.leaves("gamma");
        assert_eq!(then.needed(), ["alpha"], "both ends hear it");
    }
}
