//! `renew-keys` and `ca-key`: replace the keys of nodes and of the CA while everything runs, and decide where the CA's key is.
//!
//! Every node takes each step before any takes the next, and the cluster works after each. An interrupted renewal is finished by
//! running it again.

mod node;

use super::{
    Failure,
    call::{self, call},
    output::say,
};
use clap::{ArgGroup, Args};
use node::Node;
use protocol::{member::Keys, record::RecordKind, request::Request};
use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use tokio::time::sleep;
use transport::{config::Config, identity::Authority};

/// The pause between two looks at something that is awaited.
const AGAIN: Duration = Duration::from_millis(20);

/// Replace keys while everything keeps running.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("whose").args(["node", "all", "ca"]))]
pub(super) struct RenewKeys {
    /// Renew the key of this running member [default: this node].
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Renew the keys of all running members.
    #[arg(long)]
    all: bool,
    /// Create a new CA, and new keys for all members. All must be running. The old CA's key is not needed.
    #[arg(long)]
    ca: bool,
    /// Read the CA's key from this file, if this node does not have it.
    #[arg(long, value_name = "FILE", conflicts_with = "ca")]
    ca_key: Option<PathBuf>,
}

/// Show which members have the CA's key, save it, or move it.
#[derive(Debug, Args)]
pub(super) struct CaKey {
    /// Write the key to this file.
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    /// Keep the key only on these members; `none`: nowhere; `all`: on every member but witnesses, and on every node that joins.
    #[arg(long, value_name = "NODES", value_delimiter = ',')]
    keep_on: Vec<String>,
    /// Read the key from this file instead of this node's own.
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
}

/// The members at the start of a command.
struct Cluster<'a> {
    config: &'a Config,
    running: Vec<Node>,
    /// The others, with the reason.
    absent: Vec<(String, String)>,
}

/// One node's way from its old key to its new one.
struct Renewal<'a> {
    node: &'a Node,
    certificate_pem: String,
    /// Its keys in the log: at the start, and after each [`Stage`].
    stages: [Keys; 4],
}

/// How far a renewal has come.
#[derive(Clone, Copy)]
enum Stage {
    /// The members accept the new key too.
    Announced = 1,
    /// The node presents the new key.
    InUse,
    /// The old key is refused.
    Retired,
}

/// The nodes that a takeover has removed give way only to a survivor whose key they believe (safety.md, 21).
fn warn_of_removed_nodes(config: &Config) {
    let memory = super::rejoin::memory(config).unwrap_or_default();
    let removed = memory.removed.iter().map(|it| &it.member.node);
    let names = Vec::from_iter(removed.chain(&memory.forgotten).map(|node| &**node));
    if !names.is_empty() {
        eprintln!(
            "warning: a takeover has removed {}. With new keys, they may no longer recognise this cluster: if they boot, they may \
             fence it and start the services a second time, and they cannot rejoin. Keep them off until their disks are wiped, or \
             change the passwords of the fence devices.",
            names.join(", ")
        );
    }
}

impl RenewKeys {
    pub(super) async fn run(&self, config: &Config) -> Result<(), Failure> {
        Cluster::look(config).await?.catch_up().await?;
        let cluster = Cluster::look(config).await?;
        warn_of_removed_nodes(config);
        if self.ca {
            return cluster.renew_authority().await;
        }
        if cluster.running.iter().any(|n| n.is_changing_authority) {
            return Err(
                "a renewal of the CA has not ended: run `systole cluster renew-keys --ca`".into(),
            );
        }
        let authority = authority(config, self.ca_key.as_deref(), "--ca-key")?;
        if call::members(config).await?.has_removals() {
            // When it returns, it believes a new key only on the word of a member whose key it knows.
            cluster.require_all_running(
                "no key is renewed, because they would not believe it after the removal of a node",
            )?;
        }
        let nodes = match self.all {
            true => cluster.running.iter().collect(),
            false => vec![cluster.node(self.node.as_ref().unwrap_or(&config.node.name))?],
        };
        cluster.renew(&nodes, &authority, "").await?;
        for node in nodes {
            node.finish(false).await?;
            say(format_args!(
                "{} has a new key; its old one is refused.",
                node.name
            ));
        }
        match self.all {
            true => cluster.require_all_running("their keys were not renewed"),
            false => Ok(()),
        }
    }
}

