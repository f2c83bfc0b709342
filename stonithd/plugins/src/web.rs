//! Requests to devices that speak JSON over HTTPS: login, time limits, retries and error messages. Errors in Hetzner's format
//! are quoted; of others, the HTTP status is.

mod errors;

use crate::{
    Until,
    fault::{Fault, Retry},
    secret::Secret,
};
pub(super) use errors::{Errors, Meaning};
use reqwest::{
    Client, Method, RequestBuilder, Response, StatusCode, Url, header, redirect::Policy,
};
use serde::{Deserialize, de::DeserializeOwned};
use std::{
    collections::BTreeMap,
    fmt,
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};

/// A refused login is not tried again for this much longer than a lockout would last.
const BEYOND_LOCKOUT: Duration = Duration::from_secs(60);

/// How long an accepted login is taken to be right. Any other is sent with one request at a time, so that it is refused only once.
const ACCEPTED: Duration = Duration::from_secs(10);

/// How long a request waits at most for its turn.
const TURN: Duration = Duration::from_secs(3);

/// Pause before a busy service is asked again.
const PAUSE: Duration = Duration::from_secs(1);

/// Time-out of a connection.
const CONNECT: Duration = Duration::from_secs(5);

/// Longest accepted answer, in bytes.
const MAX_ANSWER: usize = 1024 * 1024;

/// The error code for an order with a token that may only read. It has the status of a refused login, but queries still work.
pub(super) const READ_ONLY: &str = "token_readonly";

/// Credentials.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Login {
    Token(Secret),
    User(String, Secret),
}

/// The HTTP client. It keeps connections open, so that the next request is faster.
#[derive(Debug)]
pub(super) struct Web {
    client: OnceLock<Result<Client, Fault>>,
    errors: &'static Errors,
    /// Refused logins, by address. There are none if the service locks nobody out.
    refused: Mutex<BTreeMap<(String, Login), RefusedLogin>>,
    /// Accepted logins, by address, and when they were accepted.
    accepted: Mutex<BTreeMap<(String, Login), Instant>>,
    /// Held by the request that tries a login.
    trying: tokio::sync::Mutex<()>,
}

#[derive(Clone, Copy, Debug)]
struct RefusedLogin {
    at: Instant,
    /// It was refused when a node had to be switched.
    was_urgent: bool,
}

/// One webservice with one login.
#[derive(Clone, Debug)]
pub(super) struct Service<'a> {
    web: &'a Web,
    base: String,
    login: Login,
    until: Until,
    /// See [`Self::urgent`].
    is_urgent: bool,
    /// See [`Self::without_repeats`].
    may_repeat: bool,
}

/// What a request carries.
#[derive(Clone, Copy)]
enum Content<'c> {
    Nothing,
    Form(&'c str),
    Json(&'c serde_json::Value),
}

/// A failed request.
#[derive(Debug)]
pub(super) struct Problem {
    /// The service's own error code; empty if there is none.
    pub(super) code: String,
    /// The request may have reached the service, and counts against its limits.
    pub(super) has_arrived: bool,
    /// The service has answered that it is down for maintenance.
    pub(super) is_maintenance: bool,
    fault: Fault,
}

impl Problem {
    /// Whether the service is busy or out of reach.
    pub(super) fn is_passing(&self) -> bool {
        self.fault.retry == Retry::Later
    }

    /// Whether the request may have been carried out all the same.
    pub(super) fn leaves_open(&self) -> bool {
        self.fault.retry == Retry::IfHarmless
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fault.fmt(f)
    }
}

impl From<Problem> for Fault {
    fn from(problem: Problem) -> Self {
        problem.fault
    }
}

impl From<Fault> for Problem {
    fn from(fault: Fault) -> Self {
        Self {
            code: String::new(),
            has_arrived: false,
            is_maintenance: false,
            fault,
        }
    }
}

/// The error format of Hetzner's services.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Refusal {
    error: Reason,
}

