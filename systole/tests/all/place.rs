//! Runs the executable on a file, apart from any cluster on this machine.

#![allow(clippy::unwrap_used)] // helpers of tests

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// A directory with the file `cib.xml`, on which all commands work.
pub(crate) struct Place(tempfile::TempDir);

impl Place {
    pub(crate) fn with(document: &str) -> Self {
        let place = Self(tempfile::tempdir().unwrap());
        place.write("cib.xml", document);
        place
    }

    pub(crate) fn dir(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir().join(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.file(name)).unwrap()
    }

    pub(crate) fn cib(&self) -> String {
        self.read("cib.xml")
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.file(name), text).unwrap();
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_systole"));
        command
            .args(line.split_whitespace())
            .env_clear()
            .env("CIB_file", self.file("cib.xml"))
            .env("SYSTOLE_CONFIG", self.file("systole.toml"))
            .env("PATH", "/usr/bin:/bin")
            .env("TZ", "UTC")
            .current_dir(self.dir())
            .stdin(Stdio::null());
        command
    }

    /// Runs a tool with arguments that may contain spaces.
    pub(crate) fn run(&self, tool: &str, args: &[&str]) -> Answer {
        Answer::of(self.command(tool).args(args))
    }
}

/// The exit code, the standard output and the standard error of a command.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Answer {
    pub(crate) fn of(command: &mut Command) -> Self {
        let output = command.output().unwrap();
        Self {
            code: output.status.code(),
            out: String::from_utf8(output.stdout).unwrap(),
            err: String::from_utf8(output.stderr).unwrap(),
        }
    }
}
