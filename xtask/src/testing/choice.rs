//! Which tests and checks a run is made of, and which have failed before.

use super::{failures::Failures, kept_file};
use crate::{
    run::{self, cargo},
    tally::Tally,
};
use clap::Args;
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// As a filter, each of these words chooses no tests but only a check, so that the tests need not be built.
const CHECKS: [&str; 3] = ["format", "boundaries", "lints"];

/// A build is remembered like a check of each package in it.
const BUILD: &str = "build";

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

    /// Returns the command that repeats the failures of this tier.
    fn repetition(self) -> String {
        match self {
            Self::Soak => self.command().to_owned(),
            _ => format!("{} --failed", self.command()),
        }
    }
}

/// Which part of a tier to run.
#[derive(Args, Default)]
pub struct Choice {
    /// Run only the tests and checks whose names contain one of these texts. A test is named `PACKAGE::PATH`. The words `format`,
    /// `boundaries` and `lints` choose only those checks.
    filters: Vec<String>,
    /// Run only the tests, the format check and the lints of this package. The tests with daemons are in `tests`.
    #[arg(short, long = "package", value_name = "NAME")]
    packages: Vec<String>,
    /// Run only what has failed and has not passed since.
    #[arg(long)]
    failed: bool,
    /// Write the times of this run to tests/times.tsv, by which later runs are scheduled (as root).
    #[arg(long)]
    record_times: bool,
}

/// The tests and checks that exist, chosen or not.
#[derive(Default)]
pub(crate) struct Known {
    pub(crate) tiers: BTreeMap<String, Tier>,
    /// The packages of which all tests are here.
    pub(super) listed: BTreeSet<String>,
}

