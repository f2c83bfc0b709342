//! The operations of the agent. `primary` and `standby` have what each role does all the time.

use process::remains::Process;
use replication::{
    Nodes, Record, Score,
    hang::{Verdict, Wait},
};

use super::{
    content::Content,
    control::Control,
    directory::{self, Directory},
    leftovers, repair,
    rules::{
        advice::Hints,
        copy::Copy,
        guarantee,
        replay::{Replay, Sample},
        synchronous,
    },
    sensor::Sensor,
    server::{self, Facts, Server},
    settings::{self, Settings},
    state::{Locked, Phase, State, now_ms},
};
use crate::replicated::trial::{Attempt, Refusal};
use crate::{
    call::{self, Call, Failure},
    cluster::Cluster,
    hang::Activity,
    interfaces,
    programs::{self, Mishap, Owner, in_seconds},
    replicated::{
        self, Driver, Remarks, Shell as _,
        guard::{self, Guard},
        log, silence,
        ways::{Endpoint, Way},
    },
};
use ocf_runner::OcfCode;
use protocol::copies::{self, Advice, Report};
use std::time::{Duration, Instant};

/// With less room than this, the server may be unable to begin the next file of its log.
const LEAST_ROOM_BYTES: u64 = 32 << 20;

/// How long a promotion waits for the writers' address to leave the former primary.
const ADDRESS_LEAVES: Duration = Duration::from_millis(100);
/// An address that is still there so long after a demotion is not going to leave.
const ADDRESS_STAYS_MS: u64 = 10_000;

/// The instance on this node, for the time of one operation.
pub(crate) struct Instance {
    pub(super) call: Call,
    pub(super) server: Server,
    pub(super) state: Locked,
    /// Clients are waiting for this operation to end, so it does not wait for a server that it starts.
    pub(super) is_hurried: bool,
    /// This operation is a promotion, whose timeout allows for a long replay and is far too long for a single answer.
    pub(super) is_promotion: bool,
    /// What this operation has found besides the state of the copy, for its report. The first problem is the gravest.
    pub(super) problems: Vec<Advice>,
    pub(super) notes: Vec<Advice>,
    /// How a primary that answers has been stuck for the `hang_timeout`, if it has.
    pub(super) stuck: Option<&'static str>,
    /// The last look has found the copy [unfit](Look::is_unfit).
    pub(super) is_unfit: bool,
    /// The last login through the tunnel has failed for its password, which would not do for the direct way either.
    pub(super) is_password_wrong: bool,
    cluster: Option<Cluster>,
}

/// The data and the server at one moment.
pub(super) struct Look {
    /// `None`: the data directory is missing or empty.
    pub(super) copy: Option<Copy>,
    pub(super) control: Option<Control>,
    /// What the server has answered, or why it has refused to.
    pub(super) facts: Result<Facts, String>,
    /// Of a standby that has answered.
    pub(super) replay: Option<Replay>,
    /// The copy has no server, because its promotion will start that as a primary.
    pub(super) resumes: bool,
    /// Another copy has more of the log, and this one may lack acknowledged commits for that reason.
    pub(super) is_overtaken: bool,
    /// Another standby that can be promoted has more of the log.
    pub(super) is_outrun: bool,
    /// The copy must not count, whatever its position.
    pub(super) is_unfit: bool,
    /// Why it has to be replaced.
    pub(super) damage: Option<String>,
}

/// Whether the server has crashed, or is silent while another copy can take its place. Its monitor may not have said so yet.
fn has_failed(call: &Call, state: &State, is_primary: bool) -> bool {
    state.has_crashed
        || state.is_silent && silence::judge::<Instance>(call, is_primary) == Verdict::Failed
}

/// The time that a server has for a clean shutdown. One that has failed may be hanging, and the failover waits for it.
fn clean_until(call: &Call, has_failed: bool) -> Instant {
    match has_failed {
        true => in_seconds(2),
        false => call.after_percent(60),
    }
}

