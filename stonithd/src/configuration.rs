//! Follows the cluster's configuration through the local crmd. While crmd is away, the last known configuration stays in use.

use crate::driver::{Event, Events};
use cib::Element;
use proto::local::{MembersRequest, StateRequest, WatchRequest, local_client::LocalClient};
use serde::Deserialize;
use std::{
    io::ErrorKind,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};
use stonithd_core::Input;
use stonithd_plugins::fault::Fault;
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};
use tonic::transport::Channel;
use transport::{
    checked,
    config::Config,
    local::LocalConnector,
    members::{List, Members},
};

/// Largest accepted configuration.
pub(crate) const MAX_MESSAGE_BYTES: usize = 64 * 1024 * 1024;

/// How long crmd may be away before that is logged: it starts at the same time as stonithd.
const QUIET: Duration = Duration::from_secs(3);

/// Pause between attempts while both daemons may still be starting: a node that has just come back may have to fence another
/// at once, and it knows its devices only from crmd.
const EAGER: Duration = Duration::from_millis(10);

/// Time-out for an answer that the local crmd can give on its own.
const STATE_LIMIT: Duration = Duration::from_secs(5);

/// The parts of crmd's state that matter here.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct View {
    term: u64,
    members: Vec<MemberView>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct MemberView {
    node: String,
    raft_id: u64,
    life: u64,
}

/// The newest configuration, used to check access control lists. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Latest(Arc<Mutex<Element>>, Arc<Notify>);

impl Latest {
    /// Starts with an empty configuration.
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(Element::new("cib"))), Arc::default())
    }

    /// Returns a copy of the current configuration.
    pub(crate) fn get(&self) -> Element {
        let cib = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        cib.clone()
    }

    fn set(&self, cib: Element) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = cib;
        self.1.notify_one();
    }

    /// Waits for a change since the last call. Only one task may wait.
    pub(crate) async fn changed(&self) {
        self.1.notified().await;
    }
}

/// Loads the last `cib.xml`, which is used until crmd answers.
pub(crate) fn from_files(config: &Config, latest: &Latest, events: &Events) {
    let path = config.paths.cib();
    let loaded = cib::store::Store::new(&config.paths.state_dir).load();
    let findings = loaded.map(|loaded| loaded.findings).unwrap_or_default();
    if let Some(damage @ cib::store::Finding::Damaged { .. }) = findings.first() {
        return tracing::warn!("{damage}; fence devices will be loaded once crmd answers");
    }
    match std::fs::read_to_string(&path) {
        Ok(text) => take(&text, latest, events, &path.display().to_string()),
        Err(e) if e.kind() == ErrorKind::NotFound => {}
        Err(e) => tracing::warn!(
            "cannot read {}: {e}; fence devices will be loaded once crmd answers",
            path.display()
        ),
    }
}

/// Returns the members that crmd last reported, or those of the configuration file if it never did.
pub(crate) fn last_members(config: &Config) -> Members {
    let members = Members::of(config);
    let last_list = List::saved(config);
    if let Err(reason) = &last_list {
        tracing::warn!("{reason}; using the members of the configuration file until crmd answers");
    }
    members.learn(last_list.unwrap_or_default());
    members
}

/// Follows crmd's member list forever, and saves it.
pub(crate) async fn follow_members(config: Config, crmd: LocalConnector, members: Members) {
    let reconnect = Duration::from_millis(config.timing.reconnect_interval_ms);
    let begun = Instant::now();
    loop {
        if let Err(reason) = watch_members(&config, &crmd, &members).await {
            tracing::debug!("no member list from crmd: {reason}; keeping the last one");
        }
        sleep(if begun.elapsed() <= QUIET {
            EAGER
        } else {
            reconnect
        })
        .await;
    }
}

