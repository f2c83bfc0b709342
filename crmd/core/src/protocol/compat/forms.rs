//! Converts log entries, messages and requests between the variants added at feature levels 6 and 7 and the older variants that they
//! replace (safety.md, 30).
//!
//! Heartbeats and member entries are still sent as the older variants at every level. Those variants hold all the fields so far, and
//! programs that embed release 0.6.0 of this crate expect them. Once `v2::Beat` or `v2::Member` gains a field, send the new variant from
//! level 7 on.

use super::{
    orders::{power_on_id_for_reboot, reboot_id_from_power_on_id},
    reports,
};
use crate::{
    attributes::Attribute,
    ids::NodeName,
    level::Level,
    v2::{Command, Entry, LeftOff, Message, Request, Response},
};
use cib::fencing::Action;

/// The highest level of the released types.
pub(crate) const LAST_WITHOUT_SUCCESSORS: Level = Level::FIVE;

/// How the ids of a takeover's fencing results begin. Up to that level, nothing else marks them.
pub(crate) const TAKEOVER_INTENT: &str = "taken-over-";

impl Entry {
    /// Returns the form that every member of a cluster with this level can read.
    #[must_use]
    pub fn written_for(self, level: Level) -> Self {
        match self {
            Self::MemberJoined(member) => Self::MemberAdded(member.into()),
            Self::MemberReaddressed(member) => Self::MemberMoved(member.into()),
            new if level > LAST_WITHOUT_SUCCESSORS => new,
            Self::RebootOpened {
                intent,
                target,
                life_number,
                origin,
                at_s,
            } => Self::FenceIntent {
                intent: power_on_id_for_reboot(&intent),
                target,
                life_number,
                action: Action::On.to_string(),
                deadline_s: at_s,
                origin,
            },
            Self::RebootEnded {
                intent,
                target,
                reason,
            } => Self::FenceCalledOff {
                intent: power_on_id_for_reboot(&intent),
                target,
                reason,
            },
            Self::TakeoverForgotten { node } => Self::MemberRemoved { node },
            mut other => {
                if let Self::FenceResult {
                    proven,
                    is_takeover,
                    ..
                } = &mut other
                {
                    (*proven, *is_takeover) = (None, false);
                }
                other
            }
        }
    }

    /// Returns what this means, if it is an earlier form. `is_gone`: whether an earlier takeover has removed a node.
    pub(crate) fn meant(&self, is_gone: impl Fn(&NodeName) -> bool) -> Option<Self> {
        Some(match self {
            Self::MemberAdded(member) => Self::MemberJoined(member.clone().into()),
            Self::MemberMoved(member) => Self::MemberReaddressed(member.clone().into()),
            Self::FenceIntent {
                intent,
                target,
                life_number,
                deadline_s,
                origin,
                ..
            } => Self::RebootOpened {
                intent: reboot_id_from_power_on_id(intent)?,
                target: target.clone(),
                life_number: *life_number,
                origin: origin.clone(),
                at_s: *deadline_s,
            },
            Self::FenceCalledOff {
                intent,
                target,
                reason,
            } => Self::RebootEnded {
                intent: reboot_id_from_power_on_id(intent)?,
                target: target.clone(),
                reason: reason.clone(),
            },
            Self::FenceResult { intent, .. } if intent.starts_with(TAKEOVER_INTENT) => {
                let mut result = self.clone();
                if let Self::FenceResult { is_takeover, .. } = &mut result {
                    *is_takeover = true;
                }
                result
            }
            Self::MemberRemoved { node } if is_gone(node) => {
                Self::TakeoverForgotten { node: node.clone() }
            }
            _ => return None,
        })
    }
}

impl Message {
    /// Converts a heartbeat in the old format (`Beat`) to the current format (`Heartbeat`). Returns any other message unchanged.
    pub(crate) fn meant(self) -> Self {
        match self {
            Self::Beat(beat) => Self::Heartbeat(beat.into()),
            other => other,
        }
    }

    /// Returns the form that every member of a cluster with this level can read.
    fn written_for(self, level: Level) -> Self {
        match self {
            Self::Heartbeat(beat) => Self::Beat(beat.into()),
            Self::Forward {
                id,
                request_id,
                request,
            } => Self::Forward {
                id,
                request_id,
                request: request.written_for(level),
            },
            other => other,
        }
    }
}

/// The name and the value of the attribute that asks for a departure.
pub(super) fn departure() -> (String, Option<String>) {
    let (name, value) = Attribute::Departs(true).encode();
    (name.to_owned(), value)
}

impl Request {
    /// Returns the form that every daemon of a cluster with this level can read.
    #[must_use]
    pub fn written_for(self, level: Level) -> Self {
        match self {
            new if level > LAST_WITHOUT_SUCCESSORS => new,
            Self::Depart { node } => {
                let (name, value) = departure();
                Self::Attribute { node, name, value }
            }
            Self::ReportLeftOff { by, node, failure } => {
                let (name, value) = reports::left_powered_off_attribute(&node, failure);
                Self::attribute(by, name, value)
            }
            Self::LeftOff => Self::PrivateAttributes,
            other => other,
        }
    }

    /// Returns what this means, if it is an earlier form, and otherwise itself.
    pub(crate) fn meant(self) -> Self {
        match self {
            Self::Attribute {
                node,
                name,
                value: Some(_),
            } if name == departure().0 => Self::Depart { node },
            other => other,
        }
    }
}

impl Response {
    /// Returns the reports in the answer to [`Request::LeftOff`], whichever level that was written for.
    #[must_use]
    pub fn into_left_off(self) -> Vec<(NodeName, LeftOff)> {
        match self {
            Self::LeftOff(reports) => reports,
            Self::PrivateAttributes(all) => reports::parse_nodes_left_powered_off(&all),
            _ => Vec::new(),
        }
    }
}

impl Command {
    /// Returns it with the entries and requests that a cluster with this level can read.
    pub(crate) fn written_for(self, level: Level) -> Self {
        match self {
            Self::Propose { proposal, entry } => Self::Propose {
                proposal,
                entry: entry.written_for(level),
            },
            Self::TakeOver(mut takeover) => {
                let facts = takeover.facts.into_iter();
                takeover.facts = facts.map(|entry| entry.written_for(level)).collect();
                Self::TakeOver(takeover)
            }
            Self::Send { to, message } => Self::Send {
                to,
                message: message.written_for(level),
            },
            other => other,
        }
    }
}
