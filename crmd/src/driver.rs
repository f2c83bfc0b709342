//! The single task that owns the node's core. It takes events from a queue, passes them to the core with
//! the current time, and carries out the core's commands in order.
//!
//! Must never decide anything or wait for something slow. Slow work runs in its own tasks, which
//! report back through the queue.

mod aside;

use crate::{
    agents::Agents,
    alerts::Alerts,
    cib_file::CibFile,
    events::{Ending, Event, EventQueue, Events, Snapshot},
    fencing::Fencing,
    flight::Flight,
    host_probe, join,
    journal::{Journal, JournalError},
    links::Links,
    log_store::distrust,
    machine::{Clock, Now, Work, clock},
    raft_control::RaftControl,
    raft_net::RaftNets,
    saved_inputs::Inputs,
    schedule,
    sides::Sides,
    voter_changes::VoterChanges,
    watchdog::Watchdog,
};
use crmd_core::{
    Node,
    command::{Command, Severity},
    entry::Entry,
    input::{ClientId, Input},
};
use protocol::{request::Response, sides::Standing};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};
use tokio::sync::{oneshot, watch};
use transport::{life, members::Members, net::Network};

/// Everything needed to carry out commands.
#[derive(Debug)]
pub(crate) struct Effects {
    /// The driver's own queue, for results.
    pub(crate) events: Events,
    /// Links to the other members.
    pub(crate) links: Links,
    /// Raft.
    pub(crate) raft: RaftControl,
    /// Changes to the set of voters.
    pub(crate) voters: Arc<VoterChanges>,
    /// Who may talk to this node.
    pub(crate) members: Members,
    /// The exchange with the other side of a takeover.
    pub(crate) sides: Sides,
    /// After having had a quorum for this long, the member list is current.
    pub(crate) catch_up_ms: u64,
    /// The journal, which survives `kill -9`.
    pub(crate) journal: Journal,
    /// Resource agents.
    pub(crate) agents: Agents,
    /// Alert agents.
    pub(crate) alerts: Alerts,
    /// The fencing daemon.
    pub(crate) fencing: Fencing,
    /// The watchdog, if one is configured.
    pub(crate) watchdog: Option<Watchdog>,
    /// `cib.xml`.
    pub(crate) cib_file: CibFile,
    /// The saved inputs of scheduler runs.
    pub(crate) inputs: Inputs,
    /// The flight recorder, unless it is switched off.
    pub(crate) flight: Option<Flight>,
    /// Where a remote node keeps its briefing.
    pub(crate) briefing: PathBuf,
    /// Where Raft's log is.
    pub(crate) log: PathBuf,
    /// Where the boot counter is.
    pub(crate) state_dir: PathBuf,
    /// The document that tools read.
    pub(crate) published: watch::Sender<Snapshot>,
    /// The clock for the core.
    pub(crate) clock: Arc<dyn Clock>,
    /// The network to other hosts.
    pub(crate) network: Arc<dyn Network>,
    /// Where slow work such as scheduling runs.
    pub(crate) work: Work,
    /// What the last scheduler run left for the next.
    pub(crate) remembered: schedule::Remembered,
}

impl Effects {
    fn nets(&self) -> RaftNets {
        RaftNets::new(self.links.clone(), self.raft.pace().clone())
    }
}

/// Owns the core and carries out its commands.
#[derive(Debug)]
pub(crate) struct Driver {
    node: Node,
    effects: Effects,
    clients: BTreeMap<ClientId, oneshot::Sender<Response>>,
    recovered: bool,
    /// Since when this node has kept up with the log without a break.
    keeps_up_since_ms: Option<u64>,
    /// What was last published as [`transport::members::List::is_current`].
    is_current: bool,
    /// The core's standing towards the other side of a takeover, until it is published.
    standing: Option<Standing>,
    ending: Option<Ending>,
}

impl Driver {
    /// Creates a driver for a core that has already recovered its journal.
    pub(crate) fn new(node: Node, effects: Effects) -> Self {
        Self {
            node,
            effects,
            clients: BTreeMap::new(),
            recovered: false,
            keeps_up_since_ms: None,
            is_current: false,
            standing: None,
            ending: None,
        }
    }

