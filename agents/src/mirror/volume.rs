//! Makes, grows and deletes the storage below a mirror, and keeps the note that says where that storage is.
//!
//! DRBD's metadata has a file of its own. So a volume is a plain ext4, which a person can mount without DRBD. The name of a volume has
//! its lineage in it, so a volume that is replaced stays where it is.

use super::settings::Settings;
use crate::programs::run;
use replication::Record;
use rustix::fs::{FallocateFlags, fallocate};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File},
    io::{self, Seek as _, SeekFrom},
    os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

/// It is not in Systole's own folder, which the end of a cluster deletes.
pub(super) const FOLDER: &str = "/var/lib/systole-mirrors";
const LIMIT_S: u64 = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Kind {
    File,
    Logical,
    /// The user has named the device.
    Named,
}

/// A node's copy of one mirror. It is stored, so a new field needs a default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Volume {
    id: String,
    pub(super) directory: String,
    kind: Kind,
    pub(super) path: String,
    metadata: String,
    pub(super) lineage: u64,
    /// What the directory had before on this node has been set aside.
    pub(super) has_set_aside: bool,
    /// The mirror is being removed, and the directory has a part of its files.
    pub(super) is_being_released: bool,
    /// The last record of this lineage that the node has seen.
    record: Option<String>,
    /// The volumes that this one has replaced.
    pub(super) former: Vec<String>,
}

fn note_of(id: &str) -> PathBuf {
    Path::new(FOLDER).join(format!("{id}.json"))
}

fn failed(verb: &str, path: &str) -> impl Fn(io::Error) -> String {
    move |error| format!("cannot {verb} {path}: {error}")
}

/// Returns the label of a mirror's file system. The names of disks can change at a boot.
pub(super) fn label(id: &str) -> String {
    let digest = ring::digest::digest(&ring::digest::SHA256, id.as_bytes());
    format!("systole-{}", crate::files::hex(&digest.as_ref()[..4]))
}

/// Returns the size of a file or a device.
pub(super) fn bytes_of(path: &str) -> Result<u64, String> {
    File::open(path)
        .and_then(|mut it| it.seek(SeekFrom::End(0)))
        .map_err(failed("read", path))
}

/// Returns the kinds of data that a device is known to have, such as a file system or a partition table.
pub(super) fn signatures(device: &str) -> Result<String, String> {
    let found = run(
        &[
            "wipefs",
            "--no-act",
            "--noheadings",
            "--output",
            "TYPE",
            device,
        ],
        LIMIT_S,
    )?;
    Ok(Vec::from_iter(found.split_whitespace()).join(", "))
}

/// Returns the volume group that holds a directory, and its free bytes. Any other group may be on a disk that the nodes share.
pub(super) fn group_below(directory: &str) -> Option<(String, u64)> {
    let mounts = host::mounts::all().into_iter();
    let above = mounts.filter(|it| {
        Path::new(directory).starts_with(&it.folder)
            && !it.source.starts_with(ocf_runner::DRBD_DEVICES)
    });
    let source = above.max_by_key(|it| it.folder.as_os_str().len())?.source;
    let words = [
        "lvs",
        "--noheadings",
        "--units",
        "b",
        "--nosuffix",
        "--options",
        "vg_name,vg_free",
        &source,
    ];
    let found = source
        .starts_with("/dev/mapper/")
        .then(|| run(&words, LIMIT_S).ok())??;
    let (name, free) = found.trim().split_once(' ')?;
    Some((name.to_owned(), free.trim().parse().ok()?))
}

impl Volume {
    pub(super) fn noted(id: &str) -> Result<Option<Self>, String> {
        let file = note_of(id);
        match fs::read(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read
                .and_then(|it| Ok(serde_json::from_slice(&it)?))
                .map_err(failed("read", &file.to_string_lossy())),
        }
    }

    /// Returns the volume that this node has for a directory, and the file with its note.
    pub(super) fn of_directory(directory: &str) -> Option<(Self, PathBuf)> {
        let files = fs::read_dir(FOLDER)
            .ok()?
            .filter_map(|it| it.ok()?.file_name().into_string().ok());
        let mut all = files.filter_map(|name| Self::noted(name.strip_suffix(".json")?).ok()?);
        all.find(|it| it.directory == directory)
            .map(|it| (it.clone(), note_of(&it.id)))
    }

