//! Requests to the core on behalf of a caller, and the wait for its answer.

use crate::events::{Event, Events};
use crmd_core::input::ClientId;
use protocol::request::{Refusal, RefusalKind, Request as CoreRequest, Response as CoreResponse};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{sync::oneshot, time::timeout};
use tonic::Status;

/// Sends requests to the core and waits for the answers. Clones share the count of callers.
#[derive(Clone, Debug)]
pub(crate) struct Calls {
    events: Events,
    limit: Duration,
    clients: Arc<AtomicU64>,
}

/// Tells the core when the caller stops waiting, for whatever reason.
struct Waiting {
    client: ClientId,
    events: Events,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let client = self.client;
        // A closed queue means that the daemon is stopping.
        let _ = self.events.send(Event::ClientGone { client });
    }
}

impl Calls {
    /// `limit` applies to calls without a time-out of their own.
    pub(crate) fn new(events: Events, limit: Duration) -> Self {
        Self {
            events,
            limit,
            clients: Arc::default(),
        }
    }

    /// Sends a request to the core and waits for its answer.
    ///
    /// # Errors
    /// The daemon is ending.
    pub(crate) async fn call(
        &self,
        request: CoreRequest,
        limit: Option<Duration>,
    ) -> Result<CoreResponse, Status> {
        let limit = limit.unwrap_or(self.limit);
        let client = self.clients.fetch_add(1, Ordering::Relaxed);
        let (reply, answer) = oneshot::channel();
        self.send(Event::Client {
            client,
            request,
            reply,
        })?;
        let _waiting = Waiting {
            client,
            events: self.events.clone(),
        };
        match timeout(limit, answer).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(_)) => Err(ending()),
            Err(_) => Ok(too_late(limit)),
        }
    }

    /// Passes an event to the driver.
    pub(crate) fn send(&self, event: Event) -> Result<(), Status> {
        self.events.send(event).map_err(|_| ending())
    }
}

/// The error for every call once the queue is closed.
pub(crate) fn ending() -> Status {
    Status::unavailable("the daemon is stopping")
}

fn too_late(limit: Duration) -> CoreResponse {
    CoreResponse::Refused(Refusal {
        kind: RefusalKind::TimedOut,
        text: format!(
            "no answer within {} ms; the request may still take effect",
            limit.as_millis()
        ),
    })
}
