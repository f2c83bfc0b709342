//! Reads the flight recorder: the events of a period, or the cluster at one moment.

use super::{line, remembered, times};
use cib::Element;
use client::{
    Failure,
    daemon::{Daemon, DaemonError},
    exit,
    source::{self, Source},
};
use dashboard::model::{Author, Cause, Entry, Timeline, span};
use protocol::{record::RecordKind, view::NodeView};
use recorder::{
    ChangeAction, Deed, Occurrence, PlannedChange, Question, ReadError, Reply, What, causes,
    event::Role,
    ledger::{self, Ledger},
    search::{Findings, Query},
};
use scheduler::view::View;
use std::{collections::BTreeMap, io::ErrorKind};
use transport::{
    config::{self, Config},
    log::one_line,
};

/// The cluster's own memory of an event and the recorded one are at most this far apart, in milliseconds.
const SAME_MS: i64 = 3_000;

/// Reports of different nodes that are this close tell of one loss, in milliseconds.
const TOGETHER_MS: i64 = 10_000;

/// A quorum that is back within this many milliseconds, with nothing stopped meanwhile, was only an election.
const BLIP_MS: i64 = 2_000;

/// Asks this node's record: directly, which works without a daemon, or else through the daemon.
fn ask(question: &Question) -> Result<Reply, Failure> {
    let config = Config::load(&config::path(None));
    let config = config.map_err(|error| source::of_daemon(error.into()))?;
    if config.recorder.size_mib == 0 {
        return Err(Failure::no_such(
            "the flight recorder is switched off on this node",
        ));
    }
    match recorder::reply(&config.paths.recorder_dir(), question) {
        Err(ReadError::File { source, .. }) if source.kind() == ErrorKind::PermissionDenied => {
            let answer = Daemon::connect().and_then(|mut daemon| daemon.ask_recorder(question));
            answer.map_err(source::of_daemon)
        }
        answer => answer.map_err(|error| Failure::no_such(error.to_string())),
    }
}

/// The events in this node's record; none if it cannot be read.
pub(crate) fn recorded(query: &Query) -> Vec<Occurrence> {
    match ask(&Question::Events(query.clone())) {
        Ok(Reply::Events(found)) => found.events,
        _ => Vec::new(),
    }
}

fn unexpected() -> Failure {
    source::of_daemon(DaemonError::Answer("it is for another question".to_owned()))
}

/// The cluster at a moment in the past.
#[derive(Debug)]
pub struct Past {
    /// Configuration and status, with that moment as the time to decide for.
    pub document: Element,
    /// The view of the node that recorded it.
    pub view: NodeView,
    /// The moment, in milliseconds since the epoch.
    pub at_ms: i64,
    /// The same in seconds.
    pub at_s: i64,
    since_ms: i64,
}

impl Past {
    /// Visits a time as people type it.
    ///
    /// # Errors
    /// It is no time, or not in the record.
    pub fn at(time: &str) -> Result<Self, Failure> {
        let now = jiff::ZonedDateTime::now();
        let at_ms = times::moment_ms(time, &now)?;
        if at_ms > now.timestamp().as_millisecond() {
            return Err(Failure::usage(format!(
                "{} is in the future",
                times::shown(at_ms)
            )));
        }
        if source::file_from_environment().is_some() {
            return Err(Failure::usage(
                "--at needs a running cluster, not a file: unset CIB_file and CIB_shadow",
            ));
        }
        let answer = ask(&Question::State(at_ms));
        let about = |f: Failure| {
            Failure::new(
                f.code,
                format!("cannot show {}: {}", times::shown(at_ms), f.text),
            )
        };
        let Reply::State(moment) = answer.map_err(about)? else {
            return Err(unexpected());
        };
        check_was_up(&moment.view.node, at_ms).map_err(about)?;
        let (document, at_s) = (
            source::parse(&moment.xml, "the record")?,
            at_ms.div_euclid(1_000),
        );
        Ok(Self {
            document: document.with_attr("execution-date", at_s.to_string()),
            view: moment.view,
            at_ms,
            at_s,
            since_ms: moment.since_ms,
        })
    }

    /// Says that this is not the present.
    pub fn headline(&self) -> String {
        let (at, since) = (times::shown(self.at_ms), times::shown(self.since_ms));
        format!(
            "THE PAST: {at}, as {} last recorded it at {since}. Advice is for that time.",
            self.view.node
        )
    }
}

