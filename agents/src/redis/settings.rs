//! Works out the files and ports of a Redis server from the parameters of its resource and from its configuration file.

use crate::call::Call;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Where the inner agent looks for the configuration.
const CONFIGS: [&str; 2] = ["/etc/redis.conf", "/etc/redis/redis.conf"];
const USUAL_PORT: u16 = 6379;
/// `include` lines are followed this deep, since they may form a loop.
const MOST_INCLUDES: usize = 4;

/// Where a server keeps its files, and how the copies reach each other.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) config: PathBuf,
    pub(crate) pid_file: PathBuf,
    pub(crate) socket: PathBuf,
    /// The port at which replicas call the primary.
    pub(crate) port: u16,
    /// The port at which this server takes replicas.
    own_port: u16,
    data_files: Vec<PathBuf>,
    tunnel_host: String,
    tunnel_ports: String,
}

/// What two servers on one node would both use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Shared {
    RunFile(PathBuf),
    Port(u16),
    Data(PathBuf),
}

impl Settings {
    pub(crate) fn of_call(call: &Call) -> Self {
        Self::on_this_node(|name| call.parameter(name))
    }

    pub(crate) fn on_this_node<'p>(parameter: impl Fn(&str) -> Option<&'p str>) -> Self {
        let usual = CONFIGS.into_iter().find(|file| Path::new(file).is_file());
        let config = Path::new(parameter("config").or(usual).unwrap_or(CONFIGS[1]));
        let all = directives(config, |file| Some(text_of(file))).unwrap_or_default();
        Self::of(resolved(config), parameter, &all)
    }

    fn of<'p>(
        config: PathBuf,
        parameter: impl Fn(&str) -> Option<&'p str>,
        directives: &[(String, String)],
    ) -> Self {
        let value = |name: &str| {
            let mut all = directives.iter();
            let last = all.rfind(|(known, _)| known.eq_ignore_ascii_case(name));
            last.map(|(_, value)| value.as_str())
        };
        let is_on = |name| value(name).is_some_and(|it| it.eq_ignore_ascii_case("yes"));
        let number = |text: Option<&str>| text?.parse::<u16>().ok().filter(|port| *port > 0);
        let own_port = match is_on("tls-replication") {
            true => number(value("tls-port")),
            false => number(value("port")),
        };
        let own_port = own_port.unwrap_or(USUAL_PORT);
        let folder = resolved(Path::new(parameter("rundir").unwrap_or("/var/run/redis")));
        // The server is started in that folder.
        let data = resolved(&folder.join(value("dir").unwrap_or_default()));
        let snapshot = value("dbfilename").unwrap_or("dump.rdb");
        let log = is_on("appendonly").then(|| {
            let folder = Path::new(value("appenddirname").unwrap_or("appendonlydir"));
            data.join(folder.join(value("appendfilename").unwrap_or("appendonly.aof")))
        });
        Self {
            config,
            pid_file: folder.join(parameter("pidfile_name").unwrap_or("redis-server.pid")),
            socket: folder.join(parameter("socket_name").unwrap_or("redis.sock")),
            port: number(parameter("port")).unwrap_or(own_port),
            own_port,
            data_files: [data.join(snapshot)].into_iter().chain(log).collect(),
            tunnel_host: parameter("tunnel_host").unwrap_or("127.0.0.1").to_owned(),
            tunnel_ports: parameter("tunnel_port_map").unwrap_or_default().to_owned(),
        }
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
    pub(crate) fn shared_with(&self, other: &Self) -> Option<Shared> {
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
        let mut data = self.data_files.iter();
        let file = data.find(|file| other.data_files.contains(file))?;
        Some(Shared::Data(file.clone()))
    }
}

/// Returns the name and the first argument of each directive of a configuration file in order, with those of the files that it includes.
/// `read` returns the text of a file. Returns `None` if one cannot be read.
pub fn directives(
    file: &Path,
    read: impl Fn(&Path) -> Option<String>,
) -> Option<Vec<(String, String)>> {
    included(file, &read, MOST_INCLUDES)
}

fn included(
    file: &Path,
    read: &impl Fn(&Path) -> Option<String>,
    depth: usize,
) -> Option<Vec<(String, String)>> {
    let mut all = Vec::new();
    for line in read(file)?.lines() {
        let mut words = line
            .split_whitespace()
            .map(|word| word.trim_matches(['"', '\'']));
        match words.next().zip(words.next()) {
            Some((name, other)) if name.eq_ignore_ascii_case("include") => {
                all.extend(included(Path::new(other), read, depth.checked_sub(1)?)?);
            }
            Some((name, value)) => all.push((name.to_owned(), value.to_owned())),
            None => {}
        }
    }
    Some(all)
}

/// The text of a file, or of all that a name with a `*` stands for. With a file that cannot be read, the server does not start.
fn text_of(path: &Path) -> String {
    let read = |file: &Path| cib::store::read_text(file).unwrap_or_default();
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
        let all = directives(Path::new("/conf"), |_| Some(config.to_owned())).unwrap();
        let parameter = |name: &str| parameters.iter().find(|it| it.0 == name).map(|it| it.1);
        Settings::of("/conf".into(), parameter, &all)
    }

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
        let main = folder.path().join("main");
        fs::write(&main, format!("include {}/*.conf", folder.path().display())).unwrap();
        fs::write(folder.path().join("a.conf"), "port 6380").unwrap();
        fs::write(folder.path().join("b.conf.old"), "port 6381").unwrap();
        let settings = Settings::on_this_node(|name| main.to_str().filter(|_| name == "config"));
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
