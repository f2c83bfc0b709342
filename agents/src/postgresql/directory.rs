//! Reads and writes the files of a data directory, as its owner.

use super::{
    control::Control,
    rules::{
        archive::{self, Ledger},
        copy::{self, Copy},
        overrides::Values,
        synchronous::SLOT,
    },
    settings::{Settings, beside},
};
use host::file::Options;
use replication::Record;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

/// The last record that the agent has seen with this copy. A new copy and a rewound one have the primary's.
pub(super) const REMEMBERED: &str = "systole.record";
/// What else the agent has to remember about this copy across a boot: its [`Notes`].
const NOTES: &str = "systole.notes";
/// Where the archiver finds an empty file `NAME.ready` for each file that it has to take, and renames it to `NAME.done`.
const ARCHIVE_STATUS: &str = "pg_wal/archive_status";
/// PostgreSQL reads this file last, so what the agent sets here overrides the configuration.
const OVERRIDES: &str = "postgresql.auto.conf";
/// The standby's password. The server would write it into its log if it were in a setting.
const PASSWORD: &str = "systole.pgpass";
const STANDBY: &str = "standby.signal";
/// Marks a backup that is being restored. PostgreSQL does not remove it from a standby at its promotion.
const RESTORE: &str = "recovery.signal";
/// The settings that make a replay end before the log does.
pub(super) const TARGETS: [&str; 5] = [
    "recovery_target",
    "recovery_target_lsn",
    "recovery_target_name",
    "recovery_target_time",
    "recovery_target_xid",
];
const TARGET_ACTION: &str = "recovery_target_action";
/// How the name of what the agent has replaced goes on after that of the data directory.
pub(super) const SET_ASIDE: &str = "set-aside-";

/// A file of the write-ahead log.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) file: PathBuf,
    pub(super) timeline: u32,
    /// The position at which it begins.
    pub(super) position: u64,
}

/// A new copy and a rewound one have the primary's notes, as they have its `postgresql.auto.conf`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Notes {
    /// The service's settings, as they were last applied.
    pub(super) settings: Values,
    /// The limit of the slots that the agent has set last, which is empty if it has set none.
    pub(super) slot_limit: Option<String>,
    pub(super) archive: Option<Ledger>,
    /// The logical slots that the copy has had as a primary.
    pub(super) logical_slots: Vec<String>,
    /// The server has run without `fsync`, and what it has written since may not be on the disk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_unflushed: bool,
    /// Why this copy has to be replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) damage: Option<String>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Directory<'s> {
    settings: &'s Settings,
    path: &'s Path,
}

impl<'s> Directory<'s> {
    pub(super) fn of(settings: &'s Settings) -> Self {
        Self::at(settings, &settings.data)
    }

    pub(super) fn at(settings: &'s Settings, path: &'s Path) -> Self {
        Self { settings, path }
    }

    pub(super) fn control(self) -> Result<Control, String> {
        Control::read_as(&self.settings.pg_ctl, self.path, &self.settings.owner)
    }

    /// Returns nothing if the directory is missing or empty.
    pub(super) fn copy(self) -> Result<Option<(Copy, Option<Control>)>, String> {
        if self.is_empty()? {
            return Ok(None);
        }
        let mut copy = Copy {
            remembered: self.remembered(),
            is_half_rewound: self.has(self.rewind_mark()),
            has_target: self.is_being_restored(),
            ..Copy::default()
        };
        if copy.is_half_rewound || !self.has("global/pg_control") {
            return Ok(Some((copy, None)));
        }
        let control = self.control()?;
        // The control file of a standby learns late of a new timeline, but its segments are named after it at once.
        let timelines = self.segments(&control).into_iter().map(|s| s.timeline);
        let of_checkpoint = u32::try_from(control.checkpoint().0).unwrap_or(u32::MAX);
        copy.timeline = timelines.fold(of_checkpoint, u32::max);
        let history = |timeline: u32| format!("pg_wal/{timeline:08X}.history");
        copy.history = copy::history(&self.text(&history(copy.timeline)));
        let is_unused = |timeline: &u32| !self.has(history(*timeline));
        copy.next_timeline = (copy.timeline + 1..).find(is_unused).unwrap_or(u32::MAX);
        copy.system = control.system();
        copy.position = control.position();
        copy.is_standby = control.is_of_standby();
        let recovers = [STANDBY, RESTORE, "backup_label"]
            .iter()
            .any(|name| self.has(name));
        copy.is_primary = !copy.is_standby && !recovers;
        copy.is_shut_down = control.is_shut_down();
        copy.is_pristine = control.is_pristine();
        Ok(Some((copy, Some(control))))
    }

