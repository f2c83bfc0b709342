//! Runs the copy on this node as a standby of the record's primary, and has it repaired if it cannot follow.

use replication::{
    Nodes, Record, Score,
    new_copy::Obstacle,
    score::{Candidate, Replay},
    wait_all,
};

use super::{
    control::Control,
    directory::TARGETS,
    instance::{Instance, Look},
    peers::{self, AS_STANDBY},
    repair,
    rules::{
        advice::{self, Hints},
        connection,
        copy::{self, Remedy, Standing, Upstream},
        replay::{Cause, Wait},
        synchronous,
    },
    server::Facts,
    slots::AWAITED_SLOTS,
    state::{Phase, now_ms},
};
use crate::{
    programs::{self, MOMENT, in_seconds},
    replicated::{Driver as _, Shell as _, log, remedy_for, ways},
};
use protocol::copies::{Advice, Report, State};
use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

/// After this time without streaming or progress, a standby has used up the log that it can get.
const STUCK_MS: u64 = 5_000;
/// After this time, a person is told, and a rewind counts as failed.
const HOPELESS_MS: u64 = 20_000;

/// How long a standby that has just been pointed to its primary is left to connect.
const CONNECTING: Duration = Duration::from_millis(250);

/// How long a standby that is restarted has for its shutdown. If it is killed, it replays more at its start.
const SHUTDOWN_S: u64 = 10;

/// How long the start of a standby without a primary waits for the end of its replay.
const SETTLING_S: u64 = 3;

/// The record's primary, while it runs as one.
struct Primary {
    node: String,
    addresses: Vec<String>,
    /// The connection string, without any secret.
    connection: String,
    /// Its host and port, if that string leads to the tunnel.
    behind_tunnel: Option<(String, u16)>,
    hints: Hints,
}

impl Look {
    pub(super) fn is_complete(&self, me: &str, record: &Record) -> bool {
        let received = self.facts.as_ref().map_or(0, |facts| facts.received);
        let is = |it| copy::is_complete(me, record, it, received.max(it.position));
        self.copy.as_ref().is_some_and(is) && !self.is_overtaken && !self.is_unfit
    }

    fn standing(&self, me: &str, record: &Record) -> Standing {
        match copy::standing(me, record, self.copy.as_ref()) {
            Standing::Related if self.damage.is_some() => Standing::Unusable,
            other => other,
        }
    }

    fn streams_from(&self, primary: &Primary) -> bool {
        let receiver = self.facts.iter().flat_map(|facts| &facts.receiver);
        receiver
            .into_iter()
            .any(|(host, _)| primary.addresses.contains(host))
    }
}

