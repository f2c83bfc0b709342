//! Names the units with which packages start Redis or a Sentinel, and decides whether one conflicts with a cluster resource. A unit conflicts
//! if its server is the resource's own, or uses the same port or data.

use crate::inspection::{
    machine::Unit,
    rivals::{LINKS, enabled_or_guarded},
};
use cib::store::Includes;
use ocf_agents::redis::{self, Persistence};
use std::{collections::BTreeMap, net::IpAddr, path::Path};

type Parameters = BTreeMap<String, String>;

/// Returns the units that may start a Redis on this node. Some may have nothing to do with the cluster.
pub(super) fn candidates(config: Option<&str>) -> Vec<String> {
    let mut found = named_after(config);
    // Debian has an instance for each file with such a name.
    let instance =
        config.and_then(|it| it.strip_prefix("/etc/redis/redis-")?.strip_suffix(".conf"));
    found.extend(instance.map(|it| format!("redis-server@{it}")));
    found.extend(enabled_or_guarded(Path::new(LINKS), |it| {
        let name = it.split('@').next().unwrap_or(it);
        ["redis", "valkey"].contains(&name.trim_end_matches("-server"))
    }));
    found
}

fn named_after(config: Option<&str>) -> Vec<String> {
    // SUSE has an instance for each file.
    let instance = config
        .and_then(|it| Path::new(it).file_stem()?.to_str())
        .unwrap_or("default");
    let may_be_valkey = config.is_none_or(|it| it.contains("valkey"));
    let servers = ["redis"]
        .into_iter()
        .chain(may_be_valkey.then_some("valkey"));
    let units = |it: &str| {
        [
            format!("{it}-server"),
            it.to_owned(),
            format!("{it}@{instance}"),
        ]
    };
    servers.flat_map(units).collect()
}

/// Returns the names of the units that may start a Sentinel. The names vary: `redis-sentinel`, `valkey-sentinel`, `redis6-sentinel`, an
/// instance such as `redis-sentinel@shop`, or just `sentinel`. `folder` is the directory in which `systemctl enable` creates its links.
pub(super) fn sentinels(folder: &Path) -> Vec<String> {
    let mut found = enabled_or_guarded(folder, is_sentinel);
    found.extend(["redis-sentinel", "valkey-sentinel"].map(str::to_owned));
    found.sort();
    found.dedup();
    found
}

/// Whether the unit's name is that of a Redis or Valkey Sentinel. The word "sentinel" is not enough, because unrelated products use it too.
pub(super) fn is_sentinel(unit: &str) -> bool {
    let is_of_redis = ["redis", "valkey"].iter().any(|it| unit.contains(it));
    let mut words = unit.split(['-', '_', '@']);
    is_of_redis && unit.contains("sentinel")
        || words.next() == Some("sentinel") && words.all(|it| it.parse::<u16>().is_ok())
        || unit.starts_with("sentinel@")
}

/// Whether the unit starts a Redis that shares a configuration file, a port or a data file with the resource whose parameters are `own`;
/// `None` if that is not known.
pub(super) fn is_same_server(own: &Parameters, unit: &Unit) -> Option<bool> {
    let arguments = unit.arguments();
    // These command-line options override Redis's configuration file, so with any of them the file proves nothing.
    let overrides = ["--port", "--tls-port", "--dir", "--dbfilename", "--include"];
    if arguments.iter().any(|it| overrides.contains(it)) {
        return None;
    }
    let config = redis_config_path(unit)?;
    let other = [("config", config), ("rundir", "/")];
    let other = Parameters::from(other.map(|(name, it)| (name.to_owned(), it.to_owned())));
    let (ours, theirs) = (Persistence::of(own).ok()?, Persistence::of(&other).ok()?);
    // `files` lists the RDB snapshot first and then the append-only files, which Redis writes only if it has a log.
    let written = |it: &Persistence, has_log| if has_log { it.files.len() } else { 1 };
    let own_files = || ours.files.iter().take(written(&ours, ours.is_logged));
    let mut files = theirs
        .files
        .iter()
        .take(written(&theirs, theirs.is_logged_by_file));
    let shares_data = files.any(|it| own_files().any(|own| own == it));
    let ports = redis_ports_of_resource(own)?;
    let shares_port = redis_ports_in_config(&theirs.config)?
        .iter()
        .any(|it| ports.contains(it));
    Some(ours.config == theirs.config || shares_data || shares_port)
}

