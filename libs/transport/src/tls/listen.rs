//! The server's side of TLS: accepts connections, authenticates them in separate tasks, and passes them to tonic.

use super::{
    Ending,
    standing::Standing,
    verify::{self, Callers},
    watched::Watched,
};
use crate::{
    config::Timing,
    door::{Arrival, Door, Place, Places},
    identity::{self, Identity, Named, Renewable},
    log::Throttle,
    members::{Members, NotAMember},
    net::{Network, Stream},
};
use rustix::io::Errno;
use rustls::ServerConfig;
use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    pin::Pin,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpSocket},
    sync::{mpsc, watch},
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tonic::{Extensions, Status, transport::server::Connected};

/// Maximum number of simultaneous handshakes with one address; several members may share one.
const HANDSHAKES_EACH: usize = 32;

/// The same for all addresses of members together. Nobody else can take these places.
const HANDSHAKES_OF_MEMBERS: usize = 128;

/// The same for all other addresses together.
const HANDSHAKES_OF_STRANGERS: usize = 64;

/// Maximum number of open connections from one address whose caller is not a member.
const STRANGERS_EACH: usize = 8;

/// The same for all addresses together.
const STRANGERS: usize = 32;

/// Pause between two attempts to listen on an address that this host lacks.
const LISTEN_AGAIN: Duration = Duration::from_secs(1);

/// Why a port cannot be listened on.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    /// The kernel refused.
    #[error("cannot listen on {address}: {source}")]
    Bind {
        /// The address.
        address: SocketAddr,
        /// The error.
        source: io::Error,
    },
    /// The identity cannot be used.
    #[error("cannot listen without a usable identity: {0}")]
    Identity(#[from] rustls::Error),
}

/// The node at the other end of an accepted connection; tonic adds it to the extensions of every
/// request.
#[derive(Clone, Debug)]
pub struct PeerInfo {
    /// The names in its certificate; empty on the join port for callers that have none yet. Whether the node is a
    /// member must be checked separately at every call ([`crate::members`]).
    pub named: Named,
    /// Its address.
    pub remote: SocketAddr,
    /// The local address it connected to, which identifies the link.
    pub local: SocketAddr,
    /// How the connection ended, if it has.
    pub ending: watch::Receiver<Ending>,
}

/// Returns the authenticated peer of a request.
///
/// # Errors
/// UNAUTHENTICATED if the request did not come over a [`PeerListener`].
pub fn peer(extensions: &Extensions) -> Result<&PeerInfo, Status> {
    extensions
        .get::<PeerInfo>()
        .ok_or_else(|| Status::unauthenticated("the caller was not authenticated by a certificate"))
}

/// Yields accepted, authenticated connections, for tonic's `serve_with_incoming`.
#[derive(Debug)]
pub struct PeerListener {
    incoming: mpsc::Receiver<PeerStream>,
    addresses: Vec<SocketAddr>,
    _accepting: JoinSet<()>,
}

impl PeerListener {
    /// Listens on these addresses. Must be called within a tokio runtime. Listening stops when this is dropped; accepted
    /// connections stay open. Only the join service may be offered to [`Callers::Newcomers`].
    ///
    /// # Errors
    /// An address is in use or forbidden, or this host has none of them. Others that it does not have yet are tried again.
    pub fn bind(
        network: &dyn Network,
        addresses: &[SocketAddr],
        callers: Callers,
        identity: &Identity,
        members: &Members,
        timing: &Timing,
    ) -> Result<Self, ListenError> {
        let (done, incoming) = mpsc::channel(16);
        let shaker = Arc::new(Shaker {
            identity: Renewable::new(identity),
            config: Mutex::default(),
            timing: timing.clone(),
            callers,
            members: members.clone(),
            member_handshakes: Places::new(HANDSHAKES_EACH, HANDSHAKES_OF_MEMBERS),
            stranger_handshakes: Places::new(HANDSHAKES_EACH, HANDSHAKES_OF_STRANGERS),
            stranger_connections: Places::new(STRANGERS_EACH, STRANGERS),
            log: Throttle::default(),
            done,
        });
        shaker.config()?;
        let mut accepting = JoinSet::new();
        let mut bound = Vec::new();
        let mut missing = Vec::new();
        for &address in addresses {
            match network.listen(address) {
                Ok(listener) => {
                    bound.push(listener.local_addr().unwrap_or(address));
                    let door = Door::new(listener, members.clone(), timing);
                    accepting.spawn(accept(door, shaker.clone()));
                }
                Err(error) if is_missing(&error) => missing.push((address, error)),
                Err(source) => return Err(ListenError::Bind { address, source }),
            }
        }
        for (address, source) in missing {
            if bound.is_empty() {
                return Err(ListenError::Bind { address, source });
            }
            tracing::warn!(
                "cannot listen on {address}: {source}; using the other links until that works"
            );
            accepting.spawn(accept_later(address, shaker.clone()));
        }
        Ok(Self {
            incoming,
            addresses: bound,
            _accepting: accepting,
        })
    }