impl Refusal {
    fn read(body: &[u8]) -> Self {
        serde_json::from_slice(body).unwrap_or_default()
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Reason {
    code: String,
    message: String,
    /// Robot's rate limit: this many requests in this many seconds.
    max_request: Option<u64>,
    interval: Option<u64>,
}

impl Web {
    pub(super) fn new(errors: &'static Errors) -> Self {
        Self {
            errors,
            client: OnceLock::new(),
            refused: Mutex::default(),
            accepted: Mutex::default(),
            trying: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the service at an address.
    ///
    /// # Errors
    /// The address is invalid, or the credentials would be sent unencrypted.
    pub(super) fn service(
        &self,
        base: &str,
        login: Login,
        until: Until,
    ) -> Result<Service<'_>, Fault> {
        let url = Url::parse(base)
            .map_err(|e| Fault::lasting(format!("invalid address '{base}': {e}")))?;
        let is_here = matches!(url.host_str(), Some("127.0.0.1" | "[::1]" | "localhost"));
        if url.scheme() != "https" && !is_here {
            return Err(Fault::lasting(format!(
                "'{base}' would send the credentials in the clear: use https, or http to this machine only"
            )));
        }
        Ok(Service {
            web: self,
            base: base.trim_end_matches('/').to_owned(),
            login,
            until,
            is_urgent: false,
            may_repeat: true,
        })
    }

    fn client(&self) -> Result<&Client, Fault> {
        let client = self.client.get_or_init(|| {
            // This fails if a provider is installed already; any provider will do.
            #[expect(deprecated, reason = "ring builds far faster than aws-lc")]
            let _ = rustls::crypto::ring::default_provider().install_default();
            let client = Client::builder()
                .user_agent(concat!("systole/", env!("CARGO_PKG_VERSION")))
                .connect_timeout(CONNECT)
                // Credentials must not follow a redirect to another address.
                .redirect(Policy::none());
            client
                .build()
                .map_err(|e| Fault::lasting(format!("cannot set up an HTTP client: {e}")))
        });
        client.as_ref().map_err(Clone::clone)
    }
}

impl Service<'_> {
    /// Returns the same service with no more than this much time.
    pub(super) fn within(&self, ms: u64) -> Self {
        let until = self.until.within(ms);
        Self {
            until,
            ..self.clone()
        }
    }

    /// Returns the same service for switching a node. That is worth a second of the three logins, if the first was refused for
    /// a mere question.
    pub(super) fn urgent(self) -> Self {
        Self {
            is_urgent: true,
            ..self
        }
    }

    /// Returns the same service for a caller that chooses its own pauses: every request is sent once.
    pub(super) fn without_repeats(self) -> Self {
        Self {
            may_repeat: false,
            ..self
        }
    }

    /// Sends a query. It is repeated while the service is busy, and for a while after a fault of the service.
    ///
    /// # Errors
    /// The reason, with the service's own code.
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Problem> {
        self.ask(Method::GET, path, Content::Nothing, true).await
    }

    /// Sends an order. If no answer comes, it is unknown whether it was carried out, and it is not repeated.
    ///
    /// # Errors
    /// As for [`Self::get`].
    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        form: &str,
    ) -> Result<T, Problem> {
        let content = match form {
            "" => Content::Nothing,
            form => Content::Form(form),
        };
        self.ask(Method::POST, path, content, false).await
    }

    /// Like [`Self::post`], for an order in JSON.
    ///
    /// # Errors
    /// As for [`Self::get`].
    pub(super) async fn post_json<T: DeserializeOwned>(
        &self,
        path: &str,
        order: &serde_json::Value,
    ) -> Result<T, Problem> {
        self.ask(Method::POST, path, Content::Json(order), false)
            .await
    }

    /// Sends an order that does no harm if it is carried out twice. It is repeated like a query.
    ///
    /// # Errors
    /// As for [`Self::get`].
    pub(super) async fn post_harmless<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<T, Problem> {
        self.ask(Method::POST, path, Content::Nothing, true).await
    }

    async fn ask<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        content: Content<'_>,
        is_harmless: bool,
    ) -> Result<T, Problem> {
        let begun = Instant::now();
        loop {
            let (status, body) = self.once(&method, path, content).await?;
            if status.is_success() {
                return serde_json::from_slice(&body).map_err(|e| Problem {
                    has_arrived: true,
                    ..Fault::uncertain(format!(
                        "{}{path} sent an unexpected answer: {e}",
                        self.base
                    ))
                    .into()
                });
            }
            let refusal = Refusal::read(&body);
            let meaning = self.web.errors.meaning(status, &refusal.error.code);
            let problem = self.problem(path, status, meaning, refusal.error);
            let repeats = match meaning {
                Meaning::Busy => true,
                Meaning::Uncertain => is_harmless && begun.elapsed() < self.web.errors.patience,
                Meaning::NotNow | Meaning::Lasting => false,
            };
            if !(repeats && self.may_repeat) || self.until.left() <= PAUSE {
                return Err(problem);
            }
            tracing::info!("{problem}; retrying");
            sleep(PAUSE).await;
        }
    }

