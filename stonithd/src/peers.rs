//! Connections to the fencing daemons of the other nodes.

use crate::driver::{Event, Events};
use futures::{
    StreamExt,
    stream::{self, FuturesUnordered},
};
use proto::fencing::{
    CanRequest, CheckRequest, FenceReply, FenceRequest, Lookout, fencing_client::FencingClient,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use stonithd_core::{AskId, Grade, Input, Offer, Order, Reply};
use stonithd_plugins::fault::Fault;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Response, Status, transport::Channel};
use transport::{
    members::Members,
    tls::{ConnectError, Connection, Connector, Ending, Target},
};

/// How many nodes are asked at the same time.
const LOOK_AT_ONCE: usize = 3;

/// Time for an answer to arrive, on top of the request's own time-out.
const ANSWER_MARGIN: Duration = Duration::from_secs(1);

/// How long a node that must unfence itself gets to start its fencing daemon. After a boot, its crmd may be ready first.
const STARTING: Duration = Duration::from_secs(10);

/// The pause between two attempts to reach a daemon that is starting.
const CONNECT_AGAIN: Duration = Duration::from_millis(100);

/// See the module documentation. Clones share the connections.
#[derive(Clone)]
pub(crate) struct Peers {
    connector: Connector,
    own: Arc<str>,
    members: Members,
    open: Arc<Mutex<BTreeMap<String, Connection>>>,
}

impl Peers {
    /// `own` is the name of this node, which is never asked.
    pub(crate) fn new(connector: Connector, own: &str, members: Members) -> Self {
        Self {
            connector,
            own: own.into(),
            members,
            open: Arc::default(),
        }
    }

    /// Asks every node except the target at once. Each answer becomes an event.
    pub(crate) async fn ask(
        &self,
        ask: AskId,
        target: &str,
        action: &str,
        limit: Duration,
        events: &Events,
    ) {
        let nodes = self.nodes();
        let mut answers: FuturesUnordered<_> = nodes
            .iter()
            .filter(|node| *node != target)
            .map(|node| async move { (node, timeout(limit, self.can(node, target, action)).await) })
            .collect();
        while let Some((node, answer)) = answers.next().await {
            match answer {
                Ok(Ok(devices)) => {
                    let node = node.clone();
                    let offer = Offer { node, devices };
                    let _ = events.send(Event::Input(Input::Offered { ask, offer }));
                }
                Ok(Err(reason)) => {
                    tracing::info!(node, "cannot ask whether it can fence {target}: {reason}");
                }
                Err(_) => {
                    tracing::info!(node, "timed out when asked whether it can fence {target}");
                }
            }
        }
    }

    async fn can(&self, node: &str, target: &str, action: &str) -> Result<Vec<String>, Fault> {
        let request = CanRequest {
            target: target.to_owned(),
            action: action.to_owned(),
        };
        let ask = |mut client: FencingClient<Channel>| {
            let request = request.clone();
            async move { client.can(request).await }
        };
        let devices = self.repeatable(node, ask).await?.devices;
        Ok(devices.into_iter().map(|d| d.id).collect())
    }

