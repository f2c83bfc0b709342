//! Tests what the clients of a database see when its address moves.

use super::{ADDRESS, Redis, SNAPSHOTS, Site, WAIT};
use tests::cluster::other;

const CLIENTS: &str = include_str!("../clients.pl");

impl Site {
    /// Does something while a client waits at a port without a timeout. That client must then get an error.
    pub(super) fn assert_waiting_client_notices(&self, port: u16, act: impl FnOnce()) {
        let script = self.cluster.lab.share("clients.pl", CLIENTS);
        self.client(&format!(
            "perl {script} wait {ADDRESS} {port} once >/run/lab/waiting 2>&1 </dev/null &"
        ));
        let said = || self.client("cat /run/lab/waiting");
        let from = WAIT.find("the client has connected", || {
            Some(said().strip_prefix("open from ")?.trim().to_owned())
        });
        let list = format!("find /run -path '*/connections/{ADDRESS}/*' -exec cat {{}} +");
        let peer = other(self.primary());
        WAIT.until("another node knows of the connection", || {
            self.cluster.lab.sh(peer, &list).text.contains(&from)
        });
        act();
        WAIT.until("the client has noticed", || said().contains("ended"));
    }

    /// Asserts that `command`, which restarts the virtual IP on the same node, does not break a TCP connection to an unrelated server. That
    /// server is reached through the virtual IP, but is not part of the cluster's service.
    fn assert_unrelated_connection_survives(&self, command: &str) {
        let (lab, node) = (&self.cluster.lab, self.primary());
        let script = lab.share("clients.pl", CLIENTS);
        lab.on(
            node,
            &format!("setsid -f perl {script} serve 7000 >/dev/null 2>&1"),
        );
        let sessions = || lab.on(node, "ss -Htn state established sport 7000");
        WAIT.until("the server listens", || {
            lab.on(node, "ss -Htln").contains(":7000")
        });
        let before = sessions().lines().count();
        self.client(&format!(
            "perl {script} wait {ADDRESS} 7000 once >/dev/null 2>&1 </dev/null &"
        ));
        WAIT.until("the client has connected", || {
            sessions().lines().count() > before
        });
        self.cluster.run(command);
        assert_eq!(
            (self.primary(), sessions().lines().count()),
            (node, before + 1),
            "{command}"
        );
    }

    /// Moves the primary while a client runs this command again and again. Returns all that it has printed.
    pub(super) fn said_during_move(&self, command: &str) -> String {
        let next = other(self.primary());
        self.client(&format!(
            "rm -f /run/lab/moved; until [ -e /run/lab/moved ]; do {command}; done >/run/lab/said 2>&1 </dev/null &"
        ));
        self.cluster.run(&format!(
            "systole service move db {next} --yes --hold 0 && systole service move db --clear --yes --hold 0"
        ));
        self.cluster.lab.share("moved", "");
        assert_eq!(self.primary(), next);
        self.client("cat /run/lab/said")
    }
}

#[test]
#[ignore = "needs a lab"]
fn clients_of_redis_follow_a_move_and_a_loss_of_power() {
    let Some(redis) = Redis::up("clients of Redis", SNAPSHOTS, "") else {
        return;
    };
    let site = &redis.0;
    site.assert_waiting_client_notices(6379, || {
        let said = site.said_during_move(&format!("redis-cli -h {ADDRESS} set key 1"));
        assert!(said.contains("OK") && !said.contains("READONLY"), "{said}");
    });
    redis.wait_for_replicas(2);
    site.assert_unrelated_connection_survives("systole service restart db --yes --hold 0");
    site.assert_unrelated_connection_survives(
        "systole service set db-address cidr_netmask=24 --yes --hold 0",
    );
    redis.wait_for_replicas(2);
    site.assert_waiting_client_notices(6379, || site.switch_off(&[site.primary()]));
}

#[test]
#[ignore = "slow: needs a lab"]
fn an_address_without_its_parameters_looks_after_its_clients_too() {
    let Some(redis) = Redis::up("an address of an old release", SNAPSHOTS, "") else {
        return;
    };
    let site = &redis.0;
    for name in ["reset_connections", "correct_udp_source"] {
        let delete = format!("crm_resource -r db-address -d {name} && crm_resource --wait");
        site.cluster.run(&delete);
    }
    site.assert_waiting_client_notices(6379, || _ = site.said_during_move("sleep 1"));
    let tables = site.cluster.on(site.primary(), "nft list tables");
    assert!(tables.contains(&format!("systole-{ADDRESS}")), "{tables}");
    redis.wait_for_replicas(2);
    site.assert_waiting_client_notices(6379, || site.switch_off(&[site.primary()]));
}
