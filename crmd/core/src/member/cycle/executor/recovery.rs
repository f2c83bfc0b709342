//! Restores the operations of an earlier run from the journal, and looks for what they left running.

use super::*;

impl Executor {
    /// Resumes what an earlier incarnation in this life was doing: recurring operations continue, and resources with
    /// operations that started but may not have ended are probed (safety.md, 12). `own` must already contain the
    /// recovered status.
    pub(crate) fn recover(&mut self, now: Now, records: &[JournalRecord], own: &Own) {
        let mut open: BTreeMap<ExecId, Job> = BTreeMap::new();
        let mut recurring: BTreeMap<(String, String, u64), Job> = BTreeMap::new();
        for record in records {
            self.started.recover(record);
            self.arrivals.recover(record);
            match record {
                JournalRecord::Term(term) => self.term = cib::term::latest(self.term, *term),
                JournalRecord::Began {
                    exec,
                    action,
                    transition_key,
                    target_rc,
                    record,
                } => {
                    let job = Job {
                        action: action.clone(),
                        transition_key: transition_key.clone(),
                        target_rc: *target_rc,
                        record: record.clone(),
                        order: None,
                        queued_ms: now.mono_ms,
                        cut_off: None,
                    };
                    if action.interval_ms > 0 {
                        let key = (
                            action.resource.clone(),
                            action.operation.clone(),
                            action.interval_ms,
                        );
                        recurring.insert(key, job);
                    } else {
                        open.insert(*exec, job);
                    }
                }
                JournalRecord::Ended { exec } => {
                    open.remove(exec);
                }
                _ => {}
            }
        }
        let known = own.status();
        for (name, element) in known.resources.iter() {
            self.next_call = self.next_call.max(history::last_call_id(element) + 1);
            self.slots.entry(name.clone()).or_default();
        }
        // The journal also has those that were cancelled since.
        let mut recurring: Vec<Job> = recurring.into_values().collect();
        recurring.retain(|job| entry_of(own, job).is_some());
        recurring.sort_by_key(|job| job.action.interval_ms);
        let count = recurring.len();
        for (nth, job) in recurring.into_iter().enumerate() {
            let due_ms = now.mono_ms + due::resumes_in_ms(job.action.interval_ms, nth, count);
            self.resume(own, job, due_ms);
        }
        for (name, element) in known.resources.pending() {
            let begun = open.values().any(|job| job.action.resource == *name);
            let entry = history::pending(element).next().filter(|_| !begun);
            let Some(entry) = entry else {
                continue;
            };
            // The journal ends between two records that belong together: the operation never started.
            let mut job = self.not_begun(now, element, entry);
            job.cut_off = Some(self.next_exec);
            self.next_exec += 1;
            self.queue(job);
        }
        for (exec, job) in open {
            self.probe_again(exec, job);
        }
    }

    /// The probe for a resource whose pending operation never started.
    pub(super) fn not_begun(&self, now: Now, history: &Element, entry: &Element) -> Job {
        let text = |e: &Element, name: &str| e.attr(name).unwrap_or_default().to_owned();
        let as_listed = || AgentAction {
            resource: text(history, "id"),
            class: text(history, "class"),
            provider: history.attr("provider").map(str::to_owned),
            kind: text(history, "type"),
            operation: String::new(),
            interval_ms: 0,
            timeout_ms: 0,
            parameters: BTreeMap::new(),
        };
        let with = self.started.with(&text(history, "id")).cloned();
        Job {
            action: AgentAction {
                operation: "monitor".to_owned(),
                timeout_ms: DEFAULT_LIMIT_MS,
                ..with.unwrap_or_else(as_listed)
            },
            transition_key: text(entry, "transition-key"),
            target_rc: started::NOT_RUNNING,
            record: BTreeMap::new(),
            order: None,
            queued_ms: now.mono_ms,
            cut_off: None,
        }
    }

    fn resume(&mut self, own: &Own, job: Job, due_ms: u64) {
        let Some((element, entry)) = entry_of(own, &job) else {
            return;
        };
        let resource = job.action.resource.clone();
        let number = |name: &str| entry.attr(name).and_then(|v| v.parse::<i64>().ok());
        // If it has failed since, or the history does not say which came first, its next result is news in any case.
        let is_newest = !element.children().any(|other| {
            let call_id = other.attr("call-id").and_then(|id| id.parse::<i64>().ok());
            history::is_last_failure(other)
                && other.attr("operation_key") == entry.attr("operation_key")
                && call_id >= number("call-id")
        });
        self.due.insert((due_ms, resource.clone()));
        let slot = self.slots.entry(resource).or_default();
        slot.recurring.insert(
            (job.action.operation.clone(), job.action.interval_ms),
            Recurring {
                job,
                due_ms: Some(due_ms),
                again_ms: None,
                last: number("rc-code").filter(|_| is_newest).and_then(|rc| {
                    let rc = i32::try_from(rc).ok()?;
                    let key = entry.attr("transition-key").unwrap_or_default().to_owned();
                    (number("op-status") == Some(0)).then_some((rc, ExecStatus::Done, key))
                }),
            },
        );
    }

