//! `bench busy`: how long a service takes to come back or to move while another resource takes a minute for an operation. The two
//! are unrelated, or they share a storage clone, a label and capacity.
//!
//! Neither runs on the coordinator. A time ends when the service starts, and begins with the loss of power, with the monitor that finds
//! the crash, or with the command that moves it.

mod instances;

use super::{CALM, Cluster, Contender, LIMIT, NODES, configuration, program, summary, wait};
use crate::beside::{now_ms, sequence::Item, side::Side};
use std::{
    env, fs,
    path::Path,
    process::{self, ExitCode},
    thread::{self, sleep},
    time::Duration,
};

/// The other resource. The operation that has a file takes 60 s, or until the file is removed.
const SLOW: &str = r#"#!/bin/bash
operation=$1; [ "$1 ${OCF_RESKEY_CRM_meta_interval:-0}" = "monitor 0" ] && operation=probe
file=/run/lab/told/slow.$operation
if [ -e $file ]; then
	echo begun >$file
	while [ -e $file ] && [ $SECONDS -lt 60 ]; do sleep 0.5; done
	rm -f $file
fi
case $1 in
start) : >/run/slow ;;
stop) rm -f /run/slow ;;
monitor) [ -e /run/slow ] || exit 7 ;;
meta-data) echo '<resource-agent name="Slow" version="1"><version>1.0</version><parameters/><actions/></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

/// The storage that both need on a shared site.
const STORE: &str = r#"#!/bin/bash
case $1 in
start) : >/run/store ;;
stop) rm -f /run/store ;;
monitor) [ -e /run/store ] || exit 7 ;;
meta-data) echo '<resource-agent name="Store" version="1"><version>1.0</version><parameters/><actions/></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

/// The slow operation, if there is one.
const NEIGHBOURS: [Option<&str>; 4] = [None, Some("start"), Some("stop"), Some("probe")];

#[derive(Clone, Copy)]
enum Event {
    PowerLoss,
    Crash,
    Move,
}

#[derive(Clone, Copy)]
struct Row {
    event: Event,
    is_shared: bool,
}

const ROWS: [(&str, Event, bool); 6] = [
    ("power loss", Event::PowerLoss, false),
    ("crash", Event::Crash, false),
    ("move", Event::Move, false),
    ("power loss, shared", Event::PowerLoss, true),
    ("crash, shared", Event::Crash, true),
    ("move, shared", Event::Move, true),
];

/// Prints the rows of both tables whose names contain `only`.
pub(crate) fn busy(runs: u32, only: &str) -> ExitCode {
    let codes = [print_table(runs, only), instances::print_table(runs, only)];
    let failure = codes.into_iter().find(|it| *it != ExitCode::SUCCESS);
    failure.unwrap_or(ExitCode::SUCCESS)
}

/// Prints the first table. Pacemaker has a lab for each column, because it waits for the whole minute.
fn print_table(runs: u32, only: &str) -> ExitCode {
    if !ROWS.iter().any(|it| it.0.contains(only)) {
        return ExitCode::SUCCESS;
    }
    let Some(program) = program() else {
        return ExitCode::FAILURE;
    };
    println!(
        "| | | idle | beside a start | beside a stop | beside a probe |\n|---|---|---|---|---|---|"
    );
    let mut code = ExitCode::SUCCESS;
    for (title, event, is_shared) in ROWS.into_iter().filter(|it| it.0.contains(only)) {
        let row = Row { event, is_shared };
        let measure = |contender, name: &str, neighbours: &[Option<&str>]| {
            let dir = env::temp_dir().join(format!("systole-busy-{}-{name}", process::id()));
            cells(contender, &program, &dir, row, neighbours, runs)
        };
        let (ours, peer) = thread::scope(|scope| {
            let peers = NEIGHBOURS.map(|it| {
                scope
                    .spawn(move || measure(Contender::Pacemaker(None), it.unwrap_or("idle"), &[it]))
            });
            let ours = measure(Contender::Systole(None), "ours", &NEIGHBOURS);
            let peers = peers.map(|it| it.join().unwrap_or_else(|_| Err("it panicked".to_owned())));
            let peer: Result<Vec<_>, _> = peers.into_iter().collect();
            (ours, peer.map(|cells| cells.concat()))
        });
        for (name, cells) in [("Systole", ours), ("Pacemaker", peer)] {
            let cells = cells.unwrap_or_else(|error| {
                code = ExitCode::FAILURE;
                vec![format!("FAILED: {error}")]
            });
            println!("| {title} | {name} | {} |", cells.join(" | "));
        }
    }
    println!();
    code
}

