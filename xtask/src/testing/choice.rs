//! Which tests and checks a run is made of, and which have failed before.

use super::kept_file;
use crate::tally::Tally;
use clap::Args;
use std::{collections::BTreeSet, fs};

/// The names of what has failed and not passed since, one on each line.
const FAILED: &str = "failed.txt";

/// How much is tested. Each tier includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Tier {
    /// What needs nothing but cargo.
    Verify,
    /// Tests that are ignored because of "needs …": a lab, root, a package or data.
    Test,
    /// Tests that are ignored as "slow: …".
    Full,
    /// Tests that are ignored as "soak: …".
    Soak,
}

impl Tier {
    pub(super) fn command(self) -> &'static str {
        match self {
            Self::Verify => "cargo xtask verify",
            Self::Test => "cargo xtask test",
            Self::Full => "cargo xtask test --full",
            Self::Soak => "cargo xtask soak",
        }
    }
}

/// Which part of a tier to run.
#[derive(Args, Default)]
pub struct Choice {
    /// Run only the tests and checks whose names contain one of these texts. A test is named `PACKAGE::PATH`.
    filters: Vec<String>,
    /// Build and run only the tests of this package. Those with daemons are in `tests`.
    #[arg(short, long = "package", value_name = "NAME")]
    packages: Vec<String>,
    /// Run only what has failed and has not passed since.
    #[arg(long)]
    failed: bool,
    /// Write the times of this run to tests/times.tsv, by which later runs are scheduled (as root).
    #[arg(long)]
    record_times: bool,
}

/// A choice within a tier, which keeps track of the failures.
pub(crate) struct Selection<'a> {
    pub(crate) tier: Tier,
    choice: &'a Choice,
    failed_before: BTreeSet<String>,
    /// What has run, and whether it has passed.
    results: Vec<(String, bool)>,
}

impl<'a> Selection<'a> {
    pub(crate) fn new(tier: Tier, choice: &'a Choice) -> Self {
        let failed = fs::read_to_string(kept_file(FAILED)).unwrap_or_default();
        Self {
            tier,
            choice,
            failed_before: failed.lines().map(str::to_owned).collect(),
            results: Vec::new(),
        }
    }

    /// Returns whether the test or check of this name is chosen.
    pub(crate) fn has(&self, name: &str) -> bool {
        let Choice {
            filters, packages, ..
        } = self.choice;
        let is_its_package = |package: &String| package_of(name) == Some(package);
        (filters.is_empty() || filters.iter().any(|text| name.contains(text)))
            && (packages.is_empty() || packages.iter().any(is_its_package))
            && (!self.choice.failed || self.failed_before.contains(name))
    }

    /// Returns the packages that can have a chosen test, or `None` if all can.
    pub(super) fn packages(&self) -> Option<BTreeSet<&str>> {
        if self.choice.failed {
            let chosen = self.failed_before.iter().filter(|name| self.has(name));
            return Some(chosen.filter_map(|name| package_of(name)).collect());
        }
        let named = &self.choice.packages;
        (!named.is_empty()).then(|| named.iter().map(String::as_str).collect())
    }

    pub(crate) fn repeats_failures(&self) -> bool {
        self.choice.failed
    }

    pub(super) fn records_times(&self) -> bool {
        self.choice.record_times
    }

    fn is_whole_tier(&self) -> bool {
        self.choice.filters.is_empty() && self.choice.packages.is_empty() && !self.choice.failed
    }

    /// Returns whether every test runs that CI can run, so that a name which does not occur is no longer in use.
    pub(super) fn is_everything(&self) -> bool {
        self.is_whole_tier() && self.tier >= Tier::Full
    }

    /// Takes the result of a test or check.
    pub(crate) fn note(&mut self, name: &str, ok: bool) {
        self.results.push((name.to_owned(), ok));
    }

    /// Keeps the failures for the next run. A choice that has matched nothing is a failure, because it has proven nothing.
    pub(crate) fn finish(self, tally: &mut Tally) {
        if self.results.is_empty() && tally.failed() == 0 {
            let tier = self.tier.command();
            tally.check(&format!("'{tier}' has a test that matches"), false);
        }
        let lines = self.still_failing().into_iter().map(|name| name + "\n");
        let file = kept_file(FAILED);
        if let Err(error) = fs::write(&file, String::from_iter(lines)) {
            tally.check(&format!("{} is written: {error}", file.display()), false);
        }
    }

    fn still_failing(&self) -> BTreeSet<String> {
        let mut failing = self.failed_before.clone();
        failing.retain(|name| self.results.iter().all(|(ran, _)| ran != name));
        let failed = self.results.iter().filter(|(_, ok)| !ok);
        failing.extend(failed.map(|(name, _)| name.clone()));
        failing
    }
}

/// Returns `None` for a check of the whole workspace.
fn package_of(name: &str) -> Option<&str> {
    Some(name.split_once("::")?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: [&str; 4] = ["lints", "cib::tests::a", "tests::drills::a", "tests::b"];

    fn selection<'a>(choice: &'a Choice, failed: &[&str]) -> Selection<'a> {
        Selection {
            tier: Tier::Test,
            choice,
            failed_before: failed.iter().map(|name| name.to_string()).collect(),
            results: Vec::new(),
        }
    }

    fn chosen(selection: &Selection) -> Vec<&'static str> {
        Vec::from_iter(NAMES.into_iter().filter(|name| selection.has(name)))
    }

    #[test]
    fn filters_and_packages_narrow_the_choice() {
        let mut choice = Choice::default();
        assert_eq!(chosen(&selection(&choice, &[])), NAMES);
        choice.filters = vec!["::a".into(), "lint".into()];
        assert_eq!(chosen(&selection(&choice, &[])), NAMES[..3]);
        assert_eq!(selection(&choice, &[]).packages(), None);
        choice.packages = vec!["tests".into()];
        assert_eq!(chosen(&selection(&choice, &[])), ["tests::drills::a"]);
        assert_eq!(selection(&choice, &[]).packages(), Some(["tests"].into()));
    }

    #[test]
    fn repeating_failures_builds_only_their_packages() {
        let choice = Choice {
            failed: true,
            ..Choice::default()
        };
        let selection = selection(&choice, &["lints", "tests::b"]);
        assert_eq!(chosen(&selection), ["lints", "tests::b"]);
        assert_eq!(selection.packages(), Some(["tests"].into()));
    }

    #[test]
    fn a_failure_is_kept_until_it_passes() {
        let choice = Choice::default();
        let mut selection = selection(&choice, &["lints", "tests::b"]);
        selection.note("lints", true);
        selection.note("cib::tests::a", false);
        let failing = Vec::from_iter(selection.still_failing());
        assert_eq!(failing, ["cib::tests::a", "tests::b"]);
    }
}
