//! `systole agent clients VERB ADDRESS INTERFACE …`: tells the clients of an address that their connections have ended.
//!
//! The agent `vip` calls it, and goes on whatever the result is. A client accepts a reset only with the right sequence number. So where no
//! socket knows that number, the client is *tickled*: it gets an ACK with a wrong one, and answers with the right one (RFC 9293, 3.10.7.4).
//! Whoever receives that answer without having the connection resets it.

mod segment;
mod wire;

use crate::{
    call::Call,
    programs::{self, in_seconds},
};
use connections::{Connection, List, Socket, Store};
use crmd_core::entry::Ports;
use segment::Segment;
use std::{
    env, fs, io,
    net::IpAddr,
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};
use wire::{Sender, Tap};

/// The parameter with which the former node refuses new connections until the address is up elsewhere.
const REFUSES: &str = "refuse_during_move";
/// Clients of NFS wait for a server that is silent, and a reset could have them refused.
const NFS_PORT: u16 = 2049;
/// The pauses before the rounds of tickles. Linux answers one in 500 ms, and the first may come before the announcement.
const PAUSES_MS: [u64; 4] = [0, 600, 600, 2_000];
/// How long the former node answers for the address.
const FAREWELL: Duration = Duration::from_secs(5);

/// An address on an interface.
struct Place<'p> {
    call: &'p Call,
    address: IpAddr,
    interface: &'p str,
}

pub(crate) fn run(words: &[&str], call: &Call) -> Result<(), String> {
    let [verb, address, interface, rest @ ..] = words else {
        return Err("expected a verb, an address and an interface".to_owned());
    };
    let address = address.parse::<IpAddr>();
    let place = Place {
        call,
        address: address.map_err(|error| error.to_string())?,
        interface,
    };
    let done = match (*verb, rest) {
        ("arrive", []) => place.arrive(),
        ("leave", [prefix, note]) => place.leave(prefix, note),
        ("see-off", [note]) => place.see_off(Path::new(note)),
        _ => return Err(format!("there is no verb '{verb}' with these arguments")),
    };
    done.map_err(|error| error.to_string())
}

impl Place<'_> {
    /// Tickles the clients that the address's former node has listed. This node's kernel resets them.
    fn arrive(&self) -> io::Result<()> {
        let lists = self.store().take(self.address);
        let mut all = Vec::from_iter(lists.iter().flat_map(List::all).copied());
        all.retain(|it| ![it.port, it.client_port].contains(&NFS_PORT));
        match all.is_empty() {
            true => Ok(()),
            false => self.tickle(&all, || crate::interfaces::has(self.address)),
        }
    }

    /// Resets the connections, and removes the address. Clients that connect again in between are left to [`Self::see_off`], which
    /// goes on in the background for as long as the file `note` exists.
    fn leave(&self, prefix: &str, note: &str) -> io::Result<()> {
        let tap = Tap::open(self.address, self.interface);
        let ended = self.sockets().and_then(|all| Socket::destroy(&all));
        let mut remove = Command::new("ip");
        remove.args(["address", "delete", prefix, "dev", self.interface]);
        programs::output(&mut remove, in_seconds(5))
            .map_err(|mishap| io::Error::other(String::from(mishap)))?;
        let late = self.sockets().unwrap_or_default();
        let ended = ended.and_then(|()| Socket::destroy(&late));
        if !late.is_empty() || self.refuses() {
            let list = List::from_iter(late.iter().map(Socket::connection));
            fs::create_dir_all(&self.call.scratch_dir)?;
            fs::write(note, list.to_string())?;
            let mut command = Command::new(env::current_exe()?);
            command.args(["agent", "clients", "see-off", &self.address.to_string()]);
            command.args([self.interface, note]).process_group(0);
            // With the mark, it would be taken for a part of this operation.
            command.env_remove(process::MARK_VARIABLE).stdin(tap?);
            let quiet = command.stdout(Stdio::null()).stderr(Stdio::null());
            quiet.spawn()?;
        }
        ended
    }

    /// Answers for the address that this node no longer has. Such packets come only until the next node has announced it.
    fn see_off(&self, note: &Path) -> io::Result<()> {
        let (tap, own) = (Tap::from_input()?, fs::File::open(note)?);
        let late = List::read(&io::read_to_string(&own)?);
        // A start on this node removes the note before it adds the address. The next stop writes another.
        let is_noted = || rustix::fs::fstat(&own).is_ok_and(|it| it.st_nlink > 0);
        let (until, refuses) = (Instant::now() + FAREWELL, self.refuses());
        let (spared, sender) = (self.spared(), Sender::open(self.address, self.interface)?);
        let is_meant = |it: &Segment| {
            let Connection { port, .. } = it.connection;
            late.all().contains(&it.connection) || refuses && it.opens() && !spared.contains(&port)
        };
        thread::scope(|scope| {
            let all = Vec::from_iter(late.all().iter().copied());
            let tickler = thread::Builder::new();
            tickler.spawn_scoped(scope, move || self.tickle(&all, is_noted))?;
            while let Some(packet) = tap.next(until).filter(|_| is_noted()) {
                let segment = Segment::read(&packet, self.address).filter(is_meant);
                if let Some(reset) = segment.and_then(Segment::reset) {
                    sender.send(&reset);
                }
            }
            Ok(())
        })
    }

    /// Tickles in several rounds, as long as that `is_due`.
    fn tickle(&self, all: &[Connection], is_due: impl Fn() -> bool) -> io::Result<()> {
        let sender = Sender::open(self.address, self.interface)?;
        for (pause_ms, round) in PAUSES_MS.into_iter().zip(0_u32..) {
            thread::sleep(Duration::from_millis(pause_ms));
            if !is_due() {
                break;
            }
            // A burst would overflow the queue of a neighbour that is being looked up.
            for some in all.chunks(64) {
                let tickles = some.iter().map(|it| Segment::tickle(*it, round));
                tickles.for_each(|it| sender.send(&it));
                thread::sleep(Duration::from_millis(1));
            }
        }
        Ok(())
    }

    /// A SYN that nobody answers costs its client a second. But a node that forwards packets may be the way to the next node.
    fn refuses(&self) -> bool {
        let is_wanted = self.call.parameter(REFUSES).and_then(cib::value::boolean);
        let family = if self.address.is_ipv4() { 4 } else { 6 };
        let setting = format!(
            "/proc/sys/net/ipv{family}/conf/{}/forwarding",
            self.interface
        );
        is_wanted == Some(true) && fs::read_to_string(setting).is_ok_and(|it| it.trim() == "0")
    }

    fn sockets(&self) -> io::Result<Vec<Socket>> {
        Socket::of(&[self.address], &self.spared())
    }

    /// The usual ports of the cluster count even if the daemon has not named any.
    fn spared(&self) -> Vec<u16> {
        let (usual, mut all) = (Ports::default(), self.store().spared());
        all.extend([usual.crmd, usual.stonithd, usual.join, usual.witness]);
        all.push(NFS_PORT);
        all
    }

    fn store(&self) -> Store {
        Store::below(&self.call.scratch_dir)
    }
}
