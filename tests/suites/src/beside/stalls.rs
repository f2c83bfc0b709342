//! `bench stalls`: the longest stall that a cluster rides out, and how long it takes to fail over, for Systole, Debian's Pacemaker
//! and keepalived in one run.
//!
//! Each has three nodes in a lab and one service, which only notes when it is started and stopped. A stall is ridden out if
//! there is no such note and nobody is fenced. A failover lasts from the lab's record of the fault to the start on another node.

mod busy;
mod idle;
mod pair;

pub(crate) use busy::busy;
pub(crate) use idle::idle;
pub(crate) use pair::pair;

use super::side::{Kind, NODES, Setup, Side, wait};
use crate::{beside::sequence::Item, programs::executable, run};
use serde_json::Value;
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::{self, ExitCode},
    thread::{self, sleep},
    time::Duration,
};

/// The stalls that are tried, in milliseconds, until one is not ridden out.
const STALLS_MS: [u64; 6] = [500, 1_000, 2_000, 4_000, 6_000, 9_000];
/// Time in which whatever follows from a stall has begun.
const AFTERMATH: Duration = Duration::from_secs(8);
/// Time in which a cluster comes to rest, and learns that its fence device works.
const CALM: Duration = Duration::from_secs(6);
const LIMIT: Duration = Duration::from_secs(120);

/// The service, as an OCF agent and for keepalived's changes of state.
const STAMP: &str = r#"#!/bin/bash
read -r node </proc/sys/kernel/hostname
note() { echo "$1 $node ${EPOCHREALTIME/./}" >>/run/lab/told/stamps; }
case $1 in
start) note start; : >/run/stamp ;;
stop) [ -e /run/stamp ] && note stop; rm -f /run/stamp ;;
monitor) [ -e /run/stamp ] || { echo ${EPOCHREALTIME/./} >>/run/lab/told/missed; exit 7; } ;;
meta-data) echo '<resource-agent name="Stamp" version="1"><version>1.0</version><parameters/><actions/></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

/// Two backups may both become master for a moment. `notify` scripts would then run at the same time, and the loser's stop could
/// overtake its start. A FIFO keeps the order.
const KEEPALIVED: &str = r#"#!/bin/bash
link=$(ip -o -4 address show to 192.0.2.0/24 | awk '{ print $2; exit }')
cat >/run/keepalived.conf <<-END
	global_defs {
	 vrrp_notify_fifo /run/states
	}
	vrrp_instance service {
	 state BACKUP
	 nopreempt
	 interface $link
	 virtual_router_id 1
	 virtual_ipaddress {
	  192.0.2.200/24
	 }
	}
END
mkfifo /run/states
while read -r _ _ state _; do
	case $state in
	MASTER) /run/lab/told/Stamp start ;;
	BACKUP) /run/lab/told/Stamp stop ;;
	esac
done <>/run/states &
exec keepalived --dont-fork --vrrp --log-console --use-file /run/keepalived.conf >/run/keepalived.log 2>&1
"#;

/// A cluster manager, and the silence that it is told to ride out, in milliseconds, if not its default.
#[derive(Clone, Copy)]
enum Contender {
    Systole(Option<u64>),
    Pacemaker(Option<u64>),
    Keepalived,
}

const CONTENDERS: [(&str, Contender); 6] = [
    ("Systole", Contender::Systole(None)),
    ("Pacemaker", Contender::Pacemaker(None)),
    ("Systole, 0.5 s", Contender::Systole(Some(500))),
    ("Systole, 1 s", Contender::Systole(Some(1_000))),
    ("Pacemaker, `token: 500`", Contender::Pacemaker(Some(500))),
    ("keepalived", Contender::Keepalived),
];

#[derive(Clone, Copy)]
enum Fault {
    /// The node that serves stands still.
    Freeze,
    /// No packet passes between the nodes.
    Switch,
    /// The node that serves is lost by this command of the lab, which records this event.
    Loss(&'static str, &'static str),
    /// The node that serves is the coordinator too, and loses its power.
    CoordinatorLoss,
}

/// The node is kept off: a lab's node boots so fast that it could take the service back.
const POWER_LOSS: (&str, &str) = ("off --keep", "fence-request");

