//! Tests clusters that form from `corosync.conf` and `authkey`. The steps are those of pcs, and of automation that writes the files.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use std::fs;
use tests::{
    CommandLab, Ended,
    cluster::{NODES, eventually},
    executable,
};

const ALL: &str = "alpha beta gamma";
const KEY: &str = "$SYSTOLE_ROOT/etc/corosync/authkey";
const CONF: &str = "$SYSTOLE_ROOT/etc/corosync/corosync.conf";
const CIB_DIR: &str = "$SYSTOLE_ROOT/var/lib/pacemaker/cib";

/// Three machines without a cluster.
struct Machines(CommandLab);

impl Machines {
    fn boot(test: &str) -> Option<Self> {
        let machines = Self(CommandLab::up(&executable(test)?, &["--bare"]));
        machines.0.on(
            "alpha",
            "systole corosync-keygen --key-file /run/lab/authkey",
        );
        Some(machines)
    }

    /// Writes the node list, and the key too if the machine has none.
    fn write(&self, node: &str, listed: &str) {
        let section = |name: &str| {
            let id = NODES.iter().position(|it| *it == name).unwrap() + 1;
            format!("node {{\nring0_addr: 192.0.2.{id}\nname: {name}\nnodeid: {id}\n}}\n")
        };
        let nodes = String::from_iter(listed.split(' ').map(section));
        let text =
            format!("totem {{\ncluster_name: shop\ntoken: 9000\n}}\nnodelist {{\n{nodes}}}\n");
        let key = format!("test -e {KEY} || cp -a /run/lab/authkey {KEY}");
        self.0.on(
            node,
            &format!("mkdir -p {CIB_DIR} $(dirname {CONF}) && echo '{text}' >{CONF} && {key}"),
        );
    }

    /// Does what the unit does.
    fn start(&self, node: &str) {
        self.0.on(
            node,
            "setsid systole supervise >/run/node/supervise.log 2>&1 </dev/null &",
        );
    }

    fn fails_to_start(&self, node: &str, words: &str) {
        self.0.sh(node, "systole supervise").ends(78, &[words]);
    }

    fn form(&self, listed: &str) {
        for node in listed.split(' ') {
            self.write(node, listed);
            self.start(node);
        }
        self.are_online(listed);
    }

    fn status(&self, node: &str) -> Ended {
        self.0.sh(node, "crm_mon -1")
    }

    /// Waits until the tools of a node say this about why it has no cluster.
    #[track_caller]
    fn waits(&self, node: &str, words: &str) {
        eventually(words, || self.status(node).text.contains(words));
        // pcs keeps waiting only after this code.
        self.status(node).ends(102, &[]);
    }

    #[track_caller]
    fn are_online(&self, nodes: &str) {
        let line = format!("Online: [ {nodes} ]");
        eventually(&line, || {
            nodes
                .split(' ')
                .all(|node| self.status(node).text.contains(&line))
        });
    }

    /// Does what `pcs cluster destroy` does on one node.
    fn destroy(&self, node: &str) {
        self.0.on(
            node,
            &format!("systole cluster stop && rm -f {CONF} {KEY} {CIB_DIR}/cib.*"),
        );
    }

    fn option(&self, node: &str, name: &str) -> String {
        let value = self.0.sh(
            node,
            &format!("crm_attribute --quiet --query --name {name}"),
        );
        value.text.trim().to_owned()
    }

    fn log(&self, node: &str) -> String {
        fs::read_to_string(self.0.dir().join(format!("nodes/{node}/supervise.log"))).unwrap()
    }
}

