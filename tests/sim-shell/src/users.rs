//! The users of the cluster: an administrator who creates and configures it, writers who change the configuration at any member
//! and remember what was acknowledged, and an observer who compares the members' views.

use crate::{
    network::MachineId,
    registers,
    switches::{BMC, KIND, OTHER_KINDS, OUTLETS},
    world::{Order, World},
};
use crmd::Client;
use protocol::{
    member::Ports,
    request::{Request, Response},
    view::NodeView,
};
use rand::RngExt;
use sim::configuration::{self, change};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{sleep, timeout};

/// Time after which a user stops waiting for an answer.
const PATIENCE: Duration = Duration::from_secs(8);

/// Interval between two attempts of the administrator.
const AGAIN: Duration = Duration::from_millis(100);

/// Interval between two clean-ups after the faults have ended.
const CLEAN_UP: Duration = Duration::from_secs(5);

/// Interval between two checks of the observer.
const LOOK: Duration = Duration::from_millis(250);

/// Number of parallel writers.
const WRITERS: u64 = 3;

/// Primitives that must never be active twice.
pub(crate) const RESOURCES: [&str; 4] = ["r1", "r2", "r3", "r4"];

/// Runs all users.
pub(crate) async fn all(world: World) -> turmoil::Result {
    for writer in 1..=WRITERS {
        let is_recorded = world.lock().history.is_some();
        match is_recorded {
            true => tokio::spawn(registers::use_them(world.clone(), writer)),
            false => tokio::spawn(write(world.clone(), writer)),
        };
    }
    tokio::spawn(observe(world.clone()));
    administer(&world).await;
    clean_up(&world).await
}

/// Creates the cluster: adds the other members by token, then loads the configuration.
async fn administer(world: &World) {
    let count = world.lock().machines.len();
    let members = world.lock().members();
    for machine in 1..count {
        let raft_id = join(world, machine).await;
        {
            let mut world = world.lock();
            if let Some(config) = &mut world.machines[machine].config {
                config.node.raft_id = raft_id;
            }
            world.orders.push_back(Order::Boot(machine));
        }
        // A remote node is online only once its connection can start.
        until_online(world, members.min(machine + 1)).await;
    }
    let wiring = Wiring::draw(world, count);
    tracing::info!("harness: {wiring:?}");
    for request in first_requests(count, members, &wiring)
        .into_iter()
        .chain(last_man_standing(world))
        .chain(bulk(world))
    {
        while !matches!(
            ask(world, 0, request.clone()).await,
            Some(Response::Cib { .. })
        ) {
            sleep(AGAIN).await;
        }
    }
    if members < count {
        until_online(world, count).await;
    }
    world.lock().formed = true;
}

/// Clears earlier failures once the faults have ended, as an administrator would.
async fn clean_up(world: &World) -> turmoil::Result {
    loop {
        sleep(CLEAN_UP).await;
        if !world.lock().healed {
            continue;
        }
        let everything = Request::Cleanup {
            resource: None,
            node: None,
            failed_only: true,
        };
        let members = world.lock().members();
        for machine in 0..members {
            if ask(world, machine, everything.clone()).await.is_some() {
                break;
            }
        }
    }
}

async fn join(world: &World, machine: MachineId) -> u64 {
    let (node, address) = {
        let world = world.lock();
        let name = world.machines[machine].name.clone();
        (name, crate::network::address(machine).to_string())
    };
    let is_remote = world.lock().remote == Some(machine);
    let mark = if is_remote {
        cib::remote::TOKEN_MARK
    } else {
        ""
    };
    let digest = format!("{machine:064x}{mark}");
    loop {
        let token = Request::MakeToken {
            digest: digest.clone(),
            valid_s: 600,
        };
        let wish = Request::Join {
            digest: digest.clone(),
            key: String::new(),
            node: node.as_str().into(),
            addresses: vec![address.clone()],
            ports: Ports::default(),
            witness: false,
        };
        if ask(world, 0, token).await == Some(Response::Done)
            && let Some(Response::Joined { member, .. }) = ask(world, 0, wish).await
        {
            return member.raft_id;
        }
        sleep(AGAIN).await;
    }
}

