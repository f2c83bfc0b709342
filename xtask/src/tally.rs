//! Counts what ran, what failed, and what was skipped and why.

use crate::run::{self, Outcome, Show};
use std::{
    io,
    path::PathBuf,
    process::{Command, ExitCode},
    time::{Duration, Instant},
};

/// How much of a panic is repeated at the end: lines, and characters of each.
const PANIC_LINES: usize = 8;
const PANIC_WIDTH: usize = 300;

const LINTER_DEADLINE: Duration = Duration::from_secs(10 * 60);

/// The counters behind the last line of `verify` and `test`.
#[derive(Default)]
pub struct Tally {
    /// The current group of checks and its start time.
    under_way: Option<(&'static str, Instant)>,
    /// The durations of the previous groups.
    took: Vec<(&'static str, Duration)>,
    passed: u64,
    failures: Vec<String>,
    failed: u64,
    /// The first lines of what failed tests said. The end of a long log may be all that is kept.
    panics: Vec<String>,
    skipped: Vec<String>,
    /// How many tests belong to a later tier, and its command.
    left: Vec<(usize, &'static str)>,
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
            self.took.push((name, began.elapsed()));
        }
    }

    /// Adds the counters of checks that ran in parallel.
    pub fn absorb(&mut self, mut other: Self) {
        other.end_group();
        self.took.extend(other.took);
        self.passed += other.passed;
        self.failed += other.failed;
        self.failures.extend(other.failures);
        self.panics.extend(other.panics);
        self.skipped.extend(other.skipped);
        self.left.extend(other.left);
    }

    /// Records the result of a check. `name` describes what must be true.
    pub fn check(&mut self, name: &str, ok: bool) {
        if ok {
            self.passed += 1;
        } else {
            self.failed += 1;
            self.failures.push(name.to_owned());
        }
        println!("{} {name}", if ok { "ok    " } else { "FAILED" });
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

    /// Records the verdict of a program, and shows its output if it has failed.
    pub(crate) fn program(&mut self, step: &str, ran: &Outcome) {
        if !ran.ok {
            print!("{}", ran.output);
        }
        self.check(step, ran.ok);
    }

    /// Adds the counters from the output of a test program, and shows that output if it has failed. A test that has passed gets a
    /// line only if it is notable.
    pub(crate) fn test(&mut self, step: &str, ran: &Outcome, is_notable: bool) {
        if !ran.ok {
            println!("{}FAILED {step}", ran.output);
        } else if !skips(&ran.output).is_empty() {
            println!("skip   {step}");
        } else if is_notable {
            println!("ok     {step}");
        }
        self.count(step, ran);
    }

    fn count(&mut self, step: &str, ran: &Outcome) {
        let (ended_well, failed) = counts(&ran.output);
        let skipped = skips(&ran.output);
        self.passed += ended_well.saturating_sub(skipped.len() as u64);
        self.skipped.extend(skipped);
        if ran.ok {
            return;
        }
        self.failed += failed.max(1);
        self.panics.extend(panics(&ran.output));
        self.failures.extend(match failed {
            0 => vec![format!("{step}: did not build, or ended early")],
            _ => failed_tests(&ran.output),
        });
    }

    /// Returns the number of failures so far.
    pub fn failed(&self) -> u64 {
        self.failed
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
        let left: usize = self.left.iter().map(|(tests, _)| tests).sum();
        let (passed, failed, skipped) = (self.passed, self.failed, self.skipped.len() + left);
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

/// Returns the numbers of a test program's own result, which is its last: tests may show the output of other test programs.
/// The output of cargo for examples in comments has one program for each crate.
fn counts(output: &str) -> (u64, u64) {
    let results = output.lines().filter(|l| l.starts_with("test result:"));
    let mut results: Vec<&str> = results.collect();
    if !output.contains("   Doc-tests ") {
        results.drain(..results.len().saturating_sub(1));
    }
    let sum = |word| results.iter().map(|line| number_before(line, word)).sum();
    (sum(" passed"), sum(" failed"))
}

fn number_before(line: &str, word: &str) -> u64 {
    let before = line.split(word).next().unwrap_or_default();
    let digits = before.rsplit(|c: char| !c.is_ascii_digit()).next();
    digits.and_then(|d| d.parse().ok()).unwrap_or(0)
}

/// Returns the reasons of skipped tests. A test that cannot run here prints a line `skipped: REASON`.
fn skips(output: &str) -> Vec<String> {
    let lines = output.lines().map(str::trim);
    let reasons = lines.filter_map(|l| {
        l.strip_prefix("skipped: ")
            .or_else(|| l.strip_prefix("SKIPPED: "))
    });
    reasons.map(str::to_owned).collect()
}

fn failed_tests(output: &str) -> Vec<String> {
    let lines = output.lines().map(str::trim);
    let failed = lines.filter_map(|l| l.strip_prefix("test ")?.strip_suffix(" ... FAILED"));
    failed.map(str::to_owned).collect()
}

/// Returns the beginning of each failed test's panic.
fn panics(output: &str) -> Vec<String> {
    let of_test = |name: String| {
        let head = format!("thread '{name}'");
        let lines = output.lines().skip_while(move |l| !l.starts_with(&head));
        let said =
            lines.take_while(|l| !l.starts_with("stack backtrace") && !l.starts_with("note:"));
        let short = said.take(PANIC_LINES);
        short.map(|line| line.chars().take(PANIC_WIDTH).collect())
    };
    failed_tests(output).into_iter().flat_map(of_test).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTPUT: &str = "\
running 3 tests
test a ... ok
test b ... FAILED
test c ... ok
skipped: c: no namespaces here
thread 'b' (7) panicked at b.rs:1:1:
it is wrong
note: run with `RUST_BACKTRACE=1`
test result: ok. 12 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.00s
test result: FAILED. 2 passed; 1 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.00s
";

    fn after_failing_with(output: &str) -> Tally {
        let (mut tally, output) = (Tally::default(), output.to_owned());
        // Prints nothing, because this test's own output is counted, too.
        tally.count("unit", &Outcome { ok: false, output });
        tally
    }

    #[test]
    fn a_program_that_a_test_has_started_is_not_counted() {
        assert_eq!(counts(OUTPUT), (2, 1));
        assert_eq!(counts(&format!("   Doc-tests x\n{OUTPUT}")), (14, 1));
        assert_eq!(failed_tests(OUTPUT), ["b"]);
        assert_eq!(panics(OUTPUT)[1..], ["it is wrong"]);
    }

    #[test]
    fn a_skipped_test_is_not_a_passed_one() {
        let tally = after_failing_with(OUTPUT);
        assert_eq!((tally.passed, tally.failed), (1, 1));
        assert_eq!(tally.skipped, ["c: no namespaces here"]);
    }

    #[test]
    fn a_broken_build_is_a_failure() {
        let tally = after_failing_with("error: could not compile");
        assert_eq!(tally.failed(), 1);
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
