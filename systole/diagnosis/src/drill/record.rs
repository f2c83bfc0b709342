//! What readers make of the deeds that drills leave in the cluster's history.

use super::Placement;
use crate::history::{self, Story};
use client::{Failure, daemon::Daemon, source::Source, time};
use protocol::record::Record;
use recorder::{
    Deed,
    DrillStage::{Abandoned, Began, Failed, Interrupted, Passed},
    search::Query,
};
use scheduler::view::View;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

/// How the lines begin with which a drill puts its figure and its failures into the history, before its verdict.
const MEASURED: &str = "drill measured its longest outage: ";
const FOUND: &str = "drill found: ";
/// The most failures of one drill that go into the history.
const MOST_FAILURES: usize = 5;

/// What every node knows of a drill that has come to a verdict.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// When it began, in milliseconds since the epoch.
    pub began_ms: i64,
    /// The name of the drill.
    pub name: String,
    /// Its fault, in words.
    pub fault: String,
    /// Whether every expectation held.
    pub ok: bool,
    /// The longest time for which a resource was down or a probe got no answer.
    pub longest_outage_ms: i64,
    /// The expectations that did not hold.
    pub failures: Vec<String>,
}

impl Summary {
    /// Returns the lines that a drill adds to the history before its verdict.
    #[must_use]
    pub fn lines(name: &str, longest_outage_ms: i64, failures: &[String]) -> Vec<String> {
        // The failure of a probe quotes its command.
        let found = failures.iter().take(MOST_FAILURES);
        let found = found.map(|it| format!("{FOUND}{}", cib::secrets::hidden_in(it, [])));
        found
            .chain([format!("{MEASURED}{longest_outage_ms} ms ({name})")])
            .collect()
    }

    /// Reads the drills from [`Story::deeds`]. A drill of an earlier release has left no figure there, and is left out.
    pub fn all<'d>(deeds: impl Iterator<Item = (i64, &'d str)>) -> Vec<Self> {
        let (mut all, mut open) = (Vec::new(), Self::default());
        for (at_ms, line) in deeds {
            let figure = line
                .strip_prefix(MEASURED)
                .and_then(|it| it.strip_suffix(')')?.split_once(" ms ("));
            if let Some((ms, name)) = figure {
                (open.name, open.longest_outage_ms) = (name.to_owned(), ms.parse().unwrap_or(0));
            }
            open.failures
                .extend(line.strip_prefix(FOUND).map(str::to_owned));
            match Deed::of_line(line) {
                Some(Deed::Drill(Began, fault)) => {
                    open = Self {
                        began_ms: at_ms,
                        fault,
                        ..Self::default()
                    }
                }
                Some(Deed::Drill(stage @ (Passed | Failed), fault))
                    if fault == open.fault && !open.name.is_empty() =>
                {
                    open.ok = stage == Passed;
                    all.push(std::mem::take(&mut open));
                }
                _ => {}
            }
        }
        all
    }
}

/// When drills ran, in milliseconds since the epoch, from [`Story::done`]. One that nobody saw to its end does not count: it may
/// have died of a real failure.
pub fn periods_of<'d>(deeds: impl Iterator<Item = (i64, &'d Deed)>) -> Vec<RangeInclusive<i64>> {
    let (mut all, mut began_ms) = (Vec::new(), None);
    for (at_ms, deed) in deeds {
        match deed {
            Deed::Drill(Began, _) => began_ms = Some(at_ms),
            Deed::Drill(Passed | Failed | Interrupted, _) => {
                all.extend(began_ms.take().map(|from_ms| from_ms..=at_ms))
            }
            Deed::Drill(Abandoned, _) => began_ms = None,
            _ => {}
        }
    }
    all
}

/// The last drill in which another node took a resource over.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) struct Proof {
    /// When, in milliseconds since the epoch.
    at_ms: i64,
    /// The fault.
    drill: String,
}

