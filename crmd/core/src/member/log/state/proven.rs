//! What each successful fencing in the history has shown. That depends on the devices of that time, which may be gone since.

use super::Replicated;
use crate::{
    confirmation::Confirmation, entry::FenceRecord, member::fencing::devices::Devices, v2,
};
use cib::Element;
use serde::{Deserialize, Serialize};
use std::{
    cell::LazyCell,
    collections::{BTreeMap, VecDeque},
};

/// The confirmations, by intent.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Proven(BTreeMap<String, Confirmation>);

impl Proven {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes a result. If its entry has not `told` what it shows, that follows from this configuration.
    pub(super) fn note(&mut self, record: &FenceRecord, told: Option<Confirmation>, cib: &Element) {
        match told.or_else(|| judged(record, &Devices::of(cib))) {
            Some(how) => drop(self.0.insert(record.intent.clone(), how)),
            None => self.forget(&record.intent),
        }
    }

    pub(super) fn forget(&mut self, intent: &str) {
        self.0.remove(intent);
    }

    /// Judges the results in a snapshot of release 0.5.0 or earlier by its configuration, before that changes any further.
    pub(super) fn complete(&mut self, records: &VecDeque<FenceRecord>, cib: &Element) {
        let devices = LazyCell::new(|| Devices::of(cib));
        for record in records.iter().filter(|r| matches!(r.result, Some(Ok(_)))) {
            if !self.0.contains_key(&record.intent)
                && let Some(how) = judged(record, &devices)
            {
                self.0.insert(record.intent.clone(), how);
            }
        }
    }
}

fn judged(record: &FenceRecord, devices: &Devices) -> Option<Confirmation> {
    let grade = *record.result.as_ref()?.as_ref().ok()?;
    Some(Confirmation::by(
        grade,
        record.action(),
        &record.device,
        devices,
    ))
}

impl Replicated {
    /// Returns a record of the history with what it has shown.
    pub(crate) fn with_proof(&self, record: &FenceRecord) -> v2::FenceRecord {
        v2::FenceRecord {
            proven: self.proven.0.get(&record.intent).copied(),
            ..record.clone().into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{entry::Grade, evaluate, v2::Entry};

    fn configure(state: &mut Replicated, device: &str) {
        let text = format!(
            r#"<cib><configuration><resources><primitive id="{device}" class="stonith" type="fence_ifmib"/></resources></configuration></cib>"#
        );
        state.cib = Element::parse(&text).unwrap();
        state.digest = evaluate::digest(&state.cib);
    }

    fn cut_off(proven: Option<Confirmation>) -> Replicated {
        let mut state = Replicated::default();
        configure(&mut state, "switch");
        let result = Entry::FenceResult {
            intent: "i".to_owned(),
            target: "b".into(),
            life_number: 1,
            result: Ok(Grade::VerifiedOff),
            device: "switch".to_owned(),
            by: None,
            at_s: 0,
            proven,
            is_takeover: false,
        };
        state.apply_entry(1, &result);
        state
    }

    fn after_renaming(mut state: Replicated) -> Option<Confirmation> {
        configure(&mut state, "renamed");
        let state = Replicated::restore(&state.snapshot()).unwrap();
        state.with_proof(&state.fencing[0]).proven
    }

    #[test]
    fn a_result_keeps_its_meaning_when_its_device_is_renamed() {
        assert_eq!(after_renaming(cut_off(None)), Some(Confirmation::CutOff));
        let told = Some(Confirmation::ReportedByAgent);
        assert_eq!(after_renaming(cut_off(told)), told);
    }

    #[test]
    fn so_does_one_from_the_snapshot_of_an_earlier_release() {
        let mut state = cut_off(None);
        state.proven = Proven::default();
        let upgraded = Replicated::restore(&state.snapshot()).unwrap();
        assert_eq!(after_renaming(upgraded), Some(Confirmation::CutOff));
    }
}
