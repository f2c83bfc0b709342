//! The tools' client of the fencing daemon: one blocking call at a time over its Unix socket.

use crate::daemon::{DaemonError, require_full_member};
use cib::routes::{Attempt, Outcome};
use proto::fencing::{
    AskRequest, CanRequest, CheckRequest, Device, DevicesRequest, FenceReply, HistoryRequest,
    KeepRequest, Kept, Lookout, Machine, MonitorRequest, RegisterRequest, RouteRequest,
    SurveyRequest, fencing_client::FencingClient,
};
use protocol::calls::{Answer, ToFencer};
use std::{collections::BTreeMap, time::Duration};
use tokio::{runtime::Runtime, time::timeout};
use tonic::{Status, transport::Channel};
use transport::{
    calls,
    config::{self, Config},
};

/// The time limit for answers that need no device.
pub const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// The time limit for all nodes to examine themselves or to write a file.
const FILE_LIMIT: Duration = Duration::from_secs(60);

/// A connection to the fencing daemon of this node.
pub struct Fencing {
    /// This node.
    node: String,
    runtime: Runtime,
    channel: Channel,
    client: FencingClient<Channel>,
}

impl Fencing {
    /// Connects to the daemon that the configuration file names.
    pub fn connect() -> Result<Self, DaemonError> {
        let config = Config::load(&config::path(None))?;
        require_full_member(&config)?;
        let runtime = runtime()?;
        let channel = runtime.block_on(transport::local::connect(
            &config.paths.stonithd_socket(),
            config.timing.local_connect_timeout_ms,
        ))?;
        let client = FencingClient::new(channel.clone());
        Ok(Self {
            node: config.node.name,
            runtime,
            channel,
            client,
        })
    }

    /// Returns the devices of the configuration, and those that were registered.
    pub fn devices(&mut self) -> Result<Vec<Device>, DaemonError> {
        let answer = self
            .client
            .devices(limited(DevicesRequest {}, ANSWER_LIMIT));
        let answer = self.runtime.block_on(answer).map_err(DaemonError::Status)?;
        Ok(answer.into_inner().devices)
    }

    /// Adds or removes a device or a level on this node only.
    pub fn register(&mut self, request: RegisterRequest) -> Result<(), DaemonError> {
        let answer = self.client.register(limited(request, ANSWER_LIMIT));
        let answer = self.runtime.block_on(answer);
        answer.map(drop).map_err(DaemonError::Status)
    }

    /// Changes credentials of a configured device on this node only. An empty value removes its parameter.
    pub fn correct_credentials(
        &mut self,
        device: &str,
        changes: BTreeMap<String, String>,
    ) -> Result<(), DaemonError> {
        let call = ToFencer::CorrectCredentials {
            device: device.to_owned(),
            changes,
        };
        self.call(&call, ANSWER_LIMIT).map(drop)
    }

    fn call(&self, call: &ToFencer, limit: Duration) -> Result<Answer, DaemonError> {
        let calling = calls::call(self.channel.clone(), call);
        let answer = self
            .runtime
            .block_on(async { timeout(limit, calling).await });
        let late = |_| Err(Status::deadline_exceeded("stonithd did not answer in time"));
        let answer = answer.unwrap_or_else(late).map_err(DaemonError::Status)?;
        answer.ok_or_else(|| DaemonError::Status(calls::unknown()))
    }

    fn can(&mut self, target: &str) -> Result<Vec<Device>, DaemonError> {
        let request = CanRequest {
            target: target.to_owned(),
            action: "off".to_owned(),
        };
        let answer = self.client.can(limited(request, ANSWER_LIMIT));
        let answer = self.runtime.block_on(answer).map_err(DaemonError::Status)?;
        Ok(answer.into_inner().devices)
    }

    /// The devices that can fence a node, from any node. The daemon lists only devices used here, and none for its own
    /// node. For the others, the configured targets decide.
    pub fn devices_for(&mut self, target: &str) -> Result<Vec<String>, DaemonError> {
        let here = self.can(target)?;
        let is_own = self.node.eq_ignore_ascii_case(target);
        let can = |device: &Device| {
            here.iter().any(|d| d.id == device.id) || is_for(device, target, is_own)
        };
        let devices = self.devices()?.into_iter();
        Ok(devices.filter(can).map(|d| d.id).collect())
    }

    /// Returns what this node knows of the fencing of a node, or of all if `target` is empty.
    pub fn history(
        &mut self,
        target: String,
    ) -> Result<Vec<proto::fencing::HistoryEntry>, DaemonError> {
        let answer = self
            .client
            .history(limited(HistoryRequest { target }, ANSWER_LIMIT));
        let answer = self.runtime.block_on(answer).map_err(DaemonError::Status)?;
        Ok(answer.into_inner().entries)
    }

    /// Checks a device. Returns what is wrong with it, if anything.
    pub fn monitor(
        &mut self,
        device: &str,
        timeout_ms: u64,
    ) -> Result<Option<String>, DaemonError> {
        let limit = Duration::from_millis(timeout_ms) + ANSWER_LIMIT;
        let request = MonitorRequest {
            device: device.to_owned(),
            timeout_ms,
        };
        let answer = self.client.monitor(limited(request, limit));
        let answer = self.runtime.block_on(answer).map_err(DaemonError::Status)?;
        let reply = answer.into_inner();
        Ok((!reply.ok).then_some(reply.reason))
    }

