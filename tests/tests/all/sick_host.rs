//! Tests that a host which has run out of something neither stops recovery nor gets fenced.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::{fs, path::PathBuf};
use tests::{
    cluster::{Cluster, NODES, eventually},
    executable, is_root,
};

const WEB: &str = r#"<primitive id="web" class="ocf" provider="systole" type="Audited"><operations><op id="web-monitor" name="monitor" interval="500ms" timeout="6s"/></operations></primitive>"#;
const ON_ALPHA: &str = r#"<rsc_location id="home" rsc="web" node="alpha" score="INFINITY"/>"#;
const WEB_PID: &str = "$(cat /run/resource-agents/Audited-web.pid)";

fn serving(test: &str) -> Option<Cluster> {
    Some(Cluster::with(&executable(test)?, &[], WEB, ON_ALPHA))
}

fn log(cluster: &Cluster) -> String {
    fs::read_to_string(cluster.lab.dir().join("nodes/alpha/log/systole.log")).unwrap()
}

fn recovers_web(cluster: &Cluster) {
    let before = cluster.events(0).len();
    cluster.on("alpha", &format!("kill -9 {WEB_PID}"));
    eventually("web is started again", || {
        cluster.events(before).iter().any(|(e, ..)| e == "start")
    });
    cluster.rest();
}

/// Runs a command on alpha with the process ids in `$crmd` and `$stonithd`, then kills both daemons and waits for the next.
fn restart_after(cluster: &Cluster, command: &str) {
    let starts = || log(cluster).matches("crmd is ready").count();
    let before = starts();
    let find = "crmd=$(cat /run/systole/crmd.lock); stonithd=$(cat /run/systole/stonithd.lock)";
    cluster.on(
        "alpha",
        &format!("set -e; {find}; {command}; kill -9 $crmd $stonithd"),
    );
    eventually("crmd is back", || starts() > before);
    cluster.rest();
}

#[test]
#[ignore = "needs a lab"]
fn a_hanging_user_database_holds_up_only_its_users() {
    if !is_root() {
        return println!("skipped: a hanging user database: needs root");
    }
    let Some(cluster) = serving("a hanging user database") else {
        return;
    };
    // Opening a pipe without a writer blocks, as a directory server does. The mount exists only in that node.
    let calls = "set -e; chmod 666 /run/systole/crmd.sock; mkfifo -m 600 /tmp/group; mount --bind /tmp/group /etc/group
        for i in 1 2 3 4 5; do perl -e '$) = \"65534 65534\"; $( = 65534; ($<, $>) = (65534, 65534); exec qw(crm_mon -1)' & done; wait";
    let told = NODES.map(|node| cluster.on(node, calls));
    recovers_web(&cluster);
    for text in told {
        assert!(text.contains("user database does not answer"), "{text}");
    }
}

/// A control group, below the test's own, in which no process or thread can be created.
struct NoForks(PathBuf);

impl NoForks {
    fn new() -> Option<Self> {
        let own = fs::read_to_string("/proc/self/cgroup").ok()?;
        let below = |key, root| {
            let (_, path) = own.lines().find_map(|line| line.split_once(key))?;
            Some(PathBuf::from(format!("{root}{path}")))
        };
        let own = below(":pids:", "/sys/fs/cgroup/pids").or(below("0::", "/sys/fs/cgroup"))?;
        let group = own.join(format!("systole-test-{}", std::process::id()));
        fs::create_dir(&group).ok()?;
        let group = Self(group);
        fs::write(group.0.join("pids.max"), "0").ok()?;
        Some(group)
    }

    /// Moves the crmd of every node of this lab into the group. Each is known by the lock file that it has open.
    fn enclose(&self, cluster: &Cluster) {
        use std::os::unix::fs::MetadataExt;
        let identity = |path: PathBuf| fs::metadata(path).ok().map(|m| (m.dev(), m.ino()));
        let lock = |node| {
            cluster
                .lab
                .dir()
                .join(format!("nodes/{node}/run/systole/crmd.lock"))
        };
        let locks = NODES.map(|node| identity(lock(node)).unwrap());
        let mut enclosed = 0;
        for process in fs::read_dir("/proc").unwrap().flatten() {
            let name = fs::read(process.path().join("cmdline")).unwrap_or_default();
            if !name.starts_with(b"crmd\0") {
                continue;
            }
            let files = fs::read_dir(process.path().join("fd"))
                .into_iter()
                .flatten()
                .flatten();
            if files
                .filter_map(|f| identity(f.path()))
                .any(|f| locks.contains(&f))
            {
                let pid = process.file_name();
                fs::write(self.0.join("cgroup.procs"), pid.as_encoded_bytes()).unwrap();
                enclosed += 1;
            }
        }
        assert_eq!(enclosed, NODES.len());
    }
}

