//! Compares whom the copies admit. Redis replicates neither passwords nor users, so a failover could open a service to everybody.
//!
//! The copies tell each other only whether they ask for a password. A replica knows that of its primary from its own `masterauth`.

use super::{
    client::{Client, NO_LOGIN, Trouble},
    config::{self, Login},
    instance::Instance,
    settings::Settings,
};
use crate::{
    programs::in_seconds,
    replicated::trial::{Attempt, Refusal},
};
use protocol::copies::Advice;
use replication::Record;

/// Whether a client needs no login to use the server. Returns `None` if the server does not say.
pub(super) fn is_open(client: &Client) -> Option<bool> {
    match client.ask::<Vec<String>>(&["acl", "list"], in_seconds(1)) {
        Ok(users) => {
            let rules = users.iter().find_map(|it| it.strip_prefix("user default "));
            Some(config::admits_everybody(rules?.split(' ')))
        }
        // A trial comes second, because it adds to the server's statistics of errors.
        Err(Trouble::Refused(_)) => admits(client, Login::default()),
        Err(_) => None,
    }
}

/// Whether the server refuses the login with which it follows its primary, and with which the other copies would follow it.
pub(super) fn refuses_replicas(client: &Client, settings: &Settings) -> bool {
    replication_login(client, settings).is_some_and(|it| admits(client, it) == Some(false))
}

fn admits(client: &Client, login: Login) -> Option<bool> {
    match client.only_as(login).info(in_seconds(1)) {
        Err(Trouble::Refused(text)) if text.contains(NO_LOGIN) => Some(text.contains("NOPERM")),
        answer => answer.ok().map(|_| true),
    }
}

fn replication_login(client: &Client, settings: &Settings) -> Option<Login> {
    let Ok(password) = client.setting("masterauth") else {
        return settings.directives.replication_login();
    };
    let password = Some(password).filter(|it| !it.is_empty())?;
    Some(Login {
        user: client
            .setting("masteruser")
            .ok()
            .filter(|it| !it.is_empty()),
        password: Some(password),
    })
}

impl Instance {
    /// Asks the server whom it admits. If it does not say, the last answer stays.
    pub(super) fn look_at_access(&mut self, is_linked: bool) {
        self.state.is_open = is_open(&self.client).or(self.state.is_open);
        self.state.refuses_replicas = is_linked && refuses_replicas(&self.client, &self.settings);
    }

    /// Prepares the login of a replica at another copy's server. The agent's client does not speak TLS.
    pub(super) fn replication_login_at(&self, way: (String, u16)) -> Option<Attempt<Refusal>> {
        if self.settings.directives.value("tls-replication") == Some("yes") {
            return None;
        }
        let (local, settings) = (self.client.clone(), self.settings.clone());
        Some(Box::new(move || {
            let login = replication_login(&local, &settings).unwrap_or_default();
            match local.at(way).only_as(login).info(in_seconds(5)) {
                // A replica's user needs no right to this command.
                Err(Trouble::Refused(text)) if text.contains("NOPERM") => Ok(()),
                // Redis locks no account, so a refused password may be sent again.
                answer => answer.map(drop).map_err(|trouble| Refusal {
                    text: trouble.into(),
                    is_of_password: false,
                }),
            }
        }))
    }

    /// Gives an open server the password of the last primary before it takes that one's place. A server that has no password for
    /// its primary either has been opened on purpose.
    pub(super) fn close_like_last_primary(&mut self, record: &Record) -> Result<(), String> {
        if !record.needs_password || is_open(&self.client) != Some(true) {
            return Ok(());
        }
        let Some(login) = replication_login(&self.client, &self.settings) else {
            return Ok(());
        };
        let cannot = "Redis would admit clients without a password, unlike the last primary";
        let (None | Some("default"), Some(password)) = (login.user.as_deref(), &login.password)
        else {
            return Err(format!("{cannot}: give it the same users"));
        };
        let closed = self.client.set("requirepass", password);
        closed.map_err(|trouble| format!("{cannot}: {}", String::from(trouble)))?;
        self.client.prefer(login);
        (self.state.login, self.state.is_open) = (self.client.login(), Some(false));
        // Those who have connected without the password would now be able to write.
        let _ = self
            .client
            .run(&[&["client", "kill", "type", "normal"]], in_seconds(1));
        self.state.has_borrowed_password = true;
        self.state.save()
    }

    /// The problem of a copy that admits other clients than its primary. `primary_is_open` is what that one says.
    pub(super) fn other_access(&self, primary_is_open: Option<bool>) -> Option<Advice> {
        let difference = match (self.state.is_open, primary_is_open) {
            (Some(true), Some(false)) => "admits clients WITHOUT A PASSWORD, unlike its primary",
            (Some(false), Some(true)) => "asks clients for a password, unlike its primary",
            _ if self.state.refuses_replicas => "has another password than its primary",
            _ if self.state.has_borrowed_password && self.settings.directives.is_open() => {
                "has got the service's password from the agent, and has no password in its file"
            }
            _ => return None,
        };
        let cluster = self.cluster.as_ref()?;
        let (service, me) = (cluster.service(), &cluster.me);
        Some(Advice::new(
            format!("The copy of {service} on {me} {difference}"),
            "give all copies the same requirepass, masterauth and users, both in their files and while they run",
        ))
    }
}
