use super::*;
use expect_test::expect;
use protocol::view::MemberView;

const CLUSTER: &str = r#"<cib have-quorum="1" dc-uuid="1"><configuration>
    <crm_config/><nodes><node id="1" uname="alpha"/><node id="2" uname="beta"/></nodes>
    <resources>
      <primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/>
      <primitive id="db" class="ocf" provider="heartbeat" type="Dummy"/>
    </resources>
    <constraints><rsc_location id="cli-ban-db-on-alpha" rsc="db" node="alpha" score="-INFINITY"/></constraints>
    </configuration><status>
    <node_state id="1" uname="alpha" in_ccm="true" crmd="online" join="member" expected="member">
      <lrm id="1"><lrm_resources><lrm_resource id="web" class="ocf" provider="heartbeat" type="Dummy">
        <lrm_rsc_op id="web_last_0" operation_key="web_start_0" operation="start" transition-key="1:1:0:a"
          transition-magic="0:0;1:1:0:a" call-id="3" rc-code="0" op-status="0" interval="0"/>
      </lrm_resource></lrm_resources></lrm></node_state></status></cib>"#;

fn shown(text: &str) -> String {
    shown_at(text, 0)
}

fn shown_at(text: &str, now_s: i64) -> String {
    let cib = Element::parse(text).unwrap();
    let view = View::of(&cib, now_s);
    let asked = Asked::default();
    Answer::of(&cib, &view, asked, now_s).lines().join("\n")
}

/// `migrate_to` has ended on alpha, or a probe has found web there afterwards.
#[test]
fn a_migration_is_not_called_a_double_run() {
    let entry = |id: &str, operation: &str, call: u32, rc: u32, expected: u32| {
        format!(
            r#"<lrm_rsc_op id="{id}" operation_key="web_{operation}_0" operation="{operation}" transition-key="{call}:{call}:{expected}:a"
            transition-magic="0:{rc};{call}:{call}:{expected}:a" call-id="{call}" rc-code="{rc}" op-status="0" interval="0" migrate_source="alpha" migrate_target="beta"/>"#
        )
    };
    let is_alarmed_in = |cluster: &str, on_alpha: &str, on_beta: &str| {
        let beta = format!(
            r#"<node_state id="2" uname="beta" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="2"><lrm_resources>
            <lrm_resource id="web" class="ocf" provider="heartbeat" type="Dummy">{on_beta}</lrm_resource></lrm_resources></lrm></node_state></status>"#
        );
        let text = cluster.replace("</lrm_resource>", &format!("{on_alpha}</lrm_resource>"));
        shown(&text.replace("</status>", &beta)).contains("may be damaged")
    };
    let is_alarmed = |on_alpha: &str, on_beta: &str| is_alarmed_in(CLUSTER, on_alpha, on_beta);
    let unmanaged = CLUSTER.replace(
        "<crm_config/>",
        r#"<crm_config><cluster_property_set id="o"><nvpair id="m" name="maintenance-mode" value="true"/></cluster_property_set></crm_config>"#,
    );
    let (absent, found) = (
        entry("web_last_0", "monitor", 1, 7, 7),
        entry("web_last_0", "monitor", 9, 0, 7),
    );
    for rc in [0, 1] {
        let left = entry("web_migrate_to_0", "migrate_to", 4, rc, 0);
        assert!(!is_alarmed(&left, &absent), "{rc}");
        assert_eq!(is_alarmed_in(&unmanaged, &left, &absent), rc != 0);
    }
    assert!(is_alarmed("", &found));
    let left = entry("web_migrate_to_0", "migrate_to", 4, 0, 0);
    assert!(is_alarmed(
        &(left + &entry("web_probe_0", "monitor", 8, 0, 7)),
        &found
    ));
}

fn member(node: &str, silent_ms: u64) -> MemberView {
    MemberView {
        node: node.into(),
        state: "online".to_owned(),
        addresses: vec!["192.0.2.1".to_owned()],
        silent_ms,
        ..Default::default()
    }
}

