//! Failover addresses of dedicated servers. Robot routes each to one of the servers; rerouting takes 20 to 110 s.

use crate::plugin::{Route, Until, web::Service};
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// How long an answer is reused: Robot allows 100 requests an hour.
const FRESH: Duration = Duration::from_secs(5 * 60);
/// First pause between checks of a new route, and before a locked address is tried again. It doubles each time.
const PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// Error code: the address is already routed to this server.
const DONE: &str = "FAILOVER_ALREADY_ROUTED";
/// Error code: another change is in progress.
const LOCKED: &str = "FAILOVER_LOCKED";

/// The servers that addresses were last seen routed to, and when.
#[derive(Debug, Default)]
pub(super) struct Routes(Mutex<BTreeMap<IpAddr, (Instant, String)>>);

#[derive(Deserialize)]
struct Answer {
    failover: Failover,
}

#[derive(Deserialize)]
struct Failover {
    /// `None`: the address is routed to no server.
    active_server_ip: Option<String>,
}

impl Routes {
    /// Returns the server that the address is routed to in the end.
    ///
    /// # Errors
    /// The reason. The new route may still take effect a little later.
    pub(super) async fn lead(
        &self,
        robot: &Service<'_>,
        route: &Route,
        until: Until,
    ) -> Result<String, String> {
        let Some(to) = route.to else {
            return match self.known(route.address) {
                Some(server) => Ok(server),
                None => self.look(robot, route.address).await,
            };
        };
        let mut server = self.look(robot, route.address).await?;
        if leads_to(&server, to) {
            return Ok(server);
        }
        tracing::info!("rerouting {} from '{server}' to {to}", route.address);
        switch(robot, route.address, to, until).await?;
        let mut pause = PAUSE;
        loop {
            server = self.look(robot, route.address).await?;
            if leads_to(&server, to) {
                return Ok(server);
            }
            if until.left() <= pause {
                let address = route.address;
                return Err(format!(
                    "{address} is not routed to {to} yet, but still to '{server}'"
                ));
            }
            sleep(pause).await;
            pause = LONGEST_PAUSE.min(2 * pause);
        }
    }

    async fn look(&self, robot: &Service<'_>, address: IpAddr) -> Result<String, String> {
        let answer: Answer = robot.get(&path(address)).await?;
        let server = answer.failover.active_server_ip.unwrap_or_default();
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.insert(address, (Instant::now(), server.clone()));
        Ok(server)
    }

    fn known(&self, address: IpAddr) -> Option<String> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (at, server) = known.get(&address)?;
        (at.elapsed() < FRESH).then(|| server.clone())
    }
}

async fn switch(
    robot: &Service<'_>,
    address: IpAddr,
    to: IpAddr,
    until: Until,
) -> Result<(), String> {
    let form = format!("active_server_ip={to}");
    let mut pause = PAUSE;
    loop {
        match robot.post::<Answer>(&path(address), &form).await {
            Ok(_) => return Ok(()),
            Err(problem) if problem.code == DONE => return Ok(()),
            Err(problem) if problem.code == LOCKED && until.left() > pause => {
                tracing::info!("{problem}; retrying");
            }
            Err(problem) => return Err(problem.into()),
        }
        sleep(pause).await;
        pause = LONGEST_PAUSE.min(2 * pause);
    }
}

fn path(address: IpAddr) -> String {
    format!("/failover/{address}")
}

fn leads_to(server: &str, to: IpAddr) -> bool {
    server.parse() == Ok(to)
}
