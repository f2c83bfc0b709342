//! Runs the chosen tests and checks side by side, each in its own process, and records what each has cost.
//!
//! A test that needs more than cargo is marked `#[ignore = "REASON"]`, so that plain `cargo test` does not show it as passed.
//! The reason's first words say which [`Tier`] runs it.

mod catalog;
mod choice;
mod meter;
mod pool;
mod times;

pub use choice::{Choice, Tier};
pub(crate) use {
    catalog::{Catalog, Executables},
    choice::Selection,
    pool::{Job, Lane},
};

use crate::{run, tally::Tally};
use std::path::PathBuf;
use times::Times;

/// Returns a file in which a run leaves something for the next.
pub(crate) fn kept_file(name: &str) -> PathBuf {
    let folder = run::target().join("tests");
    // Writing the file reports a folder that is missing.
    let _ = std::fs::create_dir_all(&folder);
    folder.join(name)
}

/// Runs the jobs, the longest first. Their times are written to `target/tests/times.tsv`.
pub(crate) fn run_all(jobs: Vec<Job>, selection: &mut Selection, tally: &mut Tally) {
    let (mut expected, mut measured) = (Times::expected(), Times::default());
    pool::run(jobs, &expected, |job, ran, cost| {
        selection.note(&job.name, ran.ok);
        let step = format!("{} ({cost})", job.name);
        if job.is_test {
            tally.test(&step, &ran, cost.is_notable());
        } else {
            tally.program(&step, &ran);
        }
        if ran.ok {
            measured.insert(job.name, cost);
        }
    });
    measured.print_summary();
    let mut written = measured.write(&kept_file("times.tsv"));
    if selection.records_times() {
        written = written.and_then(|()| expected.record(measured, selection.is_everything()));
    }
    if let Err(error) = written {
        tally.check(&format!("the times are recorded: {error}"), false);
    }
}
