//! Tests `systole node rolling` and `systole cluster stop --all`.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::everyday::{add_fencing, expect, form};
use serde_json::Value;
use std::{fs, time::Duration};
use tests::{CommandLab, Wait, cluster::NODES, cluster::eventually, executable, hosts::Hosts};

/// A service that says the name of its node on the port in its own name, and notes its starts and stops.
const ECHO: &str = r#"#!/bin/sh
name=$OCF_RESOURCE_INSTANCE pid=/run/$OCF_RESOURCE_INSTANCE.pid
case $1 in
start)
	echo "start $name $(uname -n)" >>/run/lab/calls
	setsid perl -MIO::Socket::INET -e '$s = IO::Socket::INET->new(LocalPort => shift, Listen => 9, ReuseAddr => 1) or die;
		while ($c = $s->accept) { print $c @ARGV; close $c }' "${name#port}" "$(uname -n)" >/dev/null 2>&1 &
	echo $! >"$pid" ;;
stop) [ ! -e "$pid" ] || { echo "stop $name $(uname -n)" >>/run/lab/calls; kill "$(cat "$pid")"; rm "$pid"; } ;;
monitor) [ -e "$pid" ] || exit 7 ;;
meta-data) echo '<resource-agent name="Echo"><version>1.1</version><parameters/><actions/></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

/// Asks a service without a pause to speak of, at one node after the other. Prints the port, the time in milliseconds and the node
/// of every answer.
const CLIENT: &str = r#"use IO::Socket::INET; use Time::HiRes qw(time sleep);
($port, $at, $|) = (shift, 0, 1);
until (-e "/run/lab/enough") {
	$s = IO::Socket::INET->new(PeerAddr => "192.0.2." . ($at + 1), PeerPort => $port, Timeout => 0.2);
	if ($s and $node = <$s>) { printf "%d %d %s\n", $port, 1000 * time, $node } else { $at = ($at + 1) % 3 }
	sleep 0.02;
}
"#;

/// Ports of services, with their stickiness. 7003 prefers alpha, and 7004 beta.
const SERVICES: [(usize, Option<u32>); 5] = [
    (7000, Some(100)),
    (7001, None),
    (7002, Some(0)),
    (7003, None),
    (7004, Some(100)),
];

