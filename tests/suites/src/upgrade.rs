//! Builds the last release from the git history, for the test of a rolling upgrade.

use crate::{
    programs::BUILD,
    run::{self, Show, cargo},
    tally::Tally,
};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// The released commits, oldest first.
const RELEASES: &str = include_str!("../../../crmd/releases/list");

/// Returns the executable of the last release, unless the git history here lacks it or its build fails.
pub(crate) fn last_release(tally: &mut Tally) -> Option<PathBuf> {
    let release = commit();
    let known = ["cat-file", "-e", &format!("{release}^{{commit}}")];
    if !run::run(&mut git(&known), Show::Nothing, BUILD).ok {
        return None;
    }
    let tree = tree();
    let built = unpack(release, &tree) && build(&tree);
    tally.check(&format!("build of the release {release}"), built);
    built.then(|| tree.join("target/debug/systole"))
}

/// Returns the folder with the sources of the last release, once it is built.
pub(crate) fn tree() -> PathBuf {
    run::target().join("releases").join(commit())
}

fn commit() -> &'static str {
    RELEASES.lines().last().unwrap_or_default()
}

/// Writes the files of a commit into a folder. They get the commit's time, so a second build finds nothing to do.
fn unpack(commit: &str, tree: &Path) -> bool {
    let archive = tree.with_extension("tar");
    let mut pack = git(&["archive", commit, "--output"]);
    let mut tar = Command::new("tar");
    tar.arg("-xf").arg(&archive).arg("-C").arg(tree);
    fs::create_dir_all(tree).is_ok()
        && run::run(pack.arg(&archive), Show::OnlyFailure, BUILD).ok
        && run::run(&mut tar, Show::OnlyFailure, BUILD).ok
}

fn build(tree: &Path) -> bool {
    let mut build = cargo(&["build", "--locked", "-p", "tools", "--bin", "systole"]);
    build
        .current_dir(tree)
        .env("CARGO_TARGET_DIR", tree.join("target"));
    run::run(&mut build, Show::OnlyFailure, BUILD).ok
}

fn git(args: &[&str]) -> Command {
    let mut git = Command::new("git");
    git.args(args).current_dir(run::root());
    git
}
