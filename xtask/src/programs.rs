//! Builds the executable and the simulators, and says where they are.

use crate::run::{self, Show, cargo};
use std::{path::PathBuf, process::Command, time::Duration};

/// Time limit for building the whole workspace on two cores.
pub const BUILD: Duration = Duration::from_secs(45 * 60);

/// The profile for seeds, storms and cases: as fast as `release`, but incremental.
pub const OPTIMISED: &str = "optimised";

/// Selecting this package too gives a build the features that all tests have, so that they share their libraries.
pub(crate) const SHARED_FEATURES: &str = "test-features";

/// Builds the executable with a cargo profile.
pub fn build(profile: &str) -> bool {
    run::run(&mut building("systole", profile), Show::OnlyFailure, BUILD).ok
}

/// Returns the command that builds the program of a package.
pub fn building(package: &str, profile: &str) -> Command {
    let mut build = cargo(&["build", "--locked", "--profile", profile]);
    build.args(["-p", package, "--bin", package]);
    // What is built with another profile may be shipped.
    if ["dev", "test", OPTIMISED].contains(&profile) {
        build.args(["-p", SHARED_FEATURES]);
    }
    build
}

/// Returns the executable of a cargo profile.
pub fn executable(profile: &str) -> PathBuf {
    let dir = match profile {
        "dev" | "test" => "debug",
        other => other,
    };
    run::target().join(dir).join("systole")
}

/// Whether the rules of the cores can be disabled in a simulator. That takes a build of the cores of its own.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rules {
    AsShipped,
    Breakable,
}

/// Returns the command of an optimised `sim` or `sim-shell`, which is rebuilt if something has changed. It runs with low priority.
pub(crate) fn simulator(name: &str, rules: Rules) -> Command {
    let mut build = building(name, OPTIMISED);
    if rules == Rules::Breakable {
        build.arg(format!("--features={name}/breakages"));
    }
    let path = match run::run(&mut build, Show::OnlyFailure, BUILD).ok {
        true => executable(OPTIMISED).with_file_name(name),
        // Cargo has printed the error. An executable of an earlier build must not be used instead.
        false => "false".into(),
    };
    let mut nice = Command::new("nice");
    nice.args(["-n", "19"]).arg(path);
    nice
}
