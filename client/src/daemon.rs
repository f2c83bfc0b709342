//! The tools' client of the node daemon: one blocking call at a time over its Unix socket.

use crate::exit;
use cib::Element;
use proto::local::{
    CallRequest, QueryRequest, RecordedRequest, StateRequest, WatchRequest,
    local_client::LocalClient,
};
use proto::tasks::{DispatchReply, DispatchRequest, Task, dispatcher_client::DispatcherClient};
use protocol::{
    reports::Reports,
    request::{self, Refusal, RefusalKind, Request, Response},
    view::NodeView,
};
use recorder::{Question, Reply};
use std::{
    cell::Cell,
    future::Future,
    io::ErrorKind,
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
    thread::sleep,
    time::{Duration, Instant},
};
use tokio::runtime::Runtime;
use tonic::{Code, Status, transport::Channel};
use transport::{
    config::{self, Config, ConfigError},
    corosync::Files,
    local::LocalError,
};

/// The largest answer: a whole configuration with its status.
const MAX_MESSAGE_BYTES: usize = 256 * 1024 * 1024;

/// The pause before a daemon that is being restarted is asked again.
const PAUSE: Duration = Duration::from_millis(100);

/// The time in which one supervisor may replace another (an upgrade).
const SUPERVISOR_GAP: Duration = Duration::from_millis(500);

/// How long to wait for a daemon that does not answer: as long as a restart takes, if there is a supervisor to restart
/// it.
struct RetryWindow {
    until: Instant,
    supervised: Instant,
}

impl RetryWindow {
    fn new(config: &Config) -> Self {
        let now = Instant::now();
        Self {
            until: now + Duration::from_millis(config.timing.daemon_grace_ms),
            supervised: now,
        }
    }

    /// Pauses; returns false if waiting longer is pointless.
    fn wait(&mut self, config: &Config) -> bool {
        let lock = config.paths.lock_file("supervise");
        if matches!(transport::lock::holder(&lock), Ok(Some(_))) {
            self.supervised = Instant::now();
        }
        let goes_on = lock.exists()
            && self.supervised.elapsed() < SUPERVISOR_GAP
            && Instant::now() < self.until;
        if goes_on {
            sleep(PAUSE);
        }
        goes_on
    }
}

/// Returns whether the daemon went away before it answered.
fn is_lost(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable | Code::Cancelled | Code::Unknown
    ) || status.message().contains("h2 protocol error")
}

/// Returns whether the request reached nobody.
fn never_arrived(status: &Status) -> bool {
    let mut cause = std::error::Error::source(status);
    while let Some(error) = cause {
        let kind = error
            .downcast_ref::<std::io::Error>()
            .map(std::io::Error::kind);
        if matches!(
            kind,
            Some(ErrorKind::ConnectionRefused | ErrorKind::NotFound)
        ) {
            return true;
        }
        cause = error.source();
    }
    false
}

/// Returns whether a request may safely take effect twice.
fn may_repeat(request: &Request) -> bool {
    let counts = |text: &str| text.contains("++") || text.contains("+=");
    match request {
        Request::Attribute { value, .. } => !value.as_deref().is_some_and(counts),
        Request::Cib(change) => match &*change.action {
            "modify" | "replace" => !counts(&change.xml),
            // Deleting something that is already gone succeeds, and ids are unique.
            "delete" => change.xpath.is_none() && has_id(&change.xml),
            "delete-all" => true,
            _ => false,
        },
        Request::Cleanup { .. }
        | Request::FenceHistory { .. }
        | Request::FencingPauses
        | Request::History
        | Request::LeftOff
        | Request::PauseFencing { .. }
        | Request::PrivateAttributes
        | Request::DampenedAttributes
        | Request::WaitIdle => true,
        _ => false,
    }
}

fn has_id(xml: &str) -> bool {
    Element::parse(xml).is_ok_and(|element| element.id().is_some())
}

/// Why a tool's request failed.
#[derive(Debug, thiserror::Error)]
pub enum DaemonError {
    /// The daemons' configuration file cannot be used.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The socket cannot be used.
    #[error(transparent)]
    Local(#[from] LocalError),
    /// What the request names does not exist.
    #[error("{0}")]
    Missing(String),
    /// The daemon refused the request.
    #[error("{}", .0.text)]
    Refused(Refusal),
    /// The daemon exited before it answered.
    #[error(
        "crmd on this node exited before it answered; check whether the request took effect, and repeat it if not"
    )]
    Lost,
    /// The call failed.
    #[error("{}", .0.message())]
    Status(Status),
    /// The answer cannot be parsed: the daemon has another version.
    #[error("cannot parse the daemon's answer: {0}")]
    Answer(String),
    /// The async runtime cannot be created.
    #[error("cannot create the async runtime: {0}")]
    Start(std::io::Error),
}

