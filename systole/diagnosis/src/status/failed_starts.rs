//! Starts that have failed and were not made good. The cluster forgets them when they expire, but the flight recorder does not.

use super::{
    problems::{Problem, is_device, problem},
    prospects::Bar,
};
use crate::{checks, history, moves};
use cib::agents::{Agent, Capability};
use client::daemon::Daemon;
use protocol::record::RecordKind;
use recorder::{Deed, Occurrence, What, says_deleted, search::Query};
use scheduler::{base_name, view::View};

/// What the line of every failed operation in the record contains.
const FAILED: &str = r#""failure":{"#;

/// What a service's check returns once new starts on every node have not helped.
const FAILS_EVERYWHERE: i32 = 190;

/// The last start of a resource on a node, which has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FailedStart {
    resource: String,
    node: String,
    at_ms: i64,
    reason: String,
    /// It has since returned [`FAILS_EVERYWHERE`].
    has_failed_everywhere: bool,
}

/// Reads them from this node's record. Without a record, none is known.
pub(super) fn read(daemon: &mut Daemon) -> Vec<FailedStart> {
    let mut found = open(&history::recorded(&of_failures()));
    if let Some(query) = of_sequels(&found) {
        // A clean-up is in the cluster's memory before it is in the record.
        let mut events = history::requests(daemon);
        events.extend(history::recorded(&query));
        events.sort_by_key(|event| event.at_ms);
        found = open(&events);
    }
    found
}

fn of_failures() -> Query {
    Query {
        resources: vec![FAILED.to_owned()],
        ..Query::since(i64::MIN)
    }
}

/// The query for all that may have made these starts good. `None` if there are none.
fn of_sequels(starts: &[FailedStart]) -> Option<Query> {
    let mut query = Query::of_deeds();
    query.since_ms = starts.iter().map(|start| start.at_ms).min()?;
    let names = starts.iter().map(|it| base_name(&it.resource).to_owned());
    query.resources.extend(names);
    query.resources.sort();
    query.resources.dedup();
    Some(query)
}

/// The failed starts after which the resource has not run on that node, and was neither cleaned up nor deleted.
fn open(events: &[Occurrence]) -> Vec<FailedStart> {
    let mut open: Vec<FailedStart> = Vec::new();
    for event in events {
        match &event.what {
            What::Operation(done) => {
                let failure = done.failure.as_ref().filter(|_| done.name == "start");
                if failure.is_some() || done.failure.is_none() && done.role.is_some() {
                    open.retain(|it| it.resource != done.resource || it.node != event.by);
                }
                // The cause lies outside the nodes, so what has failed on one says nothing about that node.
                if done
                    .failure
                    .as_ref()
                    .is_some_and(|it| it.rc == Some(FAILS_EVERYWHERE))
                {
                    let same = open.iter_mut().filter(|it| it.resource == done.resource);
                    same.for_each(|it| it.has_failed_everywhere = true);
                }
                open.extend(failure.map(|failure| FailedStart {
                    resource: done.resource.clone(),
                    node: event.by.clone(),
                    at_ms: event.at_ms,
                    has_failed_everywhere: false,
                    reason: match (failure.rc, failure.reason.as_str()) {
                        (Some(rc), "") => format!("exit code {rc}"),
                        (Some(rc), reason) => format!("exit code {rc}, '{reason}'"),
                        (None, "") => "no exit code".to_owned(),
                        (None, reason) => reason.to_owned(),
                    },
                }));
            }
            What::Request(record) if record.kind == RecordKind::Configured => open.retain(|it| {
                let mut details = record.what.iter();
                !details.any(|detail| says_deleted(detail, base_name(&it.resource)))
            }),
            What::Request(record) => {
                if let Some(Deed::Cleanup { resource, node, .. }) = Deed::of(record) {
                    open.retain(|it| !it.is_among(resource.as_deref(), node.as_deref()));
                }
            }
            _ => {}
        }
    }
    open
}

impl FailedStart {
    /// `None` stands for all resources, or all nodes.
    pub(super) fn is_among(&self, resource: Option<&str>, node: Option<&str>) -> bool {
        resource.is_none_or(|id| id == self.resource || id == base_name(&self.resource))
            && node.is_none_or(|node| node == self.node)
    }

