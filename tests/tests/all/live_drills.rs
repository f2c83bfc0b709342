//! Drills of a running cluster, typed inside a node, and rehearsals of a configuration.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{fs, process::Command, time::Duration};
use tests::{CommandLab, Ended, Wait, cluster::NODES, executable, is_root, run};

const WAIT: Wait = Wait::up_to(Duration::from_secs(120)).every_ms(200);

const CONFIGURATION: &str = "cibadmin --query --scope configuration";

/// A resource that can run only on beta.
const TIED: &str = r##"<configuration><resources><primitive id="tied" class="ocf" provider="systole" type="Dummy">
    <operations><op id="tied-monitor" name="monitor" interval="5s"/></operations></primitive></resources>
    <constraints><rsc_location id="only-beta" rsc="tied"><rule id="not-beta" score="-INFINITY">
    <expression id="other" attribute="#uname" operation="ne" value="beta"/></rule></rsc_location></constraints></configuration>"##;

/// A resource that starts only where /run/data exists, and prefers alpha.
const NEEDY: &str = r#"<configuration><resources><primitive id="needy" class="ocf" provider="systole" type="Dummy">
    <instance_attributes id="needy-params"><nvpair id="needy-state" name="state" value="/run/data/state"/></instance_attributes>
    <operations><op id="needy-monitor" name="monitor" interval="5s"/></operations></primitive></resources>
    <constraints><rsc_location id="home" rsc="needy" node="alpha" score="500"/></constraints></configuration>"#;

fn lab(test: &str, args: &[&str]) -> Option<CommandLab> {
    let lab = CommandLab::up(&executable(test)?, args);
    wait_until_well(&lab);
    Some(lab)
}

fn wait_until_well(lab: &CommandLab) {
    WAIT.until("a healthy cluster", || {
        lab.sh("alpha", "crm_resource --wait && systole status")
            .code
            == Some(0)
    });
}

fn add(lab: &CommandLab, xml: &str) {
    lab.on("alpha", &format!("cibadmin --modify --xml-text '{xml}'"));
    wait_until_well(lab);
}

fn home(lab: &CommandLab, resource: &str) -> String {
    let said = lab.sh(
        "gamma",
        &format!("crm_resource --locate --quiet -r {resource}"),
    );
    said.text.trim().to_owned()
}

fn drill(lab: &CommandLab, node: &str, words: &str) -> Ended {
    lab.sh(node, &format!("systole drill {words} --live"))
}

/// Begins a drill in the background whose probe stops working when `web` leaves the node, so that the fault lasts.
fn begin_lasting(lab: &CommandLab, node: &str, words: &str) {
    begin_lasting_as("", lab, node, words);
}

fn begin_lasting_as(user: &str, lab: &CommandLab, node: &str, words: &str) {
    let probe = "test -e /run/resource-agents/Audited-web.pid";
    let command = format!(
        "setsid {user} systole drill {words} --live --yes --max-downtime 10min --probe-command '{probe}' >/run/drill.log 2>&1 & \
         echo $! >/run/drill.pid"
    );
    lab.on(node, &command);
}

