//! Turns the problems that agents report of this node's copies into concerns.

use crate::member::findings::{Finding, SLOW_MS, finding};
use protocol::{
    copies::{CONCERN, Report},
    ids::NodeName,
};
use std::collections::BTreeMap;

/// The status reads the reports itself. The alert waits, because most of these problems end with the next failover or boot.
pub(crate) fn concerns(me: &NodeName, attributes: &BTreeMap<String, String>) -> Vec<Finding> {
    let problems = attributes
        .iter()
        .filter_map(|(name, value)| Report::read(name, value)?.1.problem);
    problems
        .map(|problem| finding(CONCERN, me, SLOW_MS, problem.what, problem.next))
        .collect()
}
