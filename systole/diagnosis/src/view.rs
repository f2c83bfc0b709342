//! Renders the state of a cluster for the status tools (`crm_mon`, `crm_resource`, `crm_simulate`, …).
//!
//! [`scheduler::view::View`] is the state. [`Show`] selects how much of it to show, [`Filter`] which nodes
//! and resources. [`text`], [`html()`] and [`xml()`] render everything, the other functions single parts.
//! Nothing here reads the CIB, the clock or the network.

mod brief;
mod describe;
mod filter;
mod history;
mod html;
pub mod in_service;
mod lookup;
mod nodes;
mod outline;
mod resources;
mod sections;
mod summary;
mod xml;
mod xml_parts;

pub(crate) use describe::user;
pub use describe::{moment, outcome, plural};
pub use filter::Filter;
pub use lookup::Lookup;
pub use outline::Outline;
pub use sections::{Reader, Section, Sections};

use cib::Element;
use scheduler::view::{ClusterOptions, ResourceIndex, View};

/// How much to show.
#[derive(Clone, Debug, Default)]
pub struct Show {
    /// The sections to show.
    pub sections: Sections,
    /// Include inactive resources.
    pub inactive: bool,
    /// Group resources by node.
    pub by_node: bool,
    /// Show counts instead of names.
    pub brief: bool,
    /// Show node ids, every instance, and the implicit resources of bundles.
    pub detail: bool,
    /// Show when operations ran and how long they took.
    pub timing: bool,
    /// Show resources without the nodes where they run.
    pub bare: bool,
    /// Show only bans whose constraint ids begin with this.
    pub ban_prefix: String,
}

/// Information that only a running cluster has, not a file.
#[derive(Clone, Debug, Default)]
pub struct Live {
    /// The state of the cluster daemons on this node.
    pub daemons: String,
    /// The name of this node.
    pub node: String,
    /// Fencing events, newest first.
    pub fencing: Vec<Fencing>,
    /// Why fencing is temporarily out of service, one line for each reason.
    pub pauses: Vec<String>,
}

/// A fencing event.
#[derive(Clone, Debug, Default)]
pub struct Fencing {
    /// The fenced node.
    pub target: String,
    /// `reboot`, `off` or `on`.
    pub action: String,
    /// The program that requested it.
    pub client: String,
    /// The node that requested it.
    pub origin: String,
    /// The node that carried it out. Empty if none did.
    pub delegate: String,
    /// `success`, `failed` or `pending`.
    pub status: &'static str,
    /// When it ended, in seconds since the epoch.
    pub completed_s: i64,
}

/// Everything needed to render a status.
#[derive(Clone, Copy, Debug)]
pub struct Scene<'v> {
    /// The state.
    pub view: &'v View,
    /// Information from a running cluster.
    pub live: Option<&'v Live>,
    /// The current time, in seconds since the epoch.
    pub now_s: i64,
    /// How much to show.
    pub show: &'v Show,
    /// Which nodes and resources to show.
    pub filter: &'v Filter,
}

/// Every selected section as an outline.
fn outline(scene: &Scene<'_>) -> Vec<Outline> {
    let mut all = Vec::new();
    all.extend(summary::outline(scene));
    all.extend(nodes::outline(scene));
    all.extend(resources::outline(scene, true));
    all.extend(nodes::attributes(scene));
    all.extend(history::operations(scene));
    all.extend(history::failures(scene));
    all.extend(history::fencing(scene, "failed"));
    all.extend(summary::tickets(scene));
    all.extend(summary::bans(scene));
    all.extend(history::fencing(scene, "pending"));
    all.extend(history::fencing(scene, "success"));
    all
}

/// All selected sections as text.
pub fn text(scene: &Scene<'_>) -> String {
    outline::text(&outline(scene), 0)
}

/// All selected sections as an HTML page.
pub fn html(scene: &Scene<'_>, head: &str) -> String {
    html::page(&outline(scene), head)
}

/// All selected sections as XML.
pub fn xml(scene: &Scene<'_>) -> Vec<Element> {
    xml::elements(scene)
}

/// Nodes, resources and, if selected, attributes and fail counts as text, indented by `depth` levels.
pub fn status_text(scene: &Scene<'_>, depth: usize) -> String {
    let mut all: Vec<Outline> = Vec::new();
    all.extend(nodes::outline(scene));
    all.extend(resources::outline(scene, true));
    all.extend(nodes::attributes(scene));
    all.extend(history::operations(scene));
    outline::text(&all, depth)
}

/// A notice if the cluster does not manage resources (maintenance mode) or stops them all.
pub fn management_text(options: &ClusterOptions) -> Option<String> {
    summary::management(options).map(|o| outline::text(&[o], 0))
}

/// As [`status_text`], as XML.
pub fn status_xml(scene: &Scene<'_>) -> Vec<Element> {
    [
        xml::nodes(scene),
        xml::resources(scene),
        xml::attributes(scene),
        xml::operations(scene),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// A resource with its state and all its parts, as text.
pub fn resource_text(scene: &Scene<'_>, resource: ResourceIndex) -> String {
    outline::text(&resources::resource(scene, resource), 0)
}

/// A resource with its state and all its parts, as XML.
pub fn resource_xml(scene: &Scene<'_>, resource: ResourceIndex) -> Option<Element> {
    xml_parts::resource(scene, resource)
}

/// An outline as text.
pub fn outline_text(part: &Outline) -> String {
    outline::text(std::slice::from_ref(part), 0)
}

/// A primitive with its state but without its node, in one line.
pub fn resource_line(view: &View, resource: ResourceIndex) -> String {
    describe::primitive(view, resource, true)
}
