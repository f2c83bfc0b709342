//! Finds what is wrong with a configuration although its schema accepts it.

pub mod advice;
pub mod data_loss;
mod lapsed_waiver;
pub mod mistakes;
pub(crate) mod retries;
mod wrappers;

pub use scheduler::TEMPLATE;
