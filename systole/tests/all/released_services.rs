//! Repeats the requests of `systole service add` on what each release has made of them. `tests/services` has those services.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::{place::Place, services::with_agents};
use std::{collections::BTreeSet, fs, path::Path};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/services");
const RELEASES: &str = include_str!("../../../crmd/releases/list");
const REQUESTS: &str = include_str!("../services/requests.txt");
const CLUSTER: &str = include_str!("../services/cluster.xml");

/// Each request that a release could carry out, with the resources and constraints that it has added.
fn services_of(release: &str) -> Vec<(String, String)> {
    let file = Path::new(FOLDER).join(format!("releases/{release}.txt"));
    let text = fs::read_to_string(file)
        .unwrap_or_else(|error| panic!("{release}: {error}: see {FOLDER}/README.md"));
    let entries = text
        .split("$ ")
        .skip(1)
        .map(|it| it.split_once('\n').unwrap());
    entries
        .map(|(request, xml)| (request.to_owned(), xml.to_owned()))
        .collect()
}

fn cluster() -> Place {
    let place = with_agents();
    place.write("cib.xml", CLUSTER);
    place
}

fn cluster_with(service: &str) -> Place {
    let place = cluster();
    let mut document = cib::Element::parse(CLUSTER).unwrap();
    let configuration = document.child_or_insert("configuration");
    for section in cib::Element::parse(service).unwrap().children() {
        let into = configuration.child_or_insert(section.name());
        section.children().for_each(|it| into.push(it.clone()));
    }
    place.write("cib.xml", &document.to_xml());
    place
}

/// The service that a release has made for the first request that has these words, and that request.
fn released(release: &str, words: &str) -> (Place, String) {
    let mut all = services_of(release).into_iter();
    let (request, xml) = all.find(|it| it.0.contains(words)).unwrap();
    (cluster_with(&xml), request)
}

#[test]
fn what_any_release_has_added_is_unchanged() {
    let files = fs::read_dir(Path::new(FOLDER).join("releases")).unwrap();
    let stored = files.map(|it| {
        it.unwrap()
            .path()
            .file_stem()
            .unwrap()
            .display()
            .to_string()
    });
    // The first release had no services.
    let listed = RELEASES.lines().skip(1).map(str::to_owned);
    let mut refused = Vec::new();
    for release in BTreeSet::from_iter(listed.chain(stored)) {
        let services = services_of(&release);
        assert!(!services.is_empty(), "{release}");
        for (request, xml) in services {
            let place = cluster_with(&xml);
            let (before, answer) = (place.cib(), place.run(&request, &[]));
            let is_unchanged = answer.out.contains("new is unchanged") && place.cib() == before;
            if answer.code != Some(0) || !is_unchanged {
                refused.push(format!("{release}: {request}: {}", answer.err));
            }
        }
    }
    assert!(refused.is_empty(), "{}", refused.join("\n"));
}

#[test]
fn the_requests_cover_every_template() {
    let said = cluster().run("service add new --template none", &[]).err;
    let (_, templates) = said.split_once("possible values: ").unwrap();
    for template in templates.split_once(']').unwrap().0.split(", ") {
        assert!(
            REQUESTS.contains(&format!("--template {template} ")),
            "{template}"
        );
    }
}

#[test]
fn another_request_for_a_released_service_is_refused() {
    for (release, words, other) in [
        ("60233f9a", "--check 80", "--check 81"),
        ("60233f9a", "--check 80", "--check 80 --check-interval 5s"),
        ("60233f9a", "--check 80", ""),
        ("60233f9a", "--check-interval 5s", ""),
        (
            "60233f9a",
            "--op stop.timeout=5min",
            "--op stop.timeout=6min",
        ),
        ("60233f9a", "--meta migration-threshold=3", ""),
        ("4e8fc1dc", "--op stop.timeout=5min", ""),
        ("4e8fc1dc", "--op monitor.interval=5s", ""),
        ("60233f9a", "--with base", "--apart-from base"),
        ("60233f9a", "-p force_stop=true", ""),
        (
            "60233f9a",
            "systemd:a --agent systemd:b",
            "systemd:b --agent systemd:a",
        ),
        ("60233f9a", "redis", "redis --op monitor.interval=2s"),
        ("60233f9a", "redis", "redis --meta failure-timeout=1h"),
        ("dac8b092", "postgresql", "postgresql -p hang_timeout=6s"),
        ("dac8b092", "--unit nginx", "--unit nginx --check 80"),
        ("adaabdcb", "redis", "redis --meta migration-threshold=1"),
        (
            "adaabdcb",
            "postgresql",
            "postgresql --without-standby wait",
        ),
    ] {
        let (place, request) = released(release, words);
        place.expect_no_change(&request.replacen(words, other, 1), 108, "already has");
    }
}

#[test]
fn a_request_can_be_repeated_after_the_steps_that_follow_an_upgrade() {
    for (release, words, step) in [
        ("60233f9a", "--check 80", "new-check retry_after=30s"),
        ("dac8b092", "postgresql", "new hang_timeout=6s"),
    ] {
        let (place, request) = released(release, words);
        place.expect(&format!("service set {step} --force"), 0, "");
        place.expect_no_change(&request, 0, "new is unchanged");
    }
}

