//! Tests the flight recorder, the ledger and the web page with a web server behind a floating address.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

mod cost;
mod night;
mod outages;
mod page;

use serde_json::Value;
use std::{fs, path::PathBuf};
use tests::{
    assert_has,
    cluster::{Cluster, NODES, eventually},
    executable, is_root,
};

const SITE: &str = r#"<group id="site">
  <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
    <instance_attributes id="address-params">
      <nvpair id="address-ip" name="ip" value="192.0.2.100"/>
      <nvpair id="address-mask" name="cidr_netmask" value="24"/>
      <nvpair id="address-nic" name="nic" value="link0"/>
    </instance_attributes>
    <operations><op id="address-monitor" name="monitor" interval="2s" timeout="20s"/></operations>
  </primitive>
  <primitive id="web" class="ocf" provider="systole" type="Page">
    <operations><op id="web-monitor" name="monitor" interval="1s" timeout="20s"/></operations>
  </primitive>
  <meta_attributes id="site-meta"><nvpair id="site-sticks" name="resource-stickiness" value="100"/></meta_attributes>
</group>"#;

/// A cluster of three nodes that runs the site, and a guest.
struct Lab(Cluster);

impl std::ops::Deref for Lab {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl Lab {
    fn up(test: &str) -> Option<Self> {
        let program = executable(test)?;
        if !is_root() || !fs::exists("/usr/lib/ocf/resource.d/heartbeat/IPaddr2").unwrap() {
            println!("skipped: {test}: it needs root and the package resource-agents");
            return None;
        }
        let lab = Self(Cluster::with(&program, &["--guests", "1"], "", ""));
        lab.lab.share("agents/systole/Page", include_str!("Page"));
        lab.add(SITE);
        lab.rest();
        Some(lab)
    }

    /// Returns what a machine sees under `/run/node`.
    fn home(&self, machine: &str) -> PathBuf {
        self.lab.dir().join("nodes").join(machine)
    }

    fn json(&self, node: &str, command: &str) -> Value {
        serde_json::from_str(&self.on(node, command)).unwrap()
    }

    /// Returns the node that answers the guest.
    fn server(&self) -> String {
        let mut answer = String::new();
        eventually("the site answers", || {
            answer = self
                .lab
                .sh("guest1", "curl -s -m 0.5 http://192.0.2.100/")
                .text;
            NODES.contains(&answer.as_str())
        });
        answer
    }

    fn fault(&self, verb: &str, arguments: &[&str]) {
        self.lab.must(verb, arguments);
    }

    /// Waits until all nodes are members, and nothing is left to do.
    fn settle(&self) {
        eventually("all nodes are online", || {
            let is_whole = |node: &&str| {
                self.lab
                    .sh(node, "systole status")
                    .text
                    .contains("3 of 3 online")
            };
            NODES.iter().all(is_whole)
        });
        self.rest();
    }

    /// Adds a table to a node's configuration file, and restarts its daemons.
    fn configure_node(&self, node: &str, table: &str) {
        self.on(
            node,
            &format!("printf '\\n{table}\\n' >> $SYSTOLE_CONFIG && systole cluster restart"),
        );
    }
}

fn others(node: &str) -> Vec<&'static str> {
    NODES.into_iter().filter(|other| *other != node).collect()
}
