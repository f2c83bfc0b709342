//! The driver of the model server, with its shell. It observes, and carries out what the engine decides, one step at a time.

use super::world::{Kind, LateChange, Log, Report, Role, Violation, World};
use crate::{
    Nodes, Position as _, Record, Score, Step, asynchronous,
    hang::{self, Successor, Verdict},
    new_copy::Outcome,
    record,
    score::Candidate,
    wait_all::{self, Rank},
    wait_any::{self, Next, Survey},
};
use std::collections::{BTreeMap, VecDeque};

/// A replica that lacks at most so many writes is near.
const NEAR_WRITES: usize = 8;

/// What an agent has decided, and has not done yet.
#[derive(Debug)]
pub(super) struct Operation {
    /// The record that it has read or stored last.
    observed: Option<Record>,
    pub(super) steps: VecDeque<Step>,
    then: Then,
}

/// What the driver does once the engine's steps have succeeded.
#[derive(Debug)]
enum Then {
    Nothing,
    TakeWrites { term: String },
    Acknowledge { term: String },
    GetNewCopy,
}

impl World {
    /// Takes the next step of the node's operation, or else runs a monitor.
    pub(super) fn run_agent(&mut self, node: usize) {
        match &self.nodes[node].server {
            None => {}
            Some(server) if server.hangs => self.judge_hang(node),
            Some(_) if self.nodes[node].operation.is_some() => self.take_step(node, self.is_calm),
            Some(_) => self.monitor(node),
        }
    }

    /// Carries out the node's operation without any fault.
    pub(super) fn finish_operation(&mut self, node: usize) {
        while self.nodes[node].operation.is_some() {
            self.take_step(node, true);
        }
    }

    fn take_step(&mut self, node: usize, is_reliable: bool) {
        let mut operation = self.nodes[node].operation.take().unwrap();
        match operation.steps.pop_front() {
            None => return self.complete(node, operation.then),
            Some(Step::Store(record)) => {
                let from = operation.observed.take();
                let fails = !is_reliable && self.one_in(self.failing_changes);
                if fails || self.nodes[node].cut_off.is_some() {
                    self.trace(
                        node,
                        format_args!("gets no answer to its change of the record"),
                    );
                    if from == self.record && !self.one_in(3) {
                        self.late_changes.push(LateChange { from, to: record });
                    }
                    return;
                }
                if !self.swap(from.as_ref(), &record) {
                    return;
                }
                operation.observed = Some(record);
            }
            Some(Step::Remember(record)) => self.nodes[node].disk.remembered = Some(record),
            Some(Step::Await(awaited)) => {
                self.trace(node, format_args!("waits for {awaited:?}"));
                let server = self.server_mut(node);
                (server.awaited, server.barrier) = (awaited, None);
            }
        }
        self.nodes[node].operation = Some(operation);
    }

    fn complete(&mut self, node: usize, then: Then) {
        match then {
            Then::Nothing => {}
            Then::TakeWrites { term } => {
                self.take_writes(node, term);
                self.publish(node, Score::PRIMARY, None);
            }
            Then::Acknowledge { term } => self.connect(node, &term, true),
            Then::GetNewCopy => {
                self.trace(node, format_args!("begins to get a new copy"));
                let server = self.server_mut(node);
                (server.is_copying, server.has_followed) = (true, false);
                self.publish(node, Score::Never, None);
            }
        }
    }

    fn plan(&mut self, node: usize, steps: Vec<Step>, then: Then) {
        let is_needed = !steps.is_empty() || !matches!(then, Then::Nothing);
        self.nodes[node].operation = is_needed.then(|| Operation {
            observed: self.record_on(node),
            steps: steps.into(),
            then,
        });
    }

    fn record_on(&self, node: usize) -> Option<Record> {
        let stale = self.nodes[node].cut_off.as_ref();
        stale.unwrap_or(&self.record).clone()
    }

    fn publish(&mut self, node: usize, score: Score, waiting: Option<(Log, bool)>) {
        let is_listed = |it: &Record| it.acknowledgers.contains(&self.nodes[node].name);
        let departed = self
            .record_on(node)
            .filter(|it| is_listed(it) && !self.acknowledges(node));
        self.nodes[node].report = Some(Report {
            score,
            is_primary: self.is_primary(node),
            waiting,
            departed_at: departed.map(|it| it.serial),
        });
    }

