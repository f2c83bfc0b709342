//! Warns if systemd would start a unit at boot, outside the cluster's control. The cause can be that the unit is enabled, that a systemd
//! generator links it to a target, that a socket activates it, or that another unit depends on it.

use super::{inventory::Remark, machine::Unit};
use crate::inspection::database;

/// The standard systemd targets of a boot, separated by spaces. A unit that one of them depends on is assumed to start at every boot.
const BOOT_TARGETS: &str =
    "multi-user.target graphical.target default.target basic.target sysinit.target sockets.target";
/// The systemd properties of a unit that list the other units whose start also starts this unit.
const REVERSE_DEPENDENCY_PROPERTIES: [&str; 3] = ["WantedBy", "RequiredBy", "UpheldBy"];
const DEPENDENCY_PROPERTIES: [&str; 2] = ["Wants", "Requires"];
/// The file name of the systemd drop-in that the cluster writes before it starts a unit. A unit with `ConditionPathExists=` on this file can
/// therefore be started only by the cluster.
const CLUSTER_DROP_IN_NAME: &str = ocf_runner::systemd::MANAGED;
/// How many levels of dependencies to follow from a unit towards a boot target. Deeper chains are rare, and the limit ends cycles.
const MAX_DEPENDENCY_DEPTH: usize = 3;

/// A function that returns systemd's properties of the unit with the given name, or `None` if there is no such unit.
type Ask<'a> = &'a dyn Fn(&str) -> Option<Unit>;

/// Who is meant to control the systemd unit that is being checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    /// The unit is a cluster resource. Sockets that could activate it are reported by [`diagnosis::triggers`], not by this module.
    Cluster,
    /// The unit is not a resource. It came with a distribution package, and starts the same server that a resource's OCF agent starts.
    Package,
}

/// Returns a warning, with a remedy, for each way in which systemd would start this unit by itself. For a unit that is a resource, the units
/// that start and stop together with it are checked too.
pub(super) fn autostart_warnings(
    name: &str,
    unit: &Unit,
    owner: Owner,
    ask: Ask<'_>,
) -> Vec<Remark> {
    let mut found = Vec::from_iter(warning_if_started_at_boot(name, unit, "", owner, ask));
    // The units that a packaged unit groups are not checked, because they may be unrelated instances of the server that should start at
    // boot.
    let own_parts = parts(unit).filter(|_| owner == Owner::Cluster);
    for part in own_parts {
        let started =
            ask(&part).and_then(|it| warning_if_started_at_boot(&part, &it, unit.id(), owner, ask));
        found.extend(started);
    }
    let triggers = unit.names("TriggeredBy").into_iter();
    for trigger in triggers.filter(|_| owner == Owner::Package) {
        if ask(&trigger).is_some_and(|it| it.is_enabled() || it.is_active()) {
            found.push(Remark {
                fails: false,
                what: format!("{trigger} can start {name}, even if the cluster runs it elsewhere"),
                next: format!("systemctl disable --now {trigger}"),
            });
        }
    }
    found
}

/// Returns a warning if systemd starts the unit at every boot. `group` is the resource's unit that is supposed to start this one, or empty
/// if there is none. A dependency from `group` causes no warning.
fn warning_if_started_at_boot(
    name: &str,
    unit: &Unit,
    group: &str,
    owner: Owner,
    ask: Ask<'_>,
) -> Option<Remark> {
    let remark = |how: String, next| Remark {
        fails: false,
        what: format!(
            "systemd starts {name} at every boot{how}, even if the cluster runs it elsewhere"
        ),
        next,
    };
    let disable = |name: &str| format!("systemctl disable {name}");
    if unit.is_enabled() {
        return Some(remark(String::new(), disable(name)));
    }
    if unit.has_path_exists_condition(CLUSTER_DROP_IN_NAME) {
        return None;
    }
    let mut pullers = units_pulling_in(unit).filter(|it| it != group);
    let puller = pullers.find(|it| is_pulled_in_at_boot(it, MAX_DEPENDENCY_DEPTH, ask))?;
    if is_boot_target(&puller) && unit.is_init_script() {
        return Some(remark(String::new(), disable(name)));
    }
    let has_no_other_part = |it: Unit| it.is_enabled() && parts(&it).eq([unit.id()]);
    let next = match owner {
        _ if ask(&puller).is_some_and(has_no_other_part) => disable(&puller),
        Owner::Cluster => format!(
            "let only the cluster start it: run 'systemctl edit {name}', and add under [Unit]: \
             ConditionPathExists=/run/systemd/system/{}.d/{CLUSTER_DROP_IN_NAME}",
            if group.is_empty() { unit.id() } else { group }
        ),
        Owner::Package => {
            let special = database::ALL
                .iter()
                .find_map(|it| it.keep_from_starting(name));
            special.unwrap_or_else(|| format!("take {name} out of the dependencies of {puller}"))
        }
    };
    Some(remark(format!(" because {puller} pulls it in"), next))
}

