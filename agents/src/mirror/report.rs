//! Says in which state a copy of a mirror is, and what a person has to do about it. It is pure.

use super::{
    drbd::{Disk, Link, Seen},
    first_copy::Outcome,
    rules,
    settings::{SIZE, Settings},
};
use protocol::copies::{Advice, Report, Space, State};
use protocol::wire;
use replication::Record;
use rustix::fs::{StatVfs, StatVfsMountFlags};
use serde_json::json;

/// From this share on, a full volume is a problem.
const FULL_PERCENT: u8 = 90;
/// Two copies that have just started need a few monitors to learn each other's keys.
const APART_MS: u64 = 30_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct FileSystem {
    /// Of its blocks or of its inodes, whichever is more.
    used_percent: u8,
    is_read_only: bool,
}

pub(super) struct Situation<'s> {
    pub(super) settings: &'s Settings,
    /// The ids of the primitive and of its clone.
    pub(super) id: &'s str,
    pub(super) clone: &'s str,
    /// This node and the other.
    pub(super) nodes: [&'s str; 2],
    pub(super) is_other_a_member: bool,
    pub(super) record: Option<&'s Record>,
    pub(super) seen: &'s Seen,
    pub(super) first_pass: Outcome,
    /// This node has the first copy, and no service is tied to the mirror.
    pub(super) is_unused: bool,
    /// Some copy has a promotion score.
    pub(super) has_candidate: bool,
    /// What the other node reports.
    pub(super) peer: Option<&'s Report>,
    /// For how long both copies have been running without a connection.
    pub(super) apart_ms: u64,
    pub(super) volume_bytes: u64,
    /// The step of the record that this node has noted.
    pub(super) timeline: Option<u32>,
    pub(super) former_volumes: Vec<&'s str>,
    /// It is present on the primary.
    pub(super) file_system: Option<FileSystem>,
    /// What has gone wrong in this monitor.
    pub(super) error: Option<String>,
}

/// Returns whether a report is of a mirror's copy that has a whole file system, however old.
#[must_use]
pub fn has_data(report: &Report) -> bool {
    report.for_agents["has_data"] == true
}

pub(super) fn volume_bytes(report: &Report) -> u64 {
    report.for_agents["volume_bytes"]
        .as_u64()
        .unwrap_or_default()
}

pub(super) fn timeline(report: &Report) -> Option<u32> {
    report.for_agents["timeline"].as_u64()?.try_into().ok()
}

fn percent(part: u64, whole: u64) -> u8 {
    u8::try_from(u128::from(part) * 100 / u128::from(whole.max(1))).unwrap_or(100)
}

impl FileSystem {
    pub(super) fn of(state: &StatVfs) -> Self {
        let used = |free: u64, all: u64| percent(all.saturating_sub(free), all);
        Self {
            used_percent: used(state.f_bavail, state.f_blocks)
                .max(used(state.f_ffree, state.f_files)),
            is_read_only: state.f_flag.contains(StatVfsMountFlags::RDONLY),
        }
    }
}

