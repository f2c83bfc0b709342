//! What the shell exchanges with the other side of a person's takeover, and stores about it (safety.md, 21).

use super::Node;
use crate::command::Command;
use protocol::sides::{Memory, Standing};

impl Node {
    /// Takes the memory in the last [`Command::Sides`], in this boot or an earlier one. Call it before any input.
    pub fn recall_sides(&mut self, memory: Memory) {
        self.local.facts.sides.recall(memory);
    }

    pub(super) fn standing(&self) -> Standing {
        let facts = &self.local.facts;
        let seen = facts.for_sides();
        let removed = facts.state.takeovers.removed().map(|r| &r.member);
        let gives_way = facts.permits().yields_to_other_side() && !self.is_remote();
        let members = facts.state.members.values().map(|m| &m.member);
        let members = members.filter(|m| gives_way && m.node != *facts.me());
        Standing {
            report: facts.sides.report(&seen),
            memory: facts.sides.memory(&seen),
            to_ask: removed.chain(members).cloned().collect(),
        }
    }

    /// Tells the shell of this node's standing, the first time and whenever it has changed.
    pub(super) fn tell_standing(&mut self) {
        let standing = self.standing();
        if self.standing.as_ref() != Some(&standing) {
            self.standing = Some(standing.clone());
            self.local.out.push(Command::Sides(Box::new(standing)));
        }
    }

    /// Says whether this node may give up its membership, to join the other side.
    ///
    /// # Errors
    /// Why not.
    pub fn may_rejoin(&self) -> Result<(), String> {
        let (facts, me) = (&self.local.facts, self.name());
        if !facts.permits().yields_to_other_side() || self.is_remote() {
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
