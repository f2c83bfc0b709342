//! Shows a planned move at Hetzner from a client's side. The client's packets go where the lab's stand-in routes the address.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{fs, time::Duration};
use tests::{
    CommandLab, Wait, assert_has,
    cluster::{NODES, eventually},
    executable,
    hosts::put,
};

const ADDRESS: &str = "203.0.113.7";

/// A server that tells its node's name. It listens on the address alone, so it cannot start without that.
const SERVER: &str = r#"#!/bin/sh
pid=/run/greeter.pid
case $1 in
meta-data) echo '<resource-agent name="Greeter"><version>1.1</version><parameters/><actions/></resource-agent>' ;;
start) perl -MIO::Socket::INET -MPOSIX -e '
	my $l = IO::Socket::INET->new(LocalAddr => "203.0.113.7:8000", Listen => 64, ReuseAddr => 1) or die $!;
	if (my $child = fork) { print $child; exit }
	setsid; open $_, "+>", "/dev/null" for *STDIN, *STDOUT, *STDERR; $SIG{PIPE} = "IGNORE";
	while (my $c = $l->accept) { print $c((uname)[1]) }' >$pid ;;
stop) [ ! -s $pid ] || kill "$(cat $pid)"; rm -f $pid ;;
monitor) [ -s $pid ] && kill -0 "$(cat $pid)" || exit 7 ;;
esac
"#;

/// Opens twenty connections a second, and notes who has answered each. It is its own router: between two connections, it
/// sends the address to the server that the stand-in names.
const CLIENT: &str = r#"
use IO::Socket::INET; use POSIX;
open my $log, ">>", "/run/lab/answers" or die $!; $log->autoflush;
exit if fork; setsid; open $_, "+>", "/dev/null" for *STDIN, *STDOUT, *STDERR;
for (my $via = ""; ; select undef, undef, undef, 0.05) {
	my $robot = IO::Socket::INET->new("127.0.0.1:8081") or die $!;
	print $robot "GET /failover/203.0.113.7 HTTP/1.1\r\nauthorization: Basic I3dzK2xhYjpvcGVuLXNlc2FtZQ==\r\n\r\n";
	my ($server) = join("", <$robot>) =~ /"active_server_ip":"([^"]*)"/;
	system "ip", "route", "replace", "203.0.113.7", "via", $via = $server if $server ne $via;
	my $c = IO::Socket::INET->new(PeerAddr => "203.0.113.7:8000", Timeout => 3);
	print $log (($c && <$c>) || "FAILED"), "\n";
}"#;

/// Three rented nodes, and a client outside them.
struct Site(CommandLab);

impl Site {
    /// Adds the service `site` with these options. It begins on alpha, as the stand-in's addresses do, and gamma stays in standby.
    fn up(power: &str, options: &str) -> Option<Self> {
        let program = executable("a routed address")?;
        let lab = CommandLab::up(&program, &["--power", power, "--guests", "1"]);
        let agent = lab.dir().join("shared/agents/test/Greeter");
        put(&agent, SERVER.as_bytes(), 0o755);
        for node in NODES {
            // A node finds its main address from its default route. Nothing is beyond the lab's network.
            lab.on(node, "ip route add default dev link0");
        }
        let site = Self(lab);
        site.run("systole node standby beta --yes; systole node standby gamma --yes");
        site.run(&format!(
            "systole service add site --yes --hold 0 {options}"
        ));
        site.run("systole node online beta --yes --hold 0");
        site.0.must("exec", &["guest1", "perl", "-e", CLIENT]);
        eventually("alpha answers", || site.answers().contains(&"alpha".into()));
        Some(site)
    }

    /// Adds it with a server on every node. Monitors of the route fall into every switch.
    fn everywhere(power: &str) -> Option<Self> {
        let options = format!(
            "--address {ADDRESS} --hetzner --clone --agent ocf:test:Greeter --op monitor.interval=2s"
        );
        Self::up(power, &options)
    }

    #[track_caller]
    fn run(&self, command: &str) -> String {
        let output = self.0.on("gamma", command);
        println!("$ {command}\n{output}");
        output
    }

    fn answers(&self) -> Vec<String> {
        let text = fs::read_to_string(self.0.dir().join("shared/answers")).unwrap();
        let whole = text.rsplit_once('\n').unwrap_or_default().0;
        whole.lines().map(str::to_owned).collect()
    }

    /// Returns who has answered, in turn, from before a change until the cluster has come to rest.
    fn seen_during(&self, change: impl FnOnce()) -> Vec<String> {
        let before = self.answers().len() - 1;
        change();
        self.run("crm_resource --wait");
        let at_rest = self.answers().len();
        eventually("the client goes on", || self.answers().len() > at_rest + 5);
        let mut seen = self.answers().split_off(before);
        println!("{} connections", seen.len());
        seen.dedup();
        seen
    }

