//! What a node says about its copy of a replicated service's data.
//!
//! Agents put a [`Report`] into a transient attribute of their node. The status, the metrics and the alerts show it. The cluster
//! uses it only to see when a held copy has received the primary's data.

use cib::Element;
use serde::{Deserialize, Serialize};
use std::fmt;

/// How the names of the attributes begin. The id of the primitive follows.
const PREFIX: &str = "#copy-";

/// A smaller lag comes and goes with every write, and each change of an attribute makes the scheduler run.
const LEAST_LAG_BYTES: u64 = 1 << 20;

/// The kind of the concern that a [`Report::problem`] becomes.
pub const CONCERN: &str = "copy";

/// Returns the name of the attribute with the report on a primitive's copy.
#[must_use]
pub fn attribute(primitive: &str) -> String {
    format!("{PREFIX}{primitive}")
}

/// The state of one copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// What it is doing.
    pub state: State,
    /// How far it is behind the primary, if that is known; see [`Self::with_lag`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_bytes: Option<u64>,
    /// How much of a new copy has arrived.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub percent: Option<u8>,
    /// How large and how full it is, if it has a volume of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub space: Option<Space>,
    /// When a comparison of all its data last found it equal to the primary, in seconds since the epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub equal_at_s: Option<i64>,
    /// It does not follow a primary now, but its running server has done so, and still has that data.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_followed: bool,
    /// What a person has to know or to mend. Its words stay the same for as long as it lasts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Advice>,
    /// What is not wrong, but worth knowing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<Advice>,
    /// What the instances of an agent tell each other.
    #[serde(skip_serializing_if = "serde_json::Value::is_null")]
    pub for_agents: serde_json::Value,
}

/// The volume of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Space {
    /// Its size.
    pub bytes: u64,
    /// How much of it is in use.
    pub used_percent: u8,
}

/// What a copy is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// It takes the writes.
    Primary,
    /// The primary acknowledges a write only once this copy has it.
    Synchronous,
    /// It receives the writes, but the primary does not wait for it.
    Asynchronous,
    /// It is on its way to following the primary.
    CatchingUp,
    /// It is being replaced with a new copy.
    Copying,
    /// It is going back to the point at which it parted from the primary.
    Rewinding,
    /// It has no primary to follow.
    Waiting,
    /// It does not receive the primary's writes.
    Disconnected,
    /// A later version has named the state.
    #[default]
    #[serde(other)]
    Unknown,
}

/// A situation, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advice {
    /// The situation, without a full stop.
    pub what: String,
    /// The next step.
    pub next: String,
}

impl Advice {
    /// Puts the two together.
    pub fn new(what: impl Into<String>, next: impl Into<String>) -> Self {
        Self {
            what: what.into(),
            next: next.into(),
        }
    }
}

impl State {
    /// Returns its name in JSON and in metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Synchronous => "synchronous",
            Self::Asynchronous => "asynchronous",
            Self::CatchingUp => "catching-up",
            Self::Copying => "copying",
            Self::Rewinding => "rewinding",
            Self::Waiting => "waiting",
            Self::Disconnected => "disconnected",
            Self::Unknown => "unknown",
        }
    }

    /// Returns `primary` or `standby`.
    #[must_use]
    pub fn role(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            _ => "standby",
        }
    }

    /// Whether the copy gets every write as it happens.
    #[must_use]
    pub fn is_current(self) -> bool {
        matches!(self, Self::Primary | Self::Synchronous | Self::Asynchronous)
    }
}

impl Report {
    /// Returns a report that says only this.
    #[must_use]
    pub fn of(state: State) -> Self {
        Self {
            state,
            ..Self::default()
        }
    }

    /// Sets the lag, rounded down to a power of two. Less than 1 MiB counts as none.
    #[must_use]
    pub fn with_lag(mut self, bytes: u64) -> Self {
        self.lag_bytes = Some(match bytes < LEAST_LAG_BYTES {
            true => 0,
            false => 1 << bytes.ilog2(),
        });
        self
    }

    /// Sets the problem.
    #[must_use]
    pub fn with_problem(mut self, problem: Advice) -> Self {
        self.problem = Some(problem);
        self
    }

    /// Reads an attribute. Returns the id of the primitive and its report, or `None` for any other attribute.
    #[must_use]
    pub fn read<'a>(name: &'a str, value: &str) -> Option<(&'a str, Self)> {
        let primitive = name.strip_prefix(PREFIX)?;
        Some((primitive, serde_json::from_str(value).ok()?))
    }

    /// Returns the value of the attribute.
    #[must_use]
    pub fn to_value(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// The role, the state and the lag in a few words.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.state {
            State::Primary => "primary",
            State::Synchronous => "standby, synchronous",
            State::Asynchronous => "standby, asynchronous",
            State::CatchingUp => "standby, catching up",
            State::Copying => "standby, getting a new copy",
            State::Rewinding => "standby, rewinding",
            State::Waiting => "standby, waiting for a primary",
            State::Disconnected => "standby, NOT REPLICATING",
            State::Unknown => "standby, in an unknown state",
        })?;
        if let Some(percent) = self.percent {
            write!(f, ", {percent} % done")?;
        }
        if let Some(space) = self.space {
            let (used, mebibytes) = (space.used_percent, space.bytes >> 20);
            write!(f, ", {used} % of {mebibytes} MiB used")?;
        }
        match self.lag_bytes {
            None => Ok(()),
            Some(0) => f.write_str(", lag under 1 MiB"),
            Some(bytes) => write!(f, ", lag over {} MiB", bytes >> 20),
        }
    }
}

/// Returns the node, the primitive and the report of each attribute in a document, or in a part of one with `<node_state>` elements.
pub fn all(document: &Element) -> impl Iterator<Item = (&str, &str, Report)> {
    let status = document.child("status").unwrap_or(document);
    status.children_named("node_state").flat_map(|state| {
        let sets = state.children_named("transient_attributes");
        sets.flat_map(Element::descendants).filter_map(|pair| {
            let (primitive, report) = Report::read(pair.attr("name")?, pair.attr("value")?)?;
            Some((state.attr("uname")?, primitive, report))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_changes_only_when_it_halves_or_doubles() {
        let shown = |bytes| Report::of(State::Asynchronous).with_lag(bytes).to_string();
        assert_eq!(shown(900_000), "standby, asynchronous, lag under 1 MiB");
        assert_eq!(shown(70 << 20), "standby, asynchronous, lag over 64 MiB");
        assert_eq!(shown(70 << 20), shown(120 << 20));
    }

    #[test]
    fn the_report_of_a_later_version_is_read() {
        let later = r#"{"state":"verifying","colour":"red","lag_bytes":0}"#;
        let (primitive, report) = Report::read(&attribute("db"), later)
            .map(|(primitive, report)| (primitive.to_owned(), report))
            .unwrap();
        assert_eq!((&*primitive, report.state), ("db", State::Unknown));
        assert_eq!(Report::read("master-db", later), None);
    }
}
