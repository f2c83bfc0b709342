//! The private attributes in which release 0.6.0 carries what [`Reports`] has in fields.
//!
//! A node's status and its journal were released with attributes as their only extension. So the members still exchange these reports
//! as attributes. The terms of a takeover are the exception, because no other node needs them.

use crate::{
    electorate::Rules,
    ids::NodeName,
    request::PRIVATE,
    unfenced::Told,
    v2::{LeftOff, LinkDown, Reports},
    view::{NodeView, WAITS},
};

/// A private attribute: its node, its name without [`PRIVATE`], and its value.
type PrivateAttribute = (NodeName, String, String);

/// The name of a [`LeftOff`] report, before the name of the fenced node.
const LEFT_OFF: &str = "systole-left-off-";
/// The name under which crmd's shell lists the links that are down, as `NODE/LINK` with spaces between.
const LINKS_DOWN: &str = "systole-links-down";
/// The name of the terms of a takeover without fencing, in JSON.
const TERMS: &str = "systole-without-fencing";

impl Reports {
    /// Reads the reports from the answer to [`crate::v2::Request::PrivateAttributes`]. A tool needs this if the daemon's view has none.
    #[must_use]
    pub fn from_attributes(view: &NodeView, all: &[PrivateAttribute]) -> Self {
        let mut waits = all.iter().filter(|(_, name, _)| name == WAITS);
        let waits = waits.find(|(node, ..)| Some(node) == view.coordinator.as_ref());
        let waits = waits.and_then(|(.., json)| serde_json::from_str(json).ok());
        Self {
            rules: Rules::told_by(&view.node, all),
            waits: waits.unwrap_or_default(),
            left_off: left_off_among(all),
            links_down: links_down_among(all),
        }
    }
}

/// Returns the name and the value of the attribute that holds a report about `node`. Without a report, the attribute has no value.
pub(crate) fn left_off_attribute(node: &str, report: Option<LeftOff>) -> (String, Option<String>) {
    let value = report.map(|it| format!("{} {} {}", it.life_number, it.is_retried, it.reason));
    (format!("{PRIVATE}{LEFT_OFF}{node}"), value)
}

/// Returns the reports of all fencing daemons, each with the node that is off.
pub(crate) fn left_off_among(all: &[PrivateAttribute]) -> Vec<(NodeName, LeftOff)> {
    let reports = all.iter().filter_map(|(_, name, value)| {
        let node = name.strip_prefix(LEFT_OFF)?.into();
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

fn links_down_among(all: &[PrivateAttribute]) -> Vec<LinkDown> {
    let lists = all.iter().filter(|(_, name, _)| name == LINKS_DOWN);
    let links = lists.flat_map(|(node, _, list)| {
        list.split(' ').filter_map(|word| {
            let (peer, link) = word.rsplit_once('/')?;
            Some(LinkDown {
                node: node.clone(),
                peer: peer.into(),
                link: link.parse().ok()?,
            })
        })
    });
    links.collect()
}

/// Adds a node's terms to the private attributes, where the tools of release 0.6.0 look for them. That release has also journalled the
/// terms, so a value from before an upgrade is dropped.
pub(crate) fn add_terms(all: &mut Vec<PrivateAttribute>, node: &NodeName, terms: Option<Told>) {
    all.retain(|(of, name, _)| of != node || name != TERMS);
    let json = terms.and_then(|terms| serde_json::to_string(&terms).ok());
    all.extend(json.map(|json| (node.clone(), TERMS.to_owned(), json)));
}

/// The reverse of [`add_terms`].
pub(crate) fn terms_among(all: &[PrivateAttribute], node: &str) -> Option<Told> {
    let mut terms = all.iter().filter(|(_, name, _)| name == TERMS);
    let (.., json) = terms.find(|(of, ..)| **of == *node)?;
    serde_json::from_str(json).ok()
}
