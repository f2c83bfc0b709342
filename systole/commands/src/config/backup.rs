//! `systole config backup` and `restore`. A backup is one XML file: the configuration with its list of nodes, the node's
//! `systole.toml`, and on request the secrets. It has no keys: a rebuilt cluster makes its own, so no old node can get into it.

use super::change::{self, Change, Consent, Origin, Reach};
use crate::{private_file, report::Report};
use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use cib::Element;
use clap::Args;
use client::{
    Failure, exit,
    fencing::Fencing,
    nodes,
    source::{self, Source, of_daemon},
    time,
};
use proto::fencing::KeepRequest;
use protocol::view::QUARANTINE;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};
use transport::{config::Config, members::List};

pub(super) const ROOT: &str = "systole-backup";
/// Raised only if an earlier release would restore a backup wrongly.
const FORMAT: &str = "1";

/// The contents of the files in the directory of secrets, by name.
type Secrets = BTreeMap<String, Vec<u8>>;

#[derive(Debug, Args)]
pub(super) struct Save {
    /// The file to write; only its owner can read it.
    file: PathBuf,
    /// Include the passwords of resources and fence devices. They are not encrypted.
    #[arg(long)]
    with_secrets: bool,
}

#[derive(Debug, Args)]
pub(super) struct Restore {
    /// A file that 'systole config backup' has written ("-": standard input).
    file: PathBuf,
    /// Only print the systole.toml of the node on which it was made.
    #[arg(long)]
    settings: bool,
    #[command(flatten)]
    consent: Consent,
}

impl Save {
    pub(super) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        let path = transport::config::path(None);
        let config = Config::load(&path).map_err(|e| of_daemon(e.into()))?;
        let mut backup = Element::new(ROOT)
            .with_attr("format", FORMAT)
            .with_attr("cluster", &config.cluster.name)
            .with_attr("node", &config.node.name)
            .with_attr("created", cib::dates::show(time::now_s()));
        members(&config).into_iter().for_each(|m| backup.push(m));
        backup.push(file("settings", "systole.toml", &read(&path)?));
        let dir = config.paths.secrets_dir();
        let secrets = match self.with_secrets {
            true => secrets(&dir, report)?,
            false => Secrets::new(),
        };
        for (name, content) in &secrets {
            backup.push(file("secret", name, content));
        }
        let document = document(&config, report)?;
        if self.with_secrets {
            refuse_incomplete(&document, &secrets, &dir)?;
        }
        let version = change::version(&document);
        backup.push(document);
        backup.set_attr("sha256", checksum(&backup));
        self.write(&backup)?;
        report.set("version", json!(version));
        report.set("secrets", json!(secrets.len()));
        let name = self.file.display();
        report.line(&format!(
            "Saved version {version} of the configuration in {name}."
        ));
        if self.with_secrets {
            report.line(&format!(
                "Secrets in it: {}. Keep it as safe as a password.",
                secrets.len()
            ));
        } else if fs::read_dir(&dir).is_ok_and(|mut entries| entries.next().is_some()) {
            report.line("It does NOT hold this cluster's secrets; to include them: --with-secrets");
        }
        Ok(exit::OK)
    }

    fn write(&self, backup: &Element) -> Result<(), Failure> {
        if backup.child("secret").is_none()
            && self.file.is_file()
            && cib::store::read_text(&self.file).is_ok_and(|old| old.contains("<secret "))
        {
            let remedy = if self.with_secrets {
                "delete it first"
            } else {
                "add --with-secrets"
            };
            let text = format!(
                "{} holds secrets, and the new backup would have none: choose another name, or {remedy}",
                self.file.display()
            );
            return Err(Failure::new(exit::CANNOT_CREATE, text));
        }
        let is_backup = |old: &str| old.contains(&format!("<{ROOT}"));
        private_file::save(&self.file, &backup.to_xml(), "a backup", is_backup)
    }
}

