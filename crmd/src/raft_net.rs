//! Sends Raft's messages to the other members over their main connections, in the forms of `raft_forms`.
//! Heartbeats travel with the core's beats, as long as those are acknowledged.
//!
//! The links do the reconnecting. Without a connection a call fails at once, and openraft retries after its
//! back-off.
//!
//! Entries and snapshots have no time limit: they take as long as the link and the other member's disk need, and sending them
//! again over the same connection could only take longer. Such a call ends with its answer or with its connection.
//!
//! Links go by name, and a reinstalled machine has the name of its predecessor. A call must never reach another Raft id than the
//! one that it is meant for, or an empty disk would vote in the place of a full one (safety.md, 17).

use crate::{
    links::{FailedCalls, Links},
    log_store::LogCopy,
    raft_forms::{self, AppendReply, HasForm},
    raft_timers::Pace,
    raft_types::{NOBODY, PeerNode, Snapshot, TypeConfig, Vote},
};
use openraft::{
    OptionalSend, RaftNetworkFactory, RaftNetworkV2,
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft::{
        AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use proto::peer::{RaftMessage, raft_client::RaftClient};
use protocol::ids::RaftId;
use std::{future::Future, sync::atomic::Ordering, time::Duration};
use tokio::time::{error::Elapsed, timeout};
use tonic::{Response, Status, transport::Channel};
use tracing::debug;
use transport::tls::Connection;

/// Bytes of a snapshot in one message.
pub(crate) const CHUNK_BYTES: usize = 256 * 1024;

/// Largest message between members: an entry may carry a whole configuration.
pub(crate) const MAX_MESSAGE_BYTES: usize = 64 * 1024 * 1024;

/// Asks for a log only if its owner trusts it.
pub(crate) const ONLY_IF_TRUSTED: &[u8] = b"trusted";

/// How long a member may take to say where it stands.
const STANDING_LIMIT: Duration = Duration::from_secs(2);

/// How long the copy of a log may make no progress.
const CHUNK_LIMIT: Duration = Duration::from_secs(30);

/// Creates a [`RaftNet`] for each member.
#[derive(Clone, Debug)]
pub(crate) struct RaftNets {
    links: Links,
    pace: Pace,
}

impl RaftNets {
    /// Uses these links.
    pub(crate) fn new(links: Links, pace: Pace) -> Self {
        Self { links, pace }
    }

    /// Returns the connection to whichever member has this name now.
    pub(crate) fn to(&self, node: &str) -> RaftNet {
        RaftNet {
            links: self.links.clone(),
            node: node.to_owned(),
            id: None,
            pace: self.pace.clone(),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for RaftNets {
    type Network = RaftNet;

    async fn new_client(&mut self, target: RaftId, node: &PeerNode) -> RaftNet {
        self.links.ensure(node);
        RaftNet {
            id: Some(target),
            ..self.to(&node.node)
        }
    }
}

/// Raft's connection to one member.
#[derive(Debug)]
pub(crate) struct RaftNet {
    links: Links,
    node: String,
    /// The Raft id that the calls are meant for.
    id: Option<RaftId>,
    pace: Pace,
}

type CallError = Unreachable<TypeConfig>;
type Client = RaftClient<Channel>;

impl RaftNet {
    /// Fetches the member's whole log.
    pub(crate) async fn copy_log(&mut self) -> Result<LogCopy, CallError> {
        let client = self.client(Duration::from_secs(1)).await?;
        tokio::select! {
            answer = copy_log(client, Vec::new()) => answer,
            error = self.given_up() => Err(error),
        }
    }

    /// Waits up to `limit` for a connection.
    async fn client(&mut self, limit: Duration) -> Result<Client, CallError> {
        let mut main = self.links.main_to(&self.node);
        let connection = match timeout(limit, main.wait_for(Option::is_some)).await {
            Ok(Ok(connection)) => connection.clone(),
            _ => None,
        };
        let connection = connection
            .ok_or_else(|| Unreachable::from_string(format!("no connection to {}", self.node)))?;
        if !self.is_meant(connection.peer.raft_id) {
            let text = format!("{} is another machine now, with another id", self.node);
            return Err(Unreachable::from_string(text));
        }
        Ok(client_on(&connection))
    }

    /// Returns whether the calls are meant for a peer with this id in its certificate. Old stored certificates have none, and
    /// no later machine has replaced their holder.
    fn is_meant(&self, certified: Option<RaftId>) -> bool {
        self.id.zip(certified).is_none_or(|(id, found)| id == found)
    }

    /// Waits until the links abandon the current connection. Without this, calls in progress on it would wait
    /// for their time-out.
    fn given_up(&self) -> impl Future<Output = CallError> + use<> {
        let (node, pace) = (self.node.clone(), self.pace.clone());
        let mut main = self.links.main_to(&node);
        main.mark_unchanged();
        async move {
            // An error means that the link is gone together with its connection.
            if main.changed().await.is_ok() {
                pace.hurry();
            }
            Unreachable::from_string(format!("the connection to {node} was given up"))
        }
    }

    async fn call<Q, A, F>(
        &mut self,
        request: &Q,
        option: &RPCOption,
        send: impl FnOnce(Client, RaftMessage) -> F,
    ) -> Result<A, RPCError<TypeConfig>>
    where
        Q: HasForm,
        A: HasForm,
        F: Future<Output = Result<Response<RaftMessage>, Status>>,
    {
        let limit = option.hard_ttl();
        let answer = timeout(limit, self.ask(request, limit, send)).await;
        self.counted(answer, limit)
    }

    /// Makes a call that lasts until it is answered or its connection is given up. Waits up to `limit` for a connection.
    async fn ask<Q, A, F>(
        &mut self,
        request: &Q,
        limit: Duration,
        send: impl FnOnce(Client, RaftMessage) -> F,
    ) -> Result<A, CallError>
    where
        Q: HasForm,
        A: HasForm,
        F: Future<Output = Result<Response<RaftMessage>, Status>>,
    {
        let client = self.client(limit).await?;
        let given_up = self.given_up();
        tokio::select! {
            answer = send(client, message(encode(request)?)) => decode(answer),
            error = given_up => Err(error),
        }
    }

    async fn append(
        &mut self,
        rpc: &AppendEntriesRequest<TypeConfig>,
        option: &RPCOption,
    ) -> Result<AppendReply, RPCError<TypeConfig>> {
        if let Some(answer) = self.heartbeat(rpc, option.hard_ttl()).await {
            return answer;
        }
        let send = |mut c: Client, m| async move { c.append_entries(m).await };
        if rpc.entries.is_empty() {
            return self.call(rpc, option, send).await;
        }
        let answer = self.ask(rpc, option.hard_ttl(), send).await;
        self.counted(Ok(answer), option.hard_ttl())
    }

    /// Sends a heartbeat along with the beats; returns `None` if it needs a call of its own.
    async fn heartbeat(
        &mut self,
        rpc: &AppendEntriesRequest<TypeConfig>,
        limit: Duration,
    ) -> Option<Result<AppendReply, RPCError<TypeConfig>>> {
        if !rpc.entries.is_empty() {
            return None;
        }
        let answer = self
            .links
            .heartbeat(&self.node, encode(rpc).ok()?, |id| self.is_meant(id))?;
        let given_up = self.given_up();
        let whole = async {
            tokio::select! {
                answer = answer => match answer {
                    Ok(body) => read(&body),
                    Err(_) => Err(Unreachable::from_string(format!("{} did not answer", self.node))),
                },
                error = given_up => Err(error),
            }
        };
        let answer = timeout(limit, whole).await;
        Some(self.counted(answer, limit))
    }

    /// Logs the answer to a vote request.
    fn tell(
        &self,
        question: &str,
        answer: &Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>>,
    ) {
        let node = &self.node;
        match answer {
            Ok(answer) if answer.vote_granted => debug!("{question} from {node}: granted"),
            Ok(answer) => debug!("{question} from {node}: refused, {answer}"),
            Err(e) => debug!("{question} from {node}: {e}"),
        }
    }

    /// Returns the outcome of a call that had `limit`, and counts a failure.
    fn counted<A>(
        &self,
        outcome: Result<Result<A, CallError>, Elapsed>,
        limit: Duration,
    ) -> Result<A, RPCError<TypeConfig>> {
        let (node, ms) = (&self.node, limit.as_millis());
        let FailedCalls { errors, timeouts } = self.links.failed_calls();
        let count = if outcome.is_ok() { errors } else { timeouts };
        let late = |_| {
            Err(Unreachable::from_string(format!(
                "{node} did not answer within {ms} ms"
            )))
        };
        outcome.unwrap_or_else(late).map_err(|error| {
            debug!("a call to {node} failed: {error}");
            count.fetch_add(1, Ordering::Relaxed);
            error.into()
        })
    }
}

impl RaftNetworkV2<TypeConfig> for RaftNet {
    type SnapshotData = Vec<u8>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let reply = self.append(&rpc, &option).await?;
        let senseless = || Unreachable::from_string(format!("{} answered {reply:?}", self.node));
        Ok(reply.about(&rpc).ok_or_else(senseless)?)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let asked = self.call(&rpc, &option, |mut c, m| async move { c.vote(m).await });
        let answer = asked.await;
        self.tell("vote", &answer);
        answer
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let asked = self.call(&rpc, &option, |mut c, m| async move { c.pre_vote(m).await });
        let answer = asked.await;
        self.tell("pre-vote", &answer);
        answer
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.call(&request, &option, |mut c, m| async move {
            c.transfer_leader(m).await
        })
        .await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let messages = snapshot_messages(vote, snapshot)?;
        let send = async {
            let mut client = self.client(option.hard_ttl()).await?;
            let stream = tokio_stream::iter(messages);
            let given_up = self.given_up();
            tokio::select! {
                answer = client.snapshot(stream) => decode(answer),
                error = given_up => Err(error),
            }
        };
        tokio::select! {
            closed = cancel => Err(closed.into()),
            answer = send => Ok(answer?),
        }
    }
}

/// Asks a member for its vote and its last entry, by a pre-vote that nobody grants.
pub(crate) async fn standing(of: &Connection) -> Result<VoteResponse<TypeConfig>, CallError> {
    let request = VoteRequest::<TypeConfig>::new(Vote::new(0, NOBODY), None);
    let mut client = client_on(of);
    decode(within(STANDING_LIMIT, client.pre_vote(message(encode(&request)?))).await)
}

/// Fetches a member's whole log, unless that has diverged from the cluster's.
pub(crate) async fn copy_trusted_log(of: &Connection) -> Result<LogCopy, CallError> {
    copy_log(client_on(of), ONLY_IF_TRUSTED.to_vec()).await
}

async fn copy_log(mut client: Client, request: Vec<u8>) -> Result<LogCopy, CallError> {
    let fetch = async {
        let chunks = within(CHUNK_LIMIT, client.copy_log(message(request))).await?;
        let (mut chunks, mut body) = (chunks.into_inner(), Vec::new());
        while let Some(chunk) = within(CHUNK_LIMIT, chunks.message()).await? {
            body.extend(chunk.body);
        }
        Ok(Response::new(message(body)))
    };
    decode(fetch.await)
}

async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let late = |_| Status::deadline_exceeded(format!("no answer within {limit:?}"));
    timeout(limit, call).await.map_err(late)?
}

fn client_on(connection: &Connection) -> Client {
    RaftClient::new(connection.channel.clone())
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

fn snapshot_messages(vote: Vote, snapshot: Snapshot) -> Result<Vec<RaftMessage>, CallError> {
    let mut messages = vec![message(encode(&(vote, snapshot.meta))?)];
    messages.extend(chunks(&snapshot.snapshot));
    Ok(messages)
}

/// Cuts something large into messages.
pub(crate) fn chunks(bytes: &[u8]) -> Vec<RaftMessage> {
    bytes
        .chunks(CHUNK_BYTES)
        .map(|c| message(c.to_vec()))
        .collect()
}

fn message(body: Vec<u8>) -> RaftMessage {
    RaftMessage {
        // Not used: two histories are told apart by their terms (safety.md, 18).
        generation: String::new(),
        body,
    }
}

fn encode<T: HasForm>(value: &T) -> Result<Vec<u8>, CallError> {
    raft_forms::encode(value).map_err(|e| Unreachable::from_string(e.to_string()))
}

fn decode<T: HasForm>(answer: Result<Response<RaftMessage>, Status>) -> Result<T, CallError> {
    let answer = answer.map_err(|s| Unreachable::from_string(s.to_string()))?;
    read(&answer.into_inner().body)
}

fn read<T: HasForm>(body: &[u8]) -> Result<T, CallError> {
    raft_forms::decode(body).map_err(|e| Unreachable::from_string(e.to_string()))
}
