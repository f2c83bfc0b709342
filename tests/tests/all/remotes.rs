//! Tests remote and guest nodes with real daemons.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{fs, os::unix::fs::PermissionsExt, thread};
use tests::{
    cluster::{Cluster, FENCE, eventually, other},
    executable,
};

const DB: &str = r#"<primitive id="db" class="ocf" provider="systole" type="Audited"><operations><op id="db-m" name="monitor" interval="1s" timeout="20s"/></operations></primitive>"#;

/// A machine of the lab as a resource: it has power while the resource runs, and a migration leaves it on.
pub(crate) const MACHINE: &str = r#"#!/bin/sh
power() {
    perl -MIO::Socket::UNIX -e '$s = IO::Socket::UNIX->new(Peer => "/run/lab/fence.sock") or die $!;
        print $s qq({"op":"$ARGV[0]","node":"$ARGV[1]"}\n); print scalar <$s>' "$1" "$OCF_RESKEY_CRM_meta_remote_node"
}
case $1 in
start) power on; : >/run/machine ;;
stop) [ ! -e /run/machine ] || power off; rm -f /run/machine ;;
migrate_to) rm /run/machine ;;
migrate_from) : >/run/machine ;;
monitor) [ -e /run/machine ] || exit 7 ;;
meta-data) echo '<resource-agent name="Machine" version="1"><version>1.0</version><parameters/><actions/></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

fn connection(node: &str, more: &str) -> String {
    format!(
        r#"<primitive id="{node}" class="ocf" provider="pacemaker" type="remote">{more}</primitive>"#
    )
}

/// The lab's fence device, for these members and guest1.
fn device_for(members: &str) -> String {
    let list = format!(
        r#"<nvpair id="hosts" name="pcmk_host_list" value="{members} guest1"/></instance_attributes>"#
    );
    FENCE.replace("</instance_attributes>", &list)
}

/// A device, db, and a connection that gives up soon.
fn unreachable_guest1(members: &str) -> String {
    let brief =
        r#"<operations><op id="brief" name="start" interval="0s" timeout="3s"/></operations>"#;
    format!("{}{DB}{}", device_for(members), connection("guest1", brief))
}