impl Driver for Instance {
    type State = State;
    type Hints = Hints;
    type Duty = Guard<Sensor>;
    type Content = Content;

    const ENTRANCE: (&str, u16) = ("postgresql_t", 113);
    const IS_SYNCHRONOUS: bool = true;
    const NEEDS_RECORD: bool = true;

    fn open(call: &Call) -> Result<Self, Failure> {
        let settings = Settings::of(call)?;
        Ok(Self {
            call: call.clone(),
            server: Server { settings },
            state: Locked::take(call)?,
            is_hurried: false,
            is_promotion: false,
            problems: Vec::new(),
            notes: Vec::new(),
            stuck: None,
            is_unfit: false,
            is_password_wrong: false,
            cluster: None,
        })
    }

    fn call(&self) -> &Call {
        &self.call
    }

    fn connection(&mut self) -> &mut Option<Cluster> {
        &mut self.cluster
    }

    fn server_process(&self) -> Option<Process> {
        Process::with_id(self.server.postmaster()?.pid)
    }

    fn endpoint(&mut self) -> Option<Endpoint> {
        self.own_endpoint()
    }

    fn direct_way(&mut self, node: &str) -> Option<Way> {
        let port = Some(self.record().ok()??.port).filter(|port| *port != 0)?;
        self.way_to(node, port).ok()
    }

    fn log_in(&mut self, direct: &Way, way: &Way) -> Result<(), String> {
        self.try_logins(direct, way)
    }

    fn login_trial(&mut self, direct: &Way, way: &Way) -> Option<Attempt<Refusal>> {
        let (server, direct, way) = (self.server.clone(), direct.clone(), way.clone());
        Some(Box::new(move || server.log_in_as_standby(&direct, &way)))
    }

    fn configuration_trial(&mut self) -> Option<Attempt<String>> {
        let server = self.server.clone();
        Some(Box::new(move || server.check_configuration()))
    }

    fn validate(call: &Call) -> Result<(), Failure> {
        let server = Server {
            settings: settings::validate(call)?,
        };
        let values = server.settings.overrides.clone();
        let checked = values.and_then(|values| server.check_settings(&values));
        checked.map_err(|text| Failure::new(OcfCode::ErrConfigured, text))
    }

    /// A start succeeds even if the copy cannot run yet: the instance then gets a new one in the background, or says what it needs.
    fn start(&mut self) -> Result<(), Failure> {
        self.server.settings.check_start()?;
        self.check_last_start()?;
        self.server.check_no_doomed_process()?;
        if self.is_primary() {
            self.state.phase = Phase::Running;
            return Ok(self.lead(&Nodes::new(), Duration::ZERO)?);
        }
        self.state.phase = match self.server.postmaster() {
            Some(_) if self.state.repair.is_none() => Phase::Running,
            _ => Phase::Idle,
        };
        Ok(self.follow(true, Duration::ZERO)?)
    }

    /// Needs nothing but the path of the data.
    fn stop(call: &Call) -> Result<(), Failure> {
        let mut state = Locked::take(call).ok();
        if let Some(state) = &mut state {
            repair::cancel(state);
        }
        match (Settings::of(call), settings::data(call)) {
            (Ok(settings), _) => {
                let has_failed = state.as_ref().is_some_and(|it| has_failed(call, it, false));
                let server = Server { settings };
                server.stop(clean_until(call, has_failed))?;
                leftovers::discard_partial_copy(&server.settings, in_seconds(2));
            }
            (_, Some(data)) => {
                let owner = Owner::named(settings::owner_name(call)).ok();
                let owner = owner.filter(|it| settings::may_be_redirected(call, &data, it));
                server::kill_all(&data, owner.as_ref(), call.after_percent(90))?;
            }
            _ => {}
        }
        if let Some(state) = &mut state {
            **state = State {
                has_crashed: state.has_crashed,
                is_unflushed: state.is_unflushed,
                replay: state.replay.clone(),
                failed_start: state.failed_start.take(),
                ..State::default()
            };
        }
        log(replicated::withdraw(call));
        Ok(())
    }

