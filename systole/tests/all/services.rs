//! Tests `systole service add --agent`, `set` and `list` on a file.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::place::{Answer, Place};

#[test]
fn services_are_put_after_with_and_apart_from_each_other() {
    let place = Place::new();
    place.expect("service add mail --agent systemd:postfix --agent systemd:dovecot.service as imap --apart-from db", 0, "Start mail-imap ( beta )");
    place.settle();
    place.expect(
        "service set mail --with shop --unset-meta resource-stickiness",
        0,
        "Move mail-postfix ( beta -> alpha )",
    );
    place.settle();
    place.expect_no_change(
        "service set mail --with shop --after shop",
        0,
        "mail is unchanged",
    );
    place.expect_no_change("service set shop --after mail", 78, "forms a loop");
    place.expect_no_change(
        "service set backup --apart-from shop --with web",
        64,
        "both with",
    );
    place.expect_no_change("service set web --after db", 64, "name another service");
    place.expect_no_change("service remove shop", 105, "has not made that resource");
    place.expect(
        "service set mail --independent-of shop --apart-from backup",
        0,
        "alpha -> beta",
    );
    place.settle();
    place.expect("service stop backup", 0, "");
    place.settle();
    place.expect_no_change("service set shop --after backup", 78, "would stop");
    place.expect("service set backup --apart-from mail", 0, "");
    place.expect("service remove mail", 0, "");
    assert!(
        !place
            .expect("cibadmin -Q -o constraints", 0, "")
            .contains("mail")
    );
}

#[test]
fn a_wrong_description_adds_nothing() {
    let place = Place::new();
    for (words, code, says) in [
        ("port=1", 64, "is not an agent"),
        ("ocf:Dummy", 64, "is not an agent"),
        ("Nowhere", 105, "no agent 'Nowhere'"),
        ("stonith:ipmi", 64, "systole fence setup"),
        ("systemd:a as", 64, "cannot be a name"),
        (
            "systemd:a as x --agent systemd:b as x",
            64,
            "two parts are called 'x'",
        ),
        ("systemd:a port=1", 78, "takes no parameters"),
        (
            "systemd:a --agent systemd:b -p port=1",
            64,
            "behind its agent",
        ),
        ("systemd:a --promotable", 64, "'promote'"),
        ("systemd:a --after shoop", 105, "did you mean 'shop'"),
        ("systemd:a --op stop.timout=1", 64, "did you mean 'timeout'"),
        ("systemd:a --op stop.timeout=1x", 78, "not a valid time"),
        ("systemd:a --meta migration-treshold=1", 78, "did you mean"),
    ] {
        place.expect_no_change(&format!("service add new --agent {words}"), code, says);
    }
}

