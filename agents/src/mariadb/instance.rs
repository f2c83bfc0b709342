//! The operations of the agent. `primary` and `replica` have what each role does all the time.

use replication::{
    Nodes, Record, Score,
    hang::{Verdict, Wait},
};

use super::{
    content::Content,
    directory::Directory,
    facts::Facts,
    new_copy,
    options::Options,
    replica::Occasion,
    rules::advice::Hints,
    sensor::Sensor,
    server::{self, Server},
    settings::Settings,
    sql::Session,
    state::{Run, State},
    tables, transfer,
};
use crate::replicated::trial::{Attempt, Refusal};
use crate::{
    call::{self, Call, Failure},
    cluster::Cluster,
    hang::{self, Activity},
    programs::{Mishap, in_seconds},
    replicated::{
        self, Driver, Remarks, Shell as _, comparison,
        guard::Guard,
        log,
        relay::locked,
        silence,
        ways::{Endpoint, Way},
        worker,
    },
    scratch::{Locked, now_ms},
};
use ocf_runner::OcfCode;
use process::remains::Process;
use protocol::copies::{self, Advice, Report};
use std::{
    mem,
    sync::Mutex,
    time::{Duration, Instant},
};

/// How long an operation waits for a server that is starting, or has already been found silent.
const SECOND_CHANCE: Duration = Duration::from_secs(1);
/// A replica keeps its readers for this long while it connects to a new primary, and is not yet recorded as current again.
const REJOINING_MS: u64 = 10_000;
/// With less room than this, the server may be unable to extend its logs.
const LEAST_ROOM_BYTES: u64 = 32 << 20;

/// The last connection of a primary's monitor. The resident process falls back on it when clients have taken all others.
static KEPT: Mutex<Option<(Process, Session)>> = Mutex::new(None);

/// The instance on this node, for the time of one operation.
pub(crate) struct Instance {
    pub(super) call: Call,
    pub(super) settings: Settings,
    pub(super) state: Locked<State>,
    /// This operation is a promotion.
    pub(super) is_promotion: bool,
    session: Option<Session>,
    cluster: Option<Cluster>,
    /// The port that the server has or would get, once that has been looked up.
    port: Option<u16>,
}

/// What the agent finds when it asks the server.
pub(super) enum Found {
    NoServer,
    Starting,
    /// The server runs, but refuses the agent with these words.
    Refusal(String),
    Silence,
    Facts(Box<Facts>),
}

impl Driver for Instance {
    type State = State;
    type Hints = Hints;
    type Duty = Guard<Sensor>;
    type Content = Content;

    const ENTRANCE: (&str, u16) = ("mysqld_t", 63132);
    const IS_SYNCHRONOUS: bool = true;
    const NEEDS_RECORD: bool = true;

    fn open(call: &Call) -> Result<Self, Failure> {
        let (settings, mut state) = (Settings::of(call)?, Locked::<State>::take_or_begin(call));
        if state.process.is_none()
            && let Some(server) = Server::find(&settings, None).filter(Server::is_agents)
        {
            // The folder with the agent's state has been emptied.
            (state.is_started, state.process) = (true, Some(server.process));
        }
        Ok(Self {
            call: call.clone(),
            settings,
            state,
            is_promotion: false,
            session: None,
            cluster: None,
            port: None,
        })
    }

    fn call(&self) -> &Call {
        &self.call
    }

    fn connection(&mut self) -> &mut Option<Cluster> {
        &mut self.cluster
    }

    fn server_process(&self) -> Option<Process> {
        self.state.process
    }

    fn endpoint(&mut self) -> Option<Endpoint> {
        if self.port.is_none() {
            let configured = || Some(self.settings.port(&Options::read(&self.settings).ok()?));
            self.port = self.server().and_then(|it| it.port()).or_else(configured);
        }
        Some(Endpoint {
            port: self.port?,
            other_ports: vec![self.settings.copy_port],
            uid: self.settings.owner.uid,
        })
    }

    fn direct_way(&mut self, node: &str) -> Option<Way> {
        let port = Hints::of(self.cluster().ok()?.reports().get(node)?).port?;
        self.direct(node, port).ok()
    }