    #[track_caller]
    fn shows(&self, command: &str, expected: &[&str]) {
        assert_eq!(self.seen_during(|| drop(self.run(command))), expected);
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_planned_move_at_robot_refuses_no_connection() {
    let Some(site) = Site::everywhere("hetzner-robot") else {
        return;
    };
    // The harder case: the server on alpha has to stop too.
    site.shows("systole node standby alpha --yes", &["alpha", "beta"]);
    assert!(!site.0.on("alpha", "ip -o address").contains(ADDRESS));
}

#[test]
#[ignore = "needs a lab"]
fn no_planned_move_in_the_cloud_refuses_a_connection() {
    let Some(site) = Site::everywhere("hetzner-cloud") else {
        return;
    };
    let listed = format!("runs on alpha at {ADDRESS}, and is ready on beta\n");
    assert_has(&site.run("systole service list"), &listed);
    site.shows("systole service move site beta --yes", &["alpha", "beta"]);
    site.shows("systole service move site --clear --yes", &["beta"]);
    site.run("crm_resource --ban --resource site --node gamma");
    site.shows("systole node online gamma --yes --hold 0", &["beta"]);
    let drill = "systole drill move site --to alpha --live --yes --hold 0";
    let mut report = String::new();
    assert_eq!(
        site.seen_during(|| report = site.run(drill)),
        ["beta", "alpha"]
    );
    assert_has(&report, "Predicted outage: none, because beta answers");
    assert_has(&report, "no outage; the switch took");
    site.shows(
        "systole drill standby alpha --live --yes --hold 0",
        &["alpha", "beta"],
    );
    let stop = || drop(site.0.on("beta", "systole cluster stop"));
    assert_eq!(site.seen_during(stop), ["beta", "alpha"]);
    assert!(!site.0.on("beta", "ip -o address").contains(ADDRESS));
    site.0.on("beta", "systole cluster start");
    eventually("beta is ready again", || {
        site.0
            .sh("gamma", "systole service list")
            .text
            .contains("ready on beta, gamma")
    });
    site.run("crm_resource --wait");
    site.shows("systole service move site --clear --yes", &["alpha"]);
    site.run("systole status");

    let server = || site.0.on("gamma", "cat /run/greeter.pid");
    let before = server();
    site.run("systole service restart site --yes --hold 0");
    assert_ne!(server(), before, "a restart is meant for the servers");
    assert_has(&site.run("systole service list"), "runs on alpha");

    site.run("systole service remove site --yes");
    assert!(!site.run("cibadmin --query").contains("site-"));
    for node in NODES {
        assert!(!site.0.on(node, "ip -o address").contains(ADDRESS));
    }
}

/// The same client does notice a gap, with an address and a server that run on one node only.
#[test]
#[ignore = "needs a lab"]
fn a_group_is_down_while_its_route_switches() {
    let options = format!(
        "--agent ocf:systole:hetzner-failover-ip as route ip={ADDRESS} \
         --agent ocf:systole:vip as address ip={ADDRESS} cidr_netmask=32 nic=link0 --agent ocf:test:Greeter"
    );
    let Some(site) = Site::up("hetzner-cloud", &options) else {
        return;
    };
    let seen = ["alpha", "FAILED", "beta"];
    site.shows("systole service move site beta --yes", &seen);
}

#[test]
#[ignore = "needs a lab"]
fn a_floating_address_comes_back_from_a_change_by_hand_and_leaves_a_lost_node() {
    let options =
        format!("--address {ADDRESS} --hetzner --agent ocf:test:Greeter --op monitor.interval=2s");
    let Some(site) = Site::up("hetzner-cloud", &options) else {
        return;
    };
    let unknown = "systole service add other --yes --hetzner --address 198.18.0.1";
    site.0
        .sh("gamma", unknown)
        .ends(78, &["not a floating address"]);

    let server = || site.0.on("alpha", "cat /run/greeter.pid");
    let is_answered_by = |node: &str| site.answers().last().unwrap() == node;
    let (before, patient) = (server(), Wait::up_to(Duration::from_secs(120)));
    site.run(&format!("systole fence route {ADDRESS} --to 192.0.2.3"));
    eventually("a gap", || site.answers().contains(&"FAILED".into()));
    patient.until("it is back", || is_answered_by("alpha"));
    assert_eq!(server(), before, "the server was left alone");

    site.0.must("kill", &["alpha", "--keep"]);
    patient.until("another has it", || is_answered_by("beta"));
}

#[test]
#[ignore = "needs a lab"]
fn a_drill_measures_the_outage_of_a_switch_and_a_restart_needs_none() {
    let options = format!("--address {ADDRESS} --hetzner --agent ocf:test:Greeter");
    let Some(site) = Site::up("hetzner-cloud", &options) else {
        return;
    };
    site.run("crm_resource --ban --resource site --node gamma");
    site.run("systole node online gamma --yes --hold 0");
    let report = site.run("systole drill move site --live --yes --hold 0");
    assert_has(
        &report,
        "Predicted outage: some seconds, plus the time to stop",
    );
    assert_has(&report, "outage of ");

    // The lab writes this file at every switch.
    let last_switch = || fs::read(site.0.dir().join(format!("shared/failover-{ADDRESS}"))).unwrap();
    let before = last_switch();
    site.run("systole service restart site --yes --hold 0");
    site.run("systole service stop site --yes; systole service start site --yes --hold 0");
    assert_eq!(last_switch(), before);

    site.run("systole service stop site --yes");
    site.run(&format!("systole fence route {ADDRESS} --to 192.0.2.1"));
    assert_has(
        &site.run("systole service start site --yes --hold 0"),
        "site runs on alpha",
    );
}
