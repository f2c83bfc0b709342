//! The side of a node without a cluster: it asks a listed node, and both prove that they have the key.
//!
//! The question is valid only for the TLS key of the node that is asked, and the answer only for that question. So a machine
//! in between can use neither.

use super::{Listed, Plan};
use crate::{
    config::{Ports, Timing},
    hardware::Boot,
    identity::hex,
    join::Token,
    tls::{ConnectError, unverified_channel},
};
use proto::join::formation_client::FormationClient;
use serde::{Deserialize, Serialize};
use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};
use tokio::time::timeout;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Question {
    pub(super) cluster: String,
    pub(super) node: String,
    nonce: String,
    /// The asker's boot, unless a daemon has run in it.
    pub(super) boot: Option<Boot>,
    /// The number of nodes in its list.
    pub(super) listed_nodes: usize,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Answer {
    /// This node of a list with this summary has no cluster.
    NoCluster {
        node: String,
        list: String,
    },
    Token(String),
    Refusal(String),
}

/// What has come of a question.
#[derive(Debug)]
pub enum Reply {
    /// The node has no cluster, and the same node list.
    NoCluster,
    /// It is a member, and lets this node join at this address.
    Invited(SocketAddr, Token),
    /// Anything else. The node may have a cluster.
    Unknown(String),
}

/// Asks a listed node on each link until it answers. This node is called `node`, and has these addresses.
pub async fn ask(
    plan: &Plan,
    asked: &Listed,
    node: &str,
    own: &[IpAddr],
    timing: &Timing,
) -> Reply {
    let addresses = match asked.addresses() {
        Ok(addresses) => addresses,
        Err(reason) => return Reply::Unknown(reason),
    };
    let mut reasons = Vec::new();
    for (address, from) in addresses.into_iter().zip(own) {
        let address = SocketAddr::new(address, Ports::default().join);
        match answer(plan, address, node, *from, timing).await {
            Ok(answer) => return reply(answer, plan, asked, address),
            Err(reason) => reasons.push(reason),
        }
    }
    reasons.dedup();
    Reply::Unknown(reasons.join(", "))
}

async fn answer(
    plan: &Plan,
    address: SocketAddr,
    node: &str,
    from: IpAddr,
    timing: &Timing,
) -> Result<Answer, String> {
    let connected = unverified_channel(address, from, timing).await;
    let (channel, server) = connected.map_err(|error| match error {
        ConnectError::Refused { .. } => "it has not been started".to_owned(),
        ConnectError::MembersOnly { .. } => "it is in a cluster, and has no authkey".to_owned(),
        ConnectError::Silent { .. } => {
            format!("no answer from {address}: is it up, and is that TCP port open?")
        }
        other => other.to_string(),
    })?;
    let question = Question {
        cluster: plan.list.cluster.clone(),
        node: node.to_owned(),
        nonce: hex(&rand::random::<[u8; 16]>()),
        boot: Boot::unused(&plan.run_dir),
        listed_nodes: plan.list.nodes.len(),
    };
    let question = plan.key.seal(server.key.as_bytes(), &question);
    let mut client = FormationClient::new(channel);
    let limit = Duration::from_millis(timing.join_timeout_ms);
    let answer = timeout(limit, client.ask(question.clone())).await;
    let answer = answer.map_err(|_| "it has not answered in time")?;
    let answer = answer.map_err(|status| status.message().to_owned())?;
    let answer = plan.key.open(&question.proof, answer.get_ref());
    answer.ok_or_else(|| "its answer does not prove that it has the authkey".to_owned())
}

fn reply(answer: Answer, plan: &Plan, asked: &Listed, address: SocketAddr) -> Reply {
    let own = plan.list.summary();
    match answer {
        Answer::NoCluster { list, .. } if list != own => Reply::Unknown(format!(
            "its corosync.conf describes {list}, and this node's {own}: make them the same"
        )),
        Answer::NoCluster { node, .. } if node != asked.to_string() => {
            Reply::Unknown(format!("{node} answers at its address"))
        }
        Answer::NoCluster { .. } => Reply::NoCluster,
        Answer::Token(token) => match token.parse() {
            Ok(token) => Reply::Invited(address, token),
            Err(error) => Reply::Unknown(error.to_string()),
        },
        Answer::Refusal(reason) => Reply::Unknown(reason),
    }
}