    /// The server sees a client from the tunnel at its node's own address, for which it may choose another account.
    fn log_in(&mut self, direct: &Way, way: &Way) -> Result<(), String> {
        let peer = self.peer_by("", direct, way.clone());
        peer.ask(SECOND_CHANCE, |_| true)?;
        Ok(())
    }

    fn login_trial(&mut self, direct: &Way, way: &Way) -> Option<Attempt<Refusal>> {
        let peer = self.peer_by("", direct, way.clone());
        Some(Box::new(move || peer.try_login()))
    }

    fn validate(call: &Call) -> Result<(), Failure> {
        Settings::of(call)?.validate(call)
    }

    /// A start succeeds even if the copy cannot run yet. The instance then gets a new copy in the background, or says what it needs.
    fn start(&mut self) -> Result<(), Failure> {
        if self.server().is_none() {
            self.settings.validate(&self.call)?;
            self.forget_server();
        }
        self.state.is_started = true;
        let found = self.look();
        let tended = self.tend(found, Occasion::Start);
        if self.has_ended() {
            return Err(server::why_ended(&self.settings).into());
        }
        tended.unwrap_or_else(|text| eprintln!("{text}"));
        Ok(())
    }

    /// Parameters that cannot be read have never started a server, unless they were changed since.
    fn stop(call: &Call) -> Result<(), Failure> {
        match Self::open(call) {
            Ok(mut instance) => instance.shut_down(),
            Err(failure) => match Locked::<State>::take_or_begin(call).process {
                Some(process) if process.is_alive() => Err(failure),
                _ => Ok(()),
            },
        }
    }

    fn monitor(&mut self) -> Result<OcfCode, Failure> {
        if !self.call.is_recurring() {
            // A clean-up ends with a probe.
            (self.state.attempts, self.state.failed_promotion) = Default::default();
        }
        if !self.state.is_started {
            if !self.call.is_recurring() {
                log(self.release());
            }
            return Ok(OcfCode::NotRunning);
        }
        let found = self.look();
        if self.has_ended() {
            self.end_guard();
            self.state.has_crashed = true;
            call::give_reason(&server::why_ended(&self.settings));
            return Ok(OcfCode::NotRunning);
        }
        let is_primary = self.is_primary();
        if matches!(found, Found::Silence) {
            let verdict = silence::judge::<Self>(&self.call, is_primary);
            self.state.has_crashed |= verdict == Verdict::Failed;
            return Err(silence::result(
                verdict,
                "MariaDB does not answer",
                is_primary,
            ));
        }
        if let Some(text) = is_primary.then(|| self.failure_of_storage()).flatten() {
            self.state.has_crashed = true;
            return Err(Failure::new(OcfCode::FailedPromoted, text));
        }
        if let Found::Facts(facts) = &found
            && is_primary
            && self.has_hanging_disk(facts)
        {
            let verdict = silence::judge::<Self>(&self.call, true);
            self.state.has_crashed |= verdict == Verdict::Failed;
            // Nothing is asked of such a server before it is killed.
            self.state.run.is_silent = true;
            let text = "MariaDB cannot commit, because its disk does not answer";
            return Err(silence::result(verdict, text, true));
        }
        // A cluster that does not answer is no fault of the server.
        let tended = self.tend(found, Occasion::Monitor);
        tended.unwrap_or_else(|text| eprintln!("{text}"));
        if self.call.is_recurring() {
            let session = self.session.take().filter(|_| is_primary);
            *locked(&KEPT) = self.state.process.zip(session);
        }
        Ok(match is_primary {
            true => OcfCode::RunningPromoted,
            false => OcfCode::Success,
        })
    }

    fn promote(&mut self) -> Result<(), Failure> {
        self.refuse_divergence()?;
        self.take_over()
    }

    fn demote(&mut self) -> Result<(), Failure> {
        self.step_down()
    }

