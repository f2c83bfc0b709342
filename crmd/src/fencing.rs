//! Asks this node's fencing daemon to carry out fencing whose intent is committed.

use crate::events::{Event, Events};
use cib::fencing::Action;
use crmd_core::input::{DeviceSays, FenceOutcome, Input};
use proto::fencing::{HistoryRequest, PowerRequest, fencing_client::FencingClient};
use protocol::{
    calls::{Answer, ToFencer},
    fencing::{FenceOrder, Grade},
    ids::NodeName,
};
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tonic::transport::Channel;
use transport::{
    calls,
    local::{LocalConnector, LocalError},
};

/// Extra time for the daemon's answer to arrive, beyond the order's own time-out.
const ANSWER_MARGIN: Duration = Duration::from_secs(2);

/// Pause between two questions whether the daemon is still working on an order.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// How long an order is waited for after the daemon has last said so.
const GOES_ON_MS: u64 = 5_000;

/// How long an unfencing waits for a fencing daemon that is not running. After a boot, this daemon may be ready first.
const STARTING: Duration = Duration::from_secs(10);

/// The pause between two attempts to reach a daemon that is starting.
const CONNECT_AGAIN: Duration = Duration::from_millis(100);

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

    /// Carries out an order without these devices. The outcome arrives as an event, at the latest when the order has timed
    /// out and the daemon no longer says that it works on it. `is_resumed`: an earlier coordinator may have given it too.
    pub(crate) fn execute(&self, order: FenceOrder, without: Vec<String>, is_resumed: bool) {
        let this = self.clone();
        process::spawn(async move {
            let intent = order.intent.clone();
            let outcome = tokio::select! {
                biased;
                outcome = this.ask(order.clone(), without, is_resumed) => outcome,
                waited = this.wait_for(&order) => failed(format!(
                    "the fencing daemon did not answer within {} ms",
                    waited.as_millis()
                )),
            };
            // A closed queue means that the daemon is stopping.
            let _ = this
                .events
                .send(Event::Input(Input::FenceDone { intent, outcome }));
        });
    }

    /// Returns how long it has waited, once the answer to an order is overdue. Only the daemon knows how many devices it has
    /// to try, and how long each may take.
    async fn wait_for(&self, order: &FenceOrder) -> Duration {
        let begun = Instant::now();
        let limit = Duration::from_millis(order.timeout_ms + order.delay_ms);
        let mut end = begun + limit + ANSWER_MARGIN;
        sleep(limit / 2).await;
        while let Ok(works) = timeout_at(end, self.works_on(&order.target)).await {
            if works == Some(true) {
                end = end.max(Instant::now() + Duration::from_millis(GOES_ON_MS));
                let _ = self.events.send(Event::Input(Input::FenceGoesOn {
                    intent: order.intent.clone(),
                    within_ms: 2 * GOES_ON_MS,
                }));
            }
            sleep_until(end.min(Instant::now() + ASK_AGAIN)).await;
            if Instant::now() >= end {
                break;
            }
        }
        begun.elapsed()
    }

    /// Whether the daemon has an operation against a node. An order may have joined one with another intent.
    async fn works_on(&self, target: &NodeName) -> Option<bool> {
        let mut client = FencingClient::new(self.connector.connect().await.ok()?);
        let target = target.to_string();
        let history = client.history(HistoryRequest { target }).await.ok()?;
        let entries = history.into_inner().entries;
        Some(entries.iter().any(|entry| entry.state == "pending"))
    }

    /// Asks whether a node has power. The answer arrives as an event; it is empty if there was none in time.
    pub(crate) fn ask_power(&self, peer: NodeName, in_doubt: bool, timeout_ms: u64) {
        let this = self.clone();
        process::spawn(async move {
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

    /// Only this node can unfence itself, so that waits for the daemon. Any other order fails at once, and so reaches another
    /// coordinator sooner.
    async fn connect_for(&self, order: &FenceOrder) -> Result<Channel, LocalError> {
        let waits = order.target == self.own && Action::of(&order.action) == Action::On;
        let until = Instant::now() + STARTING;
        loop {
            match self.connector.connect().await {
                Err(LocalError::NotRunning { .. }) if waits && Instant::now() < until => {
                    sleep(CONNECT_AGAIN).await;
                }
                result => return result,
            }
        }
    }

    async fn ask(&self, order: FenceOrder, without: Vec<String>, is_resumed: bool) -> FenceOutcome {
        let channel = match self.connect_for(&order).await {
            Ok(channel) => channel,
            Err(error) => {
                let reason = format!("{error}; is stonithd running on {}?", self.own);
                return FenceOutcome::Unreachable { reason };
            }
        };
        match calls::call(channel, &ToFencer::fence(order, without, is_resumed)).await {
            Ok(Some(answer)) => self.outcome(answer),
            Ok(None) => failed(calls::unknown().message().to_owned()),
            Err(status) => failed(status.message().to_owned()),
        }
    }

    fn outcome(&self, answer: Answer) -> FenceOutcome {
        let Answer::Fenced {
            grade: word,
            device,
            by,
            failures,
            ..
        } = answer
        else {
            return failed(format!("the fencing daemon answered {answer:?}"));
        };
        let Some(word) = word else {
            return failed(failures);
        };
        let Some(grade) = grade(&word) else {
            return failed(format!(
                "the fencing daemon confirmed with the unknown grade '{word}'"
            ));
        };
        let by = match by.as_str() {
            "" => self.own.clone(),
            node => node.into(),
        };
        FenceOutcome::Confirmed {
            grade,
            device,
            by,
            tried: failures,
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
