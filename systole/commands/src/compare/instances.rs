//! Tells a packaged instance of Redis or PostgreSQL that has nothing to do with a resource from one that would start the resource's
//! server, or take its port or its data. An instance whose configuration cannot be read is not known to be unrelated.

use super::machine::Unit;
use cib::store::read_text;
use ocf_agents::redis::{self, Persistence};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

/// Debian has a folder `VERSION/NAME` here for each PostgreSQL cluster.
const CLUSTERS: &str = "/etc/postgresql";

type Parameters = BTreeMap<String, String>;
/// Takes the arguments of [`super::machine::postgresql_setting`].
type Setting<'a> = &'a dyn Fn(&Path, &Path, Option<&PathBuf>, &str) -> Option<String>;

/// Whether the unit starts a Redis with other ports and other data than the resource with these parameters.
pub(super) fn is_other_redis(own: &Parameters, unit: &Unit) -> bool {
    let is_apart = || {
        let arguments = unit.arguments();
        // These would override the file.
        let overrides = ["--port", "--tls-port", "--dir", "--dbfilename", "--include"];
        if arguments.iter().any(|it| overrides.contains(it)) {
            return None;
        }
        let config = redis_config(unit)?;
        let other = [("config", config), ("rundir", "/")];
        let other = Parameters::from(other.map(|(name, it)| (name.to_owned(), it.to_owned())));
        let (ours, theirs) = (Persistence::of(own).ok()?, Persistence::of(&other).ok()?);
        // The first file is the snapshot, and the others are logs.
        let written = |it: &Persistence| if it.is_logged { it.files.len() } else { 1 };
        let mut files = theirs.files.iter().take(written(&theirs));
        let shares_data =
            files.any(|it| ours.files.iter().take(written(&ours)).any(|own| own == it));
        let ports = own_redis_ports(own)?;
        let shares_port = redis_ports(&theirs.config)?
            .iter()
            .any(|it| ports.contains(it));
        Some(ours.config != theirs.config && !shares_data && !shares_port)
    };
    is_apart() == Some(true)
}

/// Whether the unit starts a Sentinel that watches only other ports than those of the resource with these parameters.
pub(super) fn is_other_sentinel(own: &Parameters, unit: &Unit) -> bool {
    let text = redis_config(unit).and_then(|it| read_text(Path::new(it)).ok());
    let Some((text, ports)) = text.zip(own_redis_ports(own)) else {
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

fn redis_config(unit: &Unit) -> Option<&str> {
    unit.arguments()
        .into_iter()
        .next()
        .filter(|it| it.starts_with('/'))
}

fn own_redis_ports(own: &Parameters) -> Option<Vec<String>> {
    let mut ports = redis_ports(&Persistence::of(own).ok()?.config)?;
    ports.extend(own.get("port").cloned());
    Some(ports)
}

fn redis_ports(config: &Path) -> Option<Vec<String>> {
    let all = redis::directives(config, |it| read_text(it).ok())?;
    let ports = [("port", "6379"), ("tls-port", "0")].map(|(name, usual)| {
        let last = all.iter().rfind(|it| it.0.eq_ignore_ascii_case(name));
        last.map_or(usual, |it| &it.1).to_owned()
    });
    Some(ports.into_iter().filter(|it| it != "0").collect())
}

/// Whether the unit starts no PostgreSQL with the port or the data of the resource that has these paths among its parameters.
pub(super) fn is_other_postgresql(
    own: &BTreeMap<String, PathBuf>,
    own_port: Option<&str>,
    unit: &Unit,
    setting: Setting<'_>,
) -> bool {
    // Debian's postgresql.service only groups the clusters, each of which is judged by itself.
    if unit.program().is_some_and(|it| it.ends_with("true")) {
        return true;
    }
    let is_apart = || {
        let (pg_ctl, folder) = match debian_cluster(unit.id()) {
            Some((version, name)) => (
                PathBuf::from(format!("/usr/lib/postgresql/{version}/bin/pg_ctl")),
                Path::new(CLUSTERS).join(version).join(name),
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
        // The data directory does not exist on a node that has yet to get its copy.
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

/// The units of this node's PostgreSQL clusters, if it runs Debian.
pub(super) fn debian_clusters() -> Vec<String> {
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
    let mut units = Vec::new();
    for version in entries(Path::new(CLUSTERS)) {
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

/// The file that says whether Debian starts the PostgreSQL cluster of this unit at boot.
pub(super) fn start_file(unit: &str) -> Option<String> {
    let (version, name) = debian_cluster(unit)?;
    Some(format!("{CLUSTERS}/{version}/{name}/start.conf"))
}

fn debian_cluster(unit: &str) -> Option<(&str, &str)> {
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
        assert!(!is_other_redis(&own, &unit), "its file cannot be read");
        for (text, is_other) in [
            ("dir /var/lib/redis", true),
            ("dir /srv/shop\ndbfilename other.rdb", true),
            ("dir /srv/shop", false),
            ("port 6380", false),
            ("port 0\ntls-port 6380", false),
        ] {
            fs::write(&theirs, text).unwrap();
            assert_eq!(is_other_redis(&own, &unit), is_other, "{text}");
        }
        for (port, is_other) in [(6379, true), (6380, false)] {
            fs::write(&theirs, format!("sentinel monitor a 192.0.2.1 {port} 2")).unwrap();
            assert_eq!(is_other_sentinel(&own, &unit), is_other);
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
            let found = is_other_postgresql(&own, None, &Unit::described(unit), &setting);
            assert_eq!(found, is_other, "{unit}");
        }
    }
}
