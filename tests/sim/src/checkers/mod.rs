//! The checkers. Each checks one guarantee; it is fed with what really happens and never inspects a node.

mod acknowledged_lost;
mod all_off;
mod conflicting_locks;
mod connection_costs;
mod convergence;
mod data_lost;
mod growth;
mod held_up;
mod instance_held_up;
mod lockspaces;
mod loop_of_shots;
mod needless_fencing;
mod never_active_twice;
mod no_panic;
mod one_coordinator;
mod one_history;
mod out_of_order;
mod overwritten;
mod remote_rights;
mod revoked;
mod stall_costs;
mod start_before_down;
mod stuck;
mod unanswered;
mod unheard_start;

pub use convergence::BOUND_MS as CONVERGENCE_BOUND_MS;

use crate::{
    actual_events::ActualEvent,
    character::{Course, Twist},
    faults::{FORGETS, LONG_CUT},
};
use crmd_core::broken::{Breakage, Omission};
use std::fmt;

/// Checks one guarantee.
pub trait Checker: fmt::Debug + Send + Sync + Duplicate {
    /// Returns its name for the command line.
    fn name(&self) -> &'static str;

    /// Processes an event.
    ///
    /// # Errors
    /// Returns a description of the violation.
    fn see(&mut self, now_ms: u64, event: &ActualEvent) -> Result<(), String>;
}

/// Copies a checker of any kind, so that a run can go on in several ways.
pub trait Duplicate {
    /// Returns the copy.
    fn duplicate(&self) -> Box<dyn Checker>;
}

impl<C: Checker + Clone + 'static> Duplicate for C {
    fn duplicate(&self) -> Box<dyn Checker> {
        Box::new(self.clone())
    }
}

impl Clone for Box<dyn Checker> {
    fn clone(&self) -> Self {
        (**self).duplicate()
    }
}

/// A violated guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the checker.
    pub checker: &'static str,
    /// Time of the violation.
    pub at_ms: u64,
    /// Description of the violation.
    pub saw: String,
}

/// Returns one checker of each kind.
pub(crate) fn all() -> Vec<Box<dyn Checker>> {
    vec![
        Box::<no_panic::NoPanic>::default(),
        Box::<stuck::Stuck>::default(),
        Box::<never_active_twice::NeverActiveTwice>::default(),
        Box::<start_before_down::StartBeforeDown>::default(),
        Box::<one_coordinator::OneCoordinator>::default(),
        Box::<one_history::OneHistory>::default(),
        Box::<acknowledged_lost::AcknowledgedLost>::default(),
        Box::<convergence::Convergence>::default(),
        Box::<stall_costs::StallCosts>::default(),
        Box::<needless_fencing::NeedlessFencing>::default(),
        Box::<loop_of_shots::LoopOfShots>::default(),
        Box::<all_off::AllNodesOffChecker>::default(),
        Box::<unheard_start::UnheardStart>::default(),
        Box::<unanswered::Unanswered>::default(),
        Box::<growth::Growth>::default(),
        Box::<data_lost::DataLost>::default(),
        Box::<overwritten::Overwritten>::default(),
        Box::<revoked::Revoked>::default(),
        Box::<remote_rights::RemoteRights>::default(),
        Box::<connection_costs::ConnectionCosts>::default(),
        Box::<held_up::HeldUp>::default(),
        Box::<instance_held_up::InstanceHeldUp>::default(),
        Box::<out_of_order::OutOfOrder>::default(),
        Box::<lockspaces::Lockspaces>::default(),
        Box::<conflicting_locks::ConflictingLocks>::default(),
    ]
}

/// Returns the checkers that only need to know about agents, power and proofs: they check where resources are active.
#[must_use]
pub fn of_places() -> Vec<Box<dyn Checker>> {
    vec![
        Box::<never_active_twice::NeverActiveTwice>::default(),
        Box::<start_before_down::StartBeforeDown>::default(),
    ]
}

/// Returns the checkers that must detect that this rule of the core is disabled, or `None` if any may.
#[must_use]
pub(crate) fn watching(breakage: Breakage) -> Option<Vec<&'static str>> {
    match breakage {
        Breakage::StartBeforeFencing => Some(vec!["start-before-down"]),
        Breakage::FedWithoutALease | Breakage::WatchdogIsNotAwaited => {
            Some(vec!["start-before-down"])
        }
        Breakage::StallIsALoss | Breakage::StallEndsTheQuorum => Some(vec!["stall-costs"]),
        Breakage::UnreadMessageIsProof | Breakage::HearsayIsIgnored => {
            Some(vec!["start-before-down", "never-active-twice"])
        }
        Breakage::MiswiredIsFiredAgain => Some(vec!["loop-of-shots"]),
        Breakage::DoubleStart
        | Breakage::AbsentAreNotFenced
        | Breakage::MinorityServesAfterABoot => Some(vec!["never-active-twice"]),
        Breakage::ForgetAcknowledged => Some(vec!["acknowledged-lost"]),
        Breakage::NeverConverge | Breakage::WaitForAnswersForEver => Some(vec!["convergence"]),
        Breakage::LeaseOutlivesAPause => Some(vec!["unheard-start"]),
        Breakage::PauseIsForgotten => Some(vec!["needless-fencing"]),
        Breakage::AskersAreForgotten => Some(vec!["unanswered"]),
        Breakage::ReturnBreaksOff => Some(vec!["data-lost"]),
        Breakage::DecideWithoutAnswer => Some(vec!["start-before-down", "never-active-twice"]),
        _ => None,
    }
}

