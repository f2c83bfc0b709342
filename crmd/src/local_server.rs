//! Serves this node's tools and stonithd over the Unix socket. The kernel identifies the caller, and access is
//! checked before any request is read.

use crate::{
    acl::{self, Bound},
    audit_trail::{AuditTrail, describe},
    calls::{Calls, ending},
    events::{Event, Published, Snapshot},
    guards::Guards,
    machine::Work,
    threads,
};
use cib::{Element, xpath::check_cheap};
use futures::{Stream, StreamExt};
use proto::local::{
    CallReply, CallRequest, Document, MembersReply, MembersRequest, QueryRequest, RecordedReply,
    RecordedRequest, StateReply, StateRequest, WatchRequest,
    local_server::{Local, LocalServer},
};
use protocol::{
    request::{Request as CoreRequest, Response as CoreResponse},
    view::NodeView,
};
use recorder::{Question, STOP_REQUEST};
use std::{path::PathBuf, pin::Pin, sync::Arc, time::Duration};
use tokio::sync::{Mutex, oneshot};
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status, service::Routes};
use transport::{local::Caller, members::Members};

/// Largest request: a whole configuration.
const MAX_MESSAGE_BYTES: usize = 64 * 1024 * 1024;

/// Largest request of a user who is subject to access control lists: it is parsed on the thread that sends heartbeats.
const BOUND_REQUEST_BYTES: usize = 4 * 1024 * 1024;

/// Minimum time between two documents sent to a watcher; changes in between are combined. A watcher reads the whole
/// document each time, and need not read a thousand changes in a second one by one.
const DOCUMENTS_APART: Duration = Duration::from_millis(20);

/// How often a tool that watches the status on a remote node gets it anew.
const REMOTE_POLL: Duration = Duration::from_secs(2);

/// The most events in one answer: they are collected in this daemon's memory.
const MOST_EVENTS: usize = 50_000;

/// How every line begins that a drill writes into the history.
const OF_DRILL: &str = "drill ";

/// Returns the service.
pub(crate) fn routes(client: Client) -> Routes {
    Routes::new(
        LocalServer::new(client)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES),
    )
}

/// Everything that a tool of this node can request; clones are equivalent.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) calls: Calls,
    pub(crate) published: Published,
    pub(crate) members: Members,
    pub(crate) links: crate::links::Links,
    pub(crate) audit_trail: AuditTrail,
    pub(crate) guards: Guards,
    /// The directory of the flight recorder.
    pub(crate) record: PathBuf,
    pub(crate) work: Work,
    /// This is a remote node, whose own document has only a part of the cluster.
    pub(crate) is_remote: bool,
    /// Readers take turns, so that threads are left for the scheduler and the disk.
    pub(crate) readers: Arc<Mutex<()>>,
    /// Those with limited rights have a queue of their own, so that they cannot keep the others waiting.
    pub(crate) bound_readers: Arc<Mutex<()>>,
}

impl Client {
    /// Sends a request and waits for the answer, at most for `limit`.
    ///
    /// # Errors
    /// The daemon has stopped or is stopping.
    pub async fn request(
        &self,
        request: CoreRequest,
        limit: Duration,
    ) -> Result<CoreResponse, Status> {
        self.calls.call(request, Some(limit)).await
    }

    /// Returns the node's own state.
    ///
    /// # Errors
    /// The daemon has stopped or is stopping.
    pub async fn view(&self) -> Result<NodeView, Status> {
        let (reply, answer) = oneshot::channel();
        self.calls.send(Event::View { reply })?;
        let mut view = answer.await.map_err(|_| ending())?;
        if let Some((peer, reason)) = self.links.rejection() {
            crate::rejection::add_to(&mut view, &peer, &reason);
        }
        Ok(view)
    }

    /// Returns the document by which a caller's rights are judged. While the log is replayed, it would be an old one.
    pub(crate) async fn snapshot_for(&self, caller: Caller) -> Snapshot {
        if !transport::local::is_free(&caller) {
            self.members.wait_for_list().await;
        }
        self.published.borrow().clone()
    }

