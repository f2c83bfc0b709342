//! Keeps a ticket whose grant has expired from starting anything.
//!
//! booth grants a ticket until the time in `expires`, and revokes it then. It cannot do so while its site is down or has no quorum.
//! The grant is still in the log when the site returns, although another site may have the ticket by then.

use crate::{command::Severity, lead::Lead, member::Facts};
use cib::Element;
use protocol::{ids::RequestId, request::CibChange};

impl Lead<'_> {
    /// Revokes expired tickets in the input of a decision, and asks for the same change in the log. A ticket that is in use is left
    /// to booth, so that a wrong clock stops no service and fences no node.
    pub(in crate::lead) fn revoke_expired_tickets(&mut self, input: &mut Element) {
        let tickets = input
            .child_mut("status")
            .and_then(|s| s.child_mut("tickets"));
        for ticket in tickets.into_iter().flat_map(Element::children_mut) {
            if let Some(id) = ticket.id()
                && let Some(end_s) = end_of_grant(ticket)
                && end_s <= self.local.facts.now.wall_s
                && !is_in_use(&self.local.facts, id)
            {
                self.queue_revocation(id, end_s);
                ticket.set_attr("granted", "false");
            }
        }
    }

    fn queue_revocation(&mut self, id: &str, end_s: i64) {
        if !self.once(id, "expired ticket") {
            return;
        }
        let text = format!("ticket {id} has expired, and another site may have it: revoking it");
        self.log(Severity::Warning, text);
        let request_id = RequestId {
            node: self.local.facts.me().to_string(),
            unique: format!("expired-ticket-{id}-{}", self.local.facts.now.wall_s),
        };
        let revoked = Element::new("ticket_state")
            .with_attr("id", id)
            .with_attr("granted", "false");
        let change = CibChange {
            action: "modify".to_owned(),
            section: None,
            // A grant that has been renewed in the meantime stays.
            xpath: Some(format!(
                "/cib/status/tickets/ticket_state[@id='{id}'][@expires='{end_s}']"
            )),
            xml: revoked.to_xml_compact(),
            allow_create: false,
            origin: format!("coordinator/{}", self.local.facts.me()),
        };
        self.c.work.changes.queue(request_id, change);
    }
}

/// When the grant of a ticket ends, in seconds since the epoch. An `expires` from before the grant does not belong to it.
fn end_of_grant(ticket: &Element) -> Option<i64> {
    let time = |name| ticket.attr(name)?.parse::<i64>().ok();
    let is_granted = cib::value::boolean(ticket.attr("granted")?)?;
    time("expires").filter(|end_s| is_granted && *end_s > time("last-granted").unwrap_or(0))
}

/// Whether a resource is active in the role for which it needs the ticket.
pub(in crate::lead) fn is_in_use(facts: &Facts, ticket: &str) -> bool {
    let mut constraints = facts
        .state
        .cib
        .descendants()
        .filter(|e| e.name() == "rsc_ticket" && e.attr("ticket") == Some(ticket));
    constraints.any(|constraint| {
        let plain = constraint
            .attr("rsc")
            .map(|id| (id, constraint.attr("rsc-role")));
        let in_sets = constraint.children().flat_map(|set| {
            set.children()
                .filter_map(|member| Some((member.id()?, set.attr("role"))))
        });
        in_sets
            .chain(plain)
            .any(|(id, role)| is_active(facts, id, role))
    })
}

/// Whether a member that is present reports this resource, or a member of this group, clone or tag, in this role.
fn is_active(facts: &Facts, id: &str, role: Option<&str>) -> bool {
    let Some(resource) = facts.state.cib.find_id(id) else {
        return false;
    };
    let is_part = |name: &str| {
        let name = name.split(':').next();
        name == Some(id) || resource.descendants().any(|part| part.id() == name)
    };
    let present = facts.state.members.keys().filter(|n| facts.is_present(n));
    let statuses = present.filter_map(|node| facts.status_of(node));
    let mut histories = statuses.flat_map(|status| status.resources.iter());
    histories.any(|(name, history)| {
        is_part(name)
            && match role {
                Some("Promoted" | "Master") => scheduler::history::is_promoted(history),
                _ => scheduler::history::is_running(history),
            }
    })
}
