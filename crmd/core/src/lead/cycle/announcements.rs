//! The notifications that are owed for operations which no transition of this coordinator has ordered.

use super::unfinished::{Source, Unfinished};
use cib::Element;

/// The operations that instances of a clone are notified of.
const NOTIFIED: [&str; 4] = ["start", "stop", "promote", "demote"];

/// Such operations, from the moment that they are seen in progress until a transition has their notifications.
#[derive(Clone, Debug, Default)]
pub(in crate::lead) struct Announcements {
    in_progress: Vec<Unfinished>,
    ended: Vec<Unfinished>,
}

impl Announcements {
    /// Takes note of the operations that are in progress now.
    pub(in crate::lead) fn observe(&mut self, foreign: &[Unfinished]) {
        let notified = foreign
            .iter()
            .filter(|it| NOTIFIED.contains(&&*it.operation));
        let before = std::mem::replace(&mut self.in_progress, notified.cloned().collect());
        let ended = before.into_iter().filter(|it| !foreign.contains(it));
        self.ended.extend(ended);
    }

    /// Names those that have ended in the scheduler's input, which leaves out what has failed. Returns them as unfinished work.
    pub(in crate::lead) fn mark(&mut self, cib: &mut Element) -> Vec<Unfinished> {
        self.ended.retain(|work| notifies(cib, work));
        let mut unfinished = Vec::new();
        for work in &self.ended {
            let mark = Element::new(scheduler::UNANNOUNCED)
                .with_attr("resource", work.resource.as_deref().unwrap_or_default())
                .with_attr("node", &work.node)
                .with_attr("operation", &work.operation);
            cib.child_or_insert("status").push(mark);
            unfinished.push(Unfinished {
                operation: "notify".to_owned(),
                source: Source::Aborted,
                ..work.clone()
            });
        }
        unfinished
    }

    /// A transition has their notifications now.
    pub(in crate::lead) fn planned(&mut self) {
        self.ended.clear();
    }
}

/// Whether the resource of an operation is in a clone or a bundle. Only the scheduler knows whether that wants notifications.
fn notifies(cib: &Element, work: &Unfinished) -> bool {
    let name = work.resource.as_deref().map(scheduler::base_name);
    let resources = cib
        .child("configuration")
        .and_then(|it| it.child("resources"));
    let mut tops = resources.into_iter().flat_map(Element::children);
    tops.any(|top| {
        !["primitive", "group"].contains(&top.name())
            && name.is_some_and(|name| top.find_id(name).is_some())
    })
}