/// Something that was asked for, and will not run.
#[derive(PartialEq, Debug)]
enum Gap<'a> {
    /// A remembered test or check no longer exists.
    Gone(&'a str),
    /// A remembered test belongs to this later tier.
    Later(&'a str, Tier),
    /// A filter matches nothing, or nothing before this later tier.
    Unmatched(&'a str, Option<Tier>),
    /// A filter beside `--failed` matches no remembered failure.
    NotRemembered(&'a str),
    /// `--failed` repeats a build, but not the tests that it was meant for.
    OnlyBuilt,
    /// `--failed` can repeat nothing, and so proves nothing.
    NothingRepeated,
}

/// A choice within a tier, which keeps track of the failures.
pub(crate) struct Selection<'a> {
    pub(crate) tier: Tier,
    choice: &'a Choice,
    /// The packages of the workspace.
    members: BTreeSet<String>,
    failed_before: BTreeSet<String>,
    failures: Mutex<Failures>,
}

impl<'a> Selection<'a> {
    /// It is an error if a chosen package does not exist.
    pub(crate) fn new(tier: Tier, choice: &'a Choice) -> io::Result<Self> {
        let members = members()?;
        if let Some(unknown) = choice.packages.iter().find(|it| !members.contains(*it)) {
            let all = Vec::from_iter(members).join(", ");
            let error = format!("there is no package '{unknown}'; the workspace has {all}");
            return Err(io::Error::other(error));
        }
        let failures = Failures::read(kept_file("failed.txt"));
        Ok(Self {
            tier,
            choice,
            members,
            failed_before: failures.names().clone(),
            failures: Mutex::new(failures),
        })
    }

    /// Returns whether the test or check of this name is chosen. No filter excludes a build, which any test may need.
    pub(crate) fn has(&self, name: &str) -> bool {
        let filters = &self.choice.filters;
        (filters.is_empty() || is_build(name) || filters.iter().any(|it| matches(it, name)))
            && self.is_in_packages(name)
            && (!self.choice.failed || self.failed_before.contains(name))
    }

    fn is_in_packages(&self, name: &str) -> bool {
        let packages = &self.choice.packages;
        packages.is_empty() || packages.iter().any(|it| package_of(name) == Some(it))
    }

    /// Returns the packages that can have a chosen test, or whose build is to be repeated.
    pub(super) fn packages(&self) -> BTreeSet<&str> {
        let Choice {
            filters,
            packages,
            failed,
            ..
        } = self.choice;
        let only_checks = !filters.is_empty() && filters.iter().all(|it| CHECKS.contains(&&**it));
        let is_needed = |member: &&String| match failed {
            true => self
                .repeated()
                .any(|name| package_of(name) == Some(member) && (is_test(name) || is_build(name))),
            false => !only_checks && (packages.is_empty() || packages.contains(member)),
        };
        self.members
            .iter()
            .filter(is_needed)
            .map(String::as_str)
            .collect()
    }

    pub(super) fn is_workspace(&self, packages: &BTreeSet<&str>) -> bool {
        packages.len() == self.members.len()
    }

    /// Returns the packages whose own format and lints can be chosen. Otherwise those of the workspace cover them.
    pub(crate) fn singly_checked(&self) -> impl Iterator<Item = &str> {
        let is_checked = |it: &&String| self.choice.failed || self.choice.packages.contains(it);
        self.members.iter().filter(is_checked).map(String::as_str)
    }

    pub(crate) fn repeats_failures(&self) -> bool {
        self.choice.failed
    }

    pub(crate) fn has_nothing_to_repeat(&self) -> bool {
        self.choice.failed && self.repeated().next().is_none()
    }

    /// Returns the remembered failures that are chosen.
    fn repeated(&self) -> impl Iterator<Item = &str> {
        let names = self.failed_before.iter().map(String::as_str);
        names.filter(|name| self.has(name))
    }

    pub(super) fn records_times(&self) -> bool {
        self.choice.record_times
    }

    fn is_unfiltered(&self) -> bool {
        self.choice.filters.is_empty() && !self.choice.failed
    }

    /// Returns whether all of some packages is chosen, and nothing else.
    pub(crate) fn is_whole_packages(&self) -> bool {
        self.is_unfiltered() && !self.choice.packages.is_empty()
    }

    /// Returns whether every test runs that CI can run, so that a name which does not occur is no longer in use.
    pub(super) fn is_everything(&self) -> bool {
        self.is_unfiltered() && self.choice.packages.is_empty() && self.tier >= Tier::Full
    }

    fn failures(&self) -> MutexGuard<'_, Failures> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the result of a test or check.
    pub(crate) fn note(&self, name: &str, ok: bool) {
        match ok {
            true => self.failures().forget(name),
            false => self.failures().remember(name),
        }
    }

    /// Takes the result of building a package and listing its tests.
    pub(crate) fn note_build(&self, package: &str, ok: bool) {
        self.note(&of_package(BUILD, package), ok);
    }

    /// Reports what was asked for and will not run, and forgets the failures of what no longer exists.
    pub(crate) fn review(&self, known: &Known, tally: &mut Tally) {
        for gap in self.gaps(known) {
            match gap {
                Gap::Gone(name) => {
                    self.failures().forget(name);
                    let line = format!("{name}: it failed before but no longer exists, and is forgotten");
                    match self.choice.failed {
                        true => tally.skip(&line),
                        false => println!("{line}"),
                    }
                }
                Gap::Later(name, tier) => {
                    tally.skip(&format!("{name}: repeat it with '{}'", tier.repetition()));
                }
                Gap::Unmatched(filter, Some(tier)) => tally.fail(&format!(
                    "'{filter}' matches only tests that '{}' runs",
                    tier.command()
                )),
                Gap::Unmatched(filter, None) if filter.starts_with('-') => tally.fail(&format!(
                    "'{filter}' matches no test or check; to give a test program an option, use 'cargo test -p PACKAGE NAME -- {filter}'"
                )),
                Gap::Unmatched(filter, None) => {
                    tally.fail(&format!("'{filter}' matches no test or check"));
                }
                Gap::NotRemembered(filter) => println!("'{filter}' matches no remembered failure."),
                Gap::OnlyBuilt => {
                    tally.skip("the tests that a failed build kept from running: run without --failed");
                }
                Gap::NothingRepeated => tally.fail("no remembered failure could be repeated"),
            }
        }
    }

    fn gaps(&self, known: &Known) -> Vec<Gap<'_>> {
        let remembered = || self.failed_before.iter().map(String::as_str);
        let gone = remembered().filter(|name| self.is_gone(name, known));
        let mut gaps = Vec::from_iter(gone.map(Gap::Gone));
        let filters = self.choice.filters.iter().map(String::as_str);
        if !self.choice.failed {
            gaps.extend(filters.filter_map(|filter| self.unmatched(filter, known)));
            return gaps;
        }
        let unused = filters.filter(|filter| !self.repeated().any(|name| matches(filter, name)));
        gaps.extend(unused.map(Gap::NotRemembered));
        let existing = self.repeated().filter(|name| !self.is_gone(name, known));
        let (mut builds, mut runs) = (false, false);
        for name in existing {
            match known.tiers.get(name) {
                Some(tier) if *tier > self.tier => gaps.push(Gap::Later(name, *tier)),
                Some(_) => runs = true,
                None => builds |= is_build(name),
            }
        }
        gaps.extend(builds.then_some(Gap::OnlyBuilt));
        gaps.extend((!builds && !runs).then_some(Gap::NothingRepeated));
        gaps
    }

    fn unmatched<'f>(&self, filter: &'f str, known: &Known) -> Option<Gap<'f>> {
        let is_match = |name: &str| matches(filter, name) && self.is_in_packages(name);
        let matching = known.tiers.iter().filter(|(name, _)| is_match(name));
        let first = matching.map(|(_, tier)| *tier).min();
        first
            .is_none_or(|tier| tier > self.tier)
            .then_some(Gap::Unmatched(filter, first))
    }

    /// A test is not gone just because its package was not built.
    fn is_gone(&self, name: &str, known: &Known) -> bool {
        let is_unknown = !known.tiers.contains_key(name);
        match package_of(name) {
            Some(package) if !self.members.contains(package) => true,
            Some(package) => is_unknown && is_test(name) && known.listed.contains(package),
            None => is_unknown,
        }
    }

    /// Says how to repeat what has failed.
    pub(crate) fn finish(self, tally: &mut Tally) {
        let failures = self.failures();
        if let Some(error) = failures.error() {
            tally.fail(&error);
        } else if failures.has_new() && self.tier < Tier::Soak {
            tally.advise(format!(
                "To repeat what has failed: {}",
                self.tier.repetition()
            ));
        }
    }
}