/// With fencing disabled, the resources of a lost node usually start elsewhere without a person.
#[test]
fn a_wait_that_ends_by_itself_is_told() {
    let text = three(&primitive("web", "Dummy"), "", &[("web", "Dummy", "beta")]);
    let text = with_option(&text, "fencing-enabled", "false");
    let cib = Element::parse(&text).unwrap();
    let mut view = View::of(&cib, 0);
    let lost = MemberView {
        state: "lost".to_owned(),
        waits: Some(Waits::ForMs(11_200)),
        ..member("beta", 3_000)
    };
    let live = NodeView {
        node: "alpha".to_owned(),
        version: "1".to_owned(),
        coordinator: Some("alpha".into()),
        quorate: true,
        doubts: [("beta".into(), ["db".to_owned(), "web".to_owned()].into())].into(),
        members: vec![member("alpha", 0), lost, member("gamma", 100)],
        ..NodeView::default()
    };
    mark_offline(&mut view, &live, &[]);
    let asked = Asked {
        live: Some(live),
        ..Asked::default()
    };
    let output = Answer::of(&cib, &view, asked, 0).lines().join("\n");
    expect![[r#"
        Cluster    quorum, coordinator alpha, busy, version 1
        Nodes      2 of 3 online: alpha, beta UNCLEAN, gamma
        Fencing    OFF
        Spare      NO node can be lost: the rest would have no quorum and take nothing over
        Resources  0 of 2 running
          fence  Waiting, was on beta
          web    Waiting, was on beta

        1. Fencing is disabled: nothing proves that a lost node is down, so its resources have to wait or may run twice.
           -> crm_attribute -n fencing-enabled -v true
        2. Node beta is UNCLEAN and fencing is disabled: its resources (fence, web, perhaps db) wait for another 12 s. By then they must have stopped there, and they start elsewhere.
           -> wait; or, once you have seen that it is off: stonith_admin --confirm beta

        Good to know:
        1. Only alpha and gamma are online: if one is lost, the other has no quorum (no-quorum-policy=stop).
           -> bring back the missing nodes, or add one: systole cluster token"#]].assert_eq(&output);
}

/// The output on alpha without quorum. It last heard beta and gamma `silent_ms` ago; nodes heard 100 ms ago answer.
fn shown_without_quorum(text: &str, silent_ms: [u64; 2]) -> String {
    let [beta, gamma] = silent_ms;
    shown_beside(text, [member("beta", beta), member("gamma", gamma)])
}

fn shown_beside(text: &str, others: [MemberView; 2]) -> String {
    shown_on(member("alpha", 0), text, others)
}

fn shown_on(alpha: MemberView, text: &str, others: [MemberView; 2]) -> String {
    shown_with(Asked::default(), alpha, text, others)
}

fn shown_with(asked: Asked, alpha: MemberView, text: &str, others: [MemberView; 2]) -> String {
    let cib = Element::parse(text).unwrap();
    let mut view = View::of(&cib, 0);
    let [beta, gamma] = [0, 1].map(|at: usize| others[at].silent_ms);
    let live = NodeView {
        node: "alpha".to_owned(),
        version: "1".to_owned(),
        members: std::iter::once(alpha).chain(others).collect(),
        ..NodeView::default()
    };
    let links = network::others(&live).flat_map(network::addresses);
    let is_heard = |node: &str| [("beta", beta), ("gamma", gamma)].contains(&(node, 100));
    let links = links.map(|(link, _)| Link {
        answers: is_heard(&link.node),
        ..link
    });
    let links: Vec<Link> = links.collect();
    mark_offline(&mut view, &live, &links);
    let asked = Asked {
        links,
        live: Some(live),
        ..asked
    };
    Answer::of(&cib, &view, asked, 0).lines().join("\n")
}

#[test]
fn who_hears_nobody_knows_nothing_of_others() {
    let text = three(&primitive("web", "Dummy"), "", &[("web", "Dummy", "beta")]);
    expect![[r#"
        Cluster    NO QUORUM, NO COORDINATOR, version 1
        Nodes      1 of 3 online: alpha, beta UNREACHABLE, gamma UNREACHABLE
        Network    1 link, NO other node answers
        Fencing    on, using fence
        Resources  0 of 2 running here
          fence  Waiting, was on beta
          web    Waiting, was on beta

        1. alpha hears no other node: it does not know what runs elsewhere, and follows no-quorum-policy=stop.
           -> check the cables, switch and firewall of alpha, and ask another node: systole status; start nothing here by hand, it may be running there
        2. Link 0 is down from alpha to beta (192.0.2.1), gamma (192.0.2.1): nothing answers there.
           -> check its cables, switch and firewall; there is no other link between them

        Good to know:
        1. Until alpha has a quorum and a coordinator, its queries and backups may lack the last acknowledged change, as after a power cut.
           -> repeat them then, before you rely on them"#]].assert_eq(&shown_without_quorum(&text, [90_000, 90_000]));
}

#[test]
fn a_minority_is_told_how_many_nodes_to_start() {
    let text = three(&primitive("web", "Dummy"), "", &[]);
    let left = |node, silent_ms| MemberView {
        state: "left".to_owned(),
        ..member(node, silent_ms)
    };
    let says = |alpha, gamma, remedy: &str| {
        let mut rules = Rules::default();
        rules.has_plain_majority = true;
        let asked = Asked {
            rules: Some(rules),
            ..Asked::default()
        };
        let output = shown_with(asked, alpha, &text, [left("beta", 90_000), gamma]);
        assert!(output.contains("2 of the 3 members must run"), "{output}");
        assert!(output.contains(remedy), "{output}");
    };
    let lost = member("gamma", 90_000);
    says(member("alpha", 0), lost, "start 1 of the other members");
    says(left("alpha", 0), left("gamma", 90_000), "start 1 of them");
}

/// The remaining node's cables are not to blame. Resources of the others have monitors, though none is active.
#[test]
fn who_was_stopped_in_order_is_missed() {
    let text = three(&primitive("web", "Dummy"), "", &[("web", "Dummy", "gamma")]);
    let beta = MemberView {
        state: "left".to_owned(),
        ..member("beta", 90_000)
    };
    let output = shown_beside(&text, [beta, member("gamma", 90_000)]);
    assert!(output.contains("Shut down before: beta."), "{output}");
    assert!(
        output.contains("on beta: systole cluster start"),
        "{output}"
    );
    assert!(!output.contains("Nothing monitors"), "{output}");
}

#[test]
fn a_node_that_was_shut_down_is_not_told_to_start_itself() {
    let text = three(&primitive("web", "Dummy"), "", &[]);
    let alpha = MemberView {
        state: "left".to_owned(),
        ..member("alpha", 0)
    };
    let output = shown_on(alpha, &text, ["beta", "gamma"].map(|n| member(n, 90_000)));
    assert!(output.contains("on the node that ran last"), "{output}");
}

#[test]
fn who_ran_last_is_missed() {
    let text = three(&primitive("web", "Dummy"), "", &[]);
    expect![[r#"
        Cluster    NO QUORUM, NO COORDINATOR, version 1
        Nodes      3 of 3 online: alpha, beta, gamma
        Network    1 link, NO ANSWER from beta
        Fencing    on, using fence
        Resources  1 of 2 running
          fence  Started on beta
          web    Stopped

        1. Most nodes are online, but there is no quorum: beta ran last and may be the only one with the newest configuration. Nothing starts without it.
           -> start beta first (on that node: systole cluster start); if it is gone for good: docs/missing-node.md, "A node is gone for good"
        2. Link 0 is down from alpha to beta (192.0.2.1): nothing answers there.
           -> check its cables, switch and firewall; there is no other link between them

        Good to know:
        1. Until alpha has a quorum and a coordinator, its queries and backups may lack the last acknowledged change, as after a power cut.
           -> repeat them then, before you rely on them"#]].assert_eq(&shown_without_quorum(&text, [90_000, 100]));
}

#[test]
fn what_only_starts_does_not_run() {
    let text = web_on_alpha().replace(
        r#"transition-magic="0:0;1:1:0:a" call-id="3" rc-code="0" op-status="0""#,
        r#"transition-magic="-1:193;1:1:0:a" call-id="3" rc-code="193" op-status="-1" last-rc-change="88""#,
    );
    expect![[r#"
        Cluster    quorum, coordinator alpha
        Nodes      3 of 3 online: alpha, beta, gamma
        Fencing    on, using fence
        Spare      nothing to lose, no services are running
        Resources  1 of 2 running
          fence  Started on beta
          web    Starting on alpha, for 12 s

        1. web is starting on alpha, for 12 s: it is not in service yet.
           -> wait; crm_resource --wait returns when the cluster has finished"#]]
    .assert_eq(&shown_at(&text, 100));
    let stopping = text.replace("start", "stop");
    expect![[r#"
        Cluster    quorum, coordinator alpha
        Nodes      3 of 3 online: alpha, beta, gamma
        Fencing    on, using fence
        Spare      nothing to lose, no services are running
        Resources  1 of 2 running
          fence  Started on beta
          web    Stopping on alpha, for 12 s

        1. web is stopping on alpha, for 12 s: it is not in service until it runs again.
           -> wait; crm_resource --wait returns when the cluster has finished"#]]
    .assert_eq(&shown_at(&stopping, 100));
}

/// In maintenance the cluster does not recover it, and the scheduler forgets an expired failure. It is still dead.
#[test]
fn what_was_found_dead_in_maintenance_does_not_run() {
    let meta = r#"<meta_attributes id="m"><nvpair id="m1" name="failure-timeout" value="60s"/>
        <nvpair id="m2" name="maintenance" value="true"/></meta_attributes><operations>"#;
    let web = primitive("web", "Dummy").replace("<operations>", meta);
    let history = r#"<lrm_resource id="web" class="ocf" provider="heartbeat" type="Dummy">"#;
    let failed = r#"<lrm_rsc_op id="web_last_failure_0" operation_key="web_monitor_10000" operation="monitor"
        transition-key="1:1:0:a" transition-magic="0:1;1:1:0:a" call-id="7" rc-code="1" op-status="0" interval="10000"
        last-rc-change="50"/>"#;
    let text = three(&web, "", &[("web", "Dummy", "alpha")]);
    let text = text.replace(history, &format!("{history}{failed}"));
    for now_s in [60, 1_000] {
        let output = shown_at(&text, now_s);
        assert!(
            output.contains("web    Started on alpha, FAILED"),
            "at {now_s}: {output}"
        );
        assert!(output.contains("1 of 2 running"), "at {now_s}: {output}");
    }
}

#[test]
fn what_has_failed_and_runs_again() {
    let started = r#"call-id="3" last-rc-change="60" exec-time="2000""#;
    let failed = r#"<lrm_resource id="web" class="ocf" provider="heartbeat" type="Dummy">
        <lrm_rsc_op id="web_last_failure_0" operation_key="web_monitor_10000" operation="monitor"
        transition-key="1:1:0:a" transition-magic="0:7;1:1:0:a" call-id="7" rc-code="7" op-status="0"
        interval="10000" last-rc-change="50"/>
        <lrm_rsc_op id="web_last_0" operation_key="web_stop_0" operation="stop" last-rc-change="51"
        transition-key="2:1:0:a" transition-magic="0:0;2:1:0:a" call-id="8" rc-code="0" op-status="0" interval="0"/>
        </lrm_resource></lrm_resources></lrm></node_state></status>"#;
    let text = web_on_alpha().replace(r#"call-id="3""#, started);
    let text = text.replace("</lrm_resources></lrm></node_state></status>", failed);
    expect![[r#"
        Cluster    quorum, coordinator alpha
        Nodes      3 of 3 online: alpha, beta, gamma
        Fencing    on, using fence
        Spare      any one node can be lost, everything would keep running
        Resources  2 of 2 running
          fence  Started on beta
          web    Started on alpha

        1. web: monitor failed on gamma (exit code 7, 1970-01-01 00:00:50Z). It has been running again since 1970-01-01 00:01:02Z.
           -> fix the cause, then: systole service cleanup web"#]].assert_eq(&shown_at(&text, 100));
}

#[test]
fn a_dead_fence_device_is_told_whoever_runs_it() {
    let cib = Element::parse(&web_on_alpha()).unwrap();
    let view = View::of(&cib, 0);
    let dead = devices::Checked {
        device: "fence".to_owned(),
        problem: Some("connection refused".to_owned()),
    };
    let fencing = Fencing {
        checked: vec![dead],
        ..Fencing::of(&view)
    };
    let asked = Asked {
        fencing: Some(fencing),
        ..Asked::default()
    };
    expect![[r#"
        Cluster    quorum, coordinator alpha
        Nodes      3 of 3 online: alpha, beta, gamma
        Fencing    NO WORKING DEVICE: fence
        Spare      NOT everything survives the loss of alpha, beta
        Resources  2 of 2 running
          fence  Started on beta
          web    Started on alpha

        1. No fence device works (fence: connection refused): if a node is lost, its resources wait until it has rebooted or you confirm that it is off.
           -> fix it, then check that it works: stonith_admin --query fence

        Good to know:
        1. If alpha or beta is lost, its resources wait: no working fence device covers it.
           -> make sure that a running fence device covers each node: stonith_admin --list-registered -V"#]].assert_eq(&Answer::of(&cib, &view, asked, 0).lines().join("\n"));
}

#[test]
fn one_screen() {
    expect![[r#"
        Cluster    quorum, coordinator alpha
        Nodes      1 of 2 online: alpha, beta UNCLEAN
        Fencing    NO DEVICE
        Spare      NO node can be lost: the rest would have no quorum and take nothing over
        Resources  1 of 2 running
          web  Started on alpha
          db   Stopped

        1. No fence device is configured: nothing is started, because a lost node could not be fenced.
           -> configure one; to see which suits your machines: systole fence setup
        2. Node beta is UNCLEAN and cannot be fenced, because no fence device is configured: its resources wait.
           -> once you have seen that it is off: stonith_admin --confirm beta; then configure a fence device
        3. db is not running anywhere.
           -> see why: systole explain db
        4. Nothing monitors web: without a recurring monitor a failure goes unnoticed, also in this report.
           -> add a monitor operation: cibadmin --modify --xml-text '<primitive id="web"><operations><op id="web-monitor" name="monitor" interval="10s" enabled="true"/></operations></primitive>'
        5. db may not run on alpha: a manual move or ban (cli-ban-db-on-alpha) is still in effect.
           -> if it is no longer needed: crm_resource --clear -r db -N alpha

        Good to know:
        1. alpha is the only node online: if it is lost, nothing runs.
           -> bring back the missing nodes, or add one: systole cluster token"#]].assert_eq(&shown(CLUSTER));
}

const DEVICE: &str = r#"<primitive id="fence" class="stonith" type="lab"><operations>
    <op id="fence-monitor" name="monitor" interval="10s"/></operations></primitive>"#;
const DEVICE_STARTED: &str = r#"<lrm_resource id="fence" class="stonith" type="lab">
    <lrm_rsc_op id="fence_last_0" operation_key="fence_start_0" operation="start" transition-key="1:1:0:a"
    op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"
    transition-magic="0:0;1:1:0:a" call-id="1" rc-code="0" op-status="0" interval="0"/>"#;
const DEVICE_WATCHED: &str = r#"<lrm_rsc_op id="fence_monitor_10000" operation_key="fence_monitor_10000"
    operation="monitor" transition-key="2:1:0:a" transition-magic="0:0;2:1:0:a" call-id="2" rc-code="0"
    op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" op-status="0" interval="10000"/>"#;

fn device_runs() -> String {
    format!("{DEVICE_STARTED}{DEVICE_WATCHED}</lrm_resource>")
}

/// Three nodes that can be fenced. `runs` lists what runs where: id, agent, node.
fn three(resources: &str, constraints: &str, runs: &[(&str, &str, &str)]) -> String {
    let state = |id: &str, name: &str| {
        let history = runs.iter().filter(|(_, _, node)| *node == name).map(|(resource, kind, _)| {
            format!(
                r#"<lrm_resource id="{resource}" class="ocf" provider="heartbeat" type="{kind}">
                <lrm_rsc_op id="{resource}_last_0" operation_key="{resource}_start_0" operation="start"
                op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"
                transition-key="1:1:0:a" transition-magic="0:0;1:1:0:a" call-id="3" rc-code="0" op-status="0"
                interval="0"/></lrm_resource>"#
            )
        });
        let device = match name {
            "beta" => device_runs(),
            _ => String::new(),
        };
        let history = device + &history.collect::<String>();
        format!(
            r#"<node_state id="{id}" uname="{name}" in_ccm="true" crmd="online" join="member"
            expected="member"><lrm id="{id}"><lrm_resources>{history}</lrm_resources></lrm></node_state>"#
        )
    };
    let states = [("1", "alpha"), ("2", "beta"), ("3", "gamma")].map(|(id, name)| state(id, name));
    format!(
        r#"<cib have-quorum="1" dc-uuid="1"><configuration><crm_config/><nodes><node id="1" uname="alpha"/>
        <node id="2" uname="beta"/><node id="3" uname="gamma"/></nodes><resources>
        {DEVICE}{resources}</resources>
        <constraints>{constraints}</constraints></configuration><status>{}</status></cib>"#,
        states.concat()
    )
}

fn primitive(id: &str, kind: &str) -> String {
    format!(
        r#"<primitive id="{id}" class="ocf" provider="heartbeat" type="{kind}"><operations>
        <op id="{id}-monitor" name="monitor" interval="10s"/></operations></primitive>"#
    )
}

#[test]
fn who_has_just_left_is_not_online() {
    let mut view = View::of(&Element::parse(&three("", "", &[])).unwrap(), 0);
    let member = |node: &str, state: &str| MemberView {
        node: node.into(),
        state: state.to_owned(),
        ..Default::default()
    };
    let live = NodeView {
        members: vec![
            member("alpha", "online"),
            member("beta", "left"),
            member("gamma", "lost"),
        ],
        ..NodeView::default()
    };
    mark_offline(&mut view, &live, &[]);
    let states: Vec<&str> = view.nodes.iter().map(node_state).collect();
    assert_eq!(states, ["online", "offline", "unclean"]);
}

/// What alpha shows once the cut has lasted longer than the failure timeout.
#[test]
fn a_cut_is_shown_as_long_as_it_lasts() {
    let cib = Element::parse(&web_on_alpha()).unwrap();
    let mut view = View::of(&cib, 0);
    let member = |node: &str, state: &str| MemberView {
        node: node.into(),
        state: state.to_owned(),
        addresses: vec!["192.0.2.1".to_owned()],
        ..Default::default()
    };
    let live = NodeView {
        node: "alpha".to_owned(),
        version: "1".to_owned(),
        quorate: true,
        coordinator: Some("gamma".into()),
        members: vec![
            member("alpha", "online"),
            MemberView {
                unheard: vec!["alpha".to_owned()],
                ..member("beta", "online")
            },
            member("gamma", "online"),
        ],
        ..NodeView::default()
    };
    let links = network::others(&live).flat_map(network::addresses);
    let links = links.map(|(link, _)| Link {
        answers: link.node != "beta",
        ..link
    });
    let links: Vec<Link> = links.collect();
    mark_offline(&mut view, &live, &links);
    let asked = Asked {
        links,
        live: Some(live),
        ..Asked::default()
    };
    let lines = Answer::of(&cib, &view, asked, 0).lines();
    expect![[r#"
        Cluster    quorum, coordinator gamma, version 1
        Nodes      3 of 3 online: alpha, beta, gamma
        Network    1 link, NO ANSWER from beta; beta does not hear alpha
        Fencing    on, using fence
        Spare      NOT gamma: the others do not hear each other, would have no quorum and take nothing over
        Resources  2 of 2 running
          fence  Started on beta
          web    Started on alpha

        1. beta does not hear alpha. Both are up: other nodes hear them.
           -> check cables, switch and firewall between beta and alpha; if all nodes that hear both were lost, neither would have quorum"#]].assert_eq(&lines.join("\n"));
}

#[test]
fn what_would_not_survive_the_loss_of_a_node() {
    let bound = r#"<rsc_location id="a" rsc="db" node="beta" score="-INFINITY"/>
        <rsc_location id="b" rsc="db" node="gamma" score="-INFINITY"/>"#;
    let text = three(
        &primitive("db", "Dummy"),
        bound,
        &[("db", "Dummy", "alpha")],
    );
    expect![[r#"
        Cluster    quorum, coordinator alpha
        Nodes      3 of 3 online: alpha, beta, gamma
        Fencing    on, using fence
        Spare      NOT everything survives the loss of alpha
        Resources  2 of 2 running
          fence  Started on beta
          db     Started on alpha

        Nothing is wrong.

        Good to know:
        1. If alpha is lost, db will not run anywhere.
           -> see why: systole explain db --if 'node-fail alpha'"#]]
    .assert_eq(&shown(&text));
}

/// The output from the line "Spare" on.
fn spare_section(text: &str) -> String {
    let shown = shown(text);
    let from = shown.find("Spare").unwrap_or_default();
    shown[from..].to_owned()
}

fn web_on_alpha() -> String {
    three(&primitive("web", "Dummy"), "", &[("web", "Dummy", "alpha")])
}

fn with_option(text: &str, name: &str, value: &str) -> String {
    let set = format!(
        r#"<crm_config><cluster_property_set id="o"><nvpair id="o1" name="{name}" value="{value}"/>
        </cluster_property_set></crm_config>"#
    );
    text.replace("<crm_config/>", &set)
}

/// Every start of the resource failed, and it was stopped again.
fn never_starts(text: &str, id: &str, kind: &str) -> String {
    let history = format!(
        r#"<lrm_resource id="{id}" {kind}>
        <lrm_rsc_op id="{id}_last_failure_0" operation_key="{id}_start_0" operation="start"
        transition-key="1:1:0:a" transition-magic="0:1;1:1:0:a" call-id="7" rc-code="1" op-status="0" interval="0"/>
        <lrm_rsc_op id="{id}_last_0" operation_key="{id}_stop_0" operation="stop"
        transition-key="2:1:0:a" transition-magic="0:0;2:1:0:a" call-id="8" rc-code="0" op-status="0" interval="0"/>
        </lrm_resource></lrm_resources></lrm><transient_attributes id="t"><instance_attributes id="ti">
        <nvpair id="tin" name="fail-count-{id}#start_0" value="INFINITY"/></instance_attributes>
        </transient_attributes>"#
    );
    text.replace("</lrm_resources></lrm>", &history)
}

#[test]
fn everything_survives() {
    expect![[r#"
        Spare      any one node can be lost, everything would keep running
        Resources  2 of 2 running
          fence  Started on beta
          web    Started on alpha

        Nothing is wrong."#]]
    .assert_eq(&spare_section(&web_on_alpha()));
}

#[test]
fn in_maintenance_nothing_is_started_elsewhere() {
    let text = with_option(&web_on_alpha(), "maintenance-mode", "true");
    expect![[r#"
        Spare      NOT everything survives the loss of alpha, beta
        Resources  1 of 2 running, 1 more when last seen
          fence  Started on beta
          web    Started on alpha when last seen (maintenance)

        1. The whole cluster is in maintenance mode: failures are neither detected nor recovered.
           -> when the work is done: crm_attribute -n maintenance-mode -D

        Good to know:
        1. If alpha is lost, web will not run anywhere.
           -> see why: systole explain web --if 'node-fail alpha'
        2. If beta is lost, fence will not run anywhere.
           -> see why: systole explain fence --if 'node-fail beta'"#]]
    .assert_eq(&spare_section(&text));
}

#[test]
fn without_a_fence_device_everything_waits() {
    let text = web_on_alpha()
        .replace(DEVICE, "")
        .replace(&device_runs(), "");
    expect![[r#"
        Spare      NOT everything survives the loss of alpha
        Resources  1 of 1 running
          web  Started on alpha

        1. No fence device is configured: nothing is started, because a lost node could not be fenced.
           -> configure one; to see which suits your machines: systole fence setup

        Good to know:
        1. If alpha is lost, its resources wait: no working fence device covers it.
           -> make sure that a running fence device covers each node: stonith_admin --list-registered -V"#]].assert_eq(&spare_section(&text));
}

#[test]
fn without_fencing_only_a_policy_of_freeze_waits() {
    let text = with_option(&web_on_alpha(), "fencing-enabled", "false");
    expect![[r#"
        Spare      any one node can be lost, everything would keep running, but with a delay, because fencing is disabled
        Resources  2 of 2 running
          fence  Started on beta
          web    Started on alpha

        1. Fencing is disabled: nothing proves that a lost node is down, so its resources have to wait or may run twice.
           -> crm_attribute -n fencing-enabled -v true"#]]
    .assert_eq(&spare_section(&text));
    let freeze =
        r#"<nvpair id="o2" name="no-quorum-policy" value="freeze"/></cluster_property_set>"#;
    let frozen = spare_section(&text.replace("</cluster_property_set>", freeze));
    let waits = "NOT everything survives the loss of alpha, beta";
    assert!(frozen.contains(waits), "{frozen}");
}

#[test]
fn with_a_dead_fence_device_everything_waits() {
    let text = web_on_alpha().replace(&device_runs(), "");
    let text = never_starts(&text, "fence", r#"class="stonith" type="lab""#);
    expect![[r#"
        Spare      NOT everything survives the loss of alpha
        Resources  1 of 2 running
          fence  Stopped
          web    Started on alpha

        1. fence is down: start failed on alpha, beta, gamma (exit code 1). fence will not be tried again on alpha, beta, gamma until you clean it up.
           -> fix the cause, then: systole service cleanup fence
        2. No fence device is running: if a node is lost, its resources wait until it has rebooted or you confirm that it is off.
           -> see why: systole explain fence

        Good to know:
        1. If alpha is lost, its resources wait: no working fence device covers it.
           -> make sure that a running fence device covers each node: stonith_admin --list-registered -V"#]].assert_eq(&spare_section(&text));
}

#[test]
fn what_does_not_run_now_does_not_survive() {
    let both = primitive("web", "Dummy") + &primitive("server", "Dummy");
    let text = three(&both, "", &[("web", "Dummy", "alpha")]);
    let kind = r#"class="ocf" provider="heartbeat" type="Dummy""#;
    expect![[r#"
        Spare      any one node can be lost, what runs now would keep running; NOT running even now: server
        Resources  2 of 3 running
          fence   Started on beta
          web     Started on alpha
          server  Stopped

        1. server is down: start failed on alpha, beta, gamma (exit code 1). server will not be tried again on alpha, beta, gamma until you clean it up.
           -> fix the cause, then: systole service cleanup server"#]].assert_eq(&spare_section(&never_starts(&text, "server", kind)));
}

#[test]
fn nobody_is_promoted_in_its_place() {
    let clone = r#"<clone id="dbs"><meta_attributes id="m"><nvpair id="m1" name="promotable" value="true"/>
        </meta_attributes><primitive id="db" class="ocf" provider="pacemaker" type="Stateful"/></clone>"#;
    let runs = ["alpha", "beta", "gamma"].map(|node| ("db", "Stateful", node));
    let text = three(clone, "", &runs).replace("heartbeat", "pacemaker");
    // Alpha's entries come first. Only alpha has a promotion score.
    let text = text.replacen(
        r#""db_start_0" operation="start""#,
        r#""db_promote_0" operation="promote""#,
        1,
    );
    let score = r#"</lrm_resources></lrm><transient_attributes id="1"><instance_attributes id="s">
        <nvpair id="s1" name="master-db" value="10"/></instance_attributes></transient_attributes>"#;
    let text = text.replacen("</lrm_resources></lrm>", score, 1);
    expect![[r#"
        Spare      NOT everything survives the loss of alpha
        Resources  2 of 2 running
          fence  Started on beta
          dbs    Started on alpha (promoted), beta, gamma

        1. Nothing monitors dbs: without a recurring monitor a failure goes unnoticed, also in this report.
           -> add a monitor operation: cibadmin --modify --xml-text '<primitive id="db"><operations><op id="db-monitor" name="monitor" interval="10s" role="Promoted" enabled="true"/></operations></primitive>'

        Good to know:
        1. If alpha is lost, dbs will not be promoted anywhere.
           -> see why: systole explain dbs --if 'node-fail alpha'"#]]
    .assert_eq(&spare_section(&text));
    let monitor = r#"type="Stateful"><operations><op id="o" name="monitor" interval="10s" role="Unpromoted"/></operations>
        </primitive>"#;
    let others = spare_section(&text.replacen(r#"type="Stateful"/>"#, monitor, 1));
    assert!(others.contains("Nothing monitors dbs"), "{others}");
    let role = r#"<nvpair id="m2" name="target-role" value="Unpromoted"/></meta_attributes><primitive id="db""#;
    let kept = text.replace("</meta_attributes><primitive id=\"db\"", role);
    assert!(
        spare_section(&kept).contains("dbs is configured not to be promoted"),
        "{}",
        spare_section(&kept)
    );
}

#[test]
fn a_fence_device_that_nobody_watches() {
    let text = web_on_alpha().replace(DEVICE_WATCHED, "");
    let text = text.replace(r#"interval="10s""#, r#"interval="0s""#);
    expect![[r#"
        Spare      any one node can be lost, everything would keep running
        Resources  2 of 2 running
          fence  Started on beta
          web    Started on alpha

        1. Nothing monitors web: without a recurring monitor a failure goes unnoticed, also in this report.
           -> add a monitor operation: cibadmin --modify --xml-text '<primitive id="web"><operations><op id="web-monitor-10s" name="monitor" interval="10s" enabled="true"/></operations></primitive>'

        Good to know:
        1. Fence device fence has no recurring monitor: nobody would notice if it failed.
           -> add a monitor operation: cibadmin --modify --xml-text '<primitive id="fence"><operations><op id="fence-monitor-10s" name="monitor" interval="10s" enabled="true"/></operations></primitive>'"#]]
    .assert_eq(&spare_section(&text));
}

#[test]
fn what_was_left_stopped() {
    let site = r#"<group id="site"><meta_attributes id="m"><nvpair id="m1" name="target-role" value="Stopped"/>
        </meta_attributes><primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></group>"#;
    expect![[r#"
        Spare      nothing to lose, no services are running
        Resources  1 of 2 running
          fence  Started on beta
          web    Stopped (as configured)

        1. site is configured to stay stopped (target-role=Stopped): the cluster does not start it.
           -> to start it again: crm_resource -r site -m -p target-role -v Started"#]]
    .assert_eq(&spare_section(&three(site, "", &[])));
}

#[test]
fn an_empty_cluster_has_a_first_step() {
    let text = three("", "", &[])
        .replace(DEVICE, "")
        .replace(&device_runs(), "");
    expect![[r#"
        Cluster    quorum, coordinator alpha
        Nodes      3 of 3 online: alpha, beta, gamma
        Fencing    NO DEVICE
        Resources  0 of 0 running

        Nothing is wrong, but no resources are configured.

        Good to know:
        1. Nothing is configured yet: there is no fence device and no resource.
           -> start with a fence device, nothing runs without one: systole fence setup"#]]
    .assert_eq(&shown(&text));
}

#[test]
fn an_address_without_its_server() {
    let both = primitive("address", "IPaddr2") + &primitive("server", "apache");
    let runs = [
        ("address", "IPaddr2", "alpha"),
        ("server", "apache", "beta"),
    ];
    expect![[r#"
        Cluster    quorum, coordinator alpha
        Nodes      3 of 3 online: alpha, beta, gamma
        Fencing    on, using fence
        Spare      any one node can be lost, everything would keep running
        Resources  3 of 3 running
          fence    Started on beta
          address  Started on alpha
          server   Started on beta

        Nothing is wrong.

        Good to know:
        1. address (an address) is on alpha, server on beta: nothing keeps them together, so clients cannot reach server at that address.
           -> if they belong together: cibadmin --create --scope constraints --xml-text '<rsc_colocation id="server-with-address" rsc="server" with-rsc="address" score="INFINITY"/>'"#]].assert_eq(&shown(&three(&both, "", &runs)));
    let together = r#"<rsc_colocation id="c" rsc="server" with-rsc="address" score="INFINITY"/>"#;
    let bound = shown(&three(&both, together, &runs));
    assert!(!bound.contains("nothing keeps them together"), "{bound}");
}

#[test]
fn moves_and_bans_that_are_still_in_force() {
    let both = primitive("web", "Dummy") + &primitive("db", "Dummy");
    let runs = [("web", "Dummy", "alpha"), ("db", "Dummy", "beta")];
    let by_hand = r##"<rsc_location id="cli-prefer-web" rsc="web" role="Started" node="alpha" score="INFINITY"/>
        <rsc_location id="cli-ban-web-on-beta" rsc="web" role="Started" node="beta" score="-INFINITY"/>
        <rsc_location id="cli-ban-db-on-gamma" rsc="db" role="Started"><rule id="cli-ban-db-on-gamma-rule" score="-INFINITY" boolean-op="and">
        <expression id="e" attribute="#uname" operation="eq" value="gamma" type="string"/>
        <date_expression id="d" operation="lt" end="2026-12-21 08:00:00Z"/></rule></rsc_location>"##;
    expect![[r#"
        Cluster    quorum, coordinator alpha
        Nodes      3 of 3 online: alpha, beta, gamma
        Fencing    on, using fence
        Spare      any one node can be lost, everything would keep running
        Resources  3 of 3 running
          fence  Started on beta
          web    Started on alpha
          db     Started on beta

        1. web may not run on beta: a manual move or ban (cli-ban-web-on-beta) is still in effect.
           -> if it is no longer needed: crm_resource --clear -r web -N beta

        Good to know:
        1. db may not run on gamma: it was banned from there manually (cli-ban-db-on-gamma), until 2026-12-21 08:00:00Z.
           -> nothing to do; to end it now: crm_resource --clear -r db -N gamma
        2. web returns to alpha whenever it can: it was moved there manually (cli-prefer-web).
           -> if it may stay where it is: crm_resource --clear -r web"#]].assert_eq(&shown(&three(&both, by_hand, &runs)));
}

#[test]
fn only_nodes_that_may_be_up_are_to_be_confirmed() {
    let cib = Element::parse(&web_on_alpha()).unwrap();
    let view = View::of(&cib, 0);
    let lost = |node, known_off| MemberView {
        state: "lost".to_owned(),
        known_off,
        ..member(node, 9_000)
    };
    let live = NodeView {
        node: "alpha".to_owned(),
        alone: Some(Alone::ForPerson),
        members: vec![member("alpha", 0), lost("beta", true), lost("gamma", false)],
        ..NodeView::default()
    };
    let links = network::others(&live).flat_map(network::addresses);
    let asked = Asked {
        links: links.map(|(link, _)| link).collect(),
        live: Some(live),
        ..Asked::default()
    };
    let next_step = Answer::of(&cib, &view, asked, 0).problems.remove(0).next;
    assert!(
        next_step.ends_with("off: stonith_admin --confirm gamma"),
        "{next_step}"
    );
}

/// Three healthy nodes with a service on beta, as alpha sees them.
fn shown_by_alpha(change: impl FnOnce(&mut NodeView)) -> String {
    let text = three(&primitive("web", "Dummy"), "", &[("web", "Dummy", "beta")]);
    let mut live = NodeView {
        node: "alpha".to_owned(),
        coordinator: Some("alpha".into()),
        quorate: true,
        stall_tolerance_ms: Some(120_000),
        members: ["alpha", "beta", "gamma"].map(|n| member(n, 100)).into(),
        ..NodeView::default()
    };
    change(&mut live);
    let (answer, _) = Answer::at(&Element::parse(&text).unwrap(), Asked::of_view(live), 0);
    let text = answer.lines().join(" ");
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[test]
fn a_stall_is_shown_while_it_lasts() {
    assert!(!shown_by_alpha(|_| ()).contains("Nothing is heard"));
    let text = shown_by_alpha(|live| live.members[1].silent_ms = 35_000);
    let said = "Nothing is heard from beta for 35 s: what runs there may not serve. The cluster rides out 2 min";
    assert!(text.contains(said), "{text}");
    assert!(!text.contains("Nothing is wrong"), "{text}");
}

#[test]
fn a_node_whose_device_is_barred_cannot_be_lost() {
    let text = shown_by_alpha(|_| ());
    assert!(text.contains("any one node can be lost"), "{text}");
    let text = shown_by_alpha(|live| {
        live.concerns.push(protocol::view::Concern {
            node: "beta".into(),
            barred_device: Some("power".to_owned()),
            ..Default::default()
        });
    });
    assert!(text.contains("survives the loss of beta"), "{text}");
}

#[test]
fn nothing_is_wrong_never_stands_beside_a_concern() {
    let cib = Element::parse(r#"<cib have-quorum="1" dc-uuid="1"><configuration><crm_config/><nodes/><resources/></configuration><status/></cib>"#).unwrap();
    let shown = |is_hidden: Option<bool>| {
        let concern = is_hidden.map(|is_hidden| protocol::view::Concern {
            what: "Nothing gets committed".to_owned(),
            next: "check the network".to_owned(),
            is_hidden,
            ..Default::default()
        });
        let live = NodeView {
            node: "alpha".to_owned(),
            coordinator: Some("alpha".into()),
            quorate: true,
            concerns: Vec::from_iter(concern),
            ..NodeView::default()
        };
        Answer::at(&cib, Asked::of_view(live), 0)
            .0
            .lines()
            .join("\n")
    };
    assert!(shown(None).contains("Nothing is wrong"));
    for text in [shown(Some(true)), shown(Some(false))] {
        assert!(
            text.contains("1. Nothing gets committed.\n   -> check the network")
                && !text.contains("Nothing is wrong"),
            "{text}"
        );
    }
}

#[test]
fn a_halted_rolling_maintenance_is_told_from_one_that_goes_on() {
    let status = |fields: &[(&str, &str)]| {
        let pairs = fields.iter().map(|(field, value)| {
            let pair = Element::new("nvpair").with_attr("id", field);
            pair.with_attr("name", crate::rolling::property(field))
                .with_attr("value", value)
        });
        let plan = Element::new("cluster_property_set").with_attr("id", cib::marks::ROLLING);
        let mut cib = Element::parse(&three("", "", &[])).unwrap();
        let options = cib
            .child_or_insert("configuration")
            .child_or_insert("crm_config");
        options.push(pairs.fold(plan, Element::with_child));
        shown(&cib.to_xml())
    };
    let in_time = ("limit_s", "99999999999");
    let running = status(&[in_time]);
    assert!(
        running.contains("is under way") && !running.contains("--resume"),
        "{running}"
    );
    assert!(status(&[in_time, ("halted", "it broke")]).contains("has HALTED: it broke"));
    assert!(status(&[("since", "-9")]).contains("has HALTED: a step has taken too long"));
}

#[test]
fn a_rolling_maintenance_ends_its_own_standby() {
    let plan = r#"<cluster_property_set id="systole-rolling">
        <nvpair id="h" name="systole-rolling-halted" value="late"/></cluster_property_set>"#;
    let mut cib = Element::parse(&three("", "", &[])).unwrap();
    let configuration = cib.child_or_insert("configuration");
    configuration
        .child_or_insert("crm_config")
        .push(Element::parse(plan).unwrap());
    let standby = crate::what_if::Edit::Standby("gamma".to_owned(), true);
    standby.apply(&mut cib, 0).unwrap();
    let text = shown(&cib.to_xml());
    assert!(
        text.contains("--resume") && !text.contains("crm_standby"),
        "{text}"
    );
}

#[test]
fn a_node_on_which_a_start_has_failed_is_no_spare() {
    let shown = |text: &str, nodes: &[&str]| {
        let asked = Asked {
            recorded: Recorded {
                failed_starts: failed_starts::tests::on(nodes),
                ..Recorded::default()
            },
            ..Asked::default()
        };
        let (answer, _) = Answer::at(&Element::parse(text).unwrap(), asked, 0);
        answer.lines()[3..].join("\n")
    };
    expect![[r#"
        Spare      NOT everything survives the loss of alpha
        Resources  2 of 2 running
          fence  Started on beta
          web    Started on alpha

        1. web failed to start on beta (exit code 1, 'bad file', 1970-01-01 00:00:00Z) and has not run there since: beta may be unable to take it over.
           -> fix the cause on beta (systole history web shows the agent's output), then: systole service cleanup web --node beta
        2. web failed to start on gamma (exit code 1, 'bad file', 1970-01-01 00:00:00Z) and has not run there since: gamma may be unable to take it over.
           -> fix the cause on gamma (systole history web shows the agent's output), then: systole service cleanup web --node gamma

        Good to know:
        1. If alpha is lost, web will not run anywhere.
           -> mend the problems above; for other reasons: systole explain web --if 'node-fail alpha'"#]]
    .assert_eq(&shown(&web_on_alpha(), &["beta", "gamma"]));
    let one = shown(&web_on_alpha(), &["beta"]);
    assert!(one.contains("any one node can be lost") && one.contains("failed to start on beta"));
    // It runs on alpha, and delta has left the cluster.
    assert!(shown(&web_on_alpha(), &["alpha", "delta"]).contains("Nothing is wrong"));
    assert!(!shown(&three("", "", &[]), &["beta"]).contains("failed to start"));
    let kind = r#"class="ocf" provider="heartbeat" type="Dummy""#;
    let counted = never_starts(&three(&primitive("web", "Dummy"), "", &[]), "web", kind);
    assert!(!shown(&counted, &["beta"]).contains("has not run there since"));
}

#[test]
fn a_host_that_answers_is_no_node_that_answers() {
    let left = MemberView {
        state: "left".to_owned(),
        ..member("gamma", 100)
    };
    let output = shown_beside(&web_on_alpha(), [member("beta", 100), left]);
    let line = "1 link, the host of gamma answers, but takes no part in the cluster";
    assert!(
        output.contains("gamma SHUT DOWN") && output.contains(line),
        "{output}"
    );
}

#[test]
fn a_monitor_that_the_loss_of_quorum_has_stopped_is_not_missed() {
    let text = web_on_alpha().replace(DEVICE_WATCHED, "");
    let cib = Element::parse(&text).unwrap();
    let view = View::of(&cib, 0);
    assert_eq!(fencing::notes(&cib, &view, true).len(), 1);
    assert!(fencing::notes(&cib, &view, false).is_empty());
}

#[test]
fn commits_that_wait_for_a_lost_standby_are_a_problem() {
    let clone = r#"<clone id="db"><meta_attributes id="m"><nvpair id="m1" name="promotable" value="true"/>
        </meta_attributes><primitive id="server" class="ocf" provider="systole" type="postgresql"/></clone>"#;
    let runs = ["alpha", "beta"].map(|node| ("server", "postgresql", node));
    let text = three(clone, "", &runs)
        .replace("heartbeat", "systole")
        .replacen(
            r#""server_start_0" operation="start""#,
            r#""server_promote_0" operation="promote""#,
            1,
        );
    let recorded = |standbys: &str| {
        let record = format!(
            "primary=alpha standbys={standbys} lineage=1 timeline=1 serial=1 position=1 system=1 port=5432"
        );
        with_option(&text, "server-copies", &record)
    };
    let alone = |standbys| shown_without_quorum(&recorded(standbys), [30_000; 2]);
    assert!(
        alone("beta")
            .contains("db cannot drop a lost standby without a quorum: COMMITS WAIT for beta.")
    );
    assert!(!alone("").contains("COMMITS WAIT"));
    assert!(!shown(&recorded("beta")).contains("COMMITS WAIT"));
    let without_beta = recorded("beta").replace(
        r#"uname="beta" in_ccm="true" crmd="online""#,
        r#"uname="beta" in_ccm="false" crmd="offline""#,
    );
    assert!(
        shown(&without_beta)
            .contains("db has not yet dropped a lost standby: COMMITS WAIT for beta.")
    );
    // Redis waits only if its primary says so, because it may be a cache.
    for awaits in [true, false] {
        let report = format!(
            r#"<transient_attributes id="t"><instance_attributes id="i"><nvpair id="n" name="{}"
            value='{{"state":"primary","for_agents":{{"awaits":{awaits}}}}}'/></instance_attributes></transient_attributes></node_state>"#,
            protocol::copies::attribute("server")
        );
        let redis = without_beta.replace("postgresql", "redis");
        let text = shown(&redis.replacen("</node_state>", &report, 1));
        assert_eq!(text.contains("COMMITS WAIT for beta."), awaits, "{text}");
    }
}

/// A refresh has erased what was known of web, and beta has been put into standby.
#[test]
fn what_is_not_probed_yet_is_not_called_stopped() {
    let text = three(&primitive("web", "Dummy"), "", &[]).replace(
        r#"<node id="2" uname="beta"/>"#,
        r#"<node id="2" uname="beta"><instance_attributes id="b"><nvpair id="s" name="standby" value="on"/></instance_attributes></node>"#,
    );
    let cib = Element::parse(&text.replace(&device_runs(), "")).unwrap();
    let asked = Asked::of_view(NodeView {
        node: "alpha".to_owned(),
        version: "1".to_owned(),
        coordinator: Some("alpha".into()),
        quorate: true,
        members: Vec::from(["alpha", "beta", "gamma"].map(|it| member(it, 0))),
        ..NodeView::default()
    });
    expect![[r#"
        Cluster    quorum, coordinator alpha, busy, version 1
        Nodes      2 of 3 online: alpha, beta STANDBY, gamma
        Fencing    on, using fence
        Spare      unknown until the cluster has probed fence, web
                   at once, any 1 of 3 can be lost; 2 together cannot
        Resources  0 of 2 running, 2 not probed yet
          fence  Unknown; not probed yet on alpha, beta, gamma
          web    Unknown; not probed yet on alpha, beta, gamma

        1. The state of fence, web is not known: the probes on alpha, beta, gamma are still to come.
           -> wait; crm_resource --wait returns when the cluster has finished
        2. Node beta is in standby: its probes have yet to show whether it still runs anything.
           -> wait before you work on it; to use it again: crm_standby -N beta -D"#]]
    .assert_eq(&Answer::at(&cib, asked, 0).0.lines().join("\n"));
}

mod first_seconds;
mod one_finding;
