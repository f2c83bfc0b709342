//! Tests the monitoring of init scripts whose units contain more than one server process: processes that each serve one client ("sessions"),
//! background jobs, and further daemons.

use super::{Units, unit};
use std::{thread::sleep, time::Duration};
use tests::{Wait, assert_has, cluster::NODES, executable, hosts::Hosts};

/// How long a test waits until a new server process is old enough to count as a daemon, and a monitor has saved it as one.
const TIME_UNTIL_DAEMON_IS_RECORDED: Duration = Duration::from_secs(7);
/// Longer than both grace periods of the monitor: 5 s for a missing daemon to come back, and 10 s for a replacement server to listen. After
/// this time, the monitor would have reported any failure.
const LONGER_THAN_GRACE_PERIODS: Duration = Duration::from_secs(12);

/// An init script that starts one `server.pl` for each line of `/run/lab/NAME`, with that line as its arguments. NAME is the script's own
/// name. Its stop kills all those servers, and its reload kills them and starts them again.
const SCRIPT: &str = r#"#!/bin/sh
usage="Usage: $0 {start|stop|reload}"
name=${0##*/}
[ $1 = start ] || while read -r id; do
	! grep -qs '^server ' /proc/$id/comm || kill $id
done </sys/fs/cgroup$(sed -n 's/^0:://p' /proc/$$/cgroup)/cgroup.procs
[ $1 = stop ] || { sleep 0.2; while read -r words; do /run/lab/server.pl $words >/dev/null 2>&1 & done </run/lab/$name; }
exit 0
"#;

/// Boots a cluster with one init script resource for each pair in `services`. A pair holds the resource's name, and one line of `server.pl`
/// arguments for each server that the script starts.
fn boot(test: &str, services: &[(&str, &str)]) -> Option<Units> {
    let units = Units(Hosts::boot(test, &executable(test)?, &[])?);
    units.0.lab.share("server.pl", include_str!("server.pl"));
    units.0.form_cluster("daemons");
    for (name, servers) in services {
        units.0.lab.share(name, servers);
        units.install_init_script(name, SCRIPT);
    }
    let resources = services.iter().map(|(name, _)| unit(name, "20s"));
    units.0.configure(&String::from_iter(resources));
    units.rest();
    Some(units)
}

impl Units {
    /// Waits until a process whose whole command line is `title` runs on some node, and returns that node and the PID.
    fn find(&self, title: &str) -> (&'static str, String) {
        Wait::USUAL.find(title, || {
            let look = |node| (node, self.0.sh(node, &format!("pgrep -nfx '{title}'")).text);
            let (node, id) = NODES.into_iter().map(look).find(|(_, id)| !id.is_empty())?;
            Some((node, id.trim().to_owned()))
        })
    }

    /// Waits until a monitor has saved that the server of the unit `name` listens on `port`.
    fn wait_until_port_is_recorded(&self, name: &str, port: u16) {
        let (node, _) = self.find(&format!("server {port}"));
        let read_ports = format!("sed -n 5p /run/systemd/system/{name}.service.d/systole.server");
        let ports = || self.0.sh(node, &read_ports).text;
        let what = format!("a monitor has saved port {port}");
        let is_saved = || ports().contains(&format!("{port:04X}"));
        Wait::USUAL.until_or_show(&what, is_saved, ports);
    }

    fn send(&self, signal: &str, title: &str) {
        let (node, id) = self.find(title);
        self.0.on(node, &format!("kill -{signal} {id}"));
    }

    /// Opens an idle connection to the test server on `port`, and sends `wish`, a word that tells `server.pl` how the process that it
    /// forks for this client should behave. Waits until that process runs.
    fn connect(&self, port: u16, wish: &str) {
        self.ask(self.find(&format!("server {port}")).0, port, wish);
        self.find(&format!("{wish} {port}"));
    }

    fn ask(&self, node: &str, port: u16, wish: &str) {
        let client = format!("exec 3<>/dev/tcp/127.0.0.1/{port}; echo {wish} >&3; exec sleep 600");
        self.0
            .on(node, &format!("bash -c '{client}' >/dev/null 2>&1 &"));
    }

    fn failures(&self) -> String {
        self.0.on(NODES[0], "crm_mon -1rf")
    }

    /// Waits until the resource `name` has a fail count and its server runs on `port` again. Returns the cluster's status output.
    fn recovers(&self, name: &str, port: u16) -> String {
        let has_failed = || self.failures().contains(&format!("{name}: migration"));
        Wait::USUAL.until_or_show(&format!("{name} fails"), has_failed, || self.failures());
        self.find(&format!("server {port}"));
        self.rest()
    }
}

#[test]
#[ignore = "needs a lab"]
fn sessions_and_orphans_do_not_hide_a_dead_server() {
    let services = [
        ("sessions", "4720\n"),
        ("keeps", "4725\n"),
        ("orphans", "4730\n"),
    ];
    let Some(units) = boot("a dead server with sessions", &services) else {
        return;
    };
    for (name, port) in services {
        units.wait_until_port_is_recorded(name, port.trim().parse().unwrap());
    }
    units.connect(4720, "passive");
    units.connect(4725, "keep");
    units.connect(4730, "orphans");
    let session = units.find("passive 4720");
    for port in [4720, 4725, 4730] {
        units.send("KILL", &format!("server {port}"));
    }
    // The process forked for the "keep" client still holds the dead server's listening socket, so this new client waits unaccepted in the
    // socket's queue. That shows the monitor that the process is not a replacement server.
    units.ask(units.find("keep 4725").0, 4725, "nothing");
    units.recovers("keeps", 4725);
    units.recovers("sessions", 4720);
    assert_eq!(units.find("passive 4720"), session);
    units.recovers("orphans", 4730);
}

#[test]
#[ignore = "needs a lab"]
fn one_of_two_daemons_is_missed() {
    // The daemon on port 4741 begins to listen 2 s late, when a monitor has already saved the daemon on port 4740 as the unit's server.
    let Some(units) = boot("two daemons", &[("both", "4740\n4741 2\n")]) else {
        return;
    };
    sleep(TIME_UNTIL_DAEMON_IS_RECORDED);
    units.connect(4741, "passive");
    let first = units.find("server 4740");
    units.send("KILL", "server 4741");
    let shown = units.recovers("both", 4741);
    assert_has(&shown, "listened on TCP port 4741 has ended");
    assert_ne!(units.find("server 4740"), first);
}

#[test]
#[ignore = "needs a lab"]
fn healthy_daemons_may_change_their_ports_and_processes() {
    let services = [
        ("closes", "4750\n4751\n"),
        ("renews", "4760\n4765\n"),
        ("inherits", "4790\n"),
        ("reloads", "4770\n4771\n"),
        ("restarts", "4780\n4781\n"),
    ];
    let Some(units) = boot("healthy daemons", &services) else {
        return;
    };
    units.send("USR1", "server 4750");
    units.connect(4750, "passive");
    sleep(TIME_UNTIL_DAEMON_IS_RECORDED);
    units.connect(4751, "job");
    units.send("HUP", "server 4760");
    // SIGUSR2 makes the server hand over to a new process. That process has an inherited listening socket and exactly one client, so it
    // looks like a leftover process for one client. The monitor must still accept it as the server.
    let (node, id) = units.find("server 4790");
    let hand_over =
        format!("kill -USR2 {id}; sleep 0.5; exec 3<>/dev/tcp/127.0.0.1/4790; exec sleep 600");
    units
        .0
        .on(node, &format!("bash -c '{hand_over}' >/dev/null 2>&1 &"));
    for (name, servers, change) in [
        ("reloads", "4772\n", "reload"),
        ("restarts", "4782 13\n", "restart"),
    ] {
        units.0.lab.share(name, servers);
        let command = format!("systemctl {change} {name}");
        units.0.on(units.node_running_unit(name), &command);
    }
    sleep(TIME_UNTIL_DAEMON_IS_RECORDED);
    units.send("USR1", "server 4750");
    units.send("KILL", "passive 4750");
    units.send("KILL", "job 4751");
    sleep(LONGER_THAN_GRACE_PERIODS);
    for port in [4750, 4751, 4761, 4765, 4772, 4782] {
        units.find(&format!("server {port}"));
    }
    units.find("heir 4790");
    let shown = units.failures();
    assert!(!shown.contains("fail-count"), "{shown}");

    // The server on port 4761 has replaced the one on port 4760. The monitor must notice when this replacement dies too.
    units.send("KILL", "server 4761");
    units.recovers("renews", 4760);
}