/// The document without its status: that of the running cluster, or else the copy on this node.
fn document(config: &Config, report: &mut Report) -> Result<Element, Failure> {
    let (mut document, doubt) = match Source::from_environment().and_then(whole_document) {
        Err(failure) if failure.code == exit::DISCONNECTED => {
            let doubt = "The cluster does not run here: using this node's last copy, which may be outdated.";
            let copy = crate::last_copy::read(&config.paths)?;
            (copy, Some(doubt.to_owned()))
        }
        read => read?,
    };
    report.set("may_be_outdated", json!(doubt.is_some()));
    doubt.iter().for_each(|doubt| report.line(doubt));
    document.retain_children(|part| part.name() != "status");
    Ok(document)
}

/// Returns the document, and a warning if it may lack a change.
fn whole_document(mut source: Source) -> Result<(Element, Option<String>), Failure> {
    let mut doubt = None;
    if let Ok(daemon) = source.live() {
        client::daemon::require_full_member(daemon.config()).map_err(of_daemon)?;
        let view = daemon.view().map_err(of_daemon)?;
        let lack = diagnosis::status::may_lack_changes(&view);
        doubt = lack.map(|it| format!("{} Make another backup then.", it.what));
    }
    let document = source.document()?;
    if source.is_partial() {
        let text = "access control lists hide a part of the cluster from you, so the backup would be incomplete: make it as root";
        return Err(Failure::new(exit::INSUFFICIENT_PRIVILEGE, text));
    }
    Ok((document, doubt))
}

/// Covers the elements in a backup and their attributes, however the file is indented or encoded. It must never change.
fn checksum(backup: &Element) -> String {
    let mut digest = Sha256::new();
    for element in backup
        .children()
        .flat_map(crate::configuration::with_descendants)
    {
        digest.update(format!(
            "{}\0{}\0",
            element.name(),
            element.children().count()
        ));
        for (name, value) in BTreeMap::from_iter(element.attrs()) {
            digest.update(format!("{name}={value}\0"));
        }
    }
    BASE64.encode(digest.finalize())
}

/// Checks a whole backup.
pub(super) fn verify(root: Element, name: &str) -> Result<(), Failure> {
    Backup::of(root, name).map(drop)
}

/// The members' addresses, for whoever builds the machines again.
fn members(config: &Config) -> Vec<Element> {
    let list = List::saved(config);
    let members = list.into_iter().flat_map(|list| list.members);
    let members = members.map(|(name, member)| {
        let addresses: Vec<String> = member.addresses.iter().map(ToString::to_string).collect();
        Element::new("member")
            .with_attr("name", name)
            .with_attr("addresses", addresses.join(","))
            .with_attr("witness", member.witness.to_string())
    });
    members.collect()
}

fn file(kind: &str, name: &str, content: &[u8]) -> Element {
    Element::new(kind)
        .with_attr("name", name)
        .with_attr("base64", BASE64.encode(content))
}

fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    fs::read(file).map_err(|error| unreadable(file, &error))
}

fn unreadable(file: &Path, error: &io::Error) -> Failure {
    let code = match error.kind() {
        io::ErrorKind::PermissionDenied => exit::INSUFFICIENT_PRIVILEGE,
        _ => exit::IO,
    };
    Failure::new(code, format!("cannot read {}: {error}", file.display()))
}

fn secrets(dir: &Path, report: &Report) -> Result<Secrets, Failure> {
    let entries: Vec<fs::DirEntry> = match fs::read_dir(dir).and_then(Iterator::collect) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        entries => entries.map_err(|error| unreadable(dir, &error))?,
    };
    let mut secrets = Secrets::new();
    for path in entries.iter().map(fs::DirEntry::path) {
        match path.file_name().and_then(|name| name.to_str()) {
            Some(name) if path.is_file() => drop(secrets.insert(name.to_owned(), read(&path)?)),
            _ => report.line(&format!(
                "Left out: {}. To bring secrets from Pacemaker into backups: cibsecret stash",
                path.display()
            )),
        }
    }
    Ok(secrets)
}

/// A secret that the document refers to, and that is missing or damaged.
fn lacking(document: &Element, secrets: &Secrets) -> Option<cib::secrets::Secret> {
    cib::secrets::referenced(document)
        .into_iter()
        .find(|secret| {
            let content = secrets.get(&secret.file());
            content.is_none_or(|content| secret.open(&String::from_utf8_lossy(content)).is_none())
        })
}

