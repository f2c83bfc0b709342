//! Finds a replica whose data is not the primary's although its offset says so, and has it fetch all data anew.

use super::{
    info::Info,
    instance::Instance,
    ledger::Note,
    replica::Occasion,
    rules::{Hints, standing},
};
use crate::{
    programs::in_seconds,
    replicated::{Shell as _, comparison},
};
use protocol::copies::{Advice, Report, State};
use replication::{Record, Score, comparison::Difference, wait_all};
use std::time::{Duration, Instant};

/// How long another copy has to say how many keys it has.
const QUESTION: Duration = Duration::from_millis(200);
/// So many new copies in a row may have other numbers of keys than the primary.
const MOST_FUTILE_COPIES: u32 = 3;

impl Instance {
    /// The cheap check before a copy counts. Returns in what the copy on a node differs from this one.
    pub(super) fn count_keys_with(&mut self, node: &str) -> Option<String> {
        if self.settings.cache.is_some() {
            return None;
        }
        let way = self.way_to(node);
        let other = self.client.at(way).info(Instant::now() + QUESTION).ok()?;
        standing::miscount(&self.client.info(in_seconds(1)).ok()?, &other)
    }

    /// Whether the data is known not to be the primary's.
    pub(super) fn is_tainted(&self, info: &Info) -> bool {
        self.differs() || self.state.abandoned.as_ref() == Some(&info.position.history)
    }

    /// The same, until the data has been set aside.
    pub(super) fn differs(&self) -> bool {
        self.state.miscount.is_some() || comparison::difference::<Self>(&self.call).is_some()
    }

    /// Sees to a replica that has a primary. Returns `false` if nothing is known against its data.
    pub(super) fn replace_if_different(
        &mut self,
        info: &Info,
        record: &Record,
        primary: &Hints,
        occasion: Occasion,
    ) -> Result<bool, String> {
        let me = self.me()?;
        let is_probe = occasion == Occasion::Monitor && !self.call.is_recurring();
        // A clean-up ends with a probe.
        if is_probe || info.is_linked && record.holds(&me) {
            self.state.futile_copies = 0;
        } else if info.is_linked && self.call.is_recurring() && self.state.miscount.is_none() {
            self.state.miscount = self.count_keys_with(&record.primary);
        }
        let counted = self.state.miscount.clone().map(|what| Difference {
            what,
            is_incurable: self.state.futile_copies >= MOST_FUTILE_COPIES,
        });
        let found = counted.or_else(|| comparison::difference::<Self>(&self.call));
        let Some(Difference { what, is_incurable }) = found else {
            return Ok(false);
        };
        // Answers would wait for a replica that the primary still counts.
        let is_awaited = primary.keeps_record && record.holds(&me);
        let obstacle = match () {
            () if is_incurable => Some("several new copies have differed too".to_owned()),
            () if is_awaited || !self.call.is_recurring() || !self.call.is_managed() => None,
            () => self.abandon_data(info, record, &what).err(),
        };
        let service = self.cluster()?.service();
        let mut report = Report::of(State::CatchingUp);
        if let Some(why) = obstacle {
            report = Report::of(State::Disconnected).with_problem(Advice::new(
                format!(
                    "The copy of {service} on {me} differs from the primary in {what}, and gets no new copy: {why}"
                ),
                format!("find the cause, and then: systole service cleanup {service}"),
            ));
        }
        self.publish(Score::Never, report, Hints::default())?;
        Ok(true)
    }

    /// Sets the data aside, and gives the server a replication id that no primary knows. So its next synchronization is a full one.
    fn abandon_data(&mut self, info: &Info, record: &Record, what: &str) -> Result<(), String> {
        if !self.is_on_remote_node()? {
            let me = self.me()?;
            self.take_steps(wait_all::before_new_copy(&me, record))?;
        }
        self.set_data_aside(info)?;
        self.keep(&Note {
            is_set_aside: true,
            is_in_log: self.note().is_some_and(|it| it.is_in_log),
            ..Note::default()
        });
        self.client.begin_history()?;
        self.state.abandoned = Some(self.client.info(in_seconds(1))?.position.history);
        self.state.futile_copies += u32::from(self.state.miscount.take().is_some());
        self.state.divergence = Some(format!("it differed in {what}"));
        self.state.save()?;
        comparison::note_new_copy::<Self>(&self.call);
        Ok(())
    }
}
