//! Decides whether two daemons accept each other, as `libs/transport/src/members.rs` does.
//!
//! Each judges the other's certificate by the members in its own log. It believes a later id or key only while that log may be
//! behind. After a removal, a member that it knows must also vouch for the key.

use crate::{host::Host, world::World};
use crmd_core::state::Replicated;
use protocol::ids::RaftId;
use std::sync::Arc;

/// After a daemon has had a quorum for this long, it takes its list of members for complete (`catch_up_ms`).
pub(crate) const CATCH_UP_MS: u64 = 3_000;

/// What a machine gets when it joins, besides its Raft id.
#[derive(Clone, Debug, Default)]
pub(crate) struct Credentials {
    pub key: String,
    /// How often the key has been renewed.
    pub generation: u64,
    /// The state of the member through which it has joined. Its members count until the log has arrived.
    pub first: Option<Arc<Replicated>>,
    /// The later members that a person has entered in its `systole.toml`.
    pub introduced: Vec<RaftId>,
}

/// What a daemon makes of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Accepted,
    /// It belongs to a removed member, or has been replaced. A caller is told so.
    Former,
    /// It claims to be newer than the log, and is not believed.
    Unrecorded,
}

impl World<'_> {
    /// Returns what the daemon of a node makes of another machine's certificate.
    pub(crate) fn verdict(&self, node: usize, peer: usize) -> Verdict {
        let (host, other) = (&self.hosts[node], &self.hosts[peer]);
        let Some(list) = list_of(host).filter(|list| !shows(list, other)) else {
            return Verdict::Accepted;
        };
        if other.is_remote() {
            return Verdict::Unrecorded;
        }
        if !is_later(list, other) {
            return Verdict::Former;
        }
        let id = other.member.raft_id;
        let since_ms = host.daemon.as_ref().and_then(|d| d.keeps_up_since_ms);
        let is_current = since_ms.is_some_and(|ms| ms + CATCH_UP_MS <= self.now);
        if id > list.last_raft_id && host.credentials.introduced.contains(&id) && !is_current {
            return Verdict::Accepted;
        }
        let vouches = |(n, voucher): (usize, &Host)| {
            self.hears(node, n)
                && !voucher.is_remote()
                && shows(list, voucher)
                && list_of(voucher).is_some_and(|its| shows(its, host) && shows(its, other))
        };
        match !is_current && (!has_removals(list) || self.hosts.iter().enumerate().any(vouches)) {
            true => Verdict::Accepted,
            false => Verdict::Unrecorded,
        }
    }

    /// Returns the running members that a node does not accept, because it has missed their joins after a removal and no member
    /// that it knows can vouch for them. A person then has to introduce them (security.md, "Keys").
    pub(crate) fn strangers_to(&self, node: usize) -> Vec<RaftId> {
        let host = &self.hosts[node];
        let is_behind = host.daemon.as_ref().is_some_and(|d| !d.core.keeps_up());
        let Some(list) = list_of(host).filter(|list| is_behind && has_removals(list)) else {
            return Vec::new();
        };
        let is_refused =
            |n: &usize| self.hears(node, *n) && self.verdict(node, *n) == Verdict::Unrecorded;
        let ids = self
            .members()
            .filter(is_refused)
            .map(|n| self.hosts[n].member.raft_id);
        ids.filter(|id| *id > list.last_raft_id).collect()
    }

    /// Returns whether the daemons of two machines accept each other.
    pub(crate) fn accept_each_other(&self, one: usize, other: usize) -> bool {
        [self.verdict(one, other), self.verdict(other, one)] == [Verdict::Accepted; 2]
    }
}

/// Returns whether a member has ever been removed or replaced.
pub(crate) fn has_removals(list: &Replicated) -> bool {
    let full = list
        .members
        .values()
        .filter(|m| !cib::remote::is_id(m.member.raft_id));
    list.last_raft_id > full.count() as u64
}

/// Returns whether a list has this machine, with the key that it uses.
pub(crate) fn shows(list: &Replicated, host: &Host) -> bool {
    let (name, key) = (&host.name, &host.credentials.key);
    let is_other = || list.keys_of(name).and_then(|k| k.other).as_ref() == Some(key);
    match (list.members.get(name), list.keys.get(name)) {
        (None, _) => false,
        (Some(known), None) => known.member.raft_id == host.member.raft_id,
        (Some(_), Some(known)) => known == key || is_other(),
    }
}

/// Returns whether a machine's certificate says that it has joined, or renewed its key, after this list was made.
fn is_later(list: &Replicated, host: &Host) -> bool {
    let (id, keys) = (host.member.raft_id, list.keys_of(&host.name));
    let is_renewed = keys.is_some_and(|keys| keys.generation < host.credentials.generation);
    id > list.last_raft_id || list.name_of(id) == Some(&host.name) && is_renewed
}

/// Returns the list by which a running daemon judges.
fn list_of(host: &Host) -> Option<&Replicated> {
    let own = host.daemon.as_ref()?.core.replicated();
    let first = host.credentials.first.as_deref();
    // The id of a remote node is not among those that the members count.
    let joined_id = |first: &Replicated| match host.is_remote() {
        true => first.last_raft_id,
        false => host.member.raft_id,
    };
    let first = first.filter(|first| own.last_raft_id < joined_id(first));
    first.or(Some(own))
}
