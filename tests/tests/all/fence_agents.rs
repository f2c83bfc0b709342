//! Tests clusters that are fenced by other people's agents: real ones, and stand-ins for the habits that such agents have.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::time::Duration;
use tests::{
    Wait, assert_has,
    cluster::{Cluster, NODES, eventually},
    executable,
    fence_agents::{Agents, INSTALL, REAL, device, real_devices},
};

const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Audited"><meta_attributes id="web-meta"><nvpair id="web-stays" name="resource-stickiness" value="100"/></meta_attributes></primitive>"#;

/// One of a pair may have to wait for its turn, and agents in Python are slow on a busy machine.
const FAILOVER: Wait = Wait::up_to(Duration::from_secs(120)).every_ms(200);

/// A hypervisor as `fence_xvm` shows it: its list is separated by blanks, and a guest that it does not have is "off". The file
/// `host-of-NODE` says where a guest is. Like a cloud that resets by default, it refuses an "off".
const HYPERVISOR: &str = r#"#!/usr/bin/perl
use IO::Socket::UNIX;
chdir "/run/lab/fence";
my %given = map { /^(.*?)=(.*)/ } <STDIN>;
my ($action, $node) = @given{"action", "plug"};
sub lab {
    my $line = IO::Socket::UNIX->new(Peer => "/run/lab/fence.sock") or die $!;
    print $line qq({"op": "$_[0]", "node": "$node"}\n);
    scalar <$line>
}
sub has { (`cat host-of-$_[0] 2>/dev/null` || "one") eq $given{host} }
sub note { open my $file, ">>", $_[0]; print $file "$action $node $given{host}\n" }
if ($action eq "metadata") {
    print '<resource-agent><parameters><parameter name="plug"/><parameter name="method"><content default="cycle"/></parameter>',
        '</parameters><actions>', map(qq(<action name="$_"/>), qw(on off reboot status list monitor)), '</actions></resource-agent>';
} elsif ($action eq "list") {
    printf "%-32s 0-0-0 on\n", $_ for grep { has $_ } qw(alpha beta gamma);
} elsif ($action eq "status") {
    exit 1 if -e "status-fails";
    my $is_on = has($node) && lab("status") =~ /"on"/;
    note $is_on ? "said-on" : "said-off";
    exit($is_on ? 0 : 2);
} elsif ($action ne "monitor") {
    note "orders";
    exit 1 unless $action eq "reboot" && has $node;
    lab $_ for qw(off on);
}
"#;

struct Guests {
    cluster: Cluster,
    agents: Agents,
    nodes: &'static [&'static str],
}

impl Guests {
    fn up(test: &str, count: usize) -> Option<Self> {
        let program = executable(test)?;
        let cluster = Cluster::with(&program, &["--nodes", &count.to_string()], WEB, "");
        let agents = Agents::of(&cluster.lab.dir());
        let nodes = &NODES[..count];
        Some(Self {
            cluster,
            agents,
            nodes,
        })
    }

    fn with_real_agents(test: &str, count: usize) -> Option<Self> {
        let guests = Self::up(test, count)?;
        match guests.agents.add_real() {
            Ok(()) => Some(guests),
            Err(reason) => {
                println!("skipped: {test}: {reason}");
                None
            }
        }
    }

    fn configure(&self, devices: &str) {
        for node in self.nodes {
            self.cluster.on(node, INSTALL);
        }
        self.cluster.configure(&format!("{devices}{WEB}"), "");
        self.cluster.rest();
    }

    /// Freezes the node that runs the service. Returns when the service runs again and that node is back.
    fn fail_over(&self, victim: &str) {
        let starts = || {
            self.cluster
                .events(0)
                .iter()
                .filter(|e| e.0 == "start")
                .count()
        };
        let before = starts();
        self.cluster.lab.must("pause", &[victim]);
        FAILOVER.until("the service has started again", || starts() > before);
        FAILOVER.until("all nodes are members", || {
            let shown = |node: &&str| self.cluster.lab.sh(node, "crm_mon -1").text;
            let online = format!("Online: [ {} ]", self.nodes.join(" "));
            self.nodes.iter().all(|node| shown(node).contains(&online))
        });
        // The audit fails if the service ever ran twice.
        self.cluster.places();
    }

    fn has_said(&self, file: &str, node: &str) -> bool {
        let file = self.cluster.lab.dir().join("shared/fence").join(file);
        std::fs::read_to_string(file).is_ok_and(|text| text.contains(node))
    }

