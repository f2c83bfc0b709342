//! The actions of the agent on one node's copy.

use super::{
    directory,
    drbd::{Disk, Drbd, Layout, Link, Seen},
    first_copy::{self, Outcome},
    release, rules,
    settings::Settings,
    tunnel,
    upkeep::NEVER,
    volume::Volume,
};
use crate::{
    call::{Call, Failure},
    cluster::Cluster,
    programs::{self, in_seconds, run},
    replicated::{RECORD, log, wall_ms, worker},
    scratch::{Locked, Remembered},
};
use client::time::now_s;
use ocf_runner::OcfCode;
use process::remains::Process;
use replication::{Record, record};
use serde::{Deserialize, Serialize};
use std::{thread, time::Duration};

/// The pause before DRBD or the cluster is asked again.
pub(super) const PAUSE: Duration = Duration::from_millis(200);

/// What is remembered until the node boots.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct State {
    pub(super) worker: Option<Process>,
    /// Since when the other copy has been running, but is not connected. It is in milliseconds since the boot.
    pub(super) apart_since_ms: Option<u64>,
    /// The size of the device to which the file system has been grown.
    pub(super) grown_to_bytes: u64,
}

impl Remembered for State {
    const AGENT: &str = "mirror";
}

pub(super) struct Instance<'i> {
    pub(super) call: &'i Call,
    pub(super) settings: &'i Settings,
    pub(super) drbd: Drbd,
    pub(super) state: Locked<State>,
}

pub(super) fn stored_record(cluster: &Cluster, id: &str) -> Option<Record> {
    cluster.property(&format!("{id}{RECORD}"))?.parse().ok()
}

pub(super) fn store(cluster: &mut Cluster, id: &str, record: &Record) -> Result<(), String> {
    cluster.swap_property(&format!("{id}{RECORD}"), &record.to_string())
}

impl<'i> Instance<'i> {
    pub(super) fn open(call: &'i Call, settings: &'i Settings) -> Self {
        Self {
            call,
            settings,
            drbd: Drbd::of(call, settings.number),
            state: Locked::take_or_begin(call),
        }
    }

    pub(super) fn is_promoted(&self) -> bool {
        directory::is_mounted(&self.drbd.device(), &self.settings.directory)
    }

    pub(super) fn seen(&self) -> Result<Seen, String> {
        self.drbd.look()?.ok_or_else(|| "DRBD is down".to_owned())
    }

    pub(super) fn volume(&self) -> Result<Volume, String> {
        Volume::noted(&self.call.id)?
            .ok_or_else(|| "the note on this node's volume is gone".to_owned())
    }

    /// Returns the cluster's record. It first restores one that is missing, or that has come back with an old configuration.
    pub(super) fn record(
        &self,
        cluster: &mut Cluster,
        volume: Option<&Volume>,
    ) -> Result<Option<Record>, String> {
        let stored = stored_record(cluster, &self.call.id);
        let restored = record::restored(&record::Observation {
            me: &cluster.me,
            stored: stored.as_ref(),
            remembered: volume.and_then(Volume::remembered).as_ref(),
            is_primary: self.is_promoted(),
            is_only_copy: false,
            primaries: &cluster.primaries(),
        });
        restored
            .iter()
            .try_for_each(|it| store(cluster, &self.call.id, it))?;
        Ok(restored.or(stored))
    }

    /// Stores the record that `next` makes of the present one, if it makes any. The other node may be changing the record too.
    fn change_record(
        &self,
        cluster: &mut Cluster,
        next: impl Fn(&Record) -> Result<Option<Record>, String>,
    ) -> Result<Record, String> {
        let until = in_seconds(20);
        loop {
            cluster.refresh()?;
            let present = stored_record(cluster, &self.call.id)
                .ok_or("the cluster has no record of the mirror")?;
            let Some(new) = next(&present)? else {
                return Ok(present);
            };
            match store(cluster, &self.call.id, &new) {
                Err(_) if std::time::Instant::now() < until => thread::sleep(PAUSE),
                stored => return stored.map(|()| new),
            }
        }
    }

