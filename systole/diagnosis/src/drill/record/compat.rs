//! The released functions on a drill's words, as conversions to and from [`Deed`].

use recorder::{Deed, DrillStage};
use std::ops::RangeInclusive;

/// The kinds of line. Its successor is [`Deed`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Line {
    /// The fault is about to be caused.
    Began,
    /// Every expectation held.
    Passed,
    /// Some did not.
    Failed,
    /// The command was ended, and the fault with it.
    Interrupted,
    /// What a drill had left was removed later.
    Abandoned,
    /// These resources were taken over by another node, in a drill that passed.
    Proved,
}

impl Line {
    /// The line about a fault.
    pub fn about(self, what: &str) -> String {
        let drill = |stage| Deed::Drill(stage, what.to_owned());
        let deed = match self {
            Self::Began => drill(DrillStage::Began),
            Self::Passed => drill(DrillStage::Passed),
            Self::Failed => drill(DrillStage::Failed),
            Self::Interrupted => drill(DrillStage::Interrupted),
            Self::Abandoned => drill(DrillStage::Abandoned),
            Self::Proved => Deed::Proved(vec![what.to_owned()]),
        };
        deed.lines().concat()
    }
}

/// The lines that say that the failover of these resources was proved.
pub fn proved(resources: &[String]) -> Vec<String> {
    Deed::Proved(resources.to_vec()).lines()
}

/// The lines that say that earlier proofs for these resources no longer count.
pub fn withdrawn(resources: &[String]) -> Vec<String> {
    Deed::Withdrawn(resources.to_vec()).lines()
}

/// [`periods_of`](super::periods_of) for the words of deeds.
pub fn periods<'t>(deeds: impl Iterator<Item = (i64, &'t str)>) -> Vec<RangeInclusive<i64>> {
    let deeds = deeds.filter_map(|(at_ms, line)| Some((at_ms, Deed::of_line(line)?)));
    let deeds = Vec::from_iter(deeds);
    super::periods_of(deeds.iter().map(|(at_ms, deed)| (*at_ms, deed)))
}
