//! The operations of the agent. `primary` and `replica` have what each role does all the time.

use super::{
    account,
    directory::Directory,
    facts::Facts,
    new_copy,
    replica::Occasion,
    rules::advice::Hints,
    server::{self, Server},
    settings::Settings,
    sql::Session,
    state::{Run, State},
};
use crate::{
    call::{self, Call, Failure},
    cluster::{Cluster, NEVER},
    hang::{self, Activity},
    postgresql::{READABLE, READERS},
    programs::{Mishap, in_seconds},
    readers,
    record::{PROPERTY, Record},
    scratch::{self, Locked, now_ms},
};
use ocf_runner::OcfCode;
use process::remains::Process;
use protocol::copies::{self, Advice, Report};
use std::{
    mem,
    time::{Duration, Instant},
};

/// How long an operation waits for a server that is starting, or has already been found silent.
const SECOND_CHANCE: Duration = Duration::from_secs(1);
/// A busy server has so many times the `hang_timeout` for an answer.
const BUSY: u32 = 4;
/// A replica keeps its readers for this long while it connects to a new primary, and is not yet recorded as current again.
const REJOINING_MS: u64 = 10_000;
/// With less room than this, the server may be unable to extend its logs.
const LEAST_ROOM_BYTES: u64 = 32 << 20;

/// The instance on this node, for the time of one operation.
pub(super) struct Instance<'c> {
    pub(super) call: &'c Call,
    pub(super) settings: Settings,
    pub(super) state: Locked<State>,
    session: Option<Session>,
    cluster: Option<Cluster>,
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

/// A stop that fails gets the node fenced. Parameters that cannot be read have never started a server, unless they were changed since.
pub(super) fn stop(call: &Call) -> Result<(), Failure> {
    match Instance::of(call) {
        Ok(mut instance) => instance.stop(),
        Err(failure) => match Locked::<State>::take_or_begin(call).process {
            Some(process) if process.is_alive() => Err(failure),
            _ => Ok(()),
        },
    }
}

pub(super) fn monitor(call: &Call) -> Result<OcfCode, Failure> {
    match Instance::of(call) {
        Ok(mut instance) => instance.monitor(),
        Err(failure) if failure.code == OcfCode::ErrInstalled && !call.is_recurring() => {
            Ok(OcfCode::NotRunning)
        }
        Err(failure) => Err(failure),
    }
}

/// Lets the daemon notice the end of the server at once.
impl Drop for Instance<'_> {
    fn drop(&mut self) {
        let file = Process::file_for(&self.call.scratch_dir, &self.call.id);
        if scratch::read::<Option<Process>>(&file) != self.state.process {
            scratch::write(&file, &self.state.process).unwrap_or_else(|text| eprintln!("{text}"));
        }
    }
}

impl<'c> Instance<'c> {
    pub(super) fn of(call: &'c Call) -> Result<Self, Failure> {
        let (settings, mut state) = (Settings::of(call)?, Locked::<State>::take_or_begin(call));
        if state.process.is_none()
            && let Some(server) = Server::find(&settings, None).filter(Server::is_agents)
        {
            // The folder with the agent's state has been emptied.
            (state.is_started, state.process) = (true, Some(server.process));
        }
        Ok(Self {
            call,
            settings,
            state,
            session: None,
            cluster: None,
        })
    }

