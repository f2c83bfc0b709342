//! The agent's decisions. Nothing here reads a file, a clock or a server.

pub(super) mod advice;
pub(super) mod archive;
pub(super) mod commits;
pub(super) mod comparison;
pub(super) mod connection;
pub(super) mod content;
pub(super) mod copy;
pub(super) mod guarantee;
pub(super) mod overrides;
pub(super) mod replay;
pub(super) mod resumption;
pub(super) mod slots;
pub(super) mod synchronous;
