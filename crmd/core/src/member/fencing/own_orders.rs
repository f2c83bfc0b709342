//! The fencing orders that this node gives without a committed intent, and who waits for them.

use super::pauses::ActivePauses;
use crate::{
    command::Severity,
    input::{ClientId, FenceOutcome},
    member::{Outbox, peers::roster::Roster},
};
use cib::fencing::{Action, Purpose};
use protocol::{
    cause::{Cause, THE_CLUSTER},
    fencing::FenceOrder,
    ids::{NodeName, Term},
    request::{RefusalKind, Response, refused},
};
use std::collections::BTreeMap;

/// Delay between two attempts to go on, and the time that the fencing daemon gets beyond the time-out of an order.
pub(crate) const AGAIN_MS: u64 = 1_000;

/// Why the last node is not fenced.
pub(crate) const LAST_NODE: &str = "no other node is available to switch it on again or to take over: to restart this \
     host, run reboot; after a failure, fix the cause, then run: systole service cleanup";

/// The orders so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnOrders {
    /// Their number, for unique ids.
    count: u64,

    /// Callers that wait for fencing they requested, by intent.
    asked: BTreeMap<String, ClientId>,
}

/// The node that gives an order.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sender<'a> {
    pub(crate) roster: Roster<'a>,
    /// The latest term that it obeys.
    pub(crate) term: Term,
    /// The time that the options give an order.
    pub(crate) timeout_ms: u64,
}

/// Why an order is given.
#[derive(Debug)]
pub(crate) enum Why {
    /// Its target is outside a group that goes on.
    Absent,
    /// For this origin.
    Other(String),
}

/// Why a member outside a group is fenced, for people.
pub(crate) fn origin_of_absent(node: &NodeName) -> String {
    format!("{THE_CLUSTER}: {node} is lost, and a majority of the members goes on without it")
}

/// An operator's fencing request.
#[derive(Debug)]
pub(crate) struct FenceRequest {
    pub(crate) target: NodeName,
    pub(crate) action: Action,
    pub(crate) timeout_ms: u64,
    pub(crate) origin: String,
}

fn response_to(outcome: &FenceOutcome) -> Response {
    match outcome {
        FenceOutcome::Confirmed {
            grade,
            device,
            by,
            tried,
        } => Response::Fenced {
            grade: *grade,
            device: device.clone(),
            by: Some(by.clone()),
            tried: tried.clone(),
        },
        FenceOutcome::Failed { reason } | FenceOutcome::Unreachable { reason } => {
            refused(RefusalKind::Fencing, reason)
        }
    }
}

impl OwnOrders {
    /// Returns a new order.
    pub(crate) fn order(
        &mut self,
        sender: &Sender<'_>,
        target: &NodeName,
        action: Action,
        why: Why,
    ) -> FenceOrder {
        self.count += 1;
        let me = sender.roster.identity;
        let unique = |kind| {
            format!(
                "{}-{}-{}-{kind}-{}",
                me.node, me.life, me.incarnation, self.count
            )
        };
        let purpose = if action.fences() {
            Purpose::Loss
        } else {
            Purpose::EndOfReboot
        };
        let (intent, purpose, origin) = match why {
            Why::Absent => (
                purpose.id(&unique("absent")),
                purpose,
                origin_of_absent(target),
            ),
            Why::Other(origin) => {
                let intent = unique("alone");
                let purpose = Cause::of(&intent, target, &origin).purpose();
                (intent, purpose, origin)
            }
        };
        FenceOrder {
            intent,
            target: target.clone(),
            // A voter that has booted votes in its new life, although without a quorum the log still names the old one.
            life_number: sender.roster.last_life(target),
            action: action.to_string(),
            timeout_ms: sender.timeout_ms,
            delay_ms: 0,
            at_once: true,
            term: sender.term,
            origin,
            purpose,
            ends_reboot: None,
        }
    }

    /// The order for an operator's request without a quorum, unless it is refused. The request suffices whatever the
    /// options say; only a fencing pause is respected. One node of a pair can end that pause without a quorum.
    pub(crate) fn order_for(
        &mut self,
        sender: &Sender<'_>,
        pauses: ActivePauses<'_>,
        is_pair: bool,
        client: ClientId,
        wish: FenceRequest,
        out: &mut Outbox,
    ) -> Option<FenceOrder> {
        if wish.target == *sender.roster.me() && wish.action.fences() {
            let response = refused(RefusalKind::Fencing, LAST_NODE);
            out.reply(client, response);
            return None;
        }
        let pause = pauses.tells_of_pause(&wish.target);
        if let Some(pause) = pause.filter(|_| pauses.is_paused(&wish.target, wish.action)) {
            let earlier = match is_pair {
                true => "to end that now, run: systole fence enable",
                false => "it cannot be enabled earlier without a quorum",
            };
            let text = format!(
                "{pause}; {earlier}; if you are sure that {target} is off, \
                 run: stonith_admin --confirm {target}",
                target = wish.target
            );
            let response = refused(RefusalKind::Fencing, text);
            out.reply(client, response);
            return None;
        }
        let order = FenceOrder {
            timeout_ms: wish.timeout_ms,
            ..self.order(sender, &wish.target, wish.action, Why::Other(wish.origin))
        };
        let text = format!(
            "fencing {} ({}) without a quorum, requested by {}",
            order.target, order.action, order.origin
        );
        out.log(Severity::Warning, text);
        self.asked.insert(order.intent.clone(), client);
        Some(order)
    }

    /// Answers the operator who waits for this outcome. Returns whether there is one.
    pub(crate) fn answer_operator(
        &mut self,
        intent: &str,
        outcome: &FenceOutcome,
        out: &mut Outbox,
    ) -> bool {
        let client = self.asked.remove(intent);
        if let Some(client) = client {
            out.reply(client, response_to(outcome));
        }
        client.is_some()
    }
}
