//! A storm on a whole site: members, a remote node and a guest, five services with a client each, and an administrator.
//!
//! The site gets overlapping faults, and must recover by itself. Then the administrator follows the advice of the status and does a
//! chore, a machine is lost for good, and the administrator removes that machine and a service. All that is seen meanwhile goes
//! into a [`Record`], which the [`checks`] judge at the end.

mod advice;
mod checks;
mod clients;
mod deeds;
mod looks;
pub(super) mod plan;
mod prove;
mod record;
mod reports;
mod service;
mod setup;
mod story;
mod waiters;

use super::{
    administrator::Administrator,
    cluster::{Cluster, time_of_day},
    data::wait_for_replication,
    plan::{Node, Plan},
};
use crate::beside::{
    data::{on_guest, writer::locked, writes},
    now_ms,
};
use clients::Client;
use plan::{Site, WITNESS};
use record::{Record, Served};
use serde_json::Value;
use service::Service;
use std::{
    fmt, fs,
    path::Path,
    sync::{
        Mutex, MutexGuard, OnceLock,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

/// How a site came through a storm.
pub(super) struct Verdict {
    /// What was observed, in short.
    summary: Vec<String>,
    pub(super) failures: Vec<String>,
}

/// A site whose services run.
struct Stage<'a> {
    cluster: &'a Cluster,
    plan: &'a Plan,
    site: &'a Site,
    clients: &'a [Client<'a>],
    record: Mutex<Record>,
    /// When the administrator has begun to remove a service.
    removed_ms: OnceLock<u64>,
}

/// Builds the site, plays the storm, and saves the reports of the nodes in `logs`. With `prove`, every check is given a reason to fail.
pub(super) fn play(
    cluster: &Cluster,
    plan: &Plan,
    prove: bool,
    logs: &Path,
) -> Result<Verdict, String> {
    let site = plan.site.as_ref().ok_or("the storm has no site")?;
    let (lab, postgresql) = (cluster.side.dir(), setup::build(cluster, plan, site)?);
    let clients = &clients::all(&cluster.side, &postgresql);
    for database in clients.iter().filter_map(Client::database) {
        wait_for_replication(lab, database)?;
        on_guest(lab, || database.create()).map_err(|e| format!("create the table: {e}"))?;
    }
    let stage = Stage {
        cluster,
        plan,
        site,
        clients,
        record: Mutex::default(),
        removed_ms: OnceLock::new(),
    };
    let look = || {
        _ = on_guest(lab, || {
            stage.look();
            Ok(())
        })
    };
    let (began_ms, ended_ms, ending) = clients::during(clients, lab, || {
        repeating(250, look, || {
            repeating(
                100,
                || stage.end_orphaned_guest(),
                || {
                    stage.settle()?;
                    stage.try_reports()?;
                    setup::slow_down(cluster, plan)?;
                    let began_ms = now_ms();
                    let ending =
                        repeating(2_000, || stage.read_reports(), || stage.tell_story(prove));
                    Ok::<_, String>((began_ms, now_ms(), ending))
                },
            )
        })
    })?;
    let served = clients.iter().map(|client| {
        let removed_ms = stage
            .removed_ms
            .get()
            .filter(|_| client.service == site.removed);
        Served {
            service: client.service,
            wanted_ms: began_ms..*removed_ms.unwrap_or(&ended_ms),
            answered_ms: client.writer.answered_ms(),
        }
    });
    let wanted = clients.iter().filter(|it| stage.is_wanted(it.service));
    wanted.for_each(|client| stage.count_writes(client));
    let mut record = stage.record();
    record.served = served.collect();
    record.silences = clients
        .iter()
        .flat_map(|it| it.waiters.silences())
        .collect();
    record.events = cluster.events();
    record.voters = [plan.nodes, &[WITNESS]].concat();
    save_reports(&record, logs)?;
    let mut verdict = Verdict::of(&record, prove);
    verdict.failures.extend(ending.err());
    let panicked = plan
        .machines()
        .into_iter()
        .filter(|node| cluster.has_panicked(node));
    verdict
        .failures
        .extend(panicked.map(|node| format!("a daemon of {node} panicked")));
    Ok(verdict)
}

