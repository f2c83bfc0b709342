//! `cibsecret`: keeps the values of sensitive parameters in files that only root can read, instead of in the configuration.

use cib::{
    Element,
    edit::{Action, Operation},
    secrets::{self, Secret},
    store::read_secret,
};
use clap::{Args, Parser, Subcommand};
use client::{
    CommonArguments, Failure, Tool, ask, exit,
    fencing::Fencing,
    names,
    output::Output,
    source::{Source, of_daemon},
};
use diagnosis::passwords;
use proto::fencing::KeepRequest;
use protocol::level::Level;
use protocol::{disclosure::Disclosure, request::Request};
use scheduler::view::View;
use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs, io,
    path::PathBuf,
    process::ExitCode,
};

/// Keeps sensitive parameters of resources, fence devices and alerts out of the configuration.
///
/// The value goes into a file on every member, and on the remote nodes that may need it, that only root can read; the configuration has a hash of it. Nodes that are down get
/// the file when they return. Like any changed parameter, a new value restarts or reloads the resource.
#[derive(Debug, Parser)]
#[command(name = "cibsecret", version, disable_version_flag = true)]
pub struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    common: CommonArguments,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Set a parameter to a secret value.
    Set {
        #[command(flatten)]
        parameter: Parameter,
        /// The value. Without it, it is asked for or read from standard input, so that the list of processes does not show it.
        value: Option<String>,
    },
    /// Print a secret value.
    Get(Parameter),
    /// Check that this node has the right value.
    Check(Parameter),
    /// Move a value from the configuration into a file.
    Stash(Parameter),
    /// Move a secret value back into the configuration.
    Unstash(Parameter),
    /// Delete a secret parameter and its value.
    Delete(Parameter),
    /// Copy this node's secrets to all running members now.
    Sync,
    /// Delete the earlier values of all secrets. Saved configurations that refer to them no longer work afterwards.
    Prune,
}

#[derive(Debug, Args)]
struct Parameter {
    /// The id of the resource, the alert or the recipient.
    resource: String,
    /// The name of the parameter.
    name: String,
}

/// Runs `cibsecret`.
pub fn main(args: Vec<OsString>) -> ExitCode {
    client::main::<Arguments>(args)
}

impl Tool for Arguments {
    const NAME: &'static str = "cibsecret";

    fn common(&self) -> &CommonArguments {
        &self.common
    }

    fn run(&self, output: &mut Output) -> Result<u8, Failure> {
        let mut cluster = Cluster::connect()?;
        match &self.verb {
            Verb::Set { parameter, value } => {
                parameter.owner(&cluster.document)?;
                let value = value
                    .clone()
                    .map_or_else(|| ask::secret(&parameter.name), Ok)?;
                cluster.set(parameter, &value)?;
            }
            Verb::Get(parameter) => {
                output.verbatim();
                output.line(&cluster.secret(parameter)?);
            }
            Verb::Check(parameter) => drop(cluster.secret(parameter)?),
            Verb::Stash(parameter) => cluster.stash(parameter, output)?,
            Verb::Unstash(parameter) => {
                let value = cluster.secret(parameter)?;
                cluster.write(parameter, Some(&value))?;
            }
            Verb::Delete(parameter) => {
                let secret = Secret::of(&parameter.name, parameter.value(&cluster.document)?);
                cluster.write(parameter, None)?;
                cluster.remove_unused(secret.iter().map(Secret::file).collect())?;
            }
            Verb::Prune => cluster.remove_unused(cluster.files()?)?,
            Verb::Sync => cluster.sync()?,
        }
        let consequence = match self.verb {
            Verb::Set { .. } | Verb::Stash(_) | Verb::Sync => "fetches the secrets when it can",
            Verb::Delete(_) | Verb::Prune => {
                "keeps earlier values until `cibsecret prune` is run there"
            }
            Verb::Get(_) | Verb::Check(_) | Verb::Unstash(_) => return Ok(exit::OK),
        };
        for node in cluster.absent {
            output.line_to_error(&format!("{node} was not reached: it {consequence}."));
        }
        Ok(exit::OK)
    }
}

