//! The node attributes in which members tell each other about themselves. They travel with a node's status, and are
//! [private](protocol::request::PRIVATE): no document shows them, and they cause no new decision.
//!
//! Only this module knows their names and how their values are written. Other releases read and write the same bytes, so neither
//! may change. A member writes an [`Attribute`], and reads through [`Published`].

use crate::entry::SbdDaemon;
use cib::fencing::Action;
use protocol::{
    electorate::{RUNS_ON, WITHOUT_QUORUM, WithoutQuorum},
    ids::{Incarnation, Index, NodeName, RaftId, Stamp},
    level::Level,
    view::{Concern, Wait},
};
use scheduler::Ties;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    str::FromStr,
};

const APPLIED: &str = "private:systole-applied";
const ARRIVING: &str = "private:systole-arriving";
const BLOCKED_FENCING: &str = "private:systole-blocked-fencing";
const BRIEFING: &str = "private:systole-briefing";
const CARRIED: &str = "private:systole-carried";
const CLOCK: &str = "private:systole-clock";
const COMMITTED: &str = "private:systole-committed";
const CONCERNS: &str = "private:systole-concerns";
const DEPARTS: &str = "private:systole-departs";
const DOUBTS: &str = "private:systole-doubts";
const EXPECTS: &str = "private:systole-expects";
const EXTRA_DELAY: &str = "private:systole-patience";
const FORGOTTEN_PROMOTIONS: &str = "private:systole-forgotten-promotions";
const HALF: &str = "private:systole-half";
const IMPORTANCE: &str = "private:systole-importance";
const KEEPS_VOTES: &str = "private:systole-keeps-votes";
pub(crate) const LOCKS: &str = "private:systole-locks";
const LOST_CARRIER: &str = "private:systole-lost-carrier";
const LOST_PROMOTIONS: &str = "private:systole-lost-promotions";
const NEXT_VOTERS: &str = "private:systole-next-voters";
pub(crate) const NOTIFYING: &str = "private:systole-notifying";
const OPEN_ORDERS: &str = "private:systole-open-orders";
const PAUSED: &str = "private:systole-paused";
const PLAIN_MAJORITY: &str = "private:systole-plain-majority";
const PREFERENCE: &str = "private:systole-preference";
const SBD: &str = "private:systole-sbd";
const SUPPORTS: &str = "private:systole-supports";
const TIES: &str = "private:systole-ties";
const TOLERANCE: &str = "private:systole-tolerance";
const UNANNOUNCED: &str = "private:systole-unannounced";
const UNFENCED: &str = "#node-unfenced";
const UNHEARD: &str = "private:systole-unheard";
const UNSEEN: &str = "private:systole-unseen";
const UNRECORDED_CUTS: &str = "private:systole-unrecorded-cuts";
const UNTOLD: &str = "private:systole-untold";
const WAITS: &str = "private:systole-waits";
const WATCHDOG: &str = "private:systole-watchdog";
/// The target of each fencing order by its intent, and until when the order may take effect, by the monotonic clock of the node
/// that gave it.
pub(crate) type OrdersByIntent = BTreeMap<String, (NodeName, u64)>;

/// Names of resources without instance numbers, by node.
pub(crate) type Doubts = BTreeMap<NodeName, BTreeSet<String>>;

/// A resource that is being notified, and the operation that the notification follows, unless it comes before one.
pub(crate) type Notification = (String, Option<String>);

/// An operation of a clone's instance whose notifications have yet to be sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Unannounced {
    pub(crate) resource: String,
    pub(crate) node: String,
    pub(crate) operation: String,
    /// The notification before it is owed too, because a fencing has implied it.
    pub(crate) is_unwarned: bool,
}

/// Stands for the resources that a coordinator cannot name before every member has answered.
pub(crate) const ANYTHING: &str = "*";

