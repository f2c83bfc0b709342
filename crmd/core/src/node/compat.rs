//! The released methods of [`Node`], for shells that know only the released types.

use super::Node;
use crate::{
    Identity,
    command::{Command, RunId},
    entry::{Entry, Member},
    host::HostEvent,
    ids::{Now, RaftId},
    input::Input,
    level::Level,
    protocol::compat::forms::LAST_WITHOUT_SUCCESSORS,
    settings::Settings,
    sides::{Memory, Report, Speaker},
    v2,
};

impl Node {
    /// Like [`Node::create`], but the core offers feature level 5, so that no member sends it what the released types cannot hold.
    pub fn new(identity: Identity, settings: Settings, now: Now) -> Self {
        let mut node = Self::create(identity, settings, now);
        node.support_only(LAST_WITHOUT_SUCCESSORS);
        node
    }

    /// Processes one input, like [`Node::take`], for programs that use the `Input` type of earlier releases.
    ///
    /// Calling this method limits the node to feature level 6, because those programs cannot represent the log entries of later levels.
    pub fn handle(&mut self, now: Now, input: Input) {
        self.support_only(self.local.facts.supports.min(Level::SIX));
        self.take(now, input.into());
    }

    /// The released form of [`Node::next_command`]. It skips the commands that the released type cannot hold.
    pub fn poll_command(&mut self) -> Option<Command> {
        std::iter::from_fn(|| self.next_command()).find_map(v2::Command::released)
    }

    /// Takes the causes of a decision, before its [`Input::Scheduled`].
    pub fn note_causes(&mut self, run: RunId, causes: scheduler::Causes) {
        if let Some(coordinator) = &mut self.coordinator {
            coordinator.note_causes(run, causes);
        }
    }

    /// The released form of [`v2::Input::Host`].
    pub fn notice(&mut self, now: Now, event: HostEvent) {
        self.take(now, v2::Input::Host(event));
    }

    /// The released form of [`v2::Input::ReadAhead`].
    pub fn read_ahead(&mut self, now: Now, entries: &[Entry]) {
        let entries = entries.iter().cloned().map(v2::Entry::from);
        self.take(now, v2::Input::ReadAhead(entries.collect()));
    }

    /// The released form of [`v2::Input::MetStranger`].
    pub fn meet_stranger(&mut self, id: RaftId) {
        self.route(v2::Input::MetStranger { id });
    }

    /// Whether an earlier coordinator has begun the fencing with this intent. [`v2::Command::Fence`] says so itself.
    #[must_use]
    pub fn resumes_fencing(&self, intent: &str) -> bool {
        let coordinator = self.coordinator.as_ref();
        coordinator.is_some_and(|c| c.fencing.is_adopted(intent))
    }

    /// The released form of [`v2::Input::SideHeard`]. Returns whether an [`Input::Tick`] must follow.
    pub fn hear_side(&mut self, now: Now, from: &Speaker, report: Report) -> bool {
        self.local.facts.now = now;
        self.local.hear_side(from, report)
    }

    /// The memory in [`v2::Command::Sides`]. Ask after every input.
    #[must_use]
    pub fn side_memory(&self) -> Memory {
        self.standing().memory
    }

    /// The report in it. Ask after every input.
    #[must_use]
    pub fn side_report(&self) -> Report {
        self.standing().report
    }

    /// The nodes to ask in it. Ask after every input.
    #[must_use]
    pub fn sides_to_ask(&self) -> Vec<Member> {
        self.standing().to_ask
    }
}
