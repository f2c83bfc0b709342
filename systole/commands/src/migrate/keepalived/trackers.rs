//! Turns what an instance tracks (scripts, processes and interfaces) into checks that every node runs.

use super::{
    commands::{self, Command},
    fates,
    syntax::{self, Statement},
};
use crate::migrate::report::{Fate, Report};
use process::shell::typed;
use std::collections::BTreeMap;

const USUAL_INTERVAL_MS: u64 = 1000;
/// A change of an interface is noticed at once, so this is only in case the kernel does not tell of it.
const INTERFACE_INTERVAL_MS: u64 = 10_000;
/// The time for a look at the processes or an interface, which must not fail only because the node is busy.
const LOOK_MS: u64 = 10_000;
const WEIGHTS: std::ops::RangeInclusive<i64> = -254..=254;
/// The most attempts in a row that the agent takes.
const ATTEMPTS: std::ops::RangeInclusive<i64> = 1..=100;

/// A question whose answer makes a node fit, or fitter, for an address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tracker {
    pub(super) name: String,
    pub(super) question: Question,
    /// It passes where the answer is no.
    pub(super) is_reversed: bool,
    pub(super) interval_ms: u64,
    pub(super) timeout_ms: u64,
    pub(super) failures: i64,
    pub(super) successes: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Question {
    /// Whether this command exits with 0.
    Command(Command),
    /// Whether this interface is up and has a carrier.
    Interface(String),
}

impl Tracker {
    pub(super) fn command(&self) -> Option<&Command> {
        match &self.question {
            Question::Command(command) => Some(command),
            Question::Interface(_) => None,
        }
    }
}

/// A tracker as an instance uses it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tracked {
    pub(super) tracker: Tracker,
    /// Above 0, this is added to the priority while the command succeeds; below 0, while it fails. With 0, a failure bars the node.
    pub(super) weight: i64,
    pub(super) kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Script,
    Process,
    Interface,
}

/// The scripts and processes that a file has defined so far, each with its own weight and whether that is reversed.
#[derive(Default)]
pub(super) struct Definitions(BTreeMap<(Kind, String), (Tracked, bool)>);

impl Definitions {
    /// Reads a `vrrp_script`. `user` is the `script_user` with its group, or empty.
    pub(super) fn script(&mut self, block: &Statement, user: &[String], report: &mut Report) {
        let (mut tracked, mut is_reversed) = (
            Tracked::of(Kind::Script, block.value(), String::new()),
            false,
        );
        let (mut line, mut user, mut timeout_ms) = (None, user, None);
        for it in &block.block {
            let tracker = &mut tracked.tracker;
            match it.keyword.as_str() {
                "script" => line = command(it, block.value(), report),
                "interval" => {
                    let ms = it.time_ms(report).unwrap_or_default();
                    tracker.interval_ms = ms.max(USUAL_INTERVAL_MS);
                }
                "timeout" => timeout_ms = it.time_ms(report).filter(|ms| *ms > 0),
                "fall" => tracker.failures = it.number(ATTEMPTS, report).unwrap_or(1),
                "rise" => tracker.successes = it.number(ATTEMPTS, report).unwrap_or(1),
                "user" => user = &it.values,
                "weight" => {
                    tracked.weight = it.number(WEIGHTS, report).unwrap_or_default();
                    is_reversed = it.has("reverse");
                }
                "init_fail" => {
                    let text = "a check always counts as failed until it has passed";
                    report.about_once("init_fail", (Fate::Taken, text));
                }
                _ => fates::leave(it, report),
            }
        }
        let Some(line) = line else {
            return block.refuse("it has no script", report);
        };
        tracked.tracker.question = Question::Command(Command::new(line, user));
        tracked.tracker.timeout_ms = timeout_ms.unwrap_or(tracked.tracker.interval_ms);
        let key = (Kind::Script, block.value().to_owned());
        self.0.insert(key, (tracked, is_reversed));
    }

    /// Reads a `vrrp_track_process`.
    pub(super) fn process(&mut self, block: &Statement, report: &mut Report) {
        let (mut words, mut matching, mut is_full) = (&[][..], None, false);
        let (mut least, mut most, mut weight, mut is_reversed) = (None, None, 0, false);
        for it in &block.block {
            match it.keyword.as_str() {
                "process" => words = &it.values,
                "param_match" => matching = Some(it.value()),
                "full_command" => is_full = true,
                "quorum" => least = it.number(1..=65_535, report),
                "quorum_max" => most = it.number(0..=65_535, report),
                "weight" => {
                    weight = it.number(WEIGHTS, report).unwrap_or_default();
                    is_reversed = it.has("reverse");
                }
                _ => fates::leave(it, report),
            }
        }
        if words.is_empty() {
            return block.refuse("it has no process", report);
        }
        let pattern = literal(&syntax::unescaped(&words.join(" ")));
        let selection = match (matching, words.len()) {
            (None, 1) if !is_full => format!("-x -- {}", typed(&pattern)),
            (Some("initial"), 2..) => format!("-f -- {}", typed(&format!("^{pattern}"))),
            (Some("partial"), 2..) | (None, 1) => {
                format!("-f -- {}", typed(&format!("^{pattern}( |$)")))
            }
            _ => format!("-f -x -- {}", typed(&pattern)),
        };
        let least = least.unwrap_or(i64::from(most != Some(0)));
        let upper = most.map(|most| format!(" && [ \"$n\" -le {most} ]"));
        let command = format!(
            "n=$(pgrep -c {selection}); [ \"$n\" -ge {least} ]{}",
            upper.unwrap_or_default()
        );
        let tracked = Tracked {
            weight,
            ..Tracked::of(Kind::Process, block.value(), command)
        };
        let key = (Kind::Process, block.value().to_owned());
        self.0.insert(key, (tracked, is_reversed));
    }

