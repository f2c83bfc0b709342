//! Reads the plan of a rolling maintenance from the configuration.
//!
//! The plan is a set of cluster properties. If 794a4bc2 has a part in it, it is a stopped resource instead.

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

    /// Whether it has the form that 794a4bc2 reads.
    pub fn is_resource(self) -> bool {
        self.0.name() == "primitive"
    }

    /// Returns a field that says what is to be done; empty if it is missing.
    pub fn setting(self, name: &str) -> &'d str {
        self.field("instance_attributes", name)
    }

    /// Returns a field that says how far the work has come; empty if it is missing.
    pub fn progress(self, name: &str) -> &'d str {
        self.field("meta_attributes", name)
    }

    /// Why nothing goes on. A step that is overdue counts even if no node is left to say so.
    pub(crate) fn halt(self, now_s: i64) -> Option<&'d str> {
        let [since_s, limit_s] =
            [self.progress(SINCE), self.setting(LIMIT)].map(|text| text.parse().unwrap_or(0));
        match self.progress(HALT) {
            "" => (now_s.saturating_sub(since_s) > limit_s).then_some("a step has taken too long"),
            why => Some(why),
        }
    }

    fn field(self, set_of_resource: &str, name: &str) -> &'d str {
        let (set, name) = match self.is_resource() {
            true => (self.0.child(set_of_resource), name.to_owned()),
            false => (Some(self.0), property(name)),
        };
        let mut pairs = set.into_iter().flat_map(Element::children);
        let pair = pairs.find(|pair| pair.attr("name") == Some(&name));
        pair.and_then(|pair| pair.attr("value")).unwrap_or_default()
    }
}

/// Returns the name of the cluster property that holds a field.
pub fn property(field: &str) -> String {
    format!("{ROLLING}-{}", field.trim_start_matches("systole-"))
}
