//! Brings a cluster into some state, lets a node lose its power, and tells what was known before and what has happened. The tools'
//! forecasts are compared with that.

use super::{
    play::Play,
    steps::{Script, Size, Step},
};
use crate::{character::Device, rng::Rng, trace::Keep, world::Schedule};
use cib::Element;
use protocol::{request::Request, view::NodeView, view::STALE_DATA};
use std::collections::BTreeSet;

/// The time that the cluster gets after the loss. A pause lasts longer.
const AFTERWARDS_MS: u64 = 90_000;
const PAUSE_MS: u64 = 7_200_000;

/// What is special about the cluster at the time of a loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Circumstance {
    /// The fencing of all nodes is paused.
    Pause,
    /// The fencing of one node is paused, which may be the one that is lost.
    PauseOfNode,
    /// No fence device answers.
    FailedDevices,
    /// A promotion or a ticket is held back for an absent node.
    Hold,
    /// A node is in standby.
    Standby,
}

/// The loss of one node.
#[derive(Debug)]
pub struct Loss {
    /// The steps before it.
    pub script: Script,
    /// What else holds.
    pub circumstances: BTreeSet<Circumstance>,
    /// The node.
    pub node: String,
    /// The document of a node that survives, just before the loss.
    pub document: Element,
    /// That node's view at the same time.
    pub view: NodeView,
    /// That time, in seconds since the epoch.
    pub now_s: i64,
    /// What really runs afterwards: the resource, its node, and whether it is promoted there.
    pub outcome: BTreeSet<(String, String, bool)>,
}

/// Plays the loss that a seed stands for. Returns `None` if its steps leave no quorum, or no second node.
pub fn lose_a_node(seed: u64, schedule: Schedule<'_>) -> Option<Loss> {
    let mut rng = Rng::new(!seed);
    let script = prelude(seed, &mut rng);
    let mut play = Play::new(&script, schedule, Keep::Nothing);
    script
        .steps
        .iter()
        .for_each(|(step, _)| play.take(step, None));
    let running = Vec::from_iter(
        play.world
            .views()
            .filter(|(_, it)| it.quorate)
            .map(|it| it.0),
    );
    // A witness is not in the document, so nobody can ask about its loss, or ask it.
    let named = Vec::from_iter(running.iter().copied().filter(|it| *it < script.size.nodes));
    let lost = *rng.pick(&named)?;
    let asked = named.into_iter().find(|it| *it != lost)?;
    let mut circumstances = BTreeSet::from_iter(hinder_fencing(&mut play, &running, &mut rng));
    play.take(&Step::Wait, Some(3_000));
    let host = &play.world.hosts[asked];
    let (core, now) = (&host.daemon.as_ref()?.core, host.now(play.world.now));
    let (document, view) = (core.document(), core.view_with_reports(now));
    let mut concerns = play.world.views().flat_map(|it| it.1.concerns);
    circumstances.extend(
        concerns
            .any(|it| it.kind == STALE_DATA)
            .then_some(Circumstance::Hold),
    );
    drop(concerns);
    circumstances.extend((!play.standby.is_empty()).then_some(Circumstance::Standby));
    play.take(&Step::Crash(vec![lost]), Some(AFTERWARDS_MS));
    let hosts = &play.world.hosts;
    let outcome = hosts.iter().flat_map(|host| {
        let active = host.active.iter();
        active.map(|((id, _), it)| (id.clone(), host.name.to_string(), it.promoted))
    });
    Some(Loss {
        node: hosts[lost].name.to_string(),
        outcome: outcome.collect(),
        now_s: now.wall_s,
        script,
        circumstances,
        document,
        view,
    })
}

fn prelude(seed: u64, rng: &mut Rng) -> Script {
    let nodes = 2 + rng.index(4);
    let size = Size {
        nodes,
        witness: nodes == 2 && rng.chance(400),
        plain_majority: rng.chance(500),
    };
    let (last, mut steps) = (nodes - 1, Vec::new());
    match rng.below(4) {
        // The node that has run last does not return, so the others hold their promotions back.
        0 if nodes > 2 => steps.extend([
            Step::Shutdown((0..last).collect()),
            Step::Crash(vec![last]),
            Step::Boot((0..last).collect()),
        ]),
        1 if size.machines() > 2 => steps.push(Step::Shutdown(vec![rng.index(nodes)])),
        _ => {}
    }
    for _ in 0..rng.below(3) {
        steps.push(Step::Standby(rng.index(nodes), true));
    }
    Script {
        size,
        seed,
        device: Device::Sure,
        steps: steps.into_iter().map(|step| (step, None)).collect(),
    }
}

fn hinder_fencing(play: &mut Play, running: &[usize], rng: &mut Rng) -> Option<Circumstance> {
    let (circumstance, node) = match rng.below(6) {
        0 => (Circumstance::Pause, None),
        1 => (
            Circumstance::PauseOfNode,
            rng.pick(running)
                .map(|it| play.world.hosts[*it].name.clone()),
        ),
        2 => {
            play.world.fail_devices_for_good();
            return Some(Circumstance::FailedDevices);
        }
        _ => return None,
    };
    let request = Request::PauseFencing {
        node,
        for_ms: PAUSE_MS,
        refuses: false,
        reason: "work".to_owned(),
        origin: "root/sim".to_owned(),
    };
    play.ask(play.world.quorate(), request)
        .then_some(circumstance)
}
