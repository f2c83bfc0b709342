//! PostgreSQL's own settings in `systole service set`: what speaks against them, and the restarts that they need.

use super::{
    in_place::{self, Restart},
    settings::{self, PARAMETERS},
    subject::Subject,
};
use crate::{
    configuration as config, forecast,
    inspection::database,
    order::{Manner, Order},
    report::Report,
};
use cib::Element;
use client::{Failure, exit, source::Source};
use diagnosis::copies::Copy;
use ocf_agents::postgresql::{self, Remarks};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The settings that a command changes, with their new values. One that is removed has none.
pub(super) struct Change(BTreeMap<String, Option<String>>);

impl Change {
    pub(super) fn between(before: &Element, after: &Element, subject: &Subject) -> Self {
        let [old, new] =
            [before, after].map(|it| postgresql::settings_in(of(it, subject).unwrap_or_default()));
        let names = old
            .keys()
            .chain(new.keys())
            .filter(|name| old.get(*name) != new.get(*name));
        Self(
            names
                .map(|name| (name.clone(), new.get(name).cloned()))
                .collect(),
        )
    }

    /// Adds what the user has to know beforehand to the checks.
    pub(super) fn judge(&self, order: &mut Order, is_restart_postponed: bool) {
        let value = |name: &str| {
            let value = self.0.get(name)?.as_ref()?.to_ascii_lowercase();
            let is_off = !name.starts_with("max_") && cib::value::boolean(&value) == Some(false);
            Some(if is_off { "off".to_owned() } else { value })
        };
        let problems = database::postgresql::settings::objections(value);
        order.checks.problems.extend(problems);
        let weak = self.0.iter().filter_map(|(name, value)| {
            let value = value.as_ref().filter(|it| postgresql::is_weak(name, it))?;
            let needed = postgresql::needed_value(name)?;
            Some(format!("PostgreSQL could lose commits with {name} = {value}, so the agent keeps that setting {needed}"))
        });
        order.checks.problems.extend(weak);
        let port = self
            .0
            .contains_key("port")
            .then_some("clients will have to use the new port");
        let restart = (!self.0.is_empty() && !is_restart_postponed).then_some(
            "if one of these settings needs a restart, the servers are restarted one after the other, unless you add --no-restart",
        );
        order
            .checks
            .advice
            .extend(port.into_iter().chain(restart).map(str::to_owned));
    }

    /// Restarts the servers of the clone `name` that need it for this change, if it `may_restart`. If that fails or a copy is harmed, the
    /// old settings come back, also on the servers that have been restarted already.
    pub(super) fn finish(
        &self,
        source: &mut Source,
        order: &Order,
        name: &str,
        (manner, may_restart): (&Manner, bool),
        report: &mut Report,
    ) -> Result<(), Failure> {
        if self.0.is_empty() {
            return Ok(());
        }
        let restart = |source: &mut Source, report: &mut Report| {
            Restart::of(name, manner.limit()).run(source, report, |copy| self.is_due(copy))
        };
        let restarts =
            self.agree_on_restart(source, name, may_restart.then_some(manner), report)?;
        let restart = |source: &mut Source, report: &mut Report| match restarts {
            true => restart(source, report),
            false => Ok(()),
        };
        let done = restart(source, report).and_then(|()| order.check_copies(source, manner, name));
        if let Err(failure) = done {
            return Err(order.take_back(source, manner, report, failure, restart));
        }
        if restarts {
            report.set("restart_pending", json!([]));
        }
        Ok(())
    }

    /// Whether a copy needs a restart for this change.
    fn is_due(&self, copy: &Copy) -> bool {
        let pending = Remarks::of(&copy.report).pending;
        pending
            .iter()
            .any(|it| self.0.contains_key(&it.to_ascii_lowercase()))
    }

    /// Tells of the pending restarts, and returns whether they are to happen now. Without a `manner`, they are not.
    fn agree_on_restart(
        &self,
        source: &mut Source,
        name: &str,
        manner: Option<&Manner>,
        report: &mut Report,
    ) -> Result<bool, Failure> {
        let copies = in_place::copies_of(&source.document()?, name).unwrap_or_default();
        let pending =
            BTreeSet::from_iter(copies.iter().flat_map(|it| Remarks::of(&it.report).pending));
        report.set("restart_pending", json!(pending));
        if pending.is_empty() {
            return Ok(false);
        }
        report.line(&format!(
            "A restart is pending for {}.",
            forecast::listed(&pending)
        ));
        let question = "Restart the servers now, one after the other?";
        let is_due = copies.iter().any(|copy| self.is_due(copy));
        let is_agreed = manner.is_some_and(|it| is_due && it.ask(question, report).is_ok());
        if !is_agreed {
            report.line(&format!(
                "To have it take effect: systole service restart {name}"
            ));
        }
        Ok(is_agreed)
    }
}

/// Changes one of the settings that a primitive gives to every copy of PostgreSQL.
pub(super) fn put(
    configuration: &mut Element,
    id: &str,
    name: &str,
    value: Option<&str>,
) -> Result<(), Failure> {
    let present = configuration
        .find_id(id)
        .and_then(|it| config::parameter(it, postgresql::SETTINGS));
    let present = present.unwrap_or_default();
    // A secret is refused below.
    let new = match present.starts_with(cib::secrets::PREFIX) {
        true => Ok(String::new()),
        false => postgresql::with_setting(present, name, value),
    };
    let new = new.map_err(|text| Failure::new(exit::CONFIG, text))?;
    settings::put(
        configuration,
        id,
        PARAMETERS,
        postgresql::SETTINGS,
        Some(&*new).filter(|it| !it.is_empty()),
    )
}

/// The settings that the subject gives to PostgreSQL, if it does.
fn of<'d>(document: &'d Element, subject: &Subject) -> Option<&'d str> {
    let main = document
        .child("configuration")?
        .child("resources")?
        .find_id(subject.ids.first()?)?;
    let server =
        config::with_descendants(main).find(|it| config::agent(it) == postgresql::AGENT)?;
    config::parameter(server, postgresql::SETTINGS)
}
