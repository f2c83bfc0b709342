//! The daemon's files in the run directory. They outlast the daemon, and need not outlast the machine, so nothing is synced.

use crate::{Result, cannot, kernel::unless};
use dlm_core::{driver::Driver, plocks::Record};
use host::file::{self, Options};
use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
};
use transport::config::Config;

/// How many records the journal may have beyond twice the necessary ones.
const SPARE_RECORDS: usize = 4096;

/// The folder with the files.
#[derive(Clone, Debug)]
pub(crate) struct Store(PathBuf);

impl Store {
    pub(crate) fn of(config: &Config) -> Self {
        Self(config.paths.run_dir.join("dlm"))
    }

    pub(crate) fn create(&self) -> Result {
        Ok(transport::durable::create_dir(&self.0, 0o750)?)
    }

    pub(crate) fn slot(&self) -> PathBuf {
        self.0.join("plock.request")
    }

    pub(crate) fn driver(&self) -> Result<Option<Driver>> {
        let path = self.0.join("state.json");
        let bytes = unless(ErrorKind::NotFound, fs::read(&path).map(Some))
            .map_err(cannot("read", &path))?;
        let driver = bytes.map(|it| serde_json::from_slice(&it)).transpose();
        Ok(driver.map_err(|error| format!("{} is damaged: {error}", path.display()))?)
    }

    pub(crate) fn save(&self, driver: &Driver) -> Result {
        replace(&self.0.join("state.json"), &serde_json::to_vec(driver)?)?;
        Ok(())
    }

    fn journal_path(&self) -> PathBuf {
        self.0.join("plocks.journal")
    }

    /// Returns the records of the `fcntl` locks. A last line that is not whole was never acted on.
    pub(crate) fn records(&self) -> Result<Vec<Record>> {
        let path = self.journal_path();
        let bytes = unless(ErrorKind::NotFound, fs::read(&path)).map_err(cannot("read", &path))?;
        let lines = bytes
            .split_inclusive(|it| *it == b'\n')
            .filter(|it| it.ends_with(b"\n"));
        let records: serde_json::Result<_> = lines.map(serde_json::from_slice).collect();
        Ok(records.map_err(|error| format!("{} is damaged: {error}", path.display()))?)
    }

    /// Replaces the journal with these records, and opens it for more.
    pub(crate) fn journal(&self, records: &[Record]) -> Result<Journal> {
        let lines: Result<Vec<_>> = records.iter().map(line).collect();
        Ok(Journal {
            file: replace(&self.journal_path(), &lines?.concat())?,
            path: self.journal_path(),
            room: records.len() + SPARE_RECORDS,
        })
    }
}

/// The open journal of the `fcntl` locks.
#[derive(Debug)]
pub(crate) struct Journal {
    file: File,
    path: PathBuf,
    /// How many more records it takes before it should be shortened.
    room: usize,
}

impl Journal {
    pub(crate) fn append(&mut self, record: &Record) -> Result {
        self.room = self.room.saturating_sub(1);
        Ok(self
            .file
            .write_all(&line(record)?)
            .map_err(cannot("write", &self.path))?)
    }

    pub(crate) fn is_long(&self) -> bool {
        self.room == 0
    }
}

fn line(record: &Record) -> Result<Vec<u8>> {
    let mut line = serde_json::to_vec(record)?;
    line.push(b'\n');
    Ok(line)
}

/// Replaces a file in one step, and returns the new one, open at its end.
fn replace(path: &Path, content: &[u8]) -> io::Result<File> {
    let draft = path.with_extension("new");
    let options = Options::unsynced(0o640).draft(draft.file_name().unwrap_or_default());
    file::replace(path, content, options).map_err(cannot("write", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_torn_last_line_is_dropped_and_other_damage_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store(dir.path().to_owned());
        assert_eq!(store.records().unwrap(), []);
        let mut journal = store.journal(&[Record::default()]).unwrap();
        journal.append(&Record::default()).unwrap();
        journal.file.write_all(b"{\"tak").unwrap();
        assert_eq!(store.records().unwrap().len(), 2);
        journal.append(&Record::default()).unwrap();
        assert!(
            store
                .records()
                .unwrap_err()
                .to_string()
                .contains("plocks.journal is damaged")
        );
    }
}
