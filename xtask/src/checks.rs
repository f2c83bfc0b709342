//! The commands `verify`, `test` and `fix`.

use crate::{
    boundaries, features, floors, last_release, packages,
    programs::{self, BUILD, SHARED_FEATURES},
    rpm,
    run::{self, Show, cargo},
    seeds, sshd,
    tally::Tally,
    testing::{
        self, Catalog, Choice, Executables, Job, Kind, Known, Lane, Selection, Tier, of_package,
    },
};
use std::{
    collections::BTreeMap,
    process::{Command, ExitCode},
    thread,
    time::Duration,
};

const QUICK: Duration = Duration::from_secs(120);

/// The name by which the checks that need no compiler are chosen.
const FORM: &str = "format and boundaries";
const EXAMPLES: &str = "examples in comments";

/// Runs the chosen checks and tests of a tier. Changes nothing in the sources.
pub fn test(tier: Tier, choice: &Choice, mut tally: Tally) -> Tally {
    match Selection::new(tier, choice) {
        Ok(selection) if selection.has_nothing_to_repeat() => {
            println!("Nothing to repeat: no remembered failure is among the chosen tests.");
        }
        Ok(selection) => {
            run_selection(&selection, &mut tally);
            selection.finish(&mut tally);
        }
        Err(error) => tally.fail(&error.to_string()),
    }
    tally
}

fn run_selection(selection: &Selection, tally: &mut Tally) {
    let (tier, mut known) = (selection.tier, Known::default());
    let Some(mut catalog) = build_and_prepare(selection, &mut known, tally) else {
        return;
    };
    let mut checks = Vec::from_iter(compiled_checks(selection).map(|job| (Tier::Verify, job)));
    checks.extend(seeds::jobs(selection));
    known.tiers.insert(FORM.to_owned(), Tier::Verify);
    known
        .tiers
        .extend(checks.iter().map(|(tier, job)| (job.name.clone(), *tier)));
    selection.review(&known, tally);
    if !selection.repeats_failures() {
        catalog.leave_later(tier, tally);
    }
    if selection.is_whole_packages() {
        for name in [FORM, EXAMPLES] {
            tally.skip(&format!("{name} of the workspace: run without -p"));
        }
    }
    if let Some(executables) = executables(&mut catalog, selection, tally) {
        tally.group("tests, lints and simulated clusters");
        checks.retain(|(its_tier, job)| *its_tier <= tier && selection.has(&job.name));
        let checks = checks.into_iter().map(|(_, job)| job);
        let jobs = checks.chain(catalog.jobs(tier, &executables));
        testing::run_all(jobs.collect(), selection, tally);
    }
}

/// Builds the tests, and meanwhile does what needs no compiler.
fn build_and_prepare(
    selection: &Selection,
    known: &mut Known,
    tally: &mut Tally,
) -> Option<Catalog> {
    let prepare = || {
        let checks_form = selection.has(FORM);
        let prepared = prepare(selection.tier, checks_form, Tally::default());
        if checks_form {
            selection.note(FORM, prepared.failed() == 0);
        }
        prepared
    };
    tally.group("build");
    thread::scope(|scope| {
        let prepared = scope.spawn(prepare);
        let catalog = Catalog::build(selection, known, tally);
        tally.end_group();
        match prepared.join() {
            Ok(prepared) => tally.absorb_beside_build(prepared),
            Err(_) => tally.fail("the preparation ended early"),
        }
        catalog
    })
}

/// Gets the programs that the tests of a tier need, and checks what needs no compiler.
pub fn prepare(tier: Tier, checks_form: bool, mut tally: Tally) -> Tally {
    if tier >= Tier::Test {
        tally.group("packages");
        packages::install_for_tests(&mut tally);
        sshd::provide(&mut tally);
    }
    if tier >= Tier::Full {
        packages::install(&["chromium", "debootstrap"], &mut tally);
        packages::install(packages::FOR_SIGNING, &mut tally);
    }
    if checks_form {
        form(&mut tally);
    }
    if checks_form && tier >= Tier::Test {
        other_languages(&mut tally);
    }
    tally.end_group();
    tally
}

