//! The released form of a fence order, whose purpose is a part of its id.

use crate::{
    cause::Cause,
    command,
    v2::{Command, FenceOrder, OrderExtension, calls::ToFencer},
};
use cib::fencing::Purpose;

/// Returns the id of the order that switches on the target of a reboot. Release 0.6.0 recognises such an order by the end of its id.
pub(crate) fn id_for_end_of(reboot: &str) -> String {
    Purpose::EndOfReboot.id(reboot)
}

/// The reverse of [`id_for_end_of`].
pub(super) fn reboot_ended_by(order: &str) -> Option<String> {
    let reboot = order.strip_suffix(&id_for_end_of(""))?;
    Some(reboot.to_owned())
}

impl FenceOrder {
    /// Puts together the two parts in which an order travels. If the sender has named no purpose, the order's id is read.
    #[must_use]
    pub fn joined(order: command::FenceOrder, extension: OrderExtension) -> Self {
        let by_cause = || Cause::of(&order.intent, &order.target, &order.origin).purpose();
        let (purpose, ends_reboot) = match extension.purpose {
            Some(purpose) => (purpose, extension.ends_reboot),
            None => (
                Purpose::of(&order.intent).unwrap_or_else(by_cause),
                reboot_ended_by(&order.intent),
            ),
        };
        Self {
            intent: order.intent,
            target: order.target,
            life_number: order.life_number,
            action: order.action,
            timeout_ms: order.timeout_ms,
            delay_ms: order.delay_ms,
            at_once: order.at_once,
            term: order.term,
            origin: order.origin,
            purpose,
            ends_reboot,
        }
    }

    /// The reverse of [`Self::joined`].
    fn split(self) -> (command::FenceOrder, OrderExtension) {
        let Self {
            intent,
            target,
            life_number,
            action,
            timeout_ms,
            delay_ms,
            at_once,
            term,
            origin,
            purpose,
            ends_reboot,
        } = self;
        let order = command::FenceOrder {
            intent,
            target,
            life_number,
            action,
            timeout_ms,
            delay_ms,
            at_once,
            term,
            origin,
        };
        let extension = OrderExtension {
            purpose: Some(purpose),
            ends_reboot,
        };
        (order, extension)
    }
}

impl Command {
    pub(crate) fn fence(order: FenceOrder, without: Vec<String>, is_resumed: bool) -> Self {
        let (order, extension) = order.split();
        Self::Fence {
            order,
            without,
            is_resumed,
            extension,
        }
    }
}

impl ToFencer {
    /// Makes a [`Self::Execute`].
    #[must_use]
    pub fn fence(order: FenceOrder, without: Vec<String>, is_resumed: bool) -> Self {
        let (order, extension) = order.split();
        Self::Execute {
            order,
            without,
            is_resumed,
            extension,
        }
    }

    /// The released form of [`Self::fence`].
    #[must_use]
    pub fn execute(order: command::FenceOrder, without: Vec<String>, is_resumed: bool) -> Self {
        Self::Execute {
            order,
            without,
            is_resumed,
            extension: OrderExtension::default(),
        }
    }
}
