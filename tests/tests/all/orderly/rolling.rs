//! A cluster that the last release has made is upgraded node by node while it is in use.
//!
//! `SYSTOLE_OLD_BIN` names the executable of that release; `cargo xtask test --full` builds it.

use serde_json::{Value, json};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    thread::{self, sleep},
    time::Duration,
};
use tests::{
    CommandLab, Wait,
    cluster::{Cluster, NODES},
    executable,
};

/// A service that tells every caller its secret parameter.
const TELLER: &str = r#"#!/bin/sh
pid=/run/resource-agents/teller
case $1 in
start)
	echo "start $(uname -n)" >>/run/lab/teller
	setsid perl -MIO::Socket::INET -e '$s = IO::Socket::INET->new(LocalPort => 7000, Listen => 9, ReuseAddr => 1) or die;
		while ($c = $s->accept) { print $c "$ENV{OCF_RESKEY_password}\n"; close $c }' >/dev/null 2>&1 &
	echo $! >$pid ;;
stop)
	[ -e $pid ] || exit 0
	echo "stop $(uname -n)" >>/run/lab/teller
	kill "$(cat $pid)"
	rm $pid ;;
monitor)
	[ -e $pid ] || exit 7
	kill -0 "$(cat $pid)" ;;
meta-data)
	echo '<resource-agent name="Teller"><version>1.1</version><parameters><parameter name="password"><content type="string"/></parameter></parameters><actions/></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

const RESOURCE: &str = r#"<primitive id="teller" class="ocf" provider="systole" type="Teller"><meta_attributes id="teller-meta"><nvpair id="teller-meta-target-role" name="target-role" value="Stopped"/></meta_attributes><operations><op id="teller-monitor" name="monitor" interval="1s"/></operations></primitive>"#;

/// Asks every node for the service, as a client with three addresses does.
const REQUEST: &str = "for node in gamma beta alpha; do timeout 10 bash -c \"cat </dev/tcp/$node/7000\" 2>/dev/null && break; done";

/// The parts of the configuration that the load does not change.
const SETTINGS: &str =
    "for part in nodes resources constraints rsc_defaults; do cibadmin --query --scope $part; done";

/// Time limit for each step.
const LIMIT: Duration = Duration::from_secs(120);

/// What clients and an administrator have done so far.
#[derive(Default)]
struct Load {
    served: AtomicUsize,
    lost: AtomicUsize,
    /// The number of configuration changes that were acknowledged.
    changes: AtomicUsize,
    ends: AtomicBool,
}

/// Ends the load, also if the test fails.
struct Ending<'a>(&'a Load);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.ends.store(true, SeqCst);
    }
}

struct Site {
    cluster: Cluster,
    load: Load,
}

#[test]
#[ignore = "slow: needs a build of the last release"]
fn a_cluster_of_the_last_release_is_upgraded_node_by_node() {
    let Some(old) = std::env::var_os("SYSTOLE_OLD_BIN").map(PathBuf::from) else {
        return println!(
            "skipped: rolling upgrade: SYSTOLE_OLD_BIN does not name the last release ('cargo xtask test --full' sets it)"
        );
    };
    let Some(new) = executable("rolling upgrade") else {
        return;
    };
    let site = Site::made_by(&old, &new);
    let (cluster, load) = (&site.cluster, &site.load);
    let settings = cluster.on("alpha", SETTINGS);
    let level = thread::scope(|scope| {
        let _ending = Ending(load);
        scope.spawn(|| site.request_until_the_end());
        scope.spawn(|| site.change_until_the_end());
        site.upgrade("beta");
        site.upgrade("alpha");
        let level = site.status("alpha")["feature_level"].clone();
        site.fail_over_from_gamma();
        assert_eq!(site.status("alpha")["feature_level"], level);
        site.upgrade("gamma");
        level
    });
    let is_raised = level != proto::FEATURE_LEVEL;
    for node in NODES {
        site.eventually("the feature level is this version's", || {
            site.status(node)["feature_level"] == proto::FEATURE_LEVEL
        });
        assert_eq!(cluster.on(node, SETTINGS), settings);
        site.check_nothing_is_lost(node);
    }
    assert_eq!(cluster.fenced(), 1);
    if is_raised {
        site.check_the_old_program_is_refused();
    }
    println!(
        "{} requests served, {} lost in the failover, {} changes",
        load.served.load(SeqCst),
        load.lost.load(SeqCst),
        load.changes.load(SeqCst)
    );
}

