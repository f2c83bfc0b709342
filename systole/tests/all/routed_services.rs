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
            "site-a: systemd:a, checked every 10s site-route:",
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
            "--hetzner --address 203.0.113.7 --check 80",
            64,
            "several nodes",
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
