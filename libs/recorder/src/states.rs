//! What the cluster looked like at any moment: the document and the daemon's view, each time that they change.
//!
//! The coordinator records them, and so does any node that has no quorum. Most are stored as a patch of the one before.

use crate::{
    ReadError,
    line::{self, Kind, Line},
    segment::{self, Segment},
    steps::{self, Stamp},
    store::Holdings,
};
use cib::{
    Element, Version,
    patch::{self, Style},
};
use protocol::view::NodeView;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, path::Path};

/// A whole state is written again once the patches since the last one are this many times its size.
const PATCHES_PER_WHOLE: usize = 4;

/// A state as it is stored.
#[derive(Debug, Serialize, Deserialize)]
struct Frame {
    /// Written by a coordinator with a quorum. It comes first, so that it can be seen without parsing ([`LEADS`]).
    leads: bool,
    version: (u32, u32, u32),
    view: NodeView,
    /// The document, or the patch; empty if only the view has changed.
    xml: String,
}

const LEADS: &[u8] = b"{\"leads\":true";

/// The cluster at one moment, as one node saw it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Moment {
    /// When it had come to look like this, in milliseconds since the epoch.
    pub since_ms: i64,
    /// The view of that node's daemon.
    pub view: NodeView,
    /// Configuration and status.
    pub xml: String,
}

/// Whether the node with this view coordinates and has a quorum.
#[must_use]
pub fn leads(view: &NodeView) -> bool {
    view.quorate && view.coordinator.as_deref() == Some(&*view.node)
}

/// Turns the states of one tape into lines.
#[derive(Debug, Default)]
pub struct Writer {
    last: Option<Element>,
    /// The size of the patches that may still follow the last whole state.
    room: usize,
}

impl Writer {
    /// Returns the line with this number on this tape. If it cannot be stored, the next needs a new writer.
    pub fn line(
        &mut self,
        place: (&str, u64),
        at_ms: i64,
        document: Element,
        view: NodeView,
    ) -> Vec<u8> {
        let (kind, xml) = match self.last.as_ref().filter(|_| self.room > 0) {
            Some(last) => {
                let patch = patch::diff(last, &document, Style::UNVERSIONED);
                let xml = patch.as_ref().map(Element::to_xml_compact);
                (Kind::Change, xml.unwrap_or_default())
            }
            None => (Kind::Whole, document.to_xml_compact()),
        };
        let version = Version::of(&document);
        let frame = Frame {
            leads: leads(&view),
            version: (version.admin_epoch, version.epoch, version.num_updates),
            view,
            xml,
        };
        let mut text = Vec::new();
        line::write(&mut text, kind, at_ms, place, &frame);
        self.room = match kind {
            Kind::Whole => text.len() * PATCHES_PER_WHOLE,
            _ => self.room.saturating_sub(text.len()),
        };
        self.last = Some(document);
        text
    }
}

/// Where a frame is, and what is known of it without parsing.
#[derive(Clone, Copy, Debug)]
struct Mark {
    at_ms: i64,
    leads: bool,
    is_whole: bool,
    /// The index of its file; the open one comes after the sealed ones.
    file: usize,
}

/// The frames of each tape by their numbers.
type Marks = BTreeMap<String, BTreeMap<u64, Mark>>;

/// The files of a record.
struct Files {
    open: Vec<u8>,
    sealed: Vec<Segment>,
}

