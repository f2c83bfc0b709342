//! Asks members for their lists, on behalf of a node whose own may be outdated.
//!
//! Must never believe a node because of its certificate: only the key that is known here counts.

use super::{List, Member, Members};
use crate::{
    checked,
    config::Config,
    log::Throttle,
    tls::{Connector, Target},
};
use proto::join::{LookRequest, keys_client::KeysClient};
use std::{net::SocketAddr, time::Duration};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

/// The pause after all members were asked. Refused callers try again and again.
const PAUSE: Duration = Duration::from_millis(250);

/// How long a member may take to send its list.
const LIMIT: Duration = Duration::from_secs(5);

/// Asks the known members whenever a node was refused that may have joined, or renewed its key, in this one's absence.
pub async fn follow(own: String, members: Members, connector: Connector) {
    let log = Throttle::default();
    loop {
        members.doubt.notified().await;
        let mut others = members.vouchers();
        others.remove(&own);
        let mut asking = ask_all(&connector, others);
        let mut is_answered = false;
        while let Some(answer) = asking.join_next().await {
            if let Ok((node, Some(list))) = answer {
                is_answered = true;
                members.hear(node, list);
            }
        }
        if !is_answered {
            log.warn(
                "a node claims to have joined or renewed its key while this one was away, and no member known here answers to \
                 confirm that: start one of them, or see \"Keys\" in docs/security.md",
            );
        }
        sleep(PAUSE).await;
    }
}

/// Saves the list of the member with this key, through which this node has just joined. It applies until the log has arrived.
///
/// # Errors
/// The reason why there is no such list.
pub async fn save_first_list(config: &Config, key: &str) -> Result<(), String> {
    let identity = config.identity_files().identity();
    let connector = identity.and_then(|own| Connector::new(&own, &config.timing));
    let connector = connector.map_err(|error| error.to_string())?;
    // The token has the member's key, but not its name.
    let mut candidates = List::configured(config).members;
    candidates.remove(&config.node.name);
    for candidate in candidates.values_mut() {
        candidate.key = Some(key.to_owned());
    }
    let first = async {
        // It answers once it has applied the join.
        loop {
            let mut asking = ask_all(&connector, candidates.clone());
            while let Some(answer) = asking.join_next().await {
                if let Ok((_, Some(list))) = answer {
                    return list;
                }
            }
            sleep(PAUSE).await;
        }
    };
    let list = timeout(LIMIT, first).await;
    let list = list.map_err(|_| "the member has not sent its list".to_owned())?;
    let json = serde_json::to_vec(&list).map_err(|error| error.to_string())?;
    checked::write(&super::first_list_file(config), &json, 0o600).map_err(|e| e.to_string())
}

fn ask_all(
    connector: &Connector,
    members: impl IntoIterator<Item = (String, Member)>,
) -> JoinSet<(String, Option<List>)> {
    let asking = members.into_iter().map(|(node, member)| {
        let connector = connector.clone();
        async move {
            let list = ask(&connector, &node, &member).await;
            (node, list)
        }
    });
    asking.collect()
}