/// Measures beside each neighbour in turn, so that all meet the same load.
fn cells(
    contender: Contender,
    program: &Path,
    dir: &Path,
    row: Row,
    neighbours: &[Option<&str>],
    runs: u32,
) -> Result<Vec<String>, String> {
    let cluster = Cluster::up(contender, program, dir)?;
    cluster.side.add_agent("Slow", SLOW)?;
    cluster.side.add_agent("Store", STORE)?;
    let mut times_ms = vec![Vec::new(); neighbours.len()];
    for _ in 0..runs {
        for (neighbour, times_ms) in neighbours.iter().zip(&mut times_ms) {
            times_ms.push(cluster.time_beside(row, *neighbour)?);
        }
    }
    Ok(times_ms.into_iter().map(summary).collect())
}

/// Returns the three nodes, with the coordinator first.
fn coordinator_and_others(side: &Side) -> Result<[&'static str; 3], String> {
    let said = side.run(NODES[0], "crmadmin -D").text;
    let (leads, others): (Vec<_>, Vec<_>) = NODES.into_iter().partition(|it| said.contains(it));
    match (&*leads, &*others) {
        (&[coordinator], &[one, other]) => Ok([coordinator, one, other]),
        _ => Err(format!("no coordinator: {said}")),
    }
}

impl Cluster {
    fn time_beside(&self, row: Row, neighbour: Option<&str>) -> Result<u64, String> {
        let [coordinator, one, other] = coordinator_and_others(&self.side)?;
        let load = |service, is_slow_started| {
            let mut items = site(service, other, is_slow_started);
            if row.is_shared {
                share(&mut items, other);
            }
            self.side.load(&items)
        };
        load(one, neighbour != Some("start"))?;
        self.side.rest()?;
        let file = self.side.exchange_dir();
        let file = file.join(format!("slow.{}", neighbour.unwrap_or("nothing")));
        if let Some(operation) = neighbour {
            fs::write(&file, "").map_err(|e| format!("{}: {e}", file.display()))?;
            match operation {
                "probe" => drop(self.side.run(
                    coordinator,
                    &format!("crm_resource --refresh -r slow -N {other}"),
                )),
                _ => load(one, operation == "start")?,
            }
            if !wait(LIMIT, || fs::metadata(&file).is_ok_and(|it| it.len() > 0)) {
                return Err(format!("the slow {operation} did not begin"));
            }
        }
        sleep(Duration::from_millis(500));
        let time_ms = match row.event {
            Event::PowerLoss => self.failover_ms("off --keep", "fence-request")?,
            Event::Crash => self.crash_ms(one, "stamp")?,
            Event::Move => self.move_ms(coordinator)?,
        };
        // The operation may have removed it.
        let _ = fs::remove_file(&file);
        if matches!(row.event, Event::PowerLoss) {
            self.recover()?;
        }
        self.side
            .run(coordinator, "crm_resource --cleanup -r service");
        self.side.rest()?;
        sleep(CALM / 6);
        Ok(time_ms)
    }

    /// Removes the file by which a resource counts as running on a node.
    fn crash_ms(&self, node: &str, file: &str) -> Result<u64, String> {
        let (known, missed) = (self.stamps().len(), self.side.exchange_dir().join("missed"));
        let state = self.side.run_of(node).join(file);
        let crashed = fs::write(&missed, "").and_then(|()| fs::remove_file(&state));
        crashed.map_err(|e| format!("{}: {e}", state.display()))?;
        let started_ms = self.next_start_ms(known)?;
        let missed = fs::read_to_string(&missed).unwrap_or_default();
        let found_us: Option<u64> = missed.lines().next().and_then(|it| it.parse().ok());
        Ok(started_ms.saturating_sub(found_us.ok_or("no monitor has failed")? / 1_000))
    }

