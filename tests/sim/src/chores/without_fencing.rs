//! Simulates faults and an administrator's work in a cluster that has no fence device, but is configured to take over the services of lost nodes
//! anyway (safety.md, 27 and 33).
//!
//! Machines lose their power, boot without starting the cluster daemons, or are cut off from the network. Meanwhile the administrator, on either
//! side of a cut, changes `takeover-without-fencing`, adds and deletes a resource with data, confirms that machines are off, renews keys, and
//! joins or removes members. No daemon is crashed during a cut, because the other side could not detect the crash.

use super::Chore;
use crate::{
    actual_events::ActualEvent,
    clients::Purpose,
    configuration::change,
    days::option,
    faults::Undo,
    host::Power,
    wanted::{Resource, section},
    world::{Event, World},
};
use protocol::request::Request;

/// The longest pause between two random faults or administrative actions. It is long enough that the majority sometimes finishes waiting for a
/// lost node, and takes over its services, within one pause.
const PAUSE_MS: u64 = 18_000;
/// How long a pair has to recover from a split brain after a network cut has ended. After this time, no resource may run on both nodes.
const SPLIT_BRAIN_RECOVERY_LIMIT_MS: u64 = 30_000;

impl World<'_> {
    /// Returns the request that sets the cluster option `takeover-without-fencing`: to `two-node` if the simulated cluster starts with two
    /// nodes, and otherwise to `majority`.
    pub(crate) fn request_to_enable_takeover_without_fencing(&self) -> Request {
        let choice = match self.universe.nodes {
            2 => "two-node",
            _ => "majority",
        };
        option("takeover-without-fencing", choice)
    }

    /// Works for at least this long.
    pub(crate) fn run_random_faults_and_chores_without_fencing(&mut self, for_ms: u64) {
        let end_ms = self.now + for_ms;
        while self.now < end_ms && self.violation.is_none() {
            let node = self.victim();
            match self.rng.below(20) {
                0..4 => self.cut_off(node),
                4 | 5 => self.unplug(node),
                6 | 7 => self.reboot_without_starting_daemons(node),
                8 if self.has_no_network_cuts() => self.crash_daemon(node, "restarted"),
                9 => self.confirm_node_down_if_powered_off(node),
                10 => self.ask(option("takeover-without-fencing", "wait"), Purpose::Noise),
                11 => self.ask(
                    self.request_to_enable_takeover_without_fencing(),
                    Purpose::Noise,
                ),
                12 => self.add_resource_with_data(),
                13 | 14 => self.delete_resource_with_data(),
                15..18 => self.do_random_admin_chore(&[Chore::Renew, Chore::Join, Chore::Remove]),
                _ => self.bring_up_some(),
            }
            let pause_ms = self.rng.below(PAUSE_MS);
            self.pass(pause_ms);
        }
    }

    fn has_no_network_cuts(&self) -> bool {
        let all = 0..self.hosts.len();
        all.clone()
            .all(|a| all.clone().all(|b| self.net.cuts(a, b) == 0))
    }

    fn cut_off(&mut self, node: usize) {
        let lasts_ms = self.rng.range(3_000, 40_000);
        if self.universe.nodes == 2 {
            let without_data = self.wanted.iter().filter(|it| it.present);
            self.tell(ActualEvent::MayRunTwice {
                resources: without_data.map(|it| it.id.clone()).collect(),
                until_ms: self.now + lasts_ms + SPLIT_BRAIN_RECOVERY_LIMIT_MS,
            });
        }
        self.isolate(node, lasts_ms);
    }

    /// Resets a machine, which then boots without starting the cluster daemons, as if their systemd unit were disabled.
    fn reboot_without_starting_daemons(&mut self, node: usize) {
        self.hosts[node].away = true;
        self.power_off(node, "reset");
        let after_ms = self.rng.below(6_000);
        self.after(after_ms, Event::Undo(Undo::SwitchOn(node)));
    }

    fn confirm_node_down_if_powered_off(&mut self, node: usize) {
        let is_off = self.hosts[node].power == Power::Off && self.hosts[node].is_member();
        if let Some(via) = self.any_running(None).filter(|_| is_off) {
            self.unplug(node);
            self.confirm_off(via, node);
        }
    }

    fn add_resource_with_data(&mut self) {
        let all = self.wanted.iter().cloned();
        let all = Vec::from_iter(all.map(|it| Resource {
            present: true,
            ..it
        }));
        self.ask(section(&self.names(), None, &all), Purpose::Noise);
    }

    fn delete_resource_with_data(&mut self) {
        if let Some(data) = self.wanted.iter().find(|it| !it.present) {
            let xml = format!(r#"<primitive id="{}"/>"#, data.id);
            self.ask(change("delete", "resources", xml), Purpose::Noise);
        }
    }
}