    fn notify(&mut self) -> Result<(), String> {
        let occasion = match (self.call.notification(), self.is_primary()) {
            _ if !self.state.is_started || self.has_ended() || self.state.run.is_silent => {
                return Ok(());
            }
            (("pre", "promote"), false) => Occasion::BeforePromotion,
            (("post", "promote"), false) => Occasion::AfterPromotion,
            (("post", "stop" | "start"), true) => Occasion::Monitor,
            _ => return Ok(()),
        };
        // Only the successor is worth the `hang_timeout`, because the promotion waits for every notification.
        let found = match occasion == Occasion::BeforePromotion && self.call.is_named_in("promote")
        {
            true => self.look(),
            false => self.glance(),
        };
        self.tend(found, occasion)
    }

    fn work(action: &str, call: &Call) -> Option<Result<(), Failure>> {
        match action {
            new_copy::ACTION => Some(new_copy::work(call)),
            tables::ACTION => Some(tables::work(call)),
            transfer::ACTION => Some(transfer::serve(call)),
            _ => None,
        }
    }

    fn is_promoted(&self) -> bool {
        self.is_primary()
    }

    fn remember(&mut self, record: &Record) -> Result<(), String> {
        self.directory().note(|it| it.record = record.to_string())
    }

    fn remembered(&mut self) -> Result<Option<Record>, String> {
        Ok(self.directory().notes().and_then(|it| it.record()))
    }

    /// The server waits for any replica that acknowledges, and only those in the record do.
    fn await_replicas(&mut self, replicas: &Nodes) -> Result<(), String> {
        let is_enabled = u8::from(!replicas.is_empty());
        self.run(&[&format!(
            "SET GLOBAL rpl_semi_sync_master_enabled={is_enabled}"
        )])?;
        self.leading().wait = None;
        Ok(())
    }

    fn complete_report(
        &mut self,
        score: Score,
        report: &mut Report,
        hints: &mut Hints,
    ) -> Result<Remarks, String> {
        let (me, service) = (self.me()?, self.cluster()?.service());
        let is_primary = report.state == copies::State::Primary;
        let is_stale =
            !is_primary && report.state != copies::State::Waiting && report.problem.is_some();
        hints.disabled_events = self.directory().notes().unwrap_or_default().disabled_events;
        hints.port = self
            .server()
            .filter(|_| !self.state.run.is_starting)
            .and_then(|it| it.port());
        if let (Some(port), Some(cluster)) = (hints.port, &mut self.cluster) {
            let deafness =
                self.state
                    .addresses
                    .problem(cluster, port, is_primary, "bind-address = *");
            report.problem = report.problem.take().or(deafness);
        }
        if self
            .directory()
            .room()
            .is_some_and(|free| free < LEAST_ROOM_BYTES)
        {
            let datadir = self.settings.datadir.display();
            report.problem = Some(Advice::new(
                format!(
                    "The disk of {datadir} on {me} is FULL, so that copy of {service} may stop at any moment"
                ),
                "make room there; remove binary logs only with PURGE BINARY LOGS, and never remove a relay log",
            ));
        }
        self.add_lasting_problems(report)?;
        let set_aside = self.directory().set_aside();
        let newest = set_aside
            .iter()
            .max()
            .and_then(|it| Directory::at(&self.settings, it).notes());
        let run = &mut self.state.run;
        run.current_at_ms = (score != Score::Never).then(now_ms).or(run.current_at_ms);
        Ok(Remarks {
            notes: Vec::new(),
            set_aside,
            divergence: newest.and_then(|it| it.divergence),
            takes_readers: !is_stale && hints.port.is_some(),
            is_current: run
                .current_at_ms
                .is_some_and(|ms| now_ms() < ms + REJOINING_MS),
        })
    }
}

impl Instance {
    fn shut_down(&mut self) -> Result<(), Failure> {
        worker::cancel(self.state.fetcher.take());
        self.end_writes()?;
        if let Some(server) = self.server() {
            let is_hung =
                self.state.run.is_silent || hang::is_process_suspended(server.process.id());
            if !is_hung {
                self.take_leave().unwrap_or_else(|text| eprintln!("{text}"));
                self.session = None;
            }
            if is_hung || !server.shut_down(self.call.after_percent(70)) {
                server.kill(self.call.after_percent(95))?;
            }
        }
        *self.state = State {
            has_crashed: self.state.has_crashed || self.has_crashed_as_primary(),
            failed_promotion: self.state.failed_promotion.take(),
            ..State::default()
        };
        log(replicated::withdraw(&self.call));
        Ok(())
    }

