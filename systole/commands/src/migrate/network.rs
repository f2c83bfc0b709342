//! The first steps of a migration: opening and checking the ports that the old cluster did not need.

use super::{Migration, Step, nodes};
use crate::ports::{self, firewall};
use protocol::lockspaces;
use std::{io, net::IpAddr};
use transport::config::Ports;

/// What a machine of the new cluster can see of the firewalls.
#[derive(Debug)]
pub(super) struct Seen {
    /// The commands for its own.
    opening: Vec<String>,
    /// The places that it cannot reach.
    blocked: Vec<String>,
}

/// Calls the other machines' ports. On a machine that is not to be a member, it calls nothing and returns `None`.
pub(super) fn look(migration: &Migration) -> io::Result<Option<Seen>> {
    let machines = machines(migration).into_iter();
    let (own, peers): (Vec<IpAddr>, Vec<_>) = machines
        .flatten()
        .flatten()
        .partition(|it| ports::is_own(*it));
    if own.is_empty() || peers.is_empty() {
        return Ok(None);
    }
    let [mut own_ports, their_ports] =
        [&own, &peers].map(|it| ports::sockets(it, Ports::default()));
    let first = own.first().filter(|_| migration.locks.is_some());
    own_ports.extend(first.into_iter().flat_map(|it| ports::of_lock_manager(*it)));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let (opening, mut closed) = runtime.block_on(async {
        tokio::join!(
            firewall::opening(&own_ports, &peers),
            ports::unreachable(their_ports, "")
        )
    });
    // Nothing listens there yet.
    closed.retain(|it| !it.is_refused);
    let blocked = ports::described(&closed);
    Ok(Some(Seen { opening, blocked }))
}

/// The addresses of each machine.
fn machines(migration: &Migration) -> Vec<Vec<Option<IpAddr>>> {
    let members = migration.members.iter().map(|it| it.addresses.clone());
    let witness = migration.witness.iter().map(|it| vec![it.address]);
    members.chain(witness).collect()
}

pub(super) fn steps(migration: &Migration) -> Vec<Step> {
    let remotes = cib::remote::connected(&migration.document).into_keys();
    let witness = migration.witness.iter().map(|it| it.host.clone());
    let others = String::from_iter(
        witness
            .chain(remotes.map(str::to_owned))
            .map(|it| format!(" and on {it}")),
    );
    let machines = machines(migration);
    if machines.len() < 2 && others.is_empty() {
        return Vec::new();
    }
    let numbers @ [first, .., last] = ports::numbers(Ports::default());
    let of_locks @ [kernel, daemon] = [lockspaces::KERNEL_PORT, lockspaces::PLOCK_PORT];
    let (more, option) = match migration.locks {
        Some(_) => (
            format!(", and {kernel} and {daemon} for the lock manager"),
            "--lock-manager ",
        ),
        None => Default::default(),
    };
    let numbers = numbers
        .into_iter()
        .chain(of_locks.into_iter().filter(|_| migration.locks.is_some()));
    let seen = migration.seen.as_ref();
    let blocked = seen.iter().flat_map(|it| &it.blocked);
    let blocked = String::from_iter(blocked.map(|it| format!(" This node CANNOT REACH {it}.")));
    let open = (
        format!(
            "The new cluster needs TCP ports {first} to {last}{more}.{blocked} Before you stop anything, open them in the firewall on each node{others}:"
        ),
        seen.map_or_else(|| firewall::usual(numbers), |it| it.opening.clone()),
    );
    let arguments = Vec::from_iter(machines.iter().map(|it| nodes::shown(it))).join(" ");
    let check = (machines.len() > 1).then(|| {
        let text = "Copy this program to each machine with one of these addresses; it needs no installation. Run this on all of them \
                    within a minute, and go on only if it succeeds:";
        (text.to_owned(), vec![format!("systole cluster check-ports {option}{arguments}")])
    });
    [open].into_iter().chain(check).collect()
}
