//! What happens to resources without a quorum, or without fencing.

mod minority;
pub(crate) mod no_quorum;
pub(crate) mod other_side;
mod possible_starts;
pub(crate) mod recovery_without_fencing;
pub(super) mod terms;
pub(crate) mod untold;
