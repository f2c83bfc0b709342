//! The agent's decisions. Nothing here reads a file, a clock or a server.

pub(super) mod advice;
pub(super) mod connection;
pub(super) mod copy;
pub(super) mod record;
pub(super) mod replay;
pub(super) mod synchronous;
