//! Runs the copy on this node as a replica of the record's primary, and has it replaced if it cannot follow.

use replication::{
    Position as _, Record, Score,
    new_copy::Obstacle,
    score::{Candidate, Replay},
    wait_any,
};

use super::{
    directory::{Content, Notes},
    facts::{Counters, Facts},
    instance::{Found, Instance},
    new_copy,
    peers::Answer,
    relay::{Drained, OWN_WRITES, RESET_LOG, SKIPPED_WRITES},
    rules::{
        acknowledgers::{JOINING_BACKLOG, LARGEST_BACKLOG},
        advice::{self, Hints, Recency},
        succession,
    },
    state::Connection,
};
use crate::{
    programs::{self, MOMENT, in_seconds},
    replicated::{Shell as _, comparison, remedy_for},
    scratch::now_ms,
};
use protocol::copies::{Advice, Report, State};
use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

/// A standby with more of its relay log to apply is promoted only if no other standby is there.
const LAGGING_BYTES: u64 = 16 << 20;
/// A replica that applies commits so long after the primary has made them gets no readers.
const STALE_S: u64 = 20;
/// The primary sends a heartbeat every second. After this time without anything, the connection is dead.
const DEAD_MS: u64 = 4_000;
/// How long a replica waits for an answer of the primary. A failover may be waiting for the end of this operation.
const PATIENCE: Duration = Duration::from_millis(700);
/// How long an operation waits for the relay log to be applied, or for a new primary's report.
const BRIEFLY: Duration = Duration::from_millis(200);
/// How long a start waits for the server. A longer recovery goes on in the background.
const START_S: u64 = 5;
/// How long a copy whose promotion has failed leaves the field to the others.
const FAILED_PROMOTION_MS: u64 = 20_000;
/// How long a stop waits for the primary to take this replica out of the record.
const LEAVE_S: u64 = 3;

/// Why the agent looks at the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    Start,
    Monitor,
    Demotion,
    /// The last primary is gone, even if its report is still there.
    BeforePromotion,
    AfterPromotion,
}

/// How the data directory relates to the service's database.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Kinship {
    /// The directory is a copy of the database.
    Related(Notes),
    /// The directory has nothing that must stay, or is a copy that cannot follow.
    Replaceable,
    Foreign,
}

impl Instance {
    /// Sees to an instance that is not a primary.
    pub(super) fn follow(&mut self, mut found: Found, occasion: Occasion) -> Result<(), String> {
        let (me, mut record) = (self.me()?, self.record()?);
        let mut has_primary =
            self.is_served(record.as_ref())? && occasion != Occasion::BeforePromotion;
        let until = Instant::now() + BRIEFLY;
        while !has_primary && occasion == Occasion::AfterPromotion && Instant::now() < until {
            thread::sleep(MOMENT);
            self.cluster()?.refresh()?;
            record = self.record()?;
            has_primary = self.is_served(record.as_ref())?;
        }
        if let Some(report) = new_copy::progress(
            &self.call,
            &mut self.state,
            record.as_ref().filter(|_| has_primary),
        ) {
            return self.publish(Score::Never, report, Hints::default());
        }
        self.heed_comparison()?;
        // A probe and a monitor in maintenance only report.
        let is_probe = occasion == Occasion::Monitor && !self.call.is_recurring();
        let may_act = self.call.is_managed() && !is_probe;
        // Clients are waiting for the other operations.
        let may_launch = may_act && matches!(occasion, Occasion::Start | Occasion::Monitor);
        if let (Found::NoServer, true, Some(record)) = (&found, may_launch, &record) {
            found = self.launch_replica(record, has_primary, occasion)?;
        }
        let mut facts = None;
        match found {
            Found::Facts(first) if may_act => {
                self.prepare()?;
                self.run(&["SET GLOBAL TRANSACTION READ ONLY"])?;
                if !first.is_read_only {
                    self.run(&["SET GLOBAL read_only=1"])?;
                }
                facts = Some(self.facts()?);
            }
            Found::Facts(first) => facts = Some(*first),
            _ => {}
        }
        self.note_backlog(facts.as_ref());
        self.copy_disabled_events(record.as_ref())?;
        let (Some(record), true) = (&record, has_primary) else {
            return self.wait_for_primary(record.as_ref(), facts.is_some(), may_act);
        };
        let report = match (self.kinship(record)?, &facts) {
            (Kinship::Foreign, _) => self.foreign()?,
            (Kinship::Replaceable, _) => self.replace(record, may_launch)?,
            (Kinship::Related(_), None) => Report::of(State::CatchingUp),
            (Kinship::Related(_), Some(facts)) => self.replicate(record, facts, may_act)?,
        };
        let record = self.record()?.unwrap_or_default();
        let is_usable = facts.is_some() && matches!(self.kinship(&record)?, Kinship::Related(_));
        let score = match record.standbys.contains(&me) && is_usable {
            true => self.standby_score(report.lag_bytes.unwrap_or(0)),
            false => Score::Never,
        };
        let hints = self.departure(&record)?;
        self.publish(score, report, hints)
    }

