//! Namespaces of the lab, and of each node inside it.
//!
//! They are entered in small single-threaded processes ([`keep`] for the lab, [`crate::boot`] for a node), because the kernel
//! requires it and because then nothing has to be undone.

use crate::{
    error::{LabError, While, said},
    layout::Layout,
    loopback,
};
use nix::{
    errno::Errno,
    mount::{MsFlags, mount},
    sched::{CloneFlags, unshare},
    sys::prctl,
};
use std::{
    fs, io,
    os::unix::process::CommandExt,
    path::Path,
    process::{Command, Stdio},
};

/// Creates the lab's namespaces, runs its daemon as their first process, and afterwards removes the directory if `ephemeral`.
/// When the daemon ends, the kernel ends everything in the namespaces.
pub(crate) fn keep(layout: &Layout, ephemeral: bool) -> Result<(), LabError> {
    nix::unistd::setsid()
        .map_err(io::Error::from)
        .during(|| "begin a session".into())?;
    let result = if layout.is_on_loopback() {
        let result = loopback::adopt_orphans().and_then(|()| run_daemon(layout, ephemeral));
        loopback::end_descendants();
        result
    } else {
        enter().and_then(|()| run_daemon(layout, ephemeral))
    };
    if ephemeral {
        layout.remove()?;
    }
    result
}

fn enter() -> Result<(), LabError> {
    let uid = rustix::process::geteuid().as_raw();
    let gid = rustix::process::getegid().as_raw();
    if uid != 0 {
        unshare(CloneFlags::CLONE_NEWUSER)
            .map_err(|e| LabError::refused("user namespace (never possible in a chroot)", e))?;
        let map = |file: &str, text: String| {
            fs::write(file, text).map_err(|e| LabError::NoNamespaces(format!("write {file}: {e}")))
        };
        map("/proc/self/setgroups", "deny".into())?;
        map("/proc/self/uid_map", format!("0 {uid} 1"))?;
        map("/proc/self/gid_map", format!("0 {gid} 1"))?;
    }
    let all = CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWPID;
    unshare(all).map_err(|e| LabError::refused("network, mount and process namespaces", e))?;
    private_mounts()
}

/// Gives this process its own mounts. They disappear with it and never block the removal of the directory.
pub(crate) fn own_mounts() -> Result<(), LabError> {
    unshare(CloneFlags::CLONE_NEWNS).map_err(|e| LabError::refused("mount namespace", e))?;
    private_mounts()
}

/// Keeps all later mounts inside this namespace.
pub(crate) fn private_mounts() -> Result<(), LabError> {
    let flags = MsFlags::MS_REC | MsFlags::MS_PRIVATE;
    mount(None::<&str>, "/", None::<&str>, flags, None::<&str>)
        .map_err(|e| match e {
Errno::EINVAL => LabError::Message("the root directory is not a mount point: before entering a chroot, run 'mount --rbind DIR DIR'".into()),
_ => LabError::NoNamespaces(format!("keep mounts apart: {e}")),
})
}

/// Mounts `/proc` with the processes of this process namespace.
pub(crate) fn mount_proc() -> Result<(), LabError> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, None::<&str>)
        .map_err(|e| LabError::NoNamespaces(format!("mount /proc: {e}")))
}

/// Mounts a folder at a second place.
pub(crate) fn bind(from: &Path, to: &Path) -> Result<(), LabError> {
    let flags = MsFlags::MS_BIND | MsFlags::MS_REC;
    mount(Some(from), to, None::<&str>, flags, None::<&str>)
        .map_err(io::Error::from)
        .during(|| format!("mount {} at {}", from.display(), to.display()))
}

/// Mounts a disk of this size in memory. It exists as long as the lab, and can fill up.
pub(crate) fn disk(at: &Path, mib: u32) -> Result<(), LabError> {
    let options = format!("mode=755,size={mib}m");
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(
        Some("tmpfs"),
        at,
        Some("tmpfs"),
        flags,
        Some(options.as_str()),
    )
    .map_err(io::Error::from)
    .during(|| format!("mount a disk of {mib} MiB at {}", at.display()))
}

/// Puts a layer in memory above a folder, at `layer`: what is changed in the folder from now on is only changed there.
pub(crate) fn layer(folder: &Path, layer: &Path) -> Result<(), LabError> {
    empty(layer)?;
    let (upper, work) = (layer.join("upper"), layer.join("work"));
    for dir in [&upper, &work] {
        fs::create_dir(dir).during(|| format!("make {}", dir.display()))?;
    }
    let options = format!(
        "lowerdir={},upperdir={},workdir={}",
        folder.display(),
        upper.display(),
        work.display()
    );
    let (kind, options) = (Some("overlay"), Some(options.as_str()));
    mount(kind, folder, kind, MsFlags::empty(), options)
        .map_err(io::Error::from)
        .during(|| format!("mount a layer above {}", folder.display()))
}

/// Mounts an empty folder in memory.
pub(crate) fn empty(at: &Path) -> Result<(), LabError> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("tmpfs"), at, Some("tmpfs"), flags, Some("mode=1777"))
        .map_err(io::Error::from)
        .during(|| format!("mount an empty {}", at.display()))
}

fn run_daemon(layout: &Layout, tied: bool) -> Result<(), LabError> {
    let mut command = Command::new(layout.program());
    command
        .args(["lab", "daemon", "--dir"])
        .arg(layout.dir())
        .process_group(0);
    if tied {
        command.arg("--tied");
    } else {
        command.stdin(Stdio::null());
    }
    let status = command
        .status()
        .during(|| format!("start {}", layout.program().display()))?;
    if status.success() {
        Ok(())
    } else {
        said(format!("the lab's daemon ended with {status}"))
    }
}

/// Ends this process when its parent ends, however that happens.
pub(crate) fn die_with_parent() -> Result<(), LabError> {
    let signal = nix::sys::signal::Signal::SIGKILL;
    prctl::set_pdeathsig(signal)
        .map_err(io::Error::from)
        .during(|| "follow the parent".into())
}
