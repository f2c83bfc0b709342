//! Listens to systemd on the system bus, and tells the core when the unit of a resource has ended.
//!
//! This only saves time: the regular monitors go on. So a bus that is away is no error, and the next operation on a unit connects again.

use crate::events::{Event, Events};
use crmd_core::{host::HostEvent, input::Input};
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
const PROPERTIES: &str = "org.freedesktop.DBus.Properties";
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
    /// The D-Bus object paths of the unit and of the units that are `PartOf=` it, each with a flag that is true if that unit has stopped.
    /// The list is empty until systemd has returned the paths. For an alias, systemd returns the path of the real unit.
    objects: Vec<(OwnedObjectPath, bool)>,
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
                let objects = Vec::new();
                watched.insert(resource, Watched { unit, objects });
            }
            _ => {}
        }
        tokio::select! {
            request = requests.recv() => match request {
                None => return Ok(()),
                request => next = request,
            },
            Some((unit, found)) = lookups.next() => match found {
                Ok(paths) => {
                    let objects = Vec::from_iter(paths.into_iter().map(|path| (path, false)));
                    let named = watched.values_mut().filter(|it| it.unit == unit);
                    named.for_each(|it| it.objects.clone_from(&objects));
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
        .interface(PROPERTIES)
        .member("PropertiesChanged")
        .add_arg(UNIT)
        .build()
}

async fn look_up(bus: &Connection, unit: String) -> (String, zbus::Result<Vec<OwnedObjectPath>>) {
    let objects = async {
        let own = load(bus, &unit).await?;
        let mut objects = Vec::new();
        // Ignore errors in looking up the units that are `PartOf=` this unit, and watch the unit itself anyway. The resource's recurring
        // monitor still detects a failure of those other units.
        for part in parts(bus, &own).await.unwrap_or_default() {
            objects.extend(load(bus, &part).await);
        }
        objects.push(own);
        Ok(objects)
    };
    let objects = objects.await;
    (unit, objects)
}

async fn load(bus: &Connection, unit: &str) -> zbus::Result<OwnedObjectPath> {
    let answer = bus.call_method(
        Some(SYSTEMD),
        MANAGER_PATH,
        Some(MANAGER),
        "LoadUnit",
        &unit,
    );
    answer.await?.body().deserialize()
}

/// Asks systemd for the names of the units that declare `PartOf=` the given unit.
async fn parts(bus: &Connection, unit: &OwnedObjectPath) -> zbus::Result<Vec<String>> {
    let question = (UNIT, "ConsistsOf");
    let answer = bus.call_method(Some(SYSTEMD), unit, Some(PROPERTIES), "Get", &question);
    let body = answer.await?.body();
    let names: Variant<'_> = body.deserialize()?;
    names.try_into()
}

/// Reports the end of a unit once, although systemd sends several signals for it.
fn tell(signal: &Message, watched: &mut BTreeMap<String, Watched>, events: &Events) {
    let header = signal.header();
    for (resource, unit) in watched {
        let mut objects = unit.objects.iter_mut();
        if let Some((_, had_ended)) = objects.find(|(path, _)| Some(&**path) == header.path())
            && let Some(has_ended) = has_ended(signal)
            && !std::mem::replace(had_ended, has_ended)
            && has_ended
        {
            let resource = resource.clone();
            // A closed queue means that the daemon is stopping.
            let _ = events.send(Event::Input(Input::Host(HostEvent::UnitEnded { resource })));
        }
    }
}

/// Whether a `PropertiesChanged` signal from systemd says that the unit has stopped. Returns `None` if the signal has no `ActiveState`.
///
/// "deactivating" counts as stopped, because a unit whose main process has failed can stay in that state for a long time. If the unit is
/// only being restarted, the monitor operation waits for the restart. The substate "exited" counts too, because a unit that is generated
/// from an init script stays "active" after its process has gone.
fn has_ended(signal: &Message) -> Option<bool> {
    let body = signal.body();
    let (_, changed, _): (&str, HashMap<&str, Variant<'_>>, Vec<&str>) = body.deserialize().ok()?;
    let text = |name| <&str>::try_from(changed.get(name)?).ok();
    let is_down = matches!(text("ActiveState")?, "deactivating" | "inactive" | "failed");
    Some(is_down || text("SubState") == Some("exited"))
}
