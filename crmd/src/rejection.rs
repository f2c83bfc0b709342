//! Knows which members answer but do not accept this node, as after its removal. To the core they are merely silent.
//!
//! Such a member is alive, so a person's takeover must never switch it off. A failed handshake proves nothing about who has
//! answered, so this knowledge only ever refuses a takeover, and decides nothing else.

use crate::wire::WireError;
use crmd_core::{
    request::{Refusal, RefusalKind},
    view::{Concern, NodeView, TakeoverView},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};
use transport::{local::REJECTED, tls::ConnectError};

/// The addresses of one member at which the last attempt to connect was rejected, each with the reason. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rejections(Arc<Mutex<BTreeMap<String, String>>>);

impl Rejections {
    /// Notes how an attempt has ended.
    pub(crate) fn note(&self, address: &str, error: Option<&WireError>) {
        let mut reasons = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match error {
            None => reasons.clear(),
            // Once the cluster has renewed its CA, a removed node does not get as far as the greeting.
            Some(
                WireError::Disowned(reason) | WireError::Connect(ConnectError::Tls { reason, .. }),
            ) => {
                reasons.insert(address.to_owned(), reason.clone());
            }
            Some(WireError::Connect(
                ConnectError::Silent { .. } | ConnectError::Refused { .. },
            )) => {
                reasons.remove(address);
            }
            Some(_) => {}
        }
    }

    pub(crate) fn reason(&self) -> Option<String> {
        let reasons = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        reasons.values().next().cloned()
    }
}

/// Tells the tools of a node without a quorum that a member rejects it.
pub(crate) fn add_to(view: &mut NodeView, peer: &str, reason: &str) {
    if view.quorate && !view.cannot_commit {
        return;
    }
    let own = &view.node;
    view.takeover = Some(TakeoverView::Refused(of_takeover(peer).text));
    if view
        .concerns
        .iter()
        .any(|c| c.kind == REJECTED && *c.node == **own)
    {
        // The core knows of a takeover, and says more.
        return;
    }
    view.concerns.push(Concern {
        kind: REJECTED.to_owned(),
        node: own.as_str().into(),
        what: format!("{peer} is running, but {own} is not a member there: {own} was removed, or their keys no longer match ({reason})"),
        next: format!("if {peer} has a quorum, on {own}: systole cluster leave, then join again"),
        is_hidden: true,
        barred_device: None,
    });
}

pub(crate) fn of_takeover(peer: &str) -> Refusal {
    Refusal {
        kind: RefusalKind::Other,
        text: format!(
            "{peer} is running and does not accept this node as a member, so a takeover would switch off a live cluster: run \
             `systole cluster leave` here and join again, or stop {peer} first"
        ),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_tools_take_the_concern_of_the_core_for_a_rejection() {
        assert_eq!(crmd_core::view::REJECTED, super::REJECTED);
    }
}
