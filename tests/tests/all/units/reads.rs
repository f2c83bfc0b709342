//! The cluster learns which files a server reads and writes, and does not let them be left behind unnoticed.

use super::Units;
use tests::{Wait, executable, hosts::Hosts};

/// The server reads its files in a process that stays. Only `/usr` of these hosts is no tmpfs, and so is watched.
const SERVICE: &str = "[Service]\n\
    ExecStart=/bin/sh -c 'exec sleep 4711 3</usr/local/shop/cert1.pem 4</usr/local/shop/shop.log'\n";

#[test]
#[ignore = "slow: boots three hosts"]
fn a_move_is_refused_until_the_next_node_has_what_the_server_reads() {
    let test = "the files that a unit reads";
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot(test, &program, &[])) else {
        return;
    };
    hosts.form_cluster("reads");
    hosts.configure("");
    let units = Units(hosts);
    units.install("shop", SERVICE);
    units.everywhere("mkdir -p /usr/local/shop && cd /usr/local/shop && echo old >cert1.pem && uname -n >shop.log");
    let hosts = &units.0;
    hosts.on("beta", "echo new >/usr/local/shop/cert1.pem");
    let added = hosts.on(
        "beta",
        "systole service add web --agent systemd:shop --yes --hold 0",
    );
    assert!(added.contains("web runs on beta"), "{added}");

    let compared = || hosts.sh("alpha", "systole compare").text;
    Wait::USUAL.until_or_show(
        "the file is known",
        || compared().contains("cert1.pem differs"),
        compared,
    );
    assert_eq!(compared().matches("Warning").count(), 1, "{}", compared());
    let lack = "web reads files on beta that gamma lacks, or has with other content: /usr/local/shop/cert1.pem.";
    let order = |words: &str| hosts.sh("alpha", &format!("systole {words} --yes --hold 0"));
    order("service move web gamma").ends(107, &[lack]);
    order("service move web gamma --force --dry-run").ends(0, &[lack]);
    order("node standby beta --dry-run").ends(0, &["web reads files on beta"]);
    hosts
        .sh("alpha", "systole node rolling beta --run true --dry-run")
        .ends(0, &["Warning: web reads files on beta"]);
    hosts.on("gamma", "echo new >/usr/local/shop/cert1.pem");
    order("service move web gamma").ends(0, &["web runs on gamma"]);
    hosts.on("beta", "echo old >/usr/local/shop/cert1.pem");
    let is_learned = || {
        order("node standby gamma --dry-run")
            .text
            .contains("web reads files on gamma")
    };
    Wait::USUAL.until_or_show("gamma has learned the file", is_learned, compared);
    hosts
        .sh("gamma", "systole cluster stop")
        .ends(0, &["web reads files on gamma"]);
}

/// It keeps a log open, and stores an upload under a temporary name whenever it is told to.
const WRITER: &str = "#!/bin/sh\nexec 3>>/usr/local/shop/shop.log\necho started >&3\ncd /usr/local/shop\n\
    while sleep 0.1; do if rm /run/upload 2>/dev/null; then echo picture >tmp/1; mv tmp/1 uploads/1.png; fi; done\n";

#[test]
#[ignore = "slow: boots three hosts"]
fn what_a_unit_or_an_agent_writes_is_a_problem_until_it_follows_or_is_declared_local() {
    let test = "the files that a server writes";
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot(test, &program, &[])) else {
        return;
    };
    hosts.form_cluster("writes");
    hosts.configure("");
    let units = Units(hosts);
    units.install("shop", "[Service]\nExecStart=/bin/sh /usr/local/writer\n");
    units.everywhere(&format!("mkdir -p /usr/local/shop/tmp /usr/local/shop/uploads; cat >/usr/local/writer <<'END'\n{WRITER}END\nchmod +x /usr/local/writer"));
    let hosts = &units.0;
    let status = || hosts.sh("beta", "systole status").text;
    for agent in [
        "systemd:shop",
        "ocf:heartbeat:anything binfile=/usr/local/writer",
    ] {
        hosts.on(
            "alpha",
            &format!("systole service add shop --agent {agent} --yes --hold 0"),
        );
        Wait::USUAL.until_or_show(
            "nothing is named",
            || !status().contains("LEAVE BEHIND"),
            status,
        );
        let is_named = || {
            hosts.on("alpha", "touch /run/upload");
            status().contains("systole service set shop --replicate /usr/local/shop --from alpha")
        };
        Wait::USUAL.until_or_show("the upload is named", is_named, status);
        hosts.on(
            "alpha",
            "systole service set shop --meta local-files=/usr/local/shop --yes --hold 0",
        );
        assert!(!status().contains("LEAVE BEHIND"), "{}", status());
        hosts
            .sh(
                "alpha",
                "systole service set shop --replicate /usr/local/shop --yes",
            )
            .ends(64, &["Choose two of alpha, beta, gamma"]);
        hosts.on(
            "alpha",
            "systole service remove shop --yes; rm -f /run/upload",
        );
    }
}
