//! Finds PostgreSQL's files on this node, in Debian's layout and in those of the RPM packages.

use client::Failure;
use ocf_agents::postgresql::find_pg_ctl;
use std::path::{Path, PathBuf};

/// Where a server's files are. They are the same on every node.
pub(super) struct Layout {
    pub(super) data: String,
    pub(super) pg_ctl: String,
    /// Debian keeps the configuration outside the data directory, and rotates the log.
    pub(super) config: Option<String>,
    pub(super) log: Option<String>,
}

impl Layout {
    /// `data` and `pg_ctl`: the data directory and that program, unless they are the distribution's usual ones.
    pub(super) fn find(data: Option<&str>, pg_ctl: Option<&str>) -> Result<Self, Failure> {
        let pg_ctl_for = |data: &Path| {
            pg_ctl.map(PathBuf::from).or_else(|| find_pg_ctl(data)).ok_or_else(|| {
                Failure::no_such(
                    "PostgreSQL is not installed, or not the version of the data: install it on every node, or name its pg_ctl with -p pgctl=PATH",
                )
            })
        };
        let data = match data {
            Some(data) => PathBuf::from(data),
            None => usual_data(&pg_ctl_for(Path::new("/nonexistent"))?),
        };
        let pg_ctl = pg_ctl_for(&data)?;
        let (version, name) = (
            version(&pg_ctl),
            data.file_name().unwrap_or_default().display(),
        );
        let config = format!("/etc/postgresql/{version}/{name}/postgresql.conf");
        let is_debians = !data.join("postgresql.conf").exists() && Path::new(&config).exists();
        Ok(Self {
            log: is_debians.then(|| format!("/var/log/postgresql/postgresql-{version}-{name}.log")),
            config: is_debians.then_some(config),
            data: data.display().to_string(),
            pg_ctl: pg_ctl.display().to_string(),
        })
    }
}

/// The version in the path of a program; empty if that has none.
fn version(pg_ctl: &Path) -> String {
    let folder = pg_ctl.ancestors().nth(2).and_then(Path::file_name);
    let folder = folder.unwrap_or_default().to_string_lossy();
    folder.chars().filter(char::is_ascii_digit).collect()
}

fn usual_data(pg_ctl: &Path) -> PathBuf {
    let version = version(pg_ctl);
    if pg_ctl.starts_with("/usr/lib/postgresql") {
        format!("/var/lib/postgresql/{version}/main").into()
    } else if pg_ctl.starts_with(format!("/usr/lib/postgresql{version}")) {
        // SUSE's versions share one place.
        "/var/lib/pgsql/data".into()
    } else {
        Path::new("/var/lib/pgsql").join(version).join("data")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_distribution_has_its_data_elsewhere() {
        let programs = [
            "/usr/lib/postgresql/15/bin",
            "/usr/pgsql-17/bin",
            "/usr/bin",
            "/usr/lib/postgresql17/bin",
        ];
        let found = programs.map(|folder| usual_data(&Path::new(folder).join("pg_ctl")));
        let expected = [
            "/var/lib/postgresql/15/main",
            "/var/lib/pgsql/17/data",
            "/var/lib/pgsql/data",
            "/var/lib/pgsql/data",
        ];
        assert_eq!(found, expected.map(PathBuf::from));
    }
}
