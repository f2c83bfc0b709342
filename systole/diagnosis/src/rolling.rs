//! Reads the plan of a rolling maintenance from the configuration.
//!
//! The plan is a set of cluster properties. Old stored data can have a stopped resource instead. All fields of that count as
//! missing, so such a plan is overdue, and can only be cancelled.

use cib::{Element, marks::ROLLING};

/// The field that says why nothing goes on until a person says so.
pub const HALT: &str = "systole-halted";
/// The field that says when the present step began, in seconds since the epoch.
pub const SINCE: &str = "systole-since";
/// The field that says how many seconds a step may take.
pub const LIMIT: &str = "limit_s";

/// A plan in a document.
#[derive(Clone, Copy, Debug)]
pub struct StoredPlan<'d>(&'d Element);

impl<'d> StoredPlan<'d> {
    /// Returns the plan, if there is one.
    pub fn find(document: &'d Element) -> Option<Self> {
        let configuration = document.child("configuration")?;
        let sections = ["crm_config", "resources"].map(|name| configuration.child(name));
        let mut all = sections.into_iter().flatten().flat_map(Element::children);
        all.find(|e| e.id() == Some(ROLLING)).map(Self)
    }

    /// Returns a field; empty if it is missing.
    pub fn field(self, name: &str) -> &'d str {
        let name = property(name);
        let pair = self
            .0
            .children()
            .find(|pair| pair.attr("name") == Some(&name));
        pair.and_then(|pair| pair.attr("value")).unwrap_or_default()
    }

    /// Why nothing goes on. A step that is overdue counts even if no node is left to say so.
    pub(crate) fn halt(self, now_s: i64) -> Option<&'d str> {
        let [since_s, limit_s] =
            [self.field(SINCE), self.field(LIMIT)].map(|text| text.parse().unwrap_or(0));
        match self.field(HALT) {
            "" => (now_s.saturating_sub(since_s) > limit_s).then_some("a step has taken too long"),
            why => Some(why),
        }
    }
}

/// Returns the name of the cluster property that holds a field.
pub fn property(field: &str) -> String {
    format!("{ROLLING}-{}", field.trim_start_matches("systole-"))
}
