//! What each address of the page does.

use super::{
    Site,
    actions::Action,
    calls::{Call, Job, LogIn, Pass, User},
    listen::Visitor,
    pages::{self, Frame, Offer, Shown},
    proposals::Stage,
};
use crate::model::{Availability, Picture, Scene, Timeline};
use askama::Template;
use axum::{
    Extension, Router,
    body::{Body, Bytes},
    extract::{DefaultBodyLimit, FromRequestParts, Request, State},
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header, request::Parts},
    middleware::{self, Next},
    response::{Html, IntoResponse, Redirect, Response},
    routing::{get, post},
};
use serde::{Deserialize, de::DeserializeOwned};
use std::{convert::Infallible, io, sync::Arc};
use tokio::time::timeout;

/// With this prefix a browser accepts the cookie only from this very host, over TLS.
const COOKIE: &str = "__Host-systole";

/// The title of a page that tells of a failure.
const FAILURE: &str = "That did not work";

/// The largest form.
const FORM_BYTES: usize = 4_096;

const HEADERS: [(&str, &str); 4] = [
    (
        "content-security-policy",
        "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src data:; form-action 'self'; \
         frame-ancestors 'none'; base-uri 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cache-control", "no-store"),
];

pub(super) fn all(site: Arc<Site>) -> Router {
    let file = |kind: &'static str, text: &'static str| {
        get(move || async move { ([(header::CONTENT_TYPE, kind)], text) })
    };
    Router::new()
        .route("/", get(overview))
        .route("/live", get(live))
        .route("/timeline", get(timeline))
        .route("/resource", get(resource))
        .route("/what-if", get(what_if))
        .route("/availability", get(availability))
        .route("/drills", get(drills))
        .route("/move", get(destinations))
        .route("/action", get(predict).post(act))
        .route("/outcome", get(outcome))
        .route("/login", get(login_form).post(log_in))
        .route("/logout", post(log_out))
        .route("/style.css", file("text/css", pages::STYLE))
        .route("/live.js", file("text/javascript", pages::SCRIPT))
        .fallback(async || unknown())
        .method_not_allowed_fallback(async || unknown())
        .layer(DefaultBodyLimit::max(FORM_BYTES))
        .layer(middleware::from_fn_with_state(site.clone(), guard))
        .with_state(site)
}

/// Refuses forms from other sites, limits the time of a request, and adds the headers that restrict the browser.
async fn guard(State(site): State<Arc<Site>>, request: Request, next: Next) -> Response {
    let only_reads = matches!(*request.method(), Method::GET | Method::HEAD);
    let mut response = match only_reads || is_from_here(request.headers()) {
        true => timeout(site.limit, next.run(request))
            .await
            .unwrap_or_else(|_| {
                let text = "This node has not answered in time. Try again, or open the page of another node.";
                notice(StatusCode::GATEWAY_TIMEOUT, text)
            }),
        false => forged(),
    };
    for (name, value) in HEADERS {
        response.headers_mut().insert(
            HeaderName::from_static(name),
            HeaderValue::from_static(value),
        );
    }
    response
}

fn is_from_here(headers: &HeaderMap) -> bool {
    let get = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let origin = get(header::ORIGIN).and_then(|origin| origin.strip_prefix("https://"));
    origin.is_some() && origin == get(header::HOST)
}

/// Strangers may see this page, so it names neither the cluster nor the node.
fn notice(status: StatusCode, text: &str) -> Response {
    let frame = Frame {
        title: FAILURE.to_owned(),
        cluster: "Systole".to_owned(),
        ..Frame::default()
    };
    (status, page(&pages::Notice { frame, text })).into_response()
}

fn forged() -> Response {
    notice(
        StatusCode::FORBIDDEN,
        "This request did not come from this page.",
    )
}

fn unknown() -> Response {
    notice(StatusCode::NOT_FOUND, "There is no such page.")
}

/// The parameters of all addresses and forms; each uses some.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Asked {
    pub(super) at: String,
    pub(super) since: String,
    pub(super) until: String,
    pub(super) month: String,
    pub(super) resource: String,
    pub(super) node: String,
    pub(super) change: String,
    /// The last prediction of this change was outdated.
    pub(super) again: bool,
    ticket: String,
    token: String,
    user: String,
    password: String,
}

impl Asked {
    fn read(text: &[u8]) -> Self {
        serde_urlencoded::from_bytes(text).unwrap_or_default()
    }

