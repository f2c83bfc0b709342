//! Tells whether a request of `systole service add` has been carried out before, by this release or an earlier one.
//!
//! The service must be what its template makes today, except for values that the request does not name and that the template
//! has chosen otherwise before: in an earlier release, or in a smaller cluster. Whoever changes a template enters that in a list here.

use super::{
    check,
    connections::{CORRECT_UDP_SOURCE_PARAMETER, LIFETIME, REFUSES, RESETS, after_promotion},
    settings::{META, PARAMETERS},
    template::{self, NODE_LIST, ON_MEMBERS, WAIT_FOR_LAST_PRIMARY, is_own_failure_timeout},
    wish::{Template, Wish},
};
use crate::{
    configuration::{self as config, TEMPLATE},
    safeguards::mirrored_mount,
};
use cib::{
    Element,
    options::resource::{
        FAILURE_TIMEOUT, MIGRATION_THRESHOLD, MOVE_AFTER_FAILURES, RESOURCE_STICKINESS, TARGET_ROLE,
    },
};
use client::Failure;
use diagnosis::checks::is_check;
use ocf_agents::{
    check::settings::{ATTEMPT_INTERVAL_WHILE_HEALTHY, KILL_HUNG_SERVER_AFTER, RETRY_AFTER},
    hang, redis,
};
use std::collections::BTreeMap;

/// The times that earlier releases have chosen: the type of the agent, the action, the option and its value.
const EARLIER_TIMES: [[&str; 4]; 3] = [
    ["redis", "notify", "timeout", "90s"],
    ["redis", "monitor", "interval", "4s"],
    ["redis", "monitor", "interval", "3s"],
];

/// Earlier releases did not set these, or a default of the cluster took their place. They may be missing.
const ADDED: [(Kind, &str); 14] = [
    (Kind::Meta, FAILURE_TIMEOUT.name),
    (Kind::Meta, MIGRATION_THRESHOLD.name),
    (Kind::Meta, MOVE_AFTER_FAILURES.name),
    (Kind::Meta, RESOURCE_STICKINESS.name),
    (Kind::Parameter, hang::TIMEOUT),
    (Kind::Parameter, CORRECT_UDP_SOURCE_PARAMETER),
    (Kind::Parameter, LIFETIME),
    (Kind::Parameter, ATTEMPT_INTERVAL_WHILE_HEALTHY),
    (Kind::Parameter, KILL_HUNG_SERVER_AFTER),
    (Kind::Parameter, mirrored_mount::OPTIONS),
    (Kind::Parameter, REFUSES),
    (Kind::Parameter, RESETS),
    (Kind::Parameter, RETRY_AFTER),
    (Kind::Parameter, WAIT_FOR_LAST_PRIMARY),
];

/// These say nothing about the request.
const PASSING: [(Kind, &str); 2] = [
    (Kind::Meta, TARGET_ROLE.name),
    (Kind::Parameter, redis::ADOPTS),
];

/// Whether `document` has the service `name` as `wish` asks for it. `new` is what the template has made of that wish.
/// That somebody has stopped or started the service is no difference.
///
/// # Errors
/// The options of the wish do not apply to `new`.
pub(super) fn is_carried_out(
    (name, template): (&str, Template),
    wish: &Wish,
    new: &Element,
    document: &Element,
) -> Result<bool, Failure> {
    let made = |section| new.children_named(section).flat_map(Element::children);
    let existing = |section, wanted: &Element| {
        config::section(document, section).find(|it| it.id() == wanted.id())
    };
    let has_constraints = made("constraints").all(|wanted| match existing("constraints", wanted) {
        Some(present) => present == wanted,
        None => {
            wanted.id() == Some(&format!("{name}{ON_MEMBERS}"))
                || *wanted == after_promotion(name, wanted.attr("then").unwrap_or_default())
                    && existing_resource(document, name)
                        .is_some_and(|it| config::meta(it, TEMPLATE) == Some("redis"))
        }
    });

    let plain = template::without_options(name, template, wish, document)?;
    let bare = with_only_options(name, wish, new)?;
    let options = Values::of(bare.children_named("resources").flat_map(Element::children));
    let check = check::id(name);
    let is_named = |key: &Key| match key.kind {
        Kind::Parameter => wish.names_parameter(key.name),
        Kind::Operation if key.resource == check => key.name == "interval",
        _ => options.0.contains_key(key),
    };
    let wanted = Values::of(made("resources"));
    let present = Values::of(made("resources").filter_map(|it| existing("resources", it)));
    let has_resources = wanted.0.keys().chain(present.0.keys()).all(|key| {
        let (wanted, present) = (wanted.0.get(key), present.0.get(key));
        let is_in = |list: &[_]| list.contains(&(key.kind, key.name));
        // The cluster may have got its default after the service was added.
        let is_left_to_default = wanted.is_none() && config::has_default(document, key.name);
        let was_chosen = |value: &&str| was_chosen(key, value, [&plain, document], name);
        let is_free = present.is_some_and(|all| all.iter().all(was_chosen))
            || is_in(&ADDED) && (present.is_none() || is_left_to_default);
        wanted == present || is_in(&PASSING) || is_free && !is_named(key)
    });
    Ok(has_constraints && has_resources)
}

