//! Services that share a clone, a database, a label, capacity or slots wait only for what they need (docs/failures.md).

#![allow(clippy::unwrap_used, clippy::panic, reason = "nothing here but tests")]

use crate::{
    cores::Cores,
    in_progress::{
        FAILOVER_MS, SLOW_MS, awaited_by, cluster, database, news, operation, pairs, primitive,
        primitive_with, set_attribute, start_slowly, stop_slowly,
    },
    stage::{change, option},
};

fn needs(resource: &str, first: &str) -> String {
    format!(
        r#"<rsc_order id="{resource}-after-{first}" first="{first}" then="{resource}"/>
        <rsc_colocation id="{resource}-with-{first}" rsc="{resource}" with-rsc="{first}" score="INFINITY"/>"#
    )
}

/// web on b and db on c, which both need the clone `stores`.
fn with_storage() -> Cores {
    let store = format!(r#"<clone id="stores">{}</clone>"#, primitive("store"));
    let resources = [(store, ""), (primitive("web"), "b"), (primitive("db"), "c")];
    cluster(
        &resources,
        &(needs("web", "stores") + &needs("db", "stores")),
    )
}

/// Sets something in the entry of every node.
fn describe_nodes(cluster: &mut Cores, kind: &str, values: &[(&str, &str)]) {
    for (id, node) in [(1, "a"), (2, "b"), (3, "c")] {
        let set = pairs(node, kind, values);
        let xml = format!(r#"<node id="{id}" uname="{node}">{set}</node>"#);
        cluster.ask(change("modify", "nodes", &xml));
        cluster.pass(100);
    }
}

fn count(cluster: &Cores, call: &str) -> usize {
    cluster.calls.iter().filter(|it| *it == call).count()
}

#[test]
fn a_service_is_recovered_beside_another_that_needs_the_same_clone() {
    for begin in [start_slowly, stop_slowly] {
        for is_lost in [false, true] {
            let mut cluster = with_storage();
            begin(&mut cluster, "db");
            match is_lost {
                true => cluster.power_off("b"),
                false => cluster.crash("web"),
            }
            cluster.pass(FAILOVER_MS);
            assert_eq!(cluster.places("web").len(), 1, "{:?}", cluster.calls);
        }
    }
}

#[test]
fn the_storage_of_a_node_outlasts_the_slowest_service_there() {
    for begin in [start_slowly, stop_slowly] {
        let mut cluster = with_storage();
        cluster.prefer("web", "c");
        cluster.pass(5_000);
        begin(&mut cluster, "db");
        set_attribute(&mut cluster, "c", "standby", "on");
        cluster.pass(5_000);
        assert!(matches!(
            Vec::from_iter(cluster.places("web"))[..],
            ["a" | "b"]
        ));
        assert_eq!(cluster.calls_of("store"), [""; 0]);
        cluster.pass(SLOW_MS);
        assert_eq!(cluster.calls_of("store"), ["stop c"]);
    }
}

#[test]
fn a_slow_stop_of_a_clone_holds_up_only_the_starts_on_its_node() {
    let mut cluster = with_storage();
    cluster.takes("store", "stop", SLOW_MS);
    set_attribute(&mut cluster, "a", "standby", "on");
    cluster.pass(1_000);
    cluster.crash("web");
    cluster.pass(5_000);
    assert_eq!(cluster.calls_of("web"), ["stop b", "start b"]);
    set_attribute(&mut cluster, "a", "standby", "off");
    cluster.prefer("web", "a");
    cluster.pass(10_000);
    assert_eq!(cluster.places("web"), ["b"].into());
    assert_eq!(
        awaited_by(&mut cluster, "web"),
        operation("stop", "store", "a")
    );
    cluster.pass(SLOW_MS);
    assert_eq!(cluster.places("web"), ["a"].into());
}

#[test]
fn a_service_waits_only_for_the_instance_that_starts_on_its_own_node() {
    let mut cluster = with_storage();
    set_attribute(&mut cluster, "a", "standby", "on");
    cluster.pass(5_000);
    cluster.takes("store", "start", SLOW_MS);
    set_attribute(&mut cluster, "a", "standby", "off");
    cluster.prefer("db", "a");
    cluster.pass(1_000);
    cluster.crash("web");
    cluster.pass(5_000);
    assert_eq!(cluster.calls_of("web"), ["stop b", "start b"]);
    assert_eq!(count(&cluster, "start db a"), 0);
    cluster.pass(SLOW_MS);
    assert_eq!(cluster.places("db"), ["a"].into());
}

/// The graph lets the instance start on a only after the stop on c, and so after that of db.
#[test]
fn a_service_does_not_wait_for_instances_that_come_and_go_elsewhere() {
    let mut cluster = with_storage();
    set_attribute(&mut cluster, "a", "standby", "on");
    cluster.pass(5_000);
    cluster.takes("db", "stop", SLOW_MS);
    set_attribute(&mut cluster, "c", "standby", "on");
    cluster.pass(1_000);
    set_attribute(&mut cluster, "a", "standby", "off");
    cluster.crash("web");
    cluster.pass(5_000);
    assert_eq!(cluster.calls_of("web"), ["stop b", "start b"]);
}

#[test]
fn a_service_that_is_only_ordered_after_a_clone_waits_for_every_instance() {
    let store = format!(r#"<clone id="stores">{}</clone>"#, primitive("store"));
    let order = r#"<rsc_order id="order" first="stores" then="web"/>"#;
    let mut cluster = cluster(&[(store, ""), (primitive("web"), "b")], order);
    set_attribute(&mut cluster, "a", "standby", "on");
    cluster.pass(5_000);
    cluster.takes("store", "start", SLOW_MS);
    set_attribute(&mut cluster, "a", "standby", "off");
    cluster.pass(1_000);
    cluster.crash("web");
    cluster.pass(5_000);
    assert_eq!(
        awaited_by(&mut cluster, "web"),
        operation("start", "store", "a")
    );
}

#[test]
fn a_rule_on_what_a_plain_clone_reports_waits_only_for_the_own_node() {
    let ping = format!(r#"<clone id="pings">{}</clone>"#, primitive("ping"));
    let rule = r#"<rsc_location id="where" rsc="web"><rule id="rule" score="-INFINITY">
        <expression id="if" attribute="ping-lost" operation="defined"/></rule></rsc_location>"#;
    let mut cluster = cluster(&[(ping, ""), (primitive("web"), "b")], rule);
    set_attribute(&mut cluster, "a", "standby", "on");
    cluster.pass(5_000);
    cluster.takes("ping", "start", SLOW_MS);
    set_attribute(&mut cluster, "a", "standby", "off");
    cluster.crash("web");
    cluster.pass(5_000);
    assert_eq!(cluster.calls_of("web"), ["stop b", "start b"]);
    cluster.prefer("web", "a");
    cluster.pass(5_000);
    assert_eq!(
        awaited_by(&mut cluster, "web"),
        operation("start", "ping", "a")
    );
}

#[test]
fn what_needs_a_primary_waits_neither_for_a_replica_nor_for_its_like() {
    let after = |id| {
        format!(
            r#"<rsc_order id="{id}-order" first="dbs" first-action="promote" then="{id}" then-action="start"/>"#
        )
    };
    let resources = [
        (database("db"), ""),
        (primitive("web"), "b"),
        (primitive("app"), "c"),
    ];
    let mut cluster = cluster(&resources, &(after("web") + &after("app")));
    set_attribute(&mut cluster, "c", "master-db", "100");
    set_attribute(&mut cluster, "a", "standby", "on");
    cluster.pass(10_000);
    start_slowly(&mut cluster, "app");
    cluster.takes("db", "start", SLOW_MS);
    set_attribute(&mut cluster, "a", "standby", "off");
    cluster.pass(3_000);
    assert_eq!(count(&cluster, "start db a"), 1);
    cluster.crash("web");
    cluster.pass(5_000);
    assert_eq!(cluster.calls_of("web"), ["stop b", "start b"]);
}

#[test]
fn a_rival_waits_only_for_operations_on_its_node() {
    let apart = r#"<rsc_colocation id="apart" rsc="web" with-rsc="db" score="-INFINITY"/>"#;
    let mut cluster = cluster(&[(primitive("web"), "b"), (primitive("db"), "c")], apart);
    start_slowly(&mut cluster, "db");
    cluster.crash("web");
    cluster.pass(5_000);
    assert_eq!(cluster.calls_of("web"), ["stop b", "start b"]);
}

/// web, which has a rule on `site`, and two resources that start one after the other.
fn with_rule() -> Cores {
    let constraints = r#"<rsc_order id="order" first="one" then="two"/>
        <rsc_location id="where" rsc="web"><rule id="rule" score="-INFINITY"><expression id="if" attribute="site" operation="eq" value="far"/></rule></rsc_location>"#;
    let resources = [("web", "b"), ("one", "c"), ("two", "c")].map(|(id, on)| (primitive(id), on));
    let mut cluster = cluster(&resources, constraints);
    cluster.takes("two", "start", SLOW_MS);
    cluster
}

#[test]
fn a_rule_on_a_label_waits_for_nothing() {
    for label in ["site", "other"] {
        let mut cluster = with_rule();
        describe_nodes(&mut cluster, "instance_attributes", &[(label, "near")]);
        start_slowly(&mut cluster, "one");
        cluster.crash("web");
        cluster.pass(5_000);
        assert_eq!(cluster.calls_of("web"), ["stop b", "start b"]);
    }
}

#[test]
fn a_rule_on_a_transient_attribute_waits_only_for_what_had_begun() {
    let mut cluster = with_rule();
    set_attribute(&mut cluster, "b", "site", "near");
    start_slowly(&mut cluster, "one");
    cluster.crash("web");
    cluster.pass(5_000);
    assert_eq!(
        awaited_by(&mut cluster, "web"),
        operation("start", "one", "c")
    );
    cluster.pass(SLOW_MS - 4_000);
    assert_eq!(count(&cluster, "start two c"), 1);
    assert_eq!(cluster.calls_of("web"), ["stop b", "start b"]);
}

#[test]
fn a_start_waits_for_a_stop_only_if_it_needs_its_capacity() {
    let needing = |id| primitive_with(id, &pairs(id, "utilization", &[("cpu", "1")]));
    for (room, arrivals) in [("1", 0), ("2", 1), ("3", 2)] {
        let resources = [("db", "c"), ("web", "b"), ("app", "a")];
        let mut cluster = cluster(&resources.map(|(id, on)| (needing(id), on)), "");
        describe_nodes(&mut cluster, "utilization", &[("cpu", room)]);
        cluster.ask(option("placement-strategy", "utilization"));
        cluster.pass(1_000);
        stop_slowly(&mut cluster, "db");
        for id in ["web", "app"] {
            cluster.prefer(id, "c");
            cluster.pass(5_000);
        }
        let arrived = count(&cluster, "start web c") + count(&cluster, "start app c");
        assert_eq!(arrived, arrivals, "room for {room}: {:?}", cluster.calls);
        cluster.pass(SLOW_MS);
        assert_eq!(cluster.places("web"), ["c"].into());
    }
}

/// Six machines on b, whose migrations take different times, and web.
fn with_machines() -> Cores {
    let ids = ["vm1", "vm2", "vm3", "vm4", "vm5", "vm6"];
    let machine = |id| {
        primitive_with(
            id,
            &pairs(id, "meta_attributes", &[("allow-migrate", "true")]),
        )
    };
    let mut resources = Vec::from(ids.map(|id| (machine(id), "b")));
    resources.push((primitive("web"), "c"));
    let mut cluster = cluster(&resources, "");
    for (id, more_ms) in ids.into_iter().zip((0..).step_by(1_300)) {
        cluster.takes(id, "migrate_to", 8_000 + more_ms);
    }
    cluster
}

#[test]
fn a_migration_is_completed_before_another_begins() {
    for successor in [None, Some("c")] {
        let mut cluster = with_machines();
        cluster.ask(option("migration-limit", "2"));
        set_attribute(&mut cluster, "b", "standby", "on");
        cluster.pass(1_000);
        cluster.ask(option("cluster-delay", "50s"));
        cluster.pass(1_000);
        successor.into_iter().for_each(|node| cluster.elect(node));
        cluster.pass(SLOW_MS);
        let mut half_done = 0;
        for call in &cluster.calls {
            half_done += i32::from(call.starts_with("migrate_to"));
            half_done -= i32::from(call.starts_with("migrate_from"));
            assert!(half_done <= 2, "{:?}", cluster.calls);
        }
        assert_eq!(
            (half_done, cluster.calls.len()),
            (0, 18),
            "{:?}",
            cluster.calls
        );
    }
}

#[test]
fn the_second_half_of_a_migration_does_not_wait_for_what_the_first_was_ordered_after() {
    let store = format!(r#"<clone id="stores">{}</clone>"#, primitive("store"));
    let machine = primitive_with(
        "vm",
        &pairs("vm", "meta_attributes", &[("allow-migrate", "true")]),
    );
    let order = r#"<rsc_order id="order" first="stores" then="vm"/>"#;
    let mut cluster = cluster(&[(store, ""), (machine, "b")], order);
    set_attribute(&mut cluster, "a", "standby", "on");
    cluster.pass(5_000);
    cluster.takes("store", "start", SLOW_MS);
    cluster.takes("vm", "migrate_to", 5_000);
    cluster.prefer("vm", "c");
    cluster.pass(1_000);
    set_attribute(&mut cluster, "a", "standby", "off");
    cluster.pass(10_000);
    assert_eq!(
        cluster.calls_of("vm"),
        ["migrate_to b", "migrate_from c", "stop b"]
    );
}

#[test]
fn each_kind_of_ordering_holds_up_only_what_it_orders() {
    let simple = |more: &str| format!(r#"<rsc_order id="order" first="one" then="two" {more}/>"#);
    let any = r#"<rsc_order id="order"><resource_set id="firsts" sequential="false" require-all="false"><resource_ref id="one"/></resource_set>
        <resource_set id="thens"><resource_ref id="two"/></resource_set></rsc_order>"#;
    for (order, slow, crashed, waits) in [
        (simple(r#"kind="Serialize""#), "one", "two", true),
        (simple(r#"kind="Serialize""#), "two", "one", true),
        (simple(r#"kind="Optional""#), "one", "two", true),
        (simple(r#"kind="Optional""#), "two", "one", true),
        (
            simple(r#"kind="Optional" symmetrical="false""#),
            "two",
            "one",
            false,
        ),
        (simple(r#"symmetrical="false""#), "two", "one", true),
        (any.to_owned(), "two", "one", true),
    ] {
        let mut cluster = cluster(&[(primitive("one"), "b"), (primitive("two"), "c")], &order);
        start_slowly(&mut cluster, slow);
        cluster.crash(crashed);
        cluster.pass(10_000);
        assert_eq!(cluster.places(crashed).is_empty(), waits, "{order} {slow}");
        cluster.pass(2 * SLOW_MS);
        assert_eq!(cluster.places(crashed).len(), 1, "{order} {slow}");
    }
}

#[test]
fn a_recovery_does_not_wait_for_a_start_that_is_only_planned() {
    let moves = pairs("web", "meta_attributes", &[("migration-threshold", "1")]);
    let resources = [
        (primitive("db"), ""),
        (primitive_with("web", &moves), "b"),
        (primitive("app"), "a"),
        (primitive("slow"), "a"),
    ];
    let orders = r#"<rsc_order id="one" first="db" then="app"/><rsc_order id="two" first="slow" then="app"/>"#;
    let mut cluster = cluster(&resources, &(needs("web", "db") + orders));
    start_slowly(&mut cluster, "slow");
    cluster.crash("web");
    cluster.pass(8_000);
    assert_eq!(cluster.places("web").len(), 1, "{:?}", cluster.calls);
    cluster.pass(SLOW_MS);
    assert_eq!(cluster.calls_of("app"), ["start a"]);
}

#[test]
fn a_recovery_gets_the_next_slot() {
    let mut cluster = with_machines();
    cluster.ask(option("batch-limit", "1"));
    set_attribute(&mut cluster, "b", "standby", "on");
    cluster.pass(1_000);
    cluster.crash("web");
    cluster.pass(14_000);
    let place = |words: &str| cluster.calls.iter().rposition(|it| it.starts_with(words));
    assert!(
        place("migrate_from") < place("stop web"),
        "{:?}",
        cluster.calls
    );
    assert!(place("start web").is_some(), "{:?}", cluster.calls);
    assert!(
        place("start web") < place("migrate_to"),
        "{:?}",
        cluster.calls
    );
}

#[test]
fn what_a_recovery_waits_for_is_as_urgent() {
    let mut cluster = with_machines();
    cluster.ask(change("create", "resources", &primitive("app")));
    cluster.ask(change(
        "create",
        "constraints",
        r#"<rsc_order id="order" first="web" then="app"/>"#,
    ));
    cluster.prefer("app", "c");
    cluster.ask(option("batch-limit", "1"));
    cluster.pass(5_000);
    set_attribute(&mut cluster, "b", "standby", "on");
    cluster.pass(1_000);
    cluster.crash("web");
    cluster.ask(option("cluster-delay", "50s"));
    cluster.pass(14_000);
    assert_eq!(cluster.calls_of("web"), ["stop c", "start c"]);
    assert_eq!(cluster.places("app"), ["c"].into());
}

#[test]
fn news_aborts_only_the_plans_that_it_concerns() {
    let order = r#"<rsc_order id="order" first="db" then="app"/>"#;
    let resources = [("web", "b"), ("db", "c"), ("app", "c")].map(|(id, on)| (primitive(id), on));
    let mut cluster = cluster(&resources, order);
    start_slowly(&mut cluster, "db");
    news(&mut cluster);
    cluster.crash("web");
    cluster.pass(SLOW_MS + 5_000);
    assert_eq!(cluster.calls_of("app"), ["start c"]);
    assert!(cluster.transition_of("start app c") < cluster.transition_of("start web b"));
}

#[test]
fn a_plan_is_given_up_when_the_failure_of_another_resource_closes_its_node() {
    let failing = r#"<primitive id="web" class="ocf" provider="heartbeat" type="Dummy"><operations>
        <op id="web-monitor" name="monitor" interval="2s" on-fail="standby"/></operations></primitive>"#;
    let order = r#"<rsc_order id="order" first="db" then="app"/>"#;
    let resources = [
        (failing.to_owned(), "c"),
        (primitive("db"), "b"),
        (primitive("app"), "c"),
    ];
    let mut cluster = cluster(&resources, order);
    start_slowly(&mut cluster, "db");
    cluster.crash("web");
    cluster.pass(SLOW_MS + 5_000);
    assert_eq!(count(&cluster, "start app c"), 0, "{:?}", cluster.calls);
    assert_eq!(cluster.places("app").len(), 1);
}
