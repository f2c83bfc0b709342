//! Keeps the coordinator's [`Disclosure`] up to date. Working it out takes a part of a scheduler's run, so that is done only after
//! a change of what it depends on: the log, the time, and the attributes of the remote nodes.

use crate::member::Facts;
use protocol::{disclosure::Disclosure, ids::Index, request::PRIVATE};

/// The disclosure as it was last worked out.
#[derive(Clone, Debug, Default)]
pub(super) struct Disclosed {
    disclosure: Disclosure,
    /// Counts the changes of `disclosure`.
    version: u64,
    /// The last applied entry at that time; `None` if the disclosure is outdated for another reason.
    applied: Option<Index>,
    /// The node, the name and the value of each attribute at that time.
    attributes: Vec<[String; 3]>,
}

impl Disclosed {
    /// Notices whether a rule may have another result by now.
    pub(super) fn review(&mut self, facts: &Facts) {
        let recheck_at_s = self.disclosure.recheck_at_s();
        let known = self.attributes.iter();
        if recheck_at_s.is_some_and(|at_s| at_s <= facts.now.wall_s)
            || attributes(facts).ne(known.map(|it| it.each_ref().map(String::as_str)))
        {
            self.applied = None;
        }
    }

    /// Returns the disclosure with its version.
    pub(super) fn current(&mut self, facts: &Facts) -> (u64, &Disclosure) {
        if self.applied.replace(facts.state.applied) != Some(facts.state.applied) {
            let new = Disclosure::of(&facts.document(), facts.now.wall_s);
            self.version += u64::from(new != self.disclosure);
            self.disclosure = new;
            self.attributes = attributes(facts).map(|it| it.map(str::to_owned)).collect();
        }
        (self.version, &self.disclosure)
    }
}

/// The transient attributes of the remote nodes that rules can see.
fn attributes(facts: &Facts) -> impl Iterator<Item = [&str; 3]> {
    facts.state.remotes().flat_map(move |(node, _)| {
        let all = facts
            .status_of(node)
            .into_iter()
            .flat_map(|it| &it.attributes);
        let seen = all.filter(|(name, _)| !name.starts_with(PRIVATE));
        seen.map(move |(name, value)| [&**node, name.as_str(), value.as_str()])
    })
}
