//! The replicated state, and how the entries of the log change it.

pub(crate) mod evaluate;
pub(crate) mod recent;
pub(crate) mod records;
pub mod state;
