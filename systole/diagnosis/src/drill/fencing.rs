//! Whether a configuration has a way to fence a node. No device is asked: one that finds out its targets counts for every node.

use cib::{Element, options::cluster::FENCING_WATCHDOG_TIMEOUT};
use scheduler::Options;
use stonithd_core::{Device, HostCheck, Registry};

/// Returns those of a cluster's nodes for whose fencing the others would wait in vain.
pub fn unfenceable(document: &Element, nodes: &[String], now_s: i64) -> Vec<String> {
    let sets = document
        .child("configuration")
        .and_then(|all| all.child("crm_config"));
    let options =
        sets.map(|sets| scheduler::named_values(document, sets, "cluster_property_set", now_s));
    let has_watchdogs = FENCING_WATCHDOG_TIMEOUT.signed_ms(&options.unwrap_or_default()) != 0;
    if has_watchdogs || !Options::of(document, now_s).fencing {
        return Vec::new();
    }
    let (registry, _) = Registry::read(document);
    let can_be_fenced = |target: &String| {
        let serves = |device: &Device| {
            let is_listed = device.host_check != HostCheck::StaticList
                || device.static_targets.contains(target);
            let has_operator = nodes
                .iter()
                .any(|node| node != target && !device.banned_on.contains(node));
            is_listed && has_operator && device.out_of_service(now_s).is_none()
        };
        let works = |level: &Vec<String>| {
            level
                .iter()
                .all(|id| registry.devices.get(id).is_some_and(serves))
        };
        match registry.levels_for(target).as_slice() {
            [] => registry.devices.values().any(serves),
            levels => levels.iter().any(works),
        }
    };
    nodes
        .iter()
        .filter(|node| !can_be_fenced(node))
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn device(id: &str, hosts: &str) -> String {
        format!(
            r#"<primitive id="{id}" class="stonith" type="fence_x"><instance_attributes id="{id}-p">
            <nvpair id="{id}-h" name="pcmk_host_list" value="{hosts}"/></instance_attributes></primitive>"#
        )
    }

    fn left_out(devices: &str, more: &str) -> String {
        let text = format!(
            r#"<cib><configuration><nodes><node id="1" uname="a"/><node id="2" uname="b"/></nodes>
            <resources>{devices}</resources>{more}</configuration></cib>"#
        );
        unfenceable(
            &Element::parse(&text).unwrap(),
            &["a".into(), "b".into()],
            0,
        )
        .join(" ")
    }

    #[test]
    fn a_node_needs_a_device_that_another_node_can_use_against_it() {
        let (both, one) = (device("both", "a b"), device("one", "a"));
        assert_eq!(left_out("", ""), "a b");
        assert_eq!(left_out(&one, ""), "b");
        assert_eq!(left_out(&both, ""), "");
        let ban = r#"<constraints><rsc_location id="l" rsc="both" node="b" score="-INFINITY"/></constraints>"#;
        assert_eq!(left_out(&both, ban), "a");
        let level = r#"<fencing-topology><fencing-level id="l" target="b" index="1" devices="both,one"/></fencing-topology>"#;
        assert_eq!(left_out(&(both + &one), level), "b");
        let watchdog = r#"<crm_config><cluster_property_set id="o">
            <nvpair id="w" name="stonith-watchdog-timeout" value="10s"/></cluster_property_set></crm_config>"#;
        assert_eq!(left_out("", watchdog), "");
    }
}
