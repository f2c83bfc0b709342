//! The commands `verify`, `test` and `fix`.

use crate::{
    boundaries, floors, packages,
    programs::{BUILD, Simulators, executable},
    rpm,
    run::{self, Show, cargo},
    simulate::{self, ShellArgs, SimArgs},
    sshd,
    tally::Tally,
    testing::{Kind, Tests},
};
use std::{
    process::{Command, ExitCode},
    time::Duration,
};

const QUICK: Duration = Duration::from_secs(120);

/// Checks format, lints, crate boundaries and unit tests. Changes nothing.
pub fn verify(mut tally: Tally) -> Tally {
    form(&mut tally);
    lints(&mut tally);
    if let Some(tests) = Tests::plain(&mut tally) {
        for kind in [Kind::Needy, Kind::Alone] {
            tests.leave(kind, "run by 'cargo xtask test'", &mut tally);
        }
        for kind in [Kind::Long, Kind::Measuring] {
            tests.leave(kind, "run by 'cargo xtask soak'", &mut tally);
        }
    }
    tally
}

/// Gets the programs that tests need, and checks what needs no compiler.
pub fn prepare(mut tally: Tally) -> Tally {
    tally.group("packages");
    packages::install(packages::TOOLS, &mut tally);
    sshd::provide(&mut tally);
    form(&mut tally);
    other_languages(&mut tally);
    tally
}

/// Does what [`verify`] does, and runs the tests with daemons and a sample of simulated clusters.
pub fn test(tally: Tally) -> Tally {
    let mut tally = prepare(tally);
    let Some(tests) = Tests::plain(&mut tally) else {
        return tally;
    };
    lints(&mut tally);
    // Nothing else runs meanwhile: the daemons would react to a busy disk, and elect another coordinator.
    tally.group("tests with daemons");
    let (systole, sshd) = (executable("test"), sshd::program());
    for kind in [Kind::Needy, Kind::Alone] {
        let programs = [("SYSTOLE_BIN", &*systole), ("SYSTOLE_SSHD", &*sshd)];
        tests.run(kind, &programs, &mut tally);
    }
    for kind in [Kind::Long, Kind::Measuring] {
        tests.leave(kind, "run by 'cargo xtask soak'", &mut tally);
    }
    simulated(tally)
}

/// Checks what needs no compiler.
fn form(tally: &mut Tally) {
    tally.group("format and boundaries");
    let mut fmt = cargo(&["fmt", "--all", "--check"]);
    tally.check("format", run::run(&mut fmt, Show::OnlyFailure, QUICK).ok);
    floors::check(tally);
    boundaries::check(tally);
    // The fuzz targets are a separate workspace, which nothing else here builds.
    let mut fuzz = cargo(&["tree", "--locked", "--quiet", "--manifest-path"]);
    fuzz.arg(run::root().join("tests/fuzz/Cargo.toml"));
    let fuzz = run::run(&mut fuzz, Show::OnlyFailure, QUICK);
    tally.check("the lock file of the fuzz targets", fuzz.ok);
}

/// Lints the Ansible role, the RPM's spec file and the hosted workflow.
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
    tally.linter(Command::new("actionlint").arg(".github/workflows/ci.yml"));
}

fn lints(tally: &mut Tally) {
    tally.group("lints");
    let mut clippy = cargo(&["clippy", "--workspace", "--all-targets", "--locked"]);
    clippy.args(["--quiet", "--", "-D", "warnings"]);
    let clippy = run::run(&mut clippy, Show::OnlyFailure, BUILD);
    tally.check("lints", clippy.ok);
}

/// Runs a sample of simulated clusters. `soak` runs more, and proves that their checkers can fail.
fn simulated(mut tally: Tally) -> Tally {
    tally.group("simulated clusters");
    for (runs, twice, damage) in [(4, false, false), (2, true, false), (1, false, true)] {
        let shells = ShellArgs {
            runs,
            twice,
            damage,
            ..ShellArgs::default()
        };
        tally = simulate::sim_shell(&shells, Simulators::Tested, tally);
    }
    // The chores of the administrator would make the enumeration much longer, so they are only sampled.
    let outages = "shutdown,stop,crash,boot,cut,heal,standby,online,maintain,resume,change,revoke,confirm,lift";
    for (enumerate, sample) in [(Some(2), None), (None, Some(10))] {
        let scripts = SimArgs {
            enumerate,
            sample,
            verbs: enumerate.map(|_| outages.to_owned()),
            runs: Some(8),
            ..SimArgs::default()
        };
        tally = simulate::sim(&scripts, Simulators::Tested, tally);
    }
    let slow = SimArgs {
        runs: Some(16),
        twist: Some("SlowOperations".to_owned()),
        ..SimArgs::default()
    };
    tally = simulate::sim(&slow, Simulators::Tested, tally);
    let cores = SimArgs {
        runs: Some(200),
        ..SimArgs::default()
    };
    simulate::sim(&cores, Simulators::Tested, tally)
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
