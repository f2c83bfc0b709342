//! `bench keepalived`: for how long HAProxy behind an address gives no answer, under Systole and under Debian's keepalived in one run.
//!
//! Each has a pair of hosts with a real systemd and no fencing. Both use the same check, and ride out the same silence. An outage is
//! counted from the fault until the pair is whole again, so it includes what the return of a node costs. One pair runs what
//! `systole migrate` makes of keepalived's file.

pub(crate) mod client;

use super::side::wait;
use crate::{programs, run};
use client::{ADDRESS, now_ms};
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::ExitCode,
    thread::{self, sleep},
    time::Duration,
};
use tests::hosts::Hosts;

const NODES: [&str; 2] = ["alpha", "beta"];
const LIMIT: Duration = Duration::from_secs(90);
/// Time in which whatever follows from the end of a fault has happened.
const AFTERMATH: Duration = Duration::from_secs(8);

const AGENTS: [(&str, &str, u32); 2] = [
    (
        "lib/ocf/resource.d/systole/check",
        include_str!("../../../../agents/ocf/systole/check"),
        0o755,
    ),
    (
        "lib/ocf/resource.d/systole/vip",
        include_str!("../../../../agents/ocf/systole/vip"),
        0o755,
    ),
];

const HAPROXY: &str = "mkdir -p /etc/haproxy && cat >/etc/haproxy/haproxy.cfg <<END
defaults
 mode http
 timeout client 5s
frontend front
 bind :80
 http-request return status 200 content-type text/plain string $(uname -n)
END";

/// A node takes over after three intervals and 0.61 s without an advertisement. A silence may begin just before one is due, so 2.6 s are
/// always ridden out. The client's address is the last of 25, and with ten more interfaces, there are twelve trackers.
const KEEPALIVED: &str = r#"for n in 1 2 3 4 5; do
 ip link show a$n || ip link add a$n type veth peer name b$n; ip link set a$n up; ip link set b$n up
done
mkdir -p /etc/keepalived && cat >/etc/keepalived/keepalived.conf <<END
vrrp_script answers {
 script "/usr/bin/curl -sf -m 1 -o /dev/null http://127.0.0.1/"
 interval 2
 fall 2
 rise 2
 user root
}
vrrp_instance front {
 interface link0
 virtual_router_id 51
 nopreempt
 virtual_ipaddress {
$(seq -f 192.0.2.%g/24 124 -1 100)
 }
 track_interface {
$(seq -f a%g 5; seq -f b%g 5)
 }
 track_script {
  answers
 }
}
END
systemctl enable --now haproxy"#;

const CONVERT: &str = "cd /tmp && systole migrate --keepalived alpha=/etc/keepalived --keepalived beta=/etc/keepalived --strict && \
    cibadmin --replace --scope configuration --xml-file migrated.xml && crm_attribute -n maintenance-mode -D";

/// The row for the processor time, and for how long that is measured.
const IDLE: (&str, Duration) = ("idle, in % of a core", Duration::from_secs(30));

const SYSTOLE: &str = "crm_attribute -n stonith-enabled -v false && crm_attribute -n no-quorum-policy -v ignore && \
    crm_attribute -n stall-tolerance -v 2600ms && \
    systole service add web --address 192.0.2.100 --unit haproxy --yes --hold 0 \
    --check http://127.0.0.1/ --check-interval 2s --check-timeout 1s --check-failures 2 --check-successes 2";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Contender {
    Keepalived,
    Converted,
    /// With this many links between the nodes. The clients are on the first.
    Systole(usize),
}

const CONTENDERS: [(&str, Contender); 4] = [
    ("keepalived", Contender::Keepalived),
    ("converted", Contender::Converted),
    ("Systole", Contender::Systole(1)),
    ("Systole, second link", Contender::Systole(2)),
];

#[derive(Clone, Copy)]
enum Fault {
    Hang,
    Crash,
    Cable,
    Switch,
    Stop,
    Power,
}

/// Each row, with the seconds for which its fault lasts.
const FAULTS: [(&str, Fault, u64); 6] = [
    ("the server hangs", Fault::Hang, 7),
    ("it crashes", Fault::Crash, 0),
    ("the cable is pulled", Fault::Cable, 6),
    ("the switch is back", Fault::Switch, 14),
    ("planned stop", Fault::Stop, 3),
    ("power loss", Fault::Power, 6),
];

