//! Runs whole daemons, over real TLS connections on 127.0.0.0/8 and with real files.

use super::*;
use openraft::async_runtime::watch::WatchReceiver;
use proto::local::{CallRequest, QueryRequest, StateRequest, local_client::LocalClient};
use protocol::{
    request::{CibChange, Request, Response},
    view::NodeView,
};
use std::{
    net::{IpAddr, Ipv4Addr, TcpListener},
    process::{Child, Command, Stdio},
    time::Instant,
};
use tempfile::TempDir;
use tonic::transport::Channel;
use transport::identity::{Authority, KeyRequest};

mod damage;
mod raft_calls;
mod strangers;

struct Cluster {
    dir: TempDir,
    authority: Authority,
    network: Network,
}

/// A network of loopback that no other test uses, in any process, for as long as this exists.
struct Network {
    prefix: [u8; 2],
    /// The kernel gives a port to only one socket at a time, and the prefix is the number of that port.
    _reservation: TcpListener,
}

impl Network {
    fn reserve() -> Self {
        let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        Self {
            prefix: socket.local_addr().unwrap().port().to_be_bytes(),
            _reservation: socket,
        }
    }

    fn address(&self, node: u8) -> IpAddr {
        Ipv4Addr::new(127, self.prefix[0], self.prefix[1], node).into()
    }
}

impl Cluster {
    fn new() -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
            authority: Authority::create("test", "c1").unwrap(),
            network: Network::reserve(),
        }
    }

    fn config(&self, number: u8) -> Config {
        let base = self.dir.path().join(format!("node{number}"));
        let address = self.network.address(number);
        let text = format!(
            "[cluster]\nname = \"test\"\nid = \"c1\"\n\
             [node]\nname = \"node{number}\"\nraft_id = {number}\naddresses = [\"{address}\"]\n\
             [paths]\nidentity_dir = \"{base}/etc\"\nstate_dir = \"{base}/lib\"\nrun_dir = \"{base}/run\"\n",
            base = base.display()
        );
        // `systole cluster join` writes the members it found in the same way.
        let members = match number {
            1 => String::new(),
            _ => {
                let address = self.network.address(1);
                format!("[[members]]\nnode = \"node1\"\nraft_id = 1\naddresses = [\"{address}\"]\n")
            }
        };
        let text = text + &members;
        let config = Config::parse(&text, Path::new("test.toml")).unwrap();
        let key = KeyRequest::new(&config.node.name).unwrap();
        let certificate = self
            .authority
            .sign(&key.csr_pem, &config.node.name)
            .unwrap();
        key.save(
            &config.paths.identity_dir,
            &certificate,
            self.authority.certificate_pem(),
        )
        .unwrap();
        std::fs::create_dir_all(&config.paths.state_dir).unwrap();
        config
    }

    fn founder(&self) -> Config {
        let config = self.config(1);
        std::fs::write(config.paths.cib(), "<cib/>").unwrap();
        config
    }
}