    /// Before a promotion, the cluster cancels the monitors, and notifies every copy.
    pub(super) fn notify(&mut self, node: usize) {
        if self.answers(node) && self.nodes[node].cut_off.is_none() {
            self.nodes[node].operation = None;
            self.monitor(node);
        }
    }

    pub(super) fn monitor(&mut self, node: usize) {
        if self.restore_record(node) {
            return;
        }
        match (self.record_on(node), self.server(node).role.clone()) {
            (Some(record), Role::Primary { term }) if record.history == term => {
                self.nodes[node].disk.remembered = Some(record.clone());
                self.publish(node, Score::PRIMARY, None);
                let steps = match self.kind {
                    Kind::WaitAll => self.lead_all(node, &record),
                    Kind::WaitAny => self.lead_any(node, &record),
                    Kind::Asynchronous => self.lead_asynchronously(node, &record),
                };
                self.plan(node, steps, Then::Nothing);
            }
            (None, _) | (_, Role::Primary { .. }) => self.publish(node, Score::Never, None),
            (Some(record), _) => self.follow(node, &record),
        }
    }

    /// Returns whether the copy has a record to restore.
    pub(super) fn restore_record(&mut self, node: usize) -> bool {
        let serving = self
            .all()
            .filter(|it| self.report(*it).is_some_and(|it| it.is_primary));
        let restored = record::restored(&record::Observation {
            me: &self.nodes[node].name,
            stored: self.record_on(node).as_ref(),
            remembered: self.nodes[node].disk.remembered.as_ref(),
            is_primary: self.is_primary(node),
            is_only_copy: false,
            primaries: &Vec::from_iter(serving.map(|it| self.nodes[it].name.clone())),
        });
        let steps = Vec::from_iter(restored.map(Step::Store));
        self.plan(node, steps, Then::Nothing);
        self.nodes[node].operation.is_some()
    }

    fn judge_hang(&mut self, node: usize) {
        self.nodes[node].operation = None;
        if self.nodes[node].cut_off.is_some() {
            return;
        }
        if let Some(report) = self.nodes[node].report.as_mut().filter(|it| !it.is_primary) {
            report.score = report.score.when_silent();
        }
        let offers =
            |other| other != node && self.report(other).is_some_and(|it| it.score > Score::Never);
        let successor = match self.all().any(offers) {
            true => Successor::Current,
            false => Successor::None,
        };
        match hang::verdict(successor, self.kind != Kind::Asynchronous) {
            Verdict::Failed if successor == Successor::None => {
                let node = self.nodes[node].name.clone();
                self.violation = Some(Violation::KilledOnlyCopy { node });
            }
            Verdict::Failed => {
                self.trace(node, format_args!("is killed for its hang"));
                self.stop_server(node);
            }
            // Sooner or later, a person deals with a server that nothing can replace.
            Verdict::LeftAlone if successor == Successor::None && self.one_in(4) => {
                self.server_mut(node).hangs = false;
            }
            Verdict::LeftAlone => {}
        }
    }

    /// The logs of the replicas that receive from this primary.
    fn connected(&self, primary: usize) -> BTreeMap<String, Log> {
        self.logs(self.all().filter(|it| self.receives(*it, primary)))
    }

    /// The logs of those of these nodes that answer this one.
    fn ask(&self, node: usize, others: &Nodes) -> BTreeMap<String, Log> {
        let others = others.iter().map(|name| self.index(name));
        self.logs(others.filter(|other| self.reaches(node, *other)))
    }

    fn logs(&self, nodes: impl Iterator<Item = usize>) -> BTreeMap<String, Log> {
        let nodes = nodes.map(|node| &self.nodes[node]);
        nodes
            .map(|it| (it.name.clone(), it.disk.log.clone()))
            .collect()
    }

    fn is_near(&self, log: &Log, primary: usize) -> bool {
        log.len() + NEAR_WRITES >= self.nodes[primary].disk.log.len()
    }

    /// Whether commits have waited too long for a replica. That can also happen to one that is connected.
    fn is_overdue(&mut self, is_connected: bool) -> bool {
        match is_connected {
            true => !self.is_calm && self.one_in(self.overdue_replicas),
            false => self.one_in(3),
        }
    }

