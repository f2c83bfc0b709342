//! Puts into the cluster's history what was requested at this node. Changes of the configuration and fencing get there by
//! themselves, with the entries that carry them out.

use crate::calls::Calls;
use protocol::{
    record::RecordKind,
    request::{RefusalKind, Request, Response},
};
use recorder::Deed;
use transport::{join::token_id, log::Throttle};

/// Transient attributes by which people control a node. Agents set the others many times a minute.
const CONTROLS: [&str; 2] = ["standby", "maintenance"];

/// Clones share the limit on refusals.
#[derive(Clone, Debug)]
pub(crate) struct AuditTrail {
    calls: Calls,
    refusals: Throttle,
}

impl AuditTrail {
    pub(crate) fn new(calls: Calls) -> Self {
        Self {
            calls,
            refusals: Throttle::default(),
        }
    }

    /// Records something that took effect. `origin` is `USER/TOOL`.
    pub(crate) fn done(&self, origin: &str, what: String) {
        self.record(origin, RecordKind::Done, what);
    }

    /// Records a refusal, unless there have been many: anybody can cause them.
    pub(crate) fn refused(&self, origin: &str, what: String) {
        if self.refusals.allows(&format!("{origin} {what}")) {
            self.record(origin, RecordKind::Refused, what);
        }
    }

    /// Records the outcome of a request that [`describe`] has put into words, and every denial.
    pub(crate) fn answered(&self, origin: &str, what: Option<String>, answer: &Response) {
        match (what, answer) {
            (Some(what), Response::Refused(refusal)) => {
                self.refused(origin, format!("{what}: {}", refusal.text))
            }
            (Some(what), _) => self.done(origin, what),
            (None, Response::Refused(refusal)) if refusal.kind == RefusalKind::Denied => {
                self.refused(origin, refusal.text.clone())
            }
            (None, _) => {}
        }
    }

    /// Nobody waits for this. Without a quorum, only this node's log gets the record.
    fn record(&self, origin: &str, kind: RecordKind, what: String) {
        let line = format!("{origin} ({kind:?}): {what}");
        let request = Request::Record {
            origin: origin.to_owned(),
            kind,
            what,
        };
        let calls = self.calls.clone();
        process::spawn(async move {
            let reason = match calls.call(request, None).await {
                Ok(Response::Refused(refusal)) => refusal.text,
                Ok(_) => return,
                Err(status) => status.message().to_owned(),
            };
            tracing::info!("could not record this in the history ({reason}): {line}");
        });
    }
}

/// Returns what a request asks for, if it belongs into the history and does not get there by itself.
pub(crate) fn describe(request: &Request, is_privileged: bool) -> Option<String> {
    Some(match request {
        Request::Attribute {
            node, name, value, ..
        }
        | Request::DampenedAttribute {
            node, name, value, ..
        } if !is_privileged || CONTROLS.contains(&name.as_str()) => {
            let change = cib::describe::setting(name, value.as_deref());
            format!("{node}: {change} (until it restarts)")
        }
        Request::Cleanup {
            resource,
            node,
            failed_only,
            ..
        } => {
            let deed = Deed::Cleanup {
                failed_only: *failed_only,
                resource: resource.clone(),
                node: node.as_deref().map(str::to_owned),
            };
            deed.lines().concat()
        }
        Request::ConfirmDown { target, .. } => format!("declaration that {target} is down"),
        Request::TakeOver { .. } => "takeover without a majority".to_owned(),
        Request::ForgetFencing { target, .. } => {
            let target = target.as_deref().unwrap_or("all nodes");
            format!("acknowledgement of the fencing of {target}")
        }
        Request::CancelFencing { target, .. } => {
            format!("cancellation of the queued request to fence {target}")
        }
        Request::MakeToken {
            digest, valid_s, ..
        } => {
            format!("new join token {}, valid for {valid_s} s", token_id(digest))
        }
        Request::CancelToken { digest, .. } => {
            format!("cancellation of join token {}", token_id(digest))
        }
        Request::Join {
            node,
            digest,
            addresses,
            ..
        } => {
            let (addresses, token) = (addresses.join(", "), token_id(digest));
            format!("join of {node} ({addresses}) with token {token}")
        }
        Request::RemoveMember { node, .. } => format!("removal of {node} from the cluster"),
        Request::ChangeKeys { node, from, to, .. } if from.generation < to.generation => {
            format!("new key for {node}")
        }
        _ => return None,
    })
}
