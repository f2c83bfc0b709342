//! The operations of the agent. `primary` and `replica` have what each role does all the time.

use process::remains::Process;
use replication::{Nodes, Record, Score};

use super::{
    client::{Client, LOGIN_REMEDY, NO_LOGIN, Trouble},
    content::Keys,
    info::Info,
    ledger::{self, Note},
    log::MISSED_LOG,
    neighbours,
    proxy::{Proxy, Status},
    replica::Occasion,
    rules::Hints,
    sentinel,
    settings::USUAL_PORT,
    settings::{CACHE, Settings},
    state::State,
    ways::Way,
};
use crate::replicated::trial::{Attempt, Refusal};
use crate::{
    call::{self, Call, Failure},
    cluster::Cluster,
    hang::Activity,
    programs::{self, in_seconds},
    replicated::{self, Driver, Remarks, Shell as _, log, relay, silence, ways::Endpoint},
    scratch::{Locked, now_ms},
};
use ocf_runner::OcfCode;
use protocol::copies::{self, Advice, Report};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// How long an operation stays for replicas to connect, so that they count at once and not only after the next monitor.
pub(super) const CONNECTION: Duration = Duration::from_millis(2_500);

/// A server that takes longer to say whose it is counts as the resource's own.
const OCCUPANT_MS: u64 = 500;

/// The instance on this node, for the time of one operation.
pub(crate) struct Instance {
    pub(super) call: Call,
    pub(super) settings: Settings,
    pub(super) client: Client,
    pub(super) state: Locked<State>,
    pub(super) hang_timeout: Duration,
    pub(super) cluster: Option<Cluster>,
    pub(super) ways: BTreeMap<String, Way>,
    /// The copy has a relay, and this is what that has last said in this operation.
    pub(super) has_relay: bool,
    pub(super) relay: Result<Status, String>,
    /// What the server was doing before a question that it has not answered in this operation, and for how many milliseconds.
    pub(super) unanswered: Option<(Option<Activity>, u64)>,
    /// The other resource whose server answers in place of this one's. That server must not be touched.
    occupant: Option<String>,
}

impl Driver for Instance {
    type State = State;
    type Hints = Hints;
    type Duty = Proxy;
    type Content = Keys;

    const ENTRANCE: (&str, u16) = ("redis_t", 16379);
    /// A cache is not, and neither is a server that is not behind the relay yet.
    const IS_SYNCHRONOUS: bool = false;
    /// The copies of a new service compare their data, with a stand-in for the record.
    const NEEDS_RECORD: bool = false;

    fn open(call: &Call) -> Result<Self, Failure> {
        let mut instance = Self::of(call);
        instance.find_adopted();
        instance.occupant = instance.find_occupant();
        Ok(instance)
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
        let owner = self.settings.owner.as_ref().ok();
        Some(Endpoint {
            port: self.settings.port,
            other_ports: Vec::new(),
            uid: owner.filter(|_| self.has_relay)?.uid,
        })
    }

    fn direct_way(&mut self, node: &str) -> Option<replicated::ways::Way> {
        self.hosts_of(node)
    }

    fn login_trial(
        &mut self,
        _: &replicated::ways::Way,
        way: &replicated::ways::Way,
    ) -> Option<Attempt<Refusal>> {
        self.replication_login_at((way.hosts.first()?.clone(), way.port))
    }

    fn validate(call: &Call) -> Result<(), Failure> {
        Self::of(call).check_node(true)
    }

    /// A start does not wait for a replica to get its data, because a failover would have to wait for that start.
    fn start(&mut self) -> Result<(), Failure> {
        self.check_occupant()?;
        if self.process().is_none() {
            self.check_node(false)?;
            self.close_log();
            self.mend_file();
            self.settings = Settings::of_call(&self.call);
            *self.state = State::default();
            self.client = Client::of(&self.settings, None);
            self.choose_files()?;
            self.launch()?;
        }
        // The clients of a single server come next. A copy has until its promotion.
        if !self.is_replicated()
            && let Some(server) = self.process()
            && let Ok(info) = self.look(server)
        {
            self.await_log(server, info)?;
        }
        let tended = self.tend(Occasion::Start);
        tended.unwrap_or_else(|text| eprintln!("{text}"));
        Ok(())
    }

    fn stop(call: &Call) -> Result<(), Failure> {
        let mut instance = Self::open(call)?;
        if instance.occupant.is_none() {
            instance.shut_down()?;
        }
        instance.withdraw();
        Ok(())
    }

