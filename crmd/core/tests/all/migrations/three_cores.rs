//! Source, target and coordinator as real cores, with a virtual machine that really moves. Its migration has a network of its own,
//! and a stop on the target does not cancel it.

use super::stage::{change, option};
use crate::cores::Cores;

/// Node a coordinates, and r runs on b.
fn with_machine() -> Cores {
    let mut cluster = Cores::new();
    cluster.takes("r", "migrate_to", 8_000);
    cluster.ask(option("stonith-enabled", "false"));
    let machine = r#"<primitive id="r" class="ocf" provider="heartbeat" type="VM"><meta_attributes id="m">
      <nvpair id="m-m" name="allow-migrate" value="true"/></meta_attributes></primitive>"#;
    cluster.ask(change("create", "resources", machine));
    cluster.prefer("r", "b");
    cluster.pass(15_000);
    assert_eq!(cluster.places("r"), ["b"].into());
    cluster.calls.clear();
    cluster
}

const C_ALONE: [[&str; 2]; 4] = [["a", "c"], ["c", "a"], ["b", "c"], ["c", "b"]];
const TO_C: [&str; 3] = ["migrate_to b", "migrate_from c", "stop b"];

#[test]
fn a_clean_up_after_a_migration_restarts_nothing() {
    for node in ["b", "c"] {
        let mut cluster = with_machine();
        cluster.prefer("r", "c");
        cluster.pass(30_000);
        cluster.refresh("r", node);
        cluster.pass(15_000);
        assert_eq!(cluster.calls_of("r"), TO_C, "refreshed on {node}");
    }
}

#[test]
fn a_change_of_the_destination_lets_the_migration_finish_first() {
    for (node, at_ms) in ["a", "b"]
        .into_iter()
        .flat_map(|node| [2_000, 8_400, 8_800].map(|ms| (node, ms)))
    {
        let mut cluster = with_machine();
        cluster.prefer("r", "c");
        cluster.pass(at_ms);
        cluster.prefer("r", node);
        let onwards = ["migrate_to c", &format!("migrate_from {node}"), "stop c"];
        let all = [TO_C, onwards].concat();
        for _ in 0..150 {
            cluster.pass(200);
            let is_early = cluster.is_idle_for("a") && cluster.calls_of("r") != all;
            assert!(!is_early, "idle between two migrations: {at_ms}");
        }
        assert_eq!(cluster.calls_of("r"), all, "{at_ms}");
    }
}

#[test]
fn a_migration_does_not_finish_on_a_node_that_is_banned_meanwhile() {
    let mut cluster = with_machine();
    cluster.prefer("r", "c");
    cluster.pass(2_000);
    let ban = r#"<rsc_location id="ban" rsc="r" node="c" score="-INFINITY"/>"#;
    cluster.ask(change("create", "constraints", ban));
    cluster.pass(30_000);
    let places = cluster.places("r");
    assert!(places.len() == 1 && !places.contains("c"), "{places:?}");
    assert!(
        !cluster
            .calls_of("r")
            .iter()
            .any(|it| it == "migrate_from c")
    );
}

#[test]
fn source_and_target_need_not_hear_each_other() {
    let (there, back) = (["b", "c"], ["c", "b"]);
    for (cuts, cut_for_ms) in [
        (vec![there, back], 0),
        (vec![there, back], 10_000),
        (vec![there], 10_000),
        (vec![back], 10_000),
    ] {
        let mut cluster = with_machine();
        cluster.cuts = cuts;
        cluster.pass(cut_for_ms);
        cluster.prefer("r", "c");
        cluster.pass(30_000);
        assert_eq!(cluster.calls_of("r"), TO_C, "{:?}", cluster.cuts);
    }
}

#[test]
fn a_node_sees_what_happens_on_one_that_it_does_not_hear() {
    let mut cluster = with_machine();
    cluster.cuts = vec![["b", "c"], ["c", "b"]];
    cluster.pass(10_000);
    let runs_on = |cluster: &Cores, asked| {
        let view = scheduler::view::View::of(&cluster.document_on(asked), 0);
        let busy = view.nodes.iter().filter(|node| !node.running.is_empty());
        Vec::from_iter(busy.map(|node| node.name.clone()))
    };
    assert_eq!(runs_on(&cluster, "c"), ["b"]);
    let stopped = r#"<primitive id="r"><meta_attributes id="m"><nvpair id="m-t" name="target-role" value="Stopped"/></meta_attributes></primitive>"#;
    cluster.ask(change("modify", "resources", stopped));
    cluster.pass(5_000);
    assert!(cluster.places("r").is_empty() && runs_on(&cluster, "c").is_empty());
}

#[test]
fn a_target_without_a_quorum_stops_what_arrives_after_its_first_stop() {
    let mut cluster = with_machine();
    cluster.prefer("r", "c");
    cluster.pass(200);
    cluster.cuts = C_ALONE.into();
    cluster.pass(90_000);
    assert!(!cluster.places("r").contains("c"), "{:?}", cluster.calls);
    let stops = cluster.calls.iter().filter(|call| *call == "stop r c");
    assert_eq!(stops.count(), 2);
}

#[test]
fn a_target_that_is_back_looks_for_what_arrived_after_its_stop() {
    let mut cluster = with_machine();
    cluster.prefer("r", "c");
    cluster.pass(200);
    cluster.cuts = C_ALONE.into();
    cluster.pass(6_000);
    cluster.cuts.clear();
    cluster.prefer("r", "a");
    cluster.pass(60_000);
    assert_eq!(cluster.places("r"), ["a"].into(), "{:?}", cluster.calls);
}
