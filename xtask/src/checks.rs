//! The commands `verify`, `test` and `fix`.

use crate::{
    boundaries, features, floors, last_release, packages,
    programs::{self, BUILD},
    rpm,
    run::{self, Show, cargo},
    seeds, sshd,
    tally::Tally,
    testing::{self, Catalog, Choice, Executables, Job, Lane, Selection, Tier},
};
use std::{
    process::{Command, ExitCode},
    thread,
    time::Duration,
};

const QUICK: Duration = Duration::from_secs(120);

/// The name by which the checks that need no compiler are chosen.
const FORM: &str = "format and boundaries";

/// Runs the chosen checks and tests of a tier. Changes nothing in the sources.
pub fn test(tier: Tier, choice: &Choice, mut tally: Tally) -> Tally {
    let mut selection = Selection::new(tier, choice);
    let checks_form = selection.has(FORM);
    tally.group("build; meanwhile:");
    let (catalog, prepared) = thread::scope(|scope| {
        let prepared = scope.spawn(|| prepare(tier, checks_form, Tally::default()));
        let catalog = Catalog::build(&selection, &mut tally);
        tally.end_group();
        (catalog, prepared.join())
    });
    if checks_form {
        selection.note(FORM, prepared.as_ref().is_ok_and(|it| it.failed() == 0));
    }
    match prepared {
        Ok(prepared) => tally.absorb(prepared),
        Err(_) => tally.check("the preparation ran to its end", false),
    }
    if let Some(catalog) = catalog
        && let Some(executables) = executables(&catalog, tier, &mut tally)
    {
        tally.group("tests, lints and simulated clusters");
        let mut jobs = Vec::from(whole_workspace());
        if tier >= Tier::Test {
            jobs.extend(seeds::jobs(&selection));
        }
        jobs.retain(|job| selection.has(&job.name));
        jobs.extend(catalog.jobs(tier, &executables, &mut tally));
        testing::run_all(jobs, &mut selection, &mut tally);
    }
    selection.finish(&mut tally);
    tally
}

/// Gets the programs that the tests of a tier need, and checks what needs no compiler.
pub fn prepare(tier: Tier, checks_form: bool, mut tally: Tally) -> Tally {
    if tier >= Tier::Test {
        tally.group("packages");
        packages::install_for_tests(&mut tally);
        sshd::provide(&mut tally);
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
fn executables(catalog: &Catalog, tier: Tier, tally: &mut Tally) -> Option<Executables> {
    let profile = if tier == Tier::Soak { "release" } else { "dev" };
    let runs = |wanted: Tier| wanted <= tier && catalog.has(wanted);
    if [Tier::Test, Tier::Full, Tier::Soak].into_iter().any(runs) {
        tally.group("executables");
        let is_built = programs::build(profile);
        tally.check("the executable builds", is_built);
        is_built.then_some(())?;
    }
    let built = |release: &str| {
        Some((
            release.to_owned(),
            last_release::executable(release, tally)?,
        ))
    };
    Some(Executables {
        systole: programs::executable(profile),
        sshd: sshd::program(),
        releases: catalog
            .releases(tier)
            .into_iter()
            .filter_map(built)
            .collect(),
    })
}

/// Returns the checks of all crates that need the compiler.
fn whole_workspace() -> [Job; 2] {
    let mut clippy = cargo(&["clippy", "--workspace", "--all-targets", "--locked"]);
    clippy.args(["--quiet", "--", "-D", "warnings"]);
    let examples = cargo(&["test", "--workspace", "--locked", "--doc"]);
    [
        ("lints", clippy, false),
        ("examples in comments", examples, true),
    ]
    .map(|(name, command, is_test)| Job {
        name: name.to_owned(),
        command,
        lane: Lane::Idle,
        is_test,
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
    let workflows = [".github/workflows/ci.yml", ".github/workflows/full.yml"];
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