    fn monitor(&mut self) -> Result<OcfCode, Failure> {
        if self.occupant.is_some() {
            return Ok(OcfCode::NotRunning);
        }
        let Some(server) = self.process() else {
            if !self.call.is_recurring() {
                log(self.release().map_err(|it| it.text));
            }
            return Ok(self.not_running());
        };
        if self.is_stale_stranger(server) {
            return Err(MISSED_LOG.to_owned().into());
        }
        let (is_primary, tended) = match self.look(server) {
            Ok(info) if self.has_missed_log(&info) => return Err(MISSED_LOG.to_owned().into()),
            Ok(info) => {
                self.update_sentinel_connected_flag(&info);
                (info.is_primary, self.tend_with(info, Occasion::Monitor))
            }
            Err(Trouble::Late | Trouble::Busy) => return Err(self.verdict()),
            // It closes its socket just before it ends.
            Err(_)
                if programs::wait(Instant::now() + 20 * programs::MOMENT, || {
                    !server.is_alive()
                }) =>
            {
                return Ok(self.not_running());
            }
            Err(Trouble::Refused(text)) => {
                let is_primary = self.is_taken_for_primary();
                (is_primary, self.report_refusal(&text, is_primary))
            }
        };
        // A cluster that does not answer is no fault of the server.
        tended.unwrap_or_else(|text| eprintln!("{text}"));
        Ok(match is_primary && self.is_replicated() {
            true => OcfCode::RunningPromoted,
            false => OcfCode::Success,
        })
    }

    fn promote(&mut self) -> Result<(), Failure> {
        self.check_occupant()?;
        self.take_over()
    }

    fn demote(&mut self) -> Result<(), Failure> {
        if self.occupant.is_some() {
            return Ok(());
        }
        if let Some(server) = self.process().filter(|it| self.is_stale_stranger(*it)) {
            // It has nothing to hand over.
            self.end(server)?;
        }
        self.step_down()
    }

    fn notify(&mut self) -> Result<(), String> {
        let is_stale =
            self.has_crashed() && self.process().is_some_and(|it| self.is_stale_stranger(it));
        match self.call.notification() {
            _ if self.state.silence.is_some() || self.occupant.is_some() || is_stale => Ok(()),
            ("pre", "promote") => self.prepare_promotion(),
            ("pre", "stop") => self.prepare_stop(),
            ("post", "promote") => self.tend(Occasion::AfterPromotion),
            ("post", "start") => self.tend(Occasion::AfterStart),
            ("post", "stop" | "demote") => self.tend(Occasion::AfterLoss),
            _ => Ok(()),
        }
    }

    /// Anybody may have run a server that was adopted, so its note proves nothing. A primary restores a missing record from its state.
    fn is_promoted(&self) -> bool {
        false
    }

    fn store(cluster: &mut Cluster, call: &Call, record: &Record) -> Result<(), String> {
        ledger::store(cluster, call, record)
    }

    /// Only the steps of a primary ask for this.
    fn remember(&mut self, record: &Record) -> Result<(), String> {
        self.state.led = Some(record.to_string());
        self.note_record(record);
        Ok(())
    }

    fn remembered(&mut self) -> Result<Option<Record>, String> {
        Ok(self.note().and_then(|it| it.record.parse().ok()))
    }

    fn await_replicas(&mut self, replicas: &Nodes) -> Result<(), String> {
        self.state.awaited = Some(replicas.clone());
        self.state.save()?;
        self.give_order().map(drop)
    }

    fn complete_report(
        &mut self,
        _: Score,
        report: &mut Report,
        hints: &mut Hints,
    ) -> Result<Remarks, String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        if self.state.has_sentinel {
            sentinel::add_to(report, &service);
        }
        if report.state.is_current() && report.problem.is_none() {
            report.problem = self.lack_of_log(&service, &me);
        }
        let is_primary = report.state == copies::State::Primary;
        if report.state.is_current() || hints.is_linked {
            // Only a problem of the relay explains why a replica that is linked does not count.
            let (other, own) = (report.problem.take(), self.lack_of_relay(&service, &me));
            report.problem = match report.state.is_current() {
                true => other.or(own),
                false => own.or(other),
            };
        }
        hints.awaits = is_primary && self.state.awaited.is_some();
        // No replica may enter itself while the answers do not wait for it.
        hints.keeps_record |= hints.awaits;
        hints.differs = !is_primary && self.differs();
        let set_aside = self.with_files(|it| Ok(it.folders_aside(&self.call.id)));
        Ok(Remarks {
            notes: Vec::from_iter(self.note_on_cache(&service).filter(|_| is_primary)),
            set_aside: set_aside.unwrap_or_default(),
            divergence: self.state.divergence.clone(),
            ..Remarks::default()
        })
    }
}

