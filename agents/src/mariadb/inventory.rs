//! Compares which tables a replica and its primary have. The replica does not begin to acknowledge until they agree.

use super::{
    facts::Facts,
    instance::Instance,
    rules::{
        checksums::Table,
        prepared::{Difference, Differences, Names},
    },
    shape,
};
use crate::{
    programs::{Mishap, in_seconds},
    scratch::now_ms,
};
use replication::Record;
use std::{collections::BTreeSet, time::Duration};

/// How long a server that has let the agent in may take to list its tables.
const LISTING_S: u64 = 6;
/// So many of the differing tables are checked for a statement that is changing them.
const MOST_CHECKED: usize = 20;

impl Instance {
    /// Whether this run of the server has been found to have the tables of the record's primary.
    pub(super) fn agrees_on_tables(&self, record: &Record) -> bool {
        let compared = self.state.run.tables.as_ref();
        compared.is_some_and(|(primary, it)| *primary == record.history && it.is_empty())
    }

    /// Takes a look at both servers, unless they agree. Returns why the copy has diverged, once that is certain.
    pub(super) fn compare_tables(
        &mut self,
        record: &Record,
        patience: Duration,
    ) -> Result<Option<String>, String> {
        if self.agrees_on_tables(record) {
            return Ok(None);
        }
        let Ok((_, mut primary)) = self.peer(&record.primary, record.port)?.connect(patience)
        else {
            return Ok(None);
        };
        let position = self.facts()?.position;
        let own = shape::list(self.session()?, in_seconds(LISTING_S))?;
        let until = in_seconds(LISTING_S);
        let mut look = || {
            // The agent of release 0.7.0 does not let the account see any table.
            let sees_tables = !primary
                .rows("SHOW DATABASES LIKE 'mysql'", until)?
                .is_empty();
            let theirs = shape::list(&mut primary, until)?;
            // A statement such as `CREATE TABLE … SELECT` may run for hours. The comparison in the background covers what is left out here.
            let is_comparable = sees_tables && {
                let mut differing = own.symmetric_difference(&theirs).take(MOST_CHECKED);
                !differing.any(|table| shape::is_changing(&mut primary, table, until))
            };
            Ok::<_, Mishap>((
                is_comparable.then_some(theirs),
                Facts::ask(&mut primary, until)?,
            ))
        };
        let (theirs, facts) = look()
            .map_err(|why| format!("cannot list the primary's tables: {}", String::from(why)))?;
        if facts.server_id.to_string() != record.history {
            return Ok(None);
        }
        let names =
            |tables: &BTreeSet<Table>| Names::from_iter(tables.iter().map(Table::to_string));
        let (own, theirs) = (names(&own), names(theirs.as_ref().unwrap_or(&own)));
        let difference = match &mut self.state.run.tables {
            Some((primary, known)) if *primary == record.history => {
                known.narrow(&own, &theirs, &position, now_ms())
            }
            unknown => {
                let first = Differences::between(&own, &theirs, facts.position, true);
                *unknown = Some((record.history.clone(), first));
                None
            }
        };
        Ok(difference.map(|it| match it {
            Difference::Surplus(table) => {
                format!("it has the table {table}, which the primary lacks")
            }
            Difference::Missing(table) => format!("it lacks the table {table}"),
        }))
    }
}
