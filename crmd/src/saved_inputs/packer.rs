//! Compresses one document after another with bzip2, and reuses the work for what has not changed.
//!
//! Compressing the input of a large cluster costs ten times as much as deciding on it, and two inputs differ in few places. The
//! blocks of a bzip2 stream do not depend on each other. So the text is cut where its content says, each new piece becomes
//! a block, and the blocks are joined. The result is one ordinary stream, because Pacemaker's tools read no second one.

use bzip2::{Compression, write::BzEncoder};
use ring::digest::{SHA256, digest};
use std::{
    collections::BTreeMap,
    io::{self, Write as _},
};

/// The beginning of a stream with blocks of up to 100,000 bytes.
const HEADER: &[u8] = b"BZh1";
/// What follows the last block, before the checksum of the stream.
const END: [u8; 6] = [0x17, 0x72, 0x45, 0x38, 0x50, 0x90];
/// The bits of that mark and that checksum.
const TRAILER_BITS: usize = 80;
/// Where the checksum is in a block.
const CHECKSUM_AT: usize = 6;

/// A piece of this many bytes fits into one block, although the first stage of bzip2 can lengthen it by a quarter.
const LONGEST: usize = 79_000;
/// One id in so many begins a piece, on average.
const IDS_PER_PIECE: u32 = 128;

/// The blocks of the last document, by the digest of their text.
#[derive(Debug, Default)]
pub(super) struct Packer(BTreeMap<Vec<u8>, Block>);

impl Packer {
    /// Returns the compressed file.
    pub(super) fn pack(&mut self, text: &str) -> io::Result<Vec<u8>> {
        let mut earlier = std::mem::take(&mut self.0);
        let (mut stream, mut checksum) = (Bits::default(), 0_u32);
        stream.append(HEADER, 8 * HEADER.len());
        for piece in pieces(text) {
            let key = digest(&SHA256, piece).as_ref().to_vec();
            let block = earlier.remove(&key).map_or_else(|| Block::of(piece), Ok)?;
            stream.append(&block.bytes, block.bits);
            checksum = checksum.rotate_left(1) ^ block.checksum;
            self.0.insert(key, block);
        }
        stream.append(&trailer(checksum), TRAILER_BITS);
        Ok(stream.bytes)
    }
}

/// Cuts before the lines with certain ids, so that a change does not shift the pieces after it.
fn pieces(text: &str) -> Vec<&[u8]> {
    let begins_piece = |line: &str| {
        let mix = |sum: u32, byte| (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        let id = line.split('"').nth(1);
        id.is_some_and(|id| (id.bytes().fold(0x811c_9dc5, mix) >> 12) % IDS_PER_PIECE == 0)
    };
    let (mut all, mut rest, mut length) = (Vec::new(), text.as_bytes(), 0);
    for line in text.split_inclusive('\n') {
        if begins_piece(line) {
            let (piece, after) = rest.split_at(length);
            all.extend(piece.chunks(LONGEST));
            (rest, length) = (after, 0);
        }
        length += line.len();
    }
    all.extend(rest.chunks(LONGEST));
    all
}

fn trailer(checksum: u32) -> Vec<u8> {
    [&END[..], &checksum.to_be_bytes()].concat()
}

#[derive(Debug)]
struct Block {
    /// Only the first `bits` of them belong to the block.
    bytes: Vec<u8>,
    bits: usize,
    checksum: u32,
}

impl Block {
    fn of(piece: &[u8]) -> io::Result<Self> {
        let mut encoder = BzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(piece)?;
        Self::only_one_in(&encoder.finish()?)
            .ok_or_else(|| io::Error::other("bzip2 has not made a single block"))
    }

    /// Such a stream has the checksum of its block, and ends with up to seven bits of padding.
    fn only_one_in(stream: &[u8]) -> Option<Self> {
        let bytes = stream.strip_prefix(HEADER)?;
        let checksum = u32::from_be_bytes(*bytes.get(CHECKSUM_AT..)?.first_chunk()?);
        let number = |sum: u128, byte: &u8| sum << 8 | u128::from(*byte);
        let wanted = trailer(checksum).iter().fold(0, number);
        let last = bytes.last_chunk::<11>()?.iter().fold(0, number);
        let padding = (0..8).find(|by| (last >> by) % (1 << TRAILER_BITS) == wanted)?;
        Some(Self {
            bytes: bytes.to_vec(),
            bits: 8 * bytes.len() - TRAILER_BITS - padding,
            checksum,
        })
    }
}

/// A sequence of bits, each byte's highest first. The rest of the last byte is zero.
#[derive(Default)]
struct Bits {
    bytes: Vec<u8>,
    length: usize,
}

impl Bits {
    /// Appends the first `bits` of these bytes.
    fn append(&mut self, bytes: &[u8], bits: usize) {
        let used = self.length % 8;
        let mut open = self.bytes.pop_if(|_| used > 0).unwrap_or(0);
        for byte in bytes {
            let [high, low] = (u16::from(*byte) << (8 - used)).to_be_bytes();
            self.bytes.push(open | high);
            open = low;
        }
        self.bytes.push(open);
        self.length += bits;
        self.bytes.truncate(self.length.div_ceil(8));
        if let Some(last) = self.bytes.last_mut() {
            *last &= 0xff << ((8 - self.length % 8) % 8);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read as _;

    /// Like Pacemaker, this reads only the first stream. It checks all checksums.
    fn unpacked(file: &[u8]) -> String {
        let mut text = String::new();
        let mut decoder = bzip2::read::BzDecoder::new(file);
        decoder.read_to_string(&mut text).unwrap();
        text
    }

    fn histories(numbers: impl Iterator<Item = usize>) -> String {
        let line = |n| format!("<lrm_rsc_op id=\"r{n}_last_0\" call-id=\"{}\"/>\n", n * 7);
        numbers.map(line).collect()
    }

    #[test]
    fn any_text_comes_back_from_one_stream() {
        let mut packer = Packer::default();
        let many = histories(0..5_000);
        assert!(pieces(&many).len() > 20);
        // Runs of four grow most in the first stage.
        let (long_line, twice) = ("aaaabbbb".repeat(25_000), many.repeat(2));
        for text in ["", "<cib/>", "é\n", &many, &twice, &long_line] {
            assert!(unpacked(&packer.pack(text).unwrap()) == text);
        }
    }

    #[test]
    fn a_change_renews_only_the_blocks_around_it() {
        let mut packer = Packer::default();
        packer.pack(&histories(0..5_000)).unwrap();
        let before = Vec::from_iter(packer.0.keys().cloned());
        let text = histories((0..5_000).filter(|n| *n != 100));
        let file = packer.pack(&text).unwrap();
        let new = packer.0.keys().filter(|key| !before.contains(key));
        assert_eq!(new.count(), 1);
        assert!(unpacked(&file) == text);
        assert_eq!(packer.0.len(), pieces(&text).len(), "no block piles up");
    }
}
