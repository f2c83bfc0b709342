//! Reads the processes ([`proc`]), the mounts ([`mounts`]) and the sockets ([`sockets`]) of this host, and replaces files in one step ([`mod@file`]).
//!
//! Nothing here starts a program, sends a signal or decides anything. Every call blocks, and needs no runtime.

pub mod file;
pub mod mounts;
pub mod proc;
pub mod sockets;
