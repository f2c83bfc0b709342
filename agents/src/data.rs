//! What the name of an agent says about the data of its resources, in the words of release 0.5.0. The table is in [`cib::data`].

use cib::data::Keeps;

/// Whether a resource keeps data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Data {
    /// It keeps none.
    Absent,
    /// Only the user knows.
    Unknown,
    /// It keeps some, or its agent is not known.
    Assumed,
}

/// Judges an agent such as `systemd:nginx` or `ocf:heartbeat:Filesystem`.
#[must_use]
pub fn data(agent: &str) -> Data {
    match Keeps::of(agent) {
        Keeps::Nothing => Data::Absent,
        Keeps::Unknown => Data::Unknown,
        _ => Data::Assumed,
    }
}
