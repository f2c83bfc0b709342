//! Members are upgraded one by one, and the feature level follows.

use super::stage::{SUPPORTS, Stage, TERM, change, option};
use crmd_core::{
    entry::{Entry, Ports},
    level::Level,
    request::Request,
    state::Replicated,
};

fn with_old(node: &'static str) -> Stage {
    let mut stage = Stage::new();
    stage.old.insert(node);
    stage.lead(TERM);
    stage.pass(3_000);
    stage
}

fn level(stage: &Stage) -> Level {
    stage.node.replicated().level()
}

/// The member's daemon is replaced by one of today's version.
fn upgrade(stage: &mut Stage, node: &'static str) {
    stage.old.remove(node);
    stage.lives.insert(node, (1, "", 2));
    stage.beat(node);
    stage.publish(node);
    stage.pass(1_000);
}

#[test]
fn the_level_is_raised_when_the_last_member_is_upgraded() {
    let mut stage = with_old("c");
    assert_eq!(level(&stage), Level::ONE);
    upgrade(&mut stage, "c");
    assert_eq!(level(&stage), Level::SUPPORTED);
}

#[test]
fn a_held_level_rises_only_when_it_is_released() {
    let mut stage = with_old("c");
    stage.ask(option("hold-feature-level", "true"));
    upgrade(&mut stage, "c");
    stage.pass(10_000);
    assert_eq!(level(&stage), Level::ONE);
    stage.ask(option("hold-feature-level", "false"));
    stage.pass(1_000);
    assert_eq!(level(&stage), Level::SUPPORTED);
}

#[test]
fn neither_a_replaced_configuration_nor_an_invalid_value_ends_the_hold() {
    let change = crate::stage::change;
    let mut stage = with_old("c");
    stage.ask(option("hold-feature-level", "true"));
    upgrade(&mut stage, "c");
    let ended = r#"<crm_config><cluster_property_set id="o">
        <nvpair id="hold-feature-level" name="hold-feature-level" value="false"/></cluster_property_set></crm_config>"#;
    stage.ask(change("replace", "crm_config", "<crm_config/>"));
    stage.ask(change("replace", "crm_config", ended));
    stage.ask(option("hold-feature-level", "ture"));
    stage.pass(10_000);
    assert_eq!(level(&stage), Level::ONE);
    let pair = r#"<nvpair id="hold-feature-level"/>"#;
    stage.ask(change("delete", "crm_config", pair));
    stage.pass(1_000);
    assert_eq!(level(&stage), Level::SUPPORTED);
}

#[test]
fn an_old_coordinator_raises_nothing() {
    let mut stage = Stage::new();
    stage.node.support_only(Level::ONE);
    stage.lead(TERM);
    stage.pass(3_000);
    assert_eq!(level(&stage), Level::ONE);
}

#[test]
fn a_member_that_is_down_holds_the_level_back_until_it_is_removed() {
    let mut stage = with_old("b");
    stage.heard.remove("c");
    stage.pass(10_000);
    upgrade(&mut stage, "b");
    assert_eq!(level(&stage), Level::ONE, "c may return with any version");
    stage.apply(Entry::MemberRemoved { node: "c".into() });
    stage.pass(1_000);
    assert_eq!(level(&stage), Level::SUPPORTED);
}

#[test]
fn no_level_is_proposed_while_a_node_joins() {
    let mut stage = with_old("c");
    let (digest, valid_s) = ("token".to_owned(), 60);
    stage.ask(Request::MakeToken { digest, valid_s });
    stage.stalls = true;
    stage.ask(Request::Join {
        digest: "token".to_owned(),
        key: "key".to_owned(),
        node: "d".into(),
        addresses: vec!["192.0.2.4".to_owned()],
        ports: Ports::default(),
        witness: false,
    });
    upgrade(&mut stage, "c");
    let is_held = |is: fn(&Entry) -> bool| stage.held.iter().any(is);
    assert!(is_held(|e| matches!(e, Entry::MemberAdded(_))));
    assert!(!is_held(|e| matches!(e, Entry::FeatureLevel { .. })));
}

#[test]
fn an_old_program_does_not_inherit_the_level_of_the_one_it_replaces() {
    let mut stage = with_old("b");
    stage.old.insert("c");
    stage.lives.insert("c", (1, "", 2));
    let journal = &mut stage.statuses.entry("c".to_owned()).or_default().attributes;
    journal.insert(SUPPORTS.to_owned(), "2 1".to_owned());
    stage.beat("c");
    stage.publish("c");
    upgrade(&mut stage, "b");
    assert_eq!(level(&stage), Level::ONE);
    let members = stage.node.view(stage.moment()).members;
    let supports: Vec<_> = members.iter().map(|m| m.supports).collect();
    let newest = Some(Level::SUPPORTED.number());
    assert_eq!(supports, [newest, newest, Some(1)]);
}

#[test]
fn the_level_is_never_lowered_and_a_later_one_is_not_decoded() {
    let mut state = Replicated::default();
    state.apply(1, &Entry::FeatureLevel { level: Level::TWO });
    state.apply(2, &Entry::FeatureLevel { level: Level::ONE });
    let snapshot = String::from_utf8(state.snapshot()).unwrap();
    let restored = Replicated::restore(snapshot.as_bytes()).unwrap();
    assert_eq!(restored.level(), Level::TWO);

    let later = snapshot.replace("\"level\":2", "\"level\":99");
    let error = Replicated::restore(later.as_bytes()).unwrap_err();
    assert!(error.to_string().contains("feature level 99"), "{error}");
    assert!(Level::of_snapshot(later.as_bytes()).is_err());
    assert!(serde_json::from_str::<Entry>(r#"{"FeatureLevel":{"level":99}}"#).is_err());
}

#[test]
fn no_join_changes_the_keys_of_fence_scsi_while_versions_are_mixed() {
    let mut stage = with_old("c");
    let scsi = r#"<primitive id="disk" class="stonith" type="fence_scsi"/>"#;
    stage.ask(change("create", "resources", scsi));
    let (digest, valid_s) = ("token".to_owned(), 60);
    stage.ask(Request::MakeToken { digest, valid_s });
    let join = |stage: &mut Stage| {
        stage.ask(Request::Join {
            digest: "token".to_owned(),
            key: "key".to_owned(),
            node: "bb".into(),
            addresses: vec!["192.0.2.4".to_owned()],
            ports: Ports::default(),
            witness: false,
        });
        stage.pass(1_000);
        Vec::from_iter(stage.node.view(stage.moment()).positions.into_values())
    };
    assert_eq!(join(&mut stage), [0, 1, 2]);
    assert!(format!("{:?}", stage.answers).contains("the key by which disk fences c"));
    upgrade(&mut stage, "c");
    assert_eq!(join(&mut stage), [0, 1, 3, 2]);
}
