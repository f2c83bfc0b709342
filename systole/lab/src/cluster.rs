//! Creates a cluster on the nodes of a lab the way people do: `systole cluster init` on the first node, a token, `systole cluster
//! join` on the others, `systole supervise` on each. Then loads a configuration.

use crate::{
    client::Client,
    clock::Moment,
    environment::Inside,
    error::{LabError, While, said},
    events::Event,
    init,
    interrupt::print_logs_unless_interrupted,
    layout::{IN_NODE_OWN, Power},
    loopback, pace,
    remote::Lab,
    wait::wait_for,
};
use cib::{
    Element,
    patch::{self, Style},
};
use diagnosis::{
    drill::{Effect, Forecast, failures},
    status::starts_nothing,
};
use host::file::{Options, replace};
use protocol::{request::Request, view::NodeView};
use scheduler::view::View;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    thread::sleep,
    time::Duration,
};

/// Configuration for the demo and the drills.
pub(crate) const EXAMPLE: &str = include_str!("../../../examples/three-nodes/cib.xml");
/// Time limit for a command-line tool.
const TOOL_LIMIT: Duration = Duration::from_secs(30);
/// Time limit for a question to a daemon.
const ASK_LIMIT: Duration = Duration::from_secs(5);
/// Time limit until every node is a member and every resource is active.
const SETTLE_LIMIT: Duration = Duration::from_secs(60);
/// The default failure time-out, and the time to start a daemon.
const LISTENS: Duration = Duration::from_millis(2_000);
const POLL: Duration = Duration::from_millis(20);

/// A cluster in a lab.
pub(crate) struct Cluster<'a> {
    /// The lab it runs in.
    pub(crate) lab: &'a Lab,
}

impl<'a> Cluster<'a> {
    /// Returns the cluster of a lab that already has one.
    pub(crate) fn new(lab: &'a Lab) -> Self {
        Self { lab }
    }

