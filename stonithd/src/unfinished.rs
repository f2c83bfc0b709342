//! Decides when a reboot that an earlier run left unfinished may be finished: not while anybody is fencing that node again.
//! An outlet that came on then could keep the node running while its other outlet goes off (safety.md, 23).
//! A node that was deliberately switched off meanwhile stays off.

use crate::{
    driver::{Event, Events},
    peers::Peers,
    pending_power_on::LeftOff,
    relayed,
};
use futures::future::join_all;
use proto::fencing::{HistoryEntry, HistoryReply, HistoryRequest, fencing_client::FencingClient};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use stonithd_core::{HistoryState, Input};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};
use tonic::transport::Channel;
use transport::local::LocalConnector;

/// How long crmd and the other fencing daemons may take to answer. One that does not is taken to fence nobody.
const LIMIT: Duration = Duration::from_secs(2);

const AGAIN: Duration = Duration::from_millis(500);

/// The pauses before each attempt to switch a node on, in seconds. After a power cut, a device may boot later than this host.
const PAUSES_S: [u64; 10] = [0, 1, 5, 10, 15, 30, 60, 60, 120, 300];

/// Lets the core switch on each node that was left off as soon as nobody is fencing it.
pub(crate) async fn finish(
    left: Option<LeftOff>,
    crmd: LocalConnector,
    peers: Peers,
    events: Events,
) {
    let Some(left) = left else { return };
    let nodes = left.nodes().into_iter();
    join_all(nodes.map(|node| switch_on(node, &left, &crmd, &peers, &events))).await;
}

/// Returns `None` if the daemon is stopping.
async fn switch_on(
    node: &str,
    left: &LeftOff,
    crmd: &LocalConnector,
    peers: &Peers,
    events: &Events,
) -> Option<()> {
    let tell = |input| events.send(Event::Input(input)).ok();
    let mut failures = 0;
    for pause_s in PAUSES_S {
        if failures > 0 {
            tell(Input::LeftOff(left.lines_of(node)))?;
            sleep(Duration::from_secs(pause_s)).await;
        }
        wait_for_fencing(node, crmd, peers).await;
        if is_to_stay_off(node, left.at, peers).await {
            tracing::info!("{node} is not switched on: it has been switched off on purpose since");
            return events.send(Event::StaysOff(node.to_owned())).ok();
        }
        tell(Input::MaySwitchOn(node.to_owned()))?;
        let before = std::mem::replace(&mut failures, failures_at_rest(node, events).await?);
        if failures <= before {
            break;
        }
    }
    Some(())
}

async fn wait_for_fencing(node: &str, crmd: &LocalConnector, peers: &Peers) {
    if is_being_fenced(node, crmd, peers).await {
        tracing::info!("{node} is being fenced again: switching it on waits until that has ended");
        while is_being_fenced(node, crmd, peers).await {
            sleep(AGAIN).await;
        }
    }
}

/// Waits until this daemon does nothing to a node. Returns how often switching it on has failed since anything else was done to it.
async fn failures_at_rest(node: &str, events: &Events) -> Option<usize> {
    loop {
        let (reply, answer) = oneshot::channel();
        events.send(Event::History(reply)).ok()?;
        let mut entries = answer.await.ok()?;
        entries.retain(|e| e.target == node);
        if entries
            .iter()
            .all(|e| e.state != HistoryState::Pending.name())
        {
            let latest = entries.iter().take_while(|e| e.action == "on");
            return Some(
                latest
                    .filter(|e| e.state == HistoryState::Failed.name())
                    .count(),
            );
        }
        sleep(AGAIN).await;
    }
}

/// crmd knows what the cluster has decided. The other daemons know what they do, also while crmd is away or behind.
async fn is_being_fenced(node: &str, crmd: &LocalConnector, peers: &Peers) -> bool {
    let view = timeout(LIMIT, relayed::view(crmd)).await.ok().flatten();
    let view = view.filter(|view| view.keeps_up);
    if view.is_some_and(|view| view.intents.values().any(|target| **target == *node)) {
        return true;
    }
    let mut entries = history(node, peers, LIMIT).await.into_iter();
    entries.any(|e| e.state == HistoryState::Pending.name() && e.action != "on")
}

async fn is_to_stay_off(node: &str, since: SystemTime, peers: &Peers) -> bool {
    let since = since.duration_since(UNIX_EPOCH).unwrap_or_default();
    let is_later_off = |e: &HistoryEntry| {
        // The part of one device has a `/` in its intent, and may belong to a reboot.
        let is_whole_off = e.action == "off" && !e.intent.contains('/');
        is_whole_off && !e.grade.is_empty() && e.at >= since.as_secs().cast_signed()
    };
    history(node, peers, LIMIT).await.iter().any(is_later_off)
}

/// Returns what the other fencing daemons have done to a node, as far as they answer.
pub(crate) async fn history(node: &str, peers: &Peers, limit: Duration) -> Vec<HistoryEntry> {
    let others = peers.nodes().into_iter().filter(|other| other != node);
    let ask = |mut client: FencingClient<Channel>| {
        let target = node.to_owned();
        async move { client.history(HistoryRequest { target }).await }
    };
    let answers = peers.each(others.collect(), limit, ask).await.into_iter();
    let histories = answers.filter_map(|(_, answer)| answer.ok());
    histories
        .flat_map(|history: HistoryReply| history.entries)
        .collect()
}
