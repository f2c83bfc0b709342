//! Tests that a cluster goes on without a voter, and becomes one again when that voter returns.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

mod two_versions;

use std::{fs, path::PathBuf};
use tests::{
    CommandLab,
    cluster::{Cluster, NODES, eventually},
    executable,
};

const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Audited"><operations><op id="web-monitor" name="monitor" interval="1s" timeout="10s"/></operations></primitive>"#;
const DATABASE: &str = r#"<clone id="db-clone"><meta_attributes id="db-meta"><nvpair id="db-promotable" name="promotable" value="true"/></meta_attributes><primitive id="db" class="ocf" provider="systole" type="Stateful"/></clone>"#;
const PAIR: [&str; 2] = ["alpha", "beta"];

fn three() -> Option<Cluster> {
    let cluster = Cluster::with(
        &executable("lost voters")?,
        &[],
        &format!("{WEB}{DATABASE}"),
        "",
    );
    cluster.let_last_man_stand();
    Some(cluster)
}

fn pair_without_fencing() -> Option<Cluster> {
    let cluster = Cluster::with(&executable("lost voters")?, &["--nodes", "2"], WEB, "");
    cluster.on("alpha", "crm_attribute -n stonith-enabled -v false");
    Some(cluster)
}

/// Waits until a command prints these words, and returns all that it prints.
fn shows(cluster: &Cluster, node: &str, command: &str, words: &str) -> String {
    let mut text = String::new();
    eventually(&format!("'{command}' on {node} says: {words}"), || {
        text = cluster.lab.sh(node, command).text;
        text.contains(words)
    });
    text
}

fn sets(cluster: &Cluster, node: &str, name: &str) {
    cluster.on(
        node,
        &format!("crm_attribute --node {node} --name {name} --update yes"),
    );
}

/// Does what the status advises about changes that were set aside on a node.
fn applies_what_was_set_aside(cluster: &Cluster, node: &str) {
    let advice = "cibadmin --patch --xml-file ";
    let status = shows(cluster, node, "systole status", advice);
    let file = status
        .split(advice)
        .nth(1)
        .unwrap()
        .split(';')
        .next()
        .unwrap();
    cluster.on(node, &format!("{advice}{file} && rm {file}"));
    eventually("the status forgets them", || {
        !cluster.lab.sh(node, "systole status").text.contains(advice)
    });
}

/// Cuts the cable, does something on each node, and repairs the cable once both serve and have changed something.
fn splits_and_reunites(cluster: &Cluster, on_each: impl Fn(&str, &str)) {
    cluster.rest();
    cluster.lab.must("cut", &PAIR);
    for (node, other) in [("alpha", "beta"), ("beta", "alpha")] {
        on_each(node, other);
        shows(
            cluster,
            node,
            "crm_mon -1",
            &format!("OFFLINE: [ {other} ]"),
        );
        shows(cluster, node, "crm_resource --locate -r web", node);
    }
    sets(cluster, "alpha", "lesser");
    sets(cluster, "beta", "greater");
    sets(cluster, "beta", "newest");
    cluster.lab.must("heal", &[]);
    for node in PAIR {
        shows(cluster, node, "crm_mon -1", "Online: [ alpha beta ]");
    }
    cluster.rest();
    assert_eq!(
        cluster
            .on("beta", "crm_resource --locate -r web")
            .lines()
            .count(),
        1
    );
    assert!(
        !cluster
            .on("alpha", "cibadmin -Q -o nodes")
            .contains("lesser")
    );
    applies_what_was_set_aside(cluster, "alpha");
    assert!(shows(cluster, "beta", "cibadmin -Q -o nodes", "lesser").contains("newest"));
    assert_eq!(cluster.fenced(), 0);
}

