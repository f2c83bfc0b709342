//! `systole service`: adds, changes, controls and removes services. A service is a few ordinary resources and constraints;
//! every other tool can show and change them.

mod add;
mod agents;
pub(crate) mod assembly;
mod check;
mod connections;
mod control;
mod convert;
mod copies;
mod data;
mod files;
mod first_node;
mod in_place;
mod list;
mod locks;
mod mirrors;
mod outline;
mod outlook;
mod password;
mod postgresql;
mod promote;
mod relations;
mod remove;
mod repetition;
mod routes;
mod server_settings;
mod set;
mod settings;
mod sharing;
mod subject;
mod template;
mod wish;

use crate::report;
use clap::{Parser, Subcommand};
use std::{ffi::OsString, process::ExitCode};

const NAME: &str = "systole service";

/// Add, change, list, move, start, stop and remove services, without XML.
#[derive(Debug, Parser)]
#[command(name = NAME, version)]
pub struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    /// Print JSON, for programs. Nothing is asked.
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Make a service from a template or from any agents, check it on every node, and start it.
    Add(Box<add::Add>),
    /// Change the parameters of a service, its options, or its relations to other services.
    ///
    /// For example: systole service set shop port=8080 --after db
    Set(Box<set::Set>),
    /// Show the services and other resources, and where they run. The exit code is 1 if one that 'add' has made does not run.
    List,
    /// Move a service to another node. Refused if it would not run there.
    Move(control::Move),
    /// Start a service that was stopped, and wait until it runs.
    Start(control::Switch),
    /// Stop a service and what depends on it, until it is started again.
    Stop(control::Switch),
    /// Stop a service and what depends on it, and start all of it again. PostgreSQL's servers are restarted in place instead.
    Restart(control::Restart),
    /// Forget the failures of a service, so that the cluster tries again. The exit code is 1 if it fails again.
    Cleanup(control::Cleanup),
    /// Stop a service and remove everything that the cluster knows about it. Its data is kept.
    Remove(remove::Remove),
    /// List the versions of the files that are copied with a service, go back to one, or settle an edit on another node.
    Files(files::Files),
    /// Let a database or a mirror without a primary go on with the data of one node, and lose the commits that it lacks.
    Promote(promote::Promote),
    /// Change a PostgreSQL service from the agent ocf:heartbeat:pgsql to ocf:systole:postgresql. It is restarted.
    Convert(convert::Convert),
}

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let arguments: Arguments = match client::arguments(NAME, args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    report::run(NAME, arguments.json, |report| match arguments.verb {
        Verb::Add(add) => add.run(report),
        Verb::Set(set) => set.run(report),
        Verb::List => list::run(report),
        Verb::Move(it) => it.run(report),
        Verb::Start(switch) => switch.run(true, report),
        Verb::Stop(switch) => switch.run(false, report),
        Verb::Restart(restart) => restart.run(report),
        Verb::Cleanup(cleanup) => cleanup.run(report),
        Verb::Remove(remove) => remove.run(report),
        Verb::Files(files) => files.run(report),
        Verb::Promote(promote) => promote.run(report),
        Verb::Convert(convert) => convert.run(report),
    })
}
