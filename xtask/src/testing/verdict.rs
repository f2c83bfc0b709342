//! Judges a job by how it has ended and by what it has printed.

use crate::run::Ending;

/// How much of a panic is repeated at the end: lines, and characters of each.
const PANIC_LINES: usize = 8;
const PANIC_WIDTH: usize = 300;

/// What a job runs.
pub(crate) enum Kind {
    /// A program of which only the exit code counts, such as the lints or a simulator.
    Check,
    /// The one test of this path in a test program, with `--show-output`.
    Test(String),
    /// The examples in comments, for which cargo prints one result for each crate.
    Examples,
}

#[derive(PartialEq, Debug)]
pub(crate) enum Verdict {
    /// So many tests or checks have passed.
    Passed(u64),
    /// The test cannot run here, or a part of it, for this reason.
    Skipped(String),
    Failed {
        /// How it has ended, unless it has reported the failure itself.
        how: Option<String>,
        /// The beginning of its panic.
        panic: Vec<String>,
    },
}

impl Kind {
    pub(super) fn judge(&self, ending: Ending, output: &str) -> Verdict {
        match (self, ending) {
            (Self::Test(path), _) => judge_test(path, ending, output),
            (Self::Check, Ending::Exit(0)) => Verdict::Passed(1),
            (Self::Examples, Ending::Exit(0)) => Verdict::Passed(passed_examples(output)),
            _ => Verdict::Failed {
                how: (!matches!(ending, Ending::Exit(_))).then(|| ending.to_string()),
                panic: Vec::new(),
            },
        }
    }
}

fn judge_test(path: &str, ending: Ending, output: &str) -> Verdict {
    // A test program ends with a list of its tests under "successes:" or "failures:". Its line "test result:" would prove less: it
    // may be that of another test program that the test has started, or count no test at all.
    let entry = format!("    {path}");
    let has_finished = output.lines().any(|line| line == entry);
    let how = match ending {
        Ending::Exit(0) if has_finished => {
            return skip_reasons(output).map_or(Verdict::Passed(1), Verdict::Skipped);
        }
        Ending::Exit(_) if has_finished => None,
        Ending::Exit(code) => Some(format!("ended early with exit code {code}")),
        Ending::Signal(_) if !has_finished => Some(format!("ended early: it {ending}")),
        _ => Some(ending.to_string()),
    };
    let panic = panic_of(path, output);
    Verdict::Failed { how, panic }
}

/// A test that cannot run here prints a line `skipped: REASON`.
fn skip_reasons(output: &str) -> Option<String> {
    let reasons = output.lines().map(str::trim).filter_map(|line| {
        line.strip_prefix("skipped: ")
            .or_else(|| line.strip_prefix("SKIPPED: "))
    });
    let reasons = Vec::from_iter(reasons);
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

fn panic_of(path: &str, output: &str) -> Vec<String> {
    let head = format!("thread '{path}'");
    let lines = output.lines().skip_while(|line| !line.starts_with(&head));
    let said = lines.take_while(|l| !l.starts_with("stack backtrace") && !l.starts_with("note:"));
    let short = |line: &str| line.chars().take(PANIC_WIDTH).collect();
    said.take(PANIC_LINES).map(short).collect()
}

fn passed_examples(output: &str) -> u64 {
    let passed = |line: &str| {
        let (count, _) = line.strip_prefix("test result: ok. ")?.split_once(' ')?;
        count.parse::<u64>().ok()
    };
    output.lines().filter_map(passed).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    const STARTED: &str = "\nrunning 1 test\n";
    const PASSED: &str = "test m::a - should panic ... ok\n\nsuccesses:\n\nsuccesses:\n    m::a\n\n\
                          test result: ok. 1 passed; 0 failed; 0 ignored\n";
    const OF_A_CHILD: &str = "test m::b ... ok\n\ntest result: ok. 1 passed; 0 failed; 0 ignored\n";
    const PANICKED: &str = "test m::a ... FAILED\n\nsuccesses:\n\nsuccesses:\n\nfailures:\n\n\
                            thread 'm::a' (7) panicked at a.rs:1:1:\nit is wrong\nnote: run with\n\n\
                            failures:\n    m::a\n\ntest result: FAILED. 0 passed; 1 failed\n";

    fn of_test(ending: Ending, output: &[&str]) -> Verdict {
        Kind::Test("m::a".into()).judge(ending, &output.concat())
    }

    fn failed(how: &str) -> Verdict {
        Verdict::Failed {
            how: Some(how.into()),
            panic: Vec::new(),
        }
    }

    #[test]
    fn a_test_passes_only_if_it_has_run_to_its_end() {
        let well = Ending::Exit(0);
        let whole = [STARTED, OF_A_CHILD, PASSED, OF_A_CHILD];
        assert_eq!(of_test(well, &whole), Verdict::Passed(1));
        let early = failed("ended early with exit code 0");
        assert_eq!(of_test(well, &[STARTED]), early);
        assert_eq!(of_test(well, &[STARTED, OF_A_CHILD]), early);
        let aborted = failed("ended early: it was killed by SIGABRT");
        assert_eq!(of_test(Ending::Signal(6), &[STARTED]), aborted);
        let late = failed("timed out and was killed");
        assert_eq!(of_test(Ending::TimedOut, &whole), late);
    }

    #[test]
    fn a_test_is_skipped_once_and_only_if_it_does_not_fail() {
        let skips = "skipped: no root\nskipped: no IPv6\n";
        let skipped = Verdict::Skipped("no root; no IPv6".into());
        assert_eq!(of_test(Ending::Exit(0), &[skips, PASSED]), skipped);
        let panic = ["thread 'm::a' (7) panicked at a.rs:1:1:", "it is wrong"];
        let panic = panic.map(str::to_owned).to_vec();
        let failed = Verdict::Failed { how: None, panic };
        assert_eq!(of_test(Ending::Exit(101), &[skips, PANICKED]), failed);
    }

    #[test]
    fn a_check_is_judged_by_its_end_and_examples_are_counted() {
        assert_eq!(Kind::Check.judge(Ending::Exit(0), ""), Verdict::Passed(1));
        let killed = Kind::Check.judge(Ending::Signal(9), "");
        assert_eq!(killed, failed("was killed by SIGKILL"));
        let crates = [OF_A_CHILD, "test result: ok. 12 passed; 0 failed\n"].concat();
        let of_examples = |code| Kind::Examples.judge(Ending::Exit(code), &crates);
        assert_eq!(of_examples(0), Verdict::Passed(13));
        assert!(matches!(of_examples(101), Verdict::Failed { .. }));
    }
}