/// Whether a template has come to this value by itself. Any other was asked for, so a request without it is another request.
fn was_chosen(key: &Key<'_>, value: &str, [plain, document]: [&Element; 2], name: &str) -> bool {
    let Some(resource) = existing_resource(document, key.resource) else {
        return false;
    };
    match (key.kind, key.operation) {
        (Kind::Parameter, _) => key.name == NODE_LIST,
        (Kind::Meta, _) if key.name == FAILURE_TIMEOUT.name => {
            // A check has the time of its service, and so has a route that was in its group.
            let was_member = || {
                plain
                    .child("resources")
                    .is_some_and(|all| all.children().all(|it| it.id() != Some(key.resource)))
            };
            let own = if is_check(resource) || was_member() {
                name
            } else {
                key.resource
            };
            plain
                .find_id(own)
                .is_some_and(|it| is_own_failure_timeout(it, value))
        }
        (Kind::Operation, [Some(action), _]) => {
            let row = [
                resource.attr("type").unwrap_or_default(),
                action,
                key.name,
                value,
            ];
            // An option changes the interval, but not the id that the template has made of its own.
            let id = format!("{}-{action}-{value}", key.resource);
            EARLIER_TIMES.contains(&row)
                && (key.name != "interval" || resource.find_id(&id).is_some())
        }
        _ => false,
    }
}

fn existing_resource<'d>(document: &'d Element, id: &str) -> Option<&'d Element> {
    document
        .child("configuration")?
        .child("resources")?
        .find_id(id)
}

/// The service with only those meta attributes and times that `--meta` and `--op` give it.
fn with_only_options(name: &str, wish: &Wish, new: &Element) -> Result<Element, Failure> {
    fn strip(element: &mut Element) {
        element.retain_children(|child| child.name() != META);
        element.retain_attrs(|name, _| !["timeout", "interval"].contains(&name));
        element.children_mut().for_each(strip);
    }
    let mut bare = new.clone();
    strip(&mut bare);
    wish.settings.apply(&mut bare, name)?;
    Ok(bare)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// The resource's element, its agent, its members in their order, and whatever else it has.
    Structure,
    Meta,
    Parameter,
    Operation,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key<'e> {
    resource: &'e str,
    kind: Kind,
    /// The action and the role of an operation. Its id would not do, because that contains the interval.
    operation: [Option<&'e str>; 2],
    name: &'e str,
}

/// All that some resources say, whatever the order and the ids of their pairs and operations.
#[derive(Default)]
struct Values<'e>(BTreeMap<Key<'e>, Vec<&'e str>>);

impl<'e> Values<'e> {
    fn of(resources: impl Iterator<Item = &'e Element>) -> Self {
        let mut values = Self::default();
        resources.for_each(|it| values.add_resource(it));
        values
    }

    fn add_resource(&mut self, resource: &'e Element) {
        let id = resource.id().unwrap_or_default();
        let mut add = |kind, operation, (name, value)| {
            let key = Key {
                resource: id,
                kind,
                operation,
                name,
            };
            self.0.entry(key).or_default().push(value);
        };
        let identity = |it: &'e Element| (it.name(), it.id().unwrap_or_default());
        for pair in resource.attrs().chain([identity(resource)]) {
            add(Kind::Structure, [None; 2], pair);
        }
        let inner = resource.children().flat_map(|child| {
            let is_set = [META, PARAMETERS, "operations"].contains(&child.name());
            match is_set && child.attr("id-ref").is_none() {
                true => Vec::from_iter(child.children().map(|it| (child.name(), it))),
                false => vec![(resource.name(), child)],
            }
        });
        for (parent, it) in inner {
            match (parent, it.attr("name").zip(it.attr("value"))) {
                (META, Some(pair)) => add(Kind::Meta, [None; 2], pair),
                (PARAMETERS, Some(pair)) => add(Kind::Parameter, [None; 2], pair),
                ("operations", _) => {
                    let options = it.attrs().filter(|(name, _)| *name != "id");
                    for pair in options.chain(it.children().map(identity)) {
                        add(Kind::Operation, [it.attr("name"), it.attr("role")], pair);
                    }
                }
                _ => add(Kind::Structure, [None; 2], identity(it)),
            }
        }
        let members = resource
            .children()
            .filter(|it| ["primitive", "group"].contains(&it.name()));
        members.for_each(|it| self.add_resource(it));
    }
}
