//! One run: the cluster starts, goes through a minute (or hours) of faults or routine work, is repaired, comes to rest and is
//! checked.

use crate::{
    actual_events::ActualEvent,
    character::{Course, Device, Twist, Universe, Wish},
    checkers::{self, Violation},
    clients::{STEP_EVERY_MS, values},
    host::{Host, Lost},
    raft::Store,
    rng::Rng,
    trace::{Keep, Trace},
    world::{Event, Schedule, Statistics, World},
};
use crmd_core::broken::Breakage;
use protocol::ids::RaftId;
use std::{
    collections::BTreeSet,
    fmt::{self, Write},
};

/// How long the cluster must stay idle at the end.
pub(crate) const QUIET_MS: u64 = 15_000;

/// Time before the end of the faults from which nobody changes resources any more. Earlier requests are then done or have timed
/// out when the administrator makes the repairs.
pub(crate) const LAST_ORDERS_MS: u64 = 35_000;

/// A run that has lasted this much longer than twice its faults never ends.
const OVERTIME_MS: u64 = 3_600_000;

/// Number of consecutive checks without problems after which the cluster counts as idle.
const REST_LOOKS: u32 = 5;

/// Result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// Its seed.
    pub seed: u64,
    /// Number of nodes.
    pub nodes: usize,
    /// What happened to them.
    pub course: Course,
    /// What was special about it.
    pub twist: Twist,
    /// The first violation.
    pub violation: Option<Violation>,
    /// Statistics.
    pub statistics: Statistics,
    /// Hash of the trace, if one was kept.
    pub hash: u64,
    /// The last lines of the trace, if they were kept.
    pub tail: Vec<String>,
}

/// Options of a run.
#[derive(Clone, Debug)]
pub struct Manner {
    /// Properties that are not left to the seed.
    pub wish: Wish,
    /// What to keep of the trace.
    pub keep: Keep,
    /// A rule of the core to disable. Then only the checkers that must detect it are used.
    pub broken: Option<Breakage>,
}

/// Runs the universe of a seed.
pub fn run(seed: u64, schedule: Schedule<'_>, manner: &Manner) -> Outcome {
    run_world(seed, schedule, manner, |world| world.live())
}