/// An attribute of a node with its new value. An empty list, `false` and `None` remove the attribute.
#[derive(Debug)]
pub(crate) enum Attribute {
    /// The last log entry that a node without a quorum has applied. No takeover may go back behind it.
    Applied(Option<Index>),
    /// The resources that other nodes have started to migrate to this one.
    Arriving(Vec<String>),
    /// A fencing whose intent this coordinator cannot commit while the target's disk fails.
    BlockedFencing(Option<(NodeName, Action)>),
    /// The digest of the briefing that this remote node has.
    Briefing(String),
    /// What this node has brought along from the generations that it has given up, in the form in which the shell stores it.
    Carried(Option<String>),
    /// What this node's wall clock would have shown when its monotonic clock showed zero, in seconds since the epoch. The
    /// times in its status are by that clock.
    Clock(i64),
    /// A log entry that this node had applied a few seconds ago, when it was the coordinator.
    Committed(Index),
    /// What this node cannot mend by itself.
    Concerns(Vec<Concern>),
    /// A coordinator has agreed that this node leaves for good.
    Departs(bool),
    /// What a coordinator's orders may have started on nodes that cannot be asked.
    Doubts(DoubtList<'static>),
    /// The migrations to this node that may begin, by the transition keys of their `migrate_to`.
    Expects(Vec<String>),
    /// How much later than usual this node will act on the next silence, because heartbeats have been late, or because its own
    /// last fencing command may cause that silence. The node that fences second waits that much longer.
    ExtraDelayMs(u64),
    /// The last member whose daemon this node has seen restart without its journal, the new run, and what was promoted there.
    ForgottenPromotions(NodeName, Stamp, Vec<String>),
    /// The sum of the priorities of everything that runs on this node.
    Importance(i64),
    /// This node and others are half of the voters, and have lost the rest.
    InHalf(bool),
    /// Whether members keep their votes while they are away, if their number does not show that. The tools read this.
    KeepsVotes(Option<bool>),
    /// The latest report of this node's `dlm_controld`.
    Locks(protocol::lockspaces::Report),
    /// An interface of this node has lost its carrier within the failure timeout.
    LostCarrier(bool),
    /// The resources that were promoted on machines whose lives have ended.
    LostPromotions(BTreeSet<String>),
    /// The voters after a change that a node without a quorum has in its log, but has not applied.
    NextVoters(Option<BTreeSet<RaftId>>),
    /// The notifications that earlier coordinators have ordered, and that have not ended on this node.
    Notifying(Vec<Notification>),
    /// The fencing orders that this node has given without a committed intent, and that may still take effect.
    OpenOrders(OrdersByIntent),
    /// The members whose fencing is paused, if there are more than two. The node that fences for this node's half may not know.
    Paused(Vec<NodeName>),
    /// Only a majority of all members goes on. The tools read this.
    PlainMajority(bool),
    /// The index of the latest preference entry that this node knows, or 0.
    Preference(Index),
    /// This node's sbd daemon.
    Sbd(Option<SbdDaemon>),
    /// The highest feature level that this incarnation of the daemon supports.
    Supports(Level, Incarnation),
    /// The constraints under which slow operations have begun, if this node coordinates.
    Ties(Ties),
    /// The index of the latest step of the stall tolerance that this node has applied, or 0.
    Tolerance(Index),
    /// The notifications that are owed, if this node coordinates.
    Unannounced(Vec<Unannounced>),
    /// When this node was unfenced in this life. The scheduler reads it, so it is the only one that is not private.
    UnfencedAtS(i64),
    /// The members that the coordinator hears but this node does not.
    Unheard(Vec<NodeName>),
    /// The resources that may run on this node although no history shows them.
    Unseen(BTreeSet<String>),
    /// The members whose access an order of this node has taken away, although the log says that this fencing has failed. Each has the
    /// number of its life, and the devices.
    UnrecordedCuts(BTreeMap<NodeName, (u64, String)>),
    /// The operations that this node has carried out without a quorum, and therefore without their notifications.
    Untold(Vec<Unannounced>),
    /// What the resources wait for, if this node coordinates. The tools read this.
    Waits(Vec<Wait>),
    /// This node's watchdog runs, so the node runs nothing any more this long after it was last heard.
    WatchdogMs(Option<u64>),
    /// What this node would do without a quorum, if it runs anything.
    WithoutQuorum(Option<WithoutQuorum>),
}

impl Attribute {
    /// Returns its name, and its value unless it is to be removed.
    pub(crate) fn encode(self) -> (&'static str, Option<String>) {
        match self {
            Self::Applied(index) => (APPLIED, index.map(text)),
            Self::Arriving(resources) => (ARRIVING, list(resources)),
            Self::BlockedFencing(blocked) => (
                BLOCKED_FENCING,
                blocked.map(|(target, action)| format!("{action} {target}")),
            ),
            Self::Briefing(digest) => (BRIEFING, Some(digest)),
            Self::Carried(stored) => (CARRIED, stored),
            Self::Clock(zero_s) => (CLOCK, Some(text(zero_s))),
            Self::Committed(index) => (COMMITTED, Some(text(index))),
            Self::Concerns(all) => (CONCERNS, (!all.is_empty()).then_some(all).and_then(json)),
            Self::Departs(departs) => (DEPARTS, flag(departs)),
            Self::Doubts(DoubtList(places)) => {
                (DOUBTS, (!places.is_empty()).then(|| places.into_owned()))
            }
            Self::Expects(keys) => (EXPECTS, list(keys)),
            Self::ExtraDelayMs(ms) => (EXTRA_DELAY, unless_zero(ms)),
            Self::ForgottenPromotions(node, run, resources) => (
                FORGOTTEN_PROMOTIONS,
                list(resources).map(|names| daemon_prefix(&node, &run) + &names),
            ),
            Self::Importance(sum) => (IMPORTANCE, unless_zero(sum)),
            Self::InHalf(is_in) => (HALF, flag(is_in)),
            Self::KeepsVotes(keeps) => (KEEPS_VOTES, keeps.map(text)),
            Self::Locks(report) => (LOCKS, json(report)),
            Self::LostCarrier(has_lost) => (LOST_CARRIER, flag(has_lost)),
            Self::LostPromotions(resources) => (LOST_PROMOTIONS, list(resources)),
            Self::NextVoters(voters) => (NEXT_VOTERS, voters.map(joined)),
            Self::Notifying(all) => (NOTIFYING, (!all.is_empty()).then_some(all).and_then(json)),
            Self::OpenOrders(all) => (OPEN_ORDERS, (!all.is_empty()).then_some(all).and_then(json)),
            Self::Paused(nodes) => (PAUSED, list(nodes)),
            Self::PlainMajority(is_plain) => (PLAIN_MAJORITY, flag(is_plain)),
            Self::Preference(index) => (PREFERENCE, unless_zero(index)),
            Self::Sbd(daemon) => (SBD, daemon.and_then(json)),
            Self::Supports(level, incarnation) => {
                (SUPPORTS, Some(format!("{level} {incarnation}")))
            }
            Self::Ties(all) => (TIES, (!all.is_empty()).then_some(all).and_then(json)),
            Self::Tolerance(index) => (TOLERANCE, unless_zero(index)),
            Self::Unannounced(all) => {
                (UNANNOUNCED, (!all.is_empty()).then_some(all).and_then(json))
            }
            Self::UnfencedAtS(at_s) => (UNFENCED, Some(text(at_s))),
            Self::Unheard(nodes) => (UNHEARD, list(nodes)),
            Self::Unseen(resources) => (UNSEEN, list(resources)),
            Self::UnrecordedCuts(all) => (
                UNRECORDED_CUTS,
                (!all.is_empty()).then_some(all).and_then(json),
            ),
            Self::Untold(all) => (UNTOLD, (!all.is_empty()).then_some(all).and_then(json)),
            Self::Waits(all) => (WAITS, (!all.is_empty()).then_some(all).and_then(json)),
            Self::WatchdogMs(ms) => (WATCHDOG, ms.map(text)),
            Self::WithoutQuorum(plan) => (
                WITHOUT_QUORUM,
                plan.map(|plan| match plan {
                    WithoutQuorum::StopsWithinMs(ms) => text(ms),
                    WithoutQuorum::RunsOn => RUNS_ON.to_owned(),
                }),
            ),
        }
    }
}

/// Whether a change of this attribute is no news for an alert agent.
pub(crate) fn is_routine(name: &str) -> bool {
    [
        BRIEFING,
        CLOCK,
        COMMITTED,
        CONCERNS,
        DEPARTS,
        KEEPS_VOTES,
        LOCKS,
        NOTIFYING,
        TIES,
        UNANNOUNCED,
        UNRECORDED_CUTS,
        UNTOLD,
        WAITS,
    ]
    .contains(&name)
}

/// Whether an attribute says something about other nodes, or about the log. A remote node is not believed in that.
pub(crate) fn speaks_for_others(name: &str) -> bool {
    let of_log = [
        APPLIED,
        CARRIED,
        COMMITTED,
        HALF,
        KEEPS_VOTES,
        NEXT_VOTERS,
        PLAIN_MAJORITY,
        PREFERENCE,
    ];
    let of_nodes = [
        BLOCKED_FENCING,
        DOUBTS,
        FORGOTTEN_PROMOTIONS,
        LOCKS,
        LOST_PROMOTIONS,
        OPEN_ORDERS,
        PAUSED,
        TIES,
        UNANNOUNCED,
        UNHEARD,
        UNRECORDED_CUTS,
        WAITS,
    ];
    of_log.contains(&name) || of_nodes.contains(&name) || name == protocol::request::FULL_STOP
}

/// The attributes of one node. Each method reads the [`Attribute`] of that name. By default, the node has published nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Published<'a>(Option<&'a BTreeMap<String, String>>);

impl<'a> Published<'a> {
    pub(crate) fn new(attributes: &'a BTreeMap<String, String>) -> Self {
        Self(Some(attributes))
    }