    /// Queues a probe to find out what became of an interrupted operation.
    pub(super) fn probe_again(&mut self, exec: ExecId, mut job: Job) {
        job.cut_off = Some(exec);
        match &*job.action.operation {
            "notify" => return,
            // A probe result recorded here alone would hide that the resource may be running on the target.
            "migrate_to" => {}
            _ => {
                job.action.operation = "monitor".to_owned();
                job.target_rc = 7;
                job.record.remove(FAIL_OFFSET);
            }
        }
        self.queue(job);
    }

    /// The actions that settle whether anything runs here that the histories do not show: resources that others started
    /// to migrate here, and those that were started here but whose history was erased (clean-up).
    pub(crate) fn unseen(&self, own: &Own) -> Vec<AgentAction> {
        // Both iterators are in the same order.
        let mut reported = own.status().resources.keys().peekable();
        let forgotten = self.started.all().filter(|a| {
            while reported.next_if(|name| **name < a.resource).is_some() {}
            reported.peek() != Some(&&a.resource) && !self.arrivals.contains(&a.resource)
        });
        let probes = forgotten.map(|with| AgentAction {
            operation: "monitor".to_owned(),
            timeout_ms: DEFAULT_LIMIT_MS,
            ..with.clone()
        });
        self.arrivals.settled_by().cloned().chain(probes).collect()
    }

    /// Whether the histories cover everything that may run here. It is asked for every input, and there may be thousands of
    /// resources. So once they do, only what has been started since is looked at, until a history is removed.
    pub(crate) fn has_seen_all(&mut self, own: &Own) -> bool {
        let histories = &own.status().resources;
        let written = self.started.take_written();
        if !self.arrivals.is_empty() {
            self.all_seen = None;
            return self.unseen(own).is_empty();
        }
        let is_seen = |name: &String| histories.contains_key(name) || self.started.is_stopped(name);
        if self.all_seen != Some(histories.removals()) || !written.iter().all(is_seen) {
            self.all_seen = self.unseen(own).is_empty().then(|| histories.removals());
        }
        self.all_seen.is_some()
    }

    /// How long it may take to find and stop what the histories do not show, in milliseconds.
    pub(crate) fn unseen_ms(&self, own: &Own) -> u64 {
        let end_ms = |by: &AgentAction| by.timeout_ms + self.stop_limit_ms(&by.resource);
        let unseen = self.unseen(own);
        let late = self
            .arrivals
            .limits()
            .map(|(by, limit_ms)| limit_ms + end_ms(by));
        unseen.iter().map(end_ms).chain(late).max().unwrap_or(0)
    }

    /// The actions whose parameters are still needed: those of the resources that may run here, which their stops will get
    /// (safety.md, 13a), and those that run, wait or recur.
    pub(crate) fn actions_in_use(&self) -> impl Iterator<Item = &AgentAction> {
        let jobs = self.slots.values().flat_map(|slot| {
            let current = slot.current.iter().map(|it| &it.job);
            let recurring = slot.recurring.values().map(|it| &it.job);
            current.chain(&slot.queue).chain(recurring)
        });
        let arriving = self.arrivals.limits().map(|(by, _)| by);
        let running = self.started.all().chain(arriving);
        running.chain(jobs.map(|job| &job.action))
    }

    /// The records about executions for a rewritten journal.
    pub(crate) fn records(&self) -> Vec<JournalRecord> {
        let mut records = vec![JournalRecord::Term(self.term)];
        records.extend(self.started.records());
        records.extend(self.arrivals.records());
        for slot in self.slots.values() {
            for (nth, recurring) in slot.recurring.values().enumerate() {
                let exec = nth as ExecId;
                records.push(recurring.job.began(exec));
                records.push(JournalRecord::Ended { exec });
            }
        }
        // These must come last: the execution ids above are placeholders.
        for slot in self.slots.values() {
            let waiting = slot.queue.iter().filter_map(|j| Some((j.cut_off?, j)));
            let current = slot.current.iter().map(|c| (c.exec, &c.job));
            records.extend(waiting.chain(current).map(|(exec, job)| job.began(exec)));
        }
        records
    }

    /// Whether to repeat a probe with other parameters. It looked for the resource as it had been started and did not
    /// find it: now look for it as ordered. Or it did not find it as ordered, but it may still be running as it was
    /// started.
    pub(super) fn is_to_be_looked_for_anew(&self, current: &Current) -> bool {
        let action = &current.job.action;
        current.job.is_probe()
            && match current.ordered {
                Some(_) => self.started.is_stopped(&action.resource),
                None => self.started.as_started(action).is_some(),
            }
    }
}

/// The history of an operation's resource, and the operation's own entry in it.
fn entry_of<'o>(own: &'o Own, job: &Job) -> Option<(&'o Element, &'o Element)> {
    let history = own.status().resources.get(&job.action.resource)?;
    let id = history::entry_id(&job.action);
    Some((history, history.children().find(|c| c.id() == Some(&id))?))
}
