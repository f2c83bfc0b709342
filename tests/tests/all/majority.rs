//! Tests of the default quorum, in which every member votes, and of nodes that return with an old disk.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{path::Path, process::Command};
use tests::{
    cluster::{Cluster, eventually},
    executable,
};

const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Audited"><operations><op id="web-monitor" name="monitor" interval="1s" timeout="10s"/></operations></primitive>"#;

fn shut_down(cluster: &Cluster, node: &str) {
    cluster.on(node, "systole cluster stop");
    cluster.lab.must("off", &[node, "--keep"]);
}

fn says(cluster: &Cluster, node: &str, command: &str, words: &str) {
    eventually(&format!("'{command}' on {node} says: {words}"), || {
        cluster.lab.sh(node, command).text.contains(words)
    });
}

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-aT").args([from, to]).status();
    assert!(copied.unwrap().success());
}

#[test]
#[ignore = "needs a lab"]
fn of_three_nodes_two_must_run_and_any_two_start_again() {
    let Some(program) = executable("a plain majority") else {
        return;
    };
    let on_gamma = r#"<rsc_location id="web-on-gamma" rsc="web" node="gamma" score="100"/>"#;
    let cluster = Cluster::with(&program, &[], WEB, on_gamma);
    shut_down(&cluster, "alpha");
    assert_eq!(cluster.place("web"), "gamma");
    let why = "2 of the 3 members must run";
    cluster
        .lab
        .sh("beta", "systole cluster leave")
        .ends(1, &["stays a member", why]);

    cluster
        .lab
        .sh("beta", "systole cluster stop")
        .ends(0, &["loses its quorum", why]);
    assert_eq!(
        cluster.places().len(),
        0,
        "web stops while there is a quorum"
    );
    says(&cluster, "gamma", "systole status", "start 1 of them");
    shut_down(&cluster, "gamma");

    cluster.lab.must("on", &["alpha"]);
    cluster.on("beta", "systole cluster start --wait 0 || true");
    eventually("web runs", || cluster.places().contains_key("web"));
    let history = cluster.on("beta", "stonith_admin --history gamma");
    assert!(!history.contains("of gamma"), "{history}");
}

#[test]
#[ignore = "needs a lab"]
fn one_of_four_nodes_leaves_for_good_while_another_is_off() {
    let Some(program) = executable("a node votes for its removal") else {
        return;
    };
    let on_alpha = r#"<rsc_location id="web-on-alpha" rsc="web" node="alpha" score="100"/>"#;
    let cluster = Cluster::with(&program, &["--nodes", "4"], WEB, on_alpha);
    shut_down(&cluster, "delta");
    cluster.on("gamma", "systole cluster leave");
    cluster.on("beta", "crm_attribute -n later -v yes");
    assert!(!cluster.on("beta", "crm_node -l").contains("gamma"));
    assert_eq!(cluster.place("web"), "alpha");
}

#[test]
#[ignore = "needs a lab"]
fn the_rollback_of_the_last_node_of_a_pair_undoes_no_change() {
    let Some(program) = executable("a rollback") else {
        return;
    };
    let cluster = Cluster::with(&program, &["--nodes", "2"], WEB, "");
    let state = cluster.lab.dir().join("nodes/alpha/root/var/lib/systole");
    let snapshot = cluster.lab.dir().join("snapshot");
    let restart = |while_off: &dyn Fn()| {
        ["beta", "alpha"]
            .iter()
            .for_each(|node| shut_down(&cluster, node));
        while_off();
        ["beta", "alpha"]
            .iter()
            .for_each(|node| cluster.lab.must("on", &[node]));
        says(&cluster, "alpha", "crm_mon -1", "Online: [ alpha beta ]");
        eventually("web runs", || cluster.places().contains_key("web"));
    };
    restart(&|| copy(&state, &snapshot));
    cluster.run("crm_attribute -n later -v yes");
    restart(&|| {
        std::fs::remove_dir_all(&state).unwrap();
        copy(&snapshot, &state);
    });
    for node in ["alpha", "beta"] {
        says(&cluster, node, "crm_attribute -G -n later", "value=yes");
    }
    let history = cluster.run("stonith_admin --history alpha");
    assert!(!history.contains("reboot of alpha"), "{history}");
}

#[test]
#[ignore = "needs a lab"]
fn nothing_is_promised_while_members_are_away() {
    let Some(program) = executable("members that are away") else {
        return;
    };
    let cluster = Cluster::with(&program, &["--nodes", "2", "--witness"], WEB, "");
    let ask = |node, command| cluster.lab.sh(node, command);
    let (rolling, backup) = (
        "systole node rolling --reboot --dry-run",
        "systole config backup /run/node/backup.xml",
    );
    let doubt = "may lack the last acknowledged change";
    ask("alpha", rolling).ends(0, &["Nothing was changed"]);
    assert!(!cluster.on("alpha", backup).contains(doubt));

    // The witness goes away in the middle of a rolling maintenance, so the second node must wait.
    let work = "touch /run/lab/begun-$(uname -n); until [ -e /run/lab/go-on ]; do sleep 0.1; done";
    let begin =
        format!("setsid systole node rolling -y --run '{work}' beta alpha >/dev/null 2>&1 &");
    cluster.on("alpha", &begin);
    let shared = cluster.lab.dir().join("shared");
    eventually("beta works", || shared.join("begun-beta").exists());
    shut_down(&cluster, "guest1");
    std::fs::write(shared.join("go-on"), "").unwrap();
    let step = "timeout 1 systole node rolling";
    says(&cluster, "alpha", step, "alpha (2 of 2): waiting until");
    std::thread::sleep(std::time::Duration::from_secs(3));
    ask("alpha", "systole node rolling --cancel").ends(0, &["waiting until it can be spared"]);
    ask("alpha", rolling).ends(113, &["lose its quorum", "the witness guest1 is away"]);

    for node in ["alpha", "beta"] {
        cluster.lab.must("off", &[node, "--keep"]);
    }
    cluster.lab.must("on", &["alpha"]);
    says(&cluster, "alpha", "systole status", doubt);
    ask("alpha", backup).ends(0, &[doubt]);
    let left = ask("alpha", "systole cluster leave");
    left.ends(0, &["NO other member", "leave --node alpha"]);
    assert!(!left.text.contains("no longer a member"), "{}", left.text);
}
