//! What each trial has shown so far. A trial fails if it shows less.

use crate::tally::{Tally, script_result};

/// The number of checks that each trial makes. One that ends early makes fewer.
const CHECKS: [(&str, usize); 10] = [
    ("callers", 107),
    ("crmsh", 136),
    ("exporter", 9),
    ("few", 23),
    ("folklore", 5),
    ("live-agents", 9),
    ("migrated", 8),
    ("nfs", 27),
    ("pcs", 137),
    ("vendors", 16),
];

const AS_PACEMAKER: &str = "it fails with Pacemaker too";
const NOT_COMPARED: &str = "it could not be compared with Pacemaker";

/// The commands that are known to fail, and why.
const FAILING: [(&str, &str); 14] = [
    (
        "crm configure clone p3 e3 meta promotable=true",
        AS_PACEMAKER,
    ),
    ("crm configure load replace /tmp/saved.crm", AS_PACEMAKER),
    (
        "crm configure delete --force p3 c4 e2 e6 g1 s1",
        AS_PACEMAKER,
    ),
    ("crm resource failcount e2 set alpha 3", AS_PACEMAKER),
    ("crm resource promote p3", AS_PACEMAKER),
    ("crm resource demote p3", AS_PACEMAKER),
    ("crm maintenance action e2 monitor", AS_PACEMAKER),
    ("crm site ticket show ticketA", AS_PACEMAKER),
    ("crm cluster health", NOT_COMPARED),
    ("crm history transition", NOT_COMPARED),
    ("pcs status wait 3", "this version of pcs lacks it"),
    (
        "pcs resource debug-monitor x1",
        "the resource runs on another node",
    ),
    ("pcs stonith confirm gamma --force", "that node is up"),
    ("pcs cluster stop --force", "a lab has no systemd"),
];

/// Counts the results that a trial has printed.
pub(super) fn judge(trial: &str, output: &str, tally: &mut Tally) {
    let results = Vec::from_iter(output.lines().filter_map(script_result));
    let expected = CHECKS.iter().find(|(name, _)| *name == trial);
    let (made, expected) = (results.len(), expected.map_or(1, |(_, checks)| *checks));
    let what = format!("{trial}: it has made {made} of {expected} checks");
    tally.check(&what, made >= expected);
    for (line, ok) in results {
        match known_failure(line).filter(|_| !ok) {
            Some((command, why)) => tally.skip(&format!("{trial}: {command}: {why}")),
            None => tally.check(&format!("{trial}: {line}"), ok),
        }
    }
}

/// A line begins with the verdict, and has a colon after the command.
fn known_failure(line: &str) -> Option<(&str, &str)> {
    let (_, rest) = line.split_once(' ')?;
    let is_it = |(command, _): &(&str, &str)| rest.starts_with(&format!("{command}: "));
    FAILING.into_iter().find(is_it)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trial_fails_only_if_it_shows_less_than_before() {
        let failures = |last: &str| {
            let mut tally = Tally::default();
            judge("folklore", &("ok fine\n".repeat(4) + last), &mut tally);
            tally.failed()
        };
        assert_eq!(failures("ok pcs status"), 0);
        assert_eq!(failures("FAIL pcs status wait 3: rc 1"), 0);
        assert_eq!(failures("FAIL pcs status: rc 1"), 1);
        assert_eq!(failures("noisy pcs status: Error"), 1);
        assert_eq!(failures(""), 1);
    }
}
