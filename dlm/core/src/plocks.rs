//! Decides the `fcntl` locks of shared file systems, which the kernel calls plocks and leaves to user space (safety.md, 53).
//!
//! These locks stay out of the log. Each node keeps its own locks and open requests in a journal (`holder`). The member with the lowest
//! id grants locks from what the members have told it (`arbiter`), and keeps nothing across a restart. After a new epoch or a new
//! connection, a node tells the arbiter everything again under a new token, and ignores earlier answers.

mod arbiter;
mod holder;
mod lock;
mod message;
mod request;

pub use holder::Record;
pub use lock::{Key, Lock};
pub use message::Message;
pub use request::{REQUEST_BYTES, Request};

use arbiter::Arbiter;
use holder::Holder;
use message::{Content, Token};
use protocol::{
    ids::NodeName,
    lockspaces::{Lockspace, NodeId},
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The lockspaces by their ids, each as this node has started it last.
pub type Running = BTreeMap<u32, Lockspace>;

/// One effect. They are carried out in order.
///
/// It is exhaustive because a shell that skipped an unknown effect could lose a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Append to the journal.
    Record(Record),
    /// Write this answer to the kernel.
    Answer(Request),
    /// Send a message. If the connection loses one, it must be closed, and [`Plocks::connected`] follows.
    Send(NodeName, Message),
}

/// The `fcntl` locks of one node, and those that it arbitrates.
#[derive(Clone, Debug)]
pub struct Plocks {
    node: NodeName,
    holder: Holder,
    running: Running,
    /// The token under which this node has last reported the locks of each lockspace.
    tokens: BTreeMap<u32, Token>,
    arbiters: BTreeMap<u32, Arbiter>,
}

fn arbiter_of(space: &Lockspace) -> Option<&NodeName> {
    let lowest = space.members.iter().min_by_key(|(_, it)| it.id);
    lowest.map(|(node, _)| node)
}

impl Plocks {
    /// Restores a node's locks from its journal.
    #[must_use]
    pub fn new(node: NodeName, journal: impl IntoIterator<Item = Record>) -> Self {
        Self {
            node,
            holder: Holder::new(journal),
            running: Running::new(),
            tokens: BTreeMap::new(),
            arbiters: BTreeMap::new(),
        }
    }

    /// Finishes what the last run of the daemon has left half done. `read` is the last request that it has read from the kernel, with the
    /// value that [`Self::taken`] had then.
    pub fn resume(&mut self, running: Running, read: Option<(u64, Request)>) -> Vec<Effect> {
        // Nothing is read before the last answers have been written. Until then, writing them again does no harm.
        let unrecorded = read.filter(|(taken, _)| *taken == self.taken());
        let mut effects = match &unrecorded {
            Some((_, request)) => {
                let is_known = running.contains_key(&request.space());
                self.holder.take(request, is_known).effects()
            }
            None => self.holder.last_answers().map(Effect::Answer).collect(),
        };
        effects.extend(self.follow(running));
        effects
    }

    /// Returns how many requests have been taken from the kernel.
    #[must_use]
    pub fn taken(&self) -> u64 {
        self.holder.taken()
    }

    /// Returns whether the next request may be read. The kernel gives an answer to its oldest request that does not wait, whichever request
    /// the answer names. So only one of those may be open, or an answer that is repeated after a crash would go to the wrong program.
    #[must_use]
    pub fn may_read(&self) -> bool {
        !self.holder.is_busy()
    }

    /// Takes the lockspaces that the driver has started.
    pub fn follow(&mut self, running: Running) -> Vec<Effect> {
        let before = std::mem::replace(&mut self.running, running.clone());
        let mut effects = Vec::from_iter(
            self.holder
                .keep(|id| running.contains_key(&id))
                .map(Effect::Record),
        );
        for id in before.keys().filter(|id| !running.contains_key(id)) {
            self.arbiters.remove(id);
            self.tokens.remove(id);
        }
        for (id, space) in &running {
            if before.get(id).is_some_and(|it| it.epoch == space.epoch) {
                continue;
            }
            if arbiter_of(space) == Some(&self.node) {
                let answers = self.arbiters.entry(*id).or_default().begin(space);
                effects.extend(sends(*id, answers));
            } else {
                self.arbiters.remove(id);
            }
            effects.extend(self.report(*id));
        }
        self.delivered(effects)
    }

    /// Tells an arbiter everything again, because there is a new connection to it.
    pub fn connected(&mut self, node: &NodeName) -> Vec<Effect> {
        let its = self
            .running
            .iter()
            .filter(|(_, it)| arbiter_of(it) == Some(node));
        let ids = Vec::from_iter(its.map(|(id, _)| *id));
        ids.into_iter().flat_map(|id| self.report(id)).collect()
    }

    fn report(&mut self, id: u32) -> Vec<Effect> {
        let Some(epoch) = self.running.get(&id).map(|it| it.epoch) else {
            return Vec::new();
        };
        let (number, record) = self.holder.new_number();
        self.tokens.insert(id, Token { epoch, number });
        let report = self.to_arbiter(id, Content::Report(self.holder.owners(id)));
        [Effect::Record(record)].into_iter().chain(report).collect()
    }

