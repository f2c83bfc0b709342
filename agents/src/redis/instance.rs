//! The operations of the agent. `primary` and `replica` have what each role does all the time.

use super::{
    client::{Client, LOGIN_REMEDY, NO_LOGIN, Trouble},
    info::Info,
    ledger::Note,
    log::MISSED_LOG,
    neighbours,
    replica::Occasion,
    rules::Hints,
    sentinel,
    settings::{CACHE, Settings},
    state::State,
    ways::Way,
};
use crate::{
    call::{self, Call, Failure},
    cluster::{Cluster, NEVER},
    hang::{self, Activity},
    programs::{self, in_seconds},
    record::Nodes,
    scratch::Locked,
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
const OCCUPANT: Duration = Duration::from_millis(500);

/// The instance on this node, for the time of one operation.
pub(super) struct Instance<'c> {
    pub(super) call: &'c Call,
    pub(super) settings: Settings,
    pub(super) client: Client,
    pub(super) state: Locked<State>,
    pub(super) hang_timeout: Duration,
    pub(super) cluster: Option<Cluster>,
    pub(super) ways: BTreeMap<String, Way>,
    /// What the server was doing before a question that it has not answered in this operation, and how long that was waited for.
    pub(super) unanswered: Option<(Option<Activity>, Duration)>,
}

impl<'c> Instance<'c> {
    pub(super) fn of(call: &'c Call) -> Self {
        // A stop must work even if nothing can be remembered.
        let (settings, state) = (
            Settings::of_call(call),
            Locked::<State>::take_or_begin(call),
        );
        let hang_timeout = call.time(hang::TIMEOUT).ok().flatten();
        Self {
            call,
            client: Client::of(&settings, state.login.clone()),
            settings,
            state,
            hang_timeout: hang_timeout.unwrap_or(Duration::from_secs(hang::USUAL_TIMEOUT_S)),
            cluster: None,
            ways: BTreeMap::new(),
            unanswered: None,
        }
    }

    pub(super) fn is_replicated(&self) -> bool {
        self.call.meta("promoted_max").is_some()
    }

    pub(super) fn validate(&self, is_thorough: bool) -> Result<(), Failure> {
        self.call.time(hang::TIMEOUT)?;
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
        neighbours::check(self.call, &self.settings, is_thorough)
    }

