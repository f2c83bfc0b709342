//! Connections to the other members. Each peer has one main connection for ordered messages and Raft (over the
//! first address that works), and one connection per address for beats.
//!
//! Tells the core when the peer closed the last of them. Our own time-outs are never reported
//! (safety.md, 3).

use crate::{
    events::{Event, Events},
    host_probe::Targets,
    peer_link::{self, Answer, Latest, News, Patience, PeerLink},
    raft_types::PeerNode,
    wire::Wire,
};
use crmd_core::{input::Input, message::Message};
use prost::bytes::Bytes;
use protocol::{
    ids::{NodeName, RaftId},
    member::Member,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicU64},
    time::Duration,
};
use tokio::sync::watch;
use transport::tls::Connection;

/// The links to all peers; clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Links(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    own: NodeName,
    wire: Wire,
    patience: Patience,
    events: Events,
    peers: Mutex<BTreeMap<NodeName, PeerLink>>,
    failed_calls: FailedCalls,
}

/// Counts Raft's calls to other members that got no answer.
#[derive(Debug, Default)]
pub(crate) struct FailedCalls {
    /// They were refused, or their connection ended.
    pub(crate) errors: AtomicU64,
    /// They took too long, as on a busy machine or a slow disk.
    pub(crate) timeouts: AtomicU64,
}

/// One link to a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LinkState {
    /// The member.
    pub(crate) peer: String,
    /// The index of its address, from 0.
    pub(crate) link: usize,
    /// Whether beats over it are acknowledged.
    pub(crate) up: bool,
    /// How often it was lost.
    pub(crate) losses: u64,
}

impl Links {
    /// Creates it without any peer.
    pub(crate) fn new(own: NodeName, wire: Wire, patience: Patience, events: Events) -> Self {
        Self(Arc::new(Inner {
            own,
            wire,
            patience,
            events,
            peers: Mutex::default(),
            failed_calls: FailedCalls::default(),
        }))
    }

    /// Keeps links to exactly these members at these addresses, except to this node itself.
    pub(crate) fn set_members(&self, members: &[Member]) {
        let nodes: Vec<PeerNode> = members.iter().map(PeerNode::from).collect();
        self.peers().retain(|_, link| nodes.contains(&link.node));
        for node in &nodes {
            self.ensure(node);
        }
    }

    /// Opens links to this member if there are none.
    pub(crate) fn ensure(&self, node: &PeerNode) {
        if node.node == *self.0.own || node.addresses.is_empty() {
            return;
        }
        let name = NodeName::from(node.node.as_str());
        let mut peers = self.peers();
        if peers.contains_key(&name) {
            return;
        }
        let link = PeerLink::start(
            node.clone(),
            &self.0.wire,
            self.0.patience,
            self.reporter(&name),
        );
        peers.insert(name, link);
    }

    /// Notes that this member greeted this node, on the connection with this `ending`.
    pub(crate) fn called_by(&self, node: &str, ending: watch::Receiver<transport::tls::Ending>) {
        if let Some(peer) = self.peers().get(node) {
            peer.called(ending);
        }
    }

    /// Sends a message: a beat over every link (only the newest), anything else in order over the main connection.
    pub(crate) fn send(&self, to: &NodeName, message: Message) {
        let is_beat = message.is_heartbeat();
        // A request or a copy of the state can take minutes on a narrow link; answers and orders must not wait that long.
        let is_unordered = matches!(message, Message::Forward { .. } | Message::State { .. });
        let body = match serde_json::to_vec(&message) {
            Ok(body) => Bytes::from(body),
            Err(error) => return tracing::error!(%to, %error, "cannot encode a message"),
        };
        match self.peers().get(to) {
            Some(peer) if is_beat => peer.beat(body),
            Some(peer) if is_unordered => peer.deliver_unordered(body),
            Some(peer) => peer.deliver(body),
            None => tracing::debug!(%to, "no link to this node; message dropped"),
        }
    }

    /// Sends every member the last beat again.
    pub(crate) fn repeat_beats(&self) {
        self.peers().values().for_each(PeerLink::repeat_beat);
    }

    /// Returns how often that has to be done for the links to stay in use.
    pub(crate) fn repeat_interval(&self) -> Duration {
        self.0.patience.stale / 3
    }

    /// Returns whether every member has acknowledged everything sent to it.
    pub(crate) fn all_acknowledged(&self) -> bool {
        self.peers().values().all(PeerLink::is_acknowledged)
    }

    /// Sends Raft's heartbeat along with the beats; `None` if it needs a call of its own, or the peer's id is not the one meant.
    pub(crate) fn heartbeat(
        &self,
        to: &str,
        body: Vec<u8>,
        is_meant: impl Fn(Option<RaftId>) -> bool,
    ) -> Option<Answer> {
        self.peers().get(to)?.heartbeat(body, is_meant)
    }

    /// Returns the count of Raft's calls to other members that failed or got no answer.
    pub(crate) fn failed_calls(&self) -> &FailedCalls {
        &self.0.failed_calls
    }

    /// Returns the state of every link to every member.
    pub(crate) fn states(&self) -> Vec<LinkState> {
        let mut states = Vec::new();
        for (peer, connections) in self.peers().iter() {
            for (link, (up, losses)) in connections.states().enumerate() {
                states.push(LinkState {
                    peer: peer.to_string(),
                    link,
                    up,
                    losses,
                });
            }
        }
        states
    }

    /// Returns a member that answers but does not accept this node, with the reason.
    pub(crate) fn rejection(&self) -> Option<(NodeName, String)> {
        self.peers()
            .iter()
            .find_map(|(peer, link)| Some((peer.clone(), link.rejection()?)))
    }

    /// Returns the addresses and ports at which a host can be probed.
    pub(crate) fn targets(&self, peer: &NodeName) -> Targets {
        self.peers()
            .get(peer)
            .map_or_else(Targets::default, |p| Targets {
                addresses: p.node.addresses.clone(),
                ports: p.node.ports,
                has_closed: p.has_closed(),
            })
    }

    /// Returns the main connection to a member, as it comes and goes, until the member has other addresses.
    pub(crate) fn main_to(&self, node: &str) -> Latest<Connection> {
        self.peers()
            .get(node)
            .map_or_else(|| watch::channel(None).1, PeerLink::main)
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeName, PeerLink>> {
        self.0.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn reporter(&self, name: &NodeName) -> peer_link::Reporter {
        let (events, peer) = (self.0.events.clone(), name.clone());
        peer_link::Reporter::new(move |news| {
            let peer = peer.clone();
            let event = match news {
                News::Closed => {
                    tracing::info!(%peer, "the peer closed the last connection");
                    Event::Input(Input::LinkClosed { peer })
                }
                News::Disowned => Event::Input(Input::Disowned { by: peer }),
                News::Stranger(id) => Event::Input(Input::MetStranger { id }),
            };
            // A closed queue means that the daemon is stopping.
            let _ = events.send(event);
        })
    }
}
