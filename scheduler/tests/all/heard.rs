//! Remote nodes that exchange heartbeats with the members: their status says whether they are lost, and their connection does not.

#![allow(clippy::unwrap_used)] // nothing here but tests

use cib::Element;
use scheduler::graph::Action;

const ONLINE: &str = r#"in_ccm="true" crmd="online" join="member" expected="member""#;
const LOST: &str = r#"in_ccm="false" crmd="offline" join="down" expected="member""#;
const HELD: &str = r#"in_ccm="false" crmd="offline" join="down" expected="member" detached="true""#;
const OFF: &str = r#"in_ccm="false" crmd="offline" join="down" expected="down""#;

const CONNECTION: &str = r#"<primitive id="x" class="ocf" provider="pacemaker" type="remote"/>"#;
const MACHINE: &str = r#"<primitive id="vm" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="m">
    <nvpair id="g" name="remote-node" value="x"/></meta_attributes></primitive>"#;

fn started(resource: &str) -> String {
    let agent = match resource {
        "x" => r#"provider="pacemaker" type="remote""#,
        _ => r#"provider="heartbeat" type="Dummy""#,
    };
    format!(
        r#"<lrm_resource id="{resource}" class="ocf" {agent}><lrm_rsc_op id="{resource}_last_0" operation="start"
        operation_key="{resource}_start_0" call-id="3" rc-code="0" op-status="0" interval="0" transition-key="1:1:0:u"
        transition-magic="0:0;1:1:0:u" op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/></lrm_resource>"#
    )
}

/// Member a coordinates, member b runs what connects x, and x runs r.
fn document(connects: &str, of_b: &str, of_x: &str) -> Element {
    let on_b = started("x")
        + &if connects == MACHINE {
            started("vm")
        } else {
            String::new()
        };
    let on_x = if of_x == OFF {
        String::new()
    } else {
        started("r")
    };
    let text = format!(
        r#"<cib have-quorum="1" dc-uuid="1"><configuration><crm_config><cluster_property_set id="o">
        <nvpair id="p" name="enable-startup-probes" value="false"/></cluster_property_set></crm_config>
        <nodes><node id="1" uname="a"/><node id="2" uname="b"/><node id="x" uname="x" type="remote"/></nodes>
        <resources>{connects}<primitive id="r" class="ocf" provider="heartbeat" type="Dummy"/>
        <primitive id="power" class="stonith" type="lab"/></resources>
        <constraints><rsc_location id="l" rsc="r" node="x" score="200"/></constraints>
        <rsc_defaults><meta_attributes id="d"><nvpair id="s" name="resource-stickiness" value="100"/></meta_attributes></rsc_defaults>
        </configuration><status><node_state id="1" uname="a" {ONLINE}/>
        <node_state id="2" uname="b" {of_b}><lrm id="2"><lrm_resources>{on_b}</lrm_resources></lrm></node_state>
        <node_state id="x" uname="x" remote_node="true" heartbeat="true" {of_x}>
        <lrm id="x"><lrm_resources>{on_x}</lrm_resources></lrm></node_state></status></cib>"#
    );
    Element::parse(&text).unwrap()
}

/// The nodes that are fenced, and the starts and stops that agents carry out, sorted.
fn steps(document: &Element) -> Vec<String> {
    let graph = scheduler::schedule(document, 1_800_000_000).graph;
    let actions = graph.synapses.iter().flat_map(|s| &s.actions);
    let step = |action: &Action| match &*action.operation {
        "stonith" => Some(format!("fence {}", action.node.as_deref()?)),
        _ if action.kind == scheduler::graph::ActionKind::Pseudo
            || action.key.starts_with("power") =>
        {
            None
        }
        "start" | "stop" => Some(action.label()),
        _ => None,
    };
    let mut steps: Vec<String> = actions.filter_map(step).collect();
    steps.sort();
    steps
}

#[test]
fn a_node_that_is_heard_keeps_its_resources_when_its_connection_is_lost() {
    assert_eq!(steps(&document(CONNECTION, ONLINE, ONLINE)), [""; 0]);
    assert_eq!(
        steps(&document(CONNECTION, LOST, ONLINE)),
        ["fence b", "x_start_0 a"]
    );
}

#[test]
fn a_silent_node_is_fenced_although_its_connection_runs() {
    assert_eq!(
        steps(&document(CONNECTION, ONLINE, LOST)),
        ["fence x", "r_start_0 a"]
    );
    assert_eq!(steps(&document(CONNECTION, ONLINE, OFF)), ["r_start_0 a"]);
}

#[test]
fn the_resources_of_a_held_node_wait() {
    for connects in [CONNECTION, MACHINE] {
        let steps = steps(&document(connects, ONLINE, HELD));
        assert!(
            steps.iter().all(|step| !step.starts_with("r_")),
            "{steps:?}"
        );
    }
}

