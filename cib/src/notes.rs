//! What the agents of replicated services, jobs and copied files note in the configuration, some of them at every monitor.
//!
//! These cluster properties and node attributes are no change by a person. They are recognised by their names.

use crate::{Element, options::clone::PROMOTABLE, value};

/// How the names of SAP HANA's attributes begin. Other agents name theirs after the resource.
pub const OF_HANA: [&str; 2] = ["hana_", "lpa_"];

/// What follows the id of a job in the name of the cluster property with its last run.
pub const OF_JOB: &str = "-systole-last-run";

/// What follows the id of a resource in the name of the cluster property with the newest version of its copied files.
pub const OF_FILES: &str = "-systole-version";

/// The sections that have notes.
const SECTIONS: [&str; 2] = ["crm_config", "nodes"];

/// Whether a name has an id in it, and not as a part of a longer word.
pub fn mentions(name: &str, id: &str) -> bool {
    name.match_indices(id).any(|(at, _)| {
        !name[..at].ends_with(char::is_alphanumeric)
            && !name[at + id.len()..].starts_with(char::is_alphanumeric)
    })
}

/// Returns a document without the notes in its configuration, and without the sets that held nothing else.
pub fn without(document: &Element) -> Element {
    let mut rest = document.clone();
    let Some(configuration) = document.child("configuration") else {
        return rest;
    };
    let clones = configuration.child("resources").into_iter();
    let clones = clones
        .flat_map(Element::children)
        .filter(|e| is_promotable(e));
    let primitives = clones.flat_map(Element::descendants);
    let ids: Vec<&str> = primitives
        .filter(|e| e.name() == "primitive")
        .filter_map(Element::id)
        .collect();
    let is_note = |pair: &Element| {
        let name = pair.attr("name").filter(|_| pair.name() == "nvpair");
        name.is_some_and(|name| {
            OF_HANA.iter().any(|start| name.starts_with(start))
                || [OF_JOB, OF_FILES].iter().any(|end| name.ends_with(end))
                || ids.iter().any(|id| mentions(name, id))
        })
    };
    let sections = rest.child_or_insert("configuration").children_mut();
    for section in sections.filter(|section| SECTIONS.contains(&section.name())) {
        remove(section, &is_note);
    }
    rest
}

/// Whether the configurations of two documents differ, but only in notes.
pub fn are_all_that_differs(one: &Element, other: &Element) -> bool {
    fn others(document: &Element) -> impl Iterator<Item = &Element> {
        let sections = document.children_named("configuration");
        let sections = sections.flat_map(Element::children);
        sections.filter(|section| !SECTIONS.contains(&section.name()))
    }
    let differ =
        |one: &Element, other: &Element| one.child("configuration") != other.child("configuration");
    others(one).eq(others(other)) && differ(one, other) && !differ(&without(one), &without(other))
}

fn is_promotable(resource: &Element) -> bool {
    let sets = resource.children_named("meta_attributes");
    resource.name() == "master"
        || sets.flat_map(Element::children).any(|pair| {
            pair.attr("name") == Some(PROMOTABLE.name)
                && pair.attr("value").and_then(value::boolean) == Some(true)
        })
}

fn remove(parent: &mut Element, is_note: &impl Fn(&Element) -> bool) {
    parent
        .children_mut()
        .for_each(|child| remove(child, is_note));
    parent.retain_children(|child| {
        let is_set = ["cluster_property_set", "instance_attributes"].contains(&child.name());
        let is_void = is_set && child.children().next().is_none() && child.attr("id-ref").is_none();
        !is_note(child) && !is_void
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(attribute: &str) -> Element {
        let set = match attribute {
            "" => String::new(),
            name => format!(
                r#"<instance_attributes id="s"><nvpair id="p" name="{name}" value="1"/></instance_attributes>"#
            ),
        };
        let text = format!(
            r#"<cib><configuration><nodes><node id="1">{set}</node></nodes><resources><primitive id="web"/><clone id="c">
            <meta_attributes><nvpair name="promotable" value="true"/></meta_attributes><primitive id="db"/></clone></resources>
            </configuration></cib>"#
        );
        Element::parse(&text).unwrap()
    }

    #[test]
    fn notes_are_hanas_or_are_named_after_a_promotable_resource() {
        let is_note = |name| are_all_that_differs(&with(""), &with(name));
        assert!(is_note("lpa_ha1_lpt") && is_note("db-data-status") && is_note("master-db"));
        assert!(is_note("web-systole-last-run"));
        assert!(!is_note("standby") && !is_note("dbus") && !is_note("web-rack") && !is_note(""));
    }
}
