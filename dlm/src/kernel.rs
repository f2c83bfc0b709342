//! Reads and writes the lock manager's files in configfs and sysfs.

use crate::{Result, cannot};
use dlm_core::driver::{Driver, Kernel, Shown};
use protocol::lockspaces::NodeId;
use rustix::io::Errno;
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, ErrorKind, Write},
    net::IpAddr,
    path::{Path, PathBuf},
};

/// Where configfs is mounted.
pub(crate) const CONFIGFS: &str = "/sys/kernel/config";
/// The lock manager's folder there, which exists once its module is loaded.
pub(crate) const SUBSYSTEM: &str = "/sys/kernel/config/dlm";
const CLUSTER: &str = "/sys/kernel/config/dlm/cluster";
const LOCKSPACES: &str = "/sys/kernel/dlm";
const GFS2: &str = "/sys/fs/gfs2";

/// The bit of `recover_status` that says that this node has finished its part of a recovery.
const RECOVERED: u32 = 0x40;

/// The size of the kernel's `sockaddr_storage`.
const ADDRESS_BYTES: usize = 128;

/// Names the cluster, which a file system compares with its superblock, and lets file systems take part in recoveries.
pub(crate) fn prepare(cluster_name: &str) -> io::Result<()> {
    let cluster = Path::new(CLUSTER);
    make(cluster)?;
    put(&cluster.join("cluster_name"), cluster_name)?;
    put(&cluster.join("recover_callbacks"), "1")
}

/// Returns the kernel's lockspaces. A listing can skip one while another is being removed, and a lockspace that seems to be gone gives up
/// its locks. So those that `driver` knows are looked up by their names.
pub(crate) fn lockspaces(driver: Option<&Driver>) -> Result<Kernel> {
    let listed = folders(Path::new(LOCKSPACES))?
        .into_iter()
        .map(|(name, _)| name);
    let known = driver
        .into_iter()
        .flat_map(Driver::lockspaces)
        .map(|(name, ..)| name.to_owned());
    let mut all = Kernel::new();
    for name in BTreeSet::from_iter(listed.chain(known)) {
        all.extend(shown(&Path::new(LOCKSPACES).join(&name))?.map(|it| (name, it)));
    }
    Ok(all)
}

/// Returns `None` only if the kernel says that the lockspace is gone.
fn shown(dir: &Path) -> Result<Option<Shown>> {
    let number = |file: &str, radix| -> Result<Option<u32>> {
        let path = dir.join(file);
        let text = match fs::read_to_string(&path) {
            Err(error)
                if matches!(
                    Errno::from_io_error(&error),
                    Some(Errno::NOENT | Errno::NODEV)
                ) =>
            {
                return Ok(None);
            }
            read => read.map_err(cannot("read", &path))?,
        };
        let number = u32::from_str_radix(text.trim(), radix);
        Ok(Some(number.map_err(|_| {
            format!("{} has no number, but '{text}'", path.display())
        })?))
    };
    let Some((id, status)) = number("id", 10)?.zip(number("recover_status", 16)?) else {
        return Ok(None);
    };
    let awaits = read(&dir.join("recover_nodeid")).and_then(|it| it.trim().parse().ok());
    let mut shown = Shown::default();
    (shown.id, shown.is_started) = (id, status != 0);
    shown.awaits = awaits.filter(|_| status & RECOVERED == 0).unwrap_or(0);
    Ok(Some(shown))
}

/// Returns the GFS2 file systems that use the lock manager and have withdrawn.
pub(crate) fn withdrawn() -> io::Result<BTreeSet<String>> {
    let says = |dir: &Path, file, text| read(&dir.join(file)).is_some_and(|it| it.trim() == text);
    let all = folders(Path::new(GFS2))?.into_iter();
    let all = all.filter(|(_, dir)| {
        says(dir, "withdraw", "1") && says(dir, "lock_module/proto_name", "lock_dlm")
    });
    Ok(all.map(|(name, _)| name).collect())
}

fn peers() -> PathBuf {
    Path::new(CLUSTER).join("comms")
}

pub(crate) fn add_peer(id: NodeId, address: &str, is_own: bool) -> Result {
    let address = address
        .parse()
        .map_err(|_| format!("'{address}' of node {id} is not an IP address"))?;
    let dir = peers().join(id.to_string());
    make(&dir)?;
    put(&dir.join("nodeid"), id.to_string())?;
    // A second write would add a second address.
    if read(&dir.join("addr_list")).is_none_or(|it| it.trim().is_empty()) {
        put(&dir.join("addr"), socket_address(address))?;
    }
    if is_own {
        put(&dir.join("local"), "1")?;
    }
    Ok(())
}