#[test]
fn a_silent_guest_is_fenced_by_the_stop_of_its_machine() {
    let steps = steps(&document(MACHINE, ONLINE, LOST));
    let has = |begin: &str| steps.iter().any(|step| step.starts_with(begin));
    assert!(
        has("vm_stop_0 b") && has("fence x") && has("vm_start") && has("r_start"),
        "{steps:?}"
    );
    assert!(!has("fence b") && !has("r_stop"), "{steps:?}");
}

#[test]
fn a_guest_ends_with_its_host() {
    for of_x in [ONLINE, LOST] {
        let steps = steps(&document(MACHINE, LOST, of_x));
        assert_eq!(
            steps,
            [
                "fence b",
                "fence x",
                "r_start_0 x",
                "vm_start_0 a",
                "x_start_0 a"
            ]
        );
    }
}

#[test]
fn a_machine_says_where_and_how_long_its_guest_is_invited() {
    let options = r#"<nvpair id="ra" name="remote-addr" value="192.0.2.50"/><nvpair id="rp" name="remote-port" value="4000"/>
        <nvpair id="rt" name="remote-connect-timeout" value="90s"/></meta_attributes>"#;
    let machine = MACHINE.replace("</meta_attributes>", options);
    let graph = scheduler::schedule(&document(&machine, OFF, OFF), 1_800_000_000).graph;
    let mut actions = graph.synapses.iter().flat_map(|synapse| &synapse.actions);
    let start = actions.find(|action| action.key == "x_start_0").unwrap();
    let told = ["addr", "port", "CRM_meta_timeout"].map(|name| start.attributes[name].as_str());
    assert_eq!(told, ["192.0.2.50", "4000", "90000"]);
}

