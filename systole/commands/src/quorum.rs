//! Asks the electorate whether the other members can do without a node.

use protocol::{
    electorate::{Absence, Electorate, Outcome, Rules},
    view::{MemberView, NodeView},
};

/// A member that has been silent for this long may have failed, although it does not count as lost yet.
const SILENT_MS: u64 = 2_000;

/// The voters that can be counted on.
pub(crate) fn electorate(view: &NodeView, rules: Rules) -> Electorate {
    let others = view.members.iter().filter(|m| *m.node != *view.node);
    let silent = others.filter(|m| m.silent_ms >= SILENT_MS);
    Electorate::of(view, rules).without(silent.map(|m| &*m.node), Absence::Failure)
}

/// Says why the others have no quorum once this node has stopped.
pub(crate) fn ends_without(view: &NodeView, rules: Rules, node: &str) -> Option<String> {
    let mut electorate = electorate(view, rules);
    let ends = |m: &MemberView| {
        let ends = m
            .unheard
            .iter()
            .map(|other| [m.node.to_string(), other.clone()]);
        ends.collect::<Vec<_>>()
    };
    electorate.cuts = view.members.iter().flat_map(ends).collect();
    match electorate.without([node], Absence::Stop).outcome() {
        Outcome::Parted => Some("the members that are left do not hear each other".to_owned()),
        _ => electorate.shortfall_without(node),
    }
}

/// Says why a node cannot be spared for maintenance, and whose vote is missing.
pub(crate) fn needs(view: &NodeView, rules: Rules, node: &str) -> Option<String> {
    if !view.quorate {
        return Some("the cluster has no quorum".to_owned());
    }
    let why = ends_without(view, rules, node)?;
    let away = electorate(view, rules).away;
    let away = view.members.iter().filter(|m| away.contains(&*m.node));
    let away = away.map(|m| match m.witness {
        true => format!("; the witness {} is away", m.node),
        false => format!("; {} is away", m.node),
    });
    let away: String = away.collect();
    Some(format!(
        "without {node}, the cluster would lose its quorum ({why}{away})"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asks about beta, in a cluster of two nodes and a witness.
    fn objection(change: impl FnOnce(&mut Vec<MemberView>)) -> Option<String> {
        let member = |name: &str| MemberView {
            node: name.into(),
            state: "online".to_owned(),
            votes: true,
            witness: name == "judge",
            ..MemberView::default()
        };
        let mut view = NodeView {
            node: "beta".to_owned(),
            quorate: true,
            members: ["alpha", "beta", "judge"].map(member).into(),
            ..NodeView::default()
        };
        change(&mut view.members);
        let mut rules = Rules::default();
        rules.has_plain_majority = true;
        needs(&view, rules, "beta")
    }

    #[test]
    fn a_node_is_needed_while_the_witness_cannot_vote_with_the_other() {
        assert_eq!(objection(|_| ()), None);
        assert_eq!(objection(|all| all.truncate(2)), None, "a pair");
        let lost = objection(|all| all[2].state = "lost".to_owned());
        assert_eq!(
            lost.as_deref(),
            Some(
                "without beta, the cluster would lose its quorum (2 of the 3 members must run, and only 1 would be left; \
                 the witness judge is away)"
            )
        );
        assert_eq!(objection(|all| all[2].silent_ms = 3_000), lost);
        let cut = objection(|all| all[0].unheard = vec!["judge".to_owned()]);
        assert!(cut.unwrap().contains("do not hear each other"));
    }
}
