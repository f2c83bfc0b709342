//! Tests `systole config` on a running cluster: a file is applied and rolled back, and a backup outlasts all nodes.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use crate::everyday::{add_fencing, expect, form};
use redb::{Database, ReadableTable as _, TableDefinition};
use std::{fs, path::Path};
use tests::{
    CommandLab,
    cluster::NODES,
    cluster::eventually,
    executable,
    hosts::{CONFIGURE, Hosts},
};

/// A service that starts only with its password, and counts its starts.
const VAULT: &str = r#"#!/bin/sh
case $1 in
start) [ "$OCF_RESKEY_password" = sesame ] && touch /run/vault && echo start >>/run/lab/starts ;;
stop) rm -f /run/vault ;;
monitor) [ -e /run/vault ] || exit 7 ;;
meta-data) echo '<resource-agent name="Vault"><version>1.1</version><parameters><parameter name="password"><content type="string"/></parameter></parameters><actions/></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

const RESOURCE: &str = r#"<primitive id="vault" class="ocf" provider="systole" type="Vault"/>"#;
const RESTORE: &str = "systole config restore /run/lab/backup.xml";

fn empty_lab() -> Option<CommandLab> {
    let lab = CommandLab::up(&executable("config")?, &["--bare", "--nodes", "2"]);
    lab.share("agents/systole/Vault", VAULT);
    Some(lab)
}

#[test]
#[ignore = "needs a lab"]
fn a_file_is_applied_and_a_backup_rebuilds_the_cluster() {
    let Some(lab) = empty_lab() else {
        return;
    };
    form(&lab, "");
    add_fencing(&lab);
    apply_and_roll_back(&lab);
    let backup = "systole config backup /run/lab/backup.xml --with-secrets";
    expect(&lab, "alpha", backup, 0, "Secrets in it: 1");
    let backup = fs::read(lab.dir().join("shared/backup.xml")).unwrap();
    drop(lab);

    let lab = empty_lab().unwrap();
    fs::write(lab.dir().join("shared/backup.xml"), backup).unwrap();
    expect(
        &lab,
        "alpha",
        RESTORE,
        78,
        "--node beta --address 192.0.2.2",
    );
    form(&lab, "");
    expect(&lab, "beta", RESTORE, 0, "Applied");
    for node in ["alpha", "beta"] {
        expect(&lab, node, "cibsecret get vault password", 0, "sesame");
    }
    expect(&lab, "beta", RESTORE, 0, "No difference");
    rebuild_under_the_service(&lab);
    let starts = fs::read_to_string(lab.dir().join("shared/starts")).unwrap();
    assert_eq!(starts, "start\n");
}

fn apply_and_roll_back(lab: &CommandLab) {
    let says = |line: &str, code, words| expect(lab, "alpha", line, code, words);
    says(
        &format!("systole config show | sed 's|</resources>|{RESOURCE}&|' >/tmp/git.xml"),
        0,
        "",
    );
    says("systole node standby beta", 0, "");
    says(
        "systole fence disable --device power --for 1h --reason work",
        0,
        "",
    );
    says(
        "systole config apply /tmp/git.xml",
        1,
        "DOES NOT RUN: vault",
    );
    says("cibsecret set vault password sesame", 0, "");
    says("systole service cleanup vault", 0, "vault runs on alpha");
    wait_until_saved(lab, "lrm://");
    says("systole service stop vault", 0, "");
    says("systole node maintenance beta", 0, "");
    says(
        "systole config rollback --list",
        0,
        "vault: target-role Stopped",
    );
    says("systole config rollback", 0, "vault: target-role deleted");
    says(
        "crm_resource --locate --resource vault",
        0,
        "running on: alpha",
    );
    says("crm_standby -N beta -G", 0, "value=on");
    says("systole status", 1, "power is out of service");
    says("systole config rollback --to 9.9", 105, "--list");
}

