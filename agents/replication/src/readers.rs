//! Decides which copy gets the address for readers.

/// What follows the id of the primitive in the name of the node attribute with the score of that address.
pub const ATTRIBUTE: &str = "-readable";

/// A standby that is further behind is not up to date.
const MOST_LAG_BYTES: u64 = 16 << 20;

/// A copy whose server takes connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Copy {
    /// It takes the writes.
    Primary,
    /// It receives the primary's writes, or has all of them while it looks for the next primary.
    Standby {
        /// How far it is behind.
        lag_bytes: u64,
    },
}

/// Returns the value of the attribute. The primary serves the readers only if no standby is up to date.
#[must_use]
pub fn score(copy: Copy) -> Option<&'static str> {
    match copy {
        Copy::Primary => Some("1"),
        Copy::Standby { lag_bytes } => (lag_bytes < MOST_LAG_BYTES).then_some("1000"),
    }
}
