//! Holds of tickets. A ticket is held by the value of `granted` itself, so every grant and every revocation ends the hold.

use cib::Element;
use protocol::ids::NodeName;
use std::collections::BTreeSet;

/// The value of `granted` that only a hold has. Every reader takes it for false.
const HELD: &str = "held";
/// The attribute with the nodes that may have revoked the ticket, separated by spaces.
const AWAITS: &str = "systole-awaits";

/// The states of all tickets.
pub(crate) fn all(cib: &Element) -> impl Iterator<Item = &Element> {
    let tickets = cib
        .child("status")
        .and_then(|status| status.child("tickets"));
    tickets.into_iter().flat_map(Element::children)
}

pub(crate) fn is_held(ticket: &Element) -> bool {
    ticket.attr("granted") == Some(HELD)
}

/// Whether a ticket is granted, or would be without a hold.
pub(crate) fn is_granted(ticket: &Element) -> bool {
    is_on(ticket, "granted") || is_held(ticket)
}

/// The tickets that were revoked or put in standby between two configurations.
pub(crate) fn withdrawn(before: &Element, after: &Element) -> BTreeSet<String> {
    let is_kept = |old: &Element| {
        let mut same = all(after).filter(|new| new.id() == old.id());
        same.any(|new| is_granted(new) && is_on(new, "standby") <= is_on(old, "standby"))
    };
    let withdrawn = all(before).filter(|old| is_granted(old) && !is_kept(old));
    withdrawn
        .filter_map(|ticket| Some(ticket.id()?.to_owned()))
        .collect()
}

fn is_on(ticket: &Element, name: &str) -> bool {
    ticket.attr(name).and_then(cib::value::boolean) == Some(true)
}

/// The nodes that a ticket is held for.
pub(crate) fn awaited(ticket: &Element) -> BTreeSet<NodeName> {
    let names = ticket.attr(AWAITS).filter(|_| is_held(ticket));
    names
        .into_iter()
        .flat_map(str::split_whitespace)
        .map(NodeName::from)
        .collect()
}

/// Holds a ticket for these nodes.
pub(crate) fn hold(cib: &mut Element, id: &str, nodes: &BTreeSet<NodeName>) {
    if let Some(ticket) = state_mut(cib, id) {
        ticket.set_attr("granted", HELD);
        ticket.set_attr(AWAITS, Vec::from_iter(nodes.iter().map(|n| &**n)).join(" "));
    }
}

/// Ends the hold of a ticket.
pub(crate) fn release(cib: &mut Element, id: &str, is_granted: bool) {
    if let Some(ticket) = state_mut(cib, id) {
        ticket.set_attr("granted", is_granted.to_string());
        ticket.remove_attr(AWAITS);
    }
}

fn state_mut<'a>(cib: &'a mut Element, id: &str) -> Option<&'a mut Element> {
    let mut tickets = cib
        .child_mut("status")?
        .child_mut("tickets")?
        .children_mut();
    tickets.find(|ticket| ticket.id() == Some(id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revocation_counts_in_standby_too_and_so_does_a_new_standby() {
        let cib = |(granted, standby)| {
            let ticket =
                format!(r#"<ticket_state id="t" granted="{granted}" standby="{standby}"/>"#);
            Element::parse(&format!(
                "<cib><status><tickets>{ticket}</tickets></status></cib>"
            ))
            .unwrap()
        };
        let is_withdrawn = |before, after| !withdrawn(&cib(before), &cib(after)).is_empty();
        assert!(is_withdrawn(("true", true), ("false", true)));
        assert!(is_withdrawn(("true", false), ("true", true)));
        assert!(!is_withdrawn(("true", true), ("held", true)));
        assert!(!is_withdrawn(("false", false), ("false", true)));
    }
}
