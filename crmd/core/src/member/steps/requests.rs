//! Answers the requests that this node can answer without a coordinator.

use crate::{
    command::Severity,
    executor::evaluated,
    ids::NodeName,
    member::Local,
    request::PRIVATE,
    v2::{Entry, FenceRecord, LeftOff, Request, Response},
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
            Request::LeftOff => Response::LeftOff(LeftOff::among(&self.private_attributes())),
            Request::PrivateAttributes => Response::PrivateAttributes(self.private_attributes()),
            _ => return None,
        })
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
    pub(crate) fn finish(&mut self, id: u64, response: Response) {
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
