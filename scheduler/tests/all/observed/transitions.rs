//! What happens in which order, and for which reason.

use super::*;

#[test]
fn a_stop_without_a_reason_of_its_own_has_that_of_the_start_that_cannot_be() {
    let primitives = ["a", "b"].map(|id| format!(r#"<primitive id="{id}" {DUMMY}/>"#));
    let resources = format!(
        r#"{}<clone id="cc"><primitive id="c" {DUMMY}/></clone><clone id="cd"><meta_attributes id="m"><nvpair id="i" name="interleave" value="true"/></meta_attributes><primitive id="d" {DUMMY}/></clone>"#,
        primitives.concat()
    );
    let small = Small {
        options: &[("stonith-enabled", "false")],
        nodes: &["node1"],
        resources: &resources,
        constraints: r#"<rsc_colocation id="k" rsc="cc" with-rsc="b" score="-INFINITY"/><rsc_order id="o"><resource_set id="o0"><resource_ref id="a"/><resource_ref id="cc"/></resource_set><resource_set id="o1"><resource_ref id="cd"/></resource_set></rsc_order>"#,
        status: &[("node1", history("d", DUMMY, "start", 0, &digest()))],
        ..Small::default()
    };
    let planned = small.planned();
    assert!(
        planned.contains(&"Stop d:0 ( node1 ) due to required a start".to_owned()),
        "{planned:?}"
    );
}

fn active_on_two(nodes: &'static [&'static str], resources: &str) -> Small<'static> {
    let resources = format!(
        r#"<primitive id="a" {DUMMY}><meta_attributes id="m"><nvpair id="u" name="multiple-active" value="stop_unexpected"/></meta_attributes>{resources}</primitive>"#
    );
    Small {
        options: &[("stonith-enabled", "false")],
        nodes,
        resources: resources.leak(),
        ..Small::default()
    }
}

#[test]
fn what_leaves_several_nodes_for_another_is_started_there() {
    let small = Small {
        constraints: r#"<rsc_location id="l" rsc="a" node="node2" score="100"/>"#,
        status: &["node1", "node3"].map(|n| (n, history("a", DUMMY, "start", 0, &digest()))),
        ..active_on_two(&["node1", "node2", "node3"], "")
    };
    let graph = small.graph();
    let start = r#"operation="start" operation_key="a_start_0" on_node="node2""#;
    assert!(graph.contains(start), "{graph}");
}

