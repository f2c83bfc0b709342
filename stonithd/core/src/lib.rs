//! The decisions of the fencing daemon: devices, topology levels, delays, retries, history.
//!
//! A [`Fencer`] is a state machine without clock, randomness or I/O. Its shell passes it each [`Input`] with the current
//! time, carries out the resulting [`Command`]s, and wakes it at [`Fencer::poll_timeout`]. It must never report success
//! that no device has confirmed: off, verify, on, or the success of a delegated agent (safety.md, rules 23, 24 and 39).

mod abilities;
pub mod broken;
mod command;
mod credentials;
mod device;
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
pub use command::{Call, Command, Order, Severity};
pub use credentials::is_credential;
pub use device::{
    Device, HostCheck, OUT_REASON, OUT_UNTIL, OutOfService, Verb, hypervisor, is_heartbeats,
};
pub use fencer::{DeviceChecks, Fencer, FencingPath, PowerSource};
pub use history::{Entry as HistoryEntry, State as HistoryState};
pub use input::{
    AskId, CallResult, ClientId, Grade, Input, Job, Now, Offer, Power, RelayId, Reply, Request,
    RunId,
};
pub use registrations::Registration;
pub use registry::{Problem, Registry};
pub use settings::Settings;
pub use text::host_list;
pub use topology::Topology;
