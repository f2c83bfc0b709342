//! Tests that a failover address of Hetzner follows its resource. Involved are the agent, the fencing daemons whose login it
//! uses, and a server that answers like Hetzner's Robot.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

#[path = "../../../stonithd/tests/all/hetzner/stand_in.rs"]
mod stand_in;

use stand_in::{Dedicated, StandIn};
use std::{
    path::PathBuf,
    thread::sleep,
    time::{Duration, Instant},
};
use tests::{
    cluster::{Cluster, FENCE, NODES, eventually},
    executable,
};
use tokio::{
    io::copy_bidirectional,
    net::{TcpStream, UnixListener},
};

const ADDRESS: &str = "203.0.113.7";

/// Runs in each node: forwards port 8080 to the stand-in, which is not in any node's network.
const FORWARD: &str = r#"
use IO::Socket::INET; use IO::Socket::UNIX;
my $l = IO::Socket::INET->new(LocalAddr => "127.0.0.1:8080", Listen => 9) or die $!;
exit if fork; $SIG{CHLD} = "IGNORE"; open $_, "+>", "/dev/null" for *STDIN, *STDOUT, *STDERR;
while (my $c = $l->accept) {
	next if fork;
	my $s = IO::Socket::UNIX->new(Peer => "/run/lab/robot.sock") or die $!;
	my ($from, $to) = fork ? ($c, $s) : ($s, $c);
	while (sysread $from, my $part, 65536) { syswrite $to, $part }
	shutdown $to, 1; exit;
}"#;

const ROBOT: &str = r#"<primitive id="robot" class="stonith" type="hetzner-robot"><instance_attributes id="robot-params">
<nvpair id="robot-map" name="pcmk_host_map" value="alpha:321;beta:321;gamma:321"/>
<nvpair id="robot-api" name="api" value="http://127.0.0.1:8080"/>
<nvpair id="robot-user" name="username" value="robot"/><nvpair id="robot-password" name="password" value="right"/>
</instance_attributes></primitive>"#;

/// The servers of alpha and beta, as Robot knows them.
const SERVERS: [(&str, &str); 2] = [("alpha", "192.0.2.1"), ("beta", "192.0.2.2")];

fn site() -> String {
    let servers = SERVERS.map(|(node, server)| {
        format!(
            r##"<instance_attributes id="lead-{node}"><rule id="lead-{node}-rule" score="0"><expression id="lead-{node}-is" attribute="#uname" operation="eq" value="{node}"/></rule><nvpair id="lead-{node}-server" name="server_ip" value="{server}"/></instance_attributes>"##
        )
    });
    format!(
        r#"<group id="site"><primitive id="lead" class="ocf" provider="systole" type="hetzner-failover-ip"><instance_attributes id="lead-params"><nvpair id="lead-ip" name="ip" value="{ADDRESS}"/></instance_attributes>{}<operations><op id="lead-start" name="start" interval="0" timeout="180s"/><op id="lead-monitor" name="monitor" interval="1s" timeout="30s"/></operations></primitive><primitive id="address" class="ocf" provider="systole" type="vip"><instance_attributes id="address-params"><nvpair id="address-ip" name="ip" value="{ADDRESS}"/><nvpair id="address-mask" name="cidr_netmask" value="32"/><nvpair id="address-nic" name="nic" value="lo"/></instance_attributes></primitive></group>"#,
        servers.concat()
    )
}

/// Makes the stand-in reachable from the nodes through a shared socket file.
async fn offer(service: &StandIn, socket: PathBuf) {
    let listener = UnixListener::bind(socket).unwrap();
    let address = service.address.replace("http://", "");
    tokio::spawn(async move {
        while let Ok((mut asker, _)) = listener.accept().await {
            let mut server = TcpStream::connect(&address).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut asker, &mut server).await });
        }
    });
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a lab"]
async fn a_failover_address_follows_its_resource() {
    let Some(program) = executable("a failover address") else {
        return;
    };
    let service = StandIn::start();
    let cluster = Cluster::with(&program, &[], "", "");
    offer(&service, cluster.lab.dir().join("shared/robot.sock")).await;
    for node in NODES {
        cluster.lab.must("exec", &[node, "perl", "-e", FORWARD]);
    }
    let nowhere = r#"<rsc_location id="not-there" rsc="site" node="gamma" score="-INFINITY"/>"#;
    cluster.configure(&format!("{FENCE}{ROBOT}"), "");
    cluster.rest();

    // Test the agent alone, with the login of the cluster's fence device.
    let test = format!(
        "ocf-runner test ocf:systole:hetzner-failover-ip -p ip={ADDRESS} -p server_ip=192.0.2.2"
    );
    println!("{}", cluster.on("beta", &test));

    cluster.configure(&format!("{FENCE}{ROBOT}{}", site()), nowhere);
    cluster.rest();
    let leads_to = || service.state().failover.clone().unwrap().0;
    let here = cluster.on("gamma", "crm_resource -r site --locate");
    let first = usize::from(here.contains("alpha"));
    for round in first..first + 4 {
        let (node, server) = SERVERS[round % 2];
        if round == first + 2 {
            cluster.on(
                "gamma",
                "systole fence disable --for 1h --reason 'no resets today' --device robot",
            );
        }
        let began = Instant::now();
        cluster.on("gamma", &format!("crm_resource --move -r site -N {node}"));
        cluster.rest();
        println!("to {node} in {} ms", began.elapsed().as_millis());
        assert_eq!(leads_to(), server);
        let here = cluster.on(node, "ip -o address show dev lo");
        assert!(here.contains(ADDRESS), "{here}");
    }
    // The monitors run every second, but only 100 requests per hour are allowed.
    let asked = service.state().asked.clone();
    println!(
        "{} questions, {} orders",
        asked.len(),
        service.ordered().len()
    );
    assert_eq!(cluster.fenced(), 0);
}

