//! Makes the tests of every crate use the same builds of the libraries. It has no code.
//!
//! Cargo gives a library the features that the selected packages ask for, so `cargo test -p NAME` would compile the libraries, and
//! all that depends on them, once more for each `NAME`. Every crate therefore has this one as a development dependency, and it asks
//! for all features that any crate uses. A shipped build has no development dependencies, and so gets none of them.
//!
//! `cargo xtask verify` names the library whose features differ. Add the dependency that asks for them to `Cargo.toml` here.
