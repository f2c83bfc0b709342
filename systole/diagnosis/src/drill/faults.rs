//! The faults that have one name in a lab and another on a running cluster. Both kinds of drill accept both names. Each writes
//! its own into reports and the history, where the name connects a drill with earlier ones.

/// The names of a fault.
#[derive(Clone, Copy, Debug)]
pub struct Names {
    /// The name in the reports of a lab.
    pub lab: &'static str,
    /// The name in the reports and the history of a running cluster.
    pub live: &'static str,
}

/// An administrator moves a resource.
pub const PLANNED_MOVE: Names = names("planned-move", "move");
/// A resource fails. A lab kills its service, and a running cluster is only told of a failure.
pub const RESOURCE_CRASH: Names = names("resource-crash", "fail");
/// One of several links fails.
pub const LINK_LOSS: Names = names("link-loss", "cut-link");
/// A node is cut off from the others but keeps running.
pub const PARTITION: Names = names("partition", "isolate");

const fn names(lab: &'static str, live: &'static str) -> Names {
    Names { lab, live }
}
