//! Records kept while the cluster is read and decided on: actions, orderings, nodes to fence, and the reasons for each
//! score. Entries are created and looked up here; the later layers draw conclusions from them.

pub(crate) mod actions;
pub(crate) mod devices;
pub(crate) mod families;
pub(crate) mod fences;
pub(crate) mod ordering;
pub(crate) mod params;
pub(crate) mod reasons;
pub(crate) mod scores;
