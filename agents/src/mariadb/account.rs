//! The account by which the copies reach each other. Every server gets it from its own agent, so it does not depend on replication.

use super::{
    instance::Instance,
    sql::{Row, Session, literal},
};
use crate::programs::{Mishap, in_seconds};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use std::collections::BTreeSet;

pub(super) const USER: &str = "systole";

/// From this node itself, the account makes backups for new copies.
const LOCAL_RIGHTS: &str =
    "REFERENCES, REPLICATION SLAVE, SLAVE MONITOR, RELOAD, PROCESS, LOCK TABLES, BINLOG MONITOR";
/// `REFERENCES` shows the names of all tables, and none of their rows.
const REMOTE_RIGHTS: &str = "REFERENCES, REPLICATION SLAVE, SLAVE MONITOR, BINLOG MONITOR";

impl Instance {
    /// Sets the account up, once for each run of the server and whenever a monitor finds it changed. Loading a dump can remove it, or
    /// give it another password. A primary can serve without the account, so a failure is only noted for the status.
    pub(super) fn keep_account(&mut self) -> Result<(), String> {
        let is_first = !self.state.run.has_account;
        if is_first || self.call.is_recurring() {
            let password = self.settings.password.clone();
            let kept = keep(self.session()?, &password, is_first);
            self.state.run.has_account = kept.is_ok();
            self.state.run.account_failure = kept.err();
        }
        Ok(())
    }
}

fn keep(session: &mut Session, password: &str, is_first: bool) -> Result<(), String> {
    let rows = read(session, password)
        .map_err(|why| format!("cannot read the accounts: {}", String::from(why)))?;
    // The server matches the host first, so an anonymous account with a more exact host would hide one for all hosts.
    let hosts = rows.iter().map(|it| it.text("host"));
    for host in BTreeSet::from_iter(hosts.chain(["localhost", "%"])) {
        let is_own = |it: &&Row| it.text("user") == USER && it.text("host") == host;
        let own = rows.iter().find(is_own);
        let has = |column| own.is_some_and(|it| it.text(column) == "1");
        if has("has_password") && has("is_usable") && !is_first {
            continue;
        }
        let account = format!("'{USER}'@{}", literal(host));
        let rights = match host {
            "localhost" => LOCAL_RIGHTS,
            _ => REMOTE_RIGHTS,
        };
        // A server with a history of passwords refuses to set the same one again.
        let verb = if own.is_some() { "ALTER" } else { "CREATE" };
        let identification = match has("has_password") {
            true => String::new(),
            false => format!("IDENTIFIED BY {}", literal(password)),
        };
        let statements = [
            "SET SESSION old_passwords=0",
            &format!("{verb} USER {account} {identification} PASSWORD EXPIRE NEVER ACCOUNT UNLOCK"),
            &format!("GRANT {rights} ON *.* TO {account}"),
        ];
        let cannot = |why| format!("cannot create the account {account}: {}", String::from(why));
        session.run(&statements, in_seconds(5)).map_err(cannot)?;
    }
    Ok(())
}

/// The agent's accounts and the anonymous ones.
fn read(session: &mut Session, password: &str) -> Result<Vec<Row>, Mishap> {
    /// The bits of `REFERENCES` and `REPLICATION SLAVE` among the privileges.
    const RIGHTS: u32 = 1 << 11 | 1 << 19;
    // The server's query log would show the password itself.
    let sha1 = |bytes: &[u8]| digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
    let hash = sha1(sha1(password.as_bytes()).as_ref());
    let hash = String::from_iter(hash.as_ref().iter().map(|byte| format!("{byte:02X}")));
    let query = format!(
        "SELECT user, host, \
         JSON_VALUE(priv, '$.authentication_string') = '*{hash}' AS has_password, \
         CAST(JSON_VALUE(priv, '$.access') AS UNSIGNED) & {RIGHTS} = {RIGHTS} \
         AND NOT JSON_CONTAINS(priv, '{{\"account_locked\":true}}') AS is_usable \
         FROM mysql.global_priv WHERE user IN ('', '{USER}') AND host <> ''"
    );
    session.rows(&query, in_seconds(2))
}
