//! What a new coordinator suspects of a remote node that was lost together with the last one (safety.md, 8 and 44), and when
//! such a node counts as clean again.

use crate::{
    remote_rights::with_remote,
    stage::{change, life},
};
use crmd_core::{entry::Entry, journal::JournalRecord};
use protocol::{fencing::Grade, request::Request};

#[test]
fn the_connection_of_another_node_does_not_wait() {
    let connection = |role: &str| {
        let xml = format!(
            r#"<primitive id="r" class="ocf" provider="pacemaker" type="remote"><meta_attributes id="m">
            <nvpair id="role" name="target-role" value="{role}"/></meta_attributes></primitive>"#
        );
        change("modify", "resources", &xml)
    };
    let mut stage = with_remote();
    stage.ask(connection("Stopped"));
    stage.pass(5_000);
    stage.heard.remove("x");
    stage.lead(stage.term + 1);
    stage.pass(20_000);
    assert!(stage.starts().is_empty());
    stage.ask(connection("Started"));
    stage.pass(5_000);
    assert_eq!(stage.starts().len(), 1);
}

#[test]
fn a_clone_is_in_doubt_there_although_it_runs_elsewhere() {
    let mut stage = with_remote();
    for resource in [
        r#"<primitive id="plain" class="ocf" provider="heartbeat" type="Dummy"/>"#,
        r#"<clone id="copies"><primitive id="copy" class="ocf" provider="heartbeat" type="Dummy"/></clone>"#,
    ] {
        stage.ask(change("create", "resources", resource));
    }
    stage.pass(5_000);
    stage.journal.clear();
    stage.heard.remove("x");
    stage.lead(stage.term + 1);
    stage.pass(20_000);
    let lists = stage.journal.iter().filter_map(|record| match record {
        JournalRecord::Attribute { name, value } if name.ends_with("systole-doubts") => {
            value.as_deref()
        }
        _ => None,
    });
    let doubts = Vec::from_iter(lists.flat_map(str::split_whitespace));
    assert!(doubts.contains(&"x/copy"), "{doubts:?}");
    assert!(!doubts.contains(&"x/plain"), "{doubts:?}");
}

/// It is not admitted without a connection, which does not start while the node has to be fenced.
#[test]
fn a_boot_ends_what_a_remote_node_has_left_running() {
    let failed = r#"<lrm_resource id="r" class="ocf" provider="heartbeat" type="Dummy"><lrm_rsc_op id="r_last_0"
        operation="stop" call-id="2" rc-code="1" op-status="0" interval="0"/></lrm_resource>"#;
    let mut stage = with_remote();
    stage.ask(change("delete", "resources", r#"<primitive id="x"/>"#));
    stage.pass(5_000);
    stage.fences_with = Some(Grade::Asked);
    stage.apply(Entry::Left {
        node: "x".into(),
        life: life(1, "x"),
        detached: vec![failed.to_owned()],
    });
    stage.lives.insert("x", (2, "x again", 1));
    stage.pass(10_000);
    let member = &stage.node.replicated().members["x"];
    assert!(member.detached.is_empty() && member.ended == 1);
}

/// The only member that can run the connection has booted, and the log takes its time to admit it again.
#[test]
fn a_remote_node_is_not_let_go_while_the_host_of_its_connection_is_being_admitted() {
    let mut stage = with_remote();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.heard.remove("b");
    stage.pass(20_000);
    stage.stalls = true;
    stage.statuses.remove("b");
    stage.lives.insert("b", (2, "b again", 1));
    stage.heard.insert("b");
    stage.pass(400);
    for node in ["c", "a"] {
        stage.ask(Request::Attribute {
            node: node.into(),
            name: "standby".to_owned(),
            value: Some("on".to_owned()),
        });
    }
    stage.pass(400);
    assert!(stage.ran.contains(&("x".to_owned(), "stop".to_owned())));
    let is_admission = |entry: &Entry| matches!(entry, Entry::Admitted { .. });
    assert!(stage.held.iter().any(is_admission), "{:?}", stage.held);
    stage.stalls = false;
    stage.commit_held();
    stage.pass(2_000);
    let is_leave = |entry: &Entry| matches!(entry, Entry::Left { .. });
    assert!(!stage.applied.iter().any(is_leave));
}
