//! What really happens, regardless of what the nodes believe. Every checker receives these events.

use protocol::ids::{Index, Life, NodeName, Term};
use std::collections::{BTreeMap, BTreeSet};

/// A place where a resource can be active: a machine and one of its boots, whatever the machine's daemon calls them.
pub type Place = (NodeName, u64);

/// A call of an agent.
#[derive(Clone, Debug)]
pub struct Call {
    /// Where.
    pub place: Place,
    /// The resource.
    pub resource: String,
    /// `start`, `stop`, …; for a notification `pre-start`, `post-promote`, ….
    pub operation: String,
}

/// The state of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// It does not run.
    Stopped,
    /// It runs, and is not promoted.
    Started,
    /// It is promoted.
    Promoted,
}

/// What the constraints demand of two resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// One starts after the other, and stops before it.
    After {
        /// The one that starts first.
        first: &'static str,
        /// The other.
        then: &'static str,
        /// They are on the same node.
        is_local: bool,
    },
    /// A resource runs beside the promoted instance of a clone with notifications, after its promotion.
    WithPrimary {
        /// The clone's primitive.
        clone: &'static str,
        /// The resource.
        then: &'static str,
    },
    /// They are never on the same node.
    Apart(&'static str, &'static str),
}

/// An event.
#[derive(Clone, Debug)]
pub enum ActualEvent {
    /// Something happens to the locks of a shared file system.
    Locks(OfLocks),
    /// An agent has started.
    Began {
        /// Where.
        place: Place,
        /// The resource.
        resource: String,
        /// `start`, `stop`, …
        operation: String,
    },
    /// An agent has ended.
    Ended {
        /// Where.
        place: Place,
        /// The resource.
        resource: String,
        /// `start`, `stop`, …
        operation: String,
        /// OCF exit code, or `None` if the agent did not finish or no daemon was running to receive the result.
        rc: Option<i32>,
    },
    /// An agent of the slow site is called, for anything but a recurring monitor.
    Called(Call),
    /// That agent has returned.
    Returned {
        /// The call.
        call: Call,
        /// The state in which it has left its instance.
        role: Role,
        /// Whether it has succeeded.
        has_succeeded: bool,
    },
    /// An instance of the slow site has ended by itself.
    Crashed {
        /// Where.
        place: Place,
        /// The resource.
        resource: String,
    },
    /// A machine of the slow site fails, or its daemon does.
    Fails(NodeName),
    /// From now on two resources are related.
    Related(Relation),
    /// Somebody deletes the constraint behind a relation.
    NoLongerRelated(Relation),
    /// From now on this resource is to run, and is related to no other.
    Unrelated(&'static str),
    /// From now on the instances of this plain clone depend neither on each other nor on any other resource.
    IndependentInstances(&'static str),
    /// From now on this promotable clone depends on no other resource, and its agent can fail over while a replica is being stopped.
    FailsOverWhileReplicaStops(&'static str),
    /// A constraint has been requested that bans a clone from a node.
    Banned {
        /// The clone's primitive.
        resource: String,
        /// The node.
        node: NodeName,
    },
    /// A resource is now active.
    Active {
        /// Where.
        place: Place,
        /// The resource.
        resource: String,
        /// The address it was started with. With another address it counts as another service.
        form: String,
    },
    /// A resource is no longer active.
    Inactive {
        /// Where.
        place: Place,
        /// The resource.
        resource: String,
        /// The address it was started with.
        form: String,
    },
    /// A live migration of a resource begins.
    Moves {
        /// The target.
        to: Place,
        /// The resource.
        resource: String,
    },
    /// A resource was started although its node had received nothing new for longer than a lease.
    BroughtUpUnheard {
        /// Where.
        place: Place,
        /// The resource.
        resource: String,
        /// Age of the newest message that the node had received.
        silent_ms: u64,
    },
    /// An instance without data was promoted on a machine that had been lost, although another running instance has the data and
    /// can be reached. The others will copy the empty one.
    EmptyPromoted {
        /// Where.
        place: Place,
        /// The resource.
        resource: String,
        /// The node that has the data.
        full: NodeName,
    },
    /// A database has acknowledged a write.
    Stored {
        /// The database.
        resource: String,
        /// Number of the write.
        write: u64,
        /// Whether the cluster can know that copies without it are old: the agent has recorded that, or a minority had the quorum.
        is_guarded: bool,
    },
    /// An instance of such a database was promoted.
    Primary {
        /// Where.
        place: Place,
        /// The database.
        resource: String,
        /// The writes that it holds.
        writes: BTreeSet<u64>,
        /// Those that the running instances hold which could have been promoted instead.
        offered: BTreeSet<u64>,
    },
    /// A person has given up the writes of a database.
    Forfeited {
        /// The database.
        resource: String,
        /// The writes that are not given up.
        kept: BTreeSet<u64>,
    },
    /// The ticket that this resource needs was revoked.
    Revoked(String),
    /// The cluster orders the fencing of a node, although the newest log among the members that do so has maintenance mode.
    FencedInMaintenance(NodeName),
    /// No process of this life is left.
    Down(Place),
    /// A coordinator orders the fencing of a node.
    FencingOrdered(NodeName),
    /// A coordinator orders the fencing of a life that it knows has ended.
    FencedAgain(NodeName),
    /// The cluster orders the fencing of a node while fencing is paused.
    FencedInPause(NodeName),
    /// A fence device has cut the power of a running node.
    Shot(Place),
    /// A fence device cuts the power of a node that still answers, because a resource has failed there and the cluster has decided to fence it.
    ShotForFailure(Place),
    /// A fencing reboot has switched its target off, but the node that operated the device went down before it could switch the target on again.
    LeftOff {
        /// The target.
        place: Place,
        /// The node that sent the "off" command to the fence device, and the boot in which it did so.
        by: Place,
        /// Whether every member is now powered off, with none about to boot.
        are_all_off: bool,
    },
    /// Until `until_ms`, it is no safety violation if these resources run on two nodes at once, because the cluster options accept that risk.
    MayRunTwice {
        /// The resources.
        resources: Vec<String>,
        /// The simulated time from which running on two nodes counts as a violation again.
        until_ms: u64,
    },
    /// A device was fired at this life, and hit another machine or broke off the next boot.
    ShotInVain(Place),
    /// The cluster distrusts the device of this node, which is sound.
    BlamedWrongly(NodeName),
    /// A device has verified, and reported to the coordinator, that this life of the node and all earlier ones have ended.
    ProvenDown(Place),
    /// A guest has booted.
    Inside {
        /// The guest, in its new life.
        place: Place,
        /// The resource that it runs in.
        machine: String,
    },
    /// A remote node does what only a full member may do, or is treated as one.
    Oversteps {
        /// The node.
        node: NodeName,
        /// What happens.
        what: String,
    },
    /// From now on nothing happens but the loss of the member that runs this remote node's connection. `None` ends that.
    ConnectionLost(Option<NodeName>),
    /// A daemon of this life is running, which proves that earlier lives have ended.
    Lives(Place),
    /// An executor has accepted an order.
    OrderTaken {
        /// The executor's node and its life.
        by: (NodeName, Life),
        /// Run of its daemon.
        incarnation: u64,
        /// The coordinator that gave the order.
        from: NodeName,
        /// Term of the order.
        term: Term,
    },
    /// A client has requested to write or remove a value.
    Write {
        /// Number of the write.
        write: u64,
        /// The key.
        key: String,
        /// The value, or `None` to remove it.
        value: Option<String>,
    },
    /// A write was acknowledged.
    Acknowledged {
        /// Number of the write.
        write: u64,
    },
    /// A write was rejected, so it has certainly not happened.
    Refused {
        /// Number of the write.
        write: u64,
    },
    /// Somebody loads a whole configuration, which replaces everything written before that, or at the same time.
    Overwritten,
    /// A client got no answer in time, although the node that it asked was working all the time.
    Unanswered {
        /// The node.
        node: NodeName,
        /// The request.
        what: String,
    },
    /// A coordinator never learned the result of an action, although nothing had failed.
    Unheard {
        /// The coordinator.
        node: NodeName,
        /// Its message about the action.
        what: String,
    },
    /// From now on there is only routine work, which is no reason for fencing.
    Routine,
    /// Whether from now on nothing happens but a stall within the tolerance.
    Stalls(bool),
    /// The memory usage of a core, in the middle of a long run and at its end.
    Holds {
        /// The node.
        node: NodeName,
        /// Size of its contents in text form, in bytes.
        bytes: u64,
        /// Number of records in its journal.
        records: usize,
    },
    /// All repairs are done and nothing more will fail. The time limit for coming to rest begins now. It begins again when the
    /// administrator does something.
    Healed,
    /// Faults begin, so the cluster need not come to rest.
    Disturbed,
    /// A node leads alone, and assumes that this node is down although it is still running as a member.
    TakenFromTheLiving(NodeName),
    /// The administrator lets the cluster continue without machines that may have had newer data.
    GivenUp,
    /// The cluster has come to rest.
    Converged,
    /// What still prevents the cluster from being at rest.
    Lacking(String),
    /// The configuration of a member at the end.
    Final {
        /// The node.
        node: NodeName,
        /// Digest of its configuration.
        digest: String,
        /// The clients' values in its configuration.
        values: Vec<(String, String)>,
    },
    /// The core of a node panicked.
    Panicked {
        /// The node.
        node: NodeName,
        /// The input and the panic message.
        what: String,
    },
    /// A core repeatedly asks to be woken immediately.
    Spins {
        /// The node.
        node: NodeName,
    },
    /// A node has given way to another generation, and reports its own changes of these keys. Or a person has destroyed the only
    /// disk that had them.
    SetAside(Vec<String>),
    /// A leader has committed an entry of its own term. This is told only where devices and people are truthful.
    Committed(Term, Index),
    /// A person has destroyed the only disk that had the last entries of a log.
    Destroyed {
        /// The generation of those entries.
        generation: u64,
        /// The term and index of its last entry that another member has.
        after: (Term, Index),
    },
}

/// One mount of a shared file system on one machine.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mount {
    /// The machine.
    pub node: NodeName,
    /// The number by which the kernels know the machine.
    pub id: u32,
    /// The name of the lockspace.
    pub space: String,
    /// The moment at which the mount began. Moments are numbers that grow, and never repeat.
    pub made: u64,
}

impl std::fmt::Display for Mount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} on {}", self.space, self.node)
    }
}

