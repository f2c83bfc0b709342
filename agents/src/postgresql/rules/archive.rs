//! Keeps the archive of the write-ahead log whole across a change of the primary.
//!
//! A standby takes every file for archived that it has received. So the primary tells the standbys how far the archive is, they keep the
//! log from there on, and the next primary hands those files to its own archiver. The former primary may have archived some of them
//! just before it ended, and many commands refuse a file that they have. Such a file must not block the others for ever.

use super::copy::{Copy, History};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The slot with which a server keeps the log that is not in the archive. No node's slot has such a name.
pub(crate) const SLOT: &str = "archive_systole";

/// A file that has waited for so long shows that the archive is failing, or else that it is behind.
const FAILING_S: u64 = 10;
const BEHIND_S: u64 = 60;

/// What a server says about its archiver.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Archiver {
    /// Standbys archive too (`archive_mode = always`).
    pub(crate) is_everywhere: bool,
    pub(crate) successes: u64,
    pub(crate) failures: u64,
    /// The file of the last attempt, if that has failed.
    pub(crate) refused: Option<String>,
}

/// What a copy knows about the archive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Ledger {
    pub(crate) lineage: u64,
    /// The timeline of the primary that has said the following.
    pub(crate) timeline: u32,
    /// The archive has the whole log before this position.
    pub(crate) position: u64,
    /// The files of former primaries that this one has yet to archive.
    pub(crate) inherited: BTreeMap<String, Attempt>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Attempt {
    First,
    /// It was refused, and is left out until the archiver has had more successes than this.
    Deferred(u64),
    /// The archive works, so it is tried again. The archiver had failed so often before.
    Second(u64),
}

/// What to do with an inherited file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Defer(String),
    Queue(String),
    /// It was refused again, by an archive that takes other files.
    GiveUp(String),
}

/// What is wrong with an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    Failing,
    Behind,
}

impl Ledger {
    /// Takes a look into account. `is_waiting`: whether the archiver has yet to take a file.
    pub(crate) fn steps(
        &mut self,
        archiver: &Archiver,
        is_waiting: impl Fn(&str) -> bool,
    ) -> Vec<Step> {
        let mut steps = Vec::new();
        self.inherited.retain(|file, attempt| {
            let is_refused = archiver.refused.as_ref() == Some(file);
            match *attempt {
                Attempt::Deferred(successes) if archiver.successes != successes => {
                    *attempt = Attempt::Second(archiver.failures);
                    steps.push(Step::Queue(file.clone()));
                }
                Attempt::Deferred(_) => {}
                _ if !is_waiting(file) => return false,
                Attempt::First if is_refused => {
                    *attempt = Attempt::Deferred(archiver.successes);
                    steps.push(Step::Defer(file.clone()));
                }
                Attempt::Second(failures) if is_refused && archiver.failures != failures => {
                    steps.push(Step::GiveUp(file.clone()));
                    return false;
                }
                Attempt::First | Attempt::Second(_) => {}
            }
            true
        });
        steps
    }
}

/// The files that former primaries have completed from this position on, and the histories of their timelines.
pub(crate) fn inherited(history: &History, from: u64, segment_bytes: u64) -> Vec<String> {
    let (mut files, mut number) = (Vec::new(), from / segment_bytes);
    let mut is_first = true;
    // The segment in which a timeline ends is completed by the next one.
    for (timeline, end) in history.iter().filter(|(_, end)| *end >= from) {
        if !std::mem::take(&mut is_first) {
            files.push(format!("{timeline:08X}.history"));
        }
        while number < end / segment_bytes {
            files.push(name(*timeline, number, segment_bytes));
            number += 1;
        }
    }
    files
}

/// Returns the segment before those that a copy has to fetch, because the archive lacks them from `archived` on and the copy's slot keeps
/// the log only from `kept` on. The segment has the timeline on which they begin.
pub(crate) fn before_unkept(
    copy: &Copy,
    (archived, kept): (u64, u64),
    segment_bytes: u64,
) -> Option<String> {
    let (first, end) = (archived / segment_bytes, kept / segment_bytes);
    let former = copy.history.iter().find(|(_, end)| *end > archived);
    let timeline = former.map_or(copy.timeline, |(timeline, _)| *timeline);
    (0 < first && first < end).then(|| name(timeline, first - 1, segment_bytes))
}

fn name(timeline: u32, number: u64, segment_bytes: u64) -> String {
    let per_high = (1 << 32) / segment_bytes;
    format!(
        "{timeline:08X}{:08X}{:08X}",
        number / per_high,
        number % per_high
    )
}

