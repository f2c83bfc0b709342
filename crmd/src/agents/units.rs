//! Listens to systemd on the system bus, and tells the core when the unit of a resource has ended.
//!
//! This only saves time: the regular monitors go on. So a bus that is away is no error, and the next operation on a unit connects again.

use crate::events::{Event, Events};
use crmd_core::{host::HostEvent, v2::Input};
use futures::{StreamExt, stream::FuturesUnordered};
use ocf_runner::{Action, Agent, Runner};
use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};
use tokio::sync::mpsc;
use zbus::{
    Connection, MatchRule, Message, MessageStream, OwnedObjectPath, Variant, connection, message,
};

const SYSTEMD: &str = "org.freedesktop.systemd1";
const MANAGER_PATH: &str = "/org/freedesktop/systemd1";
const MANAGER: &str = "org.freedesktop.systemd1.Manager";
const UNIT: &str = "org.freedesktop.systemd1.Unit";
/// The time that the bus and systemd have for an answer.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Passes the units of resources to the task that listens. Clones share that task.
#[derive(Clone, Debug)]
pub(super) struct UnitWatcher(mpsc::UnboundedSender<Request>);

/// A resource, and the unit to watch for it; `None`: it is being stopped.
type Request = (String, Option<String>);

#[derive(Debug)]
struct Watched {
    unit: String,
    /// The unit's object, once systemd has named it. An alias has that of the real unit.
    path: Option<OwnedObjectPath>,
    has_ended: bool,
}

impl UnitWatcher {
    /// Starts the task. It connects only when a resource has a unit.
    pub(super) fn start(events: Events) -> Self {
        let (watcher, mut requests) = mpsc::unbounded_channel::<Request>();
        process::spawn(async move {
            while let Some(first) = requests.recv().await {
                if first.1.is_some()
                    && let Err(error) = listen(first, &mut requests, &events).await
                {
                    tracing::debug!("cannot listen to systemd: {error}");
                }
            }
        });
        Self(watcher)
    }

    /// Watches the unit of this action, if it has one, until the resource is stopped.
    pub(super) fn follow(&self, runner: &Runner, action: &Action) {
        let runs = action.operation == "start" || action.interval_ms > 0;
        if action.class == "systemd"
            && (runs || action.operation == "stop")
            && let Ok(Agent::Systemd(unit)) = runner.locate(action)
        {
            // The task ends only with the daemon.
            let _ = self.0.send((action.resource.clone(), runs.then_some(unit)));
        }
    }
}

/// Listens until the connection ends.
async fn listen(
    first: Request,
    requests: &mut mpsc::UnboundedReceiver<Request>,
    events: &Events,
) -> zbus::Result<()> {
    let connecting = connection::Builder::system()
        .method_timeout(TIMEOUT)
        .build();
    let bus = tokio::time::timeout(TIMEOUT, connecting).await;
    let bus = bus.map_err(std::io::Error::from)??;
    bus.call_method(Some(SYSTEMD), MANAGER_PATH, Some(MANAGER), "Subscribe", &())
        .await?;
    let mut signals = MessageStream::for_match_rule(changes_of_units()?, &bus, None).await?;
    let mut watched = BTreeMap::<String, Watched>::new();
    // No answer arrives while signals wait to be read, so nothing may be awaited outside the selection.
    let mut lookups = FuturesUnordered::new();
    let mut next = Some(first);
    loop {
        match next.take() {
            Some((resource, None)) => drop(watched.remove(&resource)),
            Some((resource, Some(unit)))
                if watched.get(&resource).is_none_or(|it| it.unit != unit) =>
            {
                lookups.push(look_up(&bus, unit.clone()));
                let (path, has_ended) = (None, false);
                watched.insert(
                    resource,
                    Watched {
                        unit,
                        path,
                        has_ended,
                    },
                );
            }
            _ => {}
        }
        tokio::select! {
            request = requests.recv() => match request {
                None => return Ok(()),
                request => next = request,
            },
            Some((unit, found)) = lookups.next() => match found {
                Ok(path) => {
                    let named = watched.values_mut().filter(|it| it.unit == unit);
                    named.for_each(|it| it.path = Some(path.clone()));
                }
                Err(_) => watched.retain(|_, it| it.unit != unit),
            },
            signal = signals.next() => match signal {
                Some(signal) => tell(&signal?, &mut watched, events),
                None => return Ok(()),
            },
        }
    }
}

fn changes_of_units() -> zbus::Result<MatchRule<'static>> {
    MatchRule::builder()
        .msg_type(message::Type::Signal)
        .sender(SYSTEMD)
        .interface("org.freedesktop.DBus.Properties")
        .member("PropertiesChanged")
        .add_arg(UNIT)
        .build()
}

async fn look_up(bus: &Connection, unit: String) -> (String, zbus::Result<OwnedObjectPath>) {
    let answer = bus
        .call_method(
            Some(SYSTEMD),
            MANAGER_PATH,
            Some(MANAGER),
            "LoadUnit",
            &unit,
        )
        .await;
    (unit, answer.and_then(|it| it.body().deserialize()))
}

/// Reports the end of a unit once, although systemd sends several signals for it.
fn tell(signal: &Message, watched: &mut BTreeMap<String, Watched>, events: &Events) {
    let header = signal.header();
    let is_meant = |it: &Watched| {
        it.path
            .as_deref()
            .is_some_and(|path| Some(path) == header.path())
    };
    for (resource, unit) in watched.iter_mut().filter(|(_, it)| is_meant(it)) {
        let Some(has_ended) = has_ended(signal) else {
            return;
        };
        if !std::mem::replace(&mut unit.has_ended, has_ended) && has_ended {
            let resource = resource.clone();
            // A closed queue means that the daemon is stopping.
            let _ = events.send(Event::Input(Input::Host(HostEvent::UnitEnded { resource })));
        }
    }
}

/// A unit whose main process has failed may be "deactivating" for long. If somebody restarts it instead, the monitor waits for that.
fn has_ended(signal: &Message) -> Option<bool> {
    let body = signal.body();
    let (_, changed, _): (&str, HashMap<&str, Variant<'_>>, Vec<&str>) = body.deserialize().ok()?;
    let state: &str = changed.get("ActiveState")?.try_into().ok()?;
    Some(matches!(state, "deactivating" | "inactive" | "failed"))
}
