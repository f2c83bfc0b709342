//! `cargo xtask`: reads the command line. Commands that are not listed here belong to `tests/suites`, which is built only for them.

use clap::{Parser, Subcommand};
use std::{
    ffi::OsString,
    os::unix::process::CommandExt,
    path::PathBuf,
    process::{Command, ExitCode},
};
use xtask::{
    audit, checks, deb, dist, programs, release, run, sign, simulate,
    tally::Tally,
    testing::{Choice, Tier},
};

#[derive(Parser)]
#[command(
    name = "cargo xtask",
    about = "The project's commands",
    after_help = "Long suites, each with its own --help: soak, machines, conformance, differential, beside, storms, days, clients, fuzz, bench"
)]
struct Args {
    #[command(subcommand)]
    command: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Check format, lints, crate boundaries and unit tests, without changing anything.
    Verify(Choice),
    /// Run `verify`, the tests with daemons and some simulated clusters, as CI does.
    Test {
        /// Add the slow tests, a storm on a site, new seeds and the upgrade from the last release.
        #[arg(long)]
        full: bool,
        #[command(flatten)]
        choice: Choice,
    },
    /// Only get the programs that `test` needs (as root), and check what needs no compiler.
    Prepare,
    /// Fix format and lints.
    Fix,
    /// Run simulated clusters under seeded faults.
    Sim(simulate::SimArgs),
    /// Run clusters of the real shells, openraft and redb on a simulated network, clock and disk.
    SimShell(simulate::ShellArgs),
    /// Check with Porcupine that clients of such clusters see a linearizable configuration.
    Linearizability,
    /// Create the files of an installation.
    Dist {
        /// Root of the installation. It is created if it does not exist.
        dir: PathBuf,
        /// Cargo profile of the executable: `release`, `optimised` (incremental, for tests only) or `dist` (used for packages).
        #[arg(long, default_value = "release")]
        profile: String,
    },
    /// Create a Debian package.
    Deb(deb::DebArgs),
    /// Check the licences and security advisories of dependencies, and the links in comments.
    Audit,
    /// Run `test --full` and `audit`, and create Debian packages, RPM packages and tarballs for x86-64 and arm64, with checksums.
    Release(release::ReleaseArgs),
    /// Sign the files of a release, and lay out its repositories for apt and dnf.
    Sign(sign::SignArgs),
    #[command(external_subcommand)]
    Suite(Vec<OsString>),
}

fn main() -> ExitCode {
    if let Err(e) = std::env::set_current_dir(run::root()) {
        eprintln!("xtask: {}: {e}", run::root().display());
        return ExitCode::FAILURE;
    }
    let tally = Tally::default();
    match Args::parse().command {
        Task::Verify(choice) => checks::test(Tier::Verify, &choice, tally).finish(),
        Task::Test { full, choice } => {
            let tier = if full { Tier::Full } else { Tier::Test };
            checks::test(tier, &choice, tally).finish()
        }
        Task::Prepare => checks::prepare(Tier::Test, true, tally).finish(),
        Task::Fix => checks::fix(),
        Task::Sim(args) => simulate::sim(&args, tally).finish(),
        Task::SimShell(args) => simulate::sim_shell(&args, tally).finish(),
        Task::Linearizability => simulate::linearizability(tally).finish(),
        Task::Dist { dir, profile } => dist::dist(&dir, &profile),
        Task::Deb(args) => deb::deb(&args),
        Task::Audit => audit::audit(tally).finish(),
        Task::Release(args) => release::release(&args, tally).finish(),
        Task::Sign(args) => sign::sign(&args, tally).finish(),
        Task::Suite(words) => suite(&words),
    }
}

fn suite(words: &[OsString]) -> ExitCode {
    let built = programs::building("suites", "dev").arg("--quiet").status();
    let error = match built {
        Ok(status) if !status.success() => return ExitCode::FAILURE,
        Ok(_) => Command::new(programs::executable("dev").with_file_name("suites"))
            .args(words)
            .exec(),
        Err(error) => error,
    };
    eprintln!("xtask: cannot start the suites: {error}");
    ExitCode::FAILURE
}
