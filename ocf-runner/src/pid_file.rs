//! Says where the server of a resource writes its process id, so that a server can be recognised which the cluster has not started.

use crate::{Action, KnownProgram};
use std::path::{Path, PathBuf};

/// The parameters by which any agent names the pid file of its own server.
const PARAMETERS: [&str; 3] = ["pidfile", "pid_file", "pid"];

/// The settings by which the configurations of servers name a pid file, in lower case.
const SETTINGS: [&str; 4] = ["pid", "pidfile", "pid file", "olcpidfile"];

/// Where to look for the id of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PidFile {
    /// In this file.
    At(PathBuf),
    /// In the file that this configuration names; see [`PidFile::named_in`].
    Configured(PathBuf),
}

impl PidFile {
    /// Returns the places of an action's resource. Only the first that exists counts. `scratch_dir` is `HA_RSCTMP`.
    #[must_use]
    pub fn of(action: &Action, scratch_dir: &Path) -> Vec<Self> {
        let given = PARAMETERS.iter().find_map(|name| parameter(action, name));
        if let Some(path) = given {
            return Vec::from_iter(path.starts_with('/').then(|| Self::At(path.into())));
        }
        let path = |pattern| expand(pattern, action, scratch_dir);
        let agent = known_agent(action);
        let files = agent.pid_files().filter_map(path).map(Self::At);
        let configured = agent.pid_file_configurations().filter_map(path);
        files.chain(configured.map(Self::Configured)).collect()
    }

    /// Returns whether the table of known programs says that the pid file of this agent names the resource's own server.
    #[must_use]
    pub fn is_known(action: &Action) -> bool {
        let agent = known_agent(action);
        let mut all = agent.pid_files().chain(agent.pid_file_configurations());
        all.next().is_some()
    }

    /// Returns the pid file that the text of a configuration names.
    #[must_use]
    pub fn named_in(configuration: &str) -> Option<PathBuf> {
        configuration.lines().find_map(|line| {
            let (setting, rest) = line.split_at(line.find('/')?);
            let setting = setting.trim_matches([' ', '\t', '=', ':', '"']);
            let path = rest.split([' ', '\t', ';', '"']).next()?;
            SETTINGS
                .contains(&&*setting.to_lowercase())
                .then(|| path.into())
        })
    }
}

/// Another provider's agent of the same name may run another instance than the one with the usual pid file.
fn known_agent(action: &Action) -> KnownProgram<'_> {
    match action.provider.as_deref() {
        Some("heartbeat" | "pacemaker") => KnownProgram::named(&action.kind),
        _ => KnownProgram::named(""),
    }
}

fn parameter<'a>(action: &'a Action, name: &str) -> Option<&'a str> {
    let value = action.parameters.get(name).map(String::as_str);
    value.filter(|it| !it.is_empty())
}

/// Fills in a pattern. `{name}` and `{name:default}` are parameters, `%r` is the resource, and `%s` is the scratch directory.
fn expand(pattern: &str, action: &Action, scratch_dir: &Path) -> Option<PathBuf> {
    let pattern = pattern.replace("%r", &action.resource);
    let pattern = pattern.replace("%s", scratch_dir.to_str()?);
    let mut pieces = pattern.split('{');
    let mut path = pieces.next()?.to_owned();
    for piece in pieces {
        let (inside, after) = piece.split_once('}')?;
        let (name, default) = inside.split_once(':').unzip();
        path += parameter(action, name.unwrap_or(inside)).or(default)?;
        path += after;
    }
    path.starts_with('/').then(|| path.into())
}

#[cfg(test)]
mod tests {
    use super::{PidFile::*, *};

    fn of(agent: &str, given: &[(&str, &str)]) -> Vec<PidFile> {
        let (provider, kind) = agent.split_once(':').unwrap_or(("heartbeat", agent));
        let action = Action {
            resource: "web".to_owned(),
            provider: Some(provider.to_owned()),
            kind: kind.to_owned(),
            parameters: given.iter().map(|it| (it.0.into(), it.1.into())).collect(),
            ..Action::default()
        };
        PidFile::of(&action, Path::new("/run/agents"))
    }

    #[test]
    fn parameters_come_before_the_defaults_of_a_known_agent() {
        let at = |path: &str| [At(path.into())];
        assert_eq!(of("anything", &[]), at("/var/run/anything_web.pid"));
        assert_eq!(of("anything", &[("pidfile", "/a")]), at("/a"));
        assert_eq!(of("pgsql", &[("pgdata", "/db")]), at("/db/postmaster.pid"));
        assert_eq!(of("redis", &[("rundir", "/r")]), at("/r/redis-server.pid"));
        assert_eq!(of("ClusterMon", &[]), at("/run/agents/ClusterMon_web.pid"));
        assert_eq!(
            of("nginx", &[("configfile", "/n")]),
            [Configured("/n".into())]
        );
    }

    #[test]
    fn the_pid_file_of_another_daemon_is_not_taken() {
        assert_eq!(of("vhost", &[("haproxy_pidfile", "/run/haproxy.pid")]), []);
        assert_eq!(of("site:redis", &[]), []);
        assert_eq!(of("mysql", &[("pid", "own.pid")]), []);
        assert_eq!(of("Squid", &[]), []);
    }

    #[test]
    fn configurations_name_pid_files() {
        for text in [
            "# pid /old;\nroot /srv;\npid /run/a.pid; # new",
            "path = /srv\npid file = /run/a.pid",
            "olcPidFile: /run/a.pid",
            "pidfile\t\"/run/a.pid\"",
        ] {
            assert_eq!(PidFile::named_in(text), Some("/run/a.pid".into()), "{text}");
        }
    }
}