    /// The report of the record's primary, if that is another node and has been promoted.
    fn report_of_primary(&mut self, record: Option<&Record>) -> Result<Option<Report>, String> {
        let cluster = self.cluster()?;
        let record = record.filter(|it| it.primary != cluster.me && it.system != 0);
        Ok(record.and_then(|it| cluster.reports().remove(&it.primary)))
    }

    fn is_served(&mut self, record: Option<&Record>) -> Result<bool, String> {
        let report = self.report_of_primary(record)?;
        Ok(report.is_some_and(|it| it.state == State::Primary))
    }

    /// Notes which events the last primary has disabled. That copy still says so after its demotion.
    fn copy_disabled_events(&mut self, record: Option<&Record>) -> Result<(), String> {
        match (self.report_of_primary(record)?, self.directory().notes()) {
            (Some(report), Some(_)) => self
                .directory()
                .note(|it| it.disabled_events = Hints::of(&report).disabled_events),
            _ => Ok(()),
        }
    }

    fn kinship(&mut self, record: &Record) -> Result<Kinship, String> {
        let (me, notes) = (self.me()?, self.directory().notes());
        let last = notes.as_ref().and_then(Notes::record);
        Ok(match notes.zip(last) {
            Some((notes, last)) if last.system == record.system => {
                match notes.divergence.is_none() && succession::continues(&last, record) {
                    true => Kinship::Related(notes),
                    false => Kinship::Replaceable,
                }
            }
            _ if self.settings.adopts.contains(&me) => Kinship::Replaceable,
            _ if self.directory().content()? == Content::Data => Kinship::Foreign,
            _ => Kinship::Replaceable,
        })
    }

    /// Starts the server of a copy that is a replica. The last primary starts only when it is promoted again, or when another primary
    /// serves, because it is not known before whether its unfinished commits count.
    fn launch_replica(
        &mut self,
        record: &Record,
        has_primary: bool,
        occasion: Occasion,
    ) -> Result<Found, String> {
        let me = self.me()?;
        let Kinship::Related(notes) = self.kinship(record)? else {
            return Ok(Found::NoServer);
        };
        let last = notes.record().unwrap_or_default();
        if self.has_ended() || !has_primary && (record.primary == me || last.primary == me) {
            return Ok(Found::NoServer);
        }
        if self.directory().has_had_other_server()? {
            self.diverge("a server that the cluster has not started has run on this copy")?;
            return Ok(Found::NoServer);
        }
        self.launch(succession::truncates(&me, &last, record) && !self.state.cannot_truncate)?;
        let mut found = Found::Starting;
        programs::wait(
            in_seconds(if occasion == Occasion::Start {
                START_S
            } else {
                0
            }),
            || {
                found = self.glance();
                !matches!(found, Found::Starting)
            },
        );
        Ok(found)
    }