/// Returns the timeline of a segment and the position at which it begins, or `None` for any other file.
pub(crate) fn segment(name: &str, segment_bytes: u64) -> Option<(u32, u64)> {
    let part = |at: usize| u32::from_str_radix(name.get(at..at + 8)?, 16).ok();
    let position = (u64::from(part(8)?) << 32) + u64::from(part(16)?) * segment_bytes;
    (name.len() == 24).then_some((part(0)?, position))
}

/// Returns the position before which the archive is whole. `open`: the files that it lacks. `end`: the end of the log.
pub(crate) fn position<'f>(
    open: impl Iterator<Item = &'f String>,
    end: u64,
    segment_bytes: u64,
) -> u64 {
    let positions = open.filter_map(|file| segment(file, segment_bytes));
    positions.fold(end - end % segment_bytes, |least, (_, at)| least.min(at))
}

/// `waiting`: the files that the archiver has yet to take, each with the seconds for which it has waited.
pub(crate) fn trouble(archiver: &Archiver, waiting: &BTreeMap<String, u64>) -> Option<Trouble> {
    let refused_s = archiver.refused.as_ref().and_then(|file| waiting.get(file));
    if refused_s.is_some_and(|s| *s >= FAILING_S) {
        return Some(Trouble::Failing);
    }
    waiting
        .values()
        .any(|s| *s >= BEHIND_S)
        .then_some(Trouble::Behind)
}

/// Puts a file's name and a path into a `restore_command`, as the server does.
pub(crate) fn command(template: &str, file: &str, path: &str) -> String {
    let parts = template.split("%%").map(|part| {
        let part = part.replace("%f", file).replace("%p", path);
        part.replace("%r", &"0".repeat(24))
    });
    Vec::from_iter(parts).join("%")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_fetches_what_neither_the_archive_nor_its_slot_has() {
        let copy = Copy {
            timeline: 3,
            history: vec![(1, 250), (2, 550)],
            ..Copy::default()
        };
        let before = |archived, kept| {
            before_unkept(&copy, (archived, kept), 100).map(|file| segment(&file, 100))
        };
        assert_eq!(before(300, 720), Some(Some((2, 200))));
        assert_eq!(before(600, 720), Some(Some((3, 500))));
        assert_eq!(before(700, 720), None);
    }

    const SEGMENT: u64 = 16 << 20;

    #[test]
    fn a_primary_inherits_what_its_predecessors_have_completed() {
        let history = vec![
            (1, SEGMENT + 5),
            (2, 0xFF * SEGMENT + 5),
            (3, 0x101 * SEGMENT + 5),
        ];
        let files = [
            "0000000200000000000000FE",
            "00000003.history",
            "0000000300000000000000FF",
            "000000030000000100000000",
        ];
        assert_eq!(inherited(&history, 0xFE * SEGMENT, SEGMENT), files);
        assert_eq!(inherited(&history, 0x101 * SEGMENT, SEGMENT), [""; 0]);
        assert_eq!(
            position(files.map(str::to_owned).iter(), u64::MAX, SEGMENT),
            0xFE * SEGMENT
        );
    }

    /// The steps for the file "a" at each look, given as the archiver's successes, its failures, and whether it has refused that file.
    fn steps(looks: &[(u64, u64, bool)]) -> Vec<Step> {
        let mut ledger = Ledger::default();
        ledger.inherited.insert("a".to_owned(), Attempt::First);
        let steps = looks.iter().flat_map(|&(successes, failures, is_refused)| {
            let archiver = Archiver {
                successes,
                failures,
                refused: is_refused.then(|| "a".to_owned()),
                ..Archiver::default()
            };
            ledger.steps(&archiver, |_| true)
        });
        steps.collect()
    }

    #[test]
    fn a_file_is_given_up_only_if_the_archive_takes_others() {
        let [defer, queue, give_up] =
            [Step::Defer, Step::Queue, Step::GiveUp].map(|step| step("a".to_owned()));
        assert_eq!(
            steps(&[(0, 1, true), (0, 9, true), (0, 90, false)]),
            std::slice::from_ref(&defer)
        );
        assert_eq!(
            steps(&[(0, 1, true), (1, 1, false), (1, 1, true)]),
            [defer.clone(), queue.clone()]
        );
        assert_eq!(
            steps(&[(0, 1, true), (1, 1, false), (1, 2, true)]),
            [defer, queue, give_up]
        );
    }

    #[test]
    fn a_command_is_filled_in_as_by_the_server() {
        assert_eq!(
            command("cp /a/%f '%p' # 5%%f", "x", "y"),
            "cp /a/x 'y' # 5%f"
        );
    }
}
