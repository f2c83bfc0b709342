//! Gives the copy on this node the settings of the agent and of the service, and says which of them are not in effect.

use super::{
    directory,
    instance::{Instance, Look},
    rules::{
        advice::Hints,
        overrides::{self, Values},
    },
    server::Server,
};
use crate::programs::{MOMENT, Mishap, in_seconds};
use crate::replicated::Shell as _;
use protocol::copies::Advice;
use std::{fs, thread};

impl Server {
    /// Fails if PostgreSQL does not accept these settings, or would not start with them for lack of a file.
    pub(super) fn check_settings(&self, values: &Values) -> Result<(), String> {
        if values.is_empty() {
            return Ok(());
        }
        let mut postgres = self.command("postgres");
        postgres.args([
            "-C",
            "port",
            "-D",
            "/",
            "--log_line_prefix=",
            "--config-file=/proc/self/fd/0",
        ]);
        postgres.stdin(self.private_input("postgres", &directory::settings_file(values))?);
        if let Err(Mishap::Failed(text)) = self.settings.owner.output(&mut postgres, in_seconds(10))
        {
            return Err(format!(
                "PostgreSQL refuses the settings: {}",
                overrides::mistakes(&text)
            ));
        }
        // Only a server that runs shows where its files are.
        let folder = "select setting from pg_config where name = 'PKGLIBDIR' and current_setting('dynamic_library_path') = '$libdir'";
        let Ok(libraries) = self.sql(&[folder], in_seconds(2)) else {
            return Ok(());
        };
        let (data, owner) = (&self.settings.data, &self.settings.owner);
        let mut files =
            overrides::needed_files(values, libraries.trim(), |name| self.configured(name))
                .into_iter();
        match files.find(|(_, file)| owner.run(|| fs::File::open(data.join(file))).is_err()) {
            Some((name, file)) => Err(format!(
                "PostgreSQL would not work with that {name}, because it cannot read {}",
                data.join(file).display()
            )),
            None => Ok(()),
        }
    }
}

impl Instance {
    /// Sets what any server needs, because each may become a standby, or have to rewind one.
    pub(super) fn prepare_start(&mut self) -> Result<(), String> {
        let directory = self.directory();
        if !directory.was_run_by_agent() {
            directory.note(|notes| notes.slot_limit = Some(String::new()))?;
        }
        self.server.set(&[
            ("hot_standby", Some("on")),
            ("wal_log_hints", Some("on")),
            ("recovery_target_timeline", Some("latest")),
            ("wal_retrieve_retry_interval", Some("1s")),
        ])?;
        self.apply_settings().map(drop)
    }

    /// Applies the parameter `settings`. Returns the mistake for which they are all ignored, if there is one.
    pub(super) fn apply_settings(&self) -> Result<Option<String>, String> {
        let wanted = match &self.server.settings.overrides {
            Ok(wanted) => wanted,
            Err(text) => return Ok(Some(text.clone())),
        };
        let directory = self.directory();
        let applied = directory.notes().settings;
        let changes = overrides::changes(wanted, &applied, |name| directory.override_of(name));
        if !changes.is_empty() {
            if let Err(text) = self.server.check_settings(wanted) {
                return Ok(Some(text));
            }
            self.server.set(&changes)?;
            // The next look is to show what waits for a restart.
            thread::sleep(5 * MOMENT);
        }
        directory.note(|notes| notes.settings.clone_from(wanted))?;
        Ok(None)
    }

    /// Applies the settings of a running server, and adds what is not in effect to the remarks of this operation.
    pub(super) fn see_to_settings(&mut self) -> Result<(), String> {
        if !self.call.is_managed() || self.server.postmaster().is_none() {
            return Ok(());
        }
        let (service, me) = (self.cluster()?.service(), self.me()?);
        if let Some(mistake) = self.apply_settings()? {
            let what = format!("{service} on {me} ignores its parameter settings: {mistake}");
            self.problems
                .push(Advice::new(what, "correct that parameter"));
            return Ok(());
        }
        let wanted = self.server.settings.overrides.iter().flatten();
        let altered = wanted
            .filter(|(name, value)| self.directory().override_of(name).as_ref() != Some(value));
        let names = Vec::from_iter(altered.map(|(name, _)| &**name)).join(", ");
        if !names.is_empty() {
            self.notes.push(Advice::new(
                format!("ALTER SYSTEM has overridden the settings of {service} on {me}: {names}"),
                "to go back to the service's value, run there: ALTER SYSTEM RESET NAME",
            ));
        }
        Ok(())
    }

    /// Tells people and commands of the settings that wait for a restart.
    pub(super) fn tell_pending(&mut self, look: &Look, hints: &mut Hints) -> Result<(), String> {
        let Some(facts) = look.facts.as_ref().ok().filter(|it| !it.pending.is_empty()) else {
            return Ok(());
        };
        let (service, me) = (self.cluster()?.service(), self.me()?);
        let limits = look.control.iter().flat_map(|control| control.limits());
        let pending_limits = limits.filter(|(name, _)| facts.pending.iter().any(|it| it == name));
        let lowered = Vec::from_iter(pending_limits.map(|(name, of_primary)| {
            let wanted = self
                .server
                .configured(name)
                .and_then(|it| it.parse::<u64>().ok());
            wanted.is_some_and(|wanted| wanted < of_primary)
        }));
        hints.restarts_last = facts.is_standby && !lowered.is_empty() && !lowered.contains(&false);
        hints.pending.clone_from(&facts.pending);
        self.notes.push(Advice::new(
            format!(
                "{service} on {me} has a restart pending for {}",
                facts.pending.join(", ")
            ),
            format!("systole service restart {service}"),
        ));
        Ok(())
    }
}
