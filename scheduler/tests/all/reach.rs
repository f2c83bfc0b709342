//! Which resources may run or be probed on a remote node, for every form of a ban.

#![allow(clippy::unwrap_used)] // nothing here but tests

use cib::Element;
use scheduler::view::Reach;

const NOW_S: i64 = 1_800_000_000;
const NEVER: &str = r#"resource-discovery="never""#;

fn set(id: &str, rule: &str, value: &str) -> String {
    format!(
        r#"<instance_attributes id="{id}-set">{rule}<nvpair id="{id}-pair" name="password" value="{value}"/></instance_attributes>"#
    )
}

fn primitive(id: &str, inside: &str) -> String {
    format!(
        r#"<primitive id="{id}" class="ocf" provider="heartbeat" type="Dummy">{inside}</primitive>"#
    )
}

fn rule(score: &str, condition: &str) -> String {
    format!(r#"<rule id="rule" score="{score}">{condition}</rule>"#)
}

fn condition(attribute: &str, operation: &str, value: &str) -> String {
    format!(
        r#"<expression id="condition" attribute="{attribute}" operation="{operation}" value="{value}"/>"#
    )
}

/// The member a and the remote node x, which are online. x has the attribute site=dmz.
fn document(option: &str, resources: &str, constraints: &str) -> Element {
    let online = r#"in_ccm="true" crmd="online" join="member" expected="member""#;
    let text = format!(
        r#"<cib have-quorum="1" dc-uuid="1"><configuration><crm_config><cluster_property_set id="options">
        <nvpair id="fencing" name="stonith-enabled" value="false"/>{option}</cluster_property_set></crm_config>
        <nodes><node id="1" uname="a"/><node id="x" uname="x" type="remote"><instance_attributes id="of-x">
        <nvpair id="site" name="site" value="dmz"/></instance_attributes></node></nodes>
        <resources><primitive id="x" class="ocf" provider="pacemaker" type="remote"/>{resources}</resources>
        <constraints>{constraints}</constraints><tags><tag id="tag"><obj_ref id="r"/></tag></tags></configuration>
        <status><node_state id="1" uname="a" {online}/>
        <node_state id="x" uname="x" remote_node="true" heartbeat="true" {online}/></status></cib>"#
    );
    Element::parse(&text).unwrap()
}

/// The passwords that reach x. Whatever a decision sends there must be among them.
fn passwords(document: &Element) -> String {
    let reach = Reach::of(document, NOW_S, |name, _| name == "password");
    let resources = reach
        .by_node
        .get("x")
        .into_iter()
        .flat_map(|it| it.values());
    let found = Vec::from_iter(resources.flatten().map(|(_, value)| value.as_str()));
    let graph = scheduler::schedule(document, NOW_S).graph;
    let actions = graph.synapses.iter().flat_map(|it| &it.actions);
    let there = actions.filter(|it| it.node.as_deref() == Some("x"));
    for sent in there.filter_map(|it| it.attributes.get("password")) {
        assert!(found.contains(&sent.as_str()), "{sent} is sent");
    }
    found.join(" ")
}

#[test]
fn every_form_of_a_ban_keeps_a_resource_off_unless_it_is_still_probed() {
    let resource = primitive("r", &set("r", "", "own"));
    let ban = r#"node="x" score="-INFINITY""#;
    let by_rule = |condition: String| format!(r#"rsc="r">{}"#, rule("-INFINITY", &condition));
    for form in [
        format!(r#"rsc="r" {ban}>"#),
        format!(r#"rsc="tag" {ban}>"#),
        format!(r#"rsc-pattern="^r" {ban}>"#),
        format!(r#"rsc-pattern="!^x" {ban}>"#),
        format!(r#"rsc="r" role="Started" {ban}>"#),
        format!(r#"{ban}><resource_set id="set"><resource_ref id="r"/></resource_set>"#),
        r#"rsc="r" node="x" score="-1000000">"#.to_owned(),
        by_rule(condition("#kind", "eq", "remote")),
        by_rule(condition("#kind", "ne", "cluster")),
        by_rule(condition("#uname", "ne", "a")),
        by_rule(condition("site", "eq", "dmz")),
    ] {
        for (discovery, expected) in [(NEVER, ""), ("", "own")] {
            let ban = format!(r#"<rsc_location id="ban" {discovery} {form}</rsc_location>"#);
            assert_eq!(passwords(&document("", &resource, &ban)), expected, "{ban}");
        }
    }
}

#[test]
fn only_what_neither_runs_nor_is_probed_is_kept_off() {
    let resource = primitive("r", &set("r", "", "own"));
    let off = |name: &str| format!(r#"<nvpair id="option" name="{name}" value="false"/>"#);
    let location = |node: &str, score: &str, discovery: &str| {
        format!(
            r#"<rsc_location id="l" rsc="r" node="{node}" score="{score}" resource-discovery="{discovery}"/>"#
        )
    };
    let opt_in = off("symmetric-cluster");
    for (option, constraint, expected) in [
        (String::new(), location("x", "0", "never"), "own"),
        (String::new(), location("a", "-INFINITY", "never"), "own"),
        (String::new(), location("x", "1", "exclusive"), "own"),
        (String::new(), location("a", "1", "exclusive"), ""),
        (opt_in.clone(), String::new(), "own"),
        (
            opt_in + &off("enable-startup-probes").replace("option", "probes"),
            String::new(),
            "",
        ),
        (
            off("enable-startup-probes"),
            location("x", "-INFINITY", "always"),
            "",
        ),
    ] {
        let found = passwords(&document(&option, &resource, &constraint));
        assert_eq!(found, expected, "{option} {constraint}");
    }
}

#[test]
fn a_ban_of_a_group_or_a_clone_holds_for_all_that_is_in_it() {
    let members =
        primitive("one", &set("one", "", "one")) + &primitive("two", &set("two", "", "two"));
    let ban = format!(r#"<rsc_location id="ban" rsc="r" node="x" score="-INFINITY" {NEVER}/>"#);
    for resources in [
        format!(r#"<group id="r">{members}</group>"#),
        format!(r#"<clone id="r"><group id="g">{members}</group></clone>"#),
    ] {
        assert_eq!(passwords(&document("", &resources, "")), "one two");
        assert_eq!(passwords(&document("", &resources, &ban)), "");
    }
}

#[test]
fn the_values_are_those_that_an_agent_would_get_there() {
    let only_on = |node| {
        rule("1", &condition("#uname", "eq", node)).replace("id=\"", &format!("id=\"{node}-"))
    };
    let per_node = set("a", &only_on("a"), "of-a") + &set("b", &only_on("x"), "of-x");
    let operation = format!(
        r#"<operations><op id="op" name="monitor" interval="10s">{}</op></operations>"#,
        set("op", "", "of-monitor")
    );
    let inherited = format!(
        r#"<group id="g">{}{}</group>"#,
        set("g", "", "of-group"),
        primitive("r", "")
    );
    let device = format!(
        r#"<primitive id="r" class="stonith" type="ipmi">{}</primitive>"#,
        set("r", "", "of-device")
    );
    for (resources, expected) in [
        (primitive("r", &per_node), "of-x"),
        (primitive("r", &operation), "of-monitor"),
        (inherited, "of-group"),
        (device, ""),
    ] {
        assert_eq!(passwords(&document("", &resources, "")), expected);
    }
}

#[test]
fn a_ban_that_ends_says_when() {
    let until = r#"<date_expression id="until" operation="lt" end="2030-01-01 00:00:00Z"/>"#;
    let ban = format!(
        r#"<rsc_location id="ban" rsc="r" {NEVER}>{}</rsc_location>"#,
        rule("-INFINITY", until)
    );
    let document = document("", &primitive("r", &set("r", "", "own")), &ban);
    let before = Reach::of(&document, NOW_S, |_, _| true);
    assert!(before.by_node.is_empty());
    let after = Reach::of(&document, before.recheck_at_s.unwrap(), |_, _| true);
    assert!(after.by_node["x"].contains_key("r"));
}

const DISABLED: &str = r#"<meta_attributes id="meta"><nvpair id="role" name="target-role" value="Stopped"/></meta_attributes>"#;
const WATCHED: &str =
    r#"<operations><op id="op" name="monitor" interval="9s" role="Stopped"/></operations>"#;

/// Runs the scheduler, and returns the keys of the operations that it plans on the remote node `x` for the resource `r`. The numbers of
/// clone instances are removed from the keys.
fn operations_scheduled_on_node_x(document: &Element) -> Vec<String> {
    let graph = scheduler::schedule(document, NOW_S).graph;
    let actions = graph.synapses.iter().flat_map(|it| &it.actions);
    let there = actions.filter(|it| it.node.as_deref() == Some("x") && it.key.starts_with('r'));
    there
        .map(|it| it.key.replace(":0", "").replace(":1", ""))
        .collect()
}

#[test]
fn a_disabled_resource_that_has_lost_its_ban_gives_no_password() {
    let own = set("r", "", "own");
    let plain = primitive("r", &own);
    for resources in [
        primitive("r", &format!("{own}{DISABLED}")),
        primitive("r", &format!("{own}{DISABLED}{WATCHED}")),
        format!(r#"<group id="g">{DISABLED}{plain}</group>"#),
        format!(r#"<clone id="c">{DISABLED}{plain}</clone>"#),
    ] {
        assert_eq!(passwords(&document("", &resources, "")), "", "{resources}");
        let enabled = document("", &resources.replace(DISABLED, ""), "");
        assert_eq!(passwords(&enabled), "own");
        let operations = operations_scheduled_on_node_x(&enabled).join(" ");
        assert!(operations.contains("r_monitor_0"), "{operations}");
    }
}

#[test]
fn a_disabled_resource_without_a_secret_is_still_probed() {
    let document = document("", &primitive("r", DISABLED), "");
    assert_eq!(operations_scheduled_on_node_x(&document), ["r_monitor_0"]);
}

#[test]
fn a_disabled_resource_that_is_active_on_a_remote_node_is_stopped_with_its_password() {
    let history = r#"<lrm id="x"><lrm_resources><lrm_resource id="r" class="ocf" provider="heartbeat" type="Dummy">
        <lrm_rsc_op id="r_last_0" operation_key="r_start_0" operation="start" call-id="1" rc-code="0" op-status="0" interval="0"
        transition-key="1:1:0:x" transition-magic="0:0;1:1:0:x"/></lrm_resource></lrm_resources></lrm>"#;
    let mut document = document("", &primitive("r", &(set("r", "", "own") + DISABLED)), "");
    let states = document.child_mut("status").unwrap().children_mut();
    states
        .last()
        .unwrap()
        .push(Element::parse(history).unwrap());
    assert_eq!(passwords(&document), "own");
    assert_eq!(operations_scheduled_on_node_x(&document), ["r_stop_0"]);
}

#[test]
fn the_monitor_of_a_stopped_resource_respects_the_ban() {
    let resource = primitive("r", &(set("r", "", "own") + WATCHED));
    let ban = format!(r#"<rsc_location id="ban" rsc="r" node="x" score="-INFINITY" {NEVER}/>"#);
    assert_eq!(passwords(&document("", &resource, &ban)), "");
}