    /// Runs until the daemon stops. Returns the queue too, because Raft still fills it while shutting down.
    pub(crate) async fn run(mut self, mut queue: EventQueue) -> (Ending, EventQueue) {
        self.carry_out_all();
        loop {
            if let Some(ending) = self.ending.take() {
                self.effects.raft.close();
                if !matches!(ending, Ending::Broken(_)) {
                    self.effects.cib_file.finish().await;
                }
                return (ending, queue);
            }
            let wait = clock::until(self.now().mono_ms, self.node.poll_timeout());
            match tokio::time::timeout(wait, queue.recv()).await {
                Ok(Some(event)) if self.is_for_aside(&event) => {
                    let links = self.effects.links.clone();
                    let runtime = tokio::runtime::Handle::current();
                    let work = move || {
                        let _runtime = runtime.enter();
                        self.take(event);
                        self
                    };
                    let Some(back) = aside::run(&links, work).await else {
                        return (Ending::Broken("the core has failed".to_owned()), queue);
                    };
                    self = back;
                }
                Ok(Some(event)) => self.take(event),
                Ok(None) => {
                    let ending = Ending::Broken("the event queue was closed".to_owned());
                    return (ending, queue);
                }
                Err(_) if self.is_due() => self.handle(Input::Tick),
                Err(_) => {}
            }
            self.carry_out_all();
        }
    }

    /// In a simulation no time passes while the core works.
    fn is_for_aside(&self, event: &Event) -> bool {
        self.effects.work == Work::Threads && aside::may_take_long(event)
    }

    fn is_due(&self) -> bool {
        self.node
            .poll_timeout()
            .is_some_and(|due| due <= self.now().mono_ms)
    }

    fn now(&self) -> Now {
        self.effects.clock.now()
    }

    fn handle(&mut self, input: Input) {
        let now = self.now();
        if let Some(flight) = &mut self.effects.flight {
            let is_fresh = self.recovered && self.node.keeps_up();
            flight.input(&input, self.node.configuration(), is_fresh);
        }
        let setting = self.node.clock_setting();
        let address_changes = self.node.address_changes();
        let carried = self.node.carries();
        self.node.take(now, input);
        if let Some((wanted, store)) = self.node.wanted_entries().zip(self.effects.raft.store()) {
            self.node
                .take(now, Input::ReadAhead(store.facts_in(wanted)));
        }
        let pace = self.effects.raft.pace();
        pace.allow(self.node.may_stand_for_election());
        if carried && !self.node.carries() {
            self.discard_carried();
        }
        self.effects
            .raft
            .generations()
            .support(self.node.supported_founder());
        if address_changes != self.node.address_changes() {
            self.publish_members();
        }
        let since_ms = self.keeps_up_since_ms.unwrap_or(now.mono_ms);
        self.keeps_up_since_ms = self.node.keeps_up().then_some(since_ms);
        let is_current = self
            .keeps_up_since_ms
            .is_some_and(|ms| ms + self.effects.catch_up_ms <= now.mono_ms);
        if std::mem::replace(&mut self.is_current, is_current) != is_current
            || setting != self.node.clock_setting()
        {
            self.tell_members();
        }
    }

    fn discard_carried(&self) {
        let log = self.effects.log.clone();
        let removal = self
            .effects
            .work
            .start(move || crate::carried::replace(&log, None));
        process::spawn(async move {
            if let Ok(Err(error)) = removal.await {
                tracing::warn!("{error}");
            }
        });
    }

