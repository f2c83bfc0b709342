//! Failover addresses of dedicated servers. Robot routes each to one of the servers; rerouting takes 20 to 110 s.
//!
//! Robot allows 100 queries and 50 orders an hour, and counts them apart. So no order depends on a query.

use super::subnet;
use crate::{
    Route, Until,
    fault::Fault,
    web::{Problem, Service},
};
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// How long an answer is reused.
const FRESH: Duration = Duration::from_secs(5 * 60);
/// For this long after a start, the order of a node that has died meanwhile may still take the address away.
const UNSETTLED: Duration = Duration::from_secs(150);
/// How long an answer from that time is reused.
const FRESH_WHILE_UNSETTLED: Duration = Duration::from_secs(10);
/// Time-out of an order, which leaves time for another if its connection has died.
const ORDER_MS: u64 = 120_000;
/// Time-out of a query during a change.
const QUERY_MS: u64 = 10_000;
/// First pause before a change is checked. It doubles each time.
const PAUSE: Duration = Duration::from_secs(1);
/// The longest pause between two queries, and between two orders.
const BETWEEN_QUERIES: Duration = Duration::from_secs(10);
const BETWEEN_ORDERS: Duration = Duration::from_secs(30);

/// Error code: the address is already routed to this server.
const DONE: &str = "FAILOVER_ALREADY_ROUTED";

/// The servers that addresses were last seen routed to, and when.
#[derive(Debug, Default)]
pub(super) struct Routes(Mutex<BTreeMap<IpAddr, Seen>>);

#[derive(Debug)]
struct Seen {
    server: String,
    at: Instant,
    /// When this daemon began to watch the address, or last began to route it.
    since: Instant,
}

impl Seen {
    fn is_fresh(&self, now: Instant) -> bool {
        match self.at < self.since + UNSETTLED {
            true => now < self.at + FRESH_WHILE_UNSETTLED,
            false => now < self.at + FRESH,
        }
    }
}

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
    ) -> Result<String, Fault> {
        let address = subnet(route.address);
        match route.to.map(subnet) {
            Some(to) if address.is_ipv6() && to.is_ipv4() => Err(Fault::lasting(format!(
                "{address} cannot be routed to {to}: give an IPv6 address of the server"
            ))),
            Some(to) => self.switch(robot, address, to, until).await,
            None => match self.known(address) {
                Some(server) => Ok(server),
                None => Ok(self.look(robot, address).await?),
            },
        }
    }

    /// Checks and orders in turn until the address is routed to the server. Where queries fail, the answer to another order
    /// tells as much.
    async fn switch(
        &self,
        robot: &Service<'_>,
        address: IpAddr,
        to: IpAddr,
        until: Until,
    ) -> Result<String, Fault> {
        self.seen().remove(&address);
        let (mut pause, mut is_under_way) = (PAUSE, false);
        let mut hindrance = String::new();
        loop {
            match self.look(&robot.within(QUERY_MS), address).await {
                Ok(server) if leads_to(&server, to) => return Ok(server),
                Ok(server) => hindrance = format!("it is still routed to '{server}'"),
                Err(problem) => {
                    tracing::info!("cannot check the route of {address}: {problem}");
                    is_under_way = false;
                }
            }
            if !is_under_way {
                tracing::info!("rerouting {address} to {to}");
                match self.order(&robot.within(ORDER_MS), address, to).await {
                    Ok(server) if leads_to(&server, to) => return Ok(server),
                    Ok(server) => {
                        hindrance = format!("it is still routed to '{server}'");
                        is_under_way = true;
                    }
                    Err(problem) if may_pass(&problem) => {
                        if !problem.has_arrived {
                            // It has not counted against Robot's limits, so the pause need not grow.
                            pause = PAUSE;
                        }
                        hindrance = problem.to_string();
                    }
                    Err(problem) => return Err(problem.into()),
                }
            }
            let wait = match is_under_way {
                true => pause.min(BETWEEN_QUERIES),
                false => pause,
            };
            if until.left() <= wait {
                return Err(Fault::uncertain(format!(
                    "{address} is not routed to {to} yet: {hindrance}"
                )));
            }
            sleep(wait).await;
            pause = BETWEEN_ORDERS.min(2 * pause);
        }
    }

    async fn look(&self, robot: &Service<'_>, address: IpAddr) -> Result<String, Problem> {
        let answer: Answer = robot.get(&path(address)).await?;
        Ok(self.note(address, answer.failover.active_server_ip))
    }

    async fn order(
        &self,
        robot: &Service<'_>,
        address: IpAddr,
        to: IpAddr,
    ) -> Result<String, Problem> {
        let form = format!("active_server_ip={to}");
        let server = match robot.post::<Answer>(&path(address), &form).await {
            Ok(answer) => answer.failover.active_server_ip,
            Err(problem) if problem.code == DONE => Some(to.to_string()),
            Err(problem) => return Err(problem),
        };
        Ok(self.note(address, server))
    }

    fn note(&self, address: IpAddr, server: Option<String>) -> String {
        let server = server.unwrap_or_default();
        let (mut all, at) = (self.seen(), Instant::now());
        let seen = Seen {
            server: server.clone(),
            at,
            since: all.get(&address).map_or(at, |seen| seen.since),
        };
        all.insert(address, seen);
        server
    }

    fn known(&self, address: IpAddr) -> Option<String> {
        let all = self.seen();
        let seen = all.get(&address)?;
        seen.is_fresh(Instant::now()).then(|| seen.server.clone())
    }

    fn seen(&self) -> MutexGuard<'_, BTreeMap<IpAddr, Seen>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether an order is worth repeating. One that is carried out twice does no harm.
fn may_pass(problem: &Problem) -> bool {
    problem.is_passing() || problem.leaves_open()
}

fn path(address: IpAddr) -> String {
    format!("/failover/{address}")
}

fn leads_to(server: &str, to: IpAddr) -> bool {
    server.parse() == Ok(to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn monitors_ask_again_while_another_order_may_be_under_way() {
        let since = Instant::now();
        let mut seen = Seen {
            server: String::new(),
            at: since,
            since,
        };
        let mut asked_s = Vec::new();
        for second in (60..=600).step_by(60) {
            let now = since + Duration::from_secs(second);
            if !seen.is_fresh(now) {
                seen.at = now;
                asked_s.push(second);
            }
        }
        assert_eq!(asked_s, [60, 120, 180, 480]);
    }
}
