//! An agent always fails one action on one node, and nothing else goes wrong.
//!
//! The administrator sends its resource to that node, or away from it, and then leaves the cluster alone. The cluster must serve and
//! come to rest. After a repair and a clean-up, the resource must go where it was sent.

mod rest;

use crate::{
    actual_events::ActualEvent,
    admin::Step,
    character::{Course, Twist, Wish},
    checkers::Violation,
    clients::Purpose,
    configuration::{START, change},
    days::{option, refresh},
    run::{Manner, Outcome, QUIET_MS, run_world},
    wanted::{Kind, Resource},
    world::{Schedule, World},
};
use protocol::{action::AgentAction, request::Request};
use rest::Rest;

/// How long the cluster is left alone after a start or a promotion has broken. That is longer than the pause after three failures.
const LONG_WATCH_MS: u64 = 22 * 60_000;

/// The same for the other actions, whose failures have no pause.
const WATCH_MS: u64 = 3 * 60_000;

/// The time between two changes that concern no resource, but make the coordinator decide.
const NEWS_EVERY_MS: u64 = 30_000;

const SITE: [(&str, Kind); 7] = [
    ("web", Kind::Single),
    ("mover", Kind::Migrates),
    ("disk", Kind::Member),
    ("server", Kind::Member),
    ("net", Kind::Clone),
    ("db", Kind::Database),
    ("address", Kind::Single),
];

const CONSTRAINTS: &str = r#"<constraints>
    <rsc_order id="address-after-db" first="db-clone" first-action="promote" then="address" then-action="start"/>
    <rsc_colocation id="address-with-db" rsc="address" with-rsc="db-clone" with-rsc-role="Promoted" score="INFINITY"/>
    </constraints>"#;

/// The resources and their actions that fail. Consecutive seeds take them in turn.
const DEFECTS: [(&str, &str); 16] = [
    ("db", "promote"),
    ("web", "start"),
    ("mover", "migrate_to"),
    ("mover", "migrate_from"),
    ("db", "start"),
    ("server", "start"),
    ("db", "demote"),
    ("web", "stop"),
    ("net", "start"),
    ("mover", "start"),
    ("db", "monitor"),
    ("web", "monitor"),
    ("db", "notify"),
    ("disk", "start"),
    ("db", "stop"),
    ("db", "promote"),
];

/// An action that always fails on one node.
#[derive(Clone, Debug)]
pub(crate) struct BrokenAgent {
    node: usize,
    resource: &'static str,
    operation: &'static str,
    has_failed: bool,
    rest: Rest,
}

/// Runs the cluster of a seed, in which an agent always fails one action on one node. Of the wishes, only the number of nodes and
/// `last-man-standing` count.
pub fn run_with_broken_agent(seed: u64, schedule: Schedule<'_>, manner: &Manner) -> Outcome {
    let wish = Wish {
        nodes: manner.wish.nodes.or(Some(2 + (seed % 3) as usize)),
        course: Some(Course::Days),
        twist: Some(Twist::Usual),
        last_man_standing: manner.wish.last_man_standing,
        ..Wish::default()
    };
    let manner = Manner {
        wish,
        ..manner.clone()
    };
    let (resource, operation) = DEFECTS[(seed % DEFECTS.len() as u64) as usize];
    run_world(seed, schedule, &manner, |world| {
        world.live_with_broken_agent(resource, operation)
    })
}

