//! Makes the copy on this node the primary, after it has got every acknowledged commit.

use replication::{
    Position as _, Record,
    wait_any::{self, Obstacle},
};

use super::{
    directory::Content,
    events,
    facts::Facts,
    instance::{Found, Instance},
    options::Options,
    peers::{self, Answer},
    relay::Drained,
    replica::Occasion,
    rules::{
        advice::Hints,
        backlog::Backlog,
        gtid::Position,
        succession::{self, Primary},
    },
    server::{self, Server},
    state::Leading,
};
use crate::{
    call::Failure,
    cluster::Cluster,
    programs::{MOMENT, in_seconds},
    replicated::{Shell as _, wall_ms, worker},
    scratch::now_ms,
};
use std::{
    collections::BTreeMap,
    thread,
    time::{Duration, Instant},
};

/// How long a successor waits for the answer of another copy.
const PATIENCE: Duration = Duration::from_secs(1);
/// How long a successor applies its relay log before it looks whether the last primary is back.
const DRAINING_S: u64 = 5;
/// For this time after a failed promotion, a successor applies its relay log however long that takes.
const GIVING_WAY_ONCE_MS: u64 = 600_000;

/// What a successor still needs.
pub(super) struct Need {
    due: Position,
    /// The copy that has the transactions which the successor lacks.
    source: Option<Answer>,
}

impl Instance {
    pub(super) fn take_over(&mut self) -> Result<(), Failure> {
        self.is_promotion = true;
        let last = self.directory().notes().and_then(|it| it.record());
        if let Err(text) = self.become_primary() {
            if !self.is_primary() {
                // Otherwise this copy might keep the best score, and no other would be tried.
                self.state.failed_promotion = Some((text.clone(), now_ms()));
                let found = self.glance();
                let _ = self.tend(found, Occasion::BeforePromotion);
            }
            return Err(text.into());
        }
        (self.state.has_crashed, self.state.failed_promotion) = (false, None);
        let was_primary = last.is_some_and(|it| self.me() == Ok(it.primary));
        let facts = self.facts();
        let led = facts.and_then(|facts| self.report_promotion(&facts, was_primary));
        led.unwrap_or_else(|text| eprintln!("{text}"));
        Ok(())
    }

    fn become_primary(&mut self) -> Result<(), String> {
        let me = self.me()?;
        let last = self.directory().notes().and_then(|it| it.record());
        let is_related = |record: &Record| {
            record.primary == me || last.iter().any(|it| succession::continues(it, record))
        };
        let record = self.record()?.filter(|it| it.holds(&me) && is_related(it));
        let record = record.ok_or_else(|| explain(&me, &Obstacle::NotCurrent))?;
        self.await_server(&record)?;
        if self.is_primary() {
            return Ok(());
        }
        self.prepare()?;
        // That may have found a setting under which the copy has left out writes.
        self.refuse_divergence()?;
        // A reader's lock could keep the server from applying its relay log.
        self.disconnect_clients()?;
        let until = self.call.after_percent(80);
        match self.drain_or_give_way(&record, until)? {
            Drained::Fully => {}
            // A person has accepted whatever this copy lacks.
            _ if record.chooses(&me) => self.run(&["STOP SLAVE", "RESET SLAVE ALL"])?,
            Drained::Partly => {
                return Err(format!(
                    "the copy on {me} has not applied its relay log in time"
                ));
            }
            Drained::Diverged(why) => return Err(format!("the copy on {me} has diverged: {why}")),
        }
        let (server_id, first_until) = (server::new_id()?, in_seconds(10).min(until));
        loop {
            let record = self.record()?.unwrap_or_default();
            self.complete(&record, until)?;
            match self.claim(&record, server_id) {
                Ok(_) => return self.open_for_writes(server_id),
                // The claim has taken effect, although its answer was lost.
                Err(_)
                    if self
                        .record()?
                        .is_some_and(|it| it.history == server_id.to_string()) => {}
                Err(text) if Instant::now() >= first_until => return Err(text),
                Err(_) => thread::sleep(5 * MOMENT),
            }
        }
    }