/// A failed drill that no later one has made up for.
#[derive(Debug, Default)]
struct FailedDrill {
    /// When, in milliseconds since the epoch.
    at_ms: i64,
    /// The resources that it has put in doubt, and whose failover has not been proved since.
    doubted: BTreeSet<String>,
}

/// What drills have shown, as far as the record reaches.
#[derive(Debug, Default)]
pub(crate) struct Results {
    /// The last proof of every configured resource, unless it has been withdrawn.
    pub(crate) proofs: BTreeMap<String, Option<Proof>>,
    /// The failed drills, by their fault.
    failed: BTreeMap<String, FailedDrill>,
}

impl Results {
    /// Reads them from the flight recorder.
    pub(crate) fn of_record() -> Result<Self, Failure> {
        let mut source = Source::from_environment()?;
        let view = View::of_status(&source.document()?, time::now_s());
        source.live()?;
        let story = Story::read(&Query::of_deeds(), Some(&mut source), None);
        Ok(Self::of(story.done(), Placement::of(&view).0.into_keys()))
    }

    /// Reads them from the latest actions, which the daemon has in its memory.
    pub(crate) fn of_latest(daemon: &mut Daemon, view: &View) -> Self {
        let records = history::of_cluster(daemon).unwrap_or_default().records;
        let dated = |record: &Record| Some((record.at_s.saturating_mul(1_000), Deed::of(record)?));
        let deeds = Vec::from_iter(records.iter().filter_map(dated));
        let deeds = deeds.iter().map(|(at_ms, deed)| (*at_ms, deed));
        Self::of(deeds, Placement::of(view).0.into_keys())
    }

    /// The table for people.
    pub(crate) fn lines(&self) -> Vec<String> {
        let width = self.proofs.keys().map(String::len).max().unwrap_or(0);
        let rows = self.proofs.iter().map(|(name, proof)| match proof {
            Some(Proof { at_ms, drill }) => {
                format!("  {name:width$}  {}  {drill}", history::shown(*at_ms))
            }
            None if self
                .failed
                .values()
                .any(|drill| drill.doubted.contains(name)) =>
            {
                format!("  {name:width$}  not since a drill FAILED")
            }
            None => format!("  {name:width$}  never, as far as the record reaches"),
        });
        let head = "Failover last proved by 'systole drill --live':".to_owned();
        std::iter::once(head)
            .chain(rows)
            .chain(self.failures())
            .collect()
    }

    /// A sentence on each failed drill.
    pub(crate) fn failures(&self) -> impl Iterator<Item = String> {
        self.failed.iter().map(|(what, drill)| {
            let doubt = match Vec::from_iter(drill.doubted.iter().map(String::as_str)).join(", ") {
                none if none.is_empty() => none,
                names => format!(", so {names} may not survive a failure"),
            };
            format!(
                "The drill '{what}' FAILED at {}{doubt}.",
                history::shown(drill.at_ms)
            )
        })
    }

    fn of<'d>(
        deeds: impl Iterator<Item = (i64, &'d Deed)>,
        configured: impl IntoIterator<Item = String>,
    ) -> Self {
        let (mut results, mut proofs, mut drill) = (Self::default(), BTreeMap::new(), "");
        for (at_ms, deed) in deeds {
            match deed {
                Deed::Drill(Began, fault) => drill = fault,
                Deed::Drill(Failed, fault) => _ = results.fail(fault, at_ms),
                Deed::Drill(Passed, fault) => _ = results.failed.remove(fault),
                Deed::Proved(names) => {
                    for name in names {
                        let drill = drill.to_owned();
                        proofs.insert(name.as_str(), Proof { at_ms, drill });
                    }
                    results.end_doubts(|doubted| names.iter().any(|name| name == doubted));
                }
                Deed::Withdrawn(names) => {
                    for name in names {
                        proofs.remove(name.as_str());
                        results.fail(drill, at_ms).doubted.insert(name.clone());
                    }
                }
                _ => {}
            }
        }
        let proofs = BTreeMap::from_iter(
            configured
                .into_iter()
                .map(|name| (name.clone(), proofs.remove(&*name))),
        );
        results.end_doubts(|doubted| !proofs.contains_key(doubted));
        Self { proofs, ..results }
    }

