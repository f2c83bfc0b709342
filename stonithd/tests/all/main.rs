//! This crate's integration tests, as one program: each further one would have to be linked too.

mod daemon;
mod defaults;
mod documentation;
mod hetzner;
