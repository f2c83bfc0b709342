//! Writes the configuration of a mirror, and chooses or changes its two nodes.

use super::place;
use crate::{
    configuration::{self as config, SERVICE},
    mirrors::{Known, known, only_on},
    service::{
        data::Data,
        settings::{self, PARAMETERS},
        template::Part,
    },
};
use cib::{
    Element,
    options::{
        clone::{CLONE_MAX, PROMOTABLE},
        resource::FAILURE_TIMEOUT,
    },
};
use client::{Failure, exit, time};
use ocf_agents::{mirror, replicated::RECORD};
use scheduler::view::{NodeKind, View};

/// The end of the id of the constraint that keeps a mirror on its two nodes.
const ON_ITS_NODES: &str = "-on-its-nodes";

/// Returns the two nodes of a service's mirrors.
pub(super) fn nodes(data: &Data, own: &[Known<'_>], view: &View) -> Result<[String; 2], Failure> {
    let members = Vec::from_iter(
        view.nodes
            .iter()
            .filter(|it| it.kind == NodeKind::Member)
            .map(|it| it.name.clone()),
    );
    let nodes = match own.first() {
        _ if !data.mirror_nodes.is_empty() => data.mirror_nodes.clone(),
        Some(mirror) => mirror
            .parameter(mirror::NODES)
            .split(',')
            .map(str::to_owned)
            .collect(),
        None => members.clone(),
    };
    match (&nodes[..], &members[..]) {
        ([one, other], _) if one != other && nodes.iter().all(|it| members.contains(it)) => {
            Ok([one.clone(), other.clone()])
        }
        (_, [one, other, ..]) => Err(Failure::usage(format!(
            "a mirror has two copies, and its service runs only on their nodes. Choose two of {}, as in --mirror-nodes {one},{other}. \
             To let a service run on more nodes, give it a shared disk with --device",
            members.join(", ")
        ))),
        _ => Err(Failure::usage(
            "a mirror needs two nodes, and a witness keeps no data. To add a node: systole cluster token",
        )),
    }
}

/// Returns the id of a new clone, and the `<configuration>` with it.
pub(super) fn make(
    present: &Element,
    service: &str,
    parameters: &[(&str, Option<String>)],
    (nodes, first_node): (&[String; 2], &str),
) -> Result<(String, Element), Failure> {
    let [clone, id] = ["mirror", "directory"]
        .map(|role| settings::unused_id(present, &format!("{service}-{role}")));
    let document = Element::new("cib").with_child(present.clone());
    let taken = known(&document, None);
    let number = (0..mirror::MOST_MIRRORS)
        .map(|it| it.to_string())
        .find(|number| {
            taken
                .iter()
                .all(|it| it.parameter(mirror::NUMBER) != number)
        });
    let number = number.ok_or_else(|| {
        Failure::usage(format!(
            "a cluster can have only {} mirrors",
            mirror::MOST_MIRRORS
        ))
    })?;
    let part = parameters.iter().fold(
        Part::new("directory", mirror::AGENT).with(mirror::NUMBER, &number),
        |part, (name, value)| part.with_any(name, value.as_deref()),
    );
    let mut primitive = part.primitive(&id, true);
    let operations = primitive.child_or_insert("operations");
    operations.retain_children(|it| it.attr("name") != Some("notify"));
    // At a removal, the probe copies the files back.
    operations.push(config::operation(&id, "monitor", "0s", 3_600));
    let meta = [
        (SERVICE, service),
        (PROMOTABLE.name, "true"),
        (CLONE_MAX.name, "2"),
        (FAILURE_TIMEOUT.name, "30s"),
    ];
    let (name, record) = (
        format!("{id}{RECORD}"),
        mirror::first_record(first_node, time::now_s()).to_string(),
    );
    let section = |name, child| Element::new(name).with_child(child);
    let made = Element::new("configuration")
        .with_child(section(
            "crm_config",
            config::set("cluster_property_set", &name, &[(&name, &record)]),
        ))
        .with_child(section(
            "resources",
            config::with_meta(
                config::element("clone", &clone).with_child(primitive),
                &meta,
            ),
        ))
        .with_child(section("constraints", on_its_nodes(&clone, nodes)));
    Ok((clone, made))
}

fn on_its_nodes(clone: &str, nodes: &[String; 2]) -> Element {
    only_on(&format!("{clone}{ON_ITS_NODES}"), clone, nodes)
}

/// Gives the existing mirrors of a service other nodes, one of which must have their present primary.
pub(in crate::service) fn change_nodes(
    data: &Data,
    configuration: &mut Element,
    name: &str,
    view: &View,
) -> Result<(), Failure> {
    let document = Element::new("cib").with_child(configuration.clone());
    let service = document
        .find_id(name)
        .and_then(|it| config::meta(it, SERVICE))
        .unwrap_or(name);
    let (own, nodes) = (known(&document, Some(service)), nodes(data, &[], view)?);
    if own.is_empty() {
        return Err(Failure::usage(format!(
            "{name} has no mirror, so --mirror-nodes needs --replicate"
        )));
    }
    for mirror in own {
        if !place(view, &(mirror.clone.to_owned(), true)).is_some_and(|it| nodes.contains(&it)) {
            return Err(Failure::new(
                exit::UNSAFE,
                format!(
                    "nothing was changed: one of the two nodes must have the primary of {}",
                    mirror.clone
                ),
            ));
        }
        settings::put(
            configuration,
            mirror.primitive.id().unwrap_or_default(),
            PARAMETERS,
            mirror::NODES,
            Some(&nodes.join(",")),
        )?;
        let (constraint, constraints) = (
            on_its_nodes(mirror.clone, &nodes),
            configuration.child_or_insert("constraints"),
        );
        constraints.retain_children(|it| it.id() != constraint.id());
        constraints.push(constraint);
    }
    Ok(())
}
