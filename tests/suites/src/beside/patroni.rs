//! `bench patroni`: for how long PostgreSQL takes no write in four events, under Systole and under Debian's Patroni with etcd.
//!
//! Both clusters run all the time, and each has a client that writes all the time. They take turns with the events, so that
//! neither has to share the processors with the other's recovery. An event is measured until all nodes replicate again.

mod cluster;

use super::{
    data::{
        Database,
        postgresql::{self, Postgresql},
        writer::{Pace, Writer},
        writes,
    },
    now_ms,
    side::{NODES, wait},
};
use crate::{programs, run};
use cluster::{Cluster, Manager};
use std::{
    collections::BTreeSet,
    env, fs,
    path::{Path, PathBuf},
    process::{self, ExitCode},
    thread::sleep,
    time::Duration,
};

const MANAGERS: [Manager; 2] = [Manager::Systole, Manager::Patroni];
const PACE: Pace = Pace {
    after_write: Duration::from_millis(20),
    after_error: Duration::from_millis(50),
};
/// Time in which writes must be acknowledged again.
const LIMIT: Duration = Duration::from_secs(180);
/// Time in which a cluster comes to rest, and learns that its fence devices work.
const CALM: Duration = Duration::from_secs(6);
/// Patroni's `loop_wait`. What Patroni needs depends on the moment within it, so the runs are spread evenly over that time.
const LOOP_WAIT: Duration = Duration::from_secs(10);
/// For how long all nodes are without power in a blackout.
const DARKNESS: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
enum Event {
    PowerLoss,
    Switchover,
    Restart,
    Blackout,
}

const EVENTS: [(&str, Event); 4] = [
    ("the primary loses power", Event::PowerLoss),
    ("planned switchover", Event::Switchover),
    ("restart of the service", Event::Restart),
    ("short blackout of all nodes", Event::Blackout),
];

/// One cluster with its client.
struct Contender<'a> {
    cluster: &'a Cluster,
    writer: &'a Writer,
    /// The commits that earlier events have lost.
    lost: BTreeSet<u64>,
}

/// What one event has cost.
struct Cost {
    outage_ms: u64,
    lost_commits: usize,
}

/// Prints the rows of the table whose names contain `only`. It fails if a cluster does not recover, or if ours loses a commit.
pub(crate) fn patroni(runs: u32, only: &str) -> ExitCode {
    let program = match program() {
        Ok(program) => program,
        Err(e) => {
            eprintln!("bench patroni: {e}");
            return ExitCode::FAILURE;
        }
    };
    let logs = run::target().join(format!("patroni/run-{}", now_ms()));
    let is_good = with_contender(MANAGERS[0], &program, &logs, |ours| {
        with_contender(MANAGERS[1], &program, &logs, |theirs| {
            compare([ours, theirs], runs, only)
        })
    });
    println!("\nlogs: {}", logs.display());
    ExitCode::from(u8::from(!is_good))
}

/// Checks the machine, and returns the executable to measure.
fn program() -> Result<PathBuf, String> {
    let needed = ["patroni", "patronictl", "etcd", "curl"];
    let missing = Vec::from_iter(needed.into_iter().filter(|name| !run::exists(name)));
    if !run::is_root() || !missing.is_empty() {
        return Err(format!(
            "needs root and Debian's patroni, python3-etcd, etcd-server and curl; missing: {missing:?}"
        ));
    }
    postgresql::programs()?;
    let built = || programs::build("release").then(|| programs::executable("release"));
    let program = env::var_os("SYSTOLE_BIN").map(PathBuf::from).or_else(built);
    let program = program.ok_or("the release build failed")?;
    fs::canonicalize(&program).map_err(|e| format!("{}: {e}", program.display()))
}

/// Runs a cluster and its client for as long as `act` lasts, which is told why if they could not be started.
fn with_contender<T>(
    manager: Manager,
    program: &Path,
    logs: &Path,
    act: impl FnOnce(Result<Contender, String>) -> T,
) -> T {
    let dir = env::temp_dir().join(format!("bench-{}-{manager:?}", process::id()));
    let cluster = match Cluster::up(manager, program, &dir) {
        Ok(cluster) => cluster,
        Err(e) => return act(Err(e)),
    };
    let writer = Writer::default();
    let contender = cluster
        .wait_until_all_replicate()
        .and_then(|()| cluster.ask(Postgresql::create))
        .map(|()| Contender {
            cluster: &cluster,
            writer: &writer,
            lost: BTreeSet::new(),
        });
    let result = writer.during(&dir, &cluster.database, PACE, || act(contender));
    if let Err(e) = cluster.save_logs(&logs.join(format!("{manager:?}"))) {
        eprintln!("{}: {e}", logs.display());
    }
    result
}

