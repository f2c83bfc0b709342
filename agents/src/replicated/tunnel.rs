//! Carries the connections between the copies of a service through mutual TLS, with the keys of the nodes. It runs in the relay.
//!
//! ```text
//! replica ──► entrance on loopback ══ TLS ══► exit on the other node ──► primary
//! ```
//!
//! Both ends must be members of the cluster. An entrance takes only root and the server's user. An exit leads only to the ports that its
//! driver has named, at the address that the other node has called. So the server sees a client at one of its own addresses.

use super::{
    Driver, comparison,
    relay::{self, locked},
};
use crate::{
    call::{self, Call},
    programs,
    scratch::Remembered as _,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    collections::BTreeMap,
    env, fs, io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4},
    path::PathBuf,
    process::{Command, Stdio},
    sync::{Arc, Mutex},
    time::{Duration, SystemTime},
};
use tokio::{
    io::{
        AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, copy_bidirectional_with_sizes,
    },
    net::{TcpListener, TcpStream, lookup_host},
    runtime::Runtime,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_stream::StreamExt as _;
use tonic::transport::server::Connected as _;
use transport::{
    config::{Config, Timing},
    identity::Named,
    members::{List, Members},
    tls::{Callers, Connector, PeerListener, PeerStream, Target},
};

const BUFFER_BYTES: usize = 64 << 10;
/// How long each side waits for the other's first words.
const OPENING: Duration = Duration::from_secs(5);
/// A node's next address is called if the one before it has not answered within this time.
const NEXT_ADDRESS: Duration = Duration::from_millis(300);
/// A replica notices after this time that its primary's host is gone. Its own keepalives reach only the entrance.
const SILENT_HOST_MS: u64 = 5_000;

/// The end that the other nodes call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Exit {
    pub(super) port: u16,
    /// The ports of this node to which it leads.
    pub(super) targets: Vec<u16>,
    /// The parameters with which the agent works while no operation runs.
    pub(super) call: call::Sent,
}

/// An address of loopback that stands for something on another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entrance {
    pub(super) node: String,
    pub(super) hosts: Vec<String>,
    /// The port of that node's exit.
    pub(super) port: u16,
    pub(super) destination: Destination,
    /// Who may connect, besides the relay's own user.
    pub(super) uid: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Destination {
    Port(u16),
    /// The agent, which answers the questions of a comparison.
    Agent,
    /// Nothing. The entrance only writes a `Result` in JSON, which says whether it has reached the exit.
    Trial,
}

pub(super) struct Tunnel {
    runtime: Runtime,
    shared: Arc<Shared>,
    /// When the list of members that was read last had been written.
    members_written: Mutex<Option<SystemTime>>,
}

struct Shared {
    call: Call,
    agent: &'static str,
    /// Where the executable was installed when the relay began. After an upgrade, the new one is there.
    program: PathBuf,
    crash_note: PathBuf,
    config: Config,
    members: Members,
    /// What is open. The set has the task that accepts, and ends that task when it is dropped.
    exit: Mutex<Option<(Exit, JoinSet<()>)>>,
    entrances: Mutex<BTreeMap<SocketAddrV4, Entrance>>,
}

impl Tunnel {
    pub(super) fn new<D: Driver>(call: &Call) -> Result<Self, String> {
        let config = relay::settings().ok_or("this node has no relays")?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build();
        let tunnel = Self {
            runtime: runtime.map_err(|error| error.to_string())?,
            shared: Arc::new(Shared {
                call: call.clone(),
                agent: D::State::AGENT,
                program: env::current_exe().map_err(|error| error.to_string())?,
                crash_note: relay::crash_note::<D>(call),
                members: Members::of(&config),
                config,
                exit: Mutex::default(),
                entrances: Mutex::default(),
            }),
            members_written: Mutex::default(),
        };
        tunnel.learn_members();
        Ok(tunnel)
    }

    /// Returns once the thread that carries the connections has had a turn.
    pub(super) fn ping(&self) -> Result<(), String> {
        self.runtime
            .block_on(self.runtime.spawn(async {}))
            .map_err(|error| error.to_string())
    }

    /// Reads the list of members if the daemons have saved a new one. The connections of a node that is no longer in it end.
    pub(super) fn learn_members(&self) {
        let written = fs::metadata(self.shared.config.paths.members_file())
            .and_then(|it| it.modified())
            .ok();
        let mut known = locked(&self.members_written);
        if written != *known
            && let Ok(list) = List::saved(&self.shared.config)
        {
            *known = written;
            self.shared.members.learn(list);
        }
    }

