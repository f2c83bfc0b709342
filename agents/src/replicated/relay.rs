//! The relay of a copy: the one process of the agent through which connections pass. It carries the [tunnel](super::tunnel), and does
//! its driver's [`Duty`].
//!
//! It exists from feature level 8 on, from the start of a copy until its stop. It needs no daemon, and never takes the lock of the
//! operations. The keeper replaces a relay that has died or hangs, and the new one goes on with the plan that the old one has saved.
//!
//! An upgrade does not replace a relay, because that would end its connections. So a release must still be able to talk to the relay of
//! the release before it, and to read its plan.

use super::{
    Driver,
    folder::{Folder, RELAY, START_S, accept},
    log,
    tunnel::{Entrance, Exit, Tunnel},
};
use crate::{
    call::{Call, Failure, Sent},
    programs::{self, in_seconds},
    scratch,
};
use protocol::level::Level;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    io::{self, Write as _},
    net::SocketAddrV4,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
};
use transport::config::{self, Config};

/// What a relay does for one kind of server.
pub(crate) trait Duty: Send + Sized + 'static {
    /// What the driver wants done, until it gives another order or none.
    type Order: Clone + PartialEq + Send + Serialize + DeserializeOwned;
    /// What the driver learns when it gives an order.
    type Status: Serialize + DeserializeOwned;

    /// Begins with no order. The call has no parameters.
    fn new(call: &Call) -> Self;

    /// Follows an order, which is mostly the same as before. A relay that replaces another gets that one's last order at once.
    fn obey(&mut self, order: Option<&Self::Order>) -> Self::Status;

    /// Whether it keeps the answers to clients waiting for a standby that seems lost.
    fn is_blocking(&self) -> bool;

    /// Undoes what a relay that has been killed with this order may have left. The server has ended.
    fn clean_up(_order: &Self::Order) {}
}

type Order<D> = <<D as Driver>::Duty as Duty>::Order;
type Status<D> = <<D as Driver>::Duty as Duty>::Status;

/// One line of JSON on a new connection. The answer is a `Result` whose error is a text.
#[derive(Serialize, Deserialize)]
pub(super) enum Request<Order> {
    /// While the duty is blocking, the answer has the parameters of the copy.
    Ping,
    Exit(Exit),
    Entrance(SocketAddrV4, Entrance),
    Order(Option<Order>),
}

/// All that a relay has been asked to do.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, bound = "Order: Serialize + DeserializeOwned")]
struct Plan<Order> {
    exit: Option<Exit>,
    entrances: BTreeMap<SocketAddrV4, Entrance>,
    order: Option<Order>,
}

const PLAN: &str = "plan";

impl<Order> Default for Plan<Order> {
    fn default() -> Self {
        Self {
            exit: None,
            entrances: BTreeMap::new(),
            order: None,
        }
    }
}

/// Returns the node's settings if its copies have relays. The format of the node's data follows the feature level, and is known without
/// a daemon.
pub(super) fn settings() -> Option<Config> {
    if client::source::file_from_environment().is_some() {
        return None;
    }
    let config = Config::load(&config::path(None)).ok()?;
    (transport::format::check(&config.paths.state_dir).ok()? >= Level::RELAYS.number())
        .then_some(config)
}

/// Whether copies have relays here. They have none below feature level 8, and none without a cluster.
pub(crate) fn is_in_use() -> bool {
    settings().is_some()
}

/// Gives the relay its order, and starts the relay if need be. Returns nothing where copies have no relays.
pub(crate) fn order<D: Driver>(
    call: &Call,
    order: Option<Order<D>>,
) -> Result<Option<Status<D>>, String> {
    is_in_use()
        .then(|| ask::<D, _>(call, &Request::Order(order)))
        .transpose()
}

pub(super) fn ask<D: Driver, T: DeserializeOwned>(
    call: &Call,
    request: &Request<Order<D>>,
) -> Result<T, String> {
    let exchange = || -> io::Result<Result<T, String>> {
        let folder = match Folder::open::<D>(call, RELAY) {
            Ok(folder) => folder,
            Err(_) => Folder::create::<D>(call, RELAY, RELAY).inspect(await_start)?,
        };
        let once = || Ok(serde_json::from_slice(&folder.exchange(request)?)?);
        once().or_else(|_: io::Error| revive(&folder).and_then(|_| once()))
    };
    exchange().map_err(|error| format!("the relay of the agent does not work: {error}"))?
}

/// The file by which a duty notes that the server has crashed. While it exists, the tunnel leads to no server, because one that somebody
/// else has started may lack data. The driver removes it.
pub(crate) fn crash_note<D: Driver>(call: &Call) -> PathBuf {
    scratch::file::<D::State>(call, "crash")
}

pub(super) fn exists<D: Driver>(call: &Call) -> bool {
    Folder::open::<D>(call, RELAY).is_ok()
}

/// Replaces a relay that has died or hangs. While the relay keeps clients waiting, returns a call with the parameters of the copy.
pub(super) fn keep<D: Driver>(call: &Call) -> Option<Call> {
    // The next tick tries again.
    let answer = revive(&Folder::open::<D>(call, RELAY).ok()?).ok()??;
    let answer: Result<Option<Sent>, String> = serde_json::from_slice(&answer).ok()?;
    Some(call.with(answer.ok()??))
}

