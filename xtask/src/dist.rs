//! `dist DIR`: creates the files of an installation.

use crate::{
    architecture::Executable,
    notices,
    programs::{self, executable},
    run,
};
use std::{
    fs, io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The shell function with which the packages refuse to upgrade a running cluster whose feature level is too low.
pub(crate) fn level_check() -> String {
    include_str!("../../packaging/level-check")
        .replace("#!/bin/sh\n", "")
        .replace("@VERSION@", VERSION)
}

/// The oldest Linux on which the packages may be installed.
pub(crate) fn oldest_kernel() -> &'static str {
    include_str!("../../packaging/oldest-kernel").trim()
}

/// Whether a package is compressed, which takes most of the time and is of no use in a trial.
#[derive(Clone, Copy)]
pub(crate) enum Compression {
    Xz,
    None,
}

/// Builds the executable and creates an installation below `dir`, with links, agents, units and examples.
pub fn dist(dir: &Path, profile: &str) -> ExitCode {
    if !programs::build(profile) {
        return ExitCode::FAILURE;
    }
    match lay_out(dir, &executable(profile)) {
        Ok(()) => {
            println!("installed in {}", dir.display());
            ExitCode::SUCCESS
        }
        Err(e) => {
            eprintln!("xtask dist: {}: {e}", dir.display());
            ExitCode::FAILURE
        }
    }
}

/// Has an executable that is already built write the files of an installation below `dir`.
pub fn lay_out(dir: &Path, executable: &Path) -> io::Result<()> {
    let mut install = Command::new(executable);
    let ended = install
        .args(["install", "--force", "--export"])
        .arg(dir)
        .output()?;
    match ended.status.success() {
        true => Ok(()),
        false => Err(io::Error::other(
            String::from_utf8_lossy(&ended.stderr).trim(),
        )),
    }
}

/// Writes what every kind of package has below its prefix: an installation, the licences and the changelog.
pub(crate) fn lay_out_package(dir: &Path, executable: &Executable) -> io::Result<()> {
    lay_out(dir, &executable.native)?;
    put(&executable.file, &dir.join("sbin/systole"), 0o755)?;
    let notices = notices::text(executable.architecture())?;
    fs::write(dir.join("share/doc/systole").join(notices::FILE), notices)?;
    for (from, to) in [("LICENSE", "copyright"), ("CHANGELOG.md", "changelog")] {
        put(
            &run::root().join(from),
            &dir.join("share/doc/systole").join(to),
            0o644,
        )?;
    }
    Ok(())
}

/// Returns the absolute path of a folder below `target`, without what an earlier run has left there.
pub(crate) fn empty_folder(name: &str) -> io::Result<PathBuf> {
    let dir = run::target().join(name);
    if dir.exists() {
        fs::remove_dir_all(&dir)?;
    }
    fs::create_dir_all(&dir)?;
    dir.canonicalize()
}

pub(crate) fn put(from: &Path, to: &Path, mode: u32) -> io::Result<()> {
    if let Some(parent) = to.parent() {
        fs::create_dir_all(parent)?;
    }
    fs::copy(from, to)?;
    fs::set_permissions(to, fs::Permissions::from_mode(mode))
}

/// Lets everybody run a file.
pub fn make_executable(file: &Path) -> io::Result<()> {
    fs::set_permissions(file, fs::Permissions::from_mode(0o755))
}