impl CaKey {
    pub(super) async fn run(&self, config: &Config) -> Result<(), Failure> {
        let authority = || authority(config, self.from.as_deref(), "--from");
        let cluster = Cluster::look(config).await?;
        if let Some(file) = &self.save {
            let key = authority()?.key_pem().to_owned();
            let is_own = file
                .canonicalize()
                .is_ok_and(|file| file.starts_with(&config.paths.identity_dir));
            let is_copy =
                |old: &str| old == key || !is_own && old.lines().next() == key.lines().next();
            crate::private_file::save(file, &key, "a saved key", is_copy)
                .map_err(|failure| failure.text)?;
            cluster
                .record(format!("copy of the CA's key in {}", file.display()))
                .await?;
            say(format_args!(
                "The CA's key is in {}. Keep it as safe as root's password.",
                file.display()
            ));
        }
        if self.keep_on.is_empty() {
            cluster.show_holders();
            return Ok(());
        }
        let is = |word: &str| self.keep_on == [word];
        let holders: Vec<&Node> = match (is("all"), is("none")) {
            (true, _) => cluster.running.iter().filter(|n| !n.is_keyless).collect(),
            (_, true) => Vec::new(),
            _ => self
                .keep_on
                .iter()
                .map(|name| cluster.node(name))
                .collect::<Result<_, _>>()?,
        };
        let key_pem = match holders.is_empty() {
            true if self.save.is_none() && self.from.is_none() => {
                return Err("that would delete the last copy of the CA's key: add --save FILE, or name a copy with --from FILE".into());
            }
            true => authority().map(|_| String::new())?,
            false => authority()?.key_pem(),
        };
        cluster.place_key(&key_pem, &holders, !is("all")).await?;
        cluster
            .record(format!(
                "the CA's key is kept on {}",
                self.keep_on.join(", ")
            ))
            .await?;
        Cluster::look(config).await?.show_holders();
        cluster.require_all_running("nothing was changed there")
    }
}

/// Loads the CA with its key, from `file` or from this node.
fn authority(config: &Config, file: Option<&Path>, option: &str) -> Result<Authority, Failure> {
    let dir = &config.paths.identity_dir;
    if let Some(file) = file {
        return Ok(Authority::load_key(dir, file)?);
    }
    Authority::load(dir)?.ok_or_else(|| {
        format!(
            "this node does not have the CA's key: run this where it is (`systole cluster ca-key`), or name a copy with \
             {option} FILE; if it is lost, run `systole cluster renew-keys --ca`"
        )
        .into()
    })
}

impl<'a> Cluster<'a> {
    async fn look(config: &'a Config) -> Result<Self, Failure> {
        client::daemon::require_full_member(config)?;
        let view = call::state(config).await?;
        if !view.quorate {
            return Err("this node has no quorum: see `systole status`".into());
        }
        let (mut running, mut absent) = (Vec::new(), Vec::new());
        for member in view.members {
            match Node::reach(config, &member).await {
                Ok(node) => running.push(node),
                Err(reason) if *member.node == *config.node.name => return Err(reason),
                Err(reason) => absent.push((member.node.to_string(), reason.to_string())),
            }
        }
        Ok(Self {
            config,
            running,
            absent,
        })
    }

    fn node(&self, name: &str) -> Result<&Node, Failure> {
        let is_it = |other: &str| other.eq_ignore_ascii_case(name);
        if let Some((_, reason)) = self.absent.iter().find(|(node, _)| is_it(node)) {
            return Err(format!("{name} does not answer ({reason}): start it, or remove it with `systole cluster leave --node {name}`").into());
        }
        let found = self.running.iter().find(|n| is_it(&n.name));
        found.ok_or_else(|| format!("{name} is not a member of this cluster").into())
    }

