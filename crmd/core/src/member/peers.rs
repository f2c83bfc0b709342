//! Who is heard, lost, votes or leads, and the addresses, clocks and versions of the members.

pub(super) mod addresses;
pub(crate) mod clocks;
pub(super) mod feature_level;
pub(crate) mod hand_over;
pub(super) mod hearsay;
pub(super) mod leaving;
pub(crate) mod membership;
pub(super) mod moved_disks;
pub(super) mod positions;
pub(crate) mod raft_view;
pub(crate) mod remote_rights;
pub(crate) mod roster;
pub(super) mod starting;
pub(super) mod timeouts;
pub(super) mod witness;
