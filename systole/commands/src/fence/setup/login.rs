//! Asks for the password of a device, and tries it once before anything is stored. A stored device is tried by every node again
//! and again, so a typo would lock its user out.

use super::device::{self, Form, Parameters, Secret};
use crate::report::Report;
use client::{Failure, agents, ask, exit};
use serde_json::json;
use stonithd_plugins::{AGENT_DIRS, Plugin, Plugins};

/// A password that has been typed, and where it belongs.
pub(super) struct Password {
    pub(super) secret: Secret,
    pub(super) text: String,
}

/// The login of one device.
pub(super) struct Login<'a> {
    pub(super) form: &'a Form,
    pub(super) id: &'a str,
    /// The device is in the configuration already.
    pub(super) exists: bool,
    /// The time limit for trying the login; `None` if it is not tried.
    pub(super) timeout_ms: Option<u64>,
}

impl Login<'_> {
    /// Asks for the password if the device needs one, or refuses the one that it has. `present`: its parameters so far.
    ///
    /// # Errors
    /// No password is given, or the device refuses the login.
    pub(super) fn settle(
        &self,
        present: &Parameters,
        given: &mut Parameters,
        output: &mut Report,
    ) -> Result<Option<Password>, Failure> {
        let mut password = self.ask(given)?;
        let mut refusal = self.refusal(given, password.as_ref())?;
        let same_secret = |(name, value): (&String, &String)| {
            !device::holds_secret(name) || present.get(name) == Some(value)
        };
        if let Some(reason) = &refusal
            && password.is_none()
            && given.keys().any(|name| device::holds_secret(name))
            && given.iter().all(same_secret)
        {
            output.line(&format!("The stored password does not work: {reason}."));
            given.retain(|name, _| !device::holds_secret(name));
            // Without another password, the refusal is reported.
            password = self.ask(given).ok().flatten();
            if password.is_some() {
                refusal = self.refusal(given, password.as_ref())?;
            }
        }
        let Some(reason) = refusal else {
            return Ok(password);
        };
        let (effect, option) = match self.exists {
            true => (
                "the change was undone before it took effect",
                " with --new-password",
            ),
            false => ("the device was not created", ""),
        };
        if self.exists {
            output.set("undone", json!(true));
        }
        let text = format!(
            "the login was tried once and refused, so {effect}: {reason}\nTo correct the password, run this again{option}. \
             To store the login all the same: --no-undo"
        );
        Err(Failure::new(exit::ERROR, text))
    }

    fn ask(&self, given: &mut Parameters) -> Result<Option<Password>, Failure> {
        let Some(secret) = self.form.secret(given) else {
            return Ok(None);
        };
        if let Some(login) = self.form.login(given)
            && let Some(name) = ask::name(login)?
        {
            given.insert(login.to_owned(), name);
        }
        let text = ask::secret(secret.what)?;
        Ok(Some(Password { secret, text }))
    }

    /// Logs in from this process. Returns the reason if the device refuses that.
    fn refusal(
        &self,
        given: &Parameters,
        password: Option<&Password>,
    ) -> Result<Option<String>, Failure> {
        let monitor = |timeout_ms| device::monitor(self.form, self.id, given, timeout_ms);
        // Only the daemons can read what `cibsecret` keeps.
        let is_readable = !given.values().any(|v| v.starts_with(cib::secrets::PREFIX));
        let Some(mut call) = self.timeout_ms.filter(|_| is_readable).and_then(monitor) else {
            return Ok(None);
        };
        let typed = password.map(|it| (it.secret.what.to_owned(), it.text.clone()));
        call.parameters.extend(typed);
        let plugins = Plugins::new(AGENT_DIRS.iter().map(Into::into).collect(), "");
        Ok(agents::runtime()?.block_on(plugins.refused_login(&call)))
    }
}
