//! If the line *Spare* of a settled cluster says that a node can be lost, its loss ends no service.

use crate::beside::storms::{
    plan::Node,
    site::record::{Loss, Record, Served},
};

/// A service runs if its client was answered within this time.
const RECENT_MS: u64 = 4_000;

pub(super) fn broken_promises(record: &Record) -> Vec<String> {
    let Some(Loss {
        spare,
        node,
        during_ms,
    }) = record
        .loss
        .as_ref()
        .filter(|it| promises(&it.spare, it.node))
    else {
        return Vec::new();
    };
    let runs = |served: &Served, at_ms: u64| {
        served
            .answered_ms
            .iter()
            .any(|it| it.abs_diff(at_ms) <= RECENT_MS)
    };
    let ended = record
        .served
        .iter()
        .filter(|it| runs(it, during_ms.start) && !runs(it, during_ms.end));
    ended
        .map(|it| {
            format!(
                "the loss of {node} has ended {}, although the status said '{spare}'",
                it.service
            )
        })
        .collect()
}

/// Whether these words say that the node can be lost. A list of the nodes that cannot be lost says so of all others.
pub(crate) fn promises(spare: &str, node: Node) -> bool {
    let names = |list: &str| list.split(", ").any(|it| it == node);
    match (
        spare.strip_prefix("NOT everything survives the loss of "),
        spare.split_once(" can be lost"),
    ) {
        (Some(needed), _) => !names(needed),
        (_, Some((spared, _))) => spared == "any one node" || names(spared),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::beside::storms::site::{record::examples::served, service::WEB};

    #[test]
    fn a_service_must_come_back_after_a_loss_that_was_called_harmless() {
        let fails = |spare: &str, down_s| {
            let loss = Loss {
                spare: spare.to_owned(),
                node: "beta",
                during_ms: 10_000..200_000,
            };
            !broken_promises(&Record {
                loss: Some(loss),
                served: vec![served(WEB, down_s)],
                ..Record::default()
            })
            .is_empty()
        };
        let any = "any one node can be lost, everything would keep running";
        assert!(fails(any, 11..300));
        assert!(!fails(any, 11..60));
        assert!(fails("NOT everything survives the loss of alpha", 11..300));
        assert!(!fails(
            "NOT everything survives the loss of alpha, beta",
            11..300
        ));
        assert!(!fails(
            "NO node can be lost: the rest would have no quorum",
            11..300
        ));
    }
}
