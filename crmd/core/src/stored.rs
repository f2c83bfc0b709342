//! What earlier releases have stored, and how it is read. No other module of the core knows a feature level below
//! [`Level::OLDEST_SERVED`](protocol::level::Level::OLDEST_SERVED).
//!
//! A log is never rewritten, and a snapshot is taken only every 500 entries. So a quiet cluster replays its oldest entries at every
//! start, and its leader sends them to new members. Every member must derive from them exactly what the release that wrote them
//! did. The digest covers only the configuration, so nothing would notice another quorum rule, or other keys on the shared disks.
//! The test `pinned_logs` holds this module to that.

pub(crate) mod entries;
pub(crate) mod rules;
pub(crate) mod snapshots;
