//! Has a new service start on the node where the command was typed, which is the likeliest to have its files.

use super::wish::Template;
use crate::configuration as config;
use cib::{Element, acl, options::resource::RESOURCE_STICKINESS};
use client::{Failure, nodes, source::Source};
use nix::unistd::geteuid;

/// A preference that lasts until the service has started. It is weaker than everything else, such as the stickiness of a server that
/// runs already.
pub(super) struct FirstNode(Option<Element>);

impl FirstNode {
    /// An address has no files, and the copies of a clone or a mirror decide for themselves.
    pub(super) fn of(
        (source, document): (&Source, &Element),
        (name, template): (&str, Template),
        new: &Element,
    ) -> Self {
        let has_clone = new.descendants().any(|it| it.name() == "clone");
        let has_files = !matches!(template, Template::Address | Template::Nfs | Template::Vm);
        let is_wanted = has_files && !has_clone && !source.is_file();
        let node = nodes::find(document, &source.own_node());
        Self(
            node.filter(|_| is_wanted && can_prefer(document))
                .map(|node| {
                    config::element("rsc_location", &format!("{name}-first-node"))
                        .with_attr("rsc", name)
                        .with_attr("node", node.name)
                        .with_attr("score", "1")
                }),
        )
    }

    /// Returns the additions to a configuration, together with the preference.
    pub(super) fn beside(&self, new: &Element) -> Element {
        let mut all = new.clone();
        if let Some(preference) = &self.0 {
            all.child_or_insert("constraints").push(preference.clone());
        }
        all
    }

    /// Deletes the preference.
    pub(super) fn end(&self, source: &mut Source) -> Result<(), Failure> {
        let Some(preference) = &self.0 else {
            return Ok(());
        };
        config::change(source, |configuration| {
            let constraints = configuration.child_or_insert("constraints");
            constraints.retain_children(|it| it.id() != preference.id());
        })
    }
}

/// A user who may add resources need not be allowed to add constraints. Without stickiness, the end of the preference could move the service.
fn can_prefer(document: &Element) -> bool {
    let mut defaults = config::section(document, "rsc_defaults").flat_map(Element::children);
    let is_loose = defaults.any(|it| {
        it.attr("name") == Some(RESOURCE_STICKINESS.name) && it.attr("value") == Some("0")
    });
    !is_loose && (geteuid().is_root() || acl::is_enforced(document) == Some(false))
}
