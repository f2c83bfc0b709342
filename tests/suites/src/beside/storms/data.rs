//! A storm with data: a real database on our cluster alone, and a client that writes through its floating address.
//!
//! It passes if all nodes replicate again without a person, and the primary then has every write that was acknowledged. So must
//! PostgreSQL's archive. The status must name a problem during every long outage.

use super::{
    calm::{self, Calm},
    cluster::{Cluster, time_of_day},
    plan::{Plan, Server},
    play::play_until,
    surroundings::Surroundings,
};
use crate::beside::{
    data::{
        Database, on_guest,
        redis::{Instance, Manner, Redis},
        writer::{Pace, Writer},
        writes::{self, Acknowledged},
    },
    now_ms,
    side::wait,
};
use std::{fmt, fs, path::Path, thread::sleep, time::Duration};

/// Time after the last fault in which all nodes must replicate. It is enough for two boots, a `failure-timeout` and a new copy.
const RECOVERY_MS: u64 = 180_000;
/// Time in which a new service must replicate.
const START_LIMIT: Duration = Duration::from_secs(120);
/// Interval between two questions about the replication.
const POLL: Duration = Duration::from_secs(1);
/// The client is being served if its last acknowledged write is no older than this.
const RECENT_MS: u64 = 2_000;
const PACE: Pace = Pace {
    after_write: Duration::from_millis(50),
    after_error: Duration::from_millis(250),
};

/// How a database came through a storm.
#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) acknowledged: usize,
    /// The acknowledged writes that the primary lacks, or why it could not be asked.
    pub(super) lost: Result<Vec<Acknowledged>, String>,
    /// The same for the backup with the archive.
    pub(super) unarchived: Result<Vec<Acknowledged>, String>,
    pub(super) untrue_calm: Option<Calm>,
    /// Why the cluster has not recovered, if it has not.
    pub(super) needs_a_person: Option<String>,
    pub(super) has_panicked: bool,
    /// For how long no write was acknowledged.
    pub(super) outage_ms: u64,
}

/// Adds the database, plays the storm, and saves the client's writes in `logs`. With `prove`, one write is deleted before the check.
pub(super) fn play(
    cluster: &Cluster,
    plan: &Plan,
    prove: bool,
    logs: &Path,
) -> Result<Verdict, String> {
    let data = plan.data.ok_or("the storm has no database")?;
    cluster.configure(plan)?;
    let (postgresql, redis) = match data.server {
        Server::Postgresql => (Some(Surroundings::add(cluster, data)?), None),
        Server::Redis => {
            Redis::add(&cluster.side, Instance::ONLY)?;
            (
                None,
                Some(Redis::of(&cluster.side, Instance::ONLY, Manner::Careful)),
            )
        }
    };
    let database: &dyn Database = match (&postgresql, &redis) {
        (Some(surroundings), _) => &surroundings.database,
        (None, redis) => redis.as_ref().ok_or("the storm has no database")?,
    };
    let (lab, writer) = (cluster.side.dir(), Writer::default());
    wait_for_replication(lab, database)?;
    on_guest(lab, || database.create()).map_err(|e| format!("create the table: {e}"))?;
    if let Some(surroundings) = &postgresql {
        surroundings.back_up()?;
        if data.is_restored {
            surroundings.restore()?;
            wait_for_replication(lab, database)?;
        }
    }
    let ((began_ms, needs_a_person), calms) = writer.during(lab, database, PACE, || {
        cluster.arm(plan)?;
        if !wait(START_LIMIT, || writer.has_written_since(0)) {
            return Err(format!("the client cannot write: {}", writer.last_error()));
        }
        postgresql.iter().try_for_each(Surroundings::start_reader)?;
        let (played, calms) = calm::watch(cluster, plan, &writer, || {
            play_until(cluster, plan, RECOVERY_MS, |moment| {
                let trouble = trouble(cluster, plan, database, &writer);
                (moment.is_over || trouble.is_none()).then_some((moment.began_ms, trouble))
            })
        });
        Ok((played?, calms))
    })?;
    let writes = writer.acknowledged();
    let outage_ms = writes::outage_ms(&writes, began_ms..now_ms());
    let present = on_guest(lab, || {
        if let Some(write) = writes.get(writes.len() / 2).filter(|_| prove) {
            database.delete(write.number)?;
        }
        database.numbers()
    });
    let lost = present
        .map(|present| writes::lost(&writes, &present))
        .map_err(|e| e.to_string());
    save(&writes, lost.as_deref().unwrap_or_default(), logs)?;
    let unarchived = postgresql.as_ref().map_or(Ok(Vec::new()), |it| {
        it.archived_numbers()
            .map(|present| writes::lost(&writes, &present))
    });
    Ok(Verdict {
        acknowledged: writes.len(),
        lost,
        unarchived,
        untrue_calm: calms.into_iter().find(|calm| calm.is_untrue(&writes)),
        needs_a_person,
        has_panicked: plan.nodes.iter().any(|node| cluster.has_panicked(node)),
        outage_ms,
    })
}

pub(super) fn wait_for_replication(lab: &Path, database: &dyn Database) -> Result<(), String> {
    let all_replicate = || {
        sleep(POLL);
        on_guest(lab, || database.all_replicate()).unwrap_or(false)
    };
    wait(START_LIMIT, all_replicate)
        .then_some(())
        .ok_or_else(|| "the nodes of the new service do not replicate".to_owned())
}

