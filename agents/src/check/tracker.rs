//! A check with the parameter `attribute`: it only tells the cluster whether it passes on this node, and location rules do the rest.
//!
//! It is cloned, and never fails, so nothing is restarted because of it.

use super::{Check, FAILING, PASSING, START_PAUSE, settings};
use crate::{
    call::{Call, Failure},
    cluster::Cluster,
    outlook,
};
use ocf_runner::OcfCode;
use std::time::Duration;

pub(super) fn start(check: &Check<'_>, attribute: &str) -> Result<(), Failure> {
    let passes = check.passes_in_a_row(START_PAUSE).is_ok();
    check.note(if passes { PASSING } else { FAILING })?;
    // If the cluster does not answer now, the next monitor tells it.
    let _ = publish(check.call, attribute, passes);
    Ok(())
}

pub(super) fn monitor(
    check: &Check<'_>,
    attribute: &str,
    was_failing: bool,
    interval: Duration,
) -> Result<(), Failure> {
    let why = match was_failing {
        true => check.passes_in_a_row(interval).err(),
        false => check.fails_in_a_row(interval),
    };
    if was_failing != why.is_some() {
        check.note(if why.is_none() { PASSING } else { FAILING })?;
    }
    let untold = publish(check.call, attribute, why.is_none()).err();
    report(check.call, attribute, why, untold)
}

/// The result of a monitor, from the reasons for which the check fails and for which its attribute is not set.
pub(super) fn report(
    call: &Call,
    attribute: &str,
    why: Option<String>,
    untold: Option<String>,
) -> Result<(), Failure> {
    let is_quiet = call
        .parameter(settings::QUIET)
        .and_then(cib::value::boolean);
    let text = match (untold, why.filter(|_| is_quiet != Some(true))) {
        (Some(untold), _) => format!("cannot set {attribute}: {untold}"),
        (None, Some(why)) => format!("{attribute} is 0; {why}"),
        (None, None) => return Ok(()),
    };
    Err(Failure::new(OcfCode::Degraded, text))
}

/// Deletes the attribute, unless the check starts again at once: a change of its parameters must not move what follows it.
pub(super) fn stop(call: &Call, attribute: &str) {
    // The attribute also ends when the node leaves the cluster.
    let _ = Cluster::connect(call).and_then(|mut cluster| {
        match cluster.is_leaving() || outlook::starts_again(&mut cluster, call)? {
            true => Ok(()),
            false => cluster.set(attribute, None),
        }
    });
}

fn publish(call: &Call, attribute: &str, passes: bool) -> Result<(), String> {
    Cluster::connect(call)?.set(attribute, Some(if passes { "1" } else { "0" }))
}
