//! The probe and the stop of one resource fail on every node, and again after every boot, so the cluster wants to fence them all.
//!
//! In these universes a reboot takes two orders, as it does with a real device. The device carries out an "off" whatever becomes of
//! the node that has sent it, but only a running node can send the "on".

use crate::{
    actual_events::ActualEvent,
    clients::Purpose,
    days::refresh,
    host::{Host, Power},
    wanted::Kind,
    world::World,
};
use crmd_core::command::AgentAction;

impl World<'_> {
    /// Breaks the agent of a resource everywhere until the repairs, and has that resource probed again.
    pub(crate) fn break_stops(&mut self) {
        let resource = self.wanted.iter().find(|it| it.kind != Kind::Database);
        let Some(id) = resource.map(|it| it.id.clone()) else {
            return;
        };
        self.note(None, format_args!("probes and stops of {id} break"));
        self.unstoppable = Some(id.clone());
        self.ask(refresh(Some(id)), Purpose::Noise);
    }

    /// Returns whether an action is such a probe or stop.
    pub(crate) fn is_broken_stop(&self, action: &AgentAction) -> bool {
        let is_probe = action.operation == "monitor" && action.interval_ms == 0;
        !self.healed
            && self.unstoppable.as_ref() == Some(&action.resource)
            && (is_probe || action.operation == "stop")
    }

    /// Returns the machine that talks to the device for an order. No fencing daemon switches its own node off.
    pub(crate) fn sender_of_order(&self, by: usize, target: usize) -> usize {
        let mut others = self.members().filter(|n| *n != by && self.hears(by, *n));
        match self.universe.stops_fail && by == target {
            true => others.next().unwrap_or(by),
            false => by,
        }
    }

    /// Returns whether the machine that has sent an "off" in this boot is gone before it could send the "on".
    pub(crate) fn leaves_off(&mut self, target: usize, (sender, boots): (usize, u64)) -> bool {
        let host = &self.hosts[sender];
        if !self.universe.stops_fail || host.boots == boots && host.power == Power::On {
            return false;
        }
        let is_dark = |host: &Host| host.power == Power::Off && host.boot == 0;
        let are_all_off = self.members().all(|n| is_dark(&self.hosts[n]));
        self.tell(ActualEvent::LeftOff {
            place: self.hosts[target].place(),
            by: (host.name.clone(), boots),
            are_all_off,
        });
        true
    }
}
