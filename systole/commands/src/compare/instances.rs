//! Decides whether a Redis or PostgreSQL instance that a distribution package has set up conflicts with a cluster resource. It conflicts if
//! it is the resource's own server, or uses the same port or data. An instance whose configuration cannot be read counts as conflicting.

use super::machine::Unit;
use cib::store::read_text;
use ocf_agents::redis::{self, Persistence};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

/// In this directory, Debian has a configuration folder `VERSION/NAME` for each PostgreSQL instance (a "cluster" in PostgreSQL's terms).
const DEBIAN_POSTGRESQL_CONFIG_DIR: &str = "/etc/postgresql";

type Parameters = BTreeMap<String, String>;
/// A function that reads one setting of a PostgreSQL instance. Its arguments are the path of `pg_ctl`, the data directory, the configuration
/// file and the setting's name, as for [`super::machine::postgresql_setting`].
type Setting<'a> = &'a dyn Fn(&Path, &Path, Option<&PathBuf>, &str) -> Option<String>;

/// Whether the unit starts a Redis that shares no configuration file, port or data file with the resource whose parameters are `own`.
pub(super) fn is_unrelated_redis(own: &Parameters, unit: &Unit) -> bool {
    let is_apart = || {
        let arguments = unit.arguments();
        // These command-line options override Redis's configuration file, so with any of them the file does not prove that the unit is
        // unrelated.
        let overrides = ["--port", "--tls-port", "--dir", "--dbfilename", "--include"];
        if arguments.iter().any(|it| overrides.contains(it)) {
            return None;
        }
        let config = redis_config_path(unit)?;
        let other = [("config", config), ("rundir", "/")];
        let other = Parameters::from(other.map(|(name, it)| (name.to_owned(), it.to_owned())));
        let (ours, theirs) = (Persistence::of(own).ok()?, Persistence::of(&other).ok()?);
        // `files` lists the RDB snapshot first and then the append-only files, which Redis writes only if `is_logged` is set.
        let written = |it: &Persistence| if it.is_logged { it.files.len() } else { 1 };
        let mut files = theirs.files.iter().take(written(&theirs));
        let shares_data =
            files.any(|it| ours.files.iter().take(written(&ours)).any(|own| own == it));
        let ports = redis_ports_of_resource(own)?;
        let shares_port = redis_ports_in_config(&theirs.config)?
            .iter()
            .any(|it| ports.contains(it));
        Some(ours.config != theirs.config && !shares_data && !shares_port)
    };
    is_apart() == Some(true)
}

/// Whether the unit starts a Redis Sentinel that monitors only other Redis servers, judging by their ports. `own` holds the parameters of
/// the cluster's Redis resource.
pub(super) fn is_unrelated_sentinel(own: &Parameters, unit: &Unit) -> bool {
    let text = redis_config_path(unit).and_then(|it| read_text(Path::new(it)).ok());
    let Some((text, ports)) = text.zip(redis_ports_of_resource(own)) else {
        return false;
    };
    let watched = text
        .lines()
        .filter_map(|line| match *Vec::from_iter(line.split_whitespace()) {
            [
                "sentinel",
                "monitor" | "known-replica" | "known-slave",
                _,
                _,
                port,
                ..,
            ] => Some(port.to_owned()),
            _ => None,
        });
    let watched = Vec::from_iter(watched);
    !watched.is_empty() && !watched.iter().any(|it| ports.contains(it))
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
    let all = redis::directives(config, |it| read_text(it).ok())?;
    let ports = [("port", "6379"), ("tls-port", "0")].map(|(name, usual)| {
        let last = all.iter().rfind(|it| it.0.eq_ignore_ascii_case(name));
        last.map_or(usual, |it| &it.1).to_owned()
    });
    Some(ports.into_iter().filter(|it| it != "0").collect())
}

