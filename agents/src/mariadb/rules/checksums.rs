//! Writes the queries that divide a table into pieces, and that sum up a piece in checksums.
//!
//! Both copies are read by the primary's description of the table, so they agree on which rows belong to a piece.

use crate::mariadb::{
    account,
    sql::{identifier, literal},
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A table without a key is summed up in so many parts.
const PARTS: u32 = 4_096;

/// The accounts that packages, upgrades and the agent change on each copy by itself.
const LOCAL_USERS: [&str; 6] = [
    "",
    "root",
    "mysql",
    "mariadb.sys",
    "debian-sys-maint",
    account::USER,
];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Table {
    pub(crate) database: String,
    pub(crate) name: String,
}

/// A column of a key whose values can be written as limits of a piece.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyColumn {
    name: String,
    notation: Notation,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Notation {
    /// The server reads the value as it writes it.
    Plain,
    /// The value is written in hexadecimal digits.
    Bytes,
    /// The same, and it is a text with this collation.
    Text(String),
}

/// The values of a key's columns in one row, in their notations.
pub(crate) type Limit = Vec<String>;

/// The rows of a table after one limit, and up to another.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Range {
    pub(crate) table: Table,
    pub(crate) columns: Vec<String>,
    /// It is empty if the table has no key that can divide it. The range is then the whole table.
    pub(crate) key: Vec<KeyColumn>,
    pub(crate) after: Option<Limit>,
    pub(crate) until: Option<Limit>,
}

/// What is compared of the database `mysql`. The rest depends on the server's release, or need not be equal.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Catalog {
    Accounts,
    DatabaseRights,
    Routines,
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}.{}",
            identifier(&self.database),
            identifier(&self.name)
        )
    }
}

impl KeyColumn {
    /// Returns nothing for a type whose values lose digits when they are written, or are not compared as they are sorted.
    pub(crate) fn new(name: &str, kind: &str, collation: &str) -> Option<Self> {
        let notation = match kind {
            "tinyint" | "smallint" | "mediumint" | "int" | "bigint" | "decimal" | "date"
            | "datetime" | "timestamp" | "time" | "uuid" | "inet4" | "inet6" => Notation::Plain,
            "binary" | "varbinary" => Notation::Bytes,
            "char" | "varchar" => Notation::Text(collation.to_owned()),
            _ => return None,
        };
        let name = name.to_owned();
        Some(Self { name, notation })
    }

    fn value(&self, written: &str) -> String {
        let written = literal(written);
        match &self.notation {
            Notation::Plain => written,
            Notation::Bytes => format!("UNHEX({written})"),
            Notation::Text(collation) => {
                let character_set = identifier(collation.split('_').next().unwrap_or_default());
                format!(
                    "CONVERT(UNHEX({written}) USING {character_set}) COLLATE {}",
                    identifier(collation)
                )
            }
        }
    }
}

impl Range {
    /// The query for the limit after so many rows. Its columns are named by their places in the key.
    pub(crate) fn limit_query(&self, rows: u64) -> String {
        let values = self
            .key
            .iter()
            .enumerate()
            .map(|(place, it)| match it.notation {
                Notation::Plain => format!("{} AS `{place}`", identifier(&it.name)),
                _ => format!("HEX({}) AS `{place}`", identifier(&it.name)),
            });
        let order = self
            .key
            .iter()
            .map(|it| format!("t.{}", identifier(&it.name)));
        format!(
            "SELECT SQL_NO_CACHE {} FROM {} AS t WHERE {} ORDER BY {} LIMIT 1 OFFSET {}",
            Vec::from_iter(values).join(", "),
            self.table,
            self.condition(),
            Vec::from_iter(order).join(", "),
            rows.saturating_sub(1)
        )
    }

    /// The query for a digest. Unless it `is_detailed`, the digest has one part.
    pub(crate) fn digest_query(&self, is_detailed: bool) -> String {
        let row = checksum(self.columns.iter().map(|it| identifier(it)));
        let label = match self.key.is_empty() {
            true => format!("{row} % {PARTS}"),
            false => checksum(self.key.iter().map(|it| identifier(&it.name))),
        };
        let rows = format!("{} WHERE {}", self.table, self.condition());
        digest_query(is_detailed.then_some(&label), &row, &rows)
    }

