//! Names the units as which Debian, Red Hat and SUSE would start the server of a resource agent.

use super::instances;
use ocf_runner::KnownProgram;
use std::{fs, path::Path};

/// The directory in which `systemctl enable` creates its symbolic links.
pub(super) const LINKS: &str = "/etc/systemd/system";
/// The names of the OCF agent parameters that hold the path of the server's configuration file or directory.
const CONFIGURATION: [&str; 2] = ["config", "config_dir"];
/// The OCF agents whose server is configured by a whole directory, not a single file. That directory should be the same on all nodes.
pub(super) const AGENTS_WITH_CONFIG_DIR: [&str; 5] =
    ["apache", "nginx", "pgsql", "postgresql", "redis"];

/// `kind` is the type of the agent. A node has only some of the units, and one may be an alias of an earlier one.
pub(super) fn of<'p>(kind: &str, parameter: impl Fn(&str) -> Option<&'p str>) -> Vec<String> {
    let configuration = CONFIGURATION.into_iter().find_map(&parameter);
    let usual = KnownProgram::named(kind).packaged_units_for_same_server(configuration);
    let usual = usual.into_iter().map(str::to_owned);
    match kind {
        "pgsql" | "postgresql" => {
            // The PostgreSQL project's packages have a unit for each version.
            let version =
                parameter("pgctl").and_then(|it| it.strip_prefix("/usr/pgsql-")?.split('/').next());
            let versioned = version.map(|it| format!("postgresql-{it}"));
            usual.chain(versioned).collect()
        }
        "redis" => {
            let config = parameter("config");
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
        _ => usual.collect(),
    }
}

/// Returns the names of the enabled Redis Sentinel units. The names vary: `redis-sentinel`, `valkey-sentinel`, `redis6-sentinel`, an
/// instance such as `redis-sentinel@shop`, or just `sentinel`. `folder` is the directory in which `systemctl enable` creates its links.
pub(super) fn enabled_sentinel_units(folder: &Path) -> Vec<String> {
    enabled(folder, is_redis_sentinel_unit)
}

/// Returns the systemd units of the PostgreSQL or Redis instances that are set up on this node, depending on the agent type `kind`. The list
/// includes instances that have nothing to do with the cluster. It is empty for other agents.
pub(super) fn instances(kind: &str) -> Vec<String> {
    match kind {
        "pgsql" | "postgresql" => {
            let mut found = instances::debian_postgresql_units();
            found.extend(enabled(Path::new(LINKS), |it| {
                let version = it.strip_prefix("postgresql-");
                version.is_some_and(|it| it.parse::<u8>().is_ok())
            }));
            found
        }
        "redis" => enabled(Path::new(LINKS), |it| {
            let name = it.split('@').next().unwrap_or(it);
            ["redis", "valkey"].contains(&name.trim_end_matches("-server"))
        }),
        _ => Vec::new(),
    }
}

fn enabled(folder: &Path, is_meant: fn(&str) -> bool) -> Vec<String> {
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
    let wants = entries(folder).map(|it| it.path());
    let wants = wants.filter(|it| {
        it.extension()
            .is_some_and(|end| end == "wants" || end == "requires")
    });
    let files = wants.flat_map(|it| entries(&it)).map(|it| it.file_name());
    let units = files.filter_map(|it| Some(it.to_str()?.strip_suffix(".service")?.to_owned()));
    let mut found = Vec::from_iter(units.filter(|it| is_meant(it)));
    found.sort();
    found.dedup();
    found
}

/// Whether the unit's name is that of a Redis or Valkey Sentinel. The word "sentinel" is not enough, because unrelated products use it too.
fn is_redis_sentinel_unit(unit: &str) -> bool {
    let is_of_redis = ["redis", "valkey"].iter().any(|it| unit.contains(it));
    let mut words = unit.split(['-', '_', '@']);
    is_of_redis && unit.contains("sentinel")
        || words.next() == Some("sentinel") && words.all(|it| it.parse::<u16>().is_ok())
        || unit.starts_with("sentinel@")
}

#[cfg(test)]
mod tests {
    use super::*;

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
        assert_eq!(enabled_sentinel_units(folder.path()), enabled);
    }

    #[test]
    fn some_units_are_named_after_a_path() {
        let with = |kind, path| of(kind, |_| Some(path)).join(" ");
        assert_eq!(
            with("postgresql", "/usr/pgsql-17/bin/pg_ctl"),
            "postgresql postgresql-17"
        );
        assert_eq!(
            with("redis", "/etc/redis/shop.conf"),
            "redis-server redis redis@shop"
        );
        assert!(with("redis", "/etc/valkey/default.conf").ends_with("valkey valkey@default"));
        assert_eq!(with("Dummy", ""), "");
    }
}
