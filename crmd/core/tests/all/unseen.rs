//! A resource whose history was erased holds up whatever could leave it running, or end it without a stop (safety.md, 8).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage::{Stage, change, device, life, member, option, options, order};
use crmd_core::{
    entry::Entry,
    input::Input,
    journal::JournalRecord,
    message::{Message, OrderKind},
};

const UNSEEN: &str = "private:systole-unseen";

/// The coordinator may start the resource elsewhere as soon as it has admitted the node again, before the node has learnt of that.
#[test]
fn a_node_that_has_left_tells_what_it_may_still_run() {
    let mut stage = Stage::serving();
    (stage.term, stage.leader) = (3, "b");
    let leader = Some("b".into());
    stage.tell(Input::Leader { term: 3, leader });
    stage.pass(1_000);
    let [mut start, mut forget] = [1, 2].map(|number| order(number, "r"));
    for message in [&mut start, &mut forget] {
        if let Message::Order { term, .. } = message {
            *term = 3;
        }
    }
    if let Message::Order { order, .. } = &mut forget {
        let resource = "r".to_owned();
        order.kind = OrderKind::Forget { resource };
    }
    stage.hear("b", start);
    stage.pass(1_000);
    assert_eq!(stage.starts(), ["a"]);
    stage.apply(Entry::Left {
        node: "a".into(),
        life: life(1, "a"),
        detached: Vec::new(),
    });
    stage.hear("b", forget);
    stage.pass(20_000);
    let told = stage.journal.iter().rev().find_map(|record| match record {
        JournalRecord::Attribute { name, value } if name == UNSEEN => Some(value.as_deref()),
        _ => None,
    });
    assert_eq!(told, Some(Some("r")));
}

fn stops_of_machine(stage: &Stage) -> usize {
    let is_stop = |resource: &str, operation: &str| (resource, operation) == ("vm", "stop");
    let ordered = stage.said.iter().filter(|(_, message)| match message {
        Message::Order { order, .. } => {
            matches!(&order.kind, OrderKind::Run { action, .. } if is_stop(&action.resource, &action.operation))
        }
        _ => false,
    });
    ordered.count() + stage.ran.iter().filter(|(r, o)| is_stop(r, o)).count()
}

/// The scheduler does not probe in a machine that it is about to stop, so the guest has to look by itself first.
#[test]
fn a_machine_is_not_stopped_before_its_guest_knows_what_it_runs() {
    let machine = |role: &str| {
        let xml = format!(
            r#"<primitive id="vm" class="ocf" provider="heartbeat" type="VM"><meta_attributes id="m">
            <nvpair id="guest" name="remote-node" value="x"/><nvpair id="role" name="target-role" value="{role}"/>
            </meta_attributes></primitive>"#
        );
        change("modify", "resources", &xml)
    };
    let tell = |stage: &mut Stage, unseen: Option<&str>| {
        let status = stage.statuses.entry("x".to_owned()).or_default();
        status.stamp.sequence += 1;
        match unseen {
            Some(names) => status
                .attributes
                .insert(UNSEEN.to_owned(), names.to_owned()),
            None => status.attributes.remove(UNSEEN),
        };
        stage.publish("x");
    };
    let mut stage = Stage::serving();
    for request in [
        options(),
        device(),
        option("last-man-standing", "false"),
        machine("Started"),
    ] {
        stage.ask(request);
    }
    stage.apply(Entry::MemberAdded(member("x", cib::remote::IDS_ABOVE + 1)));
    stage.heard.insert("x");
    stage.pass(5_000);
    assert!(stage.node.replicated().members["x"].is_active());
    tell(&mut stage, Some("r"));
    stage.ask(machine("Stopped"));
    stage.pass(8_000);
    assert_eq!(stops_of_machine(&stage), 0);
    tell(&mut stage, None);
    stage.pass(5_000);
    assert_eq!(stops_of_machine(&stage), 1);
    assert!(stage.fenced.is_empty() && stage.node.replicated().members["x"].left);
}
