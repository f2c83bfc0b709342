//! Chooses the way to the server of another node: through the [tunnel](super::tunnel), or directly.
//!
//! The direct way is used only while it works and the tunnel does not, as behind a firewall, and that is reported as a problem. Once the
//! tunnel to a node has worked, the direct way is never used again. So nobody can make the data readable by disturbing the tunnel.

use super::{
    Driver, Shell as _, joined,
    relay::{self, Request},
    tunnel::{Destination, Entrance, Exit},
};
use crate::{
    call::{Call, Failure},
    scratch::{self, now_ms},
};
use ocf_runner::OcfCode;
use protocol::copies::{Advice, Report, State};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs,
    io::{self, Read as _},
    net::{Ipv4Addr, SocketAddrV4, TcpStream, ToSocketAddrs as _},
    path::PathBuf,
    sync::mpsc,
    thread,
    time::Duration,
};

/// The parameter with the port of the exits.
const PORT: &str = "tunnel_port";
/// Without that parameter, an exit's port is so much above that of its server.
const PORT_DISTANCE: u16 = 11_000;

/// How long a trial may take while a failover may be waiting, and how long before a node is given the direct way.
const QUICK: Duration = Duration::from_millis(300);
const THOROUGH: Duration = Duration::from_millis(2_500);
/// The time between two trials if the last has shown nothing, and if it has shown that only the direct way works.
const UNDECIDED_PAUSE_MS: u64 = 2_000;
const BLOCKED_PAUSE_MS: u64 = 10_000;
/// When the feature level rises, the nodes start their relays a few seconds apart. That is no problem.
const GRACE_MS: u64 = 15_000;

/// The server on this node.
#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    pub(crate) port: u16,
    /// Any other ports that the other copies call.
    pub(crate) other_ports: Vec<u16>,
    /// The user who runs it.
    pub(crate) uid: u32,
}

/// Where to connect. Any of the hosts will do, and the first is preferred.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Way {
    pub(crate) hosts: Vec<String>,
    pub(crate) port: u16,
}