    /// Why a primary that still answers cannot store commits, if another copy could take its place. Without such a copy, the open files of
    /// the server may be all that is left of the data.
    fn failure_of_storage(&self) -> Option<String> {
        let datadir = self.settings.datadir.display();
        let text = match self.directory() {
            directory if directory.is_wiped() => {
                format!("the files in {datadir} have been deleted")
            }
            directory if directory.is_full() => format!("the disk of {datadir} is full"),
            _ => return None,
        };
        (silence::judge::<Self>(&self.call, true) == Verdict::Failed).then_some(text)
    }

    pub(super) fn tend(&mut self, found: Found, occasion: Occasion) -> Result<(), String> {
        let tended = match found {
            Found::Silence => return Err("MariaDB does not answer".to_owned()),
            Found::Refusal(text) => {
                let remedy = "keep a connection free, and let root log in through the socket, or set the parameters admin_user and admin_password";
                return self.report_trouble("refuses its agent", &text, remedy);
            }
            Found::Facts(facts) if self.is_primary() => self.lead(&facts),
            found => {
                self.end_guard();
                self.follow(found, occasion)
            }
        };
        // One attempt may fail because another copy has changed the record, but the last report must not outlast a lasting failure.
        let has_failed_before = mem::replace(&mut self.state.has_failed_to_tend, tended.is_err());
        if let (Err(text), true) = (&tended, has_failed_before) {
            self.cluster = None;
            let remedy = "correct that; the agent tries again at every monitor";
            self.report_trouble("cannot be looked after by its agent", text, remedy)?;
        }
        tended
    }

    /// Asks the server, and notes whether it stays silent.
    pub(super) fn look(&mut self) -> Found {
        let run = &self.state.run;
        if run.is_starting || run.is_silent && !self.call.is_recurring() {
            return self.glance();
        }
        let (hang_ms, busy_ms) = (
            silence::timeout_ms(&self.call),
            silence::busy_ms(&self.call),
        );
        let wait = match self.is_promotion {
            true => Wait::in_promotion(hang_ms, busy_ms),
            false => Wait::new(hang_ms, busy_ms),
        };
        let pid = self.state.process.map(Process::id);
        let question = |until| Some(self.ask(until)).filter(|it| !matches!(it, Found::Silence));
        let found = silence::ask(wait, question, || Activity::of(pid?)).unwrap_or(Found::Silence);
        self.state.run.is_silent = matches!(found, Found::Silence);
        if self.state.run.is_silent && !self.is_primary() {
            log(self.state.save().and_then(|()| self.give_way()));
        }
        found
    }

    /// Asks the server briefly. Its silence proves nothing.
    pub(super) fn glance(&mut self) -> Found {
        self.ask(Instant::now() + SECOND_CHANCE)
    }