#[test]
#[ignore = "needs a lab"]
fn a_drill_asks_first_leaves_nothing_and_is_remembered() {
    let Some(lab) = lab("a live drill", &[]) else {
        return;
    };
    let (before, first) = (lab.sh("alpha", CONFIGURATION).text, home(&lab, "web"));
    drill(&lab, "alpha", "move web -n").ends(0, &["Move web"]);
    drill(&lab, "alpha", "move web").ends(107, &["add --yes"]);
    drill(&lab, "alpha", "move wep --yes").ends(105, &["did you mean 'web'"]);
    drill(&lab, "alpha", "fence alpha --yes").ends(113, &["another node"]);
    assert_eq!(home(&lab, "web"), first);

    let moved = drill(&lab, "alpha", "move web --yes --junit /run/node/drill.xml");
    moved.ends(0, &["failover proved: web", "every expectation held"]);
    assert_ne!(home(&lab, "web"), first);
    assert_eq!(lab.sh("alpha", CONFIGURATION).text, before);
    let junit = fs::read_to_string(lab.dir().join("nodes/alpha/drill.xml")).unwrap();
    assert!(junit.contains(r#"tests="4" failures="0""#), "{junit}");
    WAIT.until("the proof and the outage on another node", || {
        let said = lab
            .sh("beta", "systole status --drills; systole availability web")
            .text;
        said.contains("  move web\n")
            && said.contains("drill: ")
            && said.contains("move: the longest outage in 1 run")
    });
}

#[test]
#[ignore = "soak: every fault, one after another"]
fn every_fault_is_survived() {
    let Some(lab) = lab("every live fault", &["--links", "2"]) else {
        return;
    };
    let before = lab.sh("alpha", CONFIGURATION).text;
    for fault in [
        "fail web",
        "standby NODE",
        "daemon-crash",
        "cut-link 0",
        "fence NODE",
    ] {
        let node = home(&lab, "web");
        let other = if node == "alpha" { "beta" } else { "alpha" };
        let at = if fault.contains("NODE") { other } else { &node };
        let words = format!("{} --yes", fault.replace("NODE", &node));
        let ended = drill(&lab, at, &words);
        assert!(
            !fault.starts_with("fail") || !ended.text.contains("Start web"),
            "{}",
            ended.text
        );
        ended.ends(0, &["every expectation held"]);
        wait_until_well(&lab);
        assert_eq!(lab.sh("alpha", CONFIGURATION).text, before, "{fault}");
    }
    lab.audit().succeeds();
}

#[test]
#[ignore = "needs a lab"]
fn a_resource_that_is_tied_to_a_node_fails_the_drill() {
    let Some(lab) = lab("a tied resource", &[]) else {
        return;
    };
    add(&lab, TIED);
    drill(&lab, "alpha", "fence beta --yes").ends(107, &["tied runs nowhere"]);
    let forced = drill(&lab, "alpha", "standby beta --yes --force");
    forced.ends(1, &["FAILED tied: it runs nowhere while the fault lasts"]);
    let each = lab.drill("node-crash", &["--each-node"]);
    each.ends(1, &["FAILED run 2: tied runs nowhere without beta"]);
}

#[test]
#[ignore = "needs a lab"]
fn a_service_that_is_broken_on_the_other_nodes_fails_the_drill_and_returns() {
    let Some(lab) = lab("a broken standby", &[]) else {
        return;
    };
    lab.on("alpha", "mkdir /run/data");
    add(&lab, NEEDY);
    let moved = drill(&lab, "alpha", "move needy --to beta --yes");
    moved.ends(1, &["FAILED needy: its start failed on beta"]);
    assert_eq!(home(&lab, "needy"), "alpha");
    drill(&lab, "alpha", "move web --yes").ends(107, &["refused", "needy"]);
}

#[test]
#[ignore = "needs a lab"]
fn a_killed_drill_leaves_nothing() {
    let Some(lab) = lab("a killed drill", &[]) else {
        return;
    };
    let (before, node) = (lab.sh("alpha", CONFIGURATION).text, home(&lab, "web"));
    begin_lasting(&lab, &node, "move web");
    WAIT.until("the move", || !["", &node].contains(&&*home(&lab, "web")));
    drill(&lab, "gamma", "move mail --yes").ends(107, &["one drill at a time"]);
    lab.on(&node, "kill -KILL -- -$(cat /run/drill.pid)");
    WAIT.until("the earlier configuration", || {
        lab.sh("alpha", CONFIGURATION).text == before
    });
    lab.sh(&node, "systole history")
        .ends(0, &["drill was interrupted: move web"]);
}

#[test]
#[ignore = "soak: twelve drills"]
fn a_drill_is_killed_at_each_of_its_steps() {
    let Some(lab) = lab("drills killed at each step", &["--links", "2"]) else {
        return;
    };
    let state = || {
        let firewalls = NODES.map(|node| lab.sh(node, "nft list tables").text);
        (lab.sh("alpha", CONFIGURATION).text, firewalls)
    };
    let before = state();
    let faults = [
        (
            "move web",
            "cibadmin -Q -o constraints | grep -q systole-drill",
        ),
        ("fail web", "crm_mon -1 | grep -q asyncmon"),
        ("cut-link 0", "nft list tables | grep -q systole_drill"),
    ];
    for (fault, has_struck) in faults {
        let said = |words| format!("grep -q '{words}' /run/drill.log");
        for step in [
            &said("it would"),
            &said("fault begins"),
            has_struck,
            &said("is lifted"),
        ] {
            let command = format!(
                ": >/run/drill.log; setsid systole drill {fault} --live --yes >/run/drill.log 2>&1 & \
                 until {step}; do kill -0 $! || exit; sleep 0.01; done; kill -KILL -- -$!"
            );
            lab.on(&home(&lab, "web"), &command);
            WAIT.until(&format!("the earlier state after {fault}: {step}"), || {
                state() == before
            });
            wait_until_well(&lab);
        }
    }
    lab.audit().succeeds();
}

/// The words that run a command as an account that every Debian has, in the group of administrators.
const AS_USER: &str = "setpriv --reuid games --regid haclient --clear-groups";

fn lab_with_users(test: &str) -> Option<CommandLab> {
    let group = run(
        Command::new("getent").args(["group", "haclient"]),
        Duration::from_secs(5),
    );
    if !is_root() || group.code != Some(0) {
        println!("skipped: {test}: it needs root and the group haclient");
        return None;
    }
    lab(test, &["--links", "2"])
}

fn drill_as_user(lab: &CommandLab, node: &str, words: &str) -> Ended {
    lab.sh(node, &format!("{AS_USER} systole drill {words} --live"))
}

#[test]
#[ignore = "needs a lab"]
fn who_may_fence_may_drill_and_nobody_else() {
    let Some(lab) = lab_with_users("drills of users") else {
        return;
    };
    let before = lab.sh("alpha", CONFIGURATION).text;
    for fault in ["daemon-crash", "cut-link 0", "isolate beta"] {
        drill_as_user(&lab, "alpha", &format!("{fault} -n")).ends(0, &["The cluster would"]);
        drill_as_user(&lab, "alpha", &format!("{fault} --yes")).ends(4, &["needs root"]);
    }
    drill_as_user(&lab, "alpha", "move web --yes").ends(0, &["failover proved: web"]);
    assert_eq!(lab.sh("alpha", CONFIGURATION).text, before);
    lab.sh("alpha", "systole history; systole status --drills")
        .ends(
            0,
            &["games with systole on alpha: drill passed", "  move web\n"],
        );

    let stranger =
        "setpriv --reuid games --regid games --clear-groups systole drill move web --live --yes";
    lab.sh("alpha", stranger).ends(4, &[]);
    let lists = r#"<acls><acl_role id="all"><acl_permission id="writes" kind="write" xpath="/cib"/></acl_role>
        <acl_target id="games"><role id="all"/></acl_target></acls>"#;
    let enforce = format!(
        "cibadmin -C -o configuration -X '{lists}' && crm_attribute -n enable-acl -v true && crm_resource --wait"
    );
    lab.on("alpha", &enforce);
    for words in ["move web --yes", "fence beta --yes", "end"] {
        drill_as_user(&lab, "alpha", words).ends(4, &["only those who may fence"]);
    }
    assert_eq!(
        lab.sh("alpha", "systole history")
            .text
            .matches("drill began")
            .count(),
        1
    );
}

#[test]
#[ignore = "soak: three faults, a killed drill and a dead node"]
fn the_drills_of_a_user_leave_nothing() {
    let Some(lab) = lab_with_users("every drill of a user") else {
        return;
    };
    let before = lab.sh("alpha", CONFIGURATION).text;
    for fault in ["fail web", "standby NODE", "fence NODE"] {
        let node = home(&lab, "web");
        let other = if node == "alpha" { "beta" } else { "alpha" };
        let at = if fault.contains("NODE") { other } else { &node };
        let words = format!("{} --yes", fault.replace("NODE", &node));
        drill_as_user(&lab, at, &words).ends(0, &["every expectation held"]);
        wait_until_well(&lab);
    }
    for dies in [false, true] {
        let node = home(&lab, "web");
        begin_lasting_as(AS_USER, &lab, &node, "move web");
        WAIT.until("the move", || !["", &node].contains(&&*home(&lab, "web")));
        if dies {
            WAIT.until("the node's copy", || {
                lab.sh(
                    &node,
                    "grep systole-drill $SYSTOLE_ROOT/var/lib/systole/cib.xml",
                )
                .code
                    == Some(0)
            });
            lab.lab("kill", &[&node]).succeeds();
        } else {
            lab.on(&node, "kill -KILL -- -$(cat /run/drill.pid)");
        }
        WAIT.until("the earlier configuration", || {
            lab.sh("alpha", CONFIGURATION).text == before
        });
        wait_until_well(&lab);
    }
    lab.sh("alpha", "systole history")
        .ends(0, &["was interrupted: move web", "was abandoned: move web"]);
}

#[test]
#[ignore = "soak: waits for a constraint to expire"]
fn a_fault_ends_although_the_node_of_its_drill_is_dead() {
    let Some(lab) = lab("a drill whose node dies", &[]) else {
        return;
    };
    lab.on(
        "alpha",
        "crm_resource --move -r web -N alpha && crm_resource --wait && crm_resource --clear -r web",
    );
    add(&lab, TIED);
    let before = lab.sh("gamma", CONFIGURATION).text;
    begin_lasting(&lab, "alpha", "standby beta --force --limit 20s");
    WAIT.until("the standby", || !home(&lab, "tied").contains("beta"));
    lab.lab("off", &["alpha", "--keep"]).succeeds();
    WAIT.until("the end of the standby", || home(&lab, "tied") == "beta");
    lab.lab("on", &["alpha"]).succeeds();
    WAIT.until("the earlier configuration", || {
        lab.sh("gamma", CONFIGURATION).text == before
    });
}

#[test]
#[ignore = "needs a lab"]
fn a_fenced_node_that_is_back_at_once_does_not_take_its_own_resource() {
    let Some(lab) = lab("a fenced node that is preferred", &[]) else {
        return;
    };
    add(
        &lab,
        r#"<configuration><constraints><rsc_location id="home" rsc="web" node="beta" score="9000"/></constraints></configuration>"#,
    );
    let before = lab.sh("alpha", CONFIGURATION).text;
    let fenced = drill(&lab, "alpha", "fence beta --yes --hold 0");
    let proof = fenced
        .text
        .lines()
        .find(|line| line.contains("failover proved"));
    assert!(
        proof.is_some_and(|line| line.contains("web")),
        "{}",
        fenced.text
    );
    assert_eq!(
        (&*home(&lab, "web"), lab.sh("alpha", CONFIGURATION).text),
        ("beta", before)
    );
}

#[test]
#[ignore = "soak: waits for a link to work again"]
fn a_link_that_stays_dead_fails_the_drill() {
    let Some(lab) = lab("a link that stays dead", &["--links", "2"]) else {
        return;
    };
    let cut =
        "until cibadmin -Q | grep -q systole-drill; do sleep 0.2; done; ip link set link1 down";
    lab.on("gamma", &format!("setsid sh -c '{cut}' >/dev/null 2>&1 &"));
    drill(&lab, "alpha", "fence beta --yes --hold 0").ends(1, &["STILL WRONG: Link 1"]);
}

#[test]
#[ignore = "needs a lab"]
fn a_rehearsal_has_the_tickets_and_the_fencing_of_its_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let document = r#"<cib><configuration><nodes><node id="1" uname="one"/><node id="2" uname="two"/></nodes><resources>
        <primitive id="bmc" class="stonith" type="ipmi"><instance_attributes id="p">
        <nvpair id="hosts" name="pcmk_host_list" value="one"/></instance_attributes></primitive>
        <primitive id="db" class="systemd" type="db"/></resources>
        <constraints><rsc_ticket id="needs" rsc="db" ticket="site"/></constraints></configuration>
        <status><tickets><ticket_state id="site" granted="true"/></tickets></status></cib>"#;
    fs::write(&file, document).unwrap();
    if let Some(ended) = rehearse_file(&file.path().to_string_lossy()) {
        assert_eq!(ended.text.matches("FAILED").count(), 1, "{}", ended.text);
        ended.ends(
            1,
            &[
                "Without one:\n  db  two",
                "FAILED run 2: no fence device in the file can fence two",
            ],
        );
    }
}

fn rehearse(example: &str) -> Option<Ended> {
    rehearse_file(&format!(
        "{}/../examples/{example}.xml",
        env!("CARGO_MANIFEST_DIR")
    ))
}

fn rehearse_file(file: &str) -> Option<Ended> {
    let (program, place) = (executable("a rehearsal")?, tempfile::tempdir().unwrap());
    let mut command = Command::new(program);
    command
        .env("XDG_RUNTIME_DIR", place.path())
        .args(["drill", "--cib", file]);
    Some(run(&mut command, Duration::from_secs(240)))
}

#[test]
#[ignore = "needs a lab"]
fn a_promotable_database_is_rehearsed() {
    if let Some(ended) = rehearse("postgresql/cluster") {
        ended.ends(
            0,
            &["Without gamma:", "(promoted)", "every expectation held"],
        );
    }
}

#[test]
#[ignore = "soak: six labs"]
fn the_other_examples_are_rehearsed() {
    let all = [
        "load-balancer/site",
        "mail-store/cluster",
        "redis/cluster",
        "three-nodes/cib",
        "web-server/fencing",
        "web-server/site",
    ];
    for ended in all.into_iter().filter_map(rehearse) {
        ended.ends(0, &["Without gamma:", "every expectation held"]);
    }
}
