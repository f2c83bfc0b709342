//! Serves metrics for Prometheus: `GET /metrics` over plain HTTP, if the configuration file enables it.
//!
//! Must never cost anything between scrapes, hold up the driver (it answers one event per scrape), or keep the
//! daemon from starting: if the address is taken, the daemon runs without metrics and retries.

mod copies;
mod gather;
mod outages;
mod text;

use crate::{alerts::Alerts, events::Events, links::Links, raft_control::RaftControl};
use std::{net::IpAddr, sync::Arc, time::Duration};
use tokio::{
    net::TcpListener,
    sync::Semaphore,
    time::{sleep, timeout},
};
use transport::{
    config::{Metrics as Settings, Timing},
    door::Door,
    log::Throttle,
    members::Members,
    scrape::{self, Scraped},
};

/// How long a refused caller has to read why.
const REFUSAL_LIMIT: Duration = Duration::from_millis(250);

/// Pause between two attempts to listen.
const AGAIN: Duration = Duration::from_secs(30);

/// Where the figures come from.
#[derive(Clone, Debug)]
pub(crate) struct Sources {
    /// The driver, for what the core knows.
    pub(crate) events: Events,
    /// Raft's own state, and commit durations.
    pub(crate) raft: RaftControl,
    /// The links.
    pub(crate) links: Links,
    /// The configuration, which names the alerts that have never been called.
    pub(crate) published: crate::events::Published,
    /// The alerts.
    pub(crate) alerts: Alerts,
}

impl Scraped for Sources {
    async fn text(&self) -> Option<String> {
        gather::all(self).await
    }
}

/// Serves until the runtime ends.
pub(crate) async fn serve(
    settings: Settings,
    members: Members,
    timing: Timing,
    sources: impl Scraped,
) {
    let mut door = Door::new(Box::new(listen(&settings).await), members, &timing);
    tracing::info!(address = %settings.listen, "serving metrics, unencrypted, to this host, members and metrics.allow");
    let places = Arc::new(Semaphore::new(settings.connections));
    let limit = Duration::from_millis(settings.request_timeout_ms);
    let log = Throttle::default();
    loop {
        let arrival = door.next().await;
        let from = arrival.remote.ip();
        if !arrival.is_known && !is_allowed(&settings, from) {
            log.warn(&format!(
                "metrics refused to {from}: it is neither a member nor in metrics.allow"
            ));
            process::spawn(timeout(REFUSAL_LIMIT, scrape::refuse(arrival.stream)));
            continue;
        }
        // Closed only when dropped, which it is not.
        let Ok(place) = places.clone().acquire_owned().await else {
            return;
        };
        let sources = sources.clone();
        process::spawn(async move {
            // Slow clients are cut off, whatever they are doing.
            let _ = timeout(limit, scrape::converse(arrival.stream, sources, limit)).await;
            drop(place);
        });
    }
}

fn is_allowed(settings: &Settings, address: IpAddr) -> bool {
    address.is_loopback() || settings.allow.iter().any(|some| some.contain(address))
}

async fn listen(settings: &Settings) -> TcpListener {
    let mut has_warned = false;
    loop {
        match TcpListener::bind(settings.listen).await {
            Ok(listener) => return listener,
            Err(error) if !has_warned => {
                has_warned = true;
                tracing::error!(
                    address = %settings.listen, %error,
                    "cannot serve metrics at the address in metrics.listen; everything else works; retrying every \
                     {} s", AGAIN.as_secs()
                );
            }
            Err(_) => {}
        }
        sleep(AGAIN).await;
    }
}

#[cfg(test)]
mod tests;
