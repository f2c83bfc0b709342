//! Finds services whose `failure-timeout` is ignored, because nobody knows whether their failed copies can safely start again.

use super::{TEMPLATE, advice::problem};
use cib::{
    Element,
    options::resource::{FAILURE_TIMEOUT, RETRY_COPIES},
    schema::Problem,
};
use scheduler::{OF_ANY_AGENTS, Reading};
use std::collections::BTreeSet;

/// Returns a problem for each resource that gives such a service a `failure-timeout`.
pub(super) fn find(document: &Element, now_s: i64) -> Vec<Problem> {
    let resources = document
        .child("configuration")
        .and_then(|c| c.child("resources"));
    let clones = resources
        .into_iter()
        .flat_map(|r| r.children_named("clone"));
    let services = Vec::from_iter(clones.filter(|c| meta(c, TEMPLATE) == Some(OF_ANY_AGENTS)));
    // Reading a large document takes a while.
    if services.is_empty() {
        return Vec::new();
    }
    let mut reading = Reading::of(document, now_s);
    let view = reading.view();
    let instances = view.resources.iter().filter(|r| r.in_promotable);
    let promotable: BTreeSet<&str> = instances.filter_map(|r| r.name.split(':').next()).collect();
    let mut found = Vec::new();
    for service in services {
        let primitives = service.descendants().filter(|e| e.name() == "primitive");
        for id in primitives.filter_map(Element::id) {
            let expires = promotable.contains(id)
                && reading.values(id, None).is_some_and(|values| {
                    FAILURE_TIMEOUT.ms(&values.meta) >= 1_000 && !RETRY_COPIES.is_on(&values.meta)
                });
            let risk = expires.then(|| retried(service, id));
            found.extend(risk.filter(|risk| !found.contains(risk)));
        }
    }
    found
}

/// The remedy names the innermost resource that has the setting, because that one counts.
fn retried(service: &Element, primitive: &str) -> Problem {
    let (name, option) = (service.id().unwrap_or_default(), FAILURE_TIMEOUT.name);
    let around = service
        .descendants()
        .filter(|e| e.id() == Some(primitive) || e.find_id(primitive).is_some());
    let setters = around.filter(|e| meta(e, option).is_some());
    let setter = setters.last().unwrap_or(service);
    let text = format!(
        "the {option} of {name} is ignored, because its agent may let a copy that has failed be promoted with old data"
    );
    let remedy = format!(
        "if the agent knows which copies are current, add --meta {}=true; otherwise: systole service set {} --meta {option}=0",
        RETRY_COPIES.name,
        setter.id().unwrap_or_default()
    );
    problem(setter, text, remedy)
}

pub(crate) fn meta<'e>(resource: &'e Element, name: &str) -> Option<&'e str> {
    let sets = resource.children_named("meta_attributes");
    let mut pairs = sets.flat_map(Element::children);
    pairs.find(|p| p.attr("name") == Some(name))?.attr("value")
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVICE: &str = "systole-template=agents promotable=true";
    const EXPIRING: &str = "failure-timeout=30s";

    fn set(id: &str, pairs: &str) -> String {
        let pairs = pairs.split(' ').filter_map(|pair| pair.split_once('='));
        let pairs = String::from_iter(pairs.map(|(name, value)| {
            format!("<nvpair id='{id}-{name}' name='{name}' value='{value}'/>")
        }));
        format!("<meta_attributes id='{id}'>{pairs}</meta_attributes>")
    }

    /// The resources that the remedies name, for a clone of a group of two.
    fn named(defaults: &str, of_clone: &str, of_part: &str) -> Vec<String> {
        let [defaults, of_clone, of_part] =
            [("d", defaults), ("c", of_clone), ("p", of_part)].map(|(id, pairs)| set(id, pairs));
        let agent = "class='ocf' provider='own' type='Store'";
        let text = format!(
            "<cib><configuration><nodes><node id='1' uname='alpha'/></nodes><resources><clone id='db'>{of_clone}<group id='both'>\
             <primitive id='one' {agent}>{of_part}</primitive><primitive id='two' {agent}/></group></clone></resources>\
             <rsc_defaults>{defaults}</rsc_defaults></configuration><status/></cib>"
        );
        let found = find(&Element::parse(&text).unwrap(), 0);
        let name = |p: &Problem| p.expected.rsplit(' ').nth(2).unwrap().to_owned();
        found.iter().map(name).collect()
    }

    #[test]
    fn the_remedy_goes_where_the_timeout_comes_from() {
        let never = format!("{SERVICE} failure-timeout=0");
        assert_eq!(named("", &format!("{SERVICE} {EXPIRING}"), ""), ["db"]);
        assert_eq!(named(EXPIRING, SERVICE, ""), ["db"]);
        assert_eq!(named("", &never, EXPIRING), ["one"]);
        assert_eq!(named(EXPIRING, &never, ""), [""; 0]);
        assert_eq!(named("", SERVICE, ""), [""; 0]);
        assert_eq!(named(EXPIRING, SERVICE, "retry-copies=true"), ["db"]);
        assert_eq!(
            named(EXPIRING, &format!("{SERVICE} retry-copies=true"), ""),
            [""; 0]
        );
    }

    #[test]
    fn other_clones_may_be_retried() {
        for other in [
            "systole-template=agents",
            "systole-template=redis promotable=true",
            "promotable=true",
        ] {
            assert_eq!(named(EXPIRING, other, ""), [""; 0], "{other}");
        }
    }
}
