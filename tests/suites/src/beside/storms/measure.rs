//! Computes the figures of a storm from what the lab, the services and the player have logged. It asks no cluster daemon.

use super::plan::{NAMES, Node, Plan};
use super::site::plan::{GUEST_NODE, REMOTE, WITNESS};
use serde_json::Value;
use std::{collections::BTreeSet, ops::Range};

/// The services of every storm.
pub(super) const SERVICES: [&str; 3] = ["one", "two", "three"];
/// How long after its end a fault still explains a fencing.
const AFTERMATH_S: u64 = 15;

/// A line of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Event {
    /// Milliseconds since the epoch.
    pub(super) at_ms: u64,
    pub(super) node: Node,
    pub(super) change: Change,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Booted,
    Crashed,
    /// The lab begins to crash the node, or to cut its power.
    GoingDown,
    Off {
        by_cluster: bool,
    },
    Begins(Condition),
    Ends(Condition),
    Started(&'static str),
    Stopped(&'static str),
}

/// What keeps a running node from taking a service. Each ends with the node's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Condition {
    Paused,
    DiskHangs,
    DaemonsStopped,
}

impl Event {
    /// Returns `None` for a line that does not affect the figures.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let line: Value = serde_json::from_str(line).ok()?;
        let service = || SERVICES.into_iter().find(|name| line["resource"] == *name);
        let change = match line["event"].as_str()? {
            "boot" => Change::Booted,
            "crashed" => Change::Crashed,
            "crash" | "silence" | "fence-request" => Change::GoingDown,
            "fence-done" => Change::Off {
                by_cluster: !line["detail"].as_str()?.starts_with("by operator"),
            },
            "pause" => Change::Begins(Condition::Paused),
            "resume" => Change::Ends(Condition::Paused),
            "disk-hangs" => Change::Begins(Condition::DiskHangs),
            "disk-works" => Change::Ends(Condition::DiskHangs),
            "daemons-stop" => Change::Begins(Condition::DaemonsStopped),
            "daemons-start" => Change::Ends(Condition::DaemonsStopped),
            "start" => Change::Started(service()?),
            "stop" => Change::Stopped(service()?),
            _ => return None,
        };
        let node = NAMES
            .into_iter()
            .chain([REMOTE, GUEST_NODE, WITNESS])
            .find(|name| line["node"] == *name)?;
        Some(Self {
            at_ms: line["wall_ms"].as_u64()?,
            node,
            change,
        })
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Figures {
    /// How long at least one service was not served.
    pub(super) down_ms: u64,
    /// The part of that time in which some node was fit to serve.
    pub(super) down_with_node_ms: u64,
    pub(super) fencings: u64,
    /// Fencings of a running node that no fault explains.
    pub(super) needless_fencings: u64,
    /// Starts of a service that was active on another node.
    pub(super) double_runs: u64,
    /// Whether every service is served at the end, and active only once.
    pub(super) serves: bool,
}

/// Measures the time from the first fault to the end of the storm. `events` are in order, and begin with the lab.
pub(super) fn measure(plan: &Plan, events: &[Event], storm_ms: Range<u64>) -> Figures {
    let (mut state, mut figures) = (State::default(), Figures::default());
    let mut last_ms = storm_ms.start;
    for event in events.iter().filter(|event| event.at_ms <= storm_ms.end) {
        if let Some(passed_ms) = event.at_ms.checked_sub(last_ms) {
            figures.add_time(&state, passed_ms);
            figures.add_event(&state, event, plan, (event.at_ms - storm_ms.start) / 1_000);
            last_ms = event.at_ms;
        }
        state.apply(event);
    }
    figures.add_time(&state, storm_ms.end.saturating_sub(last_ms));
    figures.serves = state.serves_all() && state.active.len() == SERVICES.len();
    figures
}

impl Figures {
    fn add_time(&mut self, state: &State, ms: u64) {
        if !state.serves_all() {
            self.down_ms += ms;
            self.down_with_node_ms += if state.has_fit_node() { ms } else { 0 };
        }
    }