    /// A command that changes a setting is to see its effect at once.
    fn reload(&mut self) -> Result<(), String> {
        self.see_to_settings()?;
        self.see_to_restart()?;
        match self.is_primary() {
            true => self.lead(&Nodes::new(), Duration::ZERO),
            false if self.is_alive() => self.follow(true, Duration::ZERO),
            false => Ok(()),
        }
    }

    fn monitor(&mut self) -> Result<OcfCode, Failure> {
        if !self.call.is_recurring() {
            // A clean-up ends with a probe.
            (self.state.attempts, self.state.failed_start, self.state.gap) = Default::default();
        }
        let postmaster = self.server.postmaster();
        match (postmaster, self.state.phase) {
            _ if self.state.repair.is_some() => {}
            (None, Phase::Idle) => {}
            (None, Phase::Stopped) => {
                if !self.call.is_recurring() {
                    leftovers::discard_partial_copy(
                        &self.server.settings,
                        self.call.after_percent(30),
                    );
                    self.release().unwrap_or_else(|text| eprintln!("{text}"));
                }
                return Ok(OcfCode::NotRunning);
            }
            (None, Phase::Running) => {
                let file = self.server.settings.log.display();
                let full = self
                    .full_disk()
                    .map(|place| format!(", and the disk of {place} is full"));
                call::give_reason(&format!(
                    "PostgreSQL has ended{}; see {file}",
                    full.unwrap_or_default()
                ));
                self.state.has_crashed = true;
                self.end_guard();
                // The record must be true before another copy is promoted.
                log(replicated::withdraw(&self.call).and_then(|()| self.record().map(drop)));
                return Ok(OcfCode::NotRunning);
            }
            (Some(postmaster), _) if postmaster.status == "stopping" => {
                return Err(self.failure("somebody is shutting PostgreSQL down"));
            }
            (Some(_), _) => self.state.phase = Phase::Running,
        }
        if self.call.is_recurring() && self.state.repair.is_none() {
            leftovers::discard_partial_copy(&self.server.settings, in_seconds(1));
            self.see_to_settings()
                .unwrap_or_else(|text| eprintln!("{text}"));
        }
        let is_primary = self.is_primary();
        let tended = match is_primary {
            true => self.lead(&Nodes::new(), Duration::ZERO),
            false => self.follow(self.call.is_recurring(), Duration::ZERO),
        };
        if let Err(text) = tended {
            // A cluster that does not answer is no fault of the server.
            let is_running = self.state.phase == Phase::Running;
            if is_running && self.server.sql(&["select"], in_seconds(1)) == Err(Mishap::Late) {
                return Err(self.silence(&text));
            }
            eprintln!("{text}");
        }
        if let Some(text) = self.stuck.take() {
            return Err(self.silence(text));
        }
        Ok(match is_primary {
            true => OcfCode::RunningPromoted,
            false => OcfCode::Success,
        })
    }

    fn promote(&mut self) -> Result<(), Failure> {
        self.take_over()
    }

