//! Checks how an agent copes with interrupted operations, crashed services and deleted state files.

use super::{Snapshot, Trial, answer};
use crate::effective_code;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use std::{fs, path::Path, time::Duration};
use tokio::time::sleep;

/// Background jobs of a start have ended after this time: IPaddr announces its address for five seconds.
const SENT_OFF: Duration = Duration::from_secs(6);
/// The time a killed process needs to disappear.
const DYING: Duration = Duration::from_millis(300);
/// The shortest timeout for an interrupted operation, in milliseconds.
const SHORTEST_MS: u64 = 10;

impl Trial<'_> {
    pub(super) async fn interruptions(&mut self) {
        self.cut_off("start").await;
        self.cut_off("stop").await;
        self.killed().await;
        self.forgotten().await;
    }

    /// An operation is killed halfway by its timeout.
    async fn cut_off(&mut self, name: &str) {
        let before = self.snapshot();
        if name == "stop" {
            self.call("start").await;
        }
        let mut action = self.action(name);
        let longest_ms = self.longest_ms.get(name).copied().unwrap_or_default();
        action.timeout_ms = (longest_ms / 2).max(SHORTEST_MS);
        self.runner.run(&action, |_, _| {}).await;
        let is_stopped = self
            .expect(
                &format!("after an interrupted {name}, a stop succeeds"),
                "an operation that takes too long is killed halfway, and the stop that follows fails: the node is fenced",
                "stop",
                &[0],
            )
            .await;
        if is_stopped {
            self.expect(
                &format!("after an interrupted {name} and a stop, it is stopped"),
                "the cluster starts it on another node while it still runs here: data is written from two nodes",
                "probe",
                &[7],
            )
            .await;
        }
        self.clear(&before).await;
    }

    /// The service crashes.
    async fn killed(&mut self) {
        let check = "a monitor notices that the service was killed";
        let before = self.snapshot();
        self.call("start").await;
        let processes = self.lasting(&before).await;
        if processes.is_empty() {
            self.skipped(check, "it has no running process");
            return self.clear(&before).await;
        }
        for pid in processes {
            // It may have ended together with another one.
            let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
        }
        sleep(DYING).await;
        let found = self.call("monitor").await;
        match effective_code(found.rc) {
            0 => self.failed(
                check,
                "a crashed service stays down, and the cluster shows it as running",
                answer("monitor", &found),
            ),
            7 => self.passed(check),
            _ => self.warn(
                check,
                "'not running' (7) would mean that nothing is left to stop; after any other result, a stop must succeed before \
                 it is restarted",
                answer("monitor", &found),
            ),
        }
        self.expect(
            "after a crash, a stop succeeds",
            "if the service crashes, the node is fenced",
            "stop",
            &[0],
        )
        .await;
        self.expect(
            "after a crash, it starts again",
            "after a crash or power loss, it does not start on this node until a person cleans up what is left",
            "start",
            &[0],
        )
        .await;
        self.clear(&before).await;
    }

    /// The resource's permanent processes.
    async fn lasting(&self, before: &Snapshot) -> Vec<i32> {
        let first = self.snapshot().new_processes(before);
        if first.is_empty() {
            return first;
        }
        sleep(SENT_OFF).await;
        self.snapshot().new_processes(before)
    }

    /// Somebody emptied /run, or the agent's state was never written.
    async fn forgotten(&mut self) {
        let check = "without its state and pid files, a stop still stops it, or fails";
        let before = self.snapshot();
        self.call("start").await;
        let mut files = self.snapshot().new_files(&before);
        let lasting = self.lasting(&before).await;
        let start = self.subject.calls.get("start");
        files.retain(|file| start.is_some_and(|start| is_of_resource(file, start, &lasting)));
        if files.is_empty() || lasting.is_empty() {
            self.skipped(check, "it has no running process, or no state files");
            return self.clear(&before).await;
        }
        for file in &files {
            // A socket may have disappeared with its owner.
            let _ = fs::remove_file(file);
        }
        let stop = self.call("stop").await;
        sleep(DYING).await;
        let left = self.snapshot().more_than(&before);
        match stop.rc == 0 && !left.is_empty() {
            false => self.passed(check),
            true => {
                let names: Vec<String> = files.iter().map(|f| f.display().to_string()).collect();
                let seen = format!(
                    "without {}, the stop succeeds but leaves {}",
                    names.join(", "),
                    left.join(", ")
                );
                self.failed(
                    check,
                    "the cluster starts it on another node while it still runs here: data is written from two nodes",
                    seen,
                );
            }
        }
        self.clear(&before).await;
    }
}

/// Other programs create files in `/run` at the same time. A file counts as the resource's if a parameter names it, if it is named
/// after the resource, or if it holds the id of one of the resource's processes.
fn is_of_resource(file: &Path, start: &crate::Action, pids: &[i32]) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let words = |text: &str| format!("-{}-", text.replace(['.', '_'], "-"));
    let pid = || {
        fs::read_to_string(file)
            .ok()?
            .split_whitespace()
            .next()?
            .parse()
            .ok()
    };
    start
        .parameters
        .values()
        .any(|value| Path::new(value) == file)
        || words(&name).contains(&words(&start.resource))
        || file.is_file() && pid().is_some_and(|pid| pids.contains(&pid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_other_programs_are_not_the_resources() {
        let dir = tempfile::tempdir().unwrap();
        let start = crate::Action {
            resource: "db".to_owned(),
            ..Default::default()
        };
        let found = [
            ("Dummy-db.state", ""),
            ("server.pid", "7\n"),
            ("dbus.pid", "8\n"),
        ]
        .map(|(name, text)| {
            fs::write(dir.path().join(name), text).unwrap();
            is_of_resource(&dir.path().join(name), &start, &[7])
        });
        assert_eq!(found, [true, true, false]);
    }
}
