//! Locks on ranges of a file, with the rules of POSIX.

use serde::{Deserialize, Serialize};

/// Whose locks on which file. All locks of one owner on one file are changed and reported together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Key {
    /// The file.
    pub inode: u64,
    /// The kernel's name for a process, or for an open file.
    pub owner: u64,
}

/// A lock on a range of bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// The first byte.
    pub start: u64,
    /// The last byte.
    pub end: u64,
    /// It is a lock for writing.
    pub is_exclusive: bool,
    /// The process that has asked for it.
    pub pid: u32,
}

impl Lock {
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.start <= other.end && other.start <= self.end
    }

    /// Returns whether two different owners cannot have these locks at once.
    #[must_use]
    pub fn excludes(&self, other: &Self) -> bool {
        self.overlaps(other) && (self.is_exclusive || other.is_exclusive)
    }
}

/// What a program has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Verb {
    /// `F_SETLK`.
    Try,
    /// `F_SETLKW`.
    Wait,
    /// `F_UNLCK`.
    Unlock,
    /// `F_GETLK`.
    Test,
}

/// A request that has not been answered yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ask {
    /// A node's later requests have higher numbers.
    pub(super) number: u64,
    pub(super) verb: Verb,
    pub(super) lock: Lock,
    /// The node has already changed its locks, and has given something up. The program goes on once the arbiter knows that, so that no other
    /// node is refused the range afterwards.
    pub(super) is_applied: bool,
}

impl Ask {
    pub(super) fn is_waiting(&self) -> bool {
        self.verb == Verb::Wait && !self.is_applied
    }
}

/// What one owner holds of one file, and what it has asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Owner {
    /// These do not overlap, and are sorted.
    pub(super) held: Vec<Lock>,
    pub(super) open: Vec<Ask>,
}

impl Owner {
    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty() && self.open.is_empty()
    }

    pub(super) fn unlock(&mut self, range: &Lock) {
        let rest = self.held.iter().flat_map(|held| {
            let before = range.start.checked_sub(1).map(|end| Lock {
                end: end.min(held.end),
                ..*held
            });
            let after = range.end.checked_add(1).map(|start| Lock {
                start: start.max(held.start),
                ..*held
            });
            before
                .into_iter()
                .chain(after)
                .filter(|it| it.start <= it.end)
        });
        self.held = rest.collect();
    }

    /// Replaces whatever the owner holds of the range. Returns whether that turns an exclusive lock into a shared one.
    pub(super) fn lock(&mut self, lock: Lock) -> bool {
        let weakens = !lock.is_exclusive && self.held.iter().any(|it| it.excludes(&lock));
        self.unlock(&lock);
        let at = self.held.partition_point(|it| it.start < lock.start);
        self.held.insert(at, lock);
        self.held.dedup_by(|next, last| {
            let joins = last.is_exclusive == next.is_exclusive
                && last.end.checked_add(1) == Some(next.start);
            if joins {
                last.end = next.end;
            }
            joins
        });
        weakens
    }
}
