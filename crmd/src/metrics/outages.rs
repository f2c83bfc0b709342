//! Reads from the document which services and fence devices are out.

use cib::{Element, dates, options::OUT_OF_SERVICE_UNTIL};
use scheduler::view::{Kind, Resource, ResourceIndex, Role, View};
use std::collections::BTreeMap;

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Outages {
    /// Whether each service is down although it should run. The members of a group count one by one, and a clone as a whole.
    pub(super) resources: BTreeMap<String, bool>,
    /// Whether each fence device is out of service.
    pub(super) devices: BTreeMap<String, bool>,
}

impl Outages {
    pub(super) fn of(document: &Element, now_s: i64) -> Self {
        let view = View::of_status(document, now_s);
        let configured = view
            .top
            .iter()
            .flat_map(|top| match view.resources.get(*top) {
                Some(group) if group.kind == Kind::Group => group.children.clone(),
                _ => vec![*top],
            });
        let mut outages = Self::default();
        for (at, resource) in configured.filter_map(|at| Some((at, view.resources.get(at)?))) {
            let parts = parts(&view, at);
            if let Some(device) = parts.iter().find(|part| part.agent.starts_with("stonith:")) {
                let is_paused = is_paused(document, &device.name, now_s);
                outages.devices.insert(device.name.clone(), is_paused);
            } else if !resource.removed {
                let is_down = is_down(&view, resource, &parts);
                outages.resources.insert(resource.id.clone(), is_down);
            }
        }
        outages
    }
}

fn parts(view: &View, at: ResourceIndex) -> Vec<&Resource> {
    let parts = view.primitives(at).into_iter();
    parts.filter_map(|part| view.resources.get(part)).collect()
}

fn is_down(view: &View, resource: &Resource, parts: &[&Resource]) -> bool {
    let is_held_in = |part: &Resource, roles: &[&str]| {
        let parent = |r: &&Resource| view.resources.get(r.parent?);
        let mut targets = std::iter::successors(Some(part), parent).flat_map(|r| &r.target_role);
        targets.any(|target| roles.iter().any(|role| target.eq_ignore_ascii_case(role)))
    };
    let serves = |part: &&Resource| {
        let mut nodes = part.running_on.iter().filter_map(|at| view.nodes.get(*at));
        let needs_promotion = resource.promotable && !is_held_in(part, &["unpromoted", "slave"]);
        nodes.any(|node| node.online && !node.unclean)
            && (!part.failed || part.failure_ignored)
            && (!needs_promotion || part.role == Role::Promoted)
    };
    let is_wanted = |part: &&Resource| !is_held_in(part, &["stopped"]);
    parts.iter().any(is_wanted) && !parts.iter().any(serves)
}

fn is_paused(document: &Element, device: &str, now_s: i64) -> bool {
    let sets = document.find_id(device).into_iter();
    let sets = sets.flat_map(|device| device.children_named("meta_attributes"));
    let mut pairs = sets.flat_map(Element::children);
    let until = pairs.find(|pair| pair.attr("name") == Some(OUT_OF_SERVICE_UNTIL));
    let until_s = until.and_then(|pair| dates::parse_moment(pair.attr("value")?, 0));
    until_s.is_some_and(|until_s| until_s > now_s)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meta(id: &str, name: &str, value: &str) -> String {
        format!(
            r#"<meta_attributes id="{id}-m"><nvpair id="{id}-n" name="{name}" value="{value}"/></meta_attributes>"#
        )
    }

    #[test]
    fn a_service_is_down_if_it_should_run_and_does_not() {
        let service = |id: &str, more: &str| {
            format!(
                r#"<primitive id="{id}" class="ocf" provider="systole" type="Dummy">{more}</primitive>"#
            )
        };
        let device = |id: &str, until: &str| {
            let meta = meta(id, OUT_OF_SERVICE_UNTIL, until);
            format!(r#"<primitive id="{id}" class="stonith" type="ipmi">{meta}</primitive>"#)
        };
        let resources = [
            format!(
                r#"<group id="g">{}{}</group>"#,
                service("ip", ""),
                service("web", "")
            ),
            service("old", &meta("old", "target-role", "Stopped")),
            format!(
                r#"<clone id="dbs">{}{}</clone>"#,
                meta("dbs", "promotable", "true"),
                service("db", "")
            ),
            format!(r#"<clone id="pings">{}</clone>"#, service("ping", "")),
            device("resting", "1970-01-02 00:00:00Z"),
            device("back", "1970-01-01 00:00:01Z"),
        ];
        let started = ["ip", "db", "ping"].map(|id| {
            format!(
                r#"<lrm_resource id="{id}" class="ocf" provider="systole" type="Dummy"><lrm_rsc_op id="{id}_last_0"
                operation="start" call-id="1" rc-code="0" op-status="0" interval="0"/></lrm_resource>"#
            )
        });
        let text = format!(
            r#"<cib have-quorum="1"><configuration><crm_config/><nodes><node id="1" uname="oak"/></nodes><resources>{}</resources>
            <constraints/></configuration><status><node_state id="1" uname="oak" in_ccm="true" crmd="online" join="member"
            expected="member"><lrm id="1"><lrm_resources>{}</lrm_resources></lrm></node_state></status></cib>"#,
            resources.concat(),
            started.concat()
        );
        let outages = Outages::of(&Element::parse(&text).unwrap(), 100);
        assert_eq!(
            format!("{:?} {:?}", outages.resources, outages.devices),
            r#"{"dbs": true, "ip": false, "old": false, "pings": false, "web": true} {"back": false, "resting": true}"#
        );
    }
}
