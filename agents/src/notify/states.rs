//! Works out which of keepalived's states a node is in, and which states lead there.

use cib::Element;
use client::nodes;
use scheduler::view::View;
use serde::{Deserialize, Serialize};

/// A state of a `vrrp_instance`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum State {
    Master,
    Backup,
    Fault,
    Stop,
}

/// What the cluster shows of a service on this node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sight {
    /// Whether it runs here; `None`: only a part does, or it is being started, stopped or probed.
    serves: Option<bool>,
    /// Whether at least one of the service's resources is running, starting or stopping on this node.
    pub(super) has_part: bool,
    /// Whether a tracker bars this node; `None`: one has no result.
    is_barred: Option<bool>,
    /// The node is giving up all its resources, so the stop of this one comes next.
    is_leaving: bool,
    /// What the weights add to the priority.
    pub(super) bonus: i64,
}

impl Sight {
    /// `trackers` has the node attribute and the weight of each. Returns `None` while the service is not managed.
    pub(super) fn of(
        document: &Element,
        service: &str,
        me: &str,
        trackers: &[(String, i64)],
        now_s: i64,
    ) -> Option<Self> {
        let view = View::of_status(document, now_s);
        let (here, node) = view.nodes.indexed().find(|(_, it)| it.name == me)?;
        let parts = view.primitives(view.find(service)?).into_iter();
        let parts = Vec::from_iter(parts.filter_map(|at| view.resources.get(at)));
        if node.maintenance || parts.iter().any(|it| !it.managed || it.maintenance) {
            return None;
        }
        let own = nodes::find(document, me)?;
        let running = parts.iter().filter(|it| it.running_on.contains(&here));
        let has_part = running.clone().next().is_some();
        let serves = match (
            running.clone().count(),
            running.filter(|it| !it.failed).count(),
        ) {
            _ if !parts.iter().all(|it| is_settled(document, &own.id, &it.id)) => None,
            (0, _) => Some(false),
            (_, sound) => (sound == parts.len()).then_some(true),
        };
        let attributes = nodes::transient_attributes(document, &own);
        let passes = |name: &String| Some(attributes.iter().find(|it| it.0 == *name)?.1 != "0");
        let barring = || {
            trackers
                .iter()
                .filter(|it| it.1 == 0)
                .map(|it| passes(&it.0))
        };
        let counts = |(name, weight): &&(String, i64)| passes(name) == Some(*weight > 0);
        Some(Self {
            serves,
            has_part,
            is_barred: match barring().any(|it| it == Some(false)) {
                true => Some(true),
                false => barring().all(|it| it.is_some()).then_some(false),
            },
            is_leaving: node.shutdown || node.standby,
            bonus: trackers.iter().filter(counts).map(|it| it.1).sum(),
        })
    }

    #[cfg(test)]
    pub(super) fn fixture_for_state(state: State) -> Self {
        Self {
            serves: Some(state == State::Master),
            has_part: state == State::Master,
            is_barred: Some(state == State::Fault),
            is_leaving: false,
            bonus: 0,
        }
    }

    /// The states to announce, in order. As under keepalived, only a backup becomes a master.
    pub(super) fn after(self, last: Option<State>) -> Vec<State> {
        let now = match (self.serves, self.is_barred) {
            (Some(true), _) => State::Master,
            (None, _) => return Vec::new(),
            _ if self.is_leaving => return Vec::new(),
            (_, Some(true)) => State::Fault,
            (_, Some(false)) => State::Backup,
            (_, None) if last == Some(State::Master) => State::Backup,
            (_, None) => return Vec::new(),
        };
        match now {
            _ if last == Some(now) => Vec::new(),
            State::Master if last != Some(State::Backup) => vec![State::Backup, now],
            _ => vec![now],
        }
    }
}

/// Returns whether the CIB `document` has a transient attribute of this name for the node, whatever its value.
pub(super) fn is_set(document: &Element, node: &str, attribute: &str) -> bool {
    let all = nodes::find(document, node).map(|it| nodes::transient_attributes(document, &it));
    all.is_some_and(|all| all.iter().any(|it| it.0 == attribute))
}

/// Whether the state of a primitive on a node is known: no clean-up has erased its history, and no start or stop is under way.
fn is_settled(document: &Element, node_id: &str, primitive: &str) -> bool {
    let mut states = document
        .child("status")
        .into_iter()
        .flat_map(Element::children);
    let mut all = states
        .find(|it| it.id() == Some(node_id))
        .into_iter()
        .flat_map(Element::descendants);
    let history = all.find(|it| it.name() == "lrm_resource" && it.id() == Some(primitive));
    let is_pending = |entry: &Element| entry.attr("op-status") == Some("-1");
    history.is_some_and(|it| !it.is_empty() && !it.children().any(is_pending))
}

#[cfg(test)]
mod tests {
    use super::{State::*, *};

    #[test]
    fn the_states_follow_each_other_as_under_keepalived() {
        let (yes, no) = (Some(true), Some(false));
        for (last, serves, is_barred, is_leaving, expected) in [
            (None, no, None, false, &[][..]),
            (None, no, no, false, &[Backup]),
            (None, no, yes, false, &[Fault]),
            (Some(Stop), yes, no, false, &[Backup, Master]),
            (Some(Fault), yes, no, false, &[Backup, Master]),
            (Some(Backup), yes, no, false, &[Master]),
            // The scripts run once the addresses are gone.
            (Some(Master), yes, yes, false, &[]),
            (Some(Master), None, yes, false, &[]),
            (Some(Master), no, yes, false, &[Fault]),
            (Some(Master), no, None, false, &[Backup]),
            (Some(Master), no, no, true, &[]),
            (Some(Backup), no, no, false, &[]),
        ] {
            let sight = Sight {
                serves,
                has_part: serves != no,
                is_barred,
                is_leaving,
                bonus: 0,
            };
            assert_eq!(sight.after(last), expected, "{last:?} {sight:?}");
        }
    }
}
