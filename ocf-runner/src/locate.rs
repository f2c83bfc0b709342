//! Finds the program or unit behind a resource agent's name.

use crate::{Config, action::Action, systemd};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

/// What runs an action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Agent {
    /// An OCF agent: this program.
    Ocf(PathBuf),
    /// An init script: this program.
    Lsb(PathBuf),
    /// A systemd unit of this name.
    Systemd(String),
}

/// Why an agent cannot be found.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LocateError {
    /// The resource class is unknown.
    #[error("unknown resource class '{0}' (known: ocf, systemd, lsb, service){hint}", hint = instead(.0))]
    UnknownClass(String),
    /// The name would lead outside the agents' directories, or no unit can have it.
    #[error("'{0}' is not a valid name for an agent or provider{hint}", hint = instance_hint(.0))]
    BadName(String),
    /// An OCF agent without a provider.
    #[error("ocf agent '{0}' needs a provider")]
    NoProvider(String),
    /// No longer returned: the connection to a remote node has an agent of its own.
    #[error("the agent for remote nodes (ocf:pacemaker:remote) is missing")]
    RemoteNode,
    /// The agent's file may not be executed.
    #[error("agent {name} cannot run: {file} is not executable (chmod +x {file})")]
    NotExecutable {
        /// `class:provider:type`.
        name: String,
        /// The file.
        file: String,
    },
    /// The agent's file does not exist.
    #[error("agent {name} is not installed: there is no {}", tried.join(", "))]
    NotInstalled {
        /// `class:provider:kind`.
        name: String,
        /// The files that were tried.
        tried: Vec<String>,
    },
}

/// Returns what to use instead of a class that other cluster managers have.
fn instead(class: &str) -> &'static str {
    match class {
        "heartbeat" => ": use the agent of the same name of class ocf, provider heartbeat",
        "stonith" => {
            ": fence devices are tested with 'stonith_admin --query' and 'systole fence check'"
        }
        _ => "",
    }
}

fn instance_hint(name: &str) -> &'static str {
    match is_template(&unit_name(name)) {
        true => ": a template of systemd needs an instance after the @",
        false => "",
    }
}

/// Finds the agent of an action.
pub(crate) fn agent(config: &Config, action: &Action) -> Result<Agent, LocateError> {
    // Of init scripts, the whole path may be given ("Pacemaker Explained", "Linux Standard Base").
    let is_path = action.class == "lsb" && action.kind.starts_with('/');
    check_name(
        action.kind.trim_start_matches(|c| is_path && c == '/'),
        is_path,
    )?;
    match action.class.as_str() {
        "ocf" => ocf(config, action),
        "lsb" => lsb(config, &action.kind),
        "systemd" => unit(&action.kind),
        "service" => match lsb(config, &action.kind) {
            Ok(found) if !systemd::runs(config) => Ok(found),
            _ => unit(&action.kind),
        },
        other => Err(LocateError::UnknownClass(other.to_owned())),
    }
}

/// The directories that contain one directory per provider, in search order.
pub(crate) fn provider_dirs(config: &Config) -> Vec<PathBuf> {
    let mut dirs = vec![config.ocf_root.join("resource.d")];
    dirs.extend(config.extra_dirs.iter().cloned());
    dirs
}

/// The names of the executable files in a directory (or of its subdirectories), sorted.
pub(crate) fn names(dir: &Path, directories: bool) -> Vec<String> {
    let Ok(entries) = fs::read_dir(dir) else {
        return Vec::new();
    };
    let mut names: Vec<String> = entries
        .flatten()
        .filter(|e| match directories {
            true => e.path().is_dir(),
            false => is_executable(&e.path()),
        })
        .filter_map(|e| e.file_name().into_string().ok())
        .filter(|n| !n.starts_with(['.', '_']))
        .collect();
    names.sort();
    names
}

/// The agents of a provider for which ours run instead. Pacemaker's `remote` does nothing, and its `controld` needs Corosync.
fn replaced(provider: &str) -> &'static [&'static str] {
    match provider {
        "pacemaker" => &["controld", "remote"],
        _ => &[],
    }
}

/// The agents of a provider, sorted. One that ours replaces is there even if the provider's package lacks it, as Debian's does.
pub(crate) fn agents(config: &Config, provider: &str) -> Vec<String> {
    let of = |provider: &str| {
        let dirs = provider_dirs(config).into_iter();
        Vec::from_iter(dirs.flat_map(|dir| names(&dir.join(provider), false)))
    };
    let ours = of("systole").into_iter();
    let mut all = of(provider);
    all.extend(ours.filter(|kind| replaced(provider).contains(&&**kind)));
    all.sort();
    all.dedup();
    all
}

fn ocf(config: &Config, action: &Action) -> Result<Agent, LocateError> {
    let provider = match &action.provider {
        Some(provider) if !provider.is_empty() => provider,
        _ => return Err(LocateError::NoProvider(action.kind.clone())),
    };
    check_name(provider, false)?;
    let is_replaced = replaced(provider).contains(&&*action.kind);
    let provider = if is_replaced { "systole" } else { provider };
    let tried: Vec<PathBuf> = provider_dirs(config)
        .iter()
        .map(|dir| dir.join(provider).join(&action.kind))
        .collect();
    first_executable(format!("ocf:{provider}:{}", action.kind), tried).map(Agent::Ocf)
}

fn lsb(config: &Config, kind: &str) -> Result<Agent, LocateError> {
    first_executable(format!("lsb:{kind}"), vec![config.init_dir.join(kind)]).map(Agent::Lsb)
}

