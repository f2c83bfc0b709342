//! Validates the XML output of the tools against Pacemaker's API schema, as Debian's package has it.
//!
//! `SYSTOLE_API_SCHEMA` names the `api-result.rng` of another version.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use cib::Element;
use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};
use tests::{cluster::Cluster, debian, executable, run};

const SCHEMA: &str = "/usr/share/pacemaker/api/api-result.rng";
const XMLLINT: &str = "/usr/bin/xmllint";

const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Dummy"/>"#;
const CONSTRAINTS: &str = r#"<rsc_ticket id="needs" rsc="web" ticket="site"/><rsc_location id="home" rsc="web" node="alpha" score="9"/><rsc_location id="dated" rsc="web"><rule id="always" score="1"><date_expression id="since" operation="gt" start="2000-01-01"/></rule></rsc_location>"#;

const TOOLS: &str = "attrd_updater cibadmin cibsecret crm_attribute crm_diff crm_error crm_failcount crm_master crm_mon crm_node \
    crm_report crm_resource crm_rule crm_shadow crm_simulate crm_standby crm_ticket crm_verify crmadmin iso8601 pacemakerd stonith_admin";

/// The tools write what Pacemaker 3.0.2 writes. These attributes are missing from the schema of 3.0.0.
const AFTER_3_0: &[(&str, &str)] = &[
    ("cluster_options", "fencing-enabled"),
    ("cluster_options", "fencing-timeout-ms"),
    ("resource", "removed"),
    ("resource_history", "removed"),
];

/// These are also missing from the schema of 2.1.5.
const AFTER_2_1: &[(&str, &str)] = &[
    ("last_update", "origin"),
    ("resource", "maintenance"),
    ("stack", "pacemakerd-state"),
    ("ticket", "granted"),
];

fn remove(element: &mut Element, attributes: &[(&str, &str)]) {
    for (name, attribute) in attributes {
        if element.name() == *name {
            element.remove_attr(attribute);
        }
    }
    element
        .children_mut()
        .for_each(|child| remove(child, attributes));
}

fn is_valid(answer: &Element, schema: &Path) -> bool {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, answer.to_xml()).unwrap();
    let mut xmllint = Command::new(XMLLINT);
    xmllint
        .args(["--noout", "--relaxng"])
        .args([schema, file.path()]);
    run(&mut xmllint, Duration::from_secs(60)).code == Some(0)
}

#[test]
#[ignore = "needs a lab"]
fn answers_and_errors_are_valid() {
    let (test, scratch) = ("XML output", tempfile::tempdir().unwrap());
    if !Path::new(XMLLINT).exists() {
        return println!("skipped: {test}: {XMLLINT} is not installed");
    }
    let schema = env::var_os("SYSTOLE_API_SCHEMA").map(PathBuf::from);
    let schema = schema.or_else(|| debian::file(test, "pacemaker-common", SCHEMA, scratch.path()));
    let Some((program, schema)) = executable(test).zip(schema) else {
        return;
    };
    let is_3_0 = fs::read_to_string(&schema).unwrap().contains("iso8601");
    let unknown = [AFTER_3_0, if is_3_0 { &[] } else { AFTER_2_1 }].concat();
    let cluster = Cluster::with(&program, &[], WEB, CONSTRAINTS);
    let ask = |command: &str| {
        cluster.lab.sh(
            "alpha",
            &format!("CIB_shadow_dir=/tmp systole {command} --output-as=xml 2>/dev/null"),
        )
    };

    let listed = include_str!("xml_output.txt")
        .lines()
        .filter(|line| !line.starts_with('#'));
    let of_all = TOOLS.split(' ').flat_map(|tool| {
        [
            format!("64 {tool} --nonsense"),
            format!("0 {tool} --version"),
        ]
    });
    let mut wrong = Vec::new();
    for line in listed.map(str::to_owned).chain(of_all) {
        let (code, command) = line.split_once(' ').unwrap();
        let is_described = is_3_0 || !command.starts_with("3.0 ");
        let ended = ask(command.trim_start_matches("3.0 "));
        let is_right = Element::parse(&ended.text).is_ok_and(|mut answer| {
            remove(&mut answer, &unknown);
            let status = answer.child("status").and_then(|s| s.attr("code"));
            status == Some(code) && (!is_described || is_valid(&answer, &schema))
        });
        if !is_right || ended.code != code.parse().ok() {
            wrong.push(format!("{line}\n{}", ended.text));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    // An empty answer is valid too.
    for (command, part) in [
        ("--metadata --agent ssh", "<resource-agent"),
        ("--list-registered", ">fence-lab</item>"),
        ("--history gamma", "verified-off with fence-lab"),
    ] {
        let answer = ask(&format!("stonith_admin {command}")).text;
        assert!(answer.contains(part), "{answer}");
    }
}
