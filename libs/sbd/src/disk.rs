//! Reads a disk in sbd's format 2: a sector with the header, then for each slot a sector with a name and one with a message.

use rustix::fs::{OFlags, fcntl_setfl};
use std::{
    fs::File,
    io::{self, Seek, SeekFrom},
    os::unix::fs::{FileExt, FileTypeExt},
    sync::mpsc::{self, Receiver},
    thread,
};

const MAGIC_AND_VERSION: &[u8] = b"SBD_SBD_\x02";
const NAME_BYTES: usize = 63;
/// The largest sector, and the alignment that reading past the page cache needs.
const BLOCK_BYTES: usize = 4096;
/// So much of each end of a blank disk is zero. Partition tables, file systems, RAID and LVM have their labels there.
const BLANK_BYTES: u64 = 8 << 20;
/// sbd counts a disk as working for this long after a read was due (the default of its option `-I`).
const IO_TIMEOUT_S: u64 = 3;

/// What a disk holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// It was initialised by `sbd create`.
    Sbd(Header),
    /// Both of its ends are all zeros.
    Blank,
    /// It holds anything else.
    Other,
}

/// The time-outs and the slots of a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The time-out of each node's watchdog.
    pub watchdog_s: u64,
    /// How long a node waits to see whether a slot that it has taken stays its own.
    pub allocate_s: u64,
    /// The time between two looks for a message.
    pub loop_s: u64,
    /// How long the sender of a message waits (`msgwait`).
    pub message_wait_s: u64,
    /// The owner of each slot, or an empty name.
    owners: Vec<String>,
}

impl Header {
    /// Returns the slot into which messages for this node are written.
    #[must_use]
    pub fn slot_of(&self, node: &str) -> Option<usize> {
        let mut owners = self.owners.iter();
        owners.position(|owner| owner.eq_ignore_ascii_case(node))
    }

    /// How long after a message its target is down at the latest. A target that has just lost the disk is reset only by its
    /// watchdog, so this is longer than a message wait that was chosen too short.
    #[must_use]
    pub fn obeyed_within_ms(&self) -> u64 {
        let without_disk_s = self.loop_s + IO_TIMEOUT_S + self.watchdog_s;
        1_000 * self.message_wait_s.max(without_disk_s)
    }
}

/// Begins to read a disk, in a thread that stays behind if the disk never answers.
#[must_use]
pub fn read(path: &str) -> Receiver<io::Result<Content>> {
    let (sender, receiver) = mpsc::channel();
    let (path, answer) = (path.to_owned(), sender.clone());
    let reader = thread::Builder::new().name("sbd-disk".to_owned());
    if let Err(error) = reader.spawn(move || answer.send(content(&path))) {
        let _ = sender.send(Err(error));
    }
    receiver
}

fn content(path: &str) -> io::Result<Content> {
    let mut disk = File::open(path)?;
    // Other hosts write to the disk, so the page cache may be out of date.
    if disk.metadata()?.file_type().is_block_device() {
        fcntl_setfl(&disk, OFlags::DIRECT)?;
    }
    let first = bytes_at(&disk, 0, BLOCK_BYTES)?;
    if first.starts_with(MAGIC_AND_VERSION) {
        return header(&disk, &first).map(Content::Sbd);
    }
    let size = disk.seek(SeekFrom::End(0))?;
    let length = size.min(BLANK_BYTES);
    for offset in [0, size - length] {
        if bytes_at(&disk, offset, length as usize)? != vec![0; length as usize] {
            return Ok(Content::Other);
        }
    }
    Ok(Content::Blank)
}

fn header(disk: &File, first: &[u8]) -> io::Result<Header> {
    let number = |at: usize| u32::from_be_bytes([0, 1, 2, 3].map(|byte| first[at + byte]));
    let (slots, sector_bytes) = (usize::from(first[9]), number(12) as usize);
    if !(512..=BLOCK_BYTES).contains(&sector_bytes) {
        let text = format!("its header is damaged: it names sectors of {sector_bytes} bytes");
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    }
    let slots = bytes_at(disk, sector_bytes as u64, slots * 2 * sector_bytes)?;
    Ok(Header {
        watchdog_s: number(16).into(),
        allocate_s: number(20).into(),
        loop_s: number(24).into(),
        message_wait_s: number(28).into(),
        owners: slots.chunks(2 * sector_bytes).map(owner).collect(),
    })
}

/// The first byte of a slot says whether it is in use, and the name follows.
fn owner(slot: &[u8]) -> String {
    let name = slot[1..=NAME_BYTES].split(|byte| *byte == 0).next();
    String::from_utf8_lossy(name.filter(|_| slot[0] != 0).unwrap_or_default()).into_owned()
}

fn bytes_at(disk: &File, offset: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut buffer = vec![0; length + BLOCK_BYTES];
    let address = buffer.as_ptr().addr();
    let aligned = &mut buffer[address.next_multiple_of(BLOCK_BYTES) - address..][..length];
    disk.read_exact_at(aligned, offset)?;
    Ok(aligned.to_vec())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns the bytes of a disk with a watchdog of 5 s.
    pub(crate) fn image(message_wait_s: u32, owners: &[&str]) -> Vec<u8> {
        let mut bytes = [MAGIC_AND_VERSION, &[255, 0, 0]].concat();
        bytes.extend(
            [512, 5, 2, 1, message_wait_s]
                .map(u32::to_be_bytes)
                .concat(),
        );
        for (slot, owner) in owners.iter().enumerate() {
            bytes.resize(512 + slot * 1024, 0);
            bytes.extend([&[1], owner.as_bytes()].concat());
        }
        bytes.resize(256 << 10, 0);
        bytes
    }

    fn content_of(bytes: &[u8]) -> io::Result<Content> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        read(file.path().to_str().unwrap()).recv().unwrap()
    }

    #[test]
    fn a_label_at_either_end_is_data() {
        let blank = vec![0; 20 << 20];
        assert_eq!(content_of(&blank).unwrap(), Content::Blank);
        for at in [0, 64 << 10, blank.len() - 1] {
            let mut used = blank.clone();
            used[at] = 1;
            assert_eq!(content_of(&used).unwrap(), Content::Other, "at {at}");
        }
    }

    #[test]
    fn a_damaged_disk_is_an_error() {
        let mut bytes = image(10, &["alpha"]);
        assert!(content_of(&bytes[..100]).is_err());
        assert!(content_of(&bytes[..8192]).is_err());
        for byte in [0, 255] {
            bytes[12..16].fill(byte);
            let said = content_of(&bytes).unwrap_err().to_string();
            assert!(said.contains("damaged"), "{said}");
        }
    }
}
