//! Finds the mirrored directories in a configuration.

pub(crate) mod ending;

use crate::configuration::{self as config, SERVICE};
use cib::Element;
use ocf_agents::{mirror, replicated::RECORD};

/// A mirror in the configuration.
pub(crate) struct Known<'d> {
    pub(crate) clone: &'d str,
    pub(crate) primitive: &'d Element,
}

/// Returns the mirrors of one service, or of all.
pub(crate) fn known<'d>(document: &'d Element, service: Option<&str>) -> Vec<Known<'d>> {
    let tops = config::section(document, "resources")
        .filter(|it| service.is_none() || config::meta(it, SERVICE) == service);
    let all = tops.filter_map(|top| {
        Some(Known {
            clone: top.id()?,
            primitive: top.child("primitive")?,
        })
    });
    all.filter(|it| config::agent(it.primitive) == mirror::AGENT)
        .collect()
}

impl Known<'_> {
    pub(crate) fn parameter(&self, name: &str) -> &str {
        config::parameter(self.primitive, name).unwrap_or_default()
    }

    fn record<'d>(&self, document: &'d Element) -> Option<&'d str> {
        let name = format!("{}{RECORD}", self.primitive.id()?);
        let mut pairs = config::section(document, "crm_config").flat_map(Element::children);
        pairs
            .find(|it| it.attr("name") == Some(&name))?
            .attr("value")
    }

    /// Returns the node whose plain directory still has the files.
    pub(crate) fn first_node(&self, document: &Element) -> Option<String> {
        mirror::first_node(self.record(document)?)
    }
}

/// Returns the ids of the clones that mirror directories of a service.
pub(crate) fn of(document: &Element, service: &str) -> Vec<String> {
    known(document, Some(service))
        .iter()
        .map(|it| it.clone.to_owned())
        .collect()
}

/// Returns a constraint that keeps a resource off all other nodes.
pub(crate) fn only_on(id: &str, resource: &str, nodes: &[String]) -> Element {
    let conditions = nodes.iter().zip(1..).map(|(node, number)| {
        let condition = config::element("expression", &format!("{id}-{number}"))
            .with_attr("attribute", "#uname");
        condition
            .with_attr("operation", "ne")
            .with_attr("value", node)
    });
    let rule = config::element("rule", &format!("{id}-rule")).with_attr("score", "-INFINITY");
    config::element("rsc_location", id)
        .with_attr("rsc", resource)
        .with_child(conditions.fold(rule, Element::with_child))
}