/// The last resort for a cluster whose logs are of no use any more.
fn rebuild_under_the_service(lab: &CommandLab) {
    expect(
        lab,
        "alpha",
        "systole fence disable --for 1h --reason rebuild",
        0,
        "",
    );
    for node in ["alpha", "beta"] {
        expect(lab, node, "systole cluster stop --force", 0, "Stopped");
    }
    let backup = "systole config backup /run/lab/backup.xml --with-secrets";
    expect(lab, "alpha", backup, 0, "does not run here");
    form(lab, "--force");
    expect(lab, "alpha", RESTORE, 0, "Applied");
    expect(
        lab,
        "alpha",
        "crm_resource --locate --resource vault",
        0,
        "running on",
    );
}

#[test]
#[ignore = "needs a lab"]
fn a_backup_repairs_a_cluster_whose_members_are_all_quarantined() {
    let Some(program) = executable("quarantine") else {
        return;
    };
    let lab = CommandLab::up(&program, &[]);
    let says = |line: &str, words| expect(&lab, "beta", line, 0, words);
    says(
        "crm_resource --wait && systole config backup /run/lab/backup.xml",
        "Saved",
    );
    says("crm_attribute -n cluster-delay -v 77s", "");
    for node in NODES {
        eventually("every node has the change", || {
            lab.sh(node, "cibadmin -Q").text.contains("77s")
        });
    }
    // All at once, or the last would fence the first.
    says("systole fence disable --for 1h --reason test", "");
    for node in NODES {
        assert_eq!(lab.lab("off", &[node, "--keep"]).code, Some(0));
    }
    for node in NODES {
        spoil(
            &lab.dir()
                .join(format!("nodes/{node}/root/var/lib/systole/raft.redb")),
            "77s",
        );
    }
    for node in NODES {
        assert_eq!(lab.lab("on", &[node]).code, Some(0));
    }
    for node in NODES {
        let words = format!("The configuration of {node} differs");
        eventually("every node is quarantined", || {
            lab.sh(node, "systole status").text.contains(&words)
        });
    }
    says(RESTORE, "Applied");
    says("systole fence enable", "");
    let is_well = |node| {
        lab.sh(node, "systole status")
            .text
            .contains("Nothing is wrong")
    };
    eventually("all is well", || NODES.into_iter().all(is_well));
    says("systole history", "every member was quarantined");

    // The spoilt entry is still in the log that a daemon reads when it starts.
    says(
        "systole cluster restart && crm_attribute -n cluster-delay -v 78s",
        "",
    );
    eventually("all is well again", || NODES.into_iter().all(is_well));
    assert_eq!(lab.audit().code, Some(0));
}

/// Changes the patch in the entry of a log that has this value, so that it no longer leads to the entry's digest.
fn spoil(log: &Path, value: &str) {
    let database = Database::open(log).unwrap();
    let transaction = database.begin_write().unwrap();
    let mut entries = transaction
        .open_table(TableDefinition::<u64, &[u8]>::new("entries"))
        .unwrap();
    let texts = entries.iter().unwrap().map(Result::unwrap);
    let texts: Vec<_> = texts
        .map(|(index, json)| {
            (
                index.value(),
                String::from_utf8_lossy(json.value()).into_owned(),
            )
        })
        .collect();
    let (index, text) = texts
        .into_iter()
        .find(|(_, text)| text.contains(value))
        .unwrap();
    entries
        .insert(index, text.replace(value, "1s").as_bytes())
        .unwrap();
    drop(entries);
    transaction.commit().unwrap();
}

