//! Builds the advice that `systole status` gives for resources without a recurring monitor: `cibadmin` commands that add one.

use cib::{Element, options::operation, value};
use client::resources::Definition;

/// The advice lists commands for at most this many primitives, so that it stays short.
const MAX_NAMED_PRIMITIVES: usize = 5;

/// The interval of the monitor operation that the advice adds. If another monitor of the same primitive already has this interval, the next free
/// number of seconds is used.
const DEFAULT_MONITOR_INTERVAL_S: u64 = 10;

/// Returns the advice text, with commands, for adding a monitor operation to each of `primitives`. Each entry is the name of a primitive, and
/// whether the missing monitor is the one for the Promoted role.
pub(super) fn advice(cib: &Element, primitives: &[(&str, bool)]) -> String {
    let first = primitives.iter().take(MAX_NAMED_PRIMITIVES);
    let commands = first.map(|(name, is_promoted)| command(cib, name, *is_promoted));
    let which = match primitives.len() {
        ..=1 => String::new(),
        2..=MAX_NAMED_PRIMITIVES => " to each".to_owned(),
        _ => format!(" to each, beginning with the first {MAX_NAMED_PRIMITIVES}"),
    };
    format!(
        "add a monitor operation{which}: {}",
        Vec::from_iter(commands).join(" && ")
    )
}

/// Returns a `cibadmin` command that gives the primitive `name` a recurring monitor, for the Promoted role if `is_promoted`. If a monitor for
/// the role exists, the command enables it. Otherwise it adds one with an unused interval, because the cluster tells the monitors of a resource
/// apart by their intervals.
fn command(cib: &Element, name: &str, is_promoted: bool) -> String {
    let found = Definition::find(cib, name);
    let operations = found.and_then(|it| it.element.child("operations"));
    let interval_ms = |op: &Element| value::duration_ms(op.attr(operation::INTERVAL.name)?);
    let monitors = operations.into_iter().flat_map(Element::children);
    let monitors = Vec::from_iter(monitors.filter(|op| {
        op.attr("name") == Some("monitor") && interval_ms(op).is_some_and(|ms| ms > 0)
    }));
    let has_role = |op: &&&Element| match op.attr(operation::ROLE.name) {
        Some("Promoted" | "Master") => is_promoted,
        Some("Stopped") => false,
        _ => !is_promoted,
    };
    let attributes = match monitors.iter().find(has_role).and_then(|op| op.id()) {
        Some(id) => format!("id=\"{id}\""),
        None => {
            let is_free = |s: &u64| monitors.iter().all(|op| interval_ms(op) != Some(s * 1_000));
            let interval_s = (DEFAULT_MONITOR_INTERVAL_S..)
                .find(is_free)
                .unwrap_or(DEFAULT_MONITOR_INTERVAL_S);
            let mut id = format!("{name}-monitor");
            while cib
                .child("configuration")
                .is_some_and(|it| it.find_id(&id).is_some())
            {
                id += &format!("-{interval_s}s");
            }
            let role = if is_promoted {
                " role=\"Promoted\""
            } else {
                ""
            };
            format!("id=\"{id}\" name=\"monitor\" interval=\"{interval_s}s\"{role}")
        }
    };
    let list = operations.and_then(Element::id);
    let list = list.map(|id| format!(" id=\"{id}\"")).unwrap_or_default();
    format!(
        "cibadmin --modify --xml-text '<primitive id=\"{name}\"><operations{list}>\
         <op {attributes} enabled=\"true\"/></operations></primitive>'"
    )
}
