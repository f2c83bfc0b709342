//! The commands that the parts of a node give to the shell.

use crate::{
    command::{Command, ProposalId, RunId, Severity},
    entry::Entry,
    input::ClientId,
    invariant::{Checked, ensure},
    message::Message,
};
use cib::Element;
use protocol::{ids::NodeName, request::Response};
use std::{
    collections::VecDeque,
    ops::{Deref, DerefMut},
};

/// Keeps commands in the order in which they are given, and numbers proposals and scheduler runs. It dereferences to
/// the commands of the current input.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox {
    current: Vec<Command>,
    /// The commands of inputs that are completely handled.
    ready: VecDeque<Command>,
    next_run: RunId,
    next_proposal: ProposalId,
    /// The last proposal, while the log owes an answer to it.
    awaited: Option<ProposalId>,
}

impl Outbox {
    /// What always holds.
    pub(crate) fn check(&self) -> Checked {
        let holds = self.current.is_empty();
        ensure(holds, "no command waits for the next input")
    }

    pub(crate) fn log(&mut self, severity: Severity, text: String) {
        self.push(Command::Log { severity, text });
    }

    pub(crate) fn send(&mut self, to: &NodeName, message: Message) {
        self.push(Command::Send {
            to: to.clone(),
            message,
        });
    }

    pub(crate) fn propose(&mut self, entry: Entry) -> ProposalId {
        self.next_proposal += 1;
        let proposal = self.next_proposal;
        self.awaited = Some(proposal);
        self.push(Command::Propose { proposal, entry });
        proposal
    }

    /// The log answers in order.
    pub(crate) fn answered(&mut self, proposal: ProposalId) {
        self.awaited.take_if(|last| *last <= proposal);
    }

    /// Nothing is awaited of an earlier term.
    pub(crate) fn leads_no_more(&mut self) {
        self.awaited = None;
    }

    pub(crate) fn awaited(&self) -> Option<ProposalId> {
        self.awaited
    }

    pub(crate) fn reply(&mut self, client: ClientId, response: Response) {
        self.push(Command::Reply { client, response });
    }

    pub(super) fn schedule(&mut self, cib: Element, now_s: i64) -> RunId {
        self.next_run += 1;
        let run = self.next_run;
        self.push(Command::Schedule { run, cib, now_s });
        run
    }

    /// Lets the shell have the commands of the current input.
    pub(super) fn release(&mut self) {
        self.ready.extend(self.current.drain(..));
    }

    pub(crate) fn pop_ready(&mut self) -> Option<Command> {
        self.ready.pop_front()
    }
}

impl Deref for Outbox {
    type Target = Vec<Command>;

    fn deref(&self) -> &Vec<Command> {
        &self.current
    }
}

impl DerefMut for Outbox {
    fn deref_mut(&mut self) -> &mut Vec<Command> {
        &mut self.current
    }
}