impl Parameter {
    fn owner<'a>(&self, document: &'a Element) -> Result<&'a Element, Failure> {
        let configuration = document.child("configuration");
        let mut sections = passwords::SECTIONS
            .iter()
            .filter_map(|it| configuration?.child(it));
        let found = sections.find_map(|all| all.find_id(&self.resource));
        let found = found.filter(|e| passwords::can_have_secrets(e));
        found.ok_or_else(|| {
            Failure::no_such(format!(
                "there is no primitive resource '{}'",
                self.resource
            ))
        })
    }

    /// Returns the parameter's element and its set, if it is set.
    fn pair<'a>(
        &self,
        document: &'a Element,
    ) -> Result<Option<(&'a Element, &'a Element)>, Failure> {
        let sets = self.owner(document)?.children_named("instance_attributes");
        let pairs = sets.flat_map(|set| set.children_named("nvpair").map(move |pair| (set, pair)));
        let mut found = pairs.filter(|(_, pair)| pair.attr("name") == Some(&self.name));
        match (found.next(), found.next()) {
            (first, None) => Ok(first),
            _ => Err(Failure::new(
                exit::CONFIG,
                format!(
                    "{} has '{}' more than once: only a parameter with one value can be secret",
                    self.resource, self.name
                ),
            )),
        }
    }

    fn value<'a>(&self, document: &'a Element) -> Result<&'a str, Failure> {
        let value = self
            .pair(document)?
            .and_then(|(_, pair)| pair.attr("value"));
        value.ok_or_else(|| {
            Failure::no_such(format!(
                "{} has no parameter '{}'",
                self.resource, self.name
            ))
        })
    }

    /// Returns the edit that sets or deletes the parameter.
    fn edit(&self, document: &Element, value: Option<&str>) -> Result<Operation, Failure> {
        let present = self
            .pair(document)?
            .and_then(|(set, pair)| set.id().zip(pair.id()));
        let made = || {
            let set = format!("{}-instance_attributes", self.resource);
            let pair = format!("{set}-{}", names::sanitized(&self.name));
            (set, pair)
        };
        let (set, pair) =
            present.map_or_else(made, |(set, pair)| (set.to_owned(), pair.to_owned()));
        let owner = self.owner(document)?;
        let section = match passwords::is_of_alerts(owner) {
            true => "alerts",
            false => "resources",
        };
        let pair = Element::new("nvpair").with_attr("id", pair);
        let Some(value) = value else {
            return Ok(Operation::new(Action::Delete, Some(pair)).in_section(section));
        };
        let pair = pair.with_attr("name", &self.name).with_attr("value", value);
        let set = Element::new("instance_attributes")
            .with_attr("id", set)
            .with_child(pair);
        let owner = Element::new(owner.name()).with_attr("id", &self.resource);
        let mut edit =
            Operation::new(Action::Modify, Some(owner.with_child(set))).in_section(section);
        edit.allow_create = true;
        Ok(edit)
    }
}

/// The running cluster, as it was when the tool started.
struct Cluster {
    source: Source,
    document: Element,
    dir: PathBuf,
    /// The members that run, and the others.
    nodes: Vec<String>,
    absent: BTreeSet<String>,
    /// The remote nodes, which get only the secrets of what may run or be probed there.
    remotes: BTreeSet<String>,
    feature_level: Option<u32>,
}

impl Cluster {
    fn connect() -> Result<Self, Failure> {
        let mut source = Source::from_environment()?;
        let daemon = source.live()?;
        let dir = daemon.config().paths.secrets_dir();
        let view = daemon.view().map_err(of_daemon)?;
        let members = view.members;
        let names = |is_here| {
            members
                .iter()
                .filter(move |m| m.is_here() == is_here)
                .map(|m| m.node.to_string())
        };
        Ok(Self {
            remotes: members
                .iter()
                .filter(|m| m.is_remote())
                .map(|m| m.node.to_string())
                .collect(),
            nodes: names(true).collect(),
            absent: names(false).collect(),
            document: source.document()?,
            feature_level: view.feature_level,
            source,
            dir,
        })
    }

    fn secret(&self, parameter: &Parameter) -> Result<String, Failure> {
        let Parameter { resource, name } = parameter;
        let read = read_secret(&self.dir, resource, name, parameter.value(&self.document)?);
        let plain = || {
            Failure::no_such(format!(
                "'{name}' of {resource} is not secret: see `cibsecret stash`"
            ))
        };
        read.ok_or_else(plain)?
            .map_err(|reason| Failure::new(exit::ERROR, reason))
    }

    fn stash(&mut self, parameter: &Parameter, output: &mut Output) -> Result<(), Failure> {
        let value = parameter.value(&self.document)?.to_owned();
        if Secret::of(&parameter.name, &value).is_some() {
            return Err(Failure::new(
                exit::EXISTS,
                format!("'{}' is secret already", parameter.name),
            ));
        }
        if value == secrets::PREFIX {
            // Pacemaker's file.
            return self.set(parameter, &self.secret(parameter)?);
        }
        self.set(parameter, &value)?;
        output.line_to_error("Earlier versions of the configuration still have this value: change it if anybody may have seen them.");
        Ok(())
    }

    /// The file of an earlier value stays: the resource is stopped with it, and somebody may restore an earlier configuration.
    fn set(&mut self, parameter: &Parameter, value: &str) -> Result<(), Failure> {
        let level = Level::SECRETS_OF_ALERTS.number();
        if passwords::is_of_alerts(parameter.owner(&self.document)?)
            && self.feature_level < Some(level)
        {
            let text = format!(
                "an alert can have a secret parameter only from feature level {level} on, because an older node would not read it: see `systole cluster status`"
            );
            return Err(Failure::new(exit::UNSAFE, text));
        }
        let before = parameter.value(&self.document).ok();
        let is_ours = before.is_some_and(|before| Secret::of(&parameter.name, before).is_some());
        if is_ours && self.secret(parameter).is_ok_and(|known| known == value) {
            // Configuration management runs this again and again; a new salt would restart the resource each time.
            return Ok(());
        }
        let salt = format!("{:032x}", rand::random::<u128>());
        let (secret, content) = Secret::seal(&parameter.name, value, &salt);
        self.store_everywhere(secret.file(), &content)?;
        self.write(parameter, Some(&secret.reference()))?;
        self.document = self.source.document()?;
        // Until now, `cibsecret prune` could take the file for unused.
        self.store_everywhere(secret.file(), &content)
    }