    fn require_all_running(&self, consequence: &str) -> Result<(), Failure> {
        let names: Vec<&str> = self.absent.iter().map(|(node, _)| node.as_str()).collect();
        match names.is_empty() {
            true => Ok(()),
            false => Err(format!(
                "these members do not answer, so {consequence}: {}; start them, or remove them with `systole cluster leave --node \
                 NAME`, and run this again",
                names.join(", ")
            ).into()),
        }
    }

    fn show_holders(&self) {
        for node in &self.running {
            let has = if node.has_authority_key {
                "has"
            } else {
                "does not have"
            };
            say(format_args!("{} {has} the CA's key.", node.name));
        }
        for (node, _) in &self.absent {
            say(format_args!("{node} does not answer."));
        }
    }

    async fn renew_authority(&self) -> Result<(), Failure> {
        self.require_all_running("the CA cannot be renewed")?;
        let Config { cluster, node, .. } = self.config;
        let is_restricted = self.running.iter().any(|n| n.is_restricted);
        let holds = |n: &&Node| {
            if is_restricted {
                n.has_authority_key
            } else {
                !n.is_keyless
            }
        };
        let mut holders: Vec<&Node> = self.running.iter().filter(holds).collect();
        if holders.is_empty() {
            holders.push(self.node(&node.name)?);
        }
        let keeper = holders.first().map_or("", |n| &n.name);
        let authority = Authority::create_on(&cluster.name, &cluster.id, keeper)?;
        let all: Vec<&Node> = self.running.iter().collect();
        self.renew(&all, &authority, authority.certificate_pem())
            .await?;
        let members = call::state(self.config).await?.members;
        if let Some(new) = members
            .iter()
            .find(|m| all.iter().all(|n| n.raft_id != m.raft_id))
        {
            return Err(format!(
                "{} has joined meanwhile: remove it, run this again, and let it join anew",
                new.node
            )
            .into());
        }
        self.place_key(&authority.key_pem(), &holders, is_restricted)
            .await?;
        for node in all {
            node.finish(true).await?;
        }
        self.record("new CA".to_owned()).await?;
        let holders: Vec<&str> = holders.iter().map(|n| n.name.as_str()).collect();
        say(format_args!(
            "The cluster has a new CA, whose key is on {}, and every member has a new key. The old CA, its certificates and \
             earlier join tokens are refused.",
            holders.join(", ")
        ));
        say(
            "A saved copy of the old CA's key is useless now. To save the new one or take it offline: `systole cluster ca-key --help`.",
        );
        Ok(())
    }

    /// Gives these nodes new keys. `ca_pem`: a new CA that they have to trust first, or nothing.
    async fn renew(
        &self,
        nodes: &[&Node],
        authority: &Authority,
        ca_pem: &str,
    ) -> Result<(), Failure> {
        let mut renewals = Vec::new();
        for node in nodes {
            renewals.push(Renewal::prepare(node, authority, ca_pem).await?);
        }
        self.advance(&renewals, Stage::Announced).await?;
        for Renewal {
            node,
            certificate_pem,
            ..
        } in &renewals
        {
            node.install(certificate_pem).await?;
        }
        self.advance(&renewals, Stage::InUse).await?;
        say("The new keys are in use; waiting for the connections to move to them.");
        self.until_connections_have_moved().await?;
        self.advance(&renewals, Stage::Retired).await
    }

    /// After an interrupted renewal, moves the connections to the keys that the nodes have switched to. The next renewal would
    /// close them.
    async fn catch_up(&self) -> Result<(), Failure> {
        let begun = self
            .running
            .iter()
            .filter_map(|node| Some((node, node.keys.as_ref()?)));
        let begun: Vec<_> = begun.filter(|(_, keys)| keys.other.is_some()).collect();
        for (node, from) in begun
            .iter()
            .filter(|(n, keys)| keys.other.as_ref() == Some(&n.in_use.key))
        {
            let to = Keys {
                key: node.in_use.key.clone(),
                other: Some(from.key.clone()),
                generation: node.in_use.generation,
            };
            self.change(node, from, &to).await?;
        }
        match begun.is_empty() {
            true => Ok(()),
            false => self.until_connections_have_moved().await,
        }
    }

