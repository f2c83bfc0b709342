//! `bench cluster`: prints tables with the results of every drill, the speed of a cluster and its resource usage while idle.
//! `bench sizes`: the same cluster with more resources, and with more nodes. `bench age`: a young and an old one.
//!
//! It measures nothing itself: every figure comes from a report of `systole drill` or `systole bench`.

use crate::{
    bench_tools::SIZES,
    programs::{self, executable},
    run::{self, Show},
};
use serde_json::{Map, Value};
use std::{
    fs,
    process::{Command, ExitCode},
    time::Duration,
};

/// In table order.
pub(crate) const DRILLS: [&str; 16] = [
    "node-crash",
    "power-loss",
    "pause",
    "one-way-cut",
    "device-dead",
    "old-disk",
    "cold-start",
    "node-silent",
    "partition",
    "double-crash",
    "link-loss",
    "full-restart",
    "disk-full",
    "planned-move",
    "resource-crash",
    "daemon-crash",
];
/// Time limit for all runs of a drill, or for one benchmark.
const DEADLINE: Duration = Duration::from_secs(20 * 60);

/// A figure of `systole bench`, its target, and Pacemaker's value.
struct Wanted {
    bench: &'static [&'static str],
    figure: &'static str,
    wanted: &'static str,
    holds: fn(f64) -> bool,
    pacemaker: &'static str,
}

const FIGURES: [Wanted; 5] = [
    Wanted {
        bench: &["shell"],
        figure: "writes_per_s",
        wanted: "> 60",
        holds: |value| value > 60.0,
        pacemaker: "27, not by consensus",
    },
    Wanted {
        bench: &["writes", "--connections", "64"],
        figure: "writes_per_s",
        wanted: "> 1000",
        holds: |value| value > 1000.0,
        pacemaker: "",
    },
    Wanted {
        bench: &["rest"],
        figure: "most_pss_mib",
        wanted: "< 40",
        holds: |value| value < 40.0,
        pacemaker: "128 to 146",
    },
    Wanted {
        bench: &["rest"],
        figure: "most_cpu_percent",
        wanted: "< 0.5",
        holds: |value| value < 0.5,
        pacemaker: "0.75",
    },
    Wanted {
        bench: &["rest"],
        figure: "monitoring_most_cpu_percent",
        wanted: "with a monitor every second",
        holds: |_| true,
        pacemaker: "",
    },
];

/// Runs every drill `runs` times, each in its own lab, then measures the figures.
pub(crate) fn cluster(runs: u32) -> ExitCode {
    if !programs::build("release") {
        return ExitCode::FAILURE;
    }
    let mut ok = true;
    println!("| drill | measure | runs | median | worst |\n|---|---|---|---|---|");
    for drill in DRILLS {
        match measured(&["drill", drill, "--runs", &runs.to_string()]) {
            Some((report, well)) => {
                ok &= well & print_report(drill, &report);
                if !well {
                    println!("| {drill} | **an expectation did not hold** | | | |");
                }
            }
            None => {
                println!("| {drill} | failed | | | |");
                ok = false;
            }
        }
    }
    println!("\n| bench | figure | measured | wanted | Pacemaker 2.1.5 |\n|---|---|---|---|---|");
    for wanted in FIGURES {
        ok &= print_figure(&wanted);
    }
    if ok {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Runs `systole bench size` at each size, and prints the figures side by side.
pub(crate) fn sizes(runs: u32) -> ExitCode {
    if !programs::build("release") {
        return ExitCode::FAILURE;
    }
    let [few, many] = SIZES;
    let reports = [(3, few), (3, many), (32, 32)].map(|(nodes, resources)| {
        let command = format!("bench size --nodes {nodes} --resources {resources} --runs {runs}");
        measured(&command.split(' ').collect::<Vec<_>>())
    });
    println!(
        "| figure | 3 nodes, {few} resources | {many} | times | 32 nodes, 32 resources |\n|---|---|---|---|---|"
    );
    let all = reports
        .each_ref()
        .map(|r| r.as_ref()?.0.get("figures")?.as_object());
    for name in all
        .iter()
        .flatten()
        .take(1)
        .flat_map(|figures| figures.keys())
    {
        let value = |figures: Option<&Map<String, Value>>| figures?.get(name)?.as_f64();
        let [small, large, wide] = all.map(|figures| value(figures).unwrap_or(f64::NAN));
        println!(
            "| {name} | {small:.0} | {large:.0} | {:.1} | {wide:.0} |",
            large / small
        );
    }
    match reports.iter().all(|r| matches!(r, Some((_, true)))) {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    }
}

/// Runs `systole bench age` in a time namespace, whose clocks pass 2³² ms a little after the start.
pub(crate) fn age() -> ExitCode {
    const BEGINS_S: i64 = (1 << 32) / 1_000 - 30;
    if !programs::build("release") {
        return ExitCode::FAILURE;
    }
    let uptime = fs::read_to_string("/proc/uptime").unwrap_or_default();
    let uptime_s = uptime.split('.').next().and_then(|s| s.parse::<i64>().ok());
    let offset = (BEGINS_S - uptime_s.unwrap_or(0)).to_string();
    let mut command = Command::new("unshare");
    command.args([
        "--time",
        "--boottime",
        &offset,
        "--monotonic",
        &offset,
        "--fork",
        "--kill-child",
    ]);
    command.arg(executable("release")).args(["bench", "age"]);
    match run::run(&mut command, Show::Everything, 3 * DEADLINE).ok {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    }
}

/// Runs a command of the executable that writes a report. Returns the report and whether the command succeeded.
fn measured(words: &[&str]) -> Option<(Value, bool)> {
    let file = run::target().join("bench.json");
    let _ = fs::remove_file(&file);
    let mut command = Command::new(executable("release"));
    command.args(words).arg("--json").arg(&file);
    let outcome = run::run(&mut command, Show::OnlyFailure, DEADLINE);
    let report = serde_json::from_slice(&fs::read(&file).ok()?).ok()?;
    Some((report, outcome.ok))
}

/// Prints one row for each time span (`…_ms`) of the runs.
fn print_report(drill: &str, report: &Value) -> bool {
    let Some(runs) = report.get("runs").and_then(|r| r.as_array()) else {
        return false;
    };
    let first = runs.first().and_then(|r| r.as_object());
    for key in first
        .into_iter()
        .flat_map(|r| r.keys())
        .filter(|k| k.ends_with("_ms"))
    {
        let values: Vec<f64> = runs.iter().filter_map(|r| r.get(key)?.as_f64()).collect();
        let Some(median) = report.get(key).and_then(Value::as_f64) else {
            continue;
        };
        let worst = values.iter().copied().reduce(f64::max).unwrap_or_default();
        println!(
            "| {drill} | {key} | {} | {median:.1} | {worst:.1} |",
            values.len()
        );
    }
    true
}

fn print_figure(wanted: &Wanted) -> bool {
    let name = wanted.bench.join(" ");
    let words: Vec<&str> = ["bench"].iter().chain(wanted.bench).copied().collect();
    let found = measured(&words).and_then(|(report, well)| {
        Some((report.get("figures")?.get(wanted.figure)?.as_f64()?, well))
    });
    let (
        Wanted {
            figure, pacemaker, ..
        },
        should,
    ) = (wanted, wanted.wanted);
    let Some((value, well)) = found else {
        println!("| {name} | {figure} | failed | {should} | {pacemaker} |");
        return false;
    };
    let holds = well && (wanted.holds)(value);
    let mark = if holds { "" } else { " **missed**" };
    println!("| {name} | {figure} | {value:.2}{mark} | {should} | {pacemaker} |");
    holds
}
