//! `audit`: the checks of the sources that need further programs or a build of their own. They cover the licences and sources of
//! dependencies, the links in comments, and the public interface against that of the last release.

use crate::{
    dist, last_release,
    run::{self, Show, cargo},
    tally::Tally,
};
use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

/// What must be installed.
pub(crate) const PROGRAMS: [&str; 2] = ["cargo-deny", "cargo-semver-checks"];

const DEADLINE: Duration = Duration::from_secs(3600);

/// The form in which cargo-semver-checks reads an interface. Left to itself, it would check the dependencies anew for each crate.
const RUSTDOC_FLAGS: &str =
    "-Zunstable-options --output-format=json --document-private-items --document-hidden-items";

/// The crates that only test or build the product. Their interfaces may change.
const INTERNAL: [&str; 5] = ["sim", "sim-shell", "suites", "tests", "xtask"];

/// Release 0.2.0 has a stand-in for this dependency of openraft in its workspace. The interface is that crate's, not ours.
const STAND_IN: &str = "base2histogram.json";

/// Runs all these checks.
pub fn audit(mut tally: Tally) -> Tally {
    tally.group("dependencies, rustdoc and the public interface");
    let mut deny = cargo(&[
        "deny",
        "--locked",
        "--workspace",
        "check",
        "licenses",
        "sources",
    ]);
    tally.check(
        "licences and sources",
        run::run(&mut deny, Show::OnlyFailure, DEADLINE).ok,
    );
    if let Err(error) = interfaces(&mut tally) {
        tally.check(&format!("the public interface: {error}"), false);
    }
    tally.end_group();
    tally
}

fn interfaces(tally: &mut Tally) -> io::Result<()> {
    let (current, warnings) = document(&run::root(), "api/current")?;
    print!("{warnings}");
    tally.check("rustdoc has no warnings", warnings.is_empty());
    let (released, _) = document(&last_release::unpack()?, "api/released")?;
    for entry in fs::read_dir(&released)? {
        let file = PathBuf::from(entry?.file_name());
        if file
            .extension()
            .is_some_and(|extension| extension == "json")
            && file != Path::new(STAND_IN)
        {
            compare(&released.join(&file), &current.join(&file), tally);
        }
    }
    Ok(())
}

/// Has rustdoc describe the libraries of a workspace. Returns a folder with a file for each, and the warnings.
fn document(workspace: &Path, folder: &str) -> io::Result<(PathBuf, String)> {
    let target = std::path::absolute(run::target().join("api/build"))?;
    let cargo_there = |args: &[&str]| {
        let mut command = cargo(args);
        command
            .args(["--quiet", "--locked", "--workspace"])
            // The profile of the last release optimises the crates with macros, which would take most of the time.
            .args(["--config", r#"profile.dev.package."*".opt-level=0"#])
            .current_dir(workspace);
        command
            .env("CARGO_TARGET_DIR", &target)
            .env("CARGO_INCREMENTAL", "0");
        command
            .env("RUSTC_BOOTSTRAP", "1")
            .env("RUSTDOCFLAGS", RUSTDOC_FLAGS);
        command
    };
    // Both workspaces share the dependencies in this folder, and cargo would take one's crates for the other's.
    run::output(&mut cargo_there(&["clean"]))?;
    let mut doc = cargo_there(&["doc", "--lib", "--no-deps"]);
    doc.args(INTERNAL.map(|name| format!("--exclude={name}")));
    let documented = run::run(&mut doc, Show::OnlyFailure, DEADLINE);
    if !documented.ok {
        return Err(io::Error::other("rustdoc failed"));
    }
    let folder = dist::empty_folder(folder)?;
    fs::rename(target.join("doc"), &folder)?;
    Ok((folder, documented.output))
}

/// Judges a crate as a compatible release, whatever its version says: below 1.0, a new version would allow every change.
fn compare(released: &Path, current: &Path, tally: &mut Tally) {
    let name = released.file_stem().unwrap_or_default().display();
    let mut command = cargo(&[
        "semver-checks",
        "--release-type=minor",
        "--baseline-rustdoc",
    ]);
    command.arg(released).arg("--current-rustdoc").arg(current);
    tally.check(
        &format!("{name} is compatible with {}", last_release::commit()),
        run::run(&mut command, Show::OnlyFailure, DEADLINE).ok,
    );
}
