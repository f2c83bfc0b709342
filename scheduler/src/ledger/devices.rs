//! Digests of the unfencing devices, stored with a node when it is fenced or unfenced.

use crate::{
    ledger::params,
    model::{Cluster, NodeIx},
    value::digest,
};

/// Digests of all devices that provide unfencing, as configured for one node: with all parameters, and without secrets.
pub(crate) struct Digests {
    pub(crate) all: String,
    pub(crate) secure: String,
    /// The devices were configured differently when the node was unfenced.
    pub(crate) changed: bool,
}

/// Calculates the digests that are passed with the fencing of a node, so that they are stored with the node.
pub(crate) fn digests(c: &mut Cluster, node: NodeIx) -> Digests {
    let known = |name: &str| c.nodes[node].attrs.get(name).cloned();
    let (known_all, known_secure) = (known("#digests-all"), known("#digests-secure"));
    let version = c.cib.attr("crm_feature_set");
    let old = version.is_some_and(digest::older_than_3_16);
    let mut digests = Digests {
        all: String::new(),
        secure: String::new(),
        changed: false,
    };
    for rsc in c.rscs.indices().rev() {
        if !c.rscs[rsc].traits.provides_unfencing {
            continue;
        }
        let params = params::params(c, rsc, Some(node));
        let params = params.iter().filter(|(name, _)| !digest::is_meta(name));
        let params: Vec<(&str, &str)> = params.map(|(n, v)| (n.as_str(), v.as_str())).collect();
        let public = params.iter().copied();
        let public = public.filter(|(name, _)| {
            let is_secret = ["passwd", "password"].contains(name);
            !(is_secret || old && digest::is_for_cluster(name))
        });
        let r = &c.rscs[rsc];
        let labelled = |digest: String| format!("{}:{}:{digest}", r.id, r.agent);
        let all = labelled(digest::of_parameters(params.iter().copied()));
        let secure = labelled(digest::of_parameters(public));
        let same =
            |known: &Option<String>, now: &str| known.as_ref().is_some_and(|k| k.contains(now));
        // Without a recorded digest there is nothing to compare with.
        digests.changed |=
            known_all.is_some() && !same(&known_all, &all) && !same(&known_secure, &secure);
        digests.all += &format!("{all},");
        digests.secure += &format!("{secure},");
    }
    digests
}