    pub(crate) fn applied(self) -> Option<Index> {
        self.number(APPLIED)
    }

    pub(crate) fn arriving(self) -> impl Iterator<Item = &'a str> {
        words(self.get(ARRIVING))
    }

    pub(crate) fn blocked_fencing(self) -> Option<(&'a str, Action)> {
        let (action, target) = self.get(BLOCKED_FENCING)?.split_once(' ')?;
        Some((target, Action::of(action)))
    }

    pub(crate) fn carried(self) -> Option<&'a str> {
        self.get(CARRIED)
    }

    pub(crate) fn clock(self) -> Option<i64> {
        self.number(CLOCK)
    }

    pub(crate) fn committed(self) -> Option<Index> {
        self.number(COMMITTED)
    }

    pub(crate) fn has_concerns(self) -> bool {
        self.get(CONCERNS).is_some()
    }

    /// # Errors
    /// The list cannot be read.
    pub(crate) fn concerns(self) -> Result<Vec<Concern>, serde_json::Error> {
        self.get(CONCERNS)
            .map_or(Ok(Vec::new()), serde_json::from_str)
    }

    pub(crate) fn departs(self) -> bool {
        self.get(DEPARTS).is_some()
    }

    pub(crate) fn doubts(self) -> DoubtList<'a> {
        DoubtList(self.get(DOUBTS).unwrap_or_default().into())
    }

    pub(crate) fn expects(self) -> impl Iterator<Item = &'a str> {
        words(self.get(EXPECTS))
    }

    /// `None` if the value cannot be read.
    pub(crate) fn extra_delay_ms(self) -> Option<u64> {
        self.number_or_zero(EXTRA_DELAY)
    }

    /// The resources that were promoted on a member before this run of its daemon lost its journal.
    pub(crate) fn forgotten_promotions(
        self,
        node: &NodeName,
        run: &Stamp,
    ) -> impl Iterator<Item = &'a str> + use<'a> {
        let value = self.get(FORGOTTEN_PROMOTIONS);
        words(value.and_then(|value| value.strip_prefix(&daemon_prefix(node, run))))
    }

    pub(crate) fn importance(self) -> i64 {
        self.number(IMPORTANCE).unwrap_or(0)
    }

    pub(crate) fn is_in_half(self) -> bool {
        self.get(HALF).is_some()
    }

    pub(crate) fn has_lost_carrier(self) -> bool {
        self.get(LOST_CARRIER).is_some()
    }

    pub(crate) fn lost_promotions(self) -> impl Iterator<Item = &'a str> {
        words(self.get(LOST_PROMOTIONS))
    }

    /// Whether the node names next voters, and they are not these.
    pub(crate) fn has_other_next_voters(self, voters: Option<&BTreeSet<RaftId>>) -> bool {
        self.get(NEXT_VOTERS)
            .is_some_and(|next| voters.is_none_or(|voters| joined(voters) != next))
    }

    pub(crate) fn open_orders(self) -> OrdersByIntent {
        self.json(OPEN_ORDERS).unwrap_or_default()
    }

    pub(crate) fn paused(self) -> impl Iterator<Item = &'a str> {
        words(self.get(PAUSED))
    }

    /// `None` if the value cannot be read.
    pub(crate) fn preference(self) -> Option<Index> {
        self.number_or_zero(PREFERENCE)
    }

    pub(crate) fn sbd(self) -> Option<SbdDaemon> {
        self.json(SBD)
    }

    /// The number of the feature level, if this incarnation has published it. The level may be one that this program lacks.
    pub(crate) fn supports(self, incarnation: Incarnation) -> Option<u32> {
        let (level, by) = self.get(SUPPORTS)?.split_once(' ')?;
        level.parse().ok().filter(|_| by.parse() == Ok(incarnation))
    }

    pub(crate) fn briefing(self) -> Option<&'a str> {
        self.get(BRIEFING)
    }

    pub(crate) fn tolerance(self) -> Option<Index> {
        self.number(TOLERANCE)
    }

    pub(crate) fn is_unfenced(self) -> bool {
        self.get(UNFENCED).is_some()
    }

    pub(crate) fn unheard(self) -> impl Iterator<Item = &'a str> {
        words(self.get(UNHEARD))
    }

    pub(crate) fn unseen(self) -> impl Iterator<Item = &'a str> {
        words(self.get(UNSEEN))
    }

    pub(crate) fn notifying(self) -> Vec<Notification> {
        self.json(NOTIFYING).unwrap_or_default()
    }

    pub(crate) fn ties(self) -> Ties {
        self.json(TIES).unwrap_or_default()
    }

    pub(crate) fn locks(self) -> Option<protocol::lockspaces::Report> {
        self.json(LOCKS)
    }

    pub(crate) fn unrecorded_cuts(self) -> BTreeMap<NodeName, (u64, String)> {
        self.json(UNRECORDED_CUTS).unwrap_or_default()
    }

    pub(crate) fn untold(self) -> Vec<Unannounced> {
        self.json(UNTOLD).unwrap_or_default()
    }

    pub(crate) fn unannounced(self) -> Vec<Unannounced> {
        self.json(UNANNOUNCED).unwrap_or_default()
    }

    pub(crate) fn has_watchdog(self) -> bool {
        self.get(WATCHDOG).is_some()
    }

    pub(crate) fn watchdog_ms(self) -> Option<u64> {
        self.number(WATCHDOG)
    }

    /// A value that cannot be read promises no stop.
    pub(crate) fn without_quorum(self) -> Option<WithoutQuorum> {
        self.get(WITHOUT_QUORUM).map(WithoutQuorum::read)
    }

    /// Whether the node has expressly said [`WithoutQuorum::RunsOn`]. Only then may it keep its resources.
    pub(crate) fn says_it_runs_on(self) -> bool {
        self.get(WITHOUT_QUORUM) == Some(RUNS_ON)
    }

    fn get(self, name: &str) -> Option<&'a str> {
        self.0?.get(name).map(String::as_str)
    }

    fn number<T: FromStr>(self, name: &str) -> Option<T> {
        self.get(name)?.parse().ok()
    }

    fn number_or_zero(self, name: &str) -> Option<u64> {
        self.get(name).map_or(Some(0), |value| value.parse().ok())
    }

    fn json<T: DeserializeOwned>(self, name: &str) -> Option<T> {
        serde_json::from_str(self.get(name)?).ok()
    }
}

