//! The decision logic of the node daemon: membership, coordination, executing transitions, running agents.
//!
//! A [`Node`] is a state machine without clock, randomness or I/O. Its shell feeds it [`input::Input`]s, each with the
//! time it happened, executes the resulting [`command::Command`]s in order, and wakes it at [`Node::poll_timeout`]. The
//! same core runs in the daemon (`crmd`) and in the simulator (`sim`).
//!
//! The core sees the Raft log only through `Propose`, `Applied`, `Leader` and `LeaderReady`; the shell runs Raft
//! itself.
//!
//! Five layers, each depending only on those below it: `interface` (data types and messages), `stored` (old data), `member` (what every node
//! does), `lead` (what only the coordinator does) and `node` (routes every input to the parts that handle it).

pub mod broken;
mod interface;
mod invariant;
mod lead;
mod member;
mod node;
mod stored;

use interface::attributes;
pub use interface::{
    agents, command, entry, generation, host, input, journal, message, successor::Successor,
    tolerance,
};
pub use member::{
    Identity,
    fencing::pauses,
    log::state,
    reports::{alerts, metrics},
};
pub use node::Node;

// Short paths: every module is reached as `crate::NAME`, whichever layer it is in.
use member::{
    cycle::{executor, transition},
    log::{evaluate, recent},
    peers::membership,
    status,
    status::{document, history},
};