fn socket_address(address: IpAddr) -> [u8; ADDRESS_BYTES] {
    use rustix::net::AddressFamily;
    let (family, at, octets) = match address {
        IpAddr::V4(it) => (AddressFamily::INET, 4, it.octets().to_vec()),
        IpAddr::V6(it) => (AddressFamily::INET6, 8, it.octets().to_vec()),
    };
    let mut bytes = [0; ADDRESS_BYTES];
    bytes[..2].copy_from_slice(&family.as_raw().to_ne_bytes());
    bytes[at..at + octets.len()].copy_from_slice(&octets);
    bytes
}

pub(crate) fn remove_peer(id: NodeId) -> io::Result<()> {
    remove(&peers().join(id.to_string()))
}

pub(crate) fn remove_all_peers() -> io::Result<()> {
    folders(&peers())?
        .iter()
        .try_for_each(|(_, dir)| remove(dir))
}

fn space(name: &str) -> PathBuf {
    Path::new(CLUSTER).join("spaces").join(name)
}

pub(crate) fn add_member(name: &str, id: NodeId) -> io::Result<()> {
    let dir = space(name).join(format!("nodes/{id}"));
    make(&space(name))?;
    make(&dir)?;
    put(&dir.join("nodeid"), id.to_string())
}

pub(crate) fn remove_member(name: &str, id: NodeId) -> io::Result<()> {
    remove(&space(name).join(format!("nodes/{id}")))
}

pub(crate) fn remove_all_members(name: &str) -> io::Result<()> {
    let members = folders(&space(name).join("nodes"))?;
    members.iter().try_for_each(|(_, dir)| remove(dir))?;
    remove(&space(name))
}

/// Writes one of a lockspace's files in sysfs, unless the lockspace is gone.
pub(crate) fn tell(name: &str, file: &str, value: impl Into<i64>) -> io::Result<()> {
    let dir = Path::new(LOCKSPACES).join(name);
    let written = put(&dir.join(file), value.into().to_string());
    written.or_else(|error| if dir.exists() { Err(error) } else { Ok(()) })
}

fn read(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok()
}

fn put(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    let file = File::options().write(true).open(path);
    let written = file.and_then(|mut it| it.write_all(content.as_ref()));
    written.map_err(cannot("write", path))
}

fn make(dir: &Path) -> io::Result<()> {
    unless(ErrorKind::AlreadyExists, fs::create_dir(dir)).map_err(cannot("create", dir))
}

fn remove(dir: &Path) -> io::Result<()> {
    unless(ErrorKind::NotFound, fs::remove_dir(dir)).map_err(cannot("remove", dir))
}

/// Returns the folders in a folder, with their names. A folder that does not exist has none.
fn folders(dir: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    let entries = fs::read_dir(dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = unless(ErrorKind::NotFound, entries).map_err(cannot("read", dir))?;
    let all = entries
        .iter()
        .filter(|it| it.file_type().is_ok_and(|it| it.is_dir()));
    Ok(all
        .map(|it| (it.file_name().to_string_lossy().into_owned(), it.path()))
        .collect())
}

/// Takes an error of this kind for an empty result.
pub(crate) fn unless<T: Default>(kind: ErrorKind, result: io::Result<T>) -> io::Result<T> {
    result.or_else(|error| {
        if error.kind() == kind {
            Ok(T::default())
        } else {
            Err(error)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lockspace_that_cannot_be_read_does_not_count_as_gone() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(shown(&dir.path().join("gone")).unwrap(), None);
        fs::write(dir.path().join("recover_status"), "ff\n").unwrap();
        fs::create_dir(dir.path().join("id")).unwrap();
        assert!(shown(dir.path()).is_err());
        fs::remove_dir(dir.path().join("id")).unwrap();
        fs::write(dir.path().join("id"), "17\n").unwrap();
        assert_eq!(
            shown(dir.path()).unwrap().map(|it| (it.id, it.is_started)),
            Some((17, true))
        );
    }

    #[test]
    fn an_address_is_laid_out_as_the_kernel_expects_it() {
        let four = socket_address("192.0.2.7".parse().unwrap());
        assert_eq!(four[..9], [2, 0, 0, 0, 192, 0, 2, 7, 0]);
        let six = socket_address("2001:db8::7".parse().unwrap());
        assert_eq!(
            (six[0], &six[8..12], six[23]),
            (10, &[0x20, 1, 0xd, 0xb8][..], 7)
        );
    }
}
