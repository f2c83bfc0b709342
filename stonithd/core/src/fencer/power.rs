//! Whether a node has power: which devices to ask, and what their answers mean together. Nothing is switched.

use super::Fencer;
use crate::{
    command::Call,
    device::Verb,
    input::{CallResult, Power},
};
use std::hash::{DefaultHasher, Hash, Hasher};

/// Devices that together supply a node. It is off when all of them report "off".
#[derive(Clone, Debug)]
pub struct PowerSource {
    /// Their ids, for people to read.
    pub devices: String,
    /// Hash of their settings: it changes when they are reconfigured.
    pub config_hash: u64,
    /// One status call per device.
    pub calls: Vec<Call>,
}

impl Fencer {
    /// Returns the supplies of a node whose devices can all be used here: the levels of its topology, or else each device that
    /// is known to have it.
    pub fn power_sources(&self, target: &str, timeout_ms: u64) -> Vec<PowerSource> {
        let levels = self.levels_for(target);
        let known = self.candidates(target).into_iter();
        let known = known.filter(|d| self.knows(d, target) == Some(true));
        let levels = match levels.is_empty() {
            true => known.map(|d| vec![d.id.clone()]).collect(),
            false => levels,
        };
        let supply = |ids: &Vec<String>| self.power_source(ids, target, timeout_ms);
        levels.iter().filter_map(supply).collect()
    }

    fn power_source(&self, ids: &[String], target: &str, timeout_ms: u64) -> Option<PowerSource> {
        if self.unfit(ids, target).is_some() {
            return None;
        }
        let ids: Vec<String> = self.proving(ids).into_iter().cloned().collect();
        let devices = ids.iter().map(|id| self.registry.devices.get(id));
        // crmd knows only of configured devices whether their "off" counts.
        let is_asked = |d: &&crate::Device| {
            self.runs_here(d) && d.has_true_status() && (d.is_configured || !d.is_delegated())
        };
        let devices = devices.map(|d| d.filter(is_asked));
        let devices: Vec<_> = devices.collect::<Option<_>>()?;
        let mut config_hash = DefaultHasher::new();
        let call = |d: &&crate::Device| {
            let own_ms = d.timeout_ms(&[Verb::Status]).unwrap_or(timeout_ms);
            let call = d.call(Verb::Status, target, timeout_ms.min(own_ms));
            (&call.kind, &call.port, &call.parameters).hash(&mut config_hash);
            call
        };
        let calls = devices.iter().map(call).collect();
        Some(PowerSource {
            devices: ids.join(" and "),
            config_hash: config_hash.finish(),
            calls,
        })
    }
}

impl PowerSource {
    /// Whether the node has power according to its devices; `None` if that is unclear.
    pub fn is_on(answers: &[CallResult]) -> Option<bool> {
        let says = |power| move |a: &CallResult| *a == CallResult::Status(power);
        match answers.iter().any(says(Power::On)) {
            true => Some(true),
            false => (!answers.is_empty() && answers.iter().all(says(Power::Off))).then_some(false),
        }
    }
}
