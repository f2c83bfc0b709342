//! A start or a promotion that has failed is tried again only after a pause, above all if the retry would interrupt a service.
//! So is a restart, if the restarts before it have not helped.

use crate::small::{DUMMY, NO_PARAMETERS, NOW_S, Small, UUID};

const PLAIN: &str = "plain";
const GROUP: &str = "group";
const PROMOTABLE: &str = "promotable";

/// What a node knows of the primitive `it`: its attributes, the entries of its history, and its early failures in a row.
#[derive(Clone, Default)]
struct Node(String, String, u32);

impl Node {
    fn did(mut self, id: &str, operation: &str, rc: u8) -> Self {
        let call = self.1.matches("<lrm_rsc_op").count() + 1;
        let key = format!("{call}:1:0:{UUID}");
        self.1 += &format!(
            r#"<lrm_rsc_op id="it_{id}_0" operation="{operation}" interval="0" call-id="{call}" rc-code="{rc}" op-status="0"
            transition-key="{key}" transition-magic="0:{rc};{key}" last-rc-change="{NOW_S}" op-digest="{NO_PARAMETERS}"/>"#
        );
        self
    }

    fn with(mut self, name: &str, value: i64) -> Self {
        self.0 += &format!(r#"<nvpair id="{name}" name="{name}" value="{value}"/>"#);
        self
    }

    fn counted(self, key: &str, count: i64) -> Self {
        self.with(&format!("fail-count-it#{key}"), count)
            .with(&format!("last-failure-it#{key}"), NOW_S)
    }
}

/// A node whose last operation has succeeded, and whose copy may be promoted.
fn after(operation: &str) -> Node {
    let node = Node::default().did("last", operation, 0);
    node.with("master-it", 10)
}

/// A node on which an operation has just failed, and whose recovery has ended with another.
fn failed(operation: &str, count: i64, last: &str) -> Node {
    let node = Node::default().did("last_failure", operation, 1);
    let node = node.did("last", last, 0).with("master-it", 10);
    node.counted(&format!("{operation}_0"), count)
}

/// A cluster in which `it`, or its promoted role, is pinned to alpha.
fn cluster(kind: &str, meta: &str, nodes: [Node; 2]) -> cib::Element {
    let pairs = meta.split(' ').filter_map(|pair| pair.split_once('='));
    let pairs =
        pairs.map(|(name, to)| format!(r#"<nvpair id="{name}" name="{name}" value="{to}"/>"#));
    let meta = format!(
        r#"<meta_attributes id="m">{}</meta_attributes>"#,
        String::from_iter(pairs)
    );
    let it = |more: &str| format!(r#"<primitive id="it" {DUMMY}>{meta}{more}</primitive>"#);
    let (resources, subject) = match kind {
        PLAIN => (it(""), r#"rsc="it""#),
        GROUP => (
            format!(
                r#"<group id="all"><primitive id="disk" {DUMMY}/>{}</group>"#,
                it("")
            ),
            r#"rsc="all""#,
        ),
        _ => (
            format!(
                r#"<clone id="all"><meta_attributes id="c"><nvpair id="p" name="promotable" value="true"/></meta_attributes>{}</clone>"#,
                it(
                    r#"<operations><op id="o" name="monitor" interval="1s" role="Promoted"/></operations>"#
                )
            ),
            r#"rsc="all" role="Promoted""#,
        ),
    };
    let [alpha, beta] = nodes.map(|Node(attributes, entries, early)| {
        format!(r#"{attributes}|<lrm_resource id="it" {DUMMY} early-failures="{early}">{entries}</lrm_resource>"#)
    });
    let small = Small {
        options: &[("stonith-enabled", "false")],
        nodes: &["alpha", "beta"],
        resources: &resources,
        constraints: &format!(r#"<rsc_location id="l" {subject} node="alpha" score="INFINITY"/>"#),
        status: &[("alpha", alpha), ("beta", beta)],
        ..Small::default()
    };
    small.cib()
}

/// What is done to `it` so many seconds after the failures.
fn done(cib: &cib::Element, later_s: i64) -> String {
    let decision = scheduler::schedule(cib, NOW_S + later_s);
    let actions = decision.graph.synapses.iter().flat_map(|s| &s.actions);
    let mut all = Vec::from_iter(actions.filter_map(|action| {
        let (operation, node) = (&*action.operation, action.node.as_ref()?);
        let counts = ["start", "stop", "promote", "demote"].contains(&operation);
        (counts && scheduler::base_name(&action.resource.as_ref()?.id) == "it")
            .then(|| format!("{operation} {node}"))
    }));
    all.sort();
    all.join(", ")
}

/// Asserts that nothing is done for so long, that the scheduler then wants to look again, and what it does then.
#[track_caller]
fn waits(cib: &cib::Element, pause_s: i64, then: &str) {
    assert_eq!(done(cib, pause_s - 1), "");
    let recheck_at_s = scheduler::schedule(cib, NOW_S).recheck_at_s;
    assert_eq!(recheck_at_s, Some(NOW_S + pause_s));
    assert_eq!(done(cib, pause_s), then);
}

const TAKEN_OVER: &str = "demote beta, promote alpha";

fn beside_primary(meta: &str, alpha: Node) -> cib::Element {
    cluster(PROMOTABLE, meta, [alpha, after("promote")])
}

#[test]
fn a_primary_is_left_alone_ever_longer() {
    for (count, pause_s) in [(1, 300), (2, 600)] {
        let cib = beside_primary("", failed("promote", count, "start"));
        waits(&cib, pause_s, TAKEN_OVER);
    }
    let cib = beside_primary("", failed("promote", 1_000, "start"));
    assert_eq!([done(&cib, 86_399), done(&cib, 86_400)], ["", TAKEN_OVER]);
}

#[test]
fn an_expiry_ends_a_pause() {
    let cib = beside_primary("failure-timeout=30s", failed("promote", 1, "start"));
    waits(&cib, 31, TAKEN_OVER);
}

#[test]
fn a_history_of_pacemaker_has_no_pause() {
    let Node(attributes, entries, early) = failed("promote", 1, "start");
    let entries = entries.replace(UUID, "0d9f6c1e-7a52-4c0b-9a55-3f1f6a1c2b77");
    let cib = beside_primary("", Node(attributes, entries, early));
    assert_eq!(done(&cib, 0), TAKEN_OVER);
}

#[test]
fn without_a_primary_the_best_copy_gets_three_attempts() {
    let with = |count| {
        let nodes = [failed("promote", count, "start"), after("start")];
        done(&cluster(PROMOTABLE, "", nodes), 0)
    };
    assert_eq!([with(2), with(3)], ["promote alpha", "promote beta"]);
}

#[test]
fn the_only_copy_is_tried_after_short_pauses() {
    for (count, pause_s) in [(3, 5), (4, 10), (1_000, 60)] {
        let unscored = Node::default().did("last", "start", 0);
        let nodes = [failed("promote", count, "start"), unscored];
        waits(&cluster(PROMOTABLE, "", nodes), pause_s, "promote alpha");
    }
}

#[test]
fn a_primary_does_not_give_way_to_a_copy_whose_start_has_failed() {
    let cib = beside_primary("", failed("start", 1, "stop"));
    assert_eq!(done(&cib, 0), "start alpha");
    let cib = beside_primary("", failed("start", 1, "start"));
    assert_eq!(done(&cib, 0), TAKEN_OVER);
}

#[test]
fn a_primary_that_keeps_crashing_is_restarted_but_takes_nothing_back() {
    let crashed = |count| after("start").counted("monitor_1000", count);
    assert_eq!(done(&beside_primary("", crashed(2)), 0), TAKEN_OVER);
    waits(&beside_primary("", crashed(3)), 300, TAKEN_OVER);
    let cib = cluster(PROMOTABLE, "", [crashed(100), after("start")]);
    assert_eq!(done(&cib, 0), "promote alpha");
}

#[test]
fn what_has_succeeded_since_stays() {
    let nodes = [failed("promote", 5, "promote"), after("start")];
    assert_eq!(done(&cluster(PROMOTABLE, "", nodes), 0), "");
    let nodes = [failed("start", 5, "start"), after("stop")];
    assert_eq!(done(&cluster(PLAIN, "", nodes), 0), "");
}

#[test]
fn a_service_is_not_moved_to_where_its_start_has_just_failed() {
    let cib = cluster(PLAIN, "", [failed("start", 1, "stop"), after("start")]);
    waits(&cib, 300, "start alpha, stop beta");
}

#[test]
fn after_three_failed_starts_another_node_is_tried_unless_a_threshold_says_otherwise() {
    for kind in [PLAIN, GROUP] {
        let with = |meta, count| {
            let nodes = [failed("start", count, "stop"), after("stop")];
            done(&cluster(kind, meta, nodes), 0)
        };
        assert_eq!([with("", 2), with("", 3)], ["start alpha", "start beta"]);
        assert_eq!(with("migration-threshold=10", 9), "start alpha");
    }
}

#[test]
fn a_start_that_fails_everywhere_is_not_given_up() {
    let cib = cluster(
        PLAIN,
        "",
        [4, 4].map(|count| failed("start", count, "stop")),
    );
    waits(&cib, 10, "start alpha");
    assert!(scheduler::schedule(&cib, NOW_S).stuck.is_empty());
}

/// The intervals of the monitors of the promoted role, and of any other.
const PRIMARY_MS: u32 = 1_000;
const OTHER_MS: u32 = 2_000;

/// A node on which a monitor has failed just after this operation, so many times in a row. The failure is not yet recovered.
fn crashed(operation: &str, interval_ms: u32, in_a_row: u32) -> Node {
    /// The digest of a recurring operation includes its timeout.
    const DIGEST: &str = "4811cef7f7f94e3a35a70be7916cb2fd";
    let node = after(operation).counted(&format!("monitor_{interval_ms}"), 50);
    let failure = Node::default().did("last_failure", "monitor", 7).1;
    let failure = failure
        .replace(r#"interval="0""#, &format!(r#"interval="{interval_ms}""#))
        .replace(r#"call-id="1""#, r#"call-id="2""#)
        .replace(NO_PARAMETERS, DIGEST);
    Node(node.0, node.1 + &failure, in_a_row)
}

/// The same after the stop.
fn crashed_and_stopped(interval_ms: u32, in_a_row: u32) -> Node {
    let mut node = crashed("stop", interval_ms, in_a_row);
    node.1 = node.1.replace(r#"call-id="1""#, r#"call-id="3""#);
    node
}

/// Sets an attribute of the element with this id.
fn set(cib: &mut cib::Element, id: &str, name: &str, value: &str) {
    if cib.id() == Some(id) {
        cib.set_attr(name, value);
    }
    cib.children_mut().for_each(|it| set(it, id, name, value));
}

#[test]
fn restarts_that_do_not_help_wait_ever_longer_on_their_node() {
    for kind in [PLAIN, GROUP] {
        let with = |meta, alpha| cluster(kind, meta, [alpha, after("stop")]);
        let at_once = "start alpha, stop alpha";
        assert_eq!(done(&with("", crashed("start", OTHER_MS, 5)), 0), at_once);
        assert_eq!(
            done(&with("", crashed("start", OTHER_MS, 6)), 0),
            "stop alpha"
        );
        for (in_a_row, pause_s) in [(6, 5), (7, 10), (9, 40), (10, 60), (1_000, 60)] {
            let cib = with("", crashed_and_stopped(OTHER_MS, in_a_row));
            waits(&cib, pause_s, "start alpha");
            assert!(scheduler::schedule(&cib, NOW_S).stuck.is_empty());
        }
        let limited = with("migration-threshold=99", crashed("start", OTHER_MS, 50));
        assert_eq!(done(&limited, 0), at_once);
    }
}

#[test]
fn a_move_waits_for_no_restart() {
    let paused = || crashed_and_stopped(OTHER_MS, 10);
    let mut cib = cluster(PLAIN, "", [paused(), after("stop")]);
    set(&mut cib, "l", "node", "beta");
    assert_eq!(done(&cib, 0), "start beta");

    let mut cib = cluster(
        PLAIN,
        "move-after-failures=50",
        [crashed("start", OTHER_MS, 10), after("stop")],
    );
    set(&mut cib, "l", "score", "100");
    assert_eq!(done(&cib, 0), "start beta, stop alpha");

    // The way back is open too, also when the stop on beta has ended.
    let cib = cluster(PLAIN, "", [paused(), after("start")]);
    assert_eq!(done(&cib, 1), "start alpha, stop beta");
    let mut beta = after("stop");
    beta.1 = beta.1.replace(&NOW_S.to_string(), &(NOW_S + 1).to_string());
    assert_eq!(
        done(&cluster(PLAIN, "", [paused(), beta]), 1),
        "start alpha"
    );
}

#[test]
fn no_promotion_waits_for_the_restart_of_a_replica() {
    let with = |beta| cluster(PROMOTABLE, "", [crashed_and_stopped(OTHER_MS, 10), beta]);
    assert_eq!(done(&with(after("start")), 0), "promote beta");
    assert_eq!(done(&with(after("promote")), 0), "");
}

#[test]
fn a_primary_whose_restart_waits_keeps_its_claim_but_displaces_no_other() {
    let with = |beta| cluster(PROMOTABLE, "", [crashed_and_stopped(PRIMARY_MS, 6), beta]);
    waits(&with(after("start")), 5, "promote alpha, start alpha");
    assert_eq!(done(&with(after("promote")), 0), "");
}

#[test]
fn a_primary_that_is_only_demoted_keeps_running_and_its_promotion_waits() {
    let with = |in_a_row| {
        let unscored = Node::default().did("last", "start", 0);
        let mut alpha = crashed("promote", PRIMARY_MS, in_a_row);
        alpha.1 = alpha.1.replace(r#"rc-code="7""#, r#"rc-code="9""#);
        let mut cib = cluster(PROMOTABLE, "", [alpha, unscored]);
        set(&mut cib, "o", "on-fail", "demote");
        done(&cib, 0)
    };
    assert_eq!(
        [with(5), with(6)],
        ["demote alpha, promote alpha", "demote alpha"]
    );
}
