//! The relay's duty for Redis: it takes the clients in place of the server, and passes an answer on only once the
//! [barrier](super::barrier) has let it. It never reads what passes, so it works with TLS and with every command.
//!
//! ```text
//! client ──► the relay, at an address of the node or of the service ──► the server, on loopback
//! ```
//!
//! An answer that was read from a primary must never be sent without the barrier. So the end of that role ends all connections.

use super::{
    barrier::{self, Access, Awaited},
    bind::Route,
    instance::Instance,
    rules::standing::SILENT_S,
};
use crate::{
    call::Call,
    replicated::{
        log,
        relay::{Duty, crash_note, locked},
    },
    scratch::{self, now_ms},
};
use nix::sys::socket::{setsockopt, sockopt::IpBindAddressNoPort};
use process::remains::Process;
use replication::Nodes;
use serde::{Deserialize, Serialize};
use socket2::{SockRef, TcpKeepalive};
use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    io,
    net::SocketAddr,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpListener, TcpSocket, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    runtime::{Builder, Runtime},
    sync::{mpsc, oneshot, watch},
    task::{JoinHandle, JoinSet},
    time::{sleep, timeout},
};

/// A connection's buffer grows while reads fill it, because each piece of an answer waits for the replicas by itself.
const LEAST_BYTES: usize = 2 << 10;
const MOST_BYTES: usize = 4 << 20;
const BACKLOG: u32 = 4_096;
/// The default of Redis for `tcp-keepalive`.
const KEEPALIVE: Duration = Duration::from_secs(300);
/// How soon the relay gives up the addresses of a server that has ended, and tries again after a lack of descriptors.
const TICK: Duration = Duration::from_millis(50);
/// How long a demotion waits for the answers that are on their way.
const DRAINING: Duration = Duration::from_millis(300);
/// A replica that has kept an answer waiting for so long is overdue.
const OVERDUE_MS: u64 = SILENT_S * 1_000;
/// The barrier has so long to get a new connection to the server.
const LASTING_MS: u64 = 1_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Order {
    pub(super) server: Process,
    /// It is given if a server that is started by hand would miss writes after a crash. Only a crash leaves that file.
    pub(super) pid_file: Option<PathBuf>,
    /// Where the relay takes clients. The node need not have these addresses yet.
    pub(super) listens: BTreeSet<SocketAddr>,
    pub(super) route: Route,
    pub(super) access: Access,
    /// The replicas that answers wait for. It is absent unless the server is the primary, or is about to be.
    pub(super) awaited: Option<Awaited>,
    /// No more commands are passed on, so that a demotion leaves no client without the answer to a write.
    pub(super) is_draining: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Status {
    /// Why the relay does not listen at one of its addresses.
    pub(super) deafness: Option<String>,
    /// Why the relay cannot find out what the replicas have.
    pub(super) trouble: Option<String>,
    pub(super) overdue: Nodes,
}

pub(crate) struct Proxy {
    session: Option<Session>,
    crash_note: PathBuf,
}

/// The work for one server, until that ends or is demoted. Dropping the runtime closes every socket.
struct Session {
    runtime: Runtime,
    shared: Arc<Shared>,
    listeners: BTreeMap<SocketAddr, JoinHandle<()>>,
}

/// What the tasks of a session share. They all run in one thread.
pub(super) struct Shared {
    pub(super) order: watch::Sender<Order>,
    /// Each answer that waits sends the barrier the means to release it.
    waiting: mpsc::UnboundedSender<oneshot::Sender<()>>,
    /// The connections whose answers wait.
    connections: Mutex<JoinSet<io::Result<()>>>,
    /// Since when the barrier has not worked, and why.
    pub(super) trouble: Mutex<Option<(u64, String)>>,
    /// Since when the oldest answer has waited, and for whom.
    pub(super) lagging: Mutex<Option<(u64, Nodes)>>,
}

impl Duty for Proxy {
    type Order = Order;
    type Status = Status;

    fn new(call: &Call) -> Self {
        Self {
            session: None,
            crash_note: crash_note::<Instance>(call),
        }
    }

    fn obey(&mut self, order: Option<&Order>) -> Status {
        self.session
            .take_if(|it| !order.is_some_and(|new| it.fits(new)));
        let Some(order) = order.filter(|it| it.server.is_alive()) else {
            return Status::default();
        };
        match self
            .session
            .take()
            .map_or_else(|| Session::begin(order, self.crash_note.clone()), Ok)
        {
            Ok(session) => self.session.insert(session).follow(order),
            Err(error) => Status {
                deafness: Some(error.to_string()),
                ..Status::default()
            },
        }
    }

    fn is_blocking(&self) -> bool {
        self.session.as_ref().is_some_and(|Session { shared, .. }| {
            after(LASTING_MS, &shared.lagging).is_some()
                || after(LASTING_MS, &shared.trouble).is_some()
        })
    }
}

impl Session {
    fn begin(order: &Order, crash_note: PathBuf) -> io::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let (waiting, answers) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared {
            order: watch::Sender::new(order.clone()),
            waiting,
            connections: Mutex::default(),
            trouble: Mutex::default(),
            lagging: Mutex::default(),
        });
        let (own, server) = (Arc::clone(&shared), order.server);
        runtime.spawn(async move {
            // Only this task looks at the process. The listeners end when the barrier has.
            let barrier = tokio::spawn(barrier::run(Arc::clone(&own), answers));
            while server.is_alive() && !barrier.is_finished() {
                sleep(TICK).await;
            }
            barrier.abort();
            own.end_connections();
            if !server.is_alive() && own.order.borrow().pid_file.iter().any(|it| it.exists()) {
                log(scratch::write(&crash_note, &server));
            }
        });
        Ok(Self {
            runtime,
            shared,
            listeners: BTreeMap::new(),
        })
    }

    fn fits(&self, new: &Order) -> bool {
        let old = self.shared.order.borrow();
        let is_demoted = old.awaited.is_some() && new.awaited.is_none();
        old.server == new.server && !is_demoted && !self.shared.waiting.is_closed()
    }

    fn follow(&mut self, order: &Order) -> Status {
        let shared = &self.shared;
        if *shared.order.borrow() != *order {
            shared.order.send_replace(order.clone());
        }
        let gone = self
            .listeners
            .extract_if(.., |at, _| !order.listens.contains(at));
        gone.for_each(|(_, task)| task.abort());
        let (_inside, mut deafness) = (self.runtime.enter(), None);
        for address in &order.listens {
            if !self.listeners.contains_key(address) {
                match listen(*address) {
                    Ok(listener) => {
                        let task = tokio::spawn(accept(Arc::clone(shared), listener));
                        self.listeners.insert(*address, task);
                    }
                    Err(error) => deafness = Some(format!("cannot listen on {address}: {error}")),
                }
            }
        }
        if order.is_draining {
            // The server runs the last commands during the first round, and the second one releases their answers.
            let rounds = async { [shared.pass().await, shared.pass().await] };
            let _ = self.runtime.block_on(timeout(DRAINING, rounds));
        }
        Status {
            deafness,
            trouble: after(LASTING_MS, &shared.trouble),
            overdue: after(OVERDUE_MS, &shared.lagging).unwrap_or_default(),
        }
    }
}

