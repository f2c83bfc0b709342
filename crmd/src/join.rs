//! Admits new members: the join service of `transport` calls this, and the coordinator decides. Also converts the
//! member list from the log to `transport`'s types.

use crate::{
    audit_trail::{AuditTrail, describe},
    calls::Calls,
    events::Event,
};
use crmd_core::{Successor, state::Replicated};
use protocol::{
    member::{Member as CoreMember, Ports as CorePorts},
    request::{Request, Response},
};
use std::time::Duration;
use tokio::sync::oneshot;
use transport::{
    config::{Member, Ports},
    corosync::Tokens,
    identity::Named,
    join::{Admission, Admitted, Applicant},
    members::{self, List, Members},
};

/// Pause before sending a key again that the cluster did not record.
const TELL_AGAIN: Duration = Duration::from_secs(10);

/// Passes requests to join and leave on to the core.
#[derive(Debug)]
pub(crate) struct Admissions {
    calls: Calls,
    audit_trail: AuditTrail,
}

impl Admissions {
    /// Uses these calls to the core.
    pub(crate) fn new(calls: Calls) -> Self {
        let audit_trail = AuditTrail::new(calls.clone());
        Self { calls, audit_trail }
    }

    /// Passes on the request of another machine, and records the outcome.
    async fn call(&self, request: Request) -> Result<Response, String> {
        let what = describe(&request, false);
        let answer = self.calls.call(request, None).await;
        let answer = answer.map_err(|status| status.message().to_owned())?;
        self.audit_trail.answered("another machine/", what, &answer);
        Ok(answer)
    }
}

#[tonic::async_trait]
impl Admission for Admissions {
    async fn remove(&self, named: &Named) -> Result<(), String> {
        let node = named.node.as_str().into();
        match self.call(Request::RemoveMember { node }).await? {
            Response::Refused(refusal) => Err(refusal.text),
            _ => Ok(()),
        }
    }

    async fn admit(&self, applicant: Applicant) -> Result<Admitted, String> {
        let request = Request::Join {
            digest: applicant.digest,
            key: applicant.key,
            node: applicant.node.as_str().into(),
            addresses: applicant
                .addresses
                .iter()
                .map(ToString::to_string)
                .collect(),
            ports: to_core(applicant.ports),
            witness: applicant.witness,
        };
        match self.call(request).await? {
            Response::Joined {
                member, members, ..
            } => Ok(Admitted {
                raft_id: member.raft_id,
                members: members.iter().map(from_core).collect::<Result<_, _>>()?,
            }),
            Response::Refused(refusal) => Err(refusal.text),
            other => Err(format!("unexpected answer: {other:?}")),
        }
    }
}

#[tonic::async_trait]
impl Tokens for Admissions {
    async fn make_room(
        &self,
        node: &str,
        is_rebooted_hardware: bool,
        listed_nodes: usize,
    ) -> Result<(), String> {
        let successor = Successor::new(node.into(), is_rebooted_hardware, listed_nodes);
        let (reply, answer) = oneshot::channel();
        // If the queue is closed, so is the channel for the answer.
        let _ = self.calls.send(Event::Successor { successor, reply });
        answer.await.map_err(|_| "it is stopping")?
    }

    async fn record(&self, digest: String, valid: Duration) -> Result<(), String> {
        let valid_s = valid.as_secs();
        match self.call(Request::MakeToken { digest, valid_s }).await? {
            Response::Refused(refusal) => Err(refusal.text),
            _ => Ok(()),
        }
    }
}

/// Returns the member list according to the log. For `is_current`, see [`List::is_current`].
pub(crate) fn members(state: &Replicated, is_current: bool) -> List {
    let members = state.members.iter().map(|(name, state_of)| {
        let member = &state_of.member;
        let addresses = member.addresses.iter().filter_map(|a| a.parse().ok());
        let keys = state.keys_of(name);
        let entry = members::Member {
            raft_id: member.raft_id,
            generation: keys.as_ref().map_or(0, |keys| keys.generation),
            other_key: keys.as_ref().and_then(|keys| keys.other.clone()),
            key: keys.map(|keys| keys.key),
            witness: state.witnesses.contains(&member.raft_id),
            addresses: addresses.collect(),
            ports: from_core_ports(member.ports),
        };
        (name.to_string(), entry)
    });
    List {
        members: members.collect(),
        last_raft_id: state.last_raft_id,
        tokens: state
            .tokens
            .iter()
            .map(|(digest, t)| (digest.clone(), t.expires_s))
            .collect(),
        is_current,
        feature_level: state.level().number(),
    }
}

/// Sends this node's key to the cluster if the log does not have it: because this node created the cluster, or
/// joined it before keys were recorded.
pub(crate) async fn tell_key(named: Named, members: Members, calls: Calls) {
    let mut lists = members.lists();
    let unknown = |list: &Option<List>| {
        let own = list.as_ref().and_then(|l| l.members.get(&named.node));
        own.is_some_and(|m| m.key.is_none())
    };
    while lists.wait_for(unknown).await.is_ok() {
        let request = Request::Join {
            digest: String::new(),
            key: named.key.clone(),
            node: named.node.as_str().into(),
            addresses: Vec::new(),
            ports: CorePorts::default(),
            witness: false,
        };
        let answer = calls.call(request, None).await;
        tracing::debug!(?answer, "told the cluster this node's key");
        let known = lists.wait_for(|list| !unknown(list));
        // A time-out: send it again. An error: the daemon is stopping.
        let _ = tokio::time::timeout(TELL_AGAIN, known).await;
    }
}

pub(crate) fn to_core(ports: Ports) -> CorePorts {
    CorePorts {
        crmd: ports.crmd,
        stonithd: ports.stonithd,
        join: ports.join,
        witness: ports.witness,
    }
}

fn from_core(member: &CoreMember) -> Result<Member, String> {
    let addresses = member.addresses.iter().map(|a| {
        a.parse()
            .map_err(|_| format!("'{a}' of {} is not an address", member.node))
    });
    Ok(Member {
        node: member.node.to_string(),
        raft_id: member.raft_id,
        addresses: addresses.collect::<Result<_, _>>()?,
        ports: from_core_ports(member.ports),
    })
}

fn from_core_ports(ports: CorePorts) -> Ports {
    Ports {
        crmd: ports.crmd,
        stonithd: ports.stonithd,
        join: ports.join,
        witness: ports.witness,
    }
}
