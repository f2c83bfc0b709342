//! Decides how far an order from anybody but this node's own crmd is believed.
//!
//! While crmd has a quorum, it knows every fencing that the cluster has decided, and nothing else is carried out. While it is
//! down, cut off or without a working disk, nobody can be asked, and the cluster must still be able to fence through this node: the order of a member is
//! then carried out. In neither case does its term bar other orders.

use proto::local::{StateRequest, local_client::LocalClient};
use protocol::view::NodeView;
use std::time::Duration;
use stonithd_core::Request;
use tokio::time::{sleep, timeout};
use tonic::Status;
use transport::local::LocalConnector;

/// How long crmd may take to learn of an intent that the coordinator has committed. It is longer than a lease, so that a node
/// that is cut off has noticed it by then. A crmd that has not answered at all by then counts as down.
const LEARNS_WITHIN: Duration = Duration::from_secs(2);

const AGAIN: Duration = Duration::from_millis(5);

/// Returns the term that crmd knows, if it answers.
///
/// # Errors
/// crmd has a quorum and knows nothing of this fencing.
pub(crate) async fn confirm(crmd: &LocalConnector, order: &Request) -> Result<Option<u64>, Status> {
    let mut has_answered = false;
    let asking = async {
        loop {
            let view = view(crmd).await?;
            has_answered = true;
            let target = view.intents.get(order.whole_intent());
            let is_decided = target.is_some_and(|target| **target == *order.target);
            // Switching on is harmless, and also ends a reboot whose result is already recorded.
            if !view.keeps_up || order.action == "on" || is_decided {
                return Some(view.term);
            }
            sleep(AGAIN).await;
        }
    };
    match timeout(LEARNS_WITHIN, asking).await {
        Ok(term) => Ok(term),
        Err(_) if !has_answered => Ok(None),
        Err(_) => {
            let text = format!("the cluster has not decided to fence {}", order.target);
            Err(Status::permission_denied(text))
        }
    }
}

/// Returns how crmd sees the cluster, if it answers.
pub(crate) async fn view(crmd: &LocalConnector) -> Option<NodeView> {
    let mut client = LocalClient::new(crmd.connect().await.ok()?);
    let reply = client.state(StateRequest {}).await.ok()?;
    serde_json::from_slice(&reply.into_inner().state).ok()
}
