//! Tests `systole service` and `systole compare`, and plays the example of each template in a fresh lab.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // nothing here but tests

use serde_json::Value;
use std::{fs, path::Path, process::Command, time::Duration};
use tests::{
    CommandLab,
    cluster::{NODES, eventually},
    executable,
    hosts::Hosts,
    is_root,
    reader::{Reader, steps},
    run,
};

const AGENTS: &str = "/usr/lib/ocf/resource.d/heartbeat/Dummy";
const CLUSTER: &str = include_str!("../../../examples/three-nodes/cib.xml");

/// A page with four steps: prepare, add, kill the node, remove.
struct Example<'a> {
    page: &'static str,
    service: &'static str,
    needs: &'a [&'a str],
    /// What a client sees after the second step, and after the third.
    seen: [&'static str; 2],
    /// A part of the command line of its processes, or of its address.
    sign: &'static str,
}

impl Example<'_> {
    fn play(&self) {
        let Some(program) = executable(self.page) else {
            return;
        };
        if !is_root() || !self.needs.iter().all(|file| Path::new(file).exists()) {
            println!("skipped: {}: needs root and {:?}", self.page, self.needs);
            return;
        }
        let reader = Reader::new(&program);
        let step = |commands: &str, seen: &[&str]| {
            let output = reader.types(commands);
            println!("{commands}\n{output}");
            for words in seen {
                assert!(output.contains(words), "'{words}' is not in:\n{output}");
            }
        };
        let ask = |command: &str| reader.types(&format!("systole lab exec alpha {command}"));
        let [prepare, add, kill, remove]: [String; 4] = steps(self.page).try_into().unwrap();
        step(&prepare, &[]);
        let before = ask("cibadmin --query --scope configuration");
        let checked = "Checked on alpha, beta, gamma: what it needs is present and the same";
        step(&add, &[checked, " runs on ", self.seen[0]]);
        let first = node_of(&ask("systole service list --json"));
        assert!(!self.signs(&reader).is_empty(), "no {}", self.sign);
        step(&kill, &[self.seen[1]]);
        eventually("the node is back", || {
            ask("crm_mon -1").contains("Online: [ alpha beta gamma ]")
        });
        ask("crm_resource --wait");
        assert_ne!(node_of(&ask("systole service list --json")), first);
        step(&remove, &["was stopped and removed"]);
        if self.sign == "redis-server" {
            // Its data stays, and with it the agent's note of the last primary.
            ask(r#"cibadmin --delete --xml-text '<cluster_property_set id="redis_replication"/>'"#);
        }
        assert_eq!(ask("cibadmin --query --scope configuration"), before);
        let status = ask("cibadmin --query --scope status");
        for trace in [format!("\"{}", self.service), format!("-{}", self.service)] {
            assert!(!status.contains(&trace), "{trace} is in:\n{status}");
        }
        assert_eq!(self.signs(&reader), [""; 0]);
    }

    /// Returns the addresses and processes of all nodes that show the sign.
    fn signs(&self, reader: &Reader) -> Vec<String> {
        let look = |node| {
            reader.types(&format!(
                "systole lab exec {node} sh -c 'ip address; ps axww'"
            ))
        };
        let all = NODES.map(look).concat();
        let lines = all.lines().filter(|line| line.contains(self.sign));
        lines.map(str::to_owned).collect()
    }
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|e| panic!("{e}: {text}"))
}

fn node_of(list: &str) -> String {
    let service = &json(list)["services"][0];
    assert_eq!(service["runs"], true, "{list}");
    service["node"].as_str().unwrap().to_owned()
}

#[test]
#[ignore = "needs a lab"]
fn a_web_server() {
    Example {
        page: "examples/web-server/README.md",
        service: "site",
        needs: &[AGENTS, "/usr/sbin/apache2", "/usr/bin/curl"],
        seen: ["HTTP/1.1 200 OK"; 2],
        sign: "apache2",
    }
    .play();
}

#[test]
#[ignore = "needs a lab"]
fn an_address() {
    Example {
        page: "examples/address/README.md",
        service: "front",
        needs: &["/usr/bin/ping"],
        seen: ["1 received"; 2],
        sign: "192.0.2.100",
    }
    .play();
}

