//! The coordinator decides while operations are in progress. Only what is related to them waits (docs/safety.md, 8).

#![allow(clippy::unwrap_used, clippy::panic, reason = "nothing here but tests")]

use crate::{
    cores::Cores,
    stage::{change, device, option},
};
use protocol::{
    request::{Request, Response},
    view::{Awaited, WAITS, Wait},
};

/// The time of a slow operation.
pub(crate) const SLOW_MS: u64 = 60_000;
/// Enough to lose a node, fence it and start something.
pub(crate) const FAILOVER_MS: u64 = 15_000;

pub(crate) fn pairs(id: &str, kind: &str, values: &[(&str, &str)]) -> String {
    let pair = |(name, value): &(&str, &str)| {
        format!(r#"<nvpair id="{id}-{name}" name="{name}" value="{value}"/>"#)
    };
    let pairs = String::from_iter(values.iter().map(pair));
    format!(r#"<{kind} id="{id}-{kind}">{pairs}</{kind}>"#)
}

pub(crate) fn primitive_with(id: &str, more: &str) -> String {
    format!(
        r#"<primitive id="{id}" class="ocf" provider="heartbeat" type="Dummy">{more}<operations>
        <op id="{id}-monitor" name="monitor" interval="2s"/></operations></primitive>"#
    )
}

pub(crate) fn primitive(id: &str) -> String {
    primitive_with(id, "")
}

pub(crate) fn database(id: &str) -> String {
    let meta = [("promotable", "true"), ("notify", "true")];
    let (meta, primitive) = (pairs(id, "meta_attributes", &meta), primitive(id));
    format!(r#"<clone id="{id}s">{meta}{primitive}</clone>"#)
}

/// A cluster with fencing in which these resources run, each on its node if it has one.
pub(crate) fn cluster(resources: &[(String, &str)], constraints: &str) -> Cores {
    let mut cluster = Cores::new();
    let timeout = pairs("ops", "meta_attributes", &[("timeout", "120s")]);
    let defaults = format!("<op_defaults>{timeout}</op_defaults>");
    let all = String::from_iter(resources.iter().map(|(xml, _)| xml.as_str()));
    for request in [
        option("stonith-enabled", "true"),
        option("stop-all-resources", "true"),
        change("replace", "op_defaults", &defaults),
        change(
            "replace",
            "resources",
            &format!("<resources>{all}</resources>"),
        ),
        device(),
        change(
            "replace",
            "constraints",
            &format!("<constraints>{constraints}</constraints>"),
        ),
    ] {
        cluster.ask(request);
        cluster.pass(100);
    }
    for (xml, node) in resources.iter().filter(|(_, node)| !node.is_empty()) {
        cluster.prefer(xml.split('"').nth(1).unwrap(), node);
    }
    cluster.pass(100);
    cluster.ask(option("stop-all-resources", "false"));
    cluster.pass(15_000);
    let refused = |it: &&Response| matches!(it, Response::Refused(_));
    assert_eq!(cluster.answers.iter().find(refused), None);
    cluster.calls.clear();
    cluster
}

pub(crate) fn set_role(cluster: &mut Cores, id: &str, role: &str) {
    let meta = pairs(id, "meta_attributes", &[("target-role", role)]);
    let xml = format!(r#"<primitive id="{id}">{meta}</primitive>"#);
    cluster.ask(change("modify", "resources", &xml));
}

/// Lets a resource begin a slow stop.
pub(crate) fn stop_slowly(cluster: &mut Cores, id: &str) {
    cluster.takes(id, "stop", SLOW_MS);
    set_role(cluster, id, "Stopped");
    cluster.pass(1_000);
}

/// Lets a resource stop, and begin a slow start.
pub(crate) fn start_slowly(cluster: &mut Cores, id: &str) {
    set_role(cluster, id, "Stopped");
    cluster.pass(5_000);
    cluster.calls.clear();
    cluster.takes(id, "start", SLOW_MS);
    set_role(cluster, id, "Started");
    cluster.pass(1_000);
}

pub(crate) fn set_attribute(cluster: &mut Cores, node: &'static str, name: &str, value: &str) {
    let request = Request::Attribute {
        node: node.into(),
        name: name.to_owned(),
        value: Some(value.to_owned()),
    };
    cluster.ask_on(node, request);
}

pub(crate) fn news(cluster: &mut Cores) {
    let value = cluster.answers.len().to_string();
    set_attribute(cluster, "c", "news", &value);
    cluster.pass(1_000);
}

/// What the coordinator says that a resource waits for, as a node knows it.
pub(crate) fn awaited_by(cluster: &mut Cores, resource: &str) -> Option<Awaited> {
    cluster.ask(Request::PrivateAttributes);
    cluster.pass(50);
    let Some(Response::PrivateAttributes(all)) = cluster.answers.pop() else {
        panic!("no attributes");
    };
    let (_, _, json) = all.into_iter().find(|(_, name, _)| name == WAITS)?;
    let mut waits = serde_json::from_str::<Vec<Wait>>(&json)
        .unwrap()
        .into_iter();
    Some(
        waits
            .find(|wait| wait.resources.contains(resource))?
            .awaited,
    )
}

pub(crate) fn operation(operation: &str, resource: &str, node: &str) -> Option<Awaited> {
    Some(Awaited::Operation {
        operation: operation.to_owned(),
        resource: resource.to_owned(),
        node: node.to_owned(),
    })
}

#[test]
fn a_node_is_fenced_and_its_service_recovered_beside_a_slow_start() {
    let order = r#"<rsc_order id="order" first="db" then="app"/>"#;
    let resources = [("web", "b"), ("db", "c"), ("app", "c")].map(|(id, on)| (primitive(id), on));
    for (lost, successor) in [("b", None), ("a", Some("b"))] {
        let mut cluster = cluster(&resources, order);
        cluster.prefer("web", lost);
        start_slowly(&mut cluster, "db");
        cluster.power_off(lost);
        successor.into_iter().for_each(|node| cluster.elect(node));
        cluster.pass(FAILOVER_MS);
        assert_eq!(cluster.places("web").len(), 1, "{:?}", cluster.calls);
        assert_eq!(cluster.calls_of("app"), [""; 0]);
        assert_eq!(
            awaited_by(&mut cluster, "app"),
            operation("start", "db", "c")
        );
        cluster.pass(SLOW_MS);
        assert_eq!(cluster.calls_of("db"), ["start c"]);
        assert_eq!(cluster.calls_of("app"), ["start c"]);
        assert_eq!(awaited_by(&mut cluster, "app"), None);
    }
}

#[test]
fn an_order_is_in_progress_before_its_node_has_reported_it() {
    let resources = [("web", "a"), ("db", "c")].map(|(id, on)| (primitive(id), on));
    let mut cluster = cluster(&resources, "");
    set_role(&mut cluster, "db", "Stopped");
    cluster.pass(5_000);
    cluster.calls.clear();
    // Node c starts db, but nobody hears of that.
    cluster.cuts = vec![["c", "a"], ["c", "b"]];
    set_role(&mut cluster, "db", "Started");
    cluster.pass(100);
    cluster.prefer("db", "b");
    cluster.prefer("web", "b");
    cluster.pass(800);
    assert_eq!(cluster.calls, ["start db c", "stop web a", "start web b"]);
    cluster.cuts.clear();
    cluster.pass(10_000);
    assert_eq!(cluster.calls_of("db"), ["start c", "stop c", "start b"]);
}

#[test]
fn a_slow_probe_holds_up_only_its_own_resource() {
    let resources = [("web", "b"), ("db", "c")].map(|(id, on)| (primitive(id), on));
    let mut cluster = cluster(&resources, "");
    cluster.takes("db", "probe", SLOW_MS);
    cluster.refresh("db", "b");
    cluster.pass(1_000);
    cluster.crash("web");
    cluster.pass(5_000);
    assert_eq!(cluster.calls, ["stop web b", "start web b"]);
}

#[test]
fn a_deleted_constraint_holds_until_the_operation_that_began_under_it_ends() {
    let order = r#"<rsc_order id="order" first="disk" then="vm"/>"#;
    let resources = [("disk", "b"), ("vm", "c")].map(|(id, on)| (primitive(id), on));
    for successor in [None, Some("b")] {
        let mut cluster = cluster(&resources, order);
        cluster.takes("vm", "stop", SLOW_MS);
        set_role(&mut cluster, "disk", "Stopped");
        cluster.pass(1_000);
        cluster.ask(change(
            "delete",
            "constraints",
            r#"<rsc_order id="order"/>"#,
        ));
        cluster.pass(3_000);
        successor.into_iter().for_each(|node| cluster.elect(node));
        news(&mut cluster);
        cluster.pass(10_000);
        assert_eq!(cluster.calls, ["stop vm c"]);
        cluster.pass(SLOW_MS);
        assert_eq!(cluster.calls_of("disk"), ["stop b"]);
    }
}

#[test]
fn a_deleted_constraint_holds_until_a_lost_node_with_such_an_operation_is_fenced() {
    let resources = [("db", "b"), ("app", "c")].map(|(id, on)| (primitive(id), on));
    let mut cluster = cluster(
        &resources,
        r#"<rsc_order id="order" first="db" then="app"/>"#,
    );
    start_slowly(&mut cluster, "app");
    cluster.ask(change(
        "delete",
        "constraints",
        r#"<rsc_order id="order"/>"#,
    ));
    cluster.pass(1_000);
    set_role(&mut cluster, "db", "Stopped");
    cluster.can_fence = false;
    cluster.power_off("c");
    cluster.pass(FAILOVER_MS);
    assert_eq!(cluster.calls_of("db"), [""; 0]);
    cluster.can_fence = true;
    cluster.takes("app", "start", 500);
    cluster.pass(SLOW_MS);
    assert_eq!(cluster.calls_of("db"), ["stop b"]);
}

#[test]
fn a_rival_waits_for_the_stop_that_frees_its_node() {
    let apart = r#"<rsc_colocation id="apart" rsc="web" with-rsc="db" score="-100"/>"#;
    let resources = [("web", "b"), ("db", "c")].map(|(id, on)| (primitive(id), on));
    let mut cluster = cluster(&resources, apart);
    stop_slowly(&mut cluster, "db");
    cluster.prefer("web", "c");
    cluster.pass(10_000);
    assert_eq!(cluster.calls, ["stop db c"]);
    assert_eq!(
        awaited_by(&mut cluster, "web"),
        operation("stop", "db", "c")
    );
    cluster.pass(SLOW_MS);
    assert_eq!(cluster.places("web"), ["c"].into());
}

/// The agent of `gate` may be the one that sets `gate-open`, and that of `db` is not.
#[test]
fn a_rule_on_an_attribute_waits_for_whoever_may_set_it() {
    for (attribute, slow, waits) in [
        ("gate-open", "gate", true),
        ("gate-open", "db", false),
        ("ready", "db", true),
    ] {
        let rule = format!(
            r#"<rsc_location id="where" rsc="web"><rule id="rule" score="1000">
            <expression id="if" attribute="{attribute}" operation="defined"/></rule></rsc_location>"#
        );
        let resources =
            [("web", "b"), ("db", "c"), ("gate", "c")].map(|(id, on)| (primitive(id), on));
        let mut cluster = cluster(&resources, &rule);
        start_slowly(&mut cluster, slow);
        set_attribute(&mut cluster, "c", attribute, "1");
        cluster.pass(5_000);
        assert_eq!(
            cluster.calls_of("web").is_empty(),
            waits,
            "{attribute} {slow}"
        );
        cluster.pass(SLOW_MS);
        assert_eq!(cluster.places("web"), ["c"].into());
    }
}

/// `systole service move` leaves such a rule.
#[test]
fn a_rule_on_the_own_promotion_score_waits_for_no_other_service() {
    let rule = r#"<rsc_location id="where" rsc="dbs" role="Promoted"><rule id="rule" score="1000">
        <expression id="if" attribute="master-db" operation="defined"/></rule></rsc_location>"#;
    let mut cluster = cluster(&[(database("db"), ""), (primitive("slow"), "b")], rule);
    start_slowly(&mut cluster, "slow");
    set_attribute(&mut cluster, "c", "master-db", "100");
    cluster.pass(5_000);
    assert!(cluster.calls.iter().any(|it| it == "promote db c"));
}

#[test]
fn capacity_is_not_free_while_an_operation_may_be_using_it() {
    let needing = |id| primitive_with(id, &pairs(id, "utilization", &[("cpu", "1")]));
    for (room, waits) in [("1", true), ("2", false)] {
        let mut cluster = cluster(&[(needing("db"), "c"), (needing("web"), "b")], "");
        for (id, node) in [(1, "a"), (2, "b"), (3, "c")] {
            let capacity = pairs(node, "utilization", &[("cpu", room)]);
            let xml = format!(r#"<node id="{id}" uname="{node}">{capacity}</node>"#);
            cluster.ask(change("modify", "nodes", &xml));
            cluster.pass(100);
        }
        cluster.ask(option("placement-strategy", "utilization"));
        start_slowly(&mut cluster, "db");
        if waits {
            set_role(&mut cluster, "db", "Stopped");
        }
        cluster.prefer("web", "c");
        cluster.pass(10_000);
        assert_eq!(
            cluster.places("web").contains("c"),
            !waits,
            "{:?}",
            cluster.calls
        );
        cluster.pass(SLOW_MS);
        assert_eq!(cluster.places("web"), ["c"].into());
    }
}

#[test]
fn operations_in_progress_count_against_the_limits_but_not_against_a_fencing() {
    let resources = [("web", "b"), ("db", "c")].map(|(id, on)| (primitive(id), on));
    for limit in ["batch-limit", "node-action-limit"] {
        for successor in [None, Some("c")] {
            let mut cluster = cluster(&resources, "");
            cluster.ask(option(limit, "1"));
            start_slowly(&mut cluster, "db");
            successor.into_iter().for_each(|node| cluster.elect(node));
            cluster.pass(1_000);
            cluster.power_off("b");
            cluster.prefer("web", "c");
            cluster.pass(FAILOVER_MS);
            assert!(cluster.calls.contains(&"fence b".to_owned()), "{limit}");
            assert_eq!(cluster.places("web").len(), 0, "{limit}");
            cluster.pass(SLOW_MS);
            assert_eq!(cluster.places("web"), ["c"].into());
        }
    }
}

#[test]
fn an_operation_keeps_its_deadline_and_is_ordered_once() {
    let mut cluster = cluster(&[(primitive("db"), "c")], "");
    cluster.ask(option("cluster-delay", "5s"));
    cluster.takes("db", "stop", 1_000_000);
    set_role(&mut cluster, "db", "Stopped");
    for _ in 0..140 {
        news(&mut cluster);
    }
    assert_eq!(cluster.calls, ["stop db c"]);
    assert_eq!(cluster.overdue, 1);
}

#[test]
fn a_live_migration_stays_one_whatever_happens_beside_it() {
    let meta = pairs("vm", "meta_attributes", &[("allow-migrate", "true")]);
    let resources = [(primitive_with("vm", &meta), "b"), (primitive("web"), "b")];
    let mut cluster = cluster(&resources, "");
    cluster.takes("vm", "migrate_to", 20_000);
    cluster.takes("vm", "migrate_from", 20_000);
    cluster.prefer("vm", "c");
    for _ in 0..5 {
        cluster.crash("web");
        cluster.pass(9_000);
        assert_eq!(cluster.places("web"), ["b"].into());
    }
    assert_eq!(
        cluster.calls_of("vm"),
        ["migrate_to b", "migrate_from c", "stop b"]
    );
}

/// A database without a primary, and an address that follows its promotion.
pub(crate) fn with_database() -> Cores {
    let constraints = r#"<rsc_order id="order" first="dbs" first-action="promote" then="ip" then-action="start"/>
        <rsc_colocation id="w" rsc="ip" with-rsc="dbs" with-rsc-role="Promoted" score="INFINITY"/>"#;
    cluster(&[(database("db"), ""), (primitive("ip"), "")], constraints)
}

#[test]
fn the_notifications_after_a_promotion_outlast_news_and_their_coordinator() {
    let expected = {
        let mut cluster = with_database();
        set_attribute(&mut cluster, "c", "master-db", "100");
        cluster.pass(10_000);
        assert_eq!(cluster.calls.len(), 8, "{:?}", cluster.calls);
        cluster
    };
    for successor in [None, Some("b")] {
        let mut cluster = with_database();
        cluster.takes("db", "promote", 20_000);
        set_attribute(&mut cluster, "c", "master-db", "100");
        cluster.pass(3_000);
        successor.into_iter().for_each(|node| cluster.elect(node));
        news(&mut cluster);
        cluster.pass(30_000);
        let sorted = |calls: &[String]| std::collections::BTreeSet::from_iter(calls.to_vec());
        assert_eq!(sorted(&cluster.calls), sorted(&expected.calls));
        assert_eq!(cluster.calls.len(), expected.calls.len());
        assert_eq!(cluster.calls.last().unwrap(), "start ip c");
        for list in [
            "promote_uname",
            "promoted_uname",
            "unpromoted_uname",
            "active_resource",
        ] {
            let told = |of: &Cores| {
                of.parameters["post-promote db a"][&format!("CRM_meta_notify_{list}")].clone()
            };
            assert_eq!(told(&cluster), told(&expected), "{list}");
        }
    }
}

#[test]
fn news_that_comes_during_every_notification_does_not_put_off_a_promotion() {
    let mut cluster = with_database();
    cluster.takes("db", "pre-promote", 3_000);
    set_attribute(&mut cluster, "c", "master-db", "100");
    (0..6).for_each(|_| news(&mut cluster));
    let count = |call: &str| cluster.calls.iter().filter(|it| *it == call).count();
    assert_eq!((count("pre-promote db a"), count("promote db c")), (1, 1));
}

/// A notification leaves nothing in the history, so only a message says that it has ended.
#[test]
fn the_end_of_a_notification_is_asked_for_again_if_it_is_lost() {
    let mut cluster = with_database();
    cluster.takes("db", "pre-promote", 10_000);
    set_attribute(&mut cluster, "c", "master-db", "100");
    cluster.pass(9_800);
    cluster.cuts.push(["b", "a"]);
    cluster.pass(800);
    cluster.cuts.clear();
    cluster.pass(3_000);
    let count = |call: &str| cluster.calls.iter().filter(|it| *it == call).count();
    assert_eq!((count("pre-promote db b"), count("promote db c")), (1, 1));
}

#[test]
fn a_notification_is_repeated_for_another_plan() {
    let mut cluster = with_database();
    cluster.takes("db", "pre-promote", 3_000);
    set_attribute(&mut cluster, "c", "master-db", "100");
    cluster.pass(1_000);
    set_attribute(&mut cluster, "b", "master-db", "200");
    cluster.pass(10_000);
    let count = |call: &str| cluster.calls.iter().filter(|it| *it == call).count();
    assert_eq!((count("pre-promote db a"), count("promote db b")), (2, 1));
    let told = &cluster.parameters["pre-promote db a"]["CRM_meta_notify_promote_uname"];
    assert_eq!(told, "b");
}

/// Its copy may be empty, and could be promoted instead of the one that has the data.
#[test]
fn a_returning_primary_serves_during_a_slow_promotion_but_its_copy_waits() {
    for successor in [None, Some("b")] {
        let mut cluster = cluster(&[(database("db"), ""), (primitive("web"), "c")], "");
        set_attribute(&mut cluster, "c", "master-db", "100");
        set_attribute(&mut cluster, "b", "master-db", "50");
        cluster.pass(10_000);
        if successor.is_some() {
            let wish =
                r#"<rsc_location id="wish" rsc="dbs" role="Promoted" node="c" score="5000"/>"#;
            cluster.ask(change("modify", "constraints", wish));
            cluster.pass(1_000);
        }
        cluster.takes("db", "pre-promote", 40_000);
        cluster.takes("db", "promote", SLOW_MS);
        cluster.calls.clear();
        cluster.power_off("c");
        cluster.pass(FAILOVER_MS);
        cluster.boot("c");
        cluster.pass(SLOW_MS - 10_000);
        successor.into_iter().for_each(|node| cluster.elect(node));
        assert_eq!(cluster.places("web"), ["c"].into());
        cluster.pass(2 * SLOW_MS + 15_000);
        let calls = cluster.calls_of("db");
        let place = |call: &str| calls.iter().position(|it| it == call).unwrap();
        assert!(place("post-promote b") < place("start c"), "{calls:?}");
        let demotion = calls.iter().position(|it| it == "demote b");
        assert_eq!(
            demotion.map(|at| at > place("start c")),
            successor.map(|_| true)
        );
    }
}

#[test]
fn a_returning_copy_starts_at_once_if_no_other_can_be_promoted() {
    let mut cluster = cluster(&[(database("db"), "")], "");
    set_attribute(&mut cluster, "c", "master-db", "100");
    cluster.pass(10_000);
    cluster.power_off("c");
    cluster.pass(FAILOVER_MS);
    cluster.boot("c");
    cluster.pass(8_000);
    assert_eq!(cluster.places("db"), ["a", "b", "c"].into());
}

/// If the end of one's notification aborted the transition of the other, neither would ever get to its promotion.
#[test]
fn two_databases_do_not_interrupt_each_other() {
    let mut cluster = cluster(&[(database("db"), ""), (database("kv"), "")], "");
    cluster.takes("db", "pre-promote", 3_000);
    cluster.takes("kv", "pre-promote", 3_000);
    set_attribute(&mut cluster, "c", "master-db", "100");
    cluster.pass(1_500);
    set_attribute(&mut cluster, "c", "master-kv", "100");
    cluster.pass(15_000);
    let count = |call: &str| cluster.calls.iter().filter(|it| *it == call).count();
    assert_eq!((count("promote db c"), count("promote kv c")), (1, 1));
    assert_eq!(count("pre-promote kv c"), 1);
}

#[test]
fn a_new_coordinator_stops_but_starts_nothing_while_a_lost_node_cannot_be_fenced() {
    let resources = [("web", "b"), ("db", "b")].map(|(id, on)| (primitive(id), on));
    let mut cluster = cluster(&resources, "");
    let requires = pairs("db", "meta_attributes", &[("requires", "nothing")]);
    cluster.ask(change(
        "modify",
        "resources",
        &format!(r#"<primitive id="db">{requires}</primitive>"#),
    ));
    cluster.pass(1_000);
    cluster.can_fence = false;
    cluster.power_off("a");
    cluster.elect("b");
    cluster.pass(FAILOVER_MS);
    cluster.crash("db");
    set_role(&mut cluster, "web", "Stopped");
    cluster.pass(10_000);
    assert_eq!(cluster.calls_of("web"), ["stop b"]);
    assert_eq!(cluster.calls_of("db"), ["stop b"]);
    assert_eq!(
        awaited_by(&mut cluster, "db"),
        Some(Awaited::Node {
            node: "a".to_owned()
        })
    );
}

/// `web` on b, and its followed route, whose start is going to take long.
fn with_starting_route() -> Cores {
    let followed = pairs(
        "route",
        "meta_attributes",
        &[(cib::routes::FOLLOWED, "true")],
    );
    let needs = r#"<rsc_order id="order" first="web" then="route"/>
        <rsc_colocation id="with" rsc="route" with-rsc="web" score="INFINITY"/>"#;
    let route = primitive_with("route", &followed);
    let mut cluster = cluster(&[(primitive("web"), "b"), (route, "")], needs);
    cluster.takes("route", "start", SLOW_MS);
    cluster.crash_on("route", "b");
    cluster.pass(5_000);
    assert_eq!(cluster.calls, ["stop route b", "start route b"]);
    cluster.calls.clear();
    cluster
}

#[test]
fn a_server_is_restarted_in_place_while_its_route_is_being_switched() {
    let mut cluster = with_starting_route();
    cluster.crash_on("web", "b");
    cluster.pass(6_000);
    assert_eq!(cluster.calls, ["stop web b", "start web b"]);
    cluster.pass(SLOW_MS);
    assert_eq!(cluster.calls_of("route"), [""; 0]);
}

#[test]
fn a_server_that_leaves_its_node_waits_for_the_switch_of_its_route() {
    for is_moved in [false, true] {
        let mut cluster = with_starting_route();
        match is_moved {
            true => set_attribute(&mut cluster, "b", "standby", "on"),
            false => set_role(&mut cluster, "web", "Stopped"),
        }
        cluster.pass(SLOW_MS / 2);
        assert_eq!(cluster.calls, [""; 0]);
        cluster.pass(SLOW_MS);
        assert_eq!(cluster.calls[..2], ["stop route b", "stop web b"]);
    }
}
