//! Real databases in a lab, and a client that writes to them and later checks what they have acknowledged.
//!
//! The storms with data and the comparisons with other managers share this. The client lives in the network of the lab's guest, and
//! learns nothing from a cluster daemon.

pub(super) mod contest;
pub(super) mod mariadb;
pub(super) mod postgresql;
mod psql;
pub(super) mod redis;
pub(super) mod writes;

pub(super) use ::tests::writer::{self, Connection, Endpoint, GUEST, on_guest};

use super::side::Side;
use std::{collections::BTreeSet, io};

/// The name of the service.
pub(super) const SERVICE: &str = "db";
/// The floating address.
pub(super) const ADDRESS: &str = "192.0.2.100";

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
