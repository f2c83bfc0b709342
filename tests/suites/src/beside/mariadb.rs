//! `bench mariadb`: for how long MariaDB takes no write in three events, under Systole and under Pacemaker with Debian's agent, and what
//! our promise costs in commits per second.

mod peer;
mod throughput;

use super::{
    PEER,
    data::{
        SERVICE,
        contest::{self, Contender, Contest},
        mariadb::{self, Mariadb},
    },
    now_ms,
    sequence::Item,
    side::{Kind, NODES, Setup, Side},
};
use crate::run;
use std::{
    env,
    path::{Path, PathBuf},
    process::{self, ExitCode},
    time::Duration,
};

const OPTIONS: &str = "--yes --hold 0";
const SETUP: Setup = Setup {
    guests: 1,
    ..Setup::USUAL
};

#[derive(Clone, Copy)]
enum Event {
    PowerLoss,
    Crash,
    Switchover,
}

const CONTEST: Contest<Event> = Contest {
    rival: "Pacemaker",
    events: &[
        ("the primary loses power", Event::PowerLoss),
        ("its server crashes", Event::Crash),
        ("planned switchover", Event::Switchover),
    ],
    // The interval of the peer's monitors.
    spread: Duration::from_secs(10),
    loses_nothing: |_| true,
};

/// Prints the rows whose names contain `only`. It fails if a cluster does not recover, or if ours loses a commit.
pub(crate) fn mariadb(runs: u32, only: &str) -> ExitCode {
    let is_good = measure(runs, only).inspect_err(|e| eprintln!("bench mariadb: {e}"));
    ExitCode::from(u8::from(is_good != Ok(true)))
}

fn measure(runs: u32, only: &str) -> Result<bool, String> {
    require(&["mariadbd", "mariadb-backup"])?;
    let program = contest::program()?;
    if throughput::NAME.contains(only) {
        throughput::measure(&program, runs)?;
    }
    if !CONTEST.events.iter().any(|(name, _)| name.contains(only)) {
        return Ok(true);
    }
    require(&[&PEER[..], &["bc"]].concat())?;
    compare(&program, runs, only)
}

fn require(programs: &[&str]) -> Result<(), String> {
    let missing = Vec::from_iter(programs.iter().filter(|name| !run::exists(name)));
    match run::is_root() && missing.is_empty() {
        true => Ok(()),
        false => Err(format!("needs root and {programs:?}; missing: {missing:?}")),
    }
}

fn lab_dir(name: &str) -> PathBuf {
    env::temp_dir().join(format!("bench-{}-{name}", process::id()))
}

/// Boots a cluster of ours with the service.
fn up(program: &Path, setup: Setup) -> Result<(Side, Mariadb), String> {
    let side = Side::up_with(Kind::Ours, program, &lab_dir("Systole"), false, setup)?;
    side.load(&Item::fencing())?;
    let database = Mariadb::add(&side)?;
    Ok((side, database))
}

fn compare(program: &Path, runs: u32, only: &str) -> Result<bool, String> {
    let logs = run::target().join(format!("mariadb/run-{}", now_ms()));
    let (ours, our_database) = up(program, SETUP)?;
    let theirs = Side::up_with(Kind::Peer, program, &lab_dir(CONTEST.rival), false, SETUP)?;
    let their_database = peer::add(&theirs)?;
    let is_good = contest::with_client(&ours, &our_database, |first| {
        contest::with_client(&theirs, &their_database, |second| {
            CONTEST.hold([first, second], (runs, only), |_, contender, event| {
                play(contender, event)
            })
        })
    });
    contest::save_logs(&ours, &logs.join("Systole"));
    contest::save_logs(&theirs, &logs.join(CONTEST.rival));
    println!("\nlogs: {}", logs.display());
    Ok(is_good)
}

fn play(contender: &Contender, event: Event) -> Result<(), String> {
    let primary = mariadb::primary(contender.side)?;
    match (event, contender.side.kind) {
        (Event::PowerLoss, _) => contender.lose_power(primary),
        (Event::Crash, _) => {
            contender.run(primary, "kill -KILL $(pgrep --exact mariadbd)")?;
            contender.wait_for_a_successor()
        }
        (Event::Switchover, Kind::Ours) => {
            let to = NODES.into_iter().find(|node| *node != primary);
            let (to, command) = (
                to.unwrap_or_default(),
                format!("systole service move {SERVICE}"),
            );
            contender.run(
                primary,
                &format!("{command} {to} {OPTIONS} && {command} --clear {OPTIONS}"),
            )
        }
        (Event::Switchover, Kind::Peer) => peer::switch_over(contender, primary),
    }
}
