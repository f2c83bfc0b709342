//! What Debian's policy asks of a package beyond its contents: a maintainer, a changelog, a copyright file, compressed pages.

use crate::{dist::put, run};
use std::{env, fs, io, path::Path, process::Command};

/// Returns who is responsible for the package: the person in `DEBFULLNAME` and `DEBEMAIL`, or else the author of the last commit.
pub(super) fn maintainer() -> String {
    if let Ok(address) = env::var("DEBEMAIL") {
        let name = env::var("DEBFULLNAME").unwrap_or_else(|_| "Systole".to_owned());
        return match address.contains('<') {
            true => address,
            false => format!("{name} <{address}>"),
        };
    }
    let mut git = Command::new("git");
    git.args(["log", "-1", "--format=%an <%ae>"]);
    let author = run::output(git.current_dir(run::root()));
    author.unwrap_or_else(|_| "The Systole developers <systole@localhost>".to_owned())
}

/// Brings the files below a package's `usr` into Debian's form.
pub(super) fn apply(usr: &Path, version: &str) -> io::Result<()> {
    let (source, doc) = (
        run::root().join("packaging/debian"),
        usr.join("share/doc/systole"),
    );
    put(&source.join("copyright"), &doc.join("copyright"), 0o644)?;
    let overrides = usr.join("share/lintian/overrides/systole");
    put(&source.join("lintian-overrides"), &overrides, 0o644)?;
    let date = run::output(Command::new("date").args(["--utc", "--rfc-email"]))?;
    let entry = format!(
        "systole ({version}) unstable; urgency=medium\n\n  * See changelog.gz.\n\n -- {}  {date}\n",
        maintainer()
    );
    fs::write(doc.join("changelog.Debian"), entry)?;
    let mut gzip = Command::new("gzip");
    gzip.args(["--best", "--no-name", "--recursive"]);
    gzip.args(["changelog", "changelog.Debian", "../../man"]);
    run::output(gzip.current_dir(doc)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_and_changelogs_are_compressed() {
        let usr = crate::dist::empty_folder("policy-test").unwrap();
        let files = ["share/man/man8/crm_mon.8", "share/doc/systole/changelog"];
        for file in files {
            put(&run::root().join("LICENSE"), &usr.join(file), 0o644).unwrap();
        }
        apply(&usr, "1.0-1").unwrap();
        for file in files.iter().chain(&["share/doc/systole/changelog.Debian"]) {
            assert!(usr.join(format!("{file}.gz")).is_file(), "{file}");
            assert!(!usr.join(file).exists(), "{file}");
        }
    }
}
