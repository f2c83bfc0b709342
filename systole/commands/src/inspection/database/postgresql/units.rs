//! Names the units with which packages start PostgreSQL, and decides whether one conflicts with a cluster resource. A unit conflicts if
//! its server is the resource's own, or uses the same port or data.

use crate::inspection::{machine::Unit, rivals};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

/// In this directory, Debian has a configuration folder `VERSION/NAME` for each PostgreSQL instance (a "cluster" in PostgreSQL's terms).
const DEBIAN_POSTGRESQL_CONFIG_DIR: &str = "/etc/postgresql";

/// A function that reads one setting of a PostgreSQL instance. Its arguments are the path of `pg_ctl`, the data directory, the configuration
/// file and the setting's name, as for [`super::settings::read`].
type Setting<'a> = &'a dyn Fn(&Path, &Path, Option<&PathBuf>, &str) -> Option<String>;

/// Returns the units that may start a PostgreSQL on this node, besides the usual one. Some may have nothing to do with the cluster.
pub(super) fn candidates(pg_ctl: Option<&str>) -> Vec<String> {
    // The PostgreSQL project's packages have a unit for each version.
    let version = pg_ctl.and_then(|it| it.strip_prefix("/usr/pgsql-")?.split('/').next());
    let mut found = Vec::from_iter(version.map(|it| format!("postgresql-{it}")));
    found.extend(debian_postgresql_units());
    found.extend(rivals::enabled_or_guarded(Path::new(rivals::LINKS), |it| {
        let version = it.strip_prefix("postgresql-");
        version.is_some_and(|it| it.parse::<u8>().is_ok())
    }));
    found
}

/// Whether the unit starts a PostgreSQL with the same port or data directory as the cluster's resource; `None` if a setting cannot be read.
/// `own` holds those parameters of the resource that are paths, such as `pgdata`.
pub(super) fn is_same_server(
    own: &BTreeMap<String, PathBuf>,
    own_port: Option<&str>,
    unit: &Unit,
    setting: Setting<'_>,
) -> Option<bool> {
    // Debian's postgresql.service runs /bin/true and only groups the units of the instances. Each of those units is checked separately.
    if unit.program().is_some_and(|it| it.ends_with("true")) {
        return Some(false);
    }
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
    let has_own_config = config.is_some_and(|it| *it == folder.join("postgresql.conf"));
    if has_own_config || is_own(&folder) || is_own(Path::new(&theirs("data_directory")?)) {
        return Some(true);
    }
    // A replica that has not yet copied the database has no data directory, so the folder of the configuration file is used instead.
    let start = config.and_then(|it| it.parent()).filter(|_| !data.exists());
    let own_pg_ctl = own.get("pgctl").unwrap_or(&pg_ctl);
    let port = own_port.map(str::to_owned);
    let port = port.or_else(|| setting(own_pg_ctl, start.unwrap_or(data), config, "port"));
    let their_port = unit.variable("PGPORT").map(str::to_owned);
    Some(port == Some(their_port.or_else(|| theirs("port"))?))
}

fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// Returns the names of the systemd units (`postgresql@VERSION-NAME`) of the PostgreSQL instances that Debian's tools have set up on this
/// node.
fn debian_postgresql_units() -> Vec<String> {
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

fn parse_postgresql_version_and_name(unit: &str) -> Option<(&str, &str)> {
    let instance = unit.strip_prefix("postgresql@")?;
    instance.trim_end_matches(".service").split_once('-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_is_named_after_the_version_in_the_path_of_pg_ctl() {
        let found = candidates(Some("/usr/pgsql-17/bin/pg_ctl"));
        assert_eq!(found[0], "postgresql-17");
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
        for (unit, is_same) in [
            ("Id=postgresql@15-main.service", Some(false)),
            ("Id=postgresql@15-shop.service", Some(true)),
            ("Id=postgresql@17-main.service", Some(true)),
            ("Id=postgresql@17-unreadable.service", None),
            ("ExecStart={ path=/bin/true }", Some(false)),
            (
                "ExecStart={ path=/bin/postgres }\nEnvironment=PGDATA=/var/lib/pgsql",
                Some(false),
            ),
            (
                "ExecStart={ path=/bin/postgres }\nEnvironment=PGDATA=/srv/shop",
                Some(true),
            ),
        ] {
            let found = is_same_server(&own, None, &Unit::described(unit), &setting);
            assert_eq!(found, is_same, "{unit}");
        }
    }
}
