//! Executes the coordinator's orders on this node: one operation at a time per resource, many resources in parallel,
//! and recurring operations until cancelled.
//!
//! Everything is journalled before it is executed (safety.md, 12). Orders of an older term or for another life are
//! refused (7, 13). Nothing is started without a lease (7). The executor never decides what should run.

mod arrivals;
mod departures;
mod due;
mod events;
mod forget;
mod job;
mod killed;
mod notifications;
mod outside;
mod recovery;
mod reports;
mod started;

use crate::{
    agents::{AgentName, Declarations, Declared},
    broken::{self, Breakage},
    command::{Command, ExecId, Severity},
    history::{self, Execution},
    input::{AgentOutcome, ExecStatus},
    invariant::{Checked, ensure},
    journal::JournalRecord,
    message::{Message, Order, OrderKind},
    status::Own,
};
use arrivals::Arrivals;
use cib::Element;
pub(crate) use departures::Departure;
use departures::Held;
use events::{EarlyRuns, LinkTrouble};
use job::{count_failure, has_left, is_in_history, not_seen, starts_too_late};
pub(crate) use job::{ends_by_message, evaluated, start_delay_ms};
use protocol::{
    action::{AgentAction, UNCOUNTED, is_counted},
    ids::{Incarnation, Life, NodeName, Now, Term},
};
use reports::Reports;
use scheduler::{history::NO_CARRIER, view::StopLimits};
use started::Started;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Key in an order's `record` that says how a failure changes the fail count: `INFINITY`, or a number to add. It is not
/// written to the history.
pub(crate) const FAIL_OFFSET: &str = "#fail-offset";
/// Key in an order's `record` that marks the stop of a healthy replica, which the other copies of the clone need not wait for. The key is
/// in the history while the stop is pending. So a new coordinator finds it there, even after a clean-up has erased the replica's past.
pub(crate) const REPLICA_STOP: &str = "replica-stop";
/// Key for the time since which a resource is reserved for this node, which is shutting down (`shutdown-lock`). It is
/// written to the history, where later decisions find it.
pub(crate) const LOCK: &str = "#shutdown-lock";
/// OCF exit code for an unspecified error.
const GENERIC_ERROR: i32 = 1;
/// OCF exit code for "failed in promoted role".
const FAILED_PROMOTED: i32 = 9;

/// Time-out for stops and probes that nobody ordered, if no other limit is known.
const DEFAULT_LIMIT_MS: u64 = 20_000;

/// How many accepted orders are remembered, so that a repeated one is not carried out twice. A coordinator repeats an order
/// only for seconds, and gives a node few at a time.
const ORDERS_REMEMBERED: usize = 10_000;

/// The operations on this node.
#[derive(Clone, Debug)]
pub(crate) struct Executor {
    me: NodeName,
    life: Life,
    term: Term,
    /// The numbers of the latest orders of this term that were accepted, and whether each was reported as done. Once it is full,
    /// any lower number is refused.
    taken: BTreeMap<u64, bool>,
    /// Orders of this term with lower numbers are void, unless they were accepted before.
    void_below: u64,
    slots: BTreeMap<String, Slot>,
    /// Resources whose queues may contain operations.
    queued: BTreeSet<String>,
    /// Resources that may have notifications of earlier terms.
    notified: BTreeSet<String>,
    /// When a resource may have something due. It is checked at that time, since operations may have been cancelled.
    due: BTreeSet<(u64, String)>,
    running: BTreeMap<ExecId, String>,
    next_exec: ExecId,
    next_call: i64,
    lease: bool,
    outbox: Vec<(NodeName, Message)>,
    started: Started,
    arrivals: Arrivals,
    /// The resources whose migration waits for its target.
    held: BTreeMap<String, Held>,
    declarations: Declarations,
    reports: Reports,
    link_trouble: LinkTrouble,
    /// How many histories had been removed when the rest were last found to cover everything that may run here.
    all_seen: Option<u64>,
    /// The last configured stop time-out of each resource: deleting a resource deletes its time-out too.
    pub(crate) stop_limits_ms: BTreeMap<String, u64>,
    /// Resources running here that the scheduler leaves alone (maintenance, unmanaged).
    pub(crate) left_alone: BTreeSet<String>,
    /// Whether that was worked out after the last change of the configuration, and after the last probe.
    pub(crate) knows_left_alone: bool,
}

