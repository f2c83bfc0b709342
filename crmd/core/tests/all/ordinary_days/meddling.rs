//! What administrators do while something else is going on: entries of nodes deleted and histories erased.

use super::*;

/// r runs on a, which has recalculated what it would do without a quorum.
fn serving_on_a() -> Stage {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.ask(device());
    stage.ask(resource());
    stage.ask(prefers("a"));
    stage.pass(10_000);
    stage
}

fn nodes(stage: &Stage) -> Vec<String> {
    let nodes = stage
        .node
        .configuration()
        .child("configuration")
        .unwrap()
        .child("nodes")
        .unwrap();
    nodes
        .children()
        .filter_map(|n| n.attr("uname").map(str::to_owned))
        .collect()
}

/// The entry of b is deleted or spoilt, or a backup without it is loaded: b is still a member and runs r.
#[test]
fn who_is_not_listed_any_more_keeps_its_resources() {
    for (action, xml) in [
        ("delete", r#"<node id="2"/>"#),
        ("replace", "<nodes/>"),
        ("replace", r#"<nodes><node id="2" uname="c"/></nodes>"#),
        ("modify", r#"<node id="2" type="remote"/>"#),
        ("modify", r#"<node id="2" uname="B"/>"#),
    ] {
        let mut stage = serving_on_b();
        let starts = stage.starts().len();
        stage.ask(change(action, "nodes", xml));
        let mut listed = nodes(&stage);
        listed.sort();
        assert_eq!(listed, ["a", "b", "c"], "listed again by the same change");
        stage.pass(5_000);
        assert_eq!(stage.starts().len(), starts, "{xml}");
        assert!(stage.fenced.is_empty(), "{xml}");
    }
}

/// b is in standby for a repair, and a backup is loaded that does not know it yet.
#[test]
fn who_is_listed_again_keeps_its_attributes() {
    let mut stage = serving_on_b();
    stage.ask(change(
        "modify",
        "nodes",
        r#"<node id="2"><instance_attributes id="a2"><nvpair id="s2" name="standby" value="on"/></instance_attributes></node>"#,
    ));
    stage.ask(change("replace", "nodes", "<nodes/>"));
    let standby = stage.node.configuration().find_id("s2");
    assert_eq!(standby.and_then(|s| s.attr("value")), Some("on"));
}

/// Deleted resources are not stopped here, and an operator has erased the history of one that runs.
#[test]
fn what_was_deleted_is_looked_for_even_if_it_is_not_stopped() {
    let mut stage = Stage::coordinating();
    stage.ask(option("stop-orphan-resources", "false"));
    stage.leader = "b";
    let leader = Some("b".into());
    stage.tell(Input::Leader { term: 3, leader });
    stage.hear("b", order(11, "r"));
    let mut forget = order(12, "r");
    if let Message::Order { order, .. } = &mut forget {
        let resource = "r".to_owned();
        order.kind = OrderKind::Forget { resource };
    }
    stage.hear("b", forget);
    stage.pass(1_000);
    let since: Vec<_> = stage.ran.iter().map(|(_, o)| &**o).collect();
    assert_eq!(since, ["start", "monitor"]);
}

/// b erases the history of r, and is asked to leave before anybody has probed for r.
#[test]
fn who_may_run_something_unseen_does_not_leave_and_nobody_else_starts_it() {
    let mut stage = serving_on_b();
    let starts = stage.starts().len();
    let erased = |stage: &mut Stage, unseen: Option<&str>| {
        let status = stage.statuses.get_mut("b").unwrap();
        status.stamp.sequence += 1;
        status.resources.clear();
        let name = "private:systole-unseen".to_owned();
        match unseen {
            Some(unseen) => status.attributes.insert(name, unseen.to_owned()),
            None => status.attributes.remove(&name),
        };
        stage.publish("b");
    };
    erased(&mut stage, Some("r"));
    stage.wishes_to_leave("b", true);
    stage.pass(5_000);
    assert!(!stage.node.replicated().members["b"].left);
    assert!(stage.starts()[starts..].iter().all(|node| *node == "b"));
    // A probe has found that it does not run.
    erased(&mut stage, None);
    stage.pass(5_000);
    assert!(stage.node.replicated().members["b"].left);
    assert_ne!(stage.starts().last(), Some(&"b"));
}

/// Startup probes are disabled, so no coordinator looks for a resource whose history was erased.
#[test]
fn a_node_looks_for_what_nobody_else_looks_for() {
    let mut stage = serving_on_a();
    let ran = stage.ran.len();
    let (resource, node) = (Some("r".to_owned()), Some("a".into()));
    stage.ask(Request::Cleanup {
        resource,
        node,
        failed_only: false,
    });
    stage.pass(1_000);
    let since: Vec<&str> = stage.ran[ran..]
        .iter()
        .filter(|(r, _)| r == "r")
        .map(|(_, o)| &**o)
        .collect();
    assert_eq!(since.first(), Some(&"monitor"), "{since:?}");
}

/// With fencing enabled, b recalculates only after a while what it would leave running without a quorum.
#[test]
fn what_is_out_of_date_is_not_relied_upon() {
    let mut stage = serving_on_a();
    let said = |stage: &Stage| {
        let records = stage.journal.iter().rev();
        let mut said = records.filter_map(|r| match r {
            JournalRecord::Attribute { name, value } if name.ends_with("without-quorum") => {
                value.clone()
            }
            _ => None,
        });
        said.next().unwrap()
    };
    assert_ne!(said(&stage), "runs-on");
    stage.ask(option("maintenance-mode", "true"));
    assert_eq!(said(&stage), "runs-on");
    stage.ask(option("maintenance-mode", "false"));
    stage.pass(10_000);
    assert_ne!(said(&stage), "runs-on");
}

/// Otherwise every member would send a new forecast to every other.
#[test]
fn the_admission_of_another_node_leaves_a_forecast_alone() {
    let mut stage = serving_on_a();
    stage.pass(10_000);
    let before = stage.journal.len();
    let (node, life) = ("c".into(), life(1, "c"));
    stage.apply(Entry::Admitted { node, life });
    stage.pass(10_000);
    let since = format!("{:?}", &stage.journal[before..]);
    assert!(!since.contains("without-quorum"), "{since}");
}

/// An operator orders a node to lead alone, although it follows a coordinator or leads. Only a leader that can commit
/// nothing does so: the voters were being changed when c was lost.
#[test]
fn an_operator_helps_only_a_leader_that_is_stuck() {
    let takes_over = |leader: &'static str, voters: Vec<BTreeSet<u64>>| {
        let mut stage = Stage::coordinating();
        stage.leader = leader;
        if leader != "a" {
            let leader = Some(leader.into());
            stage.tell(Input::Leader { term: 3, leader });
        }
        stage.heard.remove("c");
        stage.pass(20_000);
        stage.tell(Input::VotersInLog { voters });
        let origin = "root".to_owned();
        stage.ask(Request::TakeOver { origin });
        !stage.took_over.is_empty()
    };
    let (all, without_a) = (BTreeSet::from([1, 2, 3]), BTreeSet::from([2, 3]));
    assert!(!takes_over("a", vec![all.clone()]));
    assert!(takes_over("a", vec![all.clone(), without_a.clone()]));
    assert!(!takes_over("b", vec![all, without_a]));
}

/// A configuration from elsewhere has a connection to a remote node that is a member by now.
#[test]
fn a_member_is_no_remote_node() {
    let mut stage = serving_on_b();
    let starts = stage.starts().len();
    let connection = r#"<primitive id="b" class="ocf" provider="pacemaker" type="remote"/>"#;
    // No change may add this, but a stored configuration may have it.
    let stored = stage.node.configuration().to_xml_compact();
    let stored = stored.replace("</resources>", &format!("{connection}</resources>"));
    stage.apply(Entry::Cib {
        requests: vec![RequestId {
            node: "b".to_owned(),
            unique: "x".to_owned(),
        }],
        digest: cib::digest::sha256(&cib::Element::parse(&stored).unwrap()),
        patch: stored,
        records: Vec::new(),
        origin: "test".to_owned(),
    });
    assert!(
        stage
            .node
            .configuration()
            .to_xml_compact()
            .contains("remote")
    );
    stage.pass(5_000);
    assert_eq!((stage.starts().len(), stage.fenced.len()), (starts, 0));
}

#[test]
fn a_former_remote_node_is_listed_as_a_member_when_it_joins() {
    let mut stage = serving_on_b();
    stage.ask(change(
        "create",
        "nodes",
        r#"<node id="far" uname="D" type="remote"/>"#,
    ));
    stage.apply(Entry::MemberAdded(stage::member("d", 4)));
    assert_eq!(nodes(&stage), ["a", "b", "c", "d"]);
    let entry = stage.node.configuration().find_id("far").unwrap();
    assert_eq!(entry.attr("type"), Some("member"));
}

/// A node that ran nothing had published nothing, which lets the others assume that it stops within the usual time.
#[test]
fn the_first_resource_on_a_node_is_not_assumed_to_stop() {
    let mut stage = Stage::serving();
    stage.ask(options());
    stage.pass(10_000);
    stage.ask(device());
    let runs_on = |r: &JournalRecord| matches!(r, JournalRecord::Attribute { value: Some(v), .. } if v == "runs-on");
    assert!(stage.journal.iter().any(runs_on));
}

/// b has sent r to c and then forgotten it. c has not heard of that yet.
#[test]
fn what_may_have_arrived_starts_nowhere_else() {
    let mut stage = serving_on_b();
    let starts = stage.starts().len();
    let status = stage.statuses.entry("c".to_owned()).or_default();
    status.stamp.sequence += 1;
    let name = "private:systole-arriving".to_owned();
    status.attributes.insert(name, "r".to_owned());
    stage.publish("c");
    let status = stage.statuses.get_mut("b").unwrap();
    status.stamp.sequence += 1;
    status.resources.clear();
    stage.publish("b");
    stage.pass(5_000);
    assert_eq!(stage.starts().len(), starts);
    let status = stage.statuses.get_mut("c").unwrap();
    status.stamp.sequence += 1;
    status.attributes.clear();
    stage.publish("c");
    assert_eq!(stage.starts().len(), starts + 1);
}

/// The request comes before b has answered a new coordinator.
#[test]
fn a_clean_up_leaves_out_no_member_that_is_up() {
    let mut stage = serving_on_b();
    stage.deaf.insert("b");
    stage.lead(stage.term + 1);
    stage.pass(400);
    stage.answers.clear();
    stage.ask(Request::Cleanup {
        resource: Some("r".to_owned()),
        node: Some("b".into()),
        failed_only: false,
    });
    assert_eq!(stage.answers, []);
    stage.deaf.clear();
    stage.pass(1_000);
    let forgets = |m: &Message| matches!(m, Message::Order { order, .. } if matches!(order.kind, OrderKind::Forget { .. }));
    assert!(stage.said.iter().any(|(to, m)| &**to == "b" && forgets(m)));
}

/// b has not yet erased the history of r when r gets a monitor, whose result would then be all that the history holds.
#[test]
fn a_monitor_does_not_replace_the_probe_after_a_refresh() {
    for refreshes in [false, true] {
        let mut stage = serving_on_b();
        if refreshes {
            stage.ask(Request::Cleanup {
                resource: Some("r".to_owned()),
                node: Some("b".into()),
                failed_only: false,
            });
        }
        let since = stage.said.len();
        let monitor = r#"<primitive id="r"><operations><op id="often" name="monitor" interval="3s"/></operations></primitive>"#;
        stage.ask(change("modify", "resources", monitor));
        stage.pass(500);
        assert_eq!(stage.was_ordered(since, "b", "monitor"), !refreshes);
    }
}
