//! Keeps the primary's wait for replicas and the cluster's record in step.

use replication::{
    Nodes, Position as _, Record, Score,
    wait_any::{self, Next, Observation, Survey},
};

use super::{
    account, events,
    facts::{Counters, Facts},
    instance::Instance,
    peers,
    rules::{
        acknowledgers::{LARGEST_BACKLOG, Wait},
        advice::Hints,
        gtid::Position,
    },
    state::Leading,
    transfer,
};
use crate::{
    hang::Activity,
    programs::{Mishap, in_seconds},
    replicated::{Shell as _, silence, wall_ms, worker},
    scratch::now_ms,
};
use connections::Hold;
use protocol::copies::{Advice, Report, State};
use std::{collections::BTreeMap, time::Duration};

/// How long a monitor waits for a replica. The next monitor asks again.
const PATIENCE: Duration = Duration::from_millis(500);
/// A replica reports before it enters the record. This is ample time for its report to arrive.
const ABSENT_MS: u64 = 1_500;
/// One operation takes at most so many steps: it distrusts, removes, requires and confirms.
const MOST_STEPS: usize = 4;

impl Instance {
    /// Sees to a running primary.
    pub(super) fn lead(&mut self, facts: &Facts) -> Result<(), String> {
        let Some(mut record) = self.own_record(facts)? else {
            return self.publish(Score::Never, Report::of(State::Primary), Hints::default());
        };
        if let Some(server_id) = self.disown_reset_log(&record)? {
            self.open_for_writes(server_id)?;
            let (facts, record) = (self.facts()?, self.record()?.unwrap_or_default());
            return self.report(&facts, &record, None);
        }
        if record.mark == 0 {
            match self.mark_log(&record) {
                Ok(marked) => record = marked,
                Err(text) => eprintln!("cannot mark the binary log: {text}"),
            }
        }
        self.learn_filters()
            .unwrap_or_else(|text| eprintln!("cannot ask for the binary log's filters: {text}"));
        // Only the steps below make commits wait, and a commit that does not wait needs no guard.
        let guarded = self.guard(facts.server_id);
        let mut problem = guarded.unwrap_or_else(|text| {
            eprintln!("cannot guard the primary: {text}");
            None
        });
        for _ in 0..MOST_STEPS {
            match self.step(&record, &mut problem) {
                Ok(Some(next)) => record = next,
                Ok(None) => break,
                // A replica may have changed the record since it was read.
                Err(text) => {
                    eprintln!("{text}");
                    record = self.own_record(facts)?.ok_or(text)?;
                }
            }
        }
        self.prepare().unwrap_or_else(|text| eprintln!("{text}"));
        let reports = self.cluster()?.reports();
        let is_wanted = reports.values().any(|it| it.state == State::Copying);
        if is_wanted && !self.state.sender.is_some_and(|it| it.is_alive()) {
            self.state.sender = Some(worker::spawn::<Self>(&self.call, transfer::ACTION)?);
        }
        self.report(facts, &record, problem)
    }

    /// Whether a client's statement waits, and a thread has stood still in the kernel for the `hang_timeout` while nothing was committed.
    pub(super) fn has_hanging_disk(&mut self, facts: &Facts) -> bool {
        let query = "SELECT 1 FROM information_schema.processlist WHERE command IN ('Query', 'Execute', 'Killed') AND time > 0 LIMIT 1";
        let slow = self
            .session()
            .and_then(|it| Ok(it.rows(query, in_seconds(1))?));
        let server = self
            .state
            .process
            .filter(|_| !slow.is_ok_and(|it| it.is_empty()));
        let held = server.map_or_default(|it| Activity::of_held_threads(it.id()));
        let stuck_ms = self
            .leading()
            .stall
            .judge(facts.position.count(), &held, now_ms());
        stuck_ms >= silence::timeout_ms(&self.call)
    }

    /// Returns the record, if it names this run of the server as the primary.
    fn own_record(&mut self, facts: &Facts) -> Result<Option<Record>, String> {
        let me = self.me()?;
        match self.record()? {
            Some(chosen) if chosen.chooses(&me) => self.claim(&chosen, facts.server_id).map(Some),
            record => {
                Ok(record
                    .filter(|it| it.primary == me && it.history == facts.server_id.to_string()))
            }
        }
    }

