//! Says what state a cluster is in, why, how it came about, and what would happen if something changed. `systole status`,
//! `explain` and `history` print that; other programs build on the same answers.
//!
//! It must never change a cluster.

pub mod addresses;
pub mod checks;
pub mod connections;
pub mod copies;
pub mod drill;
pub mod explain;
pub mod fence_agents;
pub mod history;
pub mod lock_users;
pub mod moves;
pub mod moving_files;
mod next_start;
mod no_primary;
pub mod operation_input;
pub mod passwords;
mod readers;
mod redis;
mod reports;
mod restarts;
pub mod rolling;
pub mod routes;
mod settled_state;
pub mod status;
mod successors;
pub mod trials;
pub mod unsafe_settings;
pub mod verification;
pub mod view;
pub mod waiting;
pub mod waiver;
pub mod what_if;
