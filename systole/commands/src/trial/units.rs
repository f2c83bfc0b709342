//! Finds out whether systemd could start a unit, and the units that it requires.

use super::{
    Brought, Finding,
    programs::{self, Start, Tester},
};
use crate::inspection::machine::{self, Unit};
use diagnosis::trials::Kind;
use nix::unistd::Group;
use ocf_agents::guards::GUARD;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    process::{Command, Stdio},
};

const PROPERTIES: &str = "Id,LoadState,ActiveState,FragmentPath,DropInPaths,ControlGroup,Requires,Requisite,BindsTo,Where,ExecStart,\
    ExecStartPre,Environment,EnvironmentFiles,WorkingDirectory,ReadWritePaths,StateDirectory,LogsDirectory,CacheDirectory,RootDirectory,\
    RootImage,User,Group,DynamicUser,SupplementaryGroups,AmbientCapabilities";
/// The properties that name the units without which a unit does not start.
const REQUIRED: [&str; 3] = ["Requires", "Requisite", "BindsTo"];
/// How far dependencies are followed.
const MOST_LEVELS: usize = 4;

/// Some units, and those of their dependencies that a start would have to start first.
pub(super) struct Units(BTreeMap<String, Unit>);

impl Units {
    /// If systemd does not answer, no unit is known, and none has an obstacle.
    pub(super) fn read(systemctl: &Path, mut names: BTreeSet<String>) -> Self {
        let mut all = BTreeMap::new();
        for level in 0..MOST_LEVELS {
            let shown = Unit::all(systemctl, PROPERTIES, &names);
            let started = shown.iter().filter(|it| level == 0 || !it.is_active());
            let mut next = BTreeSet::from_iter(started.flat_map(required));
            all.extend(names.into_iter().zip(shown));
            next.retain(|it| !all.contains_key(it));
            names = next;
        }
        Self(all)
    }

    pub(super) fn get(&self, name: &str) -> Option<&Unit> {
        self.0.get(name).filter(|it| it.is_loaded())
    }

    /// Returns the first reason why a start of the unit would fail.
    pub(super) fn obstacle(
        &self,
        name: &str,
        brought: &Brought,
        tester: &mut Tester,
    ) -> Option<Finding> {
        let unit = self.0.get(name)?;
        if let Some(finding) = unloaded(unit) {
            let kind = Kind::Absence;
            return Some(Finding { kind, ..finding });
        }
        let (mut open, mut seen) = (required(unit), BTreeSet::new());
        while let Some(name) = open.pop() {
            let Some(needed) = self.0.get(&name).filter(|_| seen.insert(name.clone())) else {
                continue;
            };
            if needed.is_active() || brought.has(Path::new(needed.property("Where"))) {
                continue;
            }
            if let Some(finding) = unloaded(needed).or_else(|| unstartable(needed, brought, tester))
            {
                let what = format!("{} requires {name}, and {}", unit.id(), finding.what);
                return Some(Finding { what, ..finding });
            }
            open.extend(required(needed));
        }
        unstartable(unit, brought, tester)
    }
}

fn required(unit: &Unit) -> Vec<String> {
    REQUIRED.iter().flat_map(|it| unit.names(it)).collect()
}

/// systemd keeps a unit in memory for a while after its file has gone.
fn unloaded(unit: &Unit) -> Option<Finding> {
    let (name, file) = (unit.id(), unit.property("FragmentPath"));
    let (state, next) = match unit.property("LoadState") {
        "loaded" if file.is_empty() || Path::new(file).exists() => return None,
        "loaded" | "not-found" => (
            "does not exist",
            "install it as on the other nodes".to_owned(),
        ),
        "masked" => ("is masked", format!("systemctl unmask {name}")),
        _ => (
            "cannot be loaded",
            format!("see why: systemctl status {name}"),
        ),
    };
    Some(Finding::failing(format!("the unit {name} {state}"), next))
}

