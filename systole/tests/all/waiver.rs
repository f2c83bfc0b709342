//! Tests `systole fence waive` on a file, and what the other commands make of the declaration.

use crate::place::Place;

const PAIR: &str = r#"<cib validate-with="pacemaker-3.10" admin_epoch="0" epoch="7" num_updates="0" have-quorum="1" dc-uuid="1">
<configuration>
  <crm_config><cluster_property_set id="cib-bootstrap-options">
    <nvpair id="fencing" name="fencing-enabled" value="false"/><nvpair id="quorum" name="no-quorum-policy" value="ignore"/>
  </cluster_property_set></crm_config>
  <nodes><node id="1" uname="alpha"/><node id="2" uname="beta"/></nodes>
  <resources/><constraints/>
</configuration>
<status/>
</cib>"#;

const DISABLED: &str = "Fencing is disabled: nothing proves";
const ON_PURPOSE: &str = "Fencing none, on purpose";

/// A pair without fencing that runs a proxy behind an address.
fn pair() -> Place {
    let place = Place::with(PAIR);
    let join = "crm_simulate -x cib.xml -u alpha -u beta -S -O cib.xml";
    place.expect(join, 0, "");
    add(&place, "web --address 192.0.2.100 --unit haproxy", "");
    place
}

fn add(place: &Place, words: &str, says: &str) -> String {
    let out = place.expect(&format!("service add {words} --force"), 0, says);
    place.settle();
    out
}

#[test]
fn a_waiver_changes_no_option_and_can_be_taken_back() {
    let place = pair();
    let options = || place.expect("cibadmin -Q -o crm_config", 0, "");
    let before = options();
    place.expect("status", 1, DISABLED);
    place.expect("fence waive", 0, "every service can run twice");
    let status = place.expect("status", 0, ON_PURPOSE);
    assert!(!status.contains("fenced"), "{status}");
    place.expect("status --json", 0, r#""waived": true"#);
    let advice = place.expect("crm_verify -V -x cib.xml", 0, "");
    assert!(!advice.contains("fencing"), "{advice}");
    place.expect_no_change("fence waive --json", 0, r#""changed": false"#);
    let added = add(
        &place,
        "second --template address --address 192.0.2.101",
        "",
    );
    assert!(!added.contains("fencing"), "{added}");
    place.expect("status", 0, ON_PURPOSE);
    place.expect("fence waive --undo", 0, "taken back");
    assert_eq!(options(), before);
    place.expect("status", 1, DISABLED);
    place.expect_no_change("fence waive --undo", 0, "has not been waived");
}

#[test]
fn a_service_with_data_ends_the_waiver_and_prevents_a_new_one() {
    let place = pair();
    place.expect("fence waive", 0, "");
    let announced = "service add db --agent systemd:mariadb --dry-run --force";
    place.expect_no_change(announced, 0, "needs no fencing lapses");
    let disk = r#"<primitive id="disk" class="ocf" provider="heartbeat" type="Filesystem"/>"#;
    let created = place.run("cibadmin", &["-C", "-o", "resources", "-X", disk]);
    assert_eq!(created.code, Some(0), "{created:?}");
    let why = "disk uses ocf:heartbeat:Filesystem, which counts as having data";
    place.expect("status", 1, &format!("has lapsed: {why}"));
    place.expect("crm_verify -x cib.xml", 0, why);
    place.expect_no_change("fence waive", 107, why);
}

#[test]
fn a_promotable_clone_has_data_whatever_its_agent() {
    let place = pair();
    let clone = r#"<clone id="db"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes>
        <primitive id="copy" class="ocf" provider="systole" type="Dummy"/></clone>"#;
    place.run("cibadmin", &["-C", "-o", "resources", "-X", clone]);
    place.expect_no_change("fence waive", 107, "db has a primary");
}

#[test]
fn the_word_of_the_user_covers_only_the_units_that_were_there() {
    let place = pair();
    add(&place, "dns --agent systemd:unbound", "");
    place.expect("fence waive", 0, "they have none: dns=systemd:unbound");
    place.expect("status", 0, ON_PURPOSE);
    add(&place, "shop --agent systemd:shop", "if shop has no data");
    place.expect("status", 1, "shop uses systemd:shop, which is new");
    place.expect("fence waive", 0, "shop=systemd:shop");
    place.expect("status", 0, ON_PURPOSE);
    let other = place.cib().replace(r#"type="unbound""#, r#"type="ledger""#);
    place.write("cib.xml", &other);
    place.expect("status", 1, "dns uses systemd:ledger, which is new");
}

#[test]
fn a_waiver_means_nothing_while_fencing_is_enabled() {
    let place = pair();
    place.expect("fence waive", 0, "");
    place.expect("crm_attribute -n fencing-enabled -v true", 0, "");
    place.expect("status", 1, "Fencing NO DEVICE");
    place.expect_no_change("fence waive", 78, "changes no option");
}