#[test]
#[ignore = "needs a lab"]
fn a_majority_serves_without_the_node_that_ran_last_and_takes_it_back() {
    let Some(cluster) = three() else { return };
    for node in PAIR {
        cluster.on(node, "systole cluster stop");
    }
    sets(&cluster, "gamma", "alone");
    for node in NODES {
        cluster.lab.must("off", &[node, "--keep"]);
    }
    for node in PAIR {
        cluster.lab.must("on", &[node]);
    }
    shows(
        &cluster,
        "alpha",
        "systole status",
        "db-clone is not promoted, because gamma",
    );
    cluster.rest();
    assert_ne!(cluster.place("web"), "gamma");
    assert!(!cluster.on("alpha", "crm_mon -1").contains("Promoted: ["));
    assert!(
        cluster
            .on("alpha", "stonith_admin --history gamma")
            .contains("reboot of gamma")
    );

    for node in PAIR {
        cluster.lab.must("cut", &[node, "gamma"]);
    }
    cluster.lab.must("on", &["gamma"]);
    shows(
        &cluster,
        "gamma",
        "systole status",
        "gamma has booted, and starts nothing",
    );
    assert_ne!(cluster.place("web"), "gamma");

    let fenced = cluster.fenced();
    cluster.lab.must("heal", &[]);
    shows(&cluster, "alpha", "crm_mon -1", "Promoted: [ gamma ]");
    shows(
        &cluster,
        "alpha",
        "cibadmin -Q -o constraints",
        "<constraints/>",
    );
    applies_what_was_set_aside(&cluster, "gamma");
    shows(&cluster, "alpha", "cibadmin -Q -o nodes", "alone");
    assert_eq!(cluster.fenced(), fenced);
}

#[test]
#[ignore = "needs a lab"]
fn a_node_that_the_witness_heard_fall_silent_gets_no_time_to_boot() {
    let Some(program) = executable("lost voters") else {
        return;
    };
    let cluster = Cluster::with(&program, &["--nodes", "2", "--witness"], WEB, "");
    cluster.let_last_man_stand();
    cluster.on("alpha", "systole cluster stop");
    cluster.lab.must("off", &["alpha", "--keep"]);
    sets(&cluster, "beta", "alone");
    cluster.lab.must("silence", &["beta"]);
    cluster.lab.must("on", &["alpha"]);
    // The history need not show it: beta may be back and lead before the others have voted.
    let before = cluster.fenced();
    // alpha waits as at any cold start, and once more after it has copied the witness's log. A boot would get three minutes.
    tests::Wait::up_to(std::time::Duration::from_secs(90))
        .until("beta is fenced", || cluster.fenced() > before);
    assert!(!cluster.lab.log("alpha").contains("may be booting"));
}

#[test]
#[ignore = "needs a lab"]
fn after_a_full_stop_any_majority_starts_everything() {
    let Some(cluster) = three() else { return };
    cluster.on("gamma", "systole cluster stop --all </dev/null");
    for node in NODES {
        cluster.lab.must("off", &[node, "--keep"]);
    }
    for node in PAIR {
        cluster.lab.must("on", &[node]);
    }
    shows(&cluster, "alpha", "crm_mon -1", "Promoted: [");
    eventually("web runs", || cluster.places().contains_key("web"));
    let history = cluster.on("alpha", "stonith_admin --history gamma");
    assert!(!history.contains("of gamma"), "{history}");
}

#[test]
#[ignore = "needs a lab"]
fn a_pair_that_ignores_the_quorum_serves_on_both_sides_and_reunites() {
    let Some(cluster) = pair_without_fencing() else {
        return;
    };
    cluster.on("alpha", "crm_attribute -n no-quorum-policy -v ignore");
    shows(
        &cluster,
        "beta",
        "systole status",
        "each side starts every resource",
    );
    splits_and_reunites(&cluster, |_, _| {});

    for node in PAIR {
        cluster.lab.must("off", &[node, "--keep"]);
    }
    cluster.lab.must("on", &["alpha"]);
    shows(
        &cluster,
        "alpha",
        "crm_resource --locate -r web",
        "running on: alpha",
    );
}

#[test]
#[ignore = "needs a lab"]
fn a_pair_without_fencing_or_data_takes_over_but_not_after_a_boot() {
    let Some(cluster) = pair_without_fencing() else {
        return;
    };
    cluster.run("crm_attribute -n takeover-without-fencing -v two-node");
    let status = |words| shows(&cluster, "beta", "systole status", words);
    status("no other takes its services over");
    cluster.configure(&WEB.replace("Audited", "Dummy"), "");
    status("another runs its services after about");
    splits_and_reunites(&cluster, |_, _| {});

    for node in PAIR {
        cluster.lab.must("off", &[node, "--keep"]);
    }
    cluster.lab.must("on", &["beta"]);
    status("beta starts nothing");
    let place = cluster.lab.sh("beta", "crm_resource --locate -r web").text;
    assert!(!place.contains("running on: beta"), "{place}");
}

