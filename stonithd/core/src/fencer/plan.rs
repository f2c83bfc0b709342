//! What an operation tries, and the part that each device of a level has in it.

use super::Fencer;
use crate::{
    device::{Device, HostCheck, Verb},
    input::{Grade, Job, Request},
    operation::{Attempt, Level, Phase},
};
use cib::fencing::{Action, Purpose};
use std::collections::{BTreeSet, VecDeque};

impl Fencer {
    /// Returns everything to try, in order.
    pub(super) fn plan(&self, request: &Job) -> VecDeque<Attempt> {
        if request.device.starts_with('!') {
            return self.plan_without(&request.target, &request.device);
        }
        if !request.device.is_empty() {
            return VecDeque::from([Attempt::Level(vec![request.device.clone()])]);
        }
        let unfences = request.action() == Action::On && !self.ends_a_reboot(request);
        let guards = self.devices().filter(|d| d.gives_access() && unfences);
        let guards: Vec<&Device> = guards
            .filter(|d| self.knows(d, &request.target).is_some())
            .collect();
        match guards.is_empty() {
            true => self.plan_by_levels(request),
            false => self.plan_unfencing(request, guards),
        }
    }

    /// A node needs access from every device that guards something. A person may also mean that it needs power.
    fn plan_unfencing(&self, request: &Job, mut guards: Vec<&Device>) -> VecDeque<Attempt> {
        // The node may need an open port to reach the disk on which it unfences itself.
        guards.sort_by_key(|d| d.unfences);
        let mut ids: Vec<String> = guards.iter().map(|d| d.id.clone()).collect();
        let is_up = request.purpose == Purpose::Resources || request.target == self.node;
        let mut attempts = VecDeque::new();
        if !is_up && guards.iter().any(|d| d.unfences) {
            let is_power = |attempt: &Attempt| !matches!(attempt, Attempt::Level(level) if level.iter().all(|id| ids.contains(id)));
            attempts.extend(self.plan_by_levels(request).into_iter().filter(is_power));
        } else if !is_up {
            let mut levels = self.registry.levels_for(&request.target).into_iter();
            let beside = levels
                .find(|level| level.iter().any(|id| !ids.contains(id)))
                .unwrap_or_default();
            ids.extend(
                beside
                    .into_iter()
                    .filter(|id| guards.iter().all(|d| d.id != *id)),
            );
        }
        attempts.push_front(Attempt::Level(ids));
        attempts
    }

    fn plan_by_levels(&self, request: &Request) -> VecDeque<Attempt> {
        let levels = self.levels_for(&request.target);
        if !levels.is_empty() && !request.relayed {
            let levels = levels.iter().map(|ids| self.resets_last(request, ids));
            return levels.map(Attempt::Level).collect();
        }
        let here = self.candidates(&request.target);
        let here = here.iter().filter(|d| !d.is_condition());
        let here = here.map(|d| Attempt::Level(vec![d.id.clone()]));
        let mut attempts: VecDeque<Attempt> = here.collect();
        if !request.relayed {
            // A node fences itself only when no other node can.
            match request.target == self.node {
                true => attempts.push_front(Attempt::Elsewhere),
                false => attempts.push_back(Attempt::Elsewhere),
            }
        }
        let unlisted = self
            .devices()
            .filter(|d| d.host_check == HostCheck::DynamicList && self.runs_here(d))
            .filter(|d| self.knows(d, &request.target).is_none());
        attempts.extend(unlisted.map(|d| Attempt::Relist(d.id.clone())));
        attempts
    }

    /// A reset switches the node on again at once, so it comes after everything that is to go off.
    fn resets_last(&self, request: &Request, ids: &[String]) -> Vec<String> {
        let resets = |d: &Device| !d.cuts_nothing() && self.order(request, ids, d) == Verb::Reboot;
        let mut sorted = ids.to_vec();
        sorted.sort_by_key(|id| self.registry.devices.get(id).is_some_and(resets));
        sorted
    }

    /// What a device of a level is told first. Supplies that reboot one after the other would never be off together, so they
    /// are switched off if they can be.
    pub(super) fn order(&self, request: &Request, level: &[String], device: &Device) -> Verb {
        let goes_off_with_others = self.goes_off_with_others(level, device);
        // A node without a quorum may go on only after a verified "off", which a cycle cannot give.
        let cycles = device.cycles() && !(request.at_once && request.is_whole());
        match request.action() {
            Action::On => Verb::On,
            Action::Reboot if (device.own_reboot() || cycles) && !goes_off_with_others => {
                Verb::Reboot
            }
            _ => Verb::Off,
        }
    }

    /// Whether a device can be switched off, and is one of several supplies in a level.
    pub(super) fn goes_off_with_others(&self, level: &[String], device: &Device) -> bool {
        let supplies = self
            .known(level)
            .filter(|d| !d.cuts_nothing() && !d.stays_off());
        supplies.count() > 1 && !device.only_resets()
    }

    /// Returns why a level cannot fence a node, whatever its devices would answer.
    pub(super) fn unfit(&self, ids: &[String], target: &str) -> Option<String> {
        if let Some(device) = self.known(ids).find(|d| d.is_not_for(target)) {
            let id = &device.id;
            return Some(format!("the host list of {id} does not name {target}"));
        }
        let conditions = self.known(ids).filter(|d| d.is_condition());
        (conditions.count() == ids.len()).then(|| {
            let ids = ids.join(" and ");
            format!("{ids} can only check a condition: add a device that switches to its level")
        })
    }

    /// Returns the devices whose answers make up the proof of a level. A condition is never one of them. Nor is another
    /// device that cuts nothing, unless no device of the level does.
    pub(super) fn proving<'i>(&self, ids: &'i [String]) -> Vec<&'i String> {
        let without = |is_left_out: fn(&Device) -> bool| -> Vec<&String> {
            let counts = |id: &&String| !self.registry.devices.get(*id).is_some_and(is_left_out);
            ids.iter().filter(counts).collect()
        };
        match without(Device::cuts_nothing) {
            none if none.is_empty() => without(Device::is_condition),
            cutting => cutting,
        }
    }

    /// What a level has proven: as much as the weakest of the devices that count.
    pub(super) fn grade(&self, level: &Level) -> Grade {
        let grades = self.proving(&level.devices).into_iter();
        let grades = grades.filter_map(|id| level.grades.get(id).copied());
        grades.max().unwrap_or(Grade::Acknowledged)
    }

    /// Returns the devices that have to say "off" once more. Somebody may have switched one on while a later one went off.
    pub(super) fn to_check_again(&self, level: &Level) -> BTreeSet<String> {
        let mut earlier = self.proving(&level.devices);
        earlier.pop();
        let is_proven = |id: &&String| level.grades.get(*id) == Some(&Grade::VerifiedOff);
        let answers = |id: &&String| {
            self.registry
                .devices
                .get(*id)
                .is_some_and(|d| d.is_described() && d.has_true_status() && !d.is_delegated())
        };
        let earlier = earlier.into_iter().filter(is_proven).filter(answers);
        match level.phase {
            Phase::Off => earlier.cloned().collect(),
            Phase::Check | Phase::On => BTreeSet::new(),
        }
    }

    /// Returns the devices with these ids, as far as they are configured.
    pub(super) fn known<'a>(&'a self, ids: &'a [String]) -> impl Iterator<Item = &'a Device> {
        ids.iter().filter_map(|id| self.registry.devices.get(id))
    }
}
