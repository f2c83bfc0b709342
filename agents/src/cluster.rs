//! What an agent reads from the cluster and writes to it. It also works on a file, as under `ocf-runner`.

use crate::call::Call;
use cib::{
    Element,
    edit::{Action, Operation},
    options::resource::REMOTE_NODE,
};
use client::{
    daemon::Daemon,
    nodes::{Kind, Node},
    source::{ChangeError, Source},
};
use proto::tasks::{Task, outcome, task};
use protocol::{
    copies::{self, Advice, Report, State},
    record::RecordKind,
    request::Request,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    path::PathBuf,
    time::Duration,
};
use transport::members::{List, Member};

/// A cluster without a quorum does not answer a change, and the agent must not keep a demotion waiting.
const LIMIT: Duration = Duration::from_secs(2);

/// The whole document of a large cluster would be too much for every monitor.
const PARTS: &str = "/cib/configuration/crm_config | /cib/configuration/nodes | /cib/status/node_state/transient_attributes";
/// What makes a node a remote or a guest node.
const CONNECTIONS: &str = "/cib/configuration/resources//primitive[@type='remote'] | /cib/configuration/resources//nvpair[@name='remote-node']";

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

/// A text as XPath writes it.
fn literal(text: &str) -> String {
    match text.contains('\'') {
        true => format!("\"{text}\""),
        false => format!("'{text}'"),
    }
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
            "{PARTS} | {CONNECTIONS} | /cib/configuration/resources/*[primitive/@id='{}']",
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

    /// A file has no feature level.
    pub(crate) fn feature_level(&mut self) -> Option<u32> {
        self.source.live().ok()?.view().ok()?.feature_level
    }

    /// The members as this node's daemons have last saved them.
    pub(crate) fn members(&mut self) -> Result<BTreeMap<String, Member>, String> {
        Ok(List::saved(self.config()?)?.members)
    }

    /// The folder for files that outlast a boot.
    pub(crate) fn state_dir(&mut self) -> Result<PathBuf, String> {
        Ok(self.config()?.paths.state_dir.clone())
    }

    pub(crate) fn config(&mut self) -> Result<&transport::config::Config, String> {
        Ok(self.daemon()?.config())
    }

    fn daemon(&mut self) -> Result<&mut Daemon, String> {
        self.source.live().map_err(|failure| failure.text)
    }

    /// Has a task performed on some nodes, and returns the answer of each, or why it has failed there.
    pub(crate) fn dispatch(
        &mut self,
        kind: task::Kind,
        nodes: &[String],
    ) -> Result<BTreeMap<String, Result<String, String>>, String> {
        let reply = self.daemon()?.dispatch(Task { kind: Some(kind) }, nodes);
        let outcomes = reply.map_err(|error| error.to_string())?.outcomes;
        let answers = outcomes.into_iter().map(|(node, it)| match it.kind {
            Some(outcome::Kind::Done(answer)) => (node, Ok(answer)),
            Some(outcome::Kind::Failed(reason)) => (node, Err(reason)),
            _ => (
                node,
                Err("its version of Systole does not know the task".to_owned()),
            ),
        });
        Ok(answers.collect())
    }

    /// Adds a line to the cluster's history.
    pub(crate) fn tell_history(&mut self, what: &str) -> Result<(), String> {
        self.ask(&Request::Record {
            origin: client::daemon::origin(),
            kind: RecordKind::Done,
            what: what.to_owned(),
        })
    }

    /// Sets or deletes a private attribute of this node. The document does not show those.
    pub(crate) fn set_private(&mut self, name: &str, value: Option<&str>) -> Result<(), String> {
        self.ask(&Request::Attribute {
            node: self.me.as_str().into(),
            name: name.to_owned(),
            value: value.map(str::to_owned),
        })
    }

    fn ask(&mut self, request: &Request) -> Result<(), String> {
        let answer = self.daemon()?.request(request, Some(LIMIT));
        answer.map(drop).map_err(|error| error.to_string())
    }

    /// The clone around the agent's primitive.
    fn clone_element(&self) -> Option<&Element> {
        self.parts.descendants().find(|e| {
            e.children_named("primitive")
                .any(|p| p.id() == Some(&self.id))
        })
    }

    /// Whether the agent's primitive has this meta attribute switched on now. A recurring operation is told only what it had at first.
    pub(crate) fn has_meta(&mut self, name: &str) -> bool {
        let own = format!("/cib/configuration/resources//primitive[@id='{}']", self.id);
        let found = match &mut self.source {
            Source::Live(daemon) => daemon
                .query(&format!("{own} | /cib/configuration/nodes"))
                .ok(),
            file => file.document().ok(),
        };
        let primitive = found.as_ref().and_then(|it| it.find_id(&self.id));
        let mut pairs = primitive.into_iter().flat_map(Element::descendants);
        let pair = pairs.find(|it| it.attr("name") == Some(name));
        pair.and_then(|it| cib::value::boolean(it.attr("value")?)) == Some(true)
    }

    /// The name by which people know the resource, which is that of its clone.
    pub(crate) fn service(&self) -> String {
        let id = self.clone_element().and_then(Element::id);
        id.unwrap_or(&self.id).to_owned()
    }

    pub(crate) fn is_being_removed(&self) -> bool {
        self.removal().is_some()
    }

    /// The value of the meta attribute [`crate::REMOVAL`].
    pub(crate) fn removal(&self) -> Option<&str> {
        let mut parts = self
            .clone_element()
            .into_iter()
            .flat_map(Element::descendants);
        parts
            .find(|it| it.attr("name") == Some(crate::REMOVAL))?
            .attr("value")
    }

    /// The addresses that `systole service add` has given the service. A file has none that are up.
    pub(crate) fn service_addresses(&mut self) -> Option<Vec<IpAddr>> {
        let (mark, service) = (scheduler::SERVICE, self.service());
        self.addresses_of(&format!(
            "meta_attributes/nvpair[@name='{mark}'][@value='{service}']"
        ))
    }

    /// The addresses that follow the primary.
    pub(crate) fn writers_addresses(&mut self) -> Option<Vec<IpAddr>> {
        let role = "@with-rsc-role='Promoted' or @with-rsc-role='Master'";
        self.addresses_of(&format!(
            "@id=/cib/configuration/constraints/rsc_colocation[@with-rsc='{}'][{role}][not(starts-with(@score,'-'))]/@rsc",
            self.service()
        ))
    }

    /// The addresses in the outermost resources that meet a condition of XPath.
    fn addresses_of(&mut self, condition: &str) -> Option<Vec<IpAddr>> {
        let parts =
            format!("/cib/configuration/resources/*[{condition}] | /cib/configuration/nodes");
        let found = self.source.live().ok()?.query(&parts).ok()?;
        let claims = cib::addresses::claimed(&found);
        Some(
            claims
                .filter_map(|it| it.address.trim().parse().ok())
                .collect(),
        )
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

    /// The remote and guest nodes. They cannot change the configuration, so they cannot record a promotion (safety.md, 45).
    pub(crate) fn remotes(&self) -> BTreeSet<String> {
        let names = self.parts.descendants().filter_map(|e| match e.name() {
            "primitive" if cib::remote::is_connection(e) => e.id(),
            "nvpair" if e.attr("name") == Some(REMOTE_NODE.name) => e.attr("value"),
            "node" if e.attr("type") == Some("remote") => e.attr("uname"),
            _ => None,
        });
        names.map(str::to_owned).collect()
    }

    pub(crate) fn is_remote(&self, node: &str) -> bool {
        self.remotes().contains(node)
    }

    /// The problem of a copy that does not follow the primary on this node.
    pub(crate) fn cut_off_from(&self, primary: &str) -> Advice {
        let (service, me) = (self.service(), &self.me);
        Advice::new(
            format!(
                "The copy of {service} on {me} does not get the writes of the primary on {primary}"
            ),
            format!("see the server's log on {me}, and whether it can reach {primary}"),
        )
    }

    /// The addresses at which the cluster reaches a node, one for each link.
    pub(crate) fn addresses(&mut self, node: &str) -> Vec<String> {
        self.all_addresses().remove(node).unwrap_or_default()
    }

    /// The addresses at which replicas reach a node: those in the parameter `addresses`, or else those of the cluster.
    pub(crate) fn replication_addresses(
        &mut self,
        parameter: Option<&str>,
        node: &str,
    ) -> Vec<String> {
        let pairs = parameter.unwrap_or_default().split_whitespace();
        let given = pairs.filter_map(|pair| pair.strip_prefix(node)?.strip_prefix('='));
        match Vec::from_iter(given.map(str::to_owned)) {
            none if none.is_empty() => self.addresses(node),
            given => given,
        }
    }

    /// The addresses at which the cluster reaches each node.
    pub(crate) fn all_addresses(&mut self) -> BTreeMap<String, Vec<String>> {
        let state = self.source.live().ok().and_then(|it| it.view().ok());
        let members = state.into_iter().flat_map(|view| view.members);
        members
            .map(|it| (it.node.to_string(), it.addresses))
            .collect()
    }

    /// The value that each node has for a transient attribute.
    pub(crate) fn attribute(&self, name: &str) -> BTreeMap<&str, &str> {
        let names = self.names();
        let sets = self.parts.descendants();
        let sets = sets.filter(|e| e.name() == "transient_attributes");
        sets.filter_map(|set| {
            let pair = set.descendants().find(|e| e.attr("name") == Some(name))?;
            // The id of a remote node is its name, and it need not be among the nodes of the configuration.
            let id = set.id()?;
            let remote = || self.is_remote(id).then_some(id);
            Some((names.get(id).copied().or_else(remote)?, pair.attr("value")?))
        })
        .collect()
    }

    /// Whether the cluster is being stopped on this node.
    pub(crate) fn is_leaving(&self) -> bool {
        let since = self.attribute("shutdown").remove(&*self.me);
        since.is_some_and(|since| since != "0")
    }

    /// Erases the failures of the agent's primitive on a node.
    pub(crate) fn clean_up(&mut self, node: &str) -> Result<(), String> {
        let request = Request::Cleanup {
            resource: Some(self.id.clone()),
            node: Some(node.into()),
            failed_only: true,
        };
        self.ask(&request)
    }

    /// What each node on which the primitive runs says about its copy.
    pub(crate) fn reports(&self) -> BTreeMap<String, Report> {
        let name = copies::attribute(&self.id);
        let values = self.attribute(&name).into_iter();
        values
            .filter_map(|(node, value)| Some((node.to_owned(), Report::read(&name, value)?.1)))
            .collect()
    }

    /// The nodes that say that their copy is the primary.
    pub(crate) fn primaries(&self) -> Vec<String> {
        let mut reports = self.reports();
        reports.retain(|_, report| report.state == State::Primary);
        reports.into_keys().collect()
    }

    /// The promotion score of each node that has one.
    pub(crate) fn scores(&self) -> BTreeMap<&str, &str> {
        self.attribute(&self.score_attribute())
    }

    pub(crate) fn set_score(&mut self, node: &str, score: Option<&str>) -> Result<(), String> {
        self.set_on(node, &self.score_attribute(), score)
    }

    fn score_attribute(&self) -> String {
        format!("master-{}", self.id)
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
            let answer = daemon.request(&request, Some(LIMIT));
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

    /// A cluster property, and the set that has it.
    fn pair(&self, name: &str) -> Option<(&Element, &Element)> {
        let sets = self.parts.descendants();
        let sets = sets.filter(|e| e.name() == "cluster_property_set");
        let mut pairs = sets.flat_map(|set| set.children().map(move |pair| (set, pair)));
        pairs.find(|(_, pair)| pair.attr("name") == Some(name))
    }

    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.pair(name)?.1.attr("value")
    }

    /// Sets a cluster property if it still has the value that was read. After success, a majority has stored the new value. After
    /// an error, the change may still happen, but only before any other that is made from the same value.
    pub(crate) fn swap_property(&mut self, name: &str, value: &str) -> Result<(), String> {
        self.swap_properties(&[(name, name, value)])
    }

    /// Deletes a cluster property that has a set of its own.
    pub(crate) fn delete_property(&mut self, name: &str) -> Result<(), String> {
        let set = Element::new("cluster_property_set").with_attr("id", name);
        let operation = Operation::new(Action::Delete, Some(set));
        let action = operation.action.to_string();
        let changed = self.source.change(&operation, &action, Some(LIMIT));
        changed.map_err(|error| refusal(name, error))
    }

    /// Like [`Self::swap_property`], but for several properties in one step. Each has the id of the set that it gets if it is new, its name and its value.
    pub(crate) fn swap_properties(&mut self, all: &[(&str, &str, &str)]) -> Result<(), String> {
        let mut path = "/cib/configuration/crm_config".to_owned();
        let mut section = Element::new("crm_config");
        for (set, name, value) in all {
            let mut new = property_set(name, value).with_attr("id", *set);
            path += &match self.pair(name) {
                Some((set, old)) => {
                    let id = set.id().unwrap_or_default();
                    new = Element::new(set.name()).with_attr("id", id);
                    new.push(old.clone().with_attr("value", *value));
                    let old = literal(old.attr("value").unwrap_or_default());
                    format!("[*/nvpair[@name='{name}'][@value={old}]]")
                }
                None => format!("[not(*/nvpair[@name='{name}'])]"),
            };
            section.push(new);
        }
        let name = all.first().map_or("", |(_, name, _)| name);
        let operation = Operation::new(Action::Modify, Some(section)).at(&path);
        let action = operation.action.to_string();
        let changed = self.source.change(&operation, &action, Some(LIMIT));
        self.refresh()?;
        changed.map_err(|error| refusal(name, error))
    }
}

fn refusal(property: &str, error: ChangeError) -> String {
    match error {
        ChangeError::Other(failure) => format!("cannot change {property}: {}", failure.text),
        _ => format!("cannot change {property}: the configuration does not allow it"),
    }
}