impl Drop for NoForks {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_passing_shortage_of_processes_disturbs_nothing() {
    let Some(group) = NoForks::new() else {
        return println!("skipped: a shortage of processes: needs a control group with pids.max");
    };
    let Some(cluster) = serving("a shortage of processes") else {
        return;
    };
    let before = cluster.events(0).len();
    group.enclose(&cluster);
    eventually("a monitor has given up, or a node is fenced", || {
        log(&cluster).contains("cannot start processes") || cluster.fenced() > 0
    });
    assert_eq!(cluster.fenced(), 0);
    cluster.on("beta", "crm_standby -N gamma -v on");
    cluster.rest();
    fs::write(group.0.join("pids.max"), "max").unwrap();

    let trace = cluster
        .lab
        .dir()
        .join("nodes/alpha/run/resource-agents/Audited-web.monitored");
    fs::remove_file(&trace).unwrap();
    eventually("web is monitored again", || trace.exists());
    cluster.rest();
    assert_eq!((cluster.events(before), cluster.fenced()), (vec![], 0));
    assert!(!log(&cluster).contains("panicked"));
}

#[test]
#[ignore = "needs a lab"]
fn a_node_recovers_and_restarts_with_a_full_run_directory() {
    let Some(cluster) = serving("a full run directory") else {
        return;
    };
    restart_after(
        &cluster,
        "mkdir /tmp/small; mount -t tmpfs -o size=4m,mode=755 tmpfs /tmp/small; kill -STOP $crmd
        cp -a /run/systole/. /tmp/small; mount --bind /tmp/small /run/systole",
    );
    cluster.on("alpha", "! head -c 4M /dev/zero >/tmp/small/filler");
    recovers_web(&cluster);
    restart_after(&cluster, "true");
    recovers_web(&cluster);
    assert_eq!((&*cluster.place("web"), cluster.fenced()), ("alpha", 0));
    assert!(!log(&cluster).contains("fatal error"));
}

#[test]
#[ignore = "needs a lab"]
fn the_oom_killer_takes_a_service_before_the_daemons() {
    let Some(program) = executable("the OOM killer") else {
        return;
    };
    // Going below 0 needs a privilege that containers lack, so the lab begins above it.
    let dir = tempfile::tempdir().unwrap();
    let raised = dir.path().join("systole");
    let script = format!(
        "#!/bin/sh\necho 900 >/proc/$$/oom_score_adj\nexec '{}' \"$@\"\n",
        program.display()
    );
    fs::write(dir.path().join("script"), script).unwrap();
    // A file that this process has written may still be open in another test's child, and could not be executed.
    let mut install = std::process::Command::new("install");
    assert!(
        install
            .arg(dir.path().join("script"))
            .arg(&raised)
            .status()
            .unwrap()
            .success()
    );
    let cluster = Cluster::with(&raised, &[], WEB, ON_ALPHA);
    let adjustment = |pid: &str| -> i32 {
        let text = cluster.on("alpha", &format!("cat /proc/{pid}/oom_score_adj"));
        text.trim().parse().unwrap()
    };
    assert_eq!(adjustment(WEB_PID), 900);
    for daemon in ["supervise", "crmd", "stonithd"] {
        eventually(daemon, || {
            adjustment(&format!("$(cat /run/systole/{daemon}.lock)")) <= 0
        });
    }
}

#[test]
#[ignore = "soak: reboots every node four times"]
fn an_agent_that_fails_everywhere_after_every_boot_does_not_keep_the_nodes_rebooting() {
    let Some(cluster) = serving("a fence loop") else {
        return;
    };
    cluster.on(
        "alpha",
        r"printf '#!/bin/sh\nexit 1\n' | install /dev/stdin /run/lab/agents/systole/Broken",
    );
    let broken = r#"<primitive id="broken" class="ocf" provider="systole" type="Broken"/>"#;
    // The node may be fenced before the tool has its answer.
    cluster
        .lab
        .sh("alpha", &format!("cibadmin -C -o resources -X '{broken}'"));
    eventually("a fencing", || cluster.fenced() > 0);
    let comes_to_rest = (0..8).any(|_| {
        let before = cluster.fenced();
        std::thread::sleep(std::time::Duration::from_secs(15));
        println!("{} requests to the device", cluster.fenced());
        cluster.fenced() == before
    });
    assert!(comes_to_rest);
    eventually("web runs", || cluster.places().contains_key("web"));
}
