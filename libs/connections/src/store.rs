//! The files through which a node's daemon passes lists to its agents. They last until the node boots.

use crate::List;
use host::file::{self, Options};
use std::{
    fs, io,
    net::IpAddr,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

const SPARED: &str = "spared-ports";

/// A folder that only its owner can read, with a folder for each address.
#[derive(Clone, Debug)]
pub struct Store(PathBuf);

impl Store {
    /// Takes the folder in which agents keep their state.
    #[must_use]
    pub fn below(scratch_dir: &Path) -> Self {
        Self(scratch_dir.join("connections"))
    }

    /// Replaces the list that the members have sent for an address, or the one of this remote node. A remote node is believed only
    /// about itself, so it replaces no other list.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn keep(&self, address: IpAddr, remote: Option<&str>, list: &List) -> io::Result<()> {
        let name = remote.map_or("members".to_owned(), |node| {
            format!("remote-{}", node.replace('/', "_"))
        });
        write(&self.0.join(address.to_string()), &name, &list.to_string())
    }

    /// Returns the lists for an address, and forgets them.
    #[must_use]
    pub fn take(&self, address: IpAddr) -> Vec<List> {
        let files = fs::read_dir(self.0.join(address.to_string()));
        let lists = files.into_iter().flatten().flatten().filter_map(|file| {
            let text = fs::read_to_string(file.path()).ok()?;
            // A list that stays only costs some packets.
            let _ = fs::remove_file(file.path());
            Some(List::read(&text))
        });
        lists.collect()
    }

    /// Returns whether a list of connections for `address` has arrived from another node since the last call of [`Self::take`]. Only the
    /// node that has an address sends such lists, so `true` means that another node has had the address since then.
    #[must_use]
    pub fn has_list(&self, address: IpAddr) -> bool {
        fs::read_dir(self.0.join(address.to_string())).is_ok_and(|mut it| it.next().is_some())
    }

    /// Notes the ports of the cluster's own connections.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn spare(&self, ports: &[u16]) -> io::Result<()> {
        let lines = ports.iter().map(|port| format!("{port}\n"));
        write(&self.0, SPARED, &String::from_iter(lines))
    }

    /// Returns those ports.
    #[must_use]
    pub fn spared(&self) -> Vec<u16> {
        let text = fs::read_to_string(self.0.join(SPARED)).unwrap_or_default();
        text.lines().filter_map(|it| it.parse().ok()).collect()
    }
}

fn write(folder: &Path, name: &str, text: &str) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true).mode(0o700).create(folder)?;
    file::replace(
        &folder.join(name),
        text.as_bytes(),
        Options::unsynced(0o666),
    )
    .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remote_node_replaces_only_its_own_list_and_lists_are_taken_once() {
        let folder = tempfile::tempdir().unwrap();
        let (store, address) = (Store::below(folder.path()), "2001:db8::1".parse().unwrap());
        for (remote, port) in [(None, 1), (None, 2), (Some("../far"), 3)] {
            let list = List::read(&format!("::9 80 {port}"));
            store.keep(address, remote, &list).unwrap();
        }
        let mut taken = Vec::from_iter(store.take(address).iter().map(List::to_string));
        taken.sort();
        assert_eq!(taken, ["::9 80 2\n", "::9 80 3\n"]);
        assert_eq!(store.take(address), []);
    }
}
