//! Copies the plain directory of the chosen node into a new mirror.
//!
//! A worker makes the first pass while the application runs. The promotion makes the last pass, once the application has stopped. Until
//! that promotion is recorded, the plain directory is untouched, and everything here can be repeated.

use super::{directory, drbd::Drbd, settings::Settings, volume};
use crate::{call::Call, programs::run, scratch};
use cib::Element;
use client::time::now_s;
use scheduler::view::{Probes, View};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// The action of the worker.
pub(super) const WORKER: &str = "first-pass";

/// How the worker has ended. It lasts until the node boots.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) enum Outcome {
    #[default]
    None,
    Done {
        began_s: i64,
    },
    Failed(String),
}

impl Outcome {
    pub(super) fn read(call: &Call) -> Self {
        scratch::read(&file(call))
    }

    pub(super) fn write(&self, call: &Call) -> Result<(), String> {
        scratch::write(&file(call), self)
    }
}

fn file(call: &Call) -> PathBuf {
    call.scratch_dir
        .join(format!("mirror-{}.first-pass", call.id))
}

/// The folder below which a volume is mounted while it is copied.
pub(super) fn stage(call: &Call) -> PathBuf {
    call.scratch_dir.join(format!("mirror-{}.stage", call.id))
}

/// Is the worker.
pub(super) fn work(call: &Call, settings: &Settings) -> Result<(), String> {
    let (drbd, began_s, source) = (
        Drbd::of(call, settings.number),
        now_s(),
        &*settings.directory,
    );
    let device = drbd.device();
    let pass = || {
        directory::unmount(&device)?;
        drbd.order(&["--", "--force", "primary"])?;
        let label = volume::label(&call.id);
        run(
            &[
                "mkfs.ext4",
                "-qF",
                "-m0",
                "-b4096",
                "-i8192",
                "-Enodiscard",
                "-L",
                &label,
                &device,
            ],
            3_600,
        )?;
        // After a flush, the next write through `mmap` changes the time of its file again.
        run(
            &["sh", "-ec", r#"mkdir -p "$0"; sync -f "$0""#, source],
            3_600,
        )?;
        directory::staged(&device, &stage(call), |volume| {
            directory::copy(source, volume)
        })
    };
    let result = pass().and(drbd.order(&["secondary"]));
    result
        .map_or_else(Outcome::Failed, |()| Outcome::Done { began_s })
        .write(call)
}

/// Returns the ids of the resources that start after the promotion of a clone.
pub(super) fn users<'d>(document: &'d Element, clone: &'d str) -> impl Iterator<Item = &'d str> {
    let orders = document
        .descendants()
        .filter(move |it| it.name() == "rsc_order" && it.attr("first") == Some(clone));
    orders.filter_map(|it| it.attr("then"))
}

/// Returns whether some resources start after the promotion of a clone, and all of them are known to be stopped.
pub(super) fn are_users_stopped(document: &Element, clone: &str) -> bool {
    let (view, probes) = (
        View::of(document, now_s()),
        Probes::to_come(document, now_s()),
    );
    let users = Vec::from_iter(users(document, clone).filter_map(|id| view.find(id)));
    let is_stopped = |user: &_| {
        let mut parts = view
            .primitives(*user)
            .into_iter()
            .filter_map(|at| view.resources.get(at));
        parts.all(|it| it.running_on.is_empty() && !it.is_pending)
            && probes.may_find(&view, *user).is_empty()
    };
    !users.is_empty() && users.iter().all(is_stopped)
}