#[test]
fn what_is_unmanaged_and_active_twice_is_left_alone() {
    let monitor =
        r#"<operations><op id="o" name="monitor" interval="10s" timeout="20s"/></operations>"#;
    // It is running as configured, and nothing would be done.
    let watched = format!(
        r#"<lrm_resource id="a" {DUMMY}><lrm_rsc_op id="a_monitor_10000" operation_key="a_monitor_10000" operation="monitor" crm_feature_set="3.16.1" transition-key="6:1:0:{UUID}" transition-magic="0:0;6:1:0:{UUID}" call-id="11" rc-code="0" op-status="0" interval="10000" last-rc-change="1789997100" op-digest="4811cef7f7f94e3a35a70be7916cb2fd"/></lrm_resource>"#
    );
    let small = Small {
        options: &[],
        status: &[
            ("node1", watched),
            ("node2", history("a", DUMMY, "start", 0, &digest())),
        ],
        ..active_on_two(&["node1", "node2"], monitor)
    };
    // The node must be fenced, but there is no fence device: nothing is stopped.
    let text = small.graph();
    // 2.1.5 starts the monitor anew with every transition.
    assert!(
        !text.contains(r#"operation_key="a_monitor_10000""#),
        "{text}"
    );
    assert!(
        !text.contains(r#"operation_key="a_stop_0" on_node"#),
        "{text}"
    );
}

#[test]
fn an_invalid_on_fail_of_a_failed_stop_is_not_passed_on() {
    let resources = format!(
        r#"<primitive id="a" {DUMMY}><operations><op id="o" name="stop" interval="0s" timeout="20s" on-fail="standby"/></operations></primitive><primitive id="dev" class="stonith" type="fence_xvm"/>"#
    );
    let small = Small {
        nodes: &["node1"],
        resources: &resources,
        status: &[("node1", history("a", DUMMY, "stop", 1, ""))],
        ..Small::default()
    };
    let on_fail = r#"CRM_meta_on_fail="standby""#;
    let graph = small.graph();
    assert!(
        graph.contains("a_stop_0") && !graph.contains(on_fail),
        "{graph}"
    );
}

#[test]
fn an_instance_of_an_ordered_clone_stops_after_all_later_ones() {
    let resources = format!(
        r#"<clone id="c"><meta_attributes id="m"><nvpair id="o" name="ordered" value="true"/></meta_attributes><primitive id="a" {DUMMY}/></clone>"#
    );
    let ban = |node: &str| {
        format!(r#"<rsc_location id="l-{node}" rsc="c" node="{node}" score="-INFINITY"/>"#)
    };
    let small = Small {
        options: &[("stonith-enabled", "false")],
        nodes: &["node1", "node2", "node3", "node4"],
        resources: &resources,
        constraints: &["node1", "node2", "node4"].map(ban).concat(),
        status: &["node1", "node2", "node3", "node4"]
            .map(|n| (n, history("a", DUMMY, "start", 0, &digest()))),
        ..Small::default()
    };
    let waits = |text: &str, of: &str| {
        let step = text.split("<synapse").find(|s| {
            s.split("<inputs")
                .next()
                .is_some_and(|action| action.contains(of))
        });
        step.map_or(0, |s| s.matches(r#"operation_key="a_stop_0""#).count() - 1)
    };
    let first = r#"internal_operation_key="a:0_stop_0""#;
    assert_eq!(waits(&small.graph(), first), 2);
}

#[test]
fn a_history_on_a_node_that_counts_for_nothing_gives_no_instance_its_name() {
    let resources = format!(r#"<clone id="c"><primitive id="a" {DUMMY}/></clone>"#);
    let names = |offline: &[&str]| {
        let small = Small {
            options: &[("stonith-enabled", "false")],
            nodes: &["node1", "node2"],
            resources: &resources,
            offline,
            status: &[("node2", history("a", DUMMY, "monitor", 5, ""))],
            ..Small::default()
        };
        scheduler::run(&small.cib(), NOW_S, false)
            .graph
            .known_instances
    };
    assert!(names(&[]).contains("a"));
    assert!(names(&["node2"]).is_empty());
}

#[test]
fn what_a_clone_has_to_do_follows_from_its_instances_to_the_end() {
    let small = Small {
        options: &[("have-watchdog", "true")],
        nodes: &["node1", "node2"],
        resources: &format!(
            r#"<clone id="c"><group id="g"><primitive id="a" {DUMMY}/><primitive id="b" {DUMMY}/></group></clone>"#
        ),
        status: &[
            ("node1", history("a", DUMMY, "start", 0, "")),
            ("node2", history("b", DUMMY, "start", 0, "")),
        ],
        ..Small::default()
    };
    let text = small.graph();
    assert!(
        text.contains(r#"operation="stopped" operation_key="c_stopped_0""#),
        "{text}"
    );
}

#[test]
fn a_node_that_is_off_is_worth_nothing_to_what_is_told_of_it_later() {
    let score = |symmetric: &str| {
        let small = Small {
            options: &[("symmetric-cluster", symmetric), ("have-watchdog", "true")],
            nodes: &["node1"],
            resources: &format!(r#"<primitive id="a" {DUMMY}/>"#),
            node_attributes: r#"<instance_attributes id="n"><nvpair id="m" name="maintenance" value="true"/></instance_attributes>"#,
            offline: &["node1"],
            status: &[("node1", history("a", DUMMY, "start", 0, &digest()))],
            ..Small::default()
        };
        small.scores("a")
    };
    // In an opt-in cluster, the node was not allowed for the resource until the resource was found there.
    assert_eq!(score("false"), ["-INFINITY"]);
    assert_eq!(score("true"), ["INFINITY"]);
}

#[test]
fn what_is_blocked_names_the_instance_that_cannot_start() {
    let clone = |id: &str, inside: &str| {
        format!(
            r#"<clone id="{id}"><meta_attributes id="m-{id}"><nvpair id="p-{id}" name="promotable" value="true"/></meta_attributes><primitive id="{inside}" {STATEFUL}/></clone>"#
        )
    };
    let attributes = |node: &'static str, text: &str| (node, text.to_owned());
    let a = history("a", STATEFUL, "promote", 0, &digest());
    let b = history("b", STATEFUL, "start", 0, &digest());
    let small = Small {
        options: &[("stonith-enabled", "false")],
        nodes: &["node1", "node4"],
        resources: &(clone("ca", "a") + &clone("cb", "b")),
        constraints: r#"<rsc_colocation id="k" rsc="ca" with-rsc="cb" score="INFINITY"/><rsc_colocation id="l" rsc="cb" with-rsc="ca" score="INFINITY" with-rsc-role="Promoted"/>"#,
        status: &[attributes("node1", &(a + &b)), attributes("node4", &b)],
        ..Small::default()
    };
    let planned = small.planned();
    let because = planned
        .iter()
        .find_map(|l| l.split_once("colocation with "));
    assert!(
        because.is_some_and(|(_, of)| of.starts_with("a:") || of.starts_with("b:")),
        "{planned:?}"
    );
}

#[test]
fn nothing_is_asked_of_a_node_that_is_unclean() {
    let cancels = |rc: u8| {
        let monitor = history("a", DUMMY, "monitor", 0, &digest())
            .replace("a_monitor_0", "a_monitor_10000")
            .replace(r#"interval="0""#, r#"interval="10000""#)
            .replace("5:1:7", "5:1:0");
        let small = Small {
            options: &[("have-watchdog", "true")],
            nodes: &["node1"],
            resources: &format!(
                r#"<primitive id="a" {DUMMY}><operations><op id="m" name="monitor" interval="10s"/></operations></primitive>"#
            ),
            node_attributes: r#"<instance_attributes id="n"><nvpair id="i" name="maintenance" value="true"/></instance_attributes>"#,
            status: &[(
                "node1",
                monitor + &history("old", DUMMY, "stop", rc, &digest()),
            )],
            ..Small::default()
        };
        small.graph().contains(r#"operation="cancel""#)
    };
    assert!(cancels(0));
    assert!(!cancels(1), "a failed stop leaves the node unclean");
}

#[test]
fn what_needs_nothing_restarts_without_a_reason() {
    let planned = |requires: &str| {
        let resources = format!(
            r#"<primitive id="rsc1" {DUMMY}><meta_attributes id="m"><nvpair id="r" name="requires" value="{requires}"/></meta_attributes></primitive>"#
        );
        Small {
            options: &[("stonith-enabled", "false")],
            nodes: &["node1"],
            resources: &resources,
            status: &[("node1", history("rsc1", DUMMY, "start", 0, ""))],
            ..Small::default()
        }
        .planned()
    };
    assert_eq!(planned("nothing"), ["Restart rsc1 ( node1 )"]);
    assert_eq!(
        planned("quorum"),
        ["Restart rsc1 ( node1 ) due to resource definition change"]
    );
}

#[test]
fn what_cannot_start_is_not_promoted_either() {
    let resources = format!(
        r#"<clone id="c"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes><primitive id="rsc1" {STATEFUL}/></clone>"#
    );
    let small = Small {
        options: &[("stonith-enabled", "false")],
        nodes: &["node1"],
        resources: &resources,
        status: &[(
            "node1",
            r#"<nvpair id="s" name="master-rsc1" value="10"/>|"#.to_owned(),
        )],
        ..Small::default()
    };
    let mut cib = small.cib();
    cib.set_attr("have-quorum", "0");
    let lines = scheduler::run(&cib, NOW_S, false).transition_summary();
    let line = lines.first().map_or("", String::as_str);
    // The reason for not starting is not a reason for not being promoted.
    assert!(line.starts_with("Promote "), "{lines:?}");
    assert!(line.ends_with(") blocked"), "{lines:?}");
}

#[test]
fn a_group_chooses_by_the_wishes_of_its_last_member() {
    let resources = format!(
        r#"<group id="g"><primitive id="a" {DUMMY}/><primitive id="z" {DUMMY}/></group><primitive id="b" {DUMMY}/>"#
    );
    let small = Small {
        options: &[
            ("stonith-enabled", "false"),
            ("placement-strategy", "utilization"),
        ],
        nodes: &["node1", "node2"],
        resources: &resources,
        constraints: r#"<rsc_location id="k" rsc="a" node="node1" score="-INFINITY"/><rsc_location id="l" rsc="g" node="node2" score="-INFINITY"/>"#,
        status: &[(
            "node1",
            history("a", DUMMY, "start", 0, &digest()) + &history("b", DUMMY, "start", 0, ""),
        )],
        ..Small::default()
    };
    // The location of the group itself does not matter: it comes first, as configured.
    assert_eq!(
        small.planned(),
        [
            "Stop a ( node1 ) due to node availability",
            "Restart b ( node1 ) due to resource definition change"
        ]
    );
}

#[test]
fn what_migrates_waits_for_the_probe_of_what_has_to_stop_before() {
    let resources = format!(
        r#"<group id="g"><primitive id="a" {DUMMY}><meta_attributes id="m"><nvpair id="y" name="allow-migrate" value="true"/></meta_attributes></primitive><primitive id="b" {DUMMY}/></group>"#
    );
    let running = |id: &str| history(id, DUMMY, "start", 0, &digest());
    let small = Small {
        options: &[("stonith-enabled", "false")],
        nodes: &["node1", "node2"],
        resources: &resources,
        constraints: r#"<rsc_location id="l" rsc="g" node="node1" score="INFINITY"/>"#,
        status: &[("node2", running("a") + &running("b"))],
        ..Small::default()
    };
    let text = small.graph();
    let migrate = text.split("<synapse").find(|s| {
        let action = s.split("<inputs").next().unwrap_or_default();
        action.contains(r#"operation_key="a_migrate_to_0""#)
    });
    let inputs = migrate
        .and_then(|s| s.split("<inputs").nth(1))
        .unwrap_or_default();
    assert!(
        inputs.contains(r#"operation_key="b_monitor_0" on_node="node1""#),
        "{text}"
    );
}

#[test]
fn all_stops_are_told_of_those_that_fencing_implies_too() {
    let resources = format!(
        r#"<primitive id="dev" class="stonith" type="fence_xvm"/><clone id="c"><meta_attributes id="m"><nvpair id="n" name="notify" value="true"/></meta_attributes><primitive id="a" {DUMMY}/></clone>"#
    );
    let small = Small {
        nodes: &["node1", "node2"],
        resources: &resources,
        constraints: r#"<rsc_location id="l" rsc="c" node="node1" score="-INFINITY"/>"#,
        status: &[
            ("node1", history("a", DUMMY, "start", 0, &digest())),
            ("node2", history("a", DUMMY, "stop", 1, &digest())),
        ],
        ..Small::default()
    };
    let text = small.graph();
    let stop = text.split("<synapse").find_map(|s| {
        let action = s.split("<inputs").next()?;
        let stops = action.contains(r#"operation_key="a_stop_0""#);
        let real = stops && action.contains("<rsc_op");
        real.then_some(action)
    });
    let stop = stop.unwrap_or_default();
    assert!(
        stop.contains(r#"notify_stop_uname="node1 node2""#),
        "{text}"
    );
    assert!(
        stop.contains(r#"notify_active_uname="node1 node2""#),
        "{text}"
    );
}

#[test]
fn who_may_be_asked_alone_is_so_whatever_the_role() {
    let scores = |constraint: &str| {
        let small = Small {
            options: &[("stonith-enabled", "false")],
            nodes: &["node1", "node2"],
            resources: &format!(r#"<primitive id="a" {STATEFUL}/>"#),
            constraints: constraint,
            ..Small::default()
        };
        small.scores("a")
    };
    let of_role = |role: &str| {
        format!(
            r#"<rsc_location id="l" rsc="a" node="node1" score="5"{role} resource-discovery="exclusive"/>"#
        )
    };
    assert_eq!(scores(&of_role("")), ["5", "-INFINITY"]);
    // If the constraint names the node for another role, or names no node, the resource may not run anywhere.
    let nowhere = ["-INFINITY", "-INFINITY"];
    assert_eq!(scores(&of_role(r#" role="Promoted""#)), nowhere);
    let no_node = r##"<rsc_location id="l" rsc="a" resource-discovery="exclusive"><rule id="r" score="5"><expression id="e" attribute="#uname" operation="eq" value="nobody"/></rule></rsc_location>"##;
    assert_eq!(scores(no_node), nowhere);
}

#[test]
fn a_ticket_whose_loss_stops_stops_in_any_role() {
    let small = Small {
        options: &[("stonith-enabled", "false")],
        nodes: &["node1"],
        resources: &promotable("", ""),
        constraints: r#"<rsc_ticket id="t" rsc="c" rsc-role="Promoted" ticket="t1" loss-policy="stop"/>"#,
        status: &[("node1", history("rsc1", STATEFUL, "start", 0, &digest()))],
        ..Small::default()
    };
    assert_eq!(
        small.planned(),
        ["Stop rsc1:0 ( Unpromoted node1 ) due to node availability"]
    );
}

#[test]
fn a_fence_device_that_was_removed_is_one() {
    let small = Small {
        nodes: &["node1"],
        resources: &format!(r#"<primitive id="a" {DUMMY}/>"#),
        status: &[(
            "node1",
            history(
                "fencing",
                r#"class="stonith" type="fence_xvm""#,
                "start",
                0,
                &digest(),
            ),
        )],
        ..Small::default()
    };
    assert!(
        small.planned().iter().any(|l| l == "Start a ( node1 )"),
        "{:?}",
        small.planned()
    );
}

#[test]
fn a_demotion_fails_as_what_watches_the_promoted_resource() {
    let planned = |on_fail: &str| {
        let monitor = format!(
            r#"<operations><op id="w" name="monitor" interval="10s" role="Promoted" on-fail="{on_fail}"/></operations>"#
        );
        let small = Small {
            options: &[("stonith-enabled", "false")],
            nodes: &["node1"],
            resources: &promotable("", &monitor),
            status: &[("node1", history("rsc1", STATEFUL, "demote", 1, &digest()))],
            ..Small::default()
        };
        small.planned()
    };
    assert!(planned("ignore").is_empty());
    assert_eq!(planned("restart"), ["Recover rsc1:0 ( Unpromoted node1 )"]);
}

#[test]
fn of_instances_without_a_place_none_comes_first() {
    let clone = |id: &str, more: &str| {
        format!(r#"<clone id="c{id}">{more}<primitive id="{id}" {STATEFUL}/></clone>"#)
    };
    let promotable = r#"<meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes>"#;
    let at = |node: &'static str| (node, history("a", STATEFUL, "start", 0, &digest()));
    let small = Small {
        options: &[
            ("stonith-enabled", "false"),
            ("symmetric-cluster", "false"),
            ("enable-startup-probes", "false"),
        ],
        nodes: &["node1", "node2"],
        resources: &(clone("b", "") + &clone("a", promotable)),
        constraints: r#"<rsc_location id="l" rsc="ca" node="node2" score="50"/><rsc_colocation id="k" rsc="ca" with-rsc="cb" score="INFINITY"/>"#,
        status: &[at("node1"), at("node2")],
        ..Small::default()
    };
    // The instance that might have stayed was handled first, and remains first when both have no node.
    let order: Vec<String> = small
        .planned()
        .iter()
        .filter_map(|l| l.split_whitespace().nth(1).map(str::to_owned))
        .collect();
    assert_eq!(order, ["a:1", "a:0"]);
}

#[test]
fn what_requires_nothing_starts_for_no_reason() {
    let planned = |policy: &str| {
        Small {
            options: &[("stonith-enabled", "false"), ("no-quorum-policy", policy)],
            nodes: &["node1"],
            resources: &format!(r#"<primitive id="rsc1" {DUMMY}/>"#),
            status: &[("node1", history("rsc1", DUMMY, "start", 0, ""))],
            ..Small::default()
        }
        .planned()
    };
    let reason = "Restart rsc1 ( node1 ) due to resource definition change";
    assert_eq!(planned("stop"), [reason]);
    assert_eq!(planned("ignore"), ["Restart rsc1 ( node1 )"]);
}
