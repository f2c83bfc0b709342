//! The nodes that a person's takeover has removed run again (safety.md, 21). Each side is played on a core of its own.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::stage::{self, Stage, device, life, member, option, options, prefers, resource};
use crmd_core::{entry::Entry, input::Input};
use protocol::{
    fencing::Grade,
    request::{Request, Response},
    sides::Speaker,
};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// r runs on a, in a cluster of a, b and c.
fn three() -> Stage {
    let mut stage = Stage::serving();
    for (raft_id, node) in [(2, "b"), (3, "c")] {
        stage.apply(Entry::TokenUsed {
            digest: String::new(),
            node: node.into(),
            key: format!("key-{node}"),
            raft_id,
            witness: false,
        });
    }
    for request in [options(), device(), resource(), prefers("a")] {
        stage.ask(request);
    }
    stage.pass(2_000);
    assert!(runs(&stage));
    stage.fences_with = Some(Grade::VerifiedOff);
    stage
}

fn take_over(stage: &mut Stage) {
    let origin = "root".to_owned();
    stage.ask(Request::TakeOver { origin });
    stage.pass(3_000);
}

/// Node a has taken over without b and c, and serves.
fn survivor() -> Stage {
    let mut stage = three();
    stage.heard.clear();
    stage.stalls = true;
    stage.pass(30_000);
    stage.held.clear();
    take_over(&mut stage);
    assert_eq!(stage.took_over, [[2, 3].into()]);
    assert!(runs(&stage));
    stage
}