async fn until_online(world: &World, count: usize) {
    loop {
        let view = match client(world, 0) {
            Some(client) => client.view().await.ok(),
            None => None,
        };
        if view.is_some_and(|v| v.quorate && online(&v) == count) {
            return;
        }
        sleep(AGAIN).await;
    }
}

/// Returns how many members a node shows as online.
#[must_use]
pub(crate) fn online(view: &NodeView) -> usize {
    let online = view.members.iter().filter(|m| m.state == "online");
    online.count()
}

pub(crate) fn client(world: &World, machine: MachineId) -> Option<Client> {
    world.lock().machines.get(machine)?.client.clone()
}

pub(crate) async fn ask(world: &World, machine: MachineId, request: Request) -> Option<Response> {
    let client = client(world, machine)?;
    client.request(request, PATIENCE).await.ok()
}

/// Changes the configuration at one member after another until the run ends.
async fn write(world: World, writer: u64) {
    for number in 1..=u64::MAX {
        let pause_ms = world.draw(20..=400);
        sleep(Duration::from_millis(pause_ms)).await;
        let (formed, quiet, machines) = {
            let world = world.lock();
            (world.formed, world.quiet, world.machines.len() as u64)
        };
        if !formed || quiet {
            continue;
        }
        let machine = world.draw(0..=machines - 1) as MachineId;
        let id = format!("w{writer}-{number}");
        let answer = ask(&world, machine, set(&id)).await;
        let mut world = world.lock();
        match answer {
            Some(Response::Cib { .. }) if world.remote == Some(machine) => {
                world
                    .violations
                    .push(format!("the remote node has written {id}"));
            }
            Some(Response::Cib { .. }) => {
                world.count("writes acknowledged");
                world.acknowledged.insert(id);
            }
            Some(_) => world.count("writes refused"),
            None => world.count("writes unanswered"),
        }
    }
}

fn set(id: &str) -> Request {
    change(
        "modify",
        "crm_config",
        format!(
            "<cluster_property_set id=\"written\"><nvpair id=\"{id}\" name=\"{id}\" value=\"1\"/></cluster_property_set>"
        ),
    )
}

/// Checks that members that have applied the same part of the log have the same configuration.
async fn observe(world: World) {
    let mut digests: BTreeMap<(u64, u64), (String, String)> = BTreeMap::new();
    loop {
        sleep(LOOK).await;
        let count = world.lock().machines.len();
        for machine in 0..count {
            let seen = view(&world, machine).await;
            world.lock().views[machine].clone_from(&seen);
            // Without a quorum, the term may be of another generation than the log.
            let has_log = machine < world.lock().members();
            let Some(view) = seen.filter(|view| view.quorate && has_log) else {
                continue;
            };
            let known = digests
                .entry((crmd_core::generation::of(view.term), view.applied))
                .or_insert_with(|| (view.digest.clone(), view.node.clone()));
            if known.0 != view.digest {
                world.violated(format!(
                    "at index {} {} has digest {}, {} had {}",
                    view.applied, view.node, view.digest, known.1, known.0
                ));
            }
        }
    }
}

/// Returns a node's view, if it answers soon.
async fn view(world: &World, machine: MachineId) -> Option<NodeView> {
    let client = client(world, machine)?;
    timeout(LOOK, client.view()).await.ok()?.ok()
}

