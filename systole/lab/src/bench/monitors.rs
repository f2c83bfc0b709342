//! Runs thousands of recurring monitors of Debian's agent `Dummy` on one node. Measures how long their resources take to start,
//! how late the monitors begin, and how much processor time crmd uses besides the agents' own shells. Then measures the same next
//! to agents that hang.

use super::{Figures, rest::processes};
use crate::{
    clock::Moment,
    cluster::Cluster,
    error::{LabError, While, said},
    statistics::median,
    up::unpack,
    wait::wait_for,
};
use clap::Args;
use ocf_runner::{Action, Config, Runner};
use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    process::{Command, Stdio},
    thread::sleep,
    time::{Duration, Instant},
};

#[derive(Args)]
pub(super) struct Options {
    /// Number of resources, each with one monitor.
    #[arg(long, default_value_t = 1_000)]
    resources: u32,
    /// Monitor interval in seconds.
    #[arg(long, default_value_t = 10)]
    interval_s: u64,
    /// Duration of each of the two measurements in seconds.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Number of resources whose monitors hang during the second measurement.
    #[arg(long, default_value_t = 10)]
    hanging: u32,
    /// Node for the resources [default: the first].
    #[arg(long)]
    node: Option<String>,
}

/// Our agents: one logs its runs (and needs Debian's `Dummy`), one hangs.
const AGENTS: [(&str, &str); 2] = [
    ("bench/Dummy", include_str!("monitors/Dummy")),
    ("bench/Hangs", include_str!("monitors/Hangs")),
];
const DEBIANS: &str = "/usr/lib/ocf/resource.d/heartbeat/Dummy";
/// Name, in the folder that all nodes share, of the agents' log and of the file that makes them hang.
const NOTES: &str = "bench-monitors";
const HANG: &str = "bench-hang";
/// Prefix of the ids of everything that is created here.
const OWN: &str = "bench-monitors-";

/// Time limit for a configuration change.
const CHANGE_LIMIT: Duration = Duration::from_secs(60);
/// Time limit for a thousand resources to start or stop.
const START_LIMIT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(100);
/// Number of runs of an agent without a cluster.
const BARE_RUNS: usize = 200;

pub(super) fn measure(cluster: &Cluster<'_>, options: &Options) -> Result<Figures, LabError> {
    if !Path::new(DEBIANS).exists() {
        return said(format!("there is no {DEBIANS}: install resource-agents"));
    }
    cluster.settle()?;
    let nodes = &cluster.lab.spec().nodes;
    let Some(node) = options.node.as_ref().or(nodes.first()) else {
        return said("the lab has no nodes");
    };
    for (name, text) in AGENTS {
        let file = cluster.lab.layout().agents().join(name);
        unpack(&file, text).during(|| format!("write {}", file.display()))?;
    }
    let mut figures = Figures::default();
    let bare_ms = bare(&mut figures)?;
    let least_s = bare_ms * f64::from(options.resources) / processors() / 1_000.0;
    figures.set("starting_least_s", least_s);

    let before = cluster.coordinator()?.cib(CHANGE_LIMIT)?;
    let began = Instant::now();
    configure(cluster, options, node)?;
    rest(cluster, "the start and monitoring of every resource")?;
    figures.set("starting_s", began.elapsed().as_secs_f64());

    println!(
        "  all are running; measuring for {} s, twice",
        options.seconds
    );
    look(cluster, options, node, "", &mut figures)?;
    let hang = cluster.lab.layout().shared().join(HANG);
    fs::write(&hang, "").during(|| format!("write {}", hang.display()))?;
    sleep(Duration::from_secs(options.interval_s));
    look(cluster, options, node, "beside_hanging_", &mut figures)?;
    fs::remove_file(&hang).during(|| format!("remove {}", hang.display()))?;

    let configuration = before.child("configuration");
    for section in ["constraints", "resources"] {
        if let Some(old) = configuration.and_then(|c| c.child(section)) {
            let client = cluster.coordinator()?;
            client.change("replace", section, &old.to_xml(), CHANGE_LIMIT)?;
        }
    }
    let began = Instant::now();
    rest(cluster, "the stop of every resource")?;
    figures.set("stopping_s", began.elapsed().as_secs_f64());
    Ok(figures)
}

fn processors() -> f64 {
    std::thread::available_parallelism().map_or(1.0, |n| n.get() as f64)
}

