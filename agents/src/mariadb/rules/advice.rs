//! What the instances tell each other, and the words for a database that has no primary.

use protocol::copies::{Advice, Report};
use replication::Record;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the instances tell each other in their reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Hints {
    /// The port of a server that runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) port: Option<u16>,
    /// Of a primary: the events that are switched off, each as its database and its name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) disabled_events: Vec<(String, String)>,
    /// Of an acknowledger: the serial of a record at which the replica has stopped acknowledging. It changes the record before it
    /// acknowledges again, so this hint cannot outlive its truth.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) departed_at: Option<u64>,
    /// Of a copy without a primary: it can be promoted, or may turn out to be when its server has started.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_candidate: bool,
    /// Of a copy without a primary that is no candidate: how recent its data is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) data: Option<Recency>,
}

/// Orders copies by how recent their data is. The fields are in the order of their weight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Recency {
    /// The lineage and the timeline of the last primary that the copy has been or has followed.
    pub(crate) primary: (u64, u32),
    pub(crate) was_primary: bool,
    pub(crate) transactions: u64,
}

impl Hints {
    pub(crate) fn of(report: &Report) -> Self {
        serde_json::from_value(report.for_agents.clone()).unwrap_or_default()
    }
}

/// `present`: what the instances that run have said. Returns nothing if one of them can be promoted.
pub(crate) fn without_primary(
    service: &str,
    record: Option<&Record>,
    present: &BTreeMap<String, Hints>,
) -> Option<Advice> {
    if present.values().any(|hints| hints.is_candidate) {
        return None;
    }
    let (why, remedy) = match record {
        Some(record) => cause(service, record, present),
        None => (
            "nobody has chosen the copy that counts".to_owned(),
            "look at the data on every node".to_owned(),
        ),
    };
    let copies = present.iter().rev();
    let copies = copies.filter_map(|(node, hints)| Some((hints.data?, node)));
    Some(match copies.max_by_key(|(recency, _)| *recency) {
        None => Advice::new(
            format!("{service} has no primary: {why}, and no running node has a database"),
            remedy,
        ),
        Some((_, node)) => Advice::new(
            format!(
                "{service} has no primary: {why}. Of the copies at hand, {node} has the newest"
            ),
            format!(
                "{remedy}. To go on with the data of {node}, and LOSE any later commits: systole service promote {service} {node}"
            ),
        ),
    })
}

fn cause(service: &str, record: &Record, present: &BTreeMap<String, Hints>) -> (String, String) {
    let witnesses = record.acknowledgers.iter();
    let witnesses = witnesses.filter(|_| !record.standbys.is_empty());
    let useful = [&record.primary].into_iter().chain(witnesses);
    let absent = useful.filter(|node| !present.contains_key(*node));
    let absent = Vec::from_iter(absent.map(String::as_str)).join(" or ");
    match absent.is_empty() {
        true => (
            "no copy that had every acknowledged commit can be used".to_owned(),
            format!(
                "see the server's log on {0}, and put the data back on {0} if it is gone",
                record.primary
            ),
        ),
        false => (
            format!("some acknowledged commits may be only on {absent}"),
            format!("let {service} run on {absent} again"),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated::tests::{nodes, record};

    #[test]
    fn the_advice_names_the_nodes_that_would_help_and_the_newest_copy() {
        let copy = |transactions| Hints {
            data: Some(Recency {
                transactions,
                ..Recency::default()
            }),
            ..Hints::default()
        };
        let record = Record {
            acknowledgers: nodes("b c"),
            ..record()
        };
        let mut present = BTreeMap::from([("b".to_owned(), copy(9)), ("d".to_owned(), copy(5))]);
        let advice = without_primary("db", Some(&record), &present).unwrap();
        assert!(advice.what.contains("only on a or c"), "{advice:?}");
        assert!(advice.next.ends_with("service promote db b"), "{advice:?}");
        present.get_mut("b").unwrap().is_candidate = true;
        assert_eq!(without_primary("db", Some(&record), &present), None);
    }
}
