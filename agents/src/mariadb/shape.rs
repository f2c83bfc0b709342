//! Asks a server which tables it has, and what they look like.

use super::{
    rules::checksums::{KeyColumn, Table},
    sql::{Error, Row, Session, literal},
};
use crate::programs::Mishap;
use std::{collections::BTreeSet, time::Instant};

/// The errors by which a server says that there is no such database, or no such table.
pub(super) const ABSENT: [u16; 2] = [1049, 1146];
/// The error after a wait for a lock.
pub(super) const LOCKED: u16 = 1205;

/// The engines that store on each copy the rows that the primary has logged.
const STORING: [&str; 3] = ["InnoDB", "Aria", "MyISAM"];

/// A table whose rows must be equal on all copies.
pub(super) struct Layout {
    /// The name and the type of each column that is not computed from others.
    pub(super) columns: Vec<(String, String)>,
    /// It is empty if no key can divide the table.
    pub(super) key: Vec<KeyColumn>,
    /// The server's estimates for the whole table, and for one row.
    pub(super) bytes: u64,
    pub(super) row_bytes: u64,
}

pub(super) enum Shape {
    Absent,
    /// The table is being created, changed or dropped.
    Changing,
    /// A view, a sequence, or a table whose engine keeps its rows in memory, elsewhere or nowhere.
    Opaque,
    Stored(Layout),
}

/// The tables, views and sequences outside the server's own databases. This opens none of them, and waits for no lock.
pub(super) fn list(session: &mut Session, until: Instant) -> Result<BTreeSet<Table>, Mishap> {
    let query = "SELECT table_schema AS db, table_name AS name FROM information_schema.tables \
                 WHERE BINARY table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')";
    let table = |row: &Row| Table {
        database: row.text("db").to_owned(),
        name: row.text("name").to_owned(),
    };
    Ok(session.rows(query, until)?.iter().map(table).collect())
}

/// Whether a statement that creates, changes or drops this table is running. The server logs such a statement only at its end.
pub(super) fn is_changing(session: &mut Session, table: &Table, until: Instant) -> bool {
    let query = format!("SET STATEMENT lock_wait_timeout=0 FOR SHOW CREATE TABLE {table}");
    let shown = session.attempt(|it| it.run(&[&query], until));
    shown.is_err_and(|error| error.code == Some(LOCKED))
}

pub(super) fn of(session: &mut Session, table: &Table, until: Instant) -> Result<Shape, Error> {
    let mut rows = |query: String| session.attempt(|it| it.rows(&query, until));
    let about = |columns: &str| {
        let (database, name) = (literal(&table.database), literal(&table.name));
        format!(
            "SELECT {columns} FROM information_schema.tables WHERE table_schema = {database} AND table_name = {name}"
        )
    };
    // These two columns do not open the table, which could call another server.
    let kind = rows(about("table_type AS kind, engine AS engine"))?
        .pop()
        .unwrap_or_default();
    match (kind.text("kind"), kind.text("engine")) {
        ("VIEW" | "SEQUENCE", _) => return Ok(Shape::Opaque),
        // That answer looks the same for a table that is absent, locked or broken.
        (_, "") => {
            return match rows(format!("SHOW CREATE TABLE {table}")) {
                Err(error) if error.code.is_some_and(|it| ABSENT.contains(&it)) => {
                    Ok(Shape::Absent)
                }
                shown => shown.map(|_| Shape::Changing),
            };
        }
        (_, engine) if !STORING.contains(&engine) => return Ok(Shape::Opaque),
        _ => {}
    }
    let mut columns = rows(format!("SHOW FULL COLUMNS FROM {table}"))?;
    columns.retain(|it| {
        !["GENERATED", "ROW START", "ROW END"]
            .iter()
            .any(|word| it.text("Extra").contains(word))
    });
    let size = rows(about("data_length AS bytes, avg_row_length AS row_bytes"))?
        .pop()
        .unwrap_or_default();
    Ok(Shape::Stored(Layout {
        key: key(&rows(format!("SHOW INDEX FROM {table}"))?, &columns).unwrap_or_default(),
        columns: Vec::from_iter(
            columns
                .iter()
                .map(|it| (it.text("Field").to_owned(), kind_of(it).to_owned())),
        ),
        bytes: size.number("bytes"),
        row_bytes: size.number("row_bytes"),
    }))
}

/// The server lists the primary key first, or the unique key that stands in for one. A table with a history adds a column to its keys
/// that is the same in all present rows.
fn key(parts: &[Row], columns: &[Row]) -> Option<Vec<KeyColumn>> {
    let name = parts.first()?.text("Key_name");
    let parts = parts.iter().filter(|it| it.text("Key_name") == name);
    let parts = parts.filter(|it| it.text("Column_name") != "row_end");
    let usable = parts.map(|part| {
        let form =
            ["Non_unique", "Collation", "Sub_part", "Null", "Index_type"].map(|it| part.text(it));
        let column = columns
            .iter()
            .find(|it| it.text("Field") == part.text("Column_name"));
        let column = column.filter(|_| form == ["0", "A", "", "", "BTREE"])?;
        KeyColumn::new(
            column.text("Field"),
            kind_of(column),
            column.text("Collation"),
        )
    });
    usable.collect()
}

/// A column's type without its length and its options, which releases write differently.
fn kind_of(column: &Row) -> &str {
    column
        .text("Type")
        .split(['(', ' '])
        .next()
        .unwrap_or_default()
}