    /// Chooses the place for an empty volume. It writes nothing.
    pub(super) fn planned(
        id: &str,
        settings: &Settings,
        (lineage, bytes): (u64, u64),
        present: Option<&Self>,
    ) -> Result<Self, String> {
        let stem = format!("{id}-{lineage}");
        let group = group_below(&settings.directory);
        let logical = group.map(|(name, free)| (format!("/dev/{name}/systole-{stem}"), free));
        let (kind, path) = match (&settings.device, logical) {
            (Some(device), _) => (Kind::Named, device.clone()),
            (None, Some((path, free))) if free >= bytes || Path::new(&path).exists() => {
                (Kind::Logical, path)
            }
            (None, _) => (Kind::File, format!("{FOLDER}/{stem}.img")),
        };
        let earlier = present
            .into_iter()
            .flat_map(|it| it.former.iter().chain([&it.path]));
        let planned = Self {
            id: id.to_owned(),
            directory: settings.directory.clone(),
            former: earlier
                .filter(|it| **it != path && Path::new(it).exists())
                .cloned()
                .collect(),
            kind,
            path,
            metadata: format!("{FOLDER}/{stem}.metadata"),
            lineage,
            has_set_aside: false,
            is_being_released: false,
            record: None,
        };
        if kind == Kind::Named
            && (!planned.has_file_system()? || present.is_some_and(|it| it.lineage != lineage))
        {
            let (device, found) = (&planned.path, signatures(&planned.path)?);
            if !found.is_empty() {
                return Err(format!(
                    "{device} has other data ({found}). Save what you need, and then run: wipefs --all {device}"
                ));
            }
        }
        Ok(planned)
    }

    pub(super) fn save(&self) -> Result<(), String> {
        let (file, text) = (note_of(&self.id), serde_json::json!(self).to_string());
        let written =
            host::file::replace(&file, text.as_bytes(), host::file::Options::synced(0o600));
        written
            .map(drop)
            .map_err(failed("write", &file.to_string_lossy()))
    }

    pub(super) fn remembered(&self) -> Option<Record> {
        self.record.as_ref()?.parse().ok()
    }

    /// Returns the step of the timeline that has been noted in this lineage.
    pub(super) fn timeline(&self) -> Option<u32> {
        self.remembered()
            .filter(|it| it.lineage == self.lineage)
            .map(|it| it.timeline)
    }

    /// Keeps a record beside the data, so that it can be restored after an old configuration has come back.
    pub(super) fn remember(&mut self, record: &Record) -> Result<(), String> {
        let text = Some(record.to_string());
        if record.lineage != self.lineage || text == self.record {
            return Ok(());
        }
        self.record = text;
        self.save()
    }

    /// Returns whether DRBD's metadata can be believed. It does not notice by itself that its disk has been exchanged for an empty one.
    pub(super) fn is_intact(&self) -> Result<bool, String> {
        Ok(Path::new(&self.metadata).exists() && self.has_file_system()?)
    }

    /// Returns whether the volume has this mirror's file system.
    pub(super) fn has_file_system(&self) -> Result<bool, String> {
        Ok(self.label()? == Some(label(&self.id)))
    }

    /// Follows a device that the user has named anew.
    pub(super) fn follow_device(&mut self, settings: &Settings) -> Result<(), String> {
        match settings
            .device
            .as_ref()
            .filter(|it| self.kind == Kind::Named && **it != self.path)
        {
            Some(device) => self.path.clone_from(device),
            None => return Ok(()),
        }
        self.save()
    }

    /// Returns the label of the ext4 on the volume, if there is one.
    fn label(&self) -> Result<Option<String>, String> {
        let mut block = [0; 136];
        match File::open(&self.path).and_then(|it| it.read_exact_at(&mut block, 1024)) {
            Err(error)
                if self.kind != Kind::Named
                    && matches!(
                        error.kind(),
                        io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof
                    ) =>
            {
                Ok(None)
            }
            Err(error) => Err(failed("read", &self.path)(error)),
            Ok(()) => Ok((block[56..58] == [0x53, 0xef]).then(|| {
                String::from_utf8_lossy(&block[120..])
                    .trim_end_matches('\0')
                    .to_owned()
            })),
        }
    }

