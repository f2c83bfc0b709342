//! Saves the inputs of scheduler runs, compressed, where people and other programs look for them: `crm_simulate -x FILE`
//! repeats a decision from such a file, and `crm history` lists them.
//!
//! Compressing and writing happen in the background, one file at a time. An input is not saved if too many are waiting or
//! if it would fill the disk. Nothing in crmd reads these files.

mod packer;

use crate::machine::Work;
use cib::{Element, options::cluster};
use crmd_core::command::{Progress, RunId, Series};
use host::file::{self, Options};
use packer::Packer;
use std::{
    collections::BTreeMap,
    fs::{self, DirBuilder},
    io,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};
use tokio::sync::mpsc;

/// How many inputs may wait to be written; each may take some megabytes.
const WAITING: usize = 8;

/// Nothing is saved when less than this percentage of the disk is free, and less than this many bytes.
const SPARE_PERCENT: u64 = 5;
const SPARE_BYTES: u64 = 1 << 30;

/// Receives scheduler inputs and saves them.
#[derive(Debug)]
pub(crate) struct Inputs {
    directory: PathBuf,
    work: Work,
    writer: mpsc::Sender<Input>,
    /// The input of the latest decision.
    latest: Option<(RunId, Element)>,
    /// The next file number of each series.
    next: BTreeMap<&'static str, u32>,
    /// The transitions in progress, and the files with their inputs.
    under_way: BTreeMap<u64, PathBuf>,
}

/// An input to be written.
#[derive(Debug)]
struct Input {
    document: Element,
    file: PathBuf,
    /// The file that holds the next number.
    last: PathBuf,
    next: u32,
}

impl Inputs {
    /// Saves inputs in this directory.
    pub(crate) fn start(directory: PathBuf, work: Work) -> Self {
        let (writer, inputs) = mpsc::channel(WAITING);
        process::spawn(write_all(work, inputs));
        // Read now, because later a hanging disk would block the daemon.
        let series = [cluster::PE_INPUT_SERIES_MAX, cluster::PE_WARN_SERIES_MAX];
        let series = series.map(|option| Series::bounded_by(&option, &BTreeMap::new()).name);
        let next = series
            .map(|name| (name, counted(&last(&directory, name))))
            .into();
        Self {
            directory,
            work,
            writer,
            latest: None,
            next,
            under_way: BTreeMap::new(),
        }
    }

    /// Remembers the input of a decision that the core is about to hear of.
    pub(crate) fn decided(&mut self, run: RunId, document: Element) {
        if let Some(never_asked_for) = self.latest.replace((run, document)) {
            // Freeing a large document takes time.
            self.work.start(move || drop(never_asked_for));
        }
    }

    /// Saves the input of a transition that begins. crmsh finds the transitions in the log by these exact words.
    pub(crate) fn tell(&mut self, progress: &Progress) {
        match progress {
            Progress::Begins {
                transition,
                run,
                series,
            } => {
                let latest = self.latest.take_if(|latest| latest.0 == *run);
                let kept = latest.and_then(|(_, document)| self.keep(document, *series));
                if let Some(file) = &kept {
                    let file = file.display();
                    tracing::info!("crmd: Processing graph {transition} derived from {file}");
                }
                // The transitions of an earlier term have never ended.
                self.under_way.retain(|earlier, _| earlier < transition);
                self.under_way.extend(kept.map(|file| (*transition, file)));
            }
            Progress::Over {
                transition,
                done,
                failed,
                left,
            } => {
                let Some(file) = self.under_way.remove(transition) else {
                    return;
                };
                let how = match (failed, left) {
                    (0, 0) => "Complete",
                    (0, _) => "Stopped",
                    _ => "Terminated",
                };
                let file = file.display();
                tracing::info!(
                    "crmd: Transition {transition} (Complete={done}, Failed={failed}, Skipped={left}, Source={file}): {how}"
                );
            }
        }
    }

    /// Queues a document for writing and returns its file.
    fn keep(&mut self, document: Element, series: Series) -> Option<PathBuf> {
        let (name, most) = (series.name, series.most.unwrap_or(u32::MAX));
        let last = last(&self.directory, name);
        let next = self.next.entry(name).or_default();
        if most == 0 {
            return None;
        }
        let number = if *next < most { *next } else { 0 };
        let file = self.directory.join(format!("{name}-{number}.bz2"));
        let input = Input {
            document,
            file: file.clone(),
            last,
            next: number + 1,
        };
        match self.writer.try_send(input) {
            Ok(()) => {
                *next = number + 1;
                Some(file)
            }
            Err(_) => {
                tracing::warn!(
                    "scheduler input not saved: {WAITING} others are still waiting to be written to {}",
                    self.directory.display()
                );
                None
            }
        }
    }
}

/// Fails if the disk of this directory has no room to spare for what is only kept for people.
pub(crate) fn check_room(directory: &Path) -> io::Result<()> {
    let disk = rustix::fs::statvfs(directory)?;
    let [free, size] = [disk.f_bavail, disk.f_blocks].map(|n| n.saturating_mul(disk.f_frsize));
    match is_almost_full(free, size) {
        true => Err(io::Error::other("the disk is almost full")),
        false => Ok(()),
    }
}

