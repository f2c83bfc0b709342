//! Answers the requests of local clients that this node can handle by itself, without forwarding them to the coordinator.

use crate::{command::Severity, entry::Entry, executor::evaluated, member::Local};
use protocol::{
    fencing::{FenceRecord, LeftOff},
    ids::NodeName,
    reports::{self, Reports},
    request::{PRIVATE, Request, Response},
    view::NodeView,
};

impl Local {
    /// Answers a request that only reads what every member knows, and a remote node does not.
    pub(crate) fn read(&self, request: &Request) -> Option<Response> {
        Some(match request {
            Request::FenceHistory { target } => {
                let records = self.facts.state.fencing_to_tell();
                let wanted = records.filter(|r| target.as_ref().is_none_or(|t| r.target == *t));
                let dated = wanted.map(|record| FenceRecord {
                    at_s: self
                        .facts
                        .clocks
                        .fencing_date_s(&record.intent, record.at_s),
                    ..self.facts.state.with_proof(record)
                });
                Response::FenceHistory(dated.collect())
            }
            Request::FencingPauses => {
                Response::FencingPauses(self.facts.state.pauses.events.iter().cloned().collect())
            }
            Request::History => Response::History(self.facts.state.history_of_cluster()),
            Request::LeftOff => Response::LeftOff(reports::parse_nodes_left_powered_off(
                &self.private_attributes(),
            )),
            Request::PrivateAttributes => {
                let mut all = self.private_attributes();
                reports::set_takeover_settings_attribute(
                    &mut all,
                    self.facts.me(),
                    self.unfenced_takeover_settings(),
                );
                Response::PrivateAttributes(all)
            }
            _ => return None,
        })
    }

    /// Builds the [`Reports`] that the tools show in the cluster status, mainly from the private node attributes that the members publish.
    pub(crate) fn reports(&self, view: &NodeView) -> Reports {
        let mut reports = Reports::from_private_attributes(view, &self.private_attributes());
        reports.rules.unfenced = self.unfenced_takeover_settings();
        reports
    }

    /// Publishes, as a node attribute, that this node's fencing daemon has failed to switch the fenced `node` on again. If `report` is
    /// `None`, the attribute is deleted.
    pub(crate) fn report_left_off(&mut self, node: &NodeName, report: Option<LeftOff>) {
        let (name, value) = reports::left_powered_off_attribute(node, report);
        self.set_attribute(&name, value);
    }

    pub(crate) fn private_attributes(&self) -> Vec<(NodeName, String, String)> {
        let of_node = |node: &NodeName| {
            let known = self.facts.status_of(node).map(|k| k.attributes.clone());
            let private = known.into_iter().flatten().filter_map(|(name, value)| {
                let name = name.strip_prefix(PRIVATE)?.to_owned();
                Some((node.clone(), name, value))
            });
            private.collect::<Vec<_>>()
        };
        self.facts.state.members.keys().flat_map(of_node).collect()
    }

    /// Logs the records of an entry, unless it is only replayed.
    pub(crate) fn log_records(&mut self, entry: &Entry) {
        for record in entry.records() {
            if self.facts.raft.has_started() && self.facts.dates().is_news(record.at_s) {
                self.out
                    .log(Severity::Info, format!("for the history: {record}"));
            }
        }
    }

    /// Answers an open request.
    pub(crate) fn finish(&mut self, id: u64, mut response: Response) {
        // On a remote node, the list of private attributes comes from the coordinator. The coordinator does not know this node's settings
        // for a takeover without fencing, so add them to the answer here.
        if let Response::PrivateAttributes(all) = &mut response {
            reports::set_takeover_settings_attribute(
                all,
                self.facts.me(),
                self.unfenced_takeover_settings(),
            );
        }
        if let Some(client) = self.requests.close(id) {
            self.out.reply(client, response);
        }
    }

    /// Sets an attribute of this node without involving the coordinator.
    pub(crate) fn set_own_attribute(&mut self, name: &str, value: Option<String>) {
        let value = evaluated(self.facts.own.status().attributes.get(name), value);
        self.set_attribute(name, value);
    }

    /// Grants an open request for an attribute of this node, if no coordinator answers any more. Returns whether it did.
    ///
    /// The caller may be a monitor, whose time-out can be shorter than the stall tolerance or a takeover.
    pub(crate) fn grants_own_attribute(&mut self, id: u64) -> bool {
        let open = self.requests.get(id);
        let Some(Request::Attribute { node, name, value }) = open else {
            return false;
        };
        // The lost coordinator may have had it carried out, and an increment must not count twice.
        let is_increment = evaluated(None, value.clone()) != *value;
        let expects_answer = self.facts.has_lease() && self.alone_state().is_none();
        if node != self.facts.me() || is_increment || expects_answer {
            return false;
        }
        let (name, value) = (name.clone(), value.clone());
        self.set_own_attribute(&name, value);
        self.finish(id, Response::Done);
        true
    }
}
