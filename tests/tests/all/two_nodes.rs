//! Tests that when two nodes lose contact, exactly one of them continues the service, whichever fails, and that the other one
//! rejoins.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{thread::sleep, time::Duration};
use tests::{
    cluster::{Cluster, NODES, eventually},
    executable,
};

const PAIR: [&str; 2] = ["alpha", "beta"];

const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Audited"><meta_attributes id="web-meta"><nvpair id="web-stays" name="resource-stickiness" value="100"/></meta_attributes><operations><op id="web-monitor" name="monitor" interval="1s" timeout="10s"/></operations></primitive>"#;

const WAIT: &str = "crm_attribute -n lost-voter-policy -v wait";
const UNCONFIRMED_TAKEOVER: &str = "systole cluster takeover </dev/null";

fn pair() -> Option<Cluster> {
    let program = executable("two nodes")?;
    let cluster = Cluster::with(&program, &["--nodes", "2"], WEB, "");
    // When the cluster is idle, the log shows which node is preferred.
    sleep(Duration::from_secs(1));
    Some(cluster)
}

fn other(node: &str) -> &'static str {
    PAIR.into_iter().find(|n| *n != node).unwrap()
}

fn is_whole(cluster: &Cluster) -> bool {
    PAIR.iter().all(|node| {
        let shown = cluster.lab.sh(node, "crm_mon -1").text;
        shown.contains("Online: [ alpha beta ]") && shown.contains("partition with quorum")
    })
}

/// Checks the end of an incident: `web` is running on this node, and both nodes are members again.
fn ends(cluster: &Cluster, what: &str, serves: &str) {
    eventually(what, || {
        cluster.places().get("web").map(String::as_str) == Some(serves)
    });
    eventually("both are members", || is_whole(cluster));
    cluster.rest();
    assert_eq!(cluster.place("web"), serves, "it stays there");
    sleep(Duration::from_secs(1));
}

#[test]
#[ignore = "needs a lab"]
fn either_of_two_nodes_survives_the_other() {
    let Some(cluster) = pair() else { return };
    for _ in PAIR {
        let serves = cluster.place("web");
        cluster.fail_over("web");
        ends(&cluster, "the other one took over", other(&serves));
    }
    let serves = cluster.place("web");
    cluster.lab.must("cut", &["alpha", "beta"]);
    eventually("the idle one is fenced", || {
        let history = cluster.lab.sh(&serves, "stonith_admin --history '*'").text;
        history.contains(&format!("reboot of {}", other(&serves)))
    });
    cluster.lab.must("heal", &[]);
    ends(&cluster, "the active node continued", &serves);
    cluster.lab.must("off", &[&serves]);
    ends(
        &cluster,
        "the other one fenced it after a while",
        other(&serves),
    );
    // The logs contain a lot of fencing by now. A daemon that reads them must not take it for something new.
    let fenced = cluster.fenced();
    for node in PAIR {
        cluster.on(node, "systole cluster restart");
        eventually("both are members", || is_whole(&cluster));
        cluster.on(node, "kill -KILL $(pgrep -f '^crmd --config')");
        sleep(Duration::from_secs(3));
        eventually("both are members", || is_whole(&cluster));
    }
    assert_eq!(cluster.fenced(), fenced, "nothing was lost");
}

#[test]
#[ignore = "needs a lab"]
fn after_a_blackout_one_node_waits_for_the_other_or_for_a_person() {
    let Some(cluster) = pair() else { return };
    for node in PAIR {
        cluster.lab.must("off", &[node]);
    }
    cluster.lab.must("on", &["beta"]);
    eventually("it says for whom it waits", || {
        let status = cluster.lab.sh("beta", "systole status").text;
        status.contains("alpha may have continued without it")
    });
    assert_eq!(cluster.places().len(), 0, "nothing starts");
    eventually("it asks whether the other one is off", || {
        let refused = cluster.lab.sh("beta", UNCONFIRMED_TAKEOVER);
        assert_eq!(refused.code, Some(1), "{}", refused.text);
        refused.text.contains("alpha: not heard")
    });
    cluster.on("beta", "systole cluster takeover --yes");
    eventually("it serves alone", || {
        cluster.places().get("web").map(String::as_str) == Some("beta")
    });
    // With its old disk it is no longer a member.
    cluster.lab.must("on", &["alpha"]);
    sleep(Duration::from_secs(5));
    assert_eq!(cluster.place("web"), "beta");
    let shown = cluster.on("beta", "crm_node --list");
    assert!(!shown.contains("alpha"), "{shown}");
}