    fn fail_over_with(&self, agent: &str) {
        self.configure(&real_devices(agent, self.nodes));
        self.cluster.run("systole fence check --timeout 1min");
        let (victim, earlier) = (self.cluster.place("web"), self.agents.orders().len());
        self.fail_over(&victim);
        let mut orders = self.agents.orders().split_off(earlier);
        // On a busy machine, an order may have to be repeated.
        orders.dedup();
        let actions = Vec::from_iter(orders.iter().filter_map(|order| order.split(' ').next()));
        let expected: &[&str] = match agent {
            "fence_redfish" => &["off", "on"],
            _ => &["reboot"],
        };
        assert_eq!(actions, expected, "{agent}");
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_guest_that_has_moved_is_not_off() {
    let Some(guests) = Guests::up("a guest that moves", 3) else {
        return;
    };
    let cluster = &guests.cluster;
    guests.agents.add("fence_xvm", HYPERVISOR);
    // However busy this machine is, the pause ends before the guest is lost.
    cluster.run("crm_attribute -n stall-tolerance -v 60s");
    guests.configure(&device(
        "one",
        "fence_xvm",
        "host=one pcmk_host_list=alpha,beta,gamma",
    ));
    let guest = cluster.place("web");
    FAILOVER.until("its hypervisor has been asked", || {
        guests.has_said("said-on", &guest)
    });

    guests.agents.write(&format!("host-of-{guest}"), "two");
    cluster.lab.must("pause", &[&guest]);
    let said_off = cluster.lab.dir().join("shared/fence/said-off");
    FAILOVER.until("it has said off again and again", || {
        std::fs::read_to_string(&said_off).is_ok_and(|text| text.matches(&guest).count() >= 3)
    });
    cluster.lab.must("resume", &[&guest]);
    cluster.wait_all_online("alpha");
    assert_eq!(cluster.place("web"), guest);
    assert_eq!(guests.agents.orders(), [""; 0]);
}

#[test]
#[ignore = "needs a lab"]
fn a_pair_is_fenced_by_the_hypervisor_that_has_the_guest_now() {
    let Some(guests) = Guests::up("a device for each hypervisor", 2) else {
        return;
    };
    let cluster = &guests.cluster;
    guests.agents.add("fence_xvm", HYPERVISOR);
    let both = |more: &str| {
        let devices =
            ["one", "two"].map(|id| device(id, "fence_xvm", &format!("host={id} {more}")));
        devices.concat()
    };
    let check = "systole fence check --timeout 1min";
    guests.configure(&both("pcmk_host_list=alpha,beta"));
    cluster.tells(check, &["2 of 2 nodes", "not there", "delegated"]);

    guests.configure(&both(""));
    cluster.tells(check, &["2 of 2 nodes"]);
    let guest = cluster.place("web");
    guests.agents.write(&format!("host-of-{guest}"), "two");
    cluster.tells(check, &["2 of 2 nodes"]);
    guests.agents.write(&format!("host-of-{guest}"), "one");
    guests.fail_over(&guest);
    assert_eq!(guests.agents.orders(), [format!("reboot {guest} one")]);
}

#[test]
#[ignore = "needs a lab"]
fn a_pair_says_what_keeps_it_from_fencing() {
    let Some(guests) = Guests::up("a pair that cannot fence", 2) else {
        return;
    };
    let cluster = &guests.cluster;
    let switch = |more: &str| {
        device(
            "power",
            "lab",
            &format!("socket=/run/lab/fence.sock {more}"),
        )
    };
    guests.configure(&switch("pcmk_reboot_action=cycle"));
    let fault = "Device power cannot be verified with pcmk_reboot_action=cycle";
    assert_has(&cluster.refused("systole status", 1), fault);
    assert_has(&cluster.refused("systole fence check", 1), fault);

    guests.configure(&switch("pcmk_host_list=alpha"));
    assert_has(
        &cluster.refused("systole status", 1),
        "Device power has no beta in pcmk_host_list",
    );

    guests.configure(&switch("pcmk_reboot_action=reboot"));
    cluster.tells("systole fence check", &["2 of 2 nodes"]);
    cluster.run("stonith_admin --off beta");
    eventually("alpha goes on alone", || {
        cluster
            .lab
            .sh("alpha", "crm_mon -1")
            .text
            .contains("OFFLINE: [ beta ]")
    });
    cluster.tells(
        "systole fence check",
        &["1 of 2 nodes can be fenced, and alpha could not be checked"],
    );
}

#[test]
#[ignore = "slow: needs a lab"]
fn a_real_agent_is_left_to_itself_and_a_sound_one_is_verified() {
    if let Some(guests) = Guests::with_real_agents("two real agents", 3) {
        guests.fail_over_with("fence_virt");
        guests.fail_over_with("fence_redfish");
    }
}

#[test]
#[ignore = "soak: ten failovers with real agents"]
fn real_agents_fence_a_pair_and_three_nodes() {
    for guests in [2, 3]
        .into_iter()
        .filter_map(|count| Guests::with_real_agents("real agents", count))
    {
        REAL.into_iter()
            .for_each(|agent| guests.fail_over_with(agent));
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_pair_fences_with_an_agent_whose_status_has_begun_to_fail() {
    let Some(guests) = Guests::up("a status that fails", 2) else {
        return;
    };
    guests.agents.add("fence_xvm", HYPERVISOR);
    guests.configure(&device("one", "fence_xvm", "host=one"));
    let guest = guests.cluster.place("web");
    FAILOVER.until("its hypervisor has been asked", || {
        guests.has_said("said-on", &guest)
    });

    guests.agents.write("status-fails", "");
    guests.fail_over(&guest);
    assert_eq!(guests.agents.orders(), [format!("reboot {guest} one")]);
}
