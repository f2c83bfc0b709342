//! Puts into words whether the rest keeps the quorum when nodes fail or leave. [`Electorate`] gives the answers.

use super::{
    loss::is_member,
    lost_voters,
    network::{self, Cut},
};
use protocol::{
    electorate::{Absence, Electorate, Majority, Outcome, Rules},
    view::{MemberView, NodeView},
};
use scheduler::view::View;
use std::{collections::BTreeSet, fmt};

/// With `last-man-standing`, at most seven nodes vote, so no cluster survives the loss of any four.
const MOST_AT_ONCE: usize = 3;

/// The nodes that vote, witnesses included.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Votes {
    electorate: Electorate,
    /// Its cuts, with their directions.
    cuts: Vec<Cut>,
    /// The members that are away without a vote, but keep two voters from being a pair.
    voteless: Vec<String>,
    /// The nodes whose own fencing is paused. A half that loses one of them cannot go on.
    paused: BTreeSet<String>,
}

/// The votes of remaining nodes that have no quorum.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Minority(Votes);

/// The members that count in a majority: all but the remote nodes.
pub(super) fn full_members(live: &NodeView) -> impl Iterator<Item = &MemberView> {
    live.members.iter().filter(|member| !member.is_remote())
}

impl Votes {
    /// Reads the votes from the daemon of a running cluster. In a file every online node counts.
    pub(crate) fn of(view: &View, live: Option<&NodeView>, rules: Rules, can_fence: bool) -> Self {
        let (mut electorate, mut voteless) = (Electorate::default(), Vec::new());
        if let Some(live) = live.filter(|live| full_members(live).any(|m| m.votes)) {
            electorate = Electorate::of(live, rules);
            electorate.ignores_quorum = lost_voters::every_side_serves(view, live)
                || live.continues_without_voters == Some(true)
                    && rules.unfenced.is_some_and(|it| it.pair_goes_on);
            let away = full_members(live).filter(|m| !m.votes && !m.is_here());
            let counted = away.filter(|_| electorate.keeps_votes && electorate.votes() <= 2);
            voteless.extend(counted.map(|m| m.node.to_string()));
        } else {
            let there = view.nodes.iter().filter(|n| is_member(n));
            electorate.here = there.map(|n| n.name.clone()).collect();
            electorate.keeps_votes = live.is_some_and(|live| rules.keeps_votes(live));
        }
        let cuts = live.map_or_else(Vec::new, network::cuts);
        let ends = |cut: &Cut| [cut.deaf.clone(), cut.unheard.clone()];
        (electorate.cuts, electorate.can_fence) = (cuts.iter().map(ends).collect(), can_fence);
        Self {
            electorate,
            cuts,
            voteless,
            paused: live.map_or_default(|it| {
                let nodes = it.pauses.iter().filter_map(|pause| pause.node.as_ref());
                nodes.map(ToString::to_string).collect()
            }),
        }
    }

    /// The nodes that are off but still count.
    pub(super) fn away(&self) -> Vec<String> {
        let away = self.electorate.away.iter().chain(&self.voteless);
        away.cloned().collect()
    }

    /// The node fails. Its vote still counts.
    pub(crate) fn fails(&mut self, node: &str) {
        self.electorate = self.after_failure([node]);
    }

    /// The node is shut down cleanly, or is known to be down.
    pub(crate) fn leaves(&mut self, node: &str) {
        self.electorate = self.electorate.without([node], Absence::Stop);
    }

    /// The node comes back.
    pub(crate) fn returns(&mut self, node: &str) {
        self.electorate.away.remove(node);
        self.electorate.here.insert(node.to_owned());
    }

