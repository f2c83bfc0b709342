//! `audit`: the checks of the sources that need further programs or a build of their own. They cover the licences, sources and
//! security advisories of dependencies, and the links in comments.

use crate::{
    run::{self, Show, cargo},
    tally::Tally,
};
use std::time::Duration;

/// What must be installed.
pub(crate) const PROGRAMS: [&str; 1] = ["cargo-deny"];

const DEADLINE: Duration = Duration::from_secs(3600);
const FETCH_DEADLINE: Duration = Duration::from_secs(300);

/// Runs all these checks.
pub fn audit(mut tally: Tally) -> Tally {
    tally.group("dependencies and rustdoc");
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
    comments(&mut tally);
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

/// Has rustdoc check the comments of the libraries.
fn comments(tally: &mut Tally) {
    let mut doc = cargo(&["doc", "--locked", "--quiet", "--lib", "--no-deps"]);
    doc.arg("--document-private-items")
        .env("RUSTDOCFLAGS", "-D warnings");
    tally.check(
        "rustdoc has no warnings",
        run::run(&mut doc, Show::OnlyFailure, DEADLINE).ok,
    );
}
