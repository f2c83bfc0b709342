//! Tests our everyday agents (ipvs, ping, health, failover addresses), with test networks and stand-ins for
//! missing programs.
#![allow(clippy::unwrap_used, clippy::panic, reason = "helpers of tests")]

use cib::Element;
use ocf_runner::{Action, Config, Outcome, Runner, Status};
use std::{
    collections::BTreeMap,
    fs,
    io::{Read as _, Write as _},
    net::TcpListener,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};
use tempfile::TempDir;

struct Bench {
    dir: TempDir,
    runner: Runner,
    kind: String,
    parameters: BTreeMap<String, String>,
}

fn here(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

impl Bench {
    /// Creates a test bench with the stand-ins first in the agents' search path.
    fn new(kind: &str, parameters: &[(&str, &str)]) -> Self {
        let dir = TempDir::new().unwrap();
        for entry in fs::read_dir(here("tests/stand-ins")).unwrap() {
            let entry = entry.unwrap();
            fs::copy(entry.path(), dir.path().join(entry.file_name())).unwrap();
        }
        let of_tests = |name: &str, folder: &str| {
            let path = dir.path().join(folder).display().to_string();
            (name.to_owned(), path)
        };
        let runner = Runner::new(Config {
            extra_dirs: vec![here("../agents/ocf")],
            sbin_dir: Some(dir.path().to_owned()),
            scratch_dir: Some(dir.path().join("scratch")),
            environment: vec![
                of_tests("HEALTH_PROC", "proc"),
                of_tests("HEALTH_SYS", "sys"),
            ],
            ..Config::default()
        });
        let mut bench = Self {
            dir,
            runner,
            kind: kind.to_owned(),
            parameters: BTreeMap::new(),
        };
        for (name, value) in parameters {
            bench.set(name, value);
        }
        bench
    }

    fn set(&mut self, name: &str, value: &str) {
        self.parameters.insert(name.to_owned(), value.to_owned());
    }

    async fn run(&self, operation: &str) -> Outcome {
        let (operation, interval_ms) = match operation {
            "probe" => ("monitor", 0),
            "monitor" => ("monitor", 10_000),
            other => (other, 0),
        };
        let action = Action {
            resource: "r1".to_owned(),
            class: "ocf".to_owned(),
            provider: Some("systole".to_owned()),
            kind: self.kind.clone(),
            operation: operation.to_owned(),
            interval_ms,
            timeout_ms: 30_000,
            parameters: self.parameters.clone(),
            ..Action::default()
        };
        let outcome = self.runner.run(&action, |_, _| {}).await;
        assert_eq!(outcome.status, Status::Done, "{outcome:?}");
        outcome
    }

    /// Checks that each operation returns this code, with these words in its reason.
    async fn expect(&self, steps: &[(&str, i32, &str)]) {
        for (operation, rc, words) in steps {
            let outcome = self.run(operation).await;
            assert_eq!(outcome.rc, *rc, "{operation}: {outcome:?}");
            assert!(
                outcome.reason.contains(words),
                "{operation} without '{words}': {outcome:?}"
            );
        }
    }

    fn write(&self, file: &str, text: &str) {
        let file = self.dir.path().join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }

    /// What a stand-in has logged since the last call.
    fn taken(&self, file: &str) -> Vec<String> {
        let file = self.dir.path().join(file);
        let text = fs::read_to_string(&file).unwrap_or_default();
        let _ = fs::remove_file(file);
        text.lines().map(str::to_owned).collect()
    }

    /// The real servers in the table, with method and weight.
    fn real_servers(&self) -> Vec<String> {
        let text = fs::read_to_string(self.dir.path().join("ipvs-table")).unwrap();
        let lines = text.lines().filter_map(|l| l.strip_prefix("server "));
        let mut servers: Vec<String> = lines
            .map(|l| l.split(' ').skip(1).collect::<Vec<_>>().join(" "))
            .collect();
        servers.sort();
        servers
    }
}

#[tokio::test]
async fn each_describes_itself_and_refuses_what_is_missing() {
    for (kind, required) in [
        ("vip", &["ip"][..]),
        ("ipvs", &["address", "port", "realservers"]),
        ("ping", &["host_list"]),
        ("health", &[]),
        ("haresource", &["script"]),
        ("hetzner-failover-ip", &["ip"]),
    ] {
        let b = Bench::new(kind, &[]);
        let (_, metadata) = b.runner.metadata("systole", kind).await.unwrap();
        let found: Vec<&str> = metadata
            .parameters
            .iter()
            .filter(|p| p.required)
            .map(|p| p.name.as_str())
            .collect();
        assert_eq!(found, required, "{kind}");
        let rc = if required.is_empty() { 0 } else { 6 };
        b.expect(&[
            ("validate-all", rc, ""),
            ("stop", 0, ""),
            ("nonsense", 3, ""),
        ])
        .await;
    }
}

#[tokio::test]
async fn the_example_is_accepted() {
    let text = fs::read_to_string(here("../examples/load-balancer/site.xml")).unwrap();
    let site = Element::parse(&text).unwrap();
    let mut kinds = Vec::new();
    for primitive in site.descendants().filter(|e| e.name() == "primitive") {
        let kind = primitive.attr("type").unwrap();
        let pairs = primitive.descendants().filter(|e| e.name() == "nvpair");
        let parameters: Vec<(&str, &str)> = pairs
            .map(|p| (p.attr("name").unwrap(), p.attr("value").unwrap()))
            .collect();
        let b = Bench::new(kind, &parameters);
        b.expect(&[("validate-all", 0, "")]).await;
        kinds.push(kind.to_owned());
    }
    assert_eq!(kinds, ["ipvs", "vip", "ping", "health"]);
}

/// Two local servers on one port.
fn listeners() -> (TcpListener, TcpListener, u16) {
    for _ in 0..20 {
        let first = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = first.local_addr().unwrap().port();
        if let Ok(second) = TcpListener::bind(("127.0.0.2", port)) {
            return (first, second, port);
        }
    }
    panic!("no port is free on two addresses");
}

#[tokio::test]
async fn a_dead_real_server_leaves_the_table_and_returns() {
    for (forwarding, option) in [("direct", "-g"), ("nat", "-m"), ("tunnel", "-i")] {
        let (_first, second, port) = listeners();
        let servers = format!("127.0.0.1:{port},100 127.0.0.2:{port},50");
        let b = Bench::new(
            "ipvs",
            &[
                ("address", "192.0.2.1"),
                ("port", &port.to_string()),
                ("forwarding", forwarding),
                ("realservers", &servers),
                ("attempts", "1"),
            ],
        );
        let one = format!("127.0.0.1:{port} {option} -w 100");
        let two = format!("127.0.0.2:{port} {option} -w 50");
        b.expect(&[("probe", 7, ""), ("start", 0, ""), ("monitor", 0, "")])
            .await;
        assert_eq!(b.real_servers(), [one.clone(), two.clone()]);
        drop(second);
        let words = format!("no connections until they do: 127.0.0.2:{port}");
        b.expect(&[("monitor", 190, &words), ("probe", 0, "")])
            .await;
        assert_eq!(b.real_servers(), std::slice::from_ref(&one));
        let _second = TcpListener::bind(("127.0.0.2", port)).unwrap();
        b.expect(&[("monitor", 0, "")]).await;
        assert_eq!(b.real_servers(), [one, two]);
        b.expect(&[("stop", 0, ""), ("stop", 0, ""), ("probe", 7, "")])
            .await;
        assert!(b.taken("ipvs-table").is_empty());
    }
}

#[tokio::test]
async fn real_servers_are_changed_while_the_service_runs() {
    let mut b = Bench::new(
        "ipvs",
        &[
            ("address", "2001:db8::1"),
            ("port", "53"),
            ("protocol", "udp"),
            ("realservers", "[2001:db8::11]:53,100 [2001:db8::12]:53"),
        ],
    );
    b.expect(&[("start", 0, ""), ("monitor", 0, "")]).await;
    b.set("realservers", "[2001:db8::11]:53,0 [2001:db8::13]:53,7");
    b.expect(&[("reload-agent", 0, "")]).await;
    let now = ["[2001:db8::11]:53 -g -w 0", "[2001:db8::13]:53 -g -w 7"];
    assert_eq!(b.real_servers(), now);
    b.set("realservers", "[2001:db8::11]:5353");
    b.expect(&[("validate-all", 6, "only forwarding=nat")])
        .await;
}

/// Answers every request with 200 or 500.
fn web_server(is_well: &Arc<AtomicBool>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let is_well = Arc::clone(is_well);
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let _ = stream.read(&mut [0; 1024]);
            let status = match is_well.load(Ordering::SeqCst) {
                true => "200 OK",
                false => "500 Broken",
            };
            let _ = write!(stream, "HTTP/1.0 {status}\r\nContent-Length: 0\r\n\r\n");
        }
    });
    port
}