impl Instance {
    fn of(call: &Call) -> Self {
        // A stop must work even if nothing can be remembered.
        let (settings, state) = (
            Settings::of_call(call),
            Locked::<State>::take_or_begin(call),
        );
        Self {
            call: call.clone(),
            client: Client::of(&settings, state.login.clone()),
            settings,
            state,
            hang_timeout: Duration::from_millis(silence::timeout_ms(call)),
            cluster: None,
            ways: BTreeMap::new(),
            has_relay: call.meta("promoted_max").is_some() && relay::is_in_use(),
            relay: Ok(Status::default()),
            unanswered: None,
            occupant: None,
        }
    }

    pub(super) fn is_replicated(&self) -> bool {
        self.call.meta("promoted_max").is_some()
    }

    fn check_node(&self, is_thorough: bool) -> Result<(), Failure> {
        self.call.time(crate::hang::TIMEOUT)?;
        let cache = self.call.parameter(CACHE);
        if let Some(value) = cache.filter(|it| cib::value::boolean(it).is_none()) {
            let text = format!("{CACHE}: expected true or false, not '{value}'");
            return Err(Failure::new(OcfCode::ErrConfigured, text));
        }
        let Settings {
            program,
            config,
            owner,
            ..
        } = &self.settings;
        let missing = |text| Err(Failure::new(OcfCode::ErrInstalled, text));
        if !program.is_file() {
            return missing(format!(
                "{} is missing: install Redis, or correct the parameter bin",
                program.display()
            ));
        }
        if !config.is_file() {
            return missing(format!(
                "the configuration file {} is missing",
                config.display()
            ));
        }
        if let Err(text) = owner {
            return missing(text.clone());
        }
        neighbours::check(&self.call, &self.settings, is_thorough)
    }

    /// Gives a crashed copy a complete snapshot, if its service is being removed. A server without the agent would not load the log.
    fn release(&mut self) -> Result<(), Failure> {
        let is_in_log = self.settings.imposes_log() && self.note().is_some_and(|it| it.is_in_log);
        if !is_in_log || !self.cluster()?.is_being_removed() {
            return Ok(());
        }
        *self.state = State::default();
        self.choose_files()?;
        let launched = self.launch();
        programs::wait(self.call.after_percent(60), || {
            !self
                .client
                .info(in_seconds(1))
                .is_ok_and(|it| it.is_loading)
        });
        self.shut_down().and(launched)
    }

    fn shut_down(&mut self) -> Result<(), Failure> {
        if let Some(server) = self.process() {
            let answers = self.state.silence.is_none() && !self.is_stale_stranger(server);
            let last = answers
                .then(|| self.client.info(in_seconds(1)).ok())
                .flatten();
            last.iter().for_each(|it| self.prepare_last_snapshot(it));
            let last = last
                .filter(|it| self.is_replicated() && !it.is_loading && !self.has_missed_log(it));
            let note = last.and_then(|info| {
                Some(Note {
                    end: self.position(&info).filter(|_| info.is_logging),
                    written_ms: (!self.is_live(&info)).then_some(self.state.written_ms),
                    ..self.note()?
                })
            });
            if let (true, Some(note)) = (self.end(server)?, note) {
                self.keep(&note);
            }
        }
        self.close_log();
        self.mend_file();
        *self.state = State::default();
        Ok(())
    }

    fn not_running(&mut self) -> OcfCode {
        let has_just_ended = self.state.process.take().is_some();
        if has_just_ended {
            call::give_reason("Redis has ended");
            self.close_log();
        }
        // The recovery withdraws the score. If that came before the failure, the cluster would plan a move, and cancel this monitor.
        let is_recovered = has_just_ended && self.call.is_recurring() && self.call.is_managed();
        if !is_recovered && (has_just_ended || self.call.is_recurring()) {
            self.withdraw();
        }
        OcfCode::NotRunning
    }

    /// The successor has the `hang_timeout` to answer. If it stays silent, the cluster chooses another current copy.
    fn prepare_promotion(&mut self) -> Result<(), String> {
        let is_successor = self.call.is_named_in("promote");
        match self.process().filter(|_| is_successor) {
            Some(server) => {
                let info = self.look(server)?;
                self.tend_with(info, Occasion::BeforePromotion)
            }
            None => self.tend(Occasion::BeforePromotion),
        }
    }

    /// Has the answers stop waiting for the replicas that are about to be stopped. A primary that hands its role over keeps them.
    fn prepare_stop(&mut self) -> Result<(), String> {
        let stays = !self.call.is_named_in("demote") && !self.call.is_named_in("stop");
        if self.state.awaited.is_none() || !stays {
            return Ok(());
        }
        let stopping = self.call.named("stop").into_iter();
        self.state
            .stopping
            .extend(stopping.map(|it| (it, now_ms())));
        self.tend(Occasion::AfterLoss)
    }

    /// Sees to a server that answers at once.
    pub(super) fn tend(&mut self, occasion: Occasion) -> Result<(), String> {
        let info = self.client.info(in_seconds(1))?;
        self.state.login = self.client.login();
        self.tend_with(info, occasion)
    }

