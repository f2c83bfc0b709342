//! The feature level: what every member of a cluster is known to understand (safety.md, 30).
//!
//! Anything that the last release cannot decode, or that is safe only if all members do it, is used only from a new level on.

use crate::ids::NodeName;
use cib::options::cluster::HOLD_FEATURE_LEVEL;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A feature level that this program supports. A higher one cannot be decoded, and neither can an entry or a snapshot
/// that has it: so it is never acknowledged or applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "u32", into = "u32")]
pub struct Level(u32);

impl Level {
    /// The level of a log that names none.
    pub const ONE: Self = Self(1);
    /// The lowest level at which this program manages a cluster, and the lowest that it accepts of another member's program. It
    /// opens the data of all lower levels, and then waits until the level has risen.
    pub const OLDEST_SERVED: Self = Self(7);
    /// From this level on, every copy of a database has a relay, through which its replication is encrypted.
    pub const RELAYS: Self = Self(8);
    /// From this level on, units are guarded. Earlier releases would never give a unit back.
    pub const GUARDS: Self = Self(8);
    /// From this level on, all nodes give an alert agent the value of a secret parameter.
    pub const SECRETS_OF_ALERTS: Self = Self(8);
    /// From this level on, every node that has a job records its runs.
    pub const JOB_RECORDS: Self = Self(8);
    /// From this level on, the lock managers may switch to WireGuard. Earlier releases could not follow them.
    pub const ENCRYPTED_LOCKS: Self = Self(8);
    /// The highest level that this program supports.
    pub const SUPPORTED: Self = Self(8);

    /// Its number.
    #[must_use]
    pub const fn number(self) -> u32 {
        self.0
    }

    /// Reads only the level of a snapshot, whatever else is in it.
    ///
    /// # Errors
    /// A later version has written it.
    pub fn of_snapshot(snapshot: &[u8]) -> Result<Self, Unsupported> {
        #[derive(Deserialize)]
        struct Head {
            level: u32,
        }
        serde_json::from_slice(snapshot).map_or(Ok(Self::ONE), |head: Head| head.level.try_into())
    }
}

impl Default for Level {
    fn default() -> Self {
        Self::ONE
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A feature level that this program does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster uses feature level {0}, and this version of Systole supports levels 1 to {highest}: install a later version",
    highest = Level::SUPPORTED
)]
pub struct Unsupported(u32);

impl TryFrom<u32> for Level {
    type Error = Unsupported;

    fn try_from(number: u32) -> Result<Self, Unsupported> {
        let is_known = (Self::ONE.0..=Self::SUPPORTED.0).contains(&number);
        is_known.then_some(Self(number)).ok_or(Unsupported(number))
    }
}

impl From<Level> for u32 {
    fn from(level: Level) -> Self {
        level.0
    }
}

/// A cluster whose feature level is below [`Level::OLDEST_SERVED`], and what keeps the level down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TooLow {
    level: Level,
    is_held: bool,
    /// The members that are not heard, and may return with any release.
    absent: Vec<NodeName>,
    /// The members whose program supports only a lower level.
    outdated: Vec<NodeName>,
}

impl TooLow {
    /// Returns `None` if this program serves the level. `is_held` is the option `hold-feature-level`, and `members` has the highest
    /// level that each member supports, if it is heard.
    pub fn of<'a>(
        level: Level,
        is_held: bool,
        members: impl Iterator<Item = (&'a NodeName, Option<u32>)>,
    ) -> Option<Self> {
        if level >= Level::OLDEST_SERVED {
            return None;
        }
        let (mut absent, mut outdated) = (Vec::new(), Vec::new());
        for (node, supports) in members {
            match supports {
                None => absent.push(node.clone()),
                Some(number) if number < Level::OLDEST_SERVED.0 => outdated.push(node.clone()),
                Some(_) => {}
            }
        }
        Some(Self {
            level,
            is_held,
            absent,
            outdated,
        })
    }

    /// Whether anything keeps the level down. Otherwise it is about to rise.
    #[must_use]
    pub fn lasts(&self) -> bool {
        self.is_held || !self.absent.is_empty() || !self.outdated.is_empty()
    }

    /// What is wrong, as a sentence without its full stop.
    #[must_use]
    pub fn what(&self) -> String {
        format!(
            "The cluster has feature level {}, and Systole {} starts, stops and fences nothing below level {}",
            self.level,
            env!("CARGO_PKG_VERSION"),
            Level::OLDEST_SERVED
        )
    }

    /// Each thing that keeps the level down, with its remedy.
    #[must_use]
    pub fn remedy(&self) -> String {
        let outdated = (!self.outdated.is_empty()).then(|| {
            format!(
                "upgrade {} to release 0.7.0 first, or else stop the whole cluster, upgrade every node, and start it",
                self.outdated.join(", ")
            )
        });
        let absent = (!self.absent.is_empty()).then(|| {
            let (who, node) = match &self.absent[..] {
                [one] => (format!("{one} is"), &**one),
                more => (format!("{} are", more.join(", ")), "NAME"),
            };
            format!(
                "{who} not heard, so start Systole 0.7.0 or later there; a node that is off for good must be removed (stonith_admin \
                 --confirm {node}, then systole cluster leave --node {node}; without a quorum, systole cluster takeover)"
            )
        });
        let name = HOLD_FEATURE_LEVEL.name;
        let held = self.is_held.then(|| {
            format!("the level is held, so end the hold (crm_attribute --name {name} --delete)")
        });
        let all = Vec::from_iter(outdated.into_iter().chain(absent).chain(held));
        match all.is_empty() {
            true => "wait a few seconds, until the level has risen".to_owned(),
            false => all.join("; "),
        }
    }
}