    fn action(&self) -> Option<Action> {
        Action::read(&self.change, &self.resource, &self.node)
    }

    /// Leads to a page about the same action.
    fn lead_to(&self, path: &str, more: (&str, &str)) -> Response {
        let action = [
            ("change", &*self.change),
            ("resource", &self.resource),
            ("node", &self.node),
            more,
        ];
        let query = serde_urlencoded::to_string(action).unwrap_or_default();
        Redirect::to(&format!("{path}?{query}")).into_response()
    }

    fn lead_to_new_prediction(&self) -> Response {
        let path = match self.action() {
            Some(Action::Standby { .. }) => "/what-if",
            _ => "/action",
        };
        self.lead_to(path, ("again", "true"))
    }
}

/// A request of somebody who is logged in, and still allowed to be.
struct Visit {
    site: Arc<Site>,
    pass: Pass,
    user: User,
    asked: Asked,
}

impl FromRequestParts<Arc<Site>> for Visit {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, site: &Arc<Site>) -> Result<Self, Response> {
        let cookies = parts.headers.get_all(header::COOKIE).iter();
        let mut cookies = cookies
            .filter_map(|c| c.to_str().ok())
            .flat_map(|c| c.split("; "));
        let id = cookies.find_map(|cookie| cookie.strip_prefix(COOKIE)?.strip_prefix('='));
        let to_login = || Redirect::to("/login").into_response();
        let (id, from) = id.zip(parts.extensions.get()).ok_or_else(to_login)?;
        let pass = Pass {
            id: id.to_owned(),
            from: *from,
        };
        let call = Call::Visit {
            pass: pass.clone(),
            by_person: parts.uri.path() != "/live",
        };
        let user = site.keeper.ask(&call).await.map_err(unavailable)?;
        Ok(Self {
            site: site.clone(),
            pass,
            user: user.ok_or_else(to_login)?,
            asked: Asked::read(parts.uri.query().unwrap_or_default().as_bytes()),
        })
    }
}

fn unavailable(error: io::Error) -> Response {
    let text = format!("This node cannot answer now: {error}");
    notice(StatusCode::SERVICE_UNAVAILABLE, &text)
}

impl Visit {
    fn frame(&self, title: &str) -> Frame {
        Frame {
            user: self.user.name.clone(),
            token: self.user.token.clone(),
            ..frame(&self.site, title)
        }
    }

    /// Makes a call in this session. If the session has ended, the error leads to the login.
    async fn ask<T: DeserializeOwned>(
        &self,
        call: impl FnOnce(Pass) -> Call,
    ) -> Result<T, Response> {
        let answer = self.site.keeper.ask(&call(self.pass.clone())).await;
        answer
            .map_err(unavailable)?
            .ok_or_else(|| Redirect::to("/login").into_response())
    }

    /// Has a command run as this user. If it fails, the error is the page that says why.
    async fn run(&self, job: Job) -> Result<Shown, Response> {
        let command = job.command();
        match self.ask(|pass| Call::Run(pass, job)).await? {
            Ok(output) => Ok(Shown { command, output }),
            Err(output) => Err(self.failure(Shown { command, output })),
        }
    }

    /// Has an action predicted, in the same way.
    async fn propose(&self, action: Action) -> Result<(Shown, Offer), Response> {
        let (command, doing) = (action.prediction(), action.command());
        match self.ask(|pass| Call::Propose(pass, action)).await? {
            Ok((output, ticket)) => Ok((
                Shown { command, output },
                Offer {
                    command: doing,
                    ticket,
                },
            )),
            Err(output) => Err(self.failure(Shown { command, output })),
        }
    }

    async fn read<T: DeserializeOwned>(&self, job: Job) -> Result<T, Response> {
        let Shown { command, output } = self.run(job).await?;
        serde_json::from_str(&output).map_err(|error| {
            let output = error.to_string();
            self.failure(Shown { command, output })
        })
    }

    fn failure(&self, shown: Shown) -> Response {
        let outcome = pages::Outcome {
            frame: self.frame(FAILURE),
            shown,
            is_running: false,
        };
        (StatusCode::UNPROCESSABLE_ENTITY, page(&outcome)).into_response()
    }

    /// Reads a form that was made for this session.
    fn form(&self, body: &[u8]) -> Option<Asked> {
        Some(Asked::read(body)).filter(|form| form.token == self.user.token)
    }
}

