//! Finds what is wrong with a configuration although its schema accepts it.

pub mod advice;
pub mod data_loss;
pub mod mistakes;
