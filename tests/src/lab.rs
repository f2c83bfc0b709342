//! A lab that is controlled from outside with `systole lab`, as people do. The tests and the long suites share it.
//!
//! Nothing here panics, and every command has a deadline.

use crate::{Ended, run};
use std::{
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

/// Waits until its input is closed, and then removes the lab.
const REMOVE: &str = r#"read -r _; [ -e "$LAB_DIR" ] || exit 0
timeout -s KILL 120 "$LAB_PROGRAM" lab down --dir "$LAB_DIR" 2>&1; code=$?
rm -rf "$LAB_DIR"; exit $code"#;

/// Runs its arguments with no file descriptors but the standard ones.
const CLOSE_INHERITED: &str = r#"for fd in /proc/self/fd/*; do
	fd=${fd##*/}; [ "$fd" -gt 2 ] && eval "exec $fd>&-"
done; exec "$@""#;

/// The lab in a directory. Unless it is kept, the lab and the whole directory are removed when this value is dropped, or when
/// this process ends for any reason.
pub struct Lab {
    program: PathBuf,
    dir: PathBuf,
    /// The shell that runs [`REMOVE`], or `None` if the lab is kept.
    remover: Option<Child>,
}

impl Lab {
    /// Takes charge of a directory. The lab in it is booted by [`Self::up`].
    pub fn new(program: &Path, dir: &Path) -> Result<Self, String> {
        // The directory is not an argument, so that `leftovers` does not take this shell for a process of the lab.
        let remover = Command::new("sh")
            .args(["-c", REMOVE])
            .envs([("LAB_PROGRAM", program), ("LAB_DIR", dir)])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn();
        let mut lab = Self::kept(program, dir);
        lab.remover = Some(remover.map_err(|e| format!("start a shell: {e}"))?);
        Ok(lab)
    }

    /// Like [`Self::new`], for a lab that is left running.
    pub fn kept(program: &Path, dir: &Path) -> Self {
        Self {
            program: program.to_owned(),
            dir: dir.to_owned(),
            remover: None,
        }
    }

    /// Leaves the lab running after all.
    pub fn keep(&mut self) {
        if let Some(mut remover) = self.remover.take() {
            let _ = remover.kill();
            let _ = remover.wait();
        }
    }

    /// Runs `systole lab up` with these arguments. An error has its output.
    pub fn up(&self, args: &[&str], limit: Duration) -> Result<(), String> {
        let up = self.command("up", args);
        // Agents must not inherit file descriptors that this process has open.
        let mut shell = Command::new("bash");
        shell.args(["-c", CLOSE_INHERITED, "bash"]);
        shell.arg(up.get_program()).args(up.get_args());
        run(&mut shell, limit).output("lab up").map(drop)
    }

    /// Returns the executable that controls the lab.
    pub fn program(&self) -> &Path {
        &self.program
    }

    /// Returns the lab's directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Runs `systole lab VERB --dir … ARGS`. If `exec` is killed at the deadline, the lab ends what it has started in the node.
    pub fn run(&self, verb: &str, args: &[&str], limit: Duration) -> Ended {
        run(&mut self.command(verb, args), limit)
    }

    /// Runs a shell line in a node.
    pub fn sh(&self, node: &str, line: &str, limit: Duration) -> Ended {
        self.run("exec", &[node, "bash", "-c", line], limit)
    }

    /// Returns the command `systole lab VERB --dir … ARGS`.
    pub fn command(&self, verb: &str, args: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.args(["lab", verb, "--dir"]).arg(&self.dir);
        command.args(args);
        command
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        // Waiting closes the shell's input.
        if let Some(Ok(down)) = self.remover.take().map(Child::wait_with_output)
            && !down.status.success()
        {
            let text = String::from_utf8_lossy(&down.stdout);
            eprintln!("lab down: {}: {}", down.status, text.trim());
        }
    }
}