    /// PostgreSQL can become a standby only by a restart.
    fn demote(&mut self) -> Result<(), Failure> {
        let stays = !self.call.is_named_in("stop");
        if self.is_primary() || self.state.is_promoting {
            let has_failed = has_failed(&self.call, &self.state, true);
            self.state.has_crashed = has_failed;
            let last = (!stays && !has_failed).then(|| self.server.facts(in_seconds(2)));
            self.server.stop(clean_until(&self.call, has_failed))?;
            self.end_guard();
            (self.state.phase, self.state.is_promoting) = (Phase::Idle, false);
            if !has_failed {
                self.state.demoted_ms = Some(now_ms());
                let marked = self.mark_end(last.and_then(Result::ok).as_ref());
                marked.unwrap_or_else(|text| eprintln!("{text}"));
            }
        }
        if self.state.phase == Phase::Stopped {
            return Ok(());
        }
        if self.server.postmaster().is_none() {
            self.state.phase = Phase::Idle;
        }
        // It no longer takes writes. The standby starts once the writers' address has left, unless it is to be stopped anyway.
        self.is_hurried = true;
        let heir = self.call.meta("notify_promote_uname");
        let has_heir = heir.is_some_and(|node| Some(node) != self.call.meta("on_node"));
        if stays && has_heir && self.call.is_managed() && self.server.postmaster().is_none() {
            self.directory()
                .make_standby()
                .unwrap_or_else(|text| eprintln!("{text}"));
        }
        let followed = self.follow(stays, Duration::ZERO);
        followed.unwrap_or_else(|text| eprintln!("{text}"));
        Ok(())
    }

    fn notify(&mut self) -> Result<(), String> {
        let call = self.call.clone();
        let (nobody, patience) = (Nodes::new(), Duration::from_millis(2_500));
        match (call.notification(), self.is_primary()) {
            (_, true) if self.state.has_crashed => {}
            (("pre", "demote"), true) => {
                // Its monitor has been cancelled, and the demotion has to know whether the server hangs.
                self.check_answer()?;
                // What is written now need not be written while the service is down. It is only an attempt.
                let _ = self.server.sql(&["checkpoint"], in_seconds(10));
            }
            (("pre", "stop"), false) if call.is_named_in("stop") => self.check_answer()?,
            // Before the stop, a change of the record would make the cluster plan the stop again, and notify again.
            (("post", "stop"), true) => self.lead(&call.named("stop"), Duration::ZERO)?,
            (("pre", "promote"), false) if self.server.postmaster().is_some() => {
                self.show_position(call.meta("notify_promote_uname").unwrap_or_default())?;
            }
            (("pre", "promote"), false) if self.state.demoted_ms.is_some() && self.is_alive() => {
                // Commits will wait for this standby, so it starts while the next primary is promoted.
                let until = Instant::now() + ADDRESS_LEAVES;
                if programs::wait(until, || !self.would_get_writers()) {
                    self.is_hurried = true;
                    self.follow(true, Duration::ZERO)?;
                }
            }
            // The service's address waits for this operation, and commits wait for the recorded standbys by themselves.
            (("post", "promote"), true)
                if self.record()?.is_some_and(|it| !it.standbys.is_empty()) => {}
            (("post", "promote"), true) => self.lead(&nobody, patience)?,
            (("post", "promote"), false) if self.is_alive() => {
                // The service's address waits for this operation. A copy that no commit waits for is started by its monitor.
                let me = self.me()?;
                let is_awaited = self.record()?.is_some_and(|record| record.holds(&me));
                if !is_awaited && self.server.postmaster().is_none() {
                    return Ok(());
                }
                // If the primary is the same as before, nothing else wakes a standby that waits for its next attempt.
                self.server.reload();
                self.follow(true, patience)?;
            }
            _ => {}
        }
        Ok(())
    }

    fn work(action: &str, call: &Call) -> Option<Result<(), Failure>> {
        (action == repair::ACTION).then(|| repair::work(call))
    }

    fn is_promoted(&self) -> bool {
        self.is_primary()
    }

    fn remember(&mut self, record: &Record) -> Result<(), String> {
        self.directory().remember(record)
    }

    fn remembered(&mut self) -> Result<Option<Record>, String> {
        let (me, directory) = (self.me()?, self.directory());
        let Some(own) = directory.remembered() else {
            return Ok(None);
        };
        let has_ended = !directory.is_standby() && self.server.postmaster().is_none();
        // With a weak `synchronous_commit`, commits have waited for no standby.
        let is_weak = |value: String| guarantee::is_weak(guarantee::COMMIT, &value);
        let required = || match self.state.has_weak_commits
            || directory
                .override_of(guarantee::COMMIT)
                .is_some_and(is_weak)
        {
            true => String::new(),
            false => directory.overriding("synchronous_standby_names"),
        };
        match has_ended
            .then(|| synchronous::after_own_end(&own, &me, &required()))
            .flatten()
        {
            Some(alone) => directory.remember(&alone).map(|()| Some(alone)),
            None => Ok(Some(own)),
        }
    }