    fn tend_with(&mut self, info: Info, occasion: Occasion) -> Result<(), String> {
        if self.has_missed_log(&info) {
            return Err(MISSED_LOG.to_owned());
        }
        // No failover waits for these.
        if matches!(occasion, Occasion::Monitor | Occasion::Start) {
            if self.may_act(occasion) {
                self.tend_log(&info);
            }
            if self.is_replicated() && !info.is_loading {
                self.look_at_access(info.is_linked);
            }
            self.tend_run_files(info.pid);
            self.tend_relay(self.may_act(occasion) && !info.is_loading);
        }
        match (self.is_replicated(), info.is_primary) {
            (false, _) => Ok(()),
            (true, true) => self.lead(info, occasion),
            (true, false) => {
                log(self.dismiss_clients());
                self.follow(info, occasion)
            }
        }
    }

    /// A probe changes nothing, and neither does the monitor of a resource that is not managed.
    pub(super) fn may_act(&self, occasion: Occasion) -> bool {
        let is_probe = occasion == Occasion::Monitor && !self.call.is_recurring();
        !is_probe && self.call.is_managed()
    }

    /// The role of a server that does not tell. A probe is not told it either.
    pub(super) fn is_taken_for_primary(&mut self) -> bool {
        if self.call.is_recurring() {
            return matches!(self.call.meta("role"), Some("Promoted" | "Master"));
        }
        self.cluster()
            .is_ok_and(|it| it.primaries().contains(&it.me))
    }

    /// A server that refuses the agent may serve its clients well. A primary keeps its role, but no replica is promoted unseen.
    fn report_refusal(&mut self, refusal: &str, is_primary: bool) -> Result<(), String> {
        if !self.is_replicated() {
            return Err(refusal.to_owned());
        }
        let remedy = match refusal.contains(NO_LOGIN) {
            true => LOGIN_REMEDY,
            false => "keep a connection free, and let the server keep its socket",
        };
        log(self.release_unseen());
        let effect = is_primary.then_some("it cannot see which replicas follow");
        self.publish_trouble("refuses its agent", effect, refusal, remedy)
    }

    fn find_occupant(&mut self) -> Option<String> {
        if self.state.silence.is_some() {
            return None;
        }
        let before = self.state.process.and_then(|it| Activity::of(it.id()));
        let answer = self
            .client
            .info(Instant::now() + Duration::from_millis(OCCUPANT_MS));
        self.unanswered = (answer == Err(Trouble::Late)).then_some((before, OCCUPANT_MS));
        neighbours::occupant(&self.call, &self.settings, answer.ok()?)
    }

    fn check_occupant(&self) -> Result<(), Failure> {
        let Some(other) = &self.occupant else {
            return Ok(());
        };
        let socket = self.settings.socket.display();
        let text = format!("{other} uses {socket} too: give each its own parameter rundir");
        Err(Failure::new(OcfCode::ErrArgs, text))
    }

    /// The problem of a server that does not listen on the addresses of its service.
    pub(super) fn deafness(&mut self, info: &Info) -> Option<Advice> {
        let (cluster, addresses) = (self.cluster.as_mut()?, &mut self.state.addresses);
        let in_file = |name| self.settings.directives.value(name)?.parse().ok();
        let ports = [in_file("port").or(Some(USUAL_PORT)), in_file("tls-port")];
        if let Some(port) = info.port.filter(|it| !ports.contains(&Some(*it))) {
            let (service, me, config) = (
                cluster.service(),
                &cluster.me,
                self.settings.config.display(),
            );
            return Some(Advice::new(
                format!(
                    "The copy of {service} on {me} does not listen on the port that {config} names, but on {port}"
                ),
                format!(
                    "undo that change, or complete it on every node, and run: systole service restart {service}"
                ),
            ));
        }
        addresses.problem(cluster, info.port?, info.is_primary, "'bind * -::*'")
    }

    /// The problem of a server on which no login of the agent could do a failover. Only monitors ask, because nobody waits for them.
    pub(super) fn lack_of_rights(&mut self) -> Option<Advice> {
        let denial = self
            .call
            .is_recurring()
            .then(|| self.client.denied_failover())?;
        self.state.login = self.client.login();
        let (denial, cluster) = (denial?, self.cluster.as_ref()?);
        let (service, me) = (cluster.service(), &cluster.me);
        Some(Advice::new(
            format!(
                "The agent of {service} on {me} has no login that could do a failover: {denial}"
            ),
            "let its user run REPLICAOF, SLAVEOF and CLIENT, or name another in the parameters admin_user and admin_password",
        ))
    }

    pub(super) fn withdraw(&self) {
        if self.is_replicated() {
            log(replicated::withdraw(&self.call));
        }
    }
}
