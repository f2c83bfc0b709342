//! The account by which the copies reach each other. Every server gets it from its own agent, so it does not depend on replication.

use super::sql::{Session, literal};
use crate::programs::{Mishap, in_seconds};

pub(super) const USER: &str = "systole";

/// The hosts of the account, each with its rights. From this node itself, it makes backups for new copies.
/// `REFERENCES` shows the names of all tables, and none of their rows.
const RIGHTS: [(&str, &str); 2] = [
    (
        "localhost",
        "REFERENCES, REPLICATION SLAVE, SLAVE MONITOR, RELOAD, PROCESS, LOCK TABLES, BINLOG MONITOR",
    ),
    (
        "%",
        "REFERENCES, REPLICATION SLAVE, SLAVE MONITOR, BINLOG MONITOR",
    ),
];

pub(super) fn create(session: &mut Session, password: &str) -> Result<(), String> {
    for (host, rights) in RIGHTS {
        let (account, password) = (format!("'{USER}'@'{host}'"), literal(password));
        let statements = [
            &*format!("CREATE USER IF NOT EXISTS {account} IDENTIFIED BY {password}"),
            &format!(
                "ALTER USER {account} IDENTIFIED BY {password} PASSWORD EXPIRE NEVER ACCOUNT UNLOCK"
            ),
            &format!("GRANT {rights} ON *.* TO {account}"),
        ];
        let cannot = |why| format!("cannot create the account {account}: {}", String::from(why));
        session.run(&statements, in_seconds(5)).map_err(cannot)?;
    }
    Ok(())
}

/// Whether the server still has the account. Loading a dump of all databases removes it.
pub(super) fn exists(session: &mut Session) -> Result<bool, Mishap> {
    let query = format!(
        "SELECT grantee FROM information_schema.user_privileges \
         WHERE grantee LIKE '''{USER}''@%' AND privilege_type = 'REFERENCES'"
    );
    Ok(session.rows(&query, in_seconds(2))?.len() >= RIGHTS.len())
}
