//! Replaces a damaged log with a good copy from another member (safety.md, 41).
//!
//! This happens before the core and Raft start, and this node only asks. To the others its daemon is still down, so it neither
//! votes nor counts toward a commit or a change of view. The damaged log stays where it is until a good copy is at hand.

mod choice;

use crate::{
    join,
    log_store::{Disk, LogCopy, LogStore, OpenError, Terms},
    raft_net, set_aside,
    wire::Wire,
};
use choice::{Lack, Standing};
use futures::future::{join_all, select_ok};
use protocol::ids::RaftId;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::Path,
    time::Duration,
};
use tokio::time::{Instant, sleep};
use transport::{
    config::Config,
    members::{List, Members},
    tls::Connection,
};

/// How long one start tries; that outlasts an election. The supervisor then starts the daemon again.
const TRIES_FOR: Duration = Duration::from_secs(5);

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(250);

/// The way to the other members of a node that has no log.
pub(crate) struct Recovery<'a> {
    pub(crate) config: &'a Config,
    /// The list that `wire` goes by. The daemon's own list comes from the log alone.
    pub(crate) members: Members,
    pub(crate) wire: Wire,
}

/// A member that has answered.
struct Peer {
    name: String,
    connection: Connection,
    standing: Standing,
}

impl Recovery<'_> {
    /// Puts a good copy in the place of the log, which is damaged for this reason, and opens it.
    ///
    /// # Errors
    /// No member has given one, or the disk reports an error.
    pub(crate) async fn run(
        &self,
        log: &Path,
        disk: &Disk,
        damage: &str,
    ) -> Result<LogStore, OpenError> {
        let path = log.display();
        tracing::error!(
            "Raft log {path} is damaged ({damage}): asking the other members for a copy"
        );
        let saved = List::saved(self.config).inspect_err(|reason| tracing::warn!("{reason}"));
        self.members.learn(saved.unwrap_or_default());
        let (own, until) = (Terms::of(log), Instant::now() + TRIES_FOR);
        let (from, copy) = loop {
            match self.attempt(own).await {
                Ok(found) => break found,
                Err(lack) if lack == Lack::Alone || until <= Instant::now() => {
                    return Err(OpenError::NotWhole {
                        path: log.to_owned(),
                        reason: format!("{damage}; {lack}"),
                    });
                }
                Err(_) => sleep(PAUSE).await,
            }
        };
        let store = LogStore::restore(log, &set_aside::place_for_damaged(log), disk, copy)?;
        tracing::warn!("Raft log {path} was replaced with the copy of {from}");
        Ok(store)
    }

    /// Asks every member once. Returns a good copy, and whose it is.
    async fn attempt(&self, own: Option<Terms>) -> Result<(String, LogCopy), Lack> {
        let others = self.others();
        if others.is_empty() {
            return Err(Lack::Alone);
        }
        let asked = others.into_iter().map(|(member, at)| self.ask(member, at));
        let peers: Vec<Peer> = join_all(asked).await.into_iter().flatten().collect();
        let standings: Vec<Standing> = peers.iter().map(|peer| peer.standing).collect();
        let source = peers.iter().max_by_key(|peer| peer.standing.rank());
        let source = source.ok_or(Lack::NoAnswer)?;
        let failed = |reason: String| Lack::NoCopy(source.name.clone(), reason);
        let copy = raft_net::copy_trusted_log(&source.connection).await;
        let copy = copy.map_err(|error| failed(error.to_string()))?;
        let state = copy.state().map_err(|error| failed(error.to_string()))?;
        if copy.last() < Some(source.standing.last) {
            return Err(failed("its log has changed".to_owned()));
        }
        self.learn(join::members(&state, false));
        let me = self.config.node.raft_id;
        let term = choice::judge(me, own, source.standing, &copy.voters(), &standings)?;
        Ok((source.name.clone(), copy.without_vote_in(term)))
    }

    /// Returns the other members, with every address that this node knows of each.
    fn others(&self) -> BTreeMap<(String, RaftId), BTreeSet<SocketAddr>> {
        let known = self.members.everybody().into_iter();
        let configured = List::configured(self.config).members;
        let mut others = BTreeMap::new();
        for (name, member) in
            known.filter(|(name, member)| *name != self.config.node.name && !member.is_remote())
        {
            let entries = configured.get(&name).into_iter().chain([&member]);
            let sockets =
                entries.flat_map(|m| m.addresses.iter().map(|ip| (*ip, m.ports.crmd).into()));
            let sockets = sockets.collect();
            others.insert((name, member.raft_id), sockets);
        }
        others
    }

    /// Takes note of members that have joined while this node was away.
    fn learn(&self, list: List) {
        let lists = self.members.lists();
        let known = lists.borrow().as_ref().map_or(0, |list| list.last_raft_id);
        if list.last_raft_id > known {
            self.members.learn(list);
        }
    }

    /// Asks a member where its Raft stands. One that has no log has nothing to say.
    async fn ask(&self, (name, id): (String, RaftId), at: BTreeSet<SocketAddr>) -> Option<Peer> {
        let open = |socket: &SocketAddr| {
            let (name, ip, port) = (&name, socket.ip().to_string(), socket.port());
            Box::pin(async move { self.wire.open(name, &ip, port).await })
        };
        if at.is_empty() {
            return None;
        }
        let (connection, _) = select_ok(at.iter().map(open))
            .await
            .inspect_err(|error| tracing::debug!(%error, "cannot ask {name}"))
            .ok()?;
        let answer = raft_net::standing(&connection).await.ok()?;
        let standing = Standing {
            id,
            vote: answer.vote,
            last: answer.last_log_id?,
        };
        Some(Peer {
            name,
            connection,
            standing,
        })
    }
}
