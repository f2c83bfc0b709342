//! Tests the template `mariadb` with Debian's server. The judge is a client that notes every row whose commit was acknowledged.

mod adoption;
mod backlog;
mod comparison;
mod divergence;
mod durability;
mod events;
mod faults;
mod links;
mod manual;
mod options;
mod recovery;
mod replicas;
mod series;
mod sickness;
mod tables;

use super::redis_upgrade::{UPGRADE, of_last_release};
use super::{ADDRESS, Site, WAIT};
use faults::{Fault, Kind};
use std::{collections::BTreeSet, fs, io, path::Path, thread, time::Duration};
use tests::{
    cluster::{Cluster, NODES},
    data_disk,
    mariadb::{SCHEMA, Server, Session},
    namespaces,
    writer::{Pace, Writer, now_ms, on_guest},
};

const NEEDED: [&str; 2] = ["/usr/sbin/mariadbd", "/usr/bin/mariadb-backup"];
/// The folder below `/run/node` that has the data directory, and those that were set aside.
const DISK: &str = "mariadb";
const DATA: &str = "/run/node/mariadb/data";
const CONFIG: &str = "/run/lab/my.cnf";
/// Small files make starts and new copies quick. The log is on another disk than the data, so that it is neither copied nor lost.
const SETTINGS: &str = "[mysqld]
datadir = /run/node/mariadb/data
log_error = /run/node/server-log/mariadb.log
skip_name_resolve
event_scheduler = ON
innodb_buffer_pool_size = 32M
innodb_log_file_size = 8M
innodb_log_buffer_size = 2M
innodb_undo_tablespaces = 0
aria_pagecache_buffer_size = 2M
key_buffer_size = 1M
";
const CLIENT: &str =
    "mariadb --no-defaults --socket /run/mysqld/mysqld.sock --batch --skip-column-names";

const PACE: Pace = Pace {
    after_write: Duration::from_millis(20),
    after_error: Duration::from_millis(100),
};
/// With several connections, some commit is under way in most faults.
const CONNECTIONS: usize = 3;

/// The service `db`, with the table of [`SCHEMA`], and its client.
struct Database {
    site: Site,
    nodes: &'static [&'static str],
    writer: Writer,
    name: String,
}

/// Returns a lab whose nodes have the option file and an empty disk for the data, which forgets what was not synced.
fn lab(test: &str, nodes: usize) -> Option<Cluster> {
    let cluster = Site::with_lab(test, NEEDED, &["--nodes", &nodes.to_string()])?;
    let (lab, nodes) = (&cluster.lab, &NODES[..nodes]);
    lab.share("my.cnf", SETTINGS);
    faults::switch_off(lab, nodes);
    for node in nodes {
        data_disk::add(&lab.dir(), node, DISK).unwrap();
    }
    for node in nodes {
        lab.must("on", &[node]);
    }
    let online = format!("Online: [ {} ]", nodes.join(" "));
    for node in nodes {
        WAIT.until("all nodes are back", || {
            let status = lab.sh(node, "crm_mon -1").text;
            status.contains(&online) && status.contains("with quorum")
        });
        lab.on(
            node,
            &format!("install -d -o mysql -g mysql /run/node/server-log /run/node/{DISK}"),
        );
    }
    Some(cluster)
}

/// Runs statements as root, through the socket of a node's server.
fn as_root(cluster: &Cluster, node: &str, statements: &str) -> tests::Ended {
    let line = format!("timeout 30 {CLIENT} <<'END'\n{statements}\nEND");
    cluster.lab.sh(node, &line)
}

/// Returns a node's own address.
fn address_of(node: &str) -> String {
    let index = NODES.iter().position(|name| *name == node).unwrap();
    format!("192.0.2.{}", index + 1)
}

impl Database {
    /// Adds the service to so many nodes without data, and returns when every replica could take over.
    fn up(test: &str, nodes: usize) -> Option<Self> {
        Self::with_options(test, nodes, "")
    }

    fn with_options(test: &str, nodes: usize, options: &str) -> Option<Self> {
        let database = Self::add(test, lab(test, nodes)?, nodes, options);
        as_root(&database.site.cluster, database.primary(), SCHEMA).succeeds();
        database.wait_until_whole();
        Some(database)
    }

    fn add(test: &str, cluster: Cluster, nodes: usize, options: &str) -> Self {
        let options = format!("--template mariadb --config {CONFIG} {options}");
        Self {
            site: Site::add(cluster, &options),
            nodes: &NODES[..nodes],
            writer: Writer::default(),
            name: test.replace(|it: char| !it.is_alphanumeric(), "-"),
        }
    }