    fn lead_all(&mut self, node: usize, record: &Record) -> Vec<Step> {
        let (own, awaited) = (
            self.nodes[node].disk.log.clone(),
            self.server(node).awaited.clone(),
        );
        let connected = self.connected(node);
        let mut lost = awaited.clone();
        lost.retain(|it| self.is_overdue(connected.contains_key(it)));
        let logs = connected.iter().chain([(&record.primary, &own)]);
        let reached = logs
            .map(|(name, log)| (name.clone(), log.len() as u64))
            .collect();
        let standbys = connected.into_iter().map(|(name, flushed)| {
            let standby = wait_all::Standby {
                is_near: self.is_near(&flushed, node),
                is_synchronous: awaited.contains(&name),
                flushed,
            };
            (name, standby)
        });
        let seen = wait_all::Observation {
            record,
            awaited: Some(&awaited),
            standbys: standbys.collect(),
            lost: &lost,
            waits_alone: self.waits_alone,
            barrier: self.server_mut(node).barrier.replace(own),
            reached,
        };
        let steps = wait_all::next(&seen);
        match steps.is_empty() {
            true => wait_all::advance(&seen, self.now_ms),
            false => steps,
        }
    }

    fn lead_any(&mut self, node: usize, record: &Record) -> Vec<Step> {
        let mut acknowledging = self.connected(node);
        acknowledging.retain(|name, _| self.acknowledges(self.index(name)));
        let mut departed = record.acknowledgers.clone();
        departed.retain(|name| match self.report(self.index(name)) {
            Some(report) => wait_any::has_departed(record, report.departed_at),
            None => self.nodes[self.index(name)].server.is_none(),
        });
        let seen = wait_any::Observation {
            record,
            commits_wait: !self.server(node).awaited.is_empty(),
            is_in_doubt: self.server(node).is_in_doubt,
            is_deserted: acknowledging.is_empty() || self.is_overdue(true),
            departed: &departed,
        };
        match wait_any::next(&seen, self.now_ms) {
            Some(Next::Steps(steps)) => steps,
            Some(Next::IfNear(steps))
                if acknowledging.values().any(|it| self.is_near(it, node)) =>
            {
                steps
            }
            None | Some(Next::IfNear(_)) => Vec::new(),
            Some(Next::Remove(asked)) => {
                wait_any::remove(record, &departed, &self.survey(node, &asked))
            }
            Some(Next::Confirm(asked)) => {
                self.server_mut(node).is_in_doubt = false;
                wait_any::confirm(record, &self.survey(node, &asked), self.now_ms)
            }
        }
    }

    fn survey(&self, node: usize, asked: &Nodes) -> Survey<Log> {
        Survey {
            barrier: self.nodes[node].disk.log.clone(),
            received: self.ask(node, asked),
        }
    }

    fn lead_asynchronously(&self, node: usize, record: &Record) -> Vec<Step> {
        let own = &self.nodes[node].disk.log;
        let standbys = asynchronous::standbys(&record.standbys, &self.connected(node), own);
        match standbys == record.standbys {
            true => Vec::new(),
            false => Step::record(record.with_standbys(standbys)),
        }
    }

    fn follow(&mut self, node: usize, record: &Record) {
        let (me, primary) = (self.nodes[node].name.clone(), self.index(&record.primary));
        let is_served = primary != node && self.report(primary).is_some_and(|it| it.is_primary);
        if self.server(node).is_copying {
            return self.go_on_copying(node, is_served.then_some(primary));
        }
        if !is_served {
            return self.wait_for_primary(node, record);
        }
        if self.acknowledges(node) && !record.acknowledgers.contains(&me) {
            self.server_mut(node).role = Role::Unconnected;
        }
        let own = self.nodes[node].disk.log.clone();
        let is_current = match self.kind {
            Kind::WaitAll => wait_all::is_current(&me, record, own.len() as u64),
            Kind::WaitAny => record.holds(&me),
            Kind::Asynchronous => record.holds(&me) && self.server(node).has_followed,
        };
        let score = is_current.then(|| Score::of(Candidate::default()));
        self.publish(node, score.unwrap_or(Score::Never), None);
        if !self.reaches(node, primary) {
            return;
        }
        if !self.nodes[primary].disk.log.covers(&own) {
            return self.replace(node, record);
        }
        self.nodes[node].disk.remembered = Some(record.clone());
        let term = record.history.clone();
        if self.kind == Kind::WaitAny && !self.acknowledges(node) && self.is_near(&own, primary) {
            let steps = wait_any::before_acknowledging(&me, record);
            self.plan(node, steps, Then::Acknowledge { term });
        } else if !self.receives(node, primary) {
            self.connect(node, &term, false);
        }
    }

