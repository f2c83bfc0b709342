//! The parameters that an agent in a promotable clone gets although they are not configured, because its own defaults lose data.
//!
//! They are added only to the agent's environment. So they are in no digest, and a running resource is not restarted for them.

use crate::action::Action;
use cib::agents::{Agent, Capability};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The parameter that names the program which an agent for MariaDB or MySQL starts.
pub const BINARY: &str = "binary";

/// The names of the wrapper that restarts such a server. The first is the agents' default.
const WRAPPERS: [&str; 3] = ["mysqld_safe", "mariadbd-safe", "safe_mysqld"];

/// The options of the wrapper that the server itself would refuse.
const WRAPPER_OPTIONS: &str = "core-file-size crash-script flush-caches ledir malloc-lib mysqld mysqld-version nice \
    numa-interleave skip-kill-mysqld skip-syslog syslog syslog-tag timezone";

/// Where an installation has its server, seen from the parent of the wrapper's directory.
const SERVERS: [&str; 6] = [
    "sbin/mariadbd",
    "libexec/mariadbd",
    "bin/mariadbd",
    "sbin/mysqld",
    "libexec/mysqld",
    "bin/mysqld",
];

/// Returns the implied parameters of an action whose agent looks for programs in the directories of `path`.
pub(crate) fn parameters(action: &Action, path: &str) -> Vec<(&'static str, String)> {
    if !action.parameters.contains_key("CRM_meta_promoted_max") {
        return Vec::new();
    }
    let agent = Agent::new(action.provider.as_deref(), &action.kind);
    let implied = agent.capabilities().filter_map(|it| match it {
        Capability::NeedsParameter(name, value) => Some((name, value.to_owned())),
        Capability::WrapsServer(_) if chosen_wrapper(&action.parameters).is_none() => {
            Some((BINARY, server_behind_wrapper(path)?.to_str()?.to_owned()))
        }
        _ => None,
    });
    let unset = implied.filter(|(name, _)| !action.parameters.contains_key(*name));
    unset.collect()
}

/// Returns the wrapper that these parameters ask for, by its name or by one of its options.
#[must_use]
pub fn chosen_wrapper(parameters: &BTreeMap<String, String>) -> Option<&'static str> {
    if let Some(program) = parameters.get(BINARY) {
        return WRAPPERS
            .into_iter()
            .find(|name| Path::new(program).ends_with(name));
    }
    let words = parameters.get("additional_parameters")?.split_whitespace();
    let mut options = words.filter_map(|word| word.strip_prefix("--")?.split('=').next());
    let is_of_wrapper = |option: &str| {
        let option = option.replace('_', "-");
        WRAPPER_OPTIONS.split_whitespace().any(|it| it == option)
    };
    options.any(is_of_wrapper).then_some(WRAPPERS[0])
}

/// Returns the server of the installation whose wrapper the agent would start. A node may have several installations.
fn server_behind_wrapper(path: &str) -> Option<PathBuf> {
    let mut wrappers = std::env::split_paths(path).map(|dir| dir.join(WRAPPERS[0]));
    let wrapper = wrappers.find_map(|it| it.canonicalize().ok())?;
    let base = wrapper.parent()?.parent()?;
    let mut servers = SERVERS.iter().map(|server| base.join(server));
    servers.find(|server| server.is_file())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    const PROMOTABLE: (&str, &str) = ("CRM_meta_promoted_max", "1");

    fn implied(kind: &str, given: &[(&str, &str)], path: &str) -> Vec<(&'static str, String)> {
        let action = Action {
            provider: Some("heartbeat".to_owned()),
            kind: kind.to_owned(),
            parameters: given.iter().map(|it| (it.0.into(), it.1.into())).collect(),
            ..Action::default()
        };
        parameters(&action, path)
    }

    #[test]
    fn replicated_redis_waits_for_its_last_primary_unless_told_otherwise() {
        let name = "wait_last_known_master";
        assert_eq!(implied("redis", &[PROMOTABLE], ""), [(name, "true".into())]);
        assert_eq!(implied("redis", &[PROMOTABLE, (name, "false")], ""), []);
        assert_eq!(implied("redis", &[], ""), []);
    }

    #[test]
    fn a_replicated_server_is_the_one_that_the_first_wrapper_would_start() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let files = "own/bin/mysqld_safe own/bin/mysqld usr/bin/mysqld_safe usr/sbin/mariadbd";
        for file in files.split(' ').map(|it| root.join(it)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        let root = root.display();
        let (own, usr) = (format!("{root}/own/bin"), format!("{root}/usr/bin"));
        let server = |path: &str| [(BINARY, format!("{root}/{path}"))];
        let both = format!("{root}/none:{own}:{usr}");
        assert_eq!(
            implied("mysql", &[PROMOTABLE], &both),
            server("own/bin/mysqld")
        );
        let with = |given| implied("mariadb", &[PROMOTABLE, given], &usr);
        let for_server = ("additional_parameters", "--open-files-limit=4096");
        assert_eq!(with(for_server), server("usr/sbin/mariadbd"));
        assert_eq!(with(("additional_parameters", "--malloc_lib=x")), []);
        assert_eq!(with((BINARY, "/opt/mysqld")), []);
        assert_eq!(implied("mariadb", &[], &usr), []);
    }
}
