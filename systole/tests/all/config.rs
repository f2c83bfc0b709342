//! Tests `systole config` on a file.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::place::Place;
use std::{fs, os::unix::fs::PermissionsExt as _};

const PAUSED: &str = r#"<primitive id="power" class="stonith" type="lab"><meta_attributes id="power-meta">
  <nvpair id="power-until" name="out-of-service-until" value="2999-01-01 00:00:00"/></meta_attributes></primitive>"#;

/// Writes the present configuration to `git.xml`, with one text replaced.
fn edit(place: &Place, from: &str, to: &str) {
    let shown = place.expect("config show", 0, from);
    place.write("git.xml", &shown.replace(from, to));
}

#[test]
fn a_difference_is_shown_with_its_effects_and_then_applied() {
    let place = Place::new();
    edit(&place, "/run/db", "/run/new");
    place.expect_no_change("config diff git.xml", 1, "db: state /run/new");
    place.expect_no_change("config apply git.xml -n", 0, "Restart web");
    let out = place.expect_no_change("config diff git.xml --json", 1, "Restart db");
    let answer: serde_json::Value = serde_json::from_str(&out).unwrap();
    let apply = format!(
        "config apply git.xml --if-version {}",
        answer["version"].as_str().unwrap()
    );
    place.expect(&apply, 0, "The file was changed");
    place.expect_no_change(&apply, 103, "changed meanwhile");
    place.expect_no_change("config diff git.xml", 0, "No difference");
    place.expect_no_change("config apply git.xml", 0, "No difference");
}

#[test]
fn how_a_file_is_written_makes_no_difference() {
    let place = Place::new();
    let (from, to) = (
        r#"<node id="2" uname="beta"/>"#,
        r#"<!-- new --><node uname="beta" id="9"/>"#,
    );
    edit(&place, from, to);
    place.expect("node standby beta", 0, "");
    place.expect("node online beta", 0, "");
    place.expect("config diff git.xml", 0, "No difference");
    place.expect("config diff cib.xml", 0, "No difference");
}

#[test]
fn standby_maintenance_and_pauses_outlast_a_file() {
    let place = Place::new();
    place.write("device.xml", PAUSED);
    place.expect(
        "cibadmin --create --scope resources --xml-file device.xml",
        0,
        "",
    );
    place.expect("node standby beta", 0, "");
    place.expect("crm_attribute -n maintenance-mode -v true", 0, "");
    edit(&place, "/run/db", "/run/new");
    let standing = ["\"standby\"", "\"maintenance-mode\"", "2999-01-01"];
    assert!(!standing.iter().any(|s| place.read("git.xml").contains(s)));
    place.write("old.xml", &place.read("cib.xml"));

    place.expect(
        "config apply git.xml",
        0,
        "in the cluster: beta: standby on",
    );
    assert!(standing.iter().all(|s| place.read("cib.xml").contains(s)));
    place.expect("config diff git.xml", 0, "No difference");

    place.expect("node online beta", 0, "");
    place.expect(
        "config apply old.xml",
        0,
        "Not taken over: beta: standby on",
    );
    place.expect("crm_standby -N beta -G", 0, "value=off");
}

