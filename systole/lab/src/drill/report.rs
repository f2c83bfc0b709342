//! The report of a drill: every figure, every expectation, and whether anything was ever active twice.

use super::Drill;
use crate::{
    audit::Verdict,
    error::LabError,
    events::Event,
    program,
    statistics::{median, round},
    timeline::Paint,
};
use diagnosis::drill::{Placement, report};
use serde_json::{Value, json};
use std::{borrow::Borrow, collections::BTreeMap, path::Path};

/// One run of a drill.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Run {
    /// The resource that was observed.
    pub(crate) resource: String,
    /// The node that ran it.
    pub(crate) node: String,
    /// Time spans in milliseconds with their names (`failover_ms`, …), in display order.
    pub(crate) spans_ms: Vec<(String, f64)>,
    /// How long each resource was down, in milliseconds.
    pub(crate) downtime_ms: BTreeMap<String, f64>,
    /// Expectations that were not met, with what happened instead.
    pub(crate) broken: Vec<String>,
    /// If nodes were lost: where every configured resource ran without them.
    pub(crate) survivors: Option<Placement>,
    /// The time of the fault on the clock of the events, in milliseconds.
    pub(crate) began_ms: f64,
    /// All events in chronological order.
    pub(crate) events: Vec<Event>,
}

impl Run {
    /// Records an expectation that was not met.
    pub(crate) fn expect(&mut self, holds: bool, otherwise: impl FnOnce() -> String) {
        if !holds {
            self.broken.push(otherwise());
        }
    }

    /// Records what was `found`, after these words, as an expectation that was not met.
    pub(crate) fn expect_none(&mut self, words: &str, found: &[impl Borrow<str>]) {
        self.expect(found.is_empty(), || format!("{words} {}", found.join(", ")));
    }

    /// Fails the run if it has relied on the fencing of this node. Nothing is taken over then from the placement `before`.
    pub(crate) fn without_fencing_of(&mut self, node: &str, before: &Placement) {
        let was_fenced = self
            .events
            .iter()
            .any(|e| e.event == "fence-request" && e.node == node);
        let was_lost = self.survivors.is_some() && self.node == node;
        if !was_fenced && !was_lost {
            return;
        }
        self.broken.push(format!(
            "no fence device in the file can fence {node}, so its resources would not be recovered"
        ));
        if let Some(survivors) = &mut self.survivors {
            survivors.clone_from(before);
            for place in survivors.0.values_mut() {
                place.nodes.remove(node);
                place.promoted.remove(node);
            }
        }
    }

    /// Records a time span.
    pub(crate) fn span(&mut self, name: &str, from_ms: f64, to_ms: f64) {
        self.spans_ms.push((name.into(), round(to_ms - from_ms)));
    }

    fn for_programs(&self) -> report::Run {
        let mut run = report::Run::in_lab(&self.downtime_ms)
            .with("resource", &self.resource)
            .with("node", &self.node)
            .with("broken", &self.broken)
            .with("events", &self.events);
        for (name, ms) in &self.spans_ms {
            run = run.with(name, ms);
        }
        match &self.survivors {
            Some(survivors) => run.with("survivors", survivors),
            None => run,
        }
    }
}

/// The report on all runs of a drill.
#[derive(Clone, Debug)]
pub(crate) struct Report {
    drill: Drill,
    runs: Vec<Run>,
    doubles: Vec<String>,
    /// Whether every expectation held in every run and nothing was ever active twice.
    pub(crate) ok: bool,
}

impl Report {
    /// Creates an empty report.
    pub(crate) fn new(drill: Drill) -> Self {
        Self {
            drill,
            runs: Vec::new(),
            doubles: Vec::new(),
            ok: false,
        }
    }

    /// Adds a run.
    pub(crate) fn add(&mut self, run: Run) {
        self.runs.push(run);
    }

