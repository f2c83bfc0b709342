//! The member's side of a join.

use super::{addresses, digest, ports, wire};
use crate::{
    config::{Config, Member, Ports},
    identity::{self, Authority, Files, Named},
    log::{Throttle, one_line},
    members::Members,
    tls,
};
use proto::{
    PROTOCOL_VERSION,
    join::{
        JoinReply, JoinRequest, LeaveReply, LeaveRequest,
        join_server::{Join, JoinServer},
    },
};
use std::{net::IpAddr, sync::Arc};
use tonic::{Request, Response, Status};
use tracing::info;

/// Largest request. Anybody may send one, and a real one has about a kilobyte.
const REQUEST_BYTES: usize = 16 * 1024;

/// Longest log line about a refused request, in characters.
const LOGGED_CHARACTERS: usize = 500;

/// Why a token may be refused without asking the coordinator.
pub(super) const NOT_VALID: &str = "the join token is not valid: it was used already, was cancelled, or has expired by that \
     member's clock; create a new one with `systole cluster token`";

/// A node that presented a token and wants to become a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applicant {
    /// SHA-256 of the secret it presented, in hexadecimal.
    pub digest: String,
    /// Its name.
    pub node: String,
    /// SHA-256 of the public key it wants certified, in hexadecimal. A node that got no answer asks again with the same key.
    pub key: String,
    /// One address per link.
    pub addresses: Vec<IpAddr>,
    /// Its ports.
    pub ports: Ports,
    /// Whether it only votes and runs no resources.
    pub witness: bool,
}

/// The cluster's decision to admit a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admitted {
    /// The Raft id of the new member.
    pub raft_id: u64,
    /// All members, including the new one.
    pub members: Vec<Member>,
}

/// Decides on joins and removals: the cluster does, through `Request::Join` and `Request::RemoveMember`.
#[tonic::async_trait]
pub trait Admission: Send + Sync + 'static {
    /// Uses up the token and makes the node a member. The error is the reason why not, as text (token
    /// unknown, used, expired; name taken; no quorum).
    async fn admit(&self, applicant: Applicant) -> Result<Admitted, String>;

    /// Removes a member that has left cleanly. The error is the reason why not, as
    /// text.
    async fn remove(&self, named: &Named) -> Result<(), String>;
}

/// Serves the `join.Join` service.
pub struct JoinService {
    cluster_name: String,
    files: Files,
    members: Members,
    log: Throttle,
    version: String,
    feature_level: u32,
    admission: Arc<dyn Admission>,
}

impl JoinService {
    /// Creates the service for the node in `config`. `version` is the program's version, `feature_level` the lowest
    /// one that a newcomer must support. It must also support the one in the member list.
    #[must_use]
    pub fn new(
        config: &Config,
        version: &str,
        feature_level: u32,
        members: Members,
        admission: Arc<dyn Admission>,
    ) -> Self {
        Self {
            cluster_name: config.cluster.name.clone(),
            files: config.identity_files(),
            members,
            log: Throttle::default(),
            version: version.to_owned(),
            feature_level,
            admission,
        }
    }

    /// Returns the server for tonic's `add_service`.
    #[must_use]
    pub fn server(self) -> JoinServer<Self> {
        JoinServer::new(self).max_decoding_message_size(REQUEST_BYTES)
    }

