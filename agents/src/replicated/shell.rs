//! Reads and writes the cluster for a driver: the record, the promotion score and the report.

use super::{Driver, READABLE, READERS, RECORD, Remarks, comparison, readers, ways};
use crate::{call::Call, cluster::Cluster, programs::MOMENT};
use protocol::copies::{Advice, Report, State};
use replication::{Record, Score, Step, new_copy::Obstacle, record};
use std::{thread, time::Instant};

/// What every driver can do.
pub(crate) trait Shell: Driver {
    /// The cluster as it was when it was last read.
    fn cluster(&mut self) -> Result<&mut Cluster, String> {
        let cluster = match self.connection().take() {
            Some(cluster) => cluster,
            None => Cluster::connect(self.call())?,
        };
        Ok(self.connection().insert(cluster))
    }

    /// The cluster as it is now.
    fn fresh_cluster(&mut self) -> Result<&mut Cluster, String> {
        if let Some(known) = self.connection() {
            known.refresh()?;
        }
        self.cluster()
    }

    fn me(&mut self) -> Result<String, String> {
        Ok(self.cluster()?.me.clone())
    }

    fn is_on_remote_node(&mut self) -> Result<bool, String> {
        let cluster = self.cluster()?;
        Ok(cluster.is_remote(&cluster.me))
    }

    /// Returns the record, after restoring it if it is missing or has come back with an old configuration.
    fn record(&mut self) -> Result<Option<Record>, String> {
        let name = format!("{}{RECORD}", self.call().id);
        let (remembered, is_primary) = (self.remembered()?, self.is_promoted());
        let cluster = self.cluster()?;
        let stored: Option<Record> = cluster.property(&name).and_then(|text| text.parse().ok());
        let restored = record::restored(&record::Observation {
            me: &cluster.me,
            stored: stored.as_ref(),
            remembered: remembered.as_ref(),
            is_primary,
            is_only_copy: Self::NEEDS_RECORD && cluster.nodes() == [cluster.me.clone()],
            primaries: &cluster.primaries(),
        });
        match restored.filter(|_| !cluster.is_remote(&cluster.me)) {
            Some(own) => self.take_steps(vec![Step::Store(own)]),
            None => Ok(stored),
        }
    }

    /// Carries out the engine's steps in order, up to the first that fails. Returns the record that they have stored, if any.
    fn take_steps(&mut self, steps: Vec<Step>) -> Result<Option<Record>, String> {
        self.take_steps_anew(Instant::now(), |_| Ok(steps.clone()))
    }

    /// The same with the steps that `plan` returns. Another copy may have changed the record meanwhile, so it plans again after a
    /// failure to store the record, until the time is over.
    fn take_steps_anew(
        &mut self,
        until: Instant,
        mut plan: impl FnMut(&mut Self) -> Result<Vec<Step>, String>,
    ) -> Result<Option<Record>, String> {
        let call = self.call().clone();
        'plans: for attempt in 1_u32.. {
            let mut stored = None;
            for step in plan(self)? {
                match step {
                    Step::Store(record) => match Self::store(self.cluster()?, &call, &record) {
                        Ok(()) => stored = Some(record),
                        Err(text) if Instant::now() >= until => return Err(text),
                        Err(_) => {
                            thread::sleep(attempt.min(10) * MOMENT);
                            continue 'plans;
                        }
                    },
                    Step::Remember(record) => self.remember(&record)?,
                    Step::Await(replicas) => self.await_replicas(&replicas)?,
                }
            }
            return Ok(stored);
        }
        Err("the record keeps changing".to_owned())
    }

    /// Tells the cluster the score and the state of the copy.
    fn publish(
        &mut self,
        score: Score,
        mut report: Report,
        mut hints: Self::Hints,
    ) -> Result<(), String> {
        let remarks = self.complete_report(score, &mut report, &mut hints)?;
        ways::complete_report(self, &mut report)?;
        comparison::complete_report(self, &mut report)?;
        let has_readers =
            self.call().parameter(READERS).and_then(cib::value::boolean) == Some(true);
        let readable = readers::score(&report, remarks.is_current)
            .filter(|_| has_readers && remarks.takes_readers);
        let (attribute, cluster) = (format!("{}{READABLE}", self.call().id), self.cluster()?);
        let me = cluster.me.clone();
        let is_barred = cluster.is_remote(&me) && report.state != State::Primary;
        let score = if is_barred { Score::Never } else { score };
        let was_copying = cluster
            .reports()
            .get(&me)
            .is_some_and(|it| it.state == State::Copying);
        let is_new_copy = report.state == State::Copying && !was_copying;
        report.note = note(cluster, remarks);
        report.for_agents = serde_json::to_value(hints).unwrap_or_default();
        cluster.set_score(&me, Some(&score.to_string()))?;
        cluster.set(&attribute, readable)?;
        cluster.report(Some(&report))?;
        if is_new_copy {
            let what = format!("a new copy of the data of {} for {me}", cluster.service());
            super::log(cluster.tell_history(&what));
        }
        Ok(())
    }

    /// Reports a server that the agent cannot work with, and that may serve its clients well. A primary keeps its role, but no replica
    /// is promoted unseen. `effect_on_primary` is `None` for a replica.
    fn publish_trouble(
        &mut self,
        trouble: &str,
        effect_on_primary: Option<&str>,
        cause: &str,
        remedy: &str,
    ) -> Result<(), String> {
        let cluster = self.cluster()?;
        let (service, me) = (cluster.service(), &cluster.me);
        let (state, role, score, effect) = match effect_on_primary {
            Some(effect) => (State::Primary, "primary", own_score(cluster), effect),
            None => (
                State::Disconnected,
                "replica",
                Score::Never,
                "that copy cannot take over",
            ),
        };
        let what = format!("The {role} of {service} on {me} {trouble}, so {effect}: {cause}");
        let report = Report::of(state).with_problem(Advice::new(what, remedy));
        self.publish(score, report, Self::Hints::default())
    }

    /// Has the cluster prefer any other current copy to this standby, whose server does not answer. That makes the cluster decide anew,
    /// which may cancel this operation. The next look that gets an answer sets the score anew.
    fn give_way(&mut self) -> Result<(), String> {
        let cluster = self.fresh_cluster()?;
        let (me, score) = (cluster.me.clone(), own_score(cluster));
        match score.when_silent() {
            lower if lower < score => cluster.set_score(&me, Some(&lower.to_string())),
            _ => Ok(()),
        }
    }
}

