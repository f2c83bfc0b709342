//! Floating addresses of the Hetzner Cloud. The cloud assigns each to one server, by an action that takes a while and may fail.
//!
//! A project has 3600 requests an hour, and fencing needs them too. So questions share one budget, however many addresses there
//! are, and a request that has failed is repeated only after a growing pause.

use super::{
    cloud::{Meta, Started},
    subnet,
};
use crate::{
    Route, Until,
    fault::{Fault, Retry},
    web::{Problem, Service},
};
use cib::routes::{Attempt, Outcome, Purpose};
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};

/// In the long run, questions cause one request in this time, which makes 144 an hour.
const PER_REQUEST: Duration = Duration::from_secs(25);
/// How far questions may get ahead of that rate.
const CREDIT: Duration = Duration::from_secs(125);
/// Time-out for reading the project, and for an order. It leaves time for another attempt if a connection has died.
const REQUESTS_MS: u64 = 20_000;
/// The first pause in a change. It doubles each time.
const PAUSE: Duration = Duration::from_millis(500);
/// The longest pause between two checks of an action, and between two attempts.
const BETWEEN_CHECKS: Duration = Duration::from_secs(2);
const BETWEEN_ATTEMPTS: Duration = Duration::from_secs(10);

/// What this daemon knows of floating addresses.
#[derive(Debug, Default)]
pub(super) struct Assignments {
    /// The last reading, by device. Held while a question reads the project; a change never waits for it.
    readings: tokio::sync::Mutex<BTreeMap<String, Reading>>,
    /// The servers to which this daemon has assigned addresses, and when. A reading that began earlier is out of date.
    assigned: Mutex<BTreeMap<IpAddr, (String, Instant)>>,
}

#[derive(Debug)]
struct Reading {
    project: Result<Project, Fault>,
    began: Instant,
    budget: Budget,
}

/// The time until which the requests so far have used up the rate.
#[derive(Clone, Copy, Debug)]
struct Budget(Instant);

impl Budget {
    fn is_left(self, now: Instant) -> bool {
        self.0 <= now + CREDIT
    }

    fn after(self, now: Instant, requests: u32) -> Self {
        Self(self.0.max(now) + PER_REQUEST * requests)
    }
}

impl Assignments {
    /// Returns the main address of the server that the address is assigned to in the end, or nothing if it has no server.
    ///
    /// # Errors
    /// The reason. The new assignment may still take effect a little later.
    pub(super) async fn lead(
        &self,
        cloud: &Service<'_>,
        device: &str,
        route: &Route,
        until: Until,
    ) -> Result<String, String> {
        let attempt = Attempt::new(route.address, route.to, Purpose::Routine);
        let mut pause = PAUSE;
        loop {
            let outcome = self.attempt(cloud, device, &attempt, until).await;
            let to = route.to.filter(|_| outcome.retry_ms.is_some());
            let (problem, to) = match (outcome.result(), to) {
                (Err(problem), Some(to)) => (problem, to),
                (result, _) => return result,
            };
            let address = subnet(route.address);
            if until.left() <= 2 * pause {
                return Err(format!("{address} is not assigned to {to} yet: {problem}"));
            }
            tracing::info!("cannot assign {address} to {to}: {problem}; retrying");
            sleep(pause).await;
            pause = BETWEEN_ATTEMPTS.min(2 * pause);
        }
    }

    /// Looks the address up, or tries once to assign it.
    pub(super) async fn attempt(
        &self,
        cloud: &Service<'_>,
        device: &str,
        attempt: &Attempt,
        until: Until,
    ) -> Outcome {
        let (address, mut outcome) = (subnet(attempt.address), Outcome::default());
        let result = match attempt.to {
            None => {
                let answer = self.look(cloud, device, address, attempt.purpose);
                let late = |_| Err(Fault::passing("the cloud does not answer in time"));
                timeout(until.left(), answer).await.unwrap_or_else(late)
            }
            Some(to) => {
                self.assigned().remove(&address);
                let route = (address, to, attempt.insists);
                let assigned = assign(cloud, route, until, &mut outcome).await;
                assigned.inspect(|server| {
                    let note = (server.clone(), Instant::now());
                    self.assigned().insert(address, note);
                })
            }
        };
        match result {
            Ok(server) => outcome.server = Some(server),
            Err(fault) => {
                outcome.retry_ms = (fault.retry != Retry::No).then_some(0);
                outcome.problem = Some(fault.into());
            }
        }
        outcome
    }

