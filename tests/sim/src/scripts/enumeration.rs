//! Plays every script up to a length, or random ones.

use super::{
    likeness::orders,
    play::Play,
    steps::{Script, Size, Step},
};
use crate::{
    character::Device,
    checkers::Violation,
    chores::Chore,
    host::Power,
    omissions::{omit, omitted},
    rng::Rng,
    trace::Keep,
    world::Schedule,
};
use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicUsize, Ordering},
    thread,
};

/// The number of clusters whose successors are held in memory at once.
const BATCH: usize = 4;

/// Which scripts are tried.
#[derive(Clone, Debug)]
pub struct Search {
    /// The machines.
    pub size: Size,
    /// The number of steps before the repairs.
    pub depth: usize,
    /// The first words of the steps that are used; all if there are none.
    pub verbs: Vec<String>,
    /// The number of threads.
    pub jobs: usize,
}

/// What a search has found.
#[derive(Debug, Default)]
pub struct Findings {
    /// The number of steps that were played.
    pub steps: u64,
    /// The number of scripts that were played to the end of the repairs.
    pub scripts: u64,
    /// The number of times that a person was needed after the repairs.
    pub interventions: u64,
    /// Whether the time was up before all scripts of the last length were played.
    pub is_cut_short: bool,
    /// The scripts that have failed.
    pub failures: Vec<(Script, Violation)>,
}

impl Findings {
    fn finish(&mut self, ended: Vec<(&Script, u64, Option<Violation>)>) {
        for (script, interventions, violation) in ended {
            self.scripts += 1;
            self.interventions += interventions;
            self.failures.extend(violation.map(|v| (script.clone(), v)));
        }
    }
}

/// Tries every step after every script, shortest first, but goes on from only one of the clusters that are alike. `report` is
/// called after each length. The search ends early when `is_over` says so.
pub fn enumerate(
    search: &Search,
    schedule: Schedule<'_>,
    is_over: impl Fn() -> bool,
    mut report: impl FnMut(usize, &Findings),
) -> Findings {
    let first = Play::new(&empty(search, 0), schedule, Keep::Nothing);
    let mut seen = BTreeSet::from([first.likeness()]);
    let mut frontier = vec![(empty(search, 0), first)];
    let mut findings = Findings::default();
    for depth in 1..=search.depth {
        let mut next = Vec::new();
        for batch in frontier.chunks(BATCH) {
            if is_over() {
                findings.is_cut_short = true;
                report(depth, &findings);
                return findings;
            }
            let branches = batch.iter().flat_map(|from| {
                from.1
                    .possible_steps(search)
                    .into_iter()
                    .map(move |step| (from, step))
            });
            let reached = in_threads(
                search.jobs,
                &Vec::from_iter(branches),
                |((script, play), step)| {
                    let (mut script, mut play) = (script.clone(), play.clone());
                    play.take(step, None);
                    script.steps.push((step.clone(), None));
                    (play.likeness(), script, play)
                },
            );
            findings.steps += reached.len() as u64;
            let new = reached.into_iter().filter(|(likeness, _, play)| {
                play.world.violation.is_some() || seen.insert(likeness.clone())
            });
            let new: Vec<_> = new.map(|(_, script, play)| (script, play)).collect();
            let ended = in_threads(search.jobs, &new, |(script, play)| {
                repair(script, play.clone())
            });
            let passed: Vec<bool> = ended
                .iter()
                .map(|(.., violation)| violation.is_none())
                .collect();
            findings.finish(ended);
            let sound = new
                .into_iter()
                .zip(passed)
                .filter(|(_, passed)| *passed && depth < search.depth);
            next.extend(sound.map(|(state, _)| state));
        }
        frontier = next;
        report(depth, &findings);
    }
    findings
}

/// Plays one random script for each seed. A third of its steps come before the cluster has settled, and half of those
/// at once. The search ends early when `is_over` says so.
pub fn sample(
    search: &Search,
    seeds: &[u64],
    schedule: Schedule<'_>,
    is_over: impl Fn() -> bool + Sync,
) -> Findings {
    let played = in_threads(search.jobs, seeds, |seed| {
        if is_over() {
            return None;
        }
        let (mut script, mut rng) = (empty(search, *seed), Rng::new(!seed));
        let mut play = Play::new(&script, schedule, Keep::Nothing);
        while script.steps.len() < search.depth && play.world.violation.is_none() {
            let mut steps = play.possible_steps(search);
            // Otherwise the many ways to boot and to shut down would leave no room for the rest.
            let mut verbs = Vec::from_iter(BTreeSet::from_iter(steps.iter().map(Step::verb)));
            // Many steps leave a machine off, and only this one brings it back.
            if verbs.contains(&"boot") {
                verbs.extend(["boot"; 2]);
            }
            let verb = rng.pick(&verbs).copied();
            steps.retain(|step| Some(step.verb()) == verb);
            let Some(step) = rng.pick(&steps) else { break };
            let pause_ms = match rng.below(6) {
                0 => Some(0),
                // The next fault then comes before the commit position is on the disks.
                2 | 3 if matches!(step, Step::Maintain(_) | Step::Change(_)) => Some(0),
                1 => Some(rng.below(15_000)),
                _ => None,
            };
            play.take(step, pause_ms);
            script.steps.push((step.clone(), pause_ms));
        }
        let (_, interventions, violation) = repair(&script, play);
        Some((script, interventions, violation))
    });
    let played = Vec::from_iter(played.into_iter().flatten());
    let mut findings = Findings {
        is_cut_short: played.len() < seeds.len(),
        ..Findings::default()
    };
    findings.finish(
        played
            .iter()
            .map(|(s, count, v)| (s, *count, v.clone()))
            .collect(),
    );
    findings.steps = played.iter().map(|(s, ..)| s.steps.len() as u64).sum();
    findings
}