    fn fail(&mut self, what: &str, at_ms: i64) -> &mut FailedDrill {
        let drill = self.failed.entry(what.to_owned()).or_default();
        drill.at_ms = at_ms;
        drill
    }

    /// A failed drill is forgotten with the last of its doubts.
    fn end_doubts(&mut self, is_over: impl Fn(&str) -> bool) {
        self.failed.retain(|_, drill| {
            let had_none = drill.doubted.is_empty();
            drill.doubted.retain(|name| !is_over(name));
            had_none || !drill.doubted.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_drill_that_was_seen_to_its_end_has_a_period() {
        let deeds = [
            (1, "drill began: fence beta"),
            (5, "drill passed: fence beta"),
            (10, "drill began: move site"),
            (50, "drill was abandoned: move site"),
            (60, "drill FAILED: move site"),
            (70, "drill began: move site"),
            (80, "drill began: standby beta"),
            (85, "drill was interrupted: standby beta"),
            (90, "drill began: move site"),
        ];
        let deeds = deeds.map(|(at_ms, line)| (at_ms, Deed::of_line(line).unwrap()));
        let periods = periods_of(deeds.iter().map(|(at_ms, deed)| (*at_ms, deed)));
        assert_eq!(periods, [1..=5, 80..=85]);
    }

    #[test]
    fn the_history_has_the_figure_and_the_failures_of_a_drill() {
        let failures = ["probe 'mysql --password=sesame': it got no answer".to_owned()];
        let mut lines = vec!["drill began: move web".to_owned()];
        lines.extend(Summary::lines("move", 1_250, &failures));
        lines.extend(
            [
                "drill FAILED: move web",
                "drill began: standby beta",
                "drill passed: standby beta",
            ]
            .map(str::to_owned),
        );
        let all = Summary::all((7..).zip(lines.iter().map(String::as_str)));
        let [drill] = &all[..] else { panic!("{all:?}") };
        assert_eq!(
            (
                drill.began_ms,
                &*drill.name,
                drill.ok,
                drill.longest_outage_ms
            ),
            (7, "move", false, 1_250)
        );
        assert!(
            drill.failures[0].ends_with("it got no answer")
                && !drill.failures[0].contains("sesame")
        );
    }

    #[test]
    fn many_names_are_proved_in_lines_that_the_history_keeps_whole() {
        let names: Vec<String> = (0..40).map(|n| format!("resource-{n}")).collect();
        let lines = Deed::Proved(names.clone()).lines();
        assert!(lines.iter().all(|line| line.len() <= 200), "{lines:?}");
        let mut deeds = vec![Deed::Drill(Began, "fence beta".to_owned())];
        deeds.extend(lines.iter().filter_map(|line| Deed::of_line(line)));
        let read = Results::of((0..).zip(&deeds), names);
        assert!(
            read.proofs
                .values()
                .all(|proof| proof.as_ref().unwrap().drill == "fence beta")
        );
    }

    #[test]
    fn a_failed_drill_withdraws_a_proof_until_there_is_another() {
        let lines = [
            "drill began: standby alpha",
            "drill proved the failover of web, mail",
            "drill passed: standby alpha",
            "drill began: move web",
            "drill withdrew the proof of web",
            "drill FAILED: move web",
            "drill began: fence alpha",
            "drill proved the failover of web",
        ];
        let deeds = lines.map(|line| Deed::of_line(line).unwrap());
        let after = |count: usize, names: &[&str]| {
            let results = Results::of(
                (0..).zip(&deeds).take(count),
                names.iter().map(ToString::to_string),
            );
            (
                results.proofs.values().flatten().count(),
                results.failures().count(),
            )
        };
        assert_eq!(
            [3, 6, 8].map(|count| after(count, &["web", "mail"])),
            [(2, 0), (1, 1), (2, 0)]
        );
        assert_eq!(after(6, &["mail"]), (1, 0));
    }
}
