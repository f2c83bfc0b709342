//! The resource agents that are written in Rust, and the observer that reports the copies of other people's agents.
//!
//! They run as `systole agent …`. An agent's script in `ocf/systole` has its metadata, and calls that for everything else.

// Unlike that of the standard library, this does not panic when the reader of a pipe is gone.
#[macro_use(eprintln)]
extern crate anstream;

mod announce;
mod call;
pub mod check;
mod clients;
mod cluster;
mod control_group;
pub mod files;
pub mod hang;
mod interfaces;
pub mod job;
mod learning;
mod listening;
pub mod mariadb;
pub mod mirror;
pub mod notify;
mod observe;
mod outlook;
pub mod postgresql;
pub mod probe;
mod programs;
pub mod reads;
pub mod redis;
pub mod replicated;
mod route;
mod scratch;
pub mod script;
mod selinux;
mod systemd;
mod watcher;

pub use systemd::guards;

use call::{Call, Failure};
use ocf_runner::OcfCode;
use std::{ffi::OsString, process::ExitCode};

/// The meta attribute of a clone whose stopped copies are to be left to their owner at their next probe. Its value is the time of that order.
pub const REMOVAL: &str = "systole-removal";

/// The program.
pub fn main(args: Vec<OsString>) -> ExitCode {
    if let [verb, group, program, arguments @ ..] = args.as_slice()
        && verb == "enter"
    {
        let failure = control_group::enter(group.as_ref(), program.as_ref(), arguments);
        return call::conclude(Err(failure)).into();
    }
    let words: Vec<&str> = args.iter().filter_map(|word| word.to_str()).collect();
    let call = Call::from_environment();
    let result = match words.as_slice() {
        ["check", action] => check::run(action, &call),
        ["files", action] => files::run(action, &call),
        ["learn", moment, folder] => learning::of_control_group(&call, moment, folder)
            .map(|()| OcfCode::Success)
            .map_err(Failure::from),
        ["mirror", action] => mirror::run(action, &call),
        ["job", action] => job::run(action, &call),
        ["notify", action] => notify::run(action, &call),
        ["announce", count, pause_ms, places @ ..] => announce::run(count, pause_ms, places)
            .map(|()| OcfCode::Success)
            .map_err(Failure::from),
        ["clients", words @ ..] => clients::run(words, &call)
            .map(|()| OcfCode::Success)
            .map_err(Failure::from),
        ["route", words @ ..] => route::run(words, &call)
            .map(|()| OcfCode::Success)
            .map_err(Failure::from),
        ["redis", action] => replicated::run::<redis::Instance>(action, &call),
        ["postgresql", action] => replicated::run::<postgresql::Instance>(action, &call),
        ["mariadb", action] => replicated::run::<mariadb::Instance>(action, &call),
        ["systemd", words @ ..] => systemd::run(words, &call),
        ["observe", kind] => observe::report(kind, &call),
        ["forget", _] => observe::forget(&call),
        _ => Err(Failure::new(
            OcfCode::ErrUnimplemented,
            "only the cluster and its agents call this; to run an agent, use ocf-runner",
        )),
    };
    call::conclude(result).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_record_of_an_agent_counts_as_secret_for_the_name_of_its_resource() {
        let endings = [
            replicated::RECORD,
            redis::LAST_PRIMARY,
            replicated::READABLE,
            check::FAILED,
            cib::notes::OF_FILES,
            cib::notes::OF_JOB,
            cib::routes::RECORD,
            cib::routes::SHORTAGE,
        ];
        let names = endings.map(|it| format!("valkey{it}"));
        for name in names.iter().chain([&protocol::copies::attribute("valkey")]) {
            assert!(!cib::secrets::must_hide(name, "alpha"), "{name}");
        }
    }
}
