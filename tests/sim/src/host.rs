//! One machine: its power, its daemon, and what survives the end of each.

use crate::{
    agents::{Activity, Exec, Service},
    certificates::Credentials,
    chores::Image,
    copies::Replica,
    raft::{Raft, Store},
    remotes::Remote,
    world::Event,
};
use crmd_core::{
    Node, command::ProposalId, entry::Entry, input::Input, journal::JournalRecord,
    message::MachineId,
};
use protocol::{
    ids::{Incarnation, Life, NodeName, Now, RaftId, Term},
    member::Member,
    sides,
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

/// What responds on the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Power {
    /// Nothing, including while it boots.
    Off,
    /// The kernel. It refuses connections to processes that are not running.
    On,
}

/// Why a machine is permanently useless to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lost {
    /// It never boots again.
    Dead,
    /// Nothing reaches it, and nothing it sends arrives.
    CutOff,
    /// Nothing reaches its daemon, but what it sends arrives.
    Deaf,
    /// Its daemon cannot start.
    Daemonless,
}

/// What the administrator has been told about a machine's membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// It has never tried to join.
    Spare,
    /// It is to be a remote node, and waits for an invitation.
    Uninvited,
    /// It has founded the cluster, or joined it.
    Member,
    /// Its disk is empty, and it asks for its former place.
    Asking,
    /// Its disk is empty, and its join has failed.
    Wiped,
    /// Its removal has got no clear answer.
    PerhapsRemoved,
    /// It has been removed, and still has its disk.
    Removed,
}

/// A machine.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    /// Its name.
    pub name: NodeName,
    /// Its identity as a cluster member.
    pub member: Member,
    /// What it has as a remote or guest node.
    pub remote: Option<Remote>,
    /// The Raft ids that its name has had before.
    pub former_ids: Vec<RaftId>,
    /// Its key.
    pub credentials: Credentials,
    /// Whether it is a member.
    pub standing: Standing,
    /// A copy of its disk.
    pub image: Option<Arc<Image>>,
    /// Whether its disk was rolled back, and it has had no quorum since.
    pub is_restored: bool,
    /// Whether its disk was ever wiped, rolled back or removed, so that it cannot bring the record that a hold waits for.
    pub has_lost_records: bool,
    /// Whether it is a copy of another machine, booted next to it.
    pub copy: bool,
    /// The hardware that its disk is in.
    pub machine: MachineId,
    /// Whether it has power and a kernel that answers.
    pub power: Power,
    /// Whether the supervisor is running: from the start of the services until the machine's processes end.
    pub supervised: bool,
    /// Number of boots of this machine and of those it has replaced. Never reset.
    pub boots: u64,
    /// The daemons' identifier for the current or last boot.
    pub life: Life,
    /// A permanent fault.
    pub lost: Option<Lost>,
    /// Whether it was stopped by somebody who will start it again.
    pub away: bool,
    /// Whether nothing that is sent to its daemon arrives. What it sends does.
    pub deaf: bool,
    /// Whether its daemon is about to be killed and sends nothing more.
    pub mute: bool,
    /// Suspend it for this time when the next order to start something arrives.
    pub dozes_ms: Option<u64>,
    /// Kill its daemon as soon as it has started something, and make it unreachable for this time.
    pub forgets_ms: Option<u64>,
    /// Whether the next configuration change will have a different result here.
    pub flips: bool,
    /// Whether the resources' programs are missing, as while a package is replaced. Probes cannot find out anything.
    pub purged: bool,
    /// When the newest message that this daemon has received was sent.
    pub heard_ms: u64,
    /// When its processes last continued after a suspension.
    pub woke_ms: u64,
    /// When its watchdog resets it, if that is running.
    pub reset_ms: Option<u64>,
    /// The run of its daemon that has last fed the watchdog.
    pub fed_by: Option<u64>,
    /// Changes whenever a planned boot becomes invalid.
    pub boot: u64,
    /// Run of the daemon in this life.
    pub incarnation: Incarnation,
    /// How far the monotonic clock is ahead of the universe's.
    pub mono_ahead_ms: i64,
    /// How far the wall clock is ahead.
    pub wall_ahead_s: i64,
    /// Whether all processes are suspended. Their events wait.
    pub paused: bool,
    /// The waiting events.
    pub backlog: Vec<Event>,
    /// The running daemon.
    pub daemon: Option<Daemon>,
    /// Raft's disk while the daemon is not running.
    pub store: Store,
    /// What it has taken along from another generation, on its disk.
    pub carried: Option<String>,
    /// What it remembers of a takeover, on its disk.
    pub sides: sides::Memory,
    /// Whether a person's takeover has removed it, so that its log has parted from the cluster's for good.
    pub is_taken_over: bool,
    /// The journal in the run directory.
    pub journal: Vec<JournalRecord>,
    /// Running agents.
    pub execs: BTreeMap<u64, Exec>,
    /// What is really active here, whether the cluster knows it or not.
    pub active: BTreeMap<Service, Activity>,
    /// The copies of databases on its disk.
    pub replicas: BTreeMap<String, Replica>,
    /// Resources that were promoted here when the machine lost everything, and nowhere since, with the time of the loss.
    pub lost_promotions: BTreeMap<String, u64>,
    /// Number of commands to carry out before a planned fault, which strikes between two commands, and whether it is a power
    /// failure.
    pub planned_crash: Option<(u64, bool)>,
}