impl Situation<'_> {
    pub(super) fn report(&self) -> Report {
        let (seen, state, directory) = (self.seen, self.state(), &self.settings.directory);
        let is_copying = state == State::Copying && !seen.is_primary && seen.peer_disk.has_data();
        let note = self.former_volumes.first().map(|volume| {
            Advice::new(
                format!(
                    "{} keeps an earlier copy of {directory} in {volume}",
                    self.nodes[0]
                ),
                format!(
                    "to look at it: mount -o ro {volume} /mnt; delete it when you no longer need it"
                ),
            )
        });
        Report {
            percent: is_copying.then(|| {
                percent(
                    seen.bytes.saturating_sub(seen.out_of_sync_bytes),
                    seen.bytes,
                )
            }),
            space: self.file_system.map(|it| Space {
                bytes: seen.bytes,
                used_percent: it.used_percent,
            }),
            problem: self.problem(state),
            note,
            for_agents: json!({"has_data": seen.disk.has_data() && !self.record.is_some_and(rules::is_first), "timeline": self.timeline, "volume_bytes": self.volume_bytes}),
            ..Report::of(state)
        }
    }

    fn state(&self) -> State {
        let (seen, me) = (self.seen, self.nodes[0]);
        let has_primary = self.peer.is_some_and(|it| it.state == State::Primary);
        // The last pass stops the service, and would be slow beside DRBD's own first copy.
        let is_filling = self
            .record
            .is_some_and(|it| rules::is_first(it) && it.chooses(me))
            && (!matches!(self.first_pass, Outcome::Done { .. })
                || seen.peer_disk == Disk::Inconsistent);
        match (seen.link, seen.disk) {
            _ if self.file_system.is_some() => State::Primary,
            _ if is_filling => State::Copying,
            (Link::Connected, Disk::Inconsistent) if seen.peer_disk.has_data() => State::Copying,
            _ if !has_primary => State::Waiting,
            (Link::Connected, Disk::UpToDate) if self.record.is_some_and(|it| it.holds(me)) => {
                State::Synchronous
            }
            (_, Disk::Absent) => State::Disconnected,
            (Link::Connected, _) => State::CatchingUp,
            (Link::Connecting | Link::StandAlone, _) => State::Disconnected,
        }
    }

    fn problem(&self, state: State) -> Option<Advice> {
        let Self {
            clone,
            nodes: [me, other],
            ..
        } = self;
        let directory = &self.settings.directory;
        let retry = format!("correct that, and then run: systole service cleanup {clone}");
        if let (Outcome::Failed(why), true) =
            (&self.first_pass, self.record.is_some_and(rules::is_first))
        {
            return Some(Advice::new(
                format!("{directory} cannot be copied into its mirror on {me}: {why}"),
                retry,
            ));
        }
        if self.seen.disk == Disk::Absent {
            return Some(Advice::new(
                format!("The disk below the mirror of {directory} has failed on {me}"),
                retry,
            ));
        }
        if let Some(error) = &self.error {
            return Some(Advice::new(
                format!("The mirror of {directory} has a fault on {me}: {error}"),
                "correct that, and the node tries again by itself",
            ));
        }
        let of_others = match state {
            _ if !self.is_other_a_member => Some(Advice::new(
                format!("{directory} has no second copy, because {other} is no longer a member"),
                format!(
                    "let a node of that name join, or name another: systole service set {clone} --mirror-nodes {me},NODE"
                ),
            )),
            State::Waiting if self.is_unused => Some(Advice::new(
                format!("{directory} has been copied, but its service does not use the mirror yet"),
                format!(
                    "repeat the command with --replicate {directory}; or to give up: systole service remove {clone}"
                ),
            )),
            State::Waiting if !self.has_candidate => self.lack_of_primary(),
            _ => None,
        };
        self.lack_of_room()
            .or(of_others)
            .or_else(|| self.lack_of_connection())
    }

    fn lack_of_room(&self) -> Option<Advice> {
        let (file_system, directory, id) = (self.file_system?, &self.settings.directory, self.id);
        if file_system.is_read_only {
            let next = format!(
                "see the kernel's log on {}; then: systole service restart {}",
                self.nodes[0], self.clone
            );
            return Some(Advice::new(
                format!(
                    "The mirror of {directory} refuses writes, because its file system has errors"
                ),
                next,
            ));
        }
        let next = match &self.settings.device {
            Some(device) => format!("make {device} larger on both nodes, and the mirror follows"),
            None => format!(
                "systole service set {id} {SIZE}={}MiB",
                self.seen.bytes >> 19
            ),
        };
        (file_system.used_percent >= FULL_PERCENT).then(|| {
            Advice::new(
                format!("The mirror of {directory} is over {FULL_PERCENT} % full"),
                next,
            )
        })
    }

    fn lack_of_primary(&self) -> Option<Advice> {
        let Self {
            clone,
            nodes: [me, other],
            ..
        } = self;
        let (directory, choice) = (
            &self.settings.directory,
            format!("systole service promote {clone} NODE"),
        );
        let Some(record) = self.record else {
            return Some(Advice::new(
                format!("The cluster has no record of which copy of {directory} is current"),
                format!("choose one: {choice}"),
            ));
        };
        let is_expected = record.chooses(me) || record.holds(other) && self.peer.is_some();
        match (rules::is_first(record) || is_expected, record.holds(other)) {
            (true, _) => None,
            (false, true) => Some(Advice::new(
                format!("Only {other} has all that was written to {directory}"),
                format!(
                    "bring {other} back; or to LOSE the writes that {me} lacks: {}",
                    choice.replace("NODE", me)
                ),
            )),
            (false, false) => Some(Advice::new(
                format!("No copy is known to have all that was written to {directory}"),
                format!("to go on with an older copy: {choice}"),
            )),
        }
    }

    fn lack_of_connection(&self) -> Option<Advice> {
        let [one, other] = &self.settings.nodes;
        (self.apart_ms >= APART_MS).then(|| {
            Advice::new(
                format!("{} is NOT MIRRORED, because {one} and {other} have no connection for it", self.settings.directory),
                format!("let both reach each other at UDP port {}, and accept what arrives on the interface {}", wire::PORT, wire::INTERFACE),
            )
        })
    }
}