#[test]
fn a_bad_file_changes_nothing() {
    let place = Place::new();
    place.expect_no_change("config apply none.xml", 105, "cannot read none.xml");
    place.write("git.xml", "<configuration><resources/></configuration>");
    place.expect_no_change("config apply git.xml", 78, "it has no <crm_config>");
    edit(&place, r#"rsc="shop""#, r#"rsc="shoop""#);
    place.expect_no_change("config diff git.xml", 78, "shoop");
    place.expect_no_change("config apply git.xml --force", 78, "would be invalid");
    edit(&place, r#"value="false""#, r#"value="true""#);
    place.expect_no_change("config apply git.xml", 78, "PROBLEMS");
    place.expect("config apply git.xml --force", 0, "The file was changed");
    place.expect_no_change("config rollback", 102, "needs a running cluster");
    place.expect_no_change("config restore git.xml", 65, "is not a backup");
}

#[test]
fn a_backup_has_secrets_only_on_request() {
    let place = Place::new();
    let root = place.file("root");
    let init = format!(
        "cluster init --node alpha --address 127.0.0.1 --root {}",
        root.display()
    );
    place.expect(&init, 0, "Created");
    fs::create_dir(root.join("etc/systole/secrets")).unwrap();
    place.write("root/etc/systole/secrets/power.password", "sesame\n");

    place.expect(
        "config backup plain.xml",
        0,
        "does NOT hold this cluster's secrets",
    );
    assert!(!place.read("plain.xml").contains("<secret"));
    place.expect("config diff plain.xml", 0, "No difference");
    place.expect("config restore plain.xml --settings", 0, "127.0.0.1");
    place.expect(
        "config backup all.xml --with-secrets",
        0,
        "Secrets in it: 1",
    );
    let mode = fs::metadata(place.file("all.xml"))
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
    place.expect("config backup all.xml", 73, "--with-secrets");
    assert!(place.read("all.xml").contains("<secret"));
    place.expect("config backup all.xml --with-secrets", 0, "Saved");
    place.expect("config backup plain.xml", 0, "Saved");
    place.expect_no_change("config backup cib.xml", 73, "is not a backup");
    place.write(
        "bad.xml",
        &place.read("all.xml").replace("/run/db", "/run/dc"),
    );
    for verb in ["restore", "apply"] {
        place.expect_no_change(
            &format!("config {verb} bad.xml"),
            65,
            "does not match its checksum",
        );
    }
    place.expect("config backup root", 73, "not a plain file");

    let lost = format!("crm_resource -r db -p passwd -v lrm://{}", "0".repeat(32));
    place.expect(&lost, 0, "");
    place.expect(
        "config backup all.xml --with-secrets",
        1,
        "missing or damaged",
    );
    place.write(
        "all.xml",
        &place
            .read("all.xml")
            .replace("format=\"1\"", "format=\"2\""),
    );
    place.expect("config restore all.xml", 65, "does not know");
}

const BAR: &str = r##"<rsc_location id="drbd-fence-by-handler-r0-shop" rsc="shop"><rule id="bar" role="Promoted" score="-INFINITY">
  <expression id="bar-node" attribute="#uname" operation="ne" value="alpha"/></rule></rsc_location>"##;

fn edit_again(place: &Place, from: &str, to: &str) {
    place.write("git.xml", &place.read("git.xml").replace(from, to));
}

#[test]
fn what_others_have_written_stays_until_the_file_is_told_to_win() {
    let place = Place::new();
    place.expect("crm_attribute -n hana_site_srHook -v SOK", 0, "");
    edit(&place, "/run/db", "/run/new");
    place.write("bar.xml", BAR);
    place.expect("cibadmin -C -o constraints -x bar.xml", 0, "");
    place.expect("crm_attribute -n hana_site_srHook -v SFAIL", 0, "");
    place.expect("crm_resource -r web -p state -v /run/hotfix", 0, "");
    let stays =
        || ["/run/hotfix", "SFAIL", "drbd-fence"].map(|text| place.read("cib.xml").contains(text));

    place.expect(
        "config apply git.xml",
        0,
        "db: state /run/new (was /run/db)",
    );
    place.expect_no_change("config apply git.xml", 0, "web: state /run/hotfix");
    place.expect_no_change("config diff git.xml", 1, "SFAIL (was SOK)");
    edit_again(&place, "/run/new", "/run/db");
    place.expect(
        "config apply git.xml",
        0,
        "db: state /run/db (was /run/new)",
    );
    assert_eq!(stays(), [true, true, true]);
    place.expect(
        "config apply git.xml --overwrite",
        0,
        "(see --overwrite-all)",
    );
    place.expect("config diff git.xml", 1, "differs only in what is kept");
    assert_eq!(stays(), [false, true, true]);
    place.expect("config apply git.xml --overwrite-all", 0, "");
    assert_eq!(stays(), [false, false, false]);
}

#[test]
fn a_conflict_stops_a_file_until_it_has_caught_up() {
    let place = Place::new();
    edit(&place, "/run/db", "/run/new");
    place.expect("crm_resource -r db -p state -v /run/hotfix", 0, "");
    let conflict = "db: state /run/new in the file, state /run/hotfix in the cluster";
    place.expect_no_change("config apply git.xml --force", 103, conflict);
    edit_again(&place, "/run/new", "/run/hotfix");
    place.expect("config apply git.xml", 0, "No difference");
    edit_again(&place, "/run/hotfix", "/run/next");
    place.expect("config apply git.xml", 0, "The file was changed");
    edit_again(&place, "systole-shown ", "systole-shown G");
    place.expect_no_change("config apply git.xml", 65, "is damaged");
}

#[test]
fn a_handwritten_file_owns_what_it_has_once_applied() {
    let place = Place::new();
    let secret =
        |digit: &str| format!("crm_resource -r db -p passwd -v lrm://{}", digit.repeat(32));
    place.expect(&secret("0"), 0, "");
    edit(&place, "systole-shown", "any comment");
    place.expect(&secret("1"), 0, "");
    place.expect("crm_resource -r web -p state -v /run/hotfix", 0, "");
    edit_again(&place, "/run/db", "/run/new");
    place.expect("config apply git.xml", 0, "db: state /run/new");
    edit_again(&place, "shop-home", "shop-place");
    place.expect("config apply git.xml", 0, "shop-home deleted");
    assert!(
        ["/run/hotfix", "lrm://1111"]
            .iter()
            .all(|text| place.read("cib.xml").contains(text))
    );
}

#[test]
fn a_misspelt_name_is_refused() {
    let place = Place::new();
    let defaults = r#"</constraints><rsc_defaults><meta_attributes id="d"><nvpair id="s" name="resource-stickyness" value="1"/></meta_attributes></rsc_defaults>"#;
    for (from, to) in [
        ("</constraints>", defaults),
        (r#"node="alpha""#, r#"node="alhpa""#),
    ] {
        edit(&place, from, to);
        place.expect_no_change("config apply git.xml", 78, "did you mean");
    }
}

#[test]
fn an_older_schema_keeps_its_meaning() {
    let place = Place::new();
    let option = r#"<nvpair id="old" name="default-resource-stickiness" value="77"/></cluster_property_set>"#;
    let old = place
        .read("cib.xml")
        .replace("pacemaker-3.10", "pacemaker-1.2");
    place.write("old.xml", &old.replace("</cluster_property_set>", option));
    place.expect("config apply old.xml", 0, "The file was changed");
    place.expect(
        "cibadmin -Q -o rsc_defaults",
        0,
        r#"name="resource-stickiness" value="77""#,
    );
}

#[test]
fn the_tools_read_what_show_prints() {
    let place = Place::new();
    edit(&place, "/run/db", "/run/new");
    place.expect("crm_verify -x git.xml", 0, "");
    place.expect("crm_simulate -x git.xml -u alpha -S", 0, "db");
    place.write("cib.xml", &place.read("git.xml"));
    place.expect("crm_mon -1 -r", 0, "shop");
    place.expect("crm_resource -r db -p state -v /run/other", 0, "");
    place.expect("crm_resource -r db -g state", 0, "/run/other");
    assert!(place.read("cib.xml").starts_with("<configuration"));
}

#[test]
fn an_empty_password_is_not_hidden() {
    let place = Place::new();
    place.expect("crm_resource -r db -p passwd -v sesame", 0, "");
    edit(&place, "sesame", "");
    let out = place.expect("config diff git.xml", 1, "passwd (empty)");
    assert!(!out.contains("sesame"));
}

#[test]
fn a_file_leaves_alone_what_another_file_has_applied() {
    let place = Place::new();
    let new = r#"<primitive id="new" class="ocf" provider="systole" type="Dummy"/></resources>"#;
    edit(&place, r#"score="10""#, r#"score="20""#);
    let other = place.expect("config show", 0, "");
    place.write("plain.xml", &other.replace("systole-shown", "any comment"));
    let other = other.replace("</resources>", new);
    place.write("other.xml", &other.replace("/run/db", "/run/other"));
    place.expect("config apply other.xml", 0, "The file was changed");
    place.expect("config apply git.xml", 0, "The file was changed");
    place.expect("crm_resource -r db -g state", 0, "/run/other");

    edit_again(&place, "/run/db", "/run/mine");
    place.expect_no_change("config apply git.xml", 103, "/run/other in the cluster");
    place.expect("config apply plain.xml", 0, "The file was changed");
    place.expect("cibadmin -Q -o resources", 0, r#"id="new""#);
    place.write(
        "other.xml",
        &place.read("other.xml").replace(new, "</resources>"),
    );
    place.expect("config apply other.xml", 0, "new deleted");
    place.expect("crm_resource -r db -g state", 0, "/run/db");
}

#[test]
fn an_invalid_time_is_refused() {
    let place = Place::new();
    for times in [
        r#"interval="1x""#,
        r#"interval="""#,
        r#"interval="-5s""#,
        r#"interval="1s" timeout="10x""#,
        r#"interval="0" timeout="10x""#,
    ] {
        let operations =
            format!(r#"<operations><op id="o" name="monitor" {times}/></operations></primitive>"#);
        edit(&place, "</primitive>", &operations);
        place.expect_no_change("config apply git.xml", 78, "is not a valid time");
    }
}

#[test]
fn a_file_that_is_shown_anew_begins_anew() {
    let place = Place::new();
    for _ in 0..2 {
        assert_eq!(
            place.expect("config show", 0, ""),
            place.expect("config show", 0, "")
        );
        edit(&place, "/run/db", "/run/new");
        place.expect("config apply git.xml", 0, "The file was changed");
        place.expect("crm_resource -r db -p state -v /run/db", 0, "");
    }
}
