//! A node's copy of all tapes, within a limit of disk space.
//!
//! A tape is what one run of one daemon has written. Its lines are numbered and always passed on in order, so one number per
//! tape says what a node has ([`Holdings`]), and copies can be merged in any order without a quorum.

use crate::{
    checksum,
    event::{Details, Occurrence, Operation, What},
    line::{self, Kind, Line},
    segment::{self, DAMAGED, NEW, OPEN, Open, Segment},
    stored::StoredEvent,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, VecDeque},
    fs::{self, DirBuilder, File},
    io,
    ops::Range,
    os::unix::fs::{DirBuilderExt as _, FileExt as _},
    path::{Path, PathBuf},
};

/// The open file is sealed at this size, or at an eighth of the limit.
const SEAL_BYTES: u64 = 1024 * 1024;

/// Files take disk space in blocks of this size.
const BLOCK_BYTES: u64 = 4096;

/// For each tape, the number of the last line that a node has, or has had.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holdings(pub BTreeMap<String, u64>);

impl Holdings {
    /// The number of the last line of a tape; 0 if there is none.
    #[must_use]
    pub fn last(&self, tape: &str) -> u64 {
        self.0.get(tape).copied().unwrap_or(0)
    }

    /// Adds a line and those before it.
    pub fn note(&mut self, tape: &str, number: u64) {
        match self.0.get_mut(tape) {
            Some(last) => *last = number.max(*last),
            None => drop(self.0.insert(tape.to_owned(), number)),
        }
    }

    /// Adds everything that `other` holds.
    pub fn merge(&mut self, other: &Self) {
        for (tape, number) in &other.0 {
            self.note(tape, *number);
        }
    }
}

/// Appends an event to `lines`, as the line with this number on this tape.
///
/// The details become one more field of the event, which readers that do not know it skip. So an event without named fields
/// cannot have any.
pub fn write(lines: &mut Vec<u8>, place: (&str, u64), at_ms: i64, what: &What, details: &Details) {
    let kind = match what {
        What::Operation(Operation { failure: None, .. })
        | What::Decided { .. }
        | What::Running(_) => Kind::Routine,
        What::Operation(_) | What::Request(_) => Kind::Cause,
        _ => Kind::Cluster,
    };
    if details.is_empty() {
        return line::write(lines, kind, at_ms, place, what);
    }
    let mut event = json!(what);
    let fields = event
        .as_object_mut()
        .and_then(|one| one.values_mut().next());
    if let Some(Value::Object(fields)) = fields {
        fields.insert("details".to_owned(), json!(details));
    }
    line::write(lines, kind, at_ms, place, &event);
}

/// Appends the line of an event that has no details.
pub fn write_event(lines: &mut Vec<u8>, place: (&str, u64), at_ms: i64, what: &What) {
    write(lines, place, at_ms, what, &Details::default());
}

/// Reads the event of a line. `None` if it is damaged or of an unknown kind. Details that cannot be read count as missing.
pub(crate) fn read(line: &Line<'_>) -> Option<Occurrence> {
    #[derive(Deserialize)]
    struct Fields {
        details: Details,
    }
    let has_details = memchr::memmem::find(line.json, b"\"details\":").is_some();
    let fields =
        has_details.then(|| serde_json::from_slice::<BTreeMap<&str, Fields>>(line.json).ok());
    let fields = fields.flatten().and_then(|one| one.into_values().next());
    let event = StoredEvent {
        at_ms: line.at_ms,
        by: line.node().to_owned(),
        what: serde_json::from_slice(line.json).ok()?,
        details: fields.map(|fields| fields.details),
    };
    Some(event.into())
}

/// The lines of many tapes in one directory. Only one may be open on it at a time.
#[derive(Debug)]
pub struct Store {
    directory: PathBuf,
    limit_bytes: u64,
    sealed: VecDeque<Segment>,
    holdings: Holdings,
    file: File,
    /// The size of the open file, which has checksums too.
    file_bytes: u64,
    /// The entries of the open file.
    open: Vec<u8>,
    /// For each tape, the number and the place of its lines in `open`.
    places: BTreeMap<String, Vec<(u64, Range<usize>)>>,
}

impl Store {
    /// Opens or creates the store. What a crash has left of a last line is dropped, and so are damaged lines.
    ///
    /// # Errors
    /// The directory cannot be read or written.
    pub fn open(directory: &Path, limit_bytes: u64) -> io::Result<Self> {
        let mut builder = DirBuilder::new();
        builder.recursive(true).mode(0o700).create(directory)?;
        let sealed = segment::list(directory)?;
        let mut holdings = Holdings::default();
        for header in sealed.iter().filter_map(|segment| segment.header.as_ref()) {
            holdings.merge(&header.holdings);
        }
        let left = Open::read(directory)?;
        if left.is_damaged {
            fs::copy(directory.join(OPEN), directory.join(DAMAGED))?;
        }
        let mut store = Self {
            directory: directory.to_owned(),
            limit_bytes,
            sealed: sealed.into(),
            holdings,
            file: segment::private().write(true).open(directory.join(NEW))?,
            file_bytes: 0,
            open: Vec::new(),
            places: BTreeMap::new(),
        };
        // The checksums make a file of old stored data longer, and a full disk must not cost its lines.
        store.file.set_len(0)?;
        store.add(&left.lines)?;
        store.sync()?;
        fs::rename(directory.join(NEW), directory.join(OPEN))?;
        Ok(store)
    }