    /// Takes the next step, and returns the record after it. Returns nothing if no step has changed anything.
    fn step(
        &mut self,
        record: &Record,
        problem: &mut Option<Advice>,
    ) -> Result<Option<Record>, String> {
        let was_loosened = self.restore_settings(record)?;
        if was_loosened.is_some() {
            return Ok(was_loosened);
        }
        let counters = Counters::ask(self.session()?, "Rpl_semi_sync_master_", in_seconds(6))?;
        let has_stranger = self.has_foreign_acknowledger(&counters)?;
        if has_stranger {
            let (service, me) = (self.cluster()?.service(), self.me()?);
            *problem = Some(Advice::new(
                format!(
                    "A replica outside the cluster acknowledges the commits of {service} on {me}, so no other node could take over"
                ),
                "run SET GLOBAL rpl_semi_sync_slave_enabled=OFF on that replica, and restart its replication",
            ));
        }
        let filters = self.leading().filters.clone();
        let filter = filters.iter().flatten().next();
        if let Some(name) = filter {
            let (service, me) = (self.cluster()?.service(), self.me()?);
            *problem = Some(Advice::new(
                format!(
                    "The option {name} keeps writes to {service} on {me} from the replicas, so no other node could take over"
                ),
                format!(
                    "remove the option on every node, so that the replicas get new copies after: systole service cleanup {service} && systole service restart {service}"
                ),
            ));
        }
        let departed = self.departed(record)?;
        let seen = Observation {
            record,
            commits_wait: counters.get("status") == 1,
            // `KILL QUERY` lets a waiting commit succeed without an acknowledgement.
            is_in_doubt: has_stranger
                || filter.is_some()
                || self.leading().unacknowledged != Some(counters.get("no_tx")),
            is_deserted: counters.get("clients") == 0 || self.is_overdue(record, &counters)?,
            departed: &departed,
        };
        let steps = match wait_any::next(&seen, wall_ms()) {
            Some(Next::Steps(steps)) => steps,
            Some(Next::IfNear(steps)) if self.has_near_replica(record, problem)? => steps,
            Some(Next::Remove(asked)) => wait_any::remove(record, &departed, &self.survey(&asked)?),
            Some(Next::Confirm(asked))
                if !has_stranger && filters.as_ref().is_some_and(Vec::is_empty) =>
            {
                // The count is older than the position, so any commit that later passes the replicas changes the count.
                self.leading().unacknowledged = Some(counters.get("no_tx"));
                let is_idle =
                    asked == record.standbys && self.facts()?.position.to_string() == record.gtid;
                match is_idle {
                    true => Vec::new(),
                    false => wait_any::confirm(record, &self.survey(&asked)?, wall_ms()),
                }
            }
            None | Some(Next::IfNear(_) | Next::Confirm(_)) => Vec::new(),
        };
        if steps.is_empty() {
            return Ok(None);
        }
        Ok(self.take_steps(steps)?.or_else(|| Some(record.clone())))
    }

    /// Lets these replicas catch up with the present position for a moment.
    fn survey(&mut self, replicas: &Nodes) -> Result<Survey<Position>, String> {
        Ok(peers::survey(
            &self.peers(replicas)?,
            self.facts()?.position,
            PATIENCE,
        ))
    }

    /// Whether more replicas acknowledge than are logged in with the agent's account.
    fn has_foreign_acknowledger(&mut self, counters: &Counters) -> Result<bool, String> {
        let query = "SELECT user FROM information_schema.processlist WHERE command = 'Binlog Dump'";
        let replicas = self.session()?.rows(query, in_seconds(6))?;
        let own = replicas
            .iter()
            .filter(|it| it.text("user") == account::USER)
            .count();
        Ok(own < replicas.len() && counters.get("clients") > own as u64)
    }

    /// The acknowledgers that say that they have stopped acknowledging, or whose instances no longer run.
    fn departed(&mut self, record: &Record) -> Result<Nodes, String> {
        let reports = self.cluster()?.reports();
        let (mut departed, mut absent) = (Nodes::new(), Nodes::new());
        for node in &record.acknowledgers {
            match reports.get(node).map(Hints::of) {
                None => absent.insert(node.clone()),
                Some(hints) => {
                    wait_any::has_departed(record, hints.departed_at)
                        && departed.insert(node.clone())
                }
            };
        }
        let known = self.leading().absent.take();
        let known = known.filter(|(nodes, serial, _)| (nodes, *serial) == (&absent, record.serial));
        let since_ms = known.map_or(now_ms(), |(_, _, ms)| ms);
        self.leading().absent =
            (!absent.is_empty()).then(|| (absent.clone(), record.serial, since_ms));
        for node in absent
            .into_iter()
            .filter(|_| now_ms() >= since_ms + ABSENT_MS)
        {
            // A node that is cut off only from the cluster has no report, but still acknowledges until it is fenced.
            let answer = self.peer(&node, record.port)?.ask(PATIENCE, |_| true);
            if !answer.is_ok_and(|it| it.facts.link.is_some_and(|link| link.has_receiver)) {
                departed.insert(node);
            }
        }
        Ok(departed)
    }

