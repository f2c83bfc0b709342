//! The data types of the core: inputs, commands, log entries, messages between nodes, and requests from local callers.

pub mod agents;
pub(crate) mod attributes;
pub(crate) mod cause;
pub mod command;
pub mod confirmation;
pub mod copies;
pub mod disclosure;
pub mod electorate;
pub mod entry;
pub mod generation;
pub mod host;
pub mod ids;
pub mod input;
pub mod journal;
pub mod level;
pub mod message;
pub mod pause;
pub mod record;
pub mod request;
pub mod settings;
pub mod sides;
pub mod software;
pub(crate) mod successor;
pub mod tolerance;
pub mod unsupported;
pub mod view;
