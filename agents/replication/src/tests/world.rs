//! The model of the servers, of the cluster's record and of its scheduler, and the checkers. Nothing here asks the engine.

use super::{agent::Operation, faults::Fault};
use crate::{Nodes, Position, Record, Score, Step, new_copy::Attempts};
use std::{collections::BTreeSet, fmt};

/// How many events a run has while things break, and how many the service then has for its recovery. Each takes a second.
const STORM_EVENTS: u32 = 1_500;
const RECOVERY_EVENTS: u32 = 4_000;

/// How the model server acknowledges a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    WaitAll,
    WaitAny,
    /// A write counts as acknowledged once every standby has it that the record names, or is about to name.
    Asynchronous,
}

impl Kind {
    pub(super) const ALL: [Self; 3] = [Self::WaitAll, Self::WaitAny, Self::Asynchronous];

    pub(super) fn of(seed: u64) -> Self {
        Self::ALL[usize::try_from(seed % 3).unwrap()]
    }
}

#[derive(Debug)]
#[expect(dead_code, reason = "the fields are only printed")]
pub(super) enum Violation {
    /// A server has begun to take writes without an acknowledged one.
    LostWrite {
        node: String,
        has: Log,
        acknowledged: Log,
    },
    /// A server that hangs was killed, although no other copy offered itself.
    KilledOnlyCopy { node: String },
    /// Long after the last fault, a copy is not in the record, or no write is acknowledged.
    NoRecovery,
}

/// The writes of a copy, by their numbers. No two writes of a run have the same number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Log(pub(super) Vec<usize>);

impl Log {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The number of its last write, or 0.
    pub(super) fn last(&self) -> usize {
        self.0.last().copied().unwrap_or(0)
    }
}

impl Position for Log {
    fn covers(&self, other: &Self) -> bool {
        self.0.starts_with(&other.0)
    }
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.last().fmt(f)
    }
}

/// What outlasts a crash.
#[derive(Clone, Debug, Default)]
pub(super) struct Disk {
    pub(super) log: Log,
    pub(super) remembered: Option<Record>,
}

/// A term is the time of one promotion. The record has that of its primary as its `history`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Role {
    #[default]
    Unconnected,
    Primary {
        term: String,
    },
    Replica {
        of: usize,
        acknowledges: bool,
    },
}

#[derive(Clone, Debug, Default)]
pub(super) struct Server {
    pub(super) role: Role,
    /// The replicas that commits wait for.
    pub(super) awaited: Nodes,
    /// The log at the last look, if `awaited` has not changed since.
    pub(super) barrier: Option<Log>,
    /// A commit has passed the replicas since the standbys were confirmed.
    pub(super) is_in_doubt: bool,
    /// It has been a primary, or has had all that one had.
    pub(super) has_followed: bool,
    pub(super) hangs: bool,
    pub(super) is_copying: bool,
}