fn members() -> io::Result<BTreeSet<String>> {
    let metadata = run::output(&mut cargo(&["metadata", "--no-deps", "--format-version=1"]))?;
    let metadata: Value = serde_json::from_str(&metadata)?;
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let names =
        BTreeSet::from_iter(packages.filter_map(|it| Some(it["name"].as_str()?.to_owned())));
    match names.is_empty() {
        true => Err(io::Error::other("`cargo metadata` names no package")),
        false => Ok(names),
    }
}

fn matches(filter: &str, name: &str) -> bool {
    name.contains(filter) && !(CHECKS.contains(&filter) && is_test(name))
}

/// Returns the name of a check of one package.
pub(crate) fn of_package(check: &str, package: &str) -> String {
    format!("{check} of {package}")
}

/// Returns `None` for a check of the whole workspace.
fn package_of(name: &str) -> Option<&str> {
    match name.split_once("::") {
        Some((package, _)) => Some(package),
        None => Some(name.split_once(" of ")?.1),
    }
}

/// A run of a simulator counts as a test, because it needs the build of its package too.
fn is_test(name: &str) -> bool {
    name.contains("::")
}

fn is_build(name: &str) -> bool {
    package_of(name).is_some_and(|package| name == of_package(BUILD, package))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: [&str; 4] = ["lints", "cib::lints::a", "tests::drills::a", "tests::b"];

    fn choice(filters: &[&str], packages: &[&str], failed: bool) -> Choice {
        Choice {
            filters: strings(filters),
            packages: strings(packages),
            failed,
            record_times: false,
        }
    }

    fn strings<T: FromIterator<String>>(words: &[&str]) -> T {
        words.iter().map(|word| word.to_string()).collect()
    }

    fn selection<'a>(choice: &'a Choice, failed: &[&str]) -> Selection<'a> {
        Selection {
            tier: Tier::Test,
            choice,
            members: strings(&["cib", "sim", "tests"]),
            failed_before: strings(failed),
            failures: Mutex::new(Failures::read("".into())),
        }
    }

    /// The tests of `sim` have not been listed.
    fn known() -> Known {
        let due = NAMES.map(|name| (name.to_owned(), Tier::Test));
        let slow = ("tests::slow".to_owned(), Tier::Full);
        Known {
            tiers: due.into_iter().chain([slow]).collect(),
            listed: strings(&["cib", "tests"]),
        }
    }

    fn chosen(selection: &Selection) -> Vec<&'static str> {
        Vec::from_iter(NAMES.into_iter().filter(|name| selection.has(name)))
    }

    #[test]
    fn filters_and_packages_narrow_the_choice() {
        let all = Choice::default();
        assert_eq!(chosen(&selection(&all, &[])), NAMES);
        assert_eq!(selection(&all, &[]).singly_checked().count(), 0);
        let some = choice(&["::a", "lint"], &[], false);
        let some = selection(&some, &[]);
        assert_eq!(chosen(&some), NAMES[..3]);
        assert!(some.is_workspace(&some.packages()));
        let one = choice(&["::a", "lint"], &["tests"], false);
        let one = selection(&one, &[]);
        assert_eq!(chosen(&one), ["tests::drills::a"]);
        assert_eq!(one.packages(), ["tests"].into());
        assert_eq!(Vec::from_iter(one.singly_checked()), ["tests"]);
        assert!(one.has("lints of tests"));
    }

    #[test]
    fn a_check_alone_needs_no_build_of_the_tests() {
        let choice = choice(&["lints"], &[], false);
        assert_eq!(chosen(&selection(&choice, &[])), ["lints"]);
        assert!(selection(&choice, &[]).packages().is_empty());
    }

    #[test]
    fn each_filter_must_match_something_that_runs() {
        let choice = choice(&["drills", "drils", "slow", "cib"], &["tests"], false);
        let expected = [
            Gap::Unmatched("drils", None),
            Gap::Unmatched("slow", Some(Tier::Full)),
            Gap::Unmatched("cib", None),
        ];
        assert_eq!(selection(&choice, &[]).gaps(&known()), expected);
    }

    #[test]
    fn repeating_failures_builds_only_their_packages() {
        let choice = choice(&[], &[], true);
        assert!(selection(&choice, &[]).has_nothing_to_repeat());
        let failed = ["lints", "lints of cib", "tests::b", "removed::a"];
        let selection = selection(&choice, &failed);
        assert_eq!(chosen(&selection), ["lints", "tests::b"]);
        assert_eq!(selection.packages(), ["tests"].into());
    }

    #[test]
    fn a_failed_build_is_repeated_whatever_the_filter() {
        let choice = choice(&["drills"], &[], true);
        let selection = selection(&choice, &["build of cib"]);
        assert_eq!(selection.packages(), ["cib"].into());
        let expected = [Gap::NotRemembered("drills"), Gap::OnlyBuilt];
        assert_eq!(selection.gaps(&known()), expected);
    }

    #[test]
    fn a_failure_is_gone_only_if_it_would_have_been_listed() {
        let gone = [
            "build of removed",
            "old check",
            "removed::a",
            "tests::renamed",
        ];
        let kept = [
            "build of cib",
            "lints",
            "lints of cib",
            "sim::a",
            "tests::slow",
        ];
        let choice = Choice::default();
        let selection = selection(&choice, &[&gone[..], &kept].concat());
        assert_eq!(selection.gaps(&known()), gone.map(Gap::Gone));
    }

    #[test]
    fn a_failure_of_a_later_tier_is_named_with_that_tier() {
        let choice = choice(&[], &[], true);
        let later = || Gap::Later("tests::slow", Tier::Full);
        let alone = selection(&choice, &["tests::slow"]);
        assert_eq!(alone.gaps(&known()), [later(), Gap::NothingRepeated]);
        let beside_another = selection(&choice, &["tests::slow", "tests::b"]);
        assert_eq!(beside_another.gaps(&known()), [later()]);
    }
}
