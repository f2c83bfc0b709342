//! `systole --version`: the version of the executable, and the commit that it was built from.

use std::{process::ExitCode, sync::OnceLock};

pub(crate) const NUMBER: &str = env!("CARGO_PKG_VERSION");

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Names the commit. The executable calls this when it starts, so that a new commit rebuilds no other crate.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}

/// The program.
pub fn main() -> ExitCode {
    client::output::print(&format!("systole {}\n", text()));
    ExitCode::SUCCESS
}

/// Returns `None` if the sources came without git.
pub(crate) fn commit() -> Option<&'static str> {
    COMMIT.get().copied()
}

/// Returns a text such as `0.8.0 (1a2b3c4d)`.
pub(crate) fn text() -> String {
    match commit() {
        Some(commit) => format!("{NUMBER} ({commit})"),
        None => NUMBER.to_owned(),
    }
}