    /// Another user's directory that cannot be read counts as empty. If it is not, no new copy can be renamed to it.
    pub(super) fn is_empty(self) -> Result<bool, String> {
        let owner = &self.settings.owner;
        let is_anothers = || fs::metadata(self.path).is_ok_and(|about| about.uid() != owner.uid);
        let look = || match fs::read_dir(self.path) {
            Ok(mut entries) => Ok(entries.next().is_none()),
            Err(error) if error.kind() == io::ErrorKind::NotFound || is_anothers() => Ok(true),
            Err(error) => Err(error),
        };
        let is_empty = owner.run(look);
        is_empty.map_err(|error| format!("cannot read {}: {error}", self.path.display()))
    }

    /// The paths of the entries of a folder in the directory.
    pub(super) fn entries(self, folder: &str) -> Vec<PathBuf> {
        let all = self.settings.owner.run(|| list(&self.path.join(folder)));
        all.unwrap_or_default()
    }

    pub(super) fn segments(self, control: &Control) -> Vec<Segment> {
        let segments = self.entries("pg_wal").into_iter().filter_map(|file| {
            let (timeline, position) =
                archive::segment(file.file_name()?.to_str()?, control.segment_bytes())?;
            Some(Segment {
                file,
                timeline,
                position,
            })
        });
        segments.collect()
    }

    /// The folder to which `pg_wal` is a link, if it is one.
    pub(super) fn log_place(self) -> Option<PathBuf> {
        let link = self
            .settings
            .owner
            .run(|| fs::read_link(self.path.join("pg_wal")));
        Some(self.path.join(link.ok()?))
    }

    /// Fails if the folder of a tablespace is missing, as when its disk is not mounted. PostgreSQL would create it anew as it replays,
    /// and then answer with a part of the rows.
    pub(super) fn check_tablespaces(self) -> Result<(), String> {
        let version = self.text("PG_VERSION");
        let look = || {
            let missing = || missing_tablespace(self.path, version.trim());
            // A tablespace that is being dropped loses its folder just before its link.
            Ok(missing().and_then(|_| {
                std::thread::sleep(Duration::from_millis(200));
                missing()
            }))
        };
        match self.settings.owner.run(look).ok().flatten() {
            Some(place) => Err(format!("the tablespace in {} is missing", place.display())),
            None => Ok(()),
        }
    }

    /// The files that the archiver has yet to take, each with the seconds for which it has waited.
    pub(super) fn unarchived(self) -> BTreeMap<String, u64> {
        let waiting = |mark: PathBuf| {
            let file = mark.file_name()?.to_str()?.strip_suffix(".ready")?;
            let since = fs::metadata(&mark)
                .and_then(|about| about.modified())
                .ok()?;
            Some((
                file.to_owned(),
                since.elapsed().unwrap_or_default().as_secs(),
            ))
        };
        let all = self.settings.owner.run(|| {
            let marks = list(&self.path.join(ARCHIVE_STATUS))?;
            Ok(marks.into_iter().filter_map(waiting).collect())
        });
        all.unwrap_or_default()
    }

    /// Has the archiver take a file of the log, or leave it. Returns false if there is no such file.
    pub(super) fn mark_for_archive(self, file: &str, is_wanted: bool) -> Result<bool, String> {
        if !self.has(Path::new("pg_wal").join(file)) {
            return Ok(false);
        }
        let folder = self.path.join(ARCHIVE_STATUS);
        let [ready, done] = ["ready", "done"].map(|ending| folder.join(format!("{file}.{ending}")));
        let (new, old) = if is_wanted {
            (ready, done)
        } else {
            (done, ready)
        };
        let marked = self.settings.owner.run(|| {
            fs::File::create(&new)?;
            // The archiver may have renamed it just now.
            let _ = fs::remove_file(old);
            fs::File::open(&folder)?.sync_all()
        });
        marked
            .map(|()| true)
            .map_err(|error| format!("cannot write {}: {error}", new.display()))
    }