/// The last state before a power failure of all nodes would pass for all of the time without power.
fn check_was_up(node: &str, at_ms: i64) -> Result<(), Failure> {
    let Reply::Events(found) = ask(&Question::Events(Query::of_nodes(at_ms)))? else {
        return Err(unexpected());
    };
    match found
        .events
        .iter()
        .find(|event| event.by == node)
        .map(|event| (event.at_ms, &event.what))
    {
        Some((
            booted_ms,
            What::Booted {
                last_sign_ms: Some(ms),
            },
        )) if ms + ledger::SIGN_EVERY_MS < at_ms => {
            let (from, until) = (times::shown(*ms), times::shown(booted_ms));
            Err(Failure::no_such(format!(
                "no node was recording: the last one, {node}, was down from about {from} until {until}"
            )))
        }
        _ => Ok(()),
    }
}

/// Which events are shown.
#[derive(Debug, Default)]
pub(crate) struct Filter {
    pub(crate) since_ms: i64,
    /// The names of a resource and its parts; empty: all.
    pub(crate) resources: Vec<String>,
    pub(crate) node: Option<String>,
}

impl Filter {
    fn wants(&self, event: &Occurrence) -> bool {
        let is_ours = |name: &str| {
            self.resources
                .iter()
                .any(|r| r == scheduler::base_name(name))
        };
        let is_part = |c: char| c.is_alphanumeric() || "-_.".contains(c);
        let texts = match &event.what {
            What::Request(record) => record.what.as_slice(),
            What::Operation(operation) => std::slice::from_ref(&operation.resource),
            _ => &[],
        };
        let names = || {
            let words = texts.iter().flat_map(|text| text.split(|c| !is_part(c)));
            words.chain(event.details.plan.iter().flat_map(PlannedChange::names))
        };
        let is_there = |node: &str| node_of(event) == node || names().any(|name| name == node);
        event.at_ms >= self.since_ms
            && (self.resources.is_empty() || names().any(is_ours))
            && self.node.as_deref().is_none_or(is_there)
    }
}

/// The node that an event happened to, or on.
fn node_of(event: &Occurrence) -> &str {
    match &event.what {
        What::Request(record) => &record.node,
        what => what.node().unwrap_or(&event.by),
    }
}

/// Events with their causes and the outages that they add up to.
#[derive(Debug)]
pub struct Story {
    events: Vec<Occurrence>,
    causes: Vec<Option<usize>>,
    /// The outages.
    pub ledger: Ledger,
    /// When the record begins.
    begins_ms: Option<i64>,
    /// What is missing otherwise.
    gaps: Vec<String>,
    /// Why the record could not be read.
    pub unreadable: Option<Failure>,
}

impl Story {
    /// The source that the environment selects. `None` if the daemon is down, for the record can be read all the same.
    ///
    /// # Errors
    /// There is neither a source nor a record.
    pub(crate) fn source() -> Result<Option<Source>, Failure> {
        let has_record = || ask(&Question::Events(Query::since(i64::MAX))).is_ok();
        match Source::from_environment() {
            Err(failure) if failure.code == exit::DISCONNECTED && has_record() => Ok(None),
            source => source.map(Some),
        }
    }