#[test]
fn at_equal_scores_a_living_node_beats_a_dead_guest() {
    // Only the preference for the guest makes the resource wait for its boot. Its stickiness does not.
    for (score, place) in [("0", "r_start_0 a"), ("200", "r_start_0 x")] {
        let text = document(MACHINE, LOST, LOST).to_string();
        let text = text.replace(r#"score="200""#, &format!(r#"score="{score}""#));
        let steps = steps(&Element::parse(&text).unwrap());
        assert!(steps.iter().any(|step| step == place), "{steps:?}");
    }
}

/// The connection of a migrating machine stops first, and the migration may then be given up.
#[test]
fn a_machine_stops_after_what_runs_in_it_even_if_its_connection_has_stopped() {
    let disabled = r#"<nvpair id="t" name="target-role" value="Stopped"/><nvpair id="g""#;
    let document = (document(MACHINE, ONLINE, ONLINE).to_string())
        .replace(r#"<nvpair id="g""#, disabled)
        .replace(
            r#""start" operation_key="x_start_0""#,
            r#""stop" operation_key="x_stop_0""#,
        );
    let graph = scheduler::schedule(&Element::parse(&document).unwrap(), 1_800_000_000).graph;
    let synapse = |key: &str| graph.synapses.iter().find(|it| it.actions[0].key == key);
    let (inside, machine) = (synapse("r_stop_0").unwrap(), synapse("vm_stop_0").unwrap());
    assert!(synapse("x_stop_0").is_none());
    assert!(machine.inputs.contains(&inside.actions[0].id));
}

/// Whether a stopped service q waits for the fencing of x, if x has this history of it and the configuration has these additions.
fn waits_for_the_fencing(connects: &str, history: &str, meta: &str, constraint: &str) -> bool {
    let q = format!(
        r#"<primitive id="q" class="ocf" provider="heartbeat" type="Dummy"><meta_attributes id="qm">{meta}</meta_attributes></primitive>"#
    );
    let mut document = document(connects, ONLINE, LOST).to_string();
    let end = document.rfind("</lrm_resources>").unwrap();
    document.insert_str(end, history);
    let document = document
        .replace("</resources>", &format!("{q}</resources>"))
        .replace("</constraints>", &format!("{constraint}</constraints>"));
    let graph = scheduler::schedule(&Element::parse(&document).unwrap(), 1_800_000_000).graph;
    let synapse = |begin: &str| {
        let mut all = graph.synapses.iter();
        all.find(|it| it.actions[0].key.starts_with(begin)).unwrap()
    };
    let fencing = synapse("stonith").actions[0].id;
    synapse("q_start_0").inputs.contains(&fencing)
}

#[test]
fn a_service_waits_for_the_fencing_of_a_remote_node_only_if_that_may_concern_it() {
    let stopped = started("q").replace("start", "stop");
    let never =
        r#"<rsc_location id="n" rsc="q" node="x" score="-INFINITY" resource-discovery="never"/>"#;
    let apart = r#"<rsc_colocation id="c" rsc="q" with-rsc="r" score="-10"/>"#;
    let explicit = r#"<nvpair id="qr" name="requires" value="fencing"/>"#;
    for connects in [CONNECTION, MACHINE] {
        assert!(!waits_for_the_fencing(connects, &stopped, "", ""));
        assert!(!waits_for_the_fencing(connects, "", "", never));
        assert!(waits_for_the_fencing(connects, "", "", ""));
        assert!(waits_for_the_fencing(connects, &started("q"), "", ""));
        assert!(waits_for_the_fencing(connects, &stopped, "", apart));
        assert!(waits_for_the_fencing(connects, &stopped, explicit, ""));
    }
}

#[test]
fn at_equal_scores_a_stopped_service_avoids_a_guest_that_migrates() {
    let q = r#"<primitive id="q" class="ocf" provider="heartbeat" type="Dummy"/></resources>"#;
    let live = r#"<nvpair id="live" name="allow-migrate" value="true"/><nvpair id="g""#;
    let constraints = r#"<rsc_location id="not-b" rsc="q" node="b" score="-1"/>
        <rsc_location id="move" rsc="vm" node="a" score="INFINITY"/></constraints>"#;
    let text = (document(MACHINE, ONLINE, ONLINE).to_string())
        .replace(r#"<nvpair id="g""#, live)
        .replace("</resources>", q)
        .replace("</constraints>", constraints);
    let steps = steps(&Element::parse(&text).unwrap());
    assert!(steps.iter().any(|it| it == "q_start_0 a"), "{steps:?}");
}

#[test]
fn an_explanation_names_the_fencing_for_which_a_promotion_waits() {
    let clone = r#"<clone id="c"><meta_attributes id="cm"><nvpair id="cp" name="promotable" value="true"/>
        <nvpair id="cx" name="clone-max" value="1"/></meta_attributes>
        <primitive id="q" class="ocf" provider="heartbeat" type="Dummy"/></clone></resources>"#;
    let waits = |discovery: &str| {
        let constraints = format!(
            r#"<rsc_location id="first" rsc="c" role="Promoted" node="b" score="100"/>
            <rsc_location id="ban" rsc="c" node="x" score="-INFINITY" resource-discovery="{discovery}"/></constraints>"#
        );
        let text = (document(CONNECTION, ONLINE, LOST).to_string())
            .replacen("</lrm_resources>", &(started("q") + "</lrm_resources>"), 1)
            .replace("</resources>", clone)
            .replace("</constraints>", &constraints);
        let document = Element::parse(&text).unwrap();
        let explanation = scheduler::explain::explain(&document, 1_800_000_000, "c").unwrap();
        String::from_iter(explanation.waits.into_iter().map(|it| it.text))
    };
    assert!(waits("always").starts_with("x must be fenced first"));
    assert_eq!(waits("never"), "");
}

/// After a blackout, the members are admitted only some moments after the first decision.
#[test]
fn a_remote_node_keeps_its_resources_while_a_member_joins_that_will_run_its_connection() {
    const JOINING: &str = r#"in_ccm="true" crmd="online" join="down" expected="down""#;
    let stopped = CONNECTION.replace(
        "/>",
        r#"><meta_attributes id="m"><nvpair id="t" name="target-role" value="Stopped"/></meta_attributes></primitive>"#,
    );
    for fencing in ["true", "false"] {
        let stops_r = |connection: &str, of_members: &str| {
            let mut document = document(connection, ONLINE, ONLINE);
            let options = document.child_or_insert("configuration");
            let options = options.child_or_insert("crm_config");
            let pair = Element::nvpair("f", "stonith-enabled", fencing);
            options.child_or_insert("cluster_property_set").push(pair);
            let states = document.child_or_insert("status").children_mut();
            for (state, (id, name)) in states.zip([(1, "a"), (2, "b")]) {
                let text = format!(r#"<node_state id="{id}" uname="{name}" {of_members}/>"#);
                *state = Element::parse(&text).unwrap();
            }
            steps(&document).iter().any(|step| step == "r_stop_0 x")
        };
        assert!(!stops_r(CONNECTION, JOINING), "fencing: {fencing}");
        assert!(stops_r(CONNECTION, OFF), "fencing: {fencing}");
        assert!(stops_r(&stopped, JOINING), "fencing: {fencing}");
    }
}

#[test]
fn a_move_does_not_make_a_service_wait_for_the_boot_of_a_guest() {
    let steps = |of_x: &str| {
        let text = document(MACHINE, ONLINE, of_x).to_string();
        let text = text.replace(r#"id="l""#, r#"id="cli-prefer-r""#);
        let text = text.replace(r#"score="200""#, r#"score="INFINITY""#);
        let mut steps = steps(&Element::parse(&text).unwrap());
        steps.retain(|step| step.starts_with("r_"));
        steps
    };
    assert_eq!(steps(ONLINE), [""; 0]);
    assert_eq!(steps(LOST), ["r_start_0 a"]);
    assert_eq!(steps(OFF), ["r_start_0 a"]);
}
