//! Parameters passed to agents.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    model::{Cluster, NodeIx, RscIx, replicas::replica_of},
    value::{nvpairs, rules::Context},
};

/// Returns the parameters of a resource on a node.
pub(crate) fn params(
    c: &mut Cluster,
    ix: RscIx,
    node: Option<NodeIx>,
) -> Arc<BTreeMap<String, String>> {
    if let Some(known) = &c.rscs[ix].params {
        return known.clone();
    }
    let mut out = BTreeMap::new();
    if let Some(xml) = c.rscs[ix].xml.clone() {
        let ctx = Context {
            now_s: c.now_s,
            node: node.map(|n| &c.nodes[n].attrs),
            ..Context::default()
        };
        nvpairs::unpack(
            &c.ids,
            &xml,
            "instance_attributes",
            None,
            &ctx,
            &mut c.recheck,
            &mut out,
        );
    }
    if let Some(parent) = c.rscs[ix].parent {
        let inherited = params(c, parent, node);
        for (name, value) in inherited.iter() {
            out.entry(name.clone()).or_insert_with(|| value.clone());
        }
    }
    let out = Arc::new(out);
    let parent_by_rule = c.rscs[ix]
        .parent
        .is_some_and(|p| c.rscs[p].traits.params_by_rule);
    if !c.rscs[ix].traits.params_by_rule && !parent_by_rule {
        c.rscs[ix].params = Some(out.clone());
    }
    out
}

/// Whether a connection's address is `#uname`, which stands for the name of the container's host.
pub(crate) fn needs_remote_name(c: &mut Cluster, rsc: RscIx) -> bool {
    let bundled = replica_of(c, rsc).is_some_and(|r| r.remote == Some(rsc));
    bundled
        && params(c, rsc, None)
            .get("addr")
            .is_some_and(|addr| addr == "#uname")
}