#[test]
#[ignore = "needs a lab"]
fn two_nodes_that_were_wrongly_declared_down_reunite_without_a_reboot() {
    let Some(cluster) = pair_without_fencing() else {
        return;
    };
    splits_and_reunites(&cluster, |node, other| {
        let confirm = format!("stonith_admin --confirm {other}");
        eventually("a person is believed", || {
            cluster.lab.sh(node, &confirm).code == Some(0)
        });
    });
}

/// Stops these nodes one after the other, switches them off, and cuts them off from the others.
fn leave(cluster: &Cluster, nodes: &[&str], others: &[&str]) {
    for node in nodes {
        cluster.on(node, "systole cluster stop");
        cluster.lab.must("off", &[node, "--keep"]);
        for other in others {
            cluster.lab.must("cut", &[node, other]);
        }
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_member_that_was_removed_in_its_absence_still_counts_after_a_boot() {
    let Some(cluster) = three() else { return };
    leave(&cluster, &PAIR, &["gamma"]);
    eventually("beta is no longer heard, and can be removed", || {
        cluster.lab.sh("gamma", "crm_node -R beta --force").code == Some(0)
    });
    cluster.lab.must("off", &["gamma", "--keep"]);
    cluster.lab.must("on", &["gamma"]);
    shows(
        &cluster,
        "gamma",
        "systole status",
        "gamma has booted, and starts nothing",
    );
    cluster.on("gamma", "stonith_admin --confirm alpha");
    shows(
        &cluster,
        "gamma",
        "crm_resource --locate -r web",
        "running on: gamma",
    );
}

#[test]
#[ignore = "needs a lab"]
fn nodes_that_have_left_do_not_ignore_the_quorum_by_their_old_options() {
    let Some(cluster) = three() else { return };
    cluster.on(
        "gamma",
        "crm_attribute -n stonith-enabled -v false && crm_attribute -n no-quorum-policy -v ignore",
    );
    leave(&cluster, &PAIR, &["gamma"]);
    cluster.on(
        "gamma",
        "crm_attribute -n no-quorum-policy -v stop && crm_attribute -n stonith-enabled -v true",
    );
    for node in PAIR {
        cluster.lab.must("on", &[node]);
    }
    shows(
        &cluster,
        "beta",
        "systole status",
        "starts nothing until gamma is known to be off",
    );
    assert_eq!(cluster.place("web"), "gamma");
}

#[test]
#[ignore = "needs a lab"]
fn no_promotion_waits_for_a_node_that_never_runs_the_resource() {
    let Some(cluster) = three() else { return };
    let ban = r#"<rsc_location id="never" rsc="db-clone" node="gamma" score="-INFINITY"/>"#;
    cluster.on(
        "gamma",
        &format!("cibadmin --create -o constraints --xml-text '{ban}'"),
    );
    leave(&cluster, &NODES, &[]);
    for node in PAIR {
        cluster.lab.must("on", &[node]);
    }
    shows(&cluster, "alpha", "crm_mon -1", "Promoted: [");
}

#[test]
#[ignore = "needs a lab"]
fn a_device_that_has_gone_silent_does_not_prove_its_node_still_off() {
    let Some(program) = executable("lost voters") else {
        return;
    };
    let cluster = Cluster::with(&program, &["--nodes", "5"], WEB, "");
    cluster.let_last_man_stand();
    // delta has power, and would get minutes to boot.
    cluster.run("crm_attribute -n dc-deadtime -v 10s");
    leave(&cluster, &NODES, &["delta", "epsilon"]);
    cluster.lab.must("off", &["epsilon", "--keep"]);
    cluster.lab.must("break-device", &["epsilon"]);
    for node in NODES {
        cluster.lab.must("on", &[node]);
    }
    shows(
        &cluster,
        "gamma",
        "systole status",
        "until epsilon is known to be off",
    );
    cluster.lab.must("break-device", &["delta"]);
    cluster.on("gamma", "stonith_admin --confirm epsilon");
    shows(
        &cluster,
        "gamma",
        "systole status",
        "until delta is known to be off",
    );
    cluster.on("gamma", "stonith_admin --confirm delta");
    shows(
        &cluster,
        "gamma",
        "crm_resource --locate -r web",
        "running on",
    );
}

#[test]
#[ignore = "needs a lab"]
fn a_ticket_waits_for_the_last_node_and_stays_revoked_if_it_was_there() {
    let Some(cluster) = three() else { return };
    for ticket in ["kept", "revoked"] {
        cluster.run(&format!("crm_ticket --ticket {ticket} --grant --force"));
    }
    leave(&cluster, &PAIR, &[]);
    cluster.on("gamma", "crm_ticket --ticket revoked --revoke --force");
    leave(&cluster, &["gamma"], &[]);
    for node in PAIR {
        cluster.lab.must("on", &[node]);
    }
    shows(
        &cluster,
        "alpha",
        "systole status",
        "Ticket kept does not count, because gamma",
    );
    assert!(!cluster.run("crm_ticket --info").contains("granted"));
    cluster.lab.must("on", &["gamma"]);
    let state = |ticket| format!("crm_ticket --ticket {ticket} --get-attr granted");
    shows(&cluster, "alpha", &state("kept"), "true");
    assert_eq!(cluster.run(&state("revoked")).trim(), "false");
    let file = cluster
        .lab
        .dir()
        .join("nodes/gamma/root/var/lib/systole/carried.json");
    eventually("gamma has discarded what it brought along", || {
        !file.exists()
    });
}

#[test]
#[ignore = "needs a lab"]
fn a_takeover_by_a_node_that_was_away_holds_promotions_until_a_person_allows_them() {
    let Some(cluster) = three() else { return };
    leave(&cluster, &NODES, &[]);
    cluster.lab.must("on", &["alpha"]);
    eventually("the takeover is accepted", || {
        cluster
            .lab
            .sh("alpha", "systole cluster takeover --yes")
            .code
            == Some(0)
    });
    let status = shows(
        &cluster,
        "alpha",
        "systole status",
        "db-clone is not promoted, because beta and gamma",
    );
    let advice = status.split("which may lose that data: ").nth(1).unwrap();
    cluster.run(advice.lines().next().unwrap());
    shows(&cluster, "alpha", "crm_mon -1", "Promoted: [ alpha ]");
}

#[test]
#[ignore = "needs a lab"]
fn the_last_node_does_nothing_that_the_absent_majority_would_not_know() {
    let Some(cluster) = three() else { return };
    leave(&cluster, &["beta", "gamma"], &[]);
    shows(
        &cluster,
        "alpha",
        "cibadmin -Q -o constraints",
        "systole-old-copies",
    );
    // Without a primary, the cluster would not write the hold again.
    cluster.run("crm_resource -r db-clone --meta -p target-role -v Stopped && crm_resource --wait");
    cluster.run("cibadmin --replace -o constraints --xml-text '<constraints/>'");
    cluster.tells("cibadmin -Q -o constraints", &["systole-old-copies"]);
    for (command, why) in [
        ("systole cluster renew-keys", "while most members are away"),
        ("systole cluster leave", "no other member runs"),
        ("systole cluster leave --node beta", "add --force"),
        (
            "crm_attribute -n last-man-standing -v false",
            "beta is not online",
        ),
    ] {
        let refused = cluster.lab.sh("alpha", command);
        assert!(
            refused.code != Some(0) && refused.text.contains(why),
            "{refused:?}"
        );
    }
    assert_eq!(cluster.place("web"), "alpha");
}

#[test]
#[ignore = "slow: needs a build of the last release"]
fn a_hold_of_the_last_release_outlasts_an_upgrade_and_a_failover() {
    let Some(old) = std::env::var_os("SYSTOLE_OLD_BIN").map(PathBuf::from) else {
        return println!(
            "skipped: upgrade with a hold: SYSTOLE_OLD_BIN does not name the last release"
        );
    };
    let Some(new) = executable("upgrade with a hold") else {
        return;
    };
    let cluster = Cluster {
        lab: CommandLab::up(&old, &[]),
    };
    fs::copy(new, cluster.lab.dir().join("shared/new")).unwrap();
    let upgrade = |node| {
        cluster.on(
            node,
            "mount --bind /run/lab/new /run/lab/bin/systole && systole cluster restart",
        )
    };
    let is_held = |node| {
        shows(
            &cluster,
            node,
            "systole status",
            "db-clone is not promoted, because gamma",
        )
    };
    cluster.let_last_man_stand();
    cluster.add(DATABASE);
    cluster.rest();
    leave(&cluster, &NODES, &[]);
    for node in PAIR {
        cluster.lab.must("on", &[node]);
    }
    is_held("alpha");
    cluster.rest();
    let home = cluster.place("web");
    let survivor = PAIR.into_iter().find(|node| *node != home).unwrap();
    upgrade(survivor);
    is_held(survivor);
    cluster.rest();
    cluster.lab.must("off", &[&home, "--keep"]);
    eventually("web fails over", || {
        cluster.places().get("web").is_some_and(|n| n == survivor)
    });
    cluster.lab.must("on", &[&home]);
    shows(&cluster, survivor, "crm_mon -1", "Online: [ alpha beta ]");
    upgrade(&home);
    is_held(survivor);
    assert!(!cluster.run("crm_mon -1").contains("Promoted: ["));
    cluster.lab.must("on", &["gamma"]);
    shows(&cluster, "alpha", "crm_mon -1", "Promoted: [ gamma ]");
    shows(
        &cluster,
        "alpha",
        "cibadmin -Q -o constraints",
        "<constraints/>",
    );
    upgrade("gamma");
    shows(&cluster, "gamma", "crm_mon -1", "Promoted: [ gamma ]");
}

/// alpha and beta lose their power, and gamma takes over.
fn taken_over_by_gamma() -> Option<Cluster> {
    let resources = format!("{WEB}{DATABASE}");
    let cluster = Cluster::with(&executable("a takeover")?, &[], &resources, "");
    for node in PAIR {
        cluster.lab.must("off", &["--keep", node]);
    }
    eventually("the takeover is accepted", || {
        let command = "systole cluster takeover --yes";
        cluster.lab.sh("gamma", command).code == Some(0)
    });
    shows(
        &cluster,
        "gamma",
        "crm_resource --locate -r web",
        "running on: gamma",
    );
    Some(cluster)
}

#[test]
#[ignore = "needs a lab"]
fn removed_nodes_that_boot_give_way_and_rejoin_with_one_command() {
    let Some(cluster) = taken_over_by_gamma() else {
        return;
    };
    for node in PAIR {
        cluster.lab.must("on", &[node]);
    }
    let advice = "systole cluster rejoin alpha";
    shows(&cluster, "alpha", "systole status", advice);
    shows(&cluster, "gamma", "systole status", advice);
    let refused = cluster.lab.sh("alpha", "systole cluster rejoin");
    assert_eq!(
        refused.code,
        Some(1),
        "it cannot let itself in: {}",
        refused.text
    );

    // What beta has heard outlasts a boot in which it hears nobody.
    shows(
        &cluster,
        "beta",
        "cat /run/node/root/var/lib/systole/takeover.json",
        r#""is_heeded":true"#,
    );
    cluster.lab.must("off", &["--keep", "beta"]);
    for other in ["alpha", "gamma"] {
        cluster.lab.must("cut", &["beta", other]);
    }
    cluster.lab.must("on", &["beta"]);
    shows(&cluster, "beta", "systole status", "gamma has taken over");
    cluster.lab.must("heal", &[]);

    for node in PAIR {
        cluster.on("gamma", &format!("systole cluster rejoin {node}"));
    }
    cluster.wait_all_online("gamma");
    assert!(cluster.on("gamma", advice).contains("unchanged"));
}

#[test]
#[ignore = "needs a lab"]
fn removed_nodes_give_way_to_a_survivor_with_a_new_key() {
    let Some(cluster) = taken_over_by_gamma() else {
        return;
    };
    let renewed = cluster.lab.sh("gamma", "systole cluster renew-keys");
    assert!(
        renewed.text.contains("a takeover has removed alpha, beta"),
        "{}",
        renewed.text
    );
    for node in PAIR {
        cluster.lab.must("cut", &[node, "gamma"]);
        cluster.lab.must("on", &[node]);
    }
    shows(&cluster, "alpha", "crm_node --quorum", "1");
    // After this time, they take their list of members for complete.
    std::thread::sleep(std::time::Duration::from_secs(4));
    cluster.lab.must("heal", &[]);
    shows(&cluster, "alpha", "systole status", "gamma has taken over");
}

#[test]
#[ignore = "needs a lab"]
fn the_remote_node_of_a_survivor_that_gives_way_stops() {
    let Some(cluster) = crate::remotes::serving("a remote node after a takeover") else {
        return;
    };
    for node in PAIR {
        cluster.lab.must("off", &["--keep", node]);
    }
    eventually("the takeover is accepted", || {
        cluster
            .lab
            .sh("gamma", "systole cluster takeover --yes")
            .code
            == Some(0)
    });
    cluster.on("gamma", "crm_resource --wait");
    for node in PAIR {
        cluster.lab.must("cut", &[node, "gamma"]);
        cluster.lab.must("cut", &[node, "remote1"]);
        cluster.lab.must("on", &[node]);
    }
    for lost in ["gamma", "remote1"] {
        let confirm = format!("stonith_admin --confirm {lost}");
        eventually("the removed nodes take a person's word", || {
            cluster.lab.sh("alpha", &confirm).code == Some(0)
        });
    }
    let audit = || cluster.lab.audit().text;
    eventually("they serve too", || {
        audit().contains("while active on remote1")
    });
    let search = || {
        cluster
            .lab
            .sh("remote1", "pgrep -f 'lab [h]old run --resource db'")
            .code
    };
    assert_eq!(search(), Some(0));
    cluster.lab.must("heal", &[]);
    eventually("the remote node stops", || search() == Some(1));
}

fn forget_the_pair(cluster: &Cluster) {
    for node in PAIR {
        let left = cluster
            .lab
            .sh("gamma", &format!("systole cluster leave --node {node}"));
        assert!(
            left.code == Some(0) && left.text.contains("a second time"),
            "{}",
            left.text
        );
    }
}

#[test]
#[ignore = "needs a lab"]
fn forgotten_nodes_that_boot_have_no_power_and_can_leave() {
    let Some(cluster) = taken_over_by_gamma() else {
        return;
    };
    forget_the_pair(&cluster);
    for node in PAIR {
        cluster.lab.must("on", &[node]);
    }
    for node in PAIR {
        shows(&cluster, node, "systole status", "gamma has taken over");
    }
    shows(
        &cluster,
        "gamma",
        "systole status",
        "is running again, and starts nothing",
    );
    for command in [
        "crm_attribute -n later -v yes",
        "systole node standby alpha --yes",
        "cibsecret set web password secret",
        "systole cluster token",
        "systole cluster renew-keys --ca",
        "stonith_admin --reboot gamma",
        "stonith_admin --confirm gamma",
        "systole cluster leave --node gamma --force",
        "systole cluster takeover --yes",
    ] {
        let ended = cluster.lab.sh("alpha", command);
        assert!(
            !matches!(ended.code, Some(0 | 2 | 64)),
            "{command}: {}",
            ended.text
        );
    }
    for node in PAIR {
        cluster.on(node, "systole cluster leave");
    }
    shows(
        &cluster,
        "gamma",
        "crm_resource --locate -r web",
        "running on: gamma",
    );
}

#[test]
#[ignore = "needs a lab"]
fn forgotten_nodes_that_serve_already_are_reported_on_both_sides() {
    let Some(cluster) = taken_over_by_gamma() else {
        return;
    };
    forget_the_pair(&cluster);
    cluster.lab.must("off", &["--keep", "gamma"]);
    for node in PAIR {
        cluster.lab.must("on", &[node]);
    }
    eventually("the removed nodes take a person's word", || {
        cluster
            .lab
            .sh("alpha", "stonith_admin --confirm gamma")
            .code
            == Some(0)
    });
    shows(
        &cluster,
        "alpha",
        "crm_resource --locate -r web",
        "running on",
    );
    cluster.lab.must("on", &["gamma"]);
    for node in ["alpha", "gamma"] {
        shows(&cluster, node, "systole status", "may be running twice");
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_survivor_that_finds_the_removed_nodes_serving_joins_them() {
    let Some(cluster) = taken_over_by_gamma() else {
        return;
    };
    cluster.lab.must("off", &["--keep", "gamma"]);
    for node in PAIR {
        cluster.lab.must("on", &[node]);
    }
    eventually("the removed nodes take a person's word", || {
        cluster
            .lab
            .sh("alpha", "stonith_admin --confirm gamma")
            .code
            == Some(0)
    });
    shows(
        &cluster,
        "alpha",
        "crm_resource --locate -r web",
        "running on",
    );
    cluster.lab.must("on", &["gamma"]);
    shows(
        &cluster,
        "gamma",
        "systole status",
        "serves although a takeover has removed it",
    );
    shows(&cluster, "alpha", "systole status", "It has given way");
    cluster.on("gamma", "systole cluster rejoin");
    cluster.wait_all_online("alpha");
}
