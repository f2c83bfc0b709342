//! Who is admitted, votes and leaves, and what the log says of the members' addresses, versions and tolerance.

mod addresses;
pub(super) mod admission;
mod departures;
pub(super) mod feature_level;
pub(super) mod full_stop;
mod leaving;
mod relay;
pub(super) mod remotes;
pub(super) mod tolerance;
pub(super) mod voters;