    pub(super) fn open_exit(&self, exit: Exit) -> Result<(), String> {
        let mut open = locked(&self.shared.exit);
        if let Some((present, _)) = open.as_mut().filter(|(it, _)| it.port == exit.port) {
            *present = exit;
            return Ok(());
        }
        let (_inside, shared) = (self.runtime.enter(), Arc::clone(&self.shared));
        let identity = shared
            .config
            .identity_files()
            .identity()
            .map_err(|error| error.to_string())?;
        // The kernel would also apply a user timeout to a replica that merely reads slowly.
        let (network, timing) = (transport::net::kernel(), shared.timing(0));
        let listen = |address| {
            PeerListener::bind(
                &*network,
                &[address],
                Callers::Members,
                &identity,
                &shared.members,
                &timing,
            )
        };
        // The first takes IPv4 too, but a kernel may have no IPv6.
        let listener = listen((Ipv6Addr::UNSPECIFIED, exit.port).into())
            .or_else(|_| listen((Ipv4Addr::UNSPECIFIED, exit.port).into()));
        let (mut listener, mut accepting) =
            (listener.map_err(|error| error.to_string())?, JoinSet::new());
        accepting.spawn(async move {
            while let Some(Ok(stream)) = listener.next().await {
                tokio::spawn(Arc::clone(&shared).leave(stream));
            }
        });
        *open = Some((exit, accepting));
        Ok(())
    }

    pub(super) fn open_entrance(
        &self,
        address: SocketAddrV4,
        entrance: Entrance,
    ) -> Result<(), String> {
        let mut open = locked(&self.shared.entrances);
        if !open.contains_key(&address) {
            let listener = self.runtime.block_on(TcpListener::bind(address));
            let listener =
                listener.map_err(|error| format!("cannot listen on {address}: {error}"))?;
            let shared = Arc::clone(&self.shared);
            self.runtime.spawn(async move {
                loop {
                    match listener.accept().await {
                        Ok((stream, SocketAddr::V4(from))) => {
                            _ = tokio::spawn(Arc::clone(&shared).enter(stream, from, address))
                        }
                        // The process may be short of descriptors.
                        _ => sleep(NEXT_ADDRESS).await,
                    }
                }
            });
        }
        open.insert(address, entrance);
        Ok(())
    }
}

impl Shared {
    fn timing(&self, tcp_user_timeout_ms: u64) -> Timing {
        Timing {
            tcp_user_timeout_ms,
            tcp_keepalive_idle_s: 2,
            tcp_keepalive_interval_s: 1,
            tcp_keepalive_probes: 10,
            connect_timeout_ms: self.config.timing.connect_timeout_ms.max(2_000),
            ..self.config.timing.clone()
        }
    }