/// Builds the executables that the chosen tests start. Returns `None` if ours does not build.
fn executables(
    catalog: &mut Catalog,
    selection: &Selection,
    tally: &mut Tally,
) -> Option<Executables> {
    let tier = selection.tier;
    let profile = if tier == Tier::Soak { "release" } else { "dev" };
    let runs = |wanted: Tier| wanted <= tier && catalog.has(wanted);
    if [Tier::Test, Tier::Full, Tier::Soak].into_iter().any(runs) {
        tally.group("executables");
        let is_built = programs::build(profile);
        selection.note_build("systole", is_built);
        tally.require(is_built, "the executable does not build");
        is_built.then_some(())?;
    }
    let mut releases = BTreeMap::new();
    for release in catalog.releases(tier) {
        let failed_before = tally.failed();
        let executable = last_release::executable(&release, tally);
        // Repeating the tests of a release repeats its build.
        if tally.failed() > failed_before {
            for test in catalog.withdraw(&release, tier) {
                selection.note(&test, false);
                tally.skip(&format!("{test}: its release does not build"));
            }
        }
        releases.extend(executable.map(|executable| (release, executable)));
    }
    Some(Executables {
        systole: programs::executable(profile),
        sshd: sshd::program(),
        releases,
    })
}

/// Returns the checks of the workspace that need the compiler, and the format and the lints of single packages.
fn compiled_checks(selection: &Selection) -> impl Iterator<Item = Job> {
    let lints = |packages: &[&str]| {
        let mut clippy = cargo(&["clippy", "--all-targets", "--locked", "--quiet"]);
        clippy.args(packages).args(["--", "-D", "warnings"]);
        clippy
    };
    let examples = cargo(&["test", "--workspace", "--locked", "--doc"]);
    let mut checks = vec![
        ("lints".to_owned(), lints(&["--workspace"]), Kind::Check),
        (EXAMPLES.to_owned(), examples, Kind::Examples),
    ];
    for package in selection.singly_checked() {
        let format = cargo(&["fmt", "--check", "-p", package]);
        let lints = lints(&["-p", package, "-p", SHARED_FEATURES]);
        checks.push((of_package("format", package), format, Kind::Check));
        checks.push((of_package("lints", package), lints, Kind::Check));
    }
    checks.into_iter().map(|(name, command, kind)| Job {
        name,
        command,
        lane: Lane::Idle,
        kind,
    })
}

/// Checks what needs no compiler.
fn form(tally: &mut Tally) {
    tally.group(FORM);
    let mut fmt = cargo(&["fmt", "--all", "--check"]);
    tally.check("format", run::run(&mut fmt, Show::OnlyFailure, QUICK).ok);
    floors::check(tally);
    boundaries::check(tally);
    features::check(tally);
    // The fuzz targets are a separate workspace, which nothing else here builds.
    let mut fuzz = cargo(&["tree", "--locked", "--quiet", "--manifest-path"]);
    fuzz.arg(run::root().join("tests/fuzz/Cargo.toml"));
    let fuzz = run::run(&mut fuzz, Show::OnlyFailure, BUILD);
    tally.check("the lock file of the fuzz targets", fuzz.ok);
}

/// Lints the Ansible role, the RPM's spec file and the hosted workflows.
fn other_languages(tally: &mut Tally) {
    tally.group("lints of other languages");
    let mut ansible = Command::new("ansible-lint");
    ansible.args([
        "--offline",
        "--strict",
        "--profile=production",
        "packaging/ansible/systole",
    ]);
    tally.linter(ansible.env("LC_ALL", "C.UTF-8"));
    rpm::lint_spec(tally);
    let python = ["tests/suites/src/machines/locks/workload.py"];
    tally.linter(Command::new("pyflakes3").args(python));
    let strictly = ["--strict", "--cache-dir=/dev/null"];
    tally.linter(Command::new("mypy").args(strictly).args(python));
    let workflows = [
        ".github/workflows/ci.yml",
        ".github/workflows/full.yml",
        ".github/workflows/packages.yml",
    ];
    tally.linter(Command::new("actionlint").args(workflows));
}

/// Fixes format and lints.
pub fn fix() -> ExitCode {
    let mut clippy = cargo(&[
        "clippy",
        "--fix",
        "--allow-dirty",
        "--allow-staged",
        "--workspace",
        "--all-targets",
        "--locked",
    ]);
    let mended = run::run(&mut clippy, Show::Everything, BUILD).ok;
    let formatted = run::run(&mut cargo(&["fmt", "--all"]), Show::Everything, QUICK).ok;
    if mended && formatted {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
