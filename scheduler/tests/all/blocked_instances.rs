//! What must run beside an instance of a clone does not start where that instance cannot, although others run.

#![allow(clippy::unwrap_used, reason = "nothing here but tests")]

use crate::small::{DUMMY, NOW_S, Small, digest, history};

/// The starts and stops if `net` and `user` run on `a`, and `user` prefers `b`. Node `c` is joining, so it cannot be probed.
fn planned(attribute: &str) -> Vec<String> {
    let state = |operation, rc| {
        let one = |id| history(id, DUMMY, operation, rc, &digest());
        one("net") + &one("user")
    };
    let small = Small {
        nodes: &["a", "b", "c"],
        node_attributes: r#"<instance_attributes id="i"><nvpair id="r" name="rack" value="1"/></instance_attributes>"#,
        resources: &format!(
            r#"<primitive id="user" {DUMMY}/><clone id="nets"><primitive id="net" {DUMMY}/></clone>
            <primitive id="power" class="stonith" type="lab"/>"#
        ),
        constraints: &format!(
            r#"<rsc_order id="o" first="nets" then="user"/><rsc_location id="l" rsc="user" node="b" score="200"/>
            <rsc_colocation id="w" rsc="user" with-rsc="nets" score="INFINITY" node-attribute="{attribute}"/>"#
        ),
        status: &[("a", state("start", 0)), ("b", state("monitor", 7))],
        ..Small::default()
    };
    let mut cib = small.cib();
    let joining = cib.child_mut("status").unwrap().children_mut().last();
    let joining = joining.unwrap();
    joining.set_attr("join", "down");
    joining.set_attr("expected", "down");
    let graph = scheduler::schedule(&cib, NOW_S).graph;
    let actions = graph.synapses.iter().flat_map(|s| &s.actions);
    let starts = actions.filter(|action| action.operation == "start");
    let starts = starts.filter_map(|a| Some(format!("{} {}", a.key, a.node.as_deref()?)));
    starts.collect()
}

#[test]
fn a_dependent_does_not_start_on_a_node_whose_instance_is_blocked() {
    assert_eq!(planned("#uname"), [""; 0]);
}

#[test]
fn it_starts_if_another_instance_has_the_same_attribute() {
    assert_eq!(planned("rack"), ["user_start_0 b"]);
}
