//! Finds out what has become of an order that an earlier coordinator gave, before it is carried out a second time. That node's
//! fencing daemon, or the one that it handed the order to, may have finished it, or still be at work. Another reset would hit the
//! target while it boots (safety.md, 23).

use crate::{peers::Peers, unfinished};
use proto::fencing::{FenceReply, HistoryEntry};
use std::time::Duration;
use stonithd_core::{Grade, HistoryState, Request};
use tokio::time::{Instant, sleep};

/// How long the other daemons may take to answer. The earlier coordinator's is often lost, and the failover waits meanwhile.
const LIMIT: Duration = Duration::from_secs(1);

const AGAIN: Duration = Duration::from_millis(200);

/// What the other daemons know of an order.
#[derive(Debug, PartialEq)]
enum Known {
    Succeeded(FenceReply),
    InProgress,
    Unproven,
}

/// Returns the success of an order on another node. Waits for one that is in progress, at most for the order's time-out.
pub(crate) async fn success(order: &Request, peers: &Peers) -> Option<FenceReply> {
    let until = Instant::now() + Duration::from_millis(order.timeout_ms);
    loop {
        let entries = unfinished::history(&order.target, peers, LIMIT).await;
        match known(order, &entries) {
            Known::Succeeded(reply) => {
                let (target, by) = (&order.target, &reply.by_node);
                tracing::info!(
                    "{target} is not fenced again: {by} has already carried out that order"
                );
                return Some(reply);
            }
            Known::InProgress if Instant::now() < until => sleep(AGAIN).await,
            Known::InProgress | Known::Unproven => return None,
        }
    }
}

fn known(order: &Request, entries: &[HistoryEntry]) -> Known {
    // The part of one device has a `/` in its intent. A result must not be committed while any daemon may still switch.
    let is_at_work = |e: &HistoryEntry| {
        e.state == HistoryState::Pending.name() && e.intent.split('/').next() == Some(&order.intent)
    };
    if entries.iter().any(is_at_work) {
        return Known::InProgress;
    }
    // An order that leaves out devices does not believe them.
    let is_believed = |device: &str| !order.device.split('!').any(|out| out == device);
    let success = entries.iter().find(|e| {
        (&e.intent, &e.action) == (&order.intent, &order.action)
            && Grade::from_name(&e.grade).is_some_and(Grade::may_be_repeated)
            && e.device.split(',').all(is_believed)
    });
    success.map_or(Known::Unproven, |entry| {
        Known::Succeeded(FenceReply {
            done: true,
            grade: entry.grade.clone(),
            device: entry.device.clone(),
            by_node: entry.by_node.clone(),
            ..FenceReply::default()
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order(device: &str) -> Request {
        Request {
            intent: "a-1-1:loss".to_owned(),
            target: "c".to_owned(),
            action: "reboot".to_owned(),
            device: device.to_owned(),
            ..Request::default()
        }
    }

    fn entry(intent: &str, action: &str, state: &str) -> HistoryEntry {
        let grade = if state == "done" { "verified-off" } else { "" };
        HistoryEntry {
            intent: intent.to_owned(),
            action: action.to_owned(),
            state: state.to_owned(),
            grade: grade.to_owned(),
            device: "pdu1,pdu2".to_owned(),
            by_node: "b".to_owned(),
            ..HistoryEntry::default()
        }
    }

    #[test]
    fn only_the_success_of_the_whole_order_is_taken() {
        let done = [entry("a-1-1:loss", "reboot", "done")];
        let Known::Succeeded(reply) = known(&order(""), &done) else {
            panic!("the success is not found");
        };
        assert_eq!((&*reply.grade, &*reply.by_node), ("verified-off", "b"));
        assert_eq!(known(&order("!pdu2"), &done), Known::Unproven);
        for other in [
            entry("a-1-1:loss", "reboot", "failed"),
            entry("a-1-1:loss/pdu1", "off", "done"),
            entry("a-1-2:loss", "reboot", "done"),
        ] {
            assert_eq!(known(&order(""), &[other]), Known::Unproven);
        }
    }

    #[test]
    fn the_acknowledgement_of_a_trusted_device_is_not_taken() {
        let mut done = entry("a-1-1:loss", "reboot", "done");
        done.grade = Grade::AcknowledgedTrusted.name().to_owned();
        assert_eq!(known(&order(""), &[done]), Known::Unproven);
    }

    #[test]
    fn an_order_or_a_part_of_it_that_is_in_progress_is_waited_for() {
        for intent in ["a-1-1:loss", "a-1-1:loss/pdu1"] {
            let entries = [
                entry("a-1-1:loss", "reboot", "done"),
                entry(intent, "off", "pending"),
            ];
            assert_eq!(known(&order(""), &entries[1..]), Known::InProgress);
            assert_eq!(known(&order(""), &entries), Known::InProgress);
        }
    }
}