    fn add_event(&mut self, state: &State, event: &Event, plan: &Plan, at_s: u64) {
        match event.change {
            Change::Started(service) => {
                let is_double = state
                    .active
                    .iter()
                    .any(|(node, active)| *active == service && *node != event.node);
                self.double_runs += u64::from(is_double);
            }
            Change::Off { by_cluster: true } => {
                let mut recent = plan
                    .steps
                    .iter()
                    .filter(|step| (step.from_s..step.until_s + AFTERMATH_S).contains(&at_s));
                let is_justified = recent.any(|step| step.justifies_fencing(event.node));
                self.fencings += 1;
                self.needless_fencings +=
                    u64::from(state.running.contains(event.node) && !is_justified);
            }
            _ => {}
        }
    }
}

#[derive(Default)]
struct State {
    running: BTreeSet<Node>,
    conditions: BTreeSet<(Node, Condition)>,
    /// Which node has which service.
    active: BTreeSet<(Node, &'static str)>,
}

impl State {
    fn apply(&mut self, event: &Event) {
        let node = event.node;
        match event.change {
            Change::Booted => {
                self.end_life(node);
                self.running.insert(node);
            }
            Change::Crashed | Change::Off { .. } => self.end_life(node),
            Change::GoingDown => {}
            Change::Begins(condition) => self.conditions.extend([(node, condition)]),
            Change::Ends(condition) => self.conditions.retain(|other| *other != (node, condition)),
            Change::Started(service) => self.active.extend([(node, service)]),
            Change::Stopped(service) => self.active.retain(|other| *other != (node, service)),
        }
    }

    fn end_life(&mut self, node: Node) {
        self.running.remove(node);
        self.conditions.retain(|(other, _)| *other != node);
        self.active.retain(|(other, _)| *other != node);
    }

    /// Clients are taken to have a network of their own, so a node that is cut off still serves them.
    fn serves_all(&self) -> bool {
        let answers = |node| {
            [Condition::Paused, Condition::DiskHangs]
                .iter()
                .all(|condition| !self.conditions.contains(&(node, *condition)))
        };
        SERVICES.iter().all(|service| {
            self.active
                .iter()
                .any(|(node, active)| active == service && answers(*node))
        })
    }

    fn has_fit_node(&self) -> bool {
        self.running
            .iter()
            .any(|node| self.conditions.iter().all(|(other, _)| other != node))
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::plan::{Fault, Step},
        Change::*,
        *,
    };

    const FENCED: Change = Off { by_cluster: true };

    /// Measures 100 s of a pair, in which alpha serves "one" and is to pause at first.
    fn figures(storm: &[(u64, Node, Change)]) -> Figures {
        let pause = Step {
            fault: Fault::Pause,
            node: "alpha",
            from_s: 0,
            until_s: 10,
        };
        let plan = Plan {
            seed: 0,
            nodes: &NAMES[..2],
            fencing: true,
            data: None,
            site: None,
            steps: vec![pause],
        };
        let before = [
            (0, "alpha", Booted),
            (0, "beta", Booted),
            (0, "alpha", Started("one")),
            (0, "beta", Started("two")),
            (0, "beta", Started("three")),
        ];
        let events = before
            .iter()
            .chain(storm)
            .map(|&(at_s, node, change)| Event {
                at_ms: at_s * 1_000,
                node,
                change,
            });
        measure(&plan, &Vec::from_iter(events), 0..100_000)
    }

    #[test]
    fn a_failover_lasts_from_the_fault_to_the_start() {
        let found = figures(&[
            (1, "alpha", Begins(Condition::Paused)),
            (8, "alpha", FENCED),
            (9, "beta", Started("one")),
        ]);
        let expected = Figures {
            down_ms: 8_000,
            down_with_node_ms: 8_000,
            fencings: 1,
            serves: true,
            ..Figures::default()
        };
        assert_eq!(found, expected);
    }

    #[test]
    fn a_start_beside_a_paused_node_is_a_double_run() {
        let found = figures(&[
            (1, "alpha", Begins(Condition::Paused)),
            (9, "beta", Started("one")),
        ]);
        assert_eq!((found.double_runs, found.serves), (1, false));
    }

    #[test]
    fn a_fencing_is_needless_if_the_node_runs_and_had_no_recent_fault() {
        assert_eq!(figures(&[(5, "beta", FENCED)]).needless_fencings, 1);
        assert_eq!(figures(&[(50, "alpha", FENCED)]).needless_fencings, 1);
        assert_eq!(
            figures(&[(4, "beta", Crashed), (5, "beta", FENCED)]).needless_fencings,
            0
        );
    }

    #[test]
    fn an_outage_that_does_not_end_counts_until_the_end() {
        let found = figures(&[
            (10, "alpha", Crashed),
            (10, "beta", Crashed),
            (30, "beta", Booted),
        ]);
        assert_eq!(
            (found.down_ms, found.down_with_node_ms, found.serves),
            (90_000, 70_000, false)
        );
    }
}