impl Files {
    /// Visits the lines of a file. A damaged one has none.
    fn each(&self, file: usize, visit: impl FnMut(Line<'_>)) {
        let mut lines = Vec::new();
        match self.sealed.get(file).map(|s| s.read(&mut lines)) {
            Some(Ok(())) => line::all(&lines).for_each(visit),
            Some(Err(_)) => {}
            None => line::all(&self.open).for_each(visit),
        }
    }

    fn marks(&self) -> Marks {
        let mut found = Vec::new();
        let mut held = Holdings::default();
        for file in 0..=self.sealed.len() {
            self.each(file, |line| {
                let mark = Mark {
                    at_ms: line.at_ms,
                    leads: line.json.starts_with(LEADS),
                    is_whole: Kind::Whole.is_of(line.text),
                    file,
                };
                if line.number > held.last(line.tape) {
                    held.note(line.tape, line.number);
                    found.push((line.tape.to_owned(), line.number, mark, steps::of(&line)));
                }
            });
        }
        let stamps = found.iter().map(|(tape, number, mark, step)| Stamp {
            tape,
            number: *number,
            at_ms: mark.at_ms,
            step: *step,
        });
        let mut stamps: Vec<Stamp<'_>> = stamps.collect();
        steps::convert(&mut stamps);
        let mut marks = Marks::new();
        for ((tape, number, mark, step), Stamp { at_ms, .. }) in found.iter().zip(stamps) {
            if step.is_none() {
                let tape = marks.entry(tape.clone()).or_default();
                tape.insert(*number, Mark { at_ms, ..*mark });
            }
        }
        marks
    }
}

/// Returns the state at a time, in milliseconds since the epoch.
///
/// # Errors
/// The directory cannot be read, or that state is not in it.
pub fn at(directory: &Path, at_ms: i64) -> Result<Moment, ReadError> {
    let (open, sealed) = segment::snapshot(directory)?;
    let files = Files {
        open: open.lines,
        sealed,
    };
    let marks = files.marks();
    let wholes = marks.values().flat_map(BTreeMap::values);
    let oldest_ms = wholes.filter(|m| m.is_whole).map(|m| m.at_ms).min();
    let found = choose(&marks, at_ms).filter(|_| oldest_ms.is_some_and(|ms| ms <= at_ms));
    let (tape, number) = found.ok_or(ReadError::TooEarly { oldest_ms })?;
    let frames = marks.get(tape).and_then(|m| chain(&files, tape, m, number));
    let (since_ms, frames) = frames.ok_or(ReadError::Incomplete)?;
    replay(frames, since_ms).ok_or(ReadError::Incomplete)
}

/// Chooses whose view counts: that of the last coordinator, unless it had died or lost its quorum. Then the latest.
fn choose(marks: &Marks, at_ms: i64) -> Option<(&str, u64)> {
    let all = marks.iter().flat_map(|(tape, marks)| {
        let before = marks.iter().filter(|(_, mark)| mark.at_ms <= at_ms);
        before.map(move |(number, mark)| (mark.at_ms, tape.as_str(), *number, mark.leads))
    });
    let goes_on = |(_, tape, number, _): &(i64, &str, u64, bool)| {
        let next = marks
            .get(*tape)
            .and_then(|marks| marks.range(number + 1..).next());
        next.is_some_and(|(_, next)| next.at_ms > at_ms)
    };
    let leading = all.clone().filter(|(.., leads)| *leads).max();
    let (_, tape, number, _) = leading.filter(goes_on).or_else(|| all.max())?;
    Some((tape, number))
}

/// The time of frame `last`, and the frames from the whole one before it.
fn chain(
    files: &Files,
    tape: &str,
    marks: &BTreeMap<u64, Mark>,
    last: u64,
) -> Option<(i64, Vec<Frame>)> {
    let (first, _) = marks.range(..=last).rfind(|(_, mark)| mark.is_whole)?;
    let numbers = *first..=last;
    let mut places: Vec<usize> = marks.range(numbers.clone()).map(|(_, m)| m.file).collect();
    places.dedup();
    let mut frames = BTreeMap::new();
    for file in places {
        files.each(file, |line| {
            if line.tape == tape && numbers.contains(&line.number) {
                frames.insert(line.number, serde_json::from_slice(line.json).ok());
            }
        });
    }
    let frames: Option<Vec<Frame>> = numbers.map(|number| frames.remove(&number)?).collect();
    Some((marks.get(&last)?.at_ms, frames?))
}

fn replay(mut frames: Vec<Frame>, since_ms: i64) -> Option<Moment> {
    let (whole, changes) = frames.split_first()?;
    let mut document = Element::parse(&whole.xml).ok()?;
    for frame in changes.iter().filter(|frame| !frame.xml.is_empty()) {
        document = patch::apply_unversioned(&document, &Element::parse(&frame.xml).ok()?).ok()?;
    }
    let last = frames.pop()?;
    let (admin_epoch, epoch, num_updates) = last.version;
    let version = Version {
        admin_epoch,
        epoch,
        num_updates,
    };
    version.write_to(&mut document);
    Some(Moment {
        since_ms,
        view: last.view,
        xml: document.to_xml_compact(),
    })
}
