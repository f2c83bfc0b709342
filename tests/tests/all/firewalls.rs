//! Tests that a migration notices a firewall before it stops anything, and that the commands which it prints open that firewall.

#![allow(clippy::unwrap_used)] // nothing here but tests

use std::{path::Path, thread};
use tests::{CommandLab, Ended, assert_has, cluster::eventually, executable, is_root};

const OLD_CLUSTER: &str = r#"cd /run/lab && mkdir -p old/etc/corosync old/var/lib/pacemaker/cib &&
printf 'nodelist {\nnode {\nname: alpha\nring0_addr: 192.0.2.1\n}\nnode {\nname: beta\nring0_addr: 192.0.2.2\n}\n}\n' >old/etc/corosync/corosync.conf &&
echo '<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/><nodes/>
<resources><primitive id="bmc" class="stonith" type="fence_ipmilan"/></resources><constraints/></configuration></cib>' >old/var/lib/pacemaker/cib/cib.xml"#;
const MIGRATE: &str = "systole migrate --from /run/lab/old --write /run/node/new.xml";
const CHECK: &str = "systole cluster check-ports 192.0.2.1 192.0.2.2";

fn pair(test: &str) -> Option<CommandLab> {
    let lab = CommandLab::up(&executable(test)?, &["--bare", "--nodes", "2"]);
    lab.on("alpha", OLD_CLUSTER);
    Some(lab)
}

fn check_on_both(lab: &CommandLab, options: &str) -> [Ended; 2] {
    thread::scope(|scope| {
        let check = |node| scope.spawn(move || lab.sh(node, &format!("{CHECK} {options}")));
        ["alpha", "beta"].map(check).map(|it| it.join().unwrap())
    })
}

/// beta has a firewall that rejects. Returns the commands that have opened it.
fn follow_the_steps(lab: &CommandLab, tool: &str) -> String {
    let seen_from_alpha = lab.on("alpha", MIGRATE);
    assert_has(&seen_from_alpha, "CANNOT REACH 192.0.2.2 on TCP port 5560");
    let steps = lab.on("beta", MIGRATE);
    assert!(!steps.contains("CANNOT REACH"), "{steps}");
    let (before_the_stop, _) = steps.split_once("systemctl stop").unwrap();
    assert_has(before_the_stop, CHECK);
    let lines = before_the_stop.lines().map(str::trim);
    let commands = Vec::from_iter(lines.filter(|line| line.starts_with(tool)));

    let [alpha, beta] = check_on_both(lab, "--timeout 1");
    alpha.ends(1, &["cannot reach 192.0.2.2 on TCP port 5560, 5561"]);
    beta.ends(1, &["192.0.2.1 has not reached this machine"]);
    beta.ends(1, &commands);

    for command in &commands {
        lab.on("beta", command);
    }
    for ended in check_on_both(lab, "") {
        ended.ends(0, &["reach each other"]);
    }
    commands.join("\n")
}

#[test]
#[ignore = "needs a lab"]
fn every_chain_of_nftables_is_opened() {
    let Some(lab) = pair("a migration behind nftables") else {
        return;
    };
    for (table, chain) in [("inet wall", "in"), ("ip second", "gate")] {
        lab.on("beta", &format!(
            "nft 'add table {table}; add chain {table} {chain} {{ type filter hook input priority 0; \
             tcp dport 5000-6000 reject with icmp type admin-prohibited; }}'"
        ));
    }
    assert_eq!(follow_the_steps(&lab, "nft ").lines().count(), 2);
}

#[test]
#[ignore = "slow: needs a lab and firewalld"]
fn the_right_zone_of_firewalld_is_opened_for_good() {
    let test = "a migration behind firewalld";
    if !is_root() || !Path::new("/usr/sbin/firewalld").exists() {
        return println!("skipped: {test}: needs root and firewalld");
    }
    let Some(lab) = pair(test) else {
        return;
    };
    lab.on(
        "beta",
        "mkdir -p /run/dbus /run/node/firewalld && cp /etc/firewalld/firewalld.conf /run/node/firewalld/ && dbus-daemon --system --fork && \
         (setsid firewalld --nofork --nopid --system-config /run/node/firewalld --log-file /run/node/firewalld.log >/dev/null 2>&1 </dev/null &)",
    );
    eventually("firewalld runs", || {
        lab.sh("beta", "firewall-cmd --state").code == Some(0)
    });
    lab.on(
        "beta",
        "firewall-cmd --permanent --zone=work --add-source=192.0.2.0/24 && \
         firewall-cmd --permanent --zone=work --add-service=high-availability && firewall-cmd --reload",
    );
    assert_has(&follow_the_steps(&lab, "firewall-cmd "), "--zone=work");
    lab.on(
        "beta",
        "firewall-cmd --reload && firewall-cmd --zone=work --query-port=5563/tcp",
    );
}
