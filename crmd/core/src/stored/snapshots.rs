//! What old snapshots lack, worked out from what they have.

use cib::Element;
use protocol::{confirmation::Confirmation, devices::Devices, fencing::FenceRecord, ids::NodeName};
use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet, VecDeque},
};

/// The intents of the records that count as acknowledged in a snapshot that has only times.
pub(crate) fn acknowledged_by_time(
    fencing: &VecDeque<FenceRecord>,
    seen_s: &BTreeMap<NodeName, i64>,
) -> BTreeSet<String> {
    let ended = fencing.iter().filter(|record| record.result.is_some());
    let seen = ended.filter(|r| {
        seen_s
            .get(&r.target)
            .is_some_and(|seen_s| r.at_s <= *seen_s)
    });
    seen.map(|record| record.intent.clone()).collect()
}

/// Adds what each successful fencing has shown, where a snapshot does not say it. That is judged by the snapshot's own configuration,
/// before the devices change any further.
pub(crate) fn complete_confirmations(
    known: &mut BTreeMap<String, Confirmation>,
    fencing: &VecDeque<FenceRecord>,
    cib: &Element,
) {
    let devices = LazyCell::new(|| Devices::of(cib));
    for record in fencing.iter().filter(|r| matches!(r.result, Some(Ok(_)))) {
        if !known.contains_key(&record.intent)
            && let Some(how) = record.judged_by(&devices)
        {
            known.insert(record.intent.clone(), how);
        }
    }
}

/// Whether release 0.2.0 was the last to coordinate with this configuration. It did not note which copies of the data are old.
pub(crate) fn lacks_old_copies(cib: &Element) -> bool {
    let options = cib
        .child("configuration")
        .and_then(|it| it.child("crm_config"));
    let mut pairs = options.into_iter().flat_map(Element::descendants);
    let version = pairs.find(|pair| pair.attr("name") == Some("dc-version"));
    version
        .and_then(|pair| pair.attr("value"))
        .is_some_and(|text| text.contains("-systole-0.2."))
}
