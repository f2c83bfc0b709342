//! `setup-remote`: the part of `setup` that runs on each machine. It answers each line of JSON on standard input with one on
//! standard output. Both ends have the same version, so these lines may change with any release.

use crate::{
    cluster::{
        Failure, call,
        init::{Place, first_address, obstacles},
        join::towards,
        membership::Wanted,
        start,
    },
    ports::{self, firewall, listen},
    version,
};
use clap::Args;
use client::unit;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    io::{self, Write as _},
    net::{IpAddr, SocketAddr},
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};
use tokio::{
    task::{JoinSet, spawn_blocking},
    time::sleep,
};
use transport::{
    config::{Config, Ports, bad_name},
    identity::files,
    members::List,
};

/// How long the ports are held at most. If the connection is cut, sshd may not notice that for hours.
const HOLD_LIMIT: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
pub(super) enum Question {
    /// Asks for the [`Facts`]. The likely addresses of this machine and of the others help to choose its own.
    Facts {
        known_as: Vec<IpAddr>,
        peers: Vec<IpAddr>,
    },
    /// Asks for [`now_ms`].
    Time,
    /// Has the machine listen on these ports and no others, so that the other machines can try them.
    Listen(Vec<SocketAddr>),
    /// Asks which of these ports cannot be reached, and why.
    Reach(Vec<SocketAddr>),
    /// Asks for the commands that open these ports of this machine for those peers.
    Opening {
        sockets: Vec<SocketAddr>,
        peers: Vec<IpAddr>,
    },
    /// Runs a verb of `systole cluster`, and asks for its JSON.
    Run { words: Vec<String>, input: String },
    /// Asks why these nodes are not all online with a quorum. The answer is `None` if they are.
    NotOnline(Vec<String>),
}

/// What a machine is in its cluster, or would be in the new one.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Facts {
    pub(super) node: String,
    pub(super) version: String,
    pub(super) addresses: Vec<IpAddr>,
    pub(super) ports: Ports,
    /// `None` if it belongs to no cluster.
    pub(super) cluster_id: Option<String>,
    /// The members that it last knew.
    pub(super) members: BTreeSet<String>,
    pub(super) has_ca_key: bool,
    pub(super) is_running: bool,
    pub(super) stays_down_at_boot: bool,
    /// Why it cannot be what it is asked to be.
    pub(super) problems: Vec<String>,
}

impl Facts {
    pub(super) fn sockets(&self) -> impl Iterator<Item = SocketAddr> {
        ports::sockets(&self.addresses, self.ports).into_iter()
    }
}

#[derive(Debug, Args)]
pub(in crate::cluster) struct Remote {
    /// Name of the cluster.
    #[arg(long)]
    name: String,
    /// This node is to be a witness.
    #[arg(long)]
    witness: bool,
    #[command(flatten)]
    place: Place,
}

impl Remote {
    pub(in crate::cluster) async fn run(&self, path: &Path) -> Result<(), Failure> {
        let mut listeners = JoinSet::new();
        while let Some(line) = spawn_blocking(|| io::stdin().lines().next()).await? {
            let answer = self.answer(&line?, path, &mut listeners).await;
            writeln!(
                io::stdout(),
                "{}",
                json!(answer.map_err(|error| error.to_string()))
            )?;
        }
        Ok(())
    }

    async fn answer(
        &self,
        line: &str,
        path: &Path,
        listeners: &mut JoinSet<()>,
    ) -> Result<Value, Failure> {
        Ok(match serde_json::from_str(line)? {
            Question::Facts { known_as, peers } => {
                json!(self.facts(path, &known_as, &peers).await?)
            }
            Question::Time => json!(now_ms()),
            Question::Listen(sockets) => {
                listeners.shutdown().await;
                let held = listen(sockets).await?;
                listeners.spawn(async move {
                    sleep(HOLD_LIMIT).await;
                    drop(held);
                });
                Value::Null
            }
            Question::Reach(sockets) => json!(ports::unreachable(sockets, "").await),
            Question::Opening { sockets, peers } => {
                json!(firewall::opening(&sockets, &peers).await)
            }
            Question::Run { words, input } => run(&words, &input, path)?,
            Question::NotOnline(nodes) => json!(not_online(&Config::load(path)?, &nodes).await),
        })
    }

