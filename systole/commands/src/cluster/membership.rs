//! Compares the membership that a node has with the one that a command asks for, so that the command can be repeated.
//!
//! It must never change anything.

use super::{
    Failure,
    init::{Place, list, obstacles},
};
use crate::{ports::numbers, report::Report};
use proto::join::{LookRequest, keys_client::KeysClient};
use serde_json::json;
use std::{net::SocketAddr, path::Path, time::Duration};
use tokio::time::timeout;
use tonic::{Code, Status};
use transport::{
    config::{Config, bad_name},
    identity,
    members::List,
    tls::{Connector, Target},
};

/// How long another member may take to say whether it still knows this node.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// The membership that a command asks for. What is `None`, or left out of the place, is not compared.
pub(super) struct Wanted<'a> {
    pub(super) cluster: &'a str,
    /// The fingerprint of the CA, which tells clusters of the same name apart.
    pub(super) authority: Option<&'a str>,
    pub(super) witness: Option<bool>,
    pub(super) place: &'a Place,
}

impl Wanted<'_> {
    /// Returns whether the command has to make this membership now. If it has not, this says why.
    ///
    /// # Errors
    /// The node has another membership, or a name is invalid.
    pub(super) async fn is_to_be_made(
        &self,
        path: &Path,
        is_dry: bool,
        report: &mut Report,
    ) -> Result<bool, Failure> {
        let (node, cluster) = (self.place.node_name()?, self.cluster);
        if let Some(reason) = bad_name(cluster).or_else(|| bad_name(&node)) {
            return Err(format!("the name {reason}").into());
        }
        if !is_dry {
            super::destroyed::forget(path, report)?;
        }
        let is_missing = self.place.force || !path.exists();
        if !is_missing {
            self.refuse_differences(path, report).await?;
            report.line(&format!(
                "This node, '{node}', is already a member of cluster '{cluster}': unchanged."
            ));
        } else if is_dry {
            obstacles(path, &self.place.paths()?, self.place.force)?;
            report.line(&format!(
                "This node, '{node}', would become a member of cluster '{cluster}' (--dry-run)."
            ));
        }
        if is_dry {
            report.set("would_change", json!(is_missing));
        }
        Ok(is_missing && !is_dry)
    }

    async fn refuse_differences(&self, path: &Path, report: &mut Report) -> Result<(), Failure> {
        let differences = match Config::load(path) {
            Ok(config) => {
                describe(&config, report);
                self.differences(&config).await?
            }
            Err(error) => vec![error.to_string()],
        };
        report.set("differences", json!(differences));
        if !differences.is_empty() {
            return Err(format!(
                "this node already has files of a cluster ({}), and they differ from the request:\n  {}\n\
                 Nothing was changed. To change addresses or ports, edit that file and run `systole cluster restart`. To give up \
                 the membership, run `systole cluster leave`, or stop the node and add --force.",
                path.display(),
                differences.join("\n  ")
            )
            .into());
        }
        Ok(())
    }

    /// Returns a sentence for each difference.
    pub(super) async fn differences(&self, config: &Config) -> Result<Vec<String>, Failure> {
        let mut found = self.in_settings(config)?;
        let identity = match config.identity_files().identity() {
            Ok(identity) => identity,
            Err(error) if !rustix::process::geteuid().is_root() => {
                return Err(
                    format!("cannot use this node's keys: {error}; run this as root").into(),
                );
            }
            Err(error) => {
                found.push(format!("its keys cannot be used: {error}"));
                return Ok(found);
            }
        };
        let (_, trusted) = identity::public_part(&config.paths.identity_dir)?;
        let is_foreign = self
            .authority
            .is_some_and(|ca| trusted.iter().all(|own| own != ca));
        if is_foreign && config.cluster.name == self.cluster {
            found.push("the token is for another cluster of the same name, or older than this cluster's CA".to_owned());
        }
        match witness_or_refusal(config, &Connector::new(&identity, &config.timing)?).await {
            Err(refusal) => found.push(refusal),
            Ok(is) => match (is, self.witness) {
                (Some(true), Some(false)) => {
                    found.push("it is a witness, not a full member".to_owned())
                }
                (Some(false), Some(true)) => {
                    found.push("it is a full member, not a witness".to_owned())
                }
                _ => {}
            },
        }
        Ok(found)
    }

    fn in_settings(&self, config: &Config) -> Result<Vec<String>, Failure> {
        let (place, paths) = (self.place, self.place.paths()?);
        let mut found = Vec::new();
        let mut compare = |what: &str, is: &str, wanted: &str| {
            if is != wanted {
                found.push(format!("{what} '{is}', not '{wanted}'"));
            }
        };
        compare("its cluster is", &config.cluster.name, self.cluster);
        compare("its name is", &config.node.name, &place.node_name()?);
        if !place.addresses.is_empty() {
            compare(
                "its addresses are",
                &list(&config.node.addresses),
                &list(&place.addresses),
            );
        }
        if place.ports.is_some() {
            compare(
                "its ports are",
                &list(&numbers(config.ports)),
                &list(&numbers(place.ports())),
            );
        }
        if place.root.is_some() {
            let [is, wanted] = [&config.paths, &paths].map(|p| p.state_dir.to_string_lossy());
            compare("its state is in", &is, &wanted);
        }
        let missing = paths
            .agents_dirs
            .iter()
            .filter(|dir| !config.paths.agents_dirs.contains(dir));
        found
            .extend(missing.map(|dir| format!("it does not look for agents in {}", dir.display())));
        Ok(found)
    }
}