    /// Creates a cluster; `progress` is called with each step. If that fails, the end of the nodes' logs is printed.
    pub(crate) fn make(
        lab: &'a Lab,
        configuration: &str,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Self, LabError> {
        Self::form(lab, configuration, progress).inspect_err(|_| print_logs_unless_interrupted(lab))
    }

    fn form(
        lab: &'a Lab,
        configuration: &str,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Self, LabError> {
        let cluster = Self { lab };
        let Some(first) = lab.spec().nodes.first() else {
            return said("cannot create a cluster: the lab has no nodes");
        };
        let slowdown = cluster.slowdown()?;
        if slowdown > 1 {
            progress(&format!(
                "heartbeats are {slowdown} times slower than usual, to spare this machine"
            ));
        }
        progress(&format!("{first} creates a cluster"));
        cluster.enter(first, &["cluster", "init", "--name", "lab"])?;
        cluster.supervise(first)?;
        cluster.wait_leader(first)?;
        for node in lab.spec().members().skip(1) {
            progress(&format!("{node} joins"));
            let role = lab.spec().guests.contains(node).then_some("--witness");
            cluster.join(first, node, &["cluster", "token"], role)?;
        }
        cluster.wait_online(lab.spec().members().count())?;
        progress("the configuration is loaded");
        cluster.load(first, configuration)?;
        // One without a connection gets one, which the configuration would replace. The others' connections wait for them.
        for node in lab.spec().remotes() {
            progress(&format!("{node} joins"));
            cluster.join(first, node, &["cluster", "token", "--remote"], None)?;
        }
        progress("resources are starting");
        cluster.settle()?;
        Ok(cluster)
    }

    /// Has a member make a token with these words, joins a node with it, and starts that node.
    fn join(
        &self,
        member: &str,
        node: &str,
        token: &[&str],
        role: Option<&str>,
    ) -> Result<(), LabError> {
        let printed = self.tool(member, token)?;
        let Some(join) = printed
            .lines()
            .find_map(|l| l.trim().strip_prefix("systole cluster join "))
        else {
            return said(format!(
                "'systole cluster token' on {member} printed no join command: {}",
                printed.trim()
            ));
        };
        let words: Vec<&str> = ["cluster", "join"]
            .into_iter()
            .chain(join.split_whitespace())
            .chain(role)
            .collect();
        self.enter(node, &words)?;
        self.supervise(node)
    }

    /// Runs one of our programs in a node and returns its output if it succeeded.
    pub(crate) fn tool(&self, node: &str, words: &[&str]) -> Result<String, LabError> {
        let program = Inside::of(self.lab.layout(), node).program();
        let all: Vec<&str> = std::iter::once(program.as_str())
            .chain(words.iter().copied())
            .collect();
        let ended = self.lab.exec(node, &all, TOOL_LIMIT)?;
        if ended.code == 0 {
            return Ok(ended.text);
        }
        let verb = words.iter().take(2).copied().collect::<Vec<_>>().join(" ");
        said(format!(
            "'systole {verb}' on {node} failed with exit code {}: {}",
            ended.code,
            ended.text.trim()
        ))
    }

    /// Runs `init` or `join`. Keeps the node's files in its own directory, and uses the agents in the lab's.
    fn enter(&self, node: &str, words: &[&str]) -> Result<(), LabError> {
        let (layout, spec) = (self.lab.layout(), self.lab.spec());
        let addresses = match loopback::address(layout, spec.number(node)?) {
            Some(address) => vec![address],
            None => spec.addresses(node)?,
        };
        let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        let root = Inside::of(layout, node).root();
        let addresses = addresses.join(",");
        let place = ["--node", node, "--address", &addresses, "--root", &root];
        let all: Vec<&str> = words.iter().copied().chain(place).collect();
        self.tool(node, &all)?;
        let file = self.lab.layout().node(node).join("etc/systole.toml");
        let mut text = fs::read_to_string(&file).during(|| format!("read {}", file.display()))?;
        text += &pace::section(self.slowdown()?);
        if self.lab.spec().power == Power::Watchdog {
            text += &format!(
                "\n[watchdog]\ndevice = \"{IN_NODE_OWN}/watchdog\"\nallow_virtual = true\n"
            );
        }
        fs::write(&file, text).during(|| format!("write {}", file.display()))
    }

    fn slowdown(&self) -> Result<u64, LabError> {
        pace::slowdown(
            self.lab.spec().members().count(),
            self.lab.spec().remotes().count(),
        )
    }

    fn supervise(&self, node: &str) -> Result<(), LabError> {
        let file = init::service_file(&self.lab.layout().node(node));
        // The node's first process polls for this file and must never see it half-written.
        let service = Inside::of(self.lab.layout(), node).service();
        replace(&file, service.as_bytes(), Options::unsynced(0o666))
            .map(drop)
            .during(|| format!("write {}", file.display()))
    }

    /// Returns a client for a node's daemon.
    pub(crate) fn client(&self, node: &str) -> Result<Client, LabError> {
        Client::new(self.lab.layout(), node)
    }

    fn wait_leader(&self, node: &str) -> Result<(), LabError> {
        let client = self.client(node)?;
        wait_for(&format!("the election of {node}"), TOOL_LIMIT, POLL, || {
            let view = client.state(ASK_LIMIT)?;
            let online = view
                .members
                .iter()
                .any(|m| &*m.node == node && m.state == "online");
            Ok((view.quorate && view.coordinator.is_some() && online).then_some(()))
        })
    }

    /// Returns the coordinator's view, from whichever node answers.
    pub(crate) fn view(&self) -> Result<NodeView, LabError> {
        let mut last = LabError::Message("no node is running".into());
        for node in &self.lab.spec().nodes {
            match self.client(node)?.state(ASK_LIMIT) {
                Ok(view) if view.coordinator.as_deref() == Some(view.node.as_str()) => {
                    return Ok(view);
                }
                Ok(_) => last = LabError::Message("there is no coordinator".into()),
                Err(e) => last = e,
            }
        }
        Err(last)
    }

    /// Returns the digest of each node's configuration.
    pub(crate) fn digests(&self) -> Result<Vec<String>, LabError> {
        let nodes = self.lab.spec().nodes.iter();
        let digest = |node: &String| Ok(self.client(node)?.state(ASK_LIMIT)?.digest);
        nodes.map(digest).collect()
    }

    /// Waits until all nodes have the same configuration.
    pub(crate) fn same_digest(&self) -> Result<(), LabError> {
        let what = "agreement of all nodes on the configuration";
        wait_for(what, SETTLE_LIMIT, POLL * 10, || {
            let mut digests = self.digests()?;
            digests.dedup();
            Ok((digests.len() == 1).then_some(()))
        })
    }

    /// Returns a client for the coordinator.
    pub(crate) fn coordinator(&self) -> Result<Client, LabError> {
        let view = self.view()?;
        self.client(&view.node)
    }

    /// Waits until every node is online.
    pub(crate) fn wait_members(&self) -> Result<(), LabError> {
        self.wait_online(
            self.lab
                .spec()
                .members()
                .chain(self.lab.spec().remotes())
                .count(),
        )
    }

    fn wait_online(&self, count: usize) -> Result<(), LabError> {
        let limit = SETTLE_LIMIT * u32::try_from(self.slowdown()?).unwrap_or(1);
        let pause = POLL * u32::try_from(1 + count / 10).unwrap_or(1);
        wait_for("the joining of every node", limit, pause, || {
            let view = self.view()?;
            let online = view.members.iter().filter(|m| m.state == "online").count();
            Ok((online >= count).then_some(()))
        })
    }

    /// Lets the cluster go on without a majority, for faults that leave none. Says so if that changes the lab.
    pub(crate) fn let_last_man_stand(&self) -> Result<(), LabError> {
        let (name, document) = (
            cib::options::cluster::LAST_MAN_STANDING.name,
            self.document()?,
        );
        let is_set =
            |pair: &Element| pair.attr("name") == Some(name) && pair.attr("value") == Some("true");
        if self.lab.spec().members().count() <= 2 || document.descendants().any(is_set) {
            return Ok(());
        }
        self.wait_members()?;
        println!("Setting {name}=true in the lab, because no majority will be left.");
        self.tool(
            &self.view()?.node,
            &["crm_attribute", "--name", name, "--update", "true"],
        )
        .map(drop)
    }

    /// Waits until every node votes, so that half of them can be lost.
    pub(crate) fn wait_voters(&self) -> Result<(), LabError> {
        wait_for("a vote for every node", SETTLE_LIMIT, POLL, || {
            Ok(self.view()?.members.iter().all(|m| m.votes).then_some(()))
        })
    }

    /// Waits until half of the voters could take over at once. A daemon listens for a while after its start before it does.
    pub(crate) fn wait_listened(&self) -> Result<(), LabError> {
        let voters = self.view()?.members.iter().filter(|m| m.votes).count();
        let boots = self.lab.events()?.into_iter().filter(|e| e.event == "boot");
        let last_ms = boots.map(|e| e.at.boottime_ms).reduce(f64::max);
        let up = last_ms.map_or(0.0, |ms| Moment::now().boottime_ms - ms);
        if voters.is_multiple_of(2) {
            sleep(LISTENS.saturating_sub(Duration::from_millis(up as u64)));
        }
        Ok(())
    }

    /// Loads everything in one change, so that no resource starts before its constraints are there.
    fn load(&self, node: &str, configuration: &str) -> Result<(), LabError> {
        let document = Element::parse(configuration)
            .map_err(|e| LabError::Message(format!("configuration: {e}")))?;
        let sections = document.child("configuration");
        let client = self.client(node)?;
        // The cluster has written options of its own.
        if let Some(options) = sections.and_then(|s| s.child("crm_config")) {
            client.change("modify", "crm_config", &options.to_xml(), TOOL_LIMIT)?;
        }
        if let Some(tickets) = document.child("status").and_then(|s| s.child("tickets")) {
            client.modify("status", &tickets.to_xml(), TOOL_LIMIT)?;
        }
        let old = client.cib(ASK_LIMIT)?;
        let mut cib = old.clone();
        let whole = cib.child_or_insert("configuration");
        for section in sections.into_iter().flat_map(Element::children) {
            match section.name() {
                "crm_config" => {}
                "nodes" => give_attributes(whole.child_or_insert("nodes"), section),
                name => *whole.child_or_insert(name) = section.clone(),
            }
        }
        // Only the difference is sent, because the cluster may be writing further options just now.
        let style = Style {
            versions: false,
            digest: false,
            attribute_order: false,
        };
        match patch::diff(&old, &cib, style) {
            Some(patch) => client.patch(&patch, TOOL_LIMIT),
            None => Ok(()),
        }
    }

    /// Returns configuration and status as the coordinator has them.
    pub(crate) fn document(&self) -> Result<Element, LabError> {
        self.coordinator()?.cib(ASK_LIMIT)
    }

    /// Returns the configured audited resources.
    pub(crate) fn audited(&self) -> Result<Vec<String>, LabError> {
        let cib = self.document()?;
        let primitives = cib
            .descendants()
            .filter(|e| e.name() == "primitive" && e.attr("type") == Some("Audited"));
        Ok(primitives
            .filter_map(|e| e.id().map(str::to_owned))
            .collect())
    }

    /// Waits until every node is online, the cluster is idle, and every audited resource is active that the configuration lets
    /// run. Returns where each resource runs.
    pub(crate) fn settle(&self) -> Result<BTreeMap<String, String>, LabError> {
        self.wait_members()?;
        let wanted = wait_for("reading the configuration", SETTLE_LIMIT, POLL, || {
            self.audited().map(Some)
        })?;
        let what = "the start of every resource, and the end of all pending actions";
        wait_for(what, 2 * SETTLE_LIMIT, POLL, || {
            // Resources may still move, for example back to a node that has returned.
            if !self.view()?.idle {
                return Ok(None);
            }
            let active = self.lab.audit()?.active;
            let running: BTreeSet<&str> =
                active.keys().map(|name| without_instance(name)).collect();
            let missing = wanted.iter().filter(|r| !running.contains(r.as_str()));
            Ok(self.stay_stopped(missing.collect())?.then_some(active))
        })
    }

    /// Whether the scheduler starts none of these resources, although the cluster is ready and nothing has failed.
    fn stay_stopped(&self, resources: Vec<&String>) -> Result<bool, LabError> {
        if resources.is_empty() {
            return Ok(true);
        }
        let (cib, now_s) = (self.document()?, ::client::time::now_s());
        let settled = Forecast::of(&cib, &Effect::Nothing, now_s)?.during;
        let stays = |resource: &&String| settled.get(resource).nodes.is_empty();
        let view = View::of(&cib, now_s);
        let is_ready = view.summary.quorate && !starts_nothing(&view);
        Ok(is_ready && resources.iter().all(stays) && failures(&view).is_empty())
    }

    /// Changes the configuration on the coordinator.
    pub(crate) fn change(&self, action: &str, section: &str, xml: &str) -> Result<(), LabError> {
        self.coordinator()?.change(action, section, xml, TOOL_LIMIT)
    }

    /// Clears the failures of a resource.
    pub(crate) fn cleanup(&self, resource: &str) -> Result<(), LabError> {
        let request = Request::Cleanup {
            resource: Some(resource.into()),
            node: None,
            failed_only: true,
        };
        self.coordinator()?.call(&request, TOOL_LIMIT).map(drop)
    }

    /// Returns the last start of a resource.
    pub(crate) fn last_start(&self, resource: &str) -> Result<Event, LabError> {
        let events = self.lab.audit_events()?;
        let last = events
            .into_iter()
            .rev()
            .find(|e| e.event == "start" && e.resource == resource);
        last.ok_or_else(|| LabError::Message(format!("{resource} was never started")))
    }
}

/// Returns a name in the audit without the number and the node of a clone's instance.
pub(crate) fn without_instance(audited: &str) -> &str {
    audited.split([':', '@']).next().unwrap_or(audited)
}

/// Gives the members, which have joined under ids of their own, what is configured for their names. An entry without a name is
/// for all of them.
fn give_attributes(members: &mut Element, configured: &Element) {
    // Remote nodes join afterwards.
    for remote in configured
        .children()
        .filter(|n| n.attr("type") == Some("remote"))
    {
        let mut entry = remote.clone();
        entry.retain_children(|_| false);
        members.push(entry);
    }
    for member in members.children_mut() {
        let name = member.attr("uname").unwrap_or_default().to_owned();
        for entry in configured.children() {
            match entry.attr("uname") {
                Some(own) if own.eq_ignore_ascii_case(&name) => entry
                    .children()
                    .for_each(|block| member.push(block.clone())),
                Some(_) => {}
                None => entry
                    .children()
                    .for_each(|block| member.push(with_ids_for(block.clone(), &name))),
            }
        }
    }
}

fn with_ids_for(mut element: Element, node: &str) -> Element {
    element.set_attr("id", format!("{}-{node}", element.id().unwrap_or_default()));
    for child in element.children_mut() {
        *child = with_ids_for(child.clone(), node);
    }
    element
}
