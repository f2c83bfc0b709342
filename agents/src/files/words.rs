//! Says what is wrong with one node's copy of a service's files. It is pure.

use super::store::{Note, Stamp};
use protocol::copies::Advice;

/// The most paths that one sentence names.
const NAMED: usize = 3;

pub(super) struct Situation<'s> {
    pub(super) service: &'s str,
    pub(super) me: &'s str,
    /// The paths in the configuration.
    pub(super) roots: &'s [String],
    pub(super) record: &'s Stamp,
    pub(super) note: &'s Note,
    /// Why the last work on the files has failed.
    pub(super) error: Option<&'s String>,
    /// Another node that could not report its own problem, and the reason.
    pub(super) silent: Option<(String, String)>,
}

/// Names the first of some paths.
pub(super) fn named<'p>(paths: impl ExactSizeIterator<Item = &'p String>) -> String {
    let more = paths
        .len()
        .checked_sub(NAMED)
        .filter(|it| *it > 0)
        .map(|it| format!("and {it} more"));
    Vec::from_iter(
        paths
            .take(NAMED)
            .map(|it| it.escape_debug().to_string())
            .chain(more),
    )
    .join(", ")
}

impl Situation<'_> {
    pub(super) fn problem(&self) -> Option<Advice> {
        let Self {
            service,
            me,
            record,
            note,
            ..
        } = *self;
        let files = format!("systole service files {service}");
        let missing = self
            .roots
            .iter()
            .find(|it| note.is_author && !note.base.covers(it));
        let (what, next) = match (self.error, &self.silent, missing) {
            (Some(error), ..) if *record != note.stamp && record.node != me => (
                format!("{me} lacks the newest files of {service}: {error}"),
                format!(
                    "correct that, and {me} catches up by itself; to go on with the files that it has: {files} --take {me}"
                ),
            ),
            (Some(error), ..) => (
                format!(
                    "The files of {service} on {me} are not copied to the other nodes: {error}"
                ),
                format!("correct that; to go back to an earlier version: {files}"),
            ),
            (None, Some((node, why)), _) => (
                format!("The files of {service} do not reach {node}: {why}"),
                format!("correct that, and {node} catches up by itself"),
            ),
            (None, None, Some(path)) => (
                format!("{path} is not copied with {service}, because {me} does not have it"),
                format!("create it there, or take the files of another node: {files} --take NODE"),
            ),
            (None, None, None) if !note.kept.is_empty() => (
                format!(
                    "Files of {service} were changed on {me} apart from the other nodes, and are kept as they are: {}",
                    named(note.kept.keys())
                ),
                format!(
                    "to copy them to all nodes: {files} --take {me}; to drop the changes: {files} --reset {me}"
                ),
            ),
            (None, None, None) => return None,
        };
        Some(Advice::new(what, next))
    }
}
