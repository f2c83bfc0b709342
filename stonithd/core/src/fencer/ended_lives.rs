//! The lives that began while a slow order was under way, and that this order has ended too (safety.md, 23).
//!
//! The answer to an order speaks only of the life that it names. So the survivor of a pair orders the next life to be fenced as well.
//! A second reset would cost the device's time again, and could hit yet another life.

use super::Fencer;
use crate::{
    command::Severity,
    device::Device,
    input::{Grade, Now, Reply, Request},
    operation::Operation,
};
use cib::fencing::{Action, Kind};

/// A life that was known to have begun before its machine was verified as off.
#[derive(Debug)]
pub(super) struct EndedLife {
    /// The identity of the node, and the number of the life.
    life: (u64, u64),
    action: Action,
    reply: Reply,
}

impl Fencer {
    /// Notes that the present level has verified its target as off after life `number` had begun.
    pub(super) fn note_ended_life(&mut self, op: &Operation, number: u64, devices: &str, by: &str) {
        let target = &op.request.target;
        let effect_of = |id| self.registry.devices.get(id).map(Device::effect);
        let has_cut_power = devices
            .split(',')
            .any(|id| effect_of(id) == Some(Kind::Power));
        let Some((identity, _)) = self.lives.get(target).filter(|_| has_cut_power) else {
            return;
        };
        let ended = EndedLife {
            life: (*identity, number),
            action: op.request.action(),
            reply: Reply {
                result: Ok(Grade::VerifiedOff),
                device: devices.to_owned(),
                by_node: by.to_owned(),
                tried: String::new(),
                elapsed_ms: 0,
            },
        };
        self.ended_lives.insert(target.clone(), ended);
    }

    /// Returns the answer to a request without a quorum that names such a life. Only the next request for the node gets it.
    pub(super) fn has_ended_already(&mut self, now: Now, request: &Request) -> Option<Reply> {
        let target = &request.target;
        if !request.action().fences() {
            return None;
        }
        let ended = self.ended_lives.remove(target)?;
        let is_named = self.lives.get(target) == Some(&ended.life)
            && request.life_number == ended.life.1
            && request.action() == ended.action;
        if !is_named || !request.at_once || !request.is_whole() {
            return None;
        }
        let text = format!(
            "'{}' of {target}, requested by {}: done already, because the last order has switched off life {} too",
            request.action, request.origin, request.life_number
        );
        self.log(Severity::Info, text);
        self.history.started(request, now.wall_s);
        self.history
            .ended(&request.intent, target, &ended.reply, now.wall_s);
        Some(ended.reply)
    }
}
