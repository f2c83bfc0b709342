//! Real databases in a lab, and a client that writes to them and later checks what they have acknowledged.
//!
//! The storms with data and the comparisons with Patroni and Sentinel share this. The client lives in the network of the lab's guest, and
//! learns nothing from a cluster daemon.

pub(super) mod contest;
pub(super) mod postgresql;
mod psql;
pub(super) mod redis;
pub(super) mod writer;
pub(super) mod writes;

use super::{namespaces, side::Side};
use std::{collections::BTreeSet, io, path::Path, thread};

/// The name of the service.
pub(super) const SERVICE: &str = "db";
/// The floating address.
pub(super) const ADDRESS: &str = "192.0.2.100";
/// The machine from which the client connects.
pub(super) const GUEST: &str = "guest1";

/// A service as its client sees it. Every call must be made in the guest's network: see [`on_guest`].
pub(super) trait Endpoint: Sync {
    /// Connects to the server, or to the primary.
    fn connect(&self) -> io::Result<Box<dyn Connection + '_>>;
}

/// A replicated database.
pub(super) trait Database: Endpoint {
    /// Creates the place to which numbers are written.
    fn create(&self) -> io::Result<()>;

    /// Whether every other node replicates from the primary.
    fn all_replicate(&self) -> io::Result<bool>;

    /// Returns the numbers that the primary has.
    fn numbers(&self) -> io::Result<BTreeSet<u64>>;

    /// Deletes a number, to show that its loss is noticed.
    fn delete(&self, number: u64) -> io::Result<()>;
}

/// A connection to a primary. It is of no use after an error.
pub(super) trait Connection {
    /// Writes a number, and returns whether the database has promised to keep it.
    fn write(&mut self, number: u64) -> io::Result<bool>;
}

/// Does something in the network of the lab's guest.
pub(super) fn on_guest<T: Send>(
    lab: &Path,
    act: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    thread::scope(|scope| {
        let acting = scope.spawn(|| namespaces::enter_network(lab, GUEST).and_then(|()| act()));
        acting
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Runs `systole service add` with these further options on the first node.
pub(super) fn add_service(
    side: &Side,
    name: &str,
    address: &str,
    options: &str,
) -> Result<(), String> {
    let add = format!("systole service add {name} --address {address} {options} --yes --hold 0");
    side.run(side.nodes()[0], &add).output(&add).map(drop)
}

fn parse_number(text: &str) -> io::Result<u64> {
    text.parse()
        .map_err(|_| io::Error::other(format!("'{text}' is no number")))
}