    fn write(&mut self, parameter: &Parameter, value: Option<&str>) -> Result<(), Failure> {
        self.source.apply(&parameter.edit(&self.document, value)?)
    }

    /// Returns the names of this node's files with secret parameters.
    fn files(&self) -> Result<BTreeSet<String>, Failure> {
        let entries = match fs::read_dir(&self.dir).and_then(Iterator::collect) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            Err(error) => {
                let text = format!("cannot read {}: {error}", self.dir.display());
                return Err(Failure::new(exit::ERROR, text));
            }
        };
        let name = |entry: &fs::DirEntry| entry.file_name().into_string().ok();
        let names = entries.iter().filter_map(name);
        Ok(names.filter(|name| secrets::is_file(name)).collect())
    }

    /// Deletes those of these files that the configuration does not refer to. A resource is stopped with the parameters that it was
    /// started with, so that has to have happened.
    fn remove_unused(&mut self, mut files: BTreeSet<String>) -> Result<(), Failure> {
        let is_idle = self
            .source
            .live()?
            .request(&Request::WaitIdle, None)
            .is_ok();
        let document = self.source.document()?;
        for secret in secrets::referenced(&document) {
            files.remove(&secret.file());
        }
        let view = View::of(&document, jiff::Timestamp::now().as_second());
        let is_managed =
            view.resources.iter().all(|r| r.managed) && view.nodes.iter().all(|n| !n.maintenance);
        let is_safe = is_idle && is_managed;
        if !is_safe && !files.is_empty() {
            let text = "earlier values are kept while the cluster is busy or something is unmanaged: run `cibsecret prune` later";
            return Err(Failure::new(exit::UNSAFE, text));
        }
        let mut deleted = BTreeMap::new();
        for file in files {
            let content = fs::read_to_string(self.dir.join(&file));
            self.delete_everywhere(file.clone())?;
            deleted.extend(content.ok().map(|content| (file, content)));
        }
        // A `cibsecret set` that ran at the same time may have begun to use one of them.
        for secret in secrets::referenced(&self.source.document()?) {
            if let Some((file, content)) = deleted.remove_entry(&secret.file()) {
                self.store_everywhere(file, &content)?;
            }
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<(), Failure> {
        for secret in secrets::referenced(&self.document) {
            let path = self.dir.join(secret.file());
            let content = fs::read_to_string(&path).ok();
            let content = content.filter(|content| secret.open(content).is_some());
            let missing = || {
                Failure::new(
                    exit::ERROR,
                    format!(
                        "{} is missing or damaged: run this on another node",
                        path.display()
                    ),
                )
            };
            self.store_everywhere(secret.file(), &content.ok_or_else(missing)?)?;
        }
        Ok(())
    }

    fn store_everywhere(&mut self, name: String, content: &str) -> Result<(), Failure> {
        self.on_all_nodes(KeepRequest {
            name,
            secret: content.into(),
            ..KeepRequest::default()
        })
    }

    fn delete_everywhere(&mut self, name: String) -> Result<(), Failure> {
        self.on_all_nodes(KeepRequest {
            name,
            remove: true,
            ..KeepRequest::default()
        })
    }

    /// Has all running members carry out a request. Another member on which it fails counts as absent from then on.
    fn on_all_nodes(&mut self, mut request: KeepRequest) -> Result<(), Failure> {
        // The daemon decides this too, unless it is of an earlier release and has not been restarted yet.
        let disclosure = LazyCell::new(|| Disclosure::of(&self.document, client::time::now_s()));
        let is_needed_on =
            |node: &str| disclosure.permits_file(node, &self.dir.join(&request.name));
        let nodes = self
            .nodes
            .iter()
            .filter(|node| request.remove || !self.remotes.contains(*node) || is_needed_on(node));
        request.nodes = Vec::from_iter(nodes.cloned());
        let kept = Fencing::connect().and_then(|mut daemon| daemon.keep(request));
        for failed in kept
            .map_err(of_daemon)?
            .into_iter()
            .filter(|k| !k.problem.is_empty())
        {
            if failed.node == self.source.own_node() {
                return Err(Failure::new(exit::ERROR, failed.problem));
            }
            self.nodes.retain(|node| *node != failed.node);
            self.absent
                .insert(format!("{} ({})", failed.node, failed.problem));
        }
        Ok(())
    }
}