impl DaemonError {
    /// Returns Pacemaker's exit code for the error.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Config(_) => exit::CONFIG,
            Self::Local(LocalError::Denied(_)) => exit::INSUFFICIENT_PRIVILEGE,
            Self::Local(_) | Self::Lost => exit::DISCONNECTED,
            Self::Missing(_) => exit::NO_SUCH,
            Self::Refused(refusal) => refusal_code(refusal.kind),
            Self::Status(status) => status_code(status.code()),
            Self::Answer(_) | Self::Start(_) => exit::ERROR,
        }
    }
}

fn refusal_code(kind: RefusalKind) -> u8 {
    match kind {
        RefusalKind::NotFound => exit::NO_SUCH,
        RefusalKind::Exists => exit::EXISTS,
        RefusalKind::Invalid => exit::CONFIG,
        RefusalKind::OldVersion => exit::OLD,
        RefusalKind::NoQuorum => exit::QUORUM,
        RefusalKind::TimedOut => exit::TIMEOUT,
        RefusalKind::Denied | RefusalKind::Token => exit::INSUFFICIENT_PRIVILEGE,
        RefusalKind::Fencing | RefusalKind::Storage | RefusalKind::Other => exit::ERROR,
    }
}

fn status_code(code: Code) -> u8 {
    match code {
        Code::PermissionDenied | Code::Unauthenticated => exit::INSUFFICIENT_PRIVILEGE,
        Code::NotFound => exit::NO_SUCH,
        Code::DeadlineExceeded => exit::TIMEOUT,
        Code::Unavailable => exit::DISCONNECTED,
        Code::InvalidArgument => exit::USAGE,
        _ => exit::ERROR,
    }
}

/// A connection to the daemon of this node.
#[derive(Debug)]
pub struct Daemon {
    runtime: Runtime,
    client: LocalClient<Channel>,
    tasks: DispatcherClient<Channel>,
    config: Config,
    /// Whether access control lists have hidden a part of the document that was read last.
    pub(crate) is_partial: bool,
}

/// Whether the document that this program has read last was only the part that a remote node has itself.
static IS_EXCERPT: AtomicBool = AtomicBool::new(false);

/// Says so if the document that was read last was only a remote node's own part. What that lacks is unknown, and not absent.
#[must_use]
pub fn excerpt_warning() -> Option<&'static str> {
    let text = "this remote node reaches no member, and knows only its own part of the cluster";
    IS_EXCERPT.load(Ordering::Relaxed).then_some(text)
}

/// Refuses work that needs the whole configuration, the fence devices or the other nodes.
///
/// # Errors
/// This is a remote node.
pub fn require_full_member(config: &Config) -> Result<(), DaemonError> {
    if !cib::remote::is_id(config.node.raft_id) {
        return Ok(());
    }
    Err(DaemonError::Refused(Refusal {
        kind: protocol::request::RefusalKind::Denied,
        text: format!(
            "{} is a remote node: run this on a member",
            config.node.name
        ),
    }))
}

impl Daemon {
    /// Connects to the daemon that the configuration file names (`SYSTOLE_CONFIG`, or the default path).
    ///
    /// # Errors
    /// There is no configuration, no daemon or no permission.
    pub fn connect() -> Result<Self, DaemonError> {
        Self::connect_with(&config::path(None))
    }

    /// Like [`Self::connect`], with this configuration file.
    ///
    /// # Errors
    /// The same as for [`Self::connect`].
    pub fn connect_with(file: &Path) -> Result<Self, DaemonError> {
        let config =
            Config::load(file).map_err(|error| match (&error, Files::here().waiting()) {
                (ConfigError::Missing(_), Some(waiting)) => DaemonError::Local(waiting.into()),
                _ => error.into(),
            })?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(DaemonError::Start)?;
        let connect = transport::local::connect;
        let (socket, limit_ms) = (
            config.paths.crmd_socket(),
            config.timing.local_connect_timeout_ms,
        );
        let mut retry_window = RetryWindow::new(&config);
        let channel = loop {
            match runtime.block_on(connect(&socket, limit_ms)) {
                Err(LocalError::NotRunning { .. }) if retry_window.wait(&config) => {}
                connected => break connected?,
            }
        };
        let tasks =
            DispatcherClient::new(channel.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES);
        let client = LocalClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        Ok(Self {
            runtime,
            client,
            tasks,
            config,
            is_partial: false,
        })
    }

