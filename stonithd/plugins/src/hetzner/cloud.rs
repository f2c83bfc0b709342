//! Fencing of servers of the Hetzner Cloud.

use super::{errors, floating::Assignments};
use crate::{
    Plugin, Route, Until, VALIDATE,
    declaration::{Declaration, Kind, parameter},
    failed,
    fault::Fault,
    refusal,
    secret::secret,
    web::{Login, READ_ONLY, Service, Web},
};
use cib::routes::{Attempt, Outcome};
use futures::future::BoxFuture;
use serde::{Deserialize, de::IgnoredAny};
use std::time::Duration;
use stonithd_core::{Call, CallResult, Power, Verb};
use tokio::time::sleep;

/// Pause between two checks of a running action.
const PAUSE: Duration = Duration::from_millis(500);

/// The declaration of this plugin.
pub(crate) static DECLARATION: Declaration = Declaration {
    names: &["hetzner-cloud"],
    summary: "Fences servers of the Hetzner Cloud",
    text: "Switches a server off and on through the cloud's API. A node's server is found by the node's name if both have the same name, otherwise by pcmk_host_map (\"node1:web-1;node2:4711\", a name or a number).

Needs an API token of the project with read and write permission. A read-only token passes every monitor, but 'systole fence setup' refuses it.",
    proves: "that the node is off: the cloud reports it in a status check afterwards. A server that no longer exists never counts as off.",
    map: "",
    alone: "a node without internet access cannot fence anybody",
    parameters: &[
        parameter(
            &["token"],
            Kind::Text,
            "API token; visible to everybody who may read the configuration: token_file is safer",
        ),
        parameter(
            &["token_file"],
            Kind::Text,
            "File with the token in its first line, the same path on every node, readable by its owner only",
        ),
        parameter(&["token_script"], Kind::Text, "Command that prints the token"),
        parameter(
            &["api"],
            Kind::Text,
            "Address of the API, if it is reached through a proxy",
        )
        .default("https://api.hetzner.cloud/v1"),
        parameter(
            &["power_timeout"],
            Kind::Time,
            "How long a server may stay on after the cloud has cut its power; 0 leaves the limit to the action",
        )
        .default("20s"),
    ],
    actions: &["on", "off", "reboot", "status", "list", "monitor", "metadata", "validate-all"],
};

/// The Hetzner Cloud plugin.
#[derive(Debug)]
pub(crate) struct Cloud {
    web: Web,
    assignments: Assignments,
}

impl Cloud {
    pub(crate) fn new() -> Self {
        Self {
            web: Web::new(&errors::CLOUD),
            assignments: Assignments::default(),
        }
    }
}

impl Plugin for Cloud {
    fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult> {
        Box::pin(async move {
            let answer = run(&self.web, call).await;
            answer.unwrap_or_else(|e| failed(format!("device {}: {e}", call.device)))
        })
    }

    fn refused_login<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            match run(&self.web, call).await {
                Ok(_) => read_only(&self.web, call).await,
                failed => refusal(failed),
            }
        })
    }

    fn route<'a>(
        &'a self,
        call: &'a Call,
        route: &'a Route,
    ) -> BoxFuture<'a, Result<String, String>> {
        Box::pin(async move {
            let until = Until::after(call.timeout_ms);
            let cloud = service(&self.web, call, until).await?.without_repeats();
            self.assignments
                .lead(&cloud, &call.device, route, until)
                .await
        })
    }

    fn try_route<'a>(&'a self, call: &'a Call, attempt: &'a Attempt) -> BoxFuture<'a, Outcome> {
        Box::pin(async move {
            let until = Until::after(call.timeout_ms);
            let cloud = match service(&self.web, call, until).await {
                Ok(cloud) => cloud.without_repeats(),
                Err(fault) => return Outcome::of(Err(fault.into())),
            };
            let assignments = &self.assignments;
            assignments
                .attempt(&cloud, &call.device, attempt, until)
                .await
        })
    }
}

/// Returns the cloud's refusal if the token may only read. The order that shows this is invalid, so it changes nothing.
async fn read_only(web: &Web, call: &Call) -> Option<String> {
    let cloud = service(web, call, Until::after(call.timeout_ms))
        .await
        .ok()?;
    let (cloud, nothing) = (cloud.without_repeats(), serde_json::json!({}));
    let answer = cloud.post_json::<IgnoredAny>("/placement_groups", &nothing);
    let problem = answer.await.err().filter(|it| it.code == READ_ONLY)?;
    Some(problem.to_string())
}

#[derive(Deserialize)]
struct Server {
    id: u64,
    name: String,
    status: String,
}

#[derive(Deserialize)]
struct One {
    server: Server,
}

#[derive(Deserialize)]
struct Several {
    servers: Vec<Server>,
    meta: Option<Meta>,
}

#[derive(Deserialize)]
pub(super) struct Meta {
    pagination: Option<Pagination>,
}

impl Meta {
    /// Returns the number of the next page, if there is one.
    pub(super) fn page_after(self, page: u64) -> Option<u64> {
        self.pagination?.next_page.filter(|next| *next > page)
    }
}

#[derive(Deserialize)]
struct Pagination {
    next_page: Option<u64>,
}

#[derive(Deserialize)]
pub(super) struct Started {
    pub(super) action: Action,
}

