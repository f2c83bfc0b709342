//! The second table of `bench busy`: how long a recovery takes while another instance of the same clone starts or stops slowly.
//!
//! The clone is either Redis, or a plain clone of storage that a service needs on its own node. The fault hits one node, the slow
//! instance is on a second, and the coordinator is the third. Pacemaker is not measured, so this table needs only root and `redis-server`.

use super::{
    CALM, Cluster, Contender, LIMIT, configuration, coordinator_and_others, summary, wait,
};
use crate::beside::{
    data::{
        Database, SERVICE, contest, on_guest,
        redis::{Instance, Manner, PID_FILE, Redis},
        writer::{Pace, Writer},
        writes,
    },
    now_ms,
    sequence::Item,
    side::{Kind, Setup, Side},
};
use std::{
    env, fs,
    path::Path,
    process::{self, ExitCode},
    thread::sleep,
    time::Duration,
};

/// The agent of the plain clone. An operation that has a file for its node takes 60 s, or until the file is removed.
const STORE: &str = r#"#!/bin/bash
read -r node </proc/sys/kernel/hostname
file=/run/lab/told/slow.$1.$node
if [ -e $file ]; then
	echo begun >$file
	while [ -e $file ] && [ $SECONDS -lt 60 ]; do sleep 0.5; done
fi
case $1 in
start) : >/run/store ;;
stop) rm -f /run/store ;;
monitor) [ -e /run/store ] || { echo ${EPOCHREALTIME/./} >>/run/lab/told/missed; exit 7; } ;;
meta-data) echo '<resource-agent name="Store" version="1"><version>1.0</version><parameters/><actions/></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

/// Redis gets so many keys. A slow server needs a millisecond to load or to save each of them.
const KEYS: u32 = 10_000;
const PACE: Pace = Pace {
    after_write: Duration::from_millis(20),
    after_error: Duration::from_millis(20),
};
/// The time between the beginning of the slow operation and the fault.
const HEAD_START: Duration = Duration::from_secs(1);

/// The slow operation of the other instance, if there is one.
const COLUMNS: [Option<&str>; 3] = [None, Some("start"), Some("stop")];

#[derive(Clone, Copy)]
enum Fault {
    Crash,
    PowerLoss,
}

/// Measures one row in a lab of its own, and returns the times of each column.
type Measure = fn(&Path, &Path, Fault, u32) -> Result<Vec<Vec<u64>>, String>;

const ROWS: [(&str, Measure, Fault); 4] = [
    ("instance of Redis, crash", redis, Fault::Crash),
    ("instance of Redis, power loss", redis, Fault::PowerLoss),
    ("instance of a plain clone, crash", plain, Fault::Crash),
    (
        "instance of a plain clone, power loss",
        plain,
        Fault::PowerLoss,
    ),
];

/// Prints the rows whose names contain `only`.
pub(super) fn print_table(runs: u32, only: &str) -> ExitCode {
    if !ROWS.iter().any(|it| it.0.contains(only)) {
        return ExitCode::SUCCESS;
    }
    println!("| | idle | beside another's start | beside another's stop |\n|---|---|---|---|");
    let dir = env::temp_dir().join(format!("systole-busy-{}-instances", process::id()));
    let mut code = ExitCode::SUCCESS;
    for (title, measure, fault) in ROWS.into_iter().filter(|it| it.0.contains(only)) {
        let cells = match contest::program().and_then(|it| measure(&it, &dir, fault, runs)) {
            Ok(columns) => Vec::from_iter(columns.into_iter().map(summary)).join(" | "),
            Err(error) => {
                code = ExitCode::FAILURE;
                format!("FAILED: {error}")
            }
        };
        println!("| {title} | {cells} |");
    }
    code
}

