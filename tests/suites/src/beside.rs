//! Runs the same steps of an administrator on Debian's Pacemaker and on our cluster, both live, and compares the calls to the
//! agents.
//!
//! Two labs of three nodes each are started once. Every sequence (text files in `beside/sequences/`) runs on both at the same
//! time, with an agent that logs each call: its order, arguments, environment and result. Differences are printed, unless they
//! are intended ([`known`]), in which case they are only counted. A sequence with a difference is repeated a few times.
//! Differences that do not occur every time are due to timing and only counted, too.

mod calls;
mod compare;
mod data;
mod fence_agents;
pub(crate) mod keepalived;
mod known;
pub(crate) mod mariadb;
pub(crate) mod patroni;
mod play;
pub(crate) mod sentinel;
mod sequence;
mod side;
pub(crate) mod stalls;
pub(crate) mod storms;

use crate::{
    programs::executable,
    run::{self, root},
    tally::Tally,
};
use ::tests::{namespaces, writer::now_ms};
use clap::Args;
use compare::{Difference, Part, compare};
use play::{Played, play};
use sequence::Sequence;
use side::{Kind, Side};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    thread,
    time::Instant,
};

const SEQUENCES: &str = "tests/suites/src/beside/sequences";
/// Debian's programs that must be installed. The known differences were written for this version.
const PEER: [&str; 4] = ["pacemakerd", "corosync", "crm_mon", "crmadmin"];

/// What to run.
#[derive(Args, Default)]
pub(crate) struct BesideArgs {
    /// Run only sequences whose names contain one of these texts.
    pub(crate) names: Vec<String>,
    /// Run only the short set, which is part of `cargo xtask test`.
    #[arg(long)]
    pub(crate) quick: bool,
    /// Instead of the sequences, compare the orders that Debian 13's fence agents get in a failover. Names select agents.
    #[arg(long)]
    pub(crate) fence_agents: bool,
    /// Print every call on both sides.
    #[arg(long)]
    pub(crate) show: bool,
    /// Do not repeat sequences with differences.
    #[arg(long)]
    pub(crate) once: bool,
    /// Keep both clusters running below this folder, and use them again if they exist.
    #[arg(long)]
    pub(crate) keep: Option<PathBuf>,
    /// The executable to test [default: that of the release build].
    #[arg(long, env = "SYSTOLE_BIN")]
    pub(crate) program: Option<PathBuf>,
}

/// Runs the short set.
pub(crate) fn few(tally: &mut Tally) {
    let args = BesideArgs {
        quick: true,
        ..BesideArgs::default()
    };
    beside(&args, tally);
}

/// Runs the sequences and compares the results.
pub(crate) fn beside(args: &BesideArgs, tally: &mut Tally) {
    let missing: Vec<_> = PEER.into_iter().filter(|p| !run::exists(p)).collect();
    if !run::is_root() || !missing.is_empty() {
        let why = if missing.is_empty() {
            "needs root".to_owned()
        } else {
            format!("not installed here: {}", missing.join(", "))
        };
        return tally.skip(&format!("beside Debian's Pacemaker: {why}"));
    }
    let program = args
        .program
        .clone()
        .unwrap_or_else(|| executable("release"));
    if args.fence_agents {
        return fence_agents::compare(&program, &args.names, tally);
    }
    let all = match sequence::all(&root().join(SEQUENCES)) {
        Ok(all) => all,
        Err(e) => return tally.check(&format!("beside: {e}"), false),
    };
    let wanted = |s: &&Sequence| {
        let named = args.names.is_empty() || args.names.iter().any(|n| s.name.contains(n));
        named && (s.quick || !args.quick)
    };
    let sequences: Vec<_> = all.iter().filter(wanted).collect();
    match Sides::up(&program, args.keep.as_deref()) {
        Ok(sides) => sides.compare(&sequences, args, tally),
        Err(e) => tally.check(&format!("beside: {e}"), false),
    }
}

struct Sides {
    peer: Side,
    ours: Side,
}

/// How often a sequence is repeated at most, while it still has differences.
const REPLAYS: usize = 4;

/// The results of all sequences.
#[derive(Default)]
struct Report {
    /// How often each known difference occurred.
    known: BTreeMap<&'static str, usize>,
    /// Number of differences that did not occur every time.
    once: usize,
    /// Differences in the environment. They are reported together, because they are the same in many calls.
    environment: BTreeMap<(String, String, String), BTreeSet<String>>,
}

impl Sides {
    fn up(program: &Path, keep: Option<&Path>) -> Result<Self, String> {
        let began = Instant::now();
        let up = |kind, name: &str| {
            let own = || std::env::temp_dir().join(format!("beside-{}-{name}", std::process::id()));
            let dir = keep.map_or_else(own, |keep| keep.join(name));
            Side::up(kind, program, &dir, keep.is_some()).map_err(|e| format!("{name}: {e}"))
        };
        let (peer, ours) = both(|| up(Kind::Peer, "pacemaker"), || up(Kind::Ours, "ours"));
        println!(
            "both clusters are running after {:.0} s",
            began.elapsed().as_secs_f64()
        );
        Ok(Self {
            peer: peer?,
            ours: ours?,
        })
    }