fn service((port, stickiness): (usize, Option<u32>)) -> String {
    let pair = stickiness.map(|value| {
        format!(r#"<nvpair id="s{port}" name="resource-stickiness" value="{value}"/>"#)
    });
    format!(
        r#"<primitive id="port{port}" class="ocf" provider="test" type="Echo"><meta_attributes id="m{port}">{}</meta_attributes>
        <operations><op id="o{port}" name="monitor" interval="5s"/></operations></primitive>"#,
        pair.unwrap_or_default()
    )
}

fn calls(lab: &CommandLab, words: &str) -> usize {
    let calls = fs::read_to_string(lab.dir().join("shared/calls")).unwrap_or_default();
    calls.matches(words).count()
}

fn assert_all_was_planned(availability: &str) {
    let report: Value = serde_json::from_str(availability).unwrap();
    for service in report["services"].as_array().unwrap() {
        assert_eq!(service["unplanned_ms"], 0, "{service}");
    }
    assert!(!report["costs"].as_array().unwrap().is_empty());
}

#[test]
#[ignore = "needs a lab"]
fn a_command_halts_is_resumed_and_then_all_stops() {
    let Some(program) = executable("rolling") else {
        return;
    };
    let lab = CommandLab::up(&program, &["--bare", "--nodes", "2"]);
    tests::hosts::put(
        &lab.dir().join("shared/agents/test/Echo"),
        ECHO.as_bytes(),
        0o755,
    );
    form(&lab, "");
    add_fencing(&lab);
    let says =
        |line: &str, code, words| expect(&lab, "alpha", &format!("systole {line}"), code, words);
    says("node standby beta", 0, "");
    says(
        &format!("cibadmin -C -o resources -X '{}'", service(SERVICES[0])),
        0,
        "",
    );
    says("service start port7000", 0, "runs on alpha");
    says("node rolling --reboot -n", 113, "beta is in standby");
    says("node online beta", 0, "");
    says("crm_resource --ban -r port7000 -N beta", 0, "");
    says(
        "node rolling --reboot -n",
        107,
        "would run nowhere: port7000",
    );
    says("service move port7000 --clear", 0, "");
    says("config show >/tmp/before.xml", 0, "");

    let work =
        "node rolling --run 'echo work $(uname -n) >>/run/lab/calls; test -e /run/lab/mended'";
    says(work, 1, "has failed on beta");
    says(work, 108, "already under way");
    says("status", 1, "A rolling maintenance has HALTED");
    says("status", 1, "systole node rolling --resume");
    says("cluster stop --all", 1, "--cancel");
    says("node rolling --cancel", 0, "systole node online beta");
    says("node online beta", 0, "");
    says(work, 1, "HALTED");
    assert_eq!(calls(&lab, "work alpha"), 0);
    fs::write(lab.dir().join("shared/mended"), "").unwrap();
    says("node rolling --resume", 0, "Done with alpha, beta");
    assert_eq!(
        [calls(&lab, "work beta"), calls(&lab, "work alpha")],
        [3, 1]
    );
    says("config diff /tmp/before.xml", 0, "No difference");
    says("status", 0, "Nothing is wrong");
    assert_eq!(calls(&lab, "start"), 2);

    says("cluster stop --all", 0, "Stopped on 'alpha'");
    assert_eq!([calls(&lab, "start"), calls(&lab, "stop")], [2, 2]);
    eventually("nothing is left on beta", || {
        lab.sh("beta", "systole cluster stop")
            .text
            .contains("Nothing was running")
    });
    for node in ["alpha", "beta"] {
        expect(&lab, node, "systole cluster start", 0, "");
    }
    eventually("all is as before", || {
        let status = lab.sh("alpha", "systole status");
        status.code == Some(0) && status.text.contains("2 of 2 online") && calls(&lab, "start") == 3
    });
    assert_all_was_planned(&says("availability --json", 0, ""));

    let slow = r#"<primitive id="slow" class="ocf" provider="systole" type="Dummy"><instance_attributes id="slow-params">
        <nvpair id="slow-sleep" name="op_sleep" value="3"/></instance_attributes></primitive>"#;
    says(&format!("cibadmin -C -o resources -X '{slow}'"), 0, "");
    says("crm_resource --wait", 0, "");
    says("cluster stop --all --timeout 1", 1, "No node was stopped");
    says("crm_mon -1", 0, "Online: [ alpha beta ]");
}

/// Every node runs services, and the command is typed on the node that goes first.
#[test]
#[ignore = "soak: reboots three hosts, then two"]
fn hosts_reboot_one_after_the_other() {
    let files = [("lib/ocf/resource.d/test/Echo", ECHO, 0o755)];
    let Some(hosts) = executable("rolling").and_then(|p| Hosts::boot("rolling", &p, &files)) else {
        return;
    };
    hosts.form_cluster("rolling");
    hosts.configure(&SERVICES.map(service).concat());
    for (port, node) in [(7003, "alpha"), (7004, "beta")] {
        let location =
            format!(r#"<rsc_location id="l{port}" rsc="port{port}" node="{node}" score="500"/>"#);
        hosts.on(
            "alpha",
            &format!("cibadmin -C -o constraints -X '{location}'"),
        );
    }
    roll(&hosts, &NODES);
    hosts.on("gamma", "systole cluster leave");
    roll(&hosts, &NODES[..2]);
    assert_eq!(hosts.fenced(), [""; 0]);
    assert_all_was_planned(&hosts.on("alpha", "systole availability --json"));
}

fn roll(hosts: &Hosts, nodes: &[&str]) {
    hosts.on(
        "alpha",
        "crm_resource --wait && systole config show >/var/before.xml",
    );
    let starts = || SERVICES.map(|(port, _)| calls(&hosts.lab, &format!("start port{port}")));
    let reboots = || {
        nodes
            .iter()
            .map(|node| hosts.reboots(node))
            .collect::<Vec<_>>()
    };
    let (starts_before, reboots_before) = (starts(), reboots());
    let clients = Clients::start(&hosts.lab);
    let rolling = format!("systole node rolling --reboot {}", nodes.join(" "));
    hosts.on("alpha", &format!("systemd-run {rolling}"));
    let rebooted: Vec<u32> = reboots_before.iter().map(|count| count + 1).collect();
    let wait = Wait::up_to(Duration::from_secs(600)).every_ms(200);
    wait.until_or_show(
        "the end of the reboots",
        || reboots() == rebooted && hosts.sh("alpha", "systole node rolling").code == Some(105),
        || hosts.sh("alpha", "systole history").text,
    );
    hosts.on(
        "alpha",
        "crm_resource --wait && systole config diff /var/before.xml",
    );
    assert!(
        !hosts
            .on("alpha", "cibadmin --query")
            .contains("systole-rolling-")
    );
    let answers = clients.end();
    for ((answers, now), then) in answers.iter().zip(starts()).zip(starts_before) {
        let pairs = || answers.iter().zip(answers.iter().skip(1));
        let moves = pairs().filter(|(one, next)| one.1 != next.1).count();
        let longest_ms = pairs().map(|(one, next)| next.0 - one.0).max().unwrap();
        println!(
            "{} nodes: {} answers, {moves} moves, none for at most {longest_ms} ms",
            nodes.len(),
            answers.len()
        );
        assert!(
            (1..=2).contains(&(now - then)) && moves <= 2,
            "{}",
            hosts.on("alpha", "systole history")
        );
    }
}

/// A client of each service, on a machine that is no member.
struct Clients<'l>(&'l CommandLab);

impl<'l> Clients<'l> {
    fn start(lab: &'l CommandLab) -> Self {
        fs::write(lab.dir().join("shared/client.pl"), CLIENT).unwrap();
        expect(
            lab,
            "guest1",
            "rm -f /run/lab/enough /run/lab/answers",
            0,
            "",
        );
        for (port, _) in SERVICES {
            let client =
                format!("setsid perl /run/lab/client.pl {port} >>/run/lab/answers 2>/dev/null &");
            expect(lab, "guest1", &client, 0, "");
        }
        let clients = Self(lab);
        clients.wait_for_answers();
        clients
    }

    /// The time in milliseconds and the node of each answer, by service.
    fn answers(&self) -> [Vec<(u64, String)>; 5] {
        let lines = fs::read_to_string(self.0.dir().join("shared/answers")).unwrap_or_default();
        SERVICES.map(|(port, _)| {
            let own = lines
                .lines()
                .filter_map(|line| line.strip_prefix(&format!("{port} "))?.split_once(' '));
            own.map(|(ms, node)| (ms.parse().unwrap(), node.to_owned()))
                .collect()
        })
    }

    fn wait_for_answers(&self) {
        let before = self.answers();
        eventually("every client is served", || {
            self.answers()
                .iter()
                .zip(&before)
                .all(|(now, then)| now.len() > then.len())
        });
    }

    fn end(self) -> [Vec<(u64, String)>; 5] {
        self.wait_for_answers();
        fs::write(self.0.dir().join("shared/enough"), "").unwrap();
        self.answers()
    }
}
