//! Converts between the current fence order and the fence order of earlier releases. The old type has no `purpose` field, and encodes the
//! reason for the fencing in a prefix or suffix of the order's id.

use crate::{
    cause::Cause,
    command,
    v2::{Command, FenceOrder, FenceOrderExtraFields, calls::ToFencer},
};
use cib::fencing::Purpose;

/// Returns the id of the power-on order that completes the reboot with the id `reboot`. The id gets a fixed suffix, by which release 0.6.0
/// recognises such an order.
pub(crate) fn power_on_id_for_reboot(reboot: &str) -> String {
    Purpose::EndOfReboot.id(reboot)
}

/// Given the id of a power-on order, returns the id of the reboot that the order completes. Returns `None` if the id lacks the suffix that
/// [`power_on_id_for_reboot`] appends.
pub(super) fn reboot_id_from_power_on_id(order: &str) -> Option<String> {
    let reboot = order.strip_suffix(&power_on_id_for_reboot(""))?;
    Some(reboot.to_owned())
}

impl FenceOrder {
    /// Builds a complete fence order from the two parts in which it is transmitted: the order type of earlier releases, and the newer
    /// fields. If `extension` has no purpose, as from release 0.6.0, the purpose is derived from the order's id.
    #[must_use]
    pub fn joined(order: command::FenceOrder, extension: FenceOrderExtraFields) -> Self {
        let by_cause = || Cause::of(&order.intent, &order.target, &order.origin).purpose();
        let (purpose, ends_reboot) = match extension.purpose {
            Some(purpose) => (purpose, extension.ends_reboot),
            None => (
                Purpose::of(&order.intent).unwrap_or_else(by_cause),
                reboot_id_from_power_on_id(&order.intent),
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

    /// Splits this order into the two parts in which it is transmitted: the order type of earlier releases, and the newer fields.
    /// [`Self::joined`] combines them again.
    fn split(self) -> (command::FenceOrder, FenceOrderExtraFields) {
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
        let extension = FenceOrderExtraFields {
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
    /// Builds the [`Self::Execute`] call that asks the fencing daemon to carry out `order`, without using the devices in `without`.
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

    /// Builds a [`Self::Execute`] call from the fence order type of earlier releases, which has no purpose. New code uses [`Self::fence`].
    #[must_use]
    pub fn execute(order: command::FenceOrder, without: Vec<String>, is_resumed: bool) -> Self {
        Self::Execute {
            order,
            without,
            is_resumed,
            extension: FenceOrderExtraFields::default(),
        }
    }
}