    async fn once(
        &self,
        method: &Method,
        path: &str,
        content: Content<'_>,
    ) -> Result<(StatusCode, Vec<u8>), Problem> {
        let turn = self.turn().await;
        self.was_refused()?;
        let request = self
            .web
            .client()?
            .request(method.clone(), format!("{}{path}", self.base))
            .timeout(self.until.left());
        let request = match content {
            Content::Nothing => request,
            Content::Json(order) => request
                .header(header::CONTENT_TYPE, "application/json")
                .body(order.to_string()),
            Content::Form(form) => request
                .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
                .body(form.to_owned()),
        };
        let unknown = match *method {
            Method::GET => "",
            _ => "; whether it carried out the request is unknown",
        };
        let silent = |e: reqwest::Error| {
            let (retry, unknown) = match e.is_connect() {
                true => (Retry::Later, ""),
                false => (Retry::IfHarmless, unknown),
            };
            let text = format!("{} does not answer: {}{unknown}", self.base, reason(&e));
            Problem {
                has_arrived: !e.is_connect(),
                ..Fault::new(retry, text).into()
            }
        };
        let answer = self.signed(request).send().await.map_err(silent)?;
        let status = answer.status();
        if status == StatusCode::UNAUTHORIZED {
            let body = body(answer).await.unwrap_or_default();
            return match Refusal::read(&body).error.code == READ_ONLY {
                true => Ok((status, body)),
                false => Err(self.refuse().into()),
            };
        }
        let key = (self.base.clone(), self.login.clone());
        self.refused().remove(&key);
        self.accepted().insert(key, Instant::now());
        drop(turn);
        Ok((status, body(answer).await.map_err(silent)?))
    }

    /// Waits while another request tries a login, unless this one is known to be right.
    async fn turn(&self) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        let key = (self.base.clone(), self.login.clone());
        let is_right = || self.accepted().contains_key(&key);
        if is_right() || self.web.errors.lockout.is_none() {
            return None;
        }
        let turn = timeout(TURN.min(self.until.left() / 2), self.web.trying.lock()).await;
        turn.ok().filter(|_| !is_right())
    }

    fn accepted(&self) -> MutexGuard<'_, BTreeMap<(String, Login), Instant>> {
        let accepted = self.web.accepted.lock();
        let mut accepted = accepted.unwrap_or_else(PoisonError::into_inner);
        accepted.retain(|_, at| at.elapsed() < ACCEPTED);
        accepted
    }

    fn signed(&self, request: RequestBuilder) -> RequestBuilder {
        match &self.login {
            Login::Token(token) => request.bearer_auth(token.reveal()),
            Login::User(user, password) => request.basic_auth(user, Some(password.reveal())),
        }
    }

    fn refused(&self) -> MutexGuard<'_, BTreeMap<(String, Login), RefusedLogin>> {
        let refused = self.web.refused.lock();
        refused.unwrap_or_else(PoisonError::into_inner)
    }

    fn was_refused(&self) -> Result<(), Fault> {
        let Some(lockout) = self.web.errors.lockout else {
            return Ok(());
        };
        let (mut refused, pause) = (self.refused(), lockout + BEYOND_LOCKOUT);
        refused.retain(|_, refusal| refusal.at.elapsed() < pause);
        match refused.get(&(self.base.clone(), self.login.clone())) {
            Some(refusal) if refusal.was_urgent || !self.is_urgent => {
                Err(Fault::refused_login(format!(
                    "{} refused these credentials {} s ago and they are not tried again for {} min, because three failures cause a lockout: correct them in the device",
                    self.base,
                    refusal.at.elapsed().as_secs(),
                    pause.as_secs() / 60
                )))
            }
            _ => Ok(()),
        }
    }

    fn refuse(&self) -> Fault {
        if self.web.errors.lockout.is_some() {
            let key = (self.base.clone(), self.login.clone());
            let refusal = RefusedLogin {
                at: Instant::now(),
                was_urgent: self.is_urgent,
            };
            self.accepted().remove(&key);
            self.refused().insert(key, refusal);
        }
        Fault::refused_login(format!(
            "{} refuses these credentials: correct them in the device",
            self.base
        ))
    }

    fn problem(&self, path: &str, status: StatusCode, meaning: Meaning, reason: Reason) -> Problem {
        let Reason { code, message, .. } = reason;
        let limit = match (reason.max_request, reason.interval) {
            (Some(most), Some(interval_s)) => {
                format!(" ({most} requests in {interval_s} s are allowed)")
            }
            _ => String::new(),
        };
        let words = match (code.as_str(), message.as_str()) {
            ("", "") => status.to_string(),
            (READ_ONLY, _) => format!(
                "{code}: the token is read-only, so it can neither fence nor move an address; create one with read and write permission"
            ),
            (code, message) => format!("{code}: {message}"),
        };
        let text = format!("{}{path}: {words}{limit}", self.base);
        Problem {
            has_arrived: status != StatusCode::SERVICE_UNAVAILABLE,
            is_maintenance: status == StatusCode::SERVICE_UNAVAILABLE,
            fault: Fault::new(meaning.retry(), text),
            code,
        }
    }
}

/// Returns the innermost cause: the outer ones say only that sending failed.
fn reason(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "no answer in time".to_owned();
    }
    let mut cause: &dyn std::error::Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

async fn body(mut answer: Response) -> Result<Vec<u8>, reqwest::Error> {
    let mut body = Vec::new();
    while let Some(part) = answer.chunk().await? {
        body.extend_from_slice(&part);
        if body.len() > MAX_ANSWER {
            break;
        }
    }
    Ok(body)
}