    /// Returns the node that has the service's address at this moment.
    fn address_holder(&self) -> Option<&'static str> {
        let lab = self.site.cluster.lab.dir();
        let has_address = |node: &&str| namespaces::has_address(&lab, node, ADDRESS);
        self.nodes.iter().copied().find(has_address)
    }

    fn primary(&self) -> &'static str {
        WAIT.find("a node has the address", || self.address_holder())
    }

    /// Returns all nodes but this one.
    fn others(&self, node: &str) -> Vec<&'static str> {
        Vec::from_iter(self.nodes.iter().copied().filter(|other| *other != node))
    }

    /// Returns the primary and the first replica.
    fn roles(&self) -> (&'static str, &'static str) {
        let primary = self.primary();
        (primary, self.others(primary)[0])
    }

    /// Connects from the client's machine to this address.
    fn log_in(&self, address: &str, user: &str) -> io::Result<Session> {
        on_guest(&self.site.cluster.lab.dir(), || {
            Server::at(address)?.log_in(user)
        })
    }

    /// Connects to the server of a node, with all rights.
    fn session(&self, node: &str) -> Session {
        WAIT.find("the server accepts a connection", || {
            self.log_in(&address_of(node), "admin").ok()
        })
    }

    fn try_query(&self, node: &str, statement: &str) -> io::Result<Vec<String>> {
        self.log_in(&address_of(node), "admin")?.query(statement)
    }

    #[track_caller]
    fn query(&self, node: &str, statement: &str) -> Vec<String> {
        self.session(node).query(statement).unwrap()
    }

    /// Waits until a query on a node returns this one row.
    #[track_caller]
    fn wait_for_answer(&self, node: &str, statement: &str, row: &str) {
        WAIT.every_ms(20).until_or_show(
            &format!("'{statement}' returns {row} on {node}"),
            || {
                self.try_query(node, statement)
                    .is_ok_and(|rows| rows == [row])
            },
            || format!("{:?}", self.try_query(node, statement)),
        );
    }

    /// Asks through the socket, whose answers are not held back while a commit waits.
    #[track_caller]
    fn ask_locally(&self, node: &str, statement: &str) -> String {
        let answer = as_root(&self.site.cluster, node, statement);
        answer.succeeds().trim().to_owned()
    }

    fn service(&self, words: &str) -> String {
        let command = format!("systole service {words} --yes --hold 0");
        self.site.cluster.run(&command)
    }

    #[track_caller]
    fn wait_for_status(&self, node: &str, words: &str) {
        let status = || self.site.status(node);
        WAIT.until_or_show(words, || status().contains(words), status);
    }

    /// Lets the client write through the service's address for as long as `act` lasts.
    fn under_load(&self, act: impl FnOnce()) {
        self.under(CONNECTIONS, PACE, act);
    }

    fn under(&self, connections: usize, pace: Pace, act: impl FnOnce()) {
        let (lab, server) = (self.site.cluster.lab.dir(), Server::at(ADDRESS).unwrap());
        self.writer
            .during_with(connections, &lab, &server, pace, || {
                self.wait_until_served();
                act();
            });
    }

    /// Waits until the client that is running gets a commit acknowledged that began after this call.
    #[track_caller]
    fn wait_until_served(&self) {
        let since_ms = now_ms();
        // The answers to commits that were already under way prove nothing.
        WAIT.every_ms(20).until_or_show(
            "the client is served",
            || self.writer.answers_since(since_ms) > 16,
            || self.writer.last_error(),
        );
    }

    /// Commits so many rows at once, one after the other. Each must be acknowledged.
    #[track_caller]
    fn write(&self, rows: usize) {
        let mut session = self.log_in(ADDRESS, "writer").unwrap();
        for _ in 0..rows {
            self.writer.write(&mut session).unwrap();
        }
    }

    /// Waits until a new row reaches every node, and the cluster says that every replica could take over.
    #[track_caller]
    fn wait_until_whole(&self) {
        let commit = || self.writer.write(&mut self.log_in(ADDRESS, "writer")?);
        WAIT.until_or_show(
            "a primary takes a write",
            || commit().is_ok(),
            || format!("{:?}", commit()),
        );
        let newest = self.writer.acknowledged().last().unwrap().number;
        let look_up = format!("select count(*) from app.written where n = {newest}");
        for node in self.nodes {
            self.wait_for_answer(node, &look_up, "1");
        }
        let list = || {
            self.site
                .cluster
                .lab
                .sh(self.primary(), "systole service list")
        };
        WAIT.until_or_show(
            "all replicas are synchronous",
            || list().text.matches(", synchronous").count() == self.nodes.len() - 1,
            || list().text,
        );
    }

    fn numbers(&self, node: &str) -> io::Result<BTreeSet<u64>> {
        let rows = self.try_query(node, "select n from app.written")?;
        Ok(rows.iter().map(|row| row.parse().unwrap()).collect())
    }

    /// Asserts that the primary has every acknowledged row.
    #[track_caller]
    fn assert_nothing_is_lost(&self) {
        // The writes are taken first, so that each of them is older than the database's answer.
        let writes = self.writer.acknowledged();
        let (primary, present) = WAIT.find("a primary answers", || {
            let primary = self.address_holder()?;
            Some((primary, self.numbers(primary).ok()?))
        });
        let lost = Vec::from_iter(writes.iter().filter(|it| !present.contains(&it.number)));
        assert!(
            lost.is_empty(),
            "{primary} lacks {} of {} acknowledged rows, from {:?} to {:?}",
            lost.len(),
            writes.len(),
            lost.first(),
            lost.last()
        );
    }

    /// Asserts that the service recovers, that no acknowledged row is lost, and that all copies have the same rows. No client may be writing.
    #[track_caller]
    fn assert_recovers(&self) {
        self.wait_until_whole();
        self.assert_nothing_is_lost();
        let primary = self.primary();
        let expected = self.numbers(primary).unwrap();
        for replica in self.others(primary) {
            let present = self.numbers(replica).unwrap();
            let different = Vec::from_iter(present.symmetric_difference(&expected).take(10));
            assert!(
                different.is_empty(),
                "{replica} and {primary} differ in the rows {different:?}"
            );
        }
    }

    /// Returns the data directories that a node has set aside for a new copy.
    fn set_aside(&self, node: &str) -> Vec<String> {
        let names = self
            .site
            .cluster
            .on(node, &format!("printf '%s\\n' {DATA}*"));
        let is_set_aside = |name: &&str| name.contains(".set-aside-");
        Vec::from_iter(names.lines().filter(is_set_aside).map(str::to_owned))
    }

    #[track_caller]
    fn assert_no_copy_was_replaced(&self) {
        for node in self.nodes {
            assert_eq!(self.set_aside(node), [""; 0], "on {node}");
        }
    }

    fn save_logs(&self, to: &Path) -> io::Result<()> {
        let lab = &self.site.cluster.lab;
        fs::create_dir_all(to)?;
        fs::copy(lab.dir().join("events.jsonl"), to.join("events.jsonl"))?;
        for node in self.nodes {
            fs::write(to.join(format!("{node}.log")), lab.log(node))?;
            let status = lab.sh(node, "timeout 5 systole status").text;
            fs::write(to.join(format!("{node}.status")), status)?;
            let server_log = lab
                .dir()
                .join(format!("nodes/{node}/server-log/mariadb.log"));
            let server_log = fs::read(server_log).unwrap_or_default();
            fs::write(to.join(format!("{node}.server.log")), server_log)?;
        }
        Ok(())
    }
}

