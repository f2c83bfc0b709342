//! The thread that owns this node's record.

use super::{
    clock::RecordClock,
    observer::Committed,
    signs::{self, Signs},
};
use cib::Element;
use proto::peer::{Hello, Holdings as Held, Lines};
use protocol::view::NodeView;
use recorder::{
    Details, EVENTS, STATES, What, states,
    store::{self, Holdings, Store},
};
use std::{
    collections::VecDeque,
    fs, io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc::{self, Receiver, RecvTimeoutError, SyncSender},
    },
    thread::{self, Thread},
    time::{Duration, Instant},
};
use tokio::sync::{oneshot, watch};
use transport::config::Config;

/// How many jobs may wait for the disk.
const WAITING: usize = 4_096;

/// How many events of the log a member keeps in case the coordinator dies before it has passed them on.
const BACKLOG: usize = 4_096;

/// The least time between two states; of those in between, the last is recorded.
const STATES_APART: Duration = Duration::from_millis(250);

/// Routine jobs that follow each other wait this long for more: waking the thread costs more than writing them.
const BATCH: Duration = Duration::from_millis(50);

/// What was written survives a power failure of all nodes after this long.
const SYNC_AFTER: Duration = Duration::from_secs(5);

/// How often the node leaves a sign that it is up, for the case that no other node sees it fail.
const SIGN_EVERY: Duration = Duration::from_millis(recorder::ledger::SIGN_EVERY_MS.unsigned_abs());

/// The file with that sign.
const SIGN: &str = "alive";

/// A node that was away waits this long for the others' record before it continues the log's tape.
const CATCH_UP: Duration = Duration::from_secs(2);

/// The size of one offer to another member. It shares the connection with Raft.
pub(super) const OFFER_BYTES: usize = 128 * 1024;

/// Work for the thread.
#[derive(Debug)]
pub(super) enum Job {
    Event(i64, What, Details),
    Committed(Vec<(Committed, Details)>),
    Leads(bool),
    Signs(Signs),
    State(Box<State>),
    /// A state that is recorded in any case, because it led to a decision.
    Input(Box<State>),
    Flush(oneshot::Sender<()>),
    Take(Lines, oneshot::Sender<Held>),
    Offer(Arc<Theirs>, Scope, oneshot::Sender<Lines>),
}

impl Job {
    fn is_routine(&self) -> bool {
        match self {
            Self::Event(_, What::Operation(operation), _) => operation.failure.is_none(),
            Self::Committed(_) | Self::State(_) | Self::Signs(_) => true,
            _ => false,
        }
    }
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) at_ms: i64,
    pub(super) document: Element,
    pub(super) view: NodeView,
}

/// What another member holds.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Theirs {
    pub(super) events: Holdings,
    pub(super) states: Holdings,
}

/// Which tapes are offered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// Those that this node writes.
    Own,
    /// Also those of nodes that are gone or cannot reach the other member.
    All,
}

/// Counts the reasons to offer something to the other members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct News {
    /// New lines, except a follower's report of a loss: every member writes one of its own.
    pub(super) written: u64,
    /// Failures: this node may be fenced for one within moments.
    pub(super) failures: u64,
    /// Lost nodes: not every member may have their last lines.
    pub(super) losses: u64,
    /// The last of those.
    pub(super) lost: String,
}

/// The way to the thread; clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Tape {
    jobs: SyncSender<Job>,
    thread: Thread,
    dropped: Arc<AtomicU64>,
    pub(super) clock: RecordClock,
    /// The file with the last good signs.
    pub(super) signs: PathBuf,
    pub(super) node: String,
    pub(super) news: watch::Receiver<News>,
}

impl Tape {
    /// Starts the thread, unless the recorder is switched off.
    pub(crate) fn start(config: &Config, hello: &Hello) -> Option<Self> {
        if config.recorder.size_mib == 0 {
            return None;
        }
        let (jobs, queue) = mpsc::sync_channel(WAITING);
        let (teller, news) = watch::channel(News::default());
        let dropped = Arc::<AtomicU64>::default();
        let writer = Writer::new(config, hello.life_id.clone(), teller, dropped.clone());
        let (clock, signs) = (writer.clock.clone(), writer.signs.clone());
        let is_restart = hello.incarnation > 1;
        let started = thread::Builder::new().name("recorder".to_owned());
        let started = started.spawn(move || writer.run(&queue, is_restart));
        let started = started
            .inspect_err(|error| tracing::warn!(%error, "cannot start the flight recorder"))
            .ok()?;
        Some(Self {
            jobs,
            thread: started.thread().clone(),
            dropped,
            clock,
            signs,
            node: config.node.name.clone(),
            news,
        })
    }

