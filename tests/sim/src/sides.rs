//! Carries the reports between the two sides of a person's takeover, as `crmd/src/sides.rs` does.

use crate::{
    certificates::Verdict,
    world::{Event, World},
};
use crmd_core::input::Input;
use protocol::sides::{Speaker, Standing};

/// The pause between two rounds of questions.
const PAUSE_MS: u64 = 500;

impl World<'_> {
    /// Takes what a core has said about its side.
    pub(crate) fn follow_standing(&mut self, node: usize, standing: Standing) {
        let host = &mut self.hosts[node];
        host.sides = standing.memory.clone();
        let Some(daemon) = host.daemon.as_mut() else {
            return;
        };
        let begins = !daemon.asks_sides && !standing.to_ask.is_empty();
        daemon.asks_sides |= begins;
        daemon.standing = standing;
        if begins {
            let epoch = daemon.epoch;
            self.after(0, Event::AskSides { node, epoch });
        }
    }

    /// Asks the nodes that a core names, for as long as it names any.
    pub(crate) fn ask_sides(&mut self, node: usize, epoch: u64) {
        let daemon = self.hosts[node].daemon.as_mut();
        let Some(daemon) = daemon.filter(|it| it.epoch == epoch) else {
            return;
        };
        let to_ask = daemon.standing.to_ask.clone();
        daemon.asks_sides = !to_ask.is_empty();
        if daemon.asks_sides {
            self.after(PAUSE_MS, Event::AskSides { node, epoch });
        }
        for member in to_ask {
            if let Some(peer) = self.index(&member.node) {
                self.exchange_sides(node, peer);
            }
        }
    }

    /// Lets two daemons tell each other of a takeover, if they reach each other and one knows of any.
    pub(crate) fn exchange_sides(&mut self, one: usize, other: usize) {
        let knows = |node: usize| {
            let mut standings = self.hosts[node].daemon.iter().map(|it| &it.standing);
            standings.any(|it| !it.to_ask.is_empty() || !it.memory.forgotten.is_empty())
        };
        if (knows(one) || knows(other)) && self.hears(one, other) && self.hears(other, one) {
            self.tell_side(one, other);
            self.tell_side(other, one);
        }
    }

    fn tell_side(&mut self, from: usize, node: usize) {
        let (host, is_member) = (
            &self.hosts[from],
            self.verdict(node, from) == Verdict::Accepted,
        );
        let speaker = Speaker::new(host.name.clone(), host.credentials.key.clone(), is_member);
        if let Some((daemon, epoch)) = host.daemon.as_ref().zip(self.hosts[node].epoch()) {
            let input = Input::SideHeard {
                from: speaker,
                report: daemon.standing.report.clone(),
            };
            self.after(1, Event::ForDaemon { node, epoch, input });
        }
    }
}
