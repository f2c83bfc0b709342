//! Looks for members at the addresses under `[[members]]` in this node's file. If two nodes have both changed theirs
//! without hearing each other, neither knows where to call.
//!
//! It only greets. The member then calls back and names its addresses itself (safety.md, 32).

use crate::{links::Links, wire::Wire};
use futures::future::join_all;
use std::time::Duration;
use tokio::time::sleep;
use transport::{
    config::{Config, Member},
    members::Members,
};

/// The head start of the usual links.
const HEAD_START: Duration = Duration::from_secs(1);

/// Pause between two attempts. A member that starts later searches by itself.
const PAUSE: Duration = Duration::from_secs(3);

/// Runs until every member in the file has been reached once.
pub(crate) async fn run(config: Config, members: Members, links: Links, wire: Wire) {
    let others = config.members.iter().filter(|m| m.node != config.node.name);
    sleep(HEAD_START).await;
    join_all(others.map(|member| search(member, &members, &links, &wire))).await;
}

async fn search(member: &Member, members: &Members, links: &Links, wire: &Wire) {
    let (node, port) = (member.node.as_str(), member.ports.crmd);
    let is_member = || {
        let known = members.everybody().remove(node);
        known.is_some_and(|known| known.raft_id == member.raft_id)
    };
    while is_member() && links.main_to(node).borrow().is_none() {
        let called = links.targets(&node.into());
        let addresses = member.addresses.iter().map(ToString::to_string);
        let untried =
            addresses.filter(|a| called.ports.crmd != port || !called.addresses.contains(a));
        join_all(untried.map(|address| async move {
            match wire.open(node, &address, port).await {
                Ok(_) => tracing::info!("found {node} at {address}, as systole.toml says"),
                Err(error) => tracing::debug!(%error, "{node} is not at {address}"),
            }
        }))
        .await;
        sleep(PAUSE).await;
    }
}
