//! Builds the parts of a configuration.

use cib::Element;

/// An element with these attributes.
pub(super) fn element(name: &str, attributes: &[(&str, &str)]) -> Element {
    let with = |element: Element, (name, value): &(&str, &str)| element.with_attr(name, value);
    attributes.iter().fold(Element::new(name), with)
}

/// The first document of a cluster with this configuration.
pub(super) fn document(configuration: Element) -> Element {
    Element::new("cib")
        .with_attr("validate-with", cib::upgrade::TARGET.to_string())
        .with_attr("admin_epoch", "0")
        .with_attr("epoch", "1")
        .with_attr("num_updates", "0")
        .with_child(configuration)
}

/// A set of pairs. Their ids are made of `prefix` and their names.
pub(super) fn set(
    kind: &str,
    id: &str,
    prefix: &str,
    pairs: &[(&str, impl AsRef<str>)],
) -> Element {
    let pairs = pairs.iter().map(|(name, value)| {
        let id = format!("{prefix}-{name}");
        element("nvpair", &[("id", &id), ("name", name)]).with_attr("value", value)
    });
    pairs.fold(element(kind, &[("id", id)]), Element::with_child)
}

/// An agent with its parameters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Agent {
    /// The provider of an OCF agent; `None` for a service of the system.
    pub(super) provider: Option<&'static str>,
    pub(super) kind: String,
    pub(super) parameters: Vec<(&'static str, String)>,
}

impl Agent {
    pub(super) fn ocf(
        provider: &'static str,
        kind: &str,
        parameters: Vec<(&'static str, String)>,
    ) -> Self {
        Self {
            provider: Some(provider),
            kind: kind.to_owned(),
            parameters,
        }
    }

    /// Returns `class:provider:type`.
    pub(super) fn name(&self) -> String {
        match self.provider {
            Some(provider) => format!("ocf:{provider}:{}", self.kind),
            None => format!("service:{}", self.kind),
        }
    }

    /// Makes a primitive use this agent.
    pub(super) fn put_into(&self, primitive: &mut Element) {
        primitive.set_attr("class", self.provider.map_or("service", |_| "ocf"));
        if let Some(provider) = self.provider {
            primitive.set_attr("provider", provider);
        }
        primitive.set_attr("type", &self.kind);
        if !self.parameters.is_empty() {
            let id = primitive.id().unwrap_or_default().to_owned();
            let own = format!("{id}-params");
            primitive.push(set("instance_attributes", &own, &id, &self.parameters));
        }
    }

    /// Creates a primitive without operations.
    pub(super) fn primitive(&self, id: &str) -> Element {
        let mut primitive = element("primitive", &[("id", id)]);
        self.put_into(&mut primitive);
        primitive
    }
}

/// How often a new resource is monitored.
pub(super) const INTERVAL: &str = "10s";

/// A monitor with this id.
pub(super) fn monitor(id: &str, interval: &str) -> Element {
    let times = [("interval", interval), ("timeout", "60s")];
    element("op", &[("id", id), ("name", "monitor"), times[0], times[1]])
}

/// Gives a primitive the usual monitor.
pub(super) fn monitored(primitive: Element) -> Element {
    let id = format!("{}-monitor", primitive.id().unwrap_or_default());
    primitive.with_child(Element::new("operations").with_child(monitor(&id, INTERVAL)))
}

/// The id of the resource that a migration adds for `ping` and `ipfail`.
pub(super) const PING: &str = "migrated-ping";

/// The clone that pings these hosts from every node.
pub(super) fn ping(hosts: &[String], options: &[(&'static str, String)]) -> Element {
    let mut parameters = vec![("host_list", hosts.join(" "))];
    parameters.extend_from_slice(options);
    let primitive = Agent::ocf("systole", "ping", parameters).primitive(PING);
    element("clone", &[("id", "migrated-ping-clone")]).with_child(monitored(primitive))
}
