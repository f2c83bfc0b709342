//! Faults of a node's disk and kernel. They are injected from outside, so they also begin and end while the node is paused.

use super::plan::Node;
use crate::beside::namespaces::{self, listener};
use std::{
    io::{self, BufRead, BufReader},
    os::unix::process::CommandExt,
    path::Path,
    process::{Child, Command, Stdio},
};

/// The size of each node's disk.
pub(super) const DISK_MIB: u32 = 128;

/// Replaces the disk, which is in memory, with a copy that can be frozen.
const USE_EXT4: &str = r#"
EXT2FS_NO_MTAB_OK=1 mkfs.ext4 -q -d root/var disk.ext4 "$0"M
mount -o loop disk.ext4 root/var"#;

const DISK_FULL: &str = r#"
trap 'rm -f root/var/filler' EXIT
head -c "$0"M /dev/zero >root/var/filler 2>/dev/null || :"#;

/// Only a node's own ext4 has this `lost+found`, so no other file system can be frozen.
const DISK_HANGS: &str = r#"
fsfreeze --freeze root/var/lost+found
trap 'fsfreeze --unfreeze root/var/lost+found; rm -f run/disk-hangs' EXIT
: >run/disk-hangs"#;

const DATA_DISK_HANGS: &str = r#"
fsfreeze --freeze "$1"/lost+found
trap 'fsfreeze --unfreeze "$1"/lost+found 2>/dev/null || :' EXIT"#;

/// Moves all processes of a node but the first, `$0`, to a control group that allows no new one.
const NO_FORK: &str = r#"
if [ -d /sys/fs/cgroup/pids ]; then
	home=/sys/fs/cgroup/pids$(sed -n 's/^[0-9]*:pids://p' /proc/self/cgroup) group=$home/storm-$$
else
	home=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup) group=/sys/fs/cgroup/storm-$$
fi
move() { while read -r pid; do [ "$pid" = "$0" ] || echo "$pid" >"$1/cgroup.procs" || :; done 2>/dev/null; }
mkdir "$group"
trap 'for try in $(seq 50); do move "$home" <"$group/cgroup.procs"; rmdir "$group" 2>/dev/null && break; sleep 0.1; done' EXIT
echo 0 >"$group/pids.max"
pgrep --ns "$0" --nslist pid | move "$group""#;

/// A node of the lab in a directory.
#[derive(Clone, Copy)]
pub(super) struct Host<'a> {
    pub(super) lab: &'a Path,
    pub(super) node: Node,
}

/// A fault that lasts until this value is dropped, or until this process ends for any reason.
pub(super) struct HostFault(Child);

impl Host<'_> {
    /// Gives a node that is off a disk that can hang.
    pub(super) fn use_ext4(self) -> io::Result<()> {
        self.on_disk(USE_EXT4).map(drop)
    }

    pub(super) fn hang_data_disk(self, folder: &str) -> io::Result<HostFault> {
        self.in_lab(DATA_DISK_HANGS, folder)
    }

    pub(super) fn fill_disk(self) -> io::Result<HostFault> {
        self.on_disk(DISK_FULL)
    }

    pub(super) fn hang_disk(self) -> io::Result<HostFault> {
        self.on_disk(DISK_HANGS)
    }

    pub(super) fn forbid_fork(self) -> io::Result<HostFault> {
        HostFault::begin(
            Command::new("bash")
                .args(HostFault::script(NO_FORK))
                .arg(self.first_process()?),
        )
    }

    /// Runs a shell line that signals processes of the node. It is no error if they are gone.
    pub(super) fn signal(self, line: &str) -> io::Result<()> {
        let target = self.first_process()?;
        let words = ["--target", &target, "--mount", "--pid", "sh", "-c", line];
        Command::new("nsenter").args(words).output().map(drop)
    }

    /// Runs a script in the node's folder, among the lab's mounts.
    fn on_disk(self, script: &str) -> io::Result<HostFault> {
        self.in_lab(script, "")
    }

    /// The script has the `folder` of the database as `$1`.
    fn in_lab(self, script: &str, folder: &str) -> io::Result<HostFault> {
        let daemon = listener(&self.lab.join("lab.sock"))?;
        let mut shell = Command::new("nsenter");
        shell
            .args(["--target", &daemon, "--mount"])
            .args(["env", "--chdir"])
            .arg(self.lab.join("nodes").join(self.node));
        HostFault::begin(
            shell
                .arg("bash")
                .args(HostFault::script(script))
                .args([&DISK_MIB.to_string(), folder]),
        )
    }

    fn first_process(self) -> io::Result<String> {
        namespaces::first_process(self.lab, self.node)
    }
}

impl HostFault {
    /// Returns the arguments of a shell that runs a script, says so, and ends when its input is closed.
    fn script(script: &str) -> [String; 2] {
        ["-ec".into(), format!("{script}\necho begun\nread -r || :")]
    }

    fn begin(shell: &mut Command) -> io::Result<Self> {
        let shell = shell
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut fault = Self(shell.spawn()?);
        let output = fault.0.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        match BufReader::new(output)
            .lines()
            .map_while(Result::ok)
            .any(|line| line == "begun")
        {
            true => Ok(fault),
            false => Err(io::Error::other("the script failed with the error above")),
        }
    }
}

impl Drop for HostFault {
    fn drop(&mut self) {
        // Waiting closes the shell's input.
        let _ = self.0.wait();
    }
}
