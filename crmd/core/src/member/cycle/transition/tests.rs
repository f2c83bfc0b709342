use super::*;
use scheduler::graph::Synapse;

fn graph(spec: &[(u32, ActionKind, i32, &[u32])]) -> Graph {
    let synapse = |(id, kind, priority, inputs): &(u32, ActionKind, i32, &[u32])| Synapse {
        id: *id,
        priority: *priority,
        actions: vec![Action {
            id: *id,
            kind: *kind,
            ..Action::default()
        }],
        inputs: inputs.to_vec(),
    };
    Graph {
        synapses: spec.iter().map(synapse).collect(),
        ..Graph::default()
    }
}

fn ids(actions: &[Action]) -> Vec<u32> {
    actions.iter().map(|a| a.id).collect()
}

#[test]
fn order_priority_and_pseudo_events() {
    use ActionKind::{Pseudo, Resource};
    let mut t = Transition::new(
        1,
        graph(&[
            (1, Resource, 0, &[]),
            (2, Resource, 10, &[]),
            (3, Pseudo, 0, &[1, 2]),
            (4, Resource, 0, &[3]),
        ]),
    );
    assert_eq!(ids(&t.begin(&|_| true)), [2, 1]);
    assert!(t.begin(&|_| true).is_empty());
    assert!(t.complete(1) && !t.complete(1));
    t.complete(2);
    assert_eq!(ids(&t.begin(&|_| true)), [4]);
    assert_eq!(t.outcome(&|_| true), None);
    t.fail(4);
    let over = Progress::Over {
        transition: 1,
        done: 2,
        failed: 1,
        left: 0,
    };
    assert_eq!(t.outcome(&|_| true), Some(over));
    assert_eq!(t.outcome(&|_| true), None, "it is reported once");
}

#[test]
fn nothing_is_promoted_while_it_is_looked_for_elsewhere() {
    let action = |id, operation: &str, instance: &str, inputs: &[u32]| Synapse {
        id,
        priority: 0,
        inputs: inputs.to_vec(),
        actions: vec![Action {
            id,
            kind: ActionKind::Resource,
            operation: operation.to_owned(),
            resource: Some(scheduler::graph::ResourceRef {
                id: instance.to_owned(),
                ..Default::default()
            }),
            ..Action::default()
        }],
    };
    let mut recurring = action(4, "monitor", "db:0", &[]);
    let interval = ("CRM_meta_interval".to_owned(), "10000".to_owned());
    recurring.actions[0].attributes.extend([interval]);
    let graph = Graph {
        synapses: vec![
            action(1, "monitor", "db:1", &[]),
            action(2, "monitor", "web", &[]),
            action(3, "promote", "db:0", &[]),
            recurring,
            action(5, "monitor", "db:2", &[3]),
        ],
        ..Graph::default()
    };
    let mut t = Transition::new(1, graph);
    assert_eq!(ids(&t.begin(&|_| true)), [1, 2, 4]);
    t.complete(2);
    assert!(t.begin(&|_| true).is_empty());
    t.complete(1);
    assert_eq!(ids(&t.begin(&|_| true)), [3], "db:1 does not run there");
}

/// `on-fail=demote`: the monitor that found the failure is cancelled by the demotion.
#[test]
fn what_is_demoted_and_promoted_again_has_lost_its_monitors() {
    let renewed = |node: &str| {
        let mut g = graph(&[
            (1, ActionKind::Resource, 0, &[]),
            (2, ActionKind::Resource, 0, &[1]),
        ]);
        for (synapse, (operation, on)) in g
            .synapses
            .iter_mut()
            .zip([("demote", "a"), ("promote", node)])
        {
            for action in &mut synapse.actions {
                action.operation = operation.to_owned();
                action.node = Some(on.to_owned());
                action.resource = Some(scheduler::graph::ResourceRef::default());
            }
        }
        let mut t = Transition::new(1, g);
        t.begin(&|_| true);
        t.complete(1);
        assert!(!t.calls_for_more(1));
        t.begin(&|_| true);
        t.complete(2);
        t.calls_for_more(2)
    };
    assert!(renewed("a"));
    assert!(!renewed("b"), "the role has moved");
}

