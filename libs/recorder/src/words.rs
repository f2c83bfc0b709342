//! The words of the records in the replicated log, which has no room for [`Details`](crate::Details). Every member reads them, so
//! they never change.

use crate::{Deed, DrillStage};
use protocol::record::{Record, RecordKind};

/// What the history says when somebody stops a node.
pub const STOP_REQUEST: &str = "request to stop this node";

const PROVED: &str = "drill proved the failover of ";
const WITHDRAWN: &str = "drill withdrew the proof of ";
const ALL_RESOURCES: &str = "all resources";
const ALL_NODES: &str = "all nodes";

/// The length of a list of names that leaves room for the words before it: the history cuts a line at 200 characters.
const NAMES_LENGTH: usize = 160;

impl Deed {
    /// What a record says has been done. `None` if it was refused, or is only there for people.
    #[must_use]
    pub fn of(record: &Record) -> Option<Self> {
        let line = record
            .what
            .first()
            .filter(|_| record.kind == RecordKind::Done)?;
        Self::of_line(line)
    }

    /// Reads one of the [lines](Self::lines) of a deed.
    #[must_use]
    pub fn of_line(line: &str) -> Option<Self> {
        use DrillStage::{Abandoned, Began, Failed, Interrupted, Passed};
        let names = |words| {
            Some(
                line.strip_prefix(words)?
                    .split(", ")
                    .map(str::to_owned)
                    .collect(),
            )
        };
        let drill = |stage| {
            Some(Self::Drill(
                stage,
                line.strip_prefix(stage_words(stage))?.to_owned(),
            ))
        };
        let cleanup = |failed_only| {
            let rest = line
                .strip_prefix(cleanup_word(failed_only))?
                .strip_prefix(" of ")?;
            let (resource, node) = rest.split_once(" on ").unwrap_or((rest, ALL_NODES));
            Some(Self::Cleanup {
                failed_only,
                resource: (resource != ALL_RESOURCES).then(|| resource.to_owned()),
                node: (node != ALL_NODES).then(|| node.to_owned()),
            })
        };
        (line == STOP_REQUEST)
            .then_some(Self::StopRequest)
            .or_else(|| [true, false].into_iter().find_map(cleanup))
            .or_else(|| {
                [Began, Passed, Failed, Interrupted, Abandoned]
                    .into_iter()
                    .find_map(drill)
            })
            .or_else(|| names(PROVED).map(Self::Proved))
            .or_else(|| names(WITHDRAWN).map(Self::Withdrawn))
    }

    /// Its words, for one record each. A long list of resources needs several records, and an empty one none.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        match self {
            Self::StopRequest => vec![STOP_REQUEST.to_owned()],
            Self::Cleanup {
                failed_only,
                resource,
                node,
            } => vec![format!(
                "{} of {} on {}",
                cleanup_word(*failed_only),
                resource.as_deref().unwrap_or(ALL_RESOURCES),
                node.as_deref().unwrap_or(ALL_NODES)
            )],
            Self::Drill(stage, fault) => vec![format!("{}{fault}", stage_words(*stage))],
            Self::Proved(resources) => naming(PROVED, resources),
            Self::Withdrawn(resources) => naming(WITHDRAWN, resources),
        }
    }
}

fn stage_words(stage: DrillStage) -> &'static str {
    match stage {
        DrillStage::Began => "drill began: ",
        DrillStage::Passed => "drill passed: ",
        DrillStage::Failed => "drill FAILED: ",
        DrillStage::Interrupted => "drill was interrupted: ",
        DrillStage::Abandoned => "drill was abandoned: ",
    }
}

fn naming(words: &str, resources: &[String]) -> Vec<String> {
    let mut lists: Vec<String> = Vec::new();
    for name in resources {
        match lists.last_mut() {
            Some(list) if list.len() + name.len() < NAMES_LENGTH => *list += &format!(", {name}"),
            _ => lists.push(name.clone()),
        }
    }
    lists.iter().map(|list| format!("{words}{list}")).collect()
}

/// Returns the word with which the record of a clean-up begins.
fn cleanup_word(failed_only: bool) -> &'static str {
    if failed_only { "clean-up" } else { "refresh" }
}

/// Whether a detail of a change says that this resource was deleted: "web deleted", or in a group "site: web deleted".
#[must_use]
pub fn says_deleted(detail: &str, resource: &str) -> bool {
    let last = detail.rsplit(": ").next();
    last.and_then(|last| last.strip_suffix(" deleted")) == Some(resource)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deeds_keep_the_words_that_releases_read_and_write() {
        let drill = |stage| Deed::Drill(stage, "fence beta".to_owned());
        let cleanup = |failed_only, resource: Option<&str>, node: Option<&str>| Deed::Cleanup {
            failed_only,
            resource: resource.map(str::to_owned),
            node: node.map(str::to_owned),
        };
        let names = vec!["web".to_owned(), "mail".to_owned()];
        for (line, deed) in [
            ("request to stop this node", Deed::StopRequest),
            (
                "clean-up of web on all nodes",
                cleanup(true, Some("web"), None),
            ),
            (
                "refresh of all resources on beta",
                cleanup(false, None, Some("beta")),
            ),
            ("drill began: fence beta", drill(DrillStage::Began)),
            ("drill passed: fence beta", drill(DrillStage::Passed)),
            ("drill FAILED: fence beta", drill(DrillStage::Failed)),
            (
                "drill was interrupted: fence beta",
                drill(DrillStage::Interrupted),
            ),
            (
                "drill was abandoned: fence beta",
                drill(DrillStage::Abandoned),
            ),
            (
                "drill proved the failover of web, mail",
                Deed::Proved(names.clone()),
            ),
            (
                "drill withdrew the proof of web, mail",
                Deed::Withdrawn(names),
            ),
        ] {
            assert_eq!(deed.lines(), [line]);
            let record = |kind| Record::new(0, "root/x", &"alpha".into(), kind, &deed.lines());
            assert_eq!(Deed::of(&record(RecordKind::Refused)), None);
            assert_eq!(Deed::of(&record(RecordKind::Done)), Some(deed));
        }
        assert_eq!(Deed::of_line("removal of beta from the cluster"), None);
    }
}