const FAULTS: [(&str, Fault); 6] = [
    ("longest freeze ridden out", Fault::Freeze),
    ("longest outage of the switch ridden out", Fault::Switch),
    ("failover: processes killed", Fault::Loss("kill", "crash")),
    (
        "failover: power lost, the device says so",
        Fault::Loss(POWER_LOSS.0, POWER_LOSS.1),
    ),
    (
        "failover: the coordinator's power lost",
        Fault::CoordinatorLoss,
    ),
    (
        "failover: silent, the device says \"on\"",
        Fault::Loss("silence", "silence"),
    ),
];

/// Returns the executable to measure, unless something is missing.
fn program() -> Option<PathBuf> {
    let missing = ["pacemakerd", "corosync", "keepalived"].into_iter();
    let missing: Vec<_> = missing.filter(|name| !run::exists(name)).collect();
    if !run::is_root() || !missing.is_empty() {
        eprintln!(
            "this benchmark needs root and Debian's pacemaker, corosync and keepalived; missing: {missing:?}"
        );
        return None;
    }
    let given = env::var_os("SYSTOLE_BIN").map(PathBuf::from);
    given.or_else(|| crate::programs::build("release").then(|| executable("release")))
}

/// Prints the rows of the table whose names contain `only`. The contenders run side by side, so that all meet the same load.
pub(crate) fn stalls(runs: u32, only: &str) -> ExitCode {
    let Some(program) = program() else {
        return ExitCode::FAILURE;
    };
    let faults = FAULTS.into_iter().filter(|(row, _)| row.contains(only));
    print_table(&CONTENDERS, faults, |contender, fault, dir| {
        measure(fault, runs, || Cluster::up(contender, &program, dir))
    })
}