/// Waits until the cluster is idle.
fn rest(cluster: &Cluster<'_>, what: &str) -> Result<(), LabError> {
    // Wait until the last change must have been noticed.
    sleep(POLL);
    wait_for(what, START_LIMIT, POLL, || {
        Ok(cluster.view()?.idle.then_some(()))
    })
}

/// Creates the resources and ties them to one node, without probes on other nodes.
fn configure(cluster: &Cluster<'_>, options: &Options, node: &str) -> Result<(), LabError> {
    let place = format!(
        r#"<rsc_location id="{OWN}place" rsc-pattern="^{OWN}" node="{node}" score="INFINITY" resource-discovery="exclusive"/>"#
    );
    let client = cluster.coordinator()?;
    client.change("create", "constraints", &place, CHANGE_LIMIT)?;
    let primitive = |kind: &str, number: u32, timeout_s: u64| {
        let id = format!("{OWN}{kind}-{number}");
        format!(
            r#"<primitive id="{id}" class="ocf" provider="bench" type="{kind}"><operations><op id="{id}-monitor" name="monitor" interval="{}s" timeout="{timeout_s}s"/></operations></primitive>"#,
            options.interval_s
        )
    };
    let many = (0..options.resources).map(|n| primitive("Dummy", n, 20));
    // They hang for as long as the measurement lasts.
    let patience_s = 2 * (options.seconds + options.interval_s);
    let hanging = (0..options.hanging).map(|n| primitive("Hangs", n, patience_s));
    let all: String = many.chain(hanging).collect();
    let all = format!("<resources>{all}</resources>");
    client.modify("resources", &all, CHANGE_LIMIT)
}

/// Measures the monitors for a while and records figures with this prefix.
fn look(
    cluster: &Cluster<'_>,
    options: &Options,
    node: &str,
    prefix: &str,
    figures: &mut Figures,
) -> Result<(), LabError> {
    let cpu_ns = || {
        let all = processes(cluster.lab.layout(), &cluster.lab.spec().nodes);
        let crmd = all
            .values()
            .filter(|p| p.node == node && p.daemon == "crmd");
        crmd.map(|p| p.cpu_ns).sum::<u64>()
    };
    let (from, before) = (Moment::now(), cpu_ns());
    sleep(Duration::from_secs(options.seconds));
    let (to, after) = (Moment::now(), cpu_ns());
    let cpu_ms = after.saturating_sub(before) as f64 / 1e6;
    let elapsed_ms = to.boottime_ms - from.boottime_ms;

    let notes = cluster.lab.layout().shared().join(NOTES);
    let text = fs::read_to_string(&notes).during(|| format!("read {}", notes.display()))?;
    let interval_ms = options.interval_s as f64 * 1_000.0;
    let late_ms = lateness_ms(&text, interval_ms, (from.boottime_ms, to.boottime_ms));
    let at = |part: f64| {
        let place = (late_ms.len() as f64 * part) as usize;
        late_ms.get(place.min(late_ms.len().saturating_sub(1)))
    };
    let at = |part: f64| at(part).copied().unwrap_or_default();
    let mut set = |name: &str, value: f64| figures.set(&format!("{prefix}{name}"), value);
    set("monitors", late_ms.len() as f64);
    set("late_median_ms", at(0.5));
    set("late_p99_ms", at(0.99));
    set("late_worst_ms", at(1.0));
    set("crmd_cpu_percent", cpu_ms / elapsed_ms * 100.0);
    set("crmd_ms_each", cpu_ms / late_ms.len().max(1) as f64);
    let least = f64::from(options.resources) * elapsed_ms / interval_ms * 0.9;
    figures.expect(late_ms.len() as f64 >= least, || {
        format!(
            "only {} monitors ran, expected at least {least}",
            late_ms.len()
        )
    });
    let view = cluster.view()?;
    figures.expect(view.members.iter().all(|m| m.state == "online"), || {
        "a member is not online".into()
    });
    Ok(())
}

/// Returns how much more than one interval has passed between the end of a monitor and the begin of the next one, sorted, for
/// monitors that began within a time span.
fn lateness_ms(notes: &str, interval_ms: f64, (from_ms, to_ms): (f64, f64)) -> Vec<f64> {
    let mut ended_ms: BTreeMap<&str, f64> = BTreeMap::new();
    let mut late_ms = Vec::new();
    for line in notes.lines() {
        let mut words = line.split_whitespace();
        let mut ms = || words.next()?.parse::<f64>().ok().map(|s| s * 1_000.0);
        let (Some(began), Some(ended), Some(every)) = (ms(), ms(), ms()) else {
            continue;
        };
        let Some(resource) = words.next().filter(|_| every > 0.0) else {
            continue;
        };
        let last = ended_ms.insert(resource, ended);
        if let Some(last) = last.filter(|_| (from_ms..to_ms).contains(&began)) {
            late_ms.push((began - last - interval_ms).max(0.0));
        }
    }
    late_ms.sort_by(f64::total_cmp);
    late_ms
}

