//! What the shell exchanges with the other side of a person's takeover, and stores about it (safety.md, 21).

use super::Node;
use crate::{
    entry::Member,
    ids::Now,
    sides::{Memory, Report, Speaker},
};

impl Node {
    /// Takes what [`Node::side_memory`] has last returned, in this boot or an earlier one. Call it before any input.
    pub fn recall_sides(&mut self, memory: Memory) {
        self.local.facts.sides.recall(memory);
    }

    /// What the shell keeps across boots. Ask after every input.
    #[must_use]
    pub fn side_memory(&self) -> Memory {
        self.local.facts.sides.memory(&self.local.facts.for_sides())
    }

    /// What this node says in every greeting, and in its answer to one. Ask after every input.
    #[must_use]
    pub fn side_report(&self) -> Report {
        self.local.facts.sides.report(&self.local.facts.for_sides())
    }

    /// The nodes with which the shell exchanges reports again and again: those that a takeover has removed, and all members while this
    /// node gives way. Ask after every input.
    #[must_use]
    pub fn sides_to_ask(&self) -> Vec<Member> {
        let facts = &self.local.facts;
        let removed = facts.state.takeovers.removed().map(|r| &r.member);
        let gives_way = facts.permits().yields_to_other_side();
        let members = facts.state.full_members().values().map(|m| &m.member);
        let members = members.filter(|m| gives_way && m.node != *facts.me());
        removed.chain(members).cloned().collect()
    }

    /// Takes what another node has reported; the default if its program says nothing. Returns whether an
    /// [`Input::Tick`](crate::input::Input::Tick) must follow.
    pub fn hear_side(&mut self, now: Now, from: &Speaker, report: Report) -> bool {
        self.local.facts.now = now;
        self.local.hear_side(from, report)
    }

    /// Says whether this node may give up its membership, to join the other side.
    ///
    /// # Errors
    /// Why not.
    pub fn may_rejoin(&self) -> Result<(), String> {
        let (facts, me) = (&self.local.facts, self.name());
        if !facts.permits().yields_to_other_side() {
            return Err(format!(
                "{me} does not give way to the other side of a takeover: see `systole status` there"
            ));
        }
        match facts.may_run_here() {
            true => Err(format!(
                "resources may still be running on {me}: wait until they have stopped, or reboot it"
            )),
            false => Ok(()),
        }
    }
}
