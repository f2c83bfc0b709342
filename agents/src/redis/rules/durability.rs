//! Decides whether a server must put every write on its disk, and which of its files has the newest data.

use crate::redis::config::Config;
use std::time::SystemTime;

/// The settings with which a replica has only the primary's data, and a server acknowledges only what is on its disk. Each has the
/// default of Redis. The log comes last, so that it begins with the others in force. The guarantee also rests on `bind` and
/// `replica-announce-ip`, whose values depend on the node.
pub(crate) const SETTINGS: [Setting; 5] = [
    Setting::new("replica-read-only", "yes", "yes"),
    Setting::new("replica-ignore-maxmemory", "yes", "yes"),
    Setting::new("appendfsync", "always", "everysec"),
    Setting::new("no-appendfsync-on-rewrite", "no", "no"),
    LOG,
];
/// Each of their names matches one of these. Before version 7, `CONFIG GET` takes only one pattern.
pub(crate) const PATTERNS: [&str; 2] = ["*append*", "replica-*"];
pub(crate) const LOG: Setting = Setting::new("appendonly", "yes", "no");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) name: &'static str,
    pub(crate) safe: &'static str,
    pub(crate) default: &'static str,
}

impl Setting {
    pub(crate) const fn new(name: &'static str, safe: &'static str, default: &'static str) -> Self {
        Self {
            name,
            safe,
            default,
        }
    }
}

/// Why a server may lose writes. It then runs as its file says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cache {
    Declared,
    EvictsAllKeys,
    SavesNothing,
}

impl Cache {
    pub(in crate::redis) fn of(is_declared: bool, file: &Config) -> Option<Self> {
        let starts = |name, start: &str| {
            let value = file.value(name).map(str::to_ascii_lowercase);
            value.map(|it| it.starts_with(start))
        };
        // Without a limit, the policy never applies.
        let evicts = starts("maxmemory-policy", "allkeys-") == Some(true)
            && starts("maxmemory", "0") == Some(false);
        match () {
            () if is_declared => Some(Self::Declared),
            () if file.is_on(LOG.name) => None,
            () if file.value("save") == Some("") => Some(Self::SavesNothing),
            () => evicts.then_some(Self::EvictsAllKeys),
        }
    }

    /// What the file does, unless a person has declared the cache.
    pub(crate) fn sign(self) -> Option<&'static str> {
        match self {
            Self::Declared => None,
            Self::EvictsAllKeys => Some("lets Redis evict any key"),
            Self::SavesNothing => Some("saves nothing to the disk"),
        }
    }
}

/// The data files of a server that does not run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Files {
    /// When the writing of the snapshot began. It has nothing that came later.
    pub(crate) snapshot: Option<SystemTime>,
    /// When the log was last written, if there is a whole one.
    pub(crate) log: Option<SystemTime>,
}

impl Files {
    /// Whether the snapshot was made after the last write to the log.
    pub(crate) fn has_later_snapshot(self) -> bool {
        self.snapshot.is_some() && self.snapshot >= self.log
    }

    /// Whether the data is in the log. `is_vouched_for`: the agent has noted that the last server wrote it. That outweighs the times,
    /// because a clock can be set back, and because a packaged unit may have loaded and saved the old snapshot since.
    pub(crate) fn is_in_log(self, is_vouched_for: bool) -> bool {
        self.log.is_some() && (is_vouched_for || !self.has_later_snapshot())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{path::Path, time::Duration};

    fn cache(is_declared: bool, text: &str) -> Option<Cache> {
        let read = |_: &Path| vec![Ok(text.to_owned())];
        let file = Config::read(Path::new("/main"), Path::new("/"), &read);
        Cache::of(is_declared, &file)
    }

    #[test]
    fn only_a_declaration_or_a_clear_sign_makes_a_cache() {
        let evicts = "maxmemory 1gb\nmaxmemory-policy ALLKEYS-lru";
        assert_eq!(cache(false, evicts), Some(Cache::EvictsAllKeys));
        assert_eq!(cache(false, "save ''"), Some(Cache::SavesNothing));
        assert_eq!(cache(true, "appendonly yes"), Some(Cache::Declared));
        for text in [
            "",
            "appendonly no",
            "save ''\nsave 60 1",
            "save ''\nappendonly yes",
            "maxmemory-policy allkeys-lru",
            "maxmemory 0\nmaxmemory-policy allkeys-lru",
            "maxmemory 1gb\nmaxmemory-policy volatile-lru",
            &format!("{evicts}\nappendonly yes"),
        ] {
            assert_eq!(cache(false, text), None, "{text}");
        }
    }

    #[test]
    fn a_log_is_stale_beside_a_later_snapshot_unless_the_agent_vouches_for_it() {
        let at = |s| SystemTime::UNIX_EPOCH + Duration::from_secs(s);
        let is_in_log = |snapshot: Option<u64>, log: Option<u64>| {
            let (snapshot, log) = (snapshot.map(at), log.map(at));
            [false, true].map(|it| Files { snapshot, log }.is_in_log(it))
        };
        assert_eq!(is_in_log(Some(2), Some(1)), [false, true]);
        assert_eq!(is_in_log(Some(1), Some(2)), [true, true]);
        assert_eq!(is_in_log(None, Some(2)), [true, true]);
        assert_eq!(is_in_log(Some(1), None), [false, false]);
        assert_eq!(is_in_log(None, None), [false, false]);
    }
}