impl Instance {
    /// Sees to an instance that is not a primary. Unless it `may_act`, it only reports. `patience`: how long to stay until it streams,
    /// if commits wait for that.
    pub(super) fn follow(&mut self, may_act: bool, patience: Duration) -> Result<(), String> {
        let (until, may_act) = (Instant::now() + patience, may_act && self.call.is_managed());
        if !self.is_primary() {
            self.end_guard();
        }
        let (me, mut is_first) = (self.me()?, !patience.is_zero());
        loop {
            if let Some(report) = repair::progress(&self.call, &mut self.state) {
                return self.publish(Score::Never, report, Hints::default());
            }
            let (record, mut look) = (self.record()?, self.look()?);
            if let Some(record) = &record {
                self.judge_resumption(record, &mut look)?;
            }
            let mut standing = record.as_ref().map(|it| look.standing(&me, it));
            let primary = self.primary(record.as_ref())?;
            if standing == Some(Standing::Related)
                && let Err(text) = self.directory().check_tablespaces()
            {
                return self.keep_down(&text, primary.is_some(), may_act);
            }
            if let (Some(record), Some(Standing::Related), true) = (&record, standing, may_act) {
                self.remember(record)?;
                if !look.resumes && self.run(record, primary.as_ref(), &look)? {
                    if primary.is_none() {
                        self.settle(in_seconds(SETTLING_S));
                    }
                    look = self.look()?;
                    self.judge_resumption(record, &mut look)?;
                }
                if let Some(facts) = look.facts.as_ref().ok().filter(|it| it.is_standby) {
                    log(self.uphold(facts));
                    log(self.check_files(primary.as_ref().map(|it| &*it.connection)));
                    self.judge_fitness(record, &mut look)?;
                    standing = Some(look.standing(&me, record));
                }
            }
            let (Some(record), Some(standing), Some(primary)) = (&record, standing, primary) else {
                self.state.stalled = None;
                return self.report_waiting(record.as_ref(), standing, &look);
            };
            if std::mem::take(&mut is_first) && record.holds(&me) && !look.streams_from(&primary) {
                // Usually it streams in a moment, and asking the primary why it does not would take longer.
                let is_over =
                    || self.server.postmaster().is_none() || self.server.seems_to_stream();
                programs::wait(until.min(Instant::now() + CONNECTING), is_over);
                continue;
            }
            let report = match standing {
                Standing::Foreign => self.foreign(&me)?,
                Standing::Related if look.streams_from(&primary) => {
                    self.streaming(record, &primary, &look)?
                }
                _ => self.connect(record, standing, &primary, &look, may_act)?,
            };
            let is_awaited = report.state == State::CatchingUp && record.holds(&me);
            if !is_awaited || Instant::now() >= until {
                let score = match self.state.repair {
                    Some(_) => Score::Never,
                    None => self.score(&me, record, &look),
                };
                let mut hints = Hints::default();
                if let (Ok(facts), true) = (&look.facts, may_act && look.streams_from(&primary)) {
                    let followed =
                        self.follow_logical_slots(facts, &primary.hints.slots, &mut hints);
                    followed.unwrap_or_else(|text| eprintln!("{text}"));
                    let followed = self.follow_archive(
                        record,
                        &look,
                        &primary.connection,
                        primary.hints.archived,
                    );
                    followed.unwrap_or_else(|text| eprintln!("{text}"));
                    self.tell_of_log_place(&primary)?;
                }
                self.tell_pending(&look, &mut hints)?;
                return self.publish(score, report, hints);
            }
            thread::sleep(3 * MOMENT);
            self.cluster()?.refresh()?;
        }
    }

