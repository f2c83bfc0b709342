//! Tests that a resource counts as stopped or demoted only when its processes are gone, and none of an earlier operation can undo that (safety.md, 38).

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::fs;
use tests::{
    cluster::{Cluster, FENCE, eventually},
    executable,
    hosts::put,
};

/// An agent whose state is a file. On alpha, it runs the script `/run/lab/RESOURCE-OPERATION` once, if there is one.
const AGENT: &str = r#"#!/bin/sh
name=$OCF_RESOURCE_INSTANCE node=$(uname -n)
state=/run/disk/$name fault=/run/lab/$name-$1
if [ "$node" = alpha ] && [ -e "$fault" ]; then mv "$fault" "$fault.began"; . "$fault.began"; fi
case $1 in
start) mkdir -p /run/disk; : >"$state" ;;
stop) [ ! -e "$state" ] || rm "$state" ;;
migrate_to) rm "$state" ;;
migrate_from) mkdir -p /run/disk; : >"$state" ;;
promote) : >"$state.promoted" ;;
demote) [ ! -e "$state.promoted" ] || rm "$state.promoted" ;;
monitor) [ ! -e "$state.promoted" ] || exit 8; [ -e "$state" ] || exit 7; exit 0 ;;
*) exit 3 ;;
esac
echo "$node $1" >>"/run/lab/$name.calls"
"#;

/// Succeeds while the process that stands for a server exists.
const RUNS: &str = "pgrep -fx 'sleep 4711'";

const FREEZE: &str = "fsfreeze --freeze /run/disk";
const THAW: &str = "fsfreeze --unfreeze /run/disk";

struct Lab(Cluster);

impl Lab {
    fn new(test: &str) -> Option<Self> {
        let lab = Self(Cluster::with(&executable(test)?, &[], "", ""));
        lab.write("agents/test/Faulty", AGENT);
        Some(lab)
    }