#[test]
fn a_cluster_forms_only_when_every_listed_node_has_the_key_and_the_same_list() {
    let Some(machines) = Machines::boot("forming") else {
        return;
    };
    let lab = &machines.0;
    NODES.iter().for_each(|node| machines.write(node, ALL));
    lab.on("gamma", &format!("rm {KEY}"));
    machines.fails_to_start("gamma", "authkey: no such file");
    let of_pacemaker =
        "<cib><configuration><resources><primitive/></resources></configuration></cib>";
    lab.on("beta", &format!("echo '{of_pacemaker}' >{CIB_DIR}/cib.xml"));
    machines.fails_to_start("beta", "systole migrate");
    lab.on("beta", &format!("rm {CIB_DIR}/cib.xml"));

    lab.on("beta", &format!("sed -i 's/192.0.2.2/192.0.2.22/' {CONF}"));
    machines.start("beta");
    machines.waits("beta", "this host does not have the address 192.0.2.22");
    machines.write("beta", ALL);
    eventually("beta gives up", || {
        machines.log("beta").contains("start the node again")
    });

    machines.start("alpha");
    machines.start("beta");
    machines.waits("alpha", "gamma: it has not been started");
    lab.sh("alpha", "systole cluster init")
        .ends(1, &["systemctl stop"]);
    lab.on("gamma", "systole corosync-keygen");
    machines.start("gamma");
    machines.waits("gamma", "alpha: the two nodes have different keys");
    machines.waits("alpha", "gamma: the two nodes have different keys");
    machines.write("gamma", "beta gamma");
    lab.on("gamma", &format!("cp /run/lab/authkey {KEY}"));
    machines.waits(
        "alpha",
        "gamma: its corosync.conf describes shop (beta, gamma)",
    );

    machines.write("gamma", ALL);
    machines.are_online(ALL);
    eventually("the token is the stall tolerance", || {
        machines.option("gamma", "stall-tolerance") == "9650ms"
    });
    // pcsd runs the tools as hacluster, and pcs clears their environment.
    lab.on("beta", "env -i CIB_user=hacluster $(which crm_mon) -1");
    let written = lab.on("beta", &format!("cat {CONF}"));
    assert!(written.contains("token: 9000"), "{written}");
}

#[test]
#[ignore = "needs a lab"]
fn no_cluster_forms_beside_a_real_pacemaker_but_a_member_starts() {
    let Some(machines) = Machines::boot("beside Pacemaker") else {
        return;
    };
    let lab = &machines.0;
    let pretend = |node: &str, place: &str, name: &str| {
        let program = format!("/run/node/{name}");
        let start = format!("setsid -f {place} {program} 1h >/dev/null 2>&1 </dev/null");
        lab.on(node, &format!("cp /bin/sleep {program}; {start}"));
        let is_running = format!("pgrep -f '^{program} '");
        eventually(name, || lab.sh(node, &is_running).code == Some(0));
    };
    machines.write("alpha", "alpha");
    pretend("alpha", "", "corosync");
    machines.fails_to_start("alpha", "corosync (process ");
    lab.on("alpha", "kill $(pgrep -x corosync)");

    // Pacemaker daemons in a container (another PID namespace) must not block forming a cluster or running an agent by hand.
    for name in ["pacemakerd", "pacemaker-execd"] {
        pretend("alpha", "unshare --pid --fork", name);
    }
    let agent = &format!("ocf-runner start {}", lab.share("agent", "#!/bin/sh\n"));
    lab.on("alpha", agent);
    machines.form("alpha");

    pretend("beta", "", "pacemaker-execd");
    lab.sh("beta", agent).ends(107, &["--force"]);
    lab.on("beta", "systole cluster init --address 192.0.2.2");
    for start in ["start", "start --foreground"] {
        let refusal = lab.sh("beta", &format!("systole cluster {start}"));
        refusal.ends(1, &["pacemaker-execd (process ", "systole migrate"]);
    }
    machines.fails_to_start("beta", "Stop the old cluster first");

    lab.on("alpha", "systole cluster stop");
    pretend("alpha", "", "corosync");
    lab.on("alpha", "systole cluster start");
    machines.are_online("alpha");

    pretend("gamma", "", "corosync");
    let join = lab.on("alpha", "systole cluster token 2>/dev/null");
    let join = format!("{} --witness --address 192.0.2.3", join.trim());
    lab.on("gamma", &format!("{join} && systole cluster start"));
}

