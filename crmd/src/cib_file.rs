//! Writes `cib.xml`, a plain copy of the configuration that people and scripts can read when the cluster is
//! down. Writing happens in the background, and changes that arrive meanwhile are written together afterwards.
//! Acknowledgements depend on the log, not on this file.

use crate::{log_store::Health, machine::Work};
use cib::{
    Element, marks,
    store::{Finding, Store, StoreError},
};
use std::{path::Path, time::Duration};
use tokio::{sync::watch, task::JoinHandle, time::timeout};

/// Changes within this time are written together.
const GATHER: Duration = Duration::from_millis(200);

/// How long a daemon that stops waits for the last write.
const LAST_WRITE: Duration = Duration::from_millis(500);

/// Pause after a failed attempt.
const RETRY: Duration = Duration::from_secs(1);

/// Receives new versions from the driver.
#[derive(Debug)]
pub(crate) struct CibFile {
    latest: watch::Sender<Option<Element>>,
    writer: JoinHandle<()>,
}

impl CibFile {
    /// Starts writing into this directory; reports a full disk to `health`.
    pub(crate) fn start(directory: &Path, work: Work, health: Health) -> Self {
        let (latest, changes) = watch::channel(None);
        set_damaged_aside(&Store::new(directory));
        let writer = process::spawn(write_all(Store::new(directory), work, health, changes));
        Self { latest, writer }
    }

    /// Writes the last change without delay, because a backup of a stopped node reads this file.
    pub(crate) async fn finish(self) {
        drop(self.latest);
        // A disk that hangs must not hold up the stop.
        let _ = timeout(LAST_WRITE, self.writer).await;
    }

    /// Writes a changed configuration, without the status in the document.
    pub(crate) fn changed(&self, document: Element) {
        self.latest.send_replace(Some(document));
    }
}

/// Renames a damaged copy so that it is kept. The cluster has the configuration in its log and writes the
/// copy again.
fn set_damaged_aside(store: &Store) {
    let file = store.document_path();
    let findings = match store.load() {
        Ok(loaded) => loaded.findings,
        Err(error) => return tracing::error!("cannot load the copy of the configuration: {error}"),
    };
    for finding in findings {
        let Finding::Damaged { file: which, .. } = &finding else {
            continue;
        };
        tracing::error!("{finding}");
        if *which == file && file.exists() {
            let aside = file.with_extension("damaged.xml");
            match std::fs::rename(&file, &aside) {
                Ok(()) => tracing::error!(
                    "the damaged file is kept as {}; the cluster has the configuration in its log and will write it again",
                    aside.display()
                ),
                Err(error) => tracing::error!("cannot rename {}: {error}", file.display()),
            }
        }
    }
}

async fn write_all(
    store: Store,
    work: Work,
    health: Health,
    mut changes: watch::Receiver<Option<Element>>,
) {
    let file = store.document_path();
    let (mut last_error, mut repeats) = (String::new(), Repeats::default());
    while changes.changed().await.is_ok() {
        // The daemon's stop ends this wait.
        let _ = timeout(GATHER, async { while changes.changed().await.is_ok() {} }).await;
        let Some(document) = changes.borrow_and_update().clone() else {
            continue;
        };
        let (store, so_far) = (store.clone(), std::mem::take(&mut repeats));
        let written = work.start(move || save(store, document, so_far));
        let failed = match written.await {
            Ok(Ok(now)) => {
                repeats = now;
                last_error.clear();
                health.beside(&file, None);
                continue;
            }
            Ok(Err(error)) => {
                health.beside(&file, Some(&error.source));
                error.to_string()
            }
            Err(error) => error.to_string(),
        };
        if last_error != failed {
            tracing::error!(
                "cannot write the copy of the configuration; retrying; the cluster itself is not affected: {failed}"
            );
            last_error = failed;
        }
        tokio::time::sleep(RETRY).await;
        changes.mark_changed();
    }
}

/// The document that was saved last, and how many in a row before it had the same configuration but for [`marks`] and agents' notes.
#[derive(Debug, Default)]
struct Repeats(Option<Element>, usize);

/// Of such a row only the first and the last are kept, or drills and agents would push out the versions that a rollback needs.
fn save(store: Store, document: Element, so_far: Repeats) -> Result<Repeats, StoreError> {
    let (Repeats(last, count), document) = (so_far, without_status(document));
    let store = store.replacing_older(count >= 2);
    store.save(&document)?;
    if let Some(directory) = store.document_path().parent()
        && let Err(error) = transport::mirror::CIB.refresh(directory)
    {
        tracing::warn!("{error}; other programs may see an outdated configuration there");
    }
    let is_repeat = last.is_some_and(|last| marks::are_alike(&last, &document));
    Ok(Repeats(
        Some(document),
        if is_repeat { count + 1 } else { 0 },
    ))
}

fn without_status(mut document: Element) -> Element {
    if let Some(status) = document.child_mut("status") {
        *status = Element::new("status");
    }
    document
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_change_just_before_the_stop_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let file = CibFile::start(dir.path(), Work::Tasks, Health::default());
        file.changed(Element::parse(r#"<cib epoch="7"><configuration/></cib>"#).unwrap());
        file.finish().await;
        let written = std::fs::read_to_string(Store::new(dir.path()).document_path());
        assert!(written.unwrap().contains(r#"epoch="7""#));
    }

    #[test]
    fn drills_do_not_push_out_earlier_versions() {
        let dir = tempfile::tempdir().unwrap();
        let ids = ["a", "b", "b", "b", "b", "b", "b", "c", "d"];
        let mut repeats = Repeats::default();
        for (epoch, id) in ids.into_iter().enumerate() {
            let text = format!(
                r#"<cib epoch="{epoch}"><configuration><resources><primitive id="{id}"/></resources>
                <constraints><rsc_location id="systole-drill-{epoch}"/></constraints></configuration></cib>"#
            );
            let document = Element::parse(&text).unwrap();
            repeats = save(Store::new(dir.path()), document, repeats).unwrap();
        }
        let kept = (0..).map_while(|number| {
            let text =
                std::fs::read_to_string(dir.path().join(format!("cib-{number}.raw"))).ok()?;
            Some(cib::Version::of(&Element::parse(&text).unwrap()).epoch)
        });
        assert_eq!(kept.collect::<Vec<_>>(), [0, 1, 6, 7]);
    }
}