/// The operations of one resource.
#[derive(Clone, Debug, Default)]
struct Slot {
    queue: VecDeque<Job>,
    /// Operations waiting for their `start-delay`.
    delayed: Vec<Job>,
    current: Option<Current>,
    recurring: BTreeMap<(String, u64), Recurring>,
    early_runs: EarlyRuns,
}

#[derive(Clone, Debug)]
struct Job {
    action: AgentAction,
    transition_key: String,
    target_rc: i32,
    record: BTreeMap<String, String>,
    /// Who ordered it, with term and order number, for the answer; `None`: this node itself.
    order: Option<(NodeName, Term, u64)>,
    /// Since when it has been ready to start.
    queued_ms: u64,
    /// Set if it was interrupted by a daemon restart: the id under which it had started. A probe now finds out what
    /// became of it.
    cut_off: Option<ExecId>,
}

#[derive(Clone, Debug)]
struct Current {
    exec: ExecId,
    /// Its number in the history. A recurring operation gets one only with a result that is recorded.
    call_id: Option<i64>,
    job: Job,
    /// The action as ordered, if it runs with the parameters the resource was started with instead.
    ordered: Option<AgentAction>,
    /// It was cancelled while running, or killed to make way for a stop: its result is discarded.
    unwanted: bool,
    /// The configured time-outs for taking it back, once it is being killed.
    undo_limits: Option<StopLimits>,
}

#[derive(Clone, Debug)]
struct Recurring {
    job: Job,
    /// When it runs next; `None` while it is queued or running.
    due_ms: Option<u64>,
    /// When it runs next at the latest, because the host has reported a change while it was queued or running.
    again_ms: Option<u64>,
    /// The last recorded result and its transition key. A coordinator that orders the same monitor again waits for a
    /// result of its own.
    last: Option<(i32, ExecStatus, String)>,
}

