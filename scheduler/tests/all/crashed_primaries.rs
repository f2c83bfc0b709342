//! Debian's agent for Redis would promote a primary that has restarted without its data, or a copy that it has given no score.

use crate::small::{NOW_S, STATEFUL, Small, digest, history};
use scheduler::graph::Graph;

const REDIS: &str = r#"class="ocf" provider="heartbeat" type="redis""#;
const PREFERS_ALPHA: &str =
    r#"<rsc_location id="l" rsc="cache" role="Promoted" node="alpha" score="INFINITY"/>"#;

/// A copy's last operation with its exit code, whether it has a promotion score, and how often it has failed.
type Copy = (&'static str, u8, bool, u32);

const REPLICA: Copy = ("start", 0, true, 0);
const UNSCORED: Copy = ("start", 0, false, 0);
const UNPROBED: Copy = ("", 0, true, 0);
const STOPPED: Copy = ("stop", 0, false, 0);
const STOPPED_AFTER_CRASH: Copy = ("stop", 0, false, 1);

struct Site {
    agent: &'static str,
    meta: &'static str,
    is_in_group: bool,
    constraints: &'static str,
}

const PLAIN: Site = Site {
    agent: REDIS,
    meta: "",
    is_in_group: false,
    constraints: "",
};

impl Site {
    /// Returns the starts and the changes of role that follow when alpha and beta have these copies.
    fn plan(&self, copies: [Copy; 2]) -> String {
        steps(&self.graph(copies, |status| status))
    }

    fn graph(&self, copies: [Copy; 2], change_beta: fn(String) -> String) -> Graph {
        let (agent, meta) = (self.agent, self.meta);
        let [alpha, beta] = copies.map(|(operation, rc, is_scored, failures)| {
            let score = is_scored.then_some(r#"<nvpair id="s" name="master-server" value="1"/>"#);
            let failures = (failures > 0).then(|| {
                format!(
                    r#"<nvpair id="f" name="fail-count-server#monitor_1000" value="{failures}"/>"#
                )
            });
            let last = (operation != UNPROBED.0)
                .then(|| history("server", agent, operation, rc, &digest()));
            format!(
                "{}{}|{}",
                score.unwrap_or_default(),
                failures.unwrap_or_default(),
                last.unwrap_or_default()
            )
        });
        let mut inside = format!(r#"<primitive id="server" {agent}/>"#);
        if self.is_in_group {
            inside = format!(r#"<group id="all">{inside}</group>"#);
        }
        let resources = format!(
            r#"<clone id="cache"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/>{meta}</meta_attributes>{inside}</clone>"#
        );
        let small = Small {
            options: &[("stonith-enabled", "false")],
            nodes: &["alpha", "beta"],
            resources: &resources,
            constraints: self.constraints,
            status: &[("alpha", alpha), ("beta", change_beta(beta))],
            ..Small::default()
        };
        scheduler::schedule(&small.cib(), NOW_S).graph
    }
}

fn steps(graph: &Graph) -> String {
    let actions = graph.synapses.iter().flat_map(|it| &it.actions);
    let mut all = Vec::from_iter(actions.filter_map(|action| {
        let (operation, node) = (&*action.operation, action.node.as_ref()?);
        let counts = ["start", "promote", "demote"].contains(&operation);
        counts.then(|| format!("{operation} {node}"))
    }));
    all.sort();
    all.join(", ")
}

#[test]
fn a_crashed_primary_starts_only_once_its_replica_is_promoted() {
    for is_in_group in [false, true] {
        let site = Site {
            is_in_group,
            ..PLAIN
        };
        assert_eq!(site.plan([STOPPED_AFTER_CRASH, REPLICA]), "promote beta");
        let promoted = ("promote", 0, true, 0);
        assert_eq!(site.plan([STOPPED_AFTER_CRASH, promoted]), "start alpha");
    }
}

#[test]
fn a_promotion_that_is_in_progress_does_not_end_the_wait() {
    let in_progress = |status: String| {
        let status = status.replace(r#"op-status="0""#, r#"op-status="-1""#);
        assert!(status.contains("-1"), "{status}");
        status
    };
    let plan = steps(&PLAIN.graph([STOPPED_AFTER_CRASH, ("promote", 0, true, 0)], in_progress));
    assert!(!plan.contains("alpha"), "{plan}");
}

#[test]
fn a_crash_that_was_not_counted_shows_in_the_score_that_is_left() {
    let found_dead = ("monitor", 7, true, 0);
    assert_eq!(PLAIN.plan([found_dead, REPLICA]), "promote beta");
}

#[test]
fn a_probe_that_finds_a_scored_copy_dead_interrupts_the_plan() {
    let expected = |copies| {
        let graph = PLAIN.graph(copies, |status| status);
        let mut actions = graph.synapses.iter().flat_map(|it| &it.actions);
        let probe = actions.find(|it| &*it.operation == "monitor").unwrap();
        probe
            .attributes
            .get("CRM_meta_op_target_rc")
            .unwrap()
            .to_string()
    };
    assert_eq!(expected([UNPROBED, REPLICA]), "0");
    assert_eq!(expected([UNPROBED, ("promote", 0, true, 0)]), "7");
    assert_eq!(expected([("", 0, false, 0), REPLICA]), "7");
    // A replica that is found beside a dead primary must interrupt the plan, too.
    assert_eq!(expected([("monitor", 7, true, 0), UNPROBED]), "7");
    // Until the probe has answered, the primary may well be there.
    let prefers_alpha = Site {
        constraints: PREFERS_ALPHA,
        ..PLAIN
    };
    let plan = prefers_alpha.plan([UNPROBED, REPLICA]);
    assert_eq!(plan, "promote alpha, start alpha");
}

#[test]
fn the_last_copy_is_not_barred() {
    assert_eq!(PLAIN.plan([STOPPED_AFTER_CRASH, UNSCORED]), "start alpha");
    let both = "start alpha, start beta";
    assert_eq!(PLAIN.plan([STOPPED_AFTER_CRASH, STOPPED]), both);
}

#[test]
fn earlier_failures_of_running_copies_change_nothing() {
    let (primary, replica) = (("promote", 0, true, 5), ("start", 0, true, 5));
    assert_eq!(PLAIN.plan([primary, replica]), "");
    assert_eq!(PLAIN.plan([STOPPED_AFTER_CRASH, replica]), "promote beta");
}

#[test]
fn other_agents_and_an_explicit_setting_restart_in_place() {
    let never = Site {
        meta: r#"<nvpair id="n" name="move-after-failures" value="0"/>"#,
        ..PLAIN
    };
    let other = Site {
        agent: STATEFUL,
        ..PLAIN
    };
    for site in [never, other] {
        let plan = site.plan([STOPPED_AFTER_CRASH, REPLICA]);
        assert_eq!(plan, "promote beta, start alpha");
    }
}

#[test]
fn no_constraint_promotes_a_copy_without_a_score() {
    let site = Site {
        constraints: PREFERS_ALPHA,
        ..PLAIN
    };
    assert_eq!(site.plan([UNSCORED, UNSCORED]), "");
    assert_eq!(site.plan([UNSCORED, REPLICA]), "promote beta");
    assert_eq!(site.plan([REPLICA, REPLICA]), "promote alpha");
    assert_eq!(site.plan([("promote", 0, false, 0), REPLICA]), "");
}
