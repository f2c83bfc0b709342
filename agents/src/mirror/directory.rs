//! Mounts a mirror on its directory, sets the former content of that directory aside, and copies files between the two.
//!
//! Another user may own the folders above the directory. So nothing here follows a link on the way to it.

use crate::programs::{self, in_seconds, run};
use bytesize::ByteSize;
use host::proc;
use rustix::{
    fd::{AsRawFd as _, OwnedFd},
    fs::{self as at, CWD, Mode, OFlags, ResolveFlags, StatVfsMountFlags as Flags},
    io::Errno,
    mount::{self, MountFlags, UnmountFlags},
    process::Signal,
};
use std::{
    fs, io,
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _},
    path::{Path, PathBuf},
};

/// The folder beside the directory that keeps its former content. Only root can enter it, so no web server offers what it has.
pub const SET_ASIDE: &str = ".systole-set-aside";
/// A copy may take as long as its operation does.
const NO_LIMIT_S: u64 = 365 * 86_400;

fn open(folder: &Path) -> io::Result<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    Ok(at::openat2(
        CWD,
        folder,
        flags,
        Mode::empty(),
        ResolveFlags::NO_SYMLINKS,
    )?)
}

pub(super) fn is_mounted(device: &str, directory: &str) -> bool {
    host::mounts::at(directory.as_ref()).is_some_and(|it| it.source == device)
}

/// Mounts a device with the restrictions that the directory had before. Unless the application flushes, every write waits for the device.
pub(super) fn mount(device: &str, directory: &str, flushes: bool) -> Result<(), String> {
    let work = || -> io::Result<()> {
        fs::create_dir_all(directory)?;
        let folder = open(directory.as_ref())?;
        let target = format!("/proc/self/fd/{}", folder.as_raw_fd());
        Ok(mount::mount(
            device,
            target,
            "ext4",
            flags(&folder, flushes)?,
            c"errors=remount-ro",
        )?)
    };
    work().map_err(|error| format!("cannot mount {device} on {directory}: {error}"))
}

fn flags(folder: &OwnedFd, flushes: bool) -> io::Result<MountFlags> {
    let present = at::fstatvfs(folder)?.f_flag;
    let mut flags = MountFlags::NOATIME;
    flags.set(MountFlags::SYNCHRONOUS, !flushes);
    flags.set(MountFlags::NOSUID, present.contains(Flags::NOSUID));
    flags.set(MountFlags::NODEV, present.contains(Flags::NODEV));
    flags.set(MountFlags::NOEXEC, present.contains(Flags::NOEXEC));
    Ok(flags)
}

/// Makes a mounted mirror wait for its writes, or no longer wait. Returns the state of its file system.
pub(super) fn follow_flushes(directory: &str, flushes: bool) -> Result<at::StatVfs, String> {
    let work = || -> io::Result<at::StatVfs> {
        let folder = open(directory.as_ref())?;
        let state = at::fstatvfs(&folder)?;
        if state.f_flag.contains(Flags::SYNCHRONOUS) == flushes
            && !state.f_flag.contains(Flags::RDONLY)
        {
            mount::mount_remount(
                format!("/proc/self/fd/{}", folder.as_raw_fd()),
                flags(&folder, flushes)?,
                "",
            )?;
        }
        Ok(state)
    };
    work().map_err(|error| format!("cannot check {directory}: {error}"))
}

/// Unmounts a device wherever it is mounted. It ends the processes that keep it busy, because the node would otherwise be fenced.
pub(super) fn unmount(device: &str) -> Result<(), String> {
    let mounts = host::mounts::all().into_iter().rev();
    for folder in mounts.filter(|it| it.source == device).map(|it| it.folder) {
        let attempt = || match mount::unmount(&folder, UnmountFlags::NOFOLLOW) {
            // It has gone together with another mount.
            Err(Errno::INVAL | Errno::NOENT) => Ok(()),
            result => result,
        };
        let mut result = attempt();
        for (signal, seconds) in [(None, 1), (Some(Signal::TERM), 5), (Some(Signal::KILL), 20)] {
            if result == Err(Errno::BUSY) {
                signal.into_iter().for_each(|it| end_users(&folder, it));
                programs::wait(in_seconds(seconds), || {
                    result = attempt();
                    result != Err(Errno::BUSY)
                });
            }
        }
        result.map_err(|error| format!("cannot unmount {}: {error}", folder.display()))?;
    }
    Ok(())
}

