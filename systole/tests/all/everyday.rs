//! Tests the everyday verbs on a file, `systole help`, and that no program minds a closed pipe.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use crate::place::Place;
use std::io;

/// `shop` and `backup` run on alpha, `backup` can run nowhere else, and gamma is offline.
const CLUSTER: &str = r#"<cib validate-with="pacemaker-3.10" admin_epoch="0" epoch="7" num_updates="0" have-quorum="1">
<configuration>
  <crm_config><cluster_property_set id="options"><nvpair id="fencing" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
  <nodes><node id="1" uname="alpha"/><node id="2" uname="beta"/><node id="3" uname="gamma"/></nodes>
  <resources>
    <group id="shop">
      <primitive id="db" class="ocf" provider="systole" type="Dummy">
        <instance_attributes id="db-params"><nvpair id="db-state" name="state" value="/run/db"/></instance_attributes>
      </primitive>
      <primitive id="web" class="ocf" provider="systole" type="Dummy"/>
    </group>
    <primitive id="backup" class="ocf" provider="systole" type="Dummy"/>
  </resources>
  <constraints>
    <rsc_location id="shop-home" rsc="shop" node="alpha" score="10"/>
    <rsc_location id="backup-not-beta" rsc="backup" node="beta" score="-INFINITY"/>
  </constraints>
</configuration>
<status/>
</cib>"#;

impl Place {
    pub(crate) fn new() -> Self {
        let place = Self::with(CLUSTER);
        place.expect(
            "crm_simulate -x cib.xml -u alpha -u beta -S -O cib.xml",
            0,
            "",
        );
        place
    }

    /// Runs a command that must end with this code and say these words, however they are spaced. Returns its standard output.
    pub(crate) fn expect(&self, line: &str, code: i32, words: &str) -> String {
        let ended = self.command(line).output().unwrap();
        let out = String::from_utf8(ended.stdout).unwrap();
        let all = format!("{out}{}", String::from_utf8(ended.stderr).unwrap());
        assert_eq!(ended.status.code(), Some(code), "{line}: {all}");
        let spaced = all.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(spaced.contains(words), "{line}: no '{words}' in:\n{all}");
        out
    }

    /// The same for a command that must leave the configuration as it is.
    pub(crate) fn expect_no_change(&self, line: &str, code: i32, words: &str) -> String {
        let before = self.read("cib.xml");
        let out = self.expect(line, code, words);
        assert_eq!(self.read("cib.xml"), before, "{line}");
        out
    }

    /// Lets the cluster do what it has planned.
    pub(crate) fn settle(&self) {
        self.expect("crm_simulate -x cib.xml -S -O cib.xml", 0, "");
    }
}

#[test]
fn a_move_is_shown_made_and_ended() {
    let place = Place::new();
    place.expect_no_change("service move shop beta -n", 0, "Move web ( alpha -> beta )");
    place.expect_no_change("service move shop alpha", 0, "already on alpha");
    place.expect("service move shop beta --for 2h", 0, "The file was changed");
    assert!(
        place
            .read("cib.xml")
            .contains("cli-prefer-lifetime-end-shop")
    );
    place.settle();
    place.expect("service move shop --clear", 0, "Move db ( beta -> alpha )");
    place.settle();
    place.expect("service move shop", 0, "Move db ( alpha -> beta )");
    assert!(place.read("cib.xml").contains("cli-ban-shop-on-alpha"));
}

#[test]
fn a_move_that_cannot_take_place_is_refused() {
    let place = Place::new();
    place.expect_no_change("service move backup", 113, "not run on any other node");
    place.expect_no_change("service move backup beta", 113, "explain backup --on beta");
    place.expect_no_change("service move shop gamma", 113, "not run on gamma");
    place.expect_no_change("service move shop betta", 105, "'beta'");
    place.expect_no_change("service move shoop", 105, "'shop'");
}

#[test]
fn stop_and_start_say_what_goes_with_it() {
    let place = Place::new();
    place.expect(
        "service stop db",
        0,
        "Stop web ( alpha ) OUT OF SERVICE then: db, web",
    );
    place.settle();
    place.expect_no_change("service move shop", 113, "shop is stopped");
    let out = place.expect("service start shop --json", 0, "Start web");
    let answer: serde_json::Value = serde_json::from_str(&out).unwrap();
    assert_eq!(answer["changed"], true);
    assert_eq!(answer["stops"], serde_json::json!([]));
    for verb in ["restart backup", "cleanup"] {
        place.expect_no_change(&format!("service {verb}"), 102, "needs a running cluster");
    }
}

