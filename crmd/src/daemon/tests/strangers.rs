//! Membership is checked at every call: a real daemon, and callers with certificates of its cluster.

use super::*;
use crmd_core::message::Message;
use proto::{
    local::MembersRequest,
    peer::{Ack, Envelope, peer_client::PeerClient, raft_client::RaftClient},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};
use transport::{
    identity::Named,
    join::{JoinError, Joined, Newcomer, Token},
    tls::{Connection, Target},
};

impl Cluster {
    /// Creates an identity signed by the same authority; this alone does not make it a member.
    fn identity(&self, node: &str) -> Identity {
        let key = KeyRequest::new(node).unwrap();
        let certificate = self.authority.sign(&key.csr_pem, node).unwrap();
        let ca = self.authority.certificate_pem();
        key.identity(&certificate, ca).unwrap()
    }

    /// Starts the first member, which can admit others.
    async fn started(&self) -> Process {
        let config = self.founder();
        self.authority.save(&config.paths.identity_dir).unwrap();
        let founder = Process::start(&config);
        settled(std::slice::from_ref(&founder), 1).await;
        founder
    }
}

impl Process {
    async fn greeted_by(&self, caller: &Identity) -> Result<Connection, Status> {
        self.greeted_at(proto::FEATURE_LEVEL, caller).await
    }

    async fn greeted_at(&self, level: u32, caller: &Identity) -> Result<Connection, Status> {
        let target = Target {
            address: (self.config.node.addresses[0], self.config.ports.crmd).into(),
            node: &self.config.node.name,
            from: None,
        };
        let connector = Connector::new(caller, &self.config.timing).unwrap();
        let connection = connector.connect(&target).await.unwrap();
        let mut hello = hello(&self.config, &Life::default(), 1);
        hello.feature_level = level;
        hello.node.clone_from(&caller.named().node);
        let mut client = PeerClient::new(connection.channel.clone());
        client.greet(hello).await.map(|_| connection)
    }

    async fn refuses(&self, caller: &Identity, part: &str) {
        let refusal = self.greeted_by(caller).await.unwrap_err();
        assert_eq!(refusal.code(), Code::PermissionDenied, "{refusal}");
        assert!(refusal.message().contains(part), "{refusal}");
    }

    /// Asks as a member's join service does; `key` is empty if that service is of an older version.
    async fn takes_in(&self, address: IpAddr, named: &Named, key: &str) -> u64 {
        let digest = format!("{:064x}", rand::random::<u64>());
        let token = Request::MakeToken {
            digest: digest.clone(),
            valid_s: 60,
        };
        assert_eq!(self.call(token).await, Response::Done);
        let join = Request::Join {
            digest,
            key: key.to_owned(),
            node: named.node.as_str().into(),
            addresses: vec![address.to_string()],
            ports: protocol::member::Ports::default(),
            witness: false,
        };
        match self.call(join).await {
            Response::Joined { member, .. } => member.raft_id,
            other => panic!("{other:?}"),
        }
    }

    async fn removes(&self, node: &str) {
        let removed = self.call(Request::RemoveMember { node: node.into() });
        assert_eq!(removed.await, Response::Done);
    }

    /// Waits until the log has a member's key.
    async fn knows_key(&self, node: &str) -> String {
        let lists = self.client().await.members(MembersRequest {}).await;
        let mut lists = lists.unwrap().into_inner();
        let known = async {
            loop {
                let reply = lists.message().await.unwrap().unwrap();
                let mut list: transport::members::List =
                    serde_json::from_slice(&reply.list).unwrap();
                if let Some(key) = list.members.remove(node).and_then(|m| m.key) {
                    return key;
                }
            }
        };
        timeout(Duration::from_secs(10), known).await.unwrap()
    }
}

/// Sends messages to a member over one stream, which stays open.
struct Messages {
    sender: mpsc::Sender<Envelope>,
    acks: Streaming<Ack>,
}

impl Messages {
    async fn over(connection: &Connection) -> Self {
        let (sender, receiver) = mpsc::channel(1);
        let mut client = PeerClient::new(connection.channel.clone());
        let acks = client.deliver(ReceiverStream::new(receiver)).await.unwrap();
        Self {
            sender,
            acks: acks.into_inner(),
        }
    }

    async fn send(&mut self) -> Result<Option<Ack>, Status> {
        self.send_bytes(serde_json::to_vec(&Message::StatusPull).unwrap())
            .await
    }

    async fn send_bytes(&mut self, body: Vec<u8>) -> Result<Option<Ack>, Status> {
        let envelope = Envelope {
            body,
            ..Envelope::default()
        };
        self.sender.send(envelope).await.unwrap();
        self.acks.message().await
    }
}

#[tokio::test]
async fn the_last_member_refuses_a_stranger_of_the_same_authority() {
    let cluster = Cluster::new();
    let founder = cluster.started().await;
    founder
        .refuses(&cluster.identity("node9"), "not among the members")
        .await;
}

