//! The agent `ocf:systole:files`, which has a service's configuration and certificates follow it from node to node.
//!
//! It runs beside the service. Its monitor makes a new version of every change there, records that version in the cluster, and has the other
//! members fetch it. Its start fetches the newest version. The files travel only in tasks between the nodes, and no operation fails
//! because of them. [`merge`] decides what is written, [`tree`] reads and writes, and [`copy`] is one node's part.

mod copy;
mod merge;
mod store;
mod tree;
mod words;

pub use {
    copy::{Order, perform},
    store::{Stamp, Summary},
};
pub(crate) use {store::hex, tree::read_plain};

use crate::{
    call::{Call, Failure},
    replicated::log,
};
use copy::Copy;
use ocf_runner::OcfCode;
use std::{
    fs,
    path::{Component, Path},
    sync::mpsc,
    thread,
    time::Instant,
};

/// The name of the agent.
pub const AGENT: &str = "ocf:systole:files";
/// The parameter with the paths.
pub const PATHS: &str = "paths";
/// The parameter with the command that changed files must pass.
pub const TEST: &str = "test";
/// How the name of the private node attribute begins that has a node's problem with its files. The id of the resource follows.
pub const PROBLEM: &str = "systole-files-";

/// What must never be the same on all nodes, or is no file.
const OF_HOST: &str = "/boot /dev /proc /run /sys /etc/fstab /etc/group /etc/gshadow /etc/hostname /etc/machine-id /etc/passwd /etc/shadow \
                       /etc/systole /usr/bin /usr/lib /usr/sbin /var/lib/dpkg /var/lib/systole /var/lib/systole-mirrors /var/log";

/// Returns the paths in the value of the parameter.
pub fn paths(value: &str) -> impl Iterator<Item = &str> {
    value.split(':').filter(|it| !it.is_empty())
}

/// Checks that a path may be copied or mirrored, and returns it without surplus slashes.
///
/// # Errors
/// It is not absolute, or has a part of the host itself.
pub fn movable(text: &str) -> Result<String, String> {
    let path = std::path::PathBuf::from_iter(Path::new(text).components());
    let is_plain = path.components().all(|it| it != Component::ParentDir)
        && !text.contains(|c: char| c == ':' || c.is_control());
    if !path.is_absolute() || !is_plain {
        return Err(format!(
            "expected a path that begins with '/' and has no '..' or ':', not '{}'",
            text.escape_debug()
        ));
    }
    match OF_HOST
        .split_whitespace()
        .find(|it| path.starts_with(it) || Path::new(it).starts_with(&path))
    {
        Some(own) => Err(format!(
            "{text} cannot follow a service, because every node needs its own {own}"
        )),
        None => Ok(path.display().to_string()),
    }
}

/// Carries out one action.
pub(crate) fn run(action: &str, call: &Call) -> Result<OcfCode, Failure> {
    let marker = call.scratch_dir.join(format!("files-{}.runs", call.id));
    let is_started = marker.exists();
    match action {
        "monitor" if !is_started => return Ok(OcfCode::NotRunning),
        "stop" if !is_started => {}
        "start" => {
            work_briefly(call, Copy::take_over);
            log(fs::create_dir_all(&call.scratch_dir).map_err(|error| error.to_string()));
            crate::scratch::write(&marker, &())?;
        }
        "monitor" => work_briefly(call, Copy::serve),
        "stop" => {
            // The last change may be only a moment old.
            work_briefly(call, Copy::serve);
            fs::remove_file(&marker)
                .map_err(|error| format!("cannot delete {}: {error}", marker.display()))?;
        }
        "reload-agent" => {}
        "validate-all" => {
            _ = copy::roots(call.parameter(PATHS))
                .map_err(|text| Failure::new(OcfCode::ErrConfigured, text))?
        }
        _ => {
            return Err(Failure::new(
                OcfCode::ErrUnimplemented,
                format!("there is no action '{action}'"),
            ));
        }
    }
    Ok(OcfCode::Success)
}

/// Gives the work up after a third of the operation's time. A disk or a node that hangs must neither fail a stop nor hold up the service.
fn work_briefly(call: &Call, work: fn(Copy) -> Result<(), String>) {
    let ((sender, receiver), own) = (mpsc::channel(), call.clone());
    let started =
        thread::Builder::new().spawn(move || sender.send(Copy::open(own).and_then(work)).is_ok());
    let limit = call
        .after_percent(33)
        .saturating_duration_since(Instant::now());
    let result = started.ok().and_then(|_| receiver.recv_timeout(limit).ok());
    log(result.unwrap_or_else(|| Err("the work on the files has not ended in time".to_owned())));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_a_host_and_the_folders_around_them_stay_where_they_are() {
        assert_eq!(movable("/etc//nginx/").unwrap(), "/etc/nginx");
        for path in [
            "/",
            "/etc",
            "/var/lib",
            "/etc/systole/node.key",
            "/srv/../etc",
            "nginx",
            "/srv/a:b",
        ] {
            assert!(movable(path).is_err(), "{path}");
        }
    }
}
