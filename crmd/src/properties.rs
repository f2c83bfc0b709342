//! Writes the cluster options that describe the software, which Hawk, pcs and agents read from the configuration.
//!
//! They are written once, when the cluster is created. Afterwards each new coordinator only corrects those that are there, so that
//! an ordinary failover does not change the configuration.

use crate::{events::Snapshot, local_server::Client};
use cib::{
    Element,
    options::{BOOTSTRAP as SET, cluster},
};
use protocol::{
    request::{CibChange, Request, Response},
    software::OF_COORDINATOR,
};

/// Runs as long as the daemon does. `new_cluster` is the name of the cluster if this daemon is creating it.
pub(crate) async fn keep(client: Client, raft_id: u64, mut new_cluster: Option<String>) {
    let (mut published, own) = (client.published.clone(), raft_id.to_string());
    let leads = |now: &Snapshot| now.document.attr("dc-uuid") == Some(&own);
    while published.wait_for(leads).await.is_ok() {
        let changes = match new_cluster.take() {
            Some(name) => vec![first(&name)],
            None => corrections(&client.document()),
        };
        for change in changes {
            if let Ok(Response::Refused(refusal)) = client.calls.call(request(&change), None).await
            {
                tracing::warn!("cannot write dc-version: {}", refusal.text);
            }
        }
        if published.wait_for(|now| !leads(now)).await.is_err() {
            return;
        }
    }
}

/// Returns the set for a new cluster.
fn first(name: &str) -> Element {
    let others = [
        (cluster::CLUSTER_NAME.name, name),
        (cluster::HAVE_WATCHDOG.name, cluster::HAVE_WATCHDOG.default),
    ];
    let pairs = OF_COORDINATOR.into_iter().chain(others);
    let pairs = pairs.map(|(name, value)| {
        Element::new("nvpair")
            .with_attr("id", format!("{SET}-{name}"))
            .with_attr("name", name)
            .with_attr("value", value)
    });
    let set = Element::new("cluster_property_set").with_attr("id", SET);
    pairs.fold(set, Element::with_child)
}

/// Returns the pairs that describe other software, with the right values.
fn corrections(document: &Element) -> Vec<Element> {
    let options = document
        .child("configuration")
        .and_then(|c| c.child("crm_config"));
    let corrected = |pair: &Element| {
        let (_, value) = OF_COORDINATOR
            .into_iter()
            .find(|(name, _)| pair.attr("name") == Some(name))?;
        (pair.attr("value") != Some(value)).then(|| pair.clone().with_attr("value", value))
    };
    let pairs = options.into_iter().flat_map(Element::descendants);
    pairs.filter_map(corrected).collect()
}

fn request(change: &Element) -> Request {
    Request::Cib(CibChange {
        action: "modify".to_owned(),
        section: Some("crm_config".to_owned()),
        xpath: None,
        xml: change.to_xml(),
        allow_create: change.id() == Some(SET),
        origin: "root/crmd".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::software::DC_VERSION;

    fn document(set: Element) -> Element {
        let options = Element::new("crm_config").with_child(set);
        Element::new("cib").with_child(Element::new("configuration").with_child(options))
    }

    #[test]
    fn a_failover_changes_nothing_unless_the_software_has_changed() {
        assert_eq!(corrections(&document(first("shop"))), []);
        assert_eq!(corrections(&cib::edit::empty_document()), []);
        let older = r#"<cluster_property_set id="o"><nvpair id="v" name="dc-version" value="2.1.5"/>
            <nvpair id="n" name="cluster-name" value="renamed"/></cluster_property_set>"#;
        let corrected = corrections(&document(Element::parse(older).unwrap()));
        let pairs: Vec<_> = corrected
            .iter()
            .map(|pair| (pair.id(), pair.attr("value")))
            .collect();
        assert_eq!(pairs, [(Some("v"), Some(DC_VERSION))]);
    }
}
