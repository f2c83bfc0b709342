//! This node's part in one lockspace.

use super::Step;
use protocol::lockspaces::{Lockspace, Member, NodeId, Serial, Stop};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the kernel wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Wish {
    /// A program waits until the lockspace has been started.
    Join,
    Stay,
    /// A program has given up all locks, and waits until the others know that.
    Leave,
}

/// One mount of one member: the id of its boot, and [`Member::instance`].
type Mount = (String, Serial);

fn mount_of(member: &Member) -> Mount {
    (member.life.id.clone(), member.instance)
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Space {
    pub(super) instance: Serial,
    pub(super) wish: Wish,
    /// The lockspace was found without an event, which may still be on its way.
    pub(super) lacks_event: bool,
    pub(super) stop: Option<Stop>,
    /// The serial of the stop that the last start has ended, and the lockspace at that time.
    pub(super) started: Option<(Serial, Lockspace)>,
    /// The members that the kernel's list may have. The mount is `None` while an entry is being changed.
    listed: BTreeMap<NodeId, Option<Mount>>,
}

impl Space {
    pub(super) fn new(instance: Serial, lacks_event: bool) -> Self {
        Self {
            instance,
            wish: Wish::Join,
            lacks_event,
            stop: None,
            started: None,
            listed: BTreeMap::new(),
        }
    }

    pub(super) fn is_running(&self) -> bool {
        let both = self.stop.zip(self.started.as_ref());
        both.is_some_and(|(stop, (ended, _))| stop.serial == *ended)
    }

    /// Returns the steps that make the kernel's list equal to the log's, and marks the entries that they change. A member that has left and
    /// returned since the last start gets a new entry, because the kernel would otherwise believe that it still has its locks.
    pub(super) fn begin_listing(&mut self, name: &str, logged: &Lockspace) -> Vec<Step> {
        let wanted = BTreeMap::from_iter(logged.members.values().map(|it| (it.id, mount_of(it))));
        let mut steps = Vec::new();
        for (id, mount) in &mut self.listed {
            if mount.is_none() || mount.as_ref() != wanted.get(id) {
                *mount = None;
                steps.push(Step::RemoveMember(name.to_owned(), *id));
            }
        }
        for id in wanted.into_keys() {
            if self.listed.entry(id).or_default().is_none() {
                steps.push(Step::AddMember(name.to_owned(), id));
            }
        }
        steps
    }

    pub(super) fn note_start(&mut self, logged: &Lockspace) {
        let members = logged.members.values();
        self.listed = members.map(|it| (it.id, Some(mount_of(it)))).collect();
        self.started = self.stop.map(|stop| (stop.serial, logged.clone()));
    }
}
