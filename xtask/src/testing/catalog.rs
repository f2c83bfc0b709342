//! Builds the test programs, and lists their tests.

use super::{Job, Kind, Known, Lane, Selection, Tier};
use crate::{
    last_release,
    programs::{BUILD, SHARED_FEATURES},
    run::{self, Show, cargo},
    tally::Tally,
};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

const LISTING: Duration = Duration::from_secs(120);

/// The packages whose tests only compute. They read no clock, so they pass however long they wait for a processor.
const WITHOUT_CLOCK: [&str; 6] = [
    "crmd-core",
    "dlm-core",
    "protocol",
    "scheduler",
    "sim",
    "stonithd-core",
];

/// What the reason for ignoring a test means, by its first words. "not a test" is a child process of another test, or a tool.
const REASONS: [(&str, Option<(Tier, Lane)>); 6] = [
    ("needs ", Some((Tier::Test, Lane::Timed))),
    (
        "slow: needs the machine to itself",
        Some((Tier::Full, Lane::Alone)),
    ),
    ("slow: ", Some((Tier::Full, Lane::Timed))),
    ("soak: a measurement", Some((Tier::Soak, Lane::Alone))),
    ("soak: ", Some((Tier::Soak, Lane::Timed))),
    ("not a test: ", None),
];

/// A test program.
#[derive(Clone)]
struct Program {
    path: PathBuf,
    package: String,
    /// The folder of its crate.
    home: PathBuf,
}

impl Program {
    /// Reads a line of cargo's JSON messages.
    fn from_message(line: &str) -> Option<Self> {
        let message: Value = serde_json::from_str(line).ok()?;
        let manifest = Path::new(message["manifest_path"].as_str()?);
        (message["profile"]["test"] == true).then_some(Self {
            path: message["executable"].as_str()?.into(),
            package: package_name(message["package_id"].as_str()?)?.to_owned(),
            home: manifest.parent()?.to_owned(),
        })
    }

    /// Returns its command, set up as cargo would.
    fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        command
            .current_dir(&self.home)
            .env("CARGO_MANIFEST_DIR", &self.home);
        command
    }

    /// Returns the paths of its tests, each with the reason why it is ignored.
    fn tests(&self) -> Option<Vec<(String, Option<String>)>> {
        let ask = |words: &[&str]| {
            let ran = run::quietly(self.command().args(words), LISTING);
            ran.ok.then_some(ran.output)
        };
        let (all, ignored) = (ask(&["--list"])?, ask(&["--list", "--ignored"])?);
        // The list has no reasons, but a run that is asked only for ignored tests prints them.
        let words = Vec::from_iter(["--exact", ""].into_iter().chain(listed(&ignored)));
        let reasons = ask(&words)?;
        let with_reason = |path: &str| (path.to_owned(), reason_of(path, &reasons));
        Some(listed(&all).map(with_reason).collect())
    }

    /// Adds its tests to a list, and returns what is wrong with those that it cannot add.
    fn add_tests(&self, tests: &mut Vec<Test>) -> Vec<String> {
        let Some(listed) = self.tests() else {
            return vec![format!("{} does not list its tests", self.path.display())];
        };
        let mut faults = Vec::new();
        for (path, reason) in listed {
            let reason = reason.as_deref();
            match place(&self.package, reason) {
                Ok(Some((tier, lane))) => tests.push(Test {
                    program: self.clone(),
                    path,
                    tier,
                    lane,
                    release: reason.and_then(release_in).map(str::to_owned),
                }),
                Ok(None) => {}
                Err(()) => faults.push(unknown_reason(
                    &format!("{}::{path}", self.package),
                    reason.unwrap_or_default(),
                )),
            }
        }
        faults
    }
}

struct Test {
    program: Program,
    path: String,
    tier: Tier,
    lane: Lane,
    /// The commit of the release that it gets as `SYSTOLE_OLD_BIN`.
    release: Option<String>,
}

impl Test {
    fn name(&self) -> String {
        format!("{}::{}", self.program.package, self.path)
    }
}

/// The programs that the tests with daemons start.
pub(crate) struct Executables {
    pub(crate) systole: PathBuf,
    pub(crate) sshd: PathBuf,
    /// Those of releases, by their commits.
    pub(crate) releases: BTreeMap<String, PathBuf>,
}

