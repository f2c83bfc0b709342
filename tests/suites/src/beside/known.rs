//! Intended differences, each with its reason. They are counted and never hidden.

use super::compare::{Difference, NONE, Part};

/// An intended difference. `*` matches anything.
pub(crate) struct Known {
    part: Part,
    what: &'static str,
    of: &'static str,
    peer: &'static str,
    ours: &'static str,
    why: &'static str,
}

const fn known(
    part: Part,
    what: &'static str,
    of: &'static str,
    peer: &'static str,
    ours: &'static str,
    why: &'static str,
) -> Known {
    Known {
        part,
        what,
        of,
        peer,
        ours,
        why,
    }
}

const fn environment(
    what: &'static str,
    peer: &'static str,
    ours: &'static str,
    why: &'static str,
) -> Known {
    known(Part::Environment, what, "*", peer, ours, why)
}

const ITS_OWN: &str = "names of Pacemaker's own components, which no agent reads";
const LOG: &str = "agents write to standard error, which we log, and not to Pacemaker's log";
const BY_HAND: &str =
    "an agent that is called by hand has the same environment as when the cluster calls it";
const TOOLS: &str = "our tools are found first, wherever they are installed";

const NUMBERS: &str = "the numbers of an anonymous clone's instances have no meaning";

/// Seen only with the resource `lone`. In a cluster with fencing each of these would be a bug.
const UNPROVEN: &str = "without fencing, resources of a lost node start elsewhere only after they must have stopped there";

const RELOADED: &str = "after a reload an instance stays promoted; Pacemaker considers it unpromoted if it has no monitor, \
    and may promote another";

const UNWATCHED: &str = "an instance that was demoted after a failure and promoted again is monitored by Pacemaker only from \
    the next decision on";

/// Seen only with the resource `turn`.
const NUMBERED: &str = "an ordered clone stops from its highest instance down, and running anonymous instances are numbered in the \
    order of the nodes' statuses, which in Pacemaker is the order in which they happened to be written";

/// Seen only with the resources `r1` to `r8`.
const SLOTS: &str = "a node that is at its limit of operations finishes its probes before it starts anything; Pacemaker mixes them";

const ALREADY_OFF: &str =
    "a node that its verified device reports as off is not switched off again, only on";

const REJOINS: &str =
    "after its boot, a node takes several seconds to rejoin Corosync and Pacemaker";

/// Seen only with the resource `locked`.
const LOCK_LIMIT: &str = "a resource waits for its node until shutdown-lock-limit has passed; with a limit, 2.1.5 starts it elsewhere at once";

/// Seen only with the resource `sent`.
const UNLOCKED: &str = "a resource that has waited for its node is started there with its monitor, and moves at the next decision; \
    Pacemaker decides again before the monitor";