/// Returns what has been so for this long.
fn after<T: Clone>(ms: u64, noted: &Mutex<Option<(u64, T)>>) -> Option<T> {
    let (since_ms, what) = locked(noted).clone()?;
    (now_ms() >= since_ms + ms).then_some(what)
}

impl Shared {
    /// Ends the connections whose answers wait. What they have not been sent yet is never sent.
    pub(super) fn end_connections(&self) {
        locked(&self.connections).abort_all();
    }

    /// Returns once the awaited replicas have every write that the server has made so far.
    async fn pass(&self) -> io::Result<()> {
        if self.order.borrow().awaited.iter().all(Awaited::is_empty) {
            return Ok(());
        }
        let (release, released) = oneshot::channel();
        // If the barrier has ended, this drops `release`.
        let _ = self.waiting.send(release);
        released.await.map_err(io::Error::other)
    }

    async fn admit(&self) -> io::Result<()> {
        if self.order.borrow().is_draining {
            let mut orders = self.order.subscribe();
            let resumed = orders.wait_for(|it| !it.is_draining).await;
            resumed.map_err(io::Error::other)?;
        }
        Ok(())
    }
}

fn socket_for(address: SocketAddr) -> io::Result<TcpSocket> {
    match address {
        SocketAddr::V4(_) => TcpSocket::new_v4(),
        SocketAddr::V6(_) => TcpSocket::new_v6(),
    }
}

