//! The logins that BMCs have just refused. Monitors do not repeat them for a while, because a BMC locks its user out after a
//! few. Fencing always tries.

use super::settings::Settings;
use crate::fault::Fault;
use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

/// This covers the tries of a monitor and the start that follows them.
const PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Refusals(Mutex<Vec<Refusal>>);

#[derive(Debug)]
struct Refusal {
    settings: Settings,
    address: String,
    at: Instant,
    fault: Fault,
}

impl Refusals {
    /// Returns the answer that this login has just got, if it was refused.
    pub(super) fn recent(&self, settings: &Settings, address: &str) -> Option<Fault> {
        let all = self.all();
        let found = all.iter().find(|r| r.is_of(settings, address));
        found.map(|refusal| refusal.fault.clone())
    }

    /// Notes how a login has ended.
    pub(super) fn note(&self, settings: &Settings, address: &str, failure: Option<&Fault>) {
        let mut all = self.all();
        all.retain(|refusal| !refusal.is_of(settings, address));
        let refused = failure.filter(|fault| fault.is_refused_login());
        all.extend(refused.map(|fault| Refusal {
            settings: settings.clone(),
            address: address.to_owned(),
            at: Instant::now(),
            fault: fault.clone(),
        }));
    }

    fn all(&self) -> MutexGuard<'_, Vec<Refusal>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|refusal| refusal.at.elapsed() < PAUSE);
        all
    }
}

impl Refusal {
    fn is_of(&self, settings: &Settings, address: &str) -> bool {
        self.address == address && self.settings == *settings
    }
}
