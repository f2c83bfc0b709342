//! Comparison on a schedule: a clone whose monitor compares its node with what the others have published.

use crate::{
    configuration as config,
    inspection::{findings, survey},
    removal,
    report::Report,
};
use cib::{Element, options::operation::ON_FAIL};
use client::{Failure, source::Source, time};
use scheduler::view::View;

const CLONE: &str = "systole-compare";
const INSTANCE: &str = "systole-inventory";
const ALERT: &str = "systole-compare-alert";
/// The node attribute that the agent sets.
const ATTRIBUTE: &str = "differs";

/// Creates the clone or changes its interval. An alert stays unless another is given.
pub(super) fn begin(
    source: &mut Source,
    every_ms: u64,
    program: Option<&str>,
    recipient: Option<&str>,
) -> Result<(), Failure> {
    let every = format!("{}s", every_ms.div_ceil(1000));
    // A comparison that fails is no reason to restart or fence anything.
    let monitor =
        config::operation(INSTANCE, "monitor", &every, 60).with_attr(ON_FAIL.name, "ignore");
    let instance = config::primitive(INSTANCE, survey::AGENT, &[], vec![monitor]);
    let clone = config::element("clone", CLONE).with_child(instance);
    config::change(source, |configuration| {
        put(configuration.child_or_insert("resources"), clone);
        if let Some(program) = program {
            let alerts = configuration.child_or_insert("alerts");
            put(alerts, alert(program, recipient));
        }
    })
}

pub(super) fn end(source: &mut Source) -> Result<(), Failure> {
    if source.document()?.find_id(CLONE).is_some() {
        removal::resources(source, &[CLONE.to_owned()], false, removal::LIMIT)?;
    }
    config::change(source, |configuration| {
        config::prune(configuration, &|e| e.id() == Some(ALERT));
    })
}

/// Publishes this node's inventory, and prints one line if anything is found that concerns this node.
pub(super) fn look(source: &mut Source, name: &str, report: &mut Report) -> Result<(), Failure> {
    let (document, node) = (source.document()?, source.own_node());
    let own = survey::of_configured(source, &document, &node);
    survey::publish(source, name, &own)?;
    let view = View::of_status(&document, time::now_s());
    let mut all = survey::published(source, name)?;
    all.retain(|name, _| view.nodes.iter().any(|n| n.online && n.name == *name));
    all.insert(node.clone(), own);
    let mut found = findings::of(&all);
    found.retain(|finding| finding.nodes.contains(&node));
    match found.as_slice() {
        [] => {}
        [only] => report.line(&only.what),
        [first, more @ ..] => {
            let (what, more) = (&first.what, more.len());
            report.line(&format!("{what} 'systole compare' shows {more} more."));
        }
    }
    Ok(())
}

fn put(section: &mut Element, new: Element) {
    section.retain_children(|old| old.id() != new.id());
    section.push(new);
}

fn alert(program: &str, recipient: Option<&str>) -> Element {
    let attribute = config::element("attribute", &format!("{ALERT}-{ATTRIBUTE}"));
    let attributes = Element::new("select_attributes");
    let attributes = attributes.with_child(attribute.with_attr("name", ATTRIBUTE));
    let mut alert = config::element("alert", ALERT).with_attr("path", program);
    alert.push(Element::new("select").with_child(attributes));
    if let Some(value) = recipient {
        let recipient = config::element("recipient", &format!("{ALERT}-recipient"));
        alert.push(recipient.with_attr("value", value));
    }
    alert
}
