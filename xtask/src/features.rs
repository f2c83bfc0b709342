//! Checks that the tests of all crates share their builds, and that the shipped executable gets nothing from that.
//! `tests/features` says how.

use crate::{
    programs::SHARED_FEATURES,
    run::{self, cargo},
    tally::Tally,
};
use std::{collections::BTreeSet, io};

/// The feature by which tests can stop tokio's clock.
const FOR_TESTS: &str = "test-util";

pub(crate) fn check(tally: &mut Tally) {
    if let Err(error) = compare(tally) {
        tally.fail(&format!("cannot list the features: {error}"));
    }
}

fn compare(tally: &mut Tally) -> io::Result<()> {
    let shared = builds(&["--workspace"])?;
    let members = builds(&["--workspace", "--depth=0"])?;
    let mut differing = BTreeSet::new();
    for member in members.iter().filter_map(|line| line.split(' ').next()) {
        let own = builds(&["-p", member])?;
        let library = |line: &String| Some(line.split(' ').next()?.to_owned());
        differing.extend(own.difference(&shared).filter_map(library));
    }
    let mut what = format!("{SHARED_FEATURES} gives the tests of every crate the same features");
    if !differing.is_empty() {
        what = format!(
            "{what}, also of {}",
            Vec::from_iter(differing.clone()).join(", ")
        );
    }
    tally.claim(&what, differing.is_empty());
    let is_for_tests = |line: &String| line.contains(FOR_TESTS);
    let shipped = builds(&["--edges=no-dev"])?;
    tally.claim(
        &format!("only tests get the feature {FOR_TESTS}"),
        shared.iter().any(is_for_tests) && !shipped.iter().any(is_for_tests),
    );
    Ok(())
}

/// Returns the crates that these arguments of cargo build, each with its features.
fn builds(selection: &[&str]) -> io::Result<BTreeSet<String>> {
    let mut tree = cargo(&["tree", "--locked", "--prefix=none", "--format={p} {f}"]);
    let tree = run::output(tree.args(selection))?;
    let lines = tree.lines().map(|line| line.trim_end_matches("(*)").trim());
    Ok(lines
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
        .collect())
}