    /// Reads what can be known; the rest is named as missing. `view` is that of the source's document.
    pub fn read(query: &Query, source: Option<&mut Source>, view: Option<&View>) -> Self {
        let found = match &source {
            Some(Source::File(_)) => Err(Failure::no_such("a file has no flight recorder")),
            _ => ask(&Question::Events(query.clone())).and_then(|answer| match answer {
                Reply::Events(found) => Ok(found),
                _ => Err(unexpected()),
            }),
        };
        let (mut gaps, mut unreadable) = (Vec::new(), None);
        let mut daemon = source.and_then(|source| source.live().ok());
        let may_know = !found
            .as_ref()
            .is_err_and(|f| f.code == exit::INSUFFICIENT_PRIVILEGE);
        let mut remembered = daemon
            .as_deref_mut()
            .map_or_else(Vec::new, |d| remembered::by_cluster(d, may_know));
        let mut found = found.unwrap_or_else(|failure| {
            gaps.push(format!(
                "Only the last operations of each resource are known: {}.",
                failure.text
            ));
            let has_changes = remembered
                .iter()
                .any(|e| matches!(e.what, What::Request(_)));
            remembered.extend(
                view.filter(|_| !has_changes)
                    .and_then(remembered::last_change),
            );
            remembered.extend(view.map_or_else(Vec::new, remembered::operations));
            unreadable = Some(failure);
            Findings::default()
        });
        let damaged = found.damaged.iter().map(|file| file.display());
        gaps.extend(
            damaged.map(|file| format!("{file} is damaged; another node may have its events.")),
        );
        let state = daemon.as_deref_mut().and_then(|daemon| daemon.view().ok());
        if query.until_ms == i64::MAX
            && gaps.is_empty()
            && !state.as_ref().is_some_and(|s| s.quorate)
        {
            gaps.push(
                "This node has no quorum or no daemon, so other nodes may know of later events."
                    .to_owned(),
            );
        }
        remembered.retain(|e| {
            // The cluster remembers it by the clock of its day, which any of the steps may have ended.
            let (mut converted, mut steps_ms) = (e.clone(), found.steps_ms.iter().rev());
            while !is_among(&converted, &found.events) {
                let Some(by_ms) = steps_ms.next() else {
                    return (query.since_ms..=query.until_ms).contains(&e.at_ms);
                };
                converted.at_ms = converted.at_ms.saturating_add(*by_ms);
            }
            false
        });
        found.events.extend(remembered);
        found.events.sort_by_key(|event| event.at_ms);
        if let Some(daemon) = daemon {
            confirm_by_present_devices(&mut found.events, daemon);
        }
        let members = state.iter().flat_map(|state| &state.members);
        let lost: Vec<&str> = members
            .filter(|m| m.state == "lost")
            .map(|m| &*m.node)
            .collect();
        let causes = causes::of(&found.events);
        Self {
            ledger: ledger::of(&found.events, &causes, &lost),
            events: found.events,
            causes,
            begins_ms: found.begins_ms,
            gaps,
            unreadable,
        }
    }

    /// Whether the record has anything from before this time, read or not.
    pub fn reaches_before(&self, at_ms: i64) -> bool {
        self.begins_ms.is_some_and(|begins_ms| begins_ms < at_ms)
    }

    /// What is missing of the time since then.
    pub fn gaps(&self, since_ms: i64) -> Vec<String> {
        let begins = self.begins_ms.filter(|begins_ms| *begins_ms > since_ms);
        let begins = begins.map(|ms| format!("The record begins at {}.", times::shown(ms)));
        let dropped = self
            .events
            .iter()
            .filter(|e| e.at_ms >= since_ms && matches!(e.what, What::Dropped { .. }));
        let dropped = dropped.map(|e| {
            format!(
                "Events of {} are missing before {}.",
                e.by,
                times::shown(e.at_ms)
            )
        });
        begins
            .into_iter()
            .chain(dropped)
            .chain(self.gaps.clone())
            .collect()
    }

    /// What people and programs have done that readers act on, and when, in milliseconds since the epoch.
    pub fn done(&self) -> impl Iterator<Item = (i64, &Deed)> {
        let events = self.events.iter();
        events.filter_map(|event| Some((event.at_ms, event.details.deed.as_ref()?)))
    }

    /// What people and programs have done, other than changing the configuration: when, and its words. Programs read [`Self::done`].
    pub fn deeds(&self) -> impl Iterator<Item = (i64, &str)> {
        self.events.iter().filter_map(|event| match &event.what {
            What::Request(record) if record.kind == RecordKind::Done => {
                Some((event.at_ms, record.what.first()?.as_str()))
            }
            _ => None,
        })
    }

    /// An event in words.
    pub fn text(&self, at: usize) -> String {
        let line = self
            .events
            .get(at)
            .and_then(|event| line::of(event, &event.by));
        line.map_or_else(String::new, |line| one_line(&line.text, usize::MAX))
    }

    /// The wanted events, with their causes.
    pub(crate) fn timeline(&self, filter: &Filter) -> Timeline {
        let mut is_shown: Vec<bool> = self
            .events
            .iter()
            .map(|event| filter.wants(event))
            .collect();
        let wanted = self
            .causes
            .iter()
            .zip(&is_shown)
            .filter(|(_, is_wanted)| **is_wanted);
        let causes: std::collections::BTreeSet<usize> =
            wanted.filter_map(|(cause, _)| *cause).collect();
        for ((at, event), is_shown) in self.events.iter().enumerate().zip(&mut is_shown) {
            let is_step = matches!(event.what, What::Fenced(_))
                && self.cause(at).is_some_and(|c| causes.contains(&c));
            *is_shown |= event.at_ms >= filter.since_ms && (is_step || causes.contains(&at));
        }
        let downtimes = self.downtimes();
        let shown = is_shown
            .iter()
            .enumerate()
            .filter(|(at, is_shown)| **is_shown && !self.is_noise(*at));
        let events = shown
            .filter_map(|(at, _)| self.entry(at, downtimes.get(&at)))
            .collect();
        let gaps = self.gaps(filter.since_ms);
        Timeline {
            complete: gaps.is_empty(),
            gaps,
            events,
        }
    }