fn unstartable(unit: &Unit, brought: &Brought, tester: &mut Tester) -> Option<Finding> {
    let lacks = |what: String| {
        let what = format!("{what} of {} is missing", unit.id());
        Some(Finding::failing(what, "create it as on the other nodes"))
    };
    let is_absent = |path: &&str| {
        let path = Path::new(path);
        path.is_absolute() && !path.exists() && !brought.has(path)
    };
    let files = unit.values("EnvironmentFiles");
    let mut files = files.filter_map(|it| it.strip_suffix(" (ignore_errors=no)"));
    if let Some(file) = files.find(|it| !it.contains('*') && is_absent(it)) {
        return lacks(format!("the environment file {file}"));
    }
    if let Some(finding) = unmet_condition(unit, brought) {
        return Some(finding);
    }
    // The paths of such a unit are not those of the host, or its user exists only while it runs.
    if unit.has("RootDirectory") || unit.has("RootImage") || unit.property("DynamicUser") == "yes" {
        return None;
    }
    let is_name = |it: &&str| !it.is_empty() && it.parse::<u32>().is_err();
    let (user, group) = (unit.property("User"), unit.property("Group"));
    if is_name(&user) && programs::user_named(user).is_none() {
        return lacks(format!("the user {user}"));
    }
    if is_name(&group) && matches!(Group::from_name(group), Ok(None)) {
        return lacks(format!("the group {group}"));
    }
    let folders = [unit.property("WorkingDirectory")].into_iter();
    let mut folders = folders.chain(unit.property("ReadWritePaths").split_whitespace());
    if let Some(folder) = folders.find(is_absent).filter(|_| !makes_folders(unit)) {
        return lacks(format!("the directory {folder}"));
    }
    let [before, main] = ["ExecStartPre", "ExecStart"].map(|it| starts(unit, it));
    let mut all = before.iter().chain(&main);
    if let Some(finding) = all.find_map(|it| tester.unrunnable(it)) {
        return Some(finding);
    }
    let (server, mut finding) = (main.first()?, tester.refusal(main.first()?)?);
    // A command before the start may write the configuration, unless it is the server's own test.
    if before.iter().any(|it| it.program != server.program) {
        finding.kind = Kind::Risk;
    }
    Some(finding)
}

/// Whether systemd creates some of the unit's directories at its start.
pub(super) fn makes_folders(unit: &Unit) -> bool {
    let properties = ["StateDirectory", "LogsDirectory", "CacheDirectory"];
    properties.into_iter().any(|it| unit.has(it))
}

/// Returns the commands in a property, except those that may fail.
pub(super) fn starts(unit: &Unit, property: &str) -> Vec<Start> {
    let environment = environment(unit);
    let commands = unit.values(property);
    let commands = commands.filter(|it| !it.contains(" ; ignore_errors=yes"));
    let starts = commands.filter_map(|command| {
        let (program, rest) = command.strip_prefix("{ path=")?.split_once(" ; argv[]=")?;
        let (line, _) = rest.rsplit_once(" ; ignore_errors=")?;
        let arguments = line.split_whitespace().skip(1).flat_map(|word| {
            let name = word.strip_prefix('$').map(|it| it.trim_matches(['{', '}']));
            let value = name.map(|it| environment.get(it).map_or("", String::as_str));
            value.unwrap_or(word).split_whitespace()
        });
        Some(Start {
            is_prepared: unit
                .values("ExecStartPre")
                .any(|it| !it.starts_with(&format!("{{ path={program} "))),
            program: program.into(),
            arguments: arguments.map(str::to_owned).collect(),
            environment: environment.clone(),
            user: unit.property("User").to_owned(),
            has_more_rights: ["Group", "SupplementaryGroups", "AmbientCapabilities"]
                .into_iter()
                .any(|it| unit.has(it) && unit.property(it) != unit.property("User")),
        })
    });
    starts.collect()
}

/// Returns the paths of the unit's environment files.
pub(super) fn environment_files(unit: &Unit) -> impl Iterator<Item = &Path> {
    let files = unit.values("EnvironmentFiles");
    files.filter_map(|it| Some(Path::new(it.rsplit_once(" (")?.0)))
}

fn environment(unit: &Unit) -> BTreeMap<String, String> {
    let texts = Vec::from_iter(environment_files(unit).filter_map(|it| machine::text(it).ok()));
    let own = unit.property("Environment").split_whitespace();
    let pairs = own.chain(texts.iter().flat_map(|it| it.lines()));
    let pairs = pairs.filter_map(|it| it.trim().split_once('='));
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let pairs = pairs.filter(|(name, _)| !name.is_empty() && is_name(name));
    let pairs =
        pairs.map(|(name, value)| (name.to_owned(), value.trim_matches(['"', '\'']).to_owned()));
    pairs.collect()
}