/// Whether the unit is known not to start a PostgreSQL with the same port or data directory as the cluster's resource. `own` holds those
/// parameters of the resource that are paths, such as `pgdata`.
pub(super) fn is_unrelated_postgresql(
    own: &BTreeMap<String, PathBuf>,
    own_port: Option<&str>,
    unit: &Unit,
    setting: Setting<'_>,
) -> bool {
    // Debian's postgresql.service runs /bin/true and only groups the units of the instances. Each of those units is checked separately.
    if unit.program().is_some_and(|it| it.ends_with("true")) {
        return true;
    }
    let is_apart = || {
        let (pg_ctl, folder) = match parse_postgresql_version_and_name(unit.id()) {
            Some((version, name)) => (
                PathBuf::from(format!("/usr/lib/postgresql/{version}/bin/pg_ctl")),
                Path::new(DEBIAN_POSTGRESQL_CONFIG_DIR)
                    .join(version)
                    .join(name),
            ),
            None => (
                unit.program()?.with_file_name("pg_ctl"),
                unit.variable("PGDATA")?.into(),
            ),
        };
        let theirs = |name| setting(&pg_ctl, &folder, None, name);
        let (data, config) = (own.get("pgdata")?, own.get("config"));
        let is_own = |it: &Path| resolved(it) == resolved(data);
        if is_own(&folder) || is_own(Path::new(&theirs("data_directory")?)) {
            return Some(false);
        }
        // A replica that has not yet copied the database has no data directory, so the folder of the configuration file is used instead.
        let start = config.and_then(|it| it.parent()).filter(|_| !data.exists());
        let own_pg_ctl = own.get("pgctl").unwrap_or(&pg_ctl);
        let port = own_port.map(str::to_owned);
        let port = port.or_else(|| setting(own_pg_ctl, start.unwrap_or(data), config, "port"));
        let their_port = unit.variable("PGPORT").map(str::to_owned);
        Some(port != Some(their_port.or_else(|| theirs("port"))?))
    };
    is_apart() == Some(true)
}

fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// Returns the names of the systemd units (`postgresql@VERSION-NAME`) of the PostgreSQL instances that Debian's tools have set up on this
/// node.
pub(super) fn debian_postgresql_units() -> Vec<String> {
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
    let mut units = Vec::new();
    for version in entries(Path::new(DEBIAN_POSTGRESQL_CONFIG_DIR)) {
        let clusters = entries(&version.path());
        for cluster in clusters.filter(|it| it.path().join("postgresql.conf").exists()) {
            let (version, name) = (version.file_name(), cluster.file_name());
            units.push(format!(
                "postgresql@{}-{}",
                version.display(),
                name.display()
            ));
        }
    }
    units
}

/// Returns the path of the `start.conf` that decides whether Debian starts this unit's PostgreSQL instance at boot. Returns `None` unless
/// the unit is named `postgresql@VERSION-NAME`.
pub(super) fn postgresql_start_conf_path(unit: &str) -> Option<String> {
    let (version, name) = parse_postgresql_version_and_name(unit)?;
    Some(format!(
        "{DEBIAN_POSTGRESQL_CONFIG_DIR}/{version}/{name}/start.conf"
    ))
}

fn parse_postgresql_version_and_name(unit: &str) -> Option<(&str, &str)> {
    let instance = unit.strip_prefix("postgresql@")?;
    instance.trim_end_matches(".service").split_once('-')
}

#[cfg(test)]
mod tests {
    use super::*;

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
        assert!(!is_unrelated_redis(&own, &unit), "its file cannot be read");
        for (text, is_other) in [
            ("dir /var/lib/redis", true),
            ("dir /srv/shop\ndbfilename other.rdb", true),
            ("dir /srv/shop", false),
            ("port 6380", false),
            ("port 0\ntls-port 6380", false),
        ] {
            fs::write(&theirs, text).unwrap();
            assert_eq!(is_unrelated_redis(&own, &unit), is_other, "{text}");
        }
        for (port, is_other) in [(6379, true), (6380, false)] {
            fs::write(&theirs, format!("sentinel monitor a 192.0.2.1 {port} 2")).unwrap();
            assert_eq!(is_unrelated_sentinel(&own, &unit), is_other);
        }
    }

    #[test]
    fn a_postgresql_is_unrelated_only_with_another_port_and_other_data() {
        let setting = |_: &Path, folder: &Path, _: Option<&PathBuf>, name: &str| {
            let (data, port) = match folder.to_str()? {
                "/srv/shop" | "/etc/postgresql/15/shop" => ("/srv/shop", "5433"),
                "/etc/postgresql/15/main" | "/var/lib/pgsql" => ("/var/lib/main", "5432"),
                "/etc/postgresql/17/main" => ("/var/lib/new", "5433"),
                _ => return None,
            };
            Some(if name == "port" { port } else { data }.to_owned())
        };
        let own = BTreeMap::from([("pgdata".to_owned(), "/srv/shop".into())]);
        for (unit, is_other) in [
            ("Id=postgresql@15-main.service", true),
            ("Id=postgresql@15-shop.service", false),
            ("Id=postgresql@17-main.service", false),
            ("Id=postgresql@17-unreadable.service", false),
            ("ExecStart={ path=/bin/true }", true),
            (
                "ExecStart={ path=/bin/postgres }\nEnvironment=PGDATA=/var/lib/pgsql",
                true,
            ),
            (
                "ExecStart={ path=/bin/postgres }\nEnvironment=PGDATA=/srv/shop",
                false,
            ),
        ] {
            let found = is_unrelated_postgresql(&own, None, &Unit::described(unit), &setting);
            assert_eq!(found, is_other, "{unit}");
        }
    }
}
