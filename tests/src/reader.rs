//! Types the commands from a page of the documentation.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::missing_panics_doc
)] // only tests call this

use crate::{folder_in_memory, run};
use std::{fs, path::Path, process::Command, time::Duration};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Returns the blocks of a page that are marked as `sh`.
pub fn steps(page: &str) -> Vec<String> {
    let text = fs::read_to_string(Path::new(ROOT).join(page)).unwrap();
    let blocks = text.split("```sh\n").skip(1);
    let commands = blocks.filter_map(|block| Some(block.split_once("```")?.0.to_owned()));
    commands.collect()
}

/// A reader with a lab in the default place, which is a directory of this test.
pub struct Reader {
    dir: tempfile::TempDir,
    path: String,
}

impl Reader {
    /// Creates a reader with this executable in the `PATH`.
    pub fn new(program: &Path) -> Self {
        let path = std::env::var("PATH").unwrap();
        Self {
            dir: folder_in_memory().unwrap(),
            path: format!("{}:{path}", program.parent().unwrap().display()),
        }
    }

    /// Returns the lab's directory.
    pub fn lab(&self) -> std::path::PathBuf {
        self.dir.path().join("systole-lab")
    }

    /// Runs commands and returns their output.
    pub fn types(&self, commands: &str) -> String {
        let mut shell = Command::new("bash");
        shell
            .args(["-c", commands])
            .current_dir(ROOT)
            .env("XDG_RUNTIME_DIR", self.dir.path())
            .env("PATH", &self.path);
        run(&mut shell, Duration::from_secs(120)).text
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.types("systole lab down");
    }
}