#[test]
#[ignore = "needs a lab"]
fn what_is_done_to_corosync_and_pacemakerd_is_done_to_the_daemons() {
    let Some(machines) = Machines::boot("stand-ins") else {
        return;
    };
    let (lab, pair) = (&machines.0, "alpha beta");
    machines.form(pair);
    let holds = |test: &str| eventually(test, || lab.sh("beta", test).code == Some(0));
    let (crmd, supervisor) = ("pgrep -f '^crmd --config'", "pgrep -f '^systole supervise'");
    let one_of_each = "[ $(pgrep -cx corosync) = 1 ] && [ $(pgrep -cx pacemakerd) = 1 ]";
    let signal = |kind: &str, names: &str| {
        holds(one_of_each);
        lab.on("beta", &format!("kill -{kind} $(pgrep -x '{names}')"));
    };
    lab.on("beta", "systole cluster restart");
    let first = lab.on("beta", crmd);

    let harmless = lab.on("beta", "pgrep -x corosync");
    signal("USR2", "corosync");
    holds(&format!("[ ! -e /proc/{} ]", harmless.trim()));
    signal("STOP", "corosync");
    holds(&format!("grep -q stopped /proc/$({crmd})/status"));
    signal("CONT", "corosync");
    holds(&format!("! grep -q stopped /proc/$({crmd})/status"));

    signal("KILL", "pacemakerd");
    holds(&format!("! {supervisor} && ! pgrep -x corosync"));
    machines.start("beta");
    holds(one_of_each);
    assert_eq!(lab.on("beta", crmd), first);

    signal("KILL", "corosync|pacemakerd");
    holds("! pgrep -f '^(crmd|stonithd) --config'");
    lab.on("beta", "systole cluster start");
    machines.are_online(pair);

    signal("TERM", "pacemakerd");
    holds(&format!(
        "! {supervisor} && ! {crmd} && ! pgrep -x corosync"
    ));
    eventually("beta has left", || {
        machines.status("alpha").text.contains("OFFLINE: [ beta ]")
    });

    // If the supervisor gets SIGTERM while crmd and stonithd are down, the node must still leave the cluster cleanly.
    machines.start("beta");
    machines.are_online(pair);
    signal("KILL", "corosync");
    holds("! pgrep -f '^(crmd|stonithd) --config'");
    lab.on("beta", &format!("kill -TERM $({supervisor})"));
    holds(&format!("! {supervisor} && ! {crmd}"));
    eventually("beta has left again", || {
        machines.status("alpha").text.contains("OFFLINE: [ beta ]")
    });
}

#[test]
fn a_removed_node_stays_out_until_a_member_reloads_a_list_that_has_it() {
    let Some(machines) = Machines::boot("forming") else {
        return;
    };
    let lab = &machines.0;
    machines.form("alpha beta");
    machines.write("gamma", ALL);
    machines.start("gamma");
    machines.waits("gamma", "has no node 'gamma' at 192.0.2.3");
    machines.write("beta", ALL);
    machines.are_online(ALL);

    lab.on("gamma", "systole cluster leave");
    let remove_again = "crm_node --force --remove gamma";
    lab.sh("beta", remove_again).ends(105, &["no node 'gamma'"]);
    lab.on("beta", &format!("CIB_user=hacluster {remove_again}"));
    machines.start("gamma");
    machines.waits("gamma", "beta: a node has been removed");
    lab.on("beta", "systole cluster restart");
    machines.are_online("alpha beta");
    machines.waits("gamma", "beta: a node has been removed");
    lab.sh("beta", "systole corosync-cfgtool -R")
        .ends(0, &["gamma may join now"]);
    machines.are_online(ALL);
}

#[test]
fn a_reinstalled_founder_waits_for_its_cluster_and_only_destroy_ends_that() {
    let Some(machines) = Machines::boot("forming") else {
        return;
    };
    let (lab, pair) = (&machines.0, "alpha beta");
    machines.form(pair);
    lab.on("alpha", "crm_attribute --name owner --update shop");
    lab.on(
        "alpha",
        "systole cluster stop && rm -r $SYSTOLE_CONFIG $SYSTOLE_ROOT/etc $SYSTOLE_ROOT/var/lib",
    );
    lab.on("beta", "systole cluster stop");
    machines.write("alpha", pair);
    machines.start("alpha");
    machines.waits("alpha", "beta: it has not been started");
    machines.start("beta");
    machines.are_online(pair);
    assert_eq!(machines.option("alpha", "owner"), "shop");

    // Neither sign of a destroyed cluster is enough.
    for sign in [
        format!("touch -d tomorrow {KEY}"),
        format!("rm {CIB_DIR}/cib.*"),
    ] {
        lab.on("alpha", &format!("systole cluster stop && {sign}"));
        machines.start("alpha");
        machines.are_online(pair);
        assert!(!machines.log("alpha").contains("destroyed"));
    }

    // Nor are both, on a node that runs.
    lab.on(
        "alpha",
        &format!("touch {KEY} && rm {CIB_DIR}/cib.* && systole cluster stop"),
    );
    machines.start("alpha");
    machines.are_online(pair);
    assert!(!machines.log("alpha").contains("destroyed"));

    lab.on("beta", &format!("cp -a {KEY} /run/lab/authkey"));
    machines.destroy("alpha");
    machines.destroy("beta");
    machines.fails_to_start("alpha", "does not belong to a cluster");
    machines.form(pair);
    assert_ne!(machines.option("alpha", "owner"), "shop");
    lab.on(
        "beta",
        "grep -q owner $SYSTOLE_ROOT/var/lib/systole/earlier/1/cib.xml",
    );
}

