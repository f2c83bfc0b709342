//! A disk for a node's database that forgets what was not synced when the node loses its power.

use crate::{namespaces::listener, run};
use std::{io, path::Path, process::Command, time::Duration};

const LIMIT: Duration = Duration::from_secs(120);

/// Gives the database a disk that writes nothing until it is told to.
const ADD_DATA_DISK: &str = r#"
mkdir -p "$1"
EXT2FS_NO_MTAB_OK=1 mkfs.ext4 -q -E lazy_itable_init=0,assume_storage_prezeroed=1 "$1".ext4 1G >/dev/null
mount -o loop,commit=600 "$1".ext4 "$1""#;

/// The call is `EXT4_IOC_SHUTDOWN` without a flush of the journal. Other nodes may still have the old mount, so the new one is of a copy.
const FORGET_UNSYNCED: &str = r#"
fsfreeze --unfreeze "$1"/lost+found 2>/dev/null || :
perl -e 'open my $disk, "<", "$ARGV[0]/lost+found" or die $!; my $how = pack "I", 2; ioctl $disk, 0x8004587D, $how or die $!' "$1"
cp --sparse=always "$1".ext4 "$1".after
umount --lazy "$1"
mv "$1".after "$1".ext4
mount -o loop,commit=600 "$1".ext4 "$1""#;

/// Mounts a new disk at this folder below `/run/node`. The node must be off, because it sees only the disks that it has booted with.
pub fn add(lab: &Path, node: &str, folder: &str) -> io::Result<()> {
    in_lab(ADD_DATA_DISK, lab, node, folder)
}

/// Drops what a node that is no longer running has written there without `fsync`.
pub fn forget_unsynced(lab: &Path, node: &str, folder: &str) -> io::Result<()> {
    in_lab(FORGET_UNSYNCED, lab, node, folder)
}

/// Runs a script in the node's folder, among the lab's mounts. The script has the `folder` as `$1`.
fn in_lab(script: &str, lab: &Path, node: &str, folder: &str) -> io::Result<()> {
    let daemon = listener(&lab.join("lab.sock"))?;
    let mut shell = Command::new("nsenter");
    // `umount` reads `/proc/self`, which only the lab's own processes have there.
    shell.args(["--target", &daemon, "--mount", "--pid", "env", "--chdir"]);
    shell.arg(lab.join("nodes").join(node));
    shell.args(["bash", "-ec", script, "bash", folder]);
    let ended = run(&mut shell, LIMIT).output("a change of the data disk");
    ended.map(drop).map_err(io::Error::other)
}
