//! What the agent of a route reads from the cluster and writes to it. Without a cluster, nothing is known and nothing is noted.

use crate::{call::Call, cluster::Cluster, outlook};
use cib::{
    Element,
    routes::{FOLLOWED, RECORD, Record, SHORTAGE, Shortage},
};
use client::time;
use scheduler::view::View;
use std::time::Duration;

pub(super) struct Notes {
    cluster: Option<Cluster>,
    id: String,
    address: String,
    /// Only such a route has a record.
    is_followed: bool,
}

impl Notes {
    pub(super) fn read(call: &Call, address: &str) -> Self {
        let mut cluster = Cluster::connect(call).ok();
        Self {
            is_followed: cluster.as_mut().is_some_and(|it| it.has_meta(FOLLOWED)),
            id: call.id.clone(),
            address: address.to_owned(),
            cluster,
        }
    }

    pub(super) fn is_followed(&self) -> bool {
        self.is_followed
    }

    pub(super) fn me(&self) -> &str {
        self.cluster.as_ref().map_or("", |it| &it.me)
    }

    pub(super) fn record(&self) -> Record {
        let cluster = self.cluster.as_ref().filter(|_| self.is_followed);
        let stored = cluster.and_then(|it| it.property(&self.property()));
        let stored = stored
            .map(Record::read)
            .filter(|it| it.address == self.address);
        stored.unwrap_or_else(|| Record::of(&self.address))
    }

    /// Notes that this node is about to have the address routed to itself.
    pub(super) fn claim(&mut self) {
        let mut record = self.record();
        record.order = Some((self.me().to_owned(), time::now_s()));
        self.write(&record);
    }

    /// Notes that the address leads here. If an order `is_open`, the record keeps its doubt, and monitors keep asking.
    pub(super) fn confirm(&mut self, server: &str, took: Option<Duration>, is_open: bool) {
        let mut record = self.record();
        (record.node, record.server) = (Some(self.me().to_owned()), Some(server.to_owned()));
        record.order = record.order.filter(|_| is_open);
        record.took_s = took.map(|it| it.as_secs().max(1)).or(record.took_s);
        self.write(&record);
    }

    pub(super) fn write(&mut self, record: &Record) {
        let (name, value) = (self.property(), record.to_string());
        let Some(cluster) = self.cluster.as_mut().filter(|_| self.is_followed) else {
            return;
        };
        if cluster.property(&name) != Some(&value) && cluster.swap_property(&name, &value).is_err()
        {
            // Somebody else has written it, or the daemon has restarted.
            let _ = cluster.swap_property(&name, &value);
        }
    }

    /// Tells the status what this node is short of.
    pub(super) fn tell(&mut self, shortage: Option<Shortage>) {
        let (name, value) = (
            format!("{}{SHORTAGE}", self.id),
            shortage.map(|it| it.to_string()),
        );
        if let Some(cluster) = &mut self.cluster {
            let _ = cluster
                .refresh()
                .and_then(|()| cluster.set(&name, value.as_deref()));
        }
    }

    /// Whether one of these nodes is down, or any node if none is named.
    pub(super) fn has_lost(&mut self, nodes: &[&str]) -> bool {
        let is_meant = |name: &str| nodes.is_empty() || nodes.contains(&name);
        let view = self.view();
        view.is_some_and(|view| view.nodes.iter().any(|it| !it.online && is_meant(&it.name)))
    }

    pub(super) fn runs_somewhere(&mut self) -> bool {
        let Some(view) = self.view() else {
            return false;
        };
        let route = view.find(&self.id).and_then(|at| view.resources.get(at));
        route.is_some_and(|it| !it.running_on.is_empty())
    }

    /// Whether the cluster would start the route on the node in this record, if that is another one, once this start has ended.
    pub(super) fn would_return(&mut self, record: &Record) -> bool {
        let home = record.home().filter(|node| *node != self.me());
        let (Some(home), Some(mut document)) = (home, home.and_then(|_| self.document())) else {
            return false;
        };
        let options = document
            .child_or_insert("configuration")
            .child_or_insert("crm_config");
        let mut waiting = Vec::new();
        for pair in options.children_mut().flat_map(Element::children_mut) {
            let Some(id) = pair.attr("name").and_then(|it| it.strip_suffix(RECORD)) else {
                continue;
            };
            let mut other = Record::read(pair.attr("value").unwrap_or_default());
            // The starts of the other routes on this node would wait for this one in the same way.
            if id == self.id || other.order.take_if(|it| it.0 == self.me()).is_some() {
                let value = if id == self.id { record } else { &other }.to_string();
                waiting.push(id.to_owned());
                pair.set_attr("value", value);
            }
        }
        for id in waiting {
            outlook::forget(document.child_or_insert("status"), &id);
        }
        outlook::would_start(document, &self.id, home)
    }

    fn view(&mut self) -> Option<View> {
        Some(View::of_status(&self.document()?, time::now_s()))
    }

    fn document(&mut self) -> Option<Element> {
        self.cluster.as_mut()?.document().ok()
    }

    fn property(&self) -> String {
        format!("{}{RECORD}", self.id)
    }
}
