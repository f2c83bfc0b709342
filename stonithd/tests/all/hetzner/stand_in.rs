//! An account behind the lab's stand-in for Hetzner's web services, on the loopback interface. Its machines are only in memory.
//! It has the limits and delays of the documentation, and gives whatever answer a test has prepared.

#[path = "../../../../systole/lab/src/hetzner/api.rs"]
mod api;

use api::{Answer, Floating, Provider, Request, Route, cloud_error};
use serde_json::json;
use std::{
    collections::{BTreeMap, VecDeque},
    net::TcpListener,
    sync::{Arc, Mutex, MutexGuard},
    thread,
    time::{Duration, Instant},
};

/// How long an action of the cloud takes.
const ACTION: Duration = Duration::from_millis(700);

/// `robot:right`, and `#ws+example:right`.
const USERS: [&str; 2] = ["Basic cm9ib3Q6cmlnaHQ=", "Basic I3dzK2V4YW1wbGU6cmlnaHQ="];
const TOKEN: &str = "Bearer right";
const READ_ONLY: &str = "Bearer reads";

/// The requests that Robot allows in an hour.
const LIMITS: [(&str, usize); 4] = [
    ("GET /reset", 500),
    ("POST /reset", 50),
    ("GET /failover", 100),
    ("POST /failover", 50),
];

/// The failover addresses, each with the servers that it can be routed to. It begins at the first.
const FAILOVER: [(&str, [&str; 3]); 2] = [
    ("203.0.113.7", ["192.0.2.1", "192.0.2.2", "192.0.2.3"]),
    (
        "2001:db8:f::",
        ["2001:db8:1::", "2001:db8:2::", "2001:db8:3::"],
    ),
];

/// The buttons of a dedicated server.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Dedicated {
    /// Only a technician can reset it.
    Manual,
    Reset,
    /// It also has a power button, and reports whether it runs. A press toggles that, a little later.
    Power {
        runs: bool,
        toggles: Option<Instant>,
    },
}

/// An action of the cloud.
pub(crate) struct Action {
    server: u64,
    ends: Instant,
    pub(crate) fails: bool,
    /// The status that the server is yet to get from it.
    status: Option<&'static str>,
    /// The floating address that the server is yet to get from it.
    floating: Option<u64>,
}

/// The state of both services.
#[derive(Default)]
pub(crate) struct State {
    /// All requests so far.
    pub(crate) asked: Vec<String>,
    /// Answers to give before the usual ones.
    pub(crate) next: VecDeque<Answer>,
    /// Cloud servers by number: name and status.
    pub(crate) servers: BTreeMap<u64, (String, String)>,
    /// Floating addresses by number: the address, and its server.
    pub(crate) floating: BTreeMap<u64, (String, Option<u64>)>,
    /// Dedicated servers by number.
    pub(crate) dedicated: BTreeMap<u64, Dedicated>,
    /// How long a power button or a new route takes to have its effect.
    pub(crate) takes: Duration,
    /// How many requests Robot has refused for their rate.
    pub(crate) limited: usize,
    /// Whether actions of the cloud fail.
    pub(crate) action_fails: bool,
    /// The actions of the cloud, numbered from 1.
    pub(crate) actions: Vec<Action>,
    /// Refused logins of Robot. After the third one, every login is refused.
    refused: u32,
    /// The server that the failover address is routed to, and from when on.
    pub(crate) failover: Option<(String, Instant)>,
    /// The server that it was routed to before.
    former_server: String,
}

#[derive(Clone)]
pub(crate) struct StandIn {
    state: Arc<Mutex<State>>,
    pub(crate) address: String,
}

impl StandIn {
    pub(crate) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let state = State {
            servers: BTreeMap::from([
                (4711, ("n1".to_owned(), "running".to_owned())),
                (4712, ("n2".to_owned(), "running".to_owned())),
            ]),
            floating: BTreeMap::from([
                (71, ("203.0.113.7".to_owned(), Some(4711))),
                (72, ("2001:db8:f::/64".to_owned(), None)),
            ]),
            dedicated: BTreeMap::from([
                (321, Dedicated::Reset),
                (322, Dedicated::Manual),
                (
                    324,
                    Dedicated::Power {
                        runs: true,
                        toggles: None,
                    },
                ),
            ]),
            takes: ACTION,
            ..State::default()
        };
        let stand_in = Self {
            state: Arc::new(Mutex::new(state)),
            address,
        };
        let server = stand_in.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let server = server.clone();
                thread::spawn(move || {
                    api::converse(stream, |request| server.state().answer(request))
                });
            }
        });
        stand_in
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Returns all requests that change something.
    pub(crate) fn ordered(&self) -> Vec<String> {
        let state = self.state();
        let orders = state.asked.iter().filter(|a| a.starts_with("POST"));
        orders.cloned().collect()
    }
}

impl State {
    fn answer(&mut self, request: &Request) -> Answer {
        let Request {
            method, path, body, ..
        } = request;
        self.asked
            .push(format!("{method} {path} {body}").trim_end().to_owned());
        self.finish_actions();
        self.refuse_login(request)
            .or_else(|| self.next.pop_front())
            .or_else(|| self.refuse_beyond_limit(request))
            .unwrap_or_else(|| request.answer(self))
    }

