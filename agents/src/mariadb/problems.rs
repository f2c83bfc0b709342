//! Names what the agent cannot mend by itself, for as long as it lasts, and whatever else a report says.

use super::{
    ACCEPT_LOSS,
    instance::Instance,
    rules::tables::{Engine, Table, first_tables},
    tables::Findings,
};
use crate::replicated::{Shell as _, joined};
use protocol::copies::{Advice, Report, State};

impl Instance {
    pub(super) fn add_lasting_problems(&mut self, report: &mut Report) -> Result<(), String> {
        // The problem of such a copy is why the service has no primary.
        if report.state == State::Waiting {
            return Ok(());
        }
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let run = &self.state.run;
        let of_account = run.account_failure.as_ref().map(|text| {
            Advice::new(
                format!("The other copies of {service} may be unable to log in on {me}: {text}"),
                "correct that, or give the service another replication_password; the agent tries again at every monitor",
            )
        });
        let of_room = run.lack_of_room.as_ref().map(|text| {
            Advice::new(
                format!("The primary of {service} on {me} REFUSES NEW CONNECTIONS: {text}"),
                "raise max_connections, or let the clients open fewer",
            )
        });
        let of_settings = (!run.unrestored.is_empty()).then(|| {
            let settings = Vec::from_iter(run.unrestored.values().map(String::as_str)).join(", ");
            Advice::new(
                format!("The server of {service} on {me} can lose acknowledged commits, because it runs with {settings}"),
                "restart the servers one after the other: systole node rolling --run true",
            )
        });
        let of_tables = match report.state {
            State::Primary => self.problem_of_tables(&service)?,
            _ => None,
        };
        let all = [
            report.problem.take(),
            of_room,
            of_account,
            of_settings,
            of_tables,
        ];
        report.problem = joined(all);
        Ok(())
    }

    fn problem_of_tables(&mut self, service: &str) -> Result<Option<Advice>, String> {
        let Findings {
            mut tables,
            failure,
            ..
        } = Findings::read(&self.call);
        let (effect, alternative) = if self.settings.accepts_loss {
            // A restart empties such a table on one copy, and no new copy brings its rows.
            let reports = self.cluster()?.reports();
            let mut reports = reports.values();
            let is_stuck =
                reports.any(|it| it.state == State::Disconnected && it.problem.is_some());
            tables.retain(|it| is_stuck && it.engine == Engine::Memory);
            (
                format!(
                    "A replica of {service} cannot follow changes to these tables after its restart"
                ),
                String::new(),
            )
        } else if let Some(text) = failure {
            return Ok(Some(Advice::new(
                format!("New tables of {service} are not converted to InnoDB: {text}"),
                "correct that; it is tried again by itself",
            )));
        } else {
            (
                format!(
                    "{service} can lose acknowledged writes to these tables, because they are not InnoDB"
                ),
                format!(", or accept that: systole service set {service} {ACCEPT_LOSS}=true"),
            )
        };
        let labels = Vec::from_iter(tables.iter().map(Table::label));
        Ok(tables.first().map(|first| {
            Advice::new(
                format!("{effect}: {}", first_tables(&labels)),
                format!(
                    "convert each table on the primary, as with {}{alternative}",
                    first.conversion()
                ),
            )
        }))
    }
}