/// Sets the fields that describe a membership.
pub(super) fn describe(config: &Config, report: &mut Report) {
    report.set("cluster", json!(config.cluster.name));
    report.set("id", json!(config.cluster.id));
    report.set("node", json!(config.node.name));
    report.set("addresses", json!(config.node.addresses));
}

/// Returns whether this node is a witness, if that is known. It asks the others, because the files of a node that was removed in
/// its absence still call it a member.
async fn witness_or_refusal(
    config: &Config,
    connector: &Connector,
) -> Result<Option<bool>, String> {
    let list = list_of_any(config, connector).await?;
    let list = list.unwrap_or_else(|| List::saved(config).unwrap_or_default());
    Ok(list
        .members
        .get(&config.node.name)
        .map(|member| member.witness))
}

/// Returns whether the members accept this node. `None`: none of them has said.
pub(super) async fn is_known_to_members(config: &Config) -> Option<bool> {
    let connector =
        Connector::new(&config.identity_files().identity().ok()?, &config.timing).ok()?;
    list_of_any(config, &connector)
        .await
        .map_or(Some(false), |list| list.map(|_| true))
}

/// Returns the list of the first member that answers, or the refusal of one if none accepts this node.
async fn list_of_any(config: &Config, connector: &Connector) -> Result<Option<List>, String> {
    let own = &config.node.name;
    let saved = List::saved(config).unwrap_or_default();
    let mut outcome = Ok(None);
    let known = match saved.members.is_empty() {
        true => List::configured(config),
        false => saved,
    };
    for (node, member) in known
        .members
        .iter()
        .filter(|(node, member)| *node != own && !member.is_remote())
    {
        for address in &member.addresses {
            let address = SocketAddr::new(*address, member.ports.join);
            match timeout(ANSWER_LIMIT, list_of(connector, node, address)).await {
                Ok(Ok(list)) => return Ok(Some(list)),
                Ok(Err(status)) if status.code() == Code::PermissionDenied => {
                    outcome = Err(format!(
                        "'{node}' no longer accepts it: {}",
                        status.message()
                    ));
                }
                _ => {}
            }
        }
    }
    outcome
}

async fn list_of(connector: &Connector, node: &str, address: SocketAddr) -> Result<List, Status> {
    let target = Target {
        address,
        node,
        from: None,
    };
    let connection = connector.connect(&target).await;
    let connection = connection.map_err(|error| Status::unavailable(error.to_string()))?;
    let reply = KeysClient::new(connection.channel)
        .look(LookRequest {})
        .await?;
    serde_json::from_slice(&reply.into_inner().list)
        .map_err(|error| Status::internal(error.to_string()))
}
