//! Like `observed`, for actions: which ones exist, what they wait for, and who is notified of them.

use crate::small;

use scheduler::run;

use small::{DUMMY, NOW_S, STATEFUL, Small, UUID, digest, history};

const NO_FENCING: [(&str, &str); 1] = [("stonith-enabled", "false")];

fn started(id: &str) -> String {
    history(id, DUMMY, "start", 0, &digest())
}

fn clone(id: &str, settings: &[(&str, &str)], inside: &str) -> String {
    let pairs: String = settings
        .iter()
        .map(|(n, v)| format!(r#"<nvpair id="{id}-{n}" name="{n}" value="{v}"/>"#))
        .collect();
    format!(
        r#"<clone id="{id}"><meta_attributes id="{id}-m">{pairs}</meta_attributes>{inside}</clone>"#
    )
}

fn off(id: &str) -> String {
    format!(
        r#"<primitive id="{id}" {DUMMY}><meta_attributes id="{id}-m"><nvpair id="{id}-t" name="target-role" value="Stopped"/></meta_attributes></primitive>"#
    )
}

#[test]
fn without_quorum_what_is_recovered_is_not_promoted_again() {
    let failed = history("a", STATEFUL, "monitor", 9, &digest())
        .replace("a_monitor_0", "a_monitor_10000")
        .replace(r#"interval="0""#, r#"interval="10000""#)
        .replace("5:1:7", "5:1:8");
    let promotes = |quorate: &str| {
        let small = Small {
            options: &[("stonith-enabled", "false"), ("no-quorum-policy", "demote")],
            nodes: &["node1"],
            resources: &clone(
                "c",
                &[("promotable", "true")],
                &format!(r#"<primitive id="a" {STATEFUL}/>"#),
            ),
            status: &[(
                "node1",
                format!(r#"<nvpair id="s" name="master-a" value="10"/>|{failed}"#),
            )],
            ..Small::default()
        };
        let cib = small.cib().with_attr("have-quorum", quorate);
        let graph = run(&cib, NOW_S, false).graph.to_xml(1);
        graph.contains(r#"operation="promote""#)
    };
    assert!(promotes("1"));
    assert!(!promotes("0"));
}

#[test]
fn a_group_thinks_of_nodes_as_its_last_member_does() {
    let needs = |id: &str, cpu: u8| {
        format!(
            r#"<primitive id="{id}" {DUMMY}><utilization id="{id}-u"><nvpair id="{id}-c" name="cpu" value="{cpu}"/></utilization></primitive>"#
        )
    };
    // A resource that could not be stopped uses only the remaining capacity, not that of others.
    let failed = history("a", DUMMY, "stop", 1, &digest());
    let small = Small {
        options: &[
            ("stonith-enabled", "false"),
            ("placement-strategy", "utilization"),
        ],
        nodes: &["node1"],
        resources: &format!(
            r#"<group id="g">{}</group>{}"#,
            needs("a", 2),
            needs("b", 3)
        ),
        node_attributes: r#"<utilization id="u"><nvpair id="c" name="cpu" value="3"/></utilization>"#,
        status: &[("node1", failed + &started("b"))],
        ..Small::default()
    };
    assert!(small.planned().is_empty(), "{:?}", small.planned());
}

#[test]
fn a_cloned_group_is_probed_with_the_instance_that_is_known_there() {
    let small = Small {
        options: &NO_FENCING,
        nodes: &["node1", "node2"],
        resources: &clone(
            "c",
            &[],
            &format!(
                r#"<group id="g"><primitive id="a" {DUMMY}/><primitive id="b" {DUMMY}/></group>"#
            ),
        ),
        constraints: r#"<rsc_location id="l" rsc="c" node="node2" score="100"/>"#,
        status: &[("node1", history("b", DUMMY, "monitor", 7, &digest()))],
        ..Small::default()
    };
    let graph = small.graph();
    for node in ["node1", "node2"] {
        let probe = format!(r#"operation_key="a:0_monitor_0" on_node="{node}""#);
        assert!(graph.contains(&probe), "{graph}");
    }
    assert!(!graph.contains("a:1_monitor_0"));
}

#[test]
fn a_start_that_was_asked_for_before_learns_its_place() {
    let small = Small {
        options: &NO_FENCING,
        nodes: &["node1", "node2"],
        resources: &clone(
            "c",
            &[
                ("promotable", "true"),
                ("globally-unique", "true"),
                ("clone-node-max", "2"),
            ],
            &format!(r#"<primitive id="a" {STATEFUL}/>"#),
        ),
        constraints: r#"<rsc_location id="l" rsc="c" node="node2" score="-INFINITY"/>"#,
        status: &[("node2", history("a:1", STATEFUL, "promote", 0, ""))],
        ..Small::default()
    };
    let graph = small.graph();
    assert!(
        graph.contains(r#"operation="start" operation_key="a:1_start_0" on_node="node1""#),
        "{graph}"
    );
}

#[test]
fn too_few_block_what_is_merely_ordered_after_them() {
    let set = |inside: &str, kind: &str| {
        format!(
            r#"<rsc_order id="o"{kind}><resource_set id="s" require-all="false">{inside}</resource_set><resource_set id="t"><resource_ref id="b"/></resource_set></rsc_order>"#
        )
    };
    let of_x = r#"<resource_ref id="x"/>"#;
    let two = r#"<rsc_order id="o" first="c" then="b" kind="Serialize"/>"#;
    for (order, gate) in [
        (two.to_owned(), "clone-one-or-more:o"),
        (set(of_x, r#" kind="Optional""#), "one-or-more:s"),
        (set("", ""), "one-or-more:s"),
    ] {
        let min = clone(
            "c",
            &[("clone-min", "2")],
            &format!(r#"<primitive id="a" {DUMMY}/>"#),
        );
        let small = Small {
            options: &NO_FENCING,
            nodes: &["node1"],
            resources: &format!(r#"{min}{}<primitive id="b" {DUMMY}/>"#, off("x")),
            constraints: &order,
            ..Small::default()
        };
        let blocked = format!("Start b ( node1 ) due to unrunnable {gate} (blocked)");
        assert!(small.planned().contains(&blocked), "{:?}", small.planned());
    }
}

#[test]
fn a_group_that_cannot_start_blocks_what_must_be_with_it() {
    let small = Small {
        options: &NO_FENCING,
        nodes: &["node1"],
        resources: &format!(
            r#"{}<group id="g"><primitive id="a" {DUMMY}/></group><primitive id="b" {DUMMY}/>"#,
            off("x")
        ),
        constraints: r#"<rsc_order id="o" first="x" then="g"/><rsc_colocation id="k" rsc="b" with-rsc="g" score="INFINITY"/>"#,
        ..Small::default()
    };
    let graph = small.graph();
    assert!(
        graph.contains("b_monitor_0") && !graph.contains("b_start_0"),
        "{graph}"
    );
}

#[test]
fn notifications_list_all_stops_that_fencing_implies() {
    let failed = history("old", DUMMY, "stop", 1, &digest());
    let small = Small {
        options: &[("have-watchdog", "true")],
        nodes: &["node1", "node2"],
        resources: &clone(
            "c",
            &[("notify", "true"), ("target-role", "Stopped")],
            &format!(r#"<primitive id="a" {DUMMY}/>"#),
        ),
        status: &[("node1", started("a") + &failed), ("node2", started("a"))],
        ..Small::default()
    };
    assert!(small.graph().contains(r#"notify_stop_resource="a:0 a:1""#));
}

#[test]
fn the_role_shows_of_what_stops_and_was_to_be_promoted() {
    let inside = format!(
        r#"<group id="g"><primitive id="a" {STATEFUL}><operations><op id="p" name="promote" interval="0s" on-fail="block"/></operations></primitive><primitive id="b" {STATEFUL}/></group>"#
    );
    let promoted = |rc: u8| history("a", STATEFUL, "promote", rc, "");
    let small = Small {
        options: &NO_FENCING,
        nodes: &["node1", "node2"],
        resources: &clone("c", &[("promotable", "true")], &inside),
        status: &[
            ("node1", promoted(0)),
            (
                "node2",
                promoted(1) + &history("b", STATEFUL, "start", 0, ""),
            ),
        ],
        ..Small::default()
    };
    let planned = small.planned();
    let stops = |l: &String| l.starts_with("Stop b:1 ( Started node2 ) ");
    assert!(planned.iter().any(stops), "{planned:?}");
}

#[test]
fn instances_without_a_place_stay_in_their_order() {
    let small = Small {
        options: &[
            ("stonith-enabled", "false"),
            ("enable-startup-probes", "false"),
        ],
        nodes: &["node1", "node2", "node3"],
        resources: &format!(
            "{}{}",
            clone(
                "cx",
                &[("target-role", "Stopped")],
                &format!(r#"<primitive id="x" {DUMMY}/>"#)
            ),
            clone(
                "c",
                &[("promotable", "true")],
                &format!(r#"<primitive id="a" {STATEFUL}/>"#)
            )
        ),
        constraints: r#"<rsc_location id="l" rsc="c" node="node3" score="1000"/><rsc_colocation id="k" rsc="c" with-rsc="cx" score="INFINITY"/>"#,
        status: &["node1", "node2", "node3"].map(|node| {
            let history = history("a", STATEFUL, "start", 0, &digest());
            (node, history)
        }),
        ..Small::default()
    };
    let lines = small.planned();
    let names: Vec<&str> = lines
        .iter()
        .filter_map(|l| l.split_whitespace().nth(1))
        .collect();
    assert_eq!(names, ["a:2", "a:0", "a:1"]);
}

/// 2.1.5 migrates the copy that should stop onto the one that should stay.
#[test]
fn what_is_active_on_several_nodes_does_not_migrate() {
    let small = Small {
        options: &NO_FENCING,
        nodes: &["node1", "node2"],
        resources: &format!(
            r#"<primitive id="a" {DUMMY}><meta_attributes id="m"><nvpair id="u" name="multiple-active" value="stop_unexpected"/><nvpair id="i" name="allow-migrate" value="true"/></meta_attributes></primitive>"#
        ),
        constraints: r#"<rsc_location id="l" rsc="a" node="node2" score="100"/>"#,
        status: &[("node1", started("a")), ("node2", started("a"))],
        ..Small::default()
    };
    assert!(!small.graph().contains("migrate"), "{:?}", small.planned());
    assert!(small.graph().contains("a_stop_0"));
}

/// Returns a history entry like that of [`history`].
fn entry(id: &str, operation: &str, interval_ms: u32, call: i32, rc: u8) -> String {
    let status = if call < 0 { -1 } else { 0 };
    let key = format!("5:1:0:{}", UUID);
    format!(
        r#"<lrm_rsc_op id="{id}_{operation}_{interval_ms}" operation_key="{id}_{operation}_{interval_ms}" operation="{operation}" crm_feature_set="3.16.1" transition-key="{key}" transition-magic="{status}:{rc};{key}" call-id="{call}" rc-code="{rc}" op-status="{status}" interval="{interval_ms}" last-rc-change="1789997000"{}/>"#,
        digest()
    )
}

#[test]
fn what_is_older_than_a_promotion_under_way_is_not_cancelled() {
    let cancels = |call: i32, rc: u8| {
        let monitor = entry("a", "monitor", 11_000, 11, 0);
        let promote = entry("a", "promote", 0, call, rc);
        let small = Small {
            options: &[("stonith-enabled", "false"), ("maintenance-mode", "true")],
            nodes: &["node1"],
            resources: &clone(
                "c",
                &[("promotable", "true")],
                &format!(
                    r#"<primitive id="a" {STATEFUL}><operations><op id="m" name="monitor" interval="11s" role="Unpromoted"/></operations></primitive>"#
                ),
            ),
            status: &[(
                "node1",
                format!(r#"<lrm_resource id="a" {STATEFUL}>{promote}{monitor}</lrm_resource>"#),
            )],
            ..Small::default()
        };
        small.graph().contains(r#"operation="cancel""#)
    };
    assert!(cancels(10, 0));
    assert!(!cancels(12, 0));
    assert!(!cancels(-1, 193), "what is under way has no call id yet");
}

#[test]
fn an_unmanaged_member_of_a_group_is_monitored_in_the_role_that_it_has() {
    let monitors = |second: &str| {
        let promoted = history("a", STATEFUL, "promote", 0, &digest());
        let small = Small {
            options: &NO_FENCING,
            nodes: &["node1"],
            resources: &clone(
                "c",
                &[("promotable", "true"), ("is-managed", "false")],
                &format!(
                    r#"<group id="g"><primitive id="a" {STATEFUL}><operations><op id="m" name="monitor" interval="10s" role="Promoted"/></operations></primitive>{second}</group>"#
                ),
            ),
            status: &[("node1", promoted)],
            ..Small::default()
        };
        small.graph().contains("a_monitor_10000")
    };
    assert!(monitors(""));
    // Here 2.1.5 takes the role of the group, and its monitor fails.
    assert!(monitors(&format!(r#"<primitive id="b" {STATEFUL}/>"#)));
}

#[test]
fn the_ticket_of_a_promoted_role_makes_all_nodes_known() {
    let available = |ticket: &str| {
        let small = Small {
            options: &[("stonith-enabled", "false"), ("symmetric-cluster", "false")],
            nodes: &["node1", "node2"],
            resources: &clone(
                "c",
                &[("promotable", "true"), ("notify", "true")],
                &format!(r#"<primitive id="a" {STATEFUL}/>"#),
            ),
            constraints: &format!(
                r#"<rsc_location id="l" rsc="c" node="node2" score="100"/>{ticket}"#
            ),
            status: &[("node1", history("a", STATEFUL, "monitor", 7, &digest()))],
            ..Small::default()
        };
        small
            .graph()
            .contains(r#"notify_available_uname="node1 node2""#)
    };
    assert!(!available(""));
    assert!(available(
        r#"<rsc_ticket id="t" rsc="c" rsc-role="Promoted" ticket="T" loss-policy="demote"/>"#
    ));
}

#[test]
fn what_depends_without_influence_is_blocked_as_well() {
    let small = Small {
        options: &[("stonith-enabled", "false"), ("no-quorum-policy", "demote")],
        nodes: &["node1"],
        resources: &format!(
            r#"<primitive id="a" {DUMMY}/>{}"#,
            clone(
                "c",
                &[("promotable", "true")],
                &format!(r#"<primitive id="b" {STATEFUL}/>"#)
            )
        ),
        constraints: r#"<rsc_colocation id="k" rsc="c" rsc-role="Unpromoted" with-rsc="a" score="INFINITY" influence="false"/>"#,
        status: &[(
            "node1",
            started("a") + &history("b", STATEFUL, "start", 0, &digest()),
        )],
        ..Small::default()
    };
    let graph = run(&small.cib().with_attr("have-quorum", "0"), NOW_S, false).graph;
    assert!(graph.to_xml(1).contains("b_stop_0"));
}

#[test]
fn where_it_is_and_cannot_be_stopped_nothing_watches_for_it_to_be_stopped() {
    let small = Small {
        options: &NO_FENCING,
        nodes: &["node1", "node2", "node3"],
        resources: &format!(
            r#"<primitive id="a" {DUMMY}><meta_attributes id="u"><nvpair id="v" name="is-managed" value="false"/></meta_attributes><operations><op id="m" name="monitor" interval="12s" role="Stopped"/></operations></primitive>"#
        ),
        status: &[("node1", started("a")), ("node2", started("a"))],
        ..Small::default()
    };
    let graph = small.graph();
    let watched_on = |node: &str| {
        graph.contains(&format!(
            r#"operation_key="a_monitor_12000" on_node="{node}""#
        ))
    };
    assert!(!watched_on("node2"));
    assert!(watched_on("node3"));
}

#[test]
fn what_a_probe_found_running_with_other_parameters_is_restarted() {
    let marks = r#" op-digest="other" op-force-restart=" state " op-restart-digest="other""#;
    let found = history("a", DUMMY, "monitor", 0, marks);
    let small = Small {
        options: &NO_FENCING,
        nodes: &["node1"],
        resources: &format!(r#"<primitive id="a" {DUMMY}/>"#),
        status: &[("node1", found)],
        ..Small::default()
    };
    let planned = small.planned();
    assert!(
        planned.iter().any(|l| l.starts_with("Restart")),
        "{planned:?}"
    );
}

/// Without the stop, the resource would be started where it had just arrived.
#[test]
fn a_migration_whose_source_is_fenced_is_stopped_at_its_target_too() {
    let migratable = r#"<meta_attributes id="m"><nvpair id="p" name="allow-migrate" value="true"/></meta_attributes>"#;
    let resources = format!(
        r#"<primitive id="power" class="stonith" type="fence_dummy"/>
        <primitive id="rsc1" {DUMMY}>{migratable}</primitive><primitive id="rsc2" {DUMMY}/>"#
    );
    let halfway = format!(
        r#"{} migrate_source="node1" migrate_target="node2""#,
        digest()
    );
    let left = history("rsc1", DUMMY, "migrate_to", 0, &halfway);
    let stuck = history("rsc2", DUMMY, "stop", 1, &digest());
    let nothing_here = history("rsc1", DUMMY, "monitor", 7, &digest());
    let small = Small {
        nodes: &["node1", "node2"],
        resources: &resources,
        status: &[("node1", left + &stuck), ("node2", nothing_here)],
        ..Small::default()
    };
    let planned = small.planned();
    assert!(
        planned.contains(&"Restart rsc1 ( node2 )".to_owned()),
        "{planned:?}"
    );
}

/// Without probes, nothing will ever report what has arrived on a node that has no history of it.
#[test]
fn without_probes_a_migration_goes_on_where_it_was_interrupted() {
    let migratable = r#"<meta_attributes id="m"><nvpair id="p" name="allow-migrate" value="true"/></meta_attributes>"#;
    let halfway = format!(
        r#"{} migrate_source="node1" migrate_target="node2""#,
        digest()
    );
    let graph = |rc| {
        let small = Small {
            options: &[
                ("stonith-enabled", "false"),
                ("enable-startup-probes", "false"),
            ],
            nodes: &["node1", "node2"],
            resources: &format!(r#"<primitive id="vm" {DUMMY}>{migratable}</primitive>"#),
            constraints: r#"<rsc_location id="l" rsc="vm" node="node2" score="100"/>"#,
            status: &[("node1", history("vm", DUMMY, "migrate_to", rc, &halfway))],
            ..Small::default()
        };
        small.graph()
    };
    assert!(graph(0).contains("vm_migrate_from_0"), "{}", graph(0));
    assert!(!graph(0).contains("vm_migrate_to_0"), "{}", graph(0));
    let stops_at_target = |line: &str| line.contains("vm_stop_0") && line.contains("node2");
    assert!(graph(1).lines().any(stops_at_target), "{}", graph(1));
}

/// A probe that ran before the resource arrived says nothing new, even if the node's clock runs ahead.
#[test]
fn clocks_do_not_say_what_came_last() {
    let migratable = r#"<meta_attributes id="m"><nvpair id="p" name="allow-migrate" value="true"/></meta_attributes>"#;
    let resources = format!(r#"<primitive id="rsc1" {DUMMY}>{migratable}</primitive>"#);
    let halfway = r#" migrate_source="node1" migrate_target="node2""#;
    let left = history("rsc1", DUMMY, "migrate_to", 0, halfway).replace("5:1:0:", "5:2:0:");
    let nothing_here = history("rsc1", DUMMY, "monitor", 7, &digest());
    let ahead = nothing_here.replace("1789997000", "1789999000");
    let planned = |probe: String| {
        Small {
            options: &[("stonith-enabled", "false")],
            nodes: &["node1", "node2"],
            resources: &resources,
            status: &[("node1", left.clone()), ("node2", probe)],
            ..Small::default()
        }
        .planned()
    };
    assert_eq!(planned(ahead), planned(nothing_here));
}

/// The resource has moved and stays there, even if the clock of the previous node runs ahead.
#[test]
fn what_has_moved_is_not_restarted_for_a_clock() {
    let migratable = r#"<meta_attributes id="m"><nvpair id="p" name="allow-migrate" value="true"/></meta_attributes>"#;
    let resources = format!(r#"<primitive id="rsc1" {DUMMY}>{migratable}</primitive>"#);
    let entry = |operation: &str, call: u8, at_s: u32| {
        format!(
            r#"<lrm_rsc_op id="rsc1_{operation}" operation="{operation}" transition-key="5:1:0:{UUID}" transition-magic="0:0;5:1:0:{UUID}" call-id="{call}" rc-code="0" op-status="0" interval="0" last-rc-change="{at_s}" migrate_source="node1" migrate_target="node2"{}/>"#,
            digest()
        )
    };
    let of = |entries: [String; 2]| {
        let entries = entries.concat();
        format!(r#"<lrm_resource id="rsc1" {DUMMY}>{entries}</lrm_resource>"#)
    };
    let arrived = history("rsc1", DUMMY, "monitor", 7, &digest());
    let arrived = arrived.replace(
        "</lrm_resource>",
        &(entry("migrate_from", 15, 1_789_997_000) + "</lrm_resource>"),
    );
    let left = |at_s| of([entry("migrate_to", 11, at_s), entry("stop", 12, at_s + 1)]);
    let planned = |at_s| {
        Small {
            options: &[("stonith-enabled", "false")],
            nodes: &["node1", "node2"],
            resources: &resources,
            status: &[("node1", left(at_s)), ("node2", arrived.clone())],
            ..Small::default()
        }
        .planned()
    };
    assert_eq!(planned(1_789_997_002), planned(1_789_997_000));
}

/// A promotable group with one member, promoted on the first of two nodes, with given promotion scores.
fn promoted<'a>(
    resources: &'a str,
    constraints: &'a str,
    status: &'a [(&'a str, String)],
) -> Small<'a> {
    Small {
        options: &NO_FENCING,
        nodes: &["node1", "node2"],
        resources,
        constraints,
        status,
        ..Small::default()
    }
}

#[test]
fn a_demotion_is_told_what_its_failure_calls_for() {
    let watched = format!(
        r#"<primitive id="a" {STATEFUL}><operations><op id="a-m" name="monitor" interval="10s" role="Promoted" on-fail="stop"/></operations></primitive>"#
    );
    let resources = clone(
        "c",
        &[("promotable", "true"), ("target-role", "Unpromoted")],
        &watched,
    );
    let status = [("node1", history("a", STATEFUL, "promote", 0, &digest()))];
    let small = promoted(&resources, "", &status);
    let on_fail = r#"CRM_meta_on_fail="stop""#;
    assert!(small.graph().contains(on_fail), "{}", small.graph());
}

#[test]
fn a_member_promoted_beside_something_is_as_important_as_that() {
    let group = format!(r#"<group id="g"><primitive id="a" {STATEFUL}/></group>"#);
    let resources =
        format!(r#"<primitive id="b" {DUMMY}/>"#) + &clone("c", &[("promotable", "true")], &group);
    let beside =
        r#"<rsc_colocation id="o" rsc="c" rsc-role="Promoted" with-rsc="b" score="2000"/>"#;
    let status = [(
        "node1",
        format!(
            r#"<nvpair id="s" name="master-a" value="10"/>|{}"#,
            started("b")
        ),
    )];
    let small = promoted(&resources, beside, &status);
    let important = r#"priority="2000""#;
    assert!(small.graph().contains(important), "{}", small.graph());
}

#[test]
fn what_runs_elsewhere_is_not_kept_for_a_node_that_left() {
    let resources = format!(r#"<primitive id="a" {DUMMY}/>"#);
    let kept = history("a", DUMMY, "stop", 0, &digest()).replace(
        "<lrm_resource ",
        r#"<lrm_resource shutdown-lock="1789997000" "#,
    );
    let erases = |elsewhere: String| {
        let small = Small {
            options: &[("stonith-enabled", "false"), ("shutdown-lock", "true")],
            nodes: &["node1", "node2"],
            resources: &resources,
            offline: &["node2"],
            status: &[("node1", elsewhere), ("node2", kept.clone())],
            ..Small::default()
        };
        small.graph().contains("a_lrm_delete_0")
    };
    assert!(erases(started("a")));
    assert!(!erases(String::new()));
}

/// Its monitor works again: the entry that says so has expired, and does not block.
#[test]
fn a_past_failure_that_blocked_expires_once_the_monitor_works_again() {
    let entry = |id: &str, call: u8, rc: u8, ago_s: i64| {
        format!(
            r#"<lrm_rsc_op id="a_{id}" operation_key="a_monitor_1000" operation="monitor" transition-key="4:2:0:{UUID}" transition-magic="0:{rc};4:2:0:{UUID}" call-id="{call}" rc-code="{rc}" op-status="0" interval="1000" op-digest="4811cef7f7f94e3a35a70be7916cb2fd" last-rc-change="{}"/>"#,
            NOW_S - ago_s
        )
    };
    let failure = entry("last_failure_0", 11, 1, 10);
    let clears = |monitor: &str| {
        let history = started("a").replace("</lrm_resource>", monitor) + "</lrm_resource>";
        let counts = format!(
            r##"<nvpair id="f" name="fail-count-a#monitor_1000" value="1"/><nvpair id="l" name="last-failure-a#monitor_1000" value="{}"/>"##,
            NOW_S - 10
        );
        let small = Small {
            options: &NO_FENCING,
            nodes: &["node1", "node2"],
            resources: &format!(
                r#"<primitive id="a" {DUMMY}><meta_attributes id="a-m"><nvpair id="a-f" name="failure-timeout" value="5s"/></meta_attributes><operations><op id="a-o" name="monitor" interval="1s" on-fail="block"/></operations></primitive>"#
            ),
            status: &[("node1", format!("{counts}|{history}"))],
            ..Small::default()
        };
        let graph = run(&small.cib(), NOW_S, false).graph.to_xml(1);
        graph.contains("clear_failcount")
    };
    assert!(clears(&(entry("monitor_1000", 11, 0, 9) + &failure)));
    assert!(!clears(&failure));
}
