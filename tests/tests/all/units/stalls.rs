//! Tests that the monitor of a unit notices a server that is suspended or deadlocked, without a check.

use super::{Units, unit};
use std::time::Duration;
use tests::{Wait, assert_has, cluster::NODES, executable, hosts::Hosts};

/// Listens on a port and never accepts. With `lock` it waits for a lock that nobody releases, and otherwise for a timer, as a server does
/// that is only slow.
const SERVER: &str = r#"#!/usr/bin/python3
import socket, sys, threading, time
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
threading.Event().wait() if sys.argv[2] == "lock" else time.sleep(3600)
"#;

#[test]
#[ignore = "slow: it waits out the patience of the monitor and of the stop"]
fn only_a_stuck_server_with_a_waiting_client_is_restarted() {
    let test = "servers that hang without a check";
    let Some(hosts) = executable(test).and_then(|it| Hosts::boot(test, &it, &[])) else {
        return;
    };
    let units = Units(hosts);
    units.0.lab.share("stalls.py", SERVER);
    units.0.form_cluster("stalls");
    let servers = [
        ("deadlocked", 7001, "lock"),
        ("suspended", 7002, "timer"),
        ("slow", 7003, "timer"),
        ("unasked", 7004, "lock"),
    ];
    for (name, port, manner) in servers {
        // The stop command hangs as well, as one does that talks to its server.
        let text = format!(
            "[Service]\nExecStart=/run/lab/stalls.py {port} {manner}\nExecStop=/usr/bin/tail --pid=${{MAINPID}} -f /dev/null\n"
        );
        let file = units.0.lab.share(&format!("{name}.service"), &text);
        units.everywhere(&format!("install -m 644 {file} /usr/lib/systemd/system/"));
    }
    units.everywhere("systemctl daemon-reload");
    let resources = servers.map(|it| unit(it.0, "20s"));
    units.0.configure(&resources.concat());
    units.rest();
    let place = |name: &str| {
        let active = format!("systemctl is-active {name}");
        NODES
            .into_iter()
            .find(|it| units.0.sh(it, &active).code == Some(0))
    };
    let process = |name: &str| {
        let ask = format!("systemctl show --value --property MainPID {name}");
        place(name).map(|node| (node, units.0.on(node, &ask)))
    };
    for (name, port, _) in &servers[..3] {
        let connect = format!("bash -c 'until : </dev/tcp/127.0.0.1/{port}; do sleep 0.1; done'");
        units.0.on(place(name).unwrap(), &connect);
    }
    let before = servers.map(|it| process(it.0));
    let node = place("suspended").unwrap();
    units.0.on(node, "systemctl kill --signal STOP suspended");
    for (server, old) in servers.iter().zip(&before).take(2) {
        let is_new = || process(server.0).is_some_and(|it| Some(it) != *old);
        Wait::up_to(Duration::from_secs(60)).until(server.0, is_new);
    }
    let shown = units.rest();
    assert_has(&shown, "a client waits at port 7001");
    assert_has(&shown, "a client waits at port 7002");
    assert_eq!(
        [process("slow"), process("unasked")],
        before[2..],
        "{shown}"
    );
}
