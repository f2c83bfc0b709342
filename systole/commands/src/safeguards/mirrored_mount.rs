//! Has the file system of the template `drbd` mounted with `sync`, also if an earlier release has made the service. DRBD mirrors only what
//! has reached the device, so a file that an application has closed without `fsync` would otherwise be lost with the node.

use super::Parameters;
use crate::{
    configuration::{self as config, TEMPLATE},
    inspection::{durability::loss, inventory::Remark, need::Need},
};
use cib::Element;
use client::time;
use nix::sys::statvfs::{FsFlags, statvfs};
use scheduler::view::Values;
use std::process::Command;

/// The parameter with the options for `mount`.
pub(crate) const OPTIONS: &str = "options";
/// The option with which every write waits for the device.
pub(crate) const SYNC: &str = "sync";
/// The option of an application that flushes its files by itself.
pub(crate) const ASYNC: &str = "async";

/// Whether this is such a file system, and its options do not say what the administrator wants.
pub(super) fn lacks_choice(need: &Need, document: &Element) -> bool {
    let mut options = need.parameter(OPTIONS).unwrap_or_default().split(',');
    let is_of_template = || {
        let values = Values::of(document, time::now_s(), &need.id, None);
        values.is_some_and(|it| it.meta.get(TEMPLATE).is_some_and(|it| it == "drbd"))
    };
    need.agent == config::FILE_SYSTEM_AGENT
        && !options.any(|it| [SYNC, ASYNC].contains(&it))
        && is_of_template()
}

/// Adds the option for a start.
pub(super) fn complete(need: &Need, replaced: &mut Parameters) {
    let given = need.parameter(OPTIONS).filter(|it| !it.is_empty());
    let options = Vec::from_iter(given.into_iter().chain([SYNC])).join(",");
    replaced.insert(OPTIONS.to_owned(), options);
}

/// Switches a mounted file system over, if the cluster manages it. Returns the problem that remains.
pub(super) fn correct(need: &Need, is_managed: bool) -> Option<Remark> {
    let folder = need.parameter("directory")?;
    // Without the mount, this would change the file system above it.
    host::mounts::at(&std::fs::canonicalize(folder).ok()?)?;
    let is_lax = || statvfs(folder).is_ok_and(|it| !it.flags().contains(FsFlags::ST_SYNCHRONOUS));
    if is_managed && is_lax() {
        // Whatever this leaves is reported.
        let _ = Command::new("mount")
            .args(["-o", "remount,sync", folder])
            .output();
    }
    is_lax().then(|| {
        loss(
            format!("{folder} is mounted without '{SYNC}', so a loss of power loses the files that were not flushed"),
            format!("mount -o remount,{SYNC} {folder}"),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The options with which the disk of a service starts.
    fn options(template: &str, given: Option<&str>) -> Option<String> {
        let document = Element::parse(&format!(
            r#"<cib><configuration><resources><group id="mail">
            <meta_attributes id="m"><nvpair id="t" name="systole-template" value="{template}"/></meta_attributes>
            <primitive id="disk" class="ocf" provider="heartbeat" type="Filesystem"/></group></resources></configuration><status/></cib>"#
        ));
        let mut all = Parameters::from_iter(given.map(|it| (OPTIONS.to_owned(), it.to_owned())));
        let need = Need::of_operation("disk", config::FILE_SYSTEM_AGENT, all.clone());
        if lacks_choice(&need, &document.unwrap()) {
            complete(&need, &mut all);
        }
        all.remove(OPTIONS)
    }

    #[test]
    fn the_disk_of_an_old_mirrored_service_starts_with_sync_unless_somebody_has_chosen() {
        assert_eq!(options("drbd", None).unwrap(), "sync");
        assert_eq!(options("drbd", Some("noatime")).unwrap(), "noatime,sync");
        assert_eq!(options("drbd", Some("ro,async")).unwrap(), "ro,async");
        assert_eq!(options("nfs", None), None);
    }
}
