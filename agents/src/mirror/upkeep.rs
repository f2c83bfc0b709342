//! What every monitor does for a running copy: it keeps the record true, the copies connected, and the volume as large as wanted.

use super::{
    directory,
    drbd::{Disk, Drbd, Link, Seen},
    first_copy::{self, Outcome},
    instance::{Instance, PAUSE, State, store, stored_record},
    report::{self, Situation},
    rules,
    settings::NUMBER,
    tunnel,
    volume::Volume,
};
use crate::{
    call::{Call, Failure},
    cluster::Cluster,
    programs::run,
    replicated::{wall_ms, worker},
    scratch::{Remembered as _, now_ms},
};
use ocf_runner::OcfCode;
use process::remains::Process;
use replication::Record;
use std::thread;

/// The last promoted copy is preferred, because DRBD copies from it after a crash of both nodes.
const SCORES: [&str; 2] = ["1000", "1010"];
/// Without any score, the preferences of the service could still have a copy promoted.
pub(super) const NEVER: &str = "-INFINITY";
/// The exit code that tells DRBD that its peer will not be promoted.
const PEER_IS_OUTDATED: OcfCode = OcfCode::ErrPerm;

/// Is DRBD's handler for a lost peer. It waits for as long as the cluster has no quorum, and the writes wait with it. It takes no lock,
/// because a promotion calls it too.
pub(super) fn go_on_alone(call: &Call) -> Result<OcfCode, Failure> {
    let number = call.parameter(NUMBER).and_then(|it| it.parse().ok());
    let drbd = Drbd::of(call, number.ok_or("only DRBD calls this".to_owned())?);
    while drbd.look()?.is_some_and(|it| it.link != Link::Connected) {
        if let Ok(mut cluster) = Cluster::connect(call) {
            let record =
                stored_record(&cluster, &call.id).and_then(|it| rules::alone(&it, &cluster.me));
            let record =
                record.ok_or("the record does not name this node as the primary".to_owned())?;
            if store(&mut cluster, &call.id, &record).is_ok() {
                return Ok(PEER_IS_OUTDATED);
            }
        }
        thread::sleep(PAUSE);
    }
    Err("the peer is back, or the mirror is down".to_owned().into())
}

