//! The notifications that an earlier coordinator has ordered. They leave nothing in a history, so the next one has to be told of them.

use super::{Executor, Job};
use crate::attributes::Notification;
use protocol::ids::Term;

impl Job {
    /// The operation that it announces, if it is a notification after one.
    fn announced(&self) -> Option<&String> {
        let parameter = |part: &str| {
            self.action
                .parameters
                .get(&format!("CRM_meta_notify_{part}"))
        };
        let is_post = self.action.operation == "notify" && parameter("type")? == "post";
        parameter("operation").filter(|_| is_post)
    }

    fn is_inherited_notification(&self, term: Term) -> bool {
        let is_inherited = self.order.as_ref().is_some_and(|(_, of, _)| *of != term);
        is_inherited && self.action.operation == "notify"
    }

    /// Whether it is carried out although its coordinator is gone. What it announces has happened, whatever the next one decides.
    pub(super) fn outlasts_its_term(&self, term: Term) -> bool {
        self.is_inherited_notification(term) && self.announced().is_some()
    }
}

impl Executor {
    /// Takes note of the resources that are being notified when a term begins.
    pub(super) fn inherit_notifications(&mut self) {
        self.notified = self.slots.keys().cloned().collect();
        self.inherited_notifications();
    }

    /// Returns the notifications of earlier terms that have not ended.
    pub(crate) fn inherited_notifications(&mut self) -> Vec<Notification> {
        let mut all = Vec::new();
        self.notified.retain(|resource| {
            let jobs = self.slots.get(resource).into_iter().flat_map(|slot| {
                let current = slot.current.iter().map(|it| &it.job);
                current.chain(&slot.queue).chain(&slot.delayed)
            });
            let jobs = jobs.filter(|job| job.is_inherited_notification(self.term));
            let known = all.len();
            all.extend(jobs.map(|job| (resource.clone(), job.announced().cloned())));
            all.len() > known
        });
        all
    }
}
