//! When a cluster without fencing takes over from a lost node (safety.md, 20, 27 and 33). The daemons act on these terms, and the tools
//! make their forecast from them.

mod stakes;

pub use stakes::{Holding, Stakes, WAIVER, waived};

use crate::settings::Settings;
use cib::options::cluster;
use scheduler::{NoQuorum, Options};
use serde::{Deserialize, Serialize};

/// A lost node gets one more stop budget for each resource that it may have started unseen, but at most this many: it
/// had only one lease to start them, and a configuration may have hundreds that are switched off.
const MOST_UNSEEN_STOPS: u64 = 3;

/// The value of `takeover-without-fencing`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Choice {
    /// A majority waits for as long as the stops of the lost node may take, and a pair waits for a person.
    #[default]
    Wait,
    /// A majority gives those stops a fixed time.
    Majority,
    /// Besides, one node of a pair takes over from the other.
    TwoNode,
}

impl Choice {
    /// Reads a value of the option.
    #[must_use]
    pub fn named(text: &str) -> Option<Self> {
        let word = cluster::TAKEOVER_WITHOUT_FENCING.kind.word(text)?;
        let mut all = [Self::Wait, Self::Majority, Self::TwoNode].into_iter();
        all.find(|it| it.word() == word)
    }

    /// Returns it as a value of the option.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Wait => "wait",
            Self::Majority => "majority",
            Self::TwoNode => "two-node",
        }
    }

    /// Whether it is the default.
    #[must_use]
    pub fn is_wait(&self) -> bool {
        *self == Self::Wait
    }
}

/// The reason why the cluster was allowed to take over a lost node's resources without proof that the node is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ground {
    /// The lost node has no quorum, so it must stop its resources, and the cluster has waited long enough for those stops.
    Waited,
    /// The cluster has two nodes and `takeover-without-fencing=two-node`. The lost node may still be running its resources.
    TwoNode,
    /// The cluster has `no-quorum-policy=ignore`. The lost node may still be running its resources.
    QuorumIgnored,
}

/// The times of a daemon that add up to a takeover, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Times {
    /// After so much silence, a node is lost.
    pub loss_ms: u64,
    /// A node that is cut off begins its stops after this time at the latest.
    pub quiet_ms: u64,
    /// The longest that the stops of a node without a quorum may take, if its resources are to be taken over.
    pub stop_budget_ms: u64,
}

impl Times {
    /// Returns those of a daemon with default settings.
    #[must_use]
    pub fn usual(options: &Options) -> Self {
        let (settings, tolerance_ms) = (Settings::default(), options.stall_tolerance_ms);
        Self {
            loss_ms: settings.failure_timeout_for(tolerance_ms),
            quiet_ms: settings.lease_ms + settings.quorum_grace_ms + tolerance_ms,
            stop_budget_ms: settings.stop_budget_ms,
        }
    }
}

/// What a daemon tells the tools while fencing is disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Told {
    /// The configuration need not show it, because it outlasts the deletion of its option.
    pub choice: Choice,
    /// Its times.
    pub times: Times,
    /// The result of [`Terms::lets_pair_go_on`], if the cluster is a pair.
    pub pair_goes_on: bool,
}

/// What a cluster without fencing has been asked to risk.
#[derive(Clone, Copy, Debug)]
pub struct Terms<'a> {
    options: &'a Options,
    choice: Choice,
    /// `None`: they have not been looked at, so anything may be at stake.
    stakes: Option<&'a Stakes>,
}

impl<'a> Terms<'a> {
    /// The options and the stakes are those of one configuration.
    #[must_use]
    pub fn new(options: &'a Options, choice: Choice, stakes: Option<&'a Stakes>) -> Self {
        Self {
            options,
            choice,
            stakes,
        }
    }

    /// Whether the choice shortens the wait now.
    #[must_use]
    pub fn is_brief(self) -> bool {
        !self.options.fencing
            && !self.choice.is_wait()
            && self.options.no_quorum != NoQuorum::Freeze
            && self.stakes.is_some_and(Stakes::are_low)
    }

    /// Whether one node of a pair takes over from the other. Both sides of a cut then keep serving, so it takes the owner's word that
    /// no unit has data.
    #[must_use]
    pub fn lets_pair_go_on(self) -> bool {
        self.choice == Choice::TwoNode
            && self.is_brief()
            && self.stakes.is_some_and(|it| it.undeclared.is_empty())
    }

    /// The value of `takeover-wait-limit`, if it sets one.
    #[must_use]
    pub fn limit_ms(self) -> Option<u64> {
        Some(cluster::TAKEOVER_WAIT_LIMIT.exact_ms(self.options.values())).filter(|ms| *ms > 0)
    }

    /// Returns the configured limit on the wait before a takeover without fencing ([`Self::limit_ms`]), if that limit applies.
    ///
    /// It does not apply if the cluster has a fence device or a watchdog. Fencing is then probably disabled only temporarily, and the limit
    /// may be left over from an earlier setup.
    #[must_use]
    pub fn effective_takeover_wait_limit_ms(self) -> Option<u64> {
        let could_fence = self.stakes.is_some_and(|it| it.could_fence);
        self.limit_ms().filter(|_| !could_fence)
    }

    /// Returns a copy of these takeover rules with `takeover-without-fencing` set to `wait`, so that the wait is not shortened.
    pub fn with_unshortened_takeover_wait(self) -> Self {
        Self {
            choice: Choice::Wait,
            ..self
        }
    }

    /// How long after its last answer a majority takes over from a node. That may need `stops_ms` for its stops, and may have begun
    /// so many `unseen` starts.
    #[must_use]
    pub fn wait_ms(self, times: Times, stops_ms: u64, unseen: u64) -> u64 {
        let budget_ms = times.stop_budget_ms;
        let needed_ms = budget_ms.max(stops_ms) + budget_ms * unseen.min(MOST_UNSEEN_STOPS);
        match self.effective_takeover_wait_limit_ms() {
            Some(limit_ms) => limit_ms.min(times.quiet_ms + needed_ms),
            None if self.is_brief() => times.quiet_ms + budget_ms,
            None => times.quiet_ms + needed_ms,
        }
    }
}
