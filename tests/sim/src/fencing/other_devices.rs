//! Fence devices that do not switch power (safety.md, 39 and 40).

use super::Shot;
use crate::{
    actual_events::ActualEvent,
    character::Device,
    host::Power,
    world::{Event, World},
};
use crmd_core::{
    entry::SbdDaemon,
    input::{FenceOutcome, Input},
};
use protocol::fencing::Grade;

const MESSAGE_WAIT_MS: u64 = 4_000;

impl World<'_> {
    /// Registers or removes a key. Only a machine itself registers its key, and only one that has a key removes another's.
    pub(super) fn change_keys(&mut self, shot: &Shot) {
        let (target, place) = (shot.target, self.hosts[shot.target].place());
        if shot.order.action == "on" {
            if !shot.order.intent.ends_with("-on") {
                if !self.hears(shot.by, target) {
                    return self.fence_failed(shot, "it does not answer".to_owned());
                }
                if self.defects.keys.insert(target) {
                    self.tell_all_active(target);
                }
            }
            return self.report_success(shot, 1);
        }
        let can_act = |n: &usize| *n != target && self.hears(shot.by, *n);
        if self.defects.keys.contains(&target) && !self.defects.keys.iter().any(can_act) {
            return self.fence_failed(shot, "no node with a key can be reached".to_owned());
        }
        self.defects.keys.remove(&target);
        self.note(Some(target), format_args!("loses its key"));
        self.lose_access_to_disk(target);
        self.tell(ActualEvent::Down(place.clone()));
        self.tell(ActualEvent::ProvenDown(place));
        self.report_success(shot, 1);
    }

    /// Whether an event is about a resource that cannot write, and so does not count as active.
    pub(crate) fn is_without_access(&self, event: &ActualEvent) -> bool {
        let (ActualEvent::Began { place, .. }
        | ActualEvent::Active { place, .. }
        | ActualEvent::Moves { to: place, .. }) = event
        else {
            return false;
        };
        !self.has_access(&place.0)
    }

    pub(crate) fn has_access(&self, name: &str) -> bool {
        !self.universe.device.guards_access()
            || self
                .index(name)
                .is_some_and(|node| self.defects.keys.contains(&node))
    }

    /// After the repairs, the administrator reboots every machine that runs on in a life that was fenced.
    pub(crate) fn reboot_the_cut_off(&mut self) {
        if !self.healed || !self.universe.device.guards_access() {
            return;
        }
        for node in 0..self.universe.nodes {
            let host = &self.hosts[node];
            let daemons = self.hosts.iter().filter_map(|h| h.daemon.as_ref());
            let mut known = daemons.filter_map(|d| d.core.replicated().members.get(&host.name));
            if host.power == Power::On && known.any(|m| host.life.number <= m.ended) {
                self.power_off(node, "rebooted, because it has lost its key");
                self.boot_soon(node);
            }
        }
    }

    fn runs_sbd(&self, node: usize) -> bool {
        self.universe.device == Device::Message
            && !(node as u64 + self.universe.boot_ms).is_multiple_of(6)
    }

    /// Tells a daemon that has started whether its machine runs sbd.
    pub(crate) fn report_sbd(&mut self, node: usize) {
        if self.runs_sbd(node) {
            self.input(node, Input::Sbd(Some(SbdDaemon::new([], MESSAGE_WAIT_MS))));
        }
    }

    /// Writes a message. The agent succeeds whether or not anybody reads it, and a hasty one does not wait for that.
    pub(super) fn write_message(&mut self, id: u64, mut shot: Shot) {
        let is_hasty = self.rng.chance(500);
        self.report_success(&shot, if is_hasty { 1 } else { MESSAGE_WAIT_MS });
        if shot.order.action != "on" && self.runs_sbd(shot.target) {
            (shot.fired, shot.boots) = (true, self.hosts[shot.target].boots);
            let read_ms = self.rng.below(MESSAGE_WAIT_MS / 2);
            self.acts_until_ms = self.acts_until_ms.max(self.now + read_ms);
            self.shots.insert(id, shot);
            self.after(read_ms, Event::FenceVerified(id));
        }
    }

    /// Resets a machine, unless it has booted since the message was written, and has cleared it.
    pub(super) fn read_message(&mut self, shot: &Shot) {
        let host = &self.hosts[shot.target];
        let place = (host.name.clone(), shot.boots);
        if host.boots == shot.boots && host.power == Power::On {
            self.fence_acts(shot.target, shot.order.action != "off" || self.healed);
        }
        self.tell(ActualEvent::ProvenDown(place));
    }

    pub(super) fn await_crash(&mut self, shot: &Shot) {
        if self.hosts[shot.target].power == Power::On {
            return self.fence_failed(shot, "it has not crashed".to_owned());
        }
        self.tell(ActualEvent::ProvenDown(self.ended_boot(shot.target)));
        self.report_success(shot, 1);
    }

    fn report_success(&mut self, shot: &Shot, after_ms: u64) {
        let outcome = FenceOutcome::Confirmed {
            grade: Grade::VerifiedOff,
            device: "fencing-uplink,fencing".to_owned(),
            by: self.hosts[shot.by].name.clone(),
            tried: String::new(),
        };
        let input = Input::FenceDone {
            intent: shot.order.intent.clone(),
            outcome,
        };
        self.after(
            after_ms,
            Event::ForDaemon {
                node: shot.by,
                epoch: shot.epoch,
                input,
            },
        );
    }
}
