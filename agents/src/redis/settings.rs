//! Works out the files and ports of a Redis server from the parameters of its resource and from its configuration file.

use super::config::{Config, Login};
use crate::{call::Call, programs::Owner};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The usual places of the server, each with its user, and of the configuration. The first that exists counts.
const SERVERS: [(&str, &str); 2] = [
    ("/usr/bin/redis-server", "redis"),
    ("/usr/bin/valkey-server", "valkey"),
];
const CONFIGS: [&str; 3] = [
    "/etc/redis.conf",
    "/etc/redis/redis.conf",
    "/etc/valkey/valkey.conf",
];
const USUAL_PORT: u16 = 6379;

/// Where a server keeps its files, and how the copies reach each other.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(super) program: PathBuf,
    /// The user who runs it, or why this node has none.
    pub(super) owner: Result<Owner, String>,
    pub(super) config: PathBuf,
    pub(super) directives: Config,
    /// The login that the parameters give the agent.
    pub(super) login: Option<Login>,
    /// The folder in which the server is started.
    pub(super) folder: PathBuf,
    /// The same as the parameter has it, with its links.
    pub(super) given_folder: PathBuf,
    pub(super) pid_file: PathBuf,
    pub(super) socket: PathBuf,
    /// The port at which replicas call the primary.
    port: u16,
    /// The port at which this server takes replicas.
    own_port: u16,
    /// The folder with the data.
    pub(super) data: PathBuf,
    pub(super) snapshot: PathBuf,
    /// The file to which it appends every write, if it does.
    log: Option<PathBuf>,
    tunnel_host: String,
    tunnel_ports: String,
}

/// What two servers on one node would both use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Shared {
    RunFile(PathBuf),
    Port(u16),
    Data(PathBuf),
}

impl Settings {
    pub(crate) fn of_call(call: &Call) -> Self {
        Self::on_this_node(|name| call.parameter(name))
    }

    pub(super) fn on_this_node<'p>(parameter: impl Fn(&str) -> Option<&'p str>) -> Self {
        let usual = CONFIGS.into_iter().find(|file| Path::new(file).is_file());
        let config = Path::new(parameter("config").or(usual).unwrap_or(CONFIGS[1]));
        let installed = SERVERS
            .into_iter()
            .find(|(file, _)| Path::new(file).is_file());
        let (program, user) = installed.unwrap_or(SERVERS[0]);
        let owner = Owner::named(parameter("user").unwrap_or(user));
        let given_folder = PathBuf::from(parameter("rundir").unwrap_or("/var/run/redis"));
        let folder = resolved(&given_folder);
        let read = |file: &Path| Some(text_of(file, owner.as_ref().ok()));
        let directives = Config::read(config, &folder, &read).unwrap_or_default();
        let value = |name| directives.value(name);
        let is_on = |name| directives.is_on(name);
        let number = |text: Option<&str>| text?.parse::<u16>().ok().filter(|port| *port > 0);
        let own_port = match is_on("tls-replication") {
            true => number(value("tls-port")),
            false => number(value("port")),
        };
        let own_port = own_port.unwrap_or(USUAL_PORT);
        let data = resolved(&directives.folder(&folder));
        let snapshot = value("dbfilename").unwrap_or("dump.rdb");
        let log = is_on("appendonly").then(|| {
            let folder = Path::new(value("appenddirname").unwrap_or("appendonlydir"));
            data.join(folder.join(value("appendfilename").unwrap_or("appendonly.aof")))
        });
        let login = parameter("admin_password").map(|password| Login {
            user: parameter("admin_user").map(str::to_owned),
            password: Some(password.to_owned()),
        });
        Self {
            program: parameter("bin").unwrap_or(program).into(),
            config: resolved(config),
            login,
            pid_file: folder.join(parameter("pidfile_name").unwrap_or("redis-server.pid")),
            socket: folder.join(parameter("socket_name").unwrap_or("redis.sock")),
            port: number(parameter("port")).unwrap_or(own_port),
            own_port,
            snapshot: data.join(snapshot),
            log,
            tunnel_host: parameter("tunnel_host").unwrap_or("127.0.0.1").to_owned(),
            tunnel_ports: parameter("tunnel_port_map").unwrap_or_default().to_owned(),
            owner,
            folder,
            given_folder,
            data,
            directives,
        }
    }

    /// Whether the server appends every write to a file.
    pub(super) fn is_logged(&self) -> bool {
        self.log.is_some()
    }

    /// Whether it writes its data to the disk at all. By default, it makes snapshots.
    pub(super) fn is_saved(&self) -> bool {
        self.is_logged() || self.directives.value("save") != Some("")
    }

    /// One of these files exists if the server has a whole log.
    pub(super) fn signs_of_log(&self) -> Vec<PathBuf> {
        let manifest = self.log.iter().map(|log| {
            let mut name = log.as_os_str().to_owned();
            name.push(".manifest");
            name.into()
        });
        manifest
            .chain(
                self.log
                    .iter()
                    .filter_map(|log| Some(self.data.join(log.file_name()?))),
            )
            .collect()
    }

    /// The files and folders from which the server loads its data. Before version 7, the log is a single file.
    pub(super) fn loaded_files(&self) -> Vec<PathBuf> {
        let Some(log) = &self.log else {
            return vec![self.snapshot.clone()];
        };
        let single = log.file_name().map(|name| self.data.join(name));
        log.parent()
            .map(Path::to_owned)
            .into_iter()
            .chain(single)
            .collect()
    }

    /// The host and the port that a replica follows if the primary is on this node.
    pub(crate) fn way_to(&self, node: &str) -> (String, u16) {
        let mut tunnels = self
            .tunnel_ports
            .split(';')
            .filter_map(|it| it.split_once(':'));
        let tunnel = tunnels.find(|(name, _)| name.trim() == node);
        match tunnel.and_then(|(_, port)| port.trim().parse().ok()) {
            Some(port) => (self.tunnel_host.clone(), port),
            None => (node.to_owned(), self.port),
        }
    }

    /// Returns the gravest thing that this server would share with another on its node.
    pub(super) fn shared_with(&self, other: &Self) -> Option<Shared> {
        let files = [
            (&self.pid_file, &other.pid_file),
            (&self.socket, &other.socket),
        ];
        if let Some((file, _)) = files.into_iter().find(|(own, others)| own == others) {
            return Some(Shared::RunFile(file.clone()));
        }
        if self.tunnel_ports.is_empty() && [self.port, self.own_port].contains(&other.own_port) {
            return Some(Shared::Port(other.own_port));
        }
        let snapshot = Some(&self.snapshot).filter(|it| **it == other.snapshot);
        let file = snapshot.or(self.log.as_ref().filter(|_| self.log == other.log))?;
        Some(Shared::Data(file.clone()))
    }
}

