//! Builds a site with the manual's commands, and then makes its devices, its boots and its slow service slow.

use super::{
    plan::{GUEST_NODE, REMOTE, Site, WITNESS},
    service::{self, SLOW, SLOW_START_S, SLOW_STOP_S, WEB},
};
use crate::beside::{
    data::{
        add_service,
        postgresql::{Additions, Postgresql},
        redis::Redis,
    },
    sequence::Item,
    side::wait,
    storms::{cluster::Cluster, plan::Plan},
};
use serde_json::json;
use std::{fs, time::Duration};

/// The resource that runs the guest node.
pub(super) const MACHINE: &str = "vm";
pub(super) const NGINX_CONFIG: &str = "/run/lab/told/nginx.conf";
/// A fence device needs both times to switch a machine off.
const LOGIN_MS: u64 = 2_000;
const OFF_MS: u64 = 13_000;
const LIMIT: Duration = Duration::from_secs(120);

const NGINX: &str = "pid /run/nginx.pid;
error_log /run/node/nginx.log;
events {}
http {
    access_log off;
    client_body_temp_path /run/body; proxy_temp_path /run/proxy; fastcgi_temp_path /run/fastcgi;
    uwsgi_temp_path /run/uwsgi; scgi_temp_path /run/scgi;
    server { listen 80; location / { return 200 $hostname; } }
}";
const INVITATION_KEY: &str =
    "mkdir -p $SYSTOLE_ROOT/etc/pacemaker; seq 100 >$SYSTOLE_ROOT/etc/pacemaker/authkey";

/// Returns when all services are added.
pub(super) fn build(cluster: &Cluster, plan: &Plan, site: &Site) -> Result<Postgresql, String> {
    let side = &cluster.side;
    let run = |node: &str, line: &str| side.run(node, line).output(line);
    for node in plan.nodes {
        run(
            node,
            &format!("printf '\\n[web]\\n' >>$SYSTOLE_CONFIG; {INVITATION_KEY}"),
        )?;
    }
    cluster.add_data_disks(plan)?;
    if site.has_witness {
        let token = run(plan.nodes[0], "systole cluster token")?;
        let join = token.lines().find(|line| line.contains("cluster join"));
        let (join, address) = (join.ok_or("no token")?, plan.address_of(WITNESS));
        run(
            WITNESS,
            &format!("{join} --witness --node {WITNESS} --address {address} --root $SYSTOLE_ROOT"),
        )?;
        side.service(WITNESS, true)?;
    }
    run(GUEST_NODE, INVITATION_KEY)?;
    side.service(GUEST_NODE, true)?;
    side.add_agent("Machine", include_str!("machine.sh"))?;
    side.add_agent("Slow", include_str!("slow.sh"))?;
    side.load(&configuration(plan, site))?;
    if !wait(LIMIT, || super::is_whole(cluster, plan)) {
        return Err("the remote node, the guest or the witness did not join".into());
    }
    let postgresql = Postgresql::add(side, &Additions::default())?;
    for instance in service::ALL.iter().filter_map(|it| it.redis()) {
        Redis::add(side, instance)?;
    }
    add_web_server(cluster)?;
    add_service(
        side,
        SLOW.name,
        SLOW.address,
        "--agent ocf:beside:Slow as server",
    )?;
    for home in [WEB, SLOW] {
        run(
            plan.nodes[0],
            &format!("cibadmin --delete --xml-text '<rsc_location id=\"home-of-{home}\"/>'"),
        )?;
    }
    Ok(postgresql)
}

pub(super) fn slow_down(cluster: &Cluster, plan: &Plan) -> Result<(), String> {
    for (action, seconds) in [("start", SLOW_START_S), ("stop", SLOW_STOP_S)] {
        let file = cluster.side.exchange_dir().join(format!("slow-{action}"));
        fs::write(&file, seconds.to_string()).map_err(|e| format!("{}: {e}", file.display()))?;
    }
    let slow =
        json!({"op": "slow", "login_ms": LOGIN_MS, "off_ms": OFF_MS, "boot_ms": plan.boot_ms()});
    cluster.ask(slow).map(drop)
}

fn add_web_server(cluster: &Cluster) -> Result<(), String> {
    let shared = cluster.side.exchange_dir();
    let nginx = tests::debian::file("a site", "nginx", "/usr/sbin/nginx", &shared);
    fs::copy(nginx.ok_or("there is no nginx")?, shared.join("nginx"))
        .and_then(|_| fs::write(shared.join("nginx.conf"), NGINX))
        .map_err(|e| format!("install nginx: {e}"))?;
    let options = format!(
        "--server nginx --config {NGINX_CONFIG} -p httpd=/run/lab/told/nginx --check http://{}/",
        WEB.address
    );
    add_service(&cluster.side, WEB.name, WEB.address, &options)
}

/// Fencing, the remote node, the guest, and where the services that are no databases begin.
fn configuration(plan: &Plan, site: &Site) -> Vec<Item> {
    let item = |section, xml| Item {
        section,
        id: String::new(),
        xml,
    };
    let mut items = Vec::from(Item::fencing());
    if plan.nodes.len() == 2 && !site.has_witness {
        // The manual demands a delay or a test of each device, if those are slow.
        let delay = r#"<nvpair id="delay" name="pcmk_delay_base" value="alpha:20s;beta:0s"/></instance_attributes>"#;
        items[0].xml = items[0].xml.replace("</instance_attributes>", delay);
    }
    let connection =
        format!(r#"<primitive id="{REMOTE}" class="ocf" provider="pacemaker" type="remote"/>"#);
    let machine = format!(
        r#"<primitive id="{MACHINE}" class="ocf" provider="beside" type="Machine"><meta_attributes id="vm-meta">
        <nvpair id="vm-node" name="remote-node" value="{GUEST_NODE}"/><nvpair id="vm-stays" name="resource-stickiness" value="100"/>
        <nvpair id="vm-boots" name="remote-connect-timeout" value="120s"/></meta_attributes><operations>
        <op id="vm-start" name="start" interval="0s" timeout="90s"/><op id="vm-stop" name="stop" interval="0s" timeout="90s"/>
        <op id="vm-monitor" name="monitor" interval="10s" timeout="30s"/></operations></primitive>"#
    );
    items.extend([connection, machine].map(|xml| item("resources", xml)));
    for (service, node) in [WEB, SLOW].iter().zip(site.homes) {
        let home = format!(
            r#"<rsc_location id="home-of-{service}" rsc-pattern="^{service}$" node="{node}" score="50"/>"#
        );
        items.push(item("constraints", home));
    }
    items
}
