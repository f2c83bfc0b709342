//! Gives `member/view_change/sides.rs` what it observes, and acts on a change of its mind.

use crate::{
    command::Severity,
    member::{Facts, Local, Restraint},
    status::HeldStatus,
};
use cib::Element;
use protocol::{
    request::{RefusalKind, Request, Response, refused},
    sides::{Report, Speaker},
};

impl Local {
    /// Follows whether this node's side serves.
    pub(crate) fn sides_step(&mut self) {
        if self.facts.is_assured() {
            self.facts.sides.note_lease();
        }
        let facts = &self.facts;
        let follows = facts.follows_serving_coordinator();
        let runs = || {
            let present = facts.state.members.keys().filter(|n| facts.is_present(n));
            present
                .filter_map(|n| facts.status_of(n))
                .any(runs_something)
        };
        let serves = (follows || facts.has_lease()) && (facts.sides.serves() || runs());
        self.facts.sides.note_service(serves);
        if follows {
            self.facts.sides.stop_asking();
        }
    }

    /// Takes another node's report. Returns whether it matters.
    pub(crate) fn hear_side(&mut self, from: &Speaker, report: Report) -> bool {
        let facts = &self.facts;
        let is_empty = report.own.is_none() && report.heard.is_none();
        if facts.identity.is_remote() {
            let matters = from.is_member && !facts.is_assured();
            if matters {
                self.facts.sides.hear_as_remote(&report);
            }
            return matters;
        }
        if from.is_member && is_empty {
            return false;
        }
        let gave_way = facts.permits().yields_to_other_side();
        let mut sides = facts.sides.clone();
        sides.hear(&facts.for_sides(), from, report);
        self.facts.sides = sides;
        if gave_way && !self.facts.permits().yields_to_other_side() {
            let text = format!("the takeover that removed {} was given up", self.facts.me());
            self.out.log(Severity::Warning, text);
        }
        true
    }
}

/// Whether a resource other than a fence device has been started on a node, or found there. A probe that has not ended shows nothing.
fn runs_something(status: &HeldStatus) -> bool {
    let shows = |entry: &Element| {
        entry.attr("operation") != Some("monitor")
            || matches!(entry.attr("rc-code"), Some("0" | "8"))
    };
    let running = status.resources.running();
    let mut histories = running.filter_map(|name| status.resources.get(name));
    histories.any(|h| h.attr("class") != Some("stonith") && h.children().any(shows))
}

impl Facts {
    /// The refusal of a request, if this node's side has no power to serve it.
    pub(crate) fn refusal_for_other_side(&self, request: &Request) -> Option<Response> {
        (!self.permits().may_serve(request)).then(|| {
            let text = format!(
                "{} has no quorum and changes nothing, because the other side of a takeover goes on: see systole status",
                self.me()
            );
            refused(RefusalKind::NoQuorum, text)
        })
    }

    fn follows_serving_coordinator(&self) -> bool {
        let coordinator = self.coordinator().filter(|n| self.membership.is_up(n));
        let beat = coordinator.and_then(|node| self.membership.peer(node)?.beat.as_ref());
        beat.is_some_and(|beat| beat.lease_ms > 0)
            && self.is_assured()
            && !self.permits().has(Restraint::LifeEnded)
    }
}
