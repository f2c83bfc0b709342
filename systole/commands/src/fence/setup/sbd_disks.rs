//! Checks the disks of an SBD device, and finds those that have to be initialised.
//!
//! Must never offer a disk for that unless it is blank, unused, and new to the cluster.

use client::{Failure, exit};
use rustix::fs::{Mode, OFlags};
use sbd::{
    disk::{self, Content, Header},
    settings::MAX_DISKS,
};
use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::{FileTypeExt as _, MetadataExt as _},
    time::Duration,
};

/// The time-outs of new disks. With sbd's own defaults, a pause of the storage of some seconds would reset every node.
const WATCHDOG_S: u64 = 15;
const MESSAGE_WAIT_S: u64 = 2 * WATCHDOG_S;

/// Disks that sbd can use.
#[derive(Debug, Default)]
pub(super) struct Disks {
    pub(super) blank: Vec<String>,
    headers: Vec<Header>,
}

impl Disks {
    /// Reads the disks. Those in `known` are in the configuration already.
    ///
    /// # Errors
    /// One of them cannot be used.
    pub(super) fn inspect(
        paths: &[String],
        known: &[String],
        limit: Duration,
    ) -> Result<Self, Failure> {
        check_paths(paths)?;
        let mut disks = Self::default();
        for path in paths {
            let answer = disk::read(path).recv_timeout(limit);
            let answer = answer
                .map_err(|_| Failure::new(exit::TIMEOUT, format!("{path} does not answer")))?;
            let content = answer
                .map_err(|error| Failure::new(exit::IO, format!("cannot read {path}: {error}")))?;
            disks.add(path, content, known.contains(path))?;
        }
        for path in &disks.blank {
            // The kernel refuses this while the disk is mounted, or is part of a RAID or a mapped device.
            rustix::fs::open(path, OFlags::EXCL | OFlags::CLOEXEC, Mode::empty())
                .map_err(|error| refused(path, &format!("is in use ({error})")))?;
        }
        Ok(disks)
    }

    /// The time-outs for `sbd create`. All disks of a device need the same.
    pub(super) fn timeout_options(&self) -> Vec<String> {
        let new = || vec![format!("-1{WATCHDOG_S}"), format!("-4{MESSAGE_WAIT_S}")];
        self.headers.first().map_or_else(new, timeout_options)
    }

    pub(super) fn message_wait_s(&self) -> u64 {
        let first = self.headers.first();
        first.map_or(MESSAGE_WAIT_S, |header| header.obeyed_within_ms() / 1_000)
    }

    /// Whether sbd has ever run on this node with these disks.
    pub(super) fn have_slot_of(&self, node: &str) -> bool {
        self.blank.is_empty()
            && self
                .headers
                .iter()
                .all(|header| header.slot_of(node).is_some())
    }

    fn add(&mut self, path: &str, content: Content, is_known: bool) -> Result<(), Failure> {
        match content {
            Content::Sbd(header)
                if self.headers.is_empty()
                    || timeout_options(&header) == self.timeout_options() =>
            {
                self.headers.push(header);
            }
            Content::Sbd(_) => {
                return Err(refused(
                    path,
                    "has other time-outs than the first disk (see 'sbd -d DISK dump')",
                ));
            }
            Content::Blank if !is_known => self.blank.push(path.to_owned()),
            Content::Blank => {
                return Err(refused(
                    path,
                    "is blank here although the cluster uses it, so the path may name another disk on each node: use a path in /dev/disk/by-id, or 'sbd create' if the disk was replaced",
                ));
            }
            _ => {
                return Err(refused(
                    path,
                    "holds other data: choose an empty disk or partition",
                ));
            }
        }
        Ok(())
    }
}

fn timeout_options(header: &Header) -> Vec<String> {
    let times_s = [
        header.watchdog_s,
        header.allocate_s,
        header.loop_s,
        header.message_wait_s,
    ];
    (1..)
        .zip(times_s)
        .map(|(option, time_s)| format!("-{option}{time_s}"))
        .collect()
}

fn check_paths(paths: &[String]) -> Result<(), Failure> {
    if !(1..=MAX_DISKS).contains(&paths.len()) {
        return Err(Failure::usage(
            "SBD needs one to three shared disks, such as: systole fence setup sbd -o devices=/dev/disk/by-id/A,/dev/disk/by-id/B",
        ));
    }
    let mut seen = BTreeMap::new();
    for path in paths {
        // The agents put the path into a command line as it is.
        if !path.starts_with('/')
            || path.contains(|c: char| c.is_whitespace() || "\"'\\$`".contains(c))
        {
            return Err(Failure::usage(format!(
                "'{path}' must be an absolute path without spaces, quotes, '\\' or '$'"
            )));
        }
        let file = fs::metadata(path)
            .map_err(|error| Failure::new(exit::NO_INPUT, format!("{path}: {error}")))?;
        if !file.file_type().is_block_device() {
            return Err(Failure::usage(format!("{path} is not a block device")));
        }
        if let Some(other) = seen.insert(file.rdev(), path) {
            return Err(Failure::usage(format!(
                "{other} and {path} are the same disk"
            )));
        }
    }
    Ok(())
}

fn refused(path: &str, reason: &str) -> Failure {
    Failure::new(
        exit::UNSAFE,
        format!("{path} {reason}; nothing was changed"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_blank_disk_that_is_new_is_initialised() {
        let mut disks = Disks::default();
        let mut said = |content, is_known| disks.add("/a", content, is_known).unwrap_err().text;
        assert!(said(Content::Other, false).contains("holds other data"));
        assert!(said(Content::Blank, true).contains("another disk on each node"));
        disks.add("/b", Content::Blank, false).unwrap();
        assert_eq!(disks.blank, ["/b"]);
    }

    #[test]
    fn a_wrong_list_is_refused_with_its_cause() {
        for (list, cause) in [
            ("", "one to three"),
            ("/a,/b,/c,/d", "one to three"),
            ("sdb", "absolute path"),
            ("/dev/a /dev/b", "without spaces"),
            ("/dev/null", "not a block device"),
        ] {
            let said = check_paths(&sbd::settings::disks_of_device(list))
                .unwrap_err()
                .text;
            assert!(said.contains(cause), "{list}: {said}");
        }
    }
}