/// What a copy has told the cluster.
#[derive(Clone, Debug)]
pub(super) struct Report {
    pub(super) score: Score,
    pub(super) is_primary: bool,
    /// Of a copy without a primary: its log, and whether it has followed one since its start.
    pub(super) waiting: Option<(Log, bool)>,
    pub(super) departed_at: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Node {
    pub(super) name: String,
    pub(super) disk: Disk,
    pub(super) backups: Vec<Disk>,
    /// Its link is slow.
    pub(super) is_slow: bool,
    /// Its agent does nothing until then.
    pub(super) paused_until_ms: u64,
    /// Its disk was restored from a backup, and has not caught up since.
    pub(super) is_restored: bool,
    pub(super) server: Option<Server>,
    pub(super) report: Option<Report>,
    /// It is present while the node is cut off from the cluster, and is the record that the node has seen last.
    pub(super) cut_off: Option<Option<Record>>,
    pub(super) operation: Option<Operation>,
    pub(super) attempts: Attempts,
}

/// A change of the record that has failed for its author, and may still happen.
#[derive(Debug)]
pub(super) struct LateChange {
    pub(super) from: Option<Record>,
    pub(super) to: Record,
}

pub(super) struct World {
    pub(super) kind: Kind,
    pub(super) waits_alone: bool,
    pub(super) nodes: Vec<Node>,
    /// The pairs of nodes whose servers do not reach each other, the lower index first.
    pub(super) broken_links: BTreeSet<(usize, usize)>,
    pub(super) record: Option<Record>,
    pub(super) old_records: Vec<Record>,
    pub(super) late_changes: Vec<LateChange>,
    /// The node that the scheduler has promoted or is promoting. No other is promoted until its server is known to be down or demoted.
    pub(super) promoted: Option<usize>,
    /// For each write, the term in which it was made, and the log that ends with it. The first stands for none.
    pub(super) writes: Vec<(String, Log)>,
    /// The log up to the last write that a client was told of.
    pub(super) acknowledged: Log,
    pub(super) promotions: usize,
    pub(super) now_ms: u64,
    /// Nothing fails any more.
    pub(super) is_calm: bool,
    /// The faults of this run. With a few kinds at a time, rare coincidences of those kinds are likelier.
    pub(super) faults: Vec<Fault>,
    /// One in so many changes of the record fails.
    pub(super) failing_changes: usize,
    /// At one in so many looks, commits have waited too long for a replica that is connected.
    pub(super) overdue_replicas: usize,
    /// Until then, faults are frequent, because something has just changed.
    pub(super) delicate_until_ms: u64,
    pub(super) violation: Option<Violation>,
    is_traced: bool,
    random: u64,
}

impl World {
    pub(super) fn new(seed: u64, is_traced: bool) -> Self {
        let mut world = Self {
            kind: Kind::of(seed),
            waits_alone: false,
            nodes: Vec::new(),
            broken_links: BTreeSet::new(),
            record: Some(Record::chosen("a", None, 1)),
            old_records: Vec::new(),
            late_changes: Vec::new(),
            promoted: None,
            writes: vec![Default::default()],
            acknowledged: Log::default(),
            promotions: 0,
            now_ms: 1_000,
            is_calm: false,
            faults: Vec::new(),
            failing_changes: 0,
            overdue_replicas: 0,
            delicate_until_ms: 0,
            violation: None,
            is_traced,
            random: seed,
        };
        let count = [2, 3, 3, 4][world.below(4)];
        let node = |name: &&str| Node {
            name: (*name).to_owned(),
            server: Some(Server::default()),
            ..Node::default()
        };
        world.nodes = ["a", "b", "c", "d"].iter().take(count).map(node).collect();
        for node in world.all() {
            world.nodes[node].is_slow = world.one_in(3);
        }
        world.overdue_replicas = [20, 500][world.below(2)];
        world.waits_alone = world.kind == Kind::WaitAll && world.one_in(4);
        world.failing_changes = [2, 5, 50][world.below(3)];
        world.faults = Fault::ALL.into_iter().filter(|_| world.one_in(2)).collect();
        world.faults.push(Fault::CrashOfPrimary);
        world
    }

    pub(super) fn run(&mut self) -> Result<(), Violation> {
        let (usual, delicate) = ([20, 50, 100][self.below(3)], [8, 25][self.below(2)]);
        for _ in 0..STORM_EVENTS {
            if self.one_in(if self.now_ms < self.delicate_until_ms {
                delicate
            } else {
                usual
            }) {
                self.break_something();
            }
            self.advance()?;
        }
        self.calm_down();
        let acknowledged = self.acknowledged.len();
        for event in 0..RECOVERY_EVENTS {
            if event == RECOVERY_EVENTS / 10 {
                self.let_person_choose();
            }
            self.advance()?;
            let is_whole = |it: &Record| self.nodes.iter().all(|node| it.holds(&node.name));
            if self.record.as_ref().is_some_and(is_whole) && self.acknowledged.len() > acknowledged
            {
                return Ok(());
            }
        }
        Err(Violation::NoRecovery)
    }

    /// Lets one thing happen.
    fn advance(&mut self) -> Result<(), Violation> {
        self.now_ms += 1_000;
        let node = self.below(self.nodes.len());
        match self.below(20) {
            0..2 => self.write(),
            2..7 => self.replicate(node),
            7..17 if self.now_ms < self.nodes[node].paused_until_ms => {}
            7..17 => self.run_agent(node),
            17 => self.schedule(),
            18 => self.repair(node),
            _ => self.settle_late_change(),
        }
        self.acknowledge();
        self.violation.take().map_or(Ok(()), Err)
    }

    pub(super) fn write(&mut self) {
        let Some((primary, term)) = self.primary() else {
            return;
        };
        let log = &mut self.nodes[primary].disk.log;
        log.0.push(self.writes.len());
        self.writes.push((term, log.clone()));
        self.trace(
            primary,
            format_args!("takes the write {}", self.writes.len() - 1),
        );
    }