/// A process with mounts of its own, as systemd gives many units, keeps the file system busy too. In a container, the same path can be
/// another file, so the device decides.
fn end_users(folder: &Path, signal: Signal) {
    let Ok(device) = folder.metadata().map(|it| it.dev()) else {
        return;
    };
    let mapped = format!(" {:02x}:{:02x} ", at::major(device), at::minor(device));
    // A look at a file elsewhere could hang with its file system.
    let is_ours = |link: PathBuf| {
        link.read_link().is_ok_and(|it| it.starts_with(folder))
            && link.metadata().is_ok_and(|it| it.dev() == device)
    };
    for process in proc::all() {
        let own = Path::new(proc::ROOT).join(process.pid().to_string());
        let open = fs::read_dir(own.join("fd"))
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.path());
        if open.chain([own.join("cwd")]).any(is_ours)
            || process.text("maps").is_some_and(|it| it.contains(&mapped))
        {
            let (pid, name) = (process.pid(), process.name().unwrap_or_default());
            eprintln!(
                "ending {name} ({pid}), which keeps {} busy",
                folder.display()
            );
            programs::signal(pid, signal);
        }
    }
}

/// Does some work on a volume, which is mounted for that time where only root can reach it.
pub(super) fn staged(
    source: &str,
    private: &Path,
    work: impl FnOnce(&str) -> Result<(), String>,
) -> Result<(), String> {
    let folder = private.join("volume");
    let made = fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&folder);
    made.map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
    let folder = folder.to_string_lossy();
    run(&["mount", "-t", "ext4", source, &folder], NO_LIMIT_S)?;
    let result = work(&folder);
    let unmounted = run(&["umount", &folder], NO_LIMIT_S);
    result.and(unmounted.map(drop))
}

/// Makes one folder like another, with owners, links, access control lists and attributes, and waits until that is on the disk. Files may
/// vanish meanwhile.
pub(super) fn copy(from: &str, to: &str) -> Result<(), String> {
    let script = r#"rsync -aHAXSx --numeric-ids --delete --modify-window=-1 "$0/" "$1/" || [ $? = 24 ]; sync -f "$1""#;
    run(&["sh", "-ec", script, from, to], NO_LIMIT_S).map(drop)
}

/// Fails unless a folder has room for all files of a volume, so that a copy does not fill the host's disk.
pub(super) fn require_room(volume: &str, folder: &str) -> Result<(), String> {
    let used = |path| {
        let listed = run(&["du", "-sxB1", path], NO_LIMIT_S)?;
        let bytes = listed
            .split('\t')
            .next()
            .and_then(|it| it.parse::<u64>().ok());
        bytes.ok_or_else(|| format!("du tells no size of {path}"))
    };
    let needed = used(volume)?.saturating_sub(used(folder)?);
    let state = at::statvfs(folder).map_err(|error| format!("cannot check {folder}: {error}"))?;
    match state.f_bavail * state.f_frsize {
        free if free < needed => Err(format!(
            "the files of {folder} need {}, and its file system has only {} free",
            ByteSize(needed),
            ByteSize(free)
        )),
        _ => Ok(()),
    }
}

/// Completes a copy that began at this time, now that nothing writes any more. A write through `mmap` need not change a file's time, so
/// every file that has changed since then is compared by its content.
pub(super) fn complete(from: &str, to: &str, began_s: i64) -> Result<(), String> {
    copy(from, to)?;
    let script = r#"cd "$0"; find . -xdev -type f -newerct "@$2" -print0 | rsync -aAX --numeric-ids --checksum --inplace --from0 --files-from=- . "$1/""#;
    run(
        &["sh", "-ec", script, from, to, &(began_s - 2).to_string()],
        NO_LIMIT_S,
    )
    .map(drop)
}

