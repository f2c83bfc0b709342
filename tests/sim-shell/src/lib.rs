//! Simulates whole clusters with the daemons' real shells in one process: real openraft, redb, TLS and gRPC on turmoil's network
//! and clock, with disks that can lose or tear unsynced writes. A seed determines the whole run. Agents, power switches and users
//! are simulated. The guarantees are checked during the run and at its end.
//!
//! Not simulated: the supervisor, the command-line tools, and files other than the Raft log (`cib.xml`, journal, identities).
//! These are in a real directory that survives every fault, except that a reboot empties the run directory.

mod damage;
pub mod determinism;
pub mod disk;
mod faults;
pub mod harness;
mod machine;
pub mod network;
mod node;
mod registers;
pub mod switches;
pub mod trace;
pub mod unix_sockets;
mod users;
pub mod world;
