//! Debian's PostgreSQL: how it becomes a service of ours, and what a client asks of it. Every commit is a promise.

use super::{
    ADDRESS, Connection, Database, Endpoint, SERVICE, add_service, parse_number, psql::Psql,
};
use crate::beside::side::Side;
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

pub(crate) const DATA: &str = "/run/node/postgresql/data";
pub(crate) const PID_FILE: &str = "/run/node/postgresql/data/postmaster.pid";
pub(crate) const PROGRAM: &str = "postgres";
const VERSIONS: &str = "/usr/lib/postgresql";
/// How long the client waits for a commit on a host that still answers.
const COMMIT_LIMIT: Duration = Duration::from_secs(5);
const QUERY_LIMIT: Duration = Duration::from_secs(20);

const MAKE_FOLDER: &str =
    "install -d -o postgres -g postgres /run/node/postgresql /run/node/server-log";
/// The lab of an earlier release shares `/dev/shm` with the machine, where a killed server would leave its files. The log is on
/// another disk than the data, so that it is neither copied nor lost.
const CONFIGURE: &str = r#"
cat >>postgresql.conf <<END
listen_addresses = '*'
dynamic_shared_memory_type = sysv
logging_collector = on
log_directory = '/run/node/server-log'
END
printf 'host %s all samenet trust\n' all replication >>pg_hba.conf"#;

/// A primary with standbys.
pub(crate) struct Postgresql {
    pub(crate) programs: PathBuf,
    /// Where the client looks for the primary, in this order.
    pub(crate) hosts: Vec<String>,
    pub(crate) standbys: usize,
    /// How many of the standbys are synchronous while all is well.
    pub(crate) synchronous: usize,
}

/// What a service has beyond the defaults.
#[derive(Default)]
pub(crate) struct Additions {
    pub(crate) initdb_options: &'static str,
    /// Lines for `postgresql.conf`.
    pub(crate) settings: String,
    /// Options of `systole service add`.
    pub(crate) options: String,
}

/// Returns the folder with the programs of the newest PostgreSQL that is installed.
pub(crate) fn programs() -> Result<PathBuf, String> {
    let folders = fs::read_dir(VERSIONS).into_iter().flatten().flatten();
    folders
        .filter_map(|folder| folder.file_name().to_str()?.parse::<u32>().ok())
        .map(|version| (version, Path::new(VERSIONS).join(format!("{version}/bin"))))
        .filter(|(_, programs)| programs.join("initdb").exists())
        .max()
        .map(|(_, programs)| programs)
        .ok_or_else(|| "not installed here: postgresql".to_owned())
}

impl Postgresql {
    /// Creates a database on the first node, and makes a service of it.
    pub(crate) fn add(side: &Side, additions: &Additions) -> Result<Self, String> {
        let (programs, nodes) = (programs()?, side.nodes());
        for node in nodes {
            side.run(node, MAKE_FOLDER).output(MAKE_FOLDER)?;
        }
        let Additions {
            initdb_options,
            settings,
            options,
        } = additions;
        let create = format!(
            "set -e; cd /; runuser -u postgres -- {}/initdb --no-sync --auth=trust {initdb_options} {DATA}; cd {DATA}{CONFIGURE}\n\
             cat >>postgresql.conf <<'END'\n{settings}\nEND\nsync -f .",
            programs.display()
        );
        side.run(nodes[0], &create).output("initdb")?;
        add_service(side, SERVICE, ADDRESS, &format!("--data {DATA} {options}"))?;
        Ok(Self {
            programs,
            hosts: vec![ADDRESS.to_owned()],
            standbys: nodes.len() - 1,
            synchronous: nodes.len() - 1,
        })
    }

    /// Returns the names of the standbys that stream, and for each whether it is synchronous.
    pub(crate) fn streaming(&self) -> io::Result<Vec<(String, bool)>> {
        let rows = self.query(
            "select distinct on (1) application_name, sync_state from pg_stat_replication where state = 'streaming';",
        )?;
        let standbys = rows.iter().filter_map(|row| row.split_once('|'));
        Ok(Vec::from_iter(
            standbys.map(|(name, state)| (name.to_owned(), state == "sync")),
        ))
    }

    pub(crate) fn query(&self, statements: &str) -> io::Result<Vec<String>> {
        self.psql("postgres", QUERY_LIMIT)?.run(statements)
    }

    fn psql(&self, user: &str, limit: Duration) -> io::Result<Psql> {
        Psql::connect(&self.programs.join("psql"), &self.hosts, user, limit)
    }
}

impl Endpoint for Postgresql {
    fn connect(&self) -> io::Result<Box<dyn Connection + '_>> {
        Ok(Box::new(self.psql("writer", COMMIT_LIMIT)?))
    }
}

impl Database for Postgresql {
    /// Like an application, the writer is no superuser, and so cannot use up the connections that are reserved for those.
    fn create(&self) -> io::Result<()> {
        self.query(
            "create role writer login; create table written (n bigint); grant insert on written to writer;",
        )
        .map(drop)
    }

    fn all_replicate(&self) -> io::Result<bool> {
        let streaming = self.streaming()?;
        let synchronous = streaming.iter().filter(|(_, is_sync)| *is_sync).count();
        Ok((streaming.len(), synchronous) == (self.standbys, self.synchronous))
    }

    fn numbers(&self) -> io::Result<BTreeSet<u64>> {
        let rows = self.query("select n from written;")?;
        rows.iter().map(|row| parse_number(row)).collect()
    }

    fn delete(&self, number: u64) -> io::Result<()> {
        self.query(&format!("delete from written where n = {number};"))
            .map(drop)
    }
}

impl Connection for Psql {
    fn write(&mut self, number: u64) -> io::Result<bool> {
        self.run(&format!("insert into written values ({number});"))
            .map(|_| true)
    }
}
