//! Tests that the tools read a file however it was saved and whichever version wrote it, or refuse it and name the limit.

#![allow(clippy::unwrap_used)]

use crate::place::Answer;
use std::{fs, path::Path, process::Command};
use tempfile::TempDir;

const DUMMY: &str = r#"class="ocf" provider="systole" type="Dummy""#;

/// Returns a folder with this `cib.xml`.
fn saved(content: impl AsRef<[u8]>) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("cib.xml"), content).unwrap();
    dir
}

/// Runs a line of shell in which `$S` is the executable, and `cib.xml` the configuration.
fn run(dir: impl AsRef<Path>, line: &str) -> Answer {
    let mut shell = Command::new("/bin/sh");
    shell
        .args(["-c", line])
        .env_clear()
        .env("S", env!("CARGO_BIN_EXE_systole"))
        .env("CIB_file", "cib.xml")
        .env("SYSTOLE_CONFIG", "/nowhere")
        .current_dir(&dir);
    Answer::of(&mut shell)
}

fn document(nodes: &str, resources: &str) -> String {
    format!(
        r#"<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0">
<configuration><crm_config><cluster_property_set id="options">
<nvpair id="fencing" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes>{nodes}</nodes><resources>{resources}</resources><constraints/></configuration><status/></cib>
"#
    )
}

#[test]
fn every_way_to_save_a_document_gives_that_document() {
    let plain = document(
        "",
        &format!(r#"<primitive id="shop" {DUMMY} description="Café"/>"#),
    );
    let windows = format!("\u{feff}{}", plain.replace('\n', "\r\n"));
    let latin_1 =
        |text: &str| -> Vec<u8> { text.chars().map(|c| u8::try_from(c).unwrap()).collect() };
    let declared = format!(
        "<?xml version='1.0' encoding='ISO-8859-1'?>\n<!DOCTYPE cib SYSTEM 'absent.dtd'>\n{plain}"
    );
    let wide = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let reference = saved(&plain);
    fs::write(reference.path().join("plain.xml"), &plain).unwrap();
    let expected = run(&reference, "$S cibadmin --query").out;
    assert!(expected.contains("Café"), "{expected}");
    for bytes in [
        windows.into_bytes(),
        wide,
        latin_1(&plain),
        latin_1(&declared),
    ] {
        fs::write(reference.path().join("cib.xml"), &bytes).unwrap();
        assert_eq!(run(&reference, "$S cibadmin --query").out, expected);
        for line in [
            "$S crm_verify --xml-pipe < cib.xml",
            "$S crm_simulate -x cib.xml",
            "$S crm_diff --original plain.xml --new cib.xml",
        ] {
            let answer = run(&reference, line);
            assert_eq!(answer.code, Some(0), "{line}: {}", answer.err);
        }
    }
}

#[test]
fn settings_that_cannot_be_read_are_not_passed_over_in_silence() {
    let dir = saved("");
    fs::write(dir.path().join("node.toml"), "[cluster]\nname\n").unwrap();
    let answer = run(&dir, "SYSTOLE_CONFIG=node.toml $S ocf-runner list");
    assert!(
        answer.err.contains("warning: node.toml:2"),
        "{}",
        answer.err
    );
}

const HEARTBEAT: &str = r#"<!DOCTYPE cib SYSTEM "crm.dtd">
<cib admin_epoch="0" epoch="8" num_updates="0" have_quorum="true"><configuration><crm_config/>
<nodes><node id="9c" uname="oak" type="normal"/></nodes><resources>
<master_slave id="volume" globally_unique="false"><primitive id="copy" class="ocf" provider="systole" type="Stateful"/></master_slave>
<primitive id="mount" class="ocf" provider="systole" type="Dummy" resource_failure_stickiness="-50">
<operations><op id="1st" name="start" timeout="45s"/></operations></primitive></resources>
<constraints><rsc_order id="late" from="mount" to="volume" to_action="promote"/></constraints></configuration>
<status><node_state id="9c" uname="oak" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>"#;

#[test]
fn a_document_of_heartbeat_is_converted_and_what_is_lost_is_said() {
    let dir = saved(HEARTBEAT);
    let lost = "resource-failure-stickiness=-50 is left out";
    let before = run(&dir, "$S crm_verify -x cib.xml");
    assert!(before.err.contains("from Heartbeat 2"), "{}", before.err);

    let agent = run(
        &dir,
        "$S ocf-runner start mount --env --cib cib.xml --node oak",
    );
    assert!(
        agent.out.contains("CRM_meta_timeout='45000'"),
        "{}",
        agent.out
    );
    assert!(agent.err.contains(lost), "{}", agent.err);

    let upgrade = run(&dir, "$S cibadmin --upgrade --force");
    assert!(upgrade.err.contains(lost), "{}", upgrade.err);
    let after = run(&dir, "$S crm_verify -x cib.xml");
    assert_eq!((after.code, after.err.as_str()), (Some(0), ""));

    // Nothing has a promotion score, so nothing may be mounted.
    let plan = run(&dir, "$S crm_simulate --run -x cib.xml").out;
    let mut starts = plan.lines().filter(|line| line.contains("* Start "));
    let mount = starts.find(|line| line.contains("mount"));
    assert!(mount.is_some_and(|line| line.contains("blocked")), "{plan}");
}

#[track_caller]
fn is_refused(answer: &Answer, limit: &str) {
    assert_eq!(answer.code, Some(65), "{}", answer.err);
    assert!(answer.err.contains(limit), "{}", answer.err);
}

#[test]
fn a_file_beyond_a_limit_is_refused_by_name() {
    let nodes: String = (0..=cib::limits::MAX_NODES)
        .map(|n| format!(r#"<node id="{n}" uname="n{n}"/>"#))
        .collect();
    let dir = saved(document(&nodes, ""));
    is_refused(&run(&dir, "$S crm_mon -1"), "limit of 10000 nodes");

    let file = fs::File::create(dir.path().join("cib.xml")).unwrap();
    file.set_len(cib::store::MAX_FILE_BYTES + 1).unwrap();
    is_refused(&run(&dir, "$S cibadmin --query"), "256 MiB, the limit");
}

#[test]
fn a_document_that_does_not_fit_into_memory_is_refused() {
    let capped = |dir| run(dir, "ulimit -v 500000; $S crm_verify -x cib.xml");
    assert_eq!(capped(saved(document("", ""))).code, Some(0));
    let to_parse = "<a/>".repeat(6_000_000);
    let to_schedule: String = (0..60_000)
        .map(|n| format!(r#"<primitive id="r{n}" {DUMMY}/>"#))
        .collect();
    let to_check = "<nvpair/>".repeat(600_000);
    for resources in [to_parse, to_schedule, to_check] {
        let answer = capped(saved(document("", &resources)));
        is_refused(&answer, "above the limit for this process");
    }
}
