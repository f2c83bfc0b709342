//! Finds events in a record.

use crate::{
    Event, ReadError,
    line::{self, Kind, Line},
    segment::{self, Segment},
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
            limit: usize::MAX,
        }
    }

    /// What happened to nodes since a time.
    #[must_use]
    pub fn of_nodes(since_ms: i64) -> Self {
        Self {
            // JSON never contains this character.
            resources: vec!["\0".to_owned()],
            ..Self::since(since_ms)
        }
    }
}

/// The result of a search.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Found {
    /// The events, oldest first.
    pub events: Vec<Event>,
    /// Nothing before this time was searched: the record begins there, or the limit was reached.
    pub begins_ms: Option<i64>,
    /// Files that could not be read.
    pub damaged: Vec<PathBuf>,
}

/// Searches the events in a directory.
///
/// # Errors
/// The directory cannot be read.
pub fn events(directory: &Path, query: &Query) -> Result<Found, ReadError> {
    let (open, mut sealed) = segment::snapshot(directory)?;
    let beginnings = sealed.iter().filter_map(|s| s.header.as_ref());
    let beginnings = beginnings.map(|header| header.from_ms);
    let begins_ms = beginnings.chain(line::all(&open).map(|l| l.at_ms)).min();
    sealed.retain(|segment| segment.overlaps(query.since_ms, query.until_ms));
    sealed.sort_by_key(|s| std::cmp::Reverse(s.header.as_ref().map(|h| h.to_ms)));
    let mut sieve = Sieve::new(query);
    sieve.sift(&open);
    let mut sieves = vec![sieve];
    sieves.extend(sift_all(&sealed, query));
    let mut events = parse(&sieves);
    let excess = events.len().saturating_sub(query.limit);
    let is_cut = excess > 0 || sieves.iter().any(Sieve::is_full);
    events.drain(..excess);
    Ok(Found {
        begins_ms: match events.first() {
            Some(first) if is_cut => Some(first.at_ms),
            _ => begins_ms,
        },
        events,
        damaged: sieves.into_iter().flat_map(|s| s.damaged).collect(),
    })
}

/// Reads the files on several processors, newest first.
fn sift_all<'q>(segments: &[Segment], query: &'q Query) -> Vec<Sieve<'q>> {
    let count = thread::available_parallelism().map_or(1, NonZero::get);
    let count = count.min(READERS).min(segments.len());
    let share = move |first: usize| {
        let (mut sieve, mut lines) = (Sieve::new(query), Vec::new());
        for segment in segments.iter().skip(first).step_by(count) {
            match segment.read(&mut lines) {
                Ok(()) => sieve.sift(&lines),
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

/// Parses the lines that were kept, and the possible causes near them.
fn parse(sieves: &[Sieve<'_>]) -> Vec<Event> {
    let mut lines: Vec<Line<'_>> = sieves.iter().flat_map(|s| line::all(&s.kept)).collect();
    let decisions = lines.iter().filter(|l| l.json.starts_with(b"{\"decided\""));
    let mut decided_ms: Vec<i64> = decisions.map(|line| line.at_ms).collect();
    decided_ms.sort_unstable();
    let is_near = |line: &Line<'_>| {
        let next = decided_ms.partition_point(|ms| *ms < line.at_ms - crate::causes::LATE_MS);
        let next_ms = decided_ms.get(next);
        next_ms.is_some_and(|ms| *ms <= line.at_ms + crate::causes::SOON_MS)
    };
    let causes = sieves.iter().flat_map(|sieve| line::all(&sieve.causes));
    lines.extend(causes.filter(is_near));
    lines.sort_by_key(|line| (line.at_ms, line.tape, line.number));
    lines.dedup_by_key(|line| (line.tape, line.number));
    let events = lines.iter().filter_map(|line| {
        Some(Event {
            at_ms: line.at_ms,
            by: line.node().to_owned(),
            what: serde_json::from_slice(line.json).ok()?,
        })
    });
    events.collect()
}

/// Collects the lines that a query may want, without parsing their JSON.
struct Sieve<'q> {
    query: &'q Query,
    names: Vec<Finder<'q>>,
    kept: Vec<u8>,
    count: usize,
    /// Lines that matter only if a decision about a wanted resource followed.
    causes: Vec<u8>,
    damaged: Vec<PathBuf>,
}

impl<'q> Sieve<'q> {
    fn new(query: &'q Query) -> Self {
        Self {
            query,
            names: query.resources.iter().map(Finder::new).collect(),
            kept: Vec::new(),
            count: 0,
            causes: Vec::new(),
            damaged: Vec::new(),
        }
    }

    fn is_full(&self) -> bool {
        self.count > self.query.limit
    }

    fn sift(&mut self, lines: &[u8]) {
        let mentions = self.names.iter().flat_map(|name| name.find_iter(lines));
        let mut mentions: Vec<usize> = mentions.collect();
        mentions.sort_unstable();
        let (mut mentions, mut end) = (mentions.into_iter().peekable(), 0);
        let period = self.query.since_ms..=self.query.until_ms;
        for text in line::split(lines) {
            end += text.len();
            let mut is_wanted = self.names.is_empty() || Kind::Cluster.is_of(text);
            while mentions.next_if(|at| *at < end).is_some() {
                is_wanted = true;
            }
            if is_wanted && Line::parse(text).is_some_and(|line| period.contains(&line.at_ms)) {
                self.kept.extend_from_slice(text);
                self.count += 1;
            } else if !is_wanted && Kind::Cause.is_of(text) {
                self.causes.extend_from_slice(text);
            }
        }
    }
}