#[test]
fn the_events_of_a_clone_call_for_nothing() {
    let events = [
        (1, ActionKind::Pseudo, 0, &[][..]),
        (2, ActionKind::Pseudo, 0, &[1]),
    ];
    let mut g = graph(&events);
    for (synapse, operation) in g.synapses.iter_mut().zip(["demote", "promote"]) {
        synapse
            .actions
            .iter_mut()
            .for_each(|a| a.operation = operation.to_owned());
    }
    let mut t = Transition::new(1, g);
    t.begin(&|_| true);
    assert!(!t.calls_for_more(2));
}

#[test]
fn failures_abort_and_limits_hold() {
    use ActionKind::Resource;
    let mut g = graph(&[
        (1, Resource, 0, &[]),
        (2, Resource, 0, &[]),
        (3, Resource, 0, &[1]),
    ]);
    g.batch_limit = 1;
    let mut t = Transition::new(1, g);
    assert_eq!(ids(&t.begin(&|_| true)), [1]);
    t.set_deadline(1, 50);
    assert_eq!((t.overdue(49), t.overdue(50)), (vec![], vec![1]));
    t.fail(1);
    assert_eq!(ids(&t.begin(&|a| a.id != 2)), [0u32; 0], "gated");
    assert!(!t.is_over(&|_| true), "2 may still begin");
    t.abort();
    assert!(t.is_over(&|_| true));
    assert!(t.begin(&|_| true).is_empty());
}

#[test]
fn who_was_told_before_a_promotion_is_told_after_it_whatever_changes() {
    use ActionKind::Resource;
    let mut t = Transition::new(
        1,
        graph(&[
            (1, Resource, 0, &[]),
            (2, Resource, NEVER_LEFT_OUT, &[1]),
            (3, Resource, 0, &[1]),
        ]),
    );
    assert_eq!(ids(&t.begin(&|_| true)), [1]);
    t.abort();
    t.complete(1);
    assert!(!t.is_over(&|_| true));
    assert!(t.is_over(&|_| false), "its node is gone");
    assert_eq!(ids(&t.begin(&|_| true)), [2]);
}

#[test]
fn who_was_told_before_a_promotion_is_told_that_it_is_over_though_it_failed() {
    use ActionKind::{Pseudo, Resource};
    let mut g = graph(&[
        (1, Resource, 0, &[]),
        (2, Pseudo, NEVER_LEFT_OUT, &[1]),
        (3, Resource, NEVER_LEFT_OUT, &[2]),
        (4, Resource, NEVER_LEFT_OUT, &[2]),
    ]);
    g.synapses[2].actions[0].operation = "notify".to_owned();
    g.synapses[3].actions[0].operation = "start".to_owned();
    let mut t = Transition::new(1, g);
    assert_eq!(ids(&t.begin(&|_| true)), [1]);
    t.fail(1);
    t.abort();
    let begun = ids(&t.begin(&|_| true));
    assert_eq!(
        begun,
        [3],
        "an action that depends on a failed one does not start"
    );
    t.complete(3);
    assert!(t.is_over(&|_| true));
}

#[test]
fn a_node_does_only_so_much_at_once() {
    use ActionKind::Resource;
    let mut t = Transition::new(1, graph(&[(1, Resource, 0, &[]), (2, Resource, 0, &[])]));
    t.node_limit = 1;
    assert_eq!(ids(&t.begin(&|_| true)), [1]);
    t.complete(1);
    assert_eq!(ids(&t.begin(&|_| true)), [2]);
    let mut g = graph(&[(1, Resource, 0, &[]), (2, Resource, 0, &[])]);
    g.migration_limit = 1;
    for action in g.synapses.iter_mut().flat_map(|s| &mut s.actions) {
        action.operation = "migrate_to".to_owned();
        let ends = [
            ("source", "a".to_owned()),
            ("target", format!("b{}", action.id)),
        ];
        let ends = ends.map(|(end, node)| (format!("CRM_meta_migrate_{end}"), node));
        action.attributes = ends.into();
    }
    let mut t = Transition::new(1, g);
    assert_eq!(
        ids(&t.begin(&|_| true)),
        [1],
        "one migration away from a at a time"
    );
}
