//! Calls to crmd on this node.

use super::Failure;
use cib::Element;
use proto::local::{
    CallRequest, MembersRequest, QueryRequest, StateRequest, local_client::LocalClient,
};
use protocol::{
    request::{RefusalKind, Request, Response},
    view::NodeView,
};
use std::time::Duration;
use tokio::time::timeout;
use tonic::{Code, transport::Channel};
use transport::{config::Config, local, members::List};

/// The time to wait beyond the daemon's own timeout.
const MARGIN: Duration = Duration::from_secs(5);

/// The largest answer: a whole configuration with its status.
const MAX_MESSAGE_BYTES: usize = 256 * 1024 * 1024;

/// Connects to crmd on this node.
///
/// # Errors
/// It is not running, or this user has no permission.
pub(super) async fn crmd(config: &Config) -> Result<LocalClient<Channel>, local::LocalError> {
    let deadline_ms = config.timing.local_connect_timeout_ms;
    let channel = local::connect(&config.paths.crmd_socket(), deadline_ms).await?;
    Ok(LocalClient::new(channel))
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    /// The daemon cannot be reached.
    #[error(transparent)]
    Local(#[from] local::LocalError),
    /// The daemon exited before it answered.
    #[error("crmd exited before it answered: {0}")]
    Gone(String),
    /// The daemon refused the request.
    #[error("{0}")]
    Refused(String),
    /// The cluster forbids what was requested.
    #[error("{0}")]
    Denied(String),
    /// The daemon did not answer in time.
    #[error("timed out after {} s; the request may still take effect, see `systole cluster status`", .0.as_secs())]
    TimedOut(Duration),
    /// The versions of tool and daemon differ, or there is a bug.
    #[error("cannot parse the answer ({0}); check that tool and daemon have the same version")]
    Answer(String),
}

/// Sends a request, and waits until it has taken effect.
///
/// # Errors
/// The request failed, or its outcome is unknown.
pub(super) async fn call(
    config: &Config,
    request: &Request,
    limit: Duration,
) -> Result<Response, CallError> {
    let body = serde_json::to_vec(request).map_err(|e| CallError::Answer(e.to_string()))?;
    let wire = CallRequest {
        request: body,
        timeout_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
        origin: client::daemon::origin(),
    };
    let mut client = crmd(config).await?;
    let answer = timeout(limit.saturating_add(MARGIN), client.call(wire))
        .await
        .map_err(|_| CallError::TimedOut(limit))?;
    let reply = answer.map_err(|status| match status.code() {
        Code::Unavailable | Code::Cancelled | Code::Unknown => {
            CallError::Gone(status.message().to_owned())
        }
        Code::DeadlineExceeded => CallError::TimedOut(limit),
        _ => CallError::Refused(status.message().to_owned()),
    })?;
    let response = serde_json::from_slice(&reply.into_inner().response)
        .map_err(|e| CallError::Answer(e.to_string()))?;
    match response {
        Response::Refused(refusal) if refusal.kind == RefusalKind::TimedOut => {
            Err(CallError::TimedOut(limit))
        }
        Response::Refused(refusal) if refusal.kind == RefusalKind::Denied => {
            Err(CallError::Denied(refusal.text))
        }
        Response::Refused(refusal) => Err(CallError::Refused(refusal.text)),
        response => Ok(response),
    }
}

/// Returns the daemon's view of the cluster.
///
/// # Errors
/// The daemon is not running or does not answer.
pub(super) async fn state(config: &Config) -> Result<NodeView, Failure> {
    let mut client = crmd(config).await?;
    let limit = Duration::from_millis(config.timing.local_connect_timeout_ms);
    let reply = timeout(limit, client.state(StateRequest {})).await?;
    Ok(serde_json::from_slice(&reply?.into_inner().state)?)
}

/// Returns the members with their keys.
///
/// # Errors
/// The daemon is not running or does not answer.
pub(super) async fn members(config: &Config) -> Result<List, Failure> {
    let mut client = crmd(config).await?;
    let limit = Duration::from_millis(config.timing.local_connect_timeout_ms);
    let first = async {
        client
            .members(MembersRequest {})
            .await?
            .into_inner()
            .message()
            .await
    };
    let reply = timeout(limit, first).await??.ok_or("crmd has ended")?;
    Ok(serde_json::from_slice(&reply.list)?)
}

/// Returns configuration and status as the daemon shows them.
///
/// # Errors
/// The daemon is not running or does not answer.
pub(super) async fn document(config: &Config) -> Result<Element, Failure> {
    let client = crmd(config).await?;
    let mut client = client.max_decoding_message_size(MAX_MESSAGE_BYTES);
    let limit = Duration::from_millis(config.timing.local_connect_timeout_ms);
    let xpath = String::new();
    let reply = timeout(limit, client.query(QueryRequest { xpath })).await?;
    Ok(Element::parse(&reply?.into_inner().xml)?)
}