async fn eventually(what: &str, mut check: impl FnMut() -> bool) -> Duration {
    let begin = Instant::now();
    while !check() {
        assert!(begin.elapsed() < Duration::from_secs(20), "never: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    begin.elapsed()
}

fn leads(daemon: &Daemon) -> bool {
    let metrics = daemon.raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.current_leader == Some(metrics.id)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_leads_alone_and_again_after_a_restart() {
    let cluster = Cluster::new();
    let config = cluster.founder();
    let daemon = Daemon::start(&config).await.unwrap();
    eventually("it leads", || leads(&daemon)).await;
    eventually("it has noted its log", || LogMark::of(&config).is_set()).await;
    daemon.stop();
    assert_eq!(daemon.run().await, Ending::Asked);

    let daemon = Daemon::start(&config).await.unwrap();
    eventually("it leads again", || leads(&daemon)).await;
    daemon.stop();
    assert_eq!(daemon.run().await, Ending::Asked);

    // Its log is lost: it must not create a second cluster.
    std::fs::remove_file(config.paths.state_dir.join("raft.redb")).unwrap();
    let refusal = Daemon::start(&config).await.unwrap_err().to_string();
    assert!(refusal.contains("knows no other member"), "{refusal}");
    assert!(refusal.contains("systole config restore"), "{refusal}");

    // Nor if nothing else tells of that log.
    std::fs::remove_file(config.paths.state_dir.join("raft.terms")).unwrap();
    std::fs::remove_file(config.paths.identity_dir.join("has-log")).unwrap();
    let daemon = Daemon::start(&config).await.unwrap();
    tokio::time::sleep(Duration::from_millis(1_000)).await;
    assert!(!leads(&daemon));
    daemon.stop();
    assert_eq!(daemon.run().await, Ending::Asked);
}

const CHILD: &str = "CRMD_TEST_CONFIG";

/// Not a test itself: the daemon process for the tests below.
#[test]
#[ignore = "not a test: a child process of the other tests"]
fn child_that_is_a_daemon() {
    let Some(config) = std::env::var_os(CHILD) else {
        return;
    };
    let code = crate::main(vec!["--config".into(), config]);
    std::process::exit(if code == std::process::ExitCode::SUCCESS {
        0
    } else {
        1
    });
}

/// A daemon in its own process; killed when dropped.
struct Process {
    child: Child,
    config: Config,
}

impl Process {
    fn start(config: &Config) -> Self {
        let file = config.paths.state_dir.join("systole.toml");
        config.save(&file).unwrap();
        let child = Command::new(std::env::current_exe().unwrap())
            .args([
                "daemon::tests::child_that_is_a_daemon",
                "--exact",
                "--ignored",
                "--nocapture",
            ])
            .env(CHILD, &file)
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        Self {
            child,
            config: config.clone(),
        }
    }

    fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Retries until the daemon listens.
    async fn client(&self) -> LocalClient<Channel> {
        let begin = Instant::now();
        loop {
            match transport::local::connect(&self.config.paths.crmd_socket(), 1_000).await {
                Ok(channel) => return LocalClient::new(channel),
                Err(error) => assert!(begin.elapsed() < Duration::from_secs(10), "{error}"),
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    async fn call(&self, request: Request) -> Response {
        let request = serde_json::to_vec(&request).unwrap();
        let call = CallRequest {
            request,
            timeout_ms: 15_000,
            ..CallRequest::default()
        };
        let reply = self.client().await.call(call).await.unwrap().into_inner();
        serde_json::from_slice(&reply.response).unwrap()
    }

    async fn view(&self) -> NodeView {
        let reply = self.client().await.state(StateRequest {}).await.unwrap();
        serde_json::from_slice(&reply.into_inner().state).unwrap()
    }

    async fn document(&self) -> String {
        let query = QueryRequest::default();
        let reply = self.client().await.query(query).await.unwrap();
        reply.into_inner().xml
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn set_property(name: &str) -> Request {
    Request::Cib(CibChange {
        action: "modify".to_owned(),
        section: Some("crm_config".to_owned()),
        xpath: None,
        xml: format!(
            "<cluster_property_set id='options'>\
             <nvpair id='options-{name}' name='{name}' value='1'/></cluster_property_set>"
        ),
        allow_create: true,
        origin: "test".to_owned(),
    })
}

/// Waits until every daemon reports the same quorate cluster of `online` nodes.
async fn settled(daemons: &[Process], online: usize) -> NodeView {
    let begin = Instant::now();
    loop {
        let mut views = Vec::new();
        for daemon in daemons {
            views.push(daemon.view().await);
        }
        let agreed = views.iter().all(|v| {
            let up = v.members.iter().filter(|m| m.state == "online").count();
            v.quorate
                && up == online
                && v.coordinator.is_some()
                && v.coordinator == views[0].coordinator
                && v.digest == views[0].digest
        });
        if agreed {
            return views.swap_remove(0);
        }
        assert!(begin.elapsed() < Duration::from_secs(20), "{views:#?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Makes a node a member, and returns its Raft id.
async fn admit(member: &Process, config: &Config) -> u64 {
    let digest = format!("{:064x}", config.node.raft_id);
    let token = Request::MakeToken {
        digest: digest.clone(),
        valid_s: 60,
    };
    assert_eq!(member.call(token).await, Response::Done);
    let join = Request::Join {
        digest,
        key: String::new(),
        node: config.node.name.as_str().into(),
        addresses: vec![config.node.addresses[0].to_string()],
        ports: join::to_core(config.ports),
        witness: false,
    };
    match member.call(join).await {
        Response::Joined { member, .. } => member.raft_id,
        other => panic!("{other:?}"),
    }
}

async fn grow(cluster: &Cluster) -> Vec<Process> {
    let mut daemons = vec![Process::start(&cluster.founder())];
    settled(&daemons, 1).await;
    for number in [2, 3] {
        let mut config = cluster.config(number);
        config.node.raft_id = admit(&daemons[0], &config).await;
        daemons.push(Process::start(&config));
        settled(&daemons, daemons.len()).await;
    }
    daemons
}

/// openraft would go from one voter to two, and back, in a single entry. A voter could then lose its vote without having that in
/// its log, and take its log for complete.
#[tokio::test]
async fn the_voters_change_only_with_a_majority_of_the_old_ones() {
    use openraft::{EntryPayload, RaftLogReader};
    let cluster = Cluster::new();
    let mut daemons = grow(&cluster).await;
    daemons[0].kill();
    let log = daemons[0].config.paths.state_dir.join("raft.redb");
    let mut store = LogStore::open(&log, &crate::machine::Disk::Files).unwrap();
    let entries = store.try_get_log_entries(..).await.unwrap();
    let voters = Vec::from_iter(entries.iter().filter_map(|entry| match &entry.payload {
        EntryPayload::Membership(membership) => Some(membership.get_joint_config()),
        _ => None,
    }));
    assert_ne!(voters.first(), voters.last());
    for pair in voters.windows(2) {
        let shares_a_set = pair[0].iter().any(|set| pair[1].contains(set));
        assert!(shares_a_set, "{voters:?}");
    }
}

/// Covers tokens, joins, a change from a follower, `kill -9` of the coordinator, another change right after, and
/// its return. No acknowledged change may be lost.
#[tokio::test]
async fn a_cluster_grows_commits_and_survives_the_loss_of_its_coordinator() {
    let cluster = Cluster::new();
    let mut daemons = grow(&cluster).await;
    let answer = daemons[2].call(set_property("first")).await;
    assert!(matches!(answer, Response::Cib { .. }), "{answer:?}");
    settled(&daemons, 3).await;

    daemons[0].kill();
    let begin = Instant::now();
    let answer = daemons[2].call(set_property("second")).await;
    let took = begin.elapsed();
    println!("committed {} ms after the loss", took.as_millis());
    assert!(matches!(answer, Response::Cib { .. }), "{answer:?}");
    assert!(
        took < Duration::from_millis(1_200),
        "{took:?}: it waited for silence or a lease"
    );

    let config = daemons[0].config.clone();
    daemons[0] = Process::start(&config);
    settled(&daemons, 3).await;
    let answer = daemons[0].call(set_property("third")).await;
    assert!(matches!(answer, Response::Cib { .. }), "{answer:?}");
    settled(&daemons, 3).await;
    for daemon in &daemons {
        let document = daemon.document().await;
        for name in ["first", "second", "third"] {
            assert!(document.contains(&format!("options-{name}")), "{document}");
        }
    }
}
