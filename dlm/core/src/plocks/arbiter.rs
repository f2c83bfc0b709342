//! Grants the locks of one lockspace.
//!
//! The arbiter only ever adds a lock by itself. A lock goes only when its node says so, or is no longer a member. So the arbiter's table
//! always covers what the nodes have recorded, whichever messages are still on their way.

use super::{
    Rival,
    lock::{Ask, Key, Lock, Owner, Verb},
    message::{Content, Token},
};
use crmd_core::broken::{self, Omission};
use protocol::{
    ids::NodeName,
    lockspaces::{Epoch, Lockspace, NodeId},
};
use std::collections::BTreeMap;

/// A message for a node.
pub(super) type Answer = (NodeName, Token, Content);

/// An owner on a node.
type Who = (NodeName, u64);

#[derive(Clone, Copy, Debug)]
struct Session {
    token: Token,
    /// The highest number of a request that has been queued. A node repeats a request until it has the answer.
    last_number: u64,
}

#[derive(Clone, Debug, Default)]
struct File {
    /// Each owner's locks. One that the owner has not confirmed yet has the number of its request.
    locks: BTreeMap<Who, Vec<(Lock, Option<u64>)>>,
    /// The requests that have no answer yet, oldest first.
    queue: Vec<(Who, Ask)>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Arbiter {
    /// The epoch that this node has started as the arbiter, and its members.
    epoch: Option<Epoch>,
    members: BTreeMap<NodeName, NodeId>,
    sessions: BTreeMap<NodeName, Session>,
    files: BTreeMap<u64, File>,
}

impl Arbiter {
    /// Begins an epoch. What was reported for another one is forgotten, and with it the locks of the nodes that have been removed.
    pub(super) fn begin(&mut self, space: &Lockspace) -> Vec<Answer> {
        self.epoch = Some(space.epoch);
        self.members = space
            .members
            .iter()
            .map(|(node, it)| (node.clone(), it.id))
            .collect();
        let outdated = self
            .sessions
            .iter()
            .filter(|(_, it)| it.token.epoch != space.epoch);
        for node in Vec::from_iter(outdated.map(|(node, _)| node.clone())) {
            self.sessions.remove(&node);
            self.forget(&node);
        }
        self.decide_all()
    }

    fn forget(&mut self, node: &NodeName) {
        self.files.retain(|_, file| {
            file.locks.retain(|(of, _), _| of != node);
            file.queue.retain(|((of, _), _)| of != node);
            !file.locks.is_empty() || !file.queue.is_empty()
        });
    }

    pub(super) fn unreported(&self) -> impl Iterator<Item = &NodeName> {
        let epoch_of = |node: &NodeName| self.sessions.get(node).map(|it| it.token.epoch);
        self.members
            .keys()
            .filter(move |node| epoch_of(node) != self.epoch)
    }

    /// Replaces everything that is known of a node.
    pub(super) fn report(
        &mut self,
        node: &NodeName,
        token: Token,
        owners: Vec<(Key, Owner)>,
    ) -> Vec<Answer> {
        if self.sessions.get(node).is_some_and(|it| it.token >= token) {
            return Vec::new();
        }
        self.forget(node);
        let highest = owners
            .into_iter()
            .map(|(key, owner)| self.replace(node, key, owner, 0));
        let last_number = highest.max().unwrap_or(0);
        self.sessions
            .insert(node.clone(), Session { token, last_number });
        self.decide_all()
    }

    /// Replaces what is known of one owner.
    pub(super) fn update(
        &mut self,
        node: &NodeName,
        token: Token,
        key: Key,
        owner: Owner,
    ) -> Vec<Answer> {
        let Some(session) = self.sessions.get(node).filter(|it| it.token == token) else {
            return Vec::new();
        };
        let last_number = self.replace(node, key, owner, session.last_number);
        self.sessions
            .insert(node.clone(), Session { token, last_number });
        self.decide(key.inode)
    }

    /// Queues the requests after `last_number`, and returns the highest number.
    fn replace(&mut self, node: &NodeName, key: Key, owner: Owner, last_number: u64) -> u64 {
        let (file, who) = (
            self.files.entry(key.inode).or_default(),
            (node.clone(), key.owner),
        );
        let is_open = |number: u64| owner.open.iter().any(|it| it.number == number);
        let mut locks = file.locks.remove(&who).unwrap_or_default();
        // The node has not seen the answer to a request that it still lists.
        locks.retain(|(_, number)| number.is_some_and(is_open));
        locks.extend(owner.held.iter().map(|it| (*it, None)));
        if !locks.is_empty() {
            file.locks.insert(who.clone(), locks);
        }
        file.queue
            .retain(|(of, ask)| *of != who || is_open(ask.number));
        let new = owner.open.iter().filter(|it| it.number > last_number);
        file.queue.extend(new.clone().map(|it| (who.clone(), *it)));
        new.map(|it| it.number).max().unwrap_or(last_number)
    }

    fn decide_all(&mut self) -> Vec<Answer> {
        let inodes = Vec::from_iter(self.files.keys().copied());
        inodes.into_iter().flat_map(|it| self.decide(it)).collect()
    }

    fn decide(&mut self, inode: u64) -> Vec<Answer> {
        let is_complete =
            self.unreported().next().is_none() || broken::omits(Omission::GrantsBeforeAllReported);
        let Some(file) = self.files.get_mut(&inode).filter(|_| is_complete) else {
            return Vec::new();
        };
        let mut answers = Vec::new();
        for (who, ask) in std::mem::take(&mut file.queue) {
            let rival = (!ask.is_applied)
                .then(|| file.rival(&self.members, &who, &ask.lock))
                .flatten();
            let session = self
                .sessions
                .get(&who.0)
                .filter(|_| self.members.contains_key(&who.0));
            let Some(session) = session.filter(|_| rival.is_none() || !ask.is_waiting()) else {
                file.queue.push((who, ask));
                continue;
            };
            if rival.is_none() && !ask.is_applied && ask.verb != Verb::Test {
                file.locks
                    .entry(who.clone())
                    .or_default()
                    .push((ask.lock, Some(ask.number)));
            }
            let key = Key {
                inode,
                owner: who.1,
            };
            answers.push((
                who.0,
                session.token,
                Content::Answer(key, ask.number, rival),
            ));
        }
        if file.locks.is_empty() && file.queue.is_empty() {
            self.files.remove(&inode);
        }
        answers
    }
}

impl File {
    /// A late report of a node that has been removed may have left locks here, so only those of members count.
    fn rival(
        &self,
        members: &BTreeMap<NodeName, NodeId>,
        who: &Who,
        wanted: &Lock,
    ) -> Option<Rival> {
        let mut others = self.locks.iter().filter(|(of, _)| *of != who);
        others.find_map(|((node, _), locks)| {
            let (lock, _) = locks.iter().find(|(it, _)| it.excludes(wanted))?;
            Some((*members.get(node)?, *lock))
        })
    }
}
