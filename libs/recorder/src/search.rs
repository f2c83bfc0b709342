//! Finds events in a record.

use crate::{
    Occurrence, ReadError,
    causes::{LATE_MS, SOON_MS},
    line::{self, Kind, Line},
    segment::{self, Segment},
    steps, store,
};
use memchr::memmem::Finder;
use serde::{Deserialize, Serialize};
use std::{
    num::NonZero,
    path::{Path, PathBuf},
    thread,
};

/// The most files that are read at the same time.
const READERS: usize = 4;

/// Which events are wanted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query {
    /// From when, in milliseconds since the epoch.
    pub since_ms: i64,
    /// Until when.
    pub until_ms: i64,
    /// Only events that mention one of these resources, and those that may explain them. Empty: all events.
    pub resources: Vec<String>,
    /// Leave out what happened to resources, except to those named.
    #[serde(default)]
    pub nodes_only: bool,
    /// Only the latest events, this many.
    pub limit: usize,
}

impl Query {
    /// All events since a time.
    #[must_use]
    pub fn since(since_ms: i64) -> Self {
        Self {
            since_ms,
            until_ms: i64::MAX,
            resources: Vec::new(),
            nodes_only: false,
            limit: usize::MAX,
        }
    }

    /// What happened to nodes since a time.
    #[must_use]
    pub fn of_nodes(since_ms: i64) -> Self {
        Self {
            nodes_only: true,
            ..Self::since(since_ms)
        }
    }

    /// Every [deed](crate::Deed) in the record, and what happened to nodes.
    #[must_use]
    pub fn of_deeds() -> Self {
        Self {
            // A name is searched for in the text of a line, and so can be the kind of record that a deed is.
            resources: vec![r#""kind":"Done""#.to_owned()],
            ..Self::since(i64::MIN)
        }
    }

    fn wants_all(&self) -> bool {
        self.resources.is_empty() && !self.nodes_only
    }
}

/// The result of a search.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Findings {
    /// The events, oldest first.
    pub events: Vec<Occurrence>,
    /// Nothing before this time was searched: the record begins there, or the limit was reached.
    pub begins_ms: Option<i64>,
    /// Files that could not be read.
    pub damaged: Vec<PathBuf>,
    /// By how much the cluster's clock was set, oldest first. The times of earlier events are converted accordingly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps_ms: Vec<i64>,
}

/// Searches the events in a directory.
///
/// # Errors
/// The directory cannot be read.
pub fn find(directory: &Path, query: &Query) -> Result<Findings, ReadError> {
    let (open, mut sealed) = segment::snapshot(directory)?;
    let mut damaged = Vec::from_iter(open.damaged_file(directory));
    let (mut open, mut steps_ms) = (open.lines, Vec::new());
    if let Some(from_ms) = reach_of_steps(&open, &sealed, query) {
        // Which lines are of the period is known only after all that may be have been converted together.
        let (mut all, mut lines) = (Vec::new(), Vec::new());
        for segment in sealed.extract_if(.., |segment| segment.overlaps(from_ms, i64::MAX)) {
            match segment.read(&mut lines) {
                Ok(()) => all.extend_from_slice(&lines),
                Err(_) => damaged.push(segment.path),
            }
        }
        all.extend(open);
        open = steps::converted(&all);
        let marks = line::all(&open).filter_map(|line| steps::of(&line));
        steps_ms.extend(marks.filter(|step| step.leads).map(|step| step.by_ms));
    }
    let beginnings = sealed.iter().filter_map(|s| s.header.as_ref());
    let beginnings = beginnings.map(|header| header.from_ms);
    let begins_ms = beginnings.chain(line::all(&open).map(|l| l.at_ms)).min();
    sealed.retain(|segment| segment.overlaps(query.since_ms, query.until_ms));
    sealed.sort_by_key(|s| std::cmp::Reverse(s.header.as_ref().map(|h| h.to_ms)));
    let mut sieve = Sieve::new(query);
    sieve.sift(&open, None);
    let mut sieves = vec![sieve];
    sieves.extend(sift_all(&sealed, query));
    let causes = causes_in_other_files(&sieves, &open, &sealed);
    let mut events = parse(sieves.iter().map(|sieve| &*sieve.kept).chain([&*causes]));
    let excess = events.len().saturating_sub(query.limit);
    let is_cut = excess > 0 || sieves.iter().any(Sieve::is_full);
    events.drain(..excess);
    damaged.extend(sieves.into_iter().flat_map(|s| s.damaged));
    Ok(Findings {
        begins_ms: match events.first() {
            Some(first) if is_cut => Some(first.at_ms),
            _ => begins_ms,
        },
        events,
        damaged,
        steps_ms,
    })
}

/// If a step of the clock can move lines into or out of the period: the earliest time that such a line may bear.
fn reach_of_steps(open: &[u8], sealed: &[Segment], query: &Query) -> Option<i64> {
    let headers = sealed.iter().filter_map(|segment| segment.header.as_ref());
    let steps = headers.flat_map(|header| header.steps_ms.iter().copied());
    let steps: Vec<(i64, i64)> = steps.chain(segment::steps_ms(open)).collect();
    let sum = |part: fn(i64) -> i64| {
        steps
            .iter()
            .map(|(_, by_ms)| part(*by_ms))
            .fold(0, i64::saturating_add)
    };
    let (forward_ms, back_ms) = (sum(|ms| ms.max(0)), sum(|ms| ms.min(0)));
    let last_ms = steps.iter().map(|(at_ms, _)| *at_ms).max()?;
    (last_ms.saturating_sub(back_ms) >= query.since_ms)
        .then(|| query.since_ms.saturating_sub(forward_ms))
}