#[test]
#[ignore = "needs a lab"]
fn a_job() {
    Example {
        page: "examples/job/README.md",
        service: "report",
        needs: &[],
        seen: ["it ran on 1 node", "followed"],
        sign: "job-report",
    }
    .play();
}

#[test]
#[ignore = "needs a lab"]
fn redis() {
    Example {
        page: "examples/redis/service.md",
        service: "cache",
        needs: &[AGENTS, "/usr/bin/redis-server"],
        seen: ["OK\n2", "hello"],
        sign: "redis-server",
    }
    .play();
}

#[test]
#[ignore = "needs a lab"]
fn postgresql() {
    Example {
        page: "examples/postgresql/service.md",
        service: "db",
        needs: &[
            AGENTS,
            &format!("{}/pg_ctl", tests::debian::postgresql_programs()),
        ],
        seen: ["SELECT 1", "hello"],
        sign: "postgres",
    }
    .play();
}

#[test]
#[ignore = "needs a lab"]
fn nfs() {
    Example {
        page: "examples/nfs/README.md",
        service: "files",
        needs: &[
            AGENTS,
            "/usr/bin/ganesha.nfsd",
            "/usr/bin/nfs-cp",
            "/dev/loop-control",
        ],
        seen: ["copied 6 bytes", "hello"],
        sign: "ganesha",
    }
    .play();
}

#[test]
#[ignore = "needs a lab"]
fn a_virtual_machine() {
    Example {
        page: "examples/virtual-machine/README.md",
        service: "tiny",
        needs: &[AGENTS, "/usr/sbin/libvirtd", "/usr/bin/qemu-system-x86_64"],
        seen: ["*", "**"],
        sign: "guest=tiny",
    }
    .play();
}

#[test]
#[ignore = "slow: needs a lab"]
fn what_differs_is_refused_found_and_alerted() {
    let Some(program) = executable("compare") else {
        return;
    };
    let lab = CommandLab::up(&program, &["--guests", "1"]);
    let alpha = |command: &str| lab.sh("alpha", command);
    let before = alpha("cibadmin --query --scope configuration").text;
    let address = |ip| alpha(&format!("systole service add front --address {ip}"));
    address("10.9.9.9").ends(78, &["no interface of this node is in the network"]);
    address("192.0.2.2").ends(
        78,
        &[
            "On beta: front cannot start: 192.0.2.2 is already",
            "in use by another machine",
        ],
    );

    lab.sh(
        "alpha",
        "echo '<domain><name>x</name></domain>' >/run/lab/x.xml",
    );
    alpha("systole service add vm --config /run/lab/x.xml").ends(78, &["libvirt does not answer"]);

    let write = |node, text| {
        lab.sh(
            node,
            &format!("echo {text} >/run/node/task; chmod +x /run/node/task"),
        )
    };
    let add = "systole service add task --every 1s --command /run/node/task";
    write("alpha", "true");
    write("beta", "true");
    alpha(add).ends(
        78,
        &["/run/node/task is missing on gamma: task cannot start there"],
    );
    assert_eq!(alpha("cibadmin --query --scope configuration").text, before);
    write("gamma", "true");
    alpha(add).ends(0, &["task runs on"]);
    alpha("systole compare").ends(0, &["the same on alpha, beta, gamma"]);

    let agent = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../agents/alerts/alert_file.sh"
    );
    lab.sh("alpha", "install -m 666 /dev/null /run/lab/alerts");
    fs::copy(agent, lab.dir().join("shared/alert")).unwrap();
    alpha("systole compare --every 2s --alert /run/lab/alert --recipient /run/lab/alerts")
        .succeeds();
    write("gamma", ":");
    let differs = "/run/node/task differs between alpha, beta and gamma";
    alpha("systole compare").ends(1, &[differs]);
    let found = json(&alpha("systole compare --json 2>/dev/null").text);
    assert_eq!(found["findings"][0]["nodes"], serde_json::json!(["gamma"]));
    let alerts = || alpha("cat /run/lab/alerts").text;
    eventually("the alert is sent", || alerts().contains(differs));
    eventually("status shows it", || {
        alpha("systole status").text.contains(differs)
    });
    write("gamma", "true");
    eventually("the alert is withdrawn", || {
        alerts().contains("differs of gamma is ''")
    });

    alpha("systole compare --never").succeeds();
    alpha("systole service remove task").succeeds();
    assert_eq!(alpha("cibadmin --query --scope configuration").text, before);

    alpha(
        "crm_resource --move --resource database --node beta; crm_resource --ban --resource database --node alpha",
    );
    alpha("crm_resource --ban --resource database --node gamma; crm_resource --wait");
    let pinned = alpha("systole service add task --with database --every 1h --command true");
    pinned.ends(0, &["If beta were lost now", "would run nowhere else"]);
}

