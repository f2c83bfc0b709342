//! Finds the units as which Debian, Red Hat and SUSE would start the server of a resource agent.

use super::{
    machine::Unit,
    need::{Need, PROGRAMS},
};
use ocf_agents::guards::{self, Packaged, Resource};
use ocf_runner::{Agent, KnownProgram, Runner};
use std::{
    fs::{self, File},
    io::Read as _,
    path::Path,
};

/// The directory in which `systemctl enable` creates its symbolic links.
pub(crate) const LINKS: &str = "/etc/systemd/system";
/// The names of the OCF agent parameters that hold the path of the server's configuration file or directory.
const CONFIGURATION: [&str; 2] = ["config", "config_dir"];
/// The OCF agents, other than those of databases, whose server is configured by a whole directory and not by a single file. That directory
/// should be the same on all nodes.
pub(super) const AGENTS_WITH_CONFIG_DIR: [&str; 2] = ["apache", "nginx"];
/// The providers whose agents are known. Another agent of the same name may start its server in any way.
const KNOWN_PROVIDERS: [&str; 2] = ["ocf:heartbeat:", "ocf:systole:"];
/// The agents whose server's own program may start its unit, as `postfix start` does on Debian 13.
const AGENTS_THAT_NEED_THEIR_UNIT: [&str; 1] = ["postfix"];
/// How much of a script is searched.
const SCRIPT_BYTES: u64 = 1 << 20;

/// A unit that is not known to start another server than a resource's.
pub(super) struct Rival {
    /// Its name, without `.service`. It may be an alias.
    name: String,
    /// `None` if the node has no such unit, or systemd has not answered.
    pub(super) unit: Option<Unit>,
    /// It is known to have the resource's configuration, port or data.
    is_same: bool,
}

/// Returns the rivals of a resource.
pub(super) fn of(runner: &Runner, need: &Need) -> Vec<Rival> {
    let judged = candidates(need).into_iter().filter_map(|name| {
        let unit = Unit::of(&runner.config().systemctl, &name);
        let is_same = unit.as_ref().and_then(|unit| match need.database() {
            Some(database) => database.is_same_server(need, unit),
            None => has_usual_configuration(need).then_some(true),
        });
        (is_same != Some(false)).then_some(Rival {
            name,
            unit,
            is_same: is_same.is_some(),
        })
    });
    judged.collect()
}

/// Returns the rivals of a resource as the guards need them.
pub(crate) fn packaged(runner: &Runner, resource: &Resource) -> Vec<Packaged> {
    let need = Need::from(resource);
    let rivals = of(runner, &need);
    let can_be_guarded = rivals.iter().any(|it| it.is_same) && !may_start_a_unit(runner, &need);
    let packaged = |it: Rival| Packaged {
        unit: format!("{}.service", it.name),
        is_certain: it.is_same && can_be_guarded,
    };
    rivals.into_iter().map(packaged).collect()
}

/// A node has only some of these units, and one may be an alias of another.
fn candidates(need: &Need) -> Vec<String> {
    if !need.agent.starts_with("ocf:") {
        return Vec::new();
    }
    let configuration = CONFIGURATION.into_iter().find_map(|it| need.parameter(it));
    let usual = KnownProgram::named(need.kind()).packaged_units_for_same_server(configuration);
    let others = need.database().into_iter().flat_map(|it| it.units(need));
    let mut all = Vec::from_iter(usual.into_iter().map(str::to_owned).chain(others));
    all.sort();
    all.dedup();
    all
}

