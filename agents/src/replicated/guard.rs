//! The relay's duty for a primary whose clients can cancel a commit's wait: it holds back the server's answers while the standbys are
//! silent. The engine's module `hold` decides when. The clients' connections do not pass through the relay for this.

use super::{
    Driver, Shell as _, log,
    relay::{self, Duty, locked},
};
use crate::{call::Call, scratch::now_ms};
use connections::Hold;
use protocol::copies::Advice;
use replication::hold::{Sample, TICK_MS, Watch};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{
    marker::PhantomData,
    net::{IpAddr, ToSocketAddrs as _},
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

/// The pause before the next connection to a server that has refused one.
const RECONNECT: Duration = Duration::from_millis(500);
/// An error that lasts so long is reported.
const LASTING_MS: u64 = 10_000;

/// A connection to the primary on this node, which is kept open.
pub(crate) trait Sensor: Sized + 'static {
    /// What it takes to connect.
    type Access: Clone + PartialEq + Send + Serialize + DeserializeOwned;

    fn open(access: &Self::Access) -> Result<Self, String>;

    /// Fails if the server is no primary, or does not answer within a few seconds. The sensor is then opened anew.
    fn sample(&mut self) -> Result<Sample, String>;
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Order<Access> {
    access: Access,
    port: u16,
    /// The addresses of the service. Whatever the server sends from these is held.
    served: Vec<IpAddr>,
    /// The hosts of the nodes. What else the server sends to these is not held, because the replication is among it.
    spared: Vec<String>,
}

pub(crate) struct Guard<S: Sensor> {
    watching: Option<Watching<S::Access>>,
    sensor: PhantomData<fn() -> S>,
}

/// An order, and what the thread that follows it shares with the relay.
type Watching<Access> = (Order<Access>, Arc<Mutex<Shared>>);

/// Its lock is held while the hold is changed.
#[derive(Default)]
struct Shared {
    is_dismissed: bool,
    is_holding: bool,
    /// Since when the guard has not worked, and why.
    trouble: Option<(u64, String)>,
}

/// Has the relay guard the primary on this node. Returns the problem if it cannot.
pub(crate) fn begin<D: Driver<Duty = Guard<S>>, S: Sensor>(
    driver: &mut D,
    access: S::Access,
    port: u16,
) -> Result<Option<Advice>, String> {
    if !relay::is_in_use() {
        return Ok(None);
    }
    let call = driver.call().clone();
    let cluster = driver.cluster()?;
    let given = call
        .parameter("addresses")
        .unwrap_or_default()
        .split_whitespace();
    let given = given.filter_map(|pair| Some(pair.split_once('=')?.1.to_owned()));
    let order = Order {
        access,
        port,
        served: cluster
            .service_addresses()
            .ok_or("the addresses of the service are not known")?,
        spared: cluster
            .all_addresses()
            .into_values()
            .flatten()
            .chain(given)
            .collect(),
    };
    let trouble = relay::order::<D>(&call, Some(order)).map_or_else(Some, Option::flatten);
    Ok(trouble.map(|cause| {
        let (service, me) = (cluster.service(), &cluster.me);
        Advice::new(
            format!("The primary of {service} on {me} could report a cancelled commit as done before a standby has that commit: {cause}"),
            "correct that; the agent needs one connection to the server, and a kernel with nftables",
        )
    }))
}

/// Ends the guard of a server that takes no more commits. Answers that are still held are never sent.
pub(crate) fn end<D: Driver<Duty = Guard<S>>, S: Sensor>(call: &Call) {
    if relay::exists::<D>(call) {
        log(relay::order::<D>(call, None).map(drop));
    }
}

impl<S: Sensor> Duty for Guard<S> {
    type Order = Order<S::Access>;
    /// Why the primary is not guarded.
    type Status = Option<String>;

    fn new(_: &Call) -> Self {
        Self {
            watching: None,
            sensor: PhantomData,
        }
    }

    fn obey(&mut self, order: Option<&Self::Order>) -> Option<String> {
        if let Some((old, shared)) = self.watching.take_if(|(old, _)| Some(&*old) != order) {
            locked(&shared).is_dismissed = true;
            if order.is_none_or(|new| new.port != old.port) {
                Self::clean_up(&old);
            }
        }
        if self.watching.is_none() {
            let (order, shared) = (order?.clone(), Arc::default());
            let own = (order.clone(), Arc::clone(&shared));
            if let Err(error) = thread::Builder::new().spawn(move || watch::<S>(&own.0, &own.1)) {
                return Some(error.to_string());
            }
            self.watching = Some((order, shared));
        }
        let (since_ms, text) = locked(&self.watching.as_ref()?.1).trouble.clone()?;
        (now_ms() >= since_ms + LASTING_MS).then_some(text)
    }

    fn is_blocking(&self) -> bool {
        let mut all = self.watching.iter();
        all.any(|(_, shared)| locked(shared).is_holding)
    }

    fn clean_up(order: &Self::Order) {
        log(Hold::of(order.port)
            .discard()
            .map_err(|error| format!("cannot discard the answers that were held: {error}")));
    }
}

/// A hold stays as it is while the server does not answer.
fn watch<S: Sensor>(order: &Order<S::Access>, shared: &Mutex<Shared>) {
    let spared = order
        .spared
        .iter()
        .flat_map(|host| (&**host, 0).to_socket_addrs().into_iter().flatten());
    let (spared, hold) = (
        Vec::from_iter(spared.map(|it| it.ip())),
        Hold::of(order.port),
    );
    let found = hold
        .is_on()
        .map_err(|error| format!("cannot use nftables: {error}"));
    let (mut is_holding, mut sensor) = (found == Ok(true), None);
    let mut watch = Watch::new(is_holding);
    loop {
        let sample = sensor
            .take()
            .map_or_else(|| S::open(&order.access), Ok)
            .and_then(|mut it| {
                let sample = it.sample()?;
                sensor = Some(it);
                Ok(sample)
            });
        let mut shared = locked(shared);
        if shared.is_dismissed {
            return;
        }
        let is_wanted = match &sample {
            Ok(sample) => watch.observe(*sample, now_ms()),
            Err(_) => {
                // The next sensor may count from another position.
                watch = Watch::new(is_holding);
                is_holding
            }
        };
        // A hold is renewed in every tick, because a firewall that is reloaded may delete it.
        let changed = match (is_wanted, is_holding) {
            (true, _) => hold.begin(&order.served, &spared),
            (false, true) => hold.release(),
            (false, false) => Ok(()),
        };
        is_holding = is_wanted || changed.is_err();
        shared.is_holding = is_holding;
        let changed = changed.map_err(|error| format!("cannot hold back its answers: {error}"));
        let error = found.clone().and(changed).and(sample).err();
        shared.trouble =
            error.map(|text| (shared.trouble.as_ref().map_or_else(now_ms, |it| it.0), text));
        drop(shared);
        thread::sleep(if sensor.is_some() {
            Duration::from_millis(TICK_MS)
        } else {
            RECONNECT
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::programs::{self, in_seconds};
    use nix::sched::{CloneFlags, unshare};
    use std::{
        io::{ErrorKind, Read as _, Write as _},
        net::{TcpListener, TcpStream},
        process::Command,
    };

    static SAMPLE: Mutex<Sample> = Mutex::new(Sample {
        committed: 0,
        confirmed: Some(0),
    });

    struct Scripted;

    impl Sensor for Scripted {
        type Access = ();

        fn open((): &()) -> Result<Self, String> {
            Ok(Self)
        }

        fn sample(&mut self) -> Result<Sample, String> {
            Ok(*locked(&SAMPLE))
        }
    }

    /// Sends one byte, and returns the client's end of the connection.
    fn answer((mut server, client): (TcpStream, TcpStream)) -> TcpStream {
        server.write_all(b"k").unwrap();
        client
    }

    fn read(client: &mut TcpStream, limit_ms: u64) -> Result<usize, ErrorKind> {
        let limit = Duration::from_millis(limit_ms);
        client.set_read_timeout(Some(limit)).unwrap();
        client.read(&mut [0]).map_err(|error| error.kind())
    }

    #[test]
    fn a_held_answer_arrives_after_the_confirmation_and_never_after_a_demotion() {
        // Only this thread and those that it starts enter the new namespace.
        let up = || {
            Command::new("ip")
                .args(["link", "set", "lo", "up"])
                .status()
        };
        let hold = Hold::of(5432);
        if unshare(CloneFlags::CLONE_NEWNET).is_err() || up().is_err() || hold.is_on().is_err() {
            return println!("skipped: the guard: needs root, ip and nftables");
        }
        let listener = TcpListener::bind("0.0.0.0:5432").unwrap();
        let connect = |host| {
            let client = TcpStream::connect((host, 5432)).unwrap();
            (listener.accept().unwrap().0, client)
        };
        let [replica, first] = ["127.0.0.1", "127.0.0.100"].map(connect);
        let mut guard = Guard::<Scripted>::new(&Call::from_environment());
        guard.obey(Some(&Order {
            access: (),
            port: 5432,
            served: vec![[127, 0, 0, 100].into()],
            spared: vec!["127.0.0.1".to_owned(), "::1".to_owned()],
        }));
        let commit = || {
            locked(&SAMPLE).committed += 1;
            assert!(programs::wait(in_seconds(30), || hold.is_on().unwrap()));
        };

        assert!(!guard.is_blocking());
        commit();
        assert!(guard.is_blocking());
        let mut client = answer(first);
        assert_eq!(read(&mut answer(replica), 30_000), Ok(1));
        assert_eq!(read(&mut client, 300), Err(ErrorKind::WouldBlock));
        locked(&SAMPLE).confirmed = Some(1);
        assert_eq!(read(&mut client, 30_000), Ok(1));

        commit();
        // A client that cancels a statement opens a new connection during the hold.
        let mut client = answer(connect("127.0.0.100"));
        guard.obey(None);
        assert!(!hold.is_on().unwrap());
        // The client learns of the end when it next sends something.
        let _ = client.write_all(b"?");
        assert_ne!(read(&mut client, 30_000), Ok(1));
    }
}
