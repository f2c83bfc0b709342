//! Carries the reports between the two sides of a person's takeover, and stores what the core remembers of them (safety.md, 21).
//!
//! It decides nothing. It only tells the core whether a certificate is that of a member.

use crate::{
    events::{Event, Events},
    machine::Work,
};
use crmd_core::input::Input;
use futures::future::join_all;
use protocol::{
    member::Member,
    sides::{MEMORY_FILE, Memory, Report, Speaker, Standing},
};
use std::{io::ErrorKind, time::Duration};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use transport::{checked, config::Paths, identity::Named, log::Throttle, members::Members};

/// The pause between two rounds of questions, and between two attempts to write the file.
const PAUSE: Duration = Duration::from_millis(500);

/// What the core has last said. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Sides {
    events: Events,
    members: Members,
    /// `None` until the log has been replayed.
    latest: watch::Sender<Option<Standing>>,
}

impl Sides {
    pub(crate) fn new(events: Events, members: Members) -> Self {
        Self {
            events,
            members,
            latest: watch::Sender::new(None),
        }
    }

    /// Takes what the core has said.
    pub(crate) fn follow(&self, standing: Standing) {
        self.latest.send_replace(Some(standing));
    }

    /// Returns what this node tells others.
    pub(crate) fn report(&self) -> Report {
        let latest = self.latest.borrow();
        latest
            .as_ref()
            .map(|it| it.report.clone())
            .unwrap_or_default()
    }

    /// Passes another node's report to the core. A remote node is believed only about itself (safety.md, 45).
    pub(crate) fn hear(&self, from: &Named, report: Report) {
        let is_member = self.members.check(from).is_ok() || self.members.has_renewed_unseen(from);
        let is_known = |latest: &Standing| {
            let asked = latest.to_ask.iter().map(|m| &m.node);
            asked
                .chain(&latest.memory.forgotten)
                .any(|node| **node == *from.node)
        };
        if from.is_remote() || !is_member && !self.latest.borrow().iter().any(is_known) {
            return;
        }
        let from = Speaker::new(from.node.as_str().into(), from.key.clone(), is_member);
        // A closed queue means that the daemon is stopping.
        let _ = self
            .events
            .send(Event::Input(Input::SideHeard { from, report }));
    }

    /// Exchanges reports with the nodes that the core names, until the daemon stops. News is told without a pause.
    pub(crate) async fn keep_asking<F: Future>(self, ask: impl Fn(Member, String) -> F) {
        let mut latest = self.latest.subscribe();
        loop {
            let to_ask = latest
                .borrow_and_update()
                .as_ref()
                .map(|l| l.to_ask.clone());
            let to_ask = to_ask.unwrap_or_default();
            let asked = to_ask.iter().flat_map(|m| {
                let addresses = m.addresses.iter();
                addresses.map(|address| ask(m.clone(), address.clone()))
            });
            join_all(Vec::from_iter(asked)).await;
            // This cannot fail, because we hold the sender.
            match to_ask.is_empty() {
                true => drop(latest.changed().await),
                false => drop(timeout(PAUSE, latest.changed()).await),
            }
        }
    }

    /// Keeps the file up to date, until the daemon stops. `stored` is what it holds now.
    pub(crate) async fn keep_memory(self, mut stored: Memory, paths: Paths, work: Work) {
        let (mut latest, log) = (self.latest.subscribe(), Throttle::default());
        loop {
            let memory = latest
                .borrow_and_update()
                .as_ref()
                .map(|l| l.memory.clone());
            let Some(memory) = memory.filter(|memory| *memory != stored) else {
                // This cannot fail, because we hold the sender.
                let _ = latest.changed().await;
                continue;
            };
            let file = paths.state_dir.join(MEMORY_FILE);
            let json = serde_json::to_vec(&memory).unwrap_or_default();
            match work
                .start(move || checked::write(&file, &json, 0o600))
                .await
            {
                Ok(Ok(())) => stored = memory,
                Ok(Err(error)) => {
                    log.warn(&format!("{error}; after a boot, this node would not know which side of the takeover goes on"));
                    sleep(PAUSE).await;
                }
                Err(_) => return,
            }
        }
    }
}

/// Returns what an earlier run of the daemon has stored.
pub(crate) fn read_memory(paths: &Paths) -> Memory {
    let file = paths.state_dir.join(MEMORY_FILE);
    let memory = checked::read(&file).and_then(|json| Ok(serde_json::from_slice(&json)?));
    memory.unwrap_or_else(|error| {
        if error.kind() != ErrorKind::NotFound {
            tracing::warn!(
                "cannot read {}: {error}; this node must hear the other side of the takeover again",
                file.display()
            );
        }
        Memory::default()
    })
}