    /// Sends a request. If it `may` be repeated, repeats it while the daemon is being restarted.
    fn ask<T, F>(
        &self,
        may: bool,
        call: impl Fn(LocalClient<Channel>) -> F,
    ) -> Result<T, DaemonError>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let mut retry_window = RetryWindow::new(&self.config);
        loop {
            match self.runtime.block_on(call(self.client.clone())) {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status) if !is_lost(&status) => return Err(DaemonError::Status(status)),
                Err(status) if !may && !never_arrived(&status) => return Err(DaemonError::Lost),
                Err(_) if retry_window.wait(&self.config) => {}
                Err(_) => return Err(DaemonError::Lost),
            }
        }
    }

    /// Returns the content of the configuration file.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns configuration and status in one document.
    ///
    /// # Errors
    /// The daemon does not answer, or not with a document.
    pub fn document(&mut self) -> Result<Element, DaemonError> {
        self.query("")
    }

    /// Returns what `xpath` selects: the element, or several in `<xpath-query>`.
    ///
    /// # Errors
    /// The expression is wrong, nothing matches, or the daemon does not answer.
    pub fn query(&mut self, xpath: &str) -> Result<Element, DaemonError> {
        let (answer, is_partial) = self.ask(true, |mut client| {
            let xpath = xpath.to_owned();
            async move {
                let response = client.query(QueryRequest { xpath }).await;
                let headers = response
                    .as_ref()
                    .map_or_else(Status::metadata, tonic::Response::metadata);
                IS_EXCERPT.store(
                    headers.contains_key(transport::local::EXCERPT),
                    Ordering::Relaxed,
                );
                let response = response?;
                let is_partial = response
                    .metadata()
                    .contains_key(transport::local::PARTIAL_VIEW);
                Ok(response.map(|answer| (answer, is_partial)))
            }
        })?;
        self.is_partial = is_partial;
        Element::parse(&answer.xml).map_err(|e| DaemonError::Answer(e.to_string()))
    }

    /// Calls `take` with the document now and after every change, and with `None` whenever nothing has changed for a `pause`. It
    /// goes on for as long as `take` returns true.
    ///
    /// # Errors
    /// The daemon does not answer, or has ended.
    pub fn follow(
        &mut self,
        pause: Duration,
        mut take: impl FnMut(Option<Element>) -> bool,
    ) -> Result<(), DaemonError> {
        let mut documents = self.ask(true, |mut client| async move {
            client.watch(WatchRequest { status: true }).await
        })?;
        loop {
            let next = async { tokio::time::timeout(pause, documents.message()).await };
            let document = match self.runtime.block_on(next) {
                Err(_) => None,
                Ok(Ok(Some(answer))) => Some(Element::parse(&answer.xml)),
                Ok(_) => return Err(DaemonError::Lost),
            };
            let document = document.transpose();
            if !take(document.map_err(|e| DaemonError::Answer(e.to_string()))?) {
                return Ok(());
            }
        }
    }

    /// Returns the daemon's view of the cluster.
    ///
    /// # Errors
    /// The daemon does not answer.
    pub fn view(&mut self) -> Result<NodeView, DaemonError> {
        let answer = self.ask(true, |mut client| async move {
            client.state(StateRequest {}).await
        })?;
        serde_json::from_slice(&answer.state).map_err(|e| DaemonError::Answer(e.to_string()))
    }

    /// Returns the runtime state that the members report outside the CIB: the quorum rules, what resources wait for, fenced nodes that are still
    /// off, and links that are down. If the daemon's view lacks these reports, they are built from the private node attributes. Fetching those
    /// takes a second request, whose timeout is `limit`.
    ///
    /// # Errors
    /// The daemon does not answer, or access control lists apply to this user.
    pub fn reports(&mut self, limit: Option<Duration>) -> Result<Reports, DaemonError> {
        let mut view = self.view()?;
        if let Some(reports) = view.reports.take() {
            return Ok(reports);
        }
        match self.request(&Request::PrivateAttributes, limit)? {
            Response::PrivateAttributes(all) => Ok(Reports::from_private_attributes(&view, &all)),
            other => Err(DaemonError::Answer(format!("{other:?}"))),
        }
    }

    /// Asks the flight recorder.
    ///
    /// # Errors
    /// The daemon does not answer, this user may not ask, or the record does not have the answer.
    pub fn ask_recorder(&mut self, question: &Question) -> Result<Reply, DaemonError> {
        let unreadable = |e: serde_json::Error| DaemonError::Answer(e.to_string());
        let question = serde_json::to_vec(question).map_err(unreadable)?;
        let reply = self.ask(true, |mut client| {
            let question = question.clone();
            async move { client.recorded(RecordedRequest { question }).await }
        })?;
        serde_json::from_slice(&reply.answer).map_err(unreadable)
    }

    /// Has a task performed on these nodes, and returns the outcome on each.
    ///
    /// # Errors
    /// This user may not request it, it cannot be recorded, or the daemon does not answer.
    pub fn dispatch(&mut self, task: Task, nodes: &[String]) -> Result<DispatchReply, DaemonError> {
        let request = DispatchRequest {
            task: Some(task),
            nodes: nodes.to_vec(),
            origin: origin(),
        };
        self.ask(false, |_| {
            let (mut tasks, request) = (self.tasks.clone(), request.clone());
            async move { tasks.dispatch(request).await }
        })
    }

    /// Sends a request and waits until it has taken effect, at most `limit` (`None`: the configuration's
    /// `request_timeout_ms`).
    ///
    /// # Errors
    /// The request was refused, or the daemon does not answer.
    pub fn request(
        &mut self,
        request: &Request,
        limit: Option<Duration>,
    ) -> Result<Response, DaemonError> {
        let may = may_repeat(request);
        let request =
            serde_json::to_vec(request).map_err(|e| DaemonError::Answer(e.to_string()))?;
        let call = CallRequest {
            request,
            timeout_ms: limit.map_or(0, |l| u64::try_from(l.as_millis()).unwrap_or(u64::MAX)),
            origin: origin(),
        };
        let answer = self.ask(may, |mut client| {
            let call = call.clone();
            async move { client.call(call).await }
        })?;
        match serde_json::from_slice(&answer.response) {
            Ok(Response::Refused(refusal)) => Err(DaemonError::Refused(refusal)),
            Ok(response) => Ok(response),
            Err(error) => Err(DaemonError::Answer(error.to_string())),
        }
    }
}