/// All intended differences.
pub(crate) const ALL: &[Known] = &[
    known(
        Part::Order,
        "turn stop on * for turn stop on *",
        "*",
        "*",
        "*",
        NUMBERED,
    ),
    known(
        Part::Order,
        "r* probe on alpha for r* start on alpha",
        "*",
        "waits",
        "does not wait",
        SLOTS,
    ),
    known(
        Part::Order,
        "r* start on alpha for r* probe on *",
        "*",
        "does not wait",
        "waits",
        SLOTS,
    ),
    known(
        Part::Fencing,
        "fenced",
        "off beta",
        "beta",
        NONE,
        ALREADY_OFF,
    ),
    known(
        Part::Delay,
        "web *",
        "off beta",
        "after * s",
        "after 0 s",
        REJOINS,
    ),
    known(
        Part::Calls,
        "locked on alpha",
        "stop beta",
        "start, monitor 1000",
        NONE,
        LOCK_LIMIT,
    ),
    known(
        Part::Calls,
        "locked on alpha",
        "pause 16",
        NONE,
        "start, monitor 1000",
        LOCK_LIMIT,
    ),
    known(
        Part::Status,
        "crm_mon",
        "stop beta",
        "* locked*Started alpha",
        "* locked*Stopped beta (LOCKED)",
        LOCK_LIMIT,
    ),
    known(
        Part::Calls,
        "sent on beta",
        "start beta",
        "probe (7), start, stop",
        "probe (7), start, monitor 1000, stop",
        UNLOCKED,
    ),
    known(
        Part::Environment,
        "OCF_RESKEY_token",
        "*stop",
        "'one'",
        "'mistyped'",
        "after a failed start, the stop uses the parameters of that start",
    ),
    known(
        Part::Environment,
        "OCF_RESKEY_level",
        "*stop",
        "'1'",
        "'2'",
        "after a failed reload, the stop uses the parameters of that reload",
    ),
    environment("OCF_RESKEY_CRM_meta_on_node*", NONE, "*", BY_HAND),
    known(
        Part::Delay,
        "* start",
        "*--restart*",
        "after 2 s",
        "after 0 s",
        "2.1.5's 'crm_resource --restart' checks every two seconds whether everything has stopped",
    ),
    known(
        Part::Status,
        "crm_mon",
        "*",
        "* (Timed Out: Resource agent did not complete within *)",
        "* (Timed out: * did not end within * ms)",
        "our reason names the action that timed out",
    ),
    known(
        Part::Status,
        "crm_mon",
        "*",
        "* Stopped (unmanaged)",
        "* Started * (maintenance)",
        "a resource that was left running on a node that has left is shown as running there",
    ),
    known(
        Part::Status,
        "crm_mon",
        "*",
        "* migrate_* returned 'error'",
        "* migrate_* returned 'Error occurred' (*)",
        "our history also has the reason of a failed migration",
    ),
    known(
        Part::Calls,
        "lone on alpha",
        "off beta",
        "start, monitor 1000",
        NONE,
        UNPROVEN,
    ),
    known(
        Part::Calls,
        "lone on alpha",
        "pause 30",
        NONE,
        "start, monitor 1000",
        UNPROVEN,
    ),
    known(
        Part::Status,
        "crm_mon",
        "off beta",
        "* lone*Started alpha",
        "* lone*Started beta (UNCLEAN, unmanaged)",
        UNPROVEN,
    ),
    known(
        Part::Status,
        "crm_mon",
        "off beta",
        "* OFFLINE: [ beta ]",
        NONE,
        UNPROVEN,
    ),
    known(
        Part::Status,
        "crm_mon",
        "off beta",
        NONE,
        "* Node beta: UNCLEAN (offline)",
        UNPROVEN,
    ),
    known(
        Part::Status,
        "crm_mon",
        "*alpha --name maintenance --update true",
        "* db*Unpromoted alpha (unmanaged)",
        "* db*Promoted alpha (maintenance)",
        RELOADED,
    ),
    known(
        Part::Calls,
        "db on alpha",
        "*alpha --name maintenance --delete",
        "promote, monitor 1000 (8)",
        NONE,
        RELOADED,
    ),
    known(
        Part::Calls,
        "db on alpha",
        "told",
        "monitor 1000 (1), demote, promote",
        "monitor 1000 (1), demote, promote, monitor 1000 (8)",
        UNWATCHED,
    ),
    known(
        Part::Calls,
        "db on alpha",
        "what goes on",
        NONE,
        "monitor 1000 (8)",
        UNWATCHED,
    ),
    environment(
        "OCF_RESKEY_crm_feature_set",
        "'3.16.1'",
        "'3.20.1'",
        "same as in 3.0.2",
    ),
    environment(
        "OCF_RESKEY_CRM_meta_interval",
        NONE,
        "'0'",
        "actions that do not recur have the interval 0, which agents set themselves if it is missing",
    ),
    environment(
        "OCF_RESKEY_line",
        "*",
        "*",
        "line ends and tabs are passed unchanged, as in 3.0.2",
    ),
    environment("HA_cluster_type", "*", NONE, ITS_OWN),
    environment("HA_quorum_type", "*", NONE, ITS_OWN),
    environment("HA_mcp", "*", NONE, ITS_OWN),
    environment("PCMK_cluster_type", "*", NONE, ITS_OWN),
    environment("PCMK_quorum_type", "*", NONE, ITS_OWN),
    environment("PCMK_mcp", "*", NONE, ITS_OWN),
    environment("PCMK_service", "*", NONE, ITS_OWN),
    environment("PCMK_watchdog", "*", NONE, ITS_OWN),
    environment("HA_LOGFACILITY", "*", "'none'", LOG),
    environment("HA_logfacility", "'daemon'", "'none'", LOG),
    environment("PCMK_logfacility", "'daemon'", "'none'", LOG),
    environment("HA_LOGFILE", "*", NONE, LOG),
    environment("PCMK_logfile", "*", NONE, LOG),
    environment("HA_use_logd", NONE, "'off'", LOG),
    environment("LANG", "*", NONE, "LC_ALL is C and takes precedence"),
    environment("HA_SBIN_DIR", NONE, "*", TOOLS),
    environment("PATH", "*", "*", TOOLS),
    environment(
        "SYSTOLE_*",
        NONE,
        "*",
        "used by tools and restarted daemons to find their own files",
    ),
    environment(
        "HA_RSCTMP",
        NONE,
        "*",
        "a folder that exists after every boot, even if no package creates /run/resource-agents",
    ),
    environment("OCF_RESKEY_CRM_meta_clone", "*", "*", NUMBERS),
    environment("OCF_RESKEY_CRM_meta_class", "*", NONE, ITS_OWN),
    environment("OCF_RESKEY_CRM_meta_id", "*", NONE, ITS_OWN),
    environment("OCF_RESKEY_CRM_meta_provider", "*", NONE, ITS_OWN),
    environment("OCF_RESKEY_CRM_meta_type", "*", NONE, ITS_OWN),
    environment("LC_ALL", NONE, "'C'", BY_HAND),
    environment("PCMK_debug", NONE, "'0'", BY_HAND),
    environment("PWD", "*", NONE, BY_HAND),
    environment("SHLVL", "*", NONE, BY_HAND),
    environment("_", "*", NONE, BY_HAND),
    environment(":folder", "'/run/node'", "'/'", BY_HAND),
    environment(
        ":folder",
        "'/var/lib/pacemaker/cores'",
        "'/'",
        "core files are handled by the kernel",
    ),
];