impl<D: Driver> Shell for D {}

/// Removes what the cluster knows of a copy that does not run.
pub(crate) fn withdraw(call: &Call) -> Result<(), String> {
    let mut cluster = Cluster::connect(call)?;
    cluster.set_score(&cluster.me.clone(), None)?;
    cluster.set(&format!("{}{READABLE}", call.id), None)?;
    cluster.report(None)
}

fn own_score(cluster: &Cluster) -> Score {
    let points = cluster
        .scores()
        .remove(&*cluster.me)
        .and_then(cib::value::score);
    points
        .filter(|it| *it >= 0)
        .map_or(Score::Never, Score::Points)
}

/// Joins all that is worth knowing about a copy.
fn note(cluster: &Cluster, remarks: Remarks) -> Option<Advice> {
    let (service, me) = (cluster.service(), &cluster.me);
    let on_node = cluster.is_remote(me).then(|| {
        Advice::new(
            format!("The copy of {service} on {me} is no spare, because a copy on a remote node is never promoted"),
            "keep a copy on at least two members",
        )
    });
    let on_old_data = remarks.set_aside.iter().max().map(|newest| {
        let mut what = format!(
            "{me} keeps data that {service} has replaced, in {}",
            newest.display()
        );
        if remarks.set_aside.len() > 1 {
            what += &format!(" and {} more beside it", remarks.set_aside.len() - 1);
        }
        if let Some(why) = &remarks.divergence {
            what += &format!(". That copy could not follow the primary: {why}");
        }
        Advice::new(what, "delete it when you are sure that you do not need it")
    });
    let all = on_node.into_iter().chain(remarks.notes).chain(on_old_data);
    joined(all.map(Some))
}

/// Makes one advice of those that are present, because a report has room for only one.
pub(crate) fn joined(all: impl IntoIterator<Item = Option<Advice>>) -> Option<Advice> {
    all.into_iter().flatten().reduce(|one, other| {
        Advice::new(
            format!("{}. {}", one.what, other.what),
            format!("{}; {}", one.next, other.next),
        )
    })
}

/// What a person does for a node that gets no new copy.
pub(crate) fn remedy_for(obstacle: &Obstacle, service: &str) -> String {
    match obstacle {
        Obstacle::Pause(_) => format!(
            "correct that; it is tried again, at once after: systole service cleanup {service}"
        ),
        Obstacle::GivenUp => format!(
            "correct that, and let the node fetch another copy: systole service cleanup {service}"
        ),
    }
}

/// A lag as a report rounds it, unless it counts as none.
pub(crate) fn told_lag(bytes: u64) -> Option<u64> {
    let report = Report::default().with_lag(bytes);
    report.lag_bytes.filter(|bytes| *bytes > 0)
}

/// The milliseconds since the epoch, to the second.
pub(crate) fn wall_ms() -> u64 {
    client::time::now_s().unsigned_abs() * 1_000
}