    pub(super) fn ask(&mut self, until: Instant) -> Found {
        self.session = None;
        let Some(server) = self.server() else {
            if self.state.run.is_starting && self.state.run.truncates {
                // The server refuses to truncate a statement that it cannot undo. The copy then starts as it is, and is replaced.
                self.forget_server();
                self.state.cannot_truncate = true;
            }
            return Found::NoServer;
        };
        self.state.run.lack_of_room = None;
        let kept = |mishap: Mishap| {
            let is_full =
                matches!(&mishap, Mishap::Failed(text) if text.contains("Too many connections"));
            let kept = locked(&KEPT).take_if(|(of, _)| is_full && *of == server.process);
            let Some((_, session)) = kept else {
                return Err(mishap);
            };
            self.state.run.lack_of_room = Some(mishap.into());
            Ok(session)
        };
        let answer = server
            .session(&self.settings, until)
            .or_else(kept)
            .and_then(|mut session| Facts::ask(&mut session, until).map(|facts| (session, facts)));
        let is_starting =
            self.state.run.is_starting && !hang::is_process_suspended(server.process.id());
        match answer {
            Ok((session, facts)) => {
                self.session = Some(session);
                (self.state.run.is_starting, self.state.run.is_silent) = (false, false);
                let last = self.directory().notes().and_then(|it| it.record());
                if last.is_some_and(|it| it.history == facts.server_id.to_string()) {
                    self.state.run.leading.get_or_insert_default();
                }
                Found::Facts(Box::new(facts))
            }
            Err(Mishap::Failed(text)) if text.contains("Access denied") => Found::Refusal(text),
            Err(_) if is_starting => Found::Starting,
            Err(Mishap::Late) => Found::Silence,
            // A server that is being killed closes its connections a moment before it ends.
            Err(_)
                if crate::programs::wait(Instant::now() + SECOND_CHANCE / 4, || {
                    !server.process.is_alive()
                }) =>
            {
                Found::NoServer
            }
            Err(Mishap::Failed(text)) => Found::Refusal(text),
        }
    }

    /// Starts the server, after any that the package has started on the same data has ended.
    pub(super) fn launch(&mut self, truncates: bool) -> Result<(), String> {
        if let Some(packaged) = Server::find(&self.settings, None) {
            server::end_packaged(&packaged)?;
        }
        let me = self.me()?;
        self.state.process = Some(server::launch(&self.settings, &me, truncates)?);
        self.state.run = Run {
            is_starting: true,
            truncates,
            ..Run::default()
        };
        self.state.save()
    }

    /// Gives a server that answers what it needs in either role.
    pub(super) fn prepare(&mut self) -> Result<(), String> {
        self.keep_account()?;
        if let Some(position) = self.directory().notes().and_then(|it| it.copied_at) {
            let position = super::sql::literal(&position);
            self.run(&[
                "RESET MASTER",
                &format!("SET GLOBAL gtid_binlog_state={position}"),
                &format!("SET GLOBAL gtid_slave_pos={position}"),
            ])?;
            comparison::note_new_copy::<Self>(&self.call);
            self.directory().note(|it| it.copied_at = None)?;
        }
        log(self.watch_tables());
        self.restore_replica_settings()
    }

    /// The server that the agent has started, while it runs.
    pub(super) fn server(&self) -> Option<Server> {
        let process = self.state.process.filter(|it| it.is_alive())?;
        Server::find(&self.settings, Some(process))
    }

    /// Whether the server should be running, and is not.
    pub(super) fn has_ended(&self) -> bool {
        self.state.process.is_some_and(|it| !it.is_alive())
    }

    fn has_crashed_as_primary(&self) -> bool {
        self.has_ended() && self.is_primary()
    }

    /// Notes that the instance has no server, and is not meant to have one for now.
    pub(super) fn forget_server(&mut self) {
        (self.state.process, self.state.run, self.session) = (None, Run::default(), None);
    }

    pub(super) fn is_primary(&self) -> bool {
        self.state.run.leading.is_some()
    }

    /// The connection on which the server has answered.
    pub(super) fn session(&mut self) -> Result<&mut Session, String> {
        let session = self.session.as_mut();
        session.ok_or_else(|| "MariaDB does not answer".to_owned())
    }

    /// Another connection, for a statement that may be given up, or that changes its session.
    pub(super) fn spare_session(&self, until: Instant) -> Result<Session, String> {
        let server = self.server().ok_or("MariaDB has ended")?;
        Ok(server.session(&self.settings, until)?)
    }

    pub(super) fn run(&mut self, statements: &[&str]) -> Result<(), String> {
        Ok(self.session()?.run(statements, in_seconds(6))?)
    }

    pub(super) fn directory(&self) -> Directory<'_> {
        Directory::of(&self.settings)
    }

    fn report_trouble(&mut self, trouble: &str, cause: &str, remedy: &str) -> Result<(), String> {
        let effect = self
            .is_primary()
            .then_some("COMMITS WILL WAIT if a replica is lost");
        self.publish_trouble(trouble, effect, cause, remedy)
    }
}
