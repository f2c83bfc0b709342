//! The fencing engine. Every order of this node goes through [`Engine::fire`], the coordinator's as well as those of a change of
//! view, and every outcome through [`Engine::finish`] into the evidence. All have the same [`lifecycle`]. An order is on record before it is given: as an intent in
//! the log, or among the open orders (safety.md, 23).
//!
//! The parts in this folder are given only what they read. `member/steps/fencing.rs` connects them with the rest of the node.

pub(crate) mod access;
pub(crate) mod backoff;
pub(crate) mod boots;
pub(crate) mod delays;
pub(crate) mod evidence;
pub(super) mod fence_loop;
pub(super) mod fence_times;
pub(super) mod history;
pub(super) mod late_boots;
pub(crate) mod lifecycle;
pub(crate) mod lost_access;
pub(super) mod open_orders;
pub(super) mod own_access;
pub(crate) mod own_orders;
pub mod pauses;
pub(crate) mod policy;
pub(crate) mod power;
pub(crate) mod reboots;
pub(super) mod sbd;
pub(crate) mod watchdog;
pub(crate) mod wiring;

use crate::{
    command::{Command, Severity},
    input::FenceOutcome,
    member::{Outbox, peers::roster::Roster},
    status::{Others, Own, Statuses},
};
use backoff::Backoff;
use evidence::{Attempt, Evidence};
use lifecycle::{Phase, Report};
use open_orders::OpenOrders;
use own_orders::{AGAIN_MS, OwnOrders};
use protocol::devices::{self, Devices};
use protocol::{
    confirmation::Confirmation,
    fencing::{FenceOrder, Grade},
    ids::NodeName,
};
use sbd::{Sbd, SbdDaemons};
use wiring::{Blamed, Wiring};

/// The parts that follow an order from its start to its outcome, with what they read.
pub(crate) struct Engine<'a> {
    pub(crate) roster: Roster<'a>,
    pub(crate) devices: &'a Devices,
    /// The devices that the log blames.
    pub(crate) blamed: &'a Blamed,
    /// The sbd daemons that the log knows.
    pub(crate) sbd: &'a SbdDaemons,
    pub(crate) others: &'a Others,
    /// This node's status, which holds its open orders.
    pub(crate) own: &'a mut Own,
    pub(crate) evidence: &'a mut Evidence,
    pub(crate) wiring: &'a mut Wiring,
    pub(crate) orders: &'a mut OwnOrders,
    pub(crate) backoff: &'a mut Backoff,
    pub(crate) out: &'a mut Outbox,
}

/// Where an order is on record.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Record {
    /// Its intent is committed, and the coordinator waits for the outcome until this time.
    Intent {
        deadline_ms: u64,
        /// An earlier coordinator has committed it.
        is_resumed: bool,
    },
    /// Nothing could be committed, so it is among this node's open orders.
    OpenOrder,
}

/// What an outcome has ended.
pub(crate) struct Finished {
    /// No coordinator waits for the outcome.
    pub(crate) is_settled: bool,
    /// `None` if the order was to switch a node on, or a later attempt has replaced it.
    pub(crate) attempt: Option<Attempt>,
}