    /// Lets every member check whether its devices can fence these nodes.
    pub fn check(&mut self, request: CheckRequest) -> Result<Vec<Lookout>, DaemonError> {
        let answer = self.client.check(tonic::Request::new(request));
        let answer = self.runtime.block_on(answer).map_err(DaemonError::Status)?;
        Ok(answer.into_inner().nodes)
    }

    /// Finds out what kind of machines these nodes are.
    pub fn survey(&mut self, nodes: Vec<String>) -> Result<Vec<Machine>, DaemonError> {
        let answer = self
            .client
            .survey(limited(SurveyRequest { nodes }, FILE_LIMIT));
        let answer = self.runtime.block_on(answer).map_err(DaemonError::Status)?;
        Ok(answer.into_inner().nodes)
    }

    /// Stores a secret in a file on several nodes, or deletes it.
    pub fn keep(&mut self, request: KeepRequest) -> Result<Vec<Kept>, DaemonError> {
        let answer = self.client.keep(limited(request, FILE_LIMIT));
        let answer = self.runtime.block_on(answer).map_err(DaemonError::Status)?;
        Ok(answer.into_inner().nodes)
    }

    /// Routes a failover address, if requested. Returns the server to which it is routed then.
    pub fn route(&mut self, request: RouteRequest) -> Result<String, DaemonError> {
        let limit = Duration::from_millis(request.timeout_ms) + ANSWER_LIMIT;
        let answer = self.client.route(limited(request, limit));
        let answer = self.runtime.block_on(answer).map_err(DaemonError::Status)?;
        Ok(answer.into_inner().server)
    }

    /// Makes one attempt to look a route up or to change it, with the login of this device or of any.
    ///
    /// # Errors
    /// The daemon does not answer, or has no such device.
    pub fn try_route(
        &mut self,
        device: &str,
        attempt: &Attempt,
        limit: Duration,
    ) -> Result<Outcome, DaemonError> {
        let timeout_ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
        let call = ToFencer::Route {
            device: device.to_owned(),
            attempt: attempt.clone(),
            timeout_ms,
        };
        match self.call(&call, limit + ANSWER_LIMIT)? {
            Answer::Routed { outcome } => Ok(outcome),
            other => Err(DaemonError::Answer(format!("{other:?}"))),
        }
    }

    /// Orders a fencing action and waits for its result. The time-out is that of each device, so this waits for as long as the
    /// daemon shows that it does not hang.
    pub fn ask(&mut self, ask: AskRequest) -> Result<FenceReply, DaemonError> {
        let patience = Duration::from_millis(ask.timeout_ms) + ANSWER_LIMIT;
        let mut client = self.client.clone();
        let mut answer = std::pin::pin!(client.ask(ask));
        loop {
            let waiting = async { tokio::time::timeout(patience, &mut answer).await };
            if let Ok(answer) = self.runtime.block_on(waiting) {
                return Ok(answer.map_err(DaemonError::Status)?.into_inner());
            }
            self.devices()?;
        }
    }
}

/// Nodes that cannot be fenced, or for which fencing proves too little.
#[derive(Debug, Default)]
pub struct Unfenceable {
    /// No device can power them off.
    pub out_of_reach: Vec<String>,
    /// Their devices cannot prove that they are off: they only accept commands, or ask the node itself.
    pub unproven: Vec<String>,
    /// Their devices are trusted, but do not report them off: that is not enough without a majority.
    pub only_trusted: Vec<String>,
}

/// Returns which of these nodes cannot be fenced, according to the fencing daemon of this node.
///
/// # Errors
/// It does not answer.
pub fn unfenceable(nodes: &[&str]) -> Result<Unfenceable, DaemonError> {
    let mut fencing = Fencing::connect()?;
    let mut found = Unfenceable::default();
    for node in nodes {
        let devices = fencing.can(node)?;
        if devices.is_empty() {
            found.out_of_reach.push((*node).to_owned());
        } else if !devices.iter().any(|d| d.proves_down) {
            found.unproven.push((*node).to_owned());
        } else if !devices.iter().any(|d| d.proves_off) {
            found.only_trusted.push((*node).to_owned());
        }
    }
    Ok(found)
}

/// Whether a device is configured for a node. A device without configured targets may be for any node. Only the daemon knows
/// that for other nodes; for its own it never says so, so it is assumed.
fn is_for(device: &Device, target: &str, is_own: bool) -> bool {
    let mut targets = device.targets.iter();
    targets.any(|t| t.eq_ignore_ascii_case(target)) || (is_own && device.targets.is_empty())
}

fn limited<T>(message: T, limit: Duration) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.set_timeout(limit);
    request
}

/// Returns a runtime for calls on this thread.
pub fn runtime() -> Result<Runtime, DaemonError> {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(DaemonError::Start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_that_fences_this_node_is_listed_on_it() {
        let device = |targets: &[&str]| Device {
            targets: targets.iter().map(|t| (*t).to_owned()).collect(),
            ..Device::default()
        };
        assert!(is_for(&device(&["alpha", "beta"]), "Alpha", true));
        assert!(!is_for(&device(&["beta"]), "alpha", true));
        assert!(is_for(&device(&[]), "alpha", true));
        assert!(!is_for(&device(&[]), "beta", false));
    }
}
