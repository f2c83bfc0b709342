//! Requests that are handed to other nodes.

use super::Fencer;
use crate::{
    command::{Command, Order},
    device::Verb,
    input::{AskId, Now, Offer, RelayId, Reply, Request},
    operation::{Operation, Phase, Step},
};

impl Fencer {
    /// Asks the other nodes who can use a device, or any device (`None`).
    pub(super) fn ask(&mut self, now: Now, op: &mut Operation, device: Option<String>) {
        let ask = self.new_id();
        let timeout_ms = self.settings.can_timeout_ms;
        self.commands.push_back(Command::Ask {
            ask,
            target: op.request.target.clone(),
            action: op.request.action.clone(),
            timeout_ms,
        });
        op.offers.clear();
        op.step = Step::Asking {
            ask,
            until_ms: now.mono_ms + timeout_ms + self.settings.slack_ms,
            device,
        };
    }

    pub(super) fn offered(&mut self, now: Now, ask: AskId, offer: Offer) {
        let waits = |step: &Step| match step {
            Step::Asking { ask: a, .. } => *a == ask,
            Step::Relaying { asked, .. } => *asked == Some(ask),
            _ => false,
        };
        let Some(id) = self.find(waits) else { return };
        self.with(id, |fencer, op| fencer.take_offer(now, op, offer));
    }

    fn take_offer(&mut self, now: Now, op: &mut Operation, offer: Offer) {
        let wanted = match &op.step {
            Step::Asking { device, .. } | Step::Relaying { device, .. } => device.clone(),
            _ => return,
        };
        let useful = match &wanted {
            Some(device) => offer.devices.contains(device),
            None => !offer.devices.is_empty(),
        };
        let has_failed = op.passes_over(wanted.as_deref(), &offer.node);
        // The target is the last node to trust with its own fencing.
        if !useful || has_failed || offer.node == op.request.target {
            return;
        }
        match op.step.clone() {
            Step::Asking { ask, device, .. } => {
                self.relay(now, op, offer.node, device, Some(ask));
            }
            _ => op.offers.push_back(offer),
        }
    }

    pub(super) fn ask_ended(&mut self, now: Now, ask: AskId) {
        let waits = |step: &Step| matches!(step, Step::Asking { ask: a, .. } if *a == ask);
        if let Some(id) = self.find(waits) {
            self.with(id, |fencer, op| {
                let device = match &op.step {
                    Step::Asking { device, .. } => device.clone(),
                    _ => None,
                };
                fencer.nobody_offers(now, op, device);
            });
            return;
        }
        for op in self.operations.values_mut() {
            if let Step::Relaying { asked, .. } = &mut op.step
                && *asked == Some(ask)
            {
                *asked = None;
            }
        }
    }

    /// No other node can do it. This node tries a device itself if it can, even against itself.
    pub(super) fn nobody_offers(&mut self, now: Now, op: &mut Operation, device: Option<String>) {
        match device {
            Some(id) => {
                let usable = self
                    .registry
                    .devices
                    .get(&id)
                    .is_some_and(|d| self.runs_here(d));
                let is_tried = op.passes_over(Some(&id), &self.node);
                if usable && !is_tried && !op.device_nodes.contains_key(&id) {
                    op.device_nodes.insert(id, self.node.clone());
                    return self.next_call(now, op);
                }
                let text = format!("no node that can be reached can use {id}");
                self.level_failed(now, op, text);
            }
            None => self.next_attempt(now, op),
        }
    }

    pub(super) fn relay(
        &mut self,
        now: Now,
        op: &mut Operation,
        node: String,
        device: Option<String>,
        asked: Option<AskId>,
    ) {
        let relay: RelayId = self.new_id();
        let left_ms = op.deadline_ms.saturating_sub(now.mono_ms).max(1);
        let order = self.relayed_order(op);
        if let Some(level) = &mut op.level {
            level.order = order;
        }
        let request = Request {
            relayed: true,
            delay_ms: 0,
            timeout_ms: left_ms,
            device: device.clone().unwrap_or_default(),
            // The delay of a device of a level has been waited for here.
            at_once: op.request.at_once || device.is_some(),
            action: match device {
                Some(_) => order.word().to_owned(),
                None => op.request.action.clone(),
            },
            intent: relayed_intent(op, device.as_deref()),
            ..Request::clone(&op.request)
        };
        self.commands.push_back(Command::Relay {
            relay,
            order: Order {
                to: node.clone(),
                request,
            },
        });
        op.step = Step::Relaying {
            relay,
            until_ms: now
                .mono_ms
                .saturating_add(left_ms)
                .saturating_add(self.settings.slack_ms),
            node,
            device,
            asked,
        };
    }

