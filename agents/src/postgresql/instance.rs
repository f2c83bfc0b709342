//! The operations of the agent. `primary` and `standby` have what each role does all the time.

use super::{
    READABLE, READERS, RECORD,
    control::Control,
    directory::{self, Directory},
    leftovers, repair,
    rules::{
        advice::Hints,
        copy::Copy,
        record::{Nodes, Record},
        replay::{Replay, Sample},
    },
    server::{self, Facts, Server},
    settings::{self, Settings},
    state::{Locked, Phase, State, now_ms},
};
use crate::{
    call::{self, Call, Failure},
    cluster::{Cluster, NEVER},
    hang::{self, Activity},
    interfaces,
    programs::{self, Mishap, Owner, in_seconds},
    readers,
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

/// How long an operation waits for a server that has already been found silent. Only its monitor waits longer.
const SECOND_CHANCE: Duration = Duration::from_secs(1);
/// In a promotion, a busy server has so many times the `hang_timeout` for each answer. That is about as long as in a monitor.
const BUSY_IN_PROMOTION: u32 = 5;

/// The instance on this node, for the time of one operation.
pub(super) struct Instance<'c> {
    pub(super) call: &'c Call,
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
}

/// Needs nothing but the path of the data, and leaves no process, because a stop that fails gets the node fenced.
pub(super) fn stop(call: &Call) -> Result<(), Failure> {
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
            replay: state.replay.clone(),
            failed_start: state.failed_start.take(),
            ..State::default()
        };
    }
    if let Err(text) = Cluster::connect(call).and_then(|mut cluster| withdraw(&mut cluster, call)) {
        eprintln!("{text}");
    }
    Ok(())
}

/// Whether the server has crashed, or is silent while another copy can take its place. Its monitor may not have said so yet.
fn has_failed(call: &Call, state: &State, is_primary: bool) -> bool {
    state.has_crashed || state.is_silent && hang::heir(call, is_primary).is_some()
}

/// The time that a server has for a clean shutdown. One that has failed may be hanging, and the failover waits for it.
fn clean_until(call: &Call, has_failed: bool) -> Instant {
    match has_failed {
        true => in_seconds(2),
        false => call.after_percent(60),
    }
}

/// Whether the cluster has announced the stop of the instance on this node.
fn is_stopped_here(call: &Call) -> bool {
    let stopping = call.meta("notify_stop_uname").unwrap_or_default();
    let mut nodes = stopping.split_whitespace();
    nodes.any(|node| Some(node) == call.meta("on_node"))
}

