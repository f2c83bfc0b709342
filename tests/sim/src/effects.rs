//! The shell of a node's core: passes its inputs and carries out its commands in order.

use crate::{
    actual_events::ActualEvent,
    certificates::CATCH_UP_MS,
    character::Course,
    host::Host,
    raft::{Output, Payload},
    world::{Event, Parcel, World, describe},
};
use crmd_core::{
    Node,
    broken::Omission,
    command::{Command, NO_RESULT, Severity},
    entry::Entry,
    input::{FenceOutcome, Input, ProposeError},
};
use protocol::ids::{Now, RaftId};
use std::{
    any::Any,
    collections::BTreeSet,
    panic::{AssertUnwindSafe, catch_unwind},
};

/// Highest number of wake-ups per second that is useful.
const MOST_TICKS: u32 = 300;

thread_local! {
    /// What the last decision has left for the next. It never changes a decision, so the universes of a thread can share it.
    static MEMORY: std::cell::RefCell<scheduler::Memory> = std::cell::RefCell::default();
}

impl World<'_> {
    /// Passes an input to a core, and handles everything that follows immediately.
    pub(crate) fn input(&mut self, node: usize, input: Input) {
        if let Some(daemon) = self.hosts[node].daemon.as_mut() {
            daemon.inbox.push_back(input);
        }
        self.pump(node);
    }

    /// Runs the core and its Raft until neither has anything more to do now.
    pub(crate) fn pump(&mut self, node: usize) {
        loop {
            self.raft_outputs(node);
            self.snapshot(node);
            let Some(daemon) = self.hosts[node].daemon.as_mut() else {
                return;
            };
            let input = daemon.inbox.pop_front();
            if let Some(input) = input {
                self.handle(node, input);
            }
            let more = self.carry_out_all(node);
            let quiet = |d: &crate::host::Daemon| d.inbox.is_empty();
            if !more && self.hosts[node].daemon.as_ref().is_none_or(quiet) {
                break;
            }
        }
        self.plan_wakes(node);
    }

    fn handle(&mut self, node: usize, input: Input) {
        self.statistics.inputs += 1;
        if self.trace.is_on() && !is_beat(&input) {
            self.note(Some(node), format_args!("< {}", show_input(&input)));
        }
        if let Input::LeaderReady { term, .. } = &input
            && let Some(daemon) = self.hosts[node].daemon.as_mut()
        {
            daemon.leads_in = *term;
        }
        // The core would notice this omission at once, but a checker is to show that it does.
        let checks_itself = crate::omissions::omitted() != Some(Omission::RelatedDoNotWait);
        self.guarded(node, "handle", |core, now| {
            core.take(now, input);
            if checks_itself {
                assert_eq!(core.check_invariants(), Ok(()), "an invariant is broken");
            }
        });
        self.read_ahead(node);
        self.check_role(node);
        let host = &mut self.hosts[node];
        if host.daemon.as_ref().is_some_and(|d| !d.core.carries()) {
            host.carried = None;
        }
        if let Some(daemon) = host.daemon.as_mut() {
            daemon
                .raft
                .allow_elections(daemon.core.may_stand_for_election());
            let since_ms = daemon.keeps_up_since_ms.unwrap_or(self.now);
            daemon.keeps_up_since_ms = daemon.core.keeps_up().then_some(since_ms);
            host.is_restored &= since_ms + CATCH_UP_MS > self.now;
        }
    }

    /// Shows a core the entries that it asks for.
    fn read_ahead(&mut self, node: usize) {
        let daemon = self.hosts[node].daemon.as_ref();
        if let Some(entries) =
            daemon.and_then(|d| Some(d.raft.store().facts_in(d.core.wanted_entries()?)))
        {
            self.guarded(node, "read ahead", |core, now| {
                core.take(now, Input::ReadAhead(entries))
            });
        }
    }

    /// Calls the core. A panic in it is a violation and does not end the simulator.
    pub(crate) fn guarded(&mut self, node: usize, what: &str, call: impl FnOnce(&mut Node, Now)) {
        let host = &mut self.hosts[node];
        let now = host.now(self.now);
        let Some(daemon) = host.daemon.as_mut() else {
            return;
        };
        let result = catch_unwind(AssertUnwindSafe(|| call(&mut daemon.core, now)));
        if let Err(panic) = result {
            self.panicked(node, what, &*panic);
        }
    }

    fn panicked(&mut self, node: usize, what: &str, panic: &(dyn Any + Send)) {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|s| (*s).to_owned()));
        let node = self.hosts[node].name.clone();
        let what = format!("{what}: {}", text.unwrap_or_default());
        self.tell(ActualEvent::Panicked { node, what });
    }

    /// Carries out the core's commands. Returns whether there were any.
    fn carry_out_all(&mut self, node: usize) -> bool {
        let mut any = false;
        loop {
            let Some(daemon) = self.hosts[node].daemon.as_mut() else {
                return any;
            };
            let epoch = daemon.epoch;
            let Some(command) = daemon.core.next_command() else {
                return any;
            };
            any = true;
            if self.trace.is_on() {
                self.show_command(node, &command);
            }
            self.carry_out(node, epoch, command);
            self.strike(node);
        }
    }

    fn carry_out(&mut self, node: usize, epoch: u64, command: Command) {
        if let Command::Propose {
            entry: Entry::Miswired(miswiring),
            ..
        } = &command
        {
            self.blamed(miswiring);
        }
        self.check_command(node, &command);
        let now = self.now;
        let host = &mut self.hosts[node];
        let mute = host.mute;
        let Some(daemon) = host.daemon.as_mut() else {
            return;
        };
        match command {
            Command::Send { .. } if mute => {}
            Command::Send { to, message, .. } => match self.index(&to) {
                Some(to) if to != node && !self.has_link(node, to) => {}
                Some(to) if to != node => self.post(node, to, Parcel::Core(message)),
                Some(_) => {
                    let from = to;
                    let input = Input::Received { from, message };
                    self.after(0, Event::ForDaemon { node, epoch, input });
                }
                None => {}
            },
            Command::ProbeHost {
                peer, deadline_ms, ..
            } => {
                if let Some(peer) = self.index(&peer) {
                    self.probe(node, peer, deadline_ms);
                }
            }
            Command::AskPower {
                target, timeout_ms, ..
            } => self.ask_power(node, target, timeout_ms),
            Command::Propose {
                proposal, entry, ..
            } if daemon.is_disk_hung => daemon.unwritten.push((proposal, daemon.leads_in, entry)),
            Command::Campaign | Command::ChangeVoters { .. } if daemon.is_disk_hung => {}
            Command::FoundGeneration(founding) => daemon.raft.found(now, founding),
            Command::AdoptLog { from, term, .. } => self.adopt_log(node, &from, term),
            Command::Propose {
                proposal, entry, ..
            } => {
                let term = daemon.leads_in;
                daemon.raft.propose(now, proposal, term, entry);
            }
            Command::Campaign => daemon.raft.campaign(now),
            Command::TransferLeadership { to, .. } => daemon.raft.transfer(now, to),
            Command::TakeOver(takeover) => daemon.raft.take_over(now, takeover),
            Command::FeedWatchdog { .. } => self.feed_watchdog(node, epoch),
            Command::StopWatchdog => host.reset_ms = None,
            Command::ChangeVoters {
                voters, learners, ..
            } => {
                daemon.raft.change(now, voters, learners);
            }
            Command::Journal(record) => host.journal.push(record),
            Command::JournalRewrite(records) => host.journal = records,
            Command::RunAgent {
                exec,
                record,
                action,
                ..
            } => {
                host.journal.push(record);
                self.run_agent(node, exec, action);
            }
            Command::KillAgent { exec, .. } => self.kill_agent(node, exec),
            Command::Schedule {
                run, cib, now_s, ..
            } => {
                self.statistics.schedules += 1;
                // A panic leaves no memory behind that the next run could stumble over.
                let (schedule, mut memory) = (self.schedule, MEMORY.take());
                match catch_unwind(AssertUnwindSafe(|| schedule(&cib, now_s, &mut memory))) {
                    Ok((decision, causes)) => {
                        MEMORY.set(memory);
                        let (decision, causes) = (Box::new(decision), Some(Box::new(causes)));
                        let input = Input::Scheduled {
                            run,
                            decision,
                            causes,
                        };
                        let took_ms = self.rng.range(1, 15);
                        self.after(took_ms, Event::ForDaemon { node, epoch, input });
                    }
                    Err(panic) => self.panicked(node, "schedule", &*panic),
                }
            }
            Command::Fence { order, without, .. } if without.is_empty() => {
                self.check_maintenance(node, &order);
                self.fence(node, order);
            }
            // The end of a reboot leaves out the devices that had no part in it.
            Command::Fence { order, .. } if order.action == "on" => self.fence(node, order),
            Command::Fence { order, .. } => {
                let reason = "there is no other device".to_owned();
                let (intent, outcome) = (order.intent, FenceOutcome::Failed { reason });
                let input = Input::FenceDone { intent, outcome };
                self.after(1, Event::ForDaemon { node, epoch, input });
            }
            Command::Reply {
                client,
                response: protocol::request::Response::Lockspaces(view),
                ..
            } => self.view_for_locks(node, client, view),
            Command::Reply {
                client, response, ..
            } => self.replied(client, &response),
            Command::RenumberLife { number, .. } => {
                host.life.number = number;
                host.empty_run();
                self.end_daemon(node, true);
            }
            Command::Exit { .. } => {
                let member = daemon.core.replicated().members.get(&host.name);
                let over = member.is_some_and(|m| host.life.number <= m.ended);
                daemon.raft.flush();
                self.end_daemon(node, false);
                if over {
                    self.power_off(node, "restarted, because its log requires it");
                    self.boot_soon(node);
                } else {
                    self.come_back(node);
                }
            }
            Command::Log { text, .. } if text.ends_with(NO_RESULT) => {
                // On ordinary days every result arrives.
                if self.universe.course == Course::Days {
                    let node = self.hosts[node].name.clone();
                    self.tell(ActualEvent::Unheard { node, what: text });
                }
            }
            Command::Changed {
                configuration: true,
                ..
            } => host.save_briefing(),
            Command::Sides(standing) => self.follow_standing(node, *standing),
            Command::Changed { .. }
            | Command::Transition(_)
            | Command::DistrustLog
            | Command::TrustLog
            | Command::Log { .. }
            | Command::Alert(_) => {}
        }
    }

    /// Carries out a fault that was to happen between two commands.
    fn strike(&mut self, node: usize) {
        let Some((commands, whole)) = self.hosts[node].planned_crash else {
            return;
        };
        if commands > 0 {
            self.hosts[node].planned_crash = Some((commands - 1, whole));
            return;
        }
        self.hosts[node].planned_crash = None;
        if whole {
            self.power_off(node, "between two commands");
            self.boot_soon(node);
        } else {
            self.crash_daemon(node, "between two commands");
        }
    }

    /// Checks that nodes that are considered down are down.
    fn look_at(&mut self, down: &BTreeSet<RaftId>) {
        let lives = |h: &&Host| {
            let member = h.daemon.as_ref().and_then(|d| {
                let members = &d.core.replicated().members;
                members.get(&h.name)
            });
            down.contains(&h.member.raft_id)
                && !h.copy
                && member.is_some_and(|m| m.is_active_in(&h.life))
        };
        let living = self.hosts.iter().find(lives).map(|h| h.name.clone());
        if let Some(name) = living.filter(|name| self.has_access(name)) {
            self.tell(ActualEvent::TakenFromTheLiving(name));
        }
    }

    fn raft_outputs(&mut self, node: usize) {
        if self.hosts[node].is_remote() {
            return;
        }
        let Some(daemon) = self.hosts[node].daemon.as_mut() else {
            return;
        };
        for output in daemon.raft.take_outputs() {
            self.raft_output(node, output);
        }
        let Some(daemon) = self.hosts[node].daemon.as_mut() else {
            return;
        };
        let end @ (term, index) = daemon.raft.store().last();
        if std::mem::replace(&mut daemon.reported_end, end) != end {
            daemon.inbox.push_back(Input::LogEnds { term, index });
        }
        let voters = &daemon.raft.store().config().1.voters;
        if *voters != daemon.reported_voters {
            let voters = voters.clone();
            daemon.reported_voters.clone_from(&voters);
            daemon.inbox.push_back(Input::VotersInLog { voters });
        }
    }

    fn raft_output(&mut self, node: usize, output: Output) {
        let name = |w: &Self, id: u64| Some(w.hosts[w.named_for(node, id)?].name.clone());
        let inputs = match output {
            Output::Send(to, wire) => return self.post_raft(node, to, wire),
            // Not when it asks: a node with an old log may, and the rest of its half then refuses the vote.
            Output::ForcedOut(down) => return self.look_at(&down),
            Output::Leader(term, leader) => {
                let leader = leader.and_then(|l| name(self, l));
                vec![Input::Leader { term, leader }]
            }
            Output::Ready(term) => vec![Input::LeaderReady { term }],
            Output::Apply(index, payload) => {
                self.tell_commit(node, index);
                applied(index, self.perhaps_flipped(node, payload))
            }
            Output::Installed(snapshot) => vec![
                Input::SnapshotInstalled {
                    snapshot: snapshot.data.clone(),
                    index: snapshot.index,
                },
                members(&snapshot.config),
            ],
            Output::Proposed(proposal, result) => {
                let result =
                    result.map_err(|l| ProposeError::NotLeader(l.and_then(|l| name(self, l))));
                vec![Input::Proposed { proposal, result }]
            }
        };
        if let Some(daemon) = self.hosts[node].daemon.as_mut() {
            let entries = inputs.iter().filter(|i| matches!(i, Input::Applied { .. }));
            daemon.since_snapshot += entries.count() as u64;
            daemon.inbox.extend(inputs);
        }
    }

    fn tell_commit(&mut self, node: usize, index: u64) {
        let host = &self.hosts[node];
        let (leads, term) = (
            host.daemon.as_ref().is_some_and(|d| d.raft.leads()) && !host.is_taken_over,
            host.log().term,
        );
        if leads && self.universe.has_chores() && host.log().term_of(index) == Some(term) {
            self.tell(ActualEvent::Committed(term, index));
        }
    }

    /// Applies a planned bit flip: this member's configuration gets another address than the leader's.
    fn perhaps_flipped(&mut self, node: usize, payload: Payload) -> Payload {
        let Payload::Fact(fact) = &payload else {
            return payload;
        };
        let Entry::Cib { patch, .. } = &**fact else {
            return payload;
        };
        let Some(other) = with_another_address(patch).filter(|_| self.hosts[node].flips) else {
            return payload;
        };
        self.hosts[node].flips = false;
        if self
            .hosts
            .iter()
            .filter(|h| h.daemon.is_some() && !h.is_remote())
            .count()
            == 1
        {
            // Nobody could give it the right configuration: it would rightly decide nothing until a person comes.
            return payload;
        }
        self.note(Some(node), format_args!("a bit has flipped in its memory"));
        let mut entry = (**fact).clone();
        if let Entry::Cib { patch, .. } = &mut entry {
            *patch = other;
        }
        Payload::Fact(entry.into())
    }

    /// Makes a snapshot from time to time, when the core has received everything that Raft has applied.
    fn snapshot(&mut self, node: usize) {
        let every = self.universe.snapshot_every;
        let Some(daemon) = self.hosts[node].daemon.as_mut() else {
            return;
        };
        if daemon.since_snapshot >= every && daemon.inbox.is_empty() {
            daemon.since_snapshot = 0;
            let data = daemon.core.snapshot();
            let keep = self.rng.below(6);
            daemon.raft.compact(data, keep);
            let index = daemon.raft.applied();
            self.note(Some(node), format_args!("snapshot up to {index}"));
        }
    }

    pub(crate) fn core_due(&mut self, node: usize, epoch: u64) {
        let now = self.now;
        let host = &mut self.hosts[node];
        let mono_ms = host.now(now).mono_ms;
        let Some(daemon) = host.daemon.as_mut().filter(|d| d.epoch == epoch) else {
            return;
        };
        if !is_planned(daemon.wake_core_ms, now) {
            return;
        }
        daemon.wake_core_ms = None;
        let due = daemon.core.poll_timeout().is_some_and(|at| at <= mono_ms);
        if due {
            let (second, count) = daemon.ticks;
            let again = second == now / 1_000;
            daemon.ticks = (now / 1_000, if again { count + 1 } else { 1 });
            if daemon.ticks.1 > MOST_TICKS {
                let node = host.name.clone();
                self.tell(ActualEvent::Spins { node });
            }
            self.input(node, Input::Tick);
        } else {
            self.plan_wakes(node);
        }
    }

    pub(crate) fn raft_due(&mut self, node: usize, epoch: u64) {
        let now = self.now;
        let daemon = self.hosts[node].daemon.as_mut();
        if let Some(daemon) = daemon.filter(|d| d.epoch == epoch && is_planned(d.wake_raft_ms, now))
        {
            daemon.wake_raft_ms = None;
            if !daemon.is_disk_hung {
                daemon.raft.tick(now);
            }
            self.pump(node);
        }
    }

    /// Plans wake-ups at the deadlines of core and Raft, and at no other time.
    fn plan_wakes(&mut self, node: usize) {
        let now = self.now;
        let host = &mut self.hosts[node];
        let Some(core_ms) = host.daemon.as_ref().map(|d| d.core.poll_timeout()) else {
            return;
        };
        let core_ms = core_ms.map(|at| host.universe_ms(at).max(now));
        let has_raft = !host.is_remote();
        let Some(daemon) = host.daemon.as_mut() else {
            return;
        };
        let epoch = daemon.epoch;
        let raft_ms = daemon.raft.deadline_ms().max(now);
        let mut plans = Vec::new();
        if let Some(at) = core_ms
            && daemon.wake_core_ms.is_none_or(|planned| at < planned)
        {
            daemon.wake_core_ms = Some(at);
            plans.push((at - now, Event::CoreDue { node, epoch }));
        }
        if has_raft
            && !daemon.is_disk_hung
            && daemon.wake_raft_ms.is_none_or(|planned| raft_ms < planned)
        {
            daemon.wake_raft_ms = Some(raft_ms);
            plans.push((raft_ms - now, Event::RaftDue { node, epoch }));
        }
        for (delay_ms, event) in plans {
            self.after(delay_ms, event);
        }
    }

    fn show_command(&mut self, node: usize, command: &Command) {
        match command {
            Command::Send {
                message: crmd_core::message::Message::Beat(_),
                ..
            } => {}
            Command::Log {
                severity: Severity::Debug,
                ..
            }
            | Command::Changed { .. }
            | Command::Transition(_) => {}
            Command::Log { severity, text, .. } => {
                self.note(Some(node), format_args!("{severity:?}: {text}"));
            }
            Command::Schedule { run, .. } => {
                self.note(Some(node), format_args!("> Schedule {run}"));
            }
            Command::Fence { order, .. } => {
                self.note(Some(node), format_args!("> Fence {}", describe(order)));
            }
            other => self.note(Some(node), format_args!("> {other:?}")),
        }
    }
}