/// Node a has booted with the disk of `before`, hears these members, and leads.
fn booted(before: &Stage, heard: &[&'static str]) -> Stage {
    let mut stage = Stage::in_life(life(2, "a2"));
    (stage.obey, stage.fences_with) = (true, Some(Grade::VerifiedOff));
    stage.heard = heard.iter().copied().collect();
    stage
        .node
        .install_snapshot(&before.node.snapshot())
        .unwrap();
    stage.index = before.index;
    let memory = serde_json::to_string(&before.standing.memory).unwrap();
    stage
        .node
        .recall_sides(serde_json::from_str(&memory).unwrap());
    let members = stage.node.replicated().members.values();
    let voters = vec![members.map(|m| m.member.raft_id).collect()];
    let learners = BTreeSet::new();
    stage.tell(Input::RaftMembers { voters, learners });
    stage.lead(before.term + 1);
    stage
}

fn runs(stage: &Stage) -> bool {
    let mut of_r = stage
        .ran
        .iter()
        .filter(|(r, op)| r == "r" && op != "monitor");
    of_r.next_back().is_some_and(|(_, op)| op == "start")
}

fn hear_with(stage: &mut Stage, from: &str, key: &str, report: &Value) {
    let is_member = stage.node.replicated().members.contains_key(from);
    let speaker = Speaker::new(from.into(), key.to_owned(), is_member);
    let report = serde_json::from_value(report.clone()).unwrap();
    stage.tell(Input::SideHeard {
        from: speaker,
        report,
    });
}

fn hear(stage: &mut Stage, from: &str, report: &Value) {
    hear_with(stage, from, &format!("key-{from}"), report);
}

/// The takeover with which c has removed a and b.
fn of_c(given_up_for: Option<&str>) -> Value {
    json!({"index": 90, "kept": {"c": 3}, "removed": {"a": 1, "b": 2}, "given_up_for": given_up_for})
}

fn concerns(stage: &Stage) -> String {
    let concerns = stage.node.view(stage.moment()).concerns.into_iter();
    concerns
        .map(|c| format!("{}: {}; {}\n", c.kind, c.what, c.next))
        .collect()
}

fn stays_idle(stage: &mut Stage) {
    stage.pass(60_000);
    assert_eq!((stage.fenced.len(), stage.starts().len()), (0, 0));
}

#[test]
fn a_removed_majority_neither_fences_nor_starts_and_remembers_that() {
    let mut unaware = booted(&three(), &["b"]);
    unaware.pass(60_000);
    assert!(
        runs(&unaware) && unaware.fenced == ["c"],
        "nothing else holds it back"
    );

    for (from, report) in [
        ("c", json!({"own": of_c(None)})),
        ("b", json!({"heard": of_c(None)})),
    ] {
        let mut stage = booted(&three(), &["b"]);
        stage.pass(5_000);
        hear(&mut stage, from, &report);
        stays_idle(&mut stage);
        assert!(concerns(&stage).contains("on c: systole cluster rejoin a"));
        assert_eq!(stage.node.may_rejoin(), Ok(()));
        stage.ask(Request::Fence {
            target: "c".into(),
            action: "reboot".to_owned(),
            timeout_ms: 1_000,
            origin: "root".to_owned(),
        });
        assert!(matches!(stage.answers.last(), Some(Response::Refused(_))));

        let mut again = booted(&stage, &["b"]);
        stays_idle(&mut again);
        // c has met nodes of this side that serve. An older report, passed on by b, does not undo that.
        hear(&mut again, "c", &json!({"own": of_c(Some("b"))}));
        hear(&mut again, "b", &json!({"heard": of_c(None)}));
        again.pass(60_000);
        assert!(runs(&again));
    }
}

#[test]
fn a_side_that_gives_way_has_no_power_whatever_the_policy() {
    let origin = || "root".to_owned();
    for policy in ["stop", "freeze", "ignore"] {
        let mut before = three();
        before.ask(option("no-quorum-policy", policy));
        let mut stage = booted(&before, &["b"]);
        hear(&mut stage, "c", &json!({"own": of_c(None)}));
        stage.pass(5_000);
        let index = stage.index;
        for request in [
            option("maintenance-mode", "true"),
            Request::MakeToken {
                digest: "digest".to_owned(),
                valid_s: 60,
            },
            Request::ConfirmDown {
                target: "c".into(),
                origin: origin(),
            },
            Request::RemoveMember { node: "c".into() },
        ] {
            stage.ask(request);
            let answer = format!("{:?}", stage.answers.last());
            assert!(
                answer.contains("the other side of a takeover"),
                "{policy}: {answer}"
            );
        }
        stays_idle(&mut stage);
        assert_eq!(stage.index, index, "{policy}");
    }
}

#[test]
fn the_removed_side_takes_over_only_from_a_survivor_that_is_silent() {
    let mut stage = booted(&three(), &[]);
    for _ in 0..30 {
        hear(&mut stage, "c", &json!({"own": of_c(None), "serves": true}));
        stage.pass(1_000);
    }
    take_over(&mut stage);
    assert!(stage.took_over.is_empty());
    stage.pass(5_000);
    take_over(&mut stage);
    assert_eq!(stage.took_over, [[2, 3].into()]);
}

#[test]
fn a_survivor_that_has_given_way_cannot_forget_its_rivals() {
    let mut stage = survivor();
    hear(&mut stage, "b", &json!({"serves": true}));
    for node in ["b", "c"] {
        stage.ask(Request::RemoveMember { node: node.into() });
        assert!(matches!(stage.answers.last(), Some(Response::Refused(_))));
    }
    stage.pass(10_000);
    assert!(!runs(&stage));
}

#[test]
fn forgotten_nodes_are_still_told_but_no_longer_believed() {
    let mut stage = survivor();
    for node in ["b", "c"] {
        stage.ask(Request::RemoveMember { node: node.into() });
    }
    let told = json!(booted(&stage, &[]).standing.report);
    assert_eq!(told["own"]["removed"], json!({"b": 2, "c": 3}));
    for _ in 0..4 {
        hear(&mut stage, "b", &json!({"serves": true}));
        stage.pass(2_000);
    }
    assert!(runs(&stage) && stage.standing.to_ask.is_empty());
    assert!(concerns(&stage).contains("says that it serves"));
}

#[test]
fn a_forgotten_side_gives_way_or_says_that_both_serve() {
    let mut own = of_c(None);
    own["forgotten"] = json!(["a", "b"]);
    let mut idle = booted(&three(), &["b"]);
    hear(&mut idle, "c", &json!({"own": own}));
    stays_idle(&mut idle);
    assert!(concerns(&idle).contains("on a: systole cluster leave"));

    let mut serving = three();
    hear(&mut serving, "c", &json!({"own": own}));
    serving.pass(20_000);
    assert!(runs(&serving) && concerns(&serving).contains("may be running twice"));
}

#[test]
fn the_takeover_of_a_node_that_was_removed_here_means_nothing() {
    let mut before = three();
    before.heard.remove("c");
    before.apply(Entry::MemberRemoved { node: "c".into() });
    let mut stage = booted(&before, &["b"]);
    hear(&mut stage, "c", &json!({"own": of_c(None), "serves": true}));
    hear(&mut stage, "b", &json!({"heard": of_c(None)}));
    stage.pass(30_000);
    assert!(runs(&stage));
}

#[test]
fn a_removed_side_that_serves_goes_on_and_says_so() {
    let mut stage = three();
    hear(&mut stage, "c", &json!({"own": of_c(None), "serves": true}));
    stage.tell(Input::Disowned { by: "c".into() });
    stage.pass(20_000);
    assert!(runs(&stage) && stage.node.may_rejoin().is_err());
    assert_eq!(json!(stage.standing.report)["serves"], true);
    assert!(concerns(&stage).contains("takeover: c has removed the other nodes"));
}

#[test]
fn a_removed_node_without_a_quorum_stops_whatever_the_policy() {
    let mut stage = three();
    stage.ask(option("no-quorum-policy", "freeze"));
    stage.heard.clear();
    stage.pass(30_000);
    assert!(runs(&stage));
    hear(&mut stage, "c", &json!({"own": of_c(None), "serves": true}));
    stage.pass(1_000);
    assert!(!runs(&stage) && !stage.has_left);
}

#[test]
fn a_survivor_that_boots_asks_the_removed_nodes_for_a_bounded_time() {
    let before = survivor();
    let mut unanswered = booted(&before, &[]);
    assert_eq!(unanswered.standing.to_ask, [member("b", 2), member("c", 3)]);
    unanswered.pass(19_000);
    assert!(!runs(&unanswered));
    unanswered.pass(3_000);
    assert!(runs(&unanswered));

    let mut answered = booted(&before, &[]);
    let gives_way = json!({"heard": json!(before.standing.report)["own"]});
    for node in ["b", "c"] {
        hear(&mut answered, node, &gives_way);
    }
    answered.pass(3_000);
    assert!(runs(&answered));
    assert!(concerns(&answered).contains("on a: systole cluster rejoin b"));

    let mut too_late = booted(&before, &[]);
    too_late.pass(5_000);
    hear(&mut too_late, "b", &json!({"serves": true}));
    stays_idle(&mut too_late);
}

#[test]
fn if_both_sides_serve_the_survivor_stops_until_a_person_decides() {
    let (mut stage, serves) = (survivor(), json!({"serves": true}));
    hear_with(&mut stage, "b", "another key", &serves);
    stage.pass(3_000);
    assert!(runs(&stage), "that was not b");

    hear(&mut stage, "b", &serves);
    stage.pass(2_000);
    assert!(!runs(&stage));
    assert!(concerns(&stage).contains("rejected: b serves although"));
    assert_eq!(json!(stage.standing.report)["own"]["given_up_for"], "b");
    take_over(&mut stage);
    assert_eq!(stage.took_over.len(), 1, "b has just been heard");

    let mut again = booted(&stage, &[]);
    stays_idle(&mut again);
    // Raft deposes this leader before it applies a takeover, so no proposal comes between the takeover's entries.
    let (term, leader) = (again.term, None);
    again.tell(Input::Leader { term, leader });
    take_over(&mut again);
    assert!(runs(&again));
    assert_eq!(again.standing.to_ask.len(), 2);
}

#[test]
fn of_two_sides_that_have_removed_each_other_one_goes_on() {
    for (removed, serves, goes_on) in [
        (json!({"a": 1, "b": 2}), true, true),
        (json!({"a": 1}), true, false),
        (json!({"a": 1}), false, true),
    ] {
        let mut stage = survivor();
        let own = json!({"index": 90, "kept": {"c": 3}, "removed": removed});
        hear(&mut stage, "c", &json!({"own": own, "serves": serves}));
        stage.pass(3_000);
        assert_eq!(runs(&stage), goes_on, "{own} {serves}");
    }
}

#[test]
fn of_two_such_sides_the_one_that_was_forgotten_gives_way() {
    let mut stage = survivor();
    let own = json!({"index": 90, "kept": {"c": 3}, "removed": {"a": 1, "b": 2}, "forgotten": ["a", "b"]});
    hear(&mut stage, "c", &json!({"own": own}));
    stage.pass(3_000);
    assert!(!runs(&stage));
}

#[test]
fn a_removed_node_returns_with_its_copies_held_or_is_forgotten() {
    let mut stage = survivor();
    let database = r#"<clone id="db-clone"><meta_attributes id="m"><nvpair id="pr" name="promotable" value="true"/></meta_attributes><primitive id="db" class="ocf" provider="systole" type="Stateful"/></clone>"#;
    stage.ask(stage::change("create", "resources", database));
    stage.pass(3_000);
    let constraints = |stage: &Stage| {
        let configuration = stage.node.configuration().child("configuration").unwrap();
        configuration.child("constraints").unwrap().to_xml_compact()
    };
    assert!(!constraints(&stage).contains("db-clone"));

    stage.ask(Request::RemoveMember { node: "c".into() });
    hear(&mut stage, "c", &json!({"serves": true}));
    stage.apply(Entry::MemberAdded(member("b", 4)));
    stage.pass(3_000);
    assert!(runs(&stage) && stage.standing.to_ask.is_empty());
    let held = constraints(&stage);
    assert!(
        held.contains("db-clone") && held.contains(r#""b""#),
        "{held}"
    );
}
