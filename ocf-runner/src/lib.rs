//! Runs OCF, systemd and LSB resource agents: environment, exit codes, metadata.
//!
//! [`Runner::run`] runs one operation of one agent and reports the result in the usual OCF terms. It decides nothing:
//! the executor chooses what to run and when, and what the result means for a resource. Nothing that an agent does or
//! prints makes it panic or fail.

mod action;
mod codes;
pub mod conformance;
mod environment;
pub mod implied;
pub mod leftovers;
mod locate;
mod lsb;
pub mod metadata;
mod pid_file;
mod programs;
mod reason;
mod runner;
mod shipped;
pub mod systemd;

pub use action::{Action, Outcome, Status};
pub use codes::{OcfCode, effective_code};
pub use environment::keep_files_private;
pub use locate::{Agent, LocateError};
pub use pid_file::PidFile;
pub use programs::{DRBD_DEVICES, KnownProgram, OBSTACLES, RESTARTED, Server, UNSAFE_SETTINGS};
pub use runner::{Config, MetadataError, Runner};
pub use shipped::{SHIPPED, STAND_INS};
pub use systemd::hang_marker_path;