#[test]
#[ignore = "slow: needs a build of the last release"]
fn a_cluster_goes_back_to_the_last_release_while_the_level_is_held() {
    let Some(old) = std::env::var_os("SYSTOLE_OLD_BIN").map(PathBuf::from) else {
        return println!("skipped: going back: SYSTOLE_OLD_BIN does not name the last release");
    };
    let Some(new) = executable("going back") else {
        return;
    };
    let site = Site::made_by(&old, &new);
    let cluster = &site.cluster;
    cluster.run("crm_attribute --name hold-feature-level --update true");
    thread::scope(|scope| {
        let _ending = Ending(&site.load);
        scope.spawn(|| site.request_until_the_end());
        scope.spawn(|| site.change_until_the_end());
        for program in ["new", "crmd"] {
            for node in NODES {
                site.install(program, node);
            }
        }
    });
    for node in NODES {
        site.check_nothing_is_lost(node);
        // A node that cannot read its log would hide that by fetching another's.
        let log = cluster.lab.log(node);
        assert!(!log.contains("is damaged"), "{log}");
    }
}

impl Site {
    fn made_by(old: &Path, new: &Path) -> Self {
        let lab = CommandLab::up(old, &["--guests", "1"]);
        let shared = lab.dir().join("shared");
        fs::copy(new, shared.join("new")).unwrap();
        fs::copy(old, shared.join("crmd")).unwrap();
        let agent = shared.join("agents/systole/Teller");
        fs::write(&agent, TELLER).unwrap();
        fs::set_permissions(agent, PermissionsExt::from_mode(0o755)).unwrap();
        let cluster = Cluster { lab };
        cluster.add(RESOURCE);
        for command in [
            "cibsecret set teller password sesame",
            "crm_resource -r teller --move --node gamma",
            "crm_resource -r teller --meta --set-parameter target-role --parameter-value Started",
            "crm_resource --wait && crm_resource -r teller --clear && crm_resource --wait",
            "systole fence disable --node beta --for 2h --reason 'new switches'",
        ] {
            cluster.on("alpha", command);
        }
        let load = Load::default();
        let site = Self { cluster, load };
        site.eventually("the service answers", || site.is_served());
        site
    }

    fn is_served(&self) -> bool {
        self.cluster.lab.sh("guest1", REQUEST).text == "sesame\n"
    }

    fn request_until_the_end(&self) {
        let load = &self.load;
        while !load.ends.load(SeqCst) {
            let count = if self.is_served() {
                &load.served
            } else {
                &load.lost
            };
            count.fetch_add(1, SeqCst);
        }
    }

    /// Makes numbered changes, through each node in turn. One that is not acknowledged is tried at the next node.
    fn change_until_the_end(&self) {
        let load = &self.load;
        for node in NODES.iter().cycle().take_while(|_| !load.ends.load(SeqCst)) {
            let number = load.changes.load(SeqCst);
            let change =
                format!("crm_attribute --type op_defaults --name change-{number} --update made");
            if self.cluster.lab.sh(node, &change).code == Some(0) {
                load.changes.fetch_add(1, SeqCst);
            }
            sleep(Duration::from_millis(200));
        }
    }

    fn upgrade(&self, node: &str) {
        self.install("new", node);
    }

