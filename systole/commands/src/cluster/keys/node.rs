//! Calls to the `Keys` service of one member.

use crate::cluster::{Failure, call};
use proto::join::{
    FinishRequest, InstallRequest, KeepAuthorityRequest, LookReply, LookRequest, PrepareReply,
    PrepareRequest, keys_client::KeysClient,
};
use protocol::{member::Keys, view::MemberView};
use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};
use tonic::{Response, Status, transport::Channel};
use transport::{
    config::Config,
    identity::Named,
    members::{List, Members},
    tls::{Connection, Connector, Target},
};

/// How long a member that is online is asked, and the pause between two attempts.
const CATCH_UP: Duration = Duration::from_secs(5);
const AGAIN: Duration = Duration::from_millis(100);

/// A member that answers, as it was at the start of the command.
pub(super) struct Node {
    pub(super) name: String,
    pub(super) raft_id: u64,
    /// It is a witness or a remote node, and so never has the key of the CA.
    pub(super) is_keyless: bool,
    /// Its keys in the log.
    pub(super) keys: Option<Keys>,
    /// What it presents.
    pub(super) in_use: Named,
    pub(super) has_authority_key: bool,
    pub(super) is_restricted: bool,
    pub(super) is_changing_authority: bool,
    addresses: Vec<SocketAddr>,
    connector: Connector,
    config: Config,
}

impl Node {
    pub(super) async fn reach(config: &Config, member: &MemberView) -> Result<Self, Failure> {
        let addresses = member.addresses.iter().filter_map(|a| a.parse().ok());
        let node = Self {
            name: member.node.to_string(),
            raft_id: member.raft_id,
            is_keyless: member.witness || member.is_remote(),
            keys: None,
            in_use: Named::default(),
            has_authority_key: false,
            is_restricted: false,
            is_changing_authority: false,
            addresses: addresses
                .map(|ip| SocketAddr::new(ip, member.ports.join))
                .collect(),
            connector: Connector::new(&config.identity_files().identity()?, &config.timing)?,
            config: config.clone(),
        };
        // A member that has just come online refuses a key that was renewed in its absence, until it has applied the log.
        let until = Instant::now() + CATCH_UP;
        let look = loop {
            match node.look().await {
                Err(_) if member.state == "online" && Instant::now() < until => sleep(AGAIN).await,
                look => break look?,
            }
        };
        Ok(Self {
            in_use: node.connect().await?.peer,
            keys: keys_in(&serde_json::from_slice(&look.list)?, &node.name),
            has_authority_key: look.has_authority_key,
            is_restricted: look.is_restricted,
            is_changing_authority: look.is_changing_authority,
            ..node
        })
    }

    /// Returns the members as this one knows them now.
    pub(super) async fn list(&self) -> Result<List, Failure> {
        Ok(serde_json::from_slice(&self.look().await?.list)?)
    }

    async fn look(&self) -> Result<LookReply, Failure> {
        self.ask(async |mut c| c.look(LookRequest {}).await).await
    }

    pub(super) async fn prepare(&self, ca_pem: &str) -> Result<PrepareReply, Failure> {
        let ca_pem = ca_pem.to_owned();
        self.ask(async |mut c| c.prepare(PrepareRequest { ca_pem }).await)
            .await
    }

    pub(super) async fn install(&self, certificate_pem: &str) -> Result<(), Failure> {
        let certificate_pem = certificate_pem.to_owned();
        let request = InstallRequest { certificate_pem };
        self.ask(async |mut c| c.install(request).await)
            .await
            .map(drop)
    }

    pub(super) async fn delete_authority_key(&self, is_restricted: bool) -> Result<(), Failure> {
        self.keep_authority("", is_restricted).await
    }

    pub(super) async fn keep_authority(
        &self,
        key_pem: &str,
        is_restricted: bool,
    ) -> Result<(), Failure> {
        let key_pem = key_pem.to_owned();
        let request = KeepAuthorityRequest {
            key_pem,
            is_restricted,
        };
        self.ask(async |mut c| c.keep_authority(request).await)
            .await
            .map(drop)
    }

    pub(super) async fn finish(&self, authority_too: bool) -> Result<(), Failure> {
        let request = FinishRequest { authority_too };
        self.ask(async |mut c| c.finish(request).await)
            .await
            .map(drop)
    }

    /// Every call has a connection of its own, because the keys of both ends change on the way.
    async fn ask<T>(
        &self,
        call: impl AsyncFnOnce(KeysClient<Channel>) -> Result<Response<T>, Status>,
    ) -> Result<T, Failure> {
        let (name, limit) = (
            &self.name,
            Duration::from_millis(self.config.timing.join_timeout_ms),
        );
        let connection = self.connect().await.map_err(|e| format!("{name}: {e}"))?;
        let client = KeysClient::new(connection.channel);
        match timeout(limit, call(client)).await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(format!("{name}: {}", status.message()).into()),
            Err(_) => Err(format!("{name}: no answer within {} s", limit.as_secs()).into()),
        }
    }

    async fn connect(&self) -> Result<Connection, Failure> {
        let members = Members::new(List::default());
        members.learn(call::members(&self.config).await?);
        let mut reasons = Vec::new();
        for address in &self.addresses {
            let target = Target {
                address: *address,
                node: &self.name,
                from: None,
            };
            match self.connector.connect(&target).await {
                // The answers decide who gets a certificate and the CA's key, so a name is not enough.
                Ok(connection) => match members.listed(&connection.peer) {
                    Ok(_) => return Ok(connection),
                    Err(status) => reasons.push(status.message().to_owned()),
                },
                Err(error) => reasons.push(error.to_string()),
            }
        }
        Err(reasons.join("; ").into())
    }
}

pub(super) fn keys_in(list: &List, node: &str) -> Option<Keys> {
    let member = list.members.get(node)?;
    Some(Keys {
        key: member.key.clone()?,
        other: member.other_key.clone(),
        generation: member.generation,
    })
}