/// How a process has locked one byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hold {
    /// Not at all.
    None,
    /// For reading.
    Shared,
    /// For writing.
    Exclusive,
}

/// An event of a kernel's lock manager, or of a program that uses it.
#[derive(Clone, Debug)]
pub enum OfLocks {
    /// The kernel begins to grant locks.
    Started {
        /// Where.
        mount: Mount,
        /// The moment.
        now: u64,
        /// Its members, each with the moment at which it has added them.
        members: BTreeMap<u32, u64>,
        /// The same for the members that it has just dropped without replaying their journals.
        left_cleanly: BTreeMap<u32, u64>,
    },
    /// The kernel grants no more locks.
    Stopped(Mount),
    /// The kernel is told to start, but cannot.
    Misconfigured(Mount),
    /// The file system has given up all its locks.
    Unmounted(Mount),
    /// The machine has lost its power.
    Crashed(Mount),
    /// The machine can no longer write to the disk.
    ShutOut(Mount),
    /// The machine's own log says that it has left the cluster.
    LeftMounted(Mount),
    /// The machine's own log says that it is down, and its daemons have had another turn.
    RunsDisowned(Mount),
    /// Fencing is disabled from this moment until the repairs.
    Unfenceable(u64),
    /// A node that was heard has blocked a lockspace for longer than every deadline.
    Blocked {
        /// That node.
        blocker: NodeName,
        /// The nodes that have been fenced meanwhile.
        fenced: Vec<NodeName>,
        /// The status has named that node meanwhile.
        is_named: bool,
    },
    /// A process relies on these locks of the bytes of one file, and on no others.
    Holds(Mount, u64, Vec<Hold>),
}