/// The connections inherit the options.
fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = socket_for(address)?;
    let options = SockRef::from(&socket);
    // This option also applies to IPv6.
    options.set_freebind_v4(true)?;
    options.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE))?;
    socket.set_nodelay(true)?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

async fn accept(shared: Arc<Shared>, listener: TcpListener) {
    loop {
        let accepted = tokio::select! {
            biased;
            () = shared.waiting.closed() => return,
            accepted = listener.accept() => accepted,
        };
        let Ok((client, from)) = accepted else {
            sleep(TICK).await;
            continue;
        };
        let Ok(called) = client.local_addr() else {
            continue;
        };
        let is_held = shared.order.borrow().route.is_held(from.ip(), called.ip());
        let connection = carry(Arc::clone(&shared), client, called, is_held);
        if is_held {
            let mut all = locked(&shared.connections);
            while all.try_join_next().is_some() {}
            all.spawn(connection);
        } else {
            tokio::spawn(connection);
        }
    }
}

/// A connection that is not held may be the replication, which must go on until the end of a demotion.
async fn carry(
    shared: Arc<Shared>,
    mut client: TcpStream,
    called: SocketAddr,
    is_held: bool,
) -> io::Result<()> {
    let (source, target) = shared.order.borrow().route.ends(called);
    let socket = socket_for(source)?;
    // The port is then chosen with the whole connection in view, so short connections do not use up the ports.
    setsockopt(&socket, IpBindAddressNoPort, &true)?;
    socket.set_nodelay(true)?;
    socket.bind(source)?;
    let mut server = socket.connect(target).await?;
    let (from_client, mut to_client) = client.split();
    let (from_server, mut to_server) = server.split();
    let commands = async {
        // The last answers may still come, whichever side has ended.
        let _ = copy(
            from_client,
            &mut to_server,
            is_held.then_some(|| shared.admit()),
        )
        .await;
        let _ = to_server.shutdown().await;
        pending().await
    };
    tokio::select! {
        biased;
        ended = copy(from_server, &mut to_client, is_held.then_some(|| shared.pass())) => ended,
        ended = commands => ended,
    }
}

/// Passes on each piece that has been read once `gate` has returned.
async fn copy<Gate: Future<Output = io::Result<()>>>(
    mut from: ReadHalf<'_>,
    to: &mut WriteHalf<'_>,
    gate: Option<impl Fn() -> Gate>,
) -> io::Result<()> {
    let mut piece = Vec::with_capacity(LEAST_BYTES);
    while from.read_buf(&mut piece).await? > 0 {
        while piece.len() == piece.capacity() && piece.len() < MOST_BYTES {
            piece.reserve(piece.len());
            // The next read meets an error again, or the end.
            let _ = from.try_read_buf(&mut piece);
        }
        if let Some(gate) = &gate {
            gate().await?;
        }
        to.write_all(&piece).await?;
        piece.clear();
        piece.shrink_to(LEAST_BYTES);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