    fn replicate(&mut self, node: usize) {
        let Some((primary, _)) = self.primary().filter(|it| self.receives(node, it.0)) else {
            return;
        };
        if self.nodes[node].is_slow && !self.is_calm && !self.one_in(8) {
            return;
        }
        let (more, source) = (1 + self.below(12), self.nodes[primary].disk.log.clone());
        let replica = &mut self.nodes[node];
        let length = source.len().min(replica.disk.log.len() + more);
        replica.disk.log = Log(source.0[..length].to_vec());
        if let Some(server) = &mut replica.server {
            server.has_followed |= length == source.len();
        }
        self.trace(
            node,
            format_args!("has received up to {}", self.nodes[node].disk.log),
        );
    }

    /// Tells the clients of the writes that the primary no longer waits for.
    pub(super) fn acknowledge(&mut self) {
        let Some((primary, term)) = self.primary() else {
            return;
        };
        let (own, awaited) = (
            self.nodes[primary].disk.log.len(),
            &self.server(primary).awaited,
        );
        let confirmed = |node: usize| match self.receives(node, primary) {
            true => self.nodes[node].disk.log.len(),
            false => 0,
        };
        let by_name = |name: &String| confirmed(self.index(name));
        let length = match self.kind {
            Kind::WaitAll if self.waits_alone => awaited.iter().map(by_name).min().unwrap_or(0),
            Kind::WaitAll => awaited.iter().map(by_name).min().unwrap_or(own),
            Kind::WaitAny if awaited.is_empty() => own,
            Kind::WaitAny => {
                let acknowledgers = self.all().filter(|node| self.acknowledges(*node));
                acknowledgers.map(confirmed).max().unwrap_or(0)
            }
            Kind::Asynchronous => {
                let records = self.record.iter().chain(self.pending_records());
                let standbys = records.flat_map(|it| &it.standbys);
                standbys.map(by_name).min().unwrap_or(own)
            }
        };
        let last = self.nodes[primary].disk.log.0[..length].last();
        if let Some((made_in, log)) = last.map(|write| &self.writes[*write])
            && *made_in == term
            && length > self.acknowledged.len()
        {
            self.acknowledged = log.clone();
            self.trace(
                primary,
                format_args!("acknowledges up to {}", self.acknowledged),
            );
        }
    }

    /// Makes a server the primary. This is where a lost write shows.
    pub(super) fn take_writes(&mut self, node: usize, term: String) {
        self.trace(node, format_args!("is the primary"));
        let Node { name, disk, .. } = &self.nodes[node];
        if !disk.log.covers(&self.acknowledged) {
            self.violation = Some(Violation::LostWrite {
                node: name.clone(),
                has: disk.log.clone(),
                acknowledged: self.acknowledged.clone(),
            });
        }
        let server = self.server_mut(node);
        (server.role, server.has_followed) = (Role::Primary { term }, true);
        self.nodes[node].is_restored = false;
        self.promotions += 1;
    }

    /// Fences a node that is cut off, demotes a primary that must not be one, or promotes the copy with the best score.
    fn schedule(&mut self) {
        let cut_off = self.all().find(|node| self.nodes[*node].cut_off.is_some());
        if let Some(node) = cut_off.filter(|_| self.one_in(2)) {
            self.trace(node, format_args!("is fenced"));
            self.stop_server(node);
            self.nodes[node].cut_off = None;
        }
        match self.promoted {
            Some(node) if self.nodes[node].cut_off.is_some() => {}
            Some(node) if self.is_primary(node) => {
                if self.report(node).is_some_and(|it| it.score == Score::Never) {
                    self.demote(node);
                }
            }
            Some(node) if self.nodes[node].operation.is_some() => {}
            _ => {
                self.promoted = None;
                self.all().for_each(|node| self.notify(node));
                let first = self.below(self.nodes.len());
                let all = self.all().map(|node| (node + first) % self.nodes.len());
                let scores = all.filter_map(|node| Some((node, self.report(node)?.score)));
                let best = scores
                    .filter(|it| it.1 > Score::Never)
                    .max_by_key(|it| it.1);
                if let Some((node, _)) = best {
                    self.promoted = Some(node);
                    self.promote(node);
                }
            }
        }
    }