    /// Decides on a request. Everything else is checked before the token is used up, because it works only once.
    async fn decide(&self, request: JoinRequest) -> Result<JoinReply, Status> {
        // First, so that a stranger costs no more than this and learns nothing.
        if !self.members.expects(&digest(&request.token)) {
            return Err(Status::permission_denied(NOT_VALID));
        }
        self.check_versions(&request)?;
        let authority = self.authority()?;
        let invalid = |reason: String| Status::invalid_argument(reason);
        let key = authority
            .key_of(&request.csr_pem, &request.node)
            .map_err(|e| invalid(e.to_string()))?;
        let node = request.node;
        let applicant = Applicant {
            digest: digest(&request.token),
            node: node.clone(),
            key,
            addresses: addresses(&request.addresses).map_err(invalid)?,
            ports: ports(request.ports).map_err(invalid)?,
            witness: request.witness,
        };
        if applicant.addresses.is_empty() {
            return Err(invalid("a node needs at least one address".to_owned()));
        }
        let admitted = self
            .admission
            .admit(applicant)
            .await
            .map_err(Status::permission_denied)?;
        let certificate_pem = authority
            .sign_member(&request.csr_pem, &node, admitted.raft_id)
            .map_err(|e| Status::internal(e.to_string()))?;
        let ca_key_pem = match request.witness
            || cib::remote::is_id(admitted.raft_id)
            || self.files.is_restricted()
        {
            true => String::new(),
            false => authority.key_pem(),
        };
        Ok(JoinReply {
            cluster_name: self.cluster_name.clone(),
            cluster_id: self.files.cluster_id.clone(),
            certificate_pem,
            ca_pem: authority.certificate_pem().to_owned(),
            raft_id: admitted.raft_id,
            members: admitted
                .members
                .into_iter()
                .map(wire::Member::from)
                .collect(),
            ca_key_pem,
        })
    }

    pub(super) fn check_versions(&self, request: &JoinRequest) -> Result<(), Status> {
        let (node, theirs) = (&request.node, &request.version);
        let (us, ours) = (&self.files.node, &self.version);
        if request.protocol != PROTOCOL_VERSION {
            let their_protocol = request.protocol;
            return Err(Status::failed_precondition(format!(
                "'{node}' has version {theirs} (protocol {their_protocol}), member '{us}' has version {ours} (protocol \
                 {PROTOCOL_VERSION}): install versions with the same protocol"
            )));
        }
        let level = request.feature_level;
        let required = self.feature_level.max(self.members.feature_level());
        if level < required {
            return Err(Status::failed_precondition(format!(
                "'{node}' has version {theirs} (feature level {level}), the cluster uses level {required} (member '{us}' has \
                 version {ours}): upgrade '{node}'"
            )));
        }
        Ok(())
    }

    fn authority(&self) -> Result<Authority, Status> {
        if self.files.identity()?.is_changing_authority() {
            return Err(Status::failed_precondition(
                "the cluster's CA is being renewed: wait for `systole cluster renew-keys --ca` to end, or run it again, then \
                 create a new token",
            ));
        }
        match Authority::load(&self.files.dir) {
            Ok(Some(authority)) => Ok(authority),
            Ok(None) => {
                let keeper = identity::keeper(&self.files.dir)
                    .map_or_else(String::new, |node| format!(" ('{node}')"));
                Err(Status::failed_precondition(format!(
                    "member '{}' does not have the cluster's CA key: join through another member, for example the one where \
                     the cluster was created{keeper}; `systole cluster ca-key` shows where it is",
                    self.files.node
                )))
            }
            Err(error) => Err(Status::internal(error.to_string())),
        }
    }
}

#[tonic::async_trait]
impl Join for JoinService {
    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinReply>, Status> {
        let remote = tls::peer(request.extensions())?.remote;
        let request = request.into_inner();
        let node = request.node.clone();
        match self.decide(request).await {
            Ok(reply) => {
                let id = reply.raft_id;
                info!(
                    "node '{node}' ({remote}) joined the cluster with Raft id {id}; start it there with `systole cluster start`"
                );
                Ok(Response::new(reply))
            }
            Err(status) => {
                let [node, reason] =
                    [&node, status.message()].map(|t| one_line(t, LOGGED_CHARACTERS));
                let from = remote.ip();
                self.log.warn(&format!(
                    "join from {from} refused, for node '{node}': {reason}"
                ));
                Err(status)
            }
        }
    }

    async fn leave(&self, request: Request<LeaveRequest>) -> Result<Response<LeaveReply>, Status> {
        let peer = tls::peer(request.extensions())?;
        let node = &peer.named.node;
        self.members.listed(&peer.named)?;
        match self.admission.remove(&peer.named).await {
            Ok(()) => {
                info!(
                    "node '{node}' ({}) has left and is no longer a member",
                    peer.remote
                );
                Ok(Response::new(LeaveReply {}))
            }
            Err(reason) => {
                let from = peer.remote.ip();
                self.log
                    .warn(&format!("node '{node}' ({from}) was not removed: {reason}"));
                Err(Status::failed_precondition(reason))
            }
        }
    }
}