    /// Returns what a caller may see of a document, or of a part of it. That may take long, so heartbeats do not wait for it.
    async fn read(
        &self,
        caller: Caller,
        all: Element,
        xpath: String,
    ) -> Result<Response<Document>, Status> {
        let bound = Bound::find(caller, &all).await?;
        let queue = match bound {
            Some(_) => &self.bound_readers,
            None => &self.readers,
        };
        let turn = queue.clone().lock_owned().await;
        let reading = self.work.compute(&threads::TOOLS, move || {
            let _turn = turn;
            let Some(bound) = bound else {
                return document(&all, &xpath).map(Response::new);
            };
            let seen = bound.visible(&all)?;
            if !xpath.is_empty() {
                check_cheap(&seen, &xpath).map_err(|e| Status::invalid_argument(e.to_string()))?;
            }
            let mut response = Response::new(document(&seen, &xpath)?);
            if seen != all {
                response
                    .metadata_mut()
                    .insert(transport::local::PARTIAL_VIEW, 1.into());
            }
            Ok(response)
        });
        reading.await.map_err(|_| ending())?
    }

    /// Reads a request of a user who is not root, signs it with the user's name, and checks it against the access control lists.
    /// Returns it with its origin.
    async fn of_user(
        &self,
        caller: Caller,
        call: &CallRequest,
    ) -> Result<(CoreRequest, String), Status> {
        let user = acl::user(caller).await;
        let document = self.snapshot_for(caller).await.document;
        let bound = Bound::find(caller, &document).await?;
        if bound.is_some() && call.request.len() > BOUND_REQUEST_BYTES {
            return Err(Status::invalid_argument(
                "the request is too large for a user with limited rights",
            ));
        }
        let (mut request, claimed) = read(call)?;
        let origin = signed(&claimed, &user.name);
        if let Some(own) = origin_of(&mut request) {
            own.clone_from(&origin);
        }
        let is_question = acl::is_question(&request);
        let allowed = match request {
            CoreRequest::Cib(change) => Ok(CoreRequest::CibFor(change, user)),
            // Whoever may fence may drill, and a drill tells the history of itself.
            CoreRequest::Record { ref what, .. }
                if bound.is_none() && what.starts_with(OF_DRILL) =>
            {
                Ok(request)
            }
            CoreRequest::CibFor(..)
            | CoreRequest::ChangeKeys { .. }
            | CoreRequest::Join { .. }
            | CoreRequest::Lockspaces { .. }
            | CoreRequest::Record { .. } => Err("only root may request this".to_owned()),
            other => match bound {
                Some(bound) => self.checked(bound, document, other).await?,
                None => Ok(other),
            },
        };
        if let (Err(text), false) = (&allowed, is_question) {
            self.audit_trail.refused(&origin, text.clone());
        }
        Ok((allowed.map_err(Status::permission_denied)?, origin))
    }

    /// Returns a request if the lists allow it. Finding out may take long, so heartbeats do not wait for it.
    async fn checked(
        &self,
        bound: Bound,
        document: Element,
        request: CoreRequest,
    ) -> Result<Result<CoreRequest, String>, Status> {
        let turn = self.bound_readers.clone().lock_owned().await;
        let checking = self.work.compute(&threads::TOOLS, move || {
            let _turn = turn;
            bound.check(&document, &request).map(|()| request)
        });
        checking.await.map_err(|_| ending())
    }

    /// Passes a request on, and puts it into the history if it belongs there.
    async fn carry_out(
        self,
        request: CoreRequest,
        limit: Option<Duration>,
        origin: String,
        what: Option<String>,
    ) -> Result<CoreResponse, Status> {
        if request == CoreRequest::Leave {
            // The answer comes when this daemon ends.
            self.audit_trail.done(&origin, STOP_REQUEST.to_owned());
        }
        let is_takeover = matches!(request, CoreRequest::TakeOver { .. });
        let old = matches!(request, CoreRequest::Cib(_)).then(|| self.document());
        let answer = match is_takeover.then(|| self.links.rejection()).flatten() {
            Some((peer, _)) => CoreResponse::Refused(crate::rejection::of_takeover(&peer)),
            None => self.calls.call(request, limit).await?,
        };
        self.audit_trail.answered(&origin, what, &answer);
        if let Some(old) = old {
            self.guards.after_change_of(&old).await;
        }
        Ok(answer)
    }