/// Returns the element of a page that begins like this.
fn example<'a>(page: &'a str, begin: &str, end: &str) -> &'a str {
    let rest = &page[page.find(begin).unwrap()..];
    &rest[..rest.find(end).unwrap() + end.len()]
}

/// The device and the group of the manual, with the stand-in's address and the lab's folder and interface. alpha serves and hangs.
async fn the_manuals_cluster_loses_a_server(boot: Duration, switch: Duration) {
    let Some(program) = executable("the manual's dedicated servers") else {
        return;
    };
    let service = StandIn::start();
    service.state().dedicated = (321..=323).map(|n| (n, Dedicated::Reset)).collect();
    service.state().takes = switch;
    let cluster = Cluster::with(&program, &[], "", "");
    offer(&service, cluster.lab.dir().join("shared/robot.sock")).await;
    for node in NODES {
        cluster.lab.must("exec", &[node, "perl", "-e", FORWARD]);
        cluster.on(node, "ip route add default dev link0");
        let secret = "echo right | install -m 600 /dev/stdin /run/node/robot.secret";
        cluster.on(node, secret);
    }
    let page = include_str!("../../../docs/fencing-hetzner.md");
    let robot = example(page, r#"<primitive id="robot""#, "</primitive>").replace(
        "</instance_attributes>",
        r#"<nvpair id="api" name="api" value="http://127.0.0.1:8080"/></instance_attributes>"#,
    );
    let robot = robot.replace("/etc/systole", "/run/node");
    let page = include_str!("../../../docs/agents.md");
    let site = example(page, r#"<group id="site">"#, "</group>").replace("eth0", "link0");
    let prefers = |node: &str| {
        let location = format!(r#"<rsc_location id="l" rsc="site" node="{node}" score="100"/>"#);
        let change = format!("cibadmin --modify -c -o constraints --xml-text '{location}'");
        (location, change)
    };
    let serves = |node: &str| cluster.on(node, "ip -o address").contains(ADDRESS);
    cluster.configure(&format!("{robot}{site}"), &prefers("alpha").0);
    eventually("alpha serves", || serves("alpha"));

    assert_eq!(cluster.lab.lab("silence", &["alpha"]).code, Some(0));
    let resets = || {
        let orders = service.ordered().into_iter();
        orders.filter(|o| o.contains("/reset")).collect::<Vec<_>>()
    };
    eventually("a reset", || !resets().is_empty());
    // The lab's alpha will boot without its way to the stand-in.
    cluster.on("beta", &prefers("beta").1);
    sleep(boot);
    assert_eq!(resets(), ["POST /reset/321 type=hw"]);
    assert!(!serves("beta"), "a reset proves nothing");
    assert_eq!(cluster.lab.lab("on", &["alpha"]).code, Some(0));
    eventually("a new route", || service.state().failover.is_some());
    sleep(switch);
    eventually("beta serves", || serves("beta"));
    let route = format!("POST /failover/{ADDRESS} active_server_ip=192.0.2.2");
    assert_eq!(service.ordered(), ["POST /reset/321 type=hw", &route]);
    let state = service.state();
    println!("{} requests: {:#?}", state.asked.len(), state.asked);
    assert_eq!(state.limited, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a lab"]
async fn the_manuals_cluster_survives_the_loss_of_a_server() {
    the_manuals_cluster_loses_a_server(Duration::from_secs(2), Duration::from_secs(1)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak: takes four minutes"]
async fn the_manuals_cluster_survives_it_at_the_speed_of_real_servers() {
    the_manuals_cluster_loses_a_server(Duration::from_secs(180), Duration::from_secs(20)).await;
}