fn first_executable(name: String, tried: Vec<PathBuf>) -> Result<PathBuf, LocateError> {
    match tried.iter().find(|path| is_executable(path)) {
        Some(path) => Ok(path.clone()),
        None => Err(match tried.iter().find(|path| path.is_file()) {
            Some(file) => LocateError::NotExecutable {
                name,
                file: file.display().to_string(),
            },
            None => LocateError::NotInstalled {
                name,
                tried: tried.iter().map(|p| p.display().to_string()).collect(),
            },
        }),
    }
}

fn is_executable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|m| m.is_file() && m.permissions().mode() & 0o111 != 0)
}

/// Rejects names that lead out of their directory or look like an option.
fn check_name(name: &str, is_path: bool) -> Result<(), LocateError> {
    let bad = name.is_empty()
        || name.starts_with(['.', '-'])
        || name.contains('\0')
        || name.contains('/') && !is_path
        || name.chars().any(char::is_whitespace);
    match bad {
        true => Err(LocateError::BadName(name.to_owned())),
        false => Ok(()),
    }
}

/// Refuses the names that no unit can have (systemd.unit(5)): a template, an instance of a type that has none, a pattern, and one that is too long.
/// Other characters that a name cannot have are escaped, as systemctl does.
fn unit(kind: &str) -> Result<Agent, LocateError> {
    const LONGEST: usize = 255;
    const WITH_INSTANCES: [&str; 5] = [".service", ".socket", ".target", ".timer", ".path"];
    let name = unit_name(kind);
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || br":-_.\@".contains(&byte);
    let escaped = String::from_iter(name.bytes().map(|byte| match is_plain(byte) {
        true => char::from(byte).to_string(),
        false => format!(r"\x{byte:02x}"),
    }));
    let is_bad = is_template(&name)
        || name.starts_with('@')
        || name.contains('@') && !WITH_INSTANCES.iter().any(|kind| name.ends_with(kind))
        || name.contains(['*', '?', '['])
        || escaped.len() > LONGEST;
    match is_bad {
        true => Err(LocateError::BadName(kind.to_owned())),
        false => Ok(Agent::Systemd(escaped)),
    }
}

fn is_template(unit: &str) -> bool {
    let stem = unit.rsplit_once('.').map_or(unit, |(stem, _)| stem);
    matches!(stem.split_once('@'), Some((_, "")))
}

/// The full unit name. Without a known suffix, a name means a service (systemd.unit(5)).
fn unit_name(kind: &str) -> String {
    const SUFFIXES: &[&str] = &[
        ".service", ".socket", ".mount", ".timer", ".path", ".target", ".slice", ".scope", ".swap",
        ".device",
    ];
    match SUFFIXES.iter().any(|s| kind.ends_with(s)) {
        true => kind.to_owned(),
        false => format!("{kind}.service"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(class: &str, provider: Option<&str>, kind: &str) -> Result<Agent, LocateError> {
        let action = Action {
            class: class.to_owned(),
            provider: provider.map(str::to_owned),
            kind: kind.to_owned(),
            ..Action::default()
        };
        agent(&Config::default(), &action)
    }

    #[test]
    fn names_cannot_lead_elsewhere() {
        for kind in ["../../bin/sh", "", ".hidden", "-rf", "a b"] {
            assert!(matches!(
                find("ocf", Some("heartbeat"), kind),
                Err(LocateError::BadName(_))
            ));
        }
        assert!(matches!(
            find("ocf", Some(".."), "Dummy"),
            Err(LocateError::BadName(_))
        ));
    }

    #[test]
    fn an_init_script_may_be_given_by_its_path() {
        assert_eq!(
            find("lsb", None, "/bin/true"),
            Ok(Agent::Lsb("/bin/true".into()))
        );
        assert!(find("ocf", Some("heartbeat"), "/bin/true").is_err());
    }

    #[test]
    fn a_missing_agent_names_the_files_looked_for() {
        let error = find("ocf", Some("nobody"), "Nothing").unwrap_err();
        assert!(error.to_string().contains("nobody/Nothing"), "{error}");
    }

    #[test]
    fn the_placeholder_for_remote_nodes_is_never_run() {
        let found = format!("{:?}", find("ocf", Some("pacemaker"), "remote"));
        assert!(
            found.contains("systole/remote") && !found.contains("pacemaker/remote"),
            "{found}"
        );
    }

    #[test]
    fn an_agent_that_ours_replaces_is_listed_without_the_original() {
        let root = tempfile::tempdir().unwrap();
        for name in ["pacemaker/ping", "systole/controld", "systole/vip"] {
            let file = root.path().join("resource.d").join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, "").unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
        }
        let config = Config {
            ocf_root: root.path().to_owned(),
            ..Config::default()
        };
        assert_eq!(agents(&config, "pacemaker"), ["controld", "ping"]);
    }

    #[test]
    fn units_get_their_suffix() {
        assert_eq!(
            find("systemd", None, "nginx"),
            Ok(Agent::Systemd("nginx.service".to_owned()))
        );
        assert_eq!(
            find("systemd", None, "srv.mount"),
            Ok(Agent::Systemd("srv.mount".to_owned()))
        );
        assert_eq!(
            find("systemd", None, "tunnel@büro"),
            Ok(Agent::Systemd(r"tunnel@b\xc3\xbcro.service".to_owned()))
        );
    }
}
