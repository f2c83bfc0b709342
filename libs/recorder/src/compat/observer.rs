//! The functions that take the core's released types.

use crate::{Committed, Observer, What};
use crmd_core::{command::Command, entry::Entry, ids::Index, input::Input};

impl Observer {
    /// The released form of [`Self::see_input`].
    pub fn input(&mut self, now_ms: i64, input: &Input) -> Option<What> {
        self.see_input(now_ms, &input.clone().into())
    }

    /// The released form of [`Self::see_command`].
    pub fn command(&mut self, now_ms: i64, command: &Command) -> Option<What> {
        self.see_command(now_ms, &command.clone().into())
    }

    /// The released form of [`Self::see_entry`].
    pub fn applied(
        &mut self,
        now_ms: i64,
        index: Index,
        entry: &Entry,
        fresh: bool,
    ) -> Vec<Committed> {
        self.see_entry(now_ms, index, &entry.clone().into(), fresh)
    }
}
