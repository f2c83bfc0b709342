//! Runs this machine's agents, for tools that call them.

use crate::{Failure, exit};
use ocf_runner::{Config, Runner};
use std::sync::Once;
use transport::config::ConfigError;

/// Returns a runner that finds agents where the daemons do, if this node is configured.
pub fn runner() -> Runner {
    let mut config = Config {
        capture_bytes: 1 << 20,
        // The trace of an agent (`trace_ra`) goes to standard error, where `--verbose` shows it.
        environment: vec![("OCF_TRACE_FILE".to_owned(), "/dev/stderr".to_owned())],
        ..Config::default()
    };
    let node = transport::config::Config::load(&transport::config::path(None));
    if let Err(error @ ConfigError::Invalid { .. }) = &node {
        static SAID: Once = Once::new();
        SAID.call_once(|| eprintln!("warning: {error}; looking for agents in the usual places"));
    }
    if let Ok(node) = node {
        config.secrets_dir = Some(node.paths.secrets_dir());
        config.scratch_dir = Some(node.paths.agents_state_dir());
        config.ocf_root = node.paths.ocf_root;
        config.extra_dirs = node.paths.agents_dirs;
    }
    Runner::new(config)
}

/// Returns a runtime that runs agents.
///
/// # Errors
/// The system provides no more threads or files.
pub fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| Failure::new(exit::ERROR, format!("cannot create the async runtime: {e}")))
}