    /// Carries one connection to an entrance. Its caller learns of an error only by the end of the connection.
    async fn enter(
        self: Arc<Self>,
        mut caller: TcpStream,
        from: SocketAddrV4,
        address: SocketAddrV4,
    ) -> io::Result<()> {
        let entrance = locked(&self.entrances)
            .get(&address)
            .cloned()
            .ok_or(io::ErrorKind::NotFound)?;
        let uid = connections::Socket::user_of(from, address)?;
        if uid != rustix::process::geteuid().as_raw() && Some(uid) != entrance.uid {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        caller.set_nodelay(true)?;
        let opened = Arc::clone(&self).call_exit(&entrance).await;
        if entrance.destination == Destination::Trial {
            return caller
                .write_all(&serde_json::to_vec(&opened.map(drop))?)
                .await;
        }
        let (stream, peer) = opened.map_err(io::Error::other)?;
        tokio::select! {
            ended = carry(caller, stream) => ended,
            () = self.members.dismissed(&peer) => Ok(()),
        }
    }

    async fn call_exit(
        self: Arc<Self>,
        entrance: &Entrance,
    ) -> Result<(impl Connection + use<>, Named), String> {
        let identity = self
            .config
            .identity_files()
            .identity()
            .map_err(|error| error.to_string())?;
        let connector = Connector::new(&identity, &self.timing(SILENT_HOST_MS))
            .map_err(|error| error.to_string())?;
        let mut calls = JoinSet::new();
        for (place, host) in (0..).zip(entrance.hosts.clone()) {
            let (connector, node, port) = (connector.clone(), entrance.node.clone(), entrance.port);
            calls.spawn(async move {
                sleep(NEXT_ADDRESS * place).await;
                let mut last = format!("{host} has no address");
                for address in lookup_host((&*host, port))
                    .await
                    .map_err(|error| format!("{host}: {error}"))?
                {
                    match connector
                        .connect_stream(&Target {
                            address,
                            node: &node,
                            from: None,
                        })
                        .await
                    {
                        Ok(opened) => return Ok(opened),
                        Err(error) => last = error.to_string(),
                    }
                }
                Err(last)
            });
        }
        let mut result = Err("its address is not known".to_owned());
        while result.is_err()
            && let Some(Ok(next)) = calls.join_next().await
        {
            result = next;
        }
        let (stream, peer) = result?;
        self.members
            .check(&peer)
            .map_err(|error| error.to_string())?;
        let mut stream = Box::pin(stream);
        let opening = async {
            let greeting: Result<(), String> = receive(&mut stream).await?;
            if greeting.is_err() {
                return Ok(greeting);
            }
            send(&mut stream, &(&self.call.id, entrance.destination)).await?;
            receive(&mut stream).await
        };
        opening
            .await
            .map_err(|error: io::Error| error.to_string())??;
        Ok((stream, peer))
    }

    /// Carries one connection to the exit.
    async fn leave(self: Arc<Self>, mut caller: PeerStream) -> io::Result<()> {
        let info = caller.connect_info();
        let admitted = self
            .members
            .check(&info.named)
            .map_err(|error| error.to_string());
        send(&mut caller, &admitted).await?;
        admitted.map_err(io::Error::other)?;
        let (id, destination): (String, Destination) = receive(&mut caller).await?;
        let exit = locked(&self.exit)
            .as_ref()
            .map(|(it, _)| it.clone())
            .ok_or(io::ErrorKind::NotFound)?;
        let opened: io::Result<Option<Box<dyn Connection>>> = match destination {
            _ if id != self.call.id => Err(io::Error::other(format!(
                "port {} belongs to {}",
                exit.port, self.call.id
            ))),
            Destination::Trial => Ok(None),
            _ if self.crash_note.exists() => Err(io::Error::other("the server has crashed")),
            Destination::Port(port) if exit.targets.contains(&port) => {
                let mut address = info.local;
                address.set_ip(address.ip().to_canonical());
                address.set_port(port);
                let stream = TcpStream::connect(address).await;
                stream.and_then(|it| it.set_nodelay(true).map(|()| Some(Box::new(it) as _)))
            }
            Destination::Agent if !info.named.is_remote() => self
                .spawn_answerer(exit.call)
                .map(|it| Some(Box::new(it) as _)),
            _ => Err(io::Error::other("the tunnel does not lead there")),
        };
        send(
            &mut caller,
            &opened.as_ref().map(drop).map_err(ToString::to_string),
        )
        .await?;
        match opened? {
            Some(server) => carry(caller, server).await,
            None => Ok(()),
        }
    }

    /// The process ends with its input.
    fn spawn_answerer(&self, sent: call::Sent) -> io::Result<impl Connection + use<>> {
        let (own, other) = std::os::unix::net::UnixStream::pair()?;
        let mut command = Command::new(&self.program);
        programs::in_background(&mut command, self.agent, comparison::ANSWER)
            .envs(self.call.with(sent).variables());
        command.stdin(Stdio::from(std::os::fd::OwnedFd::from(other)));
        let mut child = tokio::process::Command::from(command).spawn()?;
        tokio::spawn(async move { child.wait().await });
        own.set_nonblocking(true)?;
        tokio::net::UnixStream::from_std(own)
    }
}

trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

async fn carry(mut one: impl Connection, mut other: impl Connection) -> io::Result<()> {
    copy_bidirectional_with_sizes(&mut one, &mut other, BUFFER_BYTES, BUFFER_BYTES)
        .await
        .map(drop)
}

/// Each of the first words is JSON after its length.
async fn send(stream: &mut impl Connection, words: &impl Serialize) -> io::Result<()> {
    let json = serde_json::to_vec(words)?;
    let length = u16::try_from(json.len()).map_err(io::Error::other)?;
    stream
        .write_all(&[&length.to_be_bytes()[..], &json].concat())
        .await?;
    stream.flush().await
}

async fn receive<T: DeserializeOwned>(stream: &mut impl Connection) -> io::Result<T> {
    let reading = async {
        let mut json = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut json).await?;
        Ok(serde_json::from_slice(&json)?)
    };
    timeout(OPENING, reading).await?
}
