//! `check-ports`: the check of `setup`, for machines that have neither ssh between them nor Systole installed.
//!
//! Every machine listens and calls. A caller sends its first address, so that each machine knows when it is no longer needed.

use super::{Failure, init::list};
use crate::{
    ports::{self, Closed, firewall},
    progress::Progress,
    report::Report,
};
use clap::Args;
use protocol::lockspaces;
use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    time::{Duration, Instant},
};
use tokio::{
    io::AsyncReadExt as _,
    net::TcpListener,
    sync::mpsc::{self, UnboundedSender},
    task::JoinSet,
    time::{sleep, timeout},
};

/// The pause between two rounds of calls.
const ROUND: Duration = Duration::from_millis(250);

/// The limits for a caller's greeting.
const GREETING: Duration = Duration::from_secs(2);
const GREETING_BYTES: u64 = 64;

/// The first address of a caller, and the port that it has reached.
type Call = (IpAddr, SocketAddr);

#[derive(Debug, Args)]
pub(super) struct CheckPorts {
    /// All machines, this one too. Each is its addresses, separated by commas.
    #[arg(value_name = "ADDRESSES", required = true, num_args = 2.., value_parser = machine)]
    machines: Vec<Machine>,
    /// Use four ports starting with this one instead of 5560 to 5563.
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..=65532))]
    ports: Option<u16>,
    /// Also try port 21065 of the lock manager, on the first addresses. Its port 21064 belongs to the kernel, and is never tried.
    #[arg(long)]
    lock_manager: bool,
    /// How long to wait for the other machines.
    #[arg(long, value_name = "TIME", value_parser = client::values::duration_s, default_value_t = 60)]
    timeout: u64,
}

#[derive(Clone, Debug)]
struct Machine {
    first: IpAddr,
    /// One for each link.
    addresses: Vec<IpAddr>,
}

fn machine(text: &str) -> Result<Machine, String> {
    let address = |it: &str| {
        it.parse()
            .map_err(|_| format!("'{it}' is not an IP address"))
    };
    let addresses: Vec<IpAddr> = text.split(',').map(address).collect::<Result<_, _>>()?;
    let first = *addresses.first().ok_or("expected an address")?;
    Ok(Machine { first, addresses })
}

impl CheckPorts {
    /// The ports of a machine on the links that the other machine has too.
    fn sockets(&self, machine: &Machine, other: &Machine) -> Vec<SocketAddr> {
        let links = machine.addresses.len().min(other.addresses.len());
        let mut sockets = ports::sockets(
            &machine.addresses[..links],
            super::init::ports_from(self.ports),
        );
        sockets.extend(
            self.lock_manager
                .then(|| SocketAddr::new(machine.first, lockspaces::PLOCK_PORT)),
        );
        sockets
    }

    pub(super) async fn run(&self, report: &Report) -> Result<(), Failure> {
        let (own, others): (Vec<&Machine>, Vec<_>) =
            self.machines.iter().partition(|it| ports::is_own(it.first));
        let [own] = own[..] else {
            return Err(
                "exactly one of the arguments must begin with an address of this machine".into(),
            );
        };
        let mut sockets = self.sockets(own, own);
        let (calls, mut heard) = mpsc::unbounded_channel();
        let listeners = ports::listen(sockets.clone()).await?.into_iter();
        let _answering: JoinSet<()> = listeners.map(|it| answer(it, calls.clone())).collect();

        let mut untried = Vec::from_iter(others.iter().flat_map(|it| self.sockets(it, own)));
        let calls_of = |it: &&Machine| {
            let caller = it.first;
            self.sockets(own, it)
                .into_iter()
                .map(move |socket| (caller, socket))
        };
        let mut awaited = BTreeSet::from_iter(others.iter().flat_map(calls_of));
        let (began, greeting) = (Instant::now(), own.first.to_string());
        let progress = Progress::begin("Waiting for the same command on the other machines");
        let closed = loop {
            let closed = ports::unreachable(untried, &greeting).await;
            sleep(ROUND).await;
            while let Ok(call) = heard.try_recv() {
                awaited.remove(&call);
            }
            if closed.is_empty() && awaited.is_empty() || began.elapsed().as_secs() >= self.timeout
            {
                break closed;
            }
            untried = closed.iter().map(|it| it.socket).collect();
        };
        drop(progress);
        if closed.is_empty() && awaited.is_empty() {
            report.line("This machine and the others reach each other on all ports.");
            return Ok(());
        }
        let mut problems = problems(&closed, &awaited);
        if !awaited.is_empty() {
            let peers = Vec::from_iter(others.iter().flat_map(|it| it.addresses.clone()));
            sockets.extend(
                ports::of_lock_manager(own.first)
                    .into_iter()
                    .filter(|_| self.lock_manager),
            );
            let commands = firewall::opening(&sockets, &peers).await.join("\n    ");
            problems.push(format!("to open this machine's firewall:\n    {commands}"));
        }
        let problems = problems.join("\n  ");
        Err(format!("a firewall is in the way, or this command did not run on all machines at once:\n  {problems}").into())
    }
}

async fn answer(listener: TcpListener, calls: UnboundedSender<Call>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ROUND).await;
            continue;
        };
        let (socket, mut greeting) = (stream.local_addr(), String::new());
        // Whatever else calls here is ignored.
        let _ = timeout(
            GREETING,
            stream.take(GREETING_BYTES).read_to_string(&mut greeting),
        )
        .await;
        if let (Ok(caller), Ok(socket)) = (greeting.parse(), socket) {
            let _ = calls.send((caller, socket));
        }
    }
}

fn problems(closed: &[Closed], awaited: &BTreeSet<Call>) -> Vec<String> {
    let outward = ports::described(closed).into_iter();
    let outward = outward.map(|place| format!("this machine cannot reach {place}"));
    let awaited = Vec::from_iter(awaited);
    let inward = awaited.chunk_by(|a, b| (a.0, a.1.ip()) == (b.0, b.1.ip()));
    let inward = inward.filter_map(|same| {
        let (caller, socket) = same.first()?;
        let ports = list(&Vec::from_iter(same.iter().map(|(_, it)| it.port())));
        Some(format!(
            "{caller} has not reached this machine at {} on TCP port {ports}",
            socket.ip()
        ))
    });
    outward.chain(inward).collect()
}