/// The chosen tests, of all tiers.
pub(crate) struct Catalog(Vec<Test>);

impl Catalog {
    /// Builds the packages that can have a chosen test, and adds all their tests to `known`. Returns `None` if the build fails.
    pub(crate) fn build(
        selection: &Selection,
        known: &mut Known,
        tally: &mut Tally,
    ) -> Option<Self> {
        let packages = selection.packages();
        let Some(programs) = build(&packages, selection.is_workspace(&packages)) else {
            packages
                .iter()
                .for_each(|package| selection.note_build(package, false));
            tally.fail("the tests do not build");
            return None;
        };
        let (mut tests, mut faulty) = (Vec::new(), BTreeSet::new());
        for program in &programs {
            for fault in program.add_tests(&mut tests) {
                faulty.insert(program.package.as_str());
                tally.fail(&fault);
            }
        }
        for package in packages {
            let is_listed = !faulty.contains(package);
            selection.note_build(package, is_listed);
            known.listed.extend(is_listed.then(|| package.to_owned()));
        }
        known
            .tiers
            .extend(tests.iter().map(|test| (test.name(), test.tier)));
        tests.retain(|test| selection.has(&test.name()));
        Some(Self(tests))
    }

    /// Returns whether a test of this tier is chosen.
    pub(crate) fn has(&self, tier: Tier) -> bool {
        self.0.iter().any(|test| test.tier == tier)
    }

    /// Returns the releases that the tests up to a tier upgrade from.
    pub(crate) fn releases(&self, tier: Tier) -> BTreeSet<String> {
        let due = self.0.iter().filter(|test| test.tier <= tier);
        due.filter_map(|test| test.release.clone()).collect()
    }

    /// Takes out the tests up to a tier that upgrade from a release, and returns their names.
    pub(crate) fn withdraw(&mut self, release: &str, tier: Tier) -> Vec<String> {
        let needs_it =
            |test: &mut Test| test.tier <= tier && test.release.as_deref() == Some(release);
        self.0
            .extract_if(.., needs_it)
            .map(|test| test.name())
            .collect()
    }

    /// Counts the tests of later tiers as skipped.
    pub(crate) fn leave_later(&self, tier: Tier, tally: &mut Tally) {
        for later in [Tier::Test, Tier::Full, Tier::Soak] {
            let left = self.0.iter().filter(|it| it.tier == later && later > tier);
            tally.leave(left.count(), later.command());
        }
    }

    /// Returns the tests up to a tier.
    pub(crate) fn jobs(self, tier: Tier, executables: &Executables) -> Vec<Job> {
        let job = |test: &Test| {
            let mut command = test.program.command();
            command.args(["--show-output", "--include-ignored", "--exact", &test.path]);
            if test.tier > Tier::Verify {
                command.env("SYSTOLE_BIN", &executables.systole);
                command.env("SYSTOLE_SSHD", &executables.sshd);
            }
            match test
                .release
                .as_ref()
                .and_then(|it| executables.releases.get(it))
            {
                Some(old) => command.env("SYSTOLE_OLD_BIN", old),
                None => command.env_remove("SYSTOLE_OLD_BIN"),
            };
            Job {
                name: test.name(),
                command,
                lane: test.lane,
                kind: Kind::Test(test.path.clone()),
            }
        };
        let due = self.0.iter().filter(|test| test.tier <= tier);
        due.map(job).collect()
    }
}

/// Returns who runs a test that is ignored for this reason, or not at all. It is an error if the reason is not a known one.
fn place(package: &str, reason: Option<&str>) -> Result<Option<(Tier, Lane)>, ()> {
    let place = match reason {
        None => Some((Tier::Verify, Lane::Timed)),
        Some(reason) => {
            let known = REASONS.iter().find(|(words, _)| reason.starts_with(words));
            known.ok_or(())?.1
        }
    };
    Ok(place.map(|(tier, lane)| match lane {
        Lane::Timed if WITHOUT_CLOCK.contains(&package) => (tier, Lane::Idle),
        _ => (tier, lane),
    }))
}