/// One run of a daemon.
#[derive(Clone, Debug)]
pub(crate) struct Daemon {
    /// Unique in the universe.
    pub epoch: u64,
    /// Time of its start.
    pub since_ms: u64,
    /// The core.
    pub core: Node,
    /// Its Raft.
    pub raft: Raft,
    /// The term in which the core was told that it leads.
    pub leads_in: Term,
    /// The voters according to its log, as last told to the core.
    pub reported_voters: Vec<BTreeSet<RaftId>>,
    /// The end of its log, likewise.
    pub reported_end: (Term, u64),
    /// Whether its disk hangs, so that its Raft stands still.
    pub is_disk_hung: bool,
    /// The proposals that wait for that disk, each with its term.
    pub unwritten: Vec<(ProposalId, Term, Entry)>,
    /// Inputs that the core has not received yet, in order.
    pub inbox: VecDeque<Input>,
    /// Planned wake-up of the core, in the universe's time.
    pub wake_core_ms: Option<u64>,
    /// Planned wake-up of Raft, in the universe's time.
    pub wake_raft_ms: Option<u64>,
    /// The second of the last ticks, and their number in that second.
    pub ticks: (u64, u32),
    /// Number of entries applied since the last snapshot.
    pub since_snapshot: u64,
    /// For each peer, the run of its daemon that this one is connected to, or `None` if the peer has closed the connection.
    pub connected: Vec<Option<u64>>,
    /// For each peer, the run of its daemon that has last greeted this one.
    pub greeted: Vec<Option<u64>>,
    /// For each Raft id that has called, its machine and the id that it meant. The answer returns over that connection.
    pub callers: BTreeMap<RaftId, (usize, RaftId)>,
    /// Since when it has had a quorum.
    pub keeps_up_since_ms: Option<u64>,
    /// What the core has last said about its side of a takeover.
    pub standing: sides::Standing,
    /// Whether the next question to the other side is planned.
    pub asks_sides: bool,
}