impl World<'_> {
    /// Returns how long the cluster took to come to rest after the repair.
    fn live_with_broken_agent(&mut self, resource: &'static str, operation: &'static str) -> u64 {
        let count = self.universe.nodes;
        let node = self.rng.index(count);
        let sound = (node + 1 + self.rng.index(count - 1)) % count;
        let (from, to) = match (resource, operation) {
            (_, "demote" | "migrate_to") | ("web", "stop") => (node, sound),
            _ => (sound, node),
        };
        let score = ["5000", "INFINITY"][self.rng.index(2)];
        self.set_up_site(operation);
        let first = self.preference(resource, from, score);
        self.steps.push_back(Step::Ask(first));
        self.begin();

        self.statistics.faults += 1;
        self.note(Some(node), format_args!("{operation} of {resource} breaks"));
        self.broken_agent = Some(BrokenAgent {
            node,
            resource,
            operation,
            has_failed: false,
            rest: Rest::since(self.now),
        });
        // An instance of a clone goes nowhere, and a migration needs no start. So these have to be restarted.
        let crashes_on = match (resource, operation) {
            ("db" | "net", "start" | "stop") => Some(node),
            ("mover", "start") => Some(from),
            _ => None,
        };
        if let Some(node) = crashes_on {
            self.crash_resource(node, (resource.to_owned(), format!("{resource}.1")));
        }
        let second = self.preference(resource, to, score);
        self.steps.push_back(Step::Ask(second));
        while !self.steps.is_empty() && self.violation.is_none() {
            self.pass(1);
        }
        self.tell(ActualEvent::Disturbed);
        self.leave_alone(match operation {
            "start" | "promote" => LONG_WATCH_MS,
            _ => WATCH_MS,
        });
        self.repair_agent(resource, to)
    }

    fn set_up_site(&mut self, operation: &str) {
        self.wanted = Vec::from(SITE.map(|(id, kind)| Resource {
            id: id.to_owned(),
            kind,
            keeping: None,
            address: 1,
            reloads: false,
            present: true,
            start: START,
            most: None,
            node: None,
        }));
        self.steps = self.configure();
        let threshold = match self.rng.below(10) {
            // A failed monitor restarts its resource in place, as often as this allows.
            _ if operation == "monitor" => "3",
            0 => "0",
            1 | 2 => "5",
            _ => "INFINITY",
        };
        let defaults = format!(
            r#"<meta_attributes id="rsc-options"><nvpair id="threshold" name="migration-threshold" value="{threshold}"/></meta_attributes>"#
        );
        let is_fatal = self.rng.chance(250).to_string();
        let requests = [
            change("replace", "constraints", CONSTRAINTS.to_owned()),
            change("modify", "rsc_defaults", defaults),
            option("start-failure-is-fatal", &is_fatal),
        ];
        self.steps.extend(requests.map(Step::Ask));
    }

    /// Returns the request that sends a resource to a node, or for the database its promoted role.
    fn preference(&self, resource: &str, node: usize, score: &str) -> Request {
        let node = &self.hosts[node].name;
        let subject = match resource {
            "db" => r#"rsc="db-clone" role="Promoted""#.to_owned(),
            "net" => r#"rsc="net-clone""#.to_owned(),
            _ => format!(r#"rsc="{resource}""#),
        };
        let xml = format!(r#"<rsc_location id="sent" {subject} node="{node}" score="{score}"/>"#);
        change("modify", "constraints", xml)
    }

    fn leave_alone(&mut self, for_ms: u64) {
        let end_ms = self.now + for_ms;
        while self.now < end_ms && self.violation.is_none() {
            let next_ms = self.now + NEWS_EVERY_MS;
            while self.now < next_ms && self.tick() {}
            let mut wanted = self.wanted.iter();
            let down = wanted.find(|it| self.serving_nodes(&it.id).is_empty());
            let (down, now_ms) = (down.map(|it| it.id.clone()), self.now);
            if let Some(broken) = &mut self.broken_agent {
                let verdict = broken.rest.look(now_ms, down);
                self.judge_rest(verdict);
            }
            let news = option("news", &format!("at-{now_ms}"));
            self.ask(news, Purpose::Noise);
        }
    }

    fn repair_agent(&mut self, resource: &str, sent_to: usize) -> u64 {
        if !self.broken_agent.take().is_some_and(|it| it.has_failed) {
            self.judge_rest(Err("the broken action was never called".to_owned()));
        }
        let repaired_ms = self.now;
        self.tell(ActualEvent::Healed);
        self.steps.push_back(Step::Ask(refresh(None)));
        self.until_rest();
        let took_ms = self.now - repaired_ms;
        if !self.serving_nodes(resource).contains(&sent_to) {
            let text = format!("{resource} is not where it was sent, even after a clean-up");
            self.judge_rest(Err(text));
        }
        if self.violation.is_none() {
            self.tell(ActualEvent::Converged);
            self.pass(QUIET_MS);
            self.judge();
        }
        took_ms
    }

    /// Returns the nodes on which a resource is active, or for the database promoted.
    fn serving_nodes(&self, resource: &str) -> Vec<usize> {
        let serves = |node: &usize| {
            let mut active = self.hosts[*node].active.iter();
            active.any(|((id, _), it)| id == resource && (it.promoted || resource != "db"))
        };
        (0..self.hosts.len()).filter(serves).collect()
    }

    /// Notes the call of an agent, and returns whether it is the action that always fails.
    pub(crate) fn meets_broken_agent(&mut self, node: usize, action: &AgentAction) -> bool {
        let Some(broken) = &mut self.broken_agent else {
            return false;
        };
        let (resource, operation) = (&*action.resource, &*action.operation);
        let fails = (node, resource, operation) == (broken.node, broken.resource, broken.operation);
        broken.has_failed |= fails;
        let what = format!("{operation} of {resource} on {}", self.hosts[node].name);
        let verdict = match operation {
            // Notifications come in pairs, and their failures cause nothing.
            "notify" => Ok(()),
            _ if fails => broken.rest.retried(self.now, &what),
            "stop" | "demote" | "migrate_to" if node != broken.node => {
                broken.rest.interrupted(self.now, &what)
            }
            _ => Ok(()),
        };
        self.judge_rest(verdict);
        fails
    }

    fn judge_rest(&mut self, verdict: Result<(), String>) {
        if let Err(saw) = verdict {
            self.violation.get_or_insert(Violation {
                checker: rest::NAME,
                at_ms: self.now,
                saw,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::Keep;
    use cib::Element;

    fn violation(seed: u64, schedule: Schedule<'_>) -> Option<Violation> {
        let manner = Manner {
            wish: Wish {
                nodes: Some(2),
                ..Wish::default()
            },
            keep: Keep::Nothing,
            broken: None,
        };
        run_with_broken_agent(seed, schedule, &manner).violation
    }

    /// Removes the options and attributes whose names begin so.
    fn hide(element: &mut Element, beginnings: &[&str]) {
        let is_hidden = |name: &str| beginnings.iter().any(|it| name.starts_with(it));
        element.retain_children(|it| !it.attr("name").is_some_and(is_hidden));
        element.children_mut().for_each(|it| hide(it, beginnings));
    }

    #[test]
    fn a_promotion_that_always_fails_loops_only_without_pauses() {
        assert_eq!(DEFECTS[0], ("db", "promote"));
        let checker_without = |hidden: &[&str]| {
            let schedule = |cib: &Element, now_s, memory: &mut scheduler::Memory| {
                let mut cib = cib.clone();
                hide(&mut cib, hidden);
                scheduler::schedule_with_causes(&cib, now_s, memory)
            };
            violation(0, &schedule).map(|it| it.checker)
        };
        // A threshold would end the loop too. Without the times of the failures, the scheduler knows of no pause.
        assert_eq!(checker_without(&["migration-threshold"]), None);
        let checker = checker_without(&["migration-threshold", "last-failure-"]);
        assert_eq!(checker, Some(rest::NAME));
    }
}
