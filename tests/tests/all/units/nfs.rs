//! Tests what the cluster arranges around the unit of the kernel's NFS server. Stand-ins take the place of the server and its helpers.

use super::{Units, unit};
use std::{fs, time::Duration};
use tests::{Wait, assert_has, cluster::NODES, executable, hosts::Hosts};

/// Notes how it was called, and under which host name. All but the server and the notifier go on running.
const PROGRAM: &str = r#"#!/bin/sh
echo "$(uname -n) $*" >>/run/lab/calls
case $1 in nfsd | notify) ;; *) exec sleep infinity ;; esac
"#;

/// Replaces the only export.
const EXPORTFS: &str = r#"#!/bin/sh
mkdir -p /var/lib/nfs
printf '%s\t%s(%s)\n' "${4#*:}" "${4%%:*}" "$3" >/var/lib/nfs/etab
"#;
const EXPORT_ASYNC: &str = "/usr/sbin/exportfs -i -o rw,async 192.0.2.0/24:/srv/files/export";

/// Mounts a folder that all hosts share. Its stop fails while a helper is still set to use that folder.
const FILESYSTEM: &str = r#"#!/bin/sh
case $1 in
meta-data) echo '<resource-agent name="Filesystem"><parameters/></resource-agent>' ;;
start) mkdir -p /srv/files /run/lab/disk && mount --bind /run/lab/disk /srv/files ;;
stop) ! systemctl show --property ExecStart nfsdcld rpc-statd | grep -q /srv/files && { ! mountpoint -q /srv/files || umount /srv/files; } ;;
monitor) mountpoint -q /srv/files || exit 7 ;;
esac
"#;

const DISK: &str = r#"<primitive id="disk" class="ocf" provider="test" type="Filesystem"><instance_attributes id="disk-set"><nvpair id="disk-directory" name="directory" value="/srv/files"/></instance_attributes></primitive>"#;

#[test]
#[ignore = "slow: it waits for the regular rechecks"]
fn the_server_has_its_records_and_its_name_on_every_node_and_exports_with_sync() {
    let helpers = "nfsdcld.service rpc-statd.service";
    let server = format!(
        "[Unit]\nWants={helpers} rpc-statd-notify.service\nAfter={helpers}\n[Service]\nType=oneshot\nRemainAfterExit=yes\n\
         ExecStartPre={EXPORT_ASYNC}\nExecStart=/usr/sbin/stand-in nfsd\n"
    );
    let notifier = "[Unit]\nAfter=nfs-server.service\n[Service]\nExecStart=/usr/sbin/stand-in notify\nRemainAfterExit=yes\n";
    let helper = |name| format!("[Service]\nExecStart=/usr/sbin/stand-in {name}\n");
    let files = [
        ("sbin/stand-in", PROGRAM, 0o755),
        ("sbin/exportfs", EXPORTFS, 0o755),
        ("lib/ocf/resource.d/test/Filesystem", FILESYSTEM, 0o755),
        ("lib/systemd/system/nfs-server.service", &server, 0o644),
        (
            "lib/systemd/system/nfsdcld.service",
            &helper("tracker"),
            0o644,
        ),
        (
            "lib/systemd/system/rpc-statd.service",
            &helper("monitor"),
            0o644,
        ),
        (
            "lib/systemd/system/rpc-statd-notify.service",
            notifier,
            0o644,
        ),
    ];
    let test = "the state of the kernel's NFS server";
    let Some(hosts) = executable(test).and_then(|it| Hosts::boot(test, &it, &files)) else {
        return;
    };
    let units = Units(hosts);
    units.everywhere("echo '127.0.0.1 localhost' >/etc/hosts");
    units.0.form_cluster("nfs");
    let group = format!(
        r#"<group id="files">{DISK}{}</group>"#,
        unit("nfs-server", "60s")
    );
    units.0.configure(&group);
    let run = |command: &str| units.0.on(NODES[0], command);
    let place = || {
        run("crm_resource --locate --quiet --resource nfs-server")
            .trim()
            .to_owned()
    };
    let exports = || units.0.on(&place(), "cat /var/lib/nfs/etab");
    // Returns the calls of the next start.
    let started = |since: usize| {
        units.rest();
        Wait::USUAL.until("all four have run", || units.calls(since).len() >= 4);
        units.calls(since).join("\n")
    };

    let first = started(0);
    let scope = units.0.lab.dir().join("shared/disk/.systole-nfs/scope");
    let name = format!("{} nfsd", fs::read_to_string(scope).unwrap().trim());
    let home = place();
    let clients = "/run/lab/disk/.systole-nfs/statd";
    run(&format!("touch {clients}/sm/client"));
    run("crm_resource --move --resource files");
    for calls in [first, started(4)] {
        assert_has(&calls, &name);
        assert_has(
            &calls,
            "tracker --storagedir /srv/files/.systole-nfs/nfsdcld",
        );
        assert_has(
            &calls,
            "monitor --state-directory-path /srv/files/.systole-nfs/statd",
        );
        assert_has(&calls, "notify -d -f -P /srv/files/.systole-nfs/statd");
    }
    assert_ne!(place(), home);
    assert_eq!(run(&format!("ls {clients}/sm.bak")), "client\n");
    assert_eq!(
        units.0.on(
            &home,
            "uname -n; find /run/systemd/system -name '*systole-nfs*'"
        ),
        format!("{home}\n")
    );

    assert_has(&exports(), "(rw,sync)");
    units.0.on(&place(), EXPORT_ASYNC);
    let patient = Wait::up_to(Duration::from_secs(60));
    patient.until("the export is corrected", || {
        exports().contains("(rw,sync)")
    });

    // This is how an earlier release has started the server.
    run(
        "systole service set files --yes --hold 0 --meta accept_loss=true && systole service restart files --yes --hold 0",
    );
    assert_has(&started(8), &format!("{} nfsd", place()));
    assert_has(&exports(), "(rw,async)");
    run("systole service set files --yes --hold 0 --unset-meta accept_loss");
    let status = || units.0.sh(NODES[0], "systole status").text;
    patient.until_or_show(
        "the status tells",
        || status().contains("lose their locks"),
        status,
    );
    run("systole service restart nfs-server --yes --hold 0");
    assert_has(&started(12), &name);
    patient.until_or_show(
        "the problem ends",
        || !status().contains("is unsafe"),
        status,
    );
}