/// Prints the rows of the table whose names contain `only`. The contenders take turns, so that their recoveries do not compete.
pub(crate) fn keepalived(runs: u32, only: &str) -> ExitCode {
    match program().and_then(|program| table(&program, runs, only)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench keepalived: {error}");
            ExitCode::FAILURE
        }
    }
}

fn program() -> Result<PathBuf, String> {
    if !run::is_root()
        || !["curl", "haproxy", "keepalived"]
            .into_iter()
            .all(run::exists)
    {
        return Err("it needs root and Debian's curl, haproxy, keepalived and systemd".to_owned());
    }
    let given = env::var_os("SYSTOLE_BIN").map(PathBuf::from);
    let program =
        given.or_else(|| programs::build("release").then(|| programs::executable("release")));
    program.ok_or_else(|| "the build has failed".to_owned())
}

fn table(program: &Path, runs: u32, only: &str) -> Result<(), String> {
    let pairs = CONTENDERS.map(|(_, contender)| Pair::up(contender, program));
    let pairs = pairs.into_iter().collect::<Result<Vec<Pair>, String>>()?;
    println!(
        "| seconds without an answer | {} |",
        CONTENDERS.map(|(name, _)| name).join(" | ")
    );
    println!("|{}", "---|".repeat(CONTENDERS.len() + 1));
    for (row, fault, seconds) in FAULTS.into_iter().filter(|(row, ..)| row.contains(only)) {
        let mut outages_ms = vec![Vec::new(); pairs.len()];
        for _ in 0..runs {
            let round = round(&pairs, fault, Duration::from_secs(seconds));
            for (all, one) in outages_ms.iter_mut().zip(round) {
                all.push(one.map_err(|error| format!("{row}: {error}"))?);
            }
        }
        let cells = Vec::from_iter(outages_ms.into_iter().map(cell));
        println!("| {row} | {} |", cells.join(" | "));
    }
    if IDLE.0.contains(only) {
        let used_us = || {
            pairs
                .iter()
                .map(Pair::used_us)
                .collect::<Result<Vec<u64>, String>>()
        };
        let before = used_us()?;
        sleep(IDLE.1);
        let spent = used_us()?
            .into_iter()
            .zip(before)
            .map(|(now, then)| now - then);
        let cells = spent.map(|us| format!("{:.1}", us as f64 / 1e4 / IDLE.1.as_secs_f64()));
        println!("| {} | {} |", IDLE.0, Vec::from_iter(cells).join(" | "));
    }
    Ok(())
}

/// Plays a fault on every pair, two seconds apart. Its moment is left to chance, or it would keep step with the checks.
fn round(pairs: &[Pair], fault: Fault, duration: Duration) -> Vec<Result<u64, String>> {
    let chance_ms = now_ms().wrapping_mul(7_919) % 2_000;
    thread::scope(|scope| {
        let playing = (0..).zip(pairs).map(|(turn, pair)| {
            scope.spawn(move || {
                sleep(Duration::from_millis(chance_ms + 2_000 * turn));
                pair.outage_ms(fault, duration)
            })
        });
        let joined = Vec::from_iter(playing).into_iter().map(|it| it.join());
        Vec::from_iter(
            joined.map(|it| it.unwrap_or_else(|_| Err("a command has failed".to_owned()))),
        )
    })
}

/// The median, the best and the worst.
fn cell(mut outages_ms: Vec<u64>) -> String {
    outages_ms.sort_unstable();
    let seconds = |ms: Option<&u64>| ms.map_or(0.0, |ms| *ms as f64 / 1e3);
    let median = seconds(outages_ms.get(outages_ms.len() / 2));
    let (best, worst) = (seconds(outages_ms.first()), seconds(outages_ms.last()));
    format!("{median:.2} ({best:.2} to {worst:.2})")
}

struct Pair {
    contender: Contender,
    hosts: Hosts,
}

