//! What earlier releases know: their types, and the forms in which they carry what has a variant of its own in [`crate::v2`].
//!
//! Nothing outside this module recognises those forms. [`crate::Node`] reads them when an input arrives, and writes them when a
//! command leaves.

pub(crate) mod briefing;
mod conversions;
pub(crate) mod forms;
pub(crate) mod orders;
pub(crate) mod released;
pub(crate) mod reports;
