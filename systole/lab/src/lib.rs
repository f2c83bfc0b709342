//! A whole cluster on one machine, and drills against it.
//!
//! `lab` runs real daemons in nodes made of kernel namespaces, with links that can be cut and a power switch. `drill` injects a
//! fault into such a lab and measures the effect from outside. `bench` measures speed and resource usage. `demo` is a drill for
//! people to watch.
//! It must never touch the network, mounts or processes of the host itself: everything lives in namespaces of the lab and in its
//! directory, and ends with it. Where namespaces are denied, the demo uses addresses of loopback instead.

// Unlike those of the standard library, these do not panic when the reader of a pipe is gone.
#[macro_use(eprintln, println)]
extern crate anstream;

pub mod audit;
mod audited_service;
pub mod bench;
mod bmc;
mod boot;
mod cli;
mod client;
mod clock;
mod cluster;
mod daemon;
pub mod demo;
pub mod drill;
mod environment;
mod error;
mod events;
mod exec;
mod hetzner;
mod init;
mod interrupt;
mod isolate;
mod layout;
mod loopback;
mod network;
mod pace;
mod power;
mod program;
mod remote;
mod ssh;
mod stand_in;
mod statistics;
mod timeline;
mod up;
mod wait;
mod wire;

pub use cli::{definition, lab};
pub use error::LabError;
pub use exec::CommandOutput;
pub use layout::{Layout, Power, Spec};
pub use remote::Lab;
