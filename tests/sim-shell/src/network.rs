//! The network of a simulated machine: turmoil's, plus the behaviour of real TCP. When a link is cut, connections are silent
//! rather than refused. Data in transit arrives after the cut, as with retransmissions. A connection that is silent for too long
//! times out at both ends. A link can also be cut in one direction: then nothing arrives in that direction, and no new connection
//! is possible in either.
//!
//! A machine has three addresses in turmoil's network, one for each program that can end on its own: crmd, the fencing daemon,
//! and the supervisor.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker, ready},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Sleep, sleep},
};
use transport::{
    config::{Ports, Timing},
    net::{Listener, Network, Stream},
};

/// Interval between attempts to connect over a link that is cut in one direction.
const KNOCK: Duration = Duration::from_millis(20);

/// The most bytes of one connection that a narrow link carries before another has its turn.
const TURN: usize = 4_096;

/// Number of a machine, starting at 0.
pub type MachineId = usize;

/// Returns the address of a machine's crmd, which the other members know.
#[must_use]
pub fn address(machine: MachineId) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, machine as u8 + 1).into()
}

/// Returns the address of its fencing daemon.
#[must_use]
pub(crate) fn stonithd_address(machine: MachineId) -> IpAddr {
    Ipv4Addr::new(10, 0, 1, machine as u8 + 1).into()
}

/// Returns the address of its supervisor.
#[must_use]
pub(crate) fn supervisor_address(machine: MachineId) -> IpAddr {
    Ipv4Addr::new(10, 0, 3, machine as u8 + 1).into()
}

/// Returns all three addresses.
#[must_use]
pub fn addresses(machine: MachineId) -> [IpAddr; 3] {
    [
        address(machine),
        stonithd_address(machine),
        supervisor_address(machine),
    ]
}

/// Returns the turmoil address that serves this address and port of a machine.
fn place(address: SocketAddr) -> SocketAddr {
    let ports = Ports::default();
    let of = machine(address.ip());
    match address.port() {
        port if port == ports.stonithd => SocketAddr::new(stonithd_address(of), port),
        port if port == ports.witness => SocketAddr::new(supervisor_address(of), port),
        _ => address,
    }
}

fn machine(address: IpAddr) -> MachineId {
    match address {
        IpAddr::V4(v4) => usize::from(v4.octets()[3]).saturating_sub(1),
        IpAddr::V6(_) => 0,
    }
}

/// State that all connections share. Clones refer to the same state.
#[derive(Clone, Debug, Default)]
pub struct Wires(Arc<Mutex<Everything>>);

#[derive(Debug, Default)]
struct Everything {
    wires: Vec<Weak<Wire>>,
    /// Directions from one machine to another that are cut.
    cut: BTreeSet<(MachineId, MachineId)>,
    /// The bytes that a machine can send in a second, if its link is narrow.
    rate: Option<u32>,
    /// Until when each machine's link is taken.
    taken: BTreeMap<MachineId, Duration>,
}

/// One end of a connection.
#[derive(Debug)]
struct Wire {
    machines: (MachineId, MachineId),
    broken: AtomicBool,
    /// Whether nothing arrives at this end.
    deaf: AtomicBool,
    waiting: Mutex<Vec<Waker>>,
}

impl Wire {
    fn wake(&self) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.drain(..).for_each(Waker::wake);
    }
}

impl Wires {
    /// Ends every connection between two machines after a cut that was longer than TCP's user timeout.
    pub(crate) fn time_out(&self, a: MachineId, b: MachineId) {
        for wire in self.open() {
            if wire.machines == (a, b) || wire.machines == (b, a) {
                wire.broken.store(true, Ordering::SeqCst);
                wire.wake();
            }
        }
    }

    /// Cuts or restores the direction from one machine to another.
    pub(crate) fn cut_one_way(&self, from: MachineId, to: MachineId, cut: bool) {
        match cut {
            true => self.all().cut.insert((from, to)),
            false => self.all().cut.remove(&(from, to)),
        };
        for wire in self.open() {
            if wire.machines == (to, from) {
                wire.deaf.store(cut, Ordering::SeqCst);
                wire.wake();
            }
        }
    }

    /// Lets every machine send only so many bytes in a second.
    pub fn narrow(&self, rate: u32) {
        self.all().rate = Some(rate);
    }

    /// Returns whether the links are narrow.
    #[must_use]
    pub(crate) fn are_narrow(&self) -> bool {
        self.all().rate.is_some()
    }

    /// Takes a turn on a machine's link, if that is narrow. Returns how many of these bytes it carries, and how long until then.
    fn take_turn(&self, from: MachineId, bytes: usize) -> Option<(usize, Duration)> {
        let mut all = self.all();
        let (rate, now, bytes) = (all.rate?, turmoil::sim_elapsed()?, bytes.min(TURN));
        let taken = all.taken.entry(from).or_default();
        let begins = now.max(*taken);
        *taken = begins + Duration::from_secs(bytes as u64) / rate;
        Some((bytes, begins - now))
    }

    /// Returns every direction that is cut.
    #[must_use]
    pub(crate) fn one_way_cuts(&self) -> Vec<(MachineId, MachineId)> {
        self.all().cut.iter().copied().collect()
    }

