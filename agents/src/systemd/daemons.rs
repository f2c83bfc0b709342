//! Finds the daemons of a unit, and notices when one of several has ended. A daemon is a tree of processes. It is identified by its top
//! process, and recognised by the ports on which it listens and by its PID files.
//!
//! A closed port alone is never a failure, because servers open and close ports as they work. A daemon is missing only if its top
//! process has ended too.

use super::{
    record::{Daemon, Evidence, Identity, Record, Sign},
    unit::Unit,
};
use host::{proc::TICKS_PER_SECOND, sockets::Protocol};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::{Path, PathBuf},
};

/// A process that has run for this long is no mere step of its unit's start. A daemon that has ended gets the same time to come back,
/// if other daemons of the unit still run.
pub(super) const SERVER_AGE_TICKS: u64 = 5 * TICKS_PER_SECOND;

/// All that a judgement may learn about the machine. The machine goes on meanwhile, so two answers may disagree.
pub(super) trait Machine {
    /// Returns the ticks since boot.
    fn now(&self) -> u64;
    /// Returns the living process with this id.
    fn process(&self, pid: i32) -> Option<Process>;
    /// Returns the living processes of a unit.
    fn members(&self, unit: &Unit) -> Vec<Process>;
    /// Returns the inodes of the sockets that a process has open.
    fn sockets_of(&self, pid: i32) -> BTreeSet<u64>;
    /// Returns the sockets on which servers wait for clients.
    fn listeners(&self) -> Vec<Listener>;
    /// Returns the inodes of the TCP connections with one of these local ports.
    fn connections(&self, ports: &BTreeSet<u16>) -> BTreeSet<u64>;
    /// Returns the paths of the PID files.
    fn pid_files(&self) -> Vec<PathBuf>;
    /// Returns the id in a PID file.
    fn pid_in(&self, file: &Path) -> Option<i32>;

