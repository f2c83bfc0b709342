//! A ticket whose grant has expired starts nothing, and stops nothing.

#![allow(clippy::unwrap_used)] // nothing here but tests

use crate::stage::{Stage, change, device, options, prefers, resource};

/// r needs a ticket that was granted a minute ago, and that expires this many seconds from now.
fn granted_for(seconds: i64) -> Stage {
    let mut stage = Stage::coordinating();
    stage.obey = true;
    let now_s = stage.moment().wall_s;
    let (since_s, until_s) = (now_s - 60, now_s + seconds);
    let ticket = format!(
        r#"<tickets><ticket_state id="t" granted="true" last-granted="{since_s}" expires="{until_s}"/></tickets>"#
    );
    let needs = r#"<rsc_ticket id="needs" rsc="r" ticket="t"/>"#;
    // Nothing starts before there is a fence device.
    for request in [
        resource(),
        prefers("b"),
        change("create", "constraints", needs),
        change("create", "status", &ticket),
        device(),
    ] {
        stage.ask(request);
    }
    stage.pass(3_000);
    stage
}

fn is_granted(stage: &Stage) -> bool {
    let ticket = stage.node.replicated().cib.find_id("t").unwrap();
    ticket.attr("granted") == Some("true")
}

#[test]
fn an_expired_grant_is_revoked_before_anything_starts() {
    let stage = granted_for(-1);
    assert!(!stage.starts().contains(&"b"));
    assert!(!is_granted(&stage));
}

#[test]
fn a_later_grant_by_hand_does_not_expire() {
    assert!(is_granted(&granted_for(-61)));
}

#[test]
fn a_ticket_in_use_is_left_to_its_manager() {
    let mut stage = granted_for(10);
    assert!(stage.starts().contains(&"b"));
    stage.pass(20_000);
    stage.ask(options());
    stage.pass(3_000);
    assert!(is_granted(&stage));
}
