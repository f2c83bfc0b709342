//! Tests that the pages in `docs/reference` agree with the code. `UPDATE_EXPECT=1` rewrites their tables.
//!
//! The pages must not depend on the machine, the version or the commit.

mod commands;
mod devices;
mod environment;
mod exit_codes;
mod markdown;
mod metrics;
mod options;
mod page;
mod settings;
mod source;
