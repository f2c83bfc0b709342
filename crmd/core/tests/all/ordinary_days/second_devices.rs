//! What the coordinator does beside a miswired device, and how members help it (24).

use super::{
    serving_on_b,
    stage::*,
    wiring::{miswired, reboot_b},
};
use crmd_core::message::Message;
use protocol::fencing::Grade;

#[test]
fn other_devices_are_still_tried() {
    let mut stage = miswired();
    let plugs = r#"<primitive id="plugs" class="stonith" type="lab"/>"#;
    stage.ask(change("create", "resources", plugs));
    stage.ask(reboot_b());
    assert_eq!(stage.fenced, ["b"]);
    assert_eq!(stage.fenced_without, [["power"]]);
}

#[test]
fn a_member_that_hears_the_next_life_does_not_contradict_the_device() {
    let mut stage = serving_on_b();
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.heard.remove("b");
    stage.elsewhere.insert("b");
    stage.pass(600);
    stage.ask(reboot_b());
    stage.pass(200);
    assert!(stage.node.replicated().members["b"].is_active());
    let question = Message::WhenHeard { node: "b".into() };
    assert!(stage.said.contains(&("c".into(), question)));
    let answer = Message::LastHeard {
        node: "b".into(),
        life_number: 2,
        silent_ms: 0,
    };
    stage.hear("c", answer);
    stage.pass(100);
    assert!(!stage.node.replicated().members["b"].is_active());
}

#[test]
fn a_member_says_when_it_has_last_heard_a_node() {
    let mut stage = serving_on_b();
    stage.heard.remove("b");
    stage.pass(400);
    stage.hear("c", Message::WhenHeard { node: "b".into() });
    let answer = Message::LastHeard {
        node: "b".into(),
        life_number: 1,
        silent_ms: 400,
    };
    assert!(stage.said.contains(&("c".into(), answer)));
}