/// Whether the unit starts a Sentinel that monitors the resource whose parameters are `own`, at one of the addresses of the `nodes`. That is
/// not known if the Sentinel has the resource's port only with other addresses or with host names.
pub(super) fn watches(own: &Parameters, unit: &Unit, nodes: &[IpAddr]) -> Option<bool> {
    let text = Includes::default()
        .read_text(Path::new(redis_config_path(unit)?))
        .ok()?;
    let ports = redis_ports_of_resource(own)?;
    let watched = text
        .lines()
        .filter_map(|line| match *Vec::from_iter(line.split_whitespace()) {
            [
                "sentinel",
                "monitor" | "known-replica" | "known-slave",
                _,
                host,
                port,
                ..,
            ] => Some((host, port)),
            _ => None,
        });
    let (with_own_port, others): (Vec<_>, Vec<_>) =
        watched.partition(|(_, port)| ports.iter().any(|it| it == port));
    let is_node = |host: &str| host.parse().is_ok_and(|it| nodes.contains(&it));
    match with_own_port.is_empty() {
        true => (!others.is_empty()).then_some(false),
        false => with_own_port
            .iter()
            .any(|(host, _)| is_node(host))
            .then_some(true),
    }
}

fn redis_config_path(unit: &Unit) -> Option<&str> {
    unit.arguments()
        .into_iter()
        .next()
        .filter(|it| it.starts_with('/'))
}

fn redis_ports_of_resource(own: &Parameters) -> Option<Vec<String>> {
    let mut ports = redis_ports_in_config(&Persistence::of(own).ok()?.config)?;
    ports.extend(own.get("port").cloned());
    Some(ports)
}

fn redis_ports_in_config(config: &Path) -> Option<Vec<String>> {
    let all = redis::directives(config)?;
    let ports = [("port", "6379"), ("tls-port", "0")].map(|(name, usual)| {
        let last = all.iter().rfind(|it| it.0.eq_ignore_ascii_case(name));
        last.map_or(usual, |it| &it.1).to_owned()
    });
    Some(ports.into_iter().filter(|it| it != "0").collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_redis_or_a_sentinel_is_unrelated_only_with_other_ports_and_data() {
        let dir = tempfile::tempdir().unwrap();
        let [ours, theirs] = ["ours", "theirs"].map(|it| dir.path().join(it).display().to_string());
        fs::write(&ours, "port 6380\ndir /srv/shop").unwrap();
        let own = [("config", ours.as_str()), ("user", "root")];
        let own = Parameters::from(own.map(|(name, it)| (name.to_owned(), it.to_owned())));
        let unit = Unit::described(&format!(
            "ExecStart={{ path=/bin/redis ; argv[]=/bin/redis {theirs} --daemonize no ; pid=0 }}"
        ));
        assert_eq!(is_same_server(&own, &unit), None, "its file cannot be read");
        for (text, is_other) in [
            ("dir /var/lib/redis", true),
            ("dir /srv/shop\ndbfilename other.rdb", true),
            ("dir /srv/shop", false),
            ("port 6380", false),
            ("port 0\ntls-port 6380", false),
        ] {
            fs::write(&theirs, text).unwrap();
            assert_eq!(is_same_server(&own, &unit), Some(!is_other), "{text}");
        }
        let nodes = ["192.0.2.1".parse().unwrap()];
        for (server, expected) in [
            ("192.0.2.1 6379", Some(false)),
            ("192.0.2.1 6380", Some(true)),
            ("192.0.2.9 6380", None),
        ] {
            fs::write(&theirs, format!("sentinel monitor a {server} 2")).unwrap();
            assert_eq!(watches(&own, &unit, &nodes), expected, "{server}");
        }
    }

    #[test]
    fn an_enabled_sentinel_is_found_under_the_name_that_its_distribution_gives_it() {
        let folder = tempfile::tempdir().unwrap();
        let wants = folder.path().join("multi-user.target.wants");
        fs::create_dir(&wants).unwrap();
        let enabled = [
            "redis-sentinel",
            "redis-sentinel@shop",
            "redis6-sentinel",
            "sentinel",
            "sentinel_26379",
            "valkey-sentinel",
        ];
        for unit in enabled
            .iter()
            .chain(&["redis-server", "sentinelone", "sentinel-agent"])
        {
            fs::write(wants.join(format!("{unit}.service")), "").unwrap();
        }
        fs::write(folder.path().join("valkey-sentinel@disabled.service"), "").unwrap();
        assert_eq!(sentinels(folder.path()), enabled);
    }

    #[test]
    fn a_unit_is_named_after_the_configuration_file() {
        let with = |path| named_after(Some(path)).join(" ");
        assert_eq!(
            with("/etc/redis/shop.conf"),
            "redis-server redis redis@shop"
        );
        assert!(with("/etc/valkey/default.conf").ends_with("valkey valkey@default"));
    }
}