/// Whether the resource's server has the configuration of its package, such as `/etc/nginx/nginx.conf`. With any other, the packaged unit
/// may be a second instance that has to start at boot.
pub(super) fn has_usual_configuration(need: &Need) -> bool {
    let mut names = KnownProgram::named(need.kind()).packaged_units_for_same_server(None);
    names.extend([need.kind(), "my"]);
    let is_named = |part: &str| part.split('.').next().is_some_and(|it| names.contains(&it));
    let is_usual = |path: &str| {
        let parts = path
            .trim_end_matches('/')
            .strip_prefix("/etc/")
            .map(|it| Vec::from_iter(it.split('/')));
        parts.is_some_and(|all| {
            [all.first(), all.last()]
                .into_iter()
                .flatten()
                .all(|it| is_named(it))
        })
    };
    let mut files = need
        .paths
        .iter()
        .filter(|(name, _)| name.contains("conf") || name.contains("cfg"));
    files.all(|(_, path)| path.to_str().is_some_and(is_usual))
        && !need.parameters.values().any(|it| it.contains("--port"))
}

/// Whether the agent, or a script that it is given, may start the server through systemd, as `nfsserver` does. A guard would prevent that.
fn may_start_a_unit(runner: &Runner, need: &Need) -> bool {
    let Ok(Agent::Ocf(agent)) = runner.locate(&need.action()) else {
        return true;
    };
    let programs = need
        .paths
        .iter()
        .filter(|(name, _)| PROGRAMS.iter().any(|it| name.contains(it)));
    let mut scripts = programs.map(|(_, path)| path).chain([&agent]);
    AGENTS_THAT_NEED_THEIR_UNIT.contains(&need.kind())
        || !KNOWN_PROVIDERS.iter().any(|it| need.agent.starts_with(it))
        || scripts.any(|it| mentions_systemctl(it))
}

fn mentions_systemctl(program: &Path) -> bool {
    let mut bytes = Vec::new();
    let file = program
        .is_file()
        .then(|| File::open(program).ok())
        .flatten();
    let is_read = file.is_some_and(|it| it.take(SCRIPT_BYTES).read_to_end(&mut bytes).is_ok());
    is_read && bytes.starts_with(b"#!") && String::from_utf8_lossy(&bytes).contains("systemctl")
}

/// Returns the services that are enabled or have a guard, if `is_meant` accepts their names. `folder` is the directory in which
/// `systemctl enable` creates its links.
pub(crate) fn enabled_or_guarded(folder: &Path, is_meant: fn(&str) -> bool) -> Vec<String> {
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
    let wants = entries(folder).map(|it| it.path());
    let wants = wants.filter(|it| {
        it.extension()
            .is_some_and(|end| end == "wants" || end == "requires")
    });
    let files = wants
        .flat_map(|it| entries(&it))
        .flat_map(|it| it.file_name().into_string());
    let units = files.chain(guards::guarded_units());
    let units = units.filter_map(|it| Some(it.strip_suffix(".service")?.to_owned()));
    let mut found = Vec::from_iter(units.filter(|it| is_meant(it)));
    found.sort();
    found.dedup();
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use guards::Spread;

    #[test]
    fn a_server_with_a_configuration_of_its_own_may_be_a_second_instance() {
        for (agent, name, value, is_usual) in [
            ("nginx", "status10url", "/status", true),
            ("nginx", "configfile", "/etc/nginx/nginx.conf", true),
            ("nginx", "configfile", "/etc/nginx/shop.conf", false),
            ("nginx", "configfile", "/etc/shop/nginx.conf", false),
            ("nginx", "configfile", "/srv/nginx/nginx.conf", false),
            ("apache", "configfile", "/etc/httpd/conf/httpd.conf", true),
            ("postfix", "config_dir", "/etc/postfix/", true),
            ("mariadb", "config", "/etc/mysql/my.cnf", true),
            ("mysql", "config", "/etc/my.cnf", true),
            ("mysql", "config", "/etc/mysql/second.cnf", false),
            ("mysql", "additional_parameters", "--port=3307", false),
        ] {
            let resource = Resource {
                id: "server".to_owned(),
                agent: format!("ocf:heartbeat:{agent}"),
                parameters: [(name.to_owned(), value.to_owned())].into(),
                spread: Spread::OneNode,
                is_released: false,
            };
            assert_eq!(
                has_usual_configuration(&Need::from(&resource)),
                is_usual,
                "{value}"
            );
        }
    }
}
