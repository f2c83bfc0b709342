//! Checks that every option has an effect: the same small cluster with two values of the option leads to two different
//! plans, which are listed here side by side. Values that are only passed to agents (`CRM_meta_…`) are left out,
//! because passing on an option is not an effect. `stonithd/core/tests/all/options.rs` does the same for fence devices.

#![allow(clippy::unwrap_used)] // nothing here but tests

mod resources;
use crate::small;

use cib::options::{self, Setting, clone, cluster, fencing, group, node, operation, resource};
use expect_test::{Expect, expect};
use resources::*;
use scheduler::graph::{Action, ActionKind, Graph};
use small::{DUMMY, NOW_S, STATEFUL, Small, UUID, digest, history};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

/// No fencing, and no probes before starts.
const CALM: &[(&str, &str)] = &[
    ("fencing-enabled", "false"),
    ("enable-startup-probes", "false"),
];
/// Marks where the option of a resource or an operation is set.
const SET: &str = "SET";

/// Options whose effect is tested elsewhere: the file and its test.
const ELSEWHERE: &[(Setting, &str, &str)] = &[
    (cluster::BATCH_LIMIT, CRMD_CORE, "batch_limit"),
    (cluster::CLUSTER_DELAY, CRMD_CORE, "cluster_delay"),
    (
        cluster::CLUSTER_RECHECK_INTERVAL,
        "crmd/core/tests/all/ordinary_days/mod.rs",
        "everything_is_decided_anew_now_and_then",
    ),
    (cluster::ENABLE_ACL, "cib/src/acl/tests.rs", "who_is_bound"),
    (cluster::FENCING_TIMEOUT, CRMD_CORE, "fencing_timeout"),
    (
        cluster::FENCING_WATCHDOG_TIMEOUT,
        "crmd/core/tests/all/fencing.rs",
        "time_proves_nothing_without_a_promise_or_without_the_option",
    ),
    (
        cluster::HAVE_WATCHDOG,
        "crmd/core/tests/all/fencing.rs",
        "a_lost_node_counts_as_reset_after_what_it_promised_not_after_the_shorter_option",
    ),
    (cluster::MIGRATION_LIMIT, CRMD_CORE, "migration_limit"),
    (
        cluster::NODE_ACTION_LIMIT,
        "crmd/core/tests/all/ordinary_days/mod.rs",
        "a_node_is_ordered_only_so_much_at_once",
    ),
    (
        cluster::DC_DEADTIME,
        "tests/sim/src/scripts.rs",
        "dc_deadtime_is_the_wait_for_a_node_on_every_path",
    ),
    (
        cluster::HOLD_FEATURE_LEVEL,
        "crmd/core/tests/all/ordinary_days/upgrades.rs",
        "neither_a_replaced_configuration_nor_an_invalid_value_ends_the_hold",
    ),
    (
        cluster::LAST_MAN_STANDING,
        "crmd/core/src/member/quorum.rs",
        "only_the_option_switches_and_only_while_every_member_is_active",
    ),
    (
        cluster::LOST_VOTER_POLICY,
        "crmd/core/src/member/view_change/lineage.rs",
        "an_upgraded_cluster_waits_until_it_is_told_otherwise",
    ),
    (
        cluster::PRIORITY_FENCING_DELAY,
        "crmd/core/tests/all/pairs.rs",
        "priority_fencing_delay_takes_the_place_of_the_usual_wait",
    ),
    (
        cluster::TAKEOVER_WAIT_LIMIT,
        "crmd/core/tests/all/unfenced.rs",
        "a_limit_bounds_the_wait_of_a_majority",
    ),
    (
        cluster::TAKEOVER_WITHOUT_FENCING,
        "crmd/core/tests/all/unfenced.rs",
        "a_majority_waits_briefly_only_if_it_is_asked_to_and_has_little_to_lose",
    ),
    (
        cluster::SHUTDOWN_ESCALATION,
        "systole/commands/src/cluster/drain.rs",
        "the_cluster_says_how_long_leaving_may_take",
    ),
    (
        cluster::STALL_TOLERANCE,
        "crmd/core/tests/all/ordinary_days/stalls.rs",
        "the_option_changes_the_tolerance_live",
    ),
    (
        cluster::START_FAILURE_IS_FATAL,
        CRMD_CORE,
        "start_failure_is_fatal",
    ),
    (
        cluster::PE_INPUT_SERIES_MAX,
        CRMD_CORE,
        "pe_input_series_max",
    ),
    (cluster::PE_WARN_SERIES_MAX, CRMD_CORE, "pe_warn_series_max"),
    (
        resource::REMOTE_NODE,
        HEARD,
        "a_machine_says_where_and_how_long_its_guest_is_invited",
    ),
    (
        resource::REMOTE_ADDR,
        HEARD,
        "a_machine_says_where_and_how_long_its_guest_is_invited",
    ),
    (
        resource::REMOTE_PORT,
        HEARD,
        "a_machine_says_where_and_how_long_its_guest_is_invited",
    ),
    (
        resource::REMOTE_CONNECT_TIMEOUT,
        HEARD,
        "a_machine_says_where_and_how_long_its_guest_is_invited",
    ),
    (operation::INTERVAL_ORIGIN, CRMD_CORE, "interval_origin"),
    (operation::START_DELAY, CRMD_CORE, "start_delay"),
];
const HEARD: &str = "scheduler/tests/all/heard.rs";
const CRMD_CORE: &str = "crmd/core/tests/all/options.rs";