/// Returns what shows that the cluster has not recovered.
fn trouble(
    cluster: &Cluster,
    plan: &Plan,
    database: &dyn Database,
    writer: &Writer,
) -> Option<String> {
    match on_guest(cluster.side.dir(), || database.all_replicate()) {
        Err(e) => Some(format!("no primary answers: {e}")),
        Ok(false) => Some("not all nodes replicate".into()),
        Ok(true) if !writer.has_written_since(now_ms() - RECENT_MS) => {
            Some(format!("the client cannot write: {}", writer.last_error()))
        }
        Ok(true) if !cluster.is_whole(plan.nodes) => Some("not all nodes are online".into()),
        Ok(true) => None,
    }
}

fn save(writes: &[Acknowledged], lost: &[Acknowledged], logs: &Path) -> Result<(), String> {
    let line = |write: &Acknowledged| {
        let fate = if lost.contains(write) { " lost" } else { "" };
        format!("{} {}{fate}\n", time_of_day(write.at_ms), write.number)
    };
    let text = String::from_iter(writes.iter().map(line));
    fs::create_dir_all(logs)
        .and_then(|()| fs::write(logs.join("writes.txt"), text))
        .map_err(|e| format!("{}: {e}", logs.display()))
}

impl Verdict {
    /// Returns why the storm fails. It passes if there is no reason.
    pub(super) fn failures(&self) -> Vec<String> {
        let loss = missing(&self.lost, "the primary");
        let gap = missing(&self.unarchived, "the archive");
        let calm = self.untrue_calm.map(|Calm { node, asked_ms, .. }| {
            let (time, outage_s) = (time_of_day(asked_ms), calm::OUTAGE_MS / 1_000);
            format!(
                "{node} has said 'Nothing is wrong' at {time}, after {outage_s} s without a write"
            )
        });
        let call = self.needs_a_person.as_ref().map(|why| {
            let limit_s = RECOVERY_MS / 1_000;
            format!("a person is needed {limit_s} s after the last fault: {why}")
        });
        let panic = self.has_panicked.then(|| "a daemon panicked".to_owned());
        [loss, gap, calm, call, panic]
            .into_iter()
            .flatten()
            .collect()
    }
}

/// Says which acknowledged writes a place lacks, if any.
pub(super) fn missing(writes: &Result<Vec<Acknowledged>, String>, place: &str) -> Option<String> {
    let writes = match writes {
        Ok(writes) => writes,
        Err(e) => return Some(format!("the writes in {place} cannot be read: {e}")),
    };
    let (first, last) = writes.first().zip(writes.last())?;
    Some(format!(
        "{place} lacks acknowledged writes: {}, from number {} at {} to number {} at {}",
        writes.len(),
        first.number,
        time_of_day(first.at_ms),
        last.number,
        time_of_day(last.at_ms)
    ))
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "       {} writes acknowledged, {:.1} s without one",
            self.acknowledged,
            self.outage_ms as f64 / 1e3
        )?;
        self.failures()
            .iter()
            .try_for_each(|failure| writeln!(f, "       {failure}"))
    }
}

/// Prints the totals of the storms that were played.
pub(super) fn print_totals(all: &[Verdict]) {
    let sum = |figure: fn(&Verdict) -> usize| all.iter().map(figure).sum::<usize>();
    let rows = [
        ("storms", all.len()),
        ("acknowledged writes", sum(|one| one.acknowledged)),
        (
            "of these, lost",
            sum(|one| one.lost.as_ref().map_or(0, Vec::len)),
        ),
        (
            "storms whose writes could not be read",
            sum(|one| one.lost.is_err().into()),
        ),
        (
            "storms that left a gap in the archive",
            sum(|one| (one.unarchived != Ok(Vec::new())).into()),
        ),
        (
            "storms with a calm status in a long outage",
            sum(|one| one.untrue_calm.is_some().into()),
        ),
        (
            "calls for a person",
            sum(|one| one.needs_a_person.is_some().into()),
        ),
        (
            "seconds without an acknowledged write",
            sum(|one| one.outage_ms as usize) / 1_000,
        ),
    ];
    println!("\n| | Systole |\n|---|---|");
    for (name, figure) in rows {
        println!("| {name} | {figure} |");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failures(lost: Result<Vec<Acknowledged>, String>, trouble: Option<&str>) -> Vec<String> {
        let verdict = Verdict {
            acknowledged: 10,
            lost,
            unarchived: Ok(Vec::new()),
            untrue_calm: None,
            needs_a_person: trouble.map(str::to_owned),
            has_panicked: false,
            outage_ms: 0,
        };
        verdict.failures()
    }

    #[test]
    fn a_storm_passes_only_if_all_writes_were_found_and_all_nodes_replicate() {
        let write = Acknowledged {
            number: 7,
            at_ms: 1_500,
        };
        assert!(failures(Ok(Vec::new()), None).is_empty());
        assert!(failures(Ok(vec![write]), None)[0].contains("number 7 at 00:00:01.500"));
        assert!(failures(Err("refused".into()), None)[0].contains("cannot be read"));
        assert!(failures(Ok(Vec::new()), Some("no standby"))[0].contains("a person is needed"));
    }
}