#[test]
fn online_ends_standby_and_maintenance() {
    let place = Place::new();
    place.expect_no_change("node standby alpha -n", 0, "OUT OF SERVICE then: backup");
    place.expect_no_change("node standby alfa", 105, "not found");
    place.expect("crm_standby -N alpha -l reboot -v off", 0, "");
    place.expect("node standby alpha", 0, "Move web ( alpha -> beta )");
    place.settle();
    place.expect(
        "node maintenance alpha",
        0,
        "Nothing starts, stops or moves",
    );
    place.expect("crm_attribute -N alpha -n maintenance -G", 0, "value=true");
    place.expect("node online alpha", 0, "Start backup");
    place.expect_no_change("node online alpha", 0, "");
}

#[test]
fn help_describes_a_command_or_its_verb() {
    let place = Place::new();
    place.expect("help", 0, "systole help COMMAND Everyday work: status");
    place.expect("help service", 0, "Usage: systole service");
    place.expect("help service move", 0, "--clear");
    place.expect("help crm_resource", 0, "--locate");
    place.expect("help ocf-runner test", 0, "--isolated");
    place.expect_no_change("help node standby alpha", 0, "Usage: systole node standby");
    place.expect("help servise", 64, "'service'");
}

#[test]
fn a_mistyped_command_and_the_usage_of_a_tool_are_short() {
    let place = Place::new();
    let said = place.run("servise", &[]).err;
    assert!(
        said.contains("'service'") && said.lines().count() == 2,
        "{said}"
    );
    for tool in ["cibadmin", "crm_resource", "crm_shadow", "stonith_admin"] {
        let help = place.run(tool, &["--help"]).out;
        let usage = help.lines().find(|line| line.starts_with("Usage:"));
        assert!(usage.unwrap().len() <= 80, "{usage:?}");
    }
}

/// A restart first sets the target role. A second one would restore that, and leave the service stopped.
#[test]
fn a_restart_during_another_is_refused_with_that_reason() {
    let place = Place::new();
    let (restart, reason) = (
        "crm_resource --restart -r shop",
        "If another restart is under way",
    );
    place.expect(
        "crm_resource -r shop --meta -p target-role -v Stopped",
        0,
        "",
    );
    place.expect_no_change(restart, 113, reason);
    place.settle();
    place.expect_no_change(restart, 113, reason);
}

#[test]
fn nothing_dies_of_a_closed_pipe() {
    let place = Place::new();
    for (line, code) in [
        ("ocf-runner monitor nothing", 105),
        ("nonsense", 64),
        ("cluster status", 1),
        ("crm_mon --include=nonsense", 64),
        ("pacemakerd", 64),
        ("lab audit --dir nowhere", 1),
        ("node standby alpha -n", 0),
    ] {
        let (reader, writer) = io::pipe().unwrap();
        drop(reader);
        let mut command = place.command(line);
        command.stdout(writer.try_clone().unwrap()).stderr(writer);
        assert_eq!(command.status().unwrap().code(), Some(code), "{line}");
    }
}

#[test]
fn a_report_replaces_only_a_report() {
    let place = Place::new();
    for (command, report) in [
        ("drill move shop --live --json", r#"{"drill": "move"}"#),
        ("drill move shop --live --junit", "<testsuites/>"),
        ("drill --json", r#"{"drill": "move"}"#),
        ("demo --json", r#"{"drill": "move"}"#),
        ("bench --json", r#"{"figures": {}, "broken": []}"#),
        ("ocf-runner test Dummy --junit", "<testsuites/>"),
        ("ocf-runner compare --save", r#"{"agents": {}}"#),
    ] {
        // The help ends the command once it has accepted the file.
        let line = format!("{command}=old --help");
        for other in [r#"{"name": "mine"}"#, "<cib/>", "notes"] {
            place.write("old", other);
            place.expect(&line, 64, "is not such a report");
        }
        for dispensable in ["", report] {
            place.write("old", dispensable);
            place.expect(&line, 0, "Usage");
        }
    }
}

#[test]
fn both_kinds_of_drill_know_both_names_of_a_fault() {
    let place = Place::new();
    for names in [
        ["move", "planned-move"],
        ["fail", "resource-crash"],
        ["cut-link", "link-loss"],
        ["isolate", "partition"],
    ] {
        let [live, lab] = names.map(|name| format!("systole drill {name}"));
        for name in names {
            place.expect(&format!("drill {name} --live --help"), 0, &live);
            place.expect(&format!("drill {name} --lab nowhere"), 1, &lab);
        }
    }
}

#[test]
fn utilization_must_be_a_number() {
    let place = Place::new();
    for set in [
        "crm_attribute -N alpha -z -n cpu -v",
        "crm_attribute -N alpha -l reboot -z -n cpu -v",
        "attrd_updater -N alpha -z -n cpu -U",
        "crm_resource -r backup -z -p cpu -v",
    ] {
        place.expect_no_change(&format!("{set} lots"), 64, "'lots' is not a number");
        place.expect(&format!("{set} 4G"), 0, "'4G' counts as 4");
        place.expect(&format!("{set} 8"), 0, "");
    }
    place.expect("crm_attribute -N alpha -z -n cpu -v value++", 0, "");
}
