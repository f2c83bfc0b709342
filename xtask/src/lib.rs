//! The project's commands, and what they share with the long suites in `tests/suites`.
//!
//! They run other programs, count the results and end with a summary line. Something that did not run must never count as passed:
//! whatever cannot run here is listed as skipped, with the reason.

mod architecture;
pub mod audit;
mod boundaries;
pub mod checks;
pub mod deb;
pub mod dist;
mod features;
mod floors;
mod interrupt;
pub mod last_release;
mod notices;
pub mod packages;
pub mod programs;
pub mod release;
mod rpm;
pub mod run;
mod seeds;
pub mod sign;
pub mod simulate;
mod sshd;
pub mod tally;
pub mod testing;
