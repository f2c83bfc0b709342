//! The two logs of a lab, with one JSON object per line: what the lab did (`events.jsonl`) and what audited agents did
//! (`shared/audit/events`).

use crate::{
    clock::Moment,
    error::{LabError, While},
};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, OpenOptions},
    io::{self, Write},
    path::Path,
};

/// One line of either log.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Time of the event.
    #[serde(flatten)]
    pub at: Moment,
    /// Kind of event: `boot`, `crash`, `silence`, `fence-request`, `fence-done`, `cut`, `heal`; `start`, `started`, `stop`,
    /// `stopped`, `double`, `monitor-failed`.
    pub event: String,
    /// The node.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub node: String,
    /// Which boot of the node, counted from 1.
    #[serde(default)]
    pub life: u64,
    /// The resource.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub resource: String,
    /// Process id of the service inside the node.
    #[serde(default)]
    pub pid: u32,
    /// Details for people.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
}

impl Event {
    /// Creates an event with the current time.
    pub fn now(event: &str) -> Self {
        Self {
            at: Moment::now(),
            event: event.to_owned(),
            ..Self::default()
        }
    }

    /// Sets the node.
    pub fn node(mut self, node: &str, life: u64) -> Self {
        self.node = node.to_owned();
        self.life = life;
        self
    }

    /// Sets the details.
    pub(crate) fn detail(mut self, detail: impl Into<String>) -> Self {
        self.detail = detail.into();
        self
    }

    /// Appends the event to a log in a single write, so that lines of several writers never mix.
    pub(crate) fn append(&self, log: &Path) -> io::Result<()> {
        let mut line = serde_json::to_vec(self)?;
        line.push(b'\n');
        OpenOptions::new()
            .append(true)
            .create(true)
            .open(log)?
            .write_all(&line)
    }
}

/// Returns all events of a log in chronological order. A log that does not exist is empty.
pub(crate) fn read(log: &Path) -> Result<Vec<Event>, LabError> {
    let text = match fs::read_to_string(log) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        other => other.during(|| format!("read {}", log.display()))?,
    };
    let mut events = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let event: Event = serde_json::from_str(line)
            .map_err(io::Error::from)
            .during(|| format!("{}:{}", log.display(), number + 1))?;
        events.push(event);
    }
    events.sort_by(|a, b| a.at.boottime_ms.total_cmp(&b.at.boottime_ms));
    Ok(events)
}