    /// A start succeeds even if the copy cannot run yet. The instance then gets a new copy in the background, or says what it needs.
    pub(super) fn start(&mut self) -> Result<(), Failure> {
        if self.server().is_none() {
            self.settings.validate(self.call)?;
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

    fn stop(&mut self) -> Result<(), Failure> {
        new_copy::cancel(&mut self.state.fetcher);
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
        self.withdraw().unwrap_or_else(|text| eprintln!("{text}"));
        Ok(())
    }

    fn monitor(&mut self) -> Result<OcfCode, Failure> {
        if !self.call.is_recurring() {
            // A clean-up ends with a probe.
            (self.state.setback, self.state.failed_promotion) = (None, None);
            self.state.unproven_copies = 0;
        }
        if !self.state.is_started {
            return Ok(OcfCode::NotRunning);
        }
        let found = self.look();
        if self.has_ended() {
            self.state.has_crashed = true;
            call::give_reason(&server::why_ended(&self.settings));
            return Ok(OcfCode::NotRunning);
        }
        let is_primary = self.is_primary();
        if matches!(found, Found::Silence) {
            return Err(self.silence(is_primary));
        }
        if let Some(text) = is_primary.then(|| self.failure_of_storage()).flatten() {
            self.state.has_crashed = true;
            return Err(Failure::new(OcfCode::FailedPromoted, text));
        }
        // A cluster that does not answer is no fault of the server.
        let tended = self.tend(found, Occasion::Monitor);
        tended.unwrap_or_else(|text| eprintln!("{text}"));
        Ok(match is_primary {
            true => OcfCode::RunningPromoted,
            false => OcfCode::Success,
        })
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
        hang::heir(self.call, true).map(|_| text)
    }

    /// The result for a server that does not answer. That is no failure while no other copy could take its place.
    fn silence(&mut self, is_primary: bool) -> Failure {
        const TEXT: &str = "MariaDB does not answer";
        if hang::heir(self.call, is_primary).is_none() {
            return hang::left_alone(TEXT, is_primary);
        }
        self.state.has_crashed = true;
        match is_primary {
            true => Failure::new(OcfCode::FailedPromoted, TEXT),
            false => Failure::new(OcfCode::ErrGeneric, TEXT),
        }
    }

    /// Does at once what the next monitor would do, so that neither commits nor a failover wait for that.
    pub(super) fn notify(&mut self) {
        let event = self
            .call
            .meta("notify_type")
            .zip(self.call.meta("notify_operation"));
        let occasion = match (event.unwrap_or_default(), self.is_primary()) {
            _ if !self.state.is_started || self.has_ended() || self.state.run.is_silent => return,
            (("pre", "promote"), false) => Occasion::BeforePromotion,
            (("post", "promote"), false) => Occasion::AfterPromotion,
            (("post", "stop" | "start"), true) => Occasion::Monitor,
            _ => return,
        };
        // Only the successor is worth the `hang_timeout`, because the promotion waits for every notification.
        let found = match occasion == Occasion::BeforePromotion && self.is_named_in("promote") {
            true => self.look(),
            false => self.glance(),
        };
        self.tend(found, occasion)
            .unwrap_or_else(|text| eprintln!("{text}"));
    }

    /// Whether a notification, or an operation of a clone with notifications, names this node in one of its lists.
    pub(super) fn is_named_in(&self, list: &str) -> bool {
        let nodes = self.call.meta(&format!("notify_{list}_uname"));
        let mut nodes = nodes.unwrap_or_default().split_whitespace();
        nodes.any(|node| Some(node) == self.call.meta("on_node"))
    }

    pub(super) fn tend(&mut self, found: Found, occasion: Occasion) -> Result<(), String> {
        let tended = match found {
            Found::Silence => return Err("MariaDB does not answer".to_owned()),
            Found::Refusal(text) => {
                let remedy = "keep a connection free, and let root log in through the socket, or set the parameters admin_user and admin_password";
                return self.report_trouble("refuses its agent", &text, remedy);
            }
            Found::Facts(facts) if self.is_primary() => self.lead(&facts),
            found => self.follow(found, occasion),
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

    /// Asks the server. One that is only busy has several times the `hang_timeout`, but one that does nothing at all has it only once.
    pub(super) fn look(&mut self) -> Found {
        let run = &self.state.run;
        if run.is_starting || run.is_silent && !self.call.is_recurring() {
            return self.glance();
        }
        let limit = self.call.time(hang::TIMEOUT).ok().flatten();
        let limit = limit.unwrap_or(Duration::from_secs(hang::USUAL_TIMEOUT_S));
        let (began, end) = (Instant::now(), self.call.after_percent(85));
        let pid = self.state.process.map(Process::id);
        let activity = || Activity::of(pid?);
        // The server may have begun to hang in the middle of the first question, so only the second one tells.
        let mut found = self.ask(end.min(began + limit / 3));
        let before = activity();
        if matches!(found, Found::Silence) {
            found = self.ask(end.min(began + limit));
        }
        if matches!(found, Found::Silence) && !Activity::stands_still(before, activity()) {
            found = self.ask(end.min(began + BUSY * limit));
        }
        self.state.run.is_silent = matches!(found, Found::Silence);
        if self.state.run.is_silent && !self.is_primary() {
            // The new score makes the cluster decide anew, which may cancel this operation.
            let told = self
                .state
                .save()
                .and_then(|()| self.cluster().and_then(hang::give_way));
            told.unwrap_or_else(|text| eprintln!("{text}"));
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
        let answer = server
            .session(&self.settings, until)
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
        let may_have_lost_it = self.call.is_recurring();
        if !self.state.run.has_account || may_have_lost_it && !account::exists(self.session()?)? {
            let password = self.settings.password.clone();
            account::create(self.session()?, &password)?;
            self.state.run.has_account = true;
        }
        if let Some(position) = self.directory().notes().and_then(|it| it.copied_at) {
            let position = super::sql::literal(&position);
            self.run(&[
                "RESET MASTER",
                &format!("SET GLOBAL gtid_binlog_state={position}"),
                &format!("SET GLOBAL gtid_slave_pos={position}"),
            ])?;
            self.directory().note(|it| it.copied_at = None)?;
        }
        Ok(server::restore_limits(self.session()?)?)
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

    pub(super) fn cluster(&mut self) -> Result<&mut Cluster, String> {
        let cluster = match self.cluster.take() {
            Some(cluster) => cluster,
            None => Cluster::connect(self.call)?,
        };
        Ok(self.cluster.insert(cluster))
    }

    pub(super) fn me(&mut self) -> Result<String, String> {
        Ok(self.cluster()?.me.clone())
    }

    pub(super) fn is_on_remote_node(&mut self) -> Result<bool, String> {
        let cluster = self.cluster()?;
        Ok(cluster.is_remote(&cluster.me))
    }

    /// Returns the record. If the cluster has an older one than this copy has seen, the cluster gets the newer one back.
    pub(super) fn record(&mut self) -> Result<Option<Record>, String> {
        let name = format!("{}{PROPERTY}", self.call.id);
        let (remembered, is_primary) = (
            self.directory().notes().and_then(|it| it.record()),
            self.is_primary(),
        );
        let cluster = self.cluster()?;
        let stored: Option<Record> = cluster.property(&name).and_then(|text| text.parse().ok());
        if cluster.is_remote(&cluster.me) {
            return Ok(stored);
        }
        let serves = |node: &str| cluster.primaries().iter().any(|it| it == node);
        let own = match (stored, remembered) {
            (Some(stored), Some(own)) if own.replaces(&stored, &cluster.me, serves) => own,
            (Some(stored), _) => return Ok(Some(stored)),
            (None, Some(own)) if is_primary => own,
            // With a single node, there is no other copy that could be newer.
            (None, own) if cluster.nodes() == [cluster.me.clone()] => {
                Record::chosen(&cluster.me, own.as_ref(), 1)
            }
            (None, _) => return Ok(None),
        };
        cluster.swap_property(&name, &own.to_string())?;
        Ok(Some(own))
    }

    /// Replaces the record that was read last, and notes the new one in the data directory.
    pub(super) fn write(&mut self, record: &Record) -> Result<(), String> {
        let name = format!("{}{PROPERTY}", self.call.id);
        self.cluster()?.swap_property(&name, &record.to_string())?;
        self.directory().note(|it| it.record = record.to_string())
    }

    /// A server that the agent cannot work with may serve its clients well. A primary keeps its role, but no replica is promoted unseen.
    fn report_trouble(&mut self, trouble: &str, cause: &str, remedy: &str) -> Result<(), String> {
        let (service, me, is_primary) = (self.cluster()?.service(), self.me()?, self.is_primary());
        let (state, role, effect) = match is_primary {
            true => (
                copies::State::Primary,
                "primary",
                "COMMITS WILL WAIT if a replica is lost",
            ),
            false => (
                copies::State::Disconnected,
                "replica",
                "that copy cannot take over",
            ),
        };
        let problem = Advice::new(
            format!("The {role} of {service} on {me} {trouble}, so {effect}: {cause}"),
            remedy,
        );
        let score = self
            .cluster()?
            .scores()
            .remove(&*me)
            .filter(|_| is_primary)
            .unwrap_or(NEVER)
            .to_owned();
        self.publish(
            &score,
            Report::of(state).with_problem(problem),
            Hints::default(),
        )
    }

    pub(super) fn publish(
        &mut self,
        score: &str,
        mut report: Report,
        mut hints: Hints,
    ) -> Result<(), String> {
        let (call, me, service) = (self.call, self.me()?, self.cluster()?.service());
        let (is_remote, is_primary) = (
            self.is_on_remote_node()?,
            report.state == copies::State::Primary,
        );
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
            report.problem = report.problem.or(deafness);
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
        report.note = match is_remote {
            true => Some(self.cluster()?.never_promoted_here()),
            false => self.note_on_old_data(&service, &me),
        };
        let has_readers = call.parameter(READERS).and_then(cib::value::boolean) == Some(true);
        let run = &mut self.state.run;
        run.current_at_ms = (score != NEVER).then(now_ms).or(run.current_at_ms);
        let was_just_current = run
            .current_at_ms
            .is_some_and(|ms| now_ms() < ms + REJOINING_MS);
        let readable = readers::score(&report, was_just_current)
            .filter(|_| has_readers && !is_stale && hints.port.is_some());
        report.for_agents = serde_json::to_value(hints).unwrap_or_default();
        let cluster = self.cluster()?;
        cluster.set_score(&me, Some(if is_remote { NEVER } else { score }))?;
        cluster.set(&format!("{}{READABLE}", call.id), readable)?;
        cluster.report(Some(&report))
    }

    fn note_on_old_data(&self, service: &str, me: &str) -> Option<Advice> {
        let kept = self.directory().set_aside();
        let more = match kept.len() {
            0 | 1 => String::new(),
            count => format!(" and {} more beside it", count - 1),
        };
        let newest = kept.iter().max()?;
        let why = Directory::at(&self.settings, newest)
            .notes()
            .and_then(|it| it.divergence);
        let why = why.map(|it| format!(". That copy could not follow the primary: {it}"));
        Some(Advice::new(
            format!(
                "{me} keeps data that {service} has replaced, in {}{more}{}",
                newest.display(),
                why.unwrap_or_default()
            ),
            "delete it when you are sure that you do not need it",
        ))
    }

    /// Removes what is known of a copy that does not run.
    fn withdraw(&mut self) -> Result<(), String> {
        let readable = format!("{}{READABLE}", self.call.id);
        // An earlier step of this operation may have changed the attributes.
        self.cluster = None;
        let cluster = self.cluster()?;
        cluster.set_score(&cluster.me.clone(), None)?;
        cluster.set(&readable, None)?;
        cluster.report(None)
    }
}
