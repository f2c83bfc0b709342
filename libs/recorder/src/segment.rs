//! The files of a record. New lines go into `open`. When that is full it is sealed: `NUMBER.lz4` has one line of JSON that says
//! what is in it, then the compressed lines.

use crate::{ReadError, checksum, line, steps, store::Holdings};
use host::file::{self, Options};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

/// The file that is being written.
pub(crate) const OPEN: &str = "open";

/// A file that gets its name once it is complete.
pub(crate) const NEW: &str = "new";

/// A copy of the open file from when it was found damaged. Readers report it until a person deletes it.
pub(crate) const DAMAGED: &str = "open.damaged";

/// LZ4 cannot compress more than this, so a header that claims more is damaged.
const BEST_RATIO: usize = 255;

/// What a sealed file holds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) from_ms: i64,
    pub(crate) to_ms: i64,
    /// The size of its lines.
    bytes: usize,
    /// The CRC-32 of its compressed lines; old stored data has none.
    crc: Option<u32>,
    pub(crate) holdings: Holdings,
    /// When its lines say that the clock was set, and by how much.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) steps_ms: Vec<(i64, i64)>,
}

/// A sealed file.
#[derive(Clone, Debug)]
pub(crate) struct Segment {
    pub(crate) path: PathBuf,
    pub(crate) number: u64,
    /// Its size on disk.
    pub(crate) file_bytes: u64,
    /// `None` if it is damaged.
    pub(crate) header: Option<Header>,
    header_bytes: u64,
}

impl Segment {
    /// Writes the file completely or not at all.
    pub(crate) fn write(directory: &Path, number: u64, lines: &[u8]) -> io::Result<Self> {
        let packed = lz4_flex::block::compress(lines);
        let mut header = Header {
            from_ms: i64::MAX,
            to_ms: i64::MIN,
            bytes: lines.len(),
            crc: Some(crc32fast::hash(&packed)),
            holdings: Holdings::default(),
            steps_ms: steps_ms(lines).collect(),
        };
        for line in line::all(lines) {
            header.from_ms = header.from_ms.min(line.at_ms);
            header.to_ms = header.to_ms.max(line.at_ms);
            header.holdings.note(line.tape, line.number);
        }
        let mut content = checksum::add_to_header(&serde_json::to_vec(&header)?);
        content.extend(packed);
        let path = directory.join(format!("{number:08}.lz4"));
        file::replace(&path, &*content, Options::synced(0o600).draft(NEW))?;
        Self::open(path, number)
    }

    fn open(path: PathBuf, number: u64) -> io::Result<Self> {
        let file = File::open(&path)?;
        let file_bytes = file.metadata()?.len();
        let mut first = Vec::new();
        BufReader::new(file).read_until(b'\n', &mut first)?;
        Ok(Self {
            path,
            number,
            file_bytes,
            header: serde_json::from_slice(&first)
                .ok()
                .filter(|_| checksum::is_header_whole(&first)),
            header_bytes: first.len() as u64,
        })
    }

    /// Whether it may have lines of this period.
    pub(crate) fn overlaps(&self, from_ms: i64, to_ms: i64) -> bool {
        let header = self.header.as_ref();
        header.is_none_or(|h| h.from_ms <= to_ms && from_ms <= h.to_ms)
    }

    /// Puts its lines into `lines`, whose memory is used again. None are there if the file has just made room.
    pub(crate) fn read(&self, lines: &mut Vec<u8>) -> io::Result<()> {
        let mut file = match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                lines.clear();
                return Ok(());
            }
            file => file?,
        };
        let mut packed = Vec::new();
        file.seek(SeekFrom::Start(self.header_bytes))?;
        file.read_to_end(&mut packed)?;
        let matches =
            |header: &&Header| header.crc.is_none_or(|crc| crc == crc32fast::hash(&packed));
        let bytes = self
            .header
            .as_ref()
            .filter(matches)
            .map(|header| header.bytes);
        let bytes = bytes.filter(|bytes| bytes / BEST_RATIO <= packed.len());
        lines.resize(bytes.ok_or(io::ErrorKind::InvalidData)?, 0);
        match lz4_flex::block::decompress_into(&packed, lines) {
            Ok(bytes) if bytes == lines.len() => Ok(()),
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

/// When these lines say that the clock was set, and by how much.
pub(crate) fn steps_ms(lines: &[u8]) -> impl Iterator<Item = (i64, i64)> {
    line::all(lines).filter_map(|line| Some((line.at_ms, steps::of(&line)?.by_ms)))
}

/// Creates files that only their owner may read: states hold every parameter of every resource.
pub(crate) fn private() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.create(true).mode(0o600);
    options
}

/// The sealed files, in the order in which they were written.
pub(crate) fn list(directory: &Path) -> io::Result<Vec<Segment>> {
    let mut segments = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.strip_suffix(".lz4"));
        let Some(number) = number.and_then(|number| number.parse().ok()) else {
            continue;
        };
        match Segment::open(entry.path(), number) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            segment => segments.push(segment?),
        }
    }
    segments.sort_by_key(|segment| segment.number);
    Ok(segments)
}

/// The lines that are not sealed yet.
pub(crate) struct Open {
    pub(crate) lines: Vec<u8>,
    /// Whether the file has damaged lines too.
    pub(crate) is_damaged: bool,
}

impl Open {
    pub(crate) fn read(directory: &Path) -> io::Result<Self> {
        let stored = match fs::read(directory.join(OPEN)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            stored => stored?,
        };
        let (lines, is_damaged) = checksum::check_lines(&stored);
        Ok(Self { lines, is_damaged })
    }

    /// Returns the file with the lines that were lost to damage, now or before the daemon started.
    pub(crate) fn damaged_file(&self, directory: &Path) -> Option<PathBuf> {
        let file = directory.join(if self.is_damaged { OPEN } else { DAMAGED });
        file.exists().then_some(file)
    }
}

/// Everything, for a reader. The open lines come first, so that if they are sealed meanwhile they are found twice, not missed.
pub(crate) fn snapshot(directory: &Path) -> Result<(Open, Vec<Segment>), ReadError> {
    let read = || Ok((Open::read(directory)?, list(directory)?));
    read().map_err(|source| ReadError::File {
        path: directory.to_owned(),
        source,
    })
}
