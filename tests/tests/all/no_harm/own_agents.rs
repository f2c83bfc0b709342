//! Services of the user's own agents are checked against the metadata, and a parameter that breaks one is taken back.

use super::{Pair, SELDOM};
use tests::hosts::put;

/// It rejects the port 0, and finds out only at its start that the port 22 is taken. A monitor with a timeout of 21 s fails.
const SERVER: &str = r#"#!/bin/sh
state=/run/$OCF_RESOURCE_INSTANCE.state
case $1 in
start) [ "$OCF_RESKEY_port" != 22 ] && echo "port $OCF_RESKEY_port" >"$state" ;;
stop) rm -f "$state" ;;
monitor) [ -e "$state" ] && [ "$OCF_RESKEY_CRM_meta_timeout" != 21000 ] || exit 7 ;;
validate-all) [ "$OCF_RESKEY_port" != 0 ] || { echo "0 is no port" >&2; exit 6; } ;;
meta-data) echo '<resource-agent name="Server"><version>1.1</version><parameters>
	<parameter name="port" required="1"><content type="integer"/></parameter><parameter name="password"><content type="string"/></parameter>
	</parameters><actions><action name="monitor" interval="2min" timeout="33s"/></actions></resource-agent>' ;;
*) exit 3 ;;
esac
"#;

#[test]
#[ignore = "needs a lab"]
fn a_service_of_own_agents_is_checked_added_and_changed() {
    let Some(pair) = Pair::up("own agents", SELDOM) else {
        return;
    };
    put(
        &pair.lab.dir().join("shared/agents/test/Server"),
        SERVER.as_bytes(),
        0o755,
    );
    let refuses_mistakes = |command: &str| {
        let before = pair.state();
        for (parameter, says) in [
            ("prot=80", "did you mean 'port'"),
            ("port=", "needs the parameter"),
            ("port=http", "a whole number"),
            ("port=0", "0 is no port"),
        ] {
            pair.root(&format!("{command} {parameter}"), 78, says);
        }
        assert_eq!(pair.state(), before);
    };
    let add = "service add shop --hold 0 --with site --agent Noted as db --agent Server";
    refuses_mistakes(add);
    assert!(
        !pair
            .root(
                &format!("{add} port=80 password=sesame"),
                0,
                "shop runs on alpha"
            )
            .contains("sesame")
    );
    assert!(pair.state().0.contains(r#"interval="120s" timeout="33s""#));
    refuses_mistakes("service set shop");
    pair.root("service set shop --unset port", 78, "needs the parameter");
    pair.root("service set shop port=81", 0, "port 81 (was 80)");
    pair.root(
        "service set shop port=22 --hold 0",
        1,
        "undone, and everything runs where it did",
    );
    assert_eq!(pair.run("cat /run/shop-server.state").trim(), "port 81");
    pair.root(
        "service set shop-server --op monitor.timeout=21s --hold 0",
        1,
        "undone, and everything runs where it did",
    );
    pair.run("crm_attribute -n maintenance-mode -v true");
    pair.root("service set shop port=22", 78, "is in maintenance");
    pair.run("crm_attribute -n maintenance-mode -D && crm_resource --wait");
    pair.root(
        "service add broken --hold 0 --with site --agent Server port=22",
        1,
        "does not run",
    );
    tests::assert_has(
        &pair.run("crm_resource --wait; crm_resource --locate -r site"),
        "alpha",
    );
    pair.root("service remove broken", 0, "");
    pair.root(
        "service set shop --apart-from site --hold 0",
        0,
        "shop runs on",
    );
    let list = pair.root("service list", 0, "site");
    assert!(
        list.contains("on alpha") && list.contains("on beta") && !list.contains("power"),
        "{list}"
    );
}

#[test]
#[ignore = "needs a lab"]
fn own_agents_run_on_every_node_or_with_a_primary() {
    let Some(pair) = Pair::up("own clones", SELDOM) else {
        return;
    };
    pair.root(
        "service add proxy --hold 0 --clone --agent Noted --agent Noted",
        0,
        "runs on alpha, beta",
    );
    pair.root(
        "service set proxy-noted-2 colour=red --hold 0",
        0,
        "runs on alpha, beta",
    );
    pair.root("service add store --hold 0 --promotable --agent ocf:systole:Stateful --address 192.0.2.100 --after proxy", 0, "at 192.0.2.100, with standbys on");
    pair.root(
        "service set store ip=192.0.2.101 --hold 0",
        0,
        "store-address: ip 192.0.2.101",
    );
    pair.root("service remove store", 0, "");
    assert!(!pair.state().0.contains("store"));
}