#[test]
fn a_request_can_be_repeated_in_a_cluster_with_more_nodes_and_new_defaults() {
    let (place, request) = released("4e8fc1dc", "--check 80");
    let node = r#"<node id="4" uname="delta"/></nodes>"#;
    let default = r#"<rsc_defaults><meta_attributes id="all"><nvpair id="all-stay" name="resource-stickiness" value="5"/></meta_attributes></rsc_defaults></configuration>"#;
    let grown = place.cib().replace("</nodes>", node);
    place.write("cib.xml", &grown.replace("</configuration>", default));
    place.expect_no_change(&request, 0, "new is unchanged");
}

#[test]
fn a_request_without_an_earlier_option_is_another_request() {
    let add = "service add new --template redis --address 192.0.2.100 --force";
    for option in [
        "--op monitor.interval=4s",
        "--op stop.timeout=300s",
        "--meta failure-timeout=1h",
    ] {
        let place = cluster();
        place.expect(&format!("{add} {option}"), 0, "");
        place.expect_no_change(&format!("{add} {option}"), 0, "new is unchanged");
        place.expect_no_change(add, 108, "already has");
    }
}

/// What the addresses of a service do for their clients: a word for each parameter and for the order after a promotion.
fn for_clients(place: &Place) -> Vec<&'static str> {
    let words = [
        ("resets", r#"name="reset_connections" value="true""#),
        ("refuses", r#"name="refuse_during_move" value="true""#),
        ("order", r#"id="new-address-after-promote-new""#),
    ];
    let cib = place.cib();
    Vec::from_iter(words.iter().filter(|it| cib.contains(it.1)).map(|it| it.0))
}

#[test]
fn one_command_gives_a_released_service_what_a_new_one_has_for_its_clients() {
    let command = "service set new --reset-connections";
    for (words, expected) in [
        ("address --address 192.0.2.100 --address", &["resets"][..]),
        ("--unit nginx --check 80", &["resets"]),
        ("--read-address", &["resets", "refuses", "order"]),
        ("redis", &["resets", "refuses", "order"]),
        ("--promotable", &["resets", "refuses", "order"]),
        ("nfs", &[]),
        ("--hetzner --check", &["resets"]),
        ("--hetzner --clone", &[]),
    ] {
        let ((old, request), new) = (released("4e8fc1dc", words), cluster());
        let code = old.run(&format!("{command} --force"), &[]).code;
        assert_eq!(code, Some(if expected.is_empty() { 64 } else { 0 }));
        old.expect_no_change(&request, 0, "new is unchanged");
        new.expect(&request, 0, "");
        assert_eq!([for_clients(&old), for_clients(&new)], [expected; 2]);
    }
}

#[test]
fn a_new_address_answers_udp_clients_and_is_not_the_source_of_the_nodes_own_connections() {
    for (address, is_deprecated) in [("192.0.2.100", false), ("2001:db8::100", true)] {
        let place = cluster();
        place.expect(
            &format!("service add new --template address --address {address} --force"),
            0,
            "",
        );
        let has = |pair| place.cib().contains(pair);
        assert!(has(r#"name="correct_udp_source" value="true""#));
        assert_eq!(has(r#"name="preferred_lft" value="0""#), is_deprecated);
    }
}

#[test]
fn the_status_says_what_a_kernel_lacks_for_the_clients() {
    let place = cluster();
    let mut document = cib::Element::parse(CLUSTER).unwrap();
    let state = r#"<node_state id="1" uname="alpha" in_ccm="true" crmd="online" join="member" expected="member">
        <transient_attributes id="1"><instance_attributes id="t">
        <nvpair id="l" name="systole-connections-lack" value="cannot end connections"/>
        </instance_attributes></transient_attributes></node_state>"#;
    let status = document.child_or_insert("status");
    status.retain_children(|it| it.id() != Some("1"));
    status.push(cib::Element::parse(state).unwrap());
    place.write("cib.xml", &document.to_xml());
    let said = place.run("status", &[]).out;
    assert!(
        said.contains("has left alpha, which cannot end connections"),
        "{said}"
    );
}

#[test]
fn the_command_that_status_names_has_a_released_service_follow_its_route_without_a_restart() {
    let command = "service set new --follow-route";
    for words in ["--hetzner --check", "--hetzner --clone"] {
        let ((old, request), new) = (released("4e8fc1dc", words), cluster());
        old.expect(
            "crm_simulate -x cib.xml -S -O cib.xml -u alpha -u beta -u gamma",
            0,
            "",
        );
        assert!(old.run("status", &[]).out.contains(command), "{words}");
        old.expect(command, 0, "Nothing starts, stops or moves");
        assert!(old.cib().contains("192.0.2.100 node="), "{words}");
        assert!(!old.run("status", &[]).out.contains(command), "{words}");
        old.expect_no_change(command, 0, "new is unchanged");
        old.expect_no_change(&request, 0, "new is unchanged");
        new.expect(&request, 0, "");
        assert!(!new.run("status", &[]).out.contains(command), "{words}");
    }
    released("4e8fc1dc", "nfs")
        .0
        .expect_no_change(command, 64, "no address that Hetzner routes");
}

#[test]
fn the_status_says_which_node_is_short_of_orders() {
    let (place, _) = released("4e8fc1dc", "--hetzner --clone");
    place.expect("crm_simulate -x cib.xml -S -O cib.xml -u alpha", 0, "");
    for (until_s, is_told) in [("99999999999", true), ("5", false)] {
        let value = format!("orders until {until_s}");
        place.run(
            "crm_attribute -N alpha -l reboot -n new-route-short-of -v",
            &[&value],
        );
        let said = place.run("status", &[]).out;
        assert_eq!(said.contains("alpha is short of orders"), is_told, "{said}");
    }
}