/// Prints each run as it ends, and then the table. A cluster that has failed once plays no further event.
fn compare(mut contenders: [Result<Contender, String>; 2], runs: u32, only: &str) -> bool {
    let (mut rows, mut has_lost) = (Vec::new(), false);
    for (name, event) in EVENTS.into_iter().filter(|(name, _)| name.contains(only)) {
        let mut costs = [Vec::new(), Vec::new()];
        for run in 0..runs {
            for ((manager, slot), costs) in MANAGERS.iter().zip(&mut contenders).zip(&mut costs) {
                let Ok(contender) = slot else { continue };
                match contender.measure(event, CALM + LOOP_WAIT * run / runs) {
                    Ok(cost) => {
                        let (seconds, lost) = (cost.outage_ms as f64 / 1e3, cost.lost_commits);
                        println!("{name}, {manager:?}: {seconds:.2} s, {lost} commits lost");
                        has_lost |= *manager == Manager::Systole && lost > 0;
                        costs.push(cost);
                    }
                    Err(e) => *slot = Err(format!("{name}: {e}")),
                }
            }
        }
        let [ours, theirs] = costs.map(|costs| cells(&costs, runs));
        rows.push(format!("| {name} | {ours} | {theirs} |"));
    }
    println!("\n| | Systole | commits lost | Patroni | commits lost |\n|---|---|---|---|---|");
    println!("{}", rows.join("\n"));
    for (manager, contender) in MANAGERS.iter().zip(&contenders) {
        if let Err(e) = contender {
            println!("\n{manager:?} FAILED: {e}");
        }
    }
    !has_lost && contenders.iter().all(Result::is_ok)
}

/// Returns two cells: the median outage with the best and the worst, and the commits lost in all runs.
fn cells(costs: &[Cost], runs: u32) -> String {
    let mut seconds = Vec::from_iter(costs.iter().map(|cost| cost.outage_ms as f64 / 1e3));
    seconds.sort_by(f64::total_cmp);
    let count = seconds.len();
    if count == 0 || count < runs as usize {
        return "FAILED | not known".to_owned();
    }
    let median = seconds[(count - 1) / 2].midpoint(seconds[count / 2]);
    let (best, worst) = (seconds[0], seconds[count - 1]);
    let lost: usize = costs.iter().map(|cost| cost.lost_commits).sum();
    format!("{median:.2} s ({best:.2} to {worst:.2}) | {lost}")
}

impl Contender<'_> {
    /// Lets the cluster rest for `pause`, and plays an event.
    fn measure(&mut self, event: Event, pause: Duration) -> Result<Cost, String> {
        sleep(pause);
        self.wait_for_a_write()?;
        let began_ms = now_ms();
        self.play(event)?;
        self.cluster.wait_until_all_replicate()?;
        self.wait_for_a_write()?;
        // The writes are taken first, so that each of them is older than the database's answer.
        let (writes, ended_ms) = (self.writer.acknowledged(), now_ms());
        let lost = writes::lost(&writes, &self.cluster.ask(Postgresql::numbers)?);
        let known = self.lost.len();
        self.lost.extend(lost.iter().map(|write| write.number));
        Ok(Cost {
            outage_ms: writes::outage_ms(&writes, began_ms..ended_ms),
            lost_commits: self.lost.len() - known,
        })
    }

    fn play(&self, event: Event) -> Result<(), String> {
        let side = &self.cluster.side;
        let all = |verb| NODES.iter().try_for_each(|node| side.lab(&[verb, node]));
        match event {
            Event::PowerLoss => {
                // It is kept off until another node serves: a lab's node boots so fast that it could be the primary again.
                let primary = self.cluster.primary()?;
                side.lab(&["off", "--keep", primary])?;
                // An acknowledgement of the lost node may still be on its way to the client's notes.
                sleep(PACE.after_write * 10);
                self.wait_for_a_write()?;
                side.lab(&["on", primary])
            }
            Event::Switchover => {
                self.cluster.switch_over()?;
                self.cluster.forget_switchover()
            }
            Event::Restart => self.cluster.restart(),
            Event::Blackout => {
                // The lab switches one node off at a time, and a node that still ran could fence the others.
                all("pause")?;
                all("off")?;
                sleep(DARKNESS);
                all("on")
            }
        }
    }

    fn wait_for_a_write(&self) -> Result<(), String> {
        let since_ms = now_ms();
        wait(LIMIT, || self.writer.has_written_since(since_ms))
            .then_some(())
            .ok_or_else(|| format!("the client cannot write: {}", self.writer.last_error()))
    }
}
