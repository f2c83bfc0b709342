//! Knows which members answer but do not accept this node, as after its removal, or show a key that it does not accept. To the
//! core they are merely silent.
//!
//! Such a member is alive, so a person's takeover must never switch it off. A failed handshake proves nothing about who has
//! answered, so this knowledge only ever refuses a takeover, and decides nothing else.

use crate::wire::WireError;
use protocol::{
    request::{Refusal, RefusalKind},
    view::{Concern, NodeView, TakeoverView},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::time::Instant;
use transport::{local::REJECTED, tls::ConnectError};

/// Time in which a member that is behind learns of a new member or key.
const CATCHING_UP: Duration = Duration::from_secs(10);

/// The addresses of one member at which the last attempt to connect was rejected, each with the reason, and the time from which that
/// counts. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rejections(Arc<Mutex<BTreeMap<String, (String, Instant)>>>);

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
                reasons.insert(address.to_owned(), (reason.clone(), Instant::now()));
            }
            // A member that serves from a restored disk never catches up.
            Some(WireError::Unrecorded(reason)) => {
                let reason = format!(
                    "{reason}; if the refusing node was restored from an old disk, this one has newer data"
                );
                let entry = reasons.entry(address.to_owned());
                entry.or_insert((reason, Instant::now() + CATCHING_UP));
            }
            Some(WireError::OtherKey(..)) => {
                let reason = "it shows another key than this node has on record; one of them may have been restored from an old disk";
                let entry = reasons.entry(address.to_owned());
                entry.or_insert((reason.to_owned(), Instant::now() + CATCHING_UP));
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
        let counting = reasons.values().find(|(_, from)| *from <= Instant::now());
        counting.map(|(reason, _)| reason.clone())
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
        what: format!("{peer} is running, but cannot form a cluster with {own}: {own} was removed, or their keys no longer match ({reason})"),
        next: format!("if {peer} has a quorum, on {own}: systole cluster leave, then join again; if not, start the other members; if there are none, switch off the node with the older data, and let it join again"),
        is_hidden: true,
        barred_device: None,
    });
}

pub(crate) fn of_takeover(peer: &str) -> Refusal {
    Refusal {
        kind: RefusalKind::Other,
        text: format!(
            "{peer} is running but cannot form a cluster with this node, so a takeover could switch off a live cluster: run \
             `systole cluster leave` here and join again, or stop {peer} first"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use transport::members::NotAMember;

    #[tokio::test(start_paused = true)]
    async fn keys_that_do_not_match_count_once_there_was_time_to_catch_up() {
        for error in [
            WireError::Unrecorded("not recorded".to_owned()),
            WireError::OtherKey(NotAMember::Earlier("beta".to_owned()), None),
        ] {
            let rejections = Rejections::default();
            for _ in 0..2 {
                rejections.note("192.0.2.2", Some(&error));
                assert_eq!(rejections.reason(), None);
                tokio::time::advance(CATCHING_UP / 2).await;
            }
            assert!(rejections.reason().unwrap().contains("old disk"));
            rejections.note("192.0.2.2", None);
            assert_eq!(rejections.reason(), None);
        }
    }

    #[test]
    fn the_tools_take_the_concern_of_the_core_for_a_rejection() {
        assert_eq!(protocol::view::REJECTED, REJECTED);
    }
}