fn refuse_incomplete(document: &Element, secrets: &Secrets, dir: &Path) -> Result<(), Failure> {
    lacking(document, secrets).map_or(Ok(()), |secret| {
        let file = dir.join(secret.file());
        let text = format!(
            "{} is missing or damaged: make the backup on another node",
            file.display()
        );
        Err(Failure::new(exit::ERROR, text))
    })
}

impl Restore {
    pub(super) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        report.set("changed", json!(false));
        let name = self.file.display().to_string();
        let backup = Backup::of(source::read_file(&self.file)?, &name)?;
        if self.settings {
            report.set("settings", json!(backup.settings));
            report.line(backup.settings.trim_end());
            return Ok(exit::OK);
        }
        let mut source = Source::from_environment().map_err(|Failure { code, text }| {
            Failure::new(code, format!("{text}\n{}", backup.how_to_rebuild()))
        })?;
        let config = source.live()?.config().clone();
        let document = source.document()?;
        let members = nodes::all(&document).into_iter().filter(|n| !n.is_remote());
        let members: Vec<String> = members.map(|node| node.name).collect();
        let saved = super::in_schema_of(&document, &backup.root, report);
        let reach = self.consent.widen(match backup.secrets.is_empty() {
            true => Reach::AllButProtectionsAndSecrets,
            false => Reach::AllButProtections,
        });
        let change = Change::to(
            super::configuration(&saved, &name)?,
            document,
            &Origin::Past,
            reach,
        );
        self.refuse_too_early(&change, &backup)?;
        let new = backup.secrets_unlike(&config.paths.secrets_dir());
        let names: Vec<&str> = new.keys().map(String::as_str).collect();
        let order = change.show(&mut source, &names, report)?;
        let title = "Secrets to store, or to replace, on every node";
        report.list("secrets", title, &new.keys().cloned().collect::<Vec<_>>());
        if backup.has_other_settings_than(&config) {
            report.line("This node's systole.toml has other settings than the backup, and is left alone; to see those: --settings");
        }
        let view = source.live()?.view().map_err(of_daemon)?;
        let is_quarantined = view
            .concerns
            .iter()
            .any(|c| c.kind == QUARANTINE && *c.node == *config.node.name);
        if is_quarantined {
            report.line("This node is quarantined. If all members are, the whole configuration is replaced, which ends that.");
        }
        let is_in_place = change.is_empty() && !is_quarantined;
        if is_in_place && new.is_empty()
            || !change.is_agreed(&mut source, &order, &self.consent, report)?
        {
            return Ok(exit::OK);
        }
        // All of them: another node may lack what this one has.
        store(&backup.secrets, &members, &config.node.name, report)?;
        report.set("changed", json!(true));
        match is_in_place {
            true => report.line("The secrets are stored."),
            false => change.apply(&mut source, &order, &self.consent, report)?,
        }
        Ok(exit::OK)
    }

    /// A node that has not joined yet cannot be asked what still runs on it.
    fn refuse_too_early(&self, change: &Change, backup: &Backup) -> Result<(), Failure> {
        if change.strangers().is_empty() || self.consent.force {
            return Ok(());
        }
        let text = format!(
            "nothing was changed: the backup has nodes that are not members ({}), and what may still run there would start a \
             second time. Let them join first, or use --force if they are off for good\n{}",
            change.strangers().join(", "),
            backup.how_to_rebuild()
        );
        Err(Failure::new(exit::UNSAFE, text))
    }
}

fn store(secrets: &Secrets, nodes: &[String], own: &str, report: &Report) -> Result<(), Failure> {
    for (name, content) in secrets {
        let request = KeepRequest {
            name: name.clone(),
            secret: content.clone(),
            nodes: nodes.to_vec(),
            remove: false,
        };
        let kept = Fencing::connect().and_then(|mut daemon| daemon.keep(request));
        let kept = kept.map_err(of_daemon)?;
        for failed in kept.iter().filter(|kept| !kept.problem.is_empty()) {
            let text = format!(
                "cannot store the secret {name} on {}: {}",
                failed.node, failed.problem
            );
            if failed.node == own {
                return Err(Failure::new(exit::ERROR, text));
            }
            report.line(&format!(
                "{text}. Once that node is back, restore there too."
            ));
        }
    }
    Ok(())
}