/// Measures the agent without a cluster: the machine's own limit. Returns the processor time of a probe, a start and a monitor
/// together, in milliseconds.
fn bare(figures: &mut Figures) -> Result<f64, LabError> {
    let scratch = tempfile::tempdir().during(|| "make a directory".into())?;
    let runner = Runner::new(Config {
        scratch_dir: Some(scratch.path().to_owned()),
        ..Config::default()
    });
    let call = |operation: &str, interval_ms| Action {
        resource: "bench".into(),
        class: "ocf".into(),
        provider: Some("heartbeat".into()),
        kind: "Dummy".into(),
        operation: operation.into(),
        interval_ms,
        timeout_ms: 20_000,
        ..Action::default()
    };
    let monitor = call("monitor", 10_000);
    let mut together_ms = cpu_ms(&runner, &call("monitor", 0))?;
    together_ms += cpu_ms(&runner, &call("start", 0))?;
    let monitor_ms = cpu_ms(&runner, &monitor)?;
    figures.set("bare_monitor_cpu_ms", monitor_ms);
    figures.set("overhead_ms", overhead_ms(&runner, &monitor)?);
    Ok(together_ms + monitor_ms)
}

/// Returns a shell command with the environment that a cluster gives the agent.
fn shell(runner: &Runner, action: &Action, words: &[&str]) -> Command {
    let mut command = Command::new("sh");
    command
        .args(words)
        .args([DEBIANS, &action.operation])
        .env_clear()
        .envs(runner.environment(action))
        .stdin(Stdio::null())
        .stderr(Stdio::null());
    command
}

/// Returns the processor time of an operation, as measured by the shell.
fn cpu_ms(runner: &Runner, action: &Action) -> Result<f64, LabError> {
    let script =
        format!("i=0; while [ $i -lt {BARE_RUNS} ]; do i=$((i+1)); sh \"$@\" >&2; done; times");
    let printed = shell(runner, action, &["-c", &script, "sh"]).output();
    let printed = printed.during(|| format!("run {DEBIANS}"))?.stdout;
    // The second line has the times of child processes: 0m0.28s 0m0.12s
    let printed = String::from_utf8_lossy_owned(printed);
    let times = printed
        .lines()
        .nth(1)
        .unwrap_or_default()
        .split_whitespace();
    let seconds = times.filter_map(|t| {
        let (minutes, seconds) = t.strip_suffix('s')?.split_once('m')?;
        Some(minutes.parse::<f64>().ok()? * 60.0 + seconds.parse::<f64>().ok()?)
    });
    Ok(seconds.sum::<f64>() * 1_000.0 / BARE_RUNS as f64)
}

/// Returns how much longer an operation takes when crmd's runner runs it than with a plain `sh AGENT`: the difference of medians
/// of alternating runs.
fn overhead_ms(runner: &Runner, action: &Action) -> Result<f64, LabError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .during(|| "start a runtime".into())?;
    let (mut plain, mut ours) = (Vec::new(), Vec::new());
    for _ in 0..BARE_RUNS {
        let began = Instant::now();
        let mut mere = shell(runner, action, &[]);
        let ended = mere.stdout(Stdio::null()).status();
        ended.during(|| format!("run {DEBIANS}"))?;
        plain.push(began.elapsed().as_secs_f64() * 1_000.0);
        let began = Instant::now();
        runtime.block_on(runner.run(action, |_, _| {}));
        ours.push(began.elapsed().as_secs_f64() * 1_000.0);
    }
    Ok(median(&ours) - median(&plain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lateness_is_counted_from_the_end_of_the_last_monitor() {
        let notes = "1.00 1.01 0 a\n2.00 2.01 10000 a\n2.00 2.50 10000 b\n12.03 12.04 10000 a\n12.50 12.51 10000 b\n\
            22.04 22.05 10000 a\n";
        let found = lateness_ms(notes, 10_000.0, (0.0, 20_000.0));
        let found: Vec<i64> = found.iter().map(|ms| ms.round() as i64).collect();
        assert_eq!(found, [0, 20]);
    }
}
