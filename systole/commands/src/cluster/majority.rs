//! Whether the other members have a quorum without this node.

use super::call::{self, call};
use crmd_core::{
    request::{Request, Response},
    view::PLAIN_MAJORITY,
};
use std::time::Duration;
use transport::config::Config;

/// A member that has been silent for this long may have failed, although it does not count as lost yet.
const SILENT_MS: u64 = 2_000;

/// Says how many members must run, if this node has a quorum and takes it along when it stops.
pub(super) async fn ends_with_this_node(config: &Config) -> Option<String> {
    let view = call::state(config).await.ok().filter(|view| view.quorate)?;
    let voters = view.members.iter().filter(|m| m.votes);
    let all = voters.clone().count();
    let others = voters
        .filter(|m| m.is_here() && m.silent_ms < SILENT_MS && *m.node != *view.node)
        .count();
    if all <= 2 || others == 0 || 2 * others > all {
        return None;
    }
    let limit = Duration::from_millis(config.timing.local_connect_timeout_ms);
    let Ok(Response::PrivateAttributes(attributes)) =
        call(config, &Request::PrivateAttributes, limit).await
    else {
        return None;
    };
    let mut own = attributes.iter().filter(|(node, ..)| **node == *view.node);
    own.any(|(_, name, _)| name == PLAIN_MAJORITY).then(|| {
        format!(
            "{} of the {all} members must run, and only {others} would be left",
            all / 2 + 1
        )
    })
}