    fn after_failure<'n>(&self, lost: impl IntoIterator<Item = &'n str>) -> Electorate {
        let mut rest = self.electorate.without(lost, Absence::Failure);
        let mut failed = rest.away.difference(&self.electorate.away);
        rest.can_fence &= !failed.any(|node| self.paused.contains(node));
        rest
    }

    fn survive<'n>(&self, lost: impl IntoIterator<Item = &'n str>) -> bool {
        self.after_failure(lost).outcome() == Outcome::GoOn
    }

    /// Whether the others would keep the quorum without this node, if only its fencing were not paused.
    pub(super) fn is_needed_for_pause(&self, node: &str) -> bool {
        let fenced = self.electorate.without([node], Absence::Failure);
        !self.can_lose(node) && fenced.outcome() == Outcome::GoOn
    }

    /// Says in one line which losses leave a quorum.
    pub fn survives(&self) -> String {
        let Electorate { here, away, .. } = &self.electorate;
        match self.needed().as_slice() {
            _ if !away.is_empty() && !self.electorate.has_majority() => {
                let away = Vec::from_iter(away.iter().map(String::as_str));
                format!("there is none now, without {}", away.join(" and "))
            }
            _ if here.len() < 2 => "only one node is online".to_owned(),
            [] => self
                .at_once()
                .unwrap_or_else(|| "either node can be lost".to_owned()),
            needed => format!("{} cannot be lost", needed.join(" or ")),
        }
    }

    /// Says how many nodes can be lost at the same time as far as quorum goes. `None` for fewer than three.
    pub(crate) fn at_once(&self) -> Option<String> {
        let all = &self.electorate;
        let nodes: Vec<&String> = all.here.iter().chain(&all.spare).collect();
        let says = |most: usize, more: String| {
            (most > 0)
                .then(|| format!("at once, any {most} of {} can be lost; {more}", nodes.len()))
        };
        if all.keeps_votes && all.cuts.is_empty() && !all.ignores_quorum {
            let most = all
                .here
                .len()
                .saturating_sub(Majority::of(all.votes()).needed());
            return says(most, format!("{} together cannot", most + 1));
        }
        let mut groups: Vec<Vec<&String>> = vec![Vec::new()];
        for size in 1..nodes.len().min(MOST_AT_ONCE + 2) {
            groups = groups
                .iter()
                .flat_map(|group| with_one_more(group, &nodes))
                .collect();
            let fatal: Vec<_> = groups
                .iter()
                .filter(|group| !self.survive(group.iter().map(|node| node.as_str())))
                .collect();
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
        (self.electorate.outcome() != Outcome::GoOn).then_some(Minority(self))
    }

    /// Whether the others keep quorum without this node.
    pub(super) fn can_lose(&self, node: &str) -> bool {
        self.survive([node])
    }

    /// The nodes that must not be lost. Empty if there is only one node.
    pub fn needed(&self) -> Vec<String> {
        let here = &self.electorate.here;
        let needed = here
            .iter()
            .filter(|node| here.len() > 1 && !self.can_lose(node));
        needed.cloned().collect()
    }

    /// Whether no node can be lost.
    pub(super) fn are_all_needed(&self) -> bool {
        !self.electorate.here.iter().any(|node| self.can_lose(node))
    }
}

