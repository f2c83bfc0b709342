//! Tests on a running cluster that the commands which `systole status` advises work, and fix the problem for which they are advised.
//!
//! The advice that can be followed on a file is tested in `systole/tests/all/advice.rs`.

#![allow(clippy::unwrap_used, clippy::panic)] // nothing here but tests

use serde_json::Value;
use tests::{
    cluster::{Cluster, eventually},
    executable,
};

const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Audited"><operations>
    <op id="web-monitor" name="monitor" interval="1s" timeout="10s"/></operations></primitive>"#;
const ON_BETA: &str = r#"<rsc_location id="home" rsc="web" node="beta" score="100"/>"#;
const PID: &str = "$(cat /run/resource-agents/Audited-web.pid)";

fn advice(cluster: &Cluster, words: &str) -> Option<String> {
    let status: Value =
        serde_json::from_str(&cluster.run("systole status --json || true")).unwrap();
    let mut findings = ["problems", "notes"]
        .iter()
        .flat_map(|list| status[list].as_array().unwrap());
    let finding = findings.find(|it| it["what"].as_str().unwrap().contains(words))?;
    finding["next"].as_str().map(str::to_owned)
}

/// Waits until `systole status` reports a problem or note that contains `words`, with an advised command that starts with `beginning`. Then runs
/// that command on `node`, and waits until the status no longer reports the problem.
#[track_caller]
fn follow(cluster: &Cluster, words: &str, node: &str, beginning: &str) {
    let mut next = String::new();
    eventually(&format!("'{words}' comes with '{beginning}'"), || {
        next = advice(cluster, words).unwrap_or_default();
        next.contains(beginning)
    });
    let command = next[next.find(beginning).unwrap()..].split([';', '(', '\n']);
    cluster.on(node, command.into_iter().next().unwrap());
    eventually(&format!("'{words}' is gone"), || {
        advice(cluster, words).is_none()
    });
}