/// A backup that was read.
struct Backup {
    root: Element,
    settings: String,
    secrets: Secrets,
}

impl Backup {
    /// Checks all of it, so that nothing of a damaged backup is used. An old backup has no checksum.
    fn of(root: Element, name: &str) -> Result<Self, Failure> {
        let wrong = |why: &str| Failure::new(exit::DATA, format!("{name} {why}"));
        if root.name() != ROOT {
            return Err(wrong(
                "is not a backup; for a configuration, use: systole config apply",
            ));
        }
        if root.attr("format") != Some(FORMAT) {
            return Err(wrong("is in a format that this version does not know"));
        }
        let files = |kind: &str| -> Result<Secrets, Failure> {
            let decoded = root.children_named(kind).map(|file| {
                let content = BASE64.decode(file.attr("base64")?).ok()?;
                Some((file.attr("name")?.to_owned(), content))
            });
            let all: Option<Secrets> = decoded.collect();
            all.ok_or_else(|| wrong(&format!("is damaged in one of its <{kind}>")))
        };
        let settings = files("settings")?.into_values().next().unwrap_or_default();
        if root
            .attr("sha256")
            .is_some_and(|saved| saved != checksum(&root))
        {
            return Err(wrong(
                "is damaged: it does not match its checksum. If you have edited it, remove the attribute sha256",
            ));
        }
        super::configuration(&root, name)?;
        let secrets = files("secret")?;
        if let Some(odd) = secrets
            .keys()
            .find(|name| Path::new(name).file_name() != Some(name.as_ref()))
        {
            return Err(wrong(&format!(
                "is damaged: '{odd}' is not the name of a secret"
            )));
        }
        if let Some(secret) = root
            .child("cib")
            .and_then(|document| lacking(document, &secrets))
            .filter(|_| !secrets.is_empty())
        {
            return Err(wrong(&format!(
                "is damaged: the secret {} is missing or altered",
                secret.file()
            )));
        }
        Ok(Self {
            settings: String::from_utf8_lossy(&settings).into_owned(),
            secrets,
            root,
        })
    }

    fn secrets_unlike(&self, dir: &Path) -> Secrets {
        let mut secrets = self.secrets.clone();
        secrets.retain(|name, content| fs::read(dir.join(name)).ok().as_ref() != Some(content));
        secrets
    }

    fn has_other_settings_than(&self, own: &Config) -> bool {
        let saved = Config::parse(&self.settings, Path::new("systole.toml"));
        saved.is_ok_and(|saved| {
            let alike = Config {
                cluster: own.cluster.clone(),
                node: own.node.clone(),
                members: own.members.clone(),
                ..saved
            };
            alike != *own
        })
    }

    fn how_to_rebuild(&self) -> String {
        let mut members: Vec<&Element> = self.root.children_named("member").collect();
        let is_witness = |member: &Element| member.attr("witness") == Some("true");
        members.sort_by_key(|member| is_witness(member));
        let cluster = process::shell::typed(self.root.attr("cluster").unwrap_or_default());
        let steps = members.iter().enumerate().map(|(at, member)| {
            let [name, addresses] = ["name", "addresses"].map(|a| member.attr(a).unwrap_or_default());
            let command = match (at, is_witness(member)) {
                (0, _) => format!("systole cluster init --name {cluster}"),
                (_, false) => "what 'systole cluster token' prints, with".to_owned(),
                (_, true) => "what 'systole cluster token' prints, with --witness".to_owned(),
            };
            format!("\n  on {name}: {command} --node {name} --address {addresses}; systole cluster start")
        });
        format!(
            "To build the cluster again before you restore:{}",
            steps.collect::<String>()
        )
    }
}