    async fn facts(
        &self,
        path: &Path,
        known_as: &[IpAddr],
        peers: &[IpAddr],
    ) -> Result<Facts, Failure> {
        if self.place.root.is_none() && !rustix::process::geteuid().is_root() {
            return Err("log in as root, or add --sudo".into());
        }
        let mut facts = Facts {
            node: self.place.node_name()?,
            version: version::text(),
            stays_down_at_boot: unit::stays_down_at_boot(),
            ..Facts::default()
        };
        if path.exists() {
            return self.of_member(Config::load(path)?, facts).await;
        }
        facts.ports = self.place.ports();
        facts.addresses = match &*self.place.addresses {
            [] => vec![own_address(known_as, peers)?],
            given => given.to_vec(),
        };
        let paths = self.place.paths()?;
        if obstacles(path, &paths, false).is_err() {
            facts.problems.push(format!(
                "it has no {}, but daemons or files of an earlier cluster; restore that file, or end the daemons and move {} away",
                path.display(),
                paths.state_dir.display()
            ));
        }
        let busy = listen(facts.sockets().collect()).await.err();
        facts
            .problems
            .extend(bad_name(&facts.node).into_iter().chain(busy));
        Ok(facts)
    }

    async fn of_member(&self, config: Config, facts: Facts) -> Result<Facts, Failure> {
        let wanted = Wanted {
            cluster: &self.name,
            authority: None,
            witness: Some(self.witness),
            place: &self.place,
        };
        let differences = wanted.differences(&config).await?.join("; ");
        let problem =
            format!("{differences}; correct the command, or run `systole cluster leave` there");
        Ok(Facts {
            problems: Vec::from_iter((!differences.is_empty()).then_some(problem)),
            members: List::saved(&config)?.members.into_keys().collect(),
            has_ca_key: config.paths.identity_dir.join(files::CA_KEY).exists(),
            is_running: start::is_running(&config)?,
            cluster_id: Some(config.cluster.id),
            addresses: config.node.addresses,
            ports: config.ports,
            ..facts
        })
    }
}

/// Returns the time of this machine in milliseconds since the epoch.
pub(super) fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// Chooses the address of this host's name, or else the one that leads to the others.
fn own_address(known_as: &[IpAddr], peers: &[IpAddr]) -> Result<IpAddr, Failure> {
    let source = |to: &IpAddr| towards(SocketAddr::new(*to, Ports::default().join)).ok();
    let named = known_as.iter().copied().find(|it| ports::is_own(*it));
    named
        .or_else(|| peers.iter().find_map(source))
        .map_or_else(first_address, Ok)
}

/// The verb gets a process group of its own, so that it ends its work even if `setup` is interrupted.
fn run(words: &[String], input: &str, path: &Path) -> Result<Value, Failure> {
    let mut command = Command::new(std::env::current_exe()?);
    command
        .arg("cluster")
        .args(words)
        .args(["--json", "--config"])
        .arg(path);
    let mut child = command
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // A verb that ends without reading says why.
        let _ = stdin.write_all(input.as_bytes());
    }
    let ended = child.wait_with_output()?;
    let printed: Value = serde_json::from_slice(&ended.stdout).unwrap_or_default();
    match printed["error"].as_str() {
        Some(error) => Err(error.into()),
        None if ended.status.success() => Ok(printed),
        None => Err(format!(
            "`systole cluster {}` ended with {}",
            words.join(" "),
            ended.status
        )
        .into()),
    }
}

async fn not_online(config: &Config, nodes: &[String]) -> Option<String> {
    let view = match call::state(config).await {
        Ok(view) if view.quorate => view,
        Ok(_) => return Some("it has no quorum".to_owned()),
        Err(error) => return Some(error.to_string()),
    };
    nodes.iter().find_map(|node| {
        let member = view.members.iter().find(|member| *member.node == **node);
        let state = member.map_or("unknown", |member| &member.state);
        (state != "online").then(|| format!("the state of {node} is '{state}'"))
    })
}
