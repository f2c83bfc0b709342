//! Shows resources and constraints in words.

use crate::configuration::{self as config, SERVICE, TEMPLATE, agent};
use cib::{
    Element,
    options::{clone::PROMOTABLE, group::ORDERED},
};

/// The lines for a `<configuration>` that a template has made.
pub(super) fn lines(new: &Element) -> Vec<String> {
    let sections = new
        .children()
        .filter(|section| section.name() != "crm_config");
    let all = sections.flat_map(Element::children);
    all.flat_map(|element| lines_of(element, "  ")).collect()
}

fn lines_of(element: &Element, indent: &str) -> Vec<String> {
    let mut lines = vec![format!("{indent}{}", headline(element))];
    let indent = format!("{indent}    ");
    let settings = ["instance_attributes", "meta_attributes"].into_iter();
    let settings = settings.flat_map(|kind| config::pairs(element, kind));
    let settings = settings.filter(|(name, _)| ![SERVICE, TEMPLATE].contains(name));
    lines.extend(
        settings.map(|(name, value)| match cib::secrets::must_hide(name, value) {
            true => format!("{indent}{name} = (hidden)"),
            false => format!("{indent}{name} = {value}"),
        }),
    );
    let members = element
        .children()
        .filter(|e| ["primitive", "group"].contains(&e.name()));
    lines.extend(members.flat_map(|member| lines_of(member, &indent)));
    lines
}

fn headline(element: &Element) -> String {
    let of = |name| element.attr(name).unwrap_or_default();
    let id = of("id");
    match element.name() {
        "group" if config::meta(element, ORDERED.name) == Some("false") => {
            format!("{id}: these run on one node")
        }
        "group" => format!("{id}: these run on one node, and start in this order"),
        "clone" if config::meta(element, PROMOTABLE.name).is_none() => {
            format!("{id}: this runs on every node")
        }
        "clone" => format!("{id}: this runs on every node, and one is the primary"),
        "rsc_colocation" => {
            let whose = if of("rsc-role").is_empty() {
                ""
            } else {
                "the primary of "
            };
            let never = if config::keeps_apart(element) {
                " never"
            } else {
                ""
            };
            let place = match of("with-rsc-role") {
                "" => format!("where {} runs", of("with-rsc")),
                _ => format!("with the primary of {}", of("with-rsc")),
            };
            format!("{whose}{}{never} runs {place}", of("rsc"))
        }
        "rsc_location"
            if element
                .descendants()
                .any(|it| it.attr("score-attribute").is_some()) =>
        {
            format!("{} prefers a standby that is up to date", of("rsc"))
        }
        "rsc_location" if id.ends_with("-only-readable") => {
            format!("{} runs only beside a copy that can be read", of("rsc"))
        }
        "rsc_location" if id.ends_with(super::template::ON_MEMBERS) => {
            format!("{} does not run on remote nodes", of("rsc"))
        }
        "rsc_order" => format!(
            "first {} {}, then {} {}",
            of("first-action"),
            of("first"),
            of("then-action"),
            of("then")
        ),
        _ => {
            let monitor = element
                .descendants()
                .find(|e| e.attr("name") == Some("monitor"));
            let every = monitor
                .and_then(|op| op.attr("interval"))
                .unwrap_or_default();
            format!("{id}: {}, checked every {every}", agent(element))
        }
    }
}
