//! Whether the cluster knows how long its fence devices take. Two halves that lose each other depend on that.

use super::problems::{Problem, problem};
use protocol::view::NodeView;

/// The note on voters that have not been fenced with the present devices, if there is an even number of voters.
pub(super) fn unknown(live: &NodeView) -> Option<Problem> {
    let voters = || live.members.iter().filter(|m| m.votes);
    if !voters().count().is_multiple_of(2) || voters().any(|m| m.witness) {
        return None;
    }
    let untimed = voters().filter(|m| m.fence_time_ms.is_none());
    let untimed: Vec<&str> = untimed.map(|m| &*m.node).collect();
    let other = untimed.iter().find(|node| **node != live.node);
    let next = match other {
        Some(node) => format!("systole fence test {node} --yes-really"),
        None => format!(
            "on another node: systole fence test {} --yes-really",
            untimed.first()?
        ),
    };
    Some(problem(
        format!(
            "It is unknown how long it takes to fence {}: if that is longer than the takeover delay, a pulled cable \
             switches both sides off.",
            untimed.join(" and ")
        ),
        format!("the cluster learns it from a test of each: {next}"),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::view::MemberView;

    fn note(times_ms: &[Option<u64>]) -> Option<String> {
        let members = ["alpha", "beta", "gamma"].into_iter().zip(times_ms);
        let members = members.map(|(node, time_ms)| MemberView {
            node: node.into(),
            votes: true,
            fence_time_ms: *time_ms,
            ..MemberView::default()
        });
        let live = NodeView {
            node: "alpha".to_owned(),
            members: members.collect(),
            ..NodeView::default()
        };
        unknown(&live).map(|note| note.to_string())
    }

    #[test]
    fn two_nodes_are_told_until_both_have_been_fenced() {
        let both = note(&[None, None]).unwrap();
        assert!(both.contains("fence alpha and beta") && both.contains("fence test beta"));
        let own = note(&[None, Some(900)]).unwrap();
        assert!(own.contains("on another node: systole fence test alpha"));
        assert_eq!(note(&[Some(900), Some(900)]), None);
        assert_eq!(note(&[None, None, None]), None, "a majority does not race");
    }
}
