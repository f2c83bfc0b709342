//! Fencing without a quorum: the orders, who waits for them, and what their outcomes mean for the next attempt.

use super::{AGAIN_MAX_MS, AGAIN_MS, ECHO_FORGOTTEN_MS, Half, LAST_NODE, Takeover};
use crate::{
    cause::THE_CLUSTER,
    command::{FenceOrder, Severity},
    entry::Grade,
    ids::NodeName,
    input::{ClientId, FenceOutcome},
    member::{Facts, Outbox},
    message::{Message, Proof},
    request::{RefusalKind, Response, refused},
};
use cib::fencing::Action;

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

impl Takeover {
    /// Notes how long a device has taken to fence a node.
    pub(crate) fn note_slow_device(&mut self, took_ms: u64) {
        self.slowest_ms = self.slowest_ms.max(took_ms);
    }

    /// The order against a lost voter of the other half.
    pub(crate) fn order_against(&mut self, facts: &Facts, rival: &NodeName) -> FenceOrder {
        let timeout_ms = facts.fencing_timeout_ms();
        let action = Action::of(facts.options.fencing_action);
        let origin = format!("{THE_CLUSTER}: {rival} is lost and there is no quorum");
        self.order_alone(facts, rival, action, timeout_ms, origin)
    }

    pub(crate) fn order_alone(
        &mut self,
        facts: &Facts,
        target: &NodeName,
        action: Action,
        timeout_ms: u64,
        origin: String,
    ) -> FenceOrder {
        self.count += 1;
        // A voter that has booted votes in its new life, although without a quorum the log still names the old one.
        let heard = facts.identity_of(target).map_or(0, |i| i.life.number);
        let me = &facts.identity;
        let intent = format!(
            "{}-{}-{}-alone-{}",
            me.node, me.life, me.incarnation, self.count
        );
        FenceOrder {
            intent,
            target: target.clone(),
            life_number: facts.life_to_end(target).max(heard),
            action: action.to_string(),
            timeout_ms,
            delay_ms: 0,
            at_once: true,
            term: facts.executor.term(),
            origin,
        }
    }

    /// The order for an operator's request without a quorum, unless it is refused. The request suffices whatever the
    /// options say; only a fencing pause is respected.
    pub(crate) fn order_for(
        &mut self,
        facts: &Facts,

        client: ClientId,
        wish: FenceRequest,
        out: &mut Outbox,
    ) -> Option<FenceOrder> {
        if wish.target == *facts.me() && wish.action.fences() {
            let response = refused(RefusalKind::Fencing, LAST_NODE);
            out.reply(client, response);
            return None;
        }
        let pause = facts.tells_of_pause(&wish.target);
        if let Some(pause) = pause.filter(|_| facts.is_paused(&wish.target, wish.action)) {
            let earlier = match facts.is_paused_pair() {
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
        let order = self.order_alone(
            facts,
            &wish.target,
            wish.action,
            wish.timeout_ms,
            wish.origin,
        );
        let text = format!(
            "fencing {} ({}) without a quorum, requested by {}",
            order.target, order.action, order.origin
        );
        out.log(Severity::Warning, text);
        self.asked.insert(order.intent.clone(), client);
        Some(order)
    }

    /// Tells the other voters of this half which nodes are known to be down: one of them may have the longer log.
    pub(super) fn share_proofs(&mut self, facts: &Facts, half: &Half, out: &mut Outbox) {
        if half.with.is_empty() || facts.ms() < self.share_ms {
            return;
        }
        self.share_ms = facts.ms() + AGAIN_MS;
        let proofs: Vec<Proof> = half.rivals.iter().filter_map(|n| facts.proof(n)).collect();
        for voter in &half.with {
            for proof in &proofs {
                out.send(voter, Message::Down(proof.clone()));
            }
        }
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

    /// Notes that a device has reported success.
    pub(crate) fn note_success(
        &mut self,
        facts: &Facts,
        target: &NodeName,
        grade: Grade,
        took_ms: u64,
    ) {
        let at_ms = facts.ms();
        self.share_soon();
        self.note_slow_device(took_ms);
        if !grade.frees_leadership() {
            let (times, last_ms) = self.echoes.entry(target.clone()).or_default();
            let goes_on = at_ms < *last_ms + ECHO_FORGOTTEN_MS;
            *times = if goes_on { *times + 1 } else { 1 };
            *last_ms = at_ms;
        }
    }

    /// Counts a failed attempt. Returns the delay before the next one.
    pub(crate) fn note_failure(&mut self) -> u64 {
        let pause_ms = AGAIN_MS << self.failures.min(8);
        self.failures += 1;
        pause_ms.min(AGAIN_MAX_MS)
    }
}
