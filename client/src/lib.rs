//! What every program that people type needs: the clients of both daemons, access to the configuration, command lines, exit codes,
//! and text and XML output.
//!
//! It must never judge the state of a cluster, nor know a single command.

// Unlike those of the standard library, these do not panic when the reader of a pipe is gone.
#[macro_use(eprintln, print, println)]
extern crate anstream;

pub mod agents;
pub mod ask;
pub mod attributes;
pub mod codes;
pub mod compatible;
pub mod daemon;
pub mod exit;
mod failure;
pub mod fencing;
mod memory;
pub mod names;
pub mod nodes;
pub mod options;
pub mod output;
pub mod report_file;
pub mod resources;
pub mod source;
pub mod terminal;
pub mod time;
mod tool;
pub mod unit;
pub mod values;

pub use failure::Failure;
pub use tool::{CommonArguments, Tool, arguments, command_line, main, parse, report_parsing};
