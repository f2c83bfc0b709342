//! Orderly days of a host: systemd stops the cluster's unit, reboots or powers off, or a package is upgraded. The service is
//! stopped by its agent and started elsewhere, or is not affected. No node is fenced.
//!
//! With `SYSTOLE_RUNS=10` each day runs ten times and a table is printed.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

mod going_back;
mod low_level;
mod rolling;

use std::{
    collections::BTreeMap,
    fs,
    thread::{self, sleep},
    time::Duration,
};
use tests::{
    Wait,
    cluster::NODES,
    executable,
    hosts::{CONFIGURE, Hosts},
};

/// A service that is slow to stop and needs its file system until then.
const SITE: &str = r#"#!/bin/sh
name=$OCF_RESOURCE_INSTANCE place=/srv/$OCF_RESOURCE_INSTANCE runs=/run/resource-agents/$OCF_RESOURCE_INSTANCE
note() { echo "$(date +%s%3N) $(uname -n) $name $1" >>/run/lab/calls; }
case $1 in
start)
	[ ! -e "$runs" ] || exit 0
	mkdir "/run/lab/active-$name" || note double
	# To systemd this is a network file system.
	mkdir -p "$place" && mount -t tmpfs -o _netdev "$name" "$place" && touch "$place/data" "$runs" || exit 1
	note started ;;
stop)
	[ -e "$runs" ] || exit 0
	note stops
	sleep 3
	[ -e "$place/data" ] || note 'lost its file system'
	umount "$place"
	rm "$runs"
	note stopped
	rmdir "/run/lab/active-$name" ;;
monitor)
	[ -e "$runs" ] || exit 7
	[ -e "$place/data" ] || exit 1 ;;
meta-data)
	echo '<?xml version="1.0"?><resource-agent name="Site" version="1"><version>1.1</version><longdesc lang="en">Site</longdesc><shortdesc lang="en">Site</shortdesc><parameters/><actions><action name="start" timeout="20s"/><action name="stop" timeout="20s"/><action name="monitor" timeout="20s" interval="10s"/><action name="meta-data" timeout="5s"/></actions></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

/// A service that systemd runs for the cluster.
const CLOCK: &str = r#"[Unit]
Description=A service of the cluster
[Service]
ExecStart=/bin/sleep infinity
ExecStartPost=/bin/sh -c 'echo "$(date +%%s%%3N) $(uname -n) clock started" >>/run/lab/calls'
ExecStopPost=/bin/sh -c 'echo "$(date +%%s%%3N) $(uname -n) clock stopped" >>/run/lab/calls'
"#;

const RESOURCES: &str = r#"<group id="service"><primitive id="clock" class="systemd" type="clock"><operations><op id="clock-monitor" name="monitor" interval="1s" timeout="20s"/></operations></primitive>
<primitive id="site" class="ocf" provider="test" type="Site"><operations><op id="site-monitor" name="monitor" interval="1s" timeout="20s"/></operations></primitive></group>"#;

/// Time limit for each step.
const LIMIT: Duration = Duration::from_secs(90);

struct Days {
    hosts: Hosts,
}

/// An event of a service: when, where, who, what.
#[derive(Clone, Debug)]
struct Call {
    at_ms: u64,
    node: String,
    what: String,
}

/// Measured times in milliseconds.
type Times = BTreeMap<&'static str, u64>;

impl Days {
    fn begin(hosts: Hosts) -> Self {
        hosts.form_cluster("days");
        hosts.configure(RESOURCES);
        let days = Self { hosts };
        days.eventually("the service runs", || days.calls().len() == 2);
        days.rest();
        days
    }

    fn eventually(&self, what: &str, look: impl FnMut() -> bool) {
        let wait = Wait::up_to(LIMIT).every_ms(50);
        wait.until_or_show(what, look, || self.diagnostics());
    }

    /// Returns the logs of the hosts for troubleshooting.
    fn diagnostics(&self) -> String {
        let log = "journalctl -u systole -u clock --no-pager -o short-precise -n 150; crm_mon -1r";
        let logs = NODES.map(|node| format!("== {node}\n{}", self.hosts.sh(node, log).text));
        format!("{:#?}\n{}", self.calls(), logs.concat())
    }