    pub(super) fn notes(self) -> Notes {
        serde_json::from_str(&self.text(NOTES)).unwrap_or_default()
    }

    /// Changes the notes. They are written only if that makes a difference.
    pub(super) fn note(self, change: impl FnOnce(&mut Notes)) -> Result<(), String> {
        let old = self.notes();
        let mut new = old.clone();
        change(&mut new);
        match new == old {
            true => Ok(()),
            false => self.write(NOTES, &serde_json::to_vec(&new).unwrap_or_default()),
        }
    }

    /// Forgets what a new or rewound copy has taken over about the primary's disk.
    pub(super) fn forget_damage(self) -> Result<(), String> {
        self.note(|notes| (notes.is_unflushed, notes.damage) = (false, None))
    }

    pub(super) fn remembered(self) -> Option<Record> {
        self.text(REMEMBERED).parse().ok()
    }

    pub(super) fn remember(self, record: &Record) -> Result<(), String> {
        match self.remembered().as_ref() == Some(record) {
            true => Ok(()),
            false => self.write(REMEMBERED, format!("{record}\n").as_bytes()),
        }
    }

    /// Exists while a rewind is under way. It is outside, because `pg_rewind` removes the files that the primary lacks.
    pub(super) fn rewind_mark(self) -> PathBuf {
        beside(self.path, "rewinding")
    }

    pub(super) fn is_standby(self) -> bool {
        self.has(STANDBY)
    }

    pub(super) fn is_being_restored(self) -> bool {
        self.has(RESTORE)
    }

    /// Returns whether this is a backup that is being restored. If so, it waits at its target, and does not promote itself.
    pub(super) fn prepare_restore(self) -> Result<bool, String> {
        if !self.is_being_restored() {
            if !self.has("backup_label") {
                return Ok(false);
            }
            // The label is gone after the first start.
            self.write(RESTORE, b"")?;
        }
        self.set(&[(TARGET_ACTION, Some("pause"))]).map(|_| true)
    }

    /// Removes what a restore has left, so that neither this copy nor one that is made of it stops at that target again.
    pub(super) fn end_restore(self) -> Result<(), String> {
        let names = TARGETS
            .into_iter()
            .chain([TARGET_ACTION, "recovery_target_inclusive"]);
        self.set(&Vec::from_iter(names.map(|name| (name, None))))?;
        if !self.is_being_restored() {
            return Ok(());
        }
        let file = self.path.join(RESTORE);
        let removed = self.settings.owner.run(|| {
            fs::remove_file(&file)?;
            fs::File::open(self.path)?.sync_all()
        });
        removed.map_err(|error| format!("cannot remove {}: {error}", file.display()))
    }

    /// Makes the server start as a standby, and without the slots that it had as a primary.
    pub(super) fn make_standby(self) -> Result<(), String> {
        if !self.is_standby() {
            self.write(STANDBY, b"")?;
        }
        self.drop_slots(|name| name.starts_with(SLOT))
    }

    /// Removes some slots of a server that does not run.
    pub(super) fn drop_slots(self, is_meant: impl Fn(&str) -> bool + Sync) -> Result<(), String> {
        let slots = self.path.join("pg_replslot");
        let remove = || {
            for slot in fs::read_dir(&slots)?.flatten() {
                if is_meant(&slot.file_name().to_string_lossy()) {
                    // PostgreSQL itself removes a slot by this name, and ignores one that is left like that.
                    let doomed = beside(&slot.path(), "tmp");
                    fs::rename(slot.path(), &doomed)?;
                    fs::remove_dir_all(doomed)?;
                }
            }
            Ok(())
        };
        let removed = self.settings.owner.run(remove);
        removed.map_err(|error| format!("cannot clear {}: {error}", slots.display()))
    }