fn withdraw(cluster: &mut Cluster, call: &Call) -> Result<(), String> {
    cluster.set_score(&cluster.me.clone(), None)?;
    cluster.set(&format!("{}{READABLE}", call.id), None)?;
    cluster.report(None)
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

impl<'c> Instance<'c> {
    pub(super) fn of(call: &'c Call) -> Result<Self, Failure> {
        let settings = Settings::of(call)?;
        Ok(Self {
            call,
            server: Server { settings },
            state: Locked::take(call)?,
            is_hurried: false,
            is_promotion: false,
            problems: Vec::new(),
            notes: Vec::new(),
            stuck: None,
            cluster: None,
        })
    }

    /// A start succeeds even if the copy cannot run yet: the instance then gets a new one in the background, or says what it needs.
    pub(super) fn start(&mut self) -> Result<(), Failure> {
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

    /// Takes over changed parameters at once, so that a command sees their effect. A monitor finds whatever goes wrong.
    pub(super) fn reload(&mut self) {
        let tended = self
            .see_to_settings()
            .and_then(|()| self.see_to_restart())
            .and_then(|()| match self.is_primary() {
                true => self.lead(&Nodes::new(), Duration::ZERO),
                false if self.is_alive() => self.follow(true, Duration::ZERO),
                false => Ok(()),
            });
        tended.unwrap_or_else(|text| eprintln!("{text}"));
    }

    fn monitor(&mut self) -> Result<OcfCode, Failure> {
        if !self.call.is_recurring() {
            // A clean-up ends with a probe.
            (self.state.setback, self.state.failed_start, self.state.gap) = (None, None, None);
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
                let log = self.server.settings.log.display();
                let full = self
                    .full_disk()
                    .map(|place| format!(", and the disk of {place} is full"));
                call::give_reason(&format!(
                    "PostgreSQL has ended{}; see {log}",
                    full.unwrap_or_default()
                ));
                self.state.has_crashed = true;
                let call = self.call;
                let withdrawn = self.cluster().and_then(|cluster| withdraw(cluster, call));
                // The record must be true before another copy is promoted.
                let corrected = withdrawn.and_then(|()| self.record().map(drop));
                corrected.unwrap_or_else(|text| eprintln!("{text}"));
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
        if let Some(text) = self
            .stuck
            .take()
            .filter(|_| self.call.parameter(hang::TIMEOUT).is_some())
        {
            return Err(self.silence(text));
        }
        Ok(match is_primary {
            true => OcfCode::RunningPromoted,
            false => OcfCode::Success,
        })
    }

    /// The result for a server that does not answer. With a `hang_timeout`, it is no failure while no other copy could take its place.
    fn silence(&mut self, text: &str) -> Failure {
        let is_primary = self.is_primary();
        let is_spared = self.call.parameter(hang::TIMEOUT).is_some()
            && hang::heir(self.call, is_primary).is_none();
        match is_spared {
            true => hang::left_alone(text, is_primary),
            false => self.failure(text),
        }
    }

    /// The failure of a server that still has processes.
    fn failure(&mut self, text: &str) -> Failure {
        self.state.has_crashed = true;
        match self.is_primary() {
            true => Failure::new(OcfCode::FailedPromoted, text),
            false => Failure::new(OcfCode::ErrGeneric, text),
        }
    }

    /// PostgreSQL can become a standby only by a restart. Writes end first, whatever the cluster answers.
    pub(super) fn demote(&mut self) -> Result<(), Failure> {
        let stays = !is_stopped_here(self.call);
        if self.is_primary() || self.state.is_promoting {
            let has_failed = has_failed(self.call, &self.state, true);
            self.state.has_crashed = has_failed;
            let last = (!stays && !has_failed).then(|| self.server.facts(in_seconds(2)));
            self.server.stop(clean_until(self.call, has_failed))?;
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

    /// Does at once what the next monitor would do, so that commits do not wait for that.
    pub(super) fn notify(&mut self) {
        self.react().unwrap_or_else(|text| eprintln!("{text}"));
    }

    fn react(&mut self) -> Result<(), String> {
        let call = self.call;
        let event = call.meta("notify_type").zip(call.meta("notify_operation"));
        let (nobody, patience) = (Nodes::new(), Duration::from_millis(2_500));
        match (event.unwrap_or_default(), self.is_primary()) {
            (_, true) if self.state.has_crashed => {}
            (("pre", "demote"), true) => {
                // Its monitor has been cancelled, and the demotion has to know whether the server hangs.
                self.check_answer()?;
                // What is written now need not be written while the service is down. It is only an attempt.
                let _ = self.server.sql(&["checkpoint"], in_seconds(10));
            }
            (("pre", "stop"), false) if is_stopped_here(call) => self.check_answer()?,
            // Before the stop, a change of the record would make the cluster plan the stop again, and notify again.
            (("post", "stop"), true) => {
                let stopped = call.meta("notify_stop_uname").unwrap_or_default();
                let stopped = stopped.split_whitespace().map(str::to_owned).collect();
                self.lead(&stopped, Duration::ZERO)?;
            }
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
            // The new score makes the cluster decide anew, which may cancel this operation.
            let told = self.state.save();
            let told = told.and_then(|()| self.cluster().and_then(hang::give_way));
            told.unwrap_or_else(|text| eprintln!("{text}"));
        }
        Err("PostgreSQL does not answer".to_owned())
    }

    /// A server that is only busy has most of the operation's time. One whose postmaster does not even wake up for a new connection has
    /// the `hang_timeout`.
    fn facts_unless_hung(&self) -> Result<Facts, Mishap> {
        let (began, mut until) = (Instant::now(), self.call.after_percent(85));
        if self.state.is_silent && !self.call.is_recurring() {
            return self.server.facts(until.min(began + SECOND_CHANCE));
        }
        let usual = Duration::from_secs(hang::USUAL_TIMEOUT_S);
        let limit = self.call.time(hang::TIMEOUT).ok().flatten();
        let Some(limit) = limit.or(self.is_promotion.then_some(usual)) else {
            return self.server.facts(until);
        };
        if self.is_promotion {
            until = until.min(began + BUSY_IN_PROMOTION * limit.max(usual));
        }
        let within = |time| self.server.facts(until.min(began + time));
        let activity = || Activity::of(self.server.postmaster()?.pid);
        let is_late = |answer: &Result<_, _>| matches!(answer, Err(Mishap::Late));
        // The server may have begun to hang in the middle of this question, so only the next one tells.
        let first = within(limit / 3);
        if !is_late(&first) {
            return first;
        }
        let (before, second) = (activity(), within(limit));
        match is_late(&second) && !Activity::stands_still(before, activity()) {
            true => self.server.facts(until),
            false => second,
        }
    }

    /// Returns the record. If the cluster has an older one than this copy has seen, it gets the newer one back.
    pub(super) fn record(&mut self) -> Result<Option<Record>, String> {
        let name = format!("{}{RECORD}", self.call.id);
        let remembered = self.remembered()?;
        let is_primary = self.is_primary();
        let cluster = self.cluster()?;
        let stored: Option<Record> = cluster.property(&name).and_then(|text| text.parse().ok());
        if cluster.is_remote(&cluster.me) {
            return Ok(stored);
        }
        let serves = |node: &str| {
            let report = cluster.reports().remove(node);
            report.is_some_and(|report| report.state == copies::State::Primary)
        };
        let own = match (stored, remembered) {
            (Some(stored), Some(own)) if own.replaces(&stored, &cluster.me, serves) => own,
            (Some(stored), _) => return Ok(Some(stored)),
            // With a single node, there is no other copy that could be newer.
            (None, own) if cluster.nodes() == [cluster.me.clone()] => {
                Record::chosen(&cluster.me, own.as_ref(), 1)
            }
            (None, Some(own)) if is_primary && own.primary == cluster.me => own,
            (None, _) => return Ok(None),
        };
        cluster.swap_property(&name, &own.to_string())?;
        Ok(Some(own))
    }

    /// Returns the record that this copy has seen last, as far as it still holds.
    fn remembered(&mut self) -> Result<Option<Record>, String> {
        let (me, directory) = (self.me()?, self.directory());
        let Some(own) = directory.remembered() else {
            return Ok(None);
        };
        let has_ended = !directory.is_standby() && self.server.postmaster().is_none();
        let required = || directory.overriding("synchronous_standby_names");
        match has_ended
            .then(|| own.after_own_end(&me, &required()))
            .flatten()
        {
            Some(alone) => directory.remember(&alone).map(|()| Some(alone)),
            None => Ok(Some(own)),
        }
    }

    /// Replaces the record that was read last.
    pub(super) fn write(&mut self, record: &Record) -> Result<(), String> {
        let name = format!("{}{RECORD}", self.call.id);
        self.cluster()?.swap_property(&name, &record.to_string())
    }

    pub(super) fn publish(
        &mut self,
        score: &str,
        mut report: Report,
        hints: &Hints,
    ) -> Result<(), String> {
        let (call, me, service) = (self.call, self.me()?, self.cluster()?.service());
        let is_remote = self.is_on_remote_node()?;
        let hints = Hints {
            server: self.server_name()?,
            is_remote,
            ..hints.clone()
        };
        if is_remote {
            let note = self.cluster()?.never_promoted_here();
            self.notes.push(note);
        }
        if hints != Hints::default() {
            report.for_agents = serde_json::to_value(hints).unwrap_or_default();
        }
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
        let mut problems = std::mem::take(&mut self.problems).into_iter();
        report.problem = report.problem.or(problems.next());
        let kept = self.directory().set_aside();
        self.notes.extend(kept.iter().max().map(|newest| {
            let more = match kept.len() {
                1 => String::new(),
                count => format!(" and {} more beside it", count - 1),
            };
            Advice::new(
                format!(
                    "{me} keeps data that {service} has replaced, in {}{more}",
                    newest.display()
                ),
                "delete it when you are sure that you do not need it",
            )
        }));
        report.note = std::mem::take(&mut self.notes)
            .into_iter()
            .reduce(|one, other| {
                Advice::new(
                    format!("{}. {}", one.what, other.what),
                    format!("{}; {}", one.next, other.next),
                )
            });
        let has_readers = call.parameter(READERS).and_then(cib::value::boolean) == Some(true);
        let is_open = has_readers
            && self
                .server
                .postmaster()
                .is_some_and(|it| it.status == "ready");
        let readable = readers::score(&report, score != NEVER).filter(|_| is_open);
        let cluster = self.cluster()?;
        let serves = report.state == copies::State::Primary;
        cluster.set_score(&me, Some(if is_remote && !serves { NEVER } else { score }))?;
        cluster.set(&format!("{}{READABLE}", call.id), readable)?;
        cluster.report(Some(&report))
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
