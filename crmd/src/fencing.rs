//! Asks this node's fencing daemon to carry out fencing whose intent is committed.

use crate::events::{Event, Events};
use crmd_core::{
    command::FenceOrder,
    entry::Grade,
    ids::NodeName,
    input::{DeviceSays, FenceOutcome, Input},
};
use proto::fencing::{FenceReply, FenceRequest, PowerRequest, fencing_client::FencingClient};
use std::time::Duration;
use tokio::time::timeout;
use transport::local::LocalConnector;

/// Extra time for the daemon's answer to arrive, beyond the order's own time-out.
const ANSWER_MARGIN: Duration = Duration::from_secs(2);

/// The client of this node's fencing daemon.
#[derive(Clone, Debug)]
pub(crate) struct Fencing {
    connector: LocalConnector,
    own: NodeName,
    events: Events,
}

impl Fencing {
    /// `own` is reported as the executing node if the daemon names none.
    pub(crate) fn new(connector: LocalConnector, own: NodeName, events: Events) -> Self {
        Self {
            connector,
            own,
            events,
        }
    }

    /// Carries out an order. The outcome arrives as an event, at the latest when the order times out.
    pub(crate) fn execute(&self, order: FenceOrder) {
        let this = self.clone();
        tokio::spawn(async move {
            let intent = order.intent.clone();
            let limit = Duration::from_millis(order.timeout_ms + order.delay_ms) + ANSWER_MARGIN;
            let outcome = match timeout(limit, this.ask(order)).await {
                Ok(outcome) => outcome,
                Err(_) => failed(format!(
                    "the fencing daemon did not answer within {} ms",
                    limit.as_millis()
                )),
            };
            // A closed queue means that the daemon is stopping.
            let _ = this
                .events
                .send(Event::Input(Input::FenceDone { intent, outcome }));
        });
    }

    /// Asks whether a node has power. The answer arrives as an event; it is empty if there was none in time.
    pub(crate) fn ask_power(&self, peer: NodeName, in_doubt: bool, timeout_ms: u64) {
        let this = self.clone();
        tokio::spawn(async move {
            let request = PowerRequest {
                target: peer.to_string(),
                timeout_ms,
                in_doubt,
            };
            let limit = Duration::from_millis(timeout_ms) + ANSWER_MARGIN;
            let answer = timeout(limit, this.power(request)).await;
            let said = answer.ok().flatten().unwrap_or_default();
            // A closed queue means that the daemon is stopping.
            let _ = this
                .events
                .send(Event::Input(Input::PowerSaid { peer, said }));
        });
    }

    async fn power(&self, request: PowerRequest) -> Option<Vec<DeviceSays>> {
        let channel = self.connector.connect().await.ok()?;
        let reply = FencingClient::new(channel).power(request).await.ok()?;
        let said = reply.into_inner().said.into_iter();
        let said = said.map(|s| DeviceSays {
            device: s.device,
            config_hash: s.setup,
            is_on: s.is_on,
        });
        Some(said.collect())
    }

    async fn ask(&self, order: FenceOrder) -> FenceOutcome {
        let channel = match self.connector.connect().await {
            Ok(channel) => channel,
            Err(error) => {
                let reason = format!("{error}; is stonithd running on {}?", self.own);
                return FenceOutcome::Unreachable { reason };
            }
        };
        let request = FenceRequest {
            intent: order.intent,
            target: order.target.to_string(),
            life_number: order.life_number,
            action: order.action,
            timeout_ms: order.timeout_ms,
            delay_ms: order.delay_ms,
            term: order.term,
            relayed: false,
            origin: order.origin,
            device: String::new(),
            at_once: order.at_once,
        };
        match FencingClient::new(channel).execute(request).await {
            Ok(reply) => self.outcome(reply.into_inner()),
            Err(status) => failed(status.message().to_owned()),
        }
    }

    fn outcome(&self, reply: FenceReply) -> FenceOutcome {
        if !reply.done {
            return failed(reply.reason);
        }
        let Some(grade) = grade(&reply.grade) else {
            return failed(format!(
                "the fencing daemon confirmed with the unknown grade '{}'",
                reply.grade
            ));
        };
        let by = match reply.by_node.as_str() {
            "" => self.own.clone(),
            node => node.into(),
        };
        FenceOutcome::Confirmed {
            grade,
            device: reply.device,
            by,
            tried: reply.reason,
        }
    }
}

fn failed(reason: String) -> FenceOutcome {
    FenceOutcome::Failed { reason }
}

/// Converts a grade from its name on the wire.
fn grade(word: &str) -> Option<Grade> {
    Some(match word {
        "verified-off" => Grade::VerifiedOff,
        "new-life" => Grade::NewLife,
        "acknowledged" => Grade::Acknowledged,
        "acknowledged-trusted" => Grade::AcknowledgedTrusted,
        "watchdog" | "watchdog-elapsed" => Grade::WatchdogElapsed,
        "asked" => Grade::Asked,
        "human" => Grade::Human,
        _ => return None,
    })
}
