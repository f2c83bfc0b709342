//! Opens connections to other members, including the greeting.

use crate::sides::Sides;
use proto::peer::{Hello, peer_client::PeerClient};
use protocol::{
    calls::{Answer, ToMember},
    ids::RaftId,
    level::Level,
    member::Member,
};
use std::{net::IpAddr, sync::Arc, time::Duration};
use tokio::time::timeout;
use tonic::{
    Code, Request, Status,
    metadata::{AsciiMetadataValue, BinaryMetadataValue},
};
use transport::{
    calls, hello,
    members::{Members, NotAMember},
    tls::{ConnectError, Connection, Connector, Target},
};

/// The header of a greeting in which the caller names its addresses and ports: JSON of [`Member`].
const MEMBER_HEADER: &str = "systole-member-bin";

/// The header in which it names its [hardware](transport::hardware).
const HARDWARE_HEADER: &str = "systole-hardware";

/// Returns what the caller of a greeting says about its hardware.
pub(crate) fn hardware_of(greeting: &Request<Hello>) -> Option<String> {
    let value = greeting.metadata().get(HARDWARE_HEADER)?;
    Some(value.to_str().ok()?.to_owned())
}

/// Returns what the caller of a greeting says about itself, if that is usable.
pub(crate) fn caller_of(greeting: &Request<Hello>) -> Option<Member> {
    let json = greeting
        .metadata()
        .get_bin(MEMBER_HEADER)?
        .to_bytes()
        .ok()?;
    let member: Member = serde_json::from_slice(&json).ok()?;
    let is_address = |address: &String| address.parse::<IpAddr>().is_ok();
    (!member.addresses.is_empty() && member.addresses.iter().all(is_address)).then_some(member)
}

