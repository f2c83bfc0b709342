//! The agent's decisions. Nothing here reads a file, a clock or a server.

pub(super) mod acknowledgers;
pub(super) mod advice;
pub(super) mod backlog;
pub(super) mod checksums;
pub(super) mod confirmations;
pub(super) mod durability;
pub(super) mod gtid;
pub(super) mod prepared;
pub(super) mod relay;
pub(super) mod succession;
pub(super) mod support;
pub(super) mod suspects;
pub(super) mod tables;
