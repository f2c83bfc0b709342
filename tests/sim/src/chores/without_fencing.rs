//! The administrator of a cluster that has no fence device, and that is asked to take over all the same (safety.md, 27 and 33).
//!
//! Machines lose their power, boot without the cluster, and are cut off. Meanwhile, on whichever side, the administrator changes the
//! option, adds and deletes a resource with data, confirms machines that are off, and does chores. A daemon is never ended during
//! a cut, because nobody could notice that.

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
use crmd_core::v2::Request;

/// The longest pause between two pieces of work. Some outlast the wait of a majority.
const PAUSE_MS: u64 = 18_000;
/// The time in which the two sides of a pair must have met again after a cut, and run everything once.
const MEETS_MS: u64 = 30_000;

impl World<'_> {
    /// Returns the request that asks for the takeovers of this universe. Only a cluster that begins as a pair has `two-node`.
    pub(crate) fn choice_of_takeover(&self) -> Request {
        let choice = match self.universe.nodes {
            2 => "two-node",
            _ => "majority",
        };
        option("takeover-without-fencing", choice)
    }

    /// Works for at least this long.
    pub(crate) fn administer_without_fencing(&mut self, for_ms: u64) {
        let end_ms = self.now + for_ms;
        while self.now < end_ms && self.violation.is_none() {
            let node = self.victim();
            match self.rng.below(20) {
                0..4 => self.cut_off(node),
                4 | 5 => self.unplug(node),
                6 | 7 => self.reset_without_cluster(node),
                8 if self.is_network_whole() => self.crash_daemon(node, "restarted"),
                9 => self.confirm_if_off(node),
                10 => self.ask(option("takeover-without-fencing", "wait"), Purpose::Noise),
                11 => self.ask(self.choice_of_takeover(), Purpose::Noise),
                12 => self.add_data(),
                13 | 14 => self.delete_data(),
                15..18 => self.do_one_of(&[Chore::Renew, Chore::Join, Chore::Remove]),
                _ => self.bring_up_some(),
            }
            let pause_ms = self.rng.below(PAUSE_MS);
            self.pass(pause_ms);
        }
    }

    fn is_network_whole(&self) -> bool {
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
                until_ms: self.now + lasts_ms + MEETS_MS,
            });
        }
        self.isolate(node, lasts_ms);
    }

    /// Resets a machine on which the cluster's service is not enabled.
    fn reset_without_cluster(&mut self, node: usize) {
        self.hosts[node].away = true;
        self.power_off(node, "reset");
        let after_ms = self.rng.below(6_000);
        self.after(after_ms, Event::Undo(Undo::SwitchOn(node)));
    }

    fn confirm_if_off(&mut self, node: usize) {
        let is_off = self.hosts[node].power == Power::Off && self.hosts[node].is_member();
        if let Some(via) = self.any_running(None).filter(|_| is_off) {
            self.unplug(node);
            self.confirm_off(via, node);
        }
    }

    fn add_data(&mut self) {
        let all = self.wanted.iter().cloned();
        let all = Vec::from_iter(all.map(|it| Resource {
            present: true,
            ..it
        }));
        self.ask(section(&self.names(), None, &all), Purpose::Noise);
    }

    fn delete_data(&mut self) {
        if let Some(data) = self.wanted.iter().find(|it| !it.present) {
            let xml = format!(r#"<primitive id="{}"/>"#, data.id);
            self.ask(change("delete", "resources", xml), Purpose::Noise);
        }
    }
}