    fn take(&mut self, event: Event) {
        match event {
            Event::Input(input) => self.take_input(input),
            Event::Client {
                client,
                request,
                reply,
            } => {
                self.clients.insert(client, reply);
                let input = Input::Client { client, request };
                self.handle(input);
            }
            Event::Decided {
                run,
                decision,
                causes,
                input,
            } => {
                if let Some(input) = input {
                    if let Some(flight) = &mut self.effects.flight {
                        flight.decided(input.clone());
                    }
                    self.effects.inputs.decided(run, input);
                }
                self.handle(Input::Scheduled {
                    run,
                    decision,
                    causes: Some(Box::new(causes)),
                });
            }
            Event::Complaint { exec, lines } => {
                if let Some(flight) = &mut self.effects.flight {
                    flight.complaint(exec, &lines);
                }
            }
            Event::ProcessesEnded { exec, processes } => {
                if let Some(flight) = &mut self.effects.flight {
                    flight.processes_ended(exec, processes);
                }
            }
            Event::ClientGone { client } => {
                if self.clients.remove(&client).is_some() {
                    self.handle(Input::ClientGone { client });
                }
            }
            Event::Successor { successor, reply } => {
                answer(reply, self.node.successor_asks(self.now(), successor));
            }
            Event::MayRejoin { reply } => answer(reply, self.node.may_rejoin()),
            Event::Snapshot { reply } => answer(reply, self.node.snapshot()),
            Event::View { reply } => answer(reply, self.node.view_with_reports(self.now())),
            Event::ParametersInUse { reply } => answer(reply, self.node.parameters_in_use()),
            Event::Figures { reply } => answer(reply, self.node.figures(self.now())),
            Event::Recovered => {
                self.recovered = true;
                self.publish_standing();
                self.publish_members();
            }
            Event::Stop(ending) => {
                if ending == Ending::Asked {
                    self.handle(Input::Restarting);
                }
                self.ending = Some(ending);
            }
        }
    }

    /// Passes an input to the core and updates the members' addresses before commands that need them.
    fn take_input(&mut self, input: Input) {
        let members_change = match &input {
            Input::SnapshotInstalled { .. } => true,
            Input::Applied { entry, .. } => {
                matches!(
                    entry,
                    Entry::MemberAdded(_)
                        | Entry::MemberMoved(_)
                        | Entry::MemberRemoved { .. }
                        | Entry::TokenUsed { .. }
                        | Entry::TokenMade { .. }
                        | Entry::TokenEnds { .. }
                        | Entry::KeysChanged { .. }
                        | Entry::FeatureLevel { .. }
                )
            }
            _ => false,
        };
        if let Input::LeaderReady { term, .. } = input {
            self.effects.raft.leads_in(term);
        }
        self.handle(input);
        if members_change {
            self.publish_members();
        }
    }

    fn carry_out_all(&mut self) {
        while let Some(command) = self.node.next_command() {
            if let Some(flight) = &mut self.effects.flight {
                flight.command(&command, self.node.configuration());
            }
            self.carry_out(command);
        }
        let effects = &mut self.effects;
        if let Some(flight) = effects.flight.as_mut().filter(|_| self.recovered) {
            let published = || effects.published.borrow().document.clone();
            flight.look(&self.node, effects.clock.now(), published);
        }
    }

    fn carry_out(&mut self, command: Command) {
        let effects = &mut self.effects;
        match command {
            Command::Send { to, message, .. } => {
                if message.is_heartbeat() {
                    effects.raft.pace().beaten();
                }
                effects.links.send(&to, message);
            }
            Command::ProbeHost {
                peer, deadline_ms, ..
            } => {
                let targets = effects.links.targets(&peer);
                let network = effects.network.clone();
                host_probe::probe(network, effects.events.clone(), peer, targets, deadline_ms);
            }
            Command::AskPower {
                target,
                in_doubt,
                timeout_ms,
                ..
            } => effects.fencing.ask_power(target, in_doubt, timeout_ms),
            Command::Propose {
                proposal, entry, ..
            } => effects.raft.propose(proposal, entry),
            Command::Campaign => effects.raft.campaign(),
            Command::TransferLeadership { to, .. } => effects.raft.transfer(to),
            Command::ChangeVoters {
                voters, learners, ..
            } => effects.voters.want(voters, learners),
            Command::TakeOver(takeover) => effects.raft.take_over(takeover, effects.nets()),
            Command::FoundGeneration(founding) => effects.raft.found(founding, effects.nets()),
            Command::AdoptLog { from, term, .. } => {
                let (net, events) = (effects.nets().to(&from), effects.events.clone());
                effects
                    .raft
                    .spawn(effects.raft.generations().clone().fetch(net, term, events));
            }
            Command::FeedWatchdog {
                until_ms,
                is_promised,
                ..
            } => {
                let watchdog = effects.watchdog.as_mut();
                if watchdog.is_some_and(|w| w.feed(&*effects.clock, until_ms, is_promised)) {
                    // The driver holds the other end.
                    let _ = effects.events.send(Event::Input(Input::WatchdogRuns));
                }
            }
            Command::StopWatchdog => effects.watchdog.iter_mut().for_each(Watchdog::stop),
            Command::Journal(record) => self.journal(|j| j.append(&record)),
            Command::JournalRewrite(records) => {
                if let Err(error) = effects.journal.rewrite(&records) {
                    tracing::warn!("cannot shorten the {error}; the longer one stays in use");
                }
            }
            Command::RunAgent {
                exec,
                record,
                action,
                ..
            } => {
                self.journal(|j| j.append(&record));
                let journal = self.effects.journal.clone();
                self.effects.agents.run(exec, action, record, journal);
            }
            Command::KillAgent { exec, .. } => effects.agents.kill(exec),
            Command::Schedule {
                run, cib, now_s, ..
            } => {
                let (events, known) = (effects.events.clone(), effects.remembered.clone());
                schedule::run(effects.work, events, known, run, cib, now_s);
            }
            Command::Transition(progress) => effects.inputs.tell(&progress),
            Command::Fence {
                order,
                without,
                is_resumed,
            } => {
                effects.fencing.execute(order, without, is_resumed);
            }
            Command::Sides(standing) => {
                self.standing = Some(*standing);
                self.publish_standing();
            }
            Command::Reply {
                client, response, ..
            } => {
                if let Some(reply) = self.clients.remove(&client) {
                    answer(reply, response);
                }
            }
            Command::Changed { configuration, .. } => self.publish(configuration),
            Command::Alert(calls) => effects.alerts.tell(calls),
            Command::DistrustLog => self.believe(false),
            Command::TrustLog => self.believe(true),
            Command::RenumberLife { number, .. } => {
                let reason = match life::renumber(&effects.state_dir, number) {
                    Ok(()) => "the boot counter was corrected".to_owned(),
                    Err(error) => error.to_string(),
                };
                self.ending = Some(Ending::Broken(reason));
            }
            Command::Exit { reason, .. } => self.ending = Some(Ending::Left(reason)),
            Command::Log { severity, text, .. } => log(severity, &text),
        }
    }

