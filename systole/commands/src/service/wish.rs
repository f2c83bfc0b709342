//! What the user wants: the options of `systole service add`, completed by asking.

use super::{check::Check, data::Data, relations::Relations, settings::Settings};
use crate::{configuration::DRBD_DEVICES, report::Report, safeguards::mirrored_mount};
use clap::{Args, ValueEnum};
use client::{Failure, values};
use std::{fmt, net::IpAddr};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Template {
    /// An address that moves to another node when its node fails
    Address,
    /// An address with a web server, or with any systemd unit
    Web,
    /// A primary with standbys that lose no commit, and its address
    Postgresql,
    /// A primary with replicas, and its address
    Redis,
    /// A primary with replicas that lose no commit, and its address
    Mariadb,
    /// A file system on shared storage, an NFS server and its address
    Nfs,
    /// A file system that DRBD mirrors between two nodes, a systemd unit and its address
    Drbd,
    /// A file system on a shared disk that all nodes mount at once
    Gfs2,
    /// A virtual machine of libvirt
    Vm,
    /// A command that runs at regular times on one node, such as that of another service
    Job,
    /// Any resource agents or systemd units, given with --agent
    Agents,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Server {
    Apache,
    Nginx,
}

#[derive(Debug, Default, Args)]
pub(super) struct Wish {
    /// The name of the service.
    name: Option<String>,
    /// The kind of service [default: what the other options or the name suggest].
    #[arg(short, long)]
    template: Option<Template>,
    /// The address at which clients reach it: a free one in the network of the nodes, or that of its database. Can be repeated.
    #[arg(long, value_name = "IP[/BITS]", value_parser = address)]
    pub(super) address: Vec<String>,
    /// The address is a failover or floating address, which Hetzner routes. This uses the login of a fence device, which you name only if there are several accounts.
    #[arg(long, value_name = "DEVICE", num_args = 0..=1, require_equals = true, default_missing_value = "", conflicts_with = "read_address")]
    pub(super) hetzner: Option<String>,
    /// web, nfs, drbd, job: the systemd unit to run. Can be repeated, and the units then start in the order given.
    #[arg(long, conflicts_with_all = ["server", "config", "command", "every", "at", "user", "parameter"])]
    pub(super) unit: Vec<String>,
    /// web: run this server through its resource agent, without systemd.
    #[arg(long)]
    pub(super) server: Option<Server>,
    /// The configuration file of the server [default: the distribution's], or libvirt's definition of the virtual machine.
    #[arg(long, value_name = "FILE", value_parser = absolute)]
    pub(super) config: Option<String>,
    /// postgresql, mariadb: the data directory [default: the distribution's].
    #[arg(long, value_name = "DIR", value_parser = absolute)]
    pub(super) data: Option<String>,
    /// postgresql, mariadb, --replicate, --copy: the node that has the data. The others get a copy [default: for mariadb and --replicate the node with data, or else this node].
    #[arg(long, value_name = "NODE")]
    pub(super) from: Option<String>,
    /// postgresql: whether commits continue with a single copy when no standby is left, or wait [default: continue].
    #[arg(long, value_name = "WHAT", value_parser = ["continue", "wait"])]
    pub(super) without_standby: Option<String>,
    /// postgresql, mariadb: a second address, which leads readers to a standby that is up to date, or else to the primary.
    #[arg(long, value_name = "IP[/BITS]", value_parser = address)]
    pub(super) read_address: Option<String>,
    /// redis: it is a cache, which may lose writes. Redis then does not have to put every write on its disk.
    #[arg(long)]
    pub(super) cache: bool,
    /// drbd: the name of the resource in DRBD's configuration.
    #[arg(long, value_name = "RESOURCE", value_parser = text)]
    pub(super) drbd: Option<String>,
    /// drbd, --replicate: the server flushes whatever it must not lose, as a database does. Other writes then do not wait for the other node.
    #[arg(long)]
    pub(super) flushes: bool,
    /// nfs, web, gfs2: a disk that all nodes share; drbd: DRBD's device. It is mounted where the service runs.
    #[arg(long, value_name = "PATH", value_parser = absolute)]
    pub(super) device: Option<String>,
    /// Where to mount the device.
    #[arg(long, value_name = "DIR", value_parser = absolute)]
    pub(super) directory: Option<String>,
    /// The file system on the device [default: ext4].
    #[arg(long, value_name = "TYPE")]
    pub(super) fstype: Option<String>,
    /// vm: move it to another node while it runs. The nodes' libvirt daemons reach each other over ssh.
    #[arg(long)]
    pub(super) live: bool,
    /// vm: run services inside it, as the guest node of this name. It is invited at that name, or at the address after '='.
    #[arg(long, value_name = "NODE[=ADDRESS]", value_parser = text)]
    pub(super) guest: Option<String>,
    /// job: the command line to run.
    #[arg(long)]
    pub(super) command: Option<String>,
    /// job: how often (30s, 5min, 24h).
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    pub(super) every: Option<String>,
    /// job: when, instead of --every: a time of day (02:30), or the five fields of a crontab ('30 2 * * mon').
    #[arg(long, value_name = "TIMES", value_parser = calendar, conflicts_with = "every")]
    pub(super) at: Option<String>,
    /// job: the user who runs it [default: root].
    #[arg(long)]
    pub(super) user: Option<String>,
    /// A part of your own: AGENT [as PART] [NAME=VALUE]..., such as 'ocf:heartbeat:mysql as db datadir=/srv/db' or
    /// 'systemd:nginx', without the quotes. Several parts run on one node, and start in the order given.
    #[arg(long, value_name = "WORD", num_args = 1..)]
    pub(super) agent: Vec<String>,
    /// With --agent: run it on every node. With --hetzner, also for web: then only the route moves, and a planned move refuses no connection.
    #[arg(long, conflicts_with = "promotable")]
    pub(super) clone: bool,
    /// With --agent: run it on every node, with one primary. An --address follows the primary.
    #[arg(long)]
    pub(super) promotable: bool,
    #[command(flatten)]
    pub(super) files: Data,
    #[command(flatten)]
    pub(super) check: Check,
    #[command(flatten)]
    pub(super) relations: Relations,
    #[command(flatten)]
    pub(super) settings: Settings,
    /// Another parameter for the agent of the server, machine, job or shared file system. Can be repeated.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = values::parameter)]
    pub(super) parameter: Vec<(String, String)>,
    /// It stands for a service of another product, and is to behave like that.
    #[arg(skip)]
    pub(super) is_converted: bool,
}

/// Checks an answer or an option, and returns it as the templates need it.
type Parse = fn(&str) -> Result<String, String>;

impl Template {
    /// The options that mean something for this template.
    fn options(self) -> &'static [&'static str] {
        match self {
            Self::Address => &["address"],
            Self::Web => &[
                "address",
                "unit",
                "server",
                "config",
                "device",
                "directory",
                "fstype",
            ],
            Self::Postgresql => &[
                "address",
                "config",
                "data",
                "from",
                "without-standby",
                "read-address",
            ],
            Self::Redis => &["address", "config", "cache"],
            Self::Mariadb => &["address", "config", "data", "from", "read-address"],
            Self::Nfs => &["address", "unit", "config", "device", "directory", "fstype"],
            Self::Drbd => &[
                "address",
                "unit",
                "drbd",
                "flushes",
                "device",
                "directory",
                "fstype",
            ],
            Self::Gfs2 => &["device", "directory"],
            Self::Vm => &["config", "live", "guest"],
            Self::Job => &["unit", "command", "every", "at", "user"],
            Self::Agents => &["agent", "address", "clone", "promotable"],
        }
    }
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

impl Wish {
    /// Asks for what is missing. Returns the name and the template.
    pub(super) fn complete(&mut self, report: &Report) -> Result<(String, Template), Failure> {
        need(
            report,
            &mut self.name,
            "a NAME",
            "Name of the service",
            name,
        )?;
        let name = name(self.name.as_deref().unwrap_or_default()).map_err(Failure::usage)?;
        let template = match self.template.or_else(|| self.suggested(&name)) {
            Some(template) => template,
            None => choose(report)?,
        };
        // With --hetzner, the address is on every node, so a server without a disk can be too.
        let may_be_clone =
            self.hetzner.is_some() && matches!(template, Template::Address | Template::Web);
        let mut given = self.given().filter(|it| !(may_be_clone && *it == "clone"));
        if let Some(option) = given.find(|option| !template.options().contains(option)) {
            return Err(Failure::usage(format!(
                "--{option} means nothing for the template {template}, which takes --{}; choose another with --template",
                template.options().join(", --")
            )));
        }
        self.ask(template, report)?;
        match self.contradiction() {
            Some(text) => Err(Failure::usage(text)),
            None => Ok((name, template)),
        }
    }

    /// Whether it gives a value for this parameter of some agent.
    pub(super) fn names_parameter(&self, name: &str) -> bool {
        let mut of_agents = self.agent.iter().filter_map(|word| word.split_once('='));
        self.flushes && name == mirrored_mount::OPTIONS
            || self.parameter.iter().any(|it| it.0 == name)
            || of_agents.any(|it| it.0 == name)
    }

    /// Whether it has directories mirrored, or paths copied.
    pub(super) fn moves_files(&self) -> bool {
        !self.files.replicate.is_empty() || !self.files.copy.is_empty()
    }

    fn contradiction(&self) -> Option<&'static str> {
        match (self.hetzner.is_some(), self.address.is_empty()) {
            (true, true) => Some("--hetzner needs an --address"),
            (false, false) if self.clone => Some(
                "--clone cannot be used with --address, unless --hetzner routes that address to one of the nodes",
            ),
            _ if !self.files.mirror_nodes.is_empty() && self.files.replicate.is_empty() => {
                Some("--mirror-nodes needs --replicate")
            }
            _ if self.clone && self.device.is_some() => {
                Some("--clone cannot be used with --device: only one node may mount it")
            }
            _ => None,
        }
    }

    fn given(&self) -> impl Iterator<Item = &'static str> + use<> {
        let options = [
            ("address", !self.address.is_empty()),
            ("unit", !self.unit.is_empty()),
            ("server", self.server.is_some()),
            ("config", self.config.is_some()),
            ("data", self.data.is_some()),
            ("from", self.from.is_some() && !self.moves_files()),
            ("without-standby", self.without_standby.is_some()),
            ("read-address", self.read_address.is_some()),
            ("cache", self.cache),
            ("drbd", self.drbd.is_some()),
            ("flushes", self.flushes && self.files.replicate.is_empty()),
            ("device", self.device.is_some()),
            ("directory", self.directory.is_some()),
            ("fstype", self.fstype.is_some()),
            ("live", self.live),
            ("guest", self.guest.is_some()),
            ("command", self.command.is_some()),
            ("every", self.every.is_some()),
            ("at", self.at.is_some()),
            ("user", self.user.is_some()),
            ("agent", !self.agent.is_empty()),
            ("clone", self.clone),
            ("promotable", self.promotable),
        ];
        options.into_iter().filter(|o| o.1).map(|o| o.0)
    }

    fn suggested(&self, name: &str) -> Option<Template> {
        let has = |options: &[&str]| self.given().any(|given| options.contains(&given));
        match Template::from_str(name, true) {
            _ if has(&["agent"]) => Some(Template::Agents),
            // Releases without the templates mariadb and gfs2 have taken those words for ordinary names.
            Ok(template)
                if !matches!(
                    template,
                    Template::Agents | Template::Mariadb | Template::Gfs2
                ) =>
            {
                Some(template)
            }
            _ if has(&["command", "every", "at"]) => Some(Template::Job),
            _ if !self.relations.with.is_empty() && !has(&["address"]) => Some(Template::Job),
            _ if has(&["cache"]) => Some(Template::Redis),
            _ if has(&["drbd"]) => Some(Template::Drbd),
            _ if has(&["unit", "server"]) => Some(Template::Web),
            _ if has(&["data", "from", "without-standby", "read-address"]) => {
                Some(Template::Postgresql)
            }
            _ => {
                let given = self
                    .given()
                    .filter(|it| self.hetzner.is_none() || *it != "clone");
                given.eq(["address"]).then_some(Template::Address)
            }
        }
    }

    fn ask(&mut self, template: Template, report: &Report) -> Result<(), Failure> {
        if template.options().contains(&"address") && template != Template::Agents {
            let question =
                "Address at which clients reach it (a free one in the network of the nodes)";
            need_one(report, &mut self.address, "--address", question, address)?;
        }
        let needs_disk = matches!(template, Template::Nfs | Template::Drbd | Template::Gfs2);
        if needs_disk || self.device.is_some() || self.directory.is_some() {
            let question = match template {
                Template::Drbd => "DRBD's device (/dev/drbd0)",
                _ => "Disk that all nodes share",
            };
            need(report, &mut self.device, "--device", question, absolute)?;
            need(
                report,
                &mut self.directory,
                "--directory",
                "Where to mount it",
                absolute,
            )?;
        }
        match template {
            Template::Web if self.server.is_none() && self.config.is_some() => Err(Failure::usage(
                "--config needs --server apache or --server nginx",
            )),
            Template::Web if self.server.is_none() => {
                let question = "Systemd unit of the server (nginx, apache2)";
                need_one(report, &mut self.unit, "--unit or --server", question, text)
            }
            Template::Drbd => {
                let question = "Name of the resource in DRBD's configuration";
                need(report, &mut self.drbd, "--drbd", question, text)?;
                let question = "Systemd unit of the server (dovecot, mariadb)";
                need_one(report, &mut self.unit, "--unit", question, text)?;
                through_drbd(self.device.as_deref().unwrap_or_default())
            }
            Template::Agents if self.agent.is_empty() => {
                let (mut line, question) = (
                    None,
                    "Agent and its parameters (ocf:heartbeat:mysql datadir=/srv/db)",
                );
                need(report, &mut line, "--agent", question, text)?;
                self.agent.extend(
                    line.unwrap_or_default()
                        .split_whitespace()
                        .map(str::to_owned),
                );
                Ok(())
            }
            Template::Vm => {
                let question = "File with the machine's definition (from 'virsh dumpxml')";
                need(report, &mut self.config, "--config", question, absolute)
            }
            Template::Job if self.unit.is_empty() => {
                need(
                    report,
                    &mut self.command,
                    "--command or --unit",
                    "Command to run",
                    text,
                )?;
                let question = "How often (30s, 5min, 24h)";
                match self.at {
                    Some(_) => Ok(()),
                    None => need(
                        report,
                        &mut self.every,
                        "--every or --at",
                        question,
                        seconds,
                    ),
                }
            }
            _ => Ok(()),
        }
    }
}