    /// Whether a commit has waited too long. An acknowledgement that was lost is never repeated, so that can happen with healthy replicas.
    /// A cancelled commit still waits for as long as the guard holds back its answer.
    fn is_overdue(&mut self, record: &Record, counters: &Counters) -> Result<bool, String> {
        let (known, acknowledged) = (self.leading().wait.take(), counters.get("yes_tx"));
        let is_held = || Hold::of(record.port).is_on().unwrap_or(false);
        if counters.get("wait_sessions") == 0 && !is_held() {
            return Ok(false);
        }
        let Some(mut wait) = known.filter(|it| it.acknowledged == acknowledged) else {
            self.leading().wait = Some(Wait::begin(acknowledged, now_ms()));
            return Ok(false);
        };
        let answers = peers::ask_all(&self.peers(&record.acknowledgers)?, PATIENCE, |_| true);
        let places = answers
            .into_iter()
            .filter_map(|(node, it)| Some((node, it.facts.link?.place)));
        let is_overdue = wait.is_overdue(BTreeMap::from_iter(places), now_ms());
        self.leading().wait = Some(wait);
        Ok(is_overdue)
    }

    /// Whether an acknowledger has caught up, or is near and still receives, so that it would not hold up commits for long.
    fn has_near_replica(
        &mut self,
        record: &Record,
        problem: &mut Option<Advice>,
    ) -> Result<bool, String> {
        let (replicas, position) = (self.peers(&record.acknowledgers)?, self.facts()?.position);
        let received = |facts: &Facts| {
            facts
                .link
                .as_ref()
                .filter(|it| it.is_connected)?
                .received
                .clone()
        };
        let first = peers::ask_each(&replicas, PATIENCE, |_| true);
        if let Some((node, Err(error))) = first.first_key_value()
            && first.values().all(Result::is_err)
        {
            let (service, me) = (self.cluster()?.service(), self.me()?);
            let trouble = match (&error.mishap, error.code) {
                (Mishap::Failed(words), Some(_)) => {
                    format!("is refused by its replica on {node} ({words})")
                }
                _ => format!("gets no answer from its replica on {node}"),
            };
            *problem = Some(Advice::new(
                format!(
                    "The primary of {service} on {me} {trouble}, so commits are acknowledged with a single copy, and no other node could take over"
                ),
                replicas[node].remedy(&me, error),
            ));
        }
        Ok(first.iter().any(|(node, answer)| {
            let Some(before) = answer.as_ref().ok().and_then(|it| received(&it.facts)) else {
                return false;
            };
            let has_moved = |facts: &Facts| received(facts).is_some_and(|it| it != before);
            let moves = || {
                replicas[node]
                    .ask(PATIENCE, has_moved)
                    .is_ok_and(|it| has_moved(&it.facts))
            };
            before.covers(&position)
                || before.count() + LARGEST_BACKLOG >= position.count() && moves()
        }))
    }

    pub(super) fn report(
        &mut self,
        facts: &Facts,
        record: &Record,
        mut problem: Option<Advice>,
    ) -> Result<(), String> {
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let noted = self.directory().note(|it| it.record = record.to_string());
        let noted = noted.and_then(|()| self.note_disabled_events());
        noted.unwrap_or_else(|text| eprintln!("{text}"));
        let has_others =
            self.call.meta("clone_max") != Some("1") && self.cluster()?.nodes().len() > 1;
        if facts.is_read_only {
            problem = Some(Advice::new(
                format!(
                    "The primary of {service} on {me} REFUSES WRITES, because somebody has switched read_only on"
                ),
                format!(
                    "if that is not intended, run on {me}: mariadb -e 'SET GLOBAL read_only=OFF'"
                ),
            ));
        }
        if self.directory().is_wiped() {
            problem = Some(Advice::new(
                format!(
                    "The files of the primary of {service} on {me} have been DELETED, and no other copy can take over"
                ),
                "do not stop that server; save what it can still read with mariadb-dump",
            ));
        }
        let mut report = Report::of(State::Primary);
        report.problem = problem.or_else(|| {
            (record.standbys.is_empty() && has_others).then(|| Advice::new(
                format!("The primary of {service} on {me} has no synchronous replica: commits are acknowledged with a single copy, and no other node could take over"),
                format!("bring a replica back, or wait for one that is catching up; see where they run: systole explain {service}"),
            ))
        });
        self.publish(Score::PRIMARY, report, Hints::default())
    }

    /// Notes which events are disabled. The primary's next report tells the other copies.
    pub(super) fn note_disabled_events(&mut self) -> Result<(), String> {
        // The table of events is missing for a moment while a dump is loaded.
        let disabled = events::disabled(self.session()?)?;
        self.directory().note(|it| it.disabled_events = disabled)
    }

    pub(super) fn leading(&mut self) -> &mut Leading {
        self.state.run.leading.get_or_insert_default()
    }
}
