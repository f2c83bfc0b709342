//! Judges the data that the nodes have for a new PostgreSQL service, which starts from that of one of them.

use crate::inspection::{findings::Finding, machine};
use serde::{Deserialize, Serialize};
use std::path::Path;

/// The data directory of one resource on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::inspection::database) struct Directory {
    pub(super) path: String,
    /// The service is to start from this one.
    pub(super) is_source: bool,
    /// The system identifier; `None`: there is no database.
    pub(super) system: Option<u64>,
    /// The timeline and the position of its last checkpoint.
    pub(super) checkpoint: (u64, u64),
    /// Nothing has ever been created in it.
    pub(super) is_pristine: bool,
}

/// Whether a folder has a database of PostgreSQL, or the remains of one.
pub(super) fn has_database(data: &Path) -> Result<bool, String> {
    let has = |name| machine::entry(&data.join(name)).map(|it| it.is_some());
    Ok(has("PG_VERSION")? || has("global/pg_control")?)
}

/// `all`: each node with its directory.
pub(super) fn findings(all: &[(&str, &Directory)]) -> Vec<Finding> {
    let Some((first, source)) = all.iter().find(|(_, database)| database.is_source) else {
        return Vec::new();
    };
    let path = &source.path;
    let others = all
        .iter()
        .filter(|(_, it)| !it.is_source && it.system.is_some() && !it.is_pristine);
    let judged = others.map(|(node, other)| {
        let from_there = format!("to start from the data of {node}, add --from {node}");
        let finding = if other.system != source.system {
            Finding::failure(
                format!("{path} on {node} has a database that is not a copy of the one on {first}, or a server is running in it."),
                format!("stop that server, or move the directory away; or, {from_there}"),
            )
        } else if other.checkpoint > source.checkpoint {
            Finding::failure(
                format!("The copy in {path} on {node} is newer than the one on {first}."),
                from_there,
            )
        } else {
            Finding::warning(
                format!("The copy in {path} on {node} becomes a standby of {first}. If the copy cannot follow {first}, it is set aside and replaced."),
                "if the copy is set aside, delete it when you are sure that you do not need it",
            )
        };
        Finding {
            nodes: vec![(*node).to_owned()],
            ..finding
        }
    });
    let missing = source.system.is_none().then(|| Finding {
        nodes: vec![(*first).to_owned()],
        ..Finding::failure(
            format!("{path} on {first} has no database to start from."),
            "create one with initdb, name its directory with --data, or its node with --from",
        )
    });
    missing.into_iter().chain(judged).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn beside_source(system: Option<u64>, position: u64, is_pristine: bool) -> Vec<(bool, String)> {
        let source = Directory {
            path: "/d".to_owned(),
            is_source: true,
            system: Some(7),
            checkpoint: (1, 50),
            ..Directory::default()
        };
        let other = Directory {
            system,
            checkpoint: (1, position),
            is_pristine,
            ..Directory::default()
        };
        let found = findings(&[("a", &source), ("b", &other)]).into_iter();
        found.map(|finding| (finding.fails, finding.next)).collect()
    }

    #[test]
    fn no_other_database_and_no_newer_copy_is_replaced() {
        assert_eq!(beside_source(None, 0, false), []);
        assert_eq!(beside_source(Some(8), 90, true), []);
        assert!(matches!(
            beside_source(Some(7), 50, false)[..],
            [(false, _)]
        ));
        for (system, position) in [(8, 10), (7, 51)] {
            let (fails, next) = &beside_source(Some(system), position, false)[0];
            assert!(*fails && next.ends_with("--from b"), "{next}");
        }
    }
}
