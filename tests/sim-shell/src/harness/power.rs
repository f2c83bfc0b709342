//! Controls the power of the machines, and starts and ends their daemons.

use super::{Event, Harness, TCP_PATIENCE};
use crate::{
    network::{MachineId, address, addresses, stonithd_address},
    switches,
    world::{Program, World},
};
use rand::RngExt;
use sim::actual_events::ActualEvent;
use std::time::Duration;
use transport::life;

/// The time after which someone notices a machine that a switch has cut off.
const FOUND_AFTER: Duration = Duration::from_secs(25);
/// The longest that a fencing takes in these clusters.
const FENCING: Duration = Duration::from_secs(10);

impl Harness<'_> {
    /// Schedules an order for a power switch. Each switch carries out one order at a time.
    pub(super) fn schedule_switching(
        &mut self,
        machine: MachineId,
        device: String,
        on: bool,
        after: Duration,
    ) {
        let now = self.now();
        let at = {
            let mut world = self.world.lock();
            let busy = world.machines[machine].switch_busy.entry(device.clone());
            let busy = busy.or_default();
            *busy = (now + after).max(*busy);
            *busy
        };
        let event = Event::Switch {
            machine,
            device,
            on,
        };
        match at <= now {
            true => self.happen(event),
            false => self.plan(at - now, event),
        }
    }

    /// Carries out an order. A machine boots when its power comes back.
    pub(super) fn switch(&mut self, number: MachineId, device: String, on: bool) {
        let (supplied, running) = {
            let mut world = self.world.lock();
            let machine = &mut world.machines[number];
            match on {
                true => machine.off.remove(&device),
                false => machine.off.insert(device),
            };
            (switches::supplied(&machine.off), machine.on)
        };
        if running && !supplied {
            self.world.lock().count("fencings");
            self.happen(Event::PowerOff(number));
            self.plan(FOUND_AFTER, Event::SwitchedOnByHand(number));
        }
        if on && supplied && !running {
            let boot_ms = self.random.random_range(500..4_000);
            self.plan(Duration::from_millis(boot_ms), Event::PowerOn(number));
        }
    }

    /// Restores the power of a machine that someone has found switched off, and switches it on. They wait while a
    /// fencing may still be using its switches, as safety.md (23) assumes.
    pub(super) fn found(&mut self, number: MachineId) {
        let now = self.now();
        let wait = {
            let mut world = self.world.lock();
            let machine = &mut world.machines[number];
            if machine.on {
                return;
            }
            let last_order = machine.switch_busy.values().max();
            let free_at = last_order.filter(|_| !machine.off.is_empty());
            let wait = free_at.map_or(Duration::ZERO, |at| (*at + FENCING).saturating_sub(now));
            if wait.is_zero() {
                machine.off.clear();
            }
            wait
        };
        match wait.is_zero() {
            true => self.power_on(number),
            false => self.plan(wait, Event::SwitchedOnByHand(number)),
        }
    }

    pub(super) fn power_on(&mut self, number: MachineId) {
        let now = self.now();
        let mut starts = || now + Duration::from_millis(self.random.random_range(50..1_500));
        let (crmd_starts, stonithd_starts) = (starts(), starts());
        {
            let mut world = self.world.lock();
            let machine = &mut world.machines[number];
            if machine.on || !switches::supplied(&machine.off) {
                return;
            }
            let run = machine.base.join("run");
            // A reboot empties the run directory. The first boot is not a reboot.
            let _ = std::fs::remove_dir_all(&run);
            let boot = format!("machine-{number}-boot-{}", machine.life + 1);
            let supplied = std::fs::create_dir_all(&run)
                .and_then(|()| std::fs::write(run.join(life::SUPPLIED), boot));
            if let Err(error) = supplied {
                tracing::error!("harness: {error}");
            }
            match life::begin(&machine.base.join("lib"), &run) {
                Ok(life) => machine.life = life.number,
                Err(error) => tracing::error!("harness: {error}"),
            }
            machine.on = true;
            machine.alive = true;
            machine.booted_at = now;
            machine.ordered_off.clear();
            machine.crmd_starts = Some(crmd_starts);
            machine.stonithd_starts = Some(stonithd_starts);
        }
        self.set_links(number);
    }

    pub(super) fn power_off(&mut self, number: MachineId) {
        let place = {
            let mut world = self.world.lock();
            let machine = &mut world.machines[number];
            if !machine.on {
                return;
            }
            machine.on = false;
            machine.disk.power_lost();
            let place = machine.place();
            world.count("power losses");
            place
        };
        // Cut the links first, so that the end of its connections is not noticed.
        self.set_links(number);
        self.end_all(number);
        self.world.tell(&ActualEvent::Down(place));
        for other in (0..self.count).filter(|o| *o != number) {
            self.plan(TCP_PATIENCE, Event::TimeOut(number, other));
        }
    }

    /// Ends every process, including those that the daemons have started.
    fn end_all(&mut self, number: MachineId) {
        let forget = |world: &World| {
            let mut world = world.lock();
            let machine = &mut world.machines[number];
            machine.alive = false;
            machine.crmd_starts = None;
            machine.stonithd_starts = None;
            machine.forget();
        };
        forget(&self.world);
        for place in addresses(number) {
            self.sim.bounce(place);
        }
        // Clean up what the ending tasks have changed meanwhile.
        forget(&self.world);
    }

    pub(super) fn kill_daemon(&mut self, number: MachineId, program: Program) {
        let pause_ms = self.random.random_range(20..1_200);
        {
            let again = Some(self.sim.elapsed() + Duration::from_millis(pause_ms));
            let mut world = self.world.lock();
            let machine = &mut world.machines[number];
            if !machine.alive {
                return;
            }
            match program {
                Program::Crmd => {
                    machine.crmd_starts = again;
                    machine.client = None;
                    machine.disk.process_killed();
                    world.count("crmd ends");
                }
                Program::Stonithd => {
                    machine.stonithd_starts = again;
                    world.count("stonithd ends");
                }
            }
        }
        match program {
            Program::Crmd => self.sim.bounce(address(number)),
            Program::Stonithd => self.sim.bounce(stonithd_address(number)),
        }
    }

    /// Kills every process. Nothing runs until the machine boots again, and the kernel refuses connections.
    pub(super) fn kill_all(&mut self, number: MachineId) {
        let place = {
            let mut world = self.world.lock();
            let machine = &mut world.machines[number];
            if !machine.on {
                return;
            }
            machine.disk.process_killed();
            let place = machine.place();
            world.count("machines killed");
            place
        };
        self.end_all(number);
        self.world.tell(&ActualEvent::Down(place));
    }
}
