//! Reports the state of this node's copy for the agents that do not do that themselves. crmd runs it after their operations.
//!
//! It must never change the service.

mod drbd;
mod pgsql;
mod redis;

use crate::{
    call::{Call, Failure},
    cluster::Cluster,
};
use ocf_runner::OcfCode;
use protocol::copies::{Report, State};
use std::{thread, time::Duration};

/// A standby needs a moment after a start or a promotion, and the next monitor may be far away.
const LOOKS: usize = 5;
const PAUSE: Duration = Duration::from_millis(500);

pub(crate) fn report(kind: &str, call: &Call) -> Result<OcfCode, Failure> {
    let mut cluster = Cluster::connect(call)?;
    for _ in 0..LOOKS {
        let report = match kind {
            "drbd" => drbd::look(call),
            "pgsql" => pgsql::look(call),
            "redis" => redis::look(call, &mut cluster),
            _ => None,
        };
        cluster.refresh()?;
        let report = report.map(|report| explained(report, &cluster));
        cluster.report(report.as_ref())?;
        if report.is_none_or(|report| report.state.is_current()) {
            break;
        }
        thread::sleep(PAUSE);
    }
    Ok(OcfCode::Success)
}

pub(crate) fn forget(call: &Call) -> Result<OcfCode, Failure> {
    Cluster::connect(call)?.report(None)?;
    Ok(OcfCode::Success)
}

/// A standby that is not connected has a problem only if there is a primary.
fn explained(report: Report, cluster: &Cluster) -> Report {
    if report.state != State::Disconnected {
        return report;
    }
    match cluster.primaries().iter().find(|node| **node != cluster.me) {
        None => Report {
            state: State::Waiting,
            ..report
        },
        Some(primary) => report.with_problem(cluster.cut_off_from(primary)),
    }
}

/// Returns the value of each field `name:value` among these words.
pub(crate) fn fields<'t>(
    words: impl Iterator<Item = &'t str>,
    name: &str,
) -> impl Iterator<Item = &'t str> {
    words.filter_map(move |word| word.strip_prefix(name)?.strip_prefix(':'))
}
