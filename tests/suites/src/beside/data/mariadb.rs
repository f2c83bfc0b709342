//! Debian's MariaDB: how it becomes a service of ours, and what a client asks of it. Every commit is a promise.

use super::{ADDRESS, Connection, Database, Endpoint, SERVICE, add_service, parse_number};
use crate::beside::{namespaces, side::Side};
use ::tests::mariadb::{SCHEMA, Server};
use std::{collections::BTreeSet, io};

pub(crate) const CONFIG: &str = "/run/node/my.cnf";
pub(crate) const DATA: &str = "/run/node/mariadb/data";
/// Runs the statements that follow as root, on the server of this node.
pub(crate) const AS_ROOT: &str = "mariadb --no-defaults --socket /run/mysqld/mysqld.sock --execute";

/// A primary with replicas, behind the floating address.
pub(crate) struct Mariadb {
    pub(crate) replicas: usize,
}

/// Gives every node an option file that changes only the places of the files, apart from these further settings.
pub(crate) fn configure(side: &Side, settings: &str) -> Result<(), String> {
    let script = format!(
        "install -d -o mysql -g mysql /run/node/mariadb /run/node/server-log /run/mysqld && cat >{CONFIG} <<END\n\
         [mysqld]\ndatadir = {DATA}\nlog_error = /run/node/server-log/mariadb.log\nskip_name_resolve\n{settings}\nEND"
    );
    let write = |node: &&str| side.run(node, &script).output("configure MariaDB");
    side.nodes().iter().try_for_each(|it| write(it).map(drop))
}

/// Returns the node that has the floating address.
pub(crate) fn primary(side: &Side) -> Result<&'static str, String> {
    let has_address = |node: &&str| namespaces::has_address(side.dir(), node, ADDRESS);
    let primary = side.nodes().iter().copied().find(has_address);
    primary.ok_or_else(|| "no node has the address".to_owned())
}

impl Mariadb {
    /// Makes a service with a new database, and creates the client's accounts and table.
    pub(crate) fn add(side: &Side) -> Result<Self, String> {
        configure(side, "")?;
        let options = format!("--template mariadb --config {CONFIG}");
        add_service(side, SERVICE, ADDRESS, &options)?;
        side.run(primary(side)?, &format!("{AS_ROOT} '{SCHEMA}'"))
            .output("create the table")?;
        Ok(Self {
            replicas: side.nodes().len() - 1,
        })
    }

    fn query(&self, statement: &str) -> io::Result<Vec<String>> {
        Server::at(ADDRESS)?.log_in("admin")?.query(statement)
    }
}

impl Endpoint for Mariadb {
    fn connect(&self) -> io::Result<Box<dyn Connection + '_>> {
        Ok(Box::new(Server::at(ADDRESS)?.log_in_as_writer()?))
    }
}

impl Database for Mariadb {
    /// The table comes with the accounts, without which the client could ask nothing.
    fn create(&self) -> io::Result<()> {
        self.query("truncate app.written").map(drop)
    }

    fn all_replicate(&self) -> io::Result<bool> {
        let status = self.query(
            "select variable_value from information_schema.global_status \
             where variable_name in ('rpl_semi_sync_master_clients', 'rpl_semi_sync_master_status') order by variable_name",
        )?;
        Ok(status == [&self.replicas.to_string(), "ON"])
    }

    fn numbers(&self) -> io::Result<BTreeSet<u64>> {
        let rows = self.query("select n from app.written")?;
        rows.iter().map(|row| parse_number(row)).collect()
    }

    fn delete(&self, number: u64) -> io::Result<()> {
        self.query(&format!("delete from app.written where n = {number}"))
            .map(drop)
    }
}
