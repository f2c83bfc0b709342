//! Keeps all calls of a device within its `pcmk_action_limit`: also monitors, checks and questions about power, which do not
//! pass through the core.

use crate::machine::{Abilities, BoxFuture, Call, CallResult, Plugin, Route};
use cib::routes::{Attempt, Outcome};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use stonithd_core::Device;
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout},
};

/// For each device with a limit: the limit, and as many permits.
type Limits = BTreeMap<String, (usize, Arc<Semaphore>)>;

/// The limits of all devices. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turns(Arc<Mutex<Limits>>);

impl Turns {
    /// Follows the configuration.
    pub(crate) fn set<'d>(&self, devices: impl Iterator<Item = &'d Device>) {
        let mut limits = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut old = std::mem::take(&mut *limits);
        limits.extend(devices.filter_map(|device| {
            let limit = device.strict_limit()?.min(Semaphore::MAX_PERMITS);
            let same = old.remove(&device.id).filter(|(was, _)| *was == limit);
            let turns = same.unwrap_or_else(|| (limit, Arc::new(Semaphore::new(limit))));
            Some((device.id.clone(), turns))
        }));
    }

    fn of(&self, device: &str) -> Option<Arc<Semaphore>> {
        let limits = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        limits.get(device).map(|(_, turns)| turns.clone())
    }
}

/// Passes a call on when its device is free.
#[derive(Debug)]
pub(crate) struct InTurn {
    pub(crate) plugin: Arc<dyn Plugin>,
    pub(crate) turns: Turns,
}

impl Plugin for InTurn {
    fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult> {
        let Some(turns) = self.turns.of(&call.device) else {
            return self.plugin.call(call);
        };
        Box::pin(async move {
            let (begun, limit) = (Instant::now(), Duration::from_millis(call.timeout_ms));
            let Ok(_turn) = timeout(limit, turns.acquire()).await else {
                let text = format!("busy with other actions for {} ms", call.timeout_ms);
                return CallResult::Failed(text);
            };
            let left_ms = limit.saturating_sub(begun.elapsed()).as_millis().max(1);
            let call = Call {
                timeout_ms: left_ms.try_into().unwrap_or(u64::MAX),
                ..call.clone()
            };
            self.plugin.call(&call).await
        })
    }

    fn describe<'a>(&'a self, kind: &'a str) -> BoxFuture<'a, Option<Abilities>> {
        self.plugin.describe(kind)
    }

    fn machine<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, Option<String>> {
        self.plugin.machine(call)
    }

    fn route<'a>(
        &'a self,
        call: &'a Call,
        route: &'a Route,
    ) -> BoxFuture<'a, Result<String, String>> {
        self.plugin.route(call, route)
    }

    fn try_route<'a>(&'a self, call: &'a Call, attempt: &'a Attempt) -> BoxFuture<'a, Outcome> {
        self.plugin.try_route(call, attempt)
    }
}