    /// The server uses no index to compare whole rows of values, so the comparison is written out.
    fn condition(&self) -> String {
        let beyond = |limit: &Option<Limit>, sign: &str, if_equal: &str| {
            let Some(limit) = limit else {
                return "TRUE".to_owned();
            };
            let pairs = self.key.iter().zip(limit).rev();
            pairs.fold(if_equal.to_owned(), |rest, (column, value)| {
                let (name, value) = (identifier(&column.name), column.value(value));
                format!("({name} {sign} {value} OR {name} = {value} AND {rest})")
            })
        };
        let (after, until) = (
            beyond(&self.after, ">", "FALSE"),
            beyond(&self.until, "<", "TRUE"),
        );
        format!("{after} AND {until}")
    }
}

impl Catalog {
    pub(crate) const ALL: [Self; 3] = [Self::Accounts, Self::DatabaseRights, Self::Routines];

    pub(crate) fn digest_query(self, is_detailed: bool) -> String {
        // Other plugins put a salt of each server's own into the password.
        const PASSWORD: &str = "IF(JSON_VALUE(Priv, '$.plugin') = 'mysql_native_password', JSON_VALUE(Priv, '$.authentication_string'), '')";
        let shared = format!("User NOT IN ({})", LOCAL_USERS.map(literal).join(", "));
        let (table, key, values, condition): (_, &[_], &[_], _) = match self {
            Self::Accounts => ("global_priv", &["Host", "User"], &[PASSWORD], &*shared),
            Self::DatabaseRights => (
                "db",
                &["Host", "Db", "User"],
                &["Select_priv", "Insert_priv", "Update_priv", "Delete_priv"],
                &*shared,
            ),
            Self::Routines => (
                "proc",
                &["db", "name", "type"],
                &[],
                "db NOT IN ('mysql', 'sys')",
            ),
        };
        let (label, row) = (checksum(key), checksum(key.iter().chain(values)));
        digest_query(
            is_detailed.then_some(&label),
            &row,
            &format!("mysql.{table} WHERE {condition}"),
        )
    }
}

fn digest_query(label: Option<&String>, row: &str, rows: &str) -> String {
    match label {
        Some(label) => format!(
            "SELECT SQL_NO_CACHE {label} AS systole_label, SUM({row} + 1) AS systole_sum FROM {rows} GROUP BY 1 ORDER BY NULL"
        ),
        None => format!(
            "SELECT SQL_NO_CACHE 0 AS systole_label, SUM({row} + 1) AS systole_sum FROM {rows}"
        ),
    }
}

/// Each value gets a checksum of its own, because the values together may be longer than the server's largest packet.
fn checksum(values: impl IntoIterator<Item = impl fmt::Display>) -> String {
    let each = values
        .into_iter()
        .map(|it| format!(", IFNULL(CRC32({it}), -1)"));
    format!("CRC32(CONCAT_WS(',', ''{}))", String::from_iter(each))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_leaves_out_its_first_limit_and_includes_its_last() {
        let key = [("a", "int", ""), ("b`", "varchar", "latin1_bin")];
        let range = Range {
            table: Table {
                database: "shop".to_owned(),
                name: "orders".to_owned(),
            },
            columns: Vec::new(),
            key: Vec::from_iter(key.iter().filter_map(|it| KeyColumn::new(it.0, it.1, it.2))),
            after: Some(vec!["1".to_owned(), "41".to_owned()]),
            until: Some(vec!["2'".to_owned(), "42".to_owned()]),
        };
        let text = |hex| format!("CONVERT(UNHEX('{hex}') USING `latin1`) COLLATE `latin1_bin`");
        let (first, last) = (text(41), text(42));
        assert_eq!(
            range.condition(),
            format!(
                "(`a` > '1' OR `a` = '1' AND (`b``` > {first} OR `b``` = {first} AND FALSE)) AND \
                 (`a` < '2''' OR `a` = '2''' AND (`b``` < {last} OR `b``` = {last} AND TRUE))"
            )
        );
        assert_eq!(KeyColumn::new("a", "enum", "latin1_bin"), None);
    }
}
