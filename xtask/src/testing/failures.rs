//! Remembers what has failed and has not passed since.

use std::{collections::BTreeSet, fs, io, path::PathBuf};

/// The names, which a file has one on each line. It is rewritten at each change, so that an interrupted run loses none.
pub(super) struct Failures {
    file: PathBuf,
    names: BTreeSet<String>,
    /// Those that have failed in this run. Two programs of a package may have a test of the same name.
    new: BTreeSet<String>,
    /// Why the last change could not be written.
    error: Option<io::Error>,
}

impl Failures {
    pub(super) fn read(file: PathBuf) -> Self {
        let text = fs::read_to_string(&file).unwrap_or_default();
        Self {
            file,
            names: text.lines().map(str::to_owned).collect(),
            new: BTreeSet::new(),
            error: None,
        }
    }

    pub(super) fn names(&self) -> &BTreeSet<String> {
        &self.names
    }

    pub(super) fn has_new(&self) -> bool {
        !self.new.is_empty()
    }

    pub(super) fn error(&self) -> Option<String> {
        let error = self.error.as_ref()?;
        Some(format!("cannot write {}: {error}", self.file.display()))
    }

    pub(super) fn remember(&mut self, name: &str) {
        self.new.insert(name.to_owned());
        if self.names.insert(name.to_owned()) {
            self.write();
        }
    }

    /// Forgets a failure of an earlier run.
    pub(super) fn forget(&mut self, name: &str) {
        if !self.new.contains(name) && self.names.remove(name) {
            self.write();
        }
    }

    fn write(&mut self) {
        let text = String::from_iter(self.names.iter().map(|name| format!("{name}\n")));
        let draft = self.file.with_extension(std::process::id().to_string());
        let written = fs::write(&draft, text).and_then(|()| fs::rename(&draft, &self.file));
        self.error = written.err();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_on_disk_at_once_and_until_it_passes_in_a_later_run() {
        let file = std::env::temp_dir().join(format!("xtask-failed-{}.txt", std::process::id()));
        let on_disk = || fs::read_to_string(&file).unwrap();
        fs::write(&file, "lints\ntests::b\n").unwrap();
        let mut failures = Failures::read(file.clone());
        failures.remember("cib::a");
        assert_eq!(on_disk(), "cib::a\nlints\ntests::b\n");
        failures.forget("lints");
        failures.forget("cib::a");
        assert_eq!(on_disk(), "cib::a\ntests::b\n");
        fs::remove_file(&file).unwrap();
    }
}