    fn compare(&self, sequences: &[&Sequence], args: &BesideArgs, tally: &mut Tally) {
        let mut report = Report::default();
        for sequence in sequences {
            let began = Instant::now();
            let name = format!("beside: {}", sequence.name);
            match self.one(sequence, args, &mut report) {
                Ok(()) => tally.check(&name, true),
                Err(text) => {
                    tally.check(&name, false);
                    print!("{text}");
                }
            }
            println!("       {:.0} s", began.elapsed().as_secs_f64());
        }
        report.print(tally);
    }

    /// Runs a sequence, and returns a description of the differences.
    fn one(
        &self,
        sequence: &Sequence,
        args: &BesideArgs,
        report: &mut Report,
    ) -> Result<(), String> {
        let (lines, mut found) = self.play(sequence, args.show)?;
        // Real differences occur every time. Which of two parallel actions ends first is random.
        for _ in 0..if args.once { 0 } else { REPLAYS } {
            let settled = |d: &Difference| known::reason(d).is_some() || !d.part.may_be_chance();
            if found.iter().all(settled) {
                break;
            }
            let (_, again) = self.play(sequence, false)?;
            let before = found.len();
            found.retain(|d| settled(d) || again.contains(d));
            report.once += before - found.len();
        }
        let mut text = String::new();
        let mut step = None;
        for found in found {
            if let Some(why) = known::reason(&found) {
                *report.known.entry(why).or_default() += 1;
            } else if found.part == Part::Environment {
                let key = (found.what, found.peer, found.ours);
                report.environment.entry(key).or_default().insert(found.of);
            } else {
                if step != Some(found.step) {
                    let line = lines.get(found.step).map_or("", String::as_str);
                    text.push_str(&format!("       {line}\n"));
                    step = Some(found.step);
                }
                text.push_str(&in_words(&found));
            }
        }
        if text.is_empty() { Ok(()) } else { Err(text) }
    }

    fn play(
        &self,
        sequence: &Sequence,
        show: bool,
    ) -> Result<(Vec<String>, Vec<Difference>), String> {
        let play_on = |side: &Side| {
            play(side, sequence).map_err(|e| format!("       {:?}: {e}\n", side.kind))
        };
        let (peer, ours) = both(|| play_on(&self.peer), || play_on(&self.ours));
        let (peer, ours) = (peer?, ours?);
        if show {
            print_calls("Pacemaker", &peer);
            print_calls("ours", &ours);
        }
        let lines = peer.iter().map(|p| p.line.clone()).collect();
        Ok((lines, compare(&peer, &ours)))
    }
}

fn both<T: Send>(one: impl FnOnce() -> T + Send, other: impl FnOnce() -> T) -> (T, T) {
    thread::scope(|scope| {
        let one = scope.spawn(one);
        let other = other();
        match one.join() {
            Ok(one) => (one, other),
            Err(panic) => std::panic::resume_unwind(panic),
        }
    })
}

fn in_words(found: &Difference) -> String {
    let Difference {
        what, peer, ours, ..
    } = found;
    format!("         {what}\n           Pacemaker  {peer}\n           ours       {ours}\n")
}

fn print_calls(side: &str, played: &[Played]) {
    println!("--- {side}");
    for step in played {
        println!("{}", step.line);
        for call in &step.calls {
            let took_ms = call.end_us.map_or(0, |end| (end - call.begin_us) / 1000);
            println!(
                "  {} {:<6} {} {} -> {} ({took_ms} ms)",
                call.begin_us / 1000 % 1_000_000,
                call.node,
                call.resource,
                call.action,
                call.answer
            );
        }
        for line in &step.status {
            println!("    | {line}");
        }
    }
}

impl Report {
    fn print(&self, tally: &mut Tally) {
        println!();
        for ((name, peer, ours), calls) in &self.environment {
            let some: Vec<_> = calls.iter().take(3).map(String::as_str).collect();
            let more = calls.len().saturating_sub(some.len());
            let more = if more == 0 {
                String::new()
            } else {
                format!(" and {more} more")
            };
            println!(
                "{name}\n  Pacemaker {peer}, ours {ours}: {}{more}",
                some.join(", ")
            );
        }
        tally.check(
            &format!(
                "beside: {} differences in the environments of agents",
                self.environment.len()
            ),
            self.environment.is_empty(),
        );
        println!("\nmeant:");
        for (why, times) in &self.known {
            println!("  {times:>5}  {why}");
        }
        println!("not reproducible every time: {}", self.once);
    }
}
