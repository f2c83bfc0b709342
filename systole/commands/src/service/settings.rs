//! Edits the parameters, meta attributes and operations of a resource.

use crate::configuration as config;
use cib::{Element, options::operation::INTERVAL, secrets};
use clap::Args;
use client::{Failure, exit, names, values};
use diagnosis::checks::is_check;

pub(super) const PARAMETERS: &str = "instance_attributes";
pub(super) const META: &str = "meta_attributes";
/// The interval of a monitor for which no agent recommends one.
pub(super) const MONITOR_INTERVAL_S: u64 = 10;

/// How the cluster treats a service.
#[derive(Debug, Default, Args)]
pub(super) struct Settings {
    /// Set a meta attribute, such as migration-threshold=3. Can be repeated.
    #[arg(long, value_name = "NAME=VALUE", value_parser = values::parameter)]
    meta: Vec<(String, String)>,
    /// Set an option of an operation in every part, such as stop.timeout=5min or monitor.interval=30s. Can be repeated.
    #[arg(long, value_name = "ACTION.NAME=VALUE", value_parser = operation_option)]
    op: Vec<[String; 3]>,
}

impl Settings {
    /// Changes the resource with this id.
    pub(super) fn apply(&self, configuration: &mut Element, id: &str) -> Result<(), Failure> {
        for (name, value) in &self.meta {
            put(configuration, id, META, name, Some(value))?;
        }
        self.apply_to_operations(configuration, id)
    }

    /// The same without the meta attributes.
    pub(super) fn apply_to_operations(
        &self,
        configuration: &mut Element,
        id: &str,
    ) -> Result<(), Failure> {
        for primitive in primitives(configuration, id) {
            self.op
                .iter()
                .try_for_each(|option| put_in_operation(configuration, &primitive, option))?;
        }
        Ok(())
    }
}

/// The ids of the primitives that a resource is or has. A check has options of its own, so it counts only if it is named.
pub(super) fn primitives(configuration: &Element, id: &str) -> Vec<String> {
    let resource = configuration
        .child("resources")
        .and_then(|all| all.find_id(id));
    let inside = resource.into_iter().flat_map(config::with_descendants);
    inside
        .filter(|e| e.name() == "primitive" && (e.id() == Some(id) || !is_check(e)))
        .filter_map(Element::id)
        .map(str::to_owned)
        .collect()
}

/// Sets or deletes a value in a resource's sets of this kind.
///
/// # Errors
/// The value is a secret, depends on a rule, or may come from another resource.
pub(super) fn put(
    configuration: &mut Element,
    id: &str,
    kind: &str,
    name: &str,
    value: Option<&str>,
) -> Result<(), Failure> {
    let stem = format!("{id}-{}", if kind == META { "meta" } else { "params" });
    let [set_id, pair_id] = [&stem, &format!("{stem}-{}", names::sanitized(name))]
        .map(|id| unused_id(configuration, id));
    let resource = resource_mut(configuration, id)?;
    if config::pairs(resource, kind)
        .any(|(known, old)| known == name && old.starts_with(secrets::PREFIX))
    {
        let verb = if value.is_some() { "set" } else { "delete" };
        return Err(Failure::new(
            exit::UNSAFE,
            format!("'{name}' of {id} is kept as a secret, so use: cibsecret {verb} {id} {name}"),
        ));
    }
    let is_it = |pair: &Element| pair.attr("name") == Some(name);
    let is_intricate = |set: &Element| {
        has_reference(set) || set.child("rule").is_some() && set.children().any(is_it)
    };
    if resource.children_named(kind).any(is_intricate) {
        return Err(needs_xml(id, name));
    }
    let mut sets: Vec<&mut Element> = resource
        .children_mut()
        .filter(|set| set.name() == kind && set.child("rule").is_none())
        .collect();
    let Some(value) = value else {
        sets.into_iter()
            .for_each(|set| set.retain_children(|pair| !is_it(pair)));
        return Ok(());
    };
    let new = config::element("nvpair", &pair_id)
        .with_attr("name", name)
        .with_attr("value", value);
    if sets.iter().any(|set| set.children().any(is_it)) {
        let pairs = sets.into_iter().flat_map(Element::children_mut);
        pairs
            .filter(|pair| is_it(pair))
            .for_each(|pair| pair.set_attr("value", value));
    } else if let Some(set) = sets.first_mut() {
        set.push(new);
    } else {
        resource.insert_child(0, config::element(kind, &set_id).with_child(new));
    }
    Ok(())
}

