//! A resource gets another name while its service runs on (8, 14).

use super::*;

fn primitive(id: &str, file: &str) -> String {
    format!(
        r#"<primitive id="{id}" class="ocf" provider="heartbeat" type="Dummy"><instance_attributes id="{id}-p">
        <nvpair id="{id}-state" name="state" value="{file}"/></instance_attributes></primitive>"#
    )
}

fn resources(all: &[(&str, &str)]) -> Request {
    let all: String = all.iter().map(|(id, file)| primitive(id, file)).collect();
    let xml = format!(
        r#"<resources><primitive id="power" class="stonith" type="lab"/>{all}</resources>"#
    );
    change("replace", "resources", &xml)
}

/// `old` runs on this node.
fn serving_on(node: &str) -> Stage {
    let mut stage = Stage::serving();
    stage.ask(option("stop-all-resources", "true"));
    stage.ask(resources(&[("old", "/db")]));
    let place = format!(r#"<rsc_location id="l" rsc-pattern="^old$" node="{node}" score="200"/>"#);
    stage.ask(change("create", "constraints", &place));
    stage.ask(option("stop-all-resources", "false"));
    stage.pass(2_000);
    stage
}

#[test]
fn a_deleted_resource_that_is_refreshed_in_maintenance_is_never_stopped() {
    for (name, during, after) in [
        ("stop-orphan-resources", "false", "true"),
        ("maintenance-mode", "true", "false"),
    ] {
        let mut stage = serving_on("a");
        assert!(stage.ran.contains(&("old".to_owned(), "start".to_owned())));
        stage.ask(option(name, during));
        stage.ask(resources(&[]));
        stage.pass(1_000);
        stage.ran.clear();
        stage.ask(Request::Cleanup {
            resource: Some("old".to_owned()),
            node: None,
            failed_only: false,
        });
        stage.pass(15_000);
        stage.ask(option(name, after));
        stage.pass(2_000);
        assert!(
            stage.ran.iter().all(|(resource, _)| resource != "old"),
            "{name}: {:?}",
            stage.ran
        );
    }
}

/// A script does not wait between the manual's steps.
#[test]
fn a_parameter_that_is_changed_in_maintenance_and_refreshed_at_once_restarts_nothing() {
    for pause_ms in [0, 10_000] {
        let mut stage = serving_on("a");
        stage.pass(10_000);
        // From now on, a probe finds the resource running.
        stage.obey = false;
        stage.ran.clear();
        stage.ask(option("maintenance-mode", "true"));
        stage.pass(pause_ms);
        stage.ask(resources(&[("old", "/changed")]));
        stage.ask(Request::Cleanup {
            resource: Some("old".to_owned()),
            node: Some("a".into()),
            failed_only: false,
        });
        stage.pass(1_000);
        stage.ask(option("maintenance-mode", "false"));
        stage.pass(2_000);
        let ran = Vec::from_iter(stage.ran.iter().filter(|(resource, _)| resource == "old"));
        let probe = ("old".to_owned(), "monitor".to_owned());
        assert_eq!(ran, [&probe], "after {pause_ms} ms");
    }
}

/// b has left in maintenance with `old` running. Then the configuration gets these resources, and maintenance ends.
fn changed_while_b_is_away(all: &[(&str, &str)]) -> Stage {
    let mut stage = serving_on("b");
    stage.ask(option("maintenance-mode", "true"));
    stage.pass(1_000);
    stage.wishes_to_leave("b", true);
    stage.pass(3_000);
    assert!(stage.node.replicated().members["b"].left);
    stage.heard.remove("b");
    stage.ask(resources(all));
    stage.ask(option("maintenance-mode", "false"));
    stage.pass(20_000);
    stage
}

#[test]
fn what_is_renamed_while_its_node_is_stopped_does_not_start_twice() {
    for file in ["/db", "/written-otherwise"] {
        let mut stage = changed_while_b_is_away(&[("r", file)]);
        assert_eq!(stage.starts(), [""; 0], "{file}");
        let concerns = stage.node.view(stage.moment()).concerns;
        assert!(
            concerns[0].what.starts_with("r may be running on b"),
            "{concerns:?}"
        );
        assert!(
            !stage.logged.iter().any(|line| line.contains("lost")),
            "{:?}",
            stage.logged
        );
        stage.ask(Request::ConfirmDown {
            target: "b".into(),
            origin: "root".to_owned(),
        });
        stage.pass(2_000);
        assert_eq!(stage.starts().len(), 1, "{file}");
    }
}

#[test]
fn what_cannot_be_a_new_name_starts_meanwhile() {
    for other in ["old", "new"] {
        let stage = changed_while_b_is_away(&[(other, "/db"), ("r", "/web")]);
        assert_eq!(stage.starts().len(), 1, "beside {other}");
    }
}