#[tokio::test]
#[ignore = "needs curl or wget"]
async fn a_page_that_fails_takes_its_server_out() {
    let is_well = Arc::new(AtomicBool::new(true));
    let port = web_server(&is_well);
    let servers = format!("127.0.0.1:{port}");
    let b = Bench::new(
        "ipvs",
        &[
            ("address", "192.0.2.1"),
            ("port", "80"),
            ("forwarding", "nat"),
            ("realservers", &servers),
            ("check", "http"),
            ("attempts", "1"),
        ],
    );
    if b.run("validate-all").await.rc == 5 {
        println!("skipped: neither curl nor wget is installed");
        return;
    }
    b.expect(&[("start", 0, ""), ("monitor", 0, "")]).await;
    is_well.store(false, Ordering::SeqCst);
    b.expect(&[("monitor", 190, &servers)]).await;
    assert!(b.real_servers().is_empty());
    is_well.store(true, Ordering::SeqCst);
    b.expect(&[("monitor", 0, "")]).await;
}

#[tokio::test]
async fn hosts_that_answer_are_counted() {
    let mut b = Bench::new(
        "ping",
        &[
            ("host_list", "one two three"),
            ("multiplier", "100"),
            ("attempts", "2"),
        ],
    );
    b.write("lost", "two\n");
    b.expect(&[("probe", 7, ""), ("start", 0, ""), ("monitor", 0, "")])
        .await;
    let set = "-n pingd -B 200 -d 5s";
    assert_eq!(b.taken("attributes"), [set, set]);
    b.set("failure_score", "201");
    b.expect(&[("monitor", 1, "no answer from two")]).await;
    b.expect(&[("stop", 0, ""), ("stop", 0, ""), ("probe", 7, "")])
        .await;
    assert_eq!(b.taken("attributes"), [set, "-n pingd -D -d 5s"]);
}

