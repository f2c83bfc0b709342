//! Whatever the cluster cannot mend by itself is shown, and alerted once.

use super::*;
use protocol::settings::Settings;
use stage::pager;

/// The kind and the node of each concern.
fn shown(stage: &Stage) -> Vec<String> {
    let concerns = stage.node.view(stage.moment()).concerns;
    concerns
        .iter()
        .map(|c| format!("{} {}", c.kind, c.node))
        .collect()
}

/// Lets a minute and a half pass, after which exactly this is shown, and was alerted with these words.
fn ends_in(stage: &mut Stage, concern: &str, words: &str) {
    stage.pass(90_000);
    assert_eq!(shown(stage), [concern]);
    let alerts = stage
        .alerts
        .iter()
        .filter(|a| a.contains("waiting for a person"));
    let alerts: Vec<&String> = alerts.collect();
    assert!(
        matches!(alerts[..], [only] if only.contains(words)),
        "{alerts:#?}"
    );
}

fn paged(mut stage: Stage) -> Stage {
    stage.ask(pager());
    stage
}

#[test]
fn a_failover_that_works_needs_nobody() {
    let mut stage = paged(serving_on_b());
    stage.fences_with = Some(Grade::VerifiedOff);
    stage.heard.remove("b");
    stage.pass(90_000);
    assert_eq!(shown(&stage), [""; 0]);
    assert!(
        !stage.alerts.iter().any(|a| a.contains("waiting")),
        "{:?}",
        stage.alerts
    );
    assert!(
        stage
            .logged
            .contains(&"b was fenced by power (verified off)".to_owned())
    );
}

#[test]
fn a_node_that_reboots_was_not_fenced() {
    let mut stage = serving_on_b();
    stage.lives.insert("b", (2, "next", 1));
    stage.pass(30_000);
    assert_eq!(stage.node.replicated().members["b"].ended, 1);
    assert!(
        !stage.logged.iter().any(|line| line.contains("was fenced")),
        "{:?}",
        stage.logged
    );
}

#[test]
fn a_lost_node_that_nothing_proves_down_needs_a_person() {
    let pause = Request::PauseFencing {
        node: None,
        for_ms: 3_600_000,
        refuses: false,
        reason: "new switches".to_owned(),
        origin: "root".to_owned(),
    };
    let frozen = vec![option("no-quorum-policy", "freeze"), fencing_off()];
    for (requests, words) in [
        (vec![], "no device has proven it down"),
        (vec![pause], "fencing is out of service"),
        (
            vec![option("maintenance-mode", "true")],
            "in maintenance mode",
        ),
        (frozen, "fencing is disabled"),
    ] {
        let mut stage = paged(serving_on_b());
        stage.fails_to_fence = true;
        requests.into_iter().for_each(|request| stage.ask(request));
        stage.heard.remove("b");
        ends_in(&mut stage, "fencing b", words);
        stage.ask(Request::ConfirmDown {
            target: "b".into(),
            origin: "root".to_owned(),
        });
        stage.pass(1_000);
        assert_eq!(shown(&stage), [""; 0], "{words}");
    }
}

#[test]
fn one_of_two_that_cannot_fence_the_other_says_so_without_a_quorum() {
    let mut stage = paged(Stage::pair());
    stage.fails_to_fence = true;
    stage.lose_b();
    stage.pass(90_000);
    let count = |words: &str| stage.alerts.iter().filter(|a| a.contains(words)).count();
    assert_eq!(
        count("node b waiting for a person"),
        1,
        "{:#?}",
        stage.alerts
    );
    assert_eq!(count("failed: it does not answer"), stage.fenced.len());
    assert!(!stage.fenced.is_empty());
}

#[test]
fn a_minority_says_that_it_has_no_quorum() {
    let mut stage = paged(serving_on_b());
    stage.heard.clear();
    stage.stalls = true;
    ends_in(&mut stage, "quorum a", "a has no quorum");
}

#[test]
fn commits_that_do_not_progress_are_told_until_they_do() {
    let mut stage = paged(serving_on_b());
    stage.stalls = true;
    stage.ask(option("batch-limit", "7"));
    ends_in(&mut stage, "commits a", "gets committed");
    stage.stalls = false;
    stage.commit_held();
    stage.pass(1_000);
    assert_eq!(shown(&stage), [""; 0]);
}

#[test]
fn a_member_that_the_log_does_not_reach_says_so() {
    let mut stage = paged(serving_on_b());
    (stage.leader, stage.term) = ("b", 3);
    let leader = Some("b".into());
    stage.tell(Input::Leader { term: 3, leader });
    stage.hear(
        "b",
        Message::Ask {
            term: 3,
            next_order: 1,
        },
    );
    let status = stage.statuses.get_mut("b").unwrap();
    status.stamp.sequence += 1;
    let committed = (stage.index + 1).to_string();
    status
        .attributes
        .insert("private:systole-committed".to_owned(), committed);
    stage.publish("b");
    ends_in(&mut stage, "behind a", "out of date");
    stage.apply(Entry::Blank);
    assert_eq!(shown(&stage), [""; 0]);
}

#[test]
fn a_watchdog_that_is_refused_is_told() {
    let settings = Settings {
        watchdog_timeout_ms: 5_000,
        ..Settings::default()
    };
    let mut stage = Stage::with(life(1, "a"), settings);
    stage.refuses_watchdog = true;
    stage.lead(TERM);
    stage.pass(400);
    ends_in(&mut paged(stage), "watchdog a", "cannot use the watchdog");
}

#[test]
fn a_missing_secret_is_told() {
    let mut stage = paged(serving_on_b());
    stage.ask(Request::Attribute {
        node: "a".into(),
        name: "private:systole-missing-secrets".to_owned(),
        value: Some("password of r".to_owned()),
    });
    ends_in(&mut stage, "secret a", "password of r");
}

#[test]
fn a_resource_that_the_cluster_has_given_up_on_needs_a_person() {
    let only_on_a = || {
        let mut stage = paged(Stage::serving());
        stage.ask(options());
        stage.ask(fencing_off());
        stage.ask(option("symmetric-cluster", "false"));
        stage.ask(resource());
        stage
    };
    let mut stage = only_on_a();
    stage.failing.insert("r");
    stage.ask(prefers("a"));
    ends_in(&mut stage, "resource a", "no node left to start it on");

    let mut stage = only_on_a();
    let from_template = r#"<primitive id="r"><meta_attributes id="m"><nvpair id="m1" name="systole-service" value="r"/><nvpair id="m2" name="failure-timeout" value="1h"/></meta_attributes></primitive>"#;
    stage.ask(stage::change("modify", "resources", from_template));
    stage.failing.insert("r");
    stage.ask(prefers("a"));
    ends_in(&mut stage, "resource a", "no node left to start it on");

    let mut stage = only_on_a();
    stage.stuck.insert("r");
    stage.ask(prefers("a"));
    stage.ask(option("stop-all-resources", "true"));
    ends_in(&mut stage, "resource a", "r is blocked on a");
}