    /// Makes a call that does no harm if it arrives twice. The open connection may be one to a node that has rebooted since.
    async fn repeatable<T, F>(
        &self,
        node: &str,
        ask: impl Fn(FencingClient<Channel>) -> F,
    ) -> Result<T, Fault>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        if let Some(channel) = self.open_channel(node) {
            let answer = ask(FencingClient::new(channel)).await;
            if answer.is_ok() || self.open_channel(node).is_some() {
                return answer.map(Response::into_inner).map_err(refusal);
            }
        }
        let answer = ask(FencingClient::new(self.channel(node).await?)).await;
        answer.map(Response::into_inner).map_err(refusal)
    }

    /// Asks these members, a few at a time. For a member that does not answer, the reason is returned.
    pub(crate) async fn each<T, F>(
        &self,
        nodes: Vec<String>,
        limit: Duration,
        ask: impl Fn(FencingClient<Channel>) -> F,
    ) -> Vec<(String, Result<T, Fault>)>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let ask = &ask;
        let asked = nodes.into_iter().map(|node| async move {
            let answer = timeout(limit, self.repeatable(&node, ask)).await;
            let late = || {
                Err(Fault::uncertain(format!(
                    "no answer within {} s",
                    limit.as_secs()
                )))
            };
            (node, answer.unwrap_or_else(|_| late()))
        });
        stream::iter(asked).buffered(LOOK_AT_ONCE).collect().await
    }

    /// Has every other member check whether its devices could fence these nodes. Only a few do so at a time, because a
    /// management controller accepts few sessions at once.
    pub(crate) async fn check(&self, request: &CheckRequest, limit: Duration) -> Vec<Lookout> {
        let ask = |mut client: FencingClient<Channel>| {
            let request = request.clone();
            async move { client.check(request).await }
        };
        let looks = self.each(self.nodes(), limit, ask).await.into_iter();
        let looks = looks.map(|(node, answer)| {
            let looked = answer.and_then(|reply| {
                let looked = reply.nodes.into_iter().next();
                looked.ok_or_else(empty_answer)
            });
            looked.unwrap_or_else(|fault| Lookout {
                node,
                problem: fault.into(),
                ..Lookout::default()
            })
        });
        looks.collect()
    }

    /// Has another node carry out a request.
    pub(crate) async fn relay(&self, order: &Order) -> Result<Reply, Fault> {
        let limit = Duration::from_millis(order.request.timeout_ms) + ANSWER_MARGIN;
        let request = to_wire(order);
        let asked = async {
            let channel = match order.to == order.request.target {
                true => self.wait_for_daemon(&order.to).await?,
                false => self.channel(&order.to).await?,
            };
            let mut client = FencingClient::new(channel);
            let reply = client.execute(request).await;
            reply.map_err(|e| Fault::uncertain(e.message()))
        };
        match timeout(limit, asked).await {
            Ok(Ok(reply)) => from_wire(reply.into_inner()),
            Ok(Err(reason)) => Err(reason),
            Err(_) => Err(Fault::uncertain(format!(
                "no answer within {} ms",
                limit.as_millis()
            ))),
        }
    }

    /// Connects anew to a node that no other can stand in for, since it may have booted. Waits while its host is up and its
    /// fencing daemon is not listening yet.
    async fn wait_for_daemon(&self, node: &str) -> Result<Channel, Fault> {
        let until = Instant::now() + STARTING;
        loop {
            match self.connect(node).await {
                Ok(channel) => return Ok(channel),
                Err(failure) if failure.is_host_up && Instant::now() < until => {
                    sleep(CONNECT_AGAIN).await;
                }
                Err(failure) => return Err(failure.fault),
            }
        }
    }

    /// Returns the other full members. A remote node operates no fence device.
    pub(crate) fn nodes(&self) -> Vec<String> {
        let mut everybody = self.members.everybody();
        everybody.retain(|node, member| **node != *self.own && !member.is_remote());
        everybody.into_keys().collect()
    }

    /// Returns the open connection, or a new one over the first address that answers. The peer must be a member at this time,
    /// because what it reports about a device is trusted.
    async fn channel(&self, node: &str) -> Result<Channel, Fault> {
        if let Some(channel) = self.open_channel(node) {
            return Ok(channel);
        }
        self.connect(node).await.map_err(|failure| failure.fault)
    }

    fn keep(&self, node: &str, connection: Connection) -> Channel {
        let channel = connection.channel.clone();
        self.open
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(node.to_owned(), connection);
        channel
    }

    fn open_channel(&self, node: &str) -> Option<Channel> {
        let open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let connection = open.get(node).filter(|c| c.ending() == Ending::Open)?;
        self.members.check(&connection.peer).ok()?;
        (!self.members.is_outdated(connection.ends())).then(|| connection.channel.clone())
    }

    async fn connect(&self, node: &str) -> Result<Channel, Unreached> {
        let member = self.members.everybody().remove(node).unwrap_or_default();
        let (mut reasons, mut is_host_up) = (Vec::new(), false);
        for address in member.addresses {
            let target = Target {
                address: (address, member.ports.stonithd).into(),
                node,
                from: None,
            };
            match self.connector.connect(&target).await {
                Ok(connection) => match self.members.check(&connection.peer) {
                    Ok(()) => return Ok(self.keep(node, connection)),
                    Err(e) => reasons.push(e.to_string()),
                },
                Err(e) => {
                    is_host_up |= matches!(e, ConnectError::Refused { .. });
                    reasons.push(e.to_string());
                }
            }
        }
        let fault = match reasons.is_empty() {
            true => Fault::passing(format!("no address is known for {node}")),
            false => Fault::passing(reasons.join("; ")),
        };
        Err(Unreached { fault, is_host_up })
    }
}

/// Why there is no connection to a node.
struct Unreached {
    fault: Fault,
    /// Its host has answered that nothing listens on the port.
    is_host_up: bool,
}

/// A member has answered without its own entry.
pub(crate) fn empty_answer() -> Fault {
    Fault::lasting("its answer was empty")
}

/// Why a member did not carry out a request.
fn refusal(status: Status) -> Fault {
    match status.code() {
        Code::Unimplemented => Fault::lasting("its fencing daemon is too old for this"),
        _ => Fault::uncertain(status.message()),
    }
}

fn to_wire(order: &Order) -> FenceRequest {
    let request = order.request.clone();
    FenceRequest {
        intent: request.intent,
        target: request.target,
        life_number: request.life_number,
        action: request.action,
        timeout_ms: request.timeout_ms,
        delay_ms: request.delay_ms,
        term: request.term,
        relayed: true,
        origin: request.origin,
        device: request.device,
        at_once: request.at_once,
    }
}

fn from_wire(reply: FenceReply) -> Result<Reply, Fault> {
    if !reply.done {
        return Err(Fault::uncertain(reply.reason));
    }
    let grade = Grade::from_name(&reply.grade).ok_or_else(|| {
        Fault::uncertain(format!(
            "it answered with an unknown grade '{}'",
            reply.grade
        ))
    })?;
    Ok(Reply {
        result: Ok(grade),
        device: reply.device,
        by_node: reply.by_node,
        tried: reply.reason,
        elapsed_ms: reply.elapsed_ms,
    })
}
