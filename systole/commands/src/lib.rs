//! Systole's own commands, and `ocf-runner`. Each public module is one of them; the others are shared by several.
//!
//! It must never import `tools`: what both need belongs in `client` or `diagnosis`.

// Unlike those of the standard library, these do not panic when the reader of a pipe is gone.
#[macro_use(eprint, eprintln, print, println)]
extern crate anstream;

mod access;
pub mod availability;
pub mod cluster;
pub mod compare;
pub mod config;
mod configuration;
pub mod drill;
mod failures;
pub mod fence;
mod first_start;
mod forecast;
mod guards;
mod inspection;
mod instances;
mod interruption;
mod junit;
mod last_copy;
mod merge;
pub mod migrate;
mod migration_bans;
mod mirrors;
pub mod node;
pub mod ocf;
mod order;
mod parts;
mod pgsql;
mod ports;
mod private_file;
mod progress;
mod quorum;
mod removal;
mod report;
mod rolling;
mod routes;
mod safeguards;
mod scope;
pub mod selinux;
pub mod service;
mod slow_stops;
mod stash;
mod table;
mod task_process;
mod tasks;
mod trial;
pub mod upgrade;
mod validation;
pub mod version;
pub mod watch;
pub mod web;
