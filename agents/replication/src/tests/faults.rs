//! Breaks and repairs things. The checkers excuse nothing, so a fault is left out wherever the manual says that it may lose writes.

use super::world::{Kind, Role, Server, World};
use crate::{Position as _, Record, new_copy::Attempts};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Crash,
    CrashOfPrimary,
    Blackout,
    Hang,
    /// An agent is killed between two steps.
    KilledAgent,
    BrokenLink,
    /// A node loses the cluster, but its server goes on until the node is fenced.
    CutOff,
    Move,
    /// A node's disk is replaced with a backup.
    RestoredBackup,
    /// An old configuration brings back an old record.
    RolledBackRecord,
    DeletedRecord,
    /// Somebody lets a commit pass the standbys.
    BypassedStandbys,
}

impl Fault {
    pub(super) const ALL: [Self; 12] = [
        Self::Crash,
        Self::CrashOfPrimary,
        Self::Blackout,
        Self::Hang,
        Self::KilledAgent,
        Self::BrokenLink,
        Self::CutOff,
        Self::Move,
        Self::RestoredBackup,
        Self::RolledBackRecord,
        Self::DeletedRecord,
        Self::BypassedStandbys,
    ];
}

impl World {
    pub(super) fn break_something(&mut self) {
        let (choice, node) = (self.below(self.faults.len()), self.below(self.nodes.len()));
        let (fault, primary) = (self.faults[choice], self.primary().map(|it| it.0));
        if let Some(short) = self.all().find(|it| self.is_undetectably_short(*it)) {
            // Only another copy can show that, so one must keep running.
            let has_witness = primary.is_some_and(|primary| self.has_witness(&[short, primary]));
            if fault != Fault::CrashOfPrimary || !has_witness {
                return;
            }
        }
        self.trace(node, format_args!("is chosen for the fault {fault:?}"));
        match fault {
            Fault::Crash => self.stop_server(node),
            Fault::CrashOfPrimary => primary.into_iter().for_each(|it| self.stop_server(it)),
            Fault::Blackout => self.all().for_each(|it| self.stop_server(it)),
            Fault::Hang => self.nodes[node]
                .server
                .iter_mut()
                .for_each(|it| it.hangs = true),
            Fault::KilledAgent => self.nodes[node].operation = None,
            Fault::BrokenLink => self.break_link(node),
            Fault::CutOff => _ = self.nodes[node].cut_off.get_or_insert(self.record.clone()),
            Fault::Move => primary
                .filter(|_| self.is_orderly())
                .into_iter()
                .for_each(|it| self.demote(it)),
            Fault::RestoredBackup => self.restore_backup(node),
            Fault::RolledBackRecord | Fault::DeletedRecord => self.lose_record(fault),
            Fault::BypassedStandbys => self.bypass_standbys(),
        }
    }

    /// Starts a server, mends a link, or makes a backup.
    pub(super) fn repair(&mut self, node: usize) {
        let (mends, backs_up) = (self.one_in(3), self.one_in(2));
        if mends {
            self.broken_links.pop_first();
        }
        let node = &mut self.nodes[node];
        node.server.get_or_insert_with(Server::default);
        node.backups.extend(backs_up.then(|| node.disk.clone()));
    }

    /// Ends the faults. A server that hangs goes on hanging, because the cluster must deal with that.
    pub(super) fn calm_down(&mut self) {
        self.is_calm = true;
        self.broken_links.clear();
        for node in &mut self.nodes {
            node.attempts = Attempts::default();
        }
    }

    /// A service may wait for a person after it has lost its record, or the data of its last primary. The person chooses well.
    pub(super) fn let_person_choose(&mut self) {
        let is_lost = |it: &Record| self.nodes[self.index(&it.primary)].is_restored;
        let complete = self
            .nodes
            .iter()
            .find(|it| it.disk.log.covers(&self.acknowledged));
        if let Some(node) =
            complete.filter(|_| self.promoted.is_none() && self.record.as_ref().is_none_or(is_lost))
        {
            let present = self.record.clone();
            let choice = Record::chosen(&node.name, present.as_ref(), self.now_ms / 1_000);
            self.swap(present.as_ref(), &choice);
        }
    }

    fn break_link(&mut self, node: usize) {
        let other = (node + 1 + self.below(self.nodes.len() - 1)) % self.nodes.len();
        self.broken_links.insert((node.min(other), node.max(other)));
        for (replica, primary) in [(node, other), (other, node)] {
            let mut servers = self.nodes[replica].server.iter_mut();
            if let Some(server) =
                servers.find(|it| matches!(it.role, Role::Replica { of, .. } if of == primary))
            {
                server.role = Role::Unconnected;
            }
        }
    }

    /// Whether no node is about to be fenced or killed, and no copy is being promoted, replaced or brought back from a backup.
    fn is_orderly(&self) -> bool {
        let is_troubled = |it: &Server| it.hangs || it.is_copying;
        let mut nodes = self.nodes.iter();
        nodes
            .all(|it| it.cut_off.is_none() && !it.is_restored && !it.server.iter().any(is_troubled))
            && self
                .promoted
                .is_none_or(|it| self.is_primary(it) || self.nodes[it].operation.is_none())
    }

