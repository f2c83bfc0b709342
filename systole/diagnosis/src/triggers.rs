//! The sockets, timers and path units of this node that could start the unit of a resource where it must not run.

use ocf_runner::{Action, Agent, Runner};
use scheduler::view::View;
use std::{collections::BTreeSet, process::Command};

/// How long systemd may take to answer, in seconds.
const LIMIT_S: &str = "2";

/// A unit that could start the unit of a resource, with what to do about it.
#[derive(Debug, PartialEq, Eq)]
pub struct Trigger {
    /// The unit of the resource.
    pub unit: String,
    /// What could happen.
    pub what: String,
    /// The command that prevents it.
    pub next: String,
}

/// Asks this node's systemd about the triggers of all resources. Finds none if it does not answer.
#[must_use]
pub fn find(runner: &Runner, view: &View) -> Vec<Trigger> {
    let agents = view.resources.iter().filter(|it| !it.removed);
    let units = BTreeSet::from_iter(agents.filter_map(|it| unit_of(runner, &it.agent)));
    let show = |names: Vec<&str>| {
        if names.is_empty() {
            return Vec::new();
        }
        let mut ask = Command::new("timeout");
        ask.arg(LIMIT_S).arg(&runner.config().systemctl);
        ask.args(["show", PROPERTIES, "--"]).args(&names);
        let said = ask.output().map(|it| it.stdout).unwrap_or_default();
        Unit::all(&names, &String::from_utf8_lossy(&said))
    };
    let units = show(Vec::from_iter(units.iter().map(String::as_str)));
    let triggers = BTreeSet::from_iter(units.iter().flat_map(|it| it.names("TriggeredBy")));
    judge(
        &units,
        &show(Vec::from_iter(triggers.iter().map(String::as_str))),
    )
}

fn unit_of(runner: &Runner, agent: &str) -> Option<String> {
    let (class @ ("systemd" | "service"), kind) = agent.split_once(':')? else {
        return None;
    };
    let action = Action {
        class: class.to_owned(),
        kind: kind.to_owned(),
        ..Action::default()
    };
    match runner.locate(&action) {
        Ok(Agent::Systemd(unit)) => Some(unit),
        _ => None,
    }
}

const PROPERTIES: &str =
    "--property=Id,ActiveState,UnitFileState,TriggeredBy,Requires,Wants,BindsTo,PartOf";

/// What `systemctl show` says of a unit.
struct Unit {
    name: String,
    properties: String,
}

impl Unit {
    /// An empty line separates the units, which come in the order of the question.
    fn all(names: &[&str], said: &str) -> Vec<Self> {
        let unit = |(name, properties): (&&str, &str)| Self {
            name: (*name).to_owned(),
            properties: properties.to_owned(),
        };
        names.iter().zip(said.split("\n\n")).map(unit).collect()
    }

    fn property(&self, name: &str) -> &str {
        let mut pairs = self.properties.lines().filter_map(|it| it.split_once('='));
        pairs.find(|(known, _)| *known == name).map_or("", |p| p.1)
    }

    /// systemctl quotes a name that has a backslash, and doubles that.
    fn names(&self, property: &str) -> Vec<String> {
        let names = self.property(property).split_whitespace();
        Vec::from_iter(names.map(|name| name.trim_matches('"').replace(r"\\", r"\")))
    }

    fn is_up(&self) -> bool {
        !matches!(self.property("ActiveState"), "inactive" | "failed" | "")
    }
}

/// A trigger is harmless if it is open only while the unit runs: a stop closes those that the unit needs. One that is a resource
/// is harmless if its own stop takes the unit along.
fn judge(units: &[Unit], triggers: &[Unit]) -> Vec<Trigger> {
    let is_resource = |it: &Unit| units.iter().any(|unit| unit.property("Id") == it.name);
    let mut found = Vec::new();
    for unit in units {
        let own = unit.names("TriggeredBy");
        for trigger in triggers.iter().filter(|it| own.contains(&it.name)) {
            let (name, service) = (&trigger.name, &unit.name);
            let is_among = |kinds: &[&str]| kinds.iter().any(|it| unit.names(it).contains(name));
            let is_needed = is_among(&["Requires", "Wants", "BindsTo"]);
            let goes_with_it = unit.is_up() && is_needed;
            let require = format!(
                "add Requires={name} and After={name} on every node (systemctl edit {service})"
            );
            let (state, command) = match (trigger.property("UnitFileState"), trigger.is_up()) {
                _ if is_resource(trigger) && is_among(&["Requires", "BindsTo", "PartOf"]) => {
                    continue;
                }
                _ if is_resource(trigger) => ("is a resource of its own", ""),
                // Stopping it would stop a unit that requires it.
                ("enabled", _) if goes_with_it => ("is enabled", "disable"),
                ("enabled", _) => ("is enabled", "disable --now"),
                (_, true) if !goes_with_it => ("is active", "stop"),
                _ => continue,
            };
            let next = match command {
                "" => format!("{require}, and delete the resource of {name}"),
                // The service may get its connections in no other way.
                _ if name.ends_with(".socket") && !is_needed => format!(
                    "{require}; then, where {service} does not run: systemctl {command} {name}"
                ),
                _ => format!("systemctl {command} {name}"),
            };
            found.push(Trigger {
                unit: service.clone(),
                what: format!(
                    "{name} {state}, and can start {service} even if the cluster runs it elsewhere"
                ),
                next,
            });
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The remedy for a socket in this state, beside a service in that one.
    fn remedy(service: &str, socket: &str) -> String {
        let service = format!("Id=app.service TriggeredBy=app.socket {service}");
        let unit = |name, text: &str| Unit::all(&[name], &text.replace(' ', "\n"));
        let found = judge(&unit("app.service", &service), &unit("app.socket", socket));
        found.into_iter().map(|it| it.next).collect()
    }

    #[test]
    fn only_a_trigger_that_can_outlast_its_unit_is_named() {
        let (open, enabled) = ("ActiveState=active", "UnitFileState=enabled");
        let needs_it = "ActiveState=active Requires=app.socket";
        assert_eq!(remedy(needs_it, open), "");
        assert_eq!(remedy("", "ActiveState=inactive"), "");
        assert!(remedy(open, open).starts_with("add Requires=app.socket"));
        assert_eq!(
            remedy("Wants=app.socket", open),
            "systemctl stop app.socket"
        );
        assert_eq!(remedy(needs_it, enabled), "systemctl disable app.socket");
        assert_eq!(
            remedy("Wants=app.socket", enabled),
            "systemctl disable --now app.socket"
        );
    }

    #[test]
    fn a_trigger_that_is_a_resource_must_take_its_unit_along() {
        for (kind, count) in [("Requires", 0), ("Wants", 1)] {
            let said = format!(
                "Id=app.service\nTriggeredBy=app.socket\n{kind}=app.socket\n\nId=app.socket\n"
            );
            let units = Unit::all(&["app.service", "app.socket"], &said);
            assert_eq!(judge(&units, &units[1..]).len(), count, "{kind}");
        }
    }
}
