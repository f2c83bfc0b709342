//! Decides when a reboot that an earlier run or a failed "on" left unfinished may be finished: not while anybody is fencing that node again.
//! An outlet that came on then could keep the node running while its other outlet goes off (safety.md, 23).
//! A node stays off if it was deliberately switched off or removed meanwhile, if its fencing was disabled, or if it has booted.

use crate::{
    driver::{Event, Events},
    peers::Peers,
    pending_power_on::LeftOff,
    relayed,
};
use futures::future::join_all;
use proto::{
    fencing::{HistoryEntry, HistoryReply, HistoryRequest, fencing_client::FencingClient},
    local::{CallRequest, local_client::LocalClient},
};
use protocol::{
    fencing,
    request::{Request, Response},
};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use stonithd_core::{HistoryState, Input};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::{sleep, timeout},
};
use tonic::transport::Channel;
use transport::{local::LocalConnector, log::one_line};

/// How long crmd and the other fencing daemons may take to answer. One that does not is taken to fence nobody.
const LIMIT: Duration = Duration::from_secs(2);

const AGAIN: Duration = Duration::from_millis(500);

/// How long crmd may take to get a quorum after its start. It may need the node that is off for that.
const JOINS_WITHIN: Duration = Duration::from_secs(5);

/// The pauses before each attempt to switch a node on, in seconds. After a power cut, a device may boot later than this host.
const PAUSES_S: [u64; 10] = [0, 1, 5, 10, 15, 30, 60, 60, 120, 300];

/// The longest reason that is told to the other nodes.
const REASON_CHARACTERS: usize = 300;

/// Lets the core switch on each node that is left off as soon as nobody is fencing it: those that an earlier run has `left`, and
/// the `failures` of this run, each with its reason.
pub(crate) async fn finish(
    left: Option<LeftOff>,
    mut failures: mpsc::UnboundedReceiver<(LeftOff, String)>,
    crmd: LocalConnector,
    peers: Peers,
    events: Events,
) {
    let mut tasks = JoinSet::new();
    let mut next = left.map(|left| (left, None));
    loop {
        if let Some((left, failure)) = next {
            let (crmd, peers, events) = (crmd.clone(), peers.clone(), events.clone());
            tasks.spawn(switch_all_on(left, failure, crmd, peers, events));
        }
        let Some((left, reason)) = failures.recv().await else {
            return;
        };
        next = Some((left, Some(reason)));
        while tasks.try_join_next().is_some() {}
    }
}

async fn switch_all_on(
    left: LeftOff,
    failure: Option<String>,
    crmd: LocalConnector,
    peers: Peers,
    events: Events,
) {
    let mut all = Vec::new();
    for node in left.nodes() {
        all.push(switch_on(
            node,
            &left,
            failure.clone(),
            &crmd,
            &peers,
            &events,
        ));
    }
    join_all(all).await;
}

/// `failure`: why the last attempt has failed, if there was one. Returns `None` if the daemon is stopping.
async fn switch_on(
    node: &str,
    left: &LeftOff,
    mut failure: Option<String>,
    crmd: &LocalConnector,
    peers: &Peers,
    events: &Events,
) -> Option<()> {
    let tell = |input| events.send(Event::Input(input)).ok();
    let mut life = None;
    for pause_s in PAUSES_S {
        if let Some(reason) = &failure {
            life = life_of(node, crmd, life).await;
            report(node, life.map(|life| failure_of(life, true, reason)), crmd).await;
            sleep(Duration::from_secs(pause_s)).await;
        } else {
            wait_for_log(crmd).await;
        }
        let before = failures_at_rest(node, events).await?.len();
        wait_for_fencing(node, crmd, peers).await;
        if let Some(why) = reason_to_stay_off(node, left.at, life, crmd, peers).await {
            tracing::info!("{node} is not switched on: {why} since");
            report(node, None, crmd).await;
            return events.send(Event::StaysOff(node.to_owned())).ok();
        }
        tell(Input::MaySwitchOn(node.to_owned()))?;
        let failures = failures_at_rest(node, events).await?;
        if failures.len() <= before {
            report(node, None, crmd).await;
            return Some(());
        }
        failure = failures.into_iter().next();
        tell(Input::LeftOff(left.lines_of(node)))?;
    }
    let reason = failure.unwrap_or_default();
    tracing::warn!("{node} stays off: {reason}; to try again: stonith_admin --unfence {node}");
    report(
        node,
        life.map(|life| failure_of(life, false, &reason)),
        crmd,
    )
    .await;
    events.send(Event::StaysOff(node.to_owned())).ok()
}