fn frame(site: &Site, title: &str) -> Frame {
    Frame {
        title: title.to_owned(),
        cluster: site.cluster.clone(),
        node: site.node.clone(),
        ..Frame::default()
    }
}

fn page(template: &impl Template) -> Response {
    match template.render() {
        Ok(html) => Html(html).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

type Answer = Result<Response, Response>;

async fn overview(visit: Visit) -> Answer {
    let at = &visit.asked.at;
    let scene: Scene = visit.read(picture(at, "")).await?;
    let mut title = if at.is_empty() { "Now" } else { "Then" }.to_owned();
    if !scene.picture.problems.is_empty() {
        title = format!("{} · {title}", scene.picture.verdict());
    }
    let frame = visit.frame(&title);
    Ok(page(&pages::Overview { frame, scene, at }))
}

fn picture(at: &str, supposed: &str) -> Job {
    Job::Picture {
        at: at.to_owned(),
        supposed: supposed.to_owned(),
    }
}

/// Server-sent events: the main part of the overview, again after every change.
async fn live(visit: Visit) -> Result<Response, StatusCode> {
    let line = visit.site.keeper.open(&Call::Watch(visit.pass)).await;
    let mut line = line.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    let begun = line.answer::<Option<String>>().await.ok().flatten();
    begun.ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    // The command ends when the browser goes, because that drops the line.
    let events = futures::stream::unfold(line, |mut line| async move {
        let event = match line.answer::<Option<String>>().await.ok()?? {
            Some(json) => update(&json)?,
            None => "data:\n\n".to_owned(),
        };
        Some((Ok::<_, Infallible>(event), line))
    });
    Ok((
        [(header::CONTENT_TYPE, "text/event-stream")],
        Body::from_stream(events),
    )
        .into_response())
}

fn update(json: &str) -> Option<String> {
    let scene = serde_json::from_str(json).ok()?;
    let html = pages::Glance { scene, at: "" }.render().ok()?;
    Some(format!("data: {}\n\n", html.replace(['\n', '\r'], " ")))
}

async fn timeline(visit: Visit) -> Answer {
    let asked = &visit.asked;
    let job = Job::History {
        since: asked.since.clone(),
        until: asked.until.clone(),
        resource: asked.resource.clone(),
        node: asked.node.clone(),
    };
    let timeline: Timeline = visit.read(job).await?;
    let frame = visit.frame("Timeline");
    Ok(page(&pages::History::new(frame, timeline, asked)))
}

async fn resource(visit: Visit) -> Answer {
    let Asked { resource, at, .. } = &visit.asked;
    let job = Job::Why {
        resource: resource.clone(),
        at: at.clone(),
    };
    let shown = visit.run(job).await?;
    let frame = visit.frame(resource);
    Ok(page(&pages::Why {
        frame,
        shown,
        resource,
        at,
    }))
}

async fn what_if(visit: Visit) -> Answer {
    let Asked { node, change, .. } = &visit.asked;
    let supposed = format!("{change} {node}");
    let explained = async {
        match visit.asked.action() {
            Some(action @ Action::Standby { .. }) => {
                let (shown, offer) = visit.propose(action).await?;
                Ok((shown, Some(offer)))
            }
            _ => {
                let supposed = supposed.clone();
                Ok::<_, Response>((visit.run(Job::WhatIf { supposed }).await?, None))
            }
        }
    };
    let (now, then, (shown, offer)) = futures::try_join!(
        visit.read(picture("", "")),
        visit.read(picture("", &supposed)),
        explained,
    )?;
    let title = match &**change {
        "standby" => format!("What if {node} went into standby?"),
        "unstandby" => format!("What if {node} came out of standby?"),
        "node-fail" => format!("What if {node} were lost?"),
        _ => format!("What if: {supposed}"),
    };
    Ok(page(&pages::WhatIf {
        frame: visit.frame(&title),
        now,
        then,
        shown,
        offer,
        asked: &visit.asked,
    }))
}

async fn destinations(visit: Visit) -> Answer {
    let resource = &visit.asked.resource;
    let now: Picture = visit.read(picture("", "")).await?;
    Ok(page(&pages::Destinations {
        frame: visit.frame(&format!("Move {resource}")),
        now,
        resource,
    }))
}

async fn predict(visit: Visit) -> Answer {
    let action = visit.asked.action().ok_or_else(unknown)?;
    let frame = visit.frame(&format!("{}?", action.title()));
    let (shown, offer) = visit.propose(action).await?;
    Ok(page(&pages::Prediction {
        frame,
        shown,
        offer,
        asked: &visit.asked,
    }))
}

/// A form that is sent again leads to the outcome of the first time.
async fn act(visit: Visit, body: Bytes) -> Answer {
    let form = visit.form(&body).ok_or_else(forged)?;
    Ok(
        match visit
            .ask(|pass| Call::Agree(pass, form.ticket.clone()))
            .await?
        {
            true => form.lead_to("/outcome", ("ticket", &form.ticket)),
            false => form.lead_to_new_prediction(),
        },
    )
}

/// While the command runs, the browser loads this page again and again.
async fn outcome(visit: Visit) -> Answer {
    let ticket = visit.asked.ticket.clone();
    let known: Option<(Action, Stage)> = visit.ask(|pass| Call::Follow(pass, ticket)).await?;
    let (action, stage) = known.ok_or_else(unknown)?;
    let command = action.command();
    let shown = |title: &str, output, is_running| {
        page(&pages::Outcome {
            frame: visit.frame(&format!("{title}: {}", action.title())),
            shown: Shown {
                command: command.clone(),
                output,
            },
            is_running,
        })
    };
    Ok(match stage {
        Stage::Open | Stage::Outdated => visit.asked.lead_to_new_prediction(),
        Stage::Running(output) => {
            ([(header::REFRESH, "1")], shown("Under way", output, true)).into_response()
        }
        // That command waits for nothing, and the overview shows what follows.
        Stage::Ended(Ok(_)) if matches!(action, Action::Standby { .. }) => {
            Redirect::to("/").into_response()
        }
        Stage::Ended(Ok(output)) => shown("Done", output, false),
        Stage::Ended(Err(output)) => visit.failure(Shown {
            command: command.clone(),
            output,
        }),
    })
}

async fn availability(visit: Visit) -> Answer {
    let month = &visit.asked.month;
    let job = Job::Availability {
        month: month.clone(),
    };
    let report: Availability = visit.read(job).await?;
    let frame = visit.frame("Availability");
    Ok(page(&pages::Ledger {
        frame,
        report: &report,
        month,
    }))
}

async fn drills(visit: Visit) -> Answer {
    let month = String::new();
    let report: Availability = visit.read(Job::Availability { month }).await?;
    Ok(page(&pages::Drills::new(visit.frame("Drills"), &report)))
}

async fn login_form(State(site): State<Arc<Site>>) -> Response {
    login_page(&site, StatusCode::OK, "")
}

fn login_page(site: &Site, status: StatusCode, refusal: &str) -> Response {
    // Strangers do not learn the names of the cluster and the node from it.
    let frame = Frame {
        cluster: "Systole".to_owned(),
        node: String::new(),
        ..frame(site, "Log in")
    };
    (status, page(&pages::Login { frame, refusal })).into_response()
}

async fn log_in(
    State(site): State<Arc<Site>>,
    Extension(from): Extension<Visitor>,
    body: Bytes,
) -> Response {
    let Asked { user, password, .. } = Asked::read(&body);
    match site
        .keeper
        .ask(&Call::LogIn {
            from,
            user,
            password,
        })
        .await
    {
        Ok(Some(LogIn::Accepted(id))) => with_cookie(&id, "/"),
        Ok(Some(LogIn::TooOften)) => {
            let text = "Too many failed attempts from your address. Try again in five minutes.";
            login_page(&site, StatusCode::TOO_MANY_REQUESTS, text)
        }
        Ok(Some(LogIn::Refused) | None) => {
            let text =
                "Wrong name or password, or the account is not in the group haclient on this node.";
            login_page(&site, StatusCode::FORBIDDEN, text)
        }
        Err(error) => unavailable(error),
    }
}

async fn log_out(visit: Visit, body: Bytes) -> Answer {
    visit.form(&body).ok_or_else(forged)?;
    let call = Call::LogOut(visit.pass);
    visit
        .site
        .keeper
        .ask::<()>(&call)
        .await
        .map_err(unavailable)?;
    Ok(with_cookie("", "/login"))
}

fn with_cookie(id: &str, next: &str) -> Response {
    let cookie = format!("{COOKIE}={id}; Path=/; Secure; HttpOnly; SameSite=Strict");
    ([(header::SET_COOKIE, cookie)], Redirect::to(next)).into_response()
}