    fn connect(&mut self, node: usize, term: &str, acknowledges: bool) {
        let serving = self
            .primary()
            .filter(|it| it.1 == term && self.reaches(node, it.0));
        let Some((of, _)) = serving else {
            return;
        };
        self.trace(
            node,
            format_args!("connects, and acknowledges: {acknowledges}"),
        );
        self.server_mut(node).role = Role::Replica { of, acknowledges };
        if !self.is_calm && self.one_in(3) {
            // The next monitor comes late, so the report is out of date for long.
            self.nodes[node].paused_until_ms = self.now_ms + 80_000;
        }
        // Halfway, nothing would show that a restored copy is short. That is a stated limit, so the model leaves no time for a fault.
        if std::mem::take(&mut self.nodes[node].is_restored) {
            self.nodes[node].disk.log = self.nodes[of].disk.log.clone();
        }
    }

    fn replace(&mut self, node: usize, record: &Record) {
        let me = &self.nodes[node].name;
        let steps = match self.kind {
            _ if self.nodes[node].attempts.obstacle(self.now_ms).is_some() => return,
            Kind::WaitAll => wait_all::before_new_copy(me, record),
            Kind::WaitAny if !wait_any::may_get_new_copy(me, record) => return,
            Kind::WaitAny | Kind::Asynchronous => Vec::new(),
        };
        self.plan(node, steps, Then::GetNewCopy);
    }

    /// A new copy is an earlier state of the primary, which then has to catch up.
    fn go_on_copying(&mut self, node: usize, primary: Option<usize>) {
        let outcome = match primary {
            None => Outcome::Abandoned,
            Some(_) if !self.is_calm && self.one_in(4) => {
                Outcome::Failed("the link has broken".to_owned())
            }
            Some(primary) => {
                let mut log = self.nodes[primary].disk.log.clone();
                log.0
                    .truncate(log.len().saturating_sub(self.below(NEAR_WRITES)));
                self.nodes[node].disk.log = log;
                self.note_change();
                self.nodes[node].paused_until_ms = self.now_ms + 20_000 * self.below(3) as u64;
                Outcome::Rewound
            }
        };
        self.trace(node, format_args!("has ended its new copy: {outcome:?}"));
        self.nodes[node].attempts.note_end(outcome, self.now_ms);
        self.server_mut(node).is_copying = false;
    }

    fn wait_for_primary(&mut self, node: usize, record: &Record) {
        self.server_mut(node).role = Role::Unconnected;
        let waiting = (
            self.nodes[node].disk.log.clone(),
            self.server(node).has_followed,
        );
        self.publish(node, Score::Never, Some(waiting.clone()));
        let candidate = Candidate {
            was_primary: record.primary == self.nodes[node].name,
            ..Candidate::default()
        };
        if self.claim(node, record).is_some() {
            self.publish(node, Score::of(candidate), Some(waiting));
        }
    }

    pub(super) fn promote(&mut self, node: usize) {
        let record = self
            .record
            .clone()
            .filter(|_| self.answers(node) && !self.server(node).is_copying);
        let Some((mut new, log)) = record.and_then(|record| self.claim(node, &record)) else {
            return;
        };
        self.trace(
            node,
            format_args!("is being promoted, with the writes up to {log}"),
        );
        self.nodes[node].disk.log = log;
        self.server_mut(node).awaited.clear();
        let term = self.now_ms.to_string();
        (new.history, new.system) = (term.clone(), new.lineage);
        let steps = match self.kind {
            Kind::WaitAll => wait_all::before_promotion(new),
            Kind::WaitAny => wait_any::before_promotion(new),
            Kind::Asynchronous => asynchronous::before_promotion(new),
        };
        self.plan(node, steps, Then::TakeWrites { term });
    }

