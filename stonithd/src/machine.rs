//! Everything the fencing daemon needs from the machine it runs on, in one place: clocks, network, local sockets, and access
//! to fence devices. [`Machine::real`] uses the real machine. `sim-shell` provides simulated ones, so that simulations run
//! the unmodified daemon.
//!
//! This module only gives access to these things. It must never let the daemon know which kind of machine it runs on.

pub use futures::future::BoxFuture;
pub use stonithd_core::{Abilities, Call, CallResult, Now, Power, Verb};
pub(crate) use stonithd_plugins::AGENT_DIRS;
pub use stonithd_plugins::{Plugin, Route};

use rustix::time::{ClockId, clock_gettime};
use std::{
    fmt::Debug,
    path::{Path, PathBuf},
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};
use stonithd_plugins::Plugins;
use transport::{
    local::{self, LocalSockets},
    net::{self, Network},
};

/// See the module documentation. Clones share everything.
#[derive(Clone, Debug)]
pub struct Machine {
    /// The clocks that the core sees.
    pub clock: Arc<dyn Clock>,
    /// Connections to other nodes.
    pub network: Arc<dyn Network>,
    /// Local sockets, for the programs of this node.
    pub sockets: Arc<dyn LocalSockets>,
    /// Access to every fence device.
    pub plugin: Arc<dyn Plugin>,
}

impl Machine {
    /// Returns the machine this process runs on.
    #[must_use]
    pub fn real() -> Self {
        Self::marking("", None)
    }

    /// As [`Self::real`], with a mark on every program that talks to devices, by which a later run recognises them.
    /// The plugins keep in `state_dir` what a later run has to know.
    pub(crate) fn marking(mark: &str, state_dir: Option<&Path>) -> Self {
        let agent_dirs = AGENT_DIRS.iter().map(PathBuf::from).collect();
        let mut plugins = Plugins::new(agent_dirs, mark);
        if let Some(dir) = state_dir {
            plugins.remember_in(dir);
        }
        Self {
            clock: Arc::new(HostClock),
            network: net::kernel(),
            sockets: local::kernel(),
            plugin: Arc::new(plugins),
        }
    }
}

/// The two clocks of a machine.
pub trait Clock: Debug + Send + Sync {
    /// Returns the current time: a monotonic clock that counts through suspend, and the wall clock.
    fn now(&self) -> Now;
}

#[derive(Debug)]
struct HostClock;

impl Clock for HostClock {
    fn now(&self) -> Now {
        let mono = clock_gettime(ClockId::Boottime);
        let wall = SystemTime::now().duration_since(UNIX_EPOCH);
        Now {
            mono_ms: mono.tv_sec as u64 * 1_000 + mono.tv_nsec as u64 / 1_000_000,
            wall_s: wall.map_or(0, |d| d.as_secs() as i64),
        }
    }
}