    /// Records something that has just happened.
    pub(crate) fn note(&self, what: What) {
        self.send(Job::Event(self.clock.now_ms(), what, Details::default()));
    }

    /// Waits until everything so far is written.
    pub(super) async fn flush(&self) {
        let (reply, done) = oneshot::channel();
        self.send(Job::Flush(reply));
        // If the queue is full, there is nothing to wait for.
        let _ = done.await;
    }

    /// Adds what another member offers. Returns what this node holds then; `None` if it could not be written.
    pub(crate) async fn take(&self, lines: Lines) -> Option<Held> {
        let (reply, answer) = oneshot::channel();
        self.send(Job::Take(lines, reply));
        answer.await.ok()
    }

    /// Returns the next lines that another member lacks.
    pub(super) async fn offer(&self, theirs: Arc<Theirs>, scope: Scope) -> Option<Lines> {
        let (reply, answer) = oneshot::channel();
        self.send(Job::Offer(theirs, scope, reply));
        answer.await.ok()
    }

    /// Whether events were lost, and none has been written since.
    pub(super) fn has_dropped(&self) -> bool {
        self.dropped.load(Ordering::Relaxed) > 0
    }

    pub(super) fn send(&self, job: Job) {
        let is_event = matches!(job, Job::Event(..) | Job::Committed(_));
        let is_routine = job.is_routine();
        if self.jobs.try_send(job).is_err() && is_event {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
        if !is_routine {
            self.thread.unpark();
        }
    }
}

#[derive(Debug)]
struct Stores {
    events: Store,
    states: Store,
}

#[derive(Debug)]
struct Writer {
    signs: PathBuf,
    clock: RecordClock,
    directory: PathBuf,
    limit_bytes: u64,
    /// `None` until they can be opened.
    stores: Option<Stores>,
    /// The id of this boot.
    life: String,
    /// The name of this run's tape.
    own: String,
    /// A remote node sees only a part of the cluster, so it keeps its states to itself.
    is_remote: bool,
    /// The name of the tape of the replicated log, which the coordinator of the moment writes.
    log: String,
    leads: bool,
    backlog: VecDeque<(Committed, Details)>,
    states: states::Writer,
    /// The latest state, if it is not recorded yet.
    waiting: Option<Box<State>>,
    state_ms: i64,
    event_ms: i64,
    /// No state is recorded before this time.
    state_due: Instant,
    /// The log's tape is not written before this time.
    log_due: Instant,
    sign_due: Instant,
    sync_due: Option<Instant>,
    teller: watch::Sender<News>,
    dropped: Arc<AtomicU64>,
    /// The last error that was logged, until something is written again.
    trouble: Option<String>,
}

impl Writer {
    fn new(
        config: &Config,
        life: String,
        teller: watch::Sender<News>,
        dropped: Arc<AtomicU64>,
    ) -> Self {
        let now = Instant::now();
        let cluster: String = config.cluster.id.chars().take(8).collect();
        Self {
            clock: RecordClock::new(),
            signs: config.paths.run_dir.join(signs::FILE),
            directory: config.paths.recorder_dir(),
            limit_bytes: u64::from(config.recorder.size_mib) * 1024 * 1024,
            stores: None,
            life,
            event_ms: 0,
            // Random, because a node may come back with an old disk and an old clock.
            is_remote: cib::remote::is_id(config.node.raft_id),
            own: format!("{}/{:08x}", config.node.name, rand::random::<u32>()),
            log: format!("/{cluster}"),
            leads: false,
            backlog: VecDeque::new(),
            states: states::Writer::default(),
            waiting: None,
            state_ms: 0,
            state_due: now,
            log_due: now,
            sign_due: now,
            sync_due: None,
            teller,
            dropped,
            trouble: None,
        }
    }