#[test]
#[ignore = "needs a lab"]
fn the_advised_commands_remove_their_problems() {
    let Some(program) = executable("advice") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], WEB, ON_BETA);
    let crash = || cluster.on("beta", &format!("kill -9 {PID}"));
    let cleanup = "systole service cleanup";

    // After a failed monitor, `systole status` and `systole explain` must advise the same cleanup command.
    cluster.run("crm_resource -r web -m -p migration-threshold -v 1");
    crash();
    eventually("web has moved", || {
        cluster.places().get("web").is_some_and(|it| it != "beta")
    });
    cluster.tells(
        "systole explain web --on beta",
        &["systole service cleanup web"],
    );
    follow(&cluster, "monitor failed on beta", "alpha", cleanup);

    cluster.run(r#"cibadmin --modify --xml-text '<op id="web-monitor" on-fail="standby"/>'"#);
    cluster.run("crm_resource --ban -r web -N alpha");
    follow(&cluster, "may not run on alpha", "alpha", "crm_resource");
    cluster.rest();
    crash();
    follow(
        &cluster,
        "in standby because something failed",
        "alpha",
        cleanup,
    );

    for (cause, words, beginning) in [
        (
            "crm_attribute -N gamma -n maintenance -l reboot -v on",
            "gamma is in maintenance",
            "crm_attribute",
        ),
        (
            "crm_standby -N gamma -l reboot -v on",
            "gamma is in standby",
            "crm_standby",
        ),
        (
            "systole service stop web",
            "configured to stay stopped",
            "crm_resource",
        ),
        (
            "systole fence disable --for 10min --reason test",
            "OUT OF SERVICE",
            "systole fence enable",
        ),
        (
            "systole fence disable --node gamma --for 10min --reason test",
            "OUT OF SERVICE",
            "systole fence enable",
        ),
        (
            "systole fence disable --device fence-lab --for 10min --reason test",
            "Fence device fence-lab is out",
            "systole fence enable",
        ),
        (
            r#"cibadmin -C -o nodes -X '<node id="9" uname="delta"/>'"#,
            "not a member",
            "crm_node",
        ),
    ] {
        cluster.run(cause);
        follow(&cluster, words, "alpha", beginning);
    }

    // The failure of a blocked clone instance is reported under a name with an instance number, such as `copy:0`. The cleanup command must
    // accept that name.
    let clone = WEB
        .replace("web", "copy")
        .replace(r#"interval="1s""#, r#"interval="1s" on-fail="block""#);
    cluster.add(&format!(r#"<clone id="copies">{clone}</clone>"#));
    cluster.rest();
    cluster.on("gamma", &format!("kill -9 {}", PID.replace("web", "copy")));
    eventually("the copy has failed", || {
        advice(&cluster, "monitor failed on gamma").is_some()
    });
    cluster.run("systole service cleanup copy:0 --dry-run");
    follow(&cluster, "monitor failed on gamma", "alpha", cleanup);

    cluster.run("crm_resource --wait && crm_attribute -n shutdown-lock -v true");
    cluster.on("beta", "systole cluster stop");
    follow(&cluster, "(shutdown-lock)", "beta", "systole cluster start");
    cluster.run("crm_resource --wait && crm_attribute -n shutdown-lock -D");

    cluster.on("gamma", "systole cluster stop");
    follow(
        &cluster,
        "gamma was shut down",
        "gamma",
        "systole cluster start",
    );
    assert_eq!(cluster.fenced(), 0);
}

#[test]
#[ignore = "needs a lab"]
fn a_stop_after_a_kill_stops_the_resources() {
    let Some(program) = executable("stop after a kill") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], WEB, ON_BETA);
    cluster.run("crm_attribute -n stonith-enabled -v false && crm_resource --wait");
    let pid = cluster.on("beta", &format!("echo {PID}"));
    let is_running = || cluster.lab.sh("beta", &format!("kill -0 {pid}")).code == Some(0);
    let forced = cluster.on("beta", "systole cluster stop --force");
    assert!(forced.contains("still running") && is_running(), "{forced}");
    cluster.on("beta", "systole cluster stop");
    assert!(!is_running());
    let again = cluster.on("beta", "systole cluster stop");
    assert!(again.contains("Nothing was running"), "{again}");
}

#[test]
#[ignore = "needs a lab"]
fn every_tool_shows_the_options_that_outlast_their_deletion() {
    let Some(program) = executable("lasting options") else {
        return;
    };
    let cluster = Cluster::with(&program, &[], WEB, "");
    let value = |name: &str| {
        cluster
            .run(&format!("crm_attribute -q -n {name} 2>/dev/null || true"))
            .trim()
            .to_owned()
    };
    cluster.run("systole config backup /tmp/before.xml");
    for (name, risky, safe) in [
        ("takeover-without-fencing", "two-node", "wait"),
        ("last-man-standing", "true", "false"),
        ("hold-feature-level", "true", "true"),
    ] {
        let stays = format!("{name}={risky} stays in force");
        // Changes within a fraction of a second are saved as one version, and a rollback would undo them together.
        eventually("the last change is saved", || {
            let document = cib::Element::parse(&cluster.run("cibadmin -Q")).unwrap();
            let saved = cluster.run("cat /run/node/root/var/lib/systole/cib.xml");
            cib::Element::parse(&saved).unwrap().attr("epoch") == document.attr("epoch")
        });
        cluster.run(&format!("crm_attribute -n {name} -v {risky}"));
        match name.starts_with("hold") {
            true => drop(cluster.refused("systole config rollback --yes", 107)),
            false => drop(cluster.tells("systole config rollback --yes 2>&1", &[name])),
        }
        assert_eq!(value(name), safe);

        cluster.run(&format!("crm_attribute -n {name} -v {risky}"));
        cluster.tells("systole config restore /tmp/before.xml --yes", &[&stays]);
        cluster.tells(
            "cibadmin --replace -o crm_config -X '<crm_config/>' 2>&1",
            &[&stays],
        );
        cluster.refused(&format!("crm_attribute -n {name} -v nonsense"), 78);
        assert_eq!(value(name), risky);

        let deleted = cluster.run(&format!("crm_attribute -n {name} -D 2>&1"));
        let left = if name.starts_with("hold") { "" } else { risky };
        assert_eq!(
            (&*value(name), deleted.contains(&stays)),
            (left, left == risky)
        );
        cluster.run(&format!("crm_attribute -n {name} -v {safe}"));
    }
}