/// What is written to the disk below DRBD never reaches the other node.
fn through_drbd(device: &str) -> Result<(), Failure> {
    match device.starts_with(DRBD_DEVICES) {
        true => Ok(()),
        false => Err(Failure::usage(format!(
            "{device} would not be mirrored: --device must be DRBD's own, such as {DRBD_DEVICES}0, not the disk below it"
        ))),
    }
}

/// Asks until there is a value.
fn need(
    report: &Report,
    value: &mut Option<String>,
    option: &str,
    question: &str,
    parse: Parse,
) -> Result<(), Failure> {
    while value.is_none() {
        let answer = report.ask(&format!("{question}:"))?;
        let answer = answer.ok_or_else(|| Failure::usage(format!("give {option}. {question}.")))?;
        match parse(&answer) {
            Ok(answer) => *value = Some(answer),
            Err(expected) => eprintln!("{expected}"),
        }
    }
    Ok(())
}

/// The same for an option that can be repeated.
fn need_one(
    report: &Report,
    values: &mut Vec<String>,
    option: &str,
    question: &str,
    parse: Parse,
) -> Result<(), Failure> {
    let mut last = values.pop();
    need(report, &mut last, option, question, parse)?;
    values.extend(last);
    Ok(())
}

fn choose(report: &Report) -> Result<Template, Failure> {
    let all = Template::value_variants().iter();
    let lines = all.filter_map(|template| {
        let value = template.to_possible_value()?;
        Some(format!("  {:<11} {}", value.get_name(), value.get_help()?))
    });
    let lines = lines.collect::<Vec<_>>().join("\n");
    loop {
        let answer = report.ask(&format!("{lines}\nTemplate:"))?;
        let answer =
            answer.ok_or_else(|| Failure::usage(format!("give a --template:\n{lines}")))?;
        if let Ok(template) = Template::from_str(&answer, true) {
            return Ok(template);
        }
    }
}