    /// Overrides some settings, or ends that for those without a value. Returns whether anything has changed.
    pub(super) fn set(self, settings: &[(&str, Option<&str>)]) -> Result<bool, String> {
        let old = match self.bytes(OVERRIDES) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(format!("cannot read {OVERRIDES}: {error}"));
            }
            read => read.unwrap_or_default(),
        };
        let new = overridden(&old, settings);
        if new != old {
            self.write(OVERRIDES, &new)?;
        }
        Ok(new != old)
    }

    /// Writes the file with the standby's password and returns its path, or removes the file if there is no text for it.
    pub(super) fn keep_password(self, text: Option<String>) -> Result<Option<PathBuf>, String> {
        let (file, owner) = (self.path.join(PASSWORD), &self.settings.owner);
        let Some(text) = text else {
            // There usually is none.
            let _ = owner.run(|| fs::remove_file(&file));
            return Ok(None);
        };
        // A copy of the database may have given the file to the group, and libpq then ignores it.
        let is_private = owner
            .run(|| fs::metadata(&file))
            .is_ok_and(|about| about.mode() & 0o077 == 0);
        if !is_private || self.text(PASSWORD) != text {
            self.write(PASSWORD, text.as_bytes())?;
        }
        Ok(Some(file))
    }

    /// Returns the value with which a setting is overridden, which is empty if it is not.
    pub(super) fn overriding(self, name: &str) -> String {
        self.override_of(name).unwrap_or_default()
    }

    pub(super) fn override_of(self, name: &str) -> Option<String> {
        let text = self.text(OVERRIDES);
        let line = text.lines().rfind(|line| sets(line.as_bytes(), name))?;
        Some(value_in(line.trim_start().get(name.len()..)?))
    }

    /// Whether the agent has started a server with this directory, or with the one that it was copied from.
    pub(super) fn was_run_by_agent(self) -> bool {
        self.override_of("wal_retrieve_retry_interval").is_some()
    }

    /// What the agent has replaced, and nobody has deleted yet.
    pub(super) fn set_aside(self) -> Vec<PathBuf> {
        let start = beside(self.path, SET_ASIDE);
        let parent = self.path.parent().unwrap_or(self.path);
        let paths = self.settings.work_in(parent, || list(parent));
        let paths = paths.into_iter().flatten();
        let start = start.as_os_str().as_encoded_bytes();
        paths
            .filter(|path| path.as_os_str().as_encoded_bytes().starts_with(start))
            .collect()
    }

    /// Returns the text of a file in the directory, or nothing if it cannot be read.
    pub(super) fn text(self, name: &str) -> String {
        String::from_utf8_lossy(&self.bytes(name).unwrap_or_default()).into_owned()
    }

    fn bytes(self, name: &str) -> io::Result<Vec<u8>> {
        self.settings.owner.read(&self.path.join(name))
    }

    fn has(self, name: impl AsRef<Path>) -> bool {
        let file = self.path.join(name);
        self.settings.owner.run(|| fs::metadata(file)).is_ok()
    }

    /// Replaces a file in one step that survives a loss of power.
    fn write(self, name: &str, bytes: &[u8]) -> Result<(), String> {
        let (file, options) = (
            self.path.join(name),
            Options::synced(0o600).draft("systole.new"),
        );
        let write = || host::file::replace(&file, bytes, options).map(drop);
        let written = self.settings.owner.run(write);
        written.map_err(|error| format!("cannot write {}: {error}", file.display()))
    }
}

fn list(folder: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(fs::read_dir(folder)?.flatten().map(|e| e.path()).collect())
}

/// Returns the place of a tablespace that has no folder for this major version.
fn missing_tablespace(data: &Path, version: &str) -> Option<PathBuf> {
    let start = format!("PG_{version}_");
    let is_own = |entry: &PathBuf| {
        let name = entry.file_name().unwrap_or_default();
        name.to_string_lossy().starts_with(&start) && entry.is_dir()
    };
    let mut links = list(&data.join("pg_tblspc")).ok()?.into_iter();
    links.find_map(|link| {
        let place = fs::read_link(&link).ok()?;
        (!list(&link).is_ok_and(|all| all.iter().any(is_own))).then_some(place)
    })
}

/// Returns the free bytes of the file system that has this path.
pub(super) fn room(path: &Path) -> Option<u64> {
    let about = rustix::fs::statvfs(path).ok()?;
    Some(about.f_bavail.saturating_mul(about.f_frsize))
}