/// Wording that changed from 2.1.5 to 3.0.2.
const WORDS: &[(&str, &str)] = &[
    ("1000ms-interval", "1s-interval"),
    ("'not ", "'Not "),
    ("(not i", "(Not i"),
    ("'error'", "'Error occurred'"),
    ("'promoted (failed)'", "'Failed in promoted role'"),
    ("'ok'", "'OK'"),
    ("'OCF_DEGRADED'", "'Service is active but might fail soon'"),
];
const REWORDED: &str = "crm_mon is worded differently in 3.0.2";

/// Returns the sorted names of a list without instance numbers.
fn without_numbers(list: &str) -> Vec<&str> {
    let names = list.trim_matches('\'').split_whitespace();
    let mut names: Vec<&str> = names.map(|n| n.split(':').next().unwrap_or(n)).collect();
    names.sort_unstable();
    names
}

/// Returns the reason for a difference if it is intended.
pub(crate) fn reason(found: &Difference) -> Option<&'static str> {
    if found.part == Part::Status {
        let line = in_new_words(&found.peer);
        // Resources in maintenance are shown as such.
        if line == found.ours || line.replace("unmanaged", "maintenance") == found.ours {
            return Some(REWORDED);
        }
    }
    if found.part == Part::Environment
        && found.what.contains("_notify_")
        && without_numbers(&found.peer) == without_numbers(&found.ours)
    {
        return Some(NUMBERS);
    }
    let known = ALL.iter().find(|k| {
        k.part == found.part
            && matches(k.what, &found.what)
            && matches(k.of, &found.of)
            && matches(k.peer, &found.peer)
            && matches(k.ours, &found.ours)
    });
    known.map(|k| k.why)
}

fn in_new_words(line: &str) -> String {
    let new = |line: String, (old, new): &(&str, &str)| line.replace(old, new);
    WORDS.iter().fold(line.to_owned(), new)
}

fn matches(pattern: &str, text: &str) -> bool {
    let Some((before, after)) = pattern.split_once('*') else {
        return pattern == text;
    };
    let Some(rest) = text.strip_prefix(before) else {
        return false;
    };
    (0..=rest.len()).any(|at| rest.get(at..).is_some_and(|rest| matches(after, rest)))
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn a_star_stands_for_anything() {
        assert!(matches("a*c", "abbc") && matches("a*", "a") && matches("*b*", "abc"));
        assert!(!matches("a*c", "abcd") && !matches("a", "ab"));
    }
}
