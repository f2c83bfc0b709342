//! The feature level: what every member of a cluster is known to understand (safety.md, 30).
//!
//! Anything that an older member cannot decode, or that is safe only if all members do it, is used only from a level on:
//!
//! ```
//! use crmd_core::{level::Level, state::Replicated};
//! let state = Replicated::default();
//! let may_use_it = state.level() >= Level::TWO;
//! assert!(!may_use_it);
//! ```

use serde::{Deserialize, Serialize};
use std::fmt;

/// A feature level that this program supports. A higher one cannot be decoded, and neither can an entry or a snapshot
/// that has it: so it is never acknowledged or applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "u32", into = "u32")]
pub struct Level(u32);

impl Level {
    /// The level of a log that names none. The releases 37f9c62 and b14dbab9 support no other.
    pub const ONE: Self = Self(1);
    /// The level and the stall tolerance are in the log, and members skip messages that they do not know.
    pub const TWO: Self = Self(2);
    /// Members can go on without their voters in a new generation, and copy each other's log.
    pub const THREE: Self = Self(3);
    /// Members can keep their votes while they are away (`last-man-standing=false`), and remote nodes can join.
    pub const FOUR: Self = Self(4);
    /// The delays of the fence devices choose the preferred node of a pair, and a node that a takeover has removed returns with its
    /// copies held.
    pub const FIVE: Self = Self(5);
    /// Reboots, takeovers and departures have entries and requests of their own, and a fencing's result says what it has proven.
    pub const SIX: Self = Self(6);
    /// Feature level 7: the replicated log records when the cluster takes over a lost node's resources without proof that the node is down.
    pub const SEVEN: Self = Self(7);
    /// The highest level that this program supports.
    pub const SUPPORTED: Self = Self::SEVEN;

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
