//! Runs the commands that `systole status` advises on a CIB file, and tests that each command fixes the problem for which it is advised.
//!
//! The advice that needs running daemons is tested in `tests/tests/all/advice.rs`.

#![allow(clippy::unwrap_used, clippy::panic)] // nothing here but tests

use crate::place::{Answer, Place};
use serde_json::Value;
use std::process::Command;

const TOOLS: [&str; 4] = ["cibadmin", "crm_attribute", "crm_resource", "crm_standby"];

/// The variable parts of a test CIB. The rest is fixed: the nodes alpha and beta, and one fence device.
#[derive(Default)]
struct Cib {
    options: String,
    of_beta: String,
    until_boot: String,
    resources: String,
    constraints: String,
    defaults: String,
}

fn set(kind: &str, id: &str, pairs: &str) -> String {
    let pairs = pairs.split(' ').filter_map(|pair| pair.split_once('='));
    let pairs = String::from_iter(pairs.map(|(name, value)| {
        format!(r#"<nvpair id="{id}-{name}" name="{name}" value="{value}"/>"#)
    }));
    format!(r#"<{kind} id="{id}">{pairs}</{kind}>"#)
}

fn meta(owner: &str, pairs: &str) -> String {
    set("meta_attributes", &format!("{owner}-meta"), pairs)
}

fn primitive(id: &str, pairs: &str) -> String {
    let meta = meta(id, pairs);
    format!(
        r#"<primitive id="{id}" class="ocf" provider="systole" type="Dummy">{meta}</primitive>"#
    )
}

fn around(kind: &str, id: &str, pairs: &str, inside: &str) -> String {
    format!(r#"<{kind} id="{id}">{}{inside}</{kind}>"#, meta(id, pairs))
}

fn with(resources: String) -> Cib {
    Cib {
        resources,
        ..Cib::default()
    }
}

impl Cib {
    /// Writes this CIB to a file in a new test directory, and runs `crm_simulate` on it, so that the file shows every resource that can run as
    /// started. Returns the directory.
    fn settled(&self) -> Place {
        let Self {
            options,
            of_beta,
            until_boot,
            resources,
            constraints,
            defaults,
        } = self;
        let state = |name: &str, attributes: &str| {
            format!(
                r#"<node_state id="{name}" uname="{name}" in_ccm="true" crmd="online" join="member" expected="member">
                <transient_attributes id="{name}">{}</transient_attributes></node_state>"#,
                set("instance_attributes", &format!("status-{name}"), attributes)
            )
        };
        let place = Place::with(&format!(
            r#"<cib validate-with="pacemaker-3.10" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1" dc-uuid="alpha"><configuration>
            <crm_config>{options}</crm_config><nodes><node id="alpha" uname="alpha"/><node id="beta" uname="beta">{}</node></nodes>
            <resources>{resources}<primitive id="power" class="stonith" type="lab"/></resources><constraints>{constraints}</constraints>
            <rsc_defaults>{}</rsc_defaults></configuration><status>{}{}</status></cib>"#,
            set("instance_attributes", "of-beta", of_beta),
            meta("defaults", defaults),
            state("alpha", "master-db=10"),
            state("beta", until_boot),
        ));
        settle(&place);
        place
    }

    /// Finds the problem or note of `systole status` whose text contains `words`, runs the command that is advised for it, and asserts that the
    /// status no longer reports it.
    #[track_caller]
    fn assert_advice_fixes_problem(&self, words: &str) {
        let place = self.settled();
        let next = advice(&place, words)
            .unwrap_or_else(|| panic!("no '{words}' in: {}", place.run("status", &[]).out));
        let starts = TOOLS.iter().chain(&["systole "]);
        let start = starts.filter_map(|tool| next.find(tool)).min().unwrap();
        let command = next[start..].split(" (this ").next().unwrap();
        let typed = shell(&place, command);
        assert_eq!(typed.code, Some(0), "{command}: {typed:?}");
        settle(&place);
        assert_eq!(advice(&place, words), None, "after: {command}");
    }
}

fn settle(place: &Place) {
    let simulated = place.run("crm_simulate", &["-S", "-x", "cib.xml", "-O", "cib.xml"]);
    assert_eq!(simulated.code, Some(0), "{simulated:?}");
}

fn advice(place: &Place, words: &str) -> Option<String> {
    let status: Value = serde_json::from_str(&place.run("status", &["--json"]).out).unwrap();
    let mut findings = ["problems", "notes"]
        .iter()
        .flat_map(|list| status[list].as_array().unwrap());
    let finding = findings.find(|it| it["what"].as_str().unwrap().contains(words))?;
    finding["next"].as_str().map(str::to_owned)
}

fn shell(place: &Place, line: &str) -> Answer {
    let model = place.command("");
    let tools =
        String::from_iter(TOOLS.map(|tool| format!("{tool}() {{ systole {tool} \"$@\"; }}; ")));
    let mut shell = Command::new("/bin/sh");
    shell
        .arg("-c")
        .arg(format!("systole() {{ \"$0\" \"$@\"; }}; {tools}{line}"))
        .arg(model.get_program())
        .env_clear()
        .envs(
            model
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        );
    Answer::of(&mut shell)
}

#[test]
fn a_move_or_ban_is_removed_whatever_its_id_says() {
    let rule = |id: &str, score: &str| {
        format!(
            r##"><rule id="{id}" score="{score}"><expression id="node" attribute="#uname" operation="eq" value="beta"/>
            <date_expression id="end" operation="lt" end="2100-01-01"/></rule></rsc_location>"##
        )
    };
    let plain = |score: &str| format!(r#"node="beta" score="{score}"/>"#);
    for (id, target, rest) in [
        ("cli-prefer-files", r#"rsc="files""#, plain("INFINITY")),
        ("cli-prefer-web", r#"rsc="web""#, plain("INFINITY")),
        ("cli-prefer-web", r#"rsc="files""#, plain("INFINITY")),
        ("cli-prefer-gone", r#"rsc="files""#, plain("INFINITY")),
        ("cli-prefer-all", r#"rsc-pattern="^f""#, plain("INFINITY")),
        (
            "cli-ban-files-on-beta",
            r#"rsc="files""#,
            plain("-INFINITY"),
        ),
        ("cli-ban-web-on-old", r#"rsc="files""#, plain("-INFINITY")),
        (
            "cli-prefer-web",
            r#"rsc="files""#,
            rule("cli-prefer-rule-web", "INFINITY"),
        ),
        (
            "cli-ban-web-on-beta",
            r#"rsc="files""#,
            rule("cli-ban-web-on-beta-rule", "-INFINITY"),
        ),
    ] {
        let mut cib = with(around("group", "files", "", &primitive("web", "")));
        cib.constraints = format!(r#"<rsc_location id="{id}" {target} {rest}"#);
        cib.assert_advice_fixes_problem(&format!("({id})"));
    }
}

/// Returns one test CIB for each way in which the resource with the id `it` can get the meta attributes `pairs` (`name=value`, separated by
/// spaces): as a primitive, from a template, as or in a group, as a clone, or from `rsc_defaults`.
fn cibs_with_meta_attributes(pairs: &str) -> Vec<Cib> {
    let template = format!(
        r#"<template id="model" class="ocf" provider="systole" type="Dummy">{}</template><primitive id="it" template="model"/>"#,
        meta("model", pairs)
    );
    let members = primitive("first", pairs) + &primitive("second", "");
    let mut by_default = with(primitive("it", ""));
    by_default.defaults = pairs.to_owned();
    vec![
        with(primitive("it", pairs)),
        with(template),
        with(around("group", "it", pairs, &members)),
        with(around("group", "all", "", &primitive("it", pairs))),
        with(around("clone", "it", pairs, &primitive("part", pairs))),
        with(around(
            "clone",
            "it",
            pairs,
            &around("group", "all", "", &members),
        )),
        by_default,
    ]
}

#[test]
fn a_stopped_resource_is_started_wherever_its_target_role_comes_from() {
    for cib in cibs_with_meta_attributes("target-role=Stopped") {
        cib.assert_advice_fixes_problem("it is configured to stay stopped");
    }
    let role = "target-role=Unpromoted";
    for (outside, inside) in [(role, ""), (role, role)] {
        let pairs = format!("promotable=true {outside}");
        with(around("clone", "it", &pairs, &primitive("db", inside)))
            .assert_advice_fixes_problem("not to be promoted");
    }
}

#[test]
fn an_unmanaged_resource_is_handed_back_wherever_that_is_set() {
    for pairs in [
        "is-managed=false",
        "maintenance=true",
        "is-managed=false maintenance=true",
    ] {
        for cib in cibs_with_meta_attributes(pairs) {
            cib.assert_advice_fixes_problem("it is not managed");
        }
    }
}

#[test]
fn standby_and_maintenance_of_a_node_end_whatever_their_lifetime() {
    for name in ["standby", "maintenance"] {
        let pair = format!("{name}=true");
        for (of_beta, until_boot) in [(&*pair, ""), ("", &*pair), (&*pair, &*pair)] {
            let mut cib = with(primitive("web", ""));
            (cib.of_beta, cib.until_boot) = (of_beta.to_owned(), until_boot.to_owned());
            cib.assert_advice_fixes_problem(&format!("Node beta is in {name}"));
        }
    }
}

#[test]
fn a_cluster_option_is_taken_back_under_every_name_and_in_every_set() {
    for (first, second, words) in [
        ("maintenance-mode=true", "", "in maintenance mode"),
        (
            "maintenance-mode=true",
            "maintenance-mode=true",
            "in maintenance mode",
        ),
        ("stop-all-resources=true", "", "configured to be stopped"),
        ("no-quorum-policy=ignore", "", "keeps its resources running"),
        ("stonith-action=off", "", "stays off"),
        ("stonith-action=off", "fencing-action=off", "stays off"),
        ("stonith-enabled=false", "", "Fencing is disabled"),
        (
            "stonith-enabled=false",
            "fencing-enabled=false",
            "Fencing is disabled",
        ),
    ] {
        let mut cib = with(primitive("web", ""));
        cib.options = set("cluster_property_set", "first", first)
            + &set("cluster_property_set", "second", second);
        cib.assert_advice_fixes_problem(words);
    }
}

#[test]
fn the_advised_monitor_watches_what_nothing_has_watched() {
    let with_monitor = |id: &str, list: &str, op: &str| {
        let operations = format!(
            r#"<operations {list}><op name="monitor" interval="10s" {op}/></operations></primitive>"#
        );
        primitive(id, "").replace("</primitive>", &operations)
    };
    let promotable = |inside: &str| around("clone", "it", "promotable=true", inside);
    for resources in [
        primitive("web", ""),
        primitive("web", "") + &primitive("mail", ""),
        around("clone", "it", "", &primitive("web", "")),
        with_monitor("web", "", r#"id="paused" enabled="false""#),
        with_monitor("web", r#"id="list""#, r#"id="web-monitor""#).replace("10s", "0"),
        promotable(&primitive("db", "")),
        promotable(&with_monitor("db", "", r#"id="db-monitor""#)),
    ] {
        with(resources).assert_advice_fixes_problem("Nothing monitors");
    }
    with(primitive("web", "")).assert_advice_fixes_problem("power has no recurring monitor");
}

#[test]
fn an_address_joins_its_service() {
    let address =
        primitive("address", "").replace(r#"systole" type="Dummy"#, r#"heartbeat" type="IPaddr2"#);
    with(address + &primitive("web", ""))
        .assert_advice_fixes_problem("nothing keeps them together");
}
