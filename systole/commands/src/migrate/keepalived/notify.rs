//! Reads the notify scripts of an instance or a sync group.

use super::{
    commands::{self, Command},
    syntax::Statement,
};
use crate::migrate::report::Report;
use ocf_agents::notify;

/// The scripts by their keywords, in the order of the file.
#[derive(Clone, Debug, Default)]
pub(super) struct Scripts(pub(super) Vec<(&'static str, Command)>);

impl Scripts {
    /// Takes a statement if it names a notify script. `user` is the `script_user` with its group, or empty.
    pub(super) fn take(
        &mut self,
        statement: &Statement,
        user: &[String],
        report: &mut Report,
    ) -> bool {
        let Some(keyword) = notify::SCRIPTS
            .into_iter()
            .find(|it| *it == statement.keyword)
        else {
            return false;
        };
        let own = statement.values.get(1..).filter(|it| !it.is_empty());
        match commands::line(statement, keyword, report) {
            None => statement.refuse("expected a script", report),
            // keepalived ignores a second one.
            Some(_) if self.0.iter().any(|it| it.0 == keyword) => {}
            Some(line) => self
                .0
                .push((keyword, Command::new(line, own.unwrap_or(user)))),
        }
        true
    }

    /// The agent's parameters for them.
    pub(super) fn parameters(&self) -> Vec<(&'static str, String)> {
        let mut all = Vec::new();
        for (keyword, command) in &self.0 {
            all.push((*keyword, command.line.clone()));
            all.extend(notify::user_of(keyword).zip(command.user.clone()));
        }
        all
    }
}
