//! The stored form of a planned change: a line of a transition summary, as `crm_simulate` prints it. Only this file takes one apart.

use scheduler::{Planned, PlannedAction};

/// One of the changes in [`crate::What::Decided`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Change<'t>(&'t str);

impl<'t> Change<'t> {
    pub(crate) fn write(planned: &Planned) -> String {
        planned.short_line()
    }

    /// Reads the changes of a decision.
    pub fn all(lines: &'t [String]) -> impl Iterator<Item = Self> {
        lines.iter().map(|line| Self(line))
    }

    /// The resource that is to be started.
    #[must_use]
    pub fn started(self) -> Option<&'t str> {
        self.after(&PlannedAction::Start)?.split(' ').next()
    }

    /// The node that is to be fenced.
    pub(crate) fn fenced(self) -> Option<&'t str> {
        self.0.strip_prefix("Fence (")?.split(' ').nth(1)
    }

    /// Whether a resource or its promoted role is taken away from this node.
    pub(crate) fn leaves(self, node: &str) -> bool {
        use PlannedAction::{Demote, Migrate, Move, Stop};
        let place = |action| self.after(action)?.split(['(', ')']).nth(1);
        let moved_from = [Move, Migrate].iter().find_map(place);
        let moved_from = moved_from.and_then(|place| place.split("->").next());
        let source = moved_from.or_else(|| [Stop, Demote].iter().find_map(place));
        source.is_some_and(|words| words.split(' ').any(|word| word == node))
    }

    fn after(self, action: &PlannedAction) -> Option<&'t str> {
        self.0.strip_prefix(&format!("{action} "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_of_a_reason_are_not_taken_for_nodes() {
        let fence = Change("Fence (reboot) beta 'peer is no longer part of the cluster'");
        assert_eq!((fence.fenced(), fence.started()), (Some("beta"), None));
        let stop = Change("Stop db ( beta ) due to node availability");
        assert_eq!(
            ["beta", "node", "db"].map(|n| stop.leaves(n)),
            [true, false, false]
        );
    }

    #[test]
    fn a_move_leaves_only_its_source() {
        let moved = Change("Move web ( alpha -> beta )");
        assert_eq!(["alpha", "beta"].map(|n| moved.leaves(n)), [true, false]);
        assert!(Change("Demote db:0 ( Promoted -> Unpromoted beta )").leaves("beta"));
        assert_eq!(Change("Start web ( beta )").started(), Some("web"));
    }
}
