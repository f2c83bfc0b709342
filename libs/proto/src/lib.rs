//! The `.proto` files and the types generated from them.
//!
//! Only the daemons and tools use this crate; the pure core crates never see the wire format.
//! Data that belongs to a core (its messages and requests) travels as JSON of that core's own types,
//! so that a field can be added without breaking an older member.
//!
//! The types in `generated/` are committed, because the crates that generate them take a tenth of the time that it takes to build
//! this program. A test compares them with the `.proto` files; `UPDATE_EXPECT=1 cargo test -p proto` writes them anew.
#![allow(missing_docs, unreachable_pub, clippy::all)]

/// Between the daemons of two nodes (mutual TLS).
pub mod peer {
    include!("generated/systole.peer.v1.rs");
}

/// Between a tool and the daemon of its own node (Unix socket with peer credentials).
pub mod local {
    include!("generated/systole.local.v1.rs");
}

/// From tools, crmd and other fencing daemons to a fencing daemon.
pub mod fencing {
    include!("generated/systole.fencing.v1.rs");
}

/// From a node that wants to join the cluster (TLS with a pinned server, authorised by a token).
pub mod join {
    include!("generated/systole.join.v1.rs");
}

/// Work on nodes: from a tool to the daemon of its own node, and from there to the others.
pub mod tasks {
    pub use prost::Message;

    include!("generated/systole.tasks.v1.rs");
}

/// Calls to crmd and to a fencing daemon that can be added without a change here.
pub mod calls {
    include!("generated/systole.calls.v1.rs");
}

/// Version of the wire protocol. Members with different versions refuse each other.
pub const PROTOCOL_VERSION: u32 = 1;

/// Feature level of this program (see `Hello.feature_level`). The cluster uses the highest level that
/// every member supports.
pub const FEATURE_LEVEL: u32 = 8;