    /// Reads the project if the budget allows it, and repeats the last answer or failure otherwise.
    async fn look(
        &self,
        cloud: &Service<'_>,
        device: &str,
        address: IpAddr,
        purpose: Purpose,
    ) -> Result<String, Fault> {
        let mut readings = self.readings.lock().await;
        let began = Instant::now();
        let budget = readings.get(device).map_or(Budget(began), |it| it.budget);
        // Such a question follows an event, so it is rare. It is not charged, or monitors would go without answers afterwards.
        let is_charged = purpose == Purpose::Routine;
        let after = |requests| match is_charged {
            true => budget.after(began, requests),
            false => budget,
        };
        if !is_charged || budget.is_left(began) {
            // A reading that is given up at the deadline counts too.
            let given_up = Reading {
                project: Err(Fault::passing("the cloud does not answer in time")),
                began,
                budget: after(1),
            };
            readings.insert(device.to_owned(), given_up);
            let mut requests = 0;
            let reading = Reading {
                project: Project::read(cloud, &mut requests).await,
                began,
                budget: after(requests),
            };
            readings.insert(device.to_owned(), reading);
        }
        let reading = &readings[device];
        match self.assigned().get(&address) {
            Some((server, at)) if *at > reading.began => Ok(server.clone()),
            _ => reading
                .project
                .as_ref()
                .map_err(Clone::clone)?
                .holder(address),
        }
    }

    fn assigned(&self) -> MutexGuard<'_, BTreeMap<IpAddr, (String, Instant)>> {
        self.assigned.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Makes one attempt, unless the server has the address already. Returns the server's main address, and notes what became of its order.
async fn assign(
    cloud: &Service<'_>,
    (address, to, insists): (IpAddr, IpAddr, bool),
    until: Until,
    outcome: &mut Outcome,
) -> Result<String, Fault> {
    let project = Project::read(cloud, &mut 0).await?;
    let (floating, server) = (project.floating(address)?, project.server_at(to)?);
    if floating.server == Some(server.id) && !insists {
        return Ok(server.main_address(address));
    }
    tracing::info!("assigning {address} to the server {}", server.name);
    let path = format!("/floating_ips/{}/actions/assign", floating.id);
    let order = serde_json::json!({ "server": server.id });
    let started = cloud.within(REQUESTS_MS).post_json(&path, &order).await;
    outcome.has_ordered = true;
    outcome.is_open = started.as_ref().err().is_none_or(Problem::leaves_open);
    let Started { mut action } = started?;
    let mut pause = PAUSE;
    while action.is_running() {
        if until.left() <= 2 * pause {
            return Err(Fault::uncertain("the cloud's action is still running"));
        }
        sleep(pause).await;
        pause = BETWEEN_CHECKS.min(2 * pause);
        action = action.again(&cloud.within(REQUESTS_MS)).await?;
    }
    outcome.is_open = false;
    action.result(&server.name)?;
    Ok(server.main_address(address))
}

/// The floating addresses and the servers of a project.
#[derive(Debug, Default)]
struct Project {
    floating: Vec<Floating>,
    servers: Vec<Server>,
}

#[derive(Deserialize)]
struct Page {
    floating_ips: Option<Vec<Floating>>,
    servers: Option<Vec<Server>>,
    meta: Option<Meta>,
}

#[derive(Debug, Deserialize)]
struct Floating {
    id: u64,
    /// An IPv4 address, or an IPv6 subnet with `/64`.
    ip: String,
    server: Option<u64>,
    #[serde(default)]
    blocked: bool,
}

#[derive(Debug, Deserialize)]
struct Server {
    id: u64,
    name: String,
    public_net: PublicNet,
}

/// A server may lack either address.
#[derive(Debug, Deserialize)]
struct PublicNet {
    ipv4: Option<Primary>,
    ipv6: Option<Primary>,
}

#[derive(Debug, Deserialize)]
struct Primary {
    /// As in [`Floating`].
    ip: String,
}

impl Project {
    /// The cloud cannot search by address, so this reads both lists, and counts its requests.
    async fn read(cloud: &Service<'_>, requests: &mut u32) -> Result<Self, Fault> {
        let (cloud, mut project) = (cloud.within(REQUESTS_MS), Self::default());
        for list in ["floating_ips", "servers"] {
            let mut next = Some(1);
            while let Some(number) = next {
                *requests += 1;
                let path = format!("/{list}?per_page=50&page={number}");
                let page: Page = cloud.get(&path).await?;
                if page.floating_ips.is_none() && page.servers.is_none() {
                    return Err(Fault::uncertain(format!(
                        "the answer to {path} has no list"
                    )));
                }
                project
                    .floating
                    .extend(page.floating_ips.unwrap_or_default());
                project.servers.extend(page.servers.unwrap_or_default());
                next = page.meta.and_then(|meta| meta.page_after(number));
            }
        }
        Ok(project)
    }

