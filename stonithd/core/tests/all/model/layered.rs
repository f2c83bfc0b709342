//! Two daemons fence n2 through levels of devices that are slow, dead, layered, or usable by only one of them. The first daemon
//! may be killed while it switches the node on again, and the second then fences the node anew.

use super::Random;
use std::collections::{BTreeMap, BTreeSet};
use stonithd_core::*;

const SEEDS: u64 = 3_000;
const DAEMONS: [&str; 2] = ["n1", "n3"];

/// The levels to choose from. The node has two supplies, `a` and `b`; `bmc` switches all of it, and `port` its storage.
const LEVELS: [&[&str]; 7] = [
    &["bmc"],
    &["a", "b"],
    &["uplink", "bmc"],
    &["uplink", "a", "b"],
    &["port"],
    &["port", "a", "b"],
    &["b", "a"],
];

/// How a device is configured and behaves.
#[derive(Clone, Debug)]
struct Fate {
    /// Time for an order; `None`: it never answers.
    takes_ms: Option<u64>,
    parameters: String,
    is_banned_on_n1: bool,
}

impl Fate {
    fn draw(id: &str, random: &mut Random) -> Self {
        let pair = |name: &str, value: &str| {
            format!(r#"<nvpair id="{id}-{name}" name="{name}" value="{value}"/>"#)
        };
        let mut parameters = pair("pcmk_host_list", "n2");
        let takes_ms = match random.below(6) {
            0 => None,
            1 => Some(30_000 + random.below(25_000)),
            2 => {
                parameters += &pair("pcmk_reboot_timeout", "150s");
                parameters += &pair("pcmk_on_timeout", "150s");
                Some(60_000 + random.below(80_000))
            }
            _ => Some(random.below(2_000)),
        };
        if random.below(4) == 0 {
            parameters += &pair("pcmk_delay_base", "70s");
        }
        if ["a", "b"].contains(&id) && random.below(3) == 0 {
            parameters += &pair("pcmk_reboot_action", "reboot");
        }
        Self {
            takes_ms,
            parameters,
            is_banned_on_n1: random.below(5) == 0,
        }
    }
}

fn kind(device: &str) -> &'static str {
    match device {
        "uplink" => "fence_heuristics_ping",
        "port" => "fabric",
        _ => "power",
    }
}

enum Event {
    /// An input for a daemon, unless that run of it has ended.
    Input(usize, u64, Input),
    /// A device has finished a call of that run.
    Acts(usize, u64, RunId, Call),
}

struct World {
    seed: u64,
    fates: BTreeMap<&'static str, Fate>,
    levels: Vec<&'static [&'static str]>,
    daemons: Vec<Fencer>,
    runs: [u64; 2],
    now: Now,
    events: BTreeMap<(u64, u64), Event>,
    count: u64,
    /// For requests that were handed on: the daemon that waits, its run, and its number for them.
    relays: BTreeMap<ClientId, (usize, u64, RelayId)>,
    off: BTreeSet<String>,
    /// While a fencing is unanswered: the devices that it has switched off.
    switched: Option<BTreeSet<String>>,
    /// Whether the node has been without power since that fencing began.
    has_ended: bool,
    /// Somebody switches a supply on while the other goes off.
    has_meddler: bool,
    reply: Option<Reply>,
}

impl World {
    fn draw(seed: u64, random: &mut Random) -> Self {
        let ids = ["a", "b", "bmc", "port", "uplink"];
        let fates: BTreeMap<_, _> = ids.map(|id| (id, Fate::draw(id, random))).into();
        let is_here = |id| !fates[id].is_banned_on_n1;
        let has_meddler = is_here("a") && is_here("b") && random.below(5) == 0;
        let levels = (0..=random.below(3)).map(|_| LEVELS[random.below(7) as usize]);
        let mut world = Self {
            seed,
            levels: levels.collect(),
            fates,
            daemons: Vec::new(),
            runs: [0; 2],
            now: Now::default(),
            events: BTreeMap::new(),
            count: 0,
            relays: BTreeMap::new(),
            off: BTreeSet::new(),
            switched: None,
            has_ended: false,
            has_meddler,
            reply: None,
        };
        world.daemons = DAEMONS.map(|node| world.daemon(node)).into();
        world
    }

