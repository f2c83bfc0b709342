//! Starts the parts of the daemon, connects them, and shuts them down again.

use crate::{
    agents::{self, Agents},
    alerts::{self, Alerts},
    audit_trail::AuditTrail,
    calls::Calls,
    cib_file::CibFile,
    connection_lists::ListSender,
    corosync_conf,
    driver::{Driver, Effects},
    events::{Ending, Event, EventQueue, Events, Snapshot},
    fence_devices::FenceDevices,
    fencing::Fencing,
    flight::{Flight, Tape, exchange::Exchange},
    guard_updates,
    guards::Guards,
    join::{self, Admissions},
    journal::{Journal, JournalError},
    link_status,
    links::Links,
    local_server::{self, Client},
    log_mark::LogMark,
    log_store::{LogStore, OpenError, distrust},
    machine::Machine,
    metrics,
    peer_link::Patience,
    peer_server, properties,
    raft_control::RaftControl,
    raft_net::RaftNets,
    raft_timers::Rhythm,
    raft_types::PeerNode,
    recovery::Recovery,
    saved_inputs::Inputs,
    search, set_aside,
    sides::{self, Sides},
    state_machine::Raft,
    state_machine::StateMachine,
    storage_watch,
    tasks::{self, TaskDispatcher, TaskRunner},
    voter_changes::VoterChanges,
    watchdog::{Watchdog, resets_within_ms},
    wire::Wire,
};
use crmd_core::{Identity as CoreIdentity, Node, input::Input, journal::JournalRecord};
use ocf_runner::Runner;
use openraft::SnapshotPolicy;
use proto::{PROTOCOL_VERSION, peer::Hello, tasks::dispatcher_server::DispatcherServer};
use protocol::{
    action::AgentAction,
    ids::{Life, NodeName},
    level::Level,
    member::Member,
    settings::Settings,
};
use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
    time::{sleep, timeout},
};
use tonic::{service::Routes, transport::Server};
use transport::{
    config::{Config, ConfigError},
    corosync::Gate,
    identity::{Identity, IdentityError},
    join::JoinService,
    keys::KeysService,
    life::{self, LifeError},
    local::{LocalConnector, LocalError},
    lock::{self, Lock, LockError},
    members::{Members, vouching},
    tls::{Callers, Connector, ListenError, PeerListener},
};

/// Version of the program, for display.
const VERSION: &str = env!("CARGO_PKG_VERSION");

// Greetings and heartbeats announce the same level; `proto` does not know the core.
const _: () = assert!(proto::FEATURE_LEVEL == Level::SUPPORTED.number());

/// Entries between two snapshots of the log.
const SNAPSHOT_EVERY: u64 = 500;

/// A member that lacks at most this many entries counts as caught up.
const KEPT_UP: u64 = 16;

/// Entries kept behind a snapshot for followers that lag a little.
const KEPT_BEHIND: u64 = 100;

/// How long an agent left running by an earlier incarnation may take to end by itself.
const LEFTOVER_PATIENCE: Duration = Duration::from_millis(500);

/// Time between SIGTERM and SIGKILL for such an agent.
const LEFTOVER_GRACE: Duration = Duration::from_millis(500);

/// Time for telling the other members that this daemon will be back; one that is not reached finds out by itself.
const FAREWELL_LIMIT: Duration = Duration::from_millis(250);

/// Time for Raft to shut down; its log is always durable.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(2);

