//! Which services the cluster gives to another agent by itself. The daemon reads this to know that there is work, and a command does it.
//!
//! An early template made Redis services with Debian's agent, under which a failover loses the last writes.

use cib::Element;
use scheduler::TEMPLATE;

/// Returns the id of the set of meta attributes that keeps a service in maintenance while its agent is changed.
#[must_use]
pub fn mark(service: &str) -> String {
    format!("{service}-systole-converts")
}

/// Returns whether the conversion of this outermost resource has begun, and not ended.
#[must_use]
pub fn has_begun(top: &Element) -> bool {
    let mark = mark(top.id().unwrap_or_default());
    top.children().any(|it| it.id() == Some(&mark))
}

/// Returns the server of this outermost resource, if the template `redis` has made it with Debian's agent.
#[must_use]
pub fn outdated_server(top: &Element) -> Option<&Element> {
    let mut meta = top
        .children_named("meta_attributes")
        .flat_map(Element::children);
    let is_of_template =
        meta.any(|it| it.attr("name") == Some(TEMPLATE) && it.attr("value") == Some("redis"));
    let is_debians = |it: &&Element| {
        it.attr("provider") == Some("heartbeat") && it.attr("type") == Some("redis")
    };
    top.child("primitive")
        .filter(|it| is_of_template && is_debians(it))
}