impl Executor {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let is_busy = |name| self.slots.get(name).is_some_and(|s| s.current.is_some());
        let busy: BTreeSet<&String> = self.running.values().collect();
        let holds = busy.len() == self.running.len();
        ensure(holds, "one agent at most runs for a resource")?;
        let holds = busy.into_iter().all(is_busy);
        ensure(holds, "a running agent keeps its resource busy")
    }

    /// Creates an executor with nothing running.
    pub(crate) fn new(me: NodeName, life: Life, incarnation: Incarnation) -> Self {
        Self {
            me,
            life,
            term: 0,
            taken: BTreeMap::new(),
            void_below: 0,
            slots: BTreeMap::new(),
            queued: BTreeSet::new(),
            notified: BTreeSet::new(),
            due: BTreeSet::new(),
            running: BTreeMap::new(),
            next_exec: incarnation << 32,
            next_call: 1,
            lease: false,
            outbox: Vec::new(),
            started: Started::default(),
            arrivals: Arrivals::default(),
            held: BTreeMap::new(),
            declarations: Declarations::default(),
            reports: Reports::default(),
            link_trouble: LinkTrouble::default(),
            all_seen: None,
            stop_limits_ms: BTreeMap::new(),
            left_alone: BTreeSet::new(),
            knows_left_alone: false,
        }
    }

    /// Highest term obeyed.
    pub(crate) fn term(&self) -> Term {
        self.term
    }

    /// Obeys the coordinator of this term from now on, and drops orders of older terms that have not started. Returns
    /// false if the term is outdated.
    pub(crate) fn adopt(&mut self, term: Term, out: &mut Vec<Command>) -> bool {
        if term < self.term {
            return false;
        }
        if term > self.term {
            self.term = term;
            self.taken.clear();
            self.void_below = 0;
            self.drop_queued("a new coordinator has taken over");
            self.inherit_notifications();
            out.push(Command::Journal(JournalRecord::Term(term)));
        }
        true
    }

    /// Forgets the term of another generation, which cannot be compared with those of this node's log. Returns whether it had one.
    pub(crate) fn enter_generation(&mut self, of: Term, out: &mut Vec<Command>) -> bool {
        let is_other = of > 0 && !cib::term::same_generation(self.term, of);
        if is_other {
            self.term = 0;
            self.adopt(cib::term::first_of(cib::term::generation(of)).max(1), out);
        }
        is_other
    }

    /// Voids the orders below `number`, because the coordinator of this term recalculates without them. Those that have
    /// not started never will, even if they arrive later.
    pub(crate) fn void(&mut self, term: Term, number: u64) {
        if term == self.term && number > self.void_below {
            self.void_below = number;
            self.drop_orders("the coordinator is recalculating", |order| order < number);
        }
    }

    /// Drops orders that have not started (safety.md, 8 and 10), and reports that to the coordinators that gave them.
    pub(crate) fn drop_queued(&mut self, reason: &str) {
        self.drop_orders(reason, |_| true);
    }

    fn drop_orders(&mut self, reason: &str, which: impl Fn(u64) -> bool) {
        for slot in self.slots.values_mut() {
            let stays = |job: &Job| {
                job.order.as_ref().is_none_or(|(_, _, n)| !which(*n))
                    || job.outlasts_its_term(self.term)
            };
            let (kept, mut dropped): (VecDeque<Job>, VecDeque<Job>) =
                slot.queue.drain(..).partition(stays);
            slot.queue = kept;
            dropped.extend(slot.delayed.extract_if(.., |job| !stays(job)));
            for job in dropped {
                if let Some((to, term, number)) = job.order {
                    let reason = reason.to_owned();
                    self.outbox.push((
                        to,
                        Message::OrderRefused {
                            term,
                            number,
                            reason,
                        },
                    ));
                }
            }
        }
    }

    /// Sets whether this node holds a lease. Without one, nothing is started.
    pub(crate) fn set_lease(
        &mut self,
        now: Now,
        lease: bool,
        own: &mut Own,
        out: &mut Vec<Command>,
    ) {
        let gained = lease && !self.lease;
        self.lease = lease;
        if gained {
            self.begin_all(now, own, out);
        }
    }

    /// Handles an order. Returns whether it was accepted.
    #[allow(clippy::too_many_arguments)]
    pub(crate) fn order(
        &mut self,
        now: Now,
        from: &NodeName,
        term: Term,
        life: &Life,
        order: Order,
        own: &mut Own,
        out: &mut Vec<Command>,
    ) -> bool {
        let number = order.number;
        if let Some(reason) = self.reason_to_refuse(term, life, number) {
            let text = format!("rejected order {number} from {from} (term {term}): {reason}");
            out.push(Command::Log {
                severity: Severity::Warning,
                text,
            });
            self.outbox.push((
                from.clone(),
                Message::OrderRefused {
                    term,
                    number,
                    reason,
                },
            ));
            return false;
        }
        self.adopt(term, out);
        self.outbox
            .push((from.clone(), Message::OrderTaken { term, number }));
        if let Some(is_done) = self.taken.get(&number) {
            if *is_done {
                self.say_done(from, term, number, own);
            }
            return true;
        }
        self.taken.insert(number, false);
        if self.taken.len() > ORDERS_REMEMBERED {
            self.taken.pop_first();
        }
        let done = match order.kind {
            OrderKind::Run {
                action,
                target_rc,
                record,
            } => {
                let delay_ms = start_delay_ms(&action);
                let is_done = starts_too_late(&action);
                let job = Job {
                    action,
                    transition_key: order.transition_key,
                    target_rc,
                    record,
                    order: Some((from.clone(), term, number)),
                    queued_ms: now.mono_ms + delay_ms,
                    cut_off: None,
                };
                if delay_ms > 0 {
                    self.delay(job);
                } else {
                    self.enqueue(job);
                }
                is_done
            }
            OrderKind::CancelRecurring {
                resource,
                operation,
                interval_ms,
            } => {
                self.cancel(&resource, &operation, interval_ms, own, out);
                true
            }
            OrderKind::Forget { resource } => {
                self.forget(&resource, own, out);
                true
            }
            OrderKind::ForgetFailure { resource } => {
                forget::last_failure(&resource, own, out);
                true
            }
            OrderKind::SetAttribute { name, value } => {
                if let Some(resource) = outside::reported(&name, value.as_deref()) {
                    self.record_reported(now, resource, own, out);
                }
                let value = evaluated(own.status().attributes.get(&name), value);
                own.set_attribute(&name, value, out);
                true
            }
            OrderKind::Leave => true,
        };
        if done {
            self.say_done(from, term, number, own);
        }
        self.begin_all(now, own, out);
        true
    }

    fn say_done(&mut self, to: &NodeName, term: Term, number: u64, own: &Own) {
        if let Some(is_done) = self.taken.get_mut(&number).filter(|_| term == self.term) {
            *is_done = true;
        }
        let stamp = own.stamp().clone();
        let done = Message::OrderDone {
            term,
            number,
            stamp,
        };
        self.outbox.push((to.clone(), done));
    }

    fn reason_to_refuse(&self, term: Term, life: &Life, number: u64) -> Option<String> {
        if term < self.term {
            return Some(format!("{} already obeys term {}", self.me, self.term));
        }
        if *life != self.life {
            return Some(format!(
                "it was meant for life {life}, but the current life is {}",
                self.life
            ));
        }
        if term == self.term && number < self.void_below && !self.taken.contains_key(&number) {
            return Some("the coordinator has recalculated since".to_owned());
        }
        let is_full = self.taken.len() >= ORDERS_REMEMBERED;
        if term == self.term && is_full && Some(&number) < self.taken.keys().next() {
            return Some("it is too old to tell whether it was carried out".to_owned());
        }
        None
    }

    /// Runs an operation that no coordinator ordered (for `no-quorum-policy`).
    pub(crate) fn run_own(
        &mut self,
        now: Now,
        action: AgentAction,
        transition_key: String,
        own: &mut Own,
        out: &mut Vec<Command>,
    ) {
        let job = Job {
            action,
            transition_key,
            target_rc: 0,
            record: BTreeMap::new(),
            order: None,
            queued_ms: now.mono_ms,
            cut_off: None,
        };
        match job.changes_state() {
            true => self.overtake_checks(job, out),
            false => self.enqueue(job),
        }
        self.begin_all(now, own, out);
    }

    /// Takes the messages that are to be sent to coordinators.
    pub(crate) fn take_messages(&mut self) -> Vec<(NodeName, Message)> {
        std::mem::take(&mut self.outbox)
    }

    /// Starts every operation that may start.
    pub(crate) fn begin_all(&mut self, now: Now, own: &mut Own, out: &mut Vec<Command>) {
        let slots = &self.slots;
        self.queued
            .retain(|name| slots.get(name).is_some_and(|s| !s.queue.is_empty()));
        let idle = |name: &&String| slots.get(*name).is_some_and(|s| s.current.is_none());
        let names: Vec<String> = self.queued.iter().filter(idle).cloned().collect();
        for name in names {
            self.begin(now, &name, own, out);
        }
    }

    fn begin(&mut self, now: Now, resource: &str, own: &mut Own, out: &mut Vec<Command>) {
        let lease = self.lease;
        let Some(slot) = self.slots.get_mut(resource) else {
            return;
        };
        if slot.current.is_some() || slot.queue.front().is_none_or(|j| j.brings_up() && !lease) {
            return;
        }
        let Some(mut job) = slot.queue.pop_front() else {
            return;
        };
        let ordered = self.started.as_started(&job.action);
        let ordered = ordered.map(|then| std::mem::replace(&mut job.action, then));
        if job.action.operation == "stop" {
            let limit_ms = self.stop_limits_ms.get(resource).copied().unwrap_or(0);
            job.action.timeout_ms = job.action.timeout_ms.max(limit_ms);
        }
        // Reuse the old id, so that one `Ended` record covers both and another restart does not probe again.
        let exec = job.cut_off.unwrap_or(self.next_exec);
        self.next_exec += 1;
        let call_id = (job.action.interval_ms == 0).then_some(self.next_call);
        self.next_call += i64::from(call_id.is_some());
        if let Some(call_id) = call_id.filter(|_| job.changes_state()) {
            slot.recurring.clear();
            self.drop_recurring(resource, |_| true);
            self.record_pending(now, &job, call_id, own, out);
            self.overtakes_arrival(now, &job, out);
        }
        self.started.begins(&job.action, out);
        if job.action.operation == "start" && job.cut_off.is_none() {
            forget::last_report(resource, own, out);
        }
        let departs = job.action.operation == "migrate_to" && job.cut_off.is_none();
        if departs {
            let moves = AgentAction {
                timeout_ms: self.stop_limit_ms(resource),
                ..job.action.clone()
            };
            own.set_move(resource, Some(moves), out);
        }
        if departs && job.action.migrates_to().is_some() {
            self.held
                .insert(resource.to_owned(), Held::Since(now.mono_ms));
            out.push(Command::Journal(job.began(exec)));
        } else {
            // `Command::RunAgent`. It carries the journal record, which the shell writes before it runs the agent.
            let mut command = job.command(exec);
            self.allow_restoring(&job, &mut command);
            out.push(command);
        }
        self.running.insert(exec, resource.to_owned());
        if let Some(slot) = self.slots.get_mut(resource) {
            slot.current = Some(Current {
                exec,
                call_id,
                job,
                ordered,
                unwanted: false,
                undo_limits: None,
            });
        }
    }

    /// Records the operation as pending in the history, and removes the recurring operations that it ends.
    fn record_pending(
        &self,
        now: Now,
        job: &Job,
        call_id: i64,
        own: &mut Own,
        out: &mut Vec<Command>,
    ) {
        let mut record = job.record.clone();
        record.remove(FAIL_OFFSET);
        record.remove(LOCK);
        let run = Execution {
            action: &job.action,
            transition_key: &job.transition_key,
            call_id,
            node: &self.me,
            outcome: None,
            record: &record,
            now_s: now.wall_s,
        };
        let old = own.status().resources.get(&job.action.resource);
        let mut element = history::recorded(old, &run, false);
        element.retain_children(|c| {
            c.attr("interval").is_none_or(|i| i == "0") || history::is_last_failure(c)
        });
        own.set_resource(&job.action.resource, Some(element), out);
    }

    /// Handles the end of an execution.
    pub(crate) fn agent_done(
        &mut self,
        now: Now,
        exec: ExecId,
        outcome: &AgentOutcome,
        own: &mut Own,
        out: &mut Vec<Command>,
    ) {
        let Some(resource) = self.running.remove(&exec) else {
            return;
        };
        let Some(slot) = self.slots.get_mut(&resource) else {
            return;
        };
        let Some(mut current) = slot.current.take_if(|c| c.exec == exec) else {
            return;
        };
        let was_killed = outcome.status == ExecStatus::Cancelled && current.job.brings_up();
        if was_killed && !current.job.moves() {
            return self.undo(now, current, own, out);
        }
        let killed = was_killed.then(|| {
            let reason = "killed: the node has no quorum".to_owned();
            AgentOutcome {
                status: ExecStatus::TimedOut,
                reason,
                ..outcome.clone()
            }
        });
        let outcome = killed.as_ref().unwrap_or(outcome);
        self.reports.count(&current.job, outcome);
        self.knows_left_alone &= !(current.job.is_probe() && outcome.rc != started::NOT_RUNNING);
        let ran = current.job.run_as();
        self.arrivals.ended(&ran, outcome, out);
        // A resource that is being migrated here may not have arrived yet.
        let early = current.job.is_probe() && outcome.rc == started::NOT_RUNNING;
        if !(early && self.arrivals.contains(&resource)) {
            self.started.ended(&ran, outcome, out);
        }
        if current.job.action.operation == "stop" && !current.job.has_failed(outcome) {
            own.set_move(&resource, None, out);
        }
        let moved = current.job.is_cut_off_move().then(|| has_left(outcome));
        let blind = !self.started.is_stopped(&resource)
            && current.job.is_probe()
            && !broken::is(Breakage::MissingProgramIsProof);
        let unseen = (blind && scheduler::history::cannot_run(history::effective_rc(outcome)))
            .then(|| not_seen(outcome, self.started.is_promoted(&resource)));
        let outcome = moved.as_ref().or(unseen.as_ref()).unwrap_or(outcome);
        if !current.unwanted && self.is_to_be_looked_for_anew(&current) {
            if current.job.cut_off.is_none() {
                out.push(Command::Journal(JournalRecord::Ended { exec }));
            }
            return self.probe_as_ordered(now, current, own, out);
        }
        if outcome.status != ExecStatus::Cancelled {
            // A clean-up may have erased the history in the meantime.
            let history = own.status().resources.get(&resource);
            let promoted = self.started.is_promoted(&resource)
                || history.is_some_and(scheduler::history::is_promoted);
            let promoted = promoted && !broken::is(Breakage::ReloadHidesTheRole);
            let operation = &mut current.job.action.operation;
            let recorded = scheduler::history::recorded_as(operation, promoted).to_owned();
            if recorded != *operation {
                let reloaded = scheduler::history::RELOADED.to_owned();
                current.job.record.insert(reloaded, "true".to_owned());
            }
            *operation = recorded;
        }
        let is_wanted = self.is_wanted(&current);
        let is_reported = is_wanted && self.is_news(now, &current, outcome);
        if is_reported {
            self.record(now, &current, outcome, own, out);
            self.reports.record_result(&self.me, &current.job, outcome);
        }
        if !is_wanted {
            self.say_void(current.job.order.as_ref(), "cancelled while it was running");
        }
        out.push(Command::Journal(JournalRecord::Ended { exec }));
        if current.job.action.operation == "notify"
            && let Some((to, term, number)) = &current.job.order
        {
            self.say_done(to, *term, *number, own);
        }
        self.begin(now, &resource, own, out);
        if is_reported && !is_in_history(own, &current.job) {
            self.say_void(
                current.job.order.as_ref(),
                "its result was replaced by an operation that this node ran on its own",
            );
        }
    }

    fn probe_as_ordered(
        &mut self,
        now: Now,
        current: Current,
        own: &mut Own,
        out: &mut Vec<Command>,
    ) {
        let mut job = current.job;
        if let Some(action) = current.ordered {
            job.action = action;
        }
        let resource = job.action.resource.clone();
        if let Some(slot) = self.slots.get_mut(&resource) {
            self.queued.insert(resource.clone());
            slot.queue.push_front(job);
        }
        self.begin(now, &resource, own, out);
    }

    /// Whether the result of an operation is still wanted: a monitor may have been cancelled, or its history erased,
    /// while it ran.
    fn is_wanted(&self, current: &Current) -> bool {
        let action = &current.job.action;
        let key = (action.operation.clone(), action.interval_ms);
        let slot = self.slots.get(&action.resource);
        let recurs = slot.is_some_and(|s| s.recurring.contains_key(&key));
        !current.unwanted && (action.interval_ms == 0 || recurs)
    }

    /// Tells the coordinator that an order will have no result.
    fn say_void(&mut self, order: Option<&(NodeName, Term, u64)>, reason: &str) {
        if let Some((to, term, number)) = order {
            let refusal = Message::OrderRefused {
                term: *term,
                number: *number,
                reason: reason.to_owned(),
            };
            self.outbox.push((to.clone(), refusal));
        }
    }

    /// Removes waiting recurring operations from a resource's queues.
    fn drop_recurring(&mut self, resource: &str, which: impl Fn(&AgentAction) -> bool) {
        let Some(slot) = self.slots.get_mut(resource) else {
            return;
        };
        let dropped = |job: &Job| job.action.interval_ms > 0 && which(&job.action);
        let (dropped, kept): (VecDeque<Job>, VecDeque<Job>) =
            slot.queue.drain(..).partition(dropped);
        slot.queue = kept;
        let delayed = |job: &mut Job| job.action.interval_ms > 0 && which(&job.action);
        let late: Vec<Job> = slot.delayed.extract_if(.., delayed).collect();
        for job in dropped.iter().chain(&late) {
            self.say_void(job.order.as_ref(), "it was cancelled before it started");
        }
    }

    /// Schedules the next run of a recurring operation. Returns whether the result must be recorded: that of a
    /// recurring operation only if it has changed.
    fn is_news(&mut self, now: Now, current: &Current, outcome: &AgentOutcome) -> bool {
        let action = &current.job.action;
        if action.operation == "notify" {
            return false;
        }
        if action.interval_ms == 0 {
            return true;
        }
        let key = (action.operation.clone(), action.interval_ms);
        let Some(slot) = self.slots.get_mut(&action.resource) else {
            return false;
        };
        let Some(recurring) = slot.recurring.get_mut(&key) else {
            return false;
        };
        let again_ms = recurring.again_ms.take().unwrap_or(u64::MAX);
        let due_ms = again_ms.clamp(now.mono_ms, now.mono_ms + action.interval_ms);
        recurring.due_ms = Some(due_ms);
        self.due.insert((due_ms, action.resource.clone()));
        if self.link_trouble.excuses(&current.job, outcome) {
            return false;
        }
        let key = current.job.transition_key.clone();
        let result = Some((outcome.rc, outcome.status, key));
        if recurring.job.transition_key == current.job.transition_key {
            // The coordinator that ordered it gets this result.
            recurring.job.order = None;
        }
        let news = recurring.last != result;
        recurring.last = result;
        news
    }

    fn record(
        &mut self,
        now: Now,
        current: &Current,
        outcome: &AgentOutcome,
        own: &mut Own,
        out: &mut Vec<Command>,
    ) {
        let job = &current.job;
        let failed = job.has_failed(outcome);
        let mut record = job.record.clone();
        let offset = record.remove(FAIL_OFFSET);
        let lock = record.remove(LOCK);
        record.remove(REPLICA_STOP);
        if current.ordered.is_some() {
            // Record what the resource actually runs with, not what it should run with; otherwise nobody would notice
            // that it must restart.
            record.insert("op-digest".to_owned(), started::digest(&job.action));
        }
        if job.action.interval_ms == 0 {
            let marks = self.declarations.marks(&job.action).into_iter();
            record.extend(marks.map(|(name, value)| (name.to_owned(), value)));
        }
        let no_carrier = self.link_trouble.mark(&job.action).filter(|_| failed);
        record.extend(no_carrier.map(|names| (NO_CARRIER.to_owned(), names)));
        // Two results of one monitor must differ in their numbers, or only their times would say which is the newer.
        let call_id = current.call_id.unwrap_or(self.next_call);
        self.next_call = self.next_call.max(call_id + 1);
        let run = Execution {
            action: &job.action,
            transition_key: &job.transition_key,
            call_id,
            node: &self.me,
            outcome: Some(outcome),
            record: &record,
            now_s: now.wall_s,
        };
        let name = &job.action.resource;
        let element = history::recorded(own.status().resources.get(name), &run, failed);
        let element = match lock {
            Some(since) => element.with_attr(history::LOCKED, since),
            None => element,
        };
        if failed {
            if !scheduler::history::is_degraded(outcome.rc) {
                count_failure(now, job, offset.as_deref(), own, out);
            }
            let target_rc = u64::try_from(job.target_rc).unwrap_or(0);
            let entry = element.children().find(|e| history::is_last_failure(e));
            let text = entry.map(|entry| history::failure_line(name, entry, target_rc));
            out.extend(text.map(|text| Command::Log {
                severity: Severity::Warning,
                text,
            }));
        }
        own.set_resource(name, Some(element), out);
    }

    /// Time-out for a stop that nobody ordered.
    fn stop_limit_ms(&self, resource: &str) -> u64 {
        let limit_ms = self.stop_limits_ms.get(resource);
        limit_ms.copied().unwrap_or(DEFAULT_LIMIT_MS)
    }

    /// Whether anything was started or found here, and has not been stopped since.
    pub(crate) fn has_started_any(&self) -> bool {
        self.started.all().next().is_some()
    }

    /// Whether an operation for this resource is running or queued.
    pub(crate) fn is_busy_with(&self, resource: &str) -> bool {
        let slot = self.slots.get(resource);
        slot.is_some_and(|s| s.current.is_some() || !s.queue.is_empty())
    }

    /// Stores an agent's metadata.
    pub(crate) fn declared(&mut self, agent: AgentName, declared: Declared) {
        self.declarations.note(agent, declared);
    }

    /// Whether an operation that changes a resource's state is running or queued.
    pub(crate) fn is_changing(&self) -> bool {
        let changing = |s: &Slot| {
            s.current.as_ref().is_some_and(|c| c.job.changes_state())
                || s.queue.iter().any(Job::changes_state)
        };
        self.slots.values().any(changing)
    }

    /// Upper limit for the time until all state-changing operations have ended, in milliseconds.
    pub(crate) fn longest_ms(&self) -> u64 {
        let jobs = self.slots.values().map(|s| {
            let current = s.current.iter().map(|c| &c.job);
            let jobs = current.chain(&s.queue).filter(|j| j.changes_state());
            jobs.map(|j| j.action.timeout_ms).sum()
        });
        jobs.max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests;
