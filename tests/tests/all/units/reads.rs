//! The cluster learns which files a unit reads, and does not move it to a node without them.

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
}