async fn ask(connector: &Connector, node: &str, member: &Member) -> Option<List> {
    for address in &member.addresses {
        let target = Target {
            address: SocketAddr::new(*address, member.ports.join),
            node,
            from: None,
        };
        let Ok(connection) = connector.connect(&target).await else {
            continue;
        };
        if member.shows(&connection.peer) {
            let mut client = KeysClient::new(connection.channel);
            let reply = timeout(LIMIT, client.look(LookRequest {})).await;
            return serde_json::from_slice(&reply.ok()?.ok()?.into_inner().list).ok();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        config::Ports,
        identity::{Authority, KeyRequest, Named},
        keys::KeysService,
        tls::{Callers, PeerListener},
    };
    use tempfile::TempDir;
    use tonic::transport::Server;

    /// A node with a certificate of the cluster.
    struct Node {
        config: Config,
        named: Named,
        _dir: TempDir,
    }

    impl Node {
        fn new(authority: &Authority, name: &str, raft_id: u64) -> Self {
            let dir = tempfile::tempdir().unwrap();
            let key = KeyRequest::new(name).unwrap();
            let certificate = authority.sign_member(&key.csr_pem, name, raft_id).unwrap();
            key.save(dir.path(), &certificate, authority.certificate_pem())
                .unwrap();
            let text = format!(
                "[cluster]\nname = 'prod'\nid = 'c1'\n[node]\nname = '{name}'\nraft_id = {raft_id}\naddresses = ['127.0.0.1']"
            );
            let mut config: Config = toml::from_str(&text).unwrap();
            config.paths.identity_dir = dir.path().into();
            config.paths.state_dir = dir.path().into();
            let named = config.identity_files().identity().unwrap().named().clone();
            Self {
                config,
                named,
                _dir: dir,
            }
        }

        /// Answers with this list, and returns its ports.
        fn serve(&self, list: List) -> Ports {
            let members = Members::new(List::default());
            members.learn(list);
            let identity = self.config.identity_files().identity().unwrap();
            let (network, any) = (crate::net::kernel(), ["127.0.0.1:0".parse().unwrap()]);
            let timing = &self.config.timing;
            let incoming = PeerListener::bind(
                &*network,
                &any,
                Callers::Newcomers,
                &identity,
                &members,
                timing,
            )
            .unwrap();
            let join = incoming.addresses()[0].port();
            let server =
                Server::builder().add_service(KeysService::new(&self.config, members).server());
            tokio::spawn(server.serve_with_incoming(incoming));
            Ports {
                join,
                ..Ports::default()
            }
        }

        fn connector(&self) -> Connector {
            let identity = self.config.identity_files().identity().unwrap();
            Connector::new(&identity, &self.config.timing).unwrap()
        }
    }

    /// All are witnesses, which may do least, and answer on the same ports.
    fn list(nodes: &[&Node], ports: Ports) -> List {
        let member = |node: &&Node| {
            let member = Member {
                raft_id: node.config.node.raft_id,
                key: Some(node.named.key.clone()),
                witness: true,
                addresses: node.config.node.addresses.clone(),
                ports,
                ..Member::default()
            };
            (node.named.node.clone(), member)
        };
        List {
            members: nodes.iter().map(member).collect(),
            last_raft_id: nodes.iter().map(|n| n.config.node.raft_id).max().unwrap(),
            ..List::default()
        }
    }

    /// The node with id 2 was removed, and `d` joined while `c` was away.
    fn nodes() -> [Node; 4] {
        let authority = Authority::create("prod", "c1").unwrap();
        [("a", 1), ("c", 3), ("d", 4), ("a", 1)].map(|(name, id)| Node::new(&authority, name, id))
    }

    #[tokio::test]
    async fn a_member_vouches_for_a_newcomer_and_its_namesake_does_not() {
        let [a, c, d, namesake] = nodes();
        let later = list(&[&a, &c, &d], Ports::default());
        let wrong = list(&[&a, &c], namesake.serve(later.clone()));
        assert_eq!(ask(&c.connector(), "a", &wrong.members["a"]).await, None);

        let members = Members::of(&c.config);
        members.learn(list(&[&a, &c], a.serve(later)));
        assert!(members.check(&d.named).is_err());
        tokio::spawn(follow("c".into(), members.clone(), c.connector()));
        let accepted = async {
            while members.check(&d.named).is_err() {
                sleep(PAUSE).await;
            }
        };
        timeout(Duration::from_secs(60), accepted).await.unwrap();
    }

    #[tokio::test]
    async fn a_newcomer_knows_the_keys_before_its_log_arrives() {
        let [a, c, mut d, namesake] = nodes();
        d.config.members = vec![crate::config::Member {
            node: "a".into(),
            raft_id: 1,
            addresses: a.config.node.addresses.clone(),
            ports: a.serve(list(&[&a, &c, &d], Ports::default())),
        }];
        save_first_list(&d.config, &a.named.key).await.unwrap();
        std::fs::write(crate::members::first_list_file(&d.config), "damaged").unwrap();
        let members = Members::of(&d.config);
        members.learn(List::default());
        assert_eq!(members.check(&a.named), Ok(()));
        assert!(members.check(&namesake.named).is_err());
    }
}