    /// Records whether the next start may trust the log.
    fn believe(&self, it: bool) {
        self.effects.raft.pace().distrust(!it);
        let log = &self.effects.log;
        let done = match it {
            true => distrust::trust(log),
            false => distrust::distrust(log),
        };
        if let Err(error) = done {
            tracing::error!(%error, "cannot record next to {} whether this log can be trusted", log.display());
        }
    }

    /// Writes to the journal, and stops the daemon if that fails: without the journal a later restart would not
    /// know what runs here, so nothing more may be started.
    fn journal(&mut self, write: impl FnOnce(&Journal) -> Result<(), JournalError>) {
        if let Err(error) = write(&self.effects.journal) {
            self.ending = Some(Ending::Broken(error.to_string()));
        }
    }

    fn publish(&mut self, configuration: bool) {
        let document = self.node.document();
        match (configuration, self.node.is_remote()) {
            (true, true) => crate::remote::save(&self.node, &self.effects.briefing),
            (true, false) => self.effects.cib_file.changed(document.clone()),
            (false, _) => {}
        }
        self.effects.published.send_modify(|s| {
            s.document = document;
            s.change += 1;
            s.configuration += u64::from(configuration);
        });
    }

    fn publish_members(&mut self) {
        self.tell_members();
        let members = self.node.members();
        self.effects.voters.set_members(&members);
        self.effects.links.set_members(&members);
    }

    /// Passes the core's standing on, but not before the log was replayed: until then it may be that of an earlier takeover.
    fn publish_standing(&mut self) {
        if let Some(standing) = self.standing.take_if(|_| self.recovered) {
            self.effects.sides.follow(standing);
        }
    }

    /// Publishes the member list, but not before the log was replayed: until then it names former members.
    fn tell_members(&self) {
        if self.recovered {
            let mut list = join::members(self.node.replicated(), self.is_current);
            list.tokens = self.node.token_ends_s();
            self.effects.members.learn(list);
        }
    }
}

/// Sends an answer. If the caller is gone, nobody needs it.
fn answer<T>(reply: oneshot::Sender<T>, value: T) {
    let _ = reply.send(value);
}

fn log(severity: Severity, text: &str) {
    match severity {
        Severity::Debug => tracing::debug!("{text}"),
        Severity::Info => tracing::info!("{text}"),
        Severity::Warning => tracing::warn!("{text}"),
        Severity::Error => tracing::error!("{text}"),
    }
}