/// Returns the course that reveals the missing rule soonest, or `None` if any does.
#[must_use]
pub fn provoking(breakage: Breakage) -> Option<Course> {
    match breakage {
        Breakage::StopAsConfigured
        | Breakage::NewerLifeIsBelieved
        | Breakage::DetachedIsForgotten
        | Breakage::QuarantinedLeads
        | Breakage::ReloadHidesTheRole
        | Breakage::MissingProgramIsProof
        | Breakage::DeletedIsForgotten
        | Breakage::NameIsIdentity
        | Breakage::CopyIsABoot => Some(Course::Days),
        Breakage::WaitForAnswersForEver => Some(Course::Lasting),
        Breakage::AloneWithoutProof | Breakage::AloneAfterABoot => Some(Course::Storm),
        Breakage::LivingHostIsForgotten => Some(Course::Unfenced),
        Breakage::ForgetAcknowledged
        | Breakage::AskersAreForgotten
        | Breakage::PauseIsForgotten
        | Breakage::LeaseOutlivesAPause
        | Breakage::DecideWithoutAnswer => Some(Course::Storm),
        _ => None,
    }
}

/// Returns the twist without which the missing rule does not matter.
#[must_use]
pub fn twist_for(breakage: Breakage) -> Option<Twist> {
    match breakage {
        Breakage::FedWithoutALease | Breakage::WatchdogIsNotAwaited => Some(Twist::Watchdogs),
        Breakage::StallIsALoss | Breakage::StallEndsTheQuorum => Some(Twist::Stalls),
        Breakage::UnreadMessageIsProof => Some(Twist::OtherDevices),
        Breakage::AbsentAreNotFenced | Breakage::MinorityServesAfterABoot => {
            Some(Twist::LastVoters)
        }
        Breakage::ClaimIsProof | Breakage::HearsayIsIgnored | Breakage::MiswiredIsFiredAgain => {
            Some(Twist::Miswired)
        }
        _ => None,
    }
}

/// Returns the twist that reveals a rule which is left out, or `None` if that takes a script.
#[must_use]
pub fn twist_without(omission: Omission) -> Option<Twist> {
    match omission {
        Omission::UnrelatedWait | Omission::RelatedDoNotWait | Omission::InstancesWaitTogether => {
            Some(Twist::SlowOperations)
        }
        Omission::EstimateReleasesLocks
        | Omission::NetworkCutReleasesLocks
        | Omission::LocksWithoutFencing
        | Omission::LeavesWithLocks
        | Omission::BlockersAreNotFenced
        | Omission::StartsBeforeAllStopped
        | Omission::FailureLooksLikeLeaving
        | Omission::ExpelledNodeRunsOn
        | Omission::GrantsBeforeAllReported => Some(Twist::Locks),
        _ => None,
    }
}

/// Returns the number of nodes that reveals the missing rule soonest, or `None` for the seed's.
#[must_use]
pub fn node_count_for(breakage: Breakage) -> Option<usize> {
    match breakage {
        Breakage::AloneWithoutProof | Breakage::AloneAfterABoot | Breakage::ReloadHidesTheRole => {
            Some(2)
        }
        _ => None,
    }
}

/// Returns the kind of fault without which the missing rule is hardly ever detected.
pub(crate) fn fault_for(breakage: Breakage) -> Option<u64> {
    match breakage {
        Breakage::DecideWithoutAnswer => Some(FORGETS),
        Breakage::FedWithoutALease => Some(LONG_CUT),
        _ => None,
    }
}

/// Helpers of the checkers' own tests.
#[cfg(test)]
mod testing {
    use super::{ActualEvent, Checker};

    /// Feeds a checker with one event per millisecond and returns its result.
    pub(super) fn judge(mut checker: impl Checker, history: &[ActualEvent]) -> Result<(), String> {
        let mut facts = history.iter().enumerate();
        facts.try_for_each(|(at, event)| checker.see(at as u64, event))
    }

    pub(super) fn place(node: &str, life: u64) -> (protocol::ids::NodeName, u64) {
        (node.into(), life)
    }

    pub(super) fn mount(id: u32) -> crate::actual_events::Mount {
        crate::actual_events::Mount {
            node: format!("n{id}").as_str().into(),
            id,
            space: "fs".to_owned(),
            made: 0,
        }
    }

    pub(super) fn began(node: &str, life: u64, operation: &str) -> ActualEvent {
        ActualEvent::Began {
            place: place(node, life),
            resource: "r".to_owned(),
            operation: operation.to_owned(),
        }
    }

    pub(super) fn ended(node: &str, life: u64, operation: &str, rc: i32) -> ActualEvent {
        ActualEvent::Ended {
            place: place(node, life),
            resource: "r".to_owned(),
            operation: operation.to_owned(),
            rc: Some(rc),
        }
    }
}
