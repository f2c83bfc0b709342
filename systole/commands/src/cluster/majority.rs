//! Asks whether the other members can do without this node.

use super::{
    Failure,
    call::{self, call},
};
use crate::quorum;
use protocol::{
    electorate::Rules,
    request::{Request, Response},
    view::NodeView,
};
use std::time::Duration;
use transport::config::Config;

/// Says why the others have no quorum, if this node has a quorum and takes it along when it stops.
pub(super) async fn ends_with_this_node(config: &Config) -> Option<String> {
    let view = call::state(config).await.ok().filter(|view| view.quorate)?;
    quorum::ends_without(&view, rules(config, &view).await, &view.node)
}

/// Gets the coordinator's consent to the removal of this node. A node without a quorum needs none, because the others may have
/// removed it already.
pub(super) async fn may_depart(config: &Config, limit: Duration) -> Result<(), Failure> {
    let Some(view) = call::state(config).await.ok().filter(|view| view.quorate) else {
        return Ok(());
    };
    let mut members = view.members.iter();
    if members.len() == 1 || members.any(|m| *m.node == *view.node && m.is_remote()) {
        return Ok(());
    }
    let node = view.node.as_str().into();
    call(config, &Request::Depart { node }, limit).await?;
    Ok(())
}

async fn rules(config: &Config, view: &NodeView) -> Rules {
    if let Some(reports) = &view.reports {
        return reports.rules;
    }
    let limit = Duration::from_millis(config.timing.local_connect_timeout_ms);
    match call(config, &Request::PrivateAttributes, limit).await {
        Ok(Response::PrivateAttributes(all)) => Rules::told_by(&view.node, &all),
        _ => Rules::default(),
    }
}