#[test]
#[ignore = "needs a lab"]
fn a_unit_on_hosts_with_systemd() {
    let test = "a service that is a unit";
    let Some(program) = executable(test) else {
        return;
    };
    let unit = "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n";
    let package = [
        ("lib/systemd/system/shop.service", unit, 0o644),
        (
            "lib/ocf/resource.d/systole/compare",
            include_str!("../../../agents/ocf/systole/compare"),
            0o755,
        ),
        (
            "lib/ocf/resource.d/systole/vip",
            include_str!("../../../agents/ocf/systole/vip"),
            0o755,
        ),
    ];
    let Some(hosts) = Hosts::boot(test, &program, &package) else {
        return;
    };
    hosts.form_cluster("units");
    hosts.configure("");
    let add = |more| {
        hosts.sh(
            "alpha",
            &format!("systole service add web --address 192.0.2.100 {more}"),
        )
    };
    add("--unit shpo").ends(78, &["shpo.service is missing on alpha, beta, gamma"]);
    hosts.on("beta", "systemctl enable shop");
    for node in NODES {
        hosts.on(
            node,
            &format!("mkdir /etc/shop; echo same >/etc/shop/a; echo {node} >/etc/shop/b"),
        );
    }
    add("--unit shop").ends(
        0,
        &[
            "a second server with shop.service.",
            "and gamma in b:",
            "web runs on",
        ],
    );
    for node in NODES {
        hosts.on(node, "rm /etc/shop/b");
    }
    hosts.sh("alpha", "systole compare").succeeds();
    let first = node_of(&hosts.on("alpha", "systole service list --json"));
    let other = NODES.into_iter().find(|node| *node != first).unwrap();
    let list = || hosts.sh(other, "systole service list --json");
    hosts.lab.lab("kill", &[&first]);
    eventually("it runs elsewhere", || {
        let list = list();
        list.code == Some(0) && node_of(&list.text) != first
    });
    let second = node_of(&list().text);
    hosts.on(&second, "systemctl is-active shop");
    hosts.sh(&second, "systole service remove web").succeeds();
    hosts
        .sh(&second, "systemctl is-active shop")
        .ends(3, &["inactive"]);
}