#[test]
fn every_option_has_its_effect() {
    let mut seen = Seen::default();
    cluster_wide(&mut seen);
    nodes_that_are_gone(&mut seen);
    modes_of_nodes(&mut seen);
    health(&mut seen);
    shutdown(&mut seen);
    resources(&mut seen);
    requirements(&mut seen);
    failures(&mut seen);
    groups_and_clones(&mut seen);
    promotions(&mut seen);
    operations(&mut seen);
    let elsewhere = ELSEWHERE.iter().map(|(option, ..)| *option);
    seen.0.extend(elsewhere);
    let lists = options::ALL
        .iter()
        .filter(|list| **list != options::FENCING);
    let effective = lists
        .copied()
        .flatten()
        .filter(|o| o.ignored_because.is_none());
    let unseen = effective.filter(|option| !seen.0.contains(option));
    let names: Vec<&str> = unseen.map(|option| option.name).collect();
    assert!(
        names.is_empty(),
        "no test shows that these have an effect: {names:?}"
    );
}

#[test]
fn what_is_tested_elsewhere_is() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    for (option, file, test) in ELSEWHERE {
        let text = fs::read_to_string(root.join(file)).unwrap();
        let (name, test) = (option.name, format!("#[test]\nfn {test}()"));
        let unindented = text.replace("\n    ", "\n");
        assert!(unindented.contains(&test), "{name}: {file} has no {test}");
    }
}

