//! The engine for replicated data. It decides which copies the cluster's [`Record`] names, which copy may be promoted, whether a
//! silent server has failed, and when a node gets a new copy.
//!
//! It reads no clock, file or server. A driver tells it what it has observed, and the shell carries out the [`Step`]s that it returns.
//! A driver chooses the one module that matches how its server acknowledges a write: [`wait_all`], [`wait_any`] or [`asynchronous`].

pub mod asynchronous;
pub mod comparison;
pub mod hang;
pub mod hold;
pub mod new_copy;
pub mod readers;
pub mod record;
mod rule;
pub mod score;
mod step;
#[cfg(test)]
mod tests;
pub mod wait_all;
pub mod wait_any;

pub use record::{Nodes, Record};
pub use score::Score;
pub use step::Step;

/// How much of the data a copy has. Histories diverge, so neither of two positions may cover the other.
pub trait Position {
    /// Whether a copy at this position has every write that a copy at the other position has.
    fn covers(&self, other: &Self) -> bool;
}

/// An offset in one history.
impl Position for u64 {
    fn covers(&self, other: &Self) -> bool {
        self >= other
    }
}