    /// Returns the addresses it listens on (with the port chosen by the kernel if port 0 was given).
    #[must_use]
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }
}

impl tokio_stream::Stream for PeerListener {
    type Item = io::Result<PeerStream>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.incoming.poll_recv(cx).map(|stream| stream.map(Ok))
    }
}

/// Listens on an address, even if its link is not up yet. Does not check who connects, so it is only
/// for ports where accepting a connection is the whole answer.
///
/// # Errors
/// The kernel refuses.
pub(crate) fn listen_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    // The link may come up after the daemon, so allow listening on its address before that.
    // The option applies to both families, and to an IPv6 address that is still tentative.
    nix::sys::socket::setsockopt(&socket, nix::sys::socket::sockopt::IpFreebind, &true)?;
    socket.bind(address)?;
    socket.listen(1024)
}

/// Returns whether the error says that this host lacks the address, its interface or its whole family.
fn is_missing(error: &io::Error) -> bool {
    let missing = [Errno::ADDRNOTAVAIL, Errno::AFNOSUPPORT, Errno::NODEV];
    Errno::from_io_error(error).is_some_and(|errno| missing.contains(&errno))
}

/// Listens on an address as soon as the kernel can. Only its network lacks addresses.
async fn accept_later(address: SocketAddr, shaker: Arc<Shaker>) {
    let listener = loop {
        sleep(LISTEN_AGAIN).await;
        if let Ok(listener) = listen_tcp(address) {
            break Box::new(listener);
        }
    };
    tracing::info!("listening on {address} now");
    let door = Door::new(listener, shaker.members.clone(), &shaker.timing);
    accept(door, shaker).await;
}

async fn accept(mut door: Door, shaker: Arc<Shaker>) {
    loop {
        let arrival = door.next().await;
        let places = match arrival.is_known {
            true => &shaker.member_handshakes,
            false => &shaker.stranger_handshakes,
        };
        let place = places.take(arrival.remote.ip());
        tokio::spawn(shaker.clone().welcome(arrival, place));
        // A connection that has lost its place is closed before the next one is accepted.
        tokio::task::yield_now().await;
    }
}

/// The last configuration, and what it was made for.
type LastConfig = (Arc<Identity>, Callers, Arc<ServerConfig>);

/// Does the handshakes of one port.
struct Shaker {
    identity: Renewable,
    config: Mutex<Option<LastConfig>>,
    timing: Timing,
    callers: Callers,
    members: Members,
    member_handshakes: Places,
    stranger_handshakes: Places,
    /// Places for connections whose caller turned out not to be a member.
    stranger_connections: Places,
    log: Throttle,
    done: mpsc::Sender<PeerStream>,
}

impl Shaker {
    async fn welcome(self: Arc<Self>, arrival: Arrival, place: Place) {
        let Arrival { stream, remote, .. } = arrival;
        let limit_ms = self.timing.handshake_timeout_ms;
        let shaking = timeout(Duration::from_millis(limit_ms), self.shake(stream, remote));
        let shaken = tokio::select! {
            biased;
            () = place.lost() => Err("too many handshakes are unfinished".to_owned()),
            shaken = shaking => shaken.unwrap_or_else(|_| Err(format!("no TLS handshake within {limit_ms} ms"))),
        };
        match shaken {
            Ok(Some(stream)) => {
                // This fails only if the listener is gone; the connection is then closed too.
                let _ = self.done.send(stream).await;
            }
            Ok(None) => {}
            Err(reason) => {
                let from = remote.ip();
                self.log
                    .warn(&format!("connection from {from} refused: {reason}"));
            }
        }
    }

