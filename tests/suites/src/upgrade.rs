//! Builds the last release from the git history, for the test of a rolling upgrade.

use crate::{
    programs::BUILD,
    run::{self, Show, cargo},
    tally::Tally,
};
use std::path::{Path, PathBuf};
pub(crate) use xtask::last_release::tree;
use xtask::last_release::{commit, unpack, version};

/// Returns the executable of the last release, unless the git history here lacks it or its build fails.
/// `SYSTOLE_OLD_BIN` names one that is built already.
pub(crate) fn last_release(tally: &mut Tally) -> Option<PathBuf> {
    if let Some(given) = std::env::var_os("SYSTOLE_OLD_BIN") {
        return Some(given.into());
    }
    version()?;
    let (release, tree) = (commit(), tree());
    let built = unpack().inspect_err(|error| println!("{error}")).is_ok() && build(&tree);
    tally.check(&format!("build of the release {release}"), built);
    built.then(|| tree.join("target/debug/systole"))
}

fn build(tree: &Path) -> bool {
    let mut build = cargo(&["build", "--locked", "-p", "systole"]);
    build
        .current_dir(tree)
        .env("CARGO_TARGET_DIR", tree.join("target"));
    run::run(&mut build, Show::OnlyFailure, BUILD).ok
}
