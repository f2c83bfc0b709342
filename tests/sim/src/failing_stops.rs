//! Simulates a resource whose probe and stop fail on every node, even after a reboot, so that the cluster wants to fence all nodes.
//!
//! In these simulation runs, a fencing reboot consists of an "off" and an "on" command, as with a real device. The device carries out the "off"
//! even if the node that sent it dies. The "on" is only sent if that node is still running.

use crate::{
    actual_events::ActualEvent,
    clients::Purpose,
    days::refresh,
    host::{Host, Power},
    wanted::Kind,
    world::World,
};
use protocol::action::AgentAction;

impl World<'_> {
    /// Makes the probe and the stop of one resource fail on every node, until the simulation ends all faults. Then requests a refresh of the
    /// resource, so that the first probes fail at once.
    pub(crate) fn make_one_resource_fail_probes_and_stops(&mut self) {
        let resource = self.wanted.iter().find(|it| it.kind != Kind::Database);
        let Some(id) = resource.map(|it| it.id.clone()) else {
            return;
        };
        self.note(None, format_args!("probes and stops of {id} break"));
        self.unstoppable = Some(id.clone());
        self.ask(refresh(Some(id)), Purpose::Noise);
    }

    /// Returns whether `action` must fail because it is a probe or a stop of the resource whose agent the simulation has broken on every node.
    pub(crate) fn is_probe_or_stop_that_must_fail(&self, action: &AgentAction) -> bool {
        let is_probe = action.operation == "monitor" && action.interval_ms == 0;
        !self.healed
            && self.unstoppable.as_ref() == Some(&action.resource)
            && (is_probe || action.operation == "stop")
    }

    /// Returns the node that sends the commands to the fence device when node `by` orders the fencing of `target`. That is normally `by`. In
    /// runs with failing stops, a node that is its own target hands the job to another member that it can reach, as stonithd does.
    pub(crate) fn node_that_operates_fence_device(&self, by: usize, target: usize) -> usize {
        let mut others = self.members().filter(|n| *n != by && self.hears(by, *n));
        match self.universe.stops_fail && by == target {
            true => others.next().unwrap_or(by),
            false => by,
        }
    }

    /// Checks whether a fencing reboot leaves `target` powered off, because `sender` has gone down or rebooted between its "off" and "on"
    /// commands. If so, reports that event to the checkers and returns true. `boots` is the sender's boot count when the fencing was ordered.
    pub(crate) fn report_if_reboot_left_target_off(
        &mut self,
        target: usize,
        (sender, boots): (usize, u64),
    ) -> bool {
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
