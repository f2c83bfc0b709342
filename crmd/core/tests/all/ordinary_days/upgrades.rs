//! The feature level rises once nothing keeps it down. Until it is one that this program serves, the cluster manages nothing.

use super::stage::{
    SUPPORTS, Stage, TERM, change, device, life, option, options, prefers, resource,
};
use crmd_core::{entry::Entry, input::Input, message::Message, state::Replicated};
use protocol::{
    fencing::Grade,
    level::Level,
    member::Ports,
    request::{Request, Response},
    settings::Settings,
};

/// Node a leads a cluster of this level, and hears these members. There is a resource to start, and a device to fence with.
fn leading_at(level: u32, heard: &[&'static str]) -> Stage {
    let mut stage = Stage::at_level(life(1, "a"), Settings::default(), level);
    (stage.obey, stage.fences_with) = (true, Some(Grade::VerifiedOff));
    stage.heard = heard.iter().copied().collect();
    stage.lead(TERM);
    stage.pass(1_000);
    for request in [options(), device(), resource(), prefers("a")] {
        stage.ask(request);
    }
    stage
}

fn level(stage: &Stage) -> Level {
    stage.node.replicated().level()
}

fn serves(stage: &Stage) -> bool {
    level(stage) == Level::SUPPORTED && stage.ran.contains(&("r".to_owned(), "start".to_owned()))
}

#[track_caller]
fn assert_nothing_is_managed(stage: &Stage) {
    assert!(level(stage) < Level::OLDEST_SERVED);
    assert_eq!(
        (stage.decisions, &stage.ran, &stage.fenced),
        (0, &vec![], &vec![])
    );
    let mut said = stage.said.iter();
    assert!(!said.any(|(_, it)| matches!(it, Message::Order { .. })));
    assert!(stage.took_over.is_empty() && stage.voters.is_empty());
}

fn concerns(stage: &Stage) -> String {
    format!("{:?}", stage.node.view(stage.moment()).concerns)
}

fn returns(stage: &mut Stage, node: &'static str) {
    stage.heard.insert(node);
    stage.beat(node);
    stage.publish(node);
    stage.pass(3_000);
}

fn admit(stage: &mut Stage, nodes: &[&str]) {
    for node in nodes {
        let (node, life) = ((*node).into(), life(1, node));
        stage.apply(Entry::Admitted { node, life });
    }
}

#[test]
fn a_cluster_of_any_level_that_starts_as_a_whole_raises_the_level_and_serves() {
    for from in 1..Level::SUPPORTED.number() {
        let mut stage = leading_at(from, &["b", "c"]);
        stage.pass(3_000);
        assert!(serves(&stage) && stage.fenced.is_empty(), "level {from}");
    }
}

#[test]
fn nothing_is_started_or_fenced_while_a_member_keeps_the_level_down() {
    for from in 1..Level::OLDEST_SERVED.number() {
        let mut stage = leading_at(from, &["b"]);
        admit(&mut stage, &["c"]);
        let entries = stage.applied.len();
        stage.pass(300_000);
        assert_nothing_is_managed(&stage);
        assert_eq!(stage.applied.len(), entries, "level {from}");
        assert!(concerns(&stage).contains("c is not heard"), "level {from}");
        returns(&mut stage, "c");
        assert!(serves(&stage) && stage.fenced.is_empty(), "level {from}");
    }
}

#[test]
fn a_fencing_waits_for_the_level_and_a_request_for_one_is_refused() {
    let mut stage = leading_at(6, &["b"]);
    stage.apply(Entry::FenceIntent {
        intent: "open".to_owned(),
        target: "c".into(),
        life_number: 1,
        action: "reboot".to_owned(),
        deadline_s: stage.moment().wall_s + 600,
        origin: "the cluster".to_owned(),
    });
    stage.tell(Input::Leader {
        term: TERM + 1,
        leader: None,
    });
    stage.lead(TERM + 2);
    stage.pass(10_000);
    stage.ask(Request::Fence {
        target: "b".into(),
        action: "off".to_owned(),
        timeout_ms: 60_000,
        origin: "root".to_owned(),
    });
    stage.pass(1_000);
    assert_nothing_is_managed(&stage);
    let answer = stage.answers.last().unwrap();
    assert!(
        matches!(answer, Response::Refused(it) if it.text.contains("feature level 6")),
        "{answer:?}"
    );
}

#[test]
fn a_member_that_is_down_keeps_the_level_down_until_it_is_removed() {
    let mut stage = leading_at(6, &["b"]);
    admit(&mut stage, &["c"]);
    stage.pass(30_000);
    stage.ask(Request::ConfirmDown {
        target: "c".into(),
        origin: "root".to_owned(),
    });
    stage.pass(1_000);
    assert_nothing_is_managed(&stage);
    stage.ask(Request::RemoveMember { node: "c".into() });
    stage.pass(3_000);
    assert!(serves(&stage));
    assert_eq!(stage.answers.last(), Some(&Response::Done));
}

#[test]
fn nobody_waits_in_vain_while_the_level_is_held() {
    let mut stage = leading_at(6, &["b"]);
    stage.ask(option("hold-feature-level", "true"));
    stage.pass(30_000);
    stage.answers.clear();
    stage.ask(Request::RemoveMember { node: "c".into() });
    stage.ask(Request::WaitIdle);
    assert_nothing_is_managed(&stage);
    let answers = &stage.answers[..];
    assert!(
        matches!(answers, [Response::Done, Response::Refused(it)] if it.text.contains("end the hold")),
        "{answers:?}"
    );
}

#[test]
fn the_rest_of_a_pair_fences_nobody_and_serves_after_a_takeover() {
    let mut stage = leading_at(6, &["b"]);
    stage.ask(option("hold-feature-level", "true"));
    stage.apply(Entry::MemberRemoved { node: "c".into() });
    let (voters, learners) = (vec![[1, 2].into()], [].into());
    stage.tell(Input::RaftMembers { voters, learners });
    admit(&mut stage, &["a", "b"]);
    stage.apply(Entry::Preferred {
        node: "a".into(),
        slowest_ms: 0,
        worth: [].into(),
    });
    stage.pass(3_000);
    stage.lose_b();
    stage.pass(120_000);
    assert!(stage.fenced.is_empty() && stage.took_over.is_empty());
    stage.ask(Request::TakeOver {
        origin: "root".to_owned(),
    });
    stage.pass(3_000);
    stage.ask(option("hold-feature-level", "false"));
    stage.pass(10_000);
    assert!(serves(&stage) && stage.fenced.is_empty());
}

#[test]
fn a_monitor_sets_its_attribute_while_the_level_is_too_low() {
    let mut stage = leading_at(6, &["b"]);
    stage.answers.clear();
    stage.ask(Request::Attribute {
        node: "b".into(),
        name: "master-r".to_owned(),
        value: Some("10".to_owned()),
    });
    assert_eq!(stage.answers, [Response::Done]);
    assert_eq!(stage.statuses["b"].attributes["master-r"], "10");
}

#[test]
fn a_node_that_was_never_admitted_can_stop_while_the_level_is_too_low() {
    let mut stage = leading_at(6, &["b"]);
    stage.ask(Request::Leave);
    stage.pass(1_000);
    assert!(stage.has_left);
}

#[test]
fn neither_a_replaced_configuration_nor_an_invalid_value_ends_the_hold() {
    let mut stage = leading_at(6, &["b"]);
    stage.ask(option("hold-feature-level", "true"));
    returns(&mut stage, "c");
    let ended = r#"<crm_config><cluster_property_set id="o">
        <nvpair id="hold-feature-level" name="hold-feature-level" value="false"/></cluster_property_set></crm_config>"#;
    stage.ask(change("replace", "crm_config", "<crm_config/>"));
    stage.ask(change("replace", "crm_config", ended));
    stage.ask(option("hold-feature-level", "ture"));
    stage.pass(60_000);
    assert_nothing_is_managed(&stage);
    assert!(concerns(&stage).contains("end the hold"));
    let pair = r#"<nvpair id="hold-feature-level"/>"#;
    stage.ask(change("delete", "crm_config", pair));
    stage.pass(3_000);
    assert!(serves(&stage));
}

#[test]
fn no_node_joins_while_the_level_is_too_low() {
    let mut stage = leading_at(6, &["b"]);
    let (digest, expires_s) = ("token".to_owned(), i64::MAX);
    stage.apply(Entry::TokenMade { digest, expires_s });
    stage.ask(Request::Join {
        digest: "token".to_owned(),
        key: "key".to_owned(),
        node: "d".into(),
        addresses: vec!["192.0.2.4".to_owned()],
        ports: Ports::default(),
        witness: false,
    });
    assert!(matches!(stage.answers.last(), Some(Response::Refused(_))));
    assert_eq!(stage.node.replicated().members.len(), 3);
}

#[test]
fn a_program_does_not_inherit_the_level_of_the_one_it_replaces() {
    let mut stage = leading_at(6, &["b"]);
    stage.lives.insert("c", (1, "", 2));
    let journal = &mut stage.statuses.entry("c".to_owned()).or_default().attributes;
    journal.insert(SUPPORTS.to_owned(), "7 1".to_owned());
    returns(&mut stage, "c");
    assert_nothing_is_managed(&stage);
    let members = stage.node.view(stage.moment()).members;
    let supports: Vec<_> = members.iter().map(|m| m.supports).collect();
    let newest = Some(Level::SUPPORTED.number());
    assert_eq!(supports, [newest, newest, None]);
}

#[test]
fn the_level_is_never_lowered_and_a_later_one_is_not_decoded() {
    let two = Level::try_from(2).unwrap();
    let mut state = Replicated::default();
    state.apply_entry(1, &Entry::FeatureLevel { level: two });
    state.apply_entry(2, &Entry::FeatureLevel { level: Level::ONE });
    let snapshot = String::from_utf8(state.snapshot()).unwrap();
    let restored = Replicated::restore(snapshot.as_bytes()).unwrap();
    assert_eq!(restored.level(), two);

    let later = snapshot.replace("\"level\":2", "\"level\":99");
    let error = Replicated::restore(later.as_bytes()).unwrap_err();
    assert!(error.to_string().contains("feature level 99"), "{error}");
    assert!(Level::of_snapshot(later.as_bytes()).is_err());
    assert!(serde_json::from_str::<Entry>(r#"{"FeatureLevel":{"level":99}}"#).is_err());
}

#[test]
fn no_removal_changes_the_keys_of_fence_scsi_before_the_positions_are_fixed() {
    let mut stage = leading_at(2, &["c"]);
    let scsi = r#"<primitive id="disk" class="stonith" type="fence_scsi"/>"#;
    stage.ask(change("create", "resources", scsi));
    stage.pass(30_000);
    stage.ask(Request::RemoveMember { node: "b".into() });
    assert!(format!("{:?}", stage.answers).contains("the key by which disk fences c"));
    assert_eq!(stage.node.replicated().members.len(), 3);
}