/// What is known about the tunnels that have not worked yet. Only operations write it, under their lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Trials {
    by_node: BTreeMap<String, Trial>,
    /// Why the exit on this node is not open.
    exit_error: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Trial {
    at_ms: u64,
    /// It is present while the direct way is used.
    blocked: Option<Blocked>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Blocked {
    since_ms: u64,
    cause: String,
    remedy: String,
}

/// Returns the way to a node's server, which listens at `direct`.
pub(crate) fn to<D: Driver>(driver: &mut D, node: &str, direct: &Way) -> Way {
    to_port(driver, node, direct, direct.port)
}

/// The same, unless the tunnel to that node would have to be tried first.
pub(super) fn if_chosen<D: Driver>(driver: &mut D, node: &str, direct: &Way) -> Option<Way> {
    let is_chosen = proof(driver.call(), node).is_none_or(|it| it.exists())
        || Trials::read::<D>(driver.call()).by_node.contains_key(node);
    is_chosen.then(|| to(driver, node, direct))
}

/// The same as [`to`] for one of that node's [other ports](Endpoint::other_ports).
pub(crate) fn to_port<D: Driver>(driver: &mut D, node: &str, direct: &Way, port: u16) -> Way {
    match through_tunnel(driver, node, direct, Destination::Port(port)) {
        Some(entrance) => Way::from(entrance),
        None => Way {
            port,
            ..direct.clone()
        },
    }
}

/// Returns the entrance, unless the direct way is to be used.
pub(super) fn through_tunnel<D: Driver>(
    driver: &mut D,
    node: &str,
    direct: &Way,
    destination: Destination,
) -> Option<SocketAddrV4> {
    let proof = proof(driver.call(), node)?;
    if !proof.exists() && !Trials::read::<D>(driver.call()).by_node.contains_key(node) {
        try_tunnel(driver, node, direct);
    }
    let trial = Trials::read::<D>(driver.call()).by_node.remove(node);
    if trial.is_some_and(|it| it.blocked.is_some()) && !proof.exists() {
        return None;
    }
    let (address, opened) = open_entrance(driver, node, direct, destination);
    super::log(opened);
    Some(address)
}

/// Checks the parameter.
pub(super) fn validate(call: &Call) -> Result<(), Failure> {
    match call
        .parameter(PORT)
        .map(str::parse::<std::num::NonZero<u16>>)
    {
        Some(Err(_)) => Err(Failure::new(
            OcfCode::ErrConfigured,
            format!("{PORT} must be a number from 1 to 65535"),
        )),
        _ => Ok(()),
    }
}

/// Lets the other nodes reach this copy through the tunnel. An error is reported by the next monitor.
pub(crate) fn open_exit<D: Driver>(driver: &mut D) {
    let Some(own) = relay::is_in_use().then(|| driver.endpoint()).flatten() else {
        return;
    };
    let call = driver.call();
    let exit = Exit {
        port: exit_port(call, own.port),
        targets: [vec![own.port], own.other_ports].concat(),
        call: call.lasting(),
    };
    let error = relay::ask::<D, ()>(call, &Request::Exit(exit)).err();
    Trials::change::<D>(call, |it| it.exit_error = error);
}

/// Tries the tunnels to the other copies that have not worked yet, so that no failover has to.
pub(super) fn try_all<D: Driver>(driver: &mut D) -> Result<(), String> {
    if !relay::is_in_use() {
        return Ok(());
    }
    let (me, reports) = (driver.me()?, driver.cluster()?.reports());
    let trials = Trials::read::<D>(driver.call());
    for (node, report) in reports {
        let has_server = !matches!(report.state, State::Copying | State::Rewinding);
        let is_due = trials.by_node.get(&node).is_none_or(|it| {
            now_ms()
                >= it.at_ms
                    + if it.blocked.is_some() {
                        BLOCKED_PAUSE_MS
                    } else {
                        UNDECIDED_PAUSE_MS
                    }
        });
        if node != me
            && has_server
            && is_due
            && let Some(direct) = driver.direct_way(&node)
            && proof(driver.call(), &node).is_some_and(|it| !it.exists())
        {
            try_tunnel(driver, &node, &direct);
        }
    }
    Ok(())
}

/// Adds what is wrong with the tunnel to a report.
pub(super) fn complete_report<D: Driver>(
    driver: &mut D,
    report: &mut Report,
) -> Result<(), String> {
    let (trials, call) = (Trials::read::<D>(driver.call()), driver.call().clone());
    let cluster = driver.cluster()?;
    let (service, me, reports) = (cluster.service(), cluster.me.clone(), cluster.reports());
    if let (State::Disconnected, Some(problem), [primary]) =
        (report.state, &mut report.problem, &cluster.primaries()[..])
        && let Some(direct) = driver.direct_way(primary)
        && proof(&call, primary).is_some_and(|it| it.exists())
    {
        problem.next += &format!(
            "; the replication uses TCP port {} on {primary}",
            exit_port(&call, direct.port)
        );
    }
    let of_exit = trials.exit_error.map(|error| {
        Advice::new(
            format!("The other copies of {service} cannot reach the one on {me} through the encrypted tunnel: {error}"),
            format!("if another program has that port, choose another: systole service set {service} {PORT}=PORT"),
        )
    });
    let of_nodes = trials.by_node.into_iter().filter(|(node, _)| reports.contains_key(node)).find_map(|(node, trial)| {
        let Blocked { cause, remedy, .. } = trial.blocked.filter(|it| trial.at_ms >= it.since_ms + GRACE_MS)?;
        let what = format!("What {me} and {node} send each other for {service} is NOT ENCRYPTED, because {cause}");
        Some(Advice::new(what, remedy))
    });
    // A closed exit is the cause of what else the copies lack.
    report.problem = joined([of_exit, report.problem.take()]).or(of_nodes);
    Ok(())
}

/// Finds out whether the tunnel to a node works, and whether the direct way works instead. If neither works, nothing changes.
fn try_tunnel<D: Driver>(driver: &mut D, node: &str, direct: &Way) {
    let call = driver.call().clone();
    let mut blocked = Trials::read::<D>(&call)
        .by_node
        .remove(node)
        .and_then(|it| it.blocked);
    let (me, port) = (
        driver.me().unwrap_or_default(),
        exit_port(&call, direct.port),
    );
    let (entrance, opened) = open_entrance(driver, node, direct, Destination::Trial);
    let reach = |limit| {
        opened
            .clone()
            .and_then(|()| reach_exit(entrance, D::ENTRANCE.0, limit))
    };
    let reached = match reach(QUICK) {
        Ok(()) => Some(Ok(())),
        // A server may count a connection that it cannot greet as an attack, so one that is known to work is left alone.
        Err(_) if blocked.is_some() => Some(reach(QUICK * 2)),
        Err(_) => connects(direct).then(|| reach(THOROUGH)),
    };
    let verdict = match reached {
        None => None,
        Some(Err(error)) => Some(Err((format!("the tunnel does not work: {error}"), format!("let {me} reach TCP port {port} on {node}")))),
        Some(Ok(())) => try_login(driver, node, direct).map(|login| {
            let remedy = format!("let the server on {node} take the replication's login from the address of {node} itself");
            login.map_err(|error| (format!("the server refuses the login through the tunnel: {error}"), remedy))
        }),
    };
    match verdict {
        Some(Ok(())) => {
            blocked = None;
            let noted = proof(&call, node).map(|file| {
                fs::create_dir_all(file.with_file_name("")).and_then(|()| fs::write(&file, ""))
            });
            if let Some(Err(error)) = noted {
                eprintln!("cannot note that the tunnel to {node} works: {error}");
            }
        }
        Some(Err((cause, remedy))) => {
            let since_ms = blocked.map_or_else(now_ms, |it| it.since_ms);
            blocked = Some(Blocked {
                since_ms,
                cause,
                remedy,
            });
        }
        None => {}
    }
    Trials::change::<D>(&call, |it| {
        _ = it.by_node.insert(
            node.to_owned(),
            Trial {
                at_ms: now_ms(),
                blocked,
            },
        )
    });
}

/// Returns nothing if the server refuses the login by both ways.
fn try_login<D: Driver>(driver: &mut D, node: &str, direct: &Way) -> Option<Result<(), String>> {
    let (entrance, opened) = open_entrance(driver, node, direct, Destination::Port(direct.port));
    let mut log_in = |way: &Way| driver.log_in(direct, way);
    if opened
        .clone()
        .and_then(|()| log_in(&entrance.into()))
        .is_ok()
    {
        return Some(Ok(()));
    }
    // The server may have been starting.
    log_in(direct)
        .ok()
        .map(|()| opened.and_then(|()| log_in(&entrance.into())))
}

fn open_entrance<D: Driver>(
    driver: &mut D,
    node: &str,
    direct: &Way,
    destination: Destination,
) -> (SocketAddrV4, Result<(), String>) {
    let uid = driver.endpoint().map(|it| it.uid);
    let call = driver.call();
    // The address stays the same through restarts, so a server's settings need not change. Nodes may share their loopback.
    let name = serde_json::to_vec(&(call.meta("on_node"), &call.id, node, destination))
        .unwrap_or_default();
    let digest = ring::digest::digest(&ring::digest::SHA256, &name);
    let byte = |at: usize| digest.as_ref()[at] % 254 + 1;
    let address = SocketAddrV4::new(Ipv4Addr::new(127, byte(0), byte(1), byte(2)), D::ENTRANCE.1);
    let entrance = Entrance {
        node: node.to_owned(),
        hosts: direct.hosts.clone(),
        port: exit_port(call, direct.port),
        destination,
        uid,
    };
    (
        address,
        relay::ask::<D, ()>(call, &Request::Entrance(address, entrance)),
    )
}

/// Asks the entrance for trials. Under SELinux, the socket gets the server's domain, so that the policy judges it like the server's.
fn reach_exit(entrance: SocketAddrV4, domain: &'static str, limit: Duration) -> Result<(), String> {
    let answer = within(limit, move || -> io::Result<Result<(), String>> {
        // This fails where there is no SELinux.
        let _ = fs::write(
            "/proc/thread-self/attr/sockcreate",
            format!("system_u:system_r:{domain}:s0"),
        );
        let (mut stream, mut json) = (TcpStream::connect(entrance)?, Vec::new());
        stream.read_to_end(&mut json)?;
        Ok(serde_json::from_slice(&json)?)
    });
    answer
        .ok_or("there is no answer")?
        .map_err(|error| format!("{entrance}: {error}"))?
}

fn connects(way: &Way) -> bool {
    way.hosts.iter().cloned().any(|host| {
        let port = way.port;
        let connects = move || {
            let mut addresses = (&*host, port).to_socket_addrs().into_iter().flatten();
            addresses.any(|it| TcpStream::connect_timeout(&it, QUICK).is_ok())
        };
        within(QUICK, connects) == Some(true)
    })
}

/// Does some work in a thread of its own, which is left behind if it takes too long.
fn within<T: Send + 'static>(
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (sender, receiver) = mpsc::channel();
    thread::Builder::new()
        .spawn(move || sender.send(work()).is_ok())
        .ok()?;
    receiver.recv_timeout(limit).ok()
}

