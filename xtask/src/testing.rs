//! Runs the chosen tests and checks side by side, each in its own process, and records what each has cost.
//!
//! A test that needs more than cargo is marked `#[ignore = "REASON"]`, so that plain `cargo test` does not show it as passed.
//! The reason's first words say which [`Tier`] runs it.

mod catalog;
mod choice;
mod failures;
mod meter;
mod pool;
mod times;
mod verdict;

pub use choice::{Choice, Tier};
pub(crate) use {
    catalog::{Catalog, Executables},
    choice::{Known, Selection, of_package},
    pool::{Job, Lane},
    verdict::Kind,
};

use crate::{run, tally::Tally};
use std::path::PathBuf;
use {pool::Report, times::Times, verdict::Verdict};

/// Returns a file in which a run leaves something for the next.
pub(crate) fn kept_file(name: &str) -> PathBuf {
    let folder = run::target().join("tests");
    // Writing the file reports a folder that is missing.
    let _ = std::fs::create_dir_all(&folder);
    folder.join(name)
}

/// Runs the jobs, the longest first. Their times are written to `target/tests/times.tsv`.
pub(crate) fn run_all(jobs: Vec<Job>, selection: &Selection, tally: &mut Tally) {
    let (mut expected, mut measured) = (Times::expected(), Times::default());
    pool::run(jobs, &expected, |job, report| {
        let verdict = job.kind.judge(report.ending, &report.output);
        let ok = !matches!(verdict, Verdict::Failed { .. });
        selection.note(&job.name, ok);
        record(&job, &report, verdict, tally);
        if ok {
            measured.insert(job.name, report.cost);
        }
    });
    measured.print_summary();
    let mut written = measured.write(&kept_file("times.tsv"));
    if selection.records_times() {
        written = written.and_then(|()| expected.record(measured, selection.is_everything()));
    }
    if let Err(error) = written {
        tally.fail(&format!("cannot record the times: {error}"));
    }
}

/// Counts a job, and shows its output if it has failed. A test that has passed gets a line only if it is notable.
fn record(job: &Job, report: &Report, verdict: Verdict, tally: &mut Tally) {
    let (name, cost) = (&job.name, report.cost);
    match verdict {
        Verdict::Passed(count) => {
            if cost.is_notable() || !matches!(job.kind, Kind::Test(_)) {
                println!("ok     {name} ({cost})");
            }
            tally.add_passed(count);
        }
        Verdict::Skipped(reason) => tally.skip(&format!("{name}: {reason}")),
        Verdict::Failed { how, panic } => {
            let what = how.map_or_else(|| name.clone(), |how| format!("{name} {how}"));
            println!("{}FAILED {what} ({cost})", report.output);
            tally.add_failure(what, panic);
        }
    }
}
