//! The addresses for writers and for readers that the templates `postgresql` and `mariadb` share.

use super::{Maker, Part, READ_ADDRESS};
use crate::{configuration as config, service::relations::order};
use cib::Element;
use ocf_agents::replicated;

impl Maker<'_> {
    /// The clone of a server with our agent, and its addresses.
    pub(super) fn with_addresses(&self, server: &Part) -> Vec<Element> {
        // Asking the network whether the address is free would slow a failover down. It is asked when the address is set.
        let addresses = self.addresses().map(|it| it.with("nodad", "true"));
        let mut resources = self.replicated(server, addresses, &[]);
        if let Some(address) = &self.wish.read_address {
            let address =
                Part::address(READ_ADDRESS, address).primitive(&self.id(READ_ADDRESS), false);
            resources.push(self.marked(address, &self.placement()));
        }
        resources
    }

    pub(super) fn around_database(&self) -> Vec<Element> {
        let mut constraints = self.for_each_address(|id| self.around_primary(id));
        constraints.push(self.on_members());
        if self.wish.read_address.is_some() {
            constraints.extend(self.among_readable());
        }
        constraints
    }

    /// The address for readers goes where the agent's attribute is highest, and nowhere without it.
    fn among_readable(&self) -> [Element; 2] {
        let (id, attribute) = (
            self.id(READ_ADDRESS),
            format!("{}{}", self.id("server"), replicated::READABLE),
        );
        let rules = [
            ("only", "not_defined", ("score", "-INFINITY")),
            ("best", "defined", ("score-attribute", &*attribute)),
        ];
        rules.map(|(word, operation, (kind, score))| {
            let stem = format!("{id}-{word}-readable");
            let condition = config::element("expression", &format!("{stem}-if"))
                .with_attr("attribute", &attribute)
                .with_attr("operation", operation);
            let rule = config::element("rule", &format!("{stem}-rule")).with_attr(kind, score);
            let location = config::element("rsc_location", &stem).with_attr("rsc", &id);
            location.with_child(rule.with_child(condition))
        })
    }

    /// The address stays during the demotion, so that clients learn at once that their connections have ended. With Debian's agent
    /// `pgsql`, the standbys also need it for the last data.
    fn around_primary(&self, address: &str) -> [Element; 3] {
        let ordered = |first, then| {
            order((self.name, first), (address, then)).with_attr("symmetrical", "false")
        };
        [
            self.with_primary(address),
            ordered("promote", "start"),
            // Otherwise the address could never stop once no instance is left to demote.
            ordered("demote", "stop").with_attr("kind", "Optional"),
        ]
    }
}
