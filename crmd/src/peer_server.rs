//! Serves calls from the other members. A caller is identified by its certificate, never by what it says, and
//! nothing but the calls about a takeover is accepted on a connection before its greeting.

use crate::{
    events::{Event, Events},
    flight::Tape,
    links::Links,
    local_server::Client,
    peer_host::Host,
    raft_control::RaftControl,
    raft_forms::{self, AppendReply, HasForm},
    raft_net::{self, MAX_MESSAGE_BYTES},
    raft_types::{Snapshot, SnapshotMeta, TypeConfig, Vote},
    rejoin,
    state_machine::Raft,
    takeover,
    tasks::TaskRunner,
    wire,
};
use crmd_core::{generation, input::Input, message::PeerIdentity};
use futures::{Stream, StreamExt};
use openraft::{
    raft::{AppendEntriesRequest, AppendError, VoteRequest, VoteResponse},
    vote::RaftLeaderId,
};
use proto::tasks::{
    Outcome, Task,
    performer_server::{Performer, PerformerServer},
};
use proto::{
    calls::{
        Body,
        calls_server::{Calls, CallsServer},
    },
    peer::{
        Ack, Envelope, Hello, Holdings, Lines, RaftMessage, ReadReply, ReadRequest,
        peer_server::{Peer, PeerServer},
        raft_server::{Raft as RaftService, RaftServer},
        reader_server::{Reader, ReaderServer},
        recorder_server::{Recorder, RecorderServer},
    },
};
use protocol::{
    ids::{Life, NodeName},
    level::Level,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status, Streaming, service::Routes};
use transport::{
    calls, hardware, hello,
    identity::Named,
    log::{Throttle, one_line},
    members::{List, Members},
    tls::{self, Ending, PeerInfo},
};

/// Both ends of a connection. One end of a caller may be connected to several of ours.
type Ends = (SocketAddr, SocketAddr);

/// Admits members whose greeting on the connection was accepted.
#[derive(Clone, Debug)]
struct Gate {
    members: Members,
    greeted: Arc<Mutex<BTreeSet<Ends>>>,
    log: Throttle,
}

/// A caller that was admitted. Later messages on the same stream are accepted only while it is a member.
#[derive(Clone, Debug)]
struct Caller {
    name: NodeName,
    named: Named,
    members: Members,
    log: Throttle,
}

impl Caller {
    fn is_member(&self) -> Result<(), Status> {
        self.members.admit(&self.named)
    }
}

impl Gate {
    fn new(members: Members) -> Self {
        Self {
            members,
            greeted: Arc::default(),
            log: Throttle::default(),
        }
    }

    fn greeted(&self, peer: &PeerInfo) {
        let ends = (peer.remote, peer.local);
        locked(&self.greeted).insert(ends);
        let (greeted, mut ending) = (self.greeted.clone(), peer.ending.clone());
        process::spawn(async move {
            // An error also means that the connection has ended.
            let _ = ending.wait_for(|e| *e != Ending::Open).await;
            locked(&greeted).remove(&ends);
        });
    }

    /// Returns the caller if it is a full member and its greeting on this connection was accepted.
    fn caller<T>(&self, request: &Request<T>) -> Result<Caller, Status> {
        let caller = self.any_caller(request)?;
        self.members.admit_full(&caller.named)?;
        Ok(caller)
    }