/// Tries the conditions on paths. A guard's condition is that only the cluster starts the unit.
fn unmet_condition(unit: &Unit, brought: &Brought) -> Option<Finding> {
    let files = [unit.property("FragmentPath")].into_iter();
    let files = files.chain(unit.property("DropInPaths").split_whitespace());
    let files = files.filter(|it| !it.starts_with("/run/") && !it.ends_with(GUARD));
    let texts = Vec::from_iter(files.filter_map(|it| machine::text(Path::new(it)).ok()));
    let mut conditions = Vec::new();
    for line in texts.iter().flat_map(|it| it.lines()).map(str::trim) {
        let is_condition = |name: &str| name.starts_with("Condition") || name.starts_with("Assert");
        match line.split_once('=').filter(|it| is_condition(it.0)) {
            Some((_, "")) => conditions.clear(),
            Some((_, value)) => {
                let path = Path::new(value.trim_start_matches('!'));
                let is_tried = path.is_absolute() && !value.contains('%') && !brought.has(path);
                conditions.extend(is_tried.then_some(line));
            }
            None => {}
        }
    }
    let unmet = conditions.into_iter().find(|condition| {
        let mut analyze = Command::new("systemd-analyze");
        let ended = analyze
            .args(["condition", condition])
            .stdin(Stdio::null())
            .output();
        ended.is_ok_and(|it| it.status.code() == Some(1))
    })?;
    let what = format!("the condition {unmet} of {} does not hold", unit.id());
    Some(Finding::failing(
        what,
        "make that path as it is on the other nodes",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The obstacle of `shop.service` with these properties, beside a masked unit and one that requires it.
    fn obstacle(properties: &str) -> String {
        let unit = |name: &str, rest: &str| {
            (
                name.to_owned(),
                Unit::described(&format!("{rest}\nId={name}\nLoadState=loaded\n")),
            )
        };
        let units = Units(BTreeMap::from([
            unit("shop.service", properties),
            unit("queue.service", "LoadState=masked"),
            unit("between.service", "BindsTo=queue.service"),
            unit(
                "running.service",
                "ActiveState=active\nRequires=queue.service",
            ),
        ]));
        let brought = Brought(vec!["/mirror".into()]);
        let found = units.obstacle("shop.service", &brought, &mut Tester::new(&brought));
        found.map(|it| it.what).unwrap_or_default()
    }

    #[test]
    fn a_dependency_counts_if_the_start_would_have_to_start_it() {
        let masked = "shop.service requires queue.service, and the unit queue.service is masked";
        assert_eq!(obstacle("Requires=between.service"), masked);
        assert_eq!(obstacle("Requires=running.service"), "");
    }

    #[test]
    fn what_is_optional_or_comes_with_the_service_may_be_missing() {
        for properties in [
            "EnvironmentFiles=/nonexistent (ignore_errors=yes)",
            "EnvironmentFiles=/mirror/env (ignore_errors=no)",
            "WorkingDirectory=/var/lib/nonexistent\nStateDirectory=nonexistent",
            "User=nonexistent\nDynamicUser=yes",
            "ExecStartPre={ path=/nonexistent ; argv[]=/nonexistent ; ignore_errors=yes ; pid=0 }",
        ] {
            assert_eq!(obstacle(properties), "", "{properties}");
        }
        assert_eq!(
            obstacle("User=nonexistent"),
            "the user nonexistent of shop.service is missing"
        );
    }

    #[test]
    fn only_another_program_before_the_start_may_create_files() {
        let is_prepared = |before: &str| {
            let command = |it| format!("{{ path={it} ; argv[]={it} ; ignore_errors=no ; pid=0 }}");
            let (before, main) = (command(before), command("/bin/server"));
            let unit = Unit::described(&format!("ExecStartPre={before}\nExecStart={main}"));
            starts(&unit, "ExecStart")[0].is_prepared
        };
        assert!(is_prepared("/bin/helper") && !is_prepared("/bin/server"));
    }

    #[test]
    fn the_variables_of_a_command_are_replaced() {
        let unit = Unit::described(
            "Environment=CONFIG=/etc/a.cfg\nExecStart={ path=/bin/h ; argv[]=/bin/h -f ${CONFIG} $UNSET -g a; b; ; ignore_errors=no ; pid=0 }",
        );
        assert_eq!(
            starts(&unit, "ExecStart")[0].arguments,
            ["-f", "/etc/a.cfg", "-g", "a;", "b;"]
        );
    }
}
