//! Starts the daemon and connects its parts.

use crate::{
    check,
    configuration::{self, Latest},
    driver::{Driver, Event},
    leftovers,
    machine::Machine,
    peers::Peers,
    pending_power_on::{DISK, PendingPowerOn},
    secrets::{
        parameters::{self, Revealing},
        remotes::Permissions,
    },
    service::{Callers, Service},
    turns::{InTurn, Turns},
    unfinished,
};
use process::threads::ThreadPool;
use proto::{calls::calls_server::CallsServer, fencing::fencing_server::FencingServer};
use std::{sync::Arc, time::Duration};
use stonithd_core::{Fencer, Input, Settings};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::mpsc,
    task::JoinHandle,
};
use tokio_stream::Stream;
use tonic::transport::{Server, server::Connected};
use transport::{
    config::{Config, ConfigError},
    durable::FileError,
    identity::{Identity, IdentityError},
    life::{self, LifeError},
    local::{LocalConnector, LocalError},
    lock::{self, Lock, LockError},
    tls::{self, Connector, ListenError, PeerListener},
};

/// Why the daemon did not start.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)]
pub enum StartError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Life(#[from] LifeError),
    #[error(transparent)]
    Lock(#[from] LockError),
    #[error(transparent)]
    Listen(#[from] ListenError),
    #[error(transparent)]
    Local(#[from] LocalError),
    #[error(transparent)]
    File(#[from] FileError),
}

/// A running daemon. It stops when this is dropped.
#[derive(Debug)]
pub struct Daemon {
    tasks: Vec<JoinHandle<()>>,
    broken: mpsc::Receiver<String>,
    _lock: Lock,
}

impl Daemon {
    /// Starts the daemon. When this returns, it answers on its socket and its port.
    ///
    /// # Errors
    /// Says what prevents the start, with the file or address.
    pub async fn start(config: &Config) -> Result<Self, StartError> {
        let mark = leftovers::mark(&config.paths.run_dir)?;
        // These have to be found before this run starts agents of its own.
        let left = leftovers::agents(&mark);
        let machine = Machine::marking(&mark, Some(&config.paths.state_dir));
        let daemon = Self::start_with(machine, config, Some(&DISK)).await?;
        process::spawn(leftovers::end(left));
        Ok(daemon)
    }

    /// Starts the daemon on the given machine.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_on(machine: Machine, config: &Config) -> Result<Self, StartError> {
        Self::start_with(machine, config, None).await
    }

    async fn start_with(
        mut machine: Machine,
        config: &Config,
        disk: Option<&'static ThreadPool>,
    ) -> Result<Self, StartError> {
        let life = life::begin(&config.paths.state_dir, &config.paths.run_dir)?;
        let lock = lock::acquire(&config.paths.lock_file("stonithd"))?;
        let identity = Identity::load(
            &config.paths.identity_dir,
            &config.node.name,
            &config.cluster.id,
        )?;
        let network = machine.network.clone();
        let addresses = config.bind_sockets(config.ports.stonithd);
        let members = configuration::last_members(config);
        let callers = tls::Callers::Members;
        let peer_listener = PeerListener::bind(
            &*network,
            &addresses,
            callers,
            &identity,
            &members,
            &config.timing,
        )?;
        let local_listener = machine.sockets.listen(&config.paths.stonithd_socket())?;
        let connector = Connector::new(&identity, &config.timing)?.over(network);
        let own = config.node.name.clone();
        let vouching =
            transport::members::vouching::follow(own, members.clone(), connector.clone());
        let crmd = LocalConnector::new(
            machine.sockets.clone(),
            config.paths.crmd_socket(),
            config.timing.local_connect_timeout_ms,
        );

        let (events, queue) = mpsc::unbounded_channel();
        let secrets_dir = config.paths.secrets_dir();
        machine.plugin = Arc::new(Revealing {
            plugin: machine.plugin,
            dir: secrets_dir.clone(),
        });
        let turns = Turns::default();
        machine.plugin = Arc::new(InTurn {
            plugin: machine.plugin,
            turns: turns.clone(),
        });
        let peers = Peers::new(connector, &config.node.name, members.clone());
        let fencer = Fencer::new(&config.node.name, Settings::default());
        let pending_power_on = PendingPowerOn::new(&config.paths, disk);
        let left = pending_power_on.read();
        let driver = Driver::new(
            fencer,
            &machine,
            peers.clone(),
            pending_power_on,
            turns,
            events.clone(),
        );
        let latest = Latest::new();
        configuration::from_files(config, &latest, &events);
        let lines = left.iter().flat_map(|left| left.lines.clone()).collect();
        // Sending cannot fail: the driver, which receives the events, still exists here.
        let _ = events.send(Event::Input(Input::LeftOff(lines)));
        let service = Service {
            callers: Callers::Local,
            members: members.clone(),
            latest: latest.clone(),
            events: events.clone(),
            plugin: machine.plugin,
            node: config.node.name.clone(),
            life: life.clone(),
            crmd: crmd.clone(),
            peers: peers.clone(),
            permissions: Permissions::new(crmd.clone(), machine.clock.clone()),
            machine: check::machine(&config.paths.run_dir),
            paths: config.paths.clone(),
            refusals: Default::default(),
            contradiction: Duration::from_millis(config.timing.power_contradiction_ms),
        };
        let for_peers = Service {
            callers: Callers::Peers,
            ..service.clone()
        };
        let (failed, broken) = mpsc::channel(2);
        let (left_off, failures) = mpsc::unbounded_channel();
        let tasks = vec![
            process::spawn(driver.run(queue, left_off)),
            process::spawn(vouching),
            process::spawn(serve(service, local_listener, failed.clone())),
            process::spawn(serve(for_peers, peer_listener, failed)),
            process::spawn(configuration::follow_members(
                config.clone(),
                crmd.clone(),
                members,
            )),
            process::spawn(unfinished::finish(
                left,
                failures,
                crmd.clone(),
                peers.clone(),
                events.clone(),
            )),
            process::spawn(parameters::follow(secrets_dir, latest.clone(), peers)),
            process::spawn(configuration::follow(config.clone(), crmd, latest, events)),
        ];
        tracing::info!(
            node = config.node.name,
            cluster = config.cluster.name,
            life = life.number,
            at_ms = machine.clock.now().mono_ms,
            version = env!("CARGO_PKG_VERSION"),
            "stonithd is running"
        );
        Ok(Self {
            tasks,
            broken,
            _lock: lock,
        })
    }

    /// Waits until the daemon can no longer work, and returns the reason.
    pub async fn broken(mut self) -> String {
        self.broken
            .recv()
            .await
            .unwrap_or_else(|| "its servers have stopped".to_owned())
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

async fn serve<S, I>(service: Service, incoming: I, failed: mpsc::Sender<String>)
where
    I: Stream<Item = std::io::Result<S>> + Send + 'static,
    S: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
    S::ConnectInfo: Clone + Send + Sync + 'static,
{
    let whom = service.callers;
    let served = Server::builder()
        .add_service(CallsServer::new(service.clone()))
        .add_service(FencingServer::new(service))
        .serve_with_incoming(incoming)
        .await;
    let why = match served {
        Ok(()) => "its listener has stopped".to_owned(),
        Err(error) => error.to_string(),
    };
    let _ = failed
        .send(format!("can no longer serve {whom:?} callers: {why}"))
        .await;
}
