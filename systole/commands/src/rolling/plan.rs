//! The plan of a rolling maintenance and how far it has come, as the configuration holds them.
//!
//! The plan only coordinates the nodes. What a node may run is in its [permit](super::permit).

use super::steering;
use crate::configuration as config;
use cib::Element;
use client::{Failure, source::Source, time};
use diagnosis::rolling::{HALT, LIMIT, SINCE, StoredPlan, property};
use proto::tasks::RollingOrder;
use protocol::request::PRIVATE;
use std::time::Duration;

pub(super) const ID: &str = cib::marks::ROLLING;
/// The section of the configuration that holds a plan.
pub(super) const SECTION: &str = "crm_config";

const DONE: &str = "systole-nodes-done";
const PHASE: &str = "systole-phase";
const LIFE: &str = "systole-life";
const TOKEN: &str = "id";

/// What the node whose turn it is does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    #[default]
    Checking,
    Emptying,
    Running,
    /// Only the reboot is still to come.
    Ran,
    Rebooting,
    Returning,
    Settling,
}

const PHASES: [(Phase, &str, &str); 7] = [
    (
        Phase::Checking,
        "checking",
        "waiting until it can be spared",
    ),
    (Phase::Emptying, "emptying", "moving its resources away"),
    (Phase::Running, "running", "running the command"),
    (Phase::Ran, "ran", "waiting to reboot"),
    (Phase::Rebooting, "rebooting", "rebooting"),
    (Phase::Returning, "returning", "leaving standby"),
    (Phase::Settling, "settling", "waiting until all is well"),
];

impl Phase {
    /// Its name in the configuration, and for people.
    fn words(self) -> (&'static str, &'static str) {
        let found = PHASES.iter().find(|(phase, ..)| *phase == self);
        found.map_or(("", ""), |(_, name, doing)| (name, doing))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// Tells this plan from all others.
    pub(super) token: String,
    pub(super) nodes: Vec<String>,
    pub(super) command: Option<String>,
    pub(super) reboots: bool,
    pub(super) is_forced: bool,
    /// How long each phase may take. That also keeps a plan in a restored configuration from going on.
    pub(super) limit_s: i64,
    /// How many nodes are done.
    pub(super) done: usize,
    pub(super) phase: Phase,
    pub(super) since_s: i64,
    /// The number of the node's boot when the phase began.
    pub(super) life: u64,
    /// Why nothing goes on until a person says so.
    pub(super) halt: Option<String>,
}

impl Plan {
    /// What cannot be read makes a plan that is long overdue.
    pub(super) fn of(document: &Element) -> Option<Self> {
        let stored = StoredPlan::find(document)?;
        let field = |name: &str| stored.field(name);
        let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let phase = PHASES.iter().find(|(_, name, _)| *name == field(PHASE));
        Some(Self {
            token: field(TOKEN).to_owned(),
            nodes: field("nodes")
                .split_whitespace()
                .map(str::to_owned)
                .collect(),
            command: text(field("command")),
            reboots: field("reboot") == "true",
            is_forced: field("force") == "true",
            limit_s: field(LIMIT).parse().unwrap_or(0),
            done: field(DONE).parse().unwrap_or(0),
            phase: phase.map(|known| known.0).unwrap_or_default(),
            since_s: phase.and_then(|_| field(SINCE).parse().ok()).unwrap_or(0),
            life: field(LIFE).parse().unwrap_or(0),
            halt: text(field(HALT)),
        })
    }

    pub(super) fn element(&self) -> Element {
        let fields = [
            (TOKEN, &*self.token),
            ("nodes", &*self.nodes.join(" ")),
            ("command", self.command.as_deref().unwrap_or_default()),
            ("reboot", &self.reboots.to_string()),
            ("force", &self.is_forced.to_string()),
            (LIMIT, &self.limit_s.to_string()),
            (DONE, &*self.done.to_string()),
            (PHASE, self.phase.words().0),
            (SINCE, &self.since_s.to_string()),
            (LIFE, &self.life.to_string()),
            (HALT, self.halt.as_deref().unwrap_or_default()),
        ];
        let pairs = fields.into_iter().map(|(field, value)| {
            let name = property(field);
            config::element("nvpair", &name)
                .with_attr("name", &name)
                .with_attr("value", value)
        });
        pairs.fold(
            config::element("cluster_property_set", ID),
            Element::with_child,
        )
    }

    /// What each node is asked to do.
    pub(super) fn order(&self) -> RollingOrder {
        RollingOrder {
            plan: self.token.clone(),
            command: self.command.clone().unwrap_or_default(),
            reboot: self.reboots,
        }
    }

    /// The word of the last node before it removes the plan, which tells that from a cancellation.
    pub(super) fn last_word(&self) -> String {
        format!("done{}", self.token)
    }

