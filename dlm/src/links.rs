//! The connections over which the daemons exchange `fcntl` locks: lines of JSON in mutual TLS.
//!
//! They do not pass through crmd, so a lock costs one round trip, and a restart of crmd holds up no lock. A node calls its arbiters. There is
//! one connection for each peer, and a new one closes the old one.

use crate::Result;
use dlm_core::plocks::Message;
use protocol::{ids::NodeName, lockspaces::PLOCK_PORT};
use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader},
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    task::{AbortHandle, JoinSet},
    time::sleep,
};
use tokio_stream::StreamExt;
use tonic::transport::server::Connected;
use transport::{
    config::Config,
    identity::Identity,
    members::Members,
    tls::{Callers, Connector, PeerListener, Target},
};

/// The pause before an arbiter is called again.
const PAUSE: Duration = Duration::from_millis(100);

/// What the connections tell the daemon.
#[derive(Debug)]
pub(crate) enum News {
    Connected(NodeName),
    Received(NodeName, Message),
}

/// What the task of a connection tells [`Links`].
#[derive(Debug)]
enum Happening {
    Opened(NodeName, UnboundedSender<Message>),
    Received(NodeName, Message),
}

pub(crate) struct Links {
    own: IpAddr,
    connector: Connector,
    members: Members,
    open: BTreeMap<NodeName, UnboundedSender<Message>>,
    /// The tasks that keep calling the arbiters, with the address that each calls.
    callers: BTreeMap<NodeName, (String, AbortHandle)>,
    sender: UnboundedSender<Happening>,
    happenings: UnboundedReceiver<Happening>,
    tasks: JoinSet<()>,
}

impl Links {
    pub(crate) fn listen(config: &Config, own: IpAddr, members: Members) -> Result<Self> {
        let identity = Identity::load(
            &config.paths.identity_dir,
            &config.node.name,
            &config.cluster.id,
        )?;
        let (network, address) = (transport::net::kernel(), SocketAddr::new(own, PLOCK_PORT));
        let listener = PeerListener::bind(
            &*network,
            &[address],
            Callers::Members,
            &identity,
            &members,
            &config.timing,
        )?;
        let (sender, happenings) = unbounded_channel();
        let mut tasks = JoinSet::new();
        tasks.spawn(accept(listener, members.clone(), sender.clone()));
        Ok(Self {
            own,
            connector: Connector::new(&identity, &config.timing)?,
            members,
            open: BTreeMap::new(),
            callers: BTreeMap::new(),
            sender,
            happenings,
            tasks,
        })
    }

    /// Keeps connections to exactly these arbiters, by their IP addresses.
    pub(crate) fn call(&mut self, arbiters: BTreeMap<NodeName, String>) -> Result {
        self.callers.retain(|node, (address, task)| {
            let stays = arbiters.get(node) == Some(address);
            if !stays {
                task.abort();
            }
            stays
        });
        while self.tasks.try_join_next().is_some() {}
        for (node, address) in arbiters {
            if !self.callers.contains_key(&node) {
                let caller = Caller {
                    connector: self.connector.clone(),
                    members: self.members.clone(),
                    node: node.clone(),
                    address: SocketAddr::new(address.parse()?, PLOCK_PORT),
                    own: self.own,
                };
                let task = self.tasks.spawn(caller.keep_calling(self.sender.clone()));
                self.callers.insert(node, (address, task));
            }
        }
        Ok(())
    }

    pub(crate) fn is_open(&self, node: &NodeName) -> bool {
        self.open.get(node).is_some_and(|it| !it.is_closed())
    }

    /// Without a connection the message is dropped. Everything is told again on the next connection.
    pub(crate) fn send(&self, to: &NodeName, message: Message) {
        if let Some(link) = self.open.get(to) {
            let _ = link.send(message);
        }
    }

    pub(crate) async fn next(&mut self) -> Option<News> {
        Some(match self.happenings.recv().await? {
            Happening::Opened(node, link) => {
                self.open.insert(node.clone(), link);
                News::Connected(node)
            }
            Happening::Received(node, message) => News::Received(node, message),
        })
    }
}

struct Caller {
    connector: Connector,
    members: Members,
    node: NodeName,
    address: SocketAddr,
    own: IpAddr,
}

impl Caller {
    async fn keep_calling(self, sender: UnboundedSender<Happening>) {
        let mut told = String::new();
        loop {
            let reason = self.call(&sender).await.err().map(|it| it.to_string());
            let reason = reason.unwrap_or_else(|| "the connection was closed".to_owned());
            if reason != told {
                tracing::info!("no connection to dlm_controld on {}: {reason}", self.node);
                told = reason;
            }
            sleep(PAUSE).await;
        }
    }

    async fn call(&self, sender: &UnboundedSender<Happening>) -> Result {
        let target = Target {
            address: self.address,
            node: &self.node,
            from: Some(self.own),
        };
        let (stream, named) = self.connector.connect_stream(&target).await?;
        self.members
            .admit_full(&named)
            .map_err(|status| status.message().to_owned())?;
        converse(stream, self.node.clone(), sender).await
    }
}

async fn accept(mut listener: PeerListener, members: Members, sender: UnboundedSender<Happening>) {
    while let Some(Ok(mut stream)) = listener.next().await {
        let (named, sender) = (stream.connect_info().named, sender.clone());
        if let Err(status) = members.admit_full(&named) {
            tracing::debug!("refused a connection for fcntl locks: {}", status.message());
            continue;
        }
        process::spawn(async move {
            let conversation = async {
                // The caller waits for a first byte, which tells it that its certificate is accepted.
                stream.write_all(b"\n").await?;
                stream.flush().await?;
                converse(stream, named.node.as_str().into(), &sender).await
            };
            if let Err(error) = conversation.await {
                tracing::debug!("the connection from {} has ended: {error}", named.node);
            }
        });
    }
}

/// Carries messages until the connection fails or is replaced.
async fn converse(
    stream: impl AsyncRead + AsyncWrite,
    node: NodeName,
    sender: &UnboundedSender<Happening>,
) -> Result {
    let (link, mut outgoing) = unbounded_channel();
    sender.send(Happening::Opened(node.clone(), link))?;
    let (reader, mut writer) = tokio::io::split(stream);
    let reading = async {
        let mut lines = BufReader::new(reader).lines();
        while let Some(line) = lines.next_line().await? {
            if !line.is_empty() {
                sender.send(Happening::Received(
                    node.clone(),
                    serde_json::from_str(&line)?,
                ))?;
            }
        }
        Ok(())
    };
    let writing = async {
        let mut messages = Vec::new();
        while outgoing.recv_many(&mut messages, usize::MAX).await > 0 {
            let mut lines = Vec::new();
            for message in messages.drain(..) {
                serde_json::to_writer(&mut lines, &message)?;
                lines.push(b'\n');
            }
            writer.write_all(&lines).await?;
            writer.flush().await?;
        }
        Ok(())
    };
    tokio::select! {
        ended = reading => ended,
        ended = writing => ended,
    }
}
