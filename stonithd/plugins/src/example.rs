//! A complete plugin to copy, for an imaginary power strip with an HTTP interface. It is compiled only for its test.
//!
//! Give the copy a `mod` line and a line in `BUILT_IN`, both in `lib.rs`, and list it in `docs/fencing.md`. Metadata,
//! help and the checks of `crm_verify` follow from its declaration. To run a program instead, see `program` in `lib.rs`.

use super::{
    Plugin, Until, VALIDATE,
    declaration::{Declaration, Kind, parameter},
    failed,
    secret::secret,
    web::{Errors, Login, Meaning, Web},
};
use crate::fault::Fault;
use futures::future::BoxFuture;
use serde::Deserialize;
use std::time::Duration;
use stonithd_core::{Call, CallResult, Power, Verb};

pub(super) static DECLARATION: Declaration = Declaration {
    // The device's `type`.
    names: &["example-strip"],
    summary: "Fences machines by switching their outlets",
    text: "Switches an outlet of a power strip off and on through its HTTP interface.",
    proves: "that the node is off: the strip reports it in a status check afterwards.",
    // What `pcmk_host_map` gives for each node. Empty: the node's name is enough. It arrives unchanged as `call.port`, so "1,2"
    // is yours to split, and then a node is off only if all its outlets are. An unmapped node's port is its name.
    map: "the number of its outlet",
    // Why one such device is not enough. Empty: it is.
    alone: "",
    // Read with `given.text`; `Kind::Time` with `given.time_ms`, `Kind::Flag` with `given.flag`. Further names are aliases.
    parameters: &[
        parameter(&["url"], Kind::Text, "Address of the strip").required(),
        parameter(&["username"], Kind::Text, "User name").default("admin"),
        // A parameter whose name contains "password" or "token" is hidden in logs and reports.
        parameter(
            &["password"],
            Kind::Text,
            "Password; password_file is safer",
        ),
        parameter(&["password_file"], Kind::Text, "File with the password"),
        parameter(&["password_script"], Kind::Text, "Command that prints it"),
    ],
    actions: &[
        "on",
        "off",
        "reboot",
        "status",
        "monitor",
        "metadata",
        "validate-all",
    ],
};

/// Take the codes from the vendor's own list. For any other error, the status of HTTP decides.
static ERRORS: Errors = Errors {
    codes: &[("switching", Meaning::Busy)],
    patience: Duration::from_secs(10),
    lockout: None,
};

/// One value serves all devices of this type.
#[derive(Debug)]
pub(super) struct Strip(Web);

impl Strip {
    pub(super) fn new() -> Self {
        Self(Web::new(&ERRORS))
    }
}

impl Plugin for Strip {
    fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult> {
        Box::pin(async move {
            let answer = run(&self.0, call).await;
            answer.unwrap_or_else(|e| failed(format!("device {}: {e}", call.device)))
        })
    }
}

#[derive(Deserialize)]
struct Outlet {
    on: bool,
}

async fn run(web: &Web, call: &Call) -> Result<CallResult, Fault> {
    let until = Until::after(call.timeout_ms);
    DECLARATION.all_right(&call.parameters)?;
    if call.action == VALIDATE {
        return Ok(CallResult::Done);
    }
    let given = DECLARATION.read(&call.parameters)?;
    let password = secret(
        &given,
        ["password", "password_file", "password_script"],
        until,
    )
    .await?;
    let password =
        password.ok_or_else(|| Fault::lasting("no password is configured: set password_file"))?;
    let login = Login::User(
        given.text("username").unwrap_or_default().to_owned(),
        password,
    );
    // Basic authentication, over HTTPS with the system's trust store; plain HTTP only to this machine. Every request ends in time.
    // Every good answer must be JSON; `post` sends a form.
    let strip = web.service(given.text("url").unwrap_or_default(), login, until)?;
    let outlet = format!("/outlets/{}", call.port);
    match call.verb {
        // `Power::Off` counts as proof that the node is down: when in doubt, fail.
        Verb::Status => Ok(CallResult::Status(match strip.get(&outlet).await? {
            Outlet { on: true } => Power::On,
            Outlet { on: false } => Power::Off,
        })),
        Verb::Off | Verb::On => {
            let form = format!("on={}", call.verb == Verb::On);
            let _: Outlet = strip.post(&outlet, &form).await?;
            Ok(CallResult::Done)
        }
        Verb::Monitor => {
            let _: Vec<Outlet> = strip.get("/outlets").await?;
            Ok(CallResult::Done)
        }
        // The core makes a reboot out of off, status and on, and knows the nodes from `pcmk_host_map`.
        Verb::Reboot | Verb::List => Ok(CallResult::Unsupported),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        collections::BTreeMap,
        io::{Read as _, Write as _},
        net::TcpListener,
    };

    /// Starts a strip whose outlet 3 is on, for so many requests. Returns its address.
    fn strip(requests: usize) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            let mut on = true;
            for mut client in listener.incoming().take(requests).flatten() {
                let mut request = String::new();
                let mut bytes = std::io::BufReader::new(&client)
                    .bytes()
                    .map_while(Result::ok);
                let is_whole = |text: &str| match text.starts_with("POST") {
                    true => text.ends_with("on=true") || text.ends_with("on=false"),
                    false => text.ends_with("\r\n\r\n"),
                };
                while !is_whole(&request) {
                    request.push(bytes.next().unwrap().into());
                }
                assert!(request.contains(" /outlets/3 "), "{request}");
                on = request.ends_with("on=true") || on && !request.ends_with("on=false");
                write!(client, "HTTP/1.0 200 OK\r\n\r\n{{\"on\":{on}}}").unwrap();
            }
        });
        url
    }

    #[tokio::test]
    async fn it_switches_an_outlet() {
        let steps = [
            (Verb::Status, CallResult::Status(Power::On)),
            (Verb::Off, CallResult::Done),
            (Verb::Status, CallResult::Status(Power::Off)),
        ];
        let parameters = [("url", strip(steps.len())), ("password", "x".to_owned())];
        let parameters = BTreeMap::from(parameters.map(|(name, value)| (name.to_owned(), value)));
        for (verb, expected) in steps {
            let call = Call {
                device: "strip".to_owned(),
                kind: DECLARATION.name().to_owned(),
                verb,
                action: verb.word().to_owned(),
                target: "beta".to_owned(),
                port: "3".to_owned(),
                host_argument: String::new(),
                parameters: parameters.clone(),
                known: BTreeMap::new(),
                timeout_ms: 20_000,
            };
            assert_eq!(Strip::new().call(&call).await, expected);
        }
    }
}