/// HTTP/2's window for a member's connection: several times that of a stream, so that large calls leave room for short ones.
const MEMBER_WINDOW_BYTES: u32 = 16 * 1024 * 1024;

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
    Journal(#[from] JournalError),
    #[error(transparent)]
    Log(#[from] OpenError),
    #[error(transparent)]
    Listen(#[from] ListenError),
    #[error(transparent)]
    Local(#[from] LocalError),
    #[error("Raft: {0}")]
    Raft(String),
    #[error("{path}: {source}")]
    File {
        path: std::path::PathBuf,
        source: std::io::Error,
    },
}

/// A running daemon.
#[derive(Debug)]
pub struct Daemon {
    events: Events,
    client: Client,
    driver: JoinHandle<(Ending, EventQueue)>,
    links: Links,
    exchange: Option<Exchange>,
    servers: Vec<JoinHandle<()>>,
    alerts: Alerts,
    /// How long alert agents may take when the daemon ends.
    alerts_limit: Duration,
    raft: Raft,
    control: RaftControl,
    /// Where the log is.
    log: std::path::PathBuf,
    _lock: Lock,
}

impl Daemon {
    /// Starts the daemon. Once this returns, it takes part in the cluster and answers on its socket.
    ///
    /// # Errors
    /// The reason why it cannot start, with the file or address.
    pub async fn start(config: &Config) -> Result<Self, StartError> {
        Self::start_on(Machine::real(), config).await
    }

    /// Starts the daemon on the given machine, real or simulated.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_on(machine: Machine, config: &Config) -> Result<Self, StartError> {
        let host = life::begin(&config.paths.state_dir, &config.paths.run_dir)?;
        let lock = lock::acquire(&config.paths.lock_file("crmd"))?;
        let incarnation = life::next_incarnation(&config.paths.state_dir, "crmd", &host)?;
        let life = Life {
            number: host.number,
            id: host.id,
        };
        let node = recovered_node(&machine, config, &life, incarnation).await?;
        let (events, queue) = mpsc::unbounded_channel();
        let members = Members::of(config);
        let start = Start {
            sides: Sides::new(events.clone(), members.clone()),
            machine,
            config,
            life: &life,
            hello: hello(config, &life, incarnation),
            identity: Identity::load(
                &config.paths.identity_dir,
                &config.node.name,
                &config.cluster.id,
            )?,
            events,
            members,
        };
        transport::members::check_own_id(config, start.identity.named())?;
        start.run(node, queue, lock).await
    }

    /// Stops the daemon, for tests and signals; resources keep running.
    pub fn stop(&self) {
        // A closed queue means that it is already stopping.
        let _ = self.events.send(Event::Stop(Ending::Asked));
    }

    /// Returns a client with the same requests as a tool of this node has, without the socket.
    #[must_use]
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// Returns the sender for events to the driver.
    pub(crate) fn events(&self) -> Events {
        self.events.clone()
    }

    /// Runs until the daemon stops, and returns why.
    pub async fn run(mut self) -> Ending {
        // Keep the queue until Raft has ended: Raft sends events to the last.
        let (ending, _queue) = match (&mut self.driver).await {
            Ok((ending, queue)) => (ending, Some(queue)),
            Err(error) => {
                let text = format!("the driver has failed: {error}");
                (Ending::Broken(text), None)
            }
        };
        let _ = timeout(FAREWELL_LIMIT, self.farewell(&ending)).await;
        for server in &self.servers {
            server.abort();
        }
        let alerts_limit = match ending {
            Ending::Broken(_) => Duration::ZERO,
            Ending::Asked | Ending::Left(_) => self.alerts_limit,
        };
        self.alerts.finish(alerts_limit).await;
        self.control.end();
        if timeout(SHUTDOWN_LIMIT, self.raft.shutdown()).await.is_err() {
            tracing::warn!("Raft did not shut down in time; its log is safe on disk");
        }
        if let Some(store) = self.control.store()
            && let Err(error) = self.control.generations().install(store, &self.log).await
        {
            return Ending::Broken(format!("cannot replace {}: {error}", self.log.display()));
        }
        ending
    }

    async fn farewell(&self, ending: &Ending) {
        while *ending == Ending::Asked && !self.links.all_acknowledged() {
            sleep(Duration::from_millis(2)).await;
        }
        if let Some(exchange) = &self.exchange {
            exchange.flush().await;
            if matches!(ending, Ending::Left(_)) {
                exchange.finish().await;
            }
        }
    }
}

/// Creates the core and restores what an earlier incarnation in the same boot was doing.
async fn recovered_node(
    machine: &Machine,
    config: &Config,
    life: &Life,
    incarnation: u64,
) -> Result<(Node, Journal, Vec<AgentAction>), StartError> {
    let path = config.paths.run_dir.join("crmd.journal");
    let (journal, recovered) = Journal::open(&path, life)?;
    match &machine.agents {
        Some(simulated) => simulated.settle().await,
        None => {
            let unfinished = &recovered.unfinished;
            agents::settle(
                unfinished,
                life,
                &journal,
                LEFTOVER_PATIENCE,
                LEFTOVER_GRACE,
            )
            .await;
            // Recurring operations are started again in any case. Others end once the core has checked their outcome.
            for left in unfinished.iter().filter(|left| left.recurring) {
                journal.append(&JournalRecord::Ended { exec: left.exec })?;
            }
        }
    }
    let identity = CoreIdentity {
        node: config.node.name.as_str().into(),
        life: life.clone(),
        incarnation,
        version: VERSION.to_owned(),
        member: own_member(config),
        machine: transport::hardware::machine_id(&config.paths.state_dir),
    };
    let settings = Settings {
        // As with Pacemaker, but of the coordinator's own cores: nodes of a cluster are mostly alike.
        node_action_limit: 2 * machine.cores,
        watchdog_timeout_ms: config.watchdog.as_ref().map_or(0, resets_within_ms),
        ..config.timing.core()?
    };
    let settings = match config.timing.follows_cluster() {
        true => settings.following(),
        false => settings,
    };
    let mut node = Node::create(identity, settings, machine.clock.now());
    if node.is_remote() {
        crate::remote::restore(&mut node, config);
    }
    let started = recovered.started();
    node.recover(recovered.records);
    Ok((node, journal, started))
}

fn own_member(config: &Config) -> Member {
    Member {
        node: config.node.name.as_str().into(),
        raft_id: config.node.raft_id,
        addresses: config
            .node
            .addresses
            .iter()
            .map(ToString::to_string)
            .collect(),
        ports: join::to_core(config.ports),
    }
}

fn hello(config: &Config, life: &Life, incarnation: u64) -> Hello {
    Hello {
        cluster_name: config.cluster.name.clone(),
        cluster_id: config.cluster.id.clone(),
        node: config.node.name.clone(),
        version: VERSION.to_owned(),
        protocol: PROTOCOL_VERSION,
        feature_level: proto::FEATURE_LEVEL,
        raft_id: config.node.raft_id,
        life_number: life.number,
        life_id: life.id.clone(),
        incarnation,
        generation: String::new(),
    }
}

/// Everything that the parts are created from.
struct Start<'a> {
    machine: Machine,
    config: &'a Config,
    life: &'a Life,
    hello: Hello,
    identity: Identity,
    events: Events,
    members: Members,
    sides: Sides,
}

impl Start<'_> {
    // Long: it connects all parts of the daemon, and the order in which they start matters.
    async fn run(
        self,
        (mut node, journal, started): (Node, Journal, Vec<AgentAction>),
        queue: EventQueue,
        lock: Lock,
    ) -> Result<Daemon, StartError> {
        let log = self.config.paths.state_dir.join("raft.redb");
        let store = self.store(&log).await?;
        let distrusted = distrust::is_distrusted(&log);
        if let Some(carried) = crate::carried::read(&log) {
            node.take_along(carried);
        }
        let memory = sides::read_memory(&self.config.paths);
        node.recall_sides(memory.clone());
        let wire = self.wire(self.members.clone())?;
        let links = self.links(wire.clone());
        let control = RaftControl::new(self.events.clone(), self.rhythm());
        let voters = Arc::new(VoterChanges::new());
        let empty = Snapshot {
            document: node.document(),
            configuration: 0,
            change: 0,
        };
        let (published_sender, published) = watch::channel(empty);
        let (guarding, guarded) = watch::channel(0);
        let has_guards =
            self.machine.agents.is_none() && guard_updates::are_needed(&self.config.paths);
        let guarding = has_guards.then_some(guarding);
        // Bind before Raft starts, so that an address already in use is found before anything else happens.
        let client = self.client(published, guarded, links.clone());
        let tape = Tape::start(self.config, &self.hello);
        let mut servers = self.serve(&links, &control, &client, tape.clone())?;
        let alerts = self.alerts();
        let effects = Effects {
            links: links.clone(),
            raft: control.clone(),
            voters: voters.clone(),
            members: self.members.clone(),
            sides: self.sides.clone(),
            catch_up_ms: self.config.timing.catch_up_ms,
            journal,
            agents: Agents::new(
                self.runner(),
                self.fence_devices(),
                client.guards.clone(),
                self.events.clone(),
                self.life,
                &self.config.paths,
                self.machine.agents.clone(),
            ),
            alerts: alerts.clone(),
            fencing: self.fencing(),
            watchdog: self.config.watchdog.clone().map(Watchdog::new),
            cib_file: CibFile::start(
                &self.config.paths.state_dir,
                self.machine.work,
                store.health().clone(),
            ),
            inputs: Inputs::start(self.config.paths.inputs_dir(), self.machine.work),
            flight: tape
                .clone()
                .map(|tape| Flight::new(tape, self.hello.incarnation > 1)),
            briefing: crate::remote::briefing_file(self.config),
            log: log.clone(),
            state_dir: self.config.paths.state_dir.clone(),
            published: published_sender,
            clock: self.machine.clock.clone(),
            network: self.machine.network.clone(),
            work: self.machine.work,
            remembered: crate::schedule::Remembered::default(),
            events: self.events.clone(),
        };
        if self.machine.agents.is_none() {
            let (own, safeguards) = (
                self.config.node.name.as_str().into(),
                effects.agents.safeguards(),
            );
            servers.push(process::spawn(crate::rechecks::run(
                own,
                safeguards,
                client.clone(),
            )));
        }
        effects.agents.find_servers(&started);
        let lists = ListSender {
            own: self.config.node.name.as_str().into(),
            held: effects.agents.held_addresses(),
            store: connections::Store::below(&self.config.paths.agents_state_dir()),
            links: links.clone(),
            client: client.clone(),
        };
        servers.push(process::spawn(lists.run()));
        let driver = process::spawn(Driver::new(node, effects).run(queue));
        let raft = self
            .raft(
                store.clone(),
                RaftNets::new(links.clone(), control.pace().clone()),
            )
            .await?;
        // All entries committed before this start are in the queue by now.
        let _ = self.events.send(Event::Recovered);
        control.pace().distrust(distrusted);
        if distrusted {
            store.rejoin();
            let _ = self.events.send(Event::Input(Input::LogIsDistrusted));
        }
        servers.extend(guarding.map(|done| {
            let (own, tasks) = (
                self.config.node.name.clone(),
                TaskRunner::new(&self.runner()),
            );
            process::spawn(guard_updates::run(own, tasks, client.clone(), done))
        }));
        let named = self.identity.named().clone();
        let calls = client.calls.clone();
        let telling = join::tell_key(named, self.members.clone(), calls);
        servers.push(process::spawn(telling));
        let asker = wire.clone();
        let ask = move |member, address| asker.clone().ask_side(member, address);
        servers.push(process::spawn(self.sides.clone().keep_asking(ask)));
        let paths = self.config.paths.clone();
        let storing = self
            .sides
            .clone()
            .keep_memory(memory, paths, self.machine.work);
        servers.push(process::spawn(storing));
        let searching = search::run(
            self.config.clone(),
            self.members.clone(),
            links.clone(),
            wire,
        );
        servers.push(process::spawn(searching));
        let listing =
            corosync_conf::keep(self.config.clone(), self.members.clone(), self.machine.work);
        servers.extend((!self.identity.named().is_remote()).then(|| process::spawn(listing)));
        let state_dir = self.config.paths.state_dir.clone();
        let marking = transport::format::keep(state_dir, self.members.clone());
        servers.push(process::spawn(marking));
        let remembering = LogMark::of(self.config).set_when_used(log.clone(), self.machine.work);
        servers.push(process::spawn(remembering));
        let reporting = set_aside::report(
            set_aside::beside(&log),
            self.machine.work,
            self.events.clone(),
        );
        servers.push(process::spawn(reporting));
        let own = NodeName::from(self.config.node.name.as_str());
        let secrets = self.config.paths.secrets_dir();
        if client.is_remote {
            let cleaning = crate::secret_cleanup::run(own.clone(), secrets.clone(), client.clone());
            servers.push(process::spawn(cleaning));
        }
        servers.push(process::spawn(crate::secret_status::tell(
            own.clone(),
            secrets,
            client.clone(),
        )));
        let news = link_status::tell(own, links.clone(), client.calls.clone(), tape.clone());
        servers.push(process::spawn(news));
        let exchange = tape.map(|tape| Exchange::new(tape, links.clone(), self.members.clone()));
        servers.extend(
            exchange
                .clone()
                .map(|exchange| process::spawn(exchange.run())),
        );
        let new_cluster = self.founds(&store).then_some(&self.config.cluster.name);
        let raft_id = self.config.node.raft_id;
        let describing = properties::keep(client.clone(), raft_id, new_cluster.cloned());
        servers.push(process::spawn(describing));
        if new_cluster.is_some() {
            self.found(&raft).await?;
        }
        control.connect(
            raft.clone(),
            store.clone(),
            self.config.node.name.as_str().into(),
        );
        let stall = Duration::from_millis(self.config.timing.storage_stall_ms);
        let health = store.health().clone();
        process::spawn(storage_watch::report_divergence(
            health.clone(),
            self.events.clone(),
        ));
        process::spawn(storage_watch::watch(
            health,
            control.pace().clone(),
            stall,
            self.events.clone(),
        ));
        voters.connect(raft.clone(), &control);
        if let Some(settings) = self.config.metrics.clone() {
            let sources = metrics::Sources {
                published: client.published.clone(),
                events: self.events.clone(),
                raft: control.clone(),
                links: links.clone(),
                alerts: alerts.clone(),
            };
            let (members, timing) = (self.members.clone(), self.config.timing.clone());
            servers.push(process::spawn(metrics::serve(
                settings, members, timing, sources,
            )));
        }
        Ok(Daemon {
            events: self.events,
            client,
            driver,
            links,
            exchange,
            servers,
            alerts,
            alerts_limit: Duration::from_millis(self.config.alerts.finish_timeout_ms),
            raft,
            control,
            log,
            _lock: lock,
        })
    }

    /// Opens the log. One that is damaged is first replaced with another member's.
    async fn store(&self, log: &Path) -> Result<LogStore, StartError> {
        let (config, disk) = (self.config, &self.machine.disk);
        if self.identity.named().is_remote() {
            // Nothing is ever written to it, so damage must not keep the node waiting for a copy.
            let _ = std::fs::remove_file(log);
        }
        if LogMark::of(config).is_set() {
            LogStore::expect_content(log)?;
        }
        let reason = match LogStore::open(log, disk) {
            Err(OpenError::NotWhole { reason, .. }) => reason,
            opened => return Ok(opened?),
        };
        let members = Members::of(config);
        let recovery = Recovery {
            config,
            wire: self.wire(members.clone())?,
            members,
        };
        Ok(recovery.run(log, disk, &reason).await?)
    }

    fn connector(&self) -> Result<Connector, StartError> {
        let connector = Connector::new(&self.identity, &self.config.timing)?;
        Ok(connector.over(self.machine.network.clone()))
    }

    fn wire(&self, members: Members) -> Result<Wire, StartError> {
        let (hello, own) = (self.hello.clone(), own_member(self.config));
        let greet = Duration::from_millis(self.config.timing.connect_timeout_ms);
        let hardware = transport::hardware::own(self.config);
        Ok(Wire::new(
            self.connector()?,
            hello,
            &own,
            hardware,
            members,
            self.sides.clone(),
            greet,
        ))
    }

    fn links(&self, wire: Wire) -> Links {
        let timing = &self.config.timing;
        let patience = Patience {
            pause: Duration::from_millis(timing.reconnect_interval_ms),
            stale: Duration::from_millis(timing.link_stale_ms),
            lost: Duration::from_millis(timing.fixed_timeout_ms()),
        };
        let own = NodeName::from(self.config.node.name.as_str());
        Links::new(own, wire, patience, self.events.clone())
    }

    fn serve(
        &self,
        links: &Links,
        control: &RaftControl,
        client: &Client,
        tape: Option<Tape>,
    ) -> Result<Vec<JoinHandle<()>>, StartError> {
        let config = self.config;
        let listen = |port, callers| {
            let (network, sockets) = (&*self.machine.network, config.bind_sockets(port));
            PeerListener::bind(
                network,
                &sockets,
                callers,
                &self.identity,
                &self.members,
                &config.timing,
            )
        };
        let peers = listen(config.ports.crmd, Callers::Members)?;
        let (mut tasks, mut servers) = (TaskRunner::new(&self.runner()), Vec::new());
        // Simulated agents have no machine that could be tried.
        if self.machine.agents.is_none() {
            let trying;
            (tasks, trying) =
                tasks::keep_trying(config.node.name.as_str().into(), tasks, client.clone());
            servers.push(trying);
        }
        let peer_routes = peer_server::routes(
            crate::peer_host::Host {
                hello: self.hello.clone(),
                paths: config.paths.clone(),
                work: self.machine.work,
                client: client.clone(),
                sides: self.sides.clone(),
            },
            self.events.clone(),
            self.members.clone(),
            links.clone(),
            control.clone(),
            tape,
            tasks.clone(),
        );
        let newcomers = listen(config.ports.join, Callers::Newcomers)?;
        let admissions = Arc::new(Admissions::new(client.calls.clone()));
        let gate = Gate::of_member(config, self.members.clone(), admissions.clone());
        let joins = JoinService::new(
            config,
            VERSION,
            Level::OLDEST_SERVED.number(),
            self.members.clone(),
            admissions,
        );
        let keys = KeysService::new(config, self.members.clone());
        let join_routes = Routes::new(joins.server())
            .add_service(keys.server())
            .add_service(gate);
        let tools = self.machine.sockets.listen(&config.paths.crmd_socket())?;
        let dispatcher = DispatcherServer::new(TaskDispatcher {
            own: config.node.name.clone(),
            client: client.clone(),
            links: links.clone(),
            runner: tasks.clone(),
        });
        let tool_routes = local_server::routes(client.clone()).add_service(dispatcher);
        let worker_lock = config.paths.lock_file(cib::marks::ROLLING);
        servers.extend([
            process::spawn(tasks.keep_worker(worker_lock, client.clone())),
            process::spawn(vouching::follow(
                config.node.name.clone(),
                self.members.clone(),
                self.connector()?,
            )),
            process::spawn(serve(
                "newcomers",
                passing(config.timing.join_timeout_ms),
                newcomers,
                join_routes,
                self.events.clone(),
            )),
            process::spawn(serve(
                "members",
                Server::builder().initial_connection_window_size(MEMBER_WINDOW_BYTES),
                peers,
                peer_routes,
                self.events.clone(),
            )),
            process::spawn(serve(
                "tools",
                Server::builder(),
                tools,
                tool_routes,
                self.events.clone(),
            )),
        ]);
        Ok(servers)
    }

    /// Returns the way to this node's fencing daemon.
    fn fencing_connector(&self) -> LocalConnector {
        LocalConnector::new(
            self.machine.sockets.clone(),
            self.config.paths.stonithd_socket(),
            self.config.timing.local_connect_timeout_ms,
        )
    }

    fn client(
        &self,
        published: crate::events::Published,
        guarded: watch::Receiver<u64>,
        links: Links,
    ) -> Client {
        let limit = Duration::from_millis(self.config.timing.request_timeout_ms);
        let calls = Calls::new(self.events.clone(), limit);
        Client {
            audit_trail: AuditTrail::new(calls.clone()),
            guards: Guards::new(published.clone(), guarded),
            record: self.config.paths.recorder_dir(),
            work: self.machine.work,
            is_remote: self.identity.named().is_remote(),
            readers: Arc::default(),
            bound_readers: Arc::default(),
            links,
            calls,
            published,
            members: self.members.clone(),
        }
    }

    fn runner(&self) -> Runner {
        let paths = &self.config.paths;
        let scratch = paths.agents_state_dir();
        if let Err(error) = std::fs::create_dir_all(&scratch) {
            tracing::error!(dir = %scratch.display(), %error, "cannot create the state directory for resource agents");
        }
        Runner::new(ocf_runner::Config {
            ocf_root: paths.ocf_root.clone(),
            extra_dirs: paths.agents_dirs.clone(),
            scratch_dir: Some(scratch),
            secrets_dir: Some(paths.secrets_dir()),
            ..ocf_runner::Config::default()
        })
    }

    fn fence_devices(&self) -> FenceDevices {
        FenceDevices::new(
            self.fencing_connector(),
            self.config.paths.run_dir.join("fence-devices"),
        )
    }

    fn alerts(&self) -> Alerts {
        let settings = &self.config.alerts;
        let limits = alerts::Limits {
            parallel: settings.parallel,
            parallel_per_alert: settings.parallel_per_alert,
            queue_per_alert: settings.queue_per_alert,
        };
        Alerts::new(
            limits,
            &settings.user,
            self.config.paths.secrets_dir(),
            &self.life.id,
            self.hello.incarnation > 1,
        )
    }

    fn fencing(&self) -> Fencing {
        Fencing::new(
            self.fencing_connector(),
            self.config.node.name.as_str().into(),
            self.events.clone(),
        )
    }

    fn rhythm(&self) -> Rhythm {
        let timing = &self.config.timing;
        Rhythm {
            heartbeat: Duration::from_millis(timing.raft_heartbeat_ms),
            patience_min: Duration::from_millis(timing.raft_election_min_ms),
            patience_max: Duration::from_millis(timing.raft_election_max_ms),
        }
    }

    async fn raft(&self, store: LogStore, nets: RaftNets) -> Result<Raft, StartError> {
        let timing = &self.config.timing;
        let config = openraft::Config {
            cluster_name: self.config.cluster.name.clone(),
            heartbeat_interval: timing.raft_heartbeat_ms,
            // `raft_timers` decides who stands for election and when. Of these timeouts only the second matters: for
            // that long, members that heard the leader refuse to vote for another.
            enable_tick: false,
            enable_elect: false,
            election_timeout_min: timing.raft_election_min_ms - 1,
            election_timeout_max: timing.raft_election_min_ms,
            enable_pre_vote: Some(true),
            enable_leader_restore: Some(false),
            // Without this, a member that comes back with an old copy of its disk would stop the leader. It only lets the leader
            // send the entries again, and does not make that member's vote safe (safety.md, 17).
            allow_log_reversion: Some(true),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(SNAPSHOT_EVERY),
            max_in_snapshot_log_to_keep: KEPT_BEHIND,
            // A new voter must first catch up with the log; being reachable is not enough.
            replication_lag_threshold: KEPT_UP,
            backoff: Some("20ms 40ms 80ms ..200ms".to_owned()),
            ..openraft::Config::default()
        };
        let config = config
            .validate()
            .map_err(|e| StartError::Raft(e.to_string()))?;
        let machine = StateMachine::new(self.events.clone(), store.clone());
        Raft::new(
            self.config.node.raft_id,
            Arc::new(config),
            nets,
            store,
            machine,
        )
        .await
        .map_err(|e| StartError::Raft(e.to_string()))
    }

    /// Returns whether this daemon creates a new cluster: its node has the first Raft id, `cluster init`
    /// left its `cib.xml`, the log was never used, and it has never created one before. A node that lost its
    /// log must not create a second cluster (safety.md, 17): it waits to be added under a new id.
    fn founds(&self, store: &LogStore) -> bool {
        let alone = self
            .config
            .members
            .iter()
            .all(|m| m.node == self.config.node.name);
        self.config.node.raft_id == 1
            && alone
            && store.is_pristine()
            && self.config.paths.cib().exists()
            && !self.founded_mark().exists()
    }

    async fn found(&self, raft: &Raft) -> Result<(), StartError> {
        let own = own_member(self.config);
        tracing::info!(
            node = %own.node, cluster = self.config.cluster.name,
            "creating a new cluster with this node as its first member"
        );
        let members = BTreeMap::from([(own.raft_id, PeerNode::from(&own))]);
        raft.initialize(members)
            .await
            .map_err(|e| StartError::Raft(e.to_string()))?;
        mark(&self.founded_mark(), &self.config.cluster.id)
    }

    fn founded_mark(&self) -> std::path::PathBuf {
        self.config.paths.state_dir.join("founded")
    }
}