fn sets(line: &[u8], name: &str) -> bool {
    let mut words = line.trim_ascii_start().split(|b| b" \t=".contains(b));
    words
        .next()
        .is_some_and(|word| word.eq_ignore_ascii_case(name.as_bytes()))
}

/// Reads what follows the name in a line of settings.
fn value_in(rest: &str) -> String {
    let rest = rest.trim_start().trim_start_matches('=').trim_start();
    let Some(quoted) = rest.strip_prefix('\'') else {
        return rest
            .split([' ', '\t', '#'])
            .next()
            .unwrap_or_default()
            .to_owned();
    };
    let (mut value, mut chars) = (String::new(), quoted.chars());
    loop {
        value.push(match chars.next() {
            Some('\\') => match chars.next() {
                Some('n') => '\n',
                Some('r') => '\r',
                other => other.unwrap_or('\\'),
            },
            Some('\'') if chars.next() == Some('\'') => '\'',
            Some('\'') | None => return value,
            Some(c) => c,
        });
    }
}

/// Returns a file of settings that has only these.
pub(super) fn settings_file(values: &Values) -> Vec<u8> {
    overridden(
        b"",
        &Vec::from_iter(values.iter().map(|(name, value)| (&**name, Some(&**value)))),
    )
}

/// Returns a file of settings with these changed. All other lines stay as they are, and so does a file that already says this.
fn overridden(old: &[u8], settings: &[(&str, Option<&str>)]) -> Vec<u8> {
    let mut lines: Vec<Vec<u8>> = old
        .split_inclusive(|byte| *byte == b'\n')
        .map(<[u8]>::to_vec)
        .collect();
    if let Some(last) = lines.last_mut().filter(|line| !line.ends_with(b"\n")) {
        last.push(b'\n');
    }
    for (name, value) in settings {
        let sets_it = |line: &Vec<u8>| sets(line, name);
        let quoted = value.map(|value| {
            let value = value.replace('\\', "\\\\").replace('\'', "''");
            value.replace('\n', "\\n").replace('\r', "\\r")
        });
        let wanted = quoted.map(|value| format!("{name} = '{value}'\n").into_bytes());
        if !lines.iter().filter(|line| sets_it(line)).eq(&wanted) {
            lines.retain(|line| !sets_it(line));
            lines.extend(wanted);
        }
    }
    lines.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_agents_settings_are_changed() {
        let old = b"# Do not edit\r\n PRIMARY_CONNINFO='old'\nwork_mem = '8MB' # gr\xf6\xdfer\nhot_standby = on";
        let wanted = [
            ("primary_conninfo", Some("user='a\\b'")),
            ("hot_standby", None),
        ];
        let new = overridden(old, &wanted);
        assert_eq!(
            new,
            b"# Do not edit\r\nwork_mem = '8MB' # gr\xf6\xdfer\nprimary_conninfo = 'user=''a\\\\b'''\n"
        );
        assert_eq!(overridden(&new, &wanted), new);
    }

    #[test]
    fn a_value_is_read_as_it_was_written() {
        let value = "cp '%p' a\\b\n# c";
        let line = String::from_utf8(overridden(b"", &[("x", Some(value))])).unwrap();
        assert_eq!(value_in(&line[1..]), value);
        assert_eq!(value_in(" 500GB # for the consumer"), "500GB");
    }

    #[test]
    fn a_tablespace_needs_the_folder_of_this_version() {
        let top = tempfile::tempdir().unwrap();
        let (data, place) = (top.path().join("data"), top.path().join("disk"));
        fs::create_dir_all(data.join("pg_tblspc")).unwrap();
        let missing = || missing_tablespace(&data, "15");
        assert_eq!(missing(), None);
        std::os::unix::fs::symlink(&place, data.join("pg_tblspc/16384")).unwrap();
        assert_eq!(missing().as_ref(), Some(&place));
        fs::create_dir_all(place.join("PG_14_202107181")).unwrap();
        assert_eq!(missing().as_ref(), Some(&place));
        fs::create_dir(place.join("PG_15_202209061")).unwrap();
        assert_eq!(missing(), None);
    }

    #[test]
    fn a_value_stays_on_its_line() {
        let new = overridden(b"", &[("primary_conninfo", Some("a\r\nb"))]);
        assert_eq!(new, b"primary_conninfo = 'a\\r\\nb'\n");
    }
}
