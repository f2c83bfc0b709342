//! What a migration has to tell. It must never contain a password: it ends up in tickets and mails.

use std::collections::BTreeMap;

/// What has become of an item of the other installation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    /// It means the same as before.
    Taken,
    /// It is done in another way, or is no longer needed.
    Changed,
    /// Its effect is lost.
    Open,
    /// It must be corrected before a service is stopped.
    Wrong,
}

/// One line of the report.
#[derive(Debug)]
struct Entry {
    fate: Fate,
    subjects: Vec<String>,
    text: String,
}

/// The entries, in the order in which they were found.
#[derive(Debug, Default)]
pub(super) struct Report {
    entries: Vec<Entry>,
    positions: BTreeMap<(Fate, String), usize>,
}

impl Report {
    pub(super) fn taken(&mut self, text: impl Into<String>) {
        self.entry(Fate::Taken, text.into());
    }

    pub(super) fn changed(&mut self, text: impl Into<String>) {
        self.entry(Fate::Changed, text.into());
    }

    pub(super) fn open(&mut self, text: impl Into<String>) {
        self.entry(Fate::Open, text.into());
    }

    pub(super) fn wrong(&mut self, text: impl Into<String>) {
        self.entry(Fate::Wrong, text.into());
    }

    /// Says what has become of a subject. Subjects with the same fate and text share a line.
    pub(super) fn about(&mut self, subject: impl Into<String>, (fate, text): (Fate, &str)) {
        let entry = self.entry(fate, text.to_owned());
        entry.subjects.push(subject.into());
    }

    /// The same for a subject that the files of several nodes may have.
    pub(super) fn about_once(&mut self, subject: &str, (fate, text): (Fate, &str)) {
        let subjects = &mut self.entry(fate, text.to_owned()).subjects;
        if subjects.iter().all(|known| known != subject) {
            subjects.push(subject.to_owned());
        }
    }

    /// Returns the lines of one kind.
    pub(super) fn lines(&self, fate: Fate) -> Vec<String> {
        let line = |entry: &Entry| match entry.subjects.as_slice() {
            [] => entry.text.clone(),
            subjects => format!("{}: {}", subjects.join(", "), entry.text),
        };
        let entries = self.entries.iter().filter(|entry| entry.fate == fate);
        entries.map(line).collect()
    }

    fn entry(&mut self, fate: Fate, text: String) -> &mut Entry {
        let (entries, key) = (&mut self.entries, (fate, text.clone()));
        let position = *self.positions.entry(key).or_insert_with(|| {
            let subjects = Vec::new();
            entries.push(Entry {
                fate,
                subjects,
                text,
            });
            entries.len() - 1
        });
        &mut self.entries[position]
    }
}

/// Fates that settings of Heartbeat and of Corosync share.
pub(super) const LOGGING: (Fate, &str) = (
    Fate::Changed,
    "the daemons log to the journal, or without systemd to /var/log/systole",
);
pub(super) const TIMING: (Fate, &str) = (
    Fate::Changed,
    "not needed; stall-tolerance and [timing] in systole.toml say when a node is lost",
);
pub(super) const TRANSPORT: (Fate, &str) = (
    Fate::Changed,
    "nodes connect to each other's addresses over TCP, ports 5560 to 5563; open these in firewalls",
);
pub(super) const KEYS: (Fate, &str) = (
    Fate::Changed,
    "nodes always speak TLS, each with a certificate that it gets when it joins",
);
pub(super) const ACCESS: (Fate, &str) = (
    Fate::Changed,
    "root and the group haclient may use the tools (docs/security.md)",
);
pub(super) const INTERNAL: (Fate, &str) = (
    Fate::Changed,
    "not needed; this concerns only the old daemons",
);
pub(super) const WATCHDOG: (Fate, &str) = (
    Fate::Open,
    "add [watchdog] to systole.toml on every node (docs/fencing-watchdog.md)",
);
/// The value of such a setting is not shown: it may be the password in a misspelt line.
pub(super) const UNKNOWN: (Fate, &str) = (Fate::Open, "unknown, and left out");
