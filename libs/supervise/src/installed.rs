//! The program that is installed now, which may be another one than that which runs.

use process::{End, Program};
use std::{
    ffi::OsStr,
    io,
    os::unix::{ffi::OsStrExt, process::CommandExt},
    path::{Path, PathBuf},
    time::Duration,
};
use transport::format;

/// The time in which it has to name its version.
const LIMIT: Duration = Duration::from_secs(10);

fn path() -> io::Result<PathBuf> {
    let own = std::fs::read_link("/proc/self/exe")?;
    // The kernel appends this to the path of a replaced file.
    let own = own.as_os_str().as_bytes();
    Ok(OsStr::from_bytes(own.strip_suffix(b" (deleted)").unwrap_or(own)).into())
}

/// Checks that it can read the data in a state directory. Otherwise its daemons would not start, and the node would be fenced.
///
/// # Errors
/// It cannot, or does not say which version it is.
pub(crate) async fn check(state_dir: &Path) -> Result<(), String> {
    let stored = match format::check(state_dir) {
        Ok(stored) => stored,
        // The running crmd mends the file, and the data has no later format than this program's.
        Err(_) => format::LATEST,
    };
    let Some(needed) = format::first_reader(stored) else {
        return Ok(());
    };
    let path = path().map_err(|error| error.to_string())?;
    let asking = Program::new(&path).arg("--version").deadline(LIMIT).run();
    let answer = asking.await.map_err(|error| error.to_string())?;
    let said = answer.stdout.text();
    match version_in(&said).filter(|_| answer.end == End::Exited(0)) {
        Some(version) if version >= needed => Ok(()),
        Some(_) => Err(format!(
            "it is {}, which cannot read this node's data (format {stored}): install version {}.{} or later",
            said.trim(),
            needed.0,
            needed.1
        )),
        None => Err(format!(
            "{} does not tell its version, so it may be unable to read this node's data",
            path.display()
        )),
    }
}

/// Reads the first two numbers of a text such as `systole 0.7.0 (ef5af59f)`.
fn version_in(text: &str) -> Option<(u32, u32)> {
    let mut numbers = text.strip_prefix("systole ")?.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// Replaces this process with it. Returns only on failure.
pub(crate) fn take_over() -> io::Error {
    let mut args = std::env::args_os();
    let name = args.next().unwrap_or_default();
    let program = match path() {
        Ok(path) => path,
        Err(error) => return error,
    };
    transport::log::flush();
    let mut command = std::process::Command::new(program);
    command.arg0(name).args(args);
    process::memory::unprotected(|| command.exec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_compare_by_their_numbers() {
        assert_eq!(version_in("systole 0.7.0 (ef5af59f)\n"), Some((0, 7)));
        assert!(version_in("systole 0.10.1\n") > Some((0, 6)));
        assert_eq!(version_in("usage: systole COMMAND"), None);
    }
}