/// Returns the life of a node that crmd knows, unless one is `known` already.
async fn life_of(node: &str, crmd: &LocalConnector, known: Option<u64>) -> Option<u64> {
    if known.is_some() {
        return known;
    }
    let view = timeout(LIMIT, relayed::view(crmd)).await.ok()??;
    let member = view.members.iter().find(|m| *m.node == *node)?;
    Some(member.life)
}

fn failure_of(life: u64, is_retried: bool, reason: &str) -> fencing::LeftOff {
    fencing::LeftOff {
        life_number: life,
        is_retried,
        reason: one_line(reason, REASON_CHARACTERS),
    }
}

/// Tells all nodes that a node is left off, or no longer, if crmd answers.
async fn report(node: &str, failure: Option<fencing::LeftOff>, crmd: &LocalConnector) {
    if let Ok(Some(view)) = timeout(LIMIT, relayed::view(crmd)).await {
        let request = Request::ReportLeftOff {
            by: view.node.as_str().into(),
            node: node.into(),
            failure,
        };
        call(crmd, &request).await;
    }
}

async fn wait_for_fencing(node: &str, crmd: &LocalConnector, peers: &Peers) {
    if is_being_fenced(node, crmd, peers).await {
        tracing::info!("{node} is being fenced again: switching it on waits until that has ended");
        while is_being_fenced(node, crmd, peers).await {
            sleep(AGAIN).await;
        }
    }
}

/// Waits until this daemon does nothing to a node. Returns why switching it on has failed since anything else was done to it, the
/// latest first.
async fn failures_at_rest(node: &str, events: &Events) -> Option<Vec<String>> {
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
            let failed = latest.filter(|e| e.state == HistoryState::Failed.name());
            return Some(failed.map(|e| e.reason.clone()).collect());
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

/// Gives a crmd that has started together with this daemon a moment to learn what the cluster has decided meanwhile.
async fn wait_for_log(crmd: &LocalConnector) {
    let waiting = async {
        sleep(AGAIN).await;
        while relayed::view(crmd).await.is_some_and(|view| !view.keeps_up) {
            sleep(AGAIN).await;
        }
    };
    let _ = timeout(JOINS_WITHIN, waiting).await;
}

/// Returns what has happened since then that leaves a node to the operator. `life` is the one that the reboot has ended.
async fn reason_to_stay_off(
    node: &str,
    since: SystemTime,
    life: Option<u64>,
    crmd: &LocalConnector,
    peers: &Peers,
) -> Option<&'static str> {
    let since = since.duration_since(UNIX_EPOCH).unwrap_or_default();
    let since_s = since.as_secs().cast_signed();
    let view = timeout(LIMIT, relayed::view(crmd)).await.ok().flatten();
    if let Some(view) = view.filter(|view| view.keeps_up) {
        let Some(member) = view.members.iter().find(|m| *m.node == *node) else {
            return Some("it has been removed");
        };
        if life.is_some_and(|life| life > 0 && life < member.life) {
            return Some("it has booted");
        }
        let mut later = view.pauses.iter().filter(|p| p.since_s >= since_s);
        if later.any(|p| p.node.as_ref().is_none_or(|n| **n == *node)) {
            return Some("its fencing has been disabled");
        }
    }
    let is_later_off = |e: &HistoryEntry| {
        // The part of one device has a `/` in its intent, and may belong to a reboot.
        let is_whole_off = e.action == "off" && !e.intent.contains('/');
        is_whole_off && e.at >= since_s
    };
    let entries = history(node, peers, LIMIT).await;
    let is_off = entries.iter().any(is_later_off) || is_off_in_log(node, since_s, crmd).await;
    is_off.then_some("it has been switched off on purpose")
}

/// Whether the cluster has ordered an "off" since then. The daemon that carried it out may have restarted.
async fn is_off_in_log(node: &str, since_s: i64, crmd: &LocalConnector) -> bool {
    let target = Some(node.into());
    let answer = call(crmd, &Request::FenceHistory { target }).await;
    let Some(Response::FenceHistory(records)) = answer else {
        return false;
    };
    records
        .iter()
        .any(|r| r.action == "off" && r.at_s >= since_s)
}

/// Returns crmd's answer to a request, if it comes in time.
async fn call(crmd: &LocalConnector, request: &Request) -> Option<Response> {
    let calling = async {
        let call = CallRequest {
            request: serde_json::to_vec(request).ok()?,
            ..CallRequest::default()
        };
        let mut client = LocalClient::new(crmd.connect().await.ok()?);
        let reply = client.call(call).await.ok()?;
        serde_json::from_slice(&reply.into_inner().response).ok()
    };
    timeout(LIMIT, calling).await.ok()?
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