    /// Adds the result of the audit and sets [`Self::ok`].
    pub(crate) fn conclude(&mut self, audit: &Verdict) {
        self.doubles.clone_from(&audit.doubles);
        self.ok = self.doubles.is_empty()
            && self.runs.iter().all(|r| r.broken.is_empty())
            && !self.runs.is_empty();
    }

    fn names(&self) -> Vec<String> {
        self.runs
            .first()
            .map(|r| r.spans_ms.iter().map(|(name, _)| name.clone()).collect())
            .unwrap_or_default()
    }

    /// Returns the sorted values of a time span.
    fn values(&self, name: &str) -> Vec<f64> {
        let mut values: Vec<f64> = self
            .runs
            .iter()
            .flat_map(|r| {
                r.spans_ms
                    .iter()
                    .filter(|(n, _)| n == name)
                    .map(|(_, ms)| *ms)
            })
            .collect();
        values.sort_by(f64::total_cmp);
        values
    }

    /// Prints where every resource ran while each run's node was lost.
    pub(crate) fn print_survivors(&self, paint: Paint) {
        for run in &self.runs {
            println!("\nWithout {}:", run.node);
            let all = run.survivors.iter().flat_map(|survivors| &survivors.0);
            let width = all.clone().map(|(name, _)| name.len()).max().unwrap_or(0);
            for (name, place) in all {
                match place.is_missing() {
                    true => println!("  {name:width$}  {}", paint.bad("RUNS NOWHERE")),
                    false => println!("  {name:width$}  {place}"),
                }
            }
        }
    }

    /// Prints the report for people.
    pub(crate) fn print(&self, paint: Paint) {
        println!(
            "\nReport: {} ({}), {}",
            self.drill.name(),
            self.drill.label(),
            match self.runs.len() {
                1 => "1 run".to_owned(),
                many => format!("{many} runs, medians"),
            }
        );
        for name in self.names() {
            let values = self.values(&name);
            let worst = values.last().copied().unwrap_or_default();
            let label = name.trim_end_matches("_ms").replace('_', " ");
            let spread = if values.len() > 1 {
                format!("   worst {worst:>8.1} ms")
            } else {
                String::new()
            };
            println!("  {label:<16} {:>8.1} ms{spread}", median(&values));
        }
        for (number, run) in (1..).zip(&self.runs) {
            for broken in &run.broken {
                println!("  {} run {number}: {broken}", paint.bad("FAILED"));
            }
        }
        for double in &self.doubles {
            println!("  {} {double}", paint.bad("ACTIVE TWICE"));
        }
        let verdict = if self.ok {
            paint.good("every expectation held")
        } else {
            paint.bad("some expectations failed")
        };
        println!("  active twice: {}; {verdict}", self.doubles.len());
    }

    /// Returns the report for programs: medians at the top, every run below.
    pub(crate) fn json(&self) -> Value {
        let runs = self.runs.iter().map(Run::for_programs).collect();
        let mut all = report::Report::new(&self.drill.name(), self.drill.label(), self.ok, runs)
            .with("expectations", self.drill.expectations())
            .with("double_active", self.doubles.len())
            .with("doubles", &self.doubles);
        for name in self.names() {
            all = all.with(&name, median(&self.values(&name)));
        }
        json!(all)
    }

    /// Writes [`Report::json`].
    pub(crate) fn write(&self, file: &Path) -> Result<(), LabError> {
        program::write_json(file, &self.json())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn double_activity_spoils_a_report() {
        let mut report = Report::new(Drill::NodeCrash);
        report.add(Run::default());
        report.conclude(&Verdict::default());
        assert!(report.ok);
        report.conclude(&Verdict {
            doubles: vec!["web".into()],
            ..Verdict::default()
        });
        assert!(!report.ok);
        assert_eq!(report.json().get("double_active"), Some(&json!(1)));
    }

    #[test]
    fn a_report_without_runs_is_not_well() {
        let mut report = Report::new(Drill::NodeCrash);
        report.conclude(&Verdict::default());
        assert!(!report.ok);
    }
}
