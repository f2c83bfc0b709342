//! Restarts a server in place when the parameter `restart` names it. Its instance keeps its role, and the address stays.

use super::{RESTART, instance::Instance, rules::advice::Hints, state::Phase};
use crate::programs::{MOMENT, in_seconds};
use crate::replicated::Shell as _;
use replication::Nodes;
use std::{
    thread,
    time::{Duration, Instant},
};

/// How long a restarted server stays in this action for the others to connect.
const RECONNECTION: Duration = Duration::from_millis(2_500);
/// A longer start goes on after this action.
const START_S: u64 = 10;

impl Instance {
    /// Returns a name that only this run of the server has.
    pub(super) fn server_name(&mut self) -> Result<Option<String>, String> {
        let (me, postmaster) = (self.me()?, self.server.postmaster());
        Ok(postmaster.map(|it| format!("{me} {} {}", it.pid, it.started_s)))
    }

    /// If the server does not start again, the next monitor reports that.
    pub(super) fn see_to_restart(&mut self) -> Result<(), String> {
        let named = self.call.parameter(RESTART).map(str::to_owned);
        let Some(name) = named.as_deref().filter(|_| self.state.repair.is_none()) else {
            return Ok(());
        };
        if self.server_name()?.as_deref() != Some(name) {
            return self.wait_for_restart(name);
        }
        // What is written now need not be written while the server is down. It is only an attempt.
        let _ = self
            .server
            .sql(&["checkpoint"], self.call.after_percent(40));
        let began = Instant::now();
        let restarted = self.restart();
        eprintln!("{}{}", ocf_runner::RESTARTED, began.elapsed().as_millis());
        restarted
    }

    fn restart(&mut self) -> Result<(), String> {
        let is_primary = self.is_primary();
        self.server.stop(self.call.after_percent(70))?;
        if !is_primary {
            self.state.phase = Phase::Idle;
            return self.follow(true, RECONNECTION);
        }
        self.prepare_start()?;
        self.server
            .start(&[], in_seconds(START_S).min(self.call.after_percent(80)))?;
        (self.state.waits, self.state.bounded_ms) = Default::default();
        self.lead(&Nodes::new(), RECONNECTION)
    }

    /// While the named server is the primary, wakes this standby, which would otherwise try to connect only once a second.
    fn wait_for_restart(&mut self, name: &str) -> Result<(), String> {
        let until = self.call.after_percent(70);
        while Instant::now() < until && self.server.postmaster().is_some() {
            let Some(record) = self.record()? else { break };
            let report = self.cluster()?.reports().remove(&record.primary);
            if report.and_then(|it| Hints::of(&it).server).as_deref() != Some(name) {
                break;
            }
            for _ in 0..4 {
                if self.server.process("walreceiver").is_none() {
                    self.server.reload();
                }
                thread::sleep(2 * MOMENT);
            }
            self.cluster()?.refresh()?;
        }
        Ok(())
    }
}
