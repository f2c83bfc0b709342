//! The forms that releases store, send and export, as conversions to and from their successors.
//!
//! Only this file takes words apart: those of events that were recorded without [`Details`], and those of the replicated log,
//! whose records every member must be able to pass on. Those words never change.

use crate::{
    ChangeAction, Deed, Details, DrillStage, Occurrence, PlannedChange, Question, ReadError, Reply,
    What, causes,
    ledger::{self, Ledger},
    search::{self, Findings, Query},
    states, store,
};
use protocol::record::{Record, RecordKind};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// What the history says when somebody stops a node.
pub const STOP_REQUEST: &str = "request to stop this node";

const PROVED: &str = "drill proved the failover of ";
const WITHDRAWN: &str = "drill withdrew the proof of ";
const ALL_RESOURCES: &str = "all resources";
const ALL_NODES: &str = "all nodes";

/// The length of a list of names that leaves room for the words before it: the history cuts a line at 200 characters.
const NAMES_LENGTH: usize = 160;

/// Something that happened, without its details. Its successor is [`Occurrence`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// When, in milliseconds since the epoch, by the coordinator's clock as far as the node that saw it knew that.
    pub at_ms: i64,
    /// The node that saw it; empty for what the whole cluster has committed.
    pub by: String,
    /// What it was.
    pub what: What,
}

/// An event as any release has stored or sent it.
#[derive(Deserialize)]
pub(crate) struct AnyEvent {
    pub(crate) at_ms: i64,
    pub(crate) by: String,
    pub(crate) what: What,
    pub(crate) details: Option<Details>,
}

impl From<AnyEvent> for Occurrence {
    fn from(
        AnyEvent {
            at_ms,
            by,
            what,
            details,
        }: AnyEvent,
    ) -> Self {
        let details = details.unwrap_or_else(|| details_in_words(&what));
        Self {
            at_ms,
            by,
            what,
            details,
        }
    }
}

impl From<Event> for Occurrence {
    fn from(Event { at_ms, by, what }: Event) -> Self {
        let details = details_in_words(&what);
        Self {
            at_ms,
            by,
            what,
            details,
        }
    }
}

impl From<Occurrence> for Event {
    fn from(
        Occurrence {
            at_ms, by, what, ..
        }: Occurrence,
    ) -> Self {
        Self { at_ms, by, what }
    }
}

/// The result of a search, without details. Its successor is [`Findings`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Found {
    /// The events, oldest first.
    pub events: Vec<Event>,
    /// Nothing before this time was searched: the record begins there, or the limit was reached.
    pub begins_ms: Option<i64>,
    /// Files that could not be read.
    pub damaged: Vec<PathBuf>,
    /// By how much the cluster's clock was set, oldest first. The times of earlier events are converted accordingly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps_ms: Vec<i64>,
}

impl From<Findings> for Found {
    fn from(found: Findings) -> Self {
        Self {
            events: found.events.into_iter().map(Event::from).collect(),
            begins_ms: found.begins_ms,
            damaged: found.damaged,
            steps_ms: found.steps_ms,
        }
    }
}

/// The answer to a [`Question`], without details. Its successor is [`Reply`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Answer {
    /// The events.
    Events(Found),
    /// The state.
    State(Box<states::Moment>),
}

impl From<Reply> for Answer {
    fn from(reply: Reply) -> Self {
        match reply {
            Reply::Events(found) => Self::Events(found.into()),
            Reply::State(moment) => Self::State(moment),
        }
    }
}

/// [`reply`](crate::reply) without details.
///
/// # Errors
/// The record cannot be read, or does not have that state.
pub fn answer(directory: &Path, question: &Question) -> Result<Answer, ReadError> {
    crate::reply(directory, question).map(Answer::from)
}

/// [`search::find`] without details.
///
/// # Errors
/// The directory cannot be read.
pub fn events(directory: &Path, query: &Query) -> Result<Found, ReadError> {
    search::find(directory, query).map(Found::from)
}