/// Everything needed to connect: this node's identity, and how long the greeting may take.
#[derive(Clone)]
pub(crate) struct Wire {
    connector: Arc<Connector>,
    hello: Arc<Hello>,
    own: BinaryMetadataValue,
    is_remote: bool,
    hardware: Option<AsciiMetadataValue>,
    members: Members,
    sides: Sides,
    greet_timeout: Duration,
}

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WireError {
    /// The member's address cannot be used.
    #[error("'{0}' is not an IP address")]
    Address(String),
    /// TCP or TLS failed.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The greeting took too long.
    #[error("the greeting was not answered within {0} ms")]
    Late(u128),
    /// The peer refused this node.
    #[error("the peer refused the connection: {0}")]
    RefusedUs(String),
    /// The peer does not accept this node as a member.
    #[error("the peer refused the connection: {0}")]
    Disowned(String),
    /// The peer's log is older than this member's certificate. It may be about to catch up.
    #[error("the peer refused the connection: {0}")]
    Unrecorded(String),
    /// The peer shows an older or a later key than this node's log has. One of them may be about to catch up. The number is the
    /// Raft id in its certificate.
    #[error("{0}")]
    OtherKey(NotAMember, Option<RaftId>),
    /// This node refused the peer.
    #[error(transparent)]
    RefusedIt(#[from] hello::Refusal),
    /// The peer is not a member.
    #[error(transparent)]
    NotAMember(#[from] NotAMember),
}

impl WireError {
    /// Returns whether one side refuses the other, which needs a person to fix.
    pub(crate) fn is_refusal(&self) -> bool {
        matches!(
            self,
            Self::RefusedUs(_)
                | Self::Disowned(_)
                | Self::Unrecorded(_)
                | Self::OtherKey(..)
                | Self::RefusedIt(_)
                | Self::NotAMember(_)
        )
    }
}

impl Wire {
    /// `hello`, `own` and `hardware` describe this node; `members` are the nodes it may talk to.
    pub(crate) fn new(
        connector: Connector,
        hello: Hello,
        own: &Member,
        hardware: Option<String>,
        members: Members,
        sides: Sides,
        greet_timeout: Duration,
    ) -> Self {
        Self {
            connector: Arc::new(connector),
            hello: Arc::new(hello),
            own: BinaryMetadataValue::from_bytes(&serde_json::to_vec(own).unwrap_or_default()),
            is_remote: cib::remote::is_id(own.raft_id),
            hardware: hardware.and_then(|text| text.parse().ok()),
            members,
            sides,
            greet_timeout,
        }
    }

    /// Connects to `node` at `address` and greets it.
    ///
    /// # Errors
    /// It cannot be reached, is another node, or one side refuses the other; the text names both values.
    pub(crate) async fn open(
        &self,
        node: &str,
        address: &str,
        port: u16,
    ) -> Result<Connection, WireError> {
        let connection = self.connect(node, address, port).await?;
        timeout(self.greet_timeout, self.greet(node, &connection))
            .await
            .map_err(|_| WireError::Late(self.greet_timeout.as_millis()))??;
        Ok(connection)
    }

    /// Only exchanges the reports about a takeover with a node, which need not be a member.
    pub(crate) async fn ask_side(self, member: Member, address: String) {
        if let Ok(connection) = self
            .connect(&member.node, &address, member.ports.crmd)
            .await
        {
            // The question is repeated anyway.
            let _ = timeout(self.greet_timeout, self.exchange_sides(&connection)).await;
        }
    }

    async fn connect(&self, node: &str, address: &str, port: u16) -> Result<Connection, WireError> {
        let ip: IpAddr = address
            .parse()
            .map_err(|_| WireError::Address(address.to_owned()))?;
        let target = Target {
            address: (ip, port).into(),
            node,
            from: None,
        };
        Ok(self.connector.connect(&target).await?)
    }

    /// Tells this node's side of a takeover, and passes the peer's on.
    async fn exchange_sides(&self, connection: &Connection) -> Result<(), Status> {
        let call = ToMember::ExchangeSides {
            report: self.sides.report(),
        };
        let answer = calls::call(connection.channel.clone(), &call).await?;
        if let Some(Answer::Side { report }) = answer {
            self.sides.hear(&connection.peer, report);
        }
        Ok(())
    }

    /// Waits until the node at the other end is no longer a member.
    pub(crate) async fn dismissed(&self, connection: &Connection) {
        self.members.dismissed(&connection.peer).await;
    }

    /// Returns whether an end of the connection has switched to a new key since it was opened.
    pub(crate) fn is_outdated(&self, connection: &Connection) -> bool {
        self.members.is_outdated(connection.ends())
    }

    /// Waits until [`Self::is_outdated`].
    pub(crate) async fn outdated(&self, connection: &Connection) {
        self.members.outdated(connection.ends()).await;
    }

    async fn greet(&self, node: &str, connection: &Connection) -> Result<(), WireError> {
        self.members.wait_for_list().await;
        let are_full = !self.is_remote && !connection.peer.is_remote();
        (self.members.check(&connection.peer)).map_err(|stranger| match stranger {
            NotAMember::Earlier(_) | NotAMember::Unrecorded(_) if are_full => {
                WireError::OtherKey(stranger, connection.peer.raft_id)
            }
            _ => stranger.into(),
        })?;
        let mut greeting = Request::new(Hello::clone(&self.hello));
        let headers = greeting.metadata_mut();
        headers.insert_bin(MEMBER_HEADER, self.own.clone());
        if let Some(hardware) = &self.hardware {
            headers.insert(HARDWARE_HEADER, hardware.clone());
        }
        // The core must know of a takeover before it learns that the peer refuses this node.
        let answer = match self.exchange_sides(connection).await {
            Ok(()) => {
                PeerClient::new(connection.channel.clone())
                    .greet(greeting)
                    .await
            }
            Err(status) => Err(status),
        };
        let theirs = answer.map_err(|status| self.refusal(&status))?.into_inner();
        let level = required_level(&self.members);
        Ok(hello::check(&self.hello, &theirs, node, level)?)
    }

    fn refusal(&self, status: &Status) -> WireError {
        let reason = status.message().to_owned();
        let unrecorded = NotAMember::Unrecorded(self.hello.node.clone()).to_string();
        match status.code() {
            Code::PermissionDenied => WireError::Disowned(reason),
            // A remote node would give up its place, although any member that is behind answers it so.
            _ if reason == unrecorded && !self.is_remote => WireError::Unrecorded(reason),
            _ => WireError::RefusedUs(reason),
        }
    }
}

/// The feature level that another node's program must support.
pub(crate) fn required_level(members: &Members) -> u32 {
    members.feature_level().max(Level::OLDEST_SERVED.number())
}

impl std::fmt::Debug for Wire {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Wire").field("hello", &self.hello).finish()
    }
}
