//! Fences with Debian's `fence_sbd`. The program `sbd` and its daemon are stand-ins, because the real daemon resets the machine.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::path::Path;
use tests::{
    cluster::{Cluster, eventually},
    executable, is_root,
};

const RESOURCES: &str = r#"<primitive id="db" class="ocf" provider="systole" type="Audited"/>
<primitive id="pill" class="stonith" type="fence_sbd"><instance_attributes id="p">
<nvpair id="p1" name="devices" value="/run/node/disk"/><nvpair id="p2" name="sbd_path" value="/run/lab/sbd"/>
<nvpair id="p3" name="pcmk_host_list" value="gamma"/>
</instance_attributes></primitive>"#;
const CONSTRAINTS: &str = r#"<rsc_location id="home" rsc="db" node="gamma" score="100"/>
<rsc_location id="ban" rsc="pill" node="gamma" score="-INFINITY"/>"#;

/// The only slot is a file, and belongs to gamma.
const PROGRAM: &str = r#"cd /run/lab; echo clear >slot; echo '#!/bin/sh
case $3 in
dump) echo "Timeout (msgwait) : 1" ;;
list) echo "0 gamma $(cat /run/lab/slot)" ;;
message) echo $5 >/run/lab/slot; sleep 1 ;;
esac' >sbd; chmod +x sbd"#;

/// Writes a header with a message wait of 15 s and the slot, and starts two processes with the titles and the watchdog of sbd.
const DAEMON: &str = r#"cd /run/node; cp /bin/sleep sbd
printf 'SBD_SBD_\2\1\0\0\0\0\2\0\0\0\0\5\0\0\0\2\0\0\0\1\0\0\0\17' >disk; truncate -s 512 disk; printf '\1gamma' >>disk; truncate -s 4096 disk
setsid -f bash -c 'echo $$ >/run/sbd.pid; (exec -a "sbd: watcher: $PWD/disk - slot: 0" ./sbd 1h) &
exec -a "sbd: inquisitor" ./sbd 1h' </dev/null >watchdog 2>&1"#;

#[test]
#[ignore = "needs a lab"]
fn a_message_is_sent_only_to_a_node_whose_daemon_reads_it() {
    let Some(program) = executable("fencing by SBD") else {
        return;
    };
    if !is_root() || !Path::new("/usr/sbin/fence_sbd").exists() {
        return println!("skipped: fencing by SBD: it needs root and /usr/sbin/fence_sbd");
    }
    let cluster = Cluster::with(&program, &[], "", "");
    cluster.on("alpha", PROGRAM);
    // The agent wants a block device, but never opens it.
    for node in ["alpha", "beta"] {
        cluster.on(node, "mknod /run/node/disk b 240 0");
    }
    cluster.configure(RESOURCES, CONSTRAINTS);
    cluster.rest();
    let check = || cluster.lab.sh("alpha", "systole fence check gamma");
    let slot = || cluster.on("alpha", "cat /run/lab/slot").trim().to_owned();

    eventually("the check misses the daemon", || {
        let said = check();
        said.code == Some(1) && said.text.contains("gamma is not known to run sbd")
    });
    let refused = cluster.lab.sh("alpha", "stonith_admin --reboot gamma");
    assert_ne!(refused.code, Some(0), "{}", refused.text);
    assert_eq!([slot(), cluster.place("db")], ["clear", "gamma"]);

    cluster.on("gamma", DAEMON);
    eventually("the check finds the daemon", || check().code == Some(0));

    // From here on, only the settings of sbd name the disk.
    for node in ["alpha", "beta"] {
        cluster.on(node, "mount -t tmpfs settings /etc/default && echo SBD_DEVICE=/run/node/disk >/etc/default/sbd");
    }
    let disks = r#"<nvpair id="p1" name="devices" value="/run/node/disk"/>"#;
    cluster.configure(&RESOURCES.replace(disks, ""), CONSTRAINTS);
    cluster.rest();
    eventually("the check finds the disk", || check().code == Some(0));
    cluster.on("gamma", "kill -9 $(cat /run/sbd.pid); sleep 2");
    // The watchdog resets the node. Only the message tells the others that it is down.
    assert_eq!(cluster.lab.lab("off", &["gamma", "--keep"]).code, Some(0));
    eventually("the message is written", || slot() == "reset");
    eventually("db runs elsewhere", || {
        cluster
            .places()
            .get("db")
            .is_some_and(|node| node != "gamma")
    });
}