    /// What it holds.
    #[must_use]
    pub fn holdings(&self) -> &Holdings {
        &self.holdings
    }

    /// What it holds of the tapes that these lines are from.
    #[must_use]
    pub fn holdings_for(&self, lines: &[u8]) -> Holdings {
        let mut holdings = Holdings::default();
        for line in line::all(lines) {
            holdings.note(line.tape, self.holdings.last(line.tape));
        }
        holdings
    }

    /// Adds the lines that are new to it.
    ///
    /// # Errors
    /// The disk does not take them. Then none of them was added.
    pub fn add(&mut self, lines: &[u8]) -> io::Result<()> {
        if self.open.len() as u64 >= self.seal_bytes() {
            self.seal()?;
        }
        let is_new = |line: &Line<'_>| line.number > self.holdings.last(line.tape);
        let new: Vec<Line<'_>> = line::all(lines).filter(is_new).collect();
        let text = new.iter().map(|l| l.text).collect::<Vec<_>>().concat();
        let stored = checksum::add_to_lines(&text);
        if let Err(error) = self.file.write_all_at(&stored, self.file_bytes) {
            // If this fails too, the next lines overwrite the rest.
            let _ = self.file.set_len(self.file_bytes);
            return Err(error);
        }
        self.file_bytes += stored.len() as u64;
        let mut end = self.open.len();
        self.open.extend(text);
        for line in new {
            let place = end..end + line.text.len();
            end = place.end;
            self.holdings.note(line.tape, line.number);
            let places = self.places.entry(line.tape.to_owned()).or_default();
            places.push((line.number, place));
        }
        Ok(())
    }

    /// Makes everything survive a power failure.
    ///
    /// # Errors
    /// The disk does not take it.
    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// The oldest lines that a node with `theirs` lacks of the wanted tapes: about `most_bytes`, or all.
    #[must_use]
    pub fn missing(
        &self,
        theirs: &Holdings,
        is_wanted: impl Fn(&str) -> bool,
        most_bytes: usize,
    ) -> Vec<u8> {
        let lacks = |tape: &str, number: u64| number > theirs.last(tape) && is_wanted(tape);
        let mut found = Vec::new();
        let mut take = |text: &[u8]| {
            found.extend_from_slice(text);
            found.len() < most_bytes
        };
        let mut lines = Vec::new();
        for segment in &self.sealed {
            let mut tapes = segment.header.iter().flat_map(|h| &h.holdings.0);
            if !tapes.any(|(tape, last)| lacks(tape, *last)) || segment.read(&mut lines).is_err() {
                continue;
            }
            let mut lacking = line::all(&lines).filter(|line| lacks(line.tape, line.number));
            if !lacking.all(|line| take(line.text)) {
                return found;
            }
        }
        let mut places: Vec<&Range<usize>> = Vec::new();
        for (tape, all) in &self.places {
            let lacking = all.iter().rev().take_while(|(n, _)| lacks(tape, *n));
            places.extend(lacking.map(|(_, place)| place));
        }
        places.sort_by_key(|place| place.start);
        let texts = places.into_iter().filter_map(|p| self.open.get(p.clone()));
        for text in texts {
            if !take(text) {
                break;
            }
        }
        found
    }

    fn seal_bytes(&self) -> u64 {
        SEAL_BYTES.min(self.limit_bytes / 8).max(1)
    }

    fn seal(&mut self) -> io::Result<()> {
        let number = self.sealed.back().map_or(0, |last| last.number + 1);
        let segment = Segment::write(&self.directory, number, &self.open)?;
        self.sealed.push_back(segment);
        self.file_bytes = 0;
        self.open.clear();
        self.places.clear();
        self.file.set_len(0)?;
        self.make_room()
    }

    /// Deletes the oldest files until the open one can fill up and be sealed within the limit.
    fn make_room(&mut self) -> io::Result<()> {
        let size = |segment: &Segment| segment.file_bytes.next_multiple_of(BLOCK_BYTES);
        let mut bytes = self.sealed.iter().map(size).sum::<u64>() + 3 * self.seal_bytes();
        while bytes > self.limit_bytes
            && self.sealed.len() > 1
            && let Some(oldest) = self.sealed.pop_front()
        {
            bytes -= size(&oldest);
            fs::remove_file(&oldest.path)?;
        }
        Ok(())
    }
}

/// Returns those of these lines that a node has written itself.
#[must_use]
pub fn lines_of(node: &str, lines: &[u8]) -> Vec<u8> {
    let own = line::all(lines).filter(|line| {
        line.tape
            .rsplit_once('/')
            .is_some_and(|(writer, _)| writer == node)
    });
    own.flat_map(|line| line.text).copied().collect()
}
