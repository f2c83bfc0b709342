//! The problems of files that would not reach a service's next node: those that it writes, and those whose copying has a fault.

use super::problems::{Problem, problem};
use crate::moving_files::{self, LOCAL_FILES};
use cib::Element;
use ocf_agents::{files, reads};
use protocol::{copies::Advice, ids::NodeName};
use scheduler::{Reading, view::View};
use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// Takes each node's private attributes, with their names and values.
pub(super) fn problems(
    document: &Element,
    view: &View,
    attributes: &[(NodeName, String, String)],
    now_s: i64,
) -> Vec<Problem> {
    let of_copies = attributes.iter().filter_map(|(_, name, value)| {
        view.find(name.strip_prefix(files::PROBLEM)?)?;
        let Advice { what, next } = serde_json::from_str(value).ok()?;
        Some(problem(format!("{what}."), next))
    });
    of_copies
        .chain(of_writes(document, view, attributes, now_s))
        .collect()
}

fn of_writes(
    document: &Element,
    view: &View,
    attributes: &[(NodeName, String, String)],
    now_s: i64,
) -> Vec<Problem> {
    let (moving, mut reading) = (
        LazyCell::new(|| moving_files::all(document)),
        LazyCell::new(|| Reading::of(document, now_s)),
    );
    // By service and node: the places, and the paths that are local already.
    let mut found = BTreeMap::<(&str, &str), (BTreeSet<String>, BTreeSet<String>)>::new();
    for (node, name, value) in attributes.iter().filter(|_| view.nodes.len() > 1) {
        let Some((id, at)) = name
            .strip_prefix(reads::WRITTEN)
            .and_then(|id| Some((id, view.find(id)?)))
        else {
            continue;
        };
        let (resource, top) = (&view.resources[at], &view.resources[view.top_of(at)]);
        if !resource
            .running_on
            .iter()
            .any(|it| view.nodes[*it].name == **node)
        {
            continue;
        }
        let local = moving_files::local(&mut reading, id);
        let mut written = reads::from_value(value, reads::is_state);
        written.retain(|file| {
            !moving
                .iter()
                .chain(&local)
                .any(|it| Path::new(file).starts_with(it))
        });
        if !written.is_empty() {
            let (places, known) = found.entry((&top.id, node)).or_default();
            // A place around a mirror cannot be mirrored itself, and one around a node's own files must not be.
            let is_free = |place: &Path| {
                files::movable(&place.to_string_lossy()).is_ok()
                    && !moving.iter().chain(&local).any(|it| it.starts_with(place))
            };
            places.extend(written.iter().map(|file| reads::place_of(file, is_free)));
            known.extend(local.iter().map(|it| it.display().to_string()));
        }
    }
    let told = found.into_iter().map(|((service, node), (places, local))| {
        let option = |place: &String| if place.starts_with("/etc/") { "--copy" } else { "--replicate" };
        let options = String::from_iter(places.iter().map(|it| format!(" {} {}", option(it), quoted(it))));
        let (listed, all) = (Vec::from_iter(places.iter().cloned()), Vec::from_iter(local.union(&places).cloned()));
        problem(
            format!("{service} writes files on {node} that a failover would LEAVE BEHIND: {}.", listed.join(", ")),
            format!(
                "systole service set {service}{options} --from {node}; if each node may have its own: systole service set {service} --meta {LOCAL_FILES}={}",
                quoted(&all.join(":"))
            ),
        )
    });
    told.collect()
}

/// A server chooses these names, and an administrator pastes them into a shell.
fn quoted(path: &str) -> String {
    match path
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "/._-:@+".contains(c))
    {
        true => path.to_owned(),
        false => format!("'{}'", path.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The remedies for a unit on alpha that has written these files.
    fn remedies(files: &[&str], meta: &str) -> Vec<String> {
        let document = Element::parse(&format!(
            r#"<cib have-quorum="1"><configuration><nodes><node id="1" uname="alpha"/><node id="2" uname="beta"/></nodes><resources>
            <primitive id="shop" class="systemd" type="shop"><meta_attributes id="m"><nvpair id="l" name="local-files" value="{meta}"/></meta_attributes></primitive>
            <primitive id="disk" class="ocf" provider="systole" type="mirror">
              <instance_attributes id="i"><nvpair id="d" name="directory" value="/var/www/shop/uploads"/></instance_attributes></primitive>
            </resources></configuration><status><node_state id="1" uname="alpha" in_ccm="true" crmd="online" join="member" expected="member">
            <lrm id="1"><lrm_resources><lrm_resource id="shop" class="systemd" type="shop">
            <lrm_rsc_op id="shop_last_0" operation="start" call-id="1" rc-code="0" op-status="0" interval="0"/>
            </lrm_resource></lrm_resources></lrm></node_state></status></cib>"#
        ));
        let document = document.unwrap();
        let attributes = [(
            "alpha".into(),
            format!("{}shop", reads::WRITTEN),
            serde_json::json!(files).to_string(),
        )];
        let found = problems(&document, &View::of(&document, 0), &attributes, 0).into_iter();
        found
            .map(|it| it.next.split(';').next().unwrap().to_owned())
            .collect()
    }

    #[test]
    fn one_command_mends_all_that_a_service_would_leave_behind() {
        let files = [
            "/var/lib/shop/2027/orders.db",
            "/etc/shop/printers.conf",
            "/var/www/shop/plugins/new/x.php",
            "/srv/$(id)/x",
        ];
        let options = "--copy /etc/shop --replicate '/srv/$(id)' --replicate /var/lib/shop --replicate /var/www/shop/plugins";
        assert_eq!(
            remedies(&files, ""),
            [format!("systole service set shop {options} --from alpha")]
        );
    }

    #[test]
    fn what_is_mirrored_or_declared_local_is_no_problem() {
        assert_eq!(
            remedies(
                &["/var/www/shop/uploads/a.png", "/var/lib/shop/host-id"],
                "/var/lib/shop"
            ),
            [""; 0]
        );
    }
}
