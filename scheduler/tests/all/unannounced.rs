//! The notifications that a new coordinator owes for an operation of its predecessor.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use cib::Element;

/// A history entry. The `expected` exit code is part of the transition key.
fn entry(id: &str, operation: &str, interval_ms: u32, call: u32, expected: u8, rc: u8) -> String {
    let key = format!("{call}:1:{expected}:00000000-0000-0000-0000-000000000000");
    format!(
        r#"<lrm_rsc_op id="{id}" operation="{operation}" operation_key="db_{operation}_{interval_ms}" interval="{interval_ms}" call-id="{call}"
             rc-code="{rc}" op-status="0" transition-key="{key}" transition-magic="0:{rc};{key}" last-rc-change="1000"/>"#
    )
}

/// The nodes that are told of a demotion on a, which has succeeded after the primary there had failed.
fn told_of_demotion() -> Vec<String> {
    let state = |node: &str, history: &str| {
        format!(
            r#"<node_state id="{node}" uname="{node}" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="{node}"><lrm_resources>
                 <lrm_resource id="db" class="ocf" provider="heartbeat" type="Stateful">{history}</lrm_resource></lrm_resources></lrm></node_state>"#
        )
    };
    let failure = entry("db_last_failure_0", "monitor", 1_000, 5, 8, 9);
    let a = state("a", &(failure + &entry("db_last_0", "demote", 0, 6, 0, 0)));
    let b = state("b", &entry("db_last_0", "start", 0, 2, 0, 0));
    let cib = format!(
        r#"<cib have-quorum="1" dc-uuid="a" validate-with="pacemaker-3.9"><configuration>
             <crm_config><cluster_property_set id="o"><nvpair id="f" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
             <nodes><node id="a" uname="a"/><node id="b" uname="b"/></nodes>
             <resources><clone id="dbs">
               <meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/><nvpair id="n" name="notify" value="true"/></meta_attributes>
               <primitive id="db" class="ocf" provider="heartbeat" type="Stateful"/>
             </clone></resources><constraints/></configuration>
           <status>{a}{b}<{} resource="db" node="a" operation="demote"/></status></cib>"#,
        scheduler::UNANNOUNCED
    );
    let graph = scheduler::schedule(&Element::parse(&cib).unwrap(), 2_000).graph;
    let actions = graph.synapses.iter().flat_map(|synapse| &synapse.actions);
    let told = actions.filter(|action| {
        let notice = |part: &str| action.attributes.get(&format!("CRM_meta_notify_{part}"));
        notice("type").is_some_and(|it| it == "post")
            && notice("operation").is_some_and(|it| it == "demote")
    });
    told.filter_map(|action| action.node.clone()).collect()
}

#[test]
fn the_demotion_of_a_failed_primary_is_announced() {
    let mut told = told_of_demotion();
    told.sort();
    assert_eq!(told, ["a", "b"]);
}