/// The port that a firewall must leave open for the tunnel to a server with this port.
pub(crate) fn exit_port(call: &Call, server_port: u16) -> u16 {
    let given = call.parameter(PORT).and_then(|it| it.parse().ok());
    given
        .or(server_port.checked_add(PORT_DISTANCE))
        .unwrap_or_else(|| server_port - PORT_DISTANCE)
}

/// The file that exists once the tunnel to this node has worked, at any port. There is no such path where copies have no relays.
fn proof(call: &Call, node: &str) -> Option<PathBuf> {
    let name = format!("{} {}", call.id, node.replace('/', " "));
    Some(
        relay::settings()?
            .paths
            .state_dir
            .join("tunnels")
            .join(name),
    )
}

impl From<SocketAddrV4> for Way {
    fn from(entrance: SocketAddrV4) -> Self {
        Self {
            hosts: vec![entrance.ip().to_string()],
            port: entrance.port(),
        }
    }
}

impl Trials {
    fn read<D: Driver>(call: &Call) -> Self {
        scratch::read(&scratch::file::<D::State>(call, "tunnels"))
    }

    fn change<D: Driver>(call: &Call, change: impl FnOnce(&mut Self)) {
        let before = Self::read::<D>(call);
        let mut after = before.clone();
        change(&mut after);
        if after != before {
            super::log(scratch::write(
                &scratch::file::<D::State>(call, "tunnels"),
                &after,
            ));
        }
    }
}
