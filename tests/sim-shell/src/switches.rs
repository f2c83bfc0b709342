//! The power switches of the simulated machines, as the fencing daemon's plugin uses them. Each machine has two power supplies
//! with an outlet each (`pdu-a`, `pdu-b`), and a management controller (`bmc`) that switches the whole machine. Switches take
//! time, fail, fail after having acted, accept an order and act later, and cannot be reached if the machine's connection to them
//! is cut.
//!
//! They report the true state of a machine. Only after [`World::let_switches_lie`] do they report "off" before they have acted.

use crate::{
    network::MachineId,
    world::{Order, World},
};
use sim::actual_events::ActualEvent;
use std::{collections::BTreeSet, time::Duration};
use stonithd::machine::{BoxFuture, Call, CallResult, Plugin, Power, Verb};
use tokio::time::{sleep, timeout};

/// Name of the management controller.
pub(crate) const BMC: &str = "bmc";

/// Names of the outlets. A machine needs one of them.
pub(crate) const OUTLETS: [&str; 2] = ["pdu-a", "pdu-b"];

/// Their type in the configuration. It is not that of a fence agent, so they count as built in.
pub(crate) const KIND: &str = "sim";

/// The ids and agents of the devices that switch no power. No machine runs sbd, so the message is never read.
pub(crate) const OTHER_KINDS: [(&str, &str); 4] = [
    ("pill", "fence_sbd"),
    ("dump", "fence_kdump"),
    ("uplink", "fence_heuristics_ping"),
    ("disk", "fence_scsi"),
];

/// Returns whether a machine still has power when these devices have switched it off.
#[must_use]
pub(crate) fn supplied(off: &BTreeSet<String>) -> bool {
    !off.contains(BMC) && !OUTLETS.iter().all(|o| off.contains(*o))
}

/// The connection from one machine to all switches.
#[derive(Debug)]
pub(crate) struct Switches {
    pub(crate) world: World,
    pub(crate) own: MachineId,
}

impl Plugin for Switches {
    fn call<'a>(&'a self, call: &'a Call) -> BoxFuture<'a, CallResult> {
        Box::pin(async move {
            let limit = Duration::from_millis(call.timeout_ms);
            match timeout(limit, self.ask(call)).await {
                Ok(result) => result,
                Err(_) => failed(format!("timed out after {} ms", call.timeout_ms)),
            }
        })
    }
}

impl Switches {
    async fn ask(&self, call: &Call) -> CallResult {
        let healed = self.world.lock().healed;
        let slow = !healed && self.world.happens(50);
        let took_ms = match slow {
            true => self.world.draw(1_500..=9_000),
            false => self.world.draw(10..=350),
        };
        sleep(Duration::from_millis(took_ms)).await;
        if self.is_cut_off() {
            // Never answer; the deadline of the call ends it.
            std::future::pending::<()>().await;
        }
        let fails = !healed && self.world.happens(80);
        if fails && !(acts(call.verb) && self.world.happens(400)) {
            return failed("the device did not answer");
        }
        let result = self.answer(call);
        match fails {
            // It has carried out the order nevertheless.
            true => failed("the device has closed the connection"),
            false => result,
        }
    }

    fn is_cut_off(&self) -> bool {
        let world = self.world.lock();
        let machine = world.machines.get(self.own);
        machine.is_none_or(|m| m.devices_cut)
    }

    fn answer(&self, call: &Call) -> CallResult {
        let all = || {
            let world = self.world.lock();
            world.machines.iter().map(|m| m.name.clone()).collect()
        };
        match call.verb {
            Verb::List => return CallResult::Targets(all()),
            Verb::Monitor => return CallResult::Done,
            _ if matches!(&*call.device, "pill" | "uplink") => return CallResult::Done,
            Verb::Reboot => return CallResult::Unsupported,
            Verb::Off | Verb::On | Verb::Status => {}
        }
        let Some(target) = self.world.lock().find(&call.port) else {
            return failed(format!("no machine {}", call.port));
        };
        match call.verb {
            _ if call.device == "dump" => match self.status(target, BMC) {
                Power::Off => CallResult::Done,
                Power::On => failed("it has not crashed"),
            },
            Verb::Status => CallResult::Status(self.status(target, &call.device)),
            verb if call.device == "disk" => {
                let off = &mut self.world.lock().machines[target].off;
                match verb {
                    Verb::On => off.remove("disk"),
                    _ => off.insert("disk".to_owned()),
                };
                CallResult::Done
            }
            verb => {
                self.switch(target, &call.device, verb == Verb::On);
                CallResult::Done
            }
        }
    }

    /// Sends an order to a switch. Some switches accept an order at once and carry it out later; lying ones always do.
    fn switch(&self, machine: MachineId, device: &str, on: bool) {
        let queues = self.world.happens(250) || self.world.lock().switches_lie;
        let later_ms = if queues {
            self.world.draw(100..=2_500)
        } else {
            0
        };
        let mut world = self.world.lock();
        if !on {
            world.note_ordered_off(machine, device);
        }
        world.orders.push_back(Order::Switch {
            machine,
            device: device.to_owned(),
            on,
            after: Duration::from_millis(later_ms),
        });
    }

    fn status(&self, target: MachineId, device: &str) -> Power {
        let (power, proof) = {
            let world = self.world.lock();
            let Some(machine) = world.machines.get(target) else {
                return Power::On;
            };
            let off = match device {
                BMC => !machine.on,
                outlet => machine.off.contains(outlet),
            };
            let lies = world.switches_lie && machine.ordered_off.contains(device);
            let proof = (!machine.on).then(|| machine.place());
            let power = if off || lies { Power::Off } else { Power::On };
            (power, proof.filter(|_| power == Power::Off))
        };
        if let Some(place) = proof {
            self.world.tell(&ActualEvent::ProvenDown(place));
        }
        power
    }
}

fn acts(verb: Verb) -> bool {
    matches!(verb, Verb::Off | Verb::On)
}

fn failed(reason: impl Into<String>) -> CallResult {
    CallResult::Failed(reason.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_supply_is_enough_and_the_controller_cuts_both() {
        let off = |names: &[&str]| supplied(&names.iter().map(|n| (*n).to_owned()).collect());
        assert!(off(&[]));
        assert!(off(&["pdu-a"]));
        assert!(!off(&["pdu-a", "pdu-b"]));
        assert!(!off(&["bmc"]));
    }
}
