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

    /// The other tests hold the stored words. This one fails if the scheduler comes to write others.
    #[test]
    fn what_the_scheduler_writes_is_read_back() {
        let state = |id, name, is_up: bool, runs: &[&str]| {
            let histories = String::from_iter(runs.iter().map(|id| format!(
                r#"<lrm_resource id="{id}" class="ocf" provider="a" type="b"><lrm_rsc_op id="{id}_last_0" operation="start"
                interval="0" call-id="1" rc-code="0" op-status="0" transition-key="1:1:0:x"/></lrm_resource>"#
            )));
            let (crmd, join) = if is_up {
                ("online", "member")
            } else {
                ("offline", "down")
            };
            format!(
                r#"<node_state id="{id}" uname="{name}" in_ccm="{is_up}" crmd="{crmd}" join="{join}" expected="member">
                <lrm id="{id}"><lrm_resources>{histories}</lrm_resources></lrm></node_state>"#
            )
        };
        let xml = format!(
            r#"<cib have-quorum="1"><configuration><crm_config/><nodes><node id="1" uname="alpha"/><node id="2" uname="beta"/></nodes>
            <resources><primitive id="power" class="stonith" type="lab"/><primitive id="web" class="ocf" provider="a" type="b"/>
            </resources><constraints/></configuration><status>{}{}</status></cib>"#,
            state(1, "alpha", true, &[]),
            state(2, "beta", false, &["web", "deleted"]),
        );
        let decision = scheduler::schedule(&cib::Element::parse(&xml).unwrap(), 0);
        let lines = Vec::from_iter(decision.plan.iter().map(Change::write));
        let read = Change::all(&lines).map(|c| (c.fenced(), c.started(), c.leaves("beta")));
        let leaves = (None, None, true);
        let expected = [
            (Some("beta"), None, false),
            (None, Some("power"), false),
            leaves,
            leaves,
        ];
        assert_eq!(Vec::from_iter(read), expected, "{lines:?}");
    }

    #[test]
    fn a_move_leaves_only_its_source() {
        let moved = Change("Move web ( alpha -> beta )");
        assert_eq!(["alpha", "beta"].map(|n| moved.leaves(n)), [true, false]);
        assert!(Change("Demote db:0 ( Promoted -> Unpromoted beta )").leaves("beta"));
        assert_eq!(Change("Start web ( beta )").started(), Some("web"));
    }
}
