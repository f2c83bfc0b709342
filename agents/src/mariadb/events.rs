//! Keeps the scheduled events running on the primary, whichever copy that is.
//!
//! A replica marks every replicated event as `SLAVESIDE_DISABLED`, whether or not the event is enabled on the primary. So the primary
//! tells the other copies which events are disabled, and a promotion enables only the rest.

use super::sql::{Session, identifier, literal};
use crate::programs::{Mishap, in_seconds};

/// Returns the database and the name of each event that does not run.
pub(super) fn disabled(session: &mut Session) -> Result<Vec<(String, String)>, Mishap> {
    let query = "SELECT db, name FROM mysql.event WHERE status <> 'ENABLED' ORDER BY db, name";
    let rows = session.rows(query, in_seconds(2))?;
    let names = rows
        .iter()
        .map(|it| (it.text("db").to_owned(), it.text("name").to_owned()));
    Ok(names.collect())
}

/// Enables the replicated events, except those that the last primary had disabled.
pub(super) fn enable(session: &mut Session, disabled: &[(String, String)]) -> Result<(), Mishap> {
    let query = "SELECT db, name, definer FROM mysql.event WHERE status = 'SLAVESIDE_DISABLED'";
    for row in session.rows(query, in_seconds(5))? {
        let (database, name) = (row.text("db"), row.text("name"));
        if disabled.contains(&(database.to_owned(), name.to_owned())) {
            continue;
        }
        // Without this clause, the event would run with the administrator's rights from now on.
        let definer = match row.text("definer").rsplit_once('@') {
            Some((user, host)) if !host.is_empty() => {
                format!("{}@{}", literal(user), literal(host))
            }
            _ => literal(row.text("definer").trim_end_matches('@')),
        };
        let (database, name) = (identifier(database), identifier(name));
        let statement = format!("ALTER DEFINER={definer} EVENT {database}.{name} ENABLE");
        // An event that has expired cannot be enabled, and that must not keep the others off.
        if let Err(mishap) = session.run(&[&statement], in_seconds(5)) {
            eprintln!(
                "cannot enable the event {database}.{name}: {}",
                String::from(mishap)
            );
        }
    }
    Ok(())
}
