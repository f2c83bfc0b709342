//! The prediction and the report of a drill: as text, as JSON, and as JUnit XML.

use super::{
    plan::Plan,
    verdict::{self, Check, Seen},
};
use crate::junit;
use cib::Element;
use client::{Failure, exit};
use dashboard::model::Entry;
use diagnosis::drill::{
    Forecast,
    record::Summary,
    report::{self, Run},
};
use serde_json::{Value, json};
use std::{
    fs::{self, OpenOptions},
    io,
    path::{Path, PathBuf},
};

/// What the scheduler would do.
pub(super) fn prediction(plan: &Plan, forecast: &Forecast) -> String {
    let mut text = format!("Drill on the running cluster: {}\n", plan.what);
    let lists = [
        ("The cluster would", &forecast.actions),
        ("When the fault ends, it would", &forecast.afterwards),
    ];
    for (title, actions) in lists {
        let lines: String = actions.iter().map(|line| format!("  {line}\n")).collect();
        text += &match lines.is_empty() {
            true => format!("{title} start and stop nothing.\n"),
            false => format!("{title}:\n{lines}"),
        };
    }
    text
}

/// A finished drill.
pub(super) struct Report {
    name: &'static str,
    what: String,
    forecast: Forecast,
    seen: Seen,
    checks: Vec<Check>,
    events: Vec<Entry>,
    /// Every expectation held.
    pub(super) ok: bool,
    /// The resources whose failover it has proved.
    pub(super) proved: Vec<String>,
}

impl Report {
    pub(super) fn new(
        plan: &Plan,
        forecast: Forecast,
        seen: Seen,
        checks: Vec<Check>,
        events: Vec<Entry>,
    ) -> Self {
        let ok = checks.iter().all(|check| check.broken.is_empty());
        let mut proved = verdict::taken_over(&forecast, &seen);
        proved.retain(|_| ok);
        Self {
            name: plan.name,
            what: plan.what.clone(),
            forecast,
            seen,
            checks,
            events,
            ok,
            proved,
        }
    }

    pub(super) fn text(&self) -> String {
        let began_ms = self.events.first().map_or(0, |event| event.at_ms);
        let mut text = "\n".to_owned();
        // What the drill itself has written is no news.
        let is_own = |e: &Entry| {
            e.details
                .iter()
                .any(|d| d.contains(diagnosis::drill::claim::ID))
        };
        for event in self.events.iter().filter(|event| !is_own(event)) {
            let after_s = (event.at_ms - began_ms) as f64 / 1_000.0;
            text += &format!("  {after_s:>+8.3} s  {}\n", event.text);
        }
        text += &format!("\nReport: {}\n", self.what);
        let width = self.checks.iter().map(|c| c.name.chars().count()).max();
        let width = width.unwrap_or(0);
        for Check { name, summary, .. } in &self.checks {
            text += &format!("  {name:width$}  {summary}\n");
        }
        for line in self.broken() {
            text += &format!("  FAILED {line}\n");
        }
        if self.seen.brought_back {
            text += "  the resources were sent back to where they last worked\n";
        }
        if !self.proved.is_empty() {
            text += &format!("  failover proved: {}\n", self.proved.join(", "));
        }
        text + match self.ok {
            true => "  every expectation held\n",
            false => "  some expectations failed; for the state now: systole status\n",
        }
    }

    /// Writes the files that were asked for.
    pub(super) fn write(&self, json: Option<&Path>, junit: Option<&Path>) -> Result<(), Failure> {
        let files = [
            (json, format!("{:#}\n", self.json())),
            (junit, self.junit().to_xml()),
        ];
        files.into_iter().try_for_each(|(file, text)| {
            file.map_or(Ok(()), |file| {
                fs::write(file, text).map_err(|e| unwritable(file, &e))
            })
        })
    }

    /// Returns the lines by which every node learns the drill's figure and its failures.
    pub(super) fn for_history(&self) -> Vec<String> {
        Summary::lines(
            self.name,
            self.measured().longest_outage_ms(),
            &self.broken(),
        )
    }

    fn broken(&self) -> Vec<String> {
        let all = self.checks.iter();
        all.flat_map(|c| c.broken.iter().map(|what| format!("{}: {what}", c.name)))
            .collect()
    }

    fn json(&self) -> Value {
        let run = self
            .measured()
            .with("during", &self.seen.cluster.during)
            .with("after", &self.seen.cluster.after)
            .with("probes", &self.seen.probes)
            .with("checks", &self.checks)
            .with("broken", self.broken())
            .with("brought_back", self.seen.brought_back)
            .with("still_wrong", &self.seen.still_wrong)
            .with("events", &self.events);
        json!(self.report_of(run).with("prediction", &self.forecast))
    }

    fn measured(&self) -> Run {
        let downtime_ms = self.seen.downtime_ms.clone().unwrap_or_default();
        let waits_ms = self.seen.probes.iter().flat_map(|probe| &probe.outages_ms);
        Run::live(&downtime_ms, waits_ms.copied().max().unwrap_or(0))
    }

    fn report_of(&self, run: Run) -> report::Report {
        let label = format!("{}, on this cluster", self.what);
        report::Report::new(self.name, &label, self.ok, vec![run])
            .with("live", true)
            .with("proved", &self.proved)
    }

    fn junit(&self) -> Element {
        let tamed = |text: &str| transport::log::one_line(text, usize::MAX);
        let cases = self.checks.iter().map(|check| {
            let class = format!("{}.{}", self.name, check.kind);
            let message = tamed(&check.broken.join("; "));
            let failure = (!message.is_empty()).then(|| junit::failure(&message));
            junit::case(&class, &tamed(&check.name), failure)
        });
        let suite = junit::suite(&format!("drill {}", self.what), cases.collect());
        Element::new("testsuites").with_child(suite)
    }
}

/// Finds out before the drill that its report could not be written.
pub(super) fn check_writable<'f>(
    mut files: impl Iterator<Item = &'f PathBuf>,
) -> Result<(), Failure> {
    files.try_for_each(|file| {
        let opened = OpenOptions::new().append(true).create(true).open(file);
        opened.map(drop).map_err(|error| unwritable(file, &error))
    })
}

fn unwritable(file: &Path, error: &io::Error) -> Failure {
    let text = format!("cannot write {}: {error}", file.display());
    Failure::new(exit::CANNOT_CREATE, text)
}
