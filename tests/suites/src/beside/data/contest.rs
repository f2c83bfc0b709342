//! Measures for how long a database takes no write in some events, under Systole and under another manager.
//!
//! Both clusters run all the time, and each has a client that writes all the time. They take turns with the events, so that
//! neither has to share the processors with the other's recovery. An event is measured until all nodes replicate again.

use super::{
    Database, on_guest,
    writer::{Pace, Writer},
    writes,
};
use crate::{
    beside::{
        now_ms,
        side::{Side, wait},
    },
    programs,
};
use std::{
    collections::BTreeSet,
    env, fs, io,
    path::{Path, PathBuf},
    thread::sleep,
    time::Duration,
};

const PACE: Pace = Pace {
    after_write: Duration::from_millis(20),
    after_error: Duration::from_millis(50),
};
/// Time in which writes must be acknowledged again, and all nodes must replicate.
const LIMIT: Duration = Duration::from_secs(180);
/// Interval between two questions about the replication.
const POLL: Duration = Duration::from_secs(1);
/// Time in which a cluster comes to rest, and learns that its fence devices work.
const CALM: Duration = Duration::from_secs(6);

/// What is played.
pub(crate) struct Contest<'a, Event> {
    /// The name of the other manager.
    pub(crate) rival: &'a str,
    pub(crate) events: &'a [(&'a str, Event)],
    /// What a manager needs depends on the moment within its loop, so the runs are spread evenly over this time.
    pub(crate) spread: Duration,
    /// Whether ours must lose no acknowledged write in an event.
    pub(crate) loses_nothing: fn(Event) -> bool,
}

/// One cluster with its client.
pub(crate) struct Contender<'a> {
    pub(crate) side: &'a Side,
    database: &'a dyn Database,
    writer: &'a Writer,
    /// The writes that earlier events have lost.
    lost: BTreeSet<u64>,
}

/// What one event has cost.
struct Cost {
    outage_ms: u64,
    lost_writes: usize,
}

/// Returns the executable to measure.
pub(crate) fn program() -> Result<PathBuf, String> {
    let built = || programs::build("release").then(|| programs::executable("release"));
    let program = env::var_os("SYSTOLE_BIN").map(PathBuf::from).or_else(built);
    let program = program.ok_or("the release build failed")?;
    fs::canonicalize(&program).map_err(|e| format!("{}: {e}", program.display()))
}

/// Runs a client for as long as `act` lasts, which is told why if the database is not ready.
pub(crate) fn with_client<T>(
    side: &Side,
    database: &dyn Database,
    act: impl FnOnce(Result<Contender, String>) -> T,
) -> T {
    let writer = Writer::default();
    let contender = Contender {
        side,
        database,
        writer: &writer,
        lost: BTreeSet::new(),
    };
    let ready = contender.wait_until_all_replicate();
    let ready = ready.and_then(|()| contender.ask(|| database.create()));
    writer.during(
        side.dir(),
        database,
        PACE,
        || act(ready.map(|()| contender)),
    )
}

/// Saves the lab's events, and the logs of the manager and of the server on each node.
pub(crate) fn save_logs(side: &Side, to: &Path) {
    let save = || -> io::Result<()> {
        fs::create_dir_all(to)?;
        fs::copy(side.events(), to.join("events.jsonl"))?;
        for node in side.nodes() {
            let own = side.dir().join("nodes").join(node);
            let folders = [
                "log",
                "server-log",
                "postgresql/server-log",
                "peer/log/pacemaker",
            ]
            .map(|folder| fs::read_dir(own.join(folder)));
            for log in folders.into_iter().flatten().flatten().flatten() {
                let name = format!("{node}-{}", log.file_name().display());
                fs::copy(log.path(), to.join(name))?;
            }
        }
        Ok(())
    };
    save().unwrap_or_else(|e| eprintln!("{}: {e}", to.display()));
}

