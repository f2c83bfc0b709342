//! Builds the executable and the simulators, and says where they are.

use crate::run::{self, Show, cargo};
use std::{path::PathBuf, process::Command, time::Duration};

/// Time limit for building the whole workspace on two cores.
pub const BUILD: Duration = Duration::from_secs(30 * 60);

/// Builds the executable with a cargo profile.
pub fn build(profile: &str) -> bool {
    let mut build = cargo(&["build", "--locked", "-p", "systole", "--profile", profile]);
    run::run(&mut build, Show::OnlyFailure, BUILD).ok
}

/// Returns the executable of a cargo profile.
pub fn executable(profile: &str) -> PathBuf {
    let dir = match profile {
        "dev" | "test" => "debug",
        other => other,
    };
    run::target().join(dir).join("systole")
}

/// Which build of the simulators runs.
#[derive(Clone, Copy)]
pub enum Simulators {
    /// What was built together with the tests.
    Tested,
    /// An optimised one whose rules can be disabled, rebuilt if something has changed.
    Optimised,
}

impl Simulators {
    /// Returns the command of `sim` or `sim-shell`. It runs with low priority.
    pub(crate) fn command(self, name: &str) -> Command {
        let mut build = cargo(&["build", "--release", "--locked", "-p", name]);
        build.args(["--features", "breakages"]);
        let path = match self {
            Self::Tested => executable("test").with_file_name(name),
            Self::Optimised if run::run(&mut build, Show::OnlyFailure, BUILD).ok => {
                executable("release").with_file_name(name)
            }
            // Cargo has printed the error. An executable of an earlier build must not be used instead.
            Self::Optimised => "false".into(),
        };
        let mut nice = Command::new("nice");
        nice.args(["-n", "19"]).arg(path);
        nice
    }
}