/// For a resource that is a fence device, which the cluster starts and monitors.
#[test]
fn a_fence_device_has_its_own_time_to_answer() {
    let power = r#"<primitive id="power" class="stonith" type="lab">SET</primitive>"#;
    Seen::default()
        .shown(
            fencing::MONITOR_TIMEOUT,
            &["30s", "1min"],
            with(power),
            |graph| time_limit(graph, "power_start_0"),
        )
        .are(expect![[r#"
            30s: 30000 ms for power_start_0
            1min: 60000 ms for power_start_0
        "#]]);
}

/// The options whose effect was tested.
#[derive(Default)]
struct Seen(Vec<Setting>);

impl Seen {
    /// Shows the plan for each of these values of an option.
    fn plans(&mut self, option: Setting, values: &[&str], small: Small<'_>) -> Shown {
        self.shown(option, values, small, plan)
    }

    /// Like [`Seen::plans`], for an option whose effect shows elsewhere.
    fn shown(
        &mut self,
        option: Setting,
        values: &[&str],
        small: Small<'_>,
        show: impl Fn(&Graph) -> String,
    ) -> Shown {
        self.0.push(option);
        let of_each = values.iter().map(|value| {
            let shown = show(&graph(option, value, small));
            ((*value).to_owned(), shown)
        });
        Shown {
            name: option.name,
            of_each: of_each.collect(),
        }
    }
}

/// The effect of an option, value by value.
struct Shown {
    name: &'static str,
    of_each: Vec<(String, String)>,
}

impl Shown {
    fn are(&self, expected: Expect) {
        let lines = self.of_each.iter();
        let lines = lines.map(|(value, shown)| format!("{value}: {shown}\n"));
        expected.assert_eq(&lines.collect::<String>());
        let different: BTreeSet<&String> = self.of_each.iter().map(|(_, shown)| shown).collect();
        assert_eq!(
            different.len(),
            self.of_each.len(),
            "{} has no effect",
            self.name
        );
    }
}

/// Returns the graph for one value of an option.
fn graph(option: Setting, value: &str, small: Small<'_>) -> Graph {
    let name = option.name;
    let of_cluster = options::CLUSTER.contains(&option);
    let mut options = small.options.to_vec();
    options.retain(|(name, _)| !option.is_called(name));
    options.extend(of_cluster.then_some((name, value)));
    let places = small.resources.matches(SET).count();
    assert_eq!(places, usize::from(!of_cluster), "{name}: where is it set?");
    let resources = small.resources.replace(SET, &set(option, value));
    let resources = resources.replace("DUMMY", DUMMY);
    let small = Small {
        options: &options,
        resources: &resources.replace("STATEFUL", STATEFUL),
        ..small
    };
    let graph = scheduler::schedule(&small.cib(), NOW_S).graph;
    assert!(scheduler::lint(&graph).is_empty(), "{name}");
    graph
}

/// Returns the option as set on an operation, a fence device or another resource.
fn set(option: Setting, value: &str) -> String {
    let name = option.name;
    if options::OPERATION.contains(&option) {
        return format!(r#"{name}="{value}""#);
    }
    let block = match options::FENCING.contains(&option) {
        true => "instance_attributes",
        false => "meta_attributes",
    };
    format!(r#"<{block} id="set"><nvpair id="set-it" name="{name}" value="{value}"/></{block}>"#)
}

/// Returns the actions in order; actions that do not wait for each other share a line.
fn plan(graph: &Graph) -> String {
    let mut turns: BTreeMap<usize, Vec<String>> = BTreeMap::new();
    for synapse in &graph.synapses {
        for action in synapse.actions.iter().filter(is_done) {
            let turn = turn(graph, action.id);
            turns.entry(turn).or_default().push(said(action));
        }
    }
    let turns = turns.into_values().map(|mut labels| {
        labels.sort();
        labels.join(", ")
    });
    let turns: Vec<String> = turns.collect();
    match turns.is_empty() {
        true => "nothing".to_owned(),
        false => turns.join(" > "),
    }
}

fn said(action: &Action) -> String {
    match action.operation.as_str() {
        "cancel" => format!("no more {}", action.label()),
        _ => action.label(),
    }
}

fn is_done(action: &&Action) -> bool {
    action.kind != ActionKind::Pseudo || action.operation == "stonith"
}

/// Returns how many actions run one after another up to and including this one.
fn turn(graph: &Graph, id: u32) -> usize {
    let mut all = graph.synapses.iter();
    let Some(synapse) = all.find(|s| s.actions.iter().any(|a| a.id == id)) else {
        return 0;
    };
    let before = synapse.inputs.iter().map(|input| turn(graph, *input)).max();
    let counts = synapse.actions.iter().filter(is_done).count();
    before.unwrap_or(0) + counts
}

const WEB: &str = r#"<primitive id="web" DUMMY/>"#;
const SET_WEB: &str = r#"<primitive id="web" DUMMY>SET</primitive>"#;
/// A resource that is monitored every ten seconds.
const WATCHED: &str = r#"<primitive id="web" DUMMY>SET<operations><op id="m" name="monitor" interval="10s"/></operations></primitive>"#;
const POWER: &str = r#"<primitive id="power" class="stonith" type="lab"/>"#;

/// The end of a history.
const END: &str = "</lrm_resource>";
/// The digest of a monitor with a timeout of 20 s.
const USUAL_TIMEOUT: &str = "4811cef7f7f94e3a35a70be7916cb2fd";

/// Two nodes with nothing running.
fn calm() -> Small<'static> {
    Small {
        options: CALM,
        nodes: &["alpha", "beta"],
        resources: WEB,
        ..Small::default()
    }
}

/// Returns the history of a running resource.
fn runs(id: &str) -> String {
    history(id, DUMMY, "start", 0, &digest())
}

fn cluster_wide(seen: &mut Seen) {
    let at_alpha = [("alpha", runs("web"))];
    let running = Small {
        status: &at_alpha,
        ..calm()
    };
    let not_in_the_lab = r##"<rsc_location id="l" rsc="web"><rule id="r" score="-INFINITY">
        <expression id="e" attribute="#cluster-name" operation="eq" value="lab"/></rule></rsc_location>"##;
    let not_in_the_lab = Small {
        constraints: not_in_the_lab,
        ..calm()
    };
    seen.plans(cluster::CLUSTER_NAME, &["lab", "shop"], not_in_the_lab)
        .are(expect![[r#"
            lab: nothing
            shop: web_start_0 alpha
        "#]]);
    seen.plans(cluster::ENABLE_STARTUP_PROBES, &["true", "false"], calm())
        .are(expect![[r#"
            true: web_monitor_0 alpha, web_monitor_0 beta > web_start_0 alpha
            false: web_start_0 alpha
        "#]]);
    seen.plans(cluster::MAINTENANCE_MODE, &["true", "false"], calm())
        .are(expect![[r#"
            true: nothing
            false: web_start_0 alpha
        "#]]);
    seen.plans(cluster::STOP_ALL_RESOURCES, &["true", "false"], running)
        .are(expect![[r#"
            true: web_stop_0 alpha
            false: nothing
        "#]]);
    seen.plans(cluster::SYMMETRIC_CLUSTER, &["true", "false"], calm())
        .are(expect![[r#"
            true: web_start_0 alpha
            false: nothing
        "#]]);
    seen.plans(
        cluster::STOP_ORPHAN_RESOURCES,
        &["true", "false"],
        Small {
            resources: "",
            ..running
        },
    )
    .are(expect![[r#"
        true: web_stop_0 alpha > web_delete_0 alpha
        false: nothing
    "#]]);
    let watched = runs("web").replace(END, &(watched(0) + END));
    seen.plans(
        cluster::STOP_ORPHAN_ACTIONS,
        &["true", "false"],
        Small {
            status: &[("alpha", watched)],
            ..calm()
        },
    )
    .are(expect![[r#"
        true: no more web_monitor_10000 alpha
        false: nothing
    "#]]);
    let sized = |small: u8| {
        format!(
            r#"<primitive id="big" DUMMY><utilization id="u1"><nvpair id="u1c" name="cpu" value="3"/></utilization></primitive>
        <primitive id="mid" DUMMY><utilization id="u2"><nvpair id="u2c" name="cpu" value="1"/></utilization></primitive>
        <primitive id="small" DUMMY><utilization id="u3"><nvpair id="u3c" name="cpu" value="{small}"/></utilization></primitive>"#
        )
    };
    let sizes = [sized(1), sized(2)];
    let [fits, overflows] = sizes.each_ref().map(|resources| Small {
        node_attributes: r#"<utilization id="u"><nvpair id="uc" name="cpu" value="4"/></utilization>"#,
        ..with(resources)
    });
    seen.plans(
        cluster::PLACEMENT_STRATEGY,
        &["default", "utilization"],
        overflows,
    )
    .are(expect![[r#"
        default: big_start_0 alpha, mid_start_0 beta, small_start_0 alpha
        utilization: big_start_0 alpha, mid_start_0 beta, small_start_0 beta
    "#]]);
    seen.plans(
        cluster::PLACEMENT_STRATEGY,
        &["utilization", "minimal", "balanced"],
        fits,
    )
    .are(expect![[r#"
        utilization: big_start_0 alpha, mid_start_0 beta, small_start_0 alpha
        minimal: big_start_0 alpha, mid_start_0 alpha, small_start_0 beta
        balanced: big_start_0 alpha, mid_start_0 beta, small_start_0 beta
    "#]]);
}

fn nodes_that_are_gone(seen: &mut Seen) {
    let fencing = &[("enable-startup-probes", "false")];
    let resources = &format!("{WEB}{POWER}");
    let at_beta = [("beta", runs("web"))];
    let lost = Small {
        options: fencing,
        lost: &["beta"],
        resources,
        status: &at_beta,
        ..calm()
    };
    seen.plans(cluster::FENCING_ENABLED, &["true", "false"], lost)
        .are(expect![[r#"
            true: stonith-beta-reboot beta > power_start_0 alpha, web_start_0 alpha
            false: power_start_0 alpha, web_start_0 alpha
        "#]]);
    seen.plans(cluster::FENCING_ACTION, &["reboot", "off"], lost)
        .are(expect![[r#"
            reboot: stonith-beta-reboot beta > power_start_0 alpha, web_start_0 alpha
            off: stonith-beta-off beta > power_start_0 alpha, web_start_0 alpha
        "#]]);
    seen.plans(
        cluster::CONCURRENT_FENCING,
        &["true", "false"],
        Small {
            nodes: &["alpha", "beta", "gamma"],
            lost: &["beta", "gamma"],
            ..lost
        },
    )
    .are(expect![[r#"
        true: stonith-beta-reboot beta, stonith-gamma-reboot gamma > power_start_0 alpha, web_start_0 alpha
        false: stonith-beta-reboot beta > stonith-gamma-reboot gamma > power_start_0 alpha, web_start_0 alpha
    "#]]);
}

fn modes_of_nodes(seen: &mut Seen) {
    let mut shown = |option: Setting, history: &str| {
        seen.0.push(option);
        let plan_with = |value: &str| {
            let name = option.name;
            let pair = format!(r#"<nvpair id="set" name="{name}" value="{value}"/>|{history}"#);
            let small = Small {
                status: &[("alpha", pair)],
                nodes: &["alpha"],
                resources: &WEB.replace("DUMMY", DUMMY),
                ..calm()
            };
            plan(&scheduler::schedule(&small.cib(), NOW_S).graph)
        };
        let of_each = ["false", "true"].map(|value| (value.to_owned(), plan_with(value)));
        Shown {
            name: option.name,
            of_each: of_each.into(),
        }
    };
    shown(node::STANDBY, &runs("web")).are(expect![[r#"
        false: nothing
        true: web_stop_0 alpha
    "#]]);
    shown(node::MAINTENANCE, "").are(expect![[r#"
        false: web_start_0 alpha
        true: nothing
    "#]]);
}

fn health(seen: &mut Seen) {
    let health_of = |node: &'static str, colour: &str| {
        let pair = format!(r##"<nvpair id="h" name="#health-disk" value="{colour}"/>|"##);
        [(node, pair)]
    };
    let strategy = |name: &'static str| [CALM[0], CALM[1], ("node-health-strategy", name)];
    let (red, yellow, green) = (
        health_of("alpha", "red"),
        health_of("alpha", "yellow"),
        health_of("beta", "green"),
    );
    let custom = strategy("custom");
    let custom = Small {
        options: &custom,
        ..calm()
    };
    seen.plans(
        cluster::NODE_HEALTH_STRATEGY,
        &["none", "migrate-on-red"],
        Small {
            status: &red,
            ..calm()
        },
    )
    .are(expect![[r#"
        none: web_start_0 alpha
        migrate-on-red: web_start_0 beta
    "#]]);
    seen.plans(
        cluster::NODE_HEALTH_STRATEGY,
        &["migrate-on-red", "only-green"],
        Small {
            status: &yellow,
            ..calm()
        },
    )
    .are(expect![[r#"
        migrate-on-red: web_start_0 alpha
        only-green: web_start_0 beta
    "#]]);
    seen.plans(
        cluster::NODE_HEALTH_RED,
        &["-INFINITY", "0"],
        Small {
            status: &red,
            ..custom
        },
    )
    .are(expect![[r#"
        -INFINITY: web_start_0 beta
        0: web_start_0 alpha
    "#]]);
    seen.plans(
        cluster::NODE_HEALTH_YELLOW,
        &["-10", "0"],
        Small {
            status: &yellow,
            ..custom
        },
    )
    .are(expect![[r#"
        -10: web_start_0 beta
        0: web_start_0 alpha
    "#]]);
    seen.plans(
        cluster::NODE_HEALTH_GREEN,
        &["10", "0"],
        Small {
            status: &green,
            ..custom
        },
    )
    .are(expect![[r#"
        10: web_start_0 beta
        0: web_start_0 alpha
    "#]]);
    let mut progressive = strategy("progressive").to_vec();
    progressive.push(("node-health-yellow", "-5"));
    seen.plans(
        cluster::NODE_HEALTH_BASE,
        &["0", "10"],
        Small {
            options: &progressive,
            nodes: &["alpha"],
            status: &yellow,
            ..calm()
        },
    )
    .are(expect![[r#"
        0: nothing
        10: web_start_0 alpha
    "#]]);
}

fn shutdown(seen: &mut Seen) {
    let leaves = format!(
        r#"<nvpair id="s" name="shutdown" value="1789999999"/>|{}"#,
        runs("web")
    );
    seen.plans(
        cluster::SHUTDOWN_LOCK,
        &["true", "false"],
        Small {
            status: &[("alpha", leaves)],
            ..calm()
        },
    )
    .are(expect![[r#"
        true: web_stop_0 alpha > do_shutdown-alpha alpha
        false: web_stop_0 alpha > do_shutdown-alpha alpha, web_start_0 beta
    "#]]);
    let locked = history("web", DUMMY, "stop", 0, &digest());
    let locked = locked.replace(
        "<lrm_resource ",
        r#"<lrm_resource shutdown-lock="1789997000" "#,
    );
    seen.plans(
        cluster::SHUTDOWN_LOCK_LIMIT,
        &["0", "10min"],
        Small {
            options: &[CALM[0], CALM[1], ("shutdown-lock", "true")],
            nodes: &["beta", "alpha"],
            offline: &["alpha"],
            status: &[("alpha", locked)],
            ..calm()
        },
    )
    .are(expect![[r#"
        0: nothing
        10min: web_lrm_delete_0 alpha, web_start_0 beta
    "#]]);
}
