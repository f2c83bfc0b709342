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
    report::{self, Run},
};
use serde_json::{Value, json};
use std::{
    fs::{self, OpenOptions},
    io,
    path::{Path, PathBuf},
};
use transport::config::Config;

/// The number of reports that a node keeps.
const KEPT: usize = 50;

/// How the name of a kept report begins.
const STAMP: &str = "%Y-%m-%dT%H:%M:%S";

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

    /// Keeps the figures where `systole availability` and the web page find them. Everybody may read them there, so events and
    /// the names of probes are left out.
    pub(super) fn keep(&self, config: &Config) -> Result<(), Failure> {
        let directory = config.paths.drills_dir();
        let time = self
            .events
            .first()
            .map_or_else(jiff::Timestamp::now, |event| {
                jiff::Timestamp::from_millisecond(event.at_ms).unwrap_or_default()
            });
        let time = time
            .to_zoned_datetime(jiff::tz::TimeZone::system())
            .strftime(STAMP)
            .to_string();
        let file = directory.join(format!("{time}-{}.json", self.name));
        fs::create_dir_all(&directory)
            .and_then(|()| fs::write(&file, format!("{:#}\n", self.figures())))
            .and_then(|()| prune(&directory, KEPT))
            .map_err(|error| unwritable(&file, &error))
    }

    fn broken(&self) -> Vec<String> {
        let all = self.checks.iter();
        all.flat_map(|c| c.broken.iter().map(|what| format!("{}: {what}", c.name)))
            .collect()
    }

    /// The report that everybody may read.
    fn figures(&self) -> Value {
        json!(self.report_of(self.measured()))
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

/// Removes all but the newest reports that drills have kept. What an administrator has copied there stays.
fn prune(directory: &Path, kept: usize) -> io::Result<()> {
    let is_ours = |file: &PathBuf| {
        let name = file.file_name().unwrap_or_default().as_encoded_bytes();
        let report = || serde_json::from_slice::<Value>(&fs::read(file).ok()?).ok();
        jiff::fmt::strtime::BrokenDownTime::parse_prefix(STAMP, name).is_ok()
            && report().is_some_and(|r| r["live"] == true && r.get("prediction").is_none())
    };
    let files = fs::read_dir(directory)?.flatten().map(|entry| entry.path());
    let mut ours: Vec<PathBuf> = files.filter(is_ours).collect();
    ours.sort();
    ours.iter().rev().skip(kept).try_for_each(fs::remove_file)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_of_our_own_reports_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let files = [
            (
                "2026-01-01T10:00:00-node-crash.json",
                r#"{"drill": "of a lab"}"#,
                true,
            ),
            ("2026-01-02T10:00:00-move.json", r#"{"live": true}"#, false),
            ("2026-01-03T10:00:00-fence.json", r#"{"live": true}"#, true),
            ("2026-01-04T10:00:00-fail.json", r#"{"live": true}"#, true),
            ("1-audit.json", r#"{"live": true}"#, true),
        ];
        for (name, text, _) in files {
            fs::write(dir.path().join(name), text).unwrap();
        }
        prune(dir.path(), 2).unwrap();
        for (name, _, stays) in files {
            assert_eq!(dir.path().join(name).exists(), stays, "{name}");
        }
    }
}