    /// Whether a server runs on another node than these, and has every acknowledged write.
    fn has_witness(&self, besides: &[usize]) -> bool {
        let mut others = self
            .all()
            .filter(|it| !besides.contains(it) && self.answers(*it));
        others.any(|it| {
            self.nodes[it].disk.log.covers(&self.acknowledged) && !self.server(it).is_copying
        })
    }

    /// Whether a restored standby lacks an acknowledged write, although it has reached the record's position.
    fn is_undetectably_short(&self, node: usize) -> bool {
        let (node, record) = (&self.nodes[node], self.record.as_ref());
        let passes =
            |it: &Record| it.holds(&node.name) && node.disk.log.len() as u64 >= it.position;
        self.kind == Kind::WaitAll
            && node.is_restored
            && record.is_some_and(passes)
            && !node.disk.log.covers(&self.acknowledged)
    }

    /// Restores one copy, while the other copies in the record have every acknowledged write, and something can show that it is short.
    fn restore_backup(&mut self, node: usize) {
        let (count, is_recent) = (self.nodes[node].backups.len().max(1), self.one_in(2));
        let choice = if is_recent {
            count - 1
        } else {
            self.below(count)
        };
        let (Some(record), Some(backup)) = (&self.record, self.nodes[node].backups.get(choice))
        else {
            return;
        };
        let me = &self.nodes[node].name;
        let others = || {
            record
                .copies()
                .chain(&record.acknowledgers)
                .filter(|it| *it != me)
        };
        let is_elsewhere = record.copies().any(|it| it != me)
            && others().all(|it| {
                self.nodes[self.index(it)]
                    .disk
                    .log
                    .covers(&self.acknowledged)
            });
        let is_standby = record.primary != *me;
        let is_detectable = match self.kind {
            Kind::WaitAll => {
                let has_witness =
                    self.has_witness(&[node]) && self.primary().is_none_or(|it| it.0 != node);
                (backup.log.len() as u64) < record.position || is_standby && has_witness
            }
            Kind::WaitAny => !backup.log.covers(self.recorded_log(record)),
            Kind::Asynchronous => is_standby,
        };
        if is_elsewhere
            && is_detectable
            && self.is_orderly()
            && self.pending_records().next().is_none()
        {
            self.trace(
                node,
                format_args!("is restored to the write {}", backup.log),
            );
            (self.nodes[node].disk, self.nodes[node].is_restored) = (backup.clone(), true);
            self.stop_server(node);
            self.nodes[node].server = Some(Server::default());
            let primary = self.primary().map(|it| it.0);
            if let Some(primary) =
                primary.filter(|it| self.has_witness(&[node, *it]) && self.one_in(2))
            {
                self.stop_server(primary);
            }
        }
    }

    /// Takes the record back or away, perhaps together with the primary. The copies that run are probed before anything else happens.
    fn lose_record(&mut self, fault: Fault) {
        let (crashes, choice) = (self.one_in(2), self.below(self.old_records.len().max(1)));
        let (crashed, staying) = match self.primary() {
            Some((primary, _)) if crashes => (Some(primary), None),
            primary => (None, primary.map(|it| it.0)),
        };
        let knows = |it: usize| {
            Some(it) != crashed && self.answers(it) && self.nodes[it].disk.remembered == self.record
        };
        let is_known = match staying {
            Some(primary) => knows(primary),
            None => fault == Fault::DeletedRecord || self.all().any(knows),
        };
        // A person's choice is not known to be older than what follows it.
        let old = self
            .old_records
            .get(choice)
            .filter(|it| it.system != 0)
            .cloned();
        let old = old.filter(|_| fault == Fault::RolledBackRecord);
        if !is_known
            || !self.is_orderly()
            || self.record.is_none()
            || old.is_none() && fault == Fault::RolledBackRecord
        {
            return;
        }
        crashed.into_iter().for_each(|it| self.stop_server(it));
        self.late_changes.clear();
        self.record = old;
        let (first, count) = (self.below(self.nodes.len()), self.nodes.len());
        for node in self.all().map(|it| (it + first) % count) {
            if self.answers(node) && self.restore_record(node) {
                self.finish_operation(node);
            }
        }
    }

    /// Lets a commit pass the standbys. The primary's next monitor comes before anything else happens.
    fn bypass_standbys(&mut self) {
        let Some((primary, _)) = self
            .primary()
            .filter(|_| self.kind != Kind::Asynchronous && self.is_orderly())
        else {
            return;
        };
        // A cancelled commit changes no setting.
        let is_cancelled = self.kind == Kind::WaitAny && self.one_in(2);
        let awaited = std::mem::take(&mut self.server_mut(primary).awaited);
        self.write();
        self.acknowledge();
        let server = self.server_mut(primary);
        server.barrier = None;
        if is_cancelled {
            (server.awaited, server.is_in_doubt) = (awaited, true);
        }
        self.late_changes.clear();
        self.monitor(primary);
        self.finish_operation(primary);
    }
}