fn is_boot_target(name: &str) -> bool {
    BOOT_TARGETS.split(' ').any(|it| it == name)
}

fn is_pulled_in_at_boot(name: &str, steps_left: usize, ask: Ask<'_>) -> bool {
    let is_pulled_in = |unit: Unit| {
        units_pulling_in(&unit).any(|it| is_pulled_in_at_boot(&it, steps_left - 1, ask))
    };
    is_boot_target(name) || steps_left > 0 && ask(name).is_some_and(is_pulled_in)
}

fn units_pulling_in(unit: &Unit) -> impl Iterator<Item = String> {
    REVERSE_DEPENDENCY_PROPERTIES
        .into_iter()
        .flat_map(|it| unit.names(it))
}

/// Returns the services that `unit` groups: it starts them through `Wants=` or `Requires=`, and they stop with it through `PartOf=`.
fn parts(unit: &Unit) -> impl Iterator<Item = String> + use<> {
    let pulled = DEPENDENCY_PROPERTIES.map(|it| unit.names(it)).concat();
    let bound = unit.names("ConsistsOf").into_iter();
    bound.filter(move |it| pulled.contains(it) && it.ends_with(".service"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the advice of all warnings about the first of `units`, concatenated. Each unit is written as `NAME;Property=value;...`.
    fn remedies(owner: Owner, units: &[&str]) -> String {
        let ask = |name: &str| {
            let text = units.iter().find(|it| it.split(';').next() == Some(name))?;
            Some(Unit::described(&format!("Id={}", text.replace(';', "\n"))))
        };
        let name = units[0].split(';').next().unwrap();
        let found = autostart_warnings(name, &ask(name).unwrap(), owner, &ask);
        found.into_iter().map(|it| it.next).collect()
    }

    const ENABLED: &str = "UnitFileState=enabled;WantedBy=multi-user.target";

    #[test]
    fn a_group_is_disabled_only_if_no_other_instance_needs_it() {
        let own = "vpn@a.service;WantedBy=vpn.service";
        let with = |state: &str, parts: &str| {
            let group = format!("vpn.service;{state};Wants={parts};ConsistsOf={parts}");
            remedies(Owner::Cluster, &[own, &group])
        };
        assert_eq!(with("", "vpn@a.service"), "");
        assert_eq!(
            with(ENABLED, "vpn@a.service"),
            "systemctl disable vpn.service"
        );
        let shared = with(ENABLED, "vpn@a.service vpn@b.service");
        assert!(
            shared.ends_with("/vpn@a.service.d/50-systole.conf"),
            "{shared}"
        );
    }

    #[test]
    fn one_of_debians_postgresql_clusters_is_kept_from_starting_alone() {
        let both = "postgresql@15-a-b.service postgresql@15-main.service";
        let group = format!("postgresql.service;{ENABLED};Wants={both};ConsistsOf={both}");
        let own = "postgresql@15-a-b.service;WantedBy=postgresql.service";
        assert_eq!(
            remedies(Owner::Package, &[own, &group]),
            "echo manual >/etc/postgresql/15/a-b/start.conf; systemctl daemon-reload"
        );
    }

    #[test]
    fn init_scripts_parts_and_sockets_are_found() {
        let script = "old.service;SourcePath=/etc/init.d/old;WantedBy=graphical.target";
        assert_eq!(
            remedies(Owner::Cluster, &[script]),
            "systemctl disable old.service"
        );
        let group = "mail.service;Wants=mail@a.service;ConsistsOf=mail@a.service mail@b.service";
        let [own, other] = ["a", "b"].map(|it| format!("mail@{it}.service;{ENABLED}"));
        assert_eq!(
            remedies(Owner::Cluster, &[group, &own, &other]),
            "systemctl disable mail@a.service"
        );
        let socket = format!("db.socket;{ENABLED}");
        assert_eq!(
            remedies(
                Owner::Package,
                &["db.service;TriggeredBy=db.socket", &socket]
            ),
            "systemctl disable --now db.socket"
        );
    }
}