    fn floating(&self, address: IpAddr) -> Result<&Floating, Fault> {
        let mut all = self.floating.iter();
        let found = all.find(|it| parsed(&it.ip) == Some(address));
        found.ok_or_else(|| {
            Fault::lasting(format!(
                "{address} is not a floating address of the project that the device's token belongs to"
            ))
        })
    }

    fn server_at(&self, main: IpAddr) -> Result<&Server, Fault> {
        let mut all = self.servers.iter();
        let found = all.find(|server| server.addresses().any(|own| own == subnet(main)));
        found.ok_or_else(|| {
            Fault::lasting(format!(
                "no server of this project has the public address {main}"
            ))
        })
    }

    fn holder(&self, address: IpAddr) -> Result<String, Fault> {
        let floating = self.floating(address)?;
        if floating.blocked {
            let text = format!("Hetzner has blocked {address}: ask its support");
            return Err(Fault::lasting(text));
        }
        let Some(id) = floating.server else {
            return Ok(String::new());
        };
        let server = self.servers.iter().find(|server| server.id == id);
        let unlisted = || Fault::passing(format!("{address} has the unknown server {id}"));
        Ok(server.ok_or_else(unlisted)?.main_address(address))
    }
}

impl Server {
    fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        let PublicNet { ipv4, ipv6 } = &self.public_net;
        ipv4.iter().chain(ipv6).filter_map(|it| parsed(&it.ip))
    }

    /// Returns its address of the same family as the floating one, or else its name.
    fn main_address(&self, floating: IpAddr) -> String {
        let mut all = self.addresses();
        let found = all.find(|own| own.is_ipv4() == floating.is_ipv4());
        found.map_or_else(|| self.name.clone(), |own| own.to_string())
    }
}

fn parsed(text: &str) -> Option<IpAddr> {
    text.split('/').next()?.parse().ok().map(subnet)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_every_second_stays_within_the_budget_and_gets_recent_answers() {
        let start = Instant::now();
        let (mut budget, mut read_s) = (Budget(start), Vec::new());
        for second in 0..3_600 {
            let now = start + Duration::from_secs(second);
            if budget.is_left(now) {
                budget = budget.after(now, 2);
                read_s.push(second);
            }
        }
        assert_eq!(2 * read_s.len(), 150);
        assert!(read_s.windows(2).all(|pair| pair[1] - pair[0] <= 50));
    }
}
