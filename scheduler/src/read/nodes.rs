//! Reads the nodes of the configuration, including remote nodes that are defined by resources.

use std::collections::BTreeMap;

use cib::{Element, options::cluster, value};

use crate::{
    model::{Cluster, Node, NodeIx, NodeKind},
    value::{document::section, nvpairs, rules::Context, score},
};

/// Reads `<nodes>`.
pub(crate) fn unpack(c: &mut Cluster) {
    let Some(nodes) = section(c.cib, "nodes") else {
        return;
    };
    for xml in nodes.children_named("node") {
        let (Some(id), Some(name)) = (xml.id(), xml.attr("uname").or_else(|| xml.id())) else {
            c.problem(format!("line {}: a node without id is ignored", xml.line()));
            continue;
        };
        let kind = match xml.attr("type") {
            Some("remote") => NodeKind::Remote,
            _ => NodeKind::Member,
        };
        let base = xml.attr("score").and_then(value::score).unwrap_or(0);
        let ix = create(c, id, name, kind, base);
        read_details(c, ix, xml);
    }
}

fn read_details(c: &mut Cluster, ix: NodeIx, xml: &Element) {
    let fencing_at_start = c.options.fencing && c.options.startup_fencing;
    // The entry of a remote node may be left over from a connection that is no longer configured.
    c.nodes[ix].unclean = fencing_at_start && c.nodes[ix].kind == NodeKind::Member;
    if score::is_true(xml.attr("maintenance")) {
        c.nodes[ix].maintenance = true;
    }
    let mut attrs = std::mem::take(&mut c.nodes[ix].attrs);
    let ctx = Context {
        now_s: c.now_s,
        ..Context::default()
    };
    nvpairs::unpack(
        &c.ids,
        xml,
        "instance_attributes",
        None,
        &ctx,
        &mut c.recheck,
        &mut attrs,
    );
    let mut utilization = BTreeMap::new();
    let ctx = Context {
        now_s: c.now_s,
        node: Some(&attrs),
        ..Context::default()
    };
    nvpairs::unpack(
        &c.ids,
        xml,
        "utilization",
        None,
        &ctx,
        &mut c.recheck,
        &mut utilization,
    );
    c.nodes[ix].utilization = numbers(&utilization);
    c.nodes[ix].attrs = attrs;
}

/// Converts utilization amounts to numbers; invalid ones count as 0.
pub(crate) fn numbers(texts: &BTreeMap<String, String>) -> BTreeMap<String, i64> {
    texts
        .iter()
        .map(|(name, text)| (name.clone(), value::integer(text).unwrap_or(0)))
        .collect()
}

/// Adds a node, or returns the existing one with that id.
pub(crate) fn create(c: &mut Cluster, id: &str, name: &str, kind: NodeKind, base: i32) -> NodeIx {
    if let Some(known) = c.node_ids.get(id) {
        return *known;
    }
    let mut attrs = BTreeMap::new();
    attrs.insert("#uname".to_owned(), name.to_owned());
    attrs.insert("#id".to_owned(), id.to_owned());
    let text = if kind == NodeKind::Remote {
        "remote"
    } else {
        "cluster"
    };
    attrs.insert("#kind".to_owned(), text.to_owned());
    if kind == NodeKind::Remote {
        c.have_remote = true;
    }
    let ix = c.nodes.add(Node {
        id: id.to_owned(),
        name: name.to_owned(),
        kind,
        score: base,
        attrs,
        unseen: true,
        probes: true,
        ..Node::default()
    });
    c.node_ids.insert(id.to_owned(), ix);
    c.node_names.insert(name, ix);
    ix
}

/// Adds the nodes defined by connection resources and containers.
pub(crate) fn unpack_remote(c: &mut Cluster) {
    let Some(resources) = section(c.cib, "resources") else {
        return;
    };
    let mut found = Vec::new();
    collect_remote(c, resources, &mut found);
    let fencing_at_start = c.options.fencing && c.options.startup_fencing;
    for (name, is_guest) in found {
        if !c.node_names.contains(&name) && !c.node_ids.contains_key(&name) {
            let ix = create(c, &name, &name, NodeKind::Remote, 0);
            // A guest node is up only while its container runs.
            c.nodes[ix].unclean = fencing_at_start && !is_guest;
            // Rules can refer to it by name only once it is in the status.
            c.nodes[ix].attrs.remove("#uname");
        } else if let Some(ix) = c.node_ids.get(&name).copied() {
            c.nodes[ix].kind = NodeKind::Remote;
            c.nodes[ix].unclean = fencing_at_start && !is_guest;
            c.have_remote = true;
        }
        if let Some(ix) = c.node_names.get(&name).copied().filter(|_| is_guest) {
            let attrs = &mut c.nodes[ix].attrs;
            attrs.insert("#kind".to_owned(), "container".to_owned());
        }
    }
}

/// Collects the names of remote nodes, and whether each is a guest node.
fn collect_remote(c: &Cluster, xml: &Element, found: &mut Vec<(String, bool)>) {
    for child in xml.children() {
        match child.name() {
            "primitive" => {
                if is_remote_primitive(child) {
                    found.extend(child.id().map(|id| (id.to_owned(), false)));
                } else if let Some(guest) = guest_name(c, child) {
                    found.push((guest, true));
                }
            }
            "group" | "clone" | "master" => collect_remote(c, child, found),
            _ => {}
        }
    }
}

/// Whether a primitive is the connection to a remote node of the same name.
pub(crate) fn is_remote_primitive(xml: &Element) -> bool {
    cib::remote::is_connection(xml)
}

/// Returns the name of the guest node in a container resource (`remote-node`).
pub(crate) fn guest_name(c: &Cluster, xml: &Element) -> Option<String> {
    cib::remote::guest_in(xml, |id| c.ids.find(id)).map(str::to_owned)
}

/// Adds the built-in node attributes that rules can refer to: cluster name, site name, and whether the node is the DC.
pub(crate) fn add_builtin_attributes(c: &mut Cluster) {
    let cluster_name = cluster::CLUSTER_NAME
        .text(&c.options.raw)
        .map(str::to_owned);
    for ix in c.nodes.indices() {
        let is_dc = c.nodes[ix].is_dc;
        let node = &mut c.nodes[ix];
        node.attrs.insert("#is_dc".to_owned(), is_dc.to_string());
        if let Some(name) = &cluster_name {
            node.attrs
                .entry("#cluster-name".to_owned())
                .or_insert_with(|| name.clone());
        }
        let site = node
            .attrs
            .get("site-name")
            .or(cluster_name.as_ref())
            .cloned();
        if let Some(site) = site {
            node.attrs.insert("#site-name".to_owned(), site);
        }
    }
}