    /// Has the relay log applied. If that takes long, and the primary has only crashed, the primary's own copy serves again sooner.
    fn drain_or_give_way(&mut self, record: &Record, until: Instant) -> Result<Drained, String> {
        // If the last primary does not start after all, the two promotions must not take turns.
        let failed = self.state.failed_promotion.as_ref();
        let has_failed = failed.is_some_and(|(_, at_ms)| now_ms() < at_ms + GIVING_WAY_ONCE_MS);
        // A sealed record is that of a planned move.
        let may_give_way = !has_failed && !record.is_sealed && record.primary != self.me()?;
        loop {
            let drained = self.drain(in_seconds(DRAINING_S).min(until))?;
            if drained != Drained::Partly || Instant::now() >= until {
                return Ok(drained);
            }
            let is_primary_ready = |cluster: &mut Cluster| {
                let report = cluster.reports().remove(&record.primary);
                report.is_some_and(|it| Hints::of(&it).is_candidate)
            };
            if may_give_way && self.fresh_cluster().is_ok_and(is_primary_ready) {
                return Err(format!(
                    "it needs long to apply its relay log, and the copy on {} has every commit",
                    record.primary
                ));
            }
        }
    }

    /// Measures how long this replica takes to apply what it receives.
    pub(super) fn note_backlog(&mut self, facts: Option<&Facts>) {
        let run = &mut self.state.run;
        let (last, replay_end) = (run.backlog.take(), run.replay_end.as_ref());
        run.backlog = facts.and_then(|facts| {
            let received = facts.link.as_ref()?.received.as_ref().or(replay_end)?;
            Backlog::after(last, received, &facts.applied, now_ms())
        });
    }

    /// Starts the server of the last primary, or of a chosen copy, with all that it has in its log. Waits until the server answers.
    fn await_server(&mut self, record: &Record) -> Result<(), String> {
        let (me, until) = (self.me()?, self.call.after_percent(80));
        if self.server().is_none() {
            if record.primary != me {
                return Err(server::why_ended(&self.settings));
            }
            worker::cancel(self.state.fetcher.take());
            if record.chooses(&me) && self.directory().content()? == Content::Nothing {
                server::install(&self.settings, until)?;
            }
            while let Some(packaged) = Server::find(&self.settings, None) {
                if let (Err(text), true) =
                    (server::end_packaged(&packaged), Instant::now() >= until)
                {
                    return Err(text);
                }
            }
            self.launch(false)?;
        }
        loop {
            match self.look() {
                Found::Facts(_) => return Ok(()),
                Found::Starting if Instant::now() < until => thread::sleep(2 * MOMENT),
                Found::Starting => return Err("MariaDB has not started in time".to_owned()),
                Found::NoServer => return Err(server::why_ended(&self.settings)),
                Found::Refusal(text) => return Err(format!("MariaDB refuses the agent: {text}")),
                Found::Silence => return Err("MariaDB does not answer".to_owned()),
            }
        }
    }

    /// Finds out what a copy that has received up to `own` would need for its promotion.
    pub(super) fn need(
        &mut self,
        record: &Record,
        own: &Position,
    ) -> Result<Result<Need, Obstacle<Position>>, String> {
        let me = self.me()?;
        let mut answers = BTreeMap::new();
        let need = succession::need(&me, record, own, |nodes| {
            answers = peers::ask_all(&self.peers(nodes)?, PATIENCE, |facts| {
                facts.received().is_some()
            });
            Ok::<_, String>(peers::received(&answers))
        })?;
        Ok(need.map(|it| Need {
            due: it.due,
            source: it.source.and_then(|node| answers.remove(&node)),
        }))
    }

    /// Fetches the acknowledged commits that only other copies have. Fails unless this copy has them all afterwards.
    fn complete(&mut self, record: &Record, until: Instant) -> Result<(), String> {
        let (me, own) = (self.me()?, self.facts()?.position);
        let Need { due, source } = self.need(record, &own)?.map_err(|it| explain(&me, &it))?;
        if let Some(source) = source {
            self.connect(&source, false)?;
            let fetched = self.await_arrival(&due, until);
            self.drain(until).and(fetched)?;
        }
        let facts = self.facts()?;
        match facts.link.is_none() && facts.history.contains(&due) {
            true => Ok(()),
            false => Err(explain(&me, &Obstacle::Missing(due))),
        }
    }