    /// Whether it still matters, and the document no longer tells of it. Fence devices are judged by their answers.
    fn is_forgotten(&self, view: &View) -> bool {
        let is_there = |at| view.nodes.get(at).is_some_and(|n| n.name == self.node);
        let parts = view.resources.indexed().filter(|(at, r)| {
            base_name(&r.id) == base_name(&self.resource)
                && moves::constrained_id(view, *at) == self.resource
        });
        let parts = Vec::from_iter(parts);
        view.nodes.iter().any(|node| node.name == self.node)
            && parts.iter().any(|(_, r)| !r.removed && !is_device(r))
            && !(self.has_failed_everywhere
                && parts
                    .iter()
                    .any(|(_, r)| Agent::named(&r.agent).has(Capability::AsksAsClient)))
            && !parts.iter().any(|(at, r)| {
                let mut failures = view.failures.iter();
                r.running_on.iter().copied().any(is_there)
                    || failures.any(|f| f.resource == *at && f.task == "start" && is_there(f.node))
            })
    }

    /// Whether it is the start of a check that still fails, which has a problem of its own.
    pub(super) fn is_of_failing_check(&self, view: &View) -> bool {
        let mut parts = view.resources.iter();
        parts.any(|it| it.name == self.resource && checks::keeps_failing(view, it))
    }

    /// No forecast counts on the node for this resource.
    pub(super) fn bar(&self) -> Bar {
        let reason = transport::log::one_line(&self.reason, usize::MAX);
        Bar {
            resource: self.resource.clone(),
            node: self.node.clone(),
            cause: format!("its last start there has failed ({reason})"),
        }
    }

    pub(super) fn problem(&self) -> Problem {
        let Self { resource, node, .. } = self;
        problem(
            format!(
                "{resource} failed to start on {node} ({}, {}) and has not run there since: {node} may be unable to take it over.",
                transport::log::one_line(&self.reason, usize::MAX),
                scheduler::show_moment(self.at_ms.div_euclid(1_000))
            ),
            format!(
                "fix the cause on {node} (systole history {resource} shows the agent's output), then: systole service cleanup \
                 {resource} --node {node}"
            ),
        )
    }
}

/// Those of the starts that only the record tells of.
pub(super) fn forgotten(mut starts: Vec<FailedStart>, view: &View) -> Vec<FailedStart> {
    starts.retain(|start| start.is_forgotten(view));
    starts
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use protocol::record::Record;
    use recorder::event::{Failure, Operation, Role};

    fn event(by: &str, what: What) -> Occurrence {
        let (at_ms, by) = (0, by.to_owned());
        Occurrence::from_words(at_ms, by, what)
    }

    fn operation(name: &str, node: &str, fails: bool) -> Occurrence {
        let failure = Failure {
            rc: Some(1),
            reason: "bad file".to_owned(),
            output: Vec::new(),
        };
        let operation = Operation {
            resource: "web".to_owned(),
            name: name.to_owned(),
            took_ms: 0,
            transition: None,
            role: (name == "start" && !fails).then_some(Role::Started),
            last_good_ms: None,
            failure: fails.then(|| Box::new(failure)),
        };
        event(node, What::Operation(operation))
    }

    fn request(kind: RecordKind, what: &[String]) -> Occurrence {
        let record = Record::new(0, "root/crm", &"alpha".into(), kind, what);
        event("", What::Request(record))
    }

    /// Failed starts of `web` on these nodes.
    pub(in crate::status) fn on(nodes: &[&str]) -> Vec<FailedStart> {
        let starts = nodes.iter().map(|node| operation("start", node, true));
        open(&Vec::from_iter(starts))
    }

    #[test]
    fn a_failed_start_is_remembered_until_it_is_made_good() {
        let stays = |next| open(&[operation("start", "beta", true), next]).len() == 1;
        let cleanup = |kind, resource: Option<&str>, node: Option<&str>| {
            let deed = Deed::Cleanup {
                failed_only: true,
                resource: resource.map(str::to_owned),
                node: node.map(str::to_owned),
            };
            request(kind, &deed.lines())
        };
        let change = |what: &str| request(RecordKind::Configured, &[what.to_owned()]);
        assert!(stays(operation("stop", "beta", false)));
        assert!(stays(operation("probe", "beta", false)));
        assert!(stays(operation("start", "beta", true)));
        assert!(stays(operation("start", "alpha", false)));
        assert!(stays(cleanup(RecordKind::Done, Some("db"), None)));
        assert!(stays(cleanup(RecordKind::Done, None, Some("alpha"))));
        assert!(stays(cleanup(RecordKind::Refused, None, None)));
        assert!(stays(change("db deleted")));
        assert!(!stays(operation("start", "beta", false)));
        assert!(!stays(cleanup(RecordKind::Done, Some("web"), Some("beta"))));
        assert!(!stays(cleanup(RecordKind::Done, None, None)));
        assert!(!stays(change("web deleted")));
    }

    #[test]
    fn the_search_finds_only_operations_that_have_failed() {
        let is_found = |fails| {
            let line = serde_json::to_string(&operation("start", "beta", fails).what);
            line.unwrap().contains(FAILED)
        };
        assert!(is_found(true) && !is_found(false));
    }
}
