//! `bench patroni`: for how long PostgreSQL takes no write in four events, under Systole and under Debian's Patroni with etcd.

mod cluster;

use super::{
    data::{
        contest::{self, Contender, Contest},
        postgresql,
    },
    now_ms,
    side::NODES,
};
use crate::run;
use cluster::{Cluster, Manager};
use std::{
    env,
    path::PathBuf,
    process::{self, ExitCode},
    thread::sleep,
    time::Duration,
};

/// For how long all nodes are without power in a blackout.
const DARKNESS: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
enum Event {
    PowerLoss,
    Switchover,
    Restart,
    Blackout,
}

const CONTEST: Contest<Event> = Contest {
    rival: "Patroni",
    events: &[
        ("the primary loses power", Event::PowerLoss),
        ("planned switchover", Event::Switchover),
        ("restart of the service", Event::Restart),
        ("short blackout of all nodes", Event::Blackout),
    ],
    // Patroni's `loop_wait`.
    spread: Duration::from_secs(10),
    loses_nothing: |_| true,
};

/// Prints the rows of the table whose names contain `only`. It fails if a cluster does not recover, or if ours loses a commit.
pub(crate) fn patroni(runs: u32, only: &str) -> ExitCode {
    let is_good = compare(runs, only).inspect_err(|e| eprintln!("bench patroni: {e}"));
    ExitCode::from(u8::from(is_good != Ok(true)))
}

fn compare(runs: u32, only: &str) -> Result<bool, String> {
    let (program, logs) = (
        program()?,
        run::target().join(format!("patroni/run-{}", now_ms())),
    );
    let up = |manager: Manager| {
        let dir = env::temp_dir().join(format!("bench-{}-{manager:?}", process::id()));
        Cluster::up(manager, &program, &dir)
    };
    let clusters = [up(Manager::Systole)?, up(Manager::Patroni)?];
    let [ours, theirs] = &clusters;
    let is_good = contest::with_client(&ours.side, &ours.database, |first| {
        contest::with_client(&theirs.side, &theirs.database, |second| {
            CONTEST.hold([first, second], (runs, only), |at, contender, event| {
                play(&clusters[at], contender, event)
            })
        })
    });
    contest::save_logs(&ours.side, &logs.join("Systole"));
    contest::save_logs(&theirs.side, &logs.join(CONTEST.rival));
    println!("\nlogs: {}", logs.display());
    Ok(is_good)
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
    contest::program()
}

fn play(cluster: &Cluster, contender: &Contender, event: Event) -> Result<(), String> {
    let all = |verb| {
        NODES
            .iter()
            .try_for_each(|node| cluster.side.lab(&[verb, node]))
    };
    match event {
        Event::PowerLoss => contender.lose_power(cluster.primary()?),
        Event::Switchover => {
            cluster.switch_over(contender)?;
            cluster.forget_switchover()
        }
        Event::Restart => cluster.restart(),
        Event::Blackout => {
            // The lab switches one node off at a time, and a node that still ran could fence the others.
            all("pause")?;
            all("off")?;
            sleep(DARKNESS);
            all("on")
        }
    }
}