    /// The source sends only what it has applied, so this also waits for the source's own relay log.
    fn await_arrival(&mut self, due: &Position, until: Instant) -> Result<(), String> {
        let (mut place, mut moves_until) = (String::new(), until);
        loop {
            let link = self
                .facts()?
                .link
                .ok_or("somebody has reset the replication")?;
            if link.received.is_some_and(|it| it.covers(due)) {
                return Ok(());
            }
            if link.place != place {
                (place, moves_until) = (link.place, in_seconds(30).min(until));
            }
            if !link.receiving_error.is_empty() || Instant::now() >= moves_until {
                let why = Some(&*link.receiving_error).filter(|it| !it.is_empty());
                let why = why.unwrap_or("nothing more arrives");
                return Err(format!(
                    "cannot fetch the last commits from another copy: {why}"
                ));
            }
            thread::sleep(MOMENT);
        }
    }

    /// Makes this node the primary of the record, and returns the new record.
    pub(super) fn claim(&mut self, old: &Record, server_id: u32) -> Result<Record, String> {
        let (notes, facts) = (self.directory().notes().unwrap_or_default(), self.facts()?);
        let known = [old.system, notes.record().map_or(0, |it| it.system)];
        let new = Primary {
            system: known
                .into_iter()
                .find(|it| *it != 0)
                .unwrap_or_else(|| wall_ms() ^ u64::from(server_id) << 32),
            port: self
                .server()
                .and_then(|it| it.port())
                .ok_or("MariaDB has ended")?,
            server_id,
            position: facts.position,
            history: facts.history,
            has_unlogged_changes: notes.has_filtered || self.directory().has_had_other_server()?,
        };
        let record = succession::claim(&self.me()?, old, &new, wall_ms());
        self.take_steps(wait_any::before_promotion(record.clone()))?;
        self.directory().note(|it| it.has_filtered = false)?;
        self.directory().forget_other_servers().map(|()| record)
    }

    /// Lets clients write.
    pub(super) fn open_for_writes(&mut self, server_id: u32) -> Result<(), String> {
        self.directory().note(|it| it.divergence = None)?;
        self.state.run.leading = Some(Leading::default());
        self.state.save()?;
        self.run(&[
            &format!("SET GLOBAL server_id={server_id}, GLOBAL rpl_semi_sync_master_enabled=0"),
            "SET GLOBAL TRANSACTION READ WRITE",
        ])?;
        // A session keeps the `server_id` and the read-only default with which it began.
        self.disconnect_clients()?;
        self.run(&["SET GLOBAL read_only=0"])
    }

    /// Starts the scheduled events, and tells the cluster of the new primary.
    fn report_promotion(&mut self, facts: &Facts, was_primary: bool) -> Result<(), String> {
        let disabled = self.directory().notes().unwrap_or_default().disabled_events;
        let started = events::take_over(self.session()?, &disabled, was_primary)
            .map_err(String::from)
            .and_then(
                |()| match Options::read(&self.settings)?.is_on("event-scheduler") {
                    true => self.run(&["SET GLOBAL event_scheduler=ON"]),
                    false => Ok(()),
                },
            );
        started.unwrap_or_else(|text| eprintln!("cannot start the scheduled events: {text}"));
        let record = self.record()?.unwrap_or_default();
        self.report(facts, &record, None)
    }
}

fn explain(me: &str, obstacle: &Obstacle<Position>) -> String {
    match obstacle {
        Obstacle::NotCurrent => {
            format!("the copy on {me} is not known to hold every acknowledged commit")
        }
        Obstacle::Unheard(node) => {
            format!("{node} may have acknowledged commits that {me} lacks, and does not answer")
        }
        Obstacle::Missing(due) => {
            format!("the copy on {me} lacks acknowledged commits up to the GTID {due}")
        }
    }
}
