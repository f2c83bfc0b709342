//! Compares a replica's prepared XA transactions with those of its primary. It does not begin to acknowledge until they agree.

use super::{
    facts::Facts,
    instance::Instance,
    rules::prepared::{Difference, Differences, Names},
    sql::Session,
};
use crate::{
    programs::{Mishap, in_seconds},
    scratch::now_ms,
};
use replication::Record;
use std::time::{Duration, Instant};

fn list(session: &mut Session, until: Instant) -> Result<Names, Mishap> {
    let rows = session.rows("XA RECOVER FORMAT='SQL'", until)?;
    Ok(rows.iter().map(|it| it.text("data").to_owned()).collect())
}

impl Instance {
    /// Whether this run of the server has been found to agree with the record's primary.
    pub(super) fn agrees_on_prepared(&self, record: &Record) -> bool {
        let compared = self.state.run.prepared.as_ref();
        compared.is_some_and(|(primary, it)| *primary == record.history && it.is_empty())
    }

    /// Takes a look at both servers, unless they agree. Returns why the copy has diverged, once that is certain.
    pub(super) fn compare_prepared(
        &mut self,
        record: &Record,
        patience: Duration,
    ) -> Result<Option<String>, String> {
        if self.agrees_on_prepared(record) {
            return Ok(None);
        }
        let (position, own) = (
            self.facts()?.position,
            list(self.session()?, in_seconds(6))?,
        );
        // Only a former primary can have lost one unnoticed. A replica's log would be ahead of what that replica has applied.
        let may_lack = self.state.run.truncates;
        if own.is_empty() && !may_lack {
            self.state.run.prepared = Some((record.history.clone(), Differences::default()));
            return Ok(None);
        }
        let connected = self.peer(&record.primary, record.port)?.connect(patience);
        let answer = connected.ok().and_then(|(_, mut session)| {
            let until = Instant::now() + patience;
            let xids = list(&mut session, until).ok()?;
            Some((xids, Facts::ask(&mut session, until).ok()?))
        });
        let Some((theirs, facts)) =
            answer.filter(|(_, it)| it.server_id.to_string() == record.history)
        else {
            return Ok(None);
        };
        let difference = match &mut self.state.run.prepared {
            Some((primary, known)) if *primary == record.history => {
                known.narrow(&own, &theirs, &position, now_ms())
            }
            unknown => {
                let first = Differences::between(&own, &theirs, facts.position, may_lack);
                *unknown = Some((record.history.clone(), first));
                None
            }
        };
        Ok(difference.map(|it| match it {
            Difference::Surplus(xid) => {
                format!("it has not finished the XA transaction {xid}, as the primary has")
            }
            Difference::Missing(xid) => format!("it lacks the prepared XA transaction {xid}"),
        }))
    }
}
