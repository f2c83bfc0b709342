//! Failover addresses and subnets of dedicated servers. Robot routes each to one of the servers; rerouting takes 20 to 110 s.
//!
//! Robot counts queries and orders apart, so no first order depends on a query. Every request is charged to this node's [`Share`].

use super::{
    accounts::{Account, Accounts, Watched},
    share::Share,
    subnet,
};
use crate::{
    Route, Until,
    fault::Fault,
    web::{Problem, Service},
};
use cib::routes::{Attempt, Outcome, Purpose, UNSETTLED_S};
use serde::{Deserialize, de::DeserializeOwned};
use std::{
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};
use tokio::time::{sleep, timeout};

/// How long an answer is reused.
const FRESH: Duration = Duration::from_secs(5 * 60);
/// For this long after a start, the order of a node that has died meanwhile may still take the address away.
const UNSETTLED: Duration = Duration::from_secs(UNSETTLED_S.unsigned_abs());
/// How long an answer from that time is reused, and any for a person.
const FRESH_WHILE_UNSETTLED: Duration = Duration::from_secs(10);
/// Time-out of an order, which leaves time for another if its connection has died.
const ORDER_MS: u64 = 120_000;
/// Time-out of a query during a change.
const QUERY_MS: u64 = 10_000;
/// The pause after a request that has not reached Robot, and before a failed order is checked.
const SOON_MS: u64 = 1_000;
/// The longest pause between two queries while an order may take effect, and during Robot's maintenance.
const WHILE_OPEN_MS: u64 = 10_000;
const IN_MAINTENANCE_MS: u64 = 30_000;

/// Error codes: the address is already routed to this server; another order is under way; this one is over; no such address.
const DONE: &str = "FAILOVER_ALREADY_ROUTED";
const LOCKED: &str = "FAILOVER_LOCKED";
const FAILED: &str = "FAILOVER_FAILED";
const UNKNOWN: &str = "NOT_FOUND";

/// The failover addresses of one account, for the length of one call.
pub(super) struct Failover<'a> {
    pub(super) robot: Service<'a>,
    pub(super) account: Arc<Account>,
    pub(super) accounts: &'a Accounts,
    /// How many nodes use the account.
    pub(super) nodes: usize,
    pub(super) until: Until,
}

#[derive(Deserialize)]
struct Answer {
    failover: Entry,
}

#[derive(Deserialize)]
struct Entry {
    ip: Option<String>,
    netmask: Option<String>,
    /// `None`: the address is routed to no server.
    active_server_ip: Option<String>,
}

