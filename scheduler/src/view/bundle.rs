//! The details of bundles in a view.

use super::ResourceIndex;
use crate::{
    model::{self, Cluster, RscIx},
    view::{Bundle, Replica},
};

/// Reads the replicas of a bundle with all their parts.
pub(crate) fn read(c: &Cluster, rsc: RscIx) -> Option<Bundle> {
    let settings = c.rscs[rsc].bundle.as_deref()?;
    let xml = c.rscs[rsc].xml.as_ref();
    let engine = xml.and_then(|x| x.children().find(|e| e.attr("image").is_some()));
    let replicas = settings.replicas.iter().enumerate();
    Some(Bundle {
        engine: engine.map_or("", |e| e.name()).to_owned(),
        image: engine
            .and_then(|e| e.attr("image"))
            .unwrap_or_default()
            .to_owned(),
        replicas: replicas.map(|(n, r)| replica(n, r)).collect(),
    })
}

fn replica(number: usize, r: &model::Replica) -> Replica {
    Replica {
        number,
        address: r.address.clone(),
        ip: r.ip.map(ResourceIndex::from),
        child: r.child.map(ResourceIndex::from),
        container: r.container.into(),
        remote: r.remote.map(ResourceIndex::from),
    }
}
