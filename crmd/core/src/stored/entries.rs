//! Log entries that stood for something else before that had a variant of its own.

use crate::entry::Entry;
use protocol::{cause::power_on_id_for_reboot, ids::NodeName};

/// How the ids of a takeover's fencing results begin. In old logs, nothing else marks them.
pub(crate) const TAKEOVER_INTENT: &str = "taken-over-";

/// Returns what an entry means, if it has an earlier form. `is_gone` says whether an earlier takeover has removed a node.
///
/// This must not depend on the feature level, because an entry in an earlier form can be committed just after the level has risen.
pub(crate) fn present_form(entry: &Entry, is_gone: impl Fn(&NodeName) -> bool) -> Option<Entry> {
    Some(match entry {
        Entry::FenceIntent {
            intent,
            target,
            life_number,
            deadline_s,
            origin,
            ..
        } => Entry::RebootOpened {
            intent: reboot_ended_by(intent)?,
            target: target.clone(),
            life_number: *life_number,
            origin: origin.clone(),
            at_s: *deadline_s,
        },
        Entry::FenceCalledOff {
            intent,
            target,
            reason,
        } => Entry::RebootEnded {
            intent: reboot_ended_by(intent)?,
            target: target.clone(),
            reason: reason.clone(),
        },
        Entry::FenceResult { intent, .. } if intent.starts_with(TAKEOVER_INTENT) => {
            let mut result = entry.clone();
            if let Entry::FenceResult { is_takeover, .. } = &mut result {
                *is_takeover = true;
            }
            result
        }
        Entry::MemberRemoved { node } if is_gone(node) => {
            Entry::TakeoverForgotten { node: node.clone() }
        }
        _ => return None,
    })
}

/// The id of the reboot that an order to switch a node on completes.
fn reboot_ended_by(order: &str) -> Option<String> {
    let reboot = order.strip_suffix(&power_on_id_for_reboot(""))?;
    Some(reboot.to_owned())
}