fn prefers(node: &str) -> String {
    format!(r#"<rsc_location id="home" rsc="db" node="{node}" score="INFINITY"/>"#)
}

fn runs_on(cluster: &Cluster, node: &str) -> bool {
    cluster
        .places()
        .get("db")
        .is_some_and(|place| place == node)
}

/// Three members, and remote1 with db.
pub(crate) fn serving(test: &str) -> Option<Cluster> {
    let lab = tests::CommandLab::up(&executable(test)?, &["--remotes", "1"]);
    let cluster = Cluster { lab };
    cluster.configure(
        &format!("{FENCE}{DB}{}", connection("remote1", "")),
        &prefers("remote1"),
    );
    eventually("db runs on remote1", || runs_on(&cluster, "remote1"));
    cluster.rest();
    Some(cluster)
}

/// Three members and the machine guest1, which all have the key for invitations.
fn with_key(test: &str) -> Option<Cluster> {
    let cluster = Cluster::with(&executable(test)?, &["--guests", "1"], "", "");
    for node in ["alpha", "beta", "gamma", "guest1"] {
        cluster.on(
            node,
            "mkdir -p $SYSTOLE_ROOT/etc/pacemaker; seq 100 >$SYSTOLE_ROOT/etc/pacemaker/authkey",
        );
    }
    Some(cluster)
}

fn await_invitation(cluster: &Cluster) {
    let service = r"printf '/run/lab/bin/systole\nsupervise\n' >/run/node/etc/service";
    cluster.on("guest1", service);
}

pub(crate) fn install(cluster: &Cluster, file: &str, text: &str) {
    let file = cluster.lab.dir().join("shared").join(file);
    fs::write(&file, text).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
}

fn host_of(cluster: &Cluster, resource: &str) -> String {
    cluster
        .run(&format!(
            "crm_resource --locate --quiet --resource {resource}"
        ))
        .trim()
        .to_owned()
}

#[test]
#[ignore = "needs a lab"]
fn a_lost_remote_node_is_fenced_before_its_service_moves() {
    let Some(cluster) = serving("a lost remote node") else {
        return;
    };
    cluster.tells("crm_mon -1", &["RemoteOnline: [ remote1 ]"]);
    for fault in ["kill", "silence"] {
        let fenced = cluster.fenced();
        cluster.lab.must(fault, &["remote1", "--keep"]);
        eventually("db runs on a member", || {
            cluster
                .places()
                .get("db")
                .is_some_and(|node| node != "remote1")
        });
        assert!(cluster.fenced() > fenced, "{fault}");
        cluster.lab.must("on", &["remote1"]);
        eventually("db is back", || runs_on(&cluster, "remote1"));
    }
    cluster.tells("systole history", &["remote1 was fenced"]);
}

#[test]
#[ignore = "needs a lab"]
fn losing_the_member_with_the_connection_or_the_coordinator_restarts_nothing() {
    let Some(cluster) = serving("a lost connection") else {
        return;
    };
    let before = cluster.events(0).len();
    let coordinator = || {
        cluster
            .run("crmadmin --dc_lookup --quiet")
            .trim()
            .to_owned()
    };
    for lost in [
        &|| host_of(&cluster, "remote1"),
        &coordinator as &dyn Fn() -> String,
    ] {
        let (lost, fenced) = (lost(), cluster.fenced());
        cluster.crash(&lost, "the connection runs on another member", || {
            let place = cluster
                .lab
                .sh(
                    other(&lost),
                    "crm_resource --locate --quiet --resource remote1",
                )
                .text;
            cluster.fenced() > fenced && !place.trim().is_empty() && !place.contains(&lost)
        });
        cluster.wait_all_online(other(&lost));
        cluster.rest();
    }
    cluster.on("remote1", "systole cluster restart");
    cluster.rest();
    assert_eq!(cluster.events(before), []);
    assert!(runs_on(&cluster, "remote1"));
}

#[test]
#[ignore = "needs a lab"]
fn a_remote_node_that_cannot_be_fenced_holds_up_only_its_own_service() {
    let Some(cluster) = serving("a remote node without a device") else {
        return;
    };
    let coordinator = cluster.run("crmadmin --dc_lookup --quiet");
    let (coordinator, survivor) = (coordinator.trim(), other(coordinator.trim()));
    cluster.add(&DB.replace("\"db", "\"web"));
    cluster.run(&format!(
        "crm_resource --move -r web -N {coordinator}; crm_resource --wait"
    ));
    cluster.lab.must("break-device", &["remote1"]);
    cluster.lab.must("pause", &["remote1"]);
    let status = || cluster.lab.sh(survivor, "systole status").text;
    eventually("it is lost", || status().contains("remote1 UNCLEAN"));
    assert!(!status().contains("web will not run"), "{}", status());

    let starts = |id: &str| {
        let events = cluster.events(0).into_iter();
        events
            .filter(|(what, of, _)| what == "start" && of == id)
            .count()
    };
    let (web, db) = (starts("web"), starts("db"));
    cluster.on(
        coordinator,
        "kill -9 $(cat /run/resource-agents/Audited-web.pid)",
    );
    eventually("web is restarted", || starts("web") == web + 1);
    // A node that was lost only just before the coordinator may have got an order from it.
    eventually("it has long been lost", || {
        let log = cluster.on(coordinator, "cat /run/node/log/systole.log");
        log.contains("after fencing attempt 2")
    });
    cluster.lab.must("kill", &[coordinator, "--keep"]);
    eventually("web fails over", || starts("web") == web + 2);
    assert_eq!(starts("db"), db);
}

#[test]
#[ignore = "needs a lab"]
fn a_remote_node_that_is_stopped_or_disconnected_is_drained_and_not_fenced() {
    let Some(cluster) = serving("a drained remote node") else {
        return;
    };
    cluster.on("remote1", "systole cluster stop");
    cluster.rest();
    assert_ne!(cluster.place("db"), "remote1");
    cluster.on("remote1", "systole cluster start");
    eventually("db is back", || runs_on(&cluster, "remote1"));

    cluster.run("crm_resource --resource remote1 --meta --set-parameter target-role --parameter-value Stopped");
    eventually("it is offline", || {
        cluster
            .run("crm_mon -1")
            .contains("RemoteOFFLINE: [ remote1 ]")
    });
    cluster.rest();
    assert_ne!(cluster.place("db"), "remote1");
    cluster.lab.must("kill", &["remote1", "--keep"]);
    cluster.run("systole cluster leave --node remote1");
    cluster.rest();
    assert_eq!(cluster.fenced(), 0);
    assert!(!cluster.run("crm_mon -1").contains("remote1"));
}

#[test]
#[ignore = "needs a lab"]
fn a_remote_node_speaks_only_for_itself() {
    let Some(cluster) = serving("the rights of a remote node") else {
        return;
    };
    cluster.run("crm_resource --resource db --set-parameter password --parameter-value opensesame");
    cluster.on("remote1", "attrd_updater --name load --update 7");
    cluster.tells(
        "attrd_updater --name load --query --node remote1",
        &["value=\"7\""],
    );
    cluster.run("attrd_updater --private --name position --update 42");
    let own = "crm_attribute --node remote1 --lifetime forever --name";
    let told = cluster.on(
        "remote1",
        &format!("attrd_updater --name position --query --all; {own} broker --update rabbit"),
    );
    tests::assert_has(&told, "value=\"42\"");
    cluster.tells(&format!("{own} broker --query"), &["rabbit"]);
    cluster.tells("systole status", &["Remote     remote1 has no vote"]);
    let seen = cluster.on("remote1", "crm_node --name; crm_mon -1; cibadmin --query");
    assert!(
        seen.starts_with("remote1\n")
            && seen.contains("Online: [ alpha beta gamma ]")
            && seen.contains("fence-lab"),
        "{seen}"
    );
    assert!(!seen.contains("opensesame"), "{seen}");
    cluster.on(
        "remote1",
        "cibadmin --query --scope resources >/run/lab/read.xml",
    );
    let ended = cluster.lab.sh(
        "alpha",
        "cibadmin --replace --scope resources --xml-file /run/lab/read.xml",
    );
    tests::assert_has(&ended.text, "in place of a password");
    for command in [
        "crm_attribute --name maintenance-mode --update true",
        "attrd_updater --name load --update 8 --node alpha",
        "crm_attribute --node remote1 --lifetime forever --name maintenance --update true",
        "stonith_admin --reboot alpha",
        "stonith_admin --confirm alpha",
        "crm_node --remove alpha --force",
        "systole config backup /tmp/backup",
        "systole fence check",
    ] {
        let ended = cluster.lab.sh("remote1", command);
        assert!(
            ended.code != Some(0) && ended.text.contains("remote node"),
            "{command}: {}",
            ended.text
        );
    }
    assert_ne!(
        cluster.lab.sh("remote1", "systole cluster token").code,
        Some(0)
    );
    assert_eq!(
        cluster
            .on(
                "remote1",
                "grep -rls 'PRIVATE KEY' $SYSTOLE_ROOT/etc | grep -c ca || :"
            )
            .trim(),
        "0"
    );
    assert_eq!(cluster.fenced(), 0);
}

#[test]
#[ignore = "needs a lab"]
fn an_invited_machine_is_probed_and_one_that_does_not_answer_is_fenced_first() {
    let Some(cluster) = with_key("an invitation") else {
        return;
    };
    cluster.lab.agent("guest1", "db", "start").succeeds();
    cluster.configure(&unreachable_guest1("alpha beta gamma"), &prefers("guest1"));
    tests::Wait::USUAL.until("db runs on a member", || {
        cluster
            .places()
            .get("db")
            .is_some_and(|node| node != "guest1")
    });
    assert_eq!(cluster.fenced(), 1);
    cluster.tells("crm_mon -1", &["cannot be invited"]);

    await_invitation(&cluster);
    cluster.configure(
        &format!(
            "{}{DB}{}",
            device_for("alpha beta gamma"),
            connection("guest1", "")
        ),
        &prefers("guest1"),
    );
    cluster.run("crm_resource --cleanup --resource guest1");
    eventually("db runs on the remote node", || runs_on(&cluster, "guest1"));

    // A node that is removed while its daemons run can be invited again.
    cluster.run(
        "crm_resource --resource guest1 --meta --set-parameter target-role --parameter-value Stopped && crm_resource --wait",
    );
    eventually("it is removed", || {
        cluster
            .lab
            .sh("alpha", "crm_node --remove guest1 --force")
            .code
            == Some(0)
    });
    cluster.run(&format!(
        "cibadmin --create --scope resources --xml-text '{}'",
        connection("guest1", "")
    ));
    eventually("db is back there", || runs_on(&cluster, "guest1"));

    // So can one that is reinstalled.
    cluster.on(
        "guest1",
        "systole cluster stop && rm -r $SYSTOLE_CONFIG $SYSTOLE_ROOT/var/lib/systole $SYSTOLE_ROOT/etc/systole",
    );
    cluster.lab.must("kill", &["guest1", "--keep"]);
    cluster.lab.must("on", &["guest1"]);
    eventually("it has booted", || {
        cluster.lab.sh("guest1", "true").code == Some(0)
    });
    await_invitation(&cluster);
    cluster.tells("systole status || :", &["crm_resource --restart -r guest1"]);
    eventually("it is invited", || {
        cluster.run("crm_resource --restart -r guest1");
        cluster.lab.sh("guest1", "test -e $SYSTOLE_CONFIG").code == Some(0)
    });
    eventually("db is there once more", || runs_on(&cluster, "guest1"));
    assert_eq!(cluster.fenced(), 1);
}

#[test]
#[ignore = "needs a lab"]
fn a_guest_is_fenced_by_stopping_its_machine_and_migrates_without_a_restart() {
    let Some(cluster) = with_key("a guest node") else {
        return;
    };
    install(&cluster, "agents/systole/Machine", MACHINE);
    await_invitation(&cluster);
    let machine = r#"<primitive id="vm" class="ocf" provider="systole" type="Machine"><meta_attributes id="vm-meta">
        <nvpair id="vm-node" name="remote-node" value="guest1"/><nvpair id="vm-live" name="allow-migrate" value="true"/></meta_attributes>
        <operations><op id="vm-monitor" name="monitor" interval="2s"/></operations></primitive>"#;
    cluster.configure(&format!("{FENCE}{DB}{machine}"), &prefers("guest1"));
    eventually("db runs in the guest", || runs_on(&cluster, "guest1"));
    cluster.rest();

    let (before, target) = (cluster.events(0).len(), other(&host_of(&cluster, "vm")));
    cluster.run(&format!(
        "crm_resource --move --resource vm --node {target}"
    ));
    cluster.rest();
    assert_eq!(
        (host_of(&cluster, "vm"), cluster.events(before)),
        (target.to_owned(), Vec::new())
    );

    cluster.lab.must("silence", &["guest1"]);
    eventually("db has started anew", || {
        !cluster.events(before).is_empty() && runs_on(&cluster, "guest1")
    });
    cluster.rest();
    cluster.tells("stonith_admin --history guest1", &["vm"]);

    cluster.tells("systole status || :", &["any one node can be lost"]);
    let refusal = cluster
        .lab
        .sh("alpha", "systole drill fence guest1 --live --yes")
        .text;
    tests::assert_has(&refusal, "systole drill fail vm");
    cluster.run(&format!(
        "systole drill standby {} --live --yes",
        host_of(&cluster, "vm")
    ));
    cluster.rest();
    let fenced = cluster.fenced();
    cluster.run("crm_resource --restart --resource vm");
    eventually("db is back", || runs_on(&cluster, "guest1"));
    cluster.rest();
    assert_eq!(
        cluster.fenced(),
        fenced + 1,
        "the machine is switched off once"
    );
}

#[test]
#[ignore = "needs a lab"]
fn a_remote_node_takes_its_turn_in_a_rolling_maintenance() {
    let Some(cluster) = serving("rolling maintenance of a remote node") else {
        return;
    };
    let said = cluster.refused("systole node rolling remote1 --yes --run 'exit 3'", 1);
    tests::assert_has(&said, "'exit 3' has failed on remote1");
    cluster.run("systole node rolling --cancel; systole node online remote1");
    eventually("db is back", || runs_on(&cluster, "remote1"));
    cluster.rest();

    let reboot =
        "#!/bin/sh\nsetsid sh -c 'systole cluster stop && : >/run/lab/halted' >/dev/null 2>&1 &";
    install(&cluster, "bin/reboot", reboot);
    thread::scope(|scope| {
        scope.spawn(|| {
            eventually("it halts", || {
                cluster.lab.dir().join("shared/halted").exists()
            });
            cluster.lab.must("kill", &["remote1", "--keep"]);
            cluster.lab.must("on", &["remote1"]);
        });
        cluster.run(
            "systole node rolling remote1 --yes --run 'echo password=x >>/run/lab/ran' --reboot",
        );
    });
    assert_eq!(cluster.on("remote1", "cat /run/lab/ran"), "password=x\n");
    eventually("db is back", || runs_on(&cluster, "remote1"));
    assert_eq!(cluster.fenced(), 0);
}

#[test]
#[ignore = "needs a lab"]
fn the_status_and_a_drill_know_what_the_loss_of_a_remote_node_costs() {
    let Some(cluster) = serving("a drill on a remote node") else {
        return;
    };
    cluster.tells("systole status", &["any one node can be lost"]);
    let there = cluster.on("remote1", "systole status");
    tests::assert_has(&there, "Nothing is wrong in what you may see");
    cluster.tells(
        "systole drill fence remote1 --live --yes",
        &["every expectation held"],
    );
}

#[test]
#[ignore = "needs a lab"]
fn even_a_single_member_fences_a_remote_node_that_it_has_never_seen() {
    let Some(program) = executable("a single member") else {
        return;
    };
    let lab = tests::CommandLab::up(&program, &["--nodes", "1", "--guests", "1"]);
    let cluster = Cluster { lab };
    cluster.lab.agent("guest1", "db", "start").succeeds();
    cluster.configure(&unreachable_guest1("alpha"), &prefers("guest1"));
    eventually("db runs on the member", || runs_on(&cluster, "alpha"));
    assert_eq!(cluster.fenced(), 1);
}

#[test]
#[ignore = "needs a lab"]
fn a_configuration_with_a_remote_node_is_rehearsed() {
    let Some(program) = executable("a rehearsal with a remote node") else {
        return;
    };
    let server = r#"<instance_attributes id="far-p"><nvpair id="far-s" name="server" value="far.invalid"/></instance_attributes>"#;
    let file = tempfile::NamedTempFile::new().unwrap();
    let (resources, constraints) = (format!("{DB}{}", connection("far", server)), prefers("far"));
    let text = format!(
        "<configuration><resources>{resources}</resources><constraints>{constraints}</constraints></configuration>"
    );
    fs::write(&file, text).unwrap();
    let lab = tests::CommandLab::up(&program, &["--cib", file.path().to_str().unwrap()]);
    let cluster = Cluster { lab };
    assert_eq!(
        (cluster.place("db"), cluster.fenced()),
        ("far".to_owned(), 0)
    );
    assert!(!cluster.run("cibadmin --query").contains("far.invalid"));
}

#[test]
#[ignore = "needs a lab"]
fn a_remote_node_outlasts_maintenance_and_stops_its_service_without_a_quorum() {
    let Some(cluster) = serving("a remote node without a quorum") else {
        return;
    };
    let (before, host) = (cluster.events(0).len(), host_of(&cluster, "remote1"));
    for (begin, end) in [
        (
            format!("crm_attribute -N {host} -n maintenance -v true"),
            format!("crm_attribute -N {host} -n maintenance -D"),
        ),
        (
            "crm_resource -r remote1 -m -p is-managed -v false".to_owned(),
            "crm_resource -r remote1 -m -d is-managed".to_owned(),
        ),
    ] {
        cluster.run(&format!(
            "{begin} && crm_resource --wait && {end} && crm_resource --wait"
        ));
        assert_eq!(cluster.events(before), [], "{begin}");
    }
    for member in ["beta", "gamma"] {
        cluster.lab.must("kill", &[member, "--keep"]);
    }
    eventually("db has stopped", || !runs_on(&cluster, "remote1"));
    let status = cluster.lab.sh("remote1", "systole status");
    let status = status.ends(1, &["NO COORDINATOR", "reaches no member"]);
    assert!(
        !status.contains("takeover") && !status.contains("--remove"),
        "{status}"
    );

    // What its own part lacks is unknown, and so is what it has stopped.
    cluster.lab.must("kill", &["alpha", "--keep"]);
    for id in ["fence-lab", "db"] {
        eventually("it says that it cannot know", || {
            let locate = format!("crm_resource --locate --resource {id}");
            let ended = cluster.lab.sh("remote1", &locate);
            ended.code == Some(102) && ended.text.contains("unknown")
        });
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_remote_node_renews_its_key_is_removed_while_connected_and_joins_again() {
    let Some(program) = executable("removing a remote node") else {
        return;
    };
    let lab = tests::CommandLab::up(&program, &["--remotes", "2"]);
    let cluster = Cluster { lab };
    let shrinks = cluster
        .lab
        .sh("alpha", "crm_attribute -n last-man-standing -v true");
    tests::assert_has(&shrinks.text, "need a plain majority");
    cluster.run("systole cluster renew-keys --all");
    cluster.on("remote1", "systole cluster leave");
    cluster.rest();
    assert!(!cluster.run("crm_mon -1").contains("remote1"));

    let join = cluster.run("systole cluster token --remote");
    let join = join
        .lines()
        .find(|line| line.contains("cluster join"))
        .unwrap();
    cluster.on(
        "remote1",
        &format!("{join} --address 192.0.2.4 && systole cluster start"),
    );
    eventually("it is connected", || {
        cluster
            .run("crm_mon -1")
            .contains("RemoteOnline: [ remote1 remote2 ]")
    });
    assert_eq!(cluster.fenced(), 0);
}

#[test]
#[ignore = "needs a lab"]
fn remote_nodes_that_no_member_hears_all_do_not_halt_the_cluster() {
    let Some(program) = executable("remote nodes behind firewalls") else {
        return;
    };
    let lab = tests::CommandLab::up(&program, &["--remotes", "2"]);
    let cluster = Cluster { lab };
    for ends in [
        ["remote1", "alpha"],
        ["remote2", "beta"],
        ["remote2", "gamma"],
    ] {
        cluster.lab.must("cut", &ends);
    }
    eventually("one of them is fenced", || cluster.fenced() > 0);
}