/// Measures each column in turn, so that all meet the same load.
fn in_turns(
    runs: u32,
    time_ms: impl Fn(Option<&str>) -> Result<u64, String>,
) -> Result<Vec<Vec<u64>>, String> {
    let mut columns = vec![Vec::new(); COLUMNS.len()];
    for _ in 0..runs {
        for (operation, times_ms) in COLUMNS.into_iter().zip(&mut columns) {
            times_ms.push(time_ms(operation)?);
        }
    }
    Ok(columns)
}

fn run(side: &Side, node: &str, line: &str) -> Result<(), String> {
    side.run(node, line).output(line).map(drop)
}

fn set_standby(side: &Side, node: &str, value: &str) -> Result<(), String> {
    run(
        side,
        node,
        &format!("crm_attribute -N {node} -n standby -v {value}"),
    )
}

fn expect(what: &str, is_so: impl FnMut() -> bool) -> Result<(), String> {
    let late = || format!("waited in vain for {what}");
    wait(LIMIT, is_so).then_some(()).ok_or_else(late)
}

/// Makes the instance on a node begin a start or a stop, which `slow_down` makes slow.
fn begin(
    side: &Side,
    node: &str,
    operation: &str,
    slow_down: impl FnOnce() -> Result<(), String>,
) -> Result<(), String> {
    if operation == "start" {
        set_standby(side, node, "on")?;
        side.rest()?;
    }
    slow_down()?;
    set_standby(side, node, if operation == "stop" { "on" } else { "off" })
}

/// A time ends when the service starts, and begins with the loss of power, or with the monitor that finds the storage's crash.
fn plain(program: &Path, dir: &Path, fault: Fault, runs: u32) -> Result<Vec<Vec<u64>>, String> {
    let cluster = Cluster::up(Contender::Systole(None), program, dir)?;
    let side = &cluster.side;
    side.add_agent("Store", STORE)?;
    in_turns(runs, |operation| {
        let [coordinator, victim, busy] = coordinator_and_others(side)?;
        side.load(&with_storage(victim))?;
        side.rest()?;
        let file = format!("slow.{}.{busy}", operation.unwrap_or("nothing"));
        let file = side.exchange_dir().join(file);
        if let Some(operation) = operation {
            let slow_down = || fs::write(&file, "").map_err(|e| format!("{}: {e}", file.display()));
            begin(side, busy, operation, slow_down)?;
            expect(operation, || {
                fs::metadata(&file).is_ok_and(|it| it.len() > 0)
            })?;
        }
        sleep(HEAD_START);
        let time_ms = match fault {
            Fault::Crash => cluster.crash_ms(victim, "store")?,
            Fault::PowerLoss => cluster.failover_ms("off --keep", "fence-request")?,
        };
        // There is no file in the idle column.
        let _ = fs::remove_file(&file);
        set_standby(side, busy, "off")?;
        if matches!(fault, Fault::PowerLoss) {
            cluster.recover()?;
        }
        run(side, coordinator, "crm_resource --cleanup")?;
        Ok(time_ms)
    })
}

/// The configuration of `bench stalls`, in which the service prefers a node and needs the storage there.
fn with_storage(node: &str) -> Vec<Item> {
    let storage = r#"<clone id="stores"><primitive id="store" class="ocf" provider="beside" type="Store"><operations><op id="store-check" name="monitor" interval="1s"/></operations></primitive></clone>"#;
    let timeout = r#"<meta_attributes id="patient"><nvpair id="timeout" name="timeout" value="120s"/></meta_attributes>"#;
    let constraints = format!(
        r#"<rsc_order id="after" first="stores" then="service"/><rsc_colocation id="with" rsc="service" with-rsc="stores" score="INFINITY"/>
        <rsc_location id="home" rsc="service" node="{node}" score="1000"/>"#
    );
    let more = [
        ("resources", storage.to_owned()),
        ("op_defaults", timeout.to_owned()),
        ("constraints", constraints),
    ];
    let mut items = configuration(None);
    items.extend(more.map(|(section, xml)| Item {
        section,
        id: String::new(),
        xml,
    }));
    items
}

