//! The resources that have Hetzner route an address, and what the cluster knows about each.

use crate::connections::value;
use cib::{
    Element,
    options::resource::ALLOW_MIGRATE,
    routes::{FOLLOWED, RECORD, Record, SHORTAGE, Shortage},
};
use scheduler::view::View;

/// One such resource.
#[derive(Clone, Debug)]
pub struct Route {
    /// Its id.
    pub id: String,
    /// Its address.
    pub address: String,
    /// The service that `systole service add` has made it for.
    pub service: Option<String>,
    /// The fence device whose login it names; empty: any.
    pub device: String,
    /// Whether its service prefers the node to which the address leads.
    pub is_followed: bool,
    /// Whether the old node keeps answering during a planned switch.
    pub migrates: bool,
    /// Where the address leads.
    pub record: Record,
}

/// Returns all of them, in document order.
#[must_use]
pub fn all(document: &Element) -> Vec<Route> {
    let section = |name| document.child("configuration")?.child(name);
    let property = |name: &str| {
        let mut pairs = section("crm_config")?.descendants();
        pairs
            .find(|it| it.attr("name") == Some(name))?
            .attr("value")
    };
    let Some(resources) = section("resources") else {
        return Vec::new();
    };
    let routes = cib::addresses::routed(resources).filter_map(|claim| {
        let id = claim.resource;
        let own = resources
            .find_id(id)
            .filter(|it| it.name() == "primitive")?;
        let top = resources
            .children()
            .find(|it| it.id() == Some(id) || it.find_id(id).is_some())?;
        let is_on = |name| value(own, name).and_then(cib::value::boolean) == Some(true);
        let record = property(&format!("{id}{RECORD}")).map(Record::read);
        let record = record.filter(|it| it.address == claim.address);
        Some(Route {
            id: id.to_owned(),
            address: claim.address.to_owned(),
            service: value(top, scheduler::SERVICE).map(str::to_owned),
            device: value(own, "device").unwrap_or_default().to_owned(),
            is_followed: is_on(FOLLOWED),
            migrates: is_on(ALLOW_MIGRATE.name),
            record: record.unwrap_or_else(|| Record::of(claim.address)),
        })
    });
    routes.collect()
}

impl Route {
    /// Returns what a node is short of for this route at present.
    #[must_use]
    pub fn shortage_on(&self, node: &str, view: &View, now_s: i64) -> Option<Shortage> {
        let (node, name) = (
            view.nodes.iter().find(|it| it.name == node)?,
            format!("{}{SHORTAGE}", self.id),
        );
        let attribute = node.attributes.iter().find(|it| it.name == name)?;
        Shortage::read(&attribute.value).filter(|it| now_s < it.until_s)
    }
}
