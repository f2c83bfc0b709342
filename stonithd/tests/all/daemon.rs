//! Runs real daemons with real certificates, which fence through a lab's power switch.
#![allow(clippy::unwrap_used, clippy::panic, reason = "helpers of tests")]

use futures::{Stream, StreamExt};
use proto::{
    fencing::{
        AskRequest, CanRequest, DevicesRequest, FenceReply, FenceRequest, HistoryRequest,
        MonitorRequest, WitnessRequest, fencing_client::FencingClient,
    },
    local::{
        CallReply, CallRequest, Document, MembersReply, MembersRequest, QueryRequest, StateReply,
        StateRequest, WatchRequest,
        local_server::{Local, LocalServer},
    },
};
use std::{
    fs,
    net::TcpListener,
    path::Path,
    pin::Pin,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use stonithd::Daemon;
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::UnixListener,
    sync::watch,
};
use tokio_stream::wrappers::WatchStream;
use tonic::{
    Code, Response, Status,
    transport::{Channel, Server},
};
use transport::{
    config::Config,
    identity::{Authority, Identity, KeyRequest},
    local::LocalListener,
    members::List,
    tls::{Connector, Target},
};

/// A power switch that records its orders.
#[derive(Clone, Default)]
struct Switch {
    orders: Arc<Mutex<Vec<String>>>,
    /// The order that it never answers.
    hangs_at: Arc<Mutex<&'static str>>,
}

impl Switch {
    fn start(path: &Path) -> Self {
        let switch = Self::default();
        let listener = UnixListener::bind(path).unwrap();
        let server = switch.clone();
        tokio::spawn(async move {
            let (mut off, mut unanswered) = (Vec::new(), Vec::new());
            while let Ok((stream, _)) = listener.accept().await {
                let mut stream = BufReader::new(stream);
                let mut line = String::new();
                stream.read_line(&mut line).await.unwrap();
                let question: serde_json::Value = serde_json::from_str(&line).unwrap();
                let op = question["op"].as_str().unwrap().to_owned();
                let node = question["node"].as_str().unwrap().to_owned();
                server.orders.lock().unwrap().push(format!("{op} {node}"));
                if op == *server.hangs_at.lock().unwrap() {
                    unanswered.push(stream);
                    continue;
                }
                match op.as_str() {
                    "off" => off.push(node.clone()),
                    "on" => off.retain(|n| *n != node),
                    _ => {}
                }
                let power = if off.contains(&node) { "off" } else { "on" };
                let answer = match op.as_str() {
                    "list" => r#"{"ok":true,"nodes":["n1","n2","n3"]}"#.to_owned(),
                    _ if node == "broken" => r#"{"ok":false,"error":"no such machine"}"#.to_owned(),
                    _ => format!(r#"{{"ok":true,"power":"{power}"}}"#),
                };
                let answer = format!("{answer}\n");
                stream.get_mut().write_all(answer.as_bytes()).await.unwrap();
            }
        });
        switch
    }

    fn orders(&self) -> Vec<String> {
        self.orders.lock().unwrap().clone()
    }
}

/// Directories and certificates of a cluster on the loopback interface.
struct Cluster {
    dir: TempDir,
    authority: Authority,
    /// The port of each node's fencing daemon.
    ports: Vec<(String, u16)>,
}

impl Cluster {
    fn new(nodes: &[&str]) -> Self {
        let ports = nodes.iter().map(|n| ((*n).to_owned(), free_port()));
        Self {
            dir: TempDir::new().unwrap(),
            authority: Authority::create("test", "c1").unwrap(),
            ports: ports.collect(),
        }
    }

    fn switch(&self) -> Switch {
        Switch::start(&self.dir.path().join("power.sock"))
    }

    /// Creates a node's configuration. The nodes in `bans` must not use the device.
    fn config(&self, node: &str, bans: &[&str]) -> Config {
        let dir = self.dir.path().join(node);
        let identity = dir.join("identity");
        fs::create_dir_all(&identity).unwrap();
        self.authority.save(&identity).unwrap();
        let request = KeyRequest::new(node).unwrap();
        let certificate = self.authority.sign(&request.csr_pem, node).unwrap();
        request
            .save(&identity, &certificate, self.authority.certificate_pem())
            .unwrap();
        let state = dir.join("state");
        fs::create_dir_all(&state).unwrap();
        fs::write(state.join("cib.xml"), self.cib(bans)).unwrap();
        let text = self.toml(node, &dir);
        Config::parse(&text, Path::new("systole.toml")).unwrap()
    }

