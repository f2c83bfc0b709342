//! The resources that no cluster of ours can run. The coordinator refuses a change that adds one, and the tools report them.

use cib::Element;
use std::fmt;

const IN_BUNDLE: &str = "a resource inside a bundle is not supported: let the container's own command start the service";
const O2CB: &str = "o2cb works only with Corosync: remove this resource, because OCFS2 with the stack pcmk needs only a clone of ocf:pacemaker:controld";
const CLVM: &str = "clvmd works only with Corosync: convert the volume groups to shared ones, and use ocf:heartbeat:lvmlockd and LVM-activate";
const DLM_UNIT: &str =
    "the service dlm works only with Corosync: use a clone of ocf:pacemaker:controld instead";

/// A resource, and why it cannot run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsupported {
    /// The id of the primitive or template.
    pub id: String,
    /// The reason, and what to do instead.
    pub reason: &'static str,
}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.id, self.reason)
    }
}

/// Returns all that a `<configuration>` has.
#[must_use]
pub fn find(configuration: &Element) -> Vec<Unsupported> {
    let mut found = Vec::new();
    if let Some(resources) = configuration.child("resources") {
        below(resources, resources, &mut found);
    }
    found
}

/// Returns the first that a change of a document adds. `no_remotes`: why the cluster cannot have remote nodes, if it cannot.
pub fn added(
    before: &Element,
    after: &Element,
    no_remotes: Option<&'static str>,
) -> Option<Unsupported> {
    if let Some(reason) = no_remotes {
        let known = cib::remote::connected(before);
        let mut all = cib::remote::connected(after).into_iter();
        if let Some((node, machine)) = all.find(|(node, _)| !known.contains_key(node)) {
            return Some(Unsupported {
                id: machine.unwrap_or(node).to_owned(),
                reason,
            });
        }
    }
    let [before, after] = [before, after].map(|document| document.child("configuration"));
    let [old, new] = [before, after].map(|it| it.and_then(|it| it.child("resources")));
    if old == new {
        return None;
    }
    let mut all = find(after?).into_iter();
    all.find(|new| before.is_none_or(|before| !find(before).contains(new)))
}

fn below(parent: &Element, resources: &Element, found: &mut Vec<Unsupported>) {
    for child in parent.children() {
        let reason = match child.name() {
            "primitive" if parent.name() == "bundle" => Some(IN_BUNDLE),
            "primitive" | "template" => why_not(child, resources),
            "group" | "clone" | "master" | "bundle" => {
                below(child, resources, found);
                None
            }
            _ => None,
        };
        found.extend(reason.map(|reason| Unsupported {
            id: child.id().unwrap_or_default().to_owned(),
            reason,
        }));
    }
}

fn why_not(definition: &Element, resources: &Element) -> Option<&'static str> {
    let template = definition
        .attr("template")
        .and_then(|id| resources.find_id(id));
    let of = |name| {
        template
            .unwrap_or(definition)
            .attr(name)
            .unwrap_or_default()
    };
    match (
        of("class"),
        of("provider"),
        of("type").trim_end_matches(".service"),
    ) {
        ("ocf", _, "o2cb") => Some(O2CB),
        ("ocf", _, "clvm" | "clvmd") | ("systemd" | "service" | "lsb", _, "clvmd") => Some(CLVM),
        ("systemd" | "service" | "lsb", _, "dlm") => Some(DLM_UNIT),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(resources: &str) -> Element {
        let text =
            format!("<cib><configuration><resources>{resources}</resources></configuration></cib>");
        Element::parse(&text).unwrap()
    }

    fn agent(provider: &str, kind: &str) -> String {
        format!(r#"<primitive id="x" class="ocf" provider="{provider}" type="{kind}"/>"#)
    }

    #[test]
    fn what_needs_a_remote_daemon_or_corosync_is_found() {
        let reason = |resources: &str| {
            added(&document(""), &document(resources), Some("not yet")).map(|it| it.reason)
        };
        let guest = r#"<primitive id="x"><meta_attributes><nvpair name="remote-node" value="g"/></meta_attributes></primitive>"#;
        assert_eq!(reason(guest), Some("not yet"));
        assert_eq!(added(&document(""), &document(guest), None), None);
        assert_eq!(
            reason(r#"<bundle id="b"><primitive id="x"/></bundle>"#),
            Some(IN_BUNDLE)
        );
        let unit = r#"<clone><group><primitive id="x" class="systemd" type="dlm.service"/></group></clone>"#;
        assert_eq!(reason(unit), Some(DLM_UNIT));
        assert_eq!(reason(&agent("ocfs2", "o2cb")), Some(O2CB));
        assert_eq!(reason(&agent("heartbeat", "clvm")), Some(CLVM));
        let shared = r#"<primitive id="x" class="ocf" provider="heartbeat" type="Filesystem"><instance_attributes>
            <nvpair name="fstype" value="gfs2"/></instance_attributes></primitive>"#;
        let fine = [
            agent("pacemaker", "controld"),
            shared.to_owned(),
            r#"<bundle id="b"><podman image="i"/></bundle>"#.to_owned(),
        ];
        assert_eq!(fine.map(|resources| reason(&resources)), [None; 3]);
    }

    #[test]
    fn one_that_a_cluster_already_has_stands_in_the_way_of_nothing() {
        let old = agent("heartbeat", "clvm");
        let new = format!(r#"{old}<primitive id="y"/>"#);
        assert_eq!(added(&document(&old), &document(&new), None), None);
    }
}