    /// Writes its progress. A plan that was cancelled meanwhile stays gone, and does not replace its successor.
    pub(super) fn save(&self, source: &mut Source) -> Result<(), Failure> {
        let (new, token) = (self.element(), property(TOKEN));
        config::change(source, |configuration| {
            let mut all = configuration.child_or_insert(SECTION).children_mut();
            if let Some(stored) =
                all.find(|e| e.id() == Some(ID) && e.find_id(&token) == new.find_id(&token))
            {
                *stored = new;
            }
        })
    }

    /// Removes the plan from the configuration, with all its steering.
    pub(super) fn remove(source: &mut Source) -> Result<(), Failure> {
        config::change(source, |configuration| steering::remove(configuration, ID))
    }

    pub(super) fn turn(&self) -> Option<&str> {
        self.nodes.get(self.done).map(String::as_str)
    }

    pub(super) fn step(&self) -> String {
        let (node, doing) = (self.turn().unwrap_or_default(), self.phase.words().1);
        format!(
            "{node} ({} of {}): {doing}",
            self.done + 1,
            self.nodes.len()
        )
    }

    pub(super) fn is_last(&self) -> bool {
        self.done + 1 >= self.nodes.len()
    }

    pub(super) fn limit(&self) -> Duration {
        Duration::from_secs(self.limit_s.unsigned_abs())
    }

    /// How much longer the present phase may take.
    pub(super) fn time_left(&self, now_s: i64) -> Duration {
        self.limit()
            .saturating_sub(Duration::from_secs(now_s.abs_diff(self.since_s)))
    }

    /// Why it must halt, if its phase has taken too long.
    pub(super) fn lateness(&self, now_s: i64) -> Option<String> {
        let limit = time::lasting(self.limit_s.unsigned_abs().saturating_mul(1_000));
        let is_late = now_s.saturating_sub(self.since_s) > self.limit_s;
        is_late.then(|| format!("{} has taken more than {limit}", self.step()))
    }

    pub(super) fn in_phase(&self, phase: Phase, now_s: i64) -> Self {
        Self {
            phase,
            since_s: now_s,
            ..self.clone()
        }
    }

    pub(super) fn halted(&self, why: &str) -> Self {
        Self {
            halt: Some(why.replace(char::is_control, " ")),
            ..self.clone()
        }
    }

    /// `life`: the number of the node's boot, if it is up. A reboot that has taken place, or may be under way, is not repeated.
    pub(super) fn resumed(&self, life: Option<u64>, now_s: i64) -> Self {
        let phase = match self.phase {
            Phase::Running | Phase::Emptying | Phase::Ran => Phase::Checking,
            Phase::Rebooting if life == Some(self.life) => Phase::Checking,
            other => other,
        };
        Self {
            halt: None,
            ..self.in_phase(phase, now_s)
        }
    }
}

/// Sets the word that a node's process and the command exchange.
pub(super) fn tell(
    source: &mut Source,
    id: &str,
    node: &str,
    word: Option<&str>,
) -> Result<(), Failure> {
    config::set_transient(
        source,
        node,
        &format!("{PRIVATE}{id}"),
        word.map(str::to_owned),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_read_as_it_was_written() {
        let plan = Plan {
            token: "7-1".to_owned(),
            nodes: vec!["beta".to_owned(), "alpha".to_owned()],
            command: Some("echo 'a\n<b>'".to_owned()),
            reboots: true,
            limit_s: 60,
            done: 1,
            life: 4,
            ..Plan::default()
        };
        let plan = plan.in_phase(Phase::Rebooting, 1_000).halted("late");
        let mut document = cib::edit::empty_document();
        let configuration = document.child_or_insert("configuration");
        configuration.child_or_insert(SECTION).push(plan.element());
        let read = Plan::of(&Element::parse(&document.to_xml()).unwrap());
        assert_eq!(read.as_ref(), Some(&plan));

        let resumed = [Some(4), Some(5), None].map(|life| plan.resumed(life, 2_000).phase);
        assert_eq!(
            resumed,
            [Phase::Checking, Phase::Rebooting, Phase::Rebooting]
        );
    }

    #[test]
    fn a_plan_that_was_stored_as_a_resource_is_overdue_and_can_be_removed() {
        let mut document = Element::parse(
            r#"<cib><configuration><crm_config/><resources>
            <primitive id="systole-rolling" class="ocf" provider="systole" type="rolling"><instance_attributes id="i">
            <nvpair id="n" name="nodes" value="beta"/><nvpair id="c" name="command" value="true"/>
            </instance_attributes></primitive></resources></configuration></cib>"#,
        )
        .unwrap();
        let plan = Plan::of(&document).unwrap();
        assert!(plan.lateness(1_000).is_some());
        assert_eq!((plan.turn(), &plan.command), (None, &None));
        steering::remove(document.child_or_insert("configuration"), ID);
        assert_eq!(Plan::of(&document), None);
    }
}