#[test]
#[ignore = "needs a lab"]
fn services_are_added_to_a_file_and_removed_from_it() {
    let Some(program) = executable("services in a file") else {
        return;
    };
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("cib.xml");
    fs::write(&file, CLUSTER).unwrap();
    let systole = |words: &str| {
        let mut command = Command::new(&program);
        run(
            command.args(words.split(' ')).env("CIB_file", &file),
            Duration::from_secs(30),
        )
    };
    let configuration = || systole("cibadmin --query --scope configuration").text;
    let before = configuration();
    let shop = "service add shop --address 192.0.2.100 --unit nginx";
    systole("service add shop --unit nginx").ends(64, &["give --address"]);
    systole("service add shop").ends(64, &["give a --template", "postgresql"]);
    systole(&format!("{shop} --data /x")).ends(64, &["--data means nothing"]);
    systole(&format!("{shop} --dry-run")).ends(0, &["shop-server: systemd:nginx"]);
    assert_eq!(configuration(), before);

    assert_eq!(
        json(&systole(&format!("{shop} --json")).text)["added"],
        true
    );
    systole(shop).ends(0, &["shop is unchanged"]);
    systole(&shop.replace("nginx", "apache2")).ends(108, &["choose another name"]);
    systole("service add other --address 192.0.2.100").ends(78, &["already brings up the address"]);
    systole("service add backup --unit backup.timer --with shpo")
        .ends(105, &["did you mean 'shop'?"]);
    systole("service add backup --unit backup.timer --with shop")
        .ends(0, &["backup runs where shop runs"]);
    systole("service list").ends(1, &["backup  job", "shop    web"]);

    systole("service remove shop").ends(107, &["backup depends on it"]);
    assert!(json(&systole("service remove web --json").text)["error"].is_string());
    systole("service remove backup").succeeds();
    systole("service remove shop").succeeds();
    assert_eq!(configuration(), before);

    // `cargo xtask machines` runs this template, because a lab has no DRBD.
    let mail = "service add post --drbd r0 --directory /srv/mail --address 192.0.2.100";
    systole(&format!("{mail} --device /dev/drbd0")).ends(64, &["give --unit"]);
    systole(&format!("{mail} --unit dovecot --device /dev/sdb"))
        .ends(64, &["/dev/sdb would not be mirrored"]);
    systole(&format!("{mail} --unit dovecot --device /dev/drbd0")).ends(
        0,
        &[
            "drbd_resource = r0",
            "clone-max = 2",
            "post runs with the primary of post-mirror",
            "first promote post-mirror, then start post",
        ],
    );
    systole("service list").ends(1, &["post  drbd"]);
    systole("service remove post").succeeds();
    assert_eq!(configuration(), before);
}

#[test]
#[ignore = "soak: waits for failures to expire"]
fn a_service_returns_after_a_passing_fault_on_every_node() {
    let Some(program) = executable("a passing fault") else {
        return;
    };
    let cluster = tests::cluster::Cluster::with(&program, &["--links", "2"], "", "");
    cluster.on(
        "alpha",
        "systole service add web --template address --address 198.51.100.100",
    );
    let on_all = |command| NODES.map(|node| cluster.on(node, command)).concat();
    on_all(
        "ip -4 address save dev link1 primary >/tmp/own; ip link set link1 down; ip -4 address flush link1",
    );
    eventually("the start has failed everywhere", || {
        cluster
            .on("alpha", "crm_mon -1f")
            .matches("fail-count=1000000")
            .count()
            == NODES.len()
    });
    on_all("ip link set link1 up; ip address restore </tmp/own");
    // Failures last as long as `eventually` waits.
    std::thread::sleep(Duration::from_secs(15));
    eventually("the address is back", || {
        on_all("ip -o address").contains("198.51.100.100/")
    });
    assert_eq!(cluster.fenced(), 0);
}

/// The nodes of a lab share a kernel, so nothing can be mounted here.
#[test]
#[ignore = "needs a lab"]
fn a_shared_file_system_is_checked_on_every_node_and_never_formatted() {
    let Some(program) = executable("the checks of GFS2") else {
        return;
    };
    let cluster = tests::cluster::Cluster::with(&program, &[], "", "");
    let add = "systole service add shared --template gfs2 --device /run/lab/disk --directory /run/shared --yes";
    cluster.run("truncate -s 512M /run/lab/disk");
    let said = cluster.refused(add, 78);
    for words in [
        "On alpha, beta, gamma: /run/lab/disk has no GFS2",
        ":shared -j 3 /run/lab/disk",
    ] {
        tests::assert_has(&said, words);
    }
    for words in ["fenc", "feature level", "cannot reach"] {
        let mut problems = said.lines().filter(|it| it.starts_with("Problem"));
        assert!(!problems.any(|it| it.contains(words)), "{said}");
    }
    cluster.run("cmp -n 512M /run/lab/disk /dev/zero");
    cluster.tells("crm_attribute -n no-quorum-policy -G", &["stop"]);

    if is_root() && Path::new("/usr/sbin/nft").exists() {
        cluster.on("gamma", "nft 'add table inet t; add chain inet t i { type filter hook input priority 0; }; add rule inet t i tcp dport 21065 drop'");
        tests::assert_has(&cluster.refused(add, 78), "on TCP port 21065 (no answer)");
    } else {
        println!("skipped: a closed port: needs root and nftables");
    }
    cluster.run("systole fence disable --for 10min --reason test");
    tests::assert_has(&cluster.refused(add, 78), "released only by fencing");
}
