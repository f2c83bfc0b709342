//! Files from Debian packages that tests must not install, because they bring a server or another cluster manager.

use crate::run;
use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

/// Returns the file at this absolute path if it is installed, or else unpacks its package in `scratch`.
/// Prints the reason and returns `None` if that fails.
pub fn file(test: &str, package: &str, path: &str, scratch: &Path) -> Option<PathBuf> {
    if Path::new(path).exists() {
        return Some(path.into());
    }
    let mut fetch = Command::new("sh");
    fetch.args([
        "-c",
        r#"apt-get -qq download "$0" && dpkg-deb --extract "$0"_*.deb ."#,
        package,
    ]);
    let fetched = run(fetch.current_dir(scratch), Duration::from_secs(300));
    let unpacked = scratch.join(path.trim_start_matches('/'));
    if !unpacked.exists() {
        println!(
            "skipped: {test}: cannot get {path} from the package {package}: {}",
            fetched.text.trim()
        );
        return None;
    }
    Some(unpacked)
}
