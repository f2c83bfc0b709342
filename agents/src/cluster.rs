//! What an agent reads from the cluster and writes to it. It also works on a file, as under `ocf-runner`.

use crate::call::Call;
use cib::{
    Element,
    edit::{Action, Operation},
};
use client::{
    nodes::{Kind, Node},
    source::{ChangeError, Source},
};
use crmd_core::{
    copies::{self, Report},
    request::Request,
};
use std::{collections::BTreeMap, time::Duration};

/// A cluster without a quorum does not answer a change, and the agent must not keep a demotion waiting.
const LIMIT: Duration = Duration::from_secs(2);

/// The whole document of a large cluster would be too much for every monitor.
const PARTS: &str = "/cib/configuration/crm_config | /cib/configuration/nodes | /cib/status/node_state/transient_attributes";

/// The cluster as it was at the last [`Cluster::refresh`].
#[derive(Debug)]
pub(crate) struct Cluster {
    source: Source,
    /// The name of this node.
    pub(crate) me: String,
    /// The id of the agent's primitive.
    id: String,
    parts: Element,
}

/// Returns the set that holds one cluster property of an agent.
pub(crate) fn property_set(name: &str, value: &str) -> Element {
    let pair = Element::nvpair(format!("{name}-value"), name, value);
    let set = Element::new("cluster_property_set").with_attr("id", name);
    set.with_child(pair)
}

impl Cluster {
    pub(crate) fn connect(call: &Call) -> Result<Self, String> {
        let source = Source::from_environment().map_err(|failure| failure.text)?;
        let mut cluster = Self {
            me: source.agents_node(),
            id: call.id.clone(),
            source,
            parts: Element::new("cib"),
        };
        cluster.refresh()?;
        Ok(cluster)
    }

    pub(crate) fn refresh(&mut self) -> Result<(), String> {
        let parts = format!(
            "{PARTS} | /cib/configuration/resources/*[primitive/@id='{}']",
            self.id
        );
        self.parts = match &mut self.source {
            Source::Live(daemon) => daemon.query(&parts).map_err(|error| error.to_string())?,
            file => file.document().map_err(|failure| failure.text)?,
        };
        Ok(())
    }

    /// The whole document, which is too much to read at every monitor.
    pub(crate) fn document(&mut self) -> Result<Element, String> {
        self.source.document().map_err(|failure| failure.text)
    }

    /// The name by which people know the resource, which is that of its clone.
    pub(crate) fn service(&self) -> String {
        let is_around = |e: &&Element| {
            e.children_named("primitive")
                .any(|p| p.id() == Some(&self.id))
        };
        let clone = self.parts.descendants().find(is_around);
        clone.and_then(Element::id).unwrap_or(&self.id).to_owned()
    }

    /// The names of the nodes, by their ids.
    fn names(&self) -> BTreeMap<&str, &str> {
        let nodes = self.parts.descendants().filter(|e| e.name() == "node");
        nodes
            .filter_map(|node| Some((node.id()?, node.attr("uname")?)))
            .collect()
    }

    pub(crate) fn nodes(&self) -> Vec<String> {
        self.names().into_values().map(str::to_owned).collect()
    }

    /// The addresses at which the cluster reaches a node, one for each link.
    pub(crate) fn addresses(&mut self, node: &str) -> Vec<String> {
        let state = self.source.live().ok().and_then(|it| it.state().ok());
        let members = state.into_iter().flat_map(|state| state.members);
        let meant = members.filter(|member| *member.node == *node);
        meant.flat_map(|member| member.addresses).collect()
    }

    /// The value that each node has for a transient attribute.
    pub(crate) fn attribute(&self, name: &str) -> BTreeMap<&str, &str> {
        let names = self.names();
        let sets = self.parts.descendants();
        let sets = sets.filter(|e| e.name() == "transient_attributes");
        sets.filter_map(|set| {
            let pair = set.descendants().find(|e| e.attr("name") == Some(name))?;
            Some((*names.get(set.id()?)?, pair.attr("value")?))
        })
        .collect()
    }

    /// What each node on which the primitive runs says about its copy.
    pub(crate) fn reports(&self) -> BTreeMap<String, Report> {
        let name = copies::attribute(&self.id);
        let values = self.attribute(&name).into_iter();
        values
            .filter_map(|(node, value)| Some((node.to_owned(), Report::read(&name, value)?.1)))
            .collect()
    }

    pub(crate) fn report(&mut self, report: Option<&Report>) -> Result<(), String> {
        let value = report.map(Report::to_value);
        self.set(&copies::attribute(&self.id), value.as_deref())
    }

    /// Sets or deletes a transient attribute of this node, unless it already is as wanted.
    pub(crate) fn set(&mut self, name: &str, value: Option<&str>) -> Result<(), String> {
        self.set_on(&self.me.clone(), name, value)
    }

    /// The same for any node.
    pub(crate) fn set_on(
        &mut self,
        node: &str,
        name: &str,
        value: Option<&str>,
    ) -> Result<(), String> {
        if self.attribute(name).get(node).copied() == value {
            return Ok(());
        }
        if let Source::Live(daemon) = &mut self.source {
            let request = Request::Attribute {
                node: node.into(),
                name: name.to_owned(),
                value: value.map(str::to_owned),
            };
            let answer = daemon.call(&request, Some(LIMIT));
            return answer.map(drop).map_err(|error| error.to_string());
        }
        let own = self.names().into_iter().find(|(_, name)| *name == node);
        let node = Node {
            id: own.map_or(node, |(id, _)| id).to_owned(),
            name: node.to_owned(),
            kind: Kind::Cluster,
        };
        let set = self.source.set_transient(&node, name, value);
        set.map_err(|failure| failure.text)
    }

    fn pair(&self, name: &str) -> Option<&Element> {
        let sets = self.parts.descendants();
        let sets = sets.filter(|e| e.name() == "cluster_property_set");
        let mut pairs = sets.flat_map(Element::children);
        pairs.find(|pair| pair.attr("name") == Some(name))
    }

    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.pair(name)?.attr("value")
    }

    /// Sets a cluster property if it still has the value that was read. After success, a majority has stored the new value. After
    /// an error, the change may still happen, but only before any other that is made from the same value.
    pub(crate) fn swap_property(&mut self, name: &str, value: &str) -> Result<(), String> {
        let operation = match self.pair(name) {
            Some(old) => {
                let new = old.clone().with_attr("value", value);
                let old = old.attr("value").unwrap_or_default();
                let path = format!(
                    "/cib/configuration/crm_config/*/nvpair[@name='{name}'][@value='{old}']"
                );
                Operation::new(Action::Replace, Some(new)).at(&path)
            }
            None => Operation::new(Action::Create, Some(property_set(name, value)))
                .in_section("crm_config"),
        };
        let action = operation.action.to_string();
        let changed = self.source.change(&operation, &action, Some(LIMIT));
        self.refresh()?;
        changed.map_err(|error| match error {
            ChangeError::Other(failure) => format!("cannot change {name}: {}", failure.text),
            _ => format!("cannot change {name}: the configuration does not allow it"),
        })
    }
}
