//! `systole agent clients VERB ADDRESS INTERFACE …`: tells the clients of an address that their connections have ended.
//!
//! The agent `vip` calls it, and goes on whatever the result is. A client accepts a reset only with the right sequence number. So where no
//! socket knows that number, the client is *tickled*: it gets an ACK with a wrong one, and answers with the right one (RFC 9293, 3.10.7.4).
//! Whoever receives that answer without having the connection resets it.
//!
//! The verbs `correct-udp` and `leave-udp` take no interface. They switch the correction of the source of UDP answers on and off.

mod farewell;
mod segment;
mod wire;

use crate::{
    call::Call,
    programs::{self, in_seconds},
};
use connections::{Connection, List, Snapshot, Socket, Store, UdpReplySourceRules};
use farewell::RemovedAddressResponder;
use protocol::member::Ports;
use segment::Segment;
use std::{
    collections::BTreeSet,
    env, fs, io,
    net::IpAddr,
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Command, Stdio},
    thread,
    time::Duration,
};
use wire::{Sender, Tap};

/// The parameter with which the former node refuses new connections until the address is up elsewhere.
const REFUSES: &str = "refuse_during_move";
/// The name of a meta attribute that the cluster passes to a stop if it expects to start the resource again on this node. Its value is the
/// IP address that the resource will then have.
const RETURNING_ADDRESS_META_ATTRIBUTE: &str = "returning_address";
/// Clients of NFS wait for a server that is silent, and a reset could have them refused.
const NFS_PORT: u16 = 2049;
/// The pauses before the rounds of tickles. Linux answers one in 500 ms, and the first may come before the announcement.
const PAUSES_MS: [u64; 4] = [0, 600, 600, 2_000];

/// An address on an interface.
struct Place<'p> {
    call: &'p Call,
    address: IpAddr,
    interface: &'p str,
}

pub(crate) fn run(words: &[&str], call: &Call) -> Result<(), String> {
    let [verb, address, rest @ ..] = words else {
        return Err("expected a verb and an address".to_owned());
    };
    let address = address
        .parse::<IpAddr>()
        .map_err(|error| error.to_string())?;
    let on = |interface| Place {
        call,
        address,
        interface,
    };
    let done = match (*verb, rest) {
        ("arrive", [interface]) => on(interface).arrive(),
        ("leave", [interface, prefix, note]) => on(interface).leave(prefix, note),
        ("see-off", [interface, note]) => {
            RemovedAddressResponder::run(&on(interface), Path::new(note))
        }
        ("correct-udp", []) => UdpReplySourceRules::of(address).install(),
        ("leave-udp", []) => UdpReplySourceRules::of(address).uninstall(),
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
        if all.is_empty() {
            return Ok(());
        }
        // Clients that run on this node have their sockets destroyed directly. Over IPv6, a tickle ACK would not reset their connections,
        // because they would send the reply to the node that had the address before.
        let listed = BTreeSet::from_iter(all.iter().copied());
        let ended = self
            .snapshot()
            .and_then(|it| it.destroy_stale_local_client_sockets(&listed));
        self.tickle(&all, || crate::interfaces::has(self.address))
            .and(ended)
    }

    /// Removes the IP address from the interface. Its TCP connections are reset first, unless the address is expected to return to this
    /// node. A background process ([`RemovedAddressResponder`]) then handles the remaining connections, at most until the file `note` is
    /// deleted.
    fn leave(&self, prefix: &str, note: &str) -> io::Result<()> {
        let (tap, returns) = (Tap::open(self.address, self.interface), self.returns());
        let ended = match returns {
            true => Ok(()),
            false => {
                Socket::of(&[self.address], &self.spared()).and_then(|it| Socket::destroy(&it))
            }
        };
        let mut remove = Command::new("ip");
        remove.args(["address", "delete", prefix, "dev", self.interface]);
        programs::output(&mut remove, in_seconds(5))
            .map_err(|mishap| io::Error::other(String::from(mishap)))?;
        let snapshot = self.snapshot().unwrap_or_default();
        let late = BTreeSet::from_iter(snapshot.all().into_iter().map(|it| it.1));
        let ended = match returns {
            true => {
                // Discard the stored connection lists for this address. Only the node that has an address sends such lists, so any list
                // that arrives later proves that another node has taken the address.
                drop(self.store().take(self.address));
                ended
            }
            false => snapshot.end(&late).and(ended),
        };
        if !late.is_empty() || self.refuses() {
            let list = List::from_iter(late);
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

    fn returns(&self) -> bool {
        self.call
            .meta(RETURNING_ADDRESS_META_ATTRIBUTE)
            .and_then(|it| it.parse().ok())
            == Some(self.address)
    }

    fn snapshot(&self) -> io::Result<Snapshot> {
        Snapshot::of(&[self.address], &self.spared())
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
