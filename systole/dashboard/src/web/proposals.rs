//! The actions whose prediction a visitor has seen. Each has a ticket, by which it is carried out once at most.

use super::{actions::Action, sessions::secret};
use serde::{Deserialize, Serialize};
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, PoisonError},
};
use tokio::sync::watch;

/// The most proposals of one session; a further one replaces the oldest that is not under way.
const PER_SESSION: usize = 32;

/// How far a proposal has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stage {
    /// The visitor has not agreed yet.
    Open,
    /// The command runs, and has said this of its progress.
    Running(String),
    /// The cluster has changed since the prediction, so nothing was done.
    Outdated,
    /// The command has ended with this output.
    Ended(Result<String, String>),
}

#[derive(Debug)]
pub(super) struct Proposal {
    pub(super) action: Action,
    /// What the visitor has agreed to.
    pub(super) prediction: String,
    pub(super) stage: watch::Sender<Stage>,
}

impl Proposal {
    /// Returns true for the first caller only, who has to carry the action out.
    pub(super) fn begin(&self) -> bool {
        self.stage.send_if_modified(|stage| {
            let is_open = *stage == Stage::Open;
            if is_open {
                *stage = Stage::Running(String::new());
            }
            is_open
        })
    }
}

/// The proposals of one session by their tickets, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Proposals(Mutex<VecDeque<(String, Arc<Proposal>)>>);

impl Proposals {
    /// Returns the ticket of a new proposal.
    pub(super) fn add(&self, action: Action, prediction: String) -> String {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_idle =
            |(_, it): &(_, Arc<Proposal>)| !matches!(*it.stage.borrow(), Stage::Running(_));
        if let Some(oldest) = all
            .iter()
            .position(is_idle)
            .filter(|_| all.len() >= PER_SESSION)
        {
            all.remove(oldest);
        }
        let (ticket, stage) = (secret(), watch::Sender::new(Stage::Open));
        let proposal = Proposal {
            action,
            prediction,
            stage,
        };
        all.push_back((ticket.clone(), Arc::new(proposal)));
        ticket
    }

    pub(super) fn find(&self, ticket: &str) -> Option<Arc<Proposal>> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().find(|it| it.0 == ticket).map(|it| it.1.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_action_begins_once_and_outlasts_later_predictions() {
        let proposals = Proposals::default();
        let add = || proposals.add(Action::read("restart", "web", "").unwrap(), String::new());
        let (agreed, ignored) = (add(), add());
        let begin = || proposals.find(&agreed).unwrap().begin();
        assert_eq!([begin(), begin()], [true, false]);
        (0..PER_SESSION).for_each(|_| drop(add()));
        assert!(proposals.find(&agreed).is_some() && proposals.find(&ignored).is_none());
    }
}
