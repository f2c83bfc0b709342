//! Tests two clusters that share a ticket through Debian's booth, with an arbitrator at a third site.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{fs, path::Path, time::Duration};
use tests::{
    CommandLab, Wait,
    cluster::{FENCE, eventually},
    executable, is_root,
};

const AGENT: &str = "/usr/lib/ocf/resource.d/pacemaker/booth-site";

const CONFIGURATION: &str = r#"transport = UDP
site = 192.0.2.201
site = 192.0.2.202
arbitrator = 192.0.2.5
ticket = "shop"
    expire = 20
    acquire-after = 5
    timeout = 1
    retries = 3
ticket = "by-hand"
    mode = manual
"#;

/// A cluster of two of the lab's nodes, each with the last part of its address, and the address of its booth.
struct Site {
    nodes: [(&'static str, u8); 2],
    address: &'static str,
}

const EAST: Site = Site {
    nodes: [("alpha", 1), ("beta", 2)],
    address: "192.0.2.201",
};
const WEST: Site = Site {
    nodes: [("gamma", 3), ("delta", 4)],
    address: "192.0.2.202",
};
const ARBITRATOR: &str = "epsilon";

struct Sites(CommandLab);

impl Sites {
    fn on(&self, node: &str, command: &str) -> String {
        self.0.on(node, command)
    }

    fn lab(&self, verb: &str, args: &[&str]) {
        self.0.must(verb, args);
    }

    fn wait_for(&self, site: &Site, command: &str) {
        let node = site.nodes[0].0;
        let wait = Wait::up_to(Duration::from_secs(120)).every_ms(300);
        wait.until_or_show(
            &format!("{node}: {command}"),
            || self.0.sh(node, command).code == Some(0),
            || self.0.sh(node, "crm_mon -1r; crm_ticket -L").text,
        );
    }

    fn create(&self, site: &Site) {
        let [(first, one), (second, two)] = site.nodes;
        self.on(first, &format!("systole cluster init --name {first} --address 192.0.2.{one} && systole cluster start"));
        let token = self.on(first, "systole cluster token");
        let join = token.lines().find(|l| l.contains("systole cluster join"));
        self.on(
            second,
            &format!(
                "{} --address 192.0.2.{two} && systole cluster start",
                join.unwrap()
            ),
        );
        let address = site.address;
        let xml = format!(
            r#"<configuration><resources>{FENCE}<group id="booth">
            <primitive id="booth-address" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="a"><nvpair id="a-ip" name="ip" value="{address}"/></instance_attributes></primitive>
            <primitive id="booth-daemon" class="ocf" provider="pacemaker" type="booth-site"><instance_attributes id="d"><nvpair id="d-config" name="config" value="/run/lab/booth.conf"/></instance_attributes></primitive>
            </group><primitive id="web" class="ocf" provider="systole" type="Audited"/></resources>
            <constraints><rsc_ticket id="web-needs-shop" rsc="web" ticket="shop" loss-policy="stop"/></constraints></configuration>"#
        );
        self.on(
            first,
            &format!("cibadmin --modify --allow-create --xml-text '{xml}'"),
        );
        self.wait_for_booth(site);
    }

    fn wait_for_booth(&self, site: &Site) {
        self.wait_for(
            site,
            &format!(
                "booth list -c /run/lab/booth.conf -s {} && crm_resource --wait",
                site.address
            ),
        );
    }

    /// Waits until this site runs the service, which must never have been active twice.
    fn serves(&self, site: &Site) {
        self.wait_for(
            site,
            "crm_resource --locate -r web | grep 'is running on' && crm_resource --wait",
        );
        let audit = self.0.audit();
        assert_eq!(audit.code, Some(0), "{}", audit.text);
        let is_active =
            |(node, _): &(&str, u8)| audit.text.contains(&format!("web is active on {node}"));
        assert!(site.nodes.iter().any(is_active), "{}", audit.text);
    }
}

#[test]
#[ignore = "soak: needs booth, and waits for tickets to expire"]
fn the_service_follows_its_ticket_to_the_other_site() {
    let test = "two sites with booth";
    if !Path::new(AGENT).exists() || !is_root() {
        return println!("skipped: {test}: needs root and the package booth-pacemaker");
    }
    let Some(program) = executable(test) else {
        return;
    };
    let sites = Sites(CommandLab::up(&program, &["--bare", "--nodes", "5"]));
    fs::write(sites.0.dir().join("shared/booth.conf"), CONFIGURATION).unwrap();
    let arbitrator = sites.0.sh(
        ARBITRATOR,
        "timeout 20 boothd daemon -c /run/lab/booth.conf >/dev/null 2>&1",
    );
    if arbitrator.code == Some(124) {
        return println!(
            "skipped: {test}: boothd hangs at its start, as booth 1.0 does on recent kernels"
        );
    }
    assert_eq!(arbitrator.code, Some(0), "the arbitrator starts");
    sites.create(&EAST);
    sites.create(&WEST);
    for ticket in ["by-hand", "shop"] {
        sites.on(
            "alpha",
            &format!(
                "booth grant -c /run/lab/booth.conf -s {} {ticket}",
                EAST.address
            ),
        );
    }
    sites.serves(&EAST);

    // The site loses power, and returns with the grant still in its log.
    for (node, _) in EAST.nodes {
        sites.lab("off", &[node]);
    }
    sites.serves(&WEST);
    for (node, _) in EAST.nodes {
        sites.lab("on", &[node]);
        eventually("it has booted", || sites.0.sh(node, "true").code == Some(0));
    }
    for (node, _) in EAST.nodes {
        sites.on(node, "setsid systole cluster start >/dev/null 2>&1 &");
    }
    sites.wait_for_booth(&EAST);
    sites.serves(&WEST);
    assert_eq!(
        sites.on("alpha", "crm_ticket -t shop -G granted"),
        "false\n"
    );
    assert_eq!(
        sites.on("alpha", "crm_ticket -t by-hand -G expires"),
        "0\n",
        "a manual ticket has no end"
    );

    // The other site is cut off, and has to stop the service by itself.
    for (inside, _) in WEST.nodes {
        for outside in ["alpha", "beta", ARBITRATOR] {
            sites.lab("cut", &[inside, outside]);
        }
    }
    sites.serves(&EAST);
}