/// [`store::write`] without details.
pub fn write_event(lines: &mut Vec<u8>, place: (&str, u64), at_ms: i64, what: &What) {
    store::write(lines, place, at_ms, what, &Details::default());
}

/// [`causes::of`] for events without details.
#[must_use]
pub fn link(events: &[Event]) -> Vec<Option<usize>> {
    causes::of(&occurrences(events))
}

/// [`ledger::of`] for events without details.
#[must_use]
pub fn add_up(events: &[Event], causes: &[Option<usize>], lost: &[&str]) -> Ledger {
    ledger::of(&occurrences(events), causes, lost)
}

fn occurrences(events: &[Event]) -> Vec<Occurrence> {
    events.iter().cloned().map(Occurrence::from).collect()
}

fn details_in_words(what: &What) -> Details {
    let mut details = Details::default();
    match what {
        What::Decided { changes, .. } => details
            .plan
            .extend(Change::all(changes).filter_map(Change::read)),
        What::Request(record) => details.deed = Deed::of(record),
        _ => {}
    }
    details
}

/// A line of a transition summary in [`What::Decided`]. Its successor is [`PlannedChange`].
#[derive(Clone, Copy, Debug)]
pub struct Change<'t>(&'t str);

impl<'t> Change<'t> {
    /// Reads the changes of a decision.
    pub fn all(lines: &'t [String]) -> impl Iterator<Item = Self> {
        lines.iter().map(|line| Self(line))
    }

    /// The resource that is to be started.
    #[must_use]
    pub fn started(self) -> Option<&'t str> {
        self.0.strip_prefix("Start ")?.split(' ').next()
    }

    /// Reads "Fence (reboot) beta 'REASON'" or "Move db ( Promoted alpha -> Unpromoted beta ) due to REASON".
    fn read(self) -> Option<PlannedChange> {
        const NO_NODES: [&str; 6] = [
            "->",
            "Unknown",
            "Stopped",
            "Started",
            "Unpromoted",
            "Promoted",
        ];
        let mut words = self.0.split(' ');
        let action = match words.next()? {
            "Start" => ChangeAction::Start,
            "Stop" => ChangeAction::Stop,
            "Move" => ChangeAction::Move,
            "Migrate" => ChangeAction::Migrate,
            "Recover" => ChangeAction::Recover,
            "Restart" => ChangeAction::Restart,
            "Reload" => ChangeAction::Reload,
            "Promote" => ChangeAction::Promote,
            "Demote" => ChangeAction::Demote,
            "Re-promote" => ChangeAction::Repromote,
            "Fence" => ChangeAction::Fence,
            _ => return None,
        };
        let (subject, place) = match action {
            ChangeAction::Fence => (words.nth(1)?, ""),
            _ => (
                words.next()?,
                self.0.split(['(', ')']).nth(1).unwrap_or_default(),
            ),
        };
        let nodes = || {
            place
                .split_whitespace()
                .filter(|word| !NO_NODES.contains(word))
        };
        let was_stopped =
            action == ChangeAction::Start || place.trim_start().starts_with("Stopped ");
        Some(PlannedChange {
            action,
            subject: subject.to_owned(),
            from: nodes().next().filter(|_| !was_stopped).map(str::to_owned),
            to: nodes()
                .next_back()
                .filter(|_| action != ChangeAction::Stop)
                .map(str::to_owned),
        })
    }
}

impl Deed {
    /// What a record says has been done. `None` if it was refused, or is only there for people.
    #[must_use]
    pub fn of(record: &Record) -> Option<Self> {
        let line = record
            .what
            .first()
            .filter(|_| record.kind == RecordKind::Done)?;
        Self::of_line(line)
    }

