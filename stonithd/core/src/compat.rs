//! The `Command` type as earlier releases published it, and conversions between the old types and their `v2` replacements. Adding a field
//! or a variant to the old types would break programs that use them.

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

/// Converts a request that does not state its purpose, by deriving the purpose from the prefix or suffix of the request's id. Such requests
/// come from release 0.6.0, and from another node's fencing daemon that relays a request.
impl From<Request> for v2::Job {
    fn from(request: Request) -> Self {
        let id = request.whole_intent();
        let purpose = Purpose::of(id).unwrap_or(Purpose::Unknown);
        let reboot = id.strip_suffix(&Purpose::EndOfReboot.id(""));
        let ends_reboot = reboot.map(str::to_owned);
        Self::new(request, purpose, ends_reboot)
    }
}
