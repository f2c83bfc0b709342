//! The two packages under test: today's, and that of the last release.

use super::{
    Result, folder,
    process::{announced, output, tied},
};
use crate::{
    programs::{self, BUILD, executable},
    run::cargo,
    tally::Tally,
};
use clap::Args;
use std::{
    fs,
    path::{Path, PathBuf},
};
use xtask::{deb, last_release};

/// What is already built.
#[derive(Args)]
pub(super) struct Sources {
    /// The package to test [default: one with --program].
    #[arg(long, value_name = "FILE")]
    package: Option<PathBuf>,
    /// The program `systole` [default: the release build, which is brought up to date].
    #[arg(long, value_name = "FILE", conflicts_with = "package")]
    program: Option<PathBuf>,
    /// The package of the last release [default: built from the git history].
    #[arg(long, value_name = "FILE")]
    old_package: Option<PathBuf>,
}

pub(super) struct Debs {
    /// What is installed first, if the upgrade is played.
    pub(super) old: Option<PathBuf>,
    pub(super) new: PathBuf,
}

impl Debs {
    pub(super) fn get(sources: &Sources, with_old: bool, tally: &mut Tally) -> Result<Self> {
        let new = match &sources.package {
            Some(package) => existing(package)?,
            None => todays(sources.program.as_deref())?,
        };
        let old = match &sources.old_package {
            _ if !with_old => None,
            Some(package) => Some(existing(package)?),
            None => released(tally)?,
        };
        Ok(Self { old, new })
    }
}

fn existing(file: &Path) -> Result<PathBuf> {
    fs::canonicalize(file).map_err(|e| format!("{}: {e}", file.display()).into())
}

fn todays(program: Option<&Path>) -> Result<PathBuf> {
    let program = match program {
        Some(program) => existing(program)?,
        None if programs::build("release") => executable("release"),
        None => return Err("cannot build the program".into()),
    };
    // The release has revision 1, and may have the same version.
    Ok(deb::package(
        &folder().join("new"),
        &stripped(&program)?,
        2,
    )?)
}

/// Has the release pack itself, because its files and scripts are part of the upgrade.
fn released(tally: &mut Tally) -> Result<Option<PathBuf>> {
    let release = last_release::commit();
    let Some(program) = last_release::executable(release, tally) else {
        return Ok(None);
    };
    let (tree, dir) = (
        existing(&last_release::tree(release))?,
        folder().join("old"),
    );
    let _ = fs::remove_dir_all(&dir);
    let mut pack = cargo(&["run", "--locked", "-p", "xtask", "--", "deb"]);
    pack.arg(&dir).arg("--program").arg(stripped(&program)?);
    pack.current_dir(&tree)
        .env("CARGO_TARGET_DIR", tree.join("target"));
    announced(&mut pack, "pack the last release", BUILD)?;
    let package = fs::read_dir(&dir)?.next();
    Ok(Some(package.ok_or("the release made no package")??.path()))
}

/// Returns a copy without symbols, which a guest would take minutes to unpack.
fn stripped(program: &Path) -> Result<PathBuf> {
    let copy = folder().join("systole");
    output(tied("strip").arg("-o").arg(&copy).arg(program), BUILD)?;
    Ok(copy)
}