impl Drop for Database {
    /// The cause of a lost row may lie far back, so a test that fails keeps the whole logs.
    fn drop(&mut self) {
        if thread::panicking() {
            let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(&self.name);
            match self.save_logs(&folder) {
                Ok(()) => println!("The logs are in {}.", folder.display()),
                Err(error) => println!("{}: {error}", folder.display()),
            }
        }
    }
}

#[test]
#[ignore = "needs a lab"]
fn no_commit_is_lost_in_any_kind_of_fault() {
    let Some(database) = Database::up("faults of MariaDB", 2) else {
        return;
    };
    database.under_load(|| {
        for kind in Kind::ALL {
            database.play(Fault::until_served(kind, database.primary()));
            database.wait_until_whole();
            database.assert_nothing_is_lost();
        }
    });
    database.assert_recovers();
    database.assert_no_copy_was_replaced();
}

#[test]
#[ignore = "slow: needs a lab"]
fn no_commit_is_lost_with_a_resident_process() {
    let Some(database) = Database::up("MariaDB's resident process", 3) else {
        return;
    };
    let first = database.primary();
    database.under_load(|| super::resident::disturb_all(&database.site.cluster));
    database.assert_recovers();
    assert_eq!(database.primary(), first);
    super::resident::assert_nothing_has_failed(&database.site.cluster);
}

#[test]
#[ignore = "slow: needs a build of the last release"]
fn an_upgrade_restarts_no_server_and_loses_no_commit() {
    let test = "MariaDB in an upgrade";
    let is_installed = NEEDED.iter().all(|file| Path::new(file).exists());
    let Some(cluster) = is_installed
        .then(|| of_last_release(test, &["--guests", "1"]))
        .flatten()
    else {
        return println!("skipped: {test}: needs MariaDB and the last release");
    };
    cluster.lab.share("my.cnf", SETTINGS);
    for node in NODES {
        cluster.on(
            node,
            &format!("install -d -o mysql -g mysql /run/node/server-log /run/node/{DISK}"),
        );
    }
    let database = Database::add(test, cluster, 3, "");
    let (cluster, first) = (&database.site.cluster, database.primary());
    as_root(cluster, first, SCHEMA).succeeds();
    database.wait_until_whole();
    let servers = || NODES.map(|node| cluster.on(node, "pgrep --exact mariadbd"));
    let before = servers();
    database.under_load(|| {
        for node in NODES {
            cluster.on(node, UPGRADE);
            super::resident::assert_is_replaced(cluster, node, "resident", "KILL");
        }
    });
    database.assert_recovers();
    assert_eq!((servers(), database.primary()), (before, first));
}
