//! The sources of the last release, from the git history.

use crate::run;
use std::{fs, io, path::PathBuf, process::Command};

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

/// Returns the folder into which it is unpacked.
pub fn tree() -> PathBuf {
    run::target().join("releases").join(commit())
}

/// Writes its files and returns their folder. They get the commit's time, so a second build finds nothing to do.
pub fn unpack() -> io::Result<PathBuf> {
    let (tree, archive) = (tree(), tree().with_extension("tar"));
    fs::create_dir_all(&tree)?;
    run::output(git(&["archive", commit(), "--output"]).arg(&archive))?;
    run::output(
        Command::new("tar")
            .arg("-xf")
            .arg(&archive)
            .arg("-C")
            .arg(&tree),
    )?;
    Ok(tree)
}

fn git(args: &[&str]) -> Command {
    let mut git = Command::new("git");
    git.args(args).current_dir(run::root());
    git
}