    /// Reads a `track_script`, `track_process` or `track_interface`. Returns `None` for any other statement.
    pub(super) fn tracked(&self, list: &Statement, report: &mut Report) -> Option<Vec<Tracked>> {
        let kind = match list.keyword.as_str() {
            "track_script" => Kind::Script,
            "track_process" => Kind::Process,
            "track_interface" => Kind::Interface,
            _ => return None,
        };
        if !list.values.is_empty() {
            list.refuse("expected a list in braces", report);
        }
        let entries = list.block.iter();
        Some(
            entries
                .filter_map(|it| self.entry(kind, it, report))
                .collect(),
        )
    }

    fn entry(&self, kind: Kind, entry: &Statement, report: &mut Report) -> Option<Tracked> {
        let name = &entry.keyword;
        let defined = match kind {
            Kind::Interface => Some((Tracked::interface(name), false)),
            _ => self.0.get(&(kind, name.clone())).cloned(),
        };
        let Some((mut tracked, mut is_reversed)) = defined else {
            let text = "this is not defined further up, so keepalived did not track it, and nothing does now";
            report.about_once(&format!("{name} ({})", entry.place), (Fate::Open, text));
            return None;
        };
        match entry.value() {
            "" => {}
            "weight" => {
                tracked.weight = entry.number_in(entry.after("weight")?, WEIGHTS, report)?;
                let is_plain = entry.has("noreverse") || entry.has("no_reverse");
                is_reversed = !is_plain && (is_reversed || entry.has("reverse"));
            }
            _ => entry.refuse(
                "expected one name on each line, and perhaps its weight",
                report,
            ),
        }
        Some(if is_reversed {
            tracked.reversed()
        } else {
            tracked
        })
    }

    /// Reports the definitions that none of these uses.
    pub(super) fn report_unused(&self, used: &[&Tracked], report: &mut Report) {
        for (kind, name) in self.0.keys() {
            let names = [name.clone(), format!("not-{name}")];
            if !used
                .iter()
                .any(|it| it.kind == *kind && names.contains(&it.tracker.name))
            {
                let text = "no instance tracked this, so it is left out";
                report.about_once(name, (Fate::Changed, text));
            }
        }
    }
}

impl Tracked {
    fn of(kind: Kind, name: &str, line: String) -> Self {
        let tracker = Tracker {
            name: name.to_owned(),
            question: Question::Command(Command { line, user: None }),
            is_reversed: false,
            interval_ms: USUAL_INTERVAL_MS,
            timeout_ms: LOOK_MS,
            failures: 1,
            successes: 1,
        };
        Self {
            tracker,
            weight: 0,
            kind,
        }
    }

    /// Bars a node on which this interface is down or has no carrier.
    pub(super) fn interface(name: &str) -> Self {
        let mut new = Self::of(Kind::Interface, &format!("link-{name}"), String::new());
        new.tracker.question = Question::Interface(name.to_owned());
        new.tracker.interval_ms = INTERFACE_INTERVAL_MS;
        new
    }

    fn reversed(mut self) -> Self {
        let tracker = &mut self.tracker;
        tracker.name = format!("not-{}", tracker.name);
        tracker.is_reversed = true;
        std::mem::swap(&mut tracker.failures, &mut tracker.successes);
        self.weight = -self.weight;
        self
    }
}

fn command(script: &Statement, name: &str, report: &mut Report) -> Option<String> {
    let subject = format!("vrrp_script {name}");
    if script.values.len() > 1 {
        let text =
            "its script is not in quotes, so only the first word counts, as it did for keepalived";
        report.about_once(&subject, (Fate::Open, text));
    }
    commands::line(script, &subject, report)
}

/// The regular expression that matches only this text.
fn literal(text: &str) -> String {
    let escaped = |c: char| {
        "\\.[]()*+?{}|^$"
            .contains(c)
            .then_some('\\')
            .into_iter()
            .chain([c])
    };
    text.chars().flat_map(escaped).collect()
}
