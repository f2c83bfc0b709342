//! What must hold after a step in a whole network: most members have a quorum, and no running member has been fenced.

use super::play::Play;
use crate::host::{Power, Standing};

impl Play<'_> {
    /// Returns whether the network is whole, options and devices are the usual ones, and every machine is off or a running member.
    pub(super) fn is_orderly(&self) -> bool {
        let mut on = self.world.hosts.iter().filter(|h| h.power == Power::On);
        self.cut.is_empty()
            && !self.has_set
            && !self.world.is_device_slow
            && on.all(|h| h.daemon.is_some() && h.standing == Standing::Member)
    }

    /// Checks a cluster that has settled. `shots` is their number before the step, if the cluster was settled and orderly then.
    pub(super) fn check_promises(&mut self, shots: Option<u64>) {
        if !self.is_orderly() {
            return;
        }
        if shots.is_some_and(|before| before < self.world.statistics.shots) {
            let saw = "a running member was fenced although the network is whole";
            self.fail("needless-fencing", saw.to_owned());
        }
        // Nobody is fenced in maintenance mode, and only a person can speak for an absent witness or introduce a stranger.
        let has_strangers = |node| !self.world.strangers_to(node).is_empty();
        let may_wait = || {
            self.is_maintained
                || self.world.members().any(has_strangers)
                || !self.world.confirmations().is_empty()
        };
        if self.world.quorate().is_none() && self.do_most_run() && !may_wait() {
            let saw = "most members run and reach each other, but have no quorum";
            self.fail("standstill", saw.to_owned());
        }
    }

    /// A machine that has never been admitted counts only for the total, because its disk proves nothing.
    fn do_most_run(&self) -> bool {
        let hosts = self.world.hosts.iter();
        let listed = hosts.filter(|h| h.is_member() || h.standing == Standing::Wiped);
        let running = listed.clone().filter(|host| {
            let daemon = host.daemon.as_ref();
            let own = daemon.and_then(|d| d.core.replicated().members.get(&host.name));
            own.is_some_and(|m| m.admitted.is_some() && m.member.raft_id == host.member.raft_id)
        });
        2 * running.count() > listed.count()
    }
}