    async fn until_connections_have_moved(&self) -> Result<(), Failure> {
        sleep(2 * Duration::from_millis(self.config.timing.connect_timeout_ms)).await;
        // A fencing daemon may be waiting for another over an old connection.
        self.until("fencing is in progress", async || {
            Ok(call::state(self.config).await?.intents.is_empty())
        })
        .await
    }

    async fn change(&self, node: &Node, from: &Keys, to: &Keys) -> Result<(), Failure> {
        let request = Request::ChangeKeys {
            node: node.name.as_str().into(),
            from: from.clone(),
            to: to.clone(),
        };
        call(self.config, &request, self.limit()).await?;
        Ok(())
    }

    /// Takes every renewal to this stage in the log, and waits until every running member knows.
    async fn advance(&self, renewals: &[Renewal<'_>], stage: Stage) -> Result<(), Failure> {
        let stage = stage as usize;
        for Renewal { node, stages, .. } in renewals {
            self.change(node, &stages[stage - 1], &stages[stage])
                .await?;
        }
        for member in &self.running {
            let knows = async || {
                let list = member.list().await?;
                // A remote node knows no other remote node.
                let is_stranger = |node: &Node| {
                    node.raft_id != member.raft_id
                        && [node, member].iter().all(|n| cib::remote::is_id(n.raft_id))
                };
                Ok(renewals
                    .iter()
                    .filter(|r| !is_stranger(r.node))
                    .all(|r| node::keys_in(&list, &r.node.name).as_ref() == Some(&r.stages[stage])))
            };
            self.until(
                &format!("{} has not learned of the new keys", member.name),
                knows,
            )
            .await?;
        }
        Ok(())
    }

    /// Stores the CA's key on `holders` first, then deletes it from the others.
    async fn place_key(
        &self,
        key_pem: &str,
        holders: &[&Node],
        is_restricted: bool,
    ) -> Result<(), Failure> {
        for node in holders {
            node.keep_authority(key_pem, is_restricted).await?;
        }
        for node in self
            .running
            .iter()
            .filter(|n| holders.iter().all(|h| h.name != n.name))
        {
            node.delete_authority_key(is_restricted).await?;
        }
        Ok(())
    }

    async fn until(
        &self,
        obstacle: &str,
        is_over: impl AsyncFn() -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let until = Instant::now() + self.limit();
        while !is_over().await? {
            if Instant::now() >= until {
                return Err(format!(
                    "{obstacle}; the cluster works as before: run this again later"
                )
                .into());
            }
            sleep(AGAIN).await;
        }
        Ok(())
    }

    async fn record(&self, what: String) -> Result<(), Failure> {
        let request = Request::Record {
            origin: client::daemon::origin(),
            kind: RecordKind::Done,
            what,
        };
        call(self.config, &request, self.limit()).await?;
        Ok(())
    }

    fn limit(&self) -> Duration {
        Duration::from_millis(self.config.timing.request_timeout_ms)
    }
}

impl<'a> Renewal<'a> {
    async fn prepare(node: &'a Node, authority: &Authority, ca_pem: &str) -> Result<Self, Failure> {
        let name = &node.name;
        let start = node.keys.clone();
        let start = start.ok_or_else(|| {
            format!("the cluster has not recorded the key of {name} yet: try again in a moment")
        })?;
        let prepared = node.prepare(ca_pem).await?;
        let (old, generation) = (prepared.key, prepared.generation);
        let new = authority.key_of(&prepared.csr_pem, name)?;
        let keys = |key: &str, other: Option<&str>, generation| Keys {
            key: key.to_owned(),
            other: other.map(str::to_owned),
            generation,
        };
        let next = generation.saturating_add(1);
        Ok(Self {
            node,
            certificate_pem: authority.sign_renewal(&prepared.csr_pem, name, node.raft_id, next)?,
            stages: [
                start,
                keys(&old, Some(&new), generation),
                keys(&new, Some(&old), next),
                keys(&new, None, next),
            ],
        })
    }
}