    pub(super) fn relayed(&mut self, now: Now, relay: RelayId, result: Result<Reply, String>) {
        let waits = |step: &Step| matches!(step, Step::Relaying { relay: r, .. } if *r == relay);
        let Some(id) = self.find(waits) else { return };
        self.with(id, |fencer, op| {
            let Step::Relaying { node, device, .. } = op.step.clone() else {
                return;
            };
            match result {
                Ok(reply) => fencer.relay_answered(now, op, &node, device, reply),
                Err(reason) => fencer.relay_failed(now, op, &node, &reason, device),
            }
        });
    }

    fn relay_answered(
        &mut self,
        now: Now,
        op: &mut Operation,
        node: &str,
        device: Option<String>,
        reply: Reply,
    ) {
        if node == op.request.target {
            // It was asked to unfence itself. It has power, so no other device helps.
            op.attempts.clear();
        }
        let grade = match reply.result {
            Ok(grade) => grade,
            Err(reason) => return self.relay_failed(now, op, node, &reason, device),
        };
        op.failures
            .extend(Some(reply.tried).filter(|t| !t.is_empty()));
        let Some(device) = device else {
            self.finish(now, op, Ok(grade), reply.device, reply.by_node);
            op.step = Step::Ended;
            return;
        };
        op.device_nodes.insert(device, node.to_owned());
        self.part_done(now, op, node.to_owned(), grade);
    }

    /// The current device's part of the phase. Another node cannot be asked for a status alone, so a check is another "off".
    fn relayed_order(&self, op: &Operation) -> Verb {
        let Some(level) = &op.level else {
            return Verb::Off;
        };
        let device = level.device().and_then(|id| self.registry.devices.get(id));
        match (level.phase, device) {
            (Phase::On, _) => Verb::On,
            (Phase::Off, Some(device)) => self.order(&op.request, &level.devices, device),
            (Phase::Off | Phase::Check, _) => Verb::Off,
        }
    }

    pub(super) fn relay_failed(
        &mut self,
        now: Now,
        op: &mut Operation,
        node: &str,
        reason: &str,
        device: Option<String>,
    ) {
        let failure = format!("{node}: {reason}");
        let asked = match &op.step {
            Step::Relaying { asked, .. } => *asked,
            _ => None,
        };
        op.failed_from.insert((device.clone(), node.to_owned()));
        // The next node gets as much time as this one had.
        let next_ms = self.relay_ms(op, device.as_deref());
        op.allow_until(now.mono_ms.saturating_add(next_ms));
        if let Some(offer) = op.offers.pop_front() {
            op.failures.push(failure);
            return self.relay(now, op, offer.node, device, asked);
        }
        if let Some(ask) = asked {
            // Others have not answered yet and may still offer.
            op.failures.push(failure);
            op.step = Step::Asking {
                ask,
                until_ms: now.mono_ms + self.settings.can_timeout_ms + self.settings.slack_ms,
                device,
            };
            return;
        }
        match device {
            Some(_) => self.level_failed(now, op, failure),
            None => {
                op.failures.push(failure);
                self.next_attempt(now, op);
            }
        }
    }
}

impl Request {
    /// Returns the intent that the cluster has committed, of which this request may carry out only a part.
    #[must_use]
    pub fn whole_intent(&self) -> &str {
        self.intent
            .split_once('/')
            .map_or(&self.intent, |(whole, _)| whole)
    }
}

/// Each part of an operation needs an intent of its own, or the second would be taken for a repetition of the first.
fn relayed_intent(op: &Operation, device: Option<&str>) -> String {
    match device {
        Some(device) if op.checks_again() => format!("{}/{device}/again", op.request.intent),
        Some(device) => format!("{}/{device}", op.request.intent),
        None => op.request.intent.clone(),
    }
}