    fn await_replicas(&mut self, replicas: &Nodes) -> Result<(), String> {
        let value = synchronous::setting(replicas, self.server.settings.waits_alone);
        self.directory()
            .set(&[("synchronous_standby_names", Some(&value))])?;
        self.server.reload();
        Ok(())
    }

    fn complete_report(
        &mut self,
        score: Score,
        report: &mut Report,
        hints: &mut Hints,
    ) -> Result<Remarks, String> {
        let (me, service) = (self.me()?, self.cluster()?.service());
        (hints.server, hints.is_remote) = (self.server_name()?, self.is_on_remote_node()?);
        hints.is_unfit = self.is_unfit;
        if let Some(place) = self
            .full_disk()
            .filter(|_| report.state != copies::State::Waiting)
        {
            let what = format!(
                "The disk of {place} on {me} is FULL, so that copy of {service} may stop at any moment"
            );
            report.problem = Some(Advice::new(
                what,
                "make room there, but delete nothing in pg_wal",
            ));
        }
        if let Some(deaf) = self.deafness(report.state) {
            match report.state {
                copies::State::Primary => report.problem = Some(deaf),
                _ => self.problems.push(deaf),
            }
        }
        let gravest = std::mem::take(&mut self.problems).into_iter().next();
        report.problem = report.problem.take().or(gravest);
        Ok(Remarks {
            notes: std::mem::take(&mut self.notes),
            set_aside: self.directory().set_aside(),
            divergence: self.state.last_damage.clone(),
            takes_readers: self
                .server
                .postmaster()
                .is_some_and(|it| it.status == "ready"),
            is_current: score != Score::Never,
        })
    }
}

impl Instance {
    /// The server takes no commits, or no longer does.
    pub(super) fn end_guard(&self) {
        guard::end::<Self, _>(&self.call);
    }

    /// The result for a server that does not answer.
    fn silence(&mut self, text: &str) -> Failure {
        let is_primary = self.is_primary();
        let verdict = silence::judge::<Self>(&self.call, is_primary);
        self.state.has_crashed |= verdict == Verdict::Failed;
        silence::result(verdict, text, is_primary)
    }

    /// The failure of a server that still has processes.
    fn failure(&mut self, text: &str) -> Failure {
        self.state.has_crashed = true;
        silence::result(Verdict::Failed, text, self.is_primary())
    }

    /// Whether a standby that started now would get the clients of the primary that it has just been.
    pub(super) fn would_get_writers(&mut self) -> bool {
        let is_recent = |ms| now_ms() < ms + ADDRESS_STAYS_MS;
        let would = self.state.demoted_ms.is_some_and(is_recent) && {
            let addresses = self.cluster().ok().and_then(Cluster::writers_addresses);
            addresses.into_iter().flatten().any(interfaces::has)
        };
        self.state.demoted_ms.take_if(|_| !would);
        would
    }

    fn is_alive(&self) -> bool {
        self.state.phase == Phase::Idle || self.server.postmaster().is_some()
    }

    pub(super) fn is_primary(&self) -> bool {
        self.server.postmaster().is_some() && !self.directory().is_standby()
    }

