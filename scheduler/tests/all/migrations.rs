//! Where a migrating resource is, by the histories of two nodes.

use crate::small::{NOW_S, STATEFUL, Small};

/// The history of vm on a node, from operations that one of our coordinators has ordered in these transitions.
fn history(node: &str, other: &str, operations: &[(&str, u32)]) -> String {
    let entry = |(operation, number): &(&str, u32)| {
        let id = if *operation == "stop" {
            "last"
        } else {
            operation
        };
        let key = format!("1:{number}:0:cb2fae9d-0000-4000-8000-000000000003");
        format!(
            r#"<lrm_rsc_op id="vm_{id}_0" operation="{operation}" operation_key="vm_{operation}_0" interval="0" call-id="{number}" rc-code="0" op-status="0"
            transition-key="{key}" transition-magic="0:0;{key}" on_node="{node}" migrate_source="{node}" migrate_target="{other}"/>"#
        )
    };
    let entries = String::from_iter(operations.iter().map(entry));
    format!(r#"|<lrm_resource id="vm" {STATEFUL}>{entries}</lrm_resource>"#)
}

/// A clean-up has erased the `migrate_from` with which it had arrived on the node that it is now leaving.
#[test]
fn a_migration_back_is_completed_on_its_own_target() {
    for (source, target) in [("alpha", "beta"), ("beta", "alpha")] {
        let resources = format!(
            r#"<primitive id="vm" {STATEFUL}><meta_attributes id="m"><nvpair id="a" name="allow-migrate" value="true"/></meta_attributes></primitive>"#
        );
        let small = Small {
            options: &[("stonith-enabled", "false")],
            nodes: &["alpha", "beta"],
            resources: &resources,
            status: &[
                (source, history(source, target, &[("migrate_to", 9)])),
                (
                    target,
                    history(target, source, &[("migrate_to", 5), ("stop", 6)]),
                ),
            ],
            ..Small::default()
        };
        let graph = scheduler::schedule(&small.cib(), NOW_S).graph;
        let actions = graph.synapses.iter().flat_map(|it| &it.actions);
        let arrivals = actions.filter(|it| it.operation == "migrate_from");
        let arrivals = Vec::from_iter(arrivals.filter_map(|it| it.node.as_deref()));
        assert_eq!(arrivals, [target]);
    }
}
