//! Cleans up after an earlier run of this daemon that was killed: fence agents that are still running.

use process::{
    Group,
    leftover::{self, Fate},
};
use std::{fs, path::Path, time::Duration};
use transport::durable::{self, FileError};

/// In the run directory, which is emptied when the machine boots.
const MARK_FILE: &str = "stonithd.mark";

/// Time between SIGTERM and SIGKILL.
const GRACE: Duration = process::DEFAULT_GRACE;

/// Returns the mark in the environment of every agent that this daemon starts. All runs with this run directory share it.
/// It is kept secret: anybody who knew it could have any process killed.
pub(crate) fn mark(run_dir: &Path) -> Result<String, FileError> {
    let file = run_dir.join(MARK_FILE);
    if let Ok(mark) = fs::read_to_string(&file) {
        return Ok(mark);
    }
    let mark = format!("stonithd {:032x}", rand::random::<u128>());
    durable::create_dir(run_dir, 0o755)?;
    durable::write(&file, mark.as_bytes(), 0o600)?;
    Ok(mark)
}

/// Finds the agents that an earlier run started.
pub(crate) fn agents(mark: &str) -> Vec<Group> {
    leftover::find(mark)
}

/// Stops them. An agent that is still waiting could fence a node after it has rebooted.
pub(crate) async fn end(agents: Vec<Group>) {
    for group in agents {
        match leftover::settle(&group, Duration::ZERO, GRACE).await {
            Fate::Gone | Fate::EndedByItself => {}
            Fate::Ended => tracing::warn!(
                "stopped a fence agent left running by an earlier run: what it did is unknown"
            ),
            Fate::Survives(processes) => tracing::error!(
                "cannot stop a fence agent left running by an earlier run (processes {processes:?}): it may still switch a node off or on"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use process::Program;
    use std::time::Instant;

    #[tokio::test]
    async fn an_agent_that_nobody_waits_for_is_ended() {
        let dir = tempfile::TempDir::new().unwrap();
        let (mark, late) = (mark(dir.path()).unwrap(), dir.path().join("late"));
        let script = format!("sleep 2; touch {}", late.display());
        let agent = Program::new("/bin/sh").args(["-c", &script]).mark(&mark);
        let agent = tokio::spawn(async move { agent.run().await });
        let begun = Instant::now();
        while leftover::find(&mark).is_empty() {
            assert!(begun.elapsed() < Duration::from_secs(5), "it does not run");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        end(agents(&mark)).await;
        assert!(leftover::find(&mark).is_empty());
        let _ = agent.await;
        assert!(!late.exists());
    }
}
