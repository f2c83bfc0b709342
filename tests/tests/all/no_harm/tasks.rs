//! Work on nodes is authorised before it has any effect, also while a cluster is being upgraded.

use super::{Pair, SELDOM};
use crate::everyday::expect;
use std::{fs, path::PathBuf};
use tests::executable;

const WORK: &str = "echo work $(uname -n) >>/run/lab/calls; test -e /run/lab/mended";

fn runs(pair: &Pair) -> usize {
    pair.calls()
        .iter()
        .filter(|call| call.starts_with("work"))
        .count()
}

#[test]
#[ignore = "needs a lab"]
fn a_limited_user_can_look_but_gets_no_command_run() {
    let Some(pair) = Pair::with_users("tasks of a limited user") else {
        return;
    };
    pair.limit_user("//meta_attributes | //cluster_property_set");
    pair.root(&format!("node rolling beta --run '{WORK}'"), 1, "HALTED");
    let before = pair.state();
    pair.user("node rolling --resume", 4, "only root and hacluster");
    pair.user("node rolling --cancel", 4, "only root and hacluster");
    assert_eq!(pair.state(), before);
    pair.user("compare", 0, "the same on alpha, beta");
    pair.user(
        "service add tick --template job --command true --every 1h -n",
        0,
        "No node was checked",
    );
    pair.user(
        "service add tick --template job --command true --every 1h",
        4,
        "tick was not added, because no node could be checked",
    );
    assert_eq!(pair.state(), before);
    let history = pair.root("history", 0, &format!("its command: {WORK}"));
    assert!(history.contains("games was REFUSED"), "{history}");

    let edit = |field: &str, value: &str| {
        pair.user(
            &format!(
                r#"cibadmin --modify -X '<nvpair id="systole-rolling-{field}" value="{value}"/>'"#
            ),
            0,
            "",
        );
    };
    edit("phase", "checking");
    edit("halted", "");
    pair.root("node rolling", 1, "has had its turn");
    edit("command", "true");
    pair.root(
        "node rolling --resume",
        113,
        "not what the node was asked to do",
    );
    pair.root("node rolling --cancel", 0, "");
    assert_eq!(runs(&pair), 1);
}

#[test]
#[ignore = "needs a lab"]
fn a_command_outlasts_the_daemon_that_has_started_it() {
    if let Some(pair) = Pair::up("a command that restarts the daemons", SELDOM) {
        pair.root(
            "node rolling alpha beta --run 'systole cluster restart && echo work >>/run/lab/calls'",
            0,
            "Done with alpha, beta",
        );
        assert_eq!(runs(&pair), 2);
    }
}

#[test]
#[ignore = "slow: needs a build of the last release"]
fn nodes_of_two_versions_work_together() {
    let Some(old) = std::env::var_os("SYSTOLE_OLD_BIN").map(PathBuf::from) else {
        return println!(
            "skipped: tasks in an upgrade: SYSTOLE_OLD_BIN does not name the last release"
        );
    };
    let Some(new) = executable("tasks in an upgrade") else {
        return;
    };
    let pair = Pair::of(&old, SELDOM);
    let rolling = format!("node rolling --run '{WORK}'");
    pair.root(&rolling, 1, "HALTED");
    fs::copy(new, pair.lab.dir().join("shared/new")).unwrap();
    pair.run("mount --bind /run/lab/new /run/lab/bin/systole && touch /run/lab/mended");
    pair.root("compare", 0, "the same on alpha, beta");
    pair.run("systole cluster restart && crm_resource --wait");
    pair.root("node rolling --resume", 0, "Done with alpha, beta");
    for node in ["alpha", "beta"] {
        expect(
            &pair.lab,
            node,
            "systole compare",
            0,
            "the same on alpha, beta",
        );
        expect(
            &pair.lab,
            node,
            &format!("systole {rolling}"),
            0,
            "Done with alpha, beta",
        );
    }
    assert_eq!(runs(&pair), 7);
    pair.root("cluster stop --all", 0, "Stopped on 'beta'");
}

#[test]
#[ignore = "needs a lab"]
fn a_password_in_a_rolling_command_stays_out_of_the_history() {
    let Some(pair) = Pair::up("a password in a command", super::SELDOM) else {
        return;
    };
    pair.root("node rolling beta --run 'DB_PASSWORD=hunter2 true'", 0, "");
    pair.root(
        "node rolling beta --run 'false --password hunter2'",
        1,
        "has failed on beta",
    );
    let told = pair.run(
        "systole history; systole history --json; systole status; cat $SYSTOLE_ROOT/var/log/systole/*.log",
    );
    assert!(
        told.contains("its command: (hidden)") && !told.contains("hunter2"),
        "{told}"
    );
}