    /// Returns whether a connection can be established, which needs both directions.
    #[must_use]
    pub(crate) fn both_ways(&self, a: MachineId, b: MachineId) -> bool {
        let all = self.all();
        !all.cut.contains(&(a, b)) && !all.cut.contains(&(b, a))
    }

    fn add(&self, machines: (MachineId, MachineId)) -> Arc<Wire> {
        let mut all = self.all();
        let wire = Arc::new(Wire {
            machines,
            broken: AtomicBool::new(false),
            deaf: AtomicBool::new(all.cut.contains(&(machines.1, machines.0))),
            waiting: Mutex::default(),
        });
        all.wires.retain(|w| w.strong_count() > 0);
        all.wires.push(Arc::downgrade(&wire));
        wire
    }

    fn open(&self) -> Vec<Arc<Wire>> {
        self.all().wires.iter().filter_map(Weak::upgrade).collect()
    }

    fn all(&self) -> MutexGuard<'_, Everything> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The network as seen by one machine's programs.
#[derive(Clone, Debug)]
pub(crate) struct SimulatedNetwork {
    own: MachineId,
    wires: Wires,
}

impl SimulatedNetwork {
    /// Creates the network of this machine.
    #[must_use]
    pub(crate) fn new(own: MachineId, wires: Wires) -> Self {
        Self { own, wires }
    }

    fn connection(&self, inner: turmoil::net::TcpStream, other: MachineId) -> Box<dyn Stream> {
        Box::new(Connection {
            inner,
            wire: self.wires.add((self.own, other)),
            wires: self.wires.clone(),
            turn: None,
        })
    }
}

#[tonic::async_trait]
impl Network for SimulatedNetwork {
    async fn connect(
        &self,
        address: SocketAddr,
        _from: Option<IpAddr>,
    ) -> io::Result<Box<dyn Stream>> {
        let other = machine(address.ip());
        while !self.wires.both_ways(self.own, other) {
            sleep(KNOCK).await;
        }
        let inner = turmoil::net::TcpStream::connect(place(address)).await?;
        Ok(self.connection(inner, other))
    }

    fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let any = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port());
        // turmoil's bind completes at once.
        let bound = futures::FutureExt::now_or_never(turmoil::net::TcpListener::bind(any));
        let inner = bound.unwrap_or_else(|| Err(io::ErrorKind::WouldBlock.into()))?;
        let network = self.clone();
        Ok(Box::new(Port {
            inner,
            address,
            network,
        }))
    }
}

struct Port {
    inner: turmoil::net::TcpListener,
    address: SocketAddr,
    network: SimulatedNetwork,
}

impl std::fmt::Debug for Port {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Port").field(&self.address).finish()
    }
}

#[tonic::async_trait]
impl Listener for Port {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }

    async fn accept(&self) -> io::Result<(Box<dyn Stream>, SocketAddr)> {
        let (inner, remote) = self.inner.accept().await?;
        let stream = self.network.connection(inner, machine(remote.ip()));
        Ok((stream, remote))
    }
}

#[derive(Debug)]
struct Connection {
    inner: turmoil::net::TcpStream,
    wire: Arc<Wire>,
    wires: Wires,
    /// The turn on a narrow link that it waits for, and the bytes that it may send then.
    turn: Option<(usize, Pin<Box<Sleep>>)>,
}

impl Connection {
    /// Fails if the connection has timed out; otherwise registers the task to be woken when that happens.
    fn whole(&self, cx: &Context<'_>) -> io::Result<()> {
        if self.wire.broken.load(Ordering::SeqCst) {
            let reason = "no acknowledgement of what was sent";
            return Err(io::Error::new(io::ErrorKind::TimedOut, reason));
        }
        let waiting = &self.wire.waiting;
        let mut waiting = waiting.lock().unwrap_or_else(PoisonError::into_inner);
        if !waiting.iter().any(|w| w.will_wake(cx.waker())) {
            waiting.push(cx.waker().clone());
        }
        Ok(())
    }

    /// Like [`Self::whole`], but pending while nothing arrives from the other end.
    fn poll_hears(&self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        self.whole(cx)?;
        match self.wire.deaf.load(Ordering::SeqCst) {
            true => Poll::Pending,
            false => Poll::Ready(Ok(())),
        }
    }
}

impl Stream for Connection {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }

    fn poll_peek(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        ready!(self.poll_hears(cx))?;
        let mut byte = [0];
        let peeked = ready!(self.inner.poll_peek(cx, &mut ReadBuf::new(&mut byte)));
        Poll::Ready(peeked)
    }

    fn tune(&self, _timing: &Timing) -> io::Result<()> {
        Ok(())
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_hears(cx))?;
        Pin::new(&mut self.inner).poll_read(cx, buf)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.whole(cx)?;
        if self.turn.is_none() {
            let turn = self.wires.take_turn(self.wire.machines.0, buf.len());
            self.turn = turn.map(|(bytes, wait)| (bytes, Box::pin(sleep(wait))));
        }
        let mut most = buf.len();
        if let Some((bytes, wait)) = &mut self.turn {
            ready!(wait.as_mut().poll(cx));
            most = most.min(*bytes);
        }
        let written = ready!(Pin::new(&mut self.inner).poll_write(cx, &buf[..most]));
        self.turn = None;
        Poll::Ready(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