    /// The latest events since a time, this many.
    pub fn latest(&self, since_ms: i64, count: usize) -> Vec<Entry> {
        let mut events = self
            .timeline(&Filter {
                since_ms,
                ..Filter::default()
            })
            .events;
        events.drain(..events.len().saturating_sub(count));
        events
    }

    fn cause(&self, at: usize) -> Option<usize> {
        self.causes.get(at).copied().flatten()
    }

    /// For each event that ended an outage, what to say about it.
    fn downtimes(&self) -> BTreeMap<usize, String> {
        let mut all = BTreeMap::new();
        for ((_, role), account) in &self.ledger {
            let lacking = if *role == Role::Promoted {
                "no promoted instance"
            } else {
                "down"
            };
            for outage in &account.outages {
                let suffix = |(end_ms, at)| {
                    (
                        at,
                        format!(
                            "; {lacking} for up to {}",
                            span(end_ms - outage.earliest_ms)
                        ),
                    )
                };
                all.extend(outage.end.map(suffix));
            }
        }
        all
    }

    /// The events after one, or before it, within so many milliseconds.
    fn near(&self, at: usize, within_ms: i64, after: bool) -> &[Occurrence] {
        let (before, rest) = self.events.split_at(at.min(self.events.len()));
        let Some((event, later)) = rest.split_first() else {
            return &[];
        };
        match after {
            true => {
                later
                    .split_at(later.partition_point(|e| e.at_ms - event.at_ms <= within_ms))
                    .0
            }
            false => {
                before
                    .split_at(before.partition_point(|e| event.at_ms - e.at_ms > within_ms))
                    .1
            }
        }
    }

    /// Whether an event would only mislead, or is told as part of another.
    fn is_noise(&self, at: usize) -> bool {
        let Some(event) = self.events.get(at) else {
            return true;
        };
        match &event.what {
            What::Lost { node, .. } => {
                let [before, after] = [false, true].map(|after| self.near(at, TOGETHER_MS, after));
                let is_repeated = self
                    .cause(at)
                    .and_then(|c| self.events.get(c))
                    .is_some_and(|first| is_same_loss(first, event));
                let leaves =
                    |e: &Occurrence| matches!(&e.what, What::Left { node: left } if left == node);
                is_repeated || before.iter().chain(after).any(leaves)
            }
            What::Quorum { has } => {
                let is_own = |e: &&Occurrence| {
                    e.by == event.by && matches!(e.what, What::Quorum { .. } | What::Operation(_))
                };
                let mut own = self.near(at, BLIP_MS, !has).iter().filter(is_own);
                let nearest = if *has { own.next_back() } else { own.next() };
                nearest.is_some_and(|e| e.what == What::Quorum { has: !has })
            }
            What::Decided { .. } => self.only_probes(at, &event.details.plan),
            _ => false,
        }
    }

    /// Whether a decision has come to nothing but probes. After a clean-up, the scheduler plans to start what still runs.
    fn only_probes(&self, at: usize, plan: &[PlannedChange]) -> bool {
        let forgets = |e: &Occurrence| matches!(e.details.deed, Some(Deed::Cleanup { .. }));
        let runs_already = |resource: &str| {
            // The start may be planned for another node than the one on which it runs.
            let mut nodes = std::collections::BTreeSet::new();
            let mut earlier = self.events.iter().take(at).rev();
            earlier.any(|e| match &e.what {
                What::Operation(o) if o.resource == resource && nodes.insert(&e.by) => {
                    o.role.is_some() && !o.has_failed()
                }
                _ => false,
            })
        };
        let acts = |(event, cause): (&Occurrence, &Option<usize>)| {
            *cause == Some(at) && matches!(&event.what, What::Operation(o) if !o.is_check())
        };
        let [before, after] = [false, true].map(|after| self.near(at, BLIP_MS, after));
        before.iter().chain(after).any(forgets)
            && plan
                .iter()
                .any(|change| change.action == ChangeAction::Start && runs_already(&change.subject))
            && !self.events.iter().zip(&self.causes).any(acts)
    }