    /// Keeps the server connected to the primary.
    fn replicate(
        &mut self,
        record: &Record,
        facts: &Facts,
        may_act: bool,
    ) -> Result<Report, String> {
        let link = facts.link.as_ref();
        if link
            .and_then(|it| it.received.as_ref())
            .is_some_and(|it| !it.covers(&facts.position))
        {
            return self.diverge(OWN_WRITES);
        }
        if link.is_some_and(|it| it.is_filtered) {
            return self.diverge(SKIPPED_WRITES);
        }
        if link.is_some() && facts.position.is_empty() && !facts.applied.is_empty() {
            return self.diverge(RESET_LOG);
        }
        if self.is_connected(record, facts)? && !(may_act && self.has_new_way(record, facts)?) {
            if may_act {
                if let Some(why) = self.compare_cheaply(record)? {
                    return self.diverge(&why);
                }
                self.tend_connection(record, facts)?;
            }
            let state = match (
                record.standbys.contains(&self.me()?),
                self.is_on_remote_node()?,
            ) {
                (true, _) => State::Synchronous,
                (false, true) => State::Asynchronous,
                (false, false) => State::CatchingUp,
            };
            if state != State::CatchingUp {
                self.state.has_crashed = false;
                self.state.attempts.note_following_at(now_ms());
            }
            let mut report = Report::of(state).with_lag(link.map_or(0, |it| it.unapplied_bytes));
            if state != State::CatchingUp && link.is_some_and(|it| it.delay_s >= STALE_S) {
                report.problem = Some(self.staleness()?);
            }
            return Ok(report);
        }
        if !may_act {
            return self.disconnected(
                record,
                "its replication has stopped, and the cluster does not manage the service now",
                None,
            );
        }
        let is_with_this_primary = self
            .state
            .run
            .connection
            .as_ref()
            .is_some_and(|it| it.primary == record.history);
        let failed = link.filter(|_| is_with_this_primary);
        if let Some(link) = failed.filter(|it| it.is_refused_as_diverged) {
            return self.diverge(&link.receiving_error);
        }
        match self.drain(Instant::now() + BRIEFLY)? {
            Drained::Fully => {}
            Drained::Partly => return Ok(Report::of(State::CatchingUp)),
            Drained::Diverged(why) => return self.diverge(&why),
        }
        let report = self.reconnect(record)?;
        // The agent's own connection can succeed where that of the server fails.
        match failed.filter(|it| !it.receiving_error.is_empty() && report.problem.is_none()) {
            Some(link) => self.disconnected(record, &link.receiving_error, None),
            None => Ok(report),
        }
    }

    /// Checks what is cheap to check. Returns why the copy has diverged, once that is certain.
    fn compare_cheaply(&mut self, record: &Record) -> Result<Option<String>, String> {
        match self.compare_prepared(record, PATIENCE)? {
            None => self.compare_tables(record, PATIENCE),
            why => Ok(why),
        }
    }

    fn agrees(&self, record: &Record) -> bool {
        self.agrees_on_prepared(record) && self.agrees_on_tables(record)
    }

    /// Notes a difference that the comparison has found, unless it was found in data that a new copy has just replaced.
    fn heed_comparison(&mut self) -> Result<(), String> {
        if let Some(difference) = comparison::difference::<Self>(&self.call)
            && let Some(notes) = self.directory().notes()
            && notes.divergence.is_none()
            && notes.copied_at.is_none()
        {
            self.diverge(&format!(
                "it differs from the primary in {}",
                difference.what
            ))?;
        }
        Ok(())
    }