fn unknown_reason(test: &str, reason: &str) -> String {
    let given = match reason {
        "" => "without a reason".to_owned(),
        _ => format!("for the unknown reason {reason:?}"),
    };
    let allowed = REASONS.map(|(words, _)| format!("{words:?}")).join(", ");
    format!("{test} is ignored {given}; a reason must begin with one of {allowed}")
}

/// Reads a reason that ends with "needs a build of the last release", or with "needs a build of COMMIT".
fn release_in(reason: &str) -> Option<&str> {
    match reason.split_once("needs a build of ")?.1 {
        "the last release" => Some(last_release::commit()),
        commit => Some(commit),
    }
}

fn build(packages: &BTreeSet<&str>, is_workspace: bool) -> Option<Vec<Program>> {
    if packages.is_empty() {
        return Some(Vec::new());
    }
    let mut build = cargo(&["build", "--locked", "--bins", "--tests"]);
    if is_workspace {
        build.arg("--workspace");
    } else {
        let packages = packages.iter().copied().chain([SHARED_FEATURES]);
        build.args(packages.flat_map(|name| ["-p", name]));
    }
    if !run::run(&mut build, Show::OnlyFailure, BUILD).ok {
        return None;
    }
    let listed = run::quietly(build.arg("--message-format=json"), BUILD);
    let programs = listed.output.lines().filter_map(Program::from_message);
    listed.ok.then(|| programs.collect())
}

/// Reads cargo's id of a package: `URL#NAME@VERSION`, or `URL#VERSION` if the URL ends with the name.
fn package_name(id: &str) -> Option<&str> {
    let (url, fragment) = id.rsplit_once('#')?;
    match fragment.split_once('@') {
        Some((name, _)) => Some(name),
        None => url.rsplit('/').next(),
    }
}

fn listed(list: &str) -> impl Iterator<Item = &str> {
    list.lines().filter_map(|line| line.strip_suffix(": test"))
}

/// Returns why the output of a test program shows this test as ignored, if it does.
fn reason_of(path: &str, output: &str) -> Option<String> {
    output.lines().find_map(|line| {
        let (test, reason) = line.strip_prefix("test ")?.split_once(" ... ignored")?;
        let is_it = test.trim_end_matches(" - should panic") == path;
        is_it.then(|| reason.trim_start_matches(", ").to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_says_who_runs_an_ignored_test() {
        let output = "test c ... ignored, needs a lab\ntest d ... ignored, slow: ten labs\n\
                      test e ... ignored, not a test: a child\ntest f ... ignored\ntest g ... ignored, flaky\n\
                      test h ... ignored, soak: a measurement";
        let of = |path| place("tests", reason_of(path, output).as_deref());
        assert_eq!(
            ["a", "c", "d", "e", "f", "g", "h"].map(of),
            [
                Ok(Some((Tier::Verify, Lane::Timed))),
                Ok(Some((Tier::Test, Lane::Timed))),
                Ok(Some((Tier::Full, Lane::Timed))),
                Ok(None),
                Err(()),
                Err(()),
                Ok(Some((Tier::Soak, Lane::Alone))),
            ]
        );
        assert_eq!(place("sim", None), Ok(Some((Tier::Verify, Lane::Idle))));
    }

    #[test]
    fn an_unknown_reason_is_shown_with_the_allowed_ones() {
        let fault = unknown_reason("cib::odd", "flaky");
        assert!(fault.starts_with(r#"cib::odd is ignored for the unknown reason "flaky"; "#));
        assert!(fault.contains(r#""needs ", "#), "{fault}");
    }

    #[test]
    fn the_reason_names_the_release_to_upgrade_from() {
        let last = release_in("slow: needs a build of the last release");
        assert_eq!(last, Some(last_release::commit()));
        assert_eq!(
            release_in("soak: needs a build of 60233f9a"),
            Some("60233f9a")
        );
        assert_eq!(release_in("needs a lab"), None);
    }

    #[test]
    fn both_forms_of_a_package_id_give_its_name() {
        assert_eq!(package_name("path+file:///a/cib#0.5.0"), Some("cib"));
        let core = package_name("path+file:///a/crmd/core#crmd-core@0.5.0");
        assert_eq!(core, Some("crmd-core"));
    }
}