    /// Replaces the record if it is still `from`, and returns whether it was.
    pub(super) fn swap(&mut self, from: Option<&Record>, to: &Record) -> bool {
        if self.record.as_ref() != from {
            return false;
        }
        if self.is_traced {
            println!("{:>5} the record is {to}", self.now_ms / 1_000);
        }
        self.old_records.extend(self.record.replace(to.clone()));
        self.note_change();
        let record = &self.record;
        self.late_changes.retain(|it| it.from == *record);
        true
    }

    pub(super) fn note_change(&mut self) {
        self.delicate_until_ms = self.now_ms + 8_000;
    }

    fn settle_late_change(&mut self) {
        if let Some(change) = self.late_changes.pop() {
            self.swap(change.from.as_ref(), &change.to);
        }
    }

    /// The records that may yet be stored.
    pub(super) fn pending_records(&self) -> impl Iterator<Item = &Record> {
        let operations = self.nodes.iter().flat_map(|it| &it.operation);
        let planned = operations
            .flat_map(|it| &it.steps)
            .filter_map(|step| match step {
                Step::Store(record) => Some(record),
                _ => None,
            });
        planned.chain(self.late_changes.iter().map(|it| &it.to))
    }

    pub(super) fn stop_server(&mut self, node: usize) {
        self.disconnect_from(node);
        let node = &mut self.nodes[node];
        (node.server, node.report, node.operation) = (None, None, None);
    }

    /// Ends the connections of a node's replicas. Only their agents connect them again.
    pub(super) fn disconnect_from(&mut self, primary: usize) {
        for server in self.nodes.iter_mut().flat_map(|it| &mut it.server) {
            if matches!(server.role, Role::Replica { of, .. } if of == primary) {
                server.role = Role::Unconnected;
            }
        }
    }

    /// The server that takes writes, with its term.
    pub(super) fn primary(&self) -> Option<(usize, String)> {
        let node = self.promoted.filter(|node| self.answers(*node))?;
        match &self.server(node).role {
            Role::Primary { term } => Some((node, term.clone())),
            _ => None,
        }
    }

    pub(super) fn is_primary(&self, node: usize) -> bool {
        matches!(self.role(node), Some(Role::Primary { .. }))
    }

    pub(super) fn receives(&self, node: usize, primary: usize) -> bool {
        self.answers(node)
            && matches!(self.role(node), Some(Role::Replica { of, .. }) if *of == primary)
    }

    pub(super) fn acknowledges(&self, node: usize) -> bool {
        matches!(
            self.role(node),
            Some(Role::Replica {
                acknowledges: true,
                ..
            })
        )
    }

    pub(super) fn answers(&self, node: usize) -> bool {
        self.nodes[node].server.as_ref().is_some_and(|it| !it.hangs)
    }

    /// Whether the server on `other` answers a question from this node.
    pub(super) fn reaches(&self, node: usize, other: usize) -> bool {
        self.answers(other)
            && !self
                .broken_links
                .contains(&(node.min(other), node.max(other)))
    }

    /// A node's report, as the cluster has it.
    pub(super) fn report(&self, node: usize) -> Option<&Report> {
        let node = &self.nodes[node];
        node.report.as_ref().filter(|_| node.cut_off.is_none())
    }

    fn role(&self, node: usize) -> Option<&Role> {
        Some(&self.nodes[node].server.as_ref()?.role)
    }

    pub(super) fn server(&self, node: usize) -> &Server {
        self.nodes[node].server.as_ref().unwrap()
    }

    pub(super) fn server_mut(&mut self, node: usize) -> &mut Server {
        self.nodes[node].server.as_mut().unwrap()
    }

    pub(super) fn all(&self) -> std::ops::Range<usize> {
        0..self.nodes.len()
    }

    pub(super) fn index(&self, name: &str) -> usize {
        self.nodes.iter().position(|it| it.name == name).unwrap()
    }

    pub(super) fn trace(&self, node: usize, event: fmt::Arguments) {
        if self.is_traced {
            println!(
                "{:>5} {} {event}",
                self.now_ms / 1_000,
                self.nodes[node].name
            );
        }
    }

    /// A random number. The generator is SplitMix64, so a seed does not depend on a library's version.
    pub(super) fn below(&mut self, end: usize) -> usize {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.random;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((bits ^ (bits >> 31)) % end as u64).unwrap()
    }

    pub(super) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }
}