    fn refuse_login(&mut self, request: &Request) -> Option<Answer> {
        match (request.is_for_cloud(), request.login.as_str()) {
            (true, READ_ONLY) if request.is_order() => Some(cloud_error(
                401,
                "token_readonly",
                "token is only allowed to perform GET requests",
            )),
            (true, TOKEN | READ_ONLY) => None,
            (false, login) if USERS.contains(&login) && self.refused < 3 => None,
            (is_for_cloud, _) => {
                self.refused += u32::from(!is_for_cloud);
                Some(request.unauthorized())
            }
        }
    }

    /// No test lasts for an hour, so every request counts.
    fn refuse_beyond_limit(&mut self, request: &Request) -> Option<Answer> {
        let line = format!("{} {}", request.method, request.path);
        let (kind, most) = LIMITS.iter().find(|(kind, _)| line.starts_with(kind))?;
        let made = self.asked.iter().filter(|a| a.starts_with(kind)).count();
        (made > *most).then(|| {
            self.limited += 1;
            let error = json!({
                "status": 403, "code": "RATE_LIMIT_EXCEEDED", "message": "Rate limit exceeded",
                "max_request": most, "interval": 3600
            });
            (403, json!({ "error": error }))
        })
    }

    fn finish_actions(&mut self) {
        let now = Instant::now();
        for action in self
            .actions
            .iter_mut()
            .filter(|a| a.ends <= now && !a.fails)
        {
            if let Some(status) = action.status.take() {
                self.servers.get_mut(&action.server).unwrap().1 = status.to_owned();
            }
            if let Some(id) = action.floating.take() {
                self.floating.get_mut(&id).unwrap().1 = Some(action.server);
            }
        }
    }
}

impl Provider for State {
    fn servers(&mut self) -> Result<Vec<(u64, String)>, Answer> {
        let all = self.servers.iter();
        Ok(all
            .map(|(number, (name, _))| (*number, name.clone()))
            .collect())
    }

    fn status(&mut self, server: u64) -> Result<String, Answer> {
        Ok(self.servers[&server].1.clone())
    }

    fn begin(&mut self, server: u64, action: &str) -> Result<u64, Answer> {
        let now = Instant::now();
        if self
            .actions
            .iter()
            .any(|a| a.server == server && a.ends > now)
        {
            return Err(cloud_error(423, "locked", "server is locked"));
        }
        self.actions.push(Action {
            server,
            ends: now + ACTION,
            fails: self.action_fails,
            floating: None,
            status: Some(if action == "poweroff" {
                "off"
            } else {
                "running"
            }),
        });
        Ok(self.actions.len() as u64)
    }

    fn outcome(&mut self, action: u64) -> Option<bool> {
        let action = &self.actions[action as usize - 1];
        let outcome = (action.ends <= Instant::now()).then_some(!action.fails);
        self.finish_actions();
        outcome
    }

    fn buttons(&mut self, server: u64) -> Option<(&'static [&'static str], &'static str)> {
        Some(match self.dedicated.get_mut(&server)? {
            Dedicated::Manual => (&["man"], "not supported"),
            Dedicated::Reset => (&["sw", "hw", "man"], "not supported"),
            Dedicated::Power { runs, toggles } => {
                *runs ^= toggles.take_if(|at| *at <= Instant::now()).is_some();
                let status = if *runs { "running" } else { "shut off" };
                (&["power", "power_long", "hw", "man"], status)
            }
        })
    }

    fn press(&mut self, server: u64, kind: &str) -> Result<(), Answer> {
        if let Some(Dedicated::Power { toggles, .. }) = self.dedicated.get_mut(&server)
            && kind.starts_with("power")
        {
            // A second press undoes the first.
            *toggles = toggles.xor(Some(Instant::now() + self.takes));
        }
        Ok(())
    }

    fn route(&mut self, address: &str) -> Option<Route> {
        let (_, servers) = FAILOVER.iter().find(|(known, _)| *known == address)?;
        let (active, is_locked) = match &self.failover {
            Some((server, from)) if *from <= Instant::now() => (server.clone(), false),
            Some(_) => (self.former_server.clone(), true),
            None => (servers[0].to_owned(), false),
        };
        Some(Route {
            servers: servers.map(str::to_owned).into(),
            active,
            is_locked,
        })
    }

    fn switch(&mut self, _address: &str, from: &str, to: &str) -> Result<(), Answer> {
        from.clone_into(&mut self.former_server);
        self.failover = Some((to.to_owned(), Instant::now() + self.takes));
        Ok(())
    }

    /// Only the servers 4711 to 4719 have addresses.
    fn addresses(&mut self, server: u64) -> (Option<String>, Option<String>) {
        let n = (4711..=4719).contains(&server).then(|| server - 4710);
        let both = n.map(|n| (format!("192.0.2.{n}"), format!("2001:db8:{n}::/64")));
        both.unzip()
    }

    fn floating(&mut self) -> Vec<Floating> {
        let all = self.floating.clone().into_iter();
        all.map(|(id, (ip, server))| Floating { id, ip, server })
            .collect()
    }

    fn assign(&mut self, floating: &Floating, server: u64) -> Result<u64, Answer> {
        let now = Instant::now();
        let locks = |a: &Action| a.server == server || a.floating == Some(floating.id);
        if self.actions.iter().any(|a| locks(a) && a.ends > now) {
            return Err(cloud_error(423, "locked", "another action is running"));
        }
        self.actions.push(Action {
            server,
            ends: now + self.takes,
            fails: self.action_fails,
            status: None,
            floating: Some(floating.id),
        });
        Ok(self.actions.len() as u64)
    }
}