impl Failover<'_> {
    /// Makes attempts for a person until the time is up. Returns the server that the address is routed to in the end.
    ///
    /// # Errors
    /// The reason. The new route may still take effect a little later.
    pub(super) async fn lead(&self, route: &Route) -> Result<String, String> {
        let mut attempt = Attempt::new(route.address, route.to, Purpose::Routine);
        let Some(to) = route.to else {
            if self.share(|it| it.before_query_ms(Purpose::Routine)) == 0 {
                let is_old = |(_, at): &mut (String, Instant)| at.elapsed() > FRESH_WHILE_UNSETTLED;
                self.watched(subnet(route.address), |it| it.seen.take_if(is_old));
            }
            return self.attempt(&attempt).await.result();
        };
        attempt.purpose = Purpose::Person;
        loop {
            let outcome = self.attempt(&attempt).await;
            let Some((problem, ms)) = outcome.problem.as_ref().zip(outcome.retry_ms) else {
                return outcome.result();
            };
            let pause = Duration::from_millis(ms);
            if self.until.left() <= pause {
                let address = subnet(route.address);
                return Err(format!("{address} is not routed to {to} yet: {problem}"));
            }
            sleep(pause).await;
            attempt.purpose = Purpose::Change;
        }
    }

    /// Looks the address up, and sends at most one order.
    pub(super) async fn attempt(&self, attempt: &Attempt) -> Outcome {
        let address = subnet(attempt.address);
        let mut outcome = match attempt.to.map(subnet) {
            Some(to) if address.is_ipv6() && to.is_ipv4() => Outcome::of(Err(format!(
                "{address} cannot be routed to {to}: give an IPv6 address of the server"
            ))),
            Some(to) => self.switch(attempt, to).await,
            None => {
                let server = self.look(address, attempt.purpose, self.until).await;
                Outcome::of(server.map_err(|problem| problem.to_string()))
            }
        };
        let name = self.name_of(address);
        outcome.shortage = self.share(|it| it.shortage(name));
        outcome.subnet = self.account.known().subnet_of(address);
        outcome.is_open |= self.watched(address, |it| it.open_until.is_some());
        outcome
    }

    async fn switch(&self, attempt: &Attempt, to: IpAddr) -> Outcome {
        let (address, purpose) = (attempt.address, attempt.purpose);
        let began = Instant::now();
        let seen = self
            .look(address, purpose, self.until.within(QUERY_MS))
            .await;
        let switching = self.watched(address, |it| {
            it.since = Some(began);
            Arc::clone(&it.switching)
        });
        let Ok(_turn) = timeout(self.until.left(), switching.lock()).await else {
            return later("another order for it is under way", SOON_MS);
        };
        // Another address of the subnet may have had it routed meanwhile.
        let server = self.seen_since(address, began);
        let is_there = server.as_ref().is_some_and(|it| leads_to(it, to));
        let is_under_way = server.is_some() && self.watched(address, |it| it.is_under_way);
        let name = self.name_of(address);
        let (wait_ms, repeats) = self.share(|it| {
            (
                it.before_order_ms(name, purpose),
                it.would_repeat(name, purpose),
            )
        });
        let mut outcome = match seen {
            _ if is_there && !attempt.insists => self.arrived(address, to),
            _ if is_under_way => later(still_at(server.as_deref()), self.poll_ms(WHILE_OPEN_MS)),
            Err(problem) if problem.is_maintenance && repeats => {
                later(problem, self.poll_ms(IN_MAINTENANCE_MS))
            }
            _ if wait_ms > 0 => {
                let text = format!(
                    "to stay within Robot's limit, this node sends no order for another {} s",
                    wait_ms.div_ceil(1_000)
                );
                later(text, self.pause_ms(address, purpose))
            }
            seen => self.order(attempt, to, &seen).await,
        };
        outcome.server = outcome.server.or(server);
        outcome
    }

    /// Sends an order. `seen` is the answer to the query before it.
    async fn order(
        &self,
        attempt: &Attempt,
        to: IpAddr,
        seen: &Result<String, Problem>,
    ) -> Outcome {
        let (name, purpose) = (self.name_of(attempt.address), attempt.purpose);
        tracing::info!("rerouting {name} to {to}");
        self.share(|it| it.count_order(name, purpose));
        self.accounts.store();
        let sent = Instant::now();
        // The caller may go away before the answer comes.
        let before = self.watched(name, |it| it.open_until.replace(sent + UNSETTLED));
        let (robot, form) = (
            self.robot.within(ORDER_MS),
            format!("active_server_ip={to}"),
        );
        let mut outcome = match robot.post::<Answer>(&path(name), &form).await {
            Ok(answer) => match self.note(name, answer.failover) {
                server if leads_to(&server, to) => self.arrived(name, to),
                server => {
                    self.watched(name, |it| it.is_under_way = true);
                    later(still_at(Some(&server)), SOON_MS)
                }
            },
            Err(problem) if problem.code == DONE => return self.arrived(name, to),
            Err(problem) => {
                self.watched(name, |it| match &*problem.code {
                    FAILED => it.open_until = before.max(Some(Instant::now())),
                    LOCKED => {}
                    "" if problem.leaves_open() => {}
                    // If the first of these orders were under way, Robot would have called the address locked.
                    _ if problem.leaves_open() => {
                        if std::mem::replace(&mut it.has_erred, true) {
                            it.open_until = Some(Instant::now());
                        }
                    }
                    _ => it.open_until = before,
                });
                self.refused(attempt, to, &problem, seen)
            }
        };
        outcome.has_ordered = true;
        outcome
    }

    fn refused(
        &self,
        attempt: &Attempt,
        to: IpAddr,
        problem: &Problem,
        seen: &Result<String, Problem>,
    ) -> Outcome {
        let name = self.name_of(attempt.address);
        if !is_counted(problem) {
            self.share(|it| it.refund_order(name));
            self.accounts.store();
        }
        if let Ok(server) = seen
            && leads_to(server, to)
            && problem.code != LOCKED
        {
            // It has only insisted, and has learnt nothing about the order of the other node.
            let mut outcome = Outcome::of(Ok(server.clone()));
            outcome.is_open = true;
            return outcome;
        }
        // Only a query can tell the subnet of an address.
        let may_be_in_subnet = problem.code == UNKNOWN && seen.as_ref().is_err_and(may_pass);
        match may_pass(problem) || may_be_in_subnet {
            true => later(problem, SOON_MS),
            false => Outcome::of(Err(problem.to_string())),
        }
    }

    fn arrived(&self, address: IpAddr, to: IpAddr) -> Outcome {
        let name = self.name_of(address);
        self.watched(name, |it| {
            it.seen = Some((to.to_string(), Instant::now()));
            (it.open_until, it.is_under_way, it.has_erred) = (None, false, false);
        });
        self.share(|it| it.settle(name));
        self.accounts.store();
        Outcome::of(Ok(to.to_string()))
    }

    /// The time until the next order, or until the next query if an earlier order may still take effect.
    fn pause_ms(&self, address: IpAddr, purpose: Purpose) -> u64 {
        let name = self.name_of(address);
        let wait_ms = self.share(|it| it.before_order_ms(name, purpose));
        match self.watched(address, |it| it.open_until.is_some()) {
            true => wait_ms.min(self.poll_ms(WHILE_OPEN_MS)),
            false => wait_ms,
        }
    }

    fn poll_ms(&self, longest_ms: u64) -> u64 {
        self.share(|it| it.between_queries_ms()).min(longest_ms)
    }

    /// Returns the server. A routine question gets an old answer if queries are scarce.
    async fn look(
        &self,
        address: IpAddr,
        purpose: Purpose,
        until: Until,
    ) -> Result<String, Problem> {
        let began = Instant::now();
        let Ok(_turn) = timeout(until.left(), self.account.asking.lock()).await else {
            return Err(Fault::passing("Robot does not answer in time").into());
        };
        let is_scarce = self.share(|it| it.before_query_ms(Purpose::Routine)) > 0;
        let known = self.watched(address, |it| {
            let since = *it.since.get_or_insert(began);
            let (server, at) = it.seen.clone()?;
            let will_do = purpose == Purpose::Routine && (is_scarce || is_fresh(at, since, began));
            (will_do || at >= began).then_some(server)
        });
        if let Some(server) = known {
            return Ok(server);
        }
        let purpose = match purpose {
            Purpose::Routine => Purpose::Change,
            other => other,
        };
        let has_several = self.account.known().routes.len() > 1;
        if has_several && let Some(server) = self.in_list(address, purpose, until).await? {
            return Ok(server);
        }
        let name = self.name_of(address);
        match self.query::<Answer>(&path(name), purpose, until).await {
            Ok(answer) => Ok(self.note(name, answer.failover)),
            // Robot knows a subnet only by its first address.
            Err(problem) if problem.code == UNKNOWN && address.is_ipv4() && !has_several => {
                self.in_list(address, purpose, until).await?.ok_or(problem)
            }
            Err(problem) => Err(problem),
        }
    }

    /// Reads all addresses of the account with one query, and returns the server of this one.
    async fn in_list(
        &self,
        address: IpAddr,
        purpose: Purpose,
        until: Until,
    ) -> Result<Option<String>, Problem> {
        let began = Instant::now();
        if self.account.known().lacks_list {
            return Ok(None);
        }
        match self.query::<Vec<Answer>>("/failover", purpose, until).await {
            Ok(all) => {
                for Answer { failover } in all {
                    if let Some(Ok(name)) = failover.ip.as_deref().map(str::parse) {
                        self.note(name, failover);
                    }
                }
            }
            Err(problem) if problem.code == UNKNOWN => self.account.known().lacks_list = true,
            Err(problem) => return Err(problem),
        }
        Ok(self.seen_since(address, began))
    }

    async fn query<T: DeserializeOwned>(
        &self,
        path: &str,
        purpose: Purpose,
        until: Until,
    ) -> Result<T, Problem> {
        let wait_s = self.share(|it| it.before_query_ms(purpose)).div_ceil(1_000);
        if wait_s > 0 {
            let text = format!(
                "to stay within Robot's limit, this node sends no query for another {wait_s} s"
            );
            return Err(Fault::passing(text).into());
        }
        self.share(Share::count_query);
        let left_ms = until.left().as_millis().try_into().unwrap_or(u64::MAX);
        let answer = self.robot.within(left_ms).get(path).await;
        match &answer {
            Err(problem) if !is_counted(problem) => self.share(Share::refund_query),
            _ => self.accounts.store(),
        }
        answer
    }

    /// Notes what Robot has said about the address with this name, and returns its server.
    fn note(&self, name: IpAddr, entry: Entry) -> String {
        let mask = entry.netmask.and_then(|it| it.parse::<Ipv4Addr>().ok());
        if let (IpAddr::V4(address), Some(mask)) = (name, mask) {
            let subnets = &mut self.account.known().kept.subnets;
            match u8::try_from(mask.to_bits().leading_ones()) {
                Ok(bits @ 1..32) => subnets.insert(address & mask, bits),
                _ => subnets.remove(&address),
            };
        }
        let (server, now) = (entry.active_server_ip.unwrap_or_default(), Instant::now());
        let has_moved = self.watched(name, |it| {
            let former = it.seen.replace((server.clone(), now));
            let has_moved = former.is_some_and(|(former, _)| former != server);
            it.open_until.take_if(|until| *until <= now);
            it.is_under_way &= it.open_until.is_some() && !has_moved;
            has_moved
        });
        if has_moved {
            let name = self.name_of(name);
            self.share(|it| it.settle(name));
        }
        server
    }

    fn seen_since(&self, address: IpAddr, since: Instant) -> Option<String> {
        let (server, at) = self.watched(address, |it| it.seen.clone())?;
        (at >= since).then_some(server)
    }

    fn name_of(&self, address: IpAddr) -> IpAddr {
        self.account.known().name_of(address)
    }

    fn watched<T>(&self, address: IpAddr, with: impl FnOnce(&mut Watched) -> T) -> T {
        with(self.account.known().route(address))
    }

    fn share<T>(&self, with: impl FnOnce(&mut Share) -> T) -> T {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let now_ms = now.as_millis().try_into().unwrap_or(u64::MAX);
        with(self.account.known().kept.share.at(now_ms, self.nodes))
    }
}

