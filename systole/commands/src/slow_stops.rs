//! Names the stops that have made a move slow. The next node cannot start a server before its stop has ended.

use diagnosis::drill::Placement;
use scheduler::{base_name, view::View};
use std::collections::BTreeMap;

/// A stop of this length is most of a usual move.
const SLOW_MS: u64 = 3_000;

/// Returns each resource that has slowly but successfully stopped where it ran `before`, with the words "its stop on … took …".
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
