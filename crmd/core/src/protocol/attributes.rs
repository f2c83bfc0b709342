//! The node attributes in which members tell each other about themselves. They travel with a node's status, and are
//! [private](crate::request::PRIVATE): no document shows them, and they cause no new decision.

/// The members that the coordinator hears but this node does not, separated by spaces.
pub(crate) const UNHEARD: &str = "private:systole-unheard";

/// The resources that may run on this node although no history shows them, separated by spaces.
pub(crate) const UNSEEN: &str = "private:systole-unseen";

/// The resources that other nodes have started to migrate to this one, separated by spaces.
pub(crate) const ARRIVING: &str = "private:systole-arriving";

/// The migrations to this node that may begin, by the transition keys of their `migrate_to`, separated by spaces.
pub(crate) const EXPECTS: &str = "private:systole-expects";

/// What a coordinator's orders may have started on nodes that cannot be asked: `NODE/RESOURCE`, separated by spaces.
pub(crate) const DOUBTS: &str = "private:systole-doubts";

/// The lost nodes whose resources the coordinator counts as stopped while fencing is disabled, separated by spaces.
pub(crate) const TAKEN_FOR_STOPPED: &str = "private:systole-taken-for-stopped";

/// The resources that were promoted on machines whose lives have ended.
pub(crate) const LOST_PROMOTIONS: &str = "private:systole-lost-promotions";

/// The last member whose daemon this node has seen restart without its journal, and what was promoted there.
pub(crate) const FORGOTTEN_PROMOTIONS: &str = "private:systole-forgotten-promotions";

/// How long this node would take to stop its resources without a quorum, in milliseconds, or that it would not.
pub(crate) const WITHOUT_QUORUM: &str = "private:systole-without-quorum";

/// The index of the latest preference entry that this node knows.
pub(crate) const PREFERENCE: &str = "private:systole-preference";

/// The sum of the priorities of everything that runs on this node.
pub(crate) const IMPORTANCE: &str = "private:systole-importance";

/// How many milliseconds later than usual this node will act on the next silence: heartbeats have been late, or its
/// own last fencing command may have caused it. The node that fires second waits for that much longer.
pub(crate) const PATIENCE: &str = "private:systole-patience";

/// This node's watchdog runs: how many milliseconds after it was last heard it runs nothing any more.
pub(crate) const WATCHDOG: &str = "private:systole-watchdog";

/// The members whose fencing is paused, if there are more than two, separated by spaces. The node that fences for this
/// node's half may not know.
pub(crate) const PAUSED: &str = "private:systole-paused";

/// This node and others are half of the voters, and have lost the rest.
pub(crate) const HALF: &str = "private:systole-half";

/// The last log entry that a node without a quorum has applied. No takeover may go back behind it.
pub(crate) const APPLIED: &str = "private:systole-applied";

/// The Raft ids of the voters after a change that a node without a quorum has in its log, but has not applied.
pub(crate) const NEXT_VOTERS: &str = "private:systole-next-voters";

/// What this node's wall clock would have shown when its monotonic clock showed zero, in seconds since the epoch. The
/// times in its status are by that clock.
pub(crate) const CLOCK: &str = "private:systole-clock";

/// What this node cannot mend by itself: a list of [`crate::view::Concern`] in JSON.
pub(crate) const CONCERNS: &str = "private:systole-concerns";

/// A log entry that this node had applied a few seconds ago, when it was the coordinator.
pub(crate) const COMMITTED: &str = "private:systole-committed";

/// The highest feature level that this node's daemon supports, a space, and the daemon's incarnation.
pub(crate) const SUPPORTS: &str = "private:systole-supports";

/// The index of the latest step of the stall tolerance that this node has applied.
pub(crate) const TOLERANCE: &str = "private:systole-tolerance";
/// The action and the target of a fencing whose intent this coordinator cannot commit while the target's disk fails.
pub(crate) const BLOCKED_FENCING: &str = "private:systole-blocked-fencing";

/// The fencing orders that this node has given without a committed intent, and that may still take effect, in JSON.
pub(crate) const OPEN_ORDERS: &str = "private:systole-open-orders";

/// What this node has brought along from the generations that it has given up, in JSON.
pub(crate) const CARRIED: &str = "private:systole-carried";

/// This node's sbd daemon: a [`crate::entry::SbdDaemon`] in JSON.
pub(crate) const SBD: &str = "private:systole-sbd";

/// An interface of this node has lost its carrier within the failure timeout.
pub(crate) const LOST_CARRIER: &str = "private:systole-lost-carrier";

/// When this node was unfenced in this life. The scheduler reads it, so it is the only one that is not private.
pub(crate) const UNFENCED: &str = "#node-unfenced";
