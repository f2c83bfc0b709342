//! Only the cluster can start a unit that must run on one node.

use super::{Units, unit};
use tests::{
    Wait, assert_has,
    cluster::{NODES, eventually},
    executable,
    hosts::Hosts,
};

const SERVER: &str = "[Service]\nExecStart=/bin/sleep 4711\n";
const AT_BOOT: &str = "[Install]\nWantedBy=multi-user.target\n";
/// The units of the service: its own, the instance that it groups, and its socket.
const OWN: [&str; 3] = ["shop", "worker@own", "shop.socket"];
const GUARDS: &str = "find /etc/systemd/system -name zz-systole-guard.conf | wc -l";

impl Units {
    /// All units are enabled, as a package leaves them, except that `log` has lost the alias which its socket needs.
    fn install_shop(&self) {
        self.install(
            "shop",
            &format!("[Unit]\nWants=worker@own.service\n{SERVER}{AT_BOOT}"),
        );
        self.install(
            "worker@",
            &format!("[Unit]\nPartOf=shop.service\n{SERVER}{AT_BOOT}"),
        );
        self.install("everywhere", &format!("{SERVER}{AT_BOOT}"));
        self.install("log", &format!("[Unit]\nRequires=logger.socket\nAfter=logger.socket\n{SERVER}[Install]\nAlias=logger.service\n"));
        self.everywhere(
            "for it in shop logger; do
                 printf '[Socket]\\nListenStream=/run/%s.socket\\n[Install]\\nWantedBy=sockets.target\\n' $it >/etc/systemd/system/$it.socket
             done; systemctl enable shop shop.socket worker@other everywhere && systemctl start shop.socket",
        );
    }

    fn active_on(&self, node: &str) -> [bool; 3] {
        OWN.map(|it| self.is_active(node, it))
    }

    fn shop_runs_only_on(&self, home: &str) {
        for node in NODES {
            assert_eq!(self.active_on(node), [node == home; 3], "{node}");
        }
    }

    /// Whether `systemctl start` starts anything. It must succeed in any case, or the script of a package would fail.
    fn starts_by_hand(&self, node: &str) -> bool {
        self.0
            .on(node, "systemctl start shop.socket shop worker@own");
        self.active_on(node).contains(&true)
    }

    fn has_permit(&self, node: &str) -> bool {
        self.0
            .sh(node, "ls /run/systemd/system/shop.service.d/50-systole.*")
            .code
            == Some(0)
    }

    fn reboot(&self, node: &str) {
        let before = self.0.reboots(node);
        self.0.on(
            node,
            "systemctl start --no-block --job-mode=replace-irreversibly reboot.target",
        );
        eventually("it has shut down", || self.0.reboots(node) > before);
        self.0.wait_up(node);
        eventually("it is back", || self.0.sees_all(node));
    }