    pub(super) fn monitor(&mut self) -> Result<OcfCode, Failure> {
        if self.drbd.look()?.is_none() {
            if !self.call.is_recurring() {
                release::at_probe(self.call)?;
            }
            return Ok(OcfCode::NotRunning);
        }
        // The copy runs, whatever the cluster or the other node does.
        log(self.tend());
        Ok(match self.is_promoted() {
            true => OcfCode::RunningPromoted,
            false => OcfCode::Success,
        })
    }

    pub(super) fn start(&mut self) -> Result<(), String> {
        if self.drbd.look()?.is_none() {
            let mut cluster = Cluster::connect(self.call)?;
            cluster.set_score(&cluster.me.clone(), Some(NEVER))?;
            self.bring_up(&mut cluster)?;
        }
        log(self.tend());
        Ok(())
    }

    pub(super) fn bring_up(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        self.settings.other_than(&cluster.me)?;
        run(&["modprobe", "--all", "drbd", "loop"], 60)?;
        let mut present = Volume::noted(&self.call.id)?;
        if let Some(volume) = &mut present {
            if volume.directory != self.settings.directory {
                return Err(format!(
                    "the mirror has the files of {}: to mirror another directory, remove it and add a new one",
                    volume.directory
                ));
            }
            volume.follow_device(self.settings)?;
            // The mirror is in use again, so the part that a removal has copied out is to be set aside.
            if std::mem::take(&mut volume.is_being_released) {
                volume.has_set_aside = false;
                volume.save()?;
            }
        }
        let volume = match (self.record(cluster, present.as_ref())?, present) {
            (Some(record), present) => self.usable_volume(cluster, &record, present)?,
            (None, Some(volume)) if volume.is_intact()? => volume,
            (None, _) => return Err("this node has no copy, and the cluster has no record of one: add the mirror with 'systole service set --replicate'".to_owned()),
        };
        Outcome::None.write(self.call)?;
        self.configure(cluster, &volume)?;
        self.drbd.order(&["adjust"])
    }

    /// Returns the node's volume if that can be believed, and otherwise one that DRBD takes for empty.
    fn usable_volume(
        &self,
        cluster: &mut Cluster,
        record: &Record,
        present: Option<Volume>,
    ) -> Result<Volume, String> {
        let me = cluster.me.clone();
        let leave_record = |cluster: &mut Cluster| {
            self.change_record(cluster, |it| Ok(rules::before_empty_volume(it, &me)))
        };
        let is_last = rules::has_no_other_copy(record, &me);
        if let Some(mut volume) = present.clone()
            && !rules::is_replaced(record, volume.lineage)
            && volume.is_intact()?
        {
            if !volume
                .remembered()
                .is_some_and(|it| rules::has_gone_back(record, &it))
            {
                return Ok(volume);
            }
            if is_last {
                // It connects to no other copy now, and a person can still choose it.
                leave_record(cluster)?;
                volume.lineage = 0;
                return volume.save().map(|()| volume);
            }
        }
        let bytes = self.settings.bytes.max(record.position);
        let empty = Volume::planned(
            &self.call.id,
            self.settings,
            (record.lineage, bytes),
            present.as_ref(),
        )?;
        if is_last && empty.has_file_system()? {
            return Err(format!(
                "{} may have the only current copy of {}, but DRBD's metadata for it is gone. Mount it, save the files, and then run: wipefs --all {0}",
                empty.path, self.settings.directory
            ));
        }
        leave_record(cluster)?;
        empty.provide(bytes)?;
        self.configure(cluster, &empty)?;
        self.drbd.order(&["--", "--force", "create-md"])?;
        empty.save().map(|()| empty)
    }

    /// Opens the tunnel, and writes DRBD's configuration. Returns whether that has changed.
    pub(super) fn configure(&self, cluster: &mut Cluster, volume: &Volume) -> Result<bool, String> {
        let other = self.settings.other_than(&cluster.me)?;
        let addresses = tunnel::connect(cluster, other)?;
        let [disk, metadata] = volume.attach()?;
        self.drbd.configure(&Layout {
            disk,
            metadata,
            lineage: volume.lineage,
            addresses,
        })
    }

