//! Decides which tables cannot keep the guarantee, and which of them the agent converts to InnoDB.

use super::super::sql::identifier;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// So many bytes at the start of a table's `.frm` file tell its engine.
pub(crate) const HEADER_BYTES: usize = 64;
/// The most tables that a message names.
const NAMED: usize = 10;

/// An engine that is not InnoDB.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Engine {
    MyIsam,
    Aria,
    Memory,
    Csv,
    Archive,
    Merge,
    /// The rows may be on another server, or meant to be nowhere.
    Other,
}

/// The names of a database and of one of its tables.
pub(crate) type Name = (String, String);

/// A table that is not InnoDB.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Table {
    pub(crate) name: Name,
    pub(crate) engine: Engine,
}

impl Engine {
    /// Returns nothing for a table of InnoDB, for a view, and for a file that is still being written.
    pub(crate) fn of(header: &[u8; HEADER_BYTES]) -> Option<Self> {
        const PARTITIONED: u8 = 20;
        let code = match header {
            [0xfe, 1, _, PARTITIONED, ..] => header[61],
            [0xfe, 1, _, code, ..] => *code,
            _ => return None,
        };
        Some(match code {
            12 => return None,
            6 => Self::Memory,
            9 => Self::MyIsam,
            10 => Self::Merge,
            16 => Self::Archive,
            17 => Self::Csv,
            42 => Self::Aria,
            _ => Self::Other,
        })
    }

    fn name(self) -> &'static str {
        match self {
            Self::MyIsam => "MyISAM",
            Self::Aria => "Aria",
            Self::Memory => "MEMORY",
            Self::Csv => "CSV",
            Self::Archive => "ARCHIVE",
            Self::Merge => "MERGE",
            Self::Other => "another engine",
        }
    }
}

impl Table {
    /// The table with its engine, as a message names it.
    pub(crate) fn label(&self) -> String {
        format!("{}.{} ({})", self.name.0, self.name.1, self.engine.name())
    }

    /// The statement that converts it. InnoDB lacks some of the other engines' row formats.
    pub(crate) fn conversion(&self) -> String {
        let (database, table) = (identifier(&self.name.0), identifier(&self.name.1));
        format!("ALTER TABLE {database}.{table} ENGINE=InnoDB ROW_FORMAT=DYNAMIC")
    }
}

/// The tables that the agent converts: those that are not `kept`, and that work in the same way afterwards.
pub(crate) fn to_convert<'t>(tables: &'t [Table], kept: &BTreeSet<Name>) -> Vec<&'t Table> {
    let has_merge_table = |database: &str| {
        let mut all = tables.iter();
        all.any(|it| it.engine == Engine::Merge && it.name.0 == database)
    };
    let is_convertible = |table: &&Table| match table.engine {
        Engine::Merge | Engine::Other => false,
        // A MERGE table can be made only of MyISAM tables.
        Engine::MyIsam => !has_merge_table(&table.name.0),
        Engine::Aria | Engine::Memory | Engine::Csv | Engine::Archive => true,
    };
    let new = tables.iter().filter(|it| !kept.contains(&it.name));
    Vec::from_iter(new.filter(is_convertible))
}

/// Names the first of some tables by their labels.
#[must_use]
pub fn first_tables(labels: &[String]) -> String {
    let named = labels[..labels.len().min(NAMED)].join(", ");
    match labels.len().saturating_sub(NAMED) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_tells_the_engine_also_of_partitions() {
        let of = |start: &[u8], partitions| {
            let mut header = [0; HEADER_BYTES];
            header[..start.len()].copy_from_slice(start);
            header[61] = partitions;
            Engine::of(&header)
        };
        assert_eq!(of(&[0xfe, 1, 10, 6], 0), Some(Engine::Memory));
        assert_eq!(of(&[0xfe, 1, 10, 20], 9), Some(Engine::MyIsam));
        assert_eq!(of(&[0xfe, 1, 10, 44], 0), Some(Engine::Other));
        for (start, partitions) in [([0xfe, 1, 10, 12], 0), ([0xfe, 1, 10, 20], 12)] {
            assert_eq!(of(&start, partitions), None);
        }
        assert_eq!(of(b"TYPE=VIEW", 97), None);
    }

    #[test]
    fn only_new_tables_that_work_as_innodb_are_converted() {
        let tables = [
            ("shop", "old", Engine::MyIsam),
            ("shop", "new", Engine::MyIsam),
            ("shop", "remote", Engine::Other),
            ("logs", "all", Engine::Merge),
            ("logs", "may", Engine::MyIsam),
            ("logs", "se`en", Engine::Memory),
        ];
        let tables = tables.map(|(database, table, engine)| Table {
            name: (database.to_owned(), table.to_owned()),
            engine,
        });
        let chosen = to_convert(&tables, &BTreeSet::from([tables[0].name.clone()]));
        assert_eq!(chosen, [&tables[1], &tables[5]]);
        assert!(chosen[1].conversion().contains(" `logs`.`se``en` "));
    }

    #[test]
    fn a_message_names_ten_tables_and_counts_the_rest() {
        let of = |count| first_tables(&Vec::from_iter((0..count).map(|n| format!("t{n}"))));
        assert_eq!(of(2), "t0, t1");
        assert!(of(12).ends_with("t9 and 2 more"));
    }
}
