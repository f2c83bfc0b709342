//! A change, a drill or a rolling maintenance that finds a node broken says so, and brings the service back.

use super::{Pair, SELDOM};

fn home(pair: &Pair) -> String {
    pair.run("crm_resource --locate --quiet -r site")
        .trim()
        .to_owned()
}

#[test]
#[ignore = "needs a lab"]
fn a_drill_returns_a_service_that_serves_nobody_and_withdraws_its_proof() {
    let Some(pair) = Pair::up("a standby that serves nobody", SELDOM) else {
        return;
    };
    pair.root("drill move site --live -y", 0, "failover proved: site");
    let only_on_beta =
        "--max-downtime 2s --probe-command 'tail -1 /run/lab/calls | grep -q start.site.beta'";
    pair.root(
        &format!("drill move site --live -y {only_on_beta}"),
        1,
        "did not work while the fault lasted",
    );
    assert_eq!(home(&pair), "beta");
    assert!(!pair.state().0.contains("systole-drill"));
    pair.root("status", 0, "The drill 'move site' FAILED");
    tests::cluster::eventually("the record has the failed drill", || {
        pair.root("status --drills", 0, "")
            .contains("not since a drill FAILED")
    });
}

#[test]
#[ignore = "needs a lab"]
fn a_service_that_dies_after_its_start_fails_a_drill_and_halts_a_maintenance() {
    let Some(pair) = Pair::up("a service that dies", "6s") else {
        return;
    };
    let rolling = "node rolling alpha --run 'echo work >>/run/lab/calls'";
    for (flaw, words, says) in [
        (
            "dies",
            "drill move site --live -y",
            "FAILED site: its monitor failed on beta",
        ),
        ("dies", rolling, "alpha has left standby"),
        (
            "refuses",
            "node rolling --resume",
            "start of site failed on beta",
        ),
    ] {
        pair.run(&format!(
            "touch /run/lab/{flaw}-beta && crm_resource --cleanup && crm_resource --wait"
        ));
        pair.root(words, 1, says);
        assert_eq!(home(&pair), "alpha");
    }
    assert!(!pair.calls().contains(&"work".to_owned()));
    assert!(
        !pair
            .root("node rolling --cancel", 0, "")
            .contains("node online")
    );
    pair.root("node standby alpha", 107, "site would stop");
}

#[test]
#[ignore = "needs a lab"]
fn an_address_may_follow_the_primary_that_a_drill_has_failed() {
    let Some(pair) = Pair::up("a failed primary", SELDOM) else {
        return;
    };
    pair.add(
        r#"<resources><clone id="roles"><meta_attributes id="roles-meta"><nvpair id="roles-on" name="promotable" value="true"/>
        </meta_attributes><primitive id="role" class="ocf" provider="systole" type="Stateful"><operations>
        <op id="role-1" name="monitor" interval="1h"/><op id="role-2" name="monitor" interval="2h" role="Promoted"/>
        </operations></primitive></clone></resources><constraints>
        <rsc_colocation id="with" rsc="site" with-rsc="roles" with-rsc-role="Promoted" score="INFINITY"/></constraints>"#,
    );
    pair.root("service start site", 0, "");
    let drill = "systole drill fail role --live -y";
    crate::everyday::expect(
        &pair.lab,
        &home(&pair),
        drill,
        0,
        "If the agent chooses another primary: Move site",
    );
}

#[test]
#[ignore = "needs a lab"]
fn a_change_that_was_undone_does_not_pass_at_the_second_try() {
    let Some(pair) = Pair::up("a second try", SELDOM) else {
        return;
    };
    pair.run("touch /run/lab/refuses-beta");
    let undone = pair.root("node standby alpha", 1, "was undone");
    for again in ["node standby alpha", "node standby alpha --yes"] {
        pair.root(again, 107, "systole service cleanup");
    }
    assert_eq!(home(&pair), "alpha");
    assert!(!undone.contains("DOES NOT RUN"), "{undone}");
    for meant in [
        "node standby alpha --no-undo",
        "node online alpha",
        "service stop site",
        "service start site",
        "node standby beta",
        "node standby alpha",
        "service cleanup",
    ] {
        pair.root(meant, 0, "");
    }
    // A failure that no command has caused refuses nothing.
    pair.run("crm_standby -N beta -D && crm_resource --wait");
    pair.root("node online alpha", 0, "");
    pair.root("node standby alpha", 0, "OUT OF SERVICE then: site");
}

/// Moves `site` to beta, and runs `meanwhile` while its start hangs. The move must fail, and say this.
fn move_fails(pair: &Pair, meanwhile: &str, says: &str) {
    let line = format!(
        "touch /run/lab/hangs-site; systole service move site beta --yes & \
         until grep -q 'stop site alpha' /run/lab/calls; do sleep 0.1; done; \
         {meanwhile}; rm /run/lab/hangs-site; wait $!"
    );
    crate::everyday::expect(&pair.lab, "alpha", &line, 1, says);
}