/// [`Doubts`] in their published form. There may be thousands, and this form is cheap to keep and to compare.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DoubtList<'a>(Cow<'a, str>);

impl DoubtList<'_> {
    pub(crate) fn of(doubts: &Doubts) -> Self {
        let places = doubts.iter().flat_map(|(node, resources)| {
            let of_node = resources.iter();
            of_node.map(move |resource| format!("{node}/{resource}"))
        });
        Self(joined(places).into())
    }

    /// Adds these doubts to others.
    pub(crate) fn add_to(&self, doubts: &mut Doubts) {
        for (node, resource) in self.0.split(' ').filter_map(|place| place.split_once('/')) {
            let of_node = doubts.entry(node.into()).or_default();
            of_node.insert(resource.to_owned());
        }
    }

    /// Whether [`ANYTHING`] may run on some node.
    pub(crate) fn has_anything(&self) -> bool {
        self.0.contains(ANYTHING)
    }

    pub(crate) fn into_owned(self) -> DoubtList<'static> {
        DoubtList(self.0.into_owned().into())
    }
}

fn text(value: impl Display) -> String {
    value.to_string()
}

fn unless_zero<T: Display + Default + PartialEq>(number: T) -> Option<String> {
    (number != T::default()).then(|| text(number))
}

fn flag(is_set: bool) -> Option<String> {
    is_set.then(|| text(true))
}

fn json(value: impl Serialize) -> Option<String> {
    serde_json::to_string(&value).ok()
}

fn joined(items: impl IntoIterator<Item: Display>) -> String {
    Vec::from_iter(items.into_iter().map(text)).join(" ")
}

fn list(items: impl IntoIterator<Item: Display>) -> Option<String> {
    Some(joined(items)).filter(|words| !words.is_empty())
}

fn words(value: Option<&str>) -> impl Iterator<Item = &str> {
    value.into_iter().flat_map(|words| words.split(' '))
}

fn daemon_prefix(node: &NodeName, run: &Stamp) -> String {
    format!("{node} {} {} ", run.life.id, run.incarnation)
}

#[cfg(test)]
mod tests;
