//! Kills what holds up the stops when the node loses its quorum, because everything must be stopped within a limited time.
//! That is not a failure: a start is followed by a stop, a promotion by a demotion, and a check simply has no result.

use super::*;

impl Executor {
    /// Kills what is bringing up a resource. `cib` says how long it may take to undo that.
    pub(crate) fn end_starts(&mut self, now: Now, cib: &Element, out: &mut Vec<Command>) {
        let mut reading = None;
        let current = self
            .slots
            .values_mut()
            .filter_map(|slot| slot.current.as_mut());
        for current in current.filter(|c| c.job.brings_up()) {
            let reading = reading.get_or_insert_with(|| scheduler::Reading::of(cib, now.wall_s));
            current.undo_limits = reading.stop_limits(&current.job.action.resource);
            current.job.record.remove(FAIL_OFFSET);
            match self.held.get_mut(&current.job.action.resource) {
                Some(held) => *held = Held::Killed,
                None => out.push(Command::KillAgent { exec: current.exec }),
            }
        }
    }

    /// Queues a stop or demotion ahead of the resource's monitors and notifications, and kills the one that is running. Such an
    /// operation may wait for the quorum until its time-out, which the other nodes do not allow for (safety.md, 27).
    pub(super) fn overtake_checks(&mut self, job: Job, out: &mut Vec<Command>) {
        let resource = job.action.resource.clone();
        let slot = self.slots.entry(resource.clone()).or_default();
        // A probe after a restart of the daemon stands for the operation that was interrupted.
        let is_check = |job: &Job| !job.changes_state() && job.cut_off.is_none();
        let last_change = slot.queue.iter().rposition(|queued| !is_check(queued));
        slot.queue.insert(last_change.map_or(0, |at| at + 1), job);
        if let Some(current) = slot.current.as_mut().filter(|c| is_check(&c.job)) {
            current.unwanted = true;
            out.push(Command::KillAgent { exec: current.exec });
        }
        self.queued.insert(resource);
    }

    /// Takes back what was killed while it was coming up, because nobody knows how far it got.
    pub(super) fn undo(
        &mut self,
        now: Now,
        current: Current,
        own: &mut Own,
        out: &mut Vec<Command>,
    ) {
        let was = &current.job.action;
        // The order may be newer than this node's copy of the configuration.
        let unknown_ms = self.stop_limit_ms(&was.resource).max(was.timeout_ms);
        let limits = current.undo_limits;
        let action = match was.operation.as_str() {
            "promote" => was.with_operation("demote", limits.map_or(unknown_ms, |l| l.demote_ms)),
            _ => was.with_operation("stop", limits.map_or(unknown_ms, |l| l.stop_ms)),
        };
        let resource = action.resource.clone();
        let job = Job {
            action,
            transition_key: format!("0:0:0:killed-{}", current.exec),
            target_rc: 0,
            record: BTreeMap::new(),
            order: None,
            queued_ms: now.mono_ms,
            cut_off: None,
        };
        if let Some(slot) = self.slots.get_mut(&resource) {
            self.queued.insert(resource.clone());
            slot.queue.push_front(job);
        }
        self.begin(now, &resource, own, out);
        let exec = current.exec;
        out.push(Command::Journal(JournalRecord::Ended { exec }));
        self.say_void(current.job.order.as_ref(), "killed: the node has no quorum");
    }
}
