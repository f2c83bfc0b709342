//! What the tools do and say on a node whose files are damaged or gone.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::fs;
use tests::{
    cluster::{Cluster, NODES, eventually},
    executable,
};

const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Audited"/>"#;
const STATE: &str = "/run/node/root/var/lib/systole";

#[test]
#[ignore = "needs a lab"]
fn a_node_whose_state_directory_is_gone_after_a_blackout_gets_a_good_copy() {
    let Some(program) = executable("a lost state directory") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], WEB, "");
    let (lab, beta) = (&cluster.lab, cluster.lab.dir().join("nodes/beta"));
    eventually("beta has noted its log", || {
        beta.join("root/etc/systole/has-log").exists()
    });
    NODES
        .iter()
        .for_each(|node| lab.must("off", &[node, "--keep"]));
    fs::remove_dir_all(beta.join("root/var/lib/systole")).unwrap();
    NODES.iter().for_each(|node| lab.must("on", &[node]));
    eventually("beta has a copy", || {
        lab.log("beta").contains("was replaced with the copy of")
    });
    eventually(
        "the service is back, although beta counts its boots from 1 again",
        || {
            lab.sh("alpha", "crm_resource --locate -r web")
                .text
                .contains("is running on")
        },
    );
    cluster.wait_all_online("alpha");
    lab.audit().succeeds();
}

#[test]
#[ignore = "needs a lab"]
fn the_tools_name_the_damage_and_do_no_harm_with_it() {
    let Some(program) = executable("tools and damaged files") else {
        return;
    };
    let cluster = Cluster::with(&program, &["--nodes", "2"], WEB, "");
    let sh = |line: &str| cluster.lab.sh("alpha", line);
    let key = "/run/node/root/etc/systole/node.key";
    cluster.run(&format!("cp {key} /tmp/key && sed -i '2s/^M/L/' {key}"));
    sh("systole cluster restart").ends(1, &["nothing was restarted", "node.key"]);
    cluster.run(&format!("cp /tmp/key {key}"));

    cluster.on("beta", "systole cluster stop");
    eventually("the service is saved", || {
        sh(&format!("grep Audited {STATE}/cib.xml")).code == Some(0)
    });
    cluster.run(&format!(
        "rm {STATE}/raft.redb && kill -9 $(cat /run/node/root/run/systole/crmd.lock)"
    ));
    eventually("the status names the damage", || {
        sh("systole status").text.contains("raft.redb is damaged")
    });
    eventually("the log tells a refusal from a crash", || {
        cluster.lab.log("alpha").contains("crmd could not start")
    });
    sh("systole cluster stop").ends(1, &["NO resource was stopped"]);

    cluster.run(&format!("sed -i s/Audited/Audiued/ {STATE}/cib.xml"));
    sh("systole config backup /tmp/backup.xml").ends(74, &["does not match the digest"]);
}
