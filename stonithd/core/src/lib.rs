//! The decisions of the fencing daemon: devices, topology levels, delays, retries, history.
//!
//! A [`Fencer`] is a state machine without clock, randomness or I/O. Its shell passes it each [`Input`] with the current
//! time, carries out the resulting [`v2::Command`]s, and wakes it at [`Fencer::poll_timeout`]. It must never report success
//! that no device has confirmed: off, verify, on, or the success of a delegated agent (safety.md, rules 23, 24 and 39).

mod abilities;
pub mod broken;
mod command;
mod compat;
mod credentials;
mod device;
mod failed_power_on;
mod fencer;
mod history;
mod input;
mod operation;
mod registrations;
mod registry;
mod settings;
mod text;
mod topology;

pub use abilities::Abilities;
pub use command::{Call, Order, Severity};
pub use compat::Command;
pub use credentials::is_credential;
pub use device::{
    Device, HostCheck, OUT_REASON, OUT_UNTIL, OutOfService, Verb, hypervisor, is_heartbeats,
};
pub use failed_power_on::FailedPowerOn;
pub use fencer::{DeviceChecks, Fencer, FencingPath, PowerSource};
pub use history::{Entry as HistoryEntry, State as HistoryState};
pub use input::{
    AskId, CallResult, ClientId, Grade, Input, Now, Offer, Power, RelayId, Reply, Request, RunId,
};
pub use registrations::Registration;
pub use registry::{Problem, Registry};
pub use settings::Settings;
pub use text::host_list;
pub use topology::Topology;

/// The successors of released types. They can grow.
pub mod v2 {
    pub use crate::{command::Command, input::Job};
}