pub(super) fn put_in_operation(
    configuration: &mut Element,
    id: &str,
    [action, name, value]: &[String; 3],
) -> Result<(), Failure> {
    let op_id = unused_id(configuration, &format!("{id}-{}", names::sanitized(action)));
    let resource = resource_mut(configuration, id)?;
    if resource.attr("template").is_some()
        || resource.child("operations").is_some_and(has_reference)
    {
        return Err(needs_xml(id, action));
    }
    // The primary's monitor needs an interval of its own.
    let is_meant = |op: &Element| {
        op.attr("name") == Some(action)
            && !(name == INTERVAL.name && matches!(op.attr("role"), Some("Promoted" | "Master")))
    };
    let operations = resource.child_or_insert("operations");
    if !operations.children().any(is_meant) {
        let interval_s = if action == "monitor" {
            MONITOR_INTERVAL_S
        } else {
            0
        };
        operations.push(
            config::element("op", &op_id)
                .with_attr("name", action)
                .with_attr(INTERVAL.name, format!("{interval_s}s")),
        );
    }
    operations
        .children_mut()
        .filter(|op| is_meant(op))
        .for_each(|op| op.set_attr(name, value));
    Ok(())
}

pub(super) fn unused_id(configuration: &Element, wanted: &str) -> String {
    config::unused_id(wanted, |id| configuration.find_id(id).is_some())
}

fn resource_mut<'c>(configuration: &'c mut Element, id: &str) -> Result<&'c mut Element, Failure> {
    fn below<'e>(parent: &'e mut Element, id: &str) -> Option<&'e mut Element> {
        parent.children_mut().find_map(|child| {
            if child.id() == Some(id) {
                Some(child)
            } else {
                below(child, id)
            }
        })
    }
    below(configuration.child_or_insert("resources"), id)
        .ok_or_else(|| Failure::no_such(format!("there is no resource '{id}'")))
}

fn has_reference(element: &Element) -> bool {
    config::with_descendants(element).any(|e| e.attr("id-ref").is_some())
}

fn needs_xml(id: &str, name: &str) -> Failure {
    let text = format!(
        "'{name}' of {id} depends on a rule, or may be shared with other resources: edit the output of 'systole config show', and apply that"
    );
    Failure::new(exit::MULTIPLE, text)
}

fn operation_option(text: &str) -> Result<[String; 3], String> {
    let (key, value) = text.split_once('=').unwrap_or_default();
    let (action, name) = key
        .split_once('.')
        .ok_or("expected ACTION.NAME=VALUE, such as stop.timeout=5min")?;
    let known = cib::options::OPERATION.iter().map(|option| option.name);
    let Some(option) = cib::options::find(&[cib::options::OPERATION], name) else {
        let hint = cib::suggest(name, known.clone())
            .unwrap_or_else(|| format!("they have {}", Vec::from_iter(known).join(", ")));
        return Err(format!("operations have no option '{name}'; {hint}"));
    };
    // The configuration would read 1.5h as one hour.
    let exact_ms = values::duration_ms(value).ok().filter(|ms| {
        option.kind == cib::options::Kind::Duration && cib::value::duration_ms(value) != Some(*ms)
    });
    Ok([
        action.to_owned(),
        name.to_owned(),
        exact_ms.map_or_else(|| value.to_owned(), |ms| format!("{ms}ms")),
    ])
}
