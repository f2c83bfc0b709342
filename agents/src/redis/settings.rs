//! Works out the files and ports of a Redis server from the parameters of its resource and from its configuration file.

use super::{
    config::{Config, Login},
    includes,
    rules::durability::{Cache, LOG, Setting},
};
use crate::{call::Call, programs::Owner};
use std::{
    cell::RefCell,
    path::{Path, PathBuf},
};

/// The usual places of the server, each with its user.
const SERVERS: [(&str, &str); 3] = [
    ("/usr/bin/redis-server", "redis"),
    ("/usr/bin/valkey-server", "valkey"),
    ("/usr/sbin/redis-server", "redis"),
];
/// The usual places of the configuration. The first that exists counts.
pub const USUAL_CONFIGS: [&str; 5] = [
    "/etc/redis.conf",
    "/etc/redis/redis.conf",
    "/etc/valkey/valkey.conf",
    "/etc/valkey/default.conf",
    "/etc/redis/default.conf",
];
/// The parameter that declares a cache.
pub const CACHE: &str = "cache";
pub(super) const USUAL_PORT: u16 = 6379;

/// Where a server keeps its files, and how the copies reach each other.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(super) program: PathBuf,
    /// The user who runs it, or why this node has none.
    pub(super) owner: Result<Owner, String>,
    pub(super) config: PathBuf,
    pub(super) directives: Config,
    /// Why the server may lose writes, if it may.
    pub(super) cache: Option<Cache>,
    /// The login that the parameters give the agent.
    pub(super) login: Option<Login>,
    /// The folder in which the server is started.
    pub(super) folder: PathBuf,
    /// The same as the parameter has it, with its links.
    pub(super) given_folder: PathBuf,
    pub(super) pid_file: PathBuf,
    pub(super) socket: PathBuf,
    /// The port at which replicas call the primary.
    pub(super) port: u16,
    /// The port at which this server takes replicas.
    pub(super) own_port: u16,
    /// The folder with the data.
    pub(super) data: PathBuf,
    pub(super) snapshot: PathBuf,
    /// The folder with the append-only files, whether or not the server is to write them, and how their paths begin.
    pub(super) log_folder: PathBuf,
    log: PathBuf,
    /// The only append-only file of a server before version 7.
    pub(super) single_log: PathBuf,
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
        let parameter = |name: &str| Some(parameter(name)?.trim()).filter(|it| !it.is_empty());
        let usual = USUAL_CONFIGS
            .into_iter()
            .find(|file| Path::new(file).is_file());
        let config = Path::new(parameter("config").or(usual).unwrap_or(USUAL_CONFIGS[1]));
        let (program, user) = usual_server(
            |file| Path::new(file).is_file(),
            |user| Owner::named(user).is_ok(),
        );
        let owner = Owner::named(parameter("user").unwrap_or(user));
        let given_folder = PathBuf::from(parameter("rundir").unwrap_or("/var/run/redis"));
        let folder = resolved(&given_folder);
        let files = RefCell::default();
        let read =
            |name: &Path| includes::texts_of(name, owner.as_ref().ok(), &mut files.borrow_mut());
        let directives = Config::read(config, &folder, &read);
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
        let log_folder = data.join(value("appenddirname").unwrap_or("appendonlydir"));
        let log_name = value("appendfilename").unwrap_or("appendonly.aof");
        let login = parameter("admin_password").map(|password| Login {
            user: parameter("admin_user").map(str::to_owned),
            password: Some(password.to_owned()),
        });
        let is_declared = parameter(CACHE).and_then(cib::value::boolean) == Some(true);
        Self {
            cache: Cache::of(is_declared, &directives),
            program: parameter("bin").unwrap_or(program).into(),
            config: resolved(config),
            login,
            pid_file: folder.join(parameter("pidfile_name").unwrap_or("redis-server.pid")),
            socket: folder.join(parameter("socket_name").unwrap_or("redis.sock")),
            port: number(parameter("port")).unwrap_or(own_port),
            own_port,
            snapshot: data.join(snapshot),
            log: log_folder.join(log_name),
            single_log: data.join(log_name),
            log_folder,
            tunnel_host: parameter("tunnel_host").unwrap_or("127.0.0.1").to_owned(),
            tunnel_ports: parameter("tunnel_port_map").unwrap_or_default().to_owned(),
            owner,
            folder,
            given_folder,
            data,
            directives,
        }
    }

    /// Whether the configuration file has the server append every write to a log.
    pub(super) fn asks_for_log(&self) -> bool {
        self.directives.is_on(LOG.name)
    }

    /// Whether only the agent has it do that.
    pub(super) fn imposes_log(&self) -> bool {
        self.cache.is_none() && !self.asks_for_log()
    }

    /// Whether either of them does.
    pub(super) fn is_logged(&self) -> bool {
        self.cache.is_none() || self.asks_for_log()
    }

    /// The value that the configuration file gives a setting.
    pub(super) fn in_file(&self, setting: Setting) -> &str {
        let older = setting.name.replace("replica", "slave");
        let given = self.directives.value_of_any(&[setting.name, &older]);
        given.unwrap_or(setting.default)
    }

    /// Whether it writes its data to the disk at all. By default, it makes snapshots.
    pub(super) fn is_saved(&self) -> bool {
        self.is_logged() || self.directives.value("save") != Some("")
    }

    /// The file of the log that has this ending.
    pub(super) fn log_part(&self, ending: &str) -> PathBuf {
        let mut path = self.log.as_os_str().to_owned();
        path.extend([".", ending].map(std::ffi::OsStr::new));
        path.into()
    }

    pub(super) fn manifest(&self) -> PathBuf {
        self.log_part("manifest")
    }

    /// The file that takes the writes while the server has no whole log.
    pub(super) fn unfinished_log(&self) -> PathBuf {
        let name = self.log.file_name().unwrap_or_default().display();
        self.log_folder.join(format!("temp-{name}.incr"))
    }

    pub(super) fn shares_log_with(&self, other: &Self) -> bool {
        self.is_logged() && other.is_logged() && self.log == other.log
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
        let file = snapshot.or(self.shares_log_with(other).then_some(&self.log))?;
        Some(Shared::Data(file.clone()))
    }
}

