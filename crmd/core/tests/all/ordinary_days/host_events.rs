//! What the host reports between two monitors: a unit that has ended, a removed address, and a link that has lost or regained its
//! carrier. And what the start of an address is told about duplicates.

use super::stage::{Stage, change, device, options, prefers};
use crmd_core::{host::HostEvent, journal::JournalRecord};
use protocol::fencing::Grade;

const MONITOR: &str = r#"<operations><op id="m" name="monitor" interval="1h"/></operations>"#;
const UNIT: &str = r#"class="systemd" type="haproxy""#;
const VIP: &str = r#"class="ocf" provider="systole" type="vip""#;

/// r, with this agent and a monitor that is not due for an hour, runs on a node of three.
fn serving(home: &str, agent: &str) -> Stage {
    serving_as(
        home,
        &format!(r#"<primitive id="r" {agent}>{MONITOR}</primitive>"#),
    )
}

fn serving_as(home: &str, resource: &str) -> Stage {
    let mut stage = Stage::serving();
    stage.lacks_carriers(&[]);
    for request in [options(), device()] {
        stage.ask(request);
    }
    stage.ask(change("create", "resources", resource));
    stage.ask(prefers(home));
    stage.pass(20_000);
    stage.ran.clear();
    stage
}

/// The operations that this node has run on r.
fn ran(stage: &Stage) -> String {
    let own = stage.ran.iter().filter(|(resource, _)| resource == "r");
    Vec::from_iter(own.map(|(_, operation)| &**operation)).join(" ")
}

fn has_failures(stage: &Stage) -> bool {
    let document = stage.node.document().to_xml_compact();
    document.contains("fail-count-r") || document.contains("r_last_failure")
}

fn crash(stage: &mut Stage) {
    stage.crashed.insert("r");
    let resource = "r".to_owned();
    stage.notice(HostEvent::UnitEnded { resource });
}

/// The address cannot be used on this node any more, or can again.
fn set_carrier(stage: &mut Stage, interface: &str, has_carrier: bool) {
    for broken in [&mut stage.crashed, &mut stage.failing] {
        broken.clear();
        broken.extend((!has_carrier).then_some("r"));
    }
    stage.lacks_carriers(&Vec::from_iter((!has_carrier).then_some(interface)));
}

#[test]
fn a_unit_that_ends_is_recovered_at_once_but_not_faster_than_systemd_allows() {
    let mut stage = serving("a", UNIT);
    for _ in 0..3 {
        crash(&mut stage);
        assert_eq!(ran(&stage), "monitor stop start monitor");
        stage.ran.clear();
        stage.pass(1_000);
    }
    crash(&mut stage);
    stage.pass(6_900);
    assert_eq!(ran(&stage), "");
    stage.pass(200);
    assert_eq!(ran(&stage), "monitor stop start monitor");
}

#[test]
fn a_lost_carrier_moves_the_address_and_its_return_lifts_the_bar() {
    let mut stage = serving("a", VIP);
    set_carrier(&mut stage, "eth1", false);
    stage.pass(1_000);
    assert_eq!(ran(&stage), "monitor stop start stop");
    assert!(has_failures(&stage));
    stage.ran.clear();
    set_carrier(&mut stage, "eth1", true);
    stage.pass(1_000);
    assert!(!has_failures(&stage));
    assert_eq!(ran(&stage), "start monitor", "it prefers this node");
}

#[test]
fn a_failure_with_another_cause_outlasts_the_return_of_a_carrier() {
    let mut stage = serving("a", VIP);
    stage.failing.insert("r");
    crash(&mut stage);
    stage.pass(1_000);
    stage.lacks_carriers(&["eth1"]);
    stage.pass(1_000);
    stage.lacks_carriers(&[]);
    stage.pass(10_000);
    assert!(has_failures(&stage));
}

/// Removes r's address, and returns what this node then runs.
fn after_removal(prepare: impl FnOnce(&mut Stage)) -> String {
    let ip = r#"<instance_attributes id="own"><nvpair id="ip" name="ip" value="192.0.2.100"/></instance_attributes>"#;
    let resource = format!(r#"<primitive id="r" {VIP}>{ip}{MONITOR}</primitive>"#);
    let mut stage = serving_as("a", &resource);
    prepare(&mut stage);
    stage.ran.clear();
    stage.crashed.insert("r");
    for address in ["192.0.2.7", "192.0.2.100"] {
        assert_eq!(ran(&stage), "", "another address concerns nobody");
        let removed = [address.parse().unwrap()].into();
        stage.notice(HostEvent::AddressesRemoved(removed));
    }
    let is_back = if stage.crashed.is_empty() {
        "back"
    } else {
        "gone"
    };
    format!("{}: {is_back}", ran(&stage))
}

#[test]
fn a_removed_address_is_put_back_by_its_monitor() {
    assert_eq!(after_removal(|_| {}), "monitor: back");
}

#[test]
fn an_unmanaged_address_is_not_put_back() {
    let unmanaged = r#"<primitive id="r"><meta_attributes id="u"><nvpair id="v" name="is-managed" value="false"/></meta_attributes></primitive>"#;
    for wait_ms in [0, 10_000] {
        let seen = after_removal(|stage| {
            stage.ask(change("modify", "resources", unmanaged));
            stage.pass(wait_ms);
        });
        assert_eq!(seen, "monitor: gone", "after {wait_ms} ms");
    }
}

#[test]
fn an_address_is_not_put_back_without_a_lease() {
    let freeze = r#"<cluster_property_set id="f"><nvpair id="g" name="no-quorum-policy" value="freeze"/></cluster_property_set>"#;
    let seen = after_removal(|stage| {
        stage.ask(change("create", "crm_config", freeze));
        stage.pass(10_000);
        stage.heard.clear();
        stage.pass(10_000);
    });
    assert_eq!(seen, "monitor: gone");
}

/// The other nodes say that they have lost a carrier too.
fn lose_switch(stage: &mut Stage) {
    set_carrier(stage, "eth1", false);
    stage.pass(100);
    for node in ["b", "c"] {
        let status = stage.statuses.entry(node.to_owned()).or_default();
        let name = "private:systole-lost-carrier".to_owned();
        status.attributes.insert(name, "true".to_owned());
        status.stamp.sequence += 1;
        stage.publish(node);
    }
}

#[test]
fn a_switch_that_is_back_within_the_failure_timeout_stops_nothing() {
    let mut stage = serving("a", VIP);
    lose_switch(&mut stage);
    // The regular monitor happens to run meanwhile.
    crash(&mut stage);
    stage.pass(1_000);
    set_carrier(&mut stage, "eth1", true);
    stage.pass(10_000);
    assert!(ran(&stage).starts_with("monitor monitor"));
    assert!(!ran(&stage).contains("stop") && !has_failures(&stage));

    lose_switch(&mut stage);
    stage.pass(2_000);
    assert!(ran(&stage).contains("stop"), "a longer loss is a failure");
}

/// The hints that this node's starts have got.
fn hints(stage: &mut Stage) -> Vec<String> {
    let starts = stage.journal.drain(..).filter_map(|record| match record {
        JournalRecord::Began { action, .. } => Some(action),
        _ => None,
    });
    let starts = starts.filter(|action| action.operation == "start" && action.kind == "vip");
    let hints = starts.map(|action| {
        let hint = |name: &str| action.parameters.get(&format!("CRM_meta_{name}")).cloned();
        let is_free = hint("address_is_free").map(|_| "free".to_owned());
        is_free.or(hint("next_addresses")).unwrap_or_default()
    });
    hints.collect()
}

#[test]
fn an_address_is_not_probed_after_a_stop_or_a_fencing_that_is_certain() {
    for (grade, hint) in [(Grade::VerifiedOff, "free"), (Grade::Human, "")] {
        let mut stage = serving_as("b", &format!(r#"<primitive id="r" {VIP}/>"#));
        let ban = r#"<rsc_location id="not-c" rsc="r" node="c" score="-INFINITY"/>"#;
        stage.ask(change("create", "constraints", ban));
        stage.journal.clear();
        stage.fences_with = Some(grade);
        stage.heard.remove("b");
        stage.pass(5_000);
        assert_eq!(hints(&mut stage), [hint], "{grade:?}");
    }
    let mut stage = serving_as("b", &format!(r#"<primitive id="r" {VIP}/>"#));
    stage.journal.clear();
    stage.ask(change(
        "modify",
        "constraints",
        r#"<rsc_location id="l" node="a"/>"#,
    ));
    assert_eq!(hints(&mut stage), ["free"]);
}

#[test]
fn the_stop_after_a_failed_start_frees_no_address() {
    let mut stage = Stage::serving();
    stage.failing.insert("r");
    let retries = r#"<cluster_property_set id="f"><nvpair id="g" name="start-failure-is-fatal" value="false"/></cluster_property_set>"#;
    let twice = r#"<meta_attributes id="t"><nvpair id="u" name="migration-threshold" value="2"/></meta_attributes>"#;
    for request in [options(), change("create", "crm_config", retries)] {
        stage.ask(request);
    }
    let device = r#"<primitive id="z" class="stonith" type="lab"/>"#;
    let both =
        format!(r#"<resources><primitive id="r" {VIP}>{twice}</primitive>{device}</resources>"#);
    stage.ask(change("create", "resources", &both));
    stage.pass(2_000);
    assert_eq!(hints(&mut stage), ["", ""]);
}

#[test]
fn the_first_address_of_a_group_is_told_of_the_others() {
    let address = |number: u8, more: &str| {
        format!(
            r#"<primitive id="r{number}" {VIP}><instance_attributes id="p{number}"><nvpair id="ip{number}" name="ip" value="192.0.2.10{number}"/>{more}</instance_attributes></primitive>"#
        )
    };
    let nic = r#"<nvpair id="nic" name="nic" value="eth1"/>"#;
    let members = [address(1, ""), address(2, nic), address(3, "")].concat();
    let mut stage = Stage::serving();
    let group = format!(r#"<group id="r">{members}</group>"#);
    // Nothing starts before there is a fence device.
    for request in [
        options(),
        change("create", "resources", &group),
        prefers("a"),
        device(),
    ] {
        stage.ask(request);
    }
    stage.pass(2_000);
    assert_eq!(
        hints(&mut stage),
        ["192.0.2.102%eth1 192.0.2.103", "192.0.2.103", ""]
    );
}