    /// The same for the services that remote nodes may use too (safety.md, 45).
    fn any_caller<T>(&self, request: &Request<T>) -> Result<Caller, Status> {
        let peer = tls::peer(request.extensions())?;
        self.members.admit(&peer.named)?;
        if !locked(&self.greeted).contains(&(peer.remote, peer.local)) {
            return Err(Status::failed_precondition(
                "the first call on a connection must be Greet",
            ));
        }
        Ok(Caller {
            name: peer.named.node.as_str().into(),
            named: peer.named.clone(),
            members: self.members.clone(),
            log: self.log.clone(),
        })
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the services.
pub(crate) fn routes(
    host: Host,
    events: Events,
    members: Members,
    links: Links,
    raft: RaftControl,
    tape: Option<Tape>,
    runner: TaskRunner,
) -> Routes {
    let (gate, host) = (Gate::new(members), Arc::new(host));
    let calls = CallsServer::new(SideCalls(host.clone()));
    let tasks = PerformerServer::new(TaskCalls {
        runner,
        gate: gate.clone(),
    });
    let reader = ReaderServer::new(ReaderCalls {
        client: host.client.clone(),
        gate: gate.clone(),
    });
    let recorder = RecorderServer::new(RecorderCalls {
        tape,
        gate: gate.clone(),
    });
    let recorder = recorder.max_decoding_message_size(MAX_MESSAGE_BYTES);
    let raft = RaftCalls {
        raft,
        gate: gate.clone(),
    };
    let peer = PeerCalls {
        runs: Mutex::default(),
        host,
        events,
        links,
        gate,
        raft: raft.clone(),
    };
    let peer = PeerServer::new(peer).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let raft = RaftServer::new(raft)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    Routes::new(peer)
        .add_service(raft)
        .add_service(recorder)
        .add_service(tasks)
        .add_service(reader)
        .add_service(calls)
}

/// These need no greeting, because the caller may be no member any more.
#[derive(Debug)]
struct SideCalls(Arc<Host>);

#[tonic::async_trait]
impl Calls for SideCalls {
    async fn call(&self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let caller = &tls::peer(request.extensions())?.named;
        let call = calls::read(request.get_ref())?;
        calls::answer(&rejoin::serve(&self.0, caller, call).await?)
    }
}

#[derive(Debug)]
struct ReaderCalls {
    client: Client,
    gate: Gate,
}

#[tonic::async_trait]
impl Reader for ReaderCalls {
    async fn read(&self, request: Request<ReadRequest>) -> Result<Response<ReadReply>, Status> {
        let caller = self.gate.any_caller(&request)?;
        let xml = crate::remote::shown(&self.client, caller.named.node.clone()).await?;
        Ok(Response::new(ReadReply { xml }))
    }
}

#[derive(Debug)]
struct TaskCalls {
    runner: TaskRunner,
    gate: Gate,
}

#[tonic::async_trait]
impl Performer for TaskCalls {
    async fn perform(&self, request: Request<Task>) -> Result<Response<Outcome>, Status> {
        self.gate.caller(&request)?;
        let outcome = self.runner.perform(request.into_inner()).await;
        outcome.map(Response::new)
    }
}

#[derive(Debug)]
struct RecorderCalls {
    tape: Option<Tape>,
    gate: Gate,
}

#[tonic::async_trait]
impl Recorder for RecorderCalls {
    async fn offer(&self, request: Request<Lines>) -> Result<Response<Holdings>, Status> {
        let caller = self.gate.any_caller(&request)?;
        let mut lines = request.into_inner();
        if caller.named.is_remote() {
            lines.events = recorder::store::lines_of(&caller.name, &lines.events);
            lines.states.clear();
        }
        let tape = self.tape.as_ref();
        let tape = tape.ok_or_else(|| Status::unimplemented("the flight recorder is off"))?;
        let holdings = tape.take(lines).await;
        let holdings = holdings.ok_or_else(|| Status::unavailable("the record cannot be written"));
        holdings.map(Response::new)
    }
}

#[derive(Debug)]
struct PeerCalls {
    /// For each Raft id, the boot and the incarnation that have greeted last.
    runs: Mutex<BTreeMap<u64, (String, u64)>>,
    host: Arc<Host>,
    events: Events,
    links: Links,
    gate: Gate,
    raft: RaftCalls,
}

/// Maximum number of heartbeats per peer that Raft processes at a time; they take long on a stalled disk.
const HEARTBEATS: usize = 4;

/// Messages are passed on at once, but acknowledged together: after so many, or this long after the first. The sender needs
/// an acknowledgement only to know what to repeat on another link, and each costs both ends as much as a message.
const ACK_MESSAGES: usize = 256;
const ACK_DELAY: Duration = Duration::from_millis(50);

/// A message received on the stream of beats.
enum Taken {
    Beat,
    Heartbeat(RaftMessage, u64),
}

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Passes a message on to the core. One that cannot be decoded is skipped: sending it again would not help, and would
/// hold up all later ones.
fn take(events: &Events, caller: &Caller, envelope: &Envelope) -> Result<(), Status> {
    let from = &caller.name;
    let message = match serde_json::from_slice(&envelope.body) {
        Ok(message) => message,
        Err(error) => {
            let error = error.to_string();
            // The rest lists every variant, or names a position that differs each time.
            let reason = error.split(',').next().unwrap_or_default();
            let reason = reason.split(" at line ").next().unwrap_or_default();
            caller.log.warn(&format!(
                "skipped a message from {from} that this version cannot read ({}): if {from} runs a later version, \
                 upgrade this node",
                one_line(reason, 200)
            ));
            return Ok(());
        }
    };
    let from = from.clone();
    events
        .send(Event::Input(Input::Received { from, message }))
        .map_err(|_| Status::unavailable("the daemon is stopping"))
}

fn greeting(from: &str, request: &Request<Hello>) -> Input {
    let hello = request.get_ref();
    let life = Life {
        number: hello.life_number,
        id: hello.life_id.clone(),
    };
    Input::Greeted {
        from: from.into(),
        daemon: PeerIdentity {
            life,
            incarnation: hello.incarnation,
        },
        member: wire::caller_of(request),
    }
}

impl PeerCalls {
    /// Answers the greeting with which a member begins a connection.
    fn accept(&self, request: &Request<Hello>) -> Result<Hello, Status> {
        let peer = tls::peer(request.extensions())?;
        let node = &peer.named.node;
        let admitted = self.gate.members.admit(&peer.named);
        if admitted.is_err() && self.may_have_joined_since(&peer.named, request) {
            // It gets nothing, but shows the core that its log may be old (safety.md, 34).
            let _ = self.events.send(Event::Input(greeting(node, request)));
        }
        admitted?;
        // The daemon of every release states its level.
        let level = match request.get_ref().feature_level {
            0 => 0,
            _ => wire::required_level(&self.gate.members),
        };
        if let Err(refusal) = hello::check(&self.host.hello, request.get_ref(), node, level) {
            // It calls again and again.
            if self.gate.log.allows(&refusal.to_string()) {
                tracing::warn!(peer = node, "refused: {refusal}");
            }
            return Err(refusal.into());
        }
        self.gate.greeted(peer);
        self.remember_hardware(request);
        self.links.called_by(node, peer.ending.clone());
        // A closed queue means that the daemon is stopping.
        let _ = self.events.send(Event::Input(greeting(node, request)));
        Ok(self.host.hello.clone())
    }

    /// Returns whether a caller names a later Raft id than this node's list has, while that list may be out of date.
    fn may_have_joined_since(&self, caller: &Named, greeting: &Request<Hello>) -> bool {
        let said = wire::caller_of(greeting).map(|member| member.raft_id);
        let lists = self.gate.members.lists();
        let is_later = |list: &List| !list.is_current && said > Some(list.last_raft_id);
        said == caller.raft_id
            && !caller.is_remote()
            && lists.borrow().as_ref().is_some_and(is_later)
    }

    /// The greeting does not wait for the disk.
    fn remember_hardware(&self, greeting: &Request<Hello>) {
        let (hello, said) = (greeting.get_ref().clone(), wire::hardware_of(greeting));
        let (paths, log) = (self.host.paths.clone(), self.gate.log.clone());
        let run = (hello.life_id.clone(), hello.incarnation);
        let before = locked(&self.runs).insert(hello.raft_id, run.clone());
        if before == Some(run) {
            return;
        }
        self.host.work.start(move || {
            if let Err(error) = hardware::remember(&paths, &hello, said) {
                let node = hello.node;
                log.warn(&format!(
                    "{error}; if {node} is reinstalled, it will not be recognised"
                ));
            }
        });
    }
}

#[tonic::async_trait]
impl Peer for PeerCalls {
    async fn greet(&self, request: Request<Hello>) -> Result<Response<Hello>, Status> {
        self.gate.members.wait_for_list().await;
        self.accept(&request).map(Response::new)
    }

    type BeatsStream = Answers<Envelope>;

    async fn beats(
        &self,
        request: Request<Streaming<Envelope>>,
    ) -> Result<Response<Self::BeatsStream>, Status> {
        let caller = self.gate.any_caller(&request)?;
        let (events, raft) = (self.events.clone(), self.raft.clone());
        let busy = Arc::new(Semaphore::new(HEARTBEATS));
        let answers = request.into_inner().map(move |envelope| {
            // Beats are processed here, in order, so that a heartbeat waiting for a disk does not hold them up.
            let envelope = caller.is_member().and(envelope);
            let answer = envelope.and_then(|envelope| match envelope.heartbeat {
                None => take(&events, &caller, &envelope).map(|()| Taken::Beat),
                Some(_) if caller.named.is_remote() => {
                    Err(Status::permission_denied("a remote node has no log"))
                }
                Some(heartbeat) => Ok(Taken::Heartbeat(heartbeat, envelope.call)),
            });
            let (raft, busy) = (raft.clone(), busy.clone());
            async move {
                match answer? {
                    // An empty answer shows the sender that its link works.
                    Taken::Beat => Ok(Envelope::default()),
                    Taken::Heartbeat(heartbeat, call) => {
                        let _turn = busy.try_acquire();
                        let answer = match &_turn {
                            Ok(_) => raft.append(&heartbeat).await.ok(),
                            Err(_) => None,
                        };
                        Ok(Envelope {
                            heartbeat: answer,
                            call,
                            ..Envelope::default()
                        })
                    }
                }
            }
        });
        Ok(Response::new(Box::pin(
            answers.buffer_unordered(2 * HEARTBEATS),
        )))
    }

    type DeliverStream = Answers<Ack>;

    async fn deliver(
        &self,
        request: Request<Streaming<Envelope>>,
    ) -> Result<Response<Self::DeliverStream>, Status> {
        let caller = self.gate.any_caller(&request)?;
        let events = self.events.clone();
        let taken = request.into_inner().map(move |envelope| {
            let envelope = caller.is_member().and(envelope);
            envelope.and_then(|envelope| take(&events, &caller, &envelope))
        });
        let batches = tokio_stream::StreamExt::chunks_timeout(taken, ACK_MESSAGES, ACK_DELAY);
        let acks = batches.scan(0, |count, batch| {
            *count += batch.len() as u64;
            let all_taken = Result::<(), Status>::from_iter(batch);
            std::future::ready(Some(all_taken.map(|()| Ack { count: *count })))
        });
        Ok(Response::new(Box::pin(acks)))
    }
}

#[derive(Clone, Debug)]
struct RaftCalls {
    raft: RaftControl,
    gate: Gate,
}

impl RaftCalls {
    fn take<Q: HasForm>(&self, request: Request<RaftMessage>) -> Result<(&Raft, Q), Status> {
        self.gate.caller(&request)?;
        self.read(&request.into_inner())
    }

    fn read<Q: HasForm>(&self, message: &RaftMessage) -> Result<(&Raft, Q), Status> {
        let raft = self.raft()?;
        check_generation(message)?;
        Ok((raft, decode(&message.body)?))
    }

    /// Processes the leader's entries or heartbeat, from a caller whose greeting was accepted.
    async fn append(&self, message: &RaftMessage) -> Result<RaftMessage, Status> {
        let (raft, rpc) = self.read::<AppendEntriesRequest<TypeConfig>>(message)?;
        self.admit(rpc.vote)?;
        if let Some(store) = self.raft.store() {
            store.compare(&rpc);
        }
        let result = self.answered(raft.append_entries(rpc)).await?;
        if !matches!(&result, Err(_) | Ok(Err(AppendError::HigherVote(_)))) {
            self.raft.pace().heard();
        }
        encode(result.map(|result| AppendReply::of(&result)))
    }

    /// Refuses a call from another generation. Its term would depose this one's leader, and its entries would mix two histories.
    fn admit(&self, vote: Vote) -> Result<(), Status> {
        let own = self.raft.store().ok_or_else(not_here)?.term();
        match generation::is_foreign(own, vote.leader_id.term) {
            true => Err(Status::failed_precondition(format!(
                "this node is in generation {}",
                generation::of(own)
            ))),
            false => Ok(()),
        }
    }

    fn raft(&self) -> Result<&Raft, Status> {
        self.raft.raft().ok_or_else(not_here)
    }

    /// Returns Raft's answer, unless Raft stops first.
    async fn answered<T>(&self, call: impl Future<Output = T>) -> Result<T, Status> {
        self.raft.until_end(call).await.ok_or_else(not_here)
    }

    /// Notes a granted vote: this node then lets that candidate finish before it stands for election itself.
    fn note_promise<E>(&self, answer: &Result<VoteResponse<TypeConfig>, E>) {
        let granted = answer.as_ref().is_ok_and(|vote| vote.vote_granted);
        if granted {
            self.raft.pace().promised();
        }
        tracing::debug!(granted, "this node's vote was requested");
    }
}

fn not_here() -> Status {
    Status::unavailable("Raft is not running on this node at the moment")
}

fn check_generation(message: &RaftMessage) -> Result<(), Status> {
    if message.generation.is_empty() {
        return Ok(());
    }
    Err(Status::failed_precondition(format!(
        "you follow generation '{}', this node follows the first one",
        message.generation
    )))
}

fn decode<T: HasForm>(body: &[u8]) -> Result<T, Status> {
    raft_forms::decode(body).map_err(|e| Status::invalid_argument(e.to_string()))
}

fn answer<T: HasForm, E: std::fmt::Display>(
    result: Result<T, E>,
) -> Result<Response<RaftMessage>, Status> {
    encode(result).map(Response::new)
}

fn encode<T: HasForm, E: std::fmt::Display>(result: Result<T, E>) -> Result<RaftMessage, Status> {
    let value = result.map_err(|e| Status::internal(e.to_string()))?;
    let body = raft_forms::encode(&value).map_err(|e| Status::internal(e.to_string()))?;
    Ok(RaftMessage {
        generation: String::new(),
        body,
    })
}

#[tonic::async_trait]
impl RaftService for RaftCalls {
    async fn append_entries(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        self.gate.caller(&request)?;
        self.append(request.get_ref()).await.map(Response::new)
    }

    async fn vote(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        let (raft, rpc) = self.take::<VoteRequest<TypeConfig>>(request)?;
        if !self
            .raft
            .generations()
            .supports(*rpc.vote.leader_id.node_id())
        {
            self.admit(rpc.vote)?;
        }
        let result = self.answered(takeover::vote(raft, rpc)).await?;
        self.note_promise(&result);
        answer(result)
    }

    async fn pre_vote(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        let (raft, rpc) = self.take::<VoteRequest<TypeConfig>>(request)?;
        self.admit(rpc.vote)?;
        let result = self.answered(raft.pre_vote(rpc)).await?;
        self.note_promise(&result);
        answer(result)
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<RaftMessage>>,
    ) -> Result<Response<RaftMessage>, Status> {
        let caller = self.gate.caller(&request)?;
        let mut messages = request.into_inner();
        let first = messages
            .message()
            .await?
            .ok_or_else(|| Status::invalid_argument("the snapshot has no header"))?;
        check_generation(&first)?;
        let (vote, meta): (Vote, SnapshotMeta) = decode(&first.body)?;
        self.admit(vote)?;
        let store = self.raft.store().ok_or_else(not_here)?;
        if store.refuses_snapshot(vote, meta.last_log_id) {
            return Err(Status::failed_precondition(
                "the snapshot contradicts this node's log",
            ));
        }
        let mut data = Vec::new();
        while let Some(chunk) = messages.message().await? {
            data.extend_from_slice(&chunk.body);
        }
        caller.is_member()?;
        Level::of_snapshot(&data).map_err(|e| Status::failed_precondition(e.to_string()))?;
        let snapshot = Snapshot {
            meta,
            snapshot: data,
        };
        let installed = self.raft()?.install_full_snapshot(vote, snapshot);
        answer(self.answered(installed).await?)
    }

    type CopyLogStream = Answers<RaftMessage>;

    async fn copy_log(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<Self::CopyLogStream>, Status> {
        self.gate.caller(&request)?;
        if self.raft.generations().gives_way() {
            return Err(Status::unavailable("this node is giving way itself"));
        }
        if request.get_ref().body == raft_net::ONLY_IF_TRUSTED && self.raft.pace().is_distrusted() {
            return Err(Status::unavailable("this node does not trust its own log"));
        }
        let whole = encode(self.raft.store().ok_or_else(not_here)?.copy())?;
        let chunks = futures::stream::iter(raft_net::chunks(&whole.body));
        Ok(Response::new(Box::pin(chunks.map(Ok))))
    }

    async fn transfer_leader(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        let (raft, rpc) = self.take(request)?;
        answer(self.answered(raft.handle_transfer_leader(rpc)).await?)
    }
}
