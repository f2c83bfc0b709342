//! Everything the daemon uses of the machine it runs on: clocks, network, disk, threads, agents and the socket
//! of the fencing daemon. [`Machine::real`] is the real machine; `sim-shell` provides a simulated one, so that
//! simulations run the shipped code.
//!
//! Must never do more than provide access, or let the daemon know which kind of machine it has.

pub(crate) mod clock;

pub use crate::log_store::{Disk, SimulatedDisk};
pub use protocol::ids::Now;

use clock::HostClock;
use crmd_core::{command::ExecId, input::AgentOutcome};
use process::threads::ThreadPool;
use protocol::action::AgentAction;
use std::{fmt::Debug, sync::Arc};
use tokio::task::JoinHandle;
use transport::{
    local::{self, LocalSockets},
    net::{self, Network},
};

/// The machine that the daemon runs on. Clones share everything.
#[derive(Clone, Debug)]
pub struct Machine {
    /// The clock for the core.
    pub clock: Arc<dyn Clock>,
    /// The network to other nodes.
    pub network: Arc<dyn Network>,
    /// Local sockets of the daemons.
    pub sockets: Arc<dyn LocalSockets>,
    /// Where the Raft log is stored.
    pub disk: Disk,
    /// Where slow work runs.
    pub work: Work,
    /// Number of CPU cores.
    pub cores: usize,
    /// Replaces real agent processes in a simulation.
    pub agents: Option<Arc<dyn SimulatedAgents>>,
}

impl Machine {
    /// Returns the machine this process runs on.
    #[must_use]
    pub fn real() -> Self {
        Self {
            clock: Arc::new(HostClock),
            network: net::kernel(),
            sockets: local::kernel(),
            disk: Disk::Files,
            work: Work::Threads,
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            agents: None,
        }
    }
}

/// The two clocks of a machine.
pub trait Clock: Debug + Send + Sync {
    /// Returns the current time: of the clock that counts through suspend, and of the calendar.
    fn now(&self) -> Now;
}

/// Where slow work runs, so that heartbeats continue meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// On threads that may block.
    Threads,
    /// In a task of its own. In a simulation no time passes while it works.
    Tasks,
}

impl Work {
    /// Starts `work`; it is completed even if nobody waits for it.
    pub(crate) fn start<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        let work: Box<dyn FnOnce() -> T + Send> = Box::new(work);
        match self {
            Self::Threads => tokio::task::spawn_blocking(work),
            Self::Tasks => process::spawn(async move { work() }),
        }
    }

    /// Starts a computation in its pool. It has no priority over other processes.
    pub(crate) fn compute<T: Send + 'static>(
        self,
        pool: &ThreadPool,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        match self {
            Self::Threads => pool.run(work),
            Self::Tasks => self.start(work),
        }
    }
}

/// Stands in for resource agents in a simulation.
#[tonic::async_trait]
pub trait SimulatedAgents: Debug + Send + Sync {
    /// Runs an action until it ends or reaches its deadline.
    async fn run(&self, exec: ExecId, action: AgentAction) -> AgentOutcome;

    /// Ends a running action; its outcome is still reported.
    fn kill(&self, exec: ExecId);

    /// Waits for or ends the actions that an earlier incarnation left running. After that, none of them changes
    /// anything any more.
    async fn settle(&self);
}
