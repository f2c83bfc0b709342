//! Reads the files of a server that the cluster does not configure, and has [`durability`] judge them. It changes nothing.

use super::{durability, inventory::Remark, machine, need::Need};
use cib::Element;
use ocf_runner::{KnownProgram, Server};
use std::path::{Path, PathBuf};

const GANESHA: &str = "/etc/ganesha/ganesha.conf";

/// Returns the settings with which the server of a resource loses writes or locks. `mounted`: see [`mounted`].
///
/// # Errors
/// The settings cannot be read.
pub(crate) fn in_files(need: &Need, mounted: &[PathBuf]) -> Result<Vec<Remark>, String> {
    let server = KnownProgram::server_of(need.kind(), need.parameter("binfile"));
    let file = need.paths.get("config").map(PathBuf::as_path);
    Ok(match (server.filter(|_| !need.accepts_loss), file) {
        (Some(Server::Drbd), _) if need.agent.starts_with("ocf:") => {
            let name = need.parameter("drbd_resource").unwrap_or_default();
            let dump = machine::drbd_configuration(need.paths.get("drbdconf"))?;
            durability::drbd(name, &dump)?
        }
        (Some(Server::NfsUnit | Server::NfsAgent), _) => {
            durability::exports(&machine::exports(Path::new("/etc"))?)
        }
        (Some(Server::NfsExport), _) => {
            let [folder, options] =
                ["directory", "options"].map(|it| need.parameter(it).unwrap_or_default());
            durability::exports(&format!("{folder} ({options})"))
        }
        (Some(Server::Ganesha), _) if !mounted.is_empty() => {
            let text = ganesha_configuration(file.unwrap_or(Path::new(GANESHA)))?;
            let is_shared = |folder: &Path| {
                let real = folder.ancestors().find_map(|it| it.read_link().ok());
                let mut paths = [folder].into_iter().chain(real.as_deref());
                paths.any(|path| mounted.iter().any(|it| path.starts_with(it)))
            };
            Vec::from_iter(durability::ganesha(&text, is_shared))
        }
        (Some(Server::VirtualMachine), Some(file)) => {
            Vec::from_iter(written_disks(&definition(file)?).filter_map(durability::virtual_disk))
        }
        _ => Vec::new(),
    })
}

/// The folders on which the cluster mounts file systems.
pub(crate) fn mounted(needs: &[Need]) -> Vec<PathBuf> {
    let file_systems = needs
        .iter()
        .filter(|need| need.kind() == "Filesystem" || need.agent == ocf_agents::mirror::AGENT);
    Vec::from_iter(file_systems.filter_map(|need| need.paths.get("directory").cloned()))
}

/// Reads libvirt's definition of a virtual machine.
pub(crate) fn definition(file: &Path) -> Result<Element, String> {
    let cannot = |error: &dyn std::fmt::Display| format!("cannot read {}: {error}", file.display());
    let text = cib::store::Includes::default()
        .read_text(file)
        .map_err(|error| cannot(&error))?;
    Element::parse(&text).map_err(|error| cannot(&error))
}

pub(super) fn disks(domain: &Element) -> impl Iterator<Item = &Element> {
    domain.descendants().filter(|e| e.name() == "disk")
}

pub(crate) fn written_disks(domain: &Element) -> impl Iterator<Item = &Element> {
    disks(domain).filter(|disk| durability::is_written(disk))
}

/// The text of a file, with that of the files which it includes itself in place of their lines.
fn ganesha_configuration(file: &Path) -> Result<String, String> {
    let mut whole = String::new();
    for line in machine::text(file)?.lines() {
        whole += &match line.trim().strip_prefix("%include") {
            Some(name) => machine::text(&file.with_file_name(name.trim().trim_matches('"')))?,
            None => line.to_owned(),
        };
        whole.push('\n');
    }
    Ok(whole)
}