/// Reads the files on several processors, newest first.
fn sift_all<'q>(segments: &[Segment], query: &'q Query) -> Vec<Sieve<'q>> {
    let count = thread::available_parallelism().map_or(1, NonZero::get);
    let count = count.min(READERS).min(segments.len());
    let share = move |first: usize| {
        let (mut sieve, mut lines) = (Sieve::new(query), Vec::new());
        for segment in segments.iter().skip(first).step_by(count) {
            match segment.read(&mut lines) {
                Ok(()) => sieve.sift(&lines, Some(segment.number)),
                Err(_) => sieve.damaged.push(segment.path.clone()),
            }
            if sieve.is_full() {
                break;
            }
        }
        sieve
    };
    thread::scope(|scope| {
        let start = |first| thread::Builder::new().spawn_scoped(scope, move || share(first));
        let readers: Vec<_> = (0..count).map(start).collect();
        let done = readers.into_iter().map(|reader| reader.ok()?.join().ok());
        let done = done.enumerate();
        done.map(|(first, sieve)| sieve.unwrap_or_else(|| share(first)))
            .collect()
    })
}

/// Finds the possible causes of decisions that are not in the same file: one was sealed in between, or lines arrived late.
fn causes_in_other_files(sieves: &[Sieve<'_>], open: &[u8], sealed: &[Segment]) -> Vec<u8> {
    let decisions = sieves.iter().flat_map(|sieve| &sieve.decisions);
    let (mut causes, mut lines) = (Vec::new(), Vec::new());
    let all_ms = decisions.clone().map(|(at_ms, _)| *at_ms).collect();
    add_causes(&mut causes, open, all_ms);
    for segment in sealed {
        let near = decisions.clone().filter(|(at_ms, file)| {
            *file != Some(segment.number)
                && segment.overlaps(at_ms.saturating_sub(SOON_MS), at_ms.saturating_add(LATE_MS))
        });
        let near_ms: Vec<i64> = near.map(|(at_ms, _)| *at_ms).collect();
        if !near_ms.is_empty() && segment.read(&mut lines).is_ok() {
            add_causes(&mut causes, &lines, near_ms);
        }
    }
    causes
}

/// Copies the lines that may have led to a decision at one of these times.
fn add_causes(to: &mut Vec<u8>, lines: &[u8], mut decided_ms: Vec<i64>) {
    if decided_ms.is_empty() {
        return;
    }
    decided_ms.sort_unstable();
    let is_near = |line: &Line<'_>| {
        let next = decided_ms.partition_point(|ms| *ms < line.at_ms.saturating_sub(LATE_MS));
        let next_ms = decided_ms.get(next);
        next_ms.is_some_and(|ms| *ms <= line.at_ms.saturating_add(SOON_MS))
    };
    let causes = line::split(lines).filter(|text| Kind::Cause.is_of(text));
    for line in causes.filter_map(Line::parse).filter(is_near) {
        to.extend_from_slice(line.text);
    }
}

/// Parses lines into events, each once and in the order of time.
fn parse<'t>(texts: impl Iterator<Item = &'t [u8]>) -> Vec<Occurrence> {
    let mut lines: Vec<Line<'_>> = texts.flat_map(line::all).collect();
    lines.sort_by_key(|line| (line.at_ms, line.tape, line.number));
    lines.dedup_by_key(|line| (line.tape, line.number));
    lines.iter().filter_map(store::read).collect()
}

/// Collects the lines that a query may want, without parsing their JSON.
struct Sieve<'q> {
    query: &'q Query,
    names: Vec<Finder<'q>>,
    kept: Vec<u8>,
    count: usize,
    /// The wanted decisions whose causes may not be wanted by themselves: when each was made, and its sealed file.
    decisions: Vec<(i64, Option<u64>)>,
    damaged: Vec<PathBuf>,
}

impl<'q> Sieve<'q> {
    fn new(query: &'q Query) -> Self {
        Self {
            query,
            names: query.resources.iter().map(Finder::new).collect(),
            kept: Vec::new(),
            count: 0,
            decisions: Vec::new(),
            damaged: Vec::new(),
        }
    }

    fn is_full(&self) -> bool {
        self.count > self.query.limit
    }

    fn sift(&mut self, lines: &[u8], file: Option<u64>) {
        let mentions = self.names.iter().flat_map(|name| name.find_iter(lines));
        let mut mentions: Vec<usize> = mentions.collect();
        mentions.sort_unstable();
        let (mut mentions, mut end) = (mentions.into_iter().peekable(), 0);
        let period = self.query.since_ms..=self.query.until_ms;
        let (wants_all, mut decided_ms) = (self.query.wants_all(), Vec::new());
        for text in line::split(lines) {
            end += text.len();
            let mut is_wanted = wants_all || Kind::Cluster.is_of(text);
            while mentions.next_if(|at| *at < end).is_some() {
                is_wanted = true;
            }
            if is_wanted
                && let Some(line) = Line::parse(text)
                && period.contains(&line.at_ms)
            {
                self.kept.extend_from_slice(text);
                self.count += 1;
                if !wants_all && line.json.starts_with(b"{\"decided\"") {
                    decided_ms.push(line.at_ms);
                }
            }
        }
        self.decisions
            .extend(decided_ms.iter().map(|ms| (*ms, file)));
        add_causes(&mut self.kept, lines, decided_ms);
    }
}
