//! Options of resources and operations.

use super::*;

/// Returns two nodes with these resources.
pub(super) fn with(resources: &str) -> Small<'_> {
    Small {
        resources,
        ..calm()
    }
}

// Long: a list of independent cases.
pub(super) fn resources(seen: &mut Seen) {
    let set = with(SET_WEB);
    let at = |node| [(node, runs("web"))];
    let (at_alpha, at_beta) = (at("alpha"), at("beta"));
    let running = Small {
        status: &at_alpha,
        ..set
    };
    let prefers_alpha = r#"<rsc_location id="l" rsc="web" node="alpha" score="50"/>"#;
    let moves = Small {
        status: &at_beta,
        constraints: prefers_alpha,
        ..set
    };
    seen.plans(resource::ALLOW_MIGRATE, &["true", "false"], moves)
        .are(expect![[r#"
            true: web_migrate_to_0 beta > web_migrate_from_0 alpha > web_stop_0 beta
            false: web_stop_0 beta > web_start_0 alpha
        "#]]);
    seen.plans(resource::RESOURCE_STICKINESS, &["0", "100"], moves)
        .are(expect![[r#"
            0: web_stop_0 beta > web_start_0 alpha
            100: nothing
        "#]]);
    seen.plans(resource::TARGET_ROLE, &["Started", "Stopped"], set)
        .are(expect![[r#"
            Started: web_start_0 alpha
            Stopped: nothing
        "#]]);
    let stopped = [CALM[0], CALM[1], ("stop-all-resources", "true")];
    let stopped = Small {
        options: &stopped,
        ..running
    };
    seen.plans(resource::IS_MANAGED, &["true", "false"], stopped)
        .are(expect![[r#"
            true: web_stop_0 alpha
            false: nothing
        "#]]);
    seen.plans(
        resource::MAINTENANCE,
        &["true", "false"],
        Small {
            resources: WATCHED,
            ..running
        },
    )
    .are(expect![[r#"
        true: nothing
        false: web_monitor_10000 alpha
    "#]]);
    seen.plans(
        resource::ALLOW_UNHEALTHY_NODES,
        &["true", "false"],
        Small {
            options: &[CALM[0], CALM[1], ("node-health-strategy", "migrate-on-red")],
            status: &[(
                "alpha",
                r##"<nvpair id="h" name="#health-disk" value="red"/>|"##.to_owned(),
            )],
            ..set
        },
    )
    .are(expect![[r#"
        true: web_start_0 alpha
        false: web_start_0 beta
    "#]]);
    let room = r#"<utilization id="u"><nvpair id="uc" name="cpu" value="1"/></utilization>"#;
    let needs = |id: &str, more: &str| {
        format!(
            r#"<primitive id="{id}" DUMMY>{more}<utilization id="{id}-u"><nvpair id="{id}-c" name="cpu" value="1"/></utilization></primitive>"#
        )
    };
    seen.plans(
        resource::PRIORITY,
        &["0", "10"],
        Small {
            options: &[CALM[0], CALM[1], ("placement-strategy", "utilization")],
            nodes: &["alpha"],
            node_attributes: room,
            ..with(&(needs("db", "") + &needs("web", SET)))
        },
    )
    .are(expect![[r#"
        0: db_start_0 alpha
        10: web_start_0 alpha
    "#]]);
    seen.plans(
        resource::CRITICAL,
        &["true", "false"],
        Small {
            status: &[("alpha", runs("db"))],
            constraints: r#"<rsc_colocation id="c" rsc="web" with-rsc="db" score="INFINITY"/>
                <rsc_location id="l" rsc="web" node="alpha" score="-INFINITY"/>"#,
            ..with(r#"<primitive id="db" DUMMY/><primitive id="web" DUMMY>SET</primitive>"#)
        },
    )
    .are(expect![[r#"
        true: db_stop_0 alpha, web_start_0 beta > db_start_0 beta
        false: nothing
    "#]]);
    seen.plans(
        resource::MULTIPLE_ACTIVE,
        &["stop_start", "stop_only", "block", "stop_unexpected"],
        Small {
            status: &[at_alpha[0].clone(), at_beta[0].clone()],
            ..set
        },
    )
    .are(expect![[r#"
        stop_start: web_stop_0 alpha, web_stop_0 beta > web_start_0 alpha
        stop_only: web_stop_0 alpha, web_stop_0 beta
        block: nothing
        stop_unexpected: web_stop_0 beta
    "#]]);
}

pub(super) fn requirements(seen: &mut Seen) {
    // The resource is known to be stopped on beta, which is lost.
    let stopped = [("beta", history("web", DUMMY, "monitor", 7, &digest()))];
    let resources = format!("{SET_WEB}{POWER}");
    let lost = Small {
        options: &[CALM[1]],
        lost: &["beta"],
        status: &stopped,
        ..with(&resources)
    };
    seen.plans(resource::REQUIRES, &["fencing", "quorum"], lost)
        .are(expect![[r#"
            fencing: stonith-beta-reboot beta > power_start_0 alpha, web_start_0 alpha
            quorum: stonith-beta-reboot beta, web_start_0 alpha > power_start_0 alpha
        "#]]);
    let runs = [("alpha", runs("web"))];
    let alone = Small {
        without_quorum: true,
        status: &runs,
        ..with(SET_WEB)
    };
    seen.plans(resource::REQUIRES, &["quorum", "nothing"], alone)
        .are(expect![[r#"
            quorum: web_stop_0 alpha
            nothing: nothing
        "#]]);
}

/// A monitor failed on alpha almost an hour ago.
pub(super) fn failed() -> [(&'static str, String); 1] {
    let pair = |name: &str, value: &str| {
        format!(r#"<nvpair id="{name}" name="{name}-web#monitor_10000" value="{value}"/>"#)
    };
    let attributes = pair("fail-count", "1") + &pair("last-failure", "1789997001");
    let last = watched(1);
    let failure = last.replacen("web_monitor_10000", "web_last_failure_0", 1);
    let history = runs("web").replace(END, &(last + &failure + END));
    [("alpha", format!("{attributes}|{history}"))]
}

pub(super) fn failures(seen: &mut Seen) {
    let failed = failed();
    let of_resource = Small {
        status: &failed,
        ..with(WATCHED)
    };
    seen.plans(resource::MIGRATION_THRESHOLD, &["1", "2"], of_resource)
        .are(expect![[r#"
            1: web_stop_0 alpha > web_start_0 beta > web_monitor_10000 beta
            2: web_stop_0 alpha > web_start_0 alpha > web_monitor_10000 alpha
        "#]]);
    seen.plans(resource::MOVE_AFTER_FAILURES, &["1", "2"], of_resource)
        .are(expect![[r#"
            1: web_stop_0 alpha > web_start_0 beta > web_monitor_10000 beta
            2: web_stop_0 alpha > web_start_0 alpha > web_monitor_10000 alpha
        "#]]);
    // In a history of our own, it would be recovered first.
    let elsewhere = [("alpha", failed[0].1.replace("-0000-4000-", "-1111-4111-"))];
    let of_pacemaker = Small {
        status: &elsewhere,
        ..of_resource
    };
    seen.plans(resource::FAILURE_TIMEOUT, &["0", "10min"], of_pacemaker)
        .are(expect![[r#"
            0: web_stop_0 alpha > web_start_0 alpha > web_monitor_10000 alpha
            10min: web_clear_failcount_0 alpha, web_monitor_10000 alpha
        "#]]);
    let marks = r#"SET<meta_attributes id="s"><nvpair id="s1" name="systole-template" value="agents"/>
        <nvpair id="s2" name="promotable" value="true"/><nvpair id="s3" name="failure-timeout" value="10min"/></meta_attributes>"#;
    let copy = WATCHED.replace("SET", marks);
    let of_copy = Small {
        status: &elsewhere,
        ..with(&copy)
    };
    seen.plans(resource::RETRY_COPIES, &["false", "true"], of_copy)
        .are(expect![[r#"
            false: web_stop_0 alpha > web_start_0 alpha > web_monitor_10000 alpha
            true: web_clear_failcount_0 alpha, web_monitor_10000 alpha
        "#]]);
    let monitor = r#"<op id="m" name="monitor" interval="10s" SET/>"#;
    let web = format!(
        r#"<primitive id="web" DUMMY><operations>{monitor}</operations></primitive>{POWER}"#
    );
    let of_monitor = Small {
        options: &[CALM[1]],
        status: &failed,
        ..with(&web)
    };
    seen.plans(
        operation::ON_FAIL,
        &["stop", "restart", "standby", "fence"],
        of_monitor,
    )
    .are(expect![[r#"
        stop: power_start_0 alpha, web_stop_0 alpha
        restart: power_start_0 beta, web_stop_0 alpha > web_start_0 alpha > web_monitor_10000 alpha
        standby: power_start_0 beta, web_stop_0 alpha > web_start_0 beta > web_monitor_10000 beta
        fence: stonith-alpha-reboot alpha > power_start_0 beta, web_start_0 beta > web_monitor_10000 beta
    "#]]);
    let moves = Small {
        constraints: r#"<rsc_location id="l" rsc="web" node="beta" score="50"/>"#,
        ..of_monitor
    };
    seen.plans(operation::ON_FAIL, &["ignore", "block"], moves)
        .are(expect![[r#"
            ignore: power_start_0 alpha, web_stop_0 alpha > web_start_0 beta > web_monitor_10000 beta
            block: power_start_0 beta
        "#]]);
}

pub(super) fn groups_and_clones(seen: &mut Seen) {
    let group =
        with(r#"<group id="g">SET<primitive id="a" DUMMY/><primitive id="b" DUMMY/></group>"#);
    seen.plans(group::ORDERED, &["true", "false"], group)
        .are(expect![[r#"
            true: a_start_0 alpha > b_start_0 alpha
            false: a_start_0 alpha, b_start_0 alpha
        "#]]);
    seen.plans(group::COLLOCATED, &["true", "false"], group)
        .are(expect![[r#"
            true: a_start_0 alpha > b_start_0 alpha
            false: a_start_0 alpha > b_start_0 beta
        "#]]);
    let clone = with(r#"<clone id="c">SET<primitive id="net" DUMMY/></clone>"#);
    seen.plans(clone::CLONE_MAX, &["1", "2"], clone)
        .are(expect![[r#"
            1: net:0_start_0 alpha
            2: net:0_start_0 alpha, net:1_start_0 beta
        "#]]);
    seen.plans(clone::ORDERED, &["true", "false"], clone)
        .are(expect![[r#"
            true: net:0_start_0 alpha > net:1_start_0 beta
            false: net:0_start_0 alpha, net:1_start_0 beta
        "#]]);
    seen.plans(clone::NOTIFY, &["true", "false"], clone)
        .are(expect![[r#"
            true: net:0_start_0 alpha, net:1_start_0 beta > net:0_post_notify_start_0 alpha, net:1_post_notify_start_0 beta
            false: net:0_start_0 alpha, net:1_start_0 beta
        "#]]);
    let four = r#"<clone id="c">SET<meta_attributes id="m"><nvpair id="m1" name="clone-max" value="4"/>MORE</meta_attributes><primitive id="net" DUMMY/></clone>"#;
    let unique = four.replace(
        "MORE",
        r#"<nvpair id="m2" name="globally-unique" value="true"/>"#,
    );
    seen.plans(clone::CLONE_NODE_MAX, &["1", "2"], with(&unique))
        .are(expect![[r#"
            1: net:0_start_0 alpha, net:1_start_0 beta
            2: net:0_start_0 alpha, net:1_start_0 beta, net:2_start_0 alpha, net:3_start_0 beta
        "#]]);
    let double = four.replace(
        "MORE",
        r#"<nvpair id="m2" name="clone-node-max" value="2"/>"#,
    );
    seen.plans(clone::GLOBALLY_UNIQUE, &["true", "false"], with(&double))
        .are(expect![[r#"
            true: net:0_start_0 alpha, net:1_start_0 beta, net:2_start_0 alpha, net:3_start_0 beta
            false: net:0_start_0 alpha, net:1_start_0 beta
        "#]]);
    let before_web = r#"<clone id="c">SET<primitive id="net" DUMMY/></clone>"#.to_owned() + WEB;
    let before_web = Small {
        nodes: &["alpha"],
        constraints: r#"<rsc_order id="o" first="c" then="web"/>"#,
        ..with(&before_web)
    };
    seen.plans(clone::CLONE_MIN, &["1", "2"], before_web)
        .are(expect![[r#"
            1: net:0_start_0 alpha > web_start_0 alpha
            2: net:0_start_0 alpha
        "#]]);
    let both = [("alpha", ["net", "web"].map(runs).concat())];
    let two = r#"<clone id="c"><primitive id="net" DUMMY/></clone>
        <clone id="d">SET<primitive id="web" DUMMY/></clone>"#;
    let two = Small {
        status: &both,
        constraints: r#"<rsc_order id="o" first="c" then="d"/>"#,
        ..with(two)
    };
    seen.plans(clone::INTERLEAVE, &["true", "false"], two)
        .are(expect![[r#"
            true: net:1_start_0 beta > web:1_start_0 beta
            false: net:1_start_0 beta, web_stop_0 alpha > web:1_start_0 beta, web_start_0 alpha
        "#]]);
}

pub(super) fn promotions(seen: &mut Seen) {
    let promoted = history("db", STATEFUL, "promote", 0, &digest());
    let score = r#"<nvpair id="s" name="master-db" value="10"/>"#;
    let promoted = [("alpha", format!("{score}|{promoted}"))];
    let db = r#"<clone id="c"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/>
        </meta_attributes><primitive id="db" STATEFUL/></clone>"#;
    let alone = Small {
        without_quorum: true,
        status: &promoted,
        ..with(db)
    };
    let policies = &["stop", "demote", "freeze"];
    seen.plans(cluster::NO_QUORUM_POLICY, policies, alone)
        .are(expect![[r#"
            stop: db_demote_0 alpha > db_stop_0 alpha
            demote: db_demote_0 alpha
            freeze: nothing
        "#]]);
    let started = history("db", STATEFUL, "start", 0, &digest());
    let at = |node, score: u8| {
        let pair = format!(r#"<nvpair id="s" name="master-db" value="{score}"/>"#);
        (node, format!("{pair}|{started}"))
    };
    let status = [at("alpha", 10), at("beta", 5)];
    let small = |resources| Small {
        status: &status,
        ..with(resources)
    };
    seen.plans(
        clone::PROMOTABLE,
        &["true", "false"],
        small(r#"<clone id="c">SET<primitive id="db" STATEFUL/></clone>"#),
    )
    .are(expect![[r#"
        true: db_promote_0 alpha
        false: nothing
    "#]]);
    let promotable = r#"<clone id="c">SET<meta_attributes id="m"><nvpair id="m1" name="promotable" value="true"/></meta_attributes><primitive id="db" STATEFUL/></clone>"#;
    let both = ["0", "1"].map(|n| {
        let id = format!("db:{n}");
        let score = format!(r#"<nvpair id="s{n}" name="master-{id}" value="10"/>"#);
        (score, history(&id, STATEFUL, "start", 0, &digest()))
    });
    let [(s0, h0), (s1, h1)] = both;
    let many = r#"<clone id="c">SET<meta_attributes id="m"><nvpair id="m1" name="promotable" value="true"/>
        <nvpair id="m2" name="clone-node-max" value="2"/><nvpair id="m3" name="clone-max" value="2"/><nvpair id="m4" name="promoted-max" value="2"/>
        </meta_attributes><primitive id="db" STATEFUL/></clone>"#;
    seen.plans(
        clone::PROMOTED_NODE_MAX,
        &["1", "2"],
        Small {
            nodes: &["alpha"],
            status: &[("alpha", format!("{s0}{s1}|{h0}{h1}"))],
            ..with(many)
        },
    )
    .are(expect![[r#"
        1: db:0_promote_0 alpha
        2: db:0_promote_0 alpha, db:1_promote_0 alpha
    "#]]);
    seen.plans(clone::PROMOTED_MAX, &["1", "2"], small(promotable))
        .are(expect![[r#"
            1: db_promote_0 alpha
            2: db_promote_0 alpha, db_promote_0 beta
        "#]]);
}

pub(super) fn operations(seen: &mut Seen) {
    let watched = |interval: &str| {
        format!(
            r#"<primitive id="web" DUMMY><operations><op id="m" name="monitor" {interval} SET/></operations></primitive>"#
        )
    };
    let (often, unsaid) = (watched(r#"interval="10s""#), watched(""));
    let often = with(&often);
    seen.plans(operation::ENABLED, &["true", "false"], often)
        .are(expect![[r#"
            true: web_start_0 alpha > web_monitor_10000 alpha
            false: web_start_0 alpha
        "#]]);
    seen.plans(operation::INTERVAL, &["10s", "1min"], with(&unsaid))
        .are(expect![[r#"
            10s: web_start_0 alpha > web_monitor_10000 alpha
            1min: web_start_0 alpha > web_monitor_60000 alpha
        "#]]);
    seen.plans(operation::ROLE, &["Started", "Stopped"], often)
        .are(expect![[r#"
            Started: web_start_0 alpha > web_monitor_10000 alpha
            Stopped: web_monitor_10000 beta, web_start_0 alpha
        "#]]);
    let limit = |graph: &Graph| time_limit(graph, "web_monitor_10000");
    seen.shown(operation::TIMEOUT, &["30s", "1min"], often, limit)
        .are(expect![[r#"
            30s: 30000 ms for web_monitor_10000
            1min: 60000 ms for web_monitor_10000
        "#]]);
}

/// Returns the timeout of an action.
pub(super) fn time_limit(graph: &Graph, key: &str) -> String {
    let mut actions = graph.synapses.iter().flat_map(|s| &s.actions);
    let action = actions.find(|a| a.key == key).unwrap();
    format!("{} ms for {key}", action.attributes["CRM_meta_timeout"])
}

/// Returns the last result of a monitor that runs every ten seconds.
pub(super) fn watched(rc: u8) -> String {
    let key = format!("6:1:0:{UUID}");
    format!(
        r#"<lrm_rsc_op id="web_monitor_10000" operation_key="web_monitor_10000" operation="monitor" crm_feature_set="3.16.1" transition-key="{key}" transition-magic="0:{rc};{key}" call-id="11" rc-code="{rc}" op-status="0" interval="10000" last-rc-change="1789997001" op-digest="{USUAL_TIMEOUT}"/>"#
    )
}
