//! Troubles that need preparation, most of them of clusters without fencing. There is only one of them in a universe: if several nodes failed in arbitrary ways, nobody could tell
//! from outside which resources are still running.
//!
//! Never simulated here, because no cluster can cope with it: a daemon that dies after its node was cut off. Nothing stops the
//! resources then, and nobody can notice it (safety.md, 27).

use crate::{
    admin::{Deed, Step},
    character::Twist,
    clients::Purpose,
    configuration::change,
    days::option,
    faults::Undo,
    wanted::Kind,
    world::{Event, World},
};
use protocol::request::Request;

impl World<'_> {
    /// Causes the trouble of this universe.
    pub(crate) fn trouble(&mut self) {
        self.statistics.faults += 1;
        match self.universe.twist {
            Twist::CutStarts => self.begin_starts(),
            Twist::Parted if self.rng.chance(600) => self.begin_starts(),
            Twist::Locks => {
                let (node, lasts_ms) = (self.victim(), self.rng.range(20_000, 55_000));
                self.isolate(node, lasts_ms);
            }
            Twist::Parted => {
                let (node, lasts_ms) = (self.victim(), self.rng.range(10_000, 45_000));
                self.part(node, lasts_ms);
            }
            Twist::Halves if !self.healed => self.halve(),
            Twist::Miswired => self.miswire(),
            Twist::SlowMachines => self.lose_slow_machine(),
            Twist::Twice => self.twice(),
            Twist::LastVoters => self.plan_outage(),
            Twist::HungDisk => self.hang_disk(),
            Twist::Ignored => {
                for _ in 0..3 {
                    let (node, lasts_ms, at_ms) = (
                        self.victim(),
                        self.rng.range(3_000, 25_000),
                        self.rng.below(30_000),
                    );
                    self.after(at_ms, Event::Isolate { node, lasts_ms });
                    if self.rng.chance(400) {
                        let (target, boots) = (self.victim(), true);
                        self.after(at_ms + lasts_ms / 4, Event::FenceActs { target, boots });
                    }
                }
            }
            Twist::Disabled => self.disable(),
            // The device takes long to prove that it is off.
            Twist::SlowFencing => {
                let node = self.victim();
                self.power_off(node, "power loss");
                self.after(40_000, Event::Undo(Undo::SwitchOn(node)));
            }
            _ => {}
        }
    }

    /// Lets many resources start. With the first of them, the coordinator is cut off.
    fn begin_starts(&mut self) {
        let leads = self.hosts.iter().position(|h| h.coordinates());
        let lasts_ms = self.rng.range(5_000, 45_000);
        self.cuts_start_ms = Some(lasts_ms);
        if self.rng.chance(500) {
            let stop = |on| Step::Ask(option("stop-all-resources", on));
            let stopped_ms = self.rng.range(500, 3_000);
            self.steps
                .extend([stop("true"), Step::Wait(stopped_ms), stop("false")]);
            return;
        }
        for which in 0..self.wanted.len() {
            if self.wanted[which].kind == Kind::Database {
                continue;
            }
            let any = self.rng.index(self.universe.machines());
            let node = leads.filter(|_| self.rng.chance(600)).unwrap_or(any);
            let id = self.wanted[which].id.clone();
            let request = self.preferred(&id, node);
            self.ask(request, Purpose::Noise);
        }
    }

    /// Cuts off the coordinator, if it is to happen now that something starts on this node.
    pub(crate) fn cut_start(&mut self, on: usize) {
        if self.cuts_start_ms.is_none() {
            return;
        }
        let leads = self.hosts.iter().position(|h| h.coordinates());
        if let Some(node) = leads.filter(|l| *l == on || self.rng.chance(400))
            && let Some(lasts_ms) = self.cuts_start_ms.take()
        {
            if self.rng.chance(600) {
                // Nobody else hears of this start.
                self.part(node, lasts_ms);
                return;
            }
            let soon_ms = self.rng.below(1_500);
            self.after(soon_ms, Event::CutStart { node, lasts_ms });
        }
    }

    /// Cuts off a node, with or without some others, but not a majority.
    pub(crate) fn part(&mut self, first: usize, lasts_ms: u64) {
        let count = self.universe.nodes;
        let most = match self.universe.twist {
            Twist::Parted => (count - 1) / 2,
            _ => 1,
        };
        let size = self.rng.range(most.min(2) as u64, most as u64) as usize;
        let mut away: Vec<usize> = match first < count {
            true => (first..first + size).map(|n| n % count).collect(),
            false => vec![first],
        };
        self.add_remotes(&mut away);
        let count = self.universe.machines();
        let pairs = (0..count).flat_map(|a| (0..count).map(move |b| (a, b)));
        let ways = pairs.filter(|(a, b)| away.contains(a) != away.contains(b));
        let ways = ways.collect();
        self.note(None, format_args!("{away:?} are cut off for {lasts_ms} ms"));
        self.cut_all(ways, lasts_ms);
    }

    /// Stops a daemon by force. Its resources keep running, and its host answers until its network is silent for a while. The others
    /// have seen that the host outlived its daemon.
    fn twice(&mut self) {
        let node = self.victim();
        self.note(Some(node), format_args!("daemon is killed for good"));
        self.end_daemon(node, false);
        let mut at_ms = 0;
        for _ in 0..2 {
            at_ms += self.rng.range(4_000, 15_000);
            let lasts_ms = self.rng.range(2_000, 9_000);
            self.after(at_ms, Event::Isolate { node, lasts_ms });
            at_ms += lasts_ms;
        }
    }

    /// Cuts off a node that leaves its resources alone, because of maintenance. While it is away, fencing is disabled and maintenance
    /// ends: the node does not know that.
    fn disable(&mut self) {
        let node = self.victim();
        let managed = |is: &str| {
            let pair =
                format!(r#"<nvpair id="rsc-options-managed" name="is-managed" value="{is}"/>"#);
            let set = format!(r#"<meta_attributes id="rsc-options">{pair}</meta_attributes>"#);
            change("modify", "rsc_defaults", set)
        };
        let [begin, end] = match self.rng.chance(500) {
            true => ["true", "false"].map(|on| option("maintenance-mode", on)),
            false => ["false", "true"].map(managed),
        };
        let mut wait = |most_ms| Step::Wait(self.rng.below(most_ms));
        let (before, between, then) = (wait(4_000), wait(8_000), wait(4_000));
        let lasts_ms = self.rng.range(25_000, 50_000);
        let ask = |request: Request| Step::AskBeside(node, request);
        self.steps.extend([
            ask(option("stonith-enabled", "true")),
            // Every node learns what it would do without the others.
            Step::Wait(7_000),
            ask(begin),
            before,
            Step::Do(Deed::CutOff(node, lasts_ms)),
            between,
            ask(option("stonith-enabled", "false")),
            then,
            ask(end),
        ]);
    }
}