    fn toml(&self, node: &str, dir: &Path) -> String {
        let (port, others): (Vec<_>, Vec<_>) = self.ports.iter().partition(|(n, _)| n == node);
        let d = dir.display();
        let mut text = format!(
            "[cluster]\nname = \"test\"\nid = \"c1\"\n[node]\nname = \"{node}\"\nraft_id = 99\naddresses = [\"127.0.0.1\"]\n\
             [ports]\nstonithd = {}\n[paths]\nidentity_dir = \"{d}/identity\"\nstate_dir = \"{d}/state\"\nrun_dir = \"{d}/run\"\n",
            port[0].1
        );
        for (at, (other, port)) in others.iter().enumerate() {
            text.push_str(&format!(
                "[[members]]\nnode = \"{other}\"\nraft_id = {}\naddresses = [\"127.0.0.1\"]\nports = {{ stonithd = {port} }}\n",
                at + 1
            ));
        }
        text
    }

    fn cib(&self, bans: &[&str]) -> String {
        let bans: String = bans
            .iter()
            .map(|n| {
                format!(r#"<rsc_location id="ban-{n}" rsc="power" node="{n}" score="-INFINITY"/>"#)
            })
            .collect();
        format!(
            r#"<cib><configuration><nodes/><resources><primitive id="power" class="stonith" type="lab"><instance_attributes id="i"><nvpair id="s" name="socket" value="{}/power.sock"/></instance_attributes></primitive></resources><constraints>{bans}</constraints></configuration><status/></cib>"#,
            self.dir.path().display()
        )
    }
}

fn free_port() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.local_addr().unwrap().port()
}

async fn client(config: &Config) -> FencingClient<Channel> {
    let path = config.paths.stonithd_socket();
    FencingClient::new(transport::local::connect(&path, 1_000).await.unwrap())
}

fn order(intent: &str, target: &str, action: &str) -> FenceRequest {
    FenceRequest {
        intent: intent.into(),
        target: target.into(),
        life_number: 1,
        action: action.into(),
        timeout_ms: 5_000,
        term: 1,
        origin: "test".into(),
        ..FenceRequest::default()
    }
}

async fn execute(client: &mut FencingClient<Channel>, order: FenceRequest) -> FenceReply {
    client.execute(order).await.unwrap().into_inner()
}

/// Waits until the device has listed its targets. Before that, it is tried for every node.
async fn listed(client: &mut FencingClient<Channel>) {
    for _ in 0..200 {
        let reply = client.devices(DevicesRequest {}).await.unwrap();
        let devices = reply.into_inner().devices;
        if devices.iter().any(|d| !d.targets.is_empty()) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("the device has said nothing");
}

/// Waits at most two seconds for a condition.
async fn eventually(what: impl Fn() -> bool) {
    for _ in 0..3_000 {
        if what() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("it did not happen");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn off_is_verified_and_then_the_node_is_switched_on() {
    let cluster = Cluster::new(&["n1"]);
    let switch = cluster.switch();
    let config = cluster.config("n1", &[]);
    let _daemon = Daemon::start(&config).await.unwrap();
    let mut client = client(&config).await;
    listed(&mut client).await;
    assert_eq!(switch.orders(), ["list "]);

    let reply = execute(&mut client, order("i1", "n2", "reboot")).await;
    assert!(reply.done, "{reply:?}");
    assert_eq!(
        (
            reply.grade.as_str(),
            reply.device.as_str(),
            reply.by_node.as_str()
        ),
        ("verified-off", "power", "n1")
    );
    eventually(|| switch.orders() == ["list ", "off n2", "status n2", "on n2"]).await;

    let devices = client
        .devices(DevicesRequest {})
        .await
        .unwrap()
        .into_inner();
    assert_eq!(devices.devices[0].targets, ["n1", "n2", "n3"]);
    let can = CanRequest {
        target: "n9".into(),
        action: "off".into(),
    };
    assert!(
        client
            .can(can)
            .await
            .unwrap()
            .into_inner()
            .devices
            .is_empty()
    );
    let history = client.history(HistoryRequest::default()).await.unwrap();
    let entry = history.into_inner().entries.remove(0);
    assert_eq!(
        (entry.state.as_str(), entry.grade.as_str()),
        ("done", "verified-off")
    );
    let witness = client.witness(WitnessRequest {}).await.unwrap();
    assert_eq!(witness.into_inner().life_number, 1);
    let monitor = MonitorRequest {
        device: "power".into(),
        timeout_ms: 0,
    };
    assert!(client.monitor(monitor).await.unwrap().into_inner().ok);
}

/// The daemon is killed at each step of a reboot. It must not claim anything it has not seen, and no node may stay off.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fencer_that_is_killed_claims_nothing_and_leaves_nobody_off() {
    for step in ["off", "status", "on"] {
        let cluster = Cluster::new(&["n1"]);
        let switch = cluster.switch();
        let config = cluster.config("n1", &[]);
        let daemon = Daemon::start(&config).await.unwrap();
        let mut asking = client(&config).await;
        listed(&mut asking).await;
        *switch.hangs_at.lock().unwrap() = step;
        let asked = tokio::spawn(async move { asking.execute(order("i1", "n2", "reboot")).await });
        let last = format!("{step} n2");
        eventually(|| switch.orders().last() == Some(&last)).await;
        if step == "on" {
            assert!(asked.await.unwrap().unwrap().into_inner().done);
            drop(daemon);
        } else {
            drop(daemon);
            assert!(asked.await.unwrap().is_err(), "nothing was seen at {step}");
        }
        *switch.hangs_at.lock().unwrap() = "";
        let before = switch.orders().len();
        let _again = restarted(&config).await;
        if step != "on" {
            let mut client = client(&config).await;
            let reply = execute(&mut client, order("i1", "n2", "reboot")).await;
            assert_eq!(reply.grade, "verified-off");
            let later = switch.orders().split_off(before);
            assert!(later.contains(&"status n2".to_owned()), "{later:?}");
        }
        eventually(|| {
            switch
                .orders()
                .split_off(before)
                .contains(&"on n2".to_owned())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_power_on_that_fails_is_tried_again() {
    let cluster = Cluster::new(&["n1"]);
    let switch = cluster.switch();
    let config = cluster.config("n1", &[]);
    let once = r#"<nvpair id="r" name="pcmk_on_retries" value="0"/><nvpair id="t" name="pcmk_on_timeout" value="1s"/></instance_attributes>"#;
    reconfigure(&config, "</instance_attributes>", once);
    let _daemon = Daemon::start(&config).await.unwrap();
    let mut client = client(&config).await;
    listed(&mut client).await;
    *switch.hangs_at.lock().unwrap() = "on";
    assert!(execute(&mut client, order("i1", "n2", "reboot")).await.done);
    eventually(|| switch.orders().iter().filter(|o| *o == "on n2").count() >= 2).await;
    *switch.hangs_at.lock().unwrap() = "";
    let begun = Instant::now();
    loop {
        let history = client.history(HistoryRequest::default()).await.unwrap();
        let last = history.into_inner().entries.remove(0);
        if (last.action.as_str(), last.state.as_str()) == ("on", "done") {
            break;
        }
        assert!(begun.elapsed() < Duration::from_secs(60), "{last:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Adds to the configuration of a node that has not been started.
fn reconfigure(config: &Config, old: &str, new: &str) {
    let text = fs::read_to_string(config.paths.cib()).unwrap();
    fs::write(config.paths.cib(), text.replace(old, new)).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_fencer_switches_nothing_on_while_another_fences_the_node() {
    let cluster = Cluster::new(&["n1", "n3"]);
    let switch = cluster.switch();
    let (first, other) = (cluster.config("n1", &[]), cluster.config("n3", &[]));
    let _other = Daemon::start(&other).await.unwrap();
    let mut asking = client(&other).await;
    listed(&mut asking).await;
    *switch.hangs_at.lock().unwrap() = "off";
    let request = FenceRequest {
        timeout_ms: 3_000,
        ..order("i2", "n2", "reboot")
    };
    let asked = tokio::spawn(async move { execute(&mut asking, request).await });
    let has = |order: &str| switch.orders().contains(&order.to_owned());
    eventually(|| has("off n2")).await;

    fs::create_dir_all(&first.paths.run_dir).unwrap();
    fs::write(first.paths.run_dir.join("stonithd.owed"), "n2\n").unwrap();
    let _first = Daemon::start(&first).await.unwrap();
    let mut watching = client(&other).await;
    let begun = Instant::now();
    while !has("on n2") {
        assert!(begun.elapsed() < Duration::from_secs(60), "it stays off");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let history = watching.history(HistoryRequest::default()).await.unwrap();
    assert_eq!(history.into_inner().entries[0].state, "failed");
    assert!(!asked.await.unwrap().done);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_configured_limit_holds_for_monitors_too() {
    let cluster = Cluster::new(&["n1"]);
    let switch = cluster.switch();
    let config = cluster.config("n1", &[]);
    let limit = r#"<nvpair id="l" name="pcmk_action_limit" value="1"/></instance_attributes>"#;
    reconfigure(&config, "</instance_attributes>", limit);
    let _daemon = Daemon::start(&config).await.unwrap();
    let mut asking = client(&config).await;
    listed(&mut asking).await;
    *switch.hangs_at.lock().unwrap() = "off";
    let request = FenceRequest {
        timeout_ms: 60_000,
        ..order("i1", "n2", "off")
    };
    tokio::spawn(async move { asking.execute(request).await });
    eventually(|| switch.orders().len() == 2).await;
    let monitor = MonitorRequest {
        device: "power".into(),
        timeout_ms: 200,
    };
    let reply = client(&config).await.monitor(monitor).await.unwrap();
    assert!(reply.into_inner().reason.contains("busy"));
    assert_eq!(switch.orders(), ["list ", "off n2"]);
}

/// Starts the daemon again, once the last run has released its files and ports.
async fn restarted(config: &Config) -> Daemon {
    loop {
        match Daemon::start(config).await {
            Ok(daemon) => return daemon,
            Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn our_own_share_of_the_time_is_small() {
    let cluster = Cluster::new(&["n1"]);
    let _switch = cluster.switch();
    let config = cluster.config("n1", &[]);
    let _daemon = Daemon::start(&config).await.unwrap();
    let mut client = client(&config).await;
    listed(&mut client).await;
    let mut times = Vec::new();
    for n in 0..30 {
        let before = Instant::now();
        let reply = execute(&mut client, order(&format!("i{n}"), "n2", "off")).await;
        times.push(before.elapsed());
        assert!(reply.done);
    }
    times.sort();
    println!(
        "off and verify: median {:?}, worst {:?}",
        times[15], times[29]
    );
    assert!(times[15] < Duration::from_millis(50), "{times:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_cannot_hands_it_to_one_that_can() {
    let cluster = Cluster::new(&["n1", "n2"]);
    let switch = cluster.switch();
    let bans = ["n1"];
    let (first, second) = (cluster.config("n1", &bans), cluster.config("n2", &bans));
    let _first = Daemon::start(&first).await.unwrap();
    let second = Daemon::start(&second).await.unwrap();
    eventually(|| switch.orders() == ["list "]).await;

    let mut client = client(&first).await;
    let reply = execute(&mut client, order("i1", "n3", "off")).await;
    assert!(reply.done, "{reply:?}");
    assert_eq!(
        (reply.by_node.as_str(), reply.device.as_str()),
        ("n2", "power")
    );
    assert_eq!(switch.orders(), ["list ", "off n3", "status n3"]);

    drop(second);
    let reply = execute(&mut client, order("i2", "n3", "off")).await;
    // The tasks of a dropped daemon end a moment later, so it may still have made an offer.
    let says = |text: &str| reply.reason.contains(text);
    assert!(
        !reply.done && (says("no device") || says("stonithd is stopping")),
        "{reply:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failure_and_an_older_term_are_said() {
    let cluster = Cluster::new(&["n1"]);
    let switch = cluster.switch();
    let config = cluster.config("n1", &[]);
    let _daemon = Daemon::start(&config).await.unwrap();
    let mut client = client(&config).await;
    listed(&mut client).await;
    let mut unknown = order("i1", "elsewhere", "off");
    unknown.term = 7;
    let reply = execute(&mut client, unknown).await;
    assert!(
        !reply.done && reply.reason.contains("elsewhere"),
        "{reply:?}"
    );
    let reply = execute(&mut client, order("i2", "n2", "off")).await;
    assert!(!reply.done && reply.reason.contains("term 7"), "{reply:?}");
    assert!(switch.orders().iter().all(|t| t.starts_with("list")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_people_ask_goes_through_crmd() {
    let cluster = Cluster::new(&["n1"]);
    let config = cluster.config("n1", &[]);
    let _daemon = Daemon::start(&config).await.unwrap();
    let mut client = client(&config).await;
    let ask = AskRequest {
        target: "n2".into(),
        action: "off".into(),
        client: "test".into(),
        ..AskRequest::default()
    };
    let status = client.ask(ask).await.unwrap_err();
    assert_eq!(status.code(), tonic::Code::Unavailable);
    assert!(status.message().contains("crmd"), "{status:?}");
}

/// A crmd that only provides the member list.
struct Crmd(watch::Receiver<List>);

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Local for Crmd {
    type WatchStream = Answers<Document>;
    type MembersStream = Answers<MembersReply>;

    async fn members(
        &self,
        _: tonic::Request<MembersRequest>,
    ) -> Result<Response<Self::MembersStream>, Status> {
        let lists = WatchStream::new(self.0.clone());
        let replies = lists.map(|list| {
            let list = serde_json::to_vec(&list).unwrap();
            Ok(MembersReply { list })
        });
        Ok(Response::new(Box::pin(replies)))
    }

    async fn recorded(
        &self,
        _: tonic::Request<proto::local::RecordedRequest>,
    ) -> Result<Response<proto::local::RecordedReply>, Status> {
        Err(Status::unimplemented("not in this test"))
    }

    async fn query(&self, _: tonic::Request<QueryRequest>) -> Result<Response<Document>, Status> {
        Err(Status::unimplemented("not in this test"))
    }

    async fn call(&self, _: tonic::Request<CallRequest>) -> Result<Response<CallReply>, Status> {
        Err(Status::unimplemented("not in this test"))
    }

    async fn watch(
        &self,
        _: tonic::Request<WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        Err(Status::unimplemented("not in this test"))
    }

    async fn state(&self, _: tonic::Request<StateRequest>) -> Result<Response<StateReply>, Status> {
        Err(Status::unimplemented("not in this test"))
    }
}

/// Connects to the daemon's own port with the certificate of a member.
async fn as_peer(daemon: &Config, caller: &Config) -> FencingClient<Channel> {
    let node = &caller.node.name;
    let identity = Identity::load(&caller.paths.identity_dir, node, "c1").unwrap();
    let target = Target {
        address: daemon.bind_sockets(daemon.ports.stonithd)[0],
        node: &daemon.node.name,
        from: None,
    };
    let connector = Connector::new(&identity, &caller.timing).unwrap();
    FencingClient::new(connector.connect(&target).await.unwrap().channel)
}

async fn refused(client: &mut FencingClient<Channel>, intent: &str) {
    let refusal = client.execute(order(intent, "n3", "off")).await;
    let refusal = refusal.unwrap_err();
    assert_eq!(refusal.code(), Code::PermissionDenied, "{refusal}");
}

/// Its certificate never expires, and the configuration file still lists it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_commands_nothing() {
    let cluster = Cluster::new(&["n1", "n2"]);
    let switch = cluster.switch();
    let (config, removed) = (cluster.config("n1", &[]), cluster.config("n2", &[]));
    let mut list = List::configured(&config);
    let (lists, known) = watch::channel(list.clone());
    fs::create_dir_all(&config.paths.run_dir).unwrap();
    let socket = LocalListener::bind(&config.paths.crmd_socket()).unwrap();
    let crmd = Server::builder().add_service(LocalServer::new(Crmd(known)));
    let crmd = tokio::spawn(crmd.serve_with_incoming(socket));
    let daemon = Daemon::start(&config).await.unwrap();
    listed(&mut client(&config).await).await;
    let mut open = as_peer(&config, &removed).await;
    let reply = execute(&mut open, order("i1", "n3", "off")).await;
    assert!(reply.done, "it is a member: {reply:?}");
    let before = switch.orders();

    list.members.remove("n2");
    lists.send_replace(list);
    let file = config.paths.state_dir.join("members.json");
    eventually(|| fs::read_to_string(&file).is_ok_and(|t| !t.contains("n2"))).await;
    refused(&mut open, "i2").await;
    refused(&mut as_peer(&config, &removed).await, "i3").await;
    assert_eq!(switch.orders(), before);

    // The list is kept when crmd and this daemon stop.
    crmd.abort();
    drop((daemon, open));
    let again = restarted(&config).await;
    refused(&mut as_peer(&config, &removed).await, "i4").await;
    drop(again);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_that_boots_before_its_device_still_switches_on_what_it_owes() {
    let cluster = Cluster::new(&["n1"]);
    let config = cluster.config("n1", &[]);
    let owed = config.paths.state_dir.join("stonithd.owed");
    fs::write(&owed, "n2\n").unwrap();
    let _daemon = Daemon::start(&config).await.unwrap();
    let mut asking = client(&config).await;
    let first_failure = async {
        loop {
            let history = asking.history(HistoryRequest::default()).await.unwrap();
            if history
                .get_ref()
                .entries
                .iter()
                .any(|e| e.state == "failed")
            {
                break;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), first_failure)
        .await
        .unwrap();
    let switch = cluster.switch();
    eventually(|| switch.orders().contains(&"on n2".to_owned()) && !owed.exists()).await;
}
