//! Starts today's daemon on what a node of each release has stored: `COMMIT/node.tar.gz`, made by `capture.sh`.

use super::{folder, releases, samples::lost};
use crate::{
    Client,
    daemon::Daemon,
    journal,
    machine::{Machine, SimulatedAgents},
};
use cib::Element;
use crmd_core::{
    command::ExecId,
    input::{AgentOutcome, ExecStatus},
};
use protocol::{
    action::AgentAction,
    fencing::Grade,
    request::{Request, Response},
};
use recorder::{Question, Reply, search::Query};
use std::{
    collections::BTreeMap,
    fs, io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tempfile::TempDir;
use transport::{
    config::{Config, Paths},
    format,
    identity::{Authority, KeyRequest},
    life,
    net::{self, Listener, Network, Stream},
};

const LIMIT: Duration = Duration::from_secs(60);

/// The files of a node, in the boot in which they were stored, and with new keys.
struct Stored {
    dir: TempDir,
    config: Config,
    host: Arc<Host>,
}

impl Stored {
    fn by(release: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(folder(release).join("node.tar.gz"));
        assert!(tar.arg("-C").arg(dir.path()).status().unwrap().success());
        let mut config = Config::load(&dir.path().join("systole.toml")).unwrap();
        config.paths = Paths {
            identity_dir: dir.path().join("etc"),
            state_dir: dir.path().join("state"),
            run_dir: dir.path().join("run"),
            log_dir: dir.path().join("log"),
            ocf_root: dir.path().join("ocf"),
            agents_dirs: Vec::new(),
        };
        let (paths, node) = (&config.paths, &config.node.name);
        let boot = fs::read_to_string(paths.state_dir.join("life")).unwrap();
        let (_, boot) = boot.split_once(' ').unwrap();
        fs::write(paths.run_dir.join(life::SUPPLIED), boot).unwrap();
        let authority = Authority::create(&config.cluster.name, &config.cluster.id).unwrap();
        let key = KeyRequest::new(node).unwrap();
        let certificate = authority.sign(&key.csr_pem, node).unwrap();
        key.save(
            &paths.identity_dir,
            &certificate,
            authority.certificate_pem(),
        )
        .unwrap();
        let host = Arc::default();
        Self { dir, config, host }
    }

    fn text(&self, file: &str) -> String {
        fs::read_to_string(self.dir.path().join(file)).unwrap()
    }

    async fn start(&self) -> Result<Daemon, String> {
        let machine = Machine {
            network: self.host.clone(),
            agents: Some(self.host.clone()),
            ..Machine::real()
        };
        let daemon = Daemon::start_on(machine, &self.config).await;
        daemon.map_err(|error| error.to_string())
    }
}

/// A host that reaches no other, and on which every agent succeeds.
#[derive(Debug, Default)]
struct Host {
    operations: Mutex<Vec<String>>,
}

#[tonic::async_trait]
impl Network for Host {
    async fn connect(&self, _: SocketAddr, _: Option<IpAddr>) -> io::Result<Box<dyn Stream>> {
        Err(io::ErrorKind::HostUnreachable.into())
    }

    fn listen(&self, _: SocketAddr) -> io::Result<Box<dyn Listener>> {
        net::kernel().listen((Ipv4Addr::LOCALHOST, 0).into())
    }
}

#[tonic::async_trait]
impl SimulatedAgents for Host {
    async fn run(&self, _: ExecId, action: AgentAction) -> AgentOutcome {
        self.operations.lock().unwrap().push(action.operation);
        AgentOutcome {
            rc: 0,
            status: ExecStatus::Done,
            reason: String::new(),
            started_wall_s: jiff::Timestamp::now().as_second(),
            exec_ms: 1,
            queue_ms: 0,
        }
    }

    fn kill(&self, _: ExecId) {}

    async fn settle(&self) {}
}

#[tokio::test]
async fn what_a_release_has_stored_opens_whole() {
    for release in releases() {
        println!("release {release}");
        let stored = Stored::by(release);
        check_journal(&stored);
        check_record(&stored);
        let daemon = stored.start().await.unwrap();
        let client = daemon.client();
        assert_eq!(ask(&client, Request::WaitIdle).await, Response::Done);
        check_document(&stored, &client.document());
        check_history(release, &client).await;
        let begin = Instant::now();
        while format::check(&stored.config.paths.state_dir).unwrap() != format::LATEST {
            assert!(
                begin.elapsed() < LIMIT,
                "the level of the only member is not raised"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        daemon.stop();
        daemon.run().await;
        let mut operations = stored.host.operations.lock().unwrap();
        operations.retain(|operation| operation != "monitor");
        assert!(
            operations.is_empty(),
            "the services were running: {operations:?}"
        );
    }
}

#[tokio::test]
async fn data_of_a_later_format_is_refused_and_left_untouched() {
    let stored = Stored::by("b14dbab9");
    let later = format::LATEST + 1;
    fs::write(
        stored.config.paths.state_dir.join("format"),
        format!("{later}\n"),
    )
    .unwrap();
    let before = files(stored.dir.path());
    let error = stored.start().await.unwrap_err();
    assert!(error.contains(&format!("has format {later}")), "{error}");
    assert!(files(stored.dir.path()) == before, "files were changed");
}

async fn ask(client: &Client, request: Request) -> Response {
    client.request(request, LIMIT).await.unwrap()
}

/// The daemon would skip a line that it cannot read.
fn check_journal(stored: &Stored) {
    for line in stored.text("run/crmd.journal").lines() {
        let now = serde_json::json!(serde_json::from_str::<journal::Line>(line).unwrap());
        let lost = lost("journal", &serde_json::from_str(line).unwrap(), &now);
        assert!(lost.is_empty(), "{lost:?}");
    }
}

fn check_record(stored: &Stored) {
    let record = stored.config.paths.recorder_dir();
    if !record.exists() {
        return;
    }
    let ask = |question| recorder::reply(&record, &question).unwrap();
    let Reply::Events(found) = ask(Question::Events(Query::since(0))) else {
        panic!("no events");
    };
    // From 0.3.0 on, a line with a checksum follows each event.
    let text = stored.text("state/recorder/events/open");
    let lines = text.lines().filter(|line| !line.starts_with('#')).count();
    assert_eq!(found.events.len(), lines);
    let Reply::State(last) = ask(Question::State(found.events[lines - 1].at_ms + 60_000)) else {
        panic!("no state");
    };
    check_document(stored, &Element::parse(&last.xml).unwrap());
}

fn check_document(stored: &Stored, document: &Element) {
    let then = Element::parse(&stored.text("configuration.xml")).unwrap();
    let now = document.child("configuration").unwrap();
    for part in ["nodes", "resources", "constraints", "rsc_defaults"] {
        let xml = |all: &Element| all.child(part).unwrap().to_xml();
        assert_eq!(xml(now), xml(&then));
    }
    let status = document.child("status").unwrap().to_xml();
    assert!(
        status.contains(r#"name="colour" value="green""#),
        "{status}"
    );
}

async fn check_history(release: &str, client: &Client) {
    let Response::History(history) = ask(client, Request::History).await else {
        panic!("no history");
    };
    let mut fencing = history.fencing.iter();
    assert!(fencing.any(|f| &*f.target == "gamma" && f.result == Some(Ok(Grade::VerifiedOff))));
    // The first release had neither records nor pauses.
    if release != "37f9c62" {
        let mut changes = history.records.iter().flat_map(|record| &record.what);
        assert!(changes.any(|what| what.contains("count")) && history.records.len() > 500);
        let pauses = format!("{:?}", ask(client, Request::FencingPauses).await);
        assert!(pauses.contains("new switches"), "{pauses}");
    }
}

/// Returns the content of every file below a folder.
fn files(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|e| files(&e.unwrap().path())).collect(),
        Err(_) => [(path.to_owned(), fs::read(path).unwrap())].into(),
    }
}
