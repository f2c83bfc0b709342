//! The promotion of a copy of Redis waits neither for a sound copy's stop nor for a failed copy's start.

use crate::small::{NOW_S, STATEFUL, Small, digest, history};
use scheduler::graph::Action;
use std::collections::BTreeSet;

const REDIS: &str = r#"class="ocf" provider="systole" type="redis""#;
const BAN: &str = r#"<rsc_location id="ban" rsc="cache" node="alpha" score="-INFINITY"/>"#;

/// The status of a copy with this promotion score whose last operation has ended like this, after so many failures.
fn copy(agent: &str, (operation, rc): (&str, u8), score: &str, failures: u32) -> String {
    let last = history("server", agent, operation, rc, &digest());
    format!(
        r#"<nvpair id="s" name="master-server" value="{score}"/>
        <nvpair id="f" name="fail-count-server#monitor_1000" value="{failures}"/>|{last}"#
    )
}

fn cluster<R>(agent: &str, both: [String; 2], constraints: &str, ask: impl Fn(Small) -> R) -> R {
    let meta = ["promotable=true", "notify=true", "move-after-failures=1"];
    let pairs = meta.iter().filter_map(|it| it.split_once('='));
    let pairs = pairs.map(|(n, v)| format!(r#"<nvpair id="{n}" name="{n}" value="{v}"/>"#));
    let resources = format!(
        r#"<clone id="cache"><meta_attributes id="m">{}</meta_attributes><primitive id="server" {agent}>
        <operations><op id="o" name="monitor" interval="1s" role="Promoted"/></operations></primitive></clone>
        <primitive id="base" {STATEFUL}/>"#,
        String::from_iter(pairs)
    );
    let [alpha, beta] = both;
    ask(Small {
        options: &[
            ("stonith-enabled", "false"),
            ("enable-startup-probes", "false"),
        ],
        nodes: &["alpha", "beta"],
        resources: &resources,
        constraints,
        status: &[("alpha", alpha), ("beta", beta)],
        ..Small::default()
    })
}

/// The operations on the copies, in the only order that the graph allows.
fn steps(small: Small) -> Vec<String> {
    let mut left = scheduler::schedule(&small.cib(), NOW_S).graph.synapses;
    let (mut done, mut steps) = (BTreeSet::new(), Vec::new());
    let name = |it: &Action| {
        let is_copy = it.resource.as_ref()?.id.starts_with("server");
        let is_step = ["demote", "stop", "start", "promote", "monitor"].contains(&&*it.operation);
        (is_copy && is_step)
            .then(|| format!("{} {}", it.operation, it.node.as_deref().unwrap_or("-")))
    };
    while !left.is_empty() {
        let is_ready =
            |it: &mut scheduler::graph::Synapse| it.inputs.iter().all(|input| done.contains(input));
        let ready = Vec::from_iter(left.extract_if(.., is_ready).flat_map(|it| it.actions));
        assert!(!ready.is_empty(), "the graph has a loop");
        done.extend(ready.iter().map(|it| it.id));
        let names = Vec::from_iter(ready.iter().filter_map(name));
        steps.extend((!names.is_empty()).then(|| names.join(" and ")));
    }
    steps
}

fn leaving(agent: &str, last: (&str, u8), other: (&str, u8), constraints: &str) -> Vec<String> {
    let both = [copy(agent, last, "10", 0), copy(agent, other, "100", 0)];
    cluster(agent, both, &format!("{BAN}{constraints}"), steps)
}

#[test]
fn a_primary_that_leaves_is_stopped_once_its_successor_is_promoted_and_monitored() {
    let all = ["demote alpha", "promote beta", "monitor beta", "stop alpha"];
    let (promoted, demoted, started) = (("promote", 0), ("demote", 0), ("start", 0));
    assert_eq!(leaving(REDIS, promoted, started, ""), all);
    // A new decision may come after any step.
    assert_eq!(leaving(REDIS, demoted, started, ""), all[1..]);
    assert_eq!(leaving(REDIS, demoted, promoted, ""), all[2..]);
    let after_base = r#"<rsc_order id="o1" first="base" then="cache" kind="Optional"/>"#;
    assert_eq!(leaving(REDIS, promoted, started, after_base), all);
}

#[test]
fn it_is_stopped_first_if_that_may_matter() {
    let usual = ["demote alpha", "stop alpha", "promote beta", "monitor beta"];
    let (promoted, started) = (("promote", 0), ("start", 0));
    assert_eq!(leaving(STATEFUL, promoted, started, ""), usual);
    assert_eq!(leaving(REDIS, ("monitor", 9), started, ""), usual);
    let around_base = r#"<rsc_order id="o1" first="cache" first-action="stop" then="base" then-action="start" symmetrical="false"/>
        <rsc_order id="o2" first="base" then="cache" then-action="promote" symmetrical="false"/>"#;
    assert_eq!(leaving(REDIS, promoted, started, around_base), usual);
}

fn after_crash(other: (&str, u8), score: &str, constraints: &str) -> Vec<String> {
    let both = [
        copy(REDIS, ("stop", 0), "-INFINITY", 1),
        copy(REDIS, other, score, 0),
    ];
    let mut steps = cluster(REDIS, both, constraints, steps);
    steps.retain(|it| !it.starts_with("monitor"));
    steps
}

#[test]
fn a_crashed_copy_waits_only_while_another_takes_over() {
    assert_eq!(after_crash(("start", 0), "100", ""), ["promote beta"]);
    assert_eq!(after_crash(("promote", 0), "1000", ""), ["start alpha"]);
    assert_eq!(after_crash(("start", 0), "-INFINITY", ""), ["start alpha"]);
    let hold =
        r#"<rsc_location id="hold" rsc="cache" role="Promoted" node="beta" score="-INFINITY"/>"#;
    assert_eq!(after_crash(("start", 0), "100", hold), ["start alpha"]);
}

#[test]
fn a_copy_that_runs_again_is_not_stopped_for_an_old_failure() {
    let both = [
        copy(REDIS, ("start", 0), "200", 1),
        copy(REDIS, ("start", 0), "100", 0),
    ];
    let steps = cluster(REDIS, both, "", steps);
    assert_eq!(steps, ["promote alpha", "monitor alpha"]);
}
