//! The closed list of the settings on which the guarantee rests, besides `synchronous_standby_names`.

use serde::Deserialize;
use std::collections::BTreeMap;

pub(crate) const COMMIT: &str = "synchronous_commit";
pub(crate) const FSYNC: &str = "fsync";
pub(crate) const FULL_PAGES: &str = "full_page_writes";

/// Each setting with the value that it needs.
pub(crate) const SETTINGS: [(&str, &str); 6] = [
    (COMMIT, "on"),
    (FSYNC, "on"),
    (FULL_PAGES, "on"),
    ("data_sync_retry", "off"),
    ("ignore_invalid_pages", "off"),
    ("zero_damaged_pages", "off"),
];

/// The options for a server's command line, which no file and no `ALTER SYSTEM` can override. [`COMMIT`] is not among them, so that it
/// can still be raised to `remote_apply`.
pub(crate) fn options() -> impl Iterator<Item = String> {
    let fixed = SETTINGS.into_iter().filter(|(name, _)| *name != COMMIT);
    fixed.map(|(name, value)| format!("--{name}={value}"))
}

/// Returns the value that the guarantee needs, if it rests on the setting with this name.
#[must_use]
pub fn needed_value(name: &str) -> Option<&'static str> {
    let found = SETTINGS.iter().find(|it| it.0.eq_ignore_ascii_case(name));
    found.map(|(_, value)| *value)
}

/// Returns whether a setting loses data with this value, in any of PostgreSQL's spellings.
#[must_use]
pub fn is_weak(name: &str, value: &str) -> bool {
    let value = value.to_ascii_lowercase();
    let abbreviates = |words: [&str; 3]| {
        !["", "o"].contains(&&*value) && words.iter().any(|word| word.starts_with(&value))
    };
    match needed_value(name) {
        None => false,
        Some("on") => {
            !(abbreviates(["on", "true", "yes"]) || ["1", "remote_apply"].contains(&&*value))
        }
        Some(_) => !(abbreviates(["off", "false", "no"]) || value == "0"),
    }
}

/// The same for an item `NAME=VALUE` of a database or a role. The repair of damaged pages is a deliberate act.
pub(crate) fn is_weak_item(item: &str) -> bool {
    let pair = item.split_once('=');
    pair.is_some_and(|(name, value)| name.eq_ignore_ascii_case(COMMIT) && is_weak(name, value))
}

/// What a server says about these settings.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Observed {
    /// The value and its source in a session of the agent.
    running: BTreeMap<String, (String, String)>,
    /// The last value in the files, which the server may not have read yet.
    filed: BTreeMap<String, String>,
    /// What databases and roles have: the words that follow `ALTER`, and the item.
    inside: Vec<(String, String)>,
}

impl Observed {
    /// The weak values with which the server runs.
    pub(crate) fn running_weak(&self) -> BTreeMap<&str, &str> {
        let values = self.running.iter().filter_map(|(name, (value, source))| {
            // What the agent's own database or role has hides the server's value.
            let is_hidden = ["database", "user", "database user", "global"].contains(&&**source);
            let value = if is_hidden {
                self.filed.get(name)?
            } else {
                value
            };
            Some((&**name, &**value))
        });
        values
            .filter(|(name, value)| is_weak(name, value))
            .collect()
    }

    /// The settings that are weak, or would be after a reload.
    pub(crate) fn to_restore(&self) -> Vec<&'static str> {
        let running = self.running_weak();
        let is_due = |name: &&str| {
            let is_fixed = self
                .running
                .get(*name)
                .is_some_and(|it| it.1 == "command line");
            let is_filed_weak = self.filed.get(*name).is_some_and(|it| is_weak(name, it));
            !is_fixed && (is_filed_weak || running.contains_key(name))
        };
        SETTINGS.iter().map(|it| it.0).filter(is_due).collect()
    }

    /// The databases and roles that lose commits, each as the words that follow `ALTER`.
    pub(crate) fn weakened_inside(&self) -> Vec<&str> {
        let weak = self.inside.iter().filter(|(_, item)| is_weak_item(item));
        weak.map(|(subject, _)| &**subject).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_is_judged() {
        for value in ["on", "TRUE", "y", "1", "remote_apply"] {
            assert!(!is_weak("Synchronous_Commit", value), "{value}");
        }
        for value in ["off", "of", "f", "no", "0", "local", "remote_write"] {
            assert!(is_weak(COMMIT, value), "{value}");
        }
        assert!(is_weak("data_sync_retry", "on") && !is_weak("data_sync_retry", "false"));
        assert!(!is_weak("jit", "off"));
    }

    #[test]
    fn a_weak_value_is_restored_even_before_a_reload_unless_the_command_line_overrides_it() {
        let observed: Observed = serde_json::from_str(
            r#"{"running": {"fsync": ["on", "command line"], "full_page_writes": ["on", "default"], "synchronous_commit": ["on", "user"]},
                "filed": {"fsync": "off", "full_page_writes": "off", "synchronous_commit": "local"},
                "inside": [["ROLE a", "synchronous_commit=remote_apply"], ["DATABASE b", "synchronous_commit=off"]]}"#,
        )
        .unwrap();
        assert_eq!(observed.running_weak(), [(COMMIT, "local")].into());
        assert_eq!(observed.to_restore(), [COMMIT, FULL_PAGES]);
        assert_eq!(observed.weakened_inside(), ["DATABASE b"]);
    }
}
