//! Tests a cluster in a lab whose only fencing is ssh: either to a hypervisor, which proves that a node is off, or to the nodes
//! themselves, which proves nothing.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{fs, os::unix::fs::PermissionsExt, thread::sleep, time::Duration};
use tests::{
    CommandLab,
    cluster::{Cluster, NODES, eventually, other},
    executable, is_root, sshd,
};

const HYPERVISOR: &str = "guest1";
const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Audited"><operations><op id="web-monitor" name="monitor" interval="1s" timeout="10s"/></operations></primitive>"#;

/// Sends a line to the lab's power switch and prints the answer.
const TALK: &str = r#"#!/usr/bin/perl
use IO::Socket::UNIX;
my $s = IO::Socket::UNIX->new(Peer => '/run/lab/fence.sock') or die $!;
print $s qq({"op":"$ARGV[0]","node":"$ARGV[1]"}\n);
print scalar <$s>;
"#;

/// A fake libvirt tool on the hypervisor. The machine `vm-NODE` is the lab's node.
const VIRSH: &str = r#"#!/bin/sh
shift 2
verb=$1
for name; do :; done
node=${name#vm-}
case "$verb" in
domstate)
  case "$(/run/lab/ssh/talk status "$node")" in
  *'"power":"off"'*) echo 'shut off (destroyed)' ;;
  *'"power":"on"'*) echo 'running (booted)' ;;
  *) echo "error: failed to get domain '$name'" >&2; exit 1 ;;
  esac ;;
destroy) case "$(/run/lab/ssh/talk off "$node")" in *'"ok":true'*) ;; *) exit 1 ;; esac ;;
start) case "$(/run/lab/ssh/talk on "$node")" in *'"ok":true'*) ;; *) exit 1 ;; esac ;;
*) exit 1 ;;
esac
"#;

/// Allows only our `virsh`, our reboot command, and the command that reads the boot id.
const FORCED: &str = r#"#!/bin/sh
case "$SSH_ORIGINAL_COMMAND" in
'LC_ALL=C virsh '*) PATH=/run/lab/ssh/bin:/usr/bin:/bin exec sh -c "$SSH_ORIGINAL_COMMAND" ;;
'/run/lab/ssh/talk off '*) exec sh -c "$SSH_ORIGINAL_COMMAND" ;;
'cat /proc/sys/kernel/random/boot_id') exec $SSH_ORIGINAL_COMMAND ;;
*) echo "not to be run here: $SSH_ORIGINAL_COMMAND" >&2; exit 99 ;;
esac
"#;

/// An agent whose stop fails once it has started.
pub(crate) const STUCK: &str = r#"#!/bin/sh
case "$1" in
start) touch /run/stuck ;;
stop) test ! -e /run/stuck ;;
monitor) test -e /run/stuck || exit 7 ;;
*) exit 3 ;;
esac
"#;

/// The login shell gets another home, because the user's own start-up files may be slow, or wait for a lock.
const CONFIGURATION: &str = "Port 22\nHostKey /run/lab/ssh/host\nPidFile none\nAuthorizedKeysFile /run/lab/ssh/key.pub\n\
    StrictModes no\nUsePAM no\nPasswordAuthentication no\nKbdInteractiveAuthentication no\n\
    PermitRootLogin yes\nUseDNS no\nForceCommand /run/lab/ssh/forced\nSetEnv HOME=/run/lab/ssh\n";

