//! How long the devices take to fence each node. Of two nodes, one waits until the other must have fenced it, so both
//! have to know that time (safety.md, 19).
//!
//! The node that fires measures it. So does every node that hears the target fall silent, because the coordinator may be
//! the target. The next coordinator commits it.

use crate::{
    entry::{Entry, FenceTime},
    member::peers::roster::Roster,
    message::Beat,
};
use cib::{Element, fencing::Action};
use protocol::{cause::Cause, devices::Devices, fencing::Grade, ids::NodeName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A time that is longer than the known one by less than this is not committed.
const NOTICEABLE_MS: u64 = 250;

/// The times in the log.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct FenceTimes {
    latest: BTreeMap<NodeName, FenceTime>,
    /// As they were at the last preference entry. Nodes that agree on that entry agree on these.
    agreed: BTreeMap<NodeName, FenceTime>,
}

impl FenceTimes {
    pub(crate) fn is_empty(&self) -> bool {
        self.latest.is_empty() && self.agreed.is_empty()
    }

    pub(crate) fn apply(&mut self, entry: &Entry) {
        match entry {
            Entry::FenceTook(time) => keep_longest(&mut self.latest, time.clone()),
            Entry::Preferred { .. } => self.agreed.clone_from(&self.latest),
            Entry::MemberRemoved { node } => {
                self.latest.remove(node);
                self.agreed.remove(node);
            }
            _ => {}
        }
    }

    /// Keeps the times through a change of the configuration that gives the devices only other passwords or keys.
    pub(crate) fn follow_secrets(&mut self, old: &Element, new: &Element) {
        if self.is_empty() {
            return;
        }
        let (old, new) = (Devices::of(old), Devices::of(new));
        if old.setup_without_secrets == new.setup_without_secrets {
            let times = self.latest.values_mut().chain(self.agreed.values_mut());
            for time in times.filter(|time| time.setup == old.setup) {
                time.setup.clone_from(&new.setup);
            }
        }
    }

    /// Whether the last preference entry covers every time.
    pub(crate) fn are_agreed(&self) -> bool {
        self.latest == self.agreed
    }

    /// How long the present devices have taken to fence a node.
    pub(crate) fn latest_ms(&self, devices: &Devices, node: &NodeName) -> Option<u64> {
        if_current(devices, self.latest.get(node))
    }

    /// How long they had taken at the last preference entry.
    pub(crate) fn agreed_ms(&self, devices: &Devices, node: &NodeName) -> Option<u64> {
        if_current(devices, self.agreed.get(node))
    }

    pub(crate) fn slowest_ms(&self) -> u64 {
        self.latest.values().map(|t| t.took_ms).max().unwrap_or(0)
    }
}

/// What this node measures.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stopwatch {
    /// The last fencing of each node, until its result is committed.
    running: BTreeMap<NodeName, Lap>,
    measured: BTreeMap<NodeName, FenceTime>,
}

#[derive(Clone, Debug)]
struct Lap {
    life_number: u64,
    began_ms: u64,
    /// The longest that it is known to have taken.
    took_ms: Option<u64>,
}

impl Stopwatch {
    /// Follows the fencing in the log. Call it after the entry is applied. Returns how long a device has taken, if the
    /// entry ends a measurement. An entry that is only replayed begins none.
    pub(crate) fn follow_log(
        &mut self,
        roster: &Roster<'_>,
        devices: &Devices,
        entry: &Entry,
        is_replayed: bool,
    ) -> Option<u64> {
        match entry {
            Entry::FenceIntent {
                intent,
                target,
                life_number,
                action,
                origin,
                ..
            } if Action::of(action).fences() && !is_replayed => {
                // The target may be gone before its next heartbeat is due.
                let beat_ms = roster.settings.heartbeat_interval_ms;
                let speaks = roster.membership.last_word_ms(target) + 2 * beat_ms > roster.ms()
                    && Cause::of(intent, target, origin) != Cause::Loss;
                let lap = Lap {
                    life_number: *life_number,
                    began_ms: roster.ms(),
                    took_ms: self
                        .lap_ms(target, *life_number)
                        .max(speaks.then_some(beat_ms)),
                };
                self.running.insert(target.clone(), lap);
            }
            Entry::FenceResult { target, result, .. } => {
                let lap = self.running.remove(target);
                let has_worked = matches!(result, Ok(Grade::VerifiedOff | Grade::NewLife));
                if let Some(took_ms) = lap.and_then(|l| l.took_ms).filter(|_| has_worked) {
                    let time = FenceTime {
                        target: target.clone(),
                        setup: devices.setup.clone(),
                        took_ms,
                    };
                    keep_longest(&mut self.measured, time);
                    return Some(took_ms);
                }
            }
            Entry::FenceCalledOff { target: node, .. } => {
                self.running.remove(node);
            }
            Entry::MemberRemoved { node } => {
                self.running.remove(node);
                self.measured.remove(node);
            }
            _ => {}
        }
        None
    }

    /// A life that is being fenced is still heard: the device has not acted yet.
    pub(crate) fn time_heartbeat(&mut self, roster: &Roster<'_>, from: &NodeName, beat: &Beat) {
        let next_ms = roster.ms() + roster.settings.heartbeat_interval_ms;
        let lap = self.running.get_mut(from);
        if let Some(lap) = lap.filter(|l| l.life_number == beat.stamp.life.number) {
            lap.took_ms = lap.took_ms.max(Some(next_ms - lap.began_ms));
        }
    }

    /// Notes how long a device has taken to switch a running node off for this node.
    pub(crate) fn time_shot(
        &mut self,
        now_ms: u64,
        target: &NodeName,
        life_number: u64,
        took_ms: u64,
    ) {
        let lap = Lap {
            life_number,
            began_ms: now_ms.saturating_sub(took_ms),
            took_ms: self.lap_ms(target, life_number).max(Some(took_ms)),
        };
        self.running.insert(target.clone(), lap);
    }

    /// What is measured so far. A life may be fenced twice: by a coordinator that is lost, and by its successor.
    fn lap_ms(&self, target: &NodeName, life_number: u64) -> Option<u64> {
        let lap = self.running.get(target);
        lap.filter(|l| l.life_number == life_number)?.took_ms
    }

    /// A time that this node has measured, and the log lacks.
    pub(crate) fn unlogged_fence_time(
        &self,
        logged: &FenceTimes,
        devices: &Devices,
    ) -> Option<&FenceTime> {
        self.measured.values().find(|time| {
            let known_ms = logged.latest_ms(devices, &time.target);
            time.setup == devices.setup
                && known_ms.is_none_or(|ms| ms + NOTICEABLE_MS < time.took_ms)
        })
    }
}

fn if_current(devices: &Devices, time: Option<&FenceTime>) -> Option<u64> {
    let time = time.filter(|time| time.setup == devices.setup);
    time.map(|time| time.took_ms)
}

/// Keeps the longest time of a node's present devices.
fn keep_longest(times: &mut BTreeMap<NodeName, FenceTime>, new: FenceTime) {
    let old = times.get(&new.target).filter(|old| old.setup == new.setup);
    if old.is_none_or(|old| old.took_ms < new.took_ms) {
        times.insert(new.target.clone(), new);
    }
}
