//! The declaration that a cluster has no fencing on purpose, and whether it still holds.
//!
//! It changes what people are told, and lets a pair with `takeover-without-fencing=two-node` take over. It must never hold while a resource may have data.

use cib::Element;
use protocol::unfenced::{self, Holding};
use scheduler::view::{ResourceIndex, View};
use std::{collections::BTreeSet, fmt};

/// The cluster property that holds the declaration. Its value is [`Waiver::value`].
pub const PROPERTY: &str = unfenced::WAIVER;

/// The value of [`PROPERTY`] if the user's word was needed for no resource.
const NO_SERVERS: &str = "true";

/// A declaration, with the servers that its author has said to be without data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiver {
    /// Each is `ID=AGENT`, so that another unit under the same id is not covered.
    servers: BTreeSet<String>,
}

/// A resource that a declaration does not cover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// The id of the outermost resource.
    service: String,
    cause: Cause,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Cause {
    Promotable,
    Bundle,
    /// This agent has data, or is not known to have none.
    Agent(String),
    /// This agent may run anything, and nobody has said that it has no data.
    Undeclared(String),
}

impl Waiver {
    /// Returns the declaration in a document, whether it holds or not.
    #[must_use]
    pub fn find(document: &Element) -> Option<Self> {
        let mut servers = unfenced::waived(document)?;
        servers.remove(NO_SERVERS);
        Some(Self { servers })
    }

    /// Returns the declaration that the present servers have no data, as far as that is for the user to say.
    #[must_use]
    pub fn of(view: &View) -> Self {
        let open = view
            .top
            .iter()
            .flat_map(|top| match Holding::of(view, *top) {
                Some(Holding::Servers(all)) => all,
                _ => Vec::new(),
            });
        Self {
            servers: open.map(|(entry, _)| entry).collect(),
        }
    }

    /// Returns the servers for which it takes the user's word, each as `ID=AGENT`.
    pub fn servers(&self) -> impl Iterator<Item = &str> {
        self.servers.iter().map(String::as_str)
    }

    /// Returns it in the form in which it is stored.
    #[must_use]
    pub fn value(&self) -> String {
        match self.servers.is_empty() {
            true => NO_SERVERS.to_owned(),
            false => Vec::from_iter(self.servers()).join(" "),
        }
    }

    /// Returns the services that it does not cover, those with data first. A stopped one counts, because it can be started.
    #[must_use]
    pub fn obstacles(&self, view: &View) -> Vec<Obstacle> {
        let tops = view.top.iter();
        let mut all = Vec::from_iter(tops.filter_map(|top| self.obstacle(view, *top)));
        all.sort_by_key(Obstacle::is_only_undeclared);
        all
    }

    fn obstacle(&self, view: &View, top: ResourceIndex) -> Option<Obstacle> {
        let cause = match Holding::of(view, top)? {
            Holding::Servers(all) => {
                let mut all = all.into_iter();
                Cause::Undeclared(all.find(|(entry, _)| !self.servers.contains(entry))?.1)
            }
            Holding::Agent(agent) => Cause::Agent(agent),
            Holding::Bundle => Cause::Bundle,
            _ => Cause::Promotable,
        };
        let service = view.resources.get(top)?.id.clone();
        Some(Obstacle { service, cause })
    }
}

/// Returns whether fencing is disabled, and a declaration covers every resource.
#[must_use]
pub fn holds(document: &Element, view: &View) -> bool {
    in_force(document, view).is_some_and(|waiver| waiver.obstacles(view).is_empty())
}

/// Returns the services because of which a declaration has lapsed.
pub(crate) fn lapses(document: &Element, view: &View) -> Vec<Obstacle> {
    in_force(document, view).map_or_else(Vec::new, |waiver| waiver.obstacles(view))
}

/// A declaration means nothing while fencing is enabled.
fn in_force(document: &Element, view: &View) -> Option<Waiver> {
    Waiver::find(document).filter(|_| !view.summary.options.fencing)
}

impl Obstacle {
    pub(crate) fn service(&self) -> &str {
        &self.service
    }

    /// Whether a new declaration would cover it.
    pub(crate) fn is_only_undeclared(&self) -> bool {
        matches!(self.cause, Cause::Undeclared(_))
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let service = &self.service;
        match &self.cause {
            Cause::Promotable => write!(f, "{service} has a primary, so it counts as having data"),
            Cause::Bundle => write!(f, "{service} is a bundle, so it counts as having data"),
            Cause::Agent(agent) => write!(f, "{service} uses {agent}, which counts as having data"),
            Cause::Undeclared(agent) => {
                write!(f, "{service} uses {agent}, which is new and may have data")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use cib::data::Keeps;

    #[test]
    fn only_known_agents_are_taken_to_have_no_data() {
        for (agent, expected) in [
            ("ocf:systole:vip", Keeps::Nothing),
            ("systemd:haproxy.service", Keeps::Nothing),
            ("systemd:unbound", Keeps::Unknown),
            ("lsb:nginx-uploads", Keeps::Unknown),
            ("ocf:heartbeat:anything", Keeps::Unknown),
            ("systemd:postgresql@15-main", Keeps::Data),
            ("systemd:srv.mount", Keeps::Data),
            ("ocf:heartbeat:Filesystem", Keeps::Data),
            ("ocf:heartbeat:VirtualDomain", Keeps::Data),
            ("ocf:own:vip", Keeps::Data),
            ("", Keeps::Data),
        ] {
            assert_eq!(Keeps::of(agent), expected, "{agent}");
        }
    }
}