    /// Fails for a copy that has diverged, unless a person has chosen it. The cluster may have decided before that copy's score fell.
    pub(super) fn refuse_divergence(&mut self) -> Result<(), String> {
        let (me, notes) = (self.me()?, self.directory().notes());
        match notes.and_then(|it| it.divergence) {
            Some(why) if self.record()?.is_some_and(|it| it.primary != me) => {
                Err(format!("the copy on {me} has diverged: {why}"))
            }
            _ => Ok(()),
        }
    }

    fn staleness(&mut self) -> Result<Advice, String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        Ok(Advice::new(
            format!(
                "The replica of {service} on {me} is more than {STALE_S} s behind in applying the commits that it has received, so its readers see old data"
            ),
            "look for a lock or a long statement there: mariadb -e 'SHOW PROCESSLIST'",
        ))
    }

    /// Whether the server receives and applies the writes of this primary. The server itself never gives up on a silent connection.
    fn is_connected(&mut self, record: &Record, facts: &Facts) -> Result<bool, String> {
        let me = self.me()?;
        let heartbeats =
            Counters::ask(self.session()?, "Slave_received_", in_seconds(6))?.get("heartbeats");
        let (Some(connection), Some(link)) = (&mut self.state.run.connection, &facts.link) else {
            return Ok(false);
        };
        let heard = format!("{} {heartbeats}", link.place);
        if heard != connection.heard {
            (connection.heard, connection.heard_ms) = (heard, now_ms());
        }
        let is_allowed = !connection.acknowledges || record.acknowledgers.contains(&me);
        let is_alive = link.has_receiver
            && link.receiving_error.is_empty()
            && now_ms() < connection.heard_ms + DEAD_MS;
        Ok(connection.primary == record.history && is_allowed && is_alive && link.is_applying)
    }

    /// Whether the server is connected by another way than the present one, and the primary answers by the present one. The replica then
    /// connects anew like any other, after it has applied its relay log.
    fn has_new_way(&mut self, record: &Record, facts: &Facts) -> Result<bool, String> {
        let primary = self.peer(&record.primary, record.port)?;
        let is_other = facts.link.iter().any(|it| !primary.is_at(&it.source));
        Ok(is_other && self.ask_primary(record)?.is_ok())
    }

    /// Lets a replica that has caught up acknowledge, and lets one that has fallen far behind catch up without that burden.
    fn tend_connection(&mut self, record: &Record, facts: &Facts) -> Result<(), String> {
        let (me, connection) = (
            self.me()?,
            self.state.run.connection.clone().unwrap_or_default(),
        );
        self.directory().note(|it| it.record = record.to_string())?;
        if !connection.is_renamed && facts.link.as_ref().is_some_and(|it| it.is_connected) {
            // If the connection is reset, the server connects again at once, and must do so with a new id.
            self.rename()?;
            self.state
                .run
                .connection
                .iter_mut()
                .for_each(|it| it.is_renamed = true);
        }
        if record.standbys.contains(&me) && connection.acknowledges || self.is_on_remote_node()? {
            return Ok(());
        }
        let Ok(primary) = self.ask_primary(record)? else {
            return Ok(());
        };
        let received = self.facts()?.received().map_or(0, |it| it.count());
        let limit = if connection.acknowledges {
            LARGEST_BACKLOG
        } else {
            JOINING_BACKLOG
        };
        let is_sound = connection.acknowledges || self.agrees(record);
        let acknowledges = is_sound && received + limit >= primary.facts.position.count();
        if acknowledges != connection.acknowledges {
            self.state.run.connection = None;
            self.run(&["STOP SLAVE IO_THREAD"])?;
            self.directory().sync_relay_log()?;
            self.announce_connection(record, acknowledges)?;
            self.start_receiving(acknowledges)?;
        }
        Ok(())
    }

    /// Connects a drained server to the primary.
    fn reconnect(&mut self, record: &Record) -> Result<Report, String> {
        let primary = match self.ask_primary(record)? {
            Ok(primary) => primary,
            Err(Advice { what, next }) => {
                let next = format!("{next}; the replica then goes on by itself");
                return self.disconnected(record, &what, Some(next));
            }
        };
        let Facts {
            position: own,
            history,
            ..
        } = self.facts()?;
        let (me, last) = (
            self.me()?,
            self.directory().notes().and_then(|it| it.record()),
        );
        if last.is_some_and(|it| it.primary == me && succession::has_lost_mark(&it, &history)) {
            return self.diverge(RESET_LOG);
        }
        if succession::has_lost_mark(record, &primary.facts.history) {
            return self.diverge("somebody has reset the primary's binary log");
        }
        if !primary.facts.history.contains(&own) {
            return self.diverge(&format!(
                "the primary's log does not continue from the GTID {own}"
            ));
        }
        if let Some(why) = self.compare_cheaply(record)? {
            return self.diverge(&why);
        }
        self.directory().note(|it| it.record = record.to_string())?;
        let is_near = own.count() + JOINING_BACKLOG >= primary.facts.position.count();
        let acknowledges = is_near && self.agrees(record) && !self.is_on_remote_node()?;
        self.announce_connection(record, acknowledges)?;
        self.connect(&primary, acknowledges)?;
        Ok(Report::of(State::CatchingUp))
    }

    fn ask_primary(&mut self, record: &Record) -> Result<Result<Answer, Advice>, String> {
        let (me, primary) = (self.me()?, self.peer(&record.primary, record.port)?);
        Ok(match primary.ask(PATIENCE, |_| true) {
            Ok(answer) if answer.facts.server_id.to_string() == record.history => Ok(answer),
            Ok(_) => Err(Advice::new(
                "the server there is not the primary",
                format!(
                    "see which server has port {} on {}",
                    record.port, record.primary
                ),
            )),
            Err(error) => {
                let remedy = primary.remedy(&me, &error);
                Err(Advice::new(String::from(error), remedy))
            }
        })
    }

    /// Notes the connection that is about to be made. A replica that will acknowledge enters the record first.
    fn announce_connection(&mut self, judged: &Record, acknowledges: bool) -> Result<(), String> {
        let (me, until) = (self.me()?, in_seconds(1));
        if !self.cluster()?.reports().contains_key(&me) {
            self.publish(
                Score::Never,
                Report::of(State::CatchingUp),
                Hints::default(),
            )?;
        }
        if acknowledges {
            self.take_steps_anew(until, |it| {
                let now = it.record()?.filter(|it| it.history == judged.history);
                Ok(wait_any::before_acknowledging(
                    &me,
                    &now.ok_or("the primary has changed")?,
                ))
            })?;
        }
        self.state.run.connection = Some(Connection {
            primary: judged.history.clone(),
            acknowledges,
            heard_ms: now_ms(),
            ..Connection::default()
        });
        self.state.save()
    }

    /// The hints of a copy that is one of the record's acknowledgers, and does not acknowledge.
    fn departure(&mut self, record: &Record) -> Result<Hints, String> {
        if !record.acknowledgers.contains(&self.me()?) {
            return Ok(Hints::default());
        }
        let is_silent = match &self.state.run.connection {
            Some(connection) => !connection.acknowledges,
            None if self.server().is_none() || self.state.run.is_starting => true,
            None => self
                .facts()
                .is_ok_and(|it| it.link.is_none_or(|link| !link.has_receiver)),
        };
        Ok(Hints {
            departed_at: is_silent.then_some(record.serial),
            ..Hints::default()
        })
    }

    /// Before a stop, lets the primary take this replica out of the record. Until then, no other replica can be promoted without asking it.
    pub(super) fn take_leave(&mut self) -> Result<(), String> {
        let (me, until) = (self.me()?, in_seconds(LEAVE_S));
        if self.state.run.connection.is_some() {
            self.run(&["STOP SLAVE IO_THREAD"])?;
            self.state.run.connection = None;
        }
        loop {
            let record = self.record()?.unwrap_or_default();
            let is_needed =
                record.acknowledgers.contains(&me) && record.standbys.iter().any(|it| *it != me);
            if !is_needed || record.is_sealed || Instant::now() >= until {
                return Ok(());
            }
            let hints = self.departure(&record)?;
            self.publish(Score::Never, Report::of(State::Disconnected), hints)?;
            thread::sleep(10 * MOMENT);
            self.cluster()?.refresh()?;
        }
    }

    /// Notes for good that the copy cannot follow. The next monitor begins to replace it.
    fn diverge(&mut self, why: &str) -> Result<Report, String> {
        eprintln!("this copy cannot follow the primary, and will be replaced: {why}");
        self.directory()
            .note(|it| it.divergence = Some(why.to_owned()))?;
        Ok(Report::of(State::Disconnected))
    }

    /// Begins to fetch a new copy, once the record no longer counts on the present one.
    fn replace(&mut self, record: &Record, may_begin: bool) -> Result<Report, String> {
        if let Some(obstacle) = self.state.attempts.obstacle(now_ms()) {
            let divergence = self.directory().notes().and_then(|it| it.divergence);
            let why = match &obstacle {
                Obstacle::Pause(text) => format!("it gets no new copy: {text}"),
                Obstacle::GivenUp => format!(
                    "several new copies in a row could not follow: {}",
                    divergence.unwrap_or_default()
                ),
            };
            let next = remedy_for(&obstacle, &self.cluster()?.service());
            return self.disconnected(record, &why, Some(next));
        }
        if !may_begin {
            return Ok(Report::of(State::Disconnected));
        }
        if let Some(server) = self.server() {
            // The server's commits are on its disk, and a clean shutdown could take long.
            self.forget_server();
            self.state.save()?;
            if !server.shut_down(in_seconds(START_S)) {
                server.kill(in_seconds(START_S))?;
            }
        }
        if !wait_any::may_get_new_copy(&self.me()?, record) {
            return Ok(Report::of(State::Disconnected));
        }
        if let Some(it) = comparison::difference::<Self>(&self.call).filter(|it| it.is_incurable) {
            let why = format!(
                "several new copies in a row have differed from the primary, the last in {}",
                it.what
            );
            let next = remedy_for(&Obstacle::GivenUp, &self.cluster()?.service());
            return self.disconnected(record, &why, Some(next));
        }
        match self.ask_primary(record)? {
            Ok(primary) => {
                let sender = self.sender(record, primary)?;
                new_copy::begin(&self.call, &mut self.state, sender, record)
            }
            Err(Advice { what, next }) => {
                let next = format!("{next}; the node then gets a copy by itself");
                self.disconnected(record, &what, Some(next))
            }
        }
    }

    fn disconnected(
        &mut self,
        record: &Record,
        why: &str,
        next: Option<String>,
    ) -> Result<Report, String> {
        let cluster = self.cluster()?;
        let mut problem = cluster.cut_off_from(&record.primary);
        problem.what = format!("{}: {why}", problem.what);
        problem.next = next.unwrap_or(problem.next);
        Ok(Report::of(State::Disconnected).with_problem(problem))
    }

    fn foreign(&mut self) -> Result<Report, String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let datadir = self.settings.datadir.display();
        Ok(Report::of(State::Disconnected).with_problem(Advice::new(
            format!("{service} has no copy on {me}, because {datadir} there holds something other than its database"),
            "stop any server that runs on that directory, and move the directory away; the node then gets a copy by itself",
        )))
    }

    fn standby_score(&self, unapplied_bytes: u64) -> Score {
        if self.recent_failure().is_some() || self.directory().is_full() {
            return Score::Never;
        }
        // A score that followed a draining relay log more closely would make the cluster decide anew all through a failover.
        let replay = match unapplied_bytes >= LAGGING_BYTES {
            _ if self.state.run.backlog.as_ref().is_some_and(|it| it.is_slow) => {
                Replay::HeldUp(LAGGING_BYTES)
            }
            true => Replay::Moving(LAGGING_BYTES),
            false => Replay::Done,
        };
        Score::of(Candidate {
            replay,
            ..Candidate::default()
        })
    }

    /// Why the last promotion of this copy has failed, if that was a moment ago.
    fn recent_failure(&self) -> Option<&str> {
        let (text, at_ms) = self.state.failed_promotion.as_ref()?;
        (now_ms() < at_ms + FAILED_PROMOTION_MS).then_some(text)
    }

    /// Makes a copy without a primary ready for a promotion, and reports whether it can be promoted.
    fn wait_for_primary(
        &mut self,
        record: Option<&Record>,
        answers: bool,
        may_act: bool,
    ) -> Result<(), String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let drained = match answers && may_act {
            true => self.drain(Instant::now() + BRIEFLY)?,
            false => Drained::Partly,
        };
        let facts = answers.then(|| self.facts()).transpose()?;
        let received = facts.as_ref().and_then(Facts::received);
        let unapplied = facts
            .iter()
            .flat_map(|it| &it.link)
            .map(|it| it.unapplied_bytes)
            .sum();
        let notes = self.directory().notes();
        let is_related = |record: &Record| {
            let sound = notes
                .iter()
                .filter(|it| it.divergence.is_none() && !matches!(drained, Drained::Diverged(_)));
            sound
                .filter_map(Notes::record)
                .any(|last| succession::continues(&last, record))
        };
        let record_of_copy = record.filter(|it| it.chooses(&me) || it.holds(&me) && is_related(it));
        let score = match (record_of_copy, received) {
            _ if self.recent_failure().is_some() => Score::Never,
            (Some(record), _) if record.primary == me => Score::of(Candidate {
                was_primary: true,
                has_crashed: self.state.has_crashed,
                // A server with a full disk would not serve, so even a slow replica comes first.
                is_outrun: self.directory().is_full(),
                ..Candidate::default()
            }),
            (Some(record), Some(received)) if self.need(record, received)?.is_ok() => {
                self.standby_score(unapplied)
            }
            _ => Score::Never,
        };
        let is_getting_ready =
            record_of_copy.is_some() && self.server().is_some() && received.is_none();
        let is_remote = self.is_on_remote_node()?;
        let is_candidate = !is_remote && (score != Score::Never || is_getting_ready);
        let last = notes.as_ref().and_then(Notes::record);
        let has_data = last.is_some() || self.directory().content()? == Content::Data;
        let own = Hints {
            is_candidate,
            data: (has_data && !is_candidate && !is_remote).then(|| Recency {
                primary: last.as_ref().map_or((0, 0), |it| (it.lineage, it.timeline)),
                was_primary: last.as_ref().is_some_and(|it| it.primary == me),
                transactions: received.map_or(0, |it| it.count()),
            }),
            ..Hints::default()
        };
        let mut present = BTreeMap::new();
        for (node, report) in self.cluster()?.reports() {
            let mut hints = Hints::of(&report);
            // That instance has not noticed yet that the primary is gone, or is that primary.
            hints.is_candidate |=
                report.state.is_current() && record.is_some_and(|it| it.holds(&node));
            present.insert(node, hints);
        }
        present.insert(me.clone(), own.clone());
        let mut report = Report::of(State::Waiting);
        report.problem = match self.recent_failure() {
            Some(text) => Some(Advice::new(
                format!("The copy of {service} on {me} could not be promoted: {text}"),
                format!(
                    "correct that; it is tried again, at once after: systole service cleanup {service}"
                ),
            )),
            None => advice::without_primary(&service, record, &present),
        };
        if let (Some(problem), Drained::Diverged(why)) = (&mut report.problem, &drained) {
            problem.what = format!("{}. The copy on {me} cannot be used: {why}", problem.what);
        }
        self.publish(score, report, own)
    }
}