/// The recovery in `docs/missing-node.md`: the node that was stopped last is gone for good, and two others are left.
#[test]
#[ignore = "needs a lab"]
fn a_takeover_switches_off_only_the_nodes_that_it_removes() {
    let Some(program) = executable("a takeover with two survivors") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], WEB, "");
    cluster.on("alpha", WAIT);
    cluster.let_last_man_stand();
    for node in NODES {
        cluster.on(node, "systole cluster stop");
    }
    cluster.lab.must("off", &["gamma"]);
    for node in PAIR {
        cluster.on(node, "systole cluster start");
    }
    let fenced = cluster.fenced();
    eventually("the node that stopped first is refused", || {
        let refused = cluster.lab.sh("alpha", "systole cluster takeover --yes");
        assert_eq!(refused.code, Some(1), "{}", refused.text);
        assert_eq!(cluster.fenced(), fenced, "{}", refused.text);
        refused.text.contains("beta has newer data")
    });
    eventually("it asks whether the lost node is off", || {
        let asked = cluster.lab.sh("beta", UNCONFIRMED_TAKEOVER).text;
        assert!(!asked.contains("alpha: not heard"), "{asked}");
        asked.contains("gamma: not heard")
    });
    let said = cluster.on("beta", "systole cluster takeover --yes");
    assert!(said.contains("gamma is off"), "{said}");
    assert!(!said.contains("power off alpha"), "{said}");
    eventually("both are members", || is_whole(&cluster));
    eventually("it serves", || cluster.places().contains_key("web"));
}

/// Each node leads alone only because an administrator confirmed that the other one was down. The cluster cannot prevent the
/// resulting double activity, but it must end it.
#[test]
#[ignore = "needs a lab"]
fn two_that_were_both_declared_down_do_not_go_on_side_by_side() {
    let Some(cluster) = pair() else { return };
    cluster.on("alpha", WAIT);
    cluster.on("alpha", "crm_attribute -n stonith-enabled -v false");
    cluster.rest();
    cluster.lab.must("cut", &["alpha", "beta"]);
    for node in PAIR {
        let confirm = format!("stonith_admin --confirm {}", other(node));
        eventually("a person is believed", || {
            cluster.lab.sh(node, &confirm).code == Some(0)
        });
    }
    let serves = |node: &str| cluster.lab.sh(node, "crm_resource --locate -r web").text;
    for node in PAIR {
        eventually("it serves alone", || serves(node).contains(node));
    }
    cluster.lab.must("heal", &[]);
    let has_ended = |node: &&str| cluster.lab.sh(node, "pgrep -f '^crmd --config'").code != Some(0);
    let mut gone = None;
    eventually("one of them gives way", || {
        gone = PAIR.into_iter().find(|n| has_ended(n));
        gone.is_some()
    });
    let gone = gone.unwrap();
    assert!(serves(other(gone)).contains(other(gone)));
    let audit = cluster.lab.audit().text;
    assert!(
        audit.contains(&format!("web is active on {}", other(gone))),
        "{audit}"
    );
    // Follow the message.
    cluster.lab.must("off", &[gone]);
    cluster.lab.must("on", &[gone]);
    eventually("both are members", || is_whole(&cluster));
    eventually("it knows what runs there", || {
        serves(gone).contains(other(gone))
    });
}

/// Without rooms, the three nodes would vote and the witness would not, so the larger room could not be lost.
#[test]
#[ignore = "needs a lab"]
fn with_a_witness_the_larger_of_two_rooms_can_be_lost() {
    let Some(program) = executable("rooms") else {
        return;
    };
    let on_gamma = r#"<rsc_location id="web-on-gamma" rsc="web" node="gamma" score="INFINITY"/>"#;
    let cluster = Cluster::with(&program, &["--guests", "1", "--witness"], WEB, on_gamma);
    cluster.let_last_man_stand();
    for (node, room) in NODES.into_iter().zip(["east", "east", "west"]) {
        cluster.run(&format!(
            "crm_attribute --node {node} --name site --update {room}"
        ));
    }
    let status = || cluster.lab.sh("gamma", "systole status").text;
    eventually("the votes are spread", || {
        status().contains("room east or west can be lost")
    });
    let before = cluster.events(0).len();
    for verb in ["pause", "off"] {
        PAIR.iter().for_each(|node| cluster.lab.must(verb, &[node]));
    }
    eventually("gamma and the witness have fenced the other room", || {
        let history = cluster.lab.sh("gamma", "stonith_admin --history '*'").text;
        PAIR.iter()
            .all(|node| history.contains(&format!("reboot of {node}")))
    });
    eventually("the room is back with one vote", || {
        status().contains("room east or west can be lost")
    });
    cluster.wait_all_online("gamma");
    assert_eq!(cluster.events(before), []);
}

#[test]
#[ignore = "needs a lab"]
fn a_confirmation_that_releases_nothing_names_the_takeover() {
    let Some(cluster) = pair() else { return };
    for node in ["beta", "alpha"] {
        cluster.on(node, "systole cluster stop");
    }
    for node in PAIR {
        cluster.lab.must("off", &[node]);
    }
    cluster.lab.must("on", &["beta"]);
    eventually("beta has given alpha up", || {
        let status = cluster.lab.sh("beta", "systole status").text;
        status.contains("beta hears no other node")
    });
    let confirmed = cluster.lab.sh("beta", "stonith_admin --confirm alpha");
    confirmed.ends(
        0,
        &["beta still starts nothing", "systole cluster takeover"],
    );
}