    fn calls(&self) -> Vec<Call> {
        let text = fs::read_to_string(self.hosts.lab.dir().join("shared/calls"));
        let text = text.unwrap_or_default();
        let read = |line: &str| {
            let mut words = line.splitn(3, ' ');
            Some(Call {
                at_ms: words.next()?.parse().ok()?,
                node: words.next()?.to_owned(),
                what: words.next()?.to_owned(),
            })
        };
        text.lines().filter_map(read).collect()
    }

    /// Waits until every node is a member that is not leaving.
    fn all_online(&self) {
        let online = || NODES.iter().all(|n| self.hosts.sees_all(n));
        self.eventually("all are online", online);
    }

    fn rest(&self) {
        self.all_online();
        let waited = self.hosts.sh(NODES[0], "crm_resource --wait --timeout=60s");
        assert_eq!(
            waited.code,
            Some(0),
            "{}\n{}",
            waited.text,
            self.diagnostics()
        );
    }

    /// Returns where the service is running.
    fn place(&self) -> String {
        let calls = self.calls();
        let last = calls.iter().rfind(|c| c.what == "site started");
        last.unwrap().node.clone()
    }

    /// Checks that exactly these events have happened since then, and that no node was fenced. Returns the events.
    fn check(&self, since: usize, expected: &[&str]) -> Vec<Call> {
        let calls: Vec<Call> = self.calls().split_off(since);
        let what: Vec<&str> = calls.iter().map(|c| &*c.what).collect();
        assert_eq!(what, expected, "{}", self.diagnostics());
        assert_eq!(
            self.hosts.fenced(),
            Vec::<String>::new(),
            "{}",
            self.diagnostics()
        );
        calls
    }

    /// Checks that the service was stopped cleanly on its node, in the right order, and then started elsewhere.
    fn check_moved(&self, from: &str, since: usize, begin_ms: u64) -> Times {
        self.eventually("the service runs again", || {
            self.calls()[since..]
                .iter()
                .any(|c| c.what == "site started")
        });
        let moved = [
            "site stops",
            "site stopped",
            "clock stopped",
            "clock started",
            "site started",
        ];
        let calls = self.check(since, &moved);
        let places = calls.iter().map(|c| c.node == from).collect::<Vec<_>>();
        assert_eq!(places, [true, true, true, false, false], "{calls:?}");
        Times::from([
            ("stopped_ms", calls[2].at_ms - begin_ms),
            ("served_again_ms", calls[4].at_ms - begin_ms),
        ])
    }

    fn stop(&self) -> Times {
        let (node, since, begin_ms) = (self.place(), self.calls().len(), now_ms());
        self.hosts.on(&node, "systemctl stop systole");
        let stop_ms = now_ms() - begin_ms;
        let mut times = self.check_moved(&node, since, begin_ms);
        let state = self.hosts.sh(&node, "systemctl is-active systole").text;
        assert_eq!(state.trim(), "inactive", "{}", self.diagnostics());
        let again_ms = now_ms();
        self.hosts.on(&node, "systemctl start systole");
        self.all_online();
        times.extend([
            ("command_ms", stop_ms),
            ("member_again_ms", now_ms() - again_ms),
        ]);
        times
    }

    fn reboot(&self) -> Times {
        let (node, since, begin_ms) = (self.place(), self.calls().len(), now_ms());
        let before = self.hosts.reboots(&node);
        self.hosts.on(&node, "reboot");
        let mut times = self.check_moved(&node, since, begin_ms);
        self.eventually("it has shut down", || self.hosts.reboots(&node) > before);
        self.hosts.wait_up(&node);
        self.all_online();
        times.insert("member_again_ms", now_ms() - begin_ms);
        times
    }

    fn power_off(&self) -> Times {
        let (node, since, begin_ms) = (self.place(), self.calls().len(), now_ms());
        self.hosts.on(&node, "shutdown now");
        let mut times = self.check_moved(&node, since, begin_ms);
        self.eventually("it is off", || self.hosts.is_off(&node));
        times.insert("off_ms", now_ms() - begin_ms);
        // Long enough for the others to consider it lost if they had not been told.
        sleep(Duration::from_secs(3));
        assert_eq!(
            self.hosts.fenced(),
            Vec::<String>::new(),
            "{}",
            self.diagnostics()
        );
        let again_ms = now_ms();
        self.hosts.switch_on(&node);
        self.hosts.wait_up(&node);
        self.all_online();
        times.insert("member_again_ms", now_ms() - again_ms);
        times
    }