/// The tool that is named as the author of the stop in a restart. A rollback never goes back to that version by itself.
pub const RESTARTING: &str = request::RESTARTING;

thread_local! {
    /// See [`in_the_name_of`].
    static NAMED_TOOL: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Does the work of a tool in this process, with that tool as the [`origin`] of its changes. The history thus names a move or a
/// standby in one way, whichever command has asked for it.
pub fn in_the_name_of<T>(tool: &'static str, work: impl FnOnce() -> T) -> T {
    let before = NAMED_TOOL.replace(Some(tool));
    let result = work();
    NAMED_TOOL.set(before);
    result
}

/// Returns the calling user and program, as the cluster's log and the configuration name them: `root/crm_resource`.
pub fn origin() -> String {
    // Without a login, as under cron, the environment has no user name.
    let uid = nix::unistd::getuid();
    let known = nix::unistd::User::from_uid(uid).ok().flatten();
    let user = known.map_or_else(|| uid.to_string(), |user| user.name);
    let program = std::env::args().next().unwrap_or_default();
    let tool = match NAMED_TOOL.get().unwrap_or(&program) {
        // That is how crmd starts this program.
        "/proc/self/exe" => "systole",
        path => path.rsplit('/').next().unwrap_or_default(),
    };
    // Somebody who runs an agent by hand has no mark.
    let resource = std::env::var("OCF_RESOURCE_INSTANCE").ok();
    let is_marked = std::env::var_os(process::MARK_VARIABLE).is_some_and(|mark| !mark.is_empty());
    match resource.filter(|_| is_marked) {
        Some(resource) => format!("{user}/{tool}{}{resource}", protocol::record::FOR_AGENT),
        None => format!("{user}/{tool}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::request::CibChange;

    #[test]
    fn only_what_may_happen_twice_is_asked_again() {
        let set = |value: &str| Request::Attribute {
            node: "alpha".into(),
            name: "master-db".to_owned(),
            value: Some(value.to_owned()),
        };
        assert!(may_repeat(&set("100")));
        assert!(!may_repeat(&set("value++")));
        assert!(!may_repeat(&Request::Leave));
        let delete = |xml: &str| {
            Request::Cib(CibChange {
                action: "delete".to_owned(),
                section: Some("nodes".to_owned()),
                xpath: None,
                xml: xml.to_owned(),
                allow_create: false,
                origin: String::new(),
            })
        };
        assert!(may_repeat(&delete(r#"<nvpair id="nodes-1-standby"/>"#)));
        assert!(!may_repeat(&delete(r#"<nvpair name="standby"/>"#)));
        assert!(is_lost(&Status::unavailable("the daemon is ending")));
        assert!(!is_lost(&Status::permission_denied("no")));
    }
}
