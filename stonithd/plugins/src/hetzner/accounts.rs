//! What this daemon knows of the failover addresses of each account at Robot, and the file that keeps a part of it for the next run.

use super::{share::Share, subnet};
use crate::THREADS;
use host::file::{Options, replace};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs,
    net::{IpAddr, Ipv4Addr},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Instant,
};

const FILE: &str = "robot-requests.json";

/// The accounts, by their user and the address of the webservice.
#[derive(Debug, Default)]
pub(super) struct Accounts {
    all: Arc<Mutex<BTreeMap<String, Arc<Account>>>>,
    /// Its lock is held while the file is written.
    file: Option<Arc<Mutex<PathBuf>>>,
}

#[derive(Debug, Default)]
pub(super) struct Account {
    known: Mutex<Known>,
    /// Held during a query, so that those who ask at the same time share its answer.
    pub(super) asking: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
pub(super) struct Known {
    pub(super) kept: Kept,
    /// By the address under which Robot knows each.
    pub(super) routes: BTreeMap<IpAddr, Watched>,
    /// The webservice has no list of all addresses, as may happen behind a proxy.
    pub(super) lacks_list: bool,
}

/// What outlasts the daemon.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Kept {
    pub(super) share: Share,
    /// The prefix lengths of the failover subnets in IPv4, by their first addresses.
    pub(super) subnets: BTreeMap<Ipv4Addr, u8>,
}

/// One failover address or subnet.
#[derive(Debug, Default)]
pub(super) struct Watched {
    /// The server that it was last seen routed to, and when.
    pub(super) seen: Option<(String, Instant)>,
    /// When this daemon began to watch it, or last tried to route it.
    pub(super) since: Option<Instant>,
    /// Until when an order may still take effect. Only a later answer says that it has not.
    pub(super) open_until: Option<Instant>,
    /// Robot has accepted that order.
    pub(super) is_under_way: bool,
    /// Robot has answered an order with an error of its own, and the address has not arrived since.
    pub(super) has_erred: bool,
    /// Held during an attempt to route it. The addresses of a subnet need only one order.
    pub(super) switching: Arc<tokio::sync::Mutex<()>>,
}

impl Accounts {
    /// A file that cannot be read counts as empty: Robot still enforces its limits.
    pub(super) fn kept_in(dir: &Path) -> Self {
        let file = dir.join(FILE);
        let text = fs::read(&file).unwrap_or_default();
        let kept: BTreeMap<String, Kept> = serde_json::from_slice(&text).unwrap_or_default();
        let all = kept.into_iter().map(|(name, kept)| {
            let account = Account::default();
            account.known().kept = kept;
            (name, Arc::new(account))
        });
        Self {
            all: Arc::new(Mutex::new(all.collect())),
            file: Some(Arc::new(Mutex::new(file))),
        }
    }

    pub(super) fn of(&self, name: &str) -> Arc<Account> {
        Arc::clone(locked(&self.all).entry(name.to_owned()).or_default())
    }

    /// Writes the file in the background, because no address may wait for a disk.
    pub(super) fn store(&self) {
        let (all, Some(file)) = (Arc::clone(&self.all), self.file.clone()) else {
            return;
        };
        THREADS.run(move || {
            let file = locked(&file);
            let accounts = locked(&all).clone().into_iter();
            let kept =
                BTreeMap::from_iter(accounts.map(|(name, it)| (name, it.known().kept.clone())));
            let text = serde_json::to_vec(&kept).unwrap_or_default();
            if let Err(error) = replace(&file, &*text, Options::unsynced(0o666)) {
                tracing::warn!("cannot write {}: {error}", file.display());
            }
        });
    }
}

impl Account {
    pub(super) fn known(&self) -> MutexGuard<'_, Known> {
        locked(&self.known)
    }
}

impl Known {
    /// The failover subnet in IPv4 that is known to have this address.
    pub(super) fn subnet_of(&self, address: IpAddr) -> Option<(IpAddr, u8)> {
        let IpAddr::V4(address) = address else {
            return None;
        };
        let (first, bits) = self.kept.subnets.range(..=address).next_back()?;
        let common = (first.to_bits() ^ address.to_bits()).leading_zeros();
        (common >= u32::from(*bits)).then_some(((*first).into(), *bits))
    }

    /// The address under which Robot knows this one.
    pub(super) fn name_of(&self, address: IpAddr) -> IpAddr {
        self.subnet_of(address).map_or(subnet(address), |it| it.0)
    }

    pub(super) fn route(&mut self, address: IpAddr) -> &mut Watched {
        let name = self.name_of(address);
        self.routes.entry(name).or_default()
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