#[tokio::test]
async fn a_failover_address_leads_to_who_runs_it() {
    let address = [("ip", "203.0.113.7"), ("server_ip", "192.0.2.2")];
    let mut b = Bench::new("hetzner-failover-ip", &address);
    b.expect(&[("probe", 7, ""), ("start", 0, ""), ("monitor", 0, "")])
        .await;
    b.write("route", "192.0.2.1\n");
    let elsewhere = "is routed to 192.0.2.1 instead of 192.0.2.2";
    b.expect(&[("monitor", 7, elsewhere), ("start", 0, "")])
        .await;
    b.write("route.deaf", "");
    b.expect(&[
        ("monitor", 190, "it does not answer"),
        ("start", 1, "it does not answer"),
        ("stop", 0, ""),
        ("probe", 7, ""),
    ])
    .await;
    b.set("server_ip", "here");
    b.expect(&[("validate-all", 6, "main address")]).await;
}

#[tokio::test]
async fn a_migration_switches_the_route_on_its_target() {
    let address = [
        ("ip", "203.0.113.7"),
        ("server_ip", "192.0.2.2"),
        ("linger", "0"),
    ];
    let mut b = Bench::new("hetzner-failover-ip", &address);
    b.expect(&[("migrate_from", 0, ""), ("monitor", 0, "")])
        .await;
    b.write("route.deaf", "");
    b.expect(&[
        ("migrate_to", 0, ""),
        ("migrate_from", 1, "it does not answer"),
    ])
    .await;
    b.set("linger", "3s");
    b.expect(&[("validate-all", 6, "number of seconds")]).await;
}

#[tokio::test]
async fn an_ipv6_failover_address_leads_to_the_servers_subnet() {
    let address = [("ip", "2001:db8:f::80"), ("server_ip", "2001:db8:2::2")];
    let b = Bench::new("hetzner-failover-ip", &address);
    b.expect(&[("start", 0, ""), ("monitor", 0, "")]).await;
    b.write("route", "2001:db8:1::\n");
    b.expect(&[("monitor", 7, "is routed to 2001:db8:1::")])
        .await;
}

#[tokio::test]
async fn bad_health_is_an_attribute_with_its_reason() {
    let mut b = Bench::new("health", &[("checks", "load memory raid smart ecc")]);
    b.write("proc/stat", "cpu 1\ncpu0 1\ncpu1 1\n");
    b.write("proc/loadavg", "99.00 8.20 0.10 1/1 1\n");
    b.write(
        "proc/meminfo",
        "MemTotal: 1000 kB\nMemFree: 5 kB\nMemAvailable: 20 kB\n",
    );
    b.write(
        "proc/mdstat",
        "Personalities : [raid1]\nmd0 : active raid1 a[0] b[1]\n      9 blocks [2/1] [U_]\n\nunused devices: <none>\n",
    );
    b.write("sys/devices/system/edac/mc/mc0/ue_count", "0\n");
    b.write("sys/devices/system/edac/mc/mc0/ce_count", "9\n");
    b.expect(&[("start", 0, "")]).await;
    let colours = [
        "load -U yellow",
        "memory -U red",
        "raid -U yellow",
        "smart -U red",
        "ecc -U green",
    ];
    assert_eq!(
        b.taken("attributes"),
        colours.map(|c| format!("-n #health-{c}"))
    );
    b.expect(&[
        ("monitor", 190, "the load is 8.20 with 2 processors"),
        ("monitor", 190, "2 % of memory available"),
        ("monitor", 190, "RAID array md0 is missing a disk"),
        ("monitor", 190, "/dev/two is failing"),
        ("probe", 0, ""),
    ])
    .await;

    b.set("checks", "disk");
    b.set("disks", "/");
    b.set("disk_yellow", "0");
    b.set("disk_red", "101");
    b.taken("attributes");
    b.expect(&[("reload-agent", 0, ""), ("monitor", 190, "of space used")])
        .await;
    let updates = b.taken("attributes");
    assert_eq!(updates.len(), 6, "{updates:?}");
    assert_eq!(updates[0], "-n #health-load -D");
    assert_eq!(updates[5], "-n #health-disk -U yellow");
    b.expect(&[("stop", 0, ""), ("probe", 7, "")]).await;
    assert_eq!(b.taken("attributes").len(), 6);
}