impl Engine<'_> {
    /// Gives an order to the fencing daemon.
    ///
    /// # Errors
    /// No device may be used. The caller passes that failure to [`Self::finish`] like any other outcome.
    pub(crate) fn fire(&mut self, order: FenceOrder, record: Record) -> Result<(), FenceOutcome> {
        let (roster, devices) = (self.roster, self.devices);
        let (deadline_ms, alone, is_resumed) = match record {
            Record::Intent {
                deadline_ms,
                is_resumed,
            } => (deadline_ms, false, is_resumed),
            Record::OpenOrder => (roster.ms() + order.timeout_ms + AGAIN_MS, true, false),
        };
        if alone && order.action().fences() {
            self.change_open_orders(|orders| {
                orders.open(&order.intent, &order.target, deadline_ms)
            });
        }
        self.evidence
            .note_shot(roster.ms(), &order, deadline_ms, alone);
        let statuses = Statuses {
            me: roster.me(),
            own: self.own.status(),
            others: self.others,
        };
        let seen = wiring::Observed {
            roster,
            devices,
            logged: self.blamed,
        };
        let sbd = Sbd {
            roster,
            devices,
            statuses,
            logged: self.sbd,
        };
        let without = self.wiring.devices_to_avoid(&seen, &sbd, &order);
        let without = without.map_err(|reason| FenceOutcome::Failed { reason })?;
        self.out.push(Command::Fence {
            order,
            without,
            is_resumed,
        });
        Ok(())
    }

    /// Gives the order that ends a reboot. It names the `level` that has switched the node off, by leaving out all other devices.
    pub(crate) fn switch_on(&mut self, order: FenceOrder, level: &str) {
        let is_other = |id: &&str| !devices::ids_in(level).any(|used| used == *id);
        let without = Vec::from_iter(self.devices.ids().filter(is_other).map(str::to_owned));
        self.out.push(Command::Fence {
            order,
            without,
            is_resumed: false,
        });
    }

    /// Waits longer for an outcome, because the fencing daemon has not given up yet.
    pub(crate) fn goes_on(&mut self, intent: &str, until_ms: u64) {
        self.evidence.goes_on(intent, until_ms);
        self.change_open_orders(|orders| orders.set_end(intent, until_ms));
    }

    /// Takes the outcome of an order. `is_parted`: this node is in a half that has lost the other, where a device that has only
    /// accepted the order proves nothing, even if it is trusted (safety.md, 24).
    pub(crate) fn finish(
        &mut self,
        intent: &str,
        outcome: &FenceOutcome,
        is_parted: bool,
    ) -> Finished {
        let at_ms = self.roster.ms();
        let silence_ms = self.roster.settings.acknowledged_silence_ms;
        let ended = Phase::after(outcome.clone(), at_ms, 0);
        let late_ms = ended
            .report()
            .and_then(|report| report.may_act_until_ms(silence_ms));
        self.change_open_orders(|orders| orders.set_end(intent, late_ms.unwrap_or(at_ms)));
        let was_requested = self.orders.answer_operator(intent, outcome, self.out);
        let Some(attempt) = self.evidence.attempt(intent) else {
            return Finished {
                is_settled: was_requested,
                attempt: None,
            };
        };
        let target = &attempt.target;
        let (complaint, pause_ms) = match &ended {
            Phase::Reported(Report { grade, device, .. }) => {
                let is_trusted = *grade == Grade::AcknowledgedTrusted && !is_parted;
                let is_unproven = !grade.frees_leadership() && !is_trusted;
                (
                    is_unproven.then(|| unproven_line(target, device, *grade)),
                    0,
                )
            }
            Phase::Failed { reason, .. } => {
                let pause_ms = match attempt.alone {
                    true => self.backoff.note_failure(at_ms, target, true).1,
                    // The coordinator counts it once the result is committed, because a watchdog may yet prove the node down.
                    false => backoff::FIRST_MS,
                };
                (Some(failure_line(target, reason, pause_ms)), pause_ms)
            }
            Phase::Fired { .. } => (None, 0),
        };
        self.evidence
            .end(target, Phase::after(outcome.clone(), at_ms, pause_ms));
        if let Some(text) = complaint.filter(|_| attempt.alone) {
            self.out.log(Severity::Error, text);
        }
        Finished {
            is_settled: attempt.alone,
            attempt: Some(attempt),
        }
    }

    /// Forgets the open orders that can no longer take effect.
    pub(crate) fn expire_open_orders(&mut self) {
        self.change_open_orders(|_| {});
    }

    /// Forgets the failed attempts, because the change of view that they were made for is over.
    pub(crate) fn forget_failures(&mut self) {
        self.backoff.forget_alone();
        self.evidence.forget_failures();
    }

    fn change_open_orders(&mut self, change: impl FnOnce(&mut OpenOrders)) {
        let mut orders = OpenOrders::of(self.own.status().published());
        change(&mut orders);
        self.own
            .set(orders.into_attribute(self.roster.ms()), self.out);
    }
}

fn unproven_line(target: &NodeName, device: &str, grade: Grade) -> String {
    format!(
        "{device} cannot prove that {target} is down ({}), so this node may not take over: \
         make sure that {target} is off, then run: stonith_admin --confirm {target}",
        Confirmation::from(grade)
    )
}

fn failure_line(target: &NodeName, reason: &str, pause_ms: u64) -> String {
    format!(
        "fencing of {target} failed: {reason}; there is no quorum, so its resources are not recovered; \
         retrying in {pause_ms} ms; if you are sure that it is off, run: stonith_admin --confirm {target}"
    )
}

#[cfg(test)]
mod tests;
