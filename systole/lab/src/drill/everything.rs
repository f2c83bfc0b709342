//! Judges a run by its events and by what the cluster says of every configured resource. The audit knows only its own agent.

use super::{Drill, EFFECT_LIMIT, report::Run};
use crate::{
    cluster::{Cluster, without_instance},
    error::LabError,
    wait::wait_for,
};
use cib::Element;
use client::time::now_s;
use diagnosis::drill::{Effect, Forecast, Placement, failures, rules::Observed};
use scheduler::view::View;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

const POLL: Duration = Duration::from_millis(50);

/// The events of an audited agent that show that its resource was not left alone.
const CHANGES: [&str; 6] = [
    "start",
    "started",
    "stop",
    "stopped",
    "double",
    "monitor-failed",
];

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

    /// Waits for the end of a run, and adds the rules that it has broken.
    pub(super) fn judge(
        &self,
        cluster: &Cluster<'_>,
        forecast: &Forecast,
        drill: Drill,
        run: &mut Run,
    ) -> Result<(), LabError> {
        let now = self.wait_served(cluster, &self.placement)?;
        // Its failures are the drill's own.
        let crashed = (drill == Drill::ResourceCrash).then_some(run.resource.as_str());
        let failures = self
            .new_failures(&now)
            .filter(|(name, _)| Some(name.as_str()) != crashed);
        let observed = Observed {
            failures: failures.cloned().collect(),
            after: now.placement,
            ..Observed::default()
        };
        self.add_breaches(drill, forecast, observed, run);
        Ok(())
    }

    /// Completes what the cluster has reported with the events of the run, and puts the breaches into words.
    fn add_breaches(
        &self,
        drill: Drill,
        forecast: &Forecast,
        mut observed: Observed,
        run: &mut Run,
    ) {
        let changes = run.events.iter().filter(|e| CHANGES.contains(&&*e.event));
        let switches_all = matches!(drill, Drill::FullRestart | Drill::ColdStart);
        let fencings = run
            .events
            .iter()
            .filter(|e| e.event == "fence-request" && !(switches_all && e.detail == "by operator"));
        observed.during = run.survivors.as_ref().unwrap_or(&forecast.during).clone();
        observed.disturbed = changes
            .clone()
            .map(|e| self.primitive(&e.resource).to_owned())
            .collect();
        observed.fenced = fencings.map(|e| e.node.clone()).collect();
        // The drill has waited for the fencing of its victims, so none was spared.
        let breaches = observed.breaches(forecast);
        let needless =
            changes.filter(|e| breaches.disturbed.contains(&self.primitive(&e.resource)));
        let needless = Vec::from_iter(
            needless.map(|e| format!("{} of {} on {}", e.event, e.resource, e.node)),
        );
        let victims = Vec::from_iter(forecast.fenced.clone()).join(" and ");
        for (name, lack) in breaches
            .lost_during
            .iter()
            .filter(|_| run.survivors.is_some())
        {
            run.broken.push(format!("{name} {lack} without {victims}"));
        }
        run.expect_none("started or stopped without need:", &needless);
        let fenced = if victims.is_empty() {
            "fenced:"
        } else {
            "also fenced:"
        };
        run.expect_none(fenced, &breaches.fenced);
        for (name, place) in &self.placement.0 {
            if place.is_missing() {
                run.broken
                    .push(format!("{name} did not run even before the fault"));
            } else if let Some(lack) = breaches.lost_after.get(&**name) {
                run.broken.push(format!("{name} {lack} afterwards"));
            }
        }
        let failures = observed.failures.iter();
        run.broken
            .extend(failures.map(|(name, what)| format!("{name}: {what}")));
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Event;

    #[test]
    fn only_what_the_forecast_lacks_fails_a_run() {
        let everything = Everything {
            cib: Element::new("cib"),
            placement: Placement::default(),
            failures: BTreeSet::new(),
        };
        let forecast = Forecast {
            touched: ["db".into()].into(),
            fenced: ["beta".into()].into(),
            ..Forecast::default()
        };
        let events = [
            ("fence-request", "", "beta", "by alpha"),
            ("fence-request", "", "gamma", "by alpha"),
            ("fence-request", "", "delta", "by operator"),
            ("start", "db-promoted", "alpha", ""),
            ("stop", "mail", "alpha", ""),
        ];
        let events = events.map(|(event, resource, node, detail)| Event {
            resource: resource.into(),
            detail: detail.into(),
            ..Event::now(event).node(node, 1)
        });
        for (drill, fenced) in [
            (Drill::Pause, "also fenced: delta, gamma"),
            (Drill::ColdStart, "also fenced: gamma"),
        ] {
            let mut run = Run {
                events: events.to_vec(),
                ..Run::default()
            };
            everything.add_breaches(drill, &forecast, Observed::default(), &mut run);
            let needless = "started or stopped without need: stop of mail on alpha";
            assert_eq!(run.broken, [needless, fenced]);
        }
    }
}