    fn run(mut self, queue: &Receiver<Job>, is_restart: bool) {
        let sign = fs::read_to_string(self.directory.join(SIGN)).unwrap_or_default();
        // An earlier start in this boot may not have come this far.
        let first = match sign.trim().split_once(' ') {
            Some((life, _)) if life == self.life => What::Restarted,
            None if is_restart => What::Restarted,
            sign => What::Booted {
                last_sign_ms: sign.and_then(|(_, ms)| ms.parse().ok()),
            },
        };
        self.work(Job::Event(self.clock.now_ms(), first, Details::default()));
        if self
            .stores
            .as_ref()
            .is_some_and(|s| s.events.holdings().last(&self.log) > 0)
        {
            self.log_due += CATCH_UP;
        }
        loop {
            match queue.recv_timeout(self.next_due().saturating_duration_since(Instant::now())) {
                Ok(job) => self.work(job),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            queue
                .try_iter()
                .take(WAITING)
                .for_each(|job| self.work(job));
            self.do_what_is_due();
            thread::park_timeout(BATCH);
        }
    }

    fn next_due(&self) -> Instant {
        let state = self.waiting.is_some().then_some(self.state_due);
        let log = (self.leads && !self.backlog.is_empty()).then_some(self.log_due);
        let all = [state, log, self.sync_due].into_iter().flatten();
        all.fold(self.sign_due, Instant::min)
    }

    fn work(&mut self, job: Job) {
        match job {
            Job::Event(at_ms, what @ What::ClockSet(_), _) => self.clock_set(at_ms, &what),
            Job::Event(at_ms, what, details) => self.event(at_ms, &what, &details),
            Job::Committed(events) => {
                self.backlog.extend(events);
                self.backlog
                    .drain(..self.backlog.len().saturating_sub(BACKLOG));
            }
            Job::Leads(leads) => {
                self.write_backlog_if_due();
                self.leads = leads;
            }
            Job::Signs(all) => signs::write(&self.signs, &all),
            Job::State(state) => self.waiting = Some(state),
            Job::Input(input) => {
                self.waiting = None;
                self.state(*input);
            }
            Job::Flush(reply) => {
                self.state_due = Instant::now();
                self.do_what_is_due();
                let _ = reply.send(());
            }
            // Whoever asked may have given up.
            Job::Take(lines, reply) => drop(self.take(&lines).map(|held| reply.send(held))),
            Job::Offer(theirs, scope, reply) => {
                self.write_backlog_if_due();
                drop(reply.send(self.offer(&theirs, scope)));
            }
        }
    }

    fn do_what_is_due(&mut self) {
        let now = Instant::now();
        self.write_backlog_if_due();
        if let Some(state) = self.waiting.take_if(|_| now >= self.state_due) {
            self.state(*state);
        }
        if self.sync_due.take_if(|due| now >= *due).is_some() {
            let synced = self
                .stores
                .as_ref()
                .map(|s| s.events.sync().and(s.states.sync()));
            self.check(synced.unwrap_or(Ok(())));
        }
        if now >= self.sign_due {
            self.sign_due = now + SIGN_EVERY;
            // Without it, an outage seems to have begun earlier at worst.
            let sign = format!("{} {}\n", self.life, self.clock.now_ms());
            let _ = transport::durable::write(&self.directory.join(SIGN), sign.as_bytes(), 0o600);
        }
    }

    fn event(&mut self, at_ms: i64, what: &What, details: &Details) {
        // A step that is too small for a mark must not change the order either.
        self.event_ms = self.event_ms.max(at_ms);
        let at_ms = self.event_ms;
        let count = self.dropped.swap(0, Ordering::Relaxed);
        let gap = (count > 0).then_some(What::Dropped { count });
        let own = self.own.clone();
        let written = self.write(|stores| {
            let (mut lines, first) = (Vec::new(), stores.events.holdings().last(&own) + 1);
            let none = Details::default();
            let events = gap.iter().map(|gap| (gap, &none)).chain([(what, details)]);
            for (number, (what, details)) in (first..).zip(events) {
                store::write(&mut lines, (&own, number), at_ms, what, details);
            }
            stores.events.add(&lines)
        });
        if !written {
            self.dropped.fetch_add(count + 1, Ordering::Relaxed);
        }
        self.teller.send_modify(|news| {
            let is_loss = matches!(what, What::Lost { .. });
            news.written += u64::from(self.leads || !is_loss);
            news.failures += u64::from(matches!(what, What::Operation(o) if o.failure.is_some()));
            if let What::Lost { node, .. } = what {
                news.losses += 1;
                news.lost.clone_from(node);
            }
        });
    }

    /// Marks a step among the events and the states, after everything that is dated by the old clock.
    fn clock_set(&mut self, at_ms: i64, what: &What) {
        self.write_backlog_if_due();
        if let What::ClockSet(step) = what {
            for (event, _) in &mut self.backlog {
                event.at_ms = event.at_ms.saturating_add(step.by_ms);
            }
        }
        if let Some(state) = self.waiting.take() {
            self.state(*state);
        }
        (self.event_ms, self.sign_due) = (at_ms, Instant::now());
        self.event(at_ms, what, &Details::default());
        // The mark ends the chain of patches.
        self.states = states::Writer::default();
        let own = self.own.clone();
        self.write(|stores| {
            let (mut line, number) = (Vec::new(), stores.states.holdings().last(&own) + 1);
            store::write(&mut line, (&own, number), at_ms, what, &Details::default());
            stores.states.add(&line)
        });
    }

    /// The store skips what an earlier coordinator has written.
    fn write_backlog_if_due(&mut self) {
        if !self.leads || self.backlog.is_empty() || Instant::now() < self.log_due {
            return;
        }
        let mut lines = Vec::new();
        for (event, details) in &self.backlog {
            store::write(
                &mut lines,
                (&self.log, event.number),
                event.at_ms,
                &event.what,
                details,
            );
        }
        match self.write(|stores| stores.events.add(&lines)) {
            true => self.backlog.clear(),
            false => self.log_due = Instant::now() + SYNC_AFTER,
        }
        self.teller.send_modify(|news| news.written += 1);
    }

    fn state(&mut self, state: State) {
        // The input of a decision must stay the last state of its millisecond.
        self.state_ms = match state.at_ms == self.state_ms {
            true => state.at_ms + 1,
            false => state.at_ms,
        };
        let (own, at_ms) = (self.own.clone(), self.state_ms);
        let mut frames = std::mem::take(&mut self.states);
        let written = self.write(|stores| {
            let place = (&*own, stores.states.holdings().last(&own) + 1);
            stores
                .states
                .add(&frames.line(place, at_ms, state.document, state.view))
        });
        if written {
            self.states = frames;
        }
        self.state_due = Instant::now() + STATES_APART;
        self.teller.send_modify(|news| news.written += 1);
    }

    fn take(&mut self, lines: &Lines) -> Option<Held> {
        let written = self.write(|stores| {
            stores.events.add(&lines.events)?;
            stores.states.add(&lines.states)
        });
        let stores = self.stores.as_ref().filter(|_| written)?;
        let held = |store: &Store, offered: &[u8]| match lines.everything {
            true => store.holdings().0.clone().into_iter().collect(),
            false => store.holdings_for(offered).0.into_iter().collect(),
        };
        Some(Held {
            events: held(&stores.events, &lines.events),
            states: held(&stores.states, &lines.states),
        })
    }

    fn offer(&self, theirs: &Theirs, scope: Scope) -> Lines {
        let Some(stores) = &self.stores else {
            return Lines::default();
        };
        let is_wanted =
            |tape: &str| scope == Scope::All || tape == self.own || self.leads && tape == self.log;
        Lines {
            events: stores
                .events
                .missing(&theirs.events, is_wanted, OFFER_BYTES),
            states: stores.states.missing(
                &theirs.states,
                |tape| is_wanted(tape) && !self.is_remote,
                OFFER_BYTES,
            ),
            everything: false,
        }
    }

    /// Returns whether it was written.
    fn write(&mut self, write: impl FnOnce(&mut Stores) -> io::Result<()>) -> bool {
        let written = self.open().and_then(write);
        self.sync_due
            .get_or_insert_with(|| Instant::now() + SYNC_AFTER);
        self.check(written)
    }

    fn open(&mut self) -> io::Result<&mut Stores> {
        crate::saved_inputs::check_room(self.directory.parent().unwrap_or(&self.directory))?;
        let stores = match self.stores.take() {
            Some(stores) => stores,
            None => Stores {
                events: Store::open(&self.directory.join(EVENTS), self.limit_bytes / 8 * 5)?,
                states: Store::open(&self.directory.join(STATES), self.limit_bytes / 8 * 3)?,
            },
        };
        Ok(self.stores.insert(stores))
    }

    fn check(&mut self, result: io::Result<()>) -> bool {
        let trouble = result.err().map(|error| error.to_string());
        if let Some(error) = trouble.as_ref().filter(|_| trouble != self.trouble) {
            let directory = self.directory.display();
            tracing::warn!(
                "cannot write the history to {directory}; the cluster itself is not affected: {error}"
            );
        }
        self.trouble = trouble;
        self.trouble.is_none()
    }
}
