//! Finds the resources whose slow stop has delayed a move, so that commands can tell the user.
//!
//! A slow stop lengthens the outage, because the new node cannot start a resource until the old node has stopped it.

use diagnosis::drill::Placement;
use scheduler::{base_name, view::View};
use std::collections::BTreeMap;

/// A stop that takes at least this long is reported as slow, because it then accounts for most of the time of a typical move.
const SLOW_MS: u64 = 3_000;

/// Finds the resources that stopped successfully but slowly on a node where they ran in the placement `before`. Returns a map from each
/// resource's name to a phrase such as "its stop on alpha took 5 s".
pub(crate) fn since(before: &Placement, view: &View) -> BTreeMap<String, String> {
    let histories = view.histories.iter();
    let all = histories.flat_map(|on| on.resources.iter().map(|it| (on.node, it)));
    let slow = all.filter_map(|(node, history)| {
        let node = &view.nodes.get(node)?.name;
        let name = base_name(&view.resources.get(history.resource)?.name);
        let last = history.operations.last();
        let stop = last.filter(|it| it.task == "stop" && it.rc == 0)?;
        let took_ms: u64 = stop.exec_ms.as_ref()?.parse().ok()?;
        (took_ms >= SLOW_MS && before.get(name).nodes.contains(node)).then(|| {
            let words = format!("its stop on {node} took {} s", took_ms / 1_000);
            (name.to_owned(), words)
        })
    });
    slow.collect()
}
