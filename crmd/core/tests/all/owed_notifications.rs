//! Notifications that are owed or running outlast a fencing and their coordinator (docs/safety.md, 8).

#![allow(clippy::unwrap_used, clippy::panic, reason = "nothing here but tests")]

use crate::{
    cores::Cores,
    in_progress::{FAILOVER_MS, SLOW_MS, news, set_attribute, with_database},
};

fn told(cluster: &Cores, node: &str) -> Vec<String> {
    let calls = cluster.calls_of("db").into_iter();
    let calls = calls.filter_map(|it| Some(it.strip_suffix(node)?.trim().to_owned()));
    calls.collect()
}

#[test]
fn the_loss_of_a_primary_is_announced_after_the_start_of_a_replica() {
    for successor in [None, Some("b")] {
        let mut cluster = with_database();
        set_attribute(&mut cluster, "c", "master-db", "100");
        set_attribute(&mut cluster, "a", "master-db", "50");
        set_attribute(&mut cluster, "b", "standby", "on");
        cluster.pass(10_000);
        cluster.takes("db", "start", SLOW_MS);
        set_attribute(&mut cluster, "b", "standby", "off");
        cluster.pass(2_000);
        cluster.calls.clear();
        cluster.power_off("c");
        cluster.pass(FAILOVER_MS);
        successor.into_iter().for_each(|node| cluster.elect(node));
        cluster.pass(SLOW_MS);
        let mut told = told(&cluster, "a");
        told.retain(|it| it != "post-start");
        let loss = ["pre-demote", "post-demote", "pre-stop", "post-stop"];
        assert_eq!(
            told,
            [&loss[..], &["pre-promote", "promote", "post-promote"]].concat()
        );
        assert_eq!(
            cluster.parameters["post-demote db b"]["CRM_meta_notify_demote_uname"],
            "c"
        );
        assert_eq!(
            cluster.parameters["post-stop db b"]["CRM_meta_notify_stop_uname"],
            "c"
        );
    }
}

#[test]
fn news_after_a_fencing_drops_and_repeats_no_notification() {
    let mut cluster = with_database();
    set_attribute(&mut cluster, "c", "master-db", "100");
    cluster.pass(10_000);
    cluster.calls.clear();
    cluster.takes("db", "post-demote", 20_000);
    cluster.power_off("c");
    cluster.pass(FAILOVER_MS);
    set_attribute(&mut cluster, "b", "master-db", "50");
    cluster.pass(SLOW_MS);
    let loss = ["pre-demote", "post-demote", "pre-stop", "post-stop"];
    assert_eq!(
        told(&cluster, "a"),
        [&loss[..], &["pre-promote", "post-promote"]].concat()
    );
}

#[test]
fn a_new_coordinator_waits_for_a_running_notification_and_does_not_repeat_it() {
    let mut cluster = with_database();
    cluster.takes("db", "post-promote", 20_000);
    set_attribute(&mut cluster, "c", "master-db", "100");
    cluster.pass(5_000);
    cluster.elect("b");
    news(&mut cluster);
    cluster.pass(10_000);
    assert_eq!(cluster.calls_of("ip"), [""; 0]);
    cluster.pass(10_000);
    assert_eq!(cluster.calls_of("ip"), ["start c"]);
    assert_eq!(told(&cluster, "a"), ["pre-promote", "post-promote"]);
}

#[test]
fn a_promotion_that_ends_between_two_coordinators_is_announced() {
    let mut cluster = with_database();
    cluster.takes("db", "promote", 3_000);
    set_attribute(&mut cluster, "c", "master-db", "100");
    cluster.pass(2_000);
    cluster.power_off("a");
    cluster.pass(3_000);
    cluster.elect("b");
    cluster.pass(FAILOVER_MS);
    let place = |call: &str| cluster.calls.iter().position(|it| it == call).unwrap();
    assert!(place("post-promote db b") < place("start ip c"));
}

#[test]
fn a_stop_that_nobody_was_to_be_told_of_is_not_announced_later() {
    let mut cluster = with_database();
    for node in ["a", "c"] {
        set_attribute(&mut cluster, node, "standby", "on");
    }
    cluster.pass(5_000);
    cluster.calls.clear();
    set_attribute(&mut cluster, "b", "standby", "on");
    set_attribute(&mut cluster, "c", "standby", "off");
    cluster.pass(5_000);
    news(&mut cluster);
    cluster.pass(5_000);
    assert_eq!(told(&cluster, "c"), ["start", "post-start"]);
}
