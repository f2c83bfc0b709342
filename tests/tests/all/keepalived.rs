//! Runs the commands of `docs/keepalived.md` as written there, on a pair on which Debian's keepalived has the address.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::path::Path;
use tests::{
    CommandLab, assert_has, cluster::eventually, executable, is_root, reader::steps, sshd,
};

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

/// A web server that answers with the name of its node, and with an error while `/run/sick` exists. Each connection gets its own
/// process, because the request never arrives if the address moves just after the handshake.
const SERVER: &str = r#"#!/usr/bin/perl
use IO::Socket::INET; use Sys::Hostname;
$SIG{PIPE} = $SIG{CHLD} = 'IGNORE';
my $listener = IO::Socket::INET->new(LocalPort => 80, Listen => 64, ReuseAddr => 1) or die $!;
while (my $client = $listener->accept) {
  next if fork;
  close $listener;
  while (<$client>) { last if /^\r?$/ }
  print $client 'HTTP/1.0 ', -e '/run/sick' ? '503 Sick' : '200 OK', "\r\n\r\n", hostname();
  exit;
}
"#;

/// The page's notify script. It fails while `/run/broken` exists, and hangs while `/run/stuck` does.
const TELL: &str = r#"#!/bin/sh
echo "$* $(ip -o address | grep -c 192.0.2.100/)" >>/run/told
while [ -e /run/stuck ]; do sleep 0.2; done
[ ! -e /run/broken ]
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
    let tell = lab.share("tell", TELL);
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
                "cp -a /etc/keepalived /tmp/packaged && mount --bind /tmp/packaged /etc/keepalived && \
                 install -m 644 {file} /etc/keepalived/keepalived.conf && \
                 mount -t tmpfs own /usr/local/bin && cp {systemctl} {tell} /usr/local/bin && \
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
        let has = |it: &str| lab.on(it, "ip address").matches("inet 192.0.2.10").count();
        PAIR.iter()
            .all(|(it, _)| has(it) == if *it == node { 2 } else { 0 })
            && lab.sh(CLIENT, "curl -s -m 2 http://192.0.2.100/").text == node
    });
}

/// Waits until the notify script has been called on a node in just this way, and forgets that. Each call is written as its state, its
/// priority, and whether the node had the address.
#[track_caller]
fn was_told(lab: &CommandLab, node: &str, calls: &[&str]) {
    let expected = String::from_iter(calls.iter().map(|it| format!("INSTANCE front {it}\n")));
    let told = || lab.on(node, "touch /run/told; cat /run/told");
    eventually(&format!("{node} is told {calls:?}"), || {
        told().lines().count() >= calls.len()
    });
    assert_eq!(told().trim(), expected.trim(), "{node}");
    lab.on(node, "rm /run/told");
}

fn forget_calls(lab: &CommandLab) {
    for (node, _) in PAIR {
        lab.on(node, "rm -f /run/told");
    }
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
    // A connection without a request must not keep the server from answering its check.
    let silent =
        "perl -MIO::Socket::INET -e '$it = IO::Socket::INET->new(q(192.0.2.100:80)); sleep'";
    lab.on(CLIENT, &format!("setsid -f {silent} >/dev/null 2>&1"));

    types(
        &convert,
        &["as the service front with 192.0.2.100", "It verifies"],
    );
    types(&set_up, &["all nodes are online"]);
    is_served_by(&lab, "alpha");
    was_told(&lab, "alpha", &["BACKUP 110 0", "MASTER 110 1"]);

    // The comparison names a script that cannot be run, and a holder that would lose the addresses.
    lab.on("beta", "chmod 644 /usr/local/bin/tell");
    lab.on("alpha", "crm_resource --ban --resource front --node alpha");
    let findings = [
        "On beta: notify of front-notify-scripts cannot be run",
        "will move to beta",
    ];
    lab.sh("alpha", "systole compare").ends(1, &findings);
    lab.on("beta", "chmod 755 /usr/local/bin/tell");
    lab.on("alpha", "crm_resource --clear --resource front");

    types(&switch, &["runs on alpha at 192.0.2.100, 192.0.2.101"]);
    is_served_by(&lab, "alpha");
    eventually("alpha is told that it is the master", || {
        lab.sh("alpha", "cat /run/told").text.contains("MASTER")
    });
    types(
        &drill,
        &["http://192.0.2.100/   clients ", "every expectation held"],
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

    // A removed address is put back, and that is no change of state. Neither is a new parameter of the scripts, or a refresh.
    forget_calls(&lab);
    lab.on("alpha", "ip address delete 192.0.2.101/24 dev link0");
    is_served_by(&lab, "alpha");
    lab.on(
        "alpha",
        "systole service set front-notify-scripts notify_fault=true --yes",
    );
    lab.on("alpha", "crm_resource --refresh && crm_resource --wait");
    assert_eq!(stops(), before);
    was_told(&lab, "alpha", &[]);

    // A backup whose cable returns meets the master before it could take the addresses.
    lab.must("unplug", &["--link", "0", "beta"]);
    was_told(&lab, "beta", &["FAULT 100 0"]);
    let shows = |node, text| lab.sh(node, "crm_mon -1").text.contains(text);
    eventually("beta is on its own", || {
        shows("beta", "Current DC: beta") && shows("beta", "OFFLINE: [ alpha ]")
    });
    lab.must("heal", &[]);
    eventually("beta may take the addresses again", || {
        lab.sh("alpha", "attrd_updater -Q -N beta -n link-link0-passes")
            .text
            .contains("value=\"1\"")
    });
    was_told(&lab, "beta", &["BACKUP 100 0"]);
    was_told(&lab, "alpha", &[]);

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
    eventually("beta is a backup again", || {
        lab.sh("beta", "cat /run/told").text.contains("BACKUP")
    });
    eventually("alpha is the master again", || {
        lab.sh("alpha", "cat /run/told").text.contains("MASTER")
    });
    forget_calls(&lab);
    lab.on("beta", "touch /run/stuck");
    lab.on("alpha", "touch /run/broken /run/sick");
    is_served_by(&lab, "beta");
    was_told(&lab, "alpha", &["BACKUP 90 0"]);
    was_told(&lab, "beta", &["MASTER 100 1"]);
    eventually("the status names the check and the scripts", || {
        let status = lab.sh("beta", "systole status").text;
        let status = Vec::from_iter(status.split_whitespace()).join(" ");
        let all = [
            "answers-check FAILS on alpha",
            "notify has failed with exit code 1",
            "notify has not ended",
        ];
        all.iter().all(|it| status.contains(it))
    });
    lab.on("alpha", "rm /run/broken");
    lab.on("beta", "touch /run/sick");
    is_served_by(&lab, "alpha");
    was_told(&lab, "beta", &["BACKUP 80 0"]);
    for (node, _) in PAIR {
        lab.on(node, "rm -f /run/sick /run/stuck");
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

    forget_calls(&lab);
    types(&back, &[]);
    is_served_by(&lab, "alpha");
    for (node, _) in PAIR {
        assert_has(&lab.on(node, "cat /run/told"), " STOP ");
    }
    lab.on("alpha", "systemctl disable --now keepalived");
    is_served_by(&lab, "beta");
}