/// pcs archives two files, whatever they hold, and does not follow links.
#[test]
#[ignore = "soak: boots three hosts"]
fn a_backup_of_pcs_holds_the_configuration_or_fails() {
    if !Path::new("/usr/sbin/pcs").exists() {
        return println!("skipped: pcs config backup: pcs is not installed");
    }
    let Some(hosts) = executable("pcs").and_then(|p| Hosts::boot("pcs", &p, &[])) else {
        return;
    };
    let backup =
        "pcs config backup >/tmp/pcs.tar.bz2 && tar -xjOf /tmp/pcs.tar.bz2 cib.xml corosync.conf";
    // Pacemaker has been removed from beta, and its files have stayed.
    hosts.on(
        "beta",
        "rm -f /usr/sbin/pacemakerd /usr/sbin/corosync /etc/corosync/*; mkdir -p /var/lib/pacemaker/cib /etc/corosync; \
         echo outdated | tee /var/lib/pacemaker/cib/cib.xml /etc/corosync/corosync.conf",
    );
    let fails = |node| {
        let ended = hosts.sh(node, backup);
        assert!(
            ended.text.contains("unable to create tarball"),
            "{}",
            ended.text
        );
    };
    hosts.on("gamma", CONFIGURE);
    fails("gamma");
    hosts.form_cluster("saved");
    hosts.configure(RESOURCE);
    for node in NODES {
        eventually("pcs saves the configuration and the members", || {
            let saved = hosts.on(node, backup);
            saved.contains(r#"id="vault""#) && saved.contains("name: gamma")
        });
    }
    hosts.on(
        "beta",
        "grep outdated /var/lib/pacemaker/cib/cib.xml.before-systole",
    );
    hosts.on("gamma", "systole cluster leave");
    fails("gamma");
}

/// It cannot start on the node that `refuses`, and on the node where it `dies` it passes only one monitor.
const FRAIL: &str = r#"#!/bin/sh
case $1 in
start) case $OCF_RESKEY_refuses in all | "$OCF_RESKEY_CRM_meta_on_node") exit 1 ;; esac; touch /run/frail ;;
stop) rm -f /run/frail ;;
validate-all) case $OCF_RESKEY_refuses in [0-9]*) echo "not a name" >&2; exit 6 ;; esac ;;
monitor) [ -e /run/frail ] || exit 7; [ "$OCF_RESKEY_dies" != "$OCF_RESKEY_CRM_meta_on_node" ] || rm /run/frail ;;
meta-data) echo '<resource-agent name="Vault"><version>1.1</version><parameters><parameter name="refuses" required="1"><content type="string"/></parameter><parameter name="dies"><content type="string"/></parameter></parameters><actions/></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

const STICKY: &str = r#"<primitive id="vault" class="ocf" provider="systole" type="Vault">
  <instance_attributes id="p"><nvpair id="p1" name="refuses" value="nobody"/><nvpair id="p2" name="dies" value="beta"/></instance_attributes>
  <meta_attributes id="m"><nvpair id="m1" name="resource-stickiness" value="100"/></meta_attributes>
  <operations><op id="o" name="monitor" interval="1s"/></operations></primitive>"#;

/// `vault` runs on alpha.
fn frail_lab() -> Option<CommandLab> {
    let lab = empty_lab()?;
    fs::write(lab.dir().join("shared/agents/systole/Vault"), FRAIL).unwrap();
    form(&lab, "");
    add_fencing(&lab);
    let says = |line: &str, code, words| expect(&lab, "alpha", line, code, words);
    says("systole node standby beta", 0, "");
    says(
        &format!("cibadmin -C -o resources -X '{STICKY}' && crm_resource --wait"),
        0,
        "",
    );
    says("systole node online beta", 0, "");
    Some(lab)
}