impl Pair {
    fn up(contender: Contender, program: &Path) -> Result<Self, String> {
        let links = match contender {
            Contender::Keepalived | Contender::Converted => 1,
            Contender::Systole(links) => links,
        };
        let hosts =
            Hosts::boot_pair("bench keepalived", program, &AGENTS, links).ok_or("no hosts")?;
        for node in NODES {
            hosts.on(node, HAPROXY);
            if !matches!(contender, Contender::Systole(_)) {
                hosts.on(node, KEEPALIVED);
            }
            if contender == Contender::Keepalived {
                hosts.on(node, "systemctl enable --now keepalived");
            }
        }
        if contender != Contender::Keepalived {
            hosts.form_cluster("front");
            let is_converted = contender == Contender::Converted;
            hosts.on(NODES[0], if is_converted { CONVERT } else { SYSTOLE });
        }
        let client = hosts.lab.dir().join("shared/client");
        let copied = env::current_exe().and_then(|own| fs::copy(own, client));
        copied.map_err(|error| format!("copy the client: {error}"))?;
        hosts.lab.on(
            "guest1",
            "setsid /run/lab/client ask >/run/lab/answers 2>&1 &",
        );
        let pair = Self { contender, hosts };
        pair.wait_until_whole()?;
        Ok(pair)
    }

    fn outage_ms(&self, fault: Fault, duration: Duration) -> Result<u64, String> {
        let node = &self.server().ok_or("nobody answers")?;
        let (hosts, lab) = (&self.hosts, &self.hosts.lab);
        let mut from_ms = now_ms();
        match fault {
            Fault::Hang => drop(hosts.on(node, "systemctl kill -s STOP haproxy")),
            Fault::Crash => drop(hosts.on(node, "pkill -KILL -x haproxy")),
            Fault::Cable => lab.must("unplug", &["--link", "0", node]),
            Fault::Switch => lab.must("unplug", &["--link", "0", NODES[0], NODES[1]]),
            Fault::Stop => drop(hosts.on(node, &format!("systemctl stop {}", self.unit()))),
            Fault::Power => lab.must("silence", &[node]),
        }
        sleep(duration);
        match fault {
            Fault::Hang => drop(hosts.sh(node, "systemctl kill -s CONT haproxy")),
            Fault::Crash => {}
            Fault::Cable => lab.must("heal", &[]),
            Fault::Switch => {
                lab.must("heal", &[]);
                from_ms = now_ms();
            }
            Fault::Stop => drop(hosts.on(node, &format!("systemctl start {}", self.unit()))),
            Fault::Power => {
                lab.must("off", &[node]);
                hosts.switch_on(node);
                hosts.wait_up(node);
                if !matches!(self.contender, Contender::Systole(_)) {
                    // A boot has no tracked interfaces, and keepalived does not start without them.
                    hosts.on(node, KEEPALIVED);
                    hosts.on(node, &format!("systemctl start {}", self.unit()));
                }
            }
        }
        sleep(AFTERMATH);
        self.wait_until_whole()?;
        let outage_ms = client::outage_ms(&self.answers(), from_ms, now_ms());
        if self.contender != Contender::Keepalived {
            // Each run is to be the first failure.
            hosts.on(node, "crm_resource --cleanup && crm_resource --wait");
        }
        Ok(outage_ms)
    }

    fn unit(&self) -> &'static str {
        match self.contender {
            Contender::Keepalived => "keepalived",
            _ => "systole",
        }
    }

    /// The processor time that the unit has used on the serving node, with all that it has started.
    fn used_us(&self) -> Result<u64, String> {
        let node = self.server().ok_or("nobody answers")?;
        let command = format!("systemctl show --value -p CPUUsageNSec {}", self.unit());
        let said = self.hosts.on(&node, &command);
        let ns = said.trim().parse::<u64>();
        Ok(ns.map_err(|_| format!("systemd counts no processor time: {said}"))? / 1_000)
    }

    fn wait_until_whole(&self) -> Result<(), String> {
        let is_member = |node| self.contender == Contender::Keepalived || self.hosts.sees_all(node);
        match wait(LIMIT, || {
            NODES.into_iter().all(is_member) && self.server().is_some()
        }) {
            true => Ok(()),
            false => Err(format!(
                "the pair under {} does not serve {ADDRESS} again",
                self.unit()
            )),
        }
    }

    /// The node that has answered within the last second.
    fn server(&self) -> Option<String> {
        let output = self.answers();
        let (at_ms, server) = client::answers(&output).rfind(|(_, name)| NODES.contains(name))?;
        (now_ms() < at_ms + 1_000).then(|| server.to_owned())
    }

    fn answers(&self) -> String {
        fs::read_to_string(self.hosts.lab.dir().join("shared/answers")).unwrap_or_default()
    }
}