/// Returns a script without steps. Every third seed has an outside agent.
fn empty(search: &Search, seed: u64) -> Script {
    let device = match seed % 3 {
        2 => Device::Agent,
        _ => Device::Sure,
    };
    Script {
        size: search.size,
        seed,
        device,
        steps: Vec::new(),
    }
}

/// Returns the interventions that the repairs need, and the first violation.
fn repair<'s>(script: &'s Script, play: Play<'_>) -> (&'s Script, u64, Option<Violation>) {
    let before = play.interventions;
    let played = play.finish();
    (script, played.interventions - before, played.violation)
}

/// Does some work for each item, and returns the results in their order.
fn in_threads<'i, I: Sync, R: Send>(
    jobs: usize,
    items: &'i [I],
    work: impl Fn(&'i I) -> R + Sync,
) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let omission = omitted();
    let worker = || {
        omit(omission);
        let places = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        Vec::from_iter(places.map_while(|at| Some((at, work(items.get(at)?)))))
    };
    let mut results: Vec<(usize, R)> = thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(worker)).collect();
        let ended = workers
            .into_iter()
            .map(|w| w.join().unwrap_or_else(|p| std::panic::resume_unwind(p)));
        ended.flatten().collect()
    });
    results.sort_by_key(|(at, _)| *at);
    results.into_iter().map(|(_, result)| result).collect()
}

impl Play<'_> {
    /// Returns the steps that make sense now. There is one cut at a time, and only one node is ever put in standby.
    fn possible_steps(&self, search: &Search) -> Vec<Step> {
        let hosts = &self.world.hosts;
        let those = |is: &dyn Fn(usize) -> bool| {
            Vec::from_iter((0..hosts.len()).filter(|n| hosts[*n].has_identity() && is(*n)))
        };
        let on = those(&|n| hosts[n].power == Power::On);
        let running = those(&|n| hosts[n].daemon.is_some());
        let mut steps = Vec::new();
        steps.extend(
            running
                .iter()
                .flat_map(|n| [Step::Shutdown(vec![*n]), Step::Stop(*n)]),
        );
        steps.extend(on.iter().map(|n| Step::Crash(vec![*n])));
        if running.len() > 1 {
            steps.extend(orders(&running).into_iter().map(Step::Shutdown));
            steps.push(Step::Crash(on));
        }
        steps.extend(subsets(&those(&|n| !running.contains(&n))).map(Step::Boot));
        if self.cut.is_empty() {
            let all = those(&|_| true);
            let sides = subsets(&all).filter(|side| 2 * side.len() <= all.len());
            steps.extend(sides.map(Step::Cut));
        } else {
            steps.push(Step::Heal);
        }
        if let Some(node) = self.world.quorate() {
            steps.extend(self.possible_changes(node, search.size));
        }
        steps.extend((!self.world.confirmations().is_empty()).then_some(Step::Confirm));
        steps.extend(self.lifts_on_offer().map(|_| Step::Lift));
        let chores = self.world.possible_chores().into_iter();
        steps.extend(chores.map(|(chore, node)| Step::Chore(chore, node)));
        steps.retain(|step| !self.isolates_restored_voter(step));
        steps.retain(|s| search.verbs.is_empty() || search.verbs.iter().any(|v| v == s.verb()));
        steps
    }

    /// Returns whether a node that was rolled back to be the only voter could go on alone after this step, before it has caught up.
    /// Nothing tells that from an ordinary boot of the last node, so it would promote its old copies (safety.md, 17 and 34).
    fn isolates_restored_voter(&self, step: &Step) -> bool {
        let hosts = &self.world.hosts;
        let is_off_after = |node: usize| match step {
            Step::Boot(nodes) if nodes.contains(&node) => false,
            Step::Shutdown(nodes) | Step::Crash(nodes) if nodes.contains(&node) => true,
            Step::Chore(Chore::Reimage | Chore::Reinstall, n) if *n == node => true,
            _ => hosts[node].lost.is_some(),
        };
        self.world.members().any(|node| {
            let (host, mut others) = (&hosts[node], self.world.members().filter(|n| *n != node));
            let votes_alone = host
                .log()
                .config()
                .1
                .is_quorum(|id| id == host.member.raft_id);
            // In a shutdown, it may be the last one to go.
            let runs =
                !is_off_after(node) || matches!(step, Step::Shutdown(_)) && host.lost.is_none();
            host.is_restored && votes_alone && runs && others.all(is_off_after)
        })
    }

    fn possible_changes(&self, node: usize, size: Size) -> Vec<Step> {
        let is_maintained = self.world.is_in_maintenance(node);
        let mut steps = vec![Step::Maintain(!is_maintained)];
        match self.standby[..] {
            [only] => steps.push(Step::Standby(only, false)),
            _ => steps.extend((0..size.nodes).map(|n| Step::Standby(n, true))),
        }
        steps.extend((!self.has_changed).then_some(Step::Change(None)));
        steps.extend((!self.is_revoked() && !is_maintained).then_some(Step::Revoke));
        steps
    }
}

/// Returns every selection of these machines that is not empty.
fn subsets(nodes: &[usize]) -> impl Iterator<Item = Vec<usize>> + use<> {
    let nodes = nodes.to_vec();
    (1..1_usize << nodes.len()).map(move |bits| {
        let chosen = nodes
            .iter()
            .enumerate()
            .filter(|(at, _)| bits >> at & 1 == 1);
        chosen.map(|(_, node)| *node).collect()
    })
}
