//! Rented nodes: each runs a simulation of Hetzner's web services, as far as Systole uses them, which controls the lab's own
//! power switch. Their behaviour when busy, rate-limited or broken is tested in `stonithd/tests/all/hetzner`.

mod api;
mod failover;

use crate::{
    layout::{IN_NODE_SHARED, Power, Spec},
    wire::{self, Ask},
};
use api::{Answer, Floating, Provider, Request, Route};
use failover::Failover;
use std::{
    net::{Ipv4Addr, TcpListener},
    ops::RangeInclusive,
    path::Path,
    thread,
    time::Duration,
};

/// Address of the services. Unencrypted credentials are only allowed on the local machine.
const ADDRESS: &str = "127.0.0.1:8081";
/// Time limit for a node to lose its power or to boot.
const SWITCH_LIMIT: Duration = Duration::from_secs(20);

/// The numbers of the floating addresses, which are also their last bytes.
const FLOATING: RangeInclusive<u8> = 1..=50;
/// The number of the action that switches a server. One that assigns a floating address has that address's number.
const POWER_ACTION: u64 = 1_000;

/// Credentials: the token itself, or the password of the user `#ws+lab`.
const SECRET: &str = "open-sesame";
const TOKEN: &str = "Bearer open-sesame";
const USER: &str = "Basic I3dzK2xhYjpvcGVuLXNlc2FtZQ==";

/// Returns the parameters of the fence device for this kind of power, or none if the nodes are not rented. `nodes` are in order.
pub(crate) fn parameters(power: Power, nodes: &[String]) -> Vec<(&'static str, String)> {
    match power {
        Power::HetznerCloud => vec![
            ("api", format!("http://{ADDRESS}/v1")),
            ("token", SECRET.to_owned()),
        ],
        Power::HetznerRobot => {
            let numbers = (1..).zip(nodes).map(|(n, node)| format!("{node}:{n}"));
            vec![
                ("api", format!("http://{ADDRESS}")),
                ("username", "#ws+lab".to_owned()),
                ("password", SECRET.to_owned()),
                ("pcmk_host_map", numbers.collect::<Vec<_>>().join(";")),
            ]
        }
        _ => Vec::new(),
    }
}

/// Answers requests for as long as the node runs.
pub(crate) fn serve() {
    match TcpListener::bind(ADDRESS) {
        Ok(listener) => {
            for stream in listener.incoming().flatten() {
                thread::spawn(move || {
                    if let Err(e) = api::converse(stream, answer) {
                        eprintln!("init: a request to {ADDRESS}: {e}");
                    }
                });
            }
        }
        Err(e) => eprintln!("init: {ADDRESS}: {e}"),
    }
}

fn answer(request: &Request) -> Answer {
    let login = if request.is_for_cloud() { TOKEN } else { USER };
    match request.login == login {
        true => request.answer(&mut Nodes),
        false => request.unauthorized(),
    }
}

/// The nodes of the lab, numbered from 1. An order is answered when it has been carried out.
struct Nodes;

impl Nodes {
    fn name(&mut self, server: u64) -> Result<String, Answer> {
        let found = self
            .servers()?
            .into_iter()
            .find(|(number, _)| *number == server);
        let name = found.map(|(_, name)| name);
        name.ok_or_else(|| api::cloud_error(404, "not_found", "server not found"))
    }

    fn failover(&mut self) -> Failover<'static> {
        let numbers = (1..=u8::MAX).zip(self.servers().unwrap_or_default());
        let servers = numbers.map(|(number, _)| Spec::address(0, number).to_string());
        Failover {
            dir: Path::new(IN_NODE_SHARED),
            servers: servers.collect(),
            takes: failover::SWITCH,
        }
    }
}

impl Provider for Nodes {
    fn servers(&mut self) -> Result<Vec<(u64, String)>, Answer> {
        let names = power_switch(Ask::List)?.nodes.unwrap_or_default();
        Ok((1..).zip(names).collect())
    }

    fn status(&mut self, server: u64) -> Result<String, Answer> {
        let node = self.name(server)?;
        Ok(match power_switch(Ask::Status { node })?.power.as_deref() {
            Some("on") => "running".to_owned(),
            _ => "off".to_owned(),
        })
    }

    fn begin(&mut self, server: u64, action: &str) -> Result<u64, Answer> {
        let node = self.name(server)?;
        if action != "poweron" {
            power_switch(Ask::Off { node: node.clone() })?;
        }
        if action != "poweroff" {
            power_switch(Ask::On { node })?;
        }
        Ok(POWER_ACTION)
    }

    fn outcome(&mut self, action: u64) -> Option<bool> {
        let route = u8::try_from(action)
            .ok()
            .and_then(|id| self.route(&floating_ip(id)));
        route.is_none_or(|route| !route.is_locked).then_some(true)
    }

    fn buttons(&mut self, server: u64) -> Option<(&'static [&'static str], &'static str)> {
        self.name(server).ok()?;
        Some((&["sw", "hw", "man"], "not supported"))
    }

    fn press(&mut self, server: u64, kind: &str) -> Result<(), Answer> {
        match kind {
            "hw" => match self.begin(server, "reset") {
                Ok(_) => Ok(()),
                Err(_) => Err(api::error(
                    500,
                    "RESET_FAILED",
                    "the power switch has failed",
                )),
            },
            _ => Err(api::error(
                404,
                "RESET_NOT_AVAILABLE",
                "a lab has only the hardware reset",
            )),
        }
    }

    fn route(&mut self, address: &str) -> Option<Route> {
        self.failover().route(address)
    }

    fn switch(&mut self, address: &str, from: &str, to: &str) -> Result<(), Answer> {
        let switched = self.failover().switch(address, from, to);
        switched.map_err(|e| api::error(500, "FAILOVER_FAILED", &e.to_string()))
    }

    fn addresses(&mut self, server: u64) -> (Option<String>, Option<String>) {
        let number = u8::try_from(server).ok();
        (number.map(|it| Spec::address(0, it).to_string()), None)
    }

    fn floating(&mut self) -> Vec<Floating> {
        let failover = self.failover();
        let all = FLOATING.map(|id| {
            let ip = floating_ip(id);
            let active = failover.route(&ip).map(|route| route.active);
            let mut servers = (1..).zip(&failover.servers);
            let server = servers.find(|(_, own)| Some(*own) == active.as_ref());
            Floating {
                id: id.into(),
                ip,
                server: server.map(|(number, _)| number),
            }
        });
        all.collect()
    }

    fn assign(&mut self, floating: &Floating, server: u64) -> Result<u64, Answer> {
        let failover = Failover {
            takes: failover::ASSIGNMENT,
            ..self.failover()
        };
        let route = failover.route(&floating.ip).filter(|it| !it.is_locked);
        let route = route.ok_or_else(|| api::cloud_error(423, "locked", "address is locked"))?;
        let to = self.addresses(server).0.unwrap_or_default();
        let begun = failover.begin(&floating.ip, &route.active, &to);
        begun.map_err(|e| api::cloud_error(500, "server_error", &e.to_string()))?;
        Ok(floating.id)
    }
}

fn floating_ip(id: u8) -> String {
    let [a, b, c] = failover::NETWORK;
    Ipv4Addr::new(a, b, c, id).to_string()
}

fn power_switch(ask: Ask) -> Result<wire::Answer, Answer> {
    let socket = Path::new(IN_NODE_SHARED).join("fence.sock");
    let answer = wire::ask(&socket, &ask, SWITCH_LIMIT);
    answer.map_err(|e| api::cloud_error(500, "server_error", &e.to_string()))
}