    /// Returns `None` if somebody only probed whether this host is up (see `probe_tcp`).
    async fn shake(
        &self,
        mut tcp: Box<dyn Stream>,
        remote: SocketAddr,
    ) -> Result<Option<PeerStream>, String> {
        if poll_fn(|cx| tcp.poll_peek(cx)).await.unwrap_or(0) == 0 {
            return Ok(None);
        }
        let local = tcp.local_addr().map_err(|e| e.to_string())?;
        tcp.tune(&self.timing).map_err(|e| e.to_string())?;
        let acceptor = TlsAcceptor::from(self.config().map_err(|e| e.to_string())?);
        let tls = acceptor.accept(tcp).await.map_err(|e| verify::reason(&e))?;
        let named = self.named(&tls)?;
        let standing = self.standing(&named, remote);
        let (inner, ending) = Watched::new(tls);
        let info = PeerInfo {
            named,
            remote,
            local,
            ending,
        };
        Ok(Some(PeerStream {
            inner,
            info,
            standing,
        }))
    }

    /// Returns the configuration for the next handshake: keys are renewed, and tokens come and go.
    fn config(&self) -> Result<Arc<ServerConfig>, rustls::Error> {
        let identity = self.identity.get();
        let callers = match self.callers {
            Callers::Newcomers if self.members.expects_newcomers() => Callers::Newcomers,
            _ => Callers::Members,
        };
        let mut last = self.config.lock().unwrap_or_else(PoisonError::into_inner);
        match &*last {
            Some((of, to, config)) if Arc::ptr_eq(of, &identity) && *to == callers => {
                Ok(config.clone())
            }
            _ => {
                let config = Arc::new(verify::server(&identity, callers)?);
                *last = Some((identity, callers, config.clone()));
                Ok(config)
            }
        }
    }

    fn standing(&self, named: &Named, remote: SocketAddr) -> Standing {
        let stranger = |limit_ms| {
            let place = self.stranger_connections.take(remote.ip());
            Standing::stranger(place, Duration::from_millis(limit_ms))
        };
        if named.node.is_empty() {
            return stranger(self.timing.join_timeout_ms);
        }
        let notice_ms = self.timing.handshake_timeout_ms;
        match self.members.check(named) {
            // Calls are refused until the list is known, and the connection is judged then.
            Ok(()) | Err(NotAMember::Starting) => {
                self.members.called_from(remote.ip(), named);
                let notice = Duration::from_millis(notice_ms);
                Standing::member(self.members.clone(), named.clone(), notice)
            }
            Err(_) => stranger(notice_ms),
        }
    }

    fn named(&self, tls: &TlsStream<Box<dyn Stream>>) -> Result<Named, String> {
        let certificates = tls.get_ref().1.peer_certificates();
        match (self.callers, certificates.and_then(|c| c.first())) {
            (Callers::Members, None) => Err("it presented no certificate: not a member".to_owned()),
            (_, Some(certificate)) => identity::named(certificate),
            (Callers::Newcomers, None) => Ok(Named::default()),
        }
    }
}

/// One accepted connection. It ends by itself if its caller is not a member, or no longer.
#[derive(Debug)]
pub struct PeerStream {
    inner: Watched<TlsStream<Box<dyn Stream>>>,
    info: PeerInfo,
    standing: Standing,
}

impl Connected for PeerStream {
    type ConnectInfo = PeerInfo;

    fn connect_info(&self) -> PeerInfo {
        self.info.clone()
    }
}

impl AsyncRead for PeerStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.standing.check(cx)?;
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.inner).poll_read(cx, buf))?;
        self.standing.received(buf.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.standing.check(cx)?;
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.standing.check(cx)?;
        Pin::new(&mut self.inner).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.standing.check(cx)?;
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.standing.check(cx)?;
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
