//! Recognises a member's machine after it was reinstalled (safety.md, 43).
//!
//! Every daemon names its hardware when it greets, and the others remember that with its boot. A machine that is not recognised
//! only has to wait for another proof. So two machines must never look alike, but one may change.

mod machine;
mod virtual_machine;

pub use machine::machine_id;
pub use virtual_machine::is_virtual_machine;

use crate::{
    checked,
    config::{Config, Paths},
    corosync::Files,
    durable::{self, FileError},
    identity::hex,
    life,
};
use nix::ifaddrs::getifaddrs;
use proto::peer::Hello;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

/// One boot of one machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Boot {
    /// Empty if it is not known.
    hardware: String,
    id: String,
}

impl Boot {
    /// Returns the present one, unless a daemon has run in it, which may have left resources running.
    pub(crate) fn unused(run_dir: &Path) -> Option<Self> {
        Some(Self {
            hardware: fingerprint()?,
            id: life::unused_boot(run_dir)?,
        })
    }

    /// Returns whether this is a later boot of the machine on which a member was last heard.
    pub(crate) fn follows(&self, paths: &Paths, cluster_id: &str, raft_id: u64) -> bool {
        let sealed = fs::read(file_of(paths, raft_id)).unwrap_or_default();
        let json = checked::unseal(&sealed).unwrap_or_default();
        serde_json::from_slice(json).is_ok_and(|(cluster, last): (String, Self)| {
            let is_same = !last.hardware.is_empty() && last.hardware == self.hardware;
            cluster == cluster_id && is_same && last.id != self.id
        })
    }
}

/// Returns what this node's greetings say about its hardware. A node that cannot read `corosync.conf` says nothing.
#[must_use]
pub fn own(config: &Config) -> Option<String> {
    Files::of(&config.paths).and_then(|_| fingerprint())
}

/// Remembers durably what a member's greeting has said about its hardware.
///
/// # Errors
/// The kernel refuses.
pub fn remember(paths: &Paths, hello: &Hello, hardware: Option<String>) -> Result<(), FileError> {
    let file = file_of(paths, hello.raft_id);
    if hardware.is_none() && !file.exists() {
        return Ok(());
    }
    let boot = Boot {
        hardware: hardware.unwrap_or_default(),
        id: hello.life_id.clone(),
    };
    let sealed = checked::seal(&serde_json::to_vec(&(&hello.cluster_id, boot)).unwrap_or_default());
    if fs::read(&file).is_ok_and(|stored| stored == sealed) {
        return Ok(());
    }
    durable::create_dir(file.parent().unwrap_or(&file), 0o700)?;
    durable::write(&file, &sealed, 0o600)
}

fn file_of(paths: &Paths, raft_id: u64) -> PathBuf {
    paths.state_dir.join("hardware").join(raft_id.to_string())
}

/// Returns a digest of the firmware's UUID and the addresses of the network cards. The UUID alone is not enough, because containers
/// and some series of boards share it.
fn fingerprint() -> Option<String> {
    let addresses = BTreeSet::from_iter(addresses().into_iter().map(|it| it.address));
    if addresses.is_empty() {
        return None;
    }
    let text = firmware_uuid() + &String::from_iter(addresses);
    Some(hex(&Sha256::digest(text)))
}

fn firmware_uuid() -> String {
    let uuid = fs::read_to_string("/sys/class/dmi/id/product_uuid").unwrap_or_default();
    uuid.to_ascii_lowercase()
}

/// The hardware address of a network interface.
struct Address {
    address: String,
    /// The kernel has made it up (`NET_ADDR_RANDOM`).
    is_random: bool,
}

/// Returns the addresses of the network cards, or else those of the other interfaces.
fn addresses() -> Vec<Address> {
    let (mut cards, mut others) = (Vec::new(), Vec::new());
    for interface in getifaddrs().into_iter().flatten() {
        let address = interface.address.and_then(|it| it.as_link_addr()?.addr());
        let Some(address) = address.filter(|address| *address != [0; 6]) else {
            continue;
        };
        let folder = Path::new("/sys/class/net").join(&interface.interface_name);
        // A bond gives its cards another address.
        let address = fs::read_to_string(folder.join("bonding_slave/perm_hwaddr"))
            .map_or_else(|_| hex(&address), |own| own.trim().replace(':', ""));
        let origin = fs::read_to_string(folder.join("addr_assign_type"));
        let is_random = origin.is_ok_and(|it| it.trim() == "1");
        match folder.join("device").exists() {
            true => cards.push(Address { address, is_random }),
            false => others.push(Address { address, is_random }),
        }
    }
    // Bridges and tunnels change with the installation, but a container has nothing else.
    if cards.is_empty() { others } else { cards }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_boot_of_the_same_hardware_follows_a_member() {
        let dir = tempfile::tempdir().unwrap();
        let paths = Paths {
            state_dir: dir.path().into(),
            ..Paths::default()
        };
        let hello = Hello {
            cluster_id: "shop".into(),
            raft_id: 2,
            life_id: "first".into(),
            ..Hello::default()
        };
        let follows = |hardware: &str, id: &str, cluster, raft_id| {
            let (hardware, id) = (hardware.into(), id.into());
            Boot { hardware, id }.follows(&paths, cluster, raft_id)
        };
        remember(&paths, &hello, Some("board".into())).unwrap();
        assert!(follows("board", "second", "shop", 2));
        assert!(!follows("board", "first", "shop", 2));
        assert!(!follows("spare", "second", "shop", 2));
        assert!(!follows("board", "second", "bank", 2));
        assert!(!follows("board", "second", "shop", 3));

        remember(&paths, &hello, None).unwrap();
        assert!(!follows("board", "second", "shop", 2));
        assert!(!follows("", "second", "shop", 2));
    }
}
