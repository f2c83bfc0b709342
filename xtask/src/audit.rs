//! `audit`: the checks of the sources that need further programs or a build of their own. They cover the licences, sources and
//! security advisories of dependencies, the links in comments, and the public interface against its listing and against the last release.

use crate::{
    api, last_release,
    run::{self, Show, cargo},
    rustdoc::{self, Items},
    tally::Tally,
};
use std::{io, path::Path, time::Duration};

/// What must be installed.
pub(crate) const PROGRAMS: [&str; 2] = ["cargo-deny", "cargo-semver-checks"];

const DEADLINE: Duration = Duration::from_secs(3600);
const FETCH_DEADLINE: Duration = Duration::from_secs(300);

/// Runs all these checks.
pub fn audit(mut tally: Tally) -> Tally {
    tally.group("dependencies, rustdoc and the public interface");
    let mut deny = cargo(&[
        "deny",
        "--locked",
        "--workspace",
        "check",
        "licenses",
        "sources",
    ]);
    tally.check(
        "licences and sources",
        run::run(&mut deny, Show::OnlyFailure, DEADLINE).ok,
    );
    advisories(&mut tally);
    if let Err(error) = interfaces(&mut tally) {
        tally.check(&format!("the public interface: {error}"), false);
    }
    tally.end_group();
    tally
}

/// Checks the dependencies against RustSec's advisories. Those come from the internet, so the check is skipped without it.
fn advisories(tally: &mut Tally) {
    let fetched = run::run(
        &mut cargo(&["deny", "fetch", "db"]),
        Show::Nothing,
        FETCH_DEADLINE,
    );
    if !fetched.ok {
        let reason = fetched.output.lines().find(|line| !line.trim().is_empty());
        return tally.skip(&format!(
            "security advisories were not checked, because they could not be fetched: {}",
            reason.unwrap_or("no answer in time")
        ));
    }
    let mut deny = cargo(&["deny", "--locked", "--workspace", "check", "advisories"]);
    tally.check(
        "security advisories",
        run::run(&mut deny, Show::OnlyFailure, DEADLINE).ok,
    );
}

/// Left to itself, cargo-semver-checks would check the dependencies anew for each crate, so it gets descriptions that are ready.
fn interfaces(tally: &mut Tally) -> io::Result<()> {
    let root = run::root();
    let workspace = rustdoc::enter(&root)?;
    let current = workspace.describe(Items::All, "api/current")?;
    print!("{}", current.warnings);
    tally.claim("rustdoc has no warnings", current.warnings.is_empty());
    api::check(&workspace, tally)?;
    let released = rustdoc::enter(&last_release::unpack(last_release::commit())?)?
        .describe(Items::All, "api/released")?;
    for old in &released.files {
        let mut files = current.files.iter();
        match files.find(|new| new.file_name() == old.file_name()) {
            Some(new) => compare(old, new, tally),
            None => tally.fail(&format!("the crate of {} no longer exists", old.display())),
        }
    }
    Ok(())
}

/// Judges a crate as a compatible release, whatever its version says: below 1.0, a new version would allow every change.
fn compare(released: &Path, current: &Path, tally: &mut Tally) {
    let name = released.file_stem().unwrap_or_default().display();
    let mut command = cargo(&[
        "semver-checks",
        "--release-type=minor",
        "--baseline-rustdoc",
    ]);
    command.arg(released).arg("--current-rustdoc").arg(current);
    tally.claim(
        &format!("{name} is compatible with {}", last_release::commit()),
        run::run(&mut command, Show::OnlyFailure, DEADLINE).ok,
    );
}