    /// A start does not wait for a replica to get its data, because a failover would have to wait for that start.
    pub(super) fn start(&mut self) -> Result<(), Failure> {
        if self.process().is_none() {
            self.validate(false)?;
            self.close_log();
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

    pub(super) fn stop(&mut self) -> Result<(), Failure> {
        if let Some(server) = self.process() {
            let answers = self.state.silence.is_none();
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
        *self.state = State::default();
        self.withdraw();
        Ok(())
    }

    pub(super) fn monitor(&mut self) -> Result<OcfCode, Failure> {
        let Some(server) = self.process() else {
            return Ok(self.not_running());
        };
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

    /// Does at once what the next monitor would do, so that a failover does not wait for that.
    pub(super) fn notify(&mut self) -> Result<(), String> {
        let event = self
            .call
            .meta("notify_type")
            .zip(self.call.meta("notify_operation"));
        match event.unwrap_or_default() {
            _ if self.state.silence.is_some() => Ok(()),
            ("pre", "promote") => self.prepare_promotion(),
            ("post", "promote") => self.tend(Occasion::AfterPromotion),
            ("post", "start") => self.tend(Occasion::AfterStart),
            ("post", "stop" | "demote") => self.tend(Occasion::AfterLoss),
            _ => Ok(()),
        }
    }

    /// The successor has the `hang_timeout` to answer. If it stays silent, the cluster chooses another current copy.
    fn prepare_promotion(&mut self) -> Result<(), String> {
        let me = self.call.meta("on_node").unwrap_or_default();
        let is_successor = self.named("promote").contains(me);
        match self.process().filter(|_| is_successor) {
            Some(server) => {
                let info = self.look(server)?;
                self.tend_with(info, Occasion::BeforePromotion)
            }
            None => self.tend(Occasion::BeforePromotion),
        }
    }

    /// The nodes that a notification names in one of its lists.
    pub(super) fn named(&self, list: &str) -> Nodes {
        let nodes = self.call.meta(&format!("notify_{list}_uname"));
        nodes
            .unwrap_or_default()
            .split_whitespace()
            .map(str::to_owned)
            .collect()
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
        }
        match (self.is_replicated(), info.is_primary) {
            (false, _) => Ok(()),
            (true, true) => self.lead(info, occasion),
            (true, false) => self.follow(info, occasion),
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
        let cluster = self.cluster()?;
        let (service, me) = (cluster.service(), cluster.me.clone());
        let (state, role, effect) = match is_primary {
            true => (
                copies::State::Primary,
                "primary",
                "it cannot see which replicas follow",
            ),
            false => (
                copies::State::Disconnected,
                "replica",
                "that copy cannot take over",
            ),
        };
        let remedy = match refusal.contains(NO_LOGIN) {
            true => LOGIN_REMEDY,
            false => "keep a connection free, and let the server keep its socket",
        };
        let what =
            format!("The {role} of {service} on {me} refuses its agent, so {effect}: {refusal}");
        let score = cluster
            .scores()
            .get(&*me)
            .filter(|_| is_primary)
            .map(ToString::to_string);
        let report = Report::of(state).with_problem(Advice::new(what, remedy));
        self.publish(score.as_deref().unwrap_or(NEVER), report, &Hints::default())
    }

    /// Returns the other resource whose server answers in place of this one's.
    pub(super) fn occupant(&mut self) -> Option<String> {
        if self.state.silence.is_some() {
            return None;
        }
        let before = self.state.process.and_then(|it| Activity::of(it.id()));
        let answer = self.client.info(Instant::now() + OCCUPANT);
        self.unanswered = (answer == Err(Trouble::Late)).then_some((before, OCCUPANT));
        neighbours::occupant(self.call, &self.settings, answer.ok()?)
    }

    /// The result of an action that must not touch the server of that other resource.
    pub(super) fn keep_off(&mut self, action: &str, other: &str) -> Result<OcfCode, Failure> {
        match action {
            "monitor" => Ok(OcfCode::NotRunning),
            "notify" | "demote" => Ok(OcfCode::Success),
            "stop" => {
                self.withdraw();
                Ok(OcfCode::Success)
            }
            _ => {
                let socket = self.settings.socket.display();
                let text = format!("{other} uses {socket} too: give each its own parameter rundir");
                Err(Failure::new(OcfCode::ErrArgs, text))
            }
        }
    }

    pub(super) fn cluster(&mut self) -> Result<&mut Cluster, String> {
        let cluster = match self.cluster.take() {
            Some(cluster) => cluster,
            None => Cluster::connect(self.call)?,
        };
        Ok(self.cluster.insert(cluster))
    }

    /// The cluster as it is now.
    pub(super) fn fresh_cluster(&mut self) -> Result<&mut Cluster, String> {
        if let Some(known) = &mut self.cluster {
            known.refresh()?;
        }
        self.cluster()
    }

    pub(super) fn me(&mut self) -> Result<String, String> {
        Ok(self.cluster()?.me.clone())
    }

    pub(super) fn is_on_remote_node(&mut self) -> Result<bool, String> {
        let cluster = self.cluster()?;
        Ok(cluster.is_remote(&cluster.me))
    }

    /// The problem of a server that does not listen on the addresses of its service.
    pub(super) fn deafness(&mut self, info: &Info) -> Option<Advice> {
        let (cluster, addresses) = (self.cluster.as_mut()?, &mut self.state.addresses);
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

    pub(super) fn publish(
        &mut self,
        score: &str,
        mut report: Report,
        hints: &Hints,
    ) -> Result<(), String> {
        if self.state.has_sentinel {
            sentinel::add_to(&mut report, &self.cluster()?.service());
        }
        let (service, me) = (self.cluster()?.service(), self.me()?);
        if report.state.is_current() && report.problem.is_none() {
            report.problem = self.lack_of_log(&service, &me);
        }
        let is_primary = report.state == copies::State::Primary;
        let on_cache = self.note_on_cache(&service).filter(|_| is_primary);
        let on_old_data = self.note_on_old_data(&service, &me);
        let cluster = self.cluster()?;
        let on_node = cluster
            .is_remote(&me)
            .then(|| cluster.never_promoted_here());
        let notes = [on_node, on_cache, on_old_data].into_iter().flatten();
        report.note = notes.reduce(|one, other| {
            Advice::new(
                format!("{}. {}", one.what, other.what),
                format!("{}; {}", one.next, other.next),
            )
        });
        report.for_agents = serde_json::to_value(hints).unwrap_or_default();
        cluster.set_score(&me, Some(score))?;
        cluster.report(Some(&report))
    }

    /// Removes what is known of a copy that does not run.
    pub(super) fn withdraw(&mut self) {
        if self.is_replicated() {
            let withdrawn = self.fresh_cluster().and_then(|cluster| {
                cluster.set_score(&cluster.me.clone(), None)?;
                cluster.report(None)
            });
            withdrawn.unwrap_or_else(|text| eprintln!("{text}"));
        }
    }
}