impl Instance<'_> {
    pub(super) fn tend(&mut self) -> Result<(), String> {
        let (mut cluster, mut volume) = (Cluster::connect(self.call)?, self.volume()?);
        let (me, other) = (cluster.me.clone(), self.settings.other_than(&cluster.me)?);
        let mut record = self.record(&mut cluster, Some(&volume))?;
        if !self.is_promoted()
            && record
                .as_ref()
                .is_some_and(|it| rules::is_replaced(it, volume.lineage))
        {
            self.take_down()?;
            self.bring_up(&mut cluster)?;
            volume = self.volume()?;
        }
        let seen = self.seen()?;
        let peer = cluster.reports().remove(other);
        if let Some(record) = &mut record {
            let noted = [volume.timeline(), peer.as_ref().and_then(report::timeline)];
            self.follow(&mut cluster, record, (other, &seen), noted)?;
        }
        let is_current = record.as_ref().is_some_and(|it| it.holds(&me));
        let mut errors = vec![self.reconnect(&mut cluster, &volume, &seen, is_current)];
        let (mut may_promote, mut is_unused) = (false, false);
        if let Some(record) = &record {
            errors.push(volume.remember(record));
            may_promote = rules::may_promote(record, &me, volume.lineage, &seen);
            if rules::is_first(record) && record.chooses(&me) {
                let (document, clone) = (cluster.document()?, cluster.service());
                may_promote &= self.make_first_pass(&seen)?
                    && first_copy::are_users_stopped(&document, &clone);
                is_unused = first_copy::users(&document, &clone).next().is_none();
            } else if record.system != 0 && is_current && !self.is_promoted() {
                errors.push(self.set_aside(&mut volume));
            }
        }
        let mut bytes = 0;
        errors.push(volume.provide(self.settings.bytes).map(|it| bytes = it));
        errors.push(self.grow(
            &seen,
            bytes.min(peer.as_ref().map_or(0, report::volume_bytes)),
        ));
        let file_system = self
            .is_promoted()
            .then(|| directory::follow_flushes(&self.settings.directory, self.settings.flushes));
        let is_apart = peer.is_some() && seen.link != Link::Connected;
        self.state.apart_since_ms =
            is_apart.then(|| self.state.apart_since_ms.unwrap_or_else(now_ms));
        let is_last = record.as_ref().is_some_and(|it| it.primary == me);
        // A primary keeps its score unless its disk has failed. Otherwise the loss of the record would stop the service.
        let has_score = may_promote || self.is_promoted() && seen.disk == Disk::UpToDate;
        cluster.set_score(
            &me,
            Some(if has_score {
                SCORES[usize::from(is_last)]
            } else {
                NEVER
            }),
        )?;
        let situation = Situation {
            settings: self.settings,
            id: &self.call.id,
            clone: &cluster.service(),
            nodes: [&me, other],
            is_other_a_member: cluster.nodes().iter().any(|it| it == other),
            record: record.as_ref(),
            seen: &seen,
            first_pass: Outcome::read(self.call),
            is_unused,
            has_candidate: has_score || cluster.scores().get(other).is_some_and(|it| *it != NEVER),
            peer: peer.as_ref(),
            apart_ms: self.state.apart_since_ms.map_or(0, |it| now_ms() - it),
            volume_bytes: bytes,
            timeline: volume.timeline(),
            former_volumes: Vec::from_iter(
                volume
                    .former
                    .iter()
                    .filter(|it| std::path::Path::new(it).exists())
                    .map(String::as_str),
            ),
            file_system: file_system
                .transpose()?
                .map(|it| report::FileSystem::of(&it)),
            error: errors.into_iter().find_map(Result::err),
        };
        cluster.report(Some(&situation.report()))
    }

    /// Has the record follow DRBD. It also lets held writes go on, in case DRBD's handler has failed.
    fn follow(
        &self,
        cluster: &mut Cluster,
        record: &mut Record,
        (other, seen): (&str, &Seen),
        noted: [Option<u32>; 2],
    ) -> Result<(), String> {
        let is_stuck =
            seen.is_frozen && seen.link != Link::Connected && seen.disk == Disk::UpToDate;
        let next = match is_stuck {
            true => rules::alone(record, &cluster.me),
            false => rules::followed(record, &cluster.me, other, seen)
                .or_else(|| rules::stepped(record, &cluster.me, noted, wall_ms())),
        };
        let Some(next) = next else {
            return Ok(());
        };
        store(cluster, &self.call.id, &next)?;
        *record = next;
        // The peer may have returned meanwhile, and DRBD then goes on by itself.
        match is_stuck && self.seen()?.link != Link::Connected {
            true => self.drbd.order(&["resume-io"]),
            false => Ok(()),
        }
    }

    /// Follows the other node's key and address while the copies are apart. A probe, as after a clean-up, also attaches a failed disk again.
    fn reconnect(
        &self,
        cluster: &mut Cluster,
        volume: &Volume,
        seen: &Seen,
        is_current: bool,
    ) -> Result<(), String> {
        let is_retried = seen.disk == Disk::Absent && !self.call.is_recurring();
        if seen.link == Link::Connected && tunnel::is_published(cluster) && !is_retried {
            return Ok(());
        }
        let has_changed = self.configure(cluster, volume)?;
        let follows_primary = !is_current && !seen.is_primary && !cluster.primaries().is_empty();
        match seen.link {
            _ if has_changed || is_retried => self.drbd.order(&["adjust"]),
            // The record says that this copy has no acknowledged write that the primary lacks.
            Link::StandAlone if follows_primary => {
                self.drbd.order(&["--", "--discard-my-data", "connect"])
            }
            Link::StandAlone => self.drbd.order(&["connect"]),
            Link::Connecting | Link::Connected => Ok(()),
        }
    }

    /// Starts the worker once the copies are connected, which proves the tunnel and settles the size. After a boot, that is known already.
    /// Returns whether the pass is done.
    fn make_first_pass(&mut self, seen: &Seen) -> Result<bool, String> {
        let is_working = self.state.worker.is_some_and(Process::is_alive);
        match Outcome::read(self.call) {
            Outcome::Done { .. } => return Ok(true),
            // A probe, as after a clean-up, has it tried again.
            Outcome::Failed(_) if self.call.is_recurring() => {}
            Outcome::Failed(_) => Outcome::None.write(self.call)?,
            Outcome::None
                if is_working || seen.link != Link::Connected && !seen.disk.has_data() => {}
            Outcome::None => {
                self.state.worker = Some(worker::spawn_of(
                    State::AGENT,
                    self.call,
                    first_copy::WORKER,
                )?)
            }
        }
        Ok(false)
    }

    /// Grows DRBD's device to the size that both volumes have, and then the file system.
    fn grow(&mut self, seen: &Seen, common_bytes: u64) -> Result<(), String> {
        if !self.is_promoted() || !seen.has_current_peer() {
            return Ok(());
        }
        if common_bytes >= seen.bytes + (1 << 20) {
            // The file system has nothing in the new part. A copy of that part would only keep the standby from taking over.
            return self.drbd.order(&["--", "--assume-clean", "resize"]);
        }
        if self.state.grown_to_bytes != seen.bytes {
            run(&["resize2fs", &self.drbd.device()], 40)?;
            self.state.grown_to_bytes = seen.bytes;
        }
        Ok(())
    }
}
