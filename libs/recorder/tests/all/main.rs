//! This crate's integration tests, as one program: each further one would have to be linked too.

mod details;
mod ledger;
mod record;
