//! The ways in which this node could fence another one, and what to ask each device to check them. Nothing is switched.

use super::Fencer;
use crate::{
    command::Call,
    device::{Device, Verb},
    input::Grade,
};
use std::hash::{DefaultHasher, Hash, Hasher};

/// One device that can fence a node.
#[derive(Clone, Debug)]
pub struct FencingPath {
    /// The node it would fence.
    pub target: String,
    /// Position of its level in the order in which levels are tried, from 1. All devices of a level are needed together.
    pub level: u32,
    /// Id of the device.
    pub device: String,
    /// What to ask the device, or why it is not used on this node.
    pub checks: Result<DeviceChecks, String>,
}

/// The calls that check whether a device would do its part.
#[derive(Clone, Debug)]
pub struct DeviceChecks {
    /// Checks that it works and that we may switch, for this target only.
    pub monitor: Call,
    /// Checks whether the target has power.
    pub status: Call,
    /// Hash of the outlet: two targets with the same number share one.
    pub outlet: u64,
    /// What it proves once it has done its work.
    pub proves: Grade,
    /// What it proves if it turns out that it cannot report whether the target is off.
    pub unverified: Grade,
    /// Whether it is known to have the target; otherwise its own answer decides.
    pub is_for_it: bool,
    /// How many calls may run at the same time; `None`: no limit.
    pub limit: Option<usize>,
}

impl Fencer {
    /// Returns every device that can fence a target, in the order in which they are tried.
    pub fn fencing_paths(&self, target: &str, timeout_ms: u64) -> Vec<FencingPath> {
        let mut levels = self.levels_for(target);
        if levels.is_empty() {
            levels = self.implied_levels(target);
        }
        let ways = (1..).zip(&levels).flat_map(|(level, devices)| {
            devices.iter().map(move |device| FencingPath {
                target: target.to_owned(),
                level,
                device: device.clone(),
                checks: self.checks(device, devices, target, timeout_ms),
            })
        });
        ways.collect()
    }

    /// Returns the levels of a target. There are none if any one of its devices is enough.
    pub(super) fn levels_for(&self, target: &str) -> Vec<Vec<String>> {
        let configured = self.registry.levels_for(target);
        if !configured.is_empty() {
            return configured;
        }
        let implied = self.implied_levels(target);
        match implied.iter().any(|level| level.len() > 1) {
            true => implied,
            false => Vec::new(),
        }
    }

    /// Without a topology, each device is a level. Those for access form one together, because each guards something else.
    fn implied_levels(&self, target: &str) -> Vec<Vec<String>> {
        let devices = self.devices().filter(|d| self.knows(d, target).is_some());
        let mut devices: Vec<&Device> = devices.collect();
        devices.sort_by_key(|d| (self.knows(d, target) != Some(true), -d.priority));
        let guards = |d: &Device| d.effect() == cib::fencing::Kind::Access;
        let mut together = Some(Vec::from_iter(
            devices.iter().filter(|d| guards(d)).map(|d| d.id.clone()),
        ));
        devices
            .iter()
            .filter_map(|d| match guards(d) {
                true => together.take(),
                false => Some(vec![d.id.clone()]),
            })
            .collect()
    }

    fn checks(
        &self,
        id: &str,
        level: &[String],
        target: &str,
        timeout_ms: u64,
    ) -> Result<DeviceChecks, String> {
        let device = self.registry.devices.get(id);
        let device = device.ok_or("it is not configured, or it is stopped")?;
        if let Some(out) = self.out_of_service(device) {
            return Err(format!("it is {out}"));
        }
        if !self.runs_here(device) {
            return Err(format!("a location constraint bans it from {}", self.node));
        }
        if device.is_not_for(target) {
            return Err(format!("its host list does not name {target}"));
        }
        // A device that has no part in the proof is as good as the rest of its level.
        let proving = self.proving(level);
        let others = proving
            .iter()
            .filter_map(|id| self.registry.devices.get(*id));
        let (proves, unverified) = match others.map(Device::proves_with_status).max() {
            _ if proving.iter().any(|p| *p == id) => {
                (device.proves_with_status(), device.unverified_grade())
            }
            Some(grade) => (grade, grade),
            None => (Grade::Asked, Grade::Asked),
        };
        let status = device.call(Verb::Status, target, timeout_ms);
        let mut monitor = device.call(Verb::Monitor, "", timeout_ms);
        monitor.known.retain(|known, _| known == target);
        let mut outlet = DefaultHasher::new();
        (&status.kind, &status.parameters).hash(&mut outlet);
        if status.host_argument != "none" || device.cuts_nothing() {
            status.port.hash(&mut outlet);
        }
        Ok(DeviceChecks {
            monitor,
            status,
            outlet: outlet.finish(),
            proves,
            unverified,
            is_for_it: self.knows(device, target) == Some(true),
            limit: device.limit(),
        })
    }
}