#[test]
#[ignore = "needs a lab"]
fn taking_a_move_back_leaves_an_unrelated_service_where_it_has_gone() {
    let Some(pair) = Pair::up("an unrelated service has moved", SELDOM) else {
        return;
    };
    pair.add(
        r#"<resources><primitive id="other" class="ocf" provider="test" type="Noted"><meta_attributes id="other-meta">
        <nvpair id="other-sticks" name="resource-stickiness" value="100"/></meta_attributes></primitive></resources>
        <constraints><rsc_location id="other-home" rsc="other" node="alpha" score="10"/></constraints>"#,
    );
    let other_moves = "crm_resource --ban -r other -N alpha; \
        until crm_mon -1 | grep -q 'other.*Started beta'; do sleep 0.1; done; \
        crm_resource --clear -r other; touch /run/lab/refuses-beta";
    move_fails(&pair, other_moves, "was undone");
    assert_eq!(home(&pair), "alpha");
    assert!(!pair.calls().contains(&"stop other beta".to_owned()));
}

#[test]
#[ignore = "needs a lab"]
fn a_move_that_a_colleague_has_replaced_is_not_taken_back() {
    let Some(pair) = Pair::up("a replaced move", SELDOM) else {
        return;
    };
    let colleague = r#"cibadmin --delete -X '<rsc_location id="cli-prefer-site"/>'; crm_resource --ban -r site -N beta"#;
    move_fails(&pair, colleague, "Somebody has replaced the change");
    assert_eq!(home(&pair), "alpha");
}

#[test]
#[ignore = "needs a lab"]
fn a_user_with_a_partial_view_is_told_of_an_outage() {
    let Some(pair) = Pair::with_users("an outage in a partial view") else {
        return;
    };
    pair.limit_user("//nodes");
    pair.add(r#"<acls><acl_role id="role"><acl_permission id="hides" kind="deny" reference="home"/></acl_role></acls>"#);
    pair.run("touch /run/lab/refuses-beta");
    pair.user("node standby alpha", 1, "start of site failed on beta");
    assert_eq!(home(&pair), "alpha");
    pair.user("node standby beta", 0, "cannot be predicted");
    pair.user("node standby alpha", 0, "OUT OF SERVICE now: power, site");
}

/// Runs a command on a terminal of its own until `site` has started on beta, then the shell's `steps`. Returns the output and the exit code.
fn interrupt(pair: &Pair, words: &str, steps: &str) -> String {
    pair.run("rm -f /run/lab/dies-beta && crm_resource --cleanup && crm_resource --wait");
    pair.run(&format!(
        r#"set -m; script -qefc "echo \$\$ >/run/pid; exec env --default-signal systole {words}" /run/out </dev/null >/dev/null &
        until tail -1 /run/lab/calls | grep -q start.site.beta; do sleep 0.1; done
        terminal=$! command=$(cat /run/pid); {steps}
        wait $terminal; echo "exit code $?"; while [ -e /proc/$command/exe ]; do sleep 0.1; done; cat /run/out"#
    ))
}

#[test]
#[ignore = "needs a lab"]
fn an_interrupted_change_is_still_undone() {
    let Some(pair) = Pair::up("an interrupted change", "1s") else {
        return;
    };
    let standby = "node standby alpha --hold 10min";
    for (signal, code) in [
        ("-INT $command", 130),
        ("-TERM $command", 143),
        ("-KILL $terminal", 137),
    ] {
        let out = interrupt(
            &pair,
            standby,
            &format!("kill {signal}; touch /run/lab/dies-beta"),
        );
        assert!(out.contains(&format!("exit code {code}")), "{out}");
        assert_eq!(home(&pair), "alpha", "{out}");
    }
    let out = interrupt(
        &pair,
        standby,
        "while kill -INT $command; do sleep 0.3; done",
    );
    assert!(out.contains("NOTHING WILL UNDO IT"), "{out}");
    assert_eq!(home(&pair), "beta");
}

#[test]
#[ignore = "needs a lab"]
fn an_interrupted_drill_sends_back_what_it_has_harmed_and_proves_nothing() {
    let Some(pair) = Pair::up("an interrupted drill", "4min") else {
        return;
    };
    let drill = "drill move site --live -y";
    let probed = format!(
        "{drill} --max-downtime 3s --probe-command 'tail -1 /run/lab/calls | grep -q start.site.alpha'"
    );
    let out = interrupt(&pair, &probed, "kill -KILL $terminal");
    assert_eq!(home(&pair), "alpha", "{out}");
    pair.root("status", 0, "The drill 'move site' FAILED");
    let out = interrupt(&pair, drill, "kill -INT $command");
    assert!(
        out.contains("proves nothing") && out.contains("exit code 130"),
        "{out}"
    );
    tests::cluster::eventually("the drill has left nothing", || {
        !pair.state().0.contains("systole-drill")
    });
}