/// Measures the cells of each row side by side, each in a folder of its own.
fn print_table<Column: Copy + Send, Row: Copy + Send>(
    columns: &[(&str, Column)],
    rows: impl Iterator<Item = (&'static str, Row)>,
    cell: impl Fn(Column, Row, &Path) -> Result<String, String> + Sync,
) -> ExitCode {
    let names = Vec::from_iter(columns.iter().map(|(name, _)| *name));
    println!("| | {} |", names.join(" | "));
    println!("|{}", "---|".repeat(columns.len() + 1));
    let mut code = ExitCode::SUCCESS;
    for (name, row) in rows {
        let cells = thread::scope(|scope| {
            let measuring = (0..).zip(columns).map(|(number, &(_, column))| {
                let dir =
                    env::temp_dir().join(format!("systole-stalls-{}-{number}", process::id()));
                let cell = &cell;
                scope.spawn(move || cell(column, row, &dir))
            });
            let measuring: Vec<_> = measuring.collect();
            let joined = measuring.into_iter().map(|thread| thread.join());
            Vec::from_iter(
                joined.map(|cell| cell.unwrap_or_else(|_| Err("it panicked".to_owned()))),
            )
        });
        if cells.iter().any(Result::is_err) {
            code = ExitCode::FAILURE;
        }
        let cells = cells
            .into_iter()
            .map(|cell| cell.unwrap_or_else(|e| format!("FAILED: {e}")));
        println!("| {name} | {} |", Vec::from_iter(cells).join(" | "));
    }
    code
}

/// Returns a cell of the table. Each stall meets a new cluster, because one that has seen a stall may be more patient.
fn measure(
    fault: Fault,
    runs: u32,
    up: impl Fn() -> Result<Cluster, String>,
) -> Result<String, String> {
    match fault {
        Fault::Loss(command, event) => return up()?.failovers(command, event, runs),
        Fault::CoordinatorLoss => return up()?.losses_of_coordinator(runs),
        Fault::Freeze | Fault::Switch => {}
    }
    let mut longest = "none".to_owned();
    for ms in STALLS_MS {
        if !up()?.rides_out(fault, ms)? {
            break;
        }
        longest = format!("{} s", ms as f64 / 1e3);
    }
    Ok(longest)
}

/// The median of some times, the best and the worst.
fn summary(mut times_ms: Vec<u64>) -> String {
    times_ms.sort_unstable();
    let seconds = |at: usize| times_ms.get(at).map_or(0.0, |ms| *ms as f64 / 1e3);
    let (median, worst) = (
        seconds(times_ms.len() / 2),
        seconds(times_ms.len().saturating_sub(1)),
    );
    format!("{median:.2} s ({:.2} to {worst:.2})", seconds(0))
}

struct Cluster {
    contender: Contender,
    side: Side,
}

/// A note of the service.
struct Stamp {
    starts: bool,
    node: String,
    at_ms: u64,
}

impl Cluster {
    fn up(contender: Contender, program: &Path, dir: &Path) -> Result<Self, String> {
        let tolerance_ms = match contender {
            Contender::Systole(ms) => ms,
            Contender::Pacemaker(_) | Contender::Keepalived => None,
        };
        let items = configuration(tolerance_ms);
        Self::up_with(contender, program, dir, Setup::USUAL, &items)
    }

    fn up_with(
        contender: Contender,
        program: &Path,
        dir: &Path,
        setup: Setup,
        items: &[Item],
    ) -> Result<Self, String> {
        let side = match contender {
            Contender::Systole(_) => Side::up_with(Kind::Ours, program, dir, false, setup)?,
            Contender::Pacemaker(token_ms) => {
                Side::up_with(Kind::Peer, program, dir, false, Setup { token_ms, ..setup })?
            }
            Contender::Keepalived => Side::boot(Kind::Peer, program, dir, false, setup)?,
        };
        side.add_agent("Stamp", STAMP)?;
        match contender {
            Contender::Keepalived => side.serve(KEEPALIVED)?,
            Contender::Systole(_) | Contender::Pacemaker(_) => side.load(items)?,
        }
        let cluster = Self { contender, side };
        cluster.recover()?;
        Ok(cluster)
    }

    fn failovers(&self, command: &str, event: &str, runs: u32) -> Result<String, String> {
        let mut times_ms = Vec::new();
        for run in 0..runs {
            if run > 0 {
                self.recover()?;
            }
            times_ms.push(self.failover_ms(command, event)?);
        }
        Ok(summary(times_ms))
    }

    fn losses_of_coordinator(&self, runs: u32) -> Result<String, String> {
        let mut times_ms = Vec::new();
        for _ in 0..runs {
            // With keepalived, the node that serves is the only one that leads.
            if !matches!(self.contender, Contender::Keepalived) {
                let coordinator = self.coordinator()?;
                let moves = format!("crm_resource --move -r service --node {coordinator}");
                // It is refused if the service is there already.
                self.side.run(coordinator, &moves);
                wait(LIMIT, || self.serving().is_ok_and(|it| it == coordinator));
                self.side
                    .run(coordinator, "crm_resource --clear -r service");
                sleep(CALM);
                if self.serving()? != self.coordinator()? {
                    return Err("the service does not run on the coordinator".to_owned());
                }
            }
            times_ms.push(self.failover_ms(POWER_LOSS.0, POWER_LOSS.1)?);
            self.recover()?;
        }
        Ok(summary(times_ms))
    }

    fn coordinator(&self) -> Result<&'static str, String> {
        let said = self.side.run(NODES[0], "crmadmin -D").text;
        let named = NODES.into_iter().find(|it| said.contains(it));
        named.ok_or_else(|| format!("no coordinator: {said}"))
    }

    fn rides_out(&self, fault: Fault, ms: u64) -> Result<bool, String> {
        let traces = || (self.stamps().len(), self.times_of("fence-request").len());
        let (before, node) = (traces(), self.serving()?);
        let (begin, end): (&[&str], &[&str]) = match fault {
            Fault::Freeze => (&["pause", &node], &["resume", &node]),
            _ => (&["lose", "100"], &["heal"]),
        };
        self.side.lab(begin)?;
        sleep(Duration::from_millis(ms));
        // A node that has been fenced cannot be resumed.
        let ended = self.side.lab(end);
        sleep(AFTERMATH);
        if traces() != before {
            return Ok(false);
        }
        ended.map(|()| true)
    }

    fn failover_ms(&self, command: &str, event: &str) -> Result<u64, String> {
        let (node, before) = (self.serving()?, self.times_of(event).len());
        let known = self.stamps().len();
        self.side
            .lab(&Vec::from_iter(command.split(' ').chain([&*node])))?;
        let moved = || {
            let mut new = self.stamps().into_iter().skip(known);
            new.find(|stamp| stamp.starts && stamp.node != node)
        };
        wait(LIMIT, || moved().is_some());
        let started = moved().ok_or_else(|| format!("no failover from {node}"))?;
        let fault_ms = self.times_of(event).get(before).copied();
        let fault_ms = fault_ms.ok_or_else(|| format!("the lab has recorded no {event}"))?;
        if matches!(self.contender, Contender::Keepalived) {
            // Nothing fences the node there.
            self.side.lab(&["off", &node])?;
            self.side.lab(&["heal"])?;
        }
        Ok(started.at_ms.saturating_sub(fault_ms))
    }

    /// Switches every node on, and waits until the cluster is whole and at rest.
    fn recover(&self) -> Result<(), String> {
        let is_whole = || {
            for node in self.side.nodes() {
                // Refused while it is on or being fenced.
                let _ = self.side.lab(&["on", node]);
            }
            let has_members =
                matches!(self.contender, Contender::Keepalived) || self.side.everybody_is_there();
            sleep(Duration::from_secs(1));
            has_members && self.serving().is_ok()
        };
        if !wait(LIMIT, is_whole) {
            return Err("the cluster did not become whole".to_owned());
        }
        sleep(CALM);
        Ok(())
    }

    /// The node that started the service last, and has not stopped it.
    fn serving(&self) -> Result<String, String> {
        let mut nodes = Vec::new();
        for stamp in self.stamps() {
            nodes.retain(|node| *node != stamp.node);
            nodes.extend(stamp.starts.then_some(stamp.node));
        }
        nodes
            .pop()
            .ok_or_else(|| "the service runs nowhere".to_owned())
    }

    fn stamps(&self) -> Vec<Stamp> {
        let text = fs::read_to_string(self.side.exchange_dir().join("stamps")).unwrap_or_default();
        let stamp = |line: &str| {
            let mut words = line.split(' ');
            Some(Stamp {
                starts: words.next()? == "start",
                node: words.next()?.to_owned(),
                at_ms: words.next()?.parse::<u64>().ok()? / 1_000,
            })
        };
        text.lines().filter_map(stamp).collect()
    }

    /// When the lab recorded events of this kind, in milliseconds since the epoch.
    fn times_of(&self, kind: &str) -> Vec<u64> {
        let text = fs::read_to_string(self.side.events()).unwrap_or_default();
        let events = text
            .lines()
            .filter_map(|l| serde_json::from_str::<Value>(l).ok());
        let of_kind = events.filter(|event| event["event"] == kind);
        of_kind
            .filter_map(|event| event["wall_ms"].as_u64())
            .collect()
    }
}

