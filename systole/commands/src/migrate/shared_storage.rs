//! Says what becomes of fencing by SBD and by SCSI reservations.

use super::{
    document,
    report::{self, Fate, Report},
};
use cib::Element;
use sbd::settings::{self, MAX_DISKS, Settings};
use std::collections::BTreeSet;

/// `settings` are those of sbd, if their file exists.
pub(super) fn check(document: &Element, settings: Option<&Settings>, report: &mut Report) {
    let mut has_sbd = false;
    for device in document::definitions(document) {
        let [id, kind] = ["id", "type"].map(|name| device.attr(name).unwrap_or_default());
        if let Some(name) = settings::disks_parameter(kind) {
            has_sbd = true;
            let (fate, text) = sbd_device(parameter(device, name), settings);
            report.about(id, (fate, &text));
        } else if kind == "fence_scsi" && parameter(device, "key_value") != Some("hash") {
            let text = "the nodes keep their keys only if they join in the order of the steps below, which is that of corosync.conf";
            report.about(id, (Fate::Changed, text));
        }
    }
    if has_sbd || settings.is_some_and(|settings| !settings.disks().is_empty()) {
        report.changed(
            "sbd starts and stops with Systole if sbd.service stays enabled. It runs without its Pacemaker integration, so a \
             node resets itself when it loses its only disk, or two disks (docs/shared-storage.md)",
        );
    } else if settings.is_some() {
        report.about("sbd without a disk is not started", report::WATCHDOG);
    }
}

fn sbd_device(list: Option<&str>, settings: Option<&Settings>) -> (Fate, String) {
    let Some(settings) = settings else {
        let text = "the settings of sbd are missing; the device fences only nodes that run sbd, so run \
                    'systole fence setup' for it on each node (docs/shared-storage.md)";
        return (Fate::Open, text.to_owned());
    };
    let watched = settings.disks();
    let written = list.map_or_else(|| watched.clone(), settings::disks_of_device);
    let mistake = if !(1..=MAX_DISKS).contains(&watched.len()) {
        format!(
            "SBD_DEVICE must name one to three disks, and names {}",
            watched.len()
        )
    } else if BTreeSet::from_iter(&written) != BTreeSet::from_iter(&watched) {
        format!(
            "it writes to {}, but sbd watches {}; give both the same paths",
            written.join(", "),
            watched.join(", ")
        )
    } else if settings.watchdog().is_none() {
        "sbd runs without a watchdog, so its messages prove nothing; set SBD_WATCHDOG_DEV"
            .to_owned()
    } else {
        return (Fate::Taken, format!("SBD on {}", watched.join(", ")));
    };
    (Fate::Wrong, mistake)
}

fn parameter<'d>(device: &'d Element, name: &str) -> Option<&'d str> {
    let sets = device.children_named("instance_attributes");
    let mut pairs = sets.flat_map(Element::children);
    pairs
        .find(|pair| pair.attr("name") == Some(name))?
        .attr("value")
}
