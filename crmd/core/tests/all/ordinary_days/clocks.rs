//! Wall clocks that are set, or differ between nodes (28).

use super::*;
use protocol::request::Response;
use stage::pager;

const STEPS_S: [i64; 4] = [-7_200, -15, 100, 7_200];

/// r runs on a and is monitored every second. Its failures expire after a minute.
fn monitored_on(node: &str) -> Stage {
    let mut stage = Stage::serving();
    let r = r#"<primitive id="r" class="ocf" provider="heartbeat" type="Dummy">
        <meta_attributes id="m"><nvpair id="t" name="failure-timeout" value="60s"/></meta_attributes>
        <operations><op id="o1" name="monitor" interval="1s"/></operations></primitive>"#;
    let stopped = option("stop-all-resources", "true");
    for request in [
        options(),
        stopped,
        device(),
        pager(),
        change("create", "resources", r),
        prefers(node),
    ] {
        stage.ask(request);
    }
    stage.ask(option("stop-all-resources", "false"));
    stage.pass(3_000);
    assert_eq!(stage.starts(), [node]);
    stage
}

fn has_fail_count(stage: &Stage) -> bool {
    stage.node.document().to_xml().contains("fail-count-r")
}

#[test]
fn a_service_that_crashes_after_a_step_is_restarted() {
    for by_s in STEPS_S {
        let mut stage = monitored_on("a");
        stage.ahead_s = by_s;
        stage.pass(2_000);
        assert_eq!(
            stage.starts(),
            ["a"],
            "the step by {by_s} s disturbs nothing"
        );
        stage.crashed.insert("r");
        stage.pass(3_000);
        assert_eq!(stage.starts(), ["a", "a"], "{by_s} s");
    }
}

#[test]
fn a_failure_expires_after_its_time_whatever_the_clock_does() {
    for by_s in STEPS_S {
        let mut stage = monitored_on("a");
        stage.crashed.insert("r");
        stage.pass(10_000);
        stage.ahead_s = by_s;
        stage.pass(40_000);
        assert!(has_fail_count(&stage), "{by_s} s");
        stage.pass(20_000);
        assert!(!has_fail_count(&stage), "{by_s} s");
    }
}

#[test]
fn a_failure_on_a_node_whose_clock_is_behind_is_not_taken_for_expired() {
    let mut stage = monitored_on("b");
    let now = stage.moment();
    let at_s = now.wall_s - 7_200;
    let zero_s = at_s - i64::try_from(now.mono_ms / 1_000).unwrap();
    let status = stage.statuses.get_mut("b").unwrap();
    status.stamp.sequence += 1;
    let attributes = [
        ("private:systole-clock", zero_s),
        ("fail-count-r#monitor_1000", 1),
        ("last-failure-r#monitor_1000", at_s),
    ];
    status
        .attributes
        .extend(attributes.map(|(name, value)| (name.to_owned(), value.to_string())));
    let history = cib::Element::parse(&status.resources["r"]).unwrap();
    let digest = history
        .children()
        .find_map(|e| e.attr("op-digest"))
        .unwrap();
    let failure = format!(
        r#"<lrm_rsc_op id="r_last_failure_0" operation="monitor" interval="1000" call-id="{}" rc-code="7" op-status="0"
        transition-key="1:1:0:x" transition-magic="0:7;1:1:0:x" op-digest="{digest}" last-rc-change="{at_s}"/></lrm_resource>"#,
        status.stamp.sequence
    );
    let history = status.resources["r"].replace("</lrm_resource>", &failure);
    status.resources.insert("r".to_owned(), history);
    stage.publish("b");
    stage.pass(2_000);
    assert_eq!(stage.starts(), ["b", "b"]);
    assert!(has_fail_count(&stage));
}

#[test]
fn a_fencing_after_a_step_is_alerted_and_shown() {
    for by_s in STEPS_S {
        let mut stage = monitored_on("a");
        stage.fences_with = Some(Grade::VerifiedOff);
        for node in ["b", "c"] {
            stage.heard.remove(node);
            stage.pass(30_000);
            stage.lives.insert(node, (2, "next", 1));
            stage.heard.insert(node);
            stage.pass(5_000);
            stage.ask(Request::FenceHistory { target: None });
            let Some(Response::FenceHistory(shown)) = stage.answers.pop() else {
                panic!("no history");
            };
            assert_eq!(
                Vec::from_iter(shown.iter().map(|r| &*r.target)),
                [node],
                "{by_s} s"
            );
            let alerts = stage
                .alerts
                .iter()
                .filter(|a| a.starts_with(&format!("fencing {node}")));
            assert_eq!(alerts.count(), 1, "{by_s} s: {:?}", stage.alerts);
            stage.ask(Request::ForgetFencing { target: None });
            stage.ahead_s = by_s;
        }
    }
}

#[test]
fn a_clock_that_is_set_back_does_not_prolong_a_token() {
    for by_s in [-7_200, -15] {
        let mut stage = Stage::coordinating();
        let digest = "d".to_owned();
        stage.ask(Request::MakeToken {
            digest,
            valid_s: 30,
        });
        stage.ahead_s = by_s;
        stage.pass(20_000);
        assert!(
            stage.node.token_ends_s()["d"] > stage.moment().wall_s,
            "{by_s} s"
        );
        stage.pass(12_000);
        assert!(
            stage.node.token_ends_s()["d"] <= stage.moment().wall_s,
            "{by_s} s"
        );
        let in_the_log_s = stage.node.replicated().tokens["d"].expires_s;
        assert!(
            in_the_log_s <= stage.moment().wall_s,
            "also for a daemon that starts later"
        );
    }
}
