//! `systole node task`: the process in which crmd performs a task on its node. The task comes on standard input, and the answer
//! goes to standard output. It has no rights but those of whoever starts it.

use crate::{inspection::survey, rolling::permit::Permit};
use client::{
    Failure, exit,
    output::{print, print_if_read},
    source::Source,
};
use dashboard::commands::Command;
use ocf_agents::{files, mirror::site::Site};
use proto::tasks::{Message as _, Task, task::Kind};
use std::{
    io::{self, Read as _},
    os::unix::process::CommandExt as _,
    process::Stdio,
};

pub(crate) fn run() -> Result<u8, Failure> {
    let kind = read()
        .map_err(|error| Failure::new(exit::DATA, format!("cannot read the task: {error}")))?;
    let source = &mut Source::from_environment()?;
    match kind {
        Kind::Inventory(asked) => print(&survey::answer(source, &asked.additions)?),
        Kind::Directories(asked) => {
            print(&serde_json::json!(Site::of(&asked.paths, &asked.device)).to_string())
        }
        // A version is known by the digest of its text, so no character may change.
        Kind::Files(task) => {
            _ = print_if_read(
                &files::perform(&task).map_err(|text| Failure::new(exit::ERROR, text))?,
            )
        }
        Kind::Trial(_) => return crate::trial::run(),
        Kind::Ready(_) => {}
        Kind::Begin(order) => Permit::grant(source, order)?,
        Kind::Resume(order) => Permit::renew(source, order)?,
        Kind::Cancel(order) => Permit::revoke(source, &order)?,
        Kind::Stop(_) => begin_to_stop()?,
    }
    Ok(exit::OK)
}

fn read() -> io::Result<Kind> {
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes)?;
    let task = Task::decode(bytes.as_slice())?;
    task.kind
        .ok_or_else(|| io::Error::other("it is of no known kind"))
}

/// The stop ends the daemon that waits for this answer, so it goes on in a process of its own.
fn begin_to_stop() -> Result<(), Failure> {
    let mut stop = Command::of(&["systole", "cluster", "stop"]).process();
    stop.stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let started = stop.process_group(0).spawn();
    started
        .map(drop)
        .map_err(|error| Failure::new(exit::ERROR, format!("cannot begin the stop: {error}")))
}