    fn move_ms(&self, to: &str) -> Result<u64, String> {
        let (known, began_ms) = (self.stamps().len(), now_ms());
        let command = format!("crm_resource --move -r service -N {to}");
        self.side.run(to, &command).output(&command)?;
        Ok(self.next_start_ms(known)?.saturating_sub(began_ms))
    }

    /// When the service starts after so many of its notes.
    fn next_start_ms(&self, known: usize) -> Result<u64, String> {
        let start = || self.stamps().into_iter().skip(known).find(|it| it.starts);
        wait(LIMIT, || start().is_some());
        Ok(start().ok_or("the service did not start")?.at_ms)
    }
}

/// The configuration of `bench stalls` with the slow resource, and with a node for each.
fn site(service: &str, slow: &str, is_slow_started: bool) -> Vec<Item> {
    let role = if is_slow_started {
        "Started"
    } else {
        "Stopped"
    };
    let prefers = |resource: &str, node: &str| {
        let xml = format!(
            r#"<rsc_location id="{resource}-home" rsc="{resource}" node="{node}" score="1000"/>"#
        );
        ("constraints", xml)
    };
    let primitive = format!(
        r#"<primitive id="slow" class="ocf" provider="beside" type="Slow"><meta_attributes id="slow-meta"><nvpair id="slow-role" name="target-role" value="{role}"/></meta_attributes></primitive>"#
    );
    let timeout = r#"<meta_attributes id="patient"><nvpair id="timeout" name="timeout" value="120s"/></meta_attributes>"#;
    let more = [
        ("resources", primitive),
        ("op_defaults", timeout.to_owned()),
        prefers("service", service),
        prefers("slow", slow),
    ];
    let mut items = configuration(None);
    for item in &mut items {
        item.xml = item.xml.replace(r#"interval="10s""#, r#"interval="1s""#);
    }
    items.extend(more.map(|(section, xml)| Item {
        section,
        id: String::new(),
        xml,
    }));
    items
}

/// Lets both resources need a storage clone, a label and capacity. The service fails over to the node of the slow one.
fn share(items: &mut Vec<Item>, slow: &str) {
    let set = |kind: &str, id: &str, name: &str, value: &str| {
        format!(
            r#"<{kind} id="{id}-{kind}"><nvpair id="{id}-{name}" name="{name}" value="{value}"/></{kind}>"#
        )
    };
    let mut more = vec![
        ("crm_config", set("cluster_property_set", "sizes", "placement-strategy", "utilization")),
        ("node", set("instance_attributes", "NODE", "site", "here")),
        ("node", set("utilization", "NODE", "cpu", "2")),
        (
            "resources",
            r#"<clone id="stores"><primitive id="store" class="ocf" provider="beside" type="Store"/></clone>"#.to_owned(),
        ),
        (
            "constraints",
            format!(r#"<rsc_location id="second-home" rsc="service" node="{slow}" score="10"/>"#),
        ),
    ];
    for id in ["service", "slow"] {
        let start_tag = format!(r#"<primitive id="{id}" "#);
        let sized = set("utilization", id, "cpu", "1") + "</primitive>";
        for item in items.iter_mut().filter(|it| it.xml.starts_with(&start_tag)) {
            item.xml = item.xml.replace("</primitive>", &sized);
        }
        let constraints = format!(
            r#"<rsc_order id="{id}-after" first="stores" then="{id}"/><rsc_colocation id="{id}-with" rsc="{id}" with-rsc="stores" score="INFINITY"/>
            <rsc_location id="{id}-site" rsc="{id}"><rule id="{id}-rule" score="-INFINITY"><expression id="{id}-if" attribute="site" operation="ne" value="here"/></rule></rsc_location>"#
        );
        more.push(("constraints", constraints));
    }
    items.extend(more.into_iter().map(|(section, xml)| Item {
        section,
        id: String::new(),
        xml,
    }));
}
