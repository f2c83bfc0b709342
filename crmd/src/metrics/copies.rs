//! The metrics of the copies of replicated services.

use super::text::{Kind, Text};
use cib::Element;
use protocol::copies::{self, Report};

/// Adds what the nodes have reported in this document.
pub(super) fn add(text: &mut Text, document: &Element) {
    let all: Vec<(&str, &str, Report)> = copies::all(document).collect();
    text.figure(
        "systole_copy",
        Kind::Gauge,
        "Copies of replicated services by role (primary, standby) and state (primary, synchronous, asynchronous, catching-up, copying, rewinding, waiting, disconnected); always 1.",
    );
    for (node, resource, report) in &all {
        let labels = [
            ("node", *node),
            ("resource", resource),
            ("role", report.state.role()),
            ("state", report.state.name()),
        ];
        text.sample(&labels, 1);
    }
    text.figure(
        "systole_copy_healthy",
        Kind::Gauge,
        "Whether a copy gets every write as it happens, and its agent reports no problem.",
    );
    for (node, resource, report) in &all {
        let is_healthy = report.state.is_current() && report.problem.is_none();
        text.sample(
            &[("node", node), ("resource", resource)],
            u8::from(is_healthy),
        );
    }
    text.figure(
        "systole_copy_lag_bytes",
        Kind::Gauge,
        "How far a standby is behind its primary, rounded down to a power of two; 0 below 1 MiB, absent if it is not known.",
    );
    for (node, resource, report) in &all {
        if let Some(bytes) = report.lag_bytes {
            text.sample(&[("node", node), ("resource", resource)], bytes);
        }
    }
}
