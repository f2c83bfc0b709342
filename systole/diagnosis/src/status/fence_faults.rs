//! Names the device or the parameter that keeps a node from being fenced. Each text is empty, or is appended to a sentence.

use stonithd_core::{Device, HostCheck};

/// Says why these devices prove too little.
pub fn weaknesses<'d>(devices: impl Iterator<Item = &'d Device>) -> String {
    let reasons = devices.filter_map(|d| Some(format!(" Device {} {}.", d.id, d.weakness()?)));
    reasons.collect()
}

/// Says why these devices are not for a node. With many of them, it is plain that the node lacks its own.
pub fn omissions<'d>(devices: impl ExactSizeIterator<Item = &'d Device>, node: &str) -> String {
    if devices.len() > MOST_NAMED {
        return String::new();
    }
    let reasons = devices.filter_map(|d| match d.host_check {
        HostCheck::StaticList if !d.static_targets.contains(node) => Some(format!(
            " Device {} has no {node} in pcmk_host_list or pcmk_host_map.",
            d.id
        )),
        HostCheck::DynamicList => Some(format!(" Device {} does not list {node}.", d.id)),
        _ => None,
    });
    reasons.collect()
}

/// The most devices whose omissions are named.
const MOST_NAMED: usize = 3;
