//! Removes what the agent has made and no longer needs. It never removes the owner's data, and never makes a standby writable.

use super::{
    directory::Directory,
    instance::Instance,
    rules::{archive, synchronous::SLOT},
    settings::{Settings, beside},
    slots::{AWAITED_SLOTS, LIMIT},
    tablespaces::{self, empty},
};
use crate::replicated::Shell as _;
use std::{fs, time::Instant};

/// The settings that every copy has only for the agent's sake. `wal_log_hints` is not among them: a copy that has run without it cannot
/// be rewound safely if the service is added again.
const OWN_SETTINGS: [&str; 6] = [
    "hot_standby",
    "primary_conninfo",
    "primary_slot_name",
    "recovery_target_timeline",
    "wal_retrieve_retry_interval",
    AWAITED_SLOTS,
];

impl Instance {
    /// Leaves a stopped copy to its owner, if its service is being removed.
    pub(super) fn release(&mut self) -> Result<(), String> {
        if !self.directory().was_run_by_agent() || !self.cluster()?.is_being_removed() {
            return Ok(());
        }
        let directory = self.directory();
        let mut names = Vec::from(OWN_SETTINGS);
        // A standby keeps the value with which it acknowledges nothing if somebody promotes it by mistake.
        names.extend((!directory.is_standby()).then_some("synchronous_standby_names"));
        let is_own_limit = directory.override_of(LIMIT) == directory.notes().slot_limit;
        names.extend(is_own_limit.then_some(LIMIT));
        directory.drop_slots(|name| name.starts_with(SLOT) || name == archive::SLOT)?;
        directory.keep_password(None)?;
        let unset = Vec::from_iter(names.into_iter().map(|name| (name, None)));
        directory.set(&unset).map(drop)
    }
}

/// Removes what has arrived of a new copy that was interrupted, as far as the time allows. The next call goes on with the rest.
pub(super) fn discard_partial_copy(settings: &Settings, until: Instant) {
    let (new, owner) = (beside(&settings.data, "new-copy"), &settings.owner);
    let notes = beside(&settings.data, tablespaces::NOTES);
    if fs::symlink_metadata(&notes).is_ok() {
        let cleared = owner.run(|| tablespaces::clear(&notes, &settings.data, until));
        let parent = notes.parent().unwrap_or(&notes);
        // The next copy tries again.
        let _ = cleared.and_then(|()| settings.work_in(parent, || fs::remove_dir(&notes)));
    }
    if fs::symlink_metadata(&new).is_err() {
        return;
    }
    // That folder was empty when the copy began.
    let log = Directory::at(settings, &new).log_place();
    let log = log.filter(|it| Directory::of(settings).log_place().as_ref() != Some(it));
    let emptied = owner.run(|| {
        let mut folders = log.iter().chain([&new]).filter(|folder| folder.is_dir());
        folders.try_for_each(|folder| empty(folder, until))
    });
    let parent = new.parent().unwrap_or(&new);
    // What cannot be removed now is removed before the next copy.
    let _ = emptied.and_then(|()| settings.work_in(parent, || fs::remove_dir(&new)));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::programs::in_seconds;

    #[test]
    fn a_folder_is_emptied_in_time_and_what_it_links_to_stays() {
        let top = tempfile::tempdir().unwrap();
        let (copy, other) = (top.path().join("copy"), top.path().join("other"));
        fs::create_dir_all(copy.join("base/1")).unwrap();
        fs::create_dir_all(other.join("kept")).unwrap();
        std::os::unix::fs::symlink(&other, copy.join("link")).unwrap();
        assert!(empty(&copy, Instant::now()).is_err() && copy.join("base").exists());
        empty(&copy, in_seconds(60)).unwrap();
        assert_eq!(fs::read_dir(&copy).unwrap().count(), 0);
        assert!(other.join("kept").exists());
    }
}