    fn runs(&self, id: Identity) -> bool {
        self.process(id.pid).is_some_and(|it| it.id == id)
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Process {
    pub(super) id: Identity,
    pub(super) parent: i32,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Listener {
    pub(super) protocol: Protocol,
    pub(super) address: SocketAddr,
    pub(super) inode: u64,
    /// A client waits to be accepted.
    pub(super) has_queue: bool,
}

/// What a scan has found out, besides what it has put into the record.
#[derive(Debug, Default)]
pub(super) struct Scan {
    /// The processes of the unit.
    pub(super) members: Vec<Process>,
    /// The members that serve a single client and accept no others, like the child that sshd forks for a login.
    pub(super) sessions: BTreeSet<i32>,
    /// The daemons that have ended without a replacement. Each has a sign.
    pub(super) missing: Vec<Daemon>,
    /// The recorded daemons whose top process had ended when the scan began.
    ended: Vec<Daemon>,
    listeners: Vec<Listener>,
    /// The inodes of the sockets that each member has open.
    open: BTreeMap<i32, BTreeSet<u64>>,
    owners: Vec<Owner>,
    /// The sessions that keep a listening socket of a server that has ended, each with that socket.
    abandoned: Vec<(Identity, Listener)>,
}

/// A member that a PID file names, or that has a listening socket which its parent does not have.
#[derive(Debug)]
struct Owner {
    process: Process,
    sign: Sign,
    socket: Option<Listener>,
}

/// Looks for daemons among the processes of a unit. Updates the record's daemons, and adds their processes to its servers.
pub(super) fn scan(
    record: &mut Record,
    members: Vec<Process>,
    now: u64,
    machine: &impl Machine,
) -> Scan {
    if members.is_empty() {
        return Scan::default();
    }
    let mut scan = Scan::read(record, members, machine);
    scan.find_sessions(record, machine);
    if scan.session_may_be_new_server(machine) {
        record.servers.extend(scan.abandoned.iter().map(|it| it.0));
        return scan;
    }
    // A session and its descendants can outlive a dead server.
    record.servers.retain(|it| scan.lineage(it.pid).is_some());
    scan.find_daemons(record, now, machine);
    scan
}

impl Listener {
    fn sign(self) -> Sign {
        Sign::Port(self.protocol, self.address)
    }

    fn tcp_port(self) -> Option<u16> {
        (self.protocol == Protocol::Tcp).then_some(self.address.port())
    }
}

impl Scan {
    pub(super) fn member(&self, pid: i32) -> Option<Process> {
        self.members.iter().copied().find(|it| it.id.pid == pid)
    }

    fn read(record: &Record, members: Vec<Process>, machine: &impl Machine) -> Self {
        let is_running =
            |it: &Daemon| members.iter().any(|m| m.id == it.top) || machine.runs(it.top);
        let ended = record.daemons.iter().filter(|it| !is_running(it));
        let pids = members.iter().map(|it| it.id.pid);
        let mut scan = Self {
            ended: ended.cloned().collect(),
            listeners: machine.listeners(),
            open: pids.map(|pid| (pid, machine.sockets_of(pid))).collect(),
            members,
            ..Self::default()
        };
        let mut owners = Vec::new();
        for &process in &scan.members {
            let is_own = |it: &&Listener| {
                scan.holds(process.id.pid, it.inode) && !scan.holds(process.parent, it.inode)
            };
            owners.extend(scan.listeners.iter().filter(is_own).map(|it| Owner {
                process,
                sign: it.sign(),
                socket: Some(*it),
            }));
        }
        owners.extend(machine.pid_files().into_iter().filter_map(|file| {
            Some(Owner {
                process: scan.member(machine.pid_in(&file)?)?,
                sign: Sign::PidFile(file),
                socket: None,
            })
        }));
        scan.owners = owners;
        scan
    }

    fn holds(&self, pid: i32, inode: u64) -> bool {
        self.open.get(&pid).is_some_and(|it| it.contains(&inode))
    }

    fn owned_by(&self, id: Identity) -> impl Iterator<Item = &Owner> {
        self.owners.iter().filter(move |it| it.process.id == id)
    }

    /// A session has exactly one client on the server's TCP ports, is no known daemon, and has opened none of those ports itself.
    fn find_sessions(&mut self, record: &Record, machine: &impl Machine) {
        if record.ports.is_empty() {
            return;
        }
        let connections = machine.connections(&record.ports);
        for member in self.members.clone() {
            let open = self.open.get(&member.id.pid).into_iter().flatten();
            let has_one_client = open.filter(|it| connections.contains(it)).count() == 1;
            let is_daemon = record.daemons.iter().any(|it| it.top == member.id)
                || self.owned_by(member.id).any(|it| it.socket.is_none());
            if !has_one_client || is_daemon {
                continue;
            }
            let is_of_server =
                |it: &Listener| it.tcp_port().is_some_and(|p| record.ports.contains(&p));
            let sockets = self.owned_by(member.id).filter_map(|it| it.socket);
            let sockets = Vec::from_iter(sockets.filter(is_of_server));
            let is_orphan = self.member(member.parent).is_none();
            let is_inherited = |it: &Listener| is_orphan && record.sockets.contains(&it.inode);
            if sockets.iter().all(is_inherited) {
                self.sessions.insert(member.id.pid);
                let abandoned = sockets.into_iter().map(|it| (member.id, it));
                self.abandoned.extend(abandoned);
            }
        }
    }

    /// Whether a session with an inherited listening socket may really be a server that has taken over. It is none if the old server's
    /// PID file is stale, or if a client waits in vain.
    fn session_may_be_new_server(&self, machine: &impl Machine) -> bool {
        let is_stale = |it: &Daemon| match &it.sign {
            Some(Sign::PidFile(file)) => names_living_process(file, machine) == Some(false),
            _ => false,
        };
        !self.abandoned.is_empty()
            && !self.ended.iter().any(is_stale)
            && !self.abandoned.iter().any(|(_, socket)| socket.has_queue)
    }

    /// Returns a process and its ancestors within the unit, such as a wrapper that restarts it, with the topmost last. Returns `None` if
    /// one of them is a session.
    fn lineage(&self, pid: i32) -> Option<Vec<Identity>> {
        let all = std::iter::successors(self.member(pid), |it| self.member(it.parent));
        // A reused id could close a circle.
        let all = all.take(self.members.len()).map(|it| it.id);
        all.map(|it| (!self.sessions.contains(&it.pid)).then_some(it))
            .collect()
    }

    fn find_daemons(&mut self, record: &mut Record, now: u64, machine: &impl Machine) {
        let takes_any = !record.is_proven() || record.servers.is_empty();
        let (mut found, mut sockets, mut has_successor) = (Vec::new(), Vec::new(), false);
        for owner in &self.owners {
            let lineage = self.lineage(owner.process.id.pid).unwrap_or_default();
            let Some(&top) = lineage.last() else {
                continue;
            };
            let is_known = record.daemons.iter().any(|it| it.top == top);
            let is_successor = !is_known && self.may_succeed(record, top, &owner.sign);
            has_successor |= is_successor;
            // Anything else is a program that a user has left running in the background.
            if !(is_known || is_successor || takes_any || record.servers.contains(&top)) {
                continue;
            }
            if record.evidence.replace(Evidence::Proven) != Some(Evidence::Proven) {
                record.servers.clear();
            }
            record.servers.extend(lineage);
            sockets.extend(owner.socket);
            let sign = self.will_last(top, now).then(|| owner.sign.clone());
            let daemon = Daemon { top, sign };
            if !found.contains(&daemon) {
                found.push(daemon);
            }
        }
        let shares_socket = |it: &&Process| sockets.iter().any(|s| self.holds(it.id.pid, s.inode));
        let workers = self.members.iter().filter(shares_socket);
        record.servers.extend(workers.map(|it| it.id));
        if !has_successor {
            self.missing = self.find_missing(machine);
        }
        // The next scan decides about a daemon that has ended during this one.
        for daemon in &record.daemons {
            if !self.ended.contains(daemon) && !found.contains(daemon) && !machine.runs(daemon.top)
            {
                found.push(daemon.clone());
            }
        }
        // While a daemon is missing, its ports and sockets are needed to recognise its sessions and workers.
        if !found.is_empty() && self.missing.is_empty() {
            record.sockets = sockets.iter().map(|it| it.inode).collect();
            record.ports = sockets.iter().filter_map(|it| it.tcp_port()).collect();
        }
        record.daemons = [found, self.missing.clone()].concat();
    }

    /// Whether a new process with this sign may have replaced a daemon: it has the sign of one that has ended, or was started with the
    /// unit's last start or reload, or after a daemon has ended.
    fn may_succeed(&self, record: &Record, top: Identity, sign: &Sign) -> bool {
        let with_change = record.unchanged_at..=record.changed_at + SERVER_AGE_TICKS;
        self.ended.iter().any(|it| it.sign.as_ref() == Some(sign))
            || with_change.contains(&top.born)
            || !self.ended.is_empty() && top.born >= record.seen_at
    }

    /// Whether a process can be expected to keep running: it is old enough, or has both a port and a PID file.
    fn will_last(&self, top: Identity, now: u64) -> bool {
        now.saturating_sub(top.born) >= SERVER_AGE_TICKS
            || self.owned_by(top).any(|it| it.socket.is_some())
                && self.owned_by(top).any(|it| it.socket.is_none())
    }

    /// Returns the ended daemons that have left a closed port or a stale PID file. A daemon is not missing if another process has taken
    /// over any of its signs.
    fn find_missing(&self, machine: &impl Machine) -> Vec<Daemon> {
        let is_taken_over = |daemon: &Daemon| match daemon.sign.as_ref()? {
            Sign::PidFile(file) => names_living_process(file, machine),
            port => Some(
                self.listeners.iter().any(|it| it.sign() == *port)
                    && !self.abandoned.iter().any(|(_, it)| it.sign() == *port),
            ),
        };
        let all = Vec::from_iter(self.ended.iter().map(|it| (it, is_taken_over(it))));
        let is_replaced = |top| all.iter().any(|it| it.0.top == top && it.1 == Some(true));
        let vacant = all.iter().filter(|it| it.1 == Some(false));
        let missing = vacant.filter(|it| !is_replaced(it.0.top));
        missing.map(|it| it.0.clone()).collect()
    }
}

/// Returns `None` if the file names no process at all.
pub(super) fn names_living_process(file: &Path, machine: &impl Machine) -> Option<bool> {
    Some(machine.process(machine.pid_in(file)?).is_some())
}
