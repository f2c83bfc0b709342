//! `soak`: everything that takes long, or needs servers, Pacemaker or its clients. It tests the release build.

use crate::{bench_cluster::DRILLS, beside, clients, conformance, days, differential, fuzz};
use std::{
    process::Command,
    time::{Duration, Instant},
};
use xtask::{
    checks, deb, packages,
    programs::{self, BUILD, executable},
    run::{self, Show},
    simulate::{ShellArgs, SimArgs, linearizability, sim, sim_shell},
    tally::Tally,
    testing::{Choice, Tier},
};

/// What is installed besides the packages of `test`.
const SERVERS_AND_PEERS: &[&str] = &[
    "booth-pacemaker",
    "corosync",
    "crmsh",
    "debootstrap",
    "openssh-server",
    "pacemaker",
    "pacemaker-cli-utils",
    "pacemaker-resource-agents",
    "patch",
    "pcs",
    "prometheus-hacluster-exporter",
    "xmlstarlet",
];

/// Endurance tests that take minutes. The number is the value of the last option.
const ENDURANCE: [(&str, u64); 9] = [
    ("bench loss --minutes", 10),
    ("bench loss --percent 30 --may-lose-members --minutes", 5),
    ("bench takeovers --nodes 2 --runs", 100),
    ("bench takeovers --nodes 4 --runs", 100),
    ("drill partition --half --runs", 5),
    ("drill one-by-one --nodes 5 --runs", 5),
    ("drill node-silent --power watchdog --runs", 5),
    ("bench crashes --minutes", 5),
    ("bench busy --minutes", 10),
];

/// How long each target is fuzzed.
const FUZZING_S: u64 = 600;

/// With a time limit below this, the suites that merely repeat something are shortened in proportion.
const FULL_MINUTES: u64 = 60;

/// Runs every suite once, then new seeds and drills in a lab in turn, until the time is up or something fails.
pub(crate) fn soak(minutes: u64, mut tally: Tally) -> Tally {
    let end = Instant::now() + Duration::from_secs(minutes * 60);
    packages::install(&[packages::TOOLS, SERVERS_AND_PEERS].concat(), &mut tally);
    conformance(&mut tally);
    if tally.failed() > 0 {
        return tally;
    }
    tally = checks::test(Tier::Soak, &Choice::default(), tally);
    let share = |full: u64| (full * minutes / FULL_MINUTES).clamp(1, full);
    peers(share(differential::MANY), &mut tally);
    tally.group("an administrator's days");
    days::few(&mut tally);
    tally.group("endurance");
    for (words, full) in ENDURANCE {
        let line = format!("{words} {}", share(full));
        let mut command = Command::new(executable("release"));
        let outcome = run::run(command.args(line.split(' ')), Show::Everything, BUILD);
        tally.check(&line, outcome.ok);
    }
    tally = simulated(share, tally);
    tally.group("fuzzing");
    fuzz::targets(None, share(FUZZING_S), &mut tally);
    until(end, tally)
}

/// Makes the release build, and compares it with what was recorded of Pacemaker.
pub(crate) fn conformance(tally: &mut Tally) {
    tally.group("release build");
    let is_built = programs::build("release");
    tally.check("release build", is_built);
    if is_built {
        tally.group("recorded decisions and answers");
        conformance::scheduler(tally, &executable("release"));
        conformance::cli::tools(tally, &executable("release"));
    }
}

fn peers(seeds: u64, tally: &mut Tally) {
    tally.group("beside Debian's Pacemaker");
    differential::many(seeds, tally);
    beside::few(tally);
    tally.group("existing Pacemaker clients");
    clients::few(tally);
    tally.group("a Debian package");
    deb::few(tally);
}

/// Runs simulated clusters, and proves that their checkers detect lying hardware and disabled rules.
fn simulated(share: impl Fn(u64) -> u64, mut tally: Tally) -> Tally {
    tally.group("simulated clusters");
    let shells = [
        ShellArgs {
            runs: share(24),
            ..ShellArgs::default()
        },
        ShellArgs {
            runs: share(4),
            twice: true,
            ..ShellArgs::default()
        },
        ShellArgs {
            runs: 6,
            lying_disks: true,
            ..ShellArgs::default()
        },
        // Such a lie has an effect in about every second seed.
        ShellArgs {
            runs: 16,
            lying_switches: true,
            ..ShellArgs::default()
        },
    ];
    for args in shells {
        tally = sim_shell(&args, tally);
    }
    for (enumerate, sample) in [(Some(4), None), (None, Some(14))] {
        let scripts = SimArgs {
            enumerate,
            sample,
            runs: Some(500),
            ..SimArgs::default()
        };
        tally = sim(&scripts, tally);
    }
    let mutations = SimArgs {
        mutations: true,
        ..SimArgs::default()
    };
    linearizability(sim(&mutations, tally))
}

fn until(end: Instant, mut tally: Tally) -> Tally {
    tally.group("new seeds and drills");
    let mut seed = 1_000_000;
    while Instant::now() < end && tally.failed() == 0 {
        let round = SimArgs {
            runs: Some(5000),
            seed: Some(seed),
            ..SimArgs::default()
        };
        tally = sim(&round, tally);
        seed += 5000;
        for drill in DRILLS {
            let mut command = Command::new(executable("release"));
            let outcome = run::run(
                command.args(["drill", drill, "--runs", "5"]),
                Show::OnlyFailure,
                BUILD,
            );
            tally.check(&format!("drill {drill}"), outcome.ok);
        }
    }
    tally
}