impl Host {
    /// Creates a machine without power that has never booted.
    pub(crate) fn new(member: Member, store: Store) -> Self {
        Self {
            name: member.node.clone(),
            machine: member.raft_id,
            member,
            remote: None,
            former_ids: Vec::new(),
            credentials: Credentials::default(),
            standing: Standing::Member,
            image: None,
            is_restored: false,
            has_lost_records: false,
            copy: false,
            power: Power::Off,
            supervised: false,
            boots: 0,
            life: Life::default(),
            lost: None,
            away: false,
            deaf: false,
            mute: false,
            dozes_ms: None,
            forgets_ms: None,
            flips: false,
            purged: false,
            heard_ms: 0,
            woke_ms: 0,
            reset_ms: None,
            fed_by: None,
            boot: 0,
            incarnation: 0,
            mono_ahead_ms: 0,
            wall_ahead_s: 0,
            paused: false,
            backlog: Vec::new(),
            daemon: None,
            store,
            carried: None,
            sides: sides::Memory::default(),
            is_taken_over: false,
            journal: Vec::new(),
            execs: BTreeMap::new(),
            active: BTreeMap::new(),
            replicas: BTreeMap::new(),
            lost_promotions: BTreeMap::new(),
            planned_crash: None,
        }
    }

    /// Returns the machine's clocks at a moment of the universe.
    pub(crate) fn now(&self, now_ms: u64) -> Now {
        Now {
            mono_ms: now_ms.saturating_add_signed(self.mono_ahead_ms),
            wall_s: 1_800_000_000 + (now_ms / 1000) as i64 + self.wall_ahead_s,
        }
    }

    /// Converts a time of the machine's monotonic clock to the universe's time.
    pub(crate) fn universe_ms(&self, mono_ms: u64) -> u64 {
        mono_ms.saturating_add_signed(-self.mono_ahead_ms)
    }

    /// Returns the run of its daemon, if one is running.
    pub(crate) fn epoch(&self) -> Option<u64> {
        self.daemon.as_ref().map(|d| d.epoch)
    }

    /// Returns whether its core is the coordinator, or believes so.
    pub(crate) fn coordinates(&self) -> bool {
        self.daemon.as_ref().is_some_and(|d| d.core.coordinates())
    }

    /// Returns the machine and its boot as a place where resources can be active.
    pub(crate) fn place(&self) -> (NodeName, u64) {
        let name = match self.copy {
            true => format!("copy of {}", self.name).as_str().into(),
            false => self.name.clone(),
        };
        (name, self.boots)
    }

    /// Begins a new life. `random` distinguishes it from lives of copies of this machine.
    pub(crate) fn begin_life(&mut self, random: u64) {
        self.boots += 1;
        self.life = Life {
            number: self.life.number + 1,
            id: format!("{}-{}-{random:016x}", self.name, self.boots),
        };
        self.incarnation = 0;
        self.reset_ms = None;
        self.empty_run();
    }

    /// Empties the run directory, so that the daemon no longer knows what it was doing.
    pub(crate) fn empty_run(&mut self) {
        self.journal = vec![JournalRecord::Life(self.life.clone())];
        if let Some(remote) = &mut self.remote {
            remote.briefing = None;
        }
    }

    /// Puts its disk into other hardware.
    pub(crate) fn change_machine(&mut self) {
        self.machine += 1_000;
    }

    /// Replaces the disk: both the log and the boot counter are lost.
    pub(crate) fn forget_everything(&mut self) {
        (self.store, self.carried) = (Store::default(), None);
        self.life = Life::default();
        self.lost = None;
    }

    /// Returns its Raft's log, whether in use or on disk.
    pub(crate) fn log(&self) -> &Store {
        self.daemon.as_ref().map_or(&self.store, |d| d.raft.store())
    }

    /// Returns whether the administrator takes it for a full member.
    pub(crate) fn is_member(&self) -> bool {
        matches!(self.standing, Standing::Member | Standing::PerhapsRemoved)
            && !self.copy
            && !self.is_remote()
    }

    /// Returns whether it has a key and an id, without which no daemon starts.
    pub(crate) fn has_identity(&self) -> bool {
        !matches!(
            self.standing,
            Standing::Spare | Standing::Uninvited | Standing::Asking | Standing::Wiped
        )
    }

    /// Returns whether the cluster can rely on this machine as a full member after all repairs.
    pub(crate) fn serves(&self) -> bool {
        self.lost.is_none() && !self.away && self.is_member()
    }
}
