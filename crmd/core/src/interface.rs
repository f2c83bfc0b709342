//! The data that passes between a core and its shell, and between the cores of two members: inputs, commands, log entries and messages.

pub mod agents;
pub(crate) mod attributes;
pub mod command;
pub mod entry;
pub mod generation;
pub mod host;
pub mod input;
pub mod journal;
pub mod message;
pub(crate) mod successor;
pub mod tolerance;