#[derive(Deserialize)]
pub(super) struct Action {
    id: u64,
    status: String,
    error: Option<Failure>,
}

impl Action {
    pub(super) fn is_running(&self) -> bool {
        self.status == "running"
    }

    /// Asks how far it has got.
    pub(super) async fn again(&self, cloud: &Service<'_>) -> Result<Self, Fault> {
        let path = format!("/actions/{}", self.id);
        Ok(cloud.get::<Started>(&path).await?.action)
    }

    /// Tells how it has ended for the server with this name.
    pub(super) fn result(self, server: &str) -> Result<(), Fault> {
        match (self.status.as_str(), self.error) {
            ("success", _) => Ok(()),
            (_, Some(Failure { code, message })) => Err(Fault::uncertain(format!(
                "server {server}: {code}: {message}"
            ))),
            (other, None) => Err(Fault::uncertain(format!(
                "server {server}: the action ended with status '{other}'"
            ))),
        }
    }
}

#[derive(Deserialize)]
struct Failure {
    code: String,
    message: String,
}

async fn run(web: &Web, call: &Call) -> Result<CallResult, Fault> {
    let until = Until::after(call.timeout_ms);
    if call.verb == Verb::Monitor {
        DECLARATION.all_right(&call.parameters)?;
        if call.action == VALIDATE {
            return Ok(CallResult::Done);
        }
    } else if call.action != call.verb.word() {
        return Ok(CallResult::Unsupported);
    }
    let cloud = service(web, call, until).await?;
    match call.verb {
        Verb::Status => {
            let server = server(&cloud, &call.port).await?;
            power(&server).map(CallResult::Status)
        }
        Verb::Off => act(&cloud, &call.port, "poweroff").await,
        Verb::On => act(&cloud, &call.port, "poweron").await,
        Verb::Reboot => act(&cloud, &call.port, "reset").await,
        Verb::List => names(&cloud).await.map(CallResult::Targets),
        Verb::Monitor => {
            let _: Several = cloud.get("/servers?per_page=1").await?;
            for port in call.known.values() {
                power(&server(&cloud, port).await?)?;
            }
            Ok(CallResult::Done)
        }
    }
}

async fn service<'w>(web: &'w Web, call: &Call, until: Until) -> Result<Service<'w>, Fault> {
    let given = DECLARATION.read(&call.parameters)?;
    let token = secret(&given, ["token", "token_file", "token_script"], until).await?;
    let token =
        token.ok_or_else(|| Fault::lasting("no API token is configured: set token_file"))?;
    let base = given.text("api").unwrap_or_default();
    web.service(base, Login::Token(token), until)
}

/// Returns the names of all servers, page by page.
async fn names(cloud: &Service<'_>) -> Result<Vec<String>, Fault> {
    let (mut names, mut next) = (Vec::new(), Some(1));
    while let Some(page) = next {
        let path = format!("/servers?per_page=50&page={page}");
        let Several { servers, meta } = cloud.get(&path).await?;
        names.extend(servers.into_iter().map(|s| s.name));
        next = meta.and_then(|meta| meta.page_after(page));
    }
    Ok(names)
}

/// Starts an action on a server and waits until it has ended.
async fn act(cloud: &Service<'_>, port: &str, action: &str) -> Result<CallResult, Fault> {
    let server = server(cloud, port).await?;
    let path = format!("/servers/{}/actions/{action}", server.id);
    let Started { mut action } = match action {
        // A second reset would hit the server while it boots.
        "reset" => cloud.post(&path, "").await?,
        _ => cloud.post_harmless(&path).await?,
    };
    while action.is_running() {
        sleep(PAUSE).await;
        action = action.again(cloud).await?;
    }
    action.result(&server.name).map(|()| CallResult::Done)
}

/// Returns the server with this number or name.
async fn server(cloud: &Service<'_>, port: &str) -> Result<Server, Fault> {
    let usual = |c: char| c.is_ascii_alphanumeric() || ".-_".contains(c);
    if port.is_empty() || !port.chars().all(usual) {
        return Err(Fault::lasting(format!(
            "'{port}' is neither the number nor the name of a server"
        )));
    }
    let missing = || {
        Fault::lasting(format!(
            "this project has no server '{port}', and a missing server is not off: correct pcmk_host_map, or confirm by hand that the node is down"
        ))
    };
    if port.chars().all(|c| c.is_ascii_digit()) {
        let found = cloud.get::<One>(&format!("/servers/{port}")).await;
        return match found {
            Ok(one) => Ok(one.server),
            Err(problem) if problem.code == "not_found" => Err(missing()),
            Err(problem) => Err(problem.into()),
        };
    }
    let found: Several = cloud.get(&format!("/servers?name={port}")).await?;
    let mut servers = found.servers.into_iter();
    servers.find(|s| s.name == port).ok_or_else(missing)
}

/// Translates the cloud's status. While a server is being migrated or rebuilt, its power state is unknown.
fn power(server: &Server) -> Result<Power, Fault> {
    match server.status.as_str() {
        "off" => Ok(Power::Off),
        "running" | "initializing" | "starting" | "stopping" => Ok(Power::On),
        other => Err(Fault::passing(format!(
            "server {} is '{other}', neither on nor off",
            server.name
        ))),
    }
}
