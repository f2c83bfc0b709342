//! Finds what would start a unit at boot: its own links, those that a generator makes, its sockets, and the units that pull it in.

use super::{instances, inventory::Remark, machine::Unit};

/// The targets that every boot reaches.
const BOOT_TARGETS: &str =
    "multi-user.target graphical.target default.target basic.target sysinit.target sockets.target";
/// The properties that name the units that pull one in.
const PULLED_BY: [&str; 3] = ["WantedBy", "RequiredBy", "UpheldBy"];
const PULLS: [&str; 2] = ["Wants", "Requires"];
/// The cluster writes this drop-in before it starts a unit, so a unit with a condition on it starts only for the cluster.
const CLUSTER_FILE: &str = "50-systole.conf";
/// Longer chains are unusual, and units may pull each other in.
const LONGEST_CHAIN: usize = 3;

/// Asks systemd about a unit.
type Ask<'a> = &'a dyn Fn(&str) -> Option<Unit>;

/// Whose unit it is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    /// It is a resource. [`diagnosis::triggers`] judges its sockets.
    Cluster,
    /// A package has it for the server that an agent starts.
    Package,
}

/// Names whatever would start this unit, or the units that it groups.
pub(super) fn starters(name: &str, unit: &Unit, owner: Owner, ask: Ask<'_>) -> Vec<Remark> {
    let mut found = Vec::from_iter(starter(name, unit, "", owner, ask));
    // Other instances of a package's server may well be meant to start.
    let own_parts = parts(unit).filter(|_| owner == Owner::Cluster);
    for part in own_parts {
        let started = ask(&part).and_then(|it| starter(&part, &it, unit.id(), owner, ask));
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

/// `group` is the unit that is meant to pull this one in.
fn starter(name: &str, unit: &Unit, group: &str, owner: Owner, ask: Ask<'_>) -> Option<Remark> {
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
    if unit.has_condition_on(CLUSTER_FILE) {
        return None;
    }
    let mut pullers = pullers(unit).filter(|it| it != group);
    let puller = pullers.find(|it| is_booted(it, LONGEST_CHAIN, ask))?;
    if is_boot_target(&puller) && unit.is_init_script() {
        return Some(remark(String::new(), disable(name)));
    }
    let has_no_other_part = |it: Unit| it.is_enabled() && parts(&it).eq([unit.id()]);
    let next = match owner {
        _ if ask(&puller).is_some_and(has_no_other_part) => disable(&puller),
        Owner::Cluster => format!(
            "let only the cluster start it: run 'systemctl edit {name}', and add under [Unit]: \
             ConditionPathExists=/run/systemd/system/{}.d/{CLUSTER_FILE}",
            if group.is_empty() { unit.id() } else { group }
        ),
        Owner::Package => match instances::start_file(name) {
            Some(file) => format!("echo manual >{file}; systemctl daemon-reload"),
            None => format!("take {name} out of the dependencies of {puller}"),
        },
    };
    Some(remark(format!(" because {puller} pulls it in"), next))
}

fn is_boot_target(name: &str) -> bool {
    BOOT_TARGETS.split(' ').any(|it| it == name)
}

fn is_booted(name: &str, steps_left: usize, ask: Ask<'_>) -> bool {
    let is_pulled_in = |unit: Unit| pullers(&unit).any(|it| is_booted(&it, steps_left - 1, ask));
    is_boot_target(name) || steps_left > 0 && ask(name).is_some_and(is_pulled_in)
}

fn pullers(unit: &Unit) -> impl Iterator<Item = String> {
    PULLED_BY.into_iter().flat_map(|it| unit.names(it))
}

/// The units that this one both starts and stops.
fn parts(unit: &Unit) -> impl Iterator<Item = String> + use<> {
    let pulled = PULLS.map(|it| unit.names(it)).concat();
    let bound = unit.names("ConsistsOf").into_iter();
    bound.filter(move |it| pulled.contains(it) && it.ends_with(".service"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The remedies for the first of these units. Each is its name, and then its properties between semicolons.
    fn remedies(owner: Owner, units: &[&str]) -> String {
        let ask = |name: &str| {
            let text = units.iter().find(|it| it.split(';').next() == Some(name))?;
            Some(Unit::described(&format!("Id={}", text.replace(';', "\n"))))
        };
        let name = units[0].split(';').next().unwrap();
        let found = starters(name, &ask(name).unwrap(), owner, &ask);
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
