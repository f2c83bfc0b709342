//! Runs the commands of `docs/keepalived.md` as written there, on a pair on which Debian's keepalived has the address.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::path::Path;
use tests::{CommandLab, cluster::eventually, executable, is_root, reader::steps, sshd};

const PAGE: &str = "docs/keepalived.md";
const TEXT: &str = include_str!("../../../docs/keepalived.md");
const PAIR: [(&str, &str); 2] = [("alpha", "priority 110"), ("beta", "priority 100")];
const CLIENT: &str = "guest1";

/// The nodes of a lab have no systemd. This stands in for what the page asks of it.
const SYSTEMCTL: &str = r#"#!/bin/sh
case "$*" in
'enable --now keepalived') exec keepalived --vrrp ;;
'disable --now keepalived') pid=$(cat /run/keepalived.pid) && kill "$pid" || exit
  while [ -e /run/keepalived.pid ]; do sleep 0.1; done ;;
'disable systole') ;;
*) exit 1 ;;
esac
"#;

/// A web server that answers with the name of its node, and with an error while `/run/sick` exists.
const SERVER: &str = r#"#!/usr/bin/perl
use IO::Socket::INET; use Sys::Hostname;
$SIG{PIPE} = 'IGNORE';
my $listener = IO::Socket::INET->new(LocalPort => 80, Listen => 64, ReuseAddr => 1) or die $!;
while (my $client = $listener->accept) {
  while (<$client>) { last if /^\r?$/ }
  print $client 'HTTP/1.0 ', -e '/run/sick' ? '503 Sick' : '200 OK', "\r\n\r\n", hostname();
}
"#;

/// Gives each node the page's file, a server and a running keepalived. What is mounted here, only that node sees.
fn prepare(lab: &CommandLab) {
    let example = TEXT
        .split("```")
        .nth(1)
        .unwrap()
        .strip_prefix("text")
        .unwrap();
    let (systemctl, server) = (
        lab.share("systemctl", SYSTEMCTL),
        lab.share("server", SERVER),
    );
    for (node, priority) in PAIR {
        let file = lab.share(
            node,
            &example
                .replace(PAIR[0].1, priority)
                .replace("eth0", "link0"),
        );
        lab.on(
            node,
            &format!(
                "mount -t tmpfs own /etc/keepalived && install -m 644 {file} /etc/keepalived/keepalived.conf && \
                 mount -t tmpfs own /usr/local/bin && cp {systemctl} /usr/local/bin && \
                 setsid -f {server} >/dev/null 2>&1 && systemctl enable --now keepalived"
            ),
        );
    }
    eventually("sshd answers", || {
        lab.sh("alpha", "ssh beta true").code == Some(0)
    });
}

/// Waits until only this node has the address, and a client reaches it there.
#[track_caller]
fn is_served_by(lab: &CommandLab, node: &str) {
    eventually(&format!("{node} has the address"), || {
        let has = |it: &str| lab.on(it, "ip address").contains("192.0.2.100/24");
        PAIR.iter().all(|(it, _)| has(it) == (*it == node))
            && lab.sh(CLIENT, "curl -s -m 2 http://192.0.2.100/").text == node
    });
}

#[test]
#[ignore = "needs a lab, sshd and keepalived"]
fn a_reader_gets_from_keepalived_to_a_drill_and_back() {
    let Some(program) = executable(PAGE).filter(|_| sshd::is_installed(PAGE)) else {
        return;
    };
    let needs = ["/usr/sbin/keepalived", "/usr/bin/curl"];
    if !is_root() || !needs.iter().all(|file| Path::new(file).exists()) {
        return println!("skipped: {PAGE}: needs root and {needs:?}");
    }
    let lab = CommandLab::up(
        &program,
        &["--nodes", "2", "--bare", "--ssh", "--guests", "1"],
    );
    let types = |commands: &str, seen: &[&str]| {
        let ended = lab.sh("alpha", &format!("set -e; cd /tmp\n{commands}"));
        println!("{commands}\n{}", ended.ends(0, seen));
    };
    let [convert, set_up, switch, drill, back] = steps(PAGE).try_into().unwrap();
    prepare(&lab);
    is_served_by(&lab, "alpha");

    types(
        &convert,
        &["as the service front with 192.0.2.100", "It verifies"],
    );
    types(&set_up, &["all nodes are online"]);
    is_served_by(&lab, "alpha");
    types(&switch, &["runs on alpha at 192.0.2.100"]);
    is_served_by(&lab, "alpha");
    types(
        &drill,
        &["http://192.0.2.100/  clients ", "every expectation held"],
    );
    is_served_by(&lab, "alpha");

    // A check that is restarted with other parameters moves nothing. One that is stopped no longer vouches for its node.
    let stops = || {
        lab.on("alpha", "systole history")
            .matches("front stopped")
            .count()
    };
    let before = stops();
    lab.on(
        "alpha",
        "systole service set answers-check answer_timeout=5s --yes",
    );
    assert_eq!(stops(), before);
    let plan = lab.on("alpha", "systole service stop link-link0 --dry-run");
    assert!(
        plan.lines()
            .any(|it| it.contains("OUT OF SERVICE") && it.contains("front")),
        "{plan}"
    );
    lab.on(
        "alpha",
        "crm_resource --ban --resource answers --node alpha",
    );
    is_served_by(&lab, "beta");
    lab.on("alpha", "crm_resource --clear --resource answers");
    is_served_by(&lab, "alpha");

    // The weight moves the address. If the script fails everywhere, the priorities decide again.
    lab.on("alpha", "touch /run/sick");
    is_served_by(&lab, "beta");
    eventually("the status names the check", || {
        let status = lab.sh("beta", "systole status").text;
        status.contains("answers-check FAILS on alpha")
    });
    lab.on("beta", "touch /run/sick");
    is_served_by(&lab, "alpha");
    for (node, _) in PAIR {
        lab.on(node, "rm /run/sick");
    }

    // Without fencing, the other node takes over from one that is cut off.
    lab.must("cut", &["alpha", "beta"]);
    eventually("beta takes the address too", || {
        lab.on("beta", "ip address").contains("192.0.2.100/24")
    });
    lab.must("heal", &[]);
    is_served_by(&lab, "alpha");
    eventually("the pair has met again", || {
        let online = |node| {
            lab.sh(node, "crm_mon -1")
                .text
                .contains("Online: [ alpha beta ]")
        };
        PAIR.iter().all(|(node, _)| online(node))
    });

    types(&back, &[]);
    is_served_by(&lab, "alpha");
    lab.on("alpha", "systemctl disable --now keepalived");
    is_served_by(&lab, "beta");
}
