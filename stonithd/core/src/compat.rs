//! The released forms of the commands and of a request, which cannot grow.

use crate::{AskId, Call, ClientId, Order, RelayId, Reply, Request, RunId, Severity, v2};
use cib::fencing::Purpose;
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

/// Reads the purpose from the id. Release 0.6.0 names no purpose, and neither does the call by which one fencing daemon relays a request
/// to another.
impl From<Request> for v2::Job {
    fn from(request: Request) -> Self {
        let id = request.whole_intent();
        let purpose = Purpose::of(id).unwrap_or(Purpose::Unknown);
        let reboot = id.strip_suffix(&Purpose::EndOfReboot.id(""));
        let ends_reboot = reboot.map(str::to_owned);
        Self::new(request, purpose, ends_reboot)
    }
}
