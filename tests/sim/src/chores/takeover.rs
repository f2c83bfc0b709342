//! A person's takeover, and what a person may try on the removed nodes when they run again (safety.md, 21).

use super::Chore;
use crate::{
    actual_events::ActualEvent,
    admin::Step,
    checkers::{CONVERGENCE_BOUND_MS, Violation},
    days::{option, refresh},
    host::{Power, Standing},
    world::World,
};
use protocol::{request::Request, view::TakeoverView};

/// The time in which a booted node would have fenced and started, if nothing held it back.
const WATCH_MS: u64 = 45_000;

impl World<'_> {
    /// Takes over on a node, as soon as it says that this would remove all members that are off.
    pub(super) fn take_over(&mut self, node: usize) -> Option<()> {
        let off = Vec::from_iter(
            self.members()
                .filter(|n| self.hosts[*n].power == Power::Off),
        );
        self.until(CONVERGENCE_BOUND_MS, |world| {
            let mut views = world.views().filter(|(n, _)| *n == node);
            views.any(|(_, view)| {
                matches!(view.takeover, Some(TakeoverView::Removes(gone)) if gone.len() == off.len())
            })
        })?;
        for gone in off {
            self.tell(ActualEvent::ProvenDown(self.hosts[gone].place()));
            self.give_up_disk(gone);
            (self.hosts[gone].standing, self.hosts[gone].is_taken_over) = (Standing::Removed, true);
        }
        self.call(
            node,
            Request::TakeOver {
                origin: "root/sim".to_owned(),
            },
        )
        .map(drop)
    }

    /// Tries on a removed node to change the cluster, and to get rid of the survivor. None of that may succeed.
    pub(super) fn meddle_on(&mut self, node: usize) -> Option<()> {
        let survivor = self.hosts[self.quorate()?].name.clone();
        let (who, digest) = ("root/sim".to_owned(), format!("token-{}", self.fresh()));
        for request in [
            option("no-quorum-policy", "ignore"),
            Request::MakeToken {
                digest,
                valid_s: 3_600,
            },
            Request::Fence {
                target: survivor.clone(),
                action: "off".to_owned(),
                timeout_ms: 10_000,
                origin: who.clone(),
            },
            Request::ConfirmDown {
                target: survivor.clone(),
                origin: who.clone(),
            },
            Request::RemoveMember { node: survivor },
            Request::TakeOver { origin: who },
        ] {
            if self.call(node, request.clone()).is_some() {
                self.violation.get_or_insert(Violation {
                    checker: "no-power",
                    at_ms: self.now,
                    saw: format!(
                        "{} has given way, but accepts {request:?}",
                        self.hosts[node].name
                    ),
                });
            }
        }
        Some(())
    }

    /// In a cluster at rest, all members but one lose their power, and that one takes over. It may be told to forget them. They
    /// boot all the same, somebody meddles there, and in the end they are installed anew.
    pub(crate) fn lose_all_but_one(&mut self) -> Option<()> {
        let members = Vec::from_iter(self.members());
        let is_whole = members.iter().all(|n| self.is_quorate(*n));
        let may_lead = |n: &usize| !self.universe.is_witness(*n);
        let candidates = Vec::from_iter(members.iter().copied().filter(may_lead));
        // One node of a pair goes on by itself.
        (is_whole && members.len() > 2 && self.remotes().count() == 0).then_some(())?;
        let survivor = *self.rng.pick(&candidates)?;
        let others = Vec::from_iter(members.into_iter().filter(|n| *n != survivor));
        self.tell(ActualEvent::Disturbed);
        self.healed = false;
        let failed_starts = self.failed_starts;
        others.iter().for_each(|node| self.unplug(*node));
        if self.do_chore(Chore::Takeover, survivor) {
            self.until(CONVERGENCE_BOUND_MS, |world| world.is_quorate(survivor));
            self.let_the_removed_return(&others);
        }
        self.bring_up_members();
        self.complete_chores();
        self.healed = true;
        self.tell(ActualEvent::Healed);
        // A failed start keeps a resource off its node until a person cleans up. If a start has failed during this scenario, the simulated
        // administrator therefore refreshes the resources, as after every other kind of fault.
        if self.failed_starts > failed_starts {
            self.steps.push_back(Step::Ask(refresh(None)));
        }
        self.until_rest();
        Some(())
    }

    fn let_the_removed_return(&mut self, removed: &[usize]) {
        for node in removed {
            if self.rng.chance(600) {
                self.do_chore(Chore::Remove, *node);
            }
        }
        removed.iter().for_each(|node| self.bring_up(*node));
        self.until(WATCH_MS, |_| false);
        for node in removed {
            self.do_chore(Chore::Meddle, *node);
        }
        for node in removed {
            self.unplug(*node);
            self.wipe(*node);
        }
    }
}