    fn to_arbiter(&self, space: u32, content: Content) -> Option<Effect> {
        let (to, token) = (
            arbiter_of(self.running.get(&space)?)?,
            *self.tokens.get(&space)?,
        );
        Some(Effect::Send(
            to.clone(),
            Message {
                space,
                token,
                content,
            },
        ))
    }

    /// Takes a request from the kernel.
    pub fn request(&mut self, request: &Request) -> Vec<Effect> {
        let is_known = self.running.contains_key(&request.space());
        let outcome = self.holder.take(request, is_known);
        let effects = self.with_news(request.space(), outcome);
        self.delivered(effects)
    }

    fn with_news(&self, space: u32, mut outcome: holder::Outcome) -> Vec<Effect> {
        let news = outcome.news.take();
        let mut effects = outcome.effects();
        effects.extend(
            news.and_then(|(key, owner)| self.to_arbiter(space, Content::Owner(key, owner))),
        );
        effects
    }

    /// Takes a message from another node.
    pub fn received(&mut self, from: &NodeName, message: Message) -> Vec<Effect> {
        let effects = self.handle(from, message);
        self.delivered(effects)
    }

    fn handle(
        &mut self,
        from: &NodeName,
        Message {
            space,
            token,
            content,
        }: Message,
    ) -> Vec<Effect> {
        let answers = match content {
            // A report may arrive before this node has started the epoch in which it arbitrates.
            Content::Report(owners) => self
                .arbiters
                .entry(space)
                .or_default()
                .report(from, token, owners),
            Content::Owner(key, owner) => match self.arbiters.get_mut(&space) {
                Some(arbiter) => arbiter.update(from, token, key, owner),
                None => Vec::new(),
            },
            Content::Answer(key, number, verdict) => {
                let is_current = self.tokens.get(&space) == Some(&token);
                let outcome = is_current.then(|| self.holder.answered(space, key, number, verdict));
                return outcome
                    .flatten()
                    .map_or_else(Vec::new, |it| self.with_news(space, it));
            }
        };
        sends(space, answers).collect()
    }

    /// Handles the messages that this node sends to itself, and returns the other effects.
    fn delivered(&mut self, effects: Vec<Effect>) -> Vec<Effect> {
        let (mut open, mut done) = (VecDeque::from(effects), Vec::new());
        while let Some(effect) = open.pop_front() {
            match effect {
                Effect::Send(to, message) if to == self.node => {
                    open.extend(self.handle(&to, message))
                }
                other => done.push(other),
            }
        }
        done
    }

    /// Returns the other nodes that arbitrate for this one, with their IP addresses. This node opens the connections to them.
    #[must_use]
    pub fn arbiters(&self) -> BTreeMap<NodeName, String> {
        let all = self
            .running
            .values()
            .filter_map(|it| it.members.get_key_value(arbiter_of(it)?));
        let others = all.filter(|(node, _)| **node != self.node);
        others
            .map(|(node, it)| (node.clone(), it.address.clone()))
            .collect()
    }

    /// Returns the daemons that this one needs and lacks: its arbiters and the members for which it arbitrates, if there is no connection to
    /// them, and the members without whose reports it grants nothing.
    #[must_use]
    pub fn unheard(&self, is_connected: impl Fn(&NodeName) -> bool) -> BTreeSet<NodeName> {
        let partners = self.running.values().flat_map(|space| {
            let arbiter = arbiter_of(space);
            let members = space.members.keys().filter(|it| **it != self.node);
            members.filter(move |it| arbiter == Some(it) || arbiter == Some(&self.node))
        });
        let unreported = self.arbiters.values().flat_map(Arbiter::unreported);
        partners
            .filter(|it| !is_connected(it))
            .chain(unreported)
            .cloned()
            .collect()
    }

    /// Returns records that can replace the whole journal. Call it only when all answers have been written.
    #[must_use]
    pub fn journal(&self) -> Vec<Record> {
        self.holder.journal()
    }

    /// Returns the locks of this node's programs in a lockspace, and whether each is still being waited for.
    #[must_use]
    pub fn own_locks(&self, space: u32) -> Vec<(Key, Lock, bool)> {
        let all = self
            .holder
            .owners(space)
            .into_iter()
            .flat_map(|(key, owner)| {
                let waiting = owner.open.into_iter().filter(lock::Ask::is_waiting);
                let held = owner.held.into_iter().map(move |it| (key, it, false));
                held.chain(waiting.map(move |it| (key, it.lock, true)))
            });
        all.collect()
    }
}

/// The node that holds a conflicting lock, and that lock.
type Rival = (NodeId, Lock);

fn sends(space: u32, answers: Vec<arbiter::Answer>) -> impl Iterator<Item = Effect> {
    let all = answers.into_iter();
    all.map(move |(to, token, content)| {
        Effect::Send(
            to,
            Message {
                space,
                token,
                content,
            },
        )
    })
}

#[cfg(test)]
mod tests;