impl Stage<'_> {
    fn lab(&self) -> &Path {
        self.cluster.side.dir()
    }

    fn record(&self) -> MutexGuard<'_, Record> {
        locked(&self.record)
    }

    fn administrator(&self) -> Administrator<'_> {
        Administrator {
            cluster: self.cluster,
            plan: self.plan,
        }
    }

    fn member(&self) -> Result<Node, String> {
        self.administrator()
            .quorate_member()
            .ok_or_else(|| "no member has a quorum".to_owned())
    }

    fn is_wanted(&self, service: Service) -> bool {
        service != self.site.removed || self.removed_ms.get().is_none()
    }

    /// Records which confirmed writes the database of a client lacks.
    fn count_writes(&self, client: &Client) {
        let Some(database) = client.database() else {
            return;
        };
        // The writes are taken first, so that each of them is older than the database's answer.
        let writes = client.writer.acknowledged();
        let lost = on_guest(self.lab(), || database.numbers())
            .map(|present| writes::lost(&writes, &present));
        self.record()
            .lost
            .push((client.service, lost.map_err(|e| e.to_string())));
    }
}

/// Whether the first member sees all machines of the site online.
fn is_whole(cluster: &Cluster, plan: &Plan) -> bool {
    let status = cluster.side.run(plan.nodes[0], reports::STATUS).text;
    let status: Value = serde_json::from_str(&status).unwrap_or_default();
    let nodes = [&status["nodes"], &status["cluster"]["witnesses"]]
        .into_iter()
        .filter_map(Value::as_array)
        .flatten();
    nodes.filter(|it| it["state"] == "online").count() == plan.machines().len()
}

/// Calls `task` again and again, with this pause, for as long as `act` lasts.
fn repeating<T>(pause_ms: u64, task: impl Fn() + Send, act: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        let (_acting, has_ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            while has_ended.recv_timeout(Duration::from_millis(pause_ms))
                == Err(RecvTimeoutError::Timeout)
            {
                task();
            }
        });
        act()
    })
}

fn save_reports(record: &Record, logs: &Path) -> Result<(), String> {
    let text = String::from_iter(record.reports.iter().map(|it| {
        format!(
            "=== {} {} {:?}\n{}\n",
            time_of_day(it.asked_ms.start),
            it.node,
            it.medium,
            it.text
        )
    }));
    fs::create_dir_all(logs)
        .and_then(|()| fs::write(logs.join("reports.txt"), text))
        .map_err(|e| format!("{}: {e}", logs.display()))
}

impl Verdict {
    fn of(record: &Record, prove: bool) -> Self {
        let outage = |it: &Served| {
            let longest_ms = it
                .gaps_ms()
                .map(|gap| gap.end - gap.start)
                .max()
                .unwrap_or(0);
            format!("{} {:.1} s", it.service, longest_ms as f64 / 1e3)
        };
        let lost = record.loss.as_ref().map_or("no machine", |it| it.node);
        let mut summary = vec![
            format!(
                "longest outages: {}",
                Vec::from_iter(record.served.iter().map(outage)).join(", ")
            ),
            format!("{} waiting connections have hung", record.silences.len()),
            format!(
                "{} reports read, {} advised commands run, {} dry runs compared, {lost} lost",
                record.reports.len(),
                record.advice.len(),
                record.orders.len()
            ),
        ];
        let mut failures = Vec::new();
        for (name, check) in checks::ALL {
            let found = check(record);
            summary.extend(
                (prove && found.is_empty())
                    .then(|| format!("NOT PROVEN: the check '{name}' has found nothing")),
            );
            failures.extend(found.iter().map(|it| format!("{name}: {it}")));
        }
        Self { summary, failures }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.summary
            .iter()
            .chain(&self.failures)
            .try_for_each(|line| writeln!(f, "       {line}"))
    }
}