    fn daemon(&self, node: &str) -> Fencer {
        let (mut devices, mut bans, mut levels) = (String::new(), String::new(), String::new());
        for (id, fate) in &self.fates {
            let (kind, parameters) = (kind(id), &fate.parameters);
            devices += &format!(
                r#"<primitive id="{id}" class="stonith" type="{kind}"><instance_attributes id="{id}-i">{parameters}</instance_attributes></primitive>"#
            );
            if fate.is_banned_on_n1 {
                bans += &format!(
                    r#"<rsc_location id="{id}-l" rsc="{id}" node="n1" score="-INFINITY"/>"#
                );
            }
        }
        for (index, ids) in (1..).zip(&self.levels) {
            let ids = ids.join(",");
            levels += &format!(
                r#"<fencing-level id="l{index}" index="{index}" target="n2" devices="{ids}"/>"#
            );
        }
        let text = format!(
            "<cib><configuration><resources>{devices}</resources><constraints>{bans}</constraints><fencing-topology>{levels}</fencing-topology></configuration></cib>"
        );
        let mut fencer = Fencer::new(node, Settings::default());
        fencer.handle(
            self.now,
            Input::Configuration(cib::Element::parse(&text).unwrap()),
        );
        let fabric = Abilities::of(|action| action != "reboot");
        for (device, abilities) in [("a", Abilities::all()), ("port", fabric)] {
            let kind = kind(device).to_owned();
            fencer.handle(self.now, Input::Described { kind, abilities });
        }
        fencer
    }

    fn plan(&mut self, after_ms: u64, event: Event) {
        self.count += 1;
        self.events
            .insert((self.now.mono_ms + after_ms, self.count), event);
    }

    fn send(&mut self, to: usize, input: Input) {
        self.plan(1, Event::Input(to, self.runs[to], input));
    }

    fn tell(&mut self, at: usize, input: Input) {
        self.daemons[at].handle(self.now, input);
        while let Some(command) = self.daemons[at].next_command() {
            self.carry_out(at, command);
        }
    }

    fn carry_out(&mut self, at: usize, command: Command) {
        let other = 1 - at;
        match command {
            Command::Call { run, call } => {
                self.check_order(&call);
                let takes_ms = self.fates[&*call.device].takes_ms;
                let takes_ms = takes_ms.map(|ms| if call.verb == Verb::Status { 300 } else { ms });
                match takes_ms.filter(|ms| *ms < call.timeout_ms) {
                    Some(ms) => self.plan(ms, Event::Acts(at, self.runs[at], run, call)),
                    None => {
                        let result = CallResult::Failed("timed out".to_owned());
                        let input = Input::Called { run, result };
                        self.plan(call.timeout_ms, Event::Input(at, self.runs[at], input));
                    }
                }
            }
            Command::Ask { ask, .. } => {
                let devices = self.daemons[other].devices_for("n2");
                let devices = devices.iter().map(|d| d.id.clone()).collect();
                let node = DAEMONS[other].to_owned();
                let offer = Offer { node, devices };
                self.send(at, Input::Offered { ask, offer });
                self.send(at, Input::AskEnded { ask });
            }
            Command::Relay { relay, order } => {
                let (client, request) = (self.count + 1, order.request);
                self.relays.insert(client, (at, self.runs[at], relay));
                self.send(other, Input::Request { client, request });
            }
            Command::Reply { client, reply } => match self.relays.remove(&client) {
                Some((to, run, relay)) => {
                    let result = Ok(reply);
                    self.plan(1, Event::Input(to, run, Input::Relayed { relay, result }));
                }
                None => (self.reply, self.switched) = (Some(reply), None),
            },
            Command::Log { .. }
            | Command::SavePendingPowerOn(_)
            | Command::PowerOnFailed { .. } => {}
        }
    }

    fn check_order(&self, call: &Call) {
        if matches!(call.verb, Verb::On | Verb::Reboot) {
            let (seed, device) = (self.seed, &call.device);
            assert_ne!(device, "port", "seed {seed}: the storage is given back");
            assert!(
                call.verb == Verb::On && self.switched.as_ref().is_none_or(BTreeSet::is_empty),
                "seed {seed}: {device} is switched on while its level is still to go off"
            );
        }
    }

    fn has_power(&self) -> bool {
        let is_off = |device: &str| self.off.contains(device);
        !(is_off("bmc") || is_off("a") && is_off("b"))
    }