async fn watch_members(
    config: &Config,
    crmd: &LocalConnector,
    members: &Members,
) -> Result<(), Fault> {
    let channel = crmd.connect().await.map_err(Fault::passing)?;
    let mut client = LocalClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);

    let lists = client
        .members(MembersRequest {})
        .await
        .map_err(interrupted)?;
    let mut lists = lists.into_inner();
    while let Some(reply) = lists.message().await.map_err(interrupted)? {
        let list: List = serde_json::from_slice(&reply.list).map_err(Fault::passing)?;
        members.learn(list.clone());
        // What is on disk is never current. That also keeps the disk out of a failover.
        let list = List {
            is_current: false,
            ..list
        };
        let json = serde_json::to_vec(&list).map_err(Fault::passing)?;
        if let Err(error) = checked::write(&config.paths.members_file(), &json, 0o600) {
            tracing::warn!(
                "{error}; if stonithd restarts while crmd is down, it will use an older member list"
            );
        }
    }
    Ok(())
}

/// Follows crmd's configuration forever.
pub(crate) async fn follow(config: Config, crmd: LocalConnector, latest: Latest, events: Events) {
    let reconnect = Duration::from_millis(config.timing.reconnect_interval_ms);
    let mut away = Away::default();
    loop {
        match watch(&crmd, &latest, &events, &mut away).await {
            Ok(()) => tracing::info!("crmd closed the connection; reconnecting"),
            Err(reason) => away.tell(&reason),
        }
        if events.is_closed() {
            return;
        }
        sleep(if away.is_short() { EAGER } else { reconnect }).await;
    }
}

/// Since when crmd has been away, and whether that was logged.
#[derive(Debug, Default)]
struct Away {
    since: Option<Instant>,
    has_warned: bool,
}

impl Away {
    /// Whether crmd may still be starting.
    fn is_short(&self) -> bool {
        self.since.is_none_or(|since| since.elapsed() <= QUIET)
    }

    /// Logs it once, and not while both daemons may still be starting.
    fn tell(&mut self, reason: &Fault) {
        let since = *self.since.get_or_insert_with(Instant::now);
        if !self.has_warned && since.elapsed() > QUIET {
            tracing::warn!(
                "no configuration from crmd: {reason}; fencing continues with the last known devices; retrying"
            );
            self.has_warned = true;
        }
    }
}

async fn watch(
    crmd: &LocalConnector,
    latest: &Latest,
    events: &Events,
    away: &mut Away,
) -> Result<(), Fault> {
    let channel = crmd.connect().await.map_err(Fault::passing)?;
    let mut client = LocalClient::new(channel.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let watching = client.watch(WatchRequest { status: false }).await;
    let mut documents = watching.map_err(interrupted)?.into_inner();
    *away = Away::default();
    while let Some(document) = documents.message().await.map_err(interrupted)? {
        take(&document.xml, latest, events, "the local crmd");
        lives(channel.clone(), events).await;
    }
    Ok(())
}

fn interrupted(status: tonic::Status) -> Fault {
    Fault::passing(status.message())
}

fn take(xml: &str, latest: &Latest, events: &Events, source: &str) {
    match Element::parse(xml) {
        Ok(cib) => {
            latest.set(cib.clone());
            let _ = events.send(Event::Input(Input::Configuration(cib)));
        }
        Err(e) => tracing::error!(
            "cannot parse the configuration from {source}: {e}; fencing continues with the last known devices"
        ),
    }
}

/// Passes on crmd's term and the current lives of the members.
async fn lives(channel: Channel, events: &Events) {
    let mut client = LocalClient::new(channel);
    let Ok(Ok(reply)) = timeout(STATE_LIMIT, client.state(StateRequest {})).await else {
        return;
    };
    let view: View = match serde_json::from_slice(&reply.into_inner().state) {
        Ok(view) => view,
        Err(e) => return tracing::error!("cannot read crmd's view of the members: {e}"),
    };
    let _ = events.send(Event::Input(Input::TermSeen(view.term)));
    for member in view.members.into_iter().filter(|m| m.life > 0) {
        let seen = Input::LifeSeen {
            node: member.node,
            raft_id: member.raft_id,
            number: member.life,
        };
        let _ = events.send(Event::Input(seen));
    }
}
