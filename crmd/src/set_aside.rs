//! Changes of the configuration that went out of force when this node gave way to another generation (safety.md, 35).
//!
//! Each time leaves a patch and the whole former configuration. The patch is reported until a person removes it. So is a
//! damaged log that was replaced (safety.md, 41).

use crate::{
    events::{Event, Events},
    machine::Work,
};
use cib::{Element, Version};
use crmd_core::input::Input;
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};
use transport::durable::{self, FileError};

const PATCH: &str = "diff";
const DAMAGED: &str = "damaged";
/// Pause between two checks whether the patches are still there.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// Returns their folder, given the path of the log.
pub(crate) fn beside(log: &Path) -> PathBuf {
    log.with_file_name("set-aside")
}

/// Saves a configuration and the patch of its changes. The name depends on the content, so a second attempt adds no files.
pub(crate) fn save(
    dir: &Path,
    configuration: &Element,
    changes: &Element,
) -> Result<(), FileError> {
    let digest = cib::digest::of_result(configuration);
    let name = dir.join(format!(
        "epoch-{}-{digest:.8}",
        Version::of(configuration).epoch
    ));
    durable::create_dir(dir, 0o700)?;
    for (extension, xml) in [("xml", configuration), (PATCH, changes)] {
        durable::write(
            &name.with_extension(extension),
            xml.to_xml().as_bytes(),
            0o600,
        )?;
    }
    Ok(())
}

/// Returns where a damaged log is to be kept. Only the first and the latest are, or a failing disk would fill itself.
pub(crate) fn place_for_damaged(log: &Path) -> PathBuf {
    let dir = beside(log);
    let [first, latest] = ["raft", "raft-again"].map(|name| dir.join(name).with_extension(DAMAGED));
    if first.exists() { latest } else { first }
}

/// Tells the core of the patches until none is left. New ones are only saved while the daemon restarts.
pub(crate) async fn report(dir: PathBuf, work: Work, events: Events) {
    loop {
        let dir = dir.clone();
        let patches = work
            .start(move || patches_in(&dir))
            .await
            .unwrap_or_default();
        let is_last = patches.is_empty();
        if events
            .send(Event::Input(Input::SetAside { patches }))
            .is_err()
            || is_last
        {
            return;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn patches_in(dir: &Path) -> Vec<String> {
    let files = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    let patches = files.filter(|file| file.extension().is_some_and(|e| e == PATCH || e == DAMAGED));
    let mut patches: Vec<String> = patches.map(|file| file.display().to_string()).collect();
    patches.sort();
    patches
}
