//! The replicated state, and the requests that change it.

pub(crate) mod dampening;
pub(crate) mod evaluate;
pub(crate) mod quarantine;
pub(crate) mod recent;
pub(crate) mod records;
pub(crate) mod requests;
pub mod state;