/// The program and the user that a node has. Valkey may come with a link `redis-server`, but without a user of that name.
fn usual_server(
    has_file: impl Fn(&str) -> bool,
    has_user: impl Fn(&str) -> bool,
) -> (&'static str, &'static str) {
    let first = |fits: &dyn Fn(&(&str, &str)) -> bool| SERVERS.into_iter().find(|it| fits(it));
    first(&|(file, user)| has_file(file) && has_user(user)).unwrap_or_else(|| {
        let (program, user) = first(&|it| has_file(it.0)).unwrap_or(SERVERS[0]);
        (program, first(&|it| has_user(it.1)).map_or(user, |it| it.1))
    })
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
    use std::fs;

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
    fn a_port_is_found_in_included_files_even_if_one_cannot_be_read() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("a.conf"), "port 6380").unwrap();
        fs::write(folder.path().join("b.conf.old"), "port 6381").unwrap();
        std::os::unix::fs::symlink("lost", folder.path().join("c.conf")).unwrap();
        let settings = server(&[], &format!("include {}/*.conf", folder.path().display()));
        assert_eq!(settings.port, 6380);
    }

    #[test]
    fn a_link_to_valkey_does_not_need_the_user_of_redis() {
        let of = |files: &str, users: &str| {
            let is_there = |file: &str| {
                files
                    .split(' ')
                    .any(|it| file == format!("/usr/bin/{it}-server"))
            };
            usual_server(is_there, |user| users.contains(user))
        };
        assert_eq!(of("redis valkey", "valkey"), SERVERS[1]);
        assert_eq!(of("redis valkey", "redis valkey"), SERVERS[0]);
        assert_eq!(of("valkey", ""), SERVERS[1]);
        let suses = "/usr/sbin/redis-server";
        assert_eq!(usual_server(|it| it == suses, |_| true), (suses, "redis"));
        assert_eq!(of("", "valkey").1, "valkey", "the program is elsewhere");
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
        let beside = "port 6380\ndir /data\ndbfilename other.rdb";
        let log = "/data/appendonlydir/appendonly.aof";
        assert_eq!(shared(&[own], beside), Some(Shared::Data(log.into())));
        assert_eq!(shared(&[own, (CACHE, "true")], beside), None);
    }
}