/// How the machines' power is wired, and which nodes may switch it.
#[derive(Debug)]
struct Wiring {
    /// Whether there is a topology: both outlets together, then the controller. Otherwise there is only the controller.
    levels: bool,
    /// Whether the devices themselves report which nodes they can fence.
    listed: bool,
    /// Nodes that must not use a device, with the device.
    bans: Vec<(&'static str, String)>,
    /// Whether the levels also have devices that switch no power.
    other_kinds: bool,
}

impl Wiring {
    fn draw(world: &World, machines: usize) -> Self {
        let levels = world.happens(600);
        let listed = world.happens(300);
        let devices: &[&str] = if levels { &OUTLETS } else { &[BMC] };
        let mut bans = Vec::new();
        for device in devices {
            if world.happens(500) {
                let node = world.draw(1..=machines as u64);
                bans.push((*device, format!("node{node}")));
            }
        }
        Self {
            levels,
            listed,
            bans,
            other_kinds: levels && world.happens(400),
        }
    }

    fn devices(&self, machines: usize) -> String {
        let hosts: Vec<String> = match self.listed {
            true => Vec::new(),
            false => (1..=machines).map(|n| format!("node{n}")).collect(),
        };
        let outlets: &[&str] = if self.levels { &OUTLETS } else { &[] };
        let ids = outlets.iter().chain(&[BMC]);
        let others = OTHER_KINDS.into_iter().filter(|_| self.other_kinds);
        ids.map(|id| (*id, KIND))
            .chain(others)
            .map(|(id, kind)| configuration::device(id, kind, &hosts))
            .collect()
    }

    fn topology(&self) -> String {
        let outlets = OUTLETS.join(",");
        let level = |index: u32, devices: &str| {
            format!(
                r#"<fencing-level id="level-{index}" target-pattern="node.*" index="{index}" devices="{devices}"/>"#
            )
        };
        let levels = match self.levels {
            true if self.other_kinds => [
                level(1, "pill"),
                level(2, "dump"),
                level(3, &format!("uplink,disk,{outlets}")),
                level(4, BMC),
            ]
            .concat(),
            true => [level(1, &outlets), level(2, BMC)].concat(),
            false => String::new(),
        };
        format!("<fencing-topology>{levels}</fencing-topology>")
    }

    fn constraints(&self) -> String {
        let bans = self.bans.iter().map(|(device, node)| {
            format!(
                r#"<rsc_location id="ban-{device}" rsc="{device}" node="{node}" score="-INFINITY"/>"#
            )
        });
        format!("<constraints>{}</constraints>", bans.collect::<String>())
    }
}

/// On narrow links, a change that takes several election time-outs to cross them, and one that takes it back.
fn bulk(world: &World) -> Vec<Request> {
    let mut world = world.lock();
    if !world.wires.are_narrow() {
        return Vec::new();
    }
    let noise = (0..150_000).map(|_| char::from(world.random.sample(rand::distr::Alphanumeric)));
    let set = |value: String| {
        let pair = format!(r#"<nvpair id="bulk-value" name="bulk" value="{value}"/>"#);
        let set = format!(r#"<meta_attributes id="bulk">{pair}</meta_attributes>"#);
        change("modify", "op_defaults", set)
    };
    vec![set(noise.collect()), set("none".to_owned())]
}

fn last_man_standing(world: &World) -> Option<Request> {
    let pair = r#"<nvpair id="quorum-option" name="last-man-standing" value="true"/>"#;
    let set = format!(r#"<cluster_property_set id="quorum">{pair}</cluster_property_set>"#);
    let is_wanted = world.lock().last_man_standing;
    is_wanted.then(|| change("modify", "crm_config", set))
}

fn first_requests(machines: usize, members: usize, wiring: &Wiring) -> Vec<Request> {
    let names = RESOURCES.map(str::to_owned);
    let connection = |number| cib::remote::connection(&format!("node{number}")).to_xml_compact();
    let connections: String = (members + 1..=machines).map(connection).collect();
    let resources = configuration::all(&(wiring.devices(machines) + &connections), &names);
    vec![
        change("modify", "crm_config", configuration::options("stop")),
        change("replace", "resources", resources),
        change("replace", "fencing-topology", wiring.topology()),
        change("replace", "constraints", wiring.constraints()),
        registers::create(),
    ]
}