    /// If the copy may be promoted, returns its new record, and its log after it has fetched what it needs.
    fn claim(&self, node: usize, record: &Record) -> Option<(Record, Log)> {
        let own = self.nodes[node].disk.log.clone();
        match self.kind {
            Kind::WaitAll => Some((self.claim_all(node, record)?, own)),
            Kind::WaitAny => self.claim_any(node, record),
            Kind::Asynchronous => Some((self.claim_asynchronously(node, record)?, own)),
        }
    }

    fn reports(&self) -> impl Iterator<Item = (&String, &Report)> {
        self.all()
            .filter_map(|node| Some((&self.nodes[node].name, self.report(node)?)))
    }

    fn claim_all(&self, node: usize, record: &Record) -> Option<Record> {
        let (me, own) = (&self.nodes[node].name, &self.nodes[node].disk.log);
        let others = self.reports().filter_map(|(name, report)| {
            let peer = wait_all::Peer {
                received: report.waiting.clone()?.0,
                is_candidate: report.score > Score::Never,
            };
            Some((name.clone(), peer))
        });
        let rank = wait_all::rank(
            me,
            record,
            own,
            self.server(node).has_followed,
            &others.collect(),
        );
        let present = self.reports().map(|(name, _)| name.clone()).collect();
        let is_current =
            wait_all::is_current(me, record, own.len() as u64) && rank != Rank::Doubtful;
        is_current.then(|| wait_all::claim(me, record, &present, self.now_ms))
    }

    fn claim_any(&self, node: usize, record: &Record) -> Option<(Record, Log)> {
        let (me, own) = (&self.nodes[node].name, &self.nodes[node].disk.log);
        let successor = wait_any::Successor {
            me,
            record,
            recorded: self.recorded_log(record),
            own,
        };
        let heard = self.ask(node, &successor.to_ask());
        let extend = |due: &mut Log, other: &Log| {
            if self.writes[other.last()].0 == record.history && other.len() > due.len() {
                due.clone_from(other);
            }
        };
        let log = match successor.need(&heard, extend).ok()?.source {
            Some(source) => Some(&heard[&source]).filter(|it| it.covers(own))?,
            None => own,
        };
        Some((wait_any::claim(me, record, log, self.now_ms), log.clone()))
    }

    pub(super) fn recorded_log(&self, record: &Record) -> &Log {
        &self.writes[record.gtid.parse().unwrap_or(0)].1
    }

    fn claim_asynchronously(&self, node: usize, record: &Record) -> Option<Record> {
        let copies = self.reports().filter_map(|(name, report)| {
            let (log, has_lasted) = report.waiting.clone()?;
            let copy = asynchronous::Copy {
                is_latest: self.writes[log.last()].0 == record.history,
                position: Some(log),
                has_lasted,
            };
            Some((name.clone(), copy))
        });
        let candidates = asynchronous::Candidates {
            record,
            copies: copies.collect(),
        };
        // The model's disks have every write, so the last primary has lost nothing in a crash.
        let from_disks = || match candidates.copies.contains_key(&record.primary) {
            true => Ok(Nodes::from([record.primary.clone()])),
            false => Err(()),
        };
        let me = &self.nodes[node].name;
        candidates.promotable(from_disks).ok()?.get(me)?;
        let live = candidates.copies.iter().filter(|(_, it)| it.has_lasted);
        let live = live.map(|(name, _)| name.clone()).collect();
        let complete = candidates.complete(from_disks).unwrap_or_default();
        Some(candidates.claim(me, &complete, &live, self.now_ms))
    }

    pub(super) fn demote(&mut self, node: usize) {
        self.trace(node, format_args!("is demoted"));
        self.disconnect_from(node);
        let role = std::mem::take(&mut self.server_mut(node).role);
        self.nodes[node].operation = None;
        self.publish(node, Score::Never, None);
        let own = |it: &Record| {
            role == Role::Primary {
                term: it.history.clone(),
            }
        };
        if let Some(record) = self
            .record
            .clone()
            .filter(|it| self.kind == Kind::WaitAny && own(it))
        {
            let steps = wait_any::seal(&record, &self.survey(node, &record.standbys));
            self.plan(node, steps, Then::Nothing);
        }
    }
}
