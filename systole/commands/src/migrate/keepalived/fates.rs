//! Reports the statements of which nothing is made.

use super::syntax::Statement;
use crate::migrate::report::{self, Fate, Report};

pub(super) const VIRTUAL_MAC: &str = "virtual MAC addresses and interfaces are not supported. An address moves to the node's own MAC \
    address, and is announced; if your network accepts that, remove this";

/// Names a statement in the report. Its values are not shown, because they may be secret; of a script, only the program is.
pub(super) fn leave(statement: &Statement, report: &mut Report) {
    let Statement { place, keyword, .. } = statement;
    match fate(keyword) {
        Some((Fate::Wrong, why)) => statement.refuse(why, report),
        Some(fate @ SCRIPT) => {
            let mut words = statement.value().split_whitespace();
            let program = words.find(|word| !word.contains('=')).unwrap_or_default();
            report.about_once(format!("{keyword} {program}").trim_end(), fate);
        }
        Some(fate) => report.about_once(keyword, fate),
        None => {
            let name = keyword.split('=').next().unwrap_or_default();
            report.about_once(&format!("{name} ({place})"), report::UNKNOWN);
        }
    }
}

const SCRIPT: (Fate, &str) = (Fate::Open, "nothing runs this script now");

fn fate(keyword: &str) -> Option<(Fate, &'static str)> {
    let has = |parts: &[&str]| parts.iter().any(|part| keyword.contains(part));
    Some(match keyword {
        "use_vmac" | "use_vmac_addr" | "use_ipvlan" => (Fate::Wrong, VIRTUAL_MAC),
        "net_namespace" | "net_namespace_ipvs" => (
            Fate::Wrong,
            "the agents work only in the node's own network namespace",
        ),
        "authentication" => report::KEYS,
        "notify_deleted"
        | "notify_master_rx_lower_pri"
        | "notify_up"
        | "notify_down"
        | "quorum_up"
        | "quorum_down"
        | "startup_script"
        | "shutdown_script" => SCRIPT,
        "preempt_delay" => (
            Fate::Open,
            "an address returns as soon as the preferred node passes its checks; raise their 'successes' to delay that",
        ),
        "virtual_rules" | "static_ipaddress" | "static_routes" | "static_rules" | "track_group" => {
            (
                Fate::Open,
                "keepalived removes these when it stops; put them into the network configuration of each node",
            )
        }
        "track_file" | "vrrp_track_file" => (
            Fate::Open,
            "no file is watched; to send the addresses away from a node, use 'systole node standby'",
        ),
        "track_bfd" | "bfd_instance" => (Fate::Open, "BFD is not spoken"),
        "no_accept" | "vrrp_strict" | "strict_mode" => (
            Fate::Open,
            "no firewall rules are added, so a node accepts packets for the addresses that it has",
        ),
        "interface_up_down_delays"
        | "vrrp_startup_delay"
        | "fork_delay"
        | "terminate_delay"
        | "delay" => (Fate::Open, "a change takes effect without this delay"),
        "enable_script_security" => (
            Fate::Open,
            "nothing checks who may change a script; see that only root can",
        ),
        "lvs_sync_daemon" | "lvs_sync_daemon_interface" | "lvs_timeouts" => (
            Fate::Open,
            "set this on each node with ipvsadm (--start-daemon, --set)",
        ),
        "sorry_server"
        | "sorry_server_inhibit"
        | "sorry_server_lvs_method"
        | "quorum"
        | "hysteresis"
        | "inhibit_on_failure"
        | "alpha"
        | "omega"
        | "ops"
        | "uthreshold"
        | "lthreshold"
        | "persistence_granularity"
        | "persistence_engine"
        | "nat_mask"
        | "flag-1"
        | "flag-2"
        | "flag-3"
        | "sh-port"
        | "sh-fallback"
        | "mh-port"
        | "mh-fallback" => (
            Fate::Open,
            "the agent ipvs has no such setting; it only removes a real server while that does not answer",
        ),
        "SSL" | "connect_ip" | "bindto" | "bind_if" | "bind_port" | "fwmark" | "digest"
        | "http_protocol" | "enable_sni" | "helo_name" => CHECKER,
        "delay_before_retry" | "warmup" | "fast_recovery" | "ha_suspend" | "ip_family" => (
            Fate::Changed,
            "real servers are checked only from the node that has the address, with a second between attempts",
        ),
        "router_id" | "lvs_id" => (Fate::Changed, "a node is known by its name"),
        "version" | "vrrp_version" | "native_ipv6" | "mcast_dst_ip" | "track_src_ip" | "vrf"
        | "vrrp_mcast_group4" | "vrrp_mcast_group6" => report::TRANSPORT,
        "debug" | "log_unknown_vrids" | "log_all_failures" | "checker_log_all_failures" => {
            report::LOGGING
        }
        "accept"
        | "promote_secondaries"
        | "instance"
        | "use_pid_dir"
        | "child_wait_time"
        | "umask"
        | "random_seed"
        | "include_check"
        | "dynamic_interfaces"
        | "max_auto_priority"
        | "min_auto_priority_delay"
        | "vrrp_priority"
        | "checker_priority"
        | "bfd_priority"
        | "tmp_config_directory"
        | "config_save_dir"
        | "data_use_instance"
        | "disable_local_igmp"
        | "startup_script_timeout"
        | "shutdown_script_timeout" => report::INTERNAL,
        _ if has(&["regex"]) => CHECKER,
        _ if has(&["email", "smtp_", "fifo", "notify_priority", "_notifies"]) => (
            Fate::Open,
            "to be told of a change, set up an alert (docs/alerts.md)",
        ),
        _ if has(&["snmp", "dbus", "enable_traps"]) => (
            Fate::Open,
            "the state is in 'systole status --json' and in the metrics (docs/metrics.md)",
        ),
        _ if has(&["garp", "gna_"]) => (
            Fate::Changed,
            "an address is announced when it starts, as arp_count and arp_interval of the agent vip say, and not again",
        ),
        _ if has(&["unicast", "_prio_", "check_adv_addr"]) => report::TRANSPORT,
        _ if has(&OF_THE_DAEMON) => report::INTERNAL,
        _ => return None,
    })
}

const CHECKER: (Fate, &str) = (
    Fate::Open,
    "the agent ipvs only connects to a real server, or gets one page and looks at its status",
);

/// Parts of the keywords that tune keepalived's own processes and firewall rules.
const OF_THE_DAEMON: [&str; 14] = [
    "_no_swap",
    "_cpu_affinity",
    "_rt_priority",
    "_rlimit_",
    "_bufs",
    "_buf_size",
    "process_name",
    "reload_",
    "linkbeat_",
    "lvs_flush",
    "iptables",
    "nftables",
    "ipsets",
    "vmac_",
];