    fn acts(&mut self, call: &Call) -> CallResult {
        let device = call.device.clone();
        match call.verb {
            Verb::Status if device == "uplink" => return CallResult::Unsupported,
            Verb::Status if self.off.contains(&device) => return CallResult::Status(Power::Off),
            Verb::Status => return CallResult::Status(Power::On),
            Verb::Off => {
                if self.has_meddler && device == "b" {
                    self.off.remove("a");
                }
                self.switched
                    .iter_mut()
                    .for_each(|s| _ = s.insert(device.clone()));
                self.off.insert(device);
            }
            _ => _ = self.off.remove(&device),
        }
        self.has_ended |= !self.has_power();
        CallResult::Done
    }

    /// Plays the next event. Returns whether there was one.
    fn step(&mut self) -> bool {
        let wakes = (0..2).filter_map(|at| Some((self.daemons[at].poll_timeout()?, at)));
        let next_ms = self.events.keys().next().map_or(u64::MAX, |(ms, _)| *ms);
        if let Some((ms, at)) = wakes.min().filter(|(ms, _)| *ms <= next_ms) {
            self.now.mono_ms = ms.max(self.now.mono_ms);
            self.tell(at, Input::Tick);
            return true;
        }
        let Some(((ms, _), event)) = self.events.pop_first() else {
            return false;
        };
        self.now.mono_ms = ms;
        match event {
            Event::Input(at, run, input) if run == self.runs[at] => self.tell(at, input),
            Event::Acts(at, of, run, call) if of == self.runs[at] => {
                let result = self.acts(&call);
                self.tell(at, Input::Called { run, result });
            }
            // A new run ends the agents of the old one.
            Event::Input(..) | Event::Acts(..) => {}
        }
        true
    }

    /// Has a daemon reboot the node, and returns the devices of the level that has done it.
    fn fence(&mut self, at: usize) -> Vec<String> {
        let request = Request {
            intent: format!("i{at}"),
            target: "n2".to_owned(),
            action: "reboot".to_owned(),
            timeout_ms: 60_000,
            ..Request::default()
        };
        (self.switched, self.has_ended) = (Some(BTreeSet::new()), !self.has_power());
        self.tell(at, Input::Request { client: 0, request });
        while self.reply.is_none() && self.step() {}
        let (seed, reply) = (self.seed, self.reply.take().unwrap());
        let works = |ids: &&&[&str]| ids.iter().all(|id| self.fates[id].takes_ms.is_some());
        if !self.has_meddler {
            let first = self.levels.iter().find(works).map(|ids| ids.join(","));
            assert_eq!(
                reply.device,
                first.unwrap_or_default(),
                "seed {seed}: {reply:?}"
            );
        }
        let devices: Vec<String> = host_list(&reply.device);
        if let Ok(grade) = reply.result {
            assert_eq!(grade, Grade::VerifiedOff, "seed {seed}");
            let is_cut_off = devices == ["port"] && self.off.contains("port");
            assert!(
                self.has_ended || is_cut_off,
                "seed {seed}: it has never been off"
            );
        }
        devices
    }

    /// Kills the first daemon and starts it again.
    fn restart(&mut self) {
        let lines = self.daemons[0].left_off().iter().cloned().collect();
        self.runs[0] += 1;
        self.daemons[0] = self.daemon(DAEMONS[0]);
        self.tell(0, Input::LeftOff(lines));
    }
}

#[test]
fn the_first_level_that_works_fences_and_nothing_undoes_it() {
    let (mut by_later_levels, mut across_restarts) = (0, 0);
    for seed in 0..SEEDS {
        let mut random = Random(seed);
        let mut world = World::draw(seed, &mut random);
        let mut used = world.fence(0);
        by_later_levels += u64::from(!used.is_empty() && used != world.levels[0]);
        if random.below(2) == 0 {
            (0..random.below(4)).for_each(|_| _ = world.step());
            across_restarts += u64::from(!world.daemons[0].left_off().is_empty());
            world.restart();
            if random.below(2) == 0 {
                // What the old run has handed on arrives first.
                (0..2).for_each(|_| _ = world.step());
                used = world.fence(1);
            }
            world.tell(0, Input::MaySwitchOn("n2".to_owned()));
        }
        while world.step() {}
        for device in used.iter().filter(|d| *d != "uplink") {
            let is_off = world.off.contains(device);
            assert_eq!(is_off, device == "port", "seed {seed}: {device} at the end");
        }
        assert!(
            world.daemons.iter().all(|d| d.left_off().is_empty()),
            "seed {seed}"
        );
    }
    assert!(by_later_levels > SEEDS / 20, "{by_later_levels}");
    assert!(across_restarts > SEEDS / 10, "{across_restarts}");
}