    /// Returns the configuration and status as this node knows them.
    #[must_use]
    pub fn document(&self) -> Element {
        self.published.borrow().document.clone()
    }
}

/// The part of a request that says who made it, for the log and the history: `USER/TOOL`.
fn origin_of(request: &mut CoreRequest) -> Option<&mut String> {
    match request {
        CoreRequest::Cib(change) => Some(&mut change.origin),
        CoreRequest::Fence { origin, .. }
        | CoreRequest::ConfirmDown { origin, .. }
        | CoreRequest::TakeOver { origin, .. }
        | CoreRequest::Record { origin, .. }
        | CoreRequest::PauseFencing { origin, .. }
        | CoreRequest::ResumeFencing { origin, .. } => Some(origin),
        _ => None,
    }
}

/// Makes an origin begin with the user that the kernel names, whatever the caller claims. The name of the tool is the caller's
/// word, so it is kept to one word.
pub(crate) fn signed(origin: &str, user: &str) -> String {
    let tool = origin.strip_prefix(&format!("{user}/")).unwrap_or(origin);
    match tool {
        protocol::request::RESTARTING => format!("{user}/{tool}"),
        _ => format!("{user}/{}", transport::log::one_word(tool)),
    }
}

/// Returns a request, and who the caller says has made it.
fn read(call: &CallRequest) -> Result<(CoreRequest, String), Status> {
    let mut request = serde_json::from_slice(&call.request)
        .map_err(|e| Status::invalid_argument(format!("invalid request: {e}")))?;
    let origin = origin_of(&mut request)
        .map_or(&call.origin, |own| &*own)
        .clone();
    Ok((request, origin))
}

fn document(all: &Element, xpath: &str) -> Result<Document, Status> {
    if xpath.is_empty() {
        let xml = all.to_xml();
        return Ok(Document { xml });
    }
    let found =
        cib::xpath::find(all, xpath).map_err(|e| Status::invalid_argument(e.to_string()))?;
    match found.as_slice() {
        [] => Err(Status::not_found(format!("nothing matches {xpath}"))),
        [one] => Ok(Document { xml: one.to_xml() }),
        several => {
            let all = several
                .iter()
                .fold(cib::Element::new("xpath-query"), |all, e| {
                    all.with_child((*e).clone())
                });
            Ok(Document { xml: all.to_xml() })
        }
    }
}

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;
type Documents = Answers<Document>;

#[tonic::async_trait]
impl Local for Client {
    async fn query(&self, request: Request<QueryRequest>) -> Result<Response<Document>, Status> {
        let caller = transport::local::caller(request.extensions())?;
        let (all, is_excerpt) = self.whole(self.snapshot_for(caller).await.document).await;
        let mut answer = self.read(caller, all, request.into_inner().xpath).await;
        if is_excerpt {
            let headers = match &mut answer {
                Ok(response) => response.metadata_mut(),
                Err(status) => status.metadata_mut(),
            };
            headers.insert(transport::local::EXCERPT, 1.into());
        }
        answer
    }

    async fn call(&self, request: Request<CallRequest>) -> Result<Response<CallReply>, Status> {
        let caller = transport::local::caller(request.extensions())?;
        let call = request.into_inner();
        let is_privileged = transport::local::is_free(&caller);
        let (asked, origin) = match is_privileged {
            true => read(&call)?,
            false => self.of_user(caller, &call).await?,
        };
        let what = describe(&asked, is_privileged);
        let is_recorded = what.is_some();
        let limit = (call.timeout_ms > 0).then(|| Duration::from_millis(call.timeout_ms));
        let answer = self.clone().carry_out(asked, limit, origin, what);
        let answer = match is_recorded {
            // A caller must not escape the history by hanging up.
            true => process::spawn(answer).await.map_err(|_| ending())??,
            false => answer.await?,
        };
        let response = serde_json::to_vec(&answer).map_err(|e| Status::internal(e.to_string()))?;
        Ok(Response::new(CallReply { response }))
    }

    type WatchStream = Documents;