/// The groups that result from adding a node that comes after all of this one's.
fn with_one_more<'n>(group: &[&'n String], nodes: &[&'n String]) -> Vec<Vec<&'n String>> {
    let later = nodes.iter().filter(|node| group.iter().all(|n| n < *node));
    later.map(|node| [group, &[*node]].concat()).collect()
}

impl Minority {
    /// Whether one of two nodes is left. It keeps its own resources.
    pub(crate) fn is_half(&self) -> bool {
        self.0.electorate.outcome() == Outcome::OneOfPair
    }
}

impl fmt::Display for Minority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (votes, all) = (&self.0.electorate, self.0.electorate.votes());
        let here: Vec<&str> = votes.here.iter().map(String::as_str).collect();
        let names = here.join(", ");
        match here.len() {
            0 => write!(
                f,
                "QUORUM WOULD BE LOST: none of {all} nodes would be left."
            ),
            _ if self.is_half() => write!(
                f,
                "QUORUM WOULD BE LOST: {names} would be half of the cluster. It would keep its own resources but take nothing \
                 over until you confirm that the other node is off (stonith_admin --confirm)."
            ),
            _ if votes.outcome() == Outcome::Parted => write!(
                f,
                "QUORUM WOULD BE LOST: only {names} would be left, and {}.",
                among(&self.0.cuts, &votes.here)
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
        let mut votes = Votes::default();
        votes.electorate.here = ["alpha", "beta", "gamma"].map(str::to_owned).into();
        votes.electorate.can_fence = true;
        votes
    }

    #[test]
    fn a_pair_cannot_lose_the_node_whose_fencing_is_paused() {
        let mut pair = three();
        pair.electorate.here.remove("gamma");
        pair.paused.insert("beta".to_owned());
        assert_eq!(pair.needed(), ["beta"]);
        assert!(pair.is_needed_for_pause("beta"));
        let mut trio = three();
        trio.paused = pair.paused;
        assert_eq!(trio.needed(), [""; 0]);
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
        let mut without_fencing = three();
        without_fencing.electorate.can_fence = false;
        expect![
            "QUORUM WOULD BE LOST: only 1 of 3 voting nodes would be left (alpha), which is no majority."
        ]
        .assert_eq(&outcome_of(without_fencing, &["<beta", "-gamma"]));
    }

    #[test]
    fn a_plain_majority_counts_the_nodes_that_have_left() {
        let of = |count: u8| {
            let mut votes = three();
            votes.electorate.here = (0..count).map(|n| n.to_string()).collect();
            votes.electorate.keeps_votes = count > 2;
            votes
        };
        expect!["QUORUM WOULD BE LOST: only 1 of 3 voting nodes would be left (0), which is no majority."]
            .assert_eq(&outcome_of(of(3), &["<1", "<2"]));
        assert_eq!(outcome_of(of(2), &["-1"]), "", "a pair fences");
        expect!["at once, any 1 of 4 can be lost; 2 together cannot"].assert_eq(&of(4).survives());
        expect!["at once, any 15 of 32 can be lost; 16 together cannot"]
            .assert_eq(&of(32).survives());
    }

    /// beta lost its vote as one of a pair, and gamma has joined since.
    #[test]
    fn two_voters_of_three_members_are_a_pair_only_if_the_daemon_says_so() {
        let member = |name: &str| MemberView {
            node: name.into(),
            state: if name == "beta" { "off" } else { "online" }.to_owned(),
            votes: name != "beta",
            ..MemberView::default()
        };
        let live = NodeView {
            members: ["alpha", "beta", "gamma"].map(member).into(),
            ..NodeView::default()
        };
        let told = |keeps_votes: Option<&str>| {
            let own = |name: &str, value: &str| ("alpha".into(), name.to_owned(), value.to_owned());
            let mut attributes = vec![own(protocol::view::PLAIN_MAJORITY, "true")];
            attributes.extend(keeps_votes.map(|value| own("systole-keeps-votes", value)));
            let rules = Rules::told_by("alpha", &attributes);
            Votes::of(&View::default(), Some(&live), rules, true)
        };
        for votes in [told(Some("true")), told(None)] {
            assert_eq!(votes.needed(), ["alpha", "gamma"]);
            assert_eq!(votes.away(), ["beta"]);
            expect!["QUORUM WOULD BE LOST: only 1 of 2 voting nodes would be left (alpha), which is no majority."]
                .assert_eq(&outcome_of(votes, &["<gamma"]));
        }
        assert!(told(Some("false")).needed().is_empty());
    }

    #[test]
    fn how_many_can_be_lost_at_once() {
        let of = |here: &str, spare: &str, can_fence| {
            let names = |text: &str| text.split_whitespace().map(str::to_owned).collect();
            let mut votes = Votes::default();
            let all = &mut votes.electorate;
            (all.here, all.spare, all.can_fence) = (names(here), names(spare), can_fence);
            votes.at_once().unwrap_or_default()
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
        let votes = Votes::of(&View::default(), Some(&live), Rules::default(), true);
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
