//! Tests `systole service add --hetzner` on a file.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::place::Place;

const ADD: &str = "service add site --address 203.0.113.7 --hetzner";

fn with_devices(kinds: &[&str]) -> Place {
    let place = Place::new();
    let device =
        |kind| format!(r#"<primitive id="{kind}" class="stonith" type="hetzner-{kind}"/>"#);
    let devices: String = kinds.iter().map(device).collect();
    let resources = format!("{devices}</resources>");
    place.write("cib.xml", &place.cib().replace("</resources>", &resources));
    place.settle();
    place
}

#[test]
fn only_the_routes_of_a_server_on_every_node_move() {
    let place = with_devices(&["cloud"]);
    let add =
        format!("{ADD} --address 2001:db8:f::1/64 --address 2001:db8:f::2 --unit nginx --clone");
    let shown = place.expect(&add, 0, "site-servers: this runs on every node");
    assert!(shown.contains("site-route-2") && !shown.contains("site-route-3"));
    place.expect_no_change(&add, 0, "site is unchanged");
    place.settle();
    place.expect(
        "service list",
        0,
        "runs on beta at 203.0.113.7, 2001:db8:f::1, 2001:db8:f::2, and is ready on alpha",
    );
    let moved = place.expect("service move site alpha -n", 0, "Migrate site-route-2");
    assert!(!moved.contains("site-server"), "{moved}");

    place.expect("crm_standby -N beta -v on", 0, "");
    let run = place.expect("crm_simulate -x cib.xml -S", 0, "");
    let run = Vec::from_iter(run.split_whitespace()).join(" ");
    let at = |action: &str| {
        run.find(action)
            .unwrap_or_else(|| panic!("{action}: {run}"))
    };
    for route in ["site-route", "site-route-2"] {
        assert!(at(&format!("{route} migrate_from on alpha")) < at("site-server stop on beta"));
    }
    place.settle();

    // beta returns and wants the routes back, but its server does not start.
    place.expect("crm_resource -r site --move -N beta", 0, "");
    place.expect("crm_standby -N beta -v off", 0, "");
    let fails = "crm_simulate -x cib.xml -S -F site-server_start_0@beta=1";
    let run = String::from_utf8(place.command(fails).output().unwrap().stdout).unwrap();
    assert!(
        run.contains("Pretending") && !run.contains("migrate_"),
        "{run}"
    );
    place.expect("service remove site", 0, "");
    assert!(
        !place
            .expect("cibadmin -Q -o configuration", 0, "")
            .contains("site")
    );
}

#[test]
fn the_route_of_any_other_service_goes_with_its_server() {
    for (rest, says) in [
        ("", "site runs where site-servers runs"),
        ("--unit nginx --check 80", "container = site-server"),
        (
            "--agent systemd:a",
            "first start site, then start site-route",
        ),
        (
            "--template redis --force",
            "site-route runs with the primary of site",
        ),
    ] {
        let place = with_devices(&["robot"]);
        place.expect(&format!("{ADD} {rest}"), 0, says);
        place.expect_no_change(&format!("{ADD} {rest}"), 0, "site is unchanged");
    }
}

#[test]
fn the_device_is_named_only_if_there_is_a_choice() {
    with_devices(&[]).expect_no_change(ADD, 78, "systole fence setup hetzner-cloud");
    let place = with_devices(&["cloud", "robot"]);
    place.expect_no_change(ADD, 64, "--hetzner=cloud or --hetzner=robot");
    place.expect_no_change(&format!("{ADD}=shop"), 105, "no fence device 'shop'");
    place.expect(&format!("{ADD}=cloud"), 0, "device = cloud");
}

#[test]
fn what_cannot_work_adds_nothing() {
    let place = with_devices(&["cloud"]);
    place.expect("service add six --hetzner --address 2001:db8:f::1", 0, "");
    for (words, code, says) in [
        (
            "--hetzner --address 2001:db8:f::2",
            108,
            "six-route already routes",
        ),
        ("--hetzner --agent systemd:a", 64, "needs an --address"),
        (
            "--address 203.0.113.7 --agent systemd:a --clone",
            64,
            "unless --hetzner",
        ),
        (
            "--address 203.0.113.7 --unit a --clone",
            64,
            "means nothing",
        ),
        (
            "--hetzner --address 203.0.113.7 --template redis --check 80",
            64,
            "asks the server by itself",
        ),
        (
            "--hetzner --address 203.0.113.7 --unit a --clone --device /dev/a --directory /a",
            64,
            "only one node may mount",
        ),
    ] {
        place.expect_no_change(&format!("service add new {words}"), code, says);
    }
}

/// Writes what the agent of a route would have recorded.
fn leads_to(place: &Place, route: &str, node: &str) {
    let (name, value) = (
        format!("{route}-leads-to"),
        format!("203.0.113.7 node={node}"),
    );
    let answer = place.run("crm_attribute", &["-n", &name, "-v", &value]);
    assert_eq!(answer.code, Some(0), "{answer:?}");
}

/// Lets the cluster act, with a start that fails and bars its node, and then come to rest. Returns what it has done after that failure.
fn after_failed_start(place: &Place, route: &str, node: &str) -> String {
    let fails = format!("crm_simulate -x cib.xml -S -O cib.xml -F {route}_start_0@{node}=1");
    place.run(&fails, &[]);
    let count =
        format!("crm_attribute -N {node} -l reboot -n fail-count-{route}#start_0 -v INFINITY");
    place.expect(&count, 0, "");
    let plan = place.expect("crm_simulate -x cib.xml -R", 0, "");
    place.settle();
    Vec::from_iter(plan.split_whitespace()).join(" ")
}

#[test]
fn a_service_starts_where_its_address_leads_unless_it_is_kept_off_that_node() {
    for rest in ["", "--unit nginx", "--unit nginx --clone"] {
        for (node, other) in [("alpha", "beta"), ("beta", "alpha")] {
            let place = with_devices(&["robot"]);
            place.expect(&format!("{ADD} {rest}"), 0, "");
            leads_to(&place, "site-route", node);
            place.settle();
            place.expect("service list", 0, &format!("runs on {node} at"));
            place.expect(
                &format!("explain site --on {node}"),
                0,
                "its address is routed to",
            );
            place.expect(&format!("crm_resource --ban -r site -N {node}"), 0, "");
            place.settle();
            place.expect("crm_resource --clear -r site", 0, "");
            place.settle();
            place.expect("service list", 0, &format!("runs on {other} at"));
        }
    }
}

#[test]
fn a_failing_route_does_not_move_a_server_away_from_its_traffic() {
    for node in ["alpha", "beta"] {
        let place = with_devices(&["robot"]);
        place.expect(&format!("{ADD} --address 203.0.113.8 --unit nginx"), 0, "");
        leads_to(&place, "site-route", node);
        let plan = after_failed_start(&place, "site-route-2", node);
        assert!(plan.contains("Stop site-route-2"), "{plan}");
        for part in ["site-server", "site-route"] {
            place.expect(
                &format!("crm_resource -W -r {part}"),
                0,
                &format!("running on: {node}"),
            );
        }
    }
}

#[test]
fn a_server_returns_to_its_traffic_if_the_switch_fails() {
    let place = with_devices(&["robot"]);
    place.expect(&format!("{ADD} --unit nginx"), 0, "");
    leads_to(&place, "site-route", "alpha");
    place.expect("crm_standby -N alpha -v on", 0, "");
    after_failed_start(&place, "site-route", "beta");
    place.expect("crm_resource -W -r site-server", 0, "running on: beta");
    place.expect("crm_standby -N alpha -v off", 0, "");
    place.settle();
    place.expect("service list", 0, "runs on alpha at");
}

#[test]
fn the_options_of_a_service_reach_its_route() {
    let place = with_devices(&["robot"]);
    place.expect(&format!("{ADD} --unit nginx"), 0, "");
    place.settle();
    let route = |words| {
        let query = r#"cibadmin -Q --xpath //primitive[@id="site-route"]"#;
        place.expect(query, 0, "").contains(words)
    };
    let set = "service set site --meta maintenance=true --op start.timeout=7min";
    place.expect(set, 0, "");
    assert!(route("maintenance") && route("7min"));
    place.expect("service set site --unset-meta maintenance", 0, "");
    assert!(!route("maintenance"));
    place.expect("service stop site", 0, "site-route");
    assert!(!route("Stopped"));
}

#[test]
fn a_route_is_switched_only_after_the_promotion() {
    for template in ["redis", "postgresql"] {
        let place = with_devices(&["robot"]);
        place.expect(&format!("{ADD} --template {template} --force"), 0, "");
        let orders = place
            .cib()
            .matches(r#"id="site-route-after-promote-site"#)
            .count();
        assert_eq!(orders, 1, "{template}");
    }
}

#[test]
fn no_route_waits_for_another() {
    for rest in ["--unit nginx", "--unit nginx --clone"] {
        let place = with_devices(&["robot"]);
        place.expect(&format!("{ADD} --address 203.0.113.8 {rest}"), 0, "");
        leads_to(&place, "site-route", "alpha");
        let fails = "crm_simulate -x cib.xml -S -F site-route_start_0@alpha=1 -D graph.dot";
        place.run(fails, &[]);
        let graph = place.read("graph.dot");
        let first = r#""site-route_start_0 alpha" -> "site-route-2_start_0 alpha""#;
        assert!(
            graph.contains("site-route-2_start_0 alpha") && !graph.contains(first),
            "{graph}"
        );
    }
}

#[test]
fn the_choice_of_a_primary_comes_before_the_route() {
    for (scores, primary) in [
        ([100, 101], "beta"),
        ([100, 100], "alpha"),
        ([100, 100], "beta"),
    ] {
        let place = with_devices(&["robot"]);
        place.expect(&format!("{ADD} --template redis --force"), 0, "");
        place.settle();
        leads_to(
            &place,
            "site-route",
            if scores[0] == scores[1] {
                primary
            } else {
                "alpha"
            },
        );
        for (node, score) in ["alpha", "beta"].into_iter().zip(scores) {
            place.expect(
                &format!("crm_attribute -N {node} -n master-site-server -v {score}"),
                0,
                "",
            );
        }
        place.settle();
        place.expect(
            "crm_resource -W -r site-route",
            0,
            &format!("running on: {primary}"),
        );
    }
}

#[test]
fn a_server_on_every_node_is_restarted_for_its_check_before_the_route_moves() {
    let place = with_devices(&["robot"]);
    place.expect(&format!("{ADD} --unit nginx --clone"), 0, "");
    leads_to(&place, "site-route", "alpha");
    place.settle();
    place.expect("status", 1, "systole service set site --check");
    let added = place.expect("service set site --check 80", 0, "Start site-check");
    assert!(
        !added.contains("site-server:") && !added.contains("Migrate"),
        "{added}"
    );
    place.settle();
    let fails = "crm_simulate -x cib.xml -S -O cib.xml -i site-check_monitor_2000@alpha=1";
    let first = place.expect(fails, 0, "site-server start on alpha");
    assert!(!first.contains("on beta"), "{first}");
    place.settle();
    // A simulation does not count failures.
    let count = "crm_attribute -N alpha -l reboot -n fail-count-site-check#monitor_2000 -v 2";
    place.expect(count, 0, "");
    place.expect(fails, 0, "site-server stop on alpha");
    place.settle();
    place.expect("crm_resource -W -r site-route", 0, "running on: beta");
}

#[test]
fn any_server_on_every_node_can_have_a_check() {
    let place = with_devices(&["robot"]);
    let add = "service add all --agent systemd:a --clone --check 80";
    place.expect(add, 0, "container = all-a");
    place.expect_no_change(add, 0, "all is unchanged");
    place.expect("service set all --no-check", 0, "");
    assert!(!place.cib().contains("all-check"));
}

/// The route's stop would have to wait for a monitor that waits for Hetzner's API.
#[test]
fn a_server_is_restarted_in_place_without_its_route() {
    for rest in ["--unit nginx", "--unit nginx --clone"] {
        let place = with_devices(&["robot"]);
        place.expect(&format!("{ADD} {rest}"), 0, "");
        leads_to(&place, "site-route", "alpha");
        place.settle();
        let crash = "crm_simulate -x cib.xml -S -i site-server_monitor_10000@alpha=7";
        let run = place.expect(crash, 0, "site-server start on alpha");
        let run = Vec::from_iter(run.split_whitespace()).join(" ");
        assert!(!run.contains("site-route stop"), "{run}");
    }
}