fn mark(path: &Path, text: &str) -> Result<(), StartError> {
    transport::durable::write(path, text.as_bytes(), 0o644).map_err(|error| StartError::File {
        path: error.path,
        source: error.source,
    })
}

/// A server for short visits: connections are closed after a while, so that none holds a descriptor for ever, and
/// each may have only a few unfinished requests.
fn passing(limit_ms: u64) -> Server {
    let limit = Duration::from_millis(limit_ms);
    Server::builder()
        .max_concurrent_streams(4)
        .max_connection_age(limit)
        .max_connection_age_grace(limit)
}

/// Serves until aborted. If the server ends by itself, the daemon stops.
async fn serve<I, S>(
    whom: &'static str,
    mut server: Server,
    incoming: I,
    routes: Routes,
    events: Events,
) where
    I: futures::Stream<Item = std::io::Result<S>> + Send,
    S: tonic::transport::server::Connected
        + tokio::io::AsyncRead
        + tokio::io::AsyncWrite
        + Unpin
        + Send
        + 'static,
    S::ConnectInfo: Clone + Send + Sync + 'static,
{
    let served = server
        .add_routes(routes)
        .serve_with_incoming(incoming)
        .await;
    let why = match served {
        Ok(()) => "the listener has stopped".to_owned(),
        Err(error) => error.to_string(),
    };
    let ending = Ending::Broken(format!("can no longer serve {whom}: {why}"));
    let _ = events.send(Event::Stop(ending));
}

#[cfg(test)]
mod tests;