#[tokio::test]
async fn a_removed_node_is_refused_in_the_middle_of_a_stream_and_anew() {
    let cluster = Cluster::new();
    let founder = cluster.started().await;
    let node2 = cluster.identity("node2");
    let address = cluster.network.address(2);
    founder
        .takes_in(address, node2.named(), &node2.named().key)
        .await;
    let connection = founder.greeted_by(&node2).await.unwrap();
    let mut messages = Messages::over(&connection).await;
    assert_eq!(messages.send().await.unwrap(), Some(Ack { count: 1 }));

    founder.removes("node2").await;
    let refusal = messages.send().await.unwrap_err();
    assert_eq!(refusal.code(), Code::PermissionDenied, "{refusal}");
    let mut raft = RaftClient::new(connection.channel.clone());
    let refusal = raft
        .vote(proto::peer::RaftMessage::default())
        .await
        .unwrap_err();
    assert_eq!(refusal.code(), Code::PermissionDenied, "{refusal}");
    founder.refuses(&node2, "removed").await;
}

#[tokio::test]
async fn an_older_program_is_refused_and_an_unknown_message_of_a_later_one_is_skipped() {
    let cluster = Cluster::new();
    let founder = cluster.started().await;
    let node2 = cluster.identity("node2");
    let address = cluster.network.address(2);
    founder
        .takes_in(address, node2.named(), &node2.named().key)
        .await;
    let refusal = founder.greeted_at(1, &node2).await.unwrap_err();
    assert!(refusal.message().contains("upgrade 'node2'"), "{refusal}");

    let later = founder.greeted_at(proto::FEATURE_LEVEL + 1, &node2);
    let connection = later.await.unwrap();
    let mut messages = Messages::over(&connection).await;
    let skipped = messages.send_bytes(br#"{"OfALaterVersion":{}}"#.to_vec());
    assert_eq!(skipped.await.unwrap(), Some(Ack { count: 1 }));
    assert_eq!(messages.send().await.unwrap(), Some(Ack { count: 2 }));
}

#[tokio::test]
async fn a_reinstalled_node_is_a_member_and_its_old_certificate_is_not() {
    let cluster = Cluster::new();
    let founder = cluster.started().await;
    let (old, new) = (cluster.identity("node2"), cluster.identity("node2"));
    let address = cluster.network.address(2);
    let first = founder
        .takes_in(address, old.named(), &old.named().key)
        .await;
    founder.greeted_by(&old).await.unwrap();
    founder.removes("node2").await;
    let second = founder
        .takes_in(address, new.named(), &new.named().key)
        .await;
    assert_eq!((first, second), (2, 3));
    founder.greeted_by(&new).await.unwrap();
    founder.refuses(&old, "earlier membership").await;
}

/// Members from before keys were recorded report theirs by themselves; after that only this key is accepted.
#[tokio::test]
async fn a_member_of_an_older_cluster_becomes_known_by_its_key() {
    let cluster = Cluster::new();
    let founder = cluster.started().await;
    let own = Identity::load(&founder.config.paths.identity_dir, "node1", "c1").unwrap();
    assert_eq!(founder.knows_key("node1").await, own.named().key);

    let mut config = cluster.config(2);
    let node2 = Identity::load(&config.paths.identity_dir, "node2", "c1").unwrap();
    config.node.raft_id = founder
        .takes_in(config.node.addresses[0], node2.named(), "")
        .await;
    let other = cluster.identity("node2");
    founder.greeted_by(&other).await.unwrap();
    let _second = Process::start(&config);
    assert_eq!(founder.knows_key("node2").await, node2.named().key);
    founder.greeted_by(&node2).await.unwrap();
    founder.refuses(&other, "earlier membership").await;
}

#[tokio::test]
async fn a_used_token_gives_no_second_certificate() {
    let cluster = Cluster::new();
    let founder = cluster.started().await;
    let token = Token::generate(&cluster.authority.fingerprint(), "test");
    let made = Request::MakeToken {
        digest: token.digest(),
        valid_s: 60,
    };
    assert_eq!(founder.call(made).await, Response::Done);
    let Err(JoinError::Refused(reason)) = joins_at(1, &founder, &token).await else {
        panic!("an older program has joined a new cluster");
    };
    assert!(reason.contains("upgrade 'node2'"), "{reason}");
    let first = joins(&founder, &token).await.unwrap();
    assert_eq!(first.raft_id, 2);
    let Err(JoinError::Refused(reason)) = joins(&founder, &token).await else {
        panic!("a second certificate for the same name");
    };
    assert!(reason.contains("used already"), "{reason}");
}

async fn joins(member: &Process, token: &Token) -> Result<Joined, JoinError> {
    joins_at(proto::FEATURE_LEVEL, member, token).await
}

async fn joins_at(
    feature_level: u32,
    member: &Process,
    token: &Token,
) -> Result<Joined, JoinError> {
    let newcomer = Newcomer {
        node: "node2".to_owned(),
        addresses: vec!["127.0.0.1".parse().unwrap()],
        ports: transport::config::Ports::default(),
        version: VERSION.to_owned(),
        feature_level,
        witness: false,
    };
    let door = (member.config.node.addresses[0], member.config.ports.join);
    transport::join::join(door.into(), token, &newcomer, &member.config.timing).await
}