fn wait_until_saved(lab: &CommandLab, pattern: &str) {
    let search = format!(r#"grep "{pattern}" $SYSTOLE_ROOT/var/lib/systole/cib.xml"#);
    eventually("the node has saved that version", || {
        lab.sh("alpha", &search).code == Some(0)
    });
}

fn apply(edit: &str) -> String {
    format!("systole config show | sed {edit} | systole config apply -")
}

#[test]
#[ignore = "needs a lab"]
fn a_change_that_costs_a_service_is_undone() {
    let Some(lab) = frail_lab() else {
        return;
    };
    let says = |line: &str, code, words| expect(&lab, "alpha", line, code, words);
    says(&apply("s/refuses/refusses/"), 78, "did you mean 'refuses'");
    says(&apply("s/Vault/Valut/"), 78, "did you mean 'Vault'");
    let is_undone = |line: &str| {
        says("systole config show >/tmp/before.xml", 0, "");
        says(line, 1, "undone, and everything runs where it did");
        says("crm_resource --locate -r vault", 0, "running on: alpha");
        says("systole config diff /tmp/before.xml", 0, "No difference");
    };
    is_undone(&apply("s/nobody/all/"));
    is_undone("systole service move vault beta --hold 4s");
    says(&apply("s/nobody/beta/"), 0, "Applied");
    says("systole service cleanup vault", 0, "runs on alpha");
    is_undone("systole node standby alpha");

    let bar = r#"<rsc_location id="drbd-fence-by-handler" rsc="vault" role="Promoted" node="beta" score="-INFINITY"/>"#;
    says("systole config backup /run/lab/backup.xml", 0, "");
    says(&format!("cibadmin -C -o constraints -X '{bar}'"), 0, "");
    wait_until_saved(&lab, "drbd-fence");
    let refusal = says("systole config rollback", 107, "drbd-fence-by-handler");
    let (_, further) = refusal.trim().rsplit_once(": ").unwrap();
    for back in [&format!("{further} --hold 0 --yes"), RESTORE] {
        says(back, 0, "it may guard data");
        says("cibadmin -Q -o constraints", 0, "drbd-fence-by-handler");
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_removed_node_says_so_and_does_not_take_over() {
    let Some(program) = executable("a removed node") else {
        return;
    };
    let lab = CommandLab::up(&program, &["--nodes", "2"]);
    expect(&lab, "beta", "systole cluster stop", 0, "");
    eventually("beta is removed", || {
        lab.sh("alpha", "systole cluster leave --node beta").code == Some(0)
    });
    for on_alpha in ["true", "systole cluster renew-keys --ca"] {
        expect(&lab, "alpha", on_alpha, 0, "");
        lab.sh("beta", "systole cluster start --wait 1");
        eventually("beta knows", || {
            lab.sh("beta", "systole status")
                .text
                .contains("beta was removed")
        });
        assert!(!lab.sh("beta", "systole status").text.contains("takeover"));
        expect(
            &lab,
            "beta",
            "systole cluster takeover --yes",
            1,
            "alpha is running",
        );
        expect(&lab, "beta", "systole cluster stop --force", 0, "");
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_parameter_that_is_empty_or_that_the_agent_rejects_is_refused() {
    let Some(lab) = frail_lab() else {
        return;
    };
    let says = |line: &str, code, words| expect(&lab, "alpha", line, code, words);
    says(&apply("s/nobody//"), 78, "needs the parameter 'refuses'");
    says(&apply("'s/nobody/ /'"), 78, "it is empty");
    says(
        &apply("s/nobody/42/"),
        78,
        "rejects the new parameters on alpha: not a name",
    );
    says(&apply("s/monitor/inspect/"), 78, "there is no operation");
}

#[test]
#[ignore = "needs a lab"]
fn copies_of_one_version_conflict_and_apply_again_after_a_rollback() {
    let Some(lab) = frail_lab() else {
        return;
    };
    let says = |line: &str, code, words| expect(&lab, "alpha", line, code, words);
    says(
        "for f in one two; do cibadmin -Q | sed s/nobody/$f/ >/tmp/$f.xml; done",
        0,
        "",
    );
    wait_until_saved(&lab, "$(grep -o ' epoch=.[0-9]*.' /tmp/one.xml)");
    let shown = says("systole config show", 0, "");
    says("systole config apply /tmp/one.xml", 0, "Applied");
    says(
        "systole config apply /tmp/two.xml",
        103,
        "refuses one in the cluster",
    );
    says("systole config rollback", 0, "refuses nobody");
    assert_eq!(says("systole config show", 0, ""), shown);
    says("systole config apply /tmp/one.xml", 0, "Applied");
}

#[test]
#[ignore = "needs a lab"]
fn a_rollback_after_a_restart_undoes_the_change_before_it() {
    let Some(lab) = frail_lab() else {
        return;
    };
    let says = |line: &str, code, words| expect(&lab, "alpha", line, code, words);
    says("systole node standby beta", 0, "");
    // A version that lasts only a moment is not stored.
    let slow = FRAIL.replacen('\n', "\n[ \"$1\" = stop ] && sleep 1\n", 1);
    fs::write(lab.dir().join("shared/agents/systole/Vault"), slow).unwrap();
    wait_until_saved(&lab, "nobody");
    says("crm_resource -r vault -p refuses -v somebody", 0, "");
    wait_until_saved(&lab, "somebody");
    says("crm_resource --wait", 0, "");
    says("systole service restart vault", 0, "was restarted");
    says("systole config rollback --list", 0, "target-role Stopped");
    says("systole config rollback", 0, "refuses nobody");
    says("crm_resource --locate -r vault", 0, "running on: alpha");
}

/// SAP HANA's agent stores a time stamp at every monitor.
#[test]
#[ignore = "needs a lab"]
fn the_notes_of_an_agent_do_not_bury_a_persons_change() {
    let Some(program) = executable("an agent's notes") else {
        return;
    };
    let db = r#"<primitive id="db" class="ocf" provider="systole" type="Dummy"/>"#;
    let cluster = tests::cluster::Cluster::with(&program, &["--nodes", "2"], db, "");
    // The stored versions are written at most five times a second.
    let monitors = |first: u32| {
        let last = first + 3;
        cluster.run(&format!("for i in $(seq {first} {last}); do crm_attribute -N alpha -n lpa_ha1_lpt -v $i; sleep 0.3; done"))
    };
    monitors(1);
    cluster.run(
        r#"systole config show | sed 's/id="db"/& description="second"/' >/run/lab/wanted.xml"#,
    );
    let diff = cluster
        .lab
        .sh("alpha", "systole config diff --json /run/lab/wanted.xml")
        .text;
    let version = serde_json::from_str::<serde_json::Value>(&diff).unwrap()["version"].clone();
    monitors(11);
    cluster.run(&format!(
        "systole config apply --yes --if-version {version} /run/lab/wanted.xml"
    ));
    monitors(21);
    assert_eq!(
        cluster
            .run("systole history")
            .matches("lpa_ha1_lpt")
            .count(),
        1
    );
    cluster.tells("systole config rollback --yes", &["description"]);
    let configuration = cluster.run("cibadmin --query --scope configuration");
    assert!(!configuration.contains("second") && configuration.contains(r#"value="24""#));
}

#[test]
#[ignore = "needs a lab"]
fn a_rollback_neither_spreads_a_damaged_version_nor_skips_it() {
    let Some(lab) = frail_lab() else {
        return;
    };
    let says = |node, line: &str, code, words| expect(&lab, node, line, code, words);
    for disk in ["sda1", "sdb1", "sdd1"] {
        says("alpha", &format!("crm_attribute -n disk -v {disk}"), 0, "");
        wait_until_saved(&lab, disk);
    }
    let flip = "sed -i s/sdb1/sdc1/ /run/node/root/var/lib/systole/cib-*.raw";
    says("alpha", flip, 0, "");
    says("alpha", "systole config rollback", 74, "on another node");
    says("alpha", "crm_attribute -n disk -G", 0, "sdd1");
    let listed = says(
        "alpha",
        "systole config rollback --list",
        0,
        ".raw is not used",
    );
    assert!(!listed.contains("sdc1"), "{listed}");
}

#[test]
#[ignore = "needs a lab"]
fn the_version_to_undo_a_change_is_kept_while_an_agent_writes() {
    let Some(lab) = frail_lab() else {
        return;
    };
    let says = |line: &str, words| expect(&lab, "alpha", line, 0, words);
    says("crm_attribute -n disk -v sda1", "");
    wait_until_saved(&lab, "sda1");
    // No version can be saved meanwhile, as if the agent's and the person's had come in the same moment.
    let obstacle = "/run/node/root/var/lib/systole/cib.xml.new";
    says(&format!("until mkdir {obstacle}; do sleep 0.1; done"), "");
    says("crm_attribute -N alpha -n lpa_ha1_lpt -v 1", "");
    let applied = says(&apply("s/sda1/sdb1/"), "Applied");
    says(&format!("rmdir {obstacle}"), "");
    let undo = applied
        .lines()
        .find_map(|line| line.strip_prefix("To undo it: "));
    says(undo.unwrap(), "disk sda1");
}