/// Returns the answer of a relay that answers at once. The keeper and an operation may both do this at the same time. Of two new relays,
/// only one gets the lock.
fn revive(folder: &Folder) -> io::Result<Option<Vec<u8>>> {
    let holder = folder.holder(RELAY);
    let ping = || folder.exchange(&Request::<()>::Ping);
    match ping() {
        Ok(answer) if !answer.is_empty() => return Ok(Some(answer)),
        Err(error) if error.kind() == io::ErrorKind::TimedOut => {}
        // It may be starting.
        _ if programs::wait(in_seconds(START_S), || {
            folder.holder(RELAY).is_none() || ping().is_ok()
        }) && ping().is_ok() =>
        {
            return Ok(None);
        }
        _ => {}
    }
    if folder.holder(RELAY) == holder {
        folder.kill(RELAY);
    }
    if folder.exists() {
        folder.spawn(RELAY)?;
        await_start(folder);
    }
    Ok(None)
}

fn await_start(folder: &Folder) {
    programs::wait(in_seconds(START_S), || {
        !folder.exists() || folder.connect().is_ok()
    });
}

/// Ends the relay of a copy whose server has ended.
pub(super) fn end<D: Driver>(call: &Call) {
    if let Ok(folder) = Folder::open::<D>(call, RELAY) {
        let plan: Plan<Order<D>> = scratch::read(&folder.file(PLAN));
        folder.remove();
        plan.order.iter().for_each(D::Duty::clean_up);
    }
}

/// The relay.
pub(super) fn serve<D: Driver>(call: &Call) -> Result<(), Failure> {
    let folder = Folder::open::<D>(call, RELAY).map_err(|error| error.to_string())?;
    let _lock = folder.lock(RELAY).map_err(|error| error.to_string())?;
    // A client of the relay takes two descriptors.
    let most = getrlimit(Resource::Nofile).maximum;
    log(setrlimit(
        Resource::Nofile,
        Rlimit {
            current: most,
            maximum: most,
        },
    )
    .map_err(|error| error.to_string()));
    let plan: Plan<Order<D>> = scratch::read(&folder.file(PLAN));
    let relay = Arc::new(Relay::<D> {
        tunnel: Tunnel::new::<D>(call)?,
        duty: Mutex::new(D::Duty::new(call)),
        plan: Mutex::new(plan.clone()),
        file: folder.file(PLAN),
    });
    let entrances = plan
        .entrances
        .into_iter()
        .map(|(at, it)| Request::Entrance(at, it));
    let orders = plan.order.map(|it| Request::Order(Some(it))).into_iter();
    for request in orders.chain(plan.exit.map(Request::Exit)).chain(entrances) {
        // The next monitor repeats the request, and reports the error.
        let _ = relay.answer(request);
    }
    let listener = folder.listen().map_err(|error| error.to_string())?;
    while folder.exists() {
        if let Some((mut stream, request)) = accept(&listener) {
            let relay = Arc::clone(&relay);
            // Without a thread or an answer, the asker replaces this process.
            let _ = thread::Builder::new()
                .spawn(move || stream.write_all(&serde_json::to_vec(&relay.answer(request))?));
        }
        relay.tunnel.learn_members();
    }
    Ok(())
}

struct Relay<D: Driver> {
    tunnel: Tunnel,
    duty: Mutex<D::Duty>,
    plan: Mutex<Plan<Order<D>>>,
    file: PathBuf,
}

impl<D: Driver> Relay<D> {
    fn answer(&self, request: Request<Order<D>>) -> Result<Value, String> {
        match request {
            Request::Ping => {
                self.tunnel.ping()?;
                // A duty that is busy with an order has somebody who looks after it.
                let is_blocking = self.duty.try_lock().is_ok_and(|it| it.is_blocking());
                let exit = is_blocking.then(|| locked(&self.plan).exit.clone());
                return serde_json::to_value(exit.flatten().map(|it| it.call))
                    .map_err(|error| error.to_string());
            }
            Request::Exit(exit) => {
                self.save(|plan| plan.exit = Some(exit.clone()));
                self.tunnel.open_exit(exit)?;
            }
            Request::Entrance(address, entrance) => {
                self.save(|plan| _ = plan.entrances.insert(address, entrance.clone()));
                self.tunnel.open_entrance(address, entrance)?;
            }
            Request::Order(order) => {
                let mut duty = locked(&self.duty);
                self.save(|plan| plan.order.clone_from(&order));
                return serde_json::to_value(duty.obey(order.as_ref()))
                    .map_err(|error| error.to_string());
            }
        }
        Ok(Value::Null)
    }

    /// A plan that cannot be written is tried again with the next request. A relay must also work on a full disk.
    fn save(&self, change: impl FnOnce(&mut Plan<Order<D>>)) {
        let mut plan = locked(&self.plan);
        change(&mut plan);
        if *plan != scratch::read(&self.file) {
            log(scratch::write(&self.file, &*plan));
        }
    }
}

/// No thread of a relay leaves its data half changed.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