fn is_almost_full(free_bytes: u64, size_bytes: u64) -> bool {
    free_bytes < SPARE_BYTES.min(size_bytes / 100 * SPARE_PERCENT)
}

fn last(directory: &Path, series: &str) -> PathBuf {
    directory.join(format!("{series}.last"))
}

/// Returns the number recorded as the next one.
fn counted(last: &Path) -> u32 {
    let text = fs::read_to_string(last).unwrap_or_default();
    text.trim().parse().unwrap_or(0)
}

async fn write_all(work: Work, mut inputs: mpsc::Receiver<Input>) {
    let (mut last_error, mut packer) = (String::new(), Packer::default());
    while let Some(input) = inputs.recv().await {
        let directory = input.file.with_file_name("");
        let mut lent = std::mem::take(&mut packer);
        let written = work.start(move || input.write(&mut lent).map(|()| lent));
        let failed = match written.await {
            Ok(Ok(back)) => {
                packer = back;
                String::new()
            }
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        if last_error != failed && !failed.is_empty() {
            tracing::warn!(
                "cannot save scheduler inputs in {}; the cluster itself is not affected: {failed}",
                directory.display()
            );
        }
        last_error = failed;
    }
}

impl Input {
    /// Writes the file completely or not at all. Only we may read it, because it holds every resource parameter.
    fn write(self, packer: &mut Packer) -> io::Result<()> {
        let written = self.write_new(packer);
        if written.is_err() {
            // The log names this file for a different decision by now.
            let _ = fs::remove_file(&self.file);
        }
        written
    }

    fn write_new(&self, packer: &mut Packer) -> io::Result<()> {
        let directory = self.file.parent().unwrap_or(Path::new("/"));
        DirBuilder::new()
            .recursive(true)
            .mode(0o750)
            .create(directory)?;
        check_room(directory)?;
        let packed = packer.pack(&self.document.to_xml())?;
        fs::write(&self.last, format!("{}\n", self.next))?;
        file::replace(
            &self.file,
            &*packed,
            Options::unsynced(0o600).draft("input.new"),
        )
        .map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{io::Read as _, time::Duration};

    #[test]
    fn a_large_disk_is_not_full_with_gigabytes_free() {
        const MIB: u64 = 1 << 20;
        assert!(!is_almost_full(12_000 * MIB, 4_000_000 * MIB));
        assert!(is_almost_full(900 * MIB, 4_000_000 * MIB));
        assert!(!is_almost_full(60 * MIB, 1_000 * MIB));
        assert!(is_almost_full(40 * MIB, 1_000 * MIB));
    }

    fn begins(transition: u64, most: Option<u32>) -> Progress {
        Progress::Begins {
            transition,
            run: transition,
            series: Series {
                name: "pe-input",
                most,
            },
        }
    }

    fn document(epoch: u64) -> Element {
        Element::new("cib").with_attr("epoch", epoch.to_string())
    }

    async fn wait_for(file: &Path, epoch: u64) {
        for _ in 0..500 {
            let mut text = String::new();
            if let Ok(packed) = fs::File::open(file)
                && bzip2::read::BzDecoder::new(packed)
                    .read_to_string(&mut text)
                    .is_ok()
                && text.contains(&format!("epoch=\"{epoch}\""))
            {
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        panic!("{} does not hold epoch {epoch}", file.display());
    }

    #[tokio::test]
    async fn as_many_are_kept_as_are_wanted() {
        let dir = tempfile::tempdir().unwrap();
        let place = dir.path().join("pengine");
        let mut inputs = Inputs::start(place.clone(), Work::Threads);
        for epoch in 0..3 {
            inputs.decided(epoch, document(epoch));
            inputs.tell(&begins(epoch, Some(2)));
            wait_for(&place.join(format!("pe-input-{}.bz2", epoch % 2)), epoch).await;
        }
        // A new daemon continues the numbering, even if fewer files are wanted by then.
        let mut inputs = Inputs::start(place.clone(), Work::Threads);
        inputs.decided(7, document(7));
        inputs.tell(&begins(7, None));
        wait_for(&place.join("pe-input-1.bz2"), 7).await;
        inputs.decided(8, document(8));
        inputs.tell(&begins(8, Some(1)));
        wait_for(&place.join("pe-input-0.bz2"), 8).await;
        inputs.decided(9, document(9));
        inputs.tell(&begins(9, Some(0)));
        assert!(!inputs.under_way.contains_key(&9), "none is wanted");
    }

    #[tokio::test]
    async fn what_came_to_nothing_is_not_kept() {
        let dir = tempfile::tempdir().unwrap();
        let mut inputs = Inputs::start(dir.path().to_owned(), Work::Threads);
        inputs.decided(1, document(1));
        inputs.decided(2, document(2));
        inputs.tell(&begins(1, None));
        assert!(inputs.under_way.is_empty());
        inputs.tell(&begins(2, None));
        wait_for(&dir.path().join("pe-input-0.bz2"), 2).await;
    }
}