#[test]
fn a_check_is_added_changed_and_removed() {
    let place = Place::new();
    let add = "service add site --address 192.0.2.100 --unit haproxy";
    let resources = |words| place.expect("cibadmin -Q -o resources", 0, words);
    place.expect(add, 0, "");
    place.settle();
    assert!(place.run("status", &[]).out.contains("site has no check"));
    place.expect("service set site --check 80", 0, "Start site-check");
    place.settle();
    assert!(!place.run("status", &[]).out.contains("no check"));
    place.expect_no_change(&format!("{add} --check 80"), 0, "site is unchanged");
    resources(r#"name="container" value="site-server""#);

    let slow = "--check https://shop.example/ --check-interval 1min --check-failures 5";
    place.expect(
        &format!("service set site {slow} --op monitor.timeout=7s"),
        0,
        "",
    );
    assert!(!resources(r#"timeout="320s""#).contains(r#"name="port""#));
    place.expect("service set site ip=192.0.2.101", 0, "");
    assert_eq!(resources("").matches("192.0.2.101").count(), 2);
    place.settle();
    place.expect("service set site --no-check", 0, "Stop site-check");
    assert!(!resources("").contains("site-check"));
}

#[test]
fn a_lone_resource_moves_with_its_check() {
    let place = Place::new();
    place.expect("service add front --address 192.0.2.100 --check 53", 0, "");
    place.settle();
    place.expect("service move front", 0, "Move front-check");
    place.expect("service remove front", 0, "");
    assert!(
        !place
            .expect("cibadmin -Q -o resources", 0, "")
            .contains("front")
    );
}

#[test]
fn a_service_has_several_addresses() {
    let two = "--address 192.0.2.100 --address 2001:db8::100/64";
    for (rest, says) in [
        ("", "new: these run on one node"),
        (
            "--unit nginx --check http://[2001:db8::100]/",
            "new-address-2: ocf:systole:vip",
        ),
        (
            "--template redis --force",
            "new-address-2 runs with the primary of new",
        ),
    ] {
        let place = Place::new();
        let add = format!("service add new {two} {rest}");
        place.expect(&add, 0, says);
        place.expect_no_change(&add, 0, "new is unchanged");
        place.expect_no_change("service set new ip=192.0.2.7", 109, "new-address-2");
        place.expect("service set new-address-2 ip=2001:db8::7 --force", 0, "");
        assert!(!place.cib().contains(r#"value="2001:db8::100""#));
        place.expect("service remove new", 0, "");
        assert!(
            !place
                .expect("cibadmin -Q -o configuration", 0, "")
                .contains("new-address")
        );
    }
    let twice = "service add new --address 192.0.2.100 --address 192.0.2.100";
    Place::new().expect_no_change(twice, 78, "already brings up the address");
}

#[test]
fn a_wrong_check_adds_nothing() {
    let place = Place::new();
    let web = "--address 192.0.2.100 --unit nginx";
    for (service, check, says) in [
        (web, "--check localhost:80", "without a host"),
        (web, "--check ftp://localhost/", "expected a URL"),
        (web, "--check 70000", "1 to 65535"),
        (web, "--check http://192.0.2.7/", "asks its own node"),
        (web, "--check 80 --check-failures 0", "1 to 100"),
        (web, "--check 80 --check-interval 0", "--check-interval"),
        (web, "--check-failures 2", "say what to ask"),
        (
            "--agent systemd:a --clone --meta globally-unique=true",
            "--check 80",
            "several nodes",
        ),
        (
            "--template redis --address 192.0.2.100",
            "--check 80",
            "by itself",
        ),
    ] {
        place.expect_no_change(&format!("service add new {service} {check}"), 64, says);
    }
}

#[test]
fn a_new_database_keeps_off_remote_nodes_and_an_existing_one_is_unchanged() {
    let place = Place::new();
    let add = "service add cache --template redis --address 192.0.2.100 --force";
    place.expect(add, 0, "cache does not run on remote nodes");
    let constraint = "//rsc_location[@id='cache-only-on-members']";
    place.expect(&format!("cibadmin --delete --xpath {constraint}"), 0, "");
    assert!(!place.cib().contains("#kind"));
    place.expect_no_change(add, 0, "cache is unchanged");
}

#[test]
fn only_redis_can_be_declared_a_cache() {
    let place = Place::new();
    let add = "service add sessions --cache --address 192.0.2.100 --force";
    let misplaced = format!("{add} --template address");
    place.expect_no_change(&misplaced, 64, "--cache means nothing");
    place.expect(add, 0, "cache = true");
    place.expect_no_change(add, 0, "sessions is unchanged");
}

#[test]
fn a_second_redis_gets_its_own_socket_and_the_first_is_unchanged() {
    let place = Place::new();
    let first = "service add cache --template redis --address 192.0.2.100 --force";
    let second = "service add queue --template redis --address 192.0.2.101 --config /q --force";
    assert!(!place.expect(first, 0, "").contains("rundir"));
    place.expect(second, 0, "rundir = /run/redis-queue");
    for add in [first, second] {
        place.expect_no_change(add, 0, "is unchanged");
    }
}

#[test]
fn what_was_made_in_xml_is_listed_and_changed() {
    let place = Place::new();
    place.expect(
        "service list",
        0,
        "shop - runs on alpha backup - runs on alpha",
    );
    let set = "service set db state=/run/new --meta priority=5 --op stop.timeout=1.5min";
    place.expect_no_change(&format!("{set} -n"), 0, "state /run/new (was /run/db)");
    place.expect(set, 0, "Restart web");
    place.expect("cibadmin -Q -o resources", 0, r#"timeout="90000ms""#);
    place.expect_no_change(&format!("{set} --json"), 0, r#""changed": false"#);
    place.expect("service set web state=/run/web", 0, "");
    place.expect_no_change("service set shop state=/x", 109, "name db or web");
    place.expect_no_change("service set shop staet=/x", 78, "did you mean 'state'");
    place.expect(
        "service set db --unset state --unset-meta priority",
        0,
        "state deleted",
    );
    assert!(!place.read("cib.xml").contains("priority"));
    place.expect("service stop backup", 0, "");
    place.settle();
    place.expect("service list --json", 0, r#""services": []"#);
}

#[test]
fn secrets_and_rules_are_not_overwritten() {
    let place = Place::new();
    place.expect(
        &format!("crm_resource -r web -p passwd -v lrm://{}", "0".repeat(32)),
        0,
        "",
    );
    place.expect_no_change(
        "service set web passwd=plain",
        107,
        "cibsecret set web passwd",
    );
    let ruled = r#"<rule id="r" score="1"><expression id="e" attribute="site" operation="defined"/></rule><nvpair id="db-state""#;
    place.write(
        "cib.xml",
        &place
            .read("cib.xml")
            .replace(r#"<nvpair id="db-state""#, ruled),
    );
    place.expect_no_change("service set db state=/x", 109, "depends on a rule");
}

/// A cluster in a file, on a node that has our agents.
pub(crate) fn with_agents() -> Place {
    let place = Place::new();
    let node = format!(
        "[cluster]\nname = 'shop'\nid = '3f6c1d0a8b7e4c52'\n[node]\nname = 'alpha'\nraft_id = 1\naddresses = ['192.0.2.1']\n\
         [paths]\nrun_dir = '{}/run'\nagents_dirs = ['{}/../agents/ocf']\n",
        place.dir().display(),
        env!("CARGO_MANIFEST_DIR"),
    );
    place.write("systole.toml", &node);
    place
}

const ADD_STORE: &str = "service add store --promotable --agent ocf:systole:Stateful";

#[test]
fn a_promotable_service_of_any_agent_is_not_retried() {
    let place = with_agents();
    place.expect(ADD_STORE, 0, "");
    assert!(!place.cib().contains("failure-timeout"));

    let place = with_agents();
    let default = r#"<rsc_defaults><meta_attributes id="all"><nvpair id="all-timeout" name="failure-timeout" value="1min"/></meta_attributes></rsc_defaults></configuration>"#;
    place.write("cib.xml", &place.cib().replace("</configuration>", default));
    place.expect(ADD_STORE, 0, "");
    let timeout = place.expect("crm_resource -r store --meta -g failure-timeout", 0, "");
    assert_eq!(timeout.trim(), "0");
}

#[test]
fn a_retried_promotable_service_is_warned_of_and_can_be_added_again() {
    let place = with_agents();
    let as_before = format!("{ADD_STORE} --meta failure-timeout=30s");
    place.expect(&as_before, 0, "failure-timeout of store is ignored");
    place.expect_no_change(ADD_STORE, 0, "store is unchanged");
    place.expect_no_change(&as_before, 0, "store is unchanged");

    let remedy = "service set store --meta failure-timeout=0";
    let warns = |line| Answer::of(&mut place.command(line)).out.contains(remedy);
    let tools = ["status", "crm_verify -x cib.xml"];
    assert_eq!(tools.map(warns), [true; 2]);
    place.expect(remedy, 0, "");
    assert_eq!(tools.map(warns), [false; 2]);
    place.expect_no_change(ADD_STORE, 0, "store is unchanged");
    place.expect_no_change(&as_before, 108, "already has");
}

#[test]
fn an_application_has_several_units_and_the_address_of_its_database() {
    let place = Place::new();
    place.expect(
        "service add cache --template redis --address 192.0.2.100",
        0,
        "",
    );
    let add = "service add site --unit php-fpm --unit nginx --address 192.0.2.100";
    place.expect(add, 0, "site shares the address 192.0.2.100 with cache");
    place.expect_no_change(add, 0, "site is unchanged");
    let all = place.read("cib.xml");
    let at = |text: &str| {
        all.find(text)
            .unwrap_or_else(|| panic!("no {text} in {all}"))
    };
    assert!(at(r#"type="php-fpm""#) < at(r#"type="nginx""#));
    at(r#"rsc="site" with-rsc="cache-address" score="INFINITY""#);
    at(r#"first="cache-address" first-action="start" then="site""#);
    assert_eq!(all.matches("192.0.2.100").count(), 1);
    place.expect_no_change("service remove cache", 107, "site depends on it");
}

#[test]
fn a_mirror_is_mounted_with_sync_unless_its_server_flushes() {
    let place = Place::new();
    let add = "service add mail --drbd r0 --device /dev/drbd0 --directory /srv --unit dovecot --address 192.0.2.100";
    place.expect_no_change(&format!("{add} --dry-run"), 0, "options = sync");
    place.expect_no_change(&format!("{add} --flushes --dry-run"), 0, "options = async");
}

#[test]
fn a_job_has_either_an_interval_or_a_calendar() {
    let place = Place::new();
    let add = "service add bills --command true";
    place.expect_no_change(&format!("{add} --at 02:61"), 64, "a time such as 02:30");
    place.expect_no_change(
        &format!("{add} --at 02:30 --every 1h"),
        64,
        "cannot be used with",
    );
    place.expect(&format!("{add} --at 02:30"), 0, "at = 02:30");
}