/// Moves a directory that has anything in it to [`SET_ASIDE`], and leaves an empty one with the same owner. Returns where it is now.
pub(super) fn set_aside(directory: &str, now_s: i64) -> Result<Option<PathBuf>, String> {
    let work = || -> io::Result<Option<PathBuf>> {
        let path = Path::new(directory);
        fs::create_dir_all(path)?;
        let (Some(above), Some(name), Some(_)) =
            (path.parent(), path.file_name(), fs::read_dir(path)?.next())
        else {
            return Ok(None);
        };
        let (parent, before) = (open(above)?, at::fstat(open(path)?)?);
        match at::mkdirat(&parent, SET_ASIDE, Mode::RWXU) {
            Ok(()) | Err(Errno::EXIST) => {}
            Err(error) => return Err(error.into()),
        }
        let (aside, time) = (
            open(&above.join(SET_ASIDE))?,
            jiff::Timestamp::from_second(now_s).unwrap_or_default(),
        );
        let new_name = format!("{}-{}", name.display(), time.strftime("%Y%m%d-%H%M%S"));
        at::renameat_with(&parent, name, &aside, &new_name, at::RenameFlags::NOREPLACE)?;
        at::mkdirat(&parent, name, Mode::RWXU)?;
        let empty = open(path)?;
        std::os::unix::fs::fchown(&empty, Some(before.st_uid), Some(before.st_gid))?;
        at::fchmod(&empty, Mode::from_raw_mode(before.st_mode))?;
        at::syncfs(&parent)?;
        Ok(Some(above.join(SET_ASIDE).join(new_name)))
    };
    work().map_err(|error| format!("cannot set {directory} aside: {error}"))
}

/// Returns the line for the history after [`set_aside`].
pub(super) fn whereabouts(directory: &str, place: &Path) -> String {
    format!(
        "the former content of {directory} is now in {}",
        place.display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    #[test]
    fn a_directory_is_set_aside_whole_and_never_through_a_link() {
        let top = tempfile::tempdir().unwrap();
        let shop = top.path().join("real/shop");
        fs::create_dir_all(&shop).unwrap();
        fs::write(shop.join("upload"), "kept").unwrap();
        fs::set_permissions(&shop, fs::Permissions::from_mode(0o750)).unwrap();
        symlink("real", top.path().join("link")).unwrap();
        assert!(set_aside(top.path().join("link/shop").to_str().unwrap(), 0).is_err());

        let aside = set_aside(shop.to_str().unwrap(), 0).unwrap().unwrap();
        assert_eq!(fs::read_to_string(aside.join("upload")).unwrap(), "kept");
        let mode = |it: &Path| it.metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!([mode(&shop), mode(aside.parent().unwrap())], [0o750, 0o700]);
        assert_eq!(set_aside(shop.to_str().unwrap(), 0), Ok(None));
    }

    #[test]
    #[ignore = "needs root, a loop device and rsync"]
    fn both_passes_give_a_volume_the_files_with_their_owners_and_attributes() {
        let top = tempfile::tempdir().unwrap();
        let at = top.path().to_str().unwrap();
        let sh = |script: &str| run(&["sh", "-ec", &format!("cd \"$0\"; {script}"), at], 60);
        sh("truncate -s 16M volume.img; mkfs.ext4 -q volume.img; mkdir shop").unwrap();
        let (shop, image) = (format!("{at}/shop"), format!("{at}/volume.img"));
        let on_volume =
            |work: &dyn Fn(&str) -> Result<(), String>| staged(&image, top.path(), work);
        if let Err(why) = sh("mkdir trial; mount volume.img trial; umount trial") {
            return eprintln!("skipped: {why}");
        }
        sh("cd shop; echo old >mapped; echo gone >gone; echo up >upload; ln upload twin; ln -s upload link; chown 33:34 upload; chmod 640 upload")
            .unwrap();
        let upload = format!("{shop}/upload");
        at::setxattr(&upload, "user.kind", b"image", at::XattrFlags::empty()).unwrap();
        let began_s = client::time::now_s();
        on_volume(&|to| copy(&shop, to)).unwrap();

        // A write through mmap can leave a file's size and time as they were.
        sh("cd shop; rm gone; touch -r mapped ../time; echo new >mapped; touch -r ../time mapped")
            .unwrap();
        on_volume(&|to| complete(&shop, to, began_s)).unwrap();
        on_volume(&|to| {
            let seen = sh(&format!(
                "cd {to}; ls; cat mapped; readlink link; stat -c '%u:%g %a %h' twin"
            ))?;
            assert_eq!(
                seen,
                "link\nmapped\ntwin\nupload\nnew\nupload\n33:34 640 2\n"
            );
            let mut kind = [0; 5];
            at::getxattr(format!("{to}/upload"), "user.kind", &mut kind).unwrap();
            assert_eq!(&kind, b"image");

            assert_eq!(require_room(&shop, to), Ok(()));
            sh("head -c 20M /dev/urandom >shop/large")?;
            assert!(require_room(&shop, to).unwrap_err().contains("has only"));
            Ok(())
        })
        .unwrap();
    }
}
