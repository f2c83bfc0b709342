//! Fencing of Hetzner's dedicated servers through the webservice Robot. Robot can press the reset button. Only some servers can
//! be switched off, and report whether they are on.

use super::{
    accounts::Accounts,
    errors,
    failover::Failover,
    server::{Known, Server},
};
use crate::{
    Plugin, Route, Until, VALIDATE,
    declaration::{Declaration, Kind, parameter},
    failed,
    fault::Fault,
    refusal,
    secret::secret,
    web::{Login, Service, Web},
};
use cib::routes::{Attempt, Outcome};
use futures::future::BoxFuture;
use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};
use stonithd_core::{Call, CallResult, Power, Verb};

/// How long a successful monitor is reused: 500 requests an hour are allowed, for all devices and nodes together.
const FRESH: Duration = Duration::from_secs(5 * 60);

/// The declaration of this plugin.
pub(crate) static DECLARATION: Declaration = Declaration {
    names: &["hetzner-robot"],
    summary: "Fences dedicated servers of Hetzner through the webservice Robot",
    text: "Resets a server in hardware. Set the number of each node's server in pcmk_host_map (\"node1:321;node2:322\").

Needs a webservice user, created in Robot under Settings; this is not the customer's own login. Three refused logins lock out this address for ten minutes, so a refused login is not tried again until the device has other credentials or eleven minutes have passed, except once to switch a server.

A server that has a power button in Robot and reports whether it runs is switched off and on instead. Any other cannot be switched off: such a request is refused.",
    proves: "only that the reset was ordered, unless the server reports that it is off. The node's resources wait until it is seen to have rebooted, or a person confirms that it is down. With the meta attribute trusted=true the order counts as proof, once the node has been silent since.",
    map: "the number of its server",
    alone: "a node without internet access cannot reach Robot",
    parameters: &[
        parameter(&["username", "user", "login"], Kind::Text, "User of the webservice").required(),
        parameter(
            &["password", "passwd"],
            Kind::Text,
            "Password; visible to everybody who may read the configuration: password_file is safer",
        ),
        parameter(
            &["password_file"],
            Kind::Text,
            "File with the password in its first line, the same path on every node, readable by its owner only",
        ),
        parameter(
            &["password_script", "passwd_script"],
            Kind::Text,
            "Command that prints the password",
        ),
        parameter(
            &["api"],
            Kind::Text,
            "Address of the webservice, if it is reached through a proxy",
        )
        .default("https://robot-ws.your-server.de"),
        parameter(
            &["power_button"],
            Kind::Flag,
            "Switch servers off and on that offer it; 0: always reset them",
        )
        .default("1"),
        parameter(
            &["power_timeout"],
            Kind::Time,
            "How long a server may take to obey its power button; in a reboot, it is reset after that; 0 leaves the limit to the action",
        )
        .default("30s"),
    ],
    actions: &["on", "off", "reboot", "status", "list", "monitor", "metadata", "validate-all"],
};

/// The parameters of a device and the number of one server.
type Asked = (BTreeMap<String, String>, String);

/// The address of the webservice and the number of one server.
type Place = (String, String);

/// The Robot plugin.
#[derive(Debug)]
pub(crate) struct Robot {
    web: Web,
    /// Servers whose last monitor succeeded, and when.
    seen: Mutex<BTreeMap<Asked, Instant>>,
    /// What is known of each server.
    servers: Mutex<BTreeMap<Place, Arc<Mutex<Known>>>>,
    accounts: Accounts,
}

impl Robot {
    pub(crate) fn new() -> Self {
        Self {
            web: Web::new(&errors::ROBOT),
            seen: Mutex::default(),
            servers: Mutex::default(),
            accounts: Accounts::default(),
        }
    }

