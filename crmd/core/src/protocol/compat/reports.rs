//! Converts between the fields of [`Reports`] and the private node attributes in which release 0.6.0 stores the same information.
//!
//! Members still exchange this information as attributes, because the released formats of a node's status and journal cannot gain fields.
//! Only the settings for a takeover without fencing are not exchanged, because no other node needs them.

use crate::{
    electorate::Rules,
    ids::NodeName,
    request::PRIVATE,
    unfenced::Told,
    v2::{FailedNetworkLink, LeftOff, Reports},
    view::{NodeView, WAITS},
};

/// A node attribute that is not shown in the CIB, as a tuple: the node, the name without the prefix [`PRIVATE`], and the value.
type PrivateNodeAttribute = (NodeName, String, String);

/// The name prefix of the attribute which reports that a fenced node could not be switched on again ([`LeftOff`]). The name of the fenced
/// node follows the prefix.
const LEFT_POWERED_OFF_ATTRIBUTE_PREFIX: &str = "systole-left-off-";
/// The name of the attribute in which a node lists its failed network links, as space-separated `PEER/LINK_NUMBER` items.
const LINKS_DOWN_ATTRIBUTE: &str = "systole-links-down";
/// The name of the attribute that holds, as JSON, a node's settings and times for a takeover without fencing.
const TAKEOVER_SETTINGS_ATTRIBUTE: &str = "systole-without-fencing";

impl Reports {
    /// Builds the reports from the private node attributes, which [`crate::v2::Request::PrivateAttributes`] returns. A tool uses this as a
    /// fallback if the daemon's view contains no reports, as with release 0.6.0.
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
pub(crate) fn left_powered_off_attribute(
    node: &str,
    report: Option<LeftOff>,
) -> (String, Option<String>) {
    let value = report.map(|it| format!("{} {} {}", it.life_number, it.is_retried, it.reason));
    (
        format!("{PRIVATE}{LEFT_POWERED_OFF_ATTRIBUTE_PREFIX}{node}"),
        value,
    )
}

/// Parses, from the private attributes of all nodes, the reports that a fenced node could not be switched on again. Each report is paired
/// with the name of the node that is still off.
pub(crate) fn parse_nodes_left_powered_off(
    all: &[PrivateNodeAttribute],
) -> Vec<(NodeName, LeftOff)> {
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

/// Stores the settings of `node` for a takeover without fencing in the attribute list `all`, where the tools of release 0.6.0 look for
/// them.
///
/// Any existing value is removed first, because release 0.6.0 saved the attribute on disk, so a stale value can survive an upgrade.
pub(crate) fn set_takeover_settings_attribute(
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