    /// Makes the volume and the file for its metadata, or grows them to this size. Returns the size that the volume has.
    pub(super) fn provide(&self, bytes: u64) -> Result<u64, String> {
        let made = fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(FOLDER);
        made.map_err(failed("create", FOLDER))?;
        let (size, path) = (format!("{bytes}b"), &*self.path);
        match (self.kind, Path::new(path).exists()) {
            (Kind::File, _) => allocate(path, bytes)?,
            (Kind::Logical, false) => {
                _ = run(
                    &["lvcreate", "--yes", "--size", &size, "--name", path],
                    LIMIT_S,
                )?
            }
            (Kind::Logical, true) if bytes_of(path)? < bytes => {
                _ = run(&["lvextend", "--size", &size, path], LIMIT_S)?
            }
            (Kind::Logical | Kind::Named, _) => {}
        }
        let present = bytes_of(path)?;
        // DRBD needs one bit for each block of 4 KiB, and a little besides.
        allocate(
            &self.metadata,
            (present >> 15).next_multiple_of(1 << 20) + (1 << 20),
        )?;
        Ok(present)
    }

    /// Returns the block devices of the volume and of its metadata.
    pub(super) fn attach(&self) -> Result<[String; 2], String> {
        let disk = match self.kind {
            Kind::File => attach(&self.path)?,
            Kind::Logical | Kind::Named => self.path.clone(),
        };
        Ok([disk, attach(&self.metadata)?])
    }

    pub(super) fn detach(&self) -> Result<(), String> {
        let files = [&self.metadata]
            .into_iter()
            .chain((self.kind == Kind::File).then_some(&self.path));
        files
            .filter_map(|it| loop_device(it))
            .try_for_each(|it| run(&["losetup", "--detach", &it], LIMIT_S).map(drop))
    }

    /// Deletes the note, and the storage that the agent has made.
    pub(super) fn delete(&self) -> Result<(), String> {
        let note = note_of(&self.id).display().to_string();
        for file in [&note, &self.metadata] {
            fs::remove_file(file).map_err(failed("delete", file))?;
        }
        match self.kind {
            Kind::File => fs::remove_file(&self.path).map_err(failed("delete", &self.path)),
            Kind::Logical => run(&["lvremove", "--yes", &self.path], LIMIT_S).map(drop),
            Kind::Named => Ok(()),
        }
    }
}

/// Reserves the blocks of a file, so that a full disk cannot fail a write to the mirror.
fn allocate(path: &str, bytes: u64) -> Result<(), String> {
    let grow = || -> io::Result<bool> {
        let file = File::options()
            .append(true)
            .create(true)
            .mode(0o600)
            .open(path)?;
        let present = file.metadata()?.len();
        if present >= bytes {
            return Ok(false);
        }
        // A failed attempt would keep all the room that was left.
        let room = rustix::fs::fstatvfs(&file)?;
        if room.f_bavail.saturating_mul(room.f_frsize) < bytes - present {
            return Err(io::ErrorKind::StorageFull.into());
        }
        fallocate(&file, FallocateFlags::empty(), 0, bytes)?;
        file.sync_all()?;
        host::file::sync_folder_of(Path::new(path)).map(|()| true)
    };
    let has_grown = grow()
        .map_err(|error| format!("cannot reserve {} MiB for {path}: {error}", bytes >> 20))?;
    match loop_device(path).filter(|_| has_grown) {
        Some(device) => run(&["losetup", "--set-capacity", &device], LIMIT_S).map(drop),
        None => Ok(()),
    }
}

fn loop_device(file: &str) -> Option<String> {
    let file = fs::canonicalize(file).ok()?;
    let mut devices = fs::read_dir("/sys/block").ok()?.flatten();
    let found = devices.find(|it| {
        fs::read_to_string(it.path().join("loop/backing_file"))
            .is_ok_and(|it| Path::new(it.trim_end()) == file)
    })?;
    Some(format!("/dev/{}", found.file_name().display()))
}

/// With direct I/O, a write to the mirror needs no memory for a second copy in the cache.
fn attach(file: &str) -> Result<String, String> {
    if let Some(device) = loop_device(file) {
        return Ok(device);
    }
    let device = run(
        &["losetup", "--find", "--show", "--direct-io=on", file],
        LIMIT_S,
    )?
    .trim()
    .to_owned();
    // fstrim would otherwise give the reserved blocks back.
    let limit = format!(
        "{}/queue/discard_max_bytes",
        device.replace("/dev/", "/sys/block/")
    );
    fs::write(&limit, "0").map_err(failed("write", &limit))?;
    Ok(device)
}
