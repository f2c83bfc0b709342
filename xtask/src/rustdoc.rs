//! Has rustdoc describe the libraries of a workspace as JSON.

use crate::{
    dist,
    run::{self, Show, cargo},
};
use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

const DEADLINE: Duration = Duration::from_secs(3600);

/// The crates that only test or build the product. Their interfaces may change.
const INTERNAL: [&str; 6] = [
    "sim",
    "sim-shell",
    "suites",
    "test-features",
    "tests",
    "xtask",
];

/// Which items are described.
#[derive(Clone, Copy)]
pub(crate) enum Items {
    /// Those that other crates can use.
    Public,
    /// Private ones too, as cargo-semver-checks needs them.
    All,
}

/// The descriptions of a workspace.
pub(crate) struct Descriptions {
    /// A file `CRATE.json` for each library.
    pub(crate) files: Vec<PathBuf>,
    /// What rustdoc has warned of.
    pub(crate) warnings: String,
}

/// Prepares to describe a workspace. All workspaces share the dependencies in one folder, and cargo would take one's crates for
/// another's, so only the workspace that was entered last may be described.
pub(crate) fn enter(root: &Path) -> io::Result<Workspace<'_>> {
    let target = std::path::absolute(run::target().join("api/build"))?;
    let workspace = Workspace { root, target };
    run::output(&mut workspace.cargo(&["clean"]))?;
    Ok(workspace)
}

/// A workspace that can be described.
pub(crate) struct Workspace<'a> {
    root: &'a Path,
    target: PathBuf,
}

impl Workspace<'_> {
    /// Writes the descriptions into this folder below cargo's own.
    pub(crate) fn describe(&self, items: Items, folder: &str) -> io::Result<Descriptions> {
        let private = match items {
            Items::Public => "",
            Items::All => " --document-private-items",
        };
        let flags =
            format!("-Zunstable-options --output-format=json --document-hidden-items{private}");
        let mut doc = self.cargo(&["doc", "--lib", "--no-deps"]);
        doc.args(INTERNAL.map(|name| format!("--exclude={name}")));
        let ended = run::run(doc.env("RUSTDOCFLAGS", flags), Show::OnlyFailure, DEADLINE);
        if !ended.ok {
            return Err(io::Error::other("rustdoc failed"));
        }
        let folder = dist::empty_folder(folder)?;
        fs::rename(self.target.join("doc"), &folder)?;
        Ok(Descriptions {
            files: files_in(&folder, "json")?,
            warnings: ended.output,
        })
    }

    fn cargo(&self, args: &[&str]) -> Command {
        let mut command = cargo(args);
        command
            .args(["--quiet", "--locked", "--workspace"])
            .current_dir(self.root)
            .env("CARGO_TARGET_DIR", &self.target)
            .env("CARGO_INCREMENTAL", "0")
            .env("RUSTC_BOOTSTRAP", "1");
        command
    }
}

/// Returns the files with this extension, sorted by name.
pub(crate) fn files_in(folder: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let mut files = entries.collect::<io::Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|own| own == extension));
    files.sort();
    Ok(files)
}
