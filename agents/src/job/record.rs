//! Keeps the last run of a job in a cluster property, so that the job's next node knows whether a run is still to be made.
//!
//! The record is written once, at the end of a run. So a run that was interrupted looks like one that was missed, and is made up in the
//! same way. Without a record, nothing is made up. No operation ever fails because of the record.

use crate::{call::Call, cluster::Cluster};
use cib::{notes::OF_JOB, value::INFINITY};
use client::time::now_s;
use protocol::level::Level;
use scheduler::view::{NodeKind, Resource, View};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A job that runs this often gets no record. It would flood the log, and its next run comes soon anyway.
const FREQUENT_S: i64 = 60;

/// The value of a record, as in `until=1800000000 failed-on=alpha`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Last {
    /// All times of the job up to this one have been dealt with. It is in seconds since the epoch.
    pub(crate) until_s: i64,
    failed_on: Option<String>,
}

/// A run that has ended.
pub(crate) struct Run {
    pub(crate) began_s: i64,
    /// As in [`Last`].
    pub(crate) until_s: i64,
    /// The first time after its beginning.
    pub(crate) next_s: i64,
    pub(crate) has_failed: bool,
}

/// What the node that has the job knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Memory {
    pub(crate) last: Last,
    is_frequent: bool,
    /// The cluster has what it should have: this record, or none for a frequent job.
    is_stored: bool,
}

impl Last {
    fn read(text: &str) -> Option<Self> {
        let field = |name| text.split(' ').find_map(|it| it.strip_prefix(name));
        Some(Self {
            until_s: field("until=")?
                .parse()
                .ok()
                .filter(|it| (0..1 << 40).contains(it))?,
            failed_on: field("failed-on=").map(str::to_owned),
        })
    }

    /// Returns what a monitor says if the last run has failed. The run's own words stay out of the record, because they may be secret.
    pub(crate) fn failure(&self) -> Option<String> {
        let node = self.failed_on.as_ref()?;
        Some(format!("the last run has failed on {node}"))
    }
}

impl fmt::Display for Last {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "until={}", self.until_s)?;
        let mut nodes = self.failed_on.iter();
        nodes.try_for_each(|node| write!(f, " failed-on={node}"))
    }
}

impl Memory {
    /// Reads the record of a job that starts on this node. A job without one begins at `now_s`.
    pub(crate) fn take_over(call: &Call, now_s: i64) -> Self {
        let record = Record::open(call).inspect_err(|text| eprintln!("{text}"));
        let last = record.ok().and_then(|it| it.last());
        Self {
            is_frequent: false,
            is_stored: last.is_some(),
            last: last.unwrap_or(Last {
                until_s: now_s,
                failed_on: None,
            }),
        }
    }

    pub(crate) fn note(&mut self, call: &Call, run: &Run) {
        let is_frequent = run.next_s - run.began_s <= FREQUENT_S;
        self.is_stored &= self.is_frequent && is_frequent;
        self.is_frequent = is_frequent;
        let node = || call.meta("on_node").unwrap_or("its node").to_owned();
        self.last = Last {
            until_s: run.until_s,
            failed_on: run.has_failed.then(node),
        };
    }

    /// Brings the cluster's record up to date. After an error, the next call tries again.
    pub(crate) fn store(&mut self, call: &Call) {
        if !self.is_stored {
            let stored = Record::open(call).and_then(|mut it| it.set(self.wanted()));
            self.is_stored = stored.inspect_err(|text| eprintln!("{text}")).is_ok();
        }
    }

    /// Leaves the record as the job's next start needs it. The times during a deliberate stop are not made up.
    pub(crate) fn hand_over(&self, call: &Call) {
        let stored = Record::open(call).and_then(|mut record| {
            let wanted = self.wanted().filter(|_| !record.is_stopped_on_purpose);
            record.set(wanted)
        });
        stored.unwrap_or_else(|text| eprintln!("{text}"));
    }

    fn wanted(&self) -> Option<&Last> {
        (!self.is_frequent).then_some(&self.last)
    }
}

/// The cluster's record of one job.
struct Record {
    cluster: Cluster,
    name: String,
    /// Every node that may get the job would keep the record up to date. An outdated one would have a run repeated.
    is_kept: bool,
    is_stopped_on_purpose: bool,
}

impl Record {
    fn open(call: &Call) -> Result<Self, String> {
        let mut cluster = Cluster::connect(call)?;
        let view = View::of(&cluster.document()?, now_s());
        let at = view.find(&call.id);
        let job = at.and_then(|at| view.resources.get(at));
        let top = at.map(|at| view.top_of(at));
        let is_banned = |node| {
            let mut bans = view.bans.iter().filter(|it| it.node == node);
            bans.any(|it| it.score <= -INFINITY && Some(view.top_of(it.resource)) == top)
        };
        let mut nodes = view.nodes.indices();
        let stays_on_members =
            nodes.all(|at| view.nodes[at].kind == NodeKind::Member || is_banned(at));
        let mut online = view.nodes.iter().filter(|it| it.online);
        Ok(Self {
            is_kept: job.is_some()
                && call.meta("clone").is_none()
                && stays_on_members
                && cluster.feature_level() >= Some(Level::JOB_RECORDS.number()),
            is_stopped_on_purpose: job.is_none_or(is_switched_off) || online.all(|it| it.shutdown),
            name: format!("{}{OF_JOB}", call.id),
            cluster,
        })
    }

    fn last(&self) -> Option<Last> {
        let text = self.cluster.property(&self.name).filter(|_| self.is_kept);
        Last::read(text?)
    }

    fn set(&mut self, last: Option<&Last>) -> Result<(), String> {
        let wanted = last.filter(|_| self.is_kept).map(Last::to_string);
        match wanted.as_deref() {
            same if same == self.cluster.property(&self.name) => Ok(()),
            Some(value) => self.cluster.swap_property(&self.name, value),
            None => self.cluster.delete_property(&self.name),
        }
    }
}

fn is_switched_off(job: &Resource) -> bool {
    let role = job.target_role.as_deref().unwrap_or_default();
    job.removed || job.stopped_by.is_some() || role.eq_ignore_ascii_case("stopped")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_read_as_it_was_written_and_nonsense_is_none() {
        for text in ["until=1800000000", "until=5 failed-on=alpha"] {
            assert_eq!(Last::read(text).unwrap().to_string(), text);
        }
        for text in ["", "until=soon", "until=-1", "until=9223372036854775807"] {
            assert_eq!(Last::read(text), None, "{text}");
        }
    }
}
