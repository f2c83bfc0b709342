//! Finds out whether somebody else has just restarted the unit of a check's server, as the upgrade of a package does.

use crate::{
    programs::{self, in_seconds},
    scratch::now_ms,
};
use std::{process::Command, time::Duration};

/// Whether the unit of this agent is being restarted, or is within the grace of a start that came after the check last passed.
pub(super) fn has_grace(agent: &str, passed_ms: u64, grace: Duration) -> bool {
    let Some(("systemd" | "service", unit)) = agent.split_once(':') else {
        return false;
    };
    let properties = "--property=ActiveState,Job,ActiveEnterTimestampMonotonic";
    let mut systemctl = Command::new("systemctl");
    let said = programs::output(
        systemctl.args(["show", properties, "--", unit]),
        in_seconds(5),
    );
    let grace_ms = u64::try_from(grace.as_millis()).unwrap_or(0);
    said.is_ok_and(|said| is_new(&said, passed_ms.max(now_ms().saturating_sub(grace_ms))))
}

fn is_new(properties: &str, since_ms: u64) -> bool {
    let value = |name: &str| {
        let mut pairs = properties.lines().filter_map(|line| line.split_once('='));
        pairs.find(|it| it.0 == name).map_or("", |it| it.1)
    };
    let began_us = value("ActiveEnterTimestampMonotonic").parse::<u64>();
    match value("ActiveState") {
        "activating" | "deactivating" => true,
        "inactive" => !value("Job").is_empty(),
        _ => began_us.is_ok_and(|us| us / 1_000 > since_ms),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_restart_that_is_under_way_or_recent_counts() {
        for (state, job, began_us, expected) in [
            ("active", "", 5_001_000, true),
            ("active", "", 4_000_000, false),
            ("activating", "7", 0, true),
            ("inactive", "7", 0, true),
            ("inactive", "", 6_000_000, false),
            ("reloading", "7", 4_000_000, false),
        ] {
            let said = format!(
                "ActiveState={state}\nJob={job}\nActiveEnterTimestampMonotonic={began_us}\n"
            );
            assert_eq!(is_new(&said, 5_000), expected, "{said}");
        }
    }
}