    fn entry(&self, at: usize, downtime: Option<&String>) -> Option<Entry> {
        let event = self.events.get(at)?;
        let line = line::of(event, &self.seen_by(at, event).join(" and "))?;
        // Reasons and names come from users and agents, who must not be able to add a line.
        let tamed = |text: &String| one_line(text, usize::MAX);
        let mut entry = Entry {
            id: at,
            time: times::shown(event.at_ms),
            at_ms: event.at_ms,
            kind: line.kind.to_owned(),
            text: tamed(&(line.text + downtime.map_or("", String::as_str))),
            tone: line.tone,
            node: node_of(event).to_owned(),
            cause: self.cause(at).and_then(|cause| self.as_cause(cause)),
            ..Entry::default()
        };
        match &event.what {
            What::Request(record) => {
                let (user, tool) = record.user_and_tool();
                entry.by = Some(Author {
                    user: user.to_owned(),
                    tool: tool.to_owned(),
                    node: record.node.to_string(),
                });
                entry.details.clone_from(&record.what);
            }
            What::Decided { changes, .. } => entry.details.clone_from(changes),
            What::Operation(operation) => {
                entry.output = operation
                    .failure
                    .iter()
                    .flat_map(|f| &f.output)
                    .map(tamed)
                    .collect();
            }
            _ => {}
        }
        Some(entry)
    }

    /// The nodes that report an event.
    fn seen_by<'s>(&'s self, at: usize, event: &'s Occurrence) -> Vec<&'s str> {
        let later = match event.what {
            What::Lost { .. } => self.near(at, TOGETHER_MS, true),
            _ => &[],
        };
        let others = later.iter().filter(|other| is_same_loss(event, other));
        [event].into_iter().chain(others).map(|e| &*e.by).collect()
    }

    fn as_cause(&self, at: usize) -> Option<Cause> {
        let time = times::shown(self.events.get(at)?.at_ms);
        Some(Cause {
            id: at,
            clock: time.get(11..19)?.to_owned(),
            text: self.text(at),
        })
    }
}

/// The cluster's own memory and old stored events hold only the grade of a fencing. The kinds that its devices
/// have now are the best guess at what it has shown.
fn confirm_by_present_devices(events: &mut [Occurrence], daemon: &mut Daemon) {
    let mut document = None;
    for event in events {
        if let What::Fenced(fenced) = &event.what
            && fenced.result.is_ok()
            && event.details.confirmation.is_none()
            && let Some(cib) = document.get_or_insert_with(|| daemon.document().ok())
        {
            event.details.confirmation = fenced.confirmation(cib);
        }
    }
}

/// Whether two nodes report the loss of the same third one.
fn is_same_loss(one: &Occurrence, other: &Occurrence) -> bool {
    match (&one.what, &other.what) {
        (What::Lost { node, .. }, What::Lost { node: same, .. }) => {
            node == same && one.by != other.by
        }
        _ => false,
    }
}

/// Whether the record has something that the cluster remembers. `recorded` is in the order of time.
fn is_among(event: &Occurrence, recorded: &[Occurrence]) -> bool {
    let first = recorded.partition_point(|e| e.at_ms < event.at_ms - SAME_MS);
    let mut near = recorded
        .iter()
        .skip(first)
        .take_while(|e| e.at_ms <= event.at_ms + SAME_MS);
    near.any(|e| match (&e.what, &event.what) {
        (What::Fenced(one), What::Fenced(other)) => {
            (&one.node, &one.result) == (&other.node, &other.result)
        }
        (What::Resumed { origin, .. }, What::Resumed { origin: same, .. }) => origin == same,
        (one, other) => one == other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_of_a_reason_are_not_taken_for_names() {
        let what = What::Decided {
            transition: 1,
            changes: vec!["Stop db:0 ( beta ) due to node availability".to_owned()],
            more: 0,
        };
        let event = Occurrence::from_words(0, "alpha".to_owned(), what);
        let is_shown = |resource: &str, node: &str| {
            let (resources, node) = (vec![resource.to_owned()], Some(node.to_owned()));
            Filter {
                since_ms: 0,
                resources,
                node,
            }
            .wants(&event)
        };
        assert!(is_shown("db", "beta"));
        assert!(!is_shown("availability", "beta") && !is_shown("db", "node"));
    }
}