#[test]
#[ignore = "needs a lab"]
fn a_node_that_lost_its_disk_in_a_blackout_returns_by_itself() {
    for listed in ["alpha beta", ALL] {
        let Some(machines) = Machines::boot("forming") else {
            return;
        };
        let (lab, nodes) = (&machines.0, Vec::from_iter(listed.split(' ')));
        machines.form(listed);
        lab.on("alpha", "crm_attribute --name owner --update shop");
        // There is no fence device, so nothing but its new boot can show that the former beta is down.
        nodes
            .iter()
            .for_each(|node| lab.must("off", &[node, "--keep"]));
        let disk = lab.dir().join("nodes/beta");
        fs::remove_file(disk.join("etc/systole.toml")).unwrap();
        for folder in ["root/etc", "root/var/lib"] {
            fs::remove_dir_all(disk.join(folder)).unwrap();
        }
        nodes.iter().for_each(|node| lab.must("on", &[node]));
        eventually("beta has booted", || lab.sh("beta", "true").code == Some(0));
        machines.write("beta", listed);
        machines.start("beta");
        machines.are_online(listed);
        assert_eq!(machines.option("beta", "owner"), "shop");
    }
}

#[test]
#[ignore = "needs a lab"]
fn a_node_goes_on_with_a_member_that_has_joined_in_its_absence() {
    let Some(machines) = Machines::boot("forming") else {
        return;
    };
    let lab = &machines.0;
    machines.form("alpha beta");
    lab.on("beta", "systole cluster stop");
    ["alpha", "gamma"]
        .iter()
        .for_each(|node| machines.write(node, ALL));
    machines.start("gamma");
    machines.are_online("alpha gamma");
    lab.on("gamma", "crm_attribute --name owner --update shop");
    NODES
        .iter()
        .for_each(|node| lab.must("off", &[node, "--keep"]));
    ["beta", "gamma"]
        .iter()
        .for_each(|node| lab.must("on", &[node]));
    eventually("the two wait only for a proof about alpha", || {
        let status = lab.sh("beta", "systole status").text;
        status.contains("A majority of the members is up")
    });
    lab.on("beta", "stonith_admin --confirm alpha");
    machines.are_online("beta gamma");
    assert_eq!(machines.option("beta", "owner"), "shop");
}

#[test]
fn automation_reloads_at_once_and_removes_the_cluster_but_not_the_key() {
    let Some(machines) = Machines::boot("forming by automation") else {
        return;
    };
    let (lab, pair) = (&machines.0, "alpha beta");
    machines.write("alpha", pair);
    lab.on("alpha", &format!("chmod 644 {KEY}"));
    machines.fails_to_start("alpha", "chmod 400");
    lab.on("alpha", &format!("chmod 400 {KEY} && systole corosync -t"));
    machines.start("alpha");
    machines.waits("alpha", "beta: it has not been started");
    lab.on("alpha", "systole corosync-cfgtool -R");
    machines.write("beta", pair);
    machines.start("beta");
    while machines.status("alpha").code != Some(0) {
        lab.on("alpha", "systole corosync-cfgtool -R");
    }
    machines.are_online(pair);
    let status = lab.sh("alpha", &format!("chmod 644 {KEY} && systole status"));
    tests::assert_has(&status.text, "Other users can read");

    // The first is a purge of the packages of Pacemaker and Corosync.
    let stop = format!("chmod 400 {KEY} && systole cluster stop");
    for deleted in [format!("-r {CONF} {CIB_DIR}"), CONF.to_owned()] {
        lab.on("alpha", &format!("{stop} && rm {deleted}"));
        machines.start("alpha");
        machines.are_online(pair);
        machines.write("alpha", pair);
    }
    lab.on("alpha", &format!("{stop} && rm {CONF} {CIB_DIR}/cib*"));
    machines.fails_to_start("alpha", "was destroyed");
}

/// Automation keeps the key, and does not start the unit between the two clusters.
#[test]
#[ignore = "needs a lab"]
fn a_cluster_that_replaces_a_removed_one_is_empty() {
    let Some(machines) = Machines::boot("a second cluster") else {
        return;
    };
    let lab = &machines.0;
    machines.form("alpha");
    lab.on("alpha", "crm_attribute --name from-the-first --update yes");
    let ask = || lab.sh("alpha", "crm_attribute --name from-the-first --query");
    for (deleted, code) in [
        (CONF.to_owned(), 0),
        (format!("{CONF} {CIB_DIR}/cib*"), 105),
    ] {
        lab.on("alpha", &format!("systole cluster stop && rm {deleted}"));
        machines.form("alpha");
        ask().ends(code, &[]);
    }
}
