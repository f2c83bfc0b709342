//! `bench sentinel`: for how long Redis takes no write in four events, under Systole and under Debian's Redis Sentinel.

use super::{
    data::{
        SERVICE,
        contest::{self, Contender, Contest},
        redis::{Instance, Manner, PID_FILE, Redis},
    },
    now_ms,
    sequence::Item,
    side::{Kind, NODES, Setup, Side, wait},
};
use crate::run;
use std::{
    env,
    process::{self, ExitCode},
    thread::sleep,
    time::Duration,
};

const OPTIONS: &str = "--yes --hold 0";
/// Sentinel begins no failover for twice its `failover-timeout` after another.
const REST: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Event {
    PowerLoss,
    Crash,
    Hang,
    Switchover,
}

const CONTEST: Contest<Event> = Contest {
    rival: "Sentinel",
    events: &[
        ("the primary loses power", Event::PowerLoss),
        ("its server crashes", Event::Crash),
        ("its server hangs", Event::Hang),
        ("planned switchover", Event::Switchover),
    ],
    // Both ask the primary once a second.
    spread: Duration::from_secs(1),
    loses_nothing: |event| event == Event::Switchover,
};

/// Prints the rows of the table whose names contain `only`. It fails if a cluster does not recover, or if ours loses a write in a
/// switchover.
pub(crate) fn sentinel(runs: u32, only: &str) -> ExitCode {
    let is_good = compare(runs, only).inspect_err(|e| eprintln!("bench sentinel: {e}"));
    ExitCode::from(u8::from(is_good != Ok(true)))
}

fn compare(runs: u32, only: &str) -> Result<bool, String> {
    if !run::is_root() || !run::exists("redis-server") {
        return Err("needs root and Debian's redis-server".to_owned());
    }
    let (program, logs) = (
        contest::program()?,
        run::target().join(format!("sentinel/run-{}", now_ms())),
    );
    let dir = |name| env::temp_dir().join(format!("bench-{}-{name}", process::id()));
    let setup = Setup {
        guests: 1,
        ..Setup::USUAL
    };
    let ours = Side::up_with(Kind::Ours, &program, &dir("Systole"), false, setup)?;
    ours.load(&Item::fencing())?;
    Redis::add(&ours, Instance::ONLY)?;
    let theirs = Side::boot(Kind::Peer, &program, &dir(CONTEST.rival), false, setup)?;
    for node in NODES {
        theirs
            .run(node, &Instance::ONLY.configure_script())
            .output("configure Redis")?;
    }
    theirs.serve(include_str!("sentinel/service.sh"))?;
    let databases = [
        Redis::of(&ours, Instance::ONLY, Manner::Hasty),
        Redis::of(&theirs, Instance::ONLY, Manner::ThroughSentinel),
    ];
    let is_good = contest::with_client(&ours, &databases[0], |first| {
        contest::with_client(&theirs, &databases[1], |second| {
            CONTEST.hold([first, second], (runs, only), |at, contender, event| {
                play(&databases[at], contender, event)
            })
        })
    });
    contest::save_logs(&ours, &logs.join("Systole"));
    contest::save_logs(&theirs, &logs.join(CONTEST.rival));
    println!("\nlogs: {}", logs.display());
    Ok(is_good)
}

fn play(redis: &Redis, contender: &Contender, event: Event) -> Result<(), String> {
    let (primary, is_ours) = (
        contender.ask(|| redis.primary())?,
        contender.side.kind == Kind::Ours,
    );
    let signal = |kind: &str| contender.run(primary, &format!("kill -{kind} $(cat {PID_FILE})"));
    match event {
        Event::PowerLoss => contender.lose_power(primary),
        Event::Crash | Event::Hang => {
            signal(if event == Event::Crash {
                "KILL"
            } else {
                "STOP"
            })?;
            contender.wait_for_a_successor()?;
            match is_ours {
                // Otherwise the copy would return only after its `failure-timeout`.
                true => contender.run(
                    primary,
                    &format!("crm_resource --wait && systole service cleanup {SERVICE} {OPTIONS}"),
                ),
                false => signal("CONT"),
            }
        }
        Event::Switchover if is_ours => {
            let others = NODES.into_iter().find(|node| *node != primary);
            let (to, command) = (
                others.unwrap_or_default(),
                format!("systole service move {SERVICE}"),
            );
            contender.run(
                primary,
                &format!("{command} {to} {OPTIONS} && {command} --clear {OPTIONS}"),
            )
        }
        Event::Switchover => {
            let order = format!("redis-cli -p 26379 sentinel failover {SERVICE} | grep -qx OK");
            contender.run(primary, &order)?;
            let has_moved = || {
                sleep(Duration::from_secs(1));
                contender
                    .ask(|| redis.primary())
                    .is_ok_and(|new| new != primary)
            };
            wait(3 * REST, has_moved)
                .then_some(())
                .ok_or("the primary has not moved".to_owned())
        }
    }
}