pub(super) fn name(text: &str) -> Result<String, String> {
    let is_plain = text
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    match is_plain && text.starts_with(|c: char| c.is_ascii_alphabetic()) {
        true => Ok(text.to_owned()),
        false => Err(format!(
            "'{text}' cannot be a name: begin with a letter, and use letters, digits, '-' and '_'"
        )),
    }
}

fn address(text: &str) -> Result<String, String> {
    let (ip, bits) = text.split_once('/').unwrap_or((text, "0"));
    match (ip.parse::<IpAddr>(), bits.parse::<u8>()) {
        (Ok(_), Ok(_)) => Ok(text.to_owned()),
        _ => Err(
            "expected an address such as 192.0.2.100, 192.0.2.100/24 or 2001:db8::100".to_owned(),
        ),
    }
}

pub(super) fn absolute(text: &str) -> Result<String, String> {
    match text.starts_with('/') {
        true => Ok(text.to_owned()),
        false => {
            Err("expected a path that begins with '/' and is the same on every node".to_owned())
        }
    }
}

fn seconds(text: &str) -> Result<String, String> {
    values::time_ms(text).map(|ms| ms.div_ceil(1000).to_string())
}

fn calendar(text: &str) -> Result<String, String> {
    ocf_agents::job::Schedule::at(text, jiff::tz::TimeZone::UTC).map(|_| text.to_owned())
}

fn text(text: &str) -> Result<String, String> {
    match text {
        "" => Err("expected an answer; Ctrl-C ends this without a change".to_owned()),
        _ => Ok(text.to_owned()),
    }
}
