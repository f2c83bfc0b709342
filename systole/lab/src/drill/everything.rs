//! Judges every configured resource by what the cluster says of it. The audit knows only its own agent.

use super::EFFECT_LIMIT;
use crate::{
    cluster::{Cluster, without_instance},
    error::LabError,
    wait::wait_for,
};
use cib::Element;
use client::time::now_s;
use diagnosis::drill::{Effect, Forecast, Placement, failures};
use scheduler::view::View;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

const POLL: Duration = Duration::from_millis(50);

/// The cluster before a fault.
pub(super) struct Everything {
    cib: Element,
    pub(super) placement: Placement,
    failures: BTreeSet<(String, String)>,
}

impl Everything {
    pub(super) fn look(cluster: &Cluster<'_>) -> Result<Self, LabError> {
        let cib = cluster.document()?;
        let view = View::of(&cib, now_s());
        Ok(Self {
            placement: Placement::of(&view),
            failures: failures(&view),
            cib,
        })
    }

    pub(super) fn forecast(&self, effect: &Effect) -> Result<Forecast, LabError> {
        Ok(Forecast::of(&self.cib, effect, now_s())?)
    }

    /// Whether a name in the audit is that of a primitive, and not of an instance or a role of one.
    pub(super) fn has(&self, audited: &str) -> bool {
        self.placement.0.contains_key(audited)
    }

    /// Whether the scheduler would do anything to what has this name in the audit.
    pub(super) fn touches(&self, audited: &str, forecast: &Forecast) -> bool {
        forecast.touched.contains(self.primitive(audited))
    }

    /// Whether another node would start it when its own is lost.
    pub(super) fn is_taken_over(&self, audited: &str, forecast: &Forecast) -> bool {
        !audited.contains('@') && !forecast.lost().contains_key(self.primitive(audited))
    }

    /// Whether another node would take over a resource that is not among the `audited`.
    pub(super) fn moves_unaudited(
        &self,
        audited: &BTreeMap<String, String>,
        forecast: &Forecast,
    ) -> bool {
        self.placement.0.iter().any(|(name, place)| {
            place.is_taken_over(&forecast.during.get(name))
                && !audited.keys().any(|known| self.primitive(known) == name)
        })
    }

    /// Waits until the nodes that are left serve what the scheduler has predicted, or will not, and returns what they serve.
    pub(super) fn survivors(
        &self,
        cluster: &Cluster<'_>,
        forecast: &Forecast,
    ) -> Result<Placement, LabError> {
        Ok(self.wait_served(cluster, &forecast.during)?.placement)
    }

    /// What has not survived the loss of these nodes. One that is back at once hides that from the `survivors`.
    pub(super) fn losses(
        &self,
        forecast: &Forecast,
        survivors: &Placement,
        nodes: &[String],
    ) -> Vec<String> {
        let mut lost = forecast.lost();
        lost.extend(self.placement.lost_in(survivors));
        let (all, nodes) = (lost.into_iter(), nodes.join(" and "));
        all.map(|(name, lack)| format!("{name} {lack} without {nodes}"))
            .collect()
    }

    /// What is wrong after any drill. The failures of a `crashed` resource are the drill's own.
    pub(super) fn at_the_end(
        &self,
        cluster: &Cluster<'_>,
        crashed: Option<&str>,
    ) -> Result<Vec<String>, LabError> {
        let now = self.wait_served(cluster, &self.placement)?;
        let never = self
            .placement
            .0
            .iter()
            .filter(|(_, place)| place.is_missing());
        let never = never.map(|(name, _)| format!("{name} did not run even before the fault"));
        let lost = self.placement.lost_in(&now.placement).into_iter();
        let lost = lost.map(|(name, lack)| format!("{name} {lack} afterwards"));
        let failed = self
            .new_failures(&now)
            .filter(|(name, _)| Some(name.as_str()) != crashed);
        let failed = failed.map(|(name, what)| format!("{name}: {what}"));
        Ok(never.chain(lost).chain(failed).collect())
    }

    fn primitive<'n>(&self, audited: &'n str) -> &'n str {
        let name = without_instance(audited);
        let role = name.strip_suffix("-promoted").filter(|_| !self.has(name));
        role.unwrap_or(name)
    }

    fn new_failures<'e>(&'e self, now: &'e Self) -> impl Iterator<Item = &'e (String, String)> {
        let new = now.failures.difference(&self.failures);
        new.filter(|(name, _)| self.has(name))
    }

    fn wait_served(&self, cluster: &Cluster<'_>, expected: &Placement) -> Result<Self, LabError> {
        let began = Instant::now();
        wait_for(
            "an answer from a coordinator",
            2 * EFFECT_LIMIT,
            POLL,
            || {
                let is_idle = cluster.view()?.idle;
                let now = Self::look(cluster)?;
                let is_final = expected.lost_in(&now.placement).is_empty()
                    || is_idle && self.new_failures(&now).next().is_some()
                    || began.elapsed() > EFFECT_LIMIT;
                Ok(is_final.then_some(now))
            },
        )
    }
}
