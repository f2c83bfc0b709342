//! Starts a virtual machine whose definition has `cache='unsafe'` from a copy of that definition with `cache='writeback'`. The two differ
//! only in that the second passes on the guest's flushes.

use super::Parameters;
use crate::inspection::{
    durability,
    inventory::Remark,
    machine,
    need::Need,
    risks::{self, definition},
};
use cib::Element;
use host::file::{self, Options};
use std::path::Path;

/// At a start, libvirt deletes a definition in this folder, and the agent restores only the file that it was given.
const OF_LIBVIRT: &str = "/etc/libvirt/qemu";

/// With a backing file, the agent finds the machine's image by the path of the definition.
pub(super) fn can_be_overridden(need: &Need) -> bool {
    let file = need
        .paths
        .get("config")
        .and_then(|it| it.canonicalize().ok());
    file.is_some_and(|it| it.parent() != Some(Path::new(OF_LIBVIRT)))
        && need.parameter("backingfile").is_none_or(str::is_empty)
}

pub(super) fn override_caches(need: &Need, replaced: &mut Parameters) -> Result<(), String> {
    let Some(file) = need.paths.get("config").filter(|_| can_be_overridden(need)) else {
        return Ok(());
    };
    let Some(text) = with_safe_caches(&definition(file)?, &machine::text(file)?) else {
        return Ok(());
    };
    let runner = client::agents::runner();
    let folder = runner.config().scratch_dir.as_ref();
    let folder = folder.ok_or("the agents have no folder for their files")?;
    let copy = folder.join(format!("{}.definition.xml", need.id));
    let written = file::replace(&copy, text.as_bytes(), Options::unsynced(0o600));
    written.map_err(|error| format!("cannot write {}: {error}", copy.display()))?;
    replaced.insert("config".to_owned(), copy.display().to_string());
    Ok(())
}

/// Judges the machine as it runs, which may be as an earlier start has left it.
pub(super) fn remarks(need: &Need) -> Vec<Remark> {
    let running = need.paths.get("config").and_then(|file| {
        let name = definition(file).ok()?.child("name")?.text();
        machine::running_domain(need.parameter("hypervisor"), name.trim())
    });
    let found = running.iter().flat_map(risks::written_disks);
    let mut found = Vec::from_iter(found.filter_map(durability::virtual_disk));
    for remark in &mut found {
        remark.next = format!(
            "{}, and then: systole service restart {}",
            remark.next, need.id
        );
    }
    found
}

/// The agent reads the definition line by line, so the rest of its text must stay as it is.
fn with_safe_caches(domain: &Element, text: &str) -> Option<String> {
    risks::written_disks(domain).find_map(durability::virtual_disk)?;
    let text = text.replace("cache='unsafe'", "cache='writeback'");
    Some(text.replace("cache=\"unsafe\"", "cache=\"writeback\""))
}