fn prepare(lab: &CommandLab) {
    let dir = lab.dir().join("shared/ssh");
    fs::create_dir_all(dir.join("bin")).unwrap();
    for (name, text) in [("talk", TALK), ("bin/virsh", VIRSH), ("forced", FORCED)] {
        fs::write(dir.join(name), text).unwrap();
        fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    fs::write(dir.join("config"), CONFIGURATION).unwrap();
    lab.on(
        HYPERVISOR,
        "cd /run/lab/ssh && ssh-keygen -q -t ed25519 -N '' -f host && ssh-keygen -q -t ed25519 -N '' -f key && \
         (printf '* '; cat host.pub) > known_hosts",
    );
}

fn serve(lab: &CommandLab, machine: &str) {
    let started = lab.sh(
        machine,
        &format!(
            "mkdir -p /run/sshd && {} -f /run/lab/ssh/config -E /run/sshd/log",
            sshd::program()
        ),
    );
    assert_eq!(started.code, Some(0), "{machine}: {}", started.text);
}

/// Returns a device that logs in with our key.
fn device(id: &str, more: &[(&str, &str)]) -> String {
    let mut pairs = vec![
        ("identity_file", "/run/lab/ssh/key"),
        (
            "ssh_options",
            "-F /dev/null -o UserKnownHostsFile=/run/lab/ssh/known_hosts -o GlobalKnownHostsFile=/dev/null",
        ),
    ];
    pairs.extend(more);
    let pairs: String = pairs
        .iter()
        .map(|(n, v)| format!(r#"<nvpair id="{id}-{n}" name="{n}" value="{v}"/>"#))
        .collect();
    format!(
        r#"<primitive id="{id}" class="stonith" type="ssh"><instance_attributes id="{id}-params">{pairs}</instance_attributes></primitive>"#
    )
}

fn cluster(test: &str) -> Option<Cluster> {
    let program = executable(test)?;
    if !sshd::is_installed(test) {
        return None;
    }
    if !is_root() {
        println!(
            "skipped: {test}: sshd in a node needs more than one user, which only root can give"
        );
        return None;
    }
    let cluster = Cluster::with(&program, &["--guests", "1"], WEB, "");
    prepare(&cluster.lab);
    Some(cluster)
}

#[test]
#[ignore = "needs a lab"]
fn a_node_that_has_crashed_or_is_cut_off_is_fenced_through_its_hypervisor() {
    let Some(cluster) = cluster("a crash fenced through a hypervisor") else {
        return;
    };
    serve(&cluster.lab, HYPERVISOR);
    let map = "alpha:vm-alpha;beta:vm-beta;gamma:vm-gamma";
    let kvm = device("kvm", &[("hypervisor", HYPERVISOR), ("pcmk_host_map", map)]);
    cluster.configure(&format!("{kvm}{WEB}"), "");
    cluster.rest();
    let status = cluster.on(NODES[0], "crm_mon -1");
    assert!(
        status.contains("kvm") && !status.contains("Failed"),
        "{status}"
    );
    let before = cluster.place("web");
    let asked = other(&before);
    cluster.lab.must("kill", &[&before]);
    eventually("web runs elsewhere", || {
        cluster.places().get("web").is_some_and(|p| *p != before)
    });
    let history = cluster.on(
        asked,
        &format!("stonith_admin --history {before} --output-as=xml"),
    );
    assert!(
        history.contains("kvm") && history.contains("verified-off"),
        "{history}"
    );
    // When it is switched on again, it rejoins by itself.
    eventually("all are members again", || {
        let shown = cluster.lab.sh(asked, "crm_mon -1").text;
        shown.contains("Online: [ alpha beta gamma ]")
    });
    let drilled = cluster.lab.drill("partition", &[]);
    assert_eq!(drilled.code, Some(0), "{}", drilled.text);
    if let Ok(runs) = std::env::var("SYSTOLE_RUNS") {
        for drill in ["node-crash", "partition"] {
            let drilled = cluster.lab.drill(drill, &["--runs", &runs]);
            assert_eq!(drilled.code, Some(0), "{}", drilled.text);
            println!("{}", drilled.text.split("Report: ").last().unwrap());
        }
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_node_that_was_only_asked_keeps_its_resources_until_its_new_life() {
    let Some(cluster) = cluster("a node that was only asked") else {
        return;
    };
    NODES.iter().for_each(|node| serve(&cluster.lab, node));
    let ask = device(
        "ask",
        &[
            ("hostlist", "alpha beta gamma"),
            ("reboot_command", "/run/lab/ssh/talk off {node}"),
            ("power_timeout", "10s"),
        ],
    );
    cluster.lab.share("agents/systole/Stuck", STUCK);
    let stuck = r#"<primitive id="stuck" class="ocf" provider="systole" type="Stuck"/>"#;
    cluster.configure(
        &format!(r#"{ask}<group id="both">{WEB}{stuck}</group>"#),
        "",
    );
    cluster.rest();
    let before = cluster.place("web");
    let asked = other(&before);
    // The stop fails, which only fencing can settle.
    cluster.on(
        asked,
        &format!("crm_resource --ban --resource both --node {before}"),
    );
    eventually("it was asked to reboot", || {
        let history = cluster
            .lab
            .sh(asked, &format!("stonith_admin --history {before} -V"));
        history.text.contains("asked")
    });
    // The node is off, but only the test knows that, not the cluster.
    for _ in 0..20 {
        assert_eq!(cluster.places().get("web"), None, "nothing is proven");
        sleep(Duration::from_millis(250));
    }
    cluster.lab.must("on", &[&before]);
    eventually("web runs again", || cluster.places().contains_key("web"));
}
