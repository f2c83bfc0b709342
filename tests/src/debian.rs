//! Files from Debian packages that tests must not install, because they bring a server or another cluster manager.

pub mod root;

use crate::run;
use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

/// Returns the code name of this machine's Debian release, such as `bookworm`, or `None` if the machine does not run Debian.
pub fn release() -> Option<String> {
    let text = std::fs::read_to_string("/etc/os-release").ok()?;
    let value = |name| text.lines().find_map(|line| line.strip_prefix(name));
    let name = value("VERSION_CODENAME=").filter(|_| value("ID=") == Some("debian"));
    name.map(str::to_owned)
}

/// Returns the newest version of PostgreSQL whose server is installed, or else that of Debian 12.
pub fn postgresql_version() -> u32 {
    let folders = Path::new("/usr/lib/postgresql")
        .read_dir()
        .into_iter()
        .flatten();
    let servers = folders
        .flatten()
        .filter(|folder| folder.path().join("bin/pg_ctl").exists());
    let versions = servers.filter_map(|folder| folder.file_name().to_str()?.parse().ok());
    versions.max().unwrap_or(15)
}

/// Returns the folder with the programs of that version.
pub fn postgresql_programs() -> String {
    format!("/usr/lib/postgresql/{}/bin", postgresql_version())
}

/// Returns the file at this absolute path if it is installed, or else unpacks its package in `scratch`. Of several
/// names with spaces between them, the first that this release of Debian has is taken.
/// Prints the reason and returns `None` if that fails.
pub fn file(test: &str, package: &str, path: &str, scratch: &Path) -> Option<PathBuf> {
    if Path::new(path).exists() {
        return Some(path.into());
    }
    let mut fetch = Command::new("sh");
    fetch.args([
        "-c",
        r#"for p in $0; do apt-get -qq download "$p" && dpkg-deb --extract "$p"_*.deb . && break; done"#,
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