/// Creates the world of a seed and runs it. `live` returns how long the cluster took to come to rest.
pub(crate) fn run_world(
    seed: u64,
    schedule: Schedule<'_>,
    manner: &Manner,
    live: impl FnOnce(&mut World<'_>) -> u64,
) -> Outcome {
    let mut rng = Rng::new(seed);
    let universe = Universe::new(seed, &manner.wish, &mut rng);
    let (nodes, course, twist) = (universe.nodes, universe.course, universe.twist);
    let mut world = World::new(universe, rng, schedule, Trace::new(manner.keep));
    #[cfg(feature = "breakages")]
    crmd_core::broken::choose(manner.broken);
    #[cfg(not(feature = "breakages"))]
    assert!(manner.broken.is_none(), "{}", crate::NOT_BREAKABLE);
    world.often = manner.broken.and_then(checkers::fault_for);
    if let Some(names) = manner.broken.and_then(checkers::watching) {
        world.watch_only(&names);
    }
    let converged_ms = live(&mut world);
    let statistics = Statistics {
        simulated_ms: world.now,
        converged_ms,
        ..world.statistics
    };
    Outcome {
        seed,
        nodes,
        course,
        twist,
        violation: world.violation,
        statistics,
        hash: world.trace.hash(),
        tail: world.trace.into_tail(),
    }
}

impl World<'_> {
    /// Runs the universe. Returns how long the cluster took to come to rest after the faults, or after the slowest piece of work.
    fn live(&mut self) -> u64 {
        self.begin();
        self.lose_connection();
        self.set_up_locks();
        if self.violation.is_some() {
            return 0;
        }
        self.clients = true;
        self.after(0, Event::Client);
        self.plan_clock_steps();
        self.plan_tolerances();
        let took_ms = match self.universe.course {
            Course::Days => self.work(),
            _ => self.run_faults(),
        };
        if self.defects.is_beyond_help {
            return took_ms;
        }
        // No node is left that could lead, so we only check that the others do no harm.
        if self.has_lost_its_quorum() {
            self.statistics.without_quorum += 1;
            self.pass(QUIET_MS);
            return took_ms;
        }
        self.clients = false;
        let may_take_over = self.universe.has_chores() && self.universe.is_fencing();
        if may_take_over && self.violation.is_none() && self.rng.chance(300) {
            self.lose_all_but_one();
        }
        if self.violation.is_none() {
            self.tell(ActualEvent::Converged);
            self.pass(QUIET_MS);
            self.measure();
            self.judge();
        }
        took_ms
    }

    /// Lets the machines boot, be configured and come to rest.
    pub(crate) fn begin(&mut self) {
        self.tell(ActualEvent::Healed);
        self.after(STEP_EVERY_MS, Event::Look);
        self.until_rest();
    }

    /// Injects faults, then repairs whatever can be repaired and waits until the cluster is idle.
    fn run_faults(&mut self) -> u64 {
        let lasts_ms = self.universe.faults_ms;
        self.tell(ActualEvent::Disturbed);
        self.healed = false;
        if self.universe.is_fencing() {
            self.settled_from_ms = self.now + lasts_ms - LAST_ORDERS_MS;
        }
        self.plan_faults();
        if self.universe.course == Course::Storm && !self.has_slow_site() && self.rng.chance(600) {
            self.pause_fencing();
        }
        let pass = match self.universe.twist {
            Twist::Takeovers => Self::run_random_faults_and_chores_without_fencing,
            _ if self.universe.has_chores() => Self::administer,
            _ => Self::pass,
        };
        pass(self, lasts_ms / 2);
        self.measure();
        pass(self, lasts_ms / 2);
        if self.defects.is_beyond_help {
            return 0;
        }
        self.clients = false;
        self.heal();
        if self.universe.has_chores() {
            self.bring_up_members();
            self.complete_chores();
        }
        self.tell(ActualEvent::Healed);
        self.repairs_due = true;
        let healed_ms = self.now;
        if self.has_lost_its_quorum() {
            self.take_over_by_hand();
        } else {
            self.take_away_deaf_voter();
        }
        if !self.has_lost_its_quorum() || !self.steps.is_empty() {
            self.until_rest();
        }
        self.now - healed_ms.max(self.defects.repaired_ms)
    }

    /// Does one piece of work after another. After each the cluster must reach the state that the administrator wants.
    fn work(&mut self) -> u64 {
        self.tell(ActualEvent::Routine);
        let pieces = self.universe.faults;
        let pause_ms = match self.universe.long {
            true => self.universe.faults_ms / pieces,
            false => 0,
        };
        let mut slowest_ms = 0;
        for piece in 0..pieces {
            if 2 * piece == pieces {
                self.measure();
            }
            let begun_ms = self.now;
            self.tell(ActualEvent::Healed);
            match self.choose_tolerance() {
                Some(tolerance_ms) => self.ride_out(tolerance_ms),
                None => self.next_work(),
            }
            self.until_rest();
            slowest_ms = slowest_ms.max(self.now - begun_ms);
            self.pass(pause_ms);
            if self.violation.is_some() {
                break;
            }
        }
        slowest_ms
    }

    /// Causes a stall in a cluster at rest, and watches until everything that could follow from it would have.
    fn ride_out(&mut self, tolerance_ms: u64) {
        self.until_rest();
        self.stall(tolerance_ms);
        self.pass(tolerance_ms + QUIET_MS / 2);
        self.tell(ActualEvent::Stalls(false));
        self.tell(ActualEvent::Healed);
    }

    /// Returns whether so many voters are permanently lost that the others can never make a decision again. Voters may have been
    /// removed earlier because they were down; then fewer losses are enough. An even number of voters is no excuse unless the
    /// devices can prove nodes off, because one of them should not vote.
    fn has_lost_its_quorum(&self) -> bool {
        if self.given_up > 0 || self.universe.has_chores() || self.goes_on_alone() {
            return false;
        }
        let lost = self
            .hosts
            .iter()
            .filter(|h| h.lost.is_some() && !h.is_remote())
            .count();
        if self.universe.continues && 2 * lost < self.universe.nodes {
            return false;
        }
        if 2 * lost >= self.universe.nodes || self.has_lost_its_only_voter() {
            return true;
        }
        let serving = || self.hosts.iter().filter(|h| h.serves());
        let newest = serving().map(Host::log).max_by_key(|log| log.last());
        let changes = |log: &Store| {
            let (at, config) = log.config();
            at > log.committed || config.voters.len() > 1
        };
        if lost > 0 && newest.is_some_and(changes) {
            return true;
        }
        let serves = |id: &&RaftId| serving().any(|h| h.member.raft_id == **id);
        let sets = newest.into_iter().flat_map(|log| &log.config().1.voters);
        // With two voters, the survivor may lead alone. Here it was already found that it cannot.
        let is_pair = (0..self.universe.nodes)
            .filter(|n| !self.universe.is_witness(*n))
            .count()
            == 2;
        let may_be_two = is_pair || self.universe.is_fencing();
        let may_be_even = self.universe.is_fencing() && self.universe.device == Device::Sure;
        let mut decisive =
            sets.filter(|set| set.len() % 2 == 1 || may_be_even || may_be_two && set.len() == 2);
        decisive.any(|set| set.iter().filter(serves).count() <= set.len() / 2)
    }

    /// Returns whether a node was lost while it led alone, and the others' logs still need its vote. Only it knows the latest
    /// changes (safety.md, 21).
    fn has_lost_its_only_voter(&self) -> bool {
        let serving = self.hosts.iter().filter(|h| h.serves());
        let newest = serving.map(Host::log).max_by_key(|log| log.last());
        let mut lost = self.hosts.iter().filter(|h| h.lost.is_some());
        lost.any(|host| {
            let id = host.member.raft_id;
            let needs_it = |set: &BTreeSet<RaftId>| set.len() == 2 && set.contains(&id);
            host.log().config().1.voters == [BTreeSet::from([id])]
                && newest.is_some_and(|log| log.config().1.voters.iter().any(needs_it))
        })
    }

    /// Returns whether a surviving node can prove that the only other voter is down, and has not rebooted since it became a
    /// member.
    fn goes_on_alone(&self) -> bool {
        let is_member = |host: &&Host| {
            let core = host.daemon.as_ref().map(|d| &d.core);
            let member = core.and_then(|c| c.replicated().members.get(&*host.name));
            // In maintenance mode no node is fenced.
            let maintains =
                core.is_some_and(|c| scheduler::Options::of(c.configuration(), 0).maintenance);
            member.is_some_and(|m| m.is_active_in(&host.life)) && !maintains
        };
        let is_half = |host: &Host| {
            // During a membership change it is not certain who votes.
            let (at, config) = host.log().config();
            let has_half =
                |set: &BTreeSet<RaftId>| set.len() <= 2 && set.contains(&host.member.raft_id);
            at <= host.log().committed && config.voters.iter().all(has_half)
        };
        // A third node that is present but does not vote keeps the survivor from fencing.
        let are_two = |host: &Host| {
            let votes = |id| {
                host.log()
                    .config()
                    .1
                    .voters
                    .iter()
                    .any(|set| set.contains(id))
            };
            let state = host.daemon.as_ref().map(|d| d.core.replicated());
            state.is_some_and(|s| {
                let mut active = s
                    .members
                    .values()
                    .filter(|m| m.is_active() && !cib::remote::is_id(m.member.raft_id));
                active.all(|m| votes(&m.member.raft_id) || s.witnesses.contains(&m.member.raft_id))
            })
        };
        let mut members = self.hosts.iter().filter(|h| h.serves()).filter(is_member);
        // A node that receives nothing believes that all others are lost, and may be the one that continues.
        let is_deaf = |h: &Host| h.lost == Some(Lost::Deaf) && !h.is_remote();
        let can_fence = !self.hosts.iter().any(is_deaf)
            && self.universe.is_fencing()
            && self.universe.device == Device::Sure;
        can_fence && members.any(|host| is_half(host) && are_two(host))
    }

    /// Runs until the next regular look. Returns false after a violation.
    pub(crate) fn tick(&mut self) -> bool {
        while self.violation.is_none() {
            match self.next_event() {
                Some(Event::Look) | None => break,
                Some(event) => self.happen(event),
            }
        }
        self.after(STEP_EVERY_MS, Event::Look);
        self.tend_copies();
        self.violation.is_none()
    }

    /// Lets this much time pass.
    pub(crate) fn pass(&mut self, for_ms: u64) {
        let end_ms = self.now + for_ms;
        while self.now < end_ms && self.violation.is_none() {
            self.step();
        }
    }

    /// Continues until the cluster is idle or a checker reports a timeout.
    pub(crate) fn until_rest(&mut self) {
        let mut restful = 0;
        while restful < REST_LOOKS && self.violation.is_none() {
            if self.step() {
                let lacks = self.lacking(true);
                let rests = self.steps.is_empty() && !self.repairs_due && lacks.is_none();
                restful = if rests { restful + 1 } else { 0 };
                if let Some(what) = lacks {
                    self.tell(ActualEvent::Lacking(what));
                }
            }
        }
    }

    /// Handles the next event. Returns whether it was the regular check of the cluster.
    fn step(&mut self) -> bool {
        let Some(event) = self.next_event() else {
            return false;
        };
        if !matches!(event, Event::Look) {
            self.happen(event);
            return false;
        }
        if self.now > 2 * self.universe.faults_ms + OVERTIME_MS {
            self.violation.get_or_insert(Violation {
                checker: "stuck",
                at_ms: self.now,
                saw: "the run does not end".to_owned(),
            });
        }
        self.after(STEP_EVERY_MS, Event::Look);
        self.next_step();
        self.look_at_devices();
        if self.healed {
            let lacks = self.step_lacks().or_else(|| self.lacking(false));
            if let Some(what) = lacks {
                self.tell(ActualEvent::Lacking(what));
            }
        }
        true
    }

    fn step_lacks(&self) -> Option<String> {
        let step = self.steps.front()?;
        Some(format!("the administrator is waiting for this: {step:?}"))
    }

    /// Reports the memory usage of the cores, in runs that are long enough for something to grow.
    fn measure(&mut self) {
        if !self.universe.long {
            return;
        }
        let held = self.hosts.iter().filter_map(|h| {
            let mut length = Length(0);
            write!(length, "{:?}", h.daemon.as_ref()?.core).ok()?;
            let (node, bytes) = (h.name.clone(), length.0);
            let records = h.journal.len();
            Some(ActualEvent::Holds {
                node,
                bytes,
                records,
            })
        });
        for event in held.collect::<Vec<_>>() {
            self.tell(event);
        }
    }

    pub(crate) fn judge(&mut self) {
        self.set_aside_on_lost_machines();
        for node in 0..self.hosts.len() {
            let host = &self.hosts[node];
            let Some(daemon) = host.daemon.as_ref().filter(|_| host.serves()) else {
                continue;
            };
            let digest = daemon.core.view(host.now(self.now)).digest;
            let values = values(&daemon.core.document());
            let node = host.name.clone();
            self.tell(ActualEvent::Final {
                node,
                digest,
                values,
            });
        }
    }
}

/// Counts the bytes that are written.
struct Length(u64);

impl Write for Length {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0 += text.len() as u64;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tried(seed: u64, course: Course) -> Outcome {
        let manner = Manner {
            wish: Wish {
                course: Some(course),
                twist: Some(Twist::Usual),
                ..Wish::default()
            },
            keep: Keep::Tail(60),
            broken: None,
        };
        run(seed, &scheduler::schedule_with_causes, &manner)
    }

    #[test]
    fn a_seed_is_one_run_to_the_last_line_of_its_trace() {
        let (first, second) = (tried(3, Course::Storm), tried(3, Course::Storm));
        assert_eq!(first.hash, second.hash);
        assert_eq!(first.statistics, second.statistics);
        assert_ne!(first.hash, tried(5, Course::Storm).hash);
    }

    #[test]
    fn every_course_ends_at_rest() {
        for course in Course::ALL {
            for seed in 1..3 {
                let outcome = tried(seed, *course);
                let broken = outcome.violation;
                assert_eq!(broken, None, "{course:?} {seed}: {:#?}", outcome.tail);
                assert!(outcome.statistics.simulated_ms > 20_000);
                assert!(outcome.statistics.schedules > 0);
            }
        }
    }
}
