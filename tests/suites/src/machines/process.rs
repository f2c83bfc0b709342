//! Programs that end with the suite, however that ends.

use super::Result;
use crate::run::{self, Show};
use std::{
    ffi::OsStr,
    fs::File,
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

/// Returns a command that the kernel kills when the thread that has started it ends.
pub(super) fn tied(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL"]).arg(program);
    command
}

/// Runs a program that must succeed, and returns what it has printed.
pub(super) fn output(command: &mut Command, limit: Duration) -> Result<String> {
    let ended = run::quietly(command, limit);
    match ended.ok {
        true => Ok(ended.output),
        false => Err(format!("{command:?} failed: {}", ended.output.trim()).into()),
    }
}

/// Runs a program that must succeed, and says so first, because it takes long.
pub(super) fn announced(command: &mut Command, what: &str, limit: Duration) -> Result {
    match run::run(command, Show::OnlyFailure, limit).ok {
        true => Ok(()),
        false => Err(format!("cannot {what}").into()),
    }
}

/// A program that runs until this is dropped.
pub(super) struct Background(Child);

impl Background {
    pub(super) fn start(command: &mut Command, log: &Path) -> Result<Self> {
        let log = File::create(log)?;
        let command = command.stdin(Stdio::null()).stderr(log.try_clone()?);
        Ok(Self(command.stdout(log).spawn()?))
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
