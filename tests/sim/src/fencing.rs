//! Fencing as the coordinator sees it. The fencing daemon knows which lives its own node has heard of; the devices know nothing
//! about lives. Devices take time and fail. Some only accept an order and act later, on whatever is running then.

mod other_devices;

use crate::{
    actual_events::{ActualEvent, Place},
    admin::Step,
    character::{Device, Twist},
    clients::Purpose,
    days::refresh,
    host::Power,
    real_devices::Outlet,
    world::{Event, World},
};
use cib::fencing::Purpose as Reason;
use crmd_core::input::{DeviceSays, FenceOutcome, Input};
use protocol::{
    fencing::{FenceOrder, Grade},
    ids::{NodeName, RaftId},
    request::Request,
    view::WIRING,
};

/// The time within which a trusted device that only accepts orders carries them out. It is less than the silence that the cores
/// wait for (`acknowledged_silence_ms`).
const LONGEST_DELAY_MS: u64 = 3_000;
/// The same for a device that is not configured as trusted.
const UNDECLARED_DELAY_MS: u64 = 9_000;

/// What an administrator does while a node is being fenced.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Meddling {
    /// Moves resources.
    Move,
    /// Erases all histories.
    Refresh,
    /// Stops another node in order.
    Stop,
}

/// A fencing operation in progress.
#[derive(Clone, Debug)]
pub(crate) struct Shot {
    order: FenceOrder,
    target: usize,
    /// The target's identity at the time of the order. After a reinstallation, its lives count from 1 again.
    target_id: RaftId,
    /// What the device controls.
    outlet: Outlet,
    /// The node that carries it out, and the run of its daemon that waits for the result.
    by: usize,
    epoch: u64,
    boots: u64,
    /// The index of the node that sends the commands to the fence device, and that node's boot count when the fencing was ordered.
    sender: (usize, u64),
    fired: bool,
    fails: bool,
}