    pub(super) fn promote(&mut self) -> Result<(), String> {
        if self.is_promoted() {
            return Ok(());
        }
        let (mut cluster, mut volume) = (Cluster::connect(self.call)?, self.volume()?);
        let (me, device, directory) = (
            cluster.me.clone(),
            self.drbd.device(),
            &*self.settings.directory,
        );
        let record = self
            .record(&mut cluster, Some(&volume))?
            .ok_or("the cluster has no record of the mirror")?;
        // After a crash of both nodes, DRBD may be comparing the last writes.
        programs::wait(in_seconds(20), || {
            self.seen()
                .is_ok_and(|it| it.disk != Disk::Inconsistent || it.link != Link::Connected)
        });
        let (seen, is_chosen) = (self.seen()?, volume.lineage != record.lineage);
        // The cluster knows that the former primary is down, but DRBD may not have noticed yet.
        if seen.peer_is_primary || is_chosen {
            self.drbd.order(&["--", "--force", "disconnect"])?;
        }
        if rules::is_first(&record) {
            let (Outcome::Done { began_s }, true) = (Outcome::read(self.call), record.chooses(&me))
            else {
                return Err(format!(
                    "{directory} has not been copied into the mirror yet"
                ));
            };
            let mut require_stop =
                || match first_copy::are_users_stopped(&cluster.document()?, &cluster.service()) {
                    true => Ok(()),
                    false => Err(format!(
                        "the last pass over {directory} needs its service to be stopped"
                    )),
                };
            require_stop()?;
            self.drbd.order(&["primary"])?;
            directory::staged(&device, &first_copy::stage(self.call), |to| {
                directory::complete(directory, to, began_s)
            })?;
            require_stop()?;
        }
        let record = self.change_record(&mut cluster, |present| {
            match rules::may_promote(present, &me, volume.lineage, &seen) {
                true if present.lineage == record.lineage => {
                    // The note comes first, or a crash would leave the chosen volume looking like one that is to be replaced.
                    if is_chosen {
                        let mut adopted = volume.clone();
                        adopted.lineage = record.lineage;
                        adopted.save()?;
                    }
                    Ok(Some(rules::claim(present, &me, seen.bytes, wall_ms())))
                }
                _ => Err(format!(
                    "the copy on {me} may lack writes that were acknowledged"
                )),
            }
        })?;
        volume.lineage = record.lineage;
        match self.seen()?.disk {
            Disk::Outdated => self.drbd.order(&["--", "--force", "primary"])?,
            _ => self.drbd.order(&["primary"])?,
        }
        if !self.seen()?.has_current_peer() {
            self.change_record(&mut cluster, |it| Ok(rules::alone(it, &me)))?;
        }
        self.set_aside(&mut volume)?;
        directory::mount(&device, directory, self.settings.flushes)?;
        log(self.tend());
        Ok(())
    }

    /// Sets aside what the directory had on this node before it was mirrored.
    pub(super) fn set_aside(&self, volume: &mut Volume) -> Result<(), String> {
        if volume.has_set_aside {
            return Ok(());
        }
        if let Some(place) = directory::set_aside(&self.settings.directory, now_s())? {
            let what = directory::whereabouts(&self.settings.directory, &place);
            log(Cluster::connect(self.call).and_then(|mut it| it.tell_history(&what)));
        }
        volume.has_set_aside = true;
        volume.save()
    }

    pub(super) fn demote(&mut self) -> Result<(), String> {
        self.give_up_writes()?;
        log(self.tend());
        Ok(())
    }

    fn give_up_writes(&mut self) -> Result<(), String> {
        worker::cancel(self.state.worker.take());
        directory::unmount(&self.drbd.device())?;
        let mut result = Ok(());
        if self.drbd.look()?.is_some_and(|it| it.is_primary) {
            // udev opens the device for a moment.
            programs::wait(in_seconds(20), || {
                result = self.drbd.order(&["secondary"]);
                result.is_ok()
            });
        }
        result
    }

    pub(super) fn take_down(&mut self) -> Result<(), String> {
        if self.drbd.look()?.is_some() {
            self.give_up_writes()?;
            self.drbd.down()?;
        }
        log(Volume::noted(&self.call.id).and_then(|it| it.iter().try_for_each(Volume::detach)));
        *self.state = State::default();
        Ok(())
    }

    pub(super) fn stop(&mut self) -> Result<(), String> {
        self.take_down()?;
        log(Cluster::connect(self.call).and_then(|mut cluster| {
            cluster.set_score(&cluster.me.clone(), None)?;
            cluster.report(None)
        }));
        Ok(())
    }
}
