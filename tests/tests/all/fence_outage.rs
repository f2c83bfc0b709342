//! Tests the tools in an outage: while a node or a daemon hangs, or a fence device fails.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::path::Path;
use tests::{
    CommandLab,
    cluster::{Cluster, eventually},
    executable,
};

/// An agent for the lab's switch whose actions `on` and `monitor` fail or hang while a file of that name is beside it.
const AGENT: &str = r#"#!/usr/bin/python3
import json, os, socket, sys, time
given = dict(line.strip().split("=", 1) for line in sys.stdin if "=" in line)
action = given.get("action", "metadata")
if action == "metadata":
    actions = "".join(f'<action name="{a}"/>' for a in "on off reboot status monitor metadata".split())
    print(f'<resource-agent name="fence_moody"><parameters/><actions>{actions}</actions></resource-agent>')
elif action == "monitor":
    while os.path.exists("/run/lab/monitor"):
        time.sleep(0.1)
elif action == "on" and os.path.exists("/run/lab/on"):
    sys.exit("the outlet is stuck")
else:
    switch = socket.socket(socket.AF_UNIX)
    switch.connect("/run/lab/fence.sock")
    switch.sendall(json.dumps({"op": action, "node": given.get("plug") or given["port"]}).encode() + b"\n")
    power = json.loads(switch.makefile().readline()).get("power")
    sys.exit(2 if action == "status" and power == "off" else 0)
"#;

const DEVICE: &str = r#"<primitive id="moody" class="stonith" type="fence_moody"><meta_attributes id="m"><nvpair id="v" name="verify" value="true"/></meta_attributes><instance_attributes id="p"><nvpair id="l" name="pcmk_host_list" value="alpha beta gamma"/></instance_attributes></primitive>"#;

fn with_moody_device(test: &str) -> Option<Cluster> {
    let cluster = Cluster::with(&executable(test)?, &[], "", "");
    let agent = cluster.lab.share("fence_moody", AGENT);
    for node in tests::cluster::NODES {
        let install =
            format!("mount -t tmpfs none /usr/local/sbin && install {agent} /usr/local/sbin");
        cluster.on(node, &install);
    }
    cluster.configure(DEVICE, "");
    cluster.rest();
    Some(cluster)
}

#[test]
#[ignore = "needs a lab"]
fn the_status_says_what_it_could_not_learn() {
    let Some(cluster) = with_moody_device("the status with a device that hangs") else {
        return;
    };
    cluster.lab.share("monitor", "");
    let status = cluster.lab.sh("alpha", "systole status").text;
    tests::assert_has(&status, "Nodes      3 of 3 online");
    tests::assert_has(&status, "in time whether the fence device moody works");
}

#[test]
#[ignore = "needs a lab"]
fn a_failed_power_on_is_reported_on_every_node_and_made_good() {
    let Some(cluster) = with_moody_device("an outlet that is stuck") else {
        return;
    };
    cluster.lab.share("on", "");
    cluster.on("alpha", "stonith_admin --reboot gamma");
    let tells = |node: &str| {
        let status = cluster.lab.sh(node, "systole status").text;
        status.contains("gamma was fenced, but could not be switched on again")
    };
    eventually("both tell of it", || tells("alpha") && tells("beta"));
    cluster.on("alpha", "rm /run/lab/on");
    cluster.wait_all_online("alpha");
    assert!(!tells("alpha"));
}

#[test]
#[ignore = "needs a lab"]
fn a_failed_power_on_is_given_up_when_fencing_is_disabled() {
    let Some(cluster) = with_moody_device("an outlet that is stuck, and a pause") else {
        return;
    };
    cluster.lab.share("on", "");
    cluster.on("alpha", "stonith_admin --reboot gamma");
    eventually("the status tells of it", || {
        let status = cluster.lab.sh("alpha", "systole status").text;
        status.contains("could not be switched on again")
    });
    cluster.on(
        "alpha",
        "systole fence disable --node gamma --for 1h --reason repair",
    );
    eventually("the node is left to the operator", || {
        let logs = ["alpha", "beta"].map(|node| cluster.lab.log(node)).concat();
        logs.contains("gamma is not switched on: its fencing has been disabled")
    });
}

#[test]
#[ignore = "needs a lab"]
fn a_failed_power_on_is_given_up_when_the_node_has_booted() {
    let Some(cluster) = with_moody_device("an outlet that is stuck, and a power button") else {
        return;
    };
    cluster.lab.share("on", "");
    cluster.on("alpha", "stonith_admin --reboot gamma");
    eventually("the status tells of it", || {
        let status = cluster.lab.sh("alpha", "systole status").text;
        status.contains("could not be switched on again")
    });
    cluster.lab.must("on", &["gamma"]);
    eventually("the node is left alone", || {
        let logs = ["alpha", "beta"].map(|node| cluster.lab.log(node)).concat();
        logs.contains("gamma is not switched on: it has booted")
    });
}

#[test]
#[ignore = "needs a lab"]
fn the_survivor_of_a_pair_corrects_its_password() {
    let test = "a password that is corrected without a quorum";
    let Some(program) = executable(test) else {
        return;
    };
    if !Path::new("/usr/bin/ipmi_sim").exists() {
        println!("skipped: {test}: there is no /usr/bin/ipmi_sim");
        return;
    }
    let lab = CommandLab::up(&program, &["--nodes", "2", "--power", "ipmi"]);
    lab.on(
        "alpha",
        "crm_resource --wait && crm_resource -r fence-lab -p password -v outdated && crm_resource --wait",
    );
    lab.must("pause", &["beta"]);
    let status = || lab.sh("alpha", "systole status").text;
    eventually("fencing has failed", || {
        status().contains("nothing has proven that beta is down")
    });
    // The stored password is refused, so the one on the input is taken without --new-password.
    let setup = "echo open-sesame | systole fence setup ipmi";
    let said = lab.sh("alpha", setup).text;
    tests::assert_has(&said, "only alpha has the new credentials");
    eventually("beta is fenced", || {
        status().contains("last: reboot of beta, successful")
    });
}
