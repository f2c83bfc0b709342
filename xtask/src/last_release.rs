//! The sources and the executable of the last release, or of an earlier one, from the git history.

use crate::{
    programs::BUILD,
    run::{self, Show, cargo},
    tally::Tally,
};
use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Command,
};

/// The released commits, oldest first.
const RELEASES: &str = include_str!("../../crmd/releases/list");

/// Returns its commit.
pub fn commit() -> &'static str {
    RELEASES.lines().last().unwrap_or_default()
}

/// Returns its version, or `None` if the git history here lacks it.
pub fn version() -> Option<String> {
    let manifest = run::output(&mut git(&["show", &format!("{}:Cargo.toml", commit())])).ok()?;
    let quoted = manifest
        .lines()
        .find_map(|line| line.strip_prefix("version = "))?;
    Some(quoted.trim_matches('"').to_owned())
}

/// Returns the folder into which a release is unpacked.
pub fn tree(release: &str) -> PathBuf {
    run::target().join("releases").join(release)
}

/// Writes the files of a release and returns their folder. They get the commit's time, so a second build finds nothing to do.
pub(crate) fn unpack(release: &str) -> io::Result<PathBuf> {
    let (tree, archive) = (tree(release), tree(release).with_extension("tar"));
    fs::create_dir_all(&tree)?;
    run::output(git(&["archive", release, "--output"]).arg(&archive))?;
    run::output(
        Command::new("tar")
            .arg("-xf")
            .arg(&archive)
            .arg("-C")
            .arg(&tree),
    )?;
    Ok(tree)
}

/// Builds the executable of a release, unless the git history here lacks it. `SYSTOLE_OLD_BIN` names that of the last release, if
/// it is built already.
pub fn executable(release: &str, tally: &mut Tally) -> Option<PathBuf> {
    if let Some(given) = std::env::var_os("SYSTOLE_OLD_BIN").filter(|_| release == commit()) {
        return Some(given.into());
    }
    run::output(&mut git(&["cat-file", "-e", release])).ok()?;
    let tree = unpack(release).inspect_err(|error| println!("{error}"));
    let built = tree.ok().filter(|tree| build(tree));
    tally.require(
        built.is_some(),
        &format!("the release {release} does not build"),
    );
    Some(built?.join("target/debug/systole"))
}

fn build(tree: &Path) -> bool {
    let mut build = cargo(&["build", "--locked", "-p", "systole", "--profile=test"]);
    build
        .current_dir(tree)
        .env("CARGO_TARGET_DIR", tree.join("target"))
        .env("CARGO_INCREMENTAL", "0");
    run::run(&mut build, Show::OnlyFailure, BUILD).ok
}

fn git(args: &[&str]) -> Command {
    let mut git = Command::new("git");
    git.args(args).current_dir(run::root());
    git
}
