//! Keeps the record and the relay of a primary in step, by the engine's rules in [`wait_all`].

use super::{
    info::Info,
    instance::{CONNECTION, Instance},
    rules::{
        Hints,
        heirs::Histories as _,
        standing::{self, Replicas},
    },
};
use crate::{
    programs::in_seconds,
    replicated::{RECORD, Shell as _, wall_ms},
    scratch::now_ms,
};
use replication::{
    Nodes, Record, Step,
    wait_all::{self, Observation, Standby},
};
use std::{collections::BTreeMap, time::Duration};

/// One look at a primary.
pub(super) struct Look {
    /// The offset at its beginning. A replica that has confirmed this is near.
    pub(super) first: u64,
    /// An offset from after the last change of the awaited replicas.
    pub(super) barrier: Option<u64>,
    /// The replicas that must not count, whatever they have.
    pub(super) barred: Nodes,
    /// The node has lost its link, and the replicas are about to take over.
    pub(super) is_leaving: bool,
}

impl Instance {
    /// Takes the steps that are due now. Returns the record after them.
    pub(super) fn keep_in_step(
        &mut self,
        mut record: Record,
        replicas: &Replicas,
        look: &mut Look,
    ) -> Result<Record, String> {
        let mut overdue = Nodes::new();
        loop {
            let status = self.give_order()?;
            let info = self.client.info(in_seconds(1))?;
            if !info.is_primary {
                return Err("Redis is no longer the primary".to_owned());
            }
            // A primary takes a new replication id when its first replica connects. No replica is promoted with an id that the
            // record lacks.
            if record.history != info.position.history {
                record.note_history(&info.position);
                record.serial = wall_ms().max(record.serial + 1);
                self.take_own_steps(Step::record(record.clone()))?;
            }
            overdue.extend(status.overdue);
            if status.trouble.is_some() {
                look.barred.extend(replicas.keys().cloned());
            }
            let (awaited, heard) = (self.state.awaited.clone(), standing::heard(&info, replicas));
            let is_coming = |node: &String| {
                let since = self.state.promoted_ms.map(|ms| now_ms() - ms);
                replicas.contains_key(node)
                    && since.is_some_and(|ms| Duration::from_millis(ms) < CONNECTION)
            };
            let mut lost = &overdue | &look.barred;
            let silent = awaited.iter().flatten().filter(|it| !heard.contains(*it));
            lost.extend(silent.filter(|it| !is_coming(it)).cloned());
            lost.retain(|node| !look.is_leaving || !record.standbys.contains(node));
            let steps = wait_all::next(&Observation {
                record: &record,
                awaited: awaited.as_ref(),
                standbys: standbys(&info, replicas, look.first),
                lost: &lost,
                waits_alone: false,
                barrier: Some(*look.barrier.get_or_insert(info.position.offset)),
                reached: BTreeMap::new(),
            });
            if steps.is_empty() {
                return Ok(record);
            }
            record = self.take_own_steps(steps)?.unwrap_or(record);
            look.barrier.take_if(|_| self.state.awaited != awaited);
        }
    }

    /// Lets a primary that refuses its agent go on without the replicas that are lost. None can be added.
    pub(super) fn release_unseen(&mut self) -> Result<(), String> {
        let Some(awaited) = self.state.awaited.clone() else {
            return Ok(());
        };
        let me = self.me()?;
        let Some(record) = self.record()?.filter(|it| it.primary == me) else {
            return Ok(());
        };
        let (status, reports) = (self.give_order()?, self.cluster()?.reports());
        let follows = |node: &String| reports.get(node).is_some_and(|it| Hints::of(it).is_linked);
        let mut lost = awaited.clone();
        lost.retain(|it| status.trouble.is_some() || status.overdue.contains(it) || !follows(it));
        let steps = wait_all::next::<u64>(&Observation {
            record: &record,
            awaited: Some(&awaited),
            standbys: BTreeMap::new(),
            lost: &lost,
            waits_alone: false,
            barrier: None,
            reached: BTreeMap::new(),
        });
        self.take_steps(steps).map(drop)
    }

    /// A change reads the cluster anew. The next one must not replace a record that somebody else has stored meanwhile.
    pub(super) fn take_own_steps(&mut self, steps: Vec<Step>) -> Result<Option<Record>, String> {
        let (stored, name) = (self.take_steps(steps)?, format!("{}{RECORD}", self.call.id));
        let present = self.cluster()?.property(&name);
        match stored {
            Some(own) if present != Some(&own.to_string()) => {
                Err("somebody else has changed the record".to_owned())
            }
            stored => Ok(stored),
        }
    }
}

fn standbys(primary: &Info, replicas: &Replicas, first: u64) -> BTreeMap<String, Standby<u64>> {
    let all = standing::heard(primary, replicas).into_iter();
    let all = all.filter_map(|node| {
        let flushed = replicas.get(&node)?.confirmed(primary, replicas)?;
        let standby = Standby {
            flushed,
            is_near: flushed >= first,
            is_synchronous: true,
        };
        Some((node, standby))
    });
    all.collect()
}
