//! The checks of a storm on a site. Each is a pure function of the [`Record`], and returns what it has found in sentences.

mod bystanders;
mod commands;
mod safety;
pub(super) mod spare;
pub(super) mod truth;
mod waiters;

use super::record::Record;

type Check = fn(&Record) -> Vec<String>;

pub(super) const ALL: [(&str, Check); 8] = [
    ("runs twice", safety::double_runs),
    ("lost write", safety::lost_writes),
    ("bystander", bystanders::needless_outages),
    ("left waiting", waiters::left_waiting),
    ("called well", truth::untrue_reports),
    ("Spare", spare::broken_promises),
    ("advice", commands::refused_advice),
    ("dry run", commands::wrong_dry_runs),
];