impl<Event: Copy> Contest<'_, Event> {
    /// Prints each run as it ends, and then the rows of the table whose names contain `only`. Ours is the first contender, and `play`
    /// is told by its position which one is meant. A cluster that has failed once plays no further event.
    pub(crate) fn hold(
        &self,
        mut contenders: [Result<Contender, String>; 2],
        (runs, only): (u32, &str),
        play: impl Fn(usize, &Contender, Event) -> Result<(), String>,
    ) -> bool {
        let (names, mut rows, mut has_lost) = (["Systole", self.rival], Vec::new(), false);
        for &(name, event) in self.events.iter().filter(|(name, _)| name.contains(only)) {
            let mut costs = [Vec::new(), Vec::new()];
            for run in 0..runs {
                for (at, (slot, costs)) in contenders.iter_mut().zip(&mut costs).enumerate() {
                    let Ok(contender) = slot else { continue };
                    sleep(CALM + self.spread * run / runs);
                    match contender.measure(|contender| play(at, contender, event)) {
                        Ok(cost) => {
                            let (seconds, lost) = (cost.outage_ms as f64 / 1e3, cost.lost_writes);
                            println!("{name}, {}: {seconds:.2} s, {lost} writes lost", names[at]);
                            has_lost |= at == 0 && lost > 0 && (self.loses_nothing)(event);
                            costs.push(cost);
                        }
                        Err(e) => *slot = Err(format!("{name}: {e}")),
                    }
                }
            }
            let [ours, theirs] = costs.map(|costs| cells(&costs, runs));
            rows.push(format!("| {name} | {ours} | {theirs} |"));
        }
        println!(
            "\n| | Systole | writes lost | {} | writes lost |\n|---|---|---|---|---|",
            self.rival
        );
        println!("{}", rows.join("\n"));
        for (name, contender) in names.iter().zip(&contenders) {
            if let Err(e) = contender {
                println!("\n{name} FAILED: {e}");
            }
        }
        !has_lost && contenders.iter().all(Result::is_ok)
    }
}

/// Returns two cells: the median outage with the best and the worst, and the writes lost in all runs.
fn cells(costs: &[Cost], runs: u32) -> String {
    let mut seconds = Vec::from_iter(costs.iter().map(|cost| cost.outage_ms as f64 / 1e3));
    seconds.sort_by(f64::total_cmp);
    let count = seconds.len();
    if count == 0 || count < runs as usize {
        return "FAILED | not known".to_owned();
    }
    let median = seconds[(count - 1) / 2].midpoint(seconds[count / 2]);
    let (best, worst) = (seconds[0], seconds[count - 1]);
    let lost: usize = costs.iter().map(|cost| cost.lost_writes).sum();
    format!("{median:.2} s ({best:.2} to {worst:.2}) | {lost}")
}

impl Contender<'_> {
    fn measure(&mut self, play: impl FnOnce(&Self) -> Result<(), String>) -> Result<Cost, String> {
        self.wait_for_a_write()?;
        let began_ms = now_ms();
        play(self)?;
        self.wait_until_all_replicate()?;
        self.wait_for_a_write()?;
        let database = self.database;
        // The writes are taken first, so that each of them is older than the database's answer.
        let (writes, ended_ms) = (self.writer.acknowledged(), now_ms());
        let lost = writes::lost(&writes, &self.ask(|| database.numbers())?);
        let known = self.lost.len();
        self.lost.extend(lost.iter().map(|write| write.number));
        Ok(Cost {
            outage_ms: writes::outage_ms(&writes, began_ms..ended_ms),
            lost_writes: self.lost.len() - known,
        })
    }

    /// Asks something from the lab's guest.
    pub(crate) fn ask<T: Send>(
        &self,
        question: impl FnOnce() -> io::Result<T> + Send,
    ) -> Result<T, String> {
        on_guest(self.side.dir(), question).map_err(|e| e.to_string())
    }

    /// Runs a command on a node.
    pub(crate) fn run(&self, node: &str, command: &str) -> Result<(), String> {
        self.side.run(node, command).output(command).map(drop)
    }

    /// Keeps a node off until another serves: a lab's node boots so fast that it could be the primary again.
    pub(crate) fn lose_power(&self, node: &str) -> Result<(), String> {
        self.side.lab(&["off", "--keep", node])?;
        self.wait_for_a_successor()?;
        self.side.lab(&["on", node])
    }

    /// Waits for a write after a fault of the primary.
    pub(crate) fn wait_for_a_successor(&self) -> Result<(), String> {
        // An acknowledgement of the lost server may still be on its way to the client's notes.
        sleep(PACE.after_write * 10);
        self.wait_for_a_write()
    }

    pub(crate) fn wait_until_all_replicate(&self) -> Result<(), String> {
        let database = self.database;
        let all_replicate = || {
            sleep(POLL);
            self.ask(|| database.all_replicate()) == Ok(true)
        };
        wait(LIMIT, all_replicate)
            .then_some(())
            .ok_or_else(|| format!("not all nodes replicate after {} s", LIMIT.as_secs()))
    }

    fn wait_for_a_write(&self) -> Result<(), String> {
        let since_ms = now_ms();
        wait(LIMIT, || self.writer.has_written_since(since_ms))
            .then_some(())
            .ok_or_else(|| format!("the client cannot write: {}", self.writer.last_error()))
    }
}