    /// Installs new files, then runs the commands of the package's maintainer script.
    fn upgrade(&self, nodes: &[&str]) -> Times {
        let (since, begin_ms) = (self.calls().len(), now_ms());
        thread::scope(|scope| {
            for node in nodes {
                scope.spawn(|| {
                    let replace = "cp /run/lab/pkg/sbin/systole /usr/sbin/systole.dpkg-new && mv /usr/sbin/systole.dpkg-new /usr/sbin/systole";
                    self.hosts.on(node, &format!("{replace} && {CONFIGURE}"));
                });
            }
        });
        let command_ms = now_ms() - begin_ms;
        self.all_online();
        let all_ms = now_ms() - begin_ms;
        for node in nodes {
            let old = "for d in supervise crmd stonithd; do readlink /proc/$(cat /run/systole/$d.lock)/exe; done";
            let programs = self.hosts.on(node, old);
            assert_eq!(
                programs,
                "/usr/sbin/systole\n".repeat(3),
                "{}",
                self.diagnostics()
            );
            let unit = "systemctl is-active systole; systemctl show -P NRestarts systole";
            assert_eq!(
                self.hosts.on(node, unit),
                "active\n0\n",
                "{}",
                self.diagnostics()
            );
        }
        // Long enough for a node that is considered lost to be fenced.
        sleep(Duration::from_secs(3));
        self.check(since, &[]);
        Times::from([("command_ms", command_ms), ("all_online_ms", all_ms)])
    }

    /// Shuts down the whole site for the night.
    fn all_off(&self) -> Times {
        let (since, begin_ms) = (self.calls().len(), now_ms());
        for node in NODES {
            self.hosts.on(node, "poweroff");
        }
        self.eventually("all are off", || NODES.iter().all(|n| self.hosts.is_off(n)));
        let off_ms = now_ms() - begin_ms;
        let again_ms = now_ms();
        for node in NODES {
            self.hosts.switch_on(node);
        }
        self.eventually("the service runs again", || {
            self.calls()
                .last()
                .is_some_and(|c| c.what == "site started")
        });
        let served_ms = now_ms() - again_ms;
        self.all_online();
        assert_eq!(
            self.hosts.fenced(),
            Vec::<String>::new(),
            "{}",
            self.diagnostics()
        );
        let calls = self.calls().split_off(since);
        let bad = |c: &&Call| c.what.contains("double") || c.what.contains("lost");
        assert!(calls.iter().find(bad).is_none(), "{}", self.diagnostics());
        Times::from([("all_off_ms", off_ms), ("on_to_served_ms", served_ms)])
    }
}

fn now_ms() -> u64 {
    let now = std::time::SystemTime::now();
    let since = now.duration_since(std::time::UNIX_EPOCH).unwrap();
    u64::try_from(since.as_millis()).unwrap()
}

#[test]
#[ignore = "needs a lab"]
fn nobody_is_fenced_for_routine_work_on_a_host() {
    let Some(program) = executable("orderly days of a host") else {
        return;
    };
    let package = [
        ("lib/ocf/resource.d/test/Site", SITE, 0o755),
        ("lib/systemd/system/clock.service", CLOCK, 0o644),
    ];
    let Some(hosts) = Hosts::boot("orderly days of a host", &program, &package) else {
        return;
    };
    // A shutdown does this to every command that it meets.
    let wake = "for _ in $(seq 300); do sleep 0.2; kill -CONT $$ || break; done 2>/dev/null";
    hosts.on(NODES[0], &format!("({wake}) & kill -STOP $$"));
    let days = Days::begin(hosts);
    let runs = std::env::var("SYSTOLE_RUNS").map_or(1, |runs| runs.parse().unwrap());
    let plays: [(&str, &dyn Fn() -> Times); 6] = [
        ("systemctl stop systole", &|| days.stop()),
        ("reboot", &|| days.reboot()),
        ("shutdown now", &|| days.power_off()),
        ("upgrade of one node", &|| days.upgrade(&[&days.place()])),
        ("upgrade of all at once", &|| days.upgrade(&NODES)),
        ("poweroff of all at once", &|| days.all_off()),
    ];
    for (name, play) in plays {
        let mut all: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for _ in 0..runs {
            for (what, ms) in play() {
                all.entry(what).or_default().push(ms);
            }
            days.rest();
        }
        for (what, mut times) in all {
            times.sort_unstable();
            let (median, worst) = (times[times.len() / 2], times[times.len() - 1]);
            println!("| {name} | {what} | {runs} | {median} | {worst} |");
        }
    }
}
