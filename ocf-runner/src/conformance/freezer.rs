//! Freezes processes, and makes sure that they thaw however this program ends.

use super::snapshot::{Process, signal};
use nix::sys::signal::Signal;
use std::{
    io,
    os::unix::process::CommandExt as _,
    process::{Child, Command, Stdio},
};

/// Waits until its input is closed, and thaws each `PID:START_TIME` that is still the same process.
const THAW: &str = r#"
trap '' HUP INT TERM
read -r _
for process; do
    read -r stat <"/proc/${process%:*}/stat" || continue
    set -- ${stat##*) }
    [ "${20}" != "${process#*:}" ] || kill -CONT "${process%:*}"
done"#;

/// Processes that stand still until this is dropped. A helper thaws them, because this program may be killed.
pub(super) struct Freezer {
    helper: Child,
}

impl Freezer {
    /// Freezes these processes.
    ///
    /// # Errors
    /// The helper cannot be started. Nothing is frozen then.
    pub(super) fn freeze(processes: &[Process]) -> io::Result<Self> {
        let helper = Command::new("/bin/sh")
            .args(["-c", THAW, "thaw"])
            .args(processes.iter().map(|(pid, at)| format!("{pid}:{at}")))
            // Ctrl-C must not reach it.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        signal(processes, Signal::SIGSTOP);
        Ok(Self { helper })
    }

    /// The id of the helper, which is no process of the resource.
    pub(super) fn helper_pid(&self) -> i32 {
        i32::try_from(self.helper.id()).unwrap_or_default()
    }
}

impl Drop for Freezer {
    fn drop(&mut self) {
        // Waiting closes the helper's input first.
        let _ = self.helper.wait();
    }
}