    /// Reads one of the [lines](Self::lines) of a deed.
    #[must_use]
    pub fn of_line(line: &str) -> Option<Self> {
        use DrillStage::{Abandoned, Began, Failed, Interrupted, Passed};
        let names = |words| {
            Some(
                line.strip_prefix(words)?
                    .split(", ")
                    .map(str::to_owned)
                    .collect(),
            )
        };
        let drill = |stage| {
            Some(Self::Drill(
                stage,
                line.strip_prefix(stage_words(stage))?.to_owned(),
            ))
        };
        let cleanup = |failed_only| {
            let rest = line
                .strip_prefix(cleanup_word(failed_only))?
                .strip_prefix(" of ")?;
            let (resource, node) = rest.split_once(" on ").unwrap_or((rest, ALL_NODES));
            Some(Self::Cleanup {
                failed_only,
                resource: (resource != ALL_RESOURCES).then(|| resource.to_owned()),
                node: (node != ALL_NODES).then(|| node.to_owned()),
            })
        };
        (line == STOP_REQUEST)
            .then_some(Self::StopRequest)
            .or_else(|| [true, false].into_iter().find_map(cleanup))
            .or_else(|| {
                [Began, Passed, Failed, Interrupted, Abandoned]
                    .into_iter()
                    .find_map(drill)
            })
            .or_else(|| names(PROVED).map(Self::Proved))
            .or_else(|| names(WITHDRAWN).map(Self::Withdrawn))
    }

    /// Its words, for one record each. A long list of resources needs several records, and an empty one none.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        match self {
            Self::StopRequest => vec![STOP_REQUEST.to_owned()],
            Self::Cleanup {
                failed_only,
                resource,
                node,
            } => vec![format!(
                "{} of {} on {}",
                cleanup_word(*failed_only),
                resource.as_deref().unwrap_or(ALL_RESOURCES),
                node.as_deref().unwrap_or(ALL_NODES)
            )],
            Self::Drill(stage, fault) => vec![format!("{}{fault}", stage_words(*stage))],
            Self::Proved(resources) => naming(PROVED, resources),
            Self::Withdrawn(resources) => naming(WITHDRAWN, resources),
        }
    }
}

fn stage_words(stage: DrillStage) -> &'static str {
    match stage {
        DrillStage::Began => "drill began: ",
        DrillStage::Passed => "drill passed: ",
        DrillStage::Failed => "drill FAILED: ",
        DrillStage::Interrupted => "drill was interrupted: ",
        DrillStage::Abandoned => "drill was abandoned: ",
    }
}

fn naming(words: &str, resources: &[String]) -> Vec<String> {
    let mut lists: Vec<String> = Vec::new();
    for name in resources {
        match lists.last_mut() {
            Some(list) if list.len() + name.len() < NAMES_LENGTH => *list += &format!(", {name}"),
            _ => lists.push(name.clone()),
        }
    }
    lists.iter().map(|list| format!("{words}{list}")).collect()
}

/// Returns the word with which the record of a clean-up begins.
pub fn cleanup_word(failed_only: bool) -> &'static str {
    if failed_only { "clean-up" } else { "refresh" }
}

/// Whether somebody asked the cluster to forget the history of resources.
pub fn is_cleanup_request(record: &Record) -> bool {
    let mut deeds = record.what.iter().filter_map(|line| Deed::of_line(line));
    deeds.any(|deed| matches!(deed, Deed::Cleanup { .. }))
}

