//! Counts what ran, what failed, and what was skipped and why.

use crate::run::{self, Show};
use std::{
    io,
    path::PathBuf,
    process::{Command, ExitCode},
    time::{Duration, Instant},
};

const LINTER_DEADLINE: Duration = Duration::from_secs(10 * 60);

/// The counters behind the last line of `verify` and `test`.
#[derive(Default)]
pub struct Tally {
    /// The current group of checks and its start time.
    under_way: Option<(&'static str, Instant)>,
    /// The durations of the previous groups.
    took: Vec<(String, Duration)>,
    passed: u64,
    failures: Vec<String>,
    /// The first lines of what failed tests said. The end of a long log may be all that is kept.
    panics: Vec<String>,
    skipped: Vec<String>,
    /// How many tests belong to a later tier, and its command.
    left: Vec<(usize, &'static str)>,
    /// What to do about the failures.
    advice: Option<String>,
}

impl Tally {
    /// Begins a group of checks, whose duration is measured.
    pub fn group(&mut self, name: &'static str) {
        self.end_group();
        self.under_way = Some((name, Instant::now()));
    }

    /// Ends the current group of checks.
    pub fn end_group(&mut self) {
        if let Some((name, began)) = self.under_way.take() {
            self.took.push((name.to_owned(), began.elapsed()));
        }
    }

    /// Adds the counters of other checks.
    pub(crate) fn absorb(&mut self, mut other: Self) {
        other.end_group();
        self.took.extend(other.took);
        self.passed += other.passed;
        self.failures.extend(other.failures);
        self.panics.extend(other.panics);
        self.skipped.extend(other.skipped);
        self.left.extend(other.left);
        self.advice = self.advice.take().or(other.advice);
    }

    /// Adds the counters of checks that ran at the same time as a build.
    pub(crate) fn absorb_beside_build(&mut self, mut other: Self) {
        other.end_group();
        for (name, _) in &mut other.took {
            name.push_str(", during the build");
        }
        self.absorb(other);
    }

    /// Records the result of a check under its name.
    pub fn check(&mut self, name: &str, ok: bool) {
        if ok {
            println!("ok     {name}");
            self.passed += 1;
        } else {
            self.fail(name);
        }
    }

    /// Records the result of a check that is named by a sentence which must be true.
    pub(crate) fn claim(&mut self, sentence: &str, is_true: bool) {
        match is_true {
            true => self.check(sentence, true),
            false => self.fail(&format!("it is not true that {sentence}")),
        }
    }

    /// Records a step that only prepares for tests, such as a build. It counts only if it has failed, with this text.
    pub(crate) fn require(&mut self, ok: bool, failure: &str) {
        if !ok {
            self.fail(failure);
        }
    }

    /// Records what has gone wrong.
    pub(crate) fn fail(&mut self, what: &str) {
        println!("FAILED {what}");
        self.add_failure(what.to_owned(), Vec::new());
    }

    /// Counts tests as passed, and prints nothing.
    pub(crate) fn add_passed(&mut self, tests: u64) {
        self.passed += tests;
    }

    /// Counts a failure, and prints nothing before the summary.
    pub(crate) fn add_failure(&mut self, what: String, panic: Vec<String>) {
        self.failures.push(what);
        self.panics.extend(panic);
    }

    /// Sets a line that follows the failures in the summary.
    pub(crate) fn advise(&mut self, advice: String) {
        self.advice = Some(advice);
    }

    /// Records whether a file could be made, and returns it.
    pub(crate) fn made(&mut self, what: &str, file: io::Result<PathBuf>) -> Option<PathBuf> {
        match &file {
            Ok(file) => self.check(&format!("{what}: {}", file.display()), true),
            Err(error) => self.check(&format!("{what}: {error}"), false),
        }
        file.ok()
    }

    /// Runs a linter and records its verdict. One that is not installed is skipped.
    pub(crate) fn linter(&mut self, command: &mut Command) {
        let name = command.get_program().to_string_lossy().into_owned();
        match run::exists(&name) {
            true => self.check(
                &name,
                run::run(command, Show::OnlyFailure, LINTER_DEADLINE).ok,
            ),
            false => self.skip(&format!("{name}: it is not installed")),
        }
    }

    /// Records something that could not run here, and the reason.
    pub fn skip(&mut self, what: &str) {
        println!("skip   {what}");
        self.skipped.push(what.to_owned());
    }

    /// Counts tests as skipped because another command runs them.
    pub(crate) fn leave(&mut self, tests: usize, command: &'static str) {
        self.left.extend((tests > 0).then_some((tests, command)));
    }

    /// Returns the number of failures so far.
    pub fn failed(&self) -> u64 {
        self.failures.len() as u64
    }

    /// Prints durations, skipped checks, failures and the last line, and returns the exit code.
    pub fn finish(mut self) -> ExitCode {
        self.end_group();
        println!();
        for (name, took) in &self.took {
            let seconds = took.as_secs();
            println!("{:4} min {:02} s  {name}", seconds / 60, seconds % 60);
        }
        for what in &self.skipped {
            println!("skipped: {what}");
        }
        for (tests, command) in &self.left {
            println!("skipped: {tests} tests that '{command}' runs");
        }
        for line in &self.panics {
            println!("    {line}");
        }
        for what in &self.failures {
            println!("failed: {what}");
        }
        if let Some(advice) = &self.advice {
            println!("{advice}");
        }
        let left: usize = self.left.iter().map(|(tests, _)| tests).sum();
        let (passed, failed, skipped) = (self.passed, self.failed(), self.skipped.len() + left);
        println!("{passed} passed, {failed} failed, {skipped} skipped");
        match failed {
            0 => ExitCode::SUCCESS,
            _ => ExitCode::FAILURE,
        }
    }
}

/// Parses a line of a test script: `ok COMMAND`, `noisy COMMAND: ERROR`, `FAIL COMMAND: REASON`, or a metric of the exporter.
pub fn script_result(line: &str) -> Option<(&str, bool)> {
    let word = line.split(' ').next().unwrap_or_default();
    match word {
        "ok" => Some((line.trim_start_matches("ok "), true)),
        "noisy" | "FAIL" => Some((line, false)),
        _ if word.starts_with("ha_cluster_scrape_success") => Some((line, line.ends_with(" 1"))),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_counts_only_if_it_fails() {
        let mut tally = Tally::default();
        tally.require(true, "one does not build");
        tally.require(false, "another does not build");
        assert_eq!(tally.passed, 0);
        assert_eq!(tally.failures, ["another does not build"]);
    }

    #[test]
    fn a_failure_does_not_state_what_should_have_been() {
        let mut tally = Tally::default();
        tally.claim("cib is pure", false);
        assert_eq!(tally.failures, ["it is not true that cib is pure"]);
    }

    #[test]
    fn lines_of_trials() {
        assert_eq!(script_result("ok pcs status"), Some(("pcs status", true)));
        assert_eq!(
            script_result("noisy crm x: ERROR: y").map(|r| r.1),
            Some(false)
        );
        assert_eq!(script_result("FAIL crm x: y").map(|r| r.1), Some(false));
        let scraped = r#"ha_cluster_scrape_success{collector="pacemaker"} "#;
        assert_eq!(
            script_result(&format!("{scraped}0")).map(|r| r.1),
            Some(false)
        );
        assert_eq!(
            script_result(&format!("{scraped}1")).map(|r| r.1),
            Some(true)
        );
        assert_eq!(script_result("ts=2026 level=warn"), None);
    }
}