/// Returns whether a wake-up is still valid. One that was replaced by an earlier one must not plan another, or both would
/// continue forever.
fn is_planned(wake_ms: Option<u64>, now: u64) -> bool {
    wake_ms.is_some_and(|at| at <= now)
}

/// Returns the patch with another address, if it sets one.
fn with_another_address(patch: &str) -> Option<String> {
    let (_, rest) = patch.split_once("value=\"r")?;
    let (address, _) = rest.split_once('"')?;
    let (resource, _) = address.split_once('.')?;
    let (old, new) = (format!("\"r{address}\""), format!("\"r{resource}.9\""));
    Some(patch.replace(&old, &new))
}

fn applied(index: u64, payload: Payload) -> Vec<Input> {
    let entry = |entry| Input::Applied { index, entry };
    match payload {
        Payload::Blank => vec![entry(Entry::Blank)],
        Payload::Fact(fact) => vec![entry((*fact).clone())],
        Payload::Config(config) => vec![members(&config), entry(Entry::Blank)],
    }
}

fn members(config: &crate::raft::Config) -> Input {
    Input::RaftMembers {
        voters: config.voters.clone(),
        learners: config.learners.clone(),
    }
}

fn is_beat(input: &Input) -> bool {
    use crmd_core::message::Message;
    matches!(
        input,
        Input::Tick
            | Input::LogEnds { .. }
            | Input::Received {
                message: Message::Beat(_),
                ..
            }
    )
}

fn show_input(input: &Input) -> String {
    match input {
        Input::Scheduled { run, decision, .. } => {
            let steps = &decision.graph.synapses;
            let actions: Vec<String> = steps
                .iter()
                .flat_map(|s| &s.actions)
                .map(|a| format!("{}@{}", a.key, a.node.as_deref().unwrap_or("-")))
                .collect();
            format!("Scheduled {run}: {}", actions.join(" "))
        }
        other => format!("{other:?}"),
    }
}