/// Whether a detail of a change says that this resource was deleted: "web deleted", or in a group "site: web deleted".
#[must_use]
pub fn says_deleted(detail: &str, resource: &str) -> bool {
    let last = detail.rsplit(": ").next();
    last.and_then(|last| last.strip_suffix(" deleted")) == Some(resource)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_changes_that_releases_have_stored_are_read() {
        use ChangeAction::{Demote, Fence, Move, Promote, Repromote, Start, Stop};
        let (alpha, beta) = (Some("alpha"), Some("beta"));
        for (line, expected) in [
            (
                "Fence (reboot) beta 'peer is no longer part of the cluster'",
                (Fence, "beta", None, None),
            ),
            (
                "Fence (off) guest (resource: vm) 'guest is unclean'",
                (Fence, "guest", None, None),
            ),
            (
                "Stop db ( beta ) due to node availability (blocked)",
                (Stop, "db", beta, None),
            ),
            ("Start web ( beta )", (Start, "web", None, beta)),
            ("Move web ( alpha -> beta )", (Move, "web", alpha, beta)),
            (
                "Move db:0 ( Promoted alpha -> Unpromoted beta )",
                (Move, "db:0", alpha, beta),
            ),
            (
                "Demote db:0 ( Promoted -> Unpromoted beta )",
                (Demote, "db:0", beta, beta),
            ),
            (
                "Promote db:0 ( Stopped -> Promoted beta )",
                (Promote, "db:0", None, beta),
            ),
            (
                "Re-promote db:0 ( Promoted beta )",
                (Repromote, "db:0", beta, beta),
            ),
        ] {
            let read = Change(line).read().unwrap();
            assert_eq!(
                (
                    read.action,
                    &*read.subject,
                    read.from.as_deref(),
                    read.to.as_deref()
                ),
                expected
            );
        }
        assert_eq!(Change("").read(), None);
        assert_eq!(Change("Start web ( beta )").started(), Some("web"));
    }

    #[test]
    fn deeds_keep_the_words_that_releases_read_and_write() {
        let drill = |stage| Deed::Drill(stage, "fence beta".to_owned());
        let cleanup = |failed_only, resource: Option<&str>, node: Option<&str>| Deed::Cleanup {
            failed_only,
            resource: resource.map(str::to_owned),
            node: node.map(str::to_owned),
        };
        let names = vec!["web".to_owned(), "mail".to_owned()];
        for (line, deed) in [
            ("request to stop this node", Deed::StopRequest),
            (
                "clean-up of web on all nodes",
                cleanup(true, Some("web"), None),
            ),
            (
                "refresh of all resources on beta",
                cleanup(false, None, Some("beta")),
            ),
            ("drill began: fence beta", drill(DrillStage::Began)),
            ("drill passed: fence beta", drill(DrillStage::Passed)),
            ("drill FAILED: fence beta", drill(DrillStage::Failed)),
            (
                "drill was interrupted: fence beta",
                drill(DrillStage::Interrupted),
            ),
            (
                "drill was abandoned: fence beta",
                drill(DrillStage::Abandoned),
            ),
            (
                "drill proved the failover of web, mail",
                Deed::Proved(names.clone()),
            ),
            (
                "drill withdrew the proof of web, mail",
                Deed::Withdrawn(names),
            ),
        ] {
            assert_eq!(deed.lines(), [line]);
            let record = |kind| Record::new(0, "root/x", &"alpha".into(), kind, &deed.lines());
            assert_eq!(Deed::of(&record(RecordKind::Refused)), None);
            assert_eq!(Deed::of(&record(RecordKind::Done)), Some(deed));
        }
        assert_eq!(Deed::of_line("removal of beta from the cluster"), None);
    }

    /// A node that is not upgraded yet reads only the words, so the scheduler must go on writing those that it knows.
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
        let lines = Vec::from_iter(decision.plan.iter().map(scheduler::Planned::short_line));
        let plan = Vec::from_iter(decision.plan.iter().map(PlannedChange::from));
        assert_eq!(
            Vec::from_iter(Change::all(&lines).filter_map(Change::read)),
            plan
        );
        let read = plan
            .iter()
            .map(|c| (c.fences("beta"), c.leaves("beta"), c.leaves("alpha")));
        let leaves = (false, true, false);
        assert_eq!(
            Vec::from_iter(read),
            [(true, false, false), (false, false, false), leaves, leaves],
            "{lines:?}"
        );
    }
}