impl World<'_> {
    /// Accepts a fencing order.
    pub(crate) fn fence(&mut self, by: usize, order: FenceOrder) {
        let (Some(target), Some(epoch)) = (self.index(&order.target), self.hosts[by].epoch())
        else {
            return;
        };
        if self.ended_reboots.remove(&(epoch, order.intent.clone())) {
            // Its fencing daemon has switched the target on already, and asks no device again.
            return self.confirm_unasked(by, epoch, order.intent);
        }
        let life = (epoch, order.target.clone(), order.life_number);
        if order.at_once && order.action == "reboot" && self.lives_ended_too.remove(&life) {
            return self.confirm_unasked(by, epoch, order.intent);
        }
        self.statistics.fencings += 1;
        if order.action != "on" {
            self.tell(ActualEvent::FencingOrdered(order.target.clone()));
            let by_cluster = !order.is_requested();
            let (is_for_group, log) = (order.intent.contains("-absent-"), self.hosts[by].log());
            // Members that go on without the voters cannot know of a pause that only those have committed (safety.md, 33).
            let is_unaware = is_for_group && log.state().pauses.current.is_empty();
            // Fencing the same boot of a node twice normally counts as a fault, with one exception. If fencing a voter cost the cluster its
            // quorum, the result could not be committed, so the request is still open in the log. That voter may have booted and voted since.
            // Members that go on without it must therefore fence it again (safety.md, 33).
            let daemon = self.hosts[by].daemon.as_ref().filter(|_| is_for_group);
            let is_demanded = daemon.is_some_and(|daemon| {
                let mut open = daemon.core.replicated().intents.values();
                open.any(|it| it.target == order.target)
            });
            if by_cluster && !is_demanded && self.ended_lives.contains_key(&life) {
                self.tell(ActualEvent::FencedAgain(order.target.clone()));
            }
            if by_cluster && !is_unaware && self.is_paused(&order.target) {
                self.tell(ActualEvent::FencedInPause(order.target.clone()));
            }
        }
        let mut fails = !self.healed && self.rng.chance(self.universe.fencing_fails_permille);
        let took_ms = if self.universe.twist == Twist::SlowFencing && !self.healed {
            self.plan_meddling(target);
            self.rng.range(10_000, 30_000)
        } else if self.is_device_slow {
            25_000
        } else if self.are_devices_dead() {
            order.timeout_ms + 1
        } else if self.universe.twist == Twist::SlowMachines && !self.healed {
            self.rng.range(3_000, 25_000)
        } else {
            self.rng.range(50, self.universe.fencing_ms)
        };
        // The fencing daemon ends a device's agent at its timeout. It may have acted.
        fails |= took_ms > order.timeout_ms;
        let fires_ms = order.delay_ms + took_ms.min(order.timeout_ms);
        let boots = self.hosts[by].boots;
        let id = self.fresh();
        let (fired, sender) = (false, self.node_that_operates_fence_device(by, target));
        let shot = Shot {
            order,
            target,
            target_id: self.hosts[target].member.raft_id,
            outlet: self.outlet_of(target),
            by,
            epoch,
            boots,
            sender: (sender, self.hosts[sender].boots),
            fired,
            fails,
        };
        self.shots.insert(id, shot);
        self.after(fires_ms, Event::FenceFires(id));
    }

    /// Answers an order from what the fencing daemon has done before, without a call to a device.
    fn confirm_unasked(&mut self, node: usize, epoch: u64, intent: String) {
        let outcome = FenceOutcome::Confirmed {
            grade: Grade::VerifiedOff,
            device: "fencing".to_owned(),
            by: self.hosts[node].name.clone(),
            tried: String::new(),
        };
        let input = Input::FenceDone { intent, outcome };
        self.after(1, Event::ForDaemon { node, epoch, input });
    }

    /// Lets an administrator work on other nodes while this one is being fenced: some resources move, and before all of them have
    /// arrived, their histories are erased and a node is stopped.
    fn plan_meddling(&mut self, fenced: usize) {
        let mut at_ms = self.rng.range(500, 6_000);
        for work in [Meddling::Move, Meddling::Refresh, Meddling::Stop] {
            self.after(at_ms, Event::Meddle { fenced, work });
            at_ms += self.rng.range(20, 1_000);
        }
    }

    /// Does a piece of that work.
    pub(crate) fn meddle(&mut self, fenced: usize, work: Meddling) {
        let Some(node) = self.any_running(Some(fenced)).filter(|_| !self.healed) else {
            return;
        };
        match work {
            Meddling::Move => {
                for _ in 0..3 {
                    let request = self.moved();
                    self.ask_at(node, request, Purpose::Noise);
                }
            }
            Meddling::Refresh => {
                self.note(Some(node), format_args!("all resources are refreshed"));
                for request in self.refreshes(node) {
                    self.ask_at(node, request, Purpose::Noise);
                }
            }
            Meddling::Stop => self.ask_to_leave(node),
        }
    }

    /// Returns the requests that refresh all resources. In maintenance, those that are deleted are left out: that is how a service is
    /// taken out of the cluster and left running (safety.md, 8), and this administrator wants it stopped.
    fn refreshes(&self, node: usize) -> Vec<Request> {
        let cib = self.hosts[node].log().state().cib;
        let resources = cib.descendants().filter(|e| e.name() == "primitive");
        let resources = Vec::from_iter(resources.filter_map(cib::Element::id));
        let ids = self.wanted.iter().filter(|r| r.present).map(|r| &r.id);
        let (configured, deleted): (Vec<_>, Vec<_>) =
            ids.partition(|id| resources.contains(&id.as_str()));
        match deleted.is_empty() || !self.is_in_maintenance(node) {
            true => vec![refresh(None)],
            false => Vec::from_iter(configured.into_iter().map(|id| refresh(Some(id.clone())))),
        }
    }

    /// Returns whether the administrator was told that this node will not be fenced now.
    fn is_paused(&self, target: &NodeName) -> bool {
        let pause = self.fencing_pause.as_ref();
        pause.is_some_and(|(node, until_ms)| {
            self.now < *until_ms && node.as_ref().is_none_or(|n| n == target)
        })
    }

    /// Asks the device whether a node has power.
    pub(crate) fn ask_power(&mut self, by: usize, peer: NodeName, timeout_ms: u64) {
        let (Some(target), Some(epoch)) = (self.index(&peer), self.hosts[by].epoch()) else {
            return;
        };
        let fails = !self.healed && self.rng.chance(self.universe.fencing_fails_permille);
        let fails = fails || self.are_devices_dead();
        // A device that fails may also hang until the question times out.
        let took_ms = match self.rng.range(10, 400) {
            ms if fails && ms % 2 == 0 => timeout_ms,
            ms => ms,
        };
        let is_on = match self.universe.device {
            _ if self.hosts[target].is_guest() => None,
            Device::Sure if !fails => Some(self.is_live(self.outlet_of(target))),
            Device::Agent if !fails => Some(self.is_listed_as_running(target)),
            // The device reaches nobody, and reports that as "off".
            Device::Missing => Some(false),
            Device::Storage | Device::Network if !fails => {
                Some(self.defects.keys.contains(&target))
            }
            _ => None,
        };
        if is_on == Some(false) && self.universe.device == Device::Sure {
            let ended = self.ended_boot(target);
            self.tell(ActualEvent::ProvenDown(ended));
        }
        let says = |is_on| DeviceSays {
            device: "fencing".to_owned(),
            config_hash: 1,
            is_on,
        };
        let said = is_on.map(says).into_iter().collect();
        let (node, input) = (by, Input::PowerSaid { peer, said });
        self.after(took_ms, Event::ForDaemon { node, epoch, input });
    }

    /// Lets the fencing daemon call the device.
    pub(crate) fn fence_fires(&mut self, id: u64) {
        let Some(mut shot) = self.shots.remove(&id) else {
            return;
        };
        let life = self.life_known_to(shot.by, &shot.order.target);
        if life > shot.order.life_number && shot.order.action != "on" && !self.is_device_slow {
            let reason = format!("{} is in life {life} already", shot.order.target);
            self.fence_failed(&shot, reason);
            return;
        }
        // A machine that is cut off may win the race while the faults last. Afterwards, who is to survive has been decided.
        if self.healed && self.hosts[shot.by].lost.is_some() || self.defects.are_dead_for_good {
            return self.fence_failed(&shot, "the device cannot be reached".to_owned());
        }
        match self.universe.device {
            _ if self.hosts[shot.target].is_guest() => {
                self.fence_failed(&shot, "a guest has no device".to_owned())
            }
            Device::Missing => self.fence_failed(&shot, "nothing reaches its power".to_owned()),
            Device::Asks => self.ask_to_reboot(&shot),
            Device::Storage | Device::Network | Device::Message | Device::Evidence
                if shot.fails && !self.healed =>
            {
                self.fence_failed(&shot, "the heuristic forbids it".to_owned())
            }
            Device::Storage | Device::Network => self.change_keys(&shot),
            Device::Message => self.write_message(id, shot),
            Device::Evidence => self.await_crash(&shot),
            Device::Accepts => {
                let late_ms = self.rng.below(UNDECLARED_DELAY_MS);
                self.cut_later(&shot, late_ms);
                self.confirm(&shot, Grade::Acknowledged);
            }
            Device::Trusted if self.neglects_next_order => {
                self.neglects_next_order = false;
                self.confirm(&shot, Grade::AcknowledgedTrusted);
            }
            Device::Trusted => {
                // If the device fails to act while nobody could notice it, no protocol can help. That case is excluded.
                if !self.hears(shot.by, shot.target) || self.rng.chance(800) {
                    let late_ms = self.rng.below(LONGEST_DELAY_MS);
                    self.cut_later(&shot, late_ms);
                } else if shot.order.action != "on" {
                    let (by, target) = (shot.by, shot.target);
                    let boots = shot.order.action != "off";
                    self.after(
                        LONGEST_DELAY_MS,
                        Event::FenceNeglected { by, target, boots },
                    );
                }
                self.confirm(&shot, Grade::AcknowledgedTrusted);
            }
            Device::Sure | Device::Agent => {
                let half_done = self.rng.chance(300);
                // Devices were repaired with everything else. Nobody would come again for a machine that one leaves off.
                shot.fails &= !self.healed;
                if shot.order.action != "on" && (!shot.fails || half_done) {
                    if let Outlet::Of(machine) = shot.outlet {
                        if Reason::of(&shot.order.intent) == Some(Reason::Resources) {
                            self.tell(ActualEvent::ShotForFailure(self.hosts[machine].place()));
                        }
                        self.cut_power(machine);
                    }
                    if shot.outlet != Outlet::Of(shot.target) {
                        self.tell(ActualEvent::ShotInVain(self.hosts[shot.target].place()));
                        self.look_at_devices();
                    }
                }
                shot.fired = true;
                self.shots.insert(id, shot);
                // In runs with failing stops, the device may take longer to confirm the "off". That leaves time for the node that operates the
                // device to be fenced itself before it has sent the "on".
                let longest_ms = if self.universe.stops_fail { 3_000 } else { 400 };
                let verify_ms = self.rng.range(10, longest_ms);
                self.after(verify_ms, Event::FenceVerified(id));
            }
        }
    }

    /// Returns whether a node is in contact with another, and would notice if it is still running.
    pub(crate) fn hears(&self, by: usize, target: usize) -> bool {
        let speaks = self.hosts[target].daemon.is_some() && !self.hosts[target].paused;
        speaks && !self.hosts[by].deaf && self.net.both_ways(by, target)
    }

    /// Returns the life known to the fencing daemon, which is what its own node's core knows.
    fn life_known_to(&self, by: usize, target: &str) -> u64 {
        let host = &self.hosts[by];
        let view = host
            .daemon
            .as_ref()
            .map(|d| d.core.view(host.now(self.now)));
        let mut members = view.into_iter().flat_map(|v| v.members);
        members.find(|m| *m.node == *target).map_or(0, |m| m.life)
    }

    fn cut_power(&mut self, target: usize) {
        self.break_boot(target);
        if self.hosts[target].power == Power::On {
            let place = self.hosts[target].place();
            self.tell(ActualEvent::Shot(place));
            self.power_off(target, "fenced");
        }
    }

    fn cut_later(&mut self, shot: &Shot, late_ms: u64) {
        let (target, boots) = (shot.target, shot.order.action != "off");
        if shot.order.action != "on" {
            self.acts_until_ms = self.acts_until_ms.max(self.now + late_ms);
            self.after(late_ms, Event::FenceActs { target, boots });
        }
    }

    /// Lets a device carry out an order that it accepted earlier, on whatever is running now.
    pub(crate) fn fence_acts(&mut self, target: usize, boots: bool) {
        self.cut_power(target);
        if self.universe.device == Device::Trusted {
            let ended = self.ended_boot(target);
            self.tell(ActualEvent::ProvenDown(ended));
        }
        if boots && self.hosts[target].boot == 0 {
            self.boot_soon(target);
        }
    }

    /// Handles a trusted device that has not acted on an order. If its target has gone silent meanwhile, the device acts after
    /// all, because nobody could distinguish that from success.
    pub(crate) fn fence_neglected(&mut self, by: usize, target: usize, boots: bool) {
        if !self.hears(by, target) {
            self.fence_acts(target, boots);
        }
    }

    /// After the repairs, clears the blame of a trusted device that has neglected an order, as the status advises. Until then the
    /// device is not used for that node (safety.md, 24).
    pub(crate) fn forgive_the_device(&mut self) {
        if !self.healed || !self.steps.is_empty() || self.universe.device != Device::Trusted {
            return;
        }
        if let Some(node) = self.concerned(WIRING).first() {
            let target = Some(self.hosts[*node].name.clone());
            self.statistics.interventions += 1;
            self.steps
                .push_back(Step::Ask(Request::ForgetFencing { target }));
        }
    }

    /// Asks a machine to reboot itself, which it does a little later.
    fn ask_to_reboot(&mut self, shot: &Shot) {
        let target = &self.hosts[shot.target];
        let hears = target.power == Power::On && !target.paused && target.supervised;
        if hears && self.net.both_ways(shot.by, shot.target) {
            let late_ms = self.rng.range(300, 3_000);
            self.cut_later(shot, late_ms);
            self.confirm(shot, Grade::Asked);
        } else {
            self.fence_failed(shot, "it does not answer".to_owned());
        }
    }

    /// Verifies that the target is off, and switches it on again if it is to boot.
    pub(crate) fn fence_verified(&mut self, id: u64) {
        let Some(shot) = self.shots.remove(&id) else {
            return;
        };
        if self.universe.device == Device::Message {
            return self.read_message(&shot);
        }
        let Outlet::Of(target) = shot.outlet else {
            return self.confirm(&shot, Grade::VerifiedOff);
        };
        let on = shot.order.action == "on";
        let off = self.hosts[target].power == Power::Off;
        if shot.fails || !(off || on) {
            self.fence_failed(&shot, "the device did not answer".to_owned());
            // A device that cut the power and then failed leaves the node off until somebody notices it.
            return;
        }
        if shot.order.action == "reboot"
            && self.report_if_reboot_left_target_off(target, shot.sender)
        {
            return self.fence_failed(&shot, "the node that carried it out is gone".to_owned());
        }
        let is_booting = on && self.hosts[target].boot != 0;
        if shot.order.action != "off" && off && !is_booting {
            self.boot_soon(target);
        }
        if shot.order.action == "reboot" {
            let order = Reason::EndOfReboot.id(&shot.order.intent);
            self.ended_reboots.insert((shot.epoch, order));
            let life = self.life_known_to(shot.by, &shot.order.target);
            if life > shot.order.life_number {
                let ended = (shot.epoch, shot.order.target.clone(), life);
                self.lives_ended_too.insert(ended);
            }
        }
        self.confirm(&shot, Grade::VerifiedOff);
    }

    /// Reports success to the coordinator, and to the checkers what that proves.
    fn confirm(&mut self, shot: &Shot, grade: Grade) {
        let heard = self.hosts[shot.by].epoch() == Some(shot.epoch);
        if heard && grade.frees_resources() && shot.order.action != "on" {
            let ended = self.ended_boot(shot.target);
            self.tell(ActualEvent::ProvenDown(ended));
            // If somebody else has already closed this fencing order, the coordinator no longer uses the result.
            let is_open = self.hosts[shot.by].daemon.as_ref().is_some_and(|d| {
                let intents = &d.core.replicated().intents;
                intents.contains_key(&shot.order.intent)
            });
            let has_hit = shot.outlet == Outlet::Of(shot.target)
                && shot.target_id == self.hosts[shot.target].member.raft_id;
            if grade == Grade::VerifiedOff && is_open && has_hit {
                let (target, life) = (shot.order.target.clone(), shot.order.life_number);
                self.ended_lives
                    .insert((shot.epoch, target, life), self.now);
            }
        }
        let outcome = FenceOutcome::Confirmed {
            grade,
            device: "fencing".to_owned(),
            by: self.hosts[shot.by].name.clone(),
            tried: String::new(),
        };
        self.fence_report(shot, outcome);
    }

    /// Returns the last boot of a machine that has ended.
    fn ended_boot(&self, target: usize) -> Place {
        let host = &self.hosts[target];
        let (name, boots) = host.place();
        (name, boots - u64::from(host.power == Power::On).min(boots))
    }

    fn fence_failed(&mut self, shot: &Shot, reason: String) {
        self.fence_report(shot, FenceOutcome::Failed { reason });
    }

    /// Reports the result to the coordinator, unless that has ended meanwhile.
    fn fence_report(&mut self, shot: &Shot, outcome: FenceOutcome) {
        let intent = shot.order.intent.clone();
        let (node, epoch) = (shot.by, shot.epoch);
        let input = Input::FenceDone { intent, outcome };
        self.after(1, Event::ForDaemon { node, epoch, input });
    }

    /// Cancels orders that the fencing daemon of a machine had not sent to a device when the machine lost its memory.
    pub(crate) fn forget_shots(&mut self, by: usize) {
        let (boots, is_sent_at_once) = (self.hosts[by].boots, self.universe.stops_fail);
        self.shots
            .retain(|_, s| s.by != by || s.boots != boots || s.fired || is_sent_at_once);
    }
}