    /// Keeps a copy that lacks a tablespace without a server, and reports that.
    fn keep_down(&mut self, why: &str, has_primary: bool, may_act: bool) -> Result<(), String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let state = match has_primary {
            true => State::Disconnected,
            false => State::Waiting,
        };
        let data = self.server.settings.data.display();
        let problem = Advice::new(
            format!("The copy of {service} on {me} is not started, because {why}"),
            format!(
                "mount its disk; the copy then starts by itself. If that data is lost, move {data} away, and the node gets a new copy"
            ),
        );
        self.state.has_followed = false;
        if may_act && self.server.postmaster().is_some() {
            self.stop_for_restart()?;
        }
        self.publish(
            Score::Never,
            Report::of(state).with_problem(problem),
            Hints::default(),
        )
    }

    fn tell_of_log_place(&mut self, primary: &Primary) -> Result<(), String> {
        if let Some(place) = primary
            .hints
            .log_place
            .as_ref()
            .filter(|_| self.directory().log_place().is_none())
        {
            let (service, me) = (self.cluster()?.service(), self.me()?);
            self.notes.push(Advice::new(
                format!("{service} on {me} has its pg_wal on the disk of its data, but the primary has it in {}", place.display()),
                "stop that copy, move its pg_wal, and put a link in its place",
            ));
        }
        Ok(())
    }

    fn primary(&mut self, record: Option<&Record>) -> Result<Option<Primary>, String> {
        let cluster = self.cluster()?;
        let Some(record) = record.filter(|r| r.primary != cluster.me && r.system != 0) else {
            return Ok(None);
        };
        let report = cluster.reports().remove(&record.primary);
        let Some(report) = report.filter(|report| report.state == State::Primary) else {
            return Ok(None);
        };
        let direct = self.way_to(&record.primary, record.port)?;
        let way = ways::to(self, &record.primary, &direct);
        let behind_tunnel = peers::behind_tunnel(&direct, &way);
        self.server.look_up_password(behind_tunnel);
        Ok(Some(Primary {
            node: record.primary.clone(),
            connection: self.server.connection_to(&direct, &way),
            behind_tunnel: behind_tunnel.map(|(host, port)| (host.to_owned(), port)),
            addresses: direct.hosts,
            hints: Hints::of(&report),
        }))
    }

    /// Points the server to the primary, and starts it if need be. Returns whether it was started.
    fn run(
        &mut self,
        record: &Record,
        primary: Option<&Primary>,
        look: &Look,
    ) -> Result<bool, String> {
        let me = self.me()?;
        let mut postmaster = self.server.postmaster();
        // A copy that follows a primary has left its restore behind.
        let is_restore = primary.is_none() && self.directory().is_being_restored();
        let timeline = primary.map(|_| record.timeline);
        let pinned = look
            .facts
            .as_ref()
            .ok()
            .and_then(|it| it.timeline_goal.parse::<u32>().ok());
        let is_left_behind = pinned
            .zip(timeline)
            .is_some_and(|(pinned, timeline)| pinned != timeline);
        let needs_restart =
            !is_restore && (is_left_behind || look.replay.is_some_and(|it| it.needs_restart()));
        // It may have been started without connections, to be promoted with lower limits.
        let is_closed = |status: &str| primary.is_some() && status == "standby";
        if postmaster
            .take_if(|it| needs_restart || is_closed(&it.status))
            .is_some()
        {
            self.stop_for_restart()?;
        }
        let is_before_promotion = look
            .copy
            .as_ref()
            .is_some_and(|it| it.timeline < record.timeline);
        if is_before_promotion && look.replay.is_some_and(|it| it.awaits_readers()) {
            // Until it has replayed the old timeline, it gets nothing from the new primary.
            self.server.end_readers();
        }
        if postmaster.is_some() && primary.is_none()
            || postmaster.is_none() && (self.state.phase != Phase::Idle || self.would_get_writers())
        {
            return Ok(false);
        }
        let connection = match primary {
            Some(primary) => self.primary_conninfo(primary, &me)?,
            None => String::new(),
        };
        self.server.set(&[
            ("primary_conninfo", Some(&connection)),
            ("primary_slot_name", Some(&synchronous::slot(&me))),
            // If somebody promotes this standby by hand, it acknowledges nothing.
            (
                "synchronous_standby_names",
                Some(&synchronous::setting(&Nodes::new(), true)),
            ),
            (AWAITED_SLOTS, None),
        ])?;
        self.prepare_start()?;
        let is_restore = primary.is_none() && self.directory().prepare_restore()?;
        if !is_restore {
            self.directory().end_restore()?;
        }
        if postmaster.is_some() {
            return Ok(false);
        }
        self.directory().make_standby()?;
        let options = if is_restore {
            Vec::new()
        } else {
            self.standby_options(timeline)?
        };
        if self.is_hurried {
            // The instance stays idle until the server is seen, so that one which does not start is tried again.
            return self.server.start(&options, Instant::now()).map(|()| false);
        }
        // Without connections, a server shuts down at its target.
        let mut started = self.start_server(options.clone(), record.primary == me && !is_restore);
        if started.is_err() && is_before_promotion && !is_restore {
            // A server refuses to start if the archive has a newer timeline that leaves its own before its last checkpoint.
            let own = look.copy.as_ref().map_or(0, |it| it.timeline);
            let own = format!("--recovery_target_timeline={own}");
            started = self.start_server([options, vec![own]].concat(), false);
        }
        if started.is_err() && self.state.is_on_trial {
            return Ok(false);
        }
        // If it has not started, the next monitor reports that too.
        self.state.phase = Phase::Running;
        started.map(|()| true)
    }

    /// Starts the standby again, so that nothing but the end of its log ends its replay.
    pub(super) fn restart_for_promotion(&mut self) -> Result<(), String> {
        self.stop_for_restart()?;
        self.directory().end_restore()?;
        let mut options = self.standby_options(None)?;
        options.push("--recovery_min_apply_delay=0".to_owned());
        self.state.phase = Phase::Running;
        self.start_server(options, false)
    }

    /// The options with which a server ignores a recovery target in any of its files. `timeline` is that of its primary, if it has one.
    ///
    /// It would follow the newest timeline in the archive, even one that a trial restore has put there. If the archive has a timeline
    /// that the service does not know, the server is therefore kept to its own, and restarted when that changes.
    fn standby_options(&self, timeline: Option<u32>) -> Result<Vec<String>, String> {
        let mut options = Vec::from(TARGETS.map(|name| format!("--{name}=")));
        let own = self
            .directory()
            .copy()?
            .map_or(0, |(copy, _)| copy.timeline);
        let known = timeline.unwrap_or(own).max(own);
        if self
            .server
            .is_in_archive(&format!("{:08X}.history", known + 1))
            == Some(true)
        {
            options.push(format!("--recovery_target_timeline={known}"));
        }
        Ok(options)
    }

    fn stop_for_restart(&mut self) -> Result<(), String> {
        self.state.phase = Phase::Idle;
        self.state.save()?;
        self.server
            .stop(in_seconds(SHUTDOWN_S).min(self.call.after_percent(40)))
    }

    fn start_server(
        &mut self,
        mut options: Vec<String>,
        is_next_primary: bool,
    ) -> Result<(), String> {
        let until = in_seconds(10).min(self.call.after_percent(80));
        let started = self.server.start(&options, until).or_else(|text| {
            let more = self.for_lowered_limits(is_next_primary);
            if more.is_empty() {
                return Err(text);
            }
            options.extend(more);
            self.server.start(&options, until)
        });
        self.state.replay.note_start();
        started
    }

    /// Returns how the server connects to the primary. With options that cannot be read it does not, because they may ask for encryption.
    fn primary_conninfo(&self, primary: &Primary, me: &str) -> Result<String, String> {
        let Ok(options) = &self.server.settings.connection_options else {
            return Ok(String::new());
        };
        let file = self.directory().keep_password(options.password_file())?;
        let (file, name) = (
            file.map(|it| it.display().to_string()),
            synchronous::application_name(me),
        );
        let own = file.iter().map(|file| ("passfile", &**file));
        // The copying of logical slots needs a database, which the replication itself ignores.
        let own =
            connection::written(own.chain([("application_name", &*name), ("dbname", "postgres")]));
        Ok(format!("{} {} {own}", primary.connection, options.keys()))
    }

    /// A standby that takes connections does not start with lower limits than its primary had. So it keeps the old ones for now,
    /// unless it is about to be the primary.
    fn for_lowered_limits(&self, is_next_primary: bool) -> Vec<String> {
        let control = self.directory().control();
        let limits = control.iter().flat_map(|control| control.limits());
        let lowered = limits.filter(|(name, old)| {
            let new = self
                .server
                .configured(name)
                .and_then(|value| value.parse::<u64>().ok());
            new.is_some_and(|new| new < *old)
        });
        let options: Vec<String> = lowered
            .map(|(name, old)| format!("--{name}={old}"))
            .collect();
        match is_next_primary && !options.is_empty() {
            true => vec!["--hot_standby=off".to_owned()],
            false => options,
        }
    }

    fn streaming(
        &mut self,
        record: &Record,
        primary: &Primary,
        look: &Look,
    ) -> Result<Report, String> {
        let state = &mut self.state;
        (state.has_crashed, state.is_on_trial) = (false, false);
        state.stalled = None;
        state.attempts.note_following();
        state.has_followed |= look.facts.as_ref().is_ok_and(Facts::has_received_all);
        let me = self.me()?;
        let state = match look.is_complete(&me, record) {
            true => State::Synchronous,
            false if look.is_unfit && !self.state.is_unflushed => State::Disconnected,
            false if self.asynchronous()?.contains(&me) => State::Asynchronous,
            false => State::CatchingUp,
        };
        let lag = look.facts.as_ref().ok().and_then(|facts| facts.lag_bytes());
        let told = primary.hints.lags.get(&me).copied();
        let mut report = match self.stopped_replay(look)? {
            Some(report) => report,
            None => self
                .starving(primary, look, told > lag)?
                .unwrap_or(Report::of(state)),
        };
        if look.facts.as_ref().is_ok_and(|facts| facts.is_read_only) {
            let advice = advice::read_only_standby(&self.cluster()?.service(), &me);
            report.problem.get_or_insert(advice);
        }
        Ok(report.with_lag(lag.max(told).unwrap_or(0)))
    }

    /// Returns the report on a copy that believes that it streams, but has long received nothing although it `is_behind`.
    fn starving(
        &mut self,
        primary: &Primary,
        look: &Look,
        is_behind: bool,
    ) -> Result<Option<Report>, String> {
        let received = look.facts.as_ref().map_or(0, |facts| facts.received);
        let known = self.state.starved.filter(|(at, _)| *at == received);
        self.state.starved = is_behind.then(|| known.unwrap_or((received, now_ms())));
        if self
            .state
            .starved
            .is_none_or(|(_, since_ms)| now_ms() < since_ms + HOPELESS_MS)
        {
            return Ok(None);
        }
        let (service, me) = (self.cluster()?.service(), self.me()?);
        Ok(Some(Report::of(State::Disconnected).with_problem(Advice::new(
            format!(
                "The standby of {service} on {me} does not follow the primary on {}: it takes in none of the log",
                primary.node
            ),
            format!("look at the disk of its log, and at the process walreceiver on {me}"),
        ))))
    }

    /// Returns the report on a copy whose replay has stopped.
    fn stopped_replay(&mut self, look: &Look) -> Result<Option<Report>, String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let log = self.server.settings.log.display().to_string();
        let cause = look.replay.and_then(|replay| replay.stop());
        let problem = cause.map(|cause| advice::stopped_replay(&service, &me, cause, &log));
        Ok(problem.map(|it| Report::of(State::Disconnected).with_problem(it)))
    }

    /// Finds out why the copy does not stream, and begins the remedy.
    fn connect(
        &mut self,
        record: &Record,
        standing: Standing,
        primary: &Primary,
        look: &Look,
        may_act: bool,
    ) -> Result<Report, String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let cannot = |why: &str, next: &str| {
            let what = format!(
                "The standby of {service} on {me} does not follow the primary on {}: {why}",
                primary.node
            );
            Report::of(State::Disconnected).with_problem(Advice::new(what, next))
        };
        if let Err(text) = &self.server.settings.connection_options {
            let next = "correct that parameter; the standby then goes on by itself";
            return Ok(cannot(text, next));
        }
        let upstream = match self.upstream(primary, &me) {
            Ok(upstream) => upstream,
            Err(text) => {
                let next = "correct listen_addresses or pg_hba.conf there, the password in ~/.pgpass, or the firewall; the standby then goes on by itself";
                return Ok(cannot(&text, next));
            }
        };
        let position = look.copy.as_ref().map_or(0, |copy| copy.position);
        let stalled = self.state.stalled.filter(|(at, _)| *at == position);
        let (_, since_ms) = *self
            .state
            .stalled
            .insert(stalled.unwrap_or((position, now_ms())));
        let stalled_ms = now_ms().saturating_sub(since_ms);
        let has_failed_trial = self.state.is_on_trial
            && (self.state.phase == Phase::Idle || stalled_ms >= HOPELESS_MS && look.facts.is_ok());
        // A replay that is held up may have all the log that it needs.
        let is_free = |stop| matches!(stop, None | Some(Cause::Unknown));
        let is_stuck = stalled_ms >= STUCK_MS && look.replay.is_some_and(|it| is_free(it.stop()));
        let remedy = match look.copy.as_ref().filter(|_| standing == Standing::Related) {
            Some(copy) if !has_failed_trial => copy::remedy(copy, &upstream, is_stuck),
            _ => Some(Remedy::NewCopy),
        };
        let log = format!("see {} on {me}", self.server.settings.log.display());
        let Some(remedy) = remedy.filter(|_| may_act) else {
            if let Some(report) = self.stopped_replay(look)? {
                return Ok(report);
            }
            return Ok(match (&look.facts, stalled_ms >= HOPELESS_MS) {
                (Ok(_), true) => cannot("it gets none of the log", &log),
                (Err(refusal), true) => cannot(refusal, &log),
                _ => Report::of(State::CatchingUp)
                    .with_lag(upstream.position.saturating_sub(position)),
            });
        };
        if let Some(obstacle) = self.state.attempts.obstacle(now_ms()) {
            let why = match &obstacle {
                Obstacle::Pause(text) => text,
                Obstacle::GivenUp => {
                    &format!("several new copies in a row could not follow; {log}")
                }
            };
            return Ok(cannot(why, &remedy_for(&obstacle, &service)));
        }
        self.leave(record, &me)?;
        let remedy = if self.state.is_on_trial {
            Remedy::NewCopy
        } else {
            remedy
        };
        let source = repair::Source {
            connection: primary.connection.clone(),
            behind_tunnel: primary.behind_tunnel.clone(),
            slot: synchronous::slot(&me),
            system: record.system,
            log_place: primary.hints.log_place.clone(),
        };
        repair::begin(&self.call, &mut self.state, remedy, source)
    }

    /// Takes this copy out of the record, before its data changes.
    fn leave(&mut self, judged: &Record, me: &str) -> Result<(), String> {
        // A remote node cannot write the record, and is not promoted whatever that says.
        if self.is_on_remote_node()? {
            return Ok(());
        }
        let has_same_primary = |now: &Record| {
            (&now.primary, now.lineage, now.timeline)
                == (&judged.primary, judged.lineage, judged.timeline)
        };
        // Another standby may leave at the same time.
        let left = self.take_steps_anew(in_seconds(1), |it| {
            let now = it.record()?.filter(has_same_primary);
            Ok(wait_all::before_new_copy(
                me,
                &now.ok_or("the primary has changed")?,
            ))
        });
        left.map(drop)
    }

    /// Asks the primary as a standby would, and makes sure that it has this node's slot.
    fn upstream(&self, primary: &Primary, me: &str) -> Result<Upstream, String> {
        let connection = format!("{} {AS_STANDBY}", primary.connection);
        let ask = |command: &str| {
            let answer = self.server.ask(&connection, &[command], in_seconds(5));
            answer.map_err(|mishap| String::from(mishap).replace("psql: error: ", ""))
        };
        let system = ask("IDENTIFY_SYSTEM")?;
        let field = |number| system.split('|').nth(number);
        let timeline = field(1).and_then(|text| text.parse().ok());
        let (timeline, position) = timeline
            .zip(field(2).and_then(copy::position))
            .ok_or_else(|| format!("it answers '{}'", system.trim()))?;
        let history = match timeline {
            1 => String::new(),
            _ => ask(&format!("TIMELINE_HISTORY {timeline}"))?,
        };
        // This fails if the slot exists. If it fails for another reason, the server's log says so.
        let slot = synchronous::slot(me);
        let _ = ask(&format!(
            "CREATE_REPLICATION_SLOT {slot} PHYSICAL RESERVE_WAL"
        ));
        Ok(Upstream {
            timeline,
            history: copy::history(history.split_once('|').unwrap_or_default().1),
            position,
            oldest: primary.hints.oldest.unwrap_or(0),
        })
    }

    fn foreign(&mut self, me: &str) -> Result<Report, String> {
        let (service, data) = (
            self.cluster()?.service(),
            self.server.settings.data.display(),
        );
        Ok(Report::of(State::Disconnected).with_problem(Advice::new(
            format!("{service} has no copy on {me}, because {data} there holds something other than its database"),
            "move that directory away; the node then gets a copy by itself",
        )))
    }

    fn score(&self, me: &str, record: &Record, look: &Look) -> Score {
        let was_primary = record.primary == me;
        let is_barred = self.server.settings.asynchronous.contains(me) && !was_primary;
        let (is_outrun, has_crashed) = (look.is_outrun, self.state.has_crashed);
        let status = self.server.postmaster().map(|it| it.status);
        let replay = match status.as_deref().or(look.resumes.then_some("ready")) {
            _ if !look.is_complete(me, record) || is_barred => return Score::Never,
            Some("ready") => look.replay.map_or(Replay::Unknown, |it| it.progress()),
            Some("standby") if is_outrun || has_crashed || was_primary => Replay::Unknown,
            // It refuses a promotion until it has recovered from its own crash.
            Some(_) if look.control.as_ref().is_some_and(Control::is_of_standby) => {
                Replay::Recovering
            }
            _ => return Score::Never,
        };
        Score::of(Candidate {
            was_primary,
            has_crashed,
            is_outrun,
            replay,
        })
    }

    /// Reports a copy that has no primary to follow.
    fn report_waiting(
        &mut self,
        record: Option<&Record>,
        standing: Option<Standing>,
        look: &Look,
    ) -> Result<(), String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let score = record.map_or(Score::Never, |record| self.score(&me, record, look));
        let may_catch_up = |facts: &Facts| look.is_overtaken && facts.replay_wait == Wait::Other;
        let is_replaying = standing == Some(Standing::Related)
            && look.facts.as_ref().ok().is_none_or(may_catch_up);
        let database = look.copy.as_ref().zip(look.control.as_ref());
        let database =
            database.filter(|(copy, _)| standing != Some(Standing::Foreign) && !copy.is_pristine);
        let last_commit = look
            .facts
            .as_ref()
            .ok()
            .and_then(|f| f.last_commit.as_deref());
        let is_remote = self.is_on_remote_node()?;
        let is_candidate = !is_remote
            && !look.is_unfit
            && (score != Score::Never || is_replaying && record.is_some_and(|r| r.holds(&me)));
        let remembered = self.directory().remembered().filter(|_| record.is_none());
        let own = Hints {
            is_candidate,
            is_remote,
            has_followed: self.state.has_followed,
            received: self.received(look),
            remembered: remembered.map(|last| (last.serial, last.primary == me)),
            reached: look
                .copy
                .as_ref()
                .filter(|_| standing == Some(Standing::Related))
                .map(|it| (it.timeline, it.position)),
            data: database
                .filter(|_| !is_candidate && !is_remote)
                .map(|(copy, control)| {
                    let time = last_commit.unwrap_or(control.checkpoint_time());
                    (copy.timeline, copy.position, time.to_owned())
                }),
            ..Hints::default()
        };
        let reports = self.cluster()?.reports().into_iter();
        let mut present: BTreeMap<String, Hints> = reports
            .map(|(node, report)| {
                let mut hints = Hints::of(&report);
                // It has not noticed yet that the primary is gone, or is that primary.
                hints.is_candidate |= !hints.is_remote
                    && report.state.is_current()
                    && record.is_some_and(|r| r.holds(&node));
                (node, hints)
            })
            .collect();
        present.insert(me.clone(), own.clone());
        let mut report = Report::of(State::Waiting);
        report.problem = advice::without_primary(&service, record, &present);
        self.publish(score, report, own)
    }
}