    async fn watch(&self, request: Request<WatchRequest>) -> Result<Response<Documents>, Status> {
        let caller = transport::local::caller(request.extensions())?;
        // Not before the log is replayed.
        self.snapshot_for(caller).await;
        let status_too = request.into_inner().status;
        let mut seen = None;
        let changes = WatchStream::new(self.published.clone()).filter_map(move |snapshot| {
            let now = if status_too {
                snapshot.change
            } else {
                snapshot.configuration
            };
            let news = seen.replace(now) != Some(now);
            std::future::ready(news.then_some(snapshot))
        });
        // A remote node does not learn of changes elsewhere.
        let (published, is_polled) = (self.published.clone(), self.is_remote && status_too);
        let polls =
            futures::stream::repeat(published).take_while(move |_| std::future::ready(is_polled));
        let polls = polls.then(async |published| {
            tokio::time::sleep(REMOTE_POLL).await;
            published.borrow().clone()
        });
        let changes = futures::stream::select(changes, polls);
        // The document is read only after the pause, so that it is the newest.
        let changes = tokio_stream::StreamExt::throttle(changes, DOCUMENTS_APART);
        let client = self.clone();
        let changes = changes.then(move |snapshot| {
            let client = client.clone();
            async move {
                let all = if status_too {
                    client.whole(snapshot.document).await.0
                } else {
                    snapshot.document
                };
                client
                    .read(caller, all, String::new())
                    .await
                    .map(Response::into_inner)
            }
        });
        Ok(Response::new(Box::pin(changes)))
    }

    type MembersStream = Answers<MembersReply>;

    async fn members(
        &self,
        request: Request<MembersRequest>,
    ) -> Result<Response<Self::MembersStream>, Status> {
        transport::local::caller(request.extensions())?;
        let known = WatchStream::new(self.members.lists()).filter_map(std::future::ready);
        let replies = known.map(|list| {
            let list = serde_json::to_vec(&list).map_err(|e| Status::internal(e.to_string()))?;
            Ok(MembersReply { list })
        });
        Ok(Response::new(Box::pin(replies)))
    }

    async fn recorded(
        &self,
        request: Request<RecordedRequest>,
    ) -> Result<Response<RecordedReply>, Status> {
        let caller = transport::local::caller(request.extensions())?;
        let document = self.snapshot_for(caller).await.document;
        // The record holds everything that the history does, and past configurations.
        if let Some(bound) = Bound::find(caller, &document).await? {
            let allowed = bound.check(&document, &CoreRequest::History);
            allowed.map_err(Status::permission_denied)?;
        }
        let question = serde_json::from_slice(&request.get_ref().question);
        let mut question = question.map_err(|e| Status::invalid_argument(e.to_string()))?;
        if let Question::Events(query) = &mut question {
            query.limit = query.limit.min(MOST_EVENTS);
            // Names only save time, and a search for many could take any amount of memory.
            query.resources.clear();
        }
        let (turn, record) = (
            self.bound_readers.clone().lock_owned().await,
            self.record.clone(),
        );
        let reading = self.work.compute(&threads::TOOLS, move || {
            let _turn = turn;
            let answer = recorder::reply(&record, &question);
            let answer = answer.map_err(|e| Status::not_found(e.to_string()))?;
            serde_json::to_vec(&answer).map_err(|e| Status::internal(e.to_string()))
        });
        let answer = reading.await.map_err(|_| ending())??;
        Ok(Response::new(RecordedReply { answer }))
    }

    async fn state(&self, request: Request<StateRequest>) -> Result<Response<StateReply>, Status> {
        let caller = transport::local::caller(request.extensions())?;
        let mut view = self.view().await?;
        // Give the `reports` field only to root and to the daemon's own user. It names resources and fence devices that access control
        // lists may hide from other users.
        if !transport::local::is_free(&caller) {
            view.reports = None;
        }
        let state = serde_json::to_vec(&view).map_err(|e| Status::internal(e.to_string()))?;
        Ok(Response::new(StateReply { state }))
    }
}

#[cfg(test)]
mod tests {
    use super::signed;

    #[test]
    fn a_caller_cannot_sign_as_somebody_else() {
        assert_eq!(signed("eve/cibadmin", "eve"), "eve/cibadmin");
        assert_eq!(signed("root/cibadmin", "eve"), "eve/root/cibadmin");
        assert_eq!(signed("eve/x\nroot/y", "eve"), "eve/x?root/y");
        let restart = "eve/crm_resource --restart";
        assert_eq!(signed(restart, "eve"), restart);
    }
}