    fn write(&self, name: &str, text: &str) {
        put(
            &self.0.lab.dir().join("shared").join(name),
            text.as_bytes(),
            0o755,
        );
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.lab.dir().join("shared").join(name)).unwrap_or_default()
    }

    fn configure(&self, name: &str, resource: &str) {
        let home = format!(
            r#"<rsc_location id="home" rsc="{name}" node="alpha" score="100"/><rsc_location id="next" rsc="{name}" node="beta" score="50"/>"#
        );
        self.0.configure(&format!("{FENCE}{resource}"), &home);
    }

    fn wait_for(&self, name: &str, call: &str) {
        eventually(&format!("{name}: {call}"), || {
            self.read(&format!("{name}.calls")).contains(call)
        });
    }

    fn holds(&self, command: &str) -> bool {
        self.0.lab.sh("alpha", command).code == Some(0)
    }

    /// Starts a resource on alpha, whose start also runs `script`.
    fn start(&self, name: &str, script: &str, resource: &str) {
        self.write(&format!("{name}-start"), script);
        self.configure(name, resource);
        self.wait_for(name, "alpha start");
        self.0.rest();
        eventually("the server runs", || self.holds(RUNS));
    }

    fn move_away(&self, name: &str) {
        self.0.run(&format!(
            "crm_resource --ban --resource {name} --node alpha"
        ));
        self.wait_for(name, "beta start");
    }

    fn end_server(&self) {
        self.0.run(&format!("kill $({RUNS})"));
        eventually("the server has ended", || !self.holds(RUNS));
    }

    fn kill_crmd(&self) {
        let log = self.0.lab.dir().join("nodes/alpha/log/systole.log");
        let starts = || {
            fs::read_to_string(&log)
                .unwrap()
                .matches("crmd is ready")
                .count()
        };
        let before = starts();
        self.0.on("alpha", "kill -9 $(cat /run/systole/crmd.lock)");
        eventually("crmd is back", || starts() > before);
    }

    fn a_late_start_is_undone_before_the_resource_moves(&self) {
        self.write("late-start", FREEZE);
        self.configure("late", &resource("late", "start", ""));
        self.wait_for("late", "alpha stop");
        self.0.on("alpha", THAW);
        self.0.rest();
        assert_eq!(
            self.read("late.calls"),
            "alpha stop\nalpha stop\nbeta start\n"
        );
        assert!(!self.holds("test -e /run/disk/late"));
    }

    fn a_late_promotion_is_undone(&self) {
        self.write("role-start", "crm_attribute --promotion --update 10");
        self.write(
            "role-promote",
            &format!("crm_attribute --promotion --delete; {FREEZE}"),
        );
        let primitive = resource("role", "promote", "");
        let clone = format!(
            r#"<clone id="roles"><meta_attributes id="meta"><nvpair id="promotable" name="promotable" value="true"/></meta_attributes>{primitive}</clone>"#
        );
        self.0.configure(&format!("{FENCE}{clone}"), "");
        self.wait_for("role", "alpha demote");
        self.0.on("alpha", THAW);
        self.0.rest();
        let calls = self.read("role.calls");
        assert!(calls.contains("alpha demote\nalpha demote\n"), "{calls}");
        assert!(!self.holds("test -e /run/disk/role.promoted"));
    }

    fn a_hanging_probe_holds_nothing_up(&self) {
        self.0.configure(FENCE, "");
        self.0.rest();
        self.write("read-monitor", &format!("{FREEZE}; : >/run/disk/other"));
        let away = r#"<rsc_location id="away" rsc="read" node="beta" score="100"/>"#;
        self.0
            .configure(&format!("{FENCE}{}", resource("read", "monitor", "")), away);
        self.wait_for("read", "beta start");
        self.0.on("alpha", THAW);
    }

    fn a_survivor_is_not_forgotten(&self) {
        self.write(
            "stuck-start",
            &format!("{FREEZE}; echo frozen >/run/lab/stuck.calls"),
        );
        self.configure("stuck", &resource("stuck", "stop", r#"on-fail="block""#));
        self.wait_for("stuck", "frozen");
        // The first crash interrupts the start. After the second, only the journal knows of its process.
        for _ in 0..2 {
            self.kill_crmd();
            self.0.on("beta", "crm_resource --cleanup --resource stuck");
            eventually("the stop fails", || {
                self.holds("crm_mon -1 | grep 'stuck stop on alpha.*earlier operation'")
            });
        }
        assert!(!self.read("stuck.calls").contains("start"));
        self.0.on("alpha", THAW);
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        // A node cannot end while its processes hang.
        self.holds(THAW);
    }
}

/// A resource that has a short time-out for one operation.
fn resource(name: &str, operation: &str, more: &str) -> String {
    format!(
        r#"<primitive id="{name}" class="ocf" provider="test" type="Faulty"><operations><op id="{name}-op" name="{operation}" interval="0" timeout="2s" {more}/></operations></primitive>"#
    )
}

#[test]
#[ignore = "needs a lab"]
fn a_stop_ends_what_a_failed_start_has_left() {
    let Some(lab) = Lab::new("processes of a failed start") else {
        return;
    };
    for (name, fault) in [
        ("own-group", "timeout 600 sleep 4711"),
        ("own-session", "setsid sleep 4711 & exit 1"),
        ("orphan", "trap '' TERM; sleep 4711 & kill -9 $$"),
    ] {
        lab.write(&format!("{name}-start"), fault);
        lab.configure(name, &resource(name, "start", ""));
        lab.wait_for(name, "beta start");
        assert!(!lab.holds("pgrep -fx 'sleep 4711'"), "{name}");
    }
    lab.write("sound-start", "setsid sleep 4711 &");
    lab.configure("sound", &resource("sound", "reload", ""));
    lab.wait_for("sound", "alpha start");
    lab.move_away("sound");
    assert!(!lab.holds(RUNS), "a successful start has left a process");
    assert_eq!(lab.0.fenced(), 0);
}

#[test]
#[ignore = "needs a lab"]
fn a_slow_stop_has_time_to_be_repeated() {
    let Some(lab) = Lab::new("a repeated stop") else {
        return;
    };
    lab.write("slow-start", "setsid sleep 4711 & exit 1");
    lab.write("slow-stop", r#"cp "$fault.began" "$fault"; sleep 8"#);
    lab.configure("slow", &resource("slow", "stop", "").replace("2s", "15s"));
    lab.wait_for("slow", "beta start");
    assert_eq!(
        lab.read("slow.calls"),
        "alpha stop\nalpha stop\nbeta start\n"
    );
    assert_eq!(lab.0.fenced(), 0);
}

/// A process that creates a file in a frozen file system cannot be killed, and creates the file after the thaw.
#[test]
#[ignore = "needs a lab"]
fn a_process_that_cannot_be_killed_is_waited_for() {
    let test = "processes that cannot be killed";
    let Some(lab) = Lab::new(test) else {
        return;
    };
    let disk = "mkdir /run/disk && truncate -s 8M /run/image && mkfs.ext4 -q /run/image && mount -o loop /run/image /run/disk";
    let made = lab.0.lab.sh("alpha", disk);
    if made.code != Some(0) {
        return println!("skipped: {test}: needs a loop device: {}", made.text.trim());
    }
    lab.a_late_start_is_undone_before_the_resource_moves();
    lab.a_late_promotion_is_undone();
    lab.a_hanging_probe_holds_nothing_up();
    lab.a_survivor_is_not_forgotten();
    assert_eq!(lab.0.fenced(), 0);
}

/// Returns a lab in which alpha's daemon creates control groups.
fn lab_with_groups(test: &str) -> Option<Lab> {
    let lab = Lab::new(test)?;
    let is_writable =
        "test -w /sys/fs/cgroup/unified/cgroup.procs -o -w /sys/fs/cgroup/cgroup.procs";
    if !lab.holds(is_writable) {
        println!("skipped: {test}: needs to create control groups");
        return None;
    }
    Some(lab)
}

#[test]
#[ignore = "slow: a lab, and a wait for SIGKILL"]
fn a_stop_ends_a_hidden_server_and_spares_a_shared_helper() {
    let Some(lab) = lab_with_groups("a server that a stop leaves") else {
        return;
    };
    // Neither its environment, nor its session, nor its parent shows whose the server is.
    let script = r#"cp "$(command -v sleep)" /run/epmd; /run/epmd 4712 & (trap '' TERM; env -i setsid sleep 4711 &)"#;
    lab.start("web", script, &resource("web", "stop", ""));
    lab.kill_crmd();
    lab.move_away("web");
    assert!(!lab.holds(RUNS));
    assert!(lab.holds("pgrep -x epmd"));
    assert!(!lab.holds("grep web /proc/$(pgrep -x epmd)/cgroup"));
    eventually("the history names the process", || {
        lab.holds("systole history | grep 'web stopped on alpha.*had left sleep ([0-9]*) running'")
    });
    assert_eq!(
        lab.read("web.calls"),
        "alpha start\nalpha stop\nbeta start\n"
    );
    assert_eq!(lab.0.fenced(), 0);
}

#[test]
#[ignore = "slow: a lab"]
fn a_probe_that_finds_nothing_beside_a_server_fails() {
    let Some(lab) = lab_with_groups("a probe that overlooks a server") else {
        return;
    };
    lab.start(
        "web",
        "env -i setsid sleep 4711 &",
        &resource("web", "stop", ""),
    );
    lab.0
        .run("rm /run/disk/web; crm_resource --refresh --resource web");
    lab.wait_for("web", "alpha stop");
    lab.0.rest();
    assert!(!lab.holds(RUNS));
    eventually("the history names the process", || {
        lab.holds("systole history | grep 'probe FAILED on alpha.*still has processes: sleep'")
    });
}

#[test]
#[ignore = "slow: a lab, and a wait for a timeout"]
fn a_fuse_daemon_fails_the_stop_and_lives() {
    let test = "a FUSE daemon that a stop leaves";
    let Some(lab) = Lab::new(test) else {
        return;
    };
    if !lab.holds("test -w /dev/fuse") {
        return println!("skipped: {test}: needs /dev/fuse");
    }
    let blocks = resource("files", "stop", r#"on-fail="block""#);
    lab.start("files", "setsid sleep 4711 9<>/dev/fuse &", &blocks);
    lab.0
        .run("crm_resource --ban --resource files --node alpha");
    eventually("the stop fails", || {
        lab.holds("crm_mon -1 | grep 'files stop on alpha.*never killed'")
    });
    assert!(lab.holds(RUNS));
    assert!(!lab.read("files.calls").contains("beta start"));
}

#[test]
#[ignore = "slow: a lab"]
fn what_has_migrated_or_was_removed_unmanaged_lives() {
    let Some(lab) = Lab::new("processes that the cluster has let go") else {
        return;
    };
    let with_meta = |name: &str, meta: &str| {
        let set = format!(
            r#"<meta_attributes id="{name}-meta"><nvpair id="{name}-{meta}" name="{meta}" value="true"/></meta_attributes><operations>"#
        );
        resource(name, "stop", "").replace("<operations>", &set)
    };
    lab.start(
        "vm",
        "setsid sleep 4711 &",
        &with_meta("vm", "allow-migrate"),
    );
    lab.0.run("crm_resource --ban --resource vm --node alpha");
    lab.wait_for("vm", "alpha stop");
    lab.0.rest();
    assert!(lab.read("vm.calls").contains("beta migrate_from"));
    assert!(lab.holds(RUNS));
    lab.end_server();

    lab.start("web", "setsid sleep 4711 &", &resource("web", "stop", ""));
    lab.0.run("crm_attribute -n maintenance-mode -v true");
    lab.0.configure(FENCE, "");
    lab.0.run("crm_resource --refresh");
    lab.0.rest();
    lab.0.run("crm_attribute -n maintenance-mode -D");
    lab.0.rest();
    assert_eq!(lab.read("web.calls"), "alpha start\n");
    assert!(lab.holds(RUNS));
}

#[test]
#[ignore = "slow: a lab"]
fn a_server_outside_a_control_group_is_ended() {
    let Some(lab) = Lab::new("a server that was found running") else {
        return;
    };
    // A person has started the server. It loses its pid file and its first process while the daemon is restarted.
    lab.0.run("mkdir /run/disk; : >/run/disk/found; setsid sh -c 'sleep 4711 & echo $$ >/run/found.pid; wait' >/dev/null 2>&1 &");
    eventually("the server runs", || lab.holds("test -s /run/found.pid"));
    let pid_file = r#"<instance_attributes id="p"><nvpair id="p-file" name="pidfile" value="/run/found.pid"/></instance_attributes><operations>"#;
    lab.configure(
        "found",
        &resource("found", "stop", "").replace("<operations>", pid_file),
    );
    eventually("the server is recorded", || {
        lab.holds("ls /run/systole/found-servers/found@*.resource")
    });
    lab.0.rest();
    // An earlier release has kept no record, and the resource has no monitor.
    lab.0.run("rm /run/systole/found-servers/*");
    lab.kill_crmd();
    eventually("the server is recorded again", || {
        lab.holds("ls /run/systole/found-servers/found@*.resource")
    });
    lab.0
        .run("kill -9 $(cat /run/found.pid); rm /run/found.pid");
    lab.kill_crmd();
    lab.move_away("found");
    assert!(!lab.holds(RUNS));

    // The node has no control groups, as in a lab without root.
    lab.0.run("mount -t tmpfs none /sys/fs/cgroup");
    lab.kill_crmd();
    lab.start("web", "setsid sleep 4711 &", &resource("web", "stop", ""));
    assert!(!lab.holds(&format!("grep web /proc/$({RUNS})/cgroup")));
    lab.move_away("web");
    assert!(!lab.holds(RUNS));
    assert_eq!(lab.0.fenced(), 0);
}
