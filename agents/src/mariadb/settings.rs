//! The agent's parameters.

use super::{
    ACCEPT_LOSS, ADOPTS, PASSWORD, directory::Directory, options::Options, rules::support,
};
use crate::{
    call::{Call, Failure},
    programs::{Owner, in_seconds},
};
use ocf_runner::OcfCode;
use replication::Nodes;
use std::{
    env,
    ffi::OsString,
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    process::Command,
};

const USUAL_SOCKET: &str = "/run/mysqld/mysqld.sock";
const USUAL_PORT: u16 = 3306;
/// Galera uses this port for the same purpose, so firewalls often know it.
const USUAL_COPY_PORT: u16 = 4444;
/// `CHANGE MASTER` takes no longer password.
const PASSWORD_LENGTHS: std::ops::RangeInclusive<usize> = 12..=32;

/// The programs that make a new copy, each with its names from the newest to the oldest.
pub(super) const BACKUP: &[&str] = &["mariadb-backup", "mariabackup"];
pub(super) const UNPACK: &[&str] = &["mbstream"];

#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) datadir: PathBuf,
    pub(super) owner: Owner,
    pub(super) admin_user: String,
    pub(super) admin_password: Option<String>,
    pub(super) password: String,
    pub(super) copy_port: u16,
    pub(super) adopts: Nodes,
    pub(super) accepts_loss: bool,
    binary: Option<PathBuf>,
    config: Option<PathBuf>,
    socket: Option<PathBuf>,
    port: Option<u16>,
    logfile: Option<PathBuf>,
}

impl Settings {
    pub(super) fn of(call: &Call) -> Result<Self, Failure> {
        Self::from_parameters(|name| call.parameter(name))
    }

