//! The released form of the commands, which cannot grow.

use crate::{AskId, Call, ClientId, Order, RelayId, Reply, RunId, Severity, v2};
use std::collections::BTreeSet;

/// The released form of [`v2::Command`], which describes the variants.
#[allow(missing_docs)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    Call {
        run: RunId,
        call: Call,
    },
    Ask {
        ask: AskId,
        target: String,
        action: String,
        timeout_ms: u64,
    },
    Relay {
        relay: RelayId,
        order: Order,
    },
    SavePendingPowerOn(BTreeSet<String>),
    Reply {
        client: ClientId,
        reply: Reply,
    },
    Log {
        severity: Severity,
        text: String,
    },
}

impl v2::Command {
    pub(crate) fn released(self) -> Option<Command> {
        Some(match self {
            Self::Call { run, call } => Command::Call { run, call },
            Self::Ask {
                ask,
                target,
                action,
                timeout_ms,
            } => Command::Ask {
                ask,
                target,
                action,
                timeout_ms,
            },
            Self::Relay { relay, order } => Command::Relay { relay, order },
            Self::SavePendingPowerOn(nodes) => Command::SavePendingPowerOn(nodes),
            Self::Reply { client, reply } => Command::Reply { client, reply },
            Self::Log { severity, text } => Command::Log { severity, text },
            Self::PowerOnFailed { .. } => return None,
        })
    }
}