    async fn run(&self, call: &Call) -> Result<CallResult, Fault> {
        let until = Until::after(call.timeout_ms);
        match (call.verb, call.action.as_str()) {
            (Verb::Monitor, _) => DECLARATION.all_right(&call.parameters)?,
            (Verb::List, _) => {
                return Ok(CallResult::Targets(call.known.keys().cloned().collect()));
            }
            (verb, action) if action == verb.word() => {}
            _ => return Ok(CallResult::Unsupported),
        }
        if call.action == VALIDATE {
            return Ok(CallResult::Done);
        }
        let robot = self.service(call, until).await?;
        let robot = match call.verb {
            Verb::Off | Verb::On | Verb::Reboot => robot.urgent(),
            Verb::Status | Verb::List | Verb::Monitor => robot,
        };
        let target = || self.server(&robot, call, &call.port, until);
        match call.verb {
            Verb::Reboot => target()?.reboot().await,
            Verb::Off => target()?.switch(Power::Off).await,
            Verb::On => target()?.switch(Power::On).await,
            Verb::Status => target()?.status().await,
            Verb::List | Verb::Monitor => self.monitor(&robot, call, until).await,
        }
    }

    fn server<'a>(
        &self,
        robot: &Service<'a>,
        call: &Call,
        number: &'a str,
        until: Until,
    ) -> Result<Server<'a>, Fault> {
        let given = DECLARATION.read(&call.parameters)?;
        let timeout_ms = given.limit_ms("power_timeout")?;
        let base = given.text("api").unwrap_or_default();
        let mut servers = self.servers.lock().unwrap_or_else(PoisonError::into_inner);
        let known = servers.entry((base.to_owned(), number.to_owned()));
        Ok(Server {
            robot: robot.clone(),
            number,
            known: Arc::clone(known.or_default()),
            power_timeout_ms: given.flag("power_button")?.then_some(timeout_ms),
            until,
        })
    }

    async fn service(&self, call: &Call, until: Until) -> Result<Service<'_>, Fault> {
        let given = DECLARATION.read(&call.parameters)?;
        let names = ["password", "password_file", "password_script"];
        let password = secret(&given, names, until).await?;
        let password = password
            .ok_or_else(|| Fault::lasting("no password is configured: set password_file"))?;
        let user = given.text("username").unwrap_or_default().to_owned();
        let base = given.text("api").unwrap_or_default();
        self.web.service(base, Login::User(user, password), until)
    }

    async fn failover(&self, call: &Call) -> Result<Failover<'_>, Fault> {
        let until = Until::after(call.timeout_ms);
        let given = DECLARATION.read(&call.parameters)?;
        let name = ["username", "api"].map(|it| given.text(it).unwrap_or_default());
        Ok(Failover {
            robot: self.service(call, until).await?.without_repeats(),
            account: self.accounts.of(&name.join(" at ")),
            accounts: &self.accounts,
            nodes: call.known.len(),
            until,
        })
    }

    /// Checks that every configured server can be reset.
    async fn monitor(
        &self,
        robot: &Service<'_>,
        call: &Call,
        until: Until,
    ) -> Result<CallResult, Fault> {
        if call.known.is_empty() {
            return Err(Fault::lasting(
                "no server is configured: set pcmk_host_map=\"node1:321;node2:322\"",
            ));
        }
        for port in call.known.values() {
            let key = (call.parameters.clone(), port.clone());
            let seen = || self.seen.lock().unwrap_or_else(PoisonError::into_inner);
            if seen().get(&key).is_some_and(|at| at.elapsed() < FRESH) {
                continue;
            }
            self.server(robot, call, port, until)?.check().await?;
            seen().insert(key, Instant::now());
        }
        Ok(CallResult::Done)
    }
}

impl Plugin for Robot {
    fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult> {
        Box::pin(async move {
            let answer = self.run(call).await;
            answer.unwrap_or_else(|e| failed(format!("device {}: {e}", call.device)))
        })
    }

    fn refused_login<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move { refusal(self.run(call).await) })
    }

    fn route<'a>(
        &'a self,
        call: &'a Call,
        route: &'a Route,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(async move { self.failover(call).await?.lead(route).await })
    }

    fn try_route<'a>(&'a self, call: &'a Call, attempt: &'a Attempt) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            match self.failover(call).await {
                Ok(failover) => failover.attempt(attempt).await,
                Err(fault) => Outcome::of(Err(fault.into())),
            }
        })
    }

    fn remember_in(&mut self, dir: &Path) {
        self.accounts = Accounts::kept_in(dir);
    }
}
