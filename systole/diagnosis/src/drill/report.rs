//! The JSON report of a drill. A lab and a running cluster write it, and `systole availability` reads it.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Number, Value, json};
use std::collections::BTreeMap;

/// What every report has. Each kind of drill adds fields of its own.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    /// The name of the drill.
    pub drill: String,
    /// The fault that it has caused, in words.
    pub label: String,
    /// Whether every expectation held.
    pub ok: bool,
    /// The runs, in their order.
    pub runs: Vec<Run>,
    #[serde(flatten)]
    further: Map<String, Value>,
}

impl Report {
    /// Returns a report without further fields.
    pub fn new(drill: &str, label: &str, ok: bool, runs: Vec<Run>) -> Self {
        Self {
            drill: drill.to_owned(),
            label: label.to_owned(),
            ok,
            runs,
            further: Map::new(),
        }
    }

    /// Adds a field.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Serialize) -> Self {
        self.further.insert(name.to_owned(), json!(value));
        self
    }
}

/// One run of a drill. A lab measures fractions of a millisecond and a running cluster whole ones, and each is written so.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Run {
    downtime_per_resource_ms: BTreeMap<String, Number>,
    /// The longest that a probe went without an answer. A lab has no probes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    clients_waited_ms: Option<Number>,
    #[serde(flatten)]
    further: Map<String, Value>,
}

impl Run {
    /// Returns a run in a lab, from how long each resource was down.
    pub fn in_lab(downtime_ms: &BTreeMap<String, f64>) -> Self {
        Self::new(downtime_ms, Number::from_f64, None)
    }

    /// Returns a run on a running cluster, from how long each resource was down and the longest wait of a probe.
    pub fn live(downtime_ms: &BTreeMap<String, i64>, clients_waited_ms: i64) -> Self {
        Self::new(
            downtime_ms,
            |ms| Some(ms.into()),
            Some(clients_waited_ms.into()),
        )
    }

    fn new<T: Copy>(
        downtime_ms: &BTreeMap<String, T>,
        number: fn(T) -> Option<Number>,
        clients_waited_ms: Option<Number>,
    ) -> Self {
        let numbers = downtime_ms
            .iter()
            .filter_map(|(resource, ms)| Some((resource.clone(), number(*ms)?)));
        Self {
            downtime_per_resource_ms: numbers.collect(),
            clients_waited_ms,
            further: Map::new(),
        }
    }

    /// Adds a field.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Serialize) -> Self {
        self.further.insert(name.to_owned(), json!(value));
        self
    }

    /// Returns the expectations that did not hold.
    pub fn failures(&self) -> impl Iterator<Item = &str> {
        let all = self.further.get("broken").and_then(Value::as_array);
        all.into_iter().flatten().filter_map(Value::as_str)
    }

    /// Returns the longest time for which a resource was down or a probe got no answer.
    pub fn longest_outage_ms(&self) -> i64 {
        let outages_ms = self.downtime_per_resource_ms.values();
        let outages_ms = outages_ms.chain(&self.clients_waited_ms);
        let longest_ms = outages_ms.filter_map(Number::as_f64).fold(0.0, f64::max);
        longest_ms.round() as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_either_kind_of_drill_writes_is_read_again() {
        let in_lab = Run::in_lab(&[("web".to_owned(), 80.6)].into()).with("node", "alpha");
        let live = Run::live(&[("web".to_owned(), 70)].into(), 90);
        let report = Report::new("move", "a move", true, vec![in_lab, live]).with("live", true);
        let text = json!(report).to_string();
        assert_eq!(
            text,
            r#"{"drill":"move","label":"a move","live":true,"ok":true,"runs":[{"downtime_per_resource_ms":{"web":80.6},"node":"alpha"},{"clients_waited_ms":90,"downtime_per_resource_ms":{"web":70}}]}"#
        );
        let read: Report = serde_json::from_str(&text).unwrap();
        assert_eq!(
            Vec::from_iter(read.runs.iter().map(Run::longest_outage_ms)),
            [81, 90]
        );
    }
}