/// A time is that for which a client cannot write after the fault of the primary.
fn redis(program: &Path, dir: &Path, fault: Fault, runs: u32) -> Result<Vec<Vec<u64>>, String> {
    let setup = Setup {
        guests: 1,
        ..Setup::USUAL
    };
    let side = &Side::up_with(Kind::Ours, program, dir, false, setup)?;
    side.load(&Item::fencing())?;
    Redis::add(side, Instance::ONLY)?;
    let (redis, writer) = (
        Redis::of(side, Instance::ONLY, Manner::Hasty),
        Writer::default(),
    );
    let become_whole = || {
        expect("the replicas", || {
            sleep(Duration::from_millis(500));
            on_guest(side.dir(), || redis.all_replicate()).is_ok_and(|it| it)
        })?;
        side.rest()
    };
    let primary = || on_guest(side.dir(), || redis.primary()).map_err(|e| e.to_string());
    become_whole()?;
    // A server that loads slowly answers once for each kilobyte of its file. Long values keep the pauses between its answers short.
    let values = format!("base64 -w 200 /dev/urandom | head -n {KEYS}");
    let fill = format!(r#"{values} | awk '{{print "set key" NR, $0}}' | redis-cli --pipe"#);
    run(side, primary()?, &fill)?;
    let time_ms = |operation: Option<&str>| {
        let [coordinator, victim, busy] = coordinator_and_others(side)?;
        if primary()? != victim {
            let command = format!("systole service move {SERVICE} --yes --hold 0");
            run(
                side,
                coordinator,
                &format!("{command} {victim} && {command} --clear"),
            )?;
            become_whole()?;
        }
        sleep(CALM);
        if let Some(operation) = operation {
            begin_in_redis(side, busy, operation)?;
        }
        sleep(HEAD_START);
        let began_ms = now_ms();
        match fault {
            Fault::Crash => run(side, victim, &format!("kill -KILL $(cat {PID_FILE})"))?,
            Fault::PowerLoss => side.lab(&["off", "--keep", victim])?,
        }
        // An acknowledgement of the lost server may still be on its way to the client.
        let lost_ms = now_ms() + 100;
        expect("a write", || writer.has_written_since(lost_ms))?;
        let time_ms = writes::outage_ms(&writer.acknowledged(), began_ms..now_ms());
        if matches!(fault, Fault::PowerLoss) {
            expect("the power", || side.lab(&["on", victim]).is_ok())?;
        }
        if operation == Some("start") {
            run(side, busy, "redis-cli config set key-load-delay 0")?;
        }
        side.rest()?;
        set_standby(side, busy, "off")?;
        become_whole()?;
        run(side, coordinator, "crm_resource --cleanup")?;
        become_whole().map(|_| time_ms)
    };
    writer.during(side.dir(), &redis, PACE, || in_turns(runs, time_ms))
}

/// Returns once the replica on a node is loading its data slowly, or has been told to stop after a slow snapshot.
fn begin_in_redis(side: &Side, node: &str, operation: &str) -> Result<(), String> {
    if operation == "stop" {
        let slow_down = || run(side, node, "redis-cli config set rdb-key-save-delay 1000");
        begin(side, node, operation, slow_down)?;
        let is_saving = format!("ls {}/temp-*.rdb", Instance::ONLY.folder);
        return expect("the snapshot", || run(side, node, &is_saving).is_ok());
    }
    // Redis answers only between two parts of its file. With the usual size, these few keys would all be in one part.
    let settings = r"key-load-delay 1000\nloading-process-events-interval-bytes 1024\n";
    let file = format!("{}.conf", Instance::ONLY.folder);
    let slow_down = || run(side, node, &format!("printf '{settings}' >>{file}"));
    begin(side, node, operation, slow_down)?;
    let is_loading = "redis-cli info persistence | grep -q ^loading:1";
    expect("the loading", || run(side, node, is_loading).is_ok())?;
    run(
        side,
        node,
        &format!("sed -i '/^key-load-delay/d; /^loading-process/d' {file}"),
    )
}