/// A fence device, and a service that stays where it is.
fn configuration(tolerance_ms: Option<u64>) -> Vec<Item> {
    let pair =
        |name: &str, value: &str| format!(r#"<nvpair id="{name}" name="{name}" value="{value}"/>"#);
    let tolerance = tolerance_ms.map(|ms| pair("stall-tolerance", &format!("{ms}ms")));
    let options = pair("stonith-enabled", "true") + &tolerance.unwrap_or_default();
    let (stays, device) = (
        pair("resource-stickiness", "100"),
        super::sequence::FENCE_AGENT,
    );
    let socket = pair("socket", "/run/lab/fence.sock");
    let monitor = r#"<operations><op id="check" name="monitor" interval="10s"/></operations>"#;
    let items = [
        (
            "crm_config",
            format!(r#"<cluster_property_set id="options">{options}</cluster_property_set>"#),
        ),
        (
            "rsc_defaults",
            format!(r#"<meta_attributes id="stays">{stays}</meta_attributes>"#),
        ),
        (
            "resources",
            format!(
                r#"<primitive id="power" class="stonith" type="{device}"><instance_attributes id="switch">{socket}</instance_attributes></primitive>"#
            ),
        ),
        (
            "resources",
            format!(
                r#"<primitive id="service" class="ocf" provider="beside" type="Stamp">{monitor}</primitive>"#
            ),
        ),
    ];
    let id = String::new;
    Vec::from(items.map(|(section, xml)| Item {
        section,
        id: id(),
        xml,
    }))
}
