//! What the members tell the tools beside the CIB, and the private node attributes in which they exchange it.

use crate::{
    electorate::Rules,
    fencing::LeftOff,
    ids::NodeName,
    request::PRIVATE,
    unfenced::Told,
    view::{NodeView, WAITS, Wait},
};
use serde::{Deserialize, Serialize};

/// A node attribute that is not shown in the CIB, as a tuple: the node, the name without the prefix [`PRIVATE`], and the value.
type PrivateNodeAttribute = (NodeName, String, String);

/// The name prefix of the attribute which reports that a fenced node could not be switched on again ([`LeftOff`]). The name of the fenced
/// node follows the prefix.
const LEFT_POWERED_OFF_ATTRIBUTE_PREFIX: &str = "systole-left-off-";
/// The name of the attribute in which a node lists its failed network links, as space-separated `PEER/LINK_NUMBER` items.
const LINKS_DOWN_ATTRIBUTE: &str = "systole-links-down";
/// The name of the attribute that holds, as JSON, a node's settings and times for a takeover without fencing.
const TAKEOVER_SETTINGS_ATTRIBUTE: &str = "systole-without-fencing";

/// Status information that the members publish for the tools and that the CIB does not show, such as failed links.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reports {
    /// The quorum rules in effect, and the settings for taking over from a lost node without fencing.
    pub rules: Rules,
    /// The reasons why resources are waiting, as the coordinator reports them.
    pub waits: Vec<Wait>,
    /// The nodes that fencing has switched off for a reboot but could not switch on again, each with the details of the failure.
    pub left_off: Vec<(NodeName, LeftOff)>,
    /// The network links that are down between two nodes, as each node reports them.
    pub links_down: Vec<FailedNetworkLink>,
}

/// One node's report that it cannot reach another node over one of the cluster's network links.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedNetworkLink {
    /// The node that reports that the link is down.
    pub node: NodeName,
    /// The node that the reporting node cannot reach over this link.
    pub peer: NodeName,
    /// The index of the link among the cluster's network links, starting at 0.
    pub link: usize,
}

impl Reports {
    /// Builds the reports from the private node attributes, which [`crate::request::Request::PrivateAttributes`] returns. A tool on a
    /// remote node needs this, because the view there has no reports.
    #[must_use]
    pub fn from_private_attributes(view: &NodeView, all: &[PrivateNodeAttribute]) -> Self {
        let mut waits = all.iter().filter(|(_, name, _)| name == WAITS);
        let waits = waits.find(|(node, ..)| Some(node) == view.coordinator.as_ref());
        let waits = waits.and_then(|(.., json)| serde_json::from_str(json).ok());
        Self {
            rules: Rules::told_by(&view.node, all),
            waits: waits.unwrap_or_default(),
            left_off: parse_nodes_left_powered_off(all),
            links_down: parse_links_down(all),
        }
    }
}

/// Returns the name and value of the attribute which reports that the fenced `node` could not be switched on again. If `report` is `None`,
/// the value is `None`, which deletes the attribute.
pub fn left_powered_off_attribute(node: &str, report: Option<LeftOff>) -> (String, Option<String>) {
    let value = report.map(|it| format!("{} {} {}", it.life_number, it.is_retried, it.reason));
    (
        format!("{PRIVATE}{LEFT_POWERED_OFF_ATTRIBUTE_PREFIX}{node}"),
        value,
    )
}

/// Parses, from the private attributes of all nodes, the reports that a fenced node could not be switched on again. Each report is paired
/// with the name of the node that is still off.
pub fn parse_nodes_left_powered_off(all: &[PrivateNodeAttribute]) -> Vec<(NodeName, LeftOff)> {
    let reports = all.iter().filter_map(|(_, name, value)| {
        let node = name.strip_prefix(LEFT_POWERED_OFF_ATTRIBUTE_PREFIX)?.into();
        let mut words = value.splitn(3, ' ');
        let report = LeftOff {
            life_number: words.next()?.parse().ok()?,
            is_retried: words.next()?.parse().ok()?,
            reason: words.next()?.to_owned(),
        };
        Some((node, report))
    });
    reports.collect()
}

fn parse_links_down(all: &[PrivateNodeAttribute]) -> Vec<FailedNetworkLink> {
    let lists = all
        .iter()
        .filter(|(_, name, _)| name == LINKS_DOWN_ATTRIBUTE);
    let links = lists.flat_map(|(node, _, list)| {
        list.split(' ').filter_map(|word| {
            let (peer, link) = word.rsplit_once('/')?;
            Some(FailedNetworkLink {
                node: node.clone(),
                peer: peer.into(),
                link: link.parse().ok()?,
            })
        })
    });
    links.collect()
}

/// Stores the settings of `node` for a takeover without fencing in the attribute list `all`. No other node needs them, so they are
/// not published. A value that an old journal has kept is replaced.
pub fn set_takeover_settings_attribute(
    all: &mut Vec<PrivateNodeAttribute>,
    node: &NodeName,
    terms: Option<Told>,
) {
    all.retain(|(of, name, _)| of != node || name != TAKEOVER_SETTINGS_ATTRIBUTE);
    let json = terms.and_then(|terms| serde_json::to_string(&terms).ok());
    all.extend(json.map(|json| (node.clone(), TAKEOVER_SETTINGS_ATTRIBUTE.to_owned(), json)));
}

/// Parses the settings of `node` for a takeover without fencing from the attribute that [`set_takeover_settings_attribute`] writes.
pub(crate) fn parse_takeover_settings(all: &[PrivateNodeAttribute], node: &str) -> Option<Told> {
    let mut terms = all
        .iter()
        .filter(|(_, name, _)| name == TAKEOVER_SETTINGS_ATTRIBUTE);
    let (.., json) = terms.find(|(of, ..)| **of == *node)?;
    serde_json::from_str(json).ok()
}