/// The text of a file, or of all that a name with a `*` stands for. With a file that cannot be read, the server does not start.
/// The server's user may say which files those are, so they are read with its rights.
fn text_of(path: &Path, owner: Option<&Owner>) -> String {
    let read = |file: &Path| match owner.map(|it| it.read(file)) {
        Some(bytes) => String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned(),
        None => cib::store::read_text(file).unwrap_or_default(),
    };
    let pattern = path.file_name().and_then(|it| it.to_str()?.split_once('*'));
    let Some(((start, end), folder)) = pattern.zip(path.parent()) else {
        return read(path);
    };
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names = Vec::from_iter(names.filter(|it| it.starts_with(start) && it.ends_with(end)));
    names.sort();
    Vec::from_iter(names.iter().map(|name| read(&folder.join(name)))).join("\n")
}

/// A path without links, as far as it exists.
pub(super) fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| {
        let parts = path.parent().zip(path.file_name());
        parts.map_or_else(|| path.into(), |(parent, name)| resolved(parent).join(name))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(parameters: &[(&str, &str)], config: &str) -> Settings {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, config).unwrap();
        let usual = [("config", file.path().to_str().unwrap()), NO_USER];
        let all = [parameters, &usual].concat();
        Settings::on_this_node(|name| all.iter().find(|it| it.0 == name).map(|it| it.1))
    }

    /// The files of a test are not those of any server's user.
    const NO_USER: (&str, &str) = ("user", "nobody at all");

    #[test]
    fn replicas_call_the_port_of_the_configuration_unless_they_are_told_another() {
        let way = |parameters: &[_], config| server(parameters, config).way_to("beta");
        assert_eq!(way(&[], "# port 1"), ("beta".to_owned(), 6379));
        assert_eq!(way(&[], "port 1\nPort \"6380\"").1, 6380);
        assert_eq!(
            way(&[], "port 0\ntls-port 7000\ntls-replication yes").1,
            7000
        );
        assert_eq!(way(&[("port", "6381")], "port 6380").1, 6381);
        let tunnels = [("tunnel_port_map", "alpha:7001; beta:7002")];
        assert_eq!(way(&tunnels, ""), ("127.0.0.1".to_owned(), 7002));
    }

    #[test]
    fn a_port_is_found_in_included_files() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("a.conf"), "port 6380").unwrap();
        fs::write(folder.path().join("b.conf.old"), "port 6381").unwrap();
        let settings = server(&[], &format!("include {}/*.conf", folder.path().display()));
        assert_eq!(settings.port, 6380);
    }

    #[test]
    fn two_servers_need_their_own_files_and_ports() {
        let first = server(&[("rundir", "/one")], "dir /data");
        let shared = |parameters: &[_], config| server(parameters, config).shared_with(&first);
        let (own, apart) = (("rundir", "/two"), "port 6380\ndir /other");
        assert_eq!(shared(&[own], apart), None);
        assert_eq!(
            shared(&[("rundir", "/one")], apart),
            Some(Shared::RunFile("/one/redis-server.pid".into()))
        );
        assert_eq!(shared(&[own], "dir /other"), Some(Shared::Port(6379)));
        assert_eq!(
            shared(&[own, ("port", "6379")], apart),
            Some(Shared::Port(6379))
        );
        assert_eq!(
            shared(&[own], "port 6380\ndir /data"),
            Some(Shared::Data("/data/dump.rdb".into()))
        );
    }
}
