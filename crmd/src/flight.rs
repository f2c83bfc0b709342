//! The daemon's part of the flight recorder: it watches the core here, writes in a thread of its own (`writer`), and passes the
//! record on to the other members (`exchange`).
//!
//! Must never make the driver wait. If the disk does not keep up, events are dropped and counted.

mod clock;
pub(crate) mod exchange;
mod observer;
mod outcomes;
mod signs;
mod writer;

pub(crate) use writer::Tape;

use cib::Element;
use crmd_core::{
    Node,
    command::{Command, ExecId, Severity},
    input::Input,
};
use observer::Observer;
use protocol::ids::Now;
use recorder::What;
use writer::{Job, State};

/// How often a node repeats what it runs, in milliseconds.
const RUNNING_EVERY_MS: i64 = recorder::ledger::LOOK_BACK_MS / 2;

/// How soon it does after events were dropped, in milliseconds.
const RUNNING_AGAIN_MS: i64 = 60_000;

/// Watches the core for the driver.
#[derive(Debug)]
pub(crate) struct Flight {
    tape: Tape,
    observer: Observer,
    /// The core has done something that may have changed its view.
    is_stirred: bool,
    /// The scheduler's latest input.
    input: Option<Element>,
    /// The time of a decision whose input is still to be recorded.
    decided_ms: Option<i64>,
    leads: bool,
    quorate: bool,
    running_noted_ms: i64,
    /// Events have been dropped since then.
    has_gap: bool,
    /// An agent has ended since the good signs were kept.
    has_new_signs: bool,
    /// They are not kept again before this time of the monotonic clock.
    signs_due_ms: u64,
}

impl Flight {
    /// `is_restart`: the daemon has run before in this boot.
    pub(crate) fn new(tape: Tape, is_restart: bool) -> Self {
        let mut observer = Observer::new(is_restart);
        if is_restart {
            observer.inherit(signs::shifted(
                signs::read(&tape.signs),
                tape.clock.zero_ms(),
            ));
        }
        Self {
            running_noted_ms: tape.clock.now_ms(),
            tape,
            observer,
            is_stirred: false,
            input: None,
            decided_ms: None,
            leads: false,
            quorate: false,
            has_gap: false,
            has_new_signs: !is_restart,
            signs_due_ms: 0,
        }
    }

    /// Sees an input before the core does. `cib` is the core's configuration. `is_fresh`: the log is not being replayed.
    pub(crate) fn input(&mut self, input: &Input, cib: &Element, is_fresh: bool) {
        let now_ms = self.tape.clock.now_ms();
        if let Input::Applied { index, entry, .. } = input {
            let events = self.observer.see_entry(now_ms, *index, entry, is_fresh);
            if !events.is_empty() {
                let events = events.into_iter().map(|event| {
                    let details = self.observer.details(&event.what, cib);
                    (event, details)
                });
                self.tape.send(Job::Committed(events.collect()));
            }
        }
        if let Some(what) = self.observer.see_input(now_ms, input) {
            self.record(now_ms, what, cib);
        }
        self.has_new_signs |= matches!(input, Input::AgentDone { .. });
        self.has_gap |= self.tape.has_dropped();
        let every_ms = if self.has_gap {
            RUNNING_AGAIN_MS
        } else {
            RUNNING_EVERY_MS
        };
        if now_ms.abs_diff(self.running_noted_ms) > every_ms.unsigned_abs() {
            (self.running_noted_ms, self.has_gap) = (now_ms, false);
            self.observer
                .running()
                .into_iter()
                .for_each(|what| self.tape.note(what));
        }
    }

    /// Sees a command before it is carried out.
    pub(crate) fn command(&mut self, command: &Command, cib: &Element) {
        // Whatever changes the view is logged, or changes the document.
        self.is_stirred |= match command {
            Command::Log { severity, .. } => *severity > Severity::Debug,
            Command::Changed { .. } | Command::Transition(_) => true,
            _ => false,
        };
        let now_ms = self.tape.clock.now_ms();
        if let Some(what) = self.observer.see_command(now_ms, command) {
            if matches!(what, What::Decided { .. }) {
                self.decided_ms = Some(now_ms);
            }
            self.record(now_ms, what, cib);
        }
    }

    fn record(&self, at_ms: i64, what: What, cib: &Element) {
        let details = self.observer.details(&what, cib);
        self.tape.send(Job::Event(at_ms, what, details));
    }

    pub(crate) fn complaint(&mut self, exec: ExecId, lines: &[String]) {
        self.observer.complaint(exec, lines);
    }

    pub(crate) fn processes_ended(&mut self, exec: ExecId, processes: Vec<String>) {
        self.observer.processes_ended(exec, processes);
    }

    pub(crate) fn decided(&mut self, input: Element) {
        self.input = Some(input);
    }

    /// Looks at the core when all its commands are carried out. `published` returns the latest document.
    pub(crate) fn look(&mut self, node: &Node, now: Now, published: impl FnOnce() -> Element) {
        if let Some(step) = self
            .tape
            .clock
            .follow(node.ahead_of_cluster_s(), node.coordinates())
        {
            self.observer.clock_set(step.by_ms);
            self.decided_ms = self.decided_ms.map(|ms| ms.saturating_add(step.by_ms));
            self.tape.note(What::ClockSet(step));
        }
        if now.mono_ms >= self.signs_due_ms && std::mem::take(&mut self.has_new_signs) {
            let signs = signs::shifted(self.observer.signs_ms(), -self.tape.clock.zero_ms());
            self.signs_due_ms = now.mono_ms + signs::pause_ms(&signs);
            self.tape.send(Job::Signs(signs));
        }
        if !std::mem::take(&mut self.is_stirred) {
            return;
        }
        let (view, at_ms) = (node.view(now), self.tape.clock.now_ms());
        for what in self.observer.view(&view) {
            self.record(at_ms, what, node.configuration());
        }
        let leads = recorder::states::leads(&view);
        if std::mem::replace(&mut self.leads, leads) != leads {
            self.tape.send(Job::Leads(leads));
        }
        if let Some(at_ms) = self.decided_ms.take()
            && let Some(document) = self.input.take()
        {
            let view = view.clone();
            self.tape.send(Job::Input(Box::new(State {
                at_ms,
                document,
                view,
            })));
        }
        let had_quorum = std::mem::replace(&mut self.quorate, view.quorate);
        if leads || !view.quorate || !had_quorum {
            let document = published();
            self.tape.send(Job::State(Box::new(State {
                at_ms,
                document,
                view,
            })));
        }
    }
}
