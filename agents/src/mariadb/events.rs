//! Keeps the scheduled events running on the primary, whichever copy that is.
//!
//! A replica marks every replicated event as `SLAVESIDE_DISABLED`, whether or not the event is enabled on the primary. So the primary
//! tells the other copies which events are disabled, and a promotion enables only the rest. Nor is it replicated that an event
//! has ended, so a promotion also disables an event that is still enabled from an earlier time as the primary.

use super::sql::{Row, Session, identifier, literal};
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

/// Gives every event the status that it had on the last primary, which had `disabled` these. If that `was_this_copy`, an enabled event is
/// newer than the list.
pub(super) fn take_over(
    session: &mut Session,
    disabled: &[(String, String)],
    was_this_copy: bool,
) -> Result<(), Mishap> {
    let query = "SELECT db, name, definer, status, character_set_client, collation_connection, db_collation FROM mysql.event";
    for event in session.rows(query, in_seconds(5))? {
        let name = (event.text("db").to_owned(), event.text("name").to_owned());
        let status = match (event.text("status"), disabled.contains(&name)) {
            ("SLAVESIDE_DISABLED", false) => "ENABLE",
            ("ENABLED", true) if !was_this_copy => "DISABLE",
            _ => continue,
        };
        // An event that has expired cannot be enabled, and that must not keep the others off.
        if let Err(mishap) = alter(session, &event, status) {
            let (database, name, why) = (name.0, name.1, String::from(mishap));
            eprintln!("cannot change the event {database}.{name}: {why}");
        }
    }
    Ok(())
}

/// Changes an event's status and nothing else. By itself, the statement would give the event the administrator's rights, the session's
/// character set, and the present collation of its database.
fn alter(session: &mut Session, event: &Row, status: &str) -> Result<(), Mishap> {
    let definer = match event.text("definer").rsplit_once('@') {
        Some((user, host)) if !host.is_empty() => format!("{}@{}", literal(user), literal(host)),
        _ => literal(event.text("definer").trim_end_matches('@')),
    };
    let (database, name) = (identifier(event.text("db")), identifier(event.text("name")));
    let statement = format!("ALTER DEFINER={definer} EVENT {database}.{name} {status}");
    let value = |column| literal(event.text(column));
    // The names are read when the statement is prepared, so the event's character set need not have their letters.
    let statements = [
        &*format!("PREPARE change_event FROM {}", literal(&statement)),
        &format!(
            "SET character_set_client={}, collation_connection={}",
            value("character_set_client"),
            value("collation_connection")
        ),
        "EXECUTE change_event",
    ];
    let altered = session.run(&statements, in_seconds(5));
    let collation = format!(
        "UPDATE mysql.event SET db_collation={}, created=created WHERE db={} AND name={}",
        value("db_collation"),
        value("db"),
        value("name")
    );
    altered.and(session.run(&["SET NAMES utf8mb4", &collation], in_seconds(5)))
}