    pub(super) fn from_parameters<'p>(
        parameter: impl Fn(&str) -> Option<&'p str>,
    ) -> Result<Self, Failure> {
        let wrong = |text| Failure::new(OcfCode::ErrConfigured, text);
        let path = |name| match parameter(name).map(PathBuf::from) {
            Some(path) if path.is_relative() => {
                Err(wrong(format!("{name} must be an absolute path")))
            }
            path => Ok(path),
        };
        let port = |name| {
            let port = parameter(name).map(str::parse::<u16>).transpose();
            port.map_err(|_| wrong(format!("{name} must be a number from 1 to 65535")))
        };
        let datadir =
            path("datadir")?.ok_or_else(|| wrong("the parameter datadir is missing".to_owned()))?;
        let owner = Owner::named(parameter("user").unwrap_or("mysql"));
        let owner = owner.map_err(|text| {
            Failure::new(
                OcfCode::ErrInstalled,
                format!("{text}: install MariaDB's server"),
            )
        })?;
        let adopts = parameter(ADOPTS).unwrap_or_default().split_whitespace();
        Ok(Self {
            // The data directory is renamed when a new copy replaces it, so a link to it must be resolved.
            datadir: owner.resolve_others_links(&datadir),
            owner,
            admin_user: parameter("admin_user").unwrap_or("root").to_owned(),
            admin_password: parameter("admin_password").map(str::to_owned),
            password: parameter(PASSWORD).unwrap_or_default().to_owned(),
            copy_port: port("copy_port")?.unwrap_or(USUAL_COPY_PORT),
            adopts: adopts.map(str::to_owned).collect(),
            accepts_loss: parameter(ACCEPT_LOSS).and_then(cib::value::boolean) == Some(true),
            binary: path("binary")?,
            config: path("config")?,
            socket: path("socket")?,
            port: port("port")?,
            logfile: path("logfile")?,
        })
    }

    pub(super) fn validate(&self, call: &Call) -> Result<(), Failure> {
        if !PASSWORD_LENGTHS.contains(&self.password.len()) {
            let (least, most) = PASSWORD_LENGTHS.into_inner();
            let text = format!("the parameter {PASSWORD} must have {least} to {most} characters");
            return Err(Failure::new(OcfCode::ErrConfigured, text));
        }
        if call
            .parameter(ACCEPT_LOSS)
            .is_some_and(|it| cib::value::boolean(it).is_none())
        {
            let text = format!("the parameter {ACCEPT_LOSS} must be true or false");
            return Err(Failure::new(OcfCode::ErrConfigured, text));
        }
        let last = Directory::of(self).notes().and_then(|it| it.record());
        let was_primary = last.is_some_and(|it| Some(&*it.primary) == call.meta("on_node"));
        let checked = self.release().and_then(|_| self.check_node(was_primary));
        checked.map_err(|text| Failure::new(OcfCode::ErrInstalled, text))
    }

    /// Returns the server's release, or why the agent refuses it.
    pub(super) fn release(&self) -> Result<String, String> {
        let mut command = self.owner.command(&self.program()?);
        let command = command.args(["--no-defaults", "--version"]);
        support::release(&self.owner.output(command, in_seconds(20))?)
    }

    /// Fails if the server's configuration, or a missing program, keeps the agent from working on this node.
    /// A filter does not bar the last primary, which may be the only copy with all writes. No replica of such a primary counts.
    pub(super) fn check_node(&self, was_primary: bool) -> Result<(), String> {
        let options = Options::read(self)?;
        support::check(&options, &self.datadir)?;
        if !was_primary {
            support::check_filters(&options)?;
        }
        self.tool(BACKUP)?;
        self.tool(UNPACK)?;
        let device = |path: &Path| fs::metadata(path).ok().map(|about| about.dev());
        match device(&self.datadir).zip(self.datadir.parent().and_then(device)) {
            Some((own, parents)) if own != parents => Err(format!(
                "{} is a mount point, so a new copy cannot be put beside it; move the data into a folder on that file system",
                self.datadir.display()
            )),
            _ => Ok(()),
        }
    }

    pub(super) fn program(&self) -> Result<PathBuf, String> {
        let found = self
            .binary
            .clone()
            .or_else(|| self.find(&["mariadbd", "mysqld"]));
        found.filter(|it| it.is_file()).ok_or_else(|| {
            "the program mariadbd is missing: install the package mariadb-server, or correct the parameter binary".to_owned()
        })
    }

    /// Finds one of the server's other programs.
    pub(super) fn tool(&self, names: &[&str]) -> Result<PathBuf, String> {
        let package = match [BACKUP, UNPACK].contains(&names) {
            true => "mariadb-backup",
            false => "mariadb-server",
        };
        let name = names.first().unwrap_or(&"");
        self.find(names)
            .ok_or_else(|| format!("the program {name} is missing: install the package {package}"))
    }

    /// Programs beside the server come first, because they are of its release.
    fn find(&self, names: &[&str]) -> Option<PathBuf> {
        let own = self.binary.iter().filter_map(|it| it.parent());
        let own = own.flat_map(|it| {
            [
                it.to_owned(),
                it.with_file_name("bin"),
                it.with_file_name("scripts"),
            ]
        });
        let path = env::var_os("PATH").unwrap_or_default();
        let usual = ["/usr/sbin", "/usr/libexec", "/usr/bin"].map(PathBuf::from);
        let folders = Vec::from_iter(own.chain(env::split_paths(&path)).chain(usual));
        let mut files = names
            .iter()
            .flat_map(|name| folders.iter().map(move |it| it.join(name)));
        files.find(|file| file.is_file())
    }

    /// Returns a command for a program that reads the server's option files.
    pub(super) fn command(&self, program: &Path) -> Command {
        let mut command = self.owner.command(program);
        command.args(self.config.iter().map(|it| option("defaults-file", it)));
        command
    }

    pub(super) fn socket(&self, options: &Options) -> PathBuf {
        let configured = || {
            self.datadir
                .join(options.value("socket").unwrap_or(USUAL_SOCKET))
        };
        self.socket.clone().unwrap_or_else(configured)
    }

    pub(super) fn port(&self, options: &Options) -> u16 {
        let configured = options.value("port").and_then(|it| it.parse().ok());
        self.port.or(configured).unwrap_or(USUAL_PORT)
    }

    /// The file with the server's messages.
    pub(super) fn log(&self, options: &Options) -> PathBuf {
        let configured = options.value("log-error").map(|it| self.datadir.join(it));
        let log = self.logfile.clone().or(configured);
        match log.unwrap_or_else(|| self.beside("log")) {
            // The server does the same.
            log if log.extension().is_none() => log.with_extension("err"),
            log => log,
        }
    }

    /// The path of the data directory, with an ending.
    pub(super) fn beside(&self, ending: &str) -> PathBuf {
        let mut path = self.datadir.clone().into_os_string();
        path.push(format!(".{ending}"));
        path.into()
    }
}

/// An option of a command line whose value is a path.
pub(super) fn option(name: &str, path: &Path) -> OsString {
    let mut option = OsString::from(format!("--{name}="));
    option.push(path);
    option
}