    pub(super) fn directory(&self) -> Directory<'_> {
        Directory::of(&self.server.settings)
    }

    /// The nodes whose standbys no commit waits for, because they are not promoted.
    pub(super) fn asynchronous(&mut self) -> Result<Nodes, String> {
        Ok(&self.cluster()?.remotes() | &self.server.settings.asynchronous)
    }

    /// Fails if the server runs and does not answer at all.
    pub(super) fn look(&mut self) -> Result<Look, String> {
        let facts = self.ask()?;
        let (mut copy, control) = self.directory().copy()?.unzip();
        let (control, mut replay) = (control.flatten(), None);
        if let (Some(copy), Ok(facts)) = (&mut copy, &facts) {
            copy.position = facts.position;
            copy.has_target = facts.is_standby && facts.has_target;
            let sample = facts
                .is_standby
                .then(|| sample(facts, copy, control.as_ref()));
            replay = sample.map(|sample| self.state.replay.judge(sample, now_ms()));
        }
        Ok(Look {
            copy,
            control,
            facts,
            replay,
            resumes: false,
            is_overtaken: false,
            is_outrun: false,
            is_unfit: false,
            damage: None,
        })
    }

    /// Fails if the server runs and does not answer at all.
    pub(super) fn check_answer(&mut self) -> Result<(), String> {
        self.ask().map(drop)
    }

    /// Returns what the server answers, or why it refuses to. Fails if the server is silent, and tells later operations and the
    /// cluster so.
    pub(super) fn ask(&mut self) -> Result<Result<Facts, String>, String> {
        let answer = self.facts_unless_hung();
        self.state.is_silent = matches!(answer, Err(Mishap::Late));
        if !self.state.is_silent {
            return Ok(answer.map_err(String::from));
        }
        if !self.is_primary() {
            log(self.state.save().and_then(|()| self.give_way()));
        }
        Err("PostgreSQL does not answer".to_owned())
    }

    /// A postmaster that does not even wake up for a new connection does nothing.
    fn facts_unless_hung(&self) -> Result<Facts, Mishap> {
        let (hang_ms, busy_ms) = (
            silence::timeout_ms(&self.call),
            silence::busy_ms(&self.call),
        );
        let wait = match self.is_promotion {
            _ if self.state.is_silent && !self.call.is_recurring() => Wait::second_chance(busy_ms),
            true => Wait::in_promotion(hang_ms, busy_ms),
            false => Wait::new(hang_ms, busy_ms),
        };
        let question =
            |until| Some(self.server.facts(until)).filter(|it| !matches!(it, Err(Mishap::Late)));
        let activity = || Activity::of(self.server.postmaster()?.pid);
        silence::ask(wait, question, activity).unwrap_or(Err(Mishap::Late))
    }

    /// The problem of a server that follows or leads, and does not listen on the addresses of the service.
    fn deafness(&mut self, state: copies::State) -> Option<Advice> {
        let postmaster = self.server.postmaster().filter(|_| state.is_current())?;
        let (cluster, is_primary) = (self.cluster.as_mut()?, state == copies::State::Primary);
        let addresses = &mut self.state.addresses;
        addresses.problem(
            cluster,
            postmaster.port,
            is_primary,
            "listen_addresses = '*'",
        )
    }

    /// The data directory or the folder of the log, if its disk is full.
    fn full_disk(&self) -> Option<String> {
        let data = &self.server.settings.data;
        let mut places = [data.clone(), data.join("pg_wal")].into_iter();
        let full =
            places.find(|place| directory::room(place).is_some_and(|free| free < LEAST_ROOM_BYTES));
        full.map(|place| place.display().to_string())
    }
}

fn sample(facts: &Facts, copy: &Copy, control: Option<&Control>) -> Sample {
    // A standby notes its primary's new limits in the control file before it pauses for them.
    let mut limits = control.into_iter().flat_map(Control::limits);
    Sample {
        timeline: copy.timeline,
        replayed: facts.position,
        received: facts.received,
        page_bytes: facts.page_bytes,
        wait: facts.replay_wait,
        is_paused: facts.is_paused,
        has_target: facts.has_target,
        has_lower_limits: limits
            .any(|(name, least)| facts.limits.get(name).is_some_and(|own| *own < least)),
    }
}
