//! The addresses in `systole.toml` are edited on a running cluster of two, where every restart costs the quorum.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::everyday::expect;
use std::fs;
use tests::{
    CommandLab,
    cluster::{Cluster, FENCE, eventually},
    executable,
};

const SERVICE: &str = r#"<primitive id="db" class="ocf" provider="systole" type="Audited"/>"#;
const ON_BETA: &str = r#"<rsc_location id="db-on-beta" rsc="db" node="beta" score="50"/>"#;

/// Replaces the addresses under `[node]`, which are the first in the file.
fn edit(lab: &CommandLab, node: &str, addresses: &[&str]) {
    let file = lab.dir().join("nodes").join(node).join("etc/systole.toml");
    let text = fs::read_to_string(&file).unwrap();
    let (before, rest) = text.split_once("\naddresses = [").unwrap();
    let (_, after) = rest.split_once(']').unwrap();
    fs::write(file, format!("{before}\naddresses = {addresses:?}{after}")).unwrap();
}

fn restart(lab: &CommandLab, node: &str, addresses: &[&str]) {
    edit(lab, node, addresses);
    let words = format!("now reaches this node at {}.", addresses.join(", "));
    expect(lab, node, "systole cluster restart", 0, &words);
}

#[test]
#[ignore = "needs a lab"]
fn an_address_is_replaced_and_a_link_added_under_a_running_service() {
    let Some(program) = executable("edited addresses") else {
        return;
    };
    let lab = CommandLab::up(&program, &["--bare", "--nodes", "2", "--links", "2"]);
    let cluster = Cluster { lab };
    let lab = &cluster.lab;
    let start = "--agents /run/lab/agents && systole cluster start";
    cluster.on(
        "alpha",
        &format!("systole cluster init --address 192.0.2.1 {start}"),
    );
    let join = cluster.on("alpha", "systole cluster token 2>/dev/null");
    cluster.on(
        "beta",
        &format!("{} --address 192.0.2.2 {start}", join.trim()),
    );
    let says = |line: &str, words: &str| {
        eventually(words, || lab.sh("alpha", line).text.contains(words));
    };
    says("crm_mon -1", "Online: [ alpha beta ]");
    cluster.configure(&format!("{FENCE}{SERVICE}"), ON_BETA);
    cluster.rest();
    let events = cluster.events(0);
    assert_eq!(cluster.place("db"), "beta");

    edit(lab, "beta", &["192.0.2.22"]);
    expect(lab, "beta", "systole status", 1, "has no effect yet");
    expect(
        lab,
        "beta",
        "systole cluster restart",
        1,
        "has none of the addresses",
    );
    edit(lab, "beta", &["192.0.2.2", "198.51.100.23"]);
    let missing = "does not have the address 198.51.100.23";
    expect(lab, "beta", "systole cluster restart", 1, missing);
    cluster.on("beta", "ip address add 192.0.2.22/24 dev link0");
    restart(lab, "beta", &["192.0.2.22"]);

    restart(lab, "alpha", &["192.0.2.1", "198.51.100.1"]);
    restart(lab, "beta", &["192.0.2.22", "198.51.100.2"]);
    says("systole status", "2 links, all other nodes answer");
    lab.must("cut", &["alpha", "beta", "--link", "0"]);
    says("systole status", "NO ANSWER from beta on link 0");
    // A commit needs both nodes.
    cluster.on("beta", "crm_attribute --name note --update second-link");
    cluster.rest();

    assert_eq!(cluster.events(0), events);
    assert_eq!(cluster.fenced(), 0);
}