/// The outcome of an attempt that is worth another after this pause.
fn later(problem: impl ToString, pause_ms: u64) -> Outcome {
    let mut outcome = Outcome::of(Err(problem.to_string()));
    outcome.retry_ms = Some(pause_ms.max(1));
    outcome
}

fn still_at(server: Option<&str>) -> String {
    format!("it is still routed to '{}'", server.unwrap_or_default())
}

/// Whether an answer from this time may be reused for an address that has been watched `since` then.
fn is_fresh(at: Instant, since: Instant, now: Instant) -> bool {
    match at < since + UNSETTLED {
        true => now < at + FRESH_WHILE_UNSETTLED,
        false => now < at + FRESH,
    }
}

/// Robot does not say whether it counts requests during its maintenance, so that is assumed.
fn is_counted(problem: &Problem) -> bool {
    problem.has_arrived || problem.is_maintenance
}

/// Whether a request is worth repeating. An order that is carried out twice does no harm.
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
        let (mut at, mut asked_s) = (since, Vec::new());
        for second in (60..=600).step_by(60) {
            let now = since + Duration::from_secs(second);
            if !is_fresh(at, since, now) {
                at = now;
                asked_s.push(second);
            }
        }
        assert_eq!(asked_s, [60, 120, 180, 480]);
    }
}