    fn add_shop(&self) {
        let clone = format!(r#"<clone id="all">{}</clone>"#, unit("everywhere", "20s"));
        self.0.configure(&(clone + &unit("log", "20s")));
        let added = self.0.on(
            "alpha",
            "systole service add web --agent systemd:shop --yes --hold 0",
        );
        assert_has(
            &added,
            "with shop.service, shop.socket, worker@own.service.",
        );
        assert!(!added.contains("systemctl disable"), "{added}");
        self.0
            .on("alpha", "systole service move web alpha --yes --hold 0");
        let shown = self.rest();
        assert!(NODES.iter().any(|it| self.is_active(it, "log")), "{shown}");
        self.shop_runs_only_on("alpha");
    }

    fn nobody_else_starts_it(&self) {
        assert!(!self.starts_by_hand("beta"));
        self.reboot("beta");
        assert!(self.is_active("beta", "worker@other"));
        let log = self
            .0
            .on("beta", "journalctl -b -u shop -u worker@own -u shop.socket");
        assert!(
            !log.contains("Started") && !log.contains("Listening"),
            "{log}"
        );
        self.0
            .on("alpha", "systole cluster restart && systemctl restart shop");
        let shown = self.rest();
        assert!(!shown.contains("Failed"), "{shown}");
        self.shop_runs_only_on("alpha");
        self.0
            .on("beta", "test ! -e /etc/systemd/system/everywhere.service.d");
    }

    /// The cluster never stops the unit on alpha, so only a probe can end its permit there.
    fn the_administrator_moves_it_in_maintenance(&self) {
        self.0.on(
            "beta",
            "crm_attribute -n maintenance-mode -v true && crm_resource --clear -r web",
        );
        self.rest();
        self.0.on("alpha", "systemctl stop shop shop.socket");
        assert!(self.starts_by_hand("beta"));
        self.0.on(
            "alpha",
            "crm_resource --refresh && crm_resource --wait && crm_attribute -n maintenance-mode -D",
        );
        self.rest();
        eventually("the maintenance has ended", || !self.has_permit("alpha"));
        assert!(!self.starts_by_hand("alpha"));
        self.shop_runs_only_on("beta");
    }

    fn a_stopped_node_can_be_unguarded(&self) {
        self.0
            .sh("gamma", "systole node unguard")
            .ends(107, &["systole cluster stop"]);
        self.0.on("gamma", "systemctl stop systole");
        assert!(!self.starts_by_hand("gamma"));
        self.0.on("gamma", "systole node unguard");
        assert!(self.starts_by_hand("gamma"));
        self.0.on(
            "gamma",
            "systemctl stop shop shop.socket && systemctl start systole",
        );
        eventually("the guards are back", || {
            self.0.on("gamma", GUARDS) == self.0.on("beta", GUARDS)
        });
        self.rest();
    }

    fn a_node_that_was_away_gives_it_back(&self) {
        self.0.on("gamma", "systemctl stop systole");
        self.0
            .on("beta", "systole service remove web --yes --hold 0");
        assert!(self.starts_by_hand("beta"));
        assert!(!self.starts_by_hand("gamma"));
        self.0.on("gamma", "systemctl start systole");
        eventually("gamma has it back", || self.starts_by_hand("gamma"));
        self.rest();
        assert_eq!(self.0.on("gamma", GUARDS).trim(), "2", "log and its socket");
        self.0.on("gamma", "systole cluster leave");
        assert_eq!(self.0.on("gamma", GUARDS).trim(), "0");
    }
}

#[test]
#[ignore = "slow: a host reboots, and the daemons restart several times"]
fn only_the_cluster_starts_a_unit_that_must_run_on_one_node() {
    let test = "guards of units";
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot(test, &program, &[])) else {
        return;
    };
    hosts.form_cluster("guards");
    let units = Units(hosts);
    units.install_shop();
    units.add_shop();
    units.nobody_else_starts_it();
    units.the_administrator_moves_it_in_maintenance();
    units.a_stopped_node_can_be_unguarded();
    units.a_node_that_was_away_gives_it_back();
}

impl Units {
    fn status_has(&self, words: &str) {
        let status = || self.0.sh("alpha", "systole status").text;
        Wait::USUAL.until_or_show(words, || status().contains(words), status);
    }

    fn a_second_server_from_a_maintenance_does_not_stay(&self) {
        self.0
            .on("alpha", "crm_attribute -n maintenance-mode -v true");
        eventually("it is released", || self.starts_by_hand("beta"));
        let places = || self.0.on("alpha", "crm_resource --locate -r web");
        eventually("the cluster knows of both", || places().contains("beta"));
        self.0.on("alpha", "crm_attribute -n maintenance-mode -D");
        self.rest();
        let servers = NODES.into_iter().filter(|it| self.is_active(it, "shop"));
        assert_eq!(servers.count(), 1);
        self.0
            .on("alpha", "systole service move web alpha --yes --hold 0");
    }

    fn a_failure_that_is_ignored_leaves_the_start_to_the_administrator(&self) {
        let monitor = r#"<op id="web-monitor-10s" interval="1s" on-fail="ignore"/>"#;
        self.0.on(
            "alpha",
            &format!("cibadmin --modify --xml-text '{monitor}'"),
        );
        self.rest();
        self.0.on("alpha", "systemctl stop shop.socket shop");
        eventually("the monitor has failed", || {
            self.0
                .on("alpha", "crm_mon -1")
                .contains("Failed Resource Actions")
        });
        assert!(self.starts_by_hand("alpha"));
    }

    fn a_guard_without_effect_is_a_problem(&self) {
        self.0.on(
            "beta",
            "cd /etc/systemd/system/shop.service.d && mv override.conf zzz.conf && systemctl daemon-reload",
        );
        // Any change of the resources has the guards updated.
        self.0
            .on("alpha", "crm_resource -r log --meta -p priority -v 1");
        self.status_has("On beta, a boot or a package can start a second server");
    }
}

#[test]
#[ignore = "slow: boots three hosts, and waits for several updates of their guards"]
fn no_second_server_gets_past_a_guard_unnoticed() {
    let test = "ways past the guards";
    let Some(hosts) = executable(test).and_then(|program| Hosts::boot(test, &program, &[])) else {
        return;
    };
    hosts.form_cluster("guards");
    let units = Units(hosts);
    units.install_shop();
    units.everywhere(
        "cd /etc/systemd/system && mkdir shop.service.d && printf '[Unit]\\nConditionPathExists=\\n' >shop.service.d/override.conf",
    );
    units.add_shop();
    assert!(!units.starts_by_hand("beta"));
    units.a_second_server_from_a_maintenance_does_not_stay();
    units.a_failure_that_is_ignored_leaves_the_start_to_the_administrator();
    units.a_guard_without_effect_is_a_problem();
}
