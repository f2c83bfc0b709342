//! What each successful fencing in the history has shown. That depends on the devices of that time, which may be gone since.

use super::Replicated;
use cib::Element;
use protocol::{confirmation::Confirmation, devices::Devices, fencing::FenceRecord};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The confirmations, by intent.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Proven(pub(super) BTreeMap<String, Confirmation>);

impl Proven {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes a result. If its entry has not `told` what it shows, that follows from this configuration.
    pub(super) fn note(&mut self, record: &FenceRecord, told: Option<Confirmation>, cib: &Element) {
        match told.or_else(|| record.judged_by(&Devices::of(cib))) {
            Some(how) => drop(self.0.insert(record.intent.clone(), how)),
            None => self.forget(&record.intent),
        }
    }

    pub(super) fn forget(&mut self, intent: &str) {
        self.0.remove(intent);
    }
}

impl Replicated {
    /// Returns a record of the history with what it has shown.
    pub(crate) fn with_proof(&self, record: &FenceRecord) -> FenceRecord {
        FenceRecord {
            proven: self.proven.0.get(&record.intent).copied(),
            ..record.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{entry::Entry, evaluate};
    use protocol::fencing::Grade;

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
