//! The parameters of a mirror.

use crate::call::{Call, Failure};
use bytesize::ByteSize;
use ocf_runner::OcfCode;

/// The parameter with the mirrored directory.
pub const DIRECTORY: &str = "directory";
/// The parameter with the number that tells the mirrors of a cluster apart.
pub const NUMBER: &str = "number";
/// The parameter with the two nodes.
pub const NODES: &str = "nodes";
/// The parameter with the size of the volumes.
pub const SIZE: &str = "size";
/// The parameter with a device that the user has named.
pub const DEVICE: &str = "device";
/// The parameter of an application that flushes its files by itself.
pub const FLUSHES: &str = "flushes";
/// How many mirrors a cluster can have.
pub const MOST_MIRRORS: u16 = 100;

const LEAST_BYTES: u64 = 32 << 20;

#[derive(Debug)]
pub(super) struct Settings {
    pub(super) directory: String,
    pub(super) number: u16,
    pub(super) nodes: [String; 2],
    pub(super) bytes: u64,
    pub(super) device: Option<String>,
    pub(super) flushes: bool,
}

/// Reads a size such as `10GiB`, and rounds it up to whole mebibytes.
///
/// # Errors
/// It is no size, or is too small for a file system.
pub fn size(text: &str) -> Result<u64, String> {
    let bytes = text
        .parse()
        .ok()
        .and_then(|it: ByteSize| it.0.checked_next_multiple_of(1 << 20));
    let large_enough = bytes.filter(|it| *it >= LEAST_BYTES);
    large_enough.ok_or_else(|| {
        format!("expected a size of at least 32MiB, such as 500MiB or 10GiB, not '{text}'")
    })
}

impl Settings {
    pub(super) fn of(call: &Call) -> Result<Self, Failure> {
        Self::read(call).map_err(|text| Failure::new(OcfCode::ErrConfigured, text))
    }

    fn read(call: &Call) -> Result<Self, String> {
        let given = |name| call.parameter(name).unwrap_or_default();
        let directory = Some(given(DIRECTORY)).filter(|it| it.len() > 1 && it.starts_with('/'));
        let number = given(NUMBER).parse().ok().filter(|it| *it < MOST_MIRRORS);
        let nodes = given(NODES)
            .split_once(',')
            .filter(|(one, other)| one != other && !other.contains(','));
        let nodes =
            nodes.ok_or("nodes must be the names of two nodes, with a comma between them")?;
        Ok(Self {
            directory: directory
                .ok_or("directory must be a path that begins with '/'")?
                .to_owned(),
            number: number.ok_or("number must be a number from 0 to 99")?,
            nodes: [nodes.0, nodes.1].map(str::to_owned),
            bytes: size(given(SIZE))?,
            device: call.parameter(DEVICE).map(str::to_owned),
            flushes: cib::value::boolean(given(FLUSHES)) == Some(true),
        })
    }

    /// Returns the node of the other copy.
    pub(super) fn other_than(&self, me: &str) -> Result<&str, String> {
        match &self.nodes {
            [own, other] | [other, own] if own == me => Ok(other),
            [one, other] => Err(format!(
                "the mirror is between {one} and {other}, and this is {me}"
            )),
        }
    }
}