    /// Installs a program of the lab's shared folder on one node. No service may notice.
    fn install(&self, program: &str, node: &str) {
        let before = self.disturbances();
        let switch = format!(
            "mount --bind /run/lab/{program} /run/lab/bin/systole && systole cluster restart && \
             for d in supervise crmd stonithd; do cmp /proc/$(cat /run/systole/$d.lock)/exe /run/lab/{program} || exit; done"
        );
        self.cluster.on(node, &switch);
        self.carry_on();
        assert_eq!(self.disturbances(), before, "by {program} on {node}");
    }

    /// The starts and stops of services, the fencings and the lost requests so far.
    fn disturbances(&self) -> impl PartialEq + std::fmt::Debug + use<> {
        let teller = fs::read_to_string(self.cluster.lab.dir().join("shared/teller"));
        let lost = self.load.lost.load(SeqCst);
        (
            self.cluster.events(0),
            teller.unwrap(),
            self.cluster.fenced(),
            lost,
        )
    }

    /// Waits until all nodes are members, and the cluster has served some more requests and changes.
    fn carry_on(&self) {
        self.eventually("all nodes are online", || {
            let status = self.status("beta");
            let members = status["members"].as_array().into_iter().flatten();
            members.filter(|m| m["state"] == "online").count() == NODES.len()
        });
        for count in [&self.load.served, &self.load.changes] {
            let enough = count.load(SeqCst) + 15;
            self.eventually("the load continues", || count.load(SeqCst) >= enough);
        }
    }

    /// The only node with the old program dies with the service, and boots with the old program.
    fn fail_over_from_gamma(&self) {
        let status = self.status("alpha");
        if status["feature_level"] != proto::FEATURE_LEVEL {
            assert_eq!(status["feature_level_held_back_by"], json!(["gamma"]));
        }
        self.cluster.lab.must("kill", &["gamma"]);
        self.eventually("gamma is fenced", || self.cluster.fenced() == 1);
        self.eventually("the service answers again", || self.is_served());
        self.carry_on();
        assert_eq!(self.cluster.places().len(), 3);
    }

    fn check_nothing_is_lost(&self, node: &str) {
        let on = |command| self.cluster.on(node, command);
        let made = on("cibadmin --query --scope op_defaults");
        for number in 0..self.load.changes.load(SeqCst) {
            assert!(
                made.contains(&format!("\"change-{number}\"")),
                "{number}: {made}"
            );
        }
        assert_eq!(on("cibsecret get teller password"), "sesame\n");
        let pause = self.cluster.lab.sh(node, "systole fence status").text;
        assert!(pause.contains("new switches"), "{pause}");
        let history = on("systole history --json");
        for part in ["teller", "new switches", "change-1", "fence-lab"] {
            assert!(history.contains(part), "no {part} on {node}: {history}");
        }
    }

    fn check_the_old_program_is_refused(&self) {
        let cluster = &self.cluster;
        let token = cluster.on("alpha", "systole cluster token");
        let mut lines = token.lines().map(str::trim);
        let join = lines
            .find(|l| l.starts_with("systole cluster join"))
            .unwrap();
        let joined = cluster.lab.sh("guest1", join);
        assert!(joined.text.contains("upgrade 'guest1'"), "{joined:?}");

        cluster.on("gamma", "systole cluster stop");
        cluster
            .lab
            .sh("gamma", "timeout 30 /run/lab/crmd")
            .ends(78, &[]);
        cluster.on("gamma", "systole cluster start");
        self.check_nothing_is_lost("gamma");
    }

    fn status(&self, node: &str) -> Value {
        let status = self.cluster.lab.sh(node, "systole cluster status --json");
        serde_json::from_str(&status.text).unwrap_or_default()
    }

    fn eventually(&self, what: &str, look: impl FnMut() -> bool) {
        let tail = "tail -n 60 /run/node/log/systole.log";
        let log = |node| self.cluster.lab.sh(node, tail).text;
        let wait = Wait::up_to(LIMIT).every_ms(200);
        wait.until_or_show(what, look, || NODES.map(log).join("\n"));
    }
}
